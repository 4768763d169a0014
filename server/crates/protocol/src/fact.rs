//! Facts: what the console tells its users, as enums with typed fields. [`Statement`] sends one
//! with its code and its sentence.

use std::fmt::{Debug, Display};
use std::hash::Hash;

use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::access::redact::Redact;

pub mod backlog_cause;
pub mod cause;
pub mod gap;
mod guidance;
pub mod limit;
pub mod mirror_error;
pub mod protection;
mod statement;
pub mod team_note;
mod values;
pub mod wait_cause;
mod worded;

pub use guidance::Guidance;
pub use statement::Statement;
pub use values::{Client, Excerpt, FactPath, NameSources, RecipeText, Verbatim};
pub(crate) use worded::{Field, sentence, worded_fact};

/// One kind of fact, such as the warnings of plans.
pub trait Fact: Redact + Wording + Debug + Clone + Eq + Serialize {
    /// The stable codes of this kind. In JSON they are in lower case with underscores.
    type Code: Debug + Display + Copy + Eq + Hash + Serialize + DeserializeOwned;

    fn code(&self) -> Self::Code;

    /// Returns the fact as a trait object, which serializes exactly like the fact itself.
    #[cfg(feature = "facts")]
    fn erased(&self) -> &dyn erased_serde::Serialize;

    /// Decodes a fact from JSON. Fails if the JSON is not a fact of this kind.
    #[cfg(feature = "facts")]
    fn from_json(json: &serde_json::Value) -> serde_json::Result<Self>;
}

/// Implements [`Fact::erased`] and [`Fact::from_json`].
///
/// Facts are large enums, and Serde's generic code for them would otherwise be compiled again for
/// each format in each crate. This is a macro because default methods and inlined methods are also
/// compiled in each calling crate.
macro_rules! serde_methods {
    () => {
        #[cfg(feature = "facts")]
        #[inline(never)]
        fn erased(&self) -> &dyn erased_serde::Serialize {
            self
        }

        #[cfg(feature = "facts")]
        #[inline(never)]
        fn from_json(json: &serde_json::Value) -> serde_json::Result<Self> {
            serde::Deserialize::deserialize(json)
        }
    };
}
pub(crate) use serde_methods;

/// The sentence for a fact. Callers display a [`Statement`] instead.
pub trait Wording {
    fn sentence(&self) -> String;
}

/// Formats a count with its noun, such as `1 item` or `3 items`. The noun must form its plural with
/// `s`.
pub(crate) fn counted(count: impl Into<u64>, noun: &str) -> String {
    match count.into() {
        1 => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

/// Declares a fact, or a part of one, and redacts each of its fields, so that a new field cannot be
/// forgotten.
///
/// `#[code(Name)]` before an enum also declares an enum with one code for each variant, and
/// implements [`Fact`].
macro_rules! fact {
    (
        #[code($code:ident)]
        $(#[$meta:meta])*
        pub enum $name:ident {
            $($(#[$variant_meta:meta])* $variant:ident $({ $($fields:tt)* })?),* $(,)?
        }
    ) => {
        $crate::fact::fact!(
            $(#[$meta])*
            pub enum $name { $($(#[$variant_meta])* $variant $({ $($fields)* })?),* }
        );

        #[doc = concat!("The codes of `", stringify!($name), "`.")]
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord)]
        #[derive(serde::Serialize, serde::Deserialize)]
        #[derive(strum::Display, strum::EnumIter, strum::EnumString, strum::IntoStaticStr)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "snake_case")]
        #[strum(serialize_all = "snake_case")]
        pub enum $code { $($(#[$variant_meta])* $variant),* }

        impl $crate::fact::Fact for $name {
            type Code = $code;

            fn code(&self) -> $code {
                match self { $(Self::$variant { .. } => $code::$variant),* }
            }

            $crate::fact::serde_methods!();
        }
    };
    (
        $(#[$meta:meta])*
        pub enum $name:ident {
            $($(#[$variant_meta:meta])* $variant:ident $({
                $($(#[$field_meta:meta])* $field:ident: $type:ty),* $(,)?
            })?),* $(,)?
        }
    ) => {
        #[derive(Debug, Clone, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "snake_case")]
        $(#[$meta])*
        pub enum $name {
            $($(#[$variant_meta])* $variant $({ $($(#[$field_meta])* $field: $type),* })?),*
        }

        impl $crate::access::redact::Redact for $name {
            fn redact(&mut self, _reader: &dyn $crate::access::redact::Reader) {
                match self {
                    $(Self::$variant $({ $($field),* })? => {
                        $($($crate::access::redact::Redact::redact($field, _reader);)*)?
                    })*
                }
            }
        }
    };
    (
        $(#[$meta:meta])*
        pub struct $name:ident {
            $($(#[$field_meta:meta])* pub $field:ident: $type:ty),* $(,)?
        }
    ) => {
        #[derive(Debug, Clone, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        $(#[$meta])*
        pub struct $name { $($(#[$field_meta])* pub $field: $type),* }

        impl $crate::access::redact::Redact for $name {
            fn redact(&mut self, reader: &dyn $crate::access::redact::Reader) {
                $($crate::access::redact::Redact::redact(&mut self.$field, reader);)*
            }
        }
    };
}
pub(crate) use fact;
