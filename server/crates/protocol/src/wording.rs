//! The English sentences for facts. Those of findings stand beside their evidence, and those of refusals beside their variants.
//!
//! A fact is redacted for its reader first. A hidden path or a masked name then becomes a placeholder, and the rest of the
//! sentence stays the same.

mod advice;
mod audit;
mod connection_test;
mod console;
mod costs;
mod detection;
mod effect;
mod ensemble;
mod event;
mod files;
mod gap;
mod guard;
mod mirror;
mod problem;
mod problem_steps;
#[cfg(feature = "facts")]
mod rules;
mod servers;
mod session;
mod startup;
mod stop_reason;
#[cfg(all(test, feature = "facts"))]
pub(crate) mod tests;
mod wait_cause;
mod warning;

use crate::fact::{Wording, counted};
