//! How soon a growing quantity reaches its limit.

use crate::fact::fact;

fact!(
    /// The upper bound of an estimate.
    #[derive(Copy)]
    pub enum Period {
        Hour,
        Day,
        Week,
    }
);

/// A sentence with a space before it, or nothing.
pub(super) fn time_to_limit(estimate: Option<Period>) -> &'static str {
    match estimate {
        Some(Period::Hour) => " At the current rate, the limit will be reached within an hour.",
        Some(Period::Day) => " At the current rate, the limit will be reached within a day.",
        Some(Period::Week) => " At the current rate, the limit will be reached within a week.",
        None => "",
    }
}
