//! Shares the console's memory limit among the mirrors of all clusters.
//!
//! Whether memory is short depends on the resident set of the process. Size estimates are used only
//! to choose which mirror must drop its tree, and to tell how much of that tree would fit.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use zooscope_host::resources::{container_memory, machine_memory, resident_memory};
use zooscope_protocol::cluster::memory::{LimitSource, MemoryLimit, MemoryUse};

/// The percentage of the limit that may be in use during a first scan. The rest is left for the
/// journal, the earlier values and the browsers' views, which grow later.
const SCAN_PERCENT: u64 = 75;
/// The percentage of the limit that may be in use once a mirror has a tree.
const LIVE_PERCENT: u64 = 85;
/// Above this percentage of the limit, the mirror that [`State::first_to_stop`] chooses drops its
/// tree at once, and the other large mirrors stop reading.
const EMERGENCY_PERCENT: u64 = 92;
/// If all mirrors together use less than this percentage of the limit, they are not the cause of a
/// shortage.
const NEGLIGIBLE_PERCENT: u64 = 2;
/// How long memory must be short before a mirror drops its tree. A brief shortage may come from a
/// large response, or from memory that the allocator has not returned yet.
const SHORTAGE_TIMEOUT: Duration = Duration::from_secs(2);
/// How long it may take until the memory of a dropped tree is returned to the operating system.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The memory limit of the process, and the mirrors that share it.
#[derive(Debug)]
pub struct MemoryBudget {
    limit: Option<MemoryLimit>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    next_id: u64,
    mirrors: BTreeMap<u64, MirrorSize>,
    /// When a large tree was last dropped.
    released_at: Option<Instant>,
}

#[derive(Debug, Default)]
struct MirrorSize {
    bytes: u64,
    /// The value of `bytes` at the end of the mirror's last scan, or 0 while it has no tree.
    scanned_bytes: u64,
    is_stopped: bool,
    short_since: Option<Instant>,
}

/// One mirror's part of the budget.
#[derive(Debug)]
pub(crate) struct MemoryShare {
    budget: Arc<MemoryBudget>,
    id: u64,
}

/// The estimated memory that a mirror uses now and is about to allocate.
#[derive(Debug, Clone, Copy)]
pub(crate) struct MemoryNeed {
    pub(crate) bytes: u64,
    /// The memory that the mirror is about to allocate.
    pub(crate) upcoming_bytes: u64,
    pub(crate) is_first_scan: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verdict {
    Continue,
    /// Memory is short, but that may pass.
    Wait,
    /// The mirror must drop its tree.
    Stop,
}

impl MemoryBudget {
    /// Creates a budget whose limit is the lowest of `setting_bytes`, the limit of the control
    /// group, and the memory of the machine.
    pub fn new(setting_bytes: Option<u64>) -> Self {
        let limits = [
            (setting_bytes, LimitSource::Setting),
            (container_memory(), LimitSource::Container),
            (machine_memory(), LimitSource::Machine),
        ];
        let known = limits
            .into_iter()
            .filter_map(|(bytes, source)| bytes.map(|bytes| MemoryLimit { bytes, source }));

        Self {
            limit: known.min_by_key(|limit| limit.bytes),
            state: Mutex::default(),
        }
    }

    /// Returns the memory use of the process and its limit. This asks the operating system, which
    /// is cheap.
    pub fn usage(&self) -> MemoryUse {
        MemoryUse {
            used_bytes: resident_memory(),
            limit: self.limit,
        }
    }

    /// Whether optional work, such as an upload, would take memory that the mirrors need.
    pub fn is_tight(&self) -> bool {
        let ceiling = self.percent(SCAN_PERCENT.midpoint(LIVE_PERCENT));
        resident_memory().is_some_and(|used| used > ceiling)
    }

    /// Whether a request can take this much memory for a moment, without a mirror dropping its
    /// tree.
    pub fn has_room_for(&self, bytes: u64) -> bool {
        resident_memory().is_none_or(|used| used + bytes <= self.percent(EMERGENCY_PERCENT))
    }

    pub(crate) fn share(self: &Arc<Self>) -> MemoryShare {
        let mut state = self.state.lock();
        let id = state.next_id;
        state.next_id += 1;
        state.mirrors.insert(id, MirrorSize::default());

        MemoryShare {
            budget: self.clone(),
            id,
        }
    }

    /// Returns this percentage of the limit, in bytes.
    fn percent(&self, percent: u64) -> u64 {
        self.limit
            .map_or(u64::MAX, |limit| limit.bytes / 100 * percent)
    }
}

impl State {
    fn total_bytes(&self) -> u64 {
        self.mirrors.values().map(|mirror| mirror.bytes).sum()
    }

    /// Chooses the mirror that must drop its tree when memory is short.
    ///
    /// A mirror in its first scan is chosen first, so that a new cluster does not push out a
    /// working one. Otherwise it is the mirror that has grown most since its scan. Mirrors with
    /// less than a tenth of the largest one's size are skipped, because they would free too little.
    /// `asking` is the id of the mirror that is about to allocate `upcoming_bytes`.
    fn first_to_stop(&self, asking: u64, upcoming_bytes: u64) -> Option<u64> {
        let sizes = self.mirrors.iter().map(|(&id, mirror)| {
            let bytes = mirror.bytes + if id == asking { upcoming_bytes } else { 0 };
            let is_new = mirror.scanned_bytes == 0;
            let growth = bytes.saturating_sub(mirror.scanned_bytes);
            ((is_new, growth), bytes, id)
        });

        let largest = sizes.clone().map(|(_, bytes, _)| bytes).max()?;
        let candidates = sizes.filter(|(_, bytes, _)| *bytes >= largest / 10);
        candidates.max().map(|(.., id)| id)
    }
}

impl MemoryShare {
    pub(crate) fn limit(&self) -> Option<MemoryLimit> {
        self.budget.limit
    }

    /// Notes the size of the mirror, and decides whether it may go on.
    pub(crate) fn check(&self, need: MemoryNeed) -> Verdict {
        match resident_memory() {
            Some(used) => self.judge(need, used, Instant::now()),
            None => Verdict::Continue,
        }
    }

    /// Decides whether the mirror may go on, given that the process uses `used` bytes.
    ///
    /// If memory is short, only the mirror that [`State::first_to_stop`] chooses has to wait. It
    /// must drop its tree if the shortage lasts, unless another tree has just been dropped and its
    /// memory may still come back.
    fn judge(&self, need: MemoryNeed, used: u64, now: Instant) -> Verdict {
        let budget = &self.budget;
        let mut state = budget.state.lock();
        state.mirrors.entry(self.id).or_default().bytes = need.bytes;

        let ceiling = match need.is_first_scan {
            true => budget.percent(SCAN_PERCENT),
            false => budget.percent(LIVE_PERCENT),
        };
        let negligible = budget.percent(NEGLIGIBLE_PERCENT);
        // `is_first` means that memory is short, that the mirrors are the cause, and that this
        // mirror is the first one to stop.
        let is_first = used + need.upcoming_bytes > ceiling
            && state.total_bytes() + need.upcoming_bytes > negligible
            && state.first_to_stop(self.id, need.upcoming_bytes) == Some(self.id);

        // In an emergency, every large mirror stops reading, and drops its tree if the shortage
        // lasts. Relying on the chosen mirror alone is not safe, because it may be disconnected,
        // and would then never run this check.
        let is_emergency = used > budget.percent(EMERGENCY_PERCENT);
        let must_give_way = is_first || (is_emergency && need.bytes > negligible);
        let is_releasing = state
            .released_at
            .is_some_and(|at| now < at + RELEASE_TIMEOUT);

        let own = state.mirrors.entry(self.id).or_default();
        if !must_give_way {
            own.short_since = None;
            return Verdict::Continue;
        }

        let has_lasted = now >= *own.short_since.get_or_insert(now) + SHORTAGE_TIMEOUT;
        if (has_lasted || (is_first && is_emergency)) && !is_releasing {
            Verdict::Stop
        } else {
            Verdict::Wait
        }
    }

    /// Records the mirror's size at the end of a scan. Later growth is measured from this size.
    pub(crate) fn finish_scan(&self, bytes: u64) {
        let mut state = self.budget.state.lock();
        let own = state.mirrors.entry(self.id).or_default();
        own.bytes = bytes;
        own.scanned_bytes = bytes;
    }

    /// Returns the *capacity*: the memory that the trees of all mirrors may use together without
    /// making a scan fail. That is the ceiling for scans, minus the memory that the process uses
    /// for other things.
    ///
    /// Call this while the mirror still holds the znodes that `own_bytes` estimates. Comparing the
    /// estimate with the resident set then corrects most of its error.
    pub(crate) fn measure_capacity(&self, own_bytes: u64) -> u64 {
        let ceiling = self.budget.percent(SCAN_PERCENT);
        let used = resident_memory().unwrap_or_default();
        let estimated = own_bytes + self.others_bytes();

        ceiling.saturating_sub(used.saturating_sub(estimated))
    }

    /// Returns this mirror's part of a [capacity](Self::measure_capacity). The memory that the
    /// other mirrors don't use is divided equally among the stopped mirrors.
    pub(crate) fn room(&self, capacity: u64) -> u64 {
        let free = capacity.saturating_sub(self.others_bytes());
        let state = self.budget.state.lock();
        let stopped = state.mirrors.values().filter(|mirror| mirror.is_stopped);

        free / stopped.count().max(1) as u64
    }

    /// Returns by how much the limit must rise to give a scan `bytes` more room.
    pub(crate) fn limit_for(bytes: u64) -> u64 {
        bytes / SCAN_PERCENT * 100
    }

    /// Notes that the tree was dropped. `is_stopped` says whether the mirror now waits for room,
    /// instead of scanning again.
    pub(crate) fn release(&self, is_stopped: bool) {
        let mut state = self.budget.state.lock();
        let empty = MirrorSize {
            is_stopped,
            ..MirrorSize::default()
        };

        let before = state.mirrors.insert(self.id, empty).unwrap_or_default();
        if before.bytes > self.budget.percent(NEGLIGIBLE_PERCENT) {
            state.released_at = Some(Instant::now());
        }
    }

    /// Waits until the memory of a dropped tree has been returned to the operating system, or until
    /// [`RELEASE_TIMEOUT`] has passed.
    pub(crate) async fn wait_for_release(&self) {
        let started = Instant::now();
        // The memory counts as returned once the process uses at most two thirds of the ceiling for
        // scans.
        let is_full = |used| used > self.budget.percent(SCAN_PERCENT * 2 / 3);

        while resident_memory().is_some_and(is_full) && started.elapsed() < RELEASE_TIMEOUT {
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    }

    fn others_bytes(&self) -> u64 {
        let state = self.budget.state.lock();
        let others = state.mirrors.iter().filter(|(id, _)| **id != self.id);
        others.map(|(_, mirror)| mirror.bytes).sum()
    }
}

impl Drop for MemoryShare {
    fn drop(&mut self) {
        self.release(false);
        self.budget.state.lock().mirrors.remove(&self.id);
    }
}

#[cfg(test)]
mod tests {
    use Verdict::{Continue, Stop, Wait};

    use super::*;

    const LATER: Duration = Duration::from_secs(60);

    /// Returns a budget of 1,000 bytes. Memory is then short above 750 bytes in a first scan and
    /// above 850 afterwards, and an emergency begins above 920.
    fn budget() -> Arc<MemoryBudget> {
        Arc::new(MemoryBudget::new(Some(1_000)))
    }

    fn scan(bytes: u64, upcoming_bytes: u64) -> MemoryNeed {
        MemoryNeed {
            bytes,
            upcoming_bytes,
            is_first_scan: true,
        }
    }

    fn live(bytes: u64) -> MemoryNeed {
        MemoryNeed {
            is_first_scan: false,
            ..scan(bytes, 0)
        }
    }

    /// Returns the verdict after the same need has lasted for the shortage timeout.
    fn lasting(share: &MemoryShare, need: MemoryNeed, used: u64) -> Verdict {
        let now = Instant::now();
        share.judge(need, used, now);
        share.judge(need, used, now + LATER)
    }

    #[test]
    fn lowest_limit_counts() {
        let source = |setting| MemoryBudget::new(setting).limit.map(|limit| limit.source);

        assert_eq!(source(Some(1_000)), Some(LimitSource::Setting));
        assert_eq!(source(Some(u64::MAX)), source(None));
        assert!(source(None).is_some());
    }

    #[test]
    fn scan_stops_before_a_live_mirror_would() {
        for (need, used, expected) in [
            (scan(600, 0), 740, Continue),
            (scan(600, 0), 760, Stop),
            (scan(10, 700), 100, Stop),
            (live(600), 840, Continue),
            (live(600), 860, Stop),
            (live(10), 990, Continue),
        ] {
            let verdict = lasting(&budget().share(), need, used);
            assert_eq!(verdict, expected, "{need:?} with {used}");
        }
    }

    #[test]
    fn brief_shortage_stops_only_in_an_emergency() {
        let share = budget().share();
        let now = Instant::now();

        assert_eq!(share.judge(live(600), 900, now), Wait);
        assert_eq!(share.judge(live(600), 700, now), Continue);
        assert_eq!(share.judge(live(600), 900, now + LATER), Wait);
        assert_eq!(share.judge(live(600), 930, now + LATER), Stop);
    }

    #[test]
    fn growing_mirror_gives_way_to_a_larger_one() {
        let budget = budget();
        let [settled, growing, tiny] = [(); 3].map(|()| budget.share());
        settled.finish_scan(500);

        assert_eq!(lasting(&growing, scan(300, 0), 900), Stop);
        assert_eq!(lasting(&settled, live(510), 900), Continue);
        assert_eq!(lasting(&tiny, scan(5, 0), 900), Continue);

        growing.release(true);
        assert_eq!(
            settled.judge(live(510), 950, Instant::now()),
            Wait,
            "the memory is about to come back"
        );
    }

    #[test]
    fn first_scan_gives_way_to_a_mirror_that_has_grown() {
        let budget = budget();
        let [grown, new] = [(); 2].map(|()| budget.share());
        grown.finish_scan(10);

        assert_eq!(lasting(&grown, live(600), 650), Continue);
        assert_eq!(lasting(&new, scan(150, 0), 800), Stop);
        assert_eq!(lasting(&grown, live(600), 860), Continue);
    }

    #[test]
    fn mirror_gives_way_if_the_first_one_does_not() {
        let budget = budget();
        let [silent, other] = [(); 2].map(|()| budget.share());
        silent.finish_scan(10);
        other.finish_scan(100);
        assert_eq!(lasting(&silent, live(600), 750), Continue);

        let now = Instant::now();
        assert_eq!(other.judge(live(250), 900, now), Continue);
        assert_eq!(other.judge(live(280), 930, now), Wait);
        assert_eq!(other.judge(live(280), 930, now + LATER), Stop);
    }

    #[test]
    fn stopped_mirrors_share_the_room_that_is_left() {
        let budget = budget();
        let [running, first, second] = [(); 3].map(|()| budget.share());
        running.finish_scan(100);

        first.release(true);
        assert_eq!(first.room(700), 600);
        second.release(true);
        assert_eq!(first.room(700), 300);
        drop((running, second));
        assert_eq!(first.room(700), 700);
    }
}
