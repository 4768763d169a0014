//! Ranks queues by how far they are behind in time, from a [`SumsRange`]. The ranking needs only
//! the totals, so the columns are read and explained only for the queues that it lists.

use std::cmp::Reverse;

use zooscope_protocol::history::backlog::{BacklogProfile, RankedQueue};
use zooscope_protocol::{QueueKind, ZnodePath};

use crate::explanation::{Past, QueueAssessment, assess_queue};
use crate::saturating_u32;
use crate::sums::{ClientName, QueueSums, SumsRange, figures_with_waiting};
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
    pub fn furthest_behind(range: &SumsRange, limit: usize) -> Self {
        let mut ranked = Vec::new();
        for path in range.queues.keys() {
            let sums = total(range, path);
            if waiting_ms(&sums).map_or(sums.max_depth > 0, |millis| millis > 0) {
                ranked.push((path, behind_ms(&sums), sums.max_depth));
            }
        }
        ranked.sort_by_key(|&(_, behind_ms, depth)| Reverse((behind_ms, depth)));
        ranked.truncate(limit);

        Self {
            others: Some(range.queues.len() - ranked.len()),
            paths: ranked.iter().map(|&(path, ..)| path.clone()).collect(),
        }
    }
}

/// Explains the listed queues. `range` has the sums that the reader may see. `past` must be
/// unredacted, because the cause would be wrong without a hidden lock or a masked consumer, so the
/// profile must be redacted afterwards.
///
/// `waiting` has the items that still wait, if the listing has only one queue. `kind_of` gives the
/// present kind of a queue, which the sums do not show.
pub fn profile(
    range: &SumsRange,
    past: &Past<'_>,
    listing: &Listing,
    waiting: &WaitingItems,
    kind_of: impl Fn(&ZnodePath) -> Option<QueueKind>,
) -> BacklogProfile {
    let is_one_queue = listing.others.is_none();

    let mut queues = Vec::new();
    for path in (listing.paths.iter()).filter(|path| range.queues.contains_key(*path)) {
        let sums = total(range, path);
        let kind = kind_of(path);
        // The waiting is unknown to a reader from whom the claims are hidden.
        let assessment = match waiting_ms(&sums) {
            Some(_) => assess_queue(past, path, (range.grid.from, range.grid.end())),
            None => QueueAssessment::default(),
        };
        let mut figures = figures_with_waiting(range, path, waiting);
        figures.details.take_if(|_| !is_one_queue);

        queues.push(RankedQueue {
            path: path.clone(),
            kind,
            behind_ms: behind_ms(&sums),
            waiting: waiting_at_end(range, path, kind == Some(QueueKind::Delay)),
            has_claims: sums.attempts.is_some(),
            figures,
            explanation: assessment.explanation,
            needs: assessment.needs,
        });
    }
    // These sums can be a moment newer than those of the listing.
    queues.sort_by_key(|queue| Reverse(queue.behind_ms));

    BacklogProfile {
        path: listing.paths.first().filter(|_| is_one_queue).cloned(),
        from: range.grid.from,
        to: range.until,
        queues,
        other_queues: saturating_u32(listing.others.unwrap_or(0)),
        gaps: range.gaps.clone(),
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
    use zooscope_protocol::Timestamp;

    use super::*;
    use crate::sums::{Cell, Grid, ItemSums, QueueLevel};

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

    fn profile_of(range: &SumsRange, listing: &Listing) -> BacklogProfile {
        profile(
            range,
            &Past::only(range),
            listing,
            &WaitingItems::default(),
            |it| (it.as_str() == "/delayed").then_some(QueueKind::Delay),
        )
    }

    #[test]
    fn queues_are_ranked_by_their_wait_not_their_depth() {
        let range = range();
        let all = profile_of(&range, &Listing::furthest_behind(&range, 50));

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

        let first = profile_of(&range, &Listing::furthest_behind(&range, 2));
        assert_eq!(first.queues, all.queues[..2]);
        assert_eq!(first.other_queues, 5);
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

        let (past, listing) = (Past::only(&all), Listing::only(queue));
        let needs = |range| {
            profile(range, &past, &listing, &WaitingItems::default(), |_| None).queues[0].needs
        };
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
