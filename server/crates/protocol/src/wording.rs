//! The longer texts that the server, the command line and the frontend share, such as the summary
//! of an ensemble. Most facts have their sentence beside their declaration instead.
//!
//! A fact is redacted for its reader first. A hidden path or a masked name then becomes a
//! placeholder, and the rest of the sentence stays the same.

mod advice;
mod audit;
mod backlog_cause;
mod cause;
mod connection_test;
mod console;
mod costs;
mod detection;
mod ensemble;
mod event;
mod files;
mod problem;
mod problem_steps;
#[cfg(feature = "facts")]
mod rules;
mod servers;
mod session;
mod startup;
#[cfg(all(test, feature = "facts"))]
pub(crate) mod tests;
mod wait_cause;

use crate::fact::{Wording, counted};
