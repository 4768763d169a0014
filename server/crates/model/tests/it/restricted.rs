//! Revisions that are restricted by rules.

use std::sync::Arc;

use proptest::collection::vec;
use proptest::prelude::*;
use zooscope_model::{Input, Revision, Tree, TreeRules, views};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{ClusterStatus, SessionId, Timestamp, ZnodePath};

use crate::properties::{apply, assert_totals, change, path, views};
use crate::support::{at, info, lock_at, view_content};
use crate::test_tree::TestTree;

/// Hides znodes whose name contains `hidden`, and masks znodes named `masked` with everything below
/// them.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct NameRules<'a> {
    pub(crate) hidden: &'a str,
    pub(crate) masked: &'a str,
    pub(crate) is_hidden: bool,
    pub(crate) is_masked: bool,
}

impl TreeRules for NameRules<'_> {
    fn of_child(&self, name: &str) -> Option<Self> {
        let is_hidden = !self.hidden.is_empty() && name.contains(self.hidden);
        Some(Self {
            is_hidden,
            is_masked: self.is_masked || name == self.masked,
            ..*self
        })
    }

    fn is_hidden(&self) -> bool {
        self.is_hidden
    }

    fn is_masked(&self) -> bool {
        self.is_masked
    }

    fn may_hide_below(&self) -> bool {
        !self.hidden.is_empty()
    }
}

fn live(before: &Revision, tree: &Tree) -> Arc<Revision> {
    Arc::new(before.next(
        tree.clone(),
        info(ClusterStatus::Live),
        Timestamp(before.at.0 + 1_000),
    ))
}

#[test]
fn hidden_or_masked_holder_still_holds() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let full = Arc::new(zk.revision());
    let lock = lock_at(&full, "/l");
    let rules = NameRules {
        hidden: &lock.holders[0].name,
        ..NameRules::default()
    };
    let restricted = Revision::restricted(&full, &rules, None);
    let visible = lock_at(&restricted, "/l");
    assert_eq!(
        (visible.holders.len(), visible.waiters.len()),
        (0, 2),
        "the second contender still waits"
    );
    assert_eq!(visible.waiters[0].waits_for, None);

    let masked = Revision::restricted(
        &full,
        &NameRules {
            masked: "l",
            ..NameRules::default()
        },
        None,
    );
    let masked = lock_at(&masked, "/l");
    assert_eq!(masked.holders[0].path, lock.holders[0].path);
}

#[test]
fn session_age_ignores_hidden_znodes() {
    let mut zk = TestTree::default();
    zk.ephemeral("/secret", 1);
    zk.ephemeral("/open", 1);

    let rules = NameRules {
        hidden: "secret",
        ..NameRules::default()
    };
    let restricted = Revision::restricted(&Arc::new(zk.revision()), &rules, None);
    assert_eq!(views::sessions(&restricted, "", 1).rows[0].since, zk.now());
}

fn hiding(hidden: &str, full: &Arc<Revision>) -> Revision {
    let rules = NameRules {
        hidden,
        ..NameRules::default()
    };
    Revision::restricted(full, &rules, None)
}

#[test]
fn released_holder_is_listed_as_far_as_its_znode_was_visible() {
    let revision = TestTree::default().revision();
    let holder = zooscope_model::ReleasedHolder {
        lock: "/billing".parse().unwrap(),
        kind: zooscope_protocol::LockKind::Mutex,
        znode: "/billing/lock-0000000001".parse().unwrap(),
        session: SessionId(1),
        name: Some("worker-1".to_owned()),
        name_sources: Default::default(),
        address: Some("10.0.0.7:4000".to_owned()),
        released: revision.at,
        is_listed: true,
        newest_czxid: Default::default(),
        has_reacquired: false,
        has_ended: false,
        chain: None,
    };
    let full = Arc::new(revision.apply(Input::ReleasedHolders(vec![holder]), revision.at));

    // This counts the sessions that a search finds by the name, by the address and by the session
    // id.
    let matches = |revision: &Revision| {
        ["worker-1", "10.0.0.7", "0x1"].map(|query| views::sessions(revision, query, 9).total)
    };
    let masking = NameRules {
        masked: "billing",
        ..NameRules::default()
    };
    let masked = Revision::restricted(&full, &masking, None);
    let hidden = hiding("billing", &full);

    assert_eq!(matches(&hiding("other", &full)), [1, 1, 1]);
    assert_eq!(matches(&masked), [0, 1, 1]);
    assert_eq!(matches(&hidden), [0, 0, 0]);
    assert_eq!(views::session(&hidden, SessionId(1)).session, None);
}

#[test]
fn sessions_with_only_hidden_znodes_are_not_listed() {
    let mut zk = TestTree::default();
    zk.ephemeral("/open", 1);
    zk.ephemeral("/secret", 2);
    let restricted = hiding("secret", &Arc::new(zk.revision()));

    let list = views::sessions(&restricted, "", 9);
    assert_eq!((list.total, list.rows[0].session), (1, SessionId(1)));
    assert_eq!(views::session(&restricted, SessionId(2)).session, None);
}

#[test]
fn blocked_totals_leave_out_hidden_locks() {
    let mut zk = TestTree::default();
    zk.kazoo("/open", &[1, 2]);
    zk.kazoo("/secret", &[2, 3, 4, 5]);
    let full = Arc::new(zk.revision());

    let totals = |revision: &Revision| {
        let graph = views::waits(revision);
        [
            lock_at(revision, "/open").blocked_total,
            views::sessions(revision, "", 9).rows[0].blocked_total,
            graph.sessions[0].blocked_total,
            graph.edges.len() as u32,
        ]
    };
    assert_eq!(totals(&full), [4; 4]);
    assert_eq!(totals(&hiding("secret", &full)), [1; 4]);
}

#[test]
fn counts_leave_out_hidden_waiters() {
    let mut zk = TestTree::default();
    zk.kazoo("/l", &[1, 2, 3]);
    let full = Arc::new(zk.revision());
    let restricted = hiding(&lock_at(&full, "/l").waiters[0].name, &full);

    let lock = lock_at(&restricted, "/l");
    assert_eq!((lock.waiter_count, lock.blocked_total), (1, 1));
    assert_eq!(crate::support::overview(&restricted).waiter_count, 1);

    let statistics = views::statistics(&restricted);
    assert_eq!(
        (statistics.waiters, statistics.znodes),
        (1, full.tree.len() - 1)
    );
}

#[test]
fn unrestricted_subtrees_are_shared() {
    let mut zk = TestTree::default();
    zk.create("/open/a", 0, b"x");
    zk.create("/secret/b", 0, b"x");

    let rules = NameRules {
        hidden: "secret",
        ..NameRules::default()
    };
    let visible = zk.tree.restricted(&rules, None);
    let child = |tree: &Tree| std::ptr::from_ref(tree.get(&at("/open/a")).unwrap());
    assert_eq!(child(&visible), child(&zk.tree));

    let open = NameRules {
        hidden: "nothing",
        ..NameRules::default()
    };
    assert!(zk.tree.restricted(&open, None).is_same(&zk.tree));
}

mod heavy {
    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(300))]

        #[test]
        fn updated_restricted_revision_equals_new_one(
            batches in vec(vec(change(), 1..12), 1..6),
            hidden in prop_oneof![Just("s"), Just("leases"), Just("-lock-"), Just("0000000001")],
            masked in prop_oneof![Just("a"), Just("s"), Just("locks")],
            at in path(),
        ) {
            let rules = NameRules { hidden, masked, ..NameRules::default() };
            let mut tree = Tree::default();
            let mut full = Arc::new(Revision::first(info(ClusterStatus::Scanning), Timestamp(0)));
            let mut restricted = Revision::restricted(&full, &rules, None);
            for batch in &batches {
                apply(&mut tree, batch);
                full = live(&full, &tree);
                restricted = Revision::restricted(&full, &rules, Some(&restricted));
                let expected = Revision::restricted(&full, &rules, None);
                for view in views(&at) {
                    prop_assert_eq!(view_content(&restricted, &view), view_content(&expected, &view), "{:?}", view);
                }
                let is_hidden = |path: &ZnodePath| path.segments().any(|name| name.contains(hidden));
                let visible: Vec<_> = full.tree.walk().filter(|(path, _)| !is_hidden(path)).collect();
                prop_assert_eq!(restricted.tree.len(), visible.len() as u64);
                assert_totals(restricted.tree.root());
                for ((path, znode), (original_path, original)) in restricted.tree.walk().zip(visible) {
                    prop_assert_eq!(&path, &original_path);
                    let is_masked = path.segments().any(|name| name == masked);
                    prop_assert_eq!(znode.data(), if is_masked { b"" } else { original.data() }, "{}", path);
                    if znode.child_count() != original.child_count() {
                        prop_assert_eq!(znode.stat().num_children as usize, znode.child_count());
                    }
                }
                for path in views::lock_paths(&restricted, "", LockSort::Path) {
                    prop_assert!(!is_hidden(&path), "{}", path);
                }
            }
        }
    }
}
