//! Learns from a session which paths have changed, and whether the server still answers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::{Notify, watch};
use tokio::time::{MissedTickBehavior, interval, timeout};
use tokio_util::task::AbortOnDropHandle;
use zooscope_protocol::{EventKind, ZnodePath};

use super::Mirror;
use crate::zookeeper::{Error, Session, Watch, WatchEvent};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The paths that have changed since they were last read.
#[derive(Debug, Default)]
pub(super) struct DirtyPaths {
    paths: Mutex<BTreeSet<ZnodePath>>,
    changed: Notify,
    /// Whether changes were missed, so that the tree must be scanned again.
    incomplete: watch::Sender<bool>,
}

impl DirtyPaths {
    /// With more paths than this, a scan is faster.
    const MAX_PATHS: usize = 500_000;

    pub(super) fn mark(&self, path: ZnodePath) {
        let mut paths = self.paths.lock();
        if paths.len() >= Self::MAX_PATHS {
            paths.clear();
            self.set_incomplete();
        }
        if !*self.incomplete.borrow() {
            paths.insert(path);
            self.changed.notify_one();
        }
    }

    /// Removes up to `limit` paths, parents before their children.
    pub(super) fn take(&self, limit: usize) -> Vec<ZnodePath> {
        let mut paths = self.paths.lock();
        if paths.len() <= limit {
            return std::mem::take(&mut *paths).into_iter().collect();
        }
        std::iter::from_fn(|| paths.pop_first()).take(limit).collect()
    }

    /// Forgets all changes before a scan, which reads the whole tree.
    pub(super) fn reset(&self) {
        let mut paths = self.paths.lock();
        paths.clear();
        self.incomplete.send_replace(false);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.paths.lock().is_empty()
    }

    /// Waits for a changed path.
    pub(super) async fn changed(&self) {
        while self.is_empty() {
            self.changed.notified().await;
        }
    }

    fn set_incomplete(&self) {
        self.incomplete.send_replace(true);
    }

    /// Waits until changes were missed.
    pub(super) async fn incomplete(&self) {
        // It cannot fail: the sender is part of `self`.
        self.incomplete.subscribe().wait_for(|incomplete| *incomplete).await.ok();
    }
}

/// Drains the watch immediately, because the client queues events without a limit.
pub(super) fn spawn_watch_task(
    mut watch: Watch,
    dirty: Arc<DirtyPaths>,
    mirror: Mirror,
) -> AbortOnDropHandle<()> {
    AbortOnDropHandle::new(tokio::spawn(async move {
        loop {
            match watch.next().await {
                WatchEvent::Znode { kind, path, zxid, previous_zxid } => {
                    mirror.journal().record_change(kind, path.clone(), zxid, previous_zxid);
                    // The parent's stat changes with its children.
                    if kind != EventKind::DataChanged
                        && let Some(parent) = path.parent()
                    {
                        dirty.mark(parent);
                    }
                    dirty.mark(path);
                }
                // Events are lost while the connection is.
                WatchEvent::Connection => dirty.set_incomplete(),
                WatchEvent::Unreadable(path) => {
                    tracing::warn!(path, "ignored an event with an invalid path");
                }
                WatchEvent::Ended => return dirty.set_incomplete(),
            }
        }
    }))
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Health {
    Healthy,
    Unresponsive,
    ChrootMissing,
}

/// Requests one stat each second, because a server that stops answering is not noticed otherwise.
pub(super) fn spawn_health_probe(
    session: Session,
    mirror: Mirror,
) -> (AbortOnDropHandle<()>, watch::Receiver<Health>) {
    let (sender, receiver) = watch::channel(Health::Healthy);
    let task = tokio::spawn(async move {
        let mut seconds = interval(PROBE_INTERVAL);
        seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let root = ZnodePath::root();
        loop {
            seconds.tick().await;
            let health = match timeout(PROBE_TIMEOUT, session.stat(&root)).await {
                Ok(Ok(Some(_))) => Health::Healthy,
                Ok(Ok(None)) => Health::ChrootMissing,
                Ok(Err(Error::NoAnswer)) | Err(_) => Health::Unresponsive,
                // The watch task notices a lost connection.
                Ok(Err(_)) => continue,
            };
            if health != Health::Unresponsive {
                mirror.record_answer();
            }
            sender.send_if_modified(|last| std::mem::replace(last, health) != health);
        }
    });
    (AbortOnDropHandle::new(task), receiver)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_are_unique_and_parents_come_first() {
        let dirty = DirtyPaths::default();
        for path in ["/a/b", "/a", "/a/b", "/c"] {
            dirty.mark(ZnodePath::parse(path).unwrap());
        }
        let taken: Vec<String> = dirty.take(2).iter().map(ToString::to_string).collect();
        assert_eq!(taken, ["/a", "/a/b"]);
        assert_eq!(dirty.take(10).len(), 1);
        assert!(dirty.is_empty());
    }

    #[tokio::test]
    async fn too_many_paths_need_a_scan() {
        let dirty = DirtyPaths::default();
        for n in 0..=DirtyPaths::MAX_PATHS {
            dirty.mark(ZnodePath::parse(&format!("/{n}")).unwrap());
        }
        dirty.incomplete().await;
        assert!(dirty.is_empty());
        dirty.reset();
        dirty.mark(ZnodePath::root());
        assert_eq!(dirty.take(10).len(), 1);
    }
}
