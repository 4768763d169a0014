//! Groups the findings of a revision by their cause, and ranks the causes by harm. Each group is
//! one problem.
//!
//! - All findings of one lock or queue have one cause.
//! - If the holder of a lock is itself waiting, the waits at that lock belong to the problem at the
//!   end of the chain.
//! - The faults that one process causes in the tables, topics or jobs of an application are one
//!   problem.
//! - The locks of one family that one session holds for too long are one problem.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::iter::successors;

use zooscope_protocol::finding::holders::Exclusion;
use zooscope_protocol::finding::{FindingRole, Harm, HarmLevel};
use zooscope_protocol::history::problem::{Cause, ProblemKey};
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, FindingScope, MemberState, Severity, ZnodePath,
};

use super::Revision;
use crate::learn::ObservedSymptom;
use crate::recognize::family_patterns::family_pattern;

#[derive(Debug, Default)]
pub(crate) struct Causes {
    /// The problems, sorted from worst to mildest.
    pub(crate) groups: Vec<Group>,
    /// The harm level of each lock and queue that is part of a problem.
    levels: BTreeMap<ZnodePath, HarmLevel>,
    /// The index of the deadlock's finding, for each lock that is part of a deadlock.
    deadlocks: BTreeMap<ZnodePath, usize>,
}

/// A cause and its symptoms, as indexes into the findings of the revision.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) cause: usize,
    /// The symptoms, sorted from worst to mildest.
    pub(crate) symptoms: Vec<usize>,
    pub(crate) severity: Severity,
    pub(crate) harm: Harm,
}

/// The visible findings, sorted by what they are about, before any are attributed to another
/// problem.
struct Subjects<'a> {
    revision: &'a Revision,
    findings: &'a [Finding],
    /// The indexes of the findings of each problem key. The first one is the main finding; see
    /// [`precedence`].
    by_key: BTreeMap<ProblemKey, Vec<usize>>,
    deadlocks: BTreeMap<&'a ZnodePath, ProblemKey>,
    /// The problem that explains each dependent problem of an application; see
    /// [`application_causes`].
    application_causes: BTreeMap<ProblemKey, ProblemKey>,
}

impl Causes {
    /// Groups the findings of a revision.
    ///
    /// The findings are first sorted by their subject, such as a lock or a queue. Each subject then
    /// becomes a symptom of another problem that explains it, is dropped as harmless, or is kept as
    /// the root of a problem. Groups are built only afterwards, when all symptoms of each root are
    /// known. Finally, the locks of one family that a single session holds for too long are merged
    /// into one problem, and the groups are ranked.
    ///
    /// A restricted revision groups only its visible findings, so a wait behind a hidden lock is a
    /// problem of its own.
    pub(crate) fn of(revision: &Revision) -> Self {
        let subjects = Subjects::of(revision);
        let findings = subjects.findings;

        // `absorbed` maps each root problem to the findings of the other subjects that it explains.
        let mut absorbed: BTreeMap<ProblemKey, Vec<usize>> = BTreeMap::new();
        let mut roots = Vec::new();
        for (key, indexes) in &subjects.by_key {
            let first = &findings[indexes[0]];
            match subjects.root_of(first) {
                Some(root) => absorbed.entry(root).or_default().extend(indexes),
                None if indexes.iter().all(|index| subjects.is_harmless(*index)) => {}
                None => roots.push((key, indexes)),
            }
        }

        let root_groups = roots.into_iter().map(|(key, indexes)| {
            let others = absorbed.get(key).into_iter().flatten();
            let symptoms = indexes[1..].iter().chain(others).copied().collect();
            Group::new(revision, indexes[0], symptoms)
        });
        let mut groups = merge_leaked_locks(revision, root_groups);
        groups.sort_by_key(|group| Reverse(group.harm));

        // The worst group comes last here, so its level wins if a path is in several groups.
        let mut levels = BTreeMap::new();
        for group in groups.iter().rev() {
            let all = group.symptoms.iter().chain([&group.cause]);
            let paths = all.flat_map(|index| subject_paths(&findings[*index]));
            levels.extend(paths.map(|path| (path.clone(), group.harm.level)));
        }

        Self {
            groups,
            levels,
            deadlocks: subjects
                .deadlocks
                .iter()
                .map(|(lock, key)| ((*lock).clone(), subjects.by_key[key][0]))
                .collect(),
        }
    }

    pub(crate) fn level(&self, path: &ZnodePath) -> HarmLevel {
        self.levels.get(path).copied().unwrap_or_default()
    }

    pub(crate) fn is_deadlocked(&self, lock: &ZnodePath) -> bool {
        self.deadlocks.contains_key(lock)
    }

    pub(super) fn deadlock_of(&self, lock: &ZnodePath) -> Option<usize> {
        self.deadlocks.get(lock).copied()
    }

    /// Returns the locks and queues that are part of a problem.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &ZnodePath> {
        self.levels.keys()
    }
}

impl Group {
    fn new(revision: &Revision, cause: usize, mut symptoms: Vec<usize>) -> Self {
        let findings = &revision.findings().all;
        let finding = &findings[cause];
        // The revision's findings are sorted worst first, so sorting the indexes sorts the symptoms
        // by severity.
        symptoms.sort_unstable();

        let worst = symptoms.first().map(|index| findings[*index].severity);
        let severity = finding.severity.max(worst.unwrap_or(Severity::Info));
        let locks = finding.locks().into_iter();
        let blocked = locks.map(|lock| revision.blocked_by_lock(lock));

        Self {
            cause,
            symptoms,
            severity,
            harm: Harm {
                level: HarmLevel::at_severity(finding, severity),
                blocked: blocked.max().unwrap_or(0),
            },
        }
    }
}

impl<'a> Subjects<'a> {
    fn of(revision: &'a Revision) -> Self {
        let findings = revision.findings().all.as_slice();

        let mut by_key: BTreeMap<ProblemKey, Vec<usize>> = BTreeMap::new();
        let mut deadlocks = BTreeMap::new();
        for (index, finding) in findings.iter().enumerate() {
            // A missing znode is not always hidden: a returning item has no znode while a consumer
            // has it.
            let is_visible = finding.paths().all(|path: &ZnodePath| {
                revision.shows(path) || revision.full().tree.get(path).is_none()
            });
            if !is_visible {
                continue;
            }

            let key = ProblemKey::of(finding);
            let locks = finding.deadlocked_locks().into_iter();
            deadlocks.extend(locks.map(|lock| (lock, key.clone())));
            by_key.entry(key).or_default().push(index);
        }

        for indexes in by_key.values_mut() {
            indexes.sort_by_key(|index| precedence(&findings[*index]));
            put_oddities_last(revision, indexes);
        }

        Self {
            revision,
            findings,
            application_causes: application_causes(revision, findings, &by_key),
            by_key,
            deadlocks,
        }
    }

    /// Whether a finding is too minor to be a problem by itself, such as an info at an election
    /// that has a leader.
    fn is_harmless(&self, index: usize) -> bool {
        let finding = &self.findings[index];

        // This finding stays listed as an info, because it explains why it is no longer a warning.
        if finding.code() == FindingCode::ReleasedHolderAlive {
            return false;
        }

        // A hold that is long but ordinary stays listed, because it explains why its waiters wait.
        if finding
            .long_hold()
            .is_some_and(|hold| hold.ordinary_ms.is_some())
        {
            return false;
        }

        if is_routine(finding) {
            return true;
        }

        finding.severity == Severity::Info
            && finding.about.path().is_some_and(|path: &ZnodePath| {
                let lock = self.revision.lock(path);
                lock.is_some_and(|lock| self.revision.is_election(path, lock))
            })
    }

    /// Returns the other problem that explains a main finding, if there is one.
    ///
    /// A fault of an application is explained as [`application_causes`] has determined. Any finding
    /// of a lock is explained by the deadlock that the lock is part of.
    ///
    /// If the finding only says that a lock does not move, its holder may be waiting for another
    /// lock, and so on. This function follows that chain, and stops at a deadlock or at a lock with
    /// a more specific problem. If there is neither, the last lock in the chain with a serious wait
    /// is the root.
    fn root_of(&self, finding: &Finding) -> Option<ProblemKey> {
        /// The maximum number of locks to follow. A longer chain may be a cycle that does not count
        /// as a deadlock, or not yet.
        const MAX_CHAIN: usize = 64;

        if let Some(cause) = self.application_causes.get(&ProblemKey::of(finding)) {
            return Some(cause.clone());
        }

        let FindingScope::Lock(start) = &finding.about else {
            return None;
        };
        if !is_wait(finding) {
            return self.deadlocks.get(start).cloned();
        }

        let is_unsure = |lock: &ZnodePath| self.revision.may_be_election(lock);
        let mut lock = start;
        let mut root = None;
        for _ in 0..MAX_CHAIN {
            if let Some(deadlock) = self.deadlocks.get(lock) {
                return Some(deadlock.clone());
            }
            let Some(next) = self.awaited_lock(lock) else {
                return root;
            };

            lock = next;
            let key = ProblemKey::of_lock(lock);
            let all = self.by_key.get(&key);
            let main = all.map(|all| &self.findings[all[0]]);
            let indexes = all.into_iter().flatten();
            let worst = indexes.map(|index| self.findings[*index].severity).max();
            let severity = worst.unwrap_or(Severity::Info);

            match main {
                // The next iteration returns the deadlock.
                _ if self.deadlocks.contains_key(lock) => {}
                // A lock whose findings are mild explains nothing, so the search goes past it.
                Some(main) if HarmLevel::at_severity(main, severity) < HarmLevel::Warn => {}
                // This lock may be an election. The holder of `start` may then be only a standby
                // here, and hang for a reason of its own, so this lock does not become the root.
                Some(main) if is_wait(main) && is_unsure(lock) && !is_unsure(start) => {}
                Some(main) if is_wait(main) => root = Some(key),
                Some(_) => return Some(self.application_causes.get(&key).cloned().unwrap_or(key)),
                None => {}
            }
        }

        None
    }

    /// Returns another lock for which the holders of `lock` are waiting. Elections do not count,
    /// because a candidate is not blocked.
    fn awaited_lock(&self, lock: &ZnodePath) -> Option<&'a ZnodePath> {
        let revision = self.revision;
        let waits = revision.waits();
        waits.awaited_by_holders(lock, |other: &ZnodePath| {
            let detected = revision.lock(other);
            detected.is_some_and(|detected| revision.changes_hands(other, detected))
        })
    }
}

/// Merges the problems of leaked locks: locks of one family that the same session holds alone and
/// for too long.
///
/// The groups keep their order. A merged group takes the position of its oldest hold.
fn merge_leaked_locks(revision: &Revision, groups: impl Iterator<Item = Group>) -> Vec<Group> {
    let findings = &revision.findings().all;

    let mut merged = Vec::new();
    let mut leaks: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (position, group) in groups.enumerate() {
        let stuck = Some(&findings[group.cause]).filter(|finding| is_holder_stuck(finding));
        let leak = stuck.and_then(|finding| {
            let path = finding.about.path()?;
            let holder = revision.tree.get(finding.members.first()?)?.stat();

            // The locks of one leak have the same session, family and kind of finding.
            let leak = (holder.owner()?, family_pattern(path), finding.code());
            (revision.lock(path)?.counts.held_by == 1).then_some((leak, holder.czxid))
        });

        match leak {
            Some((leak, czxid)) => leaks
                .entry(leak)
                .or_default()
                .push((czxid, position, group)),
            None => merged.push((position, group)),
        }
    }

    for ((session, ..), mut locks) in leaks {
        // Put the oldest hold first, so the problem's key stays the same as more holds leak.
        locks.sort_by_key(|(czxid, ..)| *czxid);
        let mut locks = locks.into_iter();
        let Some((_, position, mut first)) = locks.next() else {
            continue;
        };

        for (.., other) in locks {
            // A client may wait behind several of these locks, so cap the sum at the number of
            // clients that the session blocks.
            let sum = first.harm.blocked.saturating_add(other.harm.blocked);
            let in_line = sum.min(revision.waits().blocked_by_session(session));
            first.harm.blocked = in_line.max(first.harm.blocked).max(other.harm.blocked);
            first.harm.level = first.harm.level.max(other.harm.level);
            first.severity = first.severity.max(other.severity);
            first.symptoms.push(other.cause);
            first.symptoms.extend(other.symptoms);
        }
        first.symptoms.sort_unstable();
        merged.push((position, first));
    }

    merged.sort_by_key(|(position, _)| *position);
    merged.into_iter().map(|(_, group)| group).collect()
}

/// Groups the findings about the ensemble. All findings of one server have one cause, and a lost
/// server explains a risk to the quorum.
pub fn ensemble_causes(mut findings: Vec<Finding>) -> Vec<Cause> {
    let is_lost = |finding: &Finding| finding.profile().role == FindingRole::LostServer;

    // Lost servers come first, so that their causes exist before the findings that they explain.
    findings.sort_by_key(|finding| (!is_lost(finding), Reverse(finding.severity)));

    let mut causes: Vec<Cause> = Vec::new();
    for finding in findings {
        let key = ProblemKey::of(&finding);
        let is_risk = finding.profile().role == FindingRole::FollowsLostServer;
        let explanation = causes
            .iter_mut()
            .find(|cause| cause.key() == key || is_risk && is_lost(&cause.finding));

        match explanation {
            Some(cause) => {
                cause.finding.severity = cause.finding.severity.max(finding.severity);
                cause.harm.level = HarmLevel::of(&cause.finding);
                cause.symptoms.push(finding);
            }
            None => causes.push(Cause::alone(finding)),
        }
    }

    causes.sort_by_key(|cause| Reverse(cause.harm));
    causes
}

/// Maps each problem of an application to the problem that explains it.
///
/// A queue is explained by the fault that has stalled it. Any other problem is explained by the
/// oldest problem of the same process. Queues are resolved last, so that they point at the end of
/// such a chain: no value of the map is also a key.
fn application_causes(
    revision: &Revision,
    findings: &[Finding],
    by_key: &BTreeMap<ProblemKey, Vec<usize>>,
) -> BTreeMap<ProblemKey, ProblemKey> {
    let observed = revision.observations.symptoms.iter();
    let by_paths: BTreeMap<_, &ObservedSymptom> = observed
        .map(|observed| {
            (
                (&observed.symptom.about, &observed.symptom.evidence),
                observed,
            )
        })
        .collect();
    let symptom_of = |finding: &Finding| {
        let paths = (finding.about.path()?, finding.members.first()?);
        by_paths.get(&paths).copied()
    };

    // Note the subtrees that each problem has stalled.
    let mut stalled = BTreeMap::new();
    for (key, indexes) in by_key {
        let symptoms = indexes
            .iter()
            .filter_map(|index| symptom_of(&findings[*index]));
        let tops = symptoms.flat_map(|observed| &observed.symptom.stalled);
        stalled.extend(tops.map(|top| (top, key)));
    }

    let mut queues = Vec::new();
    let mut by_process: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (key, indexes) in by_key {
        let finding = &findings[indexes[0]];
        let stalled_by = match &finding.about {
            FindingScope::Queue(queue) => {
                let mut tops = successors(Some(queue.clone()), ZnodePath::parent);
                tops.find_map(|top| stalled.get(&top).copied())
            }
            _ => None,
        };

        if let Some(cause) = stalled_by {
            queues.push((key, cause));
        } else if let Some(observed) = symptom_of(finding)
            && let Some(process) = &observed.symptom.process
        {
            // The oldest problem becomes the cause, so that the group keeps its key while other
            // problems join it.
            let rank = (is_routine(finding), observed.first_seen, key);
            let process = (observed.symptom.application, process);
            by_process.entry(process).or_default().push(rank);
        }
    }

    let mut causes = BTreeMap::new();
    for mut ranks in by_process.into_values() {
        ranks.sort_unstable();
        let mut keys = ranks.into_iter().map(|(.., key)| key);
        if let Some(first) = keys.next() {
            causes.extend(keys.map(|key| (key.clone(), first.clone())));
        }
    }

    for (queue, cause) in queues {
        let cause = causes.get(cause).unwrap_or(cause).clone();
        causes.insert(queue.clone(), cause);
    }
    causes
}

fn subject_paths(finding: &Finding) -> Vec<&ZnodePath> {
    match &finding.about {
        FindingScope::Queue(path) => vec![path],
        _ => finding.locks(),
    }
}

/// Returns the sort key for the findings of one lock or queue. The finding that sorts first is the
/// cause. In each boolean of the key, `false` sorts first.
fn precedence(finding: &Finding) -> impl Ord + use<> {
    let role = finding.profile().role;
    let is_serious = finding.severity >= Severity::Warn;
    let stops_queue = matches!(
        finding.statement.fact(),
        Some(FindingFact::ForeignChild(child)) if child.effect.stops_queue()
    );
    let is_explanation = is_serious && (role == FindingRole::ExplainsStall || stops_queue);

    // A stuck holder sorts before the other warnings of its lock.
    let is_hold = role == FindingRole::Hold;
    let severity = if is_hold && is_serious {
        Severity::Critical
    } else {
        finding.severity
    };

    (
        !finding.blocks_consumers(),
        !is_explanation,
        is_routine(finding),
        Reverse(severity),
        // The depth of a queue and the waits of its items sort late, because any other fault of the
        // queue explains them.
        matches!(
            finding.code(),
            FindingCode::QueueTooDeep | FindingCode::ItemWaitsLong
        ),
        is_wait(finding),
        !is_hold,
        // A hung consumer sorts before a poison item. The state of a queue uses the same order.
        finding.code() != FindingCode::TakenLong,
    )
}

/// If the holder of a lock is stuck or gone, moves the oddities to the end so that none of them
/// becomes the cause. An oddity is a finding that a working lock can have too.
fn put_oddities_last(revision: &Revision, indexes: &mut [usize]) {
    let findings = &revision.findings().all;
    let has = |test: fn(&Finding) -> bool| indexes.iter().any(|index| test(&findings[*index]));
    if !has(is_holder_gone) && !has(is_holder_stuck) {
        return;
    }

    indexes.sort_by_key(|index| is_oddity(revision, &findings[*index]));
}

fn is_oddity(revision: &Revision, finding: &Finding) -> bool {
    match (finding.severity, finding.statement.fact()) {
        _ if is_wait(finding) || is_holder_gone(finding) => false,
        (Severity::Critical, _) => false,
        (Severity::Info, _) | (_, Some(FindingFact::Herd(_))) => true,
        (_, Some(FindingFact::TwoLibraries(fact))) => fact.exclusion == Exclusion::Waits,
        // Any other warning is an oddity if it is about a waiter.
        _ => finding.members.first().is_some_and(|znode: &ZnodePath| {
            let contender = revision.full().contender(znode);
            contender.is_some_and(|(.., member)| member.state == MemberState::Waiting)
        }),
    }
}

fn is_holder_gone(finding: &Finding) -> bool {
    matches!(
        finding.code(),
        FindingCode::HolderDisconnected | FindingCode::HolderWithoutSession
    )
}

/// Whether a finding warns about a hold that is too long. The holder is then the finding's first
/// member.
fn is_holder_stuck(finding: &Finding) -> bool {
    finding.profile().role == FindingRole::Hold && finding.severity >= Severity::Warn
}

/// Whether a finding says that a lock does not move, but not why.
fn is_wait(finding: &Finding) -> bool {
    matches!(
        finding.profile().role,
        FindingRole::Hold | FindingRole::Wait
    )
}

/// Whether a finding is one that every busy lock has now and then. Such a finding is not a problem
/// by itself.
fn is_routine(finding: &Finding) -> bool {
    let is_common = is_wait(finding) || finding.profile().role == FindingRole::Routine;
    is_common && finding.severity == Severity::Info
}
