//! Warns about queue items whose znode contains several messages.

use std::cmp::Reverse;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::{ItemMessages, Warning};

use super::items::queue_with_items;
use crate::recognize::queue_items::message_count;
use crate::saturating_u32;
use crate::state::ClusterState;

const MAX_NAMED: usize = 5;

/// Returns one warning that covers all znodes that a plan changes. `None` if none of them is an
/// item with several messages.
pub fn messages_warning<'a>(
    state: &ClusterState,
    paths: impl Iterator<Item = &'a ZnodePath>,
) -> Option<Warning> {
    let counted = paths.filter_map(|path| {
        let messages = message_count(state.tree.get(path)?)?;
        queue_with_items(state, &path.parent()?).map(|_| (path, messages))
    });
    let mut items: Vec<_> = counted.collect();
    items.sort_by_key(|(_, messages)| Reverse(messages.count));

    let named = items
        .iter()
        .take(MAX_NAMED)
        .map(|&(path, messages)| ItemMessages {
            item: path.into(),
            messages: Some(messages),
        });
    (!items.is_empty()).then(|| Warning::SeveralMessages {
        named: named.collect(),
        more: saturating_u32(items.len().saturating_sub(MAX_NAMED)),
    })
}
