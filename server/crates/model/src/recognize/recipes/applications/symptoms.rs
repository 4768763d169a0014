//! Finds the *symptoms* of applications: faults that are visible in a single tree. A symptom
//! becomes a finding if it lasts.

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
    /// The znode that shows the fault.
    pub(crate) evidence: ZnodePath,
    pub(crate) kind: SymptomKind,
    /// The number of znodes that show the same fault as `evidence`. If this number changes, it is
    /// still the same symptom.
    pub(crate) count: u32,
    /// A name to show with the symptom. Its meaning depends on the kind of symptom:
    ///
    /// - For a backlog or a service, it names the party that should do the work.
    /// - For a leader that is not the first candidate, it is that leader's address.
    /// - For a failed member, it is the member's state.
    /// - Otherwise it is the application's name for the evidence, if that differs from the name of
    ///   the znode.
    pub(crate) name: Option<String>,
    /// The advice on what to do about the fault.
    pub(crate) fix: Guidance,
    /// The znodes that make up a backlog, the oldest first. The list may be incomplete for a long
    /// backlog.
    pub(crate) work: Arc<[ZnodePath]>,
    /// The subtrees whose queues are stalled by this fault.
    pub(crate) stalled: Vec<ZnodePath>,
    /// A key for the process that causes the fault. It is never shown, and serves to merge the
    /// symptoms of one process into one problem.
    pub(crate) process: Option<String>,
    /// The last write of a process that seems to be silent. Any later write restarts the symptom,
    /// because the silence may only be due to the console's clock being ahead.
    pub(crate) heartbeat: Option<Zxid>,
    /// The last transaction that may have caused the fault, so the fault has lasted at least since
    /// then. It is `None` if the tree does not tell.
    pub(crate) unchanged_since: Option<Zxid>,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum SymptomKind {
    /// No member has the leading role. The evidence is a live member.
    NoLeader {
        role: &'static str,
        grace_seconds: u64,
    },
    /// The evidence is a znode in which this session has published itself as the leader, although
    /// it is not the first candidate.
    OtherLeader {
        role: &'static str,
        session: SessionId,
    },
    /// A second process acts as leader beside the holder of the election. The evidence is a znode
    /// that this process has written since the holder was elected.
    SecondLeader { role: &'static str },
    /// The evidence is the persistent znode in which the previous leader has published itself, in
    /// the transaction `published`.
    FailedTakeover { role: &'static str, published: Zxid },
    /// The evidence is the znode in which the member reports its failure. Its data contains
    /// `retrying` during each attempt to recover.
    FailedMember {
        member: String,
        is_leader: bool,
        retrying: &'static str,
    },
    /// A host blocks a queue. The evidence is the first item that the host has not finished.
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
    /// Work has piled up, and the evidence is the oldest piece of it. If the backlog `is_ordered`,
    /// other pieces may leave while the oldest is stuck, so only the oldest shows progress.
    Backlog {
        unit: &'static str,
        is_ordered: bool,
    },
    /// Work is assigned to a member that is gone. The evidence is one of its shards.
    DeadMemberHasWork { member: String },
    /// A running shard blocks the next run of a job, which is due within `period_seconds`. The
    /// evidence is that shard.
    JobBlocked { member: String, period_seconds: u64 },
    /// A service has no provider. The evidence is one of its consumers.
    NoProvider,
    /// Some parts of an application, such as partitions, have no leader. The evidence is the first
    /// of them.
    PartWithoutLeader { unit: &'static str },
}

impl Symptom {
    /// Whether the first candidate of the election does not lead, because another process is still
    /// published.
    pub(crate) fn blocks_takeover(&self, tree: &Tree) -> bool {
        match self.kind {
            SymptomKind::OtherLeader { .. } => true,
            SymptomKind::FailedTakeover { published, .. } => tree
                .get(&self.evidence)
                .is_some_and(|znode| znode.stat().mzxid == published),
            _ => false,
        }
    }

    /// Whether the fault may still be going on, although no tick has found the symptom for
    /// `pause_ms`.
    pub(crate) fn may_return(&self, tree: &Tree, pause_ms: u64) -> bool {
        /// How long the symptom of a blocked takeover may vanish. Two leaders keep replacing each
        /// other's znodes, and a candidate that cannot take over leaves between its attempts.
        const MAX_TAKEOVER_PAUSE_MS: u64 = 10_000;
        /// How long a member's attempt to recover may hide its failure. Patroni notices a failed
        /// attempt in its next loop, by default after 10 seconds.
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

/// Finds the symptoms of all applications, in time linear in the number of roots and their
/// elections. `leader_session` returns the session of the first candidate of an election.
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

        // In an unknown mode, the usual advice may be wrong, so it is replaced in all symptoms of
        // this root.
        let fix = application.mode(tree, path, at).map(|mode| mode.fix);
        if let Some(fix @ Guidance::UnknownMode { .. }) = fix {
            for symptom in found.iter_mut().skip(first_of_root) {
                symptom.fix = fix;
            }
        }
    }
    found
}

/// Whether a group of an application exists and has no leader, even if none of its members is
/// alive.
pub(crate) fn lacks_leader(
    tree: &Tree,
    applications: &ApplicationRoots,
    group: &ZnodePath,
    at: Timestamp,
) -> bool {
    let root = applications.root_of(group);
    let Some(((path, application), _)) = root.zip(tree.get(group)) else {
        return false;
    };
    let Some(znode) = tree.get(&path) else {
        return false;
    };
    let root = ApplicationRoot {
        tree,
        path: &path,
        znode,
        at,
        application,
    };

    application.leaderships.iter().any(|leadership| {
        root.paths(&[leadership.groups]).contains(group)
            && root.absent_leaders(leadership, group).is_some()
    })
}

impl<'a> ApplicationRoot<'a> {
    pub(super) fn find(&self, pattern: &str) -> Vec<(ZnodePath, &'a Znode)> {
        pattern::find(self.path, self.znode, pattern)
    }

    /// Whether a znode that matches one of these patterns could be in a left-out subtree. A check
    /// must not treat such a znode as absent.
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

    /// The symptom of the work below `directory`, with the oldest piece as its evidence. `None`
    /// without work.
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

    /// Reports each group that has a live member but no leader, unless its election is suspended.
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
            let Some(leaders) = self.absent_leaders(leadership, &group) else {
                continue;
            };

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
                    // Use the member's path as the key of the process. If that member has also
                    // reported a failure, the two symptoms become one problem, because the failure
                    // explains why it does not lead.
                    process: Some(member.to_string()),
                    ..self.symptom_with_fix(group.clone(), member, kind, fix)
                });
            }
        }
    }

    /// Returns the patterns of the znodes that would show the leader of a group, if none of them
    /// exists and the election is not suspended.
    fn absent_leaders(&self, leadership: &Leadership, group: &ZnodePath) -> Option<Vec<String>> {
        let leaders = leadership.leader.iter();
        let leaders: Vec<String> = leaders
            .map(|leader| self.fill_in(leader, leadership.groups, group))
            .collect();

        let is_absent = |leader: &String| pattern::is_absent(self.znode, leader);
        (leaders.iter().all(is_absent) && !(leadership.is_suspended)(self)).then_some(leaders)
    }

    /// Reports each election whose published leader is not its first candidate.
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
            // Skip an election whose first candidate is unknown. If there is certainly no
            // candidate, any published leader is wrong.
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
                    // The role is part of the key, so that the symptoms of one session in different
                    // roles stay separate problems. Each role has its own consequence and its own
                    // fix.
                    process: Some(format!("{role} {session}")),
                    unchanged_since: changed.map(|zxid| zxid.max(published.stat().czxid)),
                    ..self.symptom_with_fix(election, path, kind, fix)
                });
            }
        }
    }

    /// Reports that the winner of an election has not replaced the published leader. `winner` is
    /// the election's single znode.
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

    /// Replaces `$1` and so on in the pattern `leader` by the names that the path `group` has at
    /// the wildcards of the pattern `groups`. For example, `leader/*/latch` and `leader/rest/latch`
    /// turn `leader/$1/info` into `leader/rest/info`.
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
            // If the member index shows that all children are ephemeral, the registry is healthy
            // and need not be scanned.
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
