//! Texts about actions on locks and items, and about the audit log.

use zooscope_protocol::ActionKind;
use zooscope_protocol::action::audit::{AuditEntry, AuditKind, AuditOutcome, AuditPhase};
use zooscope_protocol::action::job::{JobAction, JobOutcome, JobProgress, JobState};
use zooscope_protocol::action::operation::Operation;
use zooscope_protocol::action::remedy::{AdviceCode, ClientPod, PodEvidence, Remedy, RemedyKind};
use zooscope_protocol::action::{Due, ExecutionResult, ReturnPosition, WarningCode};

use crate::format::{format_duration_seconds, format_number};
use crate::text::{many, plain, split_first_sentence};

/// Returns the title of the review dialog. The dialog appends the path or the session to it.
pub fn review_title(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::Requeue | ActionKind::GiveBack | ActionKind::Replay => "Requeue an item in",
        ActionKind::Release => "Release",
        ActionKind::Revoke => "Ask the holder to release",
        ActionKind::Evict => "Release all locks of",
        ActionKind::Fix => "Fix",
        ActionKind::DeadLetter => "Move item to the dead-letter queue of",
        ActionKind::Delete => "Delete",
        ActionKind::DeleteTree => "Delete subtree",
        ActionKind::Create => "Create",
        ActionKind::SetData => "Change data of",
        ActionKind::Put => "Add an item to",
        ActionKind::SetAcl => "Replace the ACL of",
        ActionKind::Restore => "Undo the change to",
        ActionKind::Import => "Import to",
        ActionKind::Copy => "Copy to",
        ActionKind::Move => "Move to",
        ActionKind::Batch => "Change several items in",
    }
}

/// The label of the button that executes the plan.
pub fn execute_button(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::Requeue | ActionKind::GiveBack | ActionKind::Replay => "Requeue",
        ActionKind::Release => "Release by force",
        ActionKind::Revoke => "Ask holder",
        ActionKind::Evict => "Release all",
        ActionKind::Fix => "Delete znode",
        ActionKind::DeadLetter => "Move to dead-letter queue",
        ActionKind::Delete => "Delete",
        ActionKind::DeleteTree => "Delete subtree",
        ActionKind::Create => "Create znode",
        ActionKind::SetData => "Save",
        ActionKind::Put => "Add item",
        ActionKind::SetAcl => "Replace ACL",
        ActionKind::Restore => "Undo",
        ActionKind::Import => "Import",
        ActionKind::Copy => "Copy",
        ActionKind::Move => "Move",
        ActionKind::Batch => "Change items",
    }
}

pub fn result_message(kind: ActionKind, path: &str) -> String {
    let template = match kind {
        ActionKind::Requeue | ActionKind::GiveBack | ActionKind::Replay => "Requeued {}",
        ActionKind::Release => "Released {}",
        ActionKind::Revoke => "Asked the holder to release {}",
        ActionKind::Evict => "Released all locks of {}",
        ActionKind::Fix => "Deleted {}",
        ActionKind::DeadLetter => "Moved {} to the dead-letter queue",
        ActionKind::Delete => "Deleted {}",
        ActionKind::DeleteTree => "Deleted {} and everything below it",
        ActionKind::Create => "Created {}",
        ActionKind::SetData => "Changed the data of {}",
        ActionKind::Put => "Added an item to {}",
        ActionKind::SetAcl => "Replaced the ACL of {}",
        ActionKind::Restore => "Restored {}",
        ActionKind::Import => "Imported to {}",
        ActionKind::Copy => "Copied to {}",
        ActionKind::Move => "Moved to {}",
        ActionKind::Batch => "Changed all items in {}",
    };
    template.replace("{}", path)
}

/// Says what a completed action has not achieved. Returns `None` for a complete success.
pub fn shortfall(result: &ExecutionResult, excluded: u32) -> Option<String> {
    // `gone` says whether a holder that was asked to release its lock has done so.
    match result.gone {
        Some(false) => Some(STILL_HOLDS.to_owned()),
        _ => (excluded > 0).then(|| znodes_left_out(excluded)),
    }
}

/// The risk that remains after an action has taken a lock or an item from a client. `None` for
/// other actions.
pub fn displaced_client(kind: ActionKind, name: Option<&str>) -> Option<String> {
    let role = match kind {
        ActionKind::Release | ActionKind::Evict => "holder",
        ActionKind::GiveBack => "consumer",
        _ => return None,
    };

    Some(match name {
        Some(name) => format!("The previous {role}, {name}, may still be running."),
        None => format!("The previous {role} may still be running."),
    })
}

/// Returns the message for a job that has processed all of its `count` items.
pub fn job_result(kind: ActionKind, count: u32, scope: &str) -> String {
    let items = many(count.into(), "item", "items");
    let znodes = many(count.into(), "znode", "znodes");

    match kind {
        ActionKind::Requeue | ActionKind::GiveBack => format!("Requeued {items} in {scope}"),
        ActionKind::DeadLetter => format!("Moved {items} of {scope} to the dead-letter queue"),
        ActionKind::Replay => format!("Requeued {items} from {scope}"),
        ActionKind::Delete | ActionKind::DeleteTree => format!("Deleted {znodes} in {scope}"),
        ActionKind::SetAcl => format!("Replaced the ACL of {znodes} in {scope}"),
        ActionKind::Restore => format!("Restored {znodes} in {scope}"),
        _ => result_message(kind, scope),
    }
}

/// Returns the part of a warning that a dialog shows outside its folded details. The details have
/// the whole text. Returns `None` for a warning that is the same for most plans, or only elaborates
/// on another one.
pub fn risk(code: WarningCode, warning: &str) -> Option<&str> {
    match code {
        WarningCode::AgeResets
        | WarningCode::SequenceNumberReused
        | WarningCode::UnknownApplication
        | WarningCode::UnknownConsumers => None,
        // These warnings state the risk in their first sentence, and then explain it.
        WarningCode::CopiesGone
        | WarningCode::CopiesSecrets
        | WarningCode::EphemeralsBecomePersistent
        | WarningCode::EqualItemsMerge
        | WarningCode::HolderUnchecked
        | WarningCode::HolderWaits
        | WarningCode::InFlightInvisible
        | WarningCode::LockPathUnknown
        | WarningCode::LocksLeftOut
        | WarningCode::LocksSkipped
        | WarningCode::MayDeleteSuccessor
        | WarningCode::MoveBetweenClusters
        | WarningCode::NoUndo
        | WarningCode::NoWaiters
        | WarningCode::OldConsumerReaction
        | WarningCode::OldHolderNotNotified
        | WarningCode::OldHolderReactionUnknown
        | WarningCode::OriginalsGone
        | WarningCode::OriginalsLeftOut
        | WarningCode::PersistentHolder
        | WarningCode::ProcessedTwice
        | WarningCode::StatWithheld
        | WarningCode::SubtreesLeftOut
        | WarningCode::ZnodesLeftOut => Some(first_sentence(warning)),
        _ => Some(warning),
    }
}

fn first_sentence(sentences: &str) -> &str {
    split_first_sentence(sentences).map_or(sentences, |(first, _)| first)
}

fn znodes_left_out(count: u32) -> String {
    match count {
        1 => "Incomplete: 1 znode was left out.".to_owned(),
        _ => format!(
            "Incomplete: {} znodes were left out.",
            format_number(count.into())
        ),
    }
}

/// The title of a request for approval.
pub fn request_title(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::Requeue => "Requeue an item",
        ActionKind::Release => "Release a lock",
        ActionKind::Revoke => "Ask a holder to release its lock",
        ActionKind::Evict => "Release all locks of a session",
        ActionKind::Fix => "Fix a lock",
        ActionKind::GiveBack => "Requeue a taken item",
        ActionKind::DeadLetter => "Move an item to the dead-letter queue",
        ActionKind::Replay => "Requeue a dead letter",
        ActionKind::Delete => "Delete a znode",
        ActionKind::DeleteTree => "Delete a subtree",
        ActionKind::Create => "Create a znode",
        ActionKind::SetData => "Change the data of a znode",
        ActionKind::Put => "Add an item",
        ActionKind::SetAcl => "Replace an ACL",
        ActionKind::Restore => "Restore znodes",
        ActionKind::Import => "Import a file",
        ActionKind::Copy => "Copy a subtree",
        ActionKind::Move => "Move a subtree",
        ActionKind::Batch => "Change several items",
    }
}

pub fn is_destructive(kind: ActionKind) -> bool {
    match kind {
        ActionKind::Release
        | ActionKind::Evict
        | ActionKind::Fix
        | ActionKind::Delete
        | ActionKind::DeleteTree
        | ActionKind::Move
        | ActionKind::Batch => true,
        ActionKind::Requeue
        | ActionKind::Revoke
        | ActionKind::GiveBack
        | ActionKind::DeadLetter
        | ActionKind::Replay
        | ActionKind::Create
        | ActionKind::SetData
        | ActionKind::Put
        | ActionKind::SetAcl
        | ActionKind::Import
        | ActionKind::Copy
        | ActionKind::Restore => false,
    }
}

// Texts about asking a holder to release its lock.
pub const WAITING_FOR_HOLDER: &str =
    "The holder has been asked. Waiting up to ten seconds for it to release the lock.";
const STILL_HOLDS: &str = "The holder still has the lock after ten seconds. Stop its client, or release the lock by force.";

pub fn remedy_title(kind: RemedyKind) -> &'static str {
    match kind {
        RemedyKind::Revoke => "Ask to release",
        RemedyKind::Stop => "Stop the client",
        RemedyKind::Release => "Release by force",
        RemedyKind::Fix => "Fix",
    }
}

/// Returns the remedies, the safest first. Asking a holder is safer than stopping it, because it
/// can then finish its work.
pub fn remedy_order(can_ask: bool) -> Vec<RemedyKind> {
    match can_ask {
        true => vec![RemedyKind::Revoke, RemedyKind::Stop, RemedyKind::Release],
        false => vec![RemedyKind::Stop, RemedyKind::Release],
    }
}

/// The effect of a remedy in one line, or why it is not available.
pub fn remedy_line(remedy: &Remedy) -> String {
    if let Some(warning) = pod_warning(remedy) {
        return warning;
    }

    match (remedy.why.code(), remedy.timeout_ms) {
        (AdviceCode::StopClient, Some(timeout)) => format!(
            "Frees the lock within {}.",
            format_duration_seconds(u64::from(timeout).next_multiple_of(1_000))
        ),
        (AdviceCode::StopClient, None) => FREED_WITH_SESSION.to_owned(),
        (AdviceCode::AwaitExpiry, _) => "It is disconnected. Waiting may be enough.".to_owned(),
        (AdviceCode::AskToRelease, _) => "The application decides when.".to_owned(),
        _ => as_sentence(first_sentence(&remedy.why.to_string())),
    }
}

pub fn pod_warning(remedy: &Remedy) -> Option<String> {
    let ClientPod {
        pod,
        address,
        evidence,
    } = remedy.pod.as_ref()?;

    match evidence {
        _ if pod.has_ended => Some(POD_ENDED.to_owned()),
        PodEvidence::WrittenAddress => Some(POD_UNCONFIRMED.to_owned()),
        PodEvidence::ContradictedAddress => Some(format!(
            "It may not run in {pod}: its znode has that pod's address {address}, but it connects from {}.",
            remedy.client.as_ref()?
        )),
        PodEvidence::Connection => Some(MAY_BE_PROXY.to_owned()),
        PodEvidence::ConfirmedAddress | PodEvidence::ConnectionWithOtherName => None,
    }
}

/// Returns the full advice of a remedy, for the tooltip of its one-line summary.
pub fn remedy_advice(remedy: &Remedy) -> String {
    plain(&as_sentence(&remedy.why.to_string()))
}

const POD_ENDED: &str = "Its pod has ended. Don't delete a new pod with the same name.";
const POD_UNCONFIRMED: &str =
    "Only its znode points to this pod. Check that the client runs there.";
const MAY_BE_PROXY: &str =
    "Its connection comes from this pod, which may be a proxy. Check that the client runs there.";
pub const FREED_WITH_SESSION: &str = "Frees the lock when its session ends.";

pub fn holders_without_remedies(count: usize) -> String {
    let missing = many(
        count as u64,
        "more holder is not listed here.",
        "more holders are not listed here.",
    );
    format!("{missing} Open their sessions to see the available actions.")
}

/// Turns a reason into a full sentence.
pub fn as_sentence(reason: &str) -> String {
    let end = if reason.is_empty() || reason.ends_with('.') {
        ""
    } else {
        "."
    };
    capitalized(reason) + end
}

pub fn capitalized(text: &str) -> String {
    let mut characters = text.chars();
    let first = characters.next().into_iter().flat_map(char::to_uppercase);
    first.chain(characters).collect()
}

// Texts about adding an item.
pub const PUT_BODY: &str =
    "Consumers process it like any other item. You can review the plan before it is added.";

// Texts about editing an ACL.
pub const ACL_UNKNOWN: &str = "The console is not allowed to read this ACL.";
pub const ACL_WITHOUT_ADMIN: &str = "At least one entry needs the ADMIN permission.";

pub const ACL_SUBTREE_LEFT_OUT: &str =
    "Only the ACL of this znode can be replaced, because a part of its subtree is left out.";

pub fn znode_and_below(below: u64) -> String {
    format!("This znode and the {} below it", format_number(below))
}

// Texts about the filter of items.
pub const ITEM_FILTER_SYNTAX: &str = "Combine words, JSON fields (tenant=acme, args.size>100, type!=sync), older:1h, newer:5m, name:, priority:, attempts: and origin:.";

// Texts about dead letters.
pub const NO_DEAD_LETTERS_BODY: &str = "Dead letters stay here until they are requeued or deleted.";

// Texts about jobs.
pub const JOB_UNKNOWN: &str = "The console no longer tracks this job. It may have restarted. See the audit log for the results.";

pub fn job_action_title(action: &JobAction) -> &'static str {
    match action {
        JobAction::Requeue {
            not_before: Some(Due::Now),
            ..
        } => "Make items available now in",
        JobAction::GiveBack {
            to: ReturnPosition::Tail,
            ..
        } => "Requeue taken items at the end of",
        other => job_title(other.kind()),
    }
}

/// Returns the title of a job. The caller appends the path of the queue or subtree to it.
pub fn job_title(kind: ActionKind) -> &'static str {
    match kind {
        ActionKind::Requeue => "Requeue items in",
        ActionKind::GiveBack => "Requeue taken items in",
        ActionKind::DeadLetter => "Move items to the dead-letter queue of",
        ActionKind::Replay => "Requeue the dead letters of",
        ActionKind::Delete => "Delete znodes in",
        ActionKind::SetAcl => "Replace the ACLs in",
        ActionKind::Restore => "Restore znodes in",
        ActionKind::Import
        | ActionKind::Copy
        | ActionKind::Move
        | ActionKind::Release
        | ActionKind::Revoke
        | ActionKind::Evict
        | ActionKind::Fix
        | ActionKind::DeleteTree
        | ActionKind::Create
        | ActionKind::SetData
        | ActionKind::Put
        | ActionKind::Batch => review_title(kind),
    }
}

pub fn job_button(action: &JobAction, count: u32) -> String {
    let items = many(u64::from(count), "item", "items");
    match action {
        JobAction::Requeue { .. } => format!("Requeue {items}"),
        JobAction::GiveBack { .. } => format!("Requeue {items}"),
        JobAction::DeadLetter {} => format!("Move {items} to dead-letter queue"),
        JobAction::Replay {} => format!("Requeue {items}"),
        JobAction::Delete {} => format!("Delete {}", many(count.into(), "znode", "znodes")),
        JobAction::SetAcl { .. } => format!("Replace {}", many(count.into(), "ACL", "ACLs")),
        JobAction::Restore {} | JobAction::Import {} | JobAction::Copy {} | JobAction::Move {} => {
            execute_button(action.kind()).to_owned()
        }
    }
}

pub fn job_state(progress: &JobProgress) -> &'static str {
    match progress.state {
        JobState::Running => "Running",
        JobState::Stopping => "Stopping after the current transaction",
        JobState::Stopped => "Stopped",
        JobState::Broken => "Stopped by an error",
        JobState::Done if progress.missing() > 0 => "Incomplete",
        JobState::Done => "Done",
    }
}

pub fn job_outcome(outcome: JobOutcome) -> &'static str {
    match outcome {
        JobOutcome::Done => "done",
        JobOutcome::Changed => "skipped",
        JobOutcome::Failed => "failed",
        JobOutcome::Unknown => "unknown",
    }
}

pub fn job_toast(job: &Operation, progress: &JobProgress) -> String {
    let done = format_number(u64::from(progress.done));
    let count = format_number(u64::from(progress.count) + u64::from(progress.excluded));
    let title = format!("{} {}", job_title(job.kind), job.scope);
    if progress.is_finished() {
        format!("{title}: {}, {done} of {count} done", job_state(progress))
    } else {
        title
    }
}

pub const NULL_DATA: &str = "The data is null. ZooKeeper keeps this apart from empty data.";

/// The text that replaces "Unchanged" for a znode whose stat is withheld.
pub const CHANGES_UNKNOWN: &str = "Changes of its data are unknown";
pub const DATA_MASKED: &str =
    "The configuration hides this data. It is stored, so that the znode can be restored.";

pub fn audit_outcome(outcome: AuditOutcome) -> &'static str {
    match outcome {
        AuditOutcome::Done => "Done",
        AuditOutcome::Incomplete => "Incomplete",
        AuditOutcome::Refused => "Failed",
        AuditOutcome::Unknown => "Unknown",
        AuditOutcome::Denied => "Denied",
    }
}

pub fn audit_kind(kind: AuditKind) -> &'static str {
    match kind {
        AuditKind::Release => "Release",
        AuditKind::Revoke => "Ask to release",
        AuditKind::Evict => "Evict",
        AuditKind::Fix => "Fix",
        AuditKind::Requeue => "Requeue",
        AuditKind::GiveBack => "Requeue taken item",
        AuditKind::DeadLetter => "Dead-letter",
        AuditKind::Replay => "Requeue dead letter",
        AuditKind::Delete => "Delete",
        AuditKind::DeleteTree => "Delete subtree",
        AuditKind::Create => "Create",
        AuditKind::SetData => "Edit",
        AuditKind::SetAcl => "Set ACL",
        AuditKind::Put => "Add item",
        AuditKind::Restore => "Restore",
        AuditKind::Import => "Import",
        AuditKind::Copy => "Copy",
        AuditKind::Move => "Move",
        AuditKind::Batch => "Several changes",
        AuditKind::Approval => "Approval",
        AuditKind::Job => "Stop job",
        AuditKind::Freeze => "Freeze",
        AuditKind::Mute => "Mute",
        AuditKind::Export => "Export",
        AuditKind::Invitation => "Invitation",
        AuditKind::Recipe => "Setting",
        AuditKind::Configuration => "Reload",
        AuditKind::Cluster => "Clusters",
        AuditKind::Login => "Sign in",
        AuditKind::Logout => "Provider sign-out",
        AuditKind::SignOut => "End sessions",
        AuditKind::Archive => "Archive",
        AuditKind::Loss => "Lost entries",
        AuditKind::Other => "Other",
    }
}

pub fn outcome_word(entry: &AuditEntry) -> &'static str {
    match entry.kind {
        AuditKind::Loss => "gap",
        _ => entry.outcome.map_or("open", Into::into),
    }
}

pub fn audit_phase(phase: AuditPhase) -> &'static str {
    match phase {
        AuditPhase::Intent => "started",
        AuditPhase::Snapshot => "backup",
        AuditPhase::Outcome => "finished",
    }
}

/// Names what an audit entry did. A job of the kind `delete` keeps the znode at its path, and
/// deletes some of the znodes or items below it.
pub fn entry_action(entry: &AuditEntry) -> &'static str {
    match entry.kind {
        AuditKind::Delete if entry.job.is_some() => "Delete from",
        kind => audit_kind(kind),
    }
}

pub fn entry_title(entry: &AuditEntry) -> String {
    match &entry.path {
        Some(path) => format!("{} {path}", entry_action(entry)),
        None => entry_action(entry).to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_general_risks_are_folded_entirely() {
        let warning = "It may fail. This is why.";

        assert_eq!(risk(WarningCode::UnknownConsumers, warning), None);
        assert_eq!(risk(WarningCode::NoUndo, warning), Some("It may fail."));
        assert_eq!(risk(WarningCode::Protection, warning), Some(warning));
    }

    #[test]
    fn only_forced_actions_leave_a_caution() {
        assert_eq!(
            displaced_client(ActionKind::Release, Some("ann")).as_deref(),
            Some("The previous holder, ann, may still be running.")
        );
        assert_eq!(displaced_client(ActionKind::Revoke, Some("ann")), None);
    }

    #[test]
    fn reason_becomes_a_sentence() {
        assert_eq!(as_sentence("its znode has data"), "Its znode has data.");
        assert_eq!(
            as_sentence("`0` is in the way. Remove it."),
            "`0` is in the way. Remove it."
        );
        assert_eq!(as_sentence(""), "");
    }
}
