//! Two standalone masters of Spark hold their election in a directory whose name does not hint at
//! one.

use std::time::Duration;

use harness::lock_fixture::release_action;
use harness::queue_fixture::refusal_code;
use harness::requirements::{installed, require_file};
use harness::service::Service;
use harness::{Fixture, eventually};
use zooscope_protocol::RefusalCode;

const DIRECTORY: &str = "/analytics";
const ELECTION: &str = "/analytics/leader_election";

/// A master logs this when it starts to lead.
const ALIVE: &str = "New state: ALIVE";

/// A master takes long to start on a busy machine, and a standby waits for the session of the old
/// leader to expire.
const MASTER_TIMEOUT: Duration = Duration::from_secs(90);

fn start_master(fixture: &Fixture) -> Service {
    let jars = installed("spark/lib");
    require_file(&jars);

    let command_line = format!(
        "env SPARK_LOCAL_IP=127.0.0.1 java -Xmx256m -XX:TieredStopAtLevel=1 -cp {}/* -Dspark.master.rest.enabled=false \
         -Dspark.deploy.recoveryMode=ZOOKEEPER -Dspark.deploy.zookeeper.url={} -Dspark.deploy.zookeeper.dir={DIRECTORY} \
         org.apache.spark.deploy.master.Master --host 127.0.0.1 --port 0 --webui-port 0",
        jars.display(),
        fixture.zookeeper.connect(),
    );
    Service::start(&command_line, &[])
}

async fn wait_until_alive(master: &Service) {
    eventually("the master leads", MASTER_TIMEOUT, async || {
        let log = master.log();
        log.contains(ALIVE).then_some(()).ok_or(log)
    })
    .await;
}

#[tokio::test]
async fn leading_master_cannot_be_released() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;

    let first = start_master(&fixture);
    wait_until_alive(&first).await;
    let leader = console.wait_for_holder(ELECTION).await;

    let second = start_master(&fixture);
    let lock = eventually("the standby waits", MASTER_TIMEOUT, async || {
        let lock = console.lock(ELECTION).await.map(|body| body.lock);
        lock.filter(|lock| lock.waiter_count == 1)
            .ok_or_else(|| second.log())
    })
    .await;
    assert_eq!(lock.holders[0].path, leader.path);
    assert_eq!(lock.application.as_deref(), Some("Spark"));

    let refusal = refusal_code(console, &release_action(&leader)).await;
    assert_eq!(refusal, RefusalCode::NotAllowed);
    assert!(!second.log().contains(ALIVE));

    // Stop the old master, as the console advises. That leaves exactly one leader.
    drop(first);
    wait_until_alive(&second).await;
    let standby = &lock.waiters[0];
    console
        .wait_for_lock(
            ELECTION,
            |lock| matches!(lock.holders.as_slice(), [holder] if holder.path == standby.path),
        )
        .await;
}
