//! Finds saved clusters that show the znodes of another cluster. Rules, masks and `production` are
//! tied to a cluster's name, and an application is recognised by its root znode. A second name or a
//! chroot for the same znodes would therefore bypass these protections.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tokio::time::timeout;
use zooscope_cluster::{Mirror, NoAnswer, find_ensemble};
use zooscope_model::application_warning;
use zooscope_protocol::SessionId;
use zooscope_protocol::api::cluster_settings::ClusterOrigin;

use super::known::overlaps_by_address;
use crate::config;

const COMPARISON_TIMEOUT: Duration = Duration::from_secs(3);
/// The pause before a comparison is retried. It is long, because each comparison may open two
/// sessions.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// A running cluster that is checked for overlaps.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    pub(super) config: Arc<config::Cluster>,
    pub(super) mirror: Mirror,
}

/// Compares the running clusters with each other, once for each pair of sessions. The check at the
/// time of saving is not enough, because one of the clusters may have been unreachable then.
#[derive(Debug, Default)]
pub(super) struct OverlapWatch {
    /// The pairs of sessions that were compared. The value is `None` if they belong to different
    /// ensembles. If the comparison got no answer, the value is the time of the next attempt.
    compared: HashMap<[(String, SessionId); 2], Option<Instant>>,
}

impl Candidate {
    /// Returns whether a saved cluster may replace this one. Only the default cluster can be
    /// replaced, because its address is just a guess. The saved cluster must not have its chroot
    /// inside a known application.
    pub(super) fn gives_way_to(&self, saved: &config::Cluster) -> bool {
        let chroot = saved.mirror_access.connect.chroot();
        let is_inside_application =
            !chroot.is_root() && application_warning(&self.mirror.current(), chroot).is_some();
        self.config.origin == ClusterOrigin::Default && !is_inside_application
    }

    fn session(&self) -> Option<(String, SessionId)> {
        Some((self.config.name.clone(), self.mirror.session()?.id()))
    }

    fn has_overlapping_chroot(&self, other: &config::Cluster) -> bool {
        let own = &self.config.mirror_access.connect;
        own.has_overlapping_chroot(&other.mirror_access.connect)
    }
}

/// Returns the running cluster whose znodes `cluster` would also show, if there is evidence for
/// such an overlap. This may take seconds.
pub(super) async fn find_overlap(
    cluster: &config::Cluster,
    mut running: Vec<Candidate>,
) -> Option<Candidate> {
    running.retain(|other| other.has_overlapping_chroot(cluster));
    if let Some(found) = running
        .iter()
        .find(|other| overlaps_by_address(&other.config, cluster))
    {
        return Some(found.clone());
    }

    let mirrors: Vec<_> = running.iter().map(|other| other.mirror.clone()).collect();
    let index = find_ensemble(&cluster.mirror_access, &mirrors)
        .await
        .ok()??;
    Some(running.swap_remove(index))
}

impl OverlapWatch {
    /// Finds a saved cluster that overlaps a cluster earlier in the list, and returns both in that
    /// order.
    pub(super) async fn find<'a>(
        &mut self,
        running: &'a [Candidate],
    ) -> Option<(&'a Candidate, &'a Candidate)> {
        // The map is rebuilt on each call, so that the pairs of ended sessions drop out.
        let known = std::mem::take(&mut self.compared);
        let saved = running
            .iter()
            .enumerate()
            .filter(|(_, cluster)| cluster.config.origin == ClusterOrigin::Saved);

        for (index, saved) in saved {
            for earlier in running[..index]
                .iter()
                .filter(|earlier| earlier.has_overlapping_chroot(&saved.config))
            {
                let Some(pair) = saved.session().zip(earlier.session()).map(Into::into) else {
                    continue;
                };
                // A known pair is compared again only if it got no answer and its retry is due.
                let is_waiting =
                    |retry: &&Option<Instant>| retry.is_none_or(|at| at > Instant::now());
                let retry = match known.get(&pair).filter(is_waiting) {
                    Some(retry) => *retry,
                    None => match is_same_ensemble(saved, earlier).await {
                        Ok(true) => return Some((saved, earlier)),
                        Ok(false) => None,
                        Err(NoAnswer) => Some(Instant::now() + RETRY_INTERVAL),
                    },
                };
                self.compared.insert(pair, retry);
            }
        }
        None
    }
}

async fn is_same_ensemble(saved: &Candidate, earlier: &Candidate) -> Result<bool, NoAnswer> {
    // This first test distinguishes most ensembles without opening a new session.
    let may_share = timeout(
        COMPARISON_TIMEOUT,
        saved.mirror.may_share_ensemble(&earlier.mirror),
    )
    .await;
    if may_share == Ok(false) {
        return Ok(false);
    }

    let mirrors = std::slice::from_ref(&earlier.mirror);
    let found = find_ensemble(&saved.config.mirror_access, mirrors).await?;
    Ok(found.is_some())
}
