//! Answers questions about the waiting at locks from a [`SumsRange`](crate::sums::SumsRange), and
//! explains that waiting.

mod change;
mod chart;
mod explanation;
mod family;
mod map;
mod profile;
mod timeline;

pub use family::family_statistics;
pub use map::contention_map;
pub use profile::{main_causes, profile};
pub use timeline::{detail_start, is_wide, widen_timeline};
