//! A leader whose znode has outlived its session. No client can cause that, so the test embeds the
//! server.

use std::time::Duration;

use harness::requirements::{package_file, zookeeper_home};
use harness::service::{Service, unused_port};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, create_sequential};
use harness::{Console, eventually};
use zooscope_protocol::{Action, Finding, FindingCode};

const ELECTION: &str = "/cleaner";
const LATCH: &str = "_c_00000000-0cf9-4763-bb37-1e94d0ab7deb-latch-";
/// JVM flags for a quick start, because Java has to compile the server's source first.
const JAVA_FLAGS: &str =
    "-Xmx128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzookeeper.forceSync=no";

#[tokio::test]
async fn leader_without_a_session_is_found_and_fixed() {
    let port = unused_port();
    let source = std::fs::read_to_string(package_file("peers/ForgetfulServer.java")).unwrap();
    let jars = zookeeper_home().join("lib/*");
    let command = format!(
        "java {JAVA_FLAGS} -Dzookeeper.4lw.commands.whitelist=* -cp {} ForgetfulServer.java {port} {ELECTION} {LATCH}",
        jars.display()
    );
    let server = Service::start(&command, &[("ForgetfulServer.java", &source)]);
    server.wait_for_word("session-forgotten", 0).await;

    let connect = format!("127.0.0.1:{port}");
    let client = zookeeper::client(&connect).await;
    let prefix = format!("{ELECTION}/{}", LATCH.replace("00000000", "11111111"));
    let candidate = create_sequential(&client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await;
    let leader = format!("{ELECTION}/{LATCH}0000000000");
    let _watch = client.get_and_watch_data(&leader).await.unwrap();

    let console = Console::start_live(&connect).await;
    let fix = eventually("a fix is offered", Duration::from_secs(40), async || {
        let fixes = console.lock(ELECTION).await.and_then(|lock| lock.fixes);
        fixes.into_iter().flatten().next().ok_or(())
    })
    .await;

    let findings = console.lock(ELECTION).await.unwrap().lock.findings;
    let codes: Vec<FindingCode> = findings.iter().map(Finding::code).collect();
    assert_eq!(codes, [FindingCode::HolderWithoutSession]);

    console
        .execute_action(&Action::Fix(fix.target.unwrap()))
        .await;
    assert_eq!(
        console.wait_for_holder(ELECTION).await.path.as_str(),
        candidate
    );
}
