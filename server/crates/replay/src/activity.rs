//! Sums up all changes for an overview: when they happened, what was deleted, what grew, and who
//! wrote most.

use std::cmp::Reverse;
use std::collections::{HashMap, HashSet};

use foldhash::fast::RandomState;
use zooscope_protocol::cluster::files::{Deletion, FilesActivity, Growth, Total};
use zooscope_protocol::{SessionId, ZnodePath};

use crate::query::{DeletionFinder, prefix};
use crate::{
    Change, ChangeFilter, DataDirectory, DeleteCause, Effect, Position, StepKind, SubtreeDeletion,
    Sum,
};

/// The maximum number of bars in the chart of changes over time.
const BARS: u64 = 96;
const MAX_ROWS: usize = 50;
/// The list of writing sessions is pruned when it has more than this many entries, at most once in
/// this many steps.
const WRITER_BATCH: usize = 10_000;
/// A top-level directory is replaced by its children in the list, if this many of them account for
/// nine tenths of its growth.
const MAIN_CHILDREN: usize = 5;

/// The growth of the directories at the top two levels. The entry of a top-level directory covers
/// its whole subtree, while that of a second-level directory covers only its descendants.
type Directories = HashMap<String, DirectoryGrowth, RandomState>;

#[derive(Default)]
struct DirectoryGrowth {
    znodes: i64,
    bytes: i64,
    /// The change in the number of znodes in each bar of the chart, for the bars in which znodes
    /// were created or deleted.
    znodes_by_bar: Vec<(usize, i64)>,
}

impl DataDirectory {
    /// Summarizes the `visible` changes up to `until` in one pass. The names of the sessions are
    /// not filled in.
    pub fn activity(
        &self,
        until: Position,
        mut visible: impl FnMut(&ZnodePath) -> bool,
    ) -> FilesActivity {
        let from = self.summary.first.time;
        let period_ms = from.millis_until(self.step(until).time);
        // Adding 1 keeps the width above zero, and makes the end of the period fall within the last
        // of at most `BARS` bars.
        let bar_ms = period_ms / BARS + 1;

        let last_bar = (period_ms / bar_ms) as usize;
        let bar_of =
            |change: &Change| ((from.millis_until(change.time) / bar_ms) as usize).min(last_bar);

        let mut bars = vec![0; last_bar + 1];
        let mut directories = Directories::default();
        let mut writers = HashMap::<SessionId, Sum, RandomState>::default();
        let mut finder = DeletionFinder::default();
        let mut omitted = 0;
        let mut pruned_at = until;
        // Growth is only counted up to the last good position, because after a gap, the earlier
        // size of a znode is unknown.
        let last_good = self.last_good().min(until);

        let filter = ChangeFilter {
            until: Some(until),
            ..ChangeFilter::default()
        };
        // The changes come newest first, so the creation of a znode is seen after all its other
        // changes.
        for change in self.changes(&filter).filter(|change| visible(&change.path)) {
            let bar = bar_of(&change);
            bars[bar] += 1;
            writers.entry(change.session).or_default().add(&change);
            if writers.len() > WRITER_BATCH && change.position.0 + WRITER_BATCH < pruned_at.0 {
                self.drop_small_writers(&mut writers, change.position, pruned_at);
                pruned_at = change.position;
            }

            let grown =
                directories_of(change.path.as_str()).filter(|_| change.position <= last_good);
            for directory in grown {
                match directories.get_mut(directory) {
                    Some(growth) => growth.add(&change, bar),
                    None => directories
                        .entry(directory.to_owned())
                        .or_default()
                        .add(&change, bar),
                }
            }
            // A directory without net growth is dropped, so that short-lived directories do not
            // fill the memory.
            if change.kind == Effect::Created
                && directories
                    .get(change.path.as_str())
                    .is_some_and(DirectoryGrowth::is_zero)
            {
                directories.remove(change.path.as_str());
            }

            // A client's delete of a znode that once had children may be the end of a recursive
            // delete, unless it is part of one that is already followed.
            if finder.visit(&change)
                && change.had_children
                && change.kind == Effect::Deleted(DeleteCause::Client)
            {
                finder.follow(&change);
            }
            if finder.complete.len() >= 4 * MAX_ROWS {
                omitted += keep_largest(&mut finder.complete);
            }
        }

        let mut deletions = finder.finish();
        omitted += keep_largest(&mut deletions);

        let mut grown = largest_growth(directories);
        self.add_own_changes(&mut grown, last_good, &mut visible, bar_of);

        let row = |(path, growth): (ZnodePath, DirectoryGrowth)| Growth {
            path,
            znodes: growth.znodes,
            bytes: growth.bytes,
            trend: growth.trend(bars.len()),
        };
        let growth = grown.into_iter().map(row).collect();

        FilesActivity {
            from,
            bar_ms,
            deletion_count: (deletions.len() + omitted) as u64,
            deletions: self.describe(deletions, visible),
            growth,
            writers: busiest(&writers),
            bars,
        }
    }

    /// Adds the changes to the listed second-level directories themselves, as opposed to their
    /// descendants. Doing that in the first pass would need an entry for each item of a queue.
    fn add_own_changes(
        &self,
        grown: &mut [(ZnodePath, DirectoryGrowth)],
        until: Position,
        mut visible: impl FnMut(&ZnodePath) -> bool,
        bar_of: impl Fn(&Change) -> usize,
    ) {
        let rows: HashMap<Vec<u8>, usize, RandomState> = grown
            .iter()
            .enumerate()
            .filter(|(_, (path, _))| path.depth() > 1 && visible(path))
            .map(|(row, (path, _))| (path.as_str().as_bytes().to_vec(), row))
            .collect();

        for change in self.changes_where(self.first(), until, |path| rows.contains_key(path)) {
            let row = rows.get(change.path.as_str().as_bytes());
            if let Some((_, growth)) = row.and_then(|row| grown.get_mut(*row)) {
                growth.add(&change, bar_of(&change));
            }
        }
    }

    /// Frees memory by dropping the totals of the sessions that began between `from` and `until`,
    /// except for those that wrote the most. The changes are read from newest to oldest, so once a
    /// session's start has been passed, its total is final.
    fn drop_small_writers(
        &self,
        writers: &mut HashMap<SessionId, Sum, RandomState>,
        from: Position,
        until: Position,
    ) {
        let starts = self
            .steps(from, until)
            .filter(|step| matches!(step.kind, StepKind::SessionCreated { .. }));
        let mut complete: Vec<_> = starts
            .filter_map(|step| writers.remove_entry(&step.session))
            .collect();

        complete.sort_by_key(|(session, sum)| (Reverse(sum.changes()), *session));
        writers.extend(complete.into_iter().take(MAX_ROWS));
    }

    /// Converts deletions to the form that the API sends, without the clients' names. To find when
    /// each subtree was largest, it reads the `visible` changes of the preceding hour.
    pub fn describe(
        &self,
        deletions: Vec<SubtreeDeletion>,
        visible: impl FnMut(&ZnodePath) -> bool,
    ) -> Vec<Deletion> {
        let peaks = self.peaks(&deletions, visible);

        let describe = |(deletion, peak): (SubtreeDeletion, _)| Deletion {
            path: deletion.path,
            session: deletion.session,
            client: None,
            before: self.step(deletion.before).moment(),
            certainty: self.certainty(deletion.before),
            first_time: self.step(Position(deletion.before.0 + 1)).time,
            last: self.step(deletion.last).moment(),
            znodes: deletion.znodes,
            peak,
        };
        deletions.into_iter().zip(peaks).map(describe).collect()
    }
}

impl DirectoryGrowth {
    fn add(&mut self, change: &Change, bar: usize) {
        self.bytes += change.bytes_grown();

        let znodes = match change.kind {
            Effect::Created => 1,
            Effect::Deleted(_) => -1,
            Effect::DataSet | Effect::AclSet => return,
        };
        self.znodes += znodes;
        match self.znodes_by_bar.last_mut() {
            Some((last, sum)) if *last == bar => *sum += znodes,
            _ => self.znodes_by_bar.push((bar, znodes)),
        }
    }

    fn is_zero(&self) -> bool {
        self.znodes == 0 && self.bytes == 0
    }

    /// Returns roughly how many bytes this growth adds to a snapshot. Besides its data, each znode
    /// counts as 100 bytes: 76 for its fixed fields, and the rest as a guess for its path.
    fn weight(&self) -> i64 {
        self.bytes + 100 * self.znodes
    }

    /// Returns the net number of added znodes at each boundary of the bars, starting with 0.
    fn trend(&self, bars: usize) -> Vec<i64> {
        let until = |end| {
            self.znodes_by_bar
                .iter()
                .filter(|(bar, _)| *bar < end)
                .map(|(_, znodes)| znodes)
                .sum()
        };
        (0..=bars).map(until).collect()
    }
}

impl From<Sum> for Total {
    fn from(sum: Sum) -> Self {
        Self {
            writes: sum.changes(),
            path: sum.path,
            session: sum.session,
            client: None,
            error: None,
            created: sum.creates,
            deleted: sum.deletes,
            bytes: sum.bytes_written,
        }
    }
}

/// Returns the keys in [`Directories`] towards which a change at this path counts.
fn directories_of(path: &str) -> impl Iterator<Item = &str> {
    let second = Some(prefix(path, 2)).filter(|second| *second != path);
    std::iter::once(prefix(path, 1)).chain(second)
}

/// Keeps only the largest deletions, and returns how many others were dropped. Deletions of a
/// single empty directory are dropped without being counted.
fn keep_largest(deletions: &mut Vec<SubtreeDeletion>) -> usize {
    deletions.retain(|deletion| deletion.znodes > 1);
    deletions.sort_by_key(|deletion| Reverse((deletion.znodes, deletion.last)));
    deletions.drain(deletions.len().min(MAX_ROWS)..).count()
}

/// Returns the subtrees that grew the most, the largest first. They do not overlap.
fn largest_growth(directories: Directories) -> Vec<(ZnodePath, DirectoryGrowth)> {
    let mut grown: Vec<_> = directories
        .into_iter()
        .filter(|(path, growth)| path != "/" && growth.weight() > 0)
        .collect();
    grown.sort_by(|a, b| (b.1.weight(), &a.0).cmp(&(a.1.weight(), &b.0)));

    let mut child_weights = HashMap::<&str, Vec<i64>>::new();
    for (path, growth) in grown.iter().filter(|(path, _)| prefix(path, 1) != path) {
        let weights = child_weights.entry(prefix(path, 1)).or_default();
        weights.push(growth.weight());
    }

    // A top-level directory gets one row if its growth is spread over many children. Otherwise, its
    // children get the rows. The weights of the children are sorted, largest first.
    let is_listed_whole = |(path, growth): &&(String, DirectoryGrowth)| {
        let children = child_weights.get(path.as_str()).into_iter().flatten();
        let main_weight: i64 = children.take(MAIN_CHILDREN).sum();
        prefix(path, 1) == path && main_weight * 10 < growth.weight() * 9
    };
    let whole: HashSet<String> = grown
        .iter()
        .filter(is_listed_whole)
        .map(|(path, _)| path.clone())
        .collect();

    let is_row = |path: &str| match prefix(path, 1) {
        top if top == path => whole.contains(top),
        top => !whole.contains(top),
    };
    let rows = grown
        .into_iter()
        .filter(|(path, _)| is_row(path))
        .take(MAX_ROWS)
        .filter_map(|(path, growth)| Some((path.parse().ok()?, growth)));
    rows.collect()
}

fn busiest(writers: &HashMap<SessionId, Sum, RandomState>) -> Vec<Total> {
    let mut sessions: Vec<_> = writers
        .iter()
        .map(|(session, sum)| (Reverse(sum.changes()), *session))
        .collect();
    sessions.sort_unstable();

    let row = |(_, session)| Total {
        session: Some(session),
        ..writers[&session].clone().into()
    };
    sessions.into_iter().take(MAX_ROWS).map(row).collect()
}
