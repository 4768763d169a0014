//! Finds what watch events mean, from the two revisions between which the mirror has read their changes.
//!
//! An event has only a kind and a path, and a revision can contain many changes. So a meaning has only those facts that hold however
//! the unread states in between have looked.

mod line;
mod value;

use std::collections::{BTreeMap, HashMap, HashSet};

use zooscope_protocol::history::event::Meaning;
use zooscope_protocol::{ClusterStatus, Event, EventKind, Timestamp, ZnodePath, Zxid};

use self::line::Line;
use super::Revision;
use crate::tree::{Difference, Znode};

/// More changes at once get no meanings. They would displace each other from the list, and take much memory meanwhile.
const MAX_DIFFERENCES: usize = 10_000;

/// What a revision adds to the list of events.
#[derive(Debug, Default)]
pub struct Meanings {
    /// By event number. The events that are missing here still wait for the mirror.
    pub of_events: Vec<(u64, Meaning)>,
    /// The changes for which ZooKeeper sends no event: those of private znodes, and all if there is no recursive watch. Their order
    /// is unknown, so deletions come first.
    pub unannounced: Vec<(EventKind, ZnodePath, Meaning)>,
    /// Whether such changes may be missing, because there were too many.
    pub has_skipped: bool,
}

struct Change<'a> {
    /// `None` if there is no event.
    seq: Option<u64>,
    kind: EventKind,
    path: &'a ZnodePath,
    at: Timestamp,
    /// What the change has deleted or overwritten, if the mirror had read that.
    old: Option<&'a Znode>,
    /// What it has created or written, if the mirror has read that.
    new: Option<&'a Znode>,
}

/// The znode at one path in both revisions.
#[derive(Clone, Copy)]
struct Versions<'a> {
    old: Option<&'a Znode>,
    new: Option<&'a Znode>,
}

impl Meanings {
    /// `events` are the changes of znodes from the first one without a meaning on, the oldest first. `differences` are those between
    /// the two trees. Linear in both.
    pub fn between(
        before: &Revision,
        after: &Revision,
        differences: &[Difference],
        events: &[Event],
    ) -> Self {
        let is_live = |revision: &Revision| revision.info.status == ClusterStatus::Live;
        let is_following = is_live(before) && is_live(after);

        if differences.len() > MAX_DIFFERENCES {
            let lacks_events = after.info.fallback.is_some() || after.info.has_private_znodes;
            return Self {
                has_skipped: is_following && lacks_events,
                ..Self::default()
            };
        }

        let mut pending: HashMap<&ZnodePath, Vec<&Event>> = HashMap::new();
        for event in events.iter().filter(|event| event.meaning.is_none()) {
            if let Some(path) = &event.path {
                pending.entry(path).or_default().push(event);
            }
        }

        let mut changes = Vec::new();
        for Difference { path, .. } in differences {
            let versions = || Versions::at(path, before, after);
            match pending.remove(path) {
                Some(events) => changes.extend(versions().shown_events(path, &events, after)),
                None if is_following => changes.extend(versions().changes(path, before, after)),
                None => {}
            }
        }

        // A znode that has come and gone is in neither tree.
        for (path, events) in pending {
            if events.iter().any(|event| event.kind == EventKind::Deleted) {
                let versions = Versions::at(path, before, after);
                changes.extend(versions.shown_events(path, &events, after));
            }
        }

        changes.sort_by_key(Change::order);
        Self::of_changes(&changes, before, after, events)
    }

    fn of_changes(
        changes: &[Change<'_>],
        before: &Revision,
        after: &Revision,
        events: &[Event],
    ) -> Self {
        let mut by_directory: BTreeMap<ZnodePath, Vec<&Change<'_>>> = BTreeMap::new();
        for change in changes {
            let directory = change.path.parent().unwrap_or_else(ZnodePath::root);
            by_directory.entry(directory).or_default().push(change);
        }

        let deletions = events
            .iter()
            .filter(|event| event.kind == EventKind::Deleted && event.meaning.is_none());
        let deletions = deletions.filter_map(|event| Some((event.path.as_ref()?, event.seq)));
        let deleted = deletions.rev().collect();

        let out_of_turn = directories_out_of_turn(&by_directory, events);

        let mut found = Vec::with_capacity(changes.len());
        for (directory, changes) in &by_directory {
            let is_out_of_turn = out_of_turn.contains(directory);
            let line = Line::new(directory, changes, before, after, &deleted, is_out_of_turn);
            found.extend(changes.iter().zip(line.meanings()));
        }
        found.sort_by_key(|(change, _)| change.order());

        let mut meanings = Self::default();
        for (change, meaning) in found {
            if let Some(seq) = change.seq {
                meanings.of_events.push((seq, meaning));
            } else if after.info.fallback.is_some() || change.is_private() {
                // The events of other znodes are listed already: they could wait no longer.
                let path = change.path.clone();
                meanings.unannounced.push((change.kind, path, meaning));
            }
        }
        meanings
    }
}

/// The directories in which a revision shows a change, but lacks an earlier one, or in which the revision before had a later one.
/// That is common: the mirror applies a deletion at once, but has to read a new znode.
fn directories_out_of_turn(
    shown: &BTreeMap<ZnodePath, Vec<&Change<'_>>>,
    events: &[Event],
) -> HashSet<ZnodePath> {
    let out_of_turn = |event: &Event| {
        let directory = event.path.as_ref()?.parent()?;
        let changes = shown.get(&directory)?;
        let place = changes.binary_search_by_key(&Some(event.seq), |change| change.seq);

        let earlier_changes = place.err()?;
        let is_out_of_turn = match event.meaning {
            None => earlier_changes < changes.len(),
            Some(_) => earlier_changes > 0,
        };
        is_out_of_turn.then_some(directory)
    };

    let is_exchange =
        |event: &&Event| matches!(event.kind, EventKind::Created | EventKind::Deleted);
    let exchanges = events.iter().filter(is_exchange);
    exchanges.filter_map(out_of_turn).collect()
}

impl Change<'_> {
    /// `None` without an event, because the mirror may have found the change much later.
    fn time(&self) -> Option<Timestamp> {
        self.seq.map(|_| self.at)
    }

    fn znode(&self) -> Option<&Znode> {
        self.new.or(self.old)
    }

    fn is_private(&self) -> bool {
        self.znode().is_some_and(|znode| !znode.readable())
    }

    fn order(&self) -> (Option<u64>, bool, Option<Zxid>) {
        let czxid = self.znode().map(|znode| znode.stat().czxid);
        (self.seq, self.kind != EventKind::Deleted, czxid)
    }
}

impl<'a> Versions<'a> {
    fn at(path: &ZnodePath, before: &'a Revision, after: &'a Revision) -> Self {
        Self {
            old: before.tree.get(path),
            new: after.tree.get(path),
        }
    }

    /// Whether both are one znode. One that has become private, or readable again, has no creation to compare.
    fn is_same_znode(self) -> bool {
        self.old.zip(self.new).is_some_and(|(old, new)| {
            let (old, new) = (old.stat(), new.stat());
            old.is_known() != new.is_known() || old.creation() == new.creation()
        })
    }

    /// The first events of the path: those whose changes the new tree includes.
    fn shown_events(
        self,
        path: &'a ZnodePath,
        events: &[&Event],
        after: &Revision,
    ) -> Vec<Change<'a>> {
        let events = &events[..self.shown_count(path, events, after)];
        let is_write = |event: &&Event| event.kind == EventKind::DataChanged;
        let first_exchange = events.iter().position(|event| !is_write(event));
        let last_exchange = events.iter().rposition(|event| !is_write(event));
        let is_same = self.is_same_znode();

        let change = |(index, event): (usize, &&Event)| {
            let (old, new) = match event.kind {
                EventKind::Deleted if first_exchange == Some(index) && !is_same => (self.old, None),
                EventKind::Created if last_exchange == Some(index) && !is_same => (None, self.new),
                EventKind::DataChanged if index + 1 == events.len() => {
                    (self.old.filter(|_| is_same), self.new)
                }
                _ => (None, None),
            };

            Change {
                seq: Some(event.seq),
                kind: event.kind,
                path,
                at: event.at,
                old,
                new,
            }
        };
        events.iter().enumerate().map(change).collect()
    }

    fn shown_count(self, path: &ZnodePath, events: &[&Event], after: &Revision) -> usize {
        if let Some(stat) = self.new.map(Znode::stat) {
            let is_shown = |event: &&&Event| !stat.is_known() || event.is_included_in(stat.mzxid);
            return events.iter().take_while(is_shown).count();
        }

        // The deletion of a znode that the mirror never had shows only in the stat of its parent.
        let parent = path.parent().and_then(|parent| after.tree.get(&parent));
        let mut was_mirrored = self.old.is_some();
        let mut count = 0;
        for (index, event) in events.iter().enumerate() {
            if event.kind == EventKind::Deleted
                && (std::mem::take(&mut was_mirrored)
                    || parent.is_none_or(|parent| event.is_included_in(parent.stat().pzxid)))
            {
                count = index + 1;
            }
        }
        count
    }

    /// For a path without events. A znode that enters or leaves the mirror with the ACL of an ancestor has not changed.
    fn changes(self, path: &'a ZnodePath, before: &Revision, after: &Revision) -> Vec<Change<'a>> {
        let change = |kind, old, new| Change {
            seq: None,
            kind,
            path,
            at: after.at,
            old,
            new,
        };
        let deletion = change(EventKind::Deleted, self.old, None);
        let creation = change(EventKind::Created, None, self.new);

        match (self.old, self.new) {
            (Some(old), Some(new)) if self.is_same_znode() => {
                let is_written =
                    old.readable() && new.readable() && old.stat().version != new.stat().version;
                let write = change(EventKind::DataChanged, self.old, self.new);
                Vec::from_iter(is_written.then_some(write))
            }
            (Some(_), Some(_)) => vec![deletion, creation],
            (Some(_), None) if after.tree.lacks(path) => vec![deletion],
            (None, Some(_)) if before.tree.lacks(path) => vec![creation],
            _ => Vec::new(),
        }
    }
}
