//! `--from` and `--at`: selects the part of a data directory that a command replays.

use std::path::{Path, PathBuf};

use anyhow::Context as _;
use clap::Args;
use zooscope_cluster::{Files, ReplayResults};
use zooscope_protocol::Role;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::cluster::files::{Certainty, LogMoment};
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_replay::{
    self as replay, DataDirectory, DirectoryListing, LoadOptions, Outline, Position,
};

use super::Failure;
use super::moment::Moment;
use super::terminal::warn;
use crate::access::Visibility;
use crate::config::{self, Config};
use crate::open;

#[derive(Debug, Args)]
pub(super) struct FilesFlags {
    /// Read ZooKeeper's snapshots and logs in this folder, or in those of this `zoo.cfg`. Repeat it
    /// for a `dataLogDir` or other members.
    #[arg(long, value_name = "DIR")]
    pub(super) from: Vec<PathBuf>,
    /// A moment in the files, such as 5m (before their end), 01:35 (local time),
    /// 2026-01-31T03:12:00Z or 0x1a4. Default: their last reliable moment.
    #[arg(long, value_name = "TIME|ZXID", value_parser = Moment::parse, allow_hyphen_values = true)]
    pub(super) at: Option<Moment>,
}

/// How much of the history before the requested moment a command needs to replay.
#[derive(Debug, Clone, Copy)]
pub(super) enum Lookback {
    None,
    Recent,
    All,
    /// Like `All`, but the replay also adds up the waiting at each lock and queue.
    Sums,
    /// Like `All`, but the replay also records each hold and claim.
    Holds,
}

impl FilesFlags {
    /// Reads the files that a moment needs. Warns about their damage, and about gaps, in which
    /// holds may be missing.
    pub(super) async fn load(
        &self,
        at: Option<&Moment>,
        lookback: Lookback,
    ) -> Result<Files, Failure> {
        let files = self.read(at, lookback).await?;

        if at.is_none() && files.until < files.directory.last() {
            let step = files.directory.step(files.until);
            note!(
                "The files end in a gap. Using the last reliable moment before it: {} (zxid {:#x}).",
                step.time,
                step.zxid.0
            );
        }
        Ok(files)
    }

    async fn read(&self, at: Option<&Moment>, lookback: Lookback) -> Result<Files, Failure> {
        let listing = DirectoryListing::find(&self.from)?;
        let at = at.cloned();

        let loading = tokio::task::spawn_blocking(move || load(&listing, at.as_ref(), lookback));
        loading.await.context("cannot read the files")?
    }

    /// Loads the tree at a moment, and fails if that moment is in a gap of the logs. Exports and
    /// comparisons need this certainty, because they lead to writes.
    pub(super) async fn load_known_tree(&self, at: Option<&Moment>) -> Result<Files, Failure> {
        let files = self.read(at, Lookback::None).await?;
        let requested = at.map_or(files.directory.last(), |_| files.until);
        if files.directory.certainty(requested) == Certainty::Gap {
            return Err(Failure::runtime(
                "the files lack transactions at this moment; choose another one, or add the folder of another member with --from",
            ));
        }
        Ok(files)
    }

    /// Checks whether ZooKeeper can start from the files. If a configuration is given, the result
    /// has only what its viewers may see.
    pub(super) async fn check_start(
        &self,
        config: Option<&Path>,
    ) -> Result<Vec<StartCheck>, Failure> {
        let visibility = viewer_visibility(config)?;
        let listing = DirectoryListing::find(&self.from)?;
        let checking = tokio::task::spawn_blocking(move || replay::check_start(&listing));

        let mut checks = checking.await.context("cannot check the files")?;
        checks.redact(&visibility);
        Ok(checks)
    }

    /// Fails if `--at` is given without `--from`. This is for commands that can read the past only
    /// from files.
    pub(super) fn check_at_has_files(&self) -> Result<(), Failure> {
        if self.at.is_some() && self.from.is_empty() {
            return Err(Failure::usage(
                "--at: this command needs a data directory for it; add --from DIR",
            ));
        }
        Ok(())
    }
}

/// Returns what a configuration lets viewers see of the files. Without a configuration, nothing is
/// hidden or masked.
pub(super) fn viewer_visibility(config: Option<&Path>) -> Result<Visibility, Failure> {
    let Some(path) = config else {
        return Ok(Visibility::default());
    };

    let mut policy = Config::load_policy_for_files(&config::Flags {
        config: Some(path.to_owned()),
        ..config::Flags::default()
    })?;
    policy.mask_possible_secrets(open::CLUSTER);
    Ok(policy.visibility(Role::Viewer, open::CLUSTER))
}

pub(crate) fn warn_of_shortages(listing: &DirectoryListing, options: &LoadOptions) {
    for shortage in open::shortages(listing, options) {
        warn(shortage);
    }
}

/// Resolves a moment from the command line. A duration counts back from the end of the files.
pub(super) fn resolve(
    listing: &DirectoryListing,
    outline: &Outline<'_>,
    at: &Moment,
) -> Result<replay::Moment, Failure> {
    Ok(match at {
        Moment::Zxid(zxid) => replay::Moment::Zxid(*zxid),
        Moment::Time(time) => replay::Moment::Time(time.resolve(end_of(listing, outline)?.time)?),
    })
}

fn load(
    listing: &DirectoryListing,
    at: Option<&Moment>,
    lookback: Lookback,
) -> Result<Files, Failure> {
    let outline = Outline::of(listing);
    let moment = at.map_or(Ok(replay::Moment::End), |at| resolve(listing, &outline, at))?;

    let all = open::select_all();
    // `near` selects only the files for the moment and the transactions shortly before it.
    let near = outline.select_only(moment, Files::RECENT_TRANSACTIONS, all.clone());
    let options = match lookback {
        Lookback::None | Lookback::Recent => near,
        Lookback::All | Lookback::Sums | Lookback::Holds => LoadOptions {
            until: near.until,
            ..all
        },
    };

    warn_of_shortages(listing, &options);
    let directory = open::load(listing, moment, options)?;
    for warning in directory.summary().warnings() {
        warn(warning);
    }

    // The error names the range of all files, which can be wider than the part that was loaded.
    let Some(until) = locate(&directory, moment) else {
        let summary = directory.summary();
        let first = outline
            .start()
            .filter(|start| start.zxid < summary.first.zxid)
            .unwrap_or(summary.first);
        let last = end_of(listing, &outline)?;
        return Err(Failure::usage(format!(
            "the files don't have this moment; choose one from {} (zxid {:#x}) to {} (zxid {:#x})",
            first.time, first.zxid.0, last.time, last.zxid.0
        )));
    };

    let from = match lookback {
        Lookback::None => until,
        Lookback::Recent => directory.go_back(until, Files::RECENT_TRANSACTIONS as usize),
        Lookback::All | Lookback::Sums | Lookback::Holds => directory.first(),
    };
    // The user is told if the files have history before the replayed part, either unloaded or
    // loaded but skipped.
    if matches!(lookback, Lookback::Recent)
        && (directory.skips_start() || from > directory.first_with_tree())
    {
        note!(
            "Only the transactions since {} were followed, so a hold can look longer than it is, and problems can be missing. `problems` and `history` replay all files.",
            directory
                .step(from.max(directory.first_with_tree()).min(until))
                .time
        );
    }

    let now = match moment {
        replay::Moment::Time(time) => Some(time),
        replay::Moment::End | replay::Moment::Zxid(_) => None,
    };
    Ok(Files {
        from,
        until,
        now,
        has_contention_map: matches!(lookback, Lookback::Sums),
        results: match lookback {
            Lookback::None | Lookback::Recent => ReplayResults::Present,
            Lookback::All | Lookback::Sums => ReplayResults::Summary,
            Lookback::Holds => ReplayResults::Holds,
        },
        ..Files::new(directory)
    })
}

/// Returns the last moment of the files. A snapshot is loaded for this only if it is newer than all
/// logs.
fn end_of(listing: &DirectoryListing, outline: &Outline<'_>) -> Result<LogMoment, Failure> {
    let snapshot = listing.snapshots().last().map(|file| file.zxid);
    if let Some(end) = outline.end().filter(|end| Some(end.zxid) >= snapshot) {
        return Ok(end);
    }

    let options = LoadOptions {
        detail: replay::Detail::Changes,
        ..open::select_moment(outline, replay::Moment::End)
    };
    Ok(open::load(listing, replay::Moment::End, options)?
        .summary()
        .last)
}

/// Returns the position of a moment in the files. Returns `None` for a moment after their end,
/// because the files do not show whether anything changed in between.
pub(super) fn locate(directory: &DataDirectory, moment: replay::Moment) -> Option<Position> {
    let last = directory.summary().last;
    let is_covered = match moment {
        replay::Moment::End => return Some(directory.last_good()),
        replay::Moment::Zxid(zxid) => zxid <= last.zxid,
        replay::Moment::Time(time) => time <= last.time,
    };
    if !is_covered {
        return None;
    }

    directory.at(moment)
}
