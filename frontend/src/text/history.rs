//! Texts about the past, for the time bar, timelines and incidents. A period is *thinned out* if
//! its short holds were removed from the recording to save space.

use zooscope_protocol::history::contention::TurnFigures;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::{Direction, ThinnedPeriod};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::format::{escape_invisible, format_duration, format_rate, format_timestamp};
use crate::text::{and_more, many};
use crate::timeline::{LockMoment, TimeRange, WorstHold};

pub const PAST_ACTIONS: &str =
    "Actions are disabled in the past. Press L to return to the present.";
pub const NOTHING_RECORDED: &str = "The recording starts later.";
pub const TIME_FORMATS: &str =
    "Enter a time such as 2026-01-31 01:35, yesterday 01:35, 01:35 or 5m.";
pub const LINK_TIME_FORMAT: &str =
    "A link needs a date, a time and a zone, with %2B for the plus sign of an offset.";
pub const ITEMS_NOT_RECORDED: &str = "An item is recorded when it leaves. See “Left recently”.";
pub const CLIENTS_RECORDED: &str = "Client addresses are recorded once a minute.";
pub const CHART_KEYS: &str =
    "Arrow keys move, plus and minus zoom, 0 ends the zoom, and Enter opens that time.";
pub const CHART_HINT: &str = "Drag to zoom, click to rewind";
pub const NO_CONTENDERS_BODY: &str = "No client held or waited for this lock in this period.";
pub const THINNED_NOTE: &str = "Unknown, because this time was thinned out.";
pub const THINNED_CHANGES: &str =
    "Changes may be missing, because short holds were thinned out of the recording.";
pub const THINNED_PROBLEMS: &str =
    "This time was thinned out. Its incidents were kept, but shorter problems may be missing.";

pub fn full_detail_since(time: &str) -> String {
    format!("Every recorded hold is kept since {time}.")
}

/// Says what a timeline lacks because it was thinned out. Returns `None` if there are no thinned
/// periods.
pub fn thinned_periods(
    periods: &[ThinnedPeriod],
    time: impl Fn(Timestamp) -> String,
) -> Option<String> {
    let kept = periods.iter().map(|period| period.kept).min()?;
    let until = periods.iter().map(|period| period.until).max()?;

    Some(format!(
        "The time before {} was thinned out. {}",
        time(until),
        kept.explanation()
    ))
}

/// Describes the acquisition rate of a lock or of its `family`, and what its percentiles cover.
/// `is_partial` says that some acquisitions may be missing.
pub fn summed_acquisitions(
    figures: &TurnFigures,
    is_partial: bool,
    family: Option<&ZnodePath>,
) -> String {
    let Some(count) = figures.acquisitions else {
        return "The number of acquisitions is unknown for this period.".to_owned();
    };

    let acquisitions = at_least(many(count, "acquisition", "acquisitions"), is_partial);
    let rate = format_rate(Some(count as f64 * 60_000.0 / figures.recorded_ms as f64));
    let subject = match family {
        Some(pattern) => format!("All locks {}", escape_invisible(pattern.as_str())),
        None => "In this period".to_owned(),
    };
    format!(
        "{subject}: {acquisitions}, or {rate} a minute. The percentiles count finished holds and waits, and are within 4\u{a0}%."
    )
}

pub fn no_further_change(direction: Direction) -> &'static str {
    match direction {
        Direction::Next => "There is no later change.",
        Direction::Previous => "There is no earlier change.",
    }
}

/// Formats a day and its age, such as `today, 7h 02m ago` or `2026-03-04, 2d 05h ago`.
pub fn day_and_age(at: Timestamp, now: Timestamp, offset_minutes: i64) -> String {
    let day = |at: Timestamp| format_timestamp(at.0, offset_minutes)[..10].to_owned();
    let day = if day(at) == day(now) {
        "today".to_owned()
    } else {
        day(at)
    };
    format!("{day}, {} ago", format_duration(at.millis_until(now)))
}

/// Says how long ago the recording began. `start` is its beginning.
pub fn history_start(start: Timestamp, now: Timestamp) -> String {
    match start.millis_until(now) {
        ..60_000 => "Recording has just started.".to_owned(),
        age => format!("Recording started {} ago.", format_duration(age)),
    }
}

/// Formats a range such as `03:00 – 03:15`. A short range also has seconds, and a long one has the
/// date.
pub fn time_range(range: TimeRange, offset_minutes: i64) -> String {
    // The ranges select characters of `2026-03-04 05:06:07`: `05:06:07` for under 10 minutes,
    // `05:06` for up to a day, and otherwise `03-04 05:06`.
    let part = match range.span_ms() {
        ..600_000 => 11..19,
        600_000..86_400_001 => 11..16,
        _ => 5..16,
    };
    let time = |at: Timestamp| format_timestamp(at.0, offset_minutes)[part.clone()].to_owned();
    format!("{} – {}", time(range.from), time(range.to))
}

/// The length of a chart, rounded to one unit.
pub fn chart_span(millis: i64) -> String {
    // Adding half a unit rounds to the nearest one. Seconds are used below 2 minutes, minutes until
    // they would round to 60, and hours below 2 days.
    match (millis + 500) / 1_000 {
        seconds @ ..120 => format!("{seconds}\u{a0}s"),
        seconds @ ..3_570 => format!("{}\u{a0}min", (seconds + 30) / 60),
        seconds @ ..172_800 => format!("{}\u{a0}h", (seconds + 1_800) / 3_600),
        seconds => format!("{}\u{a0}d", (seconds + 43_200) / 86_400),
    }
}

/// Formats a round duration in one unit, such as `40 s`, `5 min` or `2 h`.
pub fn round_duration(millis: u64) -> String {
    match millis / 1_000 {
        seconds if seconds >= 3_600 && seconds % 3_600 == 0 => format!("{} h", seconds / 3_600),
        seconds if seconds >= 60 && seconds % 60 == 0 => format!("{} min", seconds / 60),
        seconds => format!("{seconds} s"),
    }
}

fn at_least(quantity: String, is_lower_bound: bool) -> String {
    if is_lower_bound {
        format!("at least {quantity}")
    } else {
        quantity
    }
}

pub fn worst_hold(hold: &WorstHold) -> String {
    let length = at_least(format_duration(hold.length_ms()), hold.is_lower_bound);
    let holder = &hold.client;
    let clients = many(hold.waiters as u64, "client", "clients");

    if hold.is_over {
        format!("{holder} held this lock for {length} while {clients} waited")
    } else {
        format!("{holder} has held this lock for {length} while {clients} waited")
    }
}

pub fn contender_end(end: ContenderEnd) -> String {
    let text = match end {
        ContenderEnd::Released => "released",
        ContenderEnd::ReleasedOrClosed => "released or session closed",
        ContenderEnd::SessionClosed => "session closed",
        ContenderEnd::SessionEnded => "session ended",
        ContenderEnd::ConsoleAction => "force-released",
        ContenderEnd::Expired => "session expired",
        ContenderEnd::DeletedBy(session) => return format!("deleted by session {session}"),
    };

    text.to_owned()
}

/// Says that a holder lost the lock when its session expired. `others` is the number of earlier
/// holders that lost it the same way.
pub fn expired_holder(client: &str, time: &str, others: usize) -> String {
    let earlier = match others {
        0 => String::new(),
        count => format!(
            " The same happened to {}.",
            many(count as u64, "earlier holder", "earlier holders")
        ),
    };

    format!(
        "{client} lost this lock {time} when its session expired. It may still be working without the lock.{earlier}"
    )
}

/// Describes the state of a lock at one moment. `moment` is `None` if there is no data for it.
pub fn lock_moment(moment: Option<&LockMoment>) -> String {
    let Some(moment) = moment else {
        return "No data.".to_owned();
    };

    let length = at_least(format_duration(moment.held_ms), moment.is_lower_bound);
    let held = match moment.holders.as_slice() {
        [] if moment.is_partial => "The holder is unknown.".to_owned(),
        [] => "The lock is free.".to_owned(),
        [one] => format!("{one} has held the lock for {length}."),
        [one, rest @ ..] => {
            let others = and_more(rest.len() as u32);
            format!("{one} {others} hold the lock, the longest for {length}.")
        }
    };

    let longest = format_duration(moment.longest_wait_ms);
    let clients = many(moment.waiters as u64, "client", "clients");
    let clients = at_least(clients, moment.is_partial);

    match moment.waiters {
        0 => held,
        1 => format!("{held} Waiting: {clients}, for {longest}."),
        _ => format!("{held} Waiting: {clients}, the longest for {longest}."),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::timeline::HOUR_MS;

    /// The current time in these tests, which is 2026-03-04 05:00:00 UTC.
    const NOW: Timestamp = Timestamp(1_772_600_400_000);

    #[test]
    fn moment_has_its_day_and_age() {
        let text = |hours: i64| day_and_age(Timestamp(NOW.0 - hours * HOUR_MS), NOW, 0);
        assert_eq!(text(2), "today, 2h 00m ago");
        assert_eq!(text(6), "2026-03-03, 6h 00m ago");
    }

    #[test]
    fn history_starts_now_for_a_minute() {
        let text = |age: i64| history_start(Timestamp(NOW.0 - age), NOW);
        assert_eq!(text(59_000), "Recording has just started.");
        assert_eq!(text(2 * HOUR_MS), "Recording started 2h 00m ago.");
    }

    #[test]
    fn long_ranges_have_days() {
        let text = |span| time_range(TimeRange::ending_at(NOW, span), 0);
        assert_eq!(text(60_000), "04:59:00 – 05:00:00");
        assert_eq!(text(HOUR_MS), "04:00 – 05:00");
        assert_eq!(text(48 * HOUR_MS), "03-02 05:00 – 03-04 05:00");
    }

    #[test]
    fn partial_moment_is_never_free() {
        let moment = LockMoment {
            waiters: 2,
            longest_wait_ms: 206_000,
            is_partial: true,
            ..LockMoment::default()
        };

        assert_eq!(
            lock_moment(Some(&moment)),
            "The holder is unknown. Waiting: at least 2 clients, the longest for 3m 26s."
        );
    }

    #[test]
    fn lock_is_described_at_a_moment() {
        assert_eq!(lock_moment(None), "No data.");
        assert_eq!(
            lock_moment(Some(&LockMoment::default())),
            "The lock is free."
        );

        let moment = LockMoment {
            holders: vec!["ann".to_owned()],
            held_ms: 210_000,
            waiters: 19,
            longest_wait_ms: 206_000,
            ..LockMoment::default()
        };

        assert_eq!(
            lock_moment(Some(&moment)),
            "ann has held the lock for 3m 30s. Waiting: 19 clients, the longest for 3m 26s."
        );
    }
}
