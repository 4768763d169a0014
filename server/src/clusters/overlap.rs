//! Finds saved clusters that show znodes of another cluster. Rules, masks and `production` belong to a name, and an application is
//! recognised by its root, so a second name or a chroot would escape them.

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
/// Each comparison may open two sessions.
const RETRY_INTERVAL: Duration = Duration::from_secs(30);

/// A running cluster.
#[derive(Debug, Clone)]
pub(super) struct Candidate {
    pub(super) config: Arc<config::Cluster>,
    pub(super) mirror: Mirror,
}

/// Compares the running clusters, once for each pair of sessions. One of two may have been unreachable when the other was saved.
#[derive(Debug, Default)]
pub(super) struct OverlapWatch {
    /// With the time of the next attempt, if the last one had no answer.
    compared: HashMap<[(String, SessionId); 2], Option<Instant>>,
}

impl Candidate {
    /// The console only tries the default address, so a saved cluster may take its place. A chroot inside a known application may not.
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

/// The running cluster whose znodes `cluster` would show, as far as there is evidence. It may take seconds.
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
    /// A saved cluster, and the earlier one that it overlaps.
    pub(super) async fn find<'a>(
        &mut self,
        running: &'a [Candidate],
    ) -> Option<(&'a Candidate, &'a Candidate)> {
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
    // This tells most ensembles apart without a new session.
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
