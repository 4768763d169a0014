//! Moves the page through the recorded past, and loads the chart of the time around the shown moment.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::Timestamp;
use zooscope_protocol::history::{
    ContentionBy, ContentionMap, ContentionRow, HistoryStep, Incident, RecordingGap,
};

use crate::router::{MOMENT, Page, Router, SPAN, UrlOption};
use crate::state::{Clock, Toasts};
use crate::timeline::{DAY_MS, HOUR_MS, TimeRange};
use crate::{api, text};

/// How often the newest part of the chart is loaded.
const REFRESH_INTERVAL_MS: i64 = 30_000;
const MAX_ROWS: usize = 50;
const MAX_INCIDENTS: usize = 200;

pub(crate) static CHART_SPANS: [UrlOption<i64>; 3] = [
    (HOUR_MS, "hour", "Hour"),
    (DAY_MS, "", "Day"),
    (7 * DAY_MS, "week", "Week"),
];
pub(crate) static CONTENTION_ROWS: [UrlOption<ContentionBy>; 3] = [
    (ContentionBy::Lock, "", "Lock"),
    (ContentionBy::Client, "client", "Client"),
    (ContentionBy::Session, "session", "Session"),
];

#[derive(Clone, Debug, PartialEq)]
struct ChartRequest {
    cluster: String,
    range: TimeRange,
    by: ContentionBy,
}

#[derive(Clone, Copy)]
pub(crate) struct History {
    router: Router,
    clock: Clock,
    toasts: Toasts,
    range: Memo<TimeRange>,
    /// The grouping of the map's rows.
    pub(crate) by: Memo<ContentionBy>,
    pub(crate) map: RwSignal<Option<ContentionMap>>,
    /// The gaps of the recording. The map may have more, because it is saved separately.
    recording_gaps: RwSignal<Vec<RecordingGap>>,
    /// The incidents in the range of the map.
    pub(crate) incidents: RwSignal<Vec<Incident>>,
    /// Why there is no map.
    pub(crate) error: RwSignal<Option<String>>,
}

impl History {
    pub(crate) fn follow(router: Router, clock: Clock, toasts: Toasts) -> Self {
        let span = Memo::new(move |_| router.option(SPAN, &CHART_SPANS));
        let by = Memo::new(move |_| router.option("by", &CONTENTION_ROWS));
        let tick = Memo::new(move |_| clock.present().0 / REFRESH_INTERVAL_MS);

        let range = Memo::new(move |before: Option<&TimeRange>| {
            tick.track();
            let now = untrack(|| clock.present());
            let at = clock.moment.get().unwrap_or(now);
            TimeRange::following(before, at, span.get(), now)
        });

        let map = RwSignal::new(None);
        let incidents = RwSignal::new(Vec::new());
        let history = Self {
            router,
            clock,
            toasts,
            range,
            by,
            map,
            incidents,
            recording_gaps: RwSignal::new(Vec::new()),
            error: RwSignal::new(None),
        };

        let request = Memo::new(move |_| {
            let route = router.route()?;
            let is_shown = route.page == Page::Overview || route.moment().is_some();
            is_shown.then(|| ChartRequest {
                cluster: route.cluster,
                range: range.get(),
                by: by.get(),
            })
        });

        Effect::new(move |before: Option<Option<ChartRequest>>| {
            let next = request.get();
            let rows = |request: &ChartRequest| (request.cluster.clone(), request.by);
            if before.flatten().as_ref().map(rows) != next.as_ref().map(rows) {
                history.map.set(None);
            }

            if let Some(next) = next.clone().filter(|_| !document().hidden()) {
                history.load(next, request);
            }
            next
        });
        history
    }

    /// Ignores the response if another chart was requested in the meantime.
    fn load(self, request: ChartRequest, current: Memo<Option<ChartRequest>>) {
        spawn_local(async move {
            let ChartRequest { cluster, range, by } = &request;
            let map = api::contention(cluster, *range, *by, MAX_ROWS).await;
            let period = api::recorded_period(cluster).await;
            let incidents = api::incidents(cluster, None, MAX_INCIDENTS).await;
            if current.get_untracked().as_ref() != Some(&request) {
                return;
            }

            self.incidents
                .set(incidents.map(|page| page.items).unwrap_or_default());

            match map {
                Ok(mut map) => {
                    // Without a recording, an empty column does not mean that no client waited.
                    let (start, mut gaps) = period
                        .map_or((Some(map.from), map.gaps.clone()), |period| {
                            (period.since, period.gaps)
                        });

                    if start.is_none_or(|start| start > map.from) {
                        let cause = text::NOTHING_RECORDED.to_owned();
                        let before_start = RecordingGap {
                            since: map.from,
                            until: start,
                            cause,
                        };
                        gaps.insert(0, before_start.clone());
                        map.gaps.insert(0, before_start);
                    }

                    self.recording_gaps.set(gaps);
                    self.error.set(None);
                    self.map.set(Some(map));
                }
                Err(error) => {
                    self.error.set(Some(error.message()));
                    self.map.set(None);
                }
            }
        });
    }

    /// The moment in the past that the page shows. Reactive.
    pub(crate) fn moment(self) -> Option<Timestamp> {
        self.clock.moment.get()
    }

    /// The range of the chart. Reactive.
    pub(crate) fn axis(self) -> TimeRange {
        let loaded = self.map.with(|map| {
            map.as_ref().map(|map| TimeRange {
                from: map.from,
                to: map.to,
            })
        });
        loaded.unwrap_or_else(|| self.range.get())
    }

    /// The gaps in the range of the chart. Reactive.
    pub(crate) fn gaps(self) -> Vec<RecordingGap> {
        self.map
            .with(|map| map.as_ref().map(|map| map.gaps.clone()).unwrap_or_default())
    }

    /// Reactive.
    pub(crate) fn gap_at(self, at: Timestamp) -> Option<RecordingGap> {
        self.recording_gaps
            .get()
            .into_iter()
            .find(|gap| gap.contains(at))
    }

    /// One row of the map. Reactive.
    pub(crate) fn row(self, name: &str) -> Option<ContentionRow> {
        self.map.with(|map| {
            map.as_ref()?
                .rows
                .iter()
                .find(|row| row.name == name)
                .cloned()
        })
    }

    /// The time range of a column, clipped to the present. Reactive.
    pub(crate) fn column(self, index: usize) -> Option<TimeRange> {
        let now = untrack(|| self.clock.present());
        self.map.with(|map| {
            let map = map.as_ref()?;
            let from = Timestamp(map.from.0 + index as i64 * map.column_ms as i64);
            Some(TimeRange {
                from,
                to: Timestamp(from.0 + map.column_ms as i64).min(now),
            })
        })
    }

    /// Shows a moment in the past. The browser's history gets one entry, not one for each moment.
    pub(crate) fn open(self, at: Timestamp) {
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        let is_rewound = route.rewound_to().is_some();
        let at = at.min(untrack(|| self.clock.present()));
        let next = route.with(MOMENT, &at.to_string());
        if is_rewound {
            self.router.replace(next)
        } else {
            self.router.navigate(next)
        }
    }

    pub(crate) fn open_present(self) {
        self.open(untrack(|| self.clock.present()));
    }

    /// Returns to the present. `false` if the page is live.
    pub(crate) fn leave(self) -> bool {
        let route = self
            .router
            .route_untracked()
            .filter(|route| route.rewound_to().is_some());
        route
            .map(|route| self.router.navigate(route.with(MOMENT, "")))
            .is_some()
    }

    /// Opens the next or previous change of the open lock, or of any lock.
    pub(crate) fn step(self, forward: bool) {
        let Some(route) = self.router.route_untracked() else {
            return;
        };

        let at = route
            .rewound_to()
            .unwrap_or_else(|| untrack(|| self.clock.present()));
        spawn_local(async move {
            let lock = match &route.page {
                Page::Lock(path) => Some(path.as_str()),
                _ => None,
            };
            match api::history_step(&route.cluster, at, forward, lock).await {
                Ok(HistoryStep { at: Some(at) }) => self.open(at),
                Ok(_) => self.toasts.show_success(text::no_further_change(forward)),
                Err(error) => self.toasts.show_error(&error),
            }
        });
    }
}
