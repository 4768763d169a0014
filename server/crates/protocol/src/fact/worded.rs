//! Declares a fact together with its sentences, so that each sentence stands beside its variant.

use std::fmt;
use std::ops::Deref;

use super::{Client, Excerpt, FactPath, RecipeText, Verbatim};

/// Declares an enum like `fact!`, and implements `Wording` from the `#[sentence(…)]` of each
/// variant.
///
/// The attribute holds either the arguments of `format!`, or an expression that makes a `String`.
/// The fields of the variant are in scope in both.
///
/// ```text
/// #[sentence("`{path}` does not exist.")]
/// NameIsFree { path: FactPath },
///
/// #[sentence(no_undo(change))]
/// NoUndo { change: IrreversibleChange },
/// ```
macro_rules! worded_fact {
    (
        $(#[$($meta:tt)*])*
        pub enum $name:ident {
            $(
                $(#[doc = $doc:tt])*
                #[sentence($($sentence:tt)+)]
                $variant:ident $({ $($(#[$field_meta:meta])* $field:ident: $type:ty),* $(,)? })?
            ),* $(,)?
        }
    ) => {
        $crate::fact::fact!(
            $(#[$($meta)*])*
            pub enum $name {
                $($(#[doc = $doc])* $variant $({ $($(#[$field_meta])* $field: $type),* })?),*
            }
        );

        impl $crate::fact::Wording for $name {
            #[allow(unused_variables, reason = "some fields are only for JSON")]
            fn sentence(&self) -> String {
                match self {
                    $(Self::$variant $({ $($field),* })? => {
                        $crate::fact::sentence!([$($($field),*)?] $($sentence)+)
                    })*
                }
            }
        }
    };
}
pub(crate) use worded_fact;

/// Evaluates one `#[sentence(…)]`. A format string sees each field as a [`Field`], and an
/// expression sees it as a reference.
macro_rules! sentence {
    ([$($field:ident),*] $format:literal $(, $($arguments:tt)*)?) => {{
        $(let $field = $crate::fact::Field { value: $field };)*
        format!($format $(, $($arguments)*)?)
    }};
    ([$($field:ident),*] $expression:expr) => {
        $expression
    };
}
pub(crate) use sentence;

/// Wraps a field of a fact for use in the fact's sentence. This wrapper is the only way to display
/// paths and excerpts, which do not implement `Display` themselves.
pub(crate) struct Field<'a, T> {
    pub(crate) value: &'a T,
}

impl<T> Deref for Field<'_, T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.value
    }
}

impl<T: fmt::Display> fmt::Display for Field<'_, T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.value.fmt(f)
    }
}

macro_rules! display_text {
    ($($type:ty),*) => {$(
        impl fmt::Display for Field<'_, $type> {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                fmt::Display::fmt(&self.text(), f)
            }
        }
    )*};
}

display_text!(Client, Excerpt, FactPath, RecipeText, Verbatim);
