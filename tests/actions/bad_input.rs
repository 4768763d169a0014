//! Invalid requests are refused with a stable code, and never harm the server.

use harness::stream::StreamClient;
use harness::{Console, Fixture, SharedFixture, encode_query, zookeeper};
use proptest::prelude::*;
use proptest::strategy::ValueTree as _;
use proptest::test_runner::TestRunner;
use serde_json::{Value, json};
use tokio_tungstenite::tungstenite::Message;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::{ClientFrame, RefusalCode, ServerFrame, View, ZnodePath};

static FIXTURE: SharedFixture = SharedFixture::new();

async fn assert_unharmed(console: &Console) {
    assert_eq!(console.get("/clusters").await.status, 200);
    console.assert_no_panic();
}

const INVALID_URLS: &[(&str, u16, RefusalCode)] = &[
    ("/nowhere", 404, RefusalCode::NotFound),
    ("/clusters/nobody/locks", 404, RefusalCode::UnknownCluster),
    ("/clusters/nobody/stream", 404, RefusalCode::UnknownCluster),
    (
        "/clusters/test/children?path=app",
        400,
        RefusalCode::BadPath,
    ),
    ("/clusters/test/children?path=", 400, RefusalCode::BadPath),
    (
        "/clusters/test/children?path=/a/../b",
        400,
        RefusalCode::BadPath,
    ),
    (
        "/clusters/test/children?path=/a//b",
        400,
        RefusalCode::BadPath,
    ),
    (
        "/clusters/test/children?path=/a%00b",
        400,
        RefusalCode::BadPath,
    ),
    (
        "/clusters/test/children?path=/%ff",
        400,
        RefusalCode::BadPath,
    ),
    ("/clusters/test/children", 400, RefusalCode::BadRequest),
    (
        "/clusters/test/children?path=/&limit=0",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/children?path=/&limit=-1",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/children?path=/&limit=99999999999999999999",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/children?path=/nowhere",
        404,
        RefusalCode::NoNode,
    ),
    (
        "/clusters/test/node?path=/nowhere",
        404,
        RefusalCode::NoNode,
    ),
    (
        "/clusters/test/node/data?path=/nowhere",
        404,
        RefusalCode::NoNode,
    ),
    (
        "/clusters/test/export?path=/nowhere",
        404,
        RefusalCode::NoNode,
    ),
    ("/clusters/test/locks/at?path=/", 404, RefusalCode::NoLock),
    ("/clusters/test/queues/at?path=/", 404, RefusalCode::NoQueue),
    (
        "/clusters/test/queues/items?path=/",
        404,
        RefusalCode::NoQueue,
    ),
    (
        "/clusters/test/locks?sort=sideways",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/locks?unknown=1",
        400,
        RefusalCode::BadRequest,
    ),
    ("/clusters/test/files", 404, RefusalCode::NotFound),
    (
        "/clusters/test/node?path=/&at=2026-01-31T12:00:00Z",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/export?path=/&zxid=1",
        400,
        RefusalCode::BadRequest,
    ),
    ("/clusters/test/search", 400, RefusalCode::BadRequest),
    (
        "/clusters/test/search?q=x&after=x",
        400,
        RefusalCode::BadPath,
    ),
    (
        "/clusters/test/events?after=never",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/history/contention?from=yesterday",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/history/contention?from=2026-01-02T00:00:00Z&to=2026-01-01T00:00:00Z",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/incidents?path=locks",
        400,
        RefusalCode::BadPath,
    ),
    (
        "/clusters/test/problems?path=locks",
        400,
        RefusalCode::BadPath,
    ),
    (
        "/clusters/test/problems/at?key=x",
        404,
        RefusalCode::NotFound,
    ),
    ("/clusters/test/incidents/0", 404, RefusalCode::NotFound),
    ("/clusters/test/incidents/first", 404, RefusalCode::NotFound),
    (
        "/clusters/test/locks?at=2001-01-31T12:00:00Z",
        404,
        RefusalCode::BeforeHistory,
    ),
    (
        "/clusters/test/locks?at=9001-01-31T12:00:00Z",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/waits?at=yesterday",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/history/step?to=next",
        400,
        RefusalCode::BadRequest,
    ),
    (
        "/clusters/test/history/lock?path=/nowhere",
        404,
        RefusalCode::NoLock,
    ),
    (
        "/clusters/test/history/lock?path=/&to=9001-01-31T12:00:00Z&from=9001-01-31T12:00:00Z",
        400,
        RefusalCode::BadRequest,
    ),
    ("/clusters/test/stream", 400, RefusalCode::BadRequest),
];

#[tokio::test]
async fn reads_without_parameters_ignore_the_query() {
    let Fixture { console, .. } = FIXTURE.get().await;

    for url in ["/clusters?source=grafana", "/clusters/test/history?path=x"] {
        assert_eq!(console.get(url).await.status, 200, "{url}");
    }
}

#[tokio::test]
async fn invalid_urls_are_refused_with_codes() {
    let Fixture { console, .. } = FIXTURE.get().await;
    let long = format!("/clusters/test/node?path=/{}", "a".repeat(60_000));

    for &(path, status, code) in INVALID_URLS {
        let reply = console.get(path).await;
        // Invalid UTF-8 is replaced while the query is decoded, and the replacement character is
        // invalid in a path.
        assert_eq!(
            (reply.status, reply.error_response().code),
            (status, code),
            "{path}: {}",
            reply.text
        );
    }

    let reply = console.get(&long).await;
    assert!((400..500).contains(&reply.status), "{}", reply.status);
    assert_unharmed(console).await;
}

#[tokio::test]
async fn invalid_bodies_are_refused_with_codes() {
    let Fixture { console, .. } = FIXTURE.get().await;
    let plans = "/clusters/test/plans";
    let send = async |body: Vec<u8>, kind: &str| {
        let request = console
            .request("POST", plans)
            .headers(console.frontend_headers());
        console
            .send(request.header("content-type", kind).body(body))
            .await
    };

    let action_with = |key: &str, value: Value| {
        let mut action = json!({"type": "release", "path": "/a", "czxid": "1", "version": 0});
        action[key] = value;
        action.to_string().into_bytes()
    };

    for (body, status, code) in [
        (b"{".to_vec(), 400, RefusalCode::BadBody),
        (b"".to_vec(), 400, RefusalCode::BadBody),
        (b"null".to_vec(), 400, RefusalCode::BadBody),
        (b"[1,2]".to_vec(), 400, RefusalCode::BadBody),
        (b"\xff\xfe".to_vec(), 400, RefusalCode::BadBody),
        (
            action_with("type", json!("explode")),
            400,
            RefusalCode::BadBody,
        ),
        (action_with("path", json!("a")), 400, RefusalCode::BadBody),
        (
            action_with("path", json!("/a/../b")),
            400,
            RefusalCode::BadBody,
        ),
        (
            action_with("path", json!("/a\u{0}b")),
            400,
            RefusalCode::BadBody,
        ),
        (action_with("czxid", json!(1)), 400, RefusalCode::BadBody),
        (
            action_with("version", json!("0")),
            400,
            RefusalCode::BadBody,
        ),
        (
            action_with("session", json!("12")),
            400,
            RefusalCode::BadBody,
        ),
        (action_with("more", json!(1)), 400, RefusalCode::BadBody),
        (
            action_with("path", json!("/nowhere")),
            409,
            RefusalCode::Changed,
        ),
        (vec![b'['; 1_000_000], 400, RefusalCode::BadBody),
        (vec![b'a'; 25 * 1024 * 1024], 413, RefusalCode::TooLarge),
    ] {
        let reply = send(body.clone(), "application/json").await;
        let shown = String::from_utf8_lossy(&body[..body.len().min(80)]).into_owned();
        assert_eq!(
            (reply.status, reply.error_response().code),
            (status, code),
            "{shown}: {}",
            reply.text
        );
    }

    let reply = send(action_with("czxid", json!("1")), "text/plain").await;
    assert_eq!(
        (reply.status, reply.error_response().code),
        (415, RefusalCode::BadMediaType)
    );

    let reply = console
        .send(
            console
                .request("PUT", plans)
                .headers(console.frontend_headers()),
        )
        .await;
    assert_eq!(
        (reply.status, reply.error_response().code),
        (405, RefusalCode::BadMethod)
    );
    assert_unharmed(console).await;
}

#[tokio::test]
async fn cross_origin_requests_are_refused() {
    let Fixture { console, .. } = FIXTURE.get().await;
    let body = json!({"type": "release", "path": "/a", "czxid": "1", "version": 0});
    let post = |headers: &[(&str, &str)]| {
        let request = console.request("POST", "/clusters/test/plans").json(&body);
        headers.iter().fold(request, |request, (name, value)| {
            request.header(*name, *value)
        })
    };

    let origin = console.url("");
    let assert_refused = |request| async move {
        let reply = console.send(request).await;
        assert_eq!(
            (reply.status, reply.error_response().code),
            (403, RefusalCode::ForeignRequest)
        );
    };

    assert_refused(post(&[])).await;
    assert_refused(post(&[("x-zooscope", "1")])).await;
    assert_refused(post(&[("origin", &origin)])).await;
    assert_refused(post(&[
        ("origin", "http://evil.example"),
        ("x-zooscope", "1"),
    ]))
    .await;
    assert_refused(post(&[("origin", "null"), ("x-zooscope", "1")])).await;
    assert_refused(post(&[
        ("origin", &origin),
        ("x-zooscope", "1"),
        ("sec-fetch-site", "cross-site"),
    ]))
    .await;

    for host in ["evil.example", "127.0.0.1.evil.example:80"] {
        let reply = console
            .send(console.request("GET", "/clusters").header("host", host))
            .await;
        assert_eq!(
            (reply.status, reply.error_response().code),
            (421, RefusalCode::ForeignHost),
            "{host}"
        );
    }

    for wrong in [None, Some("http://evil.example"), Some("null")] {
        assert!(
            console.try_stream(Codec::Json, wrong).await.is_err(),
            "{wrong:?}"
        );
    }

    let page = console
        .send(console.request("GET", "/../../c/test/locks"))
        .await;
    assert!(
        page.headers["content-security-policy"]
            .to_str()
            .unwrap()
            .starts_with("default-src 'none'")
    );
    assert_unharmed(console).await;
}

#[tokio::test]
async fn invalid_frame_keeps_stream_open() {
    let Fixture { console, zookeeper } = FIXTURE.get().await;
    let client = zookeeper::client(&zookeeper.connect()).await;
    zookeeper::put(&client, "/there", b"").await;

    for codec in Codec::ALL {
        let mut stream = console.stream(codec).await;
        let texts = [
            "",
            "{",
            "null",
            r#"{"explode":{}}"#,
            r#"{"subscribe":{"id":1}}"#,
            r#"{"subscribe":{"id":1,"cluster":"test","view":{"node":{"path":"a"}}}}"#,
            r#"{"subscribe":{"id":1,"cluster":"test","view":{"journal":{"path":null,"limit":0}}}}"#,
        ];

        for text in texts {
            stream.send_raw(Message::Text(text.into())).await;
            expect_refusal(&mut stream, RefusalCode::BadFrame).await;
        }
        for bytes in [vec![], vec![0xff; 64], vec![9; 4]] {
            stream.send_raw(Message::Binary(bytes.into())).await;
            expect_refusal(&mut stream, RefusalCode::BadFrame).await;
        }

        let id = stream.load(View::Overview).await;
        let unknown = ClientFrame::Subscribe {
            id,
            cluster: "nobody".into(),
            view: View::Overview,
            at: None,
        };
        stream.send(&unknown).await;
        expect_refusal(&mut stream, RefusalCode::UnknownCluster).await;
    }

    assert_unharmed(console).await;
}

async fn expect_refusal(stream: &mut StreamClient, expected: RefusalCode) {
    loop {
        if let FrameOutcome::Other(ServerFrame::Refused { code, .. }) = stream.next().await {
            assert_eq!(code, expected);
            return;
        }
    }
}

/// The numeric query parameters, each as its URL, its name and its maximum.
const NUMBER_PARAMETERS: [(&str, &str, u64); 22] = [
    ("/clusters/test/locks?", "limit", 10_000),
    ("/clusters/test/queues?", "limit", 10_000),
    ("/clusters/test/queues/items?path=/&", "limit", 10_000),
    ("/clusters/test/children?path=/&", "limit", 10_000),
    ("/clusters/test/node?path=/&", "bytes", 16_777_216),
    ("/clusters/test/search?q=x&", "limit", 10_000),
    ("/clusters/test/sessions?", "limit", 10_000),
    ("/clusters/test/findings?", "limit", 10_000),
    ("/clusters/test/history/lock?path=/&", "limit", 10_000),
    ("/clusters/test/history/items?path=/&", "limit", 10_000),
    ("/clusters/test/events?", "limit", 10_000),
    ("/clusters/test/events?", "after", u64::MAX),
    ("/clusters/test/history/contention?", "limit", 10_000),
    ("/clusters/test/history/backlog?", "limit", 10_000),
    ("/clusters/test/history/clients?", "limit", 10_000),
    ("/clusters/test/problems?", "limit", 10_000),
    ("/clusters/test/incidents?", "limit", 10_000),
    ("/clusters/test/incidents?", "before", u64::MAX),
    ("/audit?", "limit", 10_000),
    ("/audit?", "after", u64::MAX),
    ("/clusters/test/plans/x?", "after", u32::MAX as u64),
    ("/clusters/test/plans/x?", "limit", 10_000),
];
/// The query parameters that accept only a fixed set of words, each as its URL and its name.
const WORD_PARAMETERS: [(&str, &str); 13] = [
    ("/clusters/test/export?path=/&", "acl"),
    ("/clusters/test/locks?", "sort"),
    ("/clusters/test/queues?", "sort"),
    ("/clusters/test/children?path=/&", "sort"),
    ("/clusters/test/children?path=/&", "values"),
    ("/clusters/test/search?q=x&", "all_data"),
    ("/clusters/test/history/contention?", "by"),
    ("/clusters/test/incidents?", "open"),
    ("/clusters/test/history/step?at=2026-01-31T12:00:00Z&", "to"),
    ("/clusters/test/findings?", "at"),
    ("/audit?", "each"),
    ("/audit?", "outcome"),
    ("/audit/export?", "format"),
];

fn invalid_number(max: u64) -> impl Strategy<Value = String> {
    let too_large = (u128::from(max) + 1)..=u128::MAX;
    prop_oneof![
        Just("-1".to_owned()),
        Just("NaN".to_owned()),
        Just("1e3".to_owned()),
        Just("0x10".to_owned()),
        Just("9223372036854775808999".to_owned()),
        Just("1".repeat(50_000)),
        too_large.prop_map(|number| number.to_string()),
        (i64::MIN..0).prop_map(|number| number.to_string()),
        "[^0-9+&#%]{1,40}".prop_map(String::from),
        "[0-9]{1,4}[.,][0-9]{1,4}",
    ]
}

fn sample<S: Strategy>(runner: &mut TestRunner, strategy: &S) -> S::Value {
    strategy.new_tree(runner).expect("a value").current()
}

#[tokio::test]
async fn invalid_parameters_are_refused() {
    // This test has its own console, because the large request bodies of other tests would add to
    // the memory of a shared one.
    let Fixture { console, .. } = &Fixture::start().await;
    let mut runner = TestRunner::deterministic();
    let before = console.resident_kib();

    let assert_refused = async |url: String| {
        let reply = console.get(&url).await;

        let shown: String = url.chars().take(120).collect();
        // A very long value exceeds the limit for the request head.
        assert!(
            matches!(reply.status, 400 | 414 | 431),
            "{shown}: {} {}",
            reply.status,
            reply.text
        );

        assert!(
            reply.text.len() < 8 * 1024,
            "{shown}: the value is not repeated completely"
        );
    };

    for (url, name, max) in NUMBER_PARAMETERS {
        for _ in 0..24 {
            let value = sample(&mut runner, &invalid_number(max));
            assert_refused(format!("{url}{name}={}", encode_query(&value))).await;
        }
        if max < u64::MAX {
            assert_refused(format!("{url}{name}={}", max + 1)).await;
        }
        assert_refused(format!("{url}{name}=1&{name}=2")).await;
        assert_refused(format!("{url}{name}=1&never={name}")).await;
    }

    for (url, name) in WORD_PARAMETERS {
        for _ in 0..24 {
            let value = sample(&mut runner, &"[^&#]{1,60}");
            assert_refused(format!(
                "{url}{name}={}",
                encode_query(&format!("no-{value}"))
            ))
            .await;
        }
    }

    if let (Some(before), Some(after)) = (before, console.resident_kib()) {
        assert!(
            after < before + 32 * 1024,
            "{before} KiB before, {after} KiB after"
        );
    }
    console.assert_no_panic();
}

/// Spellings that some program could read as `/hidden/lock`.
const PATH_SPELLINGS: [&str; 40] = [
    "hidden/lock",
    "//hidden/lock",
    "/hidden//lock",
    "/hidden/lock/",
    "/hidden/lock//",
    "/./hidden/lock",
    "/hidden/./lock",
    "/hidden/lock/.",
    "/../hidden/lock",
    "/x/../hidden/lock",
    "/hidden/x/../lock",
    "/hidden/lock/..",
    "/%2e/hidden/lock",
    "/%2e%2e/hidden/lock",
    "/hidden%2flock",
    "/hidden%2Flock",
    "%2fhidden%2flock",
    "/hidden%252flock",
    "/hidden%5clock",
    "\\hidden\\lock",
    "/hidden\\lock",
    "/hidden;/lock",
    "/hidden/lock;x=1",
    "/hidden..;/lock",
    "/..;/hidden/lock",
    "/hidden/lock%00",
    "/hidden%00/lock",
    "/hidden/lock%0a",
    "/hidden/lock%0d%0a",
    "/hidden/lock%7f",
    "/hidden/lock%c0%af",
    "/%c0%aehidden/lock",
    "/hidden%c1%9clock",
    "/hidden%e0%80%aflock",
    "/HIDDEN/lock",
    "/hidden/lock ",
    " /hidden/lock",
    "/hidden/lock?",
    "/hidden/lock#",
    "/hidden/lock%c2%a0",
];

#[tokio::test]
async fn no_other_spelling_reveals_hidden_path() {
    const RULES: &str = "[[policy]]\npath = '/hidden/**'\ndeny = { viewer = ['view'] }\n";

    let fixture = Fixture::start_with_rules(RULES).await;
    let client = fixture.client().await;
    for path in ["/hidden/lock", "/hidde\u{301}n/lock", "/hidd\u{e9}n/lock"] {
        zookeeper::put(&client, path, b"canary").await;
    }

    let [vic, bob] = fixture.console.sign_in_each(["vic", "bob"]).await;
    let node = |text: &str| format!("/clusters/test/node?path={text}");
    bob.wait_for_znode("/hidden/lock").await;
    assert_eq!(vic.get(&node("/hidden/lock")).await.status, 404);

    for other in PATH_SPELLINGS {
        // Send each spelling percent-encoded once, and also twice, in case a proxy decodes it.
        for text in [encode_once(other), encode_query(other)] {
            for url in [
                node(&text),
                format!("/clusters/test/node/data?path={text}"),
                format!("/clusters/test/children?path={text}"),
                format!("/clusters/test/locks/at?path={text}"),
                format!("/clusters/test/events?path={text}"),
                format!("/clusters/test/may?path={text}"),
            ] {
                let reply = vic.get(&url).await;
                // The second text is `canary` in base64.
                let leaks = reply.text.contains("canary") || reply.text.contains("Y2FuYXJ5");
                let returns_znode = url.contains("/node") && reply.status == 200;
                assert!(
                    !leaks && !returns_znode && reply.status != 500,
                    "{url}: {}",
                    reply.text
                );
            }

            let action =
                serde_json::json!({"type": "release", "path": other, "czxid": "1", "version": 0});
            let reply = vic.post("/clusters/test/plans", &action).await;
            let code = reply.error_response().code;

            assert!(
                matches!(code, RefusalCode::BadBody | RefusalCode::Forbidden),
                "{other}: {code:?}"
            );
        }
    }

    // The two Unicode forms of é are different znodes, like in ZooKeeper.
    for open in ["/hidde\u{301}n/lock", "/hidd\u{e9}n/lock"] {
        assert_eq!(
            vic.get(&node(&encode_query(open))).await.status,
            200,
            "{open}"
        );
    }
}

/// Percent-encodes a text, but leaves its existing percent-encodings as they are.
fn encode_once(text: &str) -> String {
    encode_query(text).replace("%25", "%")
}

proptest! {
    #[test]
    fn parsed_path_is_canonical(text in "(/|\\PC|[./%;\\\\]){0,40}") {
        if let Ok(path) = ZnodePath::parse(&text) {
            prop_assert_eq!(path.as_str(), text.as_str());
            prop_assert_eq!(ZnodePath::parse(path.as_str()), Ok(path.clone()));
            let rebuilt = path.segments().try_fold(ZnodePath::root(), |path, name| path.child(name));
            prop_assert_eq!(rebuilt, Ok(path));
        }
    }
}
