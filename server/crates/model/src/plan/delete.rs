//! Deleting an item, a dead letter, or any other znode without children.

use zooscope_protocol::action::Effect;
use zooscope_protocol::{Refusal, RefusalCode, Step, Target};

use super::checks::expected_znode;
use super::dead_letter::origin_znode;
use super::draft::Draft;
use super::items::{QueuedItem, TakenPolicy};
use super::subtree;
use crate::state::ClusterState;

pub(super) fn delete(
    state: &ClusterState,
    target: &Target,
    taken: TakenPolicy,
) -> Result<Draft, Refusal> {
    let item = match QueuedItem::of(state, target) {
        // The znode is not an item, or the console does not act on its queue. Treat it as an
        // ordinary znode.
        Err(Refusal {
            code: RefusalCode::NotItem | RefusalCode::NotAllowed,
            ..
        }) => {
            return subtree::delete(state, target);
        }
        item => item?,
    };

    if !item.is_dead_letter() {
        item.check_movable()?;
        item.check_not_taken(taken)?;
    }

    let mut draft = item.draft(target)?;
    // Only dead letters can have a child.
    if item.znode.child_count() > 0 {
        let (path, origin) = origin_znode(&item)?;
        draft.identities.push(expected_znode(&path, origin));
        draft.steps.push(Step::Delete {
            path,
            version: origin.stat().version,
        });
    }

    draft.steps.push(Step::Delete {
        path: target.path.clone(),
        version: target.version,
    });
    draft.effects = vec![Effect::ItemDeleted];
    Ok(draft)
}
