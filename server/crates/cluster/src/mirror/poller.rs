//! Finds the changes that no watch reports, by comparing stats with the mirror. It only marks znodes as dirty.
//!
//! A recursive watch gets no event about a znode that the session may not read (since the fix of CVE-2024-23944), and no watch gets one
//! about an ACL. Without a recursive watch, this is the only source of changes outside locks and queues.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep_until};
use zooscope_model::{Tree, Znode};
use zooscope_protocol::ZnodePath;

use super::reader::retry_throttled;
use super::{Mirror, Reader};
use crate::zookeeper::{Error, Progress, Read, ReadResult};

/// A batch of reads has no operation that returns only the stat. For a znode with more data, the listing of its children is cheaper.
const MAX_DATA_BYTES: i32 = 256;

#[derive(Debug, Clone)]
pub(super) struct Poller {
    pub(super) reader: Arc<Reader>,
    pub(super) mirror: Mirror,
    pub(super) has_recursive_watch: bool,
}

/// What a check of a leaf must notice.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Detail {
    /// Its first child, and whether it may be read. The listing of a leaf has 13 bytes.
    Children,
    /// Also a new version of its ACL, unless its data is large.
    Stat,
}

impl Poller {
    /// The server's last transaction, from a new reply.
    pub(super) async fn ask_progress(&self) -> Result<Progress, Error> {
        let session = &self.reader.session;
        retry_throttled(|| session.ping()).await?;
        Ok(session.progress())
    }

    /// Checks the stats in batches, within `znodes_per_second` and a share of the read budget. `found` gets the znodes that differ.
    pub(super) async fn check_all(
        &self,
        znodes_per_second: f64,
        mut next_path: impl FnMut(&Tree) -> Option<ZnodePath>,
        mut found: impl FnMut(ZnodePath),
    ) -> Result<(), Error> {
        let mut left_over = None;
        loop {
            let started = Instant::now();
            let reads = self.next_batch(Detail::Stat, &mut left_over, &mut next_path);
            if reads.is_empty() {
                return Ok(());
            }

            let cost = self.check(&reads, &mut found).await?;
            let pause = Duration::from_secs_f64(reads.len() as f64 / znodes_per_second);
            sleep_until(started + pause.max(cost)).await;
        }
    }

    /// Marks the znodes that differ, and passes them to `found`. Returns how long the batch must take to stay within the read budget.
    pub(super) async fn check(
        &self,
        reads: &[Read],
        mut found: impl FnMut(ZnodePath),
    ) -> Result<Duration, Error> {
        if reads.is_empty() {
            return Ok(Duration::ZERO);
        }

        let (results, cost) = self.reader.read_in_background(reads).await?;
        let tree = &self.mirror.current().tree;
        for (read, result) in reads.iter().zip(&results) {
            let path = read.path();
            if tree
                .get(path)
                .is_some_and(|znode| !matches_mirror(znode, result))
            {
                self.reader.dirty.mark(path.clone());
                found(path.clone());
            }
        }

        Ok(cost)
    }

    /// Checks the paths without pauses. Returns those whose stat or number of children differs in the mirror.
    pub(super) async fn find_outdated(&self, paths: &[ZnodePath]) -> Result<Vec<ZnodePath>, Error> {
        let lacks_children = |znode: &Znode| {
            let count = usize::try_from(znode.stat().num_children);
            znode.shows_children() && count != Ok(znode.child_count())
        };

        let mut paths = paths.iter().cloned();
        let mut left_over = None;
        let mut outdated = Vec::new();
        loop {
            let reads = self.next_batch(Detail::Stat, &mut left_over, &mut |_| paths.next());
            if reads.is_empty() {
                return Ok(outdated);
            }

            let (results, _) = self.reader.read_in_background(&reads).await?;
            let tree = &self.mirror.current().tree;
            for (read, result) in reads.into_iter().zip(results) {
                let differs = |znode| !matches_mirror(znode, &result) || lacks_children(znode);
                if tree.get(read.path()).is_some_and(differs) {
                    outdated.push(read.into_path());
                }
            }
        }
    }

    /// `left_over` is the path that did not fit into the previous batch.
    pub(super) fn next_batch(
        &self,
        detail: Detail,
        left_over: &mut Option<ZnodePath>,
        next_path: &mut impl FnMut(&Tree) -> Option<ZnodePath>,
    ) -> Vec<Read> {
        let tree = &self.mirror.current().tree;
        let mut batch = self.reader.new_batch();
        let mut reads = Vec::new();
        while let Some(path) = left_over.take().or_else(|| next_path(tree)) {
            let Some(znode) = tree.get(&path) else {
                continue;
            };

            let read = self.cheapest_read(detail, path, znode);
            let data_bytes = if matches!(read, Read::Data(_)) {
                znode.stat().data_length
            } else {
                0
            };
            if !batch.try_add_stat(read.path(), usize::try_from(data_bytes).unwrap_or_default()) {
                *left_over = Some(read.into_path());
                break;
            }

            reads.push(read);
        }

        reads
    }

    fn cheapest_read(&self, detail: Detail, path: ZnodePath, znode: &Znode) -> Read {
        if !self.reader.session.has_multi_read() {
            return Read::Stat(path);
        }

        let is_leaf = znode.stat().num_children == 0 && !znode.is_left_out();
        let needs_stat = detail == Detail::Stat && znode.stat().data_length <= MAX_DATA_BYTES;
        if is_leaf && !needs_stat && self.has_recursive_watch {
            Read::Children(path)
        } else {
            Read::Data(path)
        }
    }
}

fn matches_mirror(znode: &Znode, result: &ReadResult) -> bool {
    match result {
        ReadResult::Data(_, stat) => znode.readable() && stat == znode.stat(),
        ReadResult::Stat(stat) => stat == znode.stat(),
        ReadResult::Children(names) => {
            znode.readable() && names.is_empty() && znode.child_count() == 0
        }
        ReadResult::Failed(Error::NoAuth) => !znode.readable(),
        ReadResult::Failed(_) => false,
    }
}
