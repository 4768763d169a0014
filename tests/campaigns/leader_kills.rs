//! Kills the leader of an ensemble during a requeue and during an undo, while a producer and a
//! consumer of kazoo work on the queue. Their logs and the rest of the queue are the truth.

use std::collections::BTreeSet;

use harness::console::CLUSTER;
use harness::ensemble::Ensemble;
use harness::job::{job_deletion, job_request};
use harness::queue_fixture::{create_items, item_values, wait_for_depth};
use harness::wait::env_count;
use harness::zookeeper::{self, Options, PERSISTENT};
use harness::{Console, Peer, eventually};
use serde::Deserialize;
use serde_json::json;
use zookeeper_client::Client;
use zooscope_protocol::action::job::{
    JobAction, JobPlan, JobRequest, JobState, SelectedJob, Selection,
};
use zooscope_protocol::{DeadLetterOrigin, RefusalCode};

use crate::crashes::{RECOVERY_TIMEOUT, arm, wait_for_failpoint};

const REQUEUED: usize = 300;
const RESTORED: usize = 2_500;
/// The moments of a transaction at which the leader dies. A short run has only the first.
const FAILPOINTS: [&str; 5] = ["read_again", "in_flight", "intent", "kept", "committed"];

struct Campaign {
    ensemble: Ensemble,
    console: Console,
    client: Client,
    kazoo: Peer,
}

/// What the producer and the consumer have done, each in its order.
#[derive(Debug, Deserialize)]
struct TrafficLog {
    added: Vec<String>,
    /// The items whose connection was lost during the put.
    unsure: BTreeSet<String>,
    /// The items whose put has met an existing name.
    blocked: Vec<String>,
    consumed: Vec<String>,
    errors: Vec<String>,
}

#[tokio::test]
async fn leader_kill_during_job_keeps_items_and_order() {
    let mut campaign = Campaign::start().await;

    for round in 0..env_count("ZOOSCOPE_LEADER_ROUNDS", 1) {
        campaign.requeue(round).await;
        campaign.undo(round).await;
    }
}

impl Campaign {
    async fn start() -> Self {
        let options = Options {
            heap_mib: Ensemble::options().heap_mib,
            ..zookeeper::long_session_options()
        };
        let ensemble = Ensemble::start(options).await;
        let connect = ensemble.connect();

        let config =
            format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nadmin = 'off'");
        let (console, client, kazoo) = tokio::join!(
            Console::start_configured(&config),
            zookeeper::long_session_client(&connect),
            Peer::kazoo(&connect),
        );
        console.wait_until_live(RECOVERY_TIMEOUT).await;

        Self {
            ensemble,
            console,
            client,
            kazoo,
        }
    }

    async fn requeue(&mut self, round: u32) {
        let queue = format!("/requeue/q{round}");
        let letters = format!("{queue}{}", DeadLetterOrigin::DIRECTORY_SUFFIX);
        self.fill(&queue, REQUEUED).await;
        self.run(&job_request(JobAction::DeadLetter {}, &queue, None))
            .await;
        wait_for_depth(&self.console, &letters, REQUEUED).await;

        let replay = job_request(JobAction::Replay {}, &letters, None);
        self.interrupt(&replay, &queue, round).await;
        self.check(&queue, REQUEUED).await;
    }

    async fn undo(&mut self, round: u32) {
        let queue = format!("/undo/q{round}");
        self.fill(&queue, RESTORED).await;

        // The directory of the claims stays, so that the consumer can work during the undo.
        let entries = format!("{queue}/entries");
        let deletion = job_deletion(self.console.wait_for_target(&entries).await);
        let job = self.run(&deletion).await;

        let select = Selection::Job(SelectedJob::new(job));
        let undo = JobRequest::new(JobAction::Restore {}, select);
        self.interrupt(&undo, &queue, round).await;

        let rest = self.check(&queue, RESTORED).await;
        let is_new = |item: &String| item.starts_with("new");
        assert!(rest.is_sorted_by_key(is_new), "a new item is ahead");
    }

    async fn fill(&self, queue: &str, count: usize) {
        let claims = format!("{queue}/taken");
        self.client.mkdir(&claims, &PERSISTENT).await.unwrap();
        create_items(&self.client, &format!("{queue}/entries"), "old", count).await;
        wait_for_depth(&self.console, queue, count).await;
    }

    /// Runs a job without faults, and returns its digest.
    async fn run(&self, request: &JobRequest) -> String {
        let plan = self.console.plan_job(request).await.unwrap();
        let ended = self.console.run_job(&plan, RECOVERY_TIMEOUT).await;

        assert_eq!((ended.state, ended.done), (JobState::Done, plan.work.count));
        plan.digest
    }

    /// Starts the clients and a job, and kills the leader during one of the job's transactions. If
    /// the job stops because of that, a second one does the rest.
    async fn interrupt(&mut self, request: &JobRequest, queue: &str, round: u32) {
        let point = FAILPOINTS[round as usize % FAILPOINTS.len()];
        let transaction = 2 + round % 2;
        eprintln!("{queue}: the leader dies at {point} of transaction {transaction}");

        let start = json!({"do": "start_traffic", "path": queue});
        self.kazoo.command(start).await;
        let leader = self.ensemble.leader().await;
        let plan = self.console.plan_job(request).await.unwrap();

        arm(&self.console, point, transaction);
        let (ended, ()) = tokio::join!(self.console.run_job(&plan, 2 * RECOVERY_TIMEOUT), async {
            wait_for_failpoint(&self.console, point, round).await;
            self.ensemble.kill(leader);
            self.console.disarm_failpoint();
        });

        if ended.state == JobState::Done {
            assert_eq!(ended.done, plan.work.count, "{:?}", ended.results.last());
        } else {
            eprintln!("{queue}: the job has stopped: {:?}", ended.stop_reason);
            if let Some(plan) = self.plan_rest(request).await {
                let ended = self.console.run_job(&plan, RECOVERY_TIMEOUT).await;
                assert_eq!((ended.state, ended.done), (JobState::Done, plan.work.count));
            }
        }

        self.ensemble.restart(leader).await;
        self.ensemble.followers().await;
    }

    /// Returns `None` if the stopped job has left nothing to do.
    async fn plan_rest(&self, request: &JobRequest) -> Option<JobPlan> {
        let plan = async || match self.console.plan_job(request).await {
            Ok(plan) => Ok(Some(plan)),
            Err(problem) if problem.code == RefusalCode::NothingToRestore => Ok(None),
            Err(problem) => Err(problem),
        };
        eventually("the rest can be planned", RECOVERY_TIMEOUT, plan).await
    }

    /// Stops the clients, and asserts that each item was consumed or is still in the queue: once,
    /// and in its order. Returns the items that are left.
    async fn check(&self, queue: &str, old_count: usize) -> Vec<String> {
        let stop = json!({"do": "stop_traffic", "path": queue});
        let log: TrafficLog = serde_json::from_value(self.kazoo.command(stop).await).unwrap();
        assert_eq!((log.errors, log.blocked), (vec![], vec![]));
        assert!(!log.added.is_empty() && !log.consumed.is_empty());

        let rest = item_values(&self.client, &format!("{queue}/entries")).await;
        let all = log.consumed.iter().chain(&rest).cloned();
        let (old, mut new): (Vec<_>, Vec<_>) = all.partition(|item| item.starts_with("old"));

        let expected = (0..old_count).map(|number| format!("old {number}"));
        assert_eq!(old, Vec::from_iter(expected), "{queue}");
        assert_eq!(BTreeSet::from_iter(&new).len(), new.len(), "{new:?}");
        new.retain(|item| !log.unsure.contains(item));
        assert_eq!(new, log.added, "{queue}");
        rest
    }
}
