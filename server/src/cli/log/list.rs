//! Prints the transactions while it reads the logs.

use std::collections::HashMap;
use std::io;

use anyhow::Context as _;
use zooscope_protocol::cluster::files::{ClockStep, LogMoment, MAX_SIMILAR_WARNINGS};
use zooscope_protocol::fact::Wording as _;
use zooscope_protocol::{Timestamp, ZnodePath, Zxid};
use zooscope_replay::{
    DirectoryListing, Entry, Operation, Outline, Transaction, TransactionStream,
};

use super::line::{Kind, Line, Style};
use super::{LogFlags, Rules};
use crate::cli::moment::Moment;
use crate::cli::terminal::{Stream, warn};
use crate::cli::{self, Failure, one_line};

const BUFFER_BYTES: usize = 256 * 1024;

struct Printer<'a> {
    flags: &'a LogFlags,
    rules: &'a Rules,
    buffer: Vec<u8>,
    style: Style,
    /// The zxid of the newest transaction that was printed.
    last_printed: Option<Zxid>,
}

/// The period from `--since` to `--until`. A limit that was not given excludes nothing.
pub(super) struct Period {
    first: LogMoment,
    last: LogMoment,
}

pub(super) fn print(flags: &LogFlags, rules: &Rules) -> Result<(), Failure> {
    let listing = DirectoryListing::find(&flags.from)
        .map_err(|error| Failure::usage(one_line(&error.to_string())))?;
    let outline = Outline::of(&listing);
    let period = Period::resolve(flags, &outline)?;
    let mut printer = Printer {
        flags,
        rules,
        buffer: Vec::with_capacity(2 * BUFFER_BYTES),
        style: Style {
            is_json: flags.json,
            has_data: flags.data,
            has_hashes: flags.hashes,
            columns: Stream::Output.terminal_width().filter(|_| !flags.json),
        },
        last_printed: None,
    };

    let (first, last) = outline.logs_of(period.first, period.last);
    let mut stream = TransactionStream::open(&listing, first);
    // The number of warnings of each kind so far.
    let mut warnings = HashMap::new();
    // `is_partial` says that the loop skips the start or the end of the logs. `covered`, the first
    // and last moment that it has read, is then not the range of all logs.
    let mut is_partial = first > Zxid(0);
    let mut covered: Option<(LogMoment, LogMoment)> = None;
    let mut previous_time = Timestamp(i64::MIN);
    while let Some(entry) = stream.next_entry() {
        // A transaction is added to the output, and causes a warning only if the server's clock
        // went back. Any other entry is a doubt about the logs.
        let mut warning = if let Entry::Transaction(transaction) = &entry {
            let Transaction { zxid, time, .. } = *transaction;
            if zxid > last {
                is_partial = true;
                break;
            }

            // The time of a moment never decreases, so that a period stays one continuous range
            // even if the server's clock went back.
            let moment = LogMoment {
                zxid,
                time: covered.map_or(time, |(_, last)| last.time.max(time)),
            };
            covered = Some((covered.map_or(moment, |(first, _)| first), moment));

            if period.contains(moment) {
                printer
                    .add_transaction(transaction)
                    .context("cannot format a transaction")?;
            }

            let from = std::mem::replace(&mut previous_time, time);
            (time < from).then(|| {
                ClockStep {
                    zxid,
                    from,
                    to: time,
                }
                .sentence()
            })
        } else {
            describe_doubt(&entry, printer.last_printed)
        };

        if warning.is_some() {
            let count = warnings.entry(kind_of(&entry)).or_insert(0);
            *count += 1;
            if *count > MAX_SIMILAR_WARNINGS {
                warning = None;
            }
        }

        // The buffer is also printed before a warning, so that the warning appears at its place in
        // the list.
        let is_due = warning.is_some() || printer.buffer.len() >= BUFFER_BYTES;
        if is_due && !printer.flush()? {
            return Ok(());
        }
        if let Some(warning) = warning {
            warn(warning);
        }
    }

    if !printer.flush()? {
        return Ok(());
    }

    let omitted: usize = warnings
        .values()
        .map(|count| count.saturating_sub(MAX_SIMILAR_WARNINGS))
        .sum();
    if omitted > 0 {
        warn(format_args!("{omitted} more like those above."));
    }
    report_coverage(if is_partial {
        outline.start().zip(outline.end())
    } else {
        covered
    });
    Ok(())
}

/// Returns the kind of warning that an entry can cause. Warnings of the same kind are summarized.
fn kind_of(entry: &Entry<'_>) -> &'static str {
    match entry {
        Entry::Transaction(_) => "clock",
        Entry::Gap { .. } => "gap",
        Entry::Damage(_) => "damage",
        Entry::Uncommitted { .. } => "uncommitted",
        Entry::Unconfirmed { .. } => "unconfirmed",
    }
}

fn describe_doubt(entry: &Entry<'_>, last_printed: Option<Zxid>) -> Option<String> {
    match entry {
        Entry::Transaction(_) => None,
        Entry::Damage(damage) => Some(damage.to_string()),
        Entry::Gap { after, before } => {
            // The logs do not record at which zxid an epoch has ended, so a gap between two epochs
            // may be empty.
            let is_one_epoch = after.0 >> 32 == before.0 >> 32;
            let verb = if is_one_epoch { "are" } else { "may be" };
            Some(format!(
                "Transactions between {:#x} and {:#x} {verb} missing. Add the files of another server with --from.",
                after.0, before.0
            ))
        }
        Entry::Uncommitted { first, last } => Some(format!(
            "The transactions from {:#x} to {:#x} were never committed, and are not listed.",
            first.0, last.0
        )),
        Entry::Unconfirmed { first, last } => (last_printed >= Some(*first)).then(|| {
            format!(
                "The transactions from {:#x} to {:#x} were logged, but perhaps never committed.",
                first.0, last.0
            )
        }),
    }
}

/// Prints which period the logs cover. Without this note, an empty list would suggest that nothing
/// ever happened.
fn report_coverage(covered: Option<(LogMoment, LogMoment)>) {
    match covered {
        Some((first, last)) => note!(
            "The logs reach from {:#} (zxid {:#x}) to {:#} (zxid {:#x}).",
            first.time,
            first.zxid.0,
            last.time,
            last.zxid.0
        ),
        None => note!(
            "These files have no transactions. If ZooKeeper has a dataLogDir, add it with --from."
        ),
    }
}

impl Period {
    /// Fails if the period ends before it begins, which would look like a time without changes.
    pub(super) fn resolve(flags: &LogFlags, outline: &Outline<'_>) -> Result<Self, Failure> {
        let end = || outline.end().unwrap_or_default().time;
        // The user limits either the zxid or the time. The other one keeps the extreme value
        // `open`, which excludes nothing.
        let limit = |at: Option<&Moment>, open: i64| {
            let mut moment = LogMoment {
                zxid: Zxid(open),
                time: Timestamp(open),
            };
            match at {
                Some(Moment::Zxid(zxid)) => moment.zxid = *zxid,
                Some(Moment::Time(time)) => moment.time = time.resolve(end())?,
                None => {}
            }
            Ok::<_, Failure>(moment)
        };

        let first = limit(flags.since.as_ref(), i64::MIN)?;
        let last = limit(flags.until.as_ref(), i64::MAX)?;

        if last.time < first.time {
            return Err(Failure::usage(format!(
                "--until means {:#}, which is before --since, {:#}; a time of day is the latest one in the files, which end at {:#}",
                last.time,
                first.time,
                end()
            )));
        }
        if last.zxid < first.zxid {
            return Err(Failure::usage(
                "the zxid of --until is before that of --since",
            ));
        }

        if outline.start().is_some_and(|start| last.time < start.time) {
            note!(
                "--until means {:#}, which is before the first log.",
                last.time
            );
        }
        if first.zxid > Zxid(0) && outline.end().is_some_and(|end| end.zxid < first.zxid) {
            note!(
                "--since means zxid {:#x}, which is after the last log.",
                first.zxid.0
            );
        }
        Ok(Self { first, last })
    }

    fn contains(&self, moment: LogMoment) -> bool {
        (self.first.zxid..=self.last.zxid).contains(&moment.zxid)
            && (self.first.time..=self.last.time).contains(&moment.time)
    }
}

impl Printer<'_> {
    fn add_transaction(&mut self, transaction: &Transaction<'_>) -> io::Result<()> {
        if self
            .flags
            .session
            .is_some_and(|session| session != transaction.session)
        {
            return Ok(());
        }

        let error = transaction.error();
        let is_multi = matches!(transaction.operation, Operation::Multi(_));
        for (index, operation) in transaction.parts().enumerate() {
            let Some(kind) = Kind::of(&operation, transaction) else {
                continue;
            };

            // In a failed transaction, one operation has the error that caused the failure.
            // `has_failed` marks the others, which were rolled back.
            let is_cause = matches!(operation, Operation::Error { code } if Some(code) == error);
            let has_failed = error.is_some() && !is_cause;
            let line = Line {
                transaction,
                kind: if has_failed { Kind::RolledBack } else { kind },
                path: operation.path(),
                operation,
                part: is_multi.then_some(index + 1),
            };

            // In a failed multi, the operations after the failing one have only a placeholder
            // error, and are not listed.
            if !(has_failed && kind == Kind::Failed) {
                self.add_line(&line)?;
            }

            if let Operation::CloseSession { ephemerals } = operation {
                for path in ephemerals.iter() {
                    self.add_line(&Line {
                        kind: Kind::Deleted,
                        path: Some(path),
                        ..line
                    })?;
                }
            }
        }
        Ok(())
    }

    fn add_line(&mut self, line: &Line<'_>) -> io::Result<()> {
        let flags = self.flags;
        let has_kind = flags.kind.is_empty() || flags.kind.contains(&line.kind);
        let has_path = flags
            .path
            .as_ref()
            .is_none_or(|top| line.path.is_some_and(|path| is_within(path, top)));
        if !has_kind || !has_path || line.path.is_some_and(|path| !self.rules.can_see(path)) {
            return Ok(());
        }

        let is_masked = flags.data && line.path.is_some_and(|path| !self.rules.can_see_data(path));

        self.last_printed = Some(line.transaction.zxid);
        line.write(&mut self.buffer, self.style, is_masked)
    }

    /// Prints the buffered lines. Returns `false` if the reader of the output is gone.
    fn flush(&mut self) -> Result<bool, Failure> {
        let has_reader = match self.style.columns {
            Some(_) => cli::print(String::from_utf8_lossy(&self.buffer))?,
            None => cli::print_bytes(&self.buffer)?,
        };
        self.buffer.clear();
        Ok(has_reader)
    }
}

/// Like [`ZnodePath::is_within`], without parsing the path.
fn is_within(path: &str, top: &ZnodePath) -> bool {
    let rest = path.strip_prefix(top.as_str());
    top.is_root() || rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}
