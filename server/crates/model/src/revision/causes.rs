//! Groups the findings of a revision by their cause, and ranks the causes by harm.
//!
//! All findings of one lock or queue have one cause. The waits at a lock whose holder waits itself belong to the problem at the end of
//! that chain.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use zooscope_protocol::finding::{FindingRole, Harm, HarmLevel};
use zooscope_protocol::problem::{Cause, ProblemKey};
use zooscope_protocol::{Finding, FindingScope, Severity, ZnodePath};

use super::Revision;
use crate::findings::changes_hands;

#[derive(Debug, Default)]
pub(crate) struct Causes {
    /// Sorted from worst to mildest.
    pub(crate) groups: Vec<Group>,
    /// For each lock and queue that is part of a problem.
    levels: BTreeMap<ZnodePath, HarmLevel>,
    deadlocked: BTreeSet<ZnodePath>,
}

/// A cause and its symptoms, as indexes into the findings of the revision.
#[derive(Debug)]
pub(crate) struct Group {
    pub(crate) cause: usize,
    /// Sorted from worst to mildest.
    pub(crate) symptoms: Vec<usize>,
    pub(crate) severity: Severity,
    pub(crate) harm: Harm,
}

/// The findings of each key, before waits are assigned to other keys.
struct Subjects<'a> {
    revision: &'a Revision,
    findings: &'a [Finding],
    /// In the order of [`precedence`].
    by_key: BTreeMap<ProblemKey, Vec<usize>>,
    deadlocks: BTreeMap<&'a ZnodePath, ProblemKey>,
    /// The subtrees of applications whose queues stand still because of another problem.
    stalled: Vec<(&'a ZnodePath, ProblemKey)>,
    /// For the jobs and services of a process that is gone: the problem of its first one.
    same_process: BTreeMap<ProblemKey, ProblemKey>,
}

impl Causes {
    /// A restricted revision groups only its visible findings, so a wait behind a hidden lock is a problem of its own.
    pub(crate) fn of(revision: &Revision) -> Self {
        let subjects = Subjects::of(revision);
        let findings = subjects.findings;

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

        let group = |(key, indexes): (&ProblemKey, &Vec<usize>)| {
            let others = absorbed.get(key).into_iter().flatten();
            let symptoms = indexes[1..].iter().chain(others).copied().collect();
            Group::new(revision, indexes[0], symptoms)
        };
        let mut groups: Vec<Group> = roots.into_iter().map(group).collect();
        groups.sort_by_key(|group| Reverse(group.harm));

        let mut levels = BTreeMap::new();
        for group in groups.iter().rev() {
            let all = group.symptoms.iter().chain([&group.cause]);
            let paths = all.flat_map(|index| subject_paths(&findings[*index]));
            levels.extend(paths.map(|path| (path.clone(), group.harm.level)));
        }

        Self {
            groups,
            levels,
            deadlocked: subjects.deadlocks.into_keys().cloned().collect(),
        }
    }

    pub(crate) fn level(&self, path: &ZnodePath) -> HarmLevel {
        self.levels.get(path).copied().unwrap_or_default()
    }

    pub(crate) fn is_deadlocked(&self, lock: &ZnodePath) -> bool {
        self.deadlocked.contains(lock)
    }

    /// The locks and queues that are part of a problem.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &ZnodePath> {
        self.levels.keys()
    }
}

impl Group {
    fn new(revision: &Revision, cause: usize, mut symptoms: Vec<usize>) -> Self {
        let findings = &revision.findings().all;
        let finding = &findings[cause];
        // The findings are sorted, the worst first.
        symptoms.sort_unstable();

        let worst = symptoms.first().map(|index| findings[*index].severity);
        let severity = finding.severity.max(worst.unwrap_or(Severity::Info));
        let locks = finding.locks().into_iter();
        let blocked = locks.map(|lock| revision.waits().blocked_by_lock(lock));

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
        // A returning item has no znode while a consumer has it.
        let is_visible =
            |path: &ZnodePath| revision.shows(path) || revision.full().tree.get(path).is_none();

        let mut by_key: BTreeMap<ProblemKey, Vec<usize>> = BTreeMap::new();
        let mut deadlocks = BTreeMap::new();
        let mut stalled = Vec::new();
        for (index, finding) in findings.iter().enumerate() {
            if !finding.paths().all(is_visible) {
                continue;
            }

            let key = ProblemKey::of(finding);
            let locks = finding.deadlocked_locks().into_iter();
            deadlocks.extend(locks.map(|lock| (lock, key.clone())));
            stalled.extend(stalled_subtrees(revision, finding).map(|top| (top, key.clone())));
            by_key.entry(key).or_default().push(index);
        }

        for indexes in by_key.values_mut() {
            indexes.sort_by_key(|index| precedence(&findings[*index]));

            // A long hold explains the wait even while it is less severe.
            let role = |index: &usize| findings[*index].profile().role;
            if role(&indexes[0]) == FindingRole::Wait {
                let mut roles = indexes.iter().map(role);
                let hold = roles.position(|role| role == FindingRole::Hold);
                indexes[..=hold.unwrap_or(0)].rotate_right(1);
            }
        }

        Self {
            revision,
            findings,
            same_process: same_process(revision, findings, &by_key),
            by_key,
            deadlocks,
            stalled,
        }
    }

    /// Whether a finding is too minor to be a problem by itself, such as an info at an election that has a leader.
    fn is_harmless(&self, index: usize) -> bool {
        let finding = &self.findings[index];
        let is_election = |path: &ZnodePath| {
            let lock = self.revision.lock(path);
            lock.is_some_and(|lock| self.revision.is_election(path, lock))
        };

        is_routine(finding)
            || finding.severity == Severity::Info && finding.about.path().is_some_and(is_election)
    }

    /// The other problem that explains the main finding of a lock: its deadlock, or the last problem in the chain of waiting holders. For
    /// the queue of an application, the missing leader that would work it off.
    fn root_of(&self, finding: &Finding) -> Option<ProblemKey> {
        /// A longer chain may be a cycle that is no deadlock, or not yet.
        const MAX_CHAIN: usize = 64;

        if let FindingScope::Directory(_) = &finding.about {
            return self.same_process.get(&ProblemKey::of(finding)).cloned();
        }
        if let FindingScope::Queue(queue) = &finding.about {
            let (_, cause) = self.stalled.iter().find(|(top, _)| queue.is_within(top))?;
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
                _ if self.deadlocks.contains_key(lock) => {}
                Some(main) if HarmLevel::at_severity(main, severity) < HarmLevel::Warn => {}
                // A standby there may hold a lock here and hang by itself.
                Some(main) if is_wait(main) && is_unsure(lock) && !is_unsure(start) => {}
                Some(main) if is_wait(main) => root = Some(key),
                Some(_) => return Some(key),
                None => {}
            }
        }

        None
    }

    /// A lock for which the holders of a lock wait. A candidate in an election is not blocked.
    fn awaited_lock(&self, lock: &ZnodePath) -> Option<&'a ZnodePath> {
        let revision = self.revision;
        let blocks = |other: &ZnodePath| {
            let lock = revision.lock(other);
            lock.is_some_and(|lock| changes_hands(revision, other, lock))
        };
        revision.waits().awaited_by_holders(lock, blocks)
    }
}

/// Groups the findings about the ensemble. Those of one server have one cause, and a lost server explains the risk to the quorum.
pub fn ensemble_causes(mut findings: Vec<Finding>) -> Vec<Cause> {
    let is_lost = |finding: &Finding| finding.profile().role == FindingRole::LostServer;
    findings.sort_by_key(|finding| (!is_lost(finding), Reverse(finding.severity)));

    let mut causes: Vec<Cause> = Vec::new();
    for finding in findings {
        let key = ProblemKey::of(&finding);
        let is_risk = finding.profile().role == FindingRole::FollowsLostServer;
        let explains =
            |cause: &&mut Cause| cause.key() == key || is_risk && is_lost(&cause.finding);

        match causes.iter_mut().find(explains) {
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

fn same_process(
    revision: &Revision,
    findings: &[Finding],
    by_key: &BTreeMap<ProblemKey, Vec<usize>>,
) -> BTreeMap<ProblemKey, ProblemKey> {
    let symptoms = revision
        .observations
        .symptoms
        .iter()
        .map(|observed| &observed.symptom);
    let processes = symptoms.filter_map(|symptom| {
        Some((
            &symptom.about,
            (symptom.application, symptom.missing_process()?),
        ))
    });
    let processes: BTreeMap<_, _> = processes.collect();

    let mut firsts = BTreeMap::new();
    let mut others = BTreeMap::new();
    for (key, indexes) in by_key {
        let finding = &findings[indexes[0]];
        if finding.profile().role != FindingRole::MissingProcess {
            continue;
        }
        let Some(process) = finding.about.path().and_then(|path| processes.get(path)) else {
            continue;
        };

        let first = *firsts.entry(process).or_insert(key);
        if first != key {
            others.insert(key.clone(), first.clone());
        }
    }
    others
}

fn stalled_subtrees<'a>(
    revision: &'a Revision,
    finding: &Finding,
) -> impl Iterator<Item = &'a ZnodePath> {
    let lacks_leader = finding.profile().role == FindingRole::MissingLeader;

    let observed = revision
        .observations
        .symptoms
        .iter()
        .take_while(move |_| lacks_leader);
    observed
        .filter(|observed| finding.about.path() == Some(&observed.symptom.about))
        .flat_map(|observed| &observed.symptom.stalled)
}

fn subject_paths(finding: &Finding) -> Vec<&ZnodePath> {
    match &finding.about {
        FindingScope::Queue(path) => vec![path],
        _ => finding.locks(),
    }
}

/// Of the findings of one lock or queue, the least is the cause.
fn precedence(finding: &Finding) -> impl Ord + use<> {
    let role = finding.profile().role;
    let is_serious = finding.severity >= Severity::Warn;
    let is_explanation = is_serious && role == FindingRole::ExplainsStall;

    // The holder explains the wait, although a wait becomes critical sooner.
    let is_hold = role == FindingRole::Hold;
    let severity = if is_hold && is_serious {
        Severity::Critical
    } else {
        finding.severity
    };

    (
        !is_explanation,
        is_routine(finding),
        Reverse(severity),
        is_wait(finding),
        !is_hold,
    )
}

/// Whether a finding says that a lock does not move, but not why.
fn is_wait(finding: &Finding) -> bool {
    matches!(
        finding.profile().role,
        FindingRole::Hold | FindingRole::Wait
    )
}

/// Whether every busy lock has such findings now and then. They are no problem by themselves.
fn is_routine(finding: &Finding) -> bool {
    let is_common = is_wait(finding) || finding.profile().role == FindingRole::Routine;
    is_common && finding.severity == Severity::Info
}
