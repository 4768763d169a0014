//! Fills batches of reads, so that neither a request nor its reply is too large.

use std::collections::VecDeque;

use zooscope_protocol::ZnodePath;

use super::throttle::ReadLimits;
use crate::zookeeper::{Read, ReadResult};

/// The maximum number of reads in one batch.
const MAX_READS: usize = 1_000;
/// The maximum number of bytes of paths in one batch. ZooKeeper closes the connection if a request
/// is larger than 1 MiB.
const MAX_REQUEST_BYTES: usize = 256 * 1024;
/// The expected length of a child's name: a sequential name with a GUID.
pub(super) const NAME_BYTES: usize = 56;
/// The size of a stat and the framing around it.
pub(super) const STAT_BYTES: usize = 88;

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
    /// The size of the request so far, in bytes.
    request: usize,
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
            request: 0,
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
        std::iter::from_fn(|| pending.pop_front_if(|path| batch.try_add_data(path)))
            .map(Read::Data)
            .collect()
    }

    /// Adjusts the expected size of a znode's data to the mean size in a reply.
    pub(super) fn learn(&mut self, results: &[ReadResult]) {
        let mut bytes = 0;
        let mut znodes = 0;
        for result in results {
            if let ReadResult::Data(data, _) = result {
                bytes += data.as_ref().map_or(0, Vec::len);
                znodes += 1;
            }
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

    pub(super) fn try_add_data(&mut self, path: &ZnodePath) -> bool {
        self.try_add_stat(path, self.data_bytes)
    }

    pub(super) fn try_add_stat(&mut self, path: &ZnodePath, data_bytes: usize) -> bool {
        self.try_add(data_bytes + STAT_BYTES, path)
    }

    pub(super) fn try_add_children(&mut self, path: &ZnodePath, count: usize) -> bool {
        self.try_add(count.saturating_mul(NAME_BYTES), path)
    }

    /// Adds a read if there is room for its answer. The first read always fits.
    fn try_add(&mut self, answer_bytes: usize, path: &ZnodePath) -> bool {
        let answer = self.answer.saturating_add(answer_bytes);
        // The 16 bytes allow for the header of the operation and the length of its path.
        let request = self.request + path.as_str().len() + 16;
        let full = answer > self.target_bytes
            || request > MAX_REQUEST_BYTES
            || self.reads == self.max_reads;
        if full && self.reads > 0 {
            return false;
        }
        (self.answer, self.request, self.reads) = (answer, request, self.reads + 1);
        true
    }
}

pub(super) fn answer_bytes(results: &[ReadResult]) -> usize {
    let bytes = |result: &ReadResult| match result {
        ReadResult::Data(data, _) => data.as_ref().map_or(0, Vec::len) + STAT_BYTES,
        ReadResult::Stat(_) => STAT_BYTES,
        ReadResult::Children(names) => names_bytes(names),
        ReadResult::Failed(_) => 0,
    };
    results.iter().map(bytes).sum()
}

pub(super) fn names_bytes(names: &[String]) -> usize {
    names.iter().map(|name| name.len() + 4).sum()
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

    #[test]
    fn batch_size_follows_the_size_of_znodes() {
        let mut sizer = BatchSizer::default();
        assert!(sizer.next_batch(TARGET, &mut paths(2_000)).len() < 300);
        for _ in 0..12 {
            sizer.learn(&vec![
                ReadResult::Data(Some(vec![0; 64]), Stat::default());
                100
            ]);
        }
        assert_eq!(sizer.next_batch(TARGET, &mut paths(2_000)).len(), MAX_READS);
        sizer.learn(&[ReadResult::Data(Some(vec![0; 1_000_000]), Stat::default())]);
        assert_eq!(sizer.next_batch(TARGET, &mut paths(2_000)).len(), 1);
    }

    #[test]
    fn huge_directory_is_listed_alone() {
        let mut batch = BatchSizer::default().new_batch(TARGET);
        assert!(batch.try_add_children(&ZnodePath::root(), 1_000_000));
        assert!(!batch.try_add_children(&ZnodePath::root(), 1));
        assert!(!batch.try_add_data(&ZnodePath::root()));
    }
}
