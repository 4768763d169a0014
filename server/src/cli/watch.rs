//! `zooscope watch`: prints events as they happen. It polls the journal of a console, or of a
//! mirror inside this process.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::Context as _;
use chrono::{DateTime, Local, Timelike as _};
use clap::Args;
use serde_json::{Value, json};
use zooscope_host::signals;
use zooscope_protocol::api::JournalPage;
use zooscope_protocol::api::request::{ChildrenRequest, EventsRequest};
use zooscope_protocol::cluster::notice;
use zooscope_protocol::history::event::Description;
use zooscope_protocol::tree::znode::ChildSort;
use zooscope_protocol::{
    ClusterInfo, ClusterStatus, Event, EventKind, RefusalCode, Timestamp, ZnodePath,
};

use super::client::{Client, ConnectionFlags, Json};
use super::source::Source;
use super::terminal::{Tone, one_line, pad, visible_json, warn};
use super::{Failure, print};

const POLL_INTERVAL: Duration = Duration::from_millis(200);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const STATUS_INTERVAL: Duration = Duration::from_secs(2);
const PAGE_SIZE: u32 = 1_000;
/// The width of the column for the kind of an event. Its longest label is `connection`.
const KIND_WIDTH: usize = 10;

const NO_EVENTS_IN_FILES: &str =
    "a data directory has no live events; `zooscope log --from DIR` lists its changes";
const RESTART_SENTENCE: &str =
    "events may be missing here: the console has restarted, or has reloaded this cluster";

#[derive(Debug, Args)]
pub(crate) struct WatchFlags {
    /// The top of the subtree. It need not exist yet.
    #[arg(value_parser = ZnodePath::parse_typed, default_value = "/")]
    path: ZnodePath,
    /// Print each event as the JSON of the API on one line, with the additional key `sentence`.
    #[arg(long)]
    json: bool,
    // This flag is accepted only so that the error can name the command that reads files.
    #[arg(long, hide = true)]
    from: Vec<PathBuf>,
    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Runs until Ctrl-C, or until the reader of the output is gone.
pub(super) async fn run(flags: &WatchFlags) -> Result<(), Failure> {
    if !flags.from.is_empty() {
        return Err(Failure::usage(format!("--from: {NO_EVENTS_IN_FILES}")));
    }

    tokio::select! {
        () = signals::interrupted() => Ok(()),
        result = follow(flags) => result,
    }
}

async fn follow(flags: &WatchFlags) -> Result<(), Failure> {
    let client = Client::connect_for(&flags.connection, false, None, &flags.path).await?;
    let (mut cursor, info) = start(&client, &flags.path).await?;

    let mut blind_spots = BlindSpots::default();
    blind_spots.update(&info);
    announce(&client, &flags.path, &info).await;

    let mut status_read_at = Instant::now();
    loop {
        let answer = read_with_retries(&client, &cursor.request(&flags.path)).await?;
        let page = answer.parse()?;
        let rows = cursor.advance(&page, &answer.value["events"]);
        if !rows.is_empty() && !print_rows(&rows, flags.json).await? {
            return Ok(());
        }

        if status_read_at.elapsed() >= STATUS_INTERVAL {
            status_read_at = Instant::now();
            // A failure is ignored here, because the next request for events will report it.
            if let Ok(cluster) = client.status(&client.cluster).await {
                blind_spots.update(&cluster.info);
            }
        }

        if !is_full(&page) {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
}

/// Waits for the mirror, and returns the end of its journal.
async fn start(client: &Client, path: &ZnodePath) -> Result<(Cursor, ClusterInfo), Failure> {
    let info = client.status(&client.cluster).await?.info;
    if !info.capabilities.events {
        return Err(Failure::usage(format!(
            "this console shows files, and {NO_EVENTS_IN_FILES}"
        )));
    }
    client.wait_for_mirror().await?;

    let end = EventsRequest {
        after: u64::MAX,
        path: Some(path.clone()),
        limit: Some(1),
    };
    let page = client.read(&end).await?;
    let source = Source::required(client.take_source().await)?;
    if !source.is_current() {
        return Err(source.refusal());
    }
    if !source.freshness.is_live() {
        warn("The server is read-only: it has lost its quorum, and sees no changes.");
    }

    let cursor = Cursor {
        started_at: page.started_at,
        after: page.newest,
    };
    Ok((cursor, source.info.unwrap_or(info)))
}

/// Prints the line that says that watching has begun. Scripts wait for this line, so every change
/// after it must appear in the output.
async fn announce(client: &Client, path: &ZnodePath, info: &ClusterInfo) {
    let probe = ChildrenRequest {
        path: path.clone(),
        q: String::new(),
        sort: ChildSort::Name,
        values: false,
        after: None,
        limit: Some(1),
        at: None,
    };

    let mut remark = "";
    if let Err(failure) = client.read_json(&probe).await {
        match failure.refusal {
            Some(RefusalCode::NoNode) => remark = " It does not exist yet.",
            Some(RefusalCode::LeftOut) => warn(failure.message),
            _ => {}
        }
    }

    let subject = one_line(&format!("{path} at {}", info.connect));
    note!("Watching {subject}.{remark} Ctrl-C stops.");
}

/// Reads the next page of the journal, and retries through a restart of the console. Fails only if
/// waiting cannot help, as with an expired token.
async fn read_with_retries(
    client: &Client,
    request: &EventsRequest,
) -> Result<Json<JournalPage>, Failure> {
    let mut has_failed = false;
    loop {
        match client.read_json(request).await {
            Ok(answer) => {
                if has_failed {
                    note!("The console answers again.");
                }
                return Ok(answer);
            }
            // Exit code 1 is a failure at run time, which may pass. Other codes mean wrong usage.
            Err(failure) if failure.exit_code != 1 => return Err(failure),
            Err(failure) if !has_failed => warn(format_args!("{}. Retrying.", failure.message)),
            Err(_) => {}
        }

        has_failed = true;
        tokio::time::sleep(RETRY_INTERVAL).await;
    }
}

/// Prints the rows. Returns `false` if the reader of the output is gone.
async fn print_rows(rows: &[Row], as_json: bool) -> Result<bool, Failure> {
    let line = if as_json { Row::json } else { Row::text };
    let lines: String = rows.iter().map(|row| line(row) + "\n").collect();

    // Print on another thread, because a full pipe blocks the write and Ctrl-C must still work
    // then.
    let printing = tokio::task::spawn_blocking(move || print(lines));
    printing.await.context("cannot write the output")?
}

fn is_full(page: &JournalPage) -> bool {
    page.events.len() >= PAGE_SIZE as usize
}

/// A place in the journal.
#[derive(Debug)]
struct Cursor {
    /// The start time of the journal, which identifies it. Each journal numbers its events from 1.
    started_at: Timestamp,
    after: u64,
}

impl Cursor {
    fn request(&self, path: &ZnodePath) -> EventsRequest {
        EventsRequest {
            after: self.after,
            path: Some(path.clone()),
            limit: Some(PAGE_SIZE),
        }
    }

    /// Moves the cursor past a page that was read with [`Self::request`], and returns the page's
    /// rows. `bodies` has the JSON of its events as the console sent it.
    fn advance(&mut self, page: &JournalPage, bodies: &Value) -> Vec<Row> {
        if page.started_at != self.started_at {
            // The journal has restarted, so this page was requested with an event number of the old
            // journal. Discard it, and continue with the first event of the new journal.
            self.started_at = page.started_at;
            self.after = 0;

            let gap = Event::new(0, page.started_at, EventKind::Gap, None);
            return vec![Row {
                sentence: RESTART_SENTENCE.to_owned(),
                ..Row::new(&gap, json!(gap))
            }];
        }

        let mut rows = Vec::new();
        if page.dropped > 0 {
            let next = page.events.first();
            let at = next.map_or_else(crate::clock::now, |event| event.at);
            let gap = Event::skipped(self.after.saturating_add(page.dropped), at);
            rows.push(Row::new(&gap, json!(gap)));
        }
        for (index, event) in page.events.iter().enumerate() {
            rows.push(Row::new(event, bodies[index].clone()));
        }

        // After a full page, more events may follow. Otherwise the cursor jumps to the end of the
        // journal, past the events of other subtrees.
        self.after = match page.events.last() {
            Some(last) if is_full(page) => last.seq,
            _ => page.newest,
        };
        rows
    }
}

#[derive(Debug)]
struct Row {
    event: Event,
    /// The JSON of the event as the console sent it, which keeps any fields that a newer console
    /// adds.
    body: Value,
    /// The description of the event. It is not escaped yet.
    sentence: String,
}

impl Row {
    fn new(event: &Event, body: Value) -> Self {
        Self {
            event: event.clone(),
            body,
            sentence: Description::of(event).to_string(),
        }
    }

    fn json(&self) -> String {
        let mut body = self.body.clone();
        if let Some(fields) = body.as_object_mut() {
            fields.insert("sentence".to_owned(), self.sentence.as_str().into());
        }
        visible_json(&body.to_string())
    }

    fn text(&self) -> String {
        let Event { at, kind, path, .. } = &self.event;
        let tone = match kind {
            EventKind::Created => Tone::Good,
            EventKind::Deleted => Tone::Bad,
            EventKind::DataChanged | EventKind::Action | EventKind::Cause => Tone::Heading,
            EventKind::Gap | EventKind::Status => Tone::Warning,
        };

        let mut cells = vec![
            Tone::Muted.paint(local_time(*at)),
            pad(&tone.paint(kind.label()), KIND_WIDTH),
        ];
        if let Some(path) = path {
            cells.push(Tone::Name.paint(one_line(path.as_str())));
        }
        if !self.sentence.is_empty() {
            cells.push(one_line(&self.sentence));
        }
        cells.join("  ")
    }
}

fn local_time(at: Timestamp) -> String {
    let time = DateTime::from_timestamp_millis(at.0).unwrap_or_default();
    let time = time.with_timezone(&Local);

    format!(
        "{:02}:{:02}:{:02}.{:03}",
        time.hour(),
        time.minute(),
        time.second(),
        time.timestamp_subsec_millis()
    )
}

/// The reasons why events may be missing, as far as they have been reported on the standard error.
#[derive(Debug, Default)]
struct BlindSpots {
    has_fallback: bool,
    has_left_out_subtrees: bool,
    has_private_znodes: bool,
}

impl BlindSpots {
    /// Reports each blind spot that has begun or ended since the last call.
    fn update(&mut self, info: &ClusterInfo) {
        // While the mirror has no live tree, its status says nothing about blind spots.
        if !matches!(info.status, ClusterStatus::Live | ClusterStatus::ReadOnly) {
            return;
        }

        let fallback = info.fallback.map(|fallback| {
            let cause = notice::fallback_cause(fallback.cause);
            format!("{cause} {}", notice::EVENTS_WITHOUT_WATCH)
        });
        report_change(
            &mut self.has_fallback,
            fallback.as_deref(),
            "The console has a recursive watch now.",
        );
        report_change(
            &mut self.has_left_out_subtrees,
            info.has_left_out_subtrees
                .then_some(notice::LEFT_OUT_SUBTREES),
            "Subtrees are no longer left out.",
        );
        report_change(
            &mut self.has_private_znodes,
            info.has_private_znodes.then_some(notice::PRIVATE_ZNODES),
            "The console can read all znodes now.",
        );
    }
}

fn report_change(is_reported: &mut bool, warning: Option<&str>, ending: &str) {
    match (*is_reported, warning) {
        (false, Some(warning)) => warn(warning),
        (true, None) => note!("{ending}"),
        _ => {}
    }
    *is_reported = warning.is_some();
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use super::*;

    const START: Timestamp = Timestamp(1_000);

    fn cursor(after: u64) -> Cursor {
        Cursor {
            started_at: START,
            after,
        }
    }

    fn page(numbers: Range<u64>, newest: u64) -> JournalPage {
        let event = |seq| Event::new(seq, START, EventKind::Created, None);
        JournalPage {
            events: numbers.map(event).collect(),
            dropped: 0,
            newest,
            started_at: START,
        }
    }

    fn advance(cursor: &mut Cursor, page: &JournalPage) -> Vec<(EventKind, u64)> {
        let rows = cursor.advance(page, &json!(page.events));
        let summary = |row: &Row| (row.event.kind, row.event.seq);
        rows.iter().map(summary).collect()
    }

    #[test]
    fn only_a_full_page_continues_after_its_last_event() {
        let mut cursor = cursor(0);

        advance(&mut cursor, &page(1..1_001, 5_000));
        assert_eq!(cursor.after, 1_000);

        advance(&mut cursor, &page(1_001..1_003, 5_000));
        assert_eq!(cursor.after, 5_000);
    }

    #[test]
    fn dropped_events_become_a_gap() {
        let page = JournalPage {
            dropped: 4,
            ..page(10..11, 10)
        };

        let rows = advance(&mut cursor(5), &page);
        assert_eq!(rows, [(EventKind::Gap, 9), (EventKind::Created, 10)]);
    }

    #[test]
    fn restart_is_noticed_even_if_numbers_have_caught_up() {
        let mut cursor = cursor(5);
        let page = JournalPage {
            started_at: Timestamp(2_000),
            ..page(6..8, 7)
        };

        assert_eq!(advance(&mut cursor, &page), [(EventKind::Gap, 0)]);
        assert_eq!((cursor.started_at, cursor.after), (page.started_at, 0));
    }
}
