//! Plans to add an item to a queue. The item gets the same name format and framing as those from
//! the recipe's own producers.

use zooscope_protocol::action::refusal::ItemRefusal;
use zooscope_protocol::action::{CreateMode, Effect, Guard, Put, Warning};
use zooscope_protocol::fact::FactPath;
use zooscope_protocol::{Bytes, Item, QueueKind, Refusal, Step};

use super::draft::Draft;
use super::item_name;
use super::items::check_allowed;
use crate::recognize::members::MemberKind;
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) fn put(state: &ClusterState, put: &Put) -> Result<Draft, Refusal> {
    let Some(queue) = state.queue(&put.queue) else {
        let path = FactPath::from(&put.queue);
        return Err(ItemRefusal::NotQueue { path }.into());
    };

    check_allowed(state, &put.queue, queue)?;
    if put.data.0.len() > Put::MAX_DATA {
        return Err(ItemRefusal::NewItemTooLarge.into());
    }

    match &put.id {
        Some(id) if id.is_empty() || id.len() > Put::MAX_ID || id.chars().any(char::is_control) => {
            return Err(ItemRefusal::BadItemId.into());
        }
        None if queue.kind == QueueKind::Id => {
            return Err(ItemRefusal::ItemIdMissing.into());
        }
        _ => {}
    }

    let prefix = item_name::new_item_prefix(queue, put, state.at)?;
    let prefix = queue
        .items
        .child(&prefix)
        .map_err(|_| ItemRefusal::BadItemName)?;

    let framed = queue.item_kind == MemberKind::CuratorItem;
    let data = if framed {
        add_frame(&put.data.0)
    } else {
        put.data.0.clone()
    };
    let size = saturating_u32(data.len());

    Ok(Draft {
        steps: vec![Step::Create {
            prefix,
            data: Bytes(data),
            acl_of: queue.items.clone(),
            mode: CreateMode::Sequential,
        }],
        guards: vec![Guard::SameQueue {
            queue: FactPath::from(&put.queue),
        }],
        warnings: vec![Warning::ItemConsumed { restored: false }],
        effects: vec![
            Effect::ItemAdded { size, framed },
            Effect::AclOfDirectory {
                directory: FactPath::from(&queue.items),
            },
        ],
        ..Draft::for_queue(&put.queue)
    })
}

/// Frames the data of one item as Curator's `ItemSerializer` (5.7) does: the format's version, the
/// byte 1 for an item, the length, the data, and the byte 2 for the end.
fn add_frame(data: &[u8]) -> Vec<u8> {
    let length = saturating_u32(data.len());
    [
        &Item::CURATOR_FRAME[..],
        &[1],
        &length.to_be_bytes(),
        data,
        &[2],
    ]
    .concat()
}
