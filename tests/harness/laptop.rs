//! A user's desktop: a home folder, terminals, and browsers that only record their arguments.

use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io::Write as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use tempfile::{NamedTempFile, TempDir};
use zooscope_demo::child::Child;

use crate::requirements::binary;
use crate::{TIMEOUT, eventually};

/// A script that stands in for a browser. Like a real browser, it runs until it is closed.
const BROWSER: &str = r#"#!/bin/sh
echo "${0##*/} $*" >>"$HOME/browser.log"
while [ -e "$HOME/keep-open" ]; do sleep 0.2; done
echo closed >>"$HOME/browser.log"
"#;

/// Runs a program on a pseudo terminal, and passes on its input, its output and its exit code.
const TERMINAL: &str = "
import os, pty, sys
sys.exit(os.waitstatus_to_exitcode(pty.spawn(sys.argv[1:])))";

/// A simulated desktop with a display and the programs `browser`, `lynx` and `xdg-open`. `$BROWSER`
/// is set to `browser`.
#[derive(Debug)]
pub struct Laptop {
    home: TempDir,
}

/// `zooscope` in a terminal, which closes on drop.
#[derive(Debug)]
pub struct Terminal {
    child: Child,
    output: NamedTempFile,
}

impl Laptop {
    pub fn create() -> Self {
        let home = tempfile::tempdir().expect("a directory");
        for folder in ["bin", "work"] {
            fs::create_dir(home.path().join(folder)).expect("a directory");
        }
        crate::write_private_file(home.path(), "keep-open", "");

        for name in ["browser", "lynx", "xdg-open"] {
            let program = crate::write_private_file(&home.path().join("bin"), name, BROWSER);
            fs::set_permissions(program, Permissions::from_mode(0o700)).expect("a program");
        }
        Self { home }
    }

    pub fn home(&self) -> &Path {
        self.home.path()
    }

    /// Returns the working directory of the commands.
    pub fn work(&self) -> PathBuf {
        self.home().join("work")
    }

    /// Returns the data folder that a console uses by default.
    pub fn data_dir(&self) -> PathBuf {
        self.home().join(".local/share/zooscope")
    }

    /// Starts `zooscope` in a new terminal. Spaces separate the arguments.
    pub fn start(&self, arguments: &str) -> Terminal {
        self.start_with(arguments, |command| command)
    }

    /// Like [`Self::start`], but `adjust` may change the environment variables or the working
    /// directory.
    pub fn start_with(
        &self,
        arguments: &str,
        adjust: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Terminal {
        let mut command = self.command("python3");
        command.args(["-c", TERMINAL]).arg(binary());
        adjust(command.args(arguments.split_whitespace()));
        self.spawn(command)
    }

    /// Like [`Self::start`], but as the first process of a container with a terminal.
    pub fn start_in_container(&self, arguments: &str) -> Terminal {
        let container = "unshare --map-root-user --pid --kill-child --mount-proc";

        let mut command = self.command("python3");
        command.args(["-c", TERMINAL]).args(container.split(' '));
        command.arg(binary()).args(arguments.split_whitespace());
        self.spawn(command)
    }

    /// Like [`Self::start`], but the output goes to a file, as it does for a service.
    pub fn start_without_terminal(&self, arguments: &str) -> Terminal {
        let mut command = self.command(binary());
        command.args(arguments.split_whitespace());
        self.spawn(command)
    }

    /// Returns the log of the browsers. It has a line with the name and the arguments for each
    /// start, and the line `closed` for each orderly exit.
    pub fn browser_log(&self) -> Vec<String> {
        let log = fs::read_to_string(self.home().join("browser.log")).unwrap_or_default();
        log.lines().map(str::to_owned).collect()
    }

    /// Waits for a line of [`Self::browser_log`], counted from 0.
    pub async fn wait_for_browser(&self, line: usize) -> String {
        eventually("the browser writes its log", TIMEOUT, async || {
            let log = self.browser_log();
            log.get(line).cloned().ok_or(log)
        })
        .await
    }

    pub fn close_browsers(&self) {
        fs::remove_file(self.home().join("keep-open")).expect("the browsers are open");
    }

    fn command(&self, program: impl AsRef<OsStr>) -> Command {
        let programs = self.home().join("bin");
        let path = std::env::var("PATH").expect("PATH is set");

        let mut command = crate::command(program);
        for name in [
            "XDG_DATA_HOME",
            "SSH_CONNECTION",
            "SSH_TTY",
            "WSL_DISTRO_NAME",
        ] {
            command.env_remove(name);
        }
        command
            .current_dir(self.work())
            .env("HOME", self.home())
            .env("TMPDIR", self.home())
            .env("PATH", format!("{}:{path}", programs.display()))
            .envs([("DISPLAY", ":0"), ("BROWSER", "browser"), ("NO_COLOR", "1")]);
        command
    }

    fn spawn(&self, mut command: Command) -> Terminal {
        let output = NamedTempFile::new_in(self.home()).expect("a file");
        let writer = || output.as_file().try_clone().expect("a file");
        command
            .stdin(Stdio::piped())
            .stdout(writer())
            .stderr(writer());

        let child = Child::spawn_in(&mut command, self.home()).expect("the program starts");
        Terminal { child, output }
    }
}

impl Terminal {
    /// Returns the output so far, joined into one line, because the console wraps its messages.
    pub fn output(&self) -> String {
        let output = fs::read_to_string(self.output.path()).unwrap_or_default();
        output.split_whitespace().collect::<Vec<_>>().join(" ")
    }

    /// Waits for a text in the output, and returns the word after it.
    pub async fn wait_for(&self, text: &str) -> String {
        eventually(&format!("the output has {text:?}"), TIMEOUT, async || {
            let output = self.output();
            let rest = output.split_once(text).map(|(_, rest)| rest.trim_start());
            let word = rest.map(|rest| rest.split(' ').next().unwrap_or_default().to_owned());
            word.ok_or(output)
        })
        .await
    }

    /// Waits until the console answers, and returns its URL. By then the console has either started
    /// the browser or decided not to.
    pub async fn wait_until_serving(&self) -> String {
        let url = self.wait_for("listening on").await;
        let reply = crate::HTTP.get(format!("{url}/healthz")).send().await;
        assert_eq!(reply.expect("an answer").status(), 200);
        url
    }

    /// Returns the exit code and the output.
    pub async fn wait_for_exit(mut self) -> (Option<i32>, String) {
        let status = eventually("the program exits", TIMEOUT, async || {
            let status = self.child.exit_status().expect("a status");
            status.ok_or_else(|| self.output())
        })
        .await;
        (status.code(), self.output())
    }

    /// Presses Ctrl-C, and returns the whole output.
    pub async fn interrupt(mut self) -> String {
        let keyboard = self.child.process().stdin.as_mut().expect("a pipe");
        keyboard.write_all(b"\x03").expect("the terminal is open");
        self.wait_for_exit().await.1
    }
}
