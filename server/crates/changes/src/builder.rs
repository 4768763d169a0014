//! Checks the znodes that an undo or an import creates in one cluster, and raises the sequence
//! counters of their directories.

use std::collections::{BTreeSet, HashMap, HashSet};
use std::ops::Range;
use std::sync::OnceLock;

use zooscope_model::{
    NewChildren, Place, Revision, Znode, application_warning, check_change, check_mirrored,
    check_reserved, enclosing_lock, new_children,
};
use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::{ExecutionRefusal, TreeRefusal, ZnodeRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::{Refusal, ZnodePath};

use crate::acl::{Acl, CREATE, DELETE, is_complete};
use crate::change::{Change, ChangeKind, Data, is_numbered};
use crate::counters::{Counters, Reordered, Shortfall, counter_after};
use crate::draft::Decision;
use crate::numbering::{Numbering, sequence_number};
use crate::probe::{Answer, Probe};
use crate::side::Side;
use crate::unused_import::without_imports;

#[derive(Debug)]
pub(crate) struct TreeBuilder<'a, P> {
    pub(crate) side: Side<'a, P>,
    /// The znodes that will be created, with their ACLs.
    created: HashMap<ZnodePath, Acl>,
    left_out: HashSet<ZnodePath>,
    /// How many children will be created in each directory.
    new_children: HashMap<ZnodePath, u32>,
    /// The existing directories in which the plan creates children.
    pub(crate) directories: HashMap<ZnodePath, NewChildren>,
    /// The value that the sequence counter of each directory must reach.
    wanted_counters: HashMap<ZnodePath, u32>,
    /// The items that producers have added to each directory, and that make way for the new ones.
    produced: HashMap<ZnodePath, HashSet<ZnodePath>>,
    /// The root of the subtree that contains all changes.
    scope: ZnodePath,
    /// The revision without the znodes that the console has imported. It is computed only if the
    /// plan touches a protected znode.
    without_imports: OnceLock<Option<Revision>>,
}

impl<'a, P: Probe> TreeBuilder<'a, P> {
    pub(crate) fn new(side: Side<'a, P>, scope: &ZnodePath) -> Self {
        Self {
            side,
            created: HashMap::new(),
            left_out: HashSet::new(),
            new_children: HashMap::new(),
            directories: HashMap::new(),
            wanted_counters: HashMap::new(),
            produced: HashMap::new(),
            scope: scope.clone(),
            without_imports: OnceLock::new(),
        }
    }

    pub(crate) fn creates(&self, path: &ZnodePath) -> bool {
        self.created.contains_key(path)
    }

    /// Checks that the data or the ACL of a znode may be replaced, and returns the warnings.
    pub(crate) fn check_edit(&self, path: &ZnodePath) -> Result<Vec<Warning>, Refusal> {
        let mut warnings = check_change(self.side.revision, path)?;
        warnings.retain(|warning| self.applies(warning, path));
        Ok(warnings)
    }

    /// Returns the protection warning for a path that belongs to an application.
    pub(crate) fn application_warning(&self, path: &ZnodePath) -> Option<Warning> {
        application_warning(self.side.revision, path).filter(|warning| self.applies(warning, path))
    }

    /// Returns whether a warning is relevant. An application needs no protection if its znodes were
    /// only imported, and no client has used them.
    fn applies(&self, warning: &Warning, path: &ZnodePath) -> bool {
        let Warning::Protection {
            protection:
                Protection::OtherApplication { .. }
                | Protection::PossibleApplication { .. }
                | Protection::ProtectedRecipe { .. },
        } = warning
        else {
            return true;
        };

        // The protection is checked again on the tree without the imported znodes. The warning
        // stays if the path is protected there too, or if there is no such tree.
        let earlier = || without_imports(self.side.revision, &self.scope);
        let earlier = self.without_imports.get_or_init(earlier).as_ref();
        earlier.is_none_or(|earlier| new_children(earlier, path).protection.is_some())
    }

    /// Returns the lock that a new znode at this path would join as a member. Such a znode must be
    /// left out.
    pub(crate) fn joined_lock(&self, path: &ZnodePath) -> Option<ZnodePath> {
        let parent = path.parent()?;
        if !is_numbered(path) || self.directories.get(&parent)?.check(path.name()).is_ok() {
            return None;
        }

        enclosing_lock(self.side.revision, &parent)
    }

    /// Records that a missing znode will not be created, so that its descendants are left out too.
    pub(crate) fn leave_out_descendants(&mut self, path: &ZnodePath) {
        self.left_out.insert(path.clone());
    }

    /// Returns the refusal for the children of `parent`, if `parent` itself is left out of the
    /// plan.
    pub(crate) fn parent_left_out(&self, parent: &ZnodePath) -> Option<Refusal> {
        if !self.left_out.contains(parent) {
            return None;
        }

        let parent = parent.into();
        Some(TreeRefusal::ParentLeftOut { parent }.into())
    }

    /// Returns the ACL that a directory has or will get, or `None` if that ACL is not completely
    /// known.
    pub(crate) async fn acl_of(&mut self, directory: &ZnodePath) -> Result<Option<Acl>, Refusal> {
        if let Some(acl) = self.created.get(directory) {
            return Ok(Some(acl.clone()));
        }
        if self.left_out.contains(directory) {
            return Ok(None);
        }

        Ok(match self.side.probe.acl(directory).await? {
            Answer::Found(acl, _) if is_complete(&acl) => Some(acl),
            _ => None,
        })
    }

    /// Plans the creation of a znode. Its parent must either exist, or have been planned by an
    /// earlier call.
    pub(crate) async fn create(
        &mut self,
        path: &ZnodePath,
        data: Data,
        acl: Acl,
    ) -> Result<Decision, Refusal> {
        if let Err(refusal) = check_mirrored(self.side.revision, path) {
            self.leave_out_descendants(path);
            return Ok(Decision::LeaveOut(refusal));
        }

        let parent = path.parent().unwrap_or_default();
        let claim = match self.parent_obstacle(&parent).await? {
            Some(refusal) => Err(refusal),
            None => self.check_name(&parent, path.name()),
        };

        let decision = match claim {
            Ok(claim) => {
                let acl = acl.clone();
                let kind = ChangeKind::Create { data, acl, claim };
                self.decide(Change::new(path.clone(), kind)).await?
            }
            Err(refusal) => Decision::LeaveOut(refusal),
        };

        match decision {
            Decision::Write(_) => {
                let produced = self.produced.get(&parent);
                if produced.is_some_and(|items| items.contains(path)) {
                    self.want_counter(&parent, counter_after(path.name()));
                }

                self.created.insert(path.clone(), acl);
                *self.new_children.entry(parent).or_default() += 1;
            }
            Decision::LeaveOut(_) => self.leave_out_descendants(path),
        }
        Ok(decision)
    }

    /// Leaves out a write that fails [`Self::check_write`], or whose ACL has a scheme that the
    /// server does not know.
    pub(crate) async fn decide(&mut self, change: Change) -> Result<Decision, Refusal> {
        if let ChangeKind::Create { acl, .. } | ChangeKind::SetAcl { acl, .. } = &change.kind
            && let Some(scheme) = self.side.probe.unknown_scheme(acl).await?
        {
            return Ok(Decision::leave_out(TreeRefusal::SchemeUnknown {
                path: (&change.path).into(),
                scheme: Verbatim::new(scheme),
            }));
        }

        Ok(Decision::from_check(self.check_write(change)))
    }

    /// Refuses a write with an incomplete ACL, or one that ZooKeeper would not accept because of
    /// its size.
    pub(crate) fn check_write(&self, change: Change) -> Result<Change, Refusal> {
        let path = || (&change.path).into();
        check_reserved(&change.path)?;

        if let ChangeKind::Create { acl, .. } | ChangeKind::SetAcl { acl, .. } = &change.kind
            && !is_complete(acl)
        {
            return Err(TreeRefusal::PasswordHashesMissing { path: path() }.into());
        }

        let limit = self.side.probe.limit();
        if change.transaction_bytes(limit) > limit.max_bytes {
            return Err(TreeRefusal::RequestTooLarge { path: path() }.into());
        }

        Ok(change)
    }

    /// Returns the reason why no children can be created in a directory, if there is one.
    async fn parent_obstacle(&mut self, parent: &ZnodePath) -> Result<Option<Refusal>, Refusal> {
        if let Some(refusal) = self.parent_left_out(parent) {
            return Ok(Some(refusal));
        }

        let may_create = if let Some(acl) = self.created.get(parent) {
            // If the probe cannot determine the permission, the plan assumes it, and the execution
            // will show whether that was right.
            self.side.probe.grants(acl, CREATE).await? != Some(false)
        } else {
            if !self.directories.contains_key(parent)
                && let Some(refusal) = Box::pin(self.add_directory(parent)).await?
            {
                return Ok(Some(refusal));
            }
            self.side.probe.directory_rights(parent).await?.create
        };
        if may_create {
            return Ok(None);
        }

        let directory = parent.into();
        Ok(Some(
            TreeRefusal::CreatePermissionMissing { directory }.into(),
        ))
    }

    /// Records how clients use an existing directory. Returns a refusal instead if the directory is
    /// gone or ephemeral.
    async fn add_directory(&mut self, path: &ZnodePath) -> Result<Option<Refusal>, Refusal> {
        let parent = path.into();
        match self.side.probe.acl(path).await? {
            Answer::Found(_, stat) => {
                if let Some(session) = stat.owner() {
                    return Ok(Some(
                        ZnodeRefusal::EphemeralParent { parent, session }.into(),
                    ));
                }
            }
            Answer::Missing => return Ok(Some(ZnodeRefusal::ParentDeleted { parent }.into())),
            // Creating a child needs no READ permission.
            Answer::Forbidden => {}
        }

        let mut directory = new_children(self.side.revision, path);
        directory
            .protection
            .take_if(|warning| !self.applies(warning, path));
        self.directories.insert(path.clone(), directory);
        Ok(None)
    }

    /// Refuses a name with which the new znode would join a lock. If the parent is a queue, returns
    /// the path of the znode with which a consumer would claim the new item. That znode must not
    /// exist.
    fn check_name(&self, parent: &ZnodePath, name: &str) -> Result<Option<ZnodePath>, Refusal> {
        match self.directories.get(parent) {
            Some(directory) if !self.creates(parent) => directory.check(name),
            _ => Ok(None),
        }
    }

    /// Records that the next sequential child of a directory must get a number of at least
    /// `children_created`.
    pub(crate) fn want_counter(&mut self, path: &ZnodePath, children_created: u32) {
        // Raising a counter creates children, so it is only done in directories whose children are
        // mirrored.
        let has_mirrored_children = || self.side.revision.leave_out.place(path) == Place::Mirrored;

        if children_created > 0 && !path.is_root() && has_mirrored_children() {
            let wanted = self.wanted_counters.entry(path.clone()).or_default();
            *wanted = children_created.max(*wanted);
        }
    }

    /// Records that the next item of a queue must be numbered after the new znode at `path`. Call
    /// it if that znode got its number from another directory.
    pub(crate) fn want_counter_after(&mut self, path: &ZnodePath) {
        let parent = path.parent().unwrap_or_default();
        let directory = self.directories.get(&parent);
        let is_queue = directory.is_some_and(|directory| directory.is_consumed);

        // Most queues are recognized only by their items, so any empty directory may be one.
        let mirrored = self.side.revision.tree.get(&parent);
        let is_empty = mirrored.is_none_or(|znode| znode.stat().num_children == 0);

        if self.creates(path) && (is_queue || is_empty) {
            self.want_counter(&parent, counter_after(path.name()));
        }
    }

    /// Records that a producer has added this item, which must come after those that the job
    /// creates in its directory.
    pub(crate) fn add_produced(&mut self, item: ZnodePath) {
        let directory = item.parent().unwrap_or_default();
        self.produced.entry(directory).or_default().insert(item);
    }

    /// Decides which counters are raised. Call it after all znodes are planned.
    pub(crate) async fn counters(&mut self) -> Result<Counters, Refusal> {
        let mut shortfalls = Vec::new();
        let mut untouched = HashSet::new();
        let mut missing_ranges = HashMap::new();

        let wanted_counters = std::mem::take(&mut self.wanted_counters);
        for (path, wanted) in wanted_counters.clone() {
            // Each child that the plan creates raises the counter by one anyway, so only the rest
            // is missing.
            let new = self.new_children.get(&path).copied().unwrap_or(0);
            let missing = self
                .missing_numbers(&path, wanted.saturating_sub(new))
                .await?;
            if missing == 0 {
                continue;
            }

            let is_allowed = self.may_raise(&path).await?;
            if new == 0 && !self.creates(&path) {
                untouched.insert(path.clone());
            }
            missing_ranges.insert(path.clone(), wanted - missing..wanted);
            shortfalls.push(Shortfall {
                path,
                missing,
                is_allowed,
            });
        }

        // A counter that was too low before is not worth a warning, unless the job adds children to
        // its directory.
        let mut counters = Counters::choose(shortfalls);
        counters.too_low.retain(|path| !untouched.contains(path));

        missing_ranges.retain(|path, _| !counters.raised.contains_key(path));
        counters.reordered = self.first_reordered(&missing_ranges);

        for numbering in self.numberings(&wanted_counters) {
            let directory = &numbering.directory;
            if missing_ranges.contains_key(directory) {
                continue;
            }

            if self.may_raise(directory).await? {
                counters.numberings.push(numbering);
            } else if counters.unguarded.is_none() && self.side.access.can_see(directory) {
                counters.unguarded = Some(numbering.directory);
            }
        }
        Ok(counters)
    }

    /// Returns whether the console may create and delete children in a directory.
    pub(crate) async fn may_raise(&mut self, path: &ZnodePath) -> Result<bool, Refusal> {
        let probe = &mut self.side.probe;

        Ok(match self.created.get(path) {
            Some(acl) => {
                probe.grants(acl, CREATE).await? == Some(true)
                    && probe.grants(acl, DELETE).await? == Some(true)
            }
            None => {
                let rights = probe.directory_rights(path).await?;
                rights.create && rights.delete
            }
        })
    }

    /// Returns the directories in which the plan creates children with numbers that producers could
    /// get, or already have. They are sorted by path.
    fn numberings(&mut self, wanted_counters: &HashMap<ZnodePath, u32>) -> Vec<Numbering> {
        let directories = self.created.keys().filter_map(|child| {
            let number = sequence_number(child.name())?;
            let (path, wanted) = wanted_counters.get_key_value(&child.parent()?)?;
            (number < *wanted).then_some((path, *wanted))
        });

        let mut numberings = Vec::new();
        for (path, wanted) in BTreeSet::from_iter(directories) {
            let mirrored = self.side.revision.tree.get(path);
            let stat = mirrored.filter(|_| !self.creates(path)).map(Znode::stat);
            let stat = stat.unwrap_or_default();

            let numbering = Numbering {
                cluster: self.side.cluster.to_owned(),
                directory: path.clone(),
                wanted,
                counter: stat.children_created(),
                planned_at: stat.pzxid,
                produced: self.produced.remove(path).unwrap_or_default(),
            };
            if numbering.counter < wanted || numbering.early_count() > 0 {
                numberings.push(numbering);
            }
        }
        numberings
    }

    /// Returns the first visible directory in which the plan creates a child with a number that the
    /// directory will use again. `reused` has those numbers for each directory.
    fn first_reordered(&self, reused: &HashMap<ZnodePath, Range<u32>>) -> Option<Reordered> {
        let directories = self.created.keys().filter_map(|child| {
            let number = sequence_number(child.name())?;
            let (path, numbers) = reused.get_key_value(&child.parent()?)?;
            (numbers.contains(&number) && self.side.access.can_see(path)).then_some((path, numbers))
        });

        let (path, numbers) = directories.min_by_key(|(path, _)| *path)?;
        Some(Reordered {
            path: path.clone(),
            reused: numbers.clone(),
        })
    }

    /// Returns how far the sequence counter of a directory is below `wanted`. Returns 0 if the
    /// directory will not exist, or must not be touched.
    async fn missing_numbers(&mut self, path: &ZnodePath, wanted: u32) -> Result<u32, Refusal> {
        if self.creates(path) || wanted == 0 {
            return Ok(wanted);
        }

        let mirrored = self.side.revision.tree.get(path);
        if mirrored.is_none_or(|znode| znode.stat().children_created() >= wanted) {
            return Ok(0);
        }

        let gets_children = self.new_children.contains_key(path);
        if !gets_children && !new_children(self.side.revision, path).is_idle() {
            return Ok(0);
        }

        // Ask ZooKeeper for the counter, because the mirror may be behind.
        Ok(match self.side.probe.acl(path).await? {
            Answer::Found(_, stat) if stat.owner().is_none() => {
                wanted.saturating_sub(stat.children_created())
            }
            _ => 0,
        })
    }

    /// Inserts the changes that raise the counter of each new directory right after its creation.
    /// This minimizes the time in which clients could get sequence numbers that are too low.
    pub(crate) fn with_raises(&self, changes: Vec<Change>, counters: &Counters) -> Vec<Change> {
        if counters.raised.is_empty() {
            return changes;
        }

        let limit = self.side.probe.limit();
        let mut all = Vec::with_capacity(changes.len());
        for change in changes {
            let raises = match (&change.kind, counters.raised.get(&change.path)) {
                (ChangeKind::Create { .. }, Some(by)) => Change::raises(&change.path, *by, limit),
                _ => Vec::new(),
            };

            all.push(change);
            all.extend(raises);
        }
        all
    }

    /// The changes that raise the counters of existing directories.
    pub(crate) fn raises_of_existing(&self, counters: &Counters) -> Vec<Change> {
        let mut existing: Vec<_> = counters.raised.iter().collect();
        existing.retain(|(path, _)| !self.creates(path));
        existing.sort();

        let limit = self.side.probe.limit();
        let raises = |(path, by): (&ZnodePath, &u32)| Change::raises(path, *by, limit);
        existing.into_iter().flat_map(raises).collect()
    }
}

/// The refusal for a new znode that would inherit an ACL that the console cannot read completely.
pub(crate) fn parent_acl_unknown(parent: &ZnodePath) -> Refusal {
    ExecutionRefusal::AclIncomplete {
        path: parent.into(),
    }
    .into()
}
