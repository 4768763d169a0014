//! Parses the language of the search, which also filters the items of a queue.
//!
//! A search takes any text that is no other term as a word. A filter selects items for an action,
//! so it refuses a term that may mean something else than its author thinks.

use regex::bytes::{Regex, RegexBuilder};
use zooscope_protocol::text::duration::{ParseDurationError, parse_duration};
use zooscope_protocol::zookeeper::ids::ParseIdError;
use zooscope_protocol::{SessionId, ZnodePath};

use crate::data::fields::FieldTerm;
use crate::data::number::Operator;
use crate::recognize::members::invalid_regex;

/// The maximum number of terms that look at text. Each may be a regular expression, which may use a
/// few MiB while it runs.
const MAX_TEXTS: usize = 10;
const MAX_REGEX_BYTES: usize = 1024 * 1024;

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("character {position}: {reason}")]
pub struct SearchQueryError {
    /// The position at which the invalid term starts, counted from 1.
    pub position: usize,
    pub(crate) reason: String,
}

/// What a query selects.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Subject {
    Znodes,
    Items,
}

#[derive(Debug)]
pub(crate) enum Term<'a> {
    Word(Place, &'a str),
    Regex(Place, &'a str),
    /// A comparison of a JSON field, and the text with which it was written.
    Field(FieldTerm, &'a str),
    Number(Quantity, Comparison),
    Path(&'a str),
    /// A word that looks like a path, but has no `path:` and no star.
    BarePath(&'a str),
    Ephemeral,
    Owner(SessionId),
    /// The queue from which a dead letter comes.
    Origin(ZnodePath),
}

/// Where a text is searched for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Place {
    Anywhere,
    Name,
    Data,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Quantity {
    Size,
    Children,
    Below,
    /// The age in milliseconds.
    Age,
    Priority,
    Attempts,
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Comparison {
    pub(super) operator: Operator,
    pub(super) limit: i128,
}

/// Passes each term of a query to `add`, which may refuse it with a reason.
pub(crate) fn parse_terms<'a>(
    text: &'a str,
    subject: Subject,
    mut add: impl FnMut(Term<'a>) -> Result<(), String>,
) -> Result<(), SearchQueryError> {
    let mut texts = 0;
    let mut rest = text.trim_start();

    while !rest.is_empty() {
        let position = text[..text.len() - rest.len()].chars().count() + 1;
        let invalid = |reason| SearchQueryError { position, reason };
        let (term, after) = split_term(rest, subject).map_err(invalid)?;

        if let Term::Word(..) | Term::Regex(..) | Term::Field(..) | Term::BarePath(_) = term {
            texts += 1;
        }
        if texts > MAX_TEXTS {
            return Err(invalid(format!(
                "search for at most {MAX_TEXTS} words and fields; put a phrase in quotes"
            )));
        }

        add(term).map_err(invalid)?;
        rest = after.trim_start();
    }
    Ok(())
}

/// Returns the regular expression for a text. It also matches the escapes with which writers of
/// JSON, such as Python's, replace all characters beyond ASCII.
pub(crate) fn literal_pattern(text: &str) -> String {
    let escapes = |letters: String| {
        let units = letters.encode_utf16().map(|unit| format!(r"\\u{unit:04x}"));
        Vec::from_iter(units).concat()
    };

    let patterns = text.chars().map(|letter| {
        let plain = regex::escape(&letter.to_string());
        if letter.is_ascii() {
            return plain;
        }
        let cases = [
            letter.to_string(),
            letter.to_lowercase().to_string(),
            letter.to_uppercase().to_string(),
        ];
        format!("(?:{plain}|{})", cases.map(escapes).join("|"))
    });
    patterns.collect()
}

pub(crate) fn compile(pattern: &str, ignores_case: bool) -> Result<Regex, String> {
    let regex = RegexBuilder::new(pattern)
        .case_insensitive(ignores_case)
        .size_limit(MAX_REGEX_BYTES)
        .build();

    regex.map_err(|error| match error {
        regex::Error::CompiledTooBig(_) => {
            "the regular expression is too large; use smaller repetitions".to_owned()
        }
        error => invalid_regex(&error),
    })
}

/// Returns the first term of a text, and the rest.
fn split_term(text: &str, subject: Subject) -> Result<(Term<'_>, &str), String> {
    const KEYS: [&str; 9] = [
        "path", "name", "data", "size", "children", "below", "older", "newer", "owner",
    ];
    const ITEM_KEYS: [&str; 3] = ["priority", "attempts", "origin"];

    let is_filter = subject == Subject::Items;
    match FieldTerm::split(text) {
        Some(Ok((field, rest))) => {
            return Ok((Term::Field(field, &text[..text.len() - rest.len()]), rest));
        }
        Some(Err(reason)) if is_filter => return Err(reason.to_owned()),
        _ => {}
    }

    let (key, value) = text
        .split_once(':')
        .filter(|(key, _)| KEYS.contains(key) || (is_filter && ITEM_KEYS.contains(key)))
        .unwrap_or(("", text));
    let place = match key {
        "name" => Place::Name,
        "data" => Place::Data,
        _ => Place::Anywhere,
    };
    let is_text = matches!(key, "" | "name" | "data");
    if is_text && let Some((pattern, rest)) = split_regex(value) {
        return Ok((Term::Regex(place, pattern), rest));
    }

    let (word, rest) = split_word(value, subject)?;
    let is_bare = key.is_empty() && !value.starts_with('"');
    if is_filter && is_text {
        check_filter_word(word, is_bare)?;
    }

    let number = |quantity| Comparison::parse(key, word).map(|it| Term::Number(quantity, it));
    let term = match key {
        "path" => Term::Path(word),
        "size" => number(Quantity::Size)?,
        "children" => number(Quantity::Children)?,
        "below" => number(Quantity::Below)?,
        "priority" => number(Quantity::Priority)?,
        "attempts" => number(Quantity::Attempts)?,
        "older" => age(key, word, Operator::Greater)?,
        "newer" => age(key, word, Operator::Less)?,
        "owner" => {
            let session = SessionId::from_any_base(word);
            Term::Owner(session.ok_or_else(|| ParseIdError::SessionId.to_string())?)
        }
        "origin" => {
            let queue = ZnodePath::parse(word).ok();
            Term::Origin(queue.ok_or("write the path of a queue, such as `origin:/jobs/mail`")?)
        }
        _ if is_bare && word == "ephemeral" => Term::Ephemeral,
        _ if is_bare && !is_filter && word.starts_with('/') => {
            match word.contains('*') || word.len() == 1 {
                true => Term::Path(word),
                false => Term::BarePath(word),
            }
        }
        _ => Term::Word(place, word),
    };
    Ok((term, rest))
}

/// Refuses a word that would match every item, or that looks like an operator.
fn check_filter_word(word: &str, is_bare: bool) -> Result<(), &'static str> {
    const CONNECTIVES: [&str; 7] = ["and", "or", "not", "&", "&&", "|", "||"];

    if word.trim().is_empty() {
        Err("write the text to search for")
    } else if !is_bare {
        Ok(())
    } else if word.contains(['=', '<', '>']) {
        Err("write a comparison without spaces, such as `tenant=acme`, or put text in quotes")
    } else if word.starts_with(['-', '!'])
        || CONNECTIVES.iter().any(|it| it.eq_ignore_ascii_case(word))
    {
        Err("all terms must match, and there is no AND, OR or NOT; put text in quotes")
    } else {
        Ok(())
    }
}

fn age(key: &str, value: &str, operator: Operator) -> Result<Term<'static>, String> {
    let age = parse_duration(value).map_err(|error| match error {
        ParseDurationError::Ambiguous => error.to_string(),
        ParseDurationError::Invalid => {
            format!("write an age, for example `{key}:30d` or `{key}:1h`")
        }
    })?;

    let limit = i128::try_from(age.as_millis()).unwrap_or(i128::MAX);
    Ok(Term::Number(Quantity::Age, Comparison { operator, limit }))
}

impl Comparison {
    /// Parses `>100k`, `<=2m` or `0`. Only a priority may be negative.
    fn parse(key: &str, text: &str) -> Result<Self, String> {
        let (operator, number) = Operator::split(text).unwrap_or((Operator::Equal, text));
        let (digits, unit) = match number.strip_suffix(['k', 'K']) {
            Some(digits) => (digits, 1_000),
            None => number
                .strip_suffix(['m', 'M'])
                .map_or((number, 1), |digits| (digits, 1_000_000)),
        };

        let limit = digits
            .parse::<i64>()
            .ok()
            .and_then(|it| it.checked_mul(unit));
        match limit.filter(|limit| *limit >= 0 || key == "priority") {
            Some(limit) => Ok(Self {
                operator,
                limit: limit.into(),
            }),
            None => Err(format!(
                "write a number, for example `{key}:>1000` or `{key}:<10k`"
            )),
        }
    }

    pub(crate) fn holds(self, number: impl Into<i128>) -> bool {
        let number: i128 = number.into();
        self.operator.accepts(number.cmp(&self.limit))
    }
}

/// Splits `/regex/ rest`. A slash in a regular expression is written `\/`, which distinguishes it
/// from a path.
fn split_regex(text: &str) -> Option<(&str, &str)> {
    let body = text.strip_prefix('/')?;
    let mut is_escaped = false;
    let end = body.find(|c| {
        let is_end = c == '/' && !is_escaped;
        is_escaped = c == '\\' && !is_escaped;
        is_end
    })?;

    let pattern = &body[..end];
    let rest = &body[end + 1..];
    (end > 0 && (rest.is_empty() || rest.starts_with(char::is_whitespace)))
        .then_some((pattern, rest))
}

/// Splits `word rest` or `"several words" rest`.
fn split_word(text: &str, subject: Subject) -> Result<(&str, &str), &'static str> {
    let Some(phrase) = text.strip_prefix('"') else {
        return Ok(text.split_at(text.find(char::is_whitespace).unwrap_or(text.len())));
    };

    match (phrase.split_once('"'), subject) {
        (split, Subject::Znodes) => Ok(split.unwrap_or((phrase, ""))),
        (None, Subject::Items) => Err("close the quote"),
        (Some((_, rest)), Subject::Items) if rest.starts_with(|c: char| !c.is_whitespace()) => {
            Err("put a space after the closing quote, or compare a field, such as `tenant=acme`")
        }
        (Some(split), Subject::Items) => Ok(split),
    }
}
