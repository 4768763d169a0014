//! Remembers the znodes that console actions have deleted recently. ZooKeeper's events do not say
//! who deleted a znode, so the recorder checks this list to see whether an action ended a hold or
//! removed a queue item.

use std::collections::{HashMap, HashSet, VecDeque};

use zooscope_protocol::history::item_history::ItemAction;
use zooscope_protocol::{ZnodePath, Zxid};

/// The number of remembered deletions. It is more than a job can delete in the few seconds before
/// its items are recorded.
const MAX_REMOVALS: usize = 50_000;
/// The number of deletions that [`Removals::newest`] returns.
const MAX_NEWEST: usize = 1_000;

/// The recent deletions, keyed by path and czxid, because a later znode may have the same path.
#[derive(Debug, Default)]
pub(super) struct Removals {
    actions: HashMap<(ZnodePath, Zxid), ItemAction>,
    /// The keys of `actions`, the newest first.
    order: VecDeque<(ZnodePath, Zxid)>,
}

impl Removals {
    pub(super) fn add(&mut self, znode: &ZnodePath, czxid: Zxid, action: ItemAction) {
        if self.order.len() >= MAX_REMOVALS
            && let Some(oldest) = self.order.pop_back()
        {
            self.actions.remove(&oldest);
        }

        self.order.push_front((znode.clone(), czxid));
        self.actions.insert((znode.clone(), czxid), action);
    }

    pub(super) fn action(&self, znode: &ZnodePath, czxid: Zxid) -> Option<&ItemAction> {
        self.actions.get(&(znode.clone(), czxid))
    }

    pub(super) fn newest(&self) -> HashSet<(ZnodePath, Zxid)> {
        self.order.iter().take(MAX_NEWEST).cloned().collect()
    }
}
