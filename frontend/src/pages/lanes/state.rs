//! The data of a lock's lanes: the lock from the stream, once a second, and its recorded timeline.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::history::{LockTimeline, ThinnedPeriod};
use zooscope_protocol::request::{LockTimelineRequest, RecordedPeriodRequest};
use zooscope_protocol::view::LockDetail;
use zooscope_protocol::{Lock, LockKind, Timestamp, View, ZnodePath};

use crate::api;
use crate::browser::{scoped_timeout, sleep};
use crate::memo::memo;
use crate::router::{LOCK_SPAN, Router, UrlOption};
use crate::state::{
    Clock, ClusterState, Fetch, Rewind, Stream, ViewHandle, browser_time_ms, use_fetch,
    use_request, use_view,
};
use crate::text::{self, LockWords};
use crate::timeline::{
    Blame, DAY_MS, HOUR_MS, Shape, Span, TimeRange, auto_range, clip_at, gap_sides, has_holds,
    thinned_shape, unrecorded_failures,
};

const SAMPLE_INTERVAL_MS: i64 = 1_000;
const MAX_CONTENDERS: u32 = 1_000;
/// The debounce delay for panning and zooming.
const LOAD_DELAY: Duration = Duration::from_millis(100);
const MIN_RELOAD_INTERVAL_MS: i64 = 1_500;
const RETRY_INTERVAL_MS: i64 = 10_000;
/// A given range that ends at most this long ago follows the present.
const MAX_RANGE_DELAY_MS: i64 = 15_000;
/// The members that [`LockState::lock`] has of each kind.
const FIRST_MEMBERS: usize = 20;

/// `None` fits the present holds and waits.
#[rustfmt::skip]
pub(super) static SPANS: [UrlOption<Option<i64>>; 5] = [
    UrlOption { value: None, in_url: "", label: "Auto" },
    UrlOption { value: Some(HOUR_MS / 12), in_url: "5m", label: "5m" },
    UrlOption { value: Some(HOUR_MS), in_url: "1h", label: "1h" },
    UrlOption { value: Some(DAY_MS), in_url: "24h", label: "24h" },
    UrlOption { value: Some(7 * DAY_MS), in_url: "7d", label: "7d" },
];

/// One lock, at the moment that the page shows. All methods are reactive.
#[derive(Clone, Copy)]
pub(crate) struct LockState {
    /// Changes with every frame. Only for its state of loading.
    pub(crate) view: ViewHandle,
    /// Changes at most once a second, however busy the lock is. `None` until it has arrived.
    pub(crate) line: ReadSignal<Option<LockDetail>>,
    /// The lock of [`Self::line`] with its first holders and waiters. `None` if the path is not a lock.
    pub(crate) lock: Memo<Option<Lock>>,
    pub(crate) blame: Memo<Blame>,
    /// Stays while the lock's directory is gone.
    pub(crate) kind: Memo<LockKind>,
    /// Whether the page has seen the lock, or was asked for its past. Until then, the timeline is not loaded.
    pub(crate) has_past: RwSignal<bool>,
    /// Never reaches beyond the moment that the page shows.
    pub(crate) range: Memo<TimeRange>,
    /// The start of the recording. `None` if nothing is recorded.
    pub(crate) recorded_since: Memo<Option<Timestamp>>,
    /// `None` until the console has said it.
    pub(super) has_recording: Memo<Option<bool>>,
    /// Has nothing that happened after the moment that the page shows.
    pub(crate) timeline: Fetch<LockTimeline>,
    /// The parts of the range that lack short holds. They are known also if nothing of the lock is left in them.
    pub(crate) thinned: Memo<Vec<ThinnedPeriod>>,
    pub(crate) clock: Clock,
}

impl LockState {
    /// Without a `given` range, the user chooses one. A zoom replaces both.
    pub(crate) fn follow(path: &ZnodePath, given: Option<Signal<TimeRange>>) -> Self {
        let clock = expect_context::<Stream>().clock;

        let subscribed = path.clone();
        let view = use_view(move || View::Lock {
            path: subscribed.clone(),
        });
        let line = sample(view, clock);
        let lock = memo(move |_| with_first_members(line.read().as_ref()?));

        let blame = memo(move |_| {
            let now = Timestamp(clock.now());
            let blame = lock.read().as_ref().map(|lock| Blame::of(lock, now));
            blame.unwrap_or_default()
        });
        let kind = memo(move |before: Option<&LockKind>| {
            let kind = lock.read().as_ref().map(|lock| lock.kind);
            kind.or(before.copied()).unwrap_or_default()
        });

        let has_past = RwSignal::new(given.is_some());
        Effect::new(move || {
            if lock.read().is_some() && !has_past.get_untracked() {
                has_past.set(true);
            }
        });

        let period = use_request(|| Some(RecordedPeriodRequest {}));
        let recorded_since = memo(move |_| period.last_value(|period| period.since)?);
        let has_recording = memo(move |_| period.last_value(|period| period.since.is_some()));
        // A console that has just started has recorded nothing yet.
        period.refresh_every(Duration::from_secs(2), move || {
            recorded_since.get().is_none()
        });

        let range = follow_range(line, recorded_since, given);
        let is_wanted = memo(move |_| has_past.get() && recorded_since.get().is_some());
        let timeline = load_timeline(path.clone(), range, is_wanted);

        let thinned = memo(move |_| {
            let range = range.get();
            let periods = timeline.last_value(|timeline| timeline.thinned.clone());
            let periods = periods.filter(|_| timeline.last_error().is_none());
            let periods = periods.or_else(|| period.last_value(|period| period.thinned.clone()));

            let mut periods = periods.unwrap_or_default();
            periods.retain(|period| period.since <= range.to && range.from < period.until);
            periods
        });

        Self {
            view,
            line,
            lock,
            blame,
            kind,
            has_past,
            range,
            recorded_since,
            has_recording,
            timeline,
            thinned,
            clock,
        }
    }

    pub(crate) fn now(self) -> Timestamp {
        Timestamp(self.clock.now())
    }

    pub(crate) fn words(self) -> LockWords {
        text::lock_words(self.kind.get())
    }

    pub(crate) fn has_holds(self) -> bool {
        has_holds(self.kind.get())
    }

    /// Whether the range ends at the moment that the page shows, and so at the line of holders and waiters.
    pub(crate) fn ends_at_line(self) -> bool {
        self.range.get().to >= self.now()
    }

    /// When the blocker acquired the lock. `None` without one, or if the console did not see it.
    pub(super) fn blocked_since(self) -> Option<Timestamp> {
        let lock = self.lock.read();
        let lock = lock.as_ref().filter(|lock| lock.held_seen)?;

        self.blame.read().severity_of(&lock.first_holder()?.path)?;
        lock.held_since
            .filter(|since| self.ends_at_line() && self.range.get().contains(*since))
    }

    /// The failed attempts that have no lane, because their clients are unknown.
    pub(super) fn unrecorded_failures(self) -> Vec<Span> {
        let failures = |timeline: &LockTimeline| unrecorded_failures(&timeline.throughput);
        self.timeline.last_value(failures).unwrap_or_default()
    }

    /// The edges of the times that are not recorded.
    pub(super) fn gap_sides(self) -> Vec<(f64, f64)> {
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

    /// A path that covers the thinned periods.
    pub(super) fn thinned_shape(self) -> Shape {
        thinned_shape(self.range.get(), &self.thinned.read())
    }
}

fn with_first_members(line: &LockDetail) -> Option<Lock> {
    Some(Lock {
        holders: line.holders.iter().take(FIRST_MEMBERS).cloned().collect(),
        waiters: line.waiters.iter().take(FIRST_MEMBERS).cloned().collect(),
        ..line.lock.as_deref()?.clone()
    })
}

/// Copies a change at once, unless the last copy is less than a second old. A moment in the past is never delayed.
fn sample(view: ViewHandle, clock: Clock) -> ReadSignal<Option<LockDetail>> {
    let (line, set_line) = signal(None);
    let due = Trigger::new();
    let copied_at = StoredValue::new(0);

    Effect::new(move || {
        due.track();
        let is_ready = view.is_ready();
        let is_live = is_ready && clock.moment.get().is_none();

        let wait = copied_at.get_value() + SAMPLE_INTERVAL_MS - browser_time_ms();
        if is_live && (1..=SAMPLE_INTERVAL_MS).contains(&wait) {
            return scoped_timeout(
                move || due.notify(),
                Duration::from_millis(wait.unsigned_abs()),
            );
        }

        let current = view.read(LockDetail::clone).filter(|_| is_ready);
        if *line.read_untracked() != current {
            copied_at.set_value(if is_live { browser_time_ms() } else { 0 });
            set_line.set(current);
        }
    });

    line
}

fn follow_range(
    line: ReadSignal<Option<LockDetail>>,
    recorded_since: Memo<Option<Timestamp>>,
    given: Option<Signal<TimeRange>>,
) -> Memo<TimeRange> {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    memo(move |_| {
        let now = Timestamp(clock.now());
        if let Some(zoom) = rewind.zoom.get().filter(|zoom| zoom.from < now) {
            return TimeRange::between(zoom.from, zoom.to.min(now));
        }

        if let Some(given) = given.map(|given| given.get()) {
            let follows_present = given.to.0 + MAX_RANGE_DELAY_MS >= now.0;
            let to = if follows_present { now } else { given.to };
            return TimeRange::between(given.from.min(to), to);
        }

        match (router.option(LOCK_SPAN, &SPANS), &*line.read()) {
            (Some(span), _) => TimeRange::ending_at(now, span).fitted(recorded_since.get()),
            (None, Some(line)) => auto_range(line, recorded_since.get(), now),
            (None, None) => auto_range(&LockDetail::default(), recorded_since.get(), now),
        }
    })
}

/// A range that follows the present is loaded again when it has moved by a few pixels, and less often if the console is slow.
fn load_timeline(
    path: ZnodePath,
    range: Memo<TimeRange>,
    is_wanted: Memo<bool>,
) -> Fetch<LockTimeline> {
    const RELOADS_PER_SPAN: i64 = 200;
    const PAUSE_FACTOR: i64 = 5;

    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    // Only the cluster tells whether the present is the end of some files.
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
    let timeline = use_fetch(key, move |(cluster, (_, _, moment))| {
        let path = path.clone();

        async move {
            sleep(LOAD_DELAY).await;
            let range = range.get_untracked();
            let request = LockTimelineRequest {
                path,
                from: Some(range.from),
                // The end is exclusive, and the moment of the page is often that of a change.
                to: Some(Timestamp(range.to.0 + 1)),
                limit: Some(MAX_CONTENDERS),
            };

            let started = browser_time_ms();
            let mut timeline = api::read(&cluster, &request).await;
            if let (Ok(timeline), Some(moment)) = (&mut timeline, moment) {
                clip_at(timeline, moment);
            }

            let pause = match timeline {
                Ok(_) => (range.span_ms() / RELOADS_PER_SPAN).max(MIN_RELOAD_INTERVAL_MS),
                Err(_) => RETRY_INTERVAL_MS,
            };

            let now = browser_time_ms();
            next_load.set_value(now + pause.max((now - started) * PAUSE_FACTOR).min(60_000));
            loaded.set_value(timeline.is_ok().then_some(range));
            timeline
        }
    });

    let is_due = move || {
        browser_time_ms() >= next_load.get_value() && loaded.get_value() != Some(range.get())
    };
    timeline.refresh_every(Duration::from_secs(1), is_due);
    timeline
}
