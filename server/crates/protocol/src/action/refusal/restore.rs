//! Why the audit log does not allow to undo an action.

reasons!(
    #[code(RestoreRefusalKind)]
    /// Why the audit log does not allow to undo an action.
    pub enum RestoreRefusal {
        ActionNotLogged => NothingToRestore,
        ActionInOtherCluster => NothingToRestore,
        ActionNotDone => NothingToRestore,
        NothingSaved => NothingToRestore,
        NothingToUndo => NothingToRestore,
        AlreadyRestored => NothingToRestore,
        RestoreRunning => NothingToRestore,
    }
);
