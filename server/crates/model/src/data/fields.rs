//! Finds and compares the fields of JSON objects, without building a tree of their values.
//!
//! Values are compared as text, so the number `5` equals the string `"5"`. An object or an array is
//! not a value that can be compared.

use std::borrow::Cow;
use std::fmt;
use std::ops::Range;

use serde::de::{IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer as _};
use serde_json::value::RawValue;
use zooscope_protocol::text::padding::{text_without_padding, without_padding};

use super::number::{Decimal, Operator, is_digits};

/// The keys that lead to a field, written as `args.size` or `headers."content type"`.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct FieldPath(Vec<String>);

/// A comparison such as `tenant=acme` or `args.size>100`.
#[derive(Debug, Clone)]
pub(crate) struct FieldTerm {
    path: FieldPath,
    operator: Operator,
    text: String,
    /// The value as a number, unless it is quoted.
    number: Option<Decimal>,
}

/// The data begins like a JSON object, but is cut off or invalid.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InvalidJson;

/// A JSON string, which is copied only if it has escapes.
#[derive(Deserialize)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Passes the key and the JSON text of the members of an object to a function.
struct Members<'k, F> {
    /// If this is set, members with other keys are skipped.
    only: Option<&'k str>,
    visit: F,
}

impl FieldPath {
    /// Splits the path from the start of a text.
    pub(crate) fn split(mut text: &str) -> Option<(Self, &str)> {
        let mut keys = Vec::new();
        loop {
            let (key, rest) = split_string(text).or_else(|| {
                let end = text.find(|c| !is_key_char(c)).unwrap_or(text.len());
                let (key, rest) = text.split_at(end);
                is_bare_key(key).then(|| (key.to_owned(), rest))
            })?;
            keys.push(key);

            match rest.strip_prefix('.') {
                Some(next) => text = next,
                None => return Some((Self(keys), rest)),
            }
        }
    }

    /// Returns the paths of the fields that have a value. Of an object that is cut off, it returns
    /// those before the cut.
    pub(crate) fn all_in(data: &[u8]) -> Vec<Self> {
        const MAX_DEPTH: usize = 3;
        const MAX_FIELDS: usize = 100;

        let text = data.utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let mut objects = vec![(Vec::new(), text_without_padding(text))];
        let mut paths = Vec::new();

        while let Some((parent, object)) = objects.pop() {
            let mut left = MAX_FIELDS.saturating_sub(paths.len());
            let _ = visit_members(object, None, |key, json| {
                if left == 0 {
                    return;
                }
                left -= 1;

                let mut keys: Vec<String> = parent.clone();
                keys.push(key.to_owned());
                if !json.starts_with(['{', '[']) {
                    paths.push(Self(keys));
                } else if keys.len() < MAX_DEPTH {
                    objects.push((keys, json));
                }
            });
        }
        paths
    }

    /// Returns the value of the field in `data`, or `None` if it has no such value.
    pub(crate) fn value<'a>(&self, data: &'a [u8]) -> Result<Option<Cow<'a, str>>, InvalidJson> {
        self.find(data)?.map(value_text).transpose()
    }

    /// Returns the term that matches exactly the data for which [`Self::value`] returns `value`.
    pub(crate) fn term(&self, value: &str) -> String {
        let is_plain = !value.is_empty()
            && value
                .chars()
                .all(|c| is_key_char(c) || matches!(c, '.' | ':'))
            && Decimal::parse(value).is_none_or(|number| number.to_string() == value);
        match is_plain {
            true => format!("{self}={value}"),
            false => format!("{self}={}", quoted(value)),
        }
    }

    /// Returns the JSON text of the field. Of two equal keys the last one counts, as in the parsers
    /// of Python, Java and Go.
    fn find<'a>(&self, data: &'a [u8]) -> Result<Option<&'a str>, InvalidJson> {
        let data = without_padding(data);
        if !data.starts_with(b"{") {
            return Ok(None);
        }

        let mut json = str::from_utf8(data).map_err(|_| InvalidJson)?;
        for wanted in &self.0 {
            let mut found = None;
            if json.starts_with('{') {
                visit_members(json, Some(wanted), |_, member| found = Some(member))?;
            }

            let Some(member) = found else { return Ok(None) };
            json = member;
        }
        Ok(Some(json).filter(|json| !json.starts_with(['{', '['])))
    }
}

impl fmt::Display for FieldPath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = self.0.iter().map(|key| match is_bare_key(key) {
            true => key.clone(),
            false => quoted(key),
        });
        f.write_str(&Vec::from_iter(keys).join("."))
    }
}

impl FieldTerm {
    /// Splits the term from the start of a text. Returns `None` unless the text begins with a path
    /// and an operator, and the reason if no valid value follows.
    pub(crate) fn split(text: &str) -> Option<Result<(Self, &str), &'static str>> {
        let (path, rest) = FieldPath::split(text)?;
        let (operator, value) = Operator::split(rest)?;

        Some(split_value(value).and_then(|(text, rest)| {
            let number = Decimal::parse(&text).filter(|_| !value.starts_with('"'));
            if number.is_none() && !matches!(operator, Operator::Equal | Operator::Unequal) {
                return Err("compare with a number, for example `args.size>100`");
            }
            Ok((
                Self {
                    path,
                    operator,
                    text,
                    number,
                },
                rest,
            ))
        }))
    }

    /// Returns the position of the field's value in `data`, if the comparison holds.
    pub(crate) fn find(&self, data: &[u8]) -> Result<Option<Range<usize>>, InvalidJson> {
        let Some(json) = self.path.find(data)? else {
            return Ok(None);
        };

        let value = value_text(json)?;
        let ordering = || Some(Decimal::parse(&value)?.compare(self.number.as_ref()?));
        let is_equal = || {
            value == self.text
                || (!json.starts_with('"') && ordering().is_some_and(|it| it.is_eq()))
        };
        let holds = match self.operator {
            Operator::Equal => is_equal(),
            Operator::Unequal => !is_equal(),
            operator => ordering().is_some_and(|ordering| operator.accepts(ordering)),
        };

        let start = json.as_ptr().addr() - data.as_ptr().addr();
        Ok(holds.then_some(start..start + json.len()))
    }
}

impl<'a, F: FnMut(&str, &'a str)> Visitor<'a> for Members<'_, F> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'a>>(mut self, mut map: A) -> Result<(), A::Error> {
        while let Some(Text(key)) = map.next_key::<Text<'a>>()? {
            if self.only.is_none_or(|only| only == key) {
                (self.visit)(&key, map.next_value::<&'a RawValue>()?.get());
            } else {
                map.next_value::<IgnoredAny>()?;
            }
        }
        Ok(())
    }
}

fn visit_members<'a>(
    json: &'a str,
    only: Option<&str>,
    visit: impl FnMut(&str, &'a str),
) -> Result<(), InvalidJson> {
    let mut parser = serde_json::Deserializer::from_str(json);
    let visited = parser.deserialize_map(Members { only, visit });
    visited.and_then(|()| parser.end()).map_err(|_| InvalidJson)
}

/// Returns the content of a string, the shortest form of a number, or `true`, `false` or `null`.
fn value_text(json: &str) -> Result<Cow<'_, str>, InvalidJson> {
    if json.starts_with('"') {
        let Text(text) = serde_json::from_str(json).map_err(|_| InvalidJson)?;
        return Ok(text);
    }

    if is_digits(json) && json.len() <= Decimal::MAX_PLAIN_DIGITS {
        return Ok(json.into());
    }
    Ok(Decimal::parse(json).map_or(json.into(), |number| number.to_string().into()))
}

fn split_value(text: &str) -> Result<(String, &str), &'static str> {
    // With these characters, a value may be meant as a list, a pattern or a quoted text. After
    // `!=`, it would then match the items that it should exclude.
    const SPECIAL: &str = "\"'`“”„‘’=<>!,;*()[]{}|&";

    if text.starts_with('"') {
        return split_string(text)
            .filter(|(_, rest)| rest.chars().next().is_none_or(char::is_whitespace))
            .ok_or("write the value as a string of JSON, with a space after its closing quote");
    }

    let (value, rest) = text.split_at(text.find(char::is_whitespace).unwrap_or(text.len()));
    let is_regex = value.len() > 1 && value.starts_with('/') && value.ends_with('/');
    if value.is_empty() {
        Err("write a value without a space before it, such as `tenant=acme` or `tenant=\"\"`")
    } else if value.starts_with(['=', '<', '>']) {
        Err("compare with `=`, `!=`, `>`, `>=`, `<` or `<=`")
    } else if is_regex || value.contains(|c| SPECIAL.contains(c)) {
        Err("a field is compared with one exact value; put this one in double quotes")
    } else {
        Ok((value.to_owned(), rest))
    }
}

/// Splits a JSON string from the start of a text.
fn split_string(text: &str) -> Option<(String, &str)> {
    if !text.starts_with('"') {
        return None;
    }

    let mut strings = serde_json::Deserializer::from_str(text).into_iter::<String>();
    let string = strings.next()?.ok()?;
    Some((string, text.get(strings.byte_offset()..)?))
}

fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

fn is_key_char(c: char) -> bool {
    c.is_alphanumeric() || matches!(c, '_' | '-' | '$' | '@')
}

fn is_bare_key(key: &str) -> bool {
    !key.is_empty() && !key.starts_with('-') && key.chars().all(is_key_char)
}
