//! Statistics of waiting and holding at each lock, summed up in time buckets that are called
//! columns. They are kept longer than the detailed recording, and cover any range within the last
//! 14 days.

mod collector;
mod columns;
mod counters;
mod crowding;
mod map;
mod reading;
mod store;
#[cfg(test)]
mod tests;
mod upgrade;

pub(crate) use collector::Collector;
pub use counters::{ContentionCounters, LockCounters};
pub use map::ContentionQuery;
pub(super) use map::contention_map;
pub(super) use reading::{RangeQuery, Scope, family_statistics, lost_period, read_range};
pub(super) use store::save;
pub(super) use upgrade::{needs_upgrade, upgrade};
