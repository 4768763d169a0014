//! Recipes that users declare.

use harness::console::run_with_config;
use harness::lock_fixture::release_action;
use harness::queue_fixture::requeue_action;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, PERSISTENT_SEQUENTIAL, create_sequential};
use harness::{Console, Fixture, TIMEOUT, eventually};
use serde_json::{Value, json};
use zookeeper_client::Client;
use zooscope_protocol::action::audit::{AuditKind, AuditOutcome, AuditPhase};
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::tree::recipe::{RecipeKind, RecipeTrial};
use zooscope_protocol::{
    Confidence, Finding, FindingCode, Lock, LockKind, QueueKind, RefusalCode, Severity, Step,
};

fn billing_recipe() -> Value {
    json!({
        "name": "billing",
        "path": "/billing/*/locks/*",
        "kind": "mutex",
        "members": r"worker-[0-9a-f]+-(?<sequence>-?\d+)",
        "identity": {"json": "/owner/host"},
    })
}

fn billing_recipe_with(key: &str, value: Value) -> Value {
    let mut declaration = billing_recipe();
    declaration[key] = value;
    declaration
}

async fn create_contender(client: &Client, lock: &str, host: &str) -> String {
    let data = json!({"owner": {"host": host}}).to_string();
    create_sequential(
        client,
        &EPHEMERAL_SEQUENTIAL,
        &format!("{lock}/worker-1f-"),
        data.as_bytes(),
    )
    .await
}

#[tokio::test]
async fn saved_recipe_recognises_locks_and_survives_restart() {
    let Fixture {
        mut console,
        zookeeper,
    } = Fixture::start().await;
    let connect = zookeeper.connect();
    let first = zookeeper::client(&connect).await;
    let second = zookeeper::client(&connect).await;
    for lock in ["a", "b", "c"] {
        zookeeper::put(&first, &format!("/billing/eu/locks/{lock}"), b"").await;
    }

    let holder = create_contender(&first, "/billing/eu/locks/a", "h1").await;
    let waiter = create_contender(&second, "/billing/eu/locks/a", "h2").await;
    console.wait_for_znode("/billing/eu/locks/c").await;
    console.wait_for_znode(&waiter).await;

    try_billing_recipe(&console, &holder).await;

    let saved = console.post("/recipes", &billing_recipe()).await;
    assert_eq!(saved.status, 200, "{}", saved.text);
    assert_eq!(saved.json::<RecipesBody>().kept, ["billing"]);

    // Declarations apply immediately.
    let lock = console
        .lock("/billing/eu/locks/a")
        .await
        .expect("the lock is recognised immediately")
        .lock;
    assert_eq!(
        (lock.recipe.to_string().as_str(), lock.confidence),
        ("declared.billing", Confidence::Declared)
    );
    assert_eq!((lock.held_by, lock.waiter_count), (1, 1));
    assert_eq!(
        lock.holders[0].session.unwrap().to_string(),
        zookeeper::session_id(&first)
    );
    assert_eq!(lock.waiters[0].waits_for.as_ref().unwrap().as_str(), holder);

    let idle = console
        .lock("/billing/eu/locks/b")
        .await
        .expect("an empty directory is a lock too")
        .lock;
    assert_eq!((idle.held_by, idle.waiter_count), (0, 0));

    let again = console.post("/recipes", &billing_recipe()).await;
    assert_eq!(
        (again.status, again.error_response().code),
        (409, RefusalCode::RecipeExists)
    );

    let (plan, _) = console
        .execute_action(&release_action(&lock.holders[0]))
        .await;
    assert!(
        matches!(
            plan.work.steps.as_slice(),
            [Step::Pin { .. }, Step::Delete { .. }]
        ),
        "{:?}",
        plan.work.steps
    );
    assert!(
        first.check_stat(&holder).await.unwrap().is_none(),
        "the holder's znode is deleted"
    );

    console
        .wait_for_lock("/billing/eu/locks/a", |lock| {
            lock.holders[0].path.as_str() == waiter
        })
        .await;

    console.restart().await;
    console.wait_until_live(TIMEOUT).await;
    let lock = console
        .lock("/billing/eu/locks/a")
        .await
        .expect("the recipe still exists")
        .lock;
    assert_eq!(
        (lock.recipe.to_string().as_str(), lock.held_by),
        ("declared.billing", 1)
    );

    change_and_rename_recipe(&console).await;

    delete_recipe(&console).await;

    assert_recipe_changes_are_logged(&console).await;
}

async fn try_billing_recipe(console: &Console, holder: &str) {
    let attempt = console
        .post("/clusters/test/recipes/try", &billing_recipe())
        .await;
    assert_eq!(attempt.status, 200, "{}", attempt.text);

    let trial: RecipeTrial = attempt.json();
    assert_eq!((trial.paths, trial.recognised), (3, 3), "{trial:?}");
    let found = &trial.matches[0];
    assert_eq!(
        (
            found.path.as_str(),
            found.members,
            found.others,
            found.waiting
        ),
        ("/billing/eu/locks/a", 2, 0, 1)
    );
    assert_eq!(found.holders[0].path.as_str(), holder);
    assert_eq!(found.holders[0].identity.as_deref(), Some("h1"));

    let before: RecipesBody = console.get_json("/recipes").await;
    assert_eq!(
        (before.declared.len(), before.kept.len()),
        (0, 0),
        "a trial saves nothing"
    );

    let kazoo = before
        .known
        .iter()
        .find(|known| known.recipe.0.contains(&"kazoo.Lock".to_owned()))
        .unwrap();
    assert_eq!(
        (kazoo.kind, kazoo.confidence),
        (RecipeKind::Lock(LockKind::Mutex), Confidence::Certain)
    );
}

async fn change_and_rename_recipe(console: &Console) {
    let narrow = billing_recipe_with("path", json!("/billing/eu/locks/a"));
    let reply = console.put("/recipes/billing", &narrow).await;
    assert_eq!(reply.status, 200, "{}", reply.text);
    assert!(
        console.lock("/billing/eu/locks/b").await.is_none(),
        "the new pattern does not match"
    );
    assert!(console.lock("/billing/eu/locks/a").await.is_some());

    let reply = console
        .put(
            "/recipes/billing",
            &billing_recipe_with("name", json!("invoices")),
        )
        .await;
    assert_eq!(
        reply.json::<RecipesBody>().kept,
        ["invoices"],
        "{}",
        reply.text
    );

    let reply = console.put("/recipes/billing", &narrow).await;
    assert_eq!(
        (reply.status, reply.error_response().code),
        (404, RefusalCode::NoRecipe)
    );
    assert_eq!(
        console
            .put("/recipes/invoices", &billing_recipe())
            .await
            .status,
        200
    );
}

async fn delete_recipe(console: &Console) {
    let deleted = console.delete("/recipes/billing").await;
    assert_eq!(deleted.status, 200, "{}", deleted.text);
    let lock = console.lock("/billing/eu/locks/a").await;
    assert!(lock.is_none_or(|body| body.lock.confidence != Confidence::Declared));
    assert!(
        console.lock("/billing/eu/locks/b").await.is_none(),
        "an empty directory is not a lock"
    );

    let unknown = console.delete("/recipes/billing").await;
    assert_eq!(
        (unknown.status, unknown.error_response().code),
        (404, RefusalCode::NoRecipe)
    );
}

async fn assert_recipe_changes_are_logged(console: &Console) {
    let audit = console.audit().await.items;
    // Each change has two entries, its intent and its outcome. Oldest first, the six changes are
    // the save, the refused second save, the narrower path, the new name, the old name again, and
    // the removal.
    let entries: Vec<_> = audit
        .iter()
        .rev()
        .filter(|entry| entry.kind == AuditKind::Recipe)
        .map(|entry| {
            (
                entry.phase,
                entry.outcome,
                entry.detail.as_ref().unwrap().to_string(),
            )
        })
        .collect();

    assert_eq!(entries[0].0, AuditPhase::Intent);
    assert!(
        entries[0]
            .2
            .contains("save the setting of `/billing/*/locks/*`")
            && entries[0].2.contains("members = "),
        "{entries:?}"
    );
    assert_eq!(
        (entries[1].0, entries[1].1),
        (AuditPhase::Outcome, Some(AuditOutcome::Done))
    );
    assert_eq!(
        (entries[2].1, entries[3].1),
        (None, Some(AuditOutcome::Refused)),
        "a repeated name"
    );
    assert!(
        entries[4].2.contains("which was for") && entries[4].2.contains("locks/a"),
        "{entries:?}"
    );

    let outcomes = entries.iter().filter_map(|entry| entry.1);
    let outcomes: Vec<&str> = outcomes.map(Into::into).collect();
    assert_eq!(
        outcomes,
        ["done", "refused", "done", "done", "done", "done"]
    );
    assert_eq!(entries[11].2, "remove the setting of `/billing/*/locks/*`");
}

#[tokio::test]
async fn requeue_in_declared_queue_keeps_priority() {
    let Fixture { console, zookeeper } = Fixture::start().await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    zookeeper::put(&client, "/billing/jobs", b"").await;

    for (prefix, data) in [("p7-job-", "one"), ("p7-job-", "two"), ("p3-job-", "three")] {
        let prefix = format!("/billing/jobs/{prefix}");
        create_sequential(&client, &PERSISTENT_SEQUENTIAL, &prefix, data.as_bytes()).await;
    }

    let jobs = json!({
        "name": "jobs",
        "path": "/billing/jobs",
        "kind": "priority_queue",
        "members": r"p(?<priority>\d)-job-(?<sequence>-?\d+)",
    });
    assert_eq!(console.post("/recipes", &jobs).await.status, 200);

    let items = console.wait_for_items("/billing/jobs", 3).await;
    let queue = console.queue("/billing/jobs").await.unwrap().queue;
    assert_eq!(
        (queue.kind, queue.confidence),
        (QueueKind::Priority, Confidence::Declared)
    );

    let names: Vec<_> = items.iter().map(|item| item.name.as_str()).collect();
    assert_eq!(
        names,
        [
            "p3-job-0000000002",
            "p7-job-0000000000",
            "p7-job-0000000001"
        ]
    );

    let (_, executed) = console.execute_action(&requeue_action(&items[1])).await;
    let created = executed.created.unwrap();
    assert!(created.name().starts_with("p7-job-"), "{created}");
    assert_eq!(client.get_data(created.as_str()).await.unwrap().0, b"one");

    let expected = ["p3-job-0000000002", "p7-job-0000000001", created.name()];
    eventually(
        "the item is the last of its priority",
        TIMEOUT,
        async || {
            let names: Vec<_> = console
                .items("/billing/jobs")
                .await
                .into_iter()
                .map(|item| item.name)
                .collect();

            if names == expected {
                Ok(())
            } else {
                Err(names)
            }
        },
    )
    .await;
}

#[tokio::test]
async fn annotations_mark_a_lock_and_switch_actions_off() {
    let runbook = "https://wiki.example/pay";
    let config = format!(
        "[thresholds]\nwaiting_s = [1, 1, 1]\n\
         [[recipe]]\nname = 'team'\npath = '/billing'\nnote = 'Ask us.'\nrunbook = '{runbook}'\n"
    );
    let fixture = Fixture::start_with(zookeeper::options(), &config).await;
    let console = &fixture.console;
    let kazoo = fixture.kazoo().await;
    let path = "/billing/locks/pay";
    kazoo
        .queue_for_lock(&fixture.client().await, path, &["holder", "waiter"])
        .await;

    let long_wait = |lock: &Lock| {
        let mut findings = lock.findings.iter();
        findings
            .find(|finding| finding.code() == FindingCode::WaitingLong)
            .cloned()
    };
    let lock = console
        .wait_for_lock(path, |lock| long_wait(lock).is_some())
        .await;
    let finding = long_wait(&lock).unwrap();
    assert_eq!(finding.severity, Severity::Warn, "it may be an election");
    assert_eq!(finding.note.unwrap().runbook.as_deref(), Some(runbook));

    let release = release_action(&lock.holders[0]);
    let plan = console.wait_for_plan(&release).await;
    assert_eq!(plan.notes[0].text.as_deref(), Some("Ask us."));

    let mark = json!({"name": "pay", "path": path, "kind": "mutex", "actions": false});
    let saved = console.post("/recipes", &mark).await;
    assert_eq!(saved.status, 200, "{}", saved.text);

    let is_critical = |finding: Finding| finding.severity == Severity::Critical;
    console
        .wait_for_lock(path, |lock| long_wait(lock).is_some_and(is_critical))
        .await;
    let problem = console.plan(&release).await.unwrap_err();
    assert_eq!(problem.code, RefusalCode::NotAllowed);
    assert!(
        problem.detail.contains("disables actions on"),
        "{}",
        problem.detail
    );
}

#[tokio::test]
async fn invalid_or_cross_origin_recipes_are_refused() {
    let Fixture { console, zookeeper } = Fixture::start().await;
    assert_invalid_recipes_are_refused(&console).await;

    for (method, url) in [
        ("POST", "/recipes"),
        ("POST", "/clusters/test/recipes/try"),
        ("PUT", "/recipes/a"),
        ("DELETE", "/recipes/a"),
    ] {
        let reply = console
            .send(console.request(method, url).json(&billing_recipe()))
            .await;
        assert_eq!(
            (reply.status, reply.error_response().code),
            (403, RefusalCode::ForeignRequest),
            "{method} {url}"
        );
    }

    assert_eq!(
        console.get_json::<RecipesBody>("/recipes").await.declared,
        []
    );
    assert!(!console.data_dir().join("recipes.toml").exists());
    assert_eq!(
        console.audit().await.items,
        [],
        "invalid recipes are not logged"
    );

    let table = "[[recipe]]\nname = 'ours'\npath = '/ours'\nkind = 'mutex'\nmembers = '.*'\n";
    let config = format!("read_only = true\n{table}");
    let mut console = Console::start_with_config(&zookeeper.connect(), &config).await;
    console.wait_until_live(TIMEOUT).await;

    let refused = console.post("/recipes", &billing_recipe()).await;
    assert_eq!(
        (refused.status, refused.error_response().code),
        (403, RefusalCode::ReadOnly)
    );

    let attempt = console
        .post("/clusters/test/recipes/try", &billing_recipe())
        .await;
    assert_eq!(attempt.status, 200, "a trial changes nothing");

    let body: RecipesBody = console.get_json("/recipes").await;
    assert_eq!(
        (body.declared[0].name.as_str(), body.kept.len()),
        ("ours", 0)
    );

    console.write_config(table);
    console.restart().await;
    let configured = console.delete("/recipes/ours").await;
    assert_eq!(
        (configured.status, configured.error_response().code),
        (422, RefusalCode::NotAllowed)
    );
}

async fn assert_invalid_recipes_are_refused(console: &Console) {
    let with = billing_recipe_with;
    for (declaration, status, code, expected) in [
        (
            with("name", json!("a b")),
            422,
            RefusalCode::BadRecipe,
            "the name must",
        ),
        (
            with("path", json!("billing/*")),
            422,
            RefusalCode::BadRecipe,
            "the path pattern",
        ),
        (
            with("members", json!("(")),
            422,
            RefusalCode::BadRecipe,
            "member names, the regular expression is invalid",
        ),
        (
            with("members", json!(r"(\w{999}){999}")),
            422,
            RefusalCode::BadRecipe,
            "member names, the regular expression is too large",
        ),
        (
            with("kind", json!("semaphore")),
            422,
            RefusalCode::BadRecipe,
            "maximum number of holders",
        ),
        (
            with("kind", json!("read_write")),
            422,
            RefusalCode::BadRecipe,
            "reader names",
        ),
        (
            with("kind", json!("priority_queue")),
            422,
            RefusalCode::BadRecipe,
            "`(?<priority>…)`",
        ),
        (
            with("runbook", json!("javascript:alert(1)")),
            422,
            RefusalCode::BadRecipe,
            "the runbook must",
        ),
        (
            with("hold_s", json!(0)),
            422,
            RefusalCode::BadRecipe,
            "between a second and a year",
        ),
        (
            with("max_depth", json!(5)),
            422,
            RefusalCode::BadRecipe,
            "only a queue",
        ),
        (with("hold_s", json!(-1)), 400, RefusalCode::BadBody, "-1"),
        (
            with("kind", json!("barrier")),
            400,
            RefusalCode::BadBody,
            "barrier",
        ),
        (
            with("capasity", json!(2)),
            400,
            RefusalCode::BadBody,
            "capasity",
        ),
    ] {
        for url in ["/clusters/test/recipes/try", "/recipes"] {
            let reply = console.post(url, &declaration).await;
            let problem = reply.error_response();
            assert_eq!(
                (reply.status, problem.code),
                (status, code),
                "{declaration}: {}",
                reply.text
            );

            assert!(
                problem.detail.contains(expected),
                "{declaration}: {}",
                problem.detail
            );
        }
    }
}

#[tokio::test]
async fn invalid_recipe_in_config_exits_with_code_2() {
    let check =
        async |table: &str| run_with_config("check-config", &format!("[[recipe]]\n{table}")).await;
    let valid = "name = 'ours'\npath = '/ours/*'\nkind = 'mutex'\nmembers = '.*'\n";
    assert_eq!(check(valid).await.0, Some(0));

    for (table, expected) in [
        (valid.replace("/ours", "ours"), "recipe.ours.path"),
        (valid.replace("'.*'", "'('"), "recipe.ours.members"),
        (valid.replace("mutex", "semaphore"), "recipe.ours.capacity"),
        (valid.replace("mutex", "read_write"), "recipe.ours.readers"),
        (
            valid.replace("mutex", "priority_queue"),
            "recipe.ours.members",
        ),
        (valid.replace("mutex", "barrier"), "recipe.0.kind"),
        (format!("{valid}capacity = 3"), "recipe.ours.capacity"),
        (
            format!("{valid}identity = {{ json = 'host' }}"),
            "recipe.ours.identity",
        ),
        (format!("{valid}[[recipe]]\n{valid}"), "recipe.name"),
        (valid.replace("'ours'", "'o u r s'"), "recipe.name"),
    ] {
        let (code, output) = check(&table).await;
        assert_eq!(code, Some(2), "{table}: {output}");
        assert!(output.contains(expected), "{table}: {output}");
    }
}
