//! Finds the znodes that an operator has deleted through this or any other console.
//!
//! The transaction of such an action also creates *markers*, which are znodes in `/zooscope/ops`:
//! first its removal markers, each with the czxid of a deleted znode, and last a commit marker. Any
//! client can write a marker, so a marker counts only with proof that the same transaction deleted
//! the znode. The proof depends on the server:
//!
//! - Since ZooKeeper 3.9, the event of the deletion has a zxid, which must equal the marker's
//!   czxid.
//! - Older events have no zxid, but they keep their order. A deletion between the events of two
//!   markers with the same czxid belongs to their transaction.
//! - Without events, the `pzxid` of the znode's directory must equal the marker's czxid, and the
//!   directory's children must have changed only once.

use std::collections::VecDeque;

use parking_lot::Mutex;
use tokio::sync::mpsc;
use zooscope_model::{CommitMarker, Difference, DifferenceKind, ReleasedHolder, Revision, Tree};
use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{EventKind, ZnodePath, Zxid};

use crate::zookeeper::ZnodeEvent;

/// The maximum length of each list of deletions. A single transaction of the console deletes fewer
/// znodes than this.
const MAX_DELETIONS: usize = 1_024;
const MAX_MARKERS: usize = 64;

/// The content of a removal marker. It names no path and no person.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Removal {
    /// The czxid of the deleted znode.
    pub removed: Zxid,
    pub action: ActionKind,
}

/// Receives each proved removal: the znode, and the kind of action that has deleted it.
pub(crate) type RemovalSender = mpsc::Sender<(DeletedZnode, ActionKind)>;

#[derive(Debug, Clone)]
pub(crate) struct DeletedZnode {
    pub(crate) path: ZnodePath,
    pub(crate) czxid: Zxid,
    /// The client that held a lock with this znode. It must be found before the deletion is
    /// published, whereas the proof may arrive some revisions later.
    pub(crate) holder: Option<Box<ReleasedHolder>>,
}

impl DeletedZnode {
    fn find(before: &Revision, path: &ZnodePath) -> Option<Self> {
        let stat = before.tree.get(path)?.stat();
        let holder = (stat.owner())
            .and_then(|session| ReleasedHolder::of_znode(before, path, session, before.at));

        Some(Self {
            path: path.clone(),
            czxid: stat.czxid,
            holder: holder.map(Box::new),
        })
    }
}

/// A deleted znode with the zxid of its event, if the server sends one.
type DeletionEvent = (DeletedZnode, Option<Zxid>);

#[derive(Debug, Default)]
pub(super) struct Removals(Mutex<State>);

#[derive(Debug, Default)]
struct State {
    sender: Option<RemovalSender>,
    /// The path of the marker that was created last, and the deletion events since then.
    last_marker: Option<(ZnodePath, Vec<DeletionEvent>)>,
    deletions: VecDeque<Deletion>,
    /// The removal markers that have not been matched with a deletion yet, each with the zxid that
    /// created it.
    markers: VecDeque<(Removal, Zxid)>,
}

#[derive(Debug)]
struct Deletion {
    znode: DeletedZnode,
    transaction: Transaction,
}

#[derive(Debug)]
enum Transaction {
    Known(Zxid),
    /// The zxid is unknown, but the deletion happened between the creations of these two markers.
    Between(ZnodePath, ZnodePath),
}

impl Removals {
    pub(super) fn send_to(&self, sender: RemovalSender) {
        self.0.lock().sender = Some(sender);
    }

    /// Discards the evidence that depends on the order of events. Call this when events may have
    /// been lost.
    pub(super) fn interrupt(&self) {
        self.0.lock().forget_markers(|_| true);
    }

    /// Notes the created markers and the deletions among these events. `before` must be the
    /// revision from before the events.
    pub(super) fn note_events(&self, events: &[ZnodeEvent], before: &Revision) {
        let state = &mut *self.0.lock();

        for event in events {
            let ZnodeEvent { kind, path, .. } = event;
            if *kind == EventKind::DataChanged {
                continue;
            }

            if CommitMarker::is_at(path) {
                // Forget the evidence that depends on an earlier marker at this path. That marker
                // has been deleted or replaced, so its czxid can no longer be looked up in the
                // tree.
                state.forget_markers(|marker| marker == path);
                if *kind == EventKind::Created {
                    state.note_marker(path);
                }
            } else if *kind == EventKind::Deleted
                && let Some((_, deleted)) = &mut state.last_marker
                && deleted.len() < MAX_DELETIONS
                && let Some(znode) = DeletedZnode::find(before, path)
            {
                deleted.push((znode, event.zxid));
            }
        }
    }

    /// Finds the new markers between two published trees, and reports the removals that they prove.
    pub(super) fn note_changes(
        &self,
        (before, after): (&Revision, &Tree),
        differences: &[Difference],
        has_events: bool,
    ) {
        let state = &mut *self.0.lock();
        let mut has_new_marker = false;

        for Difference { path, kind } in differences {
            if CommitMarker::is_at(path) {
                let Some(marker) = after.get(path).filter(|_| before.tree.get(path).is_none())
                else {
                    continue;
                };
                has_new_marker = true;
                if let Ok(removal) = serde_json::from_slice(marker.data()) {
                    state.markers.truncate(MAX_MARKERS - 1);
                    state.markers.push_front((removal, marker.stat().czxid));
                }
            } else if !has_events
                && *kind == DifferenceKind::Deleted
                && let Some(zxid) = only_change_beside(path, &before.tree, after)
                && let Some(znode) = DeletedZnode::find(before, path)
            {
                state.add(znode, Transaction::Known(zxid));
            }
        }

        if has_new_marker {
            state.send_proved(after);
        }
    }
}

impl State {
    /// Notes the creation of a marker. The deletions since the previous marker now lie between two
    /// markers, so they are kept until a removal marker can be matched with them.
    fn note_marker(&mut self, last: &ZnodePath) {
        let Some((first, deleted)) = self.last_marker.replace((last.clone(), Vec::new())) else {
            return;
        };

        for (znode, zxid) in deleted {
            let between = || Transaction::Between(first.clone(), last.clone());
            self.add(znode, zxid.map_or_else(between, Transaction::Known));
        }
    }

    /// Forgets the deletions whose proof depends on a marker for which `is_gone` returns true.
    fn forget_markers(&mut self, is_gone: impl Fn(&ZnodePath) -> bool) {
        self.last_marker.take_if(|(marker, _)| is_gone(marker));
        self.deletions
            .retain(|deletion| match &deletion.transaction {
                Transaction::Known(_) => true,
                Transaction::Between(first, last) => !is_gone(first) && !is_gone(last),
            });
    }

    fn add(&mut self, znode: DeletedZnode, transaction: Transaction) {
        self.deletions.truncate(MAX_DELETIONS - 1);
        self.deletions.push_front(Deletion { znode, transaction });
    }

    /// Reports each deletion for which a removal marker names the deleted znode and was created by
    /// the same transaction. Markers without such a deletion are kept for later.
    fn send_proved(&mut self, tree: &Tree) {
        let czxid_of = |marker: &ZnodePath| Some(tree.get(marker)?.stat().czxid);

        self.markers.retain(|(removal, zxid)| {
            let is_its_deletion = |deletion: &&Deletion| {
                deletion.znode.czxid == removal.removed
                    && match &deletion.transaction {
                        Transaction::Known(own) => own == zxid,
                        Transaction::Between(first, last) => {
                            [czxid_of(first), czxid_of(last)] == [Some(*zxid); 2]
                        }
                    }
            };

            let mut is_proved = false;
            for deletion in self.deletions.iter().filter(is_its_deletion) {
                is_proved = true;
                if let Some(sender) = &self.sender {
                    sender
                        .try_send((deletion.znode.clone(), removal.action))
                        .ok();
                }
            }
            !is_proved
        });
    }
}

/// Returns the zxid that changed the children of a znode's parent, if they changed exactly once
/// between the two trees.
fn only_change_beside(path: &ZnodePath, before: &Tree, after: &Tree) -> Option<Zxid> {
    let directory = path.parent()?;
    let (earlier, later) = (
        &before.get(&directory)?.stat(),
        &after.get(&directory)?.stat(),
    );
    (later.cversion.wrapping_sub(earlier.cversion) == 1).then_some(later.pzxid)
}
