//! The ZooKeeper session of a job in each of its clusters, and the markers that the job has left
//! there.
//!
//! A marker may be deleted once the outcome of its transaction is in the audit log, and the mirrors
//! of other consoles have had time to read it.

use std::collections::{HashMap, VecDeque};
use std::time::Duration;

use futures::future::join_all;
use tokio::sync::Mutex;
use tokio::time::Instant;
use zooscope_cluster::zookeeper::{CommitError, Error, SessionHandle, Write};
use zooscope_protocol::ZnodePath;

use crate::actions::caller::Caller;
use crate::actions::session::open_session;

/// The number of markers that always stay. As many are deleted at once, at least.
const KEPT_MARKERS: usize = 16;
/// A fast job deletes the markers beyond this number, however young they are.
const MAX_MARKERS: usize = 256;
/// The time that other mirrors get to read a marker. A live mirror is less far behind.
const MIN_MARKER_AGE: Duration = Duration::from_secs(3);

/// The state of a job in each cluster, by the cluster's name.
#[derive(Debug, Default)]
pub(super) struct JobSession(Mutex<HashMap<String, ClusterSession>>);

#[derive(Debug, Default)]
struct ClusterSession {
    session: Option<SessionHandle>,
    /// The markers of the concluded transactions, the oldest first.
    markers: VecDeque<(Instant, ZnodePath)>,
    has_pruned: bool,
}

impl JobSession {
    /// Returns the job's session in the caller's cluster, on a server that is up to date with the
    /// leader. A lost session is replaced.
    pub(super) async fn get(&self, caller: &Caller) -> Result<SessionHandle, Error> {
        let mut clusters = self.0.lock().await;
        let cluster = clusters.entry(caller.name().to_owned()).or_default();

        let session = match cluster.session.take() {
            Some(session) if session.sync().await.is_ok() => session,
            _ => open_session(&caller.cluster.config).await?,
        };
        cluster.session = Some(session.clone());
        Ok(session)
    }

    /// Returns `true` once for each cluster. The caller then deletes expired markers of earlier
    /// actions.
    pub(super) async fn begin_pruning(&self, caller: &Caller) -> bool {
        let mut clusters = self.0.lock().await;
        let cluster = clusters.entry(caller.name().to_owned()).or_default();
        !std::mem::replace(&mut cluster.has_pruned, true)
    }

    /// Adds the markers of a transaction whose outcome is in the audit log, and deletes earlier
    /// ones.
    pub(super) async fn retire_markers(&self, caller: &Caller, markers: Vec<ZnodePath>) {
        let mut clusters = self.0.lock().await;
        let cluster = clusters.entry(caller.name().to_owned()).or_default();

        let now = Instant::now();
        let markers = markers.into_iter().map(|marker| (now, marker));
        cluster.markers.extend(markers);

        let count = expendable_count(&cluster.markers, now);
        if count >= KEPT_MARKERS {
            cluster.delete_oldest(count).await;
        }
    }

    /// Deletes the surplus markers, and closes the sessions. Markers that are too young for that
    /// are deleted in the background, a few seconds later.
    pub(super) async fn finish(&self) {
        let clusters = std::mem::take(&mut *self.0.lock().await);

        for mut cluster in clusters.into_values() {
            let surplus = cluster.markers.len().saturating_sub(KEPT_MARKERS);
            let youngest = cluster.markers.iter().take(surplus).next_back();
            if let Some(&(created, _)) = youngest {
                tokio::spawn(async move {
                    tokio::time::sleep_until(created + MIN_MARKER_AGE).await;
                    cluster.delete_oldest(surplus).await;
                });
            }
        }
    }
}

impl ClusterSession {
    /// Markers that cannot be deleted stay until they expire, like those of single actions.
    async fn delete_oldest(&mut self, count: usize) {
        let Some(session) = &self.session else {
            return;
        };
        let paths = Vec::from_iter(self.markers.drain(..count).map(|(_, path)| path));

        // One missing marker fails the whole transaction.
        let writes = Vec::from_iter(paths.iter().map(|path| Write::Delete(path.clone(), 0)));
        let result = session.commit(&writes).await;
        if matches!(
            result,
            Err(CommitError::Refused {
                source: Error::NoNode,
                ..
            })
        ) {
            let deletions = Vec::from_iter(paths.iter().map(|path| session.delete(path, 0)));
            join_all(deletions).await;
        }
    }
}

/// Returns how many of the oldest markers may be deleted.
fn expendable_count(markers: &VecDeque<(Instant, ZnodePath)>, now: Instant) -> usize {
    let old = markers.partition_point(|(created, _)| *created + MIN_MARKER_AGE <= now);
    let count = markers.len();
    old.clamp(
        count.saturating_sub(MAX_MARKERS),
        count.saturating_sub(KEPT_MARKERS),
    )
}
