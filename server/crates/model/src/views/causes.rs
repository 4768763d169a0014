//! The views of a revision's problems: each cause with its clients and its fixes.

use zooscope_protocol::Severity;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::finding::{FindingRole, FixKind};
use zooscope_protocol::history::problem::{
    Blocker, Cause, CausesQuery, Caveats, CaveatsQuery, Fix, ProblemClient, ProblemItem, ProblemKey,
};
use zooscope_protocol::tree::queue::MessageCount;
use zooscope_protocol::{
    Action, Bytes, Finding, FindingCode, FindingScope, Member, Target, ZnodePath,
};

use super::{Query, deadlocks, lock_member};
use crate::judge::findings::{item_fix, parking_fix};
use crate::judge::holds::JudgedLock;
use crate::learn::released_holders::ReleasedHolder;
use crate::plan::{assess, fixes, target};
use crate::recognize::queue_items::item_data;
use crate::revision::{Group, Revision};

const MAX_HOLDERS: usize = 8;

impl Query for CausesQuery {
    type Answer = Vec<Cause>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        /// The maximum number of fixes that are offered. Each one costs a complete plan.
        const MAX_FIXES: usize = 200;

        let mut causes = causes(revision);
        for cause in causes.iter_mut().take(MAX_FIXES) {
            cause.fix = fix(revision, &cause.finding);
        }
        causes
    }
}

impl Query for CaveatsQuery {
    type Answer = Caveats;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let observations = &revision.observations;
        let watched_ms = observations
            .first_live
            .map_or(0, |start| start.millis_until(self.now));

        Caveats {
            watches_unknown: observations
                .are_watches_hidden
                .unwrap_or(self.needs_whitelist),
            just_started: watched_ms / 1_000 < revision.thresholds.held.warn,
        }
    }
}

/// All causes without their fixes, the worst first. The first 1,000 have their clients, blockers
/// and items.
pub fn causes(revision: &Revision) -> Vec<Cause> {
    const MAX_WITH_CLIENTS: usize = 1_000;

    let findings = &revision.findings().all;
    let describe = |group: &Group| {
        let symptoms = group.symptoms.iter().take(Cause::MAX_SYMPTOMS);
        Cause {
            finding: Finding {
                severity: group.severity,
                ..findings[group.cause].clone()
            },
            symptoms: symptoms.map(|index| findings[*index].clone()).collect(),
            harm: group.harm,
            clients: Vec::new(),
            fix: None,
            blockers: Vec::new(),
            item: None,
            possible_elections: possible_elections(revision, &findings[group.cause]),
            queue_state: None,
        }
    };

    let mut causes: Vec<Cause> = revision.causes().groups.iter().map(describe).collect();
    for cause in causes.iter_mut().take(MAX_WITH_CLIENTS) {
        cause.clients = clients(revision, cause);
        cause.blockers = blockers(revision, cause);
        let consumers = stuck_consumers(revision, cause);
        cause.blockers.extend(consumers);
        cause.item = poison_item(revision, cause);
        if let FindingScope::Queue(path) = &cause.finding.about {
            cause.queue_state = super::queue(revision, path).and_then(|queue| queue.state);
        }

        let blockers = cause.blockers.iter_mut().map(|blocker| &mut blocker.client);
        for client in cause.clients.iter_mut().chain(blockers) {
            add_withdrawn_location(revision, client);
        }
    }
    causes
}

/// Adds the client's location if it was withdrawn, because later evidence contradicted the name
/// that it gave the client. An incident keeps a client's name when the name merely becomes unknown,
/// so it needs this explicit sign that the name was wrong.
fn add_withdrawn_location(revision: &Revision, client: &mut ProblemClient) {
    let names = revision.visible_names();
    let session = client.session;
    if let Some(location) = session.and_then(|session| names.withdrawn_location(session)) {
        client.location = Some(Box::new(location.clone()));
    }
}

/// Returns the clients that are involved in a problem: the holders of the locks that cause it, the
/// waiters of all locks that it affects, and the owners of the other znodes in its evidence.
fn clients(revision: &Revision, cause: &Cause) -> Vec<ProblemClient> {
    let contenders = |path: &ZnodePath, is_waiter: bool| {
        let found = revision.lock(path).zip(revision.full().directory(path));
        let mut members = match found {
            Some(_) if is_waiter && revision.observations.may_be_shared(path) => {
                revision.full().proven_waiters(path)
            }
            Some((lock, directory)) if is_waiter => {
                lock.rule.waiters(&directory, Cause::MAX_CLIENTS)
            }
            Some((lock, directory)) => lock.rule.holders(&directory, MAX_HOLDERS),
            None => Vec::new(),
        };

        // One directory may contain several locks: the name before the sequence number then says
        // which resource a contender wants. If the finding is about a long hold there, keep only
        // the contenders for the holder's resource.
        if let Some(((lock, _), holder)) =
            found.zip(cause.finding.long_hold().and(cause.finding.members.first()))
            && holder.is_within(path)
        {
            members.retain(|member| lock.rule.resource(&member.path) == lock.rule.resource(holder));
        }

        let members = revision.visible_members(members).into_iter();
        members.map(move |member| contender(member, is_waiter))
    };

    let holders = cause.finding.locks().into_iter();
    let holders = holders.flat_map(|lock| contenders(lock, false));
    let waiters = cause.findings().flat_map(Finding::locks);
    let waiters = waiters.flat_map(|lock| contenders(lock, true).chain(watchers(revision, lock)));
    let evidence = cause.finding.members.iter();
    let owners = evidence.filter_map(|path| owner(revision, path));

    let is_evidence = |znode: &ZnodePath| {
        cause
            .findings()
            .any(|finding| finding.members.contains(znode))
    };
    let released = revision.released_holders.iter();
    let released = released
        .filter(|holder| is_evidence(&holder.znode))
        .map(|holder| released_client(revision, holder));

    let mut clients: Vec<ProblemClient> = Vec::new();
    for client in released.chain(holders).chain(waiters).chain(owners) {
        if !clients.iter().any(|known| known.is_same(&client)) {
            clients.push(client);
        }
        if clients.len() == Cause::MAX_CLIENTS {
            break;
        }
    }
    clients
}

/// Returns the blockers of a problem: the holders in a deadlock, or the holder of a stuck lock. A
/// lock that keeps changing hands has no blocker.
fn blockers(revision: &Revision, cause: &Cause) -> Vec<Blocker> {
    let is_deadlock = !cause.finding.deadlocked_locks().is_empty();

    let blocker = |path: &ZnodePath| {
        let state = revision.full();
        let (tenure, _) = *revision.blockers(path).first()?;
        let holder = lock_member(revision, path, &tenure.holder)?;

        let since = tenure.since;
        let start = HoldStart::of_first(revision.lock(path)?.kind, tenure.seen, holder.has_stat());
        let blocked = match holder.session {
            Some(session) if is_deadlock => revision.waits().blocked_by_session(session),
            _ => revision.blocked_by_lock(path),
        };

        Some(Blocker {
            czxid: holder.czxid,
            client: contender(holder, false),
            lock: path.clone(),
            since,
            start,
            until: state.at,
            end: None,
            blocked,
        })
    };

    let key = cause.key();
    let mut locks = cause.finding.locks();
    locks.retain(|lock| {
        is_deadlock || cause.finding.has_holders() && key == ProblemKey::of_lock(lock)
    });
    locks
        .into_iter()
        .take(MAX_HOLDERS)
        .filter_map(blocker)
        .collect()
}

fn stuck_consumers(revision: &Revision, cause: &Cause) -> Vec<Blocker> {
    let blocker = |finding: &Finding| {
        let [item, claim, ..] = finding.members.as_slice() else {
            return None;
        };
        let consumer = revision.visible_consumer(claim)?;
        let start = if consumer.has_stat() {
            HoldStart::Acquired
        } else {
            HoldStart::Found
        };

        Some(Blocker {
            czxid: consumer.czxid,
            since: consumer.created,
            client: contender(consumer, false),
            lock: item.clone(),
            start,
            until: revision.at,
            end: None,
            blocked: 0,
        })
    };

    let stuck = cause
        .findings()
        .filter(|finding| finding.code() == FindingCode::TakenLong);
    stuck.take(MAX_HOLDERS).filter_map(blocker).collect()
}

fn poison_item(revision: &Revision, cause: &Cause) -> Option<ProblemItem> {
    let state = revision.full();
    let finding = cause
        .findings()
        .find(|finding| finding.code() == FindingCode::PoisonLoop)?;
    let queue = finding.about.path()?;
    let znode = finding.members.first()?;

    let (data, is_whole) = if let Some(item) = state.tree.get(znode) {
        (item.readable().then(|| item.data())?, item.has_whole_data())
    } else {
        // An item that keeps coming back may have no znode while a consumer has it, so look it up
        // among the observed returning items.
        let items = state.observations.returning_items(queue)?;
        let mut items = items.returning(state.thresholds.returns, state.at);
        let item = items.find(|item| &*item.znode.name == znode.name())?;
        (item.data.as_deref()?, true)
    };

    // If the item contains several messages, only the first is shown.
    let is_whole = is_whole && MessageCount::of(data, data.len()).is_none();
    let data = item_data(state.queue(queue)?.item_kind, data);

    Some(ProblemItem {
        znode: znode.clone(),
        data: Some(Bytes(
            data[..data.len().min(ProblemItem::MAX_BYTES)].to_vec(),
        )),
        truncated: !is_whole || data.len() > ProblemItem::MAX_BYTES,
    })
}

fn contender(member: Member, is_waiter: bool) -> ProblemClient {
    ProblemClient {
        znode: member.path,
        session: member.session,
        name: member.identity,
        name_sources: member.name_sources,
        address: member.client,
        location: member.location,
        is_waiter,
    }
}

/// Returns the clients that wait for a single-znode lock.
fn watchers<'a>(
    revision: &'a Revision,
    lock: &'a ZnodePath,
) -> impl Iterator<Item = ProblemClient> + 'a {
    let sessions = revision.visible_watchers(lock).into_iter();
    sessions.map(move |session| {
        let name = revision.visible_names().of_watcher(lock, session);
        let sources = name.as_ref().map(|name| name.sources_beside(lock));
        let address = revision.session_report.client_address(session);

        ProblemClient {
            znode: lock.clone(),
            session: Some(session),
            name: name.map(|name| name.text),
            name_sources: sources.unwrap_or_default(),
            address: address.map(str::to_owned),
            location: None,
            is_waiter: true,
        }
    })
}

fn released_client(revision: &Revision, holder: &ReleasedHolder) -> ProblemClient {
    // If the holder's znode is masked, its name has been removed, and its location must not be
    // shown either.
    let location = revision.visible_names().location(holder.session);
    let location = location.filter(|_| holder.name.is_some());

    ProblemClient {
        znode: holder.znode.clone(),
        session: Some(holder.session),
        name: holder.name.clone(),
        name_sources: holder.name_sources.clone(),
        address: holder.address.clone(),
        location: location.cloned().map(Box::new),
        is_waiter: false,
    }
}

fn owner(revision: &Revision, path: &ZnodePath) -> Option<ProblemClient> {
    if let Some(consumer) = revision.visible_consumer(path) {
        return Some(contender(consumer, false));
    }

    let session = revision.tree.get(path)?.stat().owner()?;
    let address = revision.session_report.client_address(session);
    let name = revision.visible_names().of_session(session);
    let sources = name.as_ref().map(|name| name.sources_beside(path));
    let location = revision.visible_names().location(session);

    Some(ProblemClient {
        znode: path.clone(),
        session: Some(session),
        name: name.map(|name| name.text),
        name_sources: sources.unwrap_or_default(),
        address: address.map(str::to_owned),
        location: location.cloned().map(Box::new),
        is_waiter: false,
    })
}

/// Returns the locks of a finding that may really be elections, in which case the finding would not
/// apply.
fn possible_elections(revision: &Revision, finding: &Finding) -> Vec<ZnodePath> {
    const MAX_LOCKS: usize = 8;

    let is_about_waits = matches!(
        finding.profile().role,
        FindingRole::Deadlock | FindingRole::Hold | FindingRole::Wait
    );
    let locks = finding.locks().into_iter();
    let unsure = locks.filter(|lock| is_about_waits && revision.may_be_election(lock));
    unsure.take(MAX_LOCKS).cloned().collect()
}

fn fix(revision: &Revision, finding: &Finding) -> Option<Fix> {
    match &finding.about {
        FindingScope::Lock(path) => lock_fix(revision, path, finding),
        FindingScope::Queue(path) => queue_fix(revision, path, finding),
        FindingScope::Sessions(_) => {
            let victims = deadlocks(revision).into_iter();
            let mut victims = victims.filter_map(|deadlock| deadlock.victim);
            let victim = victims.find(|victim| finding.members.contains(&victim.member))?;
            release(revision, &victim.lock, &victim.member)
        }
        FindingScope::Directory(path) if finding.profile().fix == Some(FixKind::Dismiss) => {
            Some(new_fix(FixKind::Dismiss, path, None))
        }
        _ => None,
    }
}

fn lock_fix(revision: &Revision, path: &ZnodePath, finding: &Finding) -> Option<Fix> {
    let state = revision.full();
    let mut blockages = fixes(state, path).into_iter().map(|(target, _)| target);
    let blockage = blockages.find(|target| assess(state, &Action::Fix(target.clone())).is_ok());
    if blockage.is_some() {
        return Some(new_fix(FixKind::Fix, path, blockage));
    }

    match finding.profile().fix? {
        FixKind::Release if !is_release_advisable(state, path, finding) => None,
        FixKind::Release => release(revision, path, finding.members.first()?),
        FixKind::Fix
        | FixKind::DeadLetter
        | FixKind::GiveBack
        | FixKind::Dismiss
        | FixKind::Park => None,
    }
}

/// Whether to recommend a release. It is not recommended if the hold is ordinary, the holder may be
/// a leader, or the lock is only a guess.
fn is_release_advisable(state: &Revision, path: &ZnodePath, finding: &Finding) -> bool {
    let is_within_limit = finding.severity == Severity::Info
        && state.declarations().limit(path, Limit::Hold).is_some();
    let may_be_healthy = finding.long_hold().is_some_and(|hold| {
        is_within_limit || hold.ordinary_ms.is_some() || state.may_be_election(path)
    });
    !may_be_healthy
        && JudgedLock::at(state, path)
            .and_then(JudgedLock::doubt)
            .is_none()
}

fn release(revision: &Revision, lock: &ZnodePath, holder: &ZnodePath) -> Option<Fix> {
    revision
        .full()
        .lock(lock)
        .filter(|lock| lock.is_release_known())?;
    let holder = target(holder.clone(), revision.tree.get(holder)?);
    assess(revision.full(), &Action::Release(holder.clone())).ok()?;
    Some(new_fix(FixKind::Release, lock, Some(holder)))
}

fn queue_fix(revision: &Revision, path: &ZnodePath, finding: &Finding) -> Option<Fix> {
    let state = revision.full();
    let member = finding.members.first()?;

    match finding.profile().fix? {
        // The count would reveal how many items are hidden.
        FixKind::Park if revision.hidden_children(member) > 0 => None,
        FixKind::Park => parking_fix(state, path),
        kind => item_fix(state, path, member, kind),
    }
}

fn new_fix(kind: FixKind, path: &ZnodePath, target: Option<Target>) -> Fix {
    Fix {
        kind,
        path: path.clone(),
        target,
        force: false,
        count: None,
    }
}
