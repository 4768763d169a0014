use super::refusal::assert_refusals;
use super::warning::{directory, from_recipe};
use super::{client, excerpt, path, session, znode};
use crate::action::ExcludedZnode;
use crate::action::refusal::{
    AclRefusal, BatchRefusal, DeadLetterRefusal, ItemRefusal, LockRefusal, RefusedZnode,
    TargetChange, TreeRefusal, ZnodeRefusal,
};
use crate::fact::Verbatim;
use crate::fact::protection::{DirectoryKind, Protection};

#[test]
fn lock_refusals() {
    let examples = vec![
        LockRefusal::NotContender {
            path: path("locks/pay/note"),
        },
        LockRefusal::IsRecipeDirectory,
        LockRefusal::IsClaim,
        LockRefusal::IsBarrierSignal,
        LockRefusal::IsInInnerLock,
        LockRefusal::IsPendingLease {
            reaction: from_recipe(),
        },
        LockRefusal::IsGroupMember {
            reaction: from_recipe(),
        },
        LockRefusal::IsWaiter {
            reaction: from_recipe(),
        },
        LockRefusal::ReactionUnknown {
            reaction: from_recipe(),
        },
        LockRefusal::HolderHasChildren,
        LockRefusal::LeaseEnded { end: excerpt() },
        LockRefusal::BlockingChild {
            child: path("locks/pay/note"),
        },
        LockRefusal::UnknownBlockingChild,
        LockRefusal::HolderWaits {
            client: client(),
            recipe: Verbatim::new("kazoo.Lock"),
            lock: path("locks/pay"),
        },
        LockRefusal::LikelyLock {
            lock: path("locks/pay"),
        },
        LockRefusal::MixedLock {
            lock: path("locks/pay"),
        },
        LockRefusal::DirectoryDeleted,
        LockRefusal::NotRevocable {
            description: from_recipe(),
        },
        LockRefusal::HolderNotRevocable,
        LockRefusal::HolderNotListening,
        LockRefusal::NoFix,
        LockRefusal::HolderIsPersistent,
        LockRefusal::HolderSessionUnknown,
        LockRefusal::HolderSessionGone,
        LockRefusal::SessionHoldsNothing { session: session() },
        LockRefusal::NothingReleasable {
            session: session(),
            first: refused(),
        },
        LockRefusal::TooManyLocks {
            session: session(),
            count: 1001,
            first: path("locks/pay/lock-0000000007"),
        },
    ];
    assert_refusals("lock_refusals", examples);
}

#[test]
fn item_refusals() {
    let examples = vec![
        ItemRefusal::NotItem {
            path: path("config"),
        },
        ItemRefusal::NotQueue {
            path: path("config"),
        },
        ItemRefusal::LikelyQueue {
            queue: path("jobs"),
        },
        ItemRefusal::ItemHasChildren,
        ItemRefusal::ItemTooLarge,
        ItemRefusal::ItemTaken {
            claim: path("jobs/taken/entry-3"),
            session: Some(session()),
        },
        ItemRefusal::ItemTaken {
            claim: path("jobs/taken/entry-3"),
            session: None,
        },
        ItemRefusal::ItemMayBeTaken {
            claim: path("busy/queue-3"),
        },
        ItemRefusal::PoisonItemTaken,
        ItemRefusal::NoSequenceGroup,
        ItemRefusal::QueueWithoutClaims,
        ItemRefusal::ItemNotTaken,
        ItemRefusal::ConsumerUnknown,
        ItemRefusal::ConsumerAlive {
            session: session(),
            certain: true,
        },
        ItemRefusal::ConsumerAlive {
            session: session(),
            certain: false,
        },
        ItemRefusal::HeadWithOptions,
        ItemRefusal::AlreadyFirst,
        ItemRefusal::NoLowerNumber {
            first: path("jobs/entry-0000000000"),
        },
        ItemRefusal::HeadUnsupported,
        ItemRefusal::HeadNameExists {
            path: path("jobs/entry-0000000000"),
        },
        ItemRefusal::QueueWithoutIds,
        ItemRefusal::QueueWithoutPriorities,
        ItemRefusal::QueueWithoutTimes,
        ItemRefusal::ItemFormatUnknown,
        ItemRefusal::PriorityFormatUnknown,
        ItemRefusal::BadKazooPriority,
        ItemRefusal::BadDueTime,
        ItemRefusal::NewItemTooLarge,
        ItemRefusal::BadItemId,
        ItemRefusal::ItemIdMissing,
        ItemRefusal::BadItemName,
    ];
    assert_refusals("item_refusals", examples);
}

#[test]
fn dead_letter_refusals() {
    let examples = vec![
        DeadLetterRefusal::IsDeadLetter,
        DeadLetterRefusal::DeadLetterExists {
            path: path("jobs-dead-letter/letter-1"),
        },
        DeadLetterRefusal::DeadLettersReserved {
            directory: path("dead"),
        },
        DeadLetterRefusal::DeadLettersInRecipe { path: path("jobs") },
        DeadLetterRefusal::ForeignDeadLetter,
        DeadLetterRefusal::OriginUnreadable,
        DeadLetterRefusal::OriginInconsistent,
        DeadLetterRefusal::OriginDeleted {
            directory: path("jobs"),
        },
        DeadLetterRefusal::OriginReplaced {
            queue: path("jobs"),
        },
    ];
    assert_refusals("dead_letter_refusals", examples);
}

#[test]
#[expect(clippy::too_many_lines, reason = "a table of examples")]
fn znode_refusals() {
    let examples = vec![
        ZnodeRefusal::TargetDeleted {
            path: path("config"),
        },
        ZnodeRefusal::TargetChanged {
            path: path("config"),
            change: TargetChange::Recreated,
        },
        ZnodeRefusal::TargetChanged {
            path: path("config"),
            change: TargetChange::Owner,
        },
        ZnodeRefusal::TargetChanged {
            path: path("config"),
            change: TargetChange::Data,
        },
        ZnodeRefusal::TargetChanged {
            path: path("config"),
            change: TargetChange::Access,
        },
        ZnodeRefusal::TargetUnreadable {
            path: path("config"),
        },
        ZnodeRefusal::UnreadableHasChildren {
            path: path("config"),
        },
        ZnodeRefusal::UnreadableMember {
            path: path("locks/pay/a"),
            owner: directory(DirectoryKind::Lock),
        },
        ZnodeRefusal::UnreadableProtected {
            path: path("config"),
            protection: Protection::ProtectedRecipe {
                description: from_recipe(),
            },
        },
        ZnodeRefusal::ParentUnreadable {
            parent: path("config"),
        },
        ZnodeRefusal::ParentForbidsDeletion {
            parent: path("config"),
        },
        ZnodeRefusal::ReservedByZookeeper {
            path: path("config"),
        },
        ZnodeRefusal::UnsupportedCharacter {
            path: path("\u{1f512}"),
        },
        ZnodeRefusal::ReservedByConsole {
            path: path("config"),
        },
        ZnodeRefusal::ProtectedRecipe {
            protection: Protection::ProtectedRecipe {
                description: from_recipe(),
            },
        },
        ZnodeRefusal::ActionsOff {
            protection: Protection::ActionsOff {
                path: path("jobs"),
                recipe: Verbatim::new("billing"),
                note: None,
            },
        },
        ZnodeRefusal::MemberOfRecipe {
            path: path("locks/pay/a"),
            owner: directory(DirectoryKind::Lock),
        },
        ZnodeRefusal::MemberOfRecipe {
            path: path("workers/a"),
            owner: directory(DirectoryKind::Group),
        },
        ZnodeRefusal::MemberOfRecipe {
            path: path("jobs/a"),
            owner: directory(DirectoryKind::Queue),
        },
        ZnodeRefusal::ChildOfRecipe {
            owner: directory(DirectoryKind::Lock),
        },
        ZnodeRefusal::ChildOfRecipe {
            owner: directory(DirectoryKind::Queue),
        },
        ZnodeRefusal::RecipeInUse {
            directory: directory(DirectoryKind::Lock),
        },
        ZnodeRefusal::RecipeInUse {
            directory: directory(DirectoryKind::Queue),
        },
        ZnodeRefusal::HasChildren {
            path: path("config"),
        },
        ZnodeRefusal::SubtreeTooLarge {
            path: path("config"),
            max_znodes: 2_000_000,
        },
        ZnodeRefusal::DescendantUnreadable {
            path: path("config/db"),
        },
        ZnodeRefusal::InsideLeftOut {
            path: path("logs/today"),
            top: path("logs"),
        },
        ZnodeRefusal::ContainsLeftOut { top: path("logs") },
        ZnodeRefusal::PartLeftOut {
            path: path("jobs/entries"),
            top: path("jobs/taken"),
        },
        ZnodeRefusal::DataUnchanged {
            path: path("config"),
        },
        ZnodeRefusal::NewDataTooLarge { size: 2_000_000 },
        ZnodeRefusal::PathTooDeep { max_depth: 64 },
        ZnodeRefusal::PathExists {
            path: path("config"),
        },
        ZnodeRefusal::EphemeralParent {
            parent: path("workers/a"),
            session: session(),
        },
        ZnodeRefusal::BadTtl,
        ZnodeRefusal::NoSavedZnodes,
        ZnodeRefusal::EditedAgain {
            path: path("config"),
        },
        ZnodeRefusal::NameReused {
            path: path("config"),
        },
        ZnodeRefusal::ParentDeleted {
            parent: path("config"),
        },
        ZnodeRefusal::WasInsideLock {
            lock: path("locks/pay"),
        },
    ];
    assert_refusals("znode_refusals", examples);
}

#[test]
fn acl_refusals() {
    let examples = vec![
        AclRefusal::NegativeAclVersion,
        AclRefusal::AclTargetDeleted {
            path: path("config"),
        },
        AclRefusal::SubtreeAclTooLarge {
            size: 5_000,
            max_size: 4_096,
        },
        AclRefusal::TooManyAcls {
            path: path("config"),
        },
        AclRefusal::DuplicateGrantee {
            grantee: Verbatim::new("digest:ana"),
        },
        AclRefusal::NoAdminEntry,
        AclRefusal::BadAclPermissions {
            grantee: Verbatim::new("digest:ana"),
        },
        AclRefusal::BadWorldId,
        AclRefusal::BadIpId,
        AclRefusal::BadDigestId,
        AclRefusal::BadAclId,
        AclRefusal::AuthSchemeNotAllowed,
        AclRefusal::UnusableScheme,
        AclRefusal::BadSchemeName,
        AclRefusal::HashWithheld {
            grantee: Verbatim::new("digest:ana"),
        },
    ];
    assert_refusals("acl_refusals", examples);
}

#[test]
fn batch_refusals() {
    let examples = vec![
        BatchRefusal::EmptyBatch,
        BatchRefusal::BatchTooLong,
        BatchRefusal::MixedBatch,
        BatchRefusal::BatchRepeatsZnode,
        BatchRefusal::BatchToHead,
        BatchRefusal::NotBatchable,
        BatchRefusal::NotSubtreeBatch,
    ];
    assert_refusals("batch_refusals", examples);
}

#[test]
fn tree_refusals() {
    use TreeRefusal::*;

    let config = || path("config");
    let nothing = |different, surplus| NothingToWrite { different, surplus };
    let examples = vec![
        SourceIsUpload,
        SourceIsSubtree,
        SourceOverlapsTarget,
        nothing(0, 0),
        nothing(1, 2),
        SourceUnreadable { path: config() },
        SourceAclUnknown { path: config() },
        NotCompared { path: config() },
        SubtreeLeftOut { path: config() },
        CopyUnmasksData { path: config() },
        TargetTooDeep { path: config() },
        PasswordHashesMissing { path: config() },
        RequestTooLarge { path: config() },
        HasOtherChildren { path: config() },
        NotCopied { path: config() },
        AlreadyDeleted { path: config() },
        ChangedSinceCreation { path: config() },
        AclChangedAgain { path: config() },
        AdminPermissionLost { path: config() },
        CreatePermissionMissing {
            directory: config(),
        },
        WouldJoinLock {
            lock: path("locks/pay"),
        },
        ParentLeftOut { parent: config() },
        TooDeepToRead {
            path: config(),
            max_depth: 256,
        },
        DeletePermissionMissing {
            directory: config(),
        },
        LastCopy { path: config() },
        MoveDeletesSurplus,
        PartialFileDeletesSurplus,
        ItemsWouldMerge {
            first: config(),
            count: 3,
        },
        ItemsWouldReorder {
            directory: config(),
            next: 3,
            wanted: 101_003,
            max: 100_000,
        },
        FileSkipped { path: config() },
        TooManySelected { max: 1_000 },
        SelectionTooLarge {
            max_znodes: 2_000_000,
        },
        DirectoryUsed { path: config() },
        PathsTooLong,
        TargetDiffers { path: config() },
        SchemeUnknown {
            path: config(),
            scheme: Verbatim::new("x509"),
        },
        SourceChanged { path: config() },
        SourceDeleted { path: config() },
        CopyChanged { path: config() },
        OppositeMove { path: config() },
        MoveNotAnnounced {
            cluster: crate::fact::Verbatim::new("prod"),
        },
        AlreadyCopied {
            copy: path("copy"),
            refusal: AlreadyDeleted { path: config() }.into(),
        },
        OtherEnsemble { path: config() },
    ];

    assert_refusals("tree_refusals", examples);
}

fn refused() -> RefusedZnode {
    RefusedZnode::from(&ExcludedZnode {
        path: znode("locks/pay/lock-0000000007"),
        refusal: LockRefusal::LikelyLock {
            lock: path("locks/pay"),
        }
        .into(),
    })
}
