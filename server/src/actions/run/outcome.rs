//! Records the outcome of an execution in the audit log, the journal, the metrics, the recording
//! and the incidents.

use std::collections::HashSet;

use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditOutcome};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::history::item_history::ItemAction;
use zooscope_protocol::{Action, Outcome, Plan, ZnodePath};

use super::single_action;
use super::transaction::{CommitResult, Failure};
use crate::app::{App, MirroredCluster};
use crate::audit::{event_note, event_paths, user_name};

/// Records how an execution ended in the audit log, the journal and the metrics. Returns whether
/// the audit log has the outcome.
pub(super) async fn record_result(
    app: &App,
    cluster: &MirroredCluster,
    entry: &AuditEntry,
    plan: Option<&Plan>,
    result: &CommitResult,
) -> bool {
    let (outcome, detail, created) = match result {
        Ok(commit) => {
            let gone = commit.gone.map(|gone| match gone {
                true => AuditDetail::HolderReleased,
                false => AuditDetail::HolderKeptLock,
            });
            let created = commit.created.first().map(|(_, new)| new);
            let unreadable = plan.and_then(|plan| plan.work.unreadable_znode());
            let unsaved = unreadable.map(|_| AuditDetail::NothingSaved);
            let progress = entry.detail.as_ref().and_then(Statement::fact);
            let progress = progress.filter(|fact| matches!(fact, AuditDetail::JobAdvanced { .. }));
            let detail = commit.caveat().or(gone).or(unsaved).or(progress.cloned());
            let detail = detail.or_else(|| {
                app.audit
                    .release_detail(plan?, |session| cluster.client_address(session))
            });
            (Outcome::Done, detail, created)
        }
        Err(Failure::Refused { refusal, .. }) => {
            let refusal = refusal.clone();
            (
                Outcome::Refused,
                Some(AuditDetail::Refused { refusal }),
                None,
            )
        }
        Err(Failure::Unknown { .. }) => (Outcome::Unknown, Some(AuditDetail::OutcomePending), None),
        Err(Failure::Undecidable) => (Outcome::Unknown, Some(AuditDetail::OutcomeUnknowable), None),
    };
    let outcome = AuditOutcome::from(outcome);
    app.metrics.count_action(entry, outcome);

    let detail = detail.map(Statement::from);
    let note = match outcome {
        AuditOutcome::Done => event_note(entry, Some(outcome), entry.detail.as_ref()),
        _ => event_note(entry, Some(outcome), detail.as_ref()),
    };
    let paths = event_paths(entry, plan);
    for path in &paths {
        cluster.record_action(path.clone(), note.clone());
    }

    // The recorder, which writes the history of locks and queues, decides within a second why a
    // hold has ended. It therefore learns of the deletions first, because writing to the audit log
    // can take longer.
    if result.is_ok()
        && let Some(plan) = plan
    {
        record_removals(cluster, entry, plan, &paths);
    }

    let skipped = result.iter().flat_map(|commit| &commit.skipped);
    let unchanged = skipped.map(|(path, _)| path.clone()).collect();
    let is_recorded = app
        .audit
        .conclude_action(entry, outcome, detail, created, unchanged)
        .await;

    for path in &paths {
        cluster.add_action_to_incidents(path);
    }
    is_recorded
}

/// Tells the recorder and the incidents which znodes a successful action has deleted, and which
/// holds it has ended by force.
fn record_removals(
    cluster: &MirroredCluster,
    entry: &AuditEntry,
    plan: &Plan,
    paths: &[ZnodePath],
) {
    let action = ItemAction {
        kind: single_action(&plan.work.action).kind(),
        user: user_name(entry).map(str::to_owned),
    };
    for znode in plan.work.deleted_znodes() {
        cluster.record_removal(znode, action.clone());
    }

    let revoked = match &plan.work.action {
        Action::Revoke(target) => Some(target.czxid),
        _ => None,
    };
    cluster.record_forced_ends(
        plan.work
            .deleted_znodes()
            .map(|znode| znode.czxid)
            .chain(revoked),
    );

    // Normally only a deleted znode at one of the action's own `paths` counts as a release. Giving
    // back an item deletes the consumer's claim instead, which has another path, so there every
    // deleted znode counts.
    let is_return = matches!(plan.work.action, Action::GiveBack(_));
    let paths: HashSet<&ZnodePath> = paths.iter().collect();
    let deleted = plan.work.deleted_znodes();
    for znode in deleted.filter(|znode| is_return || paths.contains(&znode.path)) {
        cluster.add_release_to_incidents(znode, user_name(entry));
    }
}
