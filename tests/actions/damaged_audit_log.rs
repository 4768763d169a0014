//! An audit log that is damaged, emptied or replaced while the console is stopped.

use std::fs;
use std::os::unix::fs::FileExt as _;

use harness::console::{NO_ZOOKEEPER, run_command};
use harness::data_folder::read_files;
use harness::history::block_lock;
use harness::user::{USERS, users_config};
use harness::{Console, Fixture, TIMEOUT};
use serde_json::json;
use zooscope_protocol::action::audit::{AuditKind, AuditPage};
use zooscope_protocol::api::UserBody;
use zooscope_protocol::{Action, RefusalCode};

async fn audit_command(console: &Console, arguments: &[&str]) -> (Option<i32>, String) {
    let folder = console.data_dir();
    let flags = ["--data-dir", folder.to_str().unwrap()];
    run_command(&[&["audit"], arguments, &flags].concat()).await
}

/// Adds entries to the audit log by freezing and unfreezing the console, which needs no ZooKeeper.
async fn add_entries(console: &Console) {
    for on in [true, false] {
        let reply = console
            .post("/freeze", &json!({"on": on, "reason": "a drill"}))
            .await;
        assert_eq!(reply.status, 200, "{}", reply.text);
    }
}

fn overwrite_second_page(console: &Console) {
    let log = fs::File::options()
        .write(true)
        .open(console.data_dir().join("audit.db"));
    log.unwrap().write_all_at(&[7; 4_096], 4_096).unwrap();
}

#[tokio::test]
async fn damaged_log_disables_actions_until_it_is_set_aside() {
    let mut fixture = Fixture::start().await;
    let clients = [fixture.client().await, fixture.client().await];
    block_lock(&clients, "/lock").await;
    let console = &mut fixture.console;
    add_entries(console).await;

    let (code, output) = audit_command(console, &["set-aside"]).await;
    assert!(
        code == Some(1) && output.contains("not damaged"),
        "{output}"
    );
    assert!(
        console
            .metrics()
            .await
            .contains("zooscope_audit_log_damaged 0")
    );

    console.stop().await;
    overwrite_second_page(console);
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;

    let release = Action::Release((&console.wait_for_holder("/lock").await).into());
    let refusal = console.plan(&release).await.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::NoAudit);
    let user: UserBody = console.get_json("/session").await;
    assert!(
        user.audit_damage
            .unwrap()
            .to_string()
            .contains("zooscope audit set-aside")
    );
    assert!(
        console
            .metrics()
            .await
            .contains("zooscope_audit_log_damaged 1")
    );
    let ready = console.send(console.root_request("GET", "/readyz")).await;
    assert!(
        ready.status == 200 && ready.text.contains("damaged"),
        "{}",
        ready.text
    );

    let (code, output) = audit_command(console, &["set-aside"]).await;
    assert!(code == Some(0) && output.contains("work again"), "{output}");
    console.execute_action(&release).await;
    assert_eq!(
        console.audit().await.items.last().unwrap().kind,
        AuditKind::Loss
    );

    let files = read_files(&console.data_dir());
    assert!(files.keys().any(|name| name.starts_with("audit-damaged-")));
    let (code, output) = audit_command(console, &["verify"]).await;
    assert!(
        code == Some(0) && output.contains("audit-damaged-") && !output.contains("intact"),
        "{output}"
    );
}

/// Waits until the console reports a damaged log, and asserts that `audit set-aside` starts a new
/// log whose first entry records the loss.
async fn assert_fixed_by_command(console: &Console) {
    console
        .wait_for_json("/session", |user: &UserBody| user.audit_damage.is_some())
        .await;
    let (code, output) = audit_command(console, &["set-aside"]).await;
    assert_eq!(code, Some(0), "{output}");

    add_entries(console).await;
    let first = console.audit().await.items.pop().unwrap();
    assert_eq!((first.seq, first.kind), (1, AuditKind::Loss));
    assert_eq!(audit_command(console, &["set-aside"]).await.0, Some(1));
}

#[tokio::test]
async fn log_that_is_deleted_during_a_run_stops_the_actions() {
    let fixture = Fixture::start().await;
    let clients = [fixture.client().await, fixture.client().await];
    block_lock(&clients, "/lock").await;
    let console = &fixture.console;
    let release = Action::Release((&console.wait_for_holder("/lock").await).into());
    let plan = console.plan(&release).await.unwrap();

    fs::remove_file(console.data_dir().join("audit.db")).unwrap();
    assert_eq!(
        console
            .execute_plan(&plan, "key-of-the-test")
            .await
            .unwrap_err()
            .code,
        RefusalCode::NoAudit
    );
    assert_eq!(clients[0].list_children("/lock").await.unwrap().len(), 2);
    assert_fixed_by_command(console).await;
}

#[tokio::test]
async fn log_with_a_damaged_header_can_be_set_aside() {
    let mut console = Console::start(NO_ZOOKEEPER).await;

    // Damage two bytes of SQLite's header in turn: the file format's write version, and the last
    // byte of `user_version`.
    for (offset, byte) in [(18, 9), (63, 0)] {
        add_entries(&console).await;
        console.stop().await;
        let log = fs::File::options()
            .write(true)
            .open(console.data_dir().join("audit.db"));
        log.unwrap().write_all_at(&[byte], offset).unwrap();

        console.restart().await;
        assert_fixed_by_command(&console).await;
    }
}

#[tokio::test]
async fn full_disk_does_not_set_the_new_log_aside_too() {
    let mut console = Console::start(NO_ZOOKEEPER).await;
    add_entries(&console).await;
    console.stop().await;
    overwrite_second_page(&console);
    console.restart().await;

    // The file `audit.set-aside` asks the running console to set its log aside. The size limit
    // makes its first attempts fail.
    console.limit_file_size(Some(16_384));
    fs::write(console.data_dir().join("audit.set-aside"), "").unwrap();
    console
        .wait_for_log("cannot set the audit log aside", 2)
        .await;
    console.limit_file_size(None);
    console
        .wait_for_json("/session", |user: &UserBody| user.audit_damage.is_none())
        .await;

    let files = read_files(&console.data_dir()).into_keys();
    // Names with `.db-` are SQLite's companion files, such as `.db-wal`.
    let logs = files.filter(|name| name.starts_with("audit-damaged-") && !name.contains(".db-"));
    assert_eq!(logs.count(), 1);
}

#[tokio::test]
async fn changed_entry_is_found_and_set_aside_without_a_console() {
    let mut console = Console::start(NO_ZOOKEEPER).await;
    add_entries(&console).await;
    console.stop().await;

    let log = rusqlite::Connection::open(console.data_dir().join("audit.db")).unwrap();
    // The trigger `log_kept` forbids changes to entries, so it has to go first.
    log.execute_batch("DROP TRIGGER log_kept; UPDATE log SET who = 'another' WHERE seq = 1")
        .unwrap();
    drop(log);
    console.restart().await;
    console
        .wait_for_json("/session", |user: &UserBody| user.audit_damage.is_some())
        .await;

    console.stop().await;
    assert_eq!(audit_command(&console, &["set-aside"]).await.0, Some(0));
    assert_eq!(audit_command(&console, &["verify"]).await.0, Some(0));
    console.restart().await;
    assert_eq!(console.audit().await.items.len(), 1);
}

#[tokio::test]
async fn lost_entries_are_recorded_before_any_other() {
    for loss in ["emptied", "deleted", "deleted with its head", "older copy"] {
        let mut console = Console::start(NO_ZOOKEEPER).await;
        let log = console.data_dir().join("audit.db");
        add_entries(&console).await;
        let kept = console.audit().await.items.len();
        console.stop().await;
        let older = fs::read(&log).unwrap();

        console.restart().await;
        add_entries(&console).await;
        assert_eq!(audit_command(&console, &["verify"]).await.0, Some(0));
        console.stop().await;

        match loss {
            "emptied" => fs::write(&log, b"").unwrap(),
            "older copy" => fs::write(&log, older).unwrap(),
            _ => fs::remove_file(&log).unwrap(),
        }
        if loss == "deleted with its head" {
            fs::remove_file(log.with_extension("head")).unwrap();
        }
        console.restart().await;
        add_entries(&console).await;
        console.restart().await;

        let entries = console.audit().await.items;
        let losses = entries.iter().filter(|entry| entry.kind == AuditKind::Loss);
        // The loss must be the first entry after those that have survived. Only the older copy has
        // any.
        let first = if loss == "older copy" {
            kept as u64 + 1
        } else {
            1
        };
        assert_eq!(
            losses.map(|entry| entry.seq).collect::<Vec<_>>(),
            [first],
            "{loss}"
        );

        let (code, output) = audit_command(&console, &["verify"]).await;
        assert!(
            code == Some(1) && !output.contains("intact"),
            "{loss}: {output}"
        );
        let newest = format!("{}:{}", entries[0].seq, entries[0].hash);
        assert_eq!(
            audit_command(&console, &["verify", "--expect", &newest])
                .await
                .0,
            Some(0)
        );
    }
}

#[tokio::test]
async fn reload_removes_a_user_on_a_full_disk() {
    let console = Console::start_with_config(NO_ZOOKEEPER, &users_config(&USERS)).await;
    let [ann, bob] = console.sign_in_each(["ann", "bob"]).await;

    console.limit_file_size(Some(1));
    // The new configuration has only bob and eve.
    console.reload_config(&users_config(&USERS[2..]));
    harness::eventually("the user is signed out", TIMEOUT, async || {
        let status = ann.get("/session").await.status;
        (status == 401).then_some(()).ok_or(status)
    })
    .await;

    console.limit_file_size(None);
    let has_entry = |page: &AuditPage| !page.items.is_empty();
    bob.wait_for_json("/audit?kind=configuration", has_entry)
        .await;
}
