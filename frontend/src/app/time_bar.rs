//! The bar above pages that show the past.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::finding::HarmLevel;
use zooscope_protocol::history::{Direction, Incident};
use zooscope_protocol::text::moment::{ParseMomentError, parse_moment};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::browser::scoped_timeout;
use crate::components::{
    Icon, dynamic, icon_button, latest, level_mark, local_and_utc, local_time, problem_level,
    short_time, span_control, time_axis, time_shapes,
};
use crate::format::escape_invisible;
use crate::router::{MOMENT, Page, Router};
use crate::state::{
    Clock, ClusterState, OpenProblems, Rewind, Stream, browser_time_ms, shows_files,
    utc_offset_minutes,
};
use crate::text;
use crate::timeline::{Shape, TimeRange, all_waiters, frame, gap_sides, scale_top, thinned_shape};

/// How long the scrubber, which is the slider that selects the moment, must rest before the page
/// loads that moment.
const DRAG_PAUSE: Duration = Duration::from_millis(120);
#[rustfmt::skip]
const JUMPS: [Jump; 6] = [
    Jump { minutes: -60, label: "−1h", title: "Go back 1 hour" },
    Jump { minutes: -5, label: "−5m", title: "Go back 5 minutes" },
    Jump { minutes: -1, label: "−1m", title: "Go back 1 minute" },
    Jump { minutes: 1, label: "+1m", title: "Go forward 1 minute" },
    Jump { minutes: 5, label: "+5m", title: "Go forward 5 minutes" },
    Jump { minutes: 60, label: "+1h", title: "Go forward 1 hour" },
];

/// A button that moves the shown moment.
struct Jump {
    minutes: i64,
    label: &'static str,
    title: &'static str,
}

#[derive(Clone, Copy, PartialEq)]
enum Bar {
    Hidden,
    /// Only a note is shown, because the URL has a past moment but this page can only show the
    /// present.
    Note,
    /// The URL has a time that cannot be read.
    InvalidTime,
    Scrubber,
}

#[component]
pub(crate) fn TimeBar() -> impl IntoView {
    let router = expect_context::<Router>();
    let clock = expect_context::<Stream>().clock;

    // The memo keeps the scrubber from being redrawn while the user drags it.
    let bar = Memo::new(move |_| match clock.moment.get() {
        _ if !router.is_rewound() && !router.query(MOMENT).is_empty() => Bar::InvalidTime,
        _ if !router.is_rewound() => Bar::Hidden,
        None => Bar::Note,
        Some(_) => Bar::Scrubber,
    });

    dynamic(move || match bar.get() {
        Bar::Hidden => ().into_any(),
        Bar::Note => untrack(live_page_note),
        Bar::InvalidTime => untrack(invalid_time_note),
        Bar::Scrubber => untrack(time_bar),
    })
}

/// Renders the note for pages that cannot be rewound.
fn live_page_note() -> AnyView {
    let router = expect_context::<Router>();
    let moment = move || {
        let at = router.route()?.rewound_to()?;
        Some(view! { <time class="num" title=local_and_utc(at)>{short_time(at)}</time> })
    };

    let note = || match shows_files() {
        true => "This page always shows the end of the files.",
        false => "This page always shows the present.",
    };

    view! {
        <div class="time-bar note" data-testid="live-note">
            <p class="grow">{dynamic(note)} " Other pages show " {dynamic(moment)} "."</p>
            {live_button()}
        </div>
    }
    .into_any()
}

fn invalid_time_note() -> AnyView {
    let shown = || match shows_files() {
        true => "the end of the files",
        false => "the present",
    };

    view! {
        <div class="time-bar note" role="alert" data-testid="invalid-time">
            <p class="grow">
                <span class="strong">"The time in this link is invalid."</span>
                " You see " {dynamic(shown)} ". " {text::LINK_TIME_FORMAT}
            </p>
            {live_button()}
        </div>
    }
    .into_any()
}

fn live_button() -> AnyView {
    let rewind = expect_context::<Rewind>();
    let press = move |_| {
        rewind.leave();
    };
    let label = || {
        if shows_files() {
            "Go to the end"
        } else {
            "Back to live"
        }
    };

    view! {
        <button type="button" class="button solid live-button" data-testid="live-button" on:click=press>
            {dynamic(label)} <kbd>"L"</kbd>
        </button>
    }
    .into_any()
}

fn time_bar() -> AnyView {
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;
    let cluster = expect_context::<ClusterState>();
    // `dragged` is the moment under the slider while the user drags it. The page opens that moment
    // only once the slider has rested for `DRAG_PAUSE`.
    let dragged = RwSignal::new(None::<Timestamp>);

    Effect::new(move || {
        let Some(at) = dragged.get() else { return };
        let open = move || {
            rewind.open(at);
            let _ = dragged.try_set(None);
        };
        scoped_timeout(open, DRAG_PAUSE);
    });

    let shown = latest(move || dragged.get().or_else(|| clock.moment.get()));
    let at = move || shown.get().unwrap_or_default();
    let day = move || match clock.files() {
        Some(_) => local_time(at()).chars().take("2026-01-31".len()).collect(),
        None => text::day_and_age(at(), clock.present(), utc_offset_minutes(at())),
    };

    let previous = move || rewind.step(Direction::Previous);
    let next = move || rewind.step(Direction::Next);

    view! {
        <section class="time-bar" aria-label="Time" data-testid="time-bar">
            <div class="shown-moment">
                <time class="num" data-testid="moment" title=move || local_and_utc(at())>
                    {dynamic(move || short_time(at()))}
                </time>
                <span class="soft num">{dynamic(day)}</span>
            </div>
            <div class="time-steps">
                {icon_button("Previous change (press [)", Icon::PREVIOUS, Some("previous-change"), previous)}
                {icon_button("Next change (press ])", Icon::NEXT, Some("next-change"), next)}
            </div>
            {scrubber(rewind, dragged, shown)}
            <div class="time-tools">{span_control()} {live_button()}</div>
            {time_entry(rewind)}
            <p class="time-note">{dynamic(move || detail_note(rewind, cluster))} {dynamic(move || moment_note(rewind, at()))}</p>
        </section>
    }
    .into_any()
}

/// A field for a time, and buttons that move the shown moment.
fn time_entry(rewind: Rewind) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let typed = RwSignal::new(String::new());
    let error = RwSignal::new(None::<String>);

    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();

        let moment = untrack(|| typed_moment(&typed.get(), clock));
        if let Ok(at) = moment {
            rewind.open(at);
            typed.set(String::new());
        }
        error.set(moment.err());
    };

    let jump_button = move |jump: Jump| {
        let Jump {
            minutes,
            label,
            title,
        } = jump;
        let press = move |_| {
            if let Some(at) = clock.moment.get_untracked() {
                rewind.open(Timestamp(at.0 + minutes * 60_000));
            }
        };
        view! {
            <button type="button" class="button num" title=title data-minutes=minutes.to_string() on:click=press>
                {label}
            </button>
        }
    };

    view! {
        <form class="time-entry" on:submit=submit>
            <div class="field">
                <input
                    type="text"
                    aria-label="Go to time"
                    placeholder="Go to 01:35 or 5m"
                    autocomplete="off"
                    data-testid="time-field"
                    prop:value=move || typed.get()
                    on:input=move |event| typed.set(event_target_value(&event))
                />
            </div>
            <div class="time-jumps">{JUMPS.into_iter().map(jump_button).collect_view()}</div>
            <span role="status" data-testid="time-error">{dynamic(move || error.get())}</span>
        </form>
    }
    .into_any()
}

/// Parses the time that the user has typed. An error is a sentence to show to the user.
pub(super) fn typed_moment(typed: &str, clock: Clock) -> Result<Timestamp, String> {
    let end = clock.present();
    let now = Timestamp(browser_time_ms());
    let at = parse_moment(typed, end, now, utc_offset_minutes).map_err(|error| match error {
        ParseMomentError::Invalid => text::TIME_FORMATS.to_owned(),
        error => text::as_sentence(&error.to_string()),
    })?;

    if clock.files().is_some_and(|files| !files.contains(at)) {
        return Err("This time is not in the files.".to_owned());
    }
    if at > end {
        return Err("This time is in the future.".to_owned());
    }
    Ok(at)
}

/// Renders a chart of the waiters at all locks, with a slider over it that selects the moment.
fn scrubber(
    rewind: Rewind,
    dragged: RwSignal<Option<Timestamp>>,
    shown: Memo<Option<Timestamp>>,
) -> AnyView {
    let position = move || rewind.axis().position(shown.get().unwrap_or_default());
    let shapes = move || {
        let axis = rewind.axis();
        let waiters = rewind.with_map(all_waiters);
        let waiters = waiters.unwrap_or_default();
        let paths = waiters.paths(axis, scale_top(waiters.highest().unwrap_or_default()));
        let incidents = rewind.with_incidents(|incidents| incident_frames(axis, incidents));

        let shapes: Vec<Shape> = vec![
            thinned_shape(axis, &rewind.thinned()),
            ("incident", incidents),
            ("area", paths.area),
            ("line", paths.line),
        ];
        shapes
    };

    // A frame whose two edges are equal is a vertical line.
    let marks = move || vec![("cursor", frame((position(), position())))];
    let gaps = move || gap_sides(rewind.axis(), &rewind.gaps());

    let drag = move |event: web_sys::Event| {
        if let Ok(position) = event_target_value(&event).parse::<f64>() {
            dragged.set(Some(untrack(|| rewind.axis()).time_at(position)));
        }
    };

    view! {
        <div class="scrubber">
            <div class="scrubber-chart">
                {time_shapes(gaps, shapes, marks)}
                <input
                    type="range"
                    min="0"
                    max="1000"
                    step="any"
                    aria-label="Time"
                    aria-valuetext=move || short_time(shown.get().unwrap_or_default())
                    data-testid="scrubber"
                    prop:value=move || position().to_string()
                    on:input=drag
                />
            </div>
            {time_axis(move || rewind.axis())}
        </div>
    }
    .into_any()
}

/// Returns one SVG path that has a frame for each incident on the axis.
fn incident_frames(axis: TimeRange, incidents: &[Incident]) -> String {
    const MIN_WIDTH: f64 = 2.0;

    let is_visible = |incident: &&Incident| {
        incident.since < axis.to && incident.until.is_none_or(|until| until > axis.from)
    };

    let incident_frame = |incident: &Incident| {
        let left = axis.position(incident.since);
        let right = axis.position(incident.until.unwrap_or(axis.to));
        frame((left, right.max(left + MIN_WIDTH)))
    };

    incidents
        .iter()
        .filter(is_visible)
        .map(incident_frame)
        .collect()
}

/// Renders a note that says since when the recording has full detail, if the shown moment or a part
/// of the chart was thinned out.
fn detail_note(rewind: Rewind, cluster: ClusterState) -> Option<AnyView> {
    let full_since = rewind.thinned().iter().map(|period| period.until).max();
    let reach = full_since.map(|since| text::full_detail_since(&local_time(since)));

    let note = match cluster.thinned() {
        Some(kept) => {
            view! { <span class="strong">"Thinned out."</span> " " {kept.explanation()} " " {reach} }.into_any()
        }
        None if full_since? > rewind.axis().from => reach.into_any(),
        None => return None,
    };
    Some(view! { <span class="detail-note" data-testid="detail-note">{note}</span> }.into_any())
}

/// Renders a note about the recording gap or the worst problem at the shown moment.
fn moment_note(rewind: Rewind, at: Timestamp) -> Option<AnyView> {
    let router = expect_context::<Router>();
    let problems = expect_context::<OpenProblems>();
    if let Some(gap) = rewind.gap_at(at) {
        let note = view! {
            <span class="strong">"No data."</span> " " {gap.cause.to_string()} " You see the last known state."
        };
        return Some(note.into_any());
    }

    // While the scrubber is being dragged, the list of problems still belongs to another moment.
    let is_loaded = expect_context::<Stream>().clock.moment.get() == Some(at);
    let worst = problems.current(|list| list.items.first().cloned())??;
    if !is_loaded || worst.harm.level <= HarmLevel::Info {
        return None;
    }

    let scope = match worst.finding.about.path() {
        Some(path) => path.to_string(),
        None => {
            let locks = worst.finding.deadlocked_locks().into_iter();
            locks.map(ZnodePath::as_str).collect::<Vec<_>>().join(", ")
        }
    };

    let note = view! {
        <a class="link" href=router.live_href(Page::Problem(worst.key.to_string())) data-testid="moment-problem">
            {level_mark(problem_level(&worst))} " "
            "At this time: " {text::finding_count(worst.finding.code(), 1)} " " <span class="mono">{escape_invisible(&scope)}</span>
        </a>
    };
    Some(note.into_any())
}
