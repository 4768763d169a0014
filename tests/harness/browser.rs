//! A headless Chromium with a new profile, driven by chromedriver.

mod clicks;
mod delays;
mod devtools;
mod driver;
mod editor;
mod performance;
mod queries;

use std::path::PathBuf;

use fantoccini::elements::Element;
use fantoccini::key::Key;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use parking_lot::Mutex;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use crate::requirements::{is_root, require};
use driver::Driver;
pub use performance::Frames;

/// A script that finds words and durations which are broken across lines. It skips znode data and
/// generated names such as UUIDs, which may break anywhere.
const FIND_BROKEN_WORDS: &str = r"
    const WORDS = /\d+[dhm]\s\d+[hms]\b|\d[\d.,]*\sm?s\b|[A-Za-z0-9]{2,}/g;
    const isGenerated = word => word.length > 20 || /[0-9a-f]{10}/.test(word);
    const broken = [];
    const range = document.createRange();
    const lineCount = () => new Set([...range.getClientRects()].filter(box => box.width > 0).map(box => Math.round(box.top))).size;

    const texts = document.createTreeWalker(document.body, NodeFilter.SHOW_TEXT);
    for (let text; (text = texts.nextNode()); ) {
        const element = text.parentElement;
        range.selectNodeContents(text);
        if (lineCount() < 2 || !element.checkVisibility() || element.closest('pre, textarea, .data, .diff, .merge')) continue;

        for (const word of text.data.matchAll(WORDS)) {
            range.setStart(text, word.index);
            range.setEnd(text, word.index + word[0].length);
            const isContender = /[0-9a-f]{32}__$/.test(text.data.slice(0, word.index));
            if (lineCount() > 1 && !isGenerated(word[0]) && !isContender) {
                broken.push(`${word[0]} in ${element.closest('[class]')?.className}: ${text.data.slice(0, 80)}`);
            }
        }
    }
    return broken;";

/// The screen widths of a desktop and of a phone, in pixels.
pub const SCREEN_WIDTHS: [u32; 2] = [1440, 390];

/// Failed requests that are normal and do not fail a test. An open dialog requests its plan again
/// every few seconds, which is refused once the target has changed, even if the action itself
/// changed it. A form also requests plans for half-typed input.
const EXPECTED_REFUSALS: [&str; 4] = [
    "/plans?dry_run=true - Failed to load resource: the server responded with a status of 4",
    "/plans - Failed to load resource: the server responded with a status of 404",
    "/plans - Failed to load resource: the server responded with a status of 409",
    // The page of a missing lock asks whether the lock was in a left-out subtree at the shown time.
    "/locks/at?",
];

/// Browser flags that skip validating all WebAssembly in advance, and optimising it. A test's page
/// is too short-lived for either to pay off.
const LAZY_WEBASSEMBLY: &str =
    "--js-flags=--wasm-lazy-validation --no-wasm-tier-up --no-wasm-dynamic-tiering";

/// A script that reads the visible text of an element. WebDriver's own command for that takes six
/// times as much processor time. Note that only HTML elements have an `innerText`.
const READ_TEXT: &str = r"
    const element = document.querySelector(arguments[0]);
    if (!element?.checkVisibility({opacityProperty: true, visibilityProperty: true})) return '';
    const editors = [...element.querySelectorAll('.code-editor-host')].filter(host => host.checkVisibility());
    const edited = editors.map(host => host.shadowRoot?.querySelector('.cm-content')?.innerText ?? '');
    const text = [element.innerText ?? element.textContent, ...edited].join('\n');
    return text.replace(/[\t\u00a0]/g, ' ').replace(/\n\s*\n/g, '\n').trim();";

#[derive(Debug)]
pub struct Browser {
    client: Client,
    session: String,
    driver: Driver,
    console_errors: Mutex<Vec<ConsoleLine>>,
    ignored_failures: Mutex<Vec<String>>,
    defects: Mutex<Vec<String>>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct BrowserOptions<'a> {
    /// Host names, such as `*.example.test`, that resolve to this machine.
    pub local_hostnames: &'a [&'a str],
    /// Whether to record network traffic, which [`Browser::network_events`] needs.
    pub record_network: bool,
    /// Tests run without animations by default, because drawing their frames takes a sixth of the
    /// browser's time.
    pub keep_animations: bool,
}

#[derive(Debug, Clone, Deserialize)]
pub struct ConsoleLine {
    /// The log level: `SEVERE`, `WARNING`, `INFO` or `DEBUG`.
    pub level: String,
    /// The origin of the line. It is `network` for a failed request or WebSocket.
    #[serde(default)]
    source: String,
    pub message: String,
}

impl Browser {
    pub async fn start() -> Self {
        Self::start_with(BrowserOptions::default()).await
    }

    pub async fn start_with(options: BrowserOptions<'_>) -> Self {
        let driver = require(Driver::start().await);
        let mut arguments = vec![
            "--disable-gpu".to_owned(),
            "--disable-dev-shm-usage".to_owned(),
            "--no-first-run".to_owned(),
            "--disable-background-networking".to_owned(),
            "--force-device-scale-factor=1".to_owned(),
            "--window-size=1440,900".to_owned(),
            format!("--user-data-dir={}", driver.profile_directory().display()),
        ];

        // The benchmarks are release builds, and must measure the browser that users have.
        if cfg!(debug_assertions) {
            arguments.push(LAZY_WEBASSEMBLY.to_owned());
            if !options.keep_animations {
                arguments.push("--force-prefers-reduced-motion".to_owned());
            }
        }

        if !options.local_hostnames.is_empty() {
            let rules: Vec<_> = options
                .local_hostnames
                .iter()
                .map(|name| format!("MAP {name} 127.0.0.1"))
                .collect();
            arguments.push(format!("--host-resolver-rules={}", rules.join(",")));
        }

        if is_root() {
            // Chromium's sandbox does not work as root.
            arguments.push("--no-sandbox".to_owned());
        }

        let mut capabilities = serde_json::Map::new();
        if driver
            .chromium
            .to_string_lossy()
            .ends_with("headless-shell")
        {
            capabilities.insert("browserName".to_owned(), json!("chrome-headless-shell"));
            // Without this flag, the headless shell rounds the width of each letter to whole
            // pixels, unlike the full browser.
            arguments.push("--font-render-hinting=none".to_owned());
        } else {
            arguments.push("--headless=new".to_owned());
        }
        capabilities.insert(
            "goog:chromeOptions".to_owned(),
            json!({"args": arguments, "binary": driver.chromium}),
        );

        let mut logs = json!({"browser": "ALL"});
        if options.record_network {
            logs["performance"] = json!("ALL");
        }

        capabilities.insert("goog:loggingPrefs".to_owned(), logs);
        let mut builder = ClientBuilder::new(HttpConnector::new());
        let client = builder
            .capabilities(capabilities)
            .connect(&driver.url(""))
            .await;
        let client = client
            .unwrap_or_else(|error| panic!("cannot start Chromium: {error}; {}", driver.log()));
        let session = client
            .session_id()
            .await
            .ok()
            .flatten()
            .expect("a chromedriver session");

        let browser = Self {
            client,
            session,
            driver,
            console_errors: Mutex::default(),
            ignored_failures: Mutex::new(EXPECTED_REFUSALS.map(str::to_owned).to_vec()),
            defects: Mutex::default(),
        };
        browser.delay_pages().await;
        browser
    }

    /// Returns the underlying fantoccini client, for anything that this type has no method for.
    pub fn client(&self) -> &Client {
        &self.client
    }

    pub async fn open(&self, url: &str) {
        self.client
            .goto(url)
            .await
            .unwrap_or_else(|error| panic!("{url}: {error}"));
    }

    /// Waits for the element with this `data-testid`.
    pub async fn find_id(&self, id: &str) -> Element {
        self.find(&format!("[data-testid=\"{id}\"]")).await
    }

    /// Waits for the first element that matches a CSS selector.
    pub async fn find(&self, selector: &str) -> Element {
        // Navigation causes several kinds of errors, so retry after any of them.
        self.wait_for(&format!("{selector} exists"), async || {
            self.client.find(Locator::Css(selector)).await
        })
        .await
    }

    pub async fn count(&self, selector: &str) -> usize {
        self.client
            .find_all(Locator::Css(selector))
            .await
            .map_or(0, |found| found.len())
    }

    /// Returns the visible text of the first match without empty lines, followed by the text of any
    /// code editors inside it. The text is empty if nothing matches, or while a page loads.
    pub async fn text(&self, selector: &str) -> String {
        let text = self.client.execute(READ_TEXT, vec![json!(selector)]).await;
        text.ok()
            .and_then(|text| serde_json::from_value(text).ok())
            .unwrap_or_default()
    }

    /// Replaces the text of the field with this `data-testid`. Retries if the page replaces the
    /// field.
    pub async fn fill(&self, id: &str, text: &str) {
        self.wait_for(&format!("{id} accepts text"), async || {
            let element = self.find_id(id).await;
            self.wait_for_frame().await;
            element.clear().await?;
            element.send_keys(text).await
        })
        .await;
    }

    pub async fn press_key(&self, key: Key) {
        self.type_keys(&key.to_string()).await;
    }

    /// Types into the focused element.
    pub async fn type_keys(&self, keys: &str) {
        use fantoccini::actions::{InputSource as _, KeyAction, KeyActions};

        let mut actions = KeyActions::new("keyboard".to_owned());
        for key in keys.chars() {
            actions = actions
                .then(KeyAction::Down { value: key })
                .then(KeyAction::Up { value: key });
        }

        self.wait_for_frame().await;
        self.client
            .perform_actions(actions)
            .await
            .expect("the browser accepts keys");
    }

    /// Moves the mouse horizontally across an element. `shares` are the start and the end, as
    /// fractions of the element's width. With `is_drag`, the mouse button is held down meanwhile.
    pub async fn move_mouse(&self, selector: &str, shares: [f64; 2], is_drag: bool) {
        use fantoccini::actions::{
            InputSource as _, MOUSE_BUTTON_LEFT, MouseActions, PointerAction,
        };

        let [from, to] = self.moves_across(selector, shares).await;
        let button = MOUSE_BUTTON_LEFT;
        let actions = MouseActions::new("mouse".to_owned()).then(from);
        let actions = match is_drag {
            true => actions
                .then(PointerAction::Down { button })
                .then(to)
                .then(PointerAction::Up { button }),
            false => actions.then(to),
        };

        self.client
            .perform_actions(actions)
            .await
            .expect("the browser accepts the mouse");
    }

    /// Drags a finger horizontally across an element. `shares` are the start and the end, as
    /// fractions of the element's width.
    pub async fn swipe(&self, selector: &str, shares: [f64; 2]) {
        use fantoccini::actions::{InputSource as _, PointerAction, TouchActions};

        let [from, to] = self.moves_across(selector, shares).await;
        let actions = TouchActions::new("finger".to_owned())
            .then(from)
            .then(PointerAction::Down { button: 0 })
            .then(to)
            .then(PointerAction::Up { button: 0 });

        let performed = self.client.perform_actions(actions).await;
        performed.expect("the browser accepts touches");
    }

    async fn moves_across(
        &self,
        selector: &str,
        shares: [f64; 2],
    ) -> [fantoccini::actions::PointerAction; 2] {
        self.find(selector).await;
        let [left, width, middle]: [f64; 3] = self
            .script_as(&format!(
                "const box = document.querySelector({selector:?}).getBoundingClientRect();
                return [box.left, box.width, box.top + box.height / 2]"
            ))
            .await;

        shares.map(|share| fantoccini::actions::PointerAction::MoveTo {
            duration: None,
            x: (left + share * width).round(),
            y: middle.round(),
        })
    }

    /// Waits for the next animation frame. The harness does this before each click and key press,
    /// because the page moves the focus and scrolls one frame after a change, and no real user is
    /// faster than that.
    async fn wait_for_frame(&self) {
        let script = "const done = arguments[0]; document.hidden ? done() : requestAnimationFrame(() => done())";
        // The script fails if another page loads meanwhile.
        let _ = self.client.execute_async(script, Vec::new()).await;
    }

    pub async fn script(&self, script: &str) -> Value {
        self.client
            .execute(script, Vec::new())
            .await
            .unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    pub async fn script_as<T: DeserializeOwned>(&self, script: &str) -> T {
        serde_json::from_value(self.script(script).await)
            .unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    /// Runs a script that passes its result to `done`.
    pub async fn async_script(&self, script: &str) -> Value {
        let script = format!("const done = arguments[0]; {script}");
        let result = self.client.execute_async(&script, Vec::new()).await;
        result.unwrap_or_else(|error| panic!("{script}: {error}"))
    }

    pub async fn set_width(&self, width: u32) {
        let metrics =
            json!({"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600});
        self.devtools("Emulation.setDeviceMetricsOverride", metrics)
            .await;
    }

    /// Sets the preferred colour scheme, which is `light` or `dark`.
    pub async fn set_color_scheme(&self, scheme: &str) {
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": scheme}]});
        self.devtools("Emulation.setEmulatedMedia", media).await;
    }

    /// Switches the browser's offline mode. Connections that are already open stay open: use a
    /// [`crate::proxy::Proxy`] to break them.
    pub async fn set_offline(&self, offline: bool) {
        self.devtools("Network.enable", json!({})).await;
        let network = json!({"offline": offline, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1});
        self.devtools("Network.emulateNetworkConditions", network)
            .await;
    }

    /// How many pixels the page is wider than the window.
    pub async fn horizontal_overflow(&self) -> i64 {
        let script =
            "return document.documentElement.scrollWidth - document.documentElement.clientWidth";
        self.script_as(script).await
    }

    /// Waits for the next frame, then finishes all animations and transitions.
    pub async fn finish_animations(&self) {
        let script = "requestAnimationFrame(() => setTimeout(() => done(document.getAnimations()
            .filter(animation => animation.effect.getTiming().iterations !== Infinity)
            .forEach(animation => animation.finish()))))";
        self.async_script(script).await;
    }

    pub fn takes_screenshots() -> bool {
        std::env::var_os("ZOOSCOPE_SHOTS").is_some()
    }

    /// Saves `NAME.png` if `ZOOSCOPE_SHOTS` is set. Screenshots are slow, and only people look at
    /// them.
    pub async fn screenshot(&self, name: &str) {
        if Self::takes_screenshots() {
            self.finish_animations().await;
            self.save_screenshot(name).await;
        }
    }

    async fn save_screenshot(&self, name: &str) -> PathBuf {
        let directory = std::env::var_os("ZOOSCOPE_SHOTS").map_or_else(
            || crate::requirements::package_file("../target/shots"),
            PathBuf::from,
        );
        let path = directory.join(format!("{name}.png"));
        let png = self.client.screenshot().await.expect("a screenshot");
        std::fs::create_dir_all(&directory).expect("a directory for screenshots");
        std::fs::write(&path, png).expect("the screenshot is saved");
        path
    }

    /// The lines that the page has logged since the last call.
    pub async fn console_lines(&self) -> Vec<ConsoleLine> {
        let lines = self.log_lines("browser").await;
        self.console_errors
            .lock()
            .extend(lines.iter().filter(|line| line.level == "SEVERE").cloned());
        lines
    }

    /// Ignores failed requests whose message contains `text`, until the end of the test. Use it for
    /// requests that the page repeats or sends late.
    pub fn ignore_failed_requests(&self, text: &str) {
        self.ignored_failures.lock().push(text.to_owned());
    }

    /// Discards the errors logged so far, which the test has caused on purpose. Later errors still
    /// fail the test, and so do panics at any time.
    pub async fn clear_console_errors(&self) {
        self.console_lines().await;
        self.console_errors
            .lock()
            .retain(|line| line.message.contains("panicked at"));
    }

    /// Closes the browser, and fails the test if the page has logged errors.
    pub async fn close(self) {
        self.console_lines().await;
        let ignored = self.ignored_failures.lock().clone();
        let mut errors = self.console_errors.lock().clone();
        errors.retain(|line| {
            line.source != "network" || !ignored.iter().any(|text| line.message.contains(text))
        });

        let url = self.client.current_url().await;
        if !errors.is_empty() {
            self.fail(&format!("errors on the console at {url:?}: {errors:#?}"))
                .await;
        }

        let defects = self.defects.lock().clone();
        assert!(defects.is_empty(), "{defects:#?}");
        self.client.close().await.expect("the browser closes");
    }

    /// Records a defect, which fails the test only in [`Browser::close`]. That way, one run reports
    /// the defects of all its screens.
    pub fn report_defect(&self, defect: String) {
        // Print the defect now, because the test may fail for another reason before it closes the
        // browser.
        eprintln!("{defect}");
        self.defects.lock().push(defect);
    }

    /// The visible words and durations that are broken across lines, each with the class of its
    /// element.
    pub async fn broken_words(&self) -> Vec<String> {
        self.script_as(FIND_BROKEN_WORDS).await
    }

    /// Saves a screenshot and panics.
    async fn fail(&self, message: &str) -> ! {
        let test = std::thread::current()
            .name()
            .unwrap_or("test")
            .replace("::", "-");
        let path = self.save_screenshot(&format!("failed-{test}")).await;
        let lines = self.console_lines().await;

        panic!(
            "{message}\nscreenshot: {}\nthe browser's console: {lines:#?}",
            path.display()
        );
    }
}
