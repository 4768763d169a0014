//! Malicious web pages in the operator's browser cannot use the console.

use harness::browser::{Browser, BrowserOptions};
use harness::malicious_site::MaliciousSite;
use harness::{ApiClient, Fixture, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::Action;

use crate::FIXTURE;
use crate::helpers::{short_pause, sign_in, wait_until_live};

/// Tries to use the console at `base`, and returns the result of each attempt.
const ATTACK_PAGE: &str = r#"<!doctype html><title>cats</title><body><script>
async function attack(base, digest) {
    const api = base + "/api/v1", results = {};
    const execution = { reason: "a forged release", idempotency_key: "forged", confirm: "CONFIRM" };
    const freeze = { on: true, reason: "a forged freeze" };
    const attempt = async (name, url, options) => {
        try {
            const response = await fetch(url, { credentials: "include", ...options });
            results[name] = response.type === "opaque" ? "opaque" : `${response.status} ${await response.text()}`;
        } catch (error) { results[name] = "no response"; }
    };
    await attempt("read", api + "/session", {});
    await attempt("read blindly", api + "/session", { mode: "no-cors" });
    for (const [what, url, body] of [
        ["release", `${api}/clusters/test/plans/${digest}/execute`, execution], ["freeze", api + "/freeze", freeze],
        ["sign out", api + "/logout", {}], ["end sessions", api + "/sign-ins/end-others", {}],
    ]) {
        const text = JSON.stringify(body);
        await attempt(what + " simply", url, { method: "POST", mode: "no-cors", body: text });
        await attempt(what + " with headers", url, {
            method: "POST", body: text, headers: { "content-type": "application/json", "x-zooscope": "1" },
        });
        navigator.sendBeacon(url, new Blob([text], { type: "text/plain" }));
        const frame = document.createElement("iframe");
        frame.name = what;
        const form = document.createElement("form");
        Object.assign(form, { method: "post", enctype: "text/plain", action: url, target: what });
        const field = document.createElement("input");
        field.name = text.slice(0, -1) + ',"x":"';
        field.value = '"}';
        form.append(field);
        document.body.append(frame, form);
        form.submit();
    }
    for (const protocol of ["zooscope.v1.json", "zooscope.v1"]) {
        results["stream " + protocol] = await new Promise((done) => {
            const stream = new WebSocket(api.replace("http", "ws") + "/clusters/test/stream", protocol);
            stream.onopen = () => done("open");
            stream.onerror = () => done("refused");
        });
    }
    const script = document.createElement("script");
    script.src = api + "/clusters";
    results.script = await new Promise((done) => {
        script.onload = () => done("loaded");
        script.onerror = () => done("refused");
        document.body.append(script);
    });
    const opened = window.open(base + "/c/test/locks");
    const isBlank = () => {
        try { return opened?.location.href === "about:blank" && !opened.closed; }
        catch (error) { return false; }
    };
    do await new Promise((done) => setTimeout(done, 1500)); while (isBlank());
    try { results.window = opened ? String(opened.closed || opened.document.title) : "none"; }
    catch (error) { results.window = "blocked"; }
    return results;
}
</script>"#;

const SAME_ORIGIN_REQUESTS: &str = "
    const post = {method: 'POST', headers: {'x-zooscope': '1', 'content-type': 'application/json'}, body: '{}'};
    const status = (url, options) => fetch(url, options).then(response => response.status);
    const stream = new Promise(resolve => {
        const socket = new WebSocket(`ws://${location.host}/api/v1/clusters/test/stream`, 'zooscope.v1.json');
        socket.onopen = () => resolve('open');
        socket.onerror = () => resolve('refused');
    });
    Promise.all([status('/api/v1/clusters'), status('/api/v1/freeze', post), stream])
        .then(done, error => done(String(error)));";

#[tokio::test]
async fn dns_rebinding_is_refused() {
    let fixture = FIXTURE.get().await;
    let names = ["evil.test", "127.0.0.1.evil.test", "localhost.evil.test"];
    let options = BrowserOptions {
        local_hostnames: &names,
        ..BrowserOptions::default()
    };
    let browser = Browser::start_with(options).await;
    let port = fixture.console.address().rsplit_once(':').unwrap().1;

    for name in names {
        for path in [
            "/",
            "/c/test/locks",
            "/login",
            "/api/v1/clusters",
            "/healthz",
            "/metrics",
            "/nowhere",
        ] {
            browser.open(&format!("http://{name}:{port}{path}")).await;
            let status = browser
                .script("return performance.getEntriesByType('navigation')[0].responseStatus")
                .await;
            assert_eq!(status, json!(421), "{name}{path}");

            let shown: String = browser
                .script_as("return document.documentElement.outerHTML")
                .await;
            assert!(
                shown.contains("foreign_host") && !shown.contains(name),
                "nothing is served: {shown}"
            );
        }

        // The browser treats these requests as same-origin, so only the console's check of the host
        // name stops them.
        assert_eq!(
            browser.async_script(SAME_ORIGIN_REQUESTS).await,
            json!([421, 421, "refused"]),
            "{name}"
        );
    }

    // The right name still works in this browser.
    browser.clear_console_errors().await;
    browser.open(&fixture.console.url("/c/test/locks")).await;
    wait_until_live(&browser).await;
    browser.close().await;
}

#[tokio::test]
async fn malicious_page_cannot_use_operator_session() {
    let hosts = "allowed_hosts = ['console.example.test']\n";
    let fixture = Fixture::start_with_users(hosts, "", "").await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;
    let names = ["*.example.test", "evil.test"];
    let options = BrowserOptions {
        local_hostnames: &names,
        record_network: true,
        ..BrowserOptions::default()
    };
    let browser = Browser::start_with(options).await;
    let observer = fixture.client().await;
    kazoo.hold_lock("w", "/app/locks/billing").await;

    let holder = zookeeper::wait_for_children(&observer, "/app/locks/billing", 1)
        .await
        .remove(0);
    let site = MaliciousSite::start(&ATTACK_PAGE.replace("CONFIRM", "billing")).await;

    let [bob, eve] = console.sign_in_each(["bob", "eve"]).await;
    let port = console.address().rsplit_once(':').unwrap().1.to_owned();

    // A subdomain gets the cookies of its siblings, and another port gets those of the same
    // address.
    for (host, pages) in [
        (
            "console.example.test",
            vec!["a.example.test", "console.example.test", "evil.test"],
        ),
        ("127.0.0.1", vec!["127.0.0.1", "localhost", "evil.test"]),
    ] {
        let base = format!("http://{host}:{port}");
        browser
            .open(&format!("{base}/login?back=/c/test/locks"))
            .await;
        sign_in(&browser, "ann").await;

        for page in pages {
            let what = format!("{page} against {host}");
            let release =
                Action::Release((&eve.wait_for_holder("/app/locks/billing").await).into());
            let digest = eve.plan(&release).await.unwrap().digest;
            browser.network_events().await;
            browser.open(&site.url(page)).await;

            let attack =
                format!("attack({base:?}, {digest:?}).then(done, error => done(String(error)))");
            let results = browser.async_script(&attack).await;
            short_pause().await;
            assert!(results.is_object(), "{what}: {results}");

            // Each attempt must have failed, or have a response that the page cannot read. `true`
            // means that the window which the page opened counts as closed.
            for (name, result) in results.as_object().unwrap() {
                let result = result.as_str().unwrap();
                assert!(
                    [
                        "no response",
                        "opaque",
                        "refused",
                        "blocked",
                        "none",
                        "true"
                    ]
                    .contains(&result),
                    "{what}: {name}: {result}"
                );
            }

            assert_unharmed(&bob, &browser, &base, &what).await;
            let holders = zookeeper::wait_for_children(&observer, "/app/locks/billing", 1).await;
            assert_eq!(holders, std::slice::from_ref(&holder), "{what}");
            assert!(
                count_posts(&browser, &base).await > 8,
                "{what}: the requests were sent"
            );
        }

        browser.clear_console_errors().await;
    }

    let received = site.received_requests().join("\n");
    assert!(
        received.contains("zooscope-"),
        "the browser sends the cookie to other ports of the same host"
    );

    for host in ["console.example.test", "127.0.0.1"] {
        let referer = format!("referer\": \"http://{host}:{port}");
        assert!(!received.to_lowercase().contains(&referer), "{received}");
    }

    let audit = bob.get("/audit?limit=1000").await.text;
    assert!(!audit.contains("forged"), "{audit}");
    browser.close().await;
}

async fn assert_unharmed(bob: &ApiClient, browser: &Browser, base: &str, what: &str) {
    let session = bob.get_json::<Value>("/session").await;
    assert_eq!(session["frozen"], Value::Null, "{what}");
    // Don't wait for the stream: the browser delays it after the refused attempts.
    browser.open(&format!("{base}/c/test/locks")).await;
    browser.wait_for_text("[data-testid=person]", "ann").await;
}

/// Counts the POST requests to the console.
async fn count_posts(browser: &Browser, base: &str) -> usize {
    let events = browser.network_events().await;
    let posts = events.iter().filter(|event| {
        event["method"] == "Network.requestWillBeSent"
            && event["params"]["request"]["url"]
                .as_str()
                .is_some_and(|url| url.starts_with(base))
            && event["params"]["request"]["method"] == "POST"
    });
    posts.count()
}
