//! The views of the programs that use a cluster.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use zooscope_protocol::redact::Reader;
use zooscope_protocol::view::{
    Process, Program, ProgramDetail, ProgramList, ProgramQuery, ProgramsQuery, Usage,
};
use zooscope_protocol::{Finding, LockKind, SessionId, Timestamp, ZnodePath};

use super::Query;
use super::locks::lock;
use super::processes::process_name;
use super::queues::{all_queues, queue};
use crate::members::address_in;
use crate::programs::{DetectedProgram, Programs};
use crate::revision::Revision;
use crate::saturating_u32;

/// What a revision has in one program.
#[derive(Default)]
struct Contents<'a> {
    /// Each with the creation of its oldest znode here.
    sessions: BTreeMap<SessionId, Timestamp>,
    elections: Vec<&'a ZnodePath>,
    groups: Vec<&'a ZnodePath>,
    locks: Vec<&'a ZnodePath>,
    queues: Vec<&'a ZnodePath>,
    /// The worst first.
    problems: Vec<Finding>,
    changes_per_second: f64,
}

impl Query for ProgramsQuery<'_> {
    type Answer = ProgramList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let programs = Programs::of(revision);
        let mut contents = contents(revision, &programs);

        let row = |(key, program): (&String, _)| {
            let contents = contents.remove(key.as_str()).unwrap_or_default();
            summary(revision, key, program, &contents)
        };
        let mut items: Vec<Program> = programs.all.iter().map(row).collect();
        items.sort_by_cached_key(|program| (program.name.is_none(), program.key.to_lowercase()));

        let usages = || items.iter().map(|program| program.usage);
        let usage = Usage {
            znodes: usages().map(|usage| usage.znodes).sum(),
            bytes: usages().map(|usage| usage.bytes).sum(),
            changes_per_second: usages().map(|usage| usage.changes_per_second).sum(),
        };

        let text = self.text.to_lowercase();
        items.retain(|program| mentions(program, &text));
        let total = saturating_u32(items.len());
        items.truncate(self.limit);

        ProgramList {
            total,
            usage,
            items,
        }
    }
}

impl Query for ProgramQuery<'_> {
    type Answer = Option<ProgramDetail>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        const MAX_MEMBERS: usize = 3;

        let programs = Programs::of(revision);
        let program = programs.all.get(self.0)?;
        let contents = contents(revision, &programs)
            .remove(self.0)
            .unwrap_or_default();

        let mut members = members(revision, program, &contents);
        members.sort_by_cached_key(Process::label);
        members.truncate(ProgramDetail::MAX_ROWS);

        let locks = |paths| {
            first_rows(revision, paths)
                .filter_map(|path| lock(revision, path, MAX_MEMBERS))
                .collect()
        };
        let queues =
            first_rows(revision, &contents.queues).filter_map(|path| queue(revision, path));

        Some(ProgramDetail {
            program: summary(revision, self.0, program, &contents),
            protection: program.system.map(|system| system.protection().into()),
            problems: contents
                .problems
                .iter()
                .take(ProgramDetail::MAX_ROWS)
                .cloned()
                .collect(),
            members,
            elections: locks(&contents.elections),
            groups: locks(&contents.groups),
            locks: locks(&contents.locks),
            queues: queues.collect(),
        })
    }
}

/// By the key of each program that has any.
fn contents<'a>(revision: &'a Revision, programs: &'a Programs) -> BTreeMap<&'a str, Contents<'a>> {
    const MAX_ZNODES_PER_SESSION: usize = 200;

    let mut all: BTreeMap<&str, Contents<'_>> = BTreeMap::new();
    let mut add = |path: &ZnodePath, change: &dyn Fn(&mut Contents<'a>)| {
        if let Some(key) = programs.owner(path) {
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

    for (path, lock) in revision.locks() {
        add(path, &|contents| match revision.kind_of(path, lock).0 {
            LockKind::Election => contents.elections.push(path),
            LockKind::Group => contents.groups.push(path),
            _ => contents.locks.push(path),
        });
    }
    for path in all_queues(revision) {
        add(path, &|contents| contents.queues.push(path));
    }

    for group in &revision.causes().groups {
        let cause = &revision.findings().all[group.cause];

        // A root may be shared by several programs, so the evidence decides first.
        let mut paths = cause.members.iter().chain(cause.paths());
        if let Some(path) = paths.find(|path| programs.owner(path).is_some()) {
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
    key: &str,
    program: &DetectedProgram,
    contents: &Contents<'_>,
) -> Program {
    let has_rate = revision.observations.change_counts.is_some();
    let rate = (contents.changes_per_second * 100.0).round() / 100.0;

    let member_count = match program.name {
        Some(_) => members(revision, program, contents).len(),
        None => contents.sessions.len(),
    };

    Program {
        key: key.to_owned(),
        name: program.name.map(str::to_owned),
        leader: leader(revision, program, contents),
        members: saturating_u32(member_count),
        elections: saturating_u32(contents.elections.len()),
        locks: saturating_u32(contents.locks.len()),
        queues: saturating_u32(contents.queues.len()),
        usage: Usage {
            znodes: program.znodes,
            bytes: program.bytes,
            changes_per_second: has_rate.then_some(rate),
        },
        problems: saturating_u32(contents.problems.len()),
        severity: contents.problems.iter().map(|cause| cause.severity).max(),
        root: program.root(),
    }
}

/// A process of a known program may have several sessions. A provider of Dubbo has one for each registry, and a Nimbus of Storm has
/// one that tells only its host name.
fn members(
    revision: &Revision,
    program: &DetectedProgram,
    contents: &Contents<'_>,
) -> Vec<Process> {
    let sessions = contents.sessions.iter();
    let mut members: Vec<Process> = sessions
        .map(|(session, since)| process(revision, *session, *since))
        .collect();
    if program.name.is_none() {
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

    // Programs without a name write their IP address, so that one may stand for several processes.
    let hosts = addresses
        .iter()
        .filter_map(|address| Some(address.rsplit_once(':')?.0));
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

fn leader(
    revision: &Revision,
    program: &DetectedProgram,
    contents: &Contents<'_>,
) -> Option<Process> {
    let root = program.roots.first().filter(|_| program.roots.len() == 1);
    let of_role = program
        .system
        .zip(root)
        .and_then(|(system, root)| system.leader_znodes(&revision.tree, root));

    let znode = match (of_role, contents.elections.as_slice()) {
        (Some(znodes), _) => znodes.into_iter().next()?,
        (None, [only]) => (*only).clone(),
        (None, _) => return None,
    };

    let election = revision.lock(&znode).map(|_| znode.clone());
    let election = election.or_else(|| Some(revision.lock_of(&znode)?.0));
    let znode = match election {
        Some(election) => lock(revision, &election, 1)?.holders.pop()?.path,
        None => znode,
    };

    let stat = revision.tree.get(&znode)?.stat();
    Some(process(revision, stat.owner()?, stat.ctime))
}

fn process(revision: &Revision, session: SessionId, since: Timestamp) -> Process {
    Process {
        session,
        name: process_name(revision, session),
        client: revision
            .session_report
            .client_address(session)
            .map(str::to_owned),
        since,
    }
}

fn first_rows<'a>(
    revision: &Revision,
    paths: &[&'a ZnodePath],
) -> impl Iterator<Item = &'a ZnodePath> + use<'a> {
    let mut paths = paths.to_vec();
    paths.sort_by_cached_key(|path| (Reverse(revision.causes().level(path)), *path));
    paths.into_iter().take(ProgramDetail::MAX_ROWS)
}

/// `text` is in lower case.
fn mentions(program: &Program, text: &str) -> bool {
    let leader = program.leader.as_ref().map(Process::label);
    let texts = [program.title(), program.root.as_str()];
    texts
        .into_iter()
        .chain(leader.as_deref())
        .any(|own| own.to_lowercase().contains(text))
}
