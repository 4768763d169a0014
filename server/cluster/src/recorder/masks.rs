//! The znodes whose data must not reach the disk.

use zooscope_protocol::redact::Reader;
use zooscope_protocol::{PathPattern, ZnodePath};

/// The disk as a reader: it sees every znode, but not the data of those that match a pattern.
#[derive(Debug, Default)]
pub(super) struct Masks(pub(super) Vec<PathPattern>);

impl Reader for Masks {
    fn is_unrestricted(&self) -> bool {
        self.0.is_empty()
    }

    fn can_see(&self, _: &ZnodePath) -> bool {
        true
    }

    fn can_see_data(&self, path: &ZnodePath) -> bool {
        !self.0.iter().any(|pattern| pattern.covers(path))
    }
}
