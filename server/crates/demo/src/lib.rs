//! The demo: a private ensemble and real clients that use it. It needs Java, and Python for the
//! kazoo clients.
//!
//! Everything stops with this process, even if it is killed; see [`child`].

mod application;
mod backlogs;
mod billing;
pub mod child;
mod client;
mod client_log;
pub mod ensemble;
mod fault;
mod hosts;
mod invoices;
mod kafka;
mod locks;
mod queues;
mod story;
pub mod workload;
pub mod zookeeper;

pub use backlogs::CONSOLE_CONFIG;
pub use client_log::{ClientEvent, ClientLog};
pub use story::{Observer, Pace};
