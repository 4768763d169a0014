//! Describes the known applications that own a subtree, such as Kafka or Solr. The root of each is a setting, so it is recognised by the
//! znodes below it, never by its own path.
//!
//! All paths in a description are [patterns](pattern) relative to the root. The README explains how to add an application.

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
pub(crate) use symptoms::{Symptom, SymptomKind, symptoms};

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
    /// The versions in which the layout was found. Empty if that is not known. An application with a recording in `tests/applications`
    /// leaves it empty.
    pub(super) version: &'static str,
    /// A znode is a root if it has all marks of one signature. Put the rarest mark first: the first scan looks for it.
    signatures: &'static [&'static [Mark]],
    /// The children of the root that it creates. At `/` it owns only these.
    children: &'static [&'static str],
    /// Whether it owns only `children` at any other root, too. Otherwise it owns the root with everything below it.
    shares_root: bool,
    /// The siblings of the root that it owns, too.
    owned_siblings: &'static [&'static str],
    /// The znodes with keys or passwords. A pattern may end with `**` for a whole subtree, and begin with `../`.
    secrets: &'static [&'static str],
    /// The signatures of the znode that has `secrets`, if that is not a root of the application.
    secret_signatures: &'static [&'static [Mark]],
    /// Which of its roots are one application.
    pub(crate) extent: Extent,
    /// The other applications that it uses in its own znodes.
    embedded: &'static [&'static str],
    /// Why its znodes must not be changed and what to do instead.
    pub(crate) fix: Guidance,
    /// Its locks and queues with their directories, in the order in which they are tried.
    pub(super) recipes: &'static [(&'static str, &'static Recipe)],
    /// The main role first.
    pub(super) leaderships: &'static [Leadership],
    /// Instead of `leaderships`, if it has never run in a test: the candidates for its main role. Their absence raises no problem.
    pub(crate) unchecked_leader: Option<&'static [&'static str]>,
    pub(super) publications: &'static [Publication],
    /// The directories in which each running member has an ephemeral znode.
    registries: &'static [&'static str],
    /// The ways of running in which `fix` does not hold. The first that applies counts.
    pub(super) modes: &'static [Mode],
    /// Further checks. They run once a second for each root.
    checks: &'static [fn(&ApplicationRoot<'_>, &mut Vec<Symptom>)],
    /// All faults that `checks` report.
    pub(super) faults: &'static [&'static Fault],
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Extent {
    /// Each root.
    Root,
    /// The roots with the same parent.
    Siblings,
    /// All roots, because nothing in the tree tells which of them belong together.
    Tree,
}

/// A znode that shows an application. The first segment of its pattern must not be `*` alone.
struct Mark {
    pattern: &'static str,
    /// Gets the name and the znode. It must not look at the children.
    test: fn(&str, &Znode) -> bool,
}

/// A role that one member has while any member is alive.
pub(super) struct Leadership {
    pub(super) role: &'static str,
    /// Whether a run had members, but none with this role.
    pub(super) evidence: Evidence,
    /// The directories that each have their own leader. Empty for the root.
    groups: &'static str,
    /// The ephemeral znodes of the members, relative to the group.
    members: &'static [&'static str],
    /// The znodes of which one exists while a member leads. `$1` and `$2` are the names at the wildcards of `groups`.
    leader: &'static [&'static str],
    /// The subtrees with the queues that only the leader works off.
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

/// An election whose winner leads only after it has published itself in other znodes. These are ephemeral znodes of its session. If the
/// election is a single znode, it is a persistent copy of that znode's data.
pub(super) struct Publication {
    pub(super) role: &'static str,
    /// Whether a run had another leader than the first candidate.
    pub(super) evidence: Evidence,
    pub(super) election: &'static str,
    /// `$1` and `$2` are the names at the wildcards of `election`.
    published: &'static str,
    /// The consequence if they name another process than the first candidate, and what to do.
    pub(super) fix: Guidance,
}

/// An unusual way in which an application runs, such as a migration.
pub(crate) struct Mode {
    /// Gets the root and the time.
    applies: fn(&Znode, Timestamp) -> bool,
    /// What the mode is, and what the console cannot see in it.
    pub(crate) summary: Guidance,
    /// Replaces the application's `fix`. For an unknown mode, it also replaces the advice on each fault.
    pub(super) fix: Guidance,
    /// Whether the process that the leader's znode names is alive, although that znode is persistent.
    pub(crate) has_leader: bool,
}

/// A fault that a check reports.
#[derive(PartialEq)]
pub(super) struct Fault {
    /// For the table of software.
    pub(super) name: &'static str,
    /// Whether a run had this fault.
    pub(super) evidence: Evidence,
    /// Its consequence and what to do.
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
        modes: &[],
        checks: &[],
        faults: &[],
    };

    fn is_root(&self, znode: &Znode) -> bool {
        self.signatures
            .iter()
            .any(|marks| Mark::are_all_in(marks, znode))
    }

    /// The left-out subtree that may have the missing marks of a root. `path` is that of `znode`.
    fn left_out_marks(&self, path: &ZnodePath, znode: &Znode) -> Option<ZnodePath> {
        let mut signatures = self.signatures.iter();
        signatures.find_map(|marks| Mark::left_out(marks, path, znode))
    }

    /// Marks that may be left out count as present.
    fn keeps_secrets_in(&self, path: &ZnodePath, znode: &Znode) -> bool {
        self.signatures_of_secrets().any(|marks| {
            Mark::are_all_in(marks, znode) || Mark::left_out(marks, path, znode).is_some()
        })
    }

    /// Without those of a directory that is a root only because of its contenders, such as the lock of each server of Accumulo.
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

    /// Whether it owns only its `children` at this root.
    fn is_guest_at(&self, root: &ZnodePath) -> bool {
        self.shares_root || root.is_root()
    }

    /// Whether it owns the path `below` a root.
    fn owns(&self, root: &ZnodePath, below: &str) -> bool {
        let name = pattern::segments(below).next().unwrap_or_default();
        let is_own = |child: &&str| pattern::matches_name(child, name);
        !self.is_guest_at(root) || self.children.iter().any(is_own)
    }

    /// The tops of the subtrees that it owns. If the root `is_taken` by another application, they are its children.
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

    /// The znodes of the candidates for its main role, or those in which the leader publishes itself. `None` if it names no role.
    pub(crate) fn leader_znodes(&self, tree: &Tree, root: &ZnodePath) -> Option<Vec<ZnodePath>> {
        let checked = self.leaderships.first().map(|main| main.leader);
        let patterns = checked.or(self.unchecked_leader)?;
        Some(pattern::paths(tree, root, patterns))
    }

    /// `None` in its usual mode.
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

    /// For znodes that contradict its description. Of its `fix`, only the tool to check with remains.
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

    /// The left-out subtree that may have the first missing mark. `None` if no mark is missing, or if one is known to be absent.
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
