//! Why an action cannot be undone from the audit log.

reasons! {
    #[code(RestoreRefusalKind)]
    /// Why an action cannot be undone from the audit log.
    pub enum RestoreRefusal {
        #[refusal(NothingToRestore, "the audit log has no action with this `audit_id`")]
        ActionNotLogged,

        #[refusal(NothingToRestore, "this action ran in another cluster; restore it there")]
        ActionInOtherCluster,

        #[refusal(NothingToRestore, "the audit log does not show this action as done, so there is nothing to restore")]
        ActionNotDone,

        #[refusal(
            NothingToRestore,
            "this action deleted nothing that can be restored: ephemeral and unreadable znodes are not saved, and moved items still \
             exist under another name"
        )]
        NothingSaved,

        #[refusal(NothingToRestore, "there is nothing to undo: the znodes are as they were before this action")]
        NothingToUndo,

        #[refusal(NothingToRestore, "this has already been restored; see the audit log")]
        AlreadyRestored,

        #[refusal(NothingToRestore, "this is being restored right now, or the outcome is not known yet; see the audit log")]
        RestoreRunning,
    }
}
