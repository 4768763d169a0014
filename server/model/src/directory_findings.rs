//! Findings that depend only on one directory. They are updated when the directory changes. Findings that depend on the time or on the
//! servers are in `findings`.

use zooscope_protocol::{Finding, FindingScope, Severity, ZnodePath};

use crate::members::{Directory, MemberKind};
use crate::tree::Znode;

mod foreign;
mod lock;

pub(crate) use foreign::blocking_child;
pub(crate) use lock::of_lock;

/// Above this number, the directory should be recreated.
const SEQUENCE_WARNING: u32 = 2_000_000_000;
/// The last sequence number. Servers 3.8.0 and 3.9.3 then repeat it forever.
const SEQUENCE_END: u32 = 2_147_483_647;

/// The default `jute.maxbuffer` of Java clients since 3.6 (ZOOKEEPER-3593). Older ones accept 4 MiB.
pub(crate) const MAX_REPLY_BYTES: usize = 1_048_575;

/// Why a child of a declared directory is foreign.
const NOT_DECLARED: &str =
    "Its name does not match `members` of the declared recipe, or its number is invalid.";

pub(crate) fn lock_finding(
    lock: &ZnodePath,
    code: &str,
    severity: Severity,
    sentence: String,
    members: Vec<ZnodePath>,
) -> Finding {
    Finding::new(
        code,
        severity,
        FindingScope::Lock(lock.clone()),
        sentence,
        members,
    )
}

pub(crate) fn of_directory(path: &ZnodePath, znode: &Znode) -> Vec<Finding> {
    sequence_end(path, znode)
        .into_iter()
        .chain(list_size(path, znode))
        .collect()
}

/// The approximate size of the reply to `getChildren2`. It is estimated from the first and last names, because members of one kind have
/// names of the same length.
pub(crate) fn list_bytes(znode: &Znode) -> usize {
    const SAMPLE_SIZE: usize = 16;
    /// The header, the length of the list, a stat.
    const ENVELOPE_BYTES: usize = 88;
    const LENGTH_BYTES: usize = 4;

    let names = znode.child_map();
    let sample = names
        .iter()
        .take(SAMPLE_SIZE)
        .chain(names.iter().rev().take(SAMPLE_SIZE));
    let (count, bytes) = sample.fold((0, 0), |(count, bytes), (name, _)| {
        (count + 1, bytes + name.len() + LENGTH_BYTES)
    });
    (names.len() * bytes).checked_div(count).unwrap_or(0) + ENVELOPE_BYTES
}

fn sequence_end(path: &ZnodePath, znode: &Znode) -> Option<Finding> {
    let next = znode.stat().children_created();
    let (severity, problem) = match next {
        SEQUENCE_END.. => (
            Severity::Critical,
            format!(
                "The sequence numbers of this directory are used up. They stay at {SEQUENCE_END}, so"
            ),
        ),
        SEQUENCE_WARNING.. => (
            Severity::Warn,
            format!(
                "The next child here gets the number {next}. The last number is {SEQUENCE_END}; after that"
            ),
        ),
        _ => return None,
    };
    let sentence = format!(
        "{problem} every creation of a numbered child fails. Delete and recreate this directory while nobody uses it."
    );

    let scope = FindingScope::Directory(path.clone());
    Some(Finding::new(
        "sequence_end",
        severity,
        scope,
        sentence,
        vec![path.clone()],
    ))
}

/// The severity changes in steps of a tenth, so the finding does not change with every child.
fn list_size(path: &ZnodePath, znode: &Znode) -> Option<Finding> {
    // A short list cannot be too large.
    if znode.child_count() < 1_000 {
        return None;
    }

    let tenths = list_bytes(znode) * 10 / MAX_REPLY_BYTES;
    let (severity, size) = match tenths {
        ..7 => return None,
        7..10 => (
            Severity::Warn,
            format!("has reached {tenths}0 % of the 1 MB that a Java client accepts by default"),
        ),
        _ => (
            Severity::Critical,
            "exceeds the 1 MB that a Java client accepts by default, so getChildren fails"
                .to_owned(),
        ),
    };
    let sentence = format!(
        "The list of this directory's children {size}. Let consumers catch up, or raise -Djute.maxbuffer on every client."
    );

    let scope = FindingScope::Directory(path.clone());
    Some(Finding::new(
        "list_size",
        severity,
        scope,
        sentence,
        vec![path.clone()],
    ))
}

/// Reports a child that is not an item, with its effect on consumers.
pub(crate) fn foreign_item(
    queue: &Directory<'_>,
    items: &ZnodePath,
    kind: MemberKind,
) -> Option<Finding> {
    let (count, name) = queue.other(items)?.foreign_children(&[kind])?;
    let scope = FindingScope::Queue(queue.path.clone());
    let members = name
        .and_then(|name| items.child(name).ok())
        .into_iter()
        .collect();
    if let Some(name) = name.filter(|name| has_two_numbers(name)) {
        let sentence = format!(
            "{name} ends with several sequence numbers: a consumer returned this item, and another number was appended to its name \
             (CURATOR-56). Consumers ignore it now. Add its data as a new item, and delete this one."
        );

        return Some(Finding::new(
            "growing_name",
            Severity::Warn,
            scope,
            sentence,
            members,
        ));
    }

    let (severity, consequence) = match kind {
        MemberKind::KazooEntry => (
            Severity::Warn,
            "kazoo's consumers take it like an item. Delete the child.",
        ),
        kind if kind.is_declared() => (Severity::Info, NOT_DECLARED),
        _ => (Severity::Info, "The consumers ignore it."),
    };
    let sentence = describe_foreign(count, name, "producer", consequence);

    Some(Finding::new(
        "foreign_child",
        severity,
        scope,
        sentence,
        members,
    ))
}

/// Describes children of a lock or queue that its clients did not create: their number, and the name of one.
fn describe_foreign(count: usize, name: Option<&str>, creator: &str, consequence: &str) -> String {
    let children = if count == 1 { "one child" } else { "children" };
    let example = name.unwrap_or("one of them");
    format!(
        "This directory has {children} that no {creator} created, for example {example}. {consequence}"
    )
}

/// Whether a name ends with two sequence numbers or more.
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
    use zooscope_protocol::Stat;

    fn findings(created: i32, children: usize, name_length: usize) -> Vec<(String, Severity)> {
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

        for child in 0..children {
            tree.put(
                &path.child(&format!("{child:0name_length$}")).unwrap(),
                Record::default(),
            );
        }

        let found = of_directory(&path, tree.get(&path).unwrap());
        found
            .into_iter()
            .map(|finding| (finding.code, finding.severity))
            .collect()
    }

    #[test]
    fn sequence_numbers_are_reported_before_they_end() {
        let found = |created| findings(created, 0, 9);
        assert_eq!(found(1_999_999_999), []);
        assert_eq!(
            found(2_000_000_001),
            [("sequence_end".to_owned(), Severity::Warn)]
        );

        assert_eq!(
            found(i32::MAX),
            [("sequence_end".to_owned(), Severity::Critical)]
        );
    }

    #[test]
    fn long_list_of_children_is_reported_before_clients_reject_it() {
        // The client of ZooKeeper 3.8 lists 1,000 such names, and loses its connection with 1,100.
        let found = |children| findings(0, children, 996);
        assert_eq!(findings(0, 12_000, 50), []);
        assert_eq!(found(1_000), [("list_size".to_owned(), Severity::Warn)]);
        assert_eq!(found(1_100), [("list_size".to_owned(), Severity::Critical)]);
    }
}
