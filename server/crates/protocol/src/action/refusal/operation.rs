//! Why an operation cannot be planned, approved, started or stopped.

use crate::action::Prompt;
use crate::fact::{FactPath, Verbatim};
use crate::{Refusal, Role};

reasons!(
    #[code(OperationRefusalKind)]
    /// Why an operation cannot be planned, approved, started or stopped.
    pub enum OperationRefusal {
        KeeperIsReadOnly => ReadOnly,
        RoleLost { user: Verbatim, role: Role } => Forbidden,
        ReplacesMaskedData => Forbidden,
        InvalidIdempotencyKey => BadRequest,
        InvalidTicket => BadRequest,
        WrongConfirmation { prompt: Prompt } => NotConfirmed,
        PlanMissing => UnknownPlan,
        OperationMissing => UnknownPlan,
        NoSuchChange => NotFound,
        IdempotencyKeyReused => BadRequest,
        IdempotencyKeyInUse => Running,
        ApprovalRequestMissing => NoApproval,
        ApprovalRequestOutdated => Changed,
        ApprovalRequestRejected { by: Verbatim, reason: Option<Verbatim> } => Rejected,
        AlreadyDecided { by: Verbatim } => Changed,
        OtherPlanReviewed => Changed,
        OwnApprovalRequest => Forbidden,
        NotApprover => Forbidden,
        DecisionReasonTooLong => BadRequest,
        TooManyApprovalRequests => TooMany,
        UnsupportedSelection => BadRequest,
        EmptySelection => BadRequest,
        TargetSelectedTwice => BadRequest,
        TooManyItems { max: u64 } => TooMany,
        /// `refusal` is the reason for the `first` item.
        AllItemsRefused { first: FactPath, refusal: Refusal } => refusal.code,
        JobNotLogged => NothingToRestore,
        TooManyJobs { max: u32 } => TooMany,
        /// `path` belongs to the refused job.
        JobsOverlap { path: FactPath } => Overlaps,
        JobAlreadyStarted => BadRequest,
        JobNotStarted => Changed,
        StopNeedsOperator => Forbidden,
    }
);
