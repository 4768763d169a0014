//! Lets only one action at a time change a lock.
//!
//! ZooKeeper checks only the version of a deleted znode. If a lock consists of a single znode, its
//! next holder has the same path and version. So if two releases had both verified the old holder,
//! the second would delete its successor.

use std::collections::BTreeSet;

use tokio::sync::watch;
use zooscope_protocol::ZnodePath;

/// The paths of the locks that actions are changing right now. They are not grouped by cluster,
/// because two clusters may show the same tree. Clones share the same set.
#[derive(Debug, Clone, Default)]
pub(super) struct BusyLocks(watch::Sender<BTreeSet<ZnodePath>>);

/// The exclusive right of one action to change some locks. Dropping it lets the next action
/// proceed.
#[derive(Debug)]
pub(super) struct Turn {
    busy: BusyLocks,
    locks: BTreeSet<ZnodePath>,
}

impl BusyLocks {
    /// Takes all locks at once, so that two actions never wait for each other.
    pub(super) async fn wait_for_turn(&self, locks: BTreeSet<ZnodePath>) -> Turn {
        let take = |busy: &mut BTreeSet<ZnodePath>| {
            let are_free = busy.is_disjoint(&locks);
            if are_free {
                busy.extend(locks.iter().cloned());
            }
            are_free
        };

        let mut changes = self.0.subscribe();
        while !self.0.send_if_modified(take) {
            // This cannot fail, because `self` has the sender.
            changes.changed().await.ok();
        }
        Turn {
            busy: self.clone(),
            locks,
        }
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.busy
            .0
            .send_modify(|busy| busy.retain(|lock| !self.locks.contains(lock)));
    }
}
