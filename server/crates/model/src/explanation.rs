//! Explains why clients wait at a lock, and why a queue is behind, from the sums.
//!
//! One method serves both. It finds a period in which the load or the waiting was higher than
//! before (`change`, `series`), splits the rise of the load into terms that add up to it, and names
//! each term that is large and certain (`account`). The modules `lock` and `queue` supply the
//! series, the terms, and the causes that need no change.

mod account;
mod change;
mod lock;
mod past;
mod queue;
mod series;

pub use lock::explain_lock;
pub use past::{Past, ReadSums};
pub use queue::{QueueAssessment, assess_queue};
