//! Tests of the harness itself. As unit tests, they would compile it a second time.

use std::time::Duration;

use harness::proxy::Proxy;
use harness::scale::Quantiles;
use harness::untrusted_strings::{invisible_characters, untrusted_strings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};

async fn start_echo_server() -> String {
    let listener = TcpListener::bind(("127.0.0.1", 0)).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            tokio::spawn(async move {
                let (mut from, mut to) = stream.split();
                let _ = tokio::io::copy(&mut from, &mut to).await;
            });
        }
    });
    address
}

async fn ping(stream: &mut TcpStream) -> std::io::Result<usize> {
    stream.write_all(b"ping").await?;
    stream.read(&mut [0; 8]).await
}

#[tokio::test]
async fn proxy_recovers_from_each_failure() {
    let proxy = Proxy::start(&start_echo_server().await).await;
    let mut stream = TcpStream::connect(proxy.connect()).await.unwrap();
    assert_eq!(ping(&mut stream).await.unwrap(), 4);

    proxy.stall();
    let silence = tokio::time::timeout(Duration::from_millis(100), ping(&mut stream)).await;
    assert!(silence.is_err(), "a stalled proxy transmits nothing");

    proxy.heal();
    assert_eq!(
        stream.read(&mut [0; 8]).await.unwrap(),
        4,
        "delayed data is delivered"
    );

    proxy.cut();
    assert!(
        matches!(ping(&mut stream).await, Ok(0) | Err(_)),
        "a cut closes the connection"
    );

    let mut refused = TcpStream::connect(proxy.connect()).await.unwrap();
    assert!(
        matches!(ping(&mut refused).await, Ok(0) | Err(_)),
        "new connections are refused"
    );

    proxy.heal();

    proxy.lose_next_reply();
    let mut refused = TcpStream::connect(proxy.connect()).await.unwrap();
    assert!(
        matches!(ping(&mut refused).await, Ok(0) | Err(_)),
        "the connection of a lost reply is closed"
    );

    let mut accepted = TcpStream::connect(proxy.connect()).await.unwrap();
    assert_eq!(ping(&mut accepted).await.unwrap(), 4);
    assert_eq!(proxy.connections(), 3);
}

#[test]
fn percentile_is_the_smallest_sufficient_duration() {
    let sample = Quantiles::of((1..=100).rev().map(Duration::from_millis).collect());
    assert_eq!(sample.percentile(50.0), Duration::from_millis(50));
    assert_eq!(sample.percentile(99.0), Duration::from_millis(99));
    assert_eq!(sample.percentile(100.0), Duration::from_millis(100));
    assert_eq!(Quantiles::default().percentile(99.0), Duration::ZERO);
}

#[test]
fn corpus_has_200_strings() {
    let strings = untrusted_strings();
    assert!(strings.len() >= 200, "{}", strings.len());
    assert!(
        invisible_characters()
            .into_iter()
            .all(zooscope_protocol::text::escape::is_invisible)
    );
}
