//! The demo: a private ensemble and real clients that use it. It needs Java, and Python for the kazoo clients.
//!
//! Everything stops with this process, even if it is killed; see [`child`].

mod application;
pub mod child;
mod client;
mod client_log;
pub mod ensemble;
mod fault;
mod locks;
mod queues;
pub mod workload;
pub mod zookeeper;

pub use client_log::{ClientEvent, ClientLog};
