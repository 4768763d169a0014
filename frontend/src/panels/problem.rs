//! The parts of a problem that several pages show.

pub(crate) mod banner;
pub(crate) mod headline;
mod mute;
pub(crate) mod parts;
pub(crate) mod subject;
pub(crate) mod timeline;
pub(crate) mod tools;
