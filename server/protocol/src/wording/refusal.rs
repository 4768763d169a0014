//! Refusals. Each is a clause in lower case without a full stop, so that it can follow a colon.

mod plan;
