//! What a review shows before a deletion, and whether it offers an undo.

use harness::browser::Browser;
use harness::tree::read_tree;
use harness::{Fixture, zookeeper};
use zookeeper_client::{Acl, AuthId, Permission};
use zooscope_cluster::zookeeper::{
    ConnectOptions, ConnectString, ReplySizes, SessionHandle, TrafficCounter,
};
use zooscope_protocol::ZnodePath;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{confirm_plan, open_screen, row_selector, run_job, undo_job};
use crate::znodes::MENU_BUTTON;

#[tokio::test]
async fn large_subtree_is_deleted_and_restored_as_a_job() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    // The data exceeds one batch.
    zookeeper::create_children(&client, "/undo/large", "a", 400, &[b'x'; 2_000]).await;
    zookeeper::put(&client, "/undo/large/last", b"").await;
    fixture.console.wait_for_znode("/undo/large/last").await;
    let before = read_tree(&client, "/undo/large").await;

    open_screen(&browser, &fixture.console, "tree?path=/undo/large").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-delete-tree").await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "402")
        .await;
    run_job(&browser).await;
    assert!(client.check_stat("/undo/large").await.unwrap().is_none());

    undo_job(&browser).await;
    assert!(read_tree(&client, "/undo/large").await == before);
    browser.close().await;
}

#[tokio::test]
async fn deletion_without_an_undo_says_so_first() {
    const PATH: &str = "/undo/no-create/child";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, PATH, b"the only copy").await;

    // The console may delete the child, but not create it again.
    let acl = [Acl::new(
        Permission::READ | Permission::DELETE,
        AuthId::anyone(),
    )];
    client.set_acl("/undo/no-create", &acl, None).await.unwrap();
    fixture.console.wait_for_znode(PATH).await;

    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-delete").await;
    browser
        .wait_for_text("dialog [data-code=no_undo]", "cannot be undone")
        .await;
    browser
        .wait_for_text("dialog [data-testid=preview]", "the only copy")
        .await;
    check_appearance(&browser, "review-no-undo").await;

    let audit_id = confirm_plan(&browser, "a test", "child").await;
    assert_eq!(browser.count("[data-testid=toast-lead]").await, 0);

    open_screen(&browser, &fixture.console, &format!("audit?id={audit_id}")).await;
    let link = browser.find_id("saved-by-audit_id").await;
    assert_eq!(browser.count("[data-testid=restore-button]").await, 0);

    let url = link.attr("href").await.unwrap().unwrap();
    let response = fixture
        .console
        .root_request("GET", &url)
        .send()
        .await
        .unwrap();
    let export = response.error_for_status().unwrap().bytes().await.unwrap();
    let lines = std::io::read_to_string(flate2::read::MultiGzDecoder::new(&export[..])).unwrap();
    assert!(lines.contains("the only copy"), "{lines}");
    browser.close().await;
}

#[tokio::test]
async fn odd_names_are_listed_deleted_and_restored() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;

    let long = format!("/odd/{}", "n".repeat(5_000));
    for path in [long.as_str(), "/odd/  ", "/odd/end "] {
        zookeeper::put(&client, path, b"").await;
    }
    fixture.console.wait_for_znode("/odd/end ").await;

    open_screen(&browser, &fixture.console, "tree?path=/odd&tab=children").await;
    browser
        .wait_for_text(&row_selector("child", "/odd/  "), "␣␣")
        .await;
    browser.click_selector(&row_selector("child", &long)).await;
    browser
        .wait_for_texts("[data-testid=notice]", &["too long", "parent"])
        .await;
    check_appearance(&browser, "path-too-long").await;

    browser
        .click_selector(&row_selector("tree", "/odd/end "))
        .await;
    browser.wait_for_text("h1.path-title", "end␣").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-delete").await;
    confirm_plan(&browser, "a test", "end").await;
    assert!(client.check_stat("/odd/end ").await.unwrap().is_none());

    open_screen(&browser, &fixture.console, "tree?path=/odd").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-delete-tree").await;
    browser
        .wait_for_texts("[data-testid=job-selection]", &["/odd/␣␣", "n…n"])
        .await;
    check_appearance(&browser, "review-subtree").await;
    let deletion = confirm_plan(&browser, "a test", "odd").await;
    assert!(client.check_stat("/odd").await.unwrap().is_none());

    let undo = crate::helpers::undo_from_toast(&browser).await;
    assert!(client.check_stat(&long).await.unwrap().is_some());

    open_screen(&browser, &fixture.console, &format!("audit?id={undo}")).await;
    browser
        .wait_for_exact_text("[data-testid=undoes]", &deletion)
        .await;
    browser.close().await;
}

#[tokio::test]
async fn null_data_is_shown_as_null() {
    const PATH: &str = "/undo/null";

    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    zookeeper::put(&fixture.client().await, PATH, b"").await;
    open_screen(&browser, &fixture.console, &format!("tree?path={PATH}")).await;
    browser.click("tab-data").await;
    browser.wait_for_editor_text("editor-text", "").await;
    assert!(!browser.text("main").await.contains("is null"));

    // Use the console's own ZooKeeper client, because the tests' usual client cannot write null
    // data.
    let options = ConnectOptions {
        connect: ConnectString::parse(&fixture.zookeeper.connect()).unwrap(),
        tls: None,
        credentials: None,
        max_reply_bytes: ConnectOptions::DEFAULT_MAX_REPLY_BYTES,
        reply_sizes: ReplySizes::default(),
        traffic: TrafficCounter::default(),
    };
    let session = SessionHandle::open_writable(&options, zookeeper::SESSION_TIMEOUT)
        .await
        .unwrap();
    let path = ZnodePath::parse(PATH).unwrap();
    session.set_data(&path, None, 0).await.unwrap();
    browser.wait_for_text("main", "The data is null.").await;

    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-delete").await;
    browser.wait_for_text("dialog", "The data is null.").await;
    browser.close().await;
}
