//! Reads a past moment from a file that may have been thinned out. In such a file, a lock's
//! contenders are only known to be complete if one of them is an anchor, so a lock that has a
//! waiter but no anchor at that moment is not shown.

use std::collections::BTreeSet;
use std::path::Path;

use zooscope_host::storage::open_read_only;
use zooscope_model::RecordedMoment;
use zooscope_protocol::fact::gap::KeptHolds;
use zooscope_protocol::{Timestamp, ZnodePath};

use super::{is_anchor, owning_lock};
use crate::recorder::reader::{self, Scope, ZnodeRecord};

/// Reads a moment, and also returns which holds were kept if the file was thinned out. `kept` is
/// called after the read, because the file may have been replaced by a thinned copy in the
/// meantime.
pub(in crate::recorder) fn read_moment(
    file: &Path,
    at: Timestamp,
    kept: impl Fn() -> Option<KeptHolds>,
) -> rusqlite::Result<(RecordedMoment, Option<KeptHolds>)> {
    let mut moment = reader::read_moment(file, at)?;
    if kept().is_none() {
        return Ok((moment, None));
    }

    let mut connection = open_read_only(file)?;
    let scope = Scope {
        from: at,
        to: at,
        lock: None,
    };
    let contenders = reader::read_znodes(&*connection.transaction()?, &scope, |row| {
        row.lock.is_some() && row.since <= at && row.until.is_none_or(|until| until > at)
    })?;

    let kept = kept().unwrap_or(KeptHolds::Long);
    let mut locks = known_locks(&contenders, at, kept);
    locks.retain(|lock| moment.znodes.contains_key(*lock));

    moment.znodes.retain(|path, znode| {
        let lock = znode.lock.clone();
        let lock = lock.or_else(|| owning_lock(path, znode.recipe.is_some()));
        znode.queue.is_some() || lock.is_some_and(|lock| locks.contains(&lock))
    });
    Ok((moment, Some(kept)))
}

/// Returns the locks whose holders can be determined reliably from these contenders. A free lock is
/// never among them.
fn known_locks(contenders: &[ZnodeRecord], at: Timestamp, kept: KeptHolds) -> BTreeSet<&ZnodePath> {
    let locks_with = |is_wanted: &dyn Fn(&ZnodeRecord) -> bool| -> BTreeSet<&ZnodePath> {
        let wanted = contenders.iter().filter(|row| is_wanted(row));
        wanted.filter_map(|row| row.znode.lock.as_ref()).collect()
    };
    let awaited = locks_with(&|row| row.acquired.is_none_or(|acquired| acquired > at));
    let anchored = locks_with(&|row| is_anchor(row, kept));

    let mut locks = locks_with(&|_| true);
    locks.retain(|lock| anchored.contains(lock) || !awaited.contains(lock));
    locks
}

#[cfg(test)]
mod tests {
    use KeptHolds::{Contended, Long};

    use super::super::tests::contender;
    use super::*;

    #[test]
    fn waiter_whose_holder_may_be_missing_is_not_shown() {
        let present = [contender("/l/short", 0, 3, 4)];
        let count =
            |seconds: i64, kept| known_locks(&present, Timestamp(seconds * 1_000), kept).len();

        assert_eq!(
            [count(1, Long), count(3, Long), count(1, Contended)],
            [0, 1, 1]
        );
    }
}
