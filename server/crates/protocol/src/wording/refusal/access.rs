//! Why the role of the user, the policy or a freeze does not allow a request.

use crate::action::refusal::AccessRefusal;
use crate::wording::Wording;

impl Wording for AccessRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::RoleTooLow {
                permission,
                role,
                needed,
            } => &format!("`{permission}` needs the role {needed}; yours is {role}"),
            Self::RuleDenies {
                rule,
                permission,
                role,
            } => &format!(
                "the rule for `{}` denies `{permission}` to the role {role}",
                rule.text()
            ),
            Self::RuleDoesNotAllow {
                rule,
                permission,
                role,
            } => &format!(
                "the rule for `{}` does not allow `{permission}` to the role {role}",
                rule.text()
            ),
            Self::PathsHidden { role } => {
                &format!("the role {role} cannot see all paths that this affects")
            }
            Self::RulesDiffer => {
                "different rules apply to the item's current path; plan the action again"
            }
            Self::NotAllowedByName {
                warning,
                path,
                permission,
            } => &format!(
                "{warning} A `[[policy]]` for `{}` can allow `{permission}` by its name; a rule that also covers the surroundings of an application does not count",
                path.text()
            ),
            Self::DeadLetterExposed { directory } => &format!(
                "data of this queue is hidden from some roles, and would be visible to them in `{}`; add a `[[policy]]` or `[[mask]]` for that directory to the configuration first",
                directory.text()
            ),
            Self::AclOfMaskedZnode { path } => &format!(
                "you may not see the data of `{}`, so you cannot change its ACL; ask a user who may",
                path.text()
            ),
            Self::MoveUnmasksData { path } => &format!(
                "you may not see the data of `{}`, and it would be visible at its new path; ask a user who may",
                path.text()
            ),
            Self::ReadOnlyMode => "read-only mode: actions are disabled",
            Self::ActionsFrozen { by, at, reason } => &format!(
                "{} froze all actions at {at:#} ({}); an administrator can unfreeze them",
                by.text(),
                reason.text()
            ),
            Self::ReasonRequired => "this action needs a `reason`",
            Self::TicketRequired { pattern } => &format!(
                "this action needs a `ticket` of the form {}",
                pattern.text()
            ),
            Self::ConfirmationRequired => {
                "type the confirmation to execute this action; nothing was done"
            }
            Self::StepUpRequired { max_age_seconds } => &format!(
                "this action needs a login within the last {max_age_seconds} s; enter your password again (POST /api/v1/session/step-up) or sign in again"
            ),
            Self::ApprovalRequired => "this action needs the approval of another person",
            Self::RateExceeded {
                max_actions,
                period_seconds,
                wait_seconds,
            } => &format!(
                "the limit is {max_actions} actions in {period_seconds} s; try again in {wait_seconds} s"
            ),
        };
        sentence.to_owned()
    }
}
