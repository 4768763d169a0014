use std::sync::atomic::{AtomicI64, Ordering};

use zooscope_model::{Record, Tree, diff};
use zooscope_protocol::access::redact::{Masks, Unrestricted};
use zooscope_protocol::history::event::Description;
use zooscope_protocol::stream::view::EventFilter;
use zooscope_protocol::{ClusterInfo, PathPattern, Stat, Timestamp};

use super::*;

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

fn journal(capacity: usize) -> Journal {
    Journal::new(capacity, true, Clock::new(Timestamp::default))
}

fn list_creation(journal: &Journal, znode: &str) {
    journal.record_change(EventKind::Created, path(znode), None, Zxid::default());
    journal.list_all();
}

/// Returns a revision with at most one znode, given as its path and data. The znode has `czxid` 1.
fn revision(znode: Option<(&str, &str)>) -> Revision {
    let mut tree = Tree::default();
    tree.put(&ZnodePath::root(), readable(""));
    if let Some((znode, data)) = znode {
        tree.put(&path(znode), readable(data));
    }

    let info = ClusterInfo {
        status: ClusterStatus::Live,
        ..ClusterInfo::default()
    };
    Revision::first(info.clone(), Timestamp(0)).next(tree, info, Timestamp(0))
}

fn readable(data: &str) -> Record {
    let stat = Stat {
        czxid: Zxid(1),
        mzxid: Zxid(1),
        ..Stat::default()
    };
    Record {
        stat,
        data: data.as_bytes().into(),
        readable: true,
        ..Record::default()
    }
}

fn explain(journal: &Journal, before: &Revision, after: &Revision) {
    journal.explain(before, after, &diff(&before.tree, &after.tree), |_| None);
}

fn with_secret(journal: &Journal) {
    journal.record_change(EventKind::Created, path("/key"), None, Zxid(0));
    explain(
        journal,
        &revision(None),
        &revision(Some(("/key", "hunter2"))),
    );
}

fn filter(query: &str, limit: u32) -> EventFilter {
    EventFilter {
        path: None,
        query: query.to_owned(),
        limit,
    }
}

fn numbers(events: &[Event]) -> Vec<u64> {
    events.iter().map(|event| event.seq).collect()
}

fn matches(journal: &Journal, query: &str, reader: &dyn Reader) -> u64 {
    let content = EventFeed::default().update(journal, &filter(query, 10), reader);
    content.unwrap().total
}

#[test]
fn long_paths_are_limited_by_their_bytes() {
    let journal = journal(1_000);
    let long = path(&format!("/{}", "x".repeat(ZnodePath::MAX_BYTES - 1)));
    for _ in 0..100 {
        journal.record_change(EventKind::Created, long.clone(), None, Zxid::default());
    }
    journal.list_all();

    let page = journal.page(0, None, 1_000, &Unrestricted);
    assert_eq!((page.events.len(), page.dropped), (64, 36));
}

#[test]
fn dropped_events_are_counted() {
    let journal = journal(3);
    for number in 1..=5 {
        list_creation(&journal, &format!("/q/{number}"));
    }
    let page = |after, top: Option<&ZnodePath>| journal.page(after, top, 10, &Unrestricted);

    assert_eq!(numbers(&page(0, None).events), [3, 4, 5]);
    assert_eq!((page(0, None).dropped, page(0, None).newest), (2, 5));
    assert_eq!(
        [1, 3, u64::MAX].map(|after| page(after, None).dropped),
        [1, 0, 0]
    );
    assert_eq!(numbers(&page(0, Some(&path("/q/4"))).events), [4]);
}

#[test]
fn unread_change_holds_back_the_list_for_a_while() {
    static NOW: AtomicI64 = AtomicI64::new(0);
    let clock = Clock::new(|| Timestamp(NOW.load(Ordering::Relaxed)));
    let journal = Journal::new(10, true, clock);
    journal.record_change(EventKind::Created, path("/a"), None, Zxid(0));
    journal.record(None, EventNote::Skipped);

    let listed_at = |millis| {
        NOW.store(millis, Ordering::Relaxed);
        journal.list_overdue();
        numbers(&journal.page(0, None, 10, &Unrestricted).events)
    };
    assert!(listed_at(2_499).is_empty());
    assert_eq!(listed_at(2_500), [1, 2]);
}

#[test]
fn change_during_a_scan_is_listed_without_a_meaning() {
    let journal = journal(10);
    let scanning = ClusterInfo {
        status: ClusterStatus::Scanning,
        ..ClusterInfo::default()
    };
    for kind in [EventKind::Created, EventKind::Deleted] {
        journal.record_change(kind, path("/a"), None, Zxid(0));
    }

    let before = Revision::first(scanning, Timestamp(0));
    explain(&journal, &before, &revision(None));

    let events = journal.page(0, None, 10, &Unrestricted).events;
    assert_eq!(numbers(&events), [1, 2]);
    assert!(events.iter().all(|event| event.meaning.is_none()));
}

#[test]
fn filter_searches_all_events_and_then_only_new_ones() {
    let journal = journal(10_000);
    list_creation(&journal, "/Needle");
    for number in 0..5_000 {
        list_creation(&journal, &format!("/hay/{number}"));
    }

    let mut feed = EventFeed::default();
    let mut update = || feed.update(&journal, &filter("needle CREATED", 2), &Unrestricted);
    assert_eq!(numbers(&update().unwrap().events), [1]);

    list_creation(&journal, "/hay/more");
    assert_eq!(update(), None);

    list_creation(&journal, "/needle/a");
    list_creation(&journal, "/needle/b");
    let content = update().unwrap();
    assert_eq!(
        (numbers(&content.events), content.total),
        (vec![5_003, 5_004], 3)
    );
}

#[test]
fn slow_reader_gets_a_row_for_the_dropped_events() {
    let journal = journal(2);
    let mut feed = EventFeed::default();
    feed.update(&journal, &filter("/a", 10), &Unrestricted);
    for znode in ["/a", "/b", "/c"] {
        list_creation(&journal, znode);
    }

    let content = feed
        .update(&journal, &filter("/a", 10), &Unrestricted)
        .unwrap();
    assert_eq!(content.events, [Event::skipped(1, Timestamp(0))]);
    assert!(content.has_dropped);
}

#[test]
fn filter_does_not_find_masked_data() {
    let journal = journal(10);
    with_secret(&journal);
    let masks = Masks(vec![PathPattern::parse("/key").unwrap()]);

    assert_eq!(matches(&journal, "hunter2", &Unrestricted), 1);
    assert_eq!(matches(&journal, "hunter2", &masks), 0);
    assert_eq!(matches(&journal, "key", &masks), 1);
}

#[test]
fn values_are_kept_only_while_they_may_be() {
    let without_values = Journal::new(10, false, Clock::new(Timestamp::default));
    with_secret(&without_values);
    assert_eq!(matches(&without_values, "hunter2", &Unrestricted), 0);

    let journal = journal(10);
    with_secret(&journal);
    journal.forget_values(Some(&HashSet::from([&path("/other")])));
    assert_eq!(matches(&journal, "hunter2", &Unrestricted), 1);
    journal.forget_values(Some(&HashSet::from([&path("/key")])));
    assert_eq!(matches(&journal, "hunter2", &Unrestricted), 0);
}

#[test]
fn open_feed_loses_forgotten_values() {
    let journal = journal(10);
    with_secret(&journal);

    let mut feed = EventFeed::default();
    let mut update = || {
        let content = feed.update(&journal, &filter("", 10), &Unrestricted)?;
        Some(format!("{content:?}").contains("hunter2"))
    };
    assert_eq!(update(), Some(true));

    journal.forget_values(Some(&HashSet::from([&path("/other")])));
    assert_eq!(update(), None);
    journal.forget_values(Some(&HashSet::from([&path("/key")])));
    assert_eq!(update(), Some(false));
}

#[test]
fn late_cause_completes_the_row_of_its_deletion() {
    let journal = journal(10);
    journal.record_change(EventKind::Deleted, path("/a"), None, Zxid(1));
    explain(&journal, &revision(Some(("/a", ""))), &revision(None));

    let mut feed = EventFeed::default();
    let mut update = || feed.update(&journal, &filter("", 10), &Unrestricted);
    assert_eq!(
        Description::of(&update().unwrap().events[0]).to_string(),
        ""
    );

    let cause = |czxid| HashMap::from([((path("/a"), Zxid(czxid)), ContenderEnd::Expired)]);
    journal.record_causes(cause(2));
    assert_eq!(update(), None, "that was another znode at this path");

    journal.record_causes(cause(1));
    let content = update().unwrap();
    assert_eq!((numbers(&content.events), content.total), (vec![1], 1));
    assert_eq!(
        Description::of(&content.events[0]).to_string(),
        "The znode went with its session, which expired"
    );

    let later = journal.page(1, None, 10, &Unrestricted).events;
    assert_eq!(later[0].kind, EventKind::Cause);
}
