//! The recipes page, used with the keyboard.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::zookeeper::{self, EPHEMERAL, options};
use harness::{Console, TIMEOUT};
use zookeeper_client::Client;
use zooscope_protocol::LockKind;
use zooscope_protocol::api::RecipesBody;

use crate::appearance::check_appearance;
use crate::helpers::{open_screen, tab_to, wait_for_focus, wait_until_live};

const MATCH_COUNT: &str = "[data-testid=trial-count]";
const SAVE_BUTTON: &str = "[data-testid=recipe-keep]";

#[tokio::test]
async fn recipe_is_tried_saved_changed_and_removed() {
    let zookeeper = zookeeper::start(options()).await;
    let browser = Browser::start().await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    create_lock_znodes(&client).await;

    let config = "[[recipe]]\nname = 'ours'\npath = '/ours'\nkind = 'mutex'\nmembers = '.*'\n";
    let console = Console::start_with_config(&zookeeper.connect(), config).await;
    console.wait_until_live(TIMEOUT).await;

    open_screen(&browser, &console, "overview").await;
    browser.type_keys("gr").await;
    browser.wait_for_exact_text("h1", "Recipes").await;

    assert_catalogue_is_complete(&browser, &console).await;

    // Recipes from the configuration cannot be changed here.
    let configured = recipe_row("ours");
    browser
        .wait_for_text(&configured, "from the configuration")
        .await;
    assert_eq!(browser.count(&format!("{configured} button")).await, 0);

    // The form also tries half-typed input.
    browser.ignore_failed_requests(
        "/recipes/try - Failed to load resource: the server responded with a status of 4",
    );
    replace_text(&browser, "recipe-name", "ours").await;
    replace_text(&browser, "recipe-path", "/app/orders/*").await;
    replace_text(&browser, "recipe-members", r"who-(?<sequence>\d{10})").await;
    browser
        .wait_for_exact_text(MATCH_COUNT, "2 paths match")
        .await;

    let names_conflict =
        |text: &str| text.contains("The configuration already has a recipe named ours");
    browser
        .wait_until_text(".form-note", "that the name exists", names_conflict)
        .await;
    assert!(!browser.is_enabled(SAVE_BUTTON).await);

    replace_text(&browser, "recipe-name", "orders").await;
    browser.wait_for_text("[data-testid=trial]", "ann").await;
    tab_to(&browser, SAVE_BUTTON).await;
    browser.press_key(Key::Enter).await;

    let orders = recipe_row("orders");
    browser.wait_for_text(&orders, "/app/orders/*").await;
    assert_eq!(
        saved_recipes(&console).await,
        [("orders".to_owned(), "/app/orders/*".to_owned())]
    );
    assert_eq!(
        console
            .lock("/app/orders/a")
            .await
            .unwrap()
            .lock
            .recipe
            .to_string(),
        "declared.orders"
    );

    browser
        .wait_until_text(MATCH_COUNT, "an empty form", str::is_empty)
        .await;

    change_recipe(&browser, &console, &orders).await;

    // Warns about paths of other applications.
    replace_text(&browser, "recipe-name", "brokers").await;
    replace_text(&browser, "recipe-path", "/kafka/*/ids").await;
    replace_text(&browser, "recipe-members", r"\d+").await;
    browser
        .wait_for_text("[data-testid=trial-protected]", "protected")
        .await;
    check_appearance(&browser, "recipes-trial").await;

    remove_recipe(&browser, &console).await;

    browser.reload().await;
    wait_until_live(&browser).await;
    browser.find(&configured).await;
    assert_eq!(browser.count("[data-testid=declared-row]").await, 1);
    declare_likely_lock(&browser, &console).await;
    annotate_and_mark_lock(&browser, &console, &zookeeper.connect()).await;
    browser.close().await;
}

async fn annotate_and_mark_lock(browser: &Browser, console: &Console, connect: &str) {
    let client = zookeeper::client(connect).await;
    zookeeper::put(&client, "/app/scheduler", b"").await;

    // A persistent contender is a finding at once.
    let holder = format!("/app/scheduler/{:032x}__lock__0000000000", 1);
    zookeeper::put(&client, &holder, b"ann").await;
    console.wait_for_znode(&holder).await;

    let runbook = "https://wiki.example/scheduler";
    open_screen(browser, console, "recipes").await;
    replace_text(browser, "recipe-name", "team").await;
    replace_text(browser, "recipe-path", "/app/scheduler").await;
    replace_text(browser, "recipe-runbook", runbook).await;
    browser
        .wait_for_exact_text(MATCH_COUNT, "1 path matches")
        .await;
    browser
        .wait_for_text("[data-testid=trial-toml]", runbook)
        .await;
    browser.wait_until_enabled(SAVE_BUTTON, true).await;
    browser.click("recipe-keep").await;
    browser.find(&recipe_row("team")).await;

    open_screen(browser, console, "lock?path=/app/scheduler").await;
    browser
        .find(&format!("[data-testid=team-note] a[href={runbook:?}]"))
        .await;

    let button = "[data-testid=mark-election]";
    browser.wait_until_enabled(button, true).await;
    check_appearance(browser, "lock-mark").await;
    browser.click("mark-election").await;
    browser.wait_until_gone(button).await;

    let lock = console.lock("/app/scheduler").await.unwrap().lock;
    assert_eq!(lock.kind, LockKind::Election);
}

async fn create_lock_znodes(client: &Client) {
    for path in [
        "/app/orders/a",
        "/app/orders/b",
        "/app/locks",
        "/kafka/brokers/ids",
    ] {
        zookeeper::put(client, path, b"").await;
    }

    for (path, data) in [
        ("/app/orders/a/who-0000000001", "ann"),
        ("/kafka/brokers/ids/7", "{}"),
        ("/app/locks/ticket:0000000001", "ann"),
    ] {
        client
            .create(path, data.as_bytes(), &EPHEMERAL)
            .await
            .unwrap();
    }
}

async fn assert_catalogue_is_complete(browser: &Browser, console: &Console) {
    browser.find("[data-testid=catalogue]").await;
    let page = browser.text("[data-testid=recipes-page]").await;
    assert!(page.split_whitespace().count() <= 160, "{page}");

    browser
        .click_selector("[data-testid=supported-recipes] summary")
        .await;
    let catalogue = browser
        .wait_until_text("[data-testid=catalogue]", "the known recipes", |text| {
            !text.is_empty()
        })
        .await;

    let body: RecipesBody = console.get_json("/recipes").await;
    for known in &body.known {
        assert!(
            catalogue.contains(&known.recipe.to_string()),
            "{known:?} is missing"
        );
    }
}

async fn remove_recipe(browser: &Browser, console: &Console) {
    browser.script("document.activeElement.blur()").await;
    tab_to(
        browser,
        &format!("{} [data-testid=recipe-remove]", recipe_row("sales")),
    )
    .await;
    browser.press_key(Key::Enter).await;
    browser.wait_until_gone(&recipe_row("sales")).await;
    assert_eq!(saved_recipes(console).await, []);

    // Deleting can be undone.
    browser.click("toast-lead").await;
    browser.find(&recipe_row("sales")).await;
    browser
        .click_selector(&format!(
            "{} [data-testid=recipe-remove]",
            recipe_row("sales")
        ))
        .await;
    browser.wait_until_gone(&recipe_row("sales")).await;
    assert_eq!(saved_recipes(console).await, []);
}

/// Declares a lock of uncertain type from its own page.
async fn declare_likely_lock(browser: &Browser, console: &Console) {
    open_screen(browser, console, "lock?path=/app/locks").await;
    browser.find_id("declare-layout").await;
    browser
        .click_selector("[data-testid=lock-page] [data-testid=declare-button]")
        .await;
    browser
        .wait_for_exact_text(MATCH_COUNT, "1 path matches")
        .await;
    browser.wait_until_enabled(SAVE_BUTTON, true).await;
    browser.click("recipe-keep").await;
    browser.find(&recipe_row("locks")).await;

    assert_eq!(
        console
            .lock("/app/locks")
            .await
            .unwrap()
            .lock
            .recipe
            .to_string(),
        "declared.locks"
    );
}

async fn change_recipe(browser: &Browser, console: &Console, orders: &str) {
    for (name, path) in [("orders", "/app/orders/a"), ("sales", "/app/orders/b")] {
        browser.script("document.activeElement.blur()").await;
        tab_to(browser, &format!("{orders} [data-testid=recipe-change]")).await;
        browser.press_key(Key::Enter).await;
        wait_for_focus(browser, "[data-testid=recipe-name]").await;
        replace_text(browser, "recipe-path", path).await;
        replace_text(browser, "recipe-name", name).await;
        browser
            .wait_for_exact_text(MATCH_COUNT, "1 path matches")
            .await;
        browser.wait_until_enabled(SAVE_BUTTON, true).await;
        tab_to(browser, SAVE_BUTTON).await;
        browser.press_key(Key::Enter).await;
        browser.wait_for_text(&recipe_row(name), path).await;

        assert_eq!(
            saved_recipes(console).await,
            [(name.to_owned(), path.to_owned())]
        );
    }
}

async fn replace_text(browser: &Browser, field: &str, text: &str) {
    tab_to(browser, &format!("[data-testid={field}]")).await;
    browser.script("document.activeElement.select()").await;
    browser.type_keys(text).await;
}

fn recipe_row(name: &str) -> String {
    format!("[data-testid=declared-row][data-name={name:?}]")
}

async fn saved_recipes(console: &Console) -> Vec<(String, String)> {
    let body: RecipesBody = console.get_json("/recipes").await;
    let is_saved = |name: &String| body.kept.contains(name);
    let declared = body.declared.iter().filter(|recipe| is_saved(&recipe.name));
    declared
        .map(|recipe| (recipe.name.clone(), recipe.path.clone()))
        .collect()
}
