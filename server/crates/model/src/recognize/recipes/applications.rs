//! Describes the known applications that own a subtree, such as Kafka or Solr. The path of that
//! subtree, the application's *root*, is configurable in each application. So a root is recognised
//! by the znodes below it, never by its own path.
//!
//! All paths in a description are [patterns](pattern) relative to the root. The README explains how
//! to add an application.

use super::{Evidence, Recipe};
use crate::tree::{Tree, Znode};
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::fact::{Guidance, RecipeText, Verbatim};
use zooscope_protocol::{Timestamp, ZnodePath};

mod pattern;
mod roots;
mod symptoms;

mod accumulo;
mod bookkeeper;
mod clickhouse;
mod druid;
mod dubbo;
mod elasticjob;
mod flink;
mod hadoop;
mod hbase;
mod helix;
mod hive;
mod kafka;
pub(super) mod mesos;
mod nifi;
mod nodepool;
mod oozie;
mod patroni;
mod pulsar;
mod solr;
mod spark;
pub(super) mod storm;
mod vault;
mod vitess;
mod yarn;
mod zuul;

pub(crate) use dubbo::mapping_of;
pub(crate) use roots::{ApplicationRoots, within};
pub use roots::{may_mark_secrets, secrets_marked_by};
pub(crate) use symptoms::{Symptom, SymptomKind, lacks_leader, symptoms};

use symptoms::ApplicationRoot;

pub(super) static APPLICATIONS: &[&KnownApplication] = &[
    &accumulo::APPLICATION,
    &bookkeeper::APPLICATION,
    &clickhouse::APPLICATION,
    &druid::APPLICATION,
    &dubbo::APPLICATION,
    &elasticjob::APPLICATION,
    &flink::APPLICATION,
    &hadoop::APPLICATION,
    &hbase::APPLICATION,
    &helix::APPLICATION,
    &hive::APPLICATION,
    &kafka::APPLICATION,
    &mesos::APPLICATION,
    &nifi::APPLICATION,
    &nodepool::APPLICATION,
    &oozie::APPLICATION,
    &patroni::APPLICATION,
    &pulsar::APPLICATION,
    &solr::APPLICATION,
    &spark::APPLICATION,
    &storm::APPLICATION,
    &vault::APPLICATION,
    &vitess::APPLICATION,
    &yarn::APPLICATION,
    &zuul::APPLICATION,
];

/// The description of one application.
pub(crate) struct KnownApplication {
    pub(crate) name: &'static str,
    /// The versions in which the layout was found. Empty if that is not known. It is also empty if
    /// the application has a *recording*: the znodes of a real run, which are saved in
    /// `tests/applications/recordings`.
    pub(super) version: &'static str,
    /// The ways to identify the application. Each signature is a set of *marks*, which are znodes
    /// that are typical of the application. A znode is a root if all marks of one signature exist
    /// below it. Put the rarest mark first, because the first scan looks for that one.
    signatures: &'static [&'static [Mark]],
    /// The children that the application creates in its root. If the root is `/`, it owns only
    /// these.
    children: &'static [&'static str],
    /// Whether the application owns only its `children` even if its root is not `/`. Otherwise it
    /// owns the root with everything below it.
    shares_root: bool,
    /// The names of the root's siblings that the application also owns.
    owned_siblings: &'static [&'static str],
    /// The znodes with keys or passwords. A pattern may end with `**` for a whole subtree, and
    /// begin with `../`.
    secrets: &'static [&'static str],
    /// The signatures of the znode below which the `secrets` are, if that znode is not a root of
    /// the application.
    secret_signatures: &'static [&'static [Mark]],
    /// Which of the application's roots belong to the same installation.
    pub(crate) extent: Extent,
    /// The names of other applications whose layouts this application uses inside its own subtree.
    embedded: &'static [&'static str],
    /// The advice for operators: why the application's znodes must not be changed, and what to do
    /// instead.
    pub(crate) fix: Guidance,
    /// The recipes of the application's locks and queues, each with a pattern for its directories.
    /// They are tried in this order.
    pub(super) recipes: &'static [(&'static str, &'static Recipe)],
    /// The roles for which the application elects a leader, starting with the main role.
    pub(super) leaderships: &'static [Leadership],
    /// Patterns for the znodes of the candidates for the main role. An application that has never
    /// run in a test sets this instead of `leaderships`. Unlike there, no problem is raised if the
    /// znodes are missing.
    pub(crate) unchecked_leader: Option<&'static [&'static str]>,
    pub(super) publications: &'static [Publication],
    /// The directories in which each running member has an ephemeral znode.
    registries: &'static [&'static str],
    /// Whether a recording has shown that its processes close their sessions when they are stopped.
    /// Only then does an expiry tell a crash from a stop.
    pub(crate) closes_sessions: bool,
    /// The unusual modes of the application, in which `fix` is wrong. The first mode that applies
    /// is used.
    pub(super) modes: &'static [Mode],
    /// Additional checks for faults of the application. They run once a second for each root.
    checks: &'static [fn(&ApplicationRoot<'_>, &mut Vec<Symptom>)],
    /// All faults that `checks` report.
    pub(super) faults: &'static [&'static Fault],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Each root is a separate installation.
    Root,
    /// The roots with the same parent form one installation.
    Siblings,
    /// All roots count as one installation, because nothing in the tree tells which of them belong
    /// together.
    Tree,
}

/// A znode whose presence is a sign of an application. The first segment of its pattern must not be
/// `*` alone.
struct Mark {
    pattern: &'static str,
    /// A test that the znode must pass. It receives the name and the znode, and must not look at
    /// the children.
    test: fn(&str, &Znode) -> bool,
}

/// A role, such as controller, that one member of an application should have as long as any member
/// is alive.
pub(super) struct Leadership {
    pub(super) role: &'static str,
    /// Whether a test run has shown the case in which members are alive but none has this role.
    pub(super) evidence: Evidence,
    /// A pattern for the directories that each have their own leader. It is empty if there is one
    /// leader for the whole root.
    groups: &'static str,
    /// The ephemeral znodes of the members, relative to the group.
    members: &'static [&'static str],
    /// The znodes that show a leader. At least one of them exists while a member leads. `$1` and
    /// `$2` stand for the names that match the wildcards of `groups`.
    leader: &'static [&'static str],
    /// The subtrees with the queues that only the leader consumes.
    queues: &'static [&'static str],
    /// How long a normal election can take, if that is longer than the thresholds for waiting.
    grace_seconds: u64,
    /// Whether an operator has switched the election off.
    is_suspended: fn(&ApplicationRoot<'_>) -> bool,
    /// The znodes that `is_suspended` reads.
    switches: &'static [&'static str],
    /// The consequence of having no leader and what to do.
    pub(super) fix: Guidance,
}

/// An election whose winner leads only after it has published itself in other znodes. Usually the
/// winner publishes itself in ephemeral znodes of its session. If the election is a single znode,
/// it writes a persistent copy of that znode's data instead.
pub(super) struct Publication {
    pub(super) role: &'static str,
    /// Whether a test run has shown a published leader that was not the first candidate.
    pub(super) evidence: Evidence,
    pub(super) election: &'static str,
    /// A pattern for the znodes in which the winner publishes itself. `$1` and `$2` stand for the
    /// names that match the wildcards of `election`.
    published: &'static str,
    /// The advice for the case that the published leader is not the first candidate: the
    /// consequence, and what to do.
    pub(super) fix: Guidance,
}

/// An unusual way in which an application runs, such as a migration.
pub(crate) struct Mode {
    /// Tests whether the application is in this mode, given its root and the current time.
    applies: fn(&Znode, Timestamp) -> bool,
    /// What the mode is, and what the console cannot see in it.
    pub(crate) summary: Guidance,
    /// Replaces the application's `fix`. For an unknown mode, it also replaces the advice on each
    /// fault.
    pub(super) fix: Guidance,
    /// Whether the process named in the leader's znode is alive in this mode, although that znode
    /// is persistent.
    pub(crate) has_leader: bool,
}

/// A fault that a check reports.
#[derive(PartialEq)]
pub(super) struct Fault {
    /// The name of the fault in the documentation's table of software.
    pub(super) name: &'static str,
    /// Whether a test run has shown this fault.
    pub(super) evidence: Evidence,
    /// The consequence of the fault, and what to do about it.
    pub(super) fix: Guidance,
}

impl KnownApplication {
    const DEFAULT: Self = Self {
        name: "",
        version: "",
        signatures: &[],
        children: &[],
        shares_root: false,
        owned_siblings: &[],
        secrets: &[],
        secret_signatures: &[],
        extent: Extent::Root,
        embedded: &[],
        fix: Guidance::Description(""),
        recipes: &[],
        leaderships: &[],
        unchecked_leader: None,
        publications: &[],
        registries: &[],
        closes_sessions: false,
        modes: &[],
        checks: &[],
        faults: &[],
    };

    fn is_root(&self, znode: &Znode) -> bool {
        self.signatures
            .iter()
            .any(|marks| Mark::are_all_in(marks, znode))
    }

    /// Checks whether `znode` could be a root although some of the application's marks are not in
    /// the tree. If so, returns the top of the left-out subtree that may contain them. `path` is
    /// the path of `znode`.
    fn left_out_marks(&self, path: &ZnodePath, znode: &Znode) -> Option<ZnodePath> {
        let mut signatures = self.signatures.iter();
        signatures.find_map(|marks| Mark::left_out(marks, path, znode))
    }

    /// Whether the application keeps secrets below this znode. Marks that may be in a left-out
    /// subtree count as present.
    fn keeps_secrets_in(&self, path: &ZnodePath, znode: &Znode) -> bool {
        self.signatures_of_secrets().any(|marks| {
            Mark::are_all_in(marks, znode) || Mark::left_out(marks, path, znode).is_some()
        })
    }

    /// Returns the signatures of the znodes below which the application keeps secrets. It omits
    /// signatures that match a mere lock directory, such as the lock of each Accumulo server.
    fn signatures_of_secrets(&self) -> impl Iterator<Item = &'static [Mark]> {
        let is_lock = |marks: &[Mark]| matches!(marks, [only] if only.pattern.ends_with('*') && !only.pattern.contains('/'));

        let signatures = match self.secret_signatures {
            _ if self.secrets.is_empty() => &[],
            [] => self.signatures,
            own => own,
        };
        signatures
            .iter()
            .copied()
            .filter(move |marks| !is_lock(marks))
    }

    /// Whether the application owns only its `children` at this root, and not the whole subtree.
    fn is_guest_at(&self, root: &ZnodePath) -> bool {
        self.shares_root || root.is_root()
    }

    /// Whether the application at `root` owns the relative path `below`.
    fn owns(&self, root: &ZnodePath, below: &str) -> bool {
        let name = pattern::segments(below).next().unwrap_or_default();
        let is_own = |child: &&str| pattern::matches_name(child, name);
        !self.is_guest_at(root) || self.children.iter().any(is_own)
    }

    /// Returns the tops of the subtrees that the application at `root` owns. `is_taken` means that
    /// another application owns the root. In that case the application's `children` are returned
    /// instead of the root.
    pub(crate) fn subtrees(&self, tree: &Tree, root: &ZnodePath, is_taken: bool) -> Vec<ZnodePath> {
        let mut subtrees = if is_taken || self.is_guest_at(root) {
            pattern::paths(tree, root, self.children)
        } else {
            vec![root.clone()]
        };

        if let Some(parent) = root.parent() {
            subtrees.extend(pattern::paths(tree, &parent, self.owned_siblings));
        }
        subtrees
    }

    /// Returns the znodes of the candidates for the application's main role, or those in which its
    /// leader publishes itself. Returns `None` if the description names no role.
    pub(crate) fn leader_znodes(&self, tree: &Tree, root: &ZnodePath) -> Option<Vec<ZnodePath>> {
        let checked = self.leaderships.first().map(|main| main.leader);
        let patterns = checked.or(self.unchecked_leader)?;
        Some(pattern::paths(tree, root, patterns))
    }

    /// Returns the unusual mode in which the application runs, or `None` if it runs normally.
    pub(crate) fn mode(
        &self,
        tree: &Tree,
        root: &ZnodePath,
        at: Timestamp,
    ) -> Option<&'static Mode> {
        let root = tree.get(root)?;
        self.modes.iter().find(|mode| (mode.applies)(root, at))
    }

    pub(crate) fn protection(&self, mode: Option<&Mode>) -> Protection {
        self.protection_with(mode.map_or(self.fix, |mode| mode.fix))
    }

    fn protection_with(&self, fix: Guidance) -> Protection {
        Protection::OtherApplication {
            application: Verbatim::new(self.name),
            fix: RecipeText::new(fix),
        }
    }

    /// Builds the advice for a case in which the znodes contradict the application's description,
    /// so that its usual `fix` may be wrong. The advice consists of the text `known`, and of the
    /// tool or log that `fix` names for checking the application.
    fn unknown_mode(&self, known: &'static str) -> Guidance {
        let check = match self.fix {
            Guidance::Untried { check, .. } | Guidance::UnknownMode { check, .. } => check,
            Guidance::Tried(_) | Guidance::Description(_) => "its log",
        };
        Guidance::UnknownMode { known, check }
    }
}

impl Mark {
    /// A wildcard in a mark tries only the first children, so that the cost of a change is bounded.
    const MAX_SAMPLED: usize = 16;

    const fn at(pattern: &'static str) -> Self {
        Self::with(pattern, |_, _| true)
    }

    const fn with(pattern: &'static str, test: fn(&str, &Znode) -> bool) -> Self {
        Self { pattern, test }
    }

    fn is_in(&self, znode: &Znode) -> bool {
        pattern::any(znode, self.pattern, Self::MAX_SAMPLED, self.test)
    }

    fn are_all_in(marks: &[Self], znode: &Znode) -> bool {
        marks.iter().all(|mark| mark.is_in(znode))
    }

    /// The left-out subtree that may have the first missing mark. `None` if no mark is missing, or
    /// if one is known to be absent.
    fn left_out(marks: &[Self], path: &ZnodePath, znode: &Znode) -> Option<ZnodePath> {
        if !znode.is_partial() {
            return None;
        }

        let missing = marks.iter().filter(|mark| !mark.is_in(znode));
        let tops =
            missing.map(|mark| pattern::left_out(path, znode, mark.pattern, Self::MAX_SAMPLED));
        tops.collect::<Option<Vec<_>>>()?.into_iter().next()
    }
}

impl Leadership {
    const DEFAULT: Self = Self {
        role: "",
        evidence: Evidence::Read,
        groups: "",
        members: &[],
        leader: &[],
        queues: &[],
        grace_seconds: 0,
        is_suspended: |_| false,
        switches: &[],
        fix: Guidance::Description(""),
    };
}
