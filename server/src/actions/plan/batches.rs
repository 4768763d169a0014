//! Divides the items of a job into batches, each of which is one transaction.

use zooscope_model::Revision;
use zooscope_protocol::action::{Batch, Pace};
use zooscope_protocol::{Action, ZnodePath};

use super::job::JobItem;

/// The size limit of a batch. It is the 512 KiB that servers before 3.6 accept, minus room for ACLs
/// and the commit marker.
const MAX_BATCH_BYTES: usize = 480 * 1024;
/// A slow job sends one transaction a second, so it needs larger batches to reach its rate.
const MAX_SLOW_BATCH_ITEMS: usize = 500;

/// Returns the most items in one batch. Batches are small, because a consumer that takes one item
/// delays all other items of its batch.
pub(in crate::actions) fn max_batch_items(pace: Pace) -> usize {
    match pace.per_second {
        Some(rate) => (f64::from(rate).ceil() as usize).min(MAX_SLOW_BATCH_ITEMS),
        None if pace.is_slow() => MAX_SLOW_BATCH_ITEMS,
        None => Batch::MAX_ACTIONS,
    }
}

/// Estimates the bytes that an action adds to a transaction.
pub(super) fn estimated_bytes(revision: &Revision, action: &Action) -> usize {
    const ACL_BYTES: usize = 256;
    const ORIGIN_BYTES: usize = 4_096;

    let Some(path) = action.path() else { return 0 };
    let data = revision
        .tree
        .get(path)
        .map_or(0, |znode| znode.stat().data_length);
    let extra = match action {
        Action::DeadLetter(_) => ORIGIN_BYTES,
        _ => ACL_BYTES,
    };

    // The path appears in several writes.
    usize::try_from(data).unwrap_or(0) + 6 * path.as_str().len() + extra
}

/// Returns how many of these items go into the next transaction, which is at least one.
pub(in crate::actions) fn next_batch<'a>(items: impl Iterator<Item = &'a JobItem>) -> usize {
    let mut total = 0;
    let mut directory = None;

    let fitting = items.take_while(|item| {
        total += item.bytes;
        // A batch stays in one directory, so that the permit for its items covers the whole
        // transaction.
        let parent = item.action.path().and_then(ZnodePath::parent);
        let is_same_directory = *directory.get_or_insert_with(|| parent.clone()) == parent;
        total <= MAX_BATCH_BYTES && is_same_directory
    });
    fitting.count().max(1)
}

/// Returns the number of transactions that the job needs if no item changes meanwhile.
pub(super) fn batch_count(mut items: &[JobItem], pace: Pace) -> u32 {
    let mut count = 0;
    while !items.is_empty() {
        items = &items[next_batch(items.iter().take(max_batch_items(pace)))..];
        count += 1;
    }
    count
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
            next_batch(items.iter())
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
            assert_eq!(batch_count(&items, pace), batches, "{rate:?}");
        }
    }
}
