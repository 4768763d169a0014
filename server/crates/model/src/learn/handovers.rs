//! Finds locks by their behaviour: clients take turns at a path, and come back for more. This needs
//! neither a telling name nor a report from the servers.
//!
//! Here, a *turn* is the time for which one znode is first at the path. A *handover* is a turn that
//! follows the turn of another session, and whose own session has had a turn before. Restarting
//! processes are not mistaken for a lock, because each new process has a new session.
//!
//! The evidence is collected for each family of paths, over a *run* of turns. An unusually long
//! turn discards the evidence, and begins a new run.

use std::collections::BTreeMap;

use zooscope_protocol::{LockKind, LockMode, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::Change;
use super::baseline::{Baseline, BaselineKey, Example, Uses};
use super::recent::RecentMap;
use crate::learn::lessons::Lessons;
use crate::recognize::catalog::Catalog;
use crate::recognize::family_patterns::family_pattern;
use crate::recognize::members::sequence;
use crate::recognize::recipes::{
    contender_kind, has_lock_word, outer_directory, possible_role, possible_single_role,
};
use crate::recognize::roles::Role;
use crate::tree::{Difference, Tree, Znode};

/// The score at which a family counts as a lock. Each handover adds 1, and the family stays a lock
/// until its score falls to 0.
const MIN_SCORE: u32 = 10;
const MAX_SCORE: u32 = 60;

/// The points that a family loses for a turn during which other clients seemed to work, too.
const PENALTY: u32 = 3;

/// The number of turns that at least one session must take in one run. A single turn proves
/// nothing, because in a rolling deployment each member of a registry seems to take one.
const MIN_OWN_TURNS: u32 = 3;
/// A long turn that lasts this many times the median ends the current run of turns.
const PAUSE_FACTOR: u64 = 10;

/// A turn longer than this is taken for the term of a leader, and does not score. A leader also
/// comes back with the same session, after a lost connection.
const MAX_TURN_MS: u64 = 3_600_000;

/// The recent turns at the paths that may be locks. A clone costs a few pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct Handovers {
    places: RecentMap<ZnodePath, Place, 5_000>,
    /// For each session and family, the time at which the session's last turn ended, and the number
    /// of its turns in the current run.
    last_turns: RecentMap<(SessionId, ZnodePath), (Timestamp, u32), 5_000>,
    families: RecentMap<ZnodePath, Candidate, 2_000>,
}

/// A path that may be a lock.
#[derive(Debug, Clone, Default)]
struct Place {
    turn: Option<Turn>,
    previous_session: Option<SessionId>,
}

#[derive(Debug, Clone)]
struct Turn {
    holder: Holder,
    since: Timestamp,
    /// The time since which other contenders have been queued behind the holder.
    contended_since: Option<Timestamp>,
    /// The longest time that a later contender stayed before it left, while the holder was still
    /// there.
    overtaken_ms: u64,
}

/// The znode that would hold the lock, if the path is a lock.
#[derive(Debug, Clone)]
struct Holder {
    role: Role,
    znode: ZnodePath,
    czxid: Zxid,
    session: Option<SessionId>,
    is_reader: bool,
}

/// The evidence that a family is a lock, from its current run of turns.
#[derive(Debug, Clone, Default)]
struct Candidate {
    score: u32,
    /// The time at which the run began. Earlier turns do not count.
    since: Timestamp,
    /// The highest number of turns that one session has taken.
    own_turns: u32,
    holds: Baseline,
}

impl Handovers {
    /// Notes which znodes have become first or have left in one change of the tree. A family whose
    /// clients have taken turns often enough is marked as a lock in `lessons`, and the mark is
    /// removed if they stop behaving that way. Takes logarithmic time for each difference.
    pub(super) fn update(&mut self, change: &Change<'_>, lessons: &mut Lessons) {
        if !change.is_complete {
            if !change.differences.is_empty() {
                self.places = RecentMap::default();
            }
            return;
        }

        for (path, deleted) in changed_places(change) {
            self.follow(path, &deleted, change, lessons);
        }
    }

    /// Whether a session has had a turn in a family that is known to be a lock only from its
    /// handovers.
    pub(super) fn has_had_turn(&self, session: SessionId, family: &ZnodePath) -> bool {
        self.last_turns.get(&(session, family.clone())).is_some()
    }

    /// Ends the turn at one path if its holder has left, and begins the turn of a new holder.
    /// `deleted` has the stats of the possible contenders that this change has deleted there.
    fn follow(
        &mut self,
        path: ZnodePath,
        deleted: &[Stat],
        change: &Change<'_>,
        lessons: &mut Lessons,
    ) {
        if is_settled(change.old_catalog, &path) || is_settled(change.catalog, &path) {
            self.places.remove(&path);
            return;
        }

        let holder = holder_at(change.catalog, change.tree, &path);
        let known = self.places.get(&path).cloned();
        let Some(mut place) = known.or_else(|| holder.as_ref().map(|_| Place::default())) else {
            return;
        };

        let czxid = holder.as_ref().map(|holder| holder.czxid);
        if let Some(ended) = place.turn.take_if(|turn| Some(turn.holder.czxid) != czxid)
            && ended.holder.has_left(change)
        {
            self.end_turn(&path, &ended, place.previous_session, change, lessons);
            place.previous_session = ended.holder.session;
        }

        if let Some(turn) = &mut place.turn {
            turn.observe_overtaking(deleted, change.at);
        } else {
            // A holder that was there before this change is not followed, because the start of its
            // turn is unknown.
            let earlier = holder_at(change.old_catalog, change.old_tree, &path);
            let is_new = earlier.map(|holder| holder.czxid) != czxid;
            place.turn = holder.filter(|_| is_new).map(|holder| Turn {
                holder,
                since: change.at,
                contended_since: None,
                overtaken_ms: 0,
            });
        }

        if let Some(turn) = &mut place.turn {
            let is_contended = change
                .tree
                .get(&path)
                .is_some_and(|znode| znode.child_count() > 1);
            turn.contended_since = is_contended.then(|| turn.contended_since.unwrap_or(change.at));
        }
        self.places.insert(path, place);
    }

    /// Changes the score of a family for one finished turn, and then sets or withdraws the family's
    /// role as a lock. `previous_session` had the turn before it at the same path.
    fn end_turn(
        &mut self,
        path: &ZnodePath,
        turn: &Turn,
        previous_session: Option<SessionId>,
        change: &Change<'_>,
        lessons: &mut Lessons,
    ) {
        let family = family_pattern(path);
        let duration_ms = turn.since.millis_until(change.at);
        let session = turn.holder.session;

        let is_confirmed = lessons.roles().get(&family) == Some(&turn.holder.role);
        let mut candidate = self.families.get(&family).cloned().unwrap_or(Candidate {
            score: if is_confirmed { MAX_SCORE } else { 0 },
            ..Candidate::default()
        });

        let is_long = duration_ms >= change.thresholds.long_pause_ms().max(1);
        let is_pause = |median_ms| is_long && duration_ms > PAUSE_FACTOR * u64::from(median_ms);
        if !is_confirmed && candidate.holds.median_ms().is_some_and(is_pause) {
            self.families.insert(
                family,
                Candidate {
                    since: change.at,
                    ..Candidate::default()
                },
            );
            return;
        }

        let hold = Example::new(duration_ms, change.at, turn.holder.czxid);
        let key = BaselineKey::of_lock(path);
        candidate
            .holds
            .add(&key, hold, Uses::ALL, change.thresholds);

        let last_turn = session.and_then(|session| {
            let key = (session, family.clone());
            let last = self
                .last_turns
                .get(&key)
                .copied()
                .filter(|(ended, _)| *ended > candidate.since);
            let count = last.map_or(1, |(_, count)| count.saturating_add(1));

            candidate.own_turns = candidate.own_turns.max(count);
            self.last_turns.insert(key, (change.at, count));
            last.map(|(ended, _)| ended)
        });

        // A lock such as `/locks/order-17` may be taken only once, so its first turn counts if the
        // path is named like a lock. Under another name, such znodes may only mark work in
        // progress.
        let is_named = has_lock_word(path);
        let has_changed_hands =
            previous_session.map_or(is_named, |previous| Some(previous) != session);
        // A persistent znode has no session to compare, so each of its turns counts.
        let is_handover = session.is_none() || last_turn.is_some() && has_changed_hands;

        // Two signs speak against a lock:
        //
        // - A later contender left before the holder, after staying for more than a tenth of this
        //   turn. That is too long for a failed attempt, so it has probably worked at the same
        //   time.
        // - The session held several paths of the family at once, like a process that owns several
        //   shards.
        let has_shared_work = turn.overtaken_ms * 10 > duration_ms;
        let owns_siblings = last_turn.is_some_and(|ended| ended > turn.since);

        if has_shared_work || owns_siblings && !is_named {
            candidate.score = candidate.score.saturating_sub(PENALTY);
        } else if is_handover && !owns_siblings && duration_ms < MAX_TURN_MS {
            candidate.score = MAX_SCORE.min(candidate.score + 1);
        }

        let has_regular = session.is_none() || candidate.own_turns >= MIN_OWN_TURNS;
        if !is_confirmed && candidate.score >= MIN_SCORE && has_regular {
            lessons.update(&family, change.at, |known| {
                known.role = Some(turn.holder.role.clone());

                // Copy the collected holds to the lessons. That is skipped if the path was already
                // listed as a lock, because the lessons then have these holds already, and also
                // know which of them were ended by force.
                if change
                    .old_catalog
                    .locks
                    .get(path)
                    .is_none_or(|lock| lock.kind == LockKind::Group)
                {
                    known.hold = candidate.holds.clone();
                }
            });
        } else if is_confirmed && candidate.score == 0 {
            lessons.update(&family, change.at, |known| known.role = None);
        }
        self.families.insert(family, candidate);
    }
}

impl Turn {
    /// Records how long the contenders stayed that left before the holder. This is skipped if the
    /// holder is a reader, because readers hold together and leave in any order.
    fn observe_overtaking(&mut self, deleted: &[Stat], now: Timestamp) {
        let contended_ms = self
            .contended_since
            .map_or(0, |since| since.millis_until(now));
        let stays_ms = deleted.iter().map(|stat| stat.ctime.millis_until(now));

        if !self.holder.is_reader
            && let Some(stay_ms) = stays_ms.max()
        {
            self.overtaken_ms = self.overtaken_ms.max(stay_ms.min(contended_ms));
        }
    }
}

impl Holder {
    /// Whether the holder's znode was deleted in this change. A znode that has ever had children
    /// does not count, because it was the directory of a lock and not a holder.
    fn has_left(&self, change: &Change<'_>) -> bool {
        let is_same = |znode: &&Znode| znode.stat().czxid == self.czxid;
        let before = change.old_tree.get(&self.znode).filter(is_same);

        before.is_some_and(|znode| znode.stat().children_created() == 0)
            && change.tree.get(&self.znode).filter(is_same).is_none()
    }
}

/// Returns the paths at which a possible contender was created or deleted, each with the stats of
/// the deleted contenders.
fn changed_places(change: &Change) -> BTreeMap<ZnodePath, Vec<Stat>> {
    let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
    let czxid = |znode: &Znode| znode.stat().czxid;

    for Difference { path, .. } in change.differences {
        let Some(parent) = path
            .parent()
            .filter(|parent| !is_settled(change.catalog, parent))
        else {
            continue;
        };

        let old = change.old_tree.get(path);
        let new = change.tree.get(path);
        let Some(znode) = new.or(old).filter(|_| old.map(czxid) != new.map(czxid)) else {
            continue;
        };

        let place = match sequence::split(path.name()) {
            Some(_) => parent,
            None if possible_single_role(path, znode).is_some() => path.clone(),
            None => continue,
        };
        places
            .entry(place)
            .or_default()
            .extend(old.map(Znode::stat));
    }
    places
}

/// Whether the catalogue already knows what a directory is, or which lock or queue it is a part of.
fn is_settled(catalog: &Catalog, path: &ZnodePath) -> bool {
    let is_known = |path: &ZnodePath| {
        catalog
            .locks
            .get(path)
            .is_some_and(|lock| !lock.is_unsettled())
            || catalog.queues.contains_key(path)
    };
    is_known(path)
        || catalog.holds_claims(path)
        || outer_directory(path).is_some_and(|outer| is_known(&outer))
}

/// Returns the znode that would be the holder if the path were a lock: the first of its sequential
/// children, or the znode at the path itself.
fn holder_at(catalog: &Catalog, tree: &Tree, path: &ZnodePath) -> Option<Holder> {
    let directory = catalog.directory(tree, path)?;
    let guess = catalog.locks.get(path).map(AsRef::as_ref);
    let role =
        possible_role(&directory, guess).filter(|_| !catalog.applications.may_own(tree, path))?;

    let (znode, is_reader) = if role == Role::NumberedLock {
        let first = directory
            .members(contender_kind(&directory, guess)?)?
            .first()?;
        (path.child(&first.name).ok()?, first.mode == LockMode::Read)
    } else {
        (path.clone(), false)
    };

    let stat = tree.get(&znode)?.stat();
    stat.is_known().then(|| Holder {
        role,
        znode,
        czxid: stat.czxid,
        session: stat.owner(),
        is_reader,
    })
}
