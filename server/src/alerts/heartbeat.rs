//! Calls a dead man's switch once a minute, for as long as the console could deliver an alert.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::sleep;
use zooscope_host::error_chain;
use zooscope_host::secret::Secret;
use zooscope_protocol::api::settings::ListedHeartbeat;

use super::{SendError, check_answer};
use crate::clock;

const INTERVAL: Duration = Duration::from_secs(60);
/// The delay after a call that failed or was withheld. The first call is delayed too, so that a
/// console in a crash loop, which opens no incidents, does not appear healthy.
const RETRY_DELAY: Duration = Duration::from_secs(15);

/// The `[heartbeat]` table of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatAddress {
    /// The address is secret, because calls from anyone else would hide a dead console.
    pub url: Secret,
    /// The host of the URL, for logs.
    pub host: String,
}

#[derive(Debug)]
pub(crate) struct Heartbeat {
    pub(super) url: Secret,
    state: Mutex<ListedHeartbeat>,
}

impl Heartbeat {
    pub(super) fn new(HeartbeatAddress { url, host }: HeartbeatAddress) -> Self {
        let state = ListedHeartbeat {
            host,
            ..ListedHeartbeat::default()
        };
        Self {
            url,
            state: Mutex::new(state),
        }
    }

    pub(crate) fn listed(&self) -> ListedHeartbeat {
        self.state.lock().clone()
    }

    pub(super) async fn call(&self, client: &reqwest::Client) -> Result<(), SendError> {
        check_answer(client.get(self.url.expose()).send().await)
    }

    /// Calls the heartbeat regularly while `can_alert` returns `true`. Runs until the future is
    /// dropped.
    pub(super) async fn run<F>(&self, can_alert: impl Fn() -> bool, call: impl Fn() -> F)
    where
        F: Future<Output = Result<(), SendError>>,
    {
        let mut delay = RETRY_DELAY;
        loop {
            sleep(delay).await;
            delay = RETRY_DELAY;

            let is_withheld = !can_alert();
            let was_withheld = std::mem::replace(&mut self.state.lock().is_withheld, is_withheld);
            if is_withheld && !was_withheld {
                tracing::warn!("the heartbeat stops, because no alert could be delivered");
            }

            if !is_withheld && self.record(call().await) {
                delay = INTERVAL;
            }
        }
    }

    /// Records the result of a call, and returns whether the call has succeeded.
    fn record(&self, result: Result<(), SendError>) -> bool {
        let mut state = self.state.lock();
        let Err(error) = result else {
            state.called_at = Some(clock::now());
            state.failing_since = None;
            state.status = None;
            return true;
        };

        if state.failing_since.is_none() {
            let (host, error) = (&state.host, error_chain(&error));
            tracing::warn!(host, error, "cannot call the heartbeat; trying again");
        }
        state.failing_since.get_or_insert_with(clock::now);
        state.status = error.status();
        false
    }
}

#[cfg(test)]
mod tests {
    use reqwest::StatusCode;
    use tokio::time::{Instant, timeout};

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn calls_each_minute_retries_soon_and_stops_while_no_alert_could_be_sent() {
        let heartbeat = Heartbeat::new(HeartbeatAddress {
            url: Secret::new("https://example.com/token".to_owned()),
            host: "example.com".to_owned(),
        });
        let start = Instant::now();
        let second = || start.elapsed().as_secs();
        let calls = Mutex::new(Vec::new());

        let call = || {
            calls.lock().push(second());
            std::future::ready(match second() {
                75 => Err(SendError::Status(StatusCode::BAD_GATEWAY)),
                _ => Ok(()),
            })
        };
        // The call at second 75 fails and is retried 15 seconds later. From second 200 to 400, the
        // console cannot alert, so it withholds the calls.
        let running = heartbeat.run(|| !(200..400).contains(&second()), call);
        timeout(Duration::from_secs(500), running)
            .await
            .unwrap_err();

        assert_eq!(*calls.lock(), [15, 75, 90, 150, 405, 465]);
        let listed = heartbeat.listed();
        assert!(
            listed.called_at.is_some() && listed.failing_since.is_none() && !listed.is_withheld
        );
    }
}
