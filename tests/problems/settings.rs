//! Who may change the setting of a path, with the API and on the command line.

use harness::api::ApiClient;
use harness::console::run_command;
use harness::history::block_lock;
use harness::{Console, Fixture, TIMEOUT, zookeeper};
use serde_json::{Value, json};
use zooscope_protocol::action::audit::AuditOutcome;
use zooscope_protocol::api::LockBody;
use zooscope_protocol::api::settings::{PathActivity, PathSetting};
use zooscope_protocol::tree::recipe::DeclaredKind;

const RULES: &str = "[[policy]]\npath = '/locks/secret/**'\ndeny = { operator = ['view'] }\n\
                     [[policy]]\npath = '/locks/bank-9*/**'\ndeny = { operator = ['release'] }\n\
                     [[recipe]]\npath = '/locks/fixed'\nhold_s = 77\n";

async fn save(user: &ApiClient, setting: Value) -> u16 {
    user.post("/recipes", &setting).await.status
}

async fn setting_at(user: &ApiClient, path: &str) -> PathSetting {
    user.get_json(&format!("/clusters/test/settings/at?path={path}"))
        .await
}

/// Returns after how many seconds a hold of this lock becomes a warning.
async fn warning_s(user: &ApiClient, lock: &str) -> u64 {
    user.lock(lock)
        .await
        .unwrap()
        .lock
        .hold_limit
        .unwrap()
        .warn_ms
        / 1_000
}

#[tokio::test]
async fn operator_changes_only_the_limits_of_own_locks() {
    let fixture = Fixture::start_with_rules(RULES).await;
    let [vic, ann, bob] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;
    let clients = [fixture.client().await, fixture.client().await];
    for name in ["pay", "secret", "fixed", "order-1", "bank-1", "bank-9"] {
        block_lock(&clients, &format!("/locks/{name}")).await;
        bob.wait_for_holder(&format!("/locks/{name}")).await;
    }

    let hold = |path: &str| json!({"path": path, "hold_s": 600});
    assert_eq!(save(&vic, hold("/locks/pay")).await, 403);
    for path in [
        "/locks",
        "/locks/*",
        "/locks/**",
        "/*/pay",
        "/locks/p*",
        "/locks/bank-9",
        "/locks/bank-*",
    ] {
        assert_eq!(save(&ann, hold(path)).await, 403, "{path}");
    }
    assert_eq!(
        save(&ann, json!({"path": "/locks/order-*", "pause_s": 600})).await,
        403
    );

    // The pattern `/numbered/*` matches not only numbered locks but also `/numbered/billing`, so it
    // does not stand for a single family.
    for path in ["/numbered/42", "/numbered/billing"] {
        block_lock(&clients, path).await;
        bob.wait_for_holder(path).await;
    }
    assert!(
        !setting_at(&ann, "/numbered/*")
            .await
            .activity
            .is_one_subject
    );

    for (key, value) in [
        ("kind", json!("election")),
        ("actions", json!(false)),
        ("hold_s", json!(86_401)),
    ] {
        assert_eq!(
            save(&ann, json!({"path": "/locks/pay", key: value})).await,
            403,
            "{key}"
        );
    }
    assert_eq!(bob.get_json::<Value>("/recipes").await["kept"], json!([]));
    assert_eq!(
        bob.audit().await.items[0].outcome,
        Some(AuditOutcome::Denied)
    );

    // For each field, the configuration file takes precedence. After that, the most specific path
    // does.
    assert_eq!(
        save(&bob, json!({"path": "/locks/*", "hold_s": 200_000})).await,
        200
    );
    assert_eq!(
        save(
            &bob,
            json!({"path": "/locks/pay", "kind": "lock", "actions": false})
        )
        .await,
        200
    );
    assert_eq!(warning_s(&ann, "/locks/pay").await, 200_000);
    for (path, lock, expected) in [
        ("pay", "pay", 600),
        ("order-*", "order-1", 600),
        ("fixed", "fixed", 77),
    ] {
        assert_eq!(
            save(&ann, hold(&format!("/locks/{path}"))).await,
            200,
            "{path}"
        );
        assert_eq!(warning_s(&ann, &format!("/locks/{lock}")).await, expected);
    }

    let name = setting_at(&ann, "/locks/pay").await.saved.unwrap().name;
    assert_eq!(
        ann.put(&format!("/recipes/{name}"), &hold("/locks/bank-1"))
            .await
            .status,
        403
    );
    // An operator's deletion removes only the limit. The fields that the administrator has set
    // stay.
    assert_eq!(ann.delete(&format!("/recipes/{name}")).await.status, 200);
    let rest = setting_at(&ann, "/locks/pay").await.saved.unwrap();
    assert_eq!(
        (rest.kind, rest.actions, rest.hold_s),
        (Some(DeclaredKind::Mutex), false, None)
    );

    assert_eq!(save(&bob, hold("/locks/secret")).await, 200);
    let hidden = setting_at(&ann, "/locks/secret").await;
    assert_eq!(hidden, setting_at(&ann, "/locks/missing").await);
    assert_eq!(hidden.activity, PathActivity::default());
    assert!(
        !ann.get("/clusters/test/settings")
            .await
            .text
            .contains("secret")
    );
    assert_eq!(setting_at(&ann, "/locks/*").await.activity.matches, 5);
    assert_eq!(setting_at(&bob, "/locks/*").await.activity.matches, 6);
}

#[tokio::test]
async fn write_from_an_outdated_version_is_refused() {
    let console = Console::start(harness::console::NO_ZOOKEEPER).await;
    let hold = json!({"path": "/pay", "hold_s": 600});
    let note = json!({"path": "/pay", "note": "by another user"});

    let unset = setting_at(&console, "/pay").await.version;
    let creation = format!("/recipes?if_version={unset}");
    assert_eq!(console.post(&creation, &note).await.status, 200);
    assert_eq!(console.post(&creation, &hold).await.status, 409);

    let read = setting_at(&console, "/pay").await;
    let name = read.saved.unwrap().name;
    let change = format!("/recipes/{name}?if_version={}", read.version);
    assert_eq!(console.put(&change, &hold).await.status, 200);
    assert_eq!(console.put(&change, &note).await.status, 409);
    assert_eq!(console.delete(&change).await.status, 409);

    let saved = setting_at(&console, "/pay").await.saved.unwrap();
    assert_eq!((saved.hold_s, saved.note), (Some(600), None));
}

#[tokio::test]
async fn command_changes_the_settings_of_one_cluster() {
    let server = zookeeper::start(zookeeper::options()).await;
    let connect = server.connect();
    let clients = [
        zookeeper::client(&connect).await,
        zookeeper::client(&connect).await,
    ];
    block_lock(&clients, "/pay").await;

    let table = |name| format!("[[cluster]]\nname = '{name}'\nzookeeper = '{connect}'\n");
    let console = Console::start_configured(&(table("test") + &table("twin"))).await;
    console.wait_until_live(TIMEOUT).await;
    assert_eq!(
        save(&console, json!({"path": "/pay", "hold_s": 5})).await,
        422
    );

    let url = console.url("");
    let run = async |arguments: &[&str], code, expected: &str| {
        let (status, output) =
            run_command(&[&["settings", "--url", &url, "--cluster", "test"], arguments].concat())
                .await;
        assert!(
            status == Some(code) && output.contains(expected),
            "{arguments:?}: {status:?} {output}"
        );
    };

    run(&["set", "/pay", "--hold", "20m"], 0, "20 minutes").await;
    run(&["set", "/pay", "--note", "Export"], 0, "20 minutes").await;
    run(&["set", "/pay", "--hold", "20"], 2, "bad_recipe").await;
    run(&[], 0, "Export").await;
    assert_eq!(warning_s(&console, "/pay").await, 1_200);

    let has_default = |body: &LockBody| {
        body.lock
            .hold_limit
            .is_some_and(|limit| limit.warn_ms == 30_000)
    };
    console
        .wait_for_json("/clusters/twin/locks/at?path=/pay", has_default)
        .await;

    run(&["remove", "/pay"], 0, "no setting").await;
    run(&["remove", "/pay"], 1, "no_recipe").await;
    assert_eq!(warning_s(&console, "/pay").await, 30);
}
