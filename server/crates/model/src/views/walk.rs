//! The queries that walk the tree, for exports, comparisons and searches.

use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::tree::search::SearchPage;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::Query;
use crate::revision::Revision;
use crate::tree::{Record, Tree, Znode};
use crate::views::search::{SearchQuery, search};

/// Requests the whole tree, which is shared with the revision rather than copied.
#[derive(Debug, Clone, Copy)]
pub struct TreeQuery;

/// One znode as the mirror stores it. Its data is shared, not copied.
#[derive(Debug, Clone, Copy)]
pub struct StoredQuery<'a>(pub &'a ZnodePath);

/// Up to `limit` znodes that follow another one at or below `top`: parents first, siblings by name.
#[derive(Debug, Clone, Copy)]
pub struct NextStoredQuery<'a> {
    pub top: &'a ZnodePath,
    pub after: &'a ZnodePath,
    pub limit: usize,
}

/// The answer to [`StoredQuery`] and [`NextStoredQuery`].
#[derive(Debug, Clone)]
pub struct StoredZnode {
    pub path: ZnodePath,
    pub record: Record,
    /// The number of znodes below it.
    pub descendants: u64,
}

/// Searches the znodes that follow the path `after`, until it has `limit` matches or the time is
/// up.
#[expect(missing_debug_implementations, reason = "it holds closures")]
pub struct SearchPageQuery<'a> {
    pub query: &'a SearchQuery,
    pub after: Option<&'a ZnodePath>,
    pub limit: usize,
    /// The present time, for conditions on the age of znodes.
    pub now: Timestamp,
    pub is_time_up: &'a dyn Fn() -> bool,
    /// Reads the whole data of a large znode. It must return `None` for a masked one.
    pub read_data: &'a dyn Fn(&ZnodePath) -> Option<Vec<u8>>,
}

/// A stored znode comes from the restricted revision alone, so there is nothing to redact.
impl Redact for StoredZnode {
    fn redact(&mut self, _: &dyn Reader) {}
}

/// The tree comes from the restricted revision, so there is nothing to redact.
impl Redact for Tree {
    fn redact(&mut self, _: &dyn Reader) {}
}

impl Query for TreeQuery {
    type Answer = Tree;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        revision.tree.clone()
    }
}

impl Query for StoredQuery<'_> {
    type Answer = Option<StoredZnode>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        Some(stored((self.0.clone(), revision.tree.get(self.0)?)))
    }
}

impl Query for NextStoredQuery<'_> {
    type Answer = Vec<StoredZnode>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let znodes = revision.tree.subtree_after(self.top, self.after);
        znodes.take(self.limit).map(stored).collect()
    }
}

impl Query for SearchPageQuery<'_> {
    type Answer = SearchPage;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        search(
            &revision.tree,
            self.query,
            self.after,
            self.limit,
            self.now,
            self.is_time_up,
            self.read_data,
        )
    }
}

fn stored((path, znode): (ZnodePath, &Znode)) -> StoredZnode {
    StoredZnode {
        path,
        record: znode.record(),
        descendants: znode.descendants(),
    }
}
