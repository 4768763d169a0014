//! Converts between an item that has left its queue and its row in the recording.
//!
//! Instead of the item's data, the row holds an [`ItemSummary`] followed by the item's claims,
//! encoded with postcard. Changing these types requires a migration step in the schema of the
//! files.
//!
//! A *claim* is the znode with which a consumer takes an item. If the claim ends while the item
//! stays in the queue, the item was *returned*.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use zooscope_model::{Departure, PastClaim, Record};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::item_history::{ItemAction, ItemClaim, LeftItem};
use zooscope_protocol::history::{RecordingGap, TimeBounds};
use zooscope_protocol::{PathPattern, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::block::Row;
use super::removals::Removals;

/// The mirror may show the end of a claim this long before that of its item, although one
/// transaction has deleted both.
const MAX_CLAIM_LEAD_MS: u64 = 250;

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct ItemSummary {
    pub(super) wait_ms: u64,
    /// An id that all znodes of one item share, if the item came back under new names.
    pub(super) chain: Option<u64>,
    /// The number of returns that the stored claims do not show.
    other_returns: u32,
    pub(super) removed_by: Option<StoredAction>,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StoredClaim {
    session: Option<SessionId>,
    name: Option<String>,
    /// The other znodes from which the consumer's name was derived.
    name_sources: Vec<ZnodePath>,
    path: ZnodePath,
    /// The time from the creation of the item until this claim.
    taken_after_ms: u64,
    returned: Option<Timestamp>,
    returned_by: Option<StoredAction>,
}

/// An [`ItemAction`] as JSON. Postcard would store the index of the action's kind, and that index
/// changes between versions.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct StoredAction(String);

/// Converts an item that has left its queue into a row, without the names that come from masked
/// znodes.
pub(super) fn item_row(item: &Departure, removals: &Removals, masks: &[PathPattern]) -> Row {
    let removed_by = StoredAction::of(removals, &item.path, item.czxid);
    let stored = |claim: &PastClaim| StoredClaim::new(claim, item, removals, masks);
    let mut claims = Vec::from_iter(item.claims.iter().map(stored));

    // If the last claim ended just before the item left, and no console action was involved, the
    // consumer has finished the item. That end is not stored as a return.
    if let Some(last) = claims.last_mut()
        && last.returned_by.is_none()
        && removed_by.is_none()
    {
        last.returned
            .take_if(|at| at.millis_until(item.left) <= MAX_CLAIM_LEAD_MS);
    }

    let summary = ItemSummary {
        wait_ms: item.wait_ms,
        chain: item.chain,
        other_returns: item.other_returns,
        removed_by,
    };
    // Serialising these types cannot fail.
    let data = postcard::to_stdvec(&(summary, claims)).unwrap_or_default();

    Row {
        path: item.path.clone(),
        record: Record {
            stat: Stat {
                ctime: item.added,
                mtime: item.added,
                ..Stat::default()
            },
            data: data.into(),
            ..Record::default()
        },
        is_observed: item.is_observed,
        ..queue_row(&item.queue, item.left)
    }
}

/// Creates a row that counts the items that came and went before the mirror could read them.
pub(super) fn missed_row(queue: &ZnodePath, at: Timestamp, missed: u32) -> Row {
    Row {
        missed,
        ..queue_row(queue, at)
    }
}

fn queue_row(queue: &ZnodePath, at: Timestamp) -> Row {
    Row {
        path: queue.clone(),
        lock: Some(queue.clone()),
        is_item: true,
        since: at,
        until: Some(at),
        ..Row::default()
    }
}

impl ItemSummary {
    /// Decodes the summary of an item's row. Returns `None` for a row that only counts missed
    /// items.
    pub(super) fn of(row: &Row) -> Option<Self> {
        let (summary, _) = postcard::take_from_bytes(&row.record.data).ok()?;
        Some(summary)
    }
}

/// Decodes an item from its row, without hidden claims and masked names. Returns `None` for a row
/// that only counts missed items.
pub(super) fn left_item(
    row: &Row,
    addresses: &BTreeMap<SessionId, String>,
    reader: &dyn Reader,
    gaps: &[RecordingGap],
) -> Option<LeftItem> {
    let (summary, mut claims): (ItemSummary, Vec<StoredClaim>) =
        postcard::from_bytes(&row.record.data).ok()?;
    let added = row.record.stat.ctime;

    let has_hidden = claims.iter().any(|claim| !reader.can_see(&claim.path));
    claims.retain(|claim| reader.can_see(&claim.path));
    let returns: u32 = claims
        .iter()
        .map(|claim| u32::from(claim.returned.is_some()))
        .sum();
    let other_returns = if has_hidden { 0 } else { summary.other_returns };

    let describe = |claim: StoredClaim| {
        let shows_name = claim.sources().all(|source| reader.can_see_data(source));
        let address = claim.session.and_then(|session| addresses.get(&session));
        ItemClaim {
            session: claim.session,
            consumer: claim
                .name
                .filter(|_| shows_name)
                .or_else(|| address.cloned()),
            taken: Timestamp(added.0.saturating_add_unsigned(claim.taken_after_ms)),
            returned: claim.returned,
            returned_between: claim
                .returned
                .and_then(|at| TimeBounds::of_change(at, gaps)),
            returned_by: claim.returned_by.and_then(StoredAction::parse),
        }
    };

    Some(LeftItem {
        name: row.path.name().to_owned(),
        added,
        left: row.since,
        observed: row.is_observed,
        left_between: TimeBounds::of_change(row.since, gaps),
        wait_ms: summary.wait_ms,
        claims: claims.into_iter().map(describe).collect(),
        returns: returns.saturating_add(other_returns),
        chain: summary.chain,
        removed_by: summary.removed_by.and_then(StoredAction::parse),
    })
}

impl StoredClaim {
    fn new(
        claim: &PastClaim,
        item: &Departure,
        removals: &Removals,
        masks: &[PathPattern],
    ) -> Self {
        let consumer = &claim.consumer;
        let returned_by = StoredAction::of(removals, &consumer.path, consumer.czxid);
        let mut stored = Self {
            session: consumer.session,
            name: consumer.identity.clone(),
            name_sources: consumer.name_sources.paths().to_vec(),
            path: consumer.path.clone(),
            taken_after_ms: item.added.millis_until(consumer.created),
            returned: claim.ended.or(returned_by.is_some().then_some(item.left)),
            returned_by,
        };

        let is_masked = stored
            .sources()
            .any(|source| masks.iter().any(|mask| mask.covers(source)));
        stored.name.take_if(|_| is_masked);
        stored
    }

    fn sources(&self) -> impl Iterator<Item = &ZnodePath> {
        self.name_sources.iter().chain([&self.path])
    }
}

impl StoredAction {
    fn of(removals: &Removals, znode: &ZnodePath, czxid: Zxid) -> Option<Self> {
        serde_json::to_string(removals.action(znode, czxid)?)
            .ok()
            .map(Self)
    }

    pub(super) fn parse(self) -> Option<ItemAction> {
        serde_json::from_str(&self.0).ok()
    }
}
