//! Finds deadlocks. Each deadlock gets one cycle that explains it, and a holder whose release would
//! resolve it.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::iter::successors;

use petgraph::algo::kosaraju_scc;
use petgraph::graph::DiGraph;
use zooscope_protocol::finding::deadlocks::{self, DeadlockAdvice, DeadlockWait};
use zooscope_protocol::stream::view::{Deadlock, DeadlockMember, Victim};
use zooscope_protocol::{Action, Finding, FindingScope, Severity, Timestamp, Zxid};

use super::KnownDeadlocks;
use super::input::{ContendedLock, Contender, DeadlockLink, Shown, WaitInput};
use crate::judge::holds::JudgedLock;
use crate::learn::endings::Cycle;
use crate::plan::{plan, target};
use crate::saturating_u32;
use crate::state::ClusterState;

#[derive(Debug, Clone)]
pub(super) struct TrackedDeadlock {
    /// The deadlock without the names of its clients, because those depend on what the reader may
    /// see.
    pub(super) deadlock: Deadlock,
    cycle: Vec<CycleStep>,
    pub(super) znodes: Cycle,
    /// Whether one of the locks in the deadlock may not really be a lock.
    is_doubtful: bool,
    /// The znodes by which the next revision recognises the same deadlock.
    pub(super) links: Vec<DeadlockLink>,
    /// The time at which the deadlock began, by the console's clock.
    pub(super) since: Timestamp,
    /// The indexes of all sessions that wait for each other, not only of those in the cycle.
    pub(super) sessions: Vec<usize>,
}

impl TrackedDeadlock {
    /// Whether the reader may see all locks of the deadlock.
    pub(super) fn is_visible(&self, shown: &impl Shown) -> bool {
        let mut members = self.deadlock.members.iter();
        members.all(|member| shown.shows(&member.holds))
    }

    /// Returns the deadlock with the client names and addresses that the reader may see.
    pub(super) fn with_identities(&self, shown: &impl Shown) -> Deadlock {
        let mut deadlock = self.deadlock.clone();
        for member in &mut deadlock.members {
            member.identity = shown.session_name(member.session);
            member.client = shown.client_address(member.session).map(str::to_owned);
        }
        deadlock
    }

    pub(super) fn finding(&self, state: &ClusterState, input: &WaitInput) -> Finding {
        const MAX_NAMED: usize = 8;

        let Deadlock {
            since,
            members,
            victim,
            ..
        } = &self.deadlock;
        let waits = members.iter().zip(&self.cycle).map(|(member, step)| {
            let waiter = &input.locks[step.lock].waiters[step.waiter];
            DeadlockWait {
                client: state.session_client(member.session, &waiter.path),
                holds: (&member.holds).into(),
                waits_for: (&member.waits_for).into(),
            }
        });

        let advice = victim.as_ref().and_then(|victim| victim.advice.fact());
        let fact = deadlocks::Deadlock {
            session_count: saturating_u32(members.len()),
            since: *since,
            cycle: waits.take(MAX_NAMED).collect(),
            advice: advice.cloned().unwrap_or(DeadlockAdvice::EndProcess),
        };

        // The finding is hidden from any reader who may not see one of these paths.
        let locks = members.iter().map(|member| &member.holds);
        let evidence = victim.iter().map(|victim| &victim.member).chain(locks);

        let scope = FindingScope::Sessions(members.iter().map(|member| member.session).collect());
        let severity = if self.is_doubtful {
            Severity::Warn
        } else {
            Severity::Critical
        };
        Finding::new(fact, severity, scope, evidence.cloned().collect())
    }
}

/// Finds all deadlocks. `known` has the start times of those that earlier revisions have found.
///
/// It first determines which sessions can never continue, and groups them into sets that wait for
/// each other. If some of their waits turn out to be those of standbys, it repeats both steps
/// without these waits. Each remaining set is one deadlock.
pub(super) fn find(
    state: &ClusterState,
    input: &WaitInput,
    known: &KnownDeadlocks,
) -> Vec<TrackedDeadlock> {
    let mut stuck = StuckSessions::of(input, BTreeSet::new());
    let mut components = find_components(input, &stuck);

    let standbys: BTreeSet<_> = components
        .iter()
        .flat_map(|component| component.standbys(state, input))
        .collect();
    if !standbys.is_empty() {
        stuck = StuckSessions::of(input, standbys);
        components = find_components(input, &stuck);
    }

    let describe_all = |stuck: &StuckSessions, components: &[Component]| -> Vec<TrackedDeadlock> {
        let all = components
            .iter()
            .map(|component| component.sessions.clone());
        all.filter_map(|sessions| describe(state, input, stuck, sessions, known))
            .collect()
    };
    let mut deadlocks = describe_all(&stuck, &components);

    // Only one cycle is described for each set of sessions. If that cycle is too new to be
    // confirmed, it may conceal an older one between other threads of the same sessions. So search
    // again without the recent waits, and prefer the confirmed deadlocks from that search.
    if deadlocks.iter().any(|tracked| !tracked.deadlock.confirmed) {
        let mut ignored = stuck.standbys;
        for index in components.iter().flat_map(|component| &component.locks) {
            let sessions = young_waits(state, &input.locks[*index]);
            ignored.extend(sessions.into_iter().map(|session| (*index, session)));
        }

        let stuck = StuckSessions::of(input, ignored);
        let mut old = describe_all(&stuck, &find_components(input, &stuck));
        old.retain(|tracked| tracked.deadlock.confirmed);

        let covered: BTreeSet<_> = old.iter().flat_map(|tracked| &tracked.sessions).collect();
        deadlocks.retain(|tracked| {
            !tracked
                .sessions
                .iter()
                .any(|session| covered.contains(session))
        });
        deadlocks.extend(old);
    }

    deadlocks.sort_by(|a, b| a.links.cmp(&b.links));
    deadlocks
}

/// Returns the sessions whose wait for the present holder is still shorter than the lock's warning
/// time.
fn young_waits(state: &ClusterState, lock: &ContendedLock) -> BTreeSet<usize> {
    let Some(judged) = JudgedLock::at(state, &lock.path) else {
        return BTreeSet::new();
    };
    let holder = lock.holders.first().map(|holder| &holder.path);
    let acquired = judged
        .tenure_of(holder)
        .map(|tenure| tenure.since)
        .unwrap_or_default();
    let limit_ms = judged.limit(holder).warn_ms;

    let sessions = |min_ms| -> BTreeSet<usize> {
        let has_waited =
            |waiter: &&Contender| waiter.since.max(acquired).millis_until(state.at) >= min_ms;
        lock.waiters
            .iter()
            .filter(has_waited)
            .filter_map(|waiter| waiter.session)
            .collect()
    };
    // Take all waiting sessions, and subtract those in which any thread has waited for the whole
    // limit.
    &sessions(0) - &sessions(limit_ms)
}

/// A set of sessions that wait for each other, and the locks between them. Both are given as
/// indexes.
struct Component {
    /// The indexes of the sessions, sorted by session id.
    sessions: Vec<usize>,
    locks: Vec<usize>,
}

impl Component {
    /// Returns the waits that do not block their session, as pairs of lock and session.
    ///
    /// If a session began to wait in a possible election and later requested another lock, it
    /// evidently kept running, as a standby does.
    fn standbys(&self, state: &ClusterState, input: &WaitInput) -> Vec<(usize, usize)> {
        let holders = self
            .locks
            .iter()
            .flat_map(|lock| &input.locks[*lock].holders);
        let holds = newest_by_session(holders);

        let mut standbys = Vec::new();
        for &index in &self.locks {
            let lock = &input.locks[index];
            if !state.may_be_election(&lock.path) {
                continue;
            }

            for (session, queued) in newest_by_session(&lock.waiters) {
                // The czxid of a znode that the console may not read can be unknown.
                if queued > Zxid(0) && holds.get(&session).is_some_and(|asked| *asked > queued) {
                    standbys.push((index, session));
                }
            }
        }
        standbys
    }
}

fn newest_by_session<'a>(
    contenders: impl IntoIterator<Item = &'a Contender>,
) -> BTreeMap<usize, Zxid> {
    let mut newest = BTreeMap::new();
    for contender in contenders {
        if let Some(session) = contender.session {
            let czxid = newest.entry(session).or_default();
            *czxid = contender.czxid.max(*czxid);
        }
    }
    newest
}

/// Groups the stuck sessions into sets whose sessions wait for each other. These are the strongly
/// connected components with at least two sessions.
fn find_components(input: &WaitInput, stuck: &StuckSessions) -> Vec<Component> {
    let sessions = input.sessions.len();

    // The edges lead from a session to the locks that block it, and from a lock to the stuck
    // sessions that hold it.
    let mut edges = Vec::new();
    for session in (0..sessions).filter(|session| stuck.sessions[*session]) {
        edges.extend(
            stuck
                .blocking_waits(input, session)
                .iter()
                .map(|(lock, _)| (session, sessions + lock)),
        );

        edges.extend(
            input.sessions[session]
                .holds
                .iter()
                .map(|lock| (sessions + lock, session)),
        );
    }

    let graph = DiGraph::<(), (), usize>::from_edges(edges);
    let components = kosaraju_scc(&graph).into_iter().filter_map(|nodes| {
        let nodes = nodes.iter().map(|node| node.index());
        let mut members: Vec<usize> = nodes.clone().filter(|node| *node < sessions).collect();
        members.sort_by_key(|session| input.sessions[*session].id);

        (members.len() > 1).then(|| Component {
            sessions: members,
            locks: nodes
                .filter_map(|node| node.checked_sub(sessions))
                .collect(),
        })
    });
    components.collect()
}

/// The sessions that can never continue. They are found by graph reduction: each unblocked session
/// releases its locks, which may unblock others.
struct StuckSessions {
    /// Whether each session is stuck, by the session's index.
    sessions: Vec<bool>,
    /// The holders of each lock, by the lock's index.
    holders: Vec<LockHolders>,
    /// The waits that do not block their session; see [`Component::standbys`].
    standbys: BTreeSet<(usize, usize)>,
}

struct LockHolders {
    sessions: BTreeSet<usize>,
    /// The number of the lock's holders that are stuck.
    stuck: usize,
    /// Whether there is also a holder without a session.
    has_persistent: bool,
}

impl StuckSessions {
    /// Runs the graph reduction. It takes linear time, because each wait stops blocking at most
    /// once, and is examined only when a holder of its lock can continue.
    fn of(input: &WaitInput, standbys: BTreeSet<(usize, usize)>) -> Self {
        let sessions: Vec<bool> = input
            .sessions
            .iter()
            .map(|session| !session.waits.is_empty())
            .collect();

        let holders = input.locks.iter().map(|lock| {
            let holders: BTreeSet<usize> = lock
                .holders
                .iter()
                .filter_map(|holder| holder.session)
                .collect();

            LockHolders {
                stuck: holders.iter().filter(|session| sessions[**session]).count(),
                sessions: holders,
                has_persistent: lock.holders.iter().any(|holder| holder.session.is_none()),
            }
        });

        let mut stuck = Self {
            holders: holders.collect(),
            standbys,
            sessions,
        };
        let mut blocking_counts: Vec<usize> = Vec::with_capacity(input.sessions.len());
        let mut free = Vec::new();

        for (index, session) in input.sessions.iter().enumerate() {
            let locks: BTreeSet<usize> = session.waits.iter().map(|(lock, _)| *lock).collect();
            blocking_counts.push(
                locks
                    .iter()
                    .filter(|lock| stuck.blocks(input, **lock, index))
                    .count(),
            );
            if !locks.is_empty() && blocking_counts[index] == 0 {
                free.push(index);
            }
        }

        while let Some(session) = free.pop() {
            // A session that can continue releases its locks.
            let held: BTreeSet<usize> = input.sessions[session].holds.iter().copied().collect();
            for lock in held {
                let unblocked = stuck.unblocked_by(input, lock, session);
                stuck.holders[lock].stuck -= 1;
                for waiter in unblocked {
                    blocking_counts[waiter] -= 1;
                    if blocking_counts[waiter] == 0 {
                        free.push(waiter);
                    }
                }
            }

            stuck.sessions[session] = false;
        }

        stuck
    }

    /// Whether a lock blocks a waiting session. In a semaphore all holders must be stuck; otherwise
    /// one other stuck holder is enough.
    fn blocks(&self, input: &WaitInput, lock: usize, session: usize) -> bool {
        if self.standbys.contains(&(lock, session)) {
            return false;
        }

        let holders = &self.holders[lock];
        let holds = holders.sessions.contains(&session);
        if input.locks[lock].any_holder {
            self.all_stuck(input, lock) && !holds && !holders.sessions.is_empty()
        } else {
            holders.stuck > usize::from(holds && self.sessions[session])
        }
    }

    fn all_stuck(&self, input: &WaitInput, lock: usize) -> bool {
        let holders = &self.holders[lock];
        !input.locks[lock].has_free_lease
            && !holders.has_persistent
            && holders.stuck == holders.sessions.len()
    }

    /// Returns the sessions that become unblocked when one more holder of a lock can continue.
    fn unblocked_by(&self, input: &WaitInput, lock: usize, session: usize) -> Vec<usize> {
        let holders = &self.holders[lock];
        let waiters = input.locks[lock]
            .waiters
            .iter()
            .filter_map(|waiter| waiter.session)
            .filter(|waiter| !self.standbys.contains(&(lock, *waiter)));
        let is_other = |waiter: &usize| *waiter != session && self.sessions[*waiter];
        let waiters: BTreeSet<usize> = waiters.filter(is_other).collect();
        let is_holder = |waiter: &usize| holders.sessions.contains(waiter);

        match holders.stuck {
            _ if input.locks[lock].any_holder => {
                let all_stuck = self.all_stuck(input, lock);
                waiters
                    .into_iter()
                    .filter(|waiter| all_stuck && !is_holder(waiter))
                    .collect()
            }
            // When the last stuck holder continues, no waiter stays blocked. Waiters that are
            // holders themselves were already unblocked.
            1 => waiters
                .into_iter()
                .filter(|waiter| !is_holder(waiter))
                .collect(),
            // Only one stuck holder remains. If it also waits for this lock, it is now unblocked,
            // because it does not block itself.
            2 => waiters.into_iter().filter(is_holder).collect(),
            _ => Vec::new(),
        }
    }

    /// Returns the waits that block a stuck session. Each is the index of the lock and the position
    /// among its waiters.
    fn blocking_waits(&self, input: &WaitInput, session: usize) -> Vec<(usize, usize)> {
        let waits = input.sessions[session].waits.iter().copied();
        waits
            .filter(|(lock, _)| self.blocks(input, *lock, session))
            .collect()
    }
}

/// A session and the lock for which it waits, as indexes.
#[derive(Debug, Clone, Copy)]
struct CycleStep {
    session: usize,
    lock: usize,
    waiter: usize,
}

/// Pairs each step of a cycle with the lock that its session holds, which is the lock for which the
/// previous session waits.
fn with_held_locks(cycle: &[CycleStep]) -> impl Iterator<Item = (&CycleStep, usize)> {
    cycle.iter().zip(
        cycle
            .last()
            .into_iter()
            .chain(cycle)
            .map(|previous| previous.lock),
    )
}

/// Describes the deadlock of a set of sessions that wait for each other: one cycle among them, its
/// start time, and the holder to release. Returns `None` if no cycle is found.
fn describe(
    state: &ClusterState,
    input: &WaitInput,
    stuck: &StuckSessions,
    sessions: Vec<usize>,
    known: &KnownDeadlocks,
) -> Option<TrackedDeadlock> {
    let cycle = find_cycle(input, stuck, &sessions)?;
    let waiter = |step: &CycleStep| &input.locks[step.lock].waiters[step.waiter];
    let links = with_held_locks(&cycle).filter_map(|(step, held)| {
        let holder = holder(&input.locks[held], step.session)?;
        Some((
            input.sessions[step.session].id,
            holder.czxid,
            waiter(step).czxid,
        ))
    });

    let links: Vec<DeadlockLink> = links.collect();
    let members = with_held_locks(&cycle).map(|(step, held)| DeadlockMember {
        session: input.sessions[step.session].id,
        identity: None,
        client: None,
        holds: input.locks[held].path.clone(),
        may_be_election: state.may_be_election(&input.locks[held].path),
        waits_for: input.locks[step.lock].path.clone(),
    });

    let holders = with_held_locks(&cycle).filter_map(|(step, held)| {
        let lock = &input.locks[held];
        Some((
            JudgedLock::at(state, &lock.path),
            holder(lock, step.session)?,
        ))
    });
    let holders: Vec<_> = holders.collect();
    let judged = || {
        holders
            .iter()
            .filter_map(|(lock, holder)| Some(((*lock)?, Some(&holder.path))))
    };

    let acquired = judged().filter_map(|(lock, holder)| Some(lock.tenure_of(holder)?.since));
    let newest = cycle
        .iter()
        .map(|step| waiter(step).since)
        .chain(acquired)
        .max()?;
    // The clock of the servers may be ahead of the console's.
    let since = known.get(&links).copied().unwrap_or(newest).min(state.at);

    // Threads that share a session form brief cycles all the time. So a deadlock is confirmed only
    // once it has outlasted the warning times of its locks.
    let limit_ms = judged()
        .map(|(lock, holder)| lock.limit(holder).warn_ms)
        .max();
    let deadlock = Deadlock {
        since: newest,
        members: members.collect(),
        confirmed: since.millis_until(state.at)
            >= limit_ms.unwrap_or(state.thresholds.min_overdue_ms()),
        victim: find_victim(state, input, &cycle),
    };

    Some(TrackedDeadlock {
        deadlock,
        is_doubtful: judged().any(|(lock, _)| lock.doubt().is_some()),
        znodes: Cycle {
            holders: holders
                .iter()
                .map(|(_, holder)| (holder.path.clone(), holder.czxid))
                .collect(),
            waiters: cycle.iter().map(|step| waiter(step).path.clone()).collect(),
        },
        cycle,
        links,
        since,
        sessions,
    })
}

/// The shortest cycle through the first of these sessions.
fn find_cycle(
    input: &WaitInput,
    stuck: &StuckSessions,
    sessions: &[usize],
) -> Option<Vec<CycleStep>> {
    let start = *sessions.first()?;
    let members: BTreeSet<usize> = sessions.iter().copied().collect();

    // This map stores the step through which the search reached each session.
    let mut steps: BTreeMap<usize, CycleStep> = BTreeMap::new();
    let mut known_locks = BTreeSet::new();
    let mut open = VecDeque::from([start]);
    while let Some(session) = open.pop_front() {
        for (lock, waiter) in stuck.blocking_waits(input, session) {
            let step = CycleStep {
                session,
                lock,
                waiter,
            };
            let holders = &stuck.holders[lock].sessions;

            // Visit the holders of each lock only once. A visit from one of the holders does not
            // count, because it skips that holder.
            if !holders.contains(&session) && !known_locks.insert(lock) {
                continue;
            }

            for holder in holders
                .iter()
                .filter(|holder| members.contains(holder) && **holder != session)
            {
                if *holder == start {
                    // Walk the steps backwards. The walk ends at the starting session, because no
                    // step leads to it.
                    let mut cycle: Vec<_> =
                        successors(Some(step), |step| steps.get(&step.session).copied()).collect();
                    cycle.reverse();
                    return Some(cycle);
                }

                if let Entry::Vacant(vacant) = steps.entry(*holder) {
                    vacant.insert(step);
                    open.push_back(*holder);
                }
            }
        }
    }

    None
}

fn holder(lock: &ContendedLock, session: usize) -> Option<&Contender> {
    lock.holders
        .iter()
        .find(|holder| holder.session == Some(session))
}

/// Chooses the holder whose release resolves the deadlock and affects the fewest waiters.
///
/// Except in a semaphore, it must be the only holder of its lock, because another reader would
/// still block a writer. A path that is certainly a lock is preferred, because a release in an
/// election creates two leaders.
fn find_victim(state: &ClusterState, input: &WaitInput, cycle: &[CycleStep]) -> Option<Victim> {
    const MAX_CANDIDATES: usize = 100;

    let mut candidates: Vec<_> = with_held_locks(cycle)
        .take(MAX_CANDIDATES)
        .map(|(step, held)| {
            (
                state.may_be_election(&input.locks[held].path),
                input.direct_waiters(step.session),
                input.sessions[step.session].id,
                step.session,
                held,
            )
        })
        .collect();

    candidates.sort_unstable();
    let has_possible_election = candidates
        .iter()
        .any(|(may_be_election, ..)| *may_be_election);
    candidates
        .into_iter()
        .find_map(|(may_be_election, waiters, id, session, held)| {
            let lock = &input.locks[held];
            let is_only = lock
                .holders
                .iter()
                .all(|holder| holder.session == Some(session));
            let doubt = JudgedLock::at(state, &lock.path).and_then(JudgedLock::doubt);
            if !lock.any_holder && !is_only
                || doubt.is_some()
                || !state.lock(&lock.path)?.is_release_known()
            {
                return None;
            }

            let holder = holder(lock, session)?;
            let target = target(holder.path.clone(), state.tree.get(&holder.path)?);
            plan(state, "", &Action::Release(target)).ok()?;

            let next = lock.waiters.first();
            let advice = DeadlockAdvice::ReleaseLock {
                lock: (&lock.path).into(),
                holder: state.session_client(id, &holder.path),
                avoids_election: has_possible_election && !may_be_election,
                next_holder: next.and_then(|next| {
                    let session = input.sessions[next.session?].id;
                    Some(Box::new(state.session_client(session, &next.path)))
                }),
            };

            let lock = lock.path.clone();
            let member = holder.path.clone();
            Some(Victim {
                session: id,
                lock,
                member,
                blocked_total: saturating_u32(waiters),
                advice: advice.into(),
            })
        })
}
