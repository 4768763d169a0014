//! The chromedriver process.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use zooscope_demo::child::Child;

use crate::requirements::{MissingRequirement, find_program};
use crate::wait::wait_for_output;

const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A chromedriver process. It is killed on drop, together with its browsers.
#[derive(Debug)]
pub(super) struct Driver {
    // This field comes first, so that the process is dropped before the directory that it uses.
    _child: Child,
    port: u16,
    pub(super) chromium: PathBuf,
    directory: tempfile::TempDir,
}

impl Driver {
    pub(super) async fn start() -> Result<Self, MissingRequirement> {
        let hint = "Debian: `apt install chromium-headless-shell chromium-driver`";
        let chromedriver = find_program("ZOOSCOPE_CHROMEDRIVER", &["chromedriver"], hint)?;
        let chromium = find_program(
            "ZOOSCOPE_CHROMIUM",
            &[
                // Prefer the headless shell. It has no user interface, and starts in a ninth of the
                // time.
                "chromium-headless-shell",
                "chromium",
                "chromium-browser",
                "google-chrome",
                "google-chrome-stable",
            ],
            hint,
        )?;

        let directory = tempfile::Builder::new()
            .prefix("zooscope-browser-")
            .tempdir()
            .expect("a directory");
        let log_path = directory.path().join("chromedriver.log");
        let log = File::create(&log_path).expect("a log file");
        let mut command = Command::new(chromedriver);
        command
            .arg("--port=0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(log);

        // Chromium writes to its home directory.
        command
            .env("HOME", directory.path())
            .env_remove("XDG_DATA_HOME")
            .env("TMPDIR", directory.path());

        // chromedriver picks a port that is free for IPv6, and exits if another test uses the same
        // port for IPv4. So try up to three times.
        for _ in 0..3 {
            let mut child =
                Child::spawn_in(&mut command, directory.path()).expect("chromedriver starts");
            let port = wait_for_output(&mut child, START_TIMEOUT, |line| {
                line.rsplit_once("successfully on port ")?
                    .1
                    .trim_end_matches('.')
                    .parse()
                    .ok()
            });

            if let Some(port) = port.await {
                return Ok(Self {
                    _child: child,
                    port,
                    chromium,
                    directory,
                });
            }
        }

        panic!(
            "chromedriver did not start: {:?}",
            std::fs::read_to_string(log_path)
        );
    }

    pub(super) fn profile_directory(&self) -> PathBuf {
        self.directory.path().join("profile")
    }

    pub(super) fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("chromedriver.log")).unwrap_or_default()
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("http://127.0.0.1:{}{path}", self.port)
    }
}
