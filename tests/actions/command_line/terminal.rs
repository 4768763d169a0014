//! The width and the colours of each listing, on a pseudo terminal and in a pipe.

use harness::Fixture;
use harness::console::binary;
use harness::queue_fixture::create_items;
use harness::zookeeper::{self, EPHEMERAL, kazoo_contender};
use regex::Regex;

const LOCK: &str = "/services/payments/eu-central-1/结算/locks/nightly-settlement";
const QUEUE: &str = "/services/payments/eu-central-1/结算/queues/outgoing-transfers";
const HOLDER: &str = "结算-worker-5d8f7c9b64-x2x9q.payments.svc.cluster.local";

/// Runs a program on a terminal with this number of columns, and prints what it has written there.
const TERMINAL: &str = "
import contextlib, fcntl, os, pty, struct, subprocess, sys, termios
screen, terminal = pty.openpty()
fcntl.ioctl(terminal, termios.TIOCSWINSZ, struct.pack('4H', 50, int(sys.argv[1]), 0, 0))
program = subprocess.Popen(sys.argv[2:], stdout=terminal, stderr=terminal)
os.close(terminal)
with contextlib.suppress(OSError):
    while chunk := os.read(screen, 65536):
        sys.stdout.buffer.write(chunk)
sys.exit(program.wait())";

#[derive(Debug, Clone, Copy, PartialEq)]
enum Screen {
    Terminal(usize),
    NoColor,
    Pipe,
}

/// Runs a command, and returns its output with the colours removed, and whether it had any colours.
async fn run(fixture: &Fixture, command: &str, screen: Screen) -> (String, bool) {
    let mut process = match screen {
        Screen::Pipe => harness::command(binary()),
        Screen::Terminal(_) | Screen::NoColor => {
            let mut python = harness::command("python3");
            python.args(["-c", TERMINAL, &screen.columns().to_string()]);
            python.arg(binary());
            python
        }
    };
    process
        .args(command.split(' '))
        .env("ZOOSCOPE_URL", fixture.console.url(""))
        .env("TERM", "xterm")
        .env("NO_COLOR", if screen == Screen::NoColor { "1" } else { "" })
        .env_remove("CLICOLOR")
        .env_remove("CLICOLOR_FORCE");

    let output = tokio::process::Command::from(process).output().await;
    let output = output.unwrap();
    assert!(output.status.success(), "{command}: {output:?}");

    // A progress bar erases itself, so it is not part of the final output.
    let written = String::from_utf8(output.stdout).unwrap();
    let erased = Regex::new(".*\r\x1b\\[2K").unwrap();
    let painted = erased.replace_all(&written, "");

    let colours = Regex::new("\x1b\\[[0-9]+m").unwrap();
    let text = colours.replace_all(&painted, "").into_owned();
    (text, colours.is_match(&painted))
}

impl Screen {
    fn columns(self) -> usize {
        match self {
            Self::Terminal(columns) => columns,
            Self::NoColor | Self::Pipe => 100,
        }
    }
}

fn widest_line(text: &str) -> usize {
    let columns = |c: char| if "结算".contains(c) { 2 } else { 1 };
    let widths = text.lines().map(|line| line.chars().map(columns).sum());
    widths.max().unwrap_or(0)
}

pub(super) async fn check_listings(fixture: &Fixture) {
    let clients = [fixture.client().await, fixture.client().await];
    let members = [0, 1].map(|number| format!("{LOCK}/{}", kazoo_contender(number)));
    let names = [HOLDER, "eve\x1b[2J"];

    zookeeper::put(&clients[0], LOCK, b"").await;
    for ((client, member), name) in clients.iter().zip(&members).zip(names) {
        let created = client.create(member, name.as_bytes(), &EPHEMERAL).await;
        created.unwrap();
    }
    create_items(&clients[0], QUEUE, "item", 3).await;
    fixture.console.wait_for_items(QUEUE, 3).await;

    let url = fixture.console.url("");
    let history = format!("history {LOCK}");
    super::expect(&history, &[("ZOOSCOPE_URL", &url)], 0, "eve").await;
    super::expect("problems --explain", &[("ZOOSCOPE_URL", &url)], 0, "Fix:").await;

    let data = fixture.zookeeper.directory().join("data");
    let log = format!("log {LOCK} --from {}", data.display());
    for (command, whole_word) in [
        ("locks", HOLDER),
        ("queues", QUEUE),
        ("applications", "/services"),
        (&format!("who {LOCK}"), &kazoo_contender(1)),
        (&history, HOLDER),
        (&format!("ls {LOCK}"), &members[0]),
        ("tree /services --depth 6", &kazoo_contender(1)),
        (&format!("stat {LOCK}"), LOCK),
        ("problems --explain", "Fix:"),
        ("ensemble", "VERSION"),
        (&format!("release {LOCK} --dry-run --verbose"), &members[0]),
        (&format!("{log} --sum path"), LOCK),
        ("config", "read_only"),
        ("--help", "check-config"),
    ] {
        for screen in [Screen::Terminal(100), Screen::NoColor, Screen::Pipe] {
            let (text, has_colours) = run(fixture, command, screen).await;
            let context = format!("{command} on {screen:?}:\n{text}");

            assert_eq!(has_colours, screen == Screen::Terminal(100), "{context}");
            assert!(!text.contains('\x1b'), "{context}");
            assert!(text.contains(whole_word), "{context}");

            // A path that is longer than a line stays whole.
            let text = text.replace(&members[0], "").replace(&members[1], "");
            assert!(widest_line(&text) <= 100, "{context}");
        }
    }

    let (wide, _) = run(fixture, "locks", Screen::Terminal(200)).await;
    let is_whole_row = |line: &str| line.contains(LOCK) && line.contains(HOLDER);
    assert!(wide.lines().any(is_whole_row), "{wide}");

    // `grep` needs each transaction on one line.
    let (piped, _) = run(fixture, &log, Screen::Pipe).await;
    assert!(piped.lines().all(|line| line.contains(LOCK)), "{piped}");
    let (shown, has_colours) = run(fixture, &log, Screen::Terminal(150)).await;
    assert!(has_colours && widest_line(&shown) <= 150, "{shown}");
    assert!(widest_line(&piped) > 150, "{piped}");
}
