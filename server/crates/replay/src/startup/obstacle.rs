//! The results that the parts of the start check share.

use std::path::{Path, PathBuf};

use zooscope_protocol::cluster::startup::{StartCause, StartFix, StartHeadline, StartObstacle};
use zooscope_protocol::fact::{FactPath, Verbatim};
use zooscope_protocol::{ZnodePath, Zxid};

const MAX_BUFFER_STEP_BYTES: u64 = 1024 * 1024;

/// The result of a part of the start check. The error explains why no verdict can be given.
pub(super) type Checked<T> = Result<T, StartHeadline>;

pub(super) struct Obstacle {
    pub(super) file: PathBuf,
    pub(super) cause: StartCause,
    pub(super) fix: StartFix,
    /// The last transaction before the loss. It is `None` if the obstacle loses no transactions.
    pub(super) last_good: Option<Zxid>,
}

impl Obstacle {
    pub(super) fn new(file: &Path, cause: StartCause, fix: StartFix) -> Self {
        Self {
            file: file.to_owned(),
            cause,
            fix,
            last_good: None,
        }
    }

    /// Converts the obstacle to the form that the API sends. A member of an ensemble is also
    /// offered to load the data from the leader, unless the obstacle lies in its configuration.
    pub(super) fn report(self, is_member: bool) -> StartObstacle {
        let is_configuration = matches!(
            self.fix,
            StartFix::MoveLogs
                | StartFix::MoveSnapshots
                | StartFix::AlignServers
                | StartFix::DisableDigest
                | StartFix::DisableCloseList
                | StartFix::RaiseMaxBuffer { .. }
        );

        StartObstacle {
            file: self.file.display().to_string(),
            cause: self.cause.into(),
            member_fix: (is_member && !is_configuration).then(|| StartFix::LoadFromLeader.into()),
            fix: self.fix.into(),
            last_good: self.last_good,
        }
    }
}

pub(super) fn raise_max_buffer(bytes: u64) -> StartFix {
    StartFix::RaiseMaxBuffer {
        bytes: bytes.next_multiple_of(MAX_BUFFER_STEP_BYTES),
    }
}

pub(super) fn unreadable(file: &Path) -> StartHeadline {
    StartHeadline::Unreadable {
        file: verbatim(file),
    }
}

pub(super) fn verbatim(file: &Path) -> Verbatim {
    Verbatim::new(file.display().to_string())
}

pub(super) fn fact_path(path: &[u8]) -> Option<FactPath> {
    let path = ZnodePath::parse(str::from_utf8(path).ok()?).ok()?;
    Some(path.into())
}
