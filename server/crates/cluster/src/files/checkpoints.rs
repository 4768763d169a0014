//! Keeps checkpoints of the first replay, so that any moment can be replayed from a nearby state.
//! Both the number of checkpoints and the memory of their trees are limited.

use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_model::{Revision, Tree, diff};
use zooscope_replay::Position;

use super::replay::ReplayState;
use super::timeline::{Files, Timeline};

/// The maximum number of checkpoints. With 100 busy locks and 100 busy queues, each takes about 1
/// MiB. With fewer checkpoints, showing a moment takes longer.
const MAX_CHECKPOINTS: usize = if cfg!(test) { 8 } else { 128 };
const MAX_TREE_BYTES: usize = if cfg!(test) { 10_000 } else { 96 * 1024 * 1024 };
/// The estimated memory of a changed znode without its data, including its share of the parent's
/// copied map of children.
const ZNODE_BYTES: usize = 400;

#[derive(Debug)]
pub(super) struct Checkpoints {
    /// A revision without a tree, which provides the cluster's settings.
    empty: Arc<Revision>,
    all: Vec<Checkpoint>,
    offered: usize,
    /// Only every `stride`-th state that is offered becomes a checkpoint.
    stride: usize,
    /// The tree that was rebuilt most recently because no checkpoint had it.
    rebuilt: Mutex<Option<(Position, Tree)>>,
}

#[derive(Debug)]
struct Checkpoint {
    /// The state of the replay, with an empty tree in place of the real one.
    state: ReplayState,
    /// The tree, or `None` if it was dropped to save memory. The oldest checkpoints lose their
    /// trees first.
    tree: Option<Tree>,
    /// The memory of the znodes that this tree does not share with the next checkpoint's tree. It
    /// is `None` until measured.
    own_bytes: Option<usize>,
}

impl Checkpoints {
    pub(super) fn new(empty: Arc<Revision>) -> Self {
        Self {
            empty,
            all: Vec::new(),
            offered: 0,
            stride: 1,
            rebuilt: Mutex::default(),
        }
    }

    /// Keeps the state if a checkpoint is due. When there are too many, every other one is dropped.
    pub(super) fn offer(&mut self, state: &ReplayState) {
        self.offered += 1;
        if !(self.offered - 1).is_multiple_of(self.stride) {
            return;
        }

        self.all.push(Checkpoint {
            state: with_tree(state, Tree::default()),
            tree: Some(state.revision.tree.clone()),
            own_bytes: None,
        });

        if self.all.len() > MAX_CHECKPOINTS {
            let kept = std::mem::take(&mut self.all).into_iter().step_by(2);
            self.all = kept
                .map(|kept| Checkpoint {
                    own_bytes: None,
                    ..kept
                })
                .collect();
            self.stride *= 2;
        }
        self.drop_old_trees();
    }

    /// Returns the state of the last checkpoint at or before a position. If there is none, it
    /// returns a new state that starts a little before the position.
    pub(super) fn before(&self, timeline: &Timeline, position: Position) -> ReplayState {
        let count = self
            .all
            .partition_point(|checkpoint| checkpoint.state.position <= position);
        if let Some(Checkpoint { state, tree, .. }) = self.all[..count].last() {
            let tree = tree
                .clone()
                .unwrap_or_else(|| self.rebuild_tree(timeline, state.position));
            return with_tree(state, tree);
        }

        let start = timeline
            .directory
            .go_back(position, Files::RECENT_TRANSACTIONS as usize)
            .max(timeline.first)
            .min(position);
        ReplayState::first(
            timeline,
            &self.empty,
            start,
            self.rebuild_tree(timeline, start),
        )
    }

    /// Adds up the memory of the trees from the newest to the oldest, and drops all trees from the
    /// one that exceeds [`MAX_TREE_BYTES`]. Each tree counts only with the znodes that it does not
    /// share with the next newer one.
    fn drop_old_trees(&mut self) {
        let mut next: Option<Tree> = None;
        let mut total = 0;

        for checkpoint in self.all.iter_mut().rev() {
            if let Some((tree, next)) = checkpoint.tree.as_ref().zip(next) {
                total += *checkpoint
                    .own_bytes
                    .get_or_insert_with(|| unshared_bytes(tree, &next));
            }
            checkpoint.tree.take_if(|_| total > MAX_TREE_BYTES);
            next = checkpoint.tree.clone();
        }
    }

    /// Rebuilds the tree at a position from the nearest available tree. Only one tree is rebuilt at
    /// a time, so the other requests of a page can reuse it and memory stays limited.
    fn rebuild_tree(&self, timeline: &Timeline, position: Position) -> Tree {
        let mut rebuilt = self.rebuilt.lock();
        // There are two trees to start from: the oldest one that a checkpoint still has, and the
        // one that was rebuilt last.
        let kept = self
            .all
            .iter()
            .find_map(|checkpoint| Some((checkpoint.state.position, checkpoint.tree.clone()?)));
        let nearest = kept
            .into_iter()
            .chain(rebuilt.take())
            .min_by_key(|(other, _)| other.0.abs_diff(position.0));

        let tree = match nearest {
            Some((from, tree)) => timeline.move_tree(tree, from, position),
            None => timeline.whole_tree(position, &timeline.similar),
        };
        *rebuilt = Some((position, tree.clone()));
        tree
    }
}

fn with_tree(state: &ReplayState, tree: Tree) -> ReplayState {
    let mut state = state.clone();
    state.revision = Arc::new(state.revision.with_tree_swapped(tree));
    state
}

fn unshared_bytes(tree: &Tree, next: &Tree) -> usize {
    let replaced = diff(tree, next)
        .into_iter()
        .filter_map(|difference| tree.get(&difference.path));
    replaced.map(|znode| ZNODE_BYTES + znode.data().len()).sum()
}
