//! The parts of a ranked row that the lists of locks and of queues and the Overview share.

use std::collections::BTreeSet;

use leptos::prelude::*;
use zooscope_protocol::fact::wait_cause::WaitCauseCode;
use zooscope_protocol::history::backlog::RankedQueue;
use zooscope_protocol::history::contention::{ContentionProfile, MAY_BE_ELECTION};
use zooscope_protocol::stream::view::LockList;
use zooscope_protocol::{Lock, LockFamily, Timestamp, View, ZnodePath};

use crate::components::{dynamic, linked_names, time_shapes};
use crate::format::or_unknown;
use crate::lists::{LockLine, Ranking};
use crate::panels::profile::Profile;
use crate::state::{Clock, ClusterState, ViewHandle, use_view, views};
use crate::text;
use crate::timeline::{bar_axis, coarse_averages};

/// Returns the name and the total waiting time of each ranked lock and family. A possible election
/// has no weight, because its waiting is part of no total.
pub(crate) fn lock_weights(profile: &ContentionProfile) -> Vec<(String, u64)> {
    let weights = profile.locks.iter().map(|lock| {
        let waiting_ms = lock.figures.waiting_ms.filter(|_| !lock.may_be_election);
        (lock.path.to_string(), waiting_ms.unwrap_or_default())
    });
    weights.collect()
}

/// Returns the time at which to judge whether a lock is in use. For a past moment it is far in the
/// future, so that every hold counts: the picture stands still, and short holds cannot make it
/// flicker. Reactive.
pub(crate) fn in_use_at(clock: Clock) -> Timestamp {
    match clock.moment.get().is_some() || clock.files().is_some() {
        true => Timestamp(i64::MAX),
        false => Timestamp(clock.now()),
    }
}

/// The rows of a ranking of [`lock_weights`]. Reactive.
pub(crate) fn ranked_lines(ranking: &Ranking, profile: Profile) -> Vec<LockLine> {
    let lines = ranking.names.iter().filter_map(|name| {
        let path = ZnodePath::parse(name).ok()?;
        // Only a family, a group of locks with a common pattern, has a count of keys. If the
        // profile no longer has the row, the `*` of a pattern decides.
        let key_count =
            profile.with(|it| Some(it.locks.iter().find(|it| it.path == path)?.key_count));
        Some(
            match key_count.map_or(name.contains('*'), |count| count.is_some()) {
                true => LockLine::Family(path),
                false => LockLine::Lock(path),
            },
        )
    });

    // A stable order could keep a possible election above a certain lock of the same weight.
    let mut lines = Vec::from_iter(lines);
    let elections = profile.with(|profile| {
        let marked = profile.locks.iter().filter(|it| it.may_be_election);
        Some(Vec::from_iter(marked.map(|it| it.path.clone())))
    });
    let elections = elections.unwrap_or_default();
    lines.sort_by_key(|line| line.path().is_some_and(|path| elections.contains(path)));
    lines
}

/// The current state of the ranked locks that are missing from the page's other subscriptions. Its
/// methods read signals.
#[derive(Clone, Copy)]
pub(crate) struct ChosenLocks {
    view: ViewHandle<LockList>,
    cluster: ClusterState,
}

impl ChosenLocks {
    pub(crate) fn follow(paths: impl Fn() -> Vec<ZnodePath> + Send + Sync + 'static) -> Self {
        let view = use_view(move || {
            let mut paths = paths();
            paths.truncate(View::MAX_CHOSEN);

            // The paths are sorted, so that a new order of the same locks needs no new
            // subscription.
            paths.sort_unstable();
            (!paths.is_empty()).then_some(views::ChosenLocks { paths })
        });

        Self {
            view,
            cluster: expect_context(),
        }
    }

    /// Returns the current state of a lock, or `None` if it is unknown. A lock whose directory is
    /// gone is reported as free.
    pub(crate) fn lock(self, path: &ZnodePath) -> Option<Lock> {
        let found =
            (self.view).read(|list| list.rows.iter().find(|it| it.path == *path).cloned())?;
        found.or_else(|| {
            self.is_absent(path).then(|| Lock {
                path: path.clone(),
                ..Lock::default()
            })
        })
    }

    pub(crate) fn family(self, pattern: &ZnodePath) -> Option<LockFamily> {
        let find = |list: &LockList| {
            list.families
                .iter()
                .find(|it| it.pattern == *pattern)
                .cloned()
        };
        self.view.read(find)?.or_else(|| {
            self.is_absent(pattern).then(|| LockFamily {
                pattern: pattern.clone(),
                waiters_are_known: true,
                ..LockFamily::default()
            })
        })
    }

    /// Whether a lock is known not to exist. That cannot be known for a thinned moment, where the
    /// recording has dropped the locks with short holds to save space.
    fn is_absent(self, path: &ZnodePath) -> bool {
        let is_asked = matches!(self.view.source(), Some((_, View::ChosenLocks { paths })) if paths.contains(path));
        is_asked && self.cluster.has_evidence.get() && self.cluster.thinned().is_none()
    }
}

/// Returns the share of the profile's waiting that occurred at a lock or family, or `None` if it is
/// unknown. Reactive.
pub(crate) fn share_of(profile: Profile, path: &ZnodePath, shows_waiters: bool) -> Option<f64> {
    profile.with(|profile| {
        let mut rows = profile.locks.iter().chain(&profile.keys);
        if let Some(row) = rows.find(|row| row.path == *path) {
            let waiting_ms = row.figures.waiting_ms.filter(|_| !row.may_be_election)?;
            return Some(waiting_ms as f64 / profile.seen_waiting_ms().max(1) as f64);
        }

        // The path has no row, which may mean that nobody waited there, or that its waiting is
        // counted in another row. The recording may group locks into a family where the live data
        // does not, or the other way round. The share is therefore 0 only if no row can include
        // this path.
        let is_within = |lock: &ZnodePath, pattern: &ZnodePath| {
            let start = pattern.as_str().split_once('*');
            start.is_some_and(|(start, _)| lock.as_str().starts_with(start))
        };
        let may_be_counted = (profile.locks.iter())
            .any(|row| is_within(path, &row.path) || is_within(&row.path, path));
        let may_be_election = profile.possible_elections.iter().any(|it| it.path == *path);

        let is_complete = profile.other_locks_ms == 0 && profile.figures.recorded_ms > 0;
        (shows_waiters && is_complete && !may_be_counted && !may_be_election).then_some(0.0)
    })
}

/// Renders a percentage with a bar. The bar takes its colour from the CSS variable `--series` of
/// its row.
pub(crate) fn share_bar(share: impl Fn() -> Option<f64> + Send + Sync + 'static) -> AnyView {
    labelled_bar(Memo::new(move |_| {
        share().map(|share| (text::share(share), (share * 100.0).round()))
    }))
}

/// Renders a text with a bar. `percent` holds that text, and the width of the bar in percent.
pub(crate) fn labelled_bar(percent: Memo<Option<(String, f64)>>) -> AnyView {
    let width = move || format!("{}%", percent.get().map_or(0.0, |it| it.1));
    let is_none = move || percent.read().as_ref().is_none_or(|it| it.0 == "0%");

    view! {
        <span class="share" class:none=is_none>
            <span class="num" data-testid="share">{move || or_unknown(percent.get().map(|it| it.0))}</span>
            <span class="share-track"><span style:width=width></span></span>
        </span>
    }
    .into_any()
}

/// Renders a small chart of a row's waiting. `bars` has the waiting time in each bar of the
/// profile's chart, and the scale reaches at least `min_top`.
pub(crate) fn trend_spark(profile: Profile, bars: Memo<Option<Vec<u64>>>, min_top: f64) -> AnyView {
    let shapes = Memo::new(move |_| {
        let shapes = profile.with_chart(|chart| {
            let steps = coarse_averages(chart, bars.read().as_ref()?);
            let top = steps.highest().filter(|it| *it > 0.0)?.max(min_top);
            let paths = steps.paths(bar_axis(chart), top);
            Some(vec![("area", paths.area), ("line", paths.line)])
        });
        shapes.unwrap_or_default()
    });
    view! { <span class="spark">{time_shapes(Vec::new, move || shapes.get(), Vec::new)}</span> }
        .into_any()
}

/// The main cause of the waiting at a ranked lock or queue, with further notes about it.
#[derive(Clone, PartialEq)]
pub(crate) struct Cause {
    headline: String,
    blamed_clients: BTreeSet<String>,
    is_notable: bool,
    note: Option<String>,
}

impl Cause {
    /// Returns the cause for the lock at `path`, or `None` if there is nothing to say about it.
    /// Reactive.
    pub(crate) fn of(profile: Profile, path: &ZnodePath) -> Option<Self> {
        const MIN_GIVE_UP_SHARE: f64 = 0.005;

        let row = profile.row(path)?;
        let change = row.explanation.as_ref().and_then(|it| it.change.as_ref());
        let figures = change.map_or(&row.figures, |change| &change.after);
        let gave_up = text::give_up_share(figures).filter(|share| *share >= MIN_GIVE_UP_SHARE);
        let gave_up = gave_up.map(|share| format!("{} gave up", text::share(share)));
        if row.may_be_election {
            return Some(Self {
                headline: MAY_BE_ELECTION.to_owned(),
                blamed_clients: BTreeSet::new(),
                is_notable: true,
                note: gave_up,
            });
        }
        let Some(explanation) = row.explanation else {
            return gave_up.map(|headline| Self {
                headline,
                blamed_clients: BTreeSet::new(),
                is_notable: true,
                note: None,
            });
        };

        let times = profile.times()?;
        let period = (explanation.change.as_ref())
            .map(|change| times.of_change((change.since, change.until)));
        let notes = Vec::from_iter(period.into_iter().chain(gave_up));
        Some(Self {
            is_notable: explanation.main_code() != Some(WaitCauseCode::Even),
            headline: explanation.headline,
            blamed_clients: explanation.blamed_clients,
            note: (!notes.is_empty()).then(|| notes.join(", ")),
        })
    }

    /// Returns the cause for a ranked queue, if it has one. Reactive.
    pub(crate) fn of_queue(profile: Profile, queue: &RankedQueue) -> Option<Self> {
        let (explanation, times) = (queue.explanation.clone()?, profile.times()?);
        Some(Self {
            headline: explanation.headline,
            blamed_clients: explanation.blamed_consumers,
            is_notable: true,
            note: (explanation.change).map(|it| times.of_change((it.since, it.until))),
        })
    }
}

pub(crate) fn cause_text(cause: Memo<Option<Cause>>) -> AnyView {
    dynamic(move || {
        let cause = cause.get()?;
        let title = Vec::from_iter([&cause.headline].into_iter().chain(&cause.note).cloned());

        Some(view! {
            <span class="cause" title=text::plain(&title.join(", ")) data-testid="cause">
                <span class:quiet=!cause.is_notable>{linked_names(&cause.headline, &cause.blamed_clients)}</span> " "
                <span class="quiet cause-note">{cause.note}</span>
            </span>
        })
    })
    .into_any()
}
