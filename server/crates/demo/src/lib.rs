//! The demo: a private ZooKeeper and real clients that use it. It needs Java, and Python for the kazoo clients.
//!
//! Everything stops with this process, even if it is killed; see [`child`].

pub mod child;
mod client;
mod client_log;
mod locks;
mod queues;
pub mod workload;
pub mod zookeeper;

pub use client_log::{ClientEvent, ClientLog};
