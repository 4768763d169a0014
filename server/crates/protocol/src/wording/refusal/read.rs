//! Why the requested data is missing or cannot be read.

use crate::action::refusal::ReadRefusal;
use crate::wording::Wording;

impl Wording for ReadRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::NoSuchCluster { cluster } => &format!(
                "there is no cluster called `{}`; GET /api/v1/clusters lists them",
                cluster.text()
            ),
            Self::NoSuchZnode { path } => &format!("there is no znode at `{}`", path.text()),
            Self::NoSuchLock { path } => &format!("no lock is recognised at `{}`", path.text()),
            Self::NoSuchQueue { path } => &format!("no queue is recognised at `{}`", path.text()),
            Self::LockUnreadable { path } => &format!(
                "the console has no READ permission for `{}`, so it cannot see whether it is a lock",
                path.text()
            ),
            Self::QueueUnreadable { path } => &format!(
                "the console has no READ permission for `{}`, so it cannot see whether it is a queue",
                path.text()
            ),
            Self::ZnodeDeleted => "there is no such znode",
            Self::ZnodeUnreadable => {
                "the console has no permission to read this znode; see its ACL"
            }
            Self::DataMasked { path } => {
                &format!("your role may not read the data of `{}`", path.text())
            }
            Self::ReadFailed { error, .. } => error.text(),
            Self::MirrorOutdated => {
                "the console is not up to date with the cluster; wait until its status is live again"
            }
            Self::NoSuchSession { session } => &format!(
                "no session {session} owns an ephemeral znode or is known to a server; it may have ended"
            ),
            Self::NoSuchIncident => "there is no incident with this number; old ones are deleted",
            Self::NoSuchProblem => "there is no problem with this key; short ones are not kept",
            Self::NoSuchApplication => {
                "there is no application with this key; take it from the list of applications"
            }
            Self::NoSuchRecipe => {
                "there is no recipe with this name; GET /api/v1/recipes lists them"
            }
            Self::NoSuchAuditAction => "the audit log has no action with this ID",
            Self::AuditUnreadable => "the audit log cannot be read; see the server's log",
            Self::LockNotRecorded { path } => &format!(
                "no lock was recorded at `{}` in this time range",
                path.text()
            ),
            Self::TooManyClients => "this time range has too many clients; choose a shorter one",
            Self::TimeInFuture => "`at` is in the future",
            Self::MomentNotRecordedYet => "this moment is not recorded yet; try again",
            Self::BeforeRecording { since } => &format!("nothing was recorded before {since:#}"),
            Self::RecordingEmpty => "nothing has been recorded yet; try again in a moment",
            Self::RecordingDisabled => {
                "nothing is recorded, because `history.keep_days` is 0 in the configuration"
            }
            Self::RecordingDamaged => "the recording of this time is damaged",
            Self::RecordingUnreadable => {
                "the recording of this time cannot be read; see the server's log"
            }
            Self::TreeNotRecorded => {
                "the earlier znodes of a running cluster are not recorded; open its data directory with `zooscope open`"
            }
            Self::FilesNotReadYet => {
                "this part of the files is still being read; try again in a moment"
            }
            Self::NotDataDirectory => {
                "this is a running cluster; open its data directory with `zooscope open`"
            }
            Self::ZxidOutsideFiles { zxid } => {
                &format!("the files have no tree at zxid {:#x}", zxid.0)
            }
            Self::ServersNotRecorded => {
                "the console has no record of the servers at this time; choose another one"
            }
            Self::ClientsHidden => {
                "the list of clients covers the whole tree, so it needs access to all znodes"
            }
            Self::MomentInGap => {
                "this moment is in a gap of the files; choose another one, or add the folder of another server"
            }
        };
        sentence.to_owned()
    }
}
