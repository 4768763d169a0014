//! Computes and applies deltas, so that the stream sends only the parts of a view that have
//! changed.
//!
//! Applying `Delta::between(&a, &b)` to `a` gives `b`. A delta does not include the positions of
//! rows: the receiver places each row by the order of its list, so both sides must sort the same
//! way.

use std::borrow::Cow;
use std::cmp::Ordering;
use std::collections::{HashMap, HashSet};

use serde::{Deserialize, Serialize};

use crate::action::operation::Operation;
use crate::action::remedy::{HolderRemedies, Remedy};
use crate::cluster::ensemble::UnknownWatches;
use crate::fact::Statement;
use crate::history::problem::{Caveats, ProblemRow};
use crate::stream::view::{ChildList, Journal, SectionCounts};
use crate::tree::queue::Claim;
use crate::tree::recipe::DetectionReason;
use crate::tree::session::{Session, SessionSource};
use crate::{Child, Content, Event, Item, Lock, LockFamily, Member, Queue};

/// The difference between two successive contents of a view. Lists are sent as [`RowChanges`], and
/// the other fields carry their new values.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Delta {
    /// The complete new content. It is sent for small views, and whenever the change cannot be
    /// expressed row by row.
    Replace(Content),
    /// Changes in a list of locks.
    Locks {
        total: u32,
        rows: RowChanges<Lock>,
        families: RowChanges<LockFamily>,
        counts: SectionCounts,
    },
    /// Changes of one lock.
    Lock {
        /// The lock, without its holders and waiters.
        lock: Box<Lock>,
        holders: RowChanges<Member>,
        waiters: RowChanges<Member>,
        /// Why the directory was recognised as a lock.
        detection_reason: Option<Statement<DetectionReason>>,
        remedies: RowChanges<HolderRemedies>,
        /// Remedies for known causes of a stuck lock.
        fixes: Vec<Remedy>,
        unknown_watches: Vec<UnknownWatches>,
    },
    /// Changes in a list of queues.
    Queues {
        total: u32,
        rows: RowChanges<Queue>,
    },
    /// Changes of one queue.
    Queue {
        queue: Box<Queue>,
        items: RowChanges<Item>,
        claims: RowChanges<Claim>,
        remedies: RowChanges<HolderRemedies>,
        /// Why the directory was recognised as a queue.
        detection_reason: Option<Statement<DetectionReason>>,
    },
    /// Changes in a list of sessions.
    Sessions {
        total: u32,
        rows: RowChanges<Session>,
        /// The source of the session details of each server.
        sources: Vec<SessionSource>,
    },
    /// Changes in a list of children.
    Children {
        /// The list without its rows.
        list: ChildList,
        rows: RowChanges<Child>,
    },
    /// New events of the journal.
    Journal {
        has_dropped: bool,
        total: u64,
        append: Vec<Event>,
    },
    Operations(RowChanges<Operation>),
    /// Changes in a list of problems.
    Problems {
        open: u32,
        total: u32,
        incomplete: bool,
        caveats: Caveats,
        rows: RowChanges<ProblemRow>,
    },
}

/// The difference between two sorted lists whose rows have unique keys.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RowChanges<T> {
    /// The keys of removed rows.
    pub remove: Vec<String>,
    /// The new and changed rows, in the order of the list.
    pub upsert: Vec<T>,
}

/// The error for a delta that belongs to another kind of view than the content. The client must
/// subscribe again.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the delta belongs to another kind of view")]
pub struct DeltaMismatch;

impl Delta {
    /// Returns the delta that turns `before` into `after`, or `None` if they are equal.
    pub fn between(before: &Content, after: &Content) -> Option<Self> {
        if before == after {
            return None;
        }
        Some(Self::rows_between(before, after).unwrap_or_else(|| Self::Replace(after.clone())))
    }

    /// Compares two contents row by row. Returns `None` if the content must be replaced as a whole:
    /// the view has no row-wise delta, or the contents differ in their kind, sort order or range.
    fn rows_between(before: &Content, after: &Content) -> Option<Self> {
        match (before, after) {
            (Content::Locks(a), Content::Locks(b)) if a.sort == b.sort => Some(Self::Locks {
                total: b.total,
                rows: RowChanges::between(&a.rows, &b.rows),
                families: RowChanges::between(&a.families, &b.families),
                counts: b.counts,
            }),
            (Content::Lock(a), Content::Lock(b)) => Some(Self::Lock {
                // If the lock is missing on either side, the whole content is replaced.
                lock: a.lock.as_ref().and(b.lock.clone())?,
                holders: RowChanges::between(&a.holders, &b.holders),
                waiters: RowChanges::between(&a.waiters, &b.waiters),
                detection_reason: b.detection_reason.clone(),
                remedies: RowChanges::between(&a.remedies, &b.remedies),
                fixes: b.fixes.clone(),
                unknown_watches: b.unknown_watches.clone(),
            }),
            (Content::Queues(a), Content::Queues(b)) if a.sort == b.sort => Some(Self::Queues {
                total: b.total,
                rows: RowChanges::between(&a.rows, &b.rows),
            }),
            (Content::Queue(a), Content::Queue(b))
                if a.start == b.start && a.dead_letters == b.dead_letters =>
            {
                Some(Self::Queue {
                    // If the queue is missing on either side, the whole content is replaced.
                    queue: a.queue.as_ref().and(b.queue.clone())?,
                    items: RowChanges::between(&a.items, &b.items),
                    claims: RowChanges::between(&a.claims, &b.claims),
                    remedies: RowChanges::between(&a.remedies, &b.remedies),
                    detection_reason: b.detection_reason.clone(),
                })
            }
            (Content::Sessions(a), Content::Sessions(b)) => Some(Self::Sessions {
                total: b.total,
                rows: RowChanges::between(&a.rows, &b.rows),
                sources: b.sources.clone(),
            }),
            (Content::Children(a), Content::Children(b)) if a.sort == b.sort => {
                Some(Self::Children {
                    list: ChildList {
                        rows: Vec::new(),
                        left_out: b.left_out.clone(),
                        ..*b
                    },
                    rows: RowChanges::between(&a.rows, &b.rows),
                })
            }
            (Content::Journal(a), Content::Journal(b)) if a.limit == b.limit => {
                journal_between(a, b)
            }
            (Content::Operations(a), Content::Operations(b)) => {
                Some(Self::Operations(RowChanges::between(a, b)))
            }
            (Content::Problems(a), Content::Problems(b)) => Some(Self::Problems {
                open: b.open,
                total: b.total,
                incomplete: b.incomplete,
                caveats: b.caveats,
                rows: RowChanges::between(&a.items, &b.items),
            }),
            _ => None,
        }
    }
}

impl Content {
    /// Applies a delta in place. Lists are updated row by row and keep their order; the other
    /// fields of the delta overwrite the old values.
    ///
    /// # Errors
    /// Fails if the delta belongs to another kind of view. The content is then unchanged.
    #[expect(clippy::too_many_lines, reason = "a flat match: one arm for each view")]
    pub fn apply(&mut self, delta: Delta) -> Result<(), DeltaMismatch> {
        match (self, delta) {
            (content, Delta::Replace(after)) => *content = after,
            (
                Self::Locks(list),
                Delta::Locks {
                    total,
                    rows,
                    families,
                    counts,
                },
            ) => {
                let sort = list.sort;
                list.total = total;
                list.counts = counts;
                rows.apply(&mut list.rows, |a, b| a.order_by_section(b, sort));
                families.apply(&mut list.families, |a, b| a.order(b, sort));
            }
            (
                Self::Lock(detail),
                Delta::Lock {
                    lock,
                    holders,
                    waiters,
                    detection_reason,
                    remedies,
                    fixes,
                    unknown_watches,
                },
            ) => {
                detail.lock = Some(lock);
                detail.detection_reason = detection_reason;
                detail.fixes = fixes;
                detail.unknown_watches = unknown_watches;
                remedies.apply(&mut detail.remedies, |a, b| a.path.cmp(&b.path));
                holders.apply(&mut detail.holders, Member::order);
                waiters.apply(&mut detail.waiters, Member::order);
            }
            (Self::Queues(list), Delta::Queues { total, rows }) => {
                let sort = list.sort;
                list.total = total;
                rows.apply(&mut list.rows, |a, b| a.order(b, sort));
            }
            (
                Self::Queue(detail),
                Delta::Queue {
                    queue,
                    items,
                    claims,
                    remedies,
                    detection_reason,
                },
            ) => {
                detail.queue = Some(queue);
                detail.detection_reason = detection_reason;
                items.apply(&mut detail.items, Item::order);
                claims.apply(&mut detail.claims, Claim::order);
                remedies.apply(&mut detail.remedies, |a, b| a.path.cmp(&b.path));
            }
            (
                Self::Sessions(list),
                Delta::Sessions {
                    total,
                    rows,
                    sources,
                },
            ) => {
                list.total = total;
                list.sources = sources;
                rows.apply(&mut list.rows, Session::order);
            }
            (Self::Children(list), Delta::Children { list: head, rows }) => {
                *list = ChildList {
                    rows: std::mem::take(&mut list.rows),
                    ..head
                };
                rows.apply(&mut list.rows, |a, b| a.order(b, head.sort));
            }
            (
                Self::Journal(journal),
                Delta::Journal {
                    has_dropped,
                    total,
                    append,
                },
            ) => {
                journal.advance(has_dropped, total, append);
            }
            (Self::Operations(operations), Delta::Operations(rows)) => {
                rows.apply(operations, |a, b| a.id.cmp(&b.id));
            }
            (
                Self::Problems(list),
                Delta::Problems {
                    open,
                    total,
                    incomplete,
                    caveats,
                    rows,
                },
            ) => {
                list.open = open;
                list.total = total;
                list.incomplete = incomplete;
                list.caveats = caveats;
                rows.apply(&mut list.items, ProblemRow::order);
            }
            _ => return Err(DeltaMismatch),
        }

        Ok(())
    }
}

impl Journal {
    /// Appends new events, then drops the oldest events that exceed the limit.
    fn advance(&mut self, has_dropped: bool, total: u64, append: Vec<Event>) {
        self.has_dropped = has_dropped;
        self.total = total;
        self.events.extend(append);

        let surplus = self.events.len().saturating_sub(self.limit as usize);
        self.events.drain(..surplus);
    }
}

/// Returns a delta with the events that are new in `after`, or `None` if appending them to `before`
/// would not reproduce `after`.
fn journal_between(before: &Journal, after: &Journal) -> Option<Delta> {
    let last_seq = before.events.last().map_or(0, |event| event.seq);
    let first_new = after.events.partition_point(|event| event.seq <= last_seq);
    let (kept, append) = after.events.split_at(first_new);

    // The receiver only appends events and trims the oldest to the limit. So the kept events must
    // be the end of the old list, and old events may be missing only if the new list is full.
    let continues = before.events.ends_with(kept)
        && (kept.len() == before.events.len() || after.events.len() == after.limit as usize);

    continues.then(|| Delta::Journal {
        has_dropped: after.has_dropped,
        total: after.total,
        append: append.to_vec(),
    })
}

/// A row with a unique key.
pub trait Row: Clone + PartialEq {
    fn key(&self) -> Cow<'_, str>;
}

impl<T: Row> RowChanges<T> {
    /// Returns the changes that turn `before` into `after`. Rows are matched by their keys.
    pub fn between(before: &[T], after: &[T]) -> Self {
        let old: HashMap<Cow<'_, str>, &T> = before.iter().map(|row| (row.key(), row)).collect();
        let kept: HashSet<Cow<'_, str>> = after.iter().map(Row::key).collect();

        Self {
            remove: before
                .iter()
                .filter(|row: &&T| !kept.contains(&row.key()))
                .map(|row| row.key().into_owned())
                .collect(),
            upsert: after
                .iter()
                .filter(|row: &&T| old.get(&row.key()) != Some(row))
                .cloned()
                .collect(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.remove.is_empty() && self.upsert.is_empty()
    }

    /// Updates `rows`, which must be sorted by `order`. A changed row may have moved, so its old
    /// version is first taken out together with the removed rows. The new and changed rows are then
    /// merged in at their sorted positions.
    fn apply(self, rows: &mut Vec<T>, order: impl Fn(&T, &T) -> Ordering) {
        if self.is_empty() {
            return;
        }

        let removed = self.remove.iter().map(|key| Cow::from(key.as_str()));
        let replaced: HashSet<Cow<'_, str>> =
            removed.chain(self.upsert.iter().map(Row::key)).collect();
        rows.retain(|row| !replaced.contains(&row.key()));

        // The set borrows keys from `self.upsert`, which the merge consumes.
        drop(replaced);
        *rows = merge_sorted(std::mem::take(rows), self.upsert, order);
    }
}

/// Merges two lists that are both sorted by `order`.
fn merge_sorted<T>(left: Vec<T>, right: Vec<T>, order: impl Fn(&T, &T) -> Ordering) -> Vec<T> {
    let mut merged = Vec::with_capacity(left.len() + right.len());
    let mut right = right.into_iter().peekable();
    for row in left {
        while let Some(first) = right.next_if(|first| order(first, &row) == Ordering::Less) {
            merged.push(first);
        }
        merged.push(row);
    }
    merged.extend(right);
    merged
}

/// Implements [`Row`] for types whose key is the named field.
macro_rules! keyed_by {
    ($key:ident: $($row:ty),*) => {
        $(impl Row for $row {
            fn key(&self) -> Cow<'_, str> {
                self.$key.as_str().into()
            }
        })*
    };
}

keyed_by!(path: Lock, Member, HolderRemedies, Queue);
keyed_by!(pattern: LockFamily);
keyed_by!(name: Item, Child);
keyed_by!(id: Operation);
keyed_by!(key: ProblemRow);

impl Row for Claim {
    fn key(&self) -> Cow<'_, str> {
        self.consumer.key()
    }
}

impl Row for Session {
    fn key(&self) -> Cow<'_, str> {
        self.session.to_string().into()
    }
}
