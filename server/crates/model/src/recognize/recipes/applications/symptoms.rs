//! Faults of applications as one tree shows them. A symptom becomes a finding when it lasts.

use std::sync::Arc;

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};

use super::{ApplicationRoots, Fault, KnownApplication, Leadership, Publication, pattern};
use crate::recognize::members::{MemberIndexes, MemberKind, address_in, decode_identity};
use crate::saturating_u32;
use crate::tree::{Tree, Znode};

#[derive(Debug, Clone)]
pub(crate) struct Symptom {
    pub(crate) application: &'static str,
    /// The directory that has the fault.
    pub(crate) about: ZnodePath,
    /// The znode that shows it.
    pub(crate) evidence: ZnodePath,
    pub(crate) kind: SymptomKind,
    /// The number of znodes like the evidence. The symptom lasts when it changes.
    pub(crate) count: u32,
    /// The application's name for the evidence, if that is not the name of its znode. For a backlog or a service, who should do
    /// the work. For another leader, its address. For a failed member, its state.
    pub(crate) name: Option<String>,
    /// What to do.
    pub(crate) fix: Guidance,
    /// The pieces of a backlog, the oldest first. A long one may lack some.
    pub(crate) work: Arc<[ZnodePath]>,
    /// The subtrees whose queues stand still because of it.
    pub(crate) stalled: Vec<ZnodePath>,
    /// Identifies the process that causes it, and is never shown. The symptoms of one process are one problem.
    pub(crate) process: Option<String>,
    /// The last write of a process that seems to be silent. The console's clock may be ahead, so the next write restarts the symptom.
    pub(crate) heartbeat: Option<Zxid>,
    /// The last transaction that may have caused it, so it has lasted at least since then. `None` if the tree does not tell.
    pub(crate) unchanged_since: Option<Zxid>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SymptomKind {
    /// The evidence is a live member.
    NoLeader {
        role: &'static str,
        grace_seconds: u64,
    },
    /// The evidence is a znode in which this session has published itself as the leader, although it is not the first candidate.
    OtherLeader {
        role: &'static str,
        session: SessionId,
    },
    /// The holder of the election is not the only leader. The evidence is a znode that the other one has written since.
    SecondLeader { role: &'static str },
    /// The evidence is the persistent znode in which the previous leader has published itself, in the transaction `published`.
    FailedTakeover { role: &'static str, published: Zxid },
    /// The evidence is the znode in which the member reports its failure. Its data contains `retrying` during each attempt to recover.
    FailedMember {
        member: String,
        is_leader: bool,
        retrying: &'static str,
    },
    /// The evidence is the first item that the host has not finished.
    BlockedQueue {
        host: String,
        since: Timestamp,
        is_running: bool,
        waiting: u32,
    },
    /// Registrations that should be ephemeral are persistent. The evidence is the first.
    PersistentMembers,
    /// A member is registered, but its ephemeral znode is missing.
    InactiveMember,
    /// The evidence is the oldest piece of work. If it `is_ordered`, other pieces leave while that one is stuck.
    Backlog {
        unit: &'static str,
        is_ordered: bool,
    },
    /// The evidence is a shard.
    DeadMemberHasWork { member: String },
    /// The evidence is the shard that still runs. The next run is due within `period_seconds`.
    JobBlocked { member: String, period_seconds: u64 },
    /// The evidence is a consumer.
    NoProvider,
    /// The evidence is the first part.
    PartWithoutLeader { unit: &'static str },
}

impl Symptom {
    /// Whether the first candidate of the election does not lead, because another process is still published.
    pub(crate) fn blocks_takeover(&self, tree: &Tree) -> bool {
        match self.kind {
            SymptomKind::OtherLeader { .. } => true,
            SymptomKind::FailedTakeover { published, .. } => tree
                .get(&self.evidence)
                .is_some_and(|znode| znode.stat().mzxid == published),
            _ => false,
        }
    }

    /// Whether it may go on although the ticks have not found it for a while.
    pub(crate) fn may_return(&self, tree: &Tree, pause_ms: u64) -> bool {
        /// Two leaders keep replacing each other's znodes, and a candidate that cannot take over leaves between its attempts.
        const MAX_TAKEOVER_PAUSE_MS: u64 = 10_000;
        /// Patroni notices that an attempt has failed in its next loop, by default after 10 seconds.
        const MAX_RETRY_MS: u64 = 60_000;

        if let SymptomKind::FailedMember { retrying, .. } = self.kind {
            let znode = tree.get(&self.evidence);
            return pause_ms < MAX_RETRY_MS
                && znode.is_some_and(|znode| znode.data_contains(retrying));
        }
        pause_ms < MAX_TAKEOVER_PAUSE_MS && self.blocks_takeover(tree)
    }

    /// Whether a backlog or a silent process has made progress.
    pub(crate) fn has_moved_since(&self, earlier: &Self) -> bool {
        let SymptomKind::Backlog { is_ordered, .. } = self.kind else {
            return self.heartbeat != earlier.heartbeat;
        };
        self.evidence != earlier.evidence || !is_ordered && self.count < earlier.count
    }
}

/// One root of an application.
pub(super) struct ApplicationRoot<'a> {
    pub(super) tree: &'a Tree,
    pub(super) path: &'a ZnodePath,
    pub(super) znode: &'a Znode,
    pub(super) at: Timestamp,
    application: &'static KnownApplication,
}

/// Linear in the number of roots and of their elections. `leader_session` gives the owner of the first candidate of an election.
pub(crate) fn symptoms(
    tree: &Tree,
    applications: &ApplicationRoots,
    member_indexes: &MemberIndexes,
    at: Timestamp,
    leader_session: impl Fn(&ZnodePath) -> Option<SessionId> + Copy,
) -> Vec<Symptom> {
    let top = ZnodePath::root();
    let mut found = Vec::new();
    for (path, application) in applications.within(&top) {
        let Some(znode) = tree.get(path) else {
            continue;
        };
        let root = ApplicationRoot {
            tree,
            path,
            znode,
            at,
            application,
        };
        let first_of_root = found.len();

        for leadership in application.leaderships {
            root.missing_leaders(leadership, &mut found);
        }
        for publication in application.publications {
            root.other_leaders(publication, leader_session, &mut found);
        }
        for registry in application.registries {
            root.persistent_members(registry, member_indexes, &mut found);
        }
        for check in application.checks {
            check(&root, &mut found);
        }

        let fix = application.mode(tree, path, at).map(|mode| mode.fix);
        if let Some(fix @ Guidance::UnknownMode { .. }) = fix {
            for symptom in found.iter_mut().skip(first_of_root) {
                symptom.fix = fix;
            }
        }
    }
    found
}

impl<'a> ApplicationRoot<'a> {
    pub(super) fn find(&self, pattern: &str) -> Vec<(ZnodePath, &'a Znode)> {
        pattern::find(self.path, self.znode, pattern)
    }

    /// Whether a znode at one of these patterns could be left out. A check must not take it for absent.
    pub(super) fn leaves_out(&self, patterns: &[&str]) -> bool {
        let is_left_out = |pattern: &&str| pattern::is_left_out(self.znode, pattern);
        patterns.iter().any(is_left_out)
    }

    pub(super) fn symptom(
        &self,
        about: ZnodePath,
        evidence: ZnodePath,
        kind: SymptomKind,
        fault: &Fault,
    ) -> Symptom {
        debug_assert!(
            self.application.faults.contains(&fault),
            "the table of software lacks: {}",
            fault.name
        );
        self.symptom_with_fix(about, evidence, kind, fault.fix)
    }

    fn symptom_with_fix(
        &self,
        about: ZnodePath,
        evidence: ZnodePath,
        kind: SymptomKind,
        fix: Guidance,
    ) -> Symptom {
        Symptom {
            application: self.application.name,
            about,
            evidence,
            kind,
            count: 1,
            name: None,
            fix,
            work: Arc::default(),
            stalled: Vec::new(),
            process: None,
            heartbeat: None,
            unchanged_since: None,
        }
    }

    /// The symptom of the work below `directory`, with the oldest piece as its evidence. `None` without work.
    pub(super) fn backlog(
        &self,
        directory: ZnodePath,
        mut work: Vec<(ZnodePath, &Znode)>,
        kind: SymptomKind,
        fault: &Fault,
    ) -> Option<Symptom> {
        work.sort_by_key(|(_, znode)| znode.stat().czxid);
        let work: Arc<[ZnodePath]> = work.into_iter().map(|(path, _)| path).collect();
        let oldest = work.first()?.clone();

        Some(Symptom {
            count: saturating_u32(work.len()),
            work,
            unchanged_since: self.tree.get(&directory).and_then(Znode::last_change_below),
            ..self.symptom(directory, oldest, kind, fault)
        })
    }

    /// The last transaction that may have changed what exists at these patterns.
    pub(super) fn last_change(&self, patterns: &[&str]) -> Option<Zxid> {
        pattern::last_change(self.znode, patterns)
    }

    /// The paths that exist at these patterns.
    pub(super) fn paths(&self, patterns: &[&str]) -> Vec<ZnodePath> {
        pattern::paths(self.tree, self.path, patterns)
    }

    fn missing_leaders(&self, leadership: &Leadership, found: &mut Vec<Symptom>) {
        let &Leadership {
            role,
            groups,
            grace_seconds,
            fix,
            ..
        } = leadership;

        if self.leaves_out(leadership.switches) {
            return;
        }

        for (group, znode) in self.find(groups) {
            let leaders = leadership.leader.iter();
            let leaders: Vec<String> = leaders
                .map(|leader| self.fill_in(leader, groups, &group))
                .collect();
            let is_absent = |leader: &String| pattern::is_absent(self.znode, leader);
            if !leaders.iter().all(is_absent) || (leadership.is_suspended)(self) {
                continue;
            }

            let patterns = leadership.members.iter();
            let mut members = patterns.flat_map(|members| pattern::find(&group, znode, members));
            if let Some((member, registration)) = members.find(|(_, member)| member.is_ephemeral())
            {
                let kind = SymptomKind::NoLeader {
                    role,
                    grace_seconds,
                };
                let mut causes: Vec<&str> = leaders.iter().map(String::as_str).collect();
                causes.extend(leadership.switches);
                let changed = self.last_change(&causes);

                found.push(Symptom {
                    stalled: self.paths(leadership.queues),
                    unchanged_since: changed.map(|zxid| zxid.max(registration.stat().czxid)),
                    // If this member has failed, that explains why it does not lead.
                    process: Some(member.to_string()),
                    ..self.symptom_with_fix(group.clone(), member, kind, fix)
                });
            }
        }
    }

    fn other_leaders(
        &self,
        publication: &Publication,
        leader_session: impl Fn(&ZnodePath) -> Option<SessionId>,
        found: &mut Vec<Symptom>,
    ) {
        let &Publication { role, fix, .. } = publication;

        for (election, znode) in self.find(publication.election) {
            if znode.is_ephemeral() {
                found.extend(self.failed_takeover(publication, election, znode));
                continue;
            }

            let first_session = leader_session(&election);
            if first_session.is_none() && (znode.child_count() > 0 || !znode.shows_children()) {
                continue;
            }

            let pattern = self.fill_in(publication.published, publication.election, &election);
            let other = self
                .find(&pattern)
                .into_iter()
                .find_map(|(path, published)| {
                    let session = published.stat().owner()?;
                    (Some(session) != first_session).then_some((path, session, published))
                });

            if let Some((path, session, published)) = other {
                let kind = SymptomKind::OtherLeader { role, session };
                let name = address_in(published.data()).map(str::to_owned);
                let changed = znode.last_child_change();
                found.push(Symptom {
                    name,
                    // Each role has its own consequence and its own fix.
                    process: Some(format!("{role} {session}")),
                    unchanged_since: changed.map(|zxid| zxid.max(published.stat().czxid)),
                    ..self.symptom_with_fix(election, path, kind, fix)
                });
            }
        }
    }

    /// `winner` is the single znode of an election.
    fn failed_takeover(
        &self,
        publication: &Publication,
        election: ZnodePath,
        winner: &Znode,
    ) -> Option<Symptom> {
        let pattern = self.fill_in(publication.published, publication.election, &election);
        let (path, published) = self.find(&pattern).pop()?;
        if !winner.readable() || !published.readable() || published.data() == winner.data() {
            return None;
        }

        let kind = SymptomKind::FailedTakeover {
            role: publication.role,
            published: published.stat().mzxid,
        };
        Some(Symptom {
            name: decode_identity(MemberKind::Ephemeral, path.name(), published.data()),
            unchanged_since: self.last_change(&[publication.election, &pattern]),
            ..self.symptom_with_fix(election, path, kind, publication.fix)
        })
    }

    /// Replaces `$1` and so on by the names that `group` has at the wildcards of `groups`.
    fn fill_in(&self, leader: &str, groups: &str, group: &ZnodePath) -> String {
        let names = group.segments().skip(self.path.depth());
        let wildcards = pattern::segments(groups)
            .zip(names)
            .filter(|(segment, _)| *segment == "*");
        let names: Vec<&str> = wildcards.map(|(_, name)| name).collect();

        let name_at = |segment: &str| {
            let number: usize = segment.strip_prefix('$')?.parse().ok()?;
            names.get(number.checked_sub(1)?).copied()
        };
        let segments = pattern::segments(leader).map(|segment| name_at(segment).unwrap_or(segment));
        segments.collect::<Vec<_>>().join("/")
    }

    fn persistent_members(
        &self,
        registry: &str,
        indexes: &MemberIndexes,
        found: &mut Vec<Symptom>,
    ) {
        for (path, directory) in self.find(registry) {
            // The index spares a healthy registry the scan.
            let ephemeral = indexes
                .get(&path)
                .and_then(|index| index.members(MemberKind::Ephemeral));
            if ephemeral.is_some_and(|members| members.len() == directory.child_count()) {
                continue;
            }

            let mut persistent = directory
                .children()
                .filter(|(_, member)| member.is_persistent());
            let Some((first, znode)) = persistent
                .next()
                .and_then(|(name, znode)| Some((path.child(name).ok()?, znode)))
            else {
                continue;
            };
            let process = decode_identity(MemberKind::Ephemeral, first.name(), znode.data());

            let count = saturating_u32(persistent.count() + 1);
            let fix = self.application.unknown_mode("");
            let symptom = self.symptom_with_fix(path, first, SymptomKind::PersistentMembers, fix);
            found.push(Symptom {
                count,
                process,
                ..symptom
            });
        }
    }
}
