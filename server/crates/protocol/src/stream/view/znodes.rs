//! The queries for one znode and for its children, their answers, and the redaction of those
//! answers.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact, already_restricted};
use crate::tree::search::SearchPage;
use crate::tree::znode::{ChildSort, Watchers};
use crate::{Bytes, Child, LeftOut, Node, Stat, ZnodePath};

/// One znode from the mirror: its data may be truncated, and its ACL is not known.
#[derive(Debug, Clone, Copy)]
pub struct NodeQuery<'a>(pub &'a ZnodePath);

/// Finds the subtree that contains a path and is excluded from the mirror by `leave_out`, if there
/// is one.
#[derive(Debug, Clone, Copy)]
pub struct LeftOutQuery<'a>(pub &'a ZnodePath);

/// The sessions that watch a znode. The answer is `None` until the servers have been asked for
/// them.
#[derive(Debug, Clone, Copy)]
pub struct WatchersQuery<'a>(pub &'a ZnodePath);

/// A page of children that starts after a cursor, instead of at `range.start`.
#[derive(Debug, Clone, Copy)]
pub struct ChildPageQuery<'a> {
    pub range: &'a ChildRange,
    /// [`ChildPage::next`] of the previous page. `None` for the first page.
    pub after: Option<&'a str>,
}

/// Some of the children of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ChildRange {
    /// The parent.
    pub path: ZnodePath,
    /// Selects only the rows whose name contains this text, ignoring case. An empty text matches
    /// all rows.
    pub query: String,
    /// The order of the children. If more than [`ChildSort::MAX_CHILDREN`] match, any order except
    /// `line` falls back to sorting by name.
    #[serde(default)]
    pub sort: ChildSort,
    /// The index of the first child.
    pub start: u32,
    /// An alternative to `start`: the range is centred on the child with this name.
    #[serde(default)]
    pub around: Option<String>,
    /// An alternative to `start` and `around`: the range starts at the first child whose name
    /// begins with this text, ignoring case. The range is empty if no name matches. Each change
    /// rescans all names, as with `query`, so unsubscribe after the first response.
    #[serde(default)]
    pub prefix: Option<String>,
    /// The maximum number of children, up to [`View::MAX_ROWS`](super::View::MAX_ROWS).
    pub limit: u32,
    /// Whether to include the beginning of their data.
    #[serde(default)]
    pub values: bool,
}

impl ChildRange {
    /// The first children by name.
    pub fn first(path: ZnodePath, limit: u32) -> Self {
        let query = String::new();
        let sort = ChildSort::Name;
        Self {
            path,
            query,
            sort,
            start: 0,
            around: None,
            prefix: None,
            limit,
            values: false,
        }
    }
}

/// A range of the children of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct ChildList {
    /// The stat of the parent. `None` if it does not exist, or is inside a left-out subtree.
    pub stat: Option<Stat>,
    /// Whether the console may read the parent. If not, its children are unknown.
    pub readable: bool,
    /// The number of znodes below the parent.
    pub descendants: u64,
    /// The size of the parent's data and of everything below it.
    pub subtree_bytes: u64,
    /// Whether a part of the subtree is left out. `descendants` and `subtree_bytes` are then lower
    /// bounds.
    pub is_partial: bool,
    /// The left-out subtree that contains the parent, if there is one. The children are then
    /// unknown.
    pub left_out: Option<LeftOut>,
    /// The number of children that match the query.
    pub total: u32,
    pub sort: ChildSort,
    /// The index of the first child in `rows`.
    pub start: u32,
    pub rows: Vec<Child>,
}

/// Some of the children that match a query.
#[derive(Debug)]
pub struct ChildPage {
    /// The number of all matching children.
    pub total: u64,
    /// The actual order of the children, which may differ from the requested order.
    pub sort: ChildSort,
    pub rows: Vec<Child>,
    /// The cursor of the next page.
    pub next: Option<String>,
}

already_restricted!(ChildList, ChildPage, LeftOut, SearchPage);

impl Redact for Watchers {
    fn redact(&mut self, reader: &dyn Reader) {
        self.missing.redact(reader);
    }
}

/// Removes masked data. Other answers come from a revision from which masked data was already
/// removed, but this znode may have been read directly from ZooKeeper.
impl Redact for Node {
    fn redact(&mut self, reader: &dyn Reader) {
        if !reader.can_see_data(&self.path) {
            self.data = Bytes::default();
            self.is_null = false;
            self.readable = false;
        }
    }
}
