//! Predicts whether ZooKeeper 3.9.6 would start from a directory, by following
//! `FileTxnSnapLog.restore` and `QuorumPeer.loadDataBase`. The verdict applies to the files as they
//! are. Each reported obstacle assumes that the obstacles before it have been fixed.

mod epochs;
mod logs;
mod members;
mod missing_acls;
mod obstacle;
mod records;
mod servers;
mod snapshot_file;
mod snapshots;

use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::{StartCause, StartCheck, StartFix, StartHeadline};

use crate::listing::DirectoryListing;
use epochs::{EpochFiles, epoch_of};
use logs::Replay;
use members::MemberList;
use obstacle::{Checked, Obstacle, verbatim};
use servers::{Server, ServerFiles};
use snapshots::Snapshots;

const MAX_OBSTACLES: usize = 20;
/// The very first zxid of a standalone server, and that of an ensemble.
const FIRST_ZXIDS: [Zxid; 2] = [Zxid(1), Zxid(0x1_0000_0001)];

/// Checks whether each server would start, and reports at most 20 obstacles per server. It streams
/// the newest usable snapshot and the logs after it.
pub fn check_start(listing: &DirectoryListing) -> Vec<StartCheck> {
    let mut checks = Vec::new();
    let mut lists = Vec::new();

    for server in &servers::find(listing) {
        let (check, list) =
            check_server(server).unwrap_or_else(|reason| (without_obstacles(server, reason), None));
        checks.push(check);
        lists.push(list);
    }

    let known: Vec<&MemberList> = lists.iter().flatten().collect();
    for (check, list) in checks.iter_mut().zip(&lists) {
        if let Some(conflict) = list.as_ref().and_then(|list| list.conflict(&known)) {
            add_conflict(check, conflict);
        }
    }
    checks
}

fn check_server(server: &Server) -> Checked<(StartCheck, Option<MemberList>)> {
    let files = server.list()?;
    let epochs = EpochFiles::read(&server.snapshot_folder)?;
    let mut snapshots = Snapshots::read(&files)?;

    let members = snapshots.members.take();
    Ok((check_files(server, files, &epochs, snapshots)?, members))
}

/// Adds a conflict between the members' lists of servers to a result. If the verdict is already
/// worse than such a conflict, it is kept.
fn add_conflict(check: &mut StartCheck, conflict: Obstacle) {
    if let Some(
        &(StartHeadline::Starts { last }
        | StartHeadline::StartsWithoutLogs { last }
        | StartHeadline::StartsWithEmptyLogFolder { last, .. }),
    ) = check.headline.fact()
    {
        let headline = StartHeadline::StartsWithConflict { last };
        check.verdict = headline.verdict();
        check.headline = headline.into();
    }

    check.obstacles.truncate(MAX_OBSTACLES - 1);
    check.obstacles.push(conflict.report(true));
}

fn check_files(
    server: &Server,
    files: ServerFiles,
    epochs: &EpochFiles,
    snapshots: Snapshots,
) -> Checked<StartCheck> {
    // `repair` describes the server after the suggested fixes, and `replay` describes it with the
    // files as they are. If nothing needs a fix, both are the same, so the logs are not read again.
    let mut repair = plan_repair(server, &files, &snapshots)?;

    let is_healthy = snapshots.obstacles.is_empty()
        && snapshots.missing_acls.0.is_empty()
        && repair.obstacles.is_empty();
    let replay = match snapshots.loaded {
        Some(_) if is_healthy => Some(Replay {
            last: repair.last,
            has_gap: false,
            reads_missing_acl: false,
        }),
        Some(start) => logs::replay(&files.logs, start, &snapshots)?,
        None => None,
    };

    // If the server can load its logs, no rollback is suggested, because that would only lose more
    // transactions.
    if let Some(replay) = replay
        && !replay.reads_missing_acl
        && snapshots.loaded == snapshots.intact
    {
        repair.accept_loss(replay.last);
    }

    let started =
        replay.filter(|replay| files.misplaced.is_empty() && epochs.check(replay.last).is_empty());
    let may_lose = snapshots.reads_damage || repair.has_loss();
    let headline = match started {
        None => StartHeadline::DoesNotStart,
        Some(replay) if replay.reads_missing_acl => StartHeadline::MissingAcl,
        Some(Replay { last, has_gap, .. }) if may_lose || has_gap || last < repair.last => {
            StartHeadline::StartsWithLoss { last }
        }
        Some(Replay { last, .. }) if files.logs.is_empty() => {
            return Ok(without_obstacles(server, without_logs(server, last)));
        }
        Some(Replay { last, .. }) => {
            return Ok(without_obstacles(server, StartHeadline::Starts { last }));
        }
    };

    let is_member = epochs.exist() || files.logs.iter().any(|log| epoch_of(log.zxid) > 0);
    let epoch_obstacles = if repair.starts_empty() {
        Vec::new()
    } else {
        epochs.check(repair.last)
    };
    let obstacles = [
        snapshots.obstacles,
        repair.obstacles,
        epoch_obstacles,
        files.misplaced,
    ];
    let reports = obstacles
        .into_iter()
        .flatten()
        .map(|obstacle| obstacle.report(is_member));

    Ok(StartCheck {
        obstacles: reports.take(MAX_OBSTACLES).collect(),
        ..without_obstacles(server, headline)
    })
}

fn plan_repair(
    server: &Server,
    files: &ServerFiles,
    snapshots: &Snapshots,
) -> Checked<logs::Repair> {
    let repair_from =
        |start| logs::plan_repair(&server.log_folder, &files.logs, start, &snapshots.reached);
    if let Some(start) = snapshots.intact {
        return repair_from(start);
    }

    let has_first_log = files
        .logs
        .first()
        .is_some_and(|log| FIRST_ZXIDS.contains(&log.zxid));
    let (mut repair, fix) = if has_first_log {
        (repair_from(Zxid(0))?, StartFix::TrustEmptySnapshot)
    } else {
        (logs::Repair::default(), StartFix::RestoreOrStartEmpty)
    };

    let obstacle = Obstacle::new(&server.snapshot_folder, StartCause::NoSnapshot, fix);
    repair.obstacles.insert(0, obstacle);
    Ok(repair)
}

fn without_logs(server: &Server, last: Zxid) -> StartHeadline {
    if server.log_folder == server.snapshot_folder {
        return StartHeadline::StartsWithoutLogs { last };
    }

    let log_folder = verbatim(&server.log_folder);
    StartHeadline::StartsWithEmptyLogFolder { last, log_folder }
}

fn without_obstacles(server: &Server, headline: StartHeadline) -> StartCheck {
    StartCheck {
        folder: server.snapshot_folder.display().to_string(),
        verdict: headline.verdict(),
        headline: headline.into(),
        obstacles: Vec::new(),
    }
}
