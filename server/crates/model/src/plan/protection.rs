//! Protects znodes from direct edits. Members of locks and queues have their own actions, and
//! znodes of other applications need a policy rule.

use std::iter::successors;

use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::ZnodeRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::protection::{DirectoryKind, Protection, RecipeDirectory};
use zooscope_protocol::{Confidence, LockKind, Refusal, ZnodePath};

use super::checks::check_actions_on;
use super::holder::is_in_inner_lock;
use super::left_out::{check_mirrored, check_parts};
use crate::recognize::members::LOCK_PATH_SUFFIXES;
use crate::recognize::recipes::{DetectedLock, DetectedQueue, DetectedRecipe, outer_directory};
use crate::state::ClusterState;

#[derive(Clone, Copy)]
pub(super) enum LockOrQueue<'a> {
    Lock(&'a DetectedLock),
    Queue(&'a DetectedQueue),
}

/// The lock or queue to which a znode belongs.
struct Owner<'a> {
    path: ZnodePath,
    lock_or_queue: LockOrQueue<'a>,
    /// Whether the znode is a member, or lies below one. If not, the znode is the directory that
    /// contains the members.
    is_member: bool,
}

/// Checks that the data of a znode may be replaced, or that the znode may be deleted. Returns
/// warnings for the operator.
///
/// # Errors
/// If the znode is reserved, or is a member of a lock or queue that has actions of its own. Also if
/// the znode is left out, or may belong to a partly left-out lock or queue.
pub fn check_change(state: &ClusterState, znode: &ZnodePath) -> Result<Vec<Warning>, Refusal> {
    check_reserved(znode)?;
    check_mirrored(state, znode)?;
    check_parts(state, znode)?;

    // The members of a lock or queue that has its own actions must never be edited directly. If a
    // setting switches those actions off, `other_application` below would return only a warning,
    // which a policy rule can override. So that case is refused first.
    let owner = owner(state, znode);
    if owner.as_ref().is_some_and(Owner::has_own_actions) {
        check_actions_on(state, znode)?;
    }
    if let Some(warning) = other_application(state, znode) {
        return Ok(vec![warning]);
    }

    let Some(owner) = owner else {
        let neighbour = state.catalog.applications.neighbour(znode);
        let application = neighbour.map(|application| Verbatim::new(application.name));
        return Ok(Vec::from_iter(
            application.map(|application| Warning::BesideApplication { application }),
        ));
    };
    if owner.has_own_actions() {
        let refusal = ZnodeRefusal::MemberOfRecipe {
            path: znode.into(),
            owner: owner.directory(),
        };
        return Err(refusal.into());
    }

    Ok(vec![owner.warning()])
}

/// Checks that an action may create the znode `path`, whose nearest existing ancestor is `parent`.
pub(super) fn check_new_child(
    state: &ClusterState,
    parent: &ZnodePath,
    path: &ZnodePath,
) -> Result<Vec<Warning>, Refusal> {
    let owner = owner(state, parent);
    if owner.as_ref().is_some_and(Owner::refuses_children) {
        check_actions_on(state, parent)?;
    }
    if let Some(warning) =
        other_application(state, parent).or_else(|| application_warning(state, path))
    {
        return Ok(vec![warning]);
    }

    let Some(owner) = owner else {
        return Ok(Vec::new());
    };
    if owner.refuses_children() {
        let owner = owner.directory();
        return Err(ZnodeRefusal::ChildOfRecipe { owner }.into());
    }

    Ok(vec![owner.warning()])
}

/// Refuses the znodes of ZooKeeper and of this console.
///
/// # Errors
/// For the root, and at or below `/zookeeper` and `/zooscope`.
pub fn check_reserved(path: &ZnodePath) -> Result<(), Refusal> {
    match path.segments().next() {
        None | Some("zookeeper") => {
            Err(ZnodeRefusal::ReservedByZookeeper { path: path.into() }.into())
        }
        Some("zooscope") => Err(ZnodeRefusal::ReservedByConsole { path: path.into() }.into()),
        Some(_) => Ok(()),
    }
}

/// Refuses a path at which no znode can be created.
///
/// ZooKeeper's `PathUtils.validatePath` refuses the surrogates of UTF-16, and with them each
/// character beyond U+FFFF. [`ZnodePath`] accepts those, because ClickHouse Keeper does.
///
/// # Errors
/// For such a character, and if [`check_reserved`] fails.
pub fn check_new_path(path: &ZnodePath) -> Result<(), Refusal> {
    if path.as_str().chars().any(|c| c.len_utf16() > 1) {
        return Err(ZnodeRefusal::UnsupportedCharacter { path: path.into() }.into());
    }
    check_reserved(path)
}

/// Returns the lock whose path is this directory or its parent. Deleted children of such a
/// directory are never restored.
pub fn enclosing_lock(state: &ClusterState, directory: &ZnodePath) -> Option<ZnodePath> {
    [Some(directory.clone()), directory.parent()]
        .into_iter()
        .flatten()
        .find(|path| state.lock(path).is_some())
}

/// The lock, semaphore or election that a znode holds or waits for.
pub fn lock_of_member(state: &ClusterState, znode: &ZnodePath) -> Option<ZnodePath> {
    let owner = owner(state, znode).filter(|owner| owner.is_member)?;
    (owner.lock_or_queue.kind() != DirectoryKind::Queue).then_some(owner.path)
}

/// Returns the lock or queue of which an unreadable znode may be a member. Its data and owner are
/// unknown, so any child of a lock counts as a possible member.
pub(super) fn possible_owner(state: &ClusterState, znode: &ZnodePath) -> Option<RecipeDirectory> {
    let own =
        owner(state, znode).filter(|owner| owner.is_member || owner.lock_or_queue.is_in_use());
    let of_parent = || {
        let owner = owner(state, &znode.parent()?)?;
        (owner.lock_or_queue.kind() == DirectoryKind::Lock).then_some(owner)
    };

    Some(own.or_else(of_parent)?.directory())
}

/// The kind and the path of the lock or queue whose members are the children of a directory.
pub fn recipe_directory(
    state: &ClusterState,
    directory: &ZnodePath,
) -> Option<(DirectoryKind, ZnodePath)> {
    let owner = owner(state, directory)?;
    Some((owner.lock_or_queue.kind(), owner.path))
}

/// The warning for a znode that belongs to another application, or whose actions are switched off.
pub(super) fn other_application(state: &ClusterState, znode: &ZnodePath) -> Option<Warning> {
    match owner(state, znode).and_then(|owner| owner.protection()) {
        Some(
            protection @ (Protection::OtherApplication { .. } | Protection::ProtectedRecipe { .. }),
        ) => Some(Warning::Protection { protection }),
        _ => application_warning(state, znode),
    }
}

/// Returns the warning for a path that belongs to a known application, or whose actions are
/// switched off. For an application, the warning includes the recommended fix. The znode need not
/// exist.
pub fn application_warning(state: &ClusterState, path: &ZnodePath) -> Option<Warning> {
    let of_application = state
        .catalog
        .applications
        .protection(&state.tree, path, state.at);
    let protection = of_application.or_else(|| state.declarations().actions_off(path))?;

    Some(Warning::Protection { protection })
}

/// Finds the lock or queue to which a znode belongs, by walking up from the znode. `child` is the
/// step of the path just below `directory`. A recipe at the znode's own level always owns it, but a
/// recipe further up only if the path leads through one of its members.
fn owner<'a>(state: &'a ClusterState, znode: &ZnodePath) -> Option<Owner<'a>> {
    let mut child = None;
    for directory in successors(Some(znode.clone()), ZnodePath::parent) {
        let candidates = [
            Some(directory.clone()),
            outer_directory(&directory),
            queue_of_claims(state, &directory),
        ];
        for path in candidates.into_iter().flatten() {
            let Some(lock_or_queue) = LockOrQueue::at(state, &path) else {
                continue;
            };

            let is_member =
                lock_or_queue.has_member(state, &path, child.as_ref().unwrap_or(&directory));
            if is_member || child.is_none() {
                return Some(Owner {
                    path,
                    lock_or_queue,
                    is_member,
                });
            }
        }

        child = Some(directory);
    }

    None
}

/// The queue whose consumers claim their items in this directory.
fn queue_of_claims(state: &ClusterState, directory: &ZnodePath) -> Option<ZnodePath> {
    let mut known = state.catalog.claim_places.queues(directory);
    if let Some(path) = known.find(|path| state.queue(path).is_some()) {
        return Some(path.clone());
    }

    let mut names = LOCK_PATH_SUFFIXES
        .iter()
        .filter_map(|suffix| directory.name().strip_suffix(suffix));
    names.find_map(|name| {
        let path = directory.parent()?.child(name).ok()?;
        let queue = state.queue(&path)?;
        (queue.claims.as_ref() == Some(directory)).then_some(path)
    })
}

impl<'a> LockOrQueue<'a> {
    pub(super) fn at(state: &'a ClusterState, path: &ZnodePath) -> Option<Self> {
        state
            .lock(path)
            .map(Self::Lock)
            .or_else(|| state.queue(path).map(Self::Queue))
    }

    pub(super) fn recipe(self) -> &'a DetectedRecipe {
        match self {
            Self::Lock(lock) => &lock.recipe,
            Self::Queue(queue) => &queue.recipe,
        }
    }

    pub(super) fn is_certain(self) -> bool {
        self.recipe().confidence != Confidence::Likely
    }

    /// Whether a client holds or waits for the lock, or processes an item of the queue.
    pub(super) fn is_in_use(self) -> bool {
        match self {
            Self::Lock(lock) => {
                lock.kind != LockKind::Group && lock.counts.held_by + lock.counts.waiter_count > 0
            }
            Self::Queue(queue) => queue.taken_items.in_flight.is_some_and(|count| count > 0),
        }
    }

    pub(super) fn kind(self) -> DirectoryKind {
        match self {
            Self::Lock(lock) if lock.kind == LockKind::Group => DirectoryKind::Group,
            Self::Lock(_) => DirectoryKind::Lock,
            Self::Queue(_) => DirectoryKind::Queue,
        }
    }

    pub(super) fn directory(self, path: &ZnodePath) -> RecipeDirectory {
        RecipeDirectory {
            kind: self.kind(),
            path: path.into(),
        }
    }

    /// Returns whether `znode` is a member of this lock or queue, which is at `path`. For a lock,
    /// the znodes of its inner lock and its companion znode count too, and for a queue, the claims.
    fn has_member(self, state: &ClusterState, path: &ZnodePath, znode: &ZnodePath) -> bool {
        let is_in = |directory: &ZnodePath| znode.parent().as_ref() == Some(directory);
        match self {
            Self::Lock(lock) => {
                let companion = lock.rule.companion_name();
                state
                    .directory(path)
                    .is_some_and(|directory| lock.rule.member(&directory, znode).is_some())
                    || is_in_inner_lock(lock, path, znode)
                    || is_in(path) && companion == Some(znode.name())
            }
            Self::Queue(queue) => {
                let is_ephemeral = || {
                    state
                        .tree
                        .get(znode)
                        .is_some_and(|znode| znode.is_ephemeral())
                };

                is_in(&queue.items)
                    && state
                        .items(queue)
                        .is_some_and(|items| items.item(znode.name()).is_some())
                    || queue.claims.as_ref().is_some_and(is_in) && is_ephemeral()
            }
        }
    }
}

impl Owner<'_> {
    fn has_own_actions(&self) -> bool {
        self.is_member && self.protection().is_none()
    }

    fn refuses_children(&self) -> bool {
        self.lock_or_queue.is_certain() && self.protection().is_none()
    }

    /// Returns the reason why a change needs a policy rule that allows it, or `None` if no rule is
    /// needed.
    fn protection(&self) -> Option<Protection> {
        if let Some(protection) = self.lock_or_queue.recipe().protection() {
            return Some(protection);
        }

        let is_likely_member = self.is_member && !self.lock_or_queue.is_certain();
        is_likely_member.then(|| Protection::LikelyMember {
            owner: self.directory(),
        })
    }

    fn warning(&self) -> Warning {
        match self.protection() {
            Some(protection) => Warning::Protection { protection },
            None => Warning::UsedByClients {
                owner: self.directory(),
            },
        }
    }

    fn directory(&self) -> RecipeDirectory {
        self.lock_or_queue.directory(&self.path)
    }
}
