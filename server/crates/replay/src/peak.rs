//! Finds when a deleted subtree was largest. A recursive delete fails if a client adds a znode in
//! the meantime, and the next attempt only deletes the rest. In the log, a failed attempt looks
//! like normal work, so the operator is offered both moments: the peak, and the start of the final
//! delete.

use std::ops::RangeInclusive;

use zooscope_protocol::cluster::files::{Certainty, SubtreePeak};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::{Change, DataDirectory, Effect, Position, SubtreeDeletion};

const LOOKBACK_MS: i64 = 3_600_000;

/// Counts the znodes of one subtree while it goes back through the changes.
struct PeakFinder<'a> {
    top: &'a ZnodePath,
    range: RangeInclusive<Position>,
    /// The position of the last visited change, and how many more znodes the subtree had before
    /// that change than at the start of its deletion.
    current: (Position, i64),
    /// The value of `current` with the most znodes so far.
    peak: (Position, i64),
}

impl DataDirectory {
    /// Returns the peak of each deleted subtree, if it has one. A peak within a gap is omitted,
    /// because that tree cannot be exported.
    pub(crate) fn peaks(
        &self,
        deletions: &[SubtreeDeletion],
        mut visible: impl FnMut(&ZnodePath) -> bool,
    ) -> Vec<Option<SubtreePeak>> {
        let mut finders: Vec<_> = deletions
            .iter()
            .map(|deletion| PeakFinder::new(self, deletion))
            .collect();
        let from = finders.iter().map(|finder| *finder.range.start()).min();
        let until = finders.iter().map(|finder| *finder.range.end()).max();

        let may_match = |path: &[u8]| {
            deletions
                .iter()
                .any(|deletion| path.starts_with(deletion.path.as_str().as_bytes()))
        };
        let changes = self.changes_where(
            from.unwrap_or_default(),
            until.unwrap_or_default(),
            may_match,
        );
        for change in
            changes.filter(|change| change.ephemeral_owner.is_none() && visible(&change.path))
        {
            for finder in &mut finders {
                finder.visit(&change);
            }
        }

        finders
            .into_iter()
            .map(|finder| finder.finish(self))
            .collect()
    }
}

impl<'a> PeakFinder<'a> {
    fn new(directory: &DataDirectory, deletion: &'a SubtreeDeletion) -> Self {
        let began = directory.step(Position(deletion.before.0 + 1)).time;
        // `excluded` is the last position before the searched range. The range reaches back one
        // hour, but not beyond the first known tree.
        let excluded = directory.at_time(Timestamp(began.0.saturating_sub(LOOKBACK_MS)));
        let excluded = directory
            .first_with_tree()
            .max(excluded.unwrap_or_default());

        Self {
            top: &deletion.path,
            range: Position(excluded.0 + 1)..=deletion.before,
            current: (deletion.before, 0),
            peak: (deletion.before, 0),
        }
    }

    fn visit(&mut self, change: &Change) {
        if !self.range.contains(&change.position) || !change.path.is_within(self.top) {
            return;
        }

        // The peak is only updated between steps, because no tree exists between the parts of a
        // multi.
        if change.position != self.current.0 {
            self.update_peak();
        }

        // The changes are undone, newest first: before a delete there was one znode more, and
        // before a create one fewer.
        let removed = match change.kind {
            Effect::Created => -1,
            Effect::Deleted(_) => 1,
            Effect::DataSet | Effect::AclSet => 0,
        };
        self.current = (change.position, self.current.1 + removed);
    }

    fn update_peak(&mut self) {
        if self.current.1 > self.peak.1 {
            self.peak = self.current;
        }
    }

    fn finish(mut self, directory: &DataDirectory) -> Option<SubtreePeak> {
        self.update_peak();

        let (delete, more_znodes) = self.peak;
        let before = directory.step(Position(delete.0.checked_sub(1)?));
        (more_znodes > 0 && before.certainty != Certainty::Gap).then(|| SubtreePeak {
            zxid: before.zxid,
            until: directory.step(delete).time,
            more_znodes: more_znodes.unsigned_abs(),
        })
    }
}
