//! Recipes: how client libraries and applications lay out the znodes of their locks and queues.
//!
//! The README explains how to add one.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::tree::recipe::{BuiltInRecipe, RecipeKind};
use zooscope_protocol::{Confidence, LockKind, LockMode, QueueKind, RecipeNames, ZnodePath};

use crate::recognize::holders::{HolderRule, ReaderRule};
use crate::recognize::members::{
    Declarations, Directory, INNER_LOCK_SUFFIX, LOCK_PATH_SUFFIXES, MemberKind, REQUESTS,
    WatchPattern, is_symfony_token, request_kind,
};
use crate::recognize::roles::Roles;
use crate::tree::{Tree, Znode};

mod aiozk;
mod applications;
mod clients;
mod curator;
mod declared;
mod detected;
mod kazoo;
mod lock_or_election;
mod observed;
mod release;
mod shapes;
mod software;
#[cfg(test)]
mod tests;
mod zookeeper;

pub(crate) use applications::{
    ApplicationRoots, Extent, KnownApplication, Mode, Symptom, SymptomKind, lacks_leader,
    mapping_of, symptoms, within,
};
pub use applications::{may_mark_secrets, secrets_marked_by};
pub(crate) use declared::stated_while_empty;
pub(crate) use detected::{
    DetectedLock, DetectedQueue, DetectedRecipe, Detection, OrphanedClaim, TakenItems,
    item_lock_holder,
};
pub(crate) use observed::{contender_kind, possible_role, possible_single_role};
pub(crate) use release::{IdentityPin, OldHolder, ReleaseRule};
pub(crate) use shapes::{is_lease_directory, is_lease_name, is_presence_name, may_be_watched_lock};
pub use software::{Capability, RecipeAction, Software, Subject, known_software};
pub(crate) use zookeeper::has_lock_word;

/// How a layout, a fault or the effect of an action is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Evidence {
    /// The real software was run against ZooKeeper, and showed this behaviour.
    Run,
    /// The behaviour was only read in the software's source or documentation, and was never seen in
    /// a run.
    Read,
}

impl Evidence {
    /// Returns this evidence if `has_run` is true, and otherwise lowers it to [`Self::Read`].
    fn only_if(self, has_run: bool) -> Self {
        if has_run { self } else { Self::Read }
    }
}

/// The recipes that may occur at any path, in the order in which they are tried. Recipes that check
/// subdirectories or siblings come before those that only check the names of the children.
/// Uncertain recipes come last.
static RECIPES: &[&Recipe] = &[
    &kazoo::SEMAPHORE,
    &kazoo::SALT_SEMAPHORE,
    &kazoo::LOCKING_QUEUE,
    &curator::SEMAPHORE,
    &kazoo::LEASE,
    &kazoo::MULTI_LEASE,
    &applications::mesos::MESOS_MASTER_BY_NAMES,
    &applications::storm::STORM_LEADER_BY_NAME,
    &kazoo::DOUBLE_BARRIER,
    &curator::DOUBLE_BARRIER,
    &aiozk::DOUBLE_BARRIER,
    &kazoo::SET_PARTITIONER,
    &kazoo::PARTY,
    &kazoo::SHALLOW_PARTY,
    &curator::MIXED_LOCK,
    &shapes::SEVERAL_LIBRARIES,
    &kazoo::READ_WRITE_LOCK,
    &kazoo::LOCK,
    &curator::READ_WRITE_LOCK,
    &curator::MUTEX,
    &curator::LEADER_LATCH,
    &clients::GO_LOCK,
    &zookeeper::WRITE_LOCK,
    &zookeeper::LEADER_ELECTION_SUPPORT,
    &zookeeper::C_LOCK,
    &aiozk::LOCK,
    &aiozk::SHARED_LOCK,
    &aiozk::ELECTION,
    &aiozk::LEASE,
    &aiozk::PARTY,
    &clients::RUST_LEADER_LATCH,
    &clients::RUBY_LOCK,
    &clients::RUBY_SHARED_LOCK,
    &clients::RUBY_SEMAPHORE,
    &clients::RUBY_ELECTION,
    &clients::RUST_LOCK,
    &clients::RUST_ASYNC_LOCK,
    &kazoo::QUEUE,
    &curator::ID_QUEUE,
    &curator::PRIORITY_QUEUE,
    &curator::DELAY_QUEUE,
    &curator::QUEUE_SHARD,
    &curator::QUEUE,
    &zookeeper::QUEUE,
    &clients::RUBY_QUEUE,
    &shapes::TXZOOKEEPER_QUEUE,
    &kazoo::TASKFLOW_JOB_BOARD,
    &DEAD_LETTERS,
    &clients::SHEDLOCK,
    &clients::SYMFONY_LOCK,
    &clients::K3ZKUTIL_LOCK,
    &clients::NODE_MASTER,
    &zookeeper::DOCUMENTED_SHARED_LOCK,
    &zookeeper::DOCUMENTED_LOCK,
    &zookeeper::DOCUMENTED_LOCK_OF_NUMBERS,
    &zookeeper::DOCUMENTED_ELECTION,
    &zookeeper::DOCUMENTED_ELECTION_OF_NUMBERS,
    &zookeeper::MUTUAL_ELECTION,
    &zookeeper::MUTUAL_ELECTION_OF_NUMBERS,
    &curator::DUBBO_INSTANCES,
    &curator::SPRING_CLOUD_INSTANCES,
    &curator::GROUP_MEMBER,
];

/// The recipes that guess from the shape of a directory. They are tried last, and never inside an
/// application, because its description says which of its directories are locks and queues.
static SHAPES: &[&Recipe] = &[
    &shapes::PERSISTENT_LOCK,
    &shapes::QUEUE,
    &shapes::EPHEMERAL_QUEUE,
    &shapes::GROUP,
    &shapes::LEASE,
    &shapes::SINGLE_ELECTION,
    &shapes::SINGLE_LOCK,
];

/// One layout of znodes.
struct Recipe {
    /// The libraries and classes that create this layout.
    names: &'static [&'static str],
    /// How the layout is known.
    evidence: Evidence,
    /// The name of the application that uses this recipe, if that application has no
    /// [`KnownApplication`] of its own.
    used_by: Option<&'static str>,
    structure: Structure,
    /// How sure a match is. It is `Likely` if other applications may create the same layout, and
    /// actions are then disabled.
    confidence: Confidence,
    /// The layout, as a sentence.
    layout: &'static str,
    /// The reason why the console never acts on this recipe, if there is one.
    protection: Option<Guidance>,
    release: ReleaseRule,
    /// Whether the application periodically tries the held lock to see if the holder is alive.
    /// Failed attempts are then not a fault.
    is_probed: bool,
    /// The possible names of the directory. Empty for any name.
    directory: &'static [&'static str],
    /// The names that must exist beside the directory.
    siblings: &'static [&'static str],
    /// An additional condition that the directory must meet.
    matches: fn(&Directory<'_>) -> bool,
    /// A further test of the directory. If it fails, the confidence is lowered to `Likely`.
    is_certain: fn(&Directory<'_>) -> bool,
    /// Whether locks and elections both create these znodes, so that the layout does not tell which
    /// of the two a directory is. A mutex whose confidence is only `Likely` is always treated this
    /// way.
    is_shared: fn(&Directory<'_>) -> bool,
}

#[derive(Clone, Copy)]
enum Structure {
    Lock(LockKind, HolderRule),
    Queue(QueueKind, QueueLayout),
}

/// The location of a queue's items and of its consumers' claims.
#[derive(Clone, Copy)]
enum QueueLayout {
    /// The items are the children of this kind. There are no claims.
    Children(MemberKind),
    /// Like `Children`, but consumers may create claims beside the items.
    WithClaims(MemberKind),
    /// Like `Children`, but each taken item has a lock in [a sibling
    /// directory](MemberKind::item_locks).
    Locked(MemberKind),
    /// Like `Children`, but if the Curator queue was built with a lock path, the claims are in that
    /// sibling directory.
    Curator,
    /// kazoo's `LockingQueue`, which keeps its items in the subdirectory `entries` and its claims
    /// in `taken`.
    Kazoo,
    /// TaskFlow's job board: jobs and claims are both children.
    TaskFlow,
}

/// The default values for the recipes of double barriers.
const DOUBLE_BARRIER: Recipe = Recipe {
    protection: Some(Guidance::Tried(
        "A participant of a double barrier holds nothing that could be released. If it keeps the others from leaving, end its \
         process.",
    )),
    matches: is_barrier,
    is_certain: is_open_barrier,
    ..Recipe::DEFAULT
};

/// Whether a directory is a double barrier. The members of a group have the same names as
/// participants, so either the signal znode or a watch on it must exist.
fn is_barrier(directory: &Directory<'_>) -> bool {
    is_open_barrier(directory) || directory.watch_pattern() == WatchPattern::Barrier
}

fn is_open_barrier(directory: &Directory<'_>) -> bool {
    ["ready", "sentinel"]
        .iter()
        .any(|name| directory.znode.child(name).is_some())
}

/// The default values for elections in which the leader creates a single ephemeral znode.
const LEADER_ZNODE: Recipe = Recipe {
    structure: Structure::Lock(
        LockKind::Election,
        HolderRule::Znode {
            mode: LockMode::Candidate,
        },
    ),
    matches: |directory| !directory.znode.is_persistent(),
    ..Recipe::DEFAULT
};

/// The default values for registries, in which each running member has an ephemeral znode with a
/// name of its own.
const REGISTRY: Recipe = Recipe {
    structure: Structure::group(MemberKind::Ephemeral),
    ..Recipe::DEFAULT
};

/// The directories to which the console moves dead letters.
///
/// A dead letter is a persistent znode with the item's data and ACL, named
/// `letter-<8 digits of a hash of the item's path>-<its czxid, 19 digits>`. Path and czxid identify
/// an item as long as the ensemble exists, so a name is never used twice. The child `origin`
/// contains a `DeadLetterOrigin` as JSON. It is a separate znode so that the item's data stays
/// unchanged. Letters are sorted by the former name in their origin.
const DEAD_LETTERS: Recipe = Recipe {
    names: &["zooscope.DeadLetters"],
    evidence: Evidence::Run,
    structure: Structure::Queue(
        QueueKind::DeadLetter,
        QueueLayout::Children(MemberKind::DeadLetter),
    ),
    layout: "`letter-<8 digits>-<19 digits>` persistent, with `origin` below it: the dead letters of this console.",
    ..Recipe::DEFAULT
};

impl Recipe {
    const DEFAULT: Self = Self {
        names: &[],
        evidence: Evidence::Read,
        used_by: None,
        structure: Structure::Lock(LockKind::Mutex, HolderRule::KazooSemaphore),
        confidence: Confidence::Certain,
        layout: "",
        protection: None,
        release: ReleaseRule::UNKNOWN,
        is_probed: false,
        directory: &[],
        siblings: &[],
        matches: |_| true,
        is_certain: |_| true,
        is_shared: |_| false,
    };

    fn kind(&self) -> RecipeKind {
        match self.structure {
            Structure::Lock(kind, _) => RecipeKind::Lock(kind),
            Structure::Queue(kind, _) => RecipeKind::Queue(kind),
        }
    }

    fn applies_to(&self, directory: &Directory<'_>) -> bool {
        let has_members = match &self.structure {
            Structure::Lock(_, rule) => rule.applies_to(directory),
            Structure::Queue(_, layout) => layout.applies_to(directory),
        };
        let exists = |name: &&str| directory.sibling(name).is_some();
        has_members && self.siblings.iter().all(exists) && (self.matches)(directory)
    }

    fn apply(&self, directory: &Directory<'_>) -> Option<Detection> {
        Some(match self.structure {
            Structure::Lock(kind, rule) => {
                Detection::Lock(DetectedLock::new(directory, self, kind, rule))
            }
            Structure::Queue(kind, layout) => {
                Detection::Queue(DetectedQueue::new(directory, self, kind, layout)?)
            }
        })
    }
}

impl Structure {
    const fn mutex(members: MemberKind) -> Self {
        Self::Lock(
            LockKind::Mutex,
            HolderRule::First {
                members,
                mode: LockMode::Exclusive,
            },
        )
    }

    const fn election(members: MemberKind) -> Self {
        Self::Lock(
            LockKind::Election,
            HolderRule::First {
                members,
                mode: LockMode::Candidate,
            },
        )
    }

    const fn read_write(members: MemberKind) -> Self {
        Self::Lock(
            LockKind::ReadWrite,
            HolderRule::ReadWrite {
                members,
                readers: ReaderRule::Nearest,
            },
        )
    }

    const fn single(kind: LockKind, mode: LockMode) -> Self {
        Self::Lock(kind, HolderRule::Znode { mode })
    }

    const fn group(members: MemberKind) -> Self {
        Self::Lock(LockKind::Group, HolderRule::Group(members))
    }
}

/// All recipes, those of known applications first, each with its application.
fn all_recipes() -> impl Iterator<Item = (Option<&'static KnownApplication>, &'static Recipe)> {
    let of_applications = applications::APPLICATIONS.iter().flat_map(|application| {
        let recipes = application.recipes.iter();
        recipes.map(move |(_, recipe)| (Some(*application), *recipe))
    });
    of_applications.chain(RECIPES.iter().chain(SHAPES).map(|recipe| (None, *recipe)))
}

pub fn built_in_recipes() -> Vec<BuiltInRecipe> {
    // The variants of a recipe have the same layout, and are listed only once.
    let mut layouts = BTreeSet::new();
    let recipes = all_recipes().map(|(_, recipe)| recipe);
    let recipes = recipes.filter(|recipe| layouts.insert(recipe.layout));

    let describe = |recipe: &Recipe| BuiltInRecipe {
        recipe: names_of(recipe.names),
        kind: recipe.kind(),
        confidence: recipe.confidence,
        layout: recipe.layout.to_owned(),
    };
    recipes.map(describe).collect()
}

fn names_of(names: &[&str]) -> RecipeNames {
    RecipeNames(names.iter().map(|name| (*name).to_owned()).collect())
}

/// Builds the lock at a directory when the names of its recipe are already known. The znodes that
/// once identified the recipe are not examined again.
pub(crate) fn lock_by_recipe(
    directory: &Directory<'_>,
    names: &RecipeNames,
    confidence: Confidence,
) -> Option<DetectedLock> {
    if directory
        .declared()
        .is_some_and(|declared| declared.recipe() == *names)
    {
        return match declared::detect(directory)? {
            Detection::Lock(lock) => Some(lock),
            Detection::Queue(_) => None,
        };
    }

    if let Some(lock) = observed::by_names(directory, names) {
        return Some(lock);
    }

    // A recipe may have gained names at its start since the lock was recorded.
    let recorded = Vec::from_iter(names.0.iter().map(String::as_str));
    let named = all_recipes().filter_map(|(application, recipe)| match recipe.structure {
        Structure::Lock(kind, rule) if recipe.names.ends_with(&recorded) => {
            Some((application, recipe, kind, rule))
        }
        _ => None,
    });

    // The variants of a recipe have the same names, so choose the one that best fits the directory
    // and the confidence.
    let (application, recipe, kind, rule) = named.min_by_key(|(_, recipe, _, rule)| {
        (
            recipe.names.len(),
            !rule.applies_to(directory),
            recipe.confidence != confidence,
        )
    })?;
    let mut lock = DetectedLock::new(directory, recipe, kind, rule);
    if matches!(confidence, Confidence::Observed | Confidence::Declared) {
        return Some(lock.confirmed());
    }

    lock.recipe.confidence = confidence;
    lock.recipe.assign_to(application);
    if application.is_some() {
        lock.kind_evidence = KindEvidence::Application;
    }
    Some(lock)
}

pub(crate) fn detect(
    directory: &Directory<'_>,
    applications: &ApplicationRoots,
    roles: &Roles,
    declarations: &Declarations,
) -> Option<Detection> {
    let declared = declared::detect(directory).map(|detected| (None, detected));
    let (application, mut detected) =
        declared.or_else(|| detect_built_in(directory, applications, roles, declarations))?;
    if detected.is_left_out(directory) {
        return None;
    }

    if let (Some(_), Detection::Lock(lock)) = (application, &mut detected) {
        lock.kind_evidence = KindEvidence::Application;
    }

    let recipe = match &mut detected {
        Detection::Lock(lock) => &mut lock.recipe,
        Detection::Queue(queue) => &mut queue.recipe,
    };
    recipe.assign_to(application.or_else(|| applications.owner(directory.path)));
    Some(detected)
}

/// Detects a lock or a queue with the built-in recipes. If the recipe belongs to an application,
/// that application is returned too.
///
/// The recipes of the enclosing applications are tried first, then [`RECIPES`], and then
/// [`SHAPES`]. Unless an application's recipe has matched, the observed behaviour of clients and
/// the declarations can then correct the result.
fn detect_built_in(
    directory: &Directory<'_>,
    applications: &ApplicationRoots,
    roles: &Roles,
    declarations: &Declarations,
) -> Option<(Option<&'static KnownApplication>, Detection)> {
    if is_part(directory) {
        return None;
    }

    let name = directory.path.name();
    let apply = |recipe: &Recipe| {
        let is_named = recipe.directory.is_empty() || recipe.directory.contains(&name);
        (is_named && recipe.applies_to(directory)).then(|| recipe.apply(directory))?
    };

    applications
        .recipes_at(directory.path)
        .find_map(|(application, recipe)| Some((Some(application), apply(recipe)?)))
        .or_else(|| {
            let is_unowned = || !applications.may_own(directory.tree, directory.path);
            let shape = || {
                SHAPES
                    .iter()
                    .find_map(|recipe| apply(recipe))
                    .filter(|_| is_unowned())
            };

            let mut found = RECIPES
                .iter()
                .find_map(|recipe| apply(recipe))
                .or_else(shape);
            if !roles.is_empty() && is_unowned() {
                found = observed::detect(directory, roles, found);
            }
            Some((None, declared::correct(directory, declarations, found)?))
        })
        .filter(|(_, detected)| detected.is_visible(directory))
}

/// Whether a directory is an inner part of a lock or a queue, such as the `locks` of a Curator
/// semaphore. Such a directory is not reported by itself, because the whole lock or queue is
/// recognised at the [outer directory](outer_directory).
fn is_part(directory: &Directory<'_>) -> bool {
    let outer = outer_directory(directory.path);
    let outer = outer.as_ref().and_then(|path| directory.other(path));
    outer.is_some_and(|outer| match directory.path.name() {
        "leases" => curator::is_semaphore(&outer),
        "locks" => curator::has_inner_lock(&outer),
        "entries" | "taken" => kazoo::is_locking_queue(&outer),
        _ => outer.znode.is_left_out() || kazoo::is_semaphore(&outer),
    })
}

/// Returns the directory of the lock or queue to which the directory `part` may belong, judging by
/// its name. For example, `/s/leases` may be a part of a Curator semaphore `/s`, and `/s-__lock__`
/// of a kazoo semaphore `/s`.
pub(crate) fn outer_directory(part: &ZnodePath) -> Option<ZnodePath> {
    match part.name() {
        "leases" | "locks" | "entries" | "taken" => part.parent(),
        name => {
            let outer = name.strip_suffix(INNER_LOCK_SUFFIX)?;
            part.parent()?.child(outer).ok()
        }
    }
}

/// The siblings that may form one lock or queue with a directory, judging by their names.
pub(crate) fn counterparts(directory: &ZnodePath) -> Vec<ZnodePath> {
    let Some(parent) = directory.parent() else {
        return Vec::new();
    };

    let name = directory.name();
    let parts = PARTS.iter().filter(|(part, _)| *part == name);
    let mut names: Vec<String> = parts.map(|(_, other)| (*other).to_owned()).collect();
    for suffix in LOCK_PATH_SUFFIXES.into_iter().chain([INNER_LOCK_SUFFIX]) {
        names.push([name, suffix].concat());
        names.extend(name.strip_suffix(suffix).map(str::to_owned));
    }

    let paths = names.iter().filter_map(|name| parent.child(name).ok());
    paths.collect()
}

/// The names of the subdirectories of Curator's semaphore and of kazoo's `LockingQueue`. Each name
/// is paired with that of the other subdirectory of the same recipe.
pub(crate) const PARTS: [(&str, &str); 4] = [
    ("leases", "locks"),
    ("locks", "leases"),
    ("entries", "taken"),
    ("taken", "entries"),
];

/// The names of locks that are a single znode.
static SINGLE_ZNODE_LOCKS: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let single = RECIPES.iter().filter(|recipe| {
        matches!(
            recipe.structure,
            Structure::Lock(_, HolderRule::Znode { .. })
        )
    });

    single
        .flat_map(|recipe| recipe.directory)
        .copied()
        .collect()
});

/// Whether a znode with this name may be a lock without members.
pub(crate) fn is_single_lock_name(name: &str) -> bool {
    SINGLE_ZNODE_LOCKS.contains(&name)
}

/// Whether a znode without children may be a lock.
pub(crate) fn may_be_single_lock(path: &ZnodePath, znode: &Znode) -> bool {
    is_single_lock_name(path.name()) || is_single_lock(znode) || shapes::is_lease(path, znode)
}

fn is_single_lock(znode: &Znode) -> bool {
    znode.is_ephemeral() && (is_symfony_token(znode.data()) || clients::is_k3zkutil_lock(znode))
}

/// Adds a directory to `found`, together with every directory whose recognition depends on it.
pub(crate) fn dependent_directories(
    tree: &Tree,
    directory: &ZnodePath,
    found: &mut BTreeSet<ZnodePath>,
) {
    static WITH_SIBLINGS: LazyLock<Vec<&Recipe>> = LazyLock::new(|| {
        RECIPES
            .iter()
            .copied()
            .filter(|recipe| !recipe.siblings.is_empty())
            .collect()
    });

    let name = directory.name();
    let parent = directory.parent();
    let parent_znode = parent.as_ref().and_then(|parent| tree.get(parent));
    let znode = if directory.is_root() {
        Some(tree.root())
    } else {
        parent_znode.and_then(|parent| parent.child(name))
    };

    found.insert(directory.clone());
    // A subdirectory such as `leases` or `locks` is recognised by its siblings, and Flink's `locks`
    // also by the data of its parent. So a change of this directory can affect those
    // subdirectories.
    found.extend(
        PARTS
            .iter()
            .filter_map(|(part, _)| existing_child(directory, znode, part)),
    );

    let Some(parent) = parent else {
        return;
    };

    // The following siblings depend on this directory: those whose recipe requires a sibling of
    // this name, the other part of the same recipe, the queue or semaphore whose lock path or inner
    // lock this directory is, and this directory's own inner lock.
    let other_part = PARTS
        .iter()
        .find(|(part, _)| *part == name)
        .map(|(_, other)| *other);
    let beside = WITH_SIBLINGS
        .iter()
        .filter(|recipe| recipe.siblings.contains(&name));

    let suffixes = LOCK_PATH_SUFFIXES.iter().chain([&INNER_LOCK_SUFFIX]);
    let siblings = beside
        .flat_map(|recipe| recipe.directory)
        .copied()
        .chain(other_part);
    let siblings = siblings.chain(suffixes.filter_map(|suffix| name.strip_suffix(suffix)));
    found.extend(siblings.filter_map(|name| existing_child(&parent, parent_znode, name)));
    found.extend(existing_child(
        &parent,
        parent_znode,
        &[name, INNER_LOCK_SUFFIX].concat(),
    ));
    found.extend(queue_of_item_lock(directory, &parent));
    // If the directory is a part of a recipe, that recipe is recognised at the parent.
    found.extend(other_part.map(|_| parent));
}

fn existing_child(path: &ZnodePath, znode: Option<&Znode>, name: &str) -> Option<ZnodePath> {
    znode?.child(name)?;
    path.child(name).ok()
}

/// The queue whose item is locked at this path, judging by the names.
fn queue_of_item_lock(lock: &ZnodePath, locks: &ZnodePath) -> Option<ZnodePath> {
    let is_item_lock = request_kind(lock.name())?.item_locks() == Some(locks.name());
    is_item_lock.then(|| locks.parent()?.child(REQUESTS).ok())?
}
