//! Tests that replaying the recording of each application gives the same verdicts as its live run.

use std::collections::{BTreeMap, BTreeSet};

use harness::print_line;
use serde_json::Value;
use zooscope_model::views::{self, Query as _};
use zooscope_model::{Input, Revision, Thresholds, Tree, check_change};
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::action::Warning;
use zooscope_protocol::stream::view::{ApplicationDetail, ApplicationQuery, ApplicationsQuery};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::tree::queue::QueueSort;
use zooscope_protocol::{Finding, FindingCode, SessionId, Severity, Timestamp, ZnodePath, Zxid};

use crate::recording::{Recording, Trial, live_revision};
use crate::score::{Answer, Score};

fn applications(revision: &Revision) -> Vec<ApplicationDetail> {
    let list = ApplicationsQuery {
        text: "",
        limit: 100,
    }
    .answer(revision, &Unrestricted);
    let details = list
        .items
        .iter()
        .map(|application| ApplicationQuery(&application.key).answer(revision, &Unrestricted));
    details.map(Option::unwrap).collect()
}

fn problems(revision: &Revision) -> Vec<Finding> {
    views::causes(revision)
        .into_iter()
        .map(|cause| cause.finding)
        .collect()
}

/// Returns the revision of a console with default thresholds that has watched only this unchanging
/// tree for `seconds`.
fn watched(tree: Tree, since: i64, seconds: i64) -> Revision {
    let first = live_revision(tree, Timestamp(since), Thresholds::default());
    let times = [since, since + seconds * 1_000].map(Timestamp);
    times.into_iter().fold(first, |revision, time| {
        revision.tick(time).unwrap_or(revision)
    })
}

fn at_end_of(recording: &Recording, trial: &Trial) -> Revision {
    watched(recording.tree_after(trial), trial.to, 1)
}

/// Copies the znodes below `from` to below `to`. `session_offset` keeps the sessions of different
/// servers apart.
fn copy(source: &Tree, from: &ZnodePath, target: &mut Tree, to: &ZnodePath, session_offset: i64) {
    for (path, znode) in source.subtree(from).skip(1) {
        let mut names = path.segments().skip(from.depth());
        let moved = names
            .try_fold(to.clone(), |parent, name| parent.child(name))
            .unwrap();

        let mut record = znode.record();
        if record.stat.owner().is_some() {
            record.stat.ephemeral_owner += session_offset;
        }
        target.put_with_ancestors(&moved, record);
    }
}

/// Returns what the console shows in this revision. The applications are included only at the end
/// of a trial, where they are scored.
fn answer(recording: &Recording, revision: &Revision) -> Answer {
    let at = revision.at.0;
    let is_end = recording.trials.iter().any(|trial| trial.to == at);

    Answer {
        at,
        problems: problems(revision),
        applications: if is_end {
            applications(revision)
        } else {
            Vec::new()
        },
    }
}

/// Scores and prints the answers that `answers_to` gives for each recording.
fn scores(answers_to: impl Fn(&Recording) -> Vec<Answer>) -> Vec<(String, Score)> {
    let score = |recording: Recording| {
        let score = Score::of(&recording, &answers_to(&recording));
        (recording.name, score)
    };
    let scores: Vec<_> = Recording::all().into_iter().map(score).collect();

    let lines: Vec<String> = scores.iter().map(|(_, score)| score.to_string()).collect();
    print_line(&lines.join("\n"));
    scores
}

/// Asserts that there is no false alarm, and that exactly these trials are missed, each as
/// `recording: trial`.
fn assert_misses(scores: &[(String, Score)], expected: &[&str]) {
    let mut missed = Vec::new();
    for (name, score) in scores {
        let mut false_alarms = score.false_alarms.clone();
        for miss in &score.missed_faults {
            let (trial, _) = miss.split_once(": ").unwrap();
            missed.push(format!("{name}: {trial}"));

            // A stuck lock may be reported as "held for long, or an election". That is weaker than
            // the expected problem, but it is not a false alarm.
            let doubt = format!("{trial}: {}:", FindingCode::HeldLongOrElection);
            false_alarms.retain(|alarm| !alarm.starts_with(&doubt));
        }
        assert!(false_alarms.is_empty(), "{score}");
    }

    let mut expected = expected.to_vec();
    expected.sort_unstable();
    missed.sort_unstable();
    assert_eq!(missed, expected);
}

#[test]
fn recordings_have_a_perfect_score() {
    let scores = scores(|recording| {
        let mut answers = Vec::new();
        recording.replay(|revision| answers.push(answer(recording, revision)));
        answers
    });

    assert!(scores.iter().all(|(_, score)| score.is_perfect()));
}

/// Each trial gets a console of its own, which starts when the fault is already there.
#[test]
fn late_console_finds_the_faults_that_go_on() {
    /// How long each console watches its fault. A run waits at least 30 seconds after it has caused
    /// a fault.
    const WATCHED_MS: i64 = 25_000;
    const MISSED: &[&str] = &[
        // The console has seen fewer than ten terms of leadership.
        "hdfs: lock deleted again and again",
        // ZooKeeper has removed the containers of the earlier holds, so the problem stays a mere
        // warning.
        "spring-integration: stuck lock",
    ];

    let scores = scores(|recording| {
        let mut answers = Vec::new();
        for trial in &recording.trials {
            let start = trial.from.max(trial.to - WATCHED_MS);
            recording.replay_period(start..=trial.to, |revision| {
                answers.push(answer(recording, revision));
            });
        }
        answers
    });

    assert_misses(&scores, MISSED);
}

/// Each answer comes from a new console that has only scanned the tree, as `zooscope problems` does
/// when it connects directly to ZooKeeper. It can find a fault only if the timestamps in the tree
/// show how long the fault has lasted.
#[test]
fn first_look_finds_the_faults_that_the_tree_dates() {
    const MISSED: &[&str] = &[
        // These faults are deletions, and no later write shows how long ago they happened.
        "accumulo: all managers killed",
        "dubbo: no provider, register-mode all",
        "dubbo: no provider, register-mode instance",
        "hbase: all masters killed",
        "patroni: the only replica lags too far",
        "solr: only replica killed",
        // Each later write replaces the one before it, so the tree has no write that is old enough
        // to date the fault.
        "elasticjob: shard of a dead instance",
        "storm: no Nimbus left",
        // The console's clock may be ahead, so it must see for itself that the controller has
        // stopped writing.
        "kafka-migration: controller killed",
        // The tree shows only the last attempt or term.
        "hdfs: fencing fails",
        "hdfs: lock deleted again and again",
        "patroni: the replica cannot start",
        // The two leaders keep replacing each other's znodes.
        "flink: leader's latch deleted",
        // ZooKeeper has removed the containers of the earlier holds, so the problem stays a mere
        // warning.
        "spring-integration: stuck lock",
    ];

    let scores = scores(|recording| {
        let mut answers = Vec::new();
        let mut last_tree = Tree::default();
        recording.replay(|watching| {
            let is_end = |trial: &Trial| trial.to == watching.at.0;
            if watching.tree.is_same(&last_tree) && !recording.trials.iter().any(is_end) {
                return;
            }

            last_tree = watching.tree.clone();
            let first = live_revision(last_tree.clone(), watching.at, recording.thresholds());
            answers.push(answer(recording, &first));
        });
        answers
    });

    assert_misses(&scores, MISSED);
}

#[test]
fn each_script_has_a_recording() {
    let scripts = std::fs::read_dir(Recording::folder().with_file_name("runs")).unwrap();
    let scripts = scripts.filter_map(|entry| {
        Some(
            entry
                .ok()?
                .file_name()
                .to_str()?
                .strip_suffix(".py")?
                .to_owned(),
        )
    });
    let mut scripts: Vec<String> = scripts.filter(|name| name != "lab").collect();
    scripts.sort();

    let mut recordings: Vec<String> = Recording::all()
        .into_iter()
        .map(|recording| recording.name)
        .collect();
    recordings.sort();
    assert_eq!(scripts, recordings);
}

#[test]
fn healthy_applications_side_by_side_have_one_row_each() {
    let top = ZnodePath::root();
    let mut all = Tree::default();
    let mut roots = Vec::new();
    let mut newest = 0;

    // Nothing in the tree tells two clusters of YARN apart.
    let recordings = Recording::all()
        .into_iter()
        .filter(|recording| recording.name != "yarn-curator");
    for (number, recording) in (1..).zip(recordings) {
        let idle = &recording.trials[0];
        let root = top.child(&recording.name).unwrap();
        copy(
            &recording.tree_after(idle),
            &top,
            &mut all,
            &root,
            number << 16,
        );

        roots.push(root);
        newest = newest.max(idle.to);
    }

    let revision = watched(all, newest, 3_600);
    assert_eq!(problems(&revision), []);

    let applications = applications(&revision);
    let titles_below = |root: &ZnodePath| {
        let below = applications
            .iter()
            .filter(|detail| detail.application.root.is_within(root));
        below
            .map(|detail| detail.application.title())
            .collect::<Vec<_>>()
            .join(" and ")
    };
    let rows: Vec<String> = roots.iter().map(titles_below).collect();
    assert_eq!(
        rows,
        [
            "Accumulo",
            "BookKeeper",
            "ClickHouse",
            "/curator-ttl",
            "Dubbo",
            "ElasticJob",
            "Flink",
            "/go-locks",
            "HBase",
            "Hadoop",
            "Helix",
            "Kafka",
            "Kafka",
            "Patroni",
            "BookKeeper and Pulsar",
            "ShedLock",
            "Solr",
            "Spring Cloud",
            "/spring-integration",
            "Storm",
            "Vault",
            "Vitess",
            "YARN",
        ]
    );
}

#[test]
fn stopped_applications_are_protected_at_any_root() {
    let top = ZnodePath::root();

    for recording in Recording::all() {
        let protected = |trial| {
            let details = applications(&at_end_of(&recording, trial)).into_iter();
            let protected = details.filter(|detail| detail.protection.is_some());
            protected
                .map(|detail| detail.application)
                .collect::<Vec<_>>()
        };

        let stopped = recording.trials.last().unwrap();
        let tree = recording.tree_after(stopped);
        for application in protected(&recording.trials[0]) {
            for root in [top.clone(), ZnodePath::parse("/team/blue").unwrap()] {
                let mut moved = Tree::default();
                copy(&tree, &application.root, &mut moved, &root, 0);

                let revision = watched(moved, stopped.to, 1);
                let leaves = revision
                    .tree
                    .walk()
                    .filter(|(path, znode)| znode.child_count() == 0 && !path.is_root());

                // The table in this directory of ClickHouse was dropped.
                for (path, _) in leaves.filter(|(path, _)| !path.as_str().ends_with("/tables/01")) {
                    let warnings = check_change(&revision, &path).unwrap();
                    assert!(
                        matches!(
                            warnings[..],
                            [Warning::Protection { .. } | Warning::BesideApplication { .. }]
                        ),
                        "{}: {path}",
                        recording.name
                    );
                }
            }
        }
    }
}

#[test]
fn missing_leader_is_reported_until_one_is_elected() {
    for (name, end) in [
        ("elasticjob", "/leader/election/instance"),
        ("flink", "/connection_info"),
        ("kafka", "/controller"),
        ("patroni", "/orders/leader"),
        ("pulsar", "/loadbalance/leader"),
    ] {
        let recording = Recording::named(name);
        let idle = &recording.trials[0];
        let healthy = recording.tree_after(idle);

        let mut broken = healthy.clone();
        for (path, _) in healthy
            .walk()
            .filter(|(path, _)| path.as_str().ends_with(end))
        {
            broken.remove(&path);
        }
        assert_eq!(
            problems(&watched(broken.clone(), idle.to, 20)),
            [],
            "{name} still elects"
        );

        let broken = watched(broken, idle.to, 60);
        let [problem] = problems(&broken).try_into().unwrap();
        assert_eq!(
            (problem.code(), problem.severity),
            (FindingCode::NoLeader, Severity::Critical)
        );

        let application = applications(&broken)
            .into_iter()
            .find(|detail| detail.application.problems == 1);
        assert_eq!(application.unwrap().application.leader, None, "{name}");

        let repaired = broken.next(healthy, broken.info.clone(), broken.at);
        assert_eq!(problems(&repaired.tick(broken.at).unwrap()), [], "{name}");
    }
}

/// Ends all sessions at once. Returns the next revision, and the znodes that they owned.
fn without_sessions(revision: &Revision) -> (Revision, Vec<(ZnodePath, Zxid)>) {
    let owned = revision
        .tree
        .walk()
        .filter(|(_, it)| it.stat().owner().is_some());
    let owned: Vec<_> = owned.map(|(path, it)| (path, it.stat().czxid)).collect();

    let mut tree = revision.tree.clone();
    for (path, _) in &owned {
        tree.remove(path);
    }
    let next = revision.next(tree, revision.info.clone(), revision.at);
    (next, owned)
}

fn a_minute_later(revision: Revision) -> Revision {
    let times = [0, 60_000].map(|ms| Timestamp(revision.at.0 + ms));
    times.into_iter().fold(revision, |revision, time| {
        revision.tick(time).unwrap_or(revision)
    })
}

#[test]
fn crash_of_all_processes_is_one_problem_and_a_stop_none() {
    let mut crashes = Vec::new();

    for recording in Recording::all() {
        let running = at_end_of(&recording, &recording.trials[0]);
        let (stopped, znodes) = without_sessions(&running);
        let crashed = a_minute_later(stopped.apply(Input::Expiries(znodes), stopped.at));

        let is_crash = |finding: &Finding| finding.code() == FindingCode::LeaderExpired;
        assert!(!problems(&a_minute_later(stopped)).iter().any(is_crash));

        for problem in problems(&crashed).into_iter().filter(is_crash) {
            assert!(!running.fault_persists(&problem), "{problem:?}");
            crashes.push(format!("{}: {}", recording.name, problem.about));
        }
    }

    assert_eq!(
        crashes,
        [
            "curator-ttl: /app/latch",
            "go-locks: /scheduler/leader",
            "hbase: /wide-store/master",
            "kafka-migration: /prod/events/controller",
            "kafka: /prod/events/controller",
            "solr: /prod/search/overseer_elect/election",
            "spring-integration: /spring-integration/leader/poller",
            "storm: /streams/leader-lock",
            "vault: /vault/core/_lock",
        ]
    );
}

#[test]
fn faults_persist_through_a_restart_and_a_stop() {
    const LOST: &[&str] = &[
        // The stop frees the lock.
        "go-locks: held_long, stop",
        "spring-integration: held_long, stop",
        "vitess: held_long, stop",
        // These faults are repeated attempts. A stop ends them, and after a restart their incidents
        // stay open until the console can have seen them again.
        "hdfs: failed_takeover, stop",
        "hdfs: leader_flapping, restart",
        "hdfs: leader_flapping, stop",
        "patroni: failed_member, restart",
        // Brokers in KRaft mode have no ephemeral znodes, so the tree then looks like that of a
        // finished migration.
        "kafka-migration: no_leader, stop",
        "kafka-migration: part_without_leader, stop",
        "kafka-migration: second_leader, stop",
    ];

    let mut lost = BTreeSet::new();

    for recording in Recording::all() {
        recording.replay(|revision| {
            let mut trials = recording.trials.iter();
            let trial = trials.find(|trial| trial.to == revision.at.0);
            let Some(trial) = trial.filter(|trial| trial.problem.is_some()) else {
                return;
            };

            let restarted = watched(revision.tree.clone(), trial.to, 1);
            let stopped = a_minute_later(without_sessions(revision).0);
            let healthy = at_end_of(&recording, &recording.trials[0]);

            for problem in problems(revision) {
                assert!(!healthy.fault_persists(&problem), "{problem:?}");

                for (event, later) in [("restart", &restarted), ("stop", &stopped)] {
                    let is_reported = problems(later).iter().any(|it| it.about == problem.about);
                    if !is_reported && !later.fault_persists(&problem) {
                        lost.insert(format!("{}: {}, {event}", recording.name, problem.code()));
                    }
                }
            }
        });
    }

    assert_eq!(lost, LOST.iter().map(ToString::to_string).collect());
}

#[test]
fn standby_that_cannot_fence_is_no_leader() {
    let recording = Recording::named("hdfs");
    let trial = recording.trial("fencing fails");

    // Collect the key and the code of the problem in each second. One entry must remain without the
    // repetitions, which shows that it stays the same problem.
    let mut keys = Vec::new();
    recording.replay(|revision| {
        if !(trial.from..=trial.to).contains(&revision.at.0) {
            return;
        }

        let [detail] = applications(revision).try_into().unwrap();
        let leader = detail.application.leader.map(|leader| leader.label());
        assert!(leader.is_none_or(|name| name.contains(trial.names.as_ref().unwrap())));

        let causes = views::causes(revision);
        assert!(
            causes.len() == 1 || keys.is_empty(),
            "the problem stays open"
        );
        keys.extend(
            causes
                .iter()
                .map(|cause| (cause.key(), cause.finding.code())),
        );
    });

    keys.dedup();
    let [(_, code)] = keys.try_into().unwrap();
    assert_eq!(code, FindingCode::FailedTakeover);
}

#[test]
fn names_have_no_json_and_no_build_information() {
    for recording in Recording::all() {
        let revision = at_end_of(&recording, &recording.trials[0]);

        for detail in applications(&revision) {
            let locks = detail
                .elections
                .iter()
                .chain(&detail.groups)
                .chain(&detail.locks);
            let members = locks.flat_map(|lock| lock.holders.iter().chain(&lock.waiters));
            let names = members.filter_map(|member| member.identity.as_ref());

            for name in names.chain(
                detail
                    .members
                    .iter()
                    .filter_map(|process| process.name.as_ref()),
            ) {
                let is_raw = ["{", "\"", "\\u", "git://", "%3A"]
                    .iter()
                    .any(|mark| name.contains(mark));
                assert!(!is_raw, "{}: {name}", recording.name);
            }
        }
    }
}

/// The name that each view gives a session, with the title of the view.
fn session_names(revision: &Revision) -> Vec<(SessionId, Option<String>, String)> {
    let mut names = Vec::new();
    for path in views::lock_paths(revision, "", LockSort::Path) {
        let lock = views::lock(revision, &path, 100).unwrap();
        for member in lock.holders.into_iter().chain(lock.waiters) {
            names.extend(
                member
                    .session
                    .map(|id| (id, member.identity, path.to_string())),
            );
        }
    }

    for cause in views::causes(revision) {
        let blockers = cause.blockers.into_iter().map(|blocker| blocker.client);
        for client in blockers.chain(cause.clients) {
            let title = cause.finding.code().to_string();
            names.extend(client.session.map(|id| (id, client.name, title)));
        }
    }

    for detail in applications(revision) {
        for process in detail.members.into_iter().chain(detail.application.leader) {
            names.extend(
                process
                    .session
                    .map(|id| (id, process.name, "processes".to_owned())),
            );
        }
    }

    let sessions = views::sessions(revision, "", 1_000).rows.into_iter();
    names.extend(sessions.map(|row| (row.session, row.identity, "sessions".to_owned())));
    names
}

/// The sessions and names of the clients in the evidence of a finding.
fn clients_in(json: &Value) -> Vec<(SessionId, Option<String>)> {
    match json {
        Value::Object(client) if client.contains_key("name_sources") => {
            let session = client["session"].as_str().map(|id| id.parse().unwrap());
            let name = client["name"]["text"].as_str().map(str::to_owned);
            Vec::from_iter(session.map(|session| (session, name)))
        }
        Value::Object(fields) => fields.values().flat_map(clients_in).collect(),
        Value::Array(items) => items.iter().flat_map(clients_in).collect(),
        _ => Vec::new(),
    }
}

#[test]
fn locks_problems_and_processes_name_each_session_alike() {
    let mut conflicts = BTreeSet::new();
    let mut named_in_findings = 0;

    for recording in Recording::all() {
        recording.replay(|revision| {
            if !recording
                .trials
                .iter()
                .any(|trial| trial.to == revision.at.0)
            {
                return;
            }

            let mut names = session_names(revision);
            for finding in views::all_findings(revision) {
                let json = serde_json::to_value(finding.statement.fact()).unwrap();
                for (session, name) in clients_in(&json) {
                    named_in_findings += usize::from(name.is_some());
                    names.push((session, name, finding.statement.to_string()));
                }
            }

            let mut first = BTreeMap::new();
            for (session, name, view) in &names {
                let (known, known_view) = *first.entry(session).or_insert((name, view));
                if known != name {
                    conflicts.insert(format!(
                        "{}: {known:?} in {known_view}, {name:?} in {view}",
                        recording.name
                    ));
                }
            }
        });
    }

    assert!(named_in_findings > 0);
    assert!(conflicts.is_empty(), "{conflicts:#?}");
}

#[test]
fn keys_that_a_recording_leaves_out_are_masked() {
    for name in ["yarn", "vault"] {
        let recording = Recording::named(name);
        let revision = at_end_of(&recording, recording.trial("busy"));
        let is_masked = |path: &ZnodePath| {
            revision
                .application_secrets()
                .any(|pattern| pattern.covers(path))
        };

        let is_key = |path: &ZnodePath| {
            let name = path.name();
            [
                "_keyring",
                "_master",
                "caPrivateKey",
                "AMRMTokenSecretManagerRoot",
            ]
            .contains(&name)
                || name.starts_with("DelegationKey_")
        };
        let (keys, others): (Vec<_>, Vec<_>) =
            revision.tree.walk().map(|(path, _)| path).partition(is_key);

        assert!(!keys.is_empty() && keys.iter().all(is_masked), "{keys:?}");
        assert!(!others.iter().all(is_masked));
    }
}

#[test]
fn backlogs_are_queues_with_their_items() {
    for name in ["bookkeeper", "hbase", "helix", "kafka"] {
        let recording = Recording::named(name);
        let mut trials = recording.trials.iter();
        let trial = trials
            .find(|trial| trial.problem.as_deref() == Some("backlog"))
            .unwrap();
        let revision = at_end_of(&recording, trial);

        let [path] = views::queue_paths(&revision, "", QueueSort::Path)
            .try_into()
            .unwrap();
        let queue = views::queue(&revision, &path).unwrap();
        let items = views::items(&revision, &path, 0, 100).unwrap();
        assert!(queue.protection.is_some() && queue.depth > 0, "{name}");
        assert_eq!(
            (items.len(), Some(items[0].created)),
            (queue.depth as usize, queue.oldest),
            "{name}"
        );

        let rest = views::items_after(&revision, &path, Some(&items[0].name), 100).unwrap();
        assert_eq!(rest, items[1..], "{name}");
    }
}
