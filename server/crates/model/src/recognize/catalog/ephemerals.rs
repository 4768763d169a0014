//! The ephemeral znodes, by session and by name.

use std::cmp::Ordering;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use super::count;
use crate::tree::{Tree, Znode};

/// An index of the ephemeral znodes by their session and by their name. A clone costs a few
/// pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct EphemeralIndex {
    znodes: OrdSet<(SessionId, Timestamp, ZnodePath)>,
    counts: OrdMap<SessionId, u32>,
    by_name: OrdSet<ByName>,
}

/// A path that is sorted by its name first. Among equal names, the child of the root is the lowest.
#[derive(Debug, Clone, PartialEq, Eq)]
struct ByName(ZnodePath);

impl ByName {
    fn key(&self) -> (&str, usize, &str) {
        let path = self.0.as_str();
        (self.0.name(), path.len(), path)
    }
}

impl Ord for ByName {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for ByName {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl EphemeralIndex {
    /// Adds a znode if it is ephemeral.
    pub(super) fn add(&mut self, path: &ZnodePath, znode: &Znode) {
        let Some(session) = znode.stat().owner() else {
            return;
        };

        if self
            .znodes
            .insert((session, znode.stat().ctime, path.clone()))
            .is_none()
        {
            count(&mut self.counts, &session, true);
            self.by_name.insert(ByName(path.clone()));
        }
    }

    fn remove(&mut self, path: &ZnodePath, znode: &Znode) {
        let Some(session) = znode.stat().owner() else {
            return;
        };

        if self
            .znodes
            .remove(&(session, znode.stat().ctime, path.clone()))
            .is_some()
        {
            count(&mut self.counts, &session, false);
            self.by_name.remove(&ByName(path.clone()));
        }
    }

    pub(super) fn update(&mut self, path: &ZnodePath, before: &Tree, after: &Tree) {
        let key = |znode: &Znode| (znode.stat().owner(), znode.stat().ctime);
        let old = before.get(path);
        let new = after.get(path);
        if old.map(key) == new.map(key) {
            return;
        }

        if let Some(old) = old {
            self.remove(path, old);
        }
        if let Some(new) = new {
            self.add(path, new);
        }
    }

    pub(crate) fn sessions(&self) -> impl Iterator<Item = SessionId> {
        self.counts.keys().copied()
    }

    /// Returns the sessions that own a different number of znodes than in `earlier`.
    pub(crate) fn changed_sessions(&self, earlier: &Self) -> impl Iterator<Item = SessionId> {
        let changes = earlier.counts.diff(&self.counts);
        changes.map(|change| match change {
            DiffItem::Add(session, _)
            | DiffItem::Remove(session, _)
            | DiffItem::Update {
                new: (session, _), ..
            } => *session,
        })
    }

    pub(crate) fn paths(&self) -> impl Iterator<Item = &ZnodePath> {
        self.znodes.iter().map(|(.., path)| path)
    }

    /// The ephemeral znodes with this name, in any directory.
    pub(crate) fn named(&self, name: &str) -> impl Iterator<Item = &ZnodePath> {
        let lowest = ZnodePath::root().child(name).ok().map(ByName);
        let paths = lowest.into_iter().flat_map(|it| self.by_name.range(it..));
        paths
            .map(|ByName(path)| path)
            .take_while(move |path| path.name() == name)
    }

    pub(crate) fn total(&self) -> usize {
        self.znodes.len()
    }

    pub(crate) fn count(&self, session: SessionId) -> u32 {
        self.counts.get(&session).copied().unwrap_or(0)
    }

    /// The ephemeral znodes of a session with the time of their creation, the oldest first.
    pub(crate) fn owned_by(
        &self,
        session: SessionId,
    ) -> impl Iterator<Item = (Timestamp, &ZnodePath)> {
        let lower_bound = (session, Timestamp(i64::MIN), ZnodePath::root());
        let own = self
            .znodes
            .range(lower_bound..)
            .take_while(move |(owner, ..)| *owner == session);
        own.map(|(_, created, path)| (*created, path))
    }
}
