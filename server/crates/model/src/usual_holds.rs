//! How long each lock is usually held, learned from its last holds. It outlasts the lock's directory, and siblings that differ only in a
//! number or an id share it.

use std::cmp::Reverse;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::families::family_pattern;

/// The last holds of at most [`UsualHolds::MAX_FAMILIES`] families of locks. A clone costs a pointer.
///
/// They are stored by [`family_pattern`], however few locks a family has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UsualHolds(OrdMap<ZnodePath, Arc<RecentHolds>>);

/// The last holds in one family of locks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecentHolds {
    /// When the newest ended.
    pub at: Timestamp,
    /// At most 15, the oldest first.
    pub durations_ms: Vec<u32>,
}

/// How long a lock is usually held.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UsualHold {
    pub(crate) ms: u32,
    /// Whether it is an upper bound from the counters of the lock's directory.
    pub(crate) is_estimate: bool,
}

const MAX_HOLDS: usize = 15;
/// Fewer holds say nothing about the usual one.
const MIN_HOLDS: usize = 5;
/// An election has a few short terms now and then, for example while its candidates start.
const MIN_SHORT_HOLDS: usize = 10;
/// Holds that end closer than this may have the same cause.
const SAME_END_MS: u64 = 2_000;

impl UsualHolds {
    /// Beyond this number, the half with the fewest and oldest holds is forgotten.
    pub const MAX_FAMILIES: usize = 10_000;

    /// How many holds of a lock and its siblings are remembered: at most 15.
    pub fn count(&self, lock: &ZnodePath) -> usize {
        let recent = self.0.get(&family_pattern(lock));
        recent.map_or(0, |recent| recent.durations_ms.len())
    }

    /// The median of the last holds.
    pub(crate) fn usual_ms(&self, lock: &ZnodePath) -> Option<u32> {
        let mut durations = self.0.get(&family_pattern(lock))?.durations_ms.clone();
        durations.sort_unstable();

        (durations.len() >= MIN_HOLDS).then(|| durations[durations.len() / 2])
    }

    /// Whether most of the last holds were shorter than a limit.
    pub(crate) fn are_short(&self, lock: &ZnodePath, limit_ms: u64) -> bool {
        self.0.get(&family_pattern(lock)).is_some_and(|recent| {
            let durations = recent.durations_ms.iter();
            durations.filter(|ms| u64::from(**ms) < limit_ms).count() >= MIN_SHORT_HOLDS
        })
    }

    /// Takes logarithmic time, amortised. Holds of siblings that overlap and end together count as one: a process that leads many
    /// shards ends all its terms when it stops.
    pub(crate) fn add(&mut self, lock: &ZnodePath, duration_ms: u64, at: Timestamp) {
        let family = family_pattern(lock);
        let earlier = self.0.get(&family);
        let since_last_ms = earlier.map(|recent| recent.at.millis_until(at));
        if since_last_ms.is_some_and(|ms| ms < duration_ms.min(SAME_END_MS)) {
            return;
        }

        let earlier = earlier.map_or(&[][..], |recent| &recent.durations_ms);
        let kept = &earlier[earlier.len().saturating_sub(MAX_HOLDS - 1)..];
        let durations_ms = [kept, &[u32::try_from(duration_ms).unwrap_or(u32::MAX)]].concat();
        self.insert(family, RecentHolds { at, durations_ms });
    }

    /// The families that differ from an earlier state. `None` stands for a forgotten one. Linear in the size of the difference.
    pub fn changes_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = (&'a ZnodePath, Option<&'a RecentHolds>)> {
        earlier.0.diff(&self.0).map(|change| match change {
            DiffItem::Remove(family, _) => (family, None),
            DiffItem::Add(family, recent)
            | DiffItem::Update {
                new: (family, recent),
                ..
            } => (family, Some(recent.as_ref())),
        })
    }

    fn insert(&mut self, family: ZnodePath, recent: RecentHolds) {
        self.0.insert(family, Arc::new(recent));
        if self.0.len() <= Self::MAX_FAMILIES {
            return;
        }

        let mut families: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
        families.sort_by_key(|(_, recent)| Reverse((recent.durations_ms.len(), recent.at)));
        families.truncate(Self::MAX_FAMILIES / 2);
        self.0 = families.into_iter().collect();
    }
}

/// Restores the families that [`UsualHolds::changes_since`] has listed.
impl FromIterator<(ZnodePath, RecentHolds)> for UsualHolds {
    fn from_iter<I: IntoIterator<Item = (ZnodePath, RecentHolds)>>(families: I) -> Self {
        let mut holds = Self::default();
        for (family, recent) in families {
            holds.insert(family, recent);
        }
        holds
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    #[test]
    fn short_lived_directories_do_not_displace_a_busy_lock() {
        let busy = path("/locks/busy");
        let mut holds = UsualHolds::default();
        (0..20).for_each(|second| holds.add(&busy, 400, Timestamp(second * 1_000)));

        for number in 0..5 * UsualHolds::MAX_FAMILIES {
            holds.add(
                &path(&format!("/jobs/{number}/lock")),
                10,
                Timestamp(100_000),
            );
            assert!(holds.0.len() <= UsualHolds::MAX_FAMILIES);
        }

        assert_eq!(holds.usual_ms(&busy), Some(400));
    }
}
