//! Counts items by the value of a field, and lists the fields that items have.

use std::borrow::Cow;
use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::fmt;

use sha2::{Digest as _, Sha256};
use zooscope_protocol::tree::item_counts::{FieldCounts, ValueCount};

use super::item_filter::ItemProperties;
use super::search::language::SearchQueryError;
use crate::data::fields::FieldPath;
use crate::data::messages::Message;
use crate::data::values::{Doubt, field_value};
use crate::saturating_u32;

const MAX_VALUES: usize = 10;
const MAX_VALUE_CHARS: usize = 200;
/// A longer term would leave no room for others in a filter.
const MAX_TERM_BYTES: usize = 512;
const MAX_OFFERED_FIELDS: usize = 30;

/// The property by which items are counted: `priority`, `attempts`, or a field of their JSON. A
/// field with one of the first two names is written in quotes.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct CountBy(Property);

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Property {
    Priority,
    Attempts,
    Field(FieldPath),
}

/// The value of a property. `None` if the item lacks the property.
pub(super) type Value<'a> = Result<Option<Cow<'a, str>>, Doubt>;

#[derive(Default)]
pub(super) struct Tally {
    by_value: HashMap<String, u32>,
    counts: FieldCounts,
}

/// The properties of a sample of items, each with the number of items that have it.
#[derive(Default)]
pub(super) struct FieldSample(BTreeMap<CountBy, u32>);

impl CountBy {
    /// # Errors
    /// If the text is not the path of a field.
    pub fn parse(text: &str) -> Result<Self, SearchQueryError> {
        match (text, FieldPath::split(text)) {
            ("priority", _) => Ok(Self(Property::Priority)),
            ("attempts", _) => Ok(Self(Property::Attempts)),
            (_, Some((path, ""))) => Ok(Self(Property::Field(path))),
            _ => Err(SearchQueryError {
                position: 1,
                reason: "write `priority`, `attempts` or a field, such as `args.size` or `\"first name\"`".to_owned(),
            }),
        }
    }

    pub(super) fn needs_data(&self) -> bool {
        matches!(self.0, Property::Field(_))
    }

    pub(super) fn value<'a>(
        &self,
        item: &impl ItemProperties,
        messages: &'a [Message<'_>],
    ) -> Value<'a> {
        match &self.0 {
            Property::Priority => Ok(item.priority().map(|priority| priority.to_string().into())),
            Property::Attempts => {
                let attempts = item.attempts().ok_or(Doubt::UnknownAttempts)?;
                Ok(Some(attempts.to_string().into()))
            }
            Property::Field(path) => field_value(path, messages),
        }
    }

    fn term(&self, value: &str) -> String {
        match &self.0 {
            Property::Priority | Property::Attempts => format!("{self}:{value}"),
            Property::Field(path) => path.term(value),
        }
    }
}

impl fmt::Display for CountBy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            Property::Priority => f.write_str("priority"),
            Property::Attempts => f.write_str("attempts"),
            Property::Field(path) => match path.to_string().as_str() {
                name @ ("priority" | "attempts") => write!(f, "\"{name}\""),
                name => f.write_str(name),
            },
        }
    }
}

impl Tally {
    pub(super) fn add(&mut self, value: Value<'_>) {
        match value {
            Ok(Some(value)) => {
                let key = shortened(value);
                match self.by_value.get_mut(&*key) {
                    Some(count) => *count += 1,
                    None => drop(self.by_value.insert(key.into_owned(), 1)),
                }
            }
            Ok(None) => self.counts.missing += 1,
            Err(doubt) => doubt.count_in(&mut self.counts.undecided),
        }
    }

    pub(super) fn merge(&mut self, other: Self) {
        for (value, count) in other.by_value {
            *self.by_value.entry(value).or_default() += count;
        }
        self.counts.missing += other.counts.missing;
        self.counts.undecided += other.counts.undecided;
    }

    pub(super) fn finish(self, count_by: &CountBy) -> FieldCounts {
        let by_value = self.by_value.into_iter();
        let mut values = Vec::from_iter(by_value.map(|(value, count)| (Reverse(count), value)));
        if values.len() > MAX_VALUES {
            values.select_nth_unstable(MAX_VALUES);
        }
        let (largest, others) = {
            let count = values.len().min(MAX_VALUES);
            values.split_at_mut(count)
        };
        largest.sort_unstable();

        let describe = |(Reverse(count), key): &(Reverse<u32>, String)| {
            let value: String = key.chars().take(MAX_VALUE_CHARS).collect();
            let term = (value == *key).then(|| count_by.term(&value));
            ValueCount {
                term: term.filter(|term| term.len() <= MAX_TERM_BYTES),
                value,
                count: *count,
            }
        };
        FieldCounts {
            field: count_by.to_string(),
            values: largest.iter().map(describe).collect(),
            other_values: saturating_u32(others.len()),
            other_items: others.iter().map(|(Reverse(count), _)| count).sum(),
            ..self.counts
        }
    }
}

impl FieldSample {
    pub(super) fn add(&mut self, item: &impl ItemProperties, messages: &[Message<'_>]) {
        let priority = item.priority().map(|_| Property::Priority);
        let attempts = item.attempts().map(|_| Property::Attempts);
        let paths = messages
            .first()
            .map(|message| FieldPath::all_in(&message.bytes));
        let fields = paths.into_iter().flatten().map(Property::Field);

        for property in priority.into_iter().chain(attempts).chain(fields) {
            *self.0.entry(CountBy(property)).or_default() += 1;
        }
    }

    /// Returns `priority` and `attempts`, and then the most frequent fields.
    pub(super) fn finish(self) -> Vec<String> {
        let mut properties = Vec::from_iter(self.0);
        properties.sort_by_key(|(property, count)| (property.needs_data(), Reverse(*count)));

        let names = properties.iter().map(|(property, _)| property.to_string());
        let names = names.filter(|name| name.len() <= MAX_VALUE_CHARS);
        names.take(MAX_OFFERED_FIELDS).collect()
    }
}

/// Replaces the end of a long value by a hash, so that the tally does not keep the items' data.
fn shortened(value: Cow<'_, str>) -> Cow<'_, str> {
    match value.char_indices().nth(MAX_VALUE_CHARS) {
        Some((end, _)) => {
            let hash = hex::encode(Sha256::digest(value.as_bytes()));
            format!("{}{hash}", &value[..end]).into()
        }
        None => value,
    }
}
