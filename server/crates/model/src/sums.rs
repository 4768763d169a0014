//! Adds up what happens at locks and queues, so that a long period can be read as quickly as a
//! short one.
//!
//! A profiler turns revisions into sums: [`LockSums`] or [`QueueSums`]. The cluster crate stores
//! them in *columns*, which are the time slots of a [`Grid`], and reads them back as a
//! [`SumsRange`].

mod client_history;
mod grid;
mod histogram;
mod lock_profiler;
mod lock_sums;
mod names;
mod queue_history;
mod queue_profiler;
mod queue_sums;
mod range;

pub use client_history::{ClientVisit, client_names, client_visits, consumed_queues};
pub use grid::{Grid, column_start};
pub use histogram::Histogram;
pub use lock_profiler::LockProfiler;
pub use lock_sums::{LockSums, TurnSums};
pub use names::ClientKey;
pub(crate) use queue_history::attempt_figures;
pub use queue_history::{figures_with_waiting, queue_figures, queue_history, widen_waits};
pub use queue_profiler::QueueProfiler;
pub use queue_sums::{
    AttemptSums, FieldSums, Groups, InnerLockSums, ItemSums, QueueDetails, QueueLevel, QueueSums,
    SampledRates, ValueSums,
};
pub use range::{Cell, ClientName, Coverage, Place, QueueWaiting, SumsRange};
