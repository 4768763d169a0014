//! Calls a dead man's switch once a minute, for as long as the console could deliver an alert.

use std::time::Duration;

use parking_lot::Mutex;
use serde_json::Value;
use tokio::time::sleep;
use zooscope_host::error_chain;
use zooscope_host::secret::Secret;
use zooscope_protocol::api::settings::{AlertObstacle, ListedHeartbeat};

use super::answer::{SendError, check_status};
use crate::clock;

const INTERVAL: Duration = Duration::from_secs(60);
/// The delay after a call that failed or was withheld. The first call is delayed too, so that a
/// console in a crash loop, which opens no incidents, does not appear healthy.
const RETRY_DELAY: Duration = Duration::from_secs(15);
/// The length at which the console stops reading an answer.
const MAX_BODY_BYTES: usize = 4_096;

/// The `[heartbeat]` table of the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeartbeatAddress {
    /// The address is secret, because calls from anyone else would hide a dead console.
    pub url: Secret,
    /// The host and port of the URL, for logs.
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
        let mut response = client.get(self.url.expose()).send().await?;
        check_status(&response)?;

        let mut body = Vec::new();
        while body.len() < MAX_BODY_BYTES
            && let Some(chunk) = response.chunk().await?
        {
            body.extend_from_slice(&chunk);
        }

        let status = response.status();
        ignore_reason(&body).map_or(Ok(()), |reason| Err(SendError::Ignored { status, reason }))
    }

    /// Calls the heartbeat regularly while `obstacle` returns `None`. Runs until the future is
    /// dropped.
    pub(super) async fn run<F>(
        &self,
        obstacle: impl Fn() -> Option<AlertObstacle>,
        call: impl Fn() -> F,
    ) where
        F: Future<Output = Result<(), SendError>>,
    {
        let mut delay = RETRY_DELAY;
        loop {
            sleep(delay).await;

            delay = match self.withhold(obstacle()) {
                true => RETRY_DELAY,
                false => self.record(call().await),
            };
        }
    }

    /// Records the obstacle, and returns whether there is one.
    fn withhold(&self, obstacle: Option<AlertObstacle>) -> bool {
        let mut state = self.state.lock();
        if let Some(new) = obstacle.filter(|_| obstacle != state.obstacle) {
            let reason = new.sentence();
            tracing::warn!(
                reason,
                "the heartbeat stops, because no alert could be delivered"
            );
        }

        state.obstacle = obstacle;
        state.is_withheld = obstacle.is_some();
        state.is_withheld
    }

    /// Records the result of a call, and returns the delay until the next one.
    fn record(&self, result: Result<(), SendError>) -> Duration {
        let mut state = self.state.lock();
        let Err(error) = result else {
            state.called_at = Some(clock::now());
            state.failing_since = None;
            state.status = None;
            return INTERVAL;
        };

        if state.failing_since.is_none() {
            let (host, error) = (&state.host, error_chain(&error));
            tracing::warn!(host, error, "cannot call the heartbeat; trying again");
        }
        state.failing_since.get_or_insert_with(clock::now);
        state.status = error.status();
        RETRY_DELAY.max(error.retry_after())
    }
}

/// Returns why a service has not counted a call that it answered with a success status.
///
/// Healthchecks.io says so in parentheses after `OK`, and Uptime Kuma with `"ok": false`. The body
/// itself is not quoted, because it could contain the secret address.
fn ignore_reason(body: &[u8]) -> Option<&'static str> {
    let is_not_ok = serde_json::from_slice::<Value>(body).is_ok_and(|json| json["ok"] == false);

    match body.trim_ascii() {
        b"OK (not found)" => Some("it has no check with this address"),
        b"OK (rate limited)" => Some("this check is called too often"),
        _ => is_not_ok.then_some("it has not counted the call"),
    }
}

#[cfg(test)]
mod tests {
    use reqwest::StatusCode;
    use tokio::time::{Instant, timeout};

    use super::*;

    #[test]
    fn body_shows_whether_a_call_was_counted() {
        for (body, is_counted) in [
            ("", true),
            ("OK", true),
            ("Got it, thanks!", true),
            (r#"{"ok":true}"#, true),
            ("[]", true),
            ("OK (not found)", false),
            ("OK (rate limited)\n", false),
            (
                r#"{"ok":false,"msg":"Monitor not found or not active."}"#,
                false,
            ),
        ] {
            let reason = ignore_reason(body.as_bytes());
            assert_eq!(reason.is_none(), is_counted, "{body}");
        }
    }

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
                75 => Err(StatusCode::BAD_GATEWAY.into()),
                _ => Ok(()),
            })
        };
        // The call at second 75 fails and is retried 15 seconds later. From second 200 to 400, the
        // console cannot alert, so it withholds the calls.
        let obstacle = || {
            (200..400)
                .contains(&second())
                .then_some(AlertObstacle::Blind)
        };
        let running = heartbeat.run(obstacle, call);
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
