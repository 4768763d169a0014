//! Describes the transaction of a plan for its commit marker.

use zooscope_protocol::action::ActionKind;
use zooscope_protocol::{Plan, Step};

use crate::marker::CommitMarker;
use crate::state::ClusterState;

/// Returns the marker for a plan. `state` shows which directories are queues.
pub fn marker_of_plan(action: ActionKind, plan: &Plan, state: &ClusterState) -> CommitMarker {
    let deleted = plan.work.deleted_znodes();
    let mut marker = CommitMarker::new(action, deleted.map(|znode| (&znode.path, znode.czxid)));

    let directories = plan.work.steps.iter().filter_map(|step| match step {
        Step::Move { prefix, .. } | Step::Create { prefix, .. } => prefix.parent(),
        Step::Rename { path, .. } | Step::Recreate { path, .. } => path.parent(),
        _ => None,
    });
    for path in directories.filter(|path| state.queue_of_items(path).is_some()) {
        if let Some(directory) = state.tree.get(&path) {
            let count = marker.added.entry(directory.stat().czxid).or_default();
            *count = count.saturating_add(1);
        }
    }
    marker
}
