//! Everything that is learned about paths, and saved for the next start. It outlasts their directories.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::{Deserialize, Serialize};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::baseline::{Baseline, DAY_MS, MEMORY_MS, Measure};
use crate::recognize::family_patterns::{family_pattern, without_ids};
use crate::recognize::roles::{Role, Roles};
use crate::set_entry;

/// Those of at most [`Lessons::MAX_PATHS`] paths. A clone costs two pointers.
///
/// Locks share them by [`family_pattern`]. Each queue has its own, because it has its own consumers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lessons {
    by_path: OrdMap<ZnodePath, Arc<PathLessons>>,
    /// A copy of their roles, which rarely change.
    roles: Roles,
}

/// What is known about one queue, or one family of locks. It is saved as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathLessons {
    /// When the path was last in use, to within a day.
    pub used_at: Timestamp,
    /// `None` unless its clients have shown more than the tree does.
    pub(crate) role: Option<Role>,
    /// Whether contenders with different labels leave in the order of their numbers, so that they wait for each other.
    pub(crate) has_one_line: bool,
    pub(crate) hold: Baseline,
    claim: Baseline,
    pause: Baseline,
}

impl PathLessons {
    pub(super) fn baseline_mut(&mut self, measure: Measure) -> &mut Baseline {
        match measure {
            Measure::Hold => &mut self.hold,
            Measure::Claim => &mut self.claim,
            Measure::Pause => &mut self.pause,
        }
    }

    /// Higher for those that take longer to learn again.
    fn worth(&self) -> impl Ord + use<> {
        let baselines = [&self.hold, &self.claim, &self.pause];
        let has_peaks = baselines.into_iter().any(Baseline::has_peaks);
        let count = baselines.into_iter().map(Baseline::count).max();
        (has_peaks, self.role.is_some(), count, self.used_at)
    }
}

impl Lessons {
    /// Beyond this number, half of them are forgotten.
    pub const MAX_PATHS: usize = 10_000;
    /// For how many milliseconds after [`PathLessons::used_at`] they are worth saving.
    pub const KEEP_MS: u64 = MEMORY_MS + DAY_MS;

    pub(crate) fn get(&self, key: &ZnodePath) -> Option<&PathLessons> {
        self.by_path.get(key).map(Arc::as_ref)
    }

    /// `key` is a queue, or the pattern of a family.
    pub(crate) fn baseline(&self, key: &ZnodePath, measure: Measure) -> Option<&Baseline> {
        let lessons = self.get(key)?;
        Some(match measure {
            Measure::Hold => &lessons.hold,
            Measure::Claim => &lessons.claim,
            Measure::Pause => &lessons.pause,
        })
    }

    /// Those of a lock and its siblings.
    pub(crate) fn holds(&self, lock: &ZnodePath) -> Option<&Baseline> {
        self.baseline(&family_pattern(lock), Measure::Hold)
    }

    pub(crate) fn roles(&self) -> &Roles {
        &self.roles
    }

    /// How many of the last holds of a lock and its siblings are remembered: at most 15.
    pub fn count(&self, lock: &ZnodePath) -> usize {
        self.holds(lock).map_or(0, Baseline::count)
    }

    /// The median of the last holds.
    pub(crate) fn usual_ms(&self, lock: &ZnodePath) -> Option<u32> {
        self.holds(lock)?.median_ms()
    }

    /// The median of the last claims, in whole tenths of a second so that it rarely changes.
    pub(crate) fn usual_claim_ms(&self, queue: &ZnodePath) -> Option<u32> {
        let median_ms = self.baseline(queue, Measure::Claim)?.median_ms()?;
        Some(median_ms.saturating_add(50) / 100 * 100)
    }

    /// Takes logarithmic time, amortised.
    pub(super) fn update(
        &mut self,
        key: &ZnodePath,
        at: Timestamp,
        change: impl FnOnce(&mut PathLessons),
    ) {
        let earlier = self.get(key);
        let mut lessons = earlier.cloned().unwrap_or_default();
        if lessons.used_at.millis_until(at) >= DAY_MS {
            lessons.used_at = at;
        }

        change(&mut lessons);
        if earlier != Some(&lessons) {
            self.insert(key.clone(), lessons);
        }
    }

    /// Notes a duration that does not raise the limit.
    pub(super) fn add(
        &mut self,
        key: &ZnodePath,
        measure: Measure,
        duration_ms: u64,
        at: Timestamp,
    ) {
        self.update(key, at, |lessons| {
            lessons.baseline_mut(measure).add(duration_ms, at);
        });
    }

    /// The paths that differ from an earlier state. `None` stands for a forgotten one. Linear in the size of the difference.
    pub fn changes_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = (&'a ZnodePath, Option<&'a PathLessons>)> {
        earlier
            .by_path
            .diff(&self.by_path)
            .map(|change| match change {
                DiffItem::Remove(key, _) => (key, None),
                DiffItem::Add(key, lessons)
                | DiffItem::Update {
                    new: (key, lessons),
                    ..
                } => (key, Some(lessons.as_ref())),
            })
    }

    fn insert(&mut self, key: ZnodePath, lessons: PathLessons) {
        if self.roles.get(&key) != lessons.role.as_ref() {
            set_entry(&mut self.roles, &key, lessons.role.clone());
        }

        self.by_path.insert(key, Arc::new(lessons));
        if self.by_path.len() > Self::MAX_PATHS {
            self.forget_half();
        }
    }

    /// Short-lived paths differ only in their ids, or share a parent. Such crowds lose their members first.
    fn forget_half(&mut self) {
        let mut all: Vec<_> = std::mem::take(&mut self.by_path).into_iter().collect();
        all.sort_by_cached_key(|(_, lessons)| Reverse(lessons.worth()));

        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        let mut rank_in = |crowd: &str| {
            *counts
                .entry(crowd.to_owned())
                .and_modify(|count| *count += 1)
                .or_default()
        };
        let rank = |entry: (ZnodePath, _)| {
            let pattern = without_ids(entry.0.as_str());
            let rank = match rank_in(&pattern) {
                0 => rank_in(pattern.trim_end_matches(|c| c != '/')),
                rank => rank,
            };
            (rank, entry)
        };
        let mut ranked: Vec<_> = all.into_iter().map(rank).collect();
        ranked.sort_by_key(|(rank, _)| *rank);

        for (_, (forgotten, _)) in ranked.split_off(Self::MAX_PATHS / 2) {
            set_entry(&mut self.roles, &forgotten, None);
        }
        self.by_path = ranked.into_iter().map(|(_, entry)| entry).collect();
    }
}

/// Restores the paths that [`Lessons::changes_since`] has listed.
impl FromIterator<(ZnodePath, PathLessons)> for Lessons {
    fn from_iter<I: IntoIterator<Item = (ZnodePath, PathLessons)>>(paths: I) -> Self {
        let mut all = Self::default();
        for (key, lessons) in paths {
            all.insert(key, lessons);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn short_lived_queues_do_not_displace_an_idle_lock() {
        let lock = ZnodePath::parse("/app/ledger").unwrap();
        let mut lessons = Lessons::default();
        lessons.add(&lock, Measure::Hold, 100, Timestamp(0));

        for number in 0..=Lessons::MAX_PATHS {
            let queue = ZnodePath::parse(&format!("/app/replies-{number}")).unwrap();
            lessons.update(&queue, Timestamp(i64::MAX), |lessons| {
                lessons.role = Some(Role::Claims);
            });
        }

        assert_eq!(lessons.count(&lock), 1);
        assert!(lessons.by_path.len() < Lessons::MAX_PATHS);
        assert_eq!(lessons.roles.len() + 1, lessons.by_path.len());
    }
}
