//! Waits until the mirror shows the writes that ZooKeeper has confirmed to any client, so that a
//! script can act on what it wrote.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use zooscope_protocol::{ClusterStatus, ZnodePath};

use super::Mirror;
use super::tracker::Goal;
use crate::zookeeper::Error;

/// How long [`Mirror::refresh`] waits for changes to be applied. A mirror that takes this long is
/// no longer live anyway.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Selects the znodes that [`Mirror::refresh`] reads again. Waiting for events is not always
/// enough: no watch reports changes of ACLs or of private znodes, which are those that the console
/// may not read. And servers before 3.6 have no recursive watch.
#[derive(Debug, Clone, Copy)]
pub enum Reread<'a> {
    Nothing,
    /// Rereads a znode and its parent, but only if the server has no recursive watch.
    Znode(&'a ZnodePath),
    /// Rereads these subtrees. In a subtree with 10,000 znodes or more, the leaves are skipped and
    /// left to the recursive watch.
    Subtrees(&'a [ZnodePath]),
    /// Rereads these subtrees including all their leaves, however large they are.
    WholeSubtrees(&'a [ZnodePath]),
}

impl<'a> Reread<'a> {
    pub fn subtree(top: &'a ZnodePath) -> Self {
        Self::Subtrees(std::slice::from_ref(top))
    }
}

impl Mirror {
    /// Brings the mirror up to date, and returns whether it now shows all writes that were
    /// confirmed before this call.
    ///
    /// If the mirror is briefly stale, this waits for it to recover. Reads stay within the rate
    /// limits, so a large subtree can take a while.
    pub async fn refresh(&self, reread: Reread<'_>) -> bool {
        if self.files().is_some() {
            return true;
        }

        // Try twice, because the first attempt may be the one that discovers a lost connection.
        for _ in 0..2 {
            let status = self.outwait_lapse().await.info.status;
            if !matches!(status, ClusterStatus::Live | ClusterStatus::ReadOnly) {
                return false;
            }

            match self.try_refresh(reread).await {
                Ok(()) => return true,
                Err(error) => tracing::debug!(%error, "cannot bring the mirror up to date"),
            }
            let is_stale = |status| status == ClusterStatus::Stale;
            self.wait_for(Duration::from_millis(500), |now| is_stale(now.info.status))
                .await;
        }

        false
    }

    /// Waits until the mirror has applied the events of all writes that were confirmed before this
    /// call, also while it is stale.
    ///
    /// # Errors
    /// [`Error::NoAnswer`] after `limit`, and [`Error::ConnectionLost`] if the mirror's session
    /// ends.
    pub async fn catch_up(&self, limit: Duration) -> Result<(), Error> {
        let reader = self.reader()?;
        let waiting = reader.callers.refresh(Goal::Events);
        timeout(limit, waiting).await.map_err(|_| Error::NoAnswer)?
    }

    async fn try_refresh(&self, reread: Reread<'_>) -> Result<(), Error> {
        self.catch_up(APPLY_TIMEOUT).await?;

        let goal = match reread {
            Reread::Nothing => return Ok(()),
            Reread::Znode(_) if self.current().info.fallback.is_none() => return Ok(()),
            Reread::Znode(path) => {
                Goal::Znodes(path.parent().into_iter().chain([path.clone()]).collect())
            }
            Reread::Subtrees(tops) => Goal::Subtrees(tops.to_vec()),
            Reread::WholeSubtrees(tops) => Goal::WholeSubtrees(tops.to_vec()),
        };

        let reader = self.reader()?;
        tokio::select! {
            biased;
            refreshed = reader.callers.refresh(goal) => refreshed,
            () = self.stays_stale() => Err(Error::NoAnswer),
        }
    }

    /// Completes when the mirror has been stale for so long that callers should stop waiting for
    /// it.
    async fn stays_stale(&self) {
        while self.outwait_lapse().await.info.status != ClusterStatus::Stale {
            sleep(Duration::from_secs(1)).await;
        }
    }
}
