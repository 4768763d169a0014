//! Tests the declarations that tell the console what it cannot know about an application: notes,
//! `actions = false`, and the kind of a path, such as lock or election.

use std::sync::Arc;

use zooscope_model::{Catalog, DeclaredRecipe, Input, Revision, plan, views};
use zooscope_protocol::action::{SessionTarget, WarningCode};
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{
    Action, Confidence, Declaration, FindingCode, LockKind, LockMode, RefusalCode, SessionId,
    Severity, Timestamp,
};

use crate::recorder::{assert_same_views, recorded_znodes};
use crate::support::{
    all_locks, assert_contains, at, codes, declarations, expect_finding, findings, lock_at, target,
    try_plan,
};
use crate::test_tree::TestTree;

const RUNBOOK: &str = "https://wiki.example/pay?step=1#locks";

fn annotation(path: &str) -> Declaration {
    Declaration::new("team".to_owned(), path.to_owned())
}

fn with_note(path: &str) -> Declaration {
    Declaration {
        note: Some("Ask the billing team.".to_owned()),
        runbook: Some(RUNBOOK.to_owned()),
        ..annotation(path)
    }
}

/// Returns the revision with a declaration, at a time when every wait has passed all thresholds.
fn declare(zk: &TestTree, declaration: Declaration) -> Revision {
    let later = Timestamp(zk.now().0 + 700_000);
    zk.revision()
        .apply(Input::Declarations(declarations([declaration])), later)
}

fn release(revision: &Revision, lock: &str) -> Action {
    Action::Release((&lock_at(revision, lock).holders[0]).into())
}

fn evict(session: i64) -> Action {
    Action::Evict(SessionTarget {
        session: SessionId(session),
    })
}

#[test]
fn plans_say_that_the_application_is_unknown() {
    let mut zk = TestTree::default();
    zk.kazoo("/a", &[1]);
    zk.kazoo("/b", &[1]);
    zk.kazoo("/contended", &[1, 2]);
    zk.dir("/q/entry-100-0000000000");
    zk.dir("/q/entry-100-0000000001");
    let now = zk.revision();

    let warnings = |action| codes(&try_plan(&now, &action).unwrap().warnings);
    assert!(warnings(release(&now, "/a")).ends_with(&["unknown_application", "no_waiters"]));
    assert!(warnings(release(&now, "/contended")).ends_with(&["unknown_application"]));

    let item = target(&now, "/q/entry-100-0000000000");
    for action in [Action::Requeue(item.clone().into()), Action::Delete(item)] {
        assert!(warnings(action).contains(&"unknown_consumers"));
    }

    let eviction = try_plan(&now, &evict(1)).unwrap();
    let last = eviction.warnings.last().unwrap().to_string();
    assert_contains(&last, "no client waiting for `/a` or for 1 other lock,");
}

#[test]
fn note_is_in_plans_and_findings_below_its_path() {
    let mut zk = TestTree::default();
    zk.kazoo("/billing/locks/pay", &[1, 2]);
    zk.kazoo("/other", &[3]);
    let now = declare(&zk, with_note("/billing"));
    let note = with_note("/").team_note().unwrap();

    let notes = |action| try_plan(&now, &action).unwrap().notes;
    assert_eq!(notes(release(&now, "/other")), []);
    for action in [release(&now, "/billing/locks/pay"), evict(1)] {
        assert_eq!(notes(action), std::slice::from_ref(&note));
    }

    let finding = expect_finding(&now, FindingCode::WaitingLong);
    assert_eq!(finding.note.as_deref(), Some(&note));

    let recipe = |revision| lock_at(revision, "/billing/locks/pay").recipe;
    assert_eq!(recipe(&now), recipe(&zk.revision()));

    let declared = DeclaredRecipe::new(with_note("/billing")).unwrap();
    let trial = views::trial(&now, declared, String::new()).unwrap();
    assert_eq!((trial.paths, trial.matches[0].waiting), (1, 1));
}

#[test]
fn declaration_switches_actions_off() {
    let mut zk = TestTree::default();
    zk.kazoo("/app/billing/lock", &[1, 2]);
    zk.kazoo("/other", &[1]);
    zk.dir("/app/billing/q/entry-100-0000000000");
    zk.dir("/app/billing/q/entry-100-0000000001");

    let off = Declaration {
        actions: false,
        ..with_note("/app/billing")
    };
    let now = declare(&zk, off);

    let item = target(&now, "/app/billing/q/entry-100-0000000000");
    for action in [
        release(&now, "/app/billing/lock"),
        Action::Requeue(item.clone().into()),
        Action::Delete(item),
    ] {
        let refusal = plan(&now, "demo", &action).unwrap_err();
        assert_eq!(refusal.code, RefusalCode::NotAllowed);
        assert_contains(&refusal.to_string(), RUNBOOK);
    }

    let eviction = try_plan(&now, &evict(1)).unwrap();
    assert_eq!(eviction.scope, at("/other"));
    assert_eq!(eviction.excluded.len(), 1);

    let queue = views::queue(&now, &at("/app/billing/q")).unwrap();
    assert_contains(
        &queue.protection.unwrap().to_string(),
        "disables actions on",
    );
    assert!(lock_at(&now, "/app/billing/lock").protection.is_some());
    assert_eq!(lock_at(&now, "/other").protection, None);
}

#[test]
fn changes_need_a_rule_where_actions_are_off() {
    let mut zk = TestTree::default();
    zk.dir("/app/billing/config");
    zk.dir("/app/other");

    let off = Declaration {
        actions: false,
        ..annotation("/app/billing")
    };
    let now = declare(&zk, off);

    let is_protected = |action| {
        let warnings = try_plan(&now, &action).unwrap().warnings;
        warnings
            .iter()
            .any(|warning| warning.code() == WarningCode::Protection)
    };
    assert!(is_protected(Action::Delete(target(
        &now,
        "/app/billing/config"
    ))));
    assert!(is_protected(Action::DeleteTree(target(&now, "/app"))));
    assert!(!is_protected(Action::Delete(target(&now, "/app/other"))));
}

#[test]
fn mark_decides_whether_a_long_wait_is_a_problem() {
    let mut zk = TestTree::default();
    zk.kazoo("/locks/a", &[1, 2]);

    let mark = |path, kind| {
        declare(
            &zk,
            Declaration {
                kind: Some(kind),
                ..annotation(path)
            },
        )
    };
    let severity = |revision| expect_finding(revision, FindingCode::WaitingLong).severity;

    // A declared kind applies only to the path that it matches, so marking the parent leaves the
    // lock unmarked.
    let unmarked = mark("/locks", DeclaredKind::Mutex);
    assert_eq!(
        lock_at(&unmarked, "/locks/a").kind_evidence,
        KindEvidence::Missing
    );
    assert_eq!(severity(&unmarked), Severity::Warn);

    let mutex = mark("/locks/a", DeclaredKind::Mutex);
    assert_eq!(
        lock_at(&mutex, "/locks/a").kind_evidence,
        KindEvidence::Declaration
    );
    assert_eq!(severity(&mutex), Severity::Critical);

    let election = mark("/locks/*", DeclaredKind::Election);
    let lock = lock_at(&election, "/locks/a");
    assert_eq!(
        (lock.kind, lock.holders[0].mode),
        (LockKind::Election, LockMode::Candidate)
    );
    assert_eq!(findings(&election), []);
    assert_eq!(
        election.catalog,
        Catalog::of(&zk.tree, election.declarations().clone())
    );

    let removed = election.apply(Input::Declarations(Arc::default()), election.at);
    assert_eq!(lock_at(&removed, "/locks/a").kind, LockKind::Mutex);
}

#[test]
fn invalid_annotation_names_its_key() {
    let key = |declaration| DeclaredRecipe::new(declaration).unwrap_err().key();

    for url in [
        "javascript:alert(1)",
        "/wiki",
        "https://",
        "https:///a",
        "https://a/b c",
        "https://a/>",
    ] {
        let runbook = Some(url.to_owned());
        assert_eq!(
            key(Declaration {
                runbook,
                ..annotation("/a")
            }),
            "runbook",
            "{url}"
        );
    }

    for text in [" ", "a\nb", &"a".repeat(1_001)] {
        let note = Some(text.to_owned());
        assert_eq!(
            key(Declaration {
                note,
                ..annotation("/a")
            }),
            "note"
        );
    }

    let kind = Some(DeclaredKind::Group);
    let members = Some(".*".to_owned());
    assert_eq!(key(annotation("/a")), "kind");
    assert_eq!(
        key(Declaration {
            kind,
            ..with_note("/a")
        }),
        "members"
    );
    assert_eq!(
        key(Declaration {
            members,
            ..annotation("/a")
        }),
        "kind"
    );
}

#[test]
fn fields_are_validated_and_change_no_rule() {
    let with_fields = |fields: &[&str]| Declaration {
        fields: fields.iter().copied().map(str::to_owned).collect(),
        ..annotation("/a")
    };

    let long = "a".repeat(101);
    for (fields, reason) in [
        (vec!["a", "b", "c"], "at most two"),
        (vec!["a", "\"a\""], "are the same"),
        (vec![""], "write each field"),
        (vec!["a b"], "write each field"),
        (vec![long.as_str()], "100 characters"),
        (vec!["priority"], "double quotes"),
    ] {
        let error = DeclaredRecipe::new(with_fields(&fields)).unwrap_err();
        assert_eq!(error.key(), "fields");
        assert!(error.to_string().contains(reason), "{fields:?}: {error}");
    }

    let setting = with_fields(&["\"priority\"", "args.tenant"]);
    let revision = declare(&TestTree::default(), setting);
    let rules = revision.declarations().rules(&"/a".parse().unwrap());
    assert_eq!(rules, zooscope_model::PathRules::default());
}

#[test]
fn list_of_processes_is_no_election() {
    // This returns the kind that is detected for two sequential znodes with this label. A `#` in
    // the label stands for the number of the client.
    let kind = |label: &str| {
        let mut zk = TestTree::default();
        for number in 1..=2 {
            let label = label.replace('#', &number.to_string());
            zk.ephemeral(
                &format!("/ci/components/scheduler/{label}{number:010}"),
                number,
            );
        }
        let [lock] = all_locks(&zk.revision()).try_into().unwrap();
        lock.kind
    };

    for host in [
        "ci-master-#",
        "master#",
        "db-master",
        "ci-master-#-",
        "leader-#",
        "ci-lock-#",
        "leader.example.com",
    ] {
        assert_eq!(kind(host), LockKind::Group, "{host}");
    }
    for role in [
        "master-",
        "leader_",
        "candidate-#-",
        "a#-lock-",
        "lock-#-",
        "lock",
    ] {
        assert_ne!(kind(role), LockKind::Group, "{role}");
    }
}

fn stated(path: &str, kind: DeclaredKind) -> Declaration {
    Declaration {
        kind: Some(kind),
        ..Declaration::new(String::new(), path.to_owned())
    }
}

/// Declares the kind of a path. Also checks that a restart gives the same result, and that removing
/// the setting leaves no trace.
fn state_kind(zk: &TestTree, path: &str, kind: DeclaredKind) -> Revision {
    let now = declare(zk, stated(path, kind));
    assert_eq!(
        now.catalog,
        Catalog::of(&zk.tree, now.declarations().clone())
    );

    let removed = now.apply(Input::Declarations(Arc::default()), now.at);
    assert_eq!(removed.catalog, zk.revision().catalog);
    assert_eq!(
        removed.coordination_paths(),
        zk.revision().coordination_paths()
    );
    now
}

#[test]
fn stated_lock_is_certain_in_each_form() {
    for (znodes, can_release) in [
        (
            &["/app/stock/lock-0000000000", "/app/stock/lock-0000000001"][..],
            true,
        ),
        (
            &["/app/stock/web-a-0000000000", "/app/stock/web-b-0000000001"],
            true,
        ),
        (&["/app/stock/ann", "/app/stock/bob"], false),
        (&["/app/stock"], true),
    ] {
        let mut zk = TestTree::default();
        for (session, znode) in (1..).zip(znodes) {
            zk.ephemeral(znode, session);
        }

        let now = state_kind(&zk, "/app/*", DeclaredKind::Mutex);
        let lock = lock_at(&now, "/app/stock");
        assert_eq!(
            (lock.confidence, lock.holders[0].path.as_str()),
            (Confidence::Declared, znodes[0])
        );
        assert_eq!(
            try_plan(&now, &release(&now, "/app/stock")).is_ok(),
            can_release,
            "{znodes:?}"
        );
        assert_same_views(&now, &recorded_znodes(&now), znodes[0]);

        assert_eq!(
            all_locks(&state_kind(&zk, "/app/stock", DeclaredKind::Plain)),
            []
        );
    }
}

#[test]
fn stated_queue_needs_numbers_only_for_actions() {
    // Only the first pair has sequence numbers. The digits in the last two pairs are far above the
    // directory's counter, so they are times or ids.
    for (names, can_requeue) in [
        (["log-0000000000", "log-0000000001"], true),
        (["zebra", "aardvark"], false),
        (["job-1767400099", "job-1767400001"], false),
        (["order-0004711000", "order-0004711001"], false),
    ] {
        let mut zk = TestTree::default();
        for name in names {
            zk.dir(&format!("/work/{name}"));
        }

        let now = state_kind(&zk, "/work", DeclaredKind::Queue);
        let queue = views::queue(&now, &at("/work")).unwrap();
        assert_eq!((queue.confidence, queue.depth), (Confidence::Declared, 2));

        let first = format!("/work/{}", names[0]);
        let requeue = Action::Requeue(target(&now, &first).into());
        assert_eq!(try_plan(&now, &requeue).is_ok(), can_requeue, "{names:?}");

        let later = (0..400).fold(now, |now, _| now.tick(Timestamp(now.at.0 + 1_000)).unwrap());
        let finding = expect_finding(&later, FindingCode::NoConsumer);
        assert_eq!(
            (finding.severity, &finding.members[0]),
            (Severity::Warn, &at(&first))
        );
    }
}

#[test]
fn stated_kind_keeps_a_library_and_shows_an_empty_directory() {
    let mut zk = TestTree::default();
    zk.kazoo("/locks/pay", &[1, 2]);
    for path in [
        "/locks/new",
        "/jobs/new",
        "/jobs/mail/entries/entry-100-0000000000",
        "/jobs/mail/taken",
    ] {
        zk.dir(path);
    }

    let now = state_kind(&zk, "/locks/*", DeclaredKind::Mutex);
    assert_eq!(lock_at(&now, "/locks/pay").confidence, Confidence::Certain);
    assert!(lock_at(&now, "/locks/new").is_free());
    assert_eq!(
        all_locks(&state_kind(&zk, "/locks/**", DeclaredKind::Mutex)).len(),
        1
    );

    let now = state_kind(&zk, "/jobs/*", DeclaredKind::Queue);
    let queue = |path| views::queue(&now, &at(path)).map(|queue| (queue.confidence, queue.depth));
    assert_eq!(queue("/jobs/mail"), Some((Confidence::Certain, 1)));
    assert_eq!(queue("/jobs/new"), Some((Confidence::Declared, 0)));
}

#[test]
fn no_kind_lifts_the_protection_of_an_application() {
    let mut zk = TestTree::default();
    zk.dir("/kafka/brokers/topics");
    zk.dir("/kafka/controller_epoch");
    let znodes = ["/kafka/brokers/ids/7", "/kafka/controller"];
    for znode in znodes {
        zk.ephemeral(znode, 1);
    }

    for kind in [
        DeclaredKind::Mutex,
        DeclaredKind::Election,
        DeclaredKind::Queue,
        DeclaredKind::Plain,
    ] {
        for (path, znode) in [
            ("/kafka/brokers/ids", znodes[0]),
            (znodes[0], znodes[0]),
            (znodes[1], znodes[1]),
        ] {
            let now = state_kind(&zk, path, kind);
            assert!(
                try_plan(&now, &Action::Release(target(&now, znode))).is_err(),
                "{kind:?} at {path}"
            );

            let deletion = try_plan(&now, &Action::Delete(target(&now, znode))).ok();
            assert!(
                deletion.is_none_or(|plan| codes(&plan.warnings).contains(&"protection")),
                "{kind:?} at {path}"
            );
        }
    }
}

#[test]
fn stated_queue_counts_items_with_children_but_not_its_lock() {
    let mut zk = TestTree::default();
    zk.dir("/work/a/payload");
    zk.dir("/work/b");
    zk.ephemeral("/work/b/lock", 1);
    zk.ephemeral("/work/lock", 1);

    let now = state_kind(&zk, "/work", DeclaredKind::Queue);
    assert_eq!(views::queue(&now, &at("/work")).unwrap().depth, 2);
}
