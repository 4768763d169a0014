//! Keeps the items that a job restores or copies ahead of those that producers add meanwhile.
//!
//! Producers cannot be kept out while a sequence counter is too low, because an ACL that did so
//! would outlive a crash of the console. So they get numbers that belong to the job's items. Such
//! an item is *early*, and the job gives it a new number behind its own.

use std::cmp::Reverse;
use std::collections::HashSet;

use zooscope_model::{
    CommitMarker, RequestLimit, Revision, Znode, is_item_taken, item_claim, new_children,
};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{Stat, Step, Timestamp, ZnodePath, Zxid};

use crate::change::{MAX_BATCH_BYTES, MAX_BATCH_CHANGES, Steps, data_length, expected_znode};
use crate::{marker_directory, to_u32};

const SEQUENCE_DIGITS: usize = 10;
/// Commit markers are pruned after a day. Until then, none that follows a marker is missing.
const TRUSTED_MARKER_AGE_MS: u64 = 23 * 60 * 60 * 1_000;

/// A directory in which a job creates numbered children, while producers could get the same
/// numbers.
#[derive(Debug, Clone)]
pub struct Numbering {
    pub cluster: String,
    pub directory: ZnodePath,
    /// The lowest number that a producer's item may keep.
    pub wanted: u32,
    /// The sequence counter when the job was planned, or 0 for a new directory.
    pub counter: u32,
    /// The last change of the directory's children that the plan has seen.
    pub(crate) planned_at: Zxid,
    /// The items that producers had added by then. All other children of that time stay as they
    /// are.
    pub(crate) produced: HashSet<ZnodePath>,
}

/// What it takes to put the early items of a directory behind those of the job.
#[derive(Debug, Default)]
pub struct Renumbering {
    /// The highest number comes first, so that the items are in their order after each renaming.
    pub renamings: Vec<Renaming>,
    /// The early items that a consumer has claimed, and that therefore keep their names.
    pub claimed: Vec<ZnodePath>,
}

#[derive(Debug)]
pub struct Renaming {
    from: ZnodePath,
    to: ZnodePath,
    /// The new number. The directory's counter must have passed it before the renaming.
    pub number: u32,
    stat: Stat,
    claim: Option<ZnodePath>,
}

/// Tells the znodes that a console has created from those of clients, by the commit markers. An
/// item that a console has added to the end of a queue counts as a producer's.
#[derive(Debug)]
pub(crate) struct Authorship {
    markers: HashSet<Zxid>,
    now: Timestamp,
}

impl Numbering {
    /// Returns the number of a child, if it is one that producers must not get.
    pub fn reserved_number(&self, child: &ZnodePath) -> Option<u32> {
        sequence_number(child.name()).filter(|number| *number < self.wanted)
    }

    /// The number of early items that the plan has found.
    pub fn early_count(&self) -> u32 {
        let early = self.produced.iter();
        to_u32(early.filter_map(|path| self.reserved_number(path)).count())
    }

    /// Finds new names for the early items in `revision`, and for the later ones that they would
    /// otherwise pass. `created` has the children that the job has created so far.
    ///
    /// No item gets a number that another one has now, because a consumer that has just read that
    /// other item would delete the wrong one. Nothing is renamed in a lock or in a protected
    /// application.
    pub fn renumber(&self, revision: &Revision, created: &HashSet<&ZnodePath>) -> Renumbering {
        let mut renumbering = Renumbering::default();
        let rules = new_children(revision, &self.directory);
        let directory = revision.tree.get(&self.directory);
        let Some(directory) = directory.filter(|_| rules.is_idle()) else {
            return renumbering;
        };

        let authorship = Authorship::of(revision);
        let mut used = HashSet::new();
        let mut items = Vec::new();
        for (path, number, stat) in numbered_children(&self.directory, directory) {
            used.insert(number);

            // Another job may have restored the same items since the plan was made.
            let is_restored = number < self.wanted && authorship.markers.contains(&stat.czxid);
            let is_new = stat.czxid > self.planned_at && !created.contains(&path) && !is_restored;
            let is_produced = is_new || self.produced.contains(&path);
            if !is_produced || !is_plain_item(&stat) || rules.check(path.name()).is_err() {
                continue;
            }

            if !is_item_taken(revision, &path) {
                items.push((number, path, stat));
            } else if number < self.wanted {
                renumbering.claimed.push(path);
            }
        }
        items.sort_by_key(|(number, ..)| *number);

        let numbers = items.iter().map(|(number, ..)| *number);
        let numbers = new_numbers(numbers, self.wanted, &used);
        for ((_, from, stat), number) in items.into_iter().zip(numbers) {
            let prefix = &from.name()[..from.name().len() - SEQUENCE_DIGITS];
            if let Ok(to) = self.directory.child(&format!("{prefix}{number:010}")) {
                renumbering.renamings.push(Renaming {
                    claim: item_claim(revision, &from),
                    from,
                    to,
                    number,
                    stat,
                });
            }
        }

        renumbering.renamings.sort_by_key(|it| Reverse(it.number));
        renumbering
    }
}

impl Renumbering {
    /// Returns the transactions of the renamings, in their order.
    pub fn batches(&self, limit: RequestLimit) -> Vec<Steps> {
        // The ACLs of the items are not known yet, so a batch leaves half of its size for them.
        let max_bytes = MAX_BATCH_BYTES / 2;

        let mut batches = Vec::<Steps>::new();
        let mut bytes = 0;
        for renaming in &self.renamings {
            let size = renaming.request_bytes(limit);
            bytes += size;

            let has_room = bytes <= max_bytes;
            match batches.last_mut() {
                Some(batch) if has_room && batch.identities.len() < MAX_BATCH_CHANGES => {
                    renaming.add_to(batch);
                }
                _ => {
                    renaming.add_to(batches.push_mut(Steps::default()));
                    bytes = size;
                }
            }
        }
        batches
    }
}

impl Renaming {
    fn request_bytes(&self, limit: RequestLimit) -> usize {
        let bare = |path| limit.write_bytes(path, 0, &[]);
        let claim = self.claim.as_ref().map_or(0, bare);

        data_length(&self.stat) + 2 * (bare(&self.from) + claim)
    }

    fn add_to(&self, batch: &mut Steps) {
        let claim = self.claim.clone();
        batch.steps.extend(claim.map(|path| Step::TryLock { path }));

        batch
            .identities
            .push(expected_znode(&self.from, &self.stat));
        batch.steps.push(Step::Rename {
            from: self.from.clone(),
            path: self.to.clone(),
        });
    }
}

impl Authorship {
    pub(crate) fn of(revision: &Revision) -> Self {
        let markers = revision.tree.get(&marker_directory());
        let markers = markers.into_iter().flat_map(Znode::children);
        let producing = [ActionKind::Put, ActionKind::Requeue, ActionKind::Replay];
        let markers = markers.filter(|(_, marker)| {
            CommitMarker::action_of(marker.data()).is_none_or(|action| !producing.contains(&action))
        });

        Self {
            markers: markers.map(|(_, marker)| marker.stat().czxid).collect(),
            now: revision.at,
        }
    }

    /// Whether a console has created this directory so recently that the markers of all its later
    /// writes still exist.
    pub(crate) fn is_own_directory(&self, stat: &Stat) -> bool {
        self.markers.contains(&stat.czxid)
            && stat.ctime.millis_until(self.now) < TRUSTED_MARKER_AGE_MS
    }

    /// Whether a znode is an item that its directory has numbered, and for which no marker exists.
    pub(crate) fn is_produced(&self, directory: &Stat, path: &ZnodePath, stat: &Stat) -> bool {
        sequence_number(path.name()).is_some_and(|number| number < directory.children_created())
            && is_plain_item(stat)
            && !self.markers.contains(&stat.czxid)
    }
}

/// Returns the number in the last ten digits of a name, where ZooKeeper appends a sequence number.
pub(crate) fn sequence_number(name: &str) -> Option<u32> {
    let digits = name.get(name.len().checked_sub(SEQUENCE_DIGITS)?..)?;
    let are_digits = digits.bytes().all(|byte| byte.is_ascii_digit());

    digits.parse().ok().filter(|_| are_digits)
}

/// Returns the path, the number and the stat of each child whose name ends with a number.
pub(crate) fn numbered_children<'a>(
    path: &'a ZnodePath,
    directory: &'a Znode,
) -> impl Iterator<Item = (ZnodePath, u32, Stat)> + 'a {
    directory.children().filter_map(|(name, child)| {
        let number = sequence_number(name)?;
        Some((path.child(name).ok()?, number, child.stat()))
    })
}

/// Whether a numbered znode can get another name. A client would miss a znode that it owns, edits
/// or gives children.
fn is_plain_item(stat: &Stat) -> bool {
    stat.owner().is_none() && stat.version == 0 && stat.cversion == 0
}

/// Returns unused numbers from `lowest` on for the first of the ascending `numbers`, until the rest
/// can stay behind them.
fn new_numbers(numbers: impl Iterator<Item = u32>, lowest: u32, used: &HashSet<u32>) -> Vec<u32> {
    let mut free = (lowest..=u32::MAX).filter(|number| !used.contains(number));
    let mut next = lowest;

    let mut assigned = Vec::new();
    for number in numbers {
        let Some(new) = free.next().filter(|_| number < next) else {
            break;
        };
        assigned.push(new);
        next = new.saturating_add(1);
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn early_items_get_unused_numbers_in_their_order() {
        for (numbers, expected) in [
            (vec![10, 11], vec![]),
            (vec![3, 4, 12], vec![10, 11]),
            // The items 10 and 12 make way, and nothing gets their numbers.
            (vec![3, 4, 10, 12, 20], vec![11, 13, 14, 15]),
        ] {
            let used = HashSet::from_iter(numbers.clone());
            assert_eq!(new_numbers(numbers.into_iter(), 10, &used), expected);
        }
    }
}
