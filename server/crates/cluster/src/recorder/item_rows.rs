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
use zooscope_model::{Departure, ItemStep, PastClaim, Record, StepKind};
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::item_history::{ItemAction, ItemClaim, LeftItem};
use zooscope_protocol::history::{RecordingGap, TimeBounds};
use zooscope_protocol::{PathPattern, SessionId, Stat, Timestamp, ZnodePath, Zxid};

use super::removals::Removals;
use super::row::Row;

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

/// Returns the row for a step, if it is one that is recorded. The items of known applications are
/// not.
pub(super) fn step_row(step: &ItemStep, removals: &Removals, masks: &[PathPattern]) -> Option<Row> {
    match &step.kind {
        _ if step.is_of_application => None,
        StepKind::Left(item) => Some(item_row(step, item, removals, masks)),
        StepKind::Unread { count, .. } => Some(Row {
            missed: *count,
            ..queue_row(&step.queue, step.at)
        }),
        StepKind::Arrived | StepKind::Taken { .. } | StepKind::Returned { .. } => None,
    }
}

/// Converts an item that has left its queue into a row, without the names that come from masked
/// znodes.
fn item_row(step: &ItemStep, item: &Departure, removals: &Removals, masks: &[PathPattern]) -> Row {
    // Only the console that has acted knows the user.
    let marked = item.removed_by.map(|kind| ItemAction { kind, user: None });
    let removed_by =
        StoredAction::of(removals, &item.path, item.czxid).or_else(|| StoredAction::new(&marked?));
    let stored = |claim| StoredClaim::new(claim, (item.added, step.at), removals, masks);
    let claims = Vec::from_iter(item.claims.iter().map(stored));

    let summary = ItemSummary {
        wait_ms: item.wait_ms,
        chain: item.chain,
        other_returns: item.other_returns,
        removed_by,
    };
    // Serialising these types cannot fail.
    let data = postcard::to_vec(&(summary, claims)).unwrap_or_default();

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
        is_observed: step.is_observed,
        ..queue_row(&step.queue, step.at)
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
        (added, left): (Timestamp, Timestamp),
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
            taken_after_ms: added.millis_until(consumer.created),
            returned: claim.ended.or(returned_by.is_some().then_some(left)),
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
        Self::new(removals.action(znode, czxid)?)
    }

    fn new(action: &ItemAction) -> Option<Self> {
        serde_json::to_string(action).ok().map(Self)
    }

    pub(super) fn parse(self) -> Option<ItemAction> {
        serde_json::from_str(&self.0).ok()
    }
}
