//! Keeps statistics of waiting and holding at each lock for 14 days, independently of the detailed
//! recording.
//!
//! The statistics are *sums*, such as the total waiting time and the number of acquisitions, for
//! each lock and time bucket. A bucket is called a *column*, as in the charts. Each sum is stored
//! in columns of several widths, from a second to an hour, and the narrow columns expire first.
//!
//! Locks whose names differ only in a number or an id form a *family*, with a pattern such as
//! `/locks/order-*`. If a column has no room for a lock, the lock's sums are added to an "others"
//! row for its family.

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
