//! A client of the console's stream. It uses the site's replica.

use std::time::{Duration, Instant};

use futures::{SinkExt as _, StreamExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::{self, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async};
use zooscope_protocol::codec::{self, Codec};
use zooscope_protocol::replica::Received;
use zooscope_protocol::{ClientFrame, Content, Replica, ServerFrame, SubscriptionId, Timestamp, View};

use crate::Console;
use crate::console::CLUSTER;

#[derive(Debug)]
pub struct StreamClient {
    socket: WebSocketStream<MaybeTlsStream<TcpStream>>,
    codec: Codec,
    replica: Replica,
    pub counts: Counts,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    pub snapshots: usize,
    pub deltas: usize,
    pub bytes: usize,
}

impl StreamClient {
    pub async fn open(console: &Console) -> Self {
        Self::open_with_codec(console, Codec::Postcard).await
    }

    pub async fn open_with_codec(console: &Console, codec: Codec) -> Self {
        let origin = console.url("");
        let opened = try_open(console, codec.subprotocol(), Some(&origin)).await;
        Self::from_socket(opened.unwrap_or_else(|error| panic!("the stream opens: {error}")), codec)
    }

    pub fn from_socket(socket: WebSocketStream<MaybeTlsStream<TcpStream>>, codec: Codec) -> Self {
        Self { socket, codec, replica: Replica::default(), counts: Counts::default() }
    }

    /// Reads until the console closes the stream. Returns the reason and the close code.
    pub async fn wait_until_closed(&mut self, limit: Duration) -> (Option<String>, Option<u16>) {
        let ended = tokio::time::timeout(limit, async {
            let (mut reason, mut code) = (None, None);
            while let Some(Ok(message)) = self.socket.next().await {
                let message = match message {
                    Message::Binary(bytes) => codec::Message::Binary(bytes.to_vec()),
                    Message::Text(text) => codec::Message::Text(text.as_str().to_owned()),
                    Message::Close(frame) => {
                        code = frame.map(|frame| u16::from(frame.code));
                        continue;
                    }
                    _ => continue,
                };
                if let Ok(ServerFrame::Bye { reason: text }) = self.codec.decode(&message) {
                    reason = Some(text);
                }
            }
            (reason, code)
        });
        ended.await.unwrap_or_else(|_| panic!("the stream is still open after {limit:?}"))
    }

    pub async fn subscribe(&mut self, view: View) -> SubscriptionId {
        self.subscribe_at(view, None).await
    }

    pub async fn subscribe_at(&mut self, view: View, at: Option<Timestamp>) -> SubscriptionId {
        let (id, frame) = self.replica.subscribe_at(CLUSTER, view, at);
        self.send(&frame).await;
        id
    }

    pub async fn send(&mut self, frame: &ClientFrame) {
        let message = match self.codec.encode(frame).expect("the frame can be encoded") {
            codec::Message::Text(text) => Message::Text(text.into()),
            codec::Message::Binary(bytes) => Message::Binary(bytes.into()),
        };
        self.send_raw(message).await;
    }

    /// Sends any message, also invalid ones.
    pub async fn send_raw(&mut self, message: Message) {
        self.socket.send(message).await.expect("the stream is open");
    }

    /// Answers heartbeats, and subscribes again if the replica asks for it.
    pub async fn next(&mut self) -> Received {
        let message = self.next_message().await;
        self.decode(&message).await
    }

    pub async fn next_message(&mut self) -> codec::Message {
        loop {
            let message =
                self.socket.next().await.expect("the stream continues").expect("the stream is open");
            let message = match message {
                Message::Binary(bytes) => codec::Message::Binary(bytes.to_vec()),
                Message::Text(text) => codec::Message::Text(text.as_str().to_owned()),
                Message::Close(frame) => panic!("the console closed the stream: {frame:?}"),
                _ => continue,
            };
            self.counts.bytes += match &message {
                codec::Message::Binary(bytes) => bytes.len(),
                codec::Message::Text(text) => text.len(),
            };
            return message;
        }
    }

    pub async fn decode(&mut self, message: &codec::Message) -> Received {
        let frame: ServerFrame = self.codec.decode(message).expect("a frame of the stream");
        match &frame {
            ServerFrame::Snapshot { .. } => self.counts.snapshots += 1,
            ServerFrame::Delta { .. } => self.counts.deltas += 1,
            _ => {}
        }
        let received = self.replica.receive(frame);
        match &received {
            Received::Other(ServerFrame::Heartbeat { at, .. }) => {
                self.send(&ClientFrame::Pong { at: *at }).await;
            }
            Received::Resubscribe(frame) => self.send(&frame.clone()).await,
            _ => {}
        }
        received
    }

    /// `None` before the first frame.
    pub fn content(&self, id: SubscriptionId) -> Option<&Content> {
        self.replica.content(id)
    }

    /// Returns how long it took.
    pub async fn wait_for(
        &mut self,
        id: SubscriptionId,
        limit: Duration,
        what: &str,
        wanted: impl Fn(&Content) -> bool,
    ) -> Duration {
        let start = Instant::now();
        loop {
            if self.content(id).is_some_and(&wanted) {
                return start.elapsed();
            }
            let left = limit.saturating_sub(start.elapsed());
            if tokio::time::timeout(left, self.next()).await.is_err() {
                panic!("not within {limit:?}: {what}; the view shows {:?}", self.content(id));
            }
        }
    }
}

pub async fn try_open(
    console: &Console,
    subprotocol: &str,
    origin: Option<&str>,
) -> Result<WebSocketStream<MaybeTlsStream<TcpStream>>, Box<tungstenite::Error>> {
    try_open_with_headers(console, subprotocol, origin, &[]).await
}

pub async fn try_open_with_headers(
    console: &Console,
    subprotocol: &str,
    origin: Option<&str>,
    headers: &[(String, String)],
) -> Result<WebSocketStream<MaybeTlsStream<TcpStream>>, Box<tungstenite::Error>> {
    let address = format!("ws://{}/api/v1/clusters/{CLUSTER}/stream", console.address());
    let mut request = address.into_client_request()?;
    let value = |text: &str| HeaderValue::from_str(text).expect("a header value");
    request.headers_mut().insert("sec-websocket-protocol", value(subprotocol));
    if let Some(origin) = origin {
        request.headers_mut().insert("origin", value(origin));
    }
    for (name, text) in headers {
        let name: tungstenite::http::HeaderName = name.parse().expect("a header name");
        request.headers_mut().insert(name, value(text));
    }
    let (socket, response) = connect_async(request).await?;
    let chosen = response.headers().get("sec-websocket-protocol").and_then(|value| value.to_str().ok());
    assert_eq!(chosen, Some(subprotocol), "the console uses the requested subprotocol");
    Ok(socket)
}
