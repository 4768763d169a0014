use super::{assert_sentences, client, path};
use crate::action::audit::AuditDetail::{self, *};
use crate::action::audit::AuditedCluster;
use crate::action::job::StopReason;
use crate::action::refusal::ExecutionRefusal;
use crate::fact::Verbatim;
use crate::{ActionKind, AuthMode, Refusal, Timestamp};

#[test]
fn details_of_audit_entries() {
    let examples = [actions(), approvals(), settings(), clusters(), sign_ins()];
    assert_sentences("audit_details", examples.concat());
}

fn text(text: &str) -> Verbatim {
    Verbatim::new(text)
}

fn refusal() -> Refusal {
    ExecutionRefusal::AclOutdated { path: path("jobs") }.into()
}

fn actions() -> Vec<AuditDetail> {
    vec![
        ZnodesSaved {
            count: 1,
            first: Some(path("config")),
        },
        ZnodesSaved {
            count: 12,
            first: Some(path("config")),
        },
        NothingSaved,
        LockReleased {
            lock: path("locks/pay"),
            client: client(),
        },
        ClientEvicted { client: client() },
        HolderReleased,
        HolderKeptLock,
        ZnodesSkipped {
            count: 2,
            first: path("jobs"),
            refusal: refusal(),
        },
        OutcomeLikely,
        OutcomePending,
        OutcomeUnknowable,
        Refused { refusal: refusal() },
        Denied {
            refusal: refusal(),
            suppressed: 0,
        },
        Denied {
            refusal: refusal(),
            suppressed: 40,
        },
        JobAdvanced {
            done: 105,
            count: 500,
        },
        JobStarted { count: 500 },
        JobEnded {
            done: 500,
            count: 500,
            stop_reason: None,
        },
        JobEnded {
            done: 105,
            count: 500,
            stop_reason: Some(Box::new(StopReason::StoppedByUser.into())),
        },
        JobInterrupted,
        JobStopped {
            job: text("5f0c"),
            cluster: text("prod"),
            scope: path("jobs"),
        },
    ]
}

fn approvals() -> Vec<AuditDetail> {
    vec![
        ApprovalRequested {
            action: ActionKind::Release,
            digest: text("5f0c"),
            reason: text("it hangs"),
        },
        ApprovalGiven {
            digest: text("5f0c"),
            requested_by: text("ann"),
            reason: text(""),
        },
        ApprovalRejected {
            digest: text("5f0c"),
            requested_by: text("ann"),
            reason: text("not now"),
        },
        ApprovalWithdrawn {
            action: ActionKind::Release,
            digest: text("5f0c"),
        },
        ApprovedBy { user: text("bob") },
    ]
}

fn settings() -> Vec<AuditDetail> {
    let deletion = SettingRemoved { path: path("jobs") };

    vec![
        Frozen {
            reason: text("a migration"),
        },
        Unfrozen {
            reason: text("it is over"),
        },
        Muted {
            incident: 7,
            finding: text("poison_loop"),
            until: Timestamp(1_800_000_000_000),
        },
        Unmuted {
            incident: 7,
            finding: text("deadlock"),
        },
        MarkedAsFault {
            incident: 7,
            finding: text("held_long"),
        },
        IncidentDismissed {
            incident: 7,
            finding: text("leader_expired"),
        },
        Dismissed {
            lock: path("locks/pay"),
        },
        Exported {
            znodes: 1,
            with_acls: true,
        },
        Exported {
            znodes: 5000,
            with_acls: false,
        },
        SettingSaved {
            path: path("jobs"),
            moved_from: Some(path("tasks")),
            fields: Verbatim::new("max_depth = 500"),
            claims: Some(path("claims")),
        },
        ReceiverTested {
            host: text("chat.example.com"),
        },
        deletion.clone(),
        ConfigurationReloaded { hash: text("91ab") },
        Failed {
            error: text("cannot write `recipes.toml`"),
        },
        Interrupted { change: None },
        Interrupted {
            change: Some(Box::new(deletion.into())),
        },
        Archived {
            seq: 120,
            hash: text("77e2"),
            file: text("audit-120.db"),
        },
        LogLost { entries: Some(120) },
        LogLost { entries: None },
        LogSetAside {
            file: text("audit-damaged-1767225600000.db"),
        },
        Unrecognized,
    ]
}

fn clusters() -> Vec<AuditDetail> {
    let plain = || AuditedCluster {
        name: text("prod"),
        connect: text("zk1:2181/app"),
        user: None,
        has_unencrypted_password: false,
        production: false,
        read_only: false,
    };
    let changed = AuditedCluster {
        user: Some(text("console")),
        has_unencrypted_password: true,
        production: true,
        read_only: true,
        ..plain()
    };

    vec![
        ClusterTested { cluster: plain() },
        ClusterAdded { cluster: plain() },
        ClusterChanged { cluster: changed },
        ClusterRemoved { cluster: plain() },
        PatternsAccepted {
            cluster: plain().name,
            patterns: vec![(&crate::ZnodePath::parse("/tables/*/parts/**").unwrap()).into()],
        },
        AcceptedPatternsRemoved {
            cluster: plain().name,
        },
    ]
}

fn sign_ins() -> Vec<AuditDetail> {
    vec![
        SignedIn {
            mode: AuthMode::Oidc,
        },
        AuthenticatedAgain,
        SignedOut,
        SignedOutByProvider {
            subject: text("oidc:ann"),
            sessions: 2,
        },
        SessionsEnded { count: 1 },
        Invited {
            id: text("3fa9"),
            guest: text("eve"),
            expires: Timestamp(1_800_000_000_000),
        },
        InvitationRevoked {
            id: text("3fa9"),
            guest: text("eve"),
        },
    ]
}
