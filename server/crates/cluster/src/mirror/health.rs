//! Checks once a second that the server answers and still follows its leader.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::watch;
use tokio::time::{Instant, timeout};
use zooscope_host::clock;

use super::reader::retry_throttled;
use super::session::Session;
use super::tracker::Health;
use crate::zookeeper::{ConnectionState, Error};

const PROBE_INTERVAL: Duration = Duration::from_secs(1);
const PROBE_TIMEOUT: Duration = Duration::from_millis(1_500);
/// After a silence longer than this, a single answer does not prove that the server is healthy. A
/// leader that was paused and replaced keeps answering for up to half a tick before it notices that
/// it has no followers (`Leader.lead`).
const LONG_SILENCE: Duration = Duration::from_secs(4);

/// Probes the server's health and sends each result, until this future is dropped.
pub(super) async fn probe_health(session: Arc<dyn Session>, results: watch::Sender<Health>) {
    let mut seconds = clock::ticks(PROBE_INTERVAL);
    let mut last_answer = Instant::now();
    loop {
        seconds.tick().await;

        let asked_at = Instant::now();
        let (throttled, is_throttled) = watch::channel(false);
        let probe = retry_throttled(|| async {
            let answer = sync_server(&*session).await;
            throttled.send_replace(answer == Err(Error::Throttled));
            answer
        });
        let health = match timeout(PROBE_TIMEOUT, probe).await {
            // Don't report the first answer after a long silence. Probe again in a second.
            Ok(Ok(())) if last_answer.elapsed() >= LONG_SILENCE => {
                last_answer = Instant::now();
                seconds.reset();
                continue;
            }
            Ok(Ok(())) => {
                last_answer = Instant::now();
                Health::Synced(asked_at)
            }
            Err(_) if *is_throttled.borrow() => Health::Throttling,
            Ok(Err(_)) | Err(_) => Health::Unresponsive,
        };

        results.send_replace(health);
    }
}

/// Waits until the server has all transactions that its leader has.
///
/// This needs `sync`, because a follower answers ordinary reads by itself, even for `syncLimit`
/// ticks after it has lost its leader. A read-only server has no leader, and refuses `sync`.
pub(super) async fn sync_server(session: &dyn Session) -> Result<(), Error> {
    match session.connection_state() {
        ConnectionState::ReadOnly => session.ping().await,
        ConnectionState::Connected | ConnectionState::Disconnected => session.sync().await,
    }
}
