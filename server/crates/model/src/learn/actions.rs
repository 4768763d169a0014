//! Remembers which znodes the recent actions of all consoles have created and deleted, so that an
//! action never counts as the work of a producer or a consumer.
//!
//! The source is the [`CommitMarker`] of each transaction. The mirror may show a transaction's
//! changes before its marker, but it hears the marker's name first. That marker is then *awaited*.

use std::sync::Arc;

use imbl::{OrdMap, Vector};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use super::Change;
use crate::marker::{CommitMarker, Fingerprint};

/// The longest wait for a marker. A live mirror is less far behind.
const MARKER_TIMEOUT_MS: u64 = 5_000;
const RETENTION_MS: u64 = 30_000;
const MAX_TRACES: usize = 250_000;
const MAX_AWAITED: usize = 1_000;

/// A clone costs a few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct RecentActions {
    /// The awaited markers, each with the time at which the wait began.
    awaited: OrdMap<ZnodePath, Timestamp>,
    traces: OrdMap<Trace, Option<ActionKind>>,
    /// The traces of each transaction, the oldest first.
    order: Vector<(Timestamp, Arc<[Trace]>)>,
    /// The number of added items that the mirror has not shown, by the czxid of their directory.
    /// A fast consumer takes an item before the mirror can read it.
    unseen: OrdMap<Zxid, u32>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Trace {
    Marker(ZnodePath),
    /// The czxid of all znodes that a transaction has created.
    Transaction(Zxid),
    /// This console has created the znode, perhaps without a marker.
    Created(ZnodePath),
    Deleted(Fingerprint),
}

impl RecentActions {
    pub(crate) fn await_marker(&mut self, path: ZnodePath, at: Timestamp) {
        self.stop_waiting(at);

        let is_known = self.traces.contains_key(&Trace::Marker(path.clone()));
        if !is_known && self.awaited.len() < MAX_AWAITED {
            self.awaited.entry(path).or_insert(at);
        }
    }

    /// Returns the time from which changes may belong to a marker that has not been read.
    pub(crate) fn awaited_since(&self) -> Option<Timestamp> {
        self.awaited.values().min().copied()
    }

    /// Notes the end of a transaction of this console. `commit` has its marker and the created
    /// znodes, unless it has failed.
    pub(crate) fn end_own(
        &mut self,
        path: &ZnodePath,
        commit: Option<(&CommitMarker, &[ZnodePath])>,
        at: Timestamp,
    ) {
        self.awaited.remove(path);
        if let Some((marker, created)) = commit {
            let traces = created.iter().cloned().map(Trace::Created);
            self.add(path, Some(marker), traces.collect(), at);
        }
    }

    /// Reads the markers that a change has created.
    pub(super) fn read_markers(&mut self, change: &Change<'_>) {
        let paths = change.differences.iter().map(|difference| &difference.path);
        for path in paths.filter(|path| CommitMarker::is_at(path)) {
            self.awaited.remove(path);

            let znode = change.tree.get(path);
            let Some(znode) = znode.filter(|it| CommitMarker::is_committed(it.data())) else {
                continue;
            };
            let marker = CommitMarker::decode(znode.data());
            let traces = vec![Trace::Transaction(znode.stat().czxid)];
            self.add(path, marker.as_ref(), traces, change.at);
        }
    }

    pub(crate) fn has_created(&self, path: &ZnodePath, czxid: Zxid) -> bool {
        self.traces.contains_key(&Trace::Transaction(czxid))
            || self.traces.contains_key(&Trace::Created(path.clone()))
    }

    pub(crate) fn deleted_by(&self, path: &ZnodePath, czxid: Zxid) -> Option<ActionKind> {
        if self.traces.is_empty() {
            return None;
        }
        let trace = Trace::Deleted(Fingerprint::of(path, czxid));
        *self.traces.get(&trace)?
    }

    /// Accounts for up to `count` of the items that actions have added to a directory, and returns
    /// their number.
    pub(super) fn take_unseen(&mut self, directory: Zxid, count: u32) -> u32 {
        let Some(unseen) = self.unseen.get_mut(&directory) else {
            return 0;
        };
        let taken = count.min(*unseen);
        *unseen -= taken;
        taken
    }

    /// Call this only while the mirror is live. Otherwise it may have yet to show the changes.
    pub(super) fn forget_old(&mut self, now: Timestamp) {
        self.stop_waiting(now);

        while (self.order.front()).is_some_and(|(at, _)| at.millis_until(now) > RETENTION_MS) {
            self.forget_first();
        }
    }

    fn stop_waiting(&mut self, now: Timestamp) {
        let is_late = |since: Timestamp| since.millis_until(now) > MARKER_TIMEOUT_MS;
        if self.awaited_since().is_some_and(is_late) {
            let awaited = std::mem::take(&mut self.awaited).into_iter();
            self.awaited = awaited.filter(|(_, since)| !is_late(*since)).collect();
        }
    }

    /// Adds a transaction. This console reports its own twice: directly, and through the mirror.
    fn add(
        &mut self,
        path: &ZnodePath,
        marker: Option<&CommitMarker>,
        mut traces: Vec<Trace>,
        at: Timestamp,
    ) {
        let name = Trace::Marker(path.clone());
        if let Some(marker) = marker.filter(|_| !self.traces.contains_key(&name)) {
            traces.push(name);
            traces.extend(marker.deleted.iter().copied().map(Trace::Deleted));
            for (directory, count) in &marker.added {
                let unseen = self.unseen.entry(*directory).or_insert(0);
                *unseen = unseen.saturating_add(u32::from(*count));
            }
        }

        for trace in &traces {
            self.traces
                .insert(trace.clone(), marker.map(|it| it.action));
        }
        self.order.push_back((at, traces.into()));
        while self.traces.len().max(self.order.len()) > MAX_TRACES {
            self.forget_first();
        }
    }

    fn forget_first(&mut self) {
        if let Some((_, traces)) = self.order.pop_front() {
            for trace in traces.iter() {
                self.traces.remove(trace);
            }
        }
        if self.order.is_empty() {
            self.unseen.clear();
        }
    }
}

/// Whether a job has deleted markers during a gap in the mirror. The mirror cannot tell then who
/// has added and removed the items of that gap.
pub(super) fn has_missed_markers(change: &Change<'_>) -> bool {
    let Ok(directory) = ZnodePath::parse(CommitMarker::DIRECTORY) else {
        return false;
    };
    let Some(new) = change.tree.get(&directory).filter(|_| !change.is_complete) else {
        return false;
    };

    let old = change.old_tree.get(&directory);
    let created_before = old.map_or(0, |old| old.stat().children_created());
    let created = new.stat().children_created().saturating_sub(created_before);
    let is_new = |name: &str| old.is_none_or(|old| old.child(name).is_none());
    new.children().filter(|(name, _)| is_new(name)).count() < created as usize
}
