//! Comparisons, uploads and downloads of saved znodes, by API and on the command line.

use std::process::Stdio;

use harness::console::{binary, run_command_with_env};
use harness::zookeeper::{self, EPHEMERAL};
use harness::{ApiClient, Console, Fixture, TIMEOUT};
use serde_json::{Value, json};
use tokio::process::Command;
use tokio::time::timeout;
use zookeeper_client::{Acl, Acls, AuthId, Client, Permission};
use zooscope_protocol::tree::compare::{
    ComparedZnode, Comparison, DifferenceKind, ShownData, Upload,
};
use zooscope_protocol::{Action, RefusalCode};

const RULES: &str = "[[mask]]\npath = '/*/secret-*'\nunless = 'admin'\n\
                     [[policy]]\npath = '/*/hidden'\ndeny = { operator = ['view'] }\n";

async fn download(user: &ApiClient, query: &str) -> Vec<u8> {
    let request = user.request("GET", &format!("/clusters/test/{query}"));
    let response = request.send().await.unwrap();
    assert_eq!(response.status(), 200);

    response.bytes().await.unwrap().into()
}

async fn upload(user: &ApiClient, file: &[u8]) -> Result<Upload, (RefusalCode, String)> {
    let request = user.request("POST", "/clusters/test/uploads");
    let request = request.headers(user.frontend_headers()).body(file.to_vec());

    let result = user.send(request).await.result();
    result.map_err(|problem| (problem.code, problem.detail))
}

async fn differences(user: &ApiClient, query: &str) -> Vec<(String, DifferenceKind)> {
    let url = format!("/clusters/test/compare?{query}");
    let items = user.get_json::<Comparison>(&url).await.items.into_iter();

    items
        .map(|item| (item.path.name().to_owned(), item.kind))
        .collect()
}

fn named(expected: &[(&str, DifferenceKind)]) -> Vec<(String, DifferenceKind)> {
    expected
        .iter()
        .map(|(name, kind)| ((*name).to_owned(), *kind))
        .collect()
}

/// Creates `/a` and `/b`. The znode `/b/surplus` comes last.
async fn create_sides(client: &Client) {
    // The mirror keeps only the first 4,096 bytes of a znode, so it cannot see this last byte.
    let long = |last: u8| [vec![0; 5_000], vec![last]].concat();
    for (path, data) in [
        ("/a/acl", vec![]),
        ("/b/acl", vec![]),
        ("/a/hidden", vec![]),
        ("/a/long-end", long(1)),
        ("/b/long-end", long(2)),
        ("/a/long-same", long(1)),
        ("/b/long-same", long(1)),
        ("/a/secret-other", vec![1]),
        ("/b/secret-other", vec![2, 2]),
        ("/a/secret-same", vec![1]),
        ("/b/secret-same", vec![1]),
    ] {
        zookeeper::put(client, path, &data).await;
    }

    let acl = [Acl::new(
        Permission::READ | Permission::ADMIN,
        AuthId::anyone(),
    )];
    client
        .set_acl("/b/acl", &Acls::new(&acl), None)
        .await
        .unwrap();
    client
        .create("/a/ephemeral", b"", &EPHEMERAL)
        .await
        .unwrap();
    zookeeper::put(client, "/b/surplus", b"").await;
}

#[tokio::test]
async fn subtrees_and_files_are_compared_within_rules() {
    use DifferenceKind::{Acl, Data, OnlyInSource, OnlyInTarget, Unknown};

    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    create_sides(&client).await;
    let [vic, ann, bob] = fixture.console.sign_in_each(["vic", "ann", "bob"]).await;
    bob.wait_for_znode("/b/surplus").await;

    let for_admin = named(&[
        ("acl", Acl),
        ("hidden", OnlyInSource),
        ("long-end", Data),
        ("secret-other", Data),
        ("surplus", OnlyInTarget),
    ]);
    let for_operator = named(&[
        ("acl", Acl),
        ("long-end", Data),
        ("secret-other", Unknown),
        ("secret-same", Unknown),
        ("surplus", OnlyInTarget),
    ]);
    assert_eq!(differences(&bob, "source=/a&path=/b").await, for_admin);
    assert_eq!(differences(&ann, "source=/a&path=/b").await, for_operator);
    let page = "source=/a&path=/b&acl=false&after=1&limit=2";
    assert_eq!(differences(&bob, page).await, for_admin[2..4]);

    // An operator who uploads a file with the correct masked data must not learn from the
    // comparison that it is correct.
    let file = download(&bob, "export?path=/a").await;
    let of_ann = upload(&ann, &file).await.unwrap().id;
    let query = format!("upload={of_ann}&path=/b");
    assert_eq!(differences(&bob, &query).await, for_admin);
    // The uploaded file is the administrator's export, so it also shows the operator the hidden
    // znode.
    let mut expected = for_operator;
    expected.insert(1, ("hidden".to_owned(), OnlyInSource));
    assert_eq!(differences(&ann, &query).await, expected);

    let url = format!("/clusters/test/compare/znode?{query}&znode=/b/secret-same");
    let ComparedZnode { source, target } = ann.get_json(&url).await;
    assert_eq!(source.unwrap().data, Some(ShownData::whole(Some(&[1]))));
    assert_eq!(target.unwrap().data, None);

    for (query, code) in [
        (query.as_str(), RefusalCode::NotFound),
        ("source=/a/hidden&path=/b", RefusalCode::NoNode),
        ("source=/a/ephemeral&path=/b", RefusalCode::NotAllowed),
        (
            "source=/a&source_cluster=x&path=/b",
            RefusalCode::UnknownCluster,
        ),
        ("source=/a&upload=x&path=/b", RefusalCode::BadRequest),
    ] {
        let reply = vic.get(&format!("/clusters/test/compare?{query}")).await;
        assert_eq!(reply.error_response().code, code, "{query}");
    }

    // A file that lacks the last bytes of its gzip trailer is refused.
    let (code, detail) = upload(&ann, &file[..file.len() - 4]).await.unwrap_err();
    assert_eq!(code, RefusalCode::BadBody);
    assert!(detail.starts_with("line 10 "), "{detail}");

    // The client receives the refusal although it is still sending the file.
    let (code, _) = upload(&ann, &vec![b'x'; 20_000_000]).await.unwrap_err();
    assert_eq!(code, RefusalCode::BadBody);

    // The znodes that a deletion saves in the audit log equal an export from before the deletion.
    let target = bob.wait_for_target("/b").await;
    let before = upload(&bob, &download(&bob, "export?path=/b").await).await;
    let (_, deleted) = bob.execute_action(&Action::DeleteTree(target)).await;
    let saved = download(&bob, &format!("saved?audit_id={}", deleted.audit_id)).await;
    let (before, saved) = (before.unwrap(), upload(&bob, &saved).await.unwrap());
    assert_eq!((saved.path.as_str(), saved.znodes), ("/b", 7));

    let against_a =
        async |upload: &Upload| differences(&bob, &format!("upload={}&path=/a", upload.id)).await;
    assert_eq!(against_a(&saved).await, against_a(&before).await);
}

#[tokio::test]
async fn commands_export_compare_copy_and_undo() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/a/b", b"one").await;
    zookeeper::put(&client, "/c/b", b"two").await;
    fixture.console.wait_for_znode("/c/b").await;

    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("a.gz");
    let (url, connect) = (fixture.console.url(""), fixture.zookeeper.connect());
    let run = async |command: &str, expected_code: i32| {
        let command = command.replace("FILE", file.to_str().unwrap());
        let arguments: Vec<_> = command.split(' ').collect();
        let (code, output) = run_command_with_env(&arguments, &[("ZOOSCOPE_URL", &url)]).await;

        assert_eq!(code, Some(expected_code), "{command}: {output}");
        output
    };

    run(&format!("export /a -o FILE --zookeeper {connect}"), 0).await;
    run("diff --file FILE /a", 0).await;
    for command in [
        "diff /a /c",
        &format!("diff --file FILE /c --zookeeper {connect}"),
    ] {
        // Exit code 3 means that `diff` has found a difference.
        let output = run(command, 3).await;
        assert!(
            output.starts_with("data            /c/b\n  - one\n  + two\n"),
            "{output}"
        );
    }

    let first_line =
        |output: String| -> Value { serde_json::from_str(output.lines().next().unwrap()).unwrap() };
    // `confirmed` plans a command in a dry run, and returns the command with the confirmation that
    // the plan asks for. `change` also runs it, and returns the digest of its job.
    let confirmed = async |command: &str| {
        let plan = first_line(run(&format!("{command} --dry-run --json"), 0).await);
        let confirm = plan["confirm"]["expected"].as_str().unwrap();
        format!("{command} --confirm {confirm} --json")
    };
    let change = async |command: &str| {
        let job = first_line(run(&confirmed(command).await, 0).await);
        assert_eq!(job["progress"]["state"], json!("done"), "{job}");
        job["digest"].as_str().unwrap().to_owned()
    };
    let data = async |path: &str| client.get_data(path).await.ok().map(|(data, _)| data);

    let job = change("import FILE /c --replace").await;
    assert_eq!(data("/c/b").await.unwrap(), b"one");
    change(&format!("undo --job {job}")).await;
    assert_eq!(data("/c/b").await.unwrap(), b"two");

    change("copy /c /d/e --move").await;
    assert_eq!(data("/d/e/b").await.unwrap(), b"two");
    assert_eq!(data("/c").await, None);

    // Each of these znodes needs a transaction of its own.
    zookeeper::put(&client, "/large/w", &[0; 600_000]).await;
    zookeeper::put(&client, "/large/x", &[1; 600_000]).await;
    fixture.console.wait_for_znode("/large/x").await;

    let command = confirmed("copy /large /copy").await;
    interrupt_after_first_transaction(&fixture.console, &command).await;
    assert_eq!(data("/copy/x").await, None);

    fixture.console.wait_for_znode("/copy").await;
    change("copy /large /copy").await;
    assert!(data("/copy/x").await.is_some());
}

async fn interrupt_after_first_transaction(console: &Console, command: &str) {
    console.arm_failpoint("committed", 1);
    let process = Command::from(harness::command(binary()))
        .args(command.split(' '))
        .args(["--url", &console.url("")])
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    console.wait_for_failpoint().await;

    let signal = format!("kill -INT {}", process.id().unwrap());
    harness::run(harness::command("sh").args(["-c", &signal]));
    let is_stopping = |jobs: &Value| jobs[0]["progress"]["state"] == "stopping";
    console
        .wait_for_json("/clusters/test/plans", is_stopping)
        .await;
    console.disarm_failpoint();

    let output = timeout(TIMEOUT, process.wait_with_output()).await;
    let output = output.unwrap().unwrap();
    let errors = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{errors}");
    assert!(errors.contains("repeat the command"), "{errors}");
}
