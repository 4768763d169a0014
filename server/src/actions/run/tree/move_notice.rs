//! Keeps two consoles from moving the same znodes in opposite directions. No transaction spans two
//! clusters, so each console would see a copy on the other side, and both would delete their
//! source.
//!
//! Before a job deletes moved znodes, it creates an ephemeral notice below `/zooscope/moves` with
//! the session that will delete them. Then it looks for notices in the cluster of the copies. Of
//! two opposite jobs, at least the later one finds the other's notice.

use std::iter::successors;

use serde::{Deserialize, Serialize};
use zooscope_changes::TreeJob;
use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_host::secret::{random_id, sha256_hex};
use zooscope_protocol::action::job::SelectedTrees;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, ZnodePath};

use crate::actions::session::request_refusal;
use crate::app::App;

/// The part of a job that removes znodes from one cluster because another has their copies.
#[derive(Debug)]
pub(super) struct CrossMove {
    pub(super) source: String,
    pub(super) target: String,
    deleted: ZnodePath,
    copies: ZnodePath,
    console: String,
}

/// The data of a notice, as JSON.
#[derive(Debug, Serialize, Deserialize)]
struct Notice {
    console: String,
    /// The root of the subtree in which znodes will be deleted, as a path that includes the chroot.
    path: ZnodePath,
}

/// A notice that this console has created in ZooKeeper.
#[derive(Debug)]
pub(super) struct PostedNotice {
    pub(super) session: SessionHandle,
    path: ZnodePath,
}

impl CrossMove {
    /// Returns the part of a job that moves znodes between clusters, if there is one. A move, or
    /// its undo, goes in only one direction.
    pub(super) fn of(job: &TreeJob, app: &App) -> Option<Self> {
        let mut clusters = None;
        let mut deleted = Vec::new();
        let mut copies = Vec::new();

        for part in job.parts.iter().filter(|part| !part.is_within_cluster()) {
            for change in &part.changes {
                if let Some((copy, other)) = change.moved_to().zip(part.other_cluster.as_ref()) {
                    clusters.get_or_insert_with(|| (part.cluster.clone(), other.clone()));
                    deleted.push(change.path.clone());
                    copies.push(copy.path.clone());
                }
            }
        }

        // A notice carries a hash that identifies its console, so that a console can ignore its own
        // notices. After a crash, they stay until their sessions expire, and would otherwise block
        // the undo of the move, which goes in the opposite direction.
        let console = format!("{} {}", app.digest_key.expose(), app.public_url);
        let (source, target) = clusters?;
        Some(Self {
            source,
            target,
            deleted: SelectedTrees::common_ancestor(&deleted),
            copies: SelectedTrees::common_ancestor(&copies),
            console: sha256_hex(console.as_bytes()),
        })
    }

    /// Posts the notice for this move. Fails if another console is moving the copies away.
    pub(super) async fn announce(
        &self,
        source: &SessionHandle,
        target: &SessionHandle,
    ) -> Result<PostedNotice, Refusal> {
        let posted = match self.post(source).await {
            Err(Error::NoAuth | Error::QuotaExceeded) => {
                let cluster = Verbatim::new(&self.source);
                return Err(TreeRefusal::MoveNotAnnounced { cluster }.into());
            }
            posted => posted.map_err(request_refusal)?,
        };

        let refusal = match self.has_opposite(target).await {
            Ok(false) => return Ok(posted),
            Ok(true) => TreeRefusal::OppositeMove {
                path: (&self.copies).into(),
            }
            .into(),
            Err(error) => request_refusal(error),
        };
        posted.remove().await;
        Err(refusal)
    }

    async fn post(&self, session: &SessionHandle) -> Result<PostedNotice, Error> {
        let directory = directory_below(&ZnodePath::root());
        session.create_directory(&directory).await?;

        let notice = Notice {
            console: self.console.clone(),
            path: absolute(&self.deleted, session),
        };
        let name = format!("move-{}.json", &random_id()[..16]);
        let path = directory.child(&name).unwrap_or(directory);

        let data = serde_json::to_vec(&notice).unwrap_or_default();
        session.create_ephemeral(&path, &data).await?;
        Ok(PostedNotice {
            session: session.clone(),
            path,
        })
    }

    /// Whether another console has announced that it will delete the copies. That console may use
    /// any chroot at or above the copies, so each of those is searched for notices.
    async fn has_opposite(&self, session: &SessionHandle) -> Result<bool, Error> {
        session.sync().await?;
        let copies = absolute(&self.copies, session);
        let session = session.clone().without_chroot();

        let is_opposite = |notice: &Notice| {
            notice.console != self.console
                && (notice.path.is_within(&copies) || copies.is_within(&notice.path))
        };
        for chroot in successors(Some(copies.clone()), ZnodePath::parent) {
            if read_notices(&session, &directory_below(&chroot))
                .await?
                .iter()
                .any(is_opposite)
            {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

impl PostedNotice {
    /// Deletes the notice. If that fails, the notice disappears when its session ends.
    pub(super) async fn remove(self) {
        self.session.delete(&self.path, -1).await.ok();
    }
}

/// Reads the notices in a directory. A znode that the console may not read is skipped. It cannot be
/// a notice, because consoles make their notices readable for everyone.
async fn read_notices(
    session: &SessionHandle,
    directory: &ZnodePath,
) -> Result<Vec<Notice>, Error> {
    let names = match session.children(directory).await {
        Err(Error::NoNode | Error::NoAuth) => return Ok(Vec::new()),
        names => names?,
    };

    let mut notices = Vec::new();
    for path in names.iter().filter_map(|name| directory.child(name).ok()) {
        match session.data(&path).await {
            Ok((data, _)) => {
                notices.extend(serde_json::from_slice::<Notice>(&data.unwrap_or_default()).ok());
            }
            Err(Error::NoNode | Error::NoAuth) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(notices)
}

/// Returns the directory in which a console with this chroot posts its notices.
fn directory_below(chroot: &ZnodePath) -> ZnodePath {
    let directory = chroot.child("zooscope").and_then(|own| own.child("moves"));
    directory.unwrap_or_else(|_| chroot.clone())
}

/// Returns a path with the chroot of the session in front of it.
fn absolute(path: &ZnodePath, session: &SessionHandle) -> ZnodePath {
    let chroot = session.chroot();
    path.rebased(&ZnodePath::root(), chroot)
        .unwrap_or_else(|| chroot.clone())
}
