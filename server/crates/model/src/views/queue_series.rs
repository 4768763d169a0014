//! Chooses the queues that have series in Prometheus, and reads their gauges.

use std::collections::BTreeMap;

use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::stream::view::ListQuery;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{ClusterStatus, PathPattern, Queue, Timestamp, ZnodePath};

use super::Query;
use super::queues::queue;
use crate::revision::Revision;
use crate::tree::Znode;

/// The kept queues, the worst queues, and the worst of those that match a pattern.
#[derive(Debug, Clone, Copy)]
pub struct QueueSeriesQuery<'a> {
    /// The paths that keep their series while the tree shows no queue there. They may be hidden.
    pub kept: &'a [ZnodePath],
    pub patterns: &'a [PathPattern],
    /// The limit applies once to all queues, and once to those that match.
    pub max_worst: usize,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct QueueSeries {
    /// The chosen queues, without those whose depth is unknown.
    pub queues: BTreeMap<ZnodePath, QueueGauges>,
    /// The number of queues in the tree that were not chosen.
    pub left_out: usize,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct QueueGauges {
    pub depth: u32,
    /// When the oldest item was created. `None` if the queue is empty, or if the time is unknown.
    pub oldest: Option<Timestamp>,
    /// `None` if the queue has no claims that the reader may see.
    pub consumers: Option<u32>,
}

impl Query for QueueSeriesQuery<'_> {
    type Answer = QueueSeries;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer {
        let all = ListQuery::first("", QueueSort::Worst, self.max_worst);
        let worst = all.answer(revision, reader);
        let mut chosen = worst.rows;
        if !self.patterns.is_empty() {
            let paths = Some(self.patterns);
            chosen.extend(ListQuery { paths, ..all }.answer(revision, reader).rows);
        }

        let mut queues = BTreeMap::new();
        for path in self.kept {
            if let Some(queue) = queue(revision, path) {
                chosen.push(queue);
            } else if reader.can_see_children(path) && is_former_queue_empty(revision, path) {
                queues.insert(path.clone(), QueueGauges::default());
            }
        }
        chosen.sort_by(|a, b| a.path.cmp(&b.path));
        chosen.dedup_by(|a, b| a.path == b.path);
        let left_out = (worst.total as usize).saturating_sub(chosen.len());

        for queue in chosen.into_iter().filter(|it| has_depth(revision, it)) {
            let gauges = QueueGauges {
                depth: queue.depth,
                oldest: queue.oldest,
                consumers: queue.consumers,
            };
            queues.insert(queue.path, gauges);
        }
        QueueSeries { queues, left_out }
    }
}

impl Redact for QueueSeries {
    fn redact(&mut self, reader: &dyn Reader) {
        self.queues.retain(|path, _| reader.can_see(path));
    }
}

/// A directory that the console may not read, or leaves out, only seems to be empty.
fn has_depth(revision: &Revision, queue: &Queue) -> bool {
    let Some(detected) = revision.queue(&queue.path).filter(|_| queue.depth == 0) else {
        return true;
    };

    let (tree, items) = (&revision.tree, &detected.items);
    tree.lacks(items) || tree.get(items).is_some_and(Znode::shows_children)
}

/// Returns whether a path at which no queue is recognised is known to have no items. Linear in the
/// size of its subtree.
fn is_former_queue_empty(revision: &Revision, path: &ZnodePath) -> bool {
    let (tree, status) = (&revision.tree, revision.info.status);
    let has_last_tree = !status.is_without_tree() && tree.root().child_count() > 0;
    if status != ClusterStatus::Live && !has_last_tree {
        return false;
    }
    let Some(top) = tree.get(path) else {
        return tree.lacks(path);
    };

    // An application's own rules have found no backlog. Elsewhere, a sequential znode may be an
    // item that is not recognised.
    let applications = &revision.catalog.applications;
    let protection = applications.protection(&revision.full().tree, path, revision.at);
    let may_be_item = |name: &str| protection.is_none() && is_sequential(name);

    let mut open = vec![top];
    while let Some(znode) = open.pop() {
        if !znode.shows_children() || znode.children().any(|(name, _)| may_be_item(name)) {
            return false;
        }
        open.extend(znode.children().map(|(_, child)| child));
    }
    true
}

fn is_sequential(name: &str) -> bool {
    let suffix = name.as_bytes().last_chunk::<10>();
    suffix.is_some_and(|suffix| suffix.iter().all(u8::is_ascii_digit))
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::ClusterInfo;
    use zooscope_protocol::access::redact::Unrestricted;

    use super::*;
    use crate::{Record, Tree};

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn series(znodes: &[&str], status: ClusterStatus, kept: &[&str]) -> QueueSeries {
        let mut tree = Tree::default();
        for znode in znodes {
            let record = Record {
                readable: !znode.ends_with("private"),
                ..Record::default()
            };
            tree.put(&path(znode), record);
        }

        let info = ClusterInfo {
            status,
            ..ClusterInfo::default()
        };
        let query = QueueSeriesQuery {
            kept: &Vec::from_iter(kept.iter().copied().map(path)),
            patterns: &[],
            max_worst: 1,
        };
        let revision = Revision::default().next(tree, info, Timestamp(1_000));
        query.answer(&revision, &Unrestricted)
    }

    fn depths(series: &QueueSeries) -> Vec<(&str, u32)> {
        let queues = series.queues.iter();
        queues.map(|(path, it)| (path.as_str(), it.depth)).collect()
    }

    #[test]
    fn kept_queue_is_zero_only_if_known_to_be_empty() {
        let znodes = ["/empty", "/private", "/odd", "/odd/x", "/odd/x/0000000001"];
        let kept = ["/deleted", "/empty", "/private", "/private/jobs", "/odd"];

        let live = series(&znodes, ClusterStatus::Live, &kept);
        assert_eq!(depths(&live), [("/deleted", 0), ("/empty", 0)]);

        for status in [ClusterStatus::Scanning, ClusterStatus::Failed] {
            assert_eq!(series(&[], status, &kept), QueueSeries::default());
        }
    }

    #[test]
    fn left_out_counts_the_queues_without_a_series() {
        let znodes = [
            "/a",
            "/a/entry-100-0000000000",
            "/b",
            "/b/entry-100-0000000000",
            "/c",
            "/c/entry-100-0000000000",
        ];
        let series = series(&znodes, ClusterStatus::Live, &["/c", "/deleted"]);

        assert_eq!(depths(&series), [("/a", 1), ("/c", 1), ("/deleted", 0)]);
        assert_eq!(series.left_out, 1);
    }
}
