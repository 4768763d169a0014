//! A client of the console's stream. It uses the frontend's replica.

use std::time::{Duration, Instant};

use futures::{SinkExt as _, StreamExt as _};
use tokio::net::TcpStream;
use tokio_tungstenite::tungstenite::client::IntoClientRequest as _;
use tokio_tungstenite::tungstenite::http::HeaderValue;
use tokio_tungstenite::tungstenite::protocol::WebSocketConfig;
use tokio_tungstenite::tungstenite::{Error, Message};
use tokio_tungstenite::{MaybeTlsStream, WebSocketStream, connect_async_with_config};
use zooscope_protocol::stream::codec::{self, Codec};
use zooscope_protocol::stream::replica::FrameOutcome;
use zooscope_protocol::{
    ClientFrame, Content, Replica, ServerFrame, SubscriptionId, Timestamp, View,
};

use crate::console::CLUSTER;
use crate::{ApiClient, TIMEOUT};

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

impl ApiClient {
    pub async fn stream(&self, codec: Codec) -> StreamClient {
        self.try_stream(codec, Some(&self.url("")))
            .await
            .expect("the stream opens")
    }

    pub async fn try_stream(
        &self,
        codec: Codec,
        origin: Option<&str>,
    ) -> Result<StreamClient, Box<Error>> {
        let url = self
            .url(&format!("/api/v1/clusters/{CLUSTER}/stream"))
            .replacen("http", "ws", 1);
        let mut request = url.into_client_request()?;
        let value = |text: &str| HeaderValue::from_str(text).expect("a header value");
        request
            .headers_mut()
            .insert("sec-websocket-protocol", value(codec.subprotocol()));
        request.headers_mut().extend(self.credentials.clone());
        if let Some(origin) = origin {
            request.headers_mut().insert("origin", value(origin));
        }

        // Use a smaller read buffer than the default of 128 KiB, because the library clears it
        // before each read.
        let config = WebSocketConfig::default().read_buffer_size(32 * 1024);
        let (socket, response) = connect_async_with_config(request, Some(config), false).await?;
        assert_eq!(
            response.headers()["sec-websocket-protocol"],
            codec.subprotocol()
        );

        Ok(StreamClient {
            socket,
            codec,
            replica: Replica::default(),
            counts: Counts::default(),
        })
    }
}

impl StreamClient {
    /// Opens the stream with the same codec as the frontend.
    pub async fn open(client: &ApiClient) -> Self {
        client.stream(Codec::Postcard).await
    }

    /// Reads until the console closes the stream. Returns the reason and the close code.
    pub async fn wait_until_closed(&mut self, limit: Duration) -> (Option<String>, Option<u16>) {
        let closed = tokio::time::timeout(limit, async {
            let mut reason = None;
            let mut code = None;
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
                    reason = Some(text.to_string());
                }
            }

            (reason, code)
        });
        closed
            .await
            .unwrap_or_else(|_| panic!("the stream is still open after {limit:?}"))
    }

    pub async fn subscribe(&mut self, view: View) -> SubscriptionId {
        self.subscribe_at(view, None).await
    }

    /// Subscribes, and waits for the first snapshot.
    pub async fn load(&mut self, view: View) -> SubscriptionId {
        let id = self.subscribe(view).await;
        self.wait_for(id, "the snapshot arrives", |_| true).await;
        id
    }

    pub async fn subscribe_at(&mut self, view: View, at: Option<Timestamp>) -> SubscriptionId {
        let (id, frame) = self.replica.subscribe(CLUSTER, view, at);
        self.send(&frame).await;
        id
    }

    /// Queues a subscription and its cancellation without sending them. Both go out in one write
    /// together with the next frame that is sent.
    pub async fn queue_abandoned_subscription(&mut self, view: View) {
        let (id, subscribe) = self.replica.subscribe(CLUSTER, view, None);
        let unsubscribe = self.replica.unsubscribe(id);

        for frame in [subscribe, unsubscribe] {
            let message = self.encode(&frame);
            self.socket.feed(message).await.expect("the stream is open");
        }
    }

    pub async fn send(&mut self, frame: &ClientFrame) {
        let message = self.encode(frame);
        self.send_raw(message).await;
    }

    fn encode(&self, frame: &ClientFrame) -> Message {
        match self.codec.encode(frame).expect("the frame can be encoded") {
            codec::Message::Text(text) => Message::Text(text.into()),
            codec::Message::Binary(bytes) => Message::Binary(bytes.into()),
        }
    }

    /// Sends any message, even an invalid one.
    pub async fn send_raw(&mut self, message: Message) {
        self.socket.send(message).await.expect("the stream is open");
    }

    /// Reads the next frame, and applies it to the replica. Also answers heartbeats, and subscribes
    /// again if the replica asks for it.
    pub async fn next(&mut self) -> FrameOutcome {
        let message = self.next_message().await;
        self.decode(&message).await
    }

    pub async fn next_message(&mut self) -> codec::Message {
        loop {
            let message = self
                .socket
                .next()
                .await
                .expect("the stream continues")
                .expect("the stream is open");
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

    pub async fn decode(&mut self, message: &codec::Message) -> FrameOutcome {
        let frame: ServerFrame = self.codec.decode(message).expect("a frame of the stream");
        match &frame {
            ServerFrame::Snapshot { .. } => self.counts.snapshots += 1,
            ServerFrame::Delta { .. } => self.counts.deltas += 1,
            _ => {}
        }

        let received = self.replica.receive(frame);
        match &received {
            FrameOutcome::Other(ServerFrame::Heartbeat { at, .. }) => {
                self.send(&ClientFrame::Pong { at: *at }).await;
            }
            FrameOutcome::Resubscribe(frame) => self.send(&frame.clone()).await,
            _ => {}
        }

        received
    }

    /// Returns the current content of a subscription, or `None` before its first frame.
    pub fn content(&self, id: SubscriptionId) -> Option<&Content> {
        self.replica.content(id)
    }

    /// Waits until the view passes a check.
    pub async fn wait_for(
        &mut self,
        id: SubscriptionId,
        what: &str,
        expected: impl Fn(&Content) -> bool,
    ) {
        let start = Instant::now();
        loop {
            if self.content(id).is_some_and(&expected) {
                return;
            }
            let left = TIMEOUT.saturating_sub(start.elapsed());
            if tokio::time::timeout(left, self.next()).await.is_err() {
                panic!("timed out: {what}; the view shows {:?}", self.content(id));
            }
        }
    }
}
