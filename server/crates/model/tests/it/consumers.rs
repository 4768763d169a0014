//! A consumer is named, located, followed and recorded like a holder, but its claim is no lock.

use std::sync::Arc;

use zooscope_model::{RecordedChanges, Revision, views};
use zooscope_protocol::location::{AddressSource, Location};
use zooscope_protocol::{FindingCode, SessionId, Timestamp};

use crate::recorder::{apply, rebuild, recorded_znodes};
use crate::restricted::NameRules;
use crate::support::{after_seconds, all_locks, at, expect_finding, framed, item};
use crate::test_tree::{TestTree, hex};

const ITEM: &str = "/q/queue-0000000000";
const CLAIM: &str = "/q-locks/queue-0000000000";

fn claimed(data: &[u8]) -> TestTree {
    let mut zk = TestTree::default();
    zk.create(ITEM, 0, &framed(b"job"));
    zk.create(CLAIM, 7, data);
    zk
}

#[test]
fn consumer_has_the_name_in_its_claim() {
    let random_id = hex(0xabc);
    for (data, name) in [
        (r#"{"id": "job-1", "owner": "worker-a"}"#, Some("worker-a")),
        ("10.0.0.7", Some("10.0.0.7")),
        (random_id.as_str(), None),
        ("busy", None),
    ] {
        let revision = claimed(data.as_bytes()).revision();
        assert_eq!(item(&revision, "/q", 0).owner.as_deref(), name, "{data}");
    }
}

#[test]
fn stuck_consumer_is_the_located_blocker() {
    let revision = claimed(b"10.0.0.7").revision();
    let found = revision
        .address_of(SessionId(7), AddressSource::Znode)
        .unwrap();
    let location = Location {
        address: found.address,
        source: found.source,
        znode: found.znode,
        host: Some("billing-0".to_owned()),
        pod: None,
    };
    let located = revision.with_locations([(SessionId(7), Some(location))], revision.at);
    assert!(item(&located, "/q", 0).location.is_some());
    assert_eq!(views::causes(&located), []);

    let stuck = after_seconds(located, 301);
    let finding = expect_finding(&stuck, FindingCode::TakenLong);
    assert_eq!(finding.blocker().as_deref(), Some("billing-0"));

    let cause = views::causes(&stuck).remove(0);
    assert_eq!(cause.blockers[0].lock, at(ITEM));
    assert_eq!(cause.blockers[0].client, cause.clients[0]);
    assert_eq!(cause.clients[0].label(), "billing-0");
}

#[test]
fn only_long_claims_are_followed() {
    let revision = claimed(b"").revision();
    for (age_ms, is_followed) in [(2_000, false), (11_000, true)] {
        let now = Timestamp(revision.at.0 + age_ms);
        assert_eq!(revision.is_followed_holder(&at(CLAIM), now), is_followed);
        assert_eq!(
            revision.followed_sessions(now).next().is_some(),
            is_followed
        );
    }
}

#[test]
fn rules_of_the_queue_and_of_the_claims_apply() {
    let live = Arc::new(claimed(b"worker-a").revision());
    let past = Arc::new(rebuild(&live, &recorded_znodes(&live)));

    for (hidden, masked, name) in [
        ("", "other", Some("worker-a")),
        ("", "q", None),
        ("", "q-locks", None),
        ("q-locks", "", None),
    ] {
        let rules = NameRules {
            hidden,
            masked,
            ..NameRules::default()
        };
        let taken = item(&Revision::restricted(&live, &rules, None), "/q", 0);
        assert_eq!(taken.owner.as_deref(), name, "{rules:?}");
        assert_eq!(taken.taken_by.is_some(), hidden.is_empty(), "{rules:?}");

        let past = Revision::restricted(&past, &rules, None);
        let consumer = views::lock_member(&past, &at("/q"), &at(CLAIM));
        assert_eq!(
            consumer.and_then(|consumer| consumer.identity).as_deref(),
            name,
            "{rules:?}"
        );
    }
}

#[test]
fn claim_outlasts_its_item_and_is_never_a_lock() {
    let mut zk = claimed(b"worker-a");
    let taken = zk.revision();
    let mut znodes = recorded_znodes(&taken);
    assert_eq!(all_locks(&rebuild(&taken, &znodes)), []);

    zk.delete(ITEM);
    let finished = zk.after(&taken);
    apply(RecordedChanges::between(&taken, &finished), &mut znodes);
    assert_eq!(znodes[&at(CLAIM)].queue, Some(at("/q")));
    assert_eq!(znodes[&at(CLAIM)].lock, None);

    zk.delete(CLAIM);
    let released = zk.after(&finished);
    let changes = RecordedChanges::between(&finished, &released);
    assert!(changes.lock_notes(&finished, &released).is_empty());
}
