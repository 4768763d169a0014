//! The widths of the columns in the table `load`, and how long they are kept.

/// The interval at which the servers are sampled.
pub(crate) const ROUND_MS: i64 = 2_000;
pub(crate) const KEEP_ROUNDS_MS: i64 = 60 * 60 * 1_000;
pub(crate) const FINE_MS: i64 = 10_000;
pub(crate) const KEEP_FINE_MS: i64 = 2 * 24 * 60 * 60 * 1_000;
pub(crate) const COARSE_MS: i64 = 5 * 60 * 1_000;
