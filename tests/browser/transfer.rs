//! Compare, import, copy and move.

use std::collections::BTreeMap;
use std::path::Path;

use harness::browser::Browser;
use harness::console::CLUSTER;
use harness::tree::read_tree;
use harness::{Console, Fixture, TIMEOUT, zookeeper};
use zookeeper_client::Client;

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{PLAN_DIALOG, confirm_job, open_screen, run_job, wait_until_live};
use crate::znodes::MENU_BUTTON;

const DIFFERENCE: &str = "[data-testid=difference]";

#[tokio::test]
async fn comparison_shows_diffs_and_leads_to_a_copy() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for (path, data) in [
        ("/compare/staging/billing", r#"{"retries":3,"batch":500}"#),
        ("/compare/staging/mail", "same"),
        ("/compare/staging/search", "shards=4"),
        ("/compare/prod/billing", r#"{"retries":3,"batch":200}"#),
        ("/compare/prod/mail", "same"),
        ("/compare/prod/legacy", "old"),
    ] {
        zookeeper::put(&client, path, data.as_bytes()).await;
    }
    fixture.console.wait_for_znode("/compare/prod/legacy").await;

    open_screen(&browser, &fixture.console, "tree?path=/compare/staging").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-compare").await;
    browser.fill("compare-target", "/compare/prod").await;

    // A change of another URL parameter, such as the page, does not reset the input fields.
    let change_url = "history.replaceState(null, '', location.href + '&after=/');
        dispatchEvent(new PopStateEvent('popstate'))";
    browser.script(change_url).await;
    browser.click("compare-submit").await;

    let paths =
        ["prod/billing", "prod/legacy", "staging/search"].map(|path| format!("/compare/{path}"));
    let paths = paths.each_ref().map(String::as_str);
    browser
        .wait_for_attributes(DIFFERENCE, "data-path", &paths)
        .await;

    // The URL describes the whole comparison, so a reload shows it again.
    browser.reload().await;
    for path in paths {
        browser
            .click_selector(&format!("{DIFFERENCE}[data-path={path:?}] summary"))
            .await;
    }
    browser.wait_for_text(".diff-line.removed", "200").await;
    browser.wait_for_text(".diff-line.added", "500").await;
    browser
        .wait_for_text(".diff-line.added .json-key", "batch")
        .await;
    browser
        .wait_for_texts("main", &["only in target", "old", "shards=4"])
        .await;
    check_appearance(&browser, "compare").await;

    browser.click("compare-copy").await;
    choose(&browser, "transfer-different", "replace").await;
    choose(&browser, "transfer-surplus", "delete").await;
    check_appearance(&browser, "copy").await;
    browser.click("transfer-review").await;
    browser
        .wait_for_count(&format!("{PLAN_DIALOG} {DIFFERENCE}"), 3)
        .await;

    // The review shows the data that was planned, even if the source has changed since.
    zookeeper::put(&client, "/compare/staging/search", b"shards=9").await;
    let row = format!("{PLAN_DIALOG} {DIFFERENCE}[data-path='/compare/prod/search']");
    browser.click_selector(&format!("{row} summary")).await;
    browser
        .wait_for_texts(&row, &["shards=4", "The job will skip it."])
        .await;
    check_appearance(&browser, "copy-review").await;

    confirm_job(&browser).await;
    browser
        .wait_for_texts(
            PLAN_DIALOG,
            &["Incomplete", "has changed since the job was planned"],
        )
        .await;
    check_appearance(&browser, "copy-incomplete").await;

    browser.click("plan-close").await;
    browser.click("compare-copy").await;
    browser.click("transfer-review").await;
    run_job(&browser).await;
    assert_eq!(
        contents(&client, "/compare/prod").await,
        contents(&client, "/compare/staging").await
    );

    browser.wait_for_text("main", "No differences").await;
    browser.close().await;
}

#[tokio::test]
async fn shown_file_and_typed_target_are_what_is_imported() {
    const SIDES: &str = "[data-testid=compared-sides]";

    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    let directory = tempfile::tempdir().unwrap();
    let [monday, tuesday] = ["monday.gz", "tuesday.gz"].map(|name| directory.path().join(name));
    for (file, data) in [(&tuesday, "two"), (&monday, "one")] {
        zookeeper::put(&client, "/app", data.as_bytes()).await;
        std::fs::write(file, fixture.console.export(CLUSTER, "/app").await).unwrap();
    }

    open_screen(&browser, &fixture.console, "compare").await;
    choose(&browser, "compare-from", "").await;
    for (file, result) in [(&monday, "No differences"), (&tuesday, "/app")] {
        upload(&browser, file).await;
        browser.wait_until_gone(SIDES).await;
        browser
            .wait_until_enabled("[data-testid=compare-submit]", true)
            .await;
        assert!(!browser.text("main").await.contains("No differences"));
        check_appearance(&browser, "compare-file-chosen").await;

        browser.click("compare-submit").await;
        let name = file.file_name().unwrap().to_str().unwrap();
        browser.wait_for_text(SIDES, name).await;
        browser.wait_for_text("main", result).await;
    }

    // After Back, the field no longer names the file that is not compared.
    browser.script("history.back()").await;
    browser.wait_for_text(SIDES, "monday.gz").await;
    let chosen = "return document.querySelector('[data-testid=upload-file]').files.length";
    browser.wait_for_script(chosen, 0.into()).await;
    browser.script("history.forward()").await;
    browser.wait_for_text(SIDES, "tuesday.gz").await;
    check_appearance(&browser, "compare-file").await;

    browser.click("compare-copy").await;
    browser.wait_for_text("dialog h2", "tuesday.gz").await;
    choose(&browser, "transfer-different", "replace").await;
    browser.click("transfer-review").await;
    browser.wait_for_text(PLAN_DIALOG, "tuesday.gz").await;
    check_appearance(&browser, "import-review").await;
    run_job(&browser).await;
    assert_eq!(client.get_data("/app").await.unwrap().0, b"two");

    open_screen(&browser, &fixture.console, "tree?path=/app").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-import").await;
    browser.fill("transfer-to", "/restored").await;

    // The browser sends this event if the user closes the file chooser without a file.
    let cancel = "document.querySelector('[data-testid=upload-file]')
        .dispatchEvent(new Event('cancel', {bubbles: true}))";
    browser.script(cancel).await;
    upload(&browser, &monday).await;
    browser
        .wait_for_text("[data-testid=upload-state]", "1 znode of /app")
        .await;
    browser.click("transfer-review").await;
    run_job(&browser).await;
    assert_eq!(client.get_data("/restored").await.unwrap().0, b"one");
    browser.close().await;
}

#[tokio::test]
async fn export_is_imported_and_the_import_undone() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/import/target/kept", b"kept").await;
    zookeeper::put(&client, "/import/app/a/b", b"exported").await;
    fixture.console.wait_for_znode("/import/app/a/b").await;

    let route = format!("/clusters/{CLUSTER}/export?path=/import/app");
    let response = fixture.console.request("GET", &route).send().await.unwrap();
    let export = response.error_for_status().unwrap().bytes().await.unwrap();

    let directory = tempfile::tempdir().unwrap();
    let [whole, damaged] = ["whole", "damaged"].map(|name| directory.path().join(name));
    std::fs::write(&whole, &export).unwrap();
    std::fs::write(&damaged, &export[..export.len() / 2]).unwrap();

    open_screen(&browser, &fixture.console, "tree?path=/import/target").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-import").await;
    // The error names the line at which the file breaks off. "ine " matches both "Line" and "line".
    upload(&browser, &damaged).await;
    browser
        .wait_for_text("[data-testid=upload-state] .form-error", "ine ")
        .await;
    assert!(!browser.is_enabled("[data-testid=transfer-review]").await);
    // The browser logs the refusal.
    browser.clear_console_errors().await;

    upload(&browser, &whole).await;
    browser
        .wait_for_text("[data-testid=upload-state]", "3 znodes of /import/app")
        .await;
    check_appearance(&browser, "import").await;
    browser.click("transfer-review").await;
    run_job(&browser).await;
    assert_eq!(
        contents(&client, "/import/target/app").await,
        contents(&client, "/import/app").await
    );

    // The audit log offers the undo too, although the import has saved no znode.
    browser.find_id("toast-lead").await;
    browser.click("toast-details").await;
    browser.click_selector("[data-testid=job-result] a").await;
    browser.reload().await;
    wait_until_live(&browser).await;
    browser.click("undo-job").await;
    run_job(&browser).await;

    let left = read_tree(&client, "/import/target").await;
    assert_eq!(
        Vec::from_iter(left.keys()),
        ["/import/target", "/import/target/kept"]
    );

    client
        .set_data("/import/app/a/b", b"changed", None)
        .await
        .unwrap();
    fixture.console.wait_for_version("/import/app/a/b", 1).await;
    open_screen(&browser, &fixture.console, "tree?path=/import/app").await;
    replace_after_refusal(&browser, &whole).await;
    let (data, _) = client.get_data("/import/app/a/b").await.unwrap();
    assert_eq!(data, b"exported");
    browser.close().await;
}

/// An import with nothing new to write leads back to its options, and keeps its file.
async fn replace_after_refusal(browser: &Browser, file: &Path) {
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-import").await;
    upload(browser, file).await;
    browser.find("[data-testid=transfer-review]:enabled").await;
    browser.click("transfer-review").await;
    browser
        .wait_for_text("[data-testid=plan-refused]", "nothing to write")
        .await;
    browser.screenshot("import-nothing-new").await;
    // The browser logs the refusal.
    browser.clear_console_errors().await;

    browser.click("plan-options").await;
    choose(browser, "transfer-different", "replace").await;
    browser.screenshot("import-again").await;
    browser.click("transfer-review").await;
    run_job(browser).await;
}

#[tokio::test]
async fn folder_is_imported() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/folders", b"").await;
    fixture.console.wait_for_znode("/folders").await;

    let directory = tempfile::tempdir().unwrap();
    let folder = directory.path().join("conf");
    std::fs::create_dir_all(folder.join("lang")).unwrap();
    std::fs::write(folder.join("lang/stopwords.txt"), b"a\xff").unwrap();
    std::fs::create_dir_all(folder.join(".git")).unwrap();
    for name in [".git/config", ".git/HEAD", "lang/stopwords.txt~"] {
        std::fs::write(folder.join(name), b"").unwrap();
    }

    open_screen(&browser, &fixture.console, "tree?path=/folders").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-import").await;
    let field = browser
        .find("[data-testid=upload-folder][webkitdirectory]")
        .await;
    field.send_keys(folder.to_str().unwrap()).await.unwrap();
    let state = "[data-testid=upload-state]";
    let skipped = "Skipped as hidden or backup files: .git, lang/stopwords.txt~.";
    browser
        .wait_for_texts(state, &["3 znodes of /conf", skipped])
        .await;
    check_appearance(&browser, "import-folder").await;

    browser.click("upload-all-files").await;
    browser.wait_for_text(state, "7 znodes of /conf").await;

    browser.click("transfer-review").await;
    run_job(&browser).await;
    let (data, _) = client
        .get_data("/folders/conf/lang/stopwords.txt")
        .await
        .unwrap();
    assert_eq!(data, b"a\xff");
    browser.close().await;
}

#[tokio::test]
async fn subtree_moves_to_another_cluster() {
    let Fixture {
        zookeeper: source, ..
    } = FIXTURE.get().await;
    let target = zookeeper::start(zookeeper::options()).await;
    let source_client = zookeeper::client(&source.connect()).await;
    let target_client = zookeeper::client(&target.connect()).await;
    zookeeper::put(&source_client, "/moving/app/config", b"value").await;
    let before = contents(&source_client, "/moving/app").await;

    let config = format!(
        "[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{}'\n\
         [[cluster]]\nname = 'other'\nzookeeper = '{}'\nenvironment = 'prod-us'\n",
        source.connect(),
        target.connect()
    );
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;

    let browser = Browser::start().await;
    browser.open(&console.url("/c/other/tree")).await;
    wait_until_live(&browser).await;

    check_same_path_in_other_cluster(&browser, &console, &target_client).await;

    open_screen(&browser, &console, "tree?path=/moving/app").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-move").await;
    browser
        .wait_for_text("dialog", "Enter another path or cluster.")
        .await;
    choose(&browser, "transfer-cluster", "other").await;
    browser.fill("transfer-to", "/moved/renamed").await;
    browser.click("transfer-review").await;

    // The review names the environment of the target.
    browser
        .wait_for_texts(PLAN_DIALOG, &["Prod-us", "/moving/app in test"])
        .await;
    run_job(&browser).await;
    browser.find_id("job-open").await;
    check_appearance(&browser, "move-done").await;

    assert_eq!(contents(&target_client, "/moved/renamed").await, before);
    assert!(
        source_client
            .check_stat("/moving/app")
            .await
            .unwrap()
            .is_none()
    );
    browser.close().await;
}

#[tokio::test]
async fn move_merges_items_only_after_a_choice() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for path in ["/to/job-0000000000", "/from/job-0000000000"] {
        zookeeper::put(&client, path, b"item").await;
    }
    fixture.console.wait_for_znode("/from/job-0000000000").await;

    open_screen(&browser, &fixture.console, "tree?path=/from").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-move").await;
    browser.fill("transfer-to", "/to").await;
    browser.click("transfer-review").await;
    browser
        .wait_for_text(PLAN_DIALOG, "1 item would be lost")
        .await;
    // The browser logs the refusal.
    browser.clear_console_errors().await;
    check_appearance(&browser, "move-would-merge").await;

    browser.click("plan-accept-loss").await;
    browser.wait_for_text(PLAN_DIALOG, "Items are merged").await;
    run_job(&browser).await;
    assert_eq!(client.check_stat("/from").await, Ok(None));
    browser.close().await;
}

#[tokio::test]
async fn page_follows_a_renamed_znode() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    zookeeper::put(&fixture.client().await, "/renaming/old", b"value").await;
    fixture.console.wait_for_znode("/renaming/old").await;

    open_screen(&browser, &fixture.console, "tree?path=/renaming/old").await;
    browser.click_selector(MENU_BUTTON).await;
    browser.click("znode-move").await;
    browser.fill("transfer-to", "/renaming/new").await;
    browser.click("transfer-review").await;
    run_job(&browser).await;

    let path = "return new URLSearchParams(location.search).get('path')";
    browser.wait_for_script(path, "/renaming/new".into()).await;
    browser.close().await;
}

async fn choose(browser: &Browser, id: &str, value: &str) {
    browser
        .click_selector(&format!("[data-testid={id}] option[value={value:?}]"))
        .await;
}

pub(crate) async fn upload(browser: &Browser, file: &Path) {
    let field = browser.find("[data-testid=upload-file]:enabled").await;
    field.send_keys(file.to_str().unwrap()).await.unwrap();
}

/// The data of a subtree, by paths relative to its top.
async fn contents(client: &Client, top: &str) -> BTreeMap<String, Vec<u8>> {
    let tree = read_tree(client, top).await.into_iter();
    tree.map(|(path, data)| (path[top.len()..].to_owned(), data))
        .collect()
}

/// Checks a transfer to the same path in the cluster `other`, where `/moving` must not exist yet.
async fn check_same_path_in_other_cluster(browser: &Browser, console: &Console, other: &Client) {
    const PATH: &str = "/moving/app/config";
    const DIALOG: &str = "[data-testid=compare-dialog]";

    zookeeper::put(other, "/moving", b"").await;
    open_screen(browser, console, &format!("tree?path={PATH}")).await;
    browser.click("bookmark-button").await;
    browser.click("compare-button").await;
    browser.wait_for_text(DIALOG, "Only in test").await;
    browser.click("compare-close").await;

    browser.click("cluster").await;
    browser
        .click_selector("[data-testid=cluster-menu] a[href^='/c/other/']")
        .await;
    browser
        .wait_for_exact_text("[data-testid=nearest-parent] a", "/moving")
        .await;
    assert_eq!(
        browser.location().await,
        format!("/c/other/tree?path={PATH}")
    );
    assert_eq!(browser.count("[data-testid=bookmarks] a").await, 0);

    zookeeper::put(other, PATH, b"changed").await;
    browser.click("compare-button").await;
    browser.wait_for_text(".diff-line.removed", "changed").await;
    browser.wait_for_text(".diff-line.added", "value").await;
    check_appearance(browser, "compare-znode").await;
}
