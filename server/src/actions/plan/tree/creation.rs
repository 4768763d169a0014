//! The extra steps for undoing a `create`, compared with undoing an import: finding the name of a
//! sequential znode, and proving that the undo deletes only znodes that this `create` made.

use zooscope_changes::{SavedTransaction, TreeDraft, marker_directory};
use zooscope_model::{Revision, application_warning, check_change, plan};
use zooscope_protocol::action::audit::{AuditEntry, AuditKind, AuditOutcome};
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::action::{Create, CreateMode, Warning};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Bytes, Refusal, Stat, ZnodePath};

use crate::actions::caller::Caller;

/// How far the leader's clock may be ahead of the console's.
const MAX_CLOCK_SKEW_MS: u64 = 5_000;

/// Gives a saved sequential znode its real path. The znode was saved before ZooKeeper numbered it,
/// so only the outcome in the audit log has that path. If the reply was lost, the znode is left out
/// of the undo.
pub(super) async fn add_sequence_number(
    caller: &Caller,
    create: &Create,
    transaction: &mut SavedTransaction,
) -> Result<(), Refusal> {
    if create.mode != CreateMode::Sequential {
        return Ok(());
    }

    let action = caller.app.audit.action(&transaction.audit_id).await?;
    let mut lines = action.into_iter().flat_map(|action| action.lines);
    let created = lines.find_map(|entry| ZnodePath::parse(&entry.created?).ok());

    let znodes = &mut transaction.znodes;
    match (
        created,
        znodes.iter_mut().find(|znode| znode.path == create.path),
    ) {
        (Some(created), Some(znode)) => znode.path = created,
        _ => znodes.retain(|znode| znode.path != create.path),
    }
    Ok(())
}

/// Checks the undo of a `create`, and adds the warnings that apply at the paths of its znodes. Does
/// nothing unless `lines` are the audit entries of a successful `create`.
///
/// Fails if a znode was created again or has another ACL, or if it belongs to a lock or a queue by
/// now.
pub(super) fn check_undo_of_creation(
    caller: &Caller,
    lines: &[AuditEntry],
    draft: &mut TreeDraft,
) -> Result<(), Refusal> {
    let is_done_creation = |entry: &&AuditEntry| {
        entry.kind == AuditKind::Create && entry.outcome == Some(AuditOutcome::Done)
    };
    let Some(outcome) = lines.iter().find(is_done_creation) else {
        return Ok(());
    };

    let revision = caller.mirror.current();
    let mut deleted = Vec::new();
    for change in draft.job.changes() {
        let is_own = |stat: &Stat| stat.aversion == 0 && is_created_by(&revision, outcome, stat);
        if !change.expected().is_some_and(is_own) {
            let path = (&change.path).into();
            return Err(TreeRefusal::ChangedSinceCreation { path }.into());
        }
        deleted.push(&change.path);
    }

    let warnings = warnings_of_place(&revision, &deleted)?;
    draft.warnings.extend(warnings);
    Ok(())
}

/// Whether a znode was created by the action with this outcome. A transaction gives the same czxid
/// to all of its znodes, including its commit marker. If the marker is missing, only the creation
/// time can be compared.
fn is_created_by(revision: &Revision, outcome: &AuditEntry, stat: &Stat) -> bool {
    let marker = marker_directory().child(&outcome.audit_id).ok();

    match marker.and_then(|path| revision.tree.get(&path)) {
        Some(marker) => marker.stat().czxid == stat.czxid,
        None => outcome.at.millis_until(stat.ctime) <= MAX_CLOCK_SKEW_MS,
    }
}

/// Returns the warnings that apply at the place where an undo deletes the znodes of a `create`. It
/// gets them by planning the same creation again on the current tree.
///
/// The `deleted` znodes, which must be ordered with the innermost first, are removed from that tree
/// beforehand. Otherwise one sequential znode among them could make its directory look like a
/// queue.
fn warnings_of_place(revision: &Revision, deleted: &[&ZnodePath]) -> Result<Vec<Warning>, Refusal> {
    let Some(&innermost) = deleted.first() else {
        return Ok(Vec::new());
    };
    let mut paths = deleted.iter();
    if let Some(protection) = paths.find_map(|path| application_warning(revision, path)) {
        return Ok(vec![protection]);
    }

    let mut tree = revision.tree.clone();
    for path in deleted {
        tree.remove(path);
    }
    let earlier = revision.next(tree, revision.info.clone(), revision.at);

    let create = Action::Create(Create {
        path: innermost.clone(),
        data: Bytes::default(),
        mode: CreateMode::Persistent,
    });
    match plan(&earlier, "", &create) {
        Ok(plan) => Ok(plan
            .warnings
            .iter()
            .filter_map(Statement::fact)
            .cloned()
            .collect()),
        // Prefer the refusal of `check_change`, because its text is about a znode that exists, as
        // this one does.
        Err(refusal) => check_change(revision, innermost).and(Err(refusal)),
    }
}
