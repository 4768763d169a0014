//! The WebSocket of one browser. A socket keeps a buffer of the size of its longest frame, so long messages are sent in several
//! frames. Otherwise the first message would cost much memory for each browser.

use axum::body::{Body, Bytes};
use axum::extract::Request;
use axum::http::HeaderValue;
use axum::http::header::SEC_WEBSOCKET_PROTOCOL;
use axum::response::Response;
use futures::SinkExt;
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

pub(super) type Socket = WebSocketStream<TokioIo<Upgraded>>;

/// Accepts a handshake. The codec is the first of [`Codec::ALL`] that the client offers as a subprotocol, or JSON.
pub(super) fn handshake(request: &Request) -> Result<(Codec, Response), Error> {
    let mut response = create_response_with_body(request, Body::empty)?;
    let offered = request.headers().get_all(SEC_WEBSOCKET_PROTOCOL).iter();
    let offered: Vec<_> =
        offered.filter_map(|names| names.to_str().ok()).flat_map(|names| names.split(',')).collect();
    let chosen =
        Codec::ALL.into_iter().find(|codec| offered.iter().any(|name| name.trim() == codec.subprotocol()));
    if let Some(codec) = chosen {
        let name = HeaderValue::from_static(codec.subprotocol());
        response.headers_mut().insert(SEC_WEBSOCKET_PROTOCOL, name);
    }
    Ok((chosen.unwrap_or(Codec::Json), response))
}

/// Waits until the response was sent.
pub(super) async fn open(upgrade: OnUpgrade) -> Result<Socket, hyper::Error> {
    let config = WebSocketConfig::default()
        .read_buffer_size(READ_BUFFER_BYTES)
        .write_buffer_size(0)
        .max_message_size(Some(Codec::MAX_CLIENT_BYTES))
        .max_frame_size(Some(Codec::MAX_CLIENT_BYTES));
    let upgraded = TokioIo::new(upgrade.await?);
    Ok(WebSocketStream::from_raw_socket(upgraded, Role::Server, Some(config)).await)
}

/// Sends a message in several frames. The socket cannot be used any more if this is cancelled.
pub(super) async fn send(socket: &mut Socket, message: codec::Message) -> Result<(), Error> {
    let (kind, mut rest) = match message {
        codec::Message::Text(text) => (Data::Text, Bytes::from(text)),
        codec::Message::Binary(bytes) => (Data::Binary, Bytes::from(bytes)),
    };
    let mut kind = OpCode::Data(kind);
    loop {
        let frame = rest.split_to(rest.len().min(MAX_FRAME_BYTES));
        let last = rest.is_empty();
        // It waits until the previous frame was written.
        socket.feed(Message::Frame(Frame::message(frame, kind, last))).await?;
        if last {
            return socket.flush().await;
        }
        kind = OpCode::Data(Data::Continue);
    }
}
