//! Decides whether a long hold, claim or pause has ended by itself. A real hang must not become ordinary.

use std::sync::Arc;

use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use super::baseline::{BaselineKey, Example, HOUR_MS, MIN_RECENT, Sibling, Uses};
use super::lessons::Lessons;
use super::recent::RecentMap;
use crate::tree::Tree;
use crate::tree::thresholds::Thresholds;

const MAX_CYCLES: usize = 64;
/// A job may take its lock briefly just before its real work, and then exit. A regular worker has had more turns, or earlier ones.
const REGULAR_TURNS: u8 = 3;
const REGULAR_AGE_MS: u64 = 10_000;
/// A session whose first turn is older is a worker, and no job with several steps.
const MAX_JOB_AGE_MS: u64 = HOUR_MS;

/// A clone costs a few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Endings {
    /// The console may hear of an action or an expiry before or after it sees the deletion.
    by_czxid: RecentMap<Zxid, Ending, 2_000>,
    /// The sessions that have finished a hold, each with its family of locks: when the first ended, and how many there were.
    regulars: RecentMap<(SessionId, ZnodePath), (Timestamp, u8), 5_000>,
    /// How many holds each lock of a family has had outside incidents, modulo the number that gives it a past.
    usual_holds: RecentMap<Sibling, usize, 5_000>,
    /// The last deadlocks, each with whether it still stands.
    cycles: Arc<Vec<(Cycle, bool)>>,
}

#[derive(Debug, Clone)]
enum Ending {
    Forced,
    Learned(BaselineKey),
}

/// The znodes of a deadlock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cycle {
    pub(crate) holders: Vec<(ZnodePath, Zxid)>,
    pub(crate) waiters: Vec<ZnodePath>,
}

impl Endings {
    /// Notes a finished hold. If its session was a regular worker of this family when it queued, the hold must await its return.
    pub(super) fn note_turn(
        &mut self,
        session: SessionId,
        family: &ZnodePath,
        queued: Timestamp,
        hold: &mut Example,
    ) {
        let key = (session, family.clone());
        let known = self.regulars.get(&key).copied();
        let (since, turns) = known.unwrap_or((hold.until(), 0));
        self.regulars
            .renew(key, (since, REGULAR_TURNS.min(turns + 1)));

        let age_ms = since.millis_until(queued);
        if turns == REGULAR_TURNS || age_ms >= REGULAR_AGE_MS {
            hold.awaits = Some(session);
            hold.may_be_job = age_ms < MAX_JOB_AGE_MS;
        }
    }

    /// Adds a duration to its baseline. One that was ended by force continues its incident, but is no example.
    pub(super) fn learn(
        &mut self,
        key: &BaselineKey,
        ended: Example,
        mut uses: Uses,
        thresholds: &Thresholds,
        lessons: &mut Lessons,
    ) {
        if uses.as_example && ended.ms >= thresholds.long_pause_ms() {
            uses.as_example = !matches!(self.by_czxid.get(&ended.czxid), Some(Ending::Forced));
            if uses.as_example {
                self.by_czxid
                    .insert(ended.czxid, Ending::Learned(key.clone()));
            }
        }

        lessons.update_baseline(key, ended.until(), |baseline| {
            let is_in_incident = baseline.add(key, ended, uses, thresholds);
            let Some(sibling) = key.sibling.filter(|_| !is_in_incident) else {
                return;
            };

            let count = self.usual_holds.get(&sibling).map_or(1, |count| count + 1);
            self.usual_holds.insert(sibling, count % MIN_RECENT);
            if count == MIN_RECENT {
                baseline.note_past(sibling);
            }
        });
    }

    /// An action or an expiry has ended a znode. The other holds of its deadlock did not end by themselves either.
    pub(crate) fn force(&mut self, czxid: Zxid, lessons: &mut Lessons, at: Timestamp) {
        let holders = self
            .cycles
            .iter()
            .map(|(cycle, _)| cycle.holders.iter().map(|(_, czxid)| *czxid));
        let mut forced: Vec<Zxid> = holders
            .filter(|all| all.clone().any(|other| other == czxid))
            .flatten()
            .collect();
        forced.push(czxid);

        // All private znodes have the czxid 0.
        for czxid in forced.into_iter().filter(|czxid| *czxid != Zxid(0)) {
            if let Some(Ending::Learned(key)) = self.by_czxid.get(&czxid) {
                lessons.update_baseline(key, at, |baseline| baseline.remove_example(czxid));
            }
            self.by_czxid.insert(czxid, Ending::Forced);
        }
    }

    pub(crate) fn note_deadlock(&mut self, cycle: &Cycle) {
        if self.cycles.iter().all(|(known, _)| known != cycle) {
            let cycles = Arc::make_mut(&mut self.cycles);
            cycles.insert(0, (cycle.clone(), true));
            cycles.truncate(MAX_CYCLES);
        }
    }

    /// A cycle was a real deadlock if a waiter leaves it. If a holder is first, they were threads with long work.
    pub(super) fn observe_cycles(&mut self, tree: &Tree, lessons: &mut Lessons, at: Timestamp) {
        let is_gone = |znode: &ZnodePath| tree.get(znode).is_none();

        let cycles = self.cycles.clone();
        for (index, (cycle, _)) in cycles.iter().enumerate().filter(|(_, (_, stands))| *stands) {
            let has_given_up = cycle.waiters.iter().any(is_gone);
            if has_given_up || cycle.holders.iter().any(|(znode, _)| is_gone(znode)) {
                Arc::make_mut(&mut self.cycles)[index].1 = false;
            }
            if let Some((_, czxid)) = cycle.holders.first().filter(|_| has_given_up) {
                self.force(*czxid, lessons, at);
            }
        }
    }
}
