//! Checks the mirror's guarantees against all states that the simulated server has had.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::{Revision, Tree, Znode};
use zooscope_protocol::ZnodePath;

use super::schedule::member_number;
use super::server::{Node, Server};

type Nodes = BTreeMap<ZnodePath, Node>;

/// The server's tree after each transaction.
#[derive(Debug, Default)]
pub(super) struct History(Vec<(Instant, Nodes)>);

#[derive(Debug, thiserror::Error)]
pub(super) enum Violation {
    #[error("never equal: the mirror still differs from the server at {0}")]
    NeverEqual(ZnodePath),
    #[error("never live: the mirror stays stale after the last write")]
    NeverLive,
    #[error("wrong holder: {0} is shown as the holder, but never was")]
    WrongHolder(ZnodePath),
    #[error("wrong age: {0} has not held its lock within the stated {1:?}")]
    OldHolder(ZnodePath, Duration),
    #[error("wrong age: {0} is missing, although it is older than the stated {1:?}")]
    MissingMember(ZnodePath, Duration),
    #[error("lost write: after a refresh, {0} is older than that refresh")]
    LostWrite(ZnodePath),
    #[error("large reply: {0} reads have a reply of {1} bytes")]
    LargeReply(usize, usize),
    #[error("large reply: listings with {0} names share a reply")]
    ManyNames(usize),
    #[error("large replies: {0} bytes are in flight")]
    ManyBytesInFlight(usize),
}

impl History {
    pub(super) fn record(&mut self, server: &Server) {
        self.0.push((Instant::now(), server.nodes.clone()));
    }

    /// Returns the index of the server's current state.
    pub(super) fn newest(&self) -> usize {
        self.0.len() - 1
    }

    fn since(&self, state: usize) -> impl DoubleEndedIterator<Item = &Nodes> + Clone {
        self.0[state..].iter().map(|(_, nodes)| nodes)
    }

    fn within(&self, age: Duration) -> impl DoubleEndedIterator<Item = &Nodes> + Clone {
        let later = self.0.partition_point(|(at, _)| at.elapsed() > age);
        self.since(later.saturating_sub(1))
    }

    pub(super) fn was_private(&self, path: &ZnodePath, age: Duration) -> bool {
        self.within(age)
            .any(|nodes| nodes.get(path).is_some_and(|node| node.is_private))
    }

    /// Finds a znode at or below `top` whose state in the tree matches none of the server's states
    /// from index `state` on. The children of a znode that was private are allowed to be missing.
    pub(super) fn find_outdated(
        &self,
        tree: &Tree,
        top: &ZnodePath,
        state: usize,
    ) -> Option<ZnodePath> {
        let shown = tree.get(top);
        let mut versions = self.since(state).map(|nodes| nodes.get(top));
        let is_right = |node: Option<&Node>| match (shown, node) {
            (Some(znode), Some(node)) => is_equal(znode, node, state == self.newest()),
            (None, None) => true,
            _ => false,
        };

        // A znode that one multi has deleted and created again was missing in between, so the tree
        // may lack it.
        let first = self.0[state].1.get(top);
        let is_replaced = |node: Option<&Node>| {
            node.map(|node| node.stat.czxid) != first.map(|node| node.stat.czxid)
        };
        if !versions
            .clone()
            .any(|node| is_right(node) || shown.is_none() && is_replaced(node))
        {
            return Some(top.clone());
        }

        let mut children: Vec<_> = shown?
            .children()
            .map(|(name, _)| top.child(name).unwrap())
            .collect();
        if versions.all(|node| node.is_some_and(|node| !node.is_private)) {
            children.extend(
                first?
                    .children
                    .iter()
                    .filter(|child| tree.get(child).is_none())
                    .cloned(),
            );
        }
        children
            .iter()
            .find_map(|child| self.find_outdated(tree, child, state))
    }

    /// Checks a lock of a live revision against the age that the mirror states.
    pub(super) fn check_lock(
        &self,
        revision: &Revision,
        lock: &ZnodePath,
        age: Duration,
    ) -> Result<(), Violation> {
        let Some(directory) = revision.tree.get(lock).filter(|znode| znode.readable()) else {
            return Ok(());
        };

        if let Some((name, shown)) = directory
            .children()
            .min_by_key(|(name, _)| member_number(name))
        {
            let path = lock.child(name).unwrap();
            let holds = |nodes: &Nodes| {
                holder(nodes, lock) == Some(&path)
                    && (!shown.readable() || nodes[&path].stat.czxid == shown.stat().czxid)
            };

            if !self.since(0).rev().any(holds) {
                return Err(Violation::WrongHolder(path));
            }
            if !self.within(age).rev().any(holds) {
                return Err(Violation::OldHolder(path, age));
            }
        }

        let present = &self.0[self.newest()].1;
        let members = present
            .get(lock)
            .into_iter()
            .flat_map(|node| &node.children);
        for member in members.filter(|member| directory.child(member.name()).is_none()) {
            let czxid = |nodes: &Nodes| nodes.get(member).map(|node| node.stat.czxid);
            let is_old = self.within(age).all(|nodes| czxid(nodes) == czxid(present));

            if is_old
                && !self.was_private(lock, age)
                && revision.coordination_paths().contains(lock)
            {
                return Err(Violation::MissingMember(member.clone(), age));
            }
        }
        Ok(())
    }
}

fn holder<'a>(nodes: &'a Nodes, lock: &ZnodePath) -> Option<&'a ZnodePath> {
    let members = nodes.get(lock)?.children.iter();
    members.min_by_key(|member| member_number(member.name()))
}

/// Returns whether a mirrored znode matches the server's. The whole stat is compared only if
/// `is_at_rest`, because during writes the counts of children may be from another moment than the
/// data.
fn is_equal(znode: &Znode, node: &Node, is_at_rest: bool) -> bool {
    if node.is_private || !znode.readable() {
        return node.is_private != znode.readable();
    }

    let (shown, real) = (znode.stat(), node.stat);
    let has_same_value =
        (shown.mzxid, shown.aversion) == (real.mzxid, real.aversion) && znode.data() == node.data;
    has_same_value && (!is_at_rest || shown == real)
}
