//! Schemathesis sends requests that it generates from the OpenAPI document, and compares the
//! responses with it.

use std::process::Command;

use harness::queue_fixture::{create_items, dead_letter_action};
use harness::requirements::{installed, require_file};
use harness::user::token_config;
use harness::wait::env_count;
use harness::{Fixture, run, write_private_file};
use serde_json::json;

#[tokio::test]
async fn responses_match_openapi_document() {
    let library = installed("schemathesis");
    require_file(&library);

    // The console must not connect to random addresses.
    let fixture = Fixture::start_with_users(
        "edit_clusters = false\n",
        &token_config("token").replace("'viewer'", "'admin'"),
        "",
    )
    .await;
    let kazoo = fixture.kazoo().await;
    let client = fixture.client().await;
    let session = kazoo.create_client("a", "Lock", "/lock", json!({})).await;
    kazoo.create_client("b", "Lock", "/lock", json!({})).await;
    kazoo.queue_up(&client, "/lock", &["a", "b"]).await;
    create_items(&client, "/queue", "item", 3).await;

    let bob = fixture.console.sign_in("bob").await;
    let items = bob.wait_for_items("/queue", 3).await;
    let audit_id = bob
        .execute_action(&dead_letter_action(&items[0]))
        .await
        .1
        .audit_id;

    // Random requests rarely name a real znode. With these examples, the successful responses are
    // checked, too.
    let mut document: serde_json::Value = bob.get_json("/openapi.json").await;
    let job = json!({"action": {"type": "requeue"}, "select": {"queue": "/queue"}});
    document["paths"]["/clusters/{cluster}/plans"]["post"]["requestBody"]["content"]["application/json"]
        ["examples"] = json!({
        "action": {"value": dead_letter_action(&items[1])},
        "job": {"value": job},
    });

    for (path, methods) in document["paths"].as_object_mut().unwrap() {
        let Some(parameters) = methods
            .pointer_mut("/get/parameters")
            .and_then(|list| list.as_array_mut())
        else {
            continue;
        };

        for parameter in parameters
            .iter_mut()
            .filter(|parameter| parameter["required"] == true)
        {
            parameter["example"] = json!(match parameter["name"].as_str().unwrap() {
                "path" if path.contains("queues") => "/queue",
                "path" | "q" => "/lock",
                "session" => &session,
                "id" => &audit_id,
                _ => continue,
            });
        }
    }

    let folder = tempfile::tempdir().unwrap();
    write_private_file(folder.path(), "openapi.json", &document.to_string());
    write_private_file(
        folder.path(),
        "schemathesis.toml",
        "[parameters]\n'path.cluster' = 'test'\n",
    );

    let arguments = format!(
        "run openapi.json --url {} --phases examples,fuzzing --seed 1 --max-examples {} --suppress-health-check all --request-timeout 30 \
         --checks not_a_server_error,status_code_conformance,content_type_conformance,response_schema_conformance",
        fixture.console.url("/api/v1"),
        env_count("ZOOSCOPE_API_EXAMPLES", 8),
    );

    let mut command = Command::new(library.join("bin/schemathesis"));
    command
        .args(arguments.split(' '))
        .args(["--header", "Authorization: Bearer token"]);
    run(command
        .env("PYTHONPATH", &library)
        .current_dir(folder.path()));
}
