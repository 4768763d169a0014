//! Learns how long things normally take at one path: the holds of a lock, the claims of a queue's
//! consumers, or the pauses in which no item leaves a queue. All three are called *durations* here.
//!
//! A baseline answers two questions:
//!
//! - How long do most durations last? This is the *usual time*: the median of the last few
//!   durations.
//! - How long can a duration last although nothing is wrong, as in a nightly job? This is the
//!   *ordinary time*. To find it, the baseline keeps long durations as *examples*. A length becomes
//!   ordinary once durations of that length have ended by themselves on two separate occasions.
//!
//! Where durations vary widely, a few examples give too short an ordinary time; see [`spread`].
//!
//! An outage must not teach the baseline that long durations are normal. So a duration that exceeds
//! both times begins an *incident*, and the long durations that follow belong to the same incident.
//! A whole incident counts as one example, counts only after it is over, and does not change the
//! usual time.

mod examples;
mod schedule;
mod spread;
#[cfg(test)]
mod tests;

use std::ops::{Range, RangeInclusive};
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

pub(super) use self::examples::Example;
pub(crate) use self::examples::OrdinaryTime;
use self::examples::{LIFETIME_MS, applicable, ordinary_time};
use self::schedule::Slot;
use crate::recognize::family_patterns::family_pattern;
use crate::tree::thresholds::Thresholds;

pub(super) const HOUR_MS: u64 = 3_600_000;
pub(super) const DAY_MS: u64 = 24 * HOUR_MS;
/// How long examples are kept. This is long enough to recognise a monthly job.
pub(super) const MEMORY_MS: u64 = schedule::MAX_DAYS as u64 * DAY_MS;
/// Overdue durations that are less than this far apart belong to one incident, even if usual
/// durations lie between them.
const INCIDENT_GAP_MS: u64 = 600_000;
/// Two events that are less than this far apart may have the same cause.
const SAME_MOMENT_MS: u64 = 2_000;

/// A duration is overdue at this multiple of the ordinary time.
pub(crate) const WARN_FACTOR: u64 = 2;

const MAX_RECENT: usize = 15;
/// The minimum number of durations from which a usual time is computed.
pub(super) const MIN_RECENT: usize = 5;
/// The number of short holds that tell a lock from an election. Even an election has a few short
/// terms now and then, for example while its candidates start.
const MIN_SHORT_HOLDS: usize = 10;
/// The maximum length of `Baseline::siblings_with_past`.
const MAX_SIBLINGS_WITH_PAST: usize = 1_000;

/// The kind of duration that a baseline learns.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Measure {
    Hold,
    /// How long a consumer has an item.
    Claim,
    /// How long no item leaves a queue although an item is due.
    Pause,
}

/// Identifies one lock within its family. The value is a hash of the path, so it takes little room
/// and reveals no name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Sibling(u32);

/// Selects the baseline for the holds of one lock, or for the claims or the pauses of one queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct BaselineKey {
    /// The queue, or the pattern of the lock's family.
    pub(crate) path: ZnodePath,
    pub(crate) measure: Measure,
    /// The lock within its family. It is `None` for a queue, and for a lock that has no family.
    pub(super) sibling: Option<Sibling>,
}

/// The learned durations of one kind, for one queue or one family of locks. See the module's
/// documentation for the terms.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Baseline {
    /// The last durations outside incidents, however they ended. The oldest is first.
    recent_ms: Vec<u32>,
    /// The time at which the newest duration in `recent_ms` ended.
    pub(super) at: Timestamp,
    /// The time since which enough holds have been known to tell a lock from an election.
    pub(crate) known_since: Option<Timestamp>,
    /// Whether the same clients have kept coming back for short holds for over an hour. A leader in
    /// a crash loop never does that, so this flag stays set through any outage.
    has_proved_lock: bool,
    /// The time at which the last duration of any kind ended, accurate to an hour. Earlier versions
    /// of Zooscope did not save this field.
    used_at: Option<Timestamp>,
    /// The latest long durations, which do not count towards the usual time yet.
    deferred: Option<Deferred>,
    /// The newest incident, which may be over.
    incident: Option<Incident>,
    /// The long durations, sorted with the longest first.
    examples: Arc<Vec<Example>>,
    /// The locks of the family that have a *past* of their own, which means that each has had
    /// several holds outside incidents. Such a lock is judged mainly by its own examples, while a
    /// new lock is judged by those of the whole family. The locks are in the order in which they
    /// were added.
    siblings_with_past: Arc<Vec<Sibling>>,
}

/// An unbroken series of unusually long durations. They are kept out of `Baseline::recent_ms`, so
/// that an outage does not change the usual time. If the series goes on for a day, it is accepted
/// as the new normal and added after all.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Deferred {
    span: Span,
    durations_ms: Vec<u32>,
}

/// The time for which a series of long durations has gone on. A pause between two of them counts as
/// half a day at most.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Span {
    ms: u64,
    last_start: Timestamp,
}

/// A period in which the durations are longer than both the usual and the ordinary time.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
struct Incident {
    since: Timestamp,
    span: Span,
    /// The incident is not over before this time.
    until: Timestamp,
    /// Whether a usual duration has followed the last long duration of the incident.
    has_recovered: bool,
}

/// The ways in which a baseline may use a duration. Every duration is also used to decide whether
/// an incident goes on.
#[derive(Debug, Clone, Copy)]
pub(super) struct Uses {
    /// Whether the duration may count towards the usual time.
    pub(super) as_recent: bool,
    /// Whether the duration may be kept as an example, and so raise the ordinary time.
    pub(super) as_example: bool,
}

/// Shows whether the long durations of one period, such as a reported incident, raise the ordinary
/// time. Each field is the ordinary time under a different assumption, or `None` if no long
/// duration is ordinary under that assumption.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Effect {
    /// The ordinary time if the period had never happened.
    pub(crate) without: Option<OrdinaryTime>,
    /// The ordinary time with the examples from the period, except those of an incident that still
    /// lasts.
    pub(crate) present: Option<OrdinaryTime>,
    /// The ordinary time that will apply once the incident is over.
    pub(crate) when_over: Option<OrdinaryTime>,
    /// The ordinary time that will apply if the incident is over and its examples are confirmed as
    /// well. A long hold is confirmed when the same session takes the lock again, and a long pause
    /// when the consumers catch up. Either shows that the clients were slow and not hung.
    pub(crate) if_confirmed: Option<OrdinaryTime>,
}

impl Uses {
    pub(super) const ALL: Self = Self {
        as_recent: true,
        as_example: true,
    };
}

impl BaselineKey {
    pub(crate) fn of_lock(lock: &ZnodePath) -> Self {
        let path = family_pattern(lock);
        let sibling = (path != *lock).then(|| {
            let hash = Sha256::digest(lock.as_str());
            Sibling(u32::from_be_bytes([hash[0], hash[1], hash[2], hash[3]]))
        });

        Self {
            path,
            measure: Measure::Hold,
            sibling,
        }
    }

    pub(crate) fn of_queue(queue: &ZnodePath, measure: Measure) -> Self {
        Self {
            path: queue.clone(),
            measure,
            sibling: None,
        }
    }
}

impl Span {
    /// Extends a span to the start of the next duration, or begins one there.
    fn until(earlier: Option<Self>, start: Timestamp) -> Self {
        Self {
            ms: earlier.map_or(0, |span| {
                span.ms + span.last_start.millis_until(start).min(DAY_MS / 2)
            }),
            last_start: start,
        }
    }
}

impl Incident {
    /// Whether a duration that begins at this time would continue the incident.
    fn lasts_at(&self, since: Timestamp) -> bool {
        !self.has_recovered || since < self.until
    }
}

impl Baseline {
    pub(super) fn count(&self) -> usize {
        self.recent_ms.len()
    }

    pub(super) fn example_count(&self) -> usize {
        self.examples.len()
    }

    /// Returns the median of the recent durations, or `None` while too few are known.
    pub(crate) fn median_ms(&self) -> Option<u32> {
        let mut durations = self.recent_ms.clone();
        durations.sort_unstable();
        (durations.len() >= MIN_RECENT).then(|| durations[durations.len() / 2])
    }

    /// Returns the second-longest recent duration. The longest is skipped because it may be an
    /// outlier.
    pub(crate) fn second_longest_ms(&self) -> Option<u32> {
        let mut durations = self.recent_ms.clone();
        durations.sort_unstable();
        (durations.len() >= MIN_RECENT).then(|| durations[durations.len() - 2])
    }

    /// Returns the longest remembered duration, including those that an operator ended.
    pub(crate) fn longest_ms(&self) -> Option<u64> {
        let deferred = self.deferred.iter().flat_map(|it| &it.durations_ms);
        let recent = self.recent_ms.iter().chain(deferred).copied();
        let longest_example = self.examples.first().map(|example| example.ms);
        recent.map(u64::from).chain(longest_example).max()
    }

    /// Whether the holds show that the path is a lock and not an election. Both look the same in
    /// the tree, but a leader stays for long, while the holders of a lock mostly leave soon.
    pub(crate) fn shows_lock(&self, thresholds: &Thresholds) -> bool {
        self.has_proved_lock || self.are_short(thresholds.short_hold_ms())
    }

    /// Whether the median of the last holds is not short.
    pub(crate) fn are_usually_long(&self, thresholds: &Thresholds) -> bool {
        let median_ms = self.median_ms();
        median_ms.is_some_and(|ms| u64::from(ms) >= thresholds.short_hold_ms())
    }

    /// Whether at least `MIN_SHORT_HOLDS` of the recent durations were shorter than a limit.
    fn are_short(&self, limit_ms: u64) -> bool {
        let short = self
            .recent_ms
            .iter()
            .filter(|ms| u64::from(**ms) < limit_ms);
        short.count() >= MIN_SHORT_HOLDS
    }

    /// Returns the ordinary time for a duration that begins at `since`, or `None` if too few long
    /// examples apply. Only examples that ended by `now` count, because `now` is in the past in
    /// Rewind.
    pub(crate) fn ordinary(
        &self,
        key: &BaselineKey,
        since: Timestamp,
        now: Timestamp,
    ) -> Option<OrdinaryTime> {
        let mut examples = self.examples_for(key, since);
        examples.retain(|example| example.until() <= now);

        // An incident does not count while it lasts. For a time in the past, the examples that
        // ended after `since` show which incidents were still open.
        let unfinished = self.examples.iter().filter(|it| it.until() > since);
        let present = self.incident.filter(|incident| incident.lasts_at(since));
        let open: Vec<Timestamp> = unfinished
            .filter_map(|example| example.incident)
            .chain(present.map(|incident| incident.since))
            .collect();
        examples.retain(|example| example.incident.is_none_or(|start| !open.contains(&start)));

        self.time_by(&examples, key, Slot::Next(since))
    }

    /// Returns a copy of the examples as they count for one lock or queue at the time `at`. The
    /// present break in the path's use is added to their idle time, so that it does not age them.
    fn examples_for(&self, key: &BaselineKey, at: Timestamp) -> Vec<Example> {
        let idle_ms = self.idle_ms(at);
        let is_newcomer = !self.examples.is_empty() && !self.has_past(key.sibling);

        let mut examples = self.examples.to_vec();
        for example in &mut examples {
            example.idle_ms = example.idle_ms.saturating_add(idle_ms);

            // If a new lock has long holds from the start while its siblings work as usual, that is
            // not an outage. Its examples therefore belong to no incident.
            if is_newcomer && example.sibling == key.sibling && self.at > example.since {
                example.incident = None;
            }
        }
        examples
    }

    /// Computes the ordinary time from a list of examples, for a duration that begins at the time
    /// of `slot`.
    ///
    /// A new lock of a family uses the examples of the whole family. A lock that has a past of its
    /// own uses its own examples, and adopts a longer time from the family only if at least two
    /// other locks have reached that time. So one slow lock does not raise the limit of all its
    /// siblings.
    fn time_by(&self, examples: &[Example], key: &BaselineKey, slot: Slot) -> Option<OrdinaryTime> {
        let shared = ordinary_time(examples, key.measure, slot)?;
        if key.sibling.is_none() || !self.has_past(key.sibling) {
            return Some(shared);
        }

        // `applicable` yields the longest example first. So the first example of a second sibling
        // has the longest time that two siblings have reached.
        let is_own = |example: &Example| example.sibling.is_none_or(|it| Some(it) == key.sibling);
        let own: Vec<Example> = examples.iter().copied().filter(is_own).collect();

        let mut others = applicable(examples, slot).filter(|(example, _)| !is_own(example));
        let of_several = others.next().and_then(|(first, _)| {
            let (_, time) = others.find(|(example, _)| example.sibling != first.sibling)?;
            Some(time.min(shared))
        });
        ordinary_time(&own, key.measure, slot).max(of_several)
    }

    /// Whether a lock is among `siblings_with_past`. This is always true for a queue, and for a
    /// lock without a family.
    fn has_past(&self, sibling: Option<Sibling>) -> bool {
        sibling.is_none_or(|sibling| self.siblings_with_past.contains(&sibling))
    }

    pub(super) fn note_past(&mut self, sibling: Sibling) {
        if !self.has_past(Some(sibling)) {
            let siblings = Arc::make_mut(&mut self.siblings_with_past);
            siblings.push(sibling);
            keep_last(siblings, MAX_SIBLINGS_WITH_PAST);
        }
    }

    /// Returns how much of the time since the path's last use must be subtracted from the age of
    /// its examples. Examples expire after a few days, but a path should not lose them only because
    /// it was not used. So a break of a day or more ages them by only half a day.
    fn idle_ms(&self, until: Timestamp) -> u64 {
        match self.used_at.map_or(0, |at| at.millis_until(until)) {
            ms @ DAY_MS.. => ms - DAY_MS / 2,
            _ => 0,
        }
    }

    /// Learns from a duration that has ended, and returns whether it belongs to an incident.
    ///
    /// The duration is first judged by what was known before it. That decides whether it begins,
    /// continues or ends an incident. Only then does it become a recent duration and an example, so
    /// that no incident can justify itself.
    pub(super) fn add(
        &mut self,
        key: &BaselineKey,
        mut ended: Example,
        uses: Uses,
        thresholds: &Thresholds,
    ) -> bool {
        // Judge the duration by the baseline as it was before.
        let is_long = ended.ms >= thresholds.long_pause_ms().max(1);
        let exceeded_ms = is_long
            .then(|| self.exceeded_ms(key, &ended, thresholds))
            .flatten();

        self.note_use(&ended);
        match exceeded_ms {
            Some(ordinary_ms) => {
                let limit_ms = ordinary_ms.saturating_mul(WARN_FACTOR);
                let is_overdue = ended.ms >= limit_ms.max(thresholds.min_overdue_ms());
                self.continue_incident(&mut ended, is_overdue);
            }
            None => self.note_recovery(ended.until()),
        }

        // A path counts as a lock while most of its recent holds are short. So a long hold is
        // deferred even if it is ordinary. Otherwise a few such holds would make the lock look like
        // an election.
        let short_hold_ms = thresholds.short_hold_ms();
        let is_lock = key.measure == Measure::Hold && self.are_short(short_hold_ms);
        let would_hide_lock = is_lock && ended.ms >= short_hold_ms;
        if uses.as_recent {
            self.add_recent(&ended, exceeded_ms.is_some() || would_hide_lock);
        }

        // `awaits` is set if the session has held the lock before. If such a session has another
        // short hold, an hour or more after the lock became known, the path is certainly not an
        // election.
        let known_ms = self.known_since.map(|at| at.millis_until(ended.since));
        let is_usual_turn = is_lock && !would_hide_lock && ended.awaits.is_some();
        self.has_proved_lock |= is_usual_turn && known_ms >= Some(HOUR_MS);

        if uses.as_example && is_long {
            ended.sibling = key.sibling;
            examples::insert(Arc::make_mut(&mut self.examples), ended);
        }
        exceeded_ms.is_some()
    }

    /// Checks whether a long duration is a surprise, and so belongs to an incident. That is the
    /// case if it is at least twice the usual time, and also exceeds the ordinary time.
    ///
    /// Returns the ordinary time that was exceeded, which is 0 if there is none. Returns `None` if
    /// the duration is no surprise.
    fn exceeded_ms(
        &self,
        key: &BaselineKey,
        ended: &Example,
        thresholds: &Thresholds,
    ) -> Option<u64> {
        let breaks_usual_time = match self.median_ms() {
            Some(median_ms) => ended.ms >= WARN_FACTOR * u64::from(median_ms),
            None => self.incident.is_some_and(|it| !it.has_recovered),
        };
        // The busiest lock dominates the usual time of a family. So a lock with a past of its own
        // is also compared with its own limit.
        let has_own_limit = key.sibling.is_some()
            && self.has_past(key.sibling)
            && ended.ms >= thresholds.min_overdue_ms();
        if !breaks_usual_time && !has_own_limit {
            return None;
        }

        let ordinary = self.ordinary(key, ended.since, ended.until());
        let ordinary_ms = ordinary.map_or(0, |time| time.ms);
        let factor = if breaks_usual_time { 1 } else { WARN_FACTOR };
        (ended.ms > ordinary_ms.saturating_mul(factor)).then_some(ordinary_ms)
    }

    /// Records that the path is in use again. If it was unused for long, that break is added to the
    /// idle time of each example; see `idle_ms`.
    fn note_use(&mut self, ended: &Example) {
        let idle_ms = self.idle_ms(ended.since);
        self.change_examples(
            |_| idle_ms > 0,
            |example| example.idle_ms = example.idle_ms.saturating_add(idle_ms),
        );

        let until = ended.until();
        if self
            .used_at
            .is_none_or(|at| at.millis_until(until) >= HOUR_MS)
        {
            self.used_at = Some(until);
        }
    }

    /// Assigns a duration to the current incident, or begins a new one. If the incident has lasted
    /// a whole day, all its durations become ordinary instead.
    fn continue_incident(&mut self, ended: &mut Example, is_overdue: bool) {
        let earlier = self.incident.take().filter(|it| it.lasts_at(ended.since));
        let since = earlier.map_or(ended.since, |incident| incident.since);
        let span = Span::until(earlier.map(|incident| incident.span), ended.since);
        if span.ms >= DAY_MS {
            self.change_examples(
                |example| example.incident == Some(since),
                |example| example.lasting_change = example.incident.take(),
            );
            ended.lasting_change = Some(since);
            return;
        }

        // After an overdue duration, the incident stays open for `gap_ms`, and a long duration
        // within that time continues it. At a new path, however, frequent long durations may be
        // normal work, and joining them into one incident would keep them from becoming ordinary.
        // So the gap starts at zero, and grows to `INCIDENT_GAP_MS` during the first day on which
        // the path is known.
        let known_ms = self.known_since.map_or(0, |at| at.millis_until(since));
        let gap_ms = match is_overdue {
            true => known_ms.min(DAY_MS) * INCIDENT_GAP_MS / DAY_MS,
            false => 0,
        };
        let until = Timestamp(ended.until().0.saturating_add_unsigned(gap_ms));

        self.incident = Some(Incident {
            since,
            span,
            until: earlier.map_or(until, |incident| incident.until.max(until)),
            has_recovered: false,
        });
        ended.incident = Some(since);
    }

    /// Marks the current incident as recovered. A queue recovers only when its consumers have
    /// caught up with the backlog.
    fn note_recovery(&mut self, at: Timestamp) {
        let Some(incident) = self.incident.as_mut().filter(|it| !it.has_recovered) else {
            return;
        };

        let is_behind = self.examples.iter().any(|example| {
            example.incident == Some(incident.since) && example.awaits_backlog.is_some()
        });
        if !is_behind {
            incident.has_recovered = true;
            incident.until = incident.until.max(at);
        }
    }

    /// Adds a duration to `recent_ms`, or to the [`Deferred`] ones if `is_deferred` is set.
    ///
    /// Holds of siblings that overlap and end together count as one, because a process that leads
    /// many shards ends all its terms when it stops.
    fn add_recent(&mut self, ended: &Example, is_deferred: bool) {
        let at = ended.until();
        if !self.recent_ms.is_empty() && self.at.millis_until(at) < ended.ms.min(SAME_MOMENT_MS) {
            return;
        }

        // A deferred duration joins the earlier deferred ones, and any other duration discards
        // them. They all become recent durations once they have gone on for a day.
        let earlier = self.deferred.take().filter(|_| is_deferred);
        let mut new = Deferred {
            span: Span::until(earlier.as_ref().map(|it| it.span), ended.since),
            durations_ms: earlier.map(|it| it.durations_ms).unwrap_or_default(),
        };
        new.durations_ms
            .push(u32::try_from(ended.ms).unwrap_or(u32::MAX));
        keep_last(&mut new.durations_ms, MAX_RECENT);

        if is_deferred && new.span.ms < DAY_MS {
            self.deferred = Some(new);
            return;
        }

        let was_known = self.count() >= MIN_SHORT_HOLDS;
        self.at = at;
        self.recent_ms.extend(new.durations_ms);
        keep_last(&mut self.recent_ms, MAX_RECENT);
        if !was_known && self.count() >= MIN_SHORT_HOLDS {
            self.known_since = Some(at);
        }
    }

    /// Applies `change` to the matching examples. The shared list is copied only if at least one
    /// example matches.
    fn change_examples(
        &mut self,
        matches: impl Fn(&Example) -> bool,
        change: impl Fn(&mut Example),
    ) {
        if self.examples.iter().any(&matches) {
            let examples = Arc::make_mut(&mut self.examples).iter_mut();
            examples.filter(|example| matches(example)).for_each(change);
        }
    }

    pub(super) fn remove_example(&mut self, czxid: Zxid) {
        Arc::make_mut(&mut self.examples).retain(|example| example.czxid != czxid);
    }

    /// Whether any example counts only once this session has taken the lock again.
    pub(super) fn awaits(&self, session: SessionId) -> bool {
        let mut examples = self.examples.iter();
        examples.any(|example| example.awaits == Some(session))
    }

    /// Confirms the examples that were waiting for this session to take another turn. A znode that
    /// was `queued` before the long hold ended does not count: it belongs to another thread, and
    /// may vanish with the same session a moment later.
    pub(super) fn note_return(&mut self, session: SessionId, queued: Timestamp) {
        self.change_examples(
            |example| {
                example.awaits == Some(session)
                    && queued.millis_until(example.until()) <= SAME_MOMENT_MS
            },
            |example| example.awaits = None,
        );
    }

    /// Confirms the pauses after which the consumers have now caught up.
    pub(super) fn note_backlog(&mut self, backlog: u32) {
        self.change_examples(
            |example| example.awaits_backlog >= Some(backlog),
            |example| example.awaits_backlog = None,
        );
    }

    /// Returns the examples that overlap a period, together with all other examples from the same
    /// incidents.
    fn examples_during(
        &self,
        key: &BaselineKey,
        period: &RangeInclusive<Timestamp>,
    ) -> Vec<Example> {
        let is_within = |example: &Example| {
            example.sibling == key.sibling
                && example.since < *period.end()
                && example.until() >= *period.start()
        };
        let within: Vec<&Example> = self.examples.iter().filter(|it| is_within(it)).collect();

        let all = self.examples.iter().copied();
        all.filter(|it| is_within(it) || within.iter().any(|own| own.shares_origin(it)))
            .collect()
    }

    /// Compares the ordinary time at the end of a period with and without the examples from that
    /// period. Returns `None` if the period has left no examples.
    pub(crate) fn effect(
        &self,
        key: &BaselineKey,
        period: &RangeInclusive<Timestamp>,
        now: Timestamp,
    ) -> Option<Effect> {
        let own = self.examples_during(key, period);
        let since = own.iter().map(|example| example.since).min()?;
        let until = own.iter().map(Example::until).max()?;
        let is_own = |example: &Example| {
            own.iter()
                .any(|it| (it.since, it.czxid) == (example.since, example.czxid))
        };

        // The examples of the period may also be the last evidence needed to recognise a scheduled
        // job. The time of such a job applies only at its next run, so it is computed separately,
        // and the longer time is used.
        let time_by = |examples: &[Example]| {
            let scheduled = self.time_by(examples, key, Slot::Last(since));
            self.time_by(examples, key, Slot::Next(until))
                .max(scheduled.filter(|time| time.is_scheduled))
        };

        let mut all = self.examples_for(key, until);
        all.retain(|example| is_own(example) || example.until() <= until);
        let open = self.incident.filter(|incident| incident.lasts_at(now));

        // Each field of the result is computed from its own selection of the examples.
        let others: Vec<Example> = all.iter().copied().filter(|it| !is_own(it)).collect();
        let finished: Vec<Example> = all
            .iter()
            .copied()
            .filter(|example| open.is_none_or(|it| example.incident != Some(it.since)))
            .collect();
        let mut confirmed = all.clone();
        for example in confirmed.iter_mut().filter(|example| is_own(example)) {
            example.awaits = None;
            example.awaits_backlog = None;
        }

        let may_still_count = |_: &OrdinaryTime| until.millis_until(now) < LIFETIME_MS;
        Some(Effect {
            without: time_by(&others),
            present: time_by(&finished),
            when_over: time_by(&all).filter(may_still_count),
            if_confirmed: time_by(&confirmed).filter(may_still_count),
        })
    }

    /// Forgets the examples from a period that an operator has marked as a fault.
    ///
    /// That period may have raised the limit. `excused_ms` is the range of lengths that only the
    /// raised limit has allowed. Later examples of such a length are forgotten too, because they
    /// may be the same fault again.
    pub(super) fn forget(
        &mut self,
        key: &BaselineKey,
        period: &RangeInclusive<Timestamp>,
        excused_ms: &Range<u64>,
    ) {
        let own = self.examples_during(key, period);
        Arc::make_mut(&mut self.examples).retain(|example| {
            let is_excused = example.sibling == key.sibling
                && example.since >= *period.end()
                && excused_ms.contains(&example.ms);
            !is_excused && !own.contains(example)
        });

        // If the excused durations have become the usual time, the fault may still be going on. So
        // they are removed, and an incident begins. A family is exempt, because its usual time also
        // comes from its other locks.
        let is_excused = |ms: &u32| excused_ms.contains(&u64::from(*ms));
        if key.sibling.is_none() && self.recent_ms.iter().any(is_excused) {
            self.recent_ms.retain(|ms| !is_excused(ms));
            self.incident = Some(Incident {
                since: self.at,
                span: Span::until(None, self.at),
                until: self.at,
                has_recovered: false,
            });
        }
    }

    /// Converts a baseline that an earlier version of Zooscope saved, by grouping its successive
    /// long durations into incidents.
    pub(super) fn upgrade(&mut self) {
        let Some(newest) = self.examples.iter().map(Example::until).max() else {
            return;
        };
        if self.used_at.is_some() {
            return;
        }
        self.used_at = Some(self.at.max(newest));

        let unusual_ms = self.median_ms().map(|ms| WARN_FACTOR * u64::from(ms));
        let mut unusual: Vec<&mut Example> = Arc::make_mut(&mut self.examples)
            .iter_mut()
            .filter(|example| unusual_ms.is_some_and(|ms| example.ms >= ms))
            .collect();
        unusual.sort_by_key(|example| example.since);

        // Earlier versions kept only eight examples of one length, so a hold may be missing between
        // two of them.
        let mut previous: Option<Example> = None;
        for example in unusual {
            let continued = previous.filter(|previous| {
                previous.until().millis_until(example.since) < INCIDENT_GAP_MS + example.ms
            });
            example.incident = continued.map_or(Some(example.since), |it| it.incident);
            previous = Some(*example);
        }
    }
}

fn keep_last<T>(list: &mut Vec<T>, count: usize) {
    list.drain(..list.len().saturating_sub(count));
}
