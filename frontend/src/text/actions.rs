//! Actions on locks and items, and the audit log.

use zooscope_protocol::action::{Due, ReturnPosition};
use zooscope_protocol::api::{AuditEntry, AuditPhase};
use zooscope_protocol::bulk::{BulkAction, BulkOutcome, BulkProgress, BulkState};
use zooscope_protocol::remedy::RemedyKind;

use crate::format::format_number;
use crate::text::many;

/// Name, title of the review, label of its button, result, and title of a request for approval.
#[rustfmt::skip]
const ACTIONS: [[&str; 5]; 16] = [
    ["requeue", "Requeue an item of", "Requeue item", "Requeued {}", "Requeue an item"],
    ["release", "Release", "Release lock", "Released {}", "Release a lock"],
    ["revoke", "Ask the holder to release", "Ask holder", "Asked the holder {} to release the lock", "Ask a holder to release its lock"],
    ["evict", "Release all locks of", "Release all", "Released all locks of {}", "Release all locks of a session"],
    ["cure", "Repair", "Delete znode", "Deleted {}", "Repair a lock"],
    ["give_back", "Return an item to", "Return item", "Returned {}", "Return an item"],
    ["dead_letter", "Set aside an item of", "Set item aside", "Set aside {}", "Set an item aside"],
    ["replay", "Put back an item of", "Put item back", "Put back {}", "Put an item back"],
    ["delete", "Delete", "Delete", "Deleted {}", "Delete a znode"],
    ["delete_tree", "Delete subtree", "Delete subtree", "Deleted {} and everything below it", "Delete a subtree"],
    ["create", "Create", "Create znode", "Created {}", "Create a znode"],
    ["set_data", "Change data of", "Save", "Changed the data of {}", "Change the data of a znode"],
    ["put", "Add an item to", "Add item", "Added an item to {}", "Add an item"],
    ["set_acl", "Replace the ACL of", "Replace ACL", "Replaced the ACL of {}", "Replace an ACL"],
    ["restore", "Restore", "Restore", "Restored {}", "Restore znodes"],
    ["batch", "Change several items of", "Change items", "Changed all items of {}", "Change several items"],
];

fn action_texts(name: &str) -> Option<[&'static str; 5]> {
    ACTIONS.iter().find(|[known, ..]| *known == name).copied()
}

pub fn review_title(name: &str) -> (&'static str, &'static str) {
    let [_, title, button, ..] = action_texts(name).unwrap_or(ACTIONS[0]);
    (title, button)
}

pub fn result_message(name: &str, path: &str) -> String {
    let [_, _, _, result, _] = action_texts(name).unwrap_or(ACTIONS[0]);
    result.replace("{}", path)
}

pub fn request_title(name: &str) -> &'static str {
    action_texts(name).map_or("Action", |[.., title]| title)
}

pub fn is_destructive(name: &str) -> bool {
    matches!(
        name,
        "release" | "evict" | "cure" | "delete" | "delete_tree" | "batch"
    )
}

// Asking a holder to release.
pub const WAITING_FOR_HOLDER: &str =
    "The holder has been asked. Waiting up to ten seconds for it to release the lock.";
pub const STILL_HOLDS: &str = "The holder still has the lock after ten seconds. Stop its client, or release the lock by force.";

pub fn remedy_title(kind: RemedyKind) -> &'static str {
    match kind {
        RemedyKind::Revoke => "Ask the holder to release",
        RemedyKind::Stop => "Stop the client",
        RemedyKind::Release => "Release by force",
        RemedyKind::Cure => "Repair",
    }
}

pub fn holders_without_remedies(count: usize) -> String {
    let count = count as u64;
    format!(
        "{} not listed here. Open their sessions to see the available actions.",
        many(count, "more holder is", "more holders are")
    )
}

/// Turns a reason into a full sentence.
pub fn as_sentence(reason: &str) -> String {
    let mut characters = reason.chars();
    let first: String = characters
        .next()
        .into_iter()
        .flat_map(char::to_uppercase)
        .collect();

    let end = if reason.is_empty() || reason.ends_with('.') {
        ""
    } else {
        "."
    };
    format!("{first}{}{end}", characters.as_str())
}

// Adding an item.
pub const PUT_BODY: &str =
    "Consumers process it like any other item. You can review the plan before it is added.";

// Editing an ACL.
pub const ACL_UNKNOWN: &str = "The console may not read this ACL.";
pub const ACL_WITHOUT_ADMIN: &str = "At least one entry needs the ADMIN permission.";

pub fn znode_and_below(below: u64) -> String {
    format!("This znode and the {} below it", format_number(below))
}

// Dead letters.
pub const NO_DEAD_LETTERS_BODY: &str =
    "Items that are set aside appear here until they are put back or deleted.";

// Bulk actions.
pub const BULK_JOB_UNKNOWN: &str =
    "The console has restarted and no longer tracks this job. See the audit log for the results.";
pub const BULK_START_UNKNOWN: &str =
    "The action may have started. It is safe to retry: it never runs twice.";

pub fn searched_items(shown: usize, depth: u32) -> String {
    format!(
        "Showing matches among the first {} of {} items. “Select all matching items” includes all items.",
        format_number(shown as u64),
        format_number(u64::from(depth))
    )
}

pub fn bulk_title(action: &BulkAction) -> &'static str {
    match action {
        BulkAction::Requeue {
            not_before: Some(Due::Now),
            ..
        } => "Make items available now in",
        BulkAction::Requeue { .. } => "Requeue items of",
        BulkAction::GiveBack {
            to: ReturnPosition::Tail,
            ..
        } => "Return items to the end of",
        BulkAction::GiveBack { .. } => "Return items to",
        BulkAction::DeadLetter {} => "Set aside items of",
        BulkAction::Replay {} => "Put back items of",
        BulkAction::Delete {} => "Delete znodes in",
        BulkAction::SetAcl { .. } => "Replace the ACLs in",
        BulkAction::Restore {} => "Restore znodes in",
    }
}

pub fn bulk_button(action: &BulkAction, count: u32) -> String {
    let items = many(u64::from(count), "item", "items");
    match action {
        BulkAction::Requeue { .. } => format!("Requeue {items}"),
        BulkAction::GiveBack { .. } => format!("Return {items}"),
        BulkAction::DeadLetter {} => format!("Set {items} aside"),
        BulkAction::Replay {} => format!("Put {items} back"),
        BulkAction::Delete {} => format!("Delete {}", many(count.into(), "znode", "znodes")),
        BulkAction::SetAcl { .. } => format!("Replace {}", many(count.into(), "ACL", "ACLs")),
        BulkAction::Restore {} => "Restore".to_owned(),
    }
}

pub fn bulk_state(state: BulkState) -> &'static str {
    match state {
        BulkState::Planned => "Not started",
        BulkState::Running => "Running",
        BulkState::Stopping => "Stopping after the current transaction",
        BulkState::Stopped => "Stopped",
        BulkState::Broken => "Stopped: too many failures",
        BulkState::Done => "Done",
    }
}

pub fn bulk_outcome(outcome: BulkOutcome) -> &'static str {
    match outcome {
        BulkOutcome::Done => "done",
        BulkOutcome::Changed => "skipped",
        BulkOutcome::Failed => "failed",
        BulkOutcome::Unknown => "unknown",
    }
}

pub fn bulk_toast(progress: &BulkProgress) -> String {
    let done = format_number(u64::from(progress.done));
    let count = format_number(u64::from(progress.count));
    let title = format!("{} {}", bulk_title(&progress.action), progress.scope);
    if progress.is_finished() {
        format!(
            "{title}: {}, {done} of {count} done",
            bulk_state(progress.state)
        )
    } else {
        format!("{title}: {}", bulk_state(progress.state))
    }
}

pub const DATA_MASKED: &str =
    "The configuration hides this data. It is stored, so that the znode can be restored.";

pub const OUTCOMES: [(&str, &str); 6] = [
    ("", "All"),
    ("done", "Done"),
    ("refused", "Refused"),
    ("unknown", "Unknown"),
    ("denied", "Denied"),
    ("open", "Open"),
];

pub const AUDIT_KINDS: [(&str, &str); 19] = [
    ("release", "Release"),
    ("revoke", "Ask to release"),
    ("evict", "Evict"),
    ("cure", "Repair"),
    ("requeue", "Requeue"),
    ("dead_letter", "Dead-letter"),
    ("replay", "Replay"),
    ("delete", "Delete"),
    ("delete_tree", "Delete subtree"),
    ("batch", "Several changes"),
    ("create", "Create"),
    ("set_data", "Set data"),
    ("set_acl", "Set ACL"),
    ("restore", "Restore"),
    ("recipe", "Recipes"),
    ("login", "Sign in"),
    ("sign_out", "End sessions"),
    ("archive", "Archive"),
    ("export", "Export"),
];

pub fn audit_kind(kind: &str) -> String {
    let known = AUDIT_KINDS.iter().find(|(known, _)| *known == kind);
    known.map_or_else(|| kind.replace('_', " "), |(_, label)| (*label).to_owned())
}

pub fn outcome_word(entry: &AuditEntry) -> String {
    entry.outcome.clone().unwrap_or_else(|| "open".to_owned())
}

pub fn audit_phase(phase: AuditPhase) -> &'static str {
    match phase {
        AuditPhase::Intent => "started",
        AuditPhase::Snapshot => "backup",
        AuditPhase::Outcome => "finished",
    }
}

pub fn entry_title(entry: &AuditEntry) -> String {
    match &entry.path {
        Some(path) => format!("{} {path}", audit_kind(&entry.kind)),
        None => audit_kind(&entry.kind),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
