//! Each client has one name, which is never a state, a version or the data of a job.

use std::sync::Arc;

use zooscope_model::{
    Input, RecordedChanges, RecordedMoment, ReleasedHolder, Revision, plan, views,
};
use zooscope_protocol::access::redact::{Masks, Reader, Redact as _};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::history::event::ContenderStep;
use zooscope_protocol::tree::location::{AddressSource, Location, Pod};
use zooscope_protocol::{Action, ClientInfo, FindingCode, PathPattern, SessionId, ZnodePath};

use crate::recorder::{assert_same_views, recorded_znodes};
use crate::restricted::NameRules;
use crate::support::{
    assert_contains, at, client_report, expect_finding, lock_at, target, with_report,
};
use crate::test_tree::{TestTree, guid, hex};

/// A stuck Curator mutex, whose contenders have only an IP address. Each session has published its
/// address as data.
fn registered_contenders() -> TestTree {
    let mut zk = TestTree::default();
    zk.create("/secret/workers/a/endpoint", 1, b"a:5678");
    zk.create("/secret/workers/b/endpoint", 2, b"b:5678");
    zk.curator("/l", &[1, 2]);
    zk.advance(3_600);
    zk
}

fn holder_name(revision: &Revision) -> Option<String> {
    lock_at(revision, "/l").holders.remove(0).identity
}

#[test]
fn problem_plan_and_event_use_the_name_of_the_lock_page() {
    let zk = registered_contenders();
    let revision = zk.revision();
    let holder = zk.nth_child("/l", 0);
    let name = Some("a:5678".to_owned());

    assert_eq!(holder_name(&revision), name);
    assert_eq!(
        views::sessions(&revision, "a:5678", 9).rows[0].identity,
        name
    );

    let [cause] = views::causes(&revision).try_into().unwrap();
    assert_contains(&cause.finding.statement.to_string(), "a:5678");
    assert_eq!(cause.blockers[0].client.name, name);
    assert_eq!(cause.clients[1].name.as_deref(), Some("b:5678"));

    let release = Action::Release(target(&revision, &holder));
    let planned = plan(&revision, "demo", &release).unwrap();
    assert_eq!(planned.work.identities[0].identity, name);
    assert_contains(&planned.effects[0].to_string(), "b:5678");
    assert_eq!(
        ReleasedHolder::of_plan(&revision, &planned, revision.at)[0].name,
        name
    );

    let step = ContenderStep::StartedWaiting;
    let (_, note) = revision.lock_note(&at(&holder), step).unwrap();
    assert_contains(&Statement::from(note).to_string(), "a:5678");

    assert_same_views_of_lock(&revision);
}

/// Returns a recorded revision with only the znodes of `/l`, as in the history of one lock.
fn recorded_lock(live: &Revision) -> Revision {
    let mut znodes = recorded_znodes(live);
    znodes.retain(|path, _| path.is_within(&at("/l")));

    let moment = RecordedMoment {
        znodes,
        ..RecordedMoment::default()
    };
    Revision::recorded(live.info.clone(), live.at, moment)
}

fn assert_same_views_of_lock(live: &Revision) {
    assert_same_views(live, &recorded_znodes(live), "all znodes");
    assert_eq!(holder_name(&recorded_lock(live)), holder_name(live));
}

#[test]
fn deadlock_uses_the_registered_names() {
    let mut zk = registered_contenders();
    zk.curator("/m", &[2, 1]);

    // Recreate the waiter, because a session that began to wait before it took its own lock could
    // be a standby.
    let waiter = zk.nth_child("/l", 1);
    zk.delete(&waiter);
    zk.create(&waiter, 2, b"10.0.0.7");
    zk.advance(60);

    let revision = zk.revision();
    let sentence = expect_finding(&revision, FindingCode::Deadlock)
        .statement
        .to_string();
    assert_contains(&sentence, "a:5678");
    assert!(!sentence.contains("10.0.0.7"), "{sentence}");
}

#[test]
fn client_without_a_name_is_called_by_its_address() {
    const ADDRESS: &str = "10.2.0.7:51234";

    let mut zk = TestTree::default();
    zk.kazoo_locks(&[("/l", &[1, 2]), ("/m", &[2, 1])]);
    zk.advance(60);
    let connection = ClientInfo {
        client: Some(ADDRESS.to_owned()),
        ..ClientInfo::default()
    };
    let revision = with_report(&zk.revision(), client_report(zk.now(), 1, connection));

    // No server has reported the other session.
    let sentence = expect_finding(&revision, FindingCode::Deadlock)
        .statement
        .to_string();
    assert_contains(&sentence, ADDRESS);
    assert_contains(&sentence, "0x0000000000000002");
    assert!(!sentence.contains("0x0000000000000001"), "{sentence}");

    let members = views::deadlocks(&revision).remove(0).members;
    let addresses: Vec<_> = members
        .into_iter()
        .filter_map(|member| member.client)
        .collect();
    assert_eq!(addresses, [ADDRESS]);

    let release = Action::Release(target(&revision, &zk.nth_child("/m", 0)));
    let planned = plan(&revision, "demo", &release).unwrap();
    assert_contains(&planned.effects[0].to_string(), ADDRESS);

    let holder = at(&zk.nth_child("/l", 0));
    let (_, note) = revision
        .lock_note(&holder, ContenderStep::StartedWaiting)
        .unwrap();
    let mut event = Statement::from(note);
    assert_contains(&event.to_string(), ADDRESS);

    event.redact(&HidesEverything);
    assert!(!format!("{event:?}").contains(ADDRESS), "{event:?}");
}

struct HidesEverything;

impl Reader for HidesEverything {
    fn is_unrestricted(&self) -> bool {
        false
    }

    fn can_see(&self, _: &ZnodePath) -> bool {
        false
    }

    fn can_see_data(&self, _: &ZnodePath) -> bool {
        false
    }
}

#[test]
fn late_registration_renames_the_recorded_holder() {
    let mut zk = TestTree::default();
    zk.curator("/l", &[1]);
    let before = zk.revision();
    zk.ephemeral("/workers/a:5678", 1);

    let changes = RecordedChanges::between(&before, &zk.after(&before));
    let name = changes.znodes[0].after.clone().unwrap().name.unwrap();
    assert_eq!(name.text.as_deref(), Some("a:5678"));
}

#[test]
fn name_from_a_masked_or_hidden_znode_is_not_shown() {
    let zk = registered_contenders();
    let live = Arc::new(zk.revision());

    let masks = Masks(vec![PathPattern::parse("/secret/**").unwrap()]);
    let mut causes = views::causes(&live);
    let release = Action::Release(target(&live, &zk.nth_child("/l", 0)));
    let mut planned = plan(&live, "demo", &release).unwrap();
    causes.redact(&masks);
    planned.redact(&masks);

    let answers = format!("{causes:?} {planned:?}");
    assert!(
        !answers.contains(":5678") && !answers.contains("secret"),
        "{answers}"
    );

    let recorded = Arc::new(recorded_lock(&live));
    for (hidden, masked) in [("secret", ""), ("", "secret")] {
        let rules = NameRules {
            hidden,
            masked,
            ..NameRules::default()
        };
        for full in [&live, &recorded] {
            let restricted = Revision::restricted(full, &rules, None);
            assert_eq!(holder_name(&restricted).as_deref(), Some("10.0.0.7"));
        }
    }
}

/// Returns a revision in which a look-up for the contender at `lock` has shown that session 1 runs
/// in a pod.
fn with_pod(zk: &TestTree, lock: &str) -> Revision {
    let location = Location {
        address: [10, 0, 0, 7].into(),
        source: AddressSource::Znode,
        znode: at(&zk.nth_child(lock, 0)),
        host: None,
        pod: Some(Pod {
            name: "billing-0".to_owned(),
            namespace: "shop".to_owned(),
            node: None,
            source_addresses: Vec::new(),
            has_ended: false,
        }),
    };

    let revision = zk.revision();
    revision.apply(
        Input::Locations(vec![(SessionId(1), Some(location))]),
        revision.at,
    )
}

fn stop_command(revision: &Revision) -> Option<String> {
    let (holders, _) = views::remedies(revision, &at("/l"));
    let mut remedies = holders.into_iter().flat_map(|holder| holder.remedies);
    remedies.find_map(|remedy| remedy.command)
}

#[test]
fn pod_replaces_only_its_own_address() {
    const COMMAND: Option<&str> = Some("kubectl delete pod billing-0 -n shop");

    for (written, name, command) in [
        ("10.0.0.7", "billing-0", COMMAND),
        ("", "billing-0", COMMAND),
        ("--all", "--all", COMMAND),
        ("10.0.0.8", "10.0.0.8", None),
        ("10.0.0.7:80", "billing-0:80", COMMAND),
        ("10.0.0.8:80", "10.0.0.8:80", None),
    ] {
        let mut zk = TestTree::default();
        let holder = format!("/l/_c_{}-lock-0000000000", guid(1));
        zk.create(&holder, 1, written.as_bytes());

        let revision = with_pod(&zk, "/l");
        assert_eq!(holder_name(&revision).as_deref(), Some(name));
        assert_eq!(stop_command(&revision).as_deref(), command, "{written}");
    }
}

#[test]
fn past_hold_names_its_pod_without_a_command() {
    let mut zk = TestTree::default();
    zk.create(&format!("/l/_c_{}-lock-0000000000", guid(1)), 1, b"");
    let live = with_pod(&zk, "/l");

    let moment = RecordedMoment {
        znodes: recorded_znodes(&live),
        locations: live.new_locations(None).into_iter().collect(),
        ..RecordedMoment::default()
    };
    let past = Revision::recorded(live.info.clone(), live.at, moment);
    assert_eq!(holder_name(&past).as_deref(), Some("billing-0"));
    assert_eq!(stop_command(&past), None);
}

#[test]
fn pod_is_masked_and_hidden_with_its_znodes() {
    let mut zk = TestTree::default();
    zk.curator("/l", &[1, 2]);
    zk.curator("/secret", &[1]);
    zk.advance(3_600);
    let live = Arc::new(with_pod(&zk, "/secret"));

    // A finding about `/secret` may name its holder while only `/l` is masked.
    let mut causes = views::causes(&live);
    causes.retain(|cause| cause.finding.locks().contains(&&at("/l")));
    assert_contains(&causes[0].finding.statement.to_string(), "billing-0");
    for pattern in ["/secret/**", "/l/**"] {
        let mut causes = causes.clone();
        causes.redact(&Masks(vec![PathPattern::parse(pattern).unwrap()]));
        assert!(!format!("{causes:?}").contains("billing-0"), "{causes:?}");
    }

    for (hidden, masked) in [("secret", ""), ("", "secret"), ("", "l")] {
        let rules = NameRules {
            hidden,
            masked,
            ..NameRules::default()
        };
        let restricted = Revision::restricted(&live, &rules, None);
        let holder = lock_at(&restricted, "/l").holders.remove(0);
        assert!(!format!("{holder:?}").contains("billing-0"), "{holder:?}");
        assert_eq!(stop_command(&restricted), None);
    }
}

#[test]
fn contenders_keep_the_names_that_their_threads_chose() {
    let mut zk = TestTree::default();
    zk.ephemeral("/workers/a:5678", 1);
    zk.create(&format!("/m/{}__lock__0000000000", hex(1)), 1, b"import");
    zk.create(&format!("/l/{}__lock__0000000000", hex(2)), 1, b"export");

    assert_eq!(
        holder_name(&zk.revision()).as_deref(),
        Some("export (a:5678)")
    );
}

#[test]
fn payload_is_not_a_name() {
    // This builds a group from two pairs of a znode name and its data, and returns the names that
    // the console gives the members. A `-` stands for no name.
    let names_of = |members: [(String, &str); 2]| {
        let mut zk = TestTree::default();
        for (session, (name, data)) in (1..).zip(members) {
            zk.create(&format!("/app/x/{name}"), session, data.as_bytes());
        }

        let revision = zk.revision();
        assert_same_views(&revision, &recorded_znodes(&revision), "group");

        let members = lock_at(&revision, "/app/x").holders.into_iter();
        let names = members.map(|member| {
            let session = member.session.unwrap().to_string();
            let process = views::sessions(&revision, &session, 1).rows.remove(0);
            assert_eq!(process.identity, member.identity);
            member.identity.unwrap_or_else(|| "-".to_owned())
        });
        names.collect::<Vec<_>>().join(" ")
    };

    for data in [
        ["OK", "OK"],
        ["RUNNING", "starting"],
        ["primary", "replica"],
        ["state=UP version=1.2", "state=UP version=1.3"],
        ["2026-12-30T01:00:00Z", "2026-12-30T01:00:01Z"],
        [r#"{"password":"a1"}"#, r#"{"password":"b2"}"#],
        ["1.4.2", "v1.5.0-rc1"],
        ["[]", "[3, 4]"],
        ["0", "17"],
        ["shop", "shop"],
        ["10.0.0.7", "10.0.0.7"],
        [r#"{"name":"shop"}"#; 2],
        [r#"{"state":"UP","version":"2.1"}"#; 2],
    ] {
        let with = |[a, b]: [String; 2]| names_of([(a, data[0]), (b, data[1])]);
        assert_eq!(with(["a", "b"].map(String::from)), "a b", "{data:?}");

        let numbered = ["a:80-0000000001", "b:80-0000000002"];
        assert_eq!(with(numbered.map(String::from)), "a:80 b:80", "{data:?}");
    }

    for (data, expected) in [
        (["ann", "bob"], "ann bob"),
        (["3", "4"], "3 4"),
        (["OK", "OK"], "- -"),
        (["shop", "shop"], "- -"),
        (["10.0.0.7", "10.0.0.7"], "10.0.0.7 10.0.0.7"),
        (
            [r#"{"name":"shop","id":7}"#, r#"{"name":"shop","id":8}"#],
            "7 8",
        ),
        (
            [
                r#"{"status":"ALIVE","serviceEndpoint":{"host":"a","port":80}}"#,
                r#"{"name":"shop","ip":"10.0.0.7","port":"81"}"#,
            ],
            "a:80 shop",
        ),
        (
            [
                r#"{"name":"shop","ip":"10.0.0.7","port":"80"}"#,
                r#"{"name":"shop","ip":"10.0.0.7","port":"81"}"#,
            ],
            "10.0.0.7:80 10.0.0.7:81",
        ),
    ] {
        for [a, b] in [[1, 2].map(guid), [1, 2].map(|n| format!("member_{n:010}"))] {
            assert_eq!(names_of([(a, data[0]), (b, data[1])]), expected, "{data:?}");
        }
    }
}

#[test]
fn data_of_a_claim_does_not_name_the_holder_of_a_lock() {
    let mut zk = TestTree::default();
    zk.create("/jobs/17", 1, b"ann@example.com");
    zk.create("/jobs/18", 2, b"bob@example.com");
    zk.curator("/l", &[1, 2]);

    assert_eq!(holder_name(&zk.revision()).as_deref(), Some("10.0.0.7"));
}

#[test]
fn name_that_all_contenders_share_yields_to_a_registration() {
    let mut zk = TestTree::default();
    for number in [1, 2] {
        let session = i64::from(number);
        let name = format!("worker-{number}");
        zk.create(&format!("/workers/w{number}"), session, name.as_bytes());

        let contender = format!("/l/{}__lock__{number:010}", hex(number));
        zk.create(&contender, session, b"billing");
    }

    assert_eq!(holder_name(&zk.revision()).as_deref(), Some("worker-1"));
}

#[test]
fn members_that_share_a_name_are_told_apart() {
    let names_of = |znodes: [String; 3], data: [&str; 3]| {
        let mut zk = TestTree::default();
        for (session, (name, data)) in (1..).zip(znodes.iter().zip(data)) {
            zk.create(&format!("/app/x/{name}"), session, data.as_bytes());
        }

        let members = lock_at(&zk.revision(), "/app/x").holders.into_iter();
        members
            .filter_map(|member| member.identity)
            .collect::<Vec<_>>()
    };
    let plain = || ["a", "b", "c"].map(String::from);
    let shared = ["mail", "mail", "web"];
    assert_eq!(names_of(plain(), shared), ["mail (a)", "mail (b)", "web"]);

    let json = [
        r#"{"name":"mail","id":7}"#,
        r#"{"name":"mail","id":8}"#,
        r#"{"name":"web","id":9}"#,
    ];
    assert_eq!(names_of(plain(), json), ["mail (7)", "mail (8)", "web"]);

    let party = [1, 2, 3].map(|object| format!("{}__party__", hex(object)));
    assert_eq!(
        names_of(party, shared),
        [
            "mail (0x0000000000000001)",
            "mail (0x0000000000000002)",
            "web"
        ]
    );

    let similar = ["mail", "mail-2", "web"];
    assert_eq!(names_of(plain(), similar), similar);
}
