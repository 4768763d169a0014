//! Presents a cluster to the planners of `zooscope-changes`, as one revision, a probe, and the
//! caller's rules.

use std::sync::Arc;

use zooscope_changes::{Access, LiveTree, ProtectedZnodes, Side};
use zooscope_model::{Revision, Tree};
use zooscope_protocol::action::refusal::AccessRefusal;
use zooscope_protocol::{AclEntry, Refusal, ZnodePath};

use super::probe::ZooKeeperProbe;
use crate::access::Visibility;
use crate::actions::caller::Caller;
use crate::actions::plan::passwords::count_guesses;
use crate::actions::plan::protection::check_protection;

/// The state of a cluster on which one plan is made.
#[derive(Debug)]
pub(super) struct PlannedCluster {
    caller: Caller,
    pub(super) revision: Arc<Revision>,
    visibility: Visibility,
}

impl PlannedCluster {
    pub(super) fn new(caller: &Caller, revision: Arc<Revision>) -> Self {
        Self {
            caller: caller.clone(),
            revision,
            visibility: caller.visibility(),
        }
    }

    /// Returns the caller's cluster at its newest revision.
    pub(super) fn current(caller: &Caller) -> Self {
        Self::new(caller, caller.mirror.current())
    }

    pub(super) fn name(&self) -> &str {
        self.caller.name()
    }

    /// Returns the cluster in the form that the planners take. This opens a ZooKeeper session for
    /// the probe.
    pub(super) async fn open_side(&self) -> Result<Side<'_, ZooKeeperProbe>, Refusal> {
        Ok(Side {
            cluster: self.name(),
            revision: &self.revision,
            access: self,
            probe: ZooKeeperProbe::open(&self.caller.cluster.config).await?,
        })
    }
}

impl LiveTree for PlannedCluster {
    fn newest(&self) -> Tree {
        self.caller.mirror.current().tree.clone()
    }
}

impl Access for PlannedCluster {
    fn can_see(&self, path: &ZnodePath) -> bool {
        self.visibility.can_see(path)
    }

    fn check_all_visible(&self, top: &ZnodePath) -> Result<(), Refusal> {
        let mut znodes = self.revision.tree.subtree(top);
        if !self.visibility.hides_znodes() || znodes.all(|(path, _)| self.can_see(&path)) {
            return Ok(());
        }

        let role = self.caller.principal.role;
        Err(AccessRefusal::PathsHidden { role }.into())
    }

    fn count_guesses(&self, acl: &[AclEntry]) -> Result<(), Refusal> {
        count_guesses(&self.caller, acl)
    }

    fn check_protected(&self, protected: &[ProtectedZnodes]) -> Result<(), Refusal> {
        check_protection(&self.caller, protected, &[])
    }
}
