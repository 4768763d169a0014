//! A tree that does not fit into the console's memory: the mirror stops, and an administrator
//! accepts the suggestion.

use std::time::Duration;

use harness::browser::Browser;
use harness::console::{CLUSTER, run_command};
use harness::history::wait_for_gap_causes;
use harness::proxy::Proxy;
use harness::scale::memory::{read_peak_kib, wait_for_status};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options, create_children};
use harness::{Console, private};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::fact::gap::GapCauseCode;
use zooscope_protocol::history::RecordedPeriod;
use zooscope_protocol::{ClusterStatus, RefusalCode};

use crate::appearance::check_appearance;
use crate::helpers::{CONNECTION_STATE, open_screen};

const MIB: u64 = 1024 * 1024;
/// The memory that a scan may use in addition to that of an idle console.
const ROOM_MIB: u64 = 40;
/// With this many parts, each table takes more than a MiB of the console's memory.
const PARTS_PER_TABLE: usize = 240;
const PART_BYTES: usize = 4_096;
const PATTERN: &str = "/tables/*/parts/**";
const LOCK: &str = "/tables/0/merge";
const ACCEPTED: &str = "/cluster-settings/test/accepted-patterns";
/// This generous timeout only serves to stop a test that hangs.
const SCAN_TIMEOUT: Duration = Duration::from_secs(120);

struct Scene {
    console: Console,
    client: Client,
    limit_mib: u64,
    tables: u64,
}

impl Scene {
    async fn fill(&self) {
        for table in 0..self.tables {
            let parts = format!("/tables/{table}/parts");
            create_children(&self.client, &parts, "p", PARTS_PER_TABLE, &[7; PART_BYTES]).await;
        }
    }

    async fn empty(&self) {
        for table in 0..self.tables {
            let mut writer = self.client.new_multi_writer();
            for part in 0..PARTS_PER_TABLE {
                let path = format!("/tables/{table}/parts/p{part:06}");
                writer.add_delete(&path, None).unwrap();
            }
            writer.commit().await.unwrap();
        }
    }

    /// Waits for a status of the cluster. Also checks that the console has stayed below its memory
    /// limit, and that the other cluster was not affected.
    async fn wait_for(&self, status: ClusterStatus) {
        wait_for_status(&self.console, status, SCAN_TIMEOUT).await;

        let peak_mib = read_peak_kib(self.console.pid()).unwrap() / 1_024;
        assert!(
            peak_mib < self.limit_mib,
            "{peak_mib} of {}",
            self.limit_mib
        );

        let is_live = |clusters: &Value| clusters[1]["status"] == "live";
        self.console.wait_for_json("/clusters", is_live).await;
    }

    /// Tries to accept these patterns, which must be refused. Returns the code of the refusal.
    async fn accept(&self, patterns: &[&str]) -> RefusalCode {
        let body = json!({"patterns": patterns});
        let reply = self.console.post(ACCEPTED, &body).await;
        reply.error_response().code
    }
}

#[tokio::test]
async fn large_tree_stops_until_its_suggestion_is_accepted() {
    let options = Options {
        // The server also keeps its last 500 transactions.
        heap_mib: 1_024,
        ..zookeeper::long_session_options()
    };
    let server = zookeeper::start(options).await;
    let proxy = Proxy::start(&server.connect()).await;
    let top = zookeeper::client(&server.connect()).await;
    for path in [format!("/large{LOCK}"), "/small".to_owned()] {
        zookeeper::put(&top, &path, b"").await;
    }
    let client = top.chroot("/large").unwrap();
    let holder = private::contend(&client, LOCK, &EPHEMERAL_SEQUENTIAL).await;

    // The memory of an idle console depends on the build, so the test measures it first.
    let cluster =
        |name, connect| format!("[[cluster]]\nname = '{name}'\nzookeeper = '{connect}'\n");
    let clusters = cluster(CLUSTER, format!("{}/large", proxy.connect()))
        + &cluster("small", format!("{}/small", server.connect()));
    let mut console = Console::start_configured(&clusters).await;
    let browser = Browser::start().await;
    open_screen(&browser, &console, "overview").await;
    browser.open("about:blank").await;
    let idle_mib = console.resident_kib().unwrap() * 1_024 / MIB;

    // A scan may use three quarters of the limit, so this limit leaves it `ROOM_MIB`.
    let limit_mib = (idle_mib + ROOM_MIB) * 4 / 3;
    let config = format!("[limits]\nmemory_mib = {limit_mib}\n{clusters}");
    console.write_config(&config);
    console.restart().await;

    // The restarted console has not served a browser yet, so it needs less memory than before.
    console.wait_until_live(SCAN_TIMEOUT).await;
    let used_mib = idle_mib.min(console.resident_kib().unwrap() * 1_024 / MIB);
    // At more than a MiB each, the tables take the console above 90 % of its limit. A live mirror
    // stops at 85 %.
    let mut scene = Scene {
        console,
        client,
        limit_mib,
        tables: limit_mib * 9 / 10 - used_mib,
    };
    scene.wait_for(ClusterStatus::Live).await;

    // The tree grows while it is mirrored.
    scene.fill().await;
    scene.wait_for(ClusterStatus::TooLarge).await;
    let unmirrored = scene.console.get("/clusters/test/node?path=/tables").await;
    assert_ne!(
        unmirrored.status, 200,
        "the masks of applications are unknown"
    );

    assert!(unmirrored.text.contains("memory"), "{}", unmirrored.text);
    let ready = reqwest::get(scene.console.url("/readyz")).await.unwrap();
    assert_eq!(
        ready.text().await.unwrap(),
        "ready\ntoo large for the memory limit: test\n"
    );

    let is_reported = |list: &Value| list.to_string().contains("no_live_data");
    scene
        .console
        .wait_for_json("/clusters/test/problems?open=true", is_reported)
        .await;

    let url = scene.console.url("");
    let (_, history) = run_command(&["history", LOCK, "--url", &url, "--cluster", CLUSTER]).await;
    assert!(history.contains("last seen holding"), "{history}");

    scene.empty().await;
    scene.wait_for(ClusterStatus::Live).await;

    // The tree grows while the console is disconnected.
    proxy.cut();
    scene.wait_for(ClusterStatus::Stale).await;
    scene.fill().await;
    proxy.heal();
    scene.wait_for(ClusterStatus::TooLarge).await;

    assert_hidden_znodes_withhold_sizes(&scene, &config).await;
    accept_in_browser(&scene, &browser).await;
    assert_eq!(
        scene.console.wait_for_holder(LOCK).await.path.as_str(),
        holder
    );
    let causes = wait_for_gap_causes(&scene.console).await;
    assert!(!causes.contains(&GapCauseCode::Reconfigured), "{causes:?}");
    assert_eq!(causes.last(), Some(&GapCauseCode::MemoryShort));

    scene.console.restart().await;
    scene.wait_for(ClusterStatus::Live).await;

    // The memory limit also stops the first scan after a start.
    open_screen(&browser, &scene.console, "settings").await;
    browser
        .wait_for_text("[data-testid=accepted-patterns]", PATTERN)
        .await;
    browser.click("mirror-again").await;
    scene.wait_for(ClusterStatus::TooLarge).await;

    let is_memory_short = |period: &RecordedPeriod| {
        let open = period.gaps.iter().find(|gap| gap.until.is_none());
        open.is_some_and(|gap| gap.cause.code() == GapCauseCode::MemoryShort)
    };
    scene
        .console
        .wait_for_json("/clusters/test/history", is_memory_short)
        .await;
    browser.close().await;
}

async fn assert_hidden_znodes_withhold_sizes(scene: &Scene, config: &str) {
    let console = &scene.console;
    let has_state = |state: &'static str| move |answer: &Value| answer["state"] == state;
    console
        .wait_for_json("/clusters/test/oversize", has_state("measured"))
        .await;
    assert_eq!(scene.accept(&["/tables/**"]).await, RefusalCode::Changed);

    console
        .add_rules("[[policy]]\npath = '/tables/1'\ndeny = { admin = ['view'] }\n")
        .await;
    console
        .wait_for_json("/clusters/test/oversize", has_state("withheld"))
        .await;
    assert_eq!(scene.accept(&[PATTERN]).await, RefusalCode::Changed);

    console.reload_config(config);
    console
        .wait_for_json("/clusters/test/oversize", has_state("measured"))
        .await;
}

async fn accept_in_browser(scene: &Scene, browser: &Browser) {
    browser.open(&scene.console.url("/c/test/locks")).await;
    browser
        .wait_for_text("[data-testid=suggestion]", PATTERN)
        .await;
    browser
        .wait_for_text("[data-testid=largest-subtrees]", "/tables")
        .await;
    assert_eq!(
        browser
            .count("[data-testid=suggestion] [data-testid=size-row]")
            .await,
        1
    );
    assert_eq!(browser.count("[data-testid=loses-locks]").await, 0);
    check_appearance(browser, "oversize").await;

    browser.click("accept-patterns").await;
    scene.wait_for(ClusterStatus::Live).await;
    browser
        .wait_for_attribute(CONNECTION_STATE, "data-state", "live")
        .await;
    browser.wait_until_gone("[data-testid=oversize]").await;
    browser.open("about:blank").await;

    let audit = scene.console.get("/audit").await.text;
    assert!(audit.contains(PATTERN), "{audit}");
}
