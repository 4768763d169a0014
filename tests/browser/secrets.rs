//! Secrets stay out of URLs, storage, the browser's console and the Referer header.

use fantoccini::key::Key;
use harness::browser::{Browser, BrowserOptions};
use harness::console::NO_ZOOKEEPER;
use harness::idp::{IdentityProvider, TokenSignature};
use harness::user::PASSWORD;
use harness::{Console, zookeeper};
use serde_json::Value;

use crate::helpers::{
    RELEASE_BUTTON, SIGN_IN_FORM, sign_in, start_with_users, wait_until_done, wait_until_live,
};

/// The name and the value of a secret.
type Secret = (&'static str, String);

/// Searches everything that the browser has stored or sent for the secrets. The only allowed places
/// are a sign-in request for the password, and the session cookie for the session id.
async fn assert_no_leak(
    browser: &Browser,
    events: &mut Vec<Value>,
    log: &mut String,
    secrets: &[Secret],
    what: &str,
) {
    events.extend(browser.network_events().await);
    for line in browser.console_lines().await {
        log.push_str(&line.message);
        log.push('\n');
    }

    let stored = browser.stored_data().await;
    for (name, secret) in secrets {
        assert!(
            !stored.contains(secret.as_str()),
            "{what}: {name} is stored: {stored}"
        );
        assert!(
            !log.contains(secret.as_str()),
            "{what}: {name} was logged: {log}"
        );

        for event in events.iter() {
            let method = event["method"].as_str().unwrap_or_default();
            let params = &event["params"];
            let mut exposed = vec![("an address", params["request"]["url"].to_string())];
            for key in ["url", "documentURL"] {
                exposed.push((key, params[key].to_string()));
            }

            exposed.push(("a Referer", header_values(event, "referer").concat()));
            let sent = &params["request"]["postData"];

            let signs_in = params["request"]["url"].as_str().is_some_and(|url| {
                ["/api/v1/login", "/api/v1/session/step-up"]
                    .iter()
                    .any(|path| url.ends_with(path))
            });

            if !(signs_in && *name == "the password") {
                exposed.push(("a body", sent.to_string()));
            }
            if method == "Network.webSocketFrameSent" || method == "Network.webSocketFrameReceived"
            {
                exposed.push(("a frame", params["response"]["payloadData"].to_string()));
            }

            for (source, text) in exposed {
                assert!(
                    !text.contains(secret.as_str()),
                    "{what}: {name} is in {source}: {method} {text}"
                );
            }
        }
    }
}

/// Reads the session id from the browser's cookie, which the page's scripts cannot read.
async fn session_id(browser: &Browser) -> Secret {
    let cookies = browser.client().get_all_cookies().await.unwrap();
    let is_session = |name: &str| name.starts_with("zooscope-") && !name.ends_with("-oidc");
    let cookie = cookies
        .iter()
        .find(|cookie| is_session(cookie.name()))
        .expect("a session");
    assert_eq!(cookie.http_only(), Some(true));
    ("the session's id", cookie.value().to_owned())
}

#[tokio::test]
async fn browser_keeps_no_secrets() {
    let rules = "[[policy]]\npath = '/pay/**'\nrequire = { step_up = '4s' }\n";
    let fixture = start_with_users(rules).await;
    let kazoo = fixture.kazoo().await;
    let options = BrowserOptions {
        record_network: true,
        ..BrowserOptions::default()
    };
    let browser = Browser::start_with(options).await;
    let observer = fixture.client().await;
    kazoo.hold_lock("w", "/pay/lock").await;
    zookeeper::wait_for_children(&observer, "/pay/lock", 1).await;

    let mut events = Vec::new();
    let mut log = String::new();
    let wrong = "wr0ng-pa55word-canary";
    let mut secrets: Vec<Secret> = vec![
        ("the password", PASSWORD.to_owned()),
        ("the password", wrong.to_owned()),
    ];

    browser
        .open(&fixture.console.url("/c/test/lock?path=/pay/lock"))
        .await;
    browser.fill("sign-in-user", "ann").await;
    browser.fill("sign-in-password", wrong).await;
    browser.click("sign-in-button").await;
    browser
        .wait_until_text("[data-testid=sign-in-said]", "the reason", |text| {
            text.len() > 10
        })
        .await;

    assert_no_leak(
        &browser,
        &mut events,
        &mut log,
        &secrets,
        "a wrong password",
    )
    .await;

    browser.reload().await;
    sign_in(&browser, "ann").await;
    wait_until_live(&browser).await;
    secrets.push(session_id(&browser).await);
    assert_no_leak(&browser, &mut events, &mut log, &secrets, "signed in").await;

    // Entering the password again changes the session id.
    tokio::time::sleep(std::time::Duration::from_secs(5)).await;
    browser.click_selector(RELEASE_BUTTON).await;
    browser.fill("plan-reason", "it hangs").await;
    browser.click("plan-option-force").await;
    browser.fill("plan-confirm", "lock").await;
    browser.click("plan-execute").await;
    browser.fill("prove-password", PASSWORD).await;
    browser.click("prove-execute").await;
    wait_until_done(&browser).await;
    secrets.push(session_id(&browser).await);
    // The first two secrets are the passwords. These are the session ids before and after the
    // step-up.
    assert_ne!(secrets[2], secrets[3], "the session id has changed");

    browser.click("person").await;
    browser.click("sign-ins-button").await;
    browser.find("[data-testid=sign-in-row]").await;
    browser.press_key(Key::Escape).await;
    browser
        .wait_until_gone("[data-testid=sign-ins-dialog]")
        .await;

    for screen in ["audit", "history", "tree", "approvals", "overview"] {
        browser
            .open(&fixture.console.url(&format!("/c/test/{screen}")))
            .await;
        wait_until_live(&browser).await;
        assert_no_leak(&browser, &mut events, &mut log, &secrets, screen).await;
    }

    browser.click("person").await;
    browser.click("sign-out").await;
    browser.find(SIGN_IN_FORM).await;
    assert_no_leak(&browser, &mut events, &mut log, &secrets, "signed out").await;
    assert!(
        browser.client().get_all_cookies().await.unwrap().is_empty(),
        "no cookies are left"
    );

    // Going back in the browser's history reveals nothing either. The script removes the current
    // form, so that only a form on the next page can match. Signing out reloads the page, so the
    // form may be missing for a moment.
    let go_back = "const form = document.querySelector('form'); if (form) { form.remove(); history.back(); } return !!form";
    browser.wait_for_script(go_back, Value::Bool(true)).await;
    browser.find(SIGN_IN_FORM).await;
    assert_no_leak(&browser, &mut events, &mut log, &secrets, "gone back").await;
    assert_traffic_was_recorded(&events);
    browser.ignore_failed_requests("/api/");
    browser.close().await;
}

/// Shows that `assert_no_leak` has seen the requests that contain the secrets.
fn assert_traffic_was_recorded(events: &[Value]) {
    let sent = events.iter().any(|event| {
        event["params"]["request"]["postData"]
            .to_string()
            .contains(PASSWORD)
    });

    assert!(sent, "the sign-in request was recorded");
    let has_cookie = events.iter().any(|event| {
        event["method"] == "Network.responseReceivedExtraInfo"
            && event["params"]["headers"].to_string().contains("zooscope-")
    });

    assert!(has_cookie, "the response with the cookie was recorded");
    assert!(
        events
            .iter()
            .any(|event| event["method"] == "Network.webSocketFrameReceived"),
        "the stream was recorded"
    );
}

#[tokio::test]
async fn oidc_sign_in_leaves_no_code_in_browser() {
    let options = BrowserOptions {
        record_network: true,
        ..BrowserOptions::default()
    };
    let browser = Browser::start_with(options).await;
    let idp = IdentityProvider::start().await;
    let folder = tempfile::tempdir().unwrap();
    let toml = idp.console_config(folder.path()) + "roles = { admin = ['zk'] }\n";
    let console = Console::start_with_config(NO_ZOOKEEPER, &toml).await;
    let base = console.url("");

    // Three sign-ins must fail: a user without a role, a forged token, and an unknown `state`
    // parameter.
    let sign_in_with = async |groups: &[&str], signature: TokenSignature| {
        browser
            .open(&format!("{base}/login?back=/c/test/locks"))
            .await;

        let href = browser
            .find("[data-testid=sign-in-provider]")
            .await
            .attr("href")
            .await
            .unwrap()
            .unwrap();

        // The test's provider has no sign-in page, so the test follows the redirects itself.
        let start = format!(
            "fetch({href:?}, {{redirect: 'manual'}}).then(response => done(response.type))"
        );
        assert_eq!(browser.async_script(&start).await, "opaqueredirect");

        let location = provider_redirect(&browser).await;
        let request = harness::idp::AuthorizationRequest::parse(&location);
        let code = idp.issue_code(
            &request,
            Some(&idp.claims(&request, "sub-1", groups)),
            signature,
        );

        let state = request.get("state").to_owned();
        browser
            .open(&format!("{base}/oidc/callback?code={code}&state={state}"))
            .await;

        vec![
            ("the code", code),
            ("the state", state),
            ("the nonce", request.get("nonce").to_owned()),
        ]
    };

    for (groups, signature, reason, expected) in [
        (
            vec!["nobody"],
            TokenSignature::Rsa,
            "no_role",
            "no role in this console",
        ),
        (
            vec!["zk"],
            TokenSignature::WrongKey,
            "refused",
            "rejected the sign-in",
        ),
    ] {
        sign_in_with(&groups, signature).await;
        let message = browser
            .wait_for_text("[data-testid=sign-in-why]", expected)
            .await;
        assert!(message.ends_with('.'), "a full sentence: {message}");
        assert_eq!(browser.location().await, format!("/login?why={reason}"));
        browser.find("[data-testid=sign-in-provider]").await;
    }

    open_forged_sign_in_urls(&browser, &base).await;

    browser.network_events().await;
    browser.clear_console_errors().await;
    let mut secrets = sign_in_with(&["zk"], TokenSignature::Rsa).await;
    assert_eq!(browser.location().await, "/c/test/locks");

    secrets.push(session_id(&browser).await);
    assert_browser_kept_no_secret(&browser, &secrets).await;
    browser.clear_console_errors().await;
    browser.close().await;
}

/// Asserts that no secret is in the browser's storage or console, and that no request had a
/// Referer. Values of fewer than eight characters are skipped, because they could occur by chance.
async fn assert_browser_kept_no_secret(browser: &Browser, secrets: &[(&str, String)]) {
    let stored = browser.stored_data().await;
    let lines = browser.console_lines().await;
    for (name, secret) in secrets {
        assert!(
            secret.len() < 8 || !stored.contains(secret.as_str()),
            "{name} is stored: {stored}"
        );

        assert!(
            secret.len() < 8
                || lines
                    .iter()
                    .all(|line| !line.message.contains(secret.as_str())),
            "{name}"
        );
    }

    let events = browser.network_events().await;
    let referers: String = events
        .iter()
        .flat_map(|event| header_values(event, "referer"))
        .collect();
    assert!(
        referers.is_empty(),
        "no request has a Referer: {referers:?}"
    );
}

async fn open_forged_sign_in_urls(browser: &Browser, base: &str) {
    browser
        .open(&format!("{base}/oidc/callback?code=x&state=y"))
        .await;
    browser
        .wait_for_text("[data-testid=sign-in-why]", "Sign in again")
        .await;
    browser
        .open(&format!("{base}/login?why=%3Cb%3Ecall+0800%3C/b%3E"))
        .await;
    browser.find("[data-testid=sign-in-provider]").await;

    assert_eq!(
        browser.count("[data-testid=sign-in-why]").await,
        0,
        "unknown reasons are not shown"
    );
}

/// Waits for the redirect to the identity provider, which the browser reports with a delay, and
/// returns its URL.
async fn provider_redirect(browser: &Browser) -> String {
    let last_location = async || {
        let events = browser.network_events().await;
        let mut locations = events
            .iter()
            .flat_map(|event| header_values(event, "location"));
        locations
            .rfind(|location| location.contains("/authorize?"))
            .ok_or(())
    };

    browser
        .wait_for("the console redirects to the provider", last_location)
        .await
}

fn header_values(event: &Value, name: &str) -> Vec<String> {
    let lists = [
        &event["params"]["headers"],
        &event["params"]["request"]["headers"],
    ];
    let headers = lists.into_iter().filter_map(Value::as_object).flatten();
    let matches = headers.filter(|(header, _)| header.eq_ignore_ascii_case(name));
    matches
        .map(|(_, value)| value.as_str().unwrap().to_owned())
        .collect()
}
