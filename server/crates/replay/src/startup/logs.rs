//! Reads the logs that follow a snapshot. [`replay`] reads them as ZooKeeper does, and
//! [`plan_repair`] finds the fixes that keep as many transactions as possible without a gap.

use std::mem::discriminant;
use std::path::Path;

use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::{StartCause, StartFix, StartHeadline};

use super::epochs::{counter_of, epoch_of};
use super::obstacle::{Checked, Obstacle, verbatim};
use super::records::{Item, Records};
use super::snapshots::Snapshots;
use crate::data_file::LogFile;
use crate::log::FIRST_RECORD_OFFSET;
use crate::transaction::Transaction;

#[derive(Clone, Copy)]
pub(super) struct Replay {
    pub(super) last: Zxid,
    pub(super) has_gap: bool,
    pub(super) reads_missing_acl: bool,
}

#[derive(Default)]
pub(super) struct Repair {
    /// The last transaction that remains after the fixes are applied.
    pub(super) last: Zxid,
    pub(super) obstacles: Vec<Obstacle>,
    /// The defects that were found since the last intact transaction. The next intact transaction
    /// shows whether they have caused a loss.
    pending: Vec<PendingDefect>,
}

struct PendingDefect {
    obstacle: Obstacle,
    /// The length to which the log must be cut to remove the defect and everything after it.
    length: u64,
}

/// Simulates how ZooKeeper replays the logs after `start`. Returns `None` if ZooKeeper would stop
/// with an error.
pub(super) fn replay(
    logs: &[LogFile],
    start: Zxid,
    snapshots: &Snapshots,
) -> Checked<Option<Replay>> {
    let mut last = start;
    let mut has_gap = false;
    let mut missing_acls = snapshots.missing_acls.clone();
    let mut reads_missing_acl = false;

    for log in select(logs, start)? {
        let mut records = Records::open(&log.path)?;

        while let Some(item) = records.next()? {
            let transaction = match item {
                Item::Transaction {
                    transaction,
                    setting: None,
                } => transaction,
                Item::Defect {
                    cause: StartCause::IncompleteRecord { .. },
                    ..
                } => break,
                _ => return Ok(None),
            };
            let zxid = transaction.zxid;
            reads_missing_acl |= zxid > start && missing_acls.apply(&transaction);

            // ZooKeeper refuses to start only if a gap lies within one epoch, between two replayed
            // transactions (`ZKDatabase.addCommittedProposal`). It does not notice a gap directly
            // after the snapshot, or between epochs.
            if is_gap(last, zxid, &snapshots.reached) {
                if last > start && epoch_of(zxid) == epoch_of(last) {
                    return Ok(None);
                }
                has_gap = true;
            }
            last = last.max(zxid);
        }
    }
    Ok(Some(Replay {
        last,
        has_gap,
        reads_missing_acl,
    }))
}

/// Finds the obstacles in the logs, and their fixes. `reached` lists transactions that are known to
/// have existed.
pub(super) fn plan_repair(
    folder: &Path,
    logs: &[LogFile],
    start: Zxid,
    reached: &[Zxid],
) -> Checked<Repair> {
    let mut selected = select(logs, start)?;

    // If a fix removes the first log, ZooKeeper reads the one before it.
    loop {
        let repair = repair_selected(folder, selected, start, reached)?;
        match selected.first() {
            Some(first) if logs[0].zxid < first.zxid && repair.removes(first) => {
                selected = select(logs, Zxid(first.zxid.0 - 1))?;
            }
            _ => return Ok(repair),
        }
    }
}

fn repair_selected(
    folder: &Path,
    logs: &[LogFile],
    start: Zxid,
    reached: &[Zxid],
) -> Checked<Repair> {
    let mut repair = Repair {
        last: start,
        ..Repair::default()
    };

    for (index, log) in logs.iter().enumerate() {
        let mut records = Records::open(&log.path)?;
        // The offsets in a fix refer to the file after the earlier fixes have removed these bytes.
        let mut removed_bytes = 0;

        while let Some(item) = records.next()? {
            match item {
                Item::Defect {
                    cause,
                    offset: 0,
                    resume: Some(_),
                } => {
                    repair
                        .obstacles
                        .push(Obstacle::new(&log.path, cause, StartFix::RewriteHeader));
                }
                Item::Defect {
                    cause,
                    offset,
                    resume,
                } => {
                    let bytes = resume.map(|resume| resume - offset);
                    repair.add_defect(log, cause, offset - removed_bytes, bytes);
                    removed_bytes += bytes.unwrap_or(0);
                }
                Item::Transaction {
                    transaction: Transaction { zxid, place, .. },
                    ..
                } if is_gap(repair.last, zxid, reached) => {
                    let cause = StartCause::Gap {
                        last: repair.last,
                        next: zxid,
                    };
                    repair.add_defect(log, cause, place.offset - removed_bytes, None);
                    repair.roll_back(count_after(&logs[index..], repair.last)?);
                    return Ok(repair);
                }
                Item::Transaction {
                    transaction: Transaction { zxid, .. },
                    setting,
                } => {
                    // The defects have lost nothing if this transaction directly follows the last
                    // one, or repeats an earlier one.
                    repair.settle_defects(zxid.0 - 1 <= repair.last.0);
                    repair.last = repair.last.max(zxid);

                    if let Some((cause, fix)) = setting {
                        repair.add_setting(Obstacle::new(&log.path, cause, fix));
                    }
                }
            }
        }
    }
    repair.settle_defects(false);

    let last = repair.last;
    if let Some(&expected) = reached.iter().filter(|&&zxid| zxid > last).max() {
        let cause = StartCause::LogsEndEarly { last, expected };
        repair.obstacles.push(Obstacle {
            last_good: Some(last),
            ..Obstacle::new(folder, cause, StartFix::RestoreOrAcceptLoss)
        });
    }
    Ok(repair)
}

impl Repair {
    pub(super) fn starts_empty(&self) -> bool {
        self.obstacles
            .iter()
            .any(|obstacle| obstacle.fix == StartFix::RestoreOrStartEmpty)
    }

    pub(super) fn has_loss(&self) -> bool {
        self.starts_empty()
            || self
                .obstacles
                .iter()
                .any(|obstacle| obstacle.last_good.is_some())
    }

    /// Replaces the suggested fixes by "restore or accept the loss", unless one of them would
    /// recover transactions. With the logs unchanged, ZooKeeper reaches the transaction `last`.
    pub(super) fn accept_loss(&mut self, last: Zxid) {
        let only_cuts = |obstacle: &Obstacle| {
            matches!(
                obstacle.fix,
                StartFix::CutLog { .. } | StartFix::RollBack { .. } | StartFix::RestoreOrAcceptLoss
            )
        };

        if self.obstacles.iter().all(only_cuts) {
            for obstacle in &mut self.obstacles {
                obstacle.fix = StartFix::RestoreOrAcceptLoss;
            }
            self.last = last;
        }
    }

    fn removes(&self, log: &LogFile) -> bool {
        let mut obstacles = self
            .obstacles
            .iter()
            .filter(|obstacle| obstacle.file == log.path);
        obstacles.any(|obstacle| {
            matches!(
                obstacle.fix,
                StartFix::CutLog { length: 0, .. } | StartFix::RollBack { length: 0, .. }
            )
        })
    }

    /// Records a defect that is `bytes` long. If `bytes` is `None`, the defect extends to the end
    /// of the log.
    fn add_defect(&mut self, log: &LogFile, cause: StartCause, from: u64, bytes: Option<u64>) {
        // A log that would have no records left must be deleted, because its name could make a
        // later start skip the log before it.
        let length = if from > FIRST_RECORD_OFFSET { from } else { 0 };
        let is_lossless = false;
        let fix = match bytes {
            Some(bytes) => StartFix::RemoveBytes {
                from,
                until: from + bytes,
                is_lossless,
            },
            None => StartFix::CutLog {
                length,
                is_lossless,
            },
        };

        let obstacle = Obstacle {
            last_good: Some(self.last),
            ..Obstacle::new(&log.path, cause, fix)
        };
        self.pending.push(PendingDefect { obstacle, length });
    }

    fn settle_defects(&mut self, are_lossless: bool) {
        for PendingDefect { mut obstacle, .. } in self.pending.drain(..) {
            match (&obstacle.cause, &mut obstacle.fix) {
                // An incomplete last record is normal after a crash, and ZooKeeper skips it.
                (StartCause::IncompleteRecord { .. }, StartFix::CutLog { .. }) if are_lossless => {
                    continue;
                }
                (
                    _,
                    StartFix::CutLog { is_lossless, .. }
                    | StartFix::RemoveBytes { is_lossless, .. },
                ) if are_lossless => {
                    *is_lossless = true;
                    obstacle.last_good = None;
                }
                _ => {}
            }
            self.obstacles.push(obstacle);
        }
    }

    /// Cuts the logs at the first pending defect, which is the cause of the gap. `intact` is the
    /// number of intact transactions after the gap, which the cut discards.
    fn roll_back(&mut self, intact: u64) {
        if let Some(PendingDefect { obstacle, length }) = self.pending.drain(..).next() {
            let fix = StartFix::RollBack {
                length,
                last_good: self.last,
                intact,
            };
            self.obstacles.push(Obstacle { fix, ..obstacle });
        }
    }

    /// Adds an obstacle that requires a ZooKeeper setting. Only one obstacle is kept for each
    /// setting: the one with the largest record, or else the first.
    fn add_setting(&mut self, new: Obstacle) {
        let size = |obstacle: &Obstacle| match obstacle.cause {
            StartCause::LargeRecord { bytes, .. } => bytes,
            _ => 0,
        };

        let mut obstacles = self.obstacles.iter_mut();
        match obstacles.find(|old| discriminant(&old.fix) == discriminant(&new.fix)) {
            Some(old) if size(&new) > size(old) => *old = new,
            Some(_) => {}
            None => self.obstacles.push(new),
        }
    }
}

/// The logs that ZooKeeper reads: the last one that begins at or before the snapshot, and all later
/// ones.
fn select(logs: &[LogFile], start: Zxid) -> Checked<&[LogFile]> {
    let first = logs
        .iter()
        .rfind(|log| log.zxid <= start)
        .map_or(start, |log| log.zxid);
    let logs = &logs[logs.partition_point(|log| log.zxid < first)..];

    // If two logs have the same zxid, the outcome cannot be predicted. It depends on the order of
    // the directory entries, which differs in a copy.
    if let Some([log, other]) = logs.windows(2).find(|pair| pair[0].zxid == pair[1].zxid) {
        return Err(StartHeadline::DuplicateLog {
            file: verbatim(&log.path),
            other: verbatim(&other.path),
        });
    }

    // ZooKeeper deletes the newest log if it is empty.
    Ok(match logs {
        [older @ .., newest] if newest.bytes == 0 && newest.path.is_file() => older,
        _ => logs,
    })
}

/// Returns whether transactions are missing between `last` and `next`. A jump to the start of a new
/// epoch is only a gap if one of the `reached` transactions, which are known to have existed, lies
/// in between.
fn is_gap(last: Zxid, next: Zxid, reached: &[Zxid]) -> bool {
    if next.0 - 1 <= last.0 {
        return false;
    }

    let begins_epoch = epoch_of(next) > epoch_of(last) && counter_of(next) <= 1;
    !begins_epoch || reached.iter().any(|&zxid| last < zxid && zxid < next)
}

fn count_after(logs: &[LogFile], last: Zxid) -> Checked<u64> {
    let mut count = 0;

    for log in logs {
        let mut records = Records::open(&log.path)?;
        while let Some(item) = records.next()? {
            count += u64::from(
                matches!(item, Item::Transaction { transaction, .. } if transaction.zxid > last),
            );
        }
    }
    Ok(count)
}
