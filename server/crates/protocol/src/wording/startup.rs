//! Whether ZooKeeper starts from a data directory. Causes and fixes are shown beside the path of
//! their file.

use super::{Wording, counted};
use crate::cluster::startup::{
    CHECKED_VERSION, MAX_LOADED_BYTES, StartCause, StartFix, StartHeadline,
};
use crate::fact::FactPath;

const NO_LOSS: &str = "Nothing is lost.";
/// The copy must go to another folder, because ZooKeeper would also read a copy such as
/// `log.1.bak`.
const KEEP_COPY: &str = "Copy this log to another folder";

impl Wording for StartHeadline {
    fn sentence(&self) -> String {
        let server = format!("ZooKeeper {CHECKED_VERSION} with default settings");
        let unknown = format!("Cannot tell whether {server} will start");

        match self {
            Self::Starts { last } => {
                format!(
                    "{server} will start from these files at zxid {:#x}.",
                    last.0
                )
            }
            Self::StartsWithoutLogs { last } => format!(
                "{server} will start from the snapshot alone at zxid {:#x}. If the server has a separate log directory (dataLogDir), \
                 open that too.",
                last.0
            ),
            Self::StartsWithEmptyLogFolder { last, log_folder } => format!(
                "{server} will start from the snapshot alone at zxid {:#x}. There is no log in {}, so these files have no later changes.",
                last.0,
                log_folder.text()
            ),
            Self::StartsWithConflict { last } => format!(
                "{server} will start from these files at zxid {:#x}, but the members' snapshots list different servers.",
                last.0
            ),
            Self::StartsWithLoss { last } => format!(
                "{server} will start from these files at zxid {:#x}, but may lose changes.",
                last.0
            ),
            Self::DoesNotStart => format!("{server} cannot start from these files."),
            Self::SingleFiles => {
                format!("{unknown}: open the whole directory instead of single files.")
            }
            Self::MissingAcl => format!(
                "{unknown}: the logs change a znode whose ACL is missing from the snapshot. If it stops with \"Failed to fetch acls\", load \
                 from the leader or from an older snapshot."
            ),
            Self::Unreadable { file } => {
                format!("{unknown}: Zooscope cannot read {}.", file.text())
            }
            Self::UnknownRecord { file, offset } => format!(
                "{unknown}: the record at byte {offset} of {} has an unknown format.",
                file.text()
            ),
            Self::DuplicateLog { file, other } => format!(
                "{unknown}: it may read either {} or {}. Move the copy to another folder.",
                file.text(),
                other.text()
            ),
        }
    }
}

impl Wording for StartCause {
    fn sentence(&self) -> String {
        match self {
            Self::LogsInDataDir { log_folder } => format!(
                "This folder contains logs. ZooKeeper will refuse to start if its dataLogDir resolves to {}.",
                log_folder.text()
            ),
            Self::SnapshotsInLogDir { snapshot_folder } => format!(
                "This folder contains snapshots. ZooKeeper will refuse to start if its dataDir resolves to {}.",
                snapshot_folder.text()
            ),
            Self::NoSnapshot => "This folder has no intact snapshot. If it is only the dataLogDir, open the dataDir too.".into(),
            Self::DamagedSnapshot => "This snapshot is incomplete or damaged. ZooKeeper may keep parts of it even if it then loads an older one.".into(),
            Self::MissingParent { path } => format!("This snapshot contains a znode{} whose parent is missing.", at(path.as_ref())),
            Self::SnapshotWithoutDigest => "This snapshot was written with digests disabled, and ZooKeeper needs the same setting to read it.".into(),
            Self::LargeZnode { path, bytes } => format!(
                "This snapshot has a znode of {bytes} bytes{}. ZooKeeper loads at most {MAX_LOADED_BYTES} (\"Unreasonable length\").",
                at(path.as_ref())
            ),
            Self::LargeRecord { zxid, session, path, bytes } => format!(
                "Transaction {:#x} of session {session}{} has {bytes} bytes. ZooKeeper loads at most {MAX_LOADED_BYTES} \
                 (\"Unreasonable length\").",
                zxid.0,
                at(path.as_ref())
            ),
            Self::CloseWithoutList { zxid } => format!(
                "Transaction {:#x} was written with closeSessionTxn disabled, and ZooKeeper needs the same setting to read it.",
                zxid.0
            ),
            Self::CutHeader => "This log is empty or ends inside its header, which can happen when the disk fills up.".into(),
            Self::WrongHeader => "This log has a damaged header (\"invalid magic number\").".into(),
            Self::WrongChecksum { offset } => format!("The record at byte {offset} of this log is damaged (\"CRC check failed\")."),
            Self::WrongLength { offset } => format!(
                "The record at byte {offset} of this log has a damaged length. Raising jute.maxbuffer does not repair it."
            ),
            Self::IncompleteRecord { offset } => format!("The record at byte {offset} is incomplete, so ZooKeeper skips the rest of this log."),
            Self::Gap { last, next } => format!(
                "Transactions are missing after {:#x}: this log continues with {:#x}.",
                last.0, next.0
            ),
            Self::LogsEndEarly { last, expected } => format!(
                "The transactions end at {:#x}, but a snapshot shows that the server had reached {:#x}.",
                last.0, expected.0
            ),
            Self::MalformedEpoch => "This file does not contain a number, so an ensemble member cannot read its epoch.".into(),
            Self::CurrentEpochTooOld { current, last } => format!("The current epoch, {current}, is older than the last zxid, {:#x}.", last.0),
            Self::AcceptedEpochTooOld { accepted: Some(accepted), current } => format!("The accepted epoch, {accepted}, is less than the current epoch, {current}."),
            Self::AcceptedEpochTooOld { accepted: None, current } => format!("This file is missing, and its default is less than the current epoch, {current}."),
            Self::ServersDiffer { servers, other_snapshot, other_servers } => format!(
                "This snapshot lists the servers {}, but {} lists {}. Members with different lists can form separate quorums, or none.",
                servers.text(),
                other_snapshot.text(),
                other_servers.text()
            ),
        }
    }
}

impl Wording for StartFix {
    fn sentence(&self) -> String {
        match *self {
            Self::LoadFromLeader => "Move this server's version-2 folders aside, keep myid, and start it. It will copy everything from \
                                     the leader. \
                 No committed transaction is lost.".into(),
            Self::MoveLogs => format!("Move its log.* files to version-2 in the dataLogDir. {NO_LOSS}"),
            Self::MoveSnapshots => format!("Move its snapshot.* files to version-2 in the dataDir. {NO_LOSS}"),
            Self::TrustEmptySnapshot => "Set snapshot.trust.empty=true in zoo.cfg until the server has written a snapshot. Nothing is lost, because \
                 the logs begin with the first transaction.".into(),
            Self::DisableDigest => format!("Start with -Dzookeeper.digest.enabled=false. {NO_LOSS}"),
            Self::DisableCloseList => format!("Start with -Dzookeeper.closeSessionTxn.enabled=false. {NO_LOSS}"),
            Self::RaiseMaxBuffer { bytes } => format!("Start all servers with -Djute.maxbuffer={bytes} or more. {NO_LOSS}"),
            Self::RemoveSnapshot => "Move this snapshot to another folder. Changes that are in no other snapshot or log are lost.".into(),
            Self::RewriteHeader => format!("{KEEP_COPY}, then overwrite the first four bytes of the original with ZKLG. {NO_LOSS}"),
            Self::RemoveBytes { from, until, is_lossless } => format!(
                "{KEEP_COPY}, then remove the {} after the first {from} from the original. {}",
                counted(until.saturating_sub(from), "byte"),
                loss(is_lossless)
            ),
            Self::CutLog { length, is_lossless } => format!("{} {}", cut(length), loss(is_lossless)),
            Self::RollBack { length, last_good, intact } => format!(
                "Restore the logs from a backup if you can. Otherwise, roll back: {} Move any later logs there too, and restart all \
                 clients. The changes after {:#x} are lost, including {}.",
                cut(length),
                last_good.0,
                counted(intact, "intact transaction")
            ),
            Self::WriteEpoch { epoch } => format!("Replace the contents of this file with {epoch}. No transaction is lost."),
            Self::RestoreOrAcceptLoss => "Restore the files from a backup before starting the server. Otherwise, the skipped or missing transactions are lost.".into(),
            Self::RestoreOrStartEmpty => "Restore a snapshot from a backup. Don't set snapshot.trust.empty, because the first transactions may be \
                 missing. Without a backup, move the version-2 folders aside: all znodes are lost.".into(),
            Self::AlignServers => "Check that these folders belong to one ensemble, and give all members the same server.N lines in zoo.cfg. \
                 If they already have them, one snapshot is older than that change, and nothing is wrong.".into(),
        }
    }
}

fn at(path: Option<&FactPath>) -> String {
    path.map(|path| format!(" at {}", path.text()))
        .unwrap_or_default()
}

fn cut(length: u64) -> String {
    match length {
        0 => "Move this log to another folder.".into(),
        _ => format!("{KEEP_COPY}, then truncate the original to {length} bytes."),
    }
}

fn loss(is_lossless: bool) -> &'static str {
    if is_lossless {
        NO_LOSS
    } else {
        "Only transactions in the damaged part are lost, if it had any."
    }
}
