//! The English sentences for all facts. Only this module turns a client, a path or data of a fact into text.
//!
//! A fact is redacted for its reader first. A hidden path or a masked name then becomes a placeholder, and the rest of the
//! sentence stays the same.

mod advice;
mod application;
mod audit;
mod connection_test;
mod console;
mod effect;
mod ensemble;
mod event;
#[cfg(feature = "facts")]
mod explanation;
mod files;
mod finding;
mod gap;
mod guard;
mod mirror;
mod problem;
mod problem_summary;
mod refusal;
mod servers;
mod session;
mod startup;
mod stop_reason;
#[cfg(all(test, feature = "facts"))]
mod tests;
mod warning;

use crate::fact::Wording;
use crate::finding::Period;

/// A number with a noun whose plural ends in `s`.
fn counted(count: impl Into<u64>, noun: &str) -> String {
    match count.into() {
        1 => format!("1 {noun}"),
        count => format!("{count} {noun}s"),
    }
}

/// A sentence with a space before it, or nothing.
fn time_to_limit(estimate: Option<Period>) -> &'static str {
    match estimate {
        Some(Period::Hour) => " At the current rate, the limit is reached within an hour.",
        Some(Period::Day) => " At the current rate, the limit is reached within a day.",
        Some(Period::Week) => " At the current rate, the limit is reached within a week.",
        None => "",
    }
}
