//! Waits until the mirror shows the writes that ZooKeeper has confirmed to any client, so that a script can act on what it wrote.

use std::time::Duration;

use tokio::time::{sleep, timeout};
use zooscope_protocol::{ClusterStatus, ZnodePath};

use super::Mirror;
use super::tracker::Goal;
use crate::zookeeper::Error;

/// How long [`Mirror::refresh`] waits for changes to be applied. By then the mirror no longer counts as live.
const APPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// The znodes that [`Mirror::refresh`] reads again, because no watch reports ACLs, private znodes, or anything on a server before 3.6.
#[derive(Debug, Clone, Copy)]
pub enum Reread<'a> {
    Nothing,
    /// A znode and its parent, if the server has no recursive watch.
    Znode(&'a ZnodePath),
    /// From 10,000 znodes on, a subtree's leaves are left to the recursive watch.
    Subtrees(&'a [ZnodePath]),
    /// With all their leaves.
    WholeSubtrees(&'a [ZnodePath]),
}

impl<'a> Reread<'a> {
    pub fn subtree(top: &'a ZnodePath) -> Self {
        Self::Subtrees(std::slice::from_ref(top))
    }
}

impl Mirror {
    /// Returns whether the mirror now shows all writes that were confirmed before this call. Outwaits a short lapse.
    /// It reads within the rate limits, so a large subtree takes its time.
    pub async fn refresh(&self, reread: Reread<'_>) -> bool {
        if self.files().is_some() {
            return true;
        }

        // The first attempt may be the one that notices a lost connection.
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

    /// Waits until the mirror has applied the events of all writes that were confirmed before this call, also while it is stale.
    ///
    /// # Errors
    /// [`Error::NoAnswer`] after `limit`, and [`Error::ConnectionLost`] if the mirror's session ends.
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

    async fn stays_stale(&self) {
        while self.outwait_lapse().await.info.status != ClusterStatus::Stale {
            sleep(Duration::from_secs(1)).await;
        }
    }
}
