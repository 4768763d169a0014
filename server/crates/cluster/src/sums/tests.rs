mod locks;
mod queues;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::access::redact::Reader;

use super::levels::HOUR_MS;

/// The start time of the tests, which is a multiple of every column width.
const START: i64 = 500_000 * HOUR_MS;

/// Hides the first path and masks the second, with their subtrees.
struct Rules(&'static str, &'static str);

impl Reader for Rules {
    fn is_unrestricted(&self) -> bool {
        false
    }

    fn can_see(&self, znode: &ZnodePath) -> bool {
        !znode.is_within(&path(self.0))
    }

    fn can_see_data(&self, znode: &ZnodePath) -> bool {
        self.can_see(znode) && !znode.is_within(&path(self.1))
    }

    fn can_see_children(&self, top: &ZnodePath) -> bool {
        self.can_see(top) && !path(self.0).is_within(top)
    }

    fn can_see_all_data(&self, top: &ZnodePath) -> bool {
        self.can_see_children(top) && self.can_see_data(top) && !path(self.1).is_within(top)
    }
}

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}
