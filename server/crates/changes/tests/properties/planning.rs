//! Gathers the input of the planners as the server does, for a caller who may see and change
//! everything.

use std::ops::ControlFlow;

use futures::executor::block_on;
use zooscope_changes::{
    Access, Acl, Answer, ComparedTrees, FileContent, ImportedFile, LiveTree, Masks,
    ProtectedZnodes, SavedTransaction, Side, TransferInput, TransferKind, TransferSource,
    TreeDraft, UndoInput, UndoneTransfer, is_complete, plan_acl_change, plan_deletion,
    plan_transfer, plan_undo, undo_scopes,
};
use zooscope_model::{
    EqualZnodes, Revision, Subtree, Tree, TreeLimit, Znode, compare_trees, deletable_tree, target,
};
use zooscope_protocol::action::AclSource;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::tree::compare::{ComparisonCounts, DifferenceKind, ZnodeDifference};
use zooscope_protocol::{AclEntry, ClusterInfo, Refusal, Timestamp, ZnodePath};

use crate::ensemble::{Bytes, Ensemble};
use crate::probe::MemoryProbe;
use crate::scenario::{Clusters, Scenario, TARGET, source_top, target_top};

#[derive(Debug)]
struct Unrestricted;

/// An ensemble with a mirror that is up to date.
#[derive(Debug)]
struct Mirrored<'a> {
    name: &'a str,
    ensemble: &'a Ensemble,
    revision: Revision,
}

pub(crate) fn transfer(scenario: &Scenario, clusters: &Clusters) -> Result<TreeDraft, Refusal> {
    let request = scenario.request();
    let source = Mirrored::new(clusters, scenario.source_cluster());
    let target = Mirrored::new(clusters, TARGET);

    let acls_compared = request.acls == AclSource::Source;
    let input = TransferInput {
        kind: scenario.kind,
        request: &request,
        compared: ComparedTrees {
            source: Subtree {
                tree: &source.revision.tree,
                top: &source_top(),
            },
            target: &target.revision.tree,
            differences: &differences(&source, &target, acls_compared),
            // The counts only appear in the texts of a plan.
            counts: ComparisonCounts::default(),
            acls_compared,
        },
        masks: &Unrestricted,
    };

    let source = match scenario.kind {
        TransferKind::Import => TransferSource::File(source.export()),
        TransferKind::Copy | TransferKind::Move => TransferSource::Cluster(source.side()),
    };
    let planned = block_on(plan_transfer(input, source, target.side()))?;
    Ok(planned.draft)
}

/// Deletes the source of the scenario, or gives it a new ACL.
pub(crate) fn subtree_change(
    scenario: &Scenario,
    clusters: &Clusters,
    new_acl: Option<Acl>,
) -> Result<TreeDraft, Refusal> {
    let cluster = Mirrored::new(clusters, scenario.source_cluster());
    let top = source_top();
    let znode = cluster.revision.tree.get(&top).unwrap();
    let tree = deletable_tree(
        &cluster.revision,
        &target(top.clone(), znode),
        TreeLimit::JOB,
    )?;

    let Some(acl) = new_acl else {
        return block_on(plan_deletion(cluster.side(), top, tree));
    };
    let action = JobAction::SetAcl {
        acl: acl.to_vec(),
        acl_version: znode.stat().aversion,
    };
    block_on(plan_acl_change(cluster.side(), action, top, tree, acl))
}

/// Plans an undo. `action` is the action of the job that saved the transactions.
pub(crate) fn undo(
    scenario: &Scenario,
    clusters: &Clusters,
    action: &JobAction,
    transactions: Vec<SavedTransaction>,
) -> Result<TreeDraft, Refusal> {
    let scopes = undo_scopes(&transactions);
    let changed: Vec<_> = scopes
        .keys()
        .map(|name| Mirrored::new(clusters, name))
        .collect();
    let sides = changed.iter().map(Mirrored::side).zip(scopes.values());

    let source_cluster = scenario.source_cluster();
    let transfer = UndoneTransfer {
        is_move: matches!(action, JobAction::Move {}),
        from: &source_top(),
        to: &target_top(),
        source_cluster,
        source_tree: &IdleTree(clusters[source_cluster].mirrored()),
        source_access: &Unrestricted,
    };

    let is_transfer = matches!(action, JobAction::Copy {} | JobAction::Move {});
    let input = UndoInput {
        transactions,
        scope: ZnodePath::root(),
        access: &Unrestricted,
        transfer: is_transfer.then_some(transfer),
        allow_reorder: false,
    };
    block_on(plan_undo(input, sides.collect()))
}

/// Compares the two mirrored trees, and also the long data and ACLs that the mirrors lack.
fn differences(
    source: &Mirrored<'_>,
    target: &Mirrored<'_>,
    with_acls: bool,
) -> Vec<ZnodeDifference> {
    let tops = [source_top(), target_top()];
    let [from, to] = [(source, &tops[0]), (target, &tops[1])].map(|(side, top)| Subtree {
        tree: &side.revision.tree,
        top,
    });

    let mut differences = Vec::new();
    compare_trees(from, to, EqualZnodes::All, &mut |mut znode| {
        // For a znode that exists on both sides, the kind is decided again from the full data and
        // the ACLs. `is_same_acl` is `None` if the console cannot read enough to tell.
        if let None | Some(DifferenceKind::Data | DifferenceKind::Counter) = znode.kind {
            let source_path = znode.path.rebased(to.top, from.top).unwrap();
            let is_same_data = source.ensemble.znodes[&source_path].data
                == target.ensemble.znodes[&znode.path].data;
            let is_same_acl = match (
                source.ensemble.acl(&source_path),
                target.ensemble.acl(&znode.path),
            ) {
                _ if !with_acls => Some(true),
                (Answer::Found(left, _), Answer::Found(right, _)) if left != right => Some(false),
                (Answer::Found(acl, _), Answer::Found(..)) if is_complete(&acl) => Some(true),
                _ => None,
            };

            znode.kind = match (is_same_data, is_same_acl) {
                (true, Some(true)) => znode.kind,
                (true, Some(false)) => Some(DifferenceKind::Acl),
                (true, None) => Some(DifferenceKind::Unknown),
                (false, Some(false)) => Some(DifferenceKind::DataAndAcl),
                (false, _) => Some(DifferenceKind::Data),
            };
        }

        differences.extend(znode.into_difference());
        ControlFlow::Continue(())
    })
    .unwrap();

    differences
}

impl<'a> Mirrored<'a> {
    fn new(clusters: &'a Clusters, name: &'a str) -> Self {
        let ensemble = &clusters[name];
        let first = Revision::first(ClusterInfo::default(), Timestamp::default());
        let revision = first.next(ensemble.mirrored(), ClusterInfo::default(), first.at);

        Self {
            name,
            ensemble,
            revision,
        }
    }

    fn side(&self) -> Side<'_, MemoryProbe<'_>> {
        Side {
            cluster: self.name,
            revision: &self.revision,
            access: &Unrestricted,
            probe: MemoryProbe::new(self.ensemble),
        }
    }

    /// Returns an export file with everything that the console can read.
    fn export(&self) -> ImportedFile<'_> {
        ImportedFile {
            content: self.ensemble,
            has_acls: true,
            is_partial: false,
            exported_at: None,
            certainty: None,
            may_have_ephemerals: false,
            lock_members: None,
        }
    }
}

impl Ensemble {
    /// Finds the path of a mirrored znode by its `czxid`, which is unique in this simulation.
    fn path_of(&self, znode: &Znode) -> &ZnodePath {
        let mut znodes = self.znodes.iter();
        let found = znodes.find(|(_, stored)| stored.stat.czxid == znode.stat().czxid);
        found.unwrap().0
    }
}

impl FileContent for Ensemble {
    fn data(&self, znode: &Znode) -> Bytes {
        self.znodes[self.path_of(znode)].data.clone()
    }

    fn acl(&self, znode: &Znode) -> Option<Acl> {
        match self.acl(self.path_of(znode)) {
            Answer::Found(acl, _) => Some(acl),
            Answer::Missing | Answer::Forbidden => None,
        }
    }

    fn is_placeholder(&self, _: &Znode) -> bool {
        false
    }

    fn is_skipped(&self, _: &ZnodePath) -> bool {
        false
    }
}

impl Access for Unrestricted {
    fn can_see(&self, _: &ZnodePath) -> bool {
        true
    }

    fn check_all_visible(&self, _: &ZnodePath) -> Result<(), Refusal> {
        Ok(())
    }

    fn count_guesses(&self, _: &[AclEntry]) -> Result<(), Refusal> {
        Ok(())
    }

    fn check_protected(&self, _: &[ProtectedZnodes]) -> Result<(), Refusal> {
        Ok(())
    }
}

impl Masks for Unrestricted {
    fn reveals_masked(&self, _: &ZnodePath, _: &ZnodePath) -> bool {
        false
    }

    fn reveals_secret(&self, _: &ZnodePath, _: &ZnodePath) -> bool {
        false
    }
}

/// A tree that no client changes during planning.
#[derive(Debug)]
struct IdleTree(Tree);

impl LiveTree for IdleTree {
    fn newest(&self) -> Tree {
        self.0.clone()
    }
}
