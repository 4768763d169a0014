//! The proxy examples of `server/packaging/proxy`.

use std::cell::Cell;

use crate::requirements::package_file;
use crate::service::{Service, unused_port};

thread_local! {
    static BASE_PATH: Cell<&'static str> = const { Cell::new("") };
}

/// Runs a test with its consoles behind nginx at `/zooscope/`. The test must not use a shared
/// fixture.
pub fn behind_nginx(test: fn()) {
    BASE_PATH.set("/zooscope");
    test();
    BASE_PATH.set("");
}

/// Returns the path prefix of the console's URLs. It is empty, except inside [`behind_nginx`].
pub fn base_path() -> &'static str {
    BASE_PATH.get()
}

/// Reads a proxy example, and replaces its addresses and file names.
pub fn example(name: &str, replacements: &[(&str, String)]) -> String {
    let text = std::fs::read_to_string(package_file("../server/packaging/proxy").join(name))
        .expect("an example");
    replacements
        .iter()
        .fold(text, |text, (old, new)| text.replace(old, new))
}

pub fn start_nginx(server: &str) -> Service {
    // nginx creates a temporary folder for each of these kinds, by default in a place that only
    // root may write to.
    let folders = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"]
        .map(|kind| format!("{kind}_temp_path .;"))
        .concat();
    let config = format!(
        "daemon off; master_process off; pid pid; events {{}} http {{ access_log off; {folders}\n{server} }}"
    );
    Service::start("nginx -p . -c config -e stderr", &[("config", &config)])
}

/// Starts the nginx example without TLS, and returns its URL.
pub(crate) async fn start_plain_nginx(console: &str) -> (Service, String) {
    let port = unused_port();
    let replacements = [
        ("127.0.0.1:9180", console.to_owned()),
        ("443 ssl", format!("127.0.0.1:{port}")),
        ("ssl_certificate", "#".to_owned()),
    ];
    let nginx = start_nginx(&example("nginx.conf", &replacements));
    nginx.wait_for_port(port).await;
    (nginx, format!("http://127.0.0.1:{port}{}", base_path()))
}
