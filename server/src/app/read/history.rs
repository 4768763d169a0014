//! Answers requests about the recorded past: its period, the changes of locks, their timelines and
//! statistics, the charts, items and backlogs of queues, and the contention map.

use std::sync::Arc;

use zooscope_cluster::{ChangesQuery, ItemsQuery, Scope};
use zooscope_model::backlog::{self, Listing, Sources};
use zooscope_model::contention::{
    contention_map, detail_start, family_statistics, is_wide, profile, widen_timeline,
};
use zooscope_model::explanation::Past;
use zooscope_model::family_pattern;
use zooscope_model::sums::{
    SumsRange, figures_with_waiting, queue_figures, queue_history, widen_waits,
};
use zooscope_model::views::{WaitingItems, WaitingItemsQuery};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::request::{
    BacklogProfileRequest, ContentionProfileRequest, ContentionRequest, FamilyStatisticsRequest,
    HistoryStepRequest, HistorySummary, HistorySummaryRequest, ItemWaitsRequest, LeftItemsRequest,
    LoadHistoryRequest, LockTimelineRequest, NearbyChangesRequest, QueueHistoryRequest,
    RecordedPeriodRequest,
};
use zooscope_protocol::cluster::ensemble::{LoadHistory, MarkKind, Metric};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::history::backlog::BacklogProfile;
use zooscope_protocol::history::contention::ContentionProfile;
use zooscope_protocol::history::item_history::{ItemWaits, LeftItems};
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::history::{
    ContentionMap, Direction, FamilyStatistics, HistoryStep, LockTimeline, NearbyChanges,
    RecordedPeriod,
};
use zooscope_protocol::stream::view::{
    IsLockQuery, ItemStart, MemberQuery, ProblemFilter, QueueQuery,
};
use zooscope_protocol::{Queue, QueueState, Refusal, Timestamp, ZnodePath};

use super::{Read, Source, check_limit, in_background, internal_error};
use crate::access::visibility::{Visibility, VisibleRevision, VisibleRevisions};

const DEFAULT_RANGE_MS: i64 = 60 * 60 * 1_000;

impl Read for RecordedPeriodRequest {
    async fn answer(self, source: Source) -> Result<RecordedPeriod, Refusal> {
        in_background(move || Ok(source.unredacted.recorder().period())).await
    }
}

impl Read for HistorySummaryRequest {
    async fn answer(self, source: Source) -> Result<HistorySummary, Refusal> {
        const MAX_ENTRIES: usize = 200;

        let (from, to) = time_range(&source, self.from, self.to.or(self.at))?;
        let problems = source.visible.problems_at(self.at).await;
        let filter = ProblemFilter {
            query: self.q.unwrap_or_default(),
            ..ProblemFilter::first(MAX_ENTRIES as u32)
        };

        in_background(move || {
            let mut incidents = problems.occurrences();
            incidents.retain(|row| {
                row.began.is_some_and(|began| began <= to)
                    && row.until.is_none_or(|until| from <= until)
                    && filter.matches(row)
            });
            incidents.sort_by_key(|row| row.until.is_some());
            for row in &mut incidents {
                row.clients.clear();
                row.symptoms.clear();
                row.item = None;
            }

            let mut elections = source.unredacted.summary().marks(from, to);
            elections
                .retain(|mark| matches!(mark.kind, MarkKind::Election | MarkKind::ZxidElection));
            elections.reverse();

            let recorder = source.unredacted.recorder();
            let mut gaps = recorder.gaps(from, to);
            gaps.reverse();

            let truncated = incidents.len().max(elections.len()).max(gaps.len()) > MAX_ENTRIES;
            incidents.truncate(MAX_ENTRIES);
            elections.truncate(MAX_ENTRIES);
            gaps.truncate(MAX_ENTRIES);

            Ok(HistorySummary {
                incidents,
                elections,
                gaps,
                truncated,
                recorded_since: recorder.period().since,
            })
        })
        .await
    }
}

impl Read for HistoryStepRequest {
    async fn answer(self, source: Source) -> Result<HistoryStep, Refusal> {
        let recorder = source.unredacted.recorder();

        // A queue that may have hidden items is skipped, because the changes of its depth would
        // reveal when those items came and went.
        let with_hidden_items = self
            .path
            .clone()
            .filter(|path| !source.visible.visibility.can_see_children(path));
        let is_visible = source.path_filter();
        let is_shown =
            move |path: &ZnodePath| is_visible(path) && with_hidden_items.as_ref() != Some(path);
        let nearest = recorder.nearest_change(self.at, self.to, self.path, is_shown);

        Ok(HistoryStep { at: nearest.await? })
    }
}

impl Read for NearbyChangesRequest {
    async fn answer(self, source: Source) -> Result<NearbyChanges, Refusal> {
        let at = self.at.unwrap_or_else(|| source.visible.now());
        let limit = check_limit(self.limit, 10)?;

        let recorder = source.unredacted.recorder();
        let changes = |direction| {
            let query = ChangesQuery {
                at,
                direction,
                lock: self.path.clone(),
                limit,
            };
            recorder.lock_changes(query, source.path_filter())
        };

        Ok(NearbyChanges {
            before: changes(Direction::Previous).await?,
            after: changes(Direction::Next).await?,
        })
    }
}

impl Read for LockTimelineRequest {
    async fn answer(self, source: Source) -> Result<LockTimeline, Refusal> {
        let limit = check_limit(self.limit, 1_000)?;
        let (from, to) = time_range(&source, self.from, self.to)?;
        let lock = self.path;

        // Visibility is checked first, because the refusal for a lock with too many clients would
        // reveal that a hidden lock exists.
        let recorder = source.unredacted.recorder();
        if !source.visible.visibility.can_see(&lock) {
            return Err(not_recorded(&source, &lock, from, to));
        }

        // An error in the sums is ignored, because the timeline of a narrow range can be shown
        // without them.
        let is_present_queue = present_queue(&source.visible.revision(), &lock).is_some();
        let path = lock.clone();
        let sums = with_sums(&source, move |read| match is_present_queue {
            true => read((from, to), Scope::Queue(&path)),
            false => read((from, to), Scope::Lock(&path)),
        });
        let sums = sums.await.ok();

        // A timeline has two sources: the records of single holds, and sums over periods. The
        // records alone are used if they can cover the whole range. If the range is too wide or has
        // too many clients, they cover only its end, from `start` on, and the sums fill in the
        // rest.
        let mut records = match sums.as_ref().is_some_and(|sums| is_wide(sums, &lock)) {
            true => None,
            false => recorder.lock_records(lock.clone(), from, to).await?,
        };
        let mut start = from;
        if let Some(sums) = sums.as_ref().filter(|_| records.is_none()) {
            start = detail_start(sums, &lock, to.min(source.visible.now())).max(from);
            records = recorder.lock_records(lock.clone(), start, to).await?;
        }
        let mut records = records.ok_or(ReadRefusal::TooManyClients)?;

        let is_queue = records.has_claims() || records.is_empty() && is_present_queue;

        // Claims are named after their items, so the timeline of a queue would reveal hidden items.
        let sees_children = source.visible.visibility.can_see_children(&lock);
        if is_queue && !sees_children {
            return Err(not_recorded(&source, &lock, from, to));
        }

        // The recording lags up to a second behind the mirror, so a new lock may not be in it yet.
        if records.is_empty() && (is_queue || source.visible.revision().get(&IsLockQuery(&lock))) {
            let now = source.visible.now();
            recorder.wait_until_written(to.min(now)).await;
            let newer = recorder.lock_records(lock.clone(), start, to).await?;
            records = newer.unwrap_or(records);
        }

        if is_queue || !sees_children {
            records.redact_missed();
        }

        let long_wait_s = source.unredacted.mirror().current().thresholds.waiting.warn;

        in_background(move || {
            let visible = |revision| {
                VisibleRevisions::default().get(Arc::new(revision), &source.visible.visibility)
            };
            let is_known = is_queue || start > from;
            if !is_known && !visible(records.revision()).get(&IsLockQuery(&lock)) {
                return Err(not_recorded(&source, &lock, from, to));
            }

            if is_queue {
                records.select_claims(limit, |claim| source.visible.visibility.can_see(claim));
            }

            let lock = &lock;
            let members_of = |revision| {
                let revision = visible(revision);
                move |member: &ZnodePath| revision.get(&MemberQuery { lock, member })
            };
            let mut timeline = records.timeline(limit, members_of);

            // The short claims of a queue are the first to be thinned out.
            let is_thinned = is_queue && !timeline.thinned.is_empty();
            if let Some(sums) = &sums
                && (start > from || is_thinned && has_all_attempts(sums, lock))
            {
                timeline = widen_timeline(sums, timeline, from);
            }

            Ok(LockTimeline {
                is_queue,
                marks: source.unredacted.summary().marks(from, to),
                long_wait_ms: Some(long_wait_s * 1_000),
                ..timeline
            })
        })
        .await
    }
}

impl Read for FamilyStatisticsRequest {
    async fn answer(self, source: Source) -> Result<FamilyStatistics, Refusal> {
        let times = time_range(&source, self.from, self.to)?;
        let pattern = family_pattern(&self.path);
        let reader = source.visible.visibility.clone();

        let answer = with_sums(&source, move |read| {
            let sums = read(times, Scope::Family(&pattern))?;
            Ok(family_statistics(&sums, &pattern, &reader))
        });
        answer.await
    }
}

impl Read for QueueHistoryRequest {
    async fn answer(self, source: Source) -> Result<QueueHistory, Refusal> {
        let times = time_range(&source, self.from, self.to)?;
        let waiting = waiting_items(&source, &self.path, times);

        let answer = with_sums(&source, move |read| {
            let sums = read(times, Scope::Queue(&self.path))?;
            Ok(QueueHistory {
                figures: figures_with_waiting(&sums, &self.path, &waiting),
                ..queue_history(&sums, &self.path)
            })
        });
        answer.await
    }
}

impl Read for LeftItemsRequest {
    async fn answer(self, source: Source) -> Result<LeftItems, Refusal> {
        let limit = check_limit(self.limit, 100)?;
        if !shows_items(&source, &self.path) {
            return Ok(LeftItems::default());
        }

        let query = ItemsQuery {
            queue: self.path,
            at: self.at.unwrap_or_else(|| source.visible.now()),
            text: self.q,
            chain: self.chain,
            limit,
        };
        let reader = Visibility::clone(&source.visible.visibility);
        source.unredacted.recorder().left_items(query, reader).await
    }
}

impl Read for ItemWaitsRequest {
    async fn answer(self, source: Source) -> Result<ItemWaits, Refusal> {
        /// The maximum number of items that are read one by one. It is lower than the limit of a
        /// search, because an open page asks repeatedly.
        const MAX_READ_ITEMS: usize = 50_000;

        let (from, to) = time_range(&source, self.from, self.to)?;
        if !shows_items(&source, &self.path) {
            return Ok(ItemWaits::default());
        }

        let path = self.path.clone();
        let sums = with_sums(&source, move |read| read((from, to), Scope::Queue(&path)));
        let sums = sums.await.unwrap_or_default();

        // If the range has too many items, only enough are read to draw its end.
        let items = sums
            .queue_cells(&self.path)
            .iter()
            .filter_map(|cell| cell.sums.items);
        let rows: u64 = items.map(|it| it.ended().saturating_sub(it.unread)).sum();
        let max_rows = match rows > MAX_READ_ITEMS as u64 {
            true => ItemWaits::MAX_DOTS,
            false => MAX_READ_ITEMS,
        };

        let waiting = waiting_items(&source, &self.path, (from, to));
        let recorder = source.unredacted.recorder();
        let waits = recorder.item_waits(self.path.clone(), from, to, max_rows, waiting.clone());
        Ok(widen_waits(&sums, &self.path, waits.await?, &waiting, from))
    }
}

impl Read for LoadHistoryRequest {
    async fn answer(self, source: Source) -> Result<LoadHistory, Refusal> {
        let (from, to) = time_range(&source, self.from, self.to)?;

        in_background(move || {
            let history = source.unredacted.summary().load_history(from, to);
            let mut history = history
                .map_err(|error| internal_error("cannot read the load of the servers", &error))?;

            if source.visible.visibility.hides_znodes() {
                history
                    .series
                    .retain(|series| series.metric != Metric::Znodes);
            }
            Ok(history)
        })
        .await
    }
}

impl Read for ContentionRequest {
    async fn answer(self, source: Source) -> Result<ContentionMap, Refusal> {
        let limit = check_limit(self.limit, 50)?;
        let times = time_range(&source, self.from, self.to)?;
        let reader = source.visible.visibility.clone();

        let answer = with_sums(&source, move |read| {
            let sums = read(times, Scope::Locks)?;
            Ok(contention_map(&sums, &self, limit, &reader))
        });
        answer.await
    }
}

impl Read for ContentionProfileRequest {
    async fn answer(self, source: Source) -> Result<ContentionProfile, Refusal> {
        const MAP_ROWS: usize = 50;

        let limit = check_limit(self.limit, 50)?;
        let times = time_range(&source, self.from, self.to)?;
        let reader = source.visible.visibility.clone();
        // A map shows the time before the first sums as unrecorded.
        let scope = match self.map {
            true => Scope::Locks,
            false => Scope::LocksSinceRecorded,
        };

        let answer = with_sums(&source, move |read| {
            let sums = read(times, scope)?;
            let earlier = |times| read(times, Scope::LocksSinceRecorded).ok();
            let by_lock = ContentionRequest::default();
            let map = self
                .map
                .then(|| contention_map(&sums, &by_lock, MAP_ROWS, &reader));

            Ok(ContentionProfile {
                map: map.map(Box::new),
                ..profile(&Past::new(&sums, &earlier), &self, limit)
            })
        });
        answer.await
    }
}

impl Read for BacklogProfileRequest {
    async fn answer(self, source: Source) -> Result<BacklogProfile, Refusal> {
        let limit = check_limit(self.limit, 50)?;
        let times = time_range(&source, self.from, self.to)?;
        let revision = source.visible.revision();
        let counted = (times.0, self.selected_to.unwrap_or(times.1).min(times.1));
        let waiting = (self.path.as_ref()).map(|path| waiting_items(&source, path, counted));
        let cluster = source.unredacted.clone();
        let is_restricted = !source.visible.visibility.is_unrestricted();

        let answer = with_sums(&source, move |read| {
            let kind_of = |path: &ZnodePath| Some(present_queue(&revision, path)?.kind);
            let (listing, totals) = match self.path.clone() {
                Some(path) => (Listing::only(path), None),
                None => {
                    let scope = Scope::QueueTotals(&self.q);
                    let totals = read(times, scope)?;
                    let period = backlog::selected_period(&totals, &self);
                    let selected = period.map(|period| read(period, scope)).transpose()?;
                    let ranked = selected.as_ref().unwrap_or(&totals);
                    (
                        Listing::furthest_behind(ranked, limit, kind_of),
                        Some(totals),
                    )
                }
            };
            let scope = Scope::QueuesSinceRecorded(&listing.paths);
            let sums = read(times, scope)?;

            let read_all = |times| {
                cluster
                    .summary()
                    .read_sums(times, scope, &Unrestricted)
                    .ok()
            };
            let unredacted = is_restricted.then(|| read_all(times)).flatten();
            let sources = Sources {
                range: &sums,
                all: totals.as_ref().unwrap_or(&sums),
                past: &Past::new(unredacted.as_ref().unwrap_or(&sums), &read_all),
                waiting: &waiting.unwrap_or_default(),
            };
            let mut profile = backlog::profile(sources, &self, &listing, kind_of);

            // Items pile up between two batches. That is usual, unless something has changed.
            for queue in profile.queues.iter_mut().filter(|queue| queue.is_behind) {
                let has_change = (queue.explanation.as_ref()).is_some_and(|it| it.change.is_some());
                let state = || present_queue(&revision, &queue.path)?.state;
                queue.is_behind = has_change || state() != Some(QueueState::DrainingInBatches);
            }
            Ok(profile)
        });
        answer.await
    }
}

/// Reads the sums of a time range, as far as the caller may see them.
type ReadSums<'a> = &'a dyn Fn((Timestamp, Timestamp), Scope<'_>) -> Result<SumsRange, Refusal>;

/// Makes an answer from the sums, on a thread that may wait for the disk.
pub(super) async fn with_sums<T: Send + 'static>(
    source: &Source,
    answer: impl FnOnce(ReadSums<'_>) -> Result<T, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let cluster = source.unredacted.clone();
    let reader = Visibility::clone(&source.visible.visibility);

    in_background(move || {
        answer(&|times, scope| {
            let sums = cluster.summary().read_sums(times, scope, &reader);
            sums.map_err(|error| internal_error("cannot read the sums", &error))
        })
    })
    .await
}

/// Whether the sums have the durations of all attempts of a queue.
fn has_all_attempts(sums: &SumsRange, queue: &ZnodePath) -> bool {
    let figures = queue_figures(sums, queue);
    let details = figures.details.filter(|_| figures.attempts.is_some());
    details.is_some_and(|details| details.recorded_ms >= figures.recorded_ms)
}

/// Returns the items that still wait in a queue, if the time range ends now.
fn waiting_items(
    source: &Source,
    queue: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
) -> WaitingItems {
    /// A client's "now" has passed when its request arrives.
    const MAX_DELAY_MS: u64 = 10_000;

    let now = source.visible.now();
    let ends_now = from <= now && to.millis_until(now) <= MAX_DELAY_MS;
    match ends_now && source.visible.visibility.can_see_children(queue) {
        true => source.visible.revision().get(&WaitingItemsQuery(queue)),
        false => WaitingItems::default(),
    }
}

fn present_queue(revision: &VisibleRevision, path: &ZnodePath) -> Option<Box<Queue>> {
    let query = QueueQuery {
        path,
        start: ItemStart::Index(0),
        limit: 0,
    };
    revision.get(&query).queue
}

/// Returns whether the items of a queue may be shown. They are not shown for the queue of a known
/// application, nor if some may be hidden, because the counts include all items.
fn shows_items(source: &Source, queue: &ZnodePath) -> bool {
    source.visible.visibility.can_see_children(queue)
        && present_queue(&source.visible.revision(), queue)
            .is_none_or(|queue| queue.application.is_none())
}

pub(super) fn time_range(
    source: &Source,
    from: Option<Timestamp>,
    to: Option<Timestamp>,
) -> Result<(Timestamp, Timestamp), RequestRefusal> {
    let to = to.unwrap_or_else(|| source.visible.now());
    let from = from.unwrap_or(Timestamp(to.0.saturating_sub(DEFAULT_RANGE_MS)));

    if from < to {
        Ok((from, to))
    } else {
        Err(RequestRefusal::EmptyTimeRange)
    }
}

/// Returns the refusal for a lock that is not in the recording. A hidden lock gets the same refusal
/// as a missing one, and a left-out subtree is named only if the caller may see it.
fn not_recorded(source: &Source, lock: &ZnodePath, from: Timestamp, to: Timestamp) -> Refusal {
    let recorder = source.unredacted.recorder();
    let top = recorder.left_out_top_between(lock, from, to);
    if let Some(top) = top.filter(|top| source.visible.visibility.can_see(top)) {
        let path = Verbatim::new(top.as_str());
        return ReadRefusal::LockLeftOutInRange { path }.into();
    }

    let path = Verbatim::new(lock.as_str());
    match recorder.is_thinned(from, to) {
        true => ReadRefusal::LockThinnedOut { path }.into(),
        false => ReadRefusal::LockNotRecorded { path }.into(),
    }
}
