//! Decides whether one item matches a filter. The answer may be in doubt, and such an item is never
//! selected.

use regex::bytes::Regex;
use zooscope_protocol::{DeadLetterOrigin, Stat, Timestamp, ZnodePath};

use super::search::language::{
    Comparison, Place, Quantity, SearchQueryError, Subject, Term, compile, literal_pattern,
    parse_terms,
};
use crate::data::fields::FieldTerm;
use crate::data::messages::Message;
use crate::data::values::{Doubt, in_json, unanimous};

/// Terms that an item must all match, for example `tenant=acme older:1h`. The default matches every
/// item.
#[derive(Debug, Clone, Default)]
pub struct ItemFilter {
    conditions: Vec<(Quantity, Comparison)>,
    texts: Vec<TextTerm>,
    fields: Vec<FieldTerm>,
    origins: Vec<ZnodePath>,
    taken: Option<bool>,
}

#[derive(Debug, Clone)]
struct TextTerm {
    pattern: Regex,
    place: Place,
    /// Whether the term is the substring `q`, which may match any part of the name, and of the
    /// former path of a dead letter.
    is_substring: bool,
}

/// The properties of an item apart from its data. Each is computed only if a term needs it.
pub(super) trait ItemProperties {
    fn name(&self) -> &str;
    fn stat(&self) -> &Stat;
    fn priority(&self) -> Option<i64>;
    fn attempts(&self) -> Option<u32>;
    fn is_taken(&self) -> bool;
    /// The origin of a dead letter, or `None` for another item.
    fn origin(&self) -> Result<Option<&DeadLetterOrigin>, Doubt>;
}

pub(super) type Verdict = Result<bool, Doubt>;

impl ItemFilter {
    /// Parses a filter in the language of the search.
    ///
    /// # Errors
    /// At the first invalid term, and if there is no term.
    pub fn parse(text: &str) -> Result<Self, SearchQueryError> {
        let mut filter = Self::default();
        parse_terms(text, Subject::Items, |term| filter.add(term))?;

        if filter.is_empty() {
            let reason = "write a filter, such as `tenant=acme`".to_owned();
            return Err(SearchQueryError {
                position: 1,
                reason,
            });
        }
        Ok(filter)
    }

    /// Also requires a text, in any case: in the name, the data, or the reason or the former path
    /// of a dead letter.
    ///
    /// # Errors
    /// If the text is too long.
    pub fn with_substring(mut self, text: &str) -> Result<Self, SearchQueryError> {
        let pattern = compile(&literal_pattern(text), true);
        self.texts.push(TextTerm {
            pattern: pattern.map_err(|reason| SearchQueryError {
                position: 1,
                reason,
            })?,
            place: Place::Anywhere,
            is_substring: true,
        });
        Ok(self)
    }

    /// Also requires that a consumer has taken the item, or that none has.
    #[must_use]
    pub fn with_taken(self, taken: Option<bool>) -> Self {
        Self { taken, ..self }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.conditions.is_empty()
            && self.origins.is_empty()
            && self.taken.is_none()
            && !self.has_text()
    }

    /// Whether a term looks at names or data.
    pub(super) fn has_text(&self) -> bool {
        !self.texts.is_empty() || !self.fields.is_empty()
    }

    /// Checks the terms that look at neither names nor data.
    pub(super) fn check_properties(&self, item: &impl ItemProperties, now: Timestamp) -> Verdict {
        let stat = || {
            Some(item.stat())
                .filter(|stat| stat.is_known())
                .ok_or(Doubt::Unreadable)
        };
        let check = |&(quantity, comparison): &(Quantity, Comparison)| -> Verdict {
            Ok(match quantity {
                Quantity::Size => comparison.holds(stat()?.data_length),
                Quantity::Age => {
                    let created = match item.origin()? {
                        Some(origin) => origin.created,
                        None => stat()?.ctime,
                    };
                    comparison.holds(created.millis_until(now))
                }
                Quantity::Priority => item.priority().is_some_and(|it| comparison.holds(it)),
                Quantity::Attempts => {
                    comparison.holds(item.attempts().ok_or(Doubt::UnknownAttempts)?)
                }
                Quantity::Children | Quantity::Below => false,
            })
        };

        let taken = self.taken.map(|taken| Ok(taken == item.is_taken()));
        let origins = (self.origins.iter())
            .map(|queue| Ok(item.origin()?.is_some_and(|origin| origin.queue == *queue)));
        all(taken
            .into_iter()
            .chain(origins)
            .chain(self.conditions.iter().map(check)))
    }

    /// Checks the other terms. Each message of the item must match all of them.
    pub(super) fn check_text(
        &self,
        item: &impl ItemProperties,
        messages: &[Message<'_>],
    ) -> Verdict {
        if !self.has_text() {
            return Ok(true);
        }

        unanimous(messages.iter().map(|message| {
            let texts = self.texts.iter().map(|text| text.check(item, message));
            let fields = (self.fields.iter())
                .map(|field| Ok(in_json(message, |json| field.find(json))?.is_some()));
            all(texts.chain(fields))
        }))
    }

    fn add(&mut self, term: Term<'_>) -> Result<(), String> {
        let text = |place, pattern| TextTerm {
            pattern,
            place,
            is_substring: false,
        };

        match term {
            Term::Word(place, word) => self
                .texts
                .push(text(place, compile(&literal_pattern(word), true)?)),
            Term::Regex(place, regex) => self.texts.push(text(place, compile(regex, false)?)),
            Term::Field(field, _) => self.fields.push(field),
            Term::Origin(queue) => self.origins.push(queue),
            Term::Number(Quantity::Children | Quantity::Below, _)
            | Term::Path(_)
            | Term::BarePath(_)
            | Term::Ephemeral
            | Term::Owner(_) => {
                return Err("this term is for znodes, not for items; put text in quotes".to_owned());
            }
            Term::Number(quantity, comparison) => self.conditions.push((quantity, comparison)),
        }
        Ok(())
    }
}

impl TextTerm {
    fn check(&self, item: &impl ItemProperties, message: &Message<'_>) -> Verdict {
        let letter = || item.origin().ok().flatten();
        let is_in = |text: &str| self.pattern.is_match(text.as_bytes());
        // A word must be the whole name, because `503` or `bad` would match the numbers and hashes
        // in names by accident.
        let is_named = |name: &str| match self.place {
            Place::Data => false,
            Place::Anywhere if !self.is_substring => {
                let found = self.pattern.find(name.as_bytes());
                found.is_some_and(|found| found.len() == name.len())
            }
            Place::Anywhere | Place::Name => is_in(name),
        };

        if is_named(item.name()) || letter().is_some_and(|letter| is_named(letter.origin.name())) {
            return Ok(true);
        }
        if self.place == Place::Name {
            return Ok(false);
        }

        // A match that ends at a cut proves nothing, because `$` and `\b` match there.
        let found = self.pattern.find(&message.bytes);
        if found.is_some_and(|found| message.cut.is_none() || found.end() < message.bytes.len()) {
            return Ok(true);
        }

        if self.place == Place::Anywhere
            && let Some(letter) = letter()
            && (is_in(&letter.reason) || self.is_substring && is_in(letter.origin.as_str()))
        {
            return Ok(true);
        }
        message.cut.map_or(Ok(false), |cut| Err(cut.into()))
    }
}

/// Joins verdicts that must all be true. One that is false decides, whatever is in doubt.
pub(super) fn all(verdicts: impl IntoIterator<Item = Verdict>) -> Verdict {
    let mut result = Ok(true);
    for verdict in verdicts {
        if verdict == Ok(false) {
            return verdict;
        }
        result = result.and(verdict);
    }
    result
}
