//! Why the role of the user, the policy or a freeze does not allow a request.

use crate::action::Warning;
use crate::fact::{FactPath, Statement, Verbatim};
use crate::{Permission, Role, Timestamp};

reasons! {
    #[code(AccessRefusalKind)]
    /// Why the role of the user, the policy or a freeze does not allow a request. A `rule` is the path pattern of a `[[policy]]`.
    pub enum AccessRefusal {
        #[refusal(Forbidden, "`{permission}` needs the role {needed}; yours is {role}")]
        RoleTooLow { permission: Permission, role: Role, needed: Role },

        #[refusal(Forbidden, "the rule for `{rule}` denies `{permission}` to the role {role}")]
        RuleDenies { rule: Verbatim, permission: Permission, role: Role },

        #[refusal(Forbidden, "the rule for `{rule}` does not allow `{permission}` to the role {role}")]
        RuleDoesNotAllow { rule: Verbatim, permission: Permission, role: Role },

        #[refusal(Forbidden, "the role {role} cannot see all paths that this affects")]
        PathsHidden { role: Role },

        #[refusal(Forbidden, "different rules apply to the item's current path; plan the action again")]
        RulesDiffer,

        /// The plan changes znodes of another application, which only a rule that names the permission allows.
        #[refusal(
            NotAllowed,
            "{warning} A `[[policy]]` for `{path}` can allow `{permission}` by its name; a rule that also covers the surroundings of an \
             application does not count"
        )]
        NotAllowedByName { warning: Box<Statement<Warning>>, path: FactPath, permission: Permission },

        #[refusal(
            NotAllowed,
            "data of this queue is hidden from some roles, and would be visible to them in `{directory}`; add a `[[policy]]` or \
             `[[mask]]` for that directory to the configuration first"
        )]
        DeadLetterExposed { directory: FactPath },

        /// A new ACL could let any ZooKeeper client read the data.
        #[refusal(Forbidden, "you may not see the data of `{path}`, so you cannot change its ACL; ask a user who may")]
        AclOfMaskedZnode { path: FactPath },

        /// The new path of a masked znode would not be masked.
        #[refusal(Forbidden, "you may not see the data of `{path}`, and it would be visible at its new path; ask a user who may")]
        MoveUnmasksData { path: FactPath },

        #[refusal(ReadOnly, "read-only mode: actions are disabled")]
        ReadOnlyMode,

        #[refusal(Frozen, "{by} froze all actions at {at:#} ({reason}); an administrator can unfreeze them")]
        ActionsFrozen { by: Verbatim, at: Timestamp, reason: Verbatim },

        #[refusal(NoReason, "this action needs a `reason`")]
        ReasonRequired,

        #[refusal(NoTicket, "this action needs a `ticket` of the form {pattern}")]
        TicketRequired { pattern: Verbatim },

        #[refusal(NotConfirmed, "type the confirmation to execute this action; nothing was done")]
        ConfirmationRequired,

        #[refusal(
            StepUp,
            "this action needs a login within the last {max_age_seconds} s; enter your password again (POST /api/v1/session/step-up) or \
             sign in again"
        )]
        StepUpRequired { max_age_seconds: u64 },

        #[refusal(NeedsApproval, "this action needs the approval of another person")]
        ApprovalRequired,

        #[refusal(TooMany, "the limit is {max_actions} actions in {period_seconds} s; try again in {wait_seconds} s")]
        RateExceeded { max_actions: u32, period_seconds: u64, wait_seconds: u64 },
    }
}
