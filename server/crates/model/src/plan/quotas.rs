//! Compares the steps of a plan with ZooKeeper's hard quotas.
//!
//! ZooKeeper checks each write against the usage before its transaction. So a deletion makes no
//! room for a creation in the same transaction, and one transaction can pass the limit.

use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::action::Warning;
use zooscope_protocol::finding::directories::QuotaUnit;
use zooscope_protocol::{DeadLetterOrigin, Step, ZnodePath};

use super::checks::data_size;
use super::items::queue_with_items;
use crate::recognize::members::DEAD_LETTER_PREFIX;
use crate::state::ClusterState;
use crate::tree::limits::HardQuota;

/// An estimate for the origin of a dead letter, apart from its three paths.
const ORIGIN_BYTES: usize = 256;
/// From this share of a quota, producers may fill it before or during the execution.
const NEARLY_FULL_PERCENT: u64 = 90;

/// What steps add to the tree and remove from it. Its size depends only on the number of
/// directories, so it can sum up a whole job.
#[derive(Debug, Default)]
pub struct TreeGrowth {
    by_directory: BTreeMap<ZnodePath, Growth>,
    new_directories: BTreeSet<ZnodePath>,
}

#[derive(Debug, Clone, Copy, Default)]
struct Growth {
    znodes: i64,
    bytes: i64,
    /// The most bytes that a single write adds.
    largest_write: i64,
    has_creation: bool,
    has_deletion: bool,
    has_trial_claim: bool,
    /// Whether consumers claim the new items here.
    has_future_claim: bool,
}

impl TreeGrowth {
    pub fn add(&mut self, state: &ClusterState, steps: &[Step]) {
        let size_of = |path| state.tree.get(path).map_or(0, data_size).into();

        for step in steps {
            if let Some(path) = step.deletes() {
                let growth = self.around(path);
                growth.znodes -= 1;
                growth.bytes -= size_of(path);
                growth.has_deletion = true;
            }

            let directory = step.creates().and_then(ZnodePath::parent);
            let queue = directory.and_then(|directory| queue_with_items(state, &directory));
            if let Some(claims) = queue.and_then(|(_, queue)| queue.claims.clone()) {
                self.by_directory
                    .entry(claims)
                    .or_default()
                    .has_future_claim = true;
            }

            match step {
                Step::Move { from, prefix: path } | Step::Rename { from, path } => {
                    self.create(path, size_of(from));
                }
                Step::Create { prefix, data, .. } => self.create(prefix, data.0.len() as i64),
                Step::CreateOrigin { path, of, .. } => {
                    self.create(path, (ORIGIN_BYTES + 3 * of.as_str().len()) as i64);
                }
                Step::CreateDirectory { path, .. }
                    if state.tree.lacks(path) && self.new_directories.insert(path.clone()) =>
                {
                    self.around(path).znodes += 1;
                }
                Step::SetData { path, size, .. } => {
                    let growth = self.by_directory.entry(path.clone()).or_default();
                    growth.write(i64::from(*size) - size_of(path));
                }
                Step::TryLock { path } => self.around(path).has_trial_claim = true,
                _ => {}
            }
        }
    }

    /// Returns the directories whose quotas matter. There are none if the steps only delete.
    pub fn directories(&self) -> impl Iterator<Item = &ZnodePath> {
        let needs_room = self.by_directory.values().any(|growth| {
            growth.has_creation || growth.has_trial_claim || growth.largest_write > 0
        });
        self.by_directory.keys().filter(move |_| needs_room)
    }

    /// Warns if the steps would pass the quota, or if they may make room in it without their trial
    /// claims.
    pub fn warning(&self, quota: &HardQuota) -> Option<Warning> {
        let directories = self.by_directory.iter();
        let inside = directories.filter(|(path, _)| path.is_within(&quota.path));
        let growths = inside.map(|(_, growth)| *growth);
        let sum = growths.reduce(Growth::plus)?;

        if quota.unit == QuotaUnit::Bytes {
            return quota.warning(sum.bytes, sum.largest_write);
        }

        if sum.has_trial_claim && sum.has_deletion && !sum.has_creation {
            let is_nearly_full =
                quota.used.saturating_mul(100) >= quota.limit.saturating_mul(NEARLY_FULL_PERCENT);
            let path = (&quota.path).into();
            return is_nearly_full.then_some(Warning::TrialClaimSkipped { path });
        }

        // A queue that fills its quota exactly stands still, because its consumers need room for a
        // claim.
        let needs_claim = sum.has_future_claim && sum.znodes > 0;
        quota.warning(
            sum.znodes + i64::from(needs_claim),
            i64::from(sum.has_creation || sum.has_trial_claim),
        )
    }

    fn create(&mut self, path: &ZnodePath, bytes: i64) {
        let growth = self.around(path);
        growth.znodes += 1;
        growth.has_creation = true;
        growth.write(bytes);
    }

    /// Returns the growth of the directory that contains a znode. The origin of a dead letter
    /// counts for the directory of its letter.
    fn around(&mut self, path: &ZnodePath) -> &mut Growth {
        let parent = path.parent().unwrap_or_default();
        let is_origin = path.name() == DeadLetterOrigin::ZNODE_NAME
            && parent.name().starts_with(DEAD_LETTER_PREFIX);

        let directory = match is_origin {
            true => parent.parent().unwrap_or_default(),
            false => parent,
        };
        self.by_directory.entry(directory).or_default()
    }
}

impl Growth {
    fn write(&mut self, bytes: i64) {
        self.bytes += bytes;
        self.largest_write = self.largest_write.max(bytes);
    }

    fn plus(self, other: Self) -> Self {
        Self {
            znodes: self.znodes + other.znodes,
            bytes: self.bytes + other.bytes,
            largest_write: self.largest_write.max(other.largest_write),
            has_creation: self.has_creation || other.has_creation,
            has_deletion: self.has_deletion || other.has_deletion,
            has_trial_claim: self.has_trial_claim || other.has_trial_claim,
            has_future_claim: self.has_future_claim || other.has_future_claim,
        }
    }
}
