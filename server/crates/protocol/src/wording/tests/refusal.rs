use strum::IntoEnumIterator;

use super::{assert_fact_keeps_its_bytes, assert_sentences, path, session};
use crate::fact::protection::{MissingRules, Protection, RulePath};
use crate::fact::{Fact, Verbatim};
use crate::{AuthMode, Permission, Refusal, RefusalCode, Role, Timestamp};

/// Checks the sentences of a group of refusals. Also checks that each reason is decoded from JSON
/// into its own group, which fails if two groups use the same name.
pub(super) fn assert_refusals<F>(kind: &str, examples: Vec<F>)
where
    F: Fact<Code: IntoEnumIterator> + Into<Refusal>,
{
    for reason in &examples {
        let refusal: Refusal = reason.clone().into();
        assert_fact_keeps_its_bytes(&serde_json::to_string(&refusal).unwrap(), reason);

        let json = serde_json::to_value(&refusal).unwrap();
        assert_eq!(json["code"], refusal.code.to_string());
        assert_eq!(json["detail"], refusal.to_string());
        assert!(!has_adjacent_numbers(&refusal.to_string()), "{refusal}");

        let from_json: Refusal = serde_json::from_value(json).unwrap();
        assert_eq!(from_json.reason(), refusal.reason());

        // The frontend decodes these bytes without a field for the fact.
        let bytes = postcard::to_vec(&refusal).unwrap();
        assert_eq!(
            bytes,
            postcard::to_vec(&(refusal.code, refusal.to_string())).unwrap()
        );
        assert_eq!(postcard::from_bytes::<Refusal>(&bytes).unwrap(), refusal);
    }

    assert_sentences(kind, examples);
}

/// Whether a sentence or a clause ends with a number right before the next begins with one.
fn has_adjacent_numbers(text: &str) -> bool {
    let is_match =
        |bytes: &[u8]| matches!(bytes, [b'0'..=b'9', b'.' | b';' | b':', b' ', b'0'..=b'9']);
    text.replace('`', "").as_bytes().windows(4).any(is_match)
}

#[test]
fn numbers_are_adjacent_only_across_sentences() {
    assert!(has_adjacent_numbers("it holds `/locks/7`. 3 clients wait"));
    assert!(!has_adjacent_numbers(
        "ZooKeeper 3.5 at 2027-01-15 08:00:00"
    ));
}

#[test]
fn request_refusals() {
    use crate::action::refusal::RequestRefusal::*;

    let examples = vec![
        UnknownRoute,
        OutsideBasePath {
            base_path: Verbatim::new("/zooscope"),
        },
        UnsupportedMethod,
        NoClusterInPath,
        InvalidQuery {
            error: Verbatim::new("unknown field `limt`"),
        },
        InvalidParameter {
            name: Verbatim::new("session"),
            error: Verbatim::new("it is not hexadecimal"),
        },
        InvalidPath {
            error: Verbatim::new("a znode path must start with '/'"),
        },
        InvalidLimit { max: 1000 },
        ParameterTooLong {
            name: Verbatim::new("who"),
            max_chars: 200,
        },
        SearchTooLong { max_bytes: 1000 },
        TooManyBytes { max: 65_536 },
        EmptyTimeRange,
        MuteTooLong {
            max_minutes: 10_080,
        },
        NothingToForget,
        NotDismissible,
        InvalidReason,
        InvalidPasswordId,
        DeadLetterDirectoryGiven,
        BatchInBatch,
        PlanOutdated,
        BodyTooLarge {
            max_bytes: 2_097_152,
        },
        BodyNeedsOperator { max_bytes: 65_536 },
        TooManyValues { max: 100_000 },
        TooManyBodies,
        NoMemoryForBody,
        BodyIncomplete,
        BodyNotJson,
        InvalidBody {
            error: Verbatim::new("missing field `reason`"),
        },
        FormatOutsideExport,
        NoExportFormat,
        PagedExport,
        InvalidAuditKind,
        InvalidAuditOutcome,
        InvalidRecipe {
            key: Verbatim::new("path"),
            error: Verbatim::new("the path pattern is invalid"),
        },
        RecipeNameTaken,
        SettingChanged,
        FieldNeedsAdministrator {
            key: Verbatim::new("kind"),
        },
        TimeNeedsAdministrator,
        PathNeedsAdministrator,
        NoSuchReceiver,
        RecipeInConfiguration,
        TooManySearches,
        TooManyExports,
        ChangeNotSaved,
        InternalError,
    ];
    assert_refusals("request_refusals", examples);
}

#[test]
fn stream_refusals() {
    use crate::action::refusal::StreamRefusal::*;

    let examples = vec![
        NoHandshake {
            error: Verbatim::new("`Upgrade` is missing"),
        },
        InvalidFrame {
            error: Verbatim::new("not a frame of zooscope.v1"),
        },
        TooManySubscriptions { max: 64 },
        ViewNotRecorded,
        InvalidViewLimit { max: 1000 },
        ViewQueryTooLong { max_bytes: 1000 },
    ];
    assert_refusals("stream_refusals", examples);
}

#[test]
fn read_refusals() {
    use crate::action::refusal::ReadRefusal::*;

    let examples = vec![
        NoSuchCluster {
            cluster: Verbatim::new("staging"),
        },
        NoSuchZnode {
            path: Verbatim::new("/app/config"),
        },
        LeftOut {
            path: Verbatim::new("/app/logs"),
        },
        NoSuchLock {
            path: Verbatim::new("/app/config"),
        },
        NoSuchQueue {
            path: Verbatim::new("/app/config"),
        },
        LockUnreadable {
            path: Verbatim::new("/app/config"),
        },
        QueueUnreadable {
            path: Verbatim::new("/app/config"),
        },
        ZnodeDeleted,
        ZnodeUnreadable,
        DataMasked {
            path: Verbatim::new("/app/config"),
        },
        ReadFailed {
            code: RefusalCode::Unreachable,
            error: Verbatim::new("ZooKeeper does not answer"),
        },
        MirrorOutdated,
        NoSuchSession { session: session() },
        NoSuchIncident,
        NoSuchProblem,
        NoSuchApplication,
        NoSuchRecipe,
        NoSuchAuditAction,
        AuditUnreadable,
        LockNotRecorded {
            path: Verbatim::new("/app/config"),
        },
        LockThinnedOut {
            path: Verbatim::new("/app/config"),
        },
        LockWasLeftOut {
            path: Verbatim::new("/app/logs"),
        },
        LockLeftOutInRange {
            path: Verbatim::new("/app/logs"),
        },
        TooManyClients,
        TimeInFuture,
        MomentNotRecordedYet,
        BeforeRecording {
            since: Timestamp(1_800_000_000_000),
        },
        RecordingEmpty,
        RecordingDisabled,
        RecordingDamaged,
        RecordingInOlderFormat,
        RecordingUnreadable,
        TreeNotRecorded,
        NotDataDirectory,
        FilesNotReadYet,
        ZxidOutsideFiles {
            zxid: crate::Zxid(0x15e),
        },
        MomentInGap,
        ServersNotRecorded,
        ClientsHidden,
        CountNeedsOperator,
    ];
    assert_refusals("read_refusals", examples);
}

#[test]
fn origin_refusals() {
    use crate::action::refusal::OriginRefusal::*;

    let examples = vec![
        HostMissing,
        HostAmbiguous,
        HostUnknown,
        Unencrypted,
        ForeignStream,
        ForeignChange,
        ForeignRead,
        CsrfHeaderMissing,
        ProxyBypassed,
        ProxyHeaderLookalike,
        ProxySecretMissing,
        ProxyUserMissing,
        ProxyUserInvalid,
        ProxyGroupsAmbiguous,
    ];
    assert_refusals("origin_refusals", examples);
}

#[test]
fn sign_in_refusals() {
    use crate::action::refusal::SignInRefusal::*;

    let examples = vec![
        Anonymous,
        SignInLinkRequired,
        AccessKeyRequired,
        TokenAndCookie,
        TokenUnknown,
        NoProxyRole,
        PasswordsDisabled {
            mode: AuthMode::Proxy,
        },
        WrongPassword,
        TooManyWrongPasswords { wait_seconds: 30 },
        TooManySignIns,
        ReloadedDuringSignIn,
        StepUpAtProvider,
        StepUpWithoutPassword,
        NoSuchSignIn,
        NoProvider,
        ForeignReturnPath,
        ProviderLoginFailed {
            error: Verbatim::new("the token has expired"),
        },
        ProviderKeysUnreachable,
        LogoutTokenMissing,
        LogoutTokenInvalid,
        TooManyLogouts,
        AdministratorRequired,
        InvitationsDisabled {
            mode: AuthMode::Oidc,
        },
        InvalidInvitation,
        TooManyInvitations { max: 100 },
        NoSuchInvitation,
        InvitationKeyUnknown,
    ];
    assert_refusals("sign_in_refusals", examples);
}

#[test]
fn access_refusals() {
    use crate::action::refusal::AccessRefusal::*;

    let examples = vec![
        RoleTooLow {
            permission: Permission::Delete,
            role: Role::Operator,
            needed: Role::Admin,
        },
        RuleDenies {
            rule: Verbatim::new("/app/**"),
            permission: Permission::Delete,
            role: Role::Operator,
        },
        RuleDoesNotAllow {
            rule: Verbatim::new("/app/**"),
            permission: Permission::Delete,
            role: Role::Operator,
        },
        SettingNeedsSecondPerson,
        PathsHidden {
            role: Role::Operator,
        },
        RulesDiffer,
        NotAllowedByName {
            protection: Protection::LikelyQueue {
                queue: path("jobs"),
            },
            rules: vec![MissingRules {
                cluster: Verbatim::new("prod"),
                permissions: vec![Permission::Delete],
                paths: vec![RulePath {
                    top: path("jobs"),
                    levels: 0,
                    recursive: true,
                }],
            }],
            role: Role::Admin,
            has_config_file: true,
            needs_edit_clusters: false,
        },
        DeadLetterExposed {
            directory: path("dead"),
        },
        UnreadableNeedsAdmin {
            path: path("config"),
        },
        AclOfMaskedZnode {
            path: path("config"),
        },
        MoveUnmasksData {
            path: path("jobs/entry-3"),
        },
        ReadOnlyMode,
        ActionsFrozen {
            by: Verbatim::new("ann"),
            at: Timestamp(1_800_000_000_000),
            reason: Verbatim::new("a migration"),
        },
        ReasonRequired,
        TicketRequired {
            pattern: Verbatim::new("OPS-*"),
        },
        ConfirmationRequired,
        StepUpRequired {
            max_age_seconds: 300,
        },
        ApprovalRequired,
        TooManyPasswordGuesses,
        RateExceeded {
            max_actions: 3,
            period_seconds: 600,
            wait_seconds: 42,
        },
    ];
    assert_refusals("access_refusals", examples);
}

#[test]
fn restore_refusals() {
    use crate::action::refusal::RestoreRefusal::*;

    let examples = vec![
        ActionNotLogged,
        ActionInOtherCluster,
        ActionNotDone,
        NothingSaved,
        NothingToUndo,
        AlreadyRestored,
        RestoreRunning,
    ];
    assert_refusals("restore_refusals", examples);
}

#[test]
fn execution_refusals() {
    use crate::action::refusal::ExecutionRefusal::*;

    let examples = vec![
        AuditUnwritable,
        AuditDamaged {
            data_dir: Verbatim::new("/var/lib/zooscope"),
        },
        PermitForOtherPaths,
        IdentityMissing,
        ZnodeVanished,
        VersionOutdated,
        IdentityChanged {
            path: path("jobs/entry-0000000003"),
        },
        RemovedByOtherConsole {
            path: path("locks/invoice"),
        },
        ParentRecreated { path: path("jobs") },
        ParentBusy { path: path("jobs") },
        AclOutdated {
            path: path("config"),
        },
        DataIdentical {
            path: path("config"),
        },
        AclForbids,
        ReadPermissionNeeded {
            path: path("config"),
        },
        ReadableAgain {
            path: path("config"),
        },
        SiblingDeleted {
            parent: path("config"),
        },
        WritePermissionNeeded { path: path("jobs") },
        AclIncomplete { path: path("jobs") },
        TransactionTooLarge {
            bytes: 1_200_000,
            max_bytes: 1_044_480,
        },
        OriginTooLong,
        ItemNeverFree { seconds: 15 },
        QueueChanged,
        RequestFailed {
            code: RefusalCode::Overloaded,
            error: Verbatim::new("ZooKeeper is overloaded"),
        },
        NotCommitted,
        LikelyTooLarge,
        LikelyNotCommitted {
            path: path("config"),
        },
        AclNotReplaced,
        AclOutcomeUnknown,
    ];
    assert_refusals("execution_refusals", examples);
}

#[test]
fn transaction_refusals() {
    use crate::action::refusal::TransactionRefusal::*;

    let examples = vec![
        TakenAtCommit {
            path: path("jobs/locks/entry-0000000003"),
        },
        ExistsAtCommit {
            path: path("config"),
        },
        ChangedAtCommit {
            path: path("config"),
        },
        NewChildAtCommit {
            path: path("config"),
        },
        WriteForbidden {
            path: path("config"),
        },
        SequenceExhausted {
            path: path("jobs/entry-"),
        },
        TtlUnsupported,
        ContainerUnsupported,
        WriteFailed {
            path: path("config"),
            code: RefusalCode::QuotaExceeded,
            error: Verbatim::new("a hard quota is full"),
        },
    ];
    assert_refusals("transaction_refusals", examples);
}
