//! The watches that pages show: the watchers of a znode, and the watch of a waiter.

use std::sync::Arc;

use zooscope_model::views::Query;
use zooscope_model::{Revision, SessionReport, ZnodeWatches};
use zooscope_protocol::SessionId;
use zooscope_protocol::access::redact::Unrestricted;
use zooscope_protocol::stream::view::{LockQuery, WatchersQuery};

use crate::restricted::NameRules;
use crate::support::{all_locks, at, findings, watches, with_report};
use crate::test_tree::TestTree;

/// Returns the number of sessions that watch a znode, and their ids. Returns `None` if no report
/// covers the znode.
fn watchers(revision: &Revision, path: &str) -> Option<(u32, Vec<i64>)> {
    let watchers = WatchersQuery(&at(path)).answer(revision, &Unrestricted)?;
    let sessions = watchers.sessions.iter().map(|watcher| watcher.session.0);
    Some((watchers.total, sessions.collect()))
}

#[test]
fn watchers_omit_hidden_znodes_and_sessions() {
    let mut zk = TestTree::default();
    zk.ephemeral("/barrier", 3);
    zk.ephemeral("/secret/member", 2);

    let sessions = || [SessionId(1), SessionId(2)].into();
    let report = SessionReport {
        at: zk.now(),
        znode_watches: ZnodeWatches {
            by_path: [(at("/barrier"), sessions()), (at("/secret"), sessions())].into(),
            ..ZnodeWatches::default()
        },
        ..SessionReport::default()
    };
    let full = Arc::new(with_report(&zk.revision(), report));
    assert_eq!(watchers(&full, "/barrier"), Some((2, vec![1, 2])));
    assert_eq!(watchers(&full, "/"), None, "it was not requested");
    assert_eq!((all_locks(&full), findings(&full)), (vec![], vec![]));

    let rules = NameRules {
        hidden: "secret",
        ..NameRules::default()
    };
    let restricted = Revision::restricted(&full, &rules, None);
    assert_eq!(watchers(&restricted, "/barrier"), Some((1, vec![1])));
    assert_eq!(watchers(&restricted, "/secret"), None);
}

#[test]
fn watch_of_waiter_needs_a_report() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let reported = |revision: &Revision| -> Vec<bool> {
        let query = LockQuery {
            path: &at("/l"),
            max_members: 10,
        };
        let waiters = query.answer(revision, &Unrestricted).waiters;
        waiters
            .iter()
            .map(|waiter| waiter.is_watch_reported)
            .collect()
    };

    let now = zk.revision();
    assert_eq!(reported(&now), [false, false]);

    // The last waiter watches the holder instead of its predecessor.
    let report = watches(&now, "/l", 2, &[(&zk.nth_child("/l", 0), &[2, 3])]);
    assert_eq!(reported(&with_report(&now, report)), [true, false]);
}
