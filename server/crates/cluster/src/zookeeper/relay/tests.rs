//! Connects a real client to a misbehaving server through the relay.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use tokio::net::{TcpListener, TcpStream};

use super::*;
use crate::zookeeper::{ConnectString, ConnectionState, SessionHandle, WatchEvent};

/// The server's behaviour after the watch is set.
#[derive(Debug, Clone, Copy)]
enum Misbehavior {
    /// Announces a reply of this length, and sends zeros as long as they are accepted.
    ReplyLength(i32),
    /// Sends up to this many events.
    Events(u64),
    /// Sends one event of this length.
    Event(usize),
}

/// Starts a server and connects to it. The counter holds the bytes or events that the relay
/// accepted.
async fn open_session(misbehavior: Misbehavior) -> (SessionHandle, Arc<AtomicU64>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let connect = ConnectString::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let accepted = Arc::new(AtomicU64::new(0));
    let counter = accepted.clone();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            tokio::spawn(serve(stream, misbehavior, counter.clone()));
        }
    });

    let options = ConnectOptions {
        connect,
        tls: None,
        credentials: None,
        max_reply_bytes: 4 * 1024 * 1024,
        reply_sizes: crate::zookeeper::ReplySizes::default(),
        traffic: crate::zookeeper::TrafficCounter::default(),
    };

    (
        SessionHandle::open(&options, Duration::from_secs(15))
            .await
            .unwrap(),
        accepted,
    )
}

#[tokio::test]
async fn read_only_server_without_local_sessions_is_named() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let options = ConnectOptions {
        connect: ConnectString::parse(&listener.local_addr().unwrap().to_string()).unwrap(),
        tls: None,
        credentials: None,
        max_reply_bytes: 1024,
        reply_sizes: crate::zookeeper::ReplySizes::default(),
        traffic: crate::zookeeper::TrafficCounter::default(),
    };
    tokio::spawn(async move {
        // This refusal was recorded from ZooKeeper 3.9.6.
        let refusal = [&[0; 12][..], &[0xff, 0xff, 0xff, 0x89]].concat();
        while let Ok((mut stream, _)) = listener.accept().await {
            read_frame(&mut stream, 1024).await.unwrap();
            write_frame(&mut stream, &refusal).await.unwrap();
        }
    });

    let opened = SessionHandle::open(&options, Duration::from_secs(15)).await;
    let error = opened.unwrap_err();
    assert_eq!(error.connect_cause(), ConnectCause::NoQuorum);
    assert!(error.to_string().contains("read-only"), "{error}");
}

#[tokio::test]
async fn connection_without_the_pass_reaches_no_server() {
    let server = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    server.set_nonblocking(true).unwrap();
    let options = ConnectOptions {
        connect: ConnectString::parse(&server.local_addr().unwrap().to_string()).unwrap(),
        tls: None,
        credentials: None,
        max_reply_bytes: 1024,
        reply_sizes: crate::zookeeper::ReplySizes::default(),
        traffic: crate::zookeeper::TrafficCounter::default(),
    };
    let upstream = Upstream {
        server: options.connect.servers().next().unwrap().clone(),
        dialer: Dialer::new(&options),
        kerberos: None,
        adds_identity: true,
        pass: Some(Pass::new()),
        max_reply_bytes: 1024,
        state: Arc::default(),
    };

    let relay = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut stranger = TcpStream::connect(relay.local_addr().unwrap())
        .await
        .unwrap();
    write_frame(&mut stranger, &[0; 45]).await.unwrap();
    write_frame(&mut stranger, Pass::new().secret())
        .await
        .unwrap();

    let served = upstream.serve(relay.accept().await.unwrap().0).await;
    assert!(matches!(served, Err(RelayError::WrongPass)), "{served:?}");
    assert!(server.accept().is_err());
}

fn reply(xid: [u8; 4], body: &[u8]) -> Vec<u8> {
    with_length(&[&xid, &1_i64.to_be_bytes()[..], &0_i32.to_be_bytes(), body].concat())
}

/// Encodes a `NodeCreated` event for a path of this length.
fn event(path: usize) -> Vec<u8> {
    let length = i32::try_from(path).unwrap().to_be_bytes();
    let path = format!("/{}", "x".repeat(path - 1));
    reply(
        EVENT_XID,
        &[
            &1_i32.to_be_bytes()[..],
            &3_i32.to_be_bytes(),
            &length,
            path.as_bytes(),
        ]
        .concat(),
    )
}

async fn serve(
    mut stream: TcpStream,
    misbehavior: Misbehavior,
    accepted: Arc<AtomicU64>,
) -> std::io::Result<()> {
    read_frame(&mut stream, MAX_REQUEST_BYTES).await?;
    let session = [
        &[0; 4][..],
        &15_000_i32.to_be_bytes(),
        &7_i64.to_be_bytes(),
        &16_i32.to_be_bytes(),
        &[1; 16],
        &[0],
    ];
    stream.write_all(&with_length(&session.concat())).await?;

    loop {
        let request = read_frame(&mut stream, MAX_REQUEST_BYTES).await?;
        let xid: [u8; 4] = request[..4].try_into().unwrap();
        stream.write_all(&reply(xid, &[0; 4])).await?;
        // 106 is the operation code of `addWatch`.
        if request[4..8] == 106_i32.to_be_bytes() {
            break;
        }
    }

    match misbehavior {
        Misbehavior::ReplyLength(length) => {
            stream.write_all(&length.to_be_bytes()).await?;
            loop {
                stream.write_all(&[0; 4_096]).await?;
                accepted.fetch_add(4_096, Ordering::Relaxed);
            }
        }
        Misbehavior::Events(count) => {
            let event = event(101);
            for _ in 0..count {
                stream.write_all(&event).await?;
                accepted.fetch_add(1, Ordering::Relaxed);
            }
        }
        // The other 28 bytes are xid, zxid, error, type, state and the length of the path.
        Misbehavior::Event(length) => stream.write_all(&event(length - 28)).await?,
    }
    while read_frame(&mut stream, MAX_REQUEST_BYTES).await.is_ok() {}

    Ok(())
}

fn resident_kib() -> u64 {
    zooscope_host::resources::resident_memory().unwrap() / 1024
}

async fn wait_until_disconnected(session: &SessionHandle) {
    let start = Instant::now();
    while session.connection_state() == ConnectionState::Connected {
        assert!(start.elapsed() < Duration::from_secs(20), "still connected");
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
}

#[tokio::test]
async fn invalid_reply_length_ends_the_connection() {
    for length in [i32::MAX, i32::MIN, -2, -1, 0, 3, 4 * 1024 * 1024 + 1] {
        let (session, accepted) = open_session(Misbehavior::ReplyLength(length)).await;
        let before = resident_kib();
        let _watch = session.watch().await.unwrap();
        wait_until_disconnected(&session).await;

        // Some of the data is in the socket buffers of the kernel.
        assert!(
            accepted.load(Ordering::Relaxed) < 16 * 1024 * 1024,
            "{length}"
        );

        let after = resident_kib();
        assert!(
            after < before + 48 * 1024,
            "{length}: {before} KiB before, {after} KiB after"
        );
    }
}

#[tokio::test]
async fn unread_events_are_limited() {
    const EVENTS: u64 = 1_000_000;

    let (session, accepted) = open_session(Misbehavior::Events(EVENTS)).await;
    let before = resident_kib();
    let mut watch = session.watch().await.unwrap();

    // The client reconnects immediately, so its state may not show the lost connection. Wait until
    // the relay accepts no more events.
    let mut forwarded = 0;
    while forwarded == 0 || forwarded != accepted.load(Ordering::Relaxed) {
        forwarded = accepted.load(Ordering::Relaxed);
        tokio::time::sleep(Duration::from_secs(2)).await;
    }

    assert!(forwarded < EVENTS, "the relay accepted all events");
    assert!(
        resident_kib() < before + 64 * 1024,
        "{before} KiB before, {} KiB after",
        resident_kib()
    );

    // The client receives the forwarded events, then the loss of the connection.
    let mut received = 0;
    while let WatchEvent::Znode { .. } = watch.next().await {
        received += 1;
    }
    assert_eq!(received, EventBacklog::MAX_EVENTS, "{forwarded}");
}

#[tokio::test]
async fn oversized_event_ends_the_connection() {
    for (length, accepted) in [(MAX_EVENT_BYTES, true), (MAX_EVENT_BYTES + 1, false)] {
        let (session, _) = open_session(Misbehavior::Event(length)).await;
        let mut watch = session.watch().await.unwrap();
        let event = watch.next().await;
        let received = matches!(event, WatchEvent::Znode { .. } | WatchEvent::InvalidPath(_));
        assert_eq!(received, accepted, "{length}");
    }
}

#[tokio::test]
async fn read_events_are_not_delayed() {
    const EVENTS: u64 = 200_000;

    let (session, _) = open_session(Misbehavior::Events(EVENTS)).await;
    let mut watch = session.watch().await.unwrap();
    for number in 0..EVENTS {
        assert!(
            matches!(watch.next().await, WatchEvent::Znode { .. }),
            "{number}"
        );
    }

    assert_eq!(session.connection_state(), ConnectionState::Connected);
}

#[tokio::test]
async fn dropped_session_closes_its_port() {
    let (session, _) = open_session(Misbehavior::Events(0)).await;
    let address = session.relay.addresses[0];
    drop(session);

    let start = Instant::now();
    while TcpStream::connect(address).await.is_ok() {
        assert!(
            start.elapsed() < Duration::from_secs(20),
            "the port is still open"
        );
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}
