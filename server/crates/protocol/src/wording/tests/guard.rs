use super::{assert_sentences, path, session};
use crate::Zxid;
use crate::action::{ComparedVersion, CurableFinding, Guard, Prompt, TouchedZnode};

#[test]
fn guards() {
    let czxid = Zxid(4_294_967_301);
    let mark = |session| Guard::SameMark {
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
        Guard::EachAsSeen {
            compared: ComparedVersion::Data,
        },
        Guard::EachAsSeen {
            compared: ComparedVersion::Acl,
        },
        Guard::SameZnodes { session: session() },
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
        Guard::StillFound {
            finding: CurableFinding::WedgedSemaphore,
        },
        Guard::StillFound {
            finding: CurableFinding::WatchesLater,
        },
        Guard::StillFound {
            finding: CurableFinding::BlockedSemaphore,
        },
        Guard::StillFound {
            finding: CurableFinding::HolderWithoutSession,
        },
        Guard::AllOrNone,
        Guard::UniqueName { declared: false },
        Guard::UniqueName { declared: true },
        Guard::Touched {
            znode: TouchedZnode::Holder,
        },
        Guard::Touched {
            znode: TouchedZnode::Claim,
        },
        Guard::ParentPinned,
        Guard::OwnerGone,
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
