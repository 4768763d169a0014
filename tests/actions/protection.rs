//! The refusal for a protected znode suggests a configuration that lifts the protection. Tests that
//! this advice works, and lifts no other protection.

use harness::operation::transfer;
use harness::zookeeper::{self, options, put};
use harness::{ApiClient, Console, Fixture, TIMEOUT, write_private_file};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::{Action, RefusalCode, Target};

async fn put_elastic_jobs(client: &Client, jobs: &[&str]) {
    for job in jobs {
        for name in [
            "config",
            "instances",
            "servers/192.0.2.1",
            "sharding/0/instance",
        ] {
            put(client, &format!("{job}/{name}"), job.as_bytes()).await;
        }
    }
}

async fn deletion(console: &ApiClient, path: &str) -> Value {
    json!(Action::DeleteTree(console.wait_for_target(path).await))
}

async fn refusal(console: &ApiClient, request: &Value) -> String {
    let problem = console.try_review(request).await.unwrap_err();
    assert_eq!(problem.code, RefusalCode::NotAllowed, "{problem:?}");
    problem.detail
}

/// Returns the configuration that a user would write by following the advice in the refusal.
fn advised_config(refusal: &str) -> String {
    let (_, advice) = refusal.split_once("anyway").expect("advice");
    let mut config = String::new();
    let mut table = String::new();

    // Every second piece is a text between backticks. `table` collects the header and the keys of a
    // rule, and each path adds one copy of that rule to the configuration.
    for code in advice.split('`').skip(1).step_by(2) {
        match code {
            "[[policy]]" => table = code.to_owned(),
            _ if code.starts_with('/') => config = format!("{config}{table}\npath = '{code}'\n"),
            _ if code.starts_with("edit_clusters") => config = format!("{code}\n{config}"),
            _ if code.contains(" = ") => table = format!("{table}\n{code}"),
            _ => {}
        }
    }
    config
}

#[tokio::test]
async fn advised_rules_allow_the_action_and_no_other() {
    let broad = "[[policy]]\npath = '/old/**'\nallow = { admin = ['delete'] }\n\
                 [[policy]]\npath = '/old/a/sharding/**'\nallow = { admin = ['*'] }\n";
    let fixture = Fixture::start_with(options(), broad).await;
    let console = &fixture.console;
    let client = fixture.client().await;
    put_elastic_jobs(
        &client,
        &["/old/a", "/old/b", "/old/c", "/x**y/a", "/live/kept"],
    )
    .await;
    put_elastic_jobs(
        &client,
        &["/live/a", "/live/b", "/live/c", "/live/d", "/live/e"],
    )
    .await;
    for path in ["/live/kept/servers/new", "/live/e/servers/surplus"] {
        put(&client, path, b"").await;
    }

    let selection = json!({"trees": ["/live/a", "/live/b"]});
    let replace = json!({"different": "replace", "surplus": "delete"});
    for (request, rule_count) in [
        (deletion(console, "/old").await, 1),
        (deletion(console, "/x**y").await, 2),
        (
            json!({"action": {"type": "delete"}, "select": selection}),
            2,
        ),
        (
            transfer(
                "move",
                "/live/c/sharding/0",
                "/live/d/sharding/1",
                json!({}),
            ),
            2,
        ),
        (transfer("copy", "/live/kept", "/live/e", replace), 1),
    ] {
        let refusal = refusal(console, &request).await;
        let rules = advised_config(&refusal);
        assert_eq!(rules.matches("[[policy]]").count(), rule_count, "{refusal}");
        assert!(!refusal.contains("--config"), "{refusal}");

        console.add_rules(&rules).await;
        let review = console.review(&request).await;
        assert!(review.excluded.is_empty(), "{review:?}");
        console.run(&review).await;
    }

    // After the copy, an application starts to use the parent of the copied znode. The undo is then
    // refused until the advice is followed.
    put(&client, "/late", b"").await;
    let copy = transfer("copy", "/live/kept/config", "/late/copy", json!({}));
    let undo = console.perform(&copy).await;
    put_elastic_jobs(&client, &["/late"]).await;
    console
        .add_rules(&advised_config(&refusal(console, &undo).await))
        .await;
    console.perform(&undo).await;

    refusal(console, &deletion(console, "/live/kept").await).await;
}

#[tokio::test]
async fn advice_works_without_a_configuration_file() {
    let zookeeper = zookeeper::start(options()).await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    put_elastic_jobs(&client, &["/old/a", "/old/b", "/live/a"]).await;

    let mut console = Console::start_with(&[], &[]).await;
    std::fs::remove_file(console.data_dir().with_file_name("zooscope.toml")).unwrap();
    console.restart().await;

    let form = json!({"settings": {"name": "test", "address": zookeeper.connect()}});
    assert_eq!(console.post("/cluster-settings", &form).await.status, 204);
    console.wait_until_live(TIMEOUT).await;

    let request = deletion(&console, "/old").await;
    let advice = refusal(&console, &request).await;
    assert!(advice.contains("`--config FILE`"), "{advice}");

    // With an empty configuration file, the refusal advises the same lines.
    console.write_config("");
    console.restart().await;
    console.wait_until_live(TIMEOUT).await;
    assert_eq!(
        advised_config(&refusal(&console, &request).await),
        advised_config(&advice)
    );

    let folder = tempfile::tempdir().unwrap();
    let file = write_private_file(folder.path(), "rules.toml", &advised_config(&advice));
    console
        .restart_with(&[], &["--config", file.to_str().unwrap()])
        .await;
    console.wait_until_live(TIMEOUT).await;

    console.perform(&request).await;
    refusal(&console, &deletion(&console, "/live").await).await;
}

#[tokio::test]
async fn refusal_for_a_hive_lock_names_unlock_table() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    put(&client, "/hive/db/free", b"").await;
    put(&client, "/hive/db/t/LOCK-EXCLUSIVE-0000000000", b"").await;

    let lock = Target::from(&console.wait_for_holder("/hive/db/t").await);
    for request in [
        json!(Action::Release(lock.clone())),
        json!(Action::Delete(lock)),
        deletion(console, "/hive").await,
    ] {
        let problem = console.try_review(&request).await.unwrap_err();
        assert!(problem.detail.contains("UNLOCK TABLE"), "{problem:?}");
    }
    console.review_deletion("/hive/db/free").await;
}

#[tokio::test]
async fn overridden_rule_lifts_no_protection() {
    let rules = "[[policy]]\npath = '/**'\nallow = { admin = ['delete'] }\n\
                 [[policy]]\npath = '/shop/**'\nallow = { admin = ['*'] }\n";
    let fixture = Fixture::start_with(options(), rules).await;
    let client = fixture.client().await;
    put(&client, "/shop/jobs", b"").await;
    let mut item = String::new();
    for _ in 0..3 {
        item = zookeeper::create_sequential(
            &client,
            &zookeeper::PERSISTENT_SEQUENTIAL,
            "/shop/jobs/item-",
            b"a",
        )
        .await;
    }

    let console = &fixture.console;
    let request = json!(Action::Delete(console.wait_for_target(&item).await));
    let advised = advised_config(&refusal(console, &request).await);
    console.add_rules(&advised).await;
    console.try_review(&request).await.unwrap();
}

#[tokio::test]
async fn rule_for_a_misspelt_cluster_is_refused() {
    for (name, expected) in [("prod", 0), ("prdo", 2)] {
        let config = format!(
            "edit_clusters = true\ncluster = [{{ name = 'prod', zookeeper = 'h:1' }}]\n\
             [[policy]]\ncluster = '{name}'\npath = '/a'\nallow = {{ admin = ['release'] }}"
        );
        let (code, output) = harness::console::run_with_config("check-config", &config).await;
        assert!(code == Some(expected) && output.contains(name), "{output}");
    }
}
