//! Tests with single trees that were captured from real applications, in `fixtures/applications`,
//! with the default thresholds. Each file describes its scenario, and what the application reported
//! about itself. Whole runs are in `tests/applications` at the top of the repository.

use std::path::PathBuf;

use serde_json::Value;
use zooscope_model::views::Query as _;
use zooscope_model::{Record, Revision, Tree, check_change, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::Warning;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::ApplicationsQuery;
use zooscope_protocol::{Action, FindingCode, Lock, Member, Severity, Stat, Timestamp, Zxid};

use crate::application_layouts::later;
use crate::fixture::record;
use crate::support::{
    all_locks, assert_contains, at, codes, findings, live_revision, lock_at, target, try_plan,
    with_tree,
};
use crate::test_tree::{TestTree, hex};

struct Recording {
    nodes: Vec<(String, Record)>,
    at: Timestamp,
}

impl Recording {
    fn load(name: &str) -> Self {
        // This output is shown only if the test fails.
        println!("recording {name}");
        let file = PathBuf::from(env!("CARGO_MANIFEST_DIR"))
            .join(format!("tests/fixtures/applications/{name}.json"));
        let json: Value = serde_json::from_str(&std::fs::read_to_string(file).unwrap()).unwrap();

        let nodes = json["nodes"].as_array().unwrap().iter();
        Self {
            nodes: nodes
                .map(|node| (node["path"].as_str().unwrap().to_owned(), record(node)))
                .collect(),
            at: Timestamp(json["captured_ms"].as_i64().unwrap()),
        }
    }

    /// Keeps the znodes below `from`, and moves them below `to`. The empty text stands for `/`.
    fn moved(mut self, from: &str, to: &str) -> Self {
        let moved = |(path, record): (String, Record)| {
            let below = path.strip_prefix(from)?.strip_prefix('/')?;
            Some((format!("{to}/{below}"), record))
        };
        self.nodes = self.nodes.into_iter().filter_map(moved).collect();
        self
    }

    fn without_sessions(mut self) -> Self {
        self.nodes
            .retain(|(_, record)| record.stat.owner().is_none());
        self
    }

    fn stat(&mut self, path: &str) -> &mut Stat {
        let node = self.nodes.iter_mut().find(|(other, _)| other == path);
        &mut node.unwrap().1.stat
    }

    fn revision(&self) -> Revision {
        let mut tree = Tree::default();
        for (path, record) in &self.nodes {
            tree.put_with_ancestors(&at(path), record.clone());
        }
        live_revision(tree, self.at)
    }
}

pub(crate) fn revision(name: &str) -> Revision {
    Recording::load(name).revision()
}

/// Returns the revision of a console that has just seen this tree appear.
fn just_begun(name: &str) -> Revision {
    let first = revision(name);
    with_tree(
        &live_revision(Tree::default(), first.at),
        first.tree.clone(),
    )
}

fn names(members: &[Member]) -> Vec<String> {
    let name = |member: &Member| {
        member
            .identity
            .clone()
            .unwrap_or_else(|| member.name.clone())
    };
    let mut names: Vec<String> = members.iter().map(name).collect();
    names.sort();
    names
}

fn lock_ending_with(revision: &Revision, end: &str) -> Lock {
    let mut locks = all_locks(revision).into_iter();
    locks
        .find(|lock| lock.path.as_str().ends_with(end))
        .unwrap_or_else(|| panic!("no lock at {end}"))
}

/// Returns the codes and sentences of the findings that are warnings or critical.
fn alarms(revision: &Revision) -> Vec<String> {
    let alarms = findings(revision)
        .into_iter()
        .filter(|finding| finding.severity > Severity::Info);
    alarms
        .map(|finding| format!("{}: {}", finding.code(), finding.statement))
        .collect()
}

#[test]
fn all_children_are_protected_at_the_top_and_after_a_stop() {
    for (name, root) in [
        ("accumulo", "/accumulo"),
        ("accumulo", "/accumulo/92570733-bedc-48fc-af7c-6884d46216de"),
        ("bookkeeper", "/journal-store"),
        ("clickhouse", "/maps/kv"),
        ("clickhouse", "/olap/databases/rep"),
        ("clickhouse", "/olap/tables/01/events"),
        ("elasticjob", "/teams/billing/jobs/invoices"),
        ("flink", "/streams/ha/prod"),
        ("hbase", "/wide-store"),
        ("helix", "/shop"),
        ("kafka", "/prod/events"),
        ("pulsar", ""),
        ("pulsar-stopped", ""),
        ("kafka-stopped", "/prod/events"),
        ("solr", "/prod/search"),
        ("vitess", "/db/vt/global"),
        ("yarn", "/rmstore"),
        ("yarn-curator-elector", ""),
    ] {
        for new_root in ["", "/team/blue"] {
            let load = || Recording::load(name).moved(root, new_root);

            for revision in [load().revision(), load().without_sessions().revision()] {
                let top = revision
                    .tree
                    .get(&at(&format!("/{}", new_root.trim_start_matches('/'))))
                    .unwrap();
                for (child, _) in top.children() {
                    let path = format!("{new_root}/{child}");
                    let warnings = check_change(&revision, &at(&path)).unwrap();
                    assert!(
                        matches!(warnings[..], [Warning::Protection { .. }]),
                        "{name} {path}"
                    );
                }
            }
        }
    }
}

#[test]
fn unknown_znode_beside_an_application_gets_a_warning() {
    // Storm names one child after its root, so that child cannot be in a fixed list of known
    // children.
    let storm = Recording::load("storm").moved("/streams", "").revision();
    let [warning] = check_change(&storm, &at("/streams/leader-info"))
        .unwrap()
        .try_into()
        .unwrap();
    assert!(
        matches!(warning, Warning::BesideApplication { application } if application == Verbatim::new("Storm"))
    );

    let mut elsewhere = Recording::load("storm");
    elsewhere.nodes.extend(Recording::load("shedlock").nodes);
    assert_eq!(
        check_change(&elsewhere.revision(), &at("/shedlock")).unwrap(),
        []
    );
}

#[test]
fn members_are_named_by_host_and_port() {
    let cases: [(&str, &str, &[&str]); 18] = [
        (
            "accumulo",
            "/tservers/localhost:24383",
            &["localhost:24383"],
        ),
        ("bookkeeper", "/auditorelection", &["127.0.0.1:24331"]),
        (
            "bookkeeper",
            "/available",
            &["127.0.0.1:24331", "127.0.0.1:24332", "127.0.0.1:24333"],
        ),
        (
            "dubbo",
            "/providers",
            &["orders (h1:25301)", "orders (h1:25302)"],
        ),
        ("dubbo", "/consumers", &["shop (192.0.2.2, process 21727)"]),
        ("dubbo", "/services/orders", &["h1:25301", "h1:25302"]),
        (
            "elasticjob",
            "/instances",
            &["192.0.2.2@-@15571", "192.0.2.2@-@15636"],
        ),
        ("hbase", "/master", &["localhost:24321"]),
        ("hbase", "/backup-masters", &["localhost:24322"]),
        ("hbase", "/rs", &["localhost:24323"]),
        ("helix", "/LOCK/CLUSTER/shop", &["worker-a"]),
        (
            "kafka",
            "/brokers/ids",
            &["broker 1 (127.0.0.1:24311)", "broker 2 (127.0.0.1:24312)"],
        ),
        ("pulsar", "/loadbalance/leader", &["127.0.0.1:24351"]),
        (
            "pulsar",
            "/loadbalance/brokers",
            &["127.0.0.1:24351", "127.0.0.1:24352"],
        ),
        (
            "solr",
            "/live_nodes",
            &["127.0.0.1:24301_solr", "127.0.0.1:24302_solr"],
        ),
        (
            "spring-cloud",
            "/services/orders",
            &["192.0.2.2:25341", "192.0.2.2:25342"],
        ),
        ("storm", "/supervisors", &["127.0.0.1"]),
        (
            "vitess",
            "/-80/locks",
            &["app1@h1: PlannedReparentShard by a"],
        ),
    ];

    for (name, end, expected) in cases {
        let lock = lock_ending_with(&revision(name), end);
        assert_eq!(names(&lock.holders), expected, "{end}");
        assert!(lock.protection.is_some(), "{end}");
    }
}

#[test]
fn holder_gets_only_the_address_of_its_own_registration() {
    for (other, expected) in [
        ("/app/workers/web-3:8080", Some("web-3:8080")),
        ("/app/claims/order:12345", None),
        ("/app/migrating/db-7:5432", None),
    ] {
        let mut zk = TestTree::default();
        zk.create(&format!("/l/{}__lock__0000000000", hex(1)), 1, b"");
        zk.ephemeral(other, 1);

        let lock = lock_at(&zk.revision(), "/l");
        assert_eq!(lock.holders[0].identity.as_deref(), expected);
    }
}

#[test]
fn changes_count_for_their_application_and_fade() {
    let rates = |revision: &Revision| {
        let list = ApplicationsQuery {
            text: "",
            limit: 10,
        }
        .answer(revision, &Unrestricted);
        let rows = list.items.iter();
        rows.map(|row| row.usage.changes_per_second.unwrap())
            .collect::<Vec<_>>()
    };

    let mut zk = TestTree::default();
    zk.dir("/app/jobs");
    let before = zk.revision();

    zk.advance(5);
    for number in 0..10 {
        zk.dir(&format!("/app/jobs/{number}"));
    }
    zk.delete("/app/jobs/0");
    zk.ephemeral("/top", 1);

    let after = zk.after(&before);
    assert_eq!(before.at.millis_until(after.at), 17_000);
    // In these 17 seconds, `/app` has had 11 changes and `/top` has had one.
    assert_eq!(rates(&after), [0.65, 0.06]);
    assert_eq!(rates(&later(&later(&after, 10), 10)), [0.0, 0.0]);
}

#[test]
fn start_time_of_hbase_is_no_sequence_number() {
    let mut hbase = Recording::load("hbase");
    for (path, _) in &mut hbase.nodes {
        // With this start time, the last ten digits of a server's name are small enough to be a
        // sequence number.
        *path = path.replace("1798310723516", "1800000723516");
    }

    let servers = lock_at(&hbase.revision(), "/wide-store/rs");
    assert_eq!(names(&servers.holders), ["localhost:24323"]);
}

#[test]
fn election_of_yarn_with_curator_is_not_released() {
    let revision = revision("yarn-curator-elector");
    let election = lock_at(&revision, "/yarn-leader-election/batch");

    assert_eq!(election.application.as_deref(), Some("YARN"));
    assert!(try_plan(&revision, &Action::Release((&election.holders[0]).into())).is_err());
}

#[test]
fn shedlock_shows_its_end_and_can_be_released() {
    let revision = revision("shedlock");
    let [held, free] =
        ["report", "mail"].map(|task| lock_at(&revision, &format!("/shedlock/{task}")));
    assert_eq!((held.held_by, free.held_by), (1, 0));
    assert_contains(
        &held.findings[0].statement.to_string(),
        "2026-12-26 19:36:12",
    );
    assert_eq!(held.holders[0].identity, None);

    assert_eq!(free.holders, []);

    let release = |task: &str| {
        try_plan(
            &revision,
            &Action::Release(target(&revision, &format!("/shedlock/{task}"))),
        )
    };
    assert!(codes(&release("report").unwrap().effects).contains(&"late_release"));
    assert!(release("mail").is_err());

    // The lease ends without any change to a znode.
    assert_eq!(
        lock_at(&later(&revision, 3_600), "/shedlock/report").held_by,
        0
    );
}

/// A twin is a recording that resembles a fault, but shows a healthy or a deliberately stopped
/// application.
#[test]
fn healthy_twins_have_no_problem() {
    for name in [
        "dubbo-instances",
        "elasticjob-resharded",
        "hbase-replicating",
        "helix-transition-done",
        "kafka-recovered",
        "kafka-stopped",
        "pulsar-stopped",
        "solr-deleted-shard",
        "solr-split-shard",
    ] {
        assert_eq!(findings(&later(&revision(name), 3_600)), []);
    }
}

#[test]
fn stopped_work_is_reported_once_it_has_lasted() {
    // Each case has a recording, a number of seconds, and a part of each alarm that must exist by
    // then. One second earlier, at least one of these alarms must be missing.
    let cases: [(&str, i64, &[&str]); 9] = [
        (
            "bookkeeper-underreplicated",
            300,
            &["backlog: BookKeeper has a backlog of 3 ledgers"],
        ),
        (
            "dubbo-no-provider",
            30,
            &["no_provider: com.example.Orders has 1 consumer"],
        ),
        (
            "elasticjob-blocked",
            300,
            &["@-@21930 is still running shard 0"],
        ),
        (
            "elasticjob-dead-instance",
            30,
            &["dead_member_has_work: Shard 1 is assigned to"],
        ),
        (
            "hbase-disabled-peer",
            300,
            &["backlog: HBase has a backlog of 5 logs"],
        ),
        (
            "helix-hung-transition",
            300,
            &["backlog: Helix has a backlog of 1 message"],
        ),
        (
            "kafka-offline",
            30,
            &["Kafka has had 1 partition without a leader"],
        ),
        (
            "kafka-offline",
            300,
            &[
                "backlog: Kafka has a backlog of 1 topic",
                "including single-0",
            ],
        ),
        (
            "solr-dead-shard",
            30,
            &["Solr has had 1 shard without a leader"],
        ),
    ];

    for (name, seconds, expected) in cases {
        let revision = just_begun(name);
        let early = alarms(&later(&revision, seconds - 1));
        assert!(early.len() < expected.len(), "{early:?}");

        let mut found = alarms(&later(&revision, seconds));
        found.sort();
        assert_eq!(found.len(), expected.len(), "{found:?}");
        for (found, expected) in found.iter().zip(expected) {
            assert_contains(found, expected);
        }
    }
}

#[test]
fn old_backlog_is_reported_at_first_look_unless_it_moves() {
    let mut bookkeeper = Recording::load("bookkeeper-underreplicated");
    bookkeeper.at.0 += 3_600_000;
    let [alarm] = alarms(&bookkeeper.revision()).try_into().unwrap();
    assert_contains(&alarm, "backlog of 3 ledgers");

    // A worker has deleted the znode of a repaired ledger. The stats do not show when, so the
    // backlog may still be moving and must not be reported.
    let mut paths = bookkeeper.nodes.iter().map(|(path, _)| path.clone());
    let directory = paths.find(|path| path.ends_with("/underreplication/ledgers/0000"));
    bookkeeper.stat(&directory.unwrap()).pzxid = Zxid(1_000_000);
    assert_eq!(alarms(&bookkeeper.revision()), Vec::<String>::new());
}

#[test]
fn later_write_dates_the_loss_of_a_leader() {
    const DELETION: i64 = 1_000_000;

    // ZooKeeper keeps no time for the deletion of `/controller`, so only a later write can date it.
    // This closure gives the znode `written` such a write. That znode belongs to another
    // application, or is the registration of the only broker.
    let first_look = |written: &str, zxid: i64, seconds_ago: i64| {
        let mut kafka = Recording::load("kafka");
        kafka.at.0 += 3_600_000;
        kafka
            .nodes
            .retain(|(path, _)| !path.ends_with("/controller") && !path.ends_with("/ids/2"));
        kafka.nodes.push(("/other".to_owned(), Record::default()));

        let root = kafka.stat("/prod/events");
        root.num_children -= 1;
        root.pzxid = Zxid(DELETION);

        let time = Timestamp(kafka.at.0 - seconds_ago * 1_000);
        let stat = kafka.stat(written);
        (stat.czxid, stat.ctime) = (Zxid(zxid), time);
        (stat.mzxid, stat.mtime) = (Zxid(zxid), time);

        // Also add a write that is ten minutes older, but still follows the deletion. It must not
        // date the outage, because the broker has registered only after it.
        if written != "/other" {
            let other = kafka.stat("/other");
            (other.mzxid, other.mtime) = (Zxid(DELETION + 1), Timestamp(time.0 - 600_000));
        }

        let found = findings(&kafka.revision()).into_iter();
        let mut missing = found.filter(|finding| finding.code() == FindingCode::NoLeader);
        missing.next().map(|finding| finding.severity)
    };

    assert_eq!(
        first_look("/other", DELETION + 2, 60),
        Some(Severity::Critical)
    );
    assert_eq!(first_look("/other", DELETION + 2, 30), Some(Severity::Warn));
    assert_eq!(first_look("/other", DELETION + 2, 29), None);
    assert_eq!(first_look("/other", DELETION - 1, 600), None);
    assert_eq!(
        first_look("/prod/events/brokers/ids/1", DELETION + 2, 5),
        None
    );
}

#[test]
fn backlog_that_shrinks_is_only_information() {
    let mut bookkeeper = Recording::load("bookkeeper-underreplicated");
    let before = later(&just_begun("bookkeeper-underreplicated"), 290);

    let is_mark =
        |path: &String| path.contains("/underreplication/ledgers/") && path.contains("/urL");
    let newest = bookkeeper.nodes.iter().rposition(|(path, _)| is_mark(path));
    bookkeeper.nodes.remove(newest.unwrap());

    let shrunk = later(&with_tree(&before, bookkeeper.revision().tree.clone()), 1);
    assert_eq!(alarms(&later(&shrunk, 200)), Vec::<String>::new());
    assert_eq!(alarms(&later(&shrunk, 300)).len(), 1);
}

#[test]
fn healthy_peer_does_not_hide_the_backlog_of_another() {
    let mut hbase = Recording::load("hbase-disabled-peer");
    let disabled = hbase.revision().tree.clone();

    let of_peer = hbase
        .nodes
        .iter()
        .filter(|(path, _)| path.contains("/backup/"));
    // Add newer copies of the logs for a second peer. Going back to the tree `disabled` then looks
    // as if that peer had shipped them all.
    let of_other = of_peer.map(|(path, record)| {
        let mut record = record.clone();
        record.stat.czxid.0 += 1_000_000;
        (path.replace("/backup/", "/healthy/"), record)
    });
    hbase.nodes.extend(of_other.collect::<Vec<_>>());

    let before = later(&hbase.revision(), 290);
    let shipped = later(&with_tree(&before, disabled), 10);
    assert_contains(&alarms(&shipped)[0], "5 logs for backup");
}

#[test]
fn services_of_one_dead_application_are_one_problem() {
    let mut dubbo = Recording::load("dubbo-no-provider");
    let of_service = dubbo
        .nodes
        .iter()
        .filter(|(path, _)| path.contains("/com.example.Orders"));
    let of_other =
        of_service.map(|(path, record)| (path.replace(".Orders", ".Refunds"), record.clone()));
    dubbo.nodes.extend(of_other.collect::<Vec<_>>());

    let [cause] = views::causes(&later(&dubbo.revision(), 30))
        .try_into()
        .unwrap();
    assert_eq!(cause.symptoms.len(), 1);
    assert_contains(&cause.finding.statement.to_string(), "by orders");
}

#[test]
fn long_run_of_a_daily_job_blocks_nothing() {
    let mut job = Recording::load("elasticjob-blocked");
    let (_, config) = job
        .nodes
        .iter_mut()
        .find(|(path, _)| path.ends_with("/config"))
        .unwrap();
    config.data = String::from_utf8_lossy(&config.data)
        .replace("0/5 * * * * ?", "0 0 3 * * ? ")
        .as_bytes()
        .into();
    config.stat.data_length = config.data.len().try_into().unwrap();

    assert_eq!(findings(&later(&job.revision(), 3_600)), []);
}

#[test]
fn blocked_table_lock_of_accumulo_names_its_transaction() {
    let revision = revision("accumulo-blocked-table-lock");
    let lock = lock_ending_with(&revision, "/table_locks/1");
    assert_contains(&names(&lock.holders)[0], "4dc072d801b37d4");
    assert_contains(&names(&lock.waiters)[0], "7dab3598d9473c12");

    // Both transactions only read the namespace.
    assert_eq!(
        lock_ending_with(&revision, "/table_locks/+default").held_by,
        2
    );

    let [cause] = views::causes(&later(&revision, 600)).try_into().unwrap();
    assert_eq!(cause.finding.code(), FindingCode::HeldLong);
    assert_eq!(
        cause.fix, None,
        "the console never releases the lock of an application"
    );
}
