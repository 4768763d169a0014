//! The range and the recorded holds of a timeline. Locks and queues share them, because a claim is
//! recorded like a hold.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::{LockTimelineRequest, RecordedPeriodRequest};
use zooscope_protocol::history::{LockTimeline, ThinnedPeriod};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::api::{self, ApiError};
use crate::browser::{scoped_timeout, sleep};
use crate::components::{dynamic, option_control, reset_zoom_button};
use crate::router::{LOCK_SPAN, Router, UrlOption};
use crate::state::views::ViewContent;
use crate::state::{
    Clock, ClusterState, Fetch, Rewind, Stream, ViewHandle, browser_time_ms, use_fetch, use_request,
};
use crate::timeline::{DAY_MS, HOUR_MS, Shape, TimeRange, clip_at, gap_sides, thinned_shape};

const SAMPLE_INTERVAL_MS: i64 = 1_000;
const BUSY_SAMPLE_INTERVAL_MS: i64 = 2_000;
const MAX_CONTENDERS: u32 = 1_000;
/// The debounce delay for panning and zooming.
const LOAD_DELAY: Duration = Duration::from_millis(100);
const MIN_RELOAD_INTERVAL_MS: i64 = 1_500;
const LARGE_RELOAD_INTERVAL_MS: i64 = 6_000;
const RETRY_INTERVAL_MS: i64 = 10_000;
/// If the caller's range ends at most this long ago, it is treated as following the present.
const MAX_RANGE_DELAY_MS: i64 = 15_000;

/// The time spans that the user can choose. `None` chooses a span that fits the current holds and
/// waits.
#[rustfmt::skip]
pub(crate) static LOCK_SPANS: [UrlOption<Option<i64>>; 5] = [
    UrlOption { value: None, in_url: "", label: "Auto" },
    UrlOption { value: Some(HOUR_MS / 12), in_url: "5m", label: "5m" },
    UrlOption { value: Some(HOUR_MS), in_url: "1h", label: "1h" },
    UrlOption { value: Some(DAY_MS), in_url: "24h", label: "24h" },
    UrlOption { value: Some(7 * DAY_MS), in_url: "7d", label: "7d" },
];

/// The time range of a timeline, and the recorded data for it. All methods read signals.
#[derive(Clone, Copy)]
pub(crate) struct Recording {
    /// The visible time range. It never reaches beyond the moment that the page shows.
    pub(crate) range: Memo<TimeRange>,
    /// The start of the recording. `None` if nothing is recorded.
    pub(crate) recorded_since: Memo<Option<Timestamp>>,
    /// Whether the console has a recording, or `None` until it has answered.
    pub(crate) has_recording: Memo<Option<bool>>,
    /// The recorded holds and waits, without anything that happened after the moment that the page
    /// shows.
    pub(crate) timeline: Fetch<LockTimeline>,
    /// The parts of the range from which short holds were removed. They are known even if none of
    /// this lock's holds remain in them.
    pub(crate) thinned: Memo<Vec<ThinnedPeriod>>,
    /// The time of the newest mark of an action.
    pub(super) acted_at: RwSignal<Option<Timestamp>>,
    /// Whether the first answer about the past is still missing.
    pub(super) is_loading: Memo<bool>,
    pub(crate) clock: Clock,
}

impl Recording {
    /// Follows the recording of `path`.
    ///
    /// The range is the zoom or the selected time, or else the `given` range, or else the span that
    /// the user has chosen. `auto` computes the automatic range from the start of the recording,
    /// the time of the last action, and the present.
    pub(crate) fn follow(
        path: &ZnodePath,
        given: Option<Signal<TimeRange>>,
        has_past: Signal<bool>,
        auto: impl Fn(Option<Timestamp>, Option<Timestamp>, Timestamp) -> TimeRange
        + Send
        + Sync
        + 'static,
    ) -> Self {
        let clock = expect_context::<Stream>().clock;

        let period = use_request(|| Some(RecordedPeriodRequest {}));
        let recorded_since = Memo::new(move |_| period.last_value(|period| period.since)?);
        let has_recording = Memo::new(move |_| period.last_value(|period| period.since.is_some()));
        // A console that has just started has recorded nothing yet.
        period.refresh_every(Duration::from_secs(2), move || {
            recorded_since.get().is_none()
        });

        let acted_at = RwSignal::new(None);
        let auto = move |since, now| auto(since, acted_at.get(), now);
        let range = follow_range(auto, recorded_since, given);
        let is_wanted = Memo::new(move |_| has_past.get() && recorded_since.get().is_some());
        let timeline = load_timeline(path.clone(), range, is_wanted);

        let is_loading = Memo::new(move |_| match has_recording.get() {
            None => period.last_error().is_none(),
            Some(_) => {
                is_wanted.get()
                    && timeline.last_value(|_| ()).is_none()
                    && timeline.last_error().is_none()
            }
        });

        let thinned = Memo::new(move |_| {
            let range = range.get();
            let periods = timeline.last_value(|timeline| timeline.thinned.clone());
            let periods = periods.filter(|_| timeline.last_error().is_none());
            let periods = periods.or_else(|| period.last_value(|period| period.thinned.clone()));

            let mut periods = periods.unwrap_or_default();
            periods.retain(|period| period.since <= range.to && range.from < period.until);
            periods
        });

        Self {
            range,
            recorded_since,
            has_recording,
            timeline,
            thinned,
            acted_at,
            is_loading,
            clock,
        }
    }

    /// Whether the range ends at the moment that the page shows.
    pub(crate) fn reaches_moment(self) -> bool {
        self.range.get().to.0 >= self.clock.now()
    }

    /// Returns the left and right edge of each period that is not recorded.
    pub(crate) fn gap_sides(self) -> Vec<(f64, f64)> {
        let range = self.range.get();
        let gaps = |timeline: &LockTimeline| gap_sides(range, &timeline.gaps);
        let mut sides = self.timeline.last_value(gaps).unwrap_or_default();

        let start = self
            .recorded_since
            .get()
            .filter(|start| *start > range.from);
        sides.extend(start.map(|start| (0.0, range.position(start))));
        sides
    }

    /// Returns the SVG shape that covers the thinned periods.
    pub(super) fn thinned_shape(self) -> Shape {
        thinned_shape(self.range.get(), &self.thinned.read())
    }
}

/// Renders the control that chooses the time span, or resets the zoom.
pub(crate) fn range_control(has_spans: bool) -> AnyView {
    let rewind = expect_context::<Rewind>();
    let is_zoomed = Memo::new(move |_| rewind.zoom.read().is_some());

    let control = move || match is_zoomed.get() {
        // While the page shows the past, the time bar has this button.
        true => rewind.moment().is_none().then(reset_zoom_button),
        false => (has_spans && rewind.selection.read().is_none())
            .then(|| option_control("Time axis", LOCK_SPAN, &LOCK_SPANS)),
    };
    dynamic(control).into_any()
}

/// Returns a throttled copy of a view's content. A change is copied at once, unless the last copy
/// is less than a second old, or less than two seconds if `is_busy` returns true. Content for a
/// past moment is never delayed.
pub(crate) fn sample<C>(
    view: ViewHandle<C>,
    clock: Clock,
    is_busy: fn(&C) -> bool,
) -> ReadSignal<Option<C>>
where
    C: ViewContent + Clone + PartialEq + Send + Sync,
{
    let (line, set_line) = signal(None::<C>);
    let due = Trigger::new();
    let copied_at = StoredValue::new(0);

    // The view changes with every frame. This memo keeps those changes from waking the effect while
    // it waits.
    let is_ready = Memo::new(move |_| view.is_ready());

    Effect::new(move || {
        due.track();
        let is_ready = is_ready.get();
        let is_live = is_ready && clock.moment.get().is_none();

        let interval_ms = match line.with_untracked(|line| line.as_ref().is_some_and(is_busy)) {
            true => BUSY_SAMPLE_INTERVAL_MS,
            false => SAMPLE_INTERVAL_MS,
        };
        let wait = copied_at.get_value() + interval_ms - browser_time_ms();
        // A wait of more than one interval means that the browser's clock was set back, so it is
        // skipped. The early return does not read the view, so only the timer continues the wait.
        if is_live && (1..=interval_ms).contains(&wait) {
            return scoped_timeout(
                move || due.notify(),
                Duration::from_millis(wait.unsigned_abs()),
            );
        }

        let current = view.read(C::clone).filter(|_| is_ready);
        if *line.read_untracked() != current {
            copied_at.set_value(if is_live { browser_time_ms() } else { 0 });
            set_line.set(current);
        }
    });

    line
}

fn follow_range(
    auto: impl Fn(Option<Timestamp>, Timestamp) -> TimeRange + Send + Sync + 'static,
    recorded_since: Memo<Option<Timestamp>>,
    given: Option<Signal<TimeRange>>,
) -> Memo<TimeRange> {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    Memo::new(move |_| {
        let now = Timestamp(clock.now());
        let selected = rewind.selection.get().map(|selection| selection.range);
        if let Some(zoom) = (rewind.zoom.get().or(selected)).filter(|zoom| zoom.from < now) {
            return TimeRange::between(zoom.from, zoom.to.min(now));
        }

        if let Some(given) = given.map(|given| given.get()) {
            let follows_present = given.to.0 + MAX_RANGE_DELAY_MS >= now.0;
            let to = if follows_present { now } else { given.to };
            return TimeRange::between(given.from.min(to), to);
        }

        match router.option(LOCK_SPAN, &LOCK_SPANS) {
            Some(span) => TimeRange::ending_at(now, span).fitted(recorded_since.get()),
            None => auto(recorded_since.get(), now),
        }
    })
}

fn load_timeline(
    path: ZnodePath,
    range: Memo<TimeRange>,
    is_wanted: Memo<bool>,
) -> Fetch<LockTimeline> {
    let clock = expect_context::<Stream>().clock;

    let is_large = |timeline: &LockTimeline| timeline.is_queue && timeline.left_out > 0;
    load_range(range, is_wanted, is_large, move |cluster, range| {
        let moment = clock.moment.get_untracked();
        let request = LockTimelineRequest {
            path: path.clone(),
            from: Some(range.from),
            to: Some(range.to),
            limit: Some(MAX_CONTENDERS),
        };

        async move {
            let mut timeline = api::read(&cluster, &request).await?;
            if let Some(moment) = moment {
                clip_at(&mut timeline, moment);
            }
            Ok(timeline)
        }
    })
}

/// Loads the data for a time range. `load` gets the cluster and the range to request.
///
/// A range that follows the present is loaded again once it has moved by a few pixels. That happens
/// less often if the console is slow or `is_large` returns true for its answer.
pub(crate) fn load_range<T, F>(
    range: Memo<TimeRange>,
    is_wanted: Memo<bool>,
    is_large: fn(&T) -> bool,
    load: impl Fn(String, TimeRange) -> F + Clone + 'static,
) -> Fetch<T>
where
    T: Send + Sync + 'static,
    F: Future<Output = Result<T, ApiError>> + 'static,
{
    /// A range is loaded again after it has moved by this fraction of its length: 1/200.
    const RELOADS_PER_SPAN: i64 = 200;
    /// The minimum pause between two requests, as a multiple of the time that the last answer took.
    /// No pause is longer than a minute.
    const PAUSE_FACTOR: i64 = 5;

    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    // Loading waits for the cluster's status. Only the status tells whether "the present" is the
    // end of a data directory's files.
    let info = expect_context::<ClusterState>().info;
    let key = move || {
        let knows_present = info.read().is_some() || clock.files().is_some();
        let choice = (
            router.query(LOCK_SPAN),
            rewind.zoom.get(),
            clock.moment.get(),
        );
        (knows_present && is_wanted.get()).then(|| (router.cluster(), choice))
    };

    let loaded = StoredValue::new(None::<TimeRange>);
    let next_load = StoredValue::new(0);
    let fetch = use_fetch(key, move |(cluster, _)| {
        let load = load.clone();

        async move {
            sleep(LOAD_DELAY).await;
            let range = range.get_untracked();
            // One millisecond is added, because the end of a range is exclusive and the page often
            // shows the exact moment of a change.
            let to = Timestamp(range.to.0 + 1);

            let started = browser_time_ms();
            let answer = load(cluster, TimeRange { to, ..range }).await;

            let pause = match &answer {
                Ok(answer) if is_large(answer) => {
                    (range.span_ms() / RELOADS_PER_SPAN).max(LARGE_RELOAD_INTERVAL_MS)
                }
                Ok(_) => (range.span_ms() / RELOADS_PER_SPAN).max(MIN_RELOAD_INTERVAL_MS),
                Err(_) => RETRY_INTERVAL_MS,
            };

            let now = browser_time_ms();
            next_load.set_value(now + pause.max((now - started) * PAUSE_FACTOR).min(60_000));
            loaded.set_value(answer.is_ok().then_some(range));
            answer
        }
    });

    let is_due = move || {
        browser_time_ms() >= next_load.get_value() && loaded.get_value() != Some(range.get())
    };
    fetch.refresh_every(Duration::from_secs(1), is_due);
    fetch
}
