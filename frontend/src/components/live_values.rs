//! Live durations and timestamps.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::text::duration::{Bound, Elapsed};

use crate::components::{level_class, wrapping_code};
use crate::format::{
    Level, TextPart, format_countdown, format_time, format_timestamp, or_unknown, polyline_points,
    split_timestamps,
};
use crate::lists::Highlight;
use crate::state::{Stream, browser_time_ms, utc_offset_minutes};
use crate::text;

pub(crate) fn elapsed(
    moment: impl Fn() -> Option<Timestamp> + Send + Sync + 'static,
) -> impl IntoView {
    elapsed_with_level(moment, || Level::Ok)
}

pub(crate) fn age(moment: Timestamp) -> impl IntoView {
    elapsed(move || Some(moment))
}

/// Renders a sentence in which the last `{age}` is replaced by the live age. Only the last one
/// counts, because a name earlier in the sentence may contain any text.
pub(crate) fn with_age(sentence: &str, moment: Timestamp) -> AnyView {
    let (before, after) = sentence.rsplit_once("{age}").unwrap_or((sentence, ""));
    let before = before.to_owned();
    let after = (!after.is_empty()).then(|| after.to_owned());

    view! { {before} {age(moment)} {after} }.into_any()
}

/// Renders the time since a moment in the colour of a level. The server decides which durations are
/// too long.
pub(crate) fn elapsed_with_level(
    moment: impl Fn() -> Option<Timestamp> + Send + Sync + 'static,
    level: impl Fn() -> Level + Send + Sync + 'static,
) -> impl IntoView {
    duration(
        move || Some(Elapsed::running(moment()?, Bound::Exact)),
        level,
    )
}

/// Renders a running duration. All running durations go through this function, so that the same
/// duration has the same text everywhere on the screen.
pub(crate) fn duration(
    elapsed: impl Fn() -> Option<Elapsed> + Send + Sync + 'static,
    level: impl Fn() -> Level + Send + Sync + 'static,
) -> AnyView {
    live_time(
        Memo::new(move |_| elapsed()),
        Memo::new(move |_| level()),
        Elapsed::text,
    )
}

/// Renders a time that counts up. Its tooltip shows the start and, if the duration is only a bound,
/// the reason.
fn live_time(
    elapsed: Memo<Option<Elapsed>>,
    level: Memo<Level>,
    format: fn(Elapsed, Timestamp) -> String,
) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let text = move || {
        let text = elapsed
            .get()
            .map(|elapsed| format(elapsed, Timestamp(clock.now())));
        or_unknown(text)
    };

    // An ordinary duration is no evidence of health, so it is not green.
    let class = move || match level.get() {
        Level::Ok => "num".to_owned(),
        level => format!("num {}", level_class(level)),
    };
    view! { <time class=class title=move || elapsed.get().map(tooltip)>{text}</time> }.into_any()
}

fn tooltip(elapsed: Elapsed) -> String {
    let reason = match elapsed.bound {
        Bound::Exact => None,
        Bound::AtMost => Some(
            "At most: the console did not see the acquisition, so this counts from the request.",
        ),
        Bound::AtLeast => {
            Some("At least: the console does not know the start, or did not see the end.")
        }
        Bound::About => Some("Roughly: the console saw neither the acquisition nor the end."),
    };
    let end = elapsed
        .until
        .map(|until| format!("to {}", local_and_utc(until)));

    let lines = [
        Some(local_and_utc(elapsed.since)),
        end,
        reason.map(str::to_owned),
    ];
    lines.into_iter().flatten().collect::<Vec<_>>().join("\n")
}

pub(crate) fn countdown(moment: Timestamp) -> impl IntoView + use<> {
    const SOON_MS: i64 = 60_000;

    let clock = expect_context::<Stream>().clock;
    let level = Memo::new(move |_| {
        if moment.0 - clock.now() < SOON_MS {
            Level::Info
        } else {
            Level::Ok
        }
    });
    // The countdown reuses `Elapsed`, whose `since` holds the future moment here.
    let end = Memo::new(move |_| Some(Elapsed::running(moment, Bound::Exact)));
    live_time(end, level, |end, now| format_countdown(end.since.0 - now.0))
}

/// Formats a moment in local time, such as `2026-01-31 03:12:40.089`.
pub(crate) fn local_time(moment: Timestamp) -> String {
    format_timestamp(moment.0, utc_offset_minutes(moment))
}

/// Formats a moment in local time without milliseconds, such as `2026-01-31 03:12:40`.
pub(crate) fn local_seconds(moment: Timestamp) -> String {
    local_time(moment)
        .chars()
        .take("2026-01-31 03:12:40".len())
        .collect()
}

/// Formats a moment for a tooltip, with one line for local time and one for UTC. If the browser
/// uses UTC, there is only one line.
pub(crate) fn local_and_utc(moment: Timestamp) -> String {
    match utc_offset_minutes(moment) {
        0 => utc_time(moment),
        _ => format!("{} local time\n{}", local_time(moment), utc_time(moment)),
    }
}

fn utc_time(moment: Timestamp) -> String {
    format!("{} UTC", format_timestamp(moment.0, 0))
}

/// The local time, with UTC in its tooltip.
pub(crate) fn date_and_time(moment: Timestamp) -> impl IntoView + use<> {
    view! { <time class="num" title=utc_time(moment)>{local_time(moment)}</time> }
}

/// Formats the local time of day, such as `03:12:40`.
pub(crate) fn short_time(moment: Timestamp) -> String {
    format_time(moment.0, utc_offset_minutes(moment))
        .chars()
        .take("03:12:40".len())
        .collect()
}

pub(crate) fn time_of_day(moment: Timestamp) -> impl IntoView + use<> {
    let text = format_time(moment.0, utc_offset_minutes(moment));
    view! { <time class="num" title=local_and_utc(moment)>{text}</time> }
}

/// Renders a sentence from the server. Text between backticks becomes code, and timestamps become
/// local times.
pub(crate) fn prose(sentence: &str) -> impl IntoView + use<> {
    let part = |(index, part): (usize, &str)| {
        // The parts alternate between text and code, beginning with text.
        if index % 2 == 1 {
            return view! { <code>{wrapping_code(part)}</code> }.into_any();
        }
        with_local_times(part)
    };

    let parts = text::split_code(sentence).into_iter();
    parts.enumerate().map(part).collect_view()
}

fn with_local_times(text: &str) -> AnyView {
    let render = |part| match part {
        TextPart::Text(text) => str::to_owned(text).into_any(),
        TextPart::Timestamp(timestamp) => time_and_age(Timestamp(timestamp)),
    };

    let parts = split_timestamps(text).into_iter().map(render);
    parts.collect_view().into_any()
}

/// Renders a time and how long ago it was. The date is left out if it is the day that the page
/// shows.
fn time_and_age(timestamp: Timestamp) -> AnyView {
    // The clock is read untracked, so that the sentence is not redrawn every second.
    let now = untrack(|| expect_context::<Stream>().clock.now());
    let elapsed_text = (now > timestamp.0).then(|| view! { " (" {age(timestamp)} " ago)" });

    let mut time = local_seconds(timestamp);
    let day = "2026-01-31 ".len();
    if time.get(..day) == local_time(Timestamp(now)).get(..day) {
        time.drain(..day);
    }

    view! { <time class="num" title=local_and_utc(timestamp)>{time}</time> {elapsed_text} }
        .into_any()
}

/// Like `text_of`, but highlighted when it changes.
pub(crate) fn highlighted<T: Send + Sync + 'static>(
    row: Memo<Option<T>>,
    text: fn(&T) -> String,
) -> AnyView {
    let value = Memo::new(move |_| row.read().as_ref().map(text).unwrap_or_default());
    let class = highlight_class(value);
    view! { <span class=class>{value}</span> }.into_any()
}

/// The class of an element that is highlighted when `value` changes.
fn highlight_class(value: Memo<String>) -> impl Fn() -> &'static str + Copy + Send + 'static {
    let stream = expect_context::<Stream>();
    let highlight = Memo::new(move |before: Option<&Highlight>| {
        value.with(|_| ());
        let now = browser_time_ms();
        before.map_or_else(
            || Highlight::new(now),
            |highlight| highlight.changed(now, stream.is_busy()),
        )
    });

    // This memo notifies only when a new highlight begins.
    let count = Memo::new(move |_| highlight.read().count);

    // Two classes with the same animation alternate, so that each change restarts it.
    move || match count.get() {
        0 => "",
        odd if odd % 2 == 1 => "highlight-a",
        _ => "highlight-b",
    }
}

const SPARKLINE_WIDTH: f64 = 72.0;
const SPARKLINE_HEIGHT: f64 = 18.0;

/// Renders a tiny line chart. It has no room for a scale, so `describe` must name the quantity and
/// the scale for the tooltip.
pub(crate) fn sparkline(
    values: impl Fn() -> Vec<u32> + Send + Sync + 'static,
    describe: impl Fn(&[u32]) -> String + Send + Sync + 'static,
) -> impl IntoView {
    let values = Memo::new(move |_| values());
    let label = Memo::new(move |_| describe(&values.read()));
    let line =
        move || values.with(|values| polyline_points(values, SPARKLINE_WIDTH, SPARKLINE_HEIGHT));

    let area = move || {
        let line = line();
        if line.is_empty() {
            line
        } else {
            format!("0,{SPARKLINE_HEIGHT} {line} {SPARKLINE_WIDTH},{SPARKLINE_HEIGHT}")
        }
    };

    view! {
        <span class="sparkline-tooltip" title=label>
            <svg
                class="sparkline"
                viewBox="0 0 72 18"
                width="72"
                height="18"
                role="img"
                aria-label=label
                preserveAspectRatio="none"
            >
                <polygon points=area></polygon>
                <polyline points=line></polyline>
            </svg>
        </span>
    }
}
