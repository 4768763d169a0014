//! The JSON fields by which a setting groups the items of a queue, and their values in one item.

use std::sync::Arc;

use zooscope_protocol::Declaration;

use crate::data::fields::FieldPath;
use crate::data::messages::Decoder;
use crate::data::values::field_value;
use crate::tree::Znode;

const MAX_FIELDS: usize = 2;
const MAX_NAME_CHARS: usize = 100;
/// A longer value is content rather than the name of a group.
const MAX_VALUE_BYTES: usize = 64;

/// The fields of one setting, each with its name as the setting spells it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct ItemFields(Arc<[(Arc<str>, FieldPath)]>);

/// The name and the value of each field that an item has.
pub(crate) type FieldValues = Vec<(Arc<str>, Arc<str>)>;

impl ItemFields {
    /// Returns `None` if the setting names no fields. An error says what to change.
    pub(super) fn parse(declaration: &Declaration) -> Result<Option<Self>, &'static str> {
        if declaration.fields.is_empty() {
            return Ok(None);
        }
        if declaration.kind.is_some_and(|kind| !kind.is_queue()) {
            return Err(
                "only a queue has items with fields; remove the fields, or change the type",
            );
        }
        if declaration.fields.len() > MAX_FIELDS {
            return Err("name at most two fields");
        }

        let mut fields: Vec<(Arc<str>, FieldPath)> = Vec::new();
        for name in &declaration.fields {
            let path = parse_field(name)?;
            if fields.iter().any(|(_, other)| *other == path) {
                return Err("the two fields are the same; remove one of them");
            }
            fields.push((name.as_str().into(), path));
        }
        Ok(Some(Self(fields.into())))
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &Arc<str>> {
        self.0.iter().map(|(name, _)| name)
    }

    /// Reads the values of an item. It has none if the mirror keeps only a part of its data.
    pub(crate) fn values(&self, item: &Znode) -> FieldValues {
        let size = usize::try_from(item.stat().data_length).unwrap_or_default();
        let messages = Decoder::for_one_item().messages(item.data(), size);

        let values = self.0.iter().filter_map(|(name, path)| {
            let value = field_value(path, &messages).ok()??;
            (value.len() <= MAX_VALUE_BYTES).then(|| (name.clone(), Arc::from(&*value)))
        });
        values.collect()
    }
}

fn parse_field(name: &str) -> Result<FieldPath, &'static str> {
    if name.chars().count() > MAX_NAME_CHARS {
        return Err("the name of a field can have at most 100 characters");
    }
    if matches!(name, "priority" | "attempts") {
        return Err(
            "priorities and attempts are counted without a setting; for a JSON field with such a name, put the name in double quotes",
        );
    }

    match FieldPath::split(name) {
        Some((path, "")) => Ok(path),
        _ => Err("write each field like `type`, `args.tenant` or `\"first name\"`"),
    }
}
