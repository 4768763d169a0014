//! The details of audit entries. The log stores them as JSON, so a changed variant turns old entries into plain sentences.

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
        /// The client that lost the lock by a release.
        LockReleased {
            lock: FactPath,
            client: Client,
        },
        /// The client that lost its locks by an eviction.
        ClientEvicted {
            client: Client,
        },
        /// After a request to release.
        HolderReleased,
        /// After a request to release.
        HolderKeptLock,
        /// Some ACLs were replaced, and `count` others were not. `refusal` is the reason for the `first` of these.
        ZnodesSkipped {
            count: u64,
            first: FactPath,
            refusal: Refusal,
        },
        /// The transaction had no commit marker.
        OutcomeLikely,
        /// A later entry has the outcome.
        OutcomePending,
        OutcomeUnknowable,
        Refused {
            refusal: Refusal,
        },
        /// `suppressed` earlier denials exceeded the limit per minute, and have no entry.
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
        /// An operator has said that an incident was a fault, so its durations raise no limit.
        MarkedAsFault {
            incident: u64,
            finding: Verbatim,
        },
        /// The notes about the released holders of a lock.
        Dismissed {
            lock: FactPath,
        },
        Exported {
            znodes: u64,
            with_acls: bool,
        },
        /// `fields` are in the syntax of TOML. Patterns are redacted like paths.
        SettingSaved {
            path: FactPath,
            /// Set if it had another path before.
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
        /// The patterns of a suggestion, which are redacted like paths.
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
        /// Confirms the anchor of the log: `seq` and `hash` are those of the last archived entry.
        Archived {
            seq: u64,
            hash: Verbatim,
            file: Verbatim,
        },
        /// The start found the log emptied or replaced. `entries` is the number that it had reached, if that is known.
        LogLost {
            entries: Option<u64>,
        },
        /// An operator moved the damaged log to `file`.
        LogSetAside {
            file: Verbatim,
        },
        /// Another version has written the entry. Only its sentence is known.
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
