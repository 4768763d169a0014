//! Opens the recorded data directories of `zooscope-replay`, and compares them with the logs of
//! their clients.

use std::path::Path;
use std::process::Command;

use serde_json::Value;
use tempfile::TempDir;
use tokio_util::sync::CancellationToken;
use zooscope_host::retention::RetentionClock;
use zooscope_host::tasks::Tasks;
use zooscope_model::views;
use zooscope_protocol::SessionId;
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::cluster::files::Certainty;
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_replay::{DirectoryListing, LoadOptions};

use super::*;
use crate::sums::Scope;
use crate::{Cluster, Options, Services};

struct Fixture {
    cluster: Cluster,
    /// What the clients logged while the directory was recorded, from `truth.json`.
    truth: Value,
    _folder: TempDir,
}

fn open(name: &str, server: &str) -> Fixture {
    open_with(name, server, ReplayResults::Events)
}

fn open_with(name: &str, server: &str, results: ReplayResults) -> Fixture {
    let folder = TempDir::new().unwrap();
    let fixtures = Path::new(env!("CARGO_MANIFEST_DIR")).join("../replay/tests/fixtures");
    let mut tar = Command::new("tar");
    tar.arg("-xzf").arg(fixtures.join(format!("{name}.tar.gz")));
    assert!(tar.arg("-C").arg(folder.path()).status().unwrap().success());

    let top = folder.path().join(name);
    let truth = std::fs::read(top.join("truth.json")).unwrap();
    let listing = DirectoryListing::find(&[top.join(server)]).unwrap();
    let directory = DataDirectory::load(&listing, &LoadOptions::default(), &mut |_, _| {
        ControlFlow::Continue(())
    });
    let files = Files {
        results,
        ..Files::new(Arc::new(directory.unwrap()))
    };

    let clock = Clock::new(Timestamp::default);
    let services = Services {
        recordings: Arc::new(crate::Recordings::new(folder.path(), clock.clone())),
        retention: Arc::new(RetentionClock::open(folder.path(), clock.clone())),
        clock,
        memory: Arc::new(crate::MemoryBudget::new(None)),
        alert_listener: None,
        audit: None,
        session_queries: Arc::default(),
        tasks: Tasks::new(CancellationToken::new()),
        stop: CancellationToken::new(),
    };
    let options = Options {
        data_dir: folder.path().to_owned(),
        ..Options::for_tests()
    };

    // As in `zooscope open`, the final state is opened first, and the full replay then shares
    // znodes with its tree.
    let end = Files {
        from: files.until,
        ..files.clone()
    };
    let end_options = Options {
        data_dir: folder.path().join("end"),
        ..Options::for_tests()
    };
    let end = Cluster::open_files(end_options, &services, end, |_, _| {}).unwrap();
    let files = Files {
        similar: end.mirror().current().tree.clone(),
        ..files
    };

    Fixture {
        cluster: Cluster::open_files(options, &services, files, |_, _| {}).unwrap(),
        truth: serde_json::from_slice(&truth).unwrap(),
        _folder: folder,
    }
}

fn session(text: &str) -> SessionId {
    let id = u64::from_str_radix(text.trim_start_matches("0x"), 16).unwrap();
    SessionId(id.cast_signed())
}

fn logged_end(hold: &Value) -> Option<ContenderEnd> {
    Some(match hold["end"].as_str()? {
        "released" => ContenderEnd::Released,
        "closed" => ContenderEnd::SessionClosed,
        "expired" => ContenderEnd::Expired,
        other => ContenderEnd::DeletedBy(session(other.strip_prefix("deleted by ").unwrap())),
    })
}

/// Checks one hold that a client has logged: in the middle of the hold, that client holds the lock,
/// and the lock's timeline shows the hold with the logged end.
async fn assert_hold(cluster: &Cluster, hold: &Value) {
    let lock = ZnodePath::parse(hold["lock"].as_str().unwrap()).unwrap();
    let holder = Some(session(hold["session"].as_str().unwrap()));
    let now = cluster.now();
    let middle = hold["until"].as_i64().map_or(now, |until| {
        Timestamp(until.midpoint(hold["from"].as_i64().unwrap()))
    });

    let newest = cluster.mirror().current();
    let revision = cluster
        .recorder()
        .revision_at(middle, &newest)
        .await
        .unwrap();
    let holders = views::lock(&revision, &lock, 10).unwrap().holders;
    assert!(
        holders.iter().any(|member| member.session == holder),
        "{hold}"
    );

    let next = Timestamp(middle.0 + 1);
    let records = cluster
        .recorder()
        .lock_records(lock.clone(), middle, next)
        .await
        .unwrap()
        .unwrap();
    let timeline = records.timeline(100, |revision| {
        let lock = lock.clone();
        move |path| views::lock_member(&revision, &lock, path)
    });
    let mut contenders = timeline.contenders.iter();
    let contender =
        contenders.find(|contender| contender.session == holder && contender.acquired.is_some());
    assert_eq!(
        contender.map(|contender| contender.end),
        Some(logged_end(hold)),
        "{hold}"
    );
}

#[tokio::test]
async fn each_hold_has_its_client_and_its_end() {
    for name in ["incident-3.8", "old-3.4"] {
        let fixture = open(name, "server");
        let holds = fixture.truth["holds"].as_array().unwrap();
        assert!(holds.len() > 10);

        for hold in holds {
            assert_hold(&fixture.cluster, hold).await;
        }

        let deadlocks = views::deadlocks(&fixture.cluster.mirror().current());
        assert_eq!(deadlocks.len(), 1, "{name}");
        assert!(!deadlocks[0].confirmed, "{name} ends soon after it");
    }
}

#[test]
fn fewer_results_leave_the_others_unchanged() {
    use ReplayResults::{Events, Present, Summary};

    let fixtures = [Present, Summary, Events].map(|it| open_with("incident-3.8", "server", it));
    let [present, summary, all] = fixtures.each_ref().map(|fixture| &fixture.cluster);

    let holds = fixtures[0].truth["holds"].as_array().unwrap();
    let locks = |cluster: &Cluster| -> Vec<_> {
        let paths = holds.iter().map(|hold| hold["lock"].as_str().unwrap());
        let newest = cluster.mirror().current();
        paths
            .filter_map(|path| views::lock(&newest, &path.parse().unwrap(), 10))
            .collect()
    };
    assert!(!locks(all).is_empty());
    assert_eq!(locks(present), locks(all));
    assert_eq!(present.now(), all.now());

    let sums = |cluster: &Cluster| {
        let times = (cluster.files().unwrap().recorded_since(), cluster.now());
        let sums = cluster
            .summary()
            .read_sums(times, Scope::Locks, &Unrestricted);
        format!("{:?}", sums.unwrap())
    };
    assert!(sums(all).contains(locks(all)[0].path.as_str()));
    assert_eq!(sums(summary), sums(all));
}

#[tokio::test]
async fn missing_transactions_are_a_gap() {
    let fixture = open("ensemble-3.9", "server-1");
    let recorder = fixture.cluster.recorder();
    let newest = fixture.cluster.mirror().current();
    assert_eq!(newest.info.status, ClusterStatus::Live);

    let gaps = recorder.period().gaps;
    let length = |gap: &&RecordingGap| gap.until.map(|until| gap.since.millis_until(until));
    let gap = gaps.iter().max_by_key(length).unwrap();

    let inside = recorder.revision_at(gap.since, &newest).await.unwrap();
    assert_eq!(inside.info.status, ClusterStatus::Stale);
    assert_ne!(inside.info.files.unwrap().certainty, Certainty::Exact);

    let after = recorder
        .revision_at(gap.until.unwrap(), &newest)
        .await
        .unwrap();
    assert_eq!(after.info.status, ClusterStatus::Live);
}

mod heavy {
    use super::*;

    #[test]
    fn revisions_have_the_whole_tree() {
        for (name, server) in [
            ("incident-3.8", "server"),
            ("ensemble-3.9", "server-1"),
            ("fuzzy-3.9", "server"),
        ] {
            let fixture = open(name, server);
            let files = fixture.cluster.files().unwrap();

            for position in (files.first().0..=files.until().0)
                .rev()
                .step_by(11)
                .map(Position)
            {
                let revision = files.revision(position);
                if revision.info.status != ClusterStatus::Live {
                    assert_ne!(files.directory().certainty(position), Certainty::Exact);
                    continue;
                }

                let state = files.directory().state_at(position);
                assert_eq!(
                    revision.tree.len(),
                    state.versions().count() as u64,
                    "{name} at {position:?}"
                );

                let bytes = state
                    .versions()
                    .map(|(_, version)| u64::from(version.data.length));
                assert_eq!(revision.tree.root().subtree_bytes(), bytes.sum::<u64>());

                let mut data = files.directory().data_reader();
                for (path, version) in state.versions() {
                    let shown = revision.tree.get(&path).map(|shown| shown.record());
                    assert_eq!(
                        shown,
                        Some(to_record(&version, &mut data)),
                        "{path} at {position:?}"
                    );
                }
            }
        }
    }
}
