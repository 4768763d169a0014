//! Finds the change that explains a period, for a lock as for a queue.
//!
//! The waiting results from the load, but is far noisier. So each series of the load proposes a
//! period, and the account of that period decides whether it is a change. The waiting itself is
//! searched last, so that a clear rise is reported even if nothing explains it.

use std::ops::Range;
use std::sync::Arc;

use zooscope_protocol::Timestamp;

use super::account::{Factor, NamedTerm, Term, named};
use super::past::Past;
use super::series::{MIN_SEARCH_SIGNIFICANCE, Periods, Recording, Series};
use crate::sums::SumsRange;

/// The rise of the load that the named terms must add up to. The totals drift, so they need more
/// than single clients do. If the waiting has clearly risen, little is enough, because little can
/// tip a busy lock or queue over.
const MIN_COMMON_RISE: f64 = 0.3;
const MIN_MEMBER_RISE: f64 = 0.1;
const MIN_TIPPING_RISE: f64 = 0.03;

/// The sums of one lock or queue in each column of a range.
pub(super) trait History {
    type Cause;

    fn range(&self) -> &SumsRange;
    fn recording(&self) -> &Recording;
    /// Returns the first column with requests or items.
    fn first_used(&self) -> usize;
    /// Returns the end of the last column whose sums are known.
    fn end(&self) -> usize;
    /// Returns the series whose rise raises the load.
    fn series(&self) -> Vec<LoadSeries>;
    /// Splits the rise of the load into terms that add up to it.
    fn terms(&self, periods: &Periods) -> Vec<Term<Self::Cause>>;

    /// Returns the clients, consumers or values that a cause names.
    fn blamed(cause: &Self::Cause) -> Vec<&str>;
    /// Whether a cause makes all earlier ones irrelevant.
    fn stops_all_work(_: &Self::Cause) -> bool {
        false
    }
    /// Finds a period in which the waiting was clearly higher than before.
    fn clear_rise(&self, window: &Range<usize>) -> Option<Periods>;
    /// Whether work has piled up during these columns, without a recovery in between.
    fn keeps_rising(&self, columns: &Range<usize>) -> bool;
    /// Whether a higher load matters in this period, although the waiting has not clearly risen.
    fn is_strained(&self, periods: &Periods) -> bool;
    /// Returns the number of standard errors that the waiting in this period adds to the evidence
    /// for a higher load, although it has not clearly risen.
    fn support(&self, _: &Periods) -> f64 {
        0.0
    }
    /// Whether the waiting is so bad that its cause is worth a search in the last day.
    fn is_in_trouble(&self, columns: &Range<usize>) -> bool;
}

/// A series of one factor of the load.
pub(super) struct LoadSeries {
    pub(super) factor: Factor,
    /// The client, consumer or value of a field that the series describes. `None` for all.
    pub(super) member: Option<Arc<str>>,
    pub(super) series: Series,
}

pub(super) struct Change<C> {
    pub(super) periods: Periods,
    /// The named terms, the largest first. There may be none.
    pub(super) terms: Vec<NamedTerm<C>>,
}

/// A history, and the latest change in it.
pub(super) struct Finding<H: History> {
    pub(super) history: H,
    pub(super) change: Option<Change<H::Cause>>,
}

/// Finds the latest change that `explains` the period. It is searched in the last hour, and in the
/// last day if a lock or queue is in trouble for a reason that the hour does not show.
pub(super) fn find_change<'a, H: History>(
    past: &'a Past<'_>,
    period: (Timestamp, Timestamp),
    history_of: impl Fn(&'a SumsRange) -> Option<H>,
    explains: impl Fn(&H, &Change<H::Cause>, &Range<usize>) -> bool,
) -> Option<Finding<H>> {
    let search = |range: &'a SumsRange| {
        let history = history_of(range)?;
        let columns = range.grid.columns_in(period);
        let series = history.series();

        // The later columns show whether a change has ended, but a later change would hide it.
        let mut ends = vec![history.end(), columns.end.min(history.end())];
        ends.dedup();
        let change = ends.into_iter().find_map(|end| {
            latest_change(&history, &series, end).filter(|it| explains(&history, it, &columns))
        });
        Some(Finding { history, change })
    };

    let recent = search(past.recent())?;
    let columns = recent.history.range().grid.columns_in(period);
    if recent.is_explained() || !recent.history.is_in_trouble(&columns) {
        return Some(recent);
    }

    let distant = past.distant().and_then(search);
    let is_better =
        |it: &Finding<H>| it.is_explained() || recent.change.is_none() && it.change.is_some();
    Some(distant.filter(is_better).unwrap_or(recent))
}

impl LoadSeries {
    pub(super) fn new(factor: Factor, member: Option<&Arc<str>>, series: Series) -> Self {
        Self {
            factor,
            member: member.cloned(),
            series,
        }
    }
}

impl<H: History> Finding<H> {
    fn is_explained(&self) -> bool {
        self.change.as_ref().is_some_and(|it| !it.terms.is_empty())
    }
}

/// Finds the most recent change before the column `end`.
///
/// After each change, the search starts again. The time before the first use is included only if
/// nothing else is found, so that this use does not look like a rise.
fn latest_change<H: History>(
    history: &H,
    series: &[LoadSeries],
    end: usize,
) -> Option<Change<H::Cause>> {
    let first = history.first_used().min(end);
    let Some(mut latest) = change_in(history, series, &(first..end)) else {
        let has_rise = first > 0 && history.clear_rise(&(0..end)).is_some();
        return has_rise.then(|| change_in(history, series, &(0..end)))?;
    };

    loop {
        let Periods { before, after } = latest.periods.clone();
        let later = match after.end < end {
            true => change_in(history, series, &(after.end..end)),
            // A change that lasts is replaced only if it had done no harm before the later one, or
            // if no work is done any more.
            false => change_of_load(history, series, &after, None).filter(|later| {
                let replaces = |main: &NamedTerm<_>| {
                    H::stops_all_work(&main.cause)
                        || latest.terms.iter().all(|it| it.factor != main.factor)
                            && history
                                .clear_rise(&(before.start..later.periods.after.start))
                                .is_none()
                            && history.clear_rise(&after).is_some()
                };
                later.periods.after.end == end && later.terms.first().is_some_and(replaces)
            }),
        };
        match later {
            Some(later) => latest = later,
            None => return Some(latest),
        }
    }
}

/// Finds a change within `window`. A recurring change does not stand out against a long past, so
/// the search also tries the last half, quarter and eighth.
fn change_in<H: History>(
    history: &H,
    series: &[LoadSeries],
    window: &Range<usize>,
) -> Option<Change<H::Cause>> {
    let rise = history.clear_rise(window);
    if let Some(change) = change_of_load(history, series, window, rise.as_ref()) {
        return Some(change);
    }

    let rise = rise.map(|periods| account(history, periods, true));
    if rise.as_ref().is_some_and(|it| !it.terms.is_empty()) {
        return rise;
    }

    let mut ends = [2, 4, 8]
        .into_iter()
        .map(|parts| window.end - window.len() / parts..window.end);
    ends.find_map(|window| change_of_load(history, series, &window, None))
        .or(rise)
}

/// Returns the change of the clearest series for whose factor the account names a term.
///
/// The evidence may come from the series or from the term, which also compares a client with the
/// others. A clear `rise` of the waiting has a cause, so a period that fits it needs less. If one
/// client or value is the cause, its own series shows the time best.
fn change_of_load<H: History>(
    history: &H,
    series: &[LoadSeries],
    window: &Range<usize>,
    rise: Option<&Periods>,
) -> Option<Change<H::Cause>> {
    const MIN_PROPOSAL_SIGNIFICANCE: f64 = 3.5;

    let mut proposals = Vec::from_iter(series.iter().filter_map(|load| {
        // Durations vary so much that a few short ones can look like the end of a change.
        let may_end =
            |end| load.factor != Factor::Time || !history.keeps_rising(&(end..window.end));
        let periods = load
            .series
            .highest_period(window, history.recording(), may_end)?;
        let significance = load.series.significance(&periods.before, &periods.after);
        (significance >= MIN_PROPOSAL_SIGNIFICANCE).then_some((significance, load, periods))
    }));
    proposals.sort_by(|a, b| b.0.total_cmp(&a.0));

    // A change that began after the waiting had risen may be a consequence.
    proposals.sort_by_cached_key(|(_, _, periods)| {
        rise.and_then(|_| history.clear_rise(&periods.before))
            .is_some_and(|it| it.after.end == periods.before.end)
    });

    let judge = |(significance, load, periods): &(f64, &LoadSeries, Periods)| {
        let fits = rise.is_some_and(|rise| rise.fits(periods));
        if !fits && !history.is_strained(periods) {
            return None;
        }

        let change = account(history, periods.clone(), fits);
        let term = change
            .terms
            .iter()
            .find(|term| term.factor == load.factor)?;

        // A period with two free ends fits chance more easily.
        let penalty = if periods.after.end < window.end {
            1.0
        } else {
            0.0
        };
        let evidence = match load.member {
            // The series of one member has few values, so it only adds to the evidence of the term.
            Some(_) => significance.clamp(term.significance, term.significance + 1.0) - penalty,
            None => significance.max(term.significance - penalty) + history.support(periods),
        };
        (fits || evidence >= MIN_SEARCH_SIGNIFICANCE).then_some(change)
    };

    let clearest = proposals.iter().find_map(judge)?;
    let own = proposals.iter().find_map(|proposal @ (_, load, periods)| {
        let is_related =
            load.factor == clearest.terms[0].factor && periods.overlaps(&clearest.periods.after);
        let member = load.member.as_ref().filter(|_| is_related)?;
        judge(proposal).filter(|it| {
            it.terms[0].significance >= MIN_SEARCH_SIGNIFICANCE
                && H::blamed(&it.terms[0].cause).contains(&&**member)
        })
    });
    Some(own.unwrap_or(clearest))
}

fn account<H: History>(history: &H, periods: Periods, has_clear_rise: bool) -> Change<H::Cause> {
    let mut terms = named(history.terms(&periods));
    let is_specific = |term: &NamedTerm<_>| {
        term.factor == Factor::Consumers || !H::blamed(&term.cause).is_empty()
    };

    let min_rise = match terms.iter().any(is_specific) {
        _ if has_clear_rise => MIN_TIPPING_RISE,
        true => MIN_MEMBER_RISE,
        false => MIN_COMMON_RISE,
    };
    if terms.iter().map(|term| term.size).sum::<f64>() < min_rise {
        terms.clear();
    }
    Change { periods, terms }
}

impl Periods {
    /// Whether a period of higher load can be the cause of this rise of the waiting. It must have
    /// begun before the middle of the rise, and have lasted until the rise began.
    fn fits(&self, load: &Self) -> bool {
        load.after.start <= self.after.start.midpoint(self.after.end)
            && load.after.end >= self.after.start
    }
}
