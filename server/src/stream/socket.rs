//! The WebSocket of one browser. A socket keeps a buffer of the size of its longest frame, so long messages are sent in several
//! frames. Otherwise the first message would cost much memory for each browser.

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::response::Response;
use futures::{SinkExt, StreamExt};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Error;
use tokio_tungstenite::tungstenite::handshake::server::create_response_with_body;
use tokio_tungstenite::tungstenite::protocol::frame::Frame;
use tokio_tungstenite::tungstenite::protocol::frame::coding::{Data, OpCode};
use tokio_tungstenite::tungstenite::protocol::{Message, Role, WebSocketConfig};
use zooscope_protocol::codec::{self, Codec};

/// Browsers send only short messages.
const READ_BUFFER_BYTES: usize = 4 * 1024;
const MAX_FRAME_BYTES: usize = 8 * 1024;

#[derive(Debug)]
pub(super) struct Socket(WebSocketStream<TokioIo<Upgraded>>);

/// A WebSocket handshake.
#[derive(Debug)]
pub(super) struct Upgrade {
    upgraded: OnUpgrade,
    /// The first of [`Codec::ALL`] that the client offers as a subprotocol, or JSON.
    pub(super) codec: Codec,
}

impl Upgrade {
    /// Returns also the response that accepts the handshake.
    pub(super) fn accept(request: &mut Request) -> Result<(Self, Response), Error> {
        let mut response = create_response_with_body(request, Body::empty)?;
        let offered = request.headers().get_all(SEC_WEBSOCKET_PROTOCOL).iter();
        let offered: Vec<_> =
            offered.filter_map(|names| names.to_str().ok()).flat_map(|names| names.split(',')).collect();
        let chosen = Codec::ALL
            .into_iter()
            .find(|codec| offered.iter().any(|name| name.trim() == codec.subprotocol()));
        if let Some(codec) = chosen {
            let name = HeaderValue::from_static(codec.subprotocol());
            response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, name);
        }
        let offer = Self { upgraded: hyper::upgrade::on(request), codec: chosen.unwrap_or(Codec::Json) };
        Ok((offer, response))
    }

    /// Waits until the response was sent.
    pub(super) async fn open(self) -> Result<Socket, hyper::Error> {
        let config = WebSocketConfig::default()
            .read_buffer_size(READ_BUFFER_BYTES)
            .write_buffer_size(0)
            .max_message_size(Some(Codec::MAX_CLIENT_BYTES))
            .max_frame_size(Some(Codec::MAX_CLIENT_BYTES));
        let upgraded = TokioIo::new(self.upgraded.await?);
        Ok(Socket(WebSocketStream::from_raw_socket(upgraded, Role::Server, Some(config)).await))
    }
}

impl Socket {
    pub(super) async fn receive(&mut self) -> Option<Result<Message, Error>> {
        self.0.next().await
    }

    /// Sends a message in several frames. The socket cannot be used any more if this is cancelled.
    pub(super) async fn send(&mut self, message: codec::Message) -> Result<(), Error> {
        let (kind, mut rest) = match message {
            codec::Message::Text(text) => (Data::Text, Bytes::from(text)),
            codec::Message::Binary(bytes) => (Data::Binary, Bytes::from(bytes)),
        };
        let mut kind = OpCode::Data(kind);
        loop {
            let frame = rest.split_to(rest.len().min(MAX_FRAME_BYTES));
            let last = rest.is_empty();
            // It waits until the previous frame was written.
            self.0.feed(Message::Frame(Frame::message(frame, kind, last))).await?;
            if last {
                return self.0.flush().await;
            }
            kind = OpCode::Data(Data::Continue);
        }
    }

    pub(super) async fn close(&mut self) -> Result<(), Error> {
        self.0.close(None).await
    }
}
