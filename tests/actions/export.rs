//! Exports and downloads contain exactly what ZooKeeper stores.

use std::io::Read as _;

use flate2::read::GzDecoder;
use harness::user::hex_sha256;
use harness::zookeeper::{EPHEMERAL, create_sequential};
use harness::{ApiClient, Fixture, encode_query, zookeeper};
use reqwest::header::{CONTENT_DISPOSITION, CONTENT_TYPE, ETAG, IF_NONE_MATCH};
use serde_json::{Value, json};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, Permission};
use zooscope_protocol::action::audit::AuditKind;
use zooscope_protocol::{Bytes, Node, RefusalCode};

async fn wait_for_children(user: &ApiClient, path: &str, count: u64) {
    let url = format!("/clusters/test/children?path={path}");
    user.wait_for_json(&url, |page: &Value| page["total"] == count)
        .await;
}

/// Decompresses the body of a response, and returns its lines.
async fn read_lines(response: reqwest::Response) -> Vec<String> {
    assert_eq!(response.status(), 200);
    assert_eq!(response.headers()[CONTENT_TYPE], "application/gzip");
    let mut text = String::new();
    GzDecoder::new(&*response.bytes().await.unwrap())
        .read_to_string(&mut text)
        .unwrap();
    text.lines().map(str::to_owned).collect()
}

async fn export(user: &ApiClient, query: &str) -> Vec<String> {
    read_lines(
        user.request("GET", &format!("/clusters/test/export?{query}"))
            .send()
            .await
            .unwrap(),
    )
    .await
}

/// Returns the znode lines of an export, after checking their number and their checksum.
fn znodes(lines: &[String]) -> Vec<Value> {
    let [_, znodes @ .., end] = lines else {
        panic!("{lines:?}")
    };

    let text: String = znodes.iter().map(|line| format!("{line}\n")).collect();
    let end: Value = serde_json::from_str(end).unwrap();
    assert_eq!(end["znodes"], znodes.len());
    assert_eq!(end["sha256"], hex_sha256(&text));

    znodes
        .iter()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect()
}

fn data(line: &Value) -> Vec<u8> {
    match line["text"].as_str() {
        Some(text) => text.as_bytes().to_vec(),
        None => {
            serde_json::from_value::<Bytes>(line["base64"].clone())
                .unwrap()
                .0
        }
    }
}

/// Returns bytes that look random, but are the same in each call. The factor is that of Knuth's
/// multiplicative hash.
fn noise(length: u32) -> Vec<u8> {
    (0..length)
        .map(|number| (number.wrapping_mul(2_654_435_761) >> 24) as u8)
        .collect()
}

async fn create_app(client: &Client) {
    for (path, data) in [
        ("/app", b"data of a parent".to_vec()),
        ("/app/a", b"{\"b\": 1.50,\r\n \"b\": 2}".to_vec()),
        ("/app/a/b", b"\xef\xbb\xbfBOM and \0".to_vec()),
        ("/app/a-b", b"\xff\xfe".to_vec()),
        ("/app/empty", Vec::new()),
        ("/app/limit", noise(4_096)),
        ("/app/long", noise(300_000)),
        ("/app/text", "é".repeat(100_000).into_bytes()),
    ] {
        zookeeper::put(client, path, &data).await;
    }

    // Raise the sequence counter of `/app/empty` to 3, and leave it without children.
    for _ in 0..3 {
        let path = create_sequential(
            client,
            &zookeeper::PERSISTENT_SEQUENTIAL,
            "/app/empty/n-",
            b"",
        )
        .await;
        client.delete(&path, None).await.unwrap();
    }

    // This child is created last. Once the mirror shows all children of `/app`, it therefore has
    // the earlier changes too.
    client
        .create("/app/ephemeral", b"", &EPHEMERAL)
        .await
        .unwrap();
}

#[tokio::test]
async fn export_has_exact_data_of_every_znode() {
    let fixture = Fixture::start().await;
    let client = fixture.client().await;
    create_app(&client).await;

    let console = &fixture.console;
    wait_for_children(console, "/app", 7).await;
    let lines = export(console, "path=/app").await;
    let header: Value = serde_json::from_str(&lines[0]).unwrap();
    assert_eq!(
        (&header["format"], &header["path"], &header["acl"]),
        (&json!("zooscope.tree.1"), &json!("/app"), &json!(true))
    );

    let exported = znodes(&lines);
    let paths: Vec<&str> = exported
        .iter()
        .map(|line| line["path"].as_str().unwrap())
        .collect();
    assert_eq!(
        paths[..4],
        ["/app", "/app/a", "/app/a/b", "/app/a-b"],
        "parents precede their children"
    );

    let stored = zookeeper::walk(&client, "/app").await;
    assert_eq!(exported.len(), stored.len());
    for line in &exported {
        let path = line["path"].as_str().unwrap();
        assert!(data(line) == stored[path].data, "{path}");
        assert_eq!(
            line["acl"],
            json!([{"scheme": "world", "id": "anyone", "permissions": 31}]),
            "{path}"
        );
        assert_eq!(line.get("changed"), None, "{path}");
        let session = (path == "/app/ephemeral").then(|| zookeeper::session_id(&client));
        assert_eq!(line["session"].as_str(), session.as_deref(), "{path}");
    }

    let empty = exported
        .iter()
        .find(|line| line["path"] == "/app/empty")
        .unwrap();
    assert_eq!(
        empty["children_created"], 3,
        "the next sequential child gets this number"
    );

    assert_eq!(
        export(console, "path=/app").await[1..],
        lines[1..],
        "nothing has changed"
    );

    let without_acls = znodes(&export(console, "path=/app&acl=false").await);
    assert!(without_acls.iter().all(|line| line.get("acl").is_none()));
    assert!(znodes(&export(console, "path=/").await).len() > exported.len());

    let entries = fixture.console.audit().await.items;
    let entry = entries
        .iter()
        .filter(|entry| entry.kind == AuditKind::Export)
        .nth(1)
        .unwrap();
    assert_eq!(
        (entry.cluster.as_str(), entry.path.as_deref()),
        ("test", Some("/app"))
    );

    let foreign = console.request("GET", "/clusters/test/export?path=/app");
    let foreign = fixture
        .console
        .send(foreign.header("sec-fetch-site", "cross-site"))
        .await;
    assert_eq!(foreign.error_response().code, RefusalCode::ForeignRequest);
}

#[tokio::test]
async fn change_during_export_is_marked() {
    // At five requests a second, the export needs some seconds for the 15 znodes that sort first.
    // That leaves time to change the others.
    let slow = "requests_per_second = 5\nadaptive_rate = false\n";
    let fixture = Fixture::start_with_users("", "", slow).await;
    let client = fixture.client().await;
    zookeeper::create_children(&client, "/slow", "a", 15, b"").await;
    for path in ["/slow/deleted", "/slow/replaced", "/slow/same"] {
        zookeeper::put(&client, path, &noise(10_000)).await;
    }

    let bob = fixture.console.sign_in("bob").await;
    wait_for_children(&bob, "/slow", 18).await;

    // The response starts before the ACLs are read.
    let response = bob
        .request("GET", "/clusters/test/export?path=/slow")
        .send()
        .await
        .unwrap();
    client
        .set_data("/slow/replaced", b"new", None)
        .await
        .unwrap();

    client.delete("/slow/deleted", None).await.unwrap();
    let exported = znodes(&read_lines(response).await);
    let [.., deleted, replaced, same] = exported.as_slice() else {
        panic!("{exported:?}")
    };

    assert_eq!(
        (&deleted["changed"], deleted.get("base64")),
        (&json!(true), None),
        "{deleted}"
    );
    assert_eq!(
        (&replaced["changed"], &replaced["text"]),
        (&json!(true), &json!("new"))
    );
    assert_eq!((same.get("changed"), data(same)), (None, noise(10_000)));
}

#[tokio::test]
async fn export_has_no_hidden_or_masked_data() {
    let rules = "[[policy]]\npath = '/app/hidden/**'\ndeny = { viewer = ['view'] }\n\
                 [[mask]]\npath = '/app/masked/**'\nunless = 'operator'\n";
    let fixture = Fixture::start_with_rules(rules).await;
    let client = fixture.client().await;
    let long = "canary".repeat(10_000);
    for (path, data) in [
        ("/app/hidden/a", "canary"),
        ("/app/masked/long", long.as_str()),
        ("/app/masked/short", "canary"),
        ("/app/open", "plain"),
    ] {
        zookeeper::put(&client, path, data.as_bytes()).await;
    }

    let app = AuthId::new("digest", "app:aGFzaC1vZi1hLXBhc3N3b3Jk");
    let acls = [
        Acl::new(Permission::ALL, AuthId::anyone()),
        Acl::new(Permission::READ, app),
    ];
    client
        .create(
            "/app/secured",
            b"x",
            &CreateMode::Persistent.with_acls(Acls::new(&acls)),
        )
        .await
        .unwrap();

    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;
    wait_for_children(&bob, "/app", 4).await;
    let lines = export(&vic, "path=/app&allow_incomplete=true").await;
    let text = lines.join("\n");
    assert!(
        ["canary", "hidden", "aGFzaC1"]
            .iter()
            .all(|secret| !text.contains(secret)),
        "{text}"
    );

    let omitted = znodes(&lines)
        .into_iter()
        .filter(|line| line["omitted"] == "masked");
    let paths: Vec<_> = omitted
        .map(|line| line["path"].as_str().unwrap().to_owned())
        .collect();
    assert_eq!(
        paths,
        ["/app/masked", "/app/masked/long", "/app/masked/short"]
    );

    let text = export(&bob, "path=/app").await.join("\n");
    assert!(
        ["canary", "hidden", "aGFzaC1"]
            .iter()
            .all(|secret| text.contains(secret)),
        "{text}"
    );

    for path in ["/app/hidden", "/app/nowhere"] {
        let reply = vic.get(&format!("/clusters/test/export?path={path}")).await;
        assert_eq!(reply.error_response().code, RefusalCode::NoNode, "{path}");
    }
}

#[tokio::test]
async fn download_has_exact_data() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let path = "/files/a \"b\".json";
    let stored = noise(900_000);
    zookeeper::put(&client, path, &stored).await;
    console.wait_for_znode(path).await;

    let path = encode_query(path);
    let url = format!("/clusters/test/node/data?path={path}");
    let response = console.request("GET", &url).send().await.unwrap();
    let headers = response.headers().clone();
    let etag = response.headers()[ETAG].clone();
    assert_eq!(headers[CONTENT_TYPE], "application/octet-stream");

    let disposition = headers[CONTENT_DISPOSITION].to_str().unwrap();
    assert!(
        disposition.starts_with("attachment; filename=\"a__b_.json\""),
        "{disposition}"
    );
    assert!(response.bytes().await.unwrap() == stored);

    let conditional_get = async || {
        console
            .request("GET", &url)
            .header(IF_NONE_MATCH, &etag)
            .send()
            .await
            .unwrap()
    };

    assert_eq!(conditional_get().await.status(), 304);
    client
        .set_data("/files/a \"b\".json", b"new", None)
        .await
        .unwrap();
    assert_eq!(conditional_get().await.bytes().await.unwrap(), "new");

    client
        .set_data("/files/a \"b\".json", &stored, None)
        .await
        .unwrap();

    // Unlike the download, the route `node` cuts the data off: after 256 KiB, or after `bytes`.
    for (query, length) in [
        ("", 262_144),
        ("&bytes=10", 10),
        ("&bytes=1048576", 900_000),
    ] {
        let node: Node = console
            .get_json(&format!("/clusters/test/node?path={path}{query}"))
            .await;
        assert!(node.data.0 == stored[..length], "{query}");
        assert_eq!(node.truncated, length < stored.len(), "{query}");
    }
}

/// A hidden change is one that sends the console no watch event. Here it is the creation of a znode
/// that the console may not read.
#[tokio::test]
async fn export_and_opened_znode_see_hidden_changes_of_leaves() {
    const LEAVES: usize = 30_000;

    let server = zookeeper::start(zookeeper::long_session_options()).await;
    let owner = harness::private::client(&server.connect()).await;
    zookeeper::create_children(&owner, "/large", "n", LEAVES, b"").await;
    let console = harness::Console::start_live(&server.connect()).await;

    // The console's background search for hidden changes needs 100 seconds to reach these two
    // leaves.
    let [opened, exported] = [1, 2].map(|back| format!("/large/n{:06}", LEAVES - back));
    let private = harness::private::options(CreateMode::Persistent);
    for leaf in [&opened, &exported] {
        owner
            .create(&format!("{leaf}/hidden"), b"", &private)
            .await
            .unwrap();
    }

    console.node(&opened).await.unwrap();
    wait_for_children(&console, &opened, 1).await;

    let export = console.request(
        "GET",
        "/clusters/test/export?path=/large&acl=false&allow_incomplete=true",
    );
    let lines = read_lines(export.send().await.unwrap()).await;
    let hidden = format!("{exported}/hidden");
    assert!(lines.iter().any(|line| line.contains(&hidden)));
}
