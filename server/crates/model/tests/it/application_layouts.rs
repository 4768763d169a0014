//! Tests recognition, protection and findings for the applications that have no recording in
//! `tests/applications`. Each is placed below a root with an unrelated name.

use zooscope_model::views::Query as _;
use zooscope_model::{Revision, check_change, new_children, views};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::stream::view::{Application, ApplicationsQuery};
use zooscope_protocol::{Action, ChildRange, FindingCode, Severity, Timestamp};

use crate::layout_tree::LayoutTree;
use crate::support::{
    all_locks, all_queues, assert_contains, at, codes, expect_finding, findings, lock_at, target,
    try_plan, with_tree,
};
use crate::test_tree::TestTree;

const ROOT: &str = "/team/blue";
const NO_ADVICE: &str = "We do not know this mode of the application, so we have no advice.";

/// A healthy application. The paths are relative to its root.
struct Specimen {
    name: &'static str,
    /// The znodes, in the format of [`LayoutTree`]. The first is an ordinary znode that the
    /// application owns.
    znodes: &'static str,
    /// The number of its locks and queues.
    recipes: usize,
    /// The znodes whose deletion leaves the application without a leader, one for each role. The
    /// main role comes first.
    leaders: &'static [&'static str],
}

const SPECIMENS: &[Specimen] = &[
    Specimen {
        name: "Druid",
        recipes: 2,
        leaders: &[
            "coordinator/_COORDINATOR/_c_{a}-latch-0000000000",
            "overlord/_OVERLORD/_c_{b}-latch-0000000000",
        ],
        znodes: "loadQueue/h:8083
         announcements/h:8083 @3
         indexer/announcements/h:8091 @4
         coordinator/_COORDINATOR/_c_{a}-latch-0000000000 @1
         overlord/_OVERLORD/_c_{b}-latch-0000000000 @2",
    },
    Specimen {
        name: "Hive",
        recipes: 1,
        leaders: &[],
        znodes: "LOCK-SHARED-0000000000 @1",
    },
    Specimen {
        name: "Mesos",
        recipes: 1,
        leaders: &["json.info_0000000001"],
        znodes: "log_replicas/0000000000 @1
         json.info_0000000001 @1 = master@192.0.2.1:5050",
    },
    Specimen {
        name: "NiFi",
        recipes: 2,
        leaders: &["leaders/Cluster Coordinator/_c_{a}-lock-0000000000"],
        znodes: "components/7
         leaders/Cluster Coordinator/_c_{a}-lock-0000000000 @1
         leaders/Primary Node/_c_{b}-lock-0000000000 @2",
    },
    Specimen {
        name: "Nodepool",
        recipes: 1,
        leaders: &[],
        znodes: "images/debian
         requests
         requests-lock
         nodes/0000000000/lock/{A}__lock__0000000000 @1",
    },
    Specimen {
        name: "Oozie",
        recipes: 1,
        leaders: &[],
        znodes: r#"services/servers/h @1 = {"payload":{"OOZIE_ID":"h"}}
           locks/job-1/_c_{a}-__WRIT__0000000000 @1"#,
    },
    Specimen {
        name: "Spark",
        recipes: 1,
        leaders: &[],
        znodes: "master_status/app_1
         leader_election/_c_{a}-latch-0000000000 @1
         leader_election/_c_{b}-latch-0000000001 @2",
    },
    Specimen {
        name: "Zuul",
        recipes: 2,
        leaders: &[],
        znodes: r#"layout/acme
           components/fingergw
           components/scheduler/ci-master-10000000000 @1 = {"hostname": "ci-master-1", "model_api": 38}
           locks/pipeline/acme/gate/{A}__lock__0000000000 @1"#,
    },
];

/// Returns a revision with these znodes below `root`, and an unrelated znode `/other/setting`.
fn below(root: &str, znodes: &str) -> Revision {
    let lines: Vec<String> = znodes
        .lines()
        .map(|line| format!("{root}/{}", line.trim()))
        .collect();
    LayoutTree::parse(&format!("{}\n/other/setting", lines.join("\n"))).0
}

fn specimen(name: &str) -> &'static Specimen {
    SPECIMENS
        .iter()
        .find(|specimen| specimen.name == name)
        .unwrap()
}

/// Returns the revision after two ticks: one now, and one `seconds` later.
pub(crate) fn later(revision: &Revision, seconds: i64) -> Revision {
    let times = [revision.at, Timestamp(revision.at.0 + seconds * 1_000)];
    times
        .into_iter()
        .fold(with_tree(revision, revision.tree.clone()), |now, time| {
            now.tick(time).unwrap_or(now)
        })
}

fn without(revision: &Revision, path: &str) -> Revision {
    // Parsing the path as a tree expands its abbreviations, such as `{a}`.
    let path = LayoutTree::parse(path).0.tree.walk().last().unwrap().0;
    let mut tree = revision.tree.clone();
    assert!(tree.remove(&path), "{path}");
    with_tree(revision, tree)
}

fn application_at(revision: &Revision, path: &str) -> Option<String> {
    views::node(revision, &at(path)).unwrap().application
}

fn application_row(revision: &Revision, name: &str) -> Application {
    let query = ApplicationsQuery {
        text: name,
        limit: 1,
    };
    query.answer(revision, &Unrestricted).items.remove(0)
}

fn is_deletion_protected(revision: &Revision, path: &str) -> bool {
    let plan = try_plan(revision, &Action::DeleteTree(target(revision, path)));
    codes(&plan.unwrap().warnings).contains(&"protection")
}

#[test]
fn applications_are_recognised_and_protected_at_any_root() {
    for Specimen {
        name,
        znodes,
        recipes,
        ..
    } in SPECIMENS
    {
        for root in [ROOT, ""] {
            let revision = below(root, znodes);
            let locks = all_locks(&revision)
                .into_iter()
                .map(|lock| (lock.application, lock.protection));
            let queues = all_queues(&revision)
                .into_iter()
                .map(|queue| (queue.application, queue.protection));

            let found: Vec<_> = locks.chain(queues).collect();
            assert_eq!(found.len(), *recipes, "{name}");
            for (application, protection) in found {
                assert_eq!(application.as_deref(), Some(*name));
                assert!(protection.is_some(), "{name}");
            }

            let ordinary = format!("{root}/{}", znodes.split_whitespace().next().unwrap());
            assert_eq!(application_at(&revision, &ordinary).as_deref(), Some(*name));
            assert!(is_deletion_protected(&revision, &ordinary), "{name}");
            assert_eq!(check_change(&revision, &at(&ordinary)).unwrap().len(), 1);
            assert!(new_children(&revision, &at(&ordinary)).protection.is_some());

            assert_eq!(application_at(&revision, "/other/setting"), None, "{name}");
            assert!(!is_deletion_protected(&revision, "/other"), "{name}");
        }

        assert!(
            is_deletion_protected(&below(ROOT, znodes), "/team"),
            "{name}"
        );
    }
}

#[test]
fn healthy_applications_have_no_findings() {
    for Specimen { name, znodes, .. } in SPECIMENS {
        assert_eq!(findings(&later(&below(ROOT, znodes), 3_600)), [], "{name}");
    }
}

#[test]
fn missing_leader_is_reported_until_one_is_elected() {
    let healthy = below(ROOT, "loadbalance/brokers/a @1\nloadbalance/leader @1");
    assert!(!application_row(&healthy, "Pulsar").is_leader_unchecked);

    let broken = without(&healthy, &format!("{ROOT}/loadbalance/leader"));
    assert_eq!(findings(&later(&broken, 20)), [], "it still elects");

    let broken = later(&broken, 180);
    let finding = expect_finding(&broken, FindingCode::NoLeader);
    assert_eq!(finding.severity, Severity::Critical);
    assert_contains(&finding.statement.to_string(), "Pulsar");

    let repaired = with_tree(&broken, healthy.tree.clone());
    assert_eq!(findings(&later(&repaired, 1)), []);
}

#[test]
fn unchecked_leader_gets_neither_problem_nor_all_clear() {
    for name in ["Druid", "Mesos", "NiFi"] {
        let Specimen {
            znodes, leaders, ..
        } = specimen(name);
        let healthy = below(ROOT, znodes);
        let row = application_row(&healthy, name);
        assert!(row.is_leader_unchecked && row.leader.is_some(), "{name}");

        for (role, leader) in leaders.iter().enumerate() {
            let broken = later(&without(&healthy, &format!("{ROOT}/{leader}")), 3_600);
            assert_eq!(findings(&broken), [], "{leader}");
            assert!(is_deletion_protected(&broken, ROOT), "{leader}");

            // The leader of another role must not take the place of the main one.
            let row = application_row(&broken, name);
            assert_eq!(row.leader.is_none(), role == 0, "{leader}");
            assert!(row.is_leader_unchecked, "{leader}");
        }
    }
}

#[test]
fn missing_leader_can_be_normal() {
    for znodes in [
        "initialize\nmembers",
        "initialize\nmembers/db0 @1\nconfig = {\"pause\":true}",
        "leader/election\ninstances/a @1\nservers/192.0.2.1 = DISABLED",
        // A Solr shard has no leader yet while its candidate waits for votes.
        "collections/c/leader_elect/s1/election/1-core_node1-n_0000000000 @1",
    ] {
        assert_eq!(findings(&later(&below(ROOT, znodes), 170)), [], "{znodes}");
    }
}

#[test]
fn word_in_the_path_is_no_application() {
    for lock in [
        "spark/leader_election/_c_{a}-latch-",
        "flink/default/latch/_c_{a}-latch-",
        "nifi/leaders/x/_c_{a}-lock-",
        "oozie/locks/x/_c_{a}-lock-",
        "mesos/info_",
    ] {
        let revision = below(ROOT, &format!("{lock}0000000000 @1"));
        let [found] = all_locks(&revision).try_into().unwrap();
        assert_eq!(
            (found.application, found.protection),
            (None, None),
            "{lock}"
        );
    }
}

#[test]
fn locks_follow_the_marks_of_their_application() {
    let znodes = format!(
        "{}\nextra/{{A}}__lock__0000000000 @3",
        specimen("Spark").znodes
    );
    let spark = below(ROOT, &znodes);
    let plain = without(&spark, "/team/blue/master_status");
    let again = with_tree(&plain, spark.tree.clone());

    for (revision, is_spark) in [(&spark, true), (&plain, false), (&again, true)] {
        for path in ["/team/blue/leader_election", "/team/blue/extra"] {
            let lock = lock_at(revision, path);
            let release = Action::Release((&lock.holders[0]).into());
            assert_eq!(lock.application.is_some(), is_spark, "{path}");
            assert_eq!(try_plan(revision, &release).is_err(), is_spark, "{path}");
        }
    }
}

#[test]
fn tree_names_an_application_at_the_top_of_its_subtree() {
    let revision = below(ROOT, specimen("Spark").znodes);
    let first_child = |path| {
        let range = ChildRange::first(at(path), 1);
        views::children(&revision, &range)
            .rows
            .remove(0)
            .application
    };

    assert_eq!(first_child("/team").as_deref(), Some("Spark"));
    assert_eq!(first_child(ROOT), None);
}

#[test]
fn host_that_blocks_ddl_is_named() {
    const QUERY: &[u8] = b"version: 1\nquery: TRUNCATE TABLE t\nhosts: ['a:9000','b:9000']\n";

    let mut zk = TestTree::default();
    let queries = [0, 1, 2].map(|number| format!("{ROOT}/query-{number:010}"));
    for query in &queries {
        zk.create(query, 0, QUERY);
        zk.dir(&format!("{query}/finished/a:9000"));
    }

    let sentence = |revision: &Revision| {
        let finding = expect_finding(&later(revision, 300), FindingCode::BlockedQueue);
        finding.statement.to_string()
    };
    assert_contains(
        &sentence(&zk.revision()),
        "b:9000 has not started query-0000000000",
    );

    zk.ephemeral(&format!("{}/active/b:9000", queries[0]), 1);
    assert_eq!(findings(&later(&zk.revision(), 290)), []);
    assert_contains(
        &sentence(&zk.revision()),
        "b:9000 has been running query-0000000000",
    );

    for query in &queries {
        zk.dir(&format!("{query}/finished/b:9000"));
    }
    assert_eq!(findings(&later(&zk.revision(), 3_600)), []);
}

#[test]
fn persistent_leader_znode_gets_no_advice() {
    for (marks, leader, advice) in [
        (
            "LIVEINSTANCES/a @1",
            "CONTROLLER/LEADER",
            "Restart that controller",
        ),
        (
            "loadbalance/brokers/a @1",
            "loadbalance/leader",
            "Restart that broker",
        ),
    ] {
        let warning = |owner: &str| {
            let revision = below(ROOT, &format!("{marks}\n{leader}{owner}"));
            let warnings = check_change(&revision, &at(&format!("{ROOT}/{leader}"))).unwrap();
            Statement::from(warnings[0].clone()).to_string()
        };

        assert_contains(&warning(" @2"), advice);

        let persistent = warning("");
        assert_contains(&persistent, NO_ADVICE);
        assert!(!persistent.contains(advice), "{persistent}");
    }
}

#[test]
fn registrations_without_a_session_are_reported() {
    for (healthy, member) in [
        (
            "providers/dubbo%3A%2F%2F192.0.2.1%3A20880 @1",
            "providers/dubbo%3A%2F%2F192.0.2.9%3A20880",
        ),
        ("controller @1\nbrokers/ids/7 @1", "brokers/ids/9"),
    ] {
        let revision = below(ROOT, &format!("{healthy}\n{member}"));
        let finding = expect_finding(&later(&revision, 1), FindingCode::PersistentRegistration);
        assert_eq!(finding.members, [at(&format!("{ROOT}/{member}"))]);
        assert_contains(&finding.statement.to_string(), NO_ADVICE);
    }

    let table = below(
        ROOT,
        "block_numbers\nreplicas/r1/host\nreplicas/r1/is_active @1",
    );
    let stopped = without(&table, "/team/blue/replicas/r1/is_active");
    assert_eq!(findings(&later(&stopped, 590)), []);

    let finding = expect_finding(&later(&stopped, 600), FindingCode::InactiveMember);
    assert_contains(&finding.statement.to_string(), "SYSTEM DROP REPLICA");
}
