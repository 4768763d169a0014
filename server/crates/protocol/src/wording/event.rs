//! The notes of events. They are short, and have no full stop.

use super::Wording;
use crate::action::audit::{AuditDetail, AuditKind, AuditOutcome};
use crate::fact::{Statement, Verbatim};
use crate::history::event::{ContenderEnd, ContenderStep, EventNote, ZxidRollback};
use crate::text::duration::format_duration;
use crate::{ClusterStatus, LockKind};

impl Wording for EventNote {
    fn sentence(&self) -> String {
        match self {
            Self::Gap {
                duration_ms,
                changed_znodes,
                rollback,
            } => gap(*duration_ms, *changed_znodes, rollback.as_ref()),
            Self::Skipped => {
                "events may be missing here: more arrived than the console keeps".to_owned()
            }
            Self::Status { status, error } => {
                let error = error.as_ref().map(Wording::sentence);
                with_cause(status_name(*status), error.as_deref())
            }
            Self::Action {
                kind,
                user,
                outcome,
                reason,
                detail,
            } => {
                let user = user.as_ref().map_or("local user", Verbatim::text);
                let reason = reason.as_ref().map(|reason| reason.text().to_owned());
                let detail = detail.as_ref().map(Statement::<AuditDetail>::to_string);

                let (label, note) = action(*kind, user, *outcome, reason.or(detail));
                with_cause(&label, note.as_deref())
            }
            Self::Lock { client, kind, step } => {
                format!("{} {}", client.subject(), contender_step(*kind, *step))
            }
        }
    }
}

fn contender_step(kind: LockKind, step: ContenderStep) -> String {
    let (acquired, object) = match kind {
        LockKind::Mutex | LockKind::ReadWrite => ("acquired the lock", "the lock"),
        LockKind::Semaphore => ("acquired a lease", "its lease"),
        LockKind::Lease => ("acquired the lease", "the lease"),
        LockKind::Election => ("became the leader", "the leadership"),
        LockKind::Barrier => ("passed the barrier", "its place"),
        LockKind::Group => ("joined the group", "its place"),
    };

    match step {
        ContenderStep::StartedWaiting => "started waiting".to_owned(),
        ContenderStep::Acquired { waited_ms: None } => acquired.to_owned(),
        ContenderStep::Acquired {
            waited_ms: Some(waited_ms),
        } => {
            format!("{acquired} after waiting {}", format_duration(waited_ms))
        }
        ContenderStep::StoppedHolding { end } => match end {
            None => format!("no longer holds {object}"),
            Some(ContenderEnd::Released) => format!("released {object}"),
            Some(ContenderEnd::ReleasedOrClosed) => {
                format!("released {object} or closed its session")
            }
            Some(ContenderEnd::SessionClosed) => format!("gave up {object}: it closed its session"),
            Some(ContenderEnd::SessionEnded) => format!("lost {object}: its session ended"),
            Some(ContenderEnd::ConsoleAction) => format!("lost {object}: an operator removed it"),
            Some(ContenderEnd::Expired) => {
                format!("lost {object}: its session expired, but it may still be working")
            }
            Some(ContenderEnd::DeletedBy(session)) => {
                format!("lost {object}: session {session} deleted its znode")
            }
        },
        ContenderStep::StoppedWaiting { end } => {
            let cause = match end {
                None | Some(ContenderEnd::Released | ContenderEnd::ReleasedOrClosed) => None,
                Some(ContenderEnd::SessionClosed) => Some("it closed its session"),
                Some(ContenderEnd::SessionEnded) => Some("its session ended"),
                Some(ContenderEnd::ConsoleAction) => Some("an operator removed it"),
                Some(ContenderEnd::Expired) => Some("its session expired"),
                Some(ContenderEnd::DeletedBy(session)) => {
                    return format!("stopped waiting: session {session} deleted its znode");
                }
            };
            with_cause("stopped waiting", cause)
        }
    }
}

fn with_cause(summary: &str, cause: Option<&str>) -> String {
    match cause {
        Some(cause) => format!("{summary}: {cause}"),
        None => summary.to_owned(),
    }
}

fn gap(duration_ms: u64, changed_znodes: Option<u64>, rollback: Option<&ZxidRollback>) -> String {
    let seconds = duration_ms as f64 / 1_000.0;
    let changes = match changed_znodes {
        Some(1) => "; 1 znode differs".to_owned(),
        Some(count) => format!("; {count} znodes differ"),
        None => String::new(),
    };
    let rollback = rollback.map_or_else(String::new, |ZxidRollback { from, .. }| {
        format!("; ZooKeeper went back to a state before zxid {from}")
    });

    format!("disconnected for {seconds:.1} s{changes}; events in between are missing{rollback}")
}

fn status_name(status: ClusterStatus) -> &'static str {
    match status {
        ClusterStatus::Connecting => "connecting",
        ClusterStatus::Scanning => "scanning",
        ClusterStatus::Live => "live",
        ClusterStatus::Stale => "stale",
        ClusterStatus::ReadOnly => "the server is read-only",
        ClusterStatus::Failed => "failed",
        ClusterStatus::TooLarge => "the tree is too large",
    }
}

/// Returns the label of an action, and the text to show after the label and a colon. `note` is the
/// user's reason, or the cause of a failure.
pub(super) fn action(
    kind: AuditKind,
    user: &str,
    outcome: Option<AuditOutcome>,
    note: Option<String>,
) -> (String, Option<String>) {
    let label = match (action_names(kind), outcome) {
        (Some((_, noun)), Some(AuditOutcome::Refused)) if note.is_some() => {
            let cause = note.map(|cause| format!("{cause} (attempted by {user})"));
            return (format!("{noun} failed"), cause);
        }
        (Some((_, noun)), Some(AuditOutcome::Refused)) => format!("{noun} by {user} failed"),
        (Some((done, _)), Some(AuditOutcome::Done)) => format!("{done} by {user}"),
        (Some((_, noun)), Some(AuditOutcome::Denied)) => format!("{noun} by {user} was denied"),
        (Some((_, noun)), Some(AuditOutcome::Unknown)) => {
            format!("{noun} by {user} has an unknown outcome")
        }
        (Some((_, noun)), Some(AuditOutcome::Incomplete)) => {
            format!("{noun} by {user} is incomplete")
        }
        (Some((_, noun)), None) => format!("{noun} by {user} is running"),
        (None, Some(AuditOutcome::Done)) => format!("By {user}"),
        (None, Some(outcome)) => format!("By {user} ({outcome})"),
        (None, None) => format!("By {user} (running)"),
    };

    (label, note)
}

pub(super) fn changes_znodes(kind: AuditKind) -> bool {
    action_names(kind).is_some()
}

/// Returns the participle and the noun for an action, such as `Evicted` and `Eviction`. Returns
/// `None` for kinds that change no znode, because their detail already says what happened.
fn action_names(kind: AuditKind) -> Option<(&'static str, &'static str)> {
    Some(match kind {
        AuditKind::Release => ("Force-released", "Release"),
        AuditKind::Revoke => ("Asked to release", "Release request"),
        AuditKind::Evict => ("Evicted", "Eviction"),
        AuditKind::Fix => ("Lock unblocked", "Fix"),
        AuditKind::Requeue => ("Requeued", "Requeue"),
        AuditKind::GiveBack => ("Requeued", "Requeue"),
        AuditKind::DeadLetter => ("Moved to dead-letter queue", "Move to dead-letter queue"),
        AuditKind::Replay => ("Replayed", "Replay"),
        AuditKind::Delete => ("Deleted", "Deletion"),
        AuditKind::DeleteTree => ("Subtree deleted", "Subtree deletion"),
        AuditKind::Create => ("Created", "Creation"),
        AuditKind::SetData => ("Edited", "Edit"),
        AuditKind::SetAcl => ("ACL changed", "ACL change"),
        AuditKind::Put => ("Item added", "New item"),
        AuditKind::Restore => ("Restored", "Restore"),
        AuditKind::Import => ("Imported", "Import"),
        AuditKind::Copy => ("Copied", "Copy"),
        AuditKind::Move => ("Moved", "Move"),
        AuditKind::Batch => ("Batch executed", "Batch"),
        AuditKind::Approval
        | AuditKind::Job
        | AuditKind::Freeze
        | AuditKind::Mute
        | AuditKind::Export
        | AuditKind::Invitation
        | AuditKind::Recipe
        | AuditKind::Configuration
        | AuditKind::Cluster
        | AuditKind::Login
        | AuditKind::Logout
        | AuditKind::SignOut
        | AuditKind::Archive
        | AuditKind::Loss
        | AuditKind::Other => return None,
    })
}
