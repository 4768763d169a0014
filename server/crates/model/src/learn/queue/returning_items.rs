//! Detects returning (poison) items: a consumer takes one, fails, and puts it back.
//!
//! If a consumer returns an item by deleting its claim, the item's znode stays. Other consumers
//! delete the item and create a new one, which is recognised by its data, unless two items had the
//! same data at the same time, or the queue's claims show that the consumer had finished.

mod attempts;
mod claims;

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, BuildHasherDefault, DefaultHasher};
use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::finding::items::MAX_RETURNING_ITEMS;
use zooscope_protocol::{Timestamp, Zxid};

pub(crate) use self::attempts::Attempts;
use self::claims::ClaimedChange;
use super::events::ItemEvent;
use crate::learn::Change;
use crate::recognize::members::MemberKind;
use crate::recognize::queue_items::{ItemFacts, item_data};
use crate::recognize::recipes::DetectedQueue;
use crate::tree::thresholds::RETURN_WINDOW_MS;
use crate::tree::{Name, Tree};

/// The items of one queue that came back, and the data of those that left recently. A clone costs a
/// few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ReturningItems {
    returned: OrdMap<ItemKey, Arc<ReturningItem>>,
    /// The data that recently left the queue, keyed by its hash. Each entry has the time of the
    /// deletion and the deleted znode.
    departures: OrdMap<u64, (Timestamp, ZnodeId)>,
    /// The entries of `departures`, the oldest first.
    departure_order: imbl::Vector<(Timestamp, u64)>,
    /// The hashes of the data that different items have had, the newest first.
    shared_data: Arc<[u64]>,
    /// The times at which the last two items became poison items, the latest first.
    poisoned_at: [Option<Timestamp>; 2],
    pub(crate) attempts: Attempts,
}

/// How a returning item is recognised.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum ItemKey {
    Znode(ZnodeId),
    /// The item is recognised by the hash of its data.
    Data(u64),
}

/// Identifies a znode among its siblings, also among deleted ones.
#[derive(Debug, Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct ZnodeId {
    pub(crate) czxid: Zxid,
    pub(crate) name: Name,
}

#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ReturningItem {
    /// The item's current znode, or its last one while the item is away.
    pub(crate) znode: ZnodeId,
    pub(crate) away_since: Option<Timestamp>,
    /// The item's data, if the item is recognised by its data.
    pub(crate) data: Option<Arc<[u8]>>,
    /// Whether the item's claims were in the same directory as the item. The queue shows this only
    /// while a claim exists.
    pub(crate) has_claims_beside: bool,
    /// Whether the item's data came back before the claim on its previous znode had ended.
    pub(crate) is_under_claim: bool,
    /// The most recent znodes that the item has had.
    znodes: VecDeque<ZnodeId>,
    /// An id that stays the same across all znodes of the item: the [number](ZnodeId::number) of
    /// its first znode. It is set only if the item is recognised by its data.
    pub(crate) chain: Option<u64>,
    /// How often the item has come back. `last` is the time of its latest return.
    pub(crate) times: u32,
    /// How often the item came back under its claim, or within [`QUICK_RETURN_MS`].
    quick_returns: u32,
    /// The time at which the item first came back.
    pub(crate) since: Timestamp,
    last: Timestamp,
}

/// An item that comes back within this time was probably requeued. After a longer time, a producer
/// may be repeating the same data.
const QUICK_RETURN_MS: u64 = 250;
/// The minimum length of data that can identify an item.
const MIN_DATA_BYTES: usize = 3;
/// The maximum number of departures that are remembered for each queue.
const MAX_DEPARTURES: usize = 1_000;
const MAX_SHARED_DATA: usize = 16;
const MAX_ZNODES_PER_ITEM: usize = 250;

impl ReturningItems {
    /// Finds the items that have come back in one change, and marks each arrival that is certain
    /// to be such an item.
    ///
    /// The events of deleted items come first, so an item that was deleted and created again in the
    /// same change is recognised by its data.
    pub(super) fn update(
        &mut self,
        queue: &DetectedQueue,
        events: &mut [ItemEvent],
        is_work: impl Fn(&ItemEvent) -> bool,
        change: &Change<'_>,
    ) {
        let Change {
            old_tree: before,
            tree: after,
            at,
            ..
        } = *change;
        let claimed = queue.claims.as_ref().map(|claims| ClaimedChange {
            queue,
            claims,
            before,
            after,
        });

        for event in events.iter_mut().filter(|event| is_work(event)) {
            let returned = match event {
                ItemEvent::Left { item, .. } => {
                    let data = whole_data(before, item);
                    self.item_deleted(queue.item_kind, &ZnodeId::of(item), data, at);
                    None
                }
                ItemEvent::Arrived { item, replaces } => {
                    let (id, data) = (ZnodeId::of(item), whole_data(after, item));
                    *replaces = self.item_created(queue.item_kind, id, data, claimed.as_ref(), at);
                    replaces
                        .and_then(|_| hash(queue.item_kind, data))
                        .map(ItemKey::Data)
                }
                ItemEvent::Returned { item, .. } => {
                    let key = ItemKey::Znode(ZnodeId::of(item));
                    self.item_returned(key.clone(), ZnodeId::of(item), None, at, true);
                    if let Some(item) = self.returned.get_mut(&key) {
                        Arc::make_mut(item).has_claims_beside = queue.has_claims_beside_items();
                    }
                    Some(key)
                }
                ItemEvent::Claimed { .. } | ItemEvent::Unread { .. } => None,
            };

            let item = returned.and_then(|key| self.returned.get(&key));
            if item.is_some_and(|item| item.times == change.thresholds.returns) {
                self.poisoned_at = [Some(at), self.poisoned_at[0]];
            }
        }

        self.attempts
            .update(events, change.is_complete && queue.shows_attempts());
    }

    /// Whether one item after another becomes a poison item. There may be none at the moment,
    /// because each succeeds or is given up in the end.
    pub(crate) fn keeps_failing(&self, now: Timestamp) -> bool {
        const MAX_INTERVAL_MS: u64 = 150_000;

        let [Some(latest), Some(earlier)] = self.poisoned_at else {
            return false;
        };
        earlier.millis_until(latest).max(latest.millis_until(now)) <= MAX_INTERVAL_MS
    }

    pub(super) fn has_old(&self, now: Timestamp) -> bool {
        self.departure_order
            .front()
            .is_some_and(|(at, _)| is_old(*at, now))
            || self.returned.values().any(|item| is_old(item.last, now))
    }

    pub(super) fn forget_old(&mut self, now: Timestamp) {
        while self
            .departure_order
            .front()
            .is_some_and(|(at, _)| is_old(*at, now))
        {
            self.forget_first();
        }

        let returned = self
            .returned
            .iter()
            .filter(|(_, item)| !is_old(item.last, now));
        self.returned = returned
            .map(|(key, item)| (key.clone(), item.clone()))
            .collect();
    }

    /// Forgets the item whose last znode has this czxid.
    pub(super) fn forget(&mut self, czxid: Zxid) {
        let item = self
            .returned
            .iter()
            .find(|(_, item)| item.znode.czxid == czxid);
        if let Some(key) = item.map(|(key, _)| key.clone()) {
            self.returned.remove(&key);
            self.poisoned_at = [None; 2];
        }
    }

    /// Forgets the item that has this znode, which an action has created or deleted.
    pub(super) fn forget_znode(&mut self, znode: &ZnodeId) {
        let item = self.returned.iter().find(|(_, item)| item.znode == *znode);
        if let Some(key) = item.map(|(key, _)| key.clone()) {
            self.returned.remove(&key);
            self.poisoned_at = [None; 2];
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.returned.is_empty() && self.departures.is_empty()
    }

    pub(super) fn has_returns(&self) -> bool {
        !self.returned.is_empty()
    }

    /// The items that came back at least `times` times, and still do.
    pub(crate) fn returning(
        &self,
        times: u32,
        now: Timestamp,
    ) -> impl Iterator<Item = &ReturningItem> {
        self.returned
            .values()
            .map(Arc::as_ref)
            .filter(move |item| item.is_returning(times, now))
    }

    /// The returning item that has or had this znode.
    pub(crate) fn find(
        &self,
        znode: &ZnodeId,
        times: u32,
        now: Timestamp,
    ) -> Option<&ReturningItem> {
        self.returning(times, now)
            .find(|item| item.znode == *znode || item.znodes.contains(znode))
    }

    /// Returns the items that came back as new znodes, if they usually did so at once or have done
    /// so at least `times` times.
    pub(crate) fn chains(&self, times: u32) -> impl Iterator<Item = &ReturningItem> {
        let items = self.returned.values().map(Arc::as_ref);
        items.filter(move |item| item.chain.is_some() && (item.is_quick() || item.times >= times))
    }

    fn item_deleted(&mut self, kind: MemberKind, id: &ZnodeId, data: &[u8], at: Timestamp) {
        self.returned.remove(&ItemKey::Znode(id.clone()));
        let Some(hash) = hash(kind, data) else { return };

        let key = ItemKey::Data(hash);
        if let Some(item) = self.returned.get_mut(&key) {
            if item.znode == *id && item.away_since.is_none() {
                Arc::make_mut(item).away_since = Some(at);
                return;
            }
            // Two znodes had this data at the same time, so they are different items.
            self.returned.remove(&key);
            self.note_shared(hash);
        }

        if self.departures.insert(hash, (at, id.clone())).is_some() {
            self.note_shared(hash);
        }
        self.departure_order.push_back((at, hash));
        if self.departure_order.len() > MAX_DEPARTURES {
            self.forget_first();
        }
    }

    fn note_shared(&mut self, hash: u64) {
        if !self.shared_data.contains(&hash) {
            let earlier = self.shared_data.iter().copied().take(MAX_SHARED_DATA - 1);
            self.shared_data = [hash].into_iter().chain(earlier).collect();
        }
    }

    /// Returns the czxid of the znode that the new one replaces, if the claims support that and no
    /// other item has had the same data.
    fn item_created(
        &mut self,
        kind: MemberKind,
        id: ZnodeId,
        data: &[u8],
        claimed: Option<&ClaimedChange<'_>>,
        at: Timestamp,
    ) -> Option<Zxid> {
        let hash = hash(kind, data)?;

        let key = ItemKey::Data(hash);
        let departure = match self.returned.get(&key) {
            Some(item) if item.data.as_deref() != Some(data) => None,
            Some(item) => item.away_since.map(|away| (away, item.znode.clone())),
            None => self.departures.remove(&hash),
        };
        let Some((away, old)) =
            departure.filter(|(_, old)| claimed.is_none_or(|change| change.may_requeue(old, &id)))
        else {
            self.returned.remove(&key);
            return None;
        };

        let is_quick = claimed.is_some() || away.millis_until(at) <= QUICK_RETURN_MS;
        self.item_returned(key.clone(), id, Some(data.into()), at, is_quick);
        if let Some(item) = self.returned.get_mut(&key).map(Arc::make_mut) {
            item.chain.get_or_insert(old.number());
            item.is_under_claim = claimed.is_some();
        }
        (claimed.is_some() && !self.shared_data.contains(&hash)).then_some(old.czxid)
    }

    fn item_returned(
        &mut self,
        key: ItemKey,
        znode: ZnodeId,
        data: Option<Arc<[u8]>>,
        at: Timestamp,
        is_quick: bool,
    ) {
        let mut item = match self.returned.get(&key) {
            Some(item) => ReturningItem::clone(item),
            None if self.returned.len() >= MAX_RETURNING_ITEMS => return,
            None => ReturningItem {
                data,
                since: at,
                ..ReturningItem::default()
            },
        };
        item.times = item.times.saturating_add(1);
        item.quick_returns = item.quick_returns.saturating_add(u32::from(is_quick));
        item.znode = znode.clone();
        item.away_since = None;
        item.last = at;

        if item.data.is_some() {
            item.znodes.push_back(znode);
            if item.znodes.len() > MAX_ZNODES_PER_ITEM {
                item.znodes.pop_front();
            }
        }
        self.returned.insert(key, Arc::new(item));
    }

    fn forget_first(&mut self) {
        let Some((at, hash)) = self.departure_order.pop_front() else {
            return;
        };
        if self
            .departures
            .get(&hash)
            .is_some_and(|(left, _)| *left == at)
        {
            self.departures.remove(&hash);
        }
    }
}

impl ZnodeId {
    pub(crate) fn of(item: &ItemFacts) -> Self {
        Self {
            czxid: item.czxid,
            name: item.path.name().into(),
        }
    }

    /// Returns a hash of the id that is small enough for a JavaScript number.
    pub(crate) fn number(&self) -> u64 {
        let hasher = BuildHasherDefault::<DefaultHasher>::new();
        hasher.hash_one((self.czxid, &*self.name)) >> 16
    }
}

impl ReturningItem {
    /// Whether the item usually came back right after it had left. If not, a producer may be
    /// repeating the same data.
    pub(crate) fn is_quick(&self) -> bool {
        self.quick_returns * 2 > self.times
    }

    /// Whether consumers still claim and return the item's znode, at about the same pace as before.
    pub(crate) fn is_still_claimed(&self, now: Timestamp) -> bool {
        self.data.is_none() && self.last.millis_until(now) <= self.max_absence_ms()
    }

    /// Returns the longest time for which the item is expected back. An item that stays away much
    /// longer than usual was processed or moved.
    fn max_absence_ms(&self) -> u64 {
        let period = self.since.millis_until(self.last);
        (period / u64::from(self.times.max(1)) * 3 + 5_000).min(RETURN_WINDOW_MS)
    }

    /// Whether the item has come back at least `times` times, on average that often per
    /// `RETURN_WINDOW_MS`, and is still coming back.
    fn is_returning(&self, times: u32, now: Timestamp) -> bool {
        let period = self.since.millis_until(self.last);
        let is_frequent = u64::from(self.times) * RETURN_WINDOW_MS >= u64::from(times) * period;
        let is_recent = self
            .away_since
            .is_none_or(|away| away.millis_until(now) <= self.max_absence_ms());
        self.times >= times
            && is_frequent
            && is_recent
            && self.last.millis_until(now) <= RETURN_WINDOW_MS
    }
}

fn is_old(at: Timestamp, now: Timestamp) -> bool {
    at.millis_until(now) > RETURN_WINDOW_MS
}

/// Returns the data of an item, or nothing if the mirror has truncated it. Different items may then
/// look the same.
fn whole_data<'a>(tree: &'a Tree, item: &ItemFacts) -> &'a [u8] {
    let znode = tree.get(&item.path).filter(|znode| znode.has_whole_data());
    znode.map_or(&[], |znode| znode.data())
}

/// Hashes the data of an item. Returns `None` if the data is too short to identify an item.
fn hash(kind: MemberKind, data: &[u8]) -> Option<u64> {
    let hasher = BuildHasherDefault::<DefaultHasher>::new();
    (item_data(kind, data).len() >= MIN_DATA_BYTES).then(|| hasher.hash_one(data))
}
