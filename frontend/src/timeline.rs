//! Charts over time: their range, their shapes, and what they show of a lock.
//!
//! Shapes are drawn in a box of 1000 × 20 units, which the page stretches.

mod contention;
mod lock;
mod range;
mod shapes;

pub use self::contention::*;
pub use self::lock::*;
pub use self::range::*;
pub use self::shapes::*;
