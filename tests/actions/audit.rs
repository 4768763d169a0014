//! The audit log.

use std::path::Path;
use std::time::Duration;

use harness::console::{NO_ZOOKEEPER, run_command};
use harness::queue_fixture::{create_items, dead_letter_action};
use harness::transaction_log::write_counts;
use harness::zookeeper::{
    self, PERSISTENT_SEQUENTIAL, PrivateZooKeeper, create_sequential, options,
};
use harness::{Console, Fixture, TIMEOUT, confirmation, encode_query, eventually};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::action::audit::{
    AuditAction, AuditEntry, AuditKind, AuditOutcome, AuditPage, AuditPhase,
};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::{Action, Outcome, Plan, RefusalCode};

/// Declares recipes, so that plain znodes are locks and queues, and masks some data.
const CONFIG: &str = r"
[[recipe]]
name = 'jobs'
path = '/app/jobs'
kind = 'queue'
members = 'job-(?<sequence>-?\d+)'

[[recipe]]
name = 'locks'
path = '/app/locks/**/*'
kind = 'mutex'
members = 'm-(?<sequence>-?\d+)'
persistent = true

[audit]
data_bytes = 16

[[audit.mask]]
path = '/app/locks/secret/**'
";

struct AuditFixture {
    console: Console,
    client: Client,
    _zookeeper: PrivateZooKeeper,
}

impl AuditFixture {
    async fn start() -> Self {
        Self::new(Fixture::start_with(options(), CONFIG).await).await
    }

    async fn new(Fixture { console, zookeeper }: Fixture) -> Self {
        let client = zookeeper::client(&zookeeper.connect()).await;
        zookeeper::put(&client, "/app/jobs", b"").await;
        Self {
            console,
            client,
            _zookeeper: zookeeper,
        }
    }

    async fn create_sequential(&self, prefix: &str, data: &[u8]) -> String {
        create_sequential(&self.client, &PERSISTENT_SEQUENTIAL, prefix, data).await
    }

    async fn requeue_plan(&self, item: &str) -> Plan {
        let action = Action::Requeue(self.console.wait_for_target(item).await.into());
        self.console.wait_for_plan(&action).await
    }

    async fn exists(&self, path: &str) -> bool {
        self.client.check_stat(path).await.unwrap().is_some()
    }
}

/// Returns the exit code and the output of `zooscope audit verify`.
pub(crate) async fn verify_log(folder: &Path) -> (Option<i32>, String) {
    run_command(&["audit", "verify", "--data-dir", folder.to_str().unwrap()]).await
}

#[tokio::test]
async fn action_is_logged_before_and_after() {
    let fixture = AuditFixture::start().await;
    zookeeper::put(&fixture.client, "/app/locks/open", b"").await;
    zookeeper::put(&fixture.client, "/app/locks/secret/s", b"").await;

    let data = b"twenty bytes of data".as_slice();
    let held = fixture.create_sequential("/app/locks/open/m-", data).await;
    let secret = fixture
        .create_sequential("/app/locks/secret/s/m-", data)
        .await;

    let mut ids = Vec::new();
    for (key, holder) in [("open", &held), ("secret", &secret)] {
        let target = fixture.console.wait_for_target(holder).await;
        let action = Action::Release(target.clone());
        let plan = fixture.console.wait_for_plan(&action).await;
        let request = confirmation(&plan.confirm.expected, key);
        let request = ExecuteRequest {
            ticket: Some("OPS-7".to_owned()),
            ..request
        };
        let executed = fixture
            .console
            .execute(&plan.digest, &request)
            .await
            .unwrap();
        assert_eq!(executed.outcome, Outcome::Done, "{:?}", executed.refusal);
        assert!(!fixture.exists(holder).await);

        let logged: AuditAction = fixture
            .console
            .get_json(&format!("/audit/{}", executed.audit_id))
            .await;
        let phases: Vec<_> = logged.lines.iter().map(|entry| entry.phase).collect();
        assert_eq!(
            phases,
            [
                AuditPhase::Intent,
                AuditPhase::Snapshot,
                AuditPhase::Outcome
            ]
        );

        for entry in &logged.lines {
            assert_eq!(
                (entry.kind, entry.path.as_deref()),
                (AuditKind::Release, Some(holder.as_str()))
            );

            let identity = entry.identity.unwrap();
            assert_eq!((identity.czxid, identity.session), (target.czxid, None));
            assert_eq!(
                (entry.reason.as_deref(), entry.ticket.as_deref()),
                (Some("requested by a test"), Some("OPS-7"))
            );
            assert_eq!(entry.address.unwrap().to_string(), "127.0.0.1");
        }

        assert_eq!(logged.lines[2].outcome, Some(AuditOutcome::Done));
        let [snapshot] = logged.snapshots.as_slice() else {
            panic!("{:?}", logged.snapshots)
        };

        assert_eq!(
            (snapshot.path.as_str(), snapshot.stat.czxid),
            (holder.as_str(), target.czxid)
        );
        assert_eq!(snapshot.acl[0].permissions, 31);

        let shown: &[u8] = if key == "secret" { b"" } else { &data[..16] };
        assert_eq!(
            (
                snapshot.data.0.as_slice(),
                snapshot.masked,
                snapshot.truncated
            ),
            (shown, key == "secret", true)
        );
        ids.push(executed.audit_id);
    }

    let secret = fixture
        .console
        .get(&format!("/audit/{}", ids[1]))
        .await
        .text;
    assert!(!secret.contains("twenty"), "{secret}");

    // The audit log can be verified while the console is still running.
    assert_chain_of_six_entries(&fixture.console).await;

    let unknown = fixture.console.get("/audit/0000").await;
    assert_eq!(
        (unknown.status, unknown.error_response().code),
        (404, RefusalCode::NotFound)
    );
}

async fn assert_chain_of_six_entries(console: &Console) {
    let (code, output) = verify_log(&console.data_dir()).await;
    assert_eq!(code, Some(0), "{output}");

    let newest = console.audit().await.items.remove(0);
    assert!(
        output.contains(&format!(
            "6 entries, hash chain intact, last hash {}",
            newest.hash
        )),
        "{output}"
    );
}

#[tokio::test]
async fn open_intents_are_resolved_after_crash() {
    let (fixture, proxy) = Fixture::start_behind_proxy(CONFIG).await;
    let mut fixture = AuditFixture::new(fixture).await;
    for round in 0..6_u64 {
        let item = fixture
            .create_sequential("/app/jobs/job-", format!("item {round}").as_bytes())
            .await;
        let plan = fixture.requeue_plan(&item).await;
        let body = confirmation(&plan.confirm.expected, &format!("killed-{round}"));
        let request = fixture.console.execution_request(&plan.digest, &body);

        // Cut the connection either before the transaction is sent, or after it was committed and
        // before its reply.
        let committed = round % 2 == 1;
        proxy.delay(Duration::from_millis(if committed { 100 } else { 15 }));

        let sent = tokio::spawn(request.send());
        if committed {
            eventually("the transaction is committed", TIMEOUT, async || {
                if fixture.exists(&item).await {
                    Err(())
                } else {
                    Ok(())
                }
            })
            .await;
        } else {
            tokio::time::sleep(Duration::from_millis(20 + 30 * round)).await;
        }

        proxy.stall();
        eventually("the intent is in the log", TIMEOUT, async || {
            let lines = fixture.console.audit().await.items;
            if lines.iter().any(|line| line.path.as_ref() == Some(&item)) {
                Ok(())
            } else {
                Err(lines)
            }
        })
        .await;

        fixture.console.kill();
        assert!(sent.await.unwrap().is_err(), "the client got no reply");
        proxy.delay(Duration::ZERO);
        proxy.reset();
        proxy.heal();
        fixture.console.restart().await;
        fixture.console.wait_until_live(TIMEOUT).await;

        let outcome = eventually("the outcome is in the log", TIMEOUT, async || {
            let page: AuditPage = fixture
                .console
                .get_json(&format!("/audit?path={}", encode_query(&item)))
                .await;
            page.items.iter().find_map(|line| line.outcome).ok_or(page)
        })
        .await;

        let exists = fixture.exists(&item).await;
        assert_eq!(
            outcome,
            if committed {
                AuditOutcome::Done
            } else {
                AuditOutcome::Refused
            },
            "round {round}"
        );
        assert_eq!(exists, !committed, "round {round}");

        zookeeper::wait_for_children(
            &fixture.client,
            "/app/jobs",
            usize::try_from(round).unwrap() + 1,
        )
        .await;
        let open: AuditPage = fixture.console.get_json("/audit?outcome=open").await;
        assert_eq!(open.items, [], "round {round}");
    }
    let (code, output) = verify_log(&fixture.console.data_dir()).await;
    assert_eq!(code, Some(0), "{output}");
}

#[tokio::test]
async fn altered_or_truncated_log_fails_verification() {
    let mut fixture = AuditFixture::start().await;
    for key in ["one", "two"] {
        let item = fixture.create_sequential("/app/jobs/job-", b"data").await;
        let plan = fixture.requeue_plan(&item).await;
        let mut request = confirmation(&plan.confirm.expected, key);
        request.reason = format!("the reason of {key}");

        fixture
            .console
            .execute(&plan.digest, &request)
            .await
            .unwrap();
    }

    let folder = fixture.console.data_dir();
    let (code, output) = verify_log(&folder).await;
    assert_eq!(code, Some(0), "{output}");

    let expected = output.split("--expect ").nth(1).unwrap().trim().to_owned();
    fixture.console.kill();

    // After a crash an entry can be in either file.
    let files = ["audit.db", "audit.db-wal"].map(|name| folder.join(name));
    let originals: Vec<_> = files
        .iter()
        .map(|file| std::fs::read(file).unwrap())
        .collect();

    let needle = b"the reason of one";
    let mut found = 0;
    for (file, bytes) in files.iter().zip(&originals) {
        let matches = bytes
            .windows(needle.len())
            .enumerate()
            .filter(|(_, window)| window == needle);
        for (offset, _) in matches {
            found += 1;
            let mut flipped = bytes.clone();
            flipped[offset] ^= 1;
            std::fs::write(file, flipped).unwrap();

            let (code, output) = verify_log(&folder).await;
            assert_eq!(
                code,
                Some(1),
                "byte {offset} of {}: {output}",
                file.display()
            );
            assert!(output.contains("the chain breaks at entry "), "{output}");

            for (file, bytes) in files.iter().zip(&originals) {
                std::fs::write(file, bytes).unwrap();
            }
            std::fs::remove_file(folder.join("audit.db-shm")).ok();
        }
    }

    assert!(found > 0, "the reason is in the files");
    let (code, output) = verify_log(&folder).await;
    assert_eq!(code, Some(0), "the restored files are valid: {output}");

    // Deleting the write-ahead log loses the newest entries. `audit.head` reveals that loss.
    // Without that file, only a hash that was kept elsewhere reveals it.
    std::fs::remove_file(&files[1]).unwrap();
    std::fs::remove_file(folder.join("audit.db-shm")).ok();

    let (code, output) = verify_log(&folder).await;
    assert_eq!(code, Some(1), "{output}");
    std::fs::remove_file(folder.join("audit.head")).unwrap();

    let arguments = [
        "audit",
        "verify",
        "--data-dir",
        folder.to_str().unwrap(),
        "--expect",
        &expected,
    ];
    let (code, output) = run_command(&arguments).await;
    assert_eq!(code, Some(1), "{output}");

    let invalid = ["audit", "verify", "--expect", "seven"];
    assert_eq!(run_command(&invalid).await.0, Some(2));
    let nowhere = ["audit", "verify", "--data-dir", "/nowhere"];
    assert_eq!(run_command(&nowhere).await.0, Some(1));
}

#[tokio::test]
async fn export_matches_audit_page() {
    let fixture = AuditFixture::start().await;
    let reasons = [
        "=HYPERLINK(\"http://x\",\"y\")",
        "two lines\r\n2026-01-01,forged,entry",
        "a \"quote\", a \u{1b}[31mcolour\u{7} and \u{202e}turned",
        "\u{b}@SUM(A1:A9)",
    ];

    for (index, reason) in reasons.iter().enumerate() {
        let item = fixture.create_sequential("/app/jobs/job-", b"=1+1").await;
        let plan = fixture.requeue_plan(&item).await;
        let mut request = confirmation(&plan.confirm.expected, &format!("export-{index}"));
        (*reason).clone_into(&mut request.reason);

        fixture
            .console
            .execute(&plan.digest, &request)
            .await
            .unwrap();
    }

    let page = fixture.console.audit().await.items;
    assert_eq!(
        page.len(),
        2 * reasons.len(),
        "an intent and an outcome each"
    );

    let logged: Vec<_> = page
        .iter()
        .rev()
        .step_by(2)
        .filter_map(|line| line.reason.as_deref())
        .collect();
    assert_eq!(logged, reasons.map(str::trim));

    let export = async |query: &str| {
        let reply = fixture.console.get(&format!("/audit/export?{query}")).await;
        assert_eq!(reply.status, 200, "{}", reply.text);
        let disposition = reply.headers["content-disposition"].to_str().unwrap();
        assert!(
            disposition.starts_with("attachment; filename=\"zooscope-audit-"),
            "{disposition}"
        );
        assert!(
            disposition.contains("; filename*=UTF-8''zooscope-audit-"),
            "{disposition}"
        );

        let header = |name: &str| reply.headers[name].to_str().unwrap().to_owned();
        assert_eq!(header("x-content-type-options"), "nosniff");
        let policy = header("content-security-policy");
        assert!(
            policy.contains("sandbox") && !policy.contains("'self'"),
            "the frontend's own policy does not apply: {policy}"
        );
        reply.text
    };

    let json: Vec<AuditEntry> = serde_json::from_str(&export("format=json").await).unwrap();
    assert_eq!(json, page);
    let text = export("format=ndjson").await;
    let lines: Vec<AuditEntry> = text
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    assert_eq!(lines, page);

    let text = export("format=csv").await;
    assert_csv_matches(&text, &page);

    let filtered: Vec<AuditEntry> =
        serde_json::from_str(&export("format=json&each=action&q=hyperlink").await).unwrap();
    assert_eq!(filtered.len(), 1);

    let none: Vec<AuditEntry> =
        serde_json::from_str(&export("format=json&kind=release").await).unwrap();
    assert_eq!(none, []);
    assert_eq!(export("format=csv&kind=release").await.lines().count(), 1);
}

fn assert_csv_matches(text: &str, page: &[AuditEntry]) {
    let mut reader = csv::Reader::from_reader(text.as_bytes());
    let names = reader.headers().unwrap().clone();
    let records: Vec<csv::StringRecord> = reader.records().map(Result::unwrap).collect();
    assert_eq!(records.len(), page.len());

    for (record, entry) in records.iter().zip(page) {
        let cell = |name: &str| {
            let cell = &record[names.iter().position(|known| known == name).unwrap()];
            assert!(
                !cell.starts_with(['=', '+', '-', '@', '\t', '\r']),
                "{cell:?}"
            );
            cell.strip_prefix('\'').unwrap_or(cell).to_owned()
        };

        assert_eq!(cell("seq"), entry.seq.to_string());
        assert_eq!(cell("at"), entry.at.to_string());
        assert_eq!(cell("reason"), entry.reason.clone().unwrap());
        assert_eq!(cell("path"), entry.path.clone().unwrap());
        assert_eq!(cell("hash"), entry.hash);
        assert_eq!(cell("outcome"), entry.outcome.map_or("", Into::into));

        let plan: Option<Value> = entry.plan.clone();
        assert_eq!(
            cell("plan"),
            plan.map(|plan| plan.to_string()).unwrap_or_default()
        );
    }
}

#[tokio::test]
async fn invalid_audit_filters_are_refused() {
    let console = Console::start(NO_ZOOKEEPER).await;
    let long = "x".repeat(201);
    for invalid in [
        "/audit?hwo=ann",
        "/audit?who=ann&who=bob",
        &format!("/audit?q={long}"),
        &format!("/audit?who={long}"),
        "/audit?kind=Release",
        "/audit?kind=a,,b",
        "/audit?outcome=maybe",
        "/audit?from=yesterday",
        "/audit?limit=0",
        "/audit?limit=100000000",
        "/audit?after=-1",
        "/audit?each=year",
        "/audit?format=csv",
        "/audit/export",
        "/audit/export?format=xls",
        "/audit/export?format=csv&limit=5",
    ] {
        let reply = console.get(invalid).await;
        assert_eq!(
            (reply.status, reply.error_response().code),
            (400, RefusalCode::BadRequest),
            "{invalid}"
        );
    }

    let path = console.get("/audit?path=relative").await;
    assert_eq!(
        (path.status, path.error_response().code),
        (400, RefusalCode::BadPath)
    );

    let all = "/audit?who=a&kind=release,requeue&cluster=test&path=/app&outcome=done&from=2026-01-01T00:00:00Z\
               &to=2099-01-01T00:00:00Z&q=x&each=action&limit=5&after=9";
    assert_eq!(
        console.get_json::<AuditPage>(all).await,
        AuditPage {
            items: Vec::new(),
            next: None
        }
    );
}

#[tokio::test]
async fn unwritable_audit_log_prevents_actions() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    create_items(&client, "/full/queue", "item", 3).await;

    let all = fixture.console.wait_for_items("/full/queue", 3).await;
    let dead_letter = |offset: usize| dead_letter_action(&all[offset]);
    fixture.console.execute_action(&dead_letter(0)).await;

    let before = write_counts(fixture.zookeeper.directory());
    let tree = zookeeper::walk(&client, "/").await;

    // A size limit of one byte makes the console's writes to files fail, as on a full disk.
    fixture.console.limit_file_size(Some(1));
    let plan = fixture.console.plan(&dead_letter(1)).await.unwrap();
    for attempt in ["first", "second"] {
        let refused = fixture
            .console
            .execute_plan(&plan, attempt)
            .await
            .unwrap_err();

        assert_eq!(
            (refused.status, refused.code),
            (503, RefusalCode::NoAudit),
            "{}",
            refused.detail
        );
    }

    let recipe =
        json!({"name": "n", "path": "/full/*", "kind": "mutex", "members": "n-(?<sequence>\\d+)"});
    let refused = fixture.console.post("/recipes", &recipe).await;
    assert_eq!(
        (refused.status, refused.error_response().code),
        (503, RefusalCode::NoAudit)
    );

    tokio::time::sleep(Duration::from_millis(500)).await;
    assert_eq!(
        write_counts(fixture.zookeeper.directory()),
        before,
        "the transaction log has no new writes"
    );
    assert_eq!(zookeeper::walk(&client, "/").await, tree);
    assert!(fixture.console.is_running(), "the console still responds");
    assert_eq!(fixture.console.get("/clusters").await.status, 200);

    fixture.console.limit_file_size(None);
    eventually("actions succeed again", TIMEOUT, async || {
        let plan = fixture
            .console
            .plan(&dead_letter(1))
            .await
            .map_err(|problem| problem.detail.clone())?;
        let after = fixture.console.execute_plan(&plan, "after").await;
        after.map(drop).map_err(|problem| problem.detail.clone())
    })
    .await;

    let (code, output) = verify_log(&fixture.console.data_dir()).await;
    assert_eq!(code, Some(0), "{output}");
    fixture.console.assert_no_panic();
}
