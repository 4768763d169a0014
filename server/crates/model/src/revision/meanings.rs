//! Works out what watch events mean, by comparing the revisions before and after the mirror read
//! their changes.
//!
//! An event has only a kind and a path, and one revision can contain many changes. So a meaning
//! states only the facts that are true whatever the unread states in between looked like.
//!
//! A *meaning* describes a change in terms of locks and queues, for example that a client has
//! released a lock and which client holds it now.

mod line;
mod value;

use std::collections::{BTreeMap, HashMap, HashSet};

use zooscope_protocol::history::event::Meaning;
use zooscope_protocol::{ClusterStatus, Event, EventKind, Timestamp, ZnodePath, Zxid};

use self::line::Line;
use super::Revision;
use crate::tree::{Difference, Znode};

/// If a revision has more changes than this, none gets a meaning. The changes would push each other
/// out of the event list anyway, and would use much memory until then.
const MAX_DIFFERENCES: usize = 10_000;

/// The meanings and the extra entries that a revision adds to the list of events.
#[derive(Debug, Default)]
pub struct Meanings {
    /// The meanings of events, each with its event number. An event is missing here if the mirror
    /// has not read its change yet.
    pub of_events: Vec<(u64, Meaning)>,
    /// The changes for which ZooKeeper sends no event. These are the changes of unreadable znodes,
    /// or all changes if there is no recursive watch. Their real order is unknown, so deletions
    /// come first.
    pub unannounced: Vec<(EventKind, ZnodePath, Meaning)>,
    /// Whether `unannounced` may be incomplete, because there were too many changes.
    pub has_skipped: bool,
}

struct Change<'a> {
    /// The number of the change's event. `None` if there was no event.
    seq: Option<u64>,
    kind: EventKind,
    path: &'a ZnodePath,
    at: Timestamp,
    /// The znode that the change deleted or overwrote, if the mirror had read it.
    old: Option<&'a Znode>,
    /// The znode that the change created or wrote, if the mirror has read it.
    new: Option<&'a Znode>,
}

/// The znode at one path, in the old and in the new revision.
#[derive(Clone, Copy)]
struct Versions<'a> {
    old: Option<&'a Znode>,
    new: Option<&'a Znode>,
}

impl Meanings {
    /// Finds the meanings of the changes between two revisions.
    ///
    /// `events` are the znode events in their order, starting with the oldest one that has no
    /// meaning yet. `differences` are the differences between the two trees. Linear in the length
    /// of both.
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
        // This map keeps the last entry for each path, so reversing makes it keep the first
        // deletion.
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
                // Only changes for which ZooKeeper sends no event are added. Any other change
                // without an event number did have an event, but that event could not wait for its
                // meaning any longer, and is already listed.
                let path = change.path.clone();
                meanings.unannounced.push((change.kind, path, meaning));
            }
        }
        meanings
    }
}

/// Returns the directories whose changes the mirror has applied out of order: the new revision
/// lacks an earlier change, or the previous revision already had a later one.
///
/// This is common, because the mirror applies a deletion at once, but must first read a new znode.
fn directories_out_of_turn(
    shown: &BTreeMap<ZnodePath, Vec<&Change<'_>>>,
    events: &[Event],
) -> HashSet<ZnodePath> {
    let out_of_turn = |event: &Event| {
        let directory = event.path.as_ref()?.parent()?;
        let changes = shown.get(&directory)?;
        // Only an event that is not among this revision's changes matters here. If it has no
        // meaning yet, the mirror has not applied it, so no later change should be shown. If it has
        // a meaning, an earlier revision has applied it, so no earlier change should be new.
        let place = changes.binary_search_by_key(&Some(event.seq), |change| change.seq);

        let earlier_changes = place.err()?;
        let is_out_of_turn = match event.meaning {
            None => earlier_changes < changes.len(),
            Some(_) => earlier_changes > 0,
        };
        is_out_of_turn.then_some(directory)
    };

    // An exchange is a creation or a deletion, as opposed to a write.
    let is_exchange =
        |event: &&Event| matches!(event.kind, EventKind::Created | EventKind::Deleted);
    let exchanges = events.iter().filter(is_exchange);
    exchanges.filter_map(out_of_turn).collect()
}

impl Change<'_> {
    /// Returns the time of the change. `None` if there was no event, because the mirror may have
    /// found the change much later.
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

    /// Whether the old and the new version are the same znode. If the znode has become unreadable
    /// or readable again, there is no creation zxid to compare, and it is assumed to be the same.
    fn is_same_znode(self) -> bool {
        self.old.zip(self.new).is_some_and(|(old, new)| {
            let (old, new) = (old.stat(), new.stat());
            old.is_known() != new.is_known() || old.creation() == new.creation()
        })
    }

    /// Returns the changes for those events of a path that the new tree already reflects.
    fn shown_events(
        self,
        path: &'a ZnodePath,
        events: &[&Event],
        after: &Revision,
    ) -> Vec<Change<'a>> {
        let events = &events[..self.shown_count(path, events, after)];
        let is_write = |event: &&Event| event.kind == EventKind::DataChanged;
        // An exchange is a creation or a deletion. The znode may have been replaced several times,
        // and the mirror has read only the two ends: the old znode belongs to the first exchange,
        // and the new one to the last exchange and to a final write. The events in between get no
        // znode.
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

    /// Returns how many of a path's events, counted from the oldest, the new tree already reflects.
    fn shown_count(self, path: &ZnodePath, events: &[&Event], after: &Revision) -> usize {
        if let Some(stat) = self.new.map(Znode::stat) {
            let is_shown = |event: &&&Event| !stat.is_known() || event.is_included_in(stat.mzxid);
            return events.iter().take_while(is_shown).count();
        }

        // The znode is not in the new tree, so the events count up to the last deletion that the
        // tree reflects. The first deletion of a mirrored znode always counts. The deletion of a
        // znode that the mirror never had shows only in the stat of its parent.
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

    /// Derives the changes of a path that has no events. A znode that enters or leaves the mirror
    /// only because the ACL of an ancestor changed has no change.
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
