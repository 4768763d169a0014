//! Why the role of the user, the policy or a freeze does not allow a request.

use super::GET_ACCESS;
use crate::fact::protection::{MissingRules, Protection};
use crate::fact::{FactPath, Verbatim};
use crate::{Permission, Role, Timestamp};

reasons! {
    #[code(AccessRefusalKind)]
    /// Why the role of the user, the policy or a freeze does not allow a request. A `rule` is the
    /// path pattern of a `[[policy]]`.
    pub enum AccessRefusal {
        #[refusal(Forbidden, "you need the {needed} role to {}, but your role is {role}", activity(*permission))]
        RoleTooLow { permission: Permission, role: Role, needed: Role },

        #[refusal(Forbidden, "the rule for `{rule}` denies the {role} role permission to {}", activity(*permission))]
        RuleDenies { rule: Verbatim, permission: Permission, role: Role },

        #[refusal(Forbidden, "the rule for `{rule}` does not allow the {role} role to {}; its `allow` would need `{permission}`", activity(*permission))]
        RuleDoesNotAllow { rule: Verbatim, permission: Permission, role: Role },

        #[refusal(
            Forbidden,
            "some actions at this path need a second person, and a setting of what it is could get around that; write a `[[recipe]]` in the \
             configuration instead"
        )]
        SettingNeedsSecondPerson,

        #[refusal(Forbidden, "this affects paths that the {role} role cannot see")]
        PathsHidden { role: Role },

        #[refusal(Forbidden, "the item is now at a path with different rules; start the action again")]
        RulesDiffer,

        /// The plan changes znodes of another application. That is allowed only by a policy rule
        /// that explicitly names the permission.
        #[refusal(NotAllowed, "{} {}", protection.sentence(), MissingRules::advice(&rules, *role, *has_config_file, *needs_edit_clusters))]
        NotAllowedByName { protection: Protection, rules: Vec<MissingRules>, role: Role, has_config_file: bool, needs_edit_clusters: bool },

        #[refusal(
            NotAllowed,
            "some roles cannot see the data of this queue, but could read it in `{directory}`; first add a `[[policy]]` or `[[mask]]` for \
             that directory to the configuration"
        )]
        DeadLetterExposed { directory: FactPath },

        #[refusal(Forbidden, "only an administrator can delete `{path}`, because the console cannot read it; ask one, {GET_ACCESS}")]
        UnreadableNeedsAdmin { path: FactPath },

        /// A new ACL could let any ZooKeeper client read the data.
        #[refusal(Forbidden, "you cannot change the ACL of `{path}`, because you are not allowed to see its data; ask a user who has access")]
        AclOfMaskedZnode { path: FactPath },

        /// The new path of a masked znode would not be masked.
        #[refusal(
            Forbidden,
            "you are not allowed to see the data of `{path}`, and moving it would reveal that data; ask a user who has access"
        )]
        MoveUnmasksData { path: FactPath },

        #[refusal(ReadOnly, "read-only mode: actions are disabled")]
        ReadOnlyMode,

        #[refusal(Frozen, "{by} froze all actions at {at:#} ({reason}); an administrator can unfreeze them")]
        ActionsFrozen { by: Verbatim, at: Timestamp, reason: Verbatim },

        #[refusal(NoReason, "enter a reason for this action")]
        ReasonRequired,

        #[refusal(NoTicket, "this action requires a ticket that matches {pattern}")]
        TicketRequired { pattern: Verbatim },

        #[refusal(NotConfirmed, "type the confirmation to execute this action; nothing was done")]
        ConfirmationRequired,

        #[refusal(
            StepUp,
            "this action requires a sign-in within the last {max_age_seconds} s; enter your password again, or sign in again"
        )]
        StepUpRequired { max_age_seconds: u64 },

        #[refusal(NeedsApproval, "another person must approve this action")]
        ApprovalRequired,

        #[refusal(TooMany, "you have tried too many passwords for the console's own ZooKeeper user; try again in ten minutes")]
        TooManyPasswordGuesses,

        #[refusal(TooMany, "the limit of {max_actions} actions in {period_seconds} s has been reached; try again in {wait_seconds} s")]
        RateExceeded { max_actions: u32, period_seconds: u64, wait_seconds: u64 },
    }
}

/// Returns the activity that a permission allows, as a phrase that can follow "to".
fn activity(permission: Permission) -> &'static str {
    match permission {
        Permission::View => "view znodes",
        Permission::Data => "read znode data",
        Permission::Release => "release locks",
        Permission::Revoke => "ask a holder to release its lock",
        Permission::Evict => "release all locks of a session",
        Permission::Fix => "fix locks",
        Permission::Requeue => "requeue items",
        Permission::GiveBack => "requeue taken items",
        Permission::DeadLetter => "move items to the dead-letter queue",
        Permission::Replay => "put dead letters back",
        Permission::Delete => "delete znodes",
        Permission::Put => "add items",
        Permission::Restore => "restore znodes",
        Permission::Create => "create znodes",
        Permission::SetData => "edit znode data",
        Permission::SetAcl => "change ACLs",
        Permission::Other => "run other actions",
        Permission::DeclareRecipe => "declare recipes",
        Permission::SetLimits => "change settings",
        Permission::TryRecipe => "try out recipes",
        Permission::Freeze => "freeze actions",
        Permission::Unfreeze => "unfreeze actions",
        Permission::Approve => "approve requests",
        Permission::ReadAudit => "read the audit entries of other users",
        Permission::Mute => "mute alerts",
    }
}
