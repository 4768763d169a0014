//! The reports of `zooscope log --sum` and `--deletion`, which are computed by replaying the files.

use std::collections::BTreeMap;
use std::sync::Arc;

use anyhow::Context as _;
use serde::Serialize;
use serde_json::json;
use zooscope_host::shell_word;
use zooscope_protocol::cluster::files::{Certainty, Deletion};
use zooscope_protocol::{SessionId, Timestamp, ZnodePath, Zxid};
use zooscope_replay::{
    ChangeFilter, DataDirectory, Detail, DirectoryListing, GroupBy, LoadOptions, Moment, Outline,
    Position, StepKind, Sum,
};

use super::list::Period;
use super::{LogFlags, Rules, SumBy};
use crate::cli::files::{resolve, warn_of_shortages};
use crate::cli::table::table;
use crate::cli::terminal::{Tone, paragraph, visible_json};
use crate::cli::{Failure, one_line, print};
use crate::open;

const DEFAULT_DEPTH: usize = 2;

/// The first and the last position of a range in the files.
type Positions = (Position, Position);

#[derive(Debug, Default, Serialize)]
struct SumRow {
    path: Option<ZnodePath>,
    session: Option<SessionId>,
    created: u64,
    changed: u64,
    deleted: u64,
    /// The number of failed writes. Only the sums by session have it, because the log does not
    /// record the path of a failed write.
    failed: Option<u64>,
    bytes_written: u64,
    bytes_grown: i64,
}

pub(super) fn print_sums(flags: &LogFlags, rules: &Rules, by: SumBy) -> Result<(), Failure> {
    let (directory, positions) = load(flags)?;
    let rows = match positions {
        Some((from, until)) => sum_up(flags, rules, &directory, by, (from, until)),
        None => Vec::new(),
    };
    directory.check().context("cannot sum up the changes")?;

    if flags.json {
        return print_json(&rows);
    }

    let text = match by {
        SumBy::Path => path_table(&rows),
        SumBy::Session => session_table(&rows),
    };
    print(text).map(drop)
}

pub(super) fn print_deletion(
    flags: &LogFlags,
    rules: &Rules,
    path: &ZnodePath,
) -> Result<(), Failure> {
    let (directory, positions) = load(flags)?;
    let not_found = || {
        Failure::runtime(format!(
            "the files have no deletion of {} in this period; try older logs or those of another server, or list the deletes below it with `log PATH --kind deleted`",
            one_line(path.as_str())
        ))
    };

    let (_, until) = positions.ok_or_else(not_found)?;
    let deletion = directory.deletion(path, until).ok_or_else(not_found)?;
    if !rules.0.can_see(path) {
        return Err(not_found());
    }

    let last_kind = directory.step(deletion.last).kind;
    let deletion = directory
        .describe(vec![deletion], |path| rules.0.can_see(path))
        .pop()
        .ok_or_else(not_found)?;
    let Deletion {
        before,
        last,
        certainty,
        peak,
        ..
    } = deletion;
    let command = (certainty != Certainty::Gap).then(|| export_command(flags, path, before.zxid));
    // The number of deleted znodes is left out if it could include hidden ones.
    let znodes = (!rules.0.hides_znodes()).then_some(deletion.znodes);

    if flags.json {
        return print_json(&[json!({
            "path": path,
            "session": deletion.session,
            "before": before,
            "last": last,
            "znodes": znodes,
            "certainty": certainty,
            "command": command,
            "peak": peak,
        })]);
    }

    let cause = match last_kind {
        StepKind::SessionExpired => format!("the expiry of session {}", deletion.session),
        StepKind::SessionClosed => format!("the close of session {}", deletion.session),
        _ if deletion.session == SessionId(0) => "ZooKeeper itself".to_owned(),
        _ => format!("session {}", deletion.session),
    };
    let mut text = paragraph(&format!(
        "{path} was deleted by {cause} at {} (zxid {:#x}).",
        last.time, last.zxid.0
    ));
    text.extend(znodes.map(|znodes| format!("Deleted znodes: {znodes}.\n")));

    text += &paragraph(&format!(
        "The last moment before the deletes is zxid {:#x}: {}. {}",
        before.zxid.0,
        certainty.label(),
        certainty.explanation()
    ));
    text += &match command {
        Some(command) => format!("Export it with:\n{}", command_line(&command)),
        None => {
            paragraph("To export it, add an older snapshot or another server's files with --from.")
        }
    };

    if let Some(peak) = peak {
        text += &paragraph(&format!(
            "Until {}, it had more znodes: +{}. If an earlier attempt deleted them, export that moment instead:",
            peak.until, peak.more_znodes
        ));
        text += &command_line(&export_command(flags, path, peak.zxid));
    }
    print(text).map(drop)
}

/// Formats a suggested command. The line is not wrapped, so that it can be pasted into a shell.
fn command_line(command: &str) -> String {
    format!("  {}\n", Tone::Name.paint(one_line(command)))
}

/// Replays the files for `--since` and `--until`, and prints the period that they cover and any
/// warnings about them. The returned range is `None` if it is empty.
fn load(flags: &LogFlags) -> Result<(Arc<DataDirectory>, Option<Positions>), Failure> {
    let listing = DirectoryListing::find(&flags.from)?;
    let outline = Outline::of(&listing);
    Period::resolve(flags, &outline)?;
    let resolve = |at: Option<_>| at.map(|at| resolve(&listing, &outline, at)).transpose();

    let until = resolve(flags.until.as_ref())?;
    // `excluded` is the last moment before `--since`. The replay starts from the tree at that
    // moment, and the range begins one position later.
    let excluded = resolve(flags.since.as_ref())?.map(|since| match since {
        Moment::Zxid(zxid) => Moment::Zxid(Zxid(zxid.0.saturating_sub(1))),
        Moment::Time(time) => Moment::Time(Timestamp(time.0.saturating_sub(1))),
        Moment::End => since,
    });

    let select = |moment: Option<Moment>| {
        moment.map_or_else(open::select_all, |moment| {
            open::select_moment(&outline, moment)
        })
    };
    let options = LoadOptions {
        until: select(until).until,
        detail: Detail::Changes,
        ..select(excluded)
    };
    warn_of_shortages(&listing, &options);

    let directory = open::load(&listing, excluded.unwrap_or(Moment::End), options)?;
    for statement in directory.summary().notes() {
        note!("{}", one_line(&statement.to_string()));
    }

    let excluded = excluded.and_then(|moment| directory.at(moment));
    let from = excluded.map_or(directory.first(), |excluded| Position(excluded.0 + 1));
    let until = directory
        .at(until.unwrap_or(Moment::End))
        .filter(|until| from <= *until);
    Ok((directory, until.map(|until| (from, until))))
}

/// Returns the rows of `--sum`. Paths are sorted by the growth of their data and then of their
/// number of znodes. Sessions are sorted by their writes.
fn sum_up(
    flags: &LogFlags,
    rules: &Rules,
    directory: &DataDirectory,
    by: SumBy,
    (from, until): Positions,
) -> Vec<SumRow> {
    let filter = ChangeFilter {
        path: flags.path.clone(),
        subtree: true,
        session: flags.session,
        from: Some(from),
        until: Some(until),
    };
    let default_depth = flags.path.as_ref().map_or(0, ZnodePath::depth) + DEFAULT_DEPTH;
    let group = match by {
        SumBy::Path => GroupBy::Path {
            depth: flags.depth.map_or(default_depth, usize::from),
        },
        SumBy::Session => GroupBy::Session,
    };

    let sums = directory.totals(&filter, group, |path| rules.0.can_see(path));
    let mut rows: Vec<SumRow> = sums.into_iter().map(SumRow::from).collect();
    if by == SumBy::Path {
        rows.sort_by_key(|row| (-row.bytes_grown, -row.znodes_grown()));
        return rows;
    }

    // The rows are sessions from here on. A failed write has no path, so failures are counted only
    // if no path is selected. A session that has nothing but failures gets a new row.
    if flags.path.is_none() {
        let mut failures = BTreeMap::new();
        for step in directory.steps(from, until) {
            let is_selected = flags.session.is_none_or(|session| session == step.session);
            if is_selected && matches!(step.kind, StepKind::Failed { .. }) {
                *failures.entry(Some(step.session)).or_insert(0) += 1;
            }
        }

        for row in &mut rows {
            row.failed = Some(failures.remove(&row.session).unwrap_or(0));
        }
        rows.extend(failures.into_iter().map(|(session, failed)| SumRow {
            session,
            failed: Some(failed),
            ..SumRow::default()
        }));
    }

    rows.sort_by_key(|row| std::cmp::Reverse(row.writes()));
    rows
}

impl From<Sum> for SumRow {
    fn from(sum: Sum) -> Self {
        Self {
            path: sum.path,
            session: sum.session,
            created: sum.creates,
            changed: sum.writes,
            deleted: sum.deletes,
            failed: None,
            bytes_written: sum.bytes_written,
            bytes_grown: sum.bytes_grown,
        }
    }
}

impl SumRow {
    fn znodes_grown(&self) -> i64 {
        self.created as i64 - self.deleted as i64
    }

    fn writes(&self) -> u64 {
        self.created + self.changed + self.deleted + self.failed.unwrap_or(0)
    }
}

fn path_table(rows: &[SumRow]) -> String {
    let cells = rows.iter().map(|row| {
        [
            one_line(row.path.as_ref().map_or("-", ZnodePath::as_str)),
            format!("{:+}", row.bytes_grown),
            format!("{:+}", row.znodes_grown()),
            row.created.to_string(),
            row.changed.to_string(),
            row.deleted.to_string(),
            row.bytes_written.to_string(),
        ]
    });

    table(
        [
            "PATH",
            "BYTES",
            "ZNODES",
            "CREATED",
            "CHANGED",
            "DELETED",
            "BYTES WRITTEN",
        ],
        cells,
    )
}

fn session_table(rows: &[SumRow]) -> String {
    let cells = rows.iter().map(|row| {
        [
            row.session
                .map_or_else(|| "-".to_owned(), |session| session.to_string()),
            row.writes().to_string(),
            row.created.to_string(),
            row.changed.to_string(),
            row.deleted.to_string(),
            row.failed
                .map_or_else(|| "-".to_owned(), |failed| failed.to_string()),
            row.bytes_written.to_string(),
        ]
    });

    table(
        [
            "SESSION",
            "WRITES",
            "CREATED",
            "CHANGED",
            "DELETED",
            "FAILED",
            "BYTES WRITTEN",
        ],
        cells,
    )
}

fn print_json(rows: &[impl Serialize]) -> Result<(), Failure> {
    let mut lines = String::new();
    for row in rows {
        let json = serde_json::to_string(row).context("cannot format the JSON")?;
        lines += &(visible_json(&json) + "\n");
    }
    print(lines).map(drop)
}

fn export_command(flags: &LogFlags, path: &ZnodePath, zxid: Zxid) -> String {
    let mut command = format!("zooscope export {}", shell_word(path.as_str()));
    for folder in &flags.from {
        command += &format!(" --from {}", shell_word(&folder.to_string_lossy()));
    }

    command + &format!(" --at {:#x} --acl true --output restore.jsonl.gz", zxid.0)
}
