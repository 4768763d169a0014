//! Why the role of the user, the policy or a freeze does not allow a request.

use crate::action::Warning;
use crate::fact::{FactPath, Statement, Verbatim};
use crate::{Permission, Role, Timestamp};

reasons!(
    #[code(AccessRefusalKind)]
    /// Why the role of the user, the policy or a freeze does not allow a request. A `rule` is the path pattern of a `[[policy]]`.
    pub enum AccessRefusal {
        RoleTooLow { permission: Permission, role: Role, needed: Role } => Forbidden,
        RuleDenies { rule: Verbatim, permission: Permission, role: Role } => Forbidden,
        RuleDoesNotAllow { rule: Verbatim, permission: Permission, role: Role } => Forbidden,
        PathsHidden { role: Role } => Forbidden,
        RulesDiffer => Forbidden,
        /// The plan changes znodes of another application, which only a rule that names the permission allows.
        NotAllowedByName { warning: Box<Statement<Warning>>, path: FactPath, permission: Permission } => NotAllowed,
        DeadLetterExposed { directory: FactPath } => NotAllowed,
        /// A new ACL could let any ZooKeeper client read the data.
        AclOfMaskedZnode { path: FactPath } => Forbidden,
        /// The new path of a masked znode would not be masked.
        MoveUnmasksData { path: FactPath } => Forbidden,
        ReadOnlyMode => ReadOnly,
        ActionsFrozen { by: Verbatim, at: Timestamp, reason: Verbatim } => Frozen,
        ReasonRequired => NoReason,
        TicketRequired { pattern: Verbatim } => NoTicket,
        ConfirmationRequired => NotConfirmed,
        StepUpRequired { max_age_seconds: u64 } => StepUp,
        ApprovalRequired => NeedsApproval,
        RateExceeded { max_actions: u32, period_seconds: u64, wait_seconds: u64 } => TooMany,
    }
);
