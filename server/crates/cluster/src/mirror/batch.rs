//! Fills batches of reads, each of which is one request in the read budget. A batch is sized by the
//! expected size of its znodes. Its replies are bounded whatever their real size is, because the
//! session sends it in parts.

use std::collections::VecDeque;

use zooscope_model::Znode;
use zooscope_protocol::ZnodePath;

use super::throttle::ReadLimits;
use crate::zookeeper::{ChildCount, Read, ReadResult, STAT_BYTES, data_bytes};

/// The maximum number of reads in one batch.
const MAX_READS: usize = 1_000;
/// The expected length of a child's name: a sequential name with a GUID.
pub(super) const NAME_BYTES: usize = 56;
/// The largest data that a check reads just to get its stat. The stat alone needs a request of its
/// own, which costs the server about as much as this data.
const MAX_CHECKED_BYTES: usize = 1024;

/// Sizes batches so that each reply is near the target size.
#[derive(Debug)]
pub(super) struct BatchSizer {
    /// The expected size of a znode's data, learned from the answers.
    data_bytes: usize,
    max_reads: usize,
}

/// A batch that is being filled.
#[derive(Debug)]
pub(super) struct Batch {
    data_bytes: usize,
    max_reads: usize,
    target_bytes: usize,
    /// The expected size of the reply so far, in bytes.
    answer: usize,
    reads: usize,
}

impl Default for BatchSizer {
    fn default() -> Self {
        // The size of the znodes is not known yet, so the first batches are small.
        Self {
            data_bytes: 2 * 1024,
            max_reads: MAX_READS,
        }
    }
}

impl BatchSizer {
    pub(super) fn new(limits: ReadLimits, has_multi_read: bool) -> Self {
        let max_reads = if has_multi_read {
            MAX_READS
        } else {
            limits.max_single_reads()
        };
        Self {
            max_reads,
            ..Self::default()
        }
    }

    pub(super) fn new_batch(&self, target_bytes: usize) -> Batch {
        let Self {
            data_bytes,
            max_reads,
        } = *self;

        Batch {
            data_bytes,
            max_reads,
            target_bytes,
            answer: 0,
            reads: 0,
        }
    }

    /// Moves paths from the front of the queue into a batch.
    pub(super) fn next_batch(
        &self,
        target_bytes: usize,
        pending: &mut VecDeque<ZnodePath>,
    ) -> Vec<Read> {
        let mut batch = self.new_batch(target_bytes);
        std::iter::from_fn(|| pending.pop_front_if(|_| batch.try_add_data()))
            .map(Read::Data)
            .collect()
    }

    /// Adjusts the expected size of a znode's data to the mean size in a reply.
    pub(super) fn learn(&mut self, results: &[ReadResult]) {
        let mut bytes = 0;
        let mut znodes = 0;
        for data_bytes in results.iter().filter_map(ReadResult::data_bytes) {
            bytes += data_bytes;
            znodes += 1;
        }

        if let Some(mean) = bytes.checked_div(znodes) {
            // Raise the estimate at once, and lower it slowly.
            self.data_bytes = if mean > self.data_bytes {
                mean
            } else {
                (self.data_bytes + mean) / 2
            };
        }
    }
}

impl Batch {
    /// Halves the target size of the reply this many times.
    pub(super) fn halved(mut self, times: u32) -> Self {
        self.target_bytes >>= times;
        self
    }

    pub(super) fn try_add_data(&mut self) -> bool {
        self.try_add(self.data_bytes + STAT_BYTES)
    }

    pub(super) fn try_add_children(&mut self, count: ChildCount) -> bool {
        self.try_add(count.children.saturating_mul(NAME_BYTES).max(STAT_BYTES))
    }

    /// Returns the cheapest read that gets the stat of a mirrored znode, or `None` if the batch is
    /// full.
    pub(super) fn try_add_check(
        &mut self,
        path: &ZnodePath,
        znode: &Znode,
        has_multi_read: bool,
    ) -> Option<Read> {
        let data_bytes = data_bytes(&znode.stat());
        let (read, cost) = match has_multi_read {
            true if data_bytes <= MAX_CHECKED_BYTES => (Read::Data(path.clone()), data_bytes),
            true => (Read::Stat(path.clone()), MAX_CHECKED_BYTES),
            false => (Read::Stat(path.clone()), 0),
        };
        self.try_add(cost + STAT_BYTES).then_some(read)
    }

    /// Adds a read if there is room for its answer. The first read always fits.
    fn try_add(&mut self, answer_bytes: usize) -> bool {
        let answer = self.answer.saturating_add(answer_bytes);
        let is_full = answer > self.target_bytes || self.reads == self.max_reads;
        if is_full && self.reads > 0 {
            return false;
        }

        (self.answer, self.reads) = (answer, self.reads + 1);
        true
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Stat;

    use super::*;

    const TARGET: usize = 512 * 1024;

    fn paths(count: usize) -> VecDeque<ZnodePath> {
        (0..count)
            .map(|n| ZnodePath::parse(&format!("/{n}")).unwrap())
            .collect()
    }

    fn data(data_length: i32) -> ReadResult {
        let stat = Stat {
            data_length,
            ..Stat::default()
        };
        ReadResult::Data(None, stat)
    }

    #[test]
    fn batch_size_follows_the_size_of_znodes() {
        let mut sizer = BatchSizer::default();
        assert!(sizer.next_batch(TARGET, &mut paths(2_000)).len() < 300);
        for _ in 0..12 {
            sizer.learn(&vec![data(64); 100]);
        }
        assert_eq!(sizer.next_batch(TARGET, &mut paths(2_000)).len(), MAX_READS);
        sizer.learn(&[data(1_000_000)]);
        assert_eq!(sizer.next_batch(TARGET, &mut paths(2_000)).len(), 1);
    }

    #[test]
    fn huge_directory_is_listed_alone() {
        let count = |children| ChildCount {
            children,
            at: tokio::time::Instant::now(),
        };

        let mut batch = BatchSizer::default().new_batch(TARGET);
        assert!(batch.try_add_children(count(1_000_000)));
        assert!(!batch.try_add_children(count(1)));
        assert!(!batch.try_add_data());
    }
}
