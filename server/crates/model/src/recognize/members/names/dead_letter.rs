//! Classifies dead letters. The name of a letter says nothing about its item's place in the queue,
//! so its position comes from the former name in its child `origin`.

use std::borrow::Cow;

use serde::Deserialize;
use zooscope_protocol::{DeadLetterOrigin, LockMode, Timestamp};

use super::{
    DEAD_LETTER_PREFIX, NamedZnode, is_hex, parse_curator_item, parse_digits, parse_kazoo_entry,
};
use crate::recognize::members::{ClassifiedChild, ItemNameShape, MemberKind, sequence};

/// The fields of a [`DeadLetterOrigin`] that decide the order.
#[derive(Deserialize)]
struct FormerItem<'a> {
    #[serde(borrow)]
    origin: Cow<'a, str>,
    created: Timestamp,
}

impl NamedZnode<'_> {
    /// A letter without a readable origin is sorted by the czxid of its item.
    pub(super) fn dead_letter(&self) -> Option<ClassifiedChild> {
        let (hash, czxid) = self
            .name
            .strip_prefix(DEAD_LETTER_PREFIX)?
            .split_once('-')?;
        let is_valid =
            hash.len() == 8 && is_hex(hash) && czxid.len() == 19 && self.session.is_none();
        if !is_valid {
            return None;
        }

        let czxid = parse_digits(czxid)?;
        let origin = self.znode.child(DeadLetterOrigin::ZNODE_NAME);
        let (primary, number) = origin
            .and_then(|origin| former_position(origin.data(), czxid))
            .unwrap_or((czxid, 0));
        Some(self.member(MemberKind::DeadLetter, LockMode::Exclusive, primary, number))
    }
}

/// Returns the sort key and the sequence number that an item had in its queue.
fn former_position(origin: &[u8], czxid: i64) -> Option<(i64, i32)> {
    let item: FormerItem<'_> = serde_json::from_slice(origin).ok()?;
    let (_, name) = item.origin.rsplit_once('/')?;

    if let Some(position) = parse_kazoo_entry(name) {
        return Some(position);
    }

    let curator_name = name.strip_prefix("queue-");
    match curator_name.and_then(|rest| parse_curator_item(rest, item.created)) {
        Some((ItemNameShape::Priority | ItemNameShape::Delay, key, number)) => Some((key, number)),
        // The consumers of an id queue ignore the id, even if it is a hexadecimal number.
        Some((_, _, number)) => Some((0, number)),
        None => {
            let (prefix, number) = sequence::split(name)?;
            // The directory of a `SimpleDistributedQueue` is a container, so its numbers start
            // again whenever it has been empty.
            Some((if prefix == "qn-" { czxid } else { 0 }, number))
        }
    }
}
