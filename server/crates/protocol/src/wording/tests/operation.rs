use super::refusal::assert_refusals;
use super::{assert_sentences, path};
use crate::action::Prompt;
use crate::action::job::StopReason;
use crate::action::refusal::{ExecutionRefusal, OperationRefusal};
use crate::fact::Verbatim;
use crate::{Refusal, Role};

fn cause() -> Refusal {
    let path = path("jobs/entry-0000000003");
    ExecutionRefusal::ReadPermissionNeeded { path }.into()
}

#[test]
fn operation_refusals() {
    use OperationRefusal::*;

    let user = || Verbatim::new("ann");
    let examples = vec![
        KeeperIsReadOnly,
        RoleLost {
            user: user(),
            role: Role::Operator,
        },
        ReplacesMaskedData,
        InvalidIdempotencyKey,
        InvalidTicket,
        WrongConfirmation {
            prompt: Prompt::LockName,
        },
        PlanMissing,
        OperationMissing,
        NoSuchChange,
        IdempotencyKeyReused,
        IdempotencyKeyInUse,
        ApprovalRequestMissing,
        ApprovalRequestOutdated,
        ApprovalRequestRejected {
            by: user(),
            reason: None,
        },
        ApprovalRequestRejected {
            by: user(),
            reason: Some(Verbatim::new("call the team first")),
        },
        AlreadyDecided { by: user() },
        OtherPlanReviewed,
        OwnApprovalRequest,
        NotApprover,
        NotRequester,
        DecisionReasonTooLong,
        TooManyApprovalRequests,
        UnsupportedSelection,
        EmptySelection,
        NoCertainMatch { undecided: 3 },
        PaceWithoutItems,
        WhileBelowWithoutReplay,
        JobTooSlow {
            hours: 56,
            max_hours: 24,
        },
        TargetSelectedTwice,
        TooManyItems { max: 200_000 },
        AllItemsRefused {
            first: path("jobs/entry-0000000003"),
            refusal: cause(),
        },
        JobNotLogged,
        TooManyJobs { max: 4 },
        TooManySlowJobs { max: 8 },
        OverlapsJob {
            job: Verbatim::new("5f0c"),
            user: user(),
            action: crate::ActionKind::Replay,
            path: path("jobs-dead-letter"),
        },
        JobsOverlap {
            path: path("config"),
        },
        JobAlreadyStarted,
        JobNotStarted,
        StopNeedsOperator,
    ];

    assert_refusals("operation_refusals", examples);
}

#[test]
fn stop_reasons() {
    let examples = vec![
        StopReason::StoppedByUser,
        StopReason::ConsoleStopped,
        StopReason::NotLive,
        StopReason::OutcomeUnknown,
        StopReason::Refused { refusal: cause() },
        StopReason::RepeatedFailures {
            count: 3,
            last: cause(),
        },
        StopReason::DeadlineReached { hours: 24 },
        StopReason::Crashed,
    ];

    assert_sentences("stop_reasons", examples);
}
