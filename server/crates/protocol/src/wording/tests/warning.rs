use super::{assert_sentences, excerpt, path, session};
use crate::action::{
    Blockage, ConsumerLibrary, EphemeralOwner, IrreversibleChange, ItemMessages, MissingWatches,
    ReturnPosition, SubtreeChange, Warning,
};
use crate::cluster::files::Certainty;
use crate::fact::protection::{DirectoryKind, Protection, RecipeDirectory};
use crate::fact::{Guidance, RecipeText, Verbatim};
use crate::finding::directories::QuotaUnit;
use crate::tree::queue::MessageCount;
use crate::{LockKind, Timestamp};

pub(super) const TIME: Timestamp = Timestamp(1_769_860_800_000);

/// Returns a placeholder for a sentence from a recipe. The real sentences are listed in the model
/// crate.
pub(super) fn from_recipe() -> RecipeText {
    RecipeText::new(Guidance::Tried("[From the recipe.]"))
}

pub(super) fn directory(kind: DirectoryKind) -> RecipeDirectory {
    let path = match kind {
        DirectoryKind::Lock => path("locks/pay"),
        DirectoryKind::Group => path("workers"),
        DirectoryKind::Queue => path("jobs"),
    };
    RecipeDirectory { kind, path }
}

#[test]
fn warnings() {
    let examples = [
        lock_warnings(),
        item_warnings(),
        message_warnings(),
        znode_warnings(),
    ];
    assert_sentences("warnings", examples.concat());
}

fn message_warnings() -> Vec<Warning> {
    let item = |name: &str| ItemMessages {
        item: path(name),
        messages: Some(MessageCount {
            count: 137,
            is_exact: true,
        }),
    };
    let items = ["jobs/queue-0000000003", "jobs/queue-0000000004"].map(item);

    vec![
        Warning::SeveralMessages {
            named: items[..1].to_vec(),
            more: 0,
        },
        Warning::SeveralMessages {
            named: items.to_vec(),
            more: 4,
        },
    ]
}

fn lock_warnings() -> Vec<Warning> {
    let no_undo = |change| Warning::NoUndo { change };
    let fix = |blockage| Warning::LockBlocked { blockage };
    let listener = |missing| Warning::ListenerUnknown { missing };
    let no_waiters = |more| Warning::NoWaiters {
        lock: path("locks/pay"),
        more,
    };

    vec![
        Warning::OldHolderNotNotified {
            kind: LockKind::Semaphore,
            reaction: from_recipe(),
        },
        Warning::OldHolderNotNotified {
            kind: LockKind::ReadWrite,
            reaction: from_recipe(),
        },
        Warning::OldHolderReactionUnknown {
            kind: LockKind::Election,
            reaction: from_recipe(),
        },
        Warning::DeadLettersKeepItems,
        Warning::QueueGetsTooLong,
        no_undo(IrreversibleChange::Fix),
        no_undo(IrreversibleChange::Release),
        no_undo(IrreversibleChange::GiveBack),
        no_undo(IrreversibleChange::DeleteInsideLock),
        no_undo(IrreversibleChange::OnlyEphemerals),
        no_undo(IrreversibleChange::Unreadable),
        no_undo(IrreversibleChange::AboveLimit {
            max_znodes: 100_000,
            max_mib: 256,
        }),
        no_undo(IrreversibleChange::AclIncomplete {
            path: path("config"),
        }),
        no_undo(IrreversibleChange::ZnodeTooLarge {
            path: path("config"),
        }),
        no_undo(IrreversibleChange::PermissionMissing {
            path: path("config"),
            permission: 4,
        }),
        no_undo(IrreversibleChange::PermissionUnknown {
            path: path("config"),
        }),
        Warning::PersistentHolder,
        Warning::ObservedLock {
            lock: path("billing/invoice"),
            usual_ms: Some(600),
        },
        Warning::UncertainLock {
            lock: path("billing/invoice"),
            contenders: 3,
            usual_ms: Some(600),
        },
        Warning::MixedLock,
        Warning::MayDeleteSuccessor,
        Warning::WatchersMayNotRecover,
        Warning::UnknownApplication,
        no_waiters(0),
        no_waiters(1),
        no_waiters(2),
        Warning::HolderWaits,
        Warning::HolderUnchecked { pending: false },
        Warning::HolderUnchecked { pending: true },
        fix(Blockage::WedgedSemaphore {
            lease: path("slots/leases/lease-0000000004"),
        }),
        fix(Blockage::WatchesSuccessor {
            reader: path("locks/pay/read-0000000001"),
            writer: path("locks/pay/write-0000000002"),
        }),
        fix(Blockage::BlockedSemaphore {
            waiter: path("slots/locks/lock-0000000004"),
        }),
        fix(Blockage::HolderWithoutSession {
            holder: path("locks/pay/lock-0000000007"),
        }),
        Warning::FixFirst {
            znode: path("slots/leases/lease-0000000004"),
        },
        Warning::LocksSkipped { count: 1 },
        Warning::LocksSkipped { count: 2 },
        Warning::ReleaseAlreadyRequested { at: TIME },
        listener(MissingWatches::NoReport),
        listener(MissingWatches::JustAcquired),
        listener(MissingWatches::SessionNotReported),
    ]
}

fn item_warnings() -> Vec<Warning> {
    let consumer = |library, position| Warning::OldConsumerReaction { library, position };

    vec![
        Warning::ProcessedTwice {
            disconnected: false,
        },
        Warning::ProcessedTwice { disconnected: true },
        consumer(ConsumerLibrary::Kazoo, ReturnPosition::Same),
        consumer(ConsumerLibrary::Kazoo, ReturnPosition::Tail),
        consumer(ConsumerLibrary::Curator, ReturnPosition::Same),
        consumer(ConsumerLibrary::Curator, ReturnPosition::Tail),
        Warning::AgeResets,
        Warning::TakenLate,
        Warning::PriorityChanges {
            priority: 99,
            first: path("jobs/entry-0000000000"),
        },
        Warning::SequenceNumberReused,
        Warning::InFlightInvisible { declared: false },
        Warning::InFlightInvisible { declared: true },
        Warning::LockPathUnknown,
        Warning::SeveralOrigins { count: 3 },
        Warning::ObservedQueue {
            queue: path("jobs"),
        },
        Warning::UnknownConsumers,
        Warning::LockMayBeReused,
        Warning::BesideApplication {
            application: Verbatim::new("Solr"),
        },
        Warning::ItemConsumed { restored: false },
        Warning::ItemConsumed { restored: true },
        Warning::ConsumersStop {
            library: ConsumerLibrary::Kazoo,
        },
        Warning::ConsumersStop {
            library: ConsumerLibrary::Curator,
        },
        Warning::ProcessedAgain { reason: excerpt() },
    ]
}

#[expect(clippy::too_many_lines, reason = "a table of examples")]
fn znode_warnings() -> Vec<Warning> {
    let protected = |protection| Warning::Protection { protection };
    let lock = || directory(DirectoryKind::Lock);
    let queue = || directory(DirectoryKind::Queue);
    let contains = |named, more, change| Warning::ContainsRecipes {
        named,
        more,
        change,
    };
    let owner = |count| EphemeralOwner {
        session: session(),
        count,
    };

    vec![
        protected(Protection::ProtectedRecipe {
            description: from_recipe(),
        }),
        protected(Protection::ContainsProtected {
            path: path("controller"),
            protection: Box::new(Protection::ProtectedRecipe {
                description: from_recipe(),
            }),
        }),
        protected(Protection::LikelyMember { owner: lock() }),
        protected(Protection::ContainsLikelyInUse { directory: queue() }),
        protected(Protection::LikelyQueue {
            queue: path("jobs"),
        }),
        protected(Protection::ActionsOff {
            path: path("jobs"),
            recipe: Verbatim::new("billing"),
            note: Some(Verbatim::new("Ask the billing team.")),
        }),
        Warning::UsedByClients {
            owner: directory(DirectoryKind::Group),
        },
        contains(vec![lock()], 0, SubtreeChange::Delete),
        contains(vec![lock(), queue()], 3, SubtreeChange::SetAcl),
        Warning::ContainsEphemerals {
            count: 1,
            owners: vec![owner(1)],
            more_owners: 0,
        },
        Warning::ContainsEphemerals {
            count: 9,
            owners: vec![owner(5)],
            more_owners: 2,
        },
        Warning::UnreadableZnodes { count: 2 },
        Warning::StatWithheld,
        Warning::CountersRestart {
            recipes: vec![directory(DirectoryKind::Queue)],
            others: vec![path("ids")],
            more: 2,
            max: 100_000,
        },
        Warning::EarlyItemsRenumbered { count: 3 },
        Warning::ProducersMustStop {
            directory: path("jobs"),
        },
        Warning::ZnodesLeftOut { count: 1 },
        Warning::ZnodesLeftOut { count: 4 },
        Warning::SubtreesLeftOut {
            first: path("logs"),
            more: 0,
        },
        Warning::SubtreesLeftOut {
            first: path("logs"),
            more: 2,
        },
        Warning::LocksLeftOut,
        Warning::ItemsConsumed,
        Warning::CopiesGone { count: 2 },
        Warning::OriginalsGone { count: 2 },
        Warning::OriginalsLeftOut { count: 2 },
        Warning::EqualItemsMerge { count: 2 },
        Warning::MovesRecipes {
            named: vec![RecipeDirectory {
                kind: DirectoryKind::Queue,
                path: path("mail"),
            }],
            more: 0,
            is_in_use: false,
        },
        Warning::MovesRecipes {
            named: vec![RecipeDirectory {
                kind: DirectoryKind::Lock,
                path: path("billing"),
            }],
            more: 2,
            is_in_use: true,
        },
        Warning::CopiesSecrets { path: path("ann") },
        Warning::MoveBetweenClusters,
        Warning::EnsembleUnconfirmed,
        Warning::AboveDefaultMaxbuffer {
            path: path("synonyms"),
            size: 2_000_000,
        },
        Warning::LargeBatch { size: 1_200_000 },
        Warning::AboveHardQuota {
            path: path("mail"),
            unit: QuotaUnit::Znodes,
            limit: 100,
            needed: 1_001,
        },
        Warning::NoUndo {
            change: IrreversibleChange::AboveHardQuota { path: path("mail") },
        },
        Warning::TrialClaimSkipped { path: path("mail") },
        Warning::EphemeralsBecomePersistent,
        Warning::UncertainMoment {
            certainty: Certainty::Fuzzy,
        },
        Warning::FileWithoutAcls,
        Warning::CreatedWithoutData {
            first: path("mail"),
            count: 2,
        },
        Warning::AclsNotCompared,
        Warning::ConsoleLosesAccess { permissions: 1 },
        Warning::ConsoleLosesAccess { permissions: 16 },
        Warning::ConsoleLosesAccess { permissions: 17 },
        Warning::ConsoleMayLoseAccess,
        Warning::SemaphoreLimit {
            semaphore: path("exports"),
        },
        Warning::InvalidJson,
        Warning::TtlNeedsExtendedTypes,
    ]
}
