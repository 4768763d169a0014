//! Checks the znodes that an undo or an import creates in one cluster, and raises their counters.

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, OnceLock};

use zooscope_cluster::zookeeper::Error;
use zooscope_model::{
    NewChildren, Revision, check_change, check_reserved, enclosing_lock, new_children,
};
use zooscope_protocol::action::Warning;
use zooscope_protocol::action::refusal::{ExecutionRefusal, TreeRefusal, ZnodeRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::protection::Protection;
use zooscope_protocol::{Refusal, ZnodePath};

use super::counters::{Counters, Shortfall};
use super::preflight::{CREATE, DELETE, Preflight};
use super::unused_import::without_imports;
use crate::actions::change::{Acl, Change, ChangeKind, Data, is_numbered};
use crate::actions::transaction::is_complete;

/// The outer error ends the planning. The inner one leaves out a znode.
pub(super) type Checked<T> = Result<Result<T, Refusal>, Refusal>;

#[derive(Debug)]
pub(super) struct TreeBuilder {
    pub(super) preflight: Preflight,
    pub(super) revision: Arc<Revision>,
    /// The znodes that will be created, with their ACLs.
    created: HashMap<ZnodePath, Acl>,
    left_out: HashSet<ZnodePath>,
    /// How many children will be created in each directory.
    new_children: HashMap<ZnodePath, u32>,
    /// The existing directories that get children.
    pub(super) directories: HashMap<ZnodePath, NewChildren>,
    /// The counter that each directory must reach.
    wanted_counters: HashMap<ZnodePath, u32>,
    /// The top of all changes.
    scope: ZnodePath,
    /// Made when the first protected znode is met.
    without_imports: OnceLock<Option<Revision>>,
}

impl TreeBuilder {
    pub(super) fn new(preflight: Preflight, revision: Arc<Revision>, scope: &ZnodePath) -> Self {
        Self {
            preflight,
            revision,
            created: HashMap::new(),
            left_out: HashSet::new(),
            new_children: HashMap::new(),
            directories: HashMap::new(),
            wanted_counters: HashMap::new(),
            scope: scope.clone(),
            without_imports: OnceLock::new(),
        }
    }

    pub(super) fn creates(&self, path: &ZnodePath) -> bool {
        self.created.contains_key(path)
    }

    /// Checks that the data or the ACL of a znode may be replaced, and returns the warnings.
    pub(super) fn check_edit(&self, path: &ZnodePath) -> Result<Vec<Warning>, Refusal> {
        let mut warnings = check_change(&self.revision, path)?;
        warnings.retain(|warning| self.applies(warning, path));
        Ok(warnings)
    }

    /// `false` for the protection of an application that only an unused import has brought about.
    pub(super) fn applies(&self, warning: &Warning, path: &ZnodePath) -> bool {
        let Warning::Protection {
            protection: Protection::OtherApplication { .. } | Protection::ProtectedRecipe { .. },
        } = warning
        else {
            return true;
        };

        let earlier = || without_imports(&self.revision, &self.scope);
        let earlier = self.without_imports.get_or_init(earlier).as_ref();
        earlier.is_none_or(|earlier| new_children(earlier, path).protection.is_some())
    }

    /// The lock of which a new znode would be a member, so that it must be left out.
    pub(super) fn joined_lock(&self, path: &ZnodePath) -> Option<ZnodePath> {
        let parent = path.parent().filter(|_| is_numbered(path))?;
        self.directories.get(&parent)?.check(path.name()).err()?;
        enclosing_lock(&self.revision, &parent)
    }

    /// The descendants of a missing znode that is left out are left out too.
    pub(super) fn leave_out(&mut self, path: &ZnodePath) {
        self.left_out.insert(path.clone());
    }

    /// `None` unless the parent is left out.
    pub(super) fn parent_refusal(&self, parent: &ZnodePath) -> Option<Refusal> {
        let refusal = || {
            TreeRefusal::ParentLeftOut {
                parent: parent.into(),
            }
            .into()
        };
        self.left_out.contains(parent).then(refusal)
    }

    /// The complete ACL that a directory has or will get.
    pub(super) async fn acl_of(&mut self, directory: &ZnodePath) -> Result<Option<Acl>, Refusal> {
        if let Some(acl) = self.created.get(directory) {
            return Ok(Some(acl.clone()));
        }
        if self.left_out.contains(directory) {
            return Ok(None);
        }

        let acl = self.preflight.acl(directory).await?.ok();
        Ok(acl.map(|(acl, _)| acl).filter(|acl| is_complete(acl)))
    }

    /// Plans a znode that does not exist. Its parent must exist, or must have been passed before.
    pub(super) async fn create(
        &mut self,
        path: &ZnodePath,
        data: Data,
        acl: Acl,
    ) -> Checked<Change> {
        let parent = path.parent().unwrap_or_default();
        let checked = match self.check_parent(path, &parent).await? {
            Ok(claim) => {
                let acl = acl.clone();
                let kind = ChangeKind::Create { data, acl, claim };
                self.check_write(Change::new(path.clone(), kind)).await?
            }
            Err(refusal) => Err(refusal),
        };

        if checked.is_ok() {
            self.created.insert(path.clone(), acl);
            *self.new_children.entry(parent).or_default() += 1;
        } else {
            self.leave_out(path);
        }
        Ok(checked)
    }

    /// Like [`Self::check_change`]. Also refuses an ACL with a scheme that the server does not know.
    pub(super) async fn check_write(&mut self, change: Change) -> Checked<Change> {
        if let ChangeKind::Create { acl, .. } | ChangeKind::SetAcl { acl, .. } = &change.kind
            && let Some(scheme) = self.preflight.unknown_scheme(acl).await?
        {
            let (path, scheme) = ((&change.path).into(), Verbatim::new(scheme));
            return Ok(Err(TreeRefusal::SchemeUnknown { path, scheme }.into()));
        }

        Ok(self.check_change(change))
    }

    /// Refuses a write with an incomplete ACL, or one that ZooKeeper would not accept because of its size.
    pub(super) fn check_change(&self, change: Change) -> Result<Change, Refusal> {
        let path = || (&change.path).into();
        check_reserved(&change.path)?;

        if let ChangeKind::Create { acl, .. } | ChangeKind::SetAcl { acl, .. } = &change.kind
            && !is_complete(acl)
        {
            return Err(TreeRefusal::PasswordHashesMissing { path: path() }.into());
        }
        let limit = self.preflight.limit();
        if change.transaction_bytes(limit) > limit.max_bytes {
            return Err(TreeRefusal::RequestTooLarge { path: path() }.into());
        }

        Ok(change)
    }

    /// Returns the claim that must not exist, if the parent is a queue.
    async fn check_parent(
        &mut self,
        path: &ZnodePath,
        parent: &ZnodePath,
    ) -> Checked<Option<ZnodePath>> {
        let cannot_create = || TreeRefusal::CreatePermissionMissing {
            directory: parent.into(),
        };

        if let Some(refusal) = self.parent_refusal(parent) {
            return Ok(Err(refusal));
        }

        if let Some(acl) = self.created.get(parent).cloned() {
            // If it cannot be tried now, the execution shows it.
            let is_denied = self.preflight.grants(&acl, CREATE).await? == Some(false);
            return Ok(if is_denied {
                Err(cannot_create().into())
            } else {
                Ok(None)
            });
        }

        if !self.directories.contains_key(parent) {
            if let Err(refusal) = Box::pin(self.check_existing(parent)).await? {
                return Ok(Err(refusal));
            }
            let mut directory = new_children(&self.revision, parent);
            directory
                .protection
                .take_if(|warning| !self.applies(warning, parent));
            self.directories.insert(parent.clone(), directory);
        }
        if !self.preflight.directory(parent).await?.create {
            return Ok(Err(cannot_create().into()));
        }

        let directory = self.directories.get(parent);
        Ok(directory.map_or(Ok(None), |directory| directory.check(path.name())))
    }

    async fn check_existing(&mut self, directory: &ZnodePath) -> Checked<()> {
        let parent = directory.into();

        Ok(match self.preflight.acl(directory).await? {
            Ok((_, stat)) => match stat.owner() {
                Some(session) => Err(ZnodeRefusal::EphemeralParent { parent, session }.into()),
                None => Ok(()),
            },
            Err(Error::NoNode) => Err(ZnodeRefusal::ParentDeleted { parent }.into()),
            // Creating a child needs no READ permission.
            Err(_) => Ok(()),
        })
    }

    /// The next sequential child of a directory must get at least this number.
    pub(super) fn want_counter(&mut self, path: &ZnodePath, children_created: u32) {
        if children_created > 0 && !path.is_root() {
            let wanted = self.wanted_counters.entry(path.clone()).or_default();
            *wanted = children_created.max(*wanted);
        }
    }

    /// Decides which counters are raised. Call it after all znodes are planned.
    pub(super) async fn counters(&mut self) -> Result<Counters, Refusal> {
        let mut shortfalls = Vec::new();
        let mut untouched = HashSet::new();

        for (path, wanted) in std::mem::take(&mut self.wanted_counters) {
            let new = self.new_children.get(&path).copied().unwrap_or(0);
            let Some(missing) = self
                .missing_numbers(&path, wanted.saturating_sub(new))
                .await?
            else {
                continue;
            };

            let is_allowed = match self.created.get(&path).cloned() {
                Some(acl) => {
                    self.preflight.grants(&acl, CREATE).await? == Some(true)
                        && self.preflight.grants(&acl, DELETE).await? == Some(true)
                }
                None => {
                    let rights = self.preflight.directory(&path).await?;
                    rights.create && rights.delete
                }
            };

            if new == 0 && !self.creates(&path) {
                untouched.insert(path.clone());
            }
            shortfalls.push(Shortfall {
                path,
                missing,
                is_allowed,
            });
        }

        // The job does not make these worse.
        let mut counters = Counters::choose(shortfalls);
        counters.too_low.retain(|path| !untouched.contains(path));
        Ok(counters)
    }

    /// `None` if the directory will not exist, if its counter is high enough, or if it must not be touched.
    async fn missing_numbers(
        &mut self,
        path: &ZnodePath,
        wanted: u32,
    ) -> Result<Option<u32>, Refusal> {
        if self.creates(path) || wanted == 0 {
            return Ok(Some(wanted).filter(|missing| *missing > 0));
        }

        let mirrored = self.revision.tree.get(path);
        if mirrored.is_none_or(|znode| znode.stat().children_created() >= wanted) {
            return Ok(None);
        }

        let gets_children = self.new_children.contains_key(path);
        if !gets_children && !new_children(&self.revision, path).is_idle() {
            return Ok(None);
        }

        // The mirror may be behind.
        let Ok((_, stat)) = self.preflight.acl(path).await? else {
            return Ok(None);
        };
        let missing = wanted.saturating_sub(stat.children_created());
        Ok(Some(missing).filter(|missing| *missing > 0 && stat.owner().is_none()))
    }

    /// Raises the counter of each new directory right after its creation, so that its clients get low numbers for the shortest time.
    pub(super) fn with_raises(&self, changes: Vec<Change>, counters: &Counters) -> Vec<Change> {
        if counters.raised.is_empty() {
            return changes;
        }

        let mut all = Vec::with_capacity(changes.len());
        for change in changes {
            let is_new = matches!(change.kind, ChangeKind::Create { .. });
            let by = counters.raised.get(&change.path).filter(|_| is_new);
            let raises = by.map(|by| Change::raises(&change.path, *by, self.preflight.limit()));

            all.push(change);
            all.extend(raises.into_iter().flatten());
        }
        all
    }

    /// The changes that raise the counters of existing directories.
    pub(super) fn raises_of_existing(&self, counters: &Counters) -> Vec<Change> {
        let mut existing: Vec<_> = counters.raised.iter().collect();
        existing.retain(|(path, _)| !self.creates(path));
        existing.sort();

        let raises =
            |(path, by): (&ZnodePath, &u32)| Change::raises(path, *by, self.preflight.limit());
        existing.into_iter().flat_map(raises).collect()
    }
}

/// The refusal for a new znode that would inherit an ACL that the console cannot read completely.
pub(super) fn parent_acl_unknown(parent: &ZnodePath) -> Refusal {
    ExecutionRefusal::AclIncomplete {
        path: parent.into(),
    }
    .into()
}
