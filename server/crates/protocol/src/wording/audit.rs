//! The details of audit entries. Like refusals, they are clauses in lower case without a full stop.

use super::Wording;
use crate::FindingCode;
use crate::action::audit::{AuditDetail, AuditedCluster};
use crate::fact::{FactPath, Verbatim};

impl Wording for AuditDetail {
    #[expect(
        clippy::too_many_lines,
        reason = "a flat match: one text for each detail"
    )]
    fn sentence(&self) -> String {
        match self {
            Self::ApprovedBy { user } => format!("approved by {}", user.text()),
            Self::ZnodesSaved {
                count: 1,
                first: Some(path),
            } => format!("`{}` was saved", path.text()),
            Self::ZnodesSaved { count: 0, .. } => "the new znodes were recorded for an undo".into(),
            Self::ZnodesSaved { count, .. } => format!("{count} znodes were saved"),
            Self::NothingSaved => {
                "no data was kept, because the console could not read the znode".to_owned()
            }
            Self::LockReleased { lock, client } => format!(
                "released {} from {}",
                lock.text(),
                client.label_in_sentence(&[])
            ),
            Self::ClientEvicted { client } => {
                format!("released the locks of {}", client.label_in_sentence(&[]))
            }
            Self::HolderReleased => "the holder released the lock".to_owned(),
            Self::HolderKeptLock => "the holder did not release the lock in time".to_owned(),
            Self::ZnodesSkipped {
                count,
                first,
                refusal,
            } => {
                format!(
                    "skipped znodes: {count}; the first is `{}`: {refusal}",
                    first.text()
                )
            }
            Self::OutcomeLikely => OUTCOME_LIKELY.to_owned(),
            Self::OutcomePending => OUTCOME_PENDING.to_owned(),
            Self::OutcomeUnknowable => OUTCOME_UNKNOWABLE.to_owned(),
            Self::Refused { refusal }
            | Self::Denied {
                refusal,
                suppressed: 0,
            } => refusal.to_string(),
            Self::Denied {
                refusal,
                suppressed,
            } => {
                format!("{refusal}; {suppressed} earlier denials were not recorded")
            }
            Self::Failed { error } => error.text().to_owned(),
            Self::Interrupted { change: None } => INTERRUPTED.to_owned(),
            Self::Interrupted {
                change: Some(change),
            } => format!("{INTERRUPTED}: {change}"),
            Self::ApprovalRequested {
                action,
                digest,
                reason,
            } => {
                format!(
                    "request approval of {action} ({}): {}",
                    digest.text(),
                    reason.text()
                )
            }
            Self::ApprovalGiven {
                digest,
                requested_by,
                reason,
            } => decision("approve", digest, requested_by, reason),
            Self::ApprovalRejected {
                digest,
                requested_by,
                reason,
            } => decision("reject", digest, requested_by, reason),
            Self::ApprovalWithdrawn { action, digest } => {
                format!(
                    "withdraw the request for approval of {action} ({})",
                    digest.text()
                )
            }
            Self::JobAdvanced { done, count } => {
                format!("with this transaction, the job has done {done} of its {count} items")
            }
            Self::JobStarted { count } => format!("the job has started, with {count} to do"),
            Self::JobEnded {
                done,
                count,
                stop_reason,
            } => match stop_reason {
                Some(reason) => format!("{done} of {count} done; {reason}"),
                None => format!("{done} of {count} done"),
            },
            Self::JobInterrupted => {
                "the console stopped during the job; its transactions show what was done".to_owned()
            }
            Self::JobStopped {
                job,
                cluster,
                scope,
            } => format!(
                "stop the job {} in `{}` of the cluster {}",
                job.text(),
                scope.text(),
                cluster.text()
            ),
            Self::Frozen { reason } => format!("freeze all actions: {}", reason.text()),
            Self::Unfrozen { reason } => format!("unfreeze all actions: {}", reason.text()),
            Self::Muted {
                incident,
                finding,
                until,
            } => {
                format!(
                    "mute incident {incident} ({}) until {until:#}",
                    problem_name(finding)
                )
            }
            Self::Unmuted { incident, finding } => {
                format!("unmute incident {incident} ({})", problem_name(finding))
            }
            Self::MarkedAsFault { incident, finding } => {
                format!(
                    "mark incident {incident} ({}) as a fault",
                    problem_name(finding)
                )
            }
            Self::IncidentDismissed { incident, finding } => {
                format!("dismiss incident {incident} ({})", problem_name(finding))
            }
            Self::Dismissed { lock } => format!(
                "dismiss the problem about the previous holders of {}",
                lock.text()
            ),
            Self::Exported { znodes, with_acls } => export(*znodes, *with_acls),
            Self::SettingSaved {
                path,
                moved_from,
                fields,
                claims,
            } => setting(path, moved_from.as_ref(), fields, claims.as_ref()),
            Self::SettingRemoved { path } => format!("remove the setting of `{}`", path.text()),
            Self::ReceiverTested { host } => format!("send a test alert to {}", host.text()),
            Self::ClusterTested { cluster } => cluster_change("test", cluster),
            Self::ClusterAdded { cluster } => cluster_change("add", cluster),
            Self::ClusterChanged { cluster } => cluster_change("change", cluster),
            Self::ClusterRemoved { cluster } => cluster_change("remove", cluster),
            Self::PatternsAccepted { cluster, patterns } => leave_out(cluster, patterns),
            Self::AcceptedPatternsRemoved { cluster } => mirror_again(cluster),
            Self::ConfigurationReloaded { hash } => reload(hash),
            Self::SignedIn { mode } => format!("signed in ({mode})"),
            Self::AuthenticatedAgain => "authenticated again".to_owned(),
            Self::SignedOut => "signed out".to_owned(),
            Self::SignedOutByProvider { subject, sessions } => {
                format!(
                    "the provider ended {sessions} of the sessions of {}",
                    subject.text()
                )
            }
            Self::SessionsEnded { count } => format!("ended {count} of their own sessions"),
            Self::Invited { id, guest, expires } => {
                format!("create {}, valid until {expires:#}", invitation(id, guest))
            }
            Self::InvitationRevoked { id, guest } => format!("revoke {}", invitation(id, guest)),
            Self::Archived { seq, hash, file } => archive(*seq, hash, file),
            Self::LogLost { entries } => log_lost(*entries),
            Self::LogSetAside { file } => format!("the damaged log was moved to `{}`", file.text()),
            Self::Unrecognized => "another version of Zooscope wrote this entry".to_owned(),
        }
    }
}

const OUTCOME_LIKELY: &str = "an ACL or a quota keeps the console from writing below /zooscope/ops, so this outcome is likely, but not certain";
const OUTCOME_PENDING: &str = "the outcome is not known yet; see the next entry of this action";
const OUTCOME_UNKNOWABLE: &str =
    "the connection was lost, and nothing shows whether the action was executed; check the znodes";
const INTERRUPTED: &str = "the server stopped during this change; check whether it was made";

/// Returns the name of the problem with this code. Falls back to the code itself, because an old
/// audit entry may have a code that no longer exists.
fn problem_name(code: &Verbatim) -> &str {
    let known = code.text().parse::<FindingCode>();
    known.map_or(code.text(), |code| code.names().singular)
}

fn decision(verb: &str, digest: &Verbatim, requested_by: &Verbatim, reason: &Verbatim) -> String {
    let decision = format!(
        "{verb} the plan {} of {}",
        digest.text(),
        requested_by.text()
    );
    match reason.text() {
        "" => decision,
        reason => format!("{decision}: {reason}"),
    }
}

fn export(znodes: u64, with_acls: bool) -> String {
    let noun = if znodes == 1 { "znode" } else { "znodes" };
    let acls = if with_acls { " with ACLs" } else { "" };
    format!("{znodes} {noun}{acls}")
}

fn setting(
    path: &FactPath,
    moved_from: Option<&FactPath>,
    fields: &Verbatim,
    claims: Option<&FactPath>,
) -> String {
    let earlier = moved_from.map(|path| format!(", which was for `{}`", path.text()));
    let claims = claims.map(|claims| format!("claims in `{}`", claims.text()));
    let mut parts = vec![fields.text(), claims.as_deref().unwrap_or_default()];
    parts.retain(|part| !part.is_empty());

    format!(
        "save the setting of `{}`{}: {}",
        path.text(),
        earlier.unwrap_or_default(),
        parts.join(", ")
    )
}

fn cluster_change(verb: &str, cluster: &AuditedCluster) -> String {
    let change = format!(
        "{verb} the cluster `{}` at {}",
        cluster.name.text(),
        cluster.connect.text()
    );
    let user = cluster
        .user
        .as_ref()
        .map(|user| format!("as {}", user.text()));

    let parts = [
        Some(change.as_str()),
        user.as_deref(),
        cluster
            .has_unencrypted_password
            .then_some("with an unencrypted password"),
        cluster.production.then_some("production"),
        cluster.read_only.then_some("read-only"),
    ];
    Vec::from_iter(parts.into_iter().flatten()).join(", ")
}

fn leave_out(cluster: &Verbatim, patterns: &[FactPath]) -> String {
    let quoted = patterns
        .iter()
        .map(|pattern| format!("`{}`", pattern.text()));
    let patterns = quoted.collect::<Vec<_>>().join(", ");
    format!("leave out {patterns} in the cluster `{}`", cluster.text())
}

fn mirror_again(cluster: &Verbatim) -> String {
    format!(
        "remove the accepted patterns of the cluster `{}`",
        cluster.text()
    )
}

fn reload(hash: &Verbatim) -> String {
    format!(
        "reload clusters, users, tokens, roles and rules from the configuration {}",
        hash.text()
    )
}

fn invitation(id: &Verbatim, guest: &Verbatim) -> String {
    format!("the invitation {} for {}", id.text(), guest.text())
}

fn log_lost(entries: Option<u64>) -> String {
    let reached = entries.map(|entries| format!(" after entry {entries}"));
    format!(
        "the log was emptied or replaced{}, so entries are missing",
        reached.unwrap_or_default()
    )
}

fn archive(seq: u64, hash: &Verbatim, file: &Verbatim) -> String {
    format!(
        "the entries up to {seq} (hash {}) were moved to `{}`",
        hash.text(),
        file.text()
    )
}
