//! The catalogue: the locks and queues of a tree, and the indexes that are needed to find them. The
//! cost of an update is proportional to the change.
//!
//! Invariant: an updated catalogue equals one that is built from scratch.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use imbl::ordmap::DiffItem;
use imbl::{OrdMap, OrdSet};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Confidence, DeadLetterOrigin, LockKind, RecipeNames, Timestamp, ZnodePath, Zxid,
};

use crate::recognize::family_patterns::family_pattern;
use crate::recognize::members::{
    DEAD_LETTER_PREFIX, Declarations, Directory, INNER_LOCK_SUFFIX, MemberIndex, MemberIndexes,
    WatchEvidence, classify_child,
};
use crate::recognize::recipes::{
    ApplicationRoots, DetectedLock, DetectedQueue, Detection, Symptom, TakenItems,
    dependent_directories, detect, is_lease_directory, is_lease_name, is_single_lock_name,
    lock_by_recipe, may_be_single_lock, symptoms, within,
};
use crate::recognize::roles::{ClaimNames, Role, Roles};
use crate::set_entry;
use crate::tree::{Difference, Name, Tree, Znode, names_by_parent};

mod claim_places;
mod directories;
mod ephemerals;
mod sizes;

pub(crate) use directories::{Directories, FamilyCounts, count_left_over, is_left_over};
pub(crate) use ephemerals::EphemeralIndex;
pub(crate) use sizes::list_bytes;

use claim_places::ClaimPlaces;
use sizes::Sizes;

/// The locks, queues and sessions of a tree. A clone costs a few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Catalog {
    pub(crate) declarations: Arc<Declarations>,
    /// What the servers' reports of watches have shown about each directory, with the directory's
    /// czxid. The directory's [`MemberIndex`] has a copy, but that index is removed when the last
    /// member leaves, while this entry stays.
    pub(crate) evidence: OrdMap<ZnodePath, (Zxid, WatchEvidence)>,
    /// What the behaviour of the clients has shown about paths whose names do not identify them.
    pub(crate) roles: Roles,
    pub(crate) claim_places: ClaimPlaces,
    pub(crate) member_indexes: MemberIndexes,
    /// The directories whose children may be contenders or locks, although their names do not show
    /// it. Only the servers' watches can decide.
    pub(crate) undecided: OrdMap<ZnodePath, ()>,
    pub(crate) locks: OrdMap<ZnodePath, Arc<DetectedLock>>,
    pub(crate) queues: OrdMap<ZnodePath, Arc<DetectedQueue>>,
    pub(crate) ephemerals: EphemeralIndex,
    pub(crate) directories: Directories,
    pub(crate) applications: ApplicationRoots,
}

impl Catalog {
    pub fn of(tree: &Tree, declarations: Arc<Declarations>) -> Self {
        let (mut catalog, mut directories) = Self::indexed(tree, declarations);
        catalog
            .applications
            .add_directories(tree, &ZnodePath::root(), &mut directories);
        catalog.detect_at(tree, &mut directories);
        catalog
    }

    /// Builds the catalogue of a recorded tree, which contains only the znodes of locks and
    /// sessions. `locks` lists the recorded locks with the names of their recipes. `has_held` tells
    /// whether a znode was recorded as a holder, even if its position would make it a waiter.
    pub(crate) fn recorded<'a>(
        tree: &Tree,
        declarations: Arc<Declarations>,
        locks: impl IntoIterator<Item = (&'a ZnodePath, &'a RecipeNames, Confidence)>,
        has_held: impl Fn(&ZnodePath) -> bool,
    ) -> Self {
        const MAX_WAITERS: usize = 1_000;

        let (mut catalog, _) = Self::indexed(tree, declarations);
        for (path, names, confidence) in locks {
            let detect = |catalog: &Self| {
                let directory = catalog.directory(tree, path)?;
                let lock = lock_by_recipe(&directory, names, confidence)?;
                Some(lock.judged(&catalog.declarations, &directory))
            };
            let mut lock = detect(&catalog);

            // In a read/write lock, a contender can hold the lock although it is queued behind one
            // that should block it, for example a reader after a downgrade. The detection above
            // goes only by the order of the znodes, so it takes such a contender for a waiter. If
            // the recording says that one of these waiters held the lock, mark that contender as
            // holding out of turn, and detect the lock again.
            let waiters = match (&lock, catalog.directory(tree, path)) {
                (Some(lock), Some(directory)) if lock.kind == LockKind::ReadWrite => {
                    lock.rule.waiters(&directory, MAX_WAITERS)
                }
                _ => Vec::new(),
            };
            let holders = waiters.iter().filter(|waiter| has_held(&waiter.path));
            let holders: OrdSet<Name> = holders
                .map(|holder| Name::from(holder.name.as_str()))
                .collect();
            if !holders.is_empty()
                && let Some(index) = catalog.member_indexes.get_mut(path)
            {
                Arc::make_mut(index).evidence.holders_out_of_turn = holders;
                lock = detect(&catalog);
            }

            store(&mut catalog.locks, path, lock);
        }
        catalog
    }

    /// Scans the tree and builds all indexes, but detects no locks or queues yet. Also returns the
    /// directories that must be examined for them.
    fn indexed(tree: &Tree, declarations: Arc<Declarations>) -> (Self, BTreeSet<ZnodePath>) {
        let mut catalog = Self {
            declarations,
            ..Self::default()
        };
        let mut changed = BTreeSet::new();
        let mut open = vec![(ZnodePath::root(), tree.root())];

        while let Some((path, znode)) = open.pop() {
            catalog.ephemerals.add(&path, znode);
            catalog.directories.add(&path, znode);

            let has_leases = is_lease_directory(path.name());
            let mut applications = BTreeSet::new();
            for (name, child) in znode.children() {
                ApplicationRoots::add_candidates(name, &mut applications);

                // Most znodes are irrelevant, and building their paths would be expensive.
                if has_leases || catalog.is_relevant(name, child) {
                    open.extend(path.child(name).ok().map(|path| (path, child)));
                }
            }
            catalog.applications.add(&path, znode, applications);

            let declared = catalog.declarations.of(&path);
            // Skip a childless znode, unless a declaration or its name may make it a lock or a
            // queue, or a part of one.
            let is_leaf = znode.child_count() == 0 && declared.is_none();
            if is_leaf
                && !path.name().ends_with(INNER_LOCK_SUFFIX)
                && !may_be_single_lock(&path, znode)
                && catalog.declarations.claims_of(&path).is_none()
                && catalog.declarations.stated_leaf_kind(&path).is_none()
            {
                continue;
            }

            if let Some(index) = MemberIndex::of(&path, znode, declared) {
                catalog.member_indexes.insert(path.clone(), index);
            }
            dependent_directories(tree, &path, &mut changed);
        }

        (catalog, changed)
    }

    /// Whether a znode can belong to a lock, a queue or a session, or is large.
    fn is_relevant(&self, name: &str, znode: &Znode) -> bool {
        let stat = znode.stat();
        znode.child_count() > 0
            || stat.children_created() > 0
            || stat.owner().is_some()
            || self.declarations.has_kinds()
            || name.ends_with(INNER_LOCK_SUFFIX)
            || is_single_lock_name(name)
            || is_lease_name(name)
            || Sizes::includes(znode)
    }

    /// Whether an empty tree has become a large one, as in the first scan. Building a new catalogue
    /// is then faster than an update.
    pub(crate) fn is_first_scan(before: &Tree, after: &Tree) -> bool {
        before.len() == 1 && after.len() > 1_000
    }

    /// Updates the catalogue from the tree `before` to the tree `after`. Returns the directories
    /// that were examined again.
    ///
    /// The indexes of sessions, members and applications are updated first, and each step collects
    /// the directories that it affects. Locks and queues are detected last, because a recipe may
    /// read the indexes of other directories than its own.
    pub(crate) fn update(
        &mut self,
        before: &Tree,
        after: &Tree,
        differences: &[Difference],
    ) -> BTreeSet<ZnodePath> {
        if Self::is_first_scan(before, after) {
            return self.rebuild(after);
        }

        // Collect the directories that each difference can affect, and update the ephemeral znodes
        // of the sessions.
        let mut changed = BTreeSet::new();
        let mut children = names_by_parent(differences);
        for Difference { path, .. } in differences {
            dependent_directories(after, path, &mut changed);
            self.ephemerals.update(path, before, after);

            // Evidence from watches is dropped when its directory is deleted or created again.
            if self.evidence.contains_key(path) && self.evidence_at(path, after.get(path)).is_none()
            {
                self.evidence.remove(path);
            }

            if self.declarations.has_kinds() {
                // An empty directory is a lock or a queue if it is declared.
                children.entry(path.clone()).or_default();
            }
        }

        add_dead_letters(differences, &mut children);

        // Update the member index of each directory whose children have changed.
        for (directory, names) in &children {
            // In a typical small change, the directory is itself the first difference, so the loop
            // above has already added its dependents.
            if differences
                .first()
                .is_none_or(|first| first.path != *directory)
            {
                dependent_directories(after, directory, &mut changed);
            }
            self.update_members(
                before.get(directory),
                after.get(directory),
                directory,
                names,
            );
        }

        // When an application appears or disappears, all locks and queues in its subtree must be
        // recognised again.
        for root in self.applications.update(after, differences) {
            changed.extend(within(&self.locks, &root).map(|(path, _)| path.clone()));
            changed.extend(within(&self.queues, &root).map(|(path, _)| path.clone()));
            self.applications
                .add_directories(after, &root, &mut changed);
        }

        self.directories.update(before, after, differences);
        self.detect_at(after, &mut changed);
        changed
    }

    /// Builds the catalogue from scratch, but keeps the learned roles. Returns all locks, queues
    /// and declared directories.
    fn rebuild(&mut self, tree: &Tree) -> BTreeSet<ZnodePath> {
        let roles = self.roles.clone();
        *self = Self::of(tree, self.declarations.clone());
        self.set_roles(tree, &roles);

        self.locks
            .keys()
            .chain(self.queues.keys())
            .cloned()
            .chain(self.declarations.directories(tree))
            .collect()
    }

    /// Replaces the declarations, and examines the directories that the old or the new ones match.
    /// Returns the directories that may have changed.
    pub(crate) fn set_declarations(
        &mut self,
        tree: &Tree,
        declarations: Arc<Declarations>,
    ) -> BTreeSet<ZnodePath> {
        let mut changed = BTreeSet::new();
        let mut directories = declarations.directories(tree);
        directories.extend(self.declarations.directories(tree));

        for path in &directories {
            let new = declarations.of(path);
            let old = self
                .member_indexes
                .get(path)
                .and_then(|index| index.declared.as_ref());
            if old != new {
                let index = tree
                    .get(path)
                    .and_then(|znode| MemberIndex::of(path, znode, new));
                set_entry(&mut self.member_indexes, path, index);
                dependent_directories(tree, path, &mut changed);
            }
        }

        // Some declarations do not affect the member index: a kind without a pattern for names, and
        // the directory of a queue's claims. Find the paths at which those have changed.
        let kinds = |all: &Declarations, path| (all.stated_kind(path), all.stated_leaf_kind(path));
        let restated = directories
            .iter()
            .filter(|path| kinds(&self.declarations, path) != kinds(&declarations, path));
        changed.extend(restated.cloned());

        let queues = directories.iter().chain(self.claim_places.by_queue.keys());
        let with_new_claims =
            queues.filter(|path| self.declarations.claims_of(path) != declarations.claims_of(path));
        changed.extend(with_new_claims.cloned());

        self.declarations = declarations;
        self.detect_at(tree, &mut changed);
        changed
    }

    /// Replaces the learned roles, and examines the paths whose role has changed, and their
    /// parents. A role may be stored under a pattern such as `/locks/order-*`, and then applies to
    /// all siblings that match it. Returns the examined paths.
    pub(crate) fn set_roles(&mut self, tree: &Tree, roles: &Roles) -> BTreeSet<ZnodePath> {
        let earlier = std::mem::replace(&mut self.roles, roles.clone());
        let patterns = earlier.diff(roles).map(|change| match change {
            DiffItem::Add(pattern, _)
            | DiffItem::Remove(pattern, _)
            | DiffItem::Update {
                new: (pattern, _), ..
            } => pattern.clone(),
        });
        let patterns: BTreeSet<ZnodePath> = patterns.collect();

        let families = patterns
            .iter()
            .filter(|pattern| pattern.name().contains('*'));
        let parents: BTreeSet<ZnodePath> = families.filter_map(ZnodePath::parent).collect();
        let siblings = parents.iter().flat_map(|parent| {
            let children = tree.get(parent).into_iter().flat_map(Znode::children);
            children.filter_map(|(name, _)| parent.child(name).ok())
        });

        let mut changed: BTreeSet<ZnodePath> = siblings
            .filter(|path| patterns.contains(&family_pattern(path)))
            .collect();
        changed.extend(patterns.iter().filter_map(ZnodePath::parent));
        changed.extend(patterns);

        self.detect_at(tree, &mut changed);
        changed
    }

    /// Whether a path is known as a lock of one znode, which is free while it does not exist.
    pub(crate) fn is_single_lock(&self, path: &ZnodePath) -> bool {
        let role = self.roles.get(&family_pattern(path));
        if let Some(kind) = self.declarations.stated_leaf_kind(path) {
            return kind == DeclaredKind::Mutex;
        }

        matches!(role, Some(Role::EphemeralLock | Role::PersistentLock))
            || self
                .declarations
                .of(path)
                .is_some_and(|declared| declared.is_single_znode())
    }

    /// Stores what the servers' watches have shown about directories. Returns the paths that were
    /// examined again.
    pub(crate) fn set_evidence(
        &mut self,
        tree: &Tree,
        found: BTreeMap<ZnodePath, WatchEvidence>,
    ) -> BTreeSet<ZnodePath> {
        let mut changed = BTreeSet::new();
        for (path, evidence) in found {
            let Some((znode, index)) = tree.get(&path).zip(self.member_indexes.get_mut(&path))
            else {
                continue;
            };

            let watched = evidence.watched_znodes.iter();
            let watched = watched.chain(&index.evidence.watched_znodes);
            changed.extend(watched.filter_map(|name| path.child(name).ok()));
            changed.insert(path.clone());

            Arc::make_mut(index).evidence = evidence.clone();
            self.evidence.insert(path, (znode.stat().czxid, evidence));
        }

        self.detect_at(tree, &mut changed);
        changed
    }

    /// Returns the directories for which one report has shown a new pattern of watches that a
    /// second report has yet to confirm.
    pub(crate) fn unconfirmed_patterns(&self) -> impl Iterator<Item = &ZnodePath> {
        self.evidence.keys().filter(|path| {
            let index = self.member_indexes.get(*path);
            index.is_some_and(|index| index.evidence.unconfirmed.is_some())
        })
    }

    /// Returns the stored evidence about a directory, unless the directory has since been deleted
    /// or created again.
    fn evidence_at(&self, path: &ZnodePath, znode: Option<&Znode>) -> Option<&WatchEvidence> {
        let (czxid, evidence) = self.evidence.get(path)?;
        (*czxid == znode?.stat().czxid).then_some(evidence)
    }

    pub(crate) fn directory<'a>(
        &'a self,
        tree: &'a Tree,
        path: &'a ZnodePath,
    ) -> Option<Directory<'a>> {
        Directory::at(tree, &self.member_indexes, path)
    }

    /// Finds the faults of known applications that are visible in this tree.
    pub(crate) fn symptoms(&self, tree: &Tree, at: Timestamp) -> Vec<Symptom> {
        symptoms(
            tree,
            &self.applications,
            &self.member_indexes,
            at,
            |election: &ZnodePath| {
                let lock = self.locks.get(election)?;
                let directory = self.directory(tree, election)?;
                lock.rule.holders(&directory, 1).pop()?.session
            },
        )
    }

    /// Updates a directory's index for the given children.
    fn update_members(
        &mut self,
        before: Option<&Znode>,
        after: Option<&Znode>,
        path: &ZnodePath,
        names: &[&str],
    ) {
        let known = self.member_indexes.get(path);
        let mut index = known.map_or_else(MemberIndex::default, |index| MemberIndex::clone(index));

        // The index has copies of the declaration and of the evidence, so bring those up to date
        // first.
        let declared = self.declarations.of(path).cloned();
        let is_declared = declared.is_some() && after.is_some();
        let evidence = self.evidence_at(path, after).cloned().unwrap_or_default();
        let mut changed = index.declared.is_some() != is_declared || index.evidence != evidence;
        index.declared = if is_declared { declared.clone() } else { None };
        index.evidence = evidence;

        // Classify each changed child in both trees, and move it in the index if the results
        // differ.
        for name in names {
            let classify = |directory: Option<&Znode>| {
                let (name, znode) = directory?.named_child(name)?;
                classify_child(declared.as_deref(), path, name, znode)
            };
            let old = classify(before);
            let new = classify(after);
            if old == new {
                continue;
            }

            changed = true;
            if let Some(old) = old {
                index.remove(&old);
            }
            if let Some(new) = new {
                index.add(&new);
            }
        }

        if changed {
            set_entry(
                &mut self.member_indexes,
                path,
                (!index.is_empty()).then(|| Arc::new(index)),
            );
        }
    }

    /// Whether a directory was declared or seen to contain the claims with which consumers lock the
    /// items of a queue.
    pub(crate) fn holds_claims(&self, path: &ZnodePath) -> bool {
        self.claim_places.contains(path) || self.roles.get(path) == Some(&Role::Claims)
    }

    /// Returns the directory in which consumers claim the items of a queue. A declared directory
    /// takes precedence over a learned one. Returns `None` if the queue has never had children.
    fn claim_place(&self, tree: &Tree, queue: &ZnodePath) -> Option<ZnodePath> {
        let place =
            self.declarations
                .claims_of(queue)
                .or_else(|| match self.roles.get(queue)? {
                    Role::Queue { claims, .. } => claims.clone(),
                    _ => None,
                })?;

        let znode = tree.get(queue)?;
        (znode.child_count() > 0 || znode.stat().children_created() > 0).then_some(place)
    }

    /// Updates the links between queues and their directories of claims. Adds to `changed` the
    /// queues and directories that are affected through these links.
    fn update_claim_places(&mut self, tree: &Tree, changed: &mut BTreeSet<ZnodePath>) {
        let mut places = BTreeSet::new();
        for path in changed.iter() {
            let place = self.claim_place(tree, path);
            if place.as_ref() != self.claim_places.of(path) {
                self.claim_places.set(path, place, &mut places);
            }
        }
        changed.extend(places);

        let queues = changed
            .iter()
            .flat_map(|path| self.claim_places.queues(path));
        let queues: Vec<ZnodePath> = queues.cloned().collect();
        changed.extend(queues);
    }

    /// Adds the facts that the queue's own directory does not show: the claims that are kept
    /// elsewhere, and whether its items were seen to leave in order.
    fn complete_queue(&self, mut queue: DetectedQueue, directory: &Directory<'_>) -> DetectedQueue {
        if !queue.item_kind.may_be_claimed_anywhere() || queue.has_claims_beside_items() {
            return queue;
        }

        if let Some(claims) = self.claim_places.of(directory.path) {
            // The directory of claims is detected again here, because its entry in `locks` may not
            // be up to date yet.
            let place = Directory::at(directory.tree, &self.member_indexes, claims);
            let detected = place.and_then(|place| {
                detect(&place, &self.applications, &self.roles, &self.declarations)
            });
            // The directory is shared if a second queue keeps its claims there, or if it is also a
            // real lock.
            let is_shared = self.claim_places.queues(claims).nth(1).is_some()
                || matches!(detected, Some(Detection::Lock(lock)) if !lock.may_be_claims());
            let names = ClaimNames::learned(&self.roles, directory.path, claims);
            queue.taken_items =
                TakenItems::scan_place(directory, claims, names, is_shared).unwrap_or_default();
            queue.claim_names = names.clone();
            queue.claims = Some(claims.clone());
            queue.may_have_unseen_claims = self.declarations.claims_of(directory.path).is_none();
        }

        let role = self.roles.get(directory.path);
        if matches!(
            role,
            Some(Role::Queue {
                is_confirmed: true,
                ..
            })
        ) && queue.is_hand_written(directory)
        {
            queue.recipe.confidence = Confidence::Observed;
        }
        queue
    }

    /// Detects the lock or queue at each directory, and stores the result. It first extends
    /// `directories` by the paths that are linked to them through claims.
    fn detect_at(&mut self, tree: &Tree, directories: &mut BTreeSet<ZnodePath>) {
        self.update_claim_places(tree, directories);

        for path in directories.iter() {
            let directory = Directory::at(tree, &self.member_indexes, path);
            let index = directory.and_then(|directory| directory.member_index);
            let is_undecided = index.is_some_and(MemberIndex::has_undecided_members);
            if is_undecided != self.undecided.contains_key(path) {
                set_entry(&mut self.undecided, path, is_undecided.then_some(()));
            }

            let detected = directory.and_then(|directory| {
                let detection = detect(
                    &directory,
                    &self.applications,
                    &self.roles,
                    &self.declarations,
                )?;
                // A directory of claims can look like a lock. It counts as one only if its members
                // cannot be claims.
                let is_real_lock =
                    matches!(&detection, Detection::Lock(lock) if !lock.may_be_claims());
                (is_real_lock || !self.holds_claims(path)).then_some((detection, directory))
            });

            let (lock, queue) = match detected {
                Some((Detection::Lock(lock), directory)) => {
                    (Some(lock.judged(&self.declarations, &directory)), None)
                }
                Some((Detection::Queue(queue), directory)) => {
                    (None, Some(self.complete_queue(queue, &directory)))
                }
                None => (None, None),
            };
            store(&mut self.locks, path, lock);
            store(&mut self.queues, path, queue);
        }
    }
}

/// Adds each dead letter whose `origin` has changed to the changed children of its directory,
/// because the origin decides the position of the letter.
fn add_dead_letters<'a>(
    differences: &'a [Difference],
    children: &mut BTreeMap<ZnodePath, Vec<&'a str>>,
) {
    let mut letters: BTreeMap<ZnodePath, BTreeSet<&str>> = BTreeMap::new();
    for Difference { path, .. } in differences {
        if path.name() == DeadLetterOrigin::ZNODE_NAME
            && let Some(letter) = path.segments().rev().nth(1)
            && letter.starts_with(DEAD_LETTER_PREFIX)
            && let Some(directory) = path.parent().and_then(|letter| letter.parent())
        {
            letters.entry(directory).or_default().insert(letter);
        }
    }

    // Each name must appear only once, or the index would count its member twice.
    for (directory, mut names) in letters {
        let known = children.entry(directory).or_default();
        names.extend(known.iter().copied());
        *known = Vec::from_iter(names);
    }
}

/// Stores or removes a value. An equal value keeps its old allocation, so that callers can detect
/// changes by comparing pointers.
fn store<T: PartialEq>(map: &mut OrdMap<ZnodePath, Arc<T>>, path: &ZnodePath, value: Option<T>) {
    if map.get(path).map(Arc::as_ref) != value.as_ref() {
        set_entry(map, path, value.map(Arc::new));
    }
}

/// Adds 1 to the count of a key, or subtracts it. Keys with the count 0 are not stored.
fn count<K: Ord + Clone>(counts: &mut OrdMap<K, u32>, key: &K, add: bool) {
    let count = counts.get(key).copied().unwrap_or(0);
    let count = if add {
        count.saturating_add(1)
    } else {
        count.saturating_sub(1)
    };
    set_entry(counts, key, (count > 0).then_some(count));
}
