use strum::IntoEnumIterator as _;

use super::assert_sentences;
use crate::action::audit::{AuditDetail, AuditKind, AuditOutcome};
use crate::action::refusal::ExecutionRefusal;
use crate::fact::mirror_error::MirrorError;
use crate::fact::{Client, Verbatim};
use crate::history::event::{ContenderEnd, ContenderStep, EventNote, ZxidRollback};
use crate::{ActionKind, ClusterStatus, LockKind, SessionId, ZnodePath, Zxid};

fn gaps_and_statuses() -> Vec<EventNote> {
    let gap = |changed_znodes, rollback| EventNote::Gap {
        duration_ms: 4_200,
        changed_znodes,
        rollback,
    };
    let rollback = ZxidRollback {
        from: Zxid(0x2_0000_0040),
        to: Zxid(0x1_0000_0007),
    };
    let status = |status, error: Option<&str>| EventNote::Status {
        status,
        error: error.map(|error| MirrorError::ConnectFailed {
            error: Verbatim::new(error),
        }),
    };

    vec![
        gap(Some(1), None),
        gap(Some(4), Some(rollback)),
        gap(None, None),
        EventNote::Skipped,
        status(ClusterStatus::Connecting, None),
        status(ClusterStatus::Scanning, None),
        status(ClusterStatus::Live, None),
        status(ClusterStatus::Stale, None),
        status(ClusterStatus::ReadOnly, None),
        status(
            ClusterStatus::Failed,
            Some("zk1:2181: the connection was refused"),
        ),
    ]
}

fn actions() -> Vec<EventNote> {
    let action = |kind, outcome| {
        let refusal = ExecutionRefusal::AclForbids.into();
        let (reason, detail) = match outcome {
            None | Some(AuditOutcome::Done) => (Some(Verbatim::new("the worker hangs")), None),
            Some(AuditOutcome::Unknown) => (None, Some(AuditDetail::OutcomePending.into())),
            Some(_) => (None, Some(AuditDetail::Refused { refusal }.into())),
        };

        EventNote::Action {
            kind,
            user: Some(Verbatim::new("ann")),
            outcome,
            reason,
            detail,
        }
    };
    let sign_out = |outcome| EventNote::Action {
        kind: AuditKind::SignOut,
        user: None,
        outcome,
        reason: None,
        detail: Some(AuditDetail::SignedOut.into()),
    };

    let mut notes = Vec::new();
    for kind in ActionKind::iter() {
        let outcomes = [AuditOutcome::Done, AuditOutcome::Refused];
        notes.extend(outcomes.map(|outcome| action(kind.into(), Some(outcome))));
    }

    let outcomes = [
        Some(AuditOutcome::Denied),
        Some(AuditOutcome::Unknown),
        None,
    ];
    notes.extend(outcomes.map(|outcome| action(AuditKind::Release, outcome)));
    notes.extend([Some(AuditOutcome::Done), Some(AuditOutcome::Refused), None].map(sign_out));
    notes
}

fn lock_changes() -> Vec<EventNote> {
    let znode = ZnodePath::parse("/locks/ledger/lock-0000000007").unwrap();
    let note = |kind, step| EventNote::Lock {
        client: Client::new(&znode, Some("ledger-04"), Some(SessionId(7))),
        kind,
        step,
    };
    let acquired = |waited_ms| ContenderStep::Acquired { waited_ms };

    let mut notes = vec![
        note(LockKind::Mutex, ContenderStep::StartedWaiting),
        note(LockKind::Mutex, acquired(Some(44_000))),
        note(LockKind::Semaphore, acquired(None)),
        note(LockKind::Election, acquired(None)),
    ];
    for end in [
        None,
        Some(ContenderEnd::Released),
        Some(ContenderEnd::ReleasedOrClosed),
        Some(ContenderEnd::SessionClosed),
        Some(ContenderEnd::SessionEnded),
        Some(ContenderEnd::ConsoleAction),
        Some(ContenderEnd::Expired),
        Some(ContenderEnd::DeletedBy(crate::SessionId(0x1_0004))),
    ] {
        notes.push(note(LockKind::Mutex, ContenderStep::StoppedHolding { end }));
        notes.push(note(LockKind::Mutex, ContenderStep::StoppedWaiting { end }));
    }
    notes
}

#[test]
fn event_notes_have_sentences() {
    assert_sentences(
        "event_notes",
        [gaps_and_statuses(), actions(), lock_changes()].concat(),
    );
}
