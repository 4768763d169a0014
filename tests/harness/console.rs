//! A running console process.

mod process;

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use zooscope_demo::Pace;
use zooscope_demo::child::Child;

use crate::requirements::{python_packages, zookeeper_home};
use crate::reverse_proxy::{base_path, start_plain_nginx};
use crate::service::Service;
use crate::{ApiClient, HTTP, TIMEOUT, eventually};

pub use crate::api::CLUSTER;
pub use crate::requirements::binary;
pub use process::{cpu_time, run_command, run_command_with_env, run_with_config};

/// The name of the cluster that `zooscope open` shows.
pub const FILES_CLUSTER: &str = "files";
/// An address without a server, for tests that need no znodes.
pub const NO_ZOOKEEPER: &str = "127.0.0.1:1";

/// A running console. On drop, it is killed and its data is removed. Dereferences to an
/// [`ApiClient`] without credentials.
#[derive(Debug)]
pub struct Console {
    child: Child,
    address: String,
    client: ApiClient,
    arguments: Vec<String>,
    directory: tempfile::TempDir,
    _nginx: Option<Service>,
}

impl Console {
    /// Starts a console for one cluster, named [`CLUSTER`], and waits until it listens.
    pub async fn start(connect: &str) -> Self {
        Self::start_with(&[&format!("{CLUSTER}={connect}")], &[]).await
    }

    /// Like [`Self::start`], and also waits until the mirror is live.
    pub async fn start_live(connect: &str) -> Self {
        let console = Self::start(connect).await;
        console.wait_until_live(TIMEOUT).await;
        console
    }

    /// Starts a console for `ensembles`, each given as `NAME=CONNECT_STRING`, with further
    /// command-line `flags`.
    pub async fn start_with(ensembles: &[&str], flags: &[&str]) -> Self {
        Self::start_with_client(serve_arguments(ensembles, flags), "", HTTP.clone()).await
    }

    /// Like [`Self::start`], with `config` added to the configuration.
    pub async fn start_with_config(connect: &str, config: &str) -> Self {
        let arguments = serve_arguments(&[&format!("{CLUSTER}={connect}")], &[]);
        Self::start_with_client(arguments, config, HTTP.clone()).await
    }

    /// Starts a console with `config` as its whole configuration, including the clusters.
    pub async fn start_configured(config: &str) -> Self {
        Self::start_with_client(serve_arguments(&[], &[]), config, HTTP.clone()).await
    }

    /// Starts `zooscope open`, whose cluster is named [`FILES_CLUSTER`]. Waits until all files are
    /// read.
    pub async fn open_files(folders: &[&Path]) -> Self {
        Self::open_files_with_config(folders, "").await
    }

    /// Like [`Self::open_files`], with `config` as the whole configuration.
    pub async fn open_files_with_config(folders: &[&Path], config: &str) -> Self {
        let console = Self::begin_opening(folders, config, None).await;
        console.wait_until_opened().await;
        console
    }

    /// Starts `zooscope open`, and returns as soon as it listens, without waiting for it to read
    /// the files. The console pauses when it reaches `failpoint`.
    pub async fn begin_opening(folders: &[&Path], config: &str, failpoint: Option<&str>) -> Self {
        let mut arguments = vec!["open".to_owned()];
        arguments.extend(folders.iter().map(|folder| folder.display().to_string()));

        let command = |directory: &Path| {
            if let Some(failpoint) = failpoint {
                crate::write_private_file(directory, "arm", failpoint);
            }
            crate::command(binary())
        };
        Self::launch(arguments, config, HTTP.clone(), command).await
    }

    pub async fn wait_until_opened(&self) {
        let is_complete = async || {
            let log = self.log();
            if log.contains("all files are read") {
                Ok(())
            } else {
                Err(log)
            }
        };
        eventually(
            "the console has read all files",
            Duration::from_secs(600),
            is_complete,
        )
        .await;
    }

    /// Starts `zooscope demo`, whose cluster is named `demo`.
    pub async fn start_demo(pace: Pace) -> Self {
        let mut arguments = vec!["demo".to_owned()];
        if pace == Pace::FastForward {
            arguments.push("--fast-forward".to_owned());
        }

        let command = |_: &Path| {
            let mut command = crate::command(binary());
            command
                .env("ZOOKEEPER_HOME", zookeeper_home())
                .env("PYTHONPATH", python_packages());
            command
        };
        Self::launch(arguments, "", HTTP.clone(), command).await
    }

    /// Starts a console that the test talks to with the client `http`, such as one that trusts the
    /// console's certificate.
    pub async fn start_with_client(
        arguments: Vec<String>,
        config: &str,
        http: reqwest::Client,
    ) -> Self {
        Self::launch(arguments, config, http, |_| crate::command(binary())).await
    }

    /// Runs the console without privileges on a read-only file system. Needs root.
    pub async fn start_sandboxed(connect: &str) -> Self {
        let arguments = serve_arguments(&[&format!("{CLUSTER}={connect}")], &[]);
        Self::launch(arguments, "", HTTP.clone(), process::sandbox_command).await
    }

    /// Starts a console whose data folder is a file system of 16 MiB. That file system disappears
    /// with the process.
    pub async fn start_on_small_disk(connect: &str, config: &str) -> Self {
        let arguments = serve_arguments(&[&format!("{CLUSTER}={connect}")], &[]);
        Self::launch(arguments, config, HTTP.clone(), |_| {
            process::small_disk_command()
        })
        .await
    }

    /// Returns the path of the data folder after [`Self::start_on_small_disk`]. The folder is
    /// mounted only in the console's namespace.
    pub fn small_disk(&self) -> PathBuf {
        format!("/proc/{}/cwd/data", self.pid()).into()
    }

    /// Starts a console in a new temporary directory. `command` gets that directory, and builds the
    /// command to run.
    async fn launch(
        arguments: Vec<String>,
        config: &str,
        http: reqwest::Client,
        command: impl FnOnce(&Path) -> Command,
    ) -> Self {
        let directory = tempfile::Builder::new()
            .prefix("zooscope-console-")
            .tempdir()
            .expect("a directory");
        crate::write_private_file(directory.path(), "zooscope.toml", config);

        let command = command(directory.path());
        let (child, mut url) =
            process::spawn(command, &arguments, "127.0.0.1:0", directory.path()).await;
        let address = url.split('/').nth(2).expect("a URL").to_owned();
        let mut nginx = None;
        if !base_path().is_empty() {
            let (service, public_url) = start_plain_nginx(&address).await;
            nginx = Some(service);
            url = public_url;
        }

        let mut console = Self {
            child,
            address,
            client: ApiClient::new(http, url),
            arguments,
            directory,
            _nginx: nginx,
        };
        if let Some(key) = console.key_for_proxy() {
            let token = format!("Bearer {key}");
            console.client = console.with_headers(&[("authorization", &token)]);
        }
        console
    }

    /// Returns the access key if callers need it, which they do behind nginx in the mode `none`.
    pub fn key_for_proxy(&self) -> Option<String> {
        let key = std::fs::read_to_string(self.data_dir().join("access-key")).ok()?;
        (!base_path().is_empty()).then(|| key.trim().to_owned())
    }

    /// Simulates a crash. Address and data are kept for [`Console::restart`].
    pub fn kill(&mut self) {
        self.child.kill();
    }

    /// Sends `SIGTERM`, and waits until the console has saved everything and exited.
    pub async fn stop(&mut self) {
        let status = Command::new("kill").arg(self.pid().to_string()).status();
        assert!(
            status.expect("`kill` is installed").success(),
            "the signal is sent"
        );

        crate::eventually("the console exits", crate::TIMEOUT, async || {
            match self.is_running() {
                true => Err("it is running"),
                false => Ok(()),
            }
        })
        .await;
    }

    /// Kills the console at the failpoint where it waits, and starts it again.
    pub async fn crash(&mut self) {
        self.kill();
        self.disarm_failpoint();
        self.restart().await;
    }

    /// Starts the console again, with the same arguments, address and data.
    pub async fn restart(&mut self) {
        self.restart_with_env(&[]).await;
    }

    pub async fn restart_with_env(&mut self, variables: &[(&str, &str)]) {
        if self.is_running() {
            self.child.kill();
        }

        let mut command = crate::command(binary());
        command.envs(variables.iter().copied());
        (self.child, _) = process::spawn(
            command,
            &self.arguments,
            self.address(),
            self.directory.path(),
        )
        .await;
    }

    /// Starts again at another address, such as `[::1]:0`.
    pub async fn restart_at(&mut self, listen: &str) {
        self.child.kill();

        let command = crate::command(binary());
        let (child, url) =
            process::spawn(command, &self.arguments, listen, self.directory.path()).await;
        self.child = child;
        self.address = url.split('/').nth(2).expect("a URL").to_owned();
        self.client = ApiClient::new(HTTP.clone(), url);
    }

    pub async fn restart_with(&mut self, ensembles: &[&str], flags: &[&str]) {
        self.arguments = serve_arguments(ensembles, flags);
        self.restart().await;
    }

    /// Makes the console pause when it reaches a failpoint for the nth time, until
    /// [`Self::disarm_failpoint`]. A failpoint is a named place in the console's code. Release
    /// builds have no failpoints.
    ///
    /// An action passes `intent` once the audit log has announced it, `read` after it has read its
    /// znodes, `kept` after it has saved their old state, `read_again` right before its
    /// transaction, and `committed` right after. A job also passes `batch` before each of its
    /// transactions.
    pub fn arm_failpoint(&self, point: &str, nth: u32) {
        std::fs::write(self.directory.path().join("arm"), format!("{point} {nth}"))
            .expect("a file");
    }

    pub fn arm_panic_failpoint(&self, point: &str) {
        std::fs::write(self.directory.path().join("arm"), format!("{point} panic"))
            .expect("a file");
    }

    /// Waits until the console has stopped at the failpoint.
    pub async fn wait_for_failpoint(&self) {
        let file = self.directory.path().join("reached");
        let reached = async || {
            if file.exists() {
                Ok(())
            } else {
                Err(self.log())
            }
        };

        eventually(
            "the console stops at the failpoint",
            Duration::from_secs(120),
            reached,
        )
        .await;
    }

    /// Lets the console continue.
    pub fn disarm_failpoint(&self) {
        let _ = std::fs::remove_file(self.directory.path().join("reached"));
        let _ = std::fs::remove_file(self.directory.path().join("arm"));
    }

    /// Returns the console's address as `HOST:PORT`.
    pub fn address(&self) -> &str {
        &self.address
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("console.log")).unwrap_or_default()
    }

    /// Waits until the log contains a text at least `count` times.
    pub async fn wait_for_log(&self, text: &str, count: usize) {
        eventually(&format!("the log contains {text:?}"), TIMEOUT, async || {
            let log = self.log();
            if log.matches(text).count() >= count {
                Ok(())
            } else {
                Err(log)
            }
        })
        .await;
    }

    #[track_caller]
    pub fn assert_no_panic(&self) {
        assert!(!self.log().contains("panicked"), "{}", self.log());
    }

    pub fn data_dir(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    pub fn write_config(&self, toml: &str) {
        crate::write_private_file(self.directory.path(), "zooscope.toml", toml);
    }

    pub fn read_config(&self) -> String {
        std::fs::read_to_string(self.directory.path().join("zooscope.toml")).unwrap_or_default()
    }

    /// Replaces the configuration file, and sends `SIGHUP`.
    pub fn reload_config(&self, toml: &str) {
        self.write_config(toml);
        self.signal("-HUP");
    }

    /// Sends a signal to the console. `flag` is the option for `kill`, such as `-STOP`.
    pub fn signal(&self, flag: &str) {
        let status = Command::new("kill")
            .args([flag, &self.pid().to_string()])
            .status();
        assert!(
            status.expect("`kill` is installed").success(),
            "the signal is sent"
        );
    }

    /// Appends to the configuration, and waits until the console has reloaded it.
    pub async fn add_rules(&self, toml: &str) {
        let reloads = self.log().matches("configuration reload").count();
        self.reload_config(&format!("{}{toml}", self.read_config()));
        self.wait_for_log("configuration reload", reloads + 1).await;
    }

    /// Limits the size of the console's files, to simulate a full disk.
    pub fn limit_file_size(&self, bytes: Option<u64>) {
        let limit = bytes.map_or("unlimited".to_owned(), |bytes| bytes.to_string());
        let limit = format!("--fsize={limit}:unlimited");
        let status = Command::new("prlimit")
            .args(["--pid", &self.pid().to_string(), &limit])
            .status();

        assert!(
            status.expect("`prlimit` is installed").success(),
            "the limit is set"
        );
    }

    /// Lowers the console's scheduling priority, so that it takes no processor time from other
    /// processes, as if it ran on its own machine.
    pub fn lower_priority(&self) {
        let threads = std::fs::read_dir(format!("/proc/{}/task", self.pid()))
            .expect("the threads of the console");
        let ids = threads.map(|thread| thread.expect("a thread").file_name());
        let status = Command::new("renice")
            .args(["-n", "19", "-p"])
            .args(ids)
            .stdout(Stdio::null())
            .status();
        assert!(status.expect("renice").success());
    }

    /// Returns the exit code, or `None` while the console is running.
    pub fn exit_code(&mut self) -> Option<i32> {
        self.child.exit_status().ok()??.code()
    }

    pub fn is_running(&mut self) -> bool {
        matches!(self.child.exit_status(), Ok(None))
    }

    /// Returns the console's resident memory, or `None` if the operating system does not report it.
    pub fn resident_kib(&self) -> Option<u64> {
        self.status_kib("VmRSS:")
    }

    /// Like [`Self::resident_kib`], without the pages of the program's own code, which are loaded
    /// as it runs and then stay.
    pub fn heap_kib(&self) -> Option<u64> {
        self.status_kib("RssAnon:")
    }

    /// The highest value that [`Self::resident_kib`] has had.
    pub fn peak_resident_kib(&self) -> Option<u64> {
        self.status_kib("VmHWM:")
    }

    fn status_kib(&self, label: &str) -> Option<u64> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid())).ok()?;
        let line = status.lines().find_map(|line| line.strip_prefix(label))?;
        line.trim().trim_end_matches(" kB").parse().ok()
    }

    /// Returns the console's user and system time, or `None` if the operating system does not
    /// report it.
    pub fn cpu_time(&self) -> Option<Duration> {
        cpu_time(self.pid())
    }
}

impl std::ops::Deref for Console {
    type Target = ApiClient;

    fn deref(&self) -> &ApiClient {
        &self.client
    }
}

impl Drop for Console {
    /// Prints the end of the log if the test has failed.
    fn drop(&mut self) {
        if std::thread::panicking() {
            let log = self.log();
            let lines: Vec<&str> = log.lines().collect();
            eprintln!(
                "the console's log ends:\n{}",
                lines[lines.len().saturating_sub(40)..].join("\n")
            );
        }
    }
}

pub fn serve_arguments(ensembles: &[&str], flags: &[&str]) -> Vec<String> {
    let clusters = ensembles
        .iter()
        .flat_map(|ensemble| ["--zookeeper", ensemble]);
    let arguments = ["serve"]
        .into_iter()
        .chain(clusters)
        .chain(flags.iter().copied());
    arguments.map(str::to_owned).collect()
}
