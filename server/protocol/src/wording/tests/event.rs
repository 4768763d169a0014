use strum::IntoEnumIterator as _;

use super::assert_sentences;
use crate::api::{AuditDetail, AuditKind, AuditOutcome};
use crate::event::{EventNote, ZxidRollback};
use crate::fact::Verbatim;
use crate::{ActionKind, ClusterStatus, Zxid};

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
        error: error.map(Verbatim::new),
    };

    vec![
        gap(Some(1), None),
        gap(Some(4), Some(rollback)),
        gap(None, None),
        status(ClusterStatus::Connecting, None),
        status(ClusterStatus::Scanning, None),
        status(ClusterStatus::Live, None),
        status(ClusterStatus::Stale, None),
        status(ClusterStatus::ReadOnly, None),
        status(ClusterStatus::Failed, Some("connection refused")),
    ]
}

fn actions() -> Vec<EventNote> {
    let action = |kind, outcome| EventNote::Action {
        kind,
        user: Some(Verbatim::new("ann")),
        outcome,
        reason: Some(Verbatim::new("the worker hangs")),
        detail: None,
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

#[test]
fn event_notes_have_sentences() {
    assert_sentences("event_notes", [gaps_and_statuses(), actions()].concat());
}
