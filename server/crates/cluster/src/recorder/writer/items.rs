//! Passes the settled events of items to the sums, and writes the rows of the items that have left.

use zooscope_model::Revision;
use zooscope_protocol::{ClusterStatus, Timestamp};

use super::RecordingThread;
use crate::recorder::item_rows::step_row;

/// An event is settled after this time. By then it is known whether a console action moved the
/// item, or whether it came right back.
const SETTLING_MS: i64 = 1_000;

impl RecordingThread {
    /// Notes the events of the newest revision. After a gap, it is compared with the last recorded
    /// one.
    pub(super) fn follow_items(&mut self, previous: &Revision, is_observed: bool) {
        let recorded = self.recording.as_ref().map(|it| &*it.revision);
        let before = is_observed.then_some(previous).or(recorded);

        if let Some(before) = before.filter(|_| self.newest.info.status == ClusterStatus::Live) {
            (self.items).update(before, &self.newest, self.seen_until, is_observed);
        }
    }

    pub(super) fn settle_due_items(&mut self) {
        self.settle_items(Timestamp(self.seen_until.0.saturating_sub(SETTLING_MS)));
    }

    pub(super) fn settle_all_items(&mut self) {
        self.settle_items(Timestamp(i64::MAX));
    }

    fn settle_items(&mut self, until: Timestamp) {
        let removed = self.recorder.removed.lock();
        let steps = self.items.take(&self.newest, until, |znode, czxid| {
            removed.action(znode, czxid).is_some()
        });

        if let Some(recording) = &mut self.recording {
            let rows = steps.iter();
            for row in rows.filter_map(|step| step_row(step, &removed, &self.context.masks)) {
                recording.file.add_item(row);
            }
        }
        drop(removed);

        self.recorder.sums.collector.lock().add_steps(&steps, until);
    }
}
