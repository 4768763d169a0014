//! `--from` and `--at`: selects the part of a data directory that a command replays.

use std::path::PathBuf;
use std::sync::Arc;

use anyhow::Context as _;
use clap::Args;
use zooscope_cluster::Files;
use zooscope_protocol::Timestamp;
use zooscope_protocol::fact::Wording as _;
use zooscope_protocol::files::{Certainty, FilesSummary};
use zooscope_replay::{DataDirectory, Position};

use super::moment::Moment;
use super::{Failure, one_line};

/// Enough to see hand-overs and rates, and replayed in about a second.
const RECENT_TRANSACTIONS: usize = 20_000;

#[derive(Debug, Args)]
pub(super) struct FilesFlags {
    /// Read ZooKeeper's snapshots and logs in this folder. Repeat it for a `dataLogDir` or other members.
    #[arg(long, value_name = "DIR")]
    pub(super) from: Vec<PathBuf>,
    /// A moment in the files, such as 5m (before their end), 01:35 (local time), 2026-01-31T03:12:00Z or 0x1a4. Default: their end.
    #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse)]
    pub(super) at: Option<Moment>,
}

/// How many transactions before the moment a command needs.
#[derive(Debug, Clone, Copy)]
pub(super) enum Lookback {
    None,
    Recent,
    All,
}

pub(super) struct LoadedFiles(Arc<DataDirectory>);

impl FilesFlags {
    /// Warns about damaged files, and about gaps, in which holds may be missing.
    pub(super) async fn load(&self) -> Result<LoadedFiles, Failure> {
        let folders = self.from.clone();
        let directory = tokio::task::spawn_blocking(move || zooscope::open::load(&folders))
            .await
            .context("cannot read the files")??;

        for damage in &directory.summary().damage {
            note!("Warning: {}", one_line(&damage.sentence()));
        }

        let uncertain = directory.summary().uncertain.iter();
        for gap in uncertain.filter(|range| range.certainty == Certainty::Gap) {
            note!("Warning: {}", gap.sentence());
        }

        Ok(LoadedFiles(directory))
    }

    /// For commands that know the past only from files.
    pub(super) fn check_at_has_files(&self) -> Result<(), Failure> {
        if self.at.is_some() && self.from.is_empty() {
            return Err(Failure::usage(
                "--at: this command needs a data directory for it; add --from DIR",
            ));
        }
        Ok(())
    }
}

impl LoadedFiles {
    pub(super) fn select(&self, at: Option<&Moment>, lookback: Lookback) -> Result<Files, Failure> {
        let (until, now) = self.locate(at)?;
        let wanted = match lookback {
            Lookback::None => until,
            Lookback::Recent => Position(until.0.saturating_sub(RECENT_TRANSACTIONS)),
            Lookback::All => self.0.first(),
        };

        Ok(Files {
            directory: self.0.clone(),
            from: wanted.max(self.0.first_with_tree()).min(until),
            until,
            now,
        })
    }

    /// For exports and comparisons, which lead to writes. Fails in a gap.
    pub(super) fn select_known_tree(&self, at: Option<&Moment>) -> Result<Files, Failure> {
        let files = self.select(at, Lookback::None)?;
        if self.0.certainty(files.until) == Certainty::Gap {
            return Err(Failure::runtime(
                "the files lack transactions at this moment; choose another one, or add the folder of another member with --from",
            ));
        }
        Ok(files)
    }

    /// Also returns the time, if the moment is one. Refuses a moment after the end, because the files don't tell whether anything changed until then.
    fn locate(&self, at: Option<&Moment>) -> Result<(Position, Option<Timestamp>), Failure> {
        let FilesSummary { first, last, .. } = self.0.summary();
        let (position, now) = match at {
            None => (Some(self.0.last()), None),
            Some(Moment::Zxid(zxid)) => {
                (self.0.at_zxid(*zxid).filter(|_| *zxid <= last.zxid), None)
            }
            Some(Moment::Time(time)) => {
                let time = time.resolve(last.time)?;
                (
                    self.0.at_time(time).filter(|_| time <= last.time),
                    Some(time),
                )
            }
        };

        let position = position.ok_or_else(|| {
            Failure::usage(format!(
                "the files don't have this moment; choose one from {} (zxid {:#x}) to {} (zxid {:#x})",
                first.time, first.zxid.0, last.time, last.zxid.0
            ))
        })?;
        Ok((position, now))
    }
}
