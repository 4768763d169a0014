//! Why a stream or one of its frames is refused.

use crate::fact::Verbatim;

reasons!(
    #[code(StreamRefusalKind)]
    /// Why a stream or one of its frames is refused.
    pub enum StreamRefusal {
        NoHandshake { error: Verbatim } => BadRequest,
        InvalidFrame { error: Verbatim } => BadFrame,
        TooManySubscriptions { max: u64 } => TooMany,
        ViewNotRecorded => BadFrame,
        InvalidViewLimit { max: u32 } => BadFrame,
        ViewQueryTooLong { max_bytes: u64 } => BadFrame,
    }
);
