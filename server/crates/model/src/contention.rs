//! Adds up how long clients wait at each lock and which holders cause that, and explains the
//! result.
//!
//! The [`Profiler`] turns revisions into [`LockSums`]. The cluster crate stores the sums in
//! *columns*, which are time slots of equal width, and reads them back as a [`SumsRange`].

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
