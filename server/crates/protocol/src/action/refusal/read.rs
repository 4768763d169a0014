//! Why the requested data is missing or cannot be read.

use crate::fact::Verbatim;
use crate::{RefusalCode, SessionId, Timestamp, Zxid};

reasons! {
    #[code(ReadRefusalKind)]
    /// Why the requested data is missing or cannot be read.
    ///
    /// A `path` is the one in the request. It is never redacted, because that would distinguish a hidden znode from a missing one.
    pub enum ReadRefusal {
        #[refusal(UnknownCluster, "there is no cluster called `{cluster}`; GET /api/v1/clusters lists them")]
        NoSuchCluster { cluster: Verbatim },

        #[refusal(NoNode, "there is no znode at `{path}`")]
        NoSuchZnode { path: Verbatim },

        #[refusal(NoLock, "no lock is recognised at `{path}`")]
        NoSuchLock { path: Verbatim },

        #[refusal(NoQueue, "no queue is recognised at `{path}`")]
        NoSuchQueue { path: Verbatim },

        #[refusal(NoLock, "the console has no READ permission for `{path}`, so it cannot see whether it is a lock")]
        LockUnreadable { path: Verbatim },

        #[refusal(NoQueue, "the console has no READ permission for `{path}`, so it cannot see whether it is a queue")]
        QueueUnreadable { path: Verbatim },

        #[refusal(NoNode, "there is no such znode")]
        ZnodeDeleted,

        #[refusal(NoAuth, "the console has no permission to read this znode; see its ACL")]
        ZnodeUnreadable,

        #[refusal(Forbidden, "your role may not read the data of `{path}`")]
        DataMasked { path: Verbatim },

        /// `error` is ZooKeeper's, or that of its client.
        #[refusal(*code, "{error}")]
        ReadFailed { code: RefusalCode, error: Verbatim },

        #[refusal(NotLive, "the console is not up to date with the cluster; wait until its status is live again")]
        MirrorOutdated,

        #[refusal(NotFound, "no session {session} owns an ephemeral znode or is known to a server; it may have ended")]
        NoSuchSession { session: SessionId },

        #[refusal(NotFound, "there is no incident with this number; old ones are deleted")]
        NoSuchIncident,

        #[refusal(NotFound, "there is no problem with this key; short ones are not kept")]
        NoSuchProblem,

        #[refusal(NotFound, "there is no application with this key; take it from the list of applications")]
        NoSuchApplication,

        #[refusal(NoRecipe, "there is no recipe with this name; GET /api/v1/recipes lists them")]
        NoSuchRecipe,

        #[refusal(NotFound, "the audit log has no action with this ID")]
        NoSuchAuditAction,

        #[refusal(NoAudit, "the audit log cannot be read; see the server's log")]
        AuditUnreadable,

        #[refusal(NoLock, "no lock was recorded at `{path}` in this time range")]
        LockNotRecorded { path: Verbatim },

        #[refusal(BadRequest, "this time range has too many clients; choose a shorter one")]
        TooManyClients,

        #[refusal(BadRequest, "`at` is in the future")]
        TimeInFuture,

        #[refusal(Busy, "this moment is not recorded yet; try again")]
        MomentNotRecordedYet,

        #[refusal(BeforeHistory, "nothing was recorded before {since:#}")]
        BeforeRecording { since: Timestamp },

        #[refusal(BeforeHistory, "nothing has been recorded yet; try again in a moment")]
        RecordingEmpty,

        #[refusal(BeforeHistory, "nothing is recorded, because `history.keep_days` is 0 in the configuration")]
        RecordingDisabled,

        #[refusal(BeforeHistory, "the recording of this time is damaged")]
        RecordingDamaged,

        #[refusal(Internal, "the recording of this time cannot be read; see the server's log")]
        RecordingUnreadable,

        #[refusal(BadRequest, "the earlier znodes of a running cluster are not recorded; open its data directory with `zooscope open`")]
        TreeNotRecorded,

        #[refusal(NotFound, "this is a running cluster; open its data directory with `zooscope open`")]
        NotDataDirectory,

        #[refusal(NotLive, "this part of the files is still being read; try again in a moment")]
        FilesNotReadYet,

        #[refusal(BeforeHistory, "the files have no tree at zxid {:#x}", zxid.0)]
        ZxidOutsideFiles { zxid: Zxid },

        #[refusal(BeforeHistory, "this moment is in a gap of the files; choose another one, or add the folder of another server")]
        MomentInGap,

        #[refusal(BeforeHistory, "the console has no record of the servers at this time; choose another one")]
        ServersNotRecorded,

        #[refusal(Forbidden, "the list of clients covers the whole tree, so it needs access to all znodes")]
        ClientsHidden,
    }
}
