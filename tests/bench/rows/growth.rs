//! Times every command and page once on a small cluster and once on a large one.

mod entries;

use std::error::Error;
use std::fs::{self, File};
use std::path::Path;
use std::process::Stdio;
use std::time::{Duration, Instant};

use harness::alert_receiver::AlertReceiver;
use harness::browser::Browser;
use harness::console::{CLUSTER, NO_ZOOKEEPER, binary, run_command};
use harness::scale::fleet::{SCAN_TIMEOUT, ScaledCluster, ZNODES_PER_UNIT};
use harness::user::{USERS, users_config};
use harness::{Console, eventually, service, wait, write_private_file};
use regex::Regex;
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, BufReader};

use self::entries::{ADMINISTRATION, CHANGES, PAGES, READS, UNTIMED, WATCHING};
use super::{Outcome, znode_count};
use crate::table::Row;

const COMMAND_TIMEOUT: Duration = Duration::from_secs(600);
/// This limit is below chromedriver's limit for a script, which is 30 s.
const PAGE_TIMEOUT_MS: u32 = 25_000;
const ROUTER_SOURCE: &str = "../frontend/src/router.rs";

/// The time of an entry, or the reason why it has failed.
type Timing = Result<Duration, Box<dyn Error>>;

/// The measurements on one cluster.
struct Run<'a> {
    cluster: ScaledCluster,
    selection: &'a Regex,
    /// The working directory of the commands.
    folder: tempfile::TempDir,
    /// The placeholders of the entries, with their values.
    values: Vec<(&'static str, String)>,
    timings: Vec<(String, Timing)>,
}

pub(super) async fn rows() -> Outcome {
    let pattern = std::env::var("ZOOSCOPE_BENCH_ONLY").unwrap_or_default();
    let selection = Regex::new(&pattern)?;

    let small = measure(1, &selection).await?;
    let large = measure((znode_count() / ZNODES_PER_UNIT).max(1), &selection).await?;
    if large.is_empty() {
        return Err(format!("no entry matches `{pattern}`").into());
    }

    let mut rows = Vec::new();
    for ((name, small), (_, large)) in small.iter().zip(&large) {
        let times = large.as_ref().ok().zip(small.as_ref().ok());
        let ratio = times.map(|(large, small)| large.div_duration_f64(*small));
        let row = Row::new(name, format_timing(large), "", times.is_some());
        rows.push(
            row.with_reference(format_timing(small), ratio)
                .into_growth(),
        );
    }

    if pattern.is_empty() {
        let is_timed = |start: &str| {
            let ends_word = |rest: &str| rest.starts_with([' ', '?', '`']);
            let mut names = large.iter().map(|(name, _)| name);
            names.any(|name| name.strip_prefix(start).is_some_and(ends_word))
        };
        for start in required_names().await? {
            if !is_timed(&start) {
                let row = Row::new(format!("{start}`"), "no entry".to_owned(), "", false);
                rows.push(row.into_growth());
            }
        }
    }
    Ok(rows)
}

/// Builds a cluster, and times the selected entries on it. Reads and pages come before the changes,
/// so that they see the same cluster with any selection.
async fn measure(units: usize, selection: &Regex) -> Result<Vec<(String, Timing)>, Box<dyn Error>> {
    let start = Instant::now();
    let mut run = Run::start(units, selection).await?;
    let ScaledCluster { console, server } = &run.cluster;
    println!(
        "built in {} s: the console {} (process {}), ZooKeeper {}, its files {}",
        start.elapsed().as_secs(),
        console.url(""),
        console.pid(),
        server.connect(),
        server.data_dir().display()
    );
    if units > 1 {
        tokio::time::sleep(wait::env_seconds("ZOOSCOPE_BENCH_PAUSE", 0)).await;
    }

    run.time_reads().await?;
    run.time_pages().await;
    run.time_open().await;

    if CHANGES.iter().any(|(line, _)| run.selects(line)) {
        for (line, expected) in CHANGES {
            let timing = run.execute(line, expected).await;
            run.record(command_name(line), timing);
        }
    }
    for (line, expected) in ADMINISTRATION {
        run.time_command(line, expected).await;
    }

    run.time_restarts().await?;
    Ok(run.timings)
}

impl<'a> Run<'a> {
    async fn start(units: usize, selection: &'a Regex) -> Result<Self, Box<dyn Error>> {
        let cluster = ScaledCluster::start(units).await?;
        let console = &cluster.console;

        let folder = tempfile::tempdir()?;
        let port = service::unused_port();
        AlertReceiver::start(port).await;
        let alerts = format!("[[alert]]\nurl = 'http://127.0.0.1:{port}'\n");
        write_private_file(folder.path(), "alerts.toml", &alerts);
        write_private_file(folder.path(), "input", "a password for the benchmark\n");

        let holder = console.wait_for_holder("/hot").await;
        let audit: Value = console.get_json("/audit?limit=1").await;
        let audit = audit["items"][0]["audit_id"].as_str().ok_or("no action")?;

        let values = vec![
            ("{zookeeper}", cluster.server.connect()),
            ("{files}", cluster.server.data_dir().display().to_string()),
            ("{session}", holder.session.ok_or("no session")?.to_string()),
            ("{count}", (10 * units).to_string()),
            ("{audit}", audit.to_owned()),
        ];
        Ok(Self {
            cluster,
            selection,
            folder,
            values,
            timings: Vec::new(),
        })
    }

    async fn time_reads(&mut self) -> Result<(), Box<dyn Error>> {
        let modes = [
            ("--url", ""),
            ("--zookeeper", " --zookeeper {zookeeper}"),
            ("--from", " --from {files}"),
        ];
        for (flag, suffix) in modes {
            let option = Regex::new(&format!("(?m)^ +{flag} <"))?;
            for (line, expected) in READS {
                let command = line.split(' ').next().unwrap_or_default();
                if option.is_match(&run_command(&[command, "--help"]).await.1) {
                    self.time_command(&format!("{line}{suffix}"), expected)
                        .await;
                }
            }
        }
        Ok(())
    }

    async fn time_pages(&mut self) {
        let browser = Browser::start().await;
        // The first visit fills the browser's cache. The row `first-screen` times a cold one.
        let settings = self.cluster.console.url(&format!("/c/{CLUSTER}/settings"));
        browser.open(&settings).await;
        browser.find(".catalogue").await;

        for (page, content) in PAGES {
            let path = format!("/c/{CLUSTER}/{page}");
            self.time_page(&browser, page, &path, content).await;
        }
    }

    async fn time_open(&mut self) {
        let line = "open {files}";
        if self.selects(line) {
            let start = Instant::now();
            let _console = Console::open_files(&[&self.cluster.server.data_dir()]).await;
            self.record(command_name(line), Ok(start.elapsed()));
        }
    }

    /// Times the entries that need a console in another state: starting, with sign-in, or stopped.
    async fn time_restarts(&mut self) -> Result<(), Box<dyn Error>> {
        let config = self.cluster.console.read_config();
        if self.selects("serve") {
            let took = self.restart(&config).await;
            self.record(command_name("serve"), Ok(took));
        }

        let saved = json!({"settings": {"name": "saved", "address": NO_ZOOKEEPER}});
        self.cluster.console.post("/cluster-settings", &saved).await;

        if self.selects("invite") {
            self.restart(&format!("{config}[auth]\nmode = 'key'\n"))
                .await;
            self.time_command("invite", "http://").await;
        }
        if self.selection.is_match(&page_name("login`")) {
            self.restart(&(config + &users_config(&USERS))).await;
            let browser = Browser::start().await;
            self.time_page(&browser, "login", "/login", "[data-testid=sign-in-user]")
                .await;
        }

        self.cluster.console.stop().await;
        self.time_command("remove-cluster saved", "saved").await;

        // Only a damaged log can be set aside. The trigger forbids changes to entries.
        rusqlite::Connection::open(self.cluster.console.data_dir().join("audit.db"))?
            .execute_batch(
                "DROP TRIGGER log_kept;
                 UPDATE log SET who = 'another' WHERE seq = (SELECT max(seq) FROM log)",
            )?;
        self.time_command("audit set-aside", "a new log").await;
        Ok(())
    }

    /// Restarts the console with this configuration, and returns how long it takes to scan the
    /// tree.
    async fn restart(&mut self, config: &str) -> Duration {
        let console = &mut self.cluster.console;
        console.stop().await;
        console.write_config(config);
        let count_scans = |console: &Console| console.log().matches("scanned the tree").count();
        let earlier_scans = count_scans(console);

        let start = Instant::now();
        console.restart().await;
        eventually("the tree is scanned", SCAN_TIMEOUT, async || {
            (count_scans(console) > earlier_scans)
                .then_some(())
                .ok_or("it is not")
        })
        .await;
        start.elapsed()
    }

    async fn time_command(&mut self, line: &str, expected: &str) {
        if self.selects(line) {
            let timing = self.execute(line, expected).await;
            self.record(command_name(line), timing);
        }
    }

    /// Runs a command, and returns the time from its start to its exit. It must succeed, and print
    /// `expected`.
    async fn execute(&mut self, line: &str, expected: &str) -> Timing {
        let console = &self.cluster.console;
        let mut command = tokio::process::Command::from(harness::command(binary()));
        command
            .args(self.fill_in(line).split(' '))
            .env("ZOOSCOPE_URL", console.url(""))
            .env("ZOOSCOPE_DATA_DIR", console.data_dir())
            .current_dir(self.folder.path())
            .stdin(File::open(self.folder.path().join("input"))?)
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);

        let start = Instant::now();
        let mut child = command.spawn()?;
        if expected == WATCHING {
            let mut lines = BufReader::new(child.stderr.take().ok_or("no pipe")?).lines();
            while let Some(line) =
                tokio::time::timeout(COMMAND_TIMEOUT, lines.next_line()).await??
            {
                if line.contains(WATCHING) {
                    return Ok(start.elapsed());
                }
            }
        }
        let output = tokio::time::timeout(COMMAND_TIMEOUT, child.wait_with_output()).await??;
        let took = start.elapsed();

        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        if !output.status.success() || !text.contains(expected) {
            let end = &text[text.floor_char_boundary(text.len().saturating_sub(1_000))..];
            return Err(format!("{}, expected {expected:?} in:\n{end}", output.status).into());
        }

        if let Some((_, undo)) = text.split_once("To undo: zooscope undo ") {
            let arguments = undo.lines().next().unwrap_or_default();
            self.values.insert(0, ("{undo}", arguments.to_owned()));
        }
        Ok(took)
    }

    /// Times a page from the start of its navigation until it shows `content`, and no part of it is
    /// still loading.
    async fn time_page(&mut self, browser: &Browser, page: &str, path: &str, content: &str) {
        let name = page_name(page) + "`";
        if !self.selection.is_match(&name) {
            return;
        }

        let is_shown = format!(
            "document.querySelector({content:?}) !== null \
             && !document.querySelector('[aria-busy=true], .loading')"
        );
        let has_ended = format!("{is_shown} || performance.now() > {PAGE_TIMEOUT_MS}");
        browser
            .open(&self.cluster.console.url(&self.fill_in(path)))
            .await;
        let millis = browser.time_since_navigation(&has_ended).await;

        let timing = match millis < f64::from(PAGE_TIMEOUT_MS) {
            true => Ok(Duration::from_secs_f64(millis / 1_000.0)),
            false => Err(format!("no `{content}` in: {:.1000}", browser.text("main").await).into()),
        };
        browser.open("about:blank").await;
        self.record(name, timing);
    }

    fn selects(&self, line: &str) -> bool {
        self.selection.is_match(&command_name(line))
    }

    fn fill_in(&self, text: &str) -> String {
        let values = self.values.iter();
        values.fold(text.to_owned(), |text, (name, value)| {
            text.replace(name, value)
        })
    }

    fn record(&mut self, name: String, timing: Timing) {
        match &timing {
            Ok(_) => println!("{name}: {}", format_timing(&timing)),
            Err(error) => eprintln!("{name} failed: {error}"),
        }
        self.timings.push((name, timing));
    }
}

/// Returns how the names of the rows must begin, so that they cover each command in the help and
/// each page in the frontend's router.
async fn required_names() -> Result<Vec<String>, Box<dyn Error>> {
    let mut names = Vec::new();

    let listed_command = Regex::new("(?m)^  ([a-z][a-z-]*) {2,}[A-Z]")?;
    let mut pending = vec![String::new()];
    while let Some(command) = pending.pop() {
        let arguments: Vec<&str> = command.split_whitespace().chain(["--help"]).collect();
        let (_, help) = run_command(&arguments).await;
        let subcommands = listed_command
            .captures_iter(&help)
            .filter(|found| &found[1] != "help" && !UNTIMED.contains(&&found[1]));
        pending.extend(subcommands.map(|found| format!("{command} {}", &found[1])));
        names.push(format!("`zooscope{command}"));
    }

    // `Page::segment` is the only match in that file whose results are lowercase words.
    let router = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(ROUTER_SOURCE))?;
    let segment = Regex::new(r#"Self::\w+(?:\(_\))? => "([a-z-]+)","#)?;
    let command_count = names.len();
    names.extend(segment.captures_iter(&router).map(|it| page_name(&it[1])));

    if command_count == 1 || names.len() == command_count {
        return Err("the list of commands or of pages cannot be read".into());
    }
    Ok(names)
}

fn command_name(line: &str) -> String {
    format!("`zooscope {line}`")
}

/// Returns the name of a page's row, without the closing backtick.
fn page_name(page: &str) -> String {
    format!("page `{page}")
}

fn format_timing(timing: &Timing) -> String {
    match timing {
        Ok(time) => format!("{:.3} s", time.as_secs_f64()),
        Err(_) => "failed".to_owned(),
    }
}
