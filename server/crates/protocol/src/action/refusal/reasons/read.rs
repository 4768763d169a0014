//! Why the requested data is missing or cannot be read.

use crate::fact::Verbatim;
use crate::{RefusalCode, SessionId, Timestamp, Zxid};

reasons! {
    #[code(ReadRefusalKind)]
    /// Why the requested data is missing or cannot be read.
    ///
    /// A `path` field repeats the path in the request. It is never redacted, because redaction
    /// would let the caller tell a hidden znode from a missing one.
    pub enum ReadRefusal {
        #[refusal(UnknownCluster, "there is no cluster named `{cluster}`")]
        NoSuchCluster { cluster: Verbatim },

        #[refusal(NoNode, "there is no znode at `{path}`")]
        NoSuchZnode { path: Verbatim },

        /// `path` is the top of the left-out subtree. It is the requested path or one of its
        /// ancestors.
        #[refusal(LeftOut, "the znodes below `{path}` are left out, so the console cannot show them; to see them, change `leave_out` for this cluster")]
        LeftOut { path: Verbatim },

        #[refusal(NoLock, "no lock was detected at `{path}`")]
        NoSuchLock { path: Verbatim },

        #[refusal(NoQueue, "no queue was detected at `{path}`")]
        NoSuchQueue { path: Verbatim },

        #[refusal(NoLock, "the console has no READ permission on `{path}`, so it cannot tell whether it is a lock")]
        LockUnreadable { path: Verbatim },

        #[refusal(NoQueue, "the console has no READ permission on `{path}`, so it cannot tell whether it is a queue")]
        QueueUnreadable { path: Verbatim },

        #[refusal(NoNode, "there is no such znode")]
        ZnodeDeleted,

        #[refusal(NoAuth, "the console has no permission to read this znode; check its ACL, and the console's login to ZooKeeper")]
        ZnodeUnreadable,

        #[refusal(Forbidden, "your role is not allowed to read the data of `{path}`")]
        DataMasked { path: Verbatim },

        /// `error` is the message from ZooKeeper or from its client library.
        #[refusal(*code, "{error}")]
        ReadFailed { code: RefusalCode, error: Verbatim },

        #[refusal(NotLive, "the console's view of the cluster is not up to date; wait until its status is live again")]
        MirrorOutdated,

        #[refusal(NotFound, "session {session} owns no ephemeral znode, and no server reports it; it may have ended")]
        NoSuchSession { session: SessionId },

        #[refusal(NotFound, "there is no incident with this number; old incidents are deleted")]
        NoSuchIncident,

        #[refusal(NotFound, "this problem was not found; short-lived problems are not kept")]
        NoSuchProblem,

        #[refusal(NotFound, "this application was not found; choose one from the list of applications")]
        NoSuchApplication,

        #[refusal(NoRecipe, "there is no setting with this name")]
        NoSuchRecipe,

        #[refusal(NotFound, "the audit log has no action with this ID")]
        NoSuchAuditAction,

        #[refusal(NoAudit, "the console cannot read the audit log; see the server's log")]
        AuditUnreadable,

        #[refusal(NoLock, "no lock was recorded at `{path}` in this time range")]
        LockNotRecorded { path: Verbatim },

        #[refusal(BeforeHistory, "the recording of this time was thinned out, and has no holds of `{path}`; the lock may have been held briefly")]
        LockThinnedOut { path: Verbatim },

        /// `path` is the top of the left-out subtree.
        #[refusal(LeftOut, "the znodes below `{path}` were left out at this time, so the recording cannot tell whether the lock was held")]
        LockWasLeftOut { path: Verbatim },

        /// `path` is the top of the left-out subtree.
        #[refusal(LeftOut, "the znodes below `{path}` were left out for all or part of this time range; the lock may have been held then")]
        LockLeftOutInRange { path: Verbatim },

        #[refusal(BadRequest, "this time range has too many clients; choose a shorter one")]
        TooManyClients,

        #[refusal(BadRequest, "this time is in the future")]
        TimeInFuture,

        #[refusal(Busy, "this moment has not been recorded yet; try again")]
        MomentNotRecordedYet,

        #[refusal(BeforeHistory, "nothing was recorded before {since:#}")]
        BeforeRecording { since: Timestamp },

        #[refusal(BeforeHistory, "nothing has been recorded yet; try again in a moment")]
        RecordingEmpty,

        #[refusal(BeforeHistory, "history is turned off; to record it, set `history.keep_days` above 0 in the configuration")]
        RecordingDisabled,

        #[refusal(BeforeHistory, "the recording for this time is damaged")]
        RecordingDamaged,

        #[refusal(BeforeHistory, "an earlier version of Zooscope recorded this time, in a format that this one cannot read")]
        RecordingInOlderFormat,

        #[refusal(Internal, "the console cannot read the recording for this time; see the server's log")]
        RecordingUnreadable,

        #[refusal(BadRequest, "the console does not record past trees of a running cluster; open its data directory with `zooscope open`")]
        TreeNotRecorded,

        #[refusal(NotFound, "this is a running cluster; open its data directory with `zooscope open`")]
        NotDataDirectory,

        #[refusal(NotLive, "this part of the files is still being read; try again in a moment")]
        FilesNotReadYet,

        #[refusal(BeforeHistory, "the files have no tree at zxid {:#x}", zxid.0)]
        ZxidOutsideFiles { zxid: Zxid },

        #[refusal(BeforeHistory, "transactions are missing at this point; choose another moment, or add the folder of another server")]
        MomentInGap,

        #[refusal(BeforeHistory, "the console has no record of the servers at this time; choose another one")]
        ServersNotRecorded,

        #[refusal(Forbidden, "you need access to all znodes to list the clients, because the list covers the whole tree")]
        ClientsHidden,

        #[refusal(Forbidden, "only operators can force a count of watches, because it delays the clients of ZooKeeper")]
        CountNeedsOperator,
    }
}
