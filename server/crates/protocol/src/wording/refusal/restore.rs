//! Why the audit log does not allow to undo an action.

use crate::action::refusal::RestoreRefusal;
use crate::wording::Wording;

impl Wording for RestoreRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::ActionNotLogged => "the audit log has no action with this `audit_id`",
            Self::ActionInOtherCluster => {
                "this action was done in another cluster; restore it there"
            }
            Self::ActionNotDone => "this action was not done, so there is nothing to restore",
            Self::NothingSaved => {
                "this action deleted nothing that can be restored: ephemeral znodes cannot be restored, and moved items still exist under another name"
            }
            Self::NothingToUndo => {
                "there is nothing to undo: the znodes are as they were before this action"
            }
            Self::AlreadyRestored => "this was already restored; see the audit log",
            Self::RestoreRunning => {
                "this is being restored right now, or the outcome is not known yet; see the audit log"
            }
        };
        sentence.to_owned()
    }
}
