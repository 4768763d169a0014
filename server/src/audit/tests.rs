use zooscope_changes::SavedChange;
use zooscope_protocol::action::Restore;
use zooscope_protocol::action::audit::AuditIdentity;
use zooscope_protocol::action::refusal::SignInRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{AclEntry, Action, Stat, Zxid};

use super::*;

pub(super) fn config() -> config::Audit {
    let masks = vec![zooscope_protocol::PathPattern::parse("/secret/**").unwrap()];
    config::Audit {
        keep_days: 365,
        data_bytes: 8,
        masks,
    }
}

fn new_log() -> (tempfile::TempDir, AuditLog) {
    let folder = tempfile::tempdir().unwrap();
    let audit = AuditLog::open(folder.path(), &config()).unwrap();
    (folder, audit)
}

pub(crate) fn plan(path: &str) -> Plan {
    let json = serde_json::json!({
        "digest": "d", "action": {"type": "release", "path": path, "czxid": "7", "version": 0, "session": "0x1"},
        "scope": ZnodePath::parse(path).unwrap().parent().unwrap(), "steps": [], "guards": [], "warnings": [],
        "effects": [{"code": "next_holder", "sentence": "a long name acquires"}], "confirm": {"what": {"code": "lock_name", "sentence": "w"}, "expected": "e"},
        "identities": [{"path": path, "czxid": "7", "version": 0, "session": "0x1", "created": "2026-01-01T00:00:00Z", "identity": "a long name"}]
    });
    serde_json::from_value(json).unwrap()
}

fn author(name: &str, address: &str) -> Author {
    Author::unauthenticated(name, address.parse().unwrap())
}

fn release(id: &str, path: &str) -> AuditEntry {
    AuditEntry {
        cluster: "c".to_owned(),
        path: Some(path.to_owned()),
        identity: Some(AuditIdentity {
            czxid: Zxid(7),
            version: 0,
            session: None,
        }),
        reason: Some("it is\r\n=stuck".to_owned()),
        ticket: Some("OPS-1".to_owned()),
        ..new_action(author("ann", "10.0.0.1"), id, AuditKind::Release)
    }
}

async fn record_release(audit: &AuditLog, id: &str, path: &str) {
    audit
        .record_intent(&release(id, path), &plan(path))
        .await
        .unwrap();
}

async fn record_refusal(audit: &AuditLog, action: &AuditEntry, detail: &str) {
    audit
        .record_outcome(
            action,
            AuditOutcome::Refused,
            Some(failure(&detail).into()),
            None,
        )
        .await
        .unwrap();
}

fn denial() -> Refusal {
    SignInRefusal::WrongPassword.into()
}

fn snapshot(path: &str) -> ZnodeSnapshot {
    let acl = vec![AclEntry {
        scheme: "digest".into(),
        id: "bob:aGFzaA==".into(),
        permissions: 31,
    }];
    let path = ZnodePath::parse(path).unwrap();

    ZnodeSnapshot {
        path,
        data: Some(b"0123456789".to_vec()),
        acl: acl.into(),
        change: SavedChange::Deleted,
        stat: Stat::default(),
    }
}

async fn matching_entries(audit: &AuditLog, filter: Filter) -> Vec<u64> {
    audit
        .page(filter, 100)
        .await
        .unwrap()
        .items
        .iter()
        .map(|entry| entry.seq)
        .collect()
}

async fn intent(audit: &AuditLog, audit_id: &str) -> AuditEntry {
    let action = audit.action(audit_id).await.unwrap();
    action.unwrap().lines.remove(0)
}

#[test]
fn event_of_a_failed_action_gives_the_cause() {
    let entry = release("a", "/lock/holder");
    let refusal = ExecutionRefusal::AclForbids.into();
    let cause = Statement::from(AuditDetail::Refused { refusal });
    let sentence =
        |outcome| Statement::from(event_note(&entry, Some(outcome), Some(&cause))).to_string();

    assert_eq!(
        sentence(AuditOutcome::Refused),
        format!("Release failed: {cause} (attempted by ann)")
    );
    assert!(sentence(AuditOutcome::Done).ends_with("=stuck"));
}

#[tokio::test]
async fn open_action_survives_restart_until_resolved() {
    let (folder, audit) = new_log();
    record_release(&audit, "a", "/l/x").await;
    record_release(&audit, "b", "/l/y").await;
    record_refusal(&audit, &release("b", "/l/y"), "gone").await;
    record_release(&audit, "c", "/l/z").await;
    audit
        .record_outcome(&release("c", "/l/z"), AuditOutcome::Unknown, None, None)
        .await
        .unwrap();
    drop(audit);

    let audit = AuditLog::open(folder.path(), &config()).unwrap();
    audit.record_missing_marker("c").await.unwrap();
    let open = audit.open_actions().await.unwrap();
    let open: Vec<_> = open
        .iter()
        .map(|entry| (&*entry.audit_id, entry.has_marker))
        .collect();
    assert_eq!(open, [("a", Some(true)), ("c", Some(false))]);
    record_refusal(&audit, &release("a", "/l/x"), "gone").await;
    assert_eq!(audit.open_actions().await.unwrap().len(), 1);
}

#[tokio::test]
async fn interrupted_event_is_closed_once() {
    let (_folder, audit) = new_log();
    let event = audit
        .record_event_intent(
            author("ann", "::1"),
            AuditKind::Recipe,
            AuditDetail::ReceiverTested {
                host: Verbatim::new("billing"),
            },
        )
        .await
        .unwrap();
    for _ in 0..2 {
        audit.close_open_events().await.unwrap();
        let lines = audit.action(&event.audit_id).await.unwrap().unwrap().lines;
        assert_eq!(lines.len(), 2, "{lines:?}");
        assert_eq!(lines[1].outcome, Some(AuditOutcome::Unknown));
    }
}

fn text(text: &str) -> Option<String> {
    Some(text.to_owned())
}

fn outcome(outcome: AuditOutcome) -> Option<OutcomeFilter> {
    Some(OutcomeFilter::Is(outcome))
}

/// Returns a time that is later than all entries written so far.
fn soon() -> Timestamp {
    Timestamp(clock::now().0 + 1)
}

#[tokio::test]
async fn filters_select_matching_entries() {
    let (_folder, audit) = new_log();
    record_release(&audit, "a", "/l/x").await;
    record_refusal(&audit, &release("a", "/l/x"), "100% gone").await;
    audit
        .record_intent(&release("b", "/l"), &plan("/l/y"))
        .await
        .unwrap();
    audit
        .record_denial(
            author("bob_", "::1"),
            AuditKind::Login,
            None,
            None,
            denial(),
        )
        .await;

    // A case sets a filter, and lists the numbers of the entries that must match. Entry 1 is the
    // intent of `a`, 2 its refusal, 3 the intent of `b`, and 4 the denied login.
    type Case = (fn(&mut Filter), &'static [u64]);
    let cases: [Case; 23] = [
        (|_| {}, &[4, 3, 2, 1]),
        (|f| f.after = Some(3), &[2, 1]),
        (|f| f.listed = Listed::Actions, &[4, 3, 2]),
        (|f| f.who = text("ANN"), &[3, 2, 1]),
        (|f| f.who = text("10.0.0"), &[3, 2, 1]),
        (|f| f.who = text("bob_"), &[4]),
        (|f| f.who = text("bo_"), &[]),
        (|f| f.kinds = vec![AuditKind::Login, AuditKind::Mute], &[4]),
        (|f| f.cluster = text("c"), &[3, 2, 1]),
        (|f| f.path = ZnodePath::parse("/l").ok(), &[3, 2, 1]),
        (|f| f.path = ZnodePath::parse("/l/x").ok(), &[2, 1]),
        (|f| f.path = ZnodePath::parse("/").ok(), &[4, 3, 2, 1]),
        (|f| f.outcome = outcome(AuditOutcome::Refused), &[2]),
        (|f| f.outcome = outcome(AuditOutcome::Denied), &[4]),
        (|f| f.outcome = Some(OutcomeFilter::Open), &[3]),
        (
            |f| f.outcome = Some(OutcomeFilter::IsNot(AuditOutcome::Denied)),
            &[3, 2, 1],
        ),
        (|f| f.concerns = Some(Vec::new()), &[]),
        (
            |f| f.concerns = Some(vec![ZnodePath::parse("/l/x").unwrap()]),
            &[2, 1],
        ),
        (|f| f.text = text("0% g"), &[2]),
        (|f| (f.text, f.ignores_details) = (text("0% g"), true), &[]),
        (|f| f.text = text("ops-1"), &[3, 2, 1]),
        (|f| f.from = Some(soon()), &[]),
        (
            |f| (f.to, f.text) = (Some(soon()), text("stuck")),
            &[3, 2, 1],
        ),
    ];

    for (set, expected) in cases {
        let mut filter = Filter::default();
        set(&mut filter);

        let found = matching_entries(&audit, filter.clone()).await;
        assert_eq!(found, expected, "{filter:?}");
    }

    let page = audit.page(Filter::default(), 3).await.unwrap();
    assert_eq!((page.items.len(), page.next), (3, Some(2)));
    let rest = audit
        .page(
            Filter {
                after: page.next,
                ..Filter::default()
            },
            3,
        )
        .await
        .unwrap();
    assert_eq!((rest.items.len(), rest.next), (1, None));
}

#[tokio::test]
async fn snapshots_are_stored_whole_and_shown_redacted() {
    let (folder, audit) = new_log();
    assert!(matches!(
        audit.record_missing_marker("a").await,
        Err(AuditError::NoIntent(_))
    ));

    record_release(&audit, "a", "/secret/l/x").await;
    let snapshots = vec![snapshot("/l/x"), snapshot("/secret/l/x")];
    audit
        .save_snapshots(&intent(&audit, "a").await, snapshots.clone())
        .await
        .unwrap();
    assert_eq!(audit.snapshots("a").await.unwrap(), snapshots);

    let action = audit.action("a").await.unwrap().unwrap();
    let [open, masked] = action.snapshots.as_slice() else {
        panic!("{:?}", action.snapshots)
    };

    assert_eq!(
        (open.data.0.as_slice(), open.truncated, open.masked),
        (b"01234567".as_slice(), true, false)
    );
    assert_eq!(
        (masked.data.0.as_slice(), masked.truncated, masked.masked),
        (b"".as_slice(), true, true)
    );
    assert_eq!(open.acl[0].id, "bob:…");

    let plan = action.lines[0].plan.as_ref().unwrap();
    assert!(!plan.to_string().contains("long name"), "{plan}");
    assert_eq!(plan["identities"][0]["path"], "/secret/l/x");
    assert_eq!(action.lines[1].phase, AuditPhase::Snapshot);
    assert_eq!(verify(folder.path(), None, &[]).unwrap().entries, 2);

    record_release(&audit, "b", "/l/x").await;
    let plan = audit.action("b").await.unwrap().unwrap().lines[0]
        .plan
        .clone()
        .unwrap();
    assert_eq!(plan["identities"][0]["identity"], "a long n", "cut");
}

#[tokio::test]
async fn every_kind_of_snapshot_is_loaded_and_archived() {
    let (folder, audit) = new_log();
    let written = [7; 32];
    let stat = Stat {
        czxid: Zxid(1),
        mzxid: Zxid(2),
        ctime: Timestamp(3),
        mtime: Timestamp(4),
        version: -5,
        cversion: 6,
        aversion: 7,
        ephemeral_owner: -8,
        data_length: 9,
        num_children: 10,
        pzxid: Zxid(11),
    };
    let changed = |path, change| ZnodeSnapshot {
        change,
        stat,
        ..snapshot(path)
    };
    let mut snapshots = vec![
        changed("/null", SavedChange::Deleted),
        changed("/empty", SavedChange::DataReplaced { written }),
        changed("/parent", SavedChange::EmptiedParent),
        changed("/new", SavedChange::Created { written }),
        changed("/acl", SavedChange::AclReplaced { written }),
        changed("/large", SavedChange::Deleted),
    ];
    snapshots[0].data = None;
    snapshots[1].data = Some(Vec::new());
    snapshots[3].acl = Arc::default();
    snapshots[5].data = Some(vec![1; 2 * 1024 * 1024]);

    record_release(&audit, "a", "/l/x").await;
    audit
        .save_snapshots(&intent(&audit, "a").await, snapshots.clone())
        .await
        .unwrap();
    assert!(audit.snapshots("a").await.unwrap() == snapshots);

    // The action leaves `/large` unchanged, so that snapshot is neither listed nor loaded below.
    let unchanged = [snapshots.pop().unwrap().path].into();
    audit
        .conclude_action(
            &release("a", "/l/x"),
            AuditOutcome::Done,
            None,
            None,
            unchanged,
        )
        .await;
    let listed = audit.action("a").await.unwrap().unwrap().snapshots;
    let listed: Vec<_> = listed
        .iter()
        .map(|znode| (znode.path.as_str(), znode.is_null))
        .collect();
    assert_eq!(
        listed,
        [("/null", true), ("/empty", false), ("/acl", false)]
    );

    let file = archive::archive(&audit.store, soon()).unwrap().unwrap();
    assert_eq!(verify(folder.path(), Some(&file), &[]).unwrap().entries, 4);
    let archived = rusqlite::Connection::open(file).unwrap();
    assert_eq!(snapshot::load_snapshots(&archived, "a").unwrap(), snapshots);
}

#[tokio::test]
async fn undos_are_found_with_their_outcomes() {
    let (_folder, audit) = new_log();
    let record_undo = async |id, undone: &str| {
        let entry = AuditEntry {
            kind: AuditKind::Restore,
            undoes: Some(undone.to_owned()),
            ..release(id, "/l/x")
        };
        let restore = Restore::new(undone.to_owned());
        let mut plan = plan("/l/x");
        plan.work.action = Action::Restore(restore);

        audit.record_intent(&entry, &plan).await.unwrap();
        entry
    };

    let old = record_undo("old", "a").await;
    record_refusal(&audit, &old, "gone").await;
    record_undo("other", "ab").await;
    record_undo("new", "a").await;
    audit.record_missing_marker("new").await.unwrap();

    let undos = audit.undos_of("a").await.unwrap();
    let undos: Vec<_> = undos
        .iter()
        .map(|(intent, outcome)| (&*intent.audit_id, *outcome))
        .collect();
    assert_eq!(undos, [("old", Some(AuditOutcome::Refused)), ("new", None)]);
}

#[tokio::test]
async fn verify_reports_first_tampered_entry() {
    let (folder, audit) = new_log();
    for id in ["a", "b", "c"] {
        record_release(&audit, id, "/l/x").await;
        audit
            .save_snapshots(&intent(&audit, id).await, vec![snapshot("/l/x")])
            .await
            .unwrap();
    }

    drop(audit);
    let verified = verify(folder.path(), None, &[]).unwrap();
    assert_eq!((verified.entries, verified.seq), (6, 6));

    let known: ExpectedEntry = format!("6:{}", verified.hash).parse().unwrap();
    verify(folder.path(), None, std::slice::from_ref(&known)).unwrap();

    let unlocked = "DROP TRIGGER log_kept; DROP TRIGGER log_stays; DROP TRIGGER image_kept; DROP TRIGGER image_stays;";
    // Runs the SQL on a copy of the log without its protecting triggers, and verifies that copy.
    let tampered = |sql: &str, keep_head: bool, known: &[ExpectedEntry]| {
        let copy = tempfile::tempdir().unwrap();
        for name in [store::FILE, store::HEAD_FILE] {
            std::fs::copy(folder.path().join(name), copy.path().join(name)).unwrap();
        }

        let connection = rusqlite::Connection::open(copy.path().join(store::FILE)).unwrap();
        connection
            .execute_batch(&format!("{unlocked}{sql}"))
            .unwrap();
        drop(connection);
        if !keep_head {
            std::fs::remove_file(copy.path().join(store::HEAD_FILE)).unwrap();
        }
        verify(copy.path(), None, known)
    };

    // `at` is the entry at which the chain must break. The odd entries are intents, and the even
    // ones have the saved znodes. A saved znode that belongs to no entry is reported after the last
    // entry, as 7.
    for (sql, at) in [
        ("UPDATE log SET reason = 'none' WHERE seq = 3", 3),
        ("UPDATE log SET address = NULL WHERE seq = 1", 1),
        (
            "DELETE FROM log WHERE seq = 2; DELETE FROM image WHERE line = 2",
            2,
        ),
        ("UPDATE log SET has_marker = NULL WHERE seq = 3", 3),
        ("ALTER TABLE log DROP COLUMN fact", 1),
        ("DELETE FROM log WHERE seq = 1", 1),
        (
            "UPDATE log SET seq = 99 WHERE seq = 2; UPDATE log SET seq = 2 WHERE seq = 4; UPDATE log SET seq = 4 WHERE seq = 99",
            2,
        ),
        ("UPDATE image SET data = x'00' WHERE line = 4", 4),
        ("UPDATE image SET is_null = 1 WHERE line = 4", 4),
        ("UPDATE image SET change = 'created' WHERE line = 4", 4),
        ("UPDATE image SET written = x'00' WHERE line = 4", 4),
        ("UPDATE image SET stat = x'00' WHERE line = 4", 4),
        ("ALTER TABLE image DROP COLUMN change", 2),
        ("DELETE FROM image WHERE line = 4", 4),
        (
            "INSERT INTO image (line, place, path, data, acl, stat, is_null, change) VALUES (3, 0, '/l/x', x'00', '[]', x'00', 0, 'deleted')",
            7,
        ),
        (
            "DELETE FROM log WHERE seq > 4; DELETE FROM image WHERE line > 4",
            5,
        ),
    ] {
        let error = tampered(sql, true, &[]).expect_err(sql);
        assert!(
            matches!(error, VerifyError::Corrupt { seq, .. } if seq == at),
            "{sql}: {error}"
        );
    }

    // If `audit.head` is gone too, only a hash that was stored elsewhere shows that the end is
    // missing.
    let cut = "DELETE FROM log WHERE seq > 4; DELETE FROM image WHERE line > 4";
    assert_eq!(tampered(cut, false, &[]).unwrap().seq, 4);
    assert!(matches!(
        tampered(cut, false, std::slice::from_ref(&known)),
        Err(VerifyError::Corrupt { seq: 5, .. })
    ));

    let none = tempfile::tempdir().unwrap();
    assert!(matches!(
        verify(none.path(), None, &[]),
        Err(VerifyError::NotFound(_))
    ));

    for wrong in [
        "",
        "6",
        "6:",
        "x:00",
        &format!("0:{}", verified.hash),
        &format!("6:{}0", verified.hash),
    ] {
        assert!(wrong.parse::<ExpectedEntry>().is_err(), "{wrong}");
    }
}

#[tokio::test]
async fn entry_hash_covers_every_column() {
    let (folder, audit) = new_log();
    record_release(&audit, "a", "/l/x").await;
    audit
        .save_snapshots(&intent(&audit, "a").await, vec![snapshot("/l/x")])
        .await
        .unwrap();
    record_refusal(&audit, &release("a", "/l/x"), "gone").await;
    drop(audit);

    for column in entry::COLUMNS {
        for seq in 1..=3 {
            let copy = tempfile::tempdir().unwrap();
            std::fs::copy(
                folder.path().join(store::FILE),
                copy.path().join(store::FILE),
            )
            .unwrap();

            let connection = rusqlite::Connection::open(copy.path().join(store::FILE)).unwrap();
            // The forged value has the column's type and differs from the original, even if that
            // was NULL.
            let other = match column {
                "seq" => "seq + 10",
                "at" | "czxid" | "version" | "session" | "has_marker" => {
                    &format!("coalesce({column}, 6) + 1")
                }
                "images" => "zeroblob(32)",
                _ => &format!("coalesce({column}, '') || 'x'"),
            };
            let sql = format!(
                "DROP TRIGGER log_kept; UPDATE log SET {column} = {other} WHERE seq = {seq}"
            );
            connection.execute_batch(&sql).unwrap();
            drop(connection);

            let error = verify(copy.path(), None, &[]).expect_err(&sql).to_string();
            let found = error.contains("it was changed after it was written") || column == "seq";
            assert!(
                found && error.contains(&format!("entry {seq}")),
                "{sql}: {error}"
            );
        }
    }
}

const SQLITE_PAGE_BYTES: usize = 4096;

#[tokio::test]
async fn verify_finds_every_flipped_byte() {
    let (folder, audit) = new_log();
    record_release(&audit, "an-entry-to-find", "/l/x").await;

    // Closing the last connection moves the write-ahead log into the database.
    drop(audit);
    let path = folder.path().join(store::FILE);
    let bytes = std::fs::read(&path).unwrap();
    let needle = b"an-entry-to-find";

    // The entry occurs in the table and in the index. In both places, the test flips bytes from the
    // entry to the end of the page.
    let offsets = bytes
        .windows(needle.len())
        .enumerate()
        .filter(|(_, window)| window == needle);
    let offsets: Vec<usize> = offsets.map(|(at, _)| at).collect();
    assert_eq!(offsets.len(), 2, "{offsets:?}");

    let in_page = |at: usize| (at - 4..(at / SQLITE_PAGE_BYTES + 1) * SQLITE_PAGE_BYTES).step_by(5);
    for at in offsets.into_iter().flat_map(in_page) {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;
        std::fs::write(&path, &flipped).unwrap();
        let checked = verify(folder.path(), None, &[]);
        assert!(checked.is_err(), "byte {at}: {checked:?}");
    }
    std::fs::write(&path, &bytes).unwrap();
    verify(folder.path(), None, &[]).unwrap();
}

#[tokio::test]
async fn denials_above_the_limit_are_counted() {
    let (_folder, audit) = new_log();
    let deny = || audit.record_denial(author("eve", "::1"), AuditKind::Login, None, None, denial());
    for _ in 0..100 {
        deny().await;
    }

    assert_eq!(
        matching_entries(&audit, Filter::default()).await.len(),
        DenialLimit::PER_MINUTE as usize
    );

    // This makes the minute end. The next entry then reports the 40 denials that exceeded the
    // limit.
    audit.denial_limit.lock().window_start.0 -= 60_000;
    deny().await;
    let newest = audit
        .page(Filter::default(), 1)
        .await
        .unwrap()
        .items
        .remove(0);
    assert_eq!(
        newest.detail,
        Some(
            AuditDetail::Denied {
                refusal: denial(),
                suppressed: 40
            }
            .into()
        )
    );
    assert_eq!(newest.outcome, Some(AuditOutcome::Denied));
}

#[test]
#[cfg(unix)]
fn log_files_are_readable_by_owner_only() {
    use std::os::unix::fs::PermissionsExt as _;
    let (folder, audit) = new_log();
    for entry in std::fs::read_dir(folder.path()).unwrap() {
        let entry = entry.unwrap();
        let mode = entry.metadata().unwrap().permissions().mode() & 0o777;
        assert_eq!(mode, 0o600, "{:?}", entry.path());
    }
    drop(audit);
}
