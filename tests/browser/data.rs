//! The data of a znode in the tree page, and its export.

use std::io::{Read as _, Write as _};

use fantoccini::key::Key;
use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use harness::Fixture;
use harness::browser::Browser;
use harness::zookeeper::{self, Options, options};

use crate::editor::{REVIEW, edit, save, wait_for_data, wait_for_shown};
use crate::helpers::{open_screen, wait_for_focus};

const FACTS: &str = "[data-testid=editor-facts]";
const LAYERS: &str = "[data-testid=layers]";
const REST: &str = "[data-testid=data-rest]";

fn gzip(data: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(data).unwrap();
    encoder.finish().unwrap()
}

/// 10 MB that would expand to 10 GB.
fn gzip_bomb() -> Vec<u8> {
    const HEADER_BYTES: usize = 10;
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(&vec![b'a'; 16_000_000]).unwrap();
    // A flush ends the compressed blocks at a byte boundary, so they can be repeated. That is much
    // faster than compressing 10 GB.
    encoder.flush().unwrap();
    let (header, blocks) = encoder.get_ref().split_at(HEADER_BYTES);
    [header, &blocks.repeat(10_000_000 / blocks.len())].concat()
}

#[tokio::test]
async fn data_is_decoded_and_loaded_in_parts() {
    // ZooKeeper's default limit is 1 MB.
    let java = vec!["-Djute.maxbuffer=11000000".to_owned()];
    let fixture = Fixture::start_with(Options { java, ..options() }, "").await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    let nested = "[".repeat(1_000_000) + &"]".repeat(1_000_000);
    let long = "short line\n".repeat(100_000) + "the end";

    for (name, data) in [
        ("gzip", gzip(b"{\"max_batch\":500}")),
        ("nested", gzip(nested.as_bytes())),
        ("bomb", gzip(&vec![b'a'; 20_000_000])),
        ("large-bomb", gzip_bomb()),
        ("long", long.clone().into_bytes()),
        ("http%3A%2F%2Fnode-1", Vec::new()),
        ("binary", b"\xff\0".to_vec()),
        ("chinese", b"\xd6\xd0\xce\xc4".to_vec()),
    ] {
        zookeeper::put(&client, &format!("/data/{name}"), &data).await;
    }

    let console = &fixture.console;
    console.wait_for_znode("/data/chinese").await;
    let open =
        async |name: &str| open_screen(&browser, console, &format!("tree?path=/data/{name}")).await;

    open("gzip").await;
    wait_for_shown(&browser, "  \"max_batch\": 500").await;
    browser.wait_for_text(FACTS, "gzip").await;

    open("nested").await;
    wait_for_shown(&browser, "[[]]").await;
    open("bomb").await;
    browser.wait_for_text(REST, "At most 8 MiB").await;
    open("large-bomb").await;
    browser.wait_for_exact_text(LAYERS, "gzip → Text").await;

    open("long").await;
    browser.wait_for_text(REST, "Only the beginning").await;
    assert!(
        !browser
            .editor_text("editor-text")
            .await
            .ends_with("the end")
    );

    browser.click("show-more").await;
    wait_for_shown(&browser, "the end").await;
    let link = browser
        .attribute("[data-testid=download]", "href")
        .await
        .unwrap();
    let download = console.get(link.trim_start_matches("/api/v1")).await;
    assert!(download.text == long, "{}", download.text.len());

    console.assert_no_panic();
    open("chinese").await;
    browser
        .click_selector("[data-testid=charset] option[value=GB18030]")
        .await;

    // Data that is shown as text is also edited as text, and is saved in its original encoding.
    edit(&browser, "中文", "中한").await;
    browser
        .wait_for_text("[data-testid=editor-problem]", "lacks a character")
        .await;
    assert!(!browser.is_enabled(REVIEW).await);

    edit(&browser, "中한", "文中 €").await;
    save(&browser).await;
    wait_for_data(&client, "/data/chinese", b"\xce\xc4\xd6\xd0 \xa2\xe3").await;

    // Other data is edited as base64.
    open("binary").await;
    wait_for_shown(&browser, "ff 00").await;
    browser.click("edit-button").await;
    edit(&browser, "/wA=", "/wE=").await;
    save(&browser).await;
    wait_for_data(&client, "/data/binary", b"\xff\x01").await;

    open("gzip").await;
    edit(&browser, "500", "600").await;
    save(&browser).await;

    let mut saved = String::new();
    let stored = client.get_data("/data/gzip").await.unwrap().0;
    GzDecoder::new(stored.as_slice())
        .read_to_string(&mut saved)
        .unwrap();
    assert_eq!(saved, "{\"max_batch\":600}");

    open("http%253A%252F%252Fnode-1").await;
    browser
        .wait_for_text("[data-testid=decoded-name]", "http://node-1")
        .await;
    browser.close().await;
}

#[tokio::test]
pub(crate) async fn export_dialog_offers_download_and_command() {
    let fixture = Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for path in ["/app/a", "/app/b"] {
        zookeeper::put(&client, path, b"data").await;
    }

    fixture.console.wait_for_znode("/app/b").await;
    open_screen(&browser, &fixture.console, "tree?path=/app").await;
    browser.click("export").await;

    let dialog = "[data-testid=export-dialog]";
    browser.wait_for_text(dialog, "3 znodes, 8 B").await;
    let url = "/api/v1/clusters/test/export?path=/app";
    let command = format!("curl -fsSOJ '{}'", fixture.console.url(url));
    assert!(
        browser.text(dialog).await.contains(&command),
        "{}",
        browser.text(dialog).await
    );
    assert_eq!(
        browser
            .attribute("[data-testid=export-download]", "href")
            .await,
        Some(format!("{}{url}", harness::reverse_proxy::base_path()))
    );

    let url = url.trim_start_matches("/api/v1");
    let file = fixture
        .console
        .request("GET", url)
        .send()
        .await
        .unwrap()
        .bytes()
        .await
        .unwrap();

    let mut lines = String::new();
    GzDecoder::new(&*file).read_to_string(&mut lines).unwrap();
    assert_eq!(lines.lines().count(), 5);

    browser.press_key(Key::Escape).await;
    browser.wait_until_gone(dialog).await;
    wait_for_focus(&browser, "[data-testid=export]").await;
    browser.close().await;
}
