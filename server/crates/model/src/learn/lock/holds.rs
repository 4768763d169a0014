//! Learns from each hold that ends.

use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{LockKind, ZnodePath, Zxid};

use super::LockStep;
use super::record::ShortTerms;
use super::{Change, Observations, Tenure};
use crate::learn::baseline::{BaselineKey, Example, Uses};
use crate::tree::thresholds::SHORT_TERM_MS;
use crate::tree::{Difference, DifferenceKind, Znode};

impl Observations {
    /// Learns from the holds that began and ended before the mirror could read their znodes. They
    /// are added to the baseline with a length of 0 ms.
    pub(crate) fn observe_missed_holds(&mut self, change: &Change<'_>) {
        for Difference { path, kind } in change.differences {
            if *kind == DifferenceKind::Changed && has_missed_hold(path, change) {
                self.endings.learn(
                    &BaselineKey::of_lock(path),
                    Example::new(0, change.at, Zxid(0)),
                    Uses::ALL,
                    change.thresholds,
                    &mut self.lessons,
                );
            }
        }
    }

    /// Learns from the holds that have ended or begun in this step, and counts the short terms of
    /// an election. Returns the new value of `LockTrack::standbys_until`.
    pub(super) fn learn_holds(
        &mut self,
        standbys_until: Option<Zxid>,
        short_terms: &mut Option<ShortTerms>,
        step: &LockStep<'_>,
    ) -> Option<Zxid> {
        let change = step.change;
        let is_long = |tenure: &Tenure| {
            tenure.since.millis_until(change.at) >= change.thresholds.short_hold_ms()
        };

        for &ended in &step.released {
            let was_standby =
                standbys_until.is_some_and(|last| ended.czxid <= last) && !is_long(ended);
            self.end_hold(ended, was_standby, step);

            if ended.seen && change.is_complete && !was_standby {
                self.count_term(short_terms, ended, step);
            }
        }
        for tenure in step
            .after
            .iter()
            .filter(|tenure| !step.before.contains(tenure))
        {
            self.begin_hold(tenure, step);
        }

        let first = step.before.first()?;
        match is_long(first) && !step.keeps_first_holder() {
            true => Some(step.directory?.znode.stat().pzxid),
            false => standbys_until,
        }
    }

    /// Confirms the earlier long holds of a session that holds the lock again. Its return shows
    /// that it was slow and not hung; see `Example::awaits`.
    fn begin_hold(&mut self, tenure: &Tenure, step: &LockStep<'_>) {
        let Some((lock, session)) = step.lock.zip(tenure.session) else {
            return;
        };

        let family = tenure.baseline_key(step.path, lock).path;
        if self
            .lessons
            .get(&family)
            .is_some_and(|known| known.hold.awaits(session))
        {
            self.lessons.update(&family, step.change.at, |known| {
                known.hold.note_return(session, tenure.queued);
            });
        }
    }

    /// Adds a finished hold to its baseline, if the console saw both its start and its end.
    /// `was_standby` marks the short hold of a contender that had waited through a long one. Such a
    /// hold does not count towards the usual time; see `LockTrack::standbys_until`.
    fn end_hold(&mut self, ended: &Tenure, was_standby: bool, step: &LockStep<'_>) {
        let LockStep { path, change, .. } = *step;
        let Some(lock) = step.old_lock else { return };

        let key = ended.baseline_key(path, lock);
        let mut hold = Example::new(ended.since.millis_until(change.at), change.at, ended.czxid);
        if let Some(session) = ended.session {
            self.endings
                .note_turn(session, &key.path, ended.queued, &mut hold);
        }
        if !ended.seen || !change.is_complete {
            return;
        }

        let uses = Uses {
            as_recent: !was_standby,
            as_example: true,
        };
        self.endings
            .learn(&key, hold, uses, change.thresholds, &mut self.lessons);
    }

    /// Adds a finished hold to `terms` if it was the short term of an election's leader.
    fn count_term(&self, terms: &mut Option<ShortTerms>, ended: &Tenure, step: &LockStep<'_>) {
        let change = step.change;

        // An application may use a latch as a mutex, as ElasticJob does. So inside an application,
        // a latch is an election only if the application's description says so.
        let is_election = step.old_lock.is_some_and(|lock| {
            let is_described = lock.recipe.application.is_none()
                || lock.kind_evidence == KindEvidence::Application;
            lock.kind == LockKind::Election && is_described
        });
        if !is_election || ended.since.millis_until(change.at) >= SHORT_TERM_MS {
            return;
        }

        let earlier = *terms;
        if earlier.is_none() && !self.locks.has_room_for_unstable_election() {
            return;
        }

        *terms = Some(ShortTerms {
            count: earlier.map_or(0, |terms| terms.count).saturating_add(1),
            since: earlier.map_or(ended.since, |terms| terms.since),
            until: change.at,
        });
    }
}

/// Whether a child has come and gone in an empty directory before the mirror could read it. In a
/// lock that is a very short hold.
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
