//! The library that all tiers of tests and the benchmarks share. Every process that it starts ends
//! with the test process.

use std::fs::Permissions;
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::sync::LazyLock;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

pub mod alert_receiver;
pub mod api;
pub mod browser;
pub mod clock;
pub mod console;
pub mod data_directory;
pub mod data_folder;
pub mod demo;
pub mod ensemble;
pub mod exact_tree;
pub mod fixture;
pub mod history;
pub mod idp;
pub mod job;
pub mod jump_host;
pub mod kdc;
pub mod laptop;
pub mod lock_fixture;
pub mod malicious_site;
pub mod operation;
pub mod peers;
pub mod private;
pub mod proxy;
pub mod queue_fixture;
pub mod random;
pub mod requirements;
pub mod reverse_proxy;
pub mod scale;
pub mod service;
pub mod stand_in;
pub mod stream;
pub mod tls_server;
pub mod transaction_log;
pub mod tree;
pub mod two_clusters;
pub mod untrusted_strings;
pub mod user;
pub mod wait;
pub mod waits;
pub mod zookeeper;

pub use api::{ApiClient, Reply, confirmation, encode_query};
pub use console::Console;
pub use data_directory::{DataDirectory, count_up, data_directory, long_data_directory};
pub use fixture::{Fixture, SharedFixture};
pub use peers::{ObjectState, Peer};
pub use wait::{TIMEOUT, eventually};

/// Returns the name of the account that runs the tests. A console without authentication uses it as
/// the name of the caller.
pub fn account() -> String {
    let id = std::process::Command::new("id").arg("-un").output();
    let name = id.expect("`id` runs").stdout;
    String::from_utf8_lossy(&name).trim().to_owned()
}

/// The HTTP client that all tests share, because each new client would load the system's
/// certificates again.
pub static HTTP: LazyLock<reqwest::Client> =
    LazyLock::new(|| http_builder().build().expect("a client"));

/// Returns the builder of an HTTP client that follows no redirects. The client keeps no idle
/// connections, because they would end with the test that opened them.
pub fn http_builder() -> reqwest::ClientBuilder {
    install_tls_provider();
    let builder = reqwest::Client::builder()
        .timeout(Duration::from_secs(30))
        .pool_max_idle_per_host(0);
    builder.redirect(reqwest::redirect::Policy::none())
}

/// Prints a line that the test runner does not capture.
pub fn print_line(line: &str) {
    // A failed write must not fail the test.
    let _ = writeln!(std::io::stderr().lock(), "{line}");
}

/// Returns a command without the `ZOOSCOPE_*` variables that configure the tests, because the
/// console would refuse them as unknown.
///
/// The command cannot reach the developer's data folder or browser.
pub fn command(program: impl AsRef<std::ffi::OsStr>) -> std::process::Command {
    static COUNT: AtomicU32 = AtomicU32::new(0);

    let mut command = std::process::Command::new(program);
    for (name, _) in
        std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("ZOOSCOPE_"))
    {
        command.env_remove(name);
    }
    command.env_remove("DISPLAY").env_remove("WAYLAND_DISPLAY");

    // Nothing removes this default data folder, so a test that starts a console must choose another
    // one.
    let number = COUNT.fetch_add(1, Ordering::Relaxed);
    let unused = format!("zooscope-unused-{}-{number}", std::process::id());
    command.env("XDG_DATA_HOME", std::env::temp_dir().join(unused));
    command
}

/// Runs a program, prints its output, and fails the test if the program fails.
#[track_caller]
pub fn run(command: &mut std::process::Command) {
    let output = command
        .output()
        .unwrap_or_else(|error| panic!("{command:?}: {error}"));
    println!(
        "{}{}",
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr)
    );
    assert!(output.status.success(), "{command:?}");
}

/// Writes a file that only its owner can read.
pub fn write_private_file(folder: &Path, name: &str, text: &str) -> PathBuf {
    let path = folder.join(name);
    std::fs::write(&path, text).expect("the file is saved");
    std::fs::set_permissions(&path, Permissions::from_mode(0o600)).expect("permissions are set");
    path
}

/// Installs the crypto provider of rustls. Call it before a `reqwest` client is built.
pub(crate) fn install_tls_provider() {
    // The call fails if a provider is already installed, which is fine.
    let _ = tls_provider().install_default();
}

#[expect(deprecated, reason = "the console uses ring too")]
pub(crate) fn tls_provider() -> tokio_rustls::rustls::crypto::CryptoProvider {
    tokio_rustls::rustls::crypto::ring::default_provider()
}
