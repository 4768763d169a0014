//! Measures the time until the overview appears over a slow line, in a browser that has never seen
//! the console.

use std::time::Duration;

use serde::Deserialize;
use serde_json::json;

use crate::Console;
use crate::browser::Browser;
use crate::console::CLUSTER;

pub const BITS_PER_SECOND: u64 = 10_000_000;
/// The round trip to a data centre on the same continent.
pub const LATENCY: Duration = Duration::from_millis(40);

#[derive(Debug, Clone, Copy)]
pub struct FirstScreen {
    /// The time from the start of the navigation until the overview shows the number of locks. Only
    /// the stream delivers that number.
    pub shown: Duration,
    /// The compressed size of the scripts, styles, fonts and WebAssembly that had arrived by then.
    pub bytes: u64,
    /// How long the same browser needs only to download these files.
    pub plain_download: Duration,
}

/// An entry of the browser's Resource Timing API.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Asset {
    #[serde(rename = "name")]
    url: String,
    /// The number of bytes that were transferred. It is zero if the file came from the cache.
    transfer_size: u64,
    encoded_body_size: u64,
}

/// Measures the first screen. Panics if a file came from the cache, or if the files arrived faster
/// than the throttled line allows.
pub async fn measure(console: &Console, locks: usize) -> FirstScreen {
    let browser = Browser::start().await;
    browser.throttle_network(BITS_PER_SECOND, LATENCY).await;

    let shows_locks = format!(
        "document.querySelector('[data-testid=all-locks]')?.textContent.replace(/\\D/g, '') === '{locks}'"
    );
    browser
        .open(&console.url(&format!("/c/{CLUSTER}/overview")))
        .await;
    let shown_ms = browser.time_since_navigation(&shows_locks).await;

    let assets = assets_until(&browser, shown_ms).await;
    let plain_download = download(&browser, &assets).await;
    browser.close().await;

    let first_screen = FirstScreen {
        shown: Duration::from_secs_f64(shown_ms / 1_000.0),
        bytes: assets.iter().map(|asset| asset.encoded_body_size).sum(),
        plain_download,
    };
    assert_cache_was_cold(&assets);
    assert_line_was_slow(first_screen);
    first_screen
}

/// Returns the files that had arrived `end_ms` after the start of the navigation.
async fn assets_until(browser: &Browser, end_ms: f64) -> Vec<Asset> {
    let script = format!(
        "return performance.getEntriesByType('resource')
            .filter(entry => entry.name.includes('/assets/') && entry.responseEnd <= {end_ms})
            .map(({{name, transferSize, encodedBodySize}}) => ({{name, transferSize, encodedBodySize}}))"
    );
    browser.script_as(&script).await
}

/// Downloads all files at once, bypassing the cache, and returns how long that took.
async fn download(browser: &Browser, assets: &[Asset]) -> Duration {
    let urls = json!(Vec::from_iter(assets.iter().map(|asset| &asset.url)));
    let script = format!(
        "const start = performance.now();
        const load = async url => (await fetch(url, {{cache: 'no-store'}})).arrayBuffer();
        Promise.all({urls}.map(load)).then(() => done(performance.now() - start), error => done(String(error)));"
    );

    let result = browser.async_script(&script).await;
    let millis = result
        .as_f64()
        .unwrap_or_else(|| panic!("cannot download {urls}: {result}"));
    Duration::from_secs_f64(millis / 1_000.0)
}

fn assert_cache_was_cold(assets: &[Asset]) {
    assert!(
        assets.iter().any(|asset| asset.url.ends_with(".wasm")),
        "the browser did not report the WebAssembly module: {assets:#?}"
    );
    assert!(
        assets
            .iter()
            .all(|asset| asset.transfer_size > asset.encoded_body_size),
        "a file came from the cache: {assets:#?}"
    );
}

/// Asserts that the line was really throttled. The time of the plain download is the real evidence,
/// because the first screen could also be late on a slow processor.
fn assert_line_was_slow(first_screen: FirstScreen) {
    let shortest =
        Duration::from_secs_f64(first_screen.bytes as f64 * 8.0 / BITS_PER_SECOND as f64);
    assert!(
        first_screen.shown.min(first_screen.plain_download) >= shortest,
        "the line was not throttled, because it needs at least {shortest:?}: {first_screen:?}"
    );
}
