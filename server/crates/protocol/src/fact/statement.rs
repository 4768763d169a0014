//! Statements: facts in the form in which they are sent to a reader, with a code and a sentence.

use std::borrow::Cow;
use std::fmt;
use std::hash::{Hash, Hasher};
#[cfg(feature = "facts")]
use std::sync::Arc;

use serde::ser::SerializeStruct;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::Fact;
use crate::access::redact::{Reader, Redact};

/// The text that a restricted reader gets instead of a sentence whose fact is unknown. Without its
/// fact, a sentence cannot be redacted.
pub(crate) const OMITTED: &str =
    "Details are omitted, because they may contain data that you may not see.";

/// A fact with its code. Its sentence is made when it is displayed or serialized, from the fields
/// that redaction has left.
///
/// In JSON it is `{"code": …, "sentence": …, "fact": …}`. Postcard has only code and sentence.
/// Without the feature `facts`, the fact is ignored, so that the frontend contains neither the
/// decoders of facts nor their wording.
#[derive(Debug, Clone)]
pub struct Statement<F: Fact> {
    code: F::Code,
    body: Body<F>,
}

#[derive(Debug, Clone)]
enum Body<F> {
    /// The fact is behind an `Arc`, so that types that contain a statement need no code to clone
    /// and drop each variant of the fact.
    #[cfg(feature = "facts")]
    Fact(Arc<F>),
    Sentence(String, std::marker::PhantomData<F>),
}

impl<F: Fact> Statement<F> {
    /// Creates a statement whose fact is unknown, because the statement was received over the
    /// stream or its saved fact cannot be decoded.
    ///
    /// The paths and names in such a sentence cannot be redacted, so a reader with any restriction
    /// does not get the sentence.
    pub fn without_fact(code: F::Code, sentence: String) -> Self {
        let body = Body::Sentence(sentence, std::marker::PhantomData);
        Self { code, body }
    }

    pub fn code(&self) -> F::Code {
        self.code
    }

    /// Returns the fact, or `None` for a statement [without a fact](Self::without_fact).
    pub fn fact(&self) -> Option<&F> {
        match &self.body {
            #[cfg(feature = "facts")]
            Body::Fact(fact) => Some(fact),
            Body::Sentence(..) => None,
        }
    }

    fn sentence(&self) -> Cow<'_, str> {
        match &self.body {
            #[cfg(feature = "facts")]
            Body::Fact(fact) => fact.sentence().into(),
            Body::Sentence(sentence, _) => sentence.into(),
        }
    }
}

#[cfg(feature = "facts")]
impl<F: Fact> Statement<F> {
    /// One statement for each fact, in the same order.
    pub fn all(facts: impl IntoIterator<Item = F>) -> Vec<Self> {
        facts.into_iter().map(Self::from).collect()
    }
}

#[cfg(feature = "facts")]
impl<F: Fact> From<F> for Statement<F> {
    fn from(fact: F) -> Self {
        Self {
            code: fact.code(),
            body: Body::Fact(Arc::new(fact)),
        }
    }
}

impl<F: Fact> Redact for Statement<F> {
    fn redact(&mut self, reader: &dyn Reader) {
        if reader.is_unrestricted() {
            return;
        }

        match &mut self.body {
            #[cfg(feature = "facts")]
            Body::Fact(fact) => Arc::make_mut(fact).redact(reader),
            Body::Sentence(sentence, _) => OMITTED.clone_into(sentence),
        }
    }
}

impl<F: Fact> fmt::Display for Statement<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(&self.sentence())
    }
}

/// A statement stays equal to itself after it has been sent over the stream, which drops its fact.
impl<F: Fact> PartialEq for Statement<F> {
    fn eq(&self, other: &Self) -> bool {
        match (self.fact(), other.fact()) {
            (Some(own), Some(other)) => own == other,
            _ => self.code == other.code && self.sentence() == other.sentence(),
        }
    }
}

impl<F: Fact> Eq for Statement<F> {}

impl<F: Fact> Hash for Statement<F> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.code.hash(state);
    }
}

impl<F: Fact> Serialize for Statement<F> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let fact = if serializer.is_human_readable() {
            self.fact()
        } else {
            None
        };
        let field_count = 2 + usize::from(fact.is_some());

        let mut fields = serializer.serialize_struct("Statement", field_count)?;
        fields.serialize_field("code", &self.code)?;
        fields.serialize_field("sentence", &self.sentence())?;
        #[cfg(feature = "facts")]
        if let Some(fact) = fact {
            fields.serialize_field("fact", fact.erased())?;
        }
        fields.end()
    }
}

impl<'de, F: Fact> Deserialize<'de> for Statement<F> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        #[derive(Deserialize)]
        struct Short<C> {
            code: C,
            sentence: String,
        }

        #[cfg(feature = "facts")]
        if deserializer.is_human_readable() {
            let Full::<F::Code, serde_json::Value> {
                code,
                sentence,
                fact,
            } = Full::deserialize(deserializer)?;
            let Some(json) = fact else {
                return Ok(Self::without_fact(code, sentence));
            };
            return F::from_json(&json)
                .map(Self::from)
                .map_err(serde::de::Error::custom);
        }

        let Short { code, sentence } = Short::deserialize(deserializer)?;
        Ok(Self::without_fact(code, sentence))
    }
}

/// A fact with its code and its sentence.
#[cfg(feature = "facts")]
#[derive(Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "{F}Statement"))]
struct Full<C, F> {
    /// The stable code, for scripts.
    code: C,
    /// The English sentence, for people. It may change with any version.
    sentence: String,
    /// The typed fields. Absent if a saved fact cannot be decoded.
    fact: Option<F>,
}

#[cfg(test)]
impl<F> schemars::JsonSchema for Statement<F>
where
    F: Fact<Code: schemars::JsonSchema> + schemars::JsonSchema,
{
    fn schema_name() -> Cow<'static, str> {
        Full::<F::Code, F>::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        Full::<F::Code, F>::json_schema(generator)
    }
}
