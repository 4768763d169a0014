//! How soon a growing quantity reaches its limit.

use crate::fact::fact;

fact!(
    /// The period within which a limit is expected to be reached.
    #[derive(Copy)]
    pub enum Period {
        Hour,
        Day,
        Week,
    }
);

/// Returns a sentence, with a leading space, that says how soon the limit will be reached. Returns
/// an empty string if there is no estimate.
pub(super) fn time_to_limit(estimate: Option<Period>) -> &'static str {
    match estimate {
        Some(Period::Hour) => " At the current rate, the limit will be reached within an hour.",
        Some(Period::Day) => " At the current rate, the limit will be reached within a day.",
        Some(Period::Week) => " At the current rate, the limit will be reached within a week.",
        None => "",
    }
}
