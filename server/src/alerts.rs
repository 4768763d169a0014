//! Alerts about incidents, sent by webhook, also in Slack's format.
//!
//! Each receiver has a bounded queue and a task that retries while the receiver is down. Nothing else waits for a receiver.
//! Undelivered alerts are saved in the data folder and sent after a restart.

use std::collections::{BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use ring::hmac;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use zooscope_cluster::{IncidentChange, IncidentListener};
use zooscope_protocol::escape::escape_invisible;
use zooscope_protocol::{
    Finding, FindingCode, FindingFact, FindingScope, PathPattern, Role, Severity, Timestamp,
    ZnodePath,
};

use crate::auth::Authorizer;
use crate::metrics::Metrics;
use crate::secret::{Secret, sha256};
use crate::storage::write_atomic_unsynced;
use crate::telemetry::error_chain;
use crate::{clock, http_client};

/// Contains `sha256=` and the HMAC-SHA-256 of the body in hexadecimal.
const SIGNATURE_HEADER: &str = "x-zooscope-signature";
const QUEUE_LENGTH: usize = 1_000;
const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
const MAX_RETRY_DELAY: Duration = Duration::from_secs(10);

/// `[[alert]]` in the configuration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Receiver {
    /// It often contains a token.
    pub url: Secret,
    /// The host of the URL, for logs.
    pub host: String,
    pub format: Format,
    /// The codes of findings. Empty for all.
    pub codes: BTreeSet<FindingCode>,
    pub min_severity: Severity,
    pub path: Option<PathPattern>,
    /// Alerts are redacted for this role.
    pub role: Role,
    pub signing_secret: Option<Secret>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Format {
    #[default]
    Json,
    Slack,
}

/// A change of an incident.
#[derive(Debug, Clone, Copy)]
pub struct Alert<'a> {
    pub cluster: &'a str,
    pub incident: u64,
    pub finding: &'a Finding,
    pub since: Timestamp,
    /// `None` while the incident is open.
    pub until: Option<Timestamp>,
    /// The time that the link shows. `None` for the present.
    pub at: Option<Timestamp>,
    /// The severity in the last alert about this incident.
    pub announced: Option<Severity>,
}

#[derive(Debug)]
pub struct Alerts {
    receivers: Vec<(Receiver, mpsc::Sender<String>)>,
    public_url: String,
    authorizer: Arc<Authorizer>,
    metrics: Metrics,
}

#[derive(Debug, thiserror::Error)]
enum SendError {
    #[error("the request failed")]
    Request(#[source] reqwest::Error),
    #[error("the receiver answered with status {0}")]
    Status(StatusCode),
}

/// The content of an alert. It is the body in the format `json`.
#[derive(Debug, Serialize)]
struct Message<'a> {
    event: &'static str,
    cluster: &'a str,
    incident: u64,
    /// The code of a finding, or `test`.
    code: &'static str,
    severity: Severity,
    about: &'a FindingScope,
    sentence: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    fact: Option<&'a FindingFact>,
    since: Timestamp,
    until: Option<Timestamp>,
    url: String,
}

impl Alerts {
    /// Starts a task for each receiver. `public_url` is the address of the console in links.
    pub fn start(
        receivers: &[Receiver],
        data_dir: &Path,
        public_url: String,
        authorizer: Arc<Authorizer>,
        metrics: Metrics,
        tasks: &TaskTracker,
        stop: &CancellationToken,
    ) -> Result<Self, String> {
        let start = |receiver: &Receiver| {
            let (sender, queue) = mpsc::channel(QUEUE_LENGTH);
            let client = http_client::new()?;
            let mut outbox = Outbox::open(data_dir, receiver, queue);
            let own = receiver.clone();
            let metrics = metrics.clone();
            let stop = stop.clone();
            tasks.spawn(async move {
                stop.run_until_cancelled(deliver(&own, &client, &mut outbox, &metrics))
                    .await;
                outbox.save().await;
            });
            Ok((receiver.clone(), sender))
        };

        let receivers = receivers.iter().map(start).collect::<Result<_, String>>()?;
        Ok(Self {
            receivers,
            public_url,
            authorizer,
            metrics,
        })
    }

    pub fn has_receivers(&self) -> bool {
        !self.receivers.is_empty()
    }

    /// Queues an alert for each receiver that needs it.
    pub fn send(&self, alert: &Alert<'_>) {
        let policy = self.authorizer.policy();
        for (receiver, queue) in self
            .receivers
            .iter()
            .filter(|(receiver, _)| receiver.needs(alert))
        {
            let visibility = policy.visibility(receiver.role, alert.cluster);
            let Some(finding) = alert.finding.clone().redacted(&visibility) else {
                continue;
            };

            let alert = Alert {
                finding: &finding,
                ..*alert
            };
            let body = receiver
                .format
                .body(&Message::new(&alert, &self.public_url));

            if queue.try_send(body).is_err() {
                self.metrics.alerts_failed.inc();
                let host = &receiver.host;
                let incident = alert.incident;
                tracing::error!(
                    host,
                    incident,
                    "an alert was dropped, because too many are waiting"
                );
            }
        }
    }
}

impl IncidentListener for Alerts {
    fn notify(&self, change: &IncidentChange<'_>) {
        self.send(&Alert {
            cluster: change.cluster,
            incident: change.incident.id,
            finding: &change.incident.finding,
            since: change.incident.since,
            until: change.incident.until,
            at: change.recorded_at,
            announced: change.announced,
        });
    }
}

pub async fn send_test(receiver: &Receiver, cluster: &str, public_url: &str) -> Result<(), String> {
    let about = FindingScope::Directory(ZnodePath::root());
    let body = receiver.format.body(&Message {
        event: "opened",
        cluster,
        incident: 0,
        code: "test",
        severity: Severity::Info,
        about: &about,
        sentence: "This is a test. Nothing is wrong.".to_owned(),
        fact: None,
        since: clock::now(),
        until: None,
        url: link(public_url, cluster, &about, None),
    });

    receiver
        .post(&http_client::new()?, &body)
        .await
        .map_err(|error| error_chain(&error))
}

/// Sends the alerts in their order. Retries while the receiver is down.
async fn deliver(
    receiver: &Receiver,
    client: &reqwest::Client,
    outbox: &mut Outbox,
    metrics: &Metrics,
) {
    let host = &receiver.host;
    let mut delay = MIN_RETRY_DELAY;
    while let Some(body) = outbox.oldest().await {
        let result = outbox.save_during(receiver.post(client, &body)).await;
        let count = if result.is_ok() {
            &metrics.alerts_delivered
        } else {
            &metrics.alerts_failed
        };
        count.inc();

        match result {
            Ok(()) => {}
            Err(error) if error.is_temporary() => {
                if delay == MIN_RETRY_DELAY {
                    let error = error_chain(&error);
                    tracing::warn!(host, error, "cannot deliver an alert; trying again");
                }
                outbox.save_during(tokio::time::sleep(delay)).await;
                delay = (delay * 2).min(MAX_RETRY_DELAY);
                continue;
            }
            Err(error) => tracing::error!(
                host,
                error = error_chain(&error),
                "a receiver refused an alert"
            ),
        }

        delay = MIN_RETRY_DELAY;
        outbox.pending.pop_front();
        outbox.save().await;
    }
}

/// The undelivered alerts of one receiver.
#[derive(Debug)]
struct Outbox {
    file: PathBuf,
    pending: VecDeque<String>,
    incoming: mpsc::Receiver<String>,
}

impl Outbox {
    fn open(data_dir: &Path, receiver: &Receiver, incoming: mpsc::Receiver<String>) -> Self {
        // After a change of the configuration, saved alerts must not reach another receiver.
        let Receiver {
            url,
            format,
            codes,
            min_severity,
            path,
            role,
            ..
        } = receiver;
        let path = path.as_ref().map(ToString::to_string);
        let identity =
            serde_json::json!([url.expose(), format, codes, min_severity, path, role]).to_string();
        let file = data_dir.join(format!(
            "alerts-{}.json",
            hex::encode(&sha256(identity.as_bytes())[..8])
        ));
        let saved = std::fs::read(&file)
            .ok()
            .and_then(|json| serde_json::from_slice(&json).ok());

        Self {
            file,
            pending: saved.unwrap_or_default(),
            incoming,
        }
    }

    /// Waits for an alert.
    async fn oldest(&mut self) -> Option<String> {
        if self.pending.is_empty() {
            self.pending.push_back(self.incoming.recv().await?);
            self.save().await;
        }
        self.pending.front().cloned()
    }

    /// Saves the alerts that arrive until `work` is done.
    async fn save_during<T>(&mut self, work: impl Future<Output = T>) -> T {
        let mut work = std::pin::pin!(work);
        loop {
            tokio::select! {
                result = &mut work => return result,
                Some(body) = self.incoming.recv(), if self.pending.len() < QUEUE_LENGTH => self.pending.push_back(body),
            }
            self.save().await;
        }
    }

    async fn save(&mut self) {
        let room = QUEUE_LENGTH.saturating_sub(self.pending.len());
        self.pending
            .extend(std::iter::from_fn(|| self.incoming.try_recv().ok()).take(room));

        let file = self.file.clone();
        let json = serde_json::to_vec(&self.pending).unwrap_or_default();
        if let Ok(Err(error)) =
            tokio::task::spawn_blocking(move || write_atomic_unsynced(&file, &json)).await
        {
            tracing::warn!(
                error = error_chain(&error),
                "cannot save the undelivered alerts"
            );
        }
    }
}

impl Receiver {
    /// A receiver gets an alert when an incident is severe enough, and one when it is resolved.
    fn needs(&self, alert: &Alert<'_>) -> bool {
        let was_alerted = alert
            .announced
            .is_some_and(|severity| self.matches(alert.finding, severity));
        if alert.until.is_some() {
            was_alerted
        } else {
            !was_alerted && self.matches(alert.finding, alert.finding.severity)
        }
    }

    fn matches(&self, finding: &Finding, severity: Severity) -> bool {
        let mut paths = finding.paths();
        severity >= self.min_severity
            && (self.codes.is_empty() || self.codes.contains(&finding.code()))
            && self
                .path
                .as_ref()
                .is_none_or(|pattern| paths.any(|path| pattern.matches(path)))
    }

    async fn post(&self, client: &reqwest::Client, body: &str) -> Result<(), SendError> {
        let mut request = client
            .post(self.url.expose())
            .header(CONTENT_TYPE, "application/json");
        if let Some(secret) = &self.signing_secret {
            request = request.header(SIGNATURE_HEADER, signature(secret, body));
        }

        let response = request.body(body.to_owned()).send().await;
        let status = response
            .map_err(|error| SendError::Request(error.without_url()))?
            .status();
        if status.is_success() {
            Ok(())
        } else {
            Err(SendError::Status(status))
        }
    }
}

fn signature(secret: &Secret, body: &str) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA256, secret.expose().as_bytes());
    format!("sha256={}", hex::encode(hmac::sign(&key, body.as_bytes())))
}

impl SendError {
    /// Whether another attempt may succeed.
    fn is_temporary(&self) -> bool {
        match self {
            Self::Request(error) => !error.is_builder(),
            Self::Status(status) => {
                let is_busy = matches!(
                    *status,
                    StatusCode::REQUEST_TIMEOUT | StatusCode::TOO_MANY_REQUESTS
                );
                status.is_server_error() || is_busy
            }
        }
    }
}

impl<'a> Message<'a> {
    fn new(alert: &Alert<'a>, public_url: &str) -> Self {
        let finding = alert.finding;
        Self {
            event: if alert.until.is_some() {
                "resolved"
            } else {
                "opened"
            },
            cluster: alert.cluster,
            incident: alert.incident,
            code: finding.code().into(),
            severity: finding.severity,
            about: &finding.about,
            sentence: finding.statement.to_string(),
            fact: finding.statement.fact(),
            since: alert.since,
            until: alert.until,
            url: link(public_url, alert.cluster, &finding.about, alert.at),
        }
    }
}

impl Format {
    fn body(self, message: &Message<'_>) -> String {
        let body = match self {
            Self::Slack => {
                serde_json::to_string(&serde_json::json!({ "text": slack_text(message) }))
            }
            Self::Json => serde_json::to_string(message),
        };

        // Both can always be serialised.
        body.unwrap_or_default()
    }
}

/// The page of the lock or queue, at a moment or in the present.
fn link(public_url: &str, cluster: &str, about: &FindingScope, at: Option<Timestamp>) -> String {
    let page = match about {
        FindingScope::Lock(_) => "lock",
        FindingScope::Queue(_) => "queue",
        FindingScope::Directory(_) => "tree",
        FindingScope::Sessions(_) => "waits",
    };
    let url = format!("{public_url}/c/{cluster}/{page}");

    let path = about.path().map(|path| ("path", path.to_string()));
    let at = at.map(|at| ("at", at.to_string()));
    let parameters = path.into_iter().chain(at);
    reqwest::Url::parse_with_params(&url, parameters).map_or(url, String::from)
}

fn slack_text(message: &Message<'_>) -> String {
    // Otherwise the name of a client could mention a whole channel.
    let escape = |text: &str| {
        let text = escape_invisible(text);
        text.replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;")
    };

    let state = match (message.until, message.severity) {
        (Some(_), _) => ":large_green_circle: *Resolved",
        (None, Severity::Critical) => ":red_circle: *Critical",
        (None, Severity::Warn) => ":large_orange_circle: *Warning",
        (None, Severity::Info) => ":large_blue_circle: *Info",
    };
    let name = message.code.replace('_', " ");
    let title = escape(&format!("{name}, {} ({})", message.about, message.cluster));

    format!(
        "{state}: {title}*\n{}\n<{}|Open in Zooscope>",
        escape(&message.sentence),
        message.url
    )
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::Client;

    use super::*;

    fn receiver() -> Receiver {
        Receiver {
            url: Secret::new("https://example.com/token".to_owned()),
            host: "example.com".to_owned(),
            format: Format::Json,
            codes: BTreeSet::new(),
            min_severity: Severity::Warn,
            path: None,
            role: Role::Viewer,
            signing_secret: None,
        }
    }

    fn finding(severity: Severity) -> Finding {
        let lock = ZnodePath::parse("/locks/a&b").unwrap();
        let fact = FindingFact::WaitingLong {
            waiter: Client::new(&lock.child("a").unwrap(), Some("<!channel>"), None),
            since: Timestamp(0),
            may_be_election: false,
        };
        Finding::new(fact, severity, FindingScope::Lock(lock), Vec::new())
    }

    fn alert(finding: &Finding, announced: Option<Severity>, is_open: bool) -> Alert<'_> {
        let until = (!is_open).then_some(Timestamp(5_000));
        Alert {
            cluster: "prod",
            incident: 7,
            finding,
            since: Timestamp(1_000),
            until,
            at: until,
            announced,
        }
    }

    #[test]
    fn receiver_gets_one_alert_when_severe_enough() {
        use Severity::{Critical, Warn};

        let pager = Receiver {
            min_severity: Critical,
            ..receiver()
        };
        for (severity, announced, is_open, to_default, to_pager) in [
            (Warn, None, true, true, false),
            (Critical, Some(Warn), true, false, true),
            (Critical, None, true, true, true),
            (Warn, Some(Warn), false, true, false),
            (Critical, Some(Critical), false, true, true),
            (Critical, None, false, false, false),
        ] {
            let finding = finding(severity);
            let alert = alert(&finding, announced, is_open);
            assert_eq!(receiver().needs(&alert), to_default, "{alert:?}");
            assert_eq!(pager.needs(&alert), to_pager, "{alert:?}");
        }
    }

    #[test]
    fn receiver_filters_by_code_and_path() {
        let finding = finding(Severity::Warn);
        let pattern = |path: &str| Some(PathPattern::parse(path).unwrap());
        for (codes, path, expected) in [
            (vec![], pattern("/locks/**"), true),
            (vec![], pattern("/jobs/**"), false),
            (
                vec![FindingCode::Deadlock, FindingCode::WaitingLong],
                None,
                true,
            ),
            (vec![FindingCode::Deadlock], None, false),
        ] {
            let codes = codes.into_iter().collect();
            let receiver = Receiver {
                codes,
                path,
                ..receiver()
            };

            assert_eq!(
                receiver.needs(&alert(&finding, None, true)),
                expected,
                "{receiver:?}"
            );
        }
    }

    #[test]
    fn slack_message_is_escaped_and_links_to_the_moment() {
        let finding = finding(Severity::Critical);
        let message = Message::new(&alert(&finding, None, false), "https://zk.example");
        let body = Format::Slack.body(&message);
        let text = serde_json::from_str::<serde_json::Value>(&body).unwrap()["text"].to_string();
        assert!(
            text.contains("waiting long, /locks/a&amp;b (prod)"),
            "{text}"
        );
        assert!(!text.contains("<!channel>"), "{text}");
        let url = "<https://zk.example/c/prod/lock?path=%2Flocks%2Fa%26b&at=1970-01-01T00%3A00%3A05.000Z|";
        assert!(text.contains(url), "{text}");
    }

    #[test]
    fn signature_is_hmac_sha256() {
        // RFC 4231, test case 2.
        let signature = signature(
            &Secret::new("Jefe".to_owned()),
            "what do ya want for nothing?",
        );

        assert_eq!(
            signature,
            "sha256=5bdcc146bf60754e6a042426089575c75a003f089d2739839dec58b964ec3843"
        );
    }
}
