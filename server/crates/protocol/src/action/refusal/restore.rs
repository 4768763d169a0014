//! Why the audit log does not allow to undo an action.

reasons!(
    #[code(RestoreRefusalKind)]
    /// Why the audit log does not allow to undo an action.
    pub enum RestoreRefusal {
        ActionNotLogged => NothingKept,
        ActionInOtherCluster => NothingKept,
        ActionNotDone => NothingKept,
        NothingSaved => NothingKept,
        NothingToUndo => NothingKept,
        RestoredAlready => NothingKept,
        RestoreRunning => NothingKept,
    }
);
