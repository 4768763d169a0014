//! Why a stream or one of its frames is refused.

use crate::action::refusal::StreamRefusal;
use crate::wording::Wording;

impl Wording for StreamRefusal {
    fn sentence(&self) -> String {
        let sentence = match self {
            Self::NoHandshake { error } => &format!(
                "this address is a WebSocket stream, but the request is not a handshake: {}",
                error.text()
            ),
            Self::InvalidFrame { error } => error.text(),
            Self::TooManySubscriptions { max } => {
                &format!("a connection has at most {max} subscriptions; end one first")
            }
            Self::ViewNotRecorded => "this view is not recorded; subscribe to it without `at`",
            Self::InvalidViewLimit { max } => &format!("`limit` must be 1 to {max}"),
            Self::ViewQueryTooLong { max_bytes } => {
                &format!("`query` must have at most {max_bytes} bytes")
            }
        };
        sentence.to_owned()
    }
}
