//! The data folder is on a small file system, which fills up during an action.

use std::io::{ErrorKind, Write as _};

use harness::zookeeper::{self, options};
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::action::Restore;
use zooscope_protocol::action::audit::AuditOutcome;
use zooscope_protocol::{Action, Outcome, RefusalCode};

#[tokio::test]
async fn delete_on_a_full_disk_can_be_undone_later() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/app/config", b"precious").await;

    let console = Console::start_on_small_disk(&server.connect(), "").await;
    console.wait_until_live(TIMEOUT).await;
    let delete = Action::Delete(console.wait_for_target("/app/config").await);
    let plan = console.plan(&delete).await.unwrap();

    let filler = console.small_disk().join("filler");
    let fill_disk = async {
        console.wait_for_failpoint().await;
        let mut file = std::fs::File::create(&filler).unwrap();
        let error = std::iter::repeat_with(|| file.write_all(&[1; 4096])).find_map(Result::err);
        assert_eq!(error.unwrap().kind(), ErrorKind::StorageFull);
        console.disarm_failpoint();
    };
    console.arm_failpoint("committed", 1);
    let (deleted, ()) = tokio::join!(console.execute_plan(&plan, "full"), fill_disk);

    let deleted = deleted.unwrap();
    assert_eq!(deleted.outcome, Outcome::Done);
    console
        .wait_for_log("an outcome is not in the audit log yet", 1)
        .await;

    let restore = Action::Restore(Restore::new(deleted.audit_id));
    let refusal = console.plan(&restore).await.unwrap_err();
    assert_eq!(refusal.code, RefusalCode::NoAudit);

    std::fs::remove_file(filler).unwrap();
    eventually("the outcome is written", TIMEOUT, async || {
        let newest = console.audit().await.items.remove(0);
        (newest.outcome == Some(AuditOutcome::Done))
            .then_some(())
            .ok_or(newest.seq)
    })
    .await;

    console.execute_action(&restore).await;
    assert_eq!(client.get_data("/app/config").await.unwrap().0, b"precious");
}
