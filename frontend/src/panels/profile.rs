//! Loads a *profile* and keeps it up to date. The profile comes from the recording, and says how
//! much clients or items waited in a period, where, and why. It covers all locks or all queues, one
//! of them, a family, or one client.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::{BacklogProfileRequest, ContentionProfileRequest};
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::backlog::{BacklogProfile, RankedQueue};
use zooscope_protocol::history::contention::{ContentionProfile, RankedLock, WaitingChart};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::api::{self, ApiError};
use crate::browser::{scoped_timeout, sleep};
use crate::components::change_count;
use crate::lists::Ranking;
use crate::router::{Router, SPAN};
use crate::state::{
    ClusterState, Fetch, PeriodChoice, Rewind, Stream, browser_time_ms, shows_files, use_fetch,
    utc_offset_minutes,
};
use crate::text::{self, ChartTimes};
use crate::timeline::{Selection, TimeRange, selected_bars};

/// The longest ranking that is requested. Long rankings are costly, because the console explains
/// each ranked lock again for each answer.
pub(crate) const MAX_RANKED: u32 = 300;
const MIN_PAUSE_MS: i64 = 2_000;
const MAX_PAUSE_MS: i64 = 10_000;
const REFRESHES_PER_SPAN: i64 = 60;
/// The minimum pause between two requests, as a multiple of the time that the last answer took.
const PAUSE_FACTOR: i64 = 5;
/// The debounce delay for typing, panning and selecting by key.
const LOAD_DELAY: Duration = Duration::from_millis(100);
/// A page waits this long for the first answer, and then shows its live parts without it.
const MAX_FIRST_WAIT: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) enum Period {
    /// The zoom, the selected time or the span of the page's charts. In the past, the figures end
    /// at the moment that the page shows.
    #[default]
    Page,
    /// The period of this many milliseconds that ends at the moment that the page shows.
    Last(i64),
    Fixed(TimeRange),
    Selected(Selection),
}

/// The parameters of a request for a profile, with a period that may move.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProfileChoice {
    /// Whether the profile is about queues instead of locks.
    pub(crate) of_queues: bool,
    pub(crate) path: Option<ZnodePath>,
    pub(crate) period: Period,
    pub(crate) text: String,
    pub(crate) client: Option<String>,
    pub(crate) limit: u32,
}

#[derive(Clone, PartialEq)]
struct Key {
    cluster: String,
    choice: ProfileChoice,
    /// The parts of the URL on which the period depends. The others are empty.
    period: PeriodChoice,
}

struct Loaded {
    key: Key,
    /// The range that was requested.
    axis: TimeRange,
    times: ChartTimes,
    answer: Answer,
}

enum Answer {
    Locks(Box<ContentionProfile>),
    Queues(Box<BacklogProfile>),
}

impl Answer {
    async fn read(key: &Key, axis: TimeRange, selected: Selected) -> Result<Self, ApiError> {
        let Key {
            cluster, choice, ..
        } = key;
        let (from, to) = (Some(axis.from), Some(axis.to));
        let (selected_from, selected_to) = selected;
        let (path, q) = (choice.path.clone(), choice.text.clone());
        let limit = Some(choice.limit.min(MAX_RANKED));

        if choice.of_queues {
            let request = BacklogProfileRequest {
                path,
                from,
                to,
                selected_from,
                selected_to,
                q,
                chart: true,
                limit,
            };
            return Ok(Self::Queues(Box::new(api::read(cluster, &request).await?)));
        }

        let request = ContentionProfileRequest {
            path,
            from,
            to,
            selected_from,
            selected_to,
            q,
            client: choice.client.clone(),
            // Only the chart tells which time a selection was widened to.
            chart: choice.client.is_none() || selected_from.is_some(),
            map: false,
            limit,
        };
        Ok(Self::Locks(Box::new(api::read(cluster, &request).await?)))
    }

    fn range(&self) -> TimeRange {
        match self {
            Self::Locks(profile) => TimeRange::between(profile.from, profile.to),
            Self::Queues(profile) => TimeRange::between(profile.from, profile.to),
        }
    }

    fn chart(&self) -> Option<&WaitingChart> {
        match self {
            Self::Locks(profile) => profile.chart.as_ref(),
            Self::Queues(profile) => profile.chart.as_ref(),
        }
    }
}

type Weights = dyn Fn() -> Option<Vec<(String, u64)>> + Send + Sync;

/// The start and the end of the part of the axis that the figures cover.
type Selected = (Option<Timestamp>, Option<Timestamp>);

#[derive(Clone, Copy)]
enum Source {
    /// A request for the profile alone.
    Own(Fetch<Loaded>),
    /// The request that also loads the contention map.
    Map(Rewind),
}

/// A profile that is kept up to date. The last answer stays while the next one loads.
/// All methods read signals.
#[derive(Clone, Copy)]
pub(crate) struct Profile {
    source: Source,
    /// Whether the last answer is about this cluster, and no later request has failed.
    pub(crate) is_loaded: Memo<bool>,
    /// Whether the page should keep waiting for the first answer, instead of showing itself without
    /// one.
    pub(crate) is_awaited: Memo<bool>,
    /// A counter that increases when the first answer for a new [`ProfileChoice`] arrives.
    pub(crate) choice_number: Memo<u32>,
}

impl Source {
    fn error(self) -> Option<String> {
        match self {
            Self::Own(fetch) => Some(fetch.last_error()?.message()),
            Self::Map(rewind) => rewind.error(),
        }
    }
}

impl Profile {
    /// Loads the profile that `choice` describes. Nothing is loaded while it returns `None`.
    pub(crate) fn follow(
        choice: impl Fn() -> Option<ProfileChoice> + Send + Sync + 'static,
    ) -> Self {
        let router = expect_context::<Router>();
        let fetch = load(choice);

        let is_loaded = Memo::new(move |_| {
            let is_own = fetch.last_value(|loaded| loaded.key.cluster == router.cluster());
            is_own == Some(true) && fetch.last_error().is_none()
        });

        let key = Memo::new(move |_| fetch.last_value(|loaded| loaded.key.clone()));
        let choice_number = change_count(move || key.with(|_| ()));
        Self::new(Source::Own(fetch), is_loaded, choice_number)
    }

    /// Returns the Overview's profile of all locks, which [`Rewind`] loads together with the map.
    pub(crate) fn of_overview() -> Self {
        let rewind = expect_context::<Rewind>();

        let choice = Memo::new(move |_| rewind.with_profile(|_, choice| choice.clone()));
        let is_loaded = Memo::new(move |_| choice.read().is_some());
        let choice_number = change_count(move || choice.with(|_| ()));
        Self::new(Source::Map(rewind), is_loaded, choice_number)
    }

    fn new(source: Source, is_loaded: Memo<bool>, choice_number: Memo<u32>) -> Self {
        let is_late = RwSignal::new(false);
        scoped_timeout(move || _ = is_late.try_set(true), MAX_FIRST_WAIT);
        let is_awaited =
            Memo::new(move |_| !is_late.get() && !is_loaded.get() && source.error().is_none());

        Self {
            source,
            is_loaded,
            is_awaited,
            choice_number,
        }
    }

    fn with_loaded<T>(self, read: impl FnOnce(&Loaded) -> Option<T>) -> Option<T> {
        match self.source {
            Source::Own(fetch) if self.is_loaded.get() => fetch.last_value(read)?,
            _ => None,
        }
    }

    /// Reads a profile of locks.
    pub(crate) fn with<T>(self, read: impl FnOnce(&ContentionProfile) -> Option<T>) -> Option<T> {
        match self.source {
            Source::Own(_) => self.with_loaded(|loaded| match &loaded.answer {
                Answer::Locks(profile) => read(profile),
                Answer::Queues(_) => None,
            }),
            Source::Map(rewind) => rewind.with_profile(|profile, _| read(profile))?,
        }
    }

    pub(crate) fn with_queues<T>(
        self,
        read: impl FnOnce(&BacklogProfile) -> Option<T>,
    ) -> Option<T> {
        self.with_loaded(|loaded| match &loaded.answer {
            Answer::Queues(profile) => read(profile),
            Answer::Locks(_) => None,
        })
    }

    /// Reads the queue of a profile that covers only one.
    pub(crate) fn with_queue<T>(self, read: impl FnOnce(&RankedQueue) -> Option<T>) -> Option<T> {
        self.with_queues(|profile| read(profile.path.as_ref().and(profile.queues.first())?))
    }

    pub(crate) fn with_chart<T>(self, read: impl FnOnce(&WaitingChart) -> Option<T>) -> Option<T> {
        self.with_loaded(|loaded| read(loaded.answer.chart()?))
    }

    pub(crate) fn gaps(self) -> Vec<RecordingGap> {
        let of_locks = self.with(|profile| Some(profile.gaps.clone()));
        let gaps = of_locks.or_else(|| self.with_queues(|profile| Some(profile.gaps.clone())));
        gaps.unwrap_or_default()
    }

    /// The start and the end of the change that explains the profile's one lock, family or queue.
    pub(crate) fn change(self) -> Option<(Timestamp, Option<Timestamp>)> {
        let of_lock = self.with(|profile| {
            let change = profile.explanation.as_ref()?.change.as_ref()?;
            Some((change.since, change.until))
        });
        of_lock.or_else(|| {
            let change = self.with_queue(|queue| queue.explanation.as_ref()?.change.clone())?;
            Some((change.since, change.until))
        })
    }

    /// The time axis that was requested.
    pub(crate) fn axis(self) -> Option<TimeRange> {
        self.with_loaded(|loaded| Some(loaded.axis))
    }

    /// The selected time for which the figures were requested.
    pub(crate) fn selected(self) -> Option<TimeRange> {
        self.with_loaded(|loaded| match loaded.key.choice.period {
            Period::Selected(selection) => Some(selection.range),
            _ => None,
        })
    }

    /// Whether the figures end at the moment that the page shows.
    pub(crate) fn is_current(self) -> bool {
        let is_current = self.with_loaded(|Loaded { key, .. }| {
            let follows = matches!(key.choice.period, Period::Page | Period::Last(_));
            Some(follows && key.period.zoom.is_none())
        });
        is_current == Some(true)
    }

    pub(crate) fn times(self) -> Option<ChartTimes> {
        match self.source {
            Source::Own(fetch) => fetch.last_value(|loaded| loaded.times),
            Source::Map(rewind) => rewind.with_profile(|profile, choice| {
                let is_present = choice.zoom.is_none() && choice.moment.is_none() && !shows_files();
                let range = TimeRange::between(profile.from, profile.to);
                chart_times(range, choice.moment, is_present)
            }),
        }
    }

    /// The row of a lock, a family or a hot key.
    pub(crate) fn row(self, path: &ZnodePath) -> Option<RankedLock> {
        self.with(|profile| {
            let mut rows = profile.locks.iter().chain(&profile.keys);
            rows.find(|row| row.path == *path).cloned()
        })
    }

    /// A sentence that says why there is no profile.
    pub(crate) fn error(self) -> Option<String> {
        let error = self.source.error()?;
        Some(text::plain(&format!(
            "The history is not available. {error}"
        )))
    }

    /// Returns a ranking with a stable order and stable colours for the names that `weights`
    /// returns. `is_read` says that the user is reading the list. The ranking then stays as it is,
    /// unless the [`ProfileChoice`] changes.
    pub(crate) fn ranking(
        self,
        weights: impl Fn(&ContentionProfile) -> Vec<(String, u64)> + Send + Sync + 'static,
        is_read: Signal<bool>,
    ) -> Memo<Ranking> {
        self.ranking_by(Box::new(move || self.with(|it| Some(weights(it)))), is_read)
    }

    /// Like [`Self::ranking`], for weights from any source.
    pub(crate) fn ranking_by(self, weights: Box<Weights>, is_read: Signal<bool>) -> Memo<Ranking> {
        let last_choice = StoredValue::new(None);

        Memo::new(move |before: Option<&Ranking>| {
            let choice = Some(self.choice_number.get());
            let is_same = last_choice.get_value() == choice;
            last_choice.set_value(choice);

            let before = before.cloned().unwrap_or_default();
            let weights = weights();
            match is_read.get() && is_same && !before.names.is_empty() {
                true => before,
                false => before.next(&weights.unwrap_or_default(), is_same),
            }
        })
    }
}

fn load(choice: impl Fn() -> Option<ProfileChoice> + Send + Sync + 'static) -> Fetch<Loaded> {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();
    let clock = expect_context::<Stream>().clock;

    // Loading waits for the cluster's status. Only the status tells whether "the present" is the
    // end of a data directory's files.
    let info = expect_context::<ClusterState>().info;
    let key = Memo::new(move |_| {
        let mut choice = choice().filter(|_| info.read().is_some() || clock.files().is_some())?;
        if let (Period::Page, Some(selection)) = (choice.period, rewind.selection.get()) {
            choice.period = Period::Selected(selection);
        }

        let period = match choice.period {
            Period::Page => PeriodChoice {
                span: router.query(SPAN),
                zoom: rewind.zoom.get(),
                moment: clock.moment.get(),
            },
            Period::Last(_) => PeriodChoice {
                moment: clock.moment.get(),
                ..PeriodChoice::default()
            },
            Period::Fixed(_) | Period::Selected(_) => PeriodChoice::default(),
        };
        Some(Key {
            cluster: router.cluster(),
            choice,
            period,
        })
    });
    let range_of = move |period| match period {
        Period::Page => rewind.chosen_range(),
        Period::Last(span_ms) => TimeRange::ending_at(Timestamp(clock.now()), span_ms),
        Period::Fixed(range) => range,
        // An axis that reaches into the future keeps growing until its end.
        Period::Selected(Selection { axis, .. }) => TimeRange {
            to: axis.to.min(clock.present()),
            ..axis
        },
    };

    let last_range = StoredValue::new(None::<TimeRange>);
    let next_load = StoredValue::new(0);
    let fetch = use_fetch(
        move || key.get(),
        move |key: Key| {
            let range = untrack(|| range_of(key.choice.period));
            let moment = key.period.moment;
            let is_present =
                untrack(|| range.to >= clock.present() && !shows_files()) && moment.is_none();
            let selection = match key.choice.period {
                Period::Selected(selection) => Some(selection.range),
                _ => None,
            };
            // On a page that shows the past, the figures end at that moment, unless the user has
            // selected a time.
            let selected = match selection {
                Some(selection) => (Some(selection.from), Some(selection.to)),
                None => (None, moment.filter(|at| *at < range.to)),
            };

            async move {
                // The first request is sent without the debounce delay.
                if last_range.try_get_value().flatten().is_some() {
                    sleep(LOAD_DELAY).await;
                }

                let started = browser_time_ms();
                let answer = Answer::read(&key, range, selected).await;
                let span_ms = answer.as_ref().map_or(i64::MAX, |it| it.range().span_ms());
                let pause_ms = (span_ms / REFRESHES_PER_SPAN).clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
                let now = browser_time_ms();
                next_load.try_set_value(now + pause_ms.max((now - started) * PAUSE_FACTOR));
                last_range.try_set_value(answer.is_ok().then_some(range));

                let answer = answer?;
                let mut times = chart_times(answer.range(), moment, is_present);
                if let Some(selection) = selection {
                    times.range = answer.chart().and_then(selected_bars).unwrap_or(selection);
                    times.is_present = false;
                }
                Ok(Loaded {
                    key,
                    axis: range,
                    times,
                    answer,
                })
            }
        },
    );

    fetch.refresh_every(Duration::from_secs(1), move || {
        let range = key.get().map(|key| range_of(key.choice.period));
        browser_time_ms() >= next_load.get_value() && last_range.get_value() != range
    });
    fetch
}

/// Returns the period of a profile without a selection. It ends at `moment`, if there is one.
fn chart_times(range: TimeRange, moment: Option<Timestamp>, is_present: bool) -> ChartTimes {
    let to = moment.map_or(range.to, |it| it.min(range.to));
    ChartTimes {
        range: TimeRange::between(range.from, to),
        is_present,
        is_followed: is_present,
        now: Timestamp(browser_time_ms()),
        offset_minutes: utc_offset_minutes(range.to),
    }
}
