//! Checks the epoch files of a member, as `QuorumPeer.loadDataBase` does. If there are no epoch
//! files, this check cannot fail.

use std::fs::File;
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};

use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::{StartCause, StartFix};

use super::obstacle::{Checked, Obstacle, unreadable};

const CURRENT: &str = "currentEpoch";
const TEMPORARY: &str = "currentEpoch.tmp";
const ACCEPTED: &str = "acceptedEpoch";
const MAX_EPOCH_BYTES: u64 = 1024;

pub(super) struct EpochFiles {
    folder: PathBuf,
    current: Epoch,
    temporary: Epoch,
    accepted: Epoch,
}

#[derive(Clone, Copy, PartialEq)]
enum Epoch {
    Missing,
    Malformed,
    Number(i64),
}

impl EpochFiles {
    pub(super) fn read(folder: &Path) -> Checked<Self> {
        Ok(Self {
            folder: folder.to_owned(),
            current: read_epoch(&folder.join(CURRENT))?,
            temporary: read_epoch(&folder.join(TEMPORARY))?,
            accepted: read_epoch(&folder.join(ACCEPTED))?,
        })
    }

    pub(super) fn exist(&self) -> bool {
        self.current != Epoch::Missing || self.accepted != Epoch::Missing
    }

    /// The obstacles for a server that has loaded the transactions up to `last`.
    pub(super) fn check(&self, last: Zxid) -> Vec<Obstacle> {
        // ZooKeeper assumes the epoch of the last transaction for a missing file. If `currentEpoch`
        // is too old, it falls back to `currentEpoch.tmp`, which an interrupted update leaves
        // behind.
        let default = epoch_of(last);
        let (current, current_cause) = match (self.current, self.temporary) {
            (Epoch::Missing, _) => (default, None),
            (Epoch::Malformed, _) => (default, Some(StartCause::MalformedEpoch)),
            (Epoch::Number(current), _) if current >= default => (current, None),
            (Epoch::Number(_), Epoch::Number(temporary)) => (temporary, None),
            (Epoch::Number(current), _) => (
                default,
                Some(StartCause::CurrentEpochTooOld { current, last }),
            ),
        };

        let too_old = |accepted| StartCause::AcceptedEpochTooOld { accepted, current };
        let accepted_cause = match self.accepted {
            Epoch::Missing => (default < current).then(|| too_old(None)),
            Epoch::Malformed => Some(StartCause::MalformedEpoch),
            Epoch::Number(accepted) => (accepted < current).then(|| too_old(Some(accepted))),
        };

        let fix = StartFix::WriteEpoch {
            epoch: current.max(default),
        };
        [(CURRENT, current_cause), (ACCEPTED, accepted_cause)]
            .into_iter()
            .filter_map(|(name, cause)| {
                Some(Obstacle::new(&self.folder.join(name), cause?, fix.clone()))
            })
            .collect()
    }
}

pub(super) fn epoch_of(zxid: Zxid) -> i64 {
    zxid.0 >> 32
}

/// The number of a transaction within its epoch. The first has 1.
pub(super) fn counter_of(zxid: Zxid) -> i64 {
    zxid.0 & 0xffff_ffff
}

fn read_epoch(path: &Path) -> Checked<Epoch> {
    match path.metadata() {
        Ok(metadata) if metadata.is_file() => {}
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Epoch::Missing),
        _ => return Err(unreadable(path)),
    }

    let mut bytes = Vec::new();
    File::open(path)
        .and_then(|file| file.take(MAX_EPOCH_BYTES).read_to_end(&mut bytes))
        .map_err(|_| unreadable(path))?;

    let text = String::from_utf8_lossy(&bytes);
    let line = text.split(['\r', '\n']).next().unwrap_or_default();
    Ok(line.parse().map_or(Epoch::Malformed, Epoch::Number))
}
