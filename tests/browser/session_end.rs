//! Unsaved input when a session ends.

use fantoccini::cookies::Cookie;
use fantoccini::key::Key;
use harness::browser::Browser;
use harness::console::NO_ZOOKEEPER;
use harness::idp::{AuthorizationRequest, IdentityProvider, TokenSignature};
use harness::{Console, Fixture, HTTP, TIMEOUT, eventually, zookeeper};
use serde_json::json;
use zooscope_protocol::api::SignInSession;

use crate::appearance::check_appearance;
use crate::editor::{REVIEW, TEXT, edit, save, wait_for_data, wait_for_shown};
use crate::helpers::{
    SIGN_IN_FORM, confirm_plan, open_as, open_screen, short_pause, sign_in, start_with_users,
    wait_for_input_plan, wait_until_live,
};

const PATH: &str = "/config";
const COVER: &str = "dialog[data-testid=sign-in][open]";
const CLUSTER_NAME: &str = "return document.querySelector('[data-testid=cluster-name]').value";

/// Starts a console with users, and opens a znode as the administrator `bob`.
async fn open_znode() -> (Fixture, Browser) {
    let fixture = start_with_users("").await;
    let browser = Browser::start().await;
    zookeeper::put(&fixture.client().await, PATH, b"stored text").await;
    open_as(
        &browser,
        &fixture.console,
        "bob",
        &format!("tree?path={PATH}"),
    )
    .await;
    browser.ignore_failed_requests("/api/");
    (fixture, browser)
}

async fn end_session(fixture: &Fixture, browser: &Browser) {
    let elsewhere = fixture.console.sign_in("bob").await;
    assert_eq!(
        elsewhere
            .post("/sign-ins/end-others", &json!({}))
            .await
            .status,
        204
    );
    browser.find(SIGN_IN_FORM).await;
}

#[tokio::test]
async fn draft_survives_only_for_its_user() {
    let (fixture, browser) = open_znode().await;
    edit(&browser, "stored", "drafted").await;

    end_session(&fixture, &browser).await;
    check_appearance(&browser, "session-ended").await;
    let shown: String = browser.script_as("return document.body.innerText").await;
    assert!(
        !shown.contains("drafted") && !shown.contains("config"),
        "{shown}"
    );
    assert!(!browser.stored_data().await.contains("drafted"));

    sign_in(&browser, "bob").await;
    wait_until_live(&browser).await;
    save(&browser).await;
    wait_for_data(&fixture.client().await, PATH, "drafted text").await;

    edit(&browser, "drafted", "private").await;
    end_session(&fixture, &browser).await;
    sign_in(&browser, "ann").await;
    browser.find("[data-testid=person][aria-label^=ann]").await;
    wait_for_shown(&browser, "drafted text").await;
    assert_eq!(browser.count(REVIEW).await, 0);
    browser.close().await;
}

#[tokio::test]
async fn forms_survive_and_other_pages_are_left() {
    let (fixture, browser) = open_znode().await;
    browser.click("create-button").await;
    browser.fill("create-name", "/config/child").await;
    wait_for_input_plan(&browser, &["Creates a znode"]).await;

    end_session(&fixture, &browser).await;
    for _ in 0..3 {
        browser.press_key(Key::Escape).await;
    }
    sign_in(&browser, "bob").await;
    wait_until_live(&browser).await;
    wait_for_input_plan(&browser, &["Creates a znode"]).await;
    confirm_plan(&browser, "a test", "").await;
    wait_for_data(&fixture.client().await, "/config/child", "").await;

    open_screen(&browser, &fixture.console, "settings").await;
    browser.click("cluster-add").await;
    browser.fill("cluster-name", "staging").await;
    end_session(&fixture, &browser).await;
    sign_in(&browser, "bob").await;
    wait_until_live(&browser).await;
    short_pause().await;
    assert_eq!(browser.script(CLUSTER_NAME).await, "staging");

    end_session(&fixture, &browser).await;
    browser.click("discard-input").await;
    browser.wait_until_gone(COVER).await;
    sign_in(&browser, "bob").await;
    wait_until_live(&browser).await;

    end_session(&fixture, &browser).await;
    assert_eq!(browser.location().await, "/login?back=/c/test/settings");
    browser.close().await;
}

/// Signs in the current tab. The test's provider has no sign-in page, so this function follows the
/// redirects itself.
async fn sign_in_at_provider(browser: &Browser, console: &Console, idp: &IdentityProvider) {
    let start = HTTP.get(console.url("/oidc/start")).send().await.unwrap();
    let header = |name: &str| start.headers()[name].to_str().unwrap().to_owned();
    let mut cookie = Cookie::parse(header("set-cookie")).unwrap();
    cookie.set_domain("127.0.0.1");
    browser.client().add_cookie(cookie).await.unwrap();

    let request = AuthorizationRequest::parse(&header("location"));
    let claims = idp.claims(&request, "sub-1", &["zk"]);
    let code = idp.issue_code(&request, Some(&claims), TokenSignature::Rsa);
    let callback = format!("/oidc/callback?code={code}&state={}", request.get("state"));
    browser.open(&console.url(&callback)).await;
    browser.find_id("person").await;
}

#[tokio::test]
async fn form_survives_a_sign_in_at_the_provider() {
    let browser = Browser::start().await;
    let idp = IdentityProvider::start().await;
    let folder = tempfile::tempdir().unwrap();
    let toml = idp.console_config(folder.path()) + "roles = { admin = ['zk'] }\n";
    let console = Console::start_with_config(NO_ZOOKEEPER, &toml).await;
    browser.ignore_failed_requests("/api/");
    browser.open(&console.url("/login")).await;
    sign_in_at_provider(&browser, &console, &idp).await;
    browser.open(&console.url("/c/test/settings")).await;
    browser.click("cluster-add").await;
    browser.fill("cluster-name", "staging").await;

    let token = idp.sign_logout(&idp.logout_claims("sub-1", "one"), TokenSignature::Rsa);
    let logout = HTTP
        .post(console.url("/oidc/backchannel"))
        .header("content-type", "application/x-www-form-urlencoded")
        .body(format!("logout_token={token}"));
    assert_eq!(logout.send().await.unwrap().status(), 200);
    browser.find(COVER).await;
    check_appearance(&browser, "session-ended-provider").await;

    let tabs = browser.client();
    let first = tabs.window().await.unwrap();
    browser.click("sign-in-tab").await;
    let second = eventually("a second tab opens", TIMEOUT, async || {
        let all = tabs.windows().await.unwrap();
        all.into_iter().find(|tab| *tab != first).ok_or(())
    })
    .await;
    tabs.switch_to_window(second).await.unwrap();
    browser.find_id("sign-in-provider").await;
    sign_in_at_provider(&browser, &console, &idp).await;

    tabs.switch_to_window(first).await.unwrap();
    browser.wait_until_gone(COVER).await;
    assert_eq!(browser.script(CLUSTER_NAME).await, "staging");
    browser.close().await;
}

#[tokio::test]
async fn draft_survives_a_sign_in_at_the_proxy() {
    // The proxy redirects all requests to its sign-in page. A browser reports that as the status 0,
    // which `Response.error()` has too.
    const REDIRECT: &str = "window.directFetch = fetch;
        window.fetch = async request => {
            if (request.redirect !== 'manual') throw new TypeError('Failed to fetch');
            return Response.error();
        }";

    let (_fixture, browser) = open_znode().await;
    edit(&browser, "stored", "drafted").await;
    browser.script(REDIRECT).await;
    browser.click("editor-review").await;
    browser.find(COVER).await;

    // The user has signed in in another tab, and returns to this one.
    browser
        .script("window.fetch = directFetch; dispatchEvent(new Event('focus'))")
        .await;
    browser.wait_until_gone(COVER).await;
    wait_for_shown(&browser, "drafted text").await;
    browser.close().await;
}

#[tokio::test]
async fn typing_keeps_the_session_active() {
    let (fixture, browser) = open_znode().await;
    let elsewhere = fixture.console.sign_in("bob").await;
    let last_use_ms = async || {
        let sessions: Vec<SignInSession> = elsewhere.get_json("/sign-ins").await;
        let session = sessions.iter().find(|session| !session.current).unwrap();
        session.age_ms - session.unused_ms
    };

    edit(&browser, "stored", "drafted").await;
    browser.click_selector(TEXT).await;
    short_pause().await;
    let before = last_use_ms().await;

    eventually("typing uses the session", TIMEOUT, async || {
        browser.type_keys("x").await;
        let after = last_use_ms().await;
        // Each of the two figures is rounded to a millisecond.
        (after > before + 2).then_some(()).ok_or(after)
    })
    .await;
    browser.close().await;
}
