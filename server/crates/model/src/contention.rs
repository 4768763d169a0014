//! Adds up who waits at each lock and who causes that, and explains the sums.
//!
//! The [`Profiler`] turns revisions into [`LockSums`]. The cluster's crate stores them in columns of time, and reads them back as a
//! [`SumsRange`].

mod change;
mod chart;
mod explanation;
mod histogram;
mod names;
mod profile;
mod profiler;
mod range;
mod sums;

pub use histogram::Histogram;
pub use names::ClientKey;
pub use profile::{ProfileQuery, main_causes, profile};
pub use profiler::Profiler;
pub use range::{Cell, ClientName, Coverage, Place, SumsRange};
pub use sums::{LockSums, TurnSums};
