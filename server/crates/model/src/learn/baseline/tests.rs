use super::examples::MAX_ALIKE;
use super::*;

const MINUTE_MS: u64 = 60_000;
const HOUR: u64 = 60;
const DAY: u64 = 24 * HOUR;

/// A lock with short holds. All times are in minutes.
struct Lock {
    baseline: Baseline,
    key: BaselineKey,
}

fn minute(minutes: u64) -> Timestamp {
    Timestamp((20_000 * DAY_MS + minutes * MINUTE_MS).try_into().unwrap())
}

impl Lock {
    fn new() -> Self {
        let mut lock = Self {
            baseline: Baseline::default(),
            key: BaselineKey::of_lock(&ZnodePath::parse("/lock").unwrap()),
        };
        (0..MIN_SHORT_HOLDS).for_each(|_| lock.hold_once(0, 0));
        lock
    }

    fn hold_once(&mut self, start: u64, minutes: u64) {
        let ended = Example::new(minutes * MINUTE_MS, minute(start + minutes), Zxid(0));
        self.baseline
            .add(&self.key, ended, Uses::ALL, &Thresholds::default());
    }

    /// Adds a long hold and then a short one. Returns whether the long hold was overdue.
    fn hold(&mut self, start: u64, minutes: u64) -> bool {
        let is_overdue = self.ordinary(start).is_none_or(|it| minutes >= 2 * it);
        self.hold_once(start, minutes);
        self.hold_once(start + minutes, 0);
        is_overdue
    }

    fn ordinary(&self, at: u64) -> Option<u64> {
        let time = self.baseline.ordinary(&self.key, minute(at), minute(at))?;
        Some(time.ms / MINUTE_MS)
    }
}

#[test]
fn second_longest_is_ordinary() {
    for (holds, now, expected) in [
        (&[(0, 20)][..], 9, None),
        (&[(0, 20), (1, 30), (2, 5)], 9, Some(20)),
        (&[(0, 20), (0, 21), (0, 22)], 9, None),
        (&[(0, 90), (3, 90)], 9, None),
        (&[(0, 90), (3, 90), (6, 80)], 9, Some(80)),
        (&[(0, 20), (5, 20)], 4, None),
        (&[(0, 20), (5, 20)], 72, Some(20)),
        (&[(0, 20), (5, 20)], 73, None),
    ] {
        let mut lock = Lock::new();
        for (hour, minutes) in holds {
            lock.hold(hour * HOUR, *minutes);
        }
        assert_eq!(lock.ordinary(now * HOUR), expected, "{holds:?}");
    }
}

#[test]
fn recurring_batch_alarms_twice_at_any_interval() {
    let mut other_counts = Vec::new();
    for interval in (45..=DAY).step_by(15) {
        let mut lock = Lock::new();
        let starts = (2 * DAY..30 * DAY).step_by(interval as usize);
        let alarms = starts.filter(|start| lock.hold(*start, 20)).count();

        other_counts.extend((alarms != 2).then_some((interval, alarms)));
        assert!(lock.baseline.example_count() <= MAX_ALIKE);
    }
    assert_eq!(other_counts, []);
}

#[test]
fn batch_of_several_holds_is_quiet_once_it_is_learned() {
    // A daily batch is ordinary in its second run. A rarer one has expired by then, and needs the
    // first hold of its third run to show a schedule.
    for (days, expected) in [
        (1, [2, 0, 0, 0, 0]),
        (2, [2, 0, 0, 0, 0]),
        (7, [2, 2, 1, 0, 0]),
    ] {
        for (holds, interval) in [(3, 45), (5, 20), (7, 30)] {
            let mut lock = Lock::new();
            let alarms = [0, 1, 2, 3, 4].map(|run| {
                (0..days).for_each(|day| lock.hold_once((run * days + day) * DAY, 0));
                let night = (run + 1) * days * DAY - 4 * HOUR;
                let starts = (0..holds).map(|hold| night + hold * interval);
                starts.filter(|start| lock.hold(*start, 5)).count()
            });
            assert_eq!(alarms, expected, "{holds} holds every {days} days");
        }
    }
}

#[test]
fn nightly_job_counts_only_at_night_until_two_stray() {
    for (strays, at_noon) in [(&[][..], 2), (&[444], 2), (&[444, 469], 20)] {
        let mut lock = Lock::new();
        for hour in 0..480 {
            let is_long = hour % 24 == 23 || strays.contains(&hour);
            lock.hold(hour * HOUR, if is_long { 20 } else { 2 });
        }

        assert_eq!(lock.ordinary(480 * HOUR), Some(20));
        assert_eq!(lock.ordinary(492 * HOUR), Some(at_noon), "{strays:?}");
    }
}

#[test]
fn nightly_jobs_do_not_displace_a_monthly_one() {
    let mut lock = Lock::new();
    let mut alarms = 0;
    for hour in 0..200 * 24 {
        if [3, 22].contains(&(hour % 24)) || hour % (30 * 24) == 12 {
            alarms += usize::from(lock.hold(hour * HOUR, 20) && hour > 70 * 24);
        }
    }

    assert_eq!(alarms, 0);
    let times = [3, 12, 22].map(|hour| lock.ordinary(200 * DAY + hour * HOUR));
    assert_eq!(times, [Some(20), None, Some(20)]);
}

#[test]
fn rewind_into_an_incident_does_not_count_it() {
    let mut lock = Lock::new();
    for start in [2 * DAY, 3 * DAY] {
        (0..4).for_each(|turn| lock.hold_once(start + 15 * turn, 15));
        lock.hold_once(start + HOUR, 0);
    }
    lock.hold(3 * DAY + 5 * HOUR, 50);

    assert_eq!(lock.ordinary(3 * DAY + 30), None);
    assert_eq!(lock.ordinary(3 * DAY + 2 * HOUR), Some(15));
}

#[test]
fn old_outage_becomes_one_example() {
    let saved = |starts: &[u64]| {
        let example = |start: &u64| serde_json::json!({ "since": minute(*start), "ms": 900_000 });
        let examples: Vec<_> = starts.iter().map(example).collect();
        let json = serde_json::json!({ "recent_ms": vec![200; 15], "examples": examples });

        let mut lock = Lock::new();
        lock.baseline = serde_json::from_value(json).unwrap();
        lock.baseline.upgrade();
        lock
    };

    assert_eq!(saved(&[0, 15, 45, 60]).ordinary(DAY), None);
    assert_eq!(saved(&[0, 5 * HOUR]).ordinary(DAY), Some(15));
    assert_eq!(saved(&[0, 5 * HOUR]).ordinary(4 * DAY), None);
    assert_eq!(saved(&[0, 7 * DAY, 14 * DAY]).ordinary(21 * DAY), Some(15));
}

/// Returns the spread in seconds of a baseline that was saved with these durations in seconds.
fn spread_s(lock: &str, recent_s: &[u32], examples: &[(&str, u64)]) -> Option<u64> {
    let key = |lock: &str| BaselineKey::of_lock(&ZnodePath::parse(lock).unwrap());
    let example = |(lock, seconds): &(&str, u64)| Example {
        sibling: key(lock).sibling,
        ..Example::new(seconds * 1_000, minute(0), Zxid(0))
    };

    let baseline = Baseline {
        recent_ms: recent_s.iter().map(|seconds| seconds * 1_000).collect(),
        examples: Arc::new(examples.iter().map(example).collect()),
        siblings_with_past: Arc::new(key("/locks/tenant-1").sibling.into_iter().collect()),
        ..Baseline::default()
    };
    Some(baseline.spread_ms(&key(lock), minute(1))? / 1_000)
}

#[test]
fn only_one_kind_of_work_with_a_long_tail_has_a_spread() {
    let ranged = [2, 4, 6, 8, 10].repeat(3);
    for (recent_s, example_s, expected) in [
        (vec![2, 4, 6, 20], None, None),
        (vec![2, 4, 6, 8, 20], None, Some(80)),
        ([5, 6, 7, 8, 9].repeat(3), Some(25), None),
        ([1, 1, 2, 90, 90].repeat(3), None, None),
        ([0, 0, 0, 5, 9].repeat(3), None, None),
        (ranged.clone(), None, None),
        (ranged.clone(), Some(25), Some(60)),
        (ranged.clone(), Some(900), None),
    ] {
        let examples = Vec::from_iter(example_s.map(|seconds| ("/lock", seconds)));
        let spread_s = spread_s("/lock", &recent_s, &examples);
        assert_eq!(spread_s, expected, "{recent_s:?} {example_s:?}");
    }
}

#[test]
fn lock_with_a_past_does_not_get_the_spread_of_one_sibling() {
    let [known, busy, other] = ["/locks/tenant-1", "/locks/tenant-2", "/locks/tenant-3"];
    for (lock, examples, expected) in [
        (known, &[(busy, 30), (busy, 20)][..], None),
        (known, &[(busy, 30), (other, 20)], Some(80)),
        (known, &[(known, 20)], Some(80)),
        (other, &[(busy, 30)], Some(80)),
    ] {
        let spread_s = spread_s(lock, &[2, 4, 6, 8, 20].repeat(3), examples);
        assert_eq!(spread_s, expected, "{lock} {examples:?}");
    }
}
