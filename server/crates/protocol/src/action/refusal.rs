//! Refusals: why a request or an action was not executed.

use std::fmt;

use serde::{Deserialize, Serialize, Serializer};

use crate::access::redact::{Reader, Redact};
#[cfg(feature = "facts")]
use crate::fact::Fact as _;
use crate::fact::Statement;

mod code;
#[cfg(not(feature = "facts"))]
mod no_reasons;
#[cfg(feature = "facts")]
mod reasons;

pub use code::RefusalCode;
#[cfg(not(feature = "facts"))]
pub use no_reasons::Reason;
#[cfg(feature = "facts")]
pub use reasons::*;

/// Why a request or an action was refused. Nothing was changed. `Display` gives the reason and what
/// to do.
///
/// In JSON it is `{"code": …, "detail": …, "fact": …}`. Like a [`Statement`], it loses its fact in
/// postcard and in the frontend.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Refusal {
    pub code: RefusalCode,
    statement: Box<Statement<Reason>>,
}

impl Refusal {
    fn without_fact(code: RefusalCode, detail: String) -> Self {
        let statement = Box::new(Statement::without_fact(code, detail));
        Self { code, statement }
    }

    /// Returns the exact reason. The reason is `None` in the frontend, and if the refusal was
    /// decoded from postcard.
    pub fn reason(&self) -> Option<&Reason> {
        self.statement.fact()
    }
}

#[cfg(feature = "facts")]
impl From<Reason> for Refusal {
    fn from(reason: Reason) -> Self {
        Self {
            code: reason.code(),
            statement: Box::new(reason.into()),
        }
    }
}

impl Redact for Refusal {
    fn redact(&mut self, reader: &dyn Reader) {
        self.statement.redact(reader);
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.statement.fmt(f)
    }
}

impl std::error::Error for Refusal {}

/// Why a request or an action was refused. Nothing was changed.
#[derive(Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "Refusal"))]
struct RefusalBody {
    /// The reason, for scripts.
    code: RefusalCode,
    /// The reason and what to do, for people.
    detail: String,
    /// The exact reason, for debugging. Unstable: its names and fields may change with any version.
    /// Use `code` instead.
    #[cfg(feature = "facts")]
    #[serde(default, with = "json_only")]
    #[cfg_attr(test, schemars(with = "Option<Reason>"))]
    fact: Option<Box<Reason>>,
}

impl Serialize for Refusal {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let body = RefusalBody {
            code: self.code,
            detail: self.to_string(),
            #[cfg(feature = "facts")]
            fact: self.reason().cloned().map(Box::new),
        };
        body.serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Refusal {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let body = RefusalBody::deserialize(deserializer)?;

        #[cfg(feature = "facts")]
        if let Some(reason) = body.fact {
            return Ok((*reason).into());
        }
        Ok(Self::without_fact(body.code, body.detail))
    }
}

#[cfg(test)]
impl schemars::JsonSchema for Refusal {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        RefusalBody::schema_name()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        RefusalBody::json_schema(generator)
    }
}

/// Serializes a `fact` field only in JSON. The field takes no bytes in postcard, so the frontend
/// can decode the same frames without having the field.
#[cfg(feature = "facts")]
pub(crate) mod json_only {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    pub(crate) fn serialize<T: Serialize, S: Serializer>(
        value: &T,
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        if serializer.is_human_readable() {
            value.serialize(serializer)
        } else {
            serializer.serialize_unit()
        }
    }

    pub(crate) fn deserialize<'de, T: Deserialize<'de> + Default, D: Deserializer<'de>>(
        deserializer: D,
    ) -> Result<T, D::Error> {
        if deserializer.is_human_readable() {
            T::deserialize(deserializer)
        } else {
            <()>::deserialize(deserializer).map(|()| T::default())
        }
    }
}
