//! Ranks queues by how far they are behind in time, from a [`SumsRange`]. The ranking needs only
//! the totals, so the columns are read and explained only for the queues that it lists.

mod work;

use std::cmp::Reverse;

use zooscope_protocol::api::request::BacklogProfileRequest;
use zooscope_protocol::history::backlog::{BacklogExplanation, BacklogProfile, RankedQueue};
use zooscope_protocol::history::contention::WaitingChart;
use zooscope_protocol::{QueueKind, Timestamp, ZnodePath};

use crate::explanation::{Past, QueueAssessment, assess_queue};
use crate::saturating_u32;
use crate::sums::{
    Cell, ClientName, Grid, QueueSums, QueueWaiting, SumsRange, figures_with_waiting,
};
use crate::views::WaitingItems;

/// The sums trail the present by a few seconds. If those of a queue end earlier than this before
/// the end of the range, its state at that end is unknown.
const MAX_LAG_MS: u64 = 30_000;

type Sums = QueueSums<ClientName>;

/// The queues that a profile lists.
#[derive(Debug)]
pub struct Listing {
    pub paths: Vec<ZnodePath>,
    /// The number of queues that were left out. `None` if the request has named one queue.
    others: Option<usize>,
}

impl Listing {
    /// Lists one queue with its details, whether it is behind or not.
    pub fn only(path: ZnodePath) -> Self {
        Self {
            paths: vec![path],
            others: None,
        }
    }

    /// Lists up to `limit` queues in which items have waited. A queue whose waits are unknown may
    /// be behind too, so it is listed last if it had items.
    ///
    /// A queue that has only just fallen behind still has a short mean wait. Half of the places
    /// therefore go first to the queues whose backlog has swollen.
    pub fn furthest_behind(
        range: &SumsRange,
        limit: usize,
        kind_of: impl Fn(&ZnodePath) -> Option<QueueKind>,
    ) -> Self {
        let mut ranked = Vec::new();
        for path in range.queues.keys() {
            let sums = total(range, path);
            if waiting_ms(&sums).map_or(sums.max_depth > 0, |millis| millis > 0) {
                ranked.push((path, behind_ms(&sums), sums.max_depth));
            }
        }
        ranked.sort_by_key(|&(_, behind_ms, depth)| Reverse((behind_ms, depth)));
        if ranked.len() > limit {
            ranked[limit.div_ceil(2)..]
                .sort_by_cached_key(|&(path, ..)| !has_swollen(range, path, kind_of(path)));
            ranked.truncate(limit);
        }

        Self {
            others: Some(range.queues.len() - ranked.len()),
            paths: ranked.iter().map(|&(path, ..)| path.clone()).collect(),
        }
    }
}

/// Returns the selection of a request, widened to whole bars of the chart of `range`.
pub fn selected_period(
    range: &SumsRange,
    request: &BacklogProfileRequest,
) -> Option<(Timestamp, Timestamp)> {
    let bars = range.grid.bars();
    Some(bars.period(&bars.selected(request.selected_from, request.selected_to)?))
}

/// The sums from which a profile is made.
#[derive(Debug, Clone, Copy)]
pub struct Sources<'a> {
    /// The sums of the listed queues, as far as the reader may see them.
    pub range: &'a SumsRange,
    /// A range whose `queue_waiting` includes the queues that are not listed.
    pub all: &'a SumsRange,
    /// The unredacted sums, because the cause would be wrong without a hidden lock or a masked
    /// consumer. The profile must therefore be redacted afterwards.
    pub past: &'a Past<'a>,
    /// The items that still wait, if the listing has only one queue.
    pub waiting: &'a WaitingItems,
}

/// Explains the listed queues. `kind_of` gives the present kind of a queue, which the sums do not
/// show.
pub fn profile(
    sources: Sources<'_>,
    request: &BacklogProfileRequest,
    listing: &Listing,
    kind_of: impl Fn(&ZnodePath) -> Option<QueueKind>,
) -> BacklogProfile {
    let range = sources.range;
    let is_one_queue = listing.others.is_none();
    let bars = range.grid.bars();
    let selection = selected_period(range, request).map(|period| part_of(range, period));
    let counted = selection.as_ref().unwrap_or(range);

    let mut queues = Vec::new();
    for path in (listing.paths.iter()).filter(|path| range.queues.contains_key(*path)) {
        let mut queue = ranked_queue(sources, counted, path, kind_of(path));
        queue.figures.details.take_if(|_| !is_one_queue);
        if request.chart {
            queue.waiting_bars = by_bar(range, path, |sums| waiting_ms(sums).unwrap_or(0));
        }
        queues.push(queue);
    }
    // These sums can be a moment newer than those of the listing.
    queues.sort_by_key(|queue| Reverse(queue.behind_ms));

    let chart = request.chart.then(|| WaitingChart {
        selected: (bars.selected(request.selected_from, request.selected_to))
            .map(|bars| (bars.start, bars.end)),
        marks: range.marks.clone(),
        ..waiting_chart(sources.all, bars)
    });
    if let Some(chart) = &chart {
        // The newest bar has grown since the totals were read, and must not outgrow them.
        let newer = waiting_chart(range, bars).recorded_ms;
        for queue in &mut queues {
            let times = newer.iter().zip(&chart.recorded_ms);
            for (bar, (newer, older)) in queue.waiting_bars.iter_mut().zip(times) {
                if newer > older {
                    *bar = bar.saturating_mul(*older) / newer;
                }
            }
        }
    }
    let only = queues.first().filter(|_| is_one_queue && request.chart);

    BacklogProfile {
        path: listing.paths.first().filter(|_| is_one_queue).cloned(),
        from: range.grid.from,
        to: range.until,
        work: only.map(|queue| work::queue_work(range, queue)),
        queues,
        other_queues: saturating_u32(listing.others.unwrap_or(0)),
        gaps: range.gaps.clone(),
        chart,
    }
}

/// `counted` has the sums of the selection, or else those of the whole range.
fn ranked_queue(
    sources: Sources<'_>,
    counted: &SumsRange,
    path: &ZnodePath,
    kind: Option<QueueKind>,
) -> RankedQueue {
    let sums = total(counted, path);
    let period = (counted.grid.from, counted.grid.end());
    // The explanation needs the waiting time, which is unknown if the claims are hidden.
    let QueueAssessment { explanation, needs } = match waiting_ms(&sums) {
        Some(_) => assess_queue(sources.past, path, period),
        None => QueueAssessment::default(),
    };
    let explanation =
        explanation.and_then(
            |it| match sources.range.is_over(period, it.change.is_some()) {
                true => it.into_past(),
                false => Some(it),
            },
        );

    let waiting = waiting_at_end(counted, path, kind == Some(QueueKind::Delay));
    RankedQueue {
        path: path.clone(),
        kind,
        behind_ms: behind_ms(&sums),
        waiting,
        is_behind: (explanation.as_ref().zip(waiting))
            .is_some_and(|(explanation, waiting)| is_behind(explanation, waiting, &sums)),
        has_claims: (sources.range.queue_cells(path).iter()).any(|it| it.sums.attempts.is_some()),
        figures: figures_with_waiting(counted, path, sources.waiting),
        explanation,
        needs,
        waiting_bars: Vec::new(),
    }
}

/// Whether the `waiting` items are clearly more than before the change, and take a while.
fn is_behind(explanation: &BacklogExplanation, waiting: u32, sums: &Sums) -> bool {
    let usual = (explanation.change.as_ref()).map_or(0.0, |it| it.before.waiting);
    f64::from(waiting) >= 2.0 * usual && takes_a_while(waiting, sums)
}

/// Whether clearly more items wait at the end of the range than on average, and take a while.
fn has_swollen(range: &SumsRange, queue: &ZnodePath, kind: Option<QueueKind>) -> bool {
    let sums = total(range, queue);
    let mean = waiting_ms(&sums).unwrap_or(0) as f64 / sums.recorded_ms.max(1) as f64;
    waiting_at_end(range, queue, kind == Some(QueueKind::Delay))
        .is_some_and(|waiting| f64::from(waiting) >= 1.5 * mean && takes_a_while(waiting, &sums))
}

/// Whether the `waiting` items are enough work, at the queue's pace, to count as a backlog.
fn takes_a_while(waiting: u32, sums: &Sums) -> bool {
    /// Each pair is a number of items, and the milliseconds that they take.
    const BOUNDS: [(u32, u64); 2] = [(10, 15_000), (5, 600_000)];

    let finished = sums.items.map_or(0, |it| it.finished);
    let work_ms = (u64::from(waiting) * sums.recorded_ms).checked_div(finished);
    BOUNDS
        .iter()
        .any(|&(items, millis)| waiting >= items && work_ms.is_none_or(|work_ms| work_ms >= millis))
}

/// Copies the sums of the queues in a period.
fn part_of(range: &SumsRange, period: (Timestamp, Timestamp)) -> SumsRange {
    let columns = range.grid.columns_in(period);
    let grid = Grid::enclosing(range.grid.period(&columns), range.grid.column_ms);

    let queues = range.queues.iter().map(|(path, cells)| {
        let cells = cells.iter().filter(|cell| columns.contains(&cell.column));
        let cells = cells.map(|cell| Cell {
            column: cell.column - columns.start,
            sums: cell.sums.clone(),
        });
        (path.clone(), cells.collect())
    });
    SumsRange {
        grid,
        until: grid.end().min(range.until),
        queues: queues.collect(),
        ..SumsRange::default()
    }
}

/// Adds up a value of a queue in each bar of the chart.
fn by_bar(range: &SumsRange, queue: &ZnodePath, value: impl Fn(&Sums) -> u64) -> Vec<u64> {
    let bars = range.grid.bars();
    let mut values = vec![0; bars.count];
    for cell in range.queue_cells(queue) {
        if let Some(bar) = bars.column_at(range.grid.start_of(cell.column)) {
            values[bar] += value(&cell.sums);
        }
    }
    values
}

fn waiting_chart(range: &SumsRange, bars: Grid) -> WaitingChart {
    let mut sums = vec![QueueWaiting::default(); bars.count];
    for (column, waiting) in range.queue_waiting.iter().enumerate() {
        if let Some(bar) = bars.column_at(range.grid.start_of(column)) {
            sums[bar].recorded_ms += waiting.recorded_ms;
            sums[bar].waiting_ms += waiting.waiting_ms;
        }
    }

    WaitingChart {
        from: bars.from,
        bar_ms: bars.column_ms,
        recorded_ms: sums.iter().map(|it| it.recorded_ms).collect(),
        total: sums.iter().map(|it| it.waiting_ms).collect(),
        ..WaitingChart::default()
    }
}

fn total(range: &SumsRange, queue: &ZnodePath) -> Sums {
    let mut sums = Sums::default();
    for cell in range.queue_cells(queue) {
        sums.add(&cell.sums);
    }
    sums
}

fn waiting_ms(sums: &Sums) -> Option<u64> {
    sums.items?.waiting_ms
}

/// Little's law overstates the wait if hardly any item is finished: 1,000 items that have waited
/// for a minute would be 1,000 minutes behind. No item has waited longer than the oldest.
fn behind_ms(sums: &Sums) -> Option<u64> {
    let longest_ms = sums.max_age_ms.unwrap_or(u64::MAX);
    waiting_ms(sums).map(|_| sums.behind_ms().min(longest_ms))
}

fn waiting_at_end(range: &SumsRange, queue: &ZnodePath, is_delayed: bool) -> Option<u32> {
    let mut cells = range.queue_cells(queue).iter();
    let cell = cells.rfind(|cell| cell.sums.recorded_ms > 0)?;
    let recorded_until = range.grid.start_of(cell.column + 1);
    if recorded_until.millis_until(range.until) > MAX_LAG_MS {
        return None;
    }

    let last = cell.sums.last;
    let untaken = last.depth.saturating_sub(last.in_flight.unwrap_or(0));
    // The depth includes dead letters and items that are not due. Only the waiting time leaves
    // them out.
    let mean = waiting_ms(&cell.sums)?.div_ceil(cell.sums.recorded_ms);
    Some(match is_delayed || mean == 0 {
        true => mean.min(untaken.into()) as u32,
        false => untaken,
    })
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::backlog_cause::BacklogCause;
    use zooscope_protocol::fact::cause::Part;
    use zooscope_protocol::history::backlog::{BacklogChange, QueueLoad};

    use super::*;
    use crate::sums::{ItemSums, QueueLevel};

    const MINUTE_MS: u64 = 60_000;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    /// Returns the sums of a minute in which `waiting` of `depth` items have waited all the time.
    fn minute(depth: u32, waiting: u64, finished: u64) -> Sums {
        Sums {
            recorded_ms: MINUTE_MS,
            max_depth: depth,
            max_age_ms: Some(MINUTE_MS),
            last: QueueLevel {
                depth,
                ..QueueLevel::default()
            },
            items: Some(ItemSums {
                finished,
                waiting_ms: Some(waiting * MINUTE_MS),
                ..ItemSums::default()
            }),
            details: Some(Box::default()),
            ..Sums::default()
        }
    }

    fn range() -> SumsRange {
        let mut claimed = minute(12, 4, 59);
        claimed.attempts.get_or_insert_default();
        claimed.last.in_flight = Some(2);
        let mut application = minute(7, 0, 0);
        application.items = None;

        let queues = [
            ("/application", application),
            ("/claimed", claimed),
            ("/dead-letters", minute(5_000, 0, 0)),
            ("/deep-and-fast", minute(1_000, 1_000, 59_999)),
            ("/delayed", minute(500, 3, 89)),
            ("/empty", minute(0, 0, 0)),
            ("/stalled", minute(20, 20, 0)),
        ];
        let until = Timestamp(MINUTE_MS.cast_signed());
        SumsRange {
            grid: Grid::enclosing((Timestamp(0), until), MINUTE_MS),
            until,
            queues: (queues.into_iter())
                .map(|(name, sums)| (path(name), vec![Cell { column: 0, sums }]))
                .collect(),
            ..SumsRange::default()
        }
    }

    fn answer(
        [range, unredacted]: [&SumsRange; 2],
        request: &BacklogProfileRequest,
        listing: &Listing,
    ) -> BacklogProfile {
        let sources = Sources {
            range,
            all: range,
            past: &Past::only(unredacted),
            waiting: &WaitingItems::default(),
        };
        profile(sources, request, listing, kind_of)
    }

    fn kind_of(queue: &ZnodePath) -> Option<QueueKind> {
        (queue.as_str() == "/delayed").then_some(QueueKind::Delay)
    }

    fn profile_of(range: &SumsRange, listing: &Listing) -> BacklogProfile {
        answer([range; 2], &BacklogProfileRequest::default(), listing)
    }

    #[test]
    fn selection_limits_the_figures_but_not_the_chart() {
        let queue = path("/jobs");
        let cells = [minute(2, 2, 59), minute(40, 40, 19), minute(0, 0, 99)];
        let until = Timestamp(3 * MINUTE_MS.cast_signed());
        let mut range = SumsRange {
            grid: Grid::enclosing((Timestamp(0), until), MINUTE_MS),
            until,
            queue_waiting: vec![QueueWaiting::default(); 3],
            ..SumsRange::default()
        };
        for (column, sums) in cells.into_iter().enumerate() {
            range.queue_waiting[column].add(&sums);
            let cells = range.queues.entry(queue.clone()).or_default();
            cells.push(Cell { column, sums });
        }

        let request = BacklogProfileRequest {
            selected_from: Some(Timestamp(70_000)),
            selected_to: Some(Timestamp(80_000)),
            chart: true,
            ..BacklogProfileRequest::default()
        };
        let profile = answer([&range; 2], &request, &Listing::only(queue));

        let (chart, queue) = (profile.chart.unwrap(), &profile.queues[0]);
        assert_eq!(chart.selected, Some((1, 2)));
        assert_eq!(chart.total, [120_000, 2_400_000, 0]);
        assert_eq!(queue.waiting_bars, chart.total);
        assert_eq!(profile.work.unwrap().finished, [59, 19, 99]);
        assert_eq!(
            (queue.figures.finished, queue.waiting),
            (Some(19), Some(40))
        );
        assert_eq!(queue.figures.from, Timestamp(60_000));
    }

    #[test]
    fn small_quick_or_usual_backlog_is_not_behind() {
        let check = |usual: f64, waiting, finished| {
            let cause = BacklogCause::MoreWaiting {
                before: 0,
                after: 0,
                part: Part::default(),
            };
            let before = QueueLoad {
                waiting: usual,
                ..QueueLoad::default()
            };
            let change = BacklogChange {
                since: Timestamp(0),
                until: None,
                before,
                after: QueueLoad::default(),
            };
            let explanation = BacklogExplanation::new(vec![cause], Some(change)).unwrap();
            is_behind(&explanation, waiting, &minute(0, 0, finished))
        };

        assert!(check(1.0, 30, 20) && check(0.0, 5, 0));
        assert!(!check(1.0, 9, 20), "too few items");
        assert!(!check(1.0, 30, 6_000), "they take 0.3 s");
        assert!(!check(25.0, 30, 20), "as many waited before");
    }

    #[test]
    fn queues_are_ranked_by_their_wait_not_their_depth() {
        let range = range();
        let all = profile_of(&range, &Listing::furthest_behind(&range, 50, kind_of));

        let rows = all.queues.iter();
        let rows = rows.map(|it| (it.path.as_str(), it.behind_ms, it.waiting, it.has_claims));
        let expected = [
            ("/stalled", Some(MINUTE_MS), Some(20), false),
            ("/claimed", Some(4_000), Some(10), true),
            ("/delayed", Some(2_000), Some(3), false),
            ("/deep-and-fast", Some(1_000), Some(1_000), false),
            ("/application", None, None, false),
        ];
        assert_eq!(Vec::from_iter(rows), expected);
        assert_eq!(all.other_queues, 2);
        assert!(all.queues.iter().all(|it| it.figures.details.is_none()));

        let first = profile_of(&range, &Listing::furthest_behind(&range, 2, kind_of));
        assert_eq!(first.queues, all.queues[..2]);
        assert_eq!(first.other_queues, 5);
    }

    #[test]
    fn new_backlog_is_listed_among_longer_steady_waits() {
        let listed = |depth| {
            let mut range = range();
            let sums = minute(depth, 3, 119);
            (range.queues).insert(path("/quick"), vec![Cell { column: 0, sums }]);
            Listing::furthest_behind(&range, 2, kind_of).paths
        };

        assert_eq!(listed(80), ["/stalled", "/quick"].map(path));
        assert_eq!(listed(3), ["/stalled", "/claimed"].map(path));
    }

    #[test]
    fn newest_bar_does_not_outgrow_totals_that_were_read_earlier() {
        let waiting = |recorded_ms| {
            vec![QueueWaiting {
                recorded_ms,
                waiting_ms: 20 * recorded_ms,
            }]
        };
        let (mut newer, mut older) = (range(), range());
        (newer.queue_waiting, older.queue_waiting) = (waiting(MINUTE_MS), waiting(45_000));

        let sources = Sources {
            range: &newer,
            all: &older,
            past: &Past::only(&newer),
            waiting: &WaitingItems::default(),
        };
        let request = BacklogProfileRequest {
            chart: true,
            ..BacklogProfileRequest::default()
        };
        let profile = profile(sources, &request, &Listing::only(path("/stalled")), kind_of);
        assert_eq!(profile.queues[0].waiting_bars, [20 * 45_000]);
    }

    #[test]
    fn named_queue_is_listed_even_if_it_is_not_behind() {
        let range = range();
        let named = |name| profile_of(&range, &Listing::only(path(name))).queues;

        let dead = named("/dead-letters").remove(0);
        assert_eq!((dead.behind_ms, dead.waiting), (Some(0), Some(0)));
        assert!(dead.figures.details.is_some());
        assert!(named("/nowhere").is_empty());
    }

    #[test]
    fn hidden_claims_explain_nothing() {
        let queue = path("/claimed");
        let mut all = range();
        let sums = &mut all.queues.get_mut(&queue).unwrap()[0].sums;
        sums.max_consumers = Some(2);
        let attempts = sums.attempts.get_or_insert_default();
        (attempts.count, attempts.busy_ms) = (59, MINUTE_MS);

        let mut hidden = all.clone();
        hidden.queues.get_mut(&queue).unwrap()[0].sums.hide_claims();

        let (request, listing) = (BacklogProfileRequest::default(), Listing::only(queue));
        let needs = |range| answer([range, &all], &request, &listing).queues[0].needs;
        assert!(needs(&all).is_some());
        assert_eq!(needs(&hidden), None);
    }

    #[test]
    fn waiting_is_unknown_if_the_sums_end_early() {
        let mut range = range();
        range.grid.count = 2;
        range.until = range.grid.end();

        let stalled = profile_of(&range, &Listing::only(path("/stalled")));
        assert_eq!(stalled.queues[0].waiting, None);
    }
}
