use super::warning::from_recipe;
use super::{assert_sentences, path, session};
use crate::LockKind;
use crate::action::refusal::LockRefusal;
use crate::action::remedy::{Advice, ClientPod, PodEvidence};
use crate::action::{Blockage, MissingWatches, Warning};
use crate::fact::Verbatim;
use crate::tree::location::Pod;

#[test]
fn remedies() {
    let stop = |address, timeout_ms, other_ephemerals| Advice::StopClient {
        session: session(),
        address,
        pod: None,
        timeout_ms,
        other_ephemerals,
        may_own_more: false,
        is_consumer: false,
    };
    let stop_pod = |evidence, has_ended| Advice::StopClient {
        session: session(),
        address: Some(Verbatim::new(match evidence {
            PodEvidence::WrittenAddress => "127.0.0.1:51234",
            PodEvidence::ContradictedAddress => "10.9.9.9:51234",
            _ => "10.42.3.17:51234",
        })),
        pod: Some(ClientPod {
            pod: Pod {
                name: "billing-0".to_owned(),
                namespace: "shop".to_owned(),
                node: None,
                source_addresses: Vec::new(),
                has_ended,
            },
            address: [10, 42, 3, 17].into(),
            evidence,
        }),
        timeout_ms: Some(4_000),
        other_ephemerals: 0,
        may_own_more: false,
        is_consumer: false,
    };
    let wait = |expiry_known, other_ephemerals| Advice::AwaitExpiry {
        session: session(),
        expiry_known,
        timeout_ms: Some(4_500),
        other_ephemerals,
        may_own_more: false,
        is_consumer: false,
    };

    let examples = vec![
        Advice::AskToRelease {
            warnings: Vec::new(),
        },
        Advice::AskToRelease {
            warnings: vec![Warning::ListenerUnknown {
                missing: MissingWatches::NoReport,
            }],
        },
        stop(Some(Verbatim::new("10.2.0.7:51234")), Some(4_000), 0),
        stop(None, None, 1),
        stop_pod(PodEvidence::ConfirmedAddress, false),
        stop_pod(PodEvidence::ConfirmedAddress, true),
        stop_pod(PodEvidence::WrittenAddress, false),
        stop_pod(PodEvidence::ContradictedAddress, false),
        stop_pod(PodEvidence::Connection, false),
        stop_pod(PodEvidence::ConnectionWithOtherName, false),
        wait(true, 2),
        wait(false, 0),
        Advice::AwaitExpiry {
            session: session(),
            expiry_known: true,
            timeout_ms: None,
            other_ephemerals: 1,
            may_own_more: true,
            is_consumer: false,
        },
        Advice::ForceRelease {
            warnings: vec![Warning::OldHolderNotNotified {
                kind: LockKind::ReadWrite,
                reaction: from_recipe(),
            }],
        },
        Advice::Fix {
            blockage: Blockage::WedgedSemaphore {
                lease: path("slots/leases/lease-0000000004"),
            },
        },
        Advice::Unavailable {
            refusal: LockRefusal::HolderIsPersistent.into(),
        },
    ];
    assert_sentences("remedies", examples);
}
