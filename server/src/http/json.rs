//! Parses the JSON of a request, and first refuses the shapes that would take many times their size
//! in memory.

use std::fmt;

use axum::Json;
use serde::Deserializer;
use serde::de::{
    DeserializeOwned, DeserializeSeed, Error, IgnoredAny, MapAccess, SeqAccess, Visitor,
};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::fact::Verbatim;

/// The number of values that a body may have besides the items of a job.
const BASE_VALUES: usize = 50_000;
/// A selected item is an object with four fields.
const VALUES_PER_ITEM: usize = 5;
/// The parser's message can quote any amount of the body.
const MAX_MESSAGE_BYTES: usize = 1_000;

/// Walks through JSON without keeping it, and fails at the first value that exceeds a limit.
///
/// - Serde buffers the content of tagged enums, and takes up to 256 bytes for a value of 5 bytes.
///   So the number of values is limited.
/// - Serde's errors quote a misplaced string, with up to 6 bytes for each character that is not
///   printable. So a string that is longer than any path must be base64, as the data of a znode is.
struct ShapeCheck {
    values: usize,
    max_values: usize,
}

/// Parses a body. `listed_items` is the number of items that it may select one by one.
pub(super) fn parse<T: DeserializeOwned>(
    bytes: &[u8],
    listed_items: usize,
) -> Result<T, RequestRefusal> {
    check_shape(bytes, BASE_VALUES + VALUES_PER_ITEM * listed_items)?;

    let Json(value) = Json::from_bytes(bytes).map_err(|error| invalid(&error.body_text()))?;
    Ok(value)
}

fn check_shape(bytes: &[u8], max_values: usize) -> Result<(), RequestRefusal> {
    let mut check = ShapeCheck {
        values: 0,
        max_values,
    };

    match check.deserialize(&mut serde_json::Deserializer::from_slice(bytes)) {
        Ok(()) => Ok(()),
        Err(_) if check.values > max_values => Err(RequestRefusal::TooManyValues {
            max: max_values as u64,
        }),
        Err(error) => Err(invalid(&format!("the body is not valid: {error}"))),
    }
}

fn invalid(message: &str) -> RequestRefusal {
    let error = Verbatim::new(&message[..message.floor_char_boundary(MAX_MESSAGE_BYTES)]);
    RequestRefusal::InvalidBody { error }
}

impl<'de> DeserializeSeed<'de> for &mut ShapeCheck {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        self.values += 1;
        if self.values > self.max_values {
            return Err(Error::custom("too many values"));
        }
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for &mut ShapeCheck {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a JSON value")
    }

    fn visit_unit<E>(self) -> Result<(), E> {
        Ok(())
    }

    fn visit_bool<E>(self, _: bool) -> Result<(), E> {
        Ok(())
    }

    fn visit_i64<E>(self, _: i64) -> Result<(), E> {
        Ok(())
    }

    fn visit_u64<E>(self, _: u64) -> Result<(), E> {
        Ok(())
    }

    fn visit_f64<E>(self, _: f64) -> Result<(), E> {
        Ok(())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<(), E> {
        let is_base64 =
            |byte: &u8| matches!(byte, b'A'..=b'Z' | b'a'..=b'z' | b'/'..=b'9' | b'+' | b'=');
        if text.len() > ZnodePath::MAX_BYTES && !text.as_bytes().iter().all(is_base64) {
            return Err(E::custom("a string of more than 1 MiB must be base64"));
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut list: A) -> Result<(), A::Error> {
        while list.next_element_seed(&mut *self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut object: A) -> Result<(), A::Error> {
        while object.next_key::<IgnoredAny>()?.is_some() {
            object.next_value_seed(&mut *self)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;
    use zooscope_protocol::Refusal;
    use zooscope_protocol::action::operation::PlanRequest;

    use super::*;

    #[test]
    fn largest_job_is_within_the_limit_of_values() {
        let target = r#"{"path":"/q/a","czxid":"7","version":0,"session":null}"#;
        let targets = vec![target; 100_000].join(",");
        let job = format!(r#"{{"action":{{"type":"delete"}},"select":{{"targets":[{targets}]}}}}"#);

        assert!(parse::<PlanRequest>(job.as_bytes(), 100_000).is_ok());
        assert_eq!(
            parse::<PlanRequest>(job.as_bytes(), 10_000),
            Err(RequestRefusal::TooManyValues { max: 100_000 })
        );
    }

    #[test]
    fn refusal_quotes_little_of_a_long_string() {
        for (character, mistake) in [("A", "unknown variant"), ("\u{7f}", "must be base64")] {
            let body = json!({"type": character.repeat(2_000_000)}).to_string();
            let refusal = parse::<PlanRequest>(body.as_bytes(), 1).unwrap_err();

            let message = Refusal::from(refusal).to_string();
            assert!(message.contains(mistake), "{message}");
            assert!(message.len() <= MAX_MESSAGE_BYTES);
        }
    }
}
