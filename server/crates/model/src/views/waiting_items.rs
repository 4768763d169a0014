//! The ages of the items that are due, and that no consumer has taken yet. Each age is a lower
//! bound of the item's wait.

use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::{QueueKind, ZnodePath, Zxid};

use super::Query;
use super::queues::visible_attempts;
use crate::revision::Revision;

/// The number of items that are examined. In a longer queue, each stands for its neighbours.
const MAX_EXAMINED: usize = 5_000;

/// Asks for the waiting items of a queue. The answer is empty if items or claims are hidden.
#[derive(Debug, Clone, Copy)]
pub struct WaitingItemsQuery<'a>(pub &'a ZnodePath);

/// The waiting items of a queue, in groups of the same age and priority.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct WaitingItems(pub(crate) Vec<WaitingGroup>);

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct WaitingGroup {
    pub(crate) age_ms: u64,
    pub(crate) priority: Option<i64>,
    pub(crate) count: usize,
}

impl WaitingItems {
    /// Returns the time for which each item has been due, in no particular order.
    pub fn ages_ms(&self) -> impl Iterator<Item = u64> {
        let groups = self.0.iter();
        groups.flat_map(|group| std::iter::repeat_n(group.age_ms, group.count))
    }
}

impl Redact for WaitingItems {
    fn redact(&mut self, _: &dyn Reader) {}
}

impl Query for WaitingItemsQuery<'_> {
    type Answer = WaitingItems;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> WaitingItems {
        WaitingItems(waiting_groups(revision, self.0).unwrap_or_default())
    }
}

fn waiting_groups(revision: &Revision, path: &ZnodePath) -> Option<Vec<WaitingGroup>> {
    let queue = revision.queue(path)?;
    let hides_claims = (queue.claims.iter()).any(|claims| revision.hides_znodes_below(claims));
    let has_hidden = hides_claims || revision.hidden_children(&queue.items) > 0;

    // Dead letters wait for no consumer, and an application may keep items that are done.
    if has_hidden || queue.kind == QueueKind::DeadLetter || queue.recipe.application.is_some() {
        return None;
    }

    let items = revision.full().items(queue)?.visible_in(&revision.tree)?;
    let attempts = visible_attempts(revision, path);
    let group = |name: &str, count: usize| {
        // A private item has no czxid and no age. The wait of a returned item has already ended.
        let item = items.facts(name).filter(|item| item.czxid != Zxid(0))?;
        let was_taken = items.claim(name).is_some()
            || attempts.and_then(|attempts| attempts.of(name, item.czxid)) > Some(0);

        (!was_taken && item.due <= revision.at).then(|| WaitingGroup {
            age_ms: item.due.millis_until(revision.at),
            priority: item.priority,
            count,
        })
    };

    let stride = items.len().div_ceil(MAX_EXAMINED).max(1);
    let examined = items.names().enumerate().step_by(stride);
    let groups = examined.filter_map(|(index, name)| group(name, stride.min(items.len() - index)));
    let mut groups = Vec::from_iter(groups);

    // The examined items may lack the oldest one, and the maximum must be exact.
    let oldest = items.longest_waiting();
    let oldest = oldest.and_then(|(item, _)| group(item.name(), 1));
    let max_ms = groups.iter().map(|group| group.age_ms).max();
    groups.extend(oldest.filter(|oldest| Some(oldest.age_ms) > max_ms));
    Some(groups)
}
