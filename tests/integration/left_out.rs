//! Subtrees that the console leaves out.

use harness::console::{CLUSTER, run_command};
use harness::history::wait_for_gap_causes;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender};
use harness::{Console, TIMEOUT, eventually};
use zookeeper_client::Client;
use zooscope_protocol::RefusalCode;
use zooscope_protocol::fact::gap::GapCauseCode;
use zooscope_protocol::history::{LockTimeline, RecordingGap};

const BLOCKS: &str = "/tables/a/blocks";
const BLOCK_COUNT: usize = 2_000;
/// The size of both the name and the data of a block, so that listing the blocks costs as much as
/// reading their data.
const BLOCK_BYTES: usize = 200;

fn config(connect: &str, patterns: &str) -> String {
    format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nleave_out = [{patterns}]\n")
}

async fn create_blocks(client: &Client, letter: &str) {
    let text = letter.repeat(BLOCK_BYTES);
    zookeeper::create_children(client, BLOCKS, &text, BLOCK_COUNT, text.as_bytes()).await;
}

/// The size of all replies so far, without events.
fn response_bytes(mntr: &str) -> usize {
    let mut lines = mntr.lines();
    let value = lines.find_map(|line| line.strip_prefix("zk_response_bytes"));
    value.unwrap().trim().parse().unwrap()
}

/// Waits until the mirror shows `blocks` of a table as left out, with this number of children.
async fn wait_for_count(console: &Console, table: &str, expected: usize) {
    eventually("the top has its count", TIMEOUT, async || {
        let rows = console.children(table).await;
        let top = rows.iter().find_map(|row| row.left_out.as_ref());
        match top.and_then(|top| top.children) {
            Some(count) if count as usize == expected => Ok(()),
            _ => Err(rows),
        }
    })
    .await;
}

#[tokio::test]
async fn left_out_subtree_is_counted_but_never_read() {
    let server = zookeeper::start(zookeeper::options()).await;
    let connect = server.connect();
    let client = zookeeper::client(&connect).await;
    let sent = async || response_bytes(&server.four_letter_word("mntr").await.unwrap());
    create_blocks(&client, "b").await;
    let cost_of_creating = sent().await;

    let console = Console::start_configured(&config(&connect, "'/tables/*/blocks'")).await;
    let info = console.wait_until_live(TIMEOUT).await.info;
    assert!(info.has_left_out_subtrees && info.znodes < 20, "{info:?}");
    wait_for_count(&console, "/tables/a", BLOCK_COUNT).await;

    check_changes(&console, &client).await;
    // The test has created two equal sets of blocks, and the replies to that count too. The rest
    // went to the console, and must be far less than one listing of the blocks.
    let to_console = sent().await.saturating_sub(2 * cost_of_creating);
    assert!(
        to_console < BLOCK_COUNT * BLOCK_BYTES / 2,
        "{to_console} bytes"
    );

    check_reads(&console).await;

    console.reload_config(&config(&connect, "'/**'"));
    console
        .wait_for_log("would leave out the whole tree", 1)
        .await;
    console.reload_config(&config(&connect, ""));
    console.wait_for_log("configuration reloaded", 1).await;
    console.wait_for_holder(&format!("{BLOCKS}/lock")).await;
    assert!(!console.cluster_info().await.info.has_left_out_subtrees);

    // The lock was held all the time, so its past must not look free.
    let timeline = format!("/clusters/{CLUSTER}/history/lock?path={BLOCKS}/lock");
    let is_left_out = |gap: &&RecordingGap| gap.cause.code() == GapCauseCode::LeftOut;
    let since = eventually("the timeline has a gap", TIMEOUT, async || {
        let timeline = console.get(&timeline).await.result::<LockTimeline>();
        let mut gaps = timeline.iter().flat_map(|timeline| &timeline.gaps);
        let since = gaps.find(is_left_out).map(|gap| gap.since);
        since.ok_or_else(|| format!("{timeline:?}"))
    })
    .await;

    // On a busy machine, the mirror may also fall behind.
    let mut causes = wait_for_gap_causes(&console).await;
    causes.retain(|cause| *cause != GapCauseCode::Disconnected);
    assert_eq!(causes, [GapCauseCode::Reconfigured]);

    let past = format!("/clusters/{CLUSTER}/locks/at?path={BLOCKS}/lock&at={since}");
    let unseen = format!("/clusters/{CLUSTER}/history/lock?path={BLOCKS}/unseen");
    for read in [past, unseen] {
        let code = console.get(&read).await.error_response().code;
        assert_eq!(code, RefusalCode::LeftOut, "{read}");
    }
}

/// Checks changes at every depth of a left-out subtree, and the creation of a new left-out subtree.
async fn check_changes(console: &Console, client: &Client) {
    create_blocks(client, "c").await;
    zookeeper::put(client, &format!("{BLOCKS}/lock"), b"").await;
    let holder = format!("{BLOCKS}/lock/{}", kazoo_contender(0));
    client.create(&holder, b"", &EPHEMERAL).await.unwrap();
    zookeeper::put(client, "/tables/b/blocks/first/part", b"").await;

    // The children are both sets of blocks and the lock.
    wait_for_count(console, "/tables/a", 2 * BLOCK_COUNT + 1).await;
    console.wait_for_znode("/tables/b").await;
    wait_for_count(console, "/tables/b", 1).await;
    assert!(console.cluster_info().await.info.znodes < 20);
    assert!(console.locks().await.is_empty());
}

/// Checks reads inside a left-out subtree. An existing znode and a missing one get the same answer,
/// which is never "not found".
async fn check_reads(console: &Console) {
    for read in [
        format!("children?path={BLOCKS}"),
        format!("children?path={BLOCKS}/lock"),
        format!("node?path={BLOCKS}/lock"),
        format!("node?path={BLOCKS}/missing"),
        format!("locks/at?path={BLOCKS}/lock"),
        format!("queues/at?path={BLOCKS}/lock"),
    ] {
        let reply = console.get(&format!("/clusters/{CLUSTER}/{read}")).await;
        assert_eq!(reply.error_response().code, RefusalCode::LeftOut, "{read}");
    }
    assert!(console.node(BLOCKS).await.unwrap().left_out.is_some());

    let url = console.url("");
    for (command, path, code, text) in [
        ("ls", "/tables/a", 0, "blocks (left out)"),
        ("tree", "/tables", 0, "(4001 children, left out)"),
        ("ls", BLOCKS, 1, "left out"),
    ] {
        let (status, output) = run_command(&[command, path, "--url", &url]).await;
        assert!(status == Some(code) && output.contains(text), "{output}");
    }
}
