//! Why a stream or one of its frames is refused.

use crate::fact::Verbatim;

reasons! {
    #[code(StreamRefusalKind)]
    /// Why a stream or one of its frames is refused.
    pub enum StreamRefusal {
        #[refusal(BadRequest, "this address is a WebSocket stream, but the request is not a handshake: {error}")]
        NoHandshake { error: Verbatim },

        #[refusal(BadFrame, "{error}")]
        InvalidFrame { error: Verbatim },

        #[refusal(TooMany, "a connection has at most {max} subscriptions; end one first")]
        TooManySubscriptions { max: u64 },

        #[refusal(BadFrame, "this view is not recorded; subscribe to it without `at`")]
        ViewNotRecorded,

        #[refusal(BadFrame, "`limit` must be 1 to {max}")]
        InvalidViewLimit { max: u32 },

        #[refusal(BadFrame, "`query` must have at most {max_bytes} bytes")]
        ViewQueryTooLong { max_bytes: u64 },
    }
}
