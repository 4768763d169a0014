//! Decides how many reads one request may have, so that ZooKeeper never builds a large reply.
//!
//! ZooKeeper builds each reply in its heap, and a multi-read cannot ask for sizes first. So the
//! bound rests on what a reply *can* contain. A *value* is the data of a znode or the name of a
//! child, and none is longer than the servers' `jute.maxbuffer`.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;
use zooscope_protocol::ZnodePath;

use super::read::{Read, STAT_BYTES};

const MIB: usize = 1024 * 1024;
/// No reply is larger, unless it has only one znode or listing.
const MAX_REPLY_BYTES: usize = 32 * MIB;
/// The limit for a reply if each znode is as large as the largest that was seen beside it.
const MAX_EXPECTED_BYTES: usize = 4 * MIB;
/// The size from which a znode's directory is remembered. A full reply of smaller znodes stays
/// below [`MAX_EXPECTED_BYTES`].
const LARGE_VALUE_BYTES: usize = MAX_EXPECTED_BYTES / (MAX_REPLY_BYTES / MIB);
/// The limit for the paths in one request. ZooKeeper closes the connection if a request is larger
/// than 1 MiB.
const MAX_REQUEST_BYTES: usize = 256 * 1024;
/// A directory whose children were counted longer ago than this is listed alone.
const MAX_COUNT_AGE: Duration = Duration::from_secs(2);
/// How long a refusal or a large znode keeps requests smaller.
const MEMORY_TIME: Duration = Duration::from_secs(600);
const MAX_LARGE_DIRECTORIES: usize = 4_096;

/// What the console knows about the sizes of one cluster's replies. Clones share what they learn,
/// so it also applies to later sessions, and to the sessions of actions.
///
/// Only the configured limit is compared, so that learning does not look like a change of the
/// options that contain this value.
#[derive(Debug, Clone, Default)]
pub struct ReplySizes {
    jute_maxbuffer: Option<u32>,
    learned: Arc<Mutex<Learned>>,
}

#[derive(Debug, Default)]
struct Learned {
    /// The largest data so far. Servers do not report their `jute.maxbuffer`, so only this shows a
    /// raised one.
    largest_value: usize,
    /// The most reads that a request may have after a refusal.
    max_reads: Option<Lesson>,
    /// The largest data among the children of each directory that has large ones.
    large_directories: HashMap<ZnodePath, Lesson>,
}

#[derive(Debug, Clone, Copy)]
struct Lesson {
    value: usize,
    at: Instant,
}

impl ReplySizes {
    /// `jute_maxbuffer` is the servers' limit in bytes, or `None` for ZooKeeper's default.
    pub fn new(jute_maxbuffer: Option<u32>) -> Self {
        Self {
            jute_maxbuffer,
            learned: Arc::default(),
        }
    }

    /// Returns how many of the first `reads` fit into one request, which is at least one. The
    /// console accepts replies of `max_reply_bytes`, and expects each znode to have at least
    /// `expected_bytes`.
    pub(super) fn count_fitting(
        &self,
        reads: &[Read],
        max_reply_bytes: usize,
        expected_bytes: usize,
    ) -> usize {
        let learned = self.learned.lock();
        let configured = self.jute_maxbuffer.unwrap_or_default() as usize;
        let max_value_bytes = MIB.max(configured).max(learned.largest_value);
        let max_values = MAX_REPLY_BYTES.min(max_reply_bytes) / (max_value_bytes + STAT_BYTES);
        let max_reads = learned.max_reads.and_then(Lesson::current);

        let (mut values, mut reply_bytes, mut request_bytes) = (0_usize, 0, 0);
        let candidates = reads.iter().take(max_reads.unwrap_or(usize::MAX));
        let fitting = candidates.take_while(|read| {
            values = values.saturating_add(count_values(read));
            if let Read::Data(path) = read {
                reply_bytes += expected_bytes.max(learned.largest_beside(path));
            }
            request_bytes += read.path().as_str().len();

            values <= max_values
                && reply_bytes <= MAX_EXPECTED_BYTES
                && request_bytes <= MAX_REQUEST_BYTES
        });
        fitting.count().max(1)
    }

    /// Notes the size of a znode's data.
    pub(super) fn record_data(&self, path: &ZnodePath, bytes: usize) {
        if bytes < LARGE_VALUE_BYTES {
            return;
        }

        let mut learned = self.learned.lock();
        learned.largest_value = learned.largest_value.max(bytes);
        if learned.large_directories.len() >= MAX_LARGE_DIRECTORIES {
            learned.large_directories.clear();
        }

        if let Some(directory) = path.parent() {
            let lesson = Lesson::new(bytes.max(learned.largest_beside(path)));
            learned.large_directories.insert(directory, lesson);
        }
    }

    /// Notes that the server or the console has refused the reply to a request with this many
    /// reads. Further requests have at most half as many.
    pub(super) fn record_refusal(&self, reads: usize) {
        let max_reads = &mut self.learned.lock().max_reads;
        let earlier = max_reads.and_then(Lesson::current).unwrap_or(usize::MAX);
        *max_reads = Some(Lesson::new(earlier.min(reads / 2)));
    }
}

impl PartialEq for ReplySizes {
    fn eq(&self, other: &Self) -> bool {
        self.jute_maxbuffer == other.jute_maxbuffer
    }
}

impl Eq for ReplySizes {}

impl Learned {
    /// Returns the size of the largest data that was seen in the directory of `path`, or 0 if none
    /// was large.
    fn largest_beside(&self, path: &ZnodePath) -> usize {
        if self.large_directories.is_empty() {
            return 0;
        }

        let lesson = path
            .parent()
            .and_then(|directory| self.large_directories.get(&directory)?.current());
        lesson.unwrap_or_default()
    }
}

impl Lesson {
    fn new(value: usize) -> Self {
        Self {
            value,
            at: Instant::now(),
        }
    }

    fn current(self) -> Option<usize> {
        (self.at.elapsed() < MEMORY_TIME).then_some(self.value)
    }
}

/// Returns the most values that the result of a read can have.
fn count_values(read: &Read) -> usize {
    match read {
        Read::Data(_) | Read::Stat(_) => 1,
        Read::Children(_, count) if count.at.elapsed() <= MAX_COUNT_AGE => count.children.max(1),
        Read::Children(..) => usize::MAX,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::zookeeper::ChildCount;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    fn fitting(sizes: &ReplySizes, read: Read) -> usize {
        sizes.count_fitting(&vec![read; 100], 64 * MIB, 0)
    }

    #[test]
    fn reply_is_bounded_by_the_largest_possible_znodes() {
        let read = || Read::Data(path("/a/b"));
        assert_eq!(fitting(&ReplySizes::default(), read()), 31);
        assert_eq!(fitting(&ReplySizes::new(Some(100_000)), read()), 31);
        assert_eq!(fitting(&ReplySizes::new(Some(10_000_000)), read()), 3);
        assert_eq!(fitting(&ReplySizes::new(Some(u32::MAX)), read()), 1);

        let sizes = ReplySizes::default();
        assert_eq!(sizes.count_fitting(&vec![read(); 100], 8 * MIB, 0), 7);
        sizes.record_data(&path("/other/c"), 5_000_000);
        assert_eq!(fitting(&sizes, read()), 6);
    }

    #[test]
    fn long_paths_do_not_make_the_request_too_large() {
        let long = path(&format!("/{}", "x".repeat(100_000)));
        assert_eq!(fitting(&ReplySizes::default(), Read::Data(long)), 2);
    }

    #[tokio::test(start_paused = true)]
    async fn listings_share_a_request_only_by_a_fresh_count() {
        let at = Instant::now();
        let listings = |children| {
            let read = Read::Children(path("/a"), ChildCount { children, at });
            fitting(&ReplySizes::default(), read)
        };

        assert_eq!([1, 10, 16, 1_000_000].map(listings), [31, 3, 1, 1]);
        tokio::time::advance(MAX_COUNT_AGE * 2).await;
        assert_eq!(listings(1), 1);
    }

    #[tokio::test(start_paused = true)]
    async fn large_znodes_and_refusals_count_for_ten_minutes() {
        let sizes = ReplySizes::default();
        let beside_and_elsewhere =
            || ["/a/b", "/c/d"].map(|text| fitting(&sizes, Read::Data(path(text))));

        sizes.clone().record_data(&path("/a/large"), 1_000_000);
        assert_eq!(beside_and_elsewhere(), [4, 31]);
        sizes.clone().record_refusal(20);
        assert_eq!(beside_and_elsewhere(), [4, 10]);

        tokio::time::advance(MEMORY_TIME).await;
        assert_eq!(beside_and_elsewhere(), [31, 31]);
    }
}
