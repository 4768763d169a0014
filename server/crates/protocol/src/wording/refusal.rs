//! Refusals. Each is a clause in lower case without a full stop, so that it can follow a colon.

mod access;
mod acl;
mod batch;
mod cluster;
mod dead_letter;
mod execution;
mod file;
mod item;
mod lock;
mod operation;
mod origin;
mod read;
mod request;
mod restore;
mod sign_in;
mod stream;
mod transaction;
mod tree;
mod znode;
