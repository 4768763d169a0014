//! The list of all findings. Each entry is a struct that implements [`FindingType`].

use serde::{Deserialize, Serialize};

use super::Explanation;
use super::definition::{FindingType, Names, Tense};
use super::profile::Profile;
use crate::Timestamp;
use crate::access::redact::{Reader, Redact};
use crate::fact::{Fact, Wording, serde_methods};
use crate::finding::summary::Summary;

/// Declares the enums [`FindingFact`] and [`FindingCode`] with one variant for each struct, and
/// forwards their methods to that struct.
macro_rules! findings {
    ($($topic:ident::$name:ident,)*) => {
        /// A problem with its evidence.
        #[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "snake_case")]
        pub enum FindingFact { $($name(super::$topic::$name)),* }

        /// The type of a finding. The reference of problem types explains each one.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
        #[derive(strum::Display, strum::EnumIter, strum::EnumString, strum::IntoStaticStr)]
        #[cfg_attr(test, derive(schemars::JsonSchema))]
        #[serde(rename_all = "snake_case")]
        #[strum(serialize_all = "snake_case")]
        pub enum FindingCode { $($name),* }

        impl FindingCode {
            pub fn profile(self) -> Profile {
                match self { $(Self::$name => super::$topic::$name::PROFILE),* }
            }

            pub fn names(self) -> Names {
                match self { $(Self::$name => super::$topic::$name::NAMES),* }
            }

            /// Returns the documentation of this code. The text is the same for all findings with
            /// the code, so it needs no redaction.
            pub fn explanation(self) -> Explanation {
                match self {
                    $(Self::$name => Explanation {
                        meaning: super::$topic::$name::MEANING.to_owned(),
                        fix: super::$topic::$name::FIX.to_owned(),
                    }),*
                }
            }

            /// Returns the inline schema of the finding's struct, instead of a reference to that
            /// schema.
            #[cfg(test)]
            fn evidence_schema(self, generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
                use schemars::JsonSchema as _;
                match self { $(Self::$name => super::$topic::$name::json_schema(generator)),* }
            }
        }

        impl FindingFact {
            pub(super) fn summary(&self, tense: Tense) -> Summary {
                match self { $(Self::$name(evidence) => evidence.summary(tense).into()),* }
            }

            pub(super) fn past_sentence(&self) -> Option<String> {
                match self { $(Self::$name(evidence) => evidence.past_sentence()),* }
            }

            pub(super) fn blocker(&self) -> Option<String> {
                match self { $(Self::$name(evidence) => evidence.blocker()),* }
            }

            pub(super) fn began(&self) -> Option<Timestamp> {
                match self { $(Self::$name(evidence) => evidence.began()),* }
            }

            #[cfg(test)]
            pub(crate) fn examples() -> Vec<Self> {
                let mut all = Vec::new();
                $(all.extend(super::$topic::$name::examples().into_iter().map(Self::$name));)*
                all
            }
        }

        impl Fact for FindingFact {
            type Code = FindingCode;

            fn code(&self) -> FindingCode {
                match self { $(Self::$name(_) => FindingCode::$name),* }
            }

            serde_methods!();
        }

        impl Wording for FindingFact {
            fn sentence(&self) -> String {
                match self { $(Self::$name(evidence) => evidence.sentence()),* }
            }
        }

        impl Redact for FindingFact {
            fn redact(&mut self, reader: &dyn Reader) {
                match self { $(Self::$name(evidence) => evidence.redact(reader)),* }
            }
        }

        $(impl From<super::$topic::$name> for FindingFact {
            fn from(evidence: super::$topic::$name) -> Self {
                Self::$name(evidence)
            }
        })*
    };
}

// The names are in alphabetical order, because lists of findings are sorted by their codes.
findings! {
    console::AuditLogUnwritable,
    application_work::Backlog,
    application_work::BlockedQueue,
    leases::BlockedSemaphore,
    load::ConnectionLimit,
    items::ConsumerDisconnected,
    directories::DataSize,
    application_work::DeadMemberHasWork,
    deadlocks::Deadlock,
    ensemble::DigestMismatch,
    ensemble::EnsembleDown,
    application_members::FailedMember,
    application_members::FailedTakeover,
    load::FilesRunOut,
    ensemble::FollowerLags,
    directories::ForeignChild,
    items::GrowingName,
    holds::HeldLong,
    holds::HeldLongOrElection,
    watches::Herd,
    holders::HolderDisconnected,
    watches::HolderWaits,
    holders::HolderWithoutSession,
    application_members::InactiveMember,
    queues::ItemWaitsLong,
    application_work::JobBlocked,
    holders::LeaderExpired,
    holders::LeaderFlapping,
    deadlocks::LeakedContender,
    leases::LeaseEnded,
    leases::LeaseValid,
    directories::LeftOverDirectories,
    directories::ListSize,
    console::LowDiskSpace,
    ensemble::MixedVersions,
    load::NeverPurged,
    watches::NeverWakes,
    queues::NoConsumer,
    application_members::NoLeader,
    console::NoLiveData,
    application_members::NoProvider,
    items::OrphanedClaim,
    ensemble::OutdatedConnectString,
    overload::Overloaded,
    application_members::PartWithoutLeader,
    holders::PersistentContender,
    application_members::PersistentRegistration,
    watches::PhantomWaiter,
    items::PoisonLoop,
    leases::PossiblyAbandoned,
    watches::PredecessorGone,
    application_members::PublishedLeaderDiffers,
    queues::QueueGrows,
    queues::QueueTooDeep,
    ensemble::QuorumAtRisk,
    directories::QuotaNearlyFull,
    console::ReceiverFailing,
    console::RecordingFailed,
    holders::ReleasedHolderAlive,
    load::RequestsPileUp,
    load::RequestsThrottled,
    application_members::SecondLeader,
    ensemble::SeparateServers,
    directories::SequenceEnd,
    ensemble::ServerUnavailable,
    ensemble::ServersDisagree,
    load::SessionsLost,
    load::SlowWrites,
    queues::StuckHead,
    items::TakenLong,
    holders::TwoHolders,
    holders::TwoLibraries,
    queues::UnclearProgress,
    ensemble::UnlistedZnode,
    holds::WaitingLong,
    watches::WatchesSuccessor,
    leases::WedgedSemaphore,
    load::ZxidRunsOut,
    ensemble::ZxidWentBack,
}

/// A derived schema would give each struct a name of its own in the API, where `Deadlock` already
/// means something else.
#[cfg(test)]
impl schemars::JsonSchema for FindingFact {
    fn schema_name() -> std::borrow::Cow<'static, str> {
        "FindingFact".into()
    }

    fn json_schema(generator: &mut schemars::SchemaGenerator) -> schemars::Schema {
        use strum::IntoEnumIterator as _;

        let variant = |code: FindingCode| {
            let name = code.to_string();
            schemars::json_schema!({
                "type": "object",
                "required": [name],
                "properties": { name: code.evidence_schema(generator) },
                "additionalProperties": false,
            })
        };
        let variants: Vec<_> = FindingCode::iter().map(variant).collect();

        schemars::json_schema!({
            "description": "A problem with its evidence. It has start times and rounded numbers, so that it does not change every second.",
            "oneOf": variants,
        })
    }
}
