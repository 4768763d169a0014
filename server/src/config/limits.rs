//! Reads the tables that consist of numbers: `[limits]`, `[history]`, `[thresholds]` and `[audit]`.

use std::fmt::Display;
use std::ops::RangeInclusive;

use serde::Deserialize;
use zooscope_model::{SeverityLevels, Thresholds};
use zooscope_protocol::{PathPattern, without_trailing_slash};

use super::{Error, invalid, parse_pattern};

/// The table `[limits]`. `console.example.toml` explains each limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct Limits {
    pub memory_mib: Option<u64>,
    pub journal_events: usize,
    pub values_mib: usize,
    pub upload_mib: usize,
    pub connections: usize,
    pub streams_per_person: usize,
    pub sockets: usize,
    pub sockets_per_address: usize,
    pub job_items: Option<usize>,
    pub subscriptions: usize,
    pub actions_per_minute: Option<u32>,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            memory_mib: None,
            journal_events: 20_000,
            values_mib: 16,
            upload_mib: 512,
            connections: 1_100,
            streams_per_person: 10,
            sockets: 2_000,
            sockets_per_address: 200,
            job_items: None,
            subscriptions: 64,
            actions_per_minute: None,
        }
    }
}

impl Limits {
    /// The most items in a job.
    pub fn job_items(&self) -> usize {
        self.job_items.unwrap_or(Thresholds::default().job_items)
    }

    /// The most items that a request may list one by one. The limit is lower than that of a job,
    /// because the body is parsed in memory before any permission is checked.
    pub fn listed_items(&self) -> usize {
        self.job_items.map_or(10_000, |items| items.min(100_000))
    }

    pub fn memory_bytes(&self) -> Option<u64> {
        self.memory_mib.map(|mib| mib * 1024 * 1024)
    }

    pub(super) fn check(&self) -> Result<(), Error> {
        if let Some(mib) = self.memory_mib {
            check_range("limits.memory_mib", mib, 64..=10_000_000)?;
        }
        check_range(
            "limits.journal_events",
            self.journal_events,
            100..=1_000_000,
        )?;
        check_range("limits.values_mib", self.values_mib, 0..=10_000)?;
        check_range("limits.upload_mib", self.upload_mib, 1..=100_000)?;
        check_range("limits.connections", self.connections, 1..=10_000)?;
        check_range(
            "limits.streams_per_person",
            self.streams_per_person,
            1..=10_000,
        )?;

        check_range("limits.sockets", self.sockets, 10..=100_000)?;
        check_range(
            "limits.sockets_per_address",
            self.sockets_per_address,
            1..=100_000,
        )?;
        check_range("limits.job_items", self.job_items(), 1..=1_000_000)?;
        check_range("limits.subscriptions", self.subscriptions, 1..=1_000)?;

        check_range(
            "limits.actions_per_minute",
            self.actions_per_minute.unwrap_or(1),
            1..=10_000,
        )
    }
}

/// `[history]`: how long the recording of locks and sessions is kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct History {
    /// The number of days for which the recording is kept. With 0, nothing is recorded and earlier
    /// records are deleted.
    pub keep_days: u32,
    /// The maximum size of each cluster's recording, in MiB.
    pub max_mib: u32,
}

impl Default for History {
    fn default() -> Self {
        Self {
            keep_days: 14,
            max_mib: 1_024,
        }
    }
}

impl History {
    pub(super) fn check(&self) -> Result<(), Error> {
        check_range("history.keep_days", self.keep_days, 0..=3_650)?;
        check_range("history.max_mib", self.max_mib, 1..=1_000_000)
    }
}

pub(super) fn check_range<T: PartialOrd + Display + Copy>(
    key: &str,
    value: T,
    range: RangeInclusive<T>,
) -> Result<(), Error> {
    let (min, max) = range.into_inner();
    if min <= value && value <= max {
        return Ok(());
    }
    invalid(key, format!("must be between {min} and {max}"))
}

/// The table `[thresholds]`. Its durations are in seconds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct ThresholdsTable {
    held_s: Option<[u64; 3]>,
    waiting_s: Option<[u64; 3]>,
    outage_s: Option<[u64; 2]>,
    queue_s: Option<u64>,
    growing_s: Option<u64>,
    taken_s: Option<u64>,
    returns: Option<u32>,
    leader_changes: Option<u32>,
    wedged_s: Option<u64>,
    left_over_s: Option<u64>,
    abandoned_s: Option<u64>,
    unpurged_s: Option<u64>,
}

impl ThresholdsTable {
    pub(super) fn parse(self) -> Result<Thresholds, Error> {
        let default = Thresholds::default();
        let returns = self.returns.unwrap_or(default.returns);
        check_range("thresholds.returns", returns, 2..=1_000)?;
        let leader_changes = self.leader_changes.unwrap_or(default.leader_changes);
        check_range("thresholds.leader_changes", leader_changes, 2..=1_000)?;

        let [warn, critical] = self.outage_s.unwrap_or(default.outage);
        if warn > critical {
            return invalid(
                "thresholds.outage_s",
                "the two numbers must not decrease: warning, critical",
            );
        }

        Ok(Thresholds {
            outage: [seconds("outage_s", warn)?, seconds("outage_s", critical)?],
            held: self
                .held_s
                .map_or(Ok(default.held), |held| levels("held_s", held))?,
            waiting: self
                .waiting_s
                .map_or(Ok(default.waiting), |waiting| levels("waiting_s", waiting))?,
            queue: seconds("queue_s", self.queue_s.unwrap_or(default.queue))?,
            growing: seconds("growing_s", self.growing_s.unwrap_or(default.growing))?,
            taken: seconds("taken_s", self.taken_s.unwrap_or(default.taken))?,
            returns,
            leader_changes,
            wedged: seconds("wedged_s", self.wedged_s.unwrap_or(default.wedged))?,
            left_over: seconds("left_over_s", self.left_over_s.unwrap_or(default.left_over))?,
            abandoned: seconds("abandoned_s", self.abandoned_s.unwrap_or(default.abandoned))?,
            unpurged: seconds("unpurged_s", self.unpurged_s.unwrap_or(default.unpurged))?,
            // The other values do not come from this table.
            ..default
        })
    }
}

fn seconds(key: &str, value: u64) -> Result<u64, Error> {
    const YEAR_S: u64 = 365 * 86_400;
    check_range(&format!("thresholds.{key}"), value, 1..=YEAR_S).map(|()| value)
}

fn levels(key: &str, [info, warn, critical]: [u64; 3]) -> Result<SeverityLevels, Error> {
    if info > warn || warn > critical {
        let why = "the three numbers must not decrease: info, warning, critical";
        return invalid(format!("thresholds.{key}"), why);
    }

    Ok(SeverityLevels {
        info: seconds(key, info)?,
        warn: seconds(key, warn)?,
        critical: seconds(key, critical)?,
    })
}

/// The settings of the audit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Audit {
    pub keep_days: u32,
    /// How many bytes of a znode's data the log shows.
    pub data_bytes: usize,
    /// Znodes whose data the log doesn't show.
    pub masks: Vec<PathPattern>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct AuditTable {
    keep_days: u32,
    data_bytes: usize,
    mask: Vec<AuditMaskTable>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
struct AuditMaskTable {
    path: String,
}

impl Default for Audit {
    fn default() -> Self {
        Self {
            keep_days: 365,
            data_bytes: 1_024,
            masks: Vec::new(),
        }
    }
}

impl Default for AuditTable {
    fn default() -> Self {
        let Audit {
            keep_days,
            data_bytes,
            ..
        } = Audit::default();
        Self {
            keep_days,
            data_bytes,
            mask: Vec::new(),
        }
    }
}

impl AuditTable {
    pub(super) fn parse(self) -> Result<Audit, Error> {
        check_range("audit.keep_days", self.keep_days, 1..=36_500)?;
        check_range("audit.data_bytes", self.data_bytes, 0..=1024 * 1024)?;
        let masks = self
            .mask
            .iter()
            .map(|mask| parse_pattern("audit.mask.path", without_trailing_slash(&mask.path)));
        let masks = masks
            .map(|pattern| pattern.map(PathPattern::with_descendants))
            .collect::<Result<_, _>>()?;

        Ok(Audit {
            keep_days: self.keep_days,
            data_bytes: self.data_bytes,
            masks,
        })
    }
}
