//! The log, on stderr. `ZOOSCOPE_LOG_FORMAT=json` selects JSON lines.
//!
//! Common fields are `cluster`, `path`, `session`, `audit_id` and `error`. An error is logged once,
//! where it is handled.

use std::backtrace::{Backtrace, BacktraceStatus};
use std::io::Write as _;
use std::sync::atomic::{AtomicBool, Ordering};

use anstream::adapter::strip_str;
use anstream::{AutoStream, ColorChoice};
use chrono::{DateTime, SecondsFormat};
use tracing::Level;
use tracing_subscriber::EnvFilter;

use crate::clock;

/// The default log filter. It silences the ZooKeeper client's warnings, because the client would
/// log each failed connection attempt with the address of the internal relay.
const DEFAULT_FILTER: &str = "warn,zooscope=info,zookeeper_client=error";

static IS_ALL_JSON: AtomicBool = AtomicBool::new(false);

/// Starts logging, and returns whether the log is JSON. `ZOOSCOPE_LOG` sets the filter, such as
/// `info,zooscope=debug`. If `is_quiet` is set, nothing is logged by default.
pub fn start(is_quiet: bool) -> bool {
    let default = if is_quiet { "off" } else { DEFAULT_FILTER };
    let filter =
        EnvFilter::try_from_env("ZOOSCOPE_LOG").unwrap_or_else(|_| EnvFilter::new(default));
    let colours = AutoStream::choice(&std::io::stderr()) != ColorChoice::Never;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(colours)
        .with_writer(std::io::stderr)
        // Errors of the logger itself are not reported, because reporting that the log cannot be
        // written would panic.
        .log_internal_errors(false);

    let is_json = std::env::var("ZOOSCOPE_LOG_FORMAT").is_ok_and(|format| format == "json");
    if is_json {
        builder.json().init();
    } else {
        builder.compact().init();
    }
    is_json
}

/// Formats panics, and all texts that go through [`as_json`], as JSON log lines from now on. A
/// container's log combines the standard output and the standard error, so both must be JSON.
pub(crate) fn make_all_output_json() {
    IS_ALL_JSON.store(true, Ordering::Relaxed);

    std::panic::set_hook(Box::new(|panic| {
        let mut text = panic.to_string().replace('\n', " ");
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            text += &format!("\n{backtrace}");
        }

        let lines = as_json(Level::ERROR, &text).unwrap_or_default();
        std::io::stderr().write_all(lines.as_bytes()).ok();
    }));
}

/// Formats each line of a text as a JSON log line, regardless of the log filter. Returns `None`
/// unless all output is JSON.
pub(crate) fn as_json(level: Level, text: &str) -> Option<String> {
    let entry = |message: &str| {
        let time = DateTime::from_timestamp_millis(clock::now().0).unwrap_or_default();
        let entry = serde_json::json!({
            "timestamp": time.to_rfc3339_opts(SecondsFormat::Micros, true),
            "level": level.as_str(),
            "fields": { "message": strip_str(message).to_string() },
            "target": "zooscope",
        });
        format!("{entry}\n")
    };

    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    IS_ALL_JSON
        .load(Ordering::Relaxed)
        .then(|| lines.map(entry).collect())
}
