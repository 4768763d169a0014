//! Starts console processes.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Duration;

use zooscope_demo::child::Child;

use crate::requirements::{binary, is_root};
use crate::reverse_proxy::base_path;
use crate::wait::wait_for_output;

/// How long a console may take to listen. The time is long, because the demo starts a ZooKeeper
/// first.
const START_TIMEOUT: Duration = Duration::from_secs(120);

/// The script that runs the console in the sandbox. It first copies the program into the folder,
/// because `nobody` may have no access to the build folder.
const SANDBOX_SCRIPT: &str = r#"
folder=$1; program=$2; shift 2
mount --bind "$folder" "$folder" && touch "$folder/zooscope" && mount --bind "$program" "$folder/zooscope" \
  && mount -o remount,bind,ro / && cd "$folder" || exit 1
exec setpriv --reuid=65534 --regid=65534 --clear-groups --inh-caps=-all --bounding-set=-all --no-new-privs \
  "$folder/zooscope" "$@"
"#;

/// Runs the console as `nobody` on a read-only file system.
pub(super) fn sandbox_command(folder: &Path) -> Command {
    const NOBODY: u32 = 65_534;

    assert!(is_root(), "the sandbox needs root for its namespace");
    for path in [folder, &folder.join("zooscope.toml")] {
        std::os::unix::fs::chown(path, Some(NOBODY), Some(NOBODY))
            .expect("root can change the owner");
    }

    let mut command = crate::command("unshare");
    command
        .args(["--mount", "sh", "-c", SANDBOX_SCRIPT, "sh"])
        .arg(folder)
        .arg(binary());
    command
}

/// Mounts a tmpfs as the data folder. A user namespace allows that without root.
pub(super) fn small_disk_command() -> Command {
    let script = r#"mkdir data && mount -t tmpfs -o size=16m tmpfs data && exec "$@""#;

    let mut command = crate::command("unshare");
    command
        .args(["--map-root-user", "--mount", "sh", "-c", script, "sh"])
        .arg(binary());
    command
}

/// Starts a console, and returns the process and its URL.
pub(super) async fn spawn(
    mut command: Command,
    arguments: &[String],
    listen: &str,
    directory: &Path,
) -> (Child, String) {
    let log = File::options()
        .create(true)
        .append(true)
        .open(directory.join("console.log"));
    command.args(arguments).args(["--listen", listen]);
    command.current_dir(directory);
    if directory.join("zooscope.toml").exists() {
        command.env("ZOOSCOPE_CONFIG", "zooscope.toml");
    }
    let opens_files = arguments.first().is_some_and(|name| name == "open");
    if opens_files {
        // A killed console cannot remove its temporary folder, so put that inside the directory
        // that the harness removes.
        command.env("TMPDIR", directory);
    } else {
        command.arg("--data-dir").arg(directory.join("data"));
    }

    if !base_path().is_empty() {
        command.env("ZOOSCOPE__BASE_PATH", base_path());
    }

    // Enables failpoints; see `failpoint.rs` of the host crate.
    command.env("ZOOSCOPE_FAILPOINTS", directory);
    command
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(log.expect("a log file"));

    let mut child = Child::spawn_in(&mut command, directory).expect("the console starts");
    let url = wait_for_output(&mut child, START_TIMEOUT, |line| {
        line.strip_prefix("listening on ")
            .map(|url| url.trim().to_owned())
    });

    let Some(url) = url.await else {
        let log = std::fs::read_to_string(directory.join("console.log")).unwrap_or_default();
        panic!("the console does not listen; its log:\n{log}");
    };
    (child, url)
}

/// Runs the console until it exits. Returns the exit code and the output, standard output first.
pub async fn run_command(arguments: &[&str]) -> (Option<i32>, String) {
    run_command_with_env(arguments, &[]).await
}

/// Like [`run_command`], with environment variables.
pub async fn run_command_with_env(
    arguments: &[&str],
    variables: &[(&str, &str)],
) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let output = tokio::process::Command::from(crate::command(binary()))
        .args(arguments)
        .env("XDG_DATA_HOME", directory.path())
        .envs(variables.iter().copied())
        .current_dir(directory.path())
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let output = tokio::time::timeout(START_TIMEOUT, output)
        .await
        .expect("the console exits")
        .expect("the console starts");
    let text = [output.stdout, output.stderr].concat();

    (
        output.status.code(),
        String::from_utf8_lossy(&text).into_owned(),
    )
}

/// Runs `zooscope COMMAND --config FILE` with this configuration.
pub async fn run_with_config(command: &str, config: &str) -> (Option<i32>, String) {
    let directory = tempfile::tempdir().expect("a directory");
    let file = crate::write_private_file(directory.path(), "zooscope.toml", config);
    run_command(&[command, "--config", file.to_str().expect("a path in UTF-8")]).await
}

/// The user and system time of any process. `None` if the operating system does not report it.
pub fn cpu_time(pid: u32) -> Option<Duration> {
    /// `USER_HZ`, the same for all programs on Linux.
    const TICKS_PER_SECOND: f64 = 100.0;

    let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
    // Skip the process name in parentheses, which may contain spaces. The user and system times are
    // fields 14 and 15 in proc(5).
    let mut fields = stat.rsplit_once(')')?.1.split_whitespace().skip(11);
    let ticks = fields.next()?.parse::<f64>().ok()? + fields.next()?.parse::<f64>().ok()?;
    Some(Duration::from_secs_f64(ticks / TICKS_PER_SECOND))
}
