//! The locks and queues that are recognised at directories, with the data that depends only on the
//! tree.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::Arc;

use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::fact::{Guidance, RecipeText, Verbatim};
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::tree::recipe::DetectionReason;
use zooscope_protocol::{
    Confidence, Finding, LockKind, QueueKind, RecipeNames, SessionId, Stat, Timestamp, ZnodePath,
    Zxid,
};

use super::{KnownApplication, QueueLayout, Recipe, ReleaseRule, names_of};
use crate::recognize::directory_findings;
use crate::recognize::holders::{HolderRule, LockCounts, library_kinds};
use crate::recognize::members::{
    CLAIM_SUFFIXES, DeclaredRecipe, Directory, MemberKind, Members, claimed_item, sequence,
};
use crate::recognize::roles::ClaimNames;
use crate::saturating_u32;
use crate::tree::Znode;

#[derive(Debug, Clone, PartialEq)]
pub(crate) enum Detection {
    Lock(DetectedLock),
    Queue(DetectedQueue),
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct DetectedRecipe {
    /// The libraries and classes that create this layout. The list is empty for a declared recipe.
    pub(crate) names: &'static [&'static str],
    pub(crate) declared: Option<Arc<DeclaredRecipe>>,
    pub(crate) confidence: Confidence,
    /// The reason why the console never acts on this lock or queue, if there is one.
    protection: Option<Guidance>,
    /// The name of the application that owns this lock or queue.
    pub(crate) application: Option<&'static str>,
    /// See [`Recipe::used_by`].
    pub(crate) used_by: Option<&'static str>,
    /// See [`Recipe::is_probed`].
    pub(crate) is_probed: bool,
    layout: &'static str,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct DetectedLock {
    pub(crate) recipe: DetectedRecipe,
    /// The kind according to the tree and the declarations. `ClusterState::kind_of` also considers
    /// the recent holds.
    pub(crate) kind: LockKind,
    pub(crate) kind_evidence: KindEvidence,
    pub(crate) capacity: Option<u32>,
    pub(crate) rule: HolderRule,
    pub(crate) release: ReleaseRule,
    pub(crate) counts: LockCounts,
    /// How many children its directory has ever had.
    pub(crate) children_created: u32,
    pub(crate) findings: Vec<Finding>,
}

#[derive(Debug, Clone, PartialEq)]
pub(crate) struct DetectedQueue {
    pub(crate) recipe: DetectedRecipe,
    pub(crate) kind: QueueKind,
    /// The directory of the items.
    pub(crate) items: ZnodePath,
    pub(crate) item_kind: MemberKind,
    /// The directory in which consumers claim items.
    pub(crate) claims: Option<ZnodePath>,
    pub(crate) claim_names: ClaimNames,
    /// Whether consumers can claim items, and neither the layout nor a declaration says where.
    pub(crate) may_have_unseen_claims: bool,
    pub(crate) depth: u32,
    pub(crate) taken_items: TakenItems,
    pub(crate) oldest: Option<Timestamp>,
    pub(crate) findings: Vec<Finding>,
}

/// A consumer's claim on an item that does not exist.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct OrphanedClaim {
    pub(crate) path: ZnodePath,
    pub(crate) czxid: Zxid,
}

impl Detection {
    pub(crate) fn recipe(&self) -> &DetectedRecipe {
        match self {
            Self::Lock(lock) => &lock.recipe,
            Self::Queue(queue) => &queue.recipe,
        }
    }

    /// Whether the console may list the members. If it may not, they are unknown, not absent.
    pub(super) fn is_visible(&self, directory: &Directory<'_>) -> bool {
        let directories = match self {
            Self::Lock(lock) if matches!(lock.rule, HolderRule::Znode { .. }) => Vec::new(),
            Self::Lock(lock) => lock.rule.directories(directory.path),
            Self::Queue(queue) => vec![queue.items.clone()],
        };

        directories
            .iter()
            .filter_map(|path| directory.tree.get(path))
            .all(Znode::readable)
    }

    /// Whether some of its members may be left out.
    pub(super) fn is_left_out(&self, directory: &Directory<'_>) -> bool {
        if !directory.tree.root().is_partial() {
            return false;
        }

        let directories = match self {
            // A single-znode lock is complete if it has no children, even at the top of a left-out
            // subtree.
            Self::Lock(lock) if matches!(lock.rule, HolderRule::Znode { .. }) => {
                return directory.znode.is_left_out() && directory.znode.stat().num_children != 0;
            }
            Self::Lock(lock) => lock.rule.directories(directory.path),
            Self::Queue(queue) => vec![queue.items.clone()],
        };

        directories
            .iter()
            .filter_map(|path| directory.tree.get(path))
            .any(Znode::is_left_out)
    }
}

impl DetectedRecipe {
    fn new(recipe: &Recipe, directory: &Directory<'_>) -> Self {
        let &Recipe {
            names,
            protection,
            is_probed,
            layout,
            ..
        } = recipe;

        let confidence = if (recipe.is_certain)(directory) {
            recipe.confidence
        } else {
            Confidence::Likely
        };
        let declared = match confidence {
            Confidence::Declared => directory.declared().cloned(),
            _ => None,
        };

        Self {
            names,
            declared,
            confidence,
            protection,
            application: None,
            used_by: recipe.used_by,
            is_probed,
            layout,
        }
    }

    /// Sets the owning application. Everything that an application owns is protected, even if the
    /// recipe allows actions elsewhere.
    pub(super) fn assign_to(&mut self, application: Option<&'static KnownApplication>) {
        self.application = application.map(|application| application.name);
        self.protection = self
            .protection
            .or(application.map(|application| application.fix));
    }

    pub(crate) fn is_protected(&self) -> bool {
        self.protection.is_some()
    }

    /// Returns the reason why the console never acts on this lock or queue, if there is one.
    pub(crate) fn protection(&self) -> Option<Protection> {
        let text = RecipeText::new(self.protection?);

        Some(match self.application.map(Verbatim::new) {
            Some(application) => Protection::OtherApplication {
                application,
                fix: text,
            },
            None => Protection::ProtectedRecipe { description: text },
        })
    }

    pub(crate) fn libraries(&self) -> RecipeNames {
        self.declared
            .as_ref()
            .map_or_else(|| names_of(self.names), |declared| declared.recipe())
    }

    pub(crate) fn detection_reason(&self) -> DetectionReason {
        let layout = self
            .declared
            .as_deref()
            .filter(|declared| declared.has_names());

        match layout.map(DeclaredRecipe::declaration) {
            None if self.confidence == Confidence::Declared => DetectionReason::Stated,
            None if self.confidence == Confidence::Observed => DetectionReason::Handovers,
            None => DetectionReason::Layout {
                libraries: self.names.iter().copied().map(Verbatim::new).collect(),
                layout: RecipeText::new(Guidance::Description(self.layout)),
            },
            Some(declaration) => DetectionReason::Declared {
                recipe: Verbatim::new(&declaration.name),
                path: Verbatim::new(&declaration.path),
                members: Verbatim::new(declaration.members.as_deref().unwrap_or_default()),
            },
        }
    }
}

impl DetectedLock {
    /// Whether the members of this lock could instead be claims on the items of a queue.
    pub(crate) fn may_be_claims(&self) -> bool {
        // A claim is named after its item, so members with a random id in their names cannot be
        // claims. That holds for all recipes whose names are never used twice, and for kazoo, which
        // may reuse a name but also puts a random id into it.
        let has_random_names = self.release.pin == super::IdentityPin::UniqueName
            || self
                .recipe
                .names
                .iter()
                .any(|name| name.starts_with("kazoo."));
        self.recipe.declared.is_none() && !has_random_names
    }

    /// Whether the application chooses the names and the data of the members.
    pub(crate) fn has_free_data(&self) -> bool {
        match self.rule {
            HolderRule::Registrations | HolderRule::Group(MemberKind::Ephemeral) => true,
            HolderRule::First { members, .. } | HolderRule::Barrier(members) => {
                self.recipe.application.is_none() && MemberKind::REGISTRATIONS.contains(&members)
            }
            _ => false,
        }
    }

    pub(super) fn new(
        directory: &Directory<'_>,
        recipe: &Recipe,
        kind: LockKind,
        rule: HolderRule,
    ) -> Self {
        let mut detected = DetectedRecipe::new(recipe, directory);

        // No built-in recipe describes a directory that a second library uses, too.
        let kinds = library_kinds(directory);
        let has_other_library = rule.member_kind().is_some_and(|own| kinds.contains(&own));
        let rule = if has_other_library && rule.has_queue() {
            detected.confidence = Confidence::Likely;
            HolderRule::SeveralLibraries
        } else {
            rule
        };

        let is_likely_mutex = kind == LockKind::Mutex && detected.confidence == Confidence::Likely;
        let kind_evidence = if is_likely_mutex || (recipe.is_shared)(directory) {
            KindEvidence::Missing
        } else {
            KindEvidence::Layout
        };

        Self {
            recipe: detected,
            kind,
            kind_evidence,
            capacity: rule.capacity(directory),
            rule,
            release: if kind == LockKind::Group {
                ReleaseRule::GROUP_MEMBER
            } else {
                recipe.release
            },
            counts: rule.counts(directory),
            children_created: directory.znode.stat().children_created(),
            findings: directory_findings::of_lock(directory, &rule),
        }
    }

    /// Whether this is known to be a mutex whose waiters create no znodes.
    pub(crate) fn may_have_unseen_waiters(&self) -> bool {
        let is_known = matches!(
            self.kind_evidence,
            KindEvidence::Handovers | KindEvidence::Declaration
        );
        is_known && self.kind == LockKind::Mutex && !self.rule.shows_waiters()
    }

    /// The same lock without contenders.
    pub(crate) fn idle(&self) -> Self {
        Self {
            counts: LockCounts::default(),
            findings: Vec::new(),
            ..self.clone()
        }
    }

    /// Whether the directory has no members. The companion that some recipes create beside them may
    /// remain: the last participant of a Curator double barrier deletes `ready` after its own
    /// znode.
    pub(crate) fn is_empty(&self, directory: &Znode) -> bool {
        // A single-znode election is never empty, because its znode is the leader.
        if self.kind == LockKind::Election && matches!(self.rule, HolderRule::Znode { .. }) {
            return false;
        }

        if self.rule == HolderRule::CuratorSemaphore {
            let mut children = directory.children();
            return children
                .all(|(name, part)| matches!(name, "leases" | "locks") && part.child_count() == 0);
        }

        let companion = self.rule.companion_name();
        let companion = companion.and_then(|name| directory.child(name));
        directory.child_count() == usize::from(companion.is_some())
    }
}

impl DetectedQueue {
    pub(super) fn new(
        directory: &Directory<'_>,
        recipe: &Recipe,
        kind: QueueKind,
        layout: QueueLayout,
    ) -> Option<Self> {
        let (items, item_kind, claims) = layout.locate(directory)?;
        let members = directory
            .member_indexes
            .get(&items)
            .and_then(|index| index.members(item_kind));
        let first = members.and_then(|members| members.in_creation_order().next());
        let oldest = first.and_then(|name| directory.tree.get(&items)?.child(name));

        let taken_items = claims
            .as_ref()
            .and_then(|claims| match item_kind.item_locks() {
                Some(_) => TakenItems::scan_locks(directory.znode, directory.tree.get(claims)),
                None => TakenItems::scan(directory, &items, claims),
            });

        let mut recipe = DetectedRecipe::new(recipe, directory);
        // Curator items and ClickHouse items differ only in their data, so an unreadable item could
        // be either.
        if item_kind == MemberKind::CuratorItem && oldest.is_some_and(|item| !item.readable()) {
            recipe.confidence = Confidence::Likely;
        }

        let claim_names = if claims.as_ref() == Some(&items) {
            ClaimNames::ClaimSuffix(claim_suffix(directory, item_kind).to_owned())
        } else {
            ClaimNames::Same
        };

        Some(Self {
            recipe,
            kind,
            item_kind,
            may_have_unseen_claims: item_kind.may_be_claimed_anywhere(),
            depth: saturating_u32(members.map_or(0, Members::len)),
            taken_items: taken_items.unwrap_or_default(),
            oldest: oldest.map(|item| item.stat().ctime),
            findings: directory_findings::foreign_item(directory, &items, item_kind, kind)
                .into_iter()
                .collect(),
            items,
            claims,
            claim_names,
        })
    }

    /// Whether the queue was recognised only by its shape, so that the order in which its items
    /// leave must confirm it. All items must be persistent, because an ephemeral item would not
    /// stay ephemeral when it is moved.
    pub(crate) fn is_hand_written(&self, directory: &Directory<'_>) -> bool {
        let items = directory.members(self.item_kind);

        matches!(
            self.recipe.confidence,
            Confidence::Likely | Confidence::Observed
        ) && self.item_kind == MemberKind::NumberedItem
            && !self.recipe.is_protected()
            && items.is_some_and(|items| items.persistent_count == items.len())
    }

    pub(crate) fn detection_reason(&self) -> DetectionReason {
        match self.recipe.confidence {
            Confidence::Observed => DetectionReason::ItemsLeftInOrder,
            _ => self.recipe.detection_reason(),
        }
    }

    pub(crate) fn has_claims_beside_items(&self) -> bool {
        self.claims.as_ref() == Some(&self.items)
    }

    /// Whether the queue's claims show each attempt of a consumer. A complete lock on an item does
    /// not: each launcher of Nodepool locks a request before it declines it.
    pub(crate) fn shows_attempts(&self) -> bool {
        self.claims.is_some() && self.item_kind.item_locks().is_none()
    }

    /// Whether the directory may have Solr's answers beside the items.
    pub(crate) fn may_have_answers(&self) -> bool {
        self.item_kind == MemberKind::SimpleItem && self.recipe.application.is_some()
    }

    /// Whether the name of a child shows that it is no item: it is one of Solr's answers, or lacks
    /// the number that all items have.
    pub(crate) fn is_other_child(&self, name: &str) -> bool {
        let has_numbers = self.item_kind.is_numbered() && self.recipe.declared.is_none();
        has_numbers && sequence::split(name).is_none_or(|(prefix, _)| prefix == "qnr-")
    }

    /// Whether the directory has no items. The answers to Solr's last requests may remain.
    pub(crate) fn is_empty(&self, directory: &Znode) -> bool {
        let mut children = directory.children();
        children.all(|(name, _)| self.may_have_answers() && self.is_other_child(name))
    }

    /// The name of the item that a child of [`Self::claims`] claims. `None` for a child that is no
    /// claim.
    pub(crate) fn item_of_claim<'a>(&self, claim: &'a str) -> Option<Cow<'a, str>> {
        if self.has_claims_beside_items() {
            claimed_item(claim).map(Cow::from)
        } else {
            self.claim_names.item_of(claim)
        }
    }

    /// The znode with which a consumer would claim an item of this name. `None` if the queue has no
    /// claims.
    pub(crate) fn claim_path(&self, item: &str) -> Option<ZnodePath> {
        self.claims
            .as_ref()?
            .child(&self.claim_names.claim_of(item))
            .ok()
    }

    /// The name of an item without its sequence number.
    pub(crate) fn item_prefix<'a>(&self, name: &'a str) -> Option<&'a str> {
        match &self.recipe.declared {
            None => sequence::split(name).map(|(prefix, _)| prefix),
            Some(declared) => declared.prefix(name),
        }
    }

    /// The same queue without items.
    pub(crate) fn idle(&self) -> Self {
        Self {
            depth: 0,
            taken_items: self
                .taken_items
                .in_flight
                .map(|_| TakenItems::NONE)
                .unwrap_or_default(),
            oldest: None,
            findings: Vec::new(),
            ..self.clone()
        }
    }
}

/// The suffix of the claims that consumers create beside their items. Unless the library is known,
/// the first claim shows it.
fn claim_suffix(directory: &Directory<'_>, item_kind: MemberKind) -> &'static str {
    let [of_taskflow, ..] = CLAIM_SUFFIXES;
    let claims = directory.members(MemberKind::ItemClaim);
    let first = claims.and_then(Members::first);

    first
        .filter(|_| item_kind != MemberKind::TaskflowJob)
        .and_then(|claim| {
            CLAIM_SUFFIXES
                .into_iter()
                .find(|suffix| claim.name.ends_with(suffix))
        })
        .unwrap_or(of_taskflow)
}

impl QueueLayout {
    pub(super) fn applies_to(self, directory: &Directory<'_>) -> bool {
        let has = |kind| directory.members(kind).is_some();
        match self {
            Self::Children(kind) | Self::WithClaims(kind) | Self::Locked(kind) => has(kind),
            // Curator can requeue an item under a longer name (`CuratorGrown`). Such items are not
            // counted, but a directory that has only those is still a queue.
            Self::Curator => has(MemberKind::CuratorItem) || has(MemberKind::CuratorGrown),
            Self::Kazoo => super::kazoo::is_locking_queue(directory),
            Self::TaskFlow => has(MemberKind::TaskflowJob),
        }
    }

    /// The directory of the items, their kind, and the directory of the claims.
    fn locate(
        self,
        directory: &Directory<'_>,
    ) -> Option<(ZnodePath, MemberKind, Option<ZnodePath>)> {
        let path = directory.path.clone();
        Some(match self {
            Self::Children(kind) => (path, kind, None),
            Self::WithClaims(kind) => {
                let claims = directory
                    .members(MemberKind::ItemClaim)
                    .map(|_| path.clone());
                (path, kind, claims)
            }
            Self::Locked(kind) => {
                let locks = path.parent()?.child(kind.item_locks()?).ok()?;
                (path, kind, Some(locks))
            }
            Self::Curator => (path, MemberKind::CuratorItem, directory.lock_path()),
            Self::Kazoo => (
                path.child("entries").ok()?,
                MemberKind::KazooEntry,
                Some(path.child("taken").ok()?),
            ),
            Self::TaskFlow => (path.clone(), MemberKind::TaskflowJob, Some(path)),
        })
    }
}

/// The items that consumers have taken, according to their claims. The numbers are `None` if
/// consumers set no claims.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct TakenItems {
    pub(crate) in_flight: Option<u32>,
    pub(crate) consumers: Option<BTreeSet<SessionId>>,
    /// The time at which the oldest claim was created.
    pub(crate) since: Option<Timestamp>,
    pub(crate) orphans: Vec<OrphanedClaim>,
}

impl TakenItems {
    /// The maximum number of claims that are examined. Any further claims are only counted.
    pub(crate) const MAX_SCANNED: usize = 1_000;
    const NONE: Self = Self {
        in_flight: Some(0),
        consumers: Some(BTreeSet::new()),
        since: None,
        orphans: Vec::new(),
    };

    /// Counts the items whose lock has a holder. Unused locks stay for hours, so the smaller of the
    /// two directories is scanned. Returns `None` if both are too large, or if the locks are
    /// private or left out.
    fn scan_locks(items: &Znode, locks: Option<&Znode>) -> Option<Self> {
        let Some(locks) = locks else {
            return Some(Self::NONE);
        };

        let smaller = std::cmp::min_by_key(items, locks, |directory| directory.child_count());
        if !locks.readable() || locks.is_partial() || smaller.child_count() > Self::MAX_SCANNED {
            return None;
        }

        let names = smaller.children().map(|(name, _)| name);
        let holders: Vec<Stat> = names
            .filter(|name| items.child(name).is_some())
            .filter_map(|name| Some(item_lock_holder(locks, name)?.1))
            .collect();
        let sessions: BTreeSet<SessionId> =
            holders.iter().filter_map(|holder| holder.owner()).collect();

        Some(Self {
            in_flight: Some(saturating_u32(holders.len())),
            consumers: Some(sessions),
            since: holders.iter().map(|holder| holder.ctime).min(),
            orphans: Vec::new(),
        })
    }

    /// Counts the claims in a directory that was declared or learned to hold them. Claims there can
    /// have any names, and `names` tells how they relate to the names of the items. The directory
    /// may be missing, because the server removes empty containers.
    ///
    /// `is_shared` means that another queue or a lock uses the same directory. A child without an
    /// item may then belong to that one, and is not reported as an orphaned claim.
    pub(crate) fn scan_place(
        queue: &Directory<'_>,
        place: &ZnodePath,
        names: &ClaimNames,
        is_shared: bool,
    ) -> Option<Self> {
        if queue.tree.lacks(place) {
            return Some(Self::NONE);
        }
        let directory = queue
            .tree
            .get(place)
            .filter(|znode| znode.shows_children())?;

        let scanned = directory.children().take(Self::MAX_SCANNED);
        // `claims` are the claims whose item exists, and `others` those whose item does not.
        let (claims, others): (Vec<_>, Vec<_>) = scanned
            .filter(|(_, znode)| !znode.is_persistent())
            .filter(|(name, _)| names.item_of(name).is_some())
            .partition(|(name, _)| {
                names
                    .item_of(name)
                    .is_some_and(|it| queue.znode.child(&it).is_some())
            });
        let sessions: BTreeSet<SessionId> = claims
            .iter()
            .filter_map(|(_, claim)| claim.stat().owner())
            .collect();
        let unscanned = directory.child_count().saturating_sub(Self::MAX_SCANNED);

        let orphans = others
            .into_iter()
            .filter(|(name, _)| !is_shared && sequence::split(name).is_some())
            .filter_map(|(name, claim)| {
                Some(OrphanedClaim {
                    path: place.child(name).ok()?,
                    czxid: claim.stat().czxid,
                })
            });

        Some(Self {
            in_flight: Some(saturating_u32(
                queue.znode.child_count().min(claims.len() + unscanned),
            )),
            consumers: Some(sessions),
            since: claims.iter().map(|(_, claim)| claim.stat().ctime).min(),
            orphans: orphans.collect(),
        })
    }

    /// Counts the claims in `taken`, the directory in which the queue's layout keeps them. That may
    /// be the directory of the items itself. A claim whose item is missing is an orphan. Returns
    /// `None` if the claims are unknown.
    fn scan(directory: &Directory<'_>, items_path: &ZnodePath, taken: &ZnodePath) -> Option<Self> {
        let items = directory.tree.get(items_path)?;
        let claims = directory.tree.get(taken)?;
        if !claims.shows_children() {
            return None;
        }

        let index = directory.member_indexes.get(taken);
        let kinds = [
            MemberKind::KazooTaken,
            MemberKind::CuratorItemLock,
            MemberKind::ItemClaim,
        ];
        let Some(members) = kinds.into_iter().find_map(|kind| index?.members(kind)) else {
            // If kazoo's `taken` is empty, or a job board has no claims, then no item is taken. Any
            // other empty directory proves nothing, because it may only be named like a lock path.
            let is_known = taken.name() == "taken" || taken == items_path;
            return is_known.then_some(Self::NONE);
        };

        let mut orphans = Vec::new();
        let mut since = None::<Timestamp>;
        let mut sessions = BTreeSet::<SessionId>::new();
        for position in members.ordered.iter().take(Self::MAX_SCANNED) {
            let Some(claim) = claims.child(&position.name).map(Znode::stat) else {
                continue;
            };

            sessions.extend(claim.owner());
            let item = if taken == items_path {
                claimed_item(&position.name)
            } else {
                None
            };

            if items.child(item.unwrap_or(&position.name)).is_none() {
                let path = taken.child(&position.name).ok();
                orphans.extend(path.map(|path| OrphanedClaim {
                    path,
                    czxid: claim.czxid,
                }));
            } else {
                since = Some(since.map_or(claim.ctime, |since| since.min(claim.ctime)));
            }
        }

        Some(Self {
            in_flight: Some(saturating_u32(members.len().saturating_sub(orphans.len()))),
            consumers: Some(sessions),
            since,
            orphans,
        })
    }
}

/// The name and the stat of the znode that holds the kazoo lock of an item.
pub(crate) fn item_lock_holder<'a>(locks: &'a Znode, item: &str) -> Option<(&'a str, Stat)> {
    let contenders = locks.child(item)?.children();
    let numbered =
        contenders.filter_map(|(name, znode)| Some((sequence::split(name)?.1, name, znode)));
    let (_, name, holder) = numbered.min_by_key(|(number, ..)| *number)?;
    Some((name, holder.stat()))
}
