//! Commands that fantoccini does not support: network traffic, storage and policy violations.

use serde_json::{Value, json};

use super::{Browser, ConsoleLine};
use crate::HTTP;

/// A script that records violations of the content security policy. It runs before the scripts of
/// every page.
const RECORD_CSP_VIOLATIONS: &str = "
    window.cspViolations = [];
    document.addEventListener('securitypolicyviolation', event => window.cspViolations.push(
        `${event.effectiveDirective}: ${event.blockedURI} ${event.sample} at ${location.pathname}`));";

const READ_STORAGE: &str = "
    (async () => {
        const stored = {
            local: {...localStorage}, session: {...sessionStorage}, cookie: document.cookie, state: history.state,
            address: location.href, referrer: document.referrer, name: window.name,
            databases: (await indexedDB.databases()).map(database => database.name),
            caches: window.caches ? await caches.keys() : [],
            workers: navigator.serviceWorker ? (await navigator.serviceWorker.getRegistrations()).length : 0,
        };
        return JSON.stringify(stored);
    })().then(done, error => done(`failed: ${error}`));";

impl Browser {
    /// Starts recording violations of the content security policy. Call it before the page is
    /// opened.
    pub async fn record_csp_violations(&self) {
        let source = json!({"source": RECORD_CSP_VIOLATIONS});
        self.devtools("Page.addScriptToEvaluateOnNewDocument", source)
            .await;
    }

    /// Violations of the content security policy on the current page.
    pub async fn csp_violations(&self) -> Vec<String> {
        self.script_as("return window.cspViolations").await
    }

    /// Makes all requests fail whose URL matches one of the patterns, in which `*` is a wildcard.
    /// Replaces earlier patterns.
    pub async fn block_requests(&self, patterns: &[&str]) {
        self.devtools("Network.enable", json!({})).await;
        self.devtools("Network.setBlockedURLs", json!({"urls": patterns}))
            .await;
    }

    /// The new network events of the DevTools protocol. Needs [`BrowserOptions::record_network`].
    pub async fn network_events(&self) -> Vec<Value> {
        let lines = self.log_lines("performance").await;
        let events = lines.iter().filter_map(|line| {
            let message: Value = serde_json::from_str(&line.message).ok()?;
            let event = message["message"].clone();
            event["method"]
                .as_str()?
                .starts_with("Network.")
                .then_some(event)
        });
        events.collect()
    }

    /// Everything that the page has stored and can read.
    pub async fn stored_data(&self) -> String {
        let stored = self
            .async_script(READ_STORAGE)
            .await
            .as_str()
            .unwrap_or_default()
            .to_owned();
        assert!(stored.starts_with('{'), "cannot read the storage: {stored}");
        stored
    }

    /// Sends a command of the Chrome DevTools Protocol.
    pub(super) async fn devtools(&self, command: &str, parameters: Value) -> Value {
        self.post(
            "goog/cdp/execute",
            &json!({"cmd": command, "params": parameters}),
        )
        .await
    }

    /// Returns the new lines of one of the browser's logs. The log `browser` is the JavaScript
    /// console, and `performance` has the network events.
    pub(super) async fn log_lines(&self, log: &str) -> Vec<ConsoleLine> {
        serde_json::from_value(self.post("se/log", &json!({"type": log})).await).expect("log lines")
    }

    async fn post(&self, command: &str, body: &Value) -> Value {
        let url = self
            .driver
            .url(&format!("/session/{}/{command}", self.session));
        let response = HTTP
            .post(url)
            .json(body)
            .send()
            .await
            .expect("chromedriver responds");
        let status = response.status();
        let mut reply: Value = response.json().await.expect("JSON");
        assert!(status.is_success(), "chromedriver refused {body}: {reply}");

        reply["value"].take()
    }
}
