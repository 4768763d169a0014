//! How long each lock is usually held, learned from its last holds. It outlasts the lock's directory, and siblings that differ only in a
//! number or an id share it. The claims and pauses of each queue are kept in the same way.

use std::cmp::Reverse;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::recognize::family_patterns::family_pattern;
use crate::recognize::roles::{Role, Roles};
use crate::set_entry;
use crate::tree::thresholds::Thresholds;

/// The last holds of at most [`UsualHolds::MAX_FAMILIES`] families of locks. A clone costs a pointer.
///
/// They are stored by [`family_pattern`], however few locks a family has.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UsualHolds {
    families: OrdMap<ZnodePath, Arc<RecentHolds>>,
    /// A copy of their roles, which rarely change.
    roles: Roles,
}

/// The last holds in one family of locks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecentHolds {
    /// When the newest ended.
    pub at: Timestamp,
    /// At most 15, the oldest first.
    pub durations_ms: Vec<u32>,
    /// The longest hold that was not overdue: in the week of `at`, and in the last week with holds before it.
    pub longest_ms: [u32; 2],
    /// `None` unless the holds have shown more than the tree does.
    pub role: Option<Role>,
    /// When enough holds were known to tell a lock from an election. `None` also if an earlier version has saved them.
    pub known_since: Option<Timestamp>,
}

/// How long a lock is usually held.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UsualHold {
    pub(crate) ms: u32,
    /// Whether it is an upper bound from the counters of the lock's directory.
    pub(crate) is_estimate: bool,
}

/// A duration that is learned for each queue.
#[derive(Debug, Clone, Copy)]
pub(crate) enum QueueTime {
    /// How long a consumer has an item.
    Claim,
    /// How long no item leaves although one is due.
    Pause,
}

impl QueueTime {
    /// Its place among the families. Siblings do not share it, because each queue has its own consumers.
    pub(crate) fn key(self, queue: &ZnodePath) -> ZnodePath {
        let name = match self {
            Self::Claim => "(claims)",
            Self::Pause => "(pauses)",
        };
        queue.child(name).unwrap_or_else(|_| queue.clone())
    }
}

/// When a claim or a pause is overdue.
#[derive(Debug, Clone, Copy)]
pub(crate) struct QueueLimit {
    pub(crate) ms: u64,
    /// Whether it follows from the queue's rhythm. Otherwise it is the configured threshold.
    pub(crate) is_learned: bool,
}

const MAX_HOLDS: usize = 15;
/// Fewer holds say nothing about the usual one.
const MIN_HOLDS: usize = 5;
/// An election has a few short terms now and then, for example while its candidates start.
const MIN_SHORT_HOLDS: usize = 10;
/// Holds that end closer than this may have the same cause.
const SAME_END_MS: u64 = 2_000;

/// A hold is overdue after this many times the longest ordinary one.
const OVERDUE_FACTOR: u64 = 3;

const WEEK_MS: i64 = 7 * 24 * 3_600_000;

impl RecentHolds {
    fn median_ms(&self) -> Option<u32> {
        let mut durations = self.durations_ms.clone();
        durations.sort_unstable();
        (durations.len() >= MIN_HOLDS).then(|| durations[durations.len() / 2])
    }

    /// The longest ordinary hold. If most holds have become overdue, they are the new normal.
    pub(crate) fn longest_ordinary_ms(&self) -> Option<u32> {
        let [current, earlier] = self.longest_ms;
        Some(self.median_ms()?.max(current).max(earlier))
    }

    /// When a hold is overdue. `None` while too few are known.
    pub(crate) fn limit_ms(&self, thresholds: &Thresholds) -> Option<u64> {
        let longest_ms = u64::from(self.longest_ordinary_ms()?);
        Some((OVERDUE_FACTOR * longest_ms).max(thresholds.waiting.warn.saturating_mul(1_000)))
    }

    /// An overdue hold does not raise the limit.
    pub(crate) fn add(&mut self, duration_ms: u64, at: Timestamp, thresholds: &Thresholds) {
        let is_overdue = self
            .limit_ms(thresholds)
            .is_some_and(|limit_ms| duration_ms >= limit_ms);
        self.push(duration_ms, at, is_overdue);
    }

    /// Makes a duration ordinary at once, however few are known.
    pub(crate) fn accept(&mut self, duration_ms: u64, at: Timestamp) {
        self.add_ordinary(duration_ms, at);
        let count = self.durations_ms.len().max(MIN_HOLDS);
        self.durations_ms.resize(count, self.longest_ms[0]);
    }

    pub(crate) fn add_ordinary(&mut self, duration_ms: u64, at: Timestamp) {
        self.push(duration_ms, at, false);
    }

    /// Holds of siblings that overlap and end together count as one: a process that leads many shards ends all its terms when it stops.
    fn push(&mut self, duration_ms: u64, at: Timestamp, is_overdue: bool) {
        let is_same_end = !self.durations_ms.is_empty()
            && self.at.millis_until(at) < duration_ms.min(SAME_END_MS);
        let duration_ms = u32::try_from(duration_ms).unwrap_or(u32::MAX);

        if !is_same_end {
            if self.at.0 / WEEK_MS != at.0 / WEEK_MS {
                self.longest_ms = [0, self.longest_ms[0]];
            }
            self.at = at;
            if self.durations_ms.len() + 1 == MIN_SHORT_HOLDS {
                self.known_since = Some(at);
            }

            self.durations_ms
                .drain(..self.durations_ms.len().saturating_sub(MAX_HOLDS - 1));
            self.durations_ms.push(duration_ms);
        }

        if !is_overdue {
            self.longest_ms[0] = self.longest_ms[0].max(duration_ms);
        }
    }
}

impl UsualHolds {
    /// Beyond this number, the half with the fewest and oldest holds is forgotten.
    pub const MAX_FAMILIES: usize = 10_000;

    /// The holds of a lock and its siblings.
    pub(crate) fn of(&self, lock: &ZnodePath) -> Option<&RecentHolds> {
        self.families.get(&family_pattern(lock)).map(Arc::as_ref)
    }

    pub(crate) fn roles(&self) -> &Roles {
        &self.roles
    }

    /// How many holds of a lock and its siblings are remembered: at most 15.
    pub fn count(&self, lock: &ZnodePath) -> usize {
        self.of(lock).map_or(0, |recent| recent.durations_ms.len())
    }

    /// The median of the last holds.
    pub(crate) fn usual_ms(&self, lock: &ZnodePath) -> Option<u32> {
        self.of(lock)?.median_ms()
    }

    /// Whether most of the last holds were shorter than a limit.
    pub(crate) fn are_short(&self, lock: &ZnodePath, limit_ms: u64) -> bool {
        self.of(lock).is_some_and(|recent| {
            let durations = recent.durations_ms.iter();
            durations.filter(|ms| u64::from(**ms) < limit_ms).count() >= MIN_SHORT_HOLDS
        })
    }

    /// Whether the evidence of [`Self::are_short`] is younger than a moment of the past.
    pub(crate) fn is_hindsight(&self, lock: &ZnodePath, at: Timestamp) -> bool {
        self.of(lock)
            .is_some_and(|recent| recent.known_since > Some(at))
    }

    /// Takes logarithmic time, amortised.
    pub(crate) fn add(
        &mut self,
        lock: &ZnodePath,
        duration_ms: u64,
        at: Timestamp,
        thresholds: &Thresholds,
    ) {
        self.update(family_pattern(lock), |recent| {
            recent.add(duration_ms, at, thresholds);
        });
    }

    pub(crate) fn queue_limit(
        &self,
        queue: &ZnodePath,
        time: QueueTime,
        thresholds: &Thresholds,
    ) -> QueueLimit {
        let recent = self.of(&time.key(queue));
        let learned_ms = recent.and_then(|recent| recent.limit_ms(thresholds));
        let configured_s = match time {
            QueueTime::Claim => thresholds.taken,
            QueueTime::Pause => thresholds.queue,
        };

        QueueLimit {
            ms: learned_ms.unwrap_or(configured_s.saturating_mul(1_000)),
            is_learned: learned_ms.is_some(),
        }
    }

    /// The median of the last claims, in whole tenths of a second so that it rarely changes.
    pub(crate) fn usual_claim_ms(&self, queue: &ZnodePath) -> Option<u32> {
        let median_ms = self.usual_ms(&QueueTime::Claim.key(queue))?;
        Some(median_ms.saturating_add(50) / 100 * 100)
    }

    pub(crate) fn add_queue_time(
        &mut self,
        queue: &ZnodePath,
        time: QueueTime,
        duration_ms: u64,
        at: Timestamp,
        thresholds: &Thresholds,
    ) {
        let is_overdue = duration_ms >= self.queue_limit(queue, time, thresholds).ms;
        self.update(time.key(queue), |recent| {
            recent.push(duration_ms, at, is_overdue);
        });
    }

    pub(crate) fn update(&mut self, family: ZnodePath, change: impl FnOnce(&mut RecentHolds)) {
        let earlier = self.families.get(&family).map(Arc::as_ref);
        let mut recent = earlier.cloned().unwrap_or_default();

        change(&mut recent);
        if earlier != Some(&recent) {
            self.insert(family, recent);
        }
    }

    /// The families that differ from an earlier state. `None` stands for a forgotten one. Linear in the size of the difference.
    pub fn changes_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = (&'a ZnodePath, Option<&'a RecentHolds>)> {
        earlier
            .families
            .diff(&self.families)
            .map(|change| match change {
                DiffItem::Remove(family, _) => (family, None),
                DiffItem::Add(family, recent)
                | DiffItem::Update {
                    new: (family, recent),
                    ..
                } => (family, Some(recent.as_ref())),
            })
    }

    fn insert(&mut self, family: ZnodePath, recent: RecentHolds) {
        if self.roles.get(&family) != recent.role.as_ref() {
            set_entry(&mut self.roles, &family, recent.role.clone());
        }
        self.families.insert(family, Arc::new(recent));
        if self.families.len() <= Self::MAX_FAMILIES {
            return;
        }

        let mut families: Vec<_> = std::mem::take(&mut self.families).into_iter().collect();
        families.sort_by_key(|(_, recent)| {
            Reverse((recent.role.is_some(), recent.durations_ms.len(), recent.at))
        });
        for (forgotten, _) in families.split_off(Self::MAX_FAMILIES / 2) {
            set_entry(&mut self.roles, &forgotten, None);
        }
        self.families = families.into_iter().collect();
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
        let thresholds = Thresholds::default();
        let busy = path("/locks/busy");
        let mut holds = UsualHolds::default();
        (0..20).for_each(|second| holds.add(&busy, 400, Timestamp(second * 1_000), &thresholds));

        for number in 0..5 * UsualHolds::MAX_FAMILIES {
            holds.add(
                &path(&format!("/jobs/{number}/lock")),
                10,
                Timestamp(100_000),
                &thresholds,
            );
            assert!(holds.families.len() <= UsualHolds::MAX_FAMILIES);
        }

        assert_eq!(holds.usual_ms(&busy), Some(400));
    }

    #[test]
    fn holds_are_evidence_from_the_tenth_on() {
        let lock = ZnodePath::parse("/lock").unwrap();
        let mut holds = UsualHolds::default();
        for second in 1..=30 {
            holds.add(
                &lock,
                100,
                Timestamp(second * 1_000),
                &Thresholds::default(),
            );
        }

        assert!(holds.is_hindsight(&lock, Timestamp(9_000)));
        assert!(!holds.is_hindsight(&lock, Timestamp(10_000)));
    }
}
