//! A headless Chromium with a new profile, driven by chromedriver.

mod devtools;
mod driver;
mod performance;
mod queries;

use std::path::PathBuf;
use std::time::Duration;

use fantoccini::elements::Element;
use fantoccini::{Client, ClientBuilder, Locator};
use hyper_util::client::legacy::connect::HttpConnector;
use parking_lot::Mutex;
use serde_json::{Value, json};

use crate::requirements::{MissingRequirement, is_root, or_skip};
use driver::Driver;
pub use performance::{Frames, Stopwatch};

pub const PAGE_TIMEOUT: Duration = Duration::from_secs(20);

/// A desktop and a phone.
pub const SCREEN_WIDTHS: [u32; 2] = [1440, 390];

#[derive(Debug)]
pub struct Browser {
    client: Client,
    session: String,
    driver: Driver,
    console_errors: Mutex<Vec<ConsoleLine>>,
}

#[derive(Debug, Clone, Copy, Default)]
pub struct BrowserOptions<'a> {
    /// Host names, such as `*.example.test`, that resolve to this machine.
    pub local_hostnames: &'a [&'a str],
    /// Needed for [`Browser::network_events`].
    pub record_network: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ColorScheme {
    Light,
    Dark,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ConsoleLine {
    /// `SEVERE`, `WARNING`, `INFO` or `DEBUG`.
    pub level: String,
    pub message: String,
}

impl Browser {
    /// Returns `None` and reports a skipped test if Chromium is not installed.
    pub async fn start() -> Option<Self> {
        Self::start_with(BrowserOptions::default()).await
    }

    pub async fn start_with(options: BrowserOptions<'_>) -> Option<Self> {
        or_skip(Self::try_start(options).await)
    }

    async fn try_start(options: BrowserOptions<'_>) -> Result<Self, MissingRequirement> {
        let driver = Driver::start().await?;
        let mut arguments = vec![
            "--headless=new".to_owned(),
            "--disable-gpu".to_owned(),
            "--disable-dev-shm-usage".to_owned(),
            "--no-first-run".to_owned(),
            "--disable-background-networking".to_owned(),
            "--force-device-scale-factor=1".to_owned(),
            "--window-size=1440,900".to_owned(),
            format!("--user-data-dir={}", driver.profile_directory().display()),
        ];
        if !options.local_hostnames.is_empty() {
            let rules: Vec<_> =
                options.local_hostnames.iter().map(|name| format!("MAP {name} 127.0.0.1")).collect();
            arguments.push(format!("--host-resolver-rules={}", rules.join(",")));
        }
        if is_root() {
            // Chromium's sandbox does not work as root.
            arguments.push("--no-sandbox".to_owned());
        }
        let mut capabilities = serde_json::Map::new();
        capabilities
            .insert("goog:chromeOptions".to_owned(), json!({"args": arguments, "binary": driver.chromium()}));
        let mut logs = json!({"browser": "ALL"});
        if options.record_network {
            logs["performance"] = json!("ALL");
        }
        capabilities.insert("goog:loggingPrefs".to_owned(), logs);
        let mut builder = ClientBuilder::new(HttpConnector::new());
        let client = builder.capabilities(capabilities).connect(&driver.url("")).await;
        let client = client.unwrap_or_else(|error| panic!("Chromium starts: {error}; {}", driver.log()));
        let session = client.session_id().await.ok().flatten().expect("a chromedriver session");
        Ok(Self { client, session, driver, console_errors: Mutex::default() })
    }

    /// The fantoccini client, for everything else.
    pub fn client(&self) -> &Client {
        &self.client
    }

    pub async fn open(&self, url: &str) {
        self.client.goto(url).await.unwrap_or_else(|error| panic!("{url}: {error}"));
    }

    /// Waits for the element with this `data-testid`.
    pub async fn test_id(&self, id: &str) -> Element {
        self.find(&format!("[data-testid=\"{id}\"]")).await
    }

    /// Waits for the first element that matches a CSS selector.
    pub async fn find(&self, selector: &str) -> Element {
        let end = std::time::Instant::now() + PAGE_TIMEOUT;
        loop {
            // Navigation causes several kinds of errors, so retry after any of them.
            match self.client.find(Locator::Css(selector)).await {
                Ok(element) => return element,
                Err(error) if std::time::Instant::now() > end => {
                    self.fail(&format!("{selector}: {error}")).await;
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(25)).await,
            }
        }
    }

    pub async fn count(&self, selector: &str) -> usize {
        self.client.find_all(Locator::Css(selector)).await.map_or(0, |found| found.len())
    }

    /// The text of the first match, or an empty string.
    pub async fn text(&self, selector: &str) -> String {
        match self.client.find(Locator::Css(selector)).await {
            Ok(element) => element.text().await.unwrap_or_default(),
            Err(_) => String::new(),
        }
    }

    pub async fn wait_for_text(&self, selector: &str, what: &str, wanted: impl Fn(&str) -> bool) -> String {
        let end = std::time::Instant::now() + PAGE_TIMEOUT;
        loop {
            let text = self.text(selector).await;
            if wanted(&text) {
                return text;
            }
            if std::time::Instant::now() > end {
                self.fail(&format!("{selector} never shows {what}; it shows {text:?}")).await;
            }
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    }

    /// Clicks the element with this `data-testid` as soon as it is enabled.
    pub async fn click(&self, id: &str) {
        self.click_selector(&format!("[data-testid=\"{id}\"]")).await;
    }

    /// Clicks the first match as soon as it is enabled. Retries if the element moves.
    pub async fn click_selector(&self, selector: &str) {
        let end = std::time::Instant::now() + PAGE_TIMEOUT;
        loop {
            let element = self.find(selector).await;
            let clicked = match element.is_enabled().await {
                Ok(true) => element.click().await,
                other => other
                    .map(|_| ())
                    .and(Err(fantoccini::error::CmdError::NotJson("the element is disabled".to_owned()))),
            };
            match clicked {
                Ok(()) => return,
                Err(error) if std::time::Instant::now() > end => {
                    self.fail(&format!("{selector} cannot be clicked: {error}")).await;
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }

    pub async fn fill(&self, id: &str, text: &str) {
        let end = std::time::Instant::now() + PAGE_TIMEOUT;
        loop {
            let element = self.test_id(id).await;
            // The page may replace the element in between.
            let typed = match element.clear().await {
                Ok(()) => element.send_keys(text).await,
                error => error,
            };
            match typed {
                Ok(()) => return,
                Err(error) if std::time::Instant::now() > end => {
                    self.fail(&format!("{id} accepts no text: {error}")).await;
                }
                Err(_) => tokio::time::sleep(Duration::from_millis(50)).await,
            }
        }
    }

    /// Types into the focused element. [`fantoccini::key::Key`] has the special keys.
    pub async fn type_keys(&self, keys: &str) {
        use fantoccini::actions::{InputSource as _, KeyAction, KeyActions};
        let mut actions = KeyActions::new("keyboard".to_owned());
        for key in keys.chars() {
            actions = actions.then(KeyAction::Down { value: key }).then(KeyAction::Up { value: key });
        }
        self.client.perform_actions(actions).await.expect("the browser accepts keys");
    }

    pub async fn script(&self, script: &str) -> Value {
        self.client
            .execute(script, Vec::new())
            .await
            .unwrap_or_else(|error| panic!("the script `{script}` runs: {error}"))
    }

    pub async fn set_width(&self, width: u32) {
        let metrics = json!({"width": width, "height": 900, "deviceScaleFactor": 1, "mobile": width < 600});
        self.driver.devtools(&self.session, "Emulation.setDeviceMetricsOverride", metrics).await;
    }

    pub async fn set_color_scheme(&self, scheme: ColorScheme) {
        let value = match scheme {
            ColorScheme::Light => "light",
            ColorScheme::Dark => "dark",
        };
        let media = json!({"features": [{"name": "prefers-color-scheme", "value": value}]});
        self.driver.devtools(&self.session, "Emulation.setEmulatedMedia", media).await;
    }

    /// Open connections stay open. Use a [`crate::proxy::Proxy`] to break those.
    pub async fn set_offline(&self, offline: bool) {
        self.driver.devtools(&self.session, "Network.enable", json!({})).await;
        let network =
            json!({"offline": offline, "latency": 0, "downloadThroughput": -1, "uploadThroughput": -1});
        self.driver.devtools(&self.session, "Network.emulateNetworkConditions", network).await;
    }

    /// How many pixels the page is wider than the window.
    pub async fn horizontal_overflow(&self) -> i64 {
        let script = "return document.documentElement.scrollWidth - document.documentElement.clientWidth";
        self.script(script).await.as_i64().unwrap_or(0)
    }

    /// Saves a screenshot as `NAME.png` in `ZOOSCOPE_SHOTS` or `target/shots`. Finishes animations first.
    pub async fn screenshot(&self, name: &str) -> PathBuf {
        let finish = "document.getAnimations().filter(one => one.effect.getTiming().iterations !== Infinity)
            .forEach(one => one.finish())";
        self.client.execute(finish, Vec::new()).await.ok();
        let directory = std::env::var_os("ZOOSCOPE_SHOTS")
            .map_or_else(|| crate::requirements::package_file("../target/shots"), PathBuf::from);
        let path = directory.join(format!("{name}.png"));
        let picture = self.client.screenshot().await.expect("a screenshot");
        std::fs::create_dir_all(&directory).expect("a directory for screenshots");
        std::fs::write(&path, picture).expect("the screenshot is saved");
        path
    }

    /// The new lines on the browser's console.
    pub async fn console_lines(&self) -> Vec<ConsoleLine> {
        let lines = self.driver.log_lines(&self.session, "browser").await;
        let text = |line: &Value, key: &str| line[key].as_str().unwrap_or_default().to_owned();
        let lines: Vec<ConsoleLine> = lines
            .iter()
            .map(|line| ConsoleLine { level: text(line, "level"), message: text(line, "message") })
            .collect();
        let severe = lines.iter().filter(|line| line.level == "SEVERE").cloned();
        self.console_errors.lock().extend(severe);
        lines
    }

    /// Ignores errors that the test has caused on purpose.
    pub async fn clear_console_errors(&self) {
        self.console_lines().await;
        self.console_errors.lock().clear();
    }

    /// Fails if the page logged errors.
    pub async fn close(self) {
        self.console_lines().await;
        let severe = self.console_errors.lock().clone();
        let address = self.client.current_url().await;
        if !severe.is_empty() {
            self.fail(&format!("errors on the console at {address:?}: {severe:#?}")).await;
        }
        self.client.close().await.expect("the browser closes");
    }

    /// Saves a screenshot and panics.
    async fn fail(&self, why: &str) -> ! {
        let test = std::thread::current().name().unwrap_or("test").replace("::", "-");
        let shot = self.screenshot(&format!("failed-{test}")).await;
        let lines = self.console_lines().await;
        panic!("{why}\nscreenshot: {}\nthe browser's console: {lines:#?}", shot.display());
    }
}
