//! Tests of the actions and jobs that change ACLs.

use std::time::Duration;

use harness::console::CLUSTER;
use harness::queue_fixture::refusal_code;
use harness::zookeeper::{self, EPHEMERAL, Options, PERSISTENT, SESSION_TIMEOUT};
use harness::{Console, Fixture, TIMEOUT, confirmation, eventually, write_private_file};
use serde_json::json;
use zookeeper_client::{Acl, AuthId, Client, Error, Permission};
use zooscope_protocol::action::job::{
    JobAction, JobProgress, JobRequest, JobState, SelectedJob, SelectedTree, Selection,
};
use zooscope_protocol::action::{Restore, SetAcl, WarningCode};
use zooscope_protocol::{AclEntry, Action, RefusalCode};

const PASSWORD: &str = "canary-sesame";
/// Base64 of the SHA-1 hash of `ana:canary-sesame`.
const HASH: &str = "nGFgh5SUBMI9b7HjAauG0/BQFdw=";
const JOB_TIMEOUT: Duration = Duration::from_secs(120);

/// Builds an ACL entry. `permissions` is a sum of READ 1, WRITE 2, CREATE 4, DELETE 8 and ADMIN 16.
/// The console needs READ and ADMIN, which is 17. The scheme `password` makes the console hash the
/// password into a `digest` entry.
fn entry(scheme: &str, id: &str, permissions: u32) -> AclEntry {
    AclEntry {
        scheme: scheme.to_owned(),
        id: id.to_owned(),
        permissions,
    }
}

/// Returns the action that replaces the current ACL of a znode with `acl`.
async fn set_acl(console: &Console, path: &str, acl: &[AclEntry]) -> Action {
    let target = console.wait_for_target(path).await;
    let acl_version = console.wait_for_znode(path).await.stat.aversion;
    Action::SetAcl(SetAcl {
        target,
        acl_version,
        acl: acl.to_vec(),
    })
}

#[tokio::test]
async fn password_gives_access_until_acl_is_restored() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    let console = &fixture.console;
    zookeeper::put(&client, "/app/config", b"data").await;

    // The console has no user, so it needs READ and ADMIN for everyone.
    let acl = [
        entry("world", "anyone", 17),
        entry("password", &format!("ana:{PASSWORD}"), 31),
    ];
    let action = set_acl(console, "/app/config", &acl).await;
    let plan = console.wait_for_plan(&action).await;
    assert!(!serde_json::to_string(&plan).unwrap().contains(PASSWORD));

    let executed = console.execute_plan(&plan, "password").await.unwrap();
    assert_eq!(executed.refusal, None);

    let create = async |client: &Client, name: &str| {
        client
            .create(&format!("/app/config/{name}"), b"", &PERSISTENT)
            .await
            .map(drop)
    };

    assert_eq!(create(&client, "a").await, Err(Error::NoAuth));
    let connector = Client::connector().with_session_timeout(SESSION_TIMEOUT);
    let connector = connector.with_auth("digest", format!("ana:{PASSWORD}").as_bytes());
    let ana = connector
        .connect(&fixture.zookeeper.connect())
        .await
        .unwrap();
    assert_eq!(create(&ana, "a").await, Ok(()));

    assert_eq!(
        refusal_code(console, &action).await,
        RefusalCode::Changed,
        "the ACL has another version"
    );

    let lockout = set_acl(console, "/app/config", &[entry("world", "anyone", 15)]).await;
    assert_eq!(
        refusal_code(console, &lockout).await,
        RefusalCode::NotAllowed
    );

    let restore = Action::Restore(Restore::new(executed.audit_id.clone()));
    console.execute_action(&restore).await;
    assert_eq!(create(&client, "b").await, Ok(()));
    assert_eq!(
        refusal_code(console, &restore).await,
        RefusalCode::NothingToRestore
    );
    check_secrets(console, &executed.audit_id).await;
}

#[tokio::test]
async fn lockout_is_announced_only_if_it_would_happen() {
    // The digest is that of `super:admin`.
    let java = vec![
        "-Dzookeeper.DigestAuthenticationProvider.superDigest=super:xQJmxLMiHGwaqBvst5y6rkB6HQs="
            .to_owned(),
    ];
    let options = Options {
        java,
        ..zookeeper::options()
    };
    let server = zookeeper::start(options).await;
    let connect = server.connect();
    let client = zookeeper::client(&connect).await;
    zookeeper::put(&client, "/app/config", b"").await;
    client.create("/member", b"", &EPHEMERAL).await.unwrap();

    let folder = tempfile::tempdir().unwrap();
    let start = async |user: &str, password: &str| {
        let file = write_private_file(folder.path(), user, password);
        let config = format!(
            "[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\n\
             [cluster.auth]\nscheme = 'digest'\nuser = '{user}'\npassword_file = '{}'\n",
            file.display()
        );
        let console = Console::start_configured(&config).await;
        console.wait_until_live(TIMEOUT).await;
        console
    };

    let ana = start("ana", PASSWORD).await;
    let own = format!("password:ana:{PASSWORD}");
    let other = "password:ana:another";
    let loses = Some(WarningCode::ConsoleLosesAccess);
    for (acl, expected) in [
        (vec![(own.as_str(), 31)], None),
        (vec![(other, 31)], loses),
        (vec![("world:anyone", 1), (own.as_str(), 16)], None),
        (vec![("world:anyone", 15), (other, 31)], loses),
        (vec![(own.as_str(), 30)], loses),
        (vec![("ip:127.0.0.0/8", 17)], None),
        (vec![("ip:10.0.0.0/8", 31)], loses),
    ] {
        assert_eq!(ana.lockout_warning("/app", &acl).await, expected, "{acl:?}");
    }

    // To find out whether an ACL would lock it out, the console can try that ACL on a new child.
    // That is impossible here, because an ephemeral znode cannot have children.
    let own_address = [("ip:127.0.0.1", 31)];
    assert_eq!(ana.lockout_warning("/member", &own_address).await, None);

    let super_user = start("super", "admin").await;
    assert_eq!(
        super_user.lockout_warning("/app", &[(other, 31)]).await,
        None
    );
}

async fn check_secrets(console: &Console, audit_id: &str) {
    assert!(!console.log().contains(PASSWORD));
    for url in [
        "/audit?limit=100",
        &format!("/audit/{audit_id}"),
        "/audit/export?format=ndjson",
    ] {
        let text = console.get(url).await.text;
        assert!(
            text.contains("set_acl") && !text.contains(PASSWORD) && !text.contains(HASH),
            "{url}: {text}"
        );
    }

    for file in ["audit.db", "audit.db-wal"] {
        let bytes = std::fs::read(console.data_dir().join(file)).unwrap_or_default();
        assert!(
            !String::from_utf8_lossy(&bytes).contains(PASSWORD),
            "{file}"
        );
    }
}

/// Returns the request for a job that replaces the ACLs of a znode and of everything below it.
async fn set_acls(console: &Console, path: &str, acl: &[AclEntry]) -> JobRequest {
    let node = console.wait_for_znode(path).await;
    let action = JobAction::SetAcl {
        acl_version: node.stat.aversion,
        acl: acl.to_vec(),
    };
    let tree = console.wait_for_target(path).await;

    JobRequest::new(action, Selection::Tree(SelectedTree { tree }))
}

/// Starts a job and waits for its end.
async fn run_job(console: &Console, request: &JobRequest, key: &str) -> JobProgress {
    let plan = console.plan_job(request).await.unwrap();
    console
        .start_job(&plan.digest, &confirmation(&plan.confirm.expected, key))
        .await
        .unwrap();
    console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await
}

/// Counts the znodes at or below `path` whose ACL has an entry for a user.
async fn count_user_acls(client: &Client, path: &str) -> usize {
    let mut count = 0;
    for path in zookeeper::walk(client, path).await.into_keys() {
        let acl = client.get_acl(&path).await.unwrap().0;
        count += usize::from(acl.iter().any(|acl| acl.auth_id().scheme() == "digest"));
    }
    count
}

#[tokio::test]
async fn acls_of_subtree_are_replaced_and_restored() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    let console = &fixture.console;

    // The job needs two batches, of 1,000 and 51 znodes.
    zookeeper::create_children(&client, "/app/tree", "node", 1_050, b"data").await;
    let acl = [
        entry("world", "anyone", 17),
        entry("password", &format!("ana:{PASSWORD}"), 31),
    ];
    let request = set_acls(console, "/app/tree", &acl).await;
    let plan = eventually(
        "the whole subtree is mirrored",
        TIMEOUT,
        async || match console.plan_job(&request).await {
            Ok(plan) if plan.work.count == 1_051 => Ok(plan),
            other => Err(other.map(|plan| plan.work.count)),
        },
    )
    .await;
    let text = serde_json::to_string(&plan).unwrap();
    assert!(!text.contains(PASSWORD) && !text.contains(HASH), "{text}");

    assert_lockout_is_refused(console).await;

    // Another client changes two ACLs: one after the plan was made, and one just before the first
    // batch is sent. The job must skip both znodes. It is also stopped during that batch, so the
    // second batch never runs.
    let other_acl = [
        Acl::new(Permission::ALL, AuthId::anyone()),
        Acl::new(Permission::READ, AuthId::new("ip", "10.0.0.7")),
    ];
    let changed = ["/app/tree/node001048", "/app/tree/node001049"];
    client.set_acl(changed[0], &other_acl, None).await.unwrap();
    console.arm_failpoint("read_again", 1);
    console
        .start_job(
            &plan.digest,
            &confirmation(&plan.confirm.expected, "stopped"),
        )
        .await
        .unwrap();

    console.wait_for_failpoint().await;
    client.set_acl(changed[1], &other_acl, None).await.unwrap();
    stop_job(console, &plan.digest).await;

    console.disarm_failpoint();
    let progress = console.wait_for_job_end(&plan.digest, JOB_TIMEOUT).await;
    assert_eq!(
        (progress.state, progress.done, progress.left),
        (JobState::Stopped, 998, 51),
        "{:?}",
        progress.stop_reason
    );
    assert_eq!((progress.changed, progress.failed), (2, 0));
    assert_eq!(count_user_acls(&client, "/app/tree").await, 998);

    check_secrets(
        console,
        progress
            .results
            .iter()
            .find_map(|result| result.audit_id.as_deref())
            .unwrap(),
    )
    .await;

    let select = Selection::Job(SelectedJob::new(plan.digest));
    let restored = run_job(
        console,
        &JobRequest::new(JobAction::Restore {}, select),
        "restore",
    )
    .await;
    assert_eq!(
        (restored.state, restored.done),
        (JobState::Done, 998),
        "{:?}",
        restored.results
    );
    assert_eq!(count_user_acls(&client, "/app/tree").await, 0);

    for path in changed {
        assert_eq!(
            client.get_acl(path).await.unwrap().0,
            other_acl,
            "{path} was not changed by the job"
        );
    }

    replace_all_acls(console, &client, &acl).await;
}

async fn stop_job(console: &Console, digest: &str) {
    let stopping = console
        .post(
            &format!("/clusters/{CLUSTER}/plans/{digest}/stop"),
            &json!({}),
        )
        .await;
    assert_eq!(stopping.status, 200, "{}", stopping.text);
}

async fn replace_all_acls(console: &Console, client: &Client, acl: &[AclEntry]) {
    let request = set_acls(console, "/app/tree", acl).await;
    let complete = run_job(console, &request, "complete").await;
    assert_eq!(
        (complete.state, complete.done),
        (JobState::Done, 1_051),
        "{:?}",
        complete.stop_reason
    );
    assert_eq!(count_user_acls(client, "/app/tree").await, 1_051);

    let stale = console.plan_job(&request).await.unwrap_err();
    assert_eq!(
        stale.code,
        RefusalCode::Changed,
        "the ACL of the top znode has another version"
    );
}

async fn assert_lockout_is_refused(console: &Console) {
    let lockout = set_acls(console, "/app/tree", &[entry("world", "anyone", 15)]).await;
    assert_eq!(
        console.plan_job(&lockout).await.unwrap_err().code,
        RefusalCode::NotAllowed
    );
}

/// After a crash, the console must find out whether its transaction was committed. Other actions
/// write a marker znode for that purpose. A change of an ACL writes none, so the console looks at
/// the version of the ACL instead.
#[tokio::test]
async fn interrupted_change_gets_an_outcome() {
    let mut fixture = Fixture::start().await;
    let client = fixture.client().await;
    let acl = [entry("world", "anyone", 31), entry("ip", "10.0.0.7", 1)];
    // The console crashes either before it sends the transaction or after the commit. `entries` is
    // the length of the znode's ACL afterwards.
    for (point, outcome, entries) in [("read_again", "refused", 1), ("committed", "done", 2)] {
        let path = format!("/interrupted/{point}");
        zookeeper::put(&client, &path, b"").await;
        let console = &mut fixture.console;
        let action = set_acl(console, &path, &acl).await;
        let plan = console.wait_for_plan(&action).await;
        console.arm_failpoint(point, 1);
        tokio::spawn(
            console
                .execution_request(&plan.digest, &confirmation(&plan.confirm.expected, point))
                .send(),
        );

        console.wait_for_failpoint().await;
        console.crash().await;
        console.wait_until_live(TIMEOUT).await;

        let found = eventually("the outcome is known", TIMEOUT, async || {
            let items = console.audit().await.items;
            let mut entries_of_path = items
                .iter()
                .filter(|logged| logged.path.as_deref() == Some(&path));
            entries_of_path.find_map(|logged| logged.outcome).ok_or(())
        })
        .await;

        assert_eq!(found.to_string(), outcome);
        assert_eq!(
            client.get_acl(&path).await.unwrap().0.len(),
            entries,
            "{point}"
        );
    }
}
