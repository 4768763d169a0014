//! Follows the first holder of each lock, and learns from each hold that ends.

use zooscope_protocol::lock::KindEvidence;
use zooscope_protocol::{LockKind, Timestamp, ZnodePath, Zxid};

use super::{Change, Observations};
use crate::set_entry;
use crate::tree::thresholds::SHORT_TERM_MS;
use crate::tree::{Difference, DifferenceKind, Znode};

/// The tenure of the first holder of a lock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Tenure {
    pub(crate) holder: ZnodePath,
    pub(crate) czxid: Zxid,
    /// When it acquired the lock, or when it queued if `seen` is false.
    pub(crate) since: Timestamp,
    pub(crate) seen: bool,
    /// The contenders up to this transaction have waited through a long hold, so they may be standbys. In a rolling restart each of
    /// them leads briefly, which shows neither a lock nor an unstable election.
    pub(crate) standbys_until: Option<Zxid>,
}

/// Successive terms of an election, none of which has lasted a minute.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShortTerms {
    pub(crate) count: u32,
    /// When the first began.
    pub(crate) since: Timestamp,
    /// When the last ended.
    pub(super) until: Timestamp,
}

impl ShortTerms {
    /// Limits the memory if an application holds an election for each piece of work.
    const MAX_ELECTIONS: usize = 10_000;

    /// Whether the next term can no longer be short.
    pub(super) fn have_ended(self, now: Timestamp) -> bool {
        self.until.millis_until(now) >= SHORT_TERM_MS
    }
}

impl Observations {
    /// `was_followed` says whether the lock was known before this change.
    pub(super) fn observe_holder(
        &mut self,
        path: &ZnodePath,
        change: &Change<'_>,
        was_followed: bool,
    ) {
        let lock = change.catalog.locks.get(path);
        let holder = lock.and_then(|lock| {
            let directory = change.catalog.directory(change.tree, path)?;
            lock.rule.holders(&directory, 1).pop()
        });

        let known = self.tenures.get(path);
        let is_same = known.zip(holder.as_ref()).is_some_and(|(tenure, holder)| {
            // Znodes without a czxid differ in the time at which the console first saw them.
            let may_be_same =
                holder.has_stat() || holder.czxid != Zxid(0) || tenure.since >= holder.created;
            may_be_same && tenure.holder == holder.path && tenure.czxid == holder.czxid
        });
        if is_same {
            return;
        }

        let standbys_until = match known.cloned() {
            Some(ended) => self.end_hold(path, &ended, change),
            None => None,
        };

        let Some(holder) = holder else {
            set_entry(&mut self.tenures, path, None);
            return;
        };

        // No event reports a private holder, so a new lock may have been held for a while.
        // A group is recognised only with its second member, and may turn out to be a lock.
        let is_group = lock.is_some_and(|lock| lock.kind == LockKind::Group);
        let seen = change.is_complete && (holder.has_stat() && !is_group || was_followed);
        let tenure = Tenure {
            since: if seen { change.at } else { holder.created },
            holder: holder.path,
            czxid: holder.czxid,
            seen,
            standbys_until,
        };
        self.tenures.insert(path.clone(), tenure);
    }

    /// Learns from the holds that were too short for the mirror.
    pub(super) fn observe_missed_holds(&mut self, change: &Change<'_>) {
        for Difference { path, kind } in change.differences {
            if *kind == DifferenceKind::Changed && has_missed_hold(path, change) {
                self.usual_holds.add(path, 0, change.at, change.thresholds);
            }
        }
    }

    /// Returns `standbys_until` for the next tenure.
    fn end_hold(&mut self, path: &ZnodePath, ended: &Tenure, change: &Change<'_>) -> Option<Zxid> {
        let duration_ms = ended.since.millis_until(change.at);
        let is_long = duration_ms >= change.thresholds.short_hold_ms();
        let was_standby = ended.standbys_until.is_some_and(|last| ended.czxid <= last);

        // The holder may only have lost its place, because the directory is recognised differently.
        let znode = change.tree.get(&ended.holder);
        let has_left = znode.is_none_or(|znode| znode.stat().czxid != ended.czxid);
        if ended.seen && change.is_complete && has_left && (is_long || !was_standby) {
            self.usual_holds
                .add(path, duration_ms, change.at, change.thresholds);
            self.count_term(path, ended, change);
        }

        if is_long {
            change
                .tree
                .get(path)
                .map(|directory| directory.stat().pzxid)
        } else {
            ended.standbys_until
        }
    }

    fn count_term(&mut self, path: &ZnodePath, ended: &Tenure, change: &Change<'_>) {
        // An application may use a latch as a mutex, as ElasticJob does. Only its description says which ones elect.
        let is_election = change.old_catalog.locks.get(path).is_some_and(|lock| {
            let is_described = lock.recipe.application.is_none()
                || lock.kind_evidence == KindEvidence::Application;
            lock.kind == LockKind::Election && is_described
        });
        if !is_election || ended.since.millis_until(change.at) >= SHORT_TERM_MS {
            return;
        }

        let earlier = self.short_terms.get(path);
        if earlier.is_none() && self.short_terms.len() >= ShortTerms::MAX_ELECTIONS {
            return;
        }

        let terms = ShortTerms {
            count: earlier.map_or(0, |terms| terms.count).saturating_add(1),
            since: earlier.map_or(ended.since, |terms| terms.since),
            until: change.at,
        };
        self.short_terms.insert(path.clone(), terms);
    }
}

/// Whether a child has come and gone in an empty directory before the mirror could read it. In a lock that is a very short hold.
fn has_missed_hold(path: &ZnodePath, change: &Change<'_>) -> bool {
    let is_empty =
        |znode: &&Znode| change.is_complete && !znode.is_left_out() && znode.child_count() == 0;
    let Some(after) = change.tree.get(path).filter(is_empty) else {
        return false;
    };
    let Some(before) = change.old_tree.get(path).filter(is_empty) else {
        return false;
    };

    let (old, new) = (before.stat(), after.stat());
    old.czxid == new.czxid
        && new.children_created() > old.children_created()
        && new.children_deleted() > old.children_deleted()
}
