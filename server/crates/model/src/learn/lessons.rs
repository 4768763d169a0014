//! Everything that the console has learned about paths. The lessons are saved for the next start,
//! and are kept after a path's directory is deleted.

use std::cmp::Reverse;
use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::{Deserialize, Serialize};
use zooscope_protocol::{Timestamp, ZnodePath};

use super::baseline::{Baseline, BaselineKey, DAY_MS, MEMORY_MS, Measure};
use crate::recognize::family_patterns::{Crowds, family_pattern};
use crate::recognize::roles::{Role, Roles};
use crate::set_entry;

/// The lessons about at most [`Lessons::MAX_PATHS`] paths. A clone costs two pointers.
///
/// Locks with the same [`family_pattern`] share their lessons. Each queue has its own lessons,
/// because it has its own consumers.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lessons {
    by_path: OrdMap<ZnodePath, Arc<PathLessons>>,
    /// A copy of the roles in `by_path`. Roles rarely change.
    roles: Roles,
}

/// What is known about one queue, or one family of locks. It is saved as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PathLessons {
    /// When the path was last in use, to within a day.
    pub used_at: Timestamp,
    /// What the clients use the path for, if their behaviour has shown more than the tree does.
    pub(crate) role: Option<Role>,
    /// Whether contenders with different labels leave in the order of their sequence numbers, which
    /// shows that they wait for each other. The *label* is the part of a contender's name before
    /// its number.
    pub(crate) has_one_line: bool,
    /// Whether contenders keep finishing before the one ahead of them, so that several may hold the
    /// lock at once.
    pub(crate) is_shared: bool,
    pub(crate) hold: Baseline,
    claim: Baseline,
    pause: Baseline,
}

impl PathLessons {
    fn baseline_mut(&mut self, measure: Measure) -> &mut Baseline {
        match measure {
            Measure::Hold => &mut self.hold,
            Measure::Claim => &mut self.claim,
            Measure::Pause => &mut self.pause,
        }
    }

    fn baselines(&self) -> impl Iterator<Item = &Baseline> {
        [&self.hold, &self.claim, &self.pause].into_iter()
    }

    fn has_examples(&self) -> bool {
        self.baselines().any(|it| it.example_count() > 0)
    }

    /// Returns a rank that is higher for lessons which would take longer to learn again.
    fn worth(&self) -> impl Ord + use<> {
        let count = self.baselines().map(Baseline::count).max();
        (
            !self.is_one_off(),
            self.has_examples(),
            self.role.is_some(),
            count,
            self.used_at,
        )
    }

    /// Whether the path has been used too little to have a limit or a kind of its own.
    fn is_one_off(&self) -> bool {
        self.role.is_none()
            && self
                .baselines()
                .all(|it| it.median_ms().is_none() && it.example_count() < 2)
    }
}

impl Lessons {
    /// The maximum number of paths. Above it, the lessons that are easiest to learn again are
    /// forgotten.
    pub const MAX_PATHS: usize = 10_000;
    /// For how many milliseconds after [`PathLessons::used_at`] the lessons of a path are worth
    /// saving.
    pub const KEEP_MS: u64 = MEMORY_MS + DAY_MS;

    pub(crate) fn get(&self, key: &ZnodePath) -> Option<&PathLessons> {
        self.by_path.get(key).map(Arc::as_ref)
    }

    /// Returns one baseline of `key`, which is the path of a queue or the pattern of a family of
    /// locks.
    pub(crate) fn baseline(&self, key: &ZnodePath, measure: Measure) -> Option<&Baseline> {
        let lessons = self.get(key)?;
        Some(match measure {
            Measure::Hold => &lessons.hold,
            Measure::Claim => &lessons.claim,
            Measure::Pause => &lessons.pause,
        })
    }

    /// Returns the baseline for the holds of a lock, which it shares with its siblings.
    pub(crate) fn holds(&self, lock: &ZnodePath) -> Option<&Baseline> {
        self.baseline(&family_pattern(lock), Measure::Hold)
    }

    /// Whether the turns at a lock or its siblings suggest that several clients hold it at once.
    pub(crate) fn is_shared(&self, lock: &ZnodePath) -> bool {
        self.get(&family_pattern(lock))
            .is_some_and(|known| known.is_shared)
    }

    /// Whether any baseline has examples, in which case a limit may change merely because time
    /// passes. Takes time linear in the number of paths.
    pub(crate) fn have_examples(&self) -> bool {
        self.by_path.values().any(|lessons| lessons.has_examples())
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

    /// Applies `change` to the lessons of a path, and creates them if necessary. Takes amortised
    /// logarithmic time.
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

    pub(super) fn update_baseline(
        &mut self,
        key: &BaselineKey,
        at: Timestamp,
        change: impl FnOnce(&mut Baseline),
    ) {
        self.update(&key.path, at, |lessons| {
            change(lessons.baseline_mut(key.measure));
        });
    }

    /// See [`Baseline::forget`].
    pub(crate) fn forget(
        &mut self,
        key: &BaselineKey,
        period: &RangeInclusive<Timestamp>,
        excused_ms: &Range<u64>,
    ) {
        if self.get(&key.path).is_some() {
            self.update_baseline(key, *period.end(), |baseline| {
                baseline.forget(key, period, excused_ms);
            });
        }
    }

    /// Returns the paths whose lessons differ from those in `earlier`. A path that was forgotten
    /// comes with `None`. Takes time linear in the size of the difference.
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
            self.forget_some();
        }
    }

    /// Forgets paths to make room. The paths are grouped into [`Crowds`] of similar names, and the
    /// rarely used paths of large crowds go first. Other paths go only if that frees too little:
    /// between half and nine tenths of `MAX_PATHS` are kept.
    fn forget_some(&mut self) {
        const MIN_CROWD: usize = 100;

        let mut all: Vec<_> = std::mem::take(&mut self.by_path).into_iter().collect();
        all.sort_by_cached_key(|(_, lessons)| Reverse(lessons.worth()));

        let mut crowds = Crowds::default();
        let rank = |entry: (ZnodePath, Arc<PathLessons>)| {
            let rank = crowds.rank(&entry.0);
            let is_spare = rank >= MIN_CROWD && entry.1.is_one_off();
            ((is_spare, rank), entry)
        };
        let mut ranked: Vec<_> = all.into_iter().map(rank).collect();
        ranked.sort_by_key(|(rank, _)| *rank);

        let valuable = ranked.partition_point(|((is_spare, _), _)| !is_spare);
        let kept = valuable.clamp(Self::MAX_PATHS / 2, Self::MAX_PATHS / 10 * 9);
        for (_, (forgotten, _)) in ranked.split_off(kept) {
            set_entry(&mut self.roles, &forgotten, None);
        }
        self.by_path = ranked.into_iter().map(|(_, entry)| entry).collect();
    }
}

/// Restores the paths that [`Lessons::changes_since`] has listed.
impl FromIterator<(ZnodePath, PathLessons)> for Lessons {
    fn from_iter<I: IntoIterator<Item = (ZnodePath, PathLessons)>>(paths: I) -> Self {
        let mut all = Self::default();
        for (key, mut lessons) in paths {
            for measure in [Measure::Hold, Measure::Claim, Measure::Pause] {
                lessons.baseline_mut(measure).upgrade();
            }
            all.insert(key, lessons);
        }
        all
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Zxid;

    use super::*;
    use crate::Thresholds;
    use crate::learn::baseline::{Example, Uses};

    fn hold(lessons: &mut Lessons, lock: &ZnodePath) {
        let key = BaselineKey::of_lock(lock);
        lessons.update_baseline(&key, Timestamp(0), |baseline| {
            let ended = Example::new(0, Timestamp(0), Zxid(0));
            baseline.add(&key, ended, Uses::ALL, &Thresholds::default());
        });
    }

    #[test]
    fn one_off_locks_displace_no_lessons() {
        let lock =
            |kind: &str, number| ZnodePath::parse(&format!("/{kind}/{number}/lock")).unwrap();
        let mut lessons = Lessons::default();
        for number in 0..6_000 {
            (0..5).for_each(|_| hold(&mut lessons, &lock("tenants", number)));
        }
        for number in 0..Lessons::MAX_PATHS {
            hold(&mut lessons, &lock("orders", number));
        }

        assert!((0..6_000).all(|number| lessons.count(&lock("tenants", number)) == 5));
        assert!(lessons.by_path.len() <= Lessons::MAX_PATHS);
    }

    #[test]
    fn short_lived_queues_do_not_displace_an_idle_lock() {
        let lock = ZnodePath::parse("/app/ledger").unwrap();
        let mut lessons = Lessons::default();
        hold(&mut lessons, &lock);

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
