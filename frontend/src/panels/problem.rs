//! The parts of a problem that its page, its row, the Overview and History share.

pub(crate) mod banner;
pub(crate) mod headline;
pub(crate) mod mute;
pub(crate) mod parts;
pub(crate) mod timeline;
