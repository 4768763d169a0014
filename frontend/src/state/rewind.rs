//! Moves the page through the recorded past, and loads the chart of the time around the shown
//! moment.
//!
//! The chart's data is the contention *map*: a row for each lock or client, and a column for each
//! period, with the waiting in each cell. The map is loaded only where it is drawn. The Overview
//! gets it as a part of its contention profile, so that its strips and its ranking take one
//! request.

use leptos::prelude::*;
use zooscope_protocol::api::request::{
    ContentionProfileRequest, ContentionRequest, HistoryStepRequest, IncidentsRequest,
    RecordedPeriodRequest,
};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::fact::gap::GapCauseCode;
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::history::{
    ContentionBy, ContentionMap, Direction, Incident, RecordingGap, ThinnedPeriod,
};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::api::ApiError;
use crate::router::{MOMENT, Page, Router, SELECTED, SPAN, UrlOption, ZOOM};
use crate::state::fetch::is_loading;
use crate::state::{Clock, Fetch, Toasts, use_fetch};
use crate::timeline::{
    DAY_MS, HOUR_MS, Selection, TimeRange, acquisition_rate_at, average_waiters, gap_sides,
    map_axis,
};
use crate::{api, text};

/// The shortest interval at which the newest part of the charts is reloaded. Charts of a short span
/// are reloaded more often, because each second is a large part of them.
const MIN_REFRESH_INTERVAL_MS: i64 = 2_000;
const MAX_REFRESH_INTERVAL_MS: i64 = 10_000;
const REFRESHES_PER_SPAN: i64 = 60;
/// The length of the Overview's ranking. It exceeds the number of rows, so that it also has the
/// shares of locks that are listed for their problems.
const MAX_RANKED: u32 = 20;
const MAX_INCIDENTS: u32 = 200;

#[rustfmt::skip]
pub(crate) static CHART_SPANS: [UrlOption<i64>; 4] = [
    UrlOption { value: HOUR_MS / 12, in_url: "5m", label: "5m" },
    UrlOption { value: HOUR_MS, in_url: "", label: "1h" },
    UrlOption { value: DAY_MS, in_url: "24h", label: "24h" },
    UrlOption { value: 7 * DAY_MS, in_url: "7d", label: "7d" },
];
pub(crate) static CONTENTION_ROWS: [UrlOption<ContentionBy>; 3] = [
    UrlOption {
        value: ContentionBy::Lock,
        in_url: "",
        label: "By lock",
    },
    UrlOption {
        value: ContentionBy::Holder,
        in_url: "holder",
        label: "By holder",
    },
    UrlOption {
        value: ContentionBy::Client,
        in_url: "waiter",
        label: "By waiter",
    },
];

/// The parts of the URL that choose the period of a page.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PeriodChoice {
    pub(crate) span: String,
    pub(crate) zoom: Option<TimeRange>,
    /// The past moment that the page shows.
    pub(crate) moment: Option<Timestamp>,
}

#[derive(Clone, Debug, PartialEq)]
struct ChartRequest {
    cluster: String,
    range: TimeRange,
    /// The grouping of the map's rows. `None` if the page draws no map.
    by: Option<ContentionBy>,
    /// Set if the page also ranks the locks. The ranking ends at the chosen moment.
    ranked: Option<PeriodChoice>,
    /// Whether to load the incidents too. They can be several times as large as the map, and only
    /// the time bar and the timeline of a queue show them.
    with_incidents: bool,
}

struct Chart {
    request: ChartRequest,
    map: Option<ContentionMap>,
    profile: Option<ContentionProfile>,
    axis: TimeRange,
    /// The time before the recording, if the map includes it.
    before_start: Option<RecordingGap>,
    /// The gaps of the recording. The contention map may have more gaps, because it is saved
    /// separately.
    recording_gaps: Vec<RecordingGap>,
    thinned: Vec<ThinnedPeriod>,
    incidents: Vec<Incident>,
    /// The start of the recording, if it is the reason why the map is shorter than requested.
    start: Option<Timestamp>,
}

impl ChartRequest {
    /// Reads the sums that the page needs, with at most one request. A map alone is cheaper than a
    /// profile, for which the console searches each ranked lock for a change.
    async fn read_sums(
        &self,
        range: TimeRange,
    ) -> Result<(Option<ContentionMap>, Option<ContentionProfile>), ApiError> {
        let (from, to) = (Some(range.from), Some(range.to));

        match (&self.ranked, self.by) {
            (Some(choice), _) => {
                let request = ContentionProfileRequest {
                    from,
                    to,
                    selected_to: choice.moment.filter(|at| *at < range.to),
                    map: true,
                    limit: Some(MAX_RANKED),
                    ..ContentionProfileRequest::default()
                };
                let mut profile = api::read(&self.cluster, &request).await?;
                Ok((profile.map.take().map(|map| *map), Some(profile)))
            }
            (None, Some(by)) => {
                let request = ContentionRequest {
                    from,
                    to,
                    by,
                    ..ContentionRequest::default()
                };
                Ok((Some(api::read(&self.cluster, &request).await?), None))
            }
            (None, None) => Ok((None, None)),
        }
    }
}

impl Chart {
    async fn load(request: ChartRequest) -> Result<Self, ApiError> {
        let ChartRequest { cluster, range, .. } = &request;
        let period = api::read(cluster, &RecordedPeriodRequest {}).await;
        // A young recording is shorter than the requested range. The range is then fitted to it, so
        // that the chart is not mostly empty.
        let fitted = range.fitted(period.as_ref().ok().and_then(|period| period.since));
        let is_fitted = fitted != *range;

        let (map, profile) = request.read_sums(fitted).await?;
        let from = map.as_ref().map_or(fitted.from, |map| map.from);

        let newest_incidents = IncidentsRequest {
            limit: Some(MAX_INCIDENTS),
            ..IncidentsRequest::default()
        };
        let incidents = match request.with_incidents {
            true => api::read(cluster, &newest_incidents).await.ok(),
            false => None,
        };

        let (start, mut recording_gaps, thinned) = match period {
            Ok(period) => (period.since, period.gaps, period.thinned),
            Err(_) => {
                let gaps = map.as_ref().map(|map| map.gaps.clone());
                (Some(from), gaps.unwrap_or_default(), Vec::new())
            }
        };

        // The time before the recording counts as a gap. It always goes into `recording_gaps`, but
        // is drawn only if the range was not fitted.
        let begins_later = is_fitted || start.is_none_or(|start| start > from);
        let before_start = begins_later.then(|| RecordingGap {
            since: from.min(range.from),
            until: start,
            cause: Statement::without_fact(
                GapCauseCode::BeforeRecording,
                text::NOTHING_RECORDED.to_owned(),
            ),
        });
        recording_gaps.splice(0..0, before_start.clone());

        Ok(Self {
            request,
            axis: map.as_ref().map_or(fitted, |map| map_axis(map, fitted)),
            map,
            profile,
            before_start: before_start.filter(|_| !is_fitted),
            recording_gaps,
            thinned,
            incidents: incidents.map(|page| page.items).unwrap_or_default(),
            start: if is_fitted { start } else { None },
        })
    }

    /// Returns the highest average number of waiters in any cell of the map.
    fn most_waiters(&self) -> f64 {
        let Some(map) = &self.map else { return 0.0 };

        let rows = map
            .rows
            .iter()
            .chain(&map.families)
            .chain(&map.possible_elections);
        rows.filter_map(|row| average_waiters(map, &row.columns).highest())
            .fold(0.0, f64::max)
    }
}

/// Returns a clock that advances only when the charts should be reloaded.
///
/// The longer the time since the `start` of the recording, the longer each step is, within fixed
/// limits. The clock stands still in a hidden tab, so that nothing is loaded there.
fn recent_time(clock: Clock, start: StoredValue<Option<Timestamp>>) -> Memo<Timestamp> {
    /// The tolerance for the page's clock, which does not tick at exact intervals.
    const TOLERANCE_MS: i64 = 200;

    Memo::new(move |before: Option<&Timestamp>| {
        let now = clock.present();
        let Some(before) = before.copied().filter(|_| clock.files().is_none()) else {
            return now;
        };

        // Each step of this clock starts new requests and abandons the running ones. If a request
        // is still running, the server is slow, so the longest interval is used.
        let interval = match start.get_value().filter(|_| !is_loading()) {
            Some(start) => (now.0 - start.0) / REFRESHES_PER_SPAN,
            None => MAX_REFRESH_INTERVAL_MS,
        };
        let interval = interval.clamp(MIN_REFRESH_INTERVAL_MS, MAX_REFRESH_INTERVAL_MS);

        let is_due = (now.0 - before.0).abs() + TOLERANCE_MS >= interval;
        if is_due && !document().hidden() {
            now
        } else {
            before
        }
    })
}

#[derive(Clone, Copy)]
pub(crate) struct Rewind {
    router: Router,
    clock: Clock,
    toasts: Toasts,
    range: Memo<TimeRange>,
    /// The present time, advancing only in the steps at which charts are reloaded.
    pub(crate) recent: Memo<Timestamp>,
    /// The part of the time axis that the user has zoomed to.
    pub(crate) zoom: Memo<Option<TimeRange>>,
    /// The time that the user has selected. A zoom takes its place while there is one.
    pub(crate) selection: Memo<Option<Selection>>,
    /// The time under the pointer or the keyboard's cursor. All charts of the page show it.
    pub(crate) pointed: RwSignal<Option<Timestamp>>,
    /// The grouping of the map's rows.
    pub(crate) by: Memo<ContentionBy>,
    /// The top of the scale that all heat strips share.
    pub(crate) most_waiters: Memo<f64>,
    chart: Fetch<Chart>,
    /// Whether the loaded chart has the rows that the page shows. Its range may be that of an
    /// earlier request.
    is_loaded: Memo<bool>,
}

impl Rewind {
    pub(crate) fn follow(router: Router, clock: Clock, toasts: Toasts) -> Self {
        let span = Memo::new(move |_| router.option(SPAN, &CHART_SPANS));
        let by = Memo::new(move |_| router.option("by", &CONTENTION_ROWS));

        let start = StoredValue::new(None);
        let recent = recent_time(clock, start);

        let zoom = Memo::new(move |_| TimeRange::from_url(&router.query(ZOOM)));
        let range = Memo::new(move |before: Option<&TimeRange>| {
            let moment = clock.moment.get();
            let now = recent.get().max(moment.unwrap_or_default());

            let following = || TimeRange::following(before, moment.unwrap_or(now), span.get(), now);
            zoom.get().unwrap_or_else(following)
        });

        let request = Memo::new(move |_| {
            let route = router.route()?;
            let has_charts = matches!(
                route.page,
                Page::Overview
                    | Page::Lock(_)
                    | Page::Problem(_)
                    | Page::Incident(_)
                    | Page::Queue(_)
                    | Page::Problems
                    | Page::Ensemble
            );
            let may_show_queue = matches!(
                route.page,
                Page::Queue(_) | Page::Problem(_) | Page::Incident(_)
            );
            let has_time_bar = clock.moment.get().is_some();
            let has_map = has_time_bar || matches!(route.page, Page::Overview | Page::Problems);
            let has_ranking = route.page == Page::Overview && by.get() == ContentionBy::Lock;

            (has_charts || has_time_bar).then(|| ChartRequest {
                cluster: route.cluster,
                range: range.get(),
                by: has_map.then(|| by.get()),
                ranked: has_ranking.then(|| PeriodChoice {
                    span: router.query(SPAN),
                    zoom: zoom.get(),
                    moment: clock.moment.get(),
                }),
                with_incidents: has_time_bar || may_show_queue,
            })
        });

        let chart = use_fetch(move || request.get(), Chart::load);
        Effect::new(move || start.set_value(chart.last_value(|chart| chart.start).flatten()));

        let is_loaded = Memo::new(move |_| {
            let rows = |request: &ChartRequest| (request.cluster.clone(), request.by);
            let wanted = request.read().as_ref().map(rows);
            let loaded = chart.last_value(|chart| rows(&chart.request));

            wanted.is_some() && wanted == loaded && chart.last_error().is_none()
        });

        Self {
            router,
            clock,
            toasts,
            range,
            recent,
            zoom,
            selection: Memo::new(move |_| {
                Selection::from_url(&router.query(SELECTED)).filter(|_| zoom.read().is_none())
            }),
            pointed: RwSignal::new(None),
            by,
            most_waiters: Memo::new(move |_| {
                chart.last_value(Chart::most_waiters).unwrap_or_default()
            }),
            chart,
            is_loaded,
        }
    }

    /// Reads the map; `None` until it is loaded. Reactive.
    pub(crate) fn with_map<T>(self, read: impl FnOnce(&ContentionMap) -> T) -> Option<T> {
        if !self.is_loaded.get() {
            return None;
        }
        self.chart
            .last_value(|chart| chart.map.as_ref().map(read))?
    }

    /// Reads the Overview's profile of all locks, and the choice for which it was loaded. Reactive.
    pub(crate) fn with_profile<T>(
        self,
        read: impl FnOnce(&ContentionProfile, &PeriodChoice) -> T,
    ) -> Option<T> {
        if !self.is_loaded.get() {
            return None;
        }
        self.chart.last_value(|chart| {
            Some(read(
                chart.profile.as_ref()?,
                chart.request.ranked.as_ref()?,
            ))
        })?
    }

    /// Reads the last loaded chart, unless it belongs to a cluster that was shown earlier.
    /// Reactive.
    fn with_chart<T>(self, read: impl FnOnce(&Chart) -> T) -> Option<T> {
        let cluster = self.router.cluster();
        self.chart
            .last_value(|chart| (chart.request.cluster == cluster).then(|| read(chart)))?
    }

    /// Reads the newest incidents. They are loaded only on pages that have the time bar or may have
    /// the timeline of a queue. Reactive.
    pub(crate) fn with_incidents<T: Default>(self, read: impl FnOnce(&[Incident]) -> T) -> T {
        self.with_chart(|chart| read(&chart.incidents))
            .unwrap_or_default()
    }

    /// The start of the recording, if the chart begins there. Reactive.
    pub(crate) fn start(self) -> Option<Timestamp> {
        self.with_chart(|chart| chart.start)?
    }

    /// Returns why the contention map could not be loaded. Reactive.
    pub(crate) fn error(self) -> Option<String> {
        self.chart.last_error().map(|error| error.message())
    }

    /// The moment in the past that the page shows. Reactive.
    pub(crate) fn moment(self) -> Option<Timestamp> {
        self.clock.moment.get()
    }

    /// Whether the selected time ends before a problem that `began` then. That problem must not
    /// replace the explanation of the selected time. Reactive.
    pub(crate) fn selects_before(self, began: Option<Timestamp>) -> bool {
        (self.selection.get()).is_some_and(|selection| Some(selection.range.to) <= began)
    }

    /// Returns the acquisitions per second of all locks at the past moment that the page shows.
    /// They come from the map, because a rewound view has no rates. Reactive.
    pub(crate) fn recorded_rate(self) -> Option<f64> {
        let at = self.moment()?;
        self.with_map(|map| acquisition_rate_at(map, &map.acquisitions, at))?
    }

    /// Returns the range of the chosen span or zoom, exact to the current second. Reactive.
    pub(crate) fn chosen_range(self) -> TimeRange {
        let (range, now) = (self.range.get(), self.clock.present());
        match self.zoom.read().is_none() && range.to >= self.recent.get() {
            true => TimeRange::ending_at(now, range.span_ms()),
            false => range,
        }
    }

    /// The range of the chart. Reactive.
    pub(crate) fn axis(self) -> TimeRange {
        let loaded = self.with_chart(|chart| chart.axis);
        let loaded = loaded.filter(|_| self.is_loaded.get());
        loaded.unwrap_or_else(|| self.range.get())
    }

    /// The chosen span without the time before the recording. Unlike [`Self::axis`], it does not
    /// wait for the map. Reactive.
    pub(crate) fn recorded_range(self) -> TimeRange {
        self.range.get().fitted(self.start())
    }

    /// Zooms all charts of the page. The range never ends in the future. `None` returns to the
    /// whole span.
    pub(crate) fn zoom_to(self, range: Option<TimeRange>) {
        let now = untrack(|| self.clock.present());
        let range = range.map(|range| TimeRange::ending_at(range.to.min(now), range.span_ms()));

        let zoom = range.map(TimeRange::to_url).unwrap_or_default();
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        // Only the first zoom adds a history entry, so that Back returns to the whole span at once.
        match self.zoom.get_untracked() {
            None => self.router.navigate(route.with(ZOOM, &zoom)),
            Some(_) => self.router.replace(route.with(ZOOM, &zoom)),
        }
    }

    /// The gaps in the range of the chart. Reactive.
    pub(crate) fn gaps(self) -> Vec<RecordingGap> {
        let before_start = self.with_chart(|chart| chart.before_start.clone());
        let gaps = |map: &ContentionMap| {
            before_start
                .iter()
                .flatten()
                .chain(&map.gaps)
                .cloned()
                .collect()
        };
        self.with_map(gaps).unwrap_or_default()
    }

    /// The thinned periods of the whole recording, the oldest first. Reactive.
    pub(crate) fn thinned(self) -> Vec<ThinnedPeriod> {
        self.with_chart(|chart| chart.thinned.clone())
            .unwrap_or_default()
    }

    /// Returns the left and right edge of each part of the axis in which waits were not counted.
    /// Reactive.
    pub(crate) fn unrecorded_sides(self) -> Vec<(f64, f64)> {
        let axis = self.axis();
        let sides = self.with_map(|map| {
            let mut sides = average_waiters(map, &map.total).unknown_sides(axis);
            sides.extend(gap_sides(axis, &map.gaps));
            sides
        });
        sides.unwrap_or_default()
    }

    /// Returns the gap of the recording that contains the time `at`, if any. Reactive.
    pub(crate) fn gap_at(self, at: Timestamp) -> Option<RecordingGap> {
        self.with_chart(|chart| {
            let mut gaps = chart.recording_gaps.iter();
            gaps.find(|gap| gap.contains(at)).cloned()
        })?
    }

    /// The time range of the column that contains a time, clipped to the present. Reactive.
    pub(crate) fn column_at(self, at: Timestamp) -> Option<TimeRange> {
        let now = untrack(|| self.clock.present());

        self.with_map(|map| {
            let from = Timestamp(map.from.0 + map.column_at(at)? as i64 * map.column_ms as i64);
            Some(TimeRange {
                from,
                to: Timestamp(from.0 + map.column_ms as i64).min(now),
            })
        })?
    }

    /// Shows a moment in the past. The browser's history gets one entry, not one for each moment.
    pub(crate) fn open(self, at: Timestamp) {
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        let is_rewound = route.rewound_to().is_some();
        let earliest = untrack(|| self.clock.files()).map_or(at, |period| period.from);
        let at = at.max(earliest).min(untrack(|| self.clock.present()));
        let next = route.with(MOMENT, &at.to_string());

        if is_rewound {
            self.router.replace(next);
        } else {
            self.router.navigate(next);
        }
    }

    pub(crate) fn open_present(self) {
        self.open(untrack(|| self.clock.present()));
    }

    /// Returns the page to the present. The result is `false` if the page was already live.
    pub(crate) fn leave(self) -> bool {
        let route = self.router.route_untracked();
        let Some(route) = route.filter(|route| route.get(MOMENT).is_some()) else {
            return false;
        };

        self.router.navigate(route.with(MOMENT, ""));
        true
    }

    /// Opens the next or previous change of the open lock, or of any lock.
    pub(crate) fn step(self, to: Direction) {
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        let at = route
            .rewound_to()
            .unwrap_or_else(|| untrack(|| self.clock.present()));

        self.toasts.run(async move {
            let path = match &route.page {
                Page::Lock(path) | Page::Queue(path) => ZnodePath::parse(path).ok(),
                _ => None,
            };
            let step = api::read(&route.cluster, &HistoryStepRequest { at, to, path }).await?;

            match step.at {
                Some(at) => self.open(at),
                None => self.toasts.show_success(text::no_further_change(to)),
            }
            Ok(())
        });
    }
}
