//! The preconditions of plans, and the prompts of their confirmations.

use super::Wording;
use crate::action::{ComparedVersion, FixableFinding, Guard, Prompt, TouchedZnode};

impl Wording for Guard {
    fn sentence(&self) -> String {
        match self {
            Self::SameCzxid { czxid } => format!("The znode was created in transaction {czxid}."),
            Self::SameOwner { session: Some(session) } => format!("Its owner is session {session}."),
            Self::SameOwner { session: None } => "It is persistent.".into(),
            Self::SameVersion { version } => format!("Its data version is {version}."),
            Self::SameAclVersion { version } => format!("Its ACL version is {version}."),
            Self::SameAcls => "No ACL has changed since the action that you undo.".into(),
            Self::SameData => "The item may have a new znode by then, in the same queue and with exactly the same data.".into(),
            Self::EachZnodeUnchanged { compared: ComparedVersion::Data } => "Each znode has the listed czxid, owner and data version.".into(),
            Self::EachZnodeUnchanged { compared: ComparedVersion::Acl } => "Each znode has the listed czxid and ACL version.".into(),
            Self::SameSessionZnodes { session } => format!("Each znode has the listed czxid and version, and its owner is session {session}."),
            Self::SameSubtree => "The subtree contains exactly the listed znodes.".into(),
            Self::SameQueue { queue } => format!("`{}` is still the same queue.", queue.text()),
            Self::SameClaim { claim, session, czxid } => {
                let owner = session.map_or_else(String::new, |id| format!(" by session {id}"));
                format!("Its claim `{}` was created{owner} in transaction {czxid}.", claim.text())
            }
            Self::StillHolder { znode } => format!("`{}` still holds the lock.", znode.name()),
            Self::AllStillHolders => "Each znode is still a holder.".into(),
            Self::StillBlocked { finding: FixableFinding::WedgedSemaphore } => "The semaphore is still wedged.".into(),
            Self::StillBlocked { finding: FixableFinding::WatchesSuccessor } => "The reader still waits for the later writer.".into(),
            Self::StillBlocked { finding: FixableFinding::BlockedSemaphore } => "The first waiter still has not taken its turn.".into(),
            Self::StillBlocked { finding: FixableFinding::HolderWithoutSession } => "No server reports the holder's session.".into(),
            Self::AtomicRelease => "All locks are released in one transaction. If one has changed, none is released.".into(),
            Self::UniqueName { declared: true } => "The declared recipe says that the name is never used twice.".into(),
            Self::UniqueName { declared: false } => "The name contains a UUID that is never used twice.".into(),
            Self::StatVerified { znode } => {
                let znode = match znode {
                    TouchedZnode::Holder => "znode",
                    TouchedZnode::Claim => "claim",
                };
                format!("The {znode}'s own data is written back to it first, and the returned stat is compared with the plan.")
            }
            Self::ReadAgain => "The znode is read again right before its deletion. A client that takes the lock in the milliseconds between loses it.".into(),
            Self::ParentPinned => "The directory's own data is written back to it first, so that a recreated directory is noticed.".into(),
            Self::StillUnreadable => "The console still cannot read it.".into(),
            Self::NoSiblingDeleted { parent } => format!("No child of `{}` was deleted since this plan, so it is still the same znode.", parent.text()),
            Self::NoChildren => "It has no children.".into(),
            Self::ConsumerDisconnected => "The session that has taken the item is not connected to any server.".into(),
            Self::NotTaken { claims } => format!(
                "No consumer has taken the item: its claim in `{}` is created and deleted in the same transaction.",
                claims.text()
            ),
            Self::NameIsFree { path } => format!("`{}` does not exist.", path.text()),
            Self::NamesAreFree => "No znode of the same name exists.".into(),
        }
    }
}

/// A noun phrase, which can follow "Type".
impl Wording for Prompt {
    fn sentence(&self) -> String {
        let phrase = match self {
            Self::LockName => "the name of the lock",
            Self::QueueName => "the name of the queue",
            Self::ItemName => "the name of the item",
            Self::ZnodeName => "the name of the znode",
            Self::NameStart => "the start of the name",
            Self::BlankName => "the word blank, which stands for a name of only spaces",
            Self::ItemCount => "the number of items",
            Self::ZnodeCount => "the number of znodes",
            Self::SessionDigits => "the last 8 digits of the session ID",
            Self::ConsumerDigits => "the last 8 digits of the consumer's session ID",
            Self::Unknown => "the expected text",
        };
        phrase.to_owned()
    }
}
