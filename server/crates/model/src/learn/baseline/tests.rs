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
