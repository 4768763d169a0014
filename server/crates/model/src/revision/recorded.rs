//! Extracts records of locks and sessions from revisions, and rebuilds a revision from such
//! records.
//!
//! The surrounding znodes by which a lock was first recognised are not recorded. So the names of
//! its recipe are recorded, and the lock is recognised again from those.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use serde::{Deserialize, Serialize};
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::{
    ClientInfo, ClusterInfo, Confidence, LockKind, Member, MemberState, Queue, RecipeNames,
    SessionId, Stat, Timestamp, ZnodePath,
};

use super::Revision;
use crate::learn::lessons::Lessons;
use crate::learn::{
    FailedAttempts, Labels, LockRecord, LockTrack, MAX_TENURES, Observations, Presence, Scene,
    StalledWaiter, Tenure,
};
use crate::recognize::catalog::Catalog;
use crate::recognize::holders::HolderRule;
use crate::recognize::members::Declarations;
use crate::recognize::recipes::{DetectedLock, outer_directory};
use crate::state::{ClusterState, RecordedName};
use crate::tree::session_report::SessionReport;
use crate::tree::thresholds::Thresholds;
use crate::tree::{Record, Tree, Znode, diff};

/// A znode that is recorded: the directory of a lock, a child of such a directory, a claim, or any
/// ephemeral znode.
#[derive(Debug, Clone, PartialEq)]
pub struct RecordedZnode {
    /// The znode, reduced to the fields that views of locks and sessions need.
    pub record: Record,
    /// How the lock at this path was recognised.
    pub recipe: Option<LockRecipe>,
    /// The lock for which the znode contends. `None` for a member of a group, which has nothing to
    /// hold.
    pub lock: Option<ZnodePath>,
    /// The queue whose item the znode claims. If this is set, `lock` is `None`.
    pub queue: Option<ZnodePath>,
    /// The time at which the znode acquired its lock, if the console saw that. For a holder that is
    /// ahead of its turn, this is its creation time.
    pub held_since: Option<Timestamp>,
    /// For a waiter of a semaphore, the time at which it should have got a lease. For a holder, the
    /// time since which other clients have been trying and giving up.
    pub stalled_since: Option<Timestamp>,
    /// For a holder, the number of clients that waited for it and then gave up.
    pub timed_out: u32,
    pub name: Option<RecordedName>,
}

/// How a lock was recognised.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockRecipe {
    pub recipe: RecipeNames,
    pub confidence: Confidence,
}

/// A change of a znode. `before` is `None` if it was created, `after` is `None` if it was deleted.
#[derive(Debug, Clone, PartialEq)]
pub struct ZnodeChange {
    pub path: ZnodePath,
    /// The earlier record. It has a name only if nothing but the name has changed.
    pub before: Option<RecordedZnode>,
    pub after: Option<RecordedZnode>,
}

/// The changes to the znodes of locks and sessions from one revision to another.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct RecordedChanges {
    /// Sorted by path, so that parents come first.
    pub znodes: Vec<ZnodeChange>,
    /// The contenders that hold their lock now and did not before.
    pub acquired: BTreeSet<ZnodePath>,
}

/// The records of a cluster at one moment.
#[derive(Debug, Clone, Default)]
pub struct RecordedMoment {
    pub declarations: Arc<Declarations>,
    pub znodes: BTreeMap<ZnodePath, RecordedZnode>,
    pub queues: Vec<Queue>,
    /// The addresses of clients by session.
    pub clients: BTreeMap<SessionId, String>,
    pub locations: BTreeMap<SessionId, Arc<Location>>,
    /// The present lessons. Like the thresholds, lessons are not recorded for each moment.
    pub lessons: Lessons,
}

/// A record that still lacks its name. Finding the name costs more than all the rest, because it
/// reads the other znodes of the session.
struct UnnamedZnode {
    znode: RecordedZnode,
    /// The contender or the consumer that the znode stands for.
    member: Option<Member>,
}

impl RecordedMoment {
    /// Returns a moment that contains only the given znode, with the address and location that this
    /// moment has for its client.
    pub fn with_only(&self, path: &ZnodePath, znode: &RecordedZnode) -> Self {
        let session = znode.record.stat.owner();
        let client = session.and_then(|id| Some((id, self.clients.get(&id)?.clone())));
        let location = session.and_then(|id| Some((id, self.locations.get(&id)?.clone())));

        Self {
            declarations: self.declarations.clone(),
            znodes: BTreeMap::from([(path.clone(), znode.clone())]),
            clients: client.into_iter().collect(),
            locations: location.into_iter().collect(),
            ..Self::default()
        }
    }
}

impl RecordedChanges {
    /// Returns all znodes of locks and sessions in a revision, as if they had just been created.
    pub fn all(revision: &Revision) -> Self {
        let ephemerals = &revision.catalog.ephemerals;
        let owned = ephemerals
            .sessions()
            .flat_map(|session| ephemerals.owned_by(session));
        let mut paths: BTreeSet<ZnodePath> = owned.map(|(_, path)| path.clone()).collect();
        paths.extend(revision.queue_by_claim.keys().cloned());
        for (path, lock) in revision.locks() {
            add_znodes(revision, path, lock, &mut paths);
        }
        Self::of_paths(&Revision::default(), revision, paths)
    }

    /// The changes from one revision to a later one. Linear in the size of the difference.
    pub fn between(before: &Revision, after: &Revision) -> Self {
        let differences = diff(&before.tree, &after.tree);
        let mut paths: BTreeSet<ZnodePath> = differences
            .into_iter()
            .map(|difference| difference.path)
            .collect();
        let renamed = paths.iter().flat_map(|path| named_by(after, path));
        let renamed: Vec<ZnodePath> = renamed.collect();
        paths.extend(renamed);

        let claims = changed_entries(&before.queue_by_claim, &after.queue_by_claim);
        paths.extend(claims.map(|(claim, _)| claim.clone()));

        let [old, new] = [before, after].map(|state| state.observations.locks.records());
        for (path, records) in changed_entries(old, new) {
            // `records` has the old record of the lock at index 0, and the new one at index 1.
            let records = records.map(|record| record.filter(|record| record.exists()));

            // If a directory is now recognised differently, the records of its children change too.
            if recognition(before, path) != recognition(after, path) {
                for state in [before, after] {
                    if let Some(lock) = state.lock(path) {
                        add_znodes(state, path, lock, &mut paths);
                    }
                }
            }

            if records[0].map(|it| &it.detected) != records[1].map(|it| &it.detected) {
                paths.extend(before.holders_out_of_turn(path));
                paths.extend(after.holders_out_of_turn(path));

                // The holder's record may change too, because an earlier timeout counts again as
                // soon as a client is in line.
                let observations = &after.observations;
                let tried = observations.attempts(path).and(observations.tenure(path));
                paths.extend(tried.map(|tenure| tenure.holder.clone()));
            }

            // The records of the holders and of the stalled waiter contain these observations. If
            // any of them has changed, those znodes must be compared even if the tree has not
            // changed.
            let parts = records.map(|record| {
                let track = &record?.track;
                Some((&track.tenures, &track.attempts, &track.stalled_waiter))
            });
            for (tenures, _, stalled) in
                parts.into_iter().flatten().filter(|_| parts[0] != parts[1])
            {
                paths.extend(tenures.iter().map(|tenure| tenure.holder.clone()));
                paths.extend(stalled.as_ref().map(|stalled| stalled.znode.clone()));
            }
        }

        Self::of_paths(before, after, paths)
    }

    fn of_paths(before: &Revision, after: &Revision, paths: BTreeSet<ZnodePath>) -> Self {
        let change = |path: ZnodePath| {
            let [old, new] = [before, after].map(|state| UnnamedZnode::at(state, &path));
            let is_same = old.as_ref().map(|it| &it.znode) == new.as_ref().map(|it| &it.znode);

            let before = old.map(|old| {
                if is_same {
                    old.named(before)
                } else {
                    old.znode
                }
            });
            let after = new.map(|new| new.named(after));
            (before != after).then_some(ZnodeChange {
                path,
                before,
                after,
            })
        };

        let znodes: Vec<ZnodeChange> = paths.into_iter().filter_map(change).collect();
        let acquired = find_acquired(before, after, &znodes);
        Self { znodes, acquired }
    }
}

impl UnnamedZnode {
    /// Returns the record for the znode at a path. `None` if the znode is not a claim, and belongs
    /// to neither a lock nor a session.
    fn at(state: &ClusterState, path: &ZnodePath) -> Option<Self> {
        let znode = state.tree.get(path)?;
        let is_directory = is_lock_directory(state, path);
        let is_in_lock = is_directory
            || path
                .parent()
                .is_some_and(|parent| is_lock_directory(state, &parent));
        let consumer = state.consumer(path);
        if !is_in_lock && !znode.is_ephemeral() && consumer.is_none() {
            return None;
        }

        let contender = state.contender(path).filter(|_| consumer.is_none());
        let lock = contender.as_ref().map(|(lock, ..)| lock);
        let track = lock.and_then(|lock| state.observations.locks.track(lock));
        let first = track
            .and_then(|track| track.tenures.first())
            .filter(|tenure| tenure.holder == *path);
        let tenure = track.and_then(|track| {
            track
                .tenures
                .iter()
                .find(|tenure| tenure.seen && tenure.holder == *path)
        });
        let is_out_of_turn = lock.is_some_and(|lock| {
            state
                .holders_out_of_turn(lock)
                .any(|holder| holder == *path)
        });
        let out_of_turn_since = is_out_of_turn.then(|| znode.stat().ctime);
        let stalled = track.and_then(|track| track.stalled_waiter.as_deref());
        let stalled = stalled.filter(|stalled| stalled.znode == *path);
        // The failed attempts of other clients are recorded only with the first holder of the lock.
        let attempts = first.and(track).and_then(|track| track.attempts.as_deref());
        let timeouts = attempts.and(lock).and_then(|lock| state.timeouts(lock));
        let turns_away_since = timeouts
            .map(|timeouts| timeouts.since)
            .or(attempts.and_then(FailedAttempts::repeated_since));

        let znode = RecordedZnode {
            record: recorded_part(&znode.record(), is_directory, is_in_lock),
            recipe: recognition(state, path).map(|(recipe, _)| recipe),
            held_since: out_of_turn_since.or(tenure.map(|tenure| tenure.since)),
            stalled_since: stalled.map(|stalled| stalled.since).or(turns_away_since),
            timed_out: timeouts.map_or(0, |timeouts| timeouts.client_count),
            name: None,
            queue: state.queue_by_claim.get(path).cloned(),
            lock: contender
                .as_ref()
                .filter(|(.., member)| member.state != MemberState::Present)
                .map(|(lock, ..)| lock.clone()),
        };
        let member = contender.map(|(.., member)| member).or(consumer);
        Some(Self { znode, member })
    }

    /// Completes the record. A contender's name is left out if its data already says it. The data
    /// of a claim is not recorded, so the name of its consumer must always be.
    fn named(self, state: &ClusterState) -> RecordedZnode {
        let is_claim = self.znode.queue.is_some();
        let name = self.member.and_then(|member| {
            let name = written_name(state, &member);
            (is_claim || name.text != member.identity).then_some(name)
        });
        RecordedZnode { name, ..self.znode }
    }
}

impl Revision {
    /// Rebuilds a revision from a recorded moment. It contains all locks and sessions, only samples
    /// of the queues, and no other znodes.
    pub fn recorded(info: ClusterInfo, at: Timestamp, moment: RecordedMoment) -> Self {
        let RecordedMoment {
            declarations,
            znodes,
            queues,
            clients,
            locations,
            lessons,
        } = moment;

        let mut tree = Tree::default();
        for (path, znode) in &znodes {
            tree.put_with_ancestors(path, znode.record.clone());
        }

        // Each queue needs a znode in the tree, because its visibility is decided by that znode.
        for queue in queues
            .iter()
            .filter(|queue| !znodes.contains_key(&queue.path))
        {
            tree.put_with_ancestors(&queue.path, Record::default());
        }

        let locks = znodes.iter().filter_map(|(path, znode)| {
            znode
                .recipe
                .as_ref()
                .map(|LockRecipe { recipe, confidence }| (path, recipe, *confidence))
        });

        let has_held = |path: &ZnodePath| {
            znodes
                .get(path)
                .is_some_and(|znode| znode.held_since.is_some())
        };
        let catalog = Catalog::recorded(&tree, declarations, locks, has_held);
        let clients = clients
            .into_iter()
            .filter(|(session, _)| catalog.ephemerals.count(*session) > 0);

        let clients = clients.map(|(session, address)| {
            (
                session,
                ClientInfo {
                    client: Some(address),
                    ..ClientInfo::default()
                },
            )
        });

        let session_report = SessionReport {
            clients: clients.collect(),
            ..SessionReport::default()
        };
        let scene = Scene {
            tree: &tree,
            catalog: &catalog,
            thresholds: &Thresholds::default(),
            at,
            is_recorded: true,
        };
        let observations = recorded_observations(&scene, lessons, &znodes);

        let state = ClusterState {
            at,
            info: ClusterInfo {
                znodes: tree.len(),
                ..info
            },
            observations,
            session_report: Arc::new(session_report),
            is_recorded: true,
            queue_samples: queues
                .into_iter()
                .map(|queue| (queue.path.clone(), Arc::new(queue)))
                .collect(),
            queue_by_claim: znodes
                .iter()
                .filter_map(|(path, znode)| Some((path.clone(), znode.queue.clone()?)))
                .collect(),
            recorded_names: znodes
                .into_iter()
                .filter_map(|(path, znode)| Some((path, znode.name?)))
                .collect(),
            locations: locations.into_iter().collect(),
            tree,
            catalog,
            ..ClusterState::default()
        };

        Self {
            state,
            ..Self::default()
        }
    }
}

/// Returns the client name to record for a member. Names from locations are recorded separately, by
/// session.
fn written_name(state: &ClusterState, member: &Member) -> RecordedName {
    let name = state.client_names().written_for_member(member);
    let sources = name.as_ref().map(|name| name.sources_beside(&member.path));

    RecordedName {
        text: name.map(|name| name.text),
        sources: sources.unwrap_or_default(),
    }
}

/// Returns the contenders whose client name may come from this znode: the leader if the znode is an
/// election, or else the first contenders of the session that owns the znode.
fn named_by(state: &ClusterState, path: &ZnodePath) -> Vec<ZnodePath> {
    const MAX_RENAMED: usize = 8;

    let is_election = |lock: &DetectedLock| lock.kind == LockKind::Election;
    if state.lock(path).is_some_and(is_election) {
        let tenure = state.observations.tenure(path);
        return Vec::from_iter(tenure.map(|tenure| tenure.holder.clone()));
    }

    let owner = state.tree.get(path).and_then(|znode| znode.stat().owner());
    let is_request = || {
        let lock = state.lock_of(path);
        lock.is_some_and(|(_, lock)| !matches!(lock.kind, LockKind::Group | LockKind::Election))
    };

    let owner = owner.filter(|_| !is_request()).into_iter();
    let owned = owner.flat_map(|session| state.catalog.ephemerals.owned_by(session));
    owned
        .take(MAX_RENAMED)
        .map(|(_, path)| path.clone())
        .collect()
}

fn recorded_observations(
    scene: &Scene<'_>,
    lessons: Lessons,
    znodes: &BTreeMap<ZnodePath, RecordedZnode>,
) -> Observations {
    let mut observations = Observations {
        lessons,
        ..Observations::default()
    };

    for (path, lock) in &scene.catalog.locks {
        let Some(directory) = scene.catalog.directory(scene.tree, path) else {
            continue;
        };

        let mut track = LockTrack {
            contended_since: lock.counts.waiting_since,
            ..LockTrack::default()
        };
        for holder in lock.rule.holders(&directory, MAX_TENURES) {
            let held_since = znodes.get(&holder.path).and_then(|znode| znode.held_since);
            track.tenures.push(Tenure::new(holder, held_since));
        }

        let holder = track
            .tenures
            .first()
            .and_then(|first| znodes.get(&first.holder));
        let attempts = holder.and_then(|znode| {
            Some(FailedAttempts::recorded(
                znode.stalled_since?,
                znode.timed_out,
            ))
        });
        track.attempts = attempts.map(Box::new);
        track.labels = lock
            .may_have_resources()
            .then(|| Box::new(Labels::of(directory)));

        let first = lock.rule.waiters(&directory, 1).pop();
        let first = first.and_then(|first| Some((znodes.get(&first.path)?.stalled_since?, first)));
        if let Some((since, first)) = first {
            let stalled = StalledWaiter {
                znode: first.path,
                is_pending: first.state == MemberState::Pending,
                czxid: first.czxid,
                since,
            };
            track.stalled_waiter = Some(Box::new(stalled));
        }

        let record = LockRecord::new(path, Arc::clone(lock), Presence::Recognised);
        observations.set_lock(path, Some(LockRecord { track, ..record }), scene);
    }

    observations
}

/// The keys whose values differ, with the old and the new value.
fn changed_entries<'a, T: PartialEq>(
    before: &'a OrdMap<ZnodePath, T>,
    after: &'a OrdMap<ZnodePath, T>,
) -> impl Iterator<Item = (&'a ZnodePath, [Option<&'a T>; 2])> {
    before.diff(after).map(|change| match change {
        DiffItem::Add(path, new) => (path, [None, Some(new)]),
        DiffItem::Remove(path, old) => (path, [Some(old), None]),
        DiffItem::Update {
            old: (_, old),
            new: (path, new),
        } => (path, [Some(old), Some(new)]),
    })
}

/// The properties that decide which znodes contend for the lock at a path.
fn recognition(state: &ClusterState, path: &ZnodePath) -> Option<(LockRecipe, HolderRule)> {
    let DetectedLock { recipe, rule, .. } = state.lock(path)?;
    Some((
        LockRecipe {
            recipe: recipe.libraries(),
            confidence: recipe.confidence,
        },
        *rule,
    ))
}

/// Adds the directories of a lock and their children.
fn add_znodes(
    state: &ClusterState,
    path: &ZnodePath,
    lock: &DetectedLock,
    found: &mut BTreeSet<ZnodePath>,
) {
    for directory in lock.rule.directories(path) {
        let children = state
            .tree
            .get(&directory)
            .into_iter()
            .flat_map(Znode::children);
        found.extend(children.filter_map(|(name, _)| directory.child(name).ok()));
        found.insert(directory);
    }
}

fn is_lock_directory(state: &ClusterState, directory: &ZnodePath) -> bool {
    state.lock(directory).is_some()
        || outer_directory(directory).is_some_and(|path| {
            state
                .lock(&path)
                .is_some_and(|lock| lock.rule.directories(&path).contains(directory))
        })
}

/// Omits the fields that views of locks and sessions do not need, because some of them change all
/// the time.
fn recorded_part(record: &Record, is_lock_directory: bool, is_in_lock: bool) -> Record {
    let Stat {
        czxid,
        ctime,
        mtime,
        version,
        cversion,
        num_children,
        ephemeral_owner,
        ..
    } = record.stat;
    let stat = Stat {
        czxid,
        ctime,
        mtime: ctime,
        ephemeral_owner,
        ..Stat::default()
    };
    if !is_in_lock {
        return Record {
            stat,
            ..Record::default()
        };
    }

    let data_length = i32::try_from(record.data.len()).unwrap_or(i32::MAX);
    let (cversion, num_children) = if is_lock_directory {
        (cversion, num_children)
    } else {
        (0, 0)
    };

    Record {
        stat: Stat {
            mtime,
            version,
            data_length,
            cversion,
            num_children,
            ..stat
        },
        ..record.clone()
    }
}

/// Returns the contenders that hold their lock in `after` and did not in `before`. They have either
/// just joined the lock, or were waiting at the front of a lock in which something has changed.
fn find_acquired(
    before: &ClusterState,
    after: &ClusterState,
    changes: &[ZnodeChange],
) -> BTreeSet<ZnodePath> {
    let state_of = |path: &ZnodePath| after.contender(path).map(|(.., member)| member.state);
    let still_waits = |waiter: &Member| {
        matches!(
            state_of(&waiter.path),
            Some(MemberState::Waiting | MemberState::Pending)
        )
    };

    let joined = changes.iter().filter(|change| {
        let contends = |znode: &RecordedZnode| (znode.lock.clone(), znode.record.stat.creation());
        let old = change.before.as_ref().map(contends);
        let new = change.after.as_ref().map(contends);
        old != new && new.is_some_and(|(lock, _)| lock.is_some())
    });

    let locks: BTreeSet<ZnodePath> = changes
        .iter()
        .filter_map(|change| Some(before.lock_of(&change.path)?.0))
        .collect();
    let served = locks
        .iter()
        .filter_map(|path| before.lock(path).zip(before.directory(path)))
        .flat_map(|(lock, directory)| lock.rule.served_waiters(&directory, still_waits));
    let candidates = joined.map(|change| change.path.clone()).chain(served);
    candidates
        .filter(|path| state_of(path) == Some(MemberState::Holding))
        .collect()
}
