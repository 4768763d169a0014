//! Decides whether a long hold, claim or pause has ended by itself or by force. Only the former may
//! teach a baseline, because a real hang must not come to count as ordinary.

use std::sync::Arc;

use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use super::baseline::{BaselineKey, Example, HOUR_MS, MIN_RECENT, Sibling, Uses};
use super::lessons::Lessons;
use super::recent::RecentMap;
use crate::tree::Tree;
use crate::tree::thresholds::Thresholds;

const MAX_CYCLES: usize = 64;
/// A session counts as a *regular worker*, which is expected to take the lock again, after this
/// many holds, or if its first hold is `REGULAR_AGE_MS` old. One recent hold is not enough, because
/// a job may take its lock briefly just before its real work, and then exit.
const REGULAR_TURNS: u8 = 3;
const REGULAR_AGE_MS: u64 = 10_000;
/// If the first turn of a session is older than this, the session is a long-running worker, and not
/// a job with several steps.
const MAX_JOB_AGE_MS: u64 = HOUR_MS;

/// What the console remembers about how recent holds, claims and pauses have ended. A clone costs a
/// few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Endings {
    /// How each recent duration ended, by the czxid of its znode. This is remembered because the
    /// console may hear of an action or an expiry either before or after it sees the deletion.
    by_czxid: RecentMap<Zxid, Ending, 2_000>,
    /// For each session and family of locks, the time at which the session's first hold ended, and
    /// the number of its holds.
    regulars: RecentMap<(SessionId, ZnodePath), (Timestamp, u8), 5_000>,
    /// The number of holds that each lock of a family has had outside incidents. The count starts
    /// again whenever it reaches `MIN_RECENT`, at which point the baseline is told that the lock
    /// has a past of its own.
    usual_holds: RecentMap<Sibling, usize, 5_000>,
    /// The most recent deadlocks, each with a flag that is true while the deadlock lasts.
    cycles: Arc<Vec<(Cycle, bool)>>,
}

#[derive(Debug, Clone)]
enum Ending {
    /// An action or an expiry removed the znode, or the znode was a holder in a real deadlock.
    Forced,
    /// The duration became an example in this baseline.
    Learned(BaselineKey),
}

/// The znodes of a deadlock.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cycle {
    pub(crate) holders: Vec<(ZnodePath, Zxid)>,
    pub(crate) waiters: Vec<ZnodePath>,
}

impl Endings {
    /// Counts a finished hold for its session, and decides whether the hold needs a confirmation.
    ///
    /// If the session was already a regular worker of this family when it queued, it is expected
    /// back. Should it stay away, the worker probably hung and was restarted. So the hold counts as
    /// an example only after the session has taken the lock again.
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

    /// Adds a duration to its baseline. A duration that was ended by force still continues its
    /// incident, but does not become an example.
    pub(super) fn learn(
        &mut self,
        key: &BaselineKey,
        ended: Example,
        mut uses: Uses,
        thresholds: &Thresholds,
        lessons: &mut Lessons,
    ) {
        // Check whether the znode is already known to have been removed by force. If not, remember
        // the baseline, so that `force` can still remove the example later.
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

            // A lock of a family has a past of its own once it has had `MIN_RECENT` holds outside
            // incidents.
            let count = self.usual_holds.get(&sibling).map_or(1, |count| count + 1);
            self.usual_holds.insert(sibling, count % MIN_RECENT);
            if count == MIN_RECENT {
                baseline.note_past(sibling);
            }
        });
    }

    /// Records that an action or a session expiry has removed a znode, so that its duration does
    /// not count as an example. If the znode was a holder in a deadlock, the same applies to the
    /// other holders.
    pub(crate) fn force(&mut self, czxid: Zxid, lessons: &mut Lessons, at: Timestamp) {
        // Collect the holders of every remembered deadlock in which this znode was a holder.
        let holders = self
            .cycles
            .iter()
            .map(|(cycle, _)| cycle.holders.iter().map(|(_, czxid)| *czxid));
        let mut forced: Vec<Zxid> = holders
            .filter(|all| all.clone().any(|other| other == czxid))
            .flatten()
            .collect();
        forced.push(czxid);

        // The czxid 0 is skipped, because all private znodes share it.
        for czxid in forced.into_iter().filter(|czxid| *czxid != Zxid(0)) {
            // The deletion may have been seen first, and learned as an example already.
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

    /// Checks how the current deadlocks end. If a waiter gives up, the deadlock was real, and its
    /// holds count as ended by force. If a holder leaves first, it was not blocked after all: the
    /// holder and the waiter of its session were separate threads, and the hold was just long.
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
