//! Refusals. Each is a clause in lower case without a full stop, so that it can follow a colon.

mod access;
mod execution;
mod origin;
mod plan;
mod read;
mod request;
mod restore;
mod sign_in;
mod stream;
mod transaction;
