//! Why the requested data is missing or cannot be read.

use crate::fact::Verbatim;
use crate::{RefusalCode, SessionId, Timestamp, Zxid};

reasons!(
    #[code(ReadRefusalKind)]
    /// Why the requested data is missing or cannot be read.
    ///
    /// A `path` is the one in the request. It is never redacted, because that would distinguish a hidden znode from a missing one.
    pub enum ReadRefusal {
        NoSuchCluster { cluster: Verbatim } => UnknownCluster,
        NoSuchZnode { path: Verbatim } => NoNode,
        NoSuchLock { path: Verbatim } => NoLock,
        NoSuchQueue { path: Verbatim } => NoQueue,
        LockUnreadable { path: Verbatim } => NoLock,
        QueueUnreadable { path: Verbatim } => NoQueue,
        ZnodeDeleted => NoNode,
        ZnodeUnreadable => NoAuth,
        DataMasked { path: Verbatim } => Forbidden,
        /// `error` is ZooKeeper's, or that of its client.
        ReadFailed { code: RefusalCode, error: Verbatim } => *code,
        MirrorOutdated => NotLive,
        NoSuchSession { session: SessionId } => NotFound,
        NoSuchIncident => NotFound,
        NoSuchProblem => NotFound,
        NoSuchApplication => NotFound,
        NoSuchRecipe => NoRecipe,
        NoSuchAuditAction => NotFound,
        AuditUnreadable => NoAudit,
        LockNotRecorded { path: Verbatim } => NoLock,
        TooManyClients => BadRequest,
        TimeInFuture => BadRequest,
        MomentNotRecordedYet => Busy,
        BeforeRecording { since: Timestamp } => BeforeHistory,
        RecordingEmpty => BeforeHistory,
        RecordingDisabled => BeforeHistory,
        RecordingDamaged => BeforeHistory,
        RecordingUnreadable => Internal,
        TreeNotRecorded => BadRequest,
        NotDataDirectory => NotFound,
        FilesNotReadYet => NotLive,
        ZxidOutsideFiles { zxid: Zxid } => BeforeHistory,
        MomentInGap => BeforeHistory,
        ServersNotRecorded => BeforeHistory,
        ClientsHidden => Forbidden,
    }
);
