//! The encoding of frames: postcard for the frontend, JSON for other programs and `websocat`.

use std::convert::Infallible;

use postcard::{DeserializerError, SerializerError, UnexpectedEnd};
use serde::Serialize;
use serde::de::DeserializeOwned;

use crate::{RevisionId, SubscriptionId};

/// The encoding of a connection, negotiated as the WebSocket subprotocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Codec {
    /// `zooscope.v1`: postcard in binary messages.
    Postcard,
    /// `zooscope.v1.json`: JSON in text messages.
    Json,
}

/// One WebSocket message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Message {
    Text(String),
    Binary(Vec<u8>),
}

/// The bytes of a frame before and after its last field, which is the content or the delta. The
/// server encodes that large field once, and wraps it in a small envelope for each subscriber.
#[derive(Debug)]
pub struct Envelope {
    pub head: Vec<u8>,
    pub tail: &'static [u8],
}

#[derive(Debug, thiserror::Error)]
pub enum DecodeError {
    #[error("a frame is at most {} bytes long", Codec::MAX_CLIENT_BYTES)]
    TooLong,
    /// A text message on a binary connection, or a binary one on a text connection.
    #[error("this connection speaks {0}")]
    Kind(&'static str),
    #[error("not a frame of zooscope.v1")]
    Postcard(#[source] DeserializerError<UnexpectedEnd, Infallible>),
    #[error("not a frame of zooscope.v1.json")]
    Json(#[source] serde_json::Error),
}

#[derive(Debug, thiserror::Error)]
pub enum EncodeError {
    #[error("a frame could not be written as zooscope.v1")]
    Postcard(#[from] SerializerError<Infallible, Infallible>),
    #[error("a frame could not be written as zooscope.v1.json")]
    Json(#[from] serde_json::Error),
}

impl Message {
    pub fn into_bytes(self) -> Vec<u8> {
        match self {
            Self::Text(text) => text.into_bytes(),
            Self::Binary(bytes) => bytes,
        }
    }
}

impl Envelope {
    /// Creates a postcard envelope. Postcard writes an enum as its variant index followed by its
    /// fields, so `head` is a tuple of that index and all fields but the last. Nothing follows the
    /// last field, so the tail is empty.
    fn postcard(head: &impl Serialize) -> Self {
        // The head consists only of numbers, so encoding it cannot fail.
        Self {
            head: postcard::to_vec(head).unwrap_or_default(),
            tail: b"",
        }
    }

    /// Creates a JSON envelope. `head` is the frame's JSON up to the value of its last field, and
    /// leaves two objects open. The tail closes both.
    fn json(head: String) -> Self {
        Self {
            head: head.into_bytes(),
            tail: b"}}",
        }
    }
}

impl Codec {
    /// The maximum size of a frame from a client.
    pub const MAX_CLIENT_BYTES: usize = 128 * 1024;

    /// All encodings, the preferred one first.
    pub const ALL: [Self; 2] = [Self::Postcard, Self::Json];

    /// The name of the subprotocol.
    pub fn subprotocol(self) -> &'static str {
        match self {
            Self::Postcard => "zooscope.v1",
            Self::Json => "zooscope.v1.json",
        }
    }

    /// Encodes a frame. Fails only for values that the encoding does not support, which no frame
    /// contains.
    pub fn encode<F: Serialize>(self, frame: &F) -> Result<Message, EncodeError> {
        Ok(match self {
            Self::Postcard => Message::Binary(postcard::to_vec(frame)?),
            Self::Json => Message::Text(serde_json::to_string(frame)?),
        })
    }

    /// Returns the envelope that turns encoded content into a
    /// [`ServerFrame::Snapshot`](crate::ServerFrame::Snapshot).
    pub fn snapshot_envelope(self, id: SubscriptionId, revision: RevisionId) -> Envelope {
        match self {
            // `Snapshot` has the variant index 1 in `ServerFrame`.
            Self::Postcard => Envelope::postcard(&(1_u32, id, revision)),
            Self::Json => Envelope::json(format!(
                r#"{{"snapshot":{{"id":{},"revision":{},"content":"#,
                id.0, revision.0
            )),
        }
    }

    /// Returns the envelope that turns an encoded delta into a
    /// [`ServerFrame::Delta`](crate::ServerFrame::Delta).
    pub fn delta_envelope(self, id: SubscriptionId, from: RevisionId, to: RevisionId) -> Envelope {
        match self {
            // `Delta` has the variant index 2 in `ServerFrame`.
            Self::Postcard => Envelope::postcard(&(2_u32, id, from, to)),
            Self::Json => Envelope::json(format!(
                r#"{{"delta":{{"id":{},"from":{},"to":{},"delta":"#,
                id.0, from.0, to.0
            )),
        }
    }

    /// Decodes the frame in a WebSocket message.
    ///
    /// # Errors
    /// Fails if the message is malformed, has trailing bytes, or is of the wrong kind: postcard
    /// needs binary, JSON needs text.
    pub fn decode<F: DeserializeOwned>(self, message: &Message) -> Result<F, DecodeError> {
        match (self, message) {
            (Self::Postcard, Message::Binary(bytes)) => {
                postcard::from_bytes_exact(bytes).map_err(DecodeError::Postcard)
            }
            (Self::Json, Message::Text(text)) => {
                serde_json::from_str(text).map_err(DecodeError::Json)
            }
            _ => Err(DecodeError::Kind(self.subprotocol())),
        }
    }

    /// Decodes a frame from a client, after checking its size.
    ///
    /// # Errors
    /// Fails if the message is longer than [`Self::MAX_CLIENT_BYTES`], or if [`Self::decode`]
    /// fails.
    pub fn decode_client<F: DeserializeOwned>(self, message: &Message) -> Result<F, DecodeError> {
        let length = match message {
            Message::Text(text) => text.len(),
            Message::Binary(bytes) => bytes.len(),
        };
        if length > Self::MAX_CLIENT_BYTES {
            Err(DecodeError::TooLong)
        } else {
            self.decode(message)
        }
    }
}
