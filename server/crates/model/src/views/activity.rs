//! Measures the holds, claims, pauses and depths at the locks and queues that a setting matches, so
//! that a user can choose limits for them.

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::settings::{ActivityQuery, PathActivity, SeenValue};
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{QueueKind, Timestamp, ZnodePath};

use super::Query;
use crate::judge::findings::claim_limit;
use crate::judge::holds::JudgedLock;
use crate::learn::baseline::Measure;
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::recipes::{DetectedLock, DetectedQueue, within};
use crate::revision::Revision;

/// The maximum number of matches that are measured. Further matches are only counted.
const MAX_MEASURED: u32 = 1_000;

struct Survey<'a> {
    /// The full revision, including hidden znodes.
    revision: &'a Revision,
    now: Timestamp,
    activity: PathActivity,
}

/// The past durations in the answer were learned from all locks of a family and all items of a
/// queue. These may include znodes that are hidden from the reader and have since been deleted. The
/// caller must remove those durations if anything can be hidden there.
impl Query for ActivityQuery<'_> {
    type Answer = PathActivity;

    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> PathActivity {
        let full = revision.full();
        let (top, named) = (self.pattern.literal_prefix(), self.pattern.as_path());
        let matches = |path: &ZnodePath| self.pattern.matches(path) && reader.can_see(path);
        let is_named = |path: &ZnodePath| top == *named || family_pattern(path) == *named;
        let mut survey = Survey {
            revision: full,
            now: self.now,
            activity: PathActivity::default(),
        };

        // A stranger is a match that is neither the one path nor a lock of the one family that the
        // pattern names. With a stranger, the measurements mix several subjects.
        let mut has_strangers = false;
        let locks = within(full.observations.locks.records(), &top);
        let locks = locks.filter_map(|(path, _)| Some((path, full.lock(path)?)));
        for (path, lock) in locks.filter(|(path, _)| matches(path) && !full.is_group(path)) {
            has_strangers |= !is_named(path);
            survey.add_lock(path, lock, reader);
        }

        let queues = within(&full.observations.queues, &top);
        let queues = queues.map(|(path, record)| (path, &record.detected));
        for (path, queue) in queues.filter(|(path, _)| matches(path)) {
            has_strangers |= top != *named;
            survey.add_queue(path, queue, revision.hidden_children(&queue.items) == 0);
        }

        survey.activity.is_one_subject = survey.activity.matches > 0 && !has_strangers;
        if survey.activity.matches == 0 && reader.can_see(named) {
            survey.add_remembered(named);
        }

        let family = Some(family_pattern(named)).filter(|family| family != named);
        survey.activity.family = family.filter(|_| survey.activity.seen(Limit::Hold).is_some());
        survey.activity
    }
}

impl Survey<'_> {
    /// Counts a match, and returns whether it is within the number of matches that are measured.
    fn count(&mut self, kind: DeclaredKind) -> bool {
        self.activity.kind.get_or_insert(kind);
        self.activity.matches += 1;
        self.activity.matches <= MAX_MEASURED
    }

    fn add_lock(&mut self, path: &ZnodePath, lock: &DetectedLock, reader: &dyn Reader) {
        let is_election = self.revision.is_election(path, lock);
        let is_measured = self.count(if is_election {
            DeclaredKind::Election
        } else {
            DeclaredKind::Mutex
        });
        let Some(judged) = JudgedLock::at(self.revision, path).filter(|_| is_measured) else {
            return;
        };

        self.note(
            Limit::Hold,
            None,
            self.earlier(&family_pattern(path), Measure::Hold),
        );
        if lock.rule.shows_waiters() {
            let track = self.revision.observations.locks.track(path);
            let overload =
                track.and_then(|track| track.turns.as_ref().and(track.overload.as_ref()));
            self.note(Limit::GiveUps, overload.map(|it| it.percent()), None);
        }
        for tenure in judged
            .tenures()
            .iter()
            .filter(|tenure| reader.can_see(&tenure.holder))
        {
            let earlier = self.earlier(&tenure.baseline_key(path, lock).path, Measure::Hold);
            self.note(
                Limit::Hold,
                Some(self.age(judged.held_since(tenure))),
                earlier,
            );
        }
    }

    fn add_queue(&mut self, path: &ZnodePath, queue: &DetectedQueue, shows_all_items: bool) {
        if !self.count(DeclaredKind::Queue) {
            return;
        }
        let revision = self.revision;
        let shown = |value: Option<u32>| value.filter(|_| shows_all_items);

        if claim_limit(revision, path, queue).is_some() {
            let present = queue.taken_items.since.map(|since| self.age(since));
            self.note(
                Limit::Claim,
                shown(present),
                self.earlier(path, Measure::Claim),
            );
        }
        if queue.kind != QueueKind::DeadLetter {
            let pause_ms = revision
                .observations
                .flow(path)
                .map(|flow| flow.rhythm.pause_ms());
            let present = pause_ms.filter(|ms| *ms > 0).map(whole_seconds);
            self.note(
                Limit::Pause,
                shown(present),
                self.earlier(path, Measure::Pause),
            );
        }

        let waiting = revision
            .items(queue)
            .and_then(|items| items.longest_waiting());
        self.note(Limit::Depth, shown(Some(queue.depth)), None);
        self.note(
            Limit::Wait,
            shown(waiting.map(|(_, since)| self.age(since))),
            None,
        );
    }

    /// Adds the past durations that the console has learned for a path that is not a lock or queue
    /// right now. Many locks have a directory only while they are held, and an empty queue is not
    /// recognised after a restart.
    fn add_remembered(&mut self, named: &ZnodePath) {
        let has_pattern_above = named
            .parent()
            .is_some_and(|parent| parent.as_str().contains('*'));
        if has_pattern_above || named.name() == "**" {
            return;
        }

        let kind = if let Some(hold) = self.earlier(&family_pattern(named), Measure::Hold) {
            self.note(Limit::Hold, None, Some(hold));
            DeclaredKind::Mutex
        } else if let Some(pause) = self.earlier(named, Measure::Pause) {
            self.note(Limit::Claim, None, self.earlier(named, Measure::Claim));
            self.note(Limit::Pause, None, Some(pause));
            self.note(Limit::Depth, None, None);
            self.note(Limit::Wait, None, None);
            DeclaredKind::Queue
        } else {
            return;
        };

        self.activity.kind.get_or_insert(kind);
        self.activity.is_one_subject = true;
    }

    /// Notes the present and the earlier value for a limit, and keeps the highest of each across
    /// all matches.
    fn note(&mut self, limit: Limit, present: Option<u32>, earlier: Option<u32>) {
        match self
            .activity
            .seen
            .iter_mut()
            .find(|seen| seen.limit == limit)
        {
            Some(seen) => {
                seen.present = seen.present.max(present);
                seen.earlier = seen.earlier.max(earlier);
            }
            None => self.activity.seen.push(SeenValue {
                limit,
                present,
                earlier,
            }),
        }
    }

    fn earlier(&self, key: &ZnodePath, measure: Measure) -> Option<u32> {
        self.revision
            .lessons()
            .baseline(key, measure)?
            .longest_ms()
            .map(whole_seconds)
    }

    fn age(&self, since: Timestamp) -> u32 {
        whole_seconds(since.millis_until(self.now))
    }
}

fn whole_seconds(millis: u64) -> u32 {
    u32::try_from(millis.div_ceil(1_000)).unwrap_or(u32::MAX)
}
