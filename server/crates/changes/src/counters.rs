//! Decides which sequence counters a job raises. A copied or restored directory starts with a lower
//! counter than the original had, so its next sequential child could get a number that was already
//! used.
//!
//! ZooKeeper numbers a sequential child by how many children its parent has ever had. That count
//! cannot be set, but creating and deleting a child raises it by one (`PrepRequestProcessor`).

use std::collections::HashMap;
use std::ops::Range;

use zooscope_model::{ClusterState, Tree, recipe_directory};
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::action::{Effect, Warning};
use zooscope_protocol::fact::protection::{DirectoryKind, RecipeDirectory};

use crate::draft::TreeDraft;
use crate::numbering::{Numbering, sequence_number};
use crate::to_u32;

/// The largest amount by which one directory's counter is raised. ZooKeeper 3.9.5 needs about two
/// seconds for that.
const MAX_PER_DIRECTORY: u32 = 100_000;
const MAX_PER_JOB: u32 = 1_000_000;
const MAX_NAMED: usize = 10;
/// A number of this size in a name is probably a timestamp, unless a counter shows otherwise.
const MIN_TIMESTAMP: u32 = 1_000_000_000;

/// A directory whose sequence counter would be too low after the job.
#[derive(Debug)]
pub(crate) struct Shortfall {
    pub(crate) path: ZnodePath,
    pub(crate) missing: u32,
    /// Whether the console may create and delete children in this directory.
    pub(crate) is_allowed: bool,
}

#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) raised: HashMap<ZnodePath, u32>,
    /// The directories whose counters stay too low, sorted by path.
    pub(crate) too_low: Vec<ZnodePath>,
    /// The first of these directories in which the job creates a child with a number that the
    /// counter does not reach.
    pub(crate) reordered: Option<Reordered>,
    pub(crate) numberings: Vec<Numbering>,
    /// The first directory in which producers could get the numbers of the job's items, and in
    /// which the console may not rename them.
    pub(crate) unguarded: Option<ZnodePath>,
}

/// A directory in which new sequential children would sort before those that a job creates.
#[derive(Debug)]
pub(crate) struct Reordered {
    pub(crate) path: ZnodePath,
    /// The numbers that the original directory has used, and that the counter does not reach.
    pub(crate) reused: Range<u32>,
}

impl Counters {
    /// Raises as many counters as the limits allow, by taking the smallest shortfalls first.
    pub(crate) fn choose(mut shortfalls: Vec<Shortfall>) -> Self {
        shortfalls.sort_by(|a, b| (a.missing, &a.path).cmp(&(b.missing, &b.path)));

        let mut counters = Self::default();
        let mut budget = MAX_PER_JOB;
        for shortfall in shortfalls {
            if shortfall.is_allowed && shortfall.missing <= MAX_PER_DIRECTORY.min(budget) {
                budget -= shortfall.missing;
                counters.raised.insert(shortfall.path, shortfall.missing);
            } else {
                counters.too_low.push(shortfall.path);
            }
        }

        counters.too_low.sort();
        counters
    }

    /// Fails if new items would come before the ones that the job creates, unless the user allows
    /// that.
    pub(crate) fn check_order(&self, allow_reorder: bool) -> Result<(), TreeRefusal> {
        match &self.reordered {
            Some(Reordered { path, reused }) if !allow_reorder => {
                Err(TreeRefusal::ItemsWouldReorder {
                    directory: path.into(),
                    next: reused.start,
                    wanted: reused.end,
                    max: MAX_PER_DIRECTORY,
                })
            }
            _ => Ok(()),
        }
    }

    /// Hands the numberings to the job, and adds the statements about raised counters and early
    /// items.
    pub(crate) fn add_to(&mut self, draft: &mut TreeDraft) {
        let count = to_u32(self.raised.len());
        draft
            .effects
            .extend((count > 0).then_some(Effect::CountersRaised { count }));

        let count = self.numberings.iter().map(Numbering::early_count).sum();
        draft.warn((count > 0).then_some(Warning::EarlyItemsRenumbered { count }));

        draft.unguarded = draft.unguarded.take().or(self.unguarded.take());
        draft.job.numberings.append(&mut self.numberings);
    }

    /// Returns the warning about the counters that stay too low. It lists the locks and queues that
    /// `state` knows first, and then other directories.
    pub(crate) fn warning(&self, state: &ClusterState) -> Option<Warning> {
        self.warning_with(|path| recipe_directory(state, path))
    }

    pub(crate) fn warning_with(
        &self,
        recipe: impl Fn(&ZnodePath) -> Option<(DirectoryKind, ZnodePath)>,
    ) -> Option<Warning> {
        let mut recipes = Vec::new();
        let mut others = Vec::new();
        let mut more = 0;

        for path in &self.too_low {
            let directory = recipe(path).map(|(kind, path)| RecipeDirectory {
                kind,
                path: path.into(),
            });

            match directory {
                Some(directory) if recipes.contains(&directory) => {}
                Some(directory) if recipes.len() < MAX_NAMED => recipes.push(directory),
                None if others.len() < MAX_NAMED => others.push(path.into()),
                _ => more += 1,
            }
        }

        (!self.too_low.is_empty()).then_some(Warning::CountersRestart {
            recipes,
            others,
            more,
            max: MAX_PER_DIRECTORY,
        })
    }
}

/// Returns the lowest sequence counter that a directory can have after it has numbered this name.
/// Returns 0 if the name ends with no number, or with a probable timestamp.
pub fn counter_after(name: &str) -> u32 {
    let number = sequence_number(name).filter(|number| *number < MIN_TIMESTAMP);
    number.map_or(0, |number| number + 1)
}

/// Returns whether ZooKeeper has probably numbered this znode. The name of such a znode does not
/// identify it, because each directory uses the same numbers.
pub(crate) fn is_sequential(tree: &Tree, path: &ZnodePath) -> bool {
    let parent = path.parent().and_then(|parent| tree.get(&parent));
    let counter = parent.map_or(0, |parent| parent.stat().children_created());

    sequence_number(path.name()).is_some_and(|number| number < counter.max(MIN_TIMESTAMP))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn shortfall(name: &str, missing: u32) -> Shortfall {
        Shortfall {
            path: ZnodePath::root().child(name).unwrap(),
            missing,
            is_allowed: name != "forbidden",
        }
    }

    #[test]
    fn small_counters_are_raised_first_within_both_limits() {
        let mut shortfalls = vec![
            shortfall("high", MAX_PER_DIRECTORY + 1),
            shortfall("forbidden", 1),
        ];
        shortfalls.extend((0..10).map(|index| shortfall(&index.to_string(), MAX_PER_DIRECTORY)));
        shortfalls.push(shortfall("small", 5));

        // The ten directories `0` to `9` would use the whole budget of the job. `small` goes first,
        // so the last of them no longer fits.
        let counters = Counters::choose(shortfalls);
        let too_low: Vec<_> = counters.too_low.iter().map(ZnodePath::name).collect();
        assert_eq!(too_low, ["9", "forbidden", "high"]);
        assert_eq!(counters.raised.len(), 10);
    }
}
