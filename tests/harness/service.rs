//! Other programs that run beside the console, such as Prometheus or nginx.

use std::fs::File;
use std::net::Ipv4Addr;
use std::path::Path;
use std::process::Stdio;
use std::sync::atomic::{AtomicU16, Ordering};
use std::time::Duration;

use tempfile::TempDir;
use tokio::net::{TcpSocket, TcpStream};
use zooscope_demo::child::Child;

use crate::eventually;
use crate::requirements::{binary, require_program};

/// How long a program may take to start. This is the same time as for a ZooKeeper server.
const START_TIMEOUT: Duration = Duration::from_secs(60);

/// A running program. On drop, it is killed and its folder is removed.
#[derive(Debug)]
pub struct Service {
    _child: Child,
    folder: TempDir,
}

impl Service {
    /// Runs a command line in a new folder with these files.
    pub fn start(command_line: &str, files: &[(&str, &str)]) -> Self {
        let mut words = command_line.split_whitespace();
        let mut command = crate::command(match words.next().expect("a program") {
            "zooscope" => binary(),
            program => require_program(program),
        });
        let folder = tempfile::tempdir().expect("a directory");
        for (name, text) in files {
            crate::write_private_file(folder.path(), name, text);
        }

        let log = File::create(folder.path().join("log")).expect("a log file");
        command
            .args(words)
            .current_dir(folder.path())
            .env("HOME", folder.path())
            .env("XDG_DATA_HOME", folder.path());
        command
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a log file"))
            .stderr(log);

        let child = Child::spawn_in(&mut command, folder.path()).expect("the program starts");
        Self {
            _child: child,
            folder,
        }
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    pub fn log(&self) -> String {
        std::fs::read_to_string(self.folder().join("log")).unwrap_or_default()
    }

    /// Waits for a word of the output that contains `text`, skipping `nth` earlier matches.
    pub async fn wait_for_word(&self, text: &str, nth: usize) -> String {
        let find = |log: String| {
            log.split_whitespace()
                .filter(|word| word.contains(text))
                .nth(nth)
                .map(str::to_owned)
                .ok_or(log)
        };

        eventually(
            &format!("the program prints {text}"),
            START_TIMEOUT,
            async || find(self.log()),
        )
        .await
    }

    pub async fn wait_for_port(&self, port: u16) {
        let connect = async || {
            TcpStream::connect(("127.0.0.1", port))
                .await
                .map_err(|_| self.log())
        };
        eventually("the program listens", START_TIMEOUT, connect).await;
    }
}

/// Returns a free port below the range that the kernel assigns, so that no other test gets it by
/// chance before it is used.
pub fn unused_port() -> u16 {
    static COUNT: AtomicU16 = AtomicU16::new(0);
    // The process id chooses one of 100 starting points, so that test processes which run at the
    // same time rarely try the same ports.
    let first = 20_000 + (std::process::id() % 100) as u16 * 100;
    let mut ports = std::iter::repeat_with(|| first + COUNT.fetch_add(1, Ordering::Relaxed));

    // Binding the wildcard address fails if the port is in use on any address. This socket never
    // listens.
    let is_free = |port: &u16| {
        let socket = TcpSocket::new_v4().expect("a socket");
        socket.bind((Ipv4Addr::UNSPECIFIED, *port).into()).is_ok()
    };
    ports.find(is_free).expect("a free port")
}
