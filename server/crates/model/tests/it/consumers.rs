//! The consumer of a queue gets a name and a location, and is tracked and recorded, just like the
//! holder of a lock. But its claim on an item must not be shown as a lock.

use std::sync::Arc;

use zooscope_model::views::Query as _;
use zooscope_model::{Input, ItemLedger, RecordedChanges, RecordedMoment, Revision, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::remedy::RemedyKind;
use zooscope_protocol::stream::view::{ItemStart, QueueDetail, QueueQuery};
use zooscope_protocol::tree::location::{AddressSource, Location};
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
    let located = revision.apply(
        Input::Locations(vec![(SessionId(7), Some(location))]),
        revision.at,
    );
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
}

fn without_items(revision: &Revision) -> QueueDetail {
    let query = QueueQuery {
        path: &at("/q"),
        start: ItemStart::Index(0),
        limit: 0,
    };
    query.answer(revision, &Unrestricted)
}

#[test]
fn taken_item_has_its_remedies_outside_the_window() {
    let mut zk = claimed(b"worker-a");
    let taken = zk.revision();
    let detail = without_items(&taken);
    let [stop, give_back] = &detail.remedies[0].remedies[..] else {
        panic!("{detail:?}");
    };
    assert_eq!(stop.kind, RemedyKind::Stop);
    assert!(stop.why.to_string().contains("The item goes back"));
    assert_eq!(give_back.target.as_ref().unwrap().path, at(ITEM));

    zk.delete(CLAIM);
    let detail = without_items(&zk.after(&taken));
    assert!(detail.claims.is_empty() && detail.remedies.is_empty());
}

#[test]
fn present_and_past_show_claims_unless_hidden() {
    let live = claimed(b"worker-a").revision();
    let moment = RecordedMoment {
        znodes: recorded_znodes(&live),
        queues: Vec::from_iter(views::queue(&live, &at("/q"))),
        ..RecordedMoment::default()
    };
    let past = Revision::recorded(live.info.clone(), live.at, moment);

    for revision in [live, past].map(Arc::new) {
        let claim = without_items(&revision).claims.remove(0);
        assert_eq!(claim.item_name, "queue-0000000000");
        assert_eq!(claim.consumer.identity.as_deref(), Some("worker-a"));

        for hidden in ["q", "q-locks"] {
            let rules = NameRules {
                hidden,
                ..NameRules::default()
            };
            let visible = Revision::restricted(&revision, &rules, None);
            assert_eq!(without_items(&visible).claims, [], "{hidden}");
        }
    }
}

#[test]
fn items_of_known_applications_are_marked() {
    for (queue, expected) in [("/solr/overseer/queue", true), ("/jobs", false)] {
        let first = format!("{queue}/qn-0000000000");
        let mut zk = TestTree::default();
        zk.create(&first, 0, b"{}");
        let before = zk.revision();
        assert!(views::queue(&before, &at(queue)).is_some(), "{queue}");

        zk.delete(&first);
        let after = zk.after(&before);
        let mut ledger = ItemLedger::default();
        ledger.update(&before, &after, after.at, true);
        let steps = ledger.take(&after, after.at, |_, _| false);
        assert_eq!(steps.last().unwrap().is_of_application, expected, "{queue}");
    }
}
