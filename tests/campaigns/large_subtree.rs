//! Deletes and restores a subtree of `ZOOSCOPE_SUBTREE` znodes.

use std::cell::Cell;
use std::time::{Duration, Instant};

use harness::job::{job_deletion, restore_job};
use harness::scale::Quantiles;
use harness::scale::memory::wait_for_znodes;
use harness::tree::read_tree;
use harness::wait::env_count;
use harness::zookeeper::{self};
use harness::{Fixture, print_line};
use zooscope_protocol::action::job::JobState;

const JOB_TIMEOUT: Duration = Duration::from_secs(1_200);

#[tokio::test]
async fn large_subtree_is_deleted_and_restored() {
    let znodes = env_count("ZOOSCOPE_SUBTREE", 20_000) as usize;

    let fixture = Fixture::start_with(zookeeper::long_session_options(), "").await;
    let console = &fixture.console;
    let client = zookeeper::long_session_client(&fixture.zookeeper.connect()).await;
    let all = console.cluster_info().await.info.znodes + znodes as u64;
    zookeeper::create_children(&client, "/huge", "n", znodes - 1, b"data").await;
    wait_for_znodes(console, all, JOB_TIMEOUT).await;

    let before = read_tree(&client, "/huge").await;
    let request = job_deletion(console.wait_for_target("/huge").await);

    // Unlike elapsed time, the console's processor time stands still while other processes have the
    // cores.
    let cpu_time = || console.cpu_time().expect("the console is running");
    let is_planned = Cell::new(false);
    let planning = async {
        let start = cpu_time();
        let plan = console.plan_job(&request).await.unwrap();
        is_planned.set(true);
        (plan, cpu_time() - start)
    };

    let other_requests = async {
        let mut latencies = Vec::new();
        while !is_planned.get() {
            let start = cpu_time();
            console.children("/").await;
            latencies.push(cpu_time() - start);
        }
        Quantiles::of(latencies)
    };
    let ((plan, planned), latencies) = tokio::join!(planning, other_requests);
    let start = Instant::now();
    let ended = console.run_job(&plan, JOB_TIMEOUT).await;
    let deleted = start.elapsed();

    assert_eq!(
        (ended.state, ended.done as usize),
        (JobState::Done, znodes),
        "{:?}",
        ended.stop_reason
    );
    assert_eq!(client.check_stat("/huge").await.unwrap(), None);

    restore_job(console, &plan.digest).await;
    let restored = start.elapsed() - deleted;
    assert!(
        read_tree(&client, "/huge").await == before,
        "all data is restored"
    );

    let [median, longest] = [50.0, 100.0].map(|percent| latencies.percentile(percent));
    print_line(&format!(
        "{znodes} znodes: deleted in {deleted:?}, restored in {restored:?}; \
         processor time: {planned:?} for the plan, and during each other request p50 {median:?}, worst {longest:?}"
    ));

    // If planning blocked other requests, one of them would take about as long as the whole plan.
    assert!(
        longest < planned / 2 + Duration::from_millis(500),
        "{longest:?} of {planned:?}"
    );
}
