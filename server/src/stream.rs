//! The WebSocket stream. A browser subscribes to views, such as the list of locks or one queue. For
//! each view it first gets a snapshot with the whole content, and then deltas with the changes.
//!
//! There is no queue per browser. The server diffs against the last sent content, so a slow browser
//! gets fewer and larger deltas.

mod connection;
mod flow_control;
mod subscriptions;
mod update_interval;
mod views;

use std::sync::Arc;

use axum::extract::Request;
use axum::response::Response;
use tokio::time::Instant;
use tokio_tungstenite::tungstenite;
use zooscope_protocol::AuthMode;

use self::subscriptions::ViewCache;
use crate::access::Principal;
use crate::actions::Actions;
use crate::app::App;
use crate::quota::{Permit, Quota};

/// Upgrades a request to a stream. Fails if it is not a WebSocket handshake.
pub fn upgrade(
    app: App,
    streams: Arc<Streams>,
    principal: Principal,
    mut request: Request,
) -> Result<Response, tungstenite::Error> {
    let (codec, response) = connection::handshake(&request)?;
    let upgrade = hyper::upgrade::on(&mut request);
    tokio::spawn(connection::serve(app, streams, principal, upgrade, codec));
    Ok(response)
}

/// The state that all streams share.
#[derive(Debug)]
pub struct Streams {
    /// The open streams of each user.
    open: Quota<String>,
    views: ViewCache,
    actions: Arc<Actions>,
    /// The common origin from which all connections compute the times of their updates. Connections
    /// with the same interval therefore update at the same moments, and can share the work.
    epoch: Instant,
}

impl Streams {
    pub fn new(actions: Arc<Actions>) -> Self {
        Self {
            open: Quota::default(),
            views: ViewCache::default(),
            actions,
            epoch: Instant::now(),
        }
    }
}

/// Counts a new stream against the user's limit. Returns `None` if the user has too many streams.
/// Without authentication there is no limit.
fn acquire_stream(
    open: &Quota<String>,
    principal: &Principal,
    limit: usize,
) -> Option<Permit<String>> {
    let subject = (principal.mode != AuthMode::None).then(|| principal.subject.clone());
    open.acquire(subject, limit)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Role;

    use super::*;

    #[test]
    fn only_signed_in_users_have_a_stream_limit() {
        let open = Quota::default();
        let mut ann = Principal::loopback([127, 0, 0, 1].into(), Role::Viewer);
        let anonymous = ann.clone();
        ann.mode = AuthMode::Static;
        let _first = acquire_stream(&open, &ann, 1).unwrap();
        assert!(acquire_stream(&open, &ann, 1).is_none());
        assert!(acquire_stream(&open, &anonymous, 0).is_some());
    }
}
