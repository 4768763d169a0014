//! Watches the items that leave a queue, to learn where its consumers claim them and whether a
//! hand-written queue really is a queue.
//!
//! A claim has the same name as its item, or one name ends with the other. But many queues use the
//! same item names. A claim is therefore paired with an item only if no other znode with such a
//! name has left at the same time.

use std::collections::BTreeMap;

use zooscope_protocol::{Confidence, Timestamp, ZnodePath, Zxid};

use super::recent::RecentMap;
use super::{Change, RecentActions};
use crate::learn::lessons::Lessons;
use crate::recognize::members::{MemberKind, sequence};
use crate::recognize::roles::{ClaimNames, Role};
use crate::tree::{DifferenceKind, Name};

/// The longest time between the deletions of an item and its claim.
const MAX_GAP_MS: u64 = 2_000;
/// The maximum number of unpaired deletions that are remembered for one name.
const MAX_NAMESAKES: usize = 16;
/// The number of znodes that must have left together with an item before their directory counts as
/// a directory of claims.
const MIN_PAIRS: u32 = 3;
/// If more than this many znodes in a row leave a directory without a matching item, its earlier
/// matches are put down to chance.
const MAX_ALONE: u32 = 20;

/// The score at which a hand-written queue is confirmed. Items that leave in order raise the score,
/// and an item that overtakes others costs [`PENALTY`].
const MIN_ITEMS: usize = 10;
const PENALTY: usize = 3;
/// An item counts as overtaking only if more than this many older items remain. Several workers
/// take the first items together, and finish them in any order.
const MAX_IN_WORK: usize = 16;

/// The recent deletions from which the roles of queues and claims are learned. A clone costs a few
/// pointers.
#[derive(Debug, Clone, Default)]
pub(crate) struct QueueRoles {
    /// The deleted znodes that have no partner yet, keyed by the sequence number in their names, or
    /// else by the whole name.
    unpaired: RecentMap<Name, Vec<Departure>, 2_000>,
    /// The time at which each znode left a known directory of claims. It is kept because some
    /// consumers delete the claim before the item.
    released: RecentMap<ZnodePath, Timestamp, 2_000>,
    places: RecentMap<ZnodePath, Place, 2_000>,
    /// For each directory and each way of naming claims in it, the queue whose item was last paired
    /// with such a claim, and the number of that queue's pairs in a row.
    pairs: RecentMap<(ZnodePath, ClaimNames), (ZnodePath, u32), 2_000>,
    candidates: RecentMap<ZnodePath, Candidate, 2_000>,
}

/// A deleted znode that may have been an item or a claim.
#[derive(Debug, Clone, PartialEq)]
struct Departure {
    directory: ZnodePath,
    name: Name,
    is_claim: bool,
    czxid: Zxid,
    at: Timestamp,
}

/// A directory that may hold claims.
#[derive(Debug, Clone, Default)]
struct Place {
    /// The number of znodes in the directory that have left together with an item of any queue.
    matches: u32,
    /// The name of the last znode that matched an item. `alone` counts the znodes that have left
    /// since then.
    last_name: Option<Name>,
    alone: u32,
}

/// A directory that looks like a queue.
#[derive(Debug, Clone, Copy, Default)]
struct Candidate {
    score: usize,
    /// The lowest and the highest depth after items have left.
    depths: Option<(usize, usize)>,
}

impl QueueRoles {
    /// Examines the deletions in one change, and stores the conclusions in `lessons`. Takes
    /// logarithmic time for each difference.
    pub(super) fn update(
        &mut self,
        change: &Change<'_>,
        actions: &RecentActions,
        lessons: &mut Lessons,
    ) {
        if !change.is_complete {
            return;
        }

        let is_in_doubt = actions.awaited_since().is_some();
        let mut by_name: BTreeMap<&str, Vec<Departure>> = BTreeMap::new();
        let mut by_queue: BTreeMap<ZnodePath, Vec<&str>> = BTreeMap::new();
        let deleted = change
            .differences
            .iter()
            .filter(|difference| difference.kind == DifferenceKind::Deleted);

        for path in deleted.map(|difference| &difference.path) {
            let known = &change.old_catalog.claim_places;
            if path.parent().is_some_and(|parent| known.contains(&parent)) {
                self.released.insert(path.clone(), change.at);
            }

            let Some(departure) = Departure::of(path, change) else {
                continue;
            };
            if is_in_doubt || actions.deleted_by(path, departure.czxid).is_some() {
                continue;
            }

            if !departure.is_claim {
                by_queue
                    .entry(departure.directory.clone())
                    .or_default()
                    .push(path.name());
            }
            if !self.was_claimed(&departure.directory, path.name(), change) {
                by_name
                    .entry(pairing_key(path.name()))
                    .or_default()
                    .push(departure);
            }
        }

        for (name, departures) in by_name {
            self.pair(Name::from(name), departures, change, lessons);
        }

        for (queue, names) in by_queue {
            let (claims, claim_names, was_confirmed) = queue_role(lessons, &queue);
            let is_confirmed = self
                .judge_order(&queue, &names, change)
                .unwrap_or(was_confirmed);
            if claims.is_some() || was_confirmed || is_confirmed {
                set_role(
                    lessons,
                    &queue,
                    Role::Queue {
                        claims,
                        claim_names,
                        is_confirmed,
                    },
                    change.at,
                );
            }
        }
    }

    /// Whether an item that has just left had a claim in the queue's known directory of claims.
    fn was_claimed(&self, queue: &ZnodePath, name: &str, change: &Change<'_>) -> bool {
        let catalog = change.old_catalog;
        let claim = catalog.claim_places.of(queue).and_then(|place| {
            let names = ClaimNames::learned(&catalog.roles, queue, place);
            place.child(&names.claim_of(name)).ok()
        });
        let Some(claim) = claim else {
            return false;
        };

        let released = self.released.get(&claim);
        change.old_tree.get(&claim).is_some()
            || released.is_some_and(|at| at.millis_until(change.at) <= MAX_GAP_MS)
    }

    /// Pairs the deleted items and claims whose names have the same [`pairing_key`], including
    /// those that were deleted shortly before. An item and a claim form a pair only if neither
    /// could have another partner. The rest is remembered, because a partner may still be deleted.
    fn pair(
        &mut self,
        key: Name,
        mut departures: Vec<Departure>,
        change: &Change<'_>,
        lessons: &mut Lessons,
    ) {
        for claim in departures.iter().filter(|departure| departure.is_claim) {
            if let Some(mut place) = self.places.get(&claim.directory).cloned() {
                place.alone = place.alone.saturating_add(1);
                self.places.insert(claim.directory.clone(), place);
            }
        }

        let earlier = self.unpaired.get(&key).into_iter().flatten();
        departures.extend(
            earlier
                .filter(|earlier| earlier.at.millis_until(change.at) <= MAX_GAP_MS)
                .cloned(),
        );

        // With this many equal names no pair could be unique, and comparing them all would take
        // quadratic time.
        departures.truncate(2 * MAX_NAMESAKES);

        let (claims, items): (Vec<&Departure>, Vec<&Departure>) =
            departures.iter().partition(|departure| departure.is_claim);
        let mut paired = Vec::new();
        for claim in &claims {
            let own_items = claim.possible_items(&items);
            let is_only_claim = |item: &&Departure| {
                let rivals = claims.iter().map(|other| other.possible_items(&items));
                rivals.filter(|own| own.contains(item)).count() == 1
            };
            let item = own_items.first().copied().filter(|_| own_items.len() == 1);
            let item = item.filter(is_only_claim);

            paired.extend(
                item.into_iter()
                    .flat_map(|item| [item.clone(), (*claim).clone()]),
            );
            if own_items.iter().any(|item| item.czxid <= claim.czxid) {
                self.count_match(claim, item, change, lessons);
            }
        }

        departures.retain(|departure| !paired.contains(departure));
        departures.truncate(MAX_NAMESAKES);
        if departures.is_empty() {
            self.unpaired.remove(&key);
        } else {
            self.unpaired.insert(key, departures);
        }
    }

    /// Counts a claim that has left together with an item. `item` is `None` if the claim could
    /// belong to several items.
    fn count_match(
        &mut self,
        claim: &Departure,
        item: Option<&Departure>,
        change: &Change<'_>,
        lessons: &mut Lessons,
    ) {
        let known = self
            .places
            .get(&claim.directory)
            .filter(|place| place.alone <= MAX_ALONE);
        let mut place = known.cloned().unwrap_or_default();
        if place.last_name.as_ref() == Some(&claim.name) {
            return;
        }

        place.last_name = Some(claim.name.clone());
        place.alone = 0;
        place.matches = place.matches.saturating_add(1);
        if place.matches >= MIN_PAIRS {
            set_role(lessons, &claim.directory, Role::Claims, change.at);
        }

        if let Some(item) = item
            && let Some(claim_names) = ClaimNames::between(&item.name, &claim.name)
            && self
                .count_pair(claim, &claim_names, item)
                .min(place.matches)
                >= MIN_PAIRS
        {
            let (.., is_confirmed) = queue_role(lessons, &item.directory);
            let role = Role::Queue {
                claims: Some(claim.directory.clone()),
                claim_names,
                is_confirmed,
            };
            set_role(lessons, &item.directory, role, change.at);
        }
        self.places.insert(claim.directory.clone(), place);
    }

    /// Counts a pair of a claim and an item. Returns how many pairs in a row the item's queue has
    /// had in this directory with this way of naming claims.
    fn count_pair(&mut self, claim: &Departure, names: &ClaimNames, item: &Departure) -> u32 {
        let key = (claim.directory.clone(), names.clone());
        let earlier = self
            .pairs
            .get(&key)
            .filter(|(queue, _)| *queue == item.directory);
        let count = earlier.map_or(1, |(_, count)| count.saturating_add(1));

        self.pairs.insert(key, (item.directory.clone(), count));
        count
    }

    /// Judges a hand-written queue by the order in which these items have left. Returns whether the
    /// queue is confirmed, which allows actions on it, or `None` if the verdict is unchanged.
    fn judge_order(
        &mut self,
        path: &ZnodePath,
        names: &[&str],
        change: &Change<'_>,
    ) -> Option<bool> {
        let queue = change.old_catalog.queues.get(path)?;
        if !queue.is_hand_written(&change.old_catalog.directory(change.old_tree, path)?) {
            return None;
        }

        // A queue with claims beside its items is never confirmed. An action could not guard
        // against such a claim, because the claim's name is unknown.
        if queue.has_claims_beside_items() {
            self.candidates.remove(path);
            return Some(false);
        }
        if queue.recipe.confidence == Confidence::Observed {
            return None;
        }

        let directory = change.catalog.directory(change.tree, path)?;
        let depth = directory.member_count(queue.item_kind);
        let last_gone = names
            .iter()
            .filter_map(|name| Some(sequence::split(name)?.1))
            .max()?;
        let items = directory.members(queue.item_kind).into_iter();
        let overtaken = items
            .flat_map(|items| items.ordered.iter().take(MAX_IN_WORK + 1))
            .take_while(|item| item.sequence < last_gone)
            .count();

        // A log also loses its oldest entries first, but is always trimmed to the same length. So
        // an orderly deletion scores only if it leads to a new depth.
        let mut candidate = self.candidates.get(path).copied().unwrap_or_default();
        let is_new_depth = candidate
            .depths
            .is_none_or(|(lowest, highest)| !(lowest..=highest).contains(&depth));
        let (lowest, highest) = candidate.depths.unwrap_or((depth, depth));
        candidate.depths = Some((lowest.min(depth), highest.max(depth)));

        // Consumers that claim items take them in order, but may finish in any.
        if depth == 0
            || names
                .iter()
                .all(|name| self.was_claimed(path, name, change))
        {
            candidate.score += names.len();
        } else if overtaken > MAX_IN_WORK.min(depth / 2) {
            candidate.score = candidate.score.saturating_sub(PENALTY);
        } else if is_new_depth {
            candidate.score += 1;
        }

        self.candidates.insert(path.clone(), candidate);
        (candidate.score >= MIN_ITEMS).then_some(true)
    }
}

impl Departure {
    /// Returns the items to which this claim may belong. If an item has exactly the claim's name,
    /// or the claim names the item's queue, weaker matches are dropped.
    fn possible_items<'a>(&self, items: &[&'a Self]) -> Vec<&'a Self> {
        let mut items = items.to_vec();
        items.retain(|item| ClaimNames::between(&item.name, &self.name).is_some());

        let is_named = |item: &&Self| {
            let prefix = self.name.strip_suffix(&*item.name);
            prefix.is_some_and(|it| it.is_empty() || it.contains(item.directory.name()))
        };
        if items.iter().any(is_named) {
            items.retain(is_named);
        }
        items
    }

    /// Describes a deleted znode as a possible item or claim. Returns `None` if it is known to be
    /// something else, or is a claim whose queue is already known.
    fn of(path: &ZnodePath, change: &Change<'_>) -> Option<Self> {
        let catalog = change.old_catalog;
        let directory = path.parent()?;
        let znode = change.old_tree.get(path)?;
        let is_claim = znode.is_ephemeral();

        let is_possible = if is_claim {
            let is_contender = catalog
                .locks
                .get(&directory)
                .is_some_and(|lock| !lock.may_be_claims());
            let is_known = catalog.claim_places.queues(&directory).any(|queue| {
                let names = ClaimNames::learned(&catalog.roles, queue, &directory);
                names.item_of(path.name()).is_some()
            });
            !is_contender && !is_known
        } else {
            let index = catalog.member_indexes.get(&directory)?;
            let kind = index
                .classify(&directory, &Name::from(path.name()), znode)?
                .kind;

            // A hand-written queue is recognised only from its second item on.
            let is_first = kind == MemberKind::NumberedItem
                && change.old_tree.get(&directory)?.stat().children_created() <= 1;
            is_first || kind.may_be_claimed_anywhere() && catalog.queues.contains_key(&directory)
        };

        // The children of a directory that becomes private or left out only seem to leave.
        let is_evidence = is_possible
            && change.tree.lacks(path)
            && !catalog.applications.may_own(change.old_tree, &directory);
        is_evidence.then(|| Self {
            directory,
            name: Name::from(path.name()),
            is_claim,
            czxid: znode.stat().czxid,
            at: change.at,
        })
    }
}

/// Returns the part of a name that a claim has in common with its item.
fn pairing_key(name: &str) -> &str {
    sequence::split(name).map_or(name, |(label, _)| &name[label.len()..])
}

/// Returns the fields of a queue's [`Role::Queue`], or their defaults if it has no such role.
fn queue_role(lessons: &Lessons, queue: &ZnodePath) -> (Option<ZnodePath>, ClaimNames, bool) {
    match lessons.roles().get(queue) {
        Some(Role::Queue {
            claims,
            claim_names,
            is_confirmed,
        }) => (claims.clone(), claim_names.clone(), *is_confirmed),
        _ => (None, ClaimNames::Same, false),
    }
}

fn set_role(lessons: &mut Lessons, path: &ZnodePath, role: Role, now: Timestamp) {
    lessons.update(path, now, |lessons| lessons.role = Some(role));
}
