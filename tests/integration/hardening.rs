//! Hostile configurations, connections, headers and frames.

use std::time::Duration;

use harness::console::{NO_ZOOKEEPER, run_command, run_with_config, serve_arguments};
use harness::tls_server::CertificateAuthority;
use harness::user::{PASSWORD, users_config};
use harness::{Console, Fixture, HTTP, Reply, TIMEOUT, eventually, write_private_file};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::Message;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::{RefusalCode, Role, ServerFrame, View};

use crate::auth::start_without_zookeeper;
use crate::connection_limits::read_until_closed;

fn tls_config(authority: &CertificateAuthority) -> String {
    let files = authority.issue_certificate("127.0.0.1");
    format!(
        "[tls]\ncertificate = '{}'\nkey = '{}'\n",
        files.certificate.display(),
        files.key.display()
    )
}

#[tokio::test]
async fn insecure_config_is_refused_at_start() {
    use std::os::unix::fs::PermissionsExt as _;

    let authority = CertificateAuthority::generate();
    let tls = tls_config(&authority);
    let users = users_config(&[("bob", Role::Admin, false)]);
    let folder = tempfile::tempdir().unwrap();
    let hosts = "allowed_hosts = ['console.example']\n";
    let proxies = "trusted_proxies = ['10.0.0.1/32']\n";
    let weak_hash = users.replace("$argon2id$v=19$m=19456", "$argon2id$v=19$m=1024");

    // Each case is a configuration and a part of its error message. The message is empty if the
    // configuration is valid.
    let configurations: Vec<(String, &str)> = vec![
        (String::new(), ""),
        ("listen = '[::1]:9180'".into(), ""),
        (
            "listen = '0.0.0.0:9180'\nauth.mode = 'none'".into(),
            "listen: ",
        ),
        (
            "listen = '[::]:9180'\nauth.mode = 'none'".into(),
            "listen: ",
        ),
        (
            "listen = '10.0.0.5:9180'\nauth.mode = 'none'".into(),
            "listen: ",
        ),
        (
            "listen = '[::ffff:10.0.0.5]:9180'\nauth.mode = 'none'".into(),
            "listen: ",
        ),
        (
            format!("listen = '0.0.0.0:9180'\nauth.mode = 'none'\n{tls}"),
            "auth.mode",
        ),
        (format!("listen = '0.0.0.0:9180'\n{users}"), "[tls]"),
        (
            format!("listen = '0.0.0.0:9180'\n{users}{tls}"),
            "allowed_hosts",
        ),
        (format!("listen = '0.0.0.0:9180'\n{hosts}{users}{tls}"), ""),
        (
            format!("listen = '0.0.0.0:9180'\n{hosts}{proxies}{users}"),
            "",
        ),
        (proxies.to_owned(), "trusted_proxies: "),
        ("trusted_proxies = ['10.0.0.1']".into(), "mask"),
        ("trusted_proxies = ['2001:db8::1']".into(), "mask"),
        (users.clone(), ""),
        (weak_hash, "weak hash"),
        ("[auth]\nmode = 'static'".into(), "auth.user"),
        (
            "[auth]\nmode = 'none'\n[[auth.user]]\nname='a'\npassword='admin'\nrole='admin'".into(),
            "hash-password",
        ),
        ("[auth]\nmode = 'proxy'".into(), "auth.proxy"),
        ("[auth]\nmode = 'oidc'".into(), "auth.oidc"),
        ("[auth]\nmode = 'everybody'".into(), "auth.mode"),
        (
            "[tls]\ncertificate = '/nowhere/crt'\nkey = '/nowhere/key'".into(),
            "tls.certificate",
        ),
        (
            format!("{users}[[policy]]\npath = '/a'\nrequire = {{ approvals = 1 }}"),
            "",
        ),
        (
            "[[policy]]\npath = '/a'\nrequire = { approvals = 1 }".into(),
            "policy.require",
        ),
        (
            "[[policy]]\npath = '/a'\nrequire = { step_up = '5m' }".into(),
            "policy.require",
        ),
    ];

    for (toml, expected) in &configurations {
        let (code, output) = run_with_config("check-config", toml).await;
        assert_eq!(
            code,
            Some(if expected.is_empty() { 0 } else { 2 }),
            "{toml}: {output}"
        );
        assert!(output.contains(expected), "{toml}: {output}");
        assert!(
            !output.contains("$argon2id"),
            "no hash is printed: {output}"
        );

        if !expected.is_empty() {
            assert_eq!(run_with_config("serve", toml).await.0, Some(2), "{toml}");
        }
    }

    let path = write_private_file(folder.path(), "open.toml", &users);
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o644)).unwrap();
    let (code, output) = run_command(&["check-config", "--config", path.to_str().unwrap()]).await;
    assert!(code == Some(2) && output.contains("chmod 600"), "{output}");
}

#[tokio::test]
async fn console_with_certificate_speaks_only_tls() {
    let authority = CertificateAuthority::generate();
    let root = reqwest::Certificate::from_pem(&std::fs::read(authority.file()).unwrap()).unwrap();
    let toml = format!(
        "{}{}",
        users_config(&[("bob", Role::Admin, false)]),
        tls_config(&authority)
    );

    let client = harness::http_builder()
        .tls_certs_only([root])
        .build()
        .unwrap();
    let console =
        Console::start_with_client(serve_arguments(&["test=127.0.0.1:1"], &[]), &toml, client)
            .await;
    assert!(console.url("").starts_with("https://"));

    let (bob, reply) = console.try_sign_in("bob", PASSWORD).await.unwrap();
    let cookie = reply.headers["set-cookie"].to_str().unwrap();
    assert!(
        cookie.starts_with("__Host-zooscope-")
            && cookie.contains("Secure")
            && cookie.contains("Path=/"),
        "{cookie}"
    );
    assert!(!cookie.contains("Domain"), "{cookie}");

    let session = bob.get("/session").await;
    assert_eq!(session.status, 200);
    assert!(
        session.headers["strict-transport-security"]
            .to_str()
            .unwrap()
            .starts_with("max-age=")
    );

    // The same host with `http://` counts as a foreign origin.
    let plain = format!("http://{}", console.address());
    let foreign = bob
        .request("POST", "/logout")
        .header("origin", &plain)
        .header("x-zooscope", "1")
        .json(&json!({}));
    assert_eq!(
        console.send(foreign).await.error_response().code,
        RefusalCode::ForeignRequest
    );

    assert!(
        HTTP.get(&plain).send().await.is_err(),
        "HTTP without TLS fails"
    );
}

#[tokio::test]
async fn renewed_certificate_is_served_once_its_key_is_there() {
    let [old, new] = [(); 2].map(|()| CertificateAuthority::generate());
    let trusting = |authority: &CertificateAuthority| {
        let root = reqwest::Certificate::from_pem(&std::fs::read(authority.file()).unwrap());
        let builder = harness::http_builder().tls_certs_only([root.unwrap()]);
        builder.pool_max_idle_per_host(0).build().unwrap()
    };
    let arguments = serve_arguments(&["test=127.0.0.1:1"], &[]);
    let served = old.issue_certificate("127.0.0.1");
    let console = Console::start_with_client(arguments, &tls_config(&old), trusting(&old)).await;
    // Each request has a new client, because a resumed TLS session would not show the certificate.
    let connect = async |authority| {
        trusting(authority)
            .get(console.url("/healthz"))
            .send()
            .await
    };

    let renewed = new.issue_certificate("127.0.0.1");
    std::fs::rename(renewed.certificate, served.certificate).unwrap();
    eventually("the console sees the wrong key", TIMEOUT, async || {
        connect(&old).await.expect("the old certificate is served");
        let log = console.log();
        log.contains("cannot load the renewed TLS certificate")
            .then_some(())
            .ok_or(log)
    })
    .await;

    std::fs::rename(renewed.key, served.key).unwrap();
    eventually("the new certificate is served", TIMEOUT, async || {
        connect(&new).await
    })
    .await;
    assert!(connect(&old).await.is_err());
}

#[tokio::test]
async fn every_response_has_security_headers() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let [vic, bob] = console.sign_in_each(["vic", "bob"]).await;
    let client = reqwest::Client::new();
    let page = async |path: &str| console.send(client.get(console.url(path))).await;
    let long = "a".repeat(20_000);

    let foreign_host = console
        .request("GET", "/clusters")
        .header("host", "evil.example");
    let responses = [
        ("page", page("/").await, 200),
        ("screen", page("/c/test/locks").await, 200),
        ("unknown page", page("/nowhere.js").await, 404),
        ("health", page("/healthz").await, 200),
        ("not signed in", console.get("/clusters").await, 401),
        ("success", bob.get("/clusters").await, 200),
        ("unknown URL", bob.get("/nowhere").await, 404),
        ("wrong method", bob.post("/clusters", &json!({})).await, 405),
        (
            "bad request",
            bob.get("/clusters/test/locks?limit=-1").await,
            400,
        ),
        (
            "forbidden",
            vic.post("/freeze", &json!({"on": true, "reason": "no reason"}))
                .await,
            403,
        ),
        (
            "wrong body",
            bob.post("/freeze", &json!({"on": "perhaps"})).await,
            400,
        ),
        (
            "too long",
            bob.post(
                "/freeze",
                &json!({"on": true, "reason": "x".repeat(70_000)}),
            )
            .await,
            413,
        ),
        ("foreign host", console.send(foreign_host).await, 421),
        (
            "wrong login",
            console.try_sign_in("bob", "wrong").await.unwrap_err(),
            401,
        ),
        (
            "long login",
            console
                .post("/login", &json!({"user": "a", "password": long}))
                .await,
            413,
        ),
    ];

    for (kind, reply, status) in &responses {
        assert_eq!(reply.status, *status, "{kind}: {}", reply.text);
        assert_security_headers(reply, kind);
    }
}

fn assert_security_headers(reply: &Reply, kind: &str) {
    let common = [
        ("x-content-type-options", "nosniff"),
        ("referrer-policy", "no-referrer"),
        ("cross-origin-opener-policy", "same-origin"),
        ("cross-origin-resource-policy", "same-origin"),
    ];
    for (name, value) in common {
        assert_eq!(reply.headers[name], value, "{kind}: {name}");
    }

    let policy = reply.headers["content-security-policy"].to_str().unwrap();
    for part in [
        "default-src 'none'",
        "script-src 'self' 'wasm-unsafe-eval'",
        "frame-ancestors 'none'",
        "base-uri 'none'",
        "require-trusted-types-for 'script'",
        "trusted-types default",
    ] {
        assert!(policy.contains(part), "{kind}: {policy}");
    }

    assert!(
        !policy.contains("unsafe-inline") && !policy.contains("'unsafe-eval'"),
        "{kind}: {policy}"
    );

    let foreign = reply
        .headers
        .keys()
        .find(|name| name.as_str().starts_with("access-control-"));
    assert_eq!(foreign, None, "{kind}: no cross-origin access");
    assert!(
        !reply.headers.contains_key("strict-transport-security"),
        "{kind}: only with TLS"
    );

    if reply.media_type.contains("json") {
        assert_eq!(reply.headers["cache-control"], "no-store", "{kind}");
    }

    assert!(!reply.headers.contains_key("server"), "{kind}");
    assert!(
        !reply.text.contains("evil.example"),
        "{kind}: the host is not repeated"
    );
}

#[tokio::test]
async fn slow_or_long_headers_do_not_block_others() {
    let console = Console::start(NO_ZOOKEEPER).await;
    let mut slow = Vec::new();
    for _ in 0..200 {
        let mut socket = TcpStream::connect(console.address()).await.unwrap();
        socket
            .write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nX-Slow: ")
            .await
            .unwrap();
        slow.push(socket);
    }

    assert_eq!(console.get("/clusters").await.status, 200);
    let is_waiting = |socket: &TcpStream| {
        let read = socket.try_read(&mut [0]);
        read.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock)
    };
    assert!(
        slow.iter().any(is_waiting),
        "the answer did not wait for the slow clients"
    );

    for socket in slow {
        read_until_closed(socket).await;
    }

    let send = async |request: Vec<u8>| {
        let mut socket = TcpStream::connect(console.address()).await.unwrap();
        socket.write_all(&request).await.ok();
        read_until_closed(socket)
            .await
            .lines()
            .next()
            .unwrap_or_default()
            .to_owned()
    };

    let long = format!(
        "GET / HTTP/1.1\r\nHost: localhost\r\nX-Long: {}\r\n\r\n",
        "a".repeat(200_000)
    );
    let many = format!(
        "GET / HTTP/1.1\r\nHost: localhost\r\n{}\r\n",
        "X-Many: 1\r\n".repeat(150)
    );

    for (request, what) in [(long.into_bytes(), "long"), (many.into_bytes(), "many")] {
        let line = send(request).await;
        assert!(line.contains(" 431 ") || line.is_empty(), "{what}: {line}");
    }

    // These requests have no host, two hosts, and a foreign host in the target. The last two are
    // the first bytes of HTTP/2 and of TLS.
    for request in [
        &b"GET / HTTP/1.1\r\nConnection: close\r\n\r\n"[..],
        b"GET / HTTP/1.1\r\nHost: localhost\r\nHost: localhost\r\nConnection: close\r\n\r\n",
        b"GET http://evil.example/ HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n",
        b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n",
        b"\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03",
    ] {
        let line = send(request.to_vec()).await;
        assert!(
            !line.contains(" 200 "),
            "{:?}: {line}",
            String::from_utf8_lossy(request)
        );
    }

    assert_eq!(console.get("/clusters").await.status, 200);
}

#[tokio::test]
async fn sign_in_flood_uses_bounded_memory() {
    let fixture = Fixture::start_with_rules("").await;
    let console = &fixture.console;
    let bob = console.sign_in("bob").await;
    let before = console.resident_kib();

    let flood = async {
        let attempts = (0..300).map(|index| {
            let login = json!({"user": format!("nobody{index}"), "password": "wrong wrong"});
            async move { console.post("/login", &login).await.status }
        });
        futures::future::join_all(attempts).await
    };

    let served = async {
        for _ in 0..20 {
            assert_eq!(bob.get("/session").await.status, 200);
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    let (statuses, ()) = tokio::join!(flood, served);
    assert!(
        statuses
            .iter()
            .all(|status| matches!(status, 401 | 429 | 503)),
        "{statuses:?}"
    );
    assert!(
        statuses.contains(&429) || statuses.contains(&503),
        "some attempts are refused"
    );

    if let (Some(before), Some(after)) = (before, console.resident_kib()) {
        let cores = std::thread::available_parallelism().map_or(1, usize::from) as u64;
        // Each core may compute one Argon2 hash at a time, which takes 19,456 KiB. The further 48
        // MiB are for everything else.
        let max_kib = before + cores * 19_456 + 48 * 1024;
        assert!(after < max_kib, "{before} KiB before, {after} KiB after");
    }
}

#[tokio::test]
async fn oversized_frame_closes_stream() {
    let console = Console::start(NO_ZOOKEEPER).await;
    for codec in Codec::ALL {
        let mut stream = console.stream(codec).await;
        stream
            .send_raw(Message::Text(
                " ".repeat(Codec::MAX_CLIENT_BYTES + 1).into(),
            ))
            .await;
        let (_, code) = stream.wait_until_closed(Duration::from_secs(5)).await;
        // The close code 1009 means "message too big".
        assert!(code.is_none_or(|code| code == 1009), "{code:?}");
    }

    // Compression is not accepted, because a small frame could become a large one.
    let mut socket = TcpStream::connect(console.address()).await.unwrap();
    let request = format!(
        "GET /api/v1/clusters/test/stream HTTP/1.1\r\nHost: {0}\r\nOrigin: http://{0}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\
         Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Protocol: zooscope.v1.json\r\n\
         Sec-WebSocket-Extensions: permessage-deflate; client_max_window_bits\r\n\r\n",
        console.address()
    );
    socket.write_all(request.as_bytes()).await.unwrap();

    let mut response = vec![0; 4_096];
    let read = socket.read(&mut response).await.unwrap();
    let response = String::from_utf8_lossy(&response[..read]).to_lowercase();
    assert!(
        response.contains(" 101 ") && !response.contains("sec-websocket-extensions"),
        "{response}"
    );
}

#[tokio::test]
async fn streams_per_user_are_limited() {
    let console = start_without_zookeeper("[limits]\nstreams_per_person = 2\n").await;
    let ann = console.sign_in("ann").await;
    let mut first = ann.stream(Codec::Json).await;
    let mut second = ann.stream(Codec::Json).await;

    // A stream counts towards the limit once its first frame has been sent.
    for stream in [&mut first, &mut second] {
        stream.load(View::Overview).await;
    }

    let (reason, _) = ann
        .stream(Codec::Json)
        .await
        .wait_until_closed(Duration::from_secs(5))
        .await;
    assert!(reason.unwrap().contains("too many"));

    first.load(View::Status).await;
    drop(first);
    let bob = console.sign_in("bob").await;
    let mut other = bob.stream(Codec::Json).await;
    other.load(View::Overview).await;

    let mut reopened = eventually("a closed stream makes room", TIMEOUT, async || {
        let mut reopened = ann.stream(Codec::Json).await;
        // If the limit is still reached, the first frame is a goodbye.
        match tokio::time::timeout(TIMEOUT, reopened.next()).await {
            Ok(FrameOutcome::Other(ServerFrame::Hello { .. })) => Ok(reopened),
            other => Err(other),
        }
    })
    .await;
    reopened.load(View::Overview).await;
}
