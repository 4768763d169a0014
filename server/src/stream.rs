//! The WebSocket stream: browsers subscribe to views and get the changes.
//!
//! There is no queue for a browser. The server remembers what it last sent, so a slow browser gets fewer and larger deltas.

mod connection;
mod socket;
mod subscriptions;
mod update_interval;

use axum::extract::Request;
use axum::response::Response;
use tokio::time::Instant;
use zooscope_protocol::AuthMode;

pub use subscriptions::ViewCache;

use self::socket::Upgrade;
use crate::app::App;
use crate::auth::Principal;
use crate::quota::{Permit, Quota};
use crate::telemetry;

/// Upgrades a request to a stream. Errors: why this is not possible.
pub fn upgrade(app: App, principal: Principal, mut request: Request) -> Result<Response, String> {
    let (upgrade, response) = Upgrade::accept(&mut request).map_err(|error| {
        format!("this address is a WebSocket stream, but the request is not a handshake: {error}")
    })?;
    tokio::spawn(async move {
        let codec = upgrade.codec;
        match upgrade.open().await {
            Ok(socket) => connection::serve(app, principal, socket, codec).await,
            Err(error) => {
                tracing::debug!(error = %telemetry::error_chain(&error), "a browser left before its stream was open");
            }
        }
    });
    Ok(response)
}

/// Counts the open streams of each user.
#[derive(Debug)]
pub struct Streams {
    open: Quota<String>,
    /// The moment from which all connections count their update intervals.
    pub epoch: Instant,
}

impl Default for Streams {
    fn default() -> Self {
        Self { open: Quota::default(), epoch: Instant::now() }
    }
}

impl Streams {
    /// Returns `None` if the user has too many streams. Without authentication there is no limit.
    pub fn acquire(&self, principal: &Principal, limit: usize) -> Option<Permit<String>> {
        let subject = (principal.mode != AuthMode::None).then(|| principal.subject.clone());
        self.open.acquire(subject, limit)
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};

    use zooscope_protocol::Role;

    use super::*;

    #[test]
    fn only_signed_in_users_have_a_stream_limit() {
        let streams = Streams::default();
        let mut ann = Principal::loopback(IpAddr::V4(Ipv4Addr::LOCALHOST), Role::Viewer);
        let nobody = ann.clone();
        ann.mode = AuthMode::Static;
        let _first = streams.acquire(&ann, 1).unwrap();
        assert!(streams.acquire(&ann, 1).is_none());
        assert!(streams.acquire(&nobody, 0).is_some());
    }
}
