//! The views of the applications that use a cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::fact::RecipeText;
use zooscope_protocol::stream::view::{
    Application, ApplicationDetail, ApplicationList, ApplicationQuery, ApplicationsQuery, Process,
    Usage,
};
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{Finding, SessionId, Timestamp, ZnodePath};

use super::Query;
use super::locks::lock;
use super::queues::{all_queues, queue};
use crate::learn::LockClass;
use crate::recognize::members::{MemberKind, address_in, decode_identity};
use crate::recognize::recipes::Mode;
use crate::revision::Revision;
use crate::saturating_u32;
use crate::state::applications::{Applications, DetectedApplication};

/// The parts of a revision that belong to one application.
#[derive(Default)]
struct Contents<'a> {
    /// The application's sessions, each with the creation time of its oldest znode in the
    /// application.
    sessions: BTreeMap<SessionId, Timestamp>,
    queues: Vec<&'a ZnodePath>,
    /// The application's problems, sorted from worst to mildest.
    problems: Vec<Finding>,
    changes_per_second: f64,
}

impl Query for ApplicationsQuery<'_> {
    type Answer = ApplicationList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let applications = Applications::of(revision);
        let mut contents = contents(revision, &applications);

        let row = |(key, application): (&String, _)| {
            let contents = contents.remove(key.as_str()).unwrap_or_default();
            summary(revision, &applications, key, application, &contents)
        };
        let mut items: Vec<Application> = applications.all.iter().map(row).collect();
        items.sort_by_cached_key(|application| {
            (application.name.is_none(), application.key.to_lowercase())
        });

        let usages = || items.iter().map(|application| application.usage);
        let usage = Usage {
            znodes: usages().map(|usage| usage.znodes).sum(),
            bytes: usages().map(|usage| usage.bytes).sum(),
            changes_per_second: usages().map(|usage| usage.changes_per_second).sum(),
            is_partial: usages().any(|usage| usage.is_partial),
        };

        let text = self.text.to_lowercase();
        items.retain(|application| mentions(application, &text));
        let total = saturating_u32(items.len());
        items.truncate(self.limit);

        ApplicationList {
            total,
            usage,
            items,
        }
    }
}

impl Query for ApplicationQuery<'_> {
    type Answer = Option<ApplicationDetail>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        const MAX_MEMBERS: usize = 3;

        let applications = Applications::of(revision);
        let application = applications.all.get(self.0)?;
        let contents = contents(revision, &applications)
            .remove(self.0)
            .unwrap_or_default();

        let mut members = members(revision, application, &contents);
        members.sort_by_cached_key(Process::label);
        members.truncate(ApplicationDetail::MAX_ROWS);

        let locks = |class| {
            let mut paths =
                applications.first_locks(revision, self.0, class, ApplicationDetail::MAX_ROWS);
            paths.extend(revision.causes().paths().filter(|path| {
                let record = revision.observations.locks.get(path);
                record.is_some_and(|record| LockClass::of(record.status.kind) == class)
                    && applications.owner(path) == Some(self.0)
            }));

            first_rows(revision, &Vec::from_iter(paths))
                .filter_map(|path| lock(revision, path, MAX_MEMBERS))
                .collect()
        };
        let queues =
            first_rows(revision, &contents.queues).filter_map(|path| queue(revision, path));

        let mode = mode(revision, application);
        Some(ApplicationDetail {
            application: summary(revision, &applications, self.0, application, &contents),
            mode: mode.map(|mode| RecipeText::new(mode.summary)),
            protection: application.known.map(|known| known.protection(mode).into()),
            problems: contents
                .problems
                .iter()
                .take(ApplicationDetail::MAX_ROWS)
                .cloned()
                .collect(),
            members,
            elections: locks(LockClass::Election),
            groups: locks(LockClass::Group),
            locks: locks(LockClass::Lock),
            queues: queues.collect(),
        })
    }
}

/// Returns the contents of each application that has any, by the application's key.
fn contents<'a>(
    revision: &'a Revision,
    applications: &'a Applications,
) -> BTreeMap<&'a str, Contents<'a>> {
    const MAX_ZNODES_PER_SESSION: usize = 200;

    let mut all: BTreeMap<&str, Contents<'_>> = BTreeMap::new();
    let mut add = |path: &ZnodePath, change: &dyn Fn(&mut Contents<'a>)| {
        if let Some(key) = applications.owner(path) {
            change(all.entry(key).or_default());
        }
    };

    for session in revision.catalog.ephemerals.sessions() {
        for (created, path) in revision.ephemerals(session).take(MAX_ZNODES_PER_SESSION) {
            add(path, &|contents| {
                contents.sessions.entry(session).or_insert(created);
            });
        }
    }

    for path in all_queues(revision) {
        add(path, &|contents| contents.queues.push(path));
    }

    for group in &revision.causes().groups {
        let cause = &revision.findings().all[group.cause];

        // Several applications may share a root, so the znodes of the evidence are checked before
        // the path of the finding.
        let mut paths = cause.members.iter().chain(cause.paths());
        if let Some(path) = paths.find(|path| applications.owner(path).is_some()) {
            add(path, &|contents| {
                contents.problems.push(Finding {
                    severity: group.severity,
                    ..cause.clone()
                });
            });
        }
    }

    let counts = revision.observations.change_counts.iter();
    for (path, rate) in counts.flat_map(|counts| counts.rates(revision.at)) {
        add(path, &|contents| contents.changes_per_second += rate);
    }
    all
}

fn summary(
    revision: &Revision,
    applications: &Applications,
    key: &str,
    application: &DetectedApplication,
    contents: &Contents<'_>,
) -> Application {
    let has_rate = revision.observations.change_counts.is_some();
    let rate = (contents.changes_per_second * 100.0).round() / 100.0;

    let member_count = match application.name {
        Some(_) => members(revision, application, contents).len(),
        None => contents.sessions.len(),
    };

    // Two elections are enough to tell whether there is exactly one.
    let elections = applications.first_locks(revision, key, LockClass::Election, 2);

    Application {
        key: key.to_owned(),
        name: application.name.map(str::to_owned),
        leader: leader(revision, application, &Vec::from_iter(elections)),
        is_leader_unchecked: application
            .known
            .is_some_and(|known| known.unchecked_leader.is_some()),
        members: saturating_u32(member_count),
        elections: applications.lock_count(revision, key, LockClass::Election),
        locks: applications.lock_count(revision, key, LockClass::Lock),
        queues: saturating_u32(contents.queues.len()),
        usage: Usage {
            znodes: application.znodes,
            bytes: application.bytes,
            changes_per_second: has_rate.then_some(rate),
            is_partial: application.left_out > 0,
        },
        problems: saturating_u32(contents.problems.len()),
        severity: contents.problems.iter().map(|cause| cause.severity).max(),
        root: application.root(),
    }
}

/// Returns the processes of an application. One process of a known application may have several
/// sessions: a Dubbo provider has one for each registry, and Storm's Nimbus has an extra one that
/// reveals only its host name.
fn members(
    revision: &Revision,
    application: &DetectedApplication,
    contents: &Contents<'_>,
) -> Vec<Process> {
    let sessions = contents.sessions.iter();
    let mut members: Vec<Process> = sessions
        .map(|(session, since)| process(revision, *session, *since))
        .collect();
    if application.name.is_none() {
        return members;
    }

    let mut addresses = BTreeSet::new();
    members.retain(|process| {
        let address = process
            .name
            .as_ref()
            .and_then(|name| address_in(name.as_bytes()));
        address.is_none_or(|address| addresses.insert(address.to_owned()))
    });

    // Also drop a member that is named only after the host of another member's address. Hosts that
    // are IP addresses do not count: any client without a name writes its IP address, so one such
    // address may stand for several processes.
    let hosts = addresses.iter().map(|address| host_of(address));
    let hosts: BTreeSet<&str> = hosts
        .filter(|host| host.parse::<IpAddr>().is_err())
        .collect();
    members.retain(|process| {
        process
            .name
            .as_deref()
            .is_none_or(|name| !hosts.contains(name))
    });
    members
}

/// Returns the leader of an application. `elections` lists the application's first few elections.
fn leader(
    revision: &Revision,
    application: &DetectedApplication,
    elections: &[&ZnodePath],
) -> Option<Process> {
    let root = if application.roots.len() == 1 {
        application.roots.first()
    } else {
        None
    };
    let of_role = application
        .known
        .zip(root)
        .and_then(|(known, root)| known.leader_znodes(&revision.tree, root));

    // A known application says which znodes show its leader. Any other application has a leader
    // only if it has exactly one election.
    let znode = match (of_role, elections) {
        (Some(znodes), _) => znodes.into_iter().next()?,
        (None, [only]) => (*only).clone(),
        (None, _) => return None,
    };

    let election = revision.lock(&znode).map(|_| znode.clone());
    let election = election.or_else(|| Some(revision.lock_of(&znode)?.0));
    let is_blocked = |election: &ZnodePath| {
        let mut symptoms = revision.observations.symptoms_at(election);
        symptoms.any(|observed| observed.symptom.blocks_takeover(&revision.tree))
    };
    let znode = match election {
        Some(election) if is_blocked(&election) => return None,
        Some(election) => lock(revision, &election, 1)?.holders.pop()?.path,
        None => znode,
    };

    let record = revision.tree.get(&znode)?;
    let stat = record.stat();
    if mode(revision, application).is_some_and(|mode| mode.has_leader) {
        return Some(Process {
            session: None,
            name: Some(decode_identity(
                MemberKind::Ephemeral,
                znode.name(),
                record.data(),
            )?),
            client: None,
            since: stat.ctime,
        });
    }

    Some(process(revision, stat.owner()?, stat.ctime))
}

fn mode(revision: &Revision, application: &DetectedApplication) -> Option<&'static Mode> {
    let root = application.roots.first()?;
    application
        .known?
        .mode(&revision.full().tree, root, revision.at)
}

fn process(revision: &Revision, session: SessionId, since: Timestamp) -> Process {
    Process {
        session: Some(session),
        name: revision.session_name(session),
        client: revision
            .session_report
            .client_address(session)
            .map(str::to_owned),
        since,
    }
}

/// Returns as many paths as a table shows, those with the worst problems first.
fn first_rows<'a>(
    revision: &Revision,
    paths: &[&'a ZnodePath],
) -> impl Iterator<Item = &'a ZnodePath> + use<'a> {
    let mut paths = paths.to_vec();
    paths.sort_by_cached_key(|path| (Reverse(revision.causes().level(path)), *path));
    paths.into_iter().take(ApplicationDetail::MAX_ROWS)
}

/// Whether an application matches a text filter. `text` must be in lower case.
fn mentions(application: &Application, text: &str) -> bool {
    let leader = application.leader.as_ref().map(Process::label);
    let texts = [application.title(), application.root.as_str()];
    texts
        .into_iter()
        .chain(leader.as_deref())
        .any(|own| own.to_lowercase().contains(text))
}
