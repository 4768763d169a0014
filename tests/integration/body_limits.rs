//! The limits for the bodies of requests, and the memory that they take.

use std::io::Write as _;
use std::time::Duration;

use axum::body::Bytes;
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::join_all;
use harness::{ApiClient, Console, Fixture, Reply, TIMEOUT, eventually, private, zookeeper};
use serde_json::{Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use zooscope_protocol::{Action, RefusalCode};

const KIB: usize = 1024;
const MIB: usize = 1024 * KIB;
/// A debug build reads only about 20 MB of an export in a second, and shares its cores.
const LARGE_BODY_TIMEOUT: Duration = Duration::from_secs(300);

const PLANS: &str = "/api/v1/clusters/test/plans";
const EXPORT: &str = "/api/v1/clusters/test/export";
const UPLOADS: &str = "/api/v1/clusters/test/uploads";

/// The limits that `api.md` states.
fn limit_of(path: &str) -> usize {
    match path {
        "/api/v1/login" | "/api/v1/login/invitation" => 4 * KIB,
        EXPORT => 4 * MIB,
        PLANS => 24 * MIB,
        UPLOADS => 256 * MIB,
        _ => 64 * KIB,
    }
}

/// Returns the method and the path of each route that takes a body, from the OpenAPI document.
async fn routes_with_body(user: &ApiClient) -> Vec<(String, String)> {
    let document: Value = user.get_json("/openapi.json").await;

    let mut routes = Vec::new();
    for (path, operations) in document["paths"].as_object().unwrap() {
        let path = path.replace("{cluster}", "test").replace("{name}", "a");
        let path = format!("/api/v1{}", path.replace("{id}", "1"));

        for (method, operation) in operations.as_object().unwrap() {
            if operation.get("requestBody").is_some() {
                routes.push((method.to_uppercase(), path.clone()));
            }
        }
    }

    assert!(routes.len() >= 20, "{routes:?}");
    routes
}

async fn send(user: &ApiClient, method: &str, path: &str, body: impl Into<Bytes>) -> Reply {
    let request = user
        .root_request(method, path)
        .headers(user.frontend_headers())
        .header("content-type", "application/json")
        .timeout(LARGE_BODY_TIMEOUT);
    user.send(request.body(body.into())).await
}

/// A request that the test sends piece by piece.
struct SlowRequest(BufReader<TcpStream>);

impl SlowRequest {
    /// Sends the head of a request. `headers` describes the body.
    async fn start(console: &Console, user: &ApiClient, route: &str, headers: &str) -> Self {
        let (host, cookie) = (console.address(), user.cookie());
        let head = format!(
            "{route} HTTP/1.1\r\nHost: {host}\r\nOrigin: http://{host}\r\nX-Zooscope: 1\r\n\
             Cookie: {cookie}\r\nContent-Type: application/json\r\n{headers}\r\n\r\n"
        );

        let mut request = Self(BufReader::new(TcpStream::connect(host).await.unwrap()));
        request.write(&head).await;
        request
    }

    async fn write(&mut self, text: &str) {
        self.0.write_all(text.as_bytes()).await.unwrap();
    }

    async fn status(&mut self) -> u16 {
        let mut line = String::new();
        let read = tokio::time::timeout(TIMEOUT, self.0.read_line(&mut line));
        read.await.expect("the console responds").unwrap();

        line.split(' ').nth(1).unwrap().parse().unwrap()
    }
}

#[tokio::test]
async fn body_is_refused_before_it_is_read() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let [vic, bob] = console.sign_in_each(["vic", "bob"]).await;
    let status = async |user: &ApiClient, method: &str, path: &str, bytes: usize| {
        let (route, length) = (
            format!("{method} {path}"),
            format!("Content-Length: {bytes}"),
        );
        let mut request = SlowRequest::start(console, user, &route, &length).await;
        request.status().await
    };

    for (method, path) in routes_with_body(&bob).await {
        let too_long = limit_of(&path) + 1;
        assert_eq!(status(&bob, &method, &path, too_long).await, 413, "{path}");
    }
    for path in [PLANS, UPLOADS] {
        assert_eq!(status(&vic, "POST", path, 64 * KIB + 1).await, 403);
    }

    // A body without a length is refused when it passes the limit.
    let chunk = format!("{:x}\r\n{}\r\n", 40 * KIB, " ".repeat(40 * KIB));
    for (path, expected) in [(PLANS, 403), ("/api/v1/freeze", 413)] {
        let route = format!("POST {path}");
        let chunked = "Transfer-Encoding: chunked";
        let mut request = SlowRequest::start(console, &vic, &route, chunked).await;
        request.write(&chunk.repeat(2)).await;
        assert_eq!(request.status().await, expected, "{path}");
    }

    // A client that reads only after it has sent everything gets the refusal too.
    let length = format!("Content-Length: {}\r\nConnection: close", 24 * MIB);
    let mut request = SlowRequest::start(console, &vic, &format!("POST {PLANS}"), &length).await;
    request.write(&" ".repeat(24 * MIB)).await;
    assert_eq!(request.status().await, 403);
}

#[tokio::test]
async fn slow_senders_keep_out_no_release_or_sign_in() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let [ann, bob, eve] = console.sign_in_each(["ann", "bob", "eve"]).await;

    let client = fixture.client().await;
    zookeeper::put(&client, "/lock", b"").await;
    let holder = private::contend(&client, "/lock", &zookeeper::EPHEMERAL_SEQUENTIAL).await;
    let release = Action::Release(bob.wait_for_target(&holder).await);
    bob.wait_for_plan(&release).await;

    let long_plan = async |user: &ApiClient| {
        let body = json!(release).to_string() + &" ".repeat(9 * KIB);
        send(user, "POST", PLANS, body).await.result::<Value>()
    };

    // Together these two bodies take the whole share of a user. The console asks for a body after
    // it has taken the quota.
    let stall = async |user: &ApiClient| {
        let mut requests = Vec::new();
        for bytes in [24 * MIB, 4 * MIB + 16 * KIB] {
            let headers = format!("Content-Length: {bytes}\r\nExpect: 100-continue");
            let route = format!("POST {PLANS}");
            let mut request = SlowRequest::start(console, user, &route, &headers).await;
            assert_eq!(request.status().await, 100);
            requests.push(request);
        }
        requests
    };

    let _of_ann = stall(&ann).await;
    assert_eq!(long_plan(&ann).await.unwrap_err().code, RefusalCode::Busy);
    assert!(long_plan(&bob).await.is_ok(), "one user takes only half");

    let of_eve = stall(&eve).await;
    assert_eq!(long_plan(&bob).await.unwrap_err().code, RefusalCode::Busy);
    let upload = send(&bob, "POST", UPLOADS, "/a=b=c").await;
    assert_eq!(upload.error_response().code, RefusalCode::Busy);

    console.sign_in("ann").await.execute_action(&release).await;

    drop(of_eve);
    eventually("the quota is returned", TIMEOUT, async || {
        send(&bob, "POST", UPLOADS, "/a=b=c")
            .await
            .result::<Value>()
    })
    .await;
}

/// Repeats `middle` between `start` and `end`, as often as fits into this many bytes.
fn filled(bytes: usize, start: &str, middle: &str, end: &str) -> Bytes {
    let count = (bytes - start.len() - end.len()) / middle.len();
    [start, &middle.repeat(count), end].concat().into()
}

/// The shapes of JSON that take the most memory in a parser.
fn costly_json(bytes: usize) -> Vec<Bytes> {
    // These objects stay just below the limit for the number of values.
    let nested = format!("{}0{},", r#"{"a":"#.repeat(98), "}".repeat(98));
    let nested = nested.repeat((bytes / 2 / nested.len()).min(1_000));
    let batch = format!(r#"{{"type":"batch","actions":[{{"type":"set_data","x":[{nested}""#);

    vec![
        filled(bytes, r#"{"x":["#, r#"{"a":0},"#, "0]}"),
        filled(bytes, r#"{"trees":["#, r#""/","#, r#""/"]}"#),
        filled(bytes, "{", r#""a":0,"#, r#""a":0}"#),
        filled(bytes, &batch, "A", r#""]}]}"#),
        filled(bytes, r#"{"type":""#, "A", r#""}"#),
        filled(bytes, r#"{"type":"delete","version":""#, "\u{7f}", r#""}"#),
    ]
}

/// Paths with many missing ancestors, each of which is nearly as long as the path.
fn deep_paths(count: usize, bytes: usize) -> Vec<String> {
    let path = |number| format!("/{number:04}{}", "/a".repeat((bytes - 5) / 2));
    (0..count).map(path).collect()
}

fn gzip(text: &[u8]) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text).unwrap();
    encoder.finish().unwrap()
}

fn costly_files() -> Vec<Bytes> {
    let header = json!({
        "format": "zooscope.tree.1", "cluster": "c", "path": "/a", "acl": false,
        "at": "2026-01-01T00:00:00Z",
    });
    let top = format!(
        "{header}\n{}\n",
        json!({"path": "/a", "text": "", "children_created": 0})
    );
    let start = |number: usize| format!(r#"{{"path":"/a/{number}","children_created":0,"#);

    let data = filled(16_000_000, r#""text":""#, "a", "\"}\n");
    let file = |znodes: usize, encode: fn(&[u8]) -> Vec<u8>| {
        let data = encode(&data);
        let mut file = encode(top.as_bytes());
        for number in 0..znodes {
            file.extend(encode(start(number).as_bytes()));
            file.extend(&data);
        }
        Bytes::from(file)
    };

    let line = |field: &str, middle: &str, end: &str| {
        let line = filled(24 * MIB, &(start(0) + field), middle, end);
        Bytes::from([gzip(top.as_bytes()), gzip(&line)].concat())
    };
    let entry = r#"{"scheme":"a","id":"a","permissions":0}"#;

    vec![
        line(
            r#""text":"","acl":["#,
            &format!("{entry},"),
            &format!("{entry}]}}\n"),
        ),
        line(r#""null":""#, "\u{7f}", "\"}\n"),
        file(16, <[u8]>::to_vec),
        file(130, gzip),
    ]
}

/// Sends a body eight times at once, and returns the statuses. At least one must get past the
/// quota.
async fn send_eight(console: &Console, method: &str, path: &str, body: Bytes) -> Vec<u16> {
    assert!(body.len() <= limit_of(path), "{path}");
    let start = String::from_utf8_lossy(&body[..40]);

    let replies = join_all((0..8).map(|_| send(console, method, path, body.clone()))).await;
    for reply in replies.iter().filter(|reply| reply.status >= 500) {
        assert_eq!(reply.error_response().code, RefusalCode::Busy, "{path}");
    }
    assert!(replies.iter().any(|reply| reply.status < 500), "{path}");

    let peak_mib = console.peak_resident_kib().unwrap() / 1024;
    let statuses: Vec<u16> = replies.iter().map(|reply| reply.status).collect();
    println!("{peak_mib} MiB after {path} {start:?}: {statuses:?}");
    assert!(peak_mib < 1024, "{peak_mib} MiB after {path} {start:?}");
    statuses
}

#[tokio::test]
async fn eight_largest_bodies_fit_into_one_gib() {
    let fixture = Fixture::start_with(zookeeper::options(), "[limits]\nmemory_mib = 1024\n").await;
    let console = &fixture.console;
    zookeeper::put(&fixture.client().await, "/edited", b"").await;
    let target = console.wait_for_target("/edited").await;

    for (method, path) in routes_with_body(console).await {
        if path != UPLOADS {
            for body in costly_json(limit_of(&path)) {
                send_eight(console, &method, &path, body).await;
            }
        }
    }

    for paths in [deep_paths(1_000, 4 * KIB), deep_paths(3, MIB)] {
        let body = json!({"trees": paths}).to_string();
        let statuses = send_eight(console, "POST", EXPORT, body.into()).await;
        assert!(statuses.contains(&404), "{statuses:?}");
    }
    for action in [
        json!({"type": "create", "path": format!("/{}", "a".repeat(4_000)).repeat(250)}),
        json!({"type": "copy", "from": {"cluster": "test", "path": "/edited"}, "to": deep_paths(1, MIB)[0]}),
        json!({"type": "create", "path": deep_paths(1, MIB)[0]}),
        json!({"type": "delete", "path": deep_paths(1, MIB)[0], "czxid": "1", "version": 0}),
    ] {
        let statuses = send_eight(console, "POST", PLANS, action.to_string().into()).await;
        assert_eq!(statuses, [400; 8]);
    }

    let mut edit = json!(target);
    edit["type"] = json!("set_data");
    edit["data"] = json!("AAAA".repeat(16_000_000 / 3));
    let statuses = send_eight(console, "POST", PLANS, edit.to_string().into()).await;
    assert!(statuses.contains(&200), "{statuses:?}");

    for file in costly_files() {
        send_eight(console, "POST", UPLOADS, file).await;
    }

    console.wait_until_live(TIMEOUT).await;
    console.assert_no_panic();
}

#[tokio::test]
async fn deep_path_of_a_viewer_takes_little_memory() {
    let fixture = Fixture::start_with_rules("").await;
    let vic = fixture.console.sign_in("vic").await;
    let peak_mib = || fixture.console.peak_resident_kib().unwrap() / 1024;
    let before_mib = peak_mib();

    // All ancestors of this path together have 900 MiB.
    let action = json!({"type": "create", "path": deep_paths(1, 60 * KIB)[0]});
    assert_eq!(
        send(&vic, "POST", PLANS, action.to_string()).await.status,
        403
    );
    assert!(peak_mib() < before_mib + 100, "{before_mib} MiB before");
}

#[tokio::test]
async fn body_is_refused_if_memory_is_short() {
    let fixture = Fixture::start_with(zookeeper::options(), "[limits]\nmemory_mib = 160\n").await;
    let console = &fixture.console;

    let refusal = send(console, "POST", PLANS, " ".repeat(24 * MIB)).await;
    let refusal = refusal.error_response();
    assert_eq!(refusal.code, RefusalCode::Busy);
    assert!(refusal.detail.contains("free memory"), "{}", refusal.detail);

    let create = json!({"type": "create", "path": "/a", "data": "AAAA".repeat(100_000)});
    let reply = send(console, "POST", PLANS, create.to_string()).await;
    assert_eq!(reply.status, 200, "{}", reply.text);
}
