//! The rows of answers that carry data from the mirror, and how each of them loses that data.

use std::sync::Arc;

use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::tree::search::SearchMatch;
use zooscope_protocol::{Bytes, Child, Content, Event, Item, Node, ZnodePath};

use super::access_check::{Denial, Verdicts};

/// A row that may carry data of a znode. Such a row must pass
/// [`VisibleCluster::check_rows`](super::VisibleCluster::check_rows) before it is returned.
pub trait DataRow {
    /// Returns the znode whose data the row has, or `None` if it has no data. `parent` is the znode
    /// whose children are listed, and matters only to rows without a path of their own.
    fn data_path(&self, parent: &ZnodePath) -> Option<ZnodePath>;

    fn withhold(&mut self, denial: Denial);
}

impl DataRow for Child {
    fn data_path(&self, parent: &ZnodePath) -> Option<ZnodePath> {
        self.value.as_ref().filter(|value| !value.0.is_empty())?;
        parent.child(&self.name).ok()
    }

    fn withhold(&mut self, _: Denial) {
        self.value = None;
    }
}

impl DataRow for Item {
    fn data_path(&self, _: &ZnodePath) -> Option<ZnodePath> {
        (!self.preview.0.is_empty()).then(|| self.path.clone())
    }

    fn withhold(&mut self, _: Denial) {
        self.preview = Bytes::default();
        self.messages = None;
    }
}

impl DataRow for Event {
    fn data_path(&self, _: &ZnodePath) -> Option<ZnodePath> {
        self.meaning.as_ref()?.value.as_ref()?;
        self.path.clone()
    }

    fn withhold(&mut self, _: Denial) {
        if let Some(meaning) = &mut self.meaning {
            Arc::make_mut(meaning).value = None;
        }
    }
}

impl DataRow for SearchMatch {
    fn data_path(&self, _: &ZnodePath) -> Option<ZnodePath> {
        self.data.as_ref().map(|_| self.path.clone())
    }

    fn withhold(&mut self, _: Denial) {
        self.data = None;
    }
}

impl DataRow for Node {
    fn data_path(&self, _: &ZnodePath) -> Option<ZnodePath> {
        (!self.data.0.is_empty()).then(|| self.path.clone())
    }

    /// A znode that a user opens keeps its last known data while ZooKeeper is down, as it does
    /// over HTTP.
    fn withhold(&mut self, denial: Denial) {
        if denial == Denial::Withdrawn {
            self.data = Bytes::default();
            self.truncated = false;
            self.readable = false;
        }
    }
}

impl DataRow for ProblemRow {
    fn data_path(&self, _: &ZnodePath) -> Option<ZnodePath> {
        let item = self.item.as_ref().filter(|item| item.data.is_some())?;
        Some(item.znode.clone())
    }

    /// A problem keeps its item while ZooKeeper is down, as an open znode keeps its data.
    fn withhold(&mut self, denial: Denial) {
        if denial == Denial::Withdrawn {
            self.item = None;
        }
    }
}

impl Verdicts {
    /// Removes the data of the denied znodes from these rows.
    pub(super) fn apply<'a, R: DataRow + 'a>(
        &self,
        rows: impl IntoIterator<Item = &'a mut R>,
        parent: &ZnodePath,
    ) {
        for row in rows {
            let path = row.data_path(parent);
            if let Some(denial) = path.and_then(|path| self.denials.get(&path)) {
                row.withhold(*denial);
            }
        }
    }

    /// Removes the data of the denied znodes from the content of a view.
    pub fn apply_to_content(&self, content: &mut Content, parent: &ZnodePath) {
        match content {
            Content::Children(list) => self.apply(&mut list.rows, parent),
            Content::Queue(detail) => {
                let claimed = detail.claims.iter_mut().flat_map(|claim| &mut claim.item);
                self.apply(detail.items.iter_mut().chain(claimed), parent);
            }
            Content::Journal(journal) => self.apply(&mut journal.events, parent),
            Content::Node(node) => self.apply(node.as_deref_mut(), parent),
            Content::Problem(row) => self.apply(row.as_deref_mut(), parent),
            _ => {}
        }
    }
}

pub(super) fn data_paths<'a, R: DataRow + 'a>(
    rows: impl IntoIterator<Item = &'a R>,
    parent: &ZnodePath,
) -> Vec<ZnodePath> {
    let rows = rows.into_iter();
    rows.filter_map(|row| row.data_path(parent)).collect()
}

/// Returns the znodes whose data the content of a view has. Each kind of content that has any
/// needs an arm in [`Verdicts::apply_to_content`] too.
pub fn data_paths_of_content(content: &Content, parent: &ZnodePath) -> Vec<ZnodePath> {
    match content {
        Content::Children(list) => data_paths(&list.rows, parent),
        Content::Queue(detail) => {
            let claimed = detail.claims.iter().flat_map(|claim| &claim.item);
            data_paths(detail.items.iter().chain(claimed), parent)
        }
        Content::Journal(journal) => data_paths(&journal.events, parent),
        Content::Node(node) => data_paths(node.as_deref(), parent),
        Content::Problem(row) => data_paths(row.as_deref(), parent),
        Content::Status(_)
        | Content::Overview(_)
        | Content::Locks(_)
        | Content::Lock(_)
        | Content::Queues(_)
        | Content::Sessions(_)
        | Content::Session(_)
        | Content::Waits(_)
        | Content::Applications(_)
        | Content::Application(_)
        | Content::Problems(_)
        | Content::Ensemble(_)
        | Content::Watchers(_)
        | Content::Operations(_) => Vec::new(),
    }
}
