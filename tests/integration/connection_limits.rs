//! Limits for connections.

use std::time::{Duration, Instant};

use harness::console::NO_ZOOKEEPER;
use harness::{Console, TIMEOUT, eventually, zookeeper};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

pub(crate) async fn read_until_closed(mut socket: TcpStream) -> String {
    let mut bytes = Vec::new();
    // The console may reset the connection.
    tokio::time::timeout(TIMEOUT, socket.read_to_end(&mut bytes))
        .await
        .expect("the connection ends")
        .ok();
    String::from_utf8_lossy(&bytes).into_owned()
}

async fn assert_served(socket: &mut TcpStream) {
    socket
        .write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
        .await
        .unwrap();

    let mut response = vec![0; 4_096];
    let length = tokio::time::timeout(TIMEOUT, socket.read(&mut response))
        .await
        .unwrap()
        .unwrap();
    assert!(
        response[..length].starts_with(b"HTTP/1.1 200"),
        "{}",
        String::from_utf8_lossy(&response[..length])
    );
}

#[tokio::test]
async fn excess_connections_are_refused() {
    let console = Console::start_with_config(NO_ZOOKEEPER, "[limits]\nsockets = 100\n").await;
    let mut healthy = TcpStream::connect(console.address()).await.unwrap();
    assert_served(&mut healthy).await;
    let before = console.resident_kib();

    // Use the other 99 connections. Half of them send an unfinished request, and the rest send
    // nothing.
    let mut idle = Vec::new();
    for number in 0..99 {
        let mut socket = TcpStream::connect(console.address()).await.unwrap();
        if number % 2 == 0 {
            socket
                .write_all(b"GET / HTTP/1.1\r\nHost: localhost\r\nX: ")
                .await
                .unwrap();
        }
        idle.push(socket);
    }

    // The console accepts connections in the order of their arrival.
    let start = Instant::now();
    for refused in 1..=1_200 {
        let response =
            read_until_closed(TcpStream::connect(console.address()).await.unwrap()).await;
        assert!(
            response.starts_with("HTTP/1.1 503") && response.contains("Retry-After"),
            "{response}"
        );

        assert_served(&mut healthy).await;
        if refused >= 20 && start.elapsed() > Duration::from_secs(6) {
            break;
        }
    }

    if let (Some(before), Some(after)) = (before, console.resident_kib()) {
        assert!(
            after < before + 32 * 1024,
            "{before} KiB before, {after} KiB after"
        );
    }

    // Idle connections are closed, which makes room for others.
    eventually("new connections are accepted", TIMEOUT, async || {
        try_request(&console).await
    })
    .await;
    drop(idle);
}

/// Sends one request on a new connection. If it fails, the error contains the response.
async fn try_request(console: &Console) -> Result<(), String> {
    let mut socket = TcpStream::connect(console.address())
        .await
        .map_err(|error| error.to_string())?;
    socket
        .write_all(b"GET /healthz HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n")
        .await
        .ok();

    let response = read_until_closed(socket).await;
    if response.starts_with("HTTP/1.1 200") {
        Ok(())
    } else {
        Err(response)
    }
}

/// The number of requests whose responses the client never reads. Each response has almost a
/// megabyte, so together they exceed the kernel's buffers.
const UNREAD_REQUESTS: usize = 12;

async fn send_without_reading(console: &Console) -> TcpStream {
    let mut socket = TcpStream::connect(console.address()).await.unwrap();
    let request = "GET /api/v1/clusters/test/node?path=/large HTTP/1.1\r\nHost: localhost\r\n";
    let requests = format!("{request}\r\n").repeat(UNREAD_REQUESTS - 1)
        + request
        + "Connection: close\r\n\r\n";
    // This fails if there are too many connections.
    socket.write_all(requests.as_bytes()).await.ok();
    socket
}

#[tokio::test]
async fn client_that_stops_reading_is_disconnected() {
    let server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/large", &vec![b'x'; 900_000]).await;

    let console = Console::start_with_config(&server.connect(), "[limits]\nsockets = 10\n").await;
    console.wait_until_live(TIMEOUT).await;
    let mut slow = send_without_reading(&console).await;
    let mut stalled = Vec::new();
    for _ in 0..30 {
        stalled.push(send_without_reading(&console).await);
    }

    assert!(
        try_request(&console).await.is_err(),
        "the stalled clients use all connections"
    );

    // Read slowly from one connection until the console has dropped the stalled ones, which shows
    // in a new request being served.
    let mut received = Vec::new();
    let start = Instant::now();
    while try_request(&console).await.is_err() {
        assert!(
            start.elapsed() < Duration::from_secs(60),
            "the stalled clients are still connected"
        );
        let mut part = [0; 4_096];
        let length = slow.read(&mut part).await.unwrap();
        received.extend_from_slice(&part[..length]);
        tokio::time::sleep(Duration::from_millis(25)).await;
    }

    slow.read_to_end(&mut received)
        .await
        .expect("a slow client stays connected");

    let responses = received
        .windows(15)
        .filter(|text| text == b"HTTP/1.1 200 OK")
        .count();
    assert_eq!(responses, UNREAD_REQUESTS);
}
