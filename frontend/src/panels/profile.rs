//! Loads a *contention profile* and keeps it up to date. The profile comes from the recording, and
//! says how much clients waited in a period, at which locks, and why. It covers all locks, one lock
//! or family, or one client.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::ContentionProfileRequest;
use zooscope_protocol::history::contention::{ContentionProfile, RankedLock, WaitingChart};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::api;
use crate::browser::{scoped_timeout, sleep};
use crate::components::change_count;
use crate::lists::Ranking;
use crate::router::{Router, SPAN};
use crate::state::{
    ClusterState, Fetch, PeriodChoice, Rewind, Stream, browser_time_ms, shows_files, use_fetch,
    utc_offset_minutes,
};
use crate::text::{self, ChartTimes};
use crate::timeline::{Selection, TimeRange};

/// The longest ranking that is requested. Long rankings are costly, because the console explains
/// each ranked lock again for each answer.
const MAX_RANKED: u32 = 300;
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
    /// The span or the zoom of the page's charts. In the past, the figures end at the moment that
    /// the page shows.
    #[default]
    Page,
    /// The period of this many milliseconds that ends at the moment that the page shows.
    Last(i64),
    Fixed(TimeRange),
}

/// The parameters of a [`ContentionProfileRequest`], with a period that may move.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProfileChoice {
    pub(crate) path: Option<ZnodePath>,
    pub(crate) period: Period,
    pub(crate) selection: Option<Selection>,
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
    times: ChartTimes,
    profile: ContentionProfile,
}

#[derive(Clone, Copy)]
enum Source {
    /// A request for the profile alone.
    Own(Fetch<Loaded>),
    /// The request that also loads the contention map.
    Map(Rewind),
}

/// A contention profile that is kept up to date. The last answer stays while the next one loads.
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

    pub(crate) fn with<T>(self, read: impl FnOnce(&ContentionProfile) -> Option<T>) -> Option<T> {
        let is_loaded = self.is_loaded.get();
        match self.source {
            Source::Own(fetch) => fetch.last_value(|it| is_loaded.then(|| read(&it.profile))?)?,
            Source::Map(rewind) => rewind.with_profile(|profile, _| read(profile))?,
        }
    }

    pub(crate) fn with_chart<T>(self, read: impl FnOnce(&WaitingChart) -> Option<T>) -> Option<T> {
        self.with(|profile| read(profile.chart.as_ref()?))
    }

    pub(crate) fn times(self) -> Option<ChartTimes> {
        match self.source {
            Source::Own(fetch) => fetch.last_value(|loaded| loaded.times),
            Source::Map(rewind) => rewind.with_profile(|profile, choice| {
                let is_present = choice.zoom.is_none() && choice.moment.is_none() && !shows_files();
                chart_times(profile, choice.moment, is_present)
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
        let last_choice = StoredValue::new(None);

        Memo::new(move |before: Option<&Ranking>| {
            let choice = Some(self.choice_number.get());
            let is_same = last_choice.get_value() == choice;
            last_choice.set_value(choice);

            let before = before.cloned().unwrap_or_default();
            let weights = self.with(|profile| Some(weights(profile)));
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
        let choice = choice().filter(|_| info.read().is_some() || clock.files().is_some())?;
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
            Period::Fixed(_) => PeriodChoice::default(),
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
    };

    let last_range = StoredValue::new(None::<TimeRange>);
    let next_load = StoredValue::new(0);
    let fetch = use_fetch(
        move || key.get(),
        move |key: Key| {
            let range = untrack(|| range_of(key.choice.period));
            // On a page that shows the past, the figures end at that moment, unless the user has
            // selected a period in the chart.
            let moment = key.period.moment.filter(|_| key.choice.selection.is_none());
            let is_present =
                untrack(|| range.to >= clock.present() && !shows_files()) && moment.is_none();

            let mut request = request(&key.choice, range);
            request.selected_to = request.selected_to.or(moment.filter(|it| *it < range.to));

            async move {
                // The first request is sent without the debounce delay.
                if last_range.try_get_value().flatten().is_some() {
                    sleep(LOAD_DELAY).await;
                }

                let started = browser_time_ms();
                let answer = api::read(&key.cluster, &request).await;
                let span_ms = answer.as_ref().map_or(i64::MAX, |it| it.to.0 - it.from.0);
                let pause_ms = (span_ms / REFRESHES_PER_SPAN).clamp(MIN_PAUSE_MS, MAX_PAUSE_MS);
                let now = browser_time_ms();
                next_load.try_set_value(now + pause_ms.max((now - started) * PAUSE_FACTOR));
                last_range.try_set_value(answer.is_ok().then_some(range));

                let profile = answer?;
                let times = chart_times(&profile, moment, is_present);
                Ok(Loaded {
                    key,
                    times,
                    profile,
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

/// Returns the period that the figures of a profile cover. It ends at `moment`, if there is one.
fn chart_times(
    profile: &ContentionProfile,
    moment: Option<Timestamp>,
    is_present: bool,
) -> ChartTimes {
    let to = moment.map_or(profile.to, |it| it.min(profile.to));
    ChartTimes {
        range: TimeRange::between(profile.from, to),
        is_present,
        offset_minutes: utc_offset_minutes(profile.to),
    }
}

fn request(choice: &ProfileChoice, range: TimeRange) -> ContentionProfileRequest {
    ContentionProfileRequest {
        path: choice.path.clone(),
        from: Some(range.from),
        to: Some(range.to),
        selected_from: choice.selection.map(|selection| selection.from),
        selected_to: choice.selection.and_then(|selection| selection.to),
        q: choice.text.clone(),
        client: choice.client.clone(),
        chart: choice.client.is_none(),
        map: false,
        limit: Some(choice.limit.min(MAX_RANKED)),
    }
}
