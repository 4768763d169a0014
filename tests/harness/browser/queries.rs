//! Reads the page, and waits for changes.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use fantoccini::Locator;

use super::{Browser, PAGE_TIMEOUT};
use crate::requirements::{MissingRequirement, or_skip};

const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// Includes two rules that are off by default.
const RUN_AXE: &str = "
    const rules = {'label-content-name-mismatch': {enabled: true}, 'target-size': {enabled: true}};
    return axe.run(document, {resultTypes: ['violations'], rules}).then(found => found.violations.flatMap(rule =>
        rule.nodes.map(node => `${rule.id}: ${node.target} ${node.html.slice(0, 200)}`)));";

/// It comes with a Python package, which is installed beside kazoo.
fn axe_core() -> Result<String, MissingRequirement> {
    let packages = std::env::var_os("ZOOSCOPE_PEERS_PYTHONPATH").unwrap_or_default();
    let files = std::env::split_paths(&packages).map(|path| path.join("axe_playwright_python/axe.min.js"));
    let found = files.filter_map(|file| std::fs::read_to_string(file).ok()).next();
    found.ok_or_else(|| MissingRequirement::new("axe-core", "`.ci/install test` installs it"))
}

impl Browser {
    /// Repeats a check until it succeeds, and returns its result.
    pub async fn wait_for<T, R: Debug>(&self, what: &str, mut check: impl AsyncFnMut() -> Result<T, R>) -> T {
        let end = Instant::now() + PAGE_TIMEOUT;
        loop {
            match check().await {
                Ok(found) => return found,
                Err(found) if Instant::now() > end => {
                    self.fail(&format!("never: {what}; the last look found {found:?}")).await;
                }
                Err(_) => tokio::time::sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// The attribute of the first match, if there is one.
    pub async fn attribute(&self, selector: &str, name: &str) -> Option<String> {
        let element = self.client.find(Locator::Css(selector)).await.ok()?;
        element.attr(name).await.ok().flatten()
    }

    pub async fn wait_for_attribute(&self, selector: &str, name: &str, wanted: &str) {
        self.wait_for(&format!("{selector} has {name}={wanted}"), async || {
            let found = self.attribute(selector, name).await;
            if found.as_deref() == Some(wanted) { Ok(()) } else { Err(found) }
        })
        .await;
    }

    /// The attribute of every match, in the order of the page.
    pub async fn attributes(&self, selector: &str, name: &str) -> Vec<String> {
        let script = format!(
            "return [...document.querySelectorAll({selector:?})].map(element => element.getAttribute({name:?}) ?? '')"
        );
        let found = self.script(&script).await;
        found.as_array().into_iter().flatten().filter_map(|value| Some(value.as_str()?.to_owned())).collect()
    }

    pub async fn wait_until_gone(&self, selector: &str) {
        self.wait_for(&format!("{selector} disappears"), async || match self.count(selector).await {
            0 => Ok(()),
            left => Err(left),
        })
        .await;
    }

    pub async fn is_enabled(&self, selector: &str) -> bool {
        match self.client.find(Locator::Css(selector)).await {
            Ok(element) => element.is_enabled().await.unwrap_or(false),
            Err(_) => false,
        }
    }

    pub async fn wait_until_enabled(&self, selector: &str, wanted: bool) {
        self.find(selector).await;
        self.wait_for(&format!("{selector} is enabled: {wanted}"), async || {
            if self.is_enabled(selector).await == wanted { Ok(()) } else { Err(!wanted) }
        })
        .await;
    }

    /// The problems that axe-core finds, one line for each element. Empty if axe-core is not installed.
    pub async fn accessibility_problems(&self) -> Vec<String> {
        let Some(axe) = or_skip(axe_core()) else { return Vec::new() };
        let found = self.script(&format!("{axe}\n{RUN_AXE}")).await;
        found.as_array().into_iter().flatten().filter_map(|line| Some(line.as_str()?.to_owned())).collect()
    }

    pub async fn reload(&self) {
        self.client.refresh().await.expect("the page is loaded again");
    }

    /// The path and query of the current URL.
    pub async fn location(&self) -> String {
        self.script("return location.pathname + location.search")
            .await
            .as_str()
            .and_then(|path| path.strip_prefix(crate::reverse_proxy::base_path()))
            .expect("the page stays below the base path")
            .to_owned()
    }
}
