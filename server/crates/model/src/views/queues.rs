//! The views of queues and their items.

use std::collections::BTreeSet;

use imbl::ordmap::DiffItem;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::stream::view::{
    ChosenQueuesQuery, ItemStart, ListPage, QueueDetail, QueueList, QueueQuery, QueuesQuery,
};
use zooscope_protocol::tree::queue::{Claim, QueueSort};
use zooscope_protocol::tree::recipe::DetectionReason;
use zooscope_protocol::{Item, Member, Queue, QueueKind, ZnodePath};

use super::Query;
use super::backlogs::{backlog_items, backlog_paths, backlog_queue};
use super::list::{ListPosition, page};
use super::queue_state::verdict;
use super::remedies::claim_remedies;
use crate::judge::findings::{claim_limit, pause_limit};
use crate::learn::Attempts;
use crate::plan::default_dead_letters;
use crate::recognize::queue_items::QueueItems;
use crate::recognize::recipes::DetectedQueue;
use crate::revision::Revision;
use crate::saturating_u32;
use crate::tree::{Name, Tree, Znode};

impl Query for QueuesQuery<'_> {
    type Answer = ListPage<Queue>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let positions = queue_positions(revision, self.text, self.sort);
        page(self, positions, |path| queue(revision, path))
    }
}

impl Query for ChosenQueuesQuery<'_> {
    type Answer = QueueList;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> QueueList {
        let paths = BTreeSet::from_iter(self.0).into_iter();
        let rows = Vec::from_iter(paths.filter_map(|path| queue(revision, path)));
        QueueList {
            sort: QueueSort::Path,
            total: saturating_u32(rows.len()),
            rows,
        }
    }
}

impl Query for QueueQuery<'_> {
    type Answer = QueueDetail;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let Self { path, start, limit } = *self;
        let (start, items) = match start {
            ItemStart::Index(index) if limit == 0 => (index, None),
            ItemStart::Index(index) => (index, items(revision, path, index as usize, limit)),
            ItemStart::After(name) => (0, items_after(revision, path, Some(name), limit)),
        };

        let queue = queue(revision, path).map(Box::new);
        let claims = match queue {
            Some(_) => oldest_claims(revision, path),
            None => Vec::new(),
        };

        // The server replaces this default if `[[dead_letter]]` configures another directory.
        let dead_letters = queue
            .as_ref()
            .filter(|queue| queue.kind != QueueKind::DeadLetter)
            .and_then(|_| default_dead_letters(path));

        QueueDetail {
            queue,
            remedies: claim_remedies(revision, &claims),
            claims,
            start,
            items: items.unwrap_or_default(),
            detection_reason: queue_detection_reason(revision, path),
            dead_letters,
        }
    }
}

/// How a queue was recognised. `None` if the path is not a queue.
pub fn queue_detection_reason(
    revision: &Revision,
    path: &ZnodePath,
) -> Option<Statement<DetectionReason>> {
    Some(revision.queue(path)?.detection_reason().into())
}

/// Whether a queue with items in the tree is known by this path.
pub fn is_queue(revision: &Revision, path: &ZnodePath) -> bool {
    revision.queue(path).is_some()
}

pub fn queue(revision: &Revision, path: &ZnodePath) -> Option<Queue> {
    if let Some(sample) = revision.queue_samples.get(path) {
        return Some(Queue::clone(sample));
    }

    let Some(queue) = revision.queue(path) else {
        return backlog_queue(revision, path);
    };
    // The flow and the oldest item would reveal how many items are hidden, and when they arrived.
    let has_hidden = revision.hidden_children(&queue.items) > 0;
    let (flow, oldest) = if has_hidden {
        (None, None)
    } else {
        (revision.observations.flow(path), queue.oldest)
    };
    let has_hidden_claims = queue.claims.as_ref().is_some_and(|claims| {
        let is_hidden =
            revision.tree.get(claims).is_none() && revision.full().tree.get(claims).is_some();
        is_hidden || revision.hidden_children(claims) > 0
    });
    let (in_flight, consumers) = if has_hidden || has_hidden_claims {
        (None, None)
    } else {
        (
            queue.taken_items.in_flight,
            revision.observations.consumer_count(path, queue),
        )
    };

    let stalled = flow.filter(|flow| {
        queue.kind != QueueKind::DeadLetter
            && flow.rhythm.pause_ms() >= revision.thresholds.long_pause_ms()
    });
    let stalled_since = stalled.and_then(|flow| Some(flow.rhythm.pause?.since));

    let hides_claims = queue
        .claims
        .as_ref()
        .is_some_and(|claims| revision.hides_znodes_below(claims));
    let usual_claim_ms = revision.lessons().usual_claim_ms(path);
    let findings = revision.findings().at(path);
    let verdict = verdict(revision, path, queue, &findings);

    Some(Queue {
        path: path.clone(),
        kind: queue.kind,
        recipe: queue.recipe.libraries(),
        confidence: queue.recipe.confidence,
        state: verdict.state,
        empty_in_minutes: verdict.empty_in_minutes,
        batch_interval_ms: verdict.batch_interval_ms,
        usual_claim_ms: usual_claim_ms.filter(|_| !has_hidden && !hides_claims),
        depth: visible_depth(revision, queue),
        in_flight,
        oldest,
        in_rate: flow.and_then(|flow| flow.in_rate),
        out_rate: flow.and_then(|flow| flow.out_rate),
        stalled_since,
        claim_limit: claim_limit(revision.full(), path, queue)
            .filter(|_| !has_hidden && !hides_claims),
        pause_limit: pause_limit(revision.full(), path, queue)
            .filter(|_| !has_hidden && !hides_claims),
        consumers,
        application: queue.recipe.application.map(str::to_owned),
        protection: super::protection(revision, path, &queue.recipe),
        trend: flow
            .map(|flow| flow.trend.depths.clone())
            .unwrap_or_default(),
        as_of: None,
        findings,
    })
}

/// The paths of all queues, including the backlogs of applications.
pub fn all_queues(revision: &Revision) -> impl Iterator<Item = &ZnodePath> {
    let detected = revision.queues().map(|(path, _)| path);
    detected
        .chain(revision.queue_samples.keys())
        .chain(backlog_paths(revision))
}

/// The number of items in all queues.
pub fn item_count(revision: &Revision) -> u64 {
    let depths = revision
        .catalog
        .queues
        .values()
        .map(|queue| visible_depth(revision, queue));

    let backlogs = backlog_paths(revision).filter_map(|path| backlog_queue(revision, path));

    depths
        .chain(revision.queue_samples.values().map(|queue| queue.depth))
        .chain(backlogs.map(|queue| queue.depth))
        .map(u64::from)
        .sum()
}

/// The number of items without the hidden ones.
pub(super) fn visible_depth(revision: &Revision, queue: &DetectedQueue) -> u32 {
    if revision.hidden_children(&queue.items) == 0 {
        return queue.depth;
    }

    let directory = |tree: &Tree| {
        tree.get(&queue.items)
            .map(|znode| znode.child_map().clone())
    };

    let all = directory(&revision.full().tree).unwrap_or_default();
    let visible = directory(&revision.tree).unwrap_or_default();
    let index = revision.catalog.member_indexes.get(&queue.items);

    let is_item = |name: &Name, znode: &Znode| {
        let classified = index.and_then(|index| index.classify(&queue.items, name, znode));
        classified.is_some_and(|child| child.kind == queue.item_kind)
    };

    let changes = all.diff(&visible);
    let hidden = changes.filter(
        |change| matches!(change, DiffItem::Remove(name, child) if is_item(name, child.znode())),
    );
    queue.depth.saturating_sub(saturating_u32(hidden.count()))
}

pub fn queue_paths(revision: &Revision, query: &str, sort: QueueSort) -> Vec<ZnodePath> {
    queue_positions(revision, query, sort)
        .into_iter()
        .map(|(_, path)| path)
        .collect()
}

/// The sorted positions of the queues whose path contains the query, ignoring case.
fn queue_positions(revision: &Revision, query: &str, sort: QueueSort) -> Vec<ListPosition> {
    let query = query.to_lowercase();
    let paths = all_queues(revision);
    let matching =
        paths.filter(|path| query.is_empty() || path.as_str().to_lowercase().contains(&query));
    let position = |path: &ZnodePath| Some((queue(revision, path)?.sort_key(sort), path.clone()));
    let mut positions: Vec<ListPosition> = matching.filter_map(position).collect();
    positions.sort_unstable();
    positions
}

/// A range of a queue's items, in the order in which consumers take them.
pub fn items(
    revision: &Revision,
    path: &ZnodePath,
    start: usize,
    limit: usize,
) -> Option<Vec<Item>> {
    queue_items(revision, path, |items| items.window(start, limit)).or_else(|| {
        Some(
            backlog_items(revision, path)?
                .skip(start)
                .take(limit)
                .collect(),
        )
    })
}

/// The items after the one with the name `after`, or the first ones.
pub fn items_after(
    revision: &Revision,
    path: &ZnodePath,
    after: Option<&str>,
    limit: usize,
) -> Option<Vec<Item>> {
    queue_items(revision, path, |items| items.after(after, limit)).or_else(|| {
        // If the item `after` is gone, most of the items before it are gone too, so start from the
        // beginning.
        let start = after
            .and_then(|name| backlog_items(revision, path)?.position(|item| item.name == name));
        items(revision, path, start.map_or(0, |index| index + 1), limit)
    })
}

/// Returns the item with this znode path, or `None` if the znode is no item of a queue.
pub fn item(revision: &Revision, path: &ZnodePath) -> Option<Item> {
    let (queue, _) = revision.queue_of_items(&path.parent()?)?;
    queue_items(revision, &queue, |items| {
        Vec::from_iter(items.item(path.name()))
    })?
    .pop()
}

/// Returns the attempts of a queue's items. Returns `None` if the queue has no claims, or if the
/// attempts would reveal hidden ones.
pub(super) fn visible_attempts<'a>(
    revision: &'a Revision,
    path: &ZnodePath,
) -> Option<&'a Attempts> {
    let record = revision.observations.queues.get(path)?;
    let claims = record.detected.claims.as_ref()?;
    let is_known = record.detected.shows_attempts() && !revision.hides_znodes_below(claims);
    is_known.then_some(&record.returning_items.attempts)
}

/// Returns a page of items, or `None` if there is no queue at the path.
pub(super) fn queue_items(
    revision: &Revision,
    path: &ZnodePath,
    select: impl FnOnce(&QueueItems<'_>) -> Vec<Item>,
) -> Option<Vec<Item>> {
    let queue = revision.queue(path)?;
    let visible = revision
        .full()
        .items(queue)
        .and_then(|items| items.visible_in(&revision.tree));
    let Some(visible) = visible else {
        return Some(Vec::new());
    };

    let mut items = select(&visible);
    let attempts = visible_attempts(revision, path);
    for item in &mut items {
        item.attempts = attempts.and_then(|attempts| attempts.of(&item.name, item.czxid));
        if let Some((claim, _)) = visible.claim(&item.name) {
            add_consumer(revision, item, &claim);
        }
    }
    Some(items)
}

/// Returns the oldest claims of a queue. Linear in the number of claims, whatever the number of
/// items.
fn oldest_claims(revision: &Revision, path: &ZnodePath) -> Vec<Claim> {
    const MAX_CLAIMS: usize = 500;

    let own = revision
        .queue_by_claim
        .iter()
        .filter(|(_, queue)| *queue == path);
    let mut by_age: Vec<_> = own
        .filter_map(|(claim, _)| Some((revision.tree.get(claim)?.stat().ctime, claim)))
        .collect();
    by_age.sort_unstable();

    let describe = |claim: &ZnodePath| {
        let name = revision.claimed_item(path, claim);
        let item = if revision.queue_samples.contains_key(path) {
            None
        } else {
            Some(queue_items(revision, path, |items| Vec::from_iter(items.item(&name)))?.pop()?)
        };

        Some(Claim {
            consumer: revision.visible_consumer(claim)?,
            item_name: name.into_owned(),
            item,
        })
    };
    let claims = by_age.into_iter().filter_map(|(_, claim)| describe(claim));
    claims.take(MAX_CLAIMS).collect()
}

/// Adds the consumer that has taken an item. If the claim is hidden, the item does not reveal who
/// has taken it.
fn add_consumer(revision: &Revision, item: &mut Item, claim: &ZnodePath) {
    item.taken_by.take_if(|_| !revision.shows(claim));
    if let Some(consumer) = visible_claimant(revision, claim) {
        item.owner = consumer.identity;
        item.client = consumer.client;
        item.location = consumer.location;
    }
}

/// Returns the consumer that has taken an item. `claim` is its claim, or its contender if items are
/// claimed with complete locks. `None` if that znode is hidden.
pub(super) fn visible_claimant(revision: &Revision, claim: &ZnodePath) -> Option<Member> {
    let full = revision.full();
    let holder = full
        .consumer(claim)
        .or_else(|| Some(full.contender(claim)?.2))?;
    revision.visible_member(holder)
}
