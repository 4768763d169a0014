//! Chooses the snapshot to start from, as `FileSnap.deserialize` does: the newest that loads.

use zooscope_protocol::Zxid;
use zooscope_protocol::cluster::startup::{StartCause, StartFix};

use super::epochs::counter_of;
use super::members::MemberList;
use super::missing_acls::MissingAcls;
use super::obstacle::{Checked, Obstacle, unreadable};
use super::servers::ServerFiles;
use super::snapshot_file::{self, Failure};

const MAX_ATTEMPTS: usize = 100;

#[derive(Default)]
pub(super) struct Snapshots {
    /// The zxid from which ZooKeeper replays the logs. `None` if it stops before that.
    pub(super) loaded: Option<Zxid>,
    /// The znodes whose ACLs are missing from the loaded snapshot.
    pub(super) missing_acls: MissingAcls,
    /// The list of members in the newest intact snapshot.
    pub(super) members: Option<MemberList>,
    /// Whether ZooKeeper reads a damaged snapshot first. It keeps the sessions and ephemeral owners
    /// that it has read from such a snapshot.
    pub(super) reads_damage: bool,
    /// The zxid of the snapshot that ZooKeeper loads after the fixes are applied.
    pub(super) intact: Option<Zxid>,
    /// Transactions that the server is known to have applied, from the content of the intact
    /// snapshot and the names of newer snapshots.
    pub(super) reached: Vec<Zxid>,
    pub(super) obstacles: Vec<Obstacle>,
}

impl Snapshots {
    pub(super) fn read(files: &ServerFiles) -> Checked<Self> {
        let mut snapshots = Self::default();
        let mut attempts = 0;
        // One pass, newest first, finds two snapshots: `intact` is the first that loads with the
        // right settings, and `loaded` the first that loads with the default settings. The pass
        // goes on after ZooKeeper would have stopped, in order to find the fixes.
        let mut has_stopped = false;

        for file in files.snapshots.iter().rev() {
            let result = snapshot_file::load(file);
            attempts += usize::from(!matches!(result, Err(Failure::Ignored)));
            has_stopped |= attempts > MAX_ATTEMPTS || matches!(result, Err(Failure::Fatal));
            snapshots.reads_damage |=
                matches!(result, Err(Failure::Damaged | Failure::MissingParent(_)));

            let remove = |cause| vec![(cause, StartFix::RemoveSnapshot)];
            let (highest, defects) = match result {
                Ok(contents) => {
                    snapshots.missing_acls = contents.missing_acls;
                    if snapshots.intact.is_none() {
                        snapshots.members = contents.members;
                    }
                    (Some(contents.highest), contents.settings)
                }
                Err(Failure::Unreadable) => return Err(unreadable(&file.path)),
                Err(Failure::MissingParent(path)) => {
                    (None, remove(StartCause::MissingParent { path }))
                }
                Err(_) => (None, remove(StartCause::DamagedSnapshot)),
            };
            let is_loadable = defects.is_empty();

            if snapshots.intact.is_none() {
                let obstacle = |(cause, fix)| Obstacle::new(&file.path, cause, fix);
                snapshots
                    .obstacles
                    .extend(defects.into_iter().map(obstacle));
                snapshots.reached.push(highest.unwrap_or(file.zxid));
                snapshots.intact = highest.map(|_| file.zxid);
            }
            if is_loadable {
                snapshots.loaded = (!has_stopped).then_some(file.zxid);
                break;
            }
        }

        // Without any snapshots and logs, ZooKeeper starts as a new server.
        if attempts == 0 && files.logs.is_empty() {
            snapshots.loaded = Some(Zxid(0));
        }

        // Transaction 0 of an epoch is never logged, so the logs cannot be expected to contain it.
        snapshots.reached.retain(|&zxid| counter_of(zxid) > 0);
        Ok(snapshots)
    }
}
