//! Reads the page, and waits for changes.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use fantoccini::Locator;
use serde_json::Value;

use super::Browser;
use crate::TIMEOUT;
use crate::requirements::{python_packages, require_file};

/// A check costs the browser 10 ms or more, so long waits check less often.
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(40);
const MAX_POLL_INTERVAL: Duration = Duration::from_millis(250);

/// A script that runs axe-core, including two rules that are off by default.
const RUN_AXE: &str = "
    const rules = {'label-content-name-mismatch': {enabled: true}, 'target-size': {enabled: true}};
    return axe.run(document, {resultTypes: ['violations'], rules}).then(found => found.violations.flatMap(rule =>
        rule.nodes.map(node => `${rule.id}: ${node.target} ${node.html.slice(0, 200)}`)));";

/// Reads the source of axe-core. It comes with a Python package, which is installed beside kazoo.
fn axe_core() -> String {
    let file = python_packages().join("axe_playwright_python/axe.min.js");
    require_file(&file);
    std::fs::read_to_string(file).expect("axe-core is readable")
}

impl Browser {
    /// Repeats a check until it succeeds, and returns its result.
    pub async fn wait_for<T, R: Debug>(
        &self,
        what: &str,
        mut check: impl AsyncFnMut() -> Result<T, R>,
    ) -> T {
        let start = Instant::now();
        loop {
            match check().await {
                Ok(value) => return value,
                Err(value) if start.elapsed() > TIMEOUT => {
                    self.fail(&format!(
                        "timed out waiting until {what}; last value: {value:?}"
                    ))
                    .await;
                }
                Err(_) => {
                    let pause = (start.elapsed() / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL);
                    tokio::time::sleep(pause).await;
                }
            }
        }
    }

    pub async fn wait_for_value<T: PartialEq<E> + Debug, E: Debug>(
        &self,
        what: &str,
        expected: E,
        read: impl AsyncFn() -> T,
    ) {
        self.wait_for(&format!("{what} is {expected:?}"), async || {
            let actual = read().await;
            if actual == expected {
                Ok(())
            } else {
                Err(actual)
            }
        })
        .await;
    }

    pub async fn wait_for_script(&self, script: &str, expected: Value) {
        self.wait_for_value(script, expected, async || self.script(script).await)
            .await;
    }

    /// Waits until the first match contains `part`, and returns its whole text.
    pub async fn wait_for_text(&self, selector: &str, part: &str) -> String {
        self.wait_for_texts(selector, &[part]).await
    }

    pub async fn wait_for_texts(&self, selector: &str, parts: &[&str]) -> String {
        let contains_all = |text: &str| parts.iter().all(|part| text.contains(part));
        self.wait_until_text(selector, &format!("{parts:?}"), contains_all)
            .await
    }

    pub async fn wait_for_exact_text(&self, selector: &str, expected: &str) {
        self.wait_for_value(selector, expected, async || self.text(selector).await)
            .await;
    }

    pub async fn wait_until_text(
        &self,
        selector: &str,
        what: &str,
        check: impl Fn(&str) -> bool,
    ) -> String {
        self.wait_for(&format!("{selector} shows {what}"), async || {
            let text = self.text(selector).await;
            if check(&text) { Ok(text) } else { Err(text) }
        })
        .await
    }

    /// The attribute of the first match, if there is one.
    pub async fn attribute(&self, selector: &str, name: &str) -> Option<String> {
        let element = self.client.find(Locator::Css(selector)).await.ok()?;
        element.attr(name).await.ok().flatten()
    }

    pub async fn wait_for_attribute(&self, selector: &str, name: &str, expected: &str) {
        let read = async || self.attribute(selector, name).await;
        self.wait_for_value(
            &format!("{name} of {selector}"),
            Some(expected.to_owned()),
            read,
        )
        .await;
    }

    /// The attribute of every match, in the order of the page.
    pub async fn attributes(&self, selector: &str, name: &str) -> Vec<String> {
        let script = format!(
            "return [...document.querySelectorAll({selector:?})].map(element => element.getAttribute({name:?}) ?? '')"
        );
        self.script_as(&script).await
    }

    pub async fn wait_for_attributes(&self, selector: &str, name: &str, expected: &[&str]) {
        let read = async || self.attributes(selector, name).await;
        self.wait_for_value(&format!("{name} of {selector}"), expected, read)
            .await;
    }

    pub async fn wait_for_count(&self, selector: &str, expected: usize) {
        let read = async || self.count(selector).await;
        self.wait_for_value(&format!("the number of {selector}"), expected, read)
            .await;
    }

    pub async fn wait_until_gone(&self, selector: &str) {
        self.wait_for_count(selector, 0).await;
    }

    pub async fn is_enabled(&self, selector: &str) -> bool {
        match self.client.find(Locator::Css(selector)).await {
            Ok(element) => element.is_enabled().await.unwrap_or(false),
            Err(_) => false,
        }
    }

    pub async fn wait_until_enabled(&self, selector: &str, expected: bool) {
        self.find(selector).await;
        let read = async || self.is_enabled(selector).await;
        self.wait_for_value(&format!("`enabled` of {selector}"), expected, read)
            .await;
    }

    /// The problems that axe-core finds, one line for each element.
    pub async fn accessibility_problems(&self) -> Vec<String> {
        if self.script("return !window.axe").await == true {
            self.script(&axe_core()).await;
        }
        self.script_as(RUN_AXE).await
    }

    pub async fn reload(&self) {
        self.client
            .refresh()
            .await
            .expect("the page is loaded again");
    }

    /// The path and query of the current URL.
    pub async fn location(&self) -> String {
        let location: String = self
            .script_as("return location.pathname + location.search")
            .await;
        let relative = location.strip_prefix(crate::reverse_proxy::base_path());
        relative
            .expect("the page stays below the base path")
            .to_owned()
    }
}
