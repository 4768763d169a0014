//! Recognises the jobs that run at one time of day, from daily to monthly.
//!
//! The past runs of a job are given as a bit set in a `u128`, counted back from some moment. Bit
//! `n` means that a run began `n` days before that moment, at about the same time of day. For
//! example, `0b1110` stands for runs on each of the three previous days.
//!
//! All dates are in UTC, because the console does not know the time zone of a job.

use chrono::{DateTime, Datelike as _, Days, Months, NaiveDate};
use zooscope_protocol::Timestamp;

use super::{DAY_MS, HOUR_MS};

/// Four runs of a monthly job fit into this many days.
pub(super) const MAX_DAYS: u32 = u128::BITS;
/// How far the start of a job may vary. This includes the change to summer time.
const TIME_OF_DAY_MS: u64 = 2 * HOUR_MS;
const MIN_RUNS: u32 = 3;
/// The maximum number of runs among which a monthly schedule is sought. It leaves room for two
/// monthly jobs at the same time of day.
const MAX_MONTHLY_RUNS: u32 = 10;

/// A moment at which a scheduled job may be due.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Slot {
    /// The start of a duration that has not ended yet, and so is no evidence for the schedule.
    Next(Timestamp),
    /// The start of the latest run, which itself counts as evidence for the schedule.
    Last(Timestamp),
}

impl Slot {
    pub(super) fn time(self) -> Timestamp {
        match self {
            Self::Next(time) | Self::Last(time) => time,
        }
    }

    /// Returns the bit that stands for a run in a set of days. Returns 0 if the run began at
    /// another time of day than this slot, or on a later day.
    pub(super) fn day_of(self, run: Timestamp) -> u128 {
        let latest = Timestamp(self.time().0.saturating_add_unsigned(TIME_OF_DAY_MS));
        let days = u32::try_from(run.millis_until(latest) / DAY_MS).unwrap_or(u32::MAX);

        match run <= latest && has_same_time_of_day(run, self.time()) {
            true => 1_u128.checked_shl(days).unwrap_or(0),
            false => 0,
        }
    }

    /// Returns the subset of `runs` that follows a schedule on which this slot lies.
    ///
    /// One run of a job may have several long durations. After the first of them, today's run has
    /// taken place, and is evidence that the job is due for the others.
    pub(super) fn scheduled_runs(self, runs: u128) -> u128 {
        match self {
            Self::Next(time) if runs & 1 != 0 => {
                self.regular_runs(runs) | Self::Last(time).regular_runs(runs)
            }
            _ => self.regular_runs(runs),
        }
    }

    /// Returns the runs of each schedule of whose last four runs at least three took place.
    fn regular_runs(self, runs: u128) -> u128 {
        if runs.count_ones() < MIN_RUNS {
            return 0;
        }

        // `steps` numbers the last four runs of a schedule, counting back from this slot. A next
        // run has not happened yet, so step 0 is skipped for it.
        let first = u32::from(matches!(self, Self::Next(_)));
        let steps = || first..=first + MIN_RUNS;

        // Try each fixed interval from 2 to 31 days. The runs of a daily job would fit all of them,
        // so runs on adjacent days are ignored, except for the weekly interval.
        let isolated = runs & !(runs << 1) & !(runs >> 1);
        let steady = (2..=31).map(|interval| {
            let days = day_set(steps().map(|step| Some(step * interval)));
            days & if interval == 7 { runs } else { isolated }
        });

        // A monthly schedule is sought only among few runs, because a frequent job runs on the same
        // day of three months by chance.
        let today = DateTime::from_timestamp_millis(self.time().0)
            .map(|time| time.date_naive())
            .filter(|_| runs.count_ones() <= MAX_MONTHLY_RUNS);
        let monthly = MONTHLY.into_iter().map(|day_in_month| {
            isolated & day_set(steps().map(|months| days_back(today?, months, day_in_month)))
        });

        steady
            .chain(monthly)
            .chain([self.daily_runs(runs)])
            .filter(|days| days.count_ones() >= MIN_RUNS)
            .fold(0, |all, days| all | days)
    }

    /// Returns all runs of the last week if three of them followed a daily pattern. Gaps are
    /// allowed because a daily job may skip weekends and holidays.
    fn daily_runs(self, runs: u128) -> u128 {
        let week = match self {
            Self::Next(_) if is_day_off(runs) => 0,
            Self::Next(_) => runs & 0b1111_1110,
            Self::Last(_) => runs & 0b0111_1111,
        };
        match (0..7).any(|days| is_daily(week >> days)) {
            true => week,
            false => 0,
        }
    }
}

fn time_of_day_offset_ms(a: Timestamp, b: Timestamp) -> u64 {
    let offset_ms = a.0.abs_diff(b.0) % DAY_MS;
    offset_ms.min(DAY_MS - offset_ms)
}

pub(super) fn has_same_time_of_day(a: Timestamp, b: Timestamp) -> bool {
    time_of_day_offset_ms(a, b) <= TIME_OF_DAY_MS
}

/// Whether two runs began at almost the same time of day. The margin is so small that a fourth run
/// is still on time if the start keeps drifting as it did over the first three.
pub(super) fn is_punctual(run: Timestamp, last_run: Timestamp) -> bool {
    time_of_day_offset_ms(run, last_run) <= TIME_OF_DAY_MS * 2 / 3
}

/// Whether the lowest bits of `runs` show a daily job: three runs within four days, or three runs
/// with a two-day weekend between two of them.
pub(super) fn is_daily(runs: u128) -> bool {
    (runs & 0b1111).count_ones() >= MIN_RUNS || matches!(runs & 0b1_1111, 0b1_0011 | 0b1_1001)
}

/// Builds a bit set from numbers of days. Days that are `None` or too long ago are left out.
fn day_set(days: impl Iterator<Item = Option<u32>>) -> u128 {
    days.filter_map(|day| 1_u128.checked_shl(day?))
        .fold(0, |all, day| all | day)
}

/// Whether today is probably part of the job's weekend: a week ago the job skipped this weekday and
/// an adjacent one, and two weeks ago it skipped this weekday too. The weekend is not always
/// Saturday and Sunday, least of all in UTC.
fn is_day_off(runs: u128) -> bool {
    // The pattern `0b1001` is a run, two days without one, and another run. At the shifts 5 and 6,
    // bit 7 (a week ago) is one of the two free days.
    let is_weekend_before = |day: u32| (runs >> day) & 0b1111 == 0b1001;
    (is_weekend_before(5) || is_weekend_before(6)) && runs & (1 << 14) == 0
}

/// Finds the day of another month that corresponds to a date. The second argument is the first day
/// of that month.
type DayInMonth = fn(NaiveDate, NaiveDate) -> Option<NaiveDate>;

const MONTHLY: [DayInMonth; 3] = [same_day, same_day_from_end, same_weekday];

fn same_day(date: NaiveDate, month: NaiveDate) -> Option<NaiveDate> {
    month.with_day(date.day().min(month.num_days_in_month().into()))
}

/// Counts the day from the end of the month. East of Greenwich, a job in the first night of a month
/// runs on the last day of the previous month in UTC.
fn same_day_from_end(date: NaiveDate, month: NaiveDate) -> Option<NaiveDate> {
    let days_left = u32::from(date.num_days_in_month()) - date.day();
    let next_month = month.checked_add_months(Months::new(1))?;
    next_month.checked_sub_days(Days::new(u64::from(days_left) + 1))
}

/// Finds the same weekday in the same week of the month, such as the first Sunday.
fn same_weekday(date: NaiveDate, month: NaiveDate) -> Option<NaiveDate> {
    let nth = u8::try_from(date.day0() / 7 + 1).ok()?;
    NaiveDate::from_weekday_of_month_opt(month.year(), month.month(), date.weekday(), nth)
}

/// Returns how many days ago a monthly job would have run `months` months earlier, if it runs
/// today.
fn days_back(today: NaiveDate, months: u32, day_in_month: DayInMonth) -> Option<u32> {
    let month = today.with_day(1)?.checked_sub_months(Months::new(months))?;
    let earlier = day_in_month(today, month)?;
    u32::try_from(today.signed_duration_since(earlier).num_days()).ok()
}

#[cfg(test)]
mod tests {
    use chrono::{NaiveTime, Weekday};

    use super::super::examples::MAX_ALIKE;
    use super::*;

    /// Simulates a job for a year. Returns the number of runs that were not predicted, and the
    /// number of days on which a predicted run did not happen.
    fn misses(runs_on: impl Fn(NaiveDate) -> bool) -> (usize, usize) {
        let mut runs = Vec::new();
        let (mut unexpected, mut in_vain) = (0, 0);

        let first_monday = NaiveDate::from_ymd_opt(2027, 1, 4).unwrap();
        for date in first_monday.iter_days().take(365) {
            let time = Timestamp(date.and_time(NaiveTime::MIN).and_utc().timestamp_millis());
            let slot = Slot::Next(time);
            let days = runs
                .iter()
                .rev()
                .take(MAX_ALIKE)
                .fold(0, |all, run| all | slot.day_of(*run));
            let is_due = slot.scheduled_runs(days) != 0;

            unexpected += usize::from(runs_on(date) && !is_due);
            in_vain += usize::from(!runs_on(date) && is_due);
            runs.extend(runs_on(date).then_some(time));
        }
        (unexpected, in_vain)
    }

    #[test]
    fn steady_job_is_due_from_its_fourth_run() {
        for interval in 1..=31 {
            let (unexpected, in_vain) = misses(|date| date.num_days_from_ce() % interval == 0);
            assert_eq!(unexpected, 3, "every {interval} days");
            // Some intervals look like calendar months for a while.
            assert!(in_vain <= 10, "every {interval} days: {in_vain}");
        }
    }

    #[test]
    fn job_on_weekdays_is_not_due_after_its_first_weekend() {
        for first_day_off in [Weekday::Fri, Weekday::Sat] {
            let days_off = [first_day_off, first_day_off.succ()];
            assert_eq!(misses(|date| !days_off.contains(&date.weekday())), (3, 2));
        }
    }

    #[test]
    fn monthly_job_is_due_from_its_fourth_run() {
        let jobs: [fn(NaiveDate) -> bool; 4] = [
            |date| date.day() == 1,
            |date| date.day() == 15,
            |date| date.succ_opt().unwrap().day() == 1,
            |date| date.weekday() == Weekday::Sun && date.day() <= 7,
        ];

        for (index, runs_on) in jobs.into_iter().enumerate() {
            let (unexpected, in_vain) = misses(runs_on);
            assert_eq!(unexpected, 3, "job {index}");
            assert!(in_vain <= 10, "job {index}: {in_vain}");
        }
    }

    #[test]
    fn irregular_runs_at_one_time_of_day_are_no_schedule() {
        for days in [[1, 2, 6], [1, 4, 6], [3, 7, 12], [7, 14, 22]] {
            let runs = day_set(days.into_iter().map(Some));
            assert_eq!(Slot::Next(Timestamp(0)).scheduled_runs(runs), 0, "{days:?}");
        }
    }

    #[test]
    fn one_missed_run_keeps_the_schedule() {
        for interval in [1, 7, 30] {
            let runs_on = |date: NaiveDate| {
                let day = date.num_days_from_ce();
                day % interval == 0 && day % 420 != 0
            };
            assert_eq!(misses(runs_on).0, 3, "every {interval} days");
        }
    }
}
