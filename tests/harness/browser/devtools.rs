//! Observes network traffic, storage and policy violations.

use serde_json::{Value, json};

use super::Browser;

/// Runs before the scripts of every page.
const RECORD_CSP_VIOLATIONS: &str = "
    window.forbidden = [];
    document.addEventListener('securitypolicyviolation', event => window.forbidden.push(
        `${event.effectiveDirective}: ${event.blockedURI} ${event.sample} at ${location.pathname}`));";

const READ_STORAGE: &str = "
    const done = arguments[arguments.length - 1];
    (async () => {
        const kept = {
            local: {...localStorage}, session: {...sessionStorage}, cookie: document.cookie, state: history.state,
            address: location.href, referrer: document.referrer, name: window.name,
            databases: (await indexedDB.databases()).map(one => one.name),
            caches: window.caches ? await caches.keys() : [],
            workers: navigator.serviceWorker ? (await navigator.serviceWorker.getRegistrations()).length : 0,
        };
        return JSON.stringify(kept);
    })().then(done, error => done(`failed: ${error}`));";

impl Browser {
    /// Must be called before the page is opened.
    pub async fn record_csp_violations(&self) {
        let source = json!({"source": RECORD_CSP_VIOLATIONS});
        self.driver.devtools(&self.session, "Page.addScriptToEvaluateOnNewDocument", source).await;
    }

    /// Violations of the content security policy on the current page.
    pub async fn csp_violations(&self) -> Vec<String> {
        let found = self.script("return window.forbidden").await;
        let found =
            found.as_array().unwrap_or_else(|| panic!("`record_csp_violations` was not called: {found}"));
        found.iter().filter_map(|line| Some(line.as_str()?.to_owned())).collect()
    }

    /// The new network events of the DevTools protocol. Needs [`BrowserOptions::record_network`].
    pub async fn network_events(&self) -> Vec<Value> {
        let lines = self.driver.log_lines(&self.session, "performance").await;
        let events = lines.iter().filter_map(|line| {
            let message: Value = serde_json::from_str(line["message"].as_str()?).ok()?;
            let event = message["message"].clone();
            event["method"].as_str()?.starts_with("Network.").then_some(event)
        });
        events.collect()
    }

    /// Everything that the page has stored and can read.
    pub async fn stored_data(&self) -> String {
        let kept = self.client.execute_async(READ_STORAGE, Vec::new()).await.expect("the script runs");
        let kept = kept.as_str().unwrap_or_default().to_owned();
        assert!(kept.starts_with('{'), "the storage can be read: {kept}");
        kept
    }
}
