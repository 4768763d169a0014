//! The log, on stderr. `ZOOSCOPE_LOG_FORMAT=json` selects JSON lines.
//!
//! Common fields are `cluster`, `path`, `session`, `audit_id` and `error`. An error is logged once, where it is handled.

use anstream::{AutoStream, ColorChoice};
use tracing_subscriber::EnvFilter;

/// The ZooKeeper client would log each failed attempt with the address of the internal relay.
const DEFAULT_FILTER: &str = "warn,zooscope=info,zookeeper_client=error";

/// `ZOOSCOPE_LOG` sets the filter, such as `info,zooscope=debug`. A quiet program logs nothing by default.
pub fn start(is_quiet: bool) {
    let default = if is_quiet { "off" } else { DEFAULT_FILTER };
    let filter =
        EnvFilter::try_from_env("ZOOSCOPE_LOG").unwrap_or_else(|_| EnvFilter::new(default));
    let colours = AutoStream::choice(&std::io::stderr()) != ColorChoice::Never;
    let builder = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_ansi(colours)
        .with_writer(std::io::stderr)
        // Reporting that the log cannot be written would panic.
        .log_internal_errors(false);

    let json = std::env::var("ZOOSCOPE_LOG_FORMAT").is_ok_and(|format| format == "json");
    if json {
        builder.json().init();
    } else {
        builder.compact().init();
    }
}
