//! Findings that depend only on one directory. They are updated when the directory changes.
//! Findings that depend on the time or on the servers are in `judge/findings`.

use zooscope_protocol::finding::directories::{
    Creator, ForeignChild, ForeignChildEffect, SequenceEnd,
};
use zooscope_protocol::finding::items::GrowingName;
use zooscope_protocol::{Finding, FindingFact, FindingScope, QueueKind, Severity, ZnodePath};

use crate::recognize::members::{Directory, MemberKind};
use crate::tree::Znode;

mod foreign;
mod lock;

pub(crate) use foreign::{BlockingChild, blocking_child};
pub(crate) use lock::of_lock;

/// The sequence number above which the directory should be recreated.
const SEQUENCE_WARNING: u32 = 2_000_000_000;
/// The last sequence number. Servers 3.8.0 and 3.9.3 then repeat it forever.
const SEQUENCE_END: u32 = 2_147_483_647;

pub(crate) fn lock_finding(
    lock: &ZnodePath,
    fact: impl Into<FindingFact>,
    severity: Severity,
    members: Vec<ZnodePath>,
) -> Finding {
    Finding::new(fact, severity, FindingScope::Lock(lock.clone()), members)
}

pub(crate) fn of_directory(path: &ZnodePath, znode: &Znode) -> Vec<Finding> {
    Vec::from_iter(sequence_end(path, znode))
}

/// Reports a directory whose sequence counter is near its maximum or has reached it.
fn sequence_end(path: &ZnodePath, znode: &Znode) -> Option<Finding> {
    let next = znode.stat().children_created().min(SEQUENCE_END);
    let severity = match next {
        SEQUENCE_END.. => Severity::Critical,
        SEQUENCE_WARNING.. => Severity::Warn,
        _ => return None,
    };

    let fact = SequenceEnd {
        next,
        last: SEQUENCE_END,
        holder_count: 0,
    };
    let scope = FindingScope::Directory(path.clone());
    Some(Finding::new(fact, severity, scope, vec![path.clone()]))
}

/// Reports a child of a queue's directory that is not an item, with its effect on consumers.
/// `items` is the directory of the items, and `kind` is their kind.
pub(crate) fn foreign_item(
    queue: &Directory<'_>,
    items: &ZnodePath,
    kind: MemberKind,
    queue_kind: QueueKind,
) -> Option<Finding> {
    let kinds = [kind];
    let directory = queue.other(items)?;
    let (count, first) = directory.foreign_children(&kinds)?;

    // The number of children is taken from the child's stat, because a change further down would
    // not update this finding.
    let has_children = |name: &str| {
        let child = directory.znode.child(name);
        child.is_some_and(|child| child.stat().num_children > 0)
    };
    // `name` is `None` if the counts show a foreign child, but it is not among the children at both
    // ends of the directory, which are the only ones examined.
    let effect_of = |name: Option<&str>| {
        let is_parent = name.is_some_and(has_children);
        let has_item_prefix = name.is_some_and(|name| name.starts_with("queue-"));

        match kind {
            // Observed with kazoo 2.11. `LockingQueue`, whose items are in `entries`, continues
            // with the next item.
            MemberKind::KazooEntry if is_parent && items == queue.path => {
                (Severity::Warn, ForeignChildEffect::StopsKazooQueue)
            }
            MemberKind::KazooEntry => (Severity::Warn, ForeignChildEffect::TakenAsItem),
            // A child that was not found at either end sorts between the items, so it has their
            // prefix.
            MemberKind::CuratorItem if (has_item_prefix && !is_parent) || name.is_none() => {
                (Severity::Info, ForeignChildEffect::DeletedByCurator)
            }
            MemberKind::CuratorItem if queue_kind == QueueKind::Delay => {
                (Severity::Warn, ForeignChildEffect::StopsDelayQueue)
            }
            MemberKind::CuratorItem | MemberKind::SimpleItem => {
                (Severity::Info, ForeignChildEffect::IgnoredByConsumers)
            }
            kind if kind.is_declared() => (Severity::Info, ForeignChildEffect::NotDeclared),
            _ => (Severity::Info, ForeignChildEffect::Unknown),
        }
    };

    // If there are several foreign children, prefer one that stops the queue as the example.
    let blocker = directory
        .foreign_names(&kinds)
        .find(|&name| effect_of(Some(name)).1.stops_queue());
    let name = blocker.or(first);
    let scope = FindingScope::Queue(queue.path.clone());
    let child = name.and_then(|name| items.child(name).ok());

    if let Some(item) = child.as_ref().filter(|child| has_two_numbers(child.name())) {
        let fact = GrowingName { item: item.into() };
        let members = vec![item.clone()];
        return Some(Finding::new(fact, Severity::Warn, scope, members));
    }

    let (severity, effect) = effect_of(name);
    let fact = ForeignChild {
        example: child.as_ref().map(Into::into),
        is_only: count == 1,
        expected_creator: Creator::Producer,
        effect,
    };

    Some(Finding::new(fact, severity, scope, Vec::from_iter(child)))
}

/// Whether an item's name ends with two or more sequence numbers. That happens if a client requeues
/// an item with its whole old name as the prefix.
fn has_two_numbers(name: &str) -> bool {
    let digits = name.bytes().rev().take_while(u8::is_ascii_digit).count();
    let is_item = ["queue-", "qn-", "entry-"]
        .iter()
        .any(|prefix| name.starts_with(prefix));
    is_item && digits >= 20 && digits.is_multiple_of(10)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tree::{Record, Tree};
    use zooscope_protocol::{FindingCode, Stat};

    fn findings(created: i32) -> Vec<(FindingCode, Severity)> {
        let path = ZnodePath::parse("/d").unwrap();
        let mut tree = Tree::default();
        let stat = Stat {
            cversion: created,
            num_children: created,
            ..Stat::default()
        };
        tree.put(
            &path,
            Record {
                stat,
                ..Record::default()
            },
        );

        let found = of_directory(&path, tree.get(&path).unwrap());
        found
            .into_iter()
            .map(|finding| (finding.code(), finding.severity))
            .collect()
    }

    #[test]
    fn sequence_numbers_are_reported_before_they_end() {
        assert_eq!(findings(1_999_999_999), []);
        assert_eq!(
            findings(2_000_000_001),
            [(FindingCode::SequenceEnd, Severity::Warn)]
        );

        assert_eq!(
            findings(i32::MAX),
            [(FindingCode::SequenceEnd, Severity::Critical)]
        );
    }
}
