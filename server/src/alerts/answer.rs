//! Interprets the answers of receivers and of the heartbeat's service.

use std::time::Duration;

use chrono::DateTime;
use reqwest::header::RETRY_AFTER;
use reqwest::{Response, StatusCode};
use zooscope_protocol::Timestamp;

use crate::clock;

/// A longer `Retry-After` is cut to this, so that a wrong header cannot hold back alerts for days.
const MAX_RETRY_AFTER: Duration = Duration::from_secs(10 * 60);

#[derive(Debug, thiserror::Error)]
pub(crate) enum SendError {
    #[error("{0}")]
    Client(String),
    #[error("the request failed")]
    Request(#[source] reqwest::Error),
    #[error("the receiver answered with status {status}")]
    Status {
        status: StatusCode,
        retry_after: Duration,
    },
    #[error("the service answered with status {status}, but {reason}")]
    Ignored {
        status: StatusCode,
        reason: &'static str,
    },
}

impl From<reqwest::Error> for SendError {
    fn from(error: reqwest::Error) -> Self {
        // The URL may contain a token.
        Self::Request(error.without_url())
    }
}

#[cfg(test)]
impl From<StatusCode> for SendError {
    fn from(status: StatusCode) -> Self {
        Self::Status {
            status,
            retry_after: Duration::ZERO,
        }
    }
}

impl SendError {
    pub(super) fn status(&self) -> Option<u16> {
        match self {
            Self::Status { status, .. } | Self::Ignored { status, .. } => Some(status.as_u16()),
            Self::Client(_) | Self::Request(_) => None,
        }
    }

    /// Returns the pause that the receiver has asked for, or zero.
    pub(super) fn retry_after(&self) -> Duration {
        match self {
            Self::Status { retry_after, .. } => *retry_after,
            Self::Client(_) | Self::Request(_) | Self::Ignored { .. } => Duration::ZERO,
        }
    }

    /// Whether the receiver has certainly not seen the request.
    pub(super) fn is_unconnected(&self) -> bool {
        matches!(self, Self::Request(error) if error.is_connect() || error.is_builder())
    }

    /// Whether the receiver is down or overloaded, so that the error says nothing about the
    /// message.
    pub(super) fn is_unavailable(&self) -> bool {
        matches!(self.status(), None | Some(408 | 429 | 502..=504)) || !self.retry_after().is_zero()
    }

    /// Whether the status objects to the content of a request. That alone does not prove a bad
    /// message: nginx answers 400 to plain HTTP on a TLS port, and Slack to a deleted user.
    pub(super) fn is_refusal(&self) -> bool {
        matches!(self.status(), Some(400 | 409 | 413 | 422)) && !self.is_unavailable()
    }
}

/// Fails unless the response has a success status.
pub(super) fn check_status(response: &Response) -> Result<(), SendError> {
    let status = response.status();
    if status.is_success() {
        return Ok(());
    }

    let header = response.headers().get(RETRY_AFTER);
    let retry_after =
        header.and_then(|value| parse_retry_after(value.to_str().ok()?, clock::now()));
    Err(SendError::Status {
        status,
        retry_after: retry_after.unwrap_or_default(),
    })
}

/// Parses a number of seconds, or a date (RFC 9110, section 10.2.3).
fn parse_retry_after(text: &str, now: Timestamp) -> Option<Duration> {
    let delay = if let Ok(seconds) = text.parse() {
        Duration::from_secs(seconds)
    } else {
        let date = DateTime::parse_from_rfc2822(text).ok()?;
        Duration::from_millis(now.millis_until(Timestamp(date.timestamp_millis())))
    };
    Some(delay.min(MAX_RETRY_AFTER))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn retry_after_is_seconds_or_a_date() {
        let now = "2027-01-05T09:00:00.000Z".parse().unwrap();

        for (text, seconds) in [
            ("30", Some(30)),
            ("86400", Some(600)),
            ("Tue, 05 Jan 2027 09:00:45 GMT", Some(45)),
            ("Tue, 05 Jan 2027 08:00:00 GMT", Some(0)),
            ("-1", None),
            ("soon", None),
        ] {
            let expected = seconds.map(Duration::from_secs);
            assert_eq!(parse_retry_after(text, now), expected, "{text}");
        }
    }
}
