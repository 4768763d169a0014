use super::{assert_sentences, path, session};
use crate::Zxid;
use crate::action::{ComparedVersion, FixableFinding, Guard, Prompt, TouchedZnode};

#[test]
fn guards() {
    let czxid = Zxid(4_294_967_301);
    let mark = |session| Guard::SameClaim {
        claim: path("jobs/taken/entry-3"),
        session,
        czxid,
    };

    let examples = vec![
        Guard::SameCzxid { czxid },
        Guard::SameOwner {
            session: Some(session()),
        },
        Guard::SameOwner { session: None },
        Guard::SameVersion { version: 3 },
        Guard::SameAclVersion { version: 1 },
        Guard::SameAcls,
        Guard::SameData,
        Guard::EachZnodeUnchanged {
            compared: ComparedVersion::Data,
        },
        Guard::EachZnodeUnchanged {
            compared: ComparedVersion::Acl,
        },
        Guard::SameSessionZnodes { session: session() },
        Guard::SameSubtree,
        Guard::SameQueue {
            queue: path("jobs"),
        },
        mark(Some(session())),
        mark(None),
        Guard::StillHolder {
            znode: path("locks/pay/lock-0000000007"),
        },
        Guard::AllStillHolders,
        Guard::StillBlocked {
            finding: FixableFinding::WedgedSemaphore,
        },
        Guard::StillBlocked {
            finding: FixableFinding::WatchesSuccessor,
        },
        Guard::StillBlocked {
            finding: FixableFinding::BlockedSemaphore,
        },
        Guard::StillBlocked {
            finding: FixableFinding::HolderWithoutSession,
        },
        Guard::AtomicRelease,
        Guard::UniqueName { declared: false },
        Guard::UniqueName { declared: true },
        Guard::StatVerified {
            znode: TouchedZnode::Holder,
        },
        Guard::StatVerified {
            znode: TouchedZnode::Claim,
        },
        Guard::ReadAgain,
        Guard::ParentPinned,
        Guard::StillUnreadable,
        Guard::NoSiblingDeleted {
            parent: path("config"),
        },
        Guard::NoChildren,
        Guard::ConsumerDisconnected,
        Guard::NotTaken {
            claims: path("jobs/taken"),
        },
        Guard::NameIsFree {
            path: path("config"),
        },
        Guard::NamesAreFree,
    ];
    assert_sentences("guards", examples);
}

#[test]
fn prompts() {
    let examples = vec![
        Prompt::LockName,
        Prompt::QueueName,
        Prompt::ItemName,
        Prompt::ZnodeName,
        Prompt::NameStart,
        Prompt::BlankName,
        Prompt::ItemCount,
        Prompt::ZnodeCount,
        Prompt::SessionDigits,
        Prompt::ConsumerDigits,
        Prompt::Unknown,
    ];
    assert_sentences("prompts", examples);
}
