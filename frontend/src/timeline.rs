//! The geometry of time charts: ranges, shapes and lock timelines.
//!
//! Shapes are drawn in a box of 1000 × 20 units, which the page stretches.

mod contention;
mod findings;
mod histogram;
mod lanes;
mod lock;
mod marks;
mod queue;
mod queue_sums;
mod range;
mod series;
mod shapes;
mod throughput;
mod waiting;

pub use self::contention::*;
pub use self::findings::*;
pub use self::histogram::*;
pub use self::lanes::*;
pub use self::lock::*;
pub use self::marks::*;
pub use self::queue::*;
pub use self::queue_sums::*;
pub use self::range::*;
pub use self::series::*;
pub use self::shapes::*;
pub use self::throughput::*;
pub use self::waiting::*;
