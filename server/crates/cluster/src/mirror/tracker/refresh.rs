//! Brings a part of the tree up to date for a waiting caller.
//!
//! A refresh marks the znodes that differ as dirty, and then waits until the backlog has processed
//! them, including any listings and new children that follow from them.

use std::ops::ControlFlow;

use tokio::time::Instant;
use zooscope_model::Tree;
use zooscope_protocol::ZnodePath;

use super::backlog::Backlog;
use super::checks::Checks;
use super::messages::{Goal, Lane, Output, RefreshId, Request};
use super::pass::next_directory;
use super::step::Step;

/// From this size on, a refresh skips the leaves of a subtree and relies on the recursive watch.
/// That watch misses only a leaf's new ACL and its first private children.
const MAX_VERIFIED_ZNODES: u64 = 10_000;

#[derive(Debug)]
pub(super) struct Refresh {
    id: RefreshId,
    goal: Goal,
    stage: Stage,
}

#[derive(Debug)]
enum Stage {
    /// The refresh compares the znodes of its goal with the tree. The cursor is `None` when there
    /// are no more.
    Checking(Option<Cursor>),
    /// The refresh waits until the changes that were noticed by this time have been applied.
    Waiting(Instant),
    /// Large directories normally pause between two listings. The refresh has ended these pauses
    /// within its goal, and now waits for the listings.
    WaitingForListings(Instant),
}

/// The next znode to check.
#[derive(Debug)]
struct Cursor {
    /// The index of the current subtree in the goal.
    subtree: usize,
    top: ZnodePath,
    path: ZnodePath,
    with_leaves: bool,
}

impl Refresh {
    pub(super) fn start(
        id: RefreshId,
        goal: Goal,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) -> Self {
        match &goal {
            // The server sends the events of all earlier writes before it replies to this `sync`.
            Goal::Events => step.send(Lane::Refresh(id), Request::Sync),
            Goal::Znodes(paths) => backlog.mark_all(paths.iter().cloned(), step),
            Goal::Subtrees(tops) | Goal::WholeSubtrees(tops) => {
                // Callers choose these paths, so the work must not grow with their depth. A top
                // that exists brings its other ancestors into the tree. A very long path is not
                // read, because ZooKeeper closes the connection if a request exceeds its limit.
                let tops = tops.iter().filter(|top| top.check_openable().is_ok());
                let missing =
                    tops.filter_map(|top| Some([first_missing(&step.tree, top)?, top.clone()]));
                backlog.mark_all(missing.flatten(), step);
            }
        }

        let stage = Stage::Checking(Cursor::at_subtree(0, &goal, step));
        Self { id, goal, stage }
    }

    /// Moves the refresh through its stages until it has to wait for a reply or for the backlog.
    /// Returns `Break` when the refresh is complete.
    pub(super) fn advance(
        &mut self,
        backlog: &mut Backlog,
        step: &mut Step<'_>,
    ) -> ControlFlow<()> {
        let lane = Lane::Refresh(self.id);
        while !step.connection.is_waiting(lane) {
            match &mut self.stage {
                Stage::Checking(None) => self.stage = Stage::Waiting(step.now),
                Stage::Checking(cursor) => {
                    let mut checks = Checks::new(step);
                    *cursor = cursor
                        .take()
                        .and_then(|cursor| cursor.fill(&mut checks, &self.goal, step));
                    checks.send(lane, step);
                }
                Stage::Waiting(time) | Stage::WaitingForListings(time)
                    if !backlog.is_worked_off(*time) =>
                {
                    break;
                }
                Stage::Waiting(time) if !backlog.is_in_tree(*time) => {
                    backlog
                        .listings
                        .end_pauses(step.now, |directory| includes(&self.goal, directory));
                    self.stage = Stage::WaitingForListings(step.now);
                }
                Stage::Waiting(_) | Stage::WaitingForListings(_) => {
                    step.connection.close(lane);
                    step.outputs.push(Output::Refreshed(self.id));
                    return ControlFlow::Break(());
                }
            }
        }
        ControlFlow::Continue(())
    }
}

impl Cursor {
    fn at_subtree(subtree: usize, goal: &Goal, step: &Step<'_>) -> Option<Self> {
        let (Goal::Subtrees(tops) | Goal::WholeSubtrees(tops)) = goal else {
            return None;
        };
        let top = tops.get(subtree)?;

        let size = step.tree.get(top).map_or(0, |znode| znode.descendants());
        let with_leaves = matches!(goal, Goal::WholeSubtrees(_))
            || !step.setup.has_recursive_watch
            || size < MAX_VERIFIED_ZNODES;
        Some(Self {
            subtree,
            top: top.clone(),
            path: top.clone(),
            with_leaves,
        })
    }

    /// Adds znodes to a batch until it is full. Returns the cursor at the first one that is left.
    fn fill(mut self, checks: &mut Checks, goal: &Goal, step: &Step<'_>) -> Option<Self> {
        loop {
            let left = self
                .paths(&step.tree)
                .find(|path| !checks.try_add(path, step));
            match left {
                Some(path) => return Some(Self { path, ..self }),
                None => self = Self::at_subtree(self.subtree + 1, goal, step)?,
            }
        }
    }

    /// The znodes that are still to check in the current subtree.
    fn paths<'a>(&'a self, tree: &'a Tree) -> Box<dyn Iterator<Item = ZnodePath> + 'a> {
        let first = self.path.clone();
        if self.with_leaves {
            let rest = tree.subtree_after(&self.top, &self.path);
            return Box::new(std::iter::once(first).chain(rest.map(|(path, _)| path)));
        }

        let directories = std::iter::successors(Some(first), |path| next_directory(tree, path));
        Box::new(directories.take_while(|path| path.is_within(&self.top)))
    }
}

fn includes(goal: &Goal, directory: &ZnodePath) -> bool {
    match goal {
        Goal::Events => false,
        Goal::Znodes(paths) => paths.contains(directory),
        Goal::Subtrees(tops) | Goal::WholeSubtrees(tops) => {
            tops.iter().any(|top| directory.is_within(top))
        }
    }
}

/// Returns the first znode on the way from the root to `path` that the tree lacks.
fn first_missing(tree: &Tree, path: &ZnodePath) -> Option<ZnodePath> {
    let mut znode = tree.root();
    let mut reached = ZnodePath::root();

    for name in path.segments() {
        reached = reached.child(name).ok()?;
        match znode.child(name) {
            Some(child) => znode = child,
            None => return Some(reached),
        }
    }
    None
}
