//! The timeline of a replay. The steps are stored on the disk, but their certainty is kept in
//! memory, because later transactions can change it.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::path::Path;

use serde::{Deserialize, Serialize};
use zooscope_protocol::cluster::files::{Certainty, LogMoment, UncertainRange};
use zooscope_protocol::{SessionId, Timestamp, Zxid};

use crate::table::{Cursor, Position, Table};
use crate::znode::{CompactSession, CompactTime, CompactZxid};

/// A transaction, a snapshot, or a hole in the logs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Step {
    #[serde(with = "CompactZxid")]
    pub zxid: Zxid,
    /// The latest time that was logged up to this step. It never goes back.
    #[serde(with = "CompactTime")]
    pub time: Timestamp,
    /// The time by the leader's clock, which can go back.
    #[serde(with = "CompactTime")]
    pub logged_time: Timestamp,
    /// The session that made the request, or 0 if ZooKeeper acted by itself.
    #[serde(with = "CompactSession")]
    pub session: SessionId,
    pub kind: StepKind,
    /// The certainty of the tree after this step.
    #[serde(skip)]
    pub certainty: Certainty,
}

/// What happened in a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum StepKind {
    /// A snapshot was loaded, or the server started empty. No changes are listed.
    TreeReplaced,
    /// A placeholder for transactions that are missing from the logs.
    Hole,
    Write,
    /// A write or multi that changed nothing, with ZooKeeper's error code.
    Failed {
        code: i32,
    },
    SessionCreated {
        timeout_ms: i32,
    },
    SessionClosed,
    SessionExpired,
}

/// The steps of a replay, in an order in which zxids and times never decrease.
#[derive(Debug)]
pub(crate) struct Steps {
    pub(crate) table: Table,
    /// The steps at which the certainty changes. Each value applies from its step until the next
    /// entry.
    certainties: BTreeMap<usize, Certainty>,
    /// The estimated times of the steps for snapshots and holes, which have no logged time.
    estimated_times: BTreeMap<usize, Timestamp>,
    last_time: Option<Timestamp>,
    /// The last transaction whose time is before that of an earlier step.
    last_behind: Option<usize>,
}

#[derive(Debug)]
pub(crate) struct StepReader<'a> {
    steps: &'a Steps,
    cursor: Cursor<'a>,
}

impl Step {
    /// A placeholder for a step that cannot be read from the index.
    const LOST: Self = Self {
        zxid: Zxid(0),
        time: Timestamp(0),
        logged_time: Timestamp(0),
        session: SessionId(0),
        kind: StepKind::Hole,
        certainty: Certainty::Gap,
    };

    pub fn moment(&self) -> LogMoment {
        LogMoment {
            zxid: self.zxid,
            time: self.time,
        }
    }

    fn is_transaction(&self) -> bool {
        !matches!(self.kind, StepKind::TreeReplaced | StepKind::Hole)
    }
}

/// Whether the tree is the result of all transactions so far.
pub(crate) fn is_reliable(certainty: Certainty) -> bool {
    matches!(
        certainty,
        Certainty::Exact | Certainty::TimeOccursTwice | Certainty::NotConfirmed
    )
}

impl StepReader<'_> {
    pub(crate) fn get(&mut self, index: usize) -> Step {
        let Some((_, mut step)) = self.cursor.get::<Step>(index) else {
            return Step::LOST;
        };

        step.certainty = self.steps.certainty(index);
        if !step.is_transaction()
            && let Some(time) = self.steps.estimated_times.get(&index)
        {
            step.time = *time;
            step.logged_time = *time;
        }
        step
    }
}

impl Steps {
    pub(crate) fn create(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            table: Table::create(folder)?,
            certainties: BTreeMap::new(),
            estimated_times: BTreeMap::new(),
            last_time: None,
            last_behind: None,
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.table.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn last_time(&self) -> Option<Timestamp> {
        self.last_time
    }

    pub(crate) fn reader(&self) -> StepReader<'_> {
        StepReader {
            steps: self,
            cursor: self.table.cursor(),
        }
    }

    pub(crate) fn get(&self, index: usize) -> Step {
        self.reader().get(index)
    }

    pub(crate) fn certainty(&self, index: usize) -> Certainty {
        let run = self.certainties.range(..=index).next_back();
        run.map_or(Certainty::Gap, |(_, certainty)| *certainty)
    }

    /// The last step with a reliable tree, if any.
    pub(crate) fn last_reliable(&self) -> Option<usize> {
        let mut end = self.len();
        for (&start, &certainty) in self.certainties.iter().rev() {
            if start < end && is_reliable(certainty) {
                return Some(end - 1);
            }
            end = end.min(start);
        }
        None
    }

    /// Returns the number of leading steps for which `is_earlier` is true, using a binary search.
    pub(crate) fn partition_point(&self, is_earlier: impl Fn(&Step) -> bool) -> usize {
        let mut reader = self.reader();
        let mut range = 0..self.len();

        while !range.is_empty() {
            let middle = range.start.midpoint(range.end);
            if is_earlier(&reader.get(middle)) {
                range.start = middle + 1;
            } else {
                range.end = middle;
            }
        }
        range.start
    }

    pub(crate) fn push(&mut self, step: Step) {
        let index = self.len();
        if self
            .certainties
            .last_key_value()
            .is_none_or(|(_, last)| *last != step.certainty)
        {
            self.certainties.insert(index, step.certainty);
        }

        if !step.is_transaction() {
            self.estimated_times.insert(index, step.time);
        } else if step.logged_time < step.time {
            self.last_behind = Some(index);
        }

        self.last_time = Some(step.time);
        self.table.push(Position(index), &step);
    }

    /// Raises the time of the last step, which must be a snapshot.
    pub(crate) fn postpone_last(&mut self, to: Timestamp) {
        if let Some(time) = self.estimated_times.values_mut().next_back() {
            *time = to.max(*time);
            self.last_time = Some(*time);
        }
    }

    /// Sets the certainty of a range of steps to `new`, wherever `replaces` accepts the current
    /// certainty.
    pub(crate) fn mark(
        &mut self,
        steps: Range<usize>,
        new: Certainty,
        replaces: impl Fn(Certainty) -> bool,
    ) {
        if steps.is_empty() || steps.end > self.len() {
            return;
        }

        // The runs of equal certainty are split at both ends of the range, so that the steps
        // outside keep theirs.
        for edge in [steps.start, steps.end] {
            if edge < self.len() {
                self.certainties.insert(edge, self.certainty(edge));
            }
        }

        // This updates each run in the range, and removes the entry of a run that now equals the
        // run before it.
        let mut previous = steps
            .start
            .checked_sub(1)
            .map(|index| self.certainty(index));
        let repeats = self
            .certainties
            .extract_if(steps.start..=steps.end, |index, certainty| {
                if *index < steps.end && replaces(*certainty) {
                    *certainty = new;
                }
                previous.replace(*certainty) == Some(*certainty)
            });
        repeats.for_each(drop);
    }

    /// Adjusts the estimated times. A hole begins just after the previous step. An empty first
    /// snapshot, whose time would be 1970, gets the time of the next step.
    pub(crate) fn settle_times(&mut self) {
        let followed = self.estimated_times.range(..self.len().saturating_sub(1));
        let indices: Vec<_> = followed.map(|(index, _)| *index).rev().collect();

        for index in indices {
            let step = self.get(index);
            let next = self.get(index + 1).time;

            if step.time == Timestamp(0) {
                self.estimated_times.insert(index, next);
            } else if step.kind == StepKind::Hole {
                self.estimated_times
                    .insert(index, Timestamp(step.time.0.saturating_add(1)).min(next));
            }
        }
    }

    /// Marks the steps whose times are ambiguous because the clock was set back: the steps after
    /// the jump, and the earlier steps whose times the clock then passed again.
    pub(crate) fn mark_repeated_times(&mut self) {
        let Some(last_behind) = self.last_behind else {
            return;
        };

        let mut repeated: Vec<Range<usize>> = Vec::new();
        let mut lowest_later = Timestamp(i64::MAX);
        let mut next_time = Timestamp(i64::MIN);
        let mut reader = self.reader();

        // The walk goes backwards. `lowest_later` is the lowest time to which the clock was set
        // back later on, and `next_time` is the time of the following step, until which this step's
        // tree lasted. If the first is below the second, the clock passed that period again.
        for index in (0..=last_behind).rev() {
            let step = reader.get(index);
            let is_behind = step.logged_time < step.time;
            if is_behind || lowest_later < next_time {
                let adjacent = repeated.pop_if(|later| later.start == index + 1);
                repeated.push(index..adjacent.map_or(index + 1, |later| later.end));
            }

            if is_behind {
                lowest_later = lowest_later.min(step.logged_time);
            }
            next_time = step.time;
        }

        for steps in repeated {
            self.mark(steps, Certainty::TimeOccursTwice, |old| {
                old == Certainty::Exact
            });
        }
    }

    /// Returns the runs of steps that are not exact. A gap is given by the steps on both sides of
    /// it, because a hole has no real zxid or time.
    pub(crate) fn uncertain_ranges(&self) -> Vec<UncertainRange> {
        let ends = self.certainties.keys().copied().skip(1).chain([self.len()]);

        let ranges = self
            .certainties
            .iter()
            .zip(ends)
            .filter_map(|((&start, &certainty), end)| {
                let (from, until) = match certainty {
                    Certainty::Exact => return None,
                    Certainty::Gap => (start.saturating_sub(1), end.min(self.len() - 1)),
                    _ => (start, end - 1),
                };
                Some(UncertainRange {
                    certainty,
                    from: self.get(from).moment(),
                    until: self.get(until).moment(),
                })
            });
        ranges.collect()
    }
}
