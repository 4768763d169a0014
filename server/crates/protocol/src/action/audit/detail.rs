//! The details of audit entries. The log stores them as JSON. If a variant is changed, old entries
//! can no longer be decoded and keep only their sentence.

use crate::action::stop_reason::StopReason;
use crate::fact::{Client, FactPath, Statement, Verbatim, fact};
use crate::{ActionKind, AuthMode, Refusal, Timestamp};

fact!(
    #[code(AuditDetailCode)]
    /// Information in addition to the kind and the outcome of an entry.
    pub enum AuditDetail {
        ApprovedBy {
            user: Verbatim,
        },
        /// Znodes were saved, so that the action can be undone.
        ZnodesSaved {
            count: u64,
            first: Option<FactPath>,
        },
        /// The console deleted a znode that it could not read.
        NothingSaved,
        /// A lock was released by force. The fields name the client that lost it.
        LockReleased {
            lock: FactPath,
            client: Client,
        },
        /// A session was evicted. The fields name the client that lost its locks.
        ClientEvicted {
            client: Client,
        },
        /// The holder was asked to release the lock, and did so.
        HolderReleased,
        /// The holder was asked to release the lock, and did not do so in time.
        HolderKeptLock,
        /// Some ACLs were replaced, but `count` znodes were skipped. `first` is the first skipped
        /// znode, and `refusal` says why it was skipped.
        ZnodesSkipped {
            count: u64,
            first: FactPath,
            refusal: Refusal,
        },
        /// The outcome is only likely, because the transaction did not create a marker znode that
        /// would prove whether it was committed.
        OutcomeLikely,
        /// A later entry has the outcome.
        OutcomePending,
        OutcomeUnknowable,
        Refused {
            refusal: Refusal,
        },
        /// A request was denied. `suppressed` counts earlier denials that were not logged, because
        /// they exceeded the limit per minute.
        Denied {
            refusal: Refusal,
            suppressed: u32,
        },
        /// A change of the console's own settings failed.
        Failed {
            error: Verbatim,
        },
        /// The server stopped between the intent and the outcome of a change.
        Interrupted {
            change: Option<Box<Statement<AuditDetail>>>,
        },
        ApprovalRequested {
            action: ActionKind,
            digest: Verbatim,
            reason: Verbatim,
        },
        ApprovalGiven {
            digest: Verbatim,
            requested_by: Verbatim,
            reason: Verbatim,
        },
        ApprovalRejected {
            digest: Verbatim,
            requested_by: Verbatim,
            reason: Verbatim,
        },
        ApprovalWithdrawn {
            action: ActionKind,
            digest: Verbatim,
        },
        /// `done` includes the items of this transaction, and `count` is the size of its job.
        JobAdvanced {
            done: u32,
            count: u32,
        },
        /// `count` is the number of items or znodes in the job's plan.
        JobStarted {
            count: u32,
        },
        JobEnded {
            done: u32,
            count: u32,
            stop_reason: Option<Box<Statement<StopReason>>>,
        },
        /// The console stopped before it could record the end of a job.
        JobInterrupted,
        JobStopped {
            job: Verbatim,
            cluster: Verbatim,
            scope: FactPath,
        },
        Frozen {
            reason: Verbatim,
        },
        Unfrozen {
            reason: Verbatim,
        },
        /// `finding` is the code of the incident's finding.
        Muted {
            incident: u64,
            finding: Verbatim,
            until: Timestamp,
        },
        Unmuted {
            incident: u64,
            finding: Verbatim,
        },
        /// An operator marked an incident as a real fault, so the console does not learn from it
        /// that such long durations are normal.
        MarkedAsFault {
            incident: u64,
            finding: Verbatim,
        },
        /// An operator ended an incident whose recovery the console has not seen.
        IncidentDismissed {
            incident: u64,
            finding: Verbatim,
        },
        /// An operator dismissed the problem about the previous holders of a lock.
        Dismissed {
            lock: FactPath,
        },
        Exported {
            znodes: u64,
            with_acls: bool,
        },
        /// A setting was saved. `fields` is in TOML syntax. Patterns are redacted like paths.
        SettingSaved {
            path: FactPath,
            /// The previous path of the setting, if the path was changed.
            moved_from: Option<FactPath>,
            fields: Verbatim,
            claims: Option<FactPath>,
        },
        SettingRemoved {
            path: FactPath,
        },
        ReceiverTested {
            host: Verbatim,
        },
        ClusterTested {
            cluster: AuditedCluster,
        },
        ClusterAdded {
            cluster: AuditedCluster,
        },
        /// `cluster` has the new settings.
        ClusterChanged {
            cluster: AuditedCluster,
        },
        ClusterRemoved {
            cluster: AuditedCluster,
        },
        /// A suggestion was accepted. Its patterns are redacted like paths.
        PatternsAccepted {
            cluster: Verbatim,
            patterns: Vec<FactPath>,
        },
        AcceptedPatternsRemoved {
            cluster: Verbatim,
        },
        /// `hash` identifies the content of the configuration.
        ConfigurationReloaded {
            hash: Verbatim,
        },
        SignedIn {
            mode: AuthMode,
        },
        AuthenticatedAgain,
        SignedOut,
        SignedOutByProvider {
            subject: Verbatim,
            sessions: u64,
        },
        SessionsEnded {
            count: u64,
        },
        /// The guest signs in with the subject `key:ID`.
        Invited {
            id: Verbatim,
            guest: Verbatim,
            expires: Timestamp,
        },
        InvitationRevoked {
            id: Verbatim,
            guest: Verbatim,
        },
        /// Old entries were archived. `seq` and `hash` belong to the last archived entry, from
        /// which the hash chain of the remaining log continues.
        Archived {
            seq: u64,
            hash: Verbatim,
            file: Verbatim,
        },
        /// At startup, the console found that the log had been emptied or replaced. `entries` is
        /// the number of entries that the log had before, if that is known.
        LogLost {
            entries: Option<u64>,
        },
        /// An operator moved the damaged log to `file`.
        LogSetAside {
            file: Verbatim,
        },
        /// Another version of the console wrote the entry, and only its sentence can be read.
        Unrecognized,
    }
);

fact!(
    /// The settings of a cluster that matter for its security.
    pub struct AuditedCluster {
        pub name: Verbatim,
        pub connect: Verbatim,
        pub user: Option<Verbatim>,
        pub has_unencrypted_password: bool,
        pub production: bool,
        pub read_only: bool,
    }
);
