//! Writes the changes of the recorded znodes, and later the causes of their deletions.

use zooscope_model::{RecordedChanges, Revision};
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::history::event::ContenderEnd;

use super::RecordingThread;
use super::recording::without_masked_data;
use crate::files::Ends;
use crate::recorder::ends::EndedHold;
use crate::recorder::file::Error;

impl RecordingThread {
    /// Writes the changes since the last recorded revision. `missed` is the number of revisions
    /// that were dropped before the newest one. The caller passes `changes` if it has already
    /// computed them.
    ///
    /// If the mirror is not live, this only opens a gap. Otherwise, it first closes any open gap,
    /// because the changes right after a gap have no exact time, and must be marked as not
    /// observed.
    pub(super) fn record(
        &mut self,
        missed: u64,
        changes: Option<RecordedChanges>,
        ends: Option<&Ends>,
    ) -> Result<(), Error> {
        let newest = self.newest.clone();
        let at = self.seen_until;
        self.check_rollback();
        self.check_dropped_tree();

        let Some(recording) = &self.recording else {
            return self.resume();
        };
        self.recorder.periods.lock().dropped += missed;
        if newest.info.status != ClusterStatus::Live {
            self.open_gap(recording.since);
            return Ok(());
        }

        let gap = self.close_gap(missed, recording.revision.at);
        let Some(recording) = &mut self.recording else {
            return Ok(());
        };
        if let Some(gap) = &gap {
            recording.file.add_gap(gap)?;
        }

        // A change counts as observed only if it happened just now. After a gap, its time is
        // unknown. If the tree is unchanged, the lock existed before and was only recognised now.
        let is_observed = gap.is_none() && !recording.revision.tree.is_same(&newest.tree);
        let changes =
            changes.unwrap_or_else(|| RecordedChanges::between(&recording.revision, &newest));
        recording.count_turns(&newest, at);

        // These waiters both acquired and released their lock since the previous revision. They
        // must be marked as holders before their rows end below.
        for holder in newest.brief_holders() {
            recording.file.acquire(holder, at, is_observed);
        }

        for change in changes.znodes {
            let change = without_masked_data(change, &self.context.masks);
            let Some(row) = recording.file.change(&change, at, is_observed)? else {
                continue;
            };

            let Some(ends) = ends else {
                let before = gap.is_none().then_some(&*recording.revision);
                self.ends.add(Some(row), &change, before, &newest);
                continue;
            };

            if let Some(end) = ends.get(&change.path) {
                recording.file.set_cause(row, *end)?;
            }
        }

        for path in &changes.acquired {
            recording.file.acquire(path, at, is_observed);
        }

        recording.advance(newest, at, &mut self.context)
    }

    /// Reports the znodes of a replay whose sessions have expired since the previous revision, so
    /// that incidents can say how their blockers ended.
    pub(super) fn report_expiries(&self, previous: &Revision, ends: &Ends) {
        let expired = ends
            .iter()
            .filter(|(_, end)| **end == ContenderEnd::Expired);
        let holds = expired.filter_map(|(path, _)| {
            Some(EndedHold {
                znode: path.clone(),
                czxid: previous.tree.get(path)?.stat().czxid,
                at: self.newest.at,
            })
        });
        self.recorder.expired.lock().extend(holds);
    }

    /// Writes why znodes were deleted, for the deletions whose cause has become known since the
    /// last call.
    pub(super) fn write_causes(&mut self) -> Result<(), Error> {
        if self.newest.info.status != ClusterStatus::Live {
            return Ok(());
        }

        let removed = || self.recorder.removed.lock().newest();
        let ends = self.ends.take(&self.newest, self.seen_until, removed);

        let unusual = ends.iter().filter(|end| {
            !matches!(
                end.cause,
                ContenderEnd::Released | ContenderEnd::ReleasedOrClosed
            )
        });
        let causes = unusual.map(|end| ((end.hold.znode.clone(), end.hold.czxid), end.cause));
        self.mirror.journal().record_causes(causes.collect());

        for end in ends {
            if let Some((recording, row)) = self.recording.as_mut().zip(end.row) {
                recording.file.set_cause(row, end.cause)?;
            }
            if end.cause == ContenderEnd::Expired {
                self.mirror.record_expiry(&end.hold.znode, end.hold.czxid);
                self.recorder.expired.lock().push(end.hold);
            }
        }
        Ok(())
    }
}
