//! Answers questions about the waiting at locks from a [`SumsRange`](crate::sums::SumsRange).

mod chart;
mod family;
mod map;
mod profile;
mod subject;
mod timeline;

pub use family::family_statistics;
pub use map::contention_map;
pub use profile::profile;
pub use timeline::{detail_start, is_wide, widen_timeline};
