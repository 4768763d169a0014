//! The queries for queues, their answers, and the redaction of those answers.

use serde::{Deserialize, Serialize};

use super::{ListQuery, SortedList};
use crate::access::redact::{Reader, Redact};
use crate::action::remedy::HolderRemedies;
use crate::fact::Statement;
use crate::tree::queue::{Claim, QueueSort};
use crate::tree::recipe::DetectionReason;
use crate::{Item, Queue, ZnodePath};

/// A page of queues. The text matches their paths.
pub type QueuesQuery<'a> = ListQuery<'a, QueueSort>;

/// Those of the given queues that exist, sorted by path.
#[derive(Debug, Clone, Copy)]
pub struct ChosenQueuesQuery<'a>(pub &'a [ZnodePath]);

/// One queue with some of its items, in the order in which consumers take them.
#[derive(Debug, Clone, Copy)]
pub struct QueueQuery<'a> {
    pub path: &'a ZnodePath,
    pub start: ItemStart<'a>,
    /// The maximum number of items.
    pub limit: usize,
}

/// The first item of an answer.
#[derive(Debug, Clone, Copy)]
pub enum ItemStart<'a> {
    /// The item at this index, counted from 0.
    Index(u32),
    /// The item that follows the named item. The named item need not exist any more.
    After(&'a str),
}

/// The queues that match a query.
pub type QueueList = SortedList<Queue, QueueSort>;

/// One queue with a range of its items.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct QueueDetail {
    /// The queue. `None` if the path is not a queue.
    pub queue: Option<Box<Queue>>,
    /// The index of the first item in `items`. 0 if the query gave a name instead.
    pub start: u32,
    /// The items, in the order in which consumers take them.
    pub items: Vec<Item>,
    /// The 500 oldest claims, the oldest first, whatever the range of `items`.
    pub claims: Vec<Claim>,
    /// Remedies for the five oldest claims, sorted by the path of the claim. Each claim has two:
    /// `stop`, which stops the consumer, and `release`, which returns the item to the queue with
    /// the action `give_back`. Empty for a moment in the recording.
    pub remedies: Vec<HolderRemedies>,
    /// Why the directory was recognised as a queue. `None` if the path is not a queue.
    pub detection_reason: Option<Statement<DetectionReason>>,
    /// The directory to which the action `dead_letter` moves the queue's items. It may not exist
    /// yet. `None` for a dead-letter directory itself, and if the directory is hidden.
    pub dead_letters: Option<ZnodePath>,
}

impl Redact for Queue {
    fn redact(&mut self, reader: &dyn Reader) {
        self.protection.redact(reader);
        self.findings.redact(reader);
    }
}

/// Removes the origin of a dead letter if it names a hidden znode. The item's data needs no
/// redaction here, because the item was read from a revision from which masked data was already
/// removed.
impl Redact for Item {
    fn redact(&mut self, reader: &dyn Reader) {
        self.dead_letter_origin.take_if(|origin| {
            let paths = [&origin.queue, &origin.origin, &origin.prefix];
            !paths.into_iter().all(|path| reader.can_see(path))
        });
    }
}

/// Only the item needs redaction. The claim was read from a revision from which hidden claims and
/// masked names were already removed.
impl Redact for Claim {
    fn redact(&mut self, reader: &dyn Reader) {
        self.item.redact(reader);
    }
}

impl Redact for QueueDetail {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            queue,
            start: _,
            items,
            claims,
            remedies,
            detection_reason,
            dead_letters,
        } = self;

        queue.redact(reader);
        items.redact(reader);
        claims.redact(reader);
        remedies.redact(reader);
        detection_reason.redact(reader);
        dead_letters.take_if(|directory| !reader.can_see(directory));
    }
}
