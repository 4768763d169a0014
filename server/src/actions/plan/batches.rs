//! Divides the items of a job into batches, each of which is one transaction.

use zooscope_model::Revision;
use zooscope_protocol::action::{Batch, Pace};
use zooscope_protocol::{Action, ZnodePath};

use super::job::JobItem;

/// The size limit of a batch. It is the 512 KiB that servers before 3.6 accept, minus room for ACLs
/// and the commit marker.
const MAX_BATCH_BYTES: usize = 480 * 1024;
/// A commit marker describes at most 1,000 deletions, and a replay has two for each item.
const MAX_BATCH_ITEMS: usize = 500;
/// A job gets larger batches than [`Batch::MAX_ACTIONS`] only if it still has this many.
const MIN_BATCHES: usize = 40;

/// How much goes into one transaction of a job.
#[derive(Debug, Clone, Copy)]
pub(in crate::actions) struct BatchLimits {
    pub(in crate::actions) items: usize,
    bytes: usize,
    /// The bytes of the user's name and reason, which are in the origin of each dead letter.
    pub(in crate::actions) note_bytes: usize,
}

impl BatchLimits {
    /// Batches of a small job are small, because a consumer that takes one item delays all other
    /// items of its batch. A slow job sends one transaction a second, so its rate decides.
    pub(in crate::actions) fn new(count: usize, pace: Pace, jute_maxbuffer: Option<u32>) -> Self {
        let items = match pace.per_second {
            Some(rate) => f64::from(rate).ceil() as usize,
            None if pace.is_slow() => MAX_BATCH_ITEMS,
            None => (count / MIN_BATCHES).max(Batch::MAX_ACTIONS),
        };
        let half_request = jute_maxbuffer.map_or(usize::MAX, |bytes| bytes as usize / 2);

        Self {
            items: items.min(MAX_BATCH_ITEMS),
            bytes: half_request.min(MAX_BATCH_BYTES),
            note_bytes: 0,
        }
    }

    /// Returns how many of these items go into the next transaction, which is at least one.
    pub(in crate::actions) fn next_batch<'a>(
        self,
        items: impl Iterator<Item = &'a JobItem>,
    ) -> usize {
        let mut total = 0;
        let mut directory = None;

        let fitting = items.take(self.items).take_while(|item| {
            total += item.bytes + self.note_bytes;
            // A batch stays in one directory, so that the permit for its items covers the whole
            // transaction.
            let parent = item.action.path().and_then(ZnodePath::parent);
            let is_same_directory = *directory.get_or_insert_with(|| parent.clone()) == parent;
            total <= self.bytes && is_same_directory
        });
        fitting.count().max(1)
    }

    /// Returns the number of transactions that the job needs if no item changes meanwhile.
    pub(super) fn batch_count(self, mut items: &[JobItem]) -> u32 {
        let mut count = 0;
        while !items.is_empty() {
            items = &items[self.next_batch(items.iter())..];
            count += 1;
        }
        count
    }
}

/// Estimates the bytes that an action adds to a transaction.
pub(super) fn estimated_bytes(revision: &Revision, action: &Action) -> usize {
    const ACL_BYTES: usize = 256;
    /// The origin of a dead letter has three paths besides these bytes.
    const ORIGIN_BYTES: usize = 256;

    let Some(path) = action.path() else { return 0 };
    let data = revision
        .tree
        .get(path)
        .map_or(0, |znode| znode.stat().data_length);
    let path_bytes = path.as_str().len();
    let origin = match action {
        Action::DeadLetter(_) => ORIGIN_BYTES + 3 * path_bytes,
        _ => 0,
    };

    // The path appears in several writes.
    usize::try_from(data).unwrap_or(0) + 6 * path_bytes + ACL_BYTES + origin
}

#[cfg(test)]
pub(super) mod tests {
    use zooscope_protocol::{Target, Zxid};

    use super::*;

    pub(in crate::actions::plan) fn item(path: &str, czxid: i64, bytes: usize) -> JobItem {
        let path = ZnodePath::parse(path).unwrap();
        JobItem {
            action: Action::Delete(Target {
                path,
                czxid: Zxid(czxid),
                version: 0,
                session: None,
            }),
            bytes,
        }
    }

    #[test]
    fn batch_fits_one_transaction_and_one_directory() {
        let size = |items: &[(&str, usize)]| {
            let items: Vec<_> = items
                .iter()
                .map(|(path, bytes)| item(path, 1, *bytes))
                .collect();
            BatchLimits::new(0, Pace::default(), None).next_batch(items.iter())
        };

        assert_eq!(size(&[("/q/a", 200 * 1024); 3]), 2);
        assert_eq!(
            size(&[("/q/a", MAX_BATCH_BYTES + 1), ("/q/b", 1)]),
            1,
            "a large item is alone"
        );
        assert_eq!(
            size(&[("/q/a", 1), ("/q/b", 1), ("/p/a", 1)]),
            2,
            "another queue is another batch"
        );
        assert_eq!(size(&[]), 1);
    }

    #[test]
    fn rate_decides_the_number_of_batches() {
        let items = vec![item("/q/a", 1, 10); 1_000];

        for (rate, batches) in [
            (None, 20),
            (Some("0.5"), 1_000),
            (Some("4.5"), 200),
            (Some("9000"), 2),
        ] {
            let per_second = rate.map(|rate| rate.parse().unwrap());
            let pace = Pace {
                per_second,
                ..Pace::default()
            };
            let limits = BatchLimits::new(items.len(), pace, None);
            assert_eq!(limits.batch_count(&items), batches, "{rate:?}");
        }
    }

    #[test]
    fn large_job_has_large_batches_within_the_request_limit() {
        let items = vec![item("/q/a", 1, 500); 1_000];
        let size = |count, jute_maxbuffer, note_bytes| {
            let limits = BatchLimits::new(count, Pace::default(), jute_maxbuffer);
            BatchLimits {
                note_bytes,
                ..limits
            }
            .next_batch(items.iter())
        };

        assert_eq!(size(200_000, None, 0), 500);
        assert_eq!(size(10_000, None, 0), 250);
        assert_eq!(size(200_000, Some(100_000), 0), 100);
        assert_eq!(size(200_000, None, 1_548), 240);
    }
}
