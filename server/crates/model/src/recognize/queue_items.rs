//! The items of a queue in the order in which consumers take them.

use std::borrow::Cow;
use std::ops::Bound::{Excluded, Unbounded};
use std::ops::Range;

use zooscope_protocol::tree::queue::MessageCount;
use zooscope_protocol::{
    Bytes, DeadLetterOrigin, Item, QueueKind, SessionId, Stat, Timestamp, ZnodePath, Zxid,
};

use crate::recognize::members::{
    CLAIM_SUFFIXES, ClassifiedChild, ItemNameShape, MemberIndex, MemberIndexes, MemberKind,
    Members, Position, request_priority,
};
use crate::recognize::recipes::{DetectedQueue, TakenItems, item_lock_holder};
use crate::tree::{Name, Tree, Znode};

pub(crate) struct QueueItems<'a> {
    queue: &'a DetectedQueue,
    directory: &'a Znode,
    member_index: &'a MemberIndex,
    members: &'a Members,
    claims: Option<&'a Znode>,
    /// The same directory as the caller may see it, without hidden znodes and masked data.
    visible_directory: &'a Znode,
}

/// The properties of an item that its events carry.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct ItemFacts {
    pub(crate) path: ZnodePath,
    pub(crate) czxid: Zxid,
    pub(crate) added: Timestamp,
    /// The time from which consumers may take the item.
    pub(crate) due: Timestamp,
    pub(crate) priority: Option<i64>,
}

impl<'a> QueueItems<'a> {
    /// Returns the items of a queue, or `None` if the queue is empty.
    pub(crate) fn of(
        tree: &'a Tree,
        indexes: &'a MemberIndexes,
        queue: &'a DetectedQueue,
    ) -> Option<Self> {
        let member_index: &MemberIndex = indexes.get(&queue.items)?;
        let members = member_index.members(queue.item_kind)?;
        let claims = queue.claims.as_ref().and_then(|path| tree.get(path));
        let directory = tree.get(&queue.items)?;
        let visible_directory = directory;

        Some(Self {
            queue,
            directory,
            member_index,
            members,
            claims,
            visible_directory,
        })
    }

    /// Omits items that a restricted tree does not contain.
    pub(crate) fn visible_in(self, tree: &'a Tree) -> Option<Self> {
        Some(Self {
            visible_directory: tree.get(&self.queue.items)?,
            ..self
        })
    }

    pub(crate) fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns up to `limit` visible items in queue order, after skipping the first `start`.
    pub(crate) fn window(&self, start: usize, limit: usize) -> Vec<Item> {
        self.visible_items(self.names(), start, limit)
    }

    pub(crate) fn names(&self) -> Box<dyn Iterator<Item = &'a Name> + 'a> {
        if self.is_by_number() {
            self.members.in_creation_order()
        } else {
            Box::new(self.members.ordered.iter().map(|position| &position.name))
        }
    }

    /// Returns the name of the first item without a claim, even if that item is hidden. Returns
    /// `None` if all scanned items are taken.
    pub(crate) fn first_untaken(&self) -> Option<&'a str> {
        let mut names = self.names().take(TakenItems::MAX_SCANNED);
        let name = names.find(|name| self.claim(name).is_none())?;
        Some(name)
    }

    /// Counts the items, other than `own`, that consumers would take before a new item with this
    /// priority. Returns `None` if there are too many to count.
    pub(crate) fn count_up_to_priority(&self, priority: i32, own: &str) -> Option<usize> {
        const MAX_SCANNED: usize = 10_000;

        // The cast drops the upper digits, in which Curator repeats the sign of the priority.
        let is_ahead = |position: &&Position| position.primary as i32 <= priority;
        let ordered = &self.members.ordered;
        // If even the last item is ahead, all of them are, and no scan is needed.
        if ordered.iter().next_back().filter(is_ahead).is_some() {
            return Some(self.len().saturating_sub(1));
        }

        let ahead = ordered.iter().take(MAX_SCANNED + 1).take_while(is_ahead);
        let count = ahead.filter(|position| &*position.name != own).count();
        (count < MAX_SCANNED).then_some(count)
    }

    /// Counts the items of a delay queue that are due. It counts from both ends, so it is linear in
    /// the smaller of the two parts.
    pub(crate) fn due_count(&self, at: Timestamp) -> usize {
        let ordered = &self.members.ordered;
        for (count, (early, late)) in ordered.iter().zip(ordered.iter().rev()).enumerate() {
            if early.primary > at.0 {
                return count;
            }
            if late.primary <= at.0 {
                return self.len() - count;
            }
        }
        0
    }

    pub(crate) fn first(&self) -> Option<Item> {
        self.window(0, 1).pop()
    }

    /// The item that has waited longest for a consumer, and since when it is due. `None` if very
    /// many older ones are taken.
    pub(crate) fn longest_waiting(&self) -> Option<(ZnodePath, Timestamp)> {
        let mut names = match self.queue.kind {
            QueueKind::Delay => {
                Box::new(self.members.ordered.iter().map(|position| &position.name))
            }
            _ => self.members.in_creation_order(),
        }
        .take(TakenItems::MAX_SCANNED);

        let item = self.item(names.find(|name| self.claim(name).is_none())?)?;
        Some((
            item.path,
            item.created.max(item.not_before.unwrap_or_default()),
        ))
    }

    /// The items after the one with this name, which may no longer exist. Starts with the first
    /// item if the position of the name is unknown.
    pub(crate) fn after(&self, name: Option<&str>, limit: usize) -> Vec<Item> {
        let Some(position) = name.and_then(|name| self.position_of(name)) else {
            return self.window(0, limit);
        };

        if self.is_by_number() {
            self.visible_items(self.members.created_after(&position), 0, limit)
        } else {
            let positions = self.members.ordered.range((Excluded(position), Unbounded));
            self.visible_items(positions.map(|position| &position.name), 0, limit)
        }
    }

    fn visible_items<'n>(
        &self,
        names: impl Iterator<Item = &'n Name>,
        start: usize,
        limit: usize,
    ) -> Vec<Item> {
        let is_whole = std::ptr::eq(self.directory, self.visible_directory);
        let names = names.filter(|name| is_whole || self.visible_directory.child(name).is_some());

        // Stop after the last visible item instead of searching the hidden ones behind it.
        let limit = limit.min(self.visible_directory.child_count().saturating_sub(start));
        names
            .skip(start)
            .take(limit)
            .filter_map(|name| self.item(name))
            .collect()
    }

    pub(crate) fn item(&self, name: &str) -> Option<Item> {
        let (name, znode) = self.directory.named_child(name)?;
        let visible = self.visible_directory.child(name)?;
        let child = self.classify(name, znode)?;
        let stat = znode.stat();
        let taken_by = self.claim(name).and_then(|(_, session)| session);
        let declared = self.queue.recipe.declared.as_ref();
        let is_numbered = self.queue.item_kind.is_numbered()
            && declared.is_none_or(|recipe| recipe.has_number(name));
        let data = item_data(self.queue.item_kind, visible.data());

        Some(Item {
            attempts: None,
            path: self.queue.items.child(name).ok()?,
            name: name.to_string(),
            rank: self.rank(&child.position),
            sequence: is_numbered.then_some(child.position.sequence),
            priority: self.priority(&child),
            not_before: self.not_before(&child),
            size: u32::try_from(stat.data_length).unwrap_or(0),
            created: stat.ctime,
            taken_by,
            owner: None,
            location: None,
            client: None,
            preview: Bytes(data[..data.len().min(Item::PREVIEW_BYTES)].to_vec()),
            messages: message_count(visible),
            czxid: stat.czxid,
            version: stat.version,
            dead_letter_origin: self.dead_letter_origin(visible),
            age_ms: None,
        })
    }

    /// Returns the name, the stat and the visible znode of each visible item in a range of
    /// positions in the queue.
    pub(crate) fn znodes(
        &self,
        range: Range<usize>,
    ) -> impl Iterator<Item = (&'a str, Stat, &'a Znode)> + use<'a> {
        let (directory, visible_directory) = (self.directory, self.visible_directory);
        let mut names = self.names().take(range.end).skip(range.start).peekable();

        // Most queues are in the order of their names. A cursor then finds each znode without a
        // lookup.
        let first = names.peek().map_or("", |name| name);
        let mut cursor = visible_directory.children_after(first).peekable();

        names.filter_map(move |name| {
            let name: &str = name;
            while cursor.next_if(|(other, _)| *other < name).is_some() {}
            let visible = match cursor.next_if(|(other, _)| *other == name) {
                Some((_, znode)) => znode,
                None => visible_directory.child(name)?,
            };

            let znode = match std::ptr::eq(directory, visible_directory) {
                true => visible,
                false => directory.child(name)?,
            };
            Some((name, znode.stat(), visible))
        })
    }

    pub(crate) fn priority_of(&self, name: &str) -> Option<i64> {
        let (name, znode) = self.directory.named_child(name)?;
        self.priority(&self.classify(name, znode)?)
    }

    pub(crate) fn facts(&self, name: &str) -> Option<ItemFacts> {
        let (name, znode) = self.directory.named_child(name)?;
        let child = self.classify(name, znode)?;
        let stat = znode.stat();

        Some(ItemFacts {
            path: self.queue.items.child(name).ok()?,
            czxid: stat.czxid,
            added: stat.ctime,
            due: self.not_before(&child).unwrap_or_default().max(stat.ctime),
            priority: self.priority(&child),
        })
    }

    pub(crate) fn dead_letter_origin(&self, znode: &Znode) -> Option<DeadLetterOrigin> {
        let is_dead_letter = self.queue.item_kind == MemberKind::DeadLetter;
        let origin = is_dead_letter.then(|| znode.child(DeadLetterOrigin::ZNODE_NAME))??;
        serde_json::from_slice(origin.data()).ok()
    }

    /// The claim of the consumer that has taken an item, and its session.
    pub(crate) fn claim(&self, name: &str) -> Option<(ZnodePath, Option<SessionId>)> {
        if self.queue.item_kind.item_locks().is_some() {
            let (holder, stat) = item_lock_holder(self.claims?, name)?;
            let lock = self.queue.claims.as_ref()?.child(name).ok()?;
            return Some((lock.child(holder).ok()?, stat.owner()));
        }

        let claim = self.claim_name(name);
        let owner = self.claims?.child(&claim)?.stat().owner();
        Some((self.queue.claims.as_ref()?.child(&claim).ok()?, owner))
    }

    /// Returns the name that the claim of an item has or would have. A claim beside its item may
    /// have any of the [`CLAIM_SUFFIXES`], so this looks for one that exists, and otherwise assumes
    /// the first.
    fn claim_name<'n>(&self, name: &'n str) -> Cow<'n, str> {
        if !self.queue.has_claims_beside_items() {
            return self.queue.claim_names.claim_of(name);
        }

        let [usual, others @ ..] = CLAIM_SUFFIXES.map(|suffix| format!("{name}{suffix}"));
        let exists = |claim: &String| self.directory.child(claim).is_some();
        Cow::Owned(others.into_iter().find(exists).unwrap_or(usual))
    }

    /// The first taken items: the item, its claim, and the stat of the claim.
    pub(crate) fn taken_items(
        &self,
        limit: usize,
    ) -> impl Iterator<Item = (ZnodePath, ZnodePath, Stat)> {
        let claims = self.claims.into_iter().flat_map(Znode::children);
        let claims = claims
            .filter_map(move |(name, claim)| Some((self.queue.item_of_claim(name)?, name, claim)))
            .take(limit);

        claims
            .filter(|(item, ..)| self.directory.child(item).is_some())
            .filter_map(|(item, name, claim)| {
                let item = self.queue.items.child(&item);
                let path = self.queue.claims.as_ref()?.child(name);
                Some((item.ok()?, path.ok()?, claim.stat()))
            })
    }

    /// Returns the position that an item with this name has in the queue, even if its znode is
    /// gone.
    fn position_of(&self, name: &str) -> Option<Position> {
        // The position of a dead letter is in its origin, which is deleted with it.
        if self.queue.kind == QueueKind::DeadLetter {
            self.directory.child(name)?;
        }

        // Some kinds are recognised by the start of their data. All items of a queue share that
        // start, so the first item can stand in for a deleted one.
        let deleted = self
            .directory
            .child(&self.members.first()?.name)?
            .with_same_data();
        let name = Name::from(name);
        let znode = self.directory.child(&name).unwrap_or(&deleted);
        self.classify(&name, znode).map(|child| child.position)
    }

    fn classify(&self, name: &Name, znode: &Znode) -> Option<ClassifiedChild> {
        self.member_index
            .classify(&self.queue.items, name, znode)
            .filter(|child| child.kind == self.queue.item_kind)
    }

    /// Whether consumers ignore everything in the names except the number.
    fn is_by_number(&self) -> bool {
        self.queue.kind == QueueKind::Id
    }

    /// Returns a text that sorts in queue order. The numbers are written as hexadecimal digits of
    /// fixed width, with their sign bit flipped so that negative numbers sort first.
    fn rank(&self, position: &Position) -> String {
        let number = position.sequence.cast_unsigned() ^ (1 << 31);
        if self.is_by_number() {
            return format!("{number:08x}");
        }
        let primary = position.primary.cast_unsigned() ^ (1 << 63);
        // Zuul's requests from the same millisecond differ only in their names.
        let name = match self.queue.item_kind {
            MemberKind::ZuulRequest => &*position.name,
            _ => "",
        };
        format!("{primary:016x}{number:08x}{name}")
    }

    fn priority(&self, child: &ClassifiedChild) -> Option<i64> {
        match (self.queue.item_kind, child.shape) {
            (MemberKind::KazooEntry | MemberKind::DeclaredPriorityItem, _) => {
                Some(child.position.primary)
            }
            (MemberKind::ZuulRequest | MemberKind::NodepoolRequest, _) => {
                Some(request_priority(&child.position))
            }
            // The first of the nine digits is the sign. It can be dropped, because the other eight
            // digits contain the sign too.
            (MemberKind::CuratorItem, ItemNameShape::Priority) => {
                Some(i64::from(child.position.primary as u32 as i32))
            }
            _ => None,
        }
    }

    fn not_before(&self, child: &ClassifiedChild) -> Option<Timestamp> {
        let has_time = matches!(
            child.shape,
            ItemNameShape::Delay | ItemNameShape::Hex | ItemNameShape::LikelyId
        );
        (self.queue.kind == QueueKind::Delay && has_time)
            .then_some(Timestamp(child.position.primary))
    }
}

/// Counts the messages in an item's znode. Returns `None` unless there are several.
pub(crate) fn message_count(znode: &Znode) -> Option<MessageCount> {
    let size = usize::try_from(znode.stat().data_length).ok()?;
    MessageCount::of(znode.data(), size)
}

/// Returns the data of an item without Curator's framing. If several messages share a znode, it
/// returns the first one.
pub(crate) fn item_data(kind: MemberKind, data: &[u8]) -> &[u8] {
    match kind {
        MemberKind::CuratorItem | MemberKind::DeadLetter => {
            Item::without_curator_frame(data).unwrap_or(data)
        }
        _ => data,
    }
}
