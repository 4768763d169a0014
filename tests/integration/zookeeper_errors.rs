//! Failed connections and refused requests name their cause.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use harness::lock_fixture::release_action;
use harness::queue_fixture::{child_names, create_items, requeue_action};
use harness::service::unused_port;
use harness::tls_server::{CertificateAuthority, ServerCertificate, TlsServer};
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options, SESSION_TIMEOUT, options};
use harness::{Console, Fixture, TIMEOUT};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use zookeeper_client::{Acl, Acls, AuthId, Client, CreateMode, CreateOptions, Permission};
use zooscope_cluster::zookeeper::{
    Authorities, ConnectOptions, ConnectString, Error, ReplySizes, SessionHandle, TlsOptions,
    TrafficCounter,
};
use zooscope_protocol::{Action, Outcome, Refusal, RefusalCode};

async fn open_error(connect: &str, tls: Option<TlsOptions>) -> Error {
    let connect = ConnectString::parse(connect).unwrap();
    let options = ConnectOptions {
        connect,
        tls,
        credentials: None,
        max_reply_bytes: 1024 * 1024,
        reply_sizes: ReplySizes::default(),
        traffic: TrafficCounter::default(),
    };
    SessionHandle::open(&options, SESSION_TIMEOUT)
        .await
        .expect_err("no session is opened")
}

/// Answers each connection with this text, and leaves it open.
pub(crate) async fn start_other_server(answer: &'static str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        let mut connections = Vec::new();
        while let Ok((mut stream, _)) = listener.accept().await {
            stream.write_all(answer.as_bytes()).await.ok();
            connections.push(stream);
        }
    });
    address
}

async fn hold_lock(client: &Client, path: &str, options: &CreateOptions<'_>) {
    zookeeper::put(client, path, b"").await;
    let prefix = format!("{path}/_c_07b3c2a1-0000-4000-8000-000000000000-lock-");
    client.create(&prefix, b"", options).await.unwrap();
}

async fn refusal(console: &Console, action: &Action) -> Refusal {
    let plan = console.wait_for_plan(action).await;
    let result = console.execute_plan(&plan, "refused").await.unwrap();
    assert_eq!(result.outcome, Outcome::Refused, "{result:?}");
    result.refusal.unwrap()
}

/// Releases a new lock while the console cannot write its marker, the znode below `/zooscope/ops`
/// that proves an action's outcome. The audit log must have no doubt about the outcome anyway,
/// because ZooKeeper has confirmed the transaction.
async fn assert_releases_without_marker(console: &Console, client: &Client, path: &str) {
    hold_lock(client, path, &EPHEMERAL_SEQUENTIAL).await;
    let (_, result) = console
        .execute_action(&release_action(&console.wait_for_holder(path).await))
        .await;
    assert_eq!(child_names(client, path).await, [""; 0]);

    let entries = console.audit().await.items;
    let outcome = entries
        .iter()
        .find(|entry| entry.audit_id == result.audit_id && entry.outcome.is_some());

    let detail = outcome.unwrap().detail.as_ref().unwrap().to_string();
    assert!(!detail.contains("likely"), "{detail}");
}

#[tokio::test]
async fn wrong_address_names_its_cause() {
    let authority = CertificateAuthority::generate();
    let closed = format!("127.0.0.1:{}", unused_port());
    let certificate = ServerCertificate {
        name: "localhost",
        expired: false,
    };
    let tls_server = TlsServer::start(&authority, certificate, &closed).await;
    let web_server = start_other_server("HTTP/1.1 400 Bad Request\r\n\r\n").await;

    let tls = TlsOptions {
        ca: Authorities::file(authority.file()),
        client_certificate: None,
    };

    let cases = [
        (closed.clone(), None, "the connection was refused"),
        ("zookeeper.invalid:2181".to_owned(), None, "the host name"),
        (
            start_other_server("").await,
            None,
            "accepts the connection and does not answer",
        ),
        (web_server.clone(), None, "not ZooKeeper's protocol"),
        (
            format!("localhost:{}", tls_server.port()),
            None,
            "the port expects TLS",
        ),
        (
            format!("tcp+tls://{web_server}"),
            Some(tls),
            "the TLS handshake failed",
        ),
    ];

    let checks = cases.map(async |(address, tls, cause)| {
        let error = open_error(&address, tls).await.to_string();
        assert!(
            error.starts_with(address.trim_start_matches("tcp+tls://")) && error.contains(cause),
            "{error}"
        );
    });

    futures::future::join_all(checks).await;

    let error = open_error(&format!("{closed},{web_server}"), None)
        .await
        .to_string();
    assert!(
        error.contains(&format!("{closed}: the connection was refused")),
        "{error}"
    );

    assert!(
        error.contains(&format!("{web_server}: the answer is not")),
        "{error}"
    );
}

#[tokio::test]
async fn server_that_needs_a_login_says_so() {
    let extra = ["enforce.auth.enabled=true", "enforce.auth.schemes=digest"]
        .map(str::to_owned)
        .into();
    let server = zookeeper::start(Options { extra, ..options() }).await;
    assert_eq!(
        open_error(&server.connect(), None).await,
        Error::LoginRequired
    );
}

/// Sets a hard quota that allows no further znode.
async fn fill_quota(client: &Client, path: &str) {
    let count = client.count_descendants_number(path).await.unwrap() + 1;
    let limits = format!("count=-1,bytes=-1=;byteHardLimit=-1;countHardLimit={count}");
    zookeeper::put(
        client,
        &format!("/zookeeper/quota{path}/zookeeper_limits"),
        limits.as_bytes(),
    )
    .await;

    zookeeper::put(
        client,
        &format!("/zookeeper/quota{path}/zookeeper_stats"),
        b"count=0,bytes=0",
    )
    .await;
}

#[tokio::test]
async fn full_quota_allows_a_release_and_is_named_otherwise() {
    let java = vec!["-Dzookeeper.enforceQuota=true".to_owned()];
    let fixture = Fixture::start_with(Options { java, ..options() }, "").await;
    let console = &fixture.console;
    let client = fixture.client().await;

    zookeeper::put(&client, "/zooscope", b"").await;
    fill_quota(&client, "/zooscope").await;
    assert_releases_without_marker(console, &client, "/no-room-for-the-parent").await;

    client
        .delete("/zookeeper/quota/zooscope/zookeeper_stats", None)
        .await
        .unwrap();
    client
        .delete("/zookeeper/quota/zooscope/zookeeper_limits", None)
        .await
        .unwrap();
    zookeeper::put(&client, "/zooscope/ops", b"").await;
    fill_quota(&client, "/zooscope").await;
    assert_releases_without_marker(console, &client, "/no-room-for-the-marker").await;

    create_items(&client, "/queue", "item", 2).await;
    fill_quota(&client, "/queue").await;
    let items = console.wait_for_items("/queue", 2).await;
    let refusal = refusal(console, &requeue_action(&items[0])).await;
    assert_eq!(refusal.code, RefusalCode::QuotaExceeded);

    assert!(
        refusal.to_string().contains("/queue/") && refusal.to_string().contains("quota"),
        "{refusal:?}"
    );
}

#[tokio::test]
async fn release_needs_no_access_to_markers() {
    let fixture = Fixture::start().await;
    let console = &fixture.console;
    let client = fixture.client().await;
    let private = [Acl::new(Permission::ALL, AuthId::new("ip", "192.0.2.1"))];

    zookeeper::put(&client, "/zooscope", b"").await;
    client
        .create(
            "/zooscope/ops",
            b"",
            &CreateMode::Persistent.with_acls(Acls::new(&private)),
        )
        .await
        .unwrap();
    assert_releases_without_marker(console, &client, "/open").await;
}

/// A proxy that throttles the sessions of actions on demand. A real server throttles only by
/// chance, depending on its load.
#[derive(Default)]
struct Throttler {
    /// How many requests are dropped before each one that passes.
    drops: AtomicU32,
    dropped_transactions: AtomicU32,
    sessions: AtomicU32,
}

impl Throttler {
    const MULTI: i32 = 14;
    const THROTTLED: i32 = -127;

    async fn start(self: Arc<Self>, target: String) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        tokio::spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                let throttler = self.clone();
                let server = TcpStream::connect(&target).await.unwrap();
                tokio::spawn(async move { throttler.forward(client, server).await });
            }
        });
        address
    }

    async fn forward(&self, mut client: TcpStream, mut server: TcpStream) -> io::Result<()> {
        let mut first = [0; 64];
        let length = client.read(&mut first).await?;
        server.write_all(&first[..length]).await?;

        // The last byte of a `ConnectRequest` says whether the client accepts a read-only server.
        // The mirror does, so its session is passed through. The session of an action does not.
        if !first[..length].ends_with(&[0]) {
            return tokio::io::copy_bidirectional(&mut client, &mut server)
                .await
                .map(drop);
        }

        self.sessions.fetch_add(1, Ordering::SeqCst);
        write_frame(&mut client, &read_frame(&mut server).await?).await?;

        let mut dropped = 0;
        loop {
            let request = read_frame(&mut client).await?;
            let operation = i32::from_be_bytes(request[4..8].try_into().unwrap());

            // Pings (11) and the end of a session (-11) are never throttled. The reply to a dropped
            // request has the request's id, a zxid of zero and the error code.
            let reply = if operation.abs() != 11 && dropped < self.drops.load(Ordering::SeqCst) {
                dropped += 1;
                self.dropped_transactions
                    .fetch_add((operation == Self::MULTI).into(), Ordering::SeqCst);
                [&request[..4], &[0; 8], &Self::THROTTLED.to_be_bytes()].concat()
            } else {
                dropped = 0;
                write_frame(&mut server, &request).await?;
                read_frame(&mut server).await?
            };
            write_frame(&mut client, &reply).await?;
        }
    }
}

async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut frame = vec![0; stream.read_u32().await? as usize];
    stream.read_exact(&mut frame).await?;
    Ok(frame)
}

async fn write_frame(stream: &mut (impl AsyncWrite + Unpin), frame: &[u8]) -> io::Result<()> {
    stream
        .write_all(&[&u32::try_from(frame.len()).unwrap().to_be_bytes(), frame].concat())
        .await
}

#[tokio::test]
async fn throttled_action_keeps_its_session_and_retries() {
    let server = zookeeper::start(options()).await;
    let client = zookeeper::client(&server.connect()).await;
    let throttler = Arc::new(Throttler::default());
    let console = Console::start(&throttler.clone().start(server.connect()).await).await;
    console.wait_until_live(TIMEOUT).await;
    hold_lock(&client, "/lock", &EPHEMERAL_SEQUENTIAL).await;

    let release = release_action(&console.wait_for_holder("/lock").await);

    throttler.drops.store(u32::MAX, Ordering::SeqCst);
    let refusal = refusal(&console, &release).await;
    assert_eq!(refusal.code, RefusalCode::Overloaded);
    assert!(refusal.to_string().contains("overloaded"), "{refusal:?}");

    throttler.drops.store(2, Ordering::SeqCst);
    console.execute_action(&release).await;
    assert_eq!(child_names(&client, "/lock").await, [""; 0]);
    assert!(throttler.dropped_transactions.load(Ordering::SeqCst) > 0);

    assert_eq!(
        throttler.sessions.load(Ordering::SeqCst),
        2,
        "one for each action"
    );
}
