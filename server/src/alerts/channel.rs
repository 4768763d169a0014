//! Keeps one receiver up to date, and notices when it fails.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep_until, timeout};
use tokio_util::sync::CancellationToken;
use zooscope_cluster::Alert;
use zooscope_host::error_chain;
use zooscope_host::storage::write_atomic_unsynced;
use zooscope_host::tasks::run_blocking;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::settings::{DroppedAlert, ListedReceiver, NamedIncident, ReceiverTest};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::console::ReceiverFailing;
use zooscope_protocol::{Finding, FindingScope, Severity, Timestamp};

use super::alertmanager::{self, BATCH_SIZE, Labels, PostableAlert, Wording};
use super::answer::SendError;
use super::message::Notification;
use super::outbox::{self, Delivery, Failure, Outbox, SCHEMA};
use super::{Addresses, Format, MAX_DELAY, Receiver, is_sent_by_each, send_test};
use crate::access::Authorizer;
use crate::clock;
use crate::metrics::Metrics;

const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// The interval at which alerts are repeated to Alertmanager. It is also the longest delay between
/// retries for other receivers.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
/// Slack allows one message a second for each webhook.
const SLACK_INTERVAL: Duration = Duration::from_secs(1);
/// How long a running request may continue when the console stops. Requests and the shutdown both
/// time out after 10 s. A request that is cut off is repeated after the next start.
const STOP_TIMEOUT: Duration = Duration::from_millis(9_500);
/// How long a receiver must fail before that is reported as a problem. The texts of
/// [`ReceiverFailing`] mention this duration.
const MAX_FAILURE_MS: u64 = 5 * 60_000;

/// The delivery state of one receiver. Webhooks and Slack get each notification once, from the
/// outbox. Alertmanager gets all current alerts repeatedly.
#[derive(Debug)]
pub(crate) struct Channel {
    pub(crate) receiver: Receiver,
    file: PathBuf,
    addresses: Addresses,
    authorizer: Arc<Authorizer>,
    metrics: Metrics,
    outbox: Mutex<Outbox>,
    /// The current alerts of each cluster, which are repeated to Alertmanager. The map is empty for
    /// other receivers.
    repeated: Mutex<BTreeMap<String, Vec<Alert>>>,
    /// The alerts that Alertmanager has accepted, and whether each was firing. They are kept so
    /// that a repetition does not count as a new delivery, and so that an ending is not repeated.
    accepted: Mutex<BTreeSet<(Labels, bool)>>,
    /// Wakes up the delivery loop before its next attempt is due.
    pub(crate) news: Notify,
    unsaved: Notify,
}

impl Channel {
    pub(super) fn open(
        receiver: &Receiver,
        data_dir: &Path,
        addresses: &Addresses,
        authorizer: &Arc<Authorizer>,
        metrics: &Metrics,
    ) -> Self {
        let file = data_dir.join(outbox::file_name(receiver));

        Self {
            receiver: receiver.clone(),
            outbox: Mutex::new(SCHEMA.read_or_default(&file)),
            file,
            addresses: addresses.clone(),
            authorizer: authorizer.clone(),
            metrics: metrics.clone(),
            repeated: Mutex::default(),
            accepted: Mutex::default(),
            news: Notify::new(),
            unsaved: Notify::new(),
        }
    }

    /// Takes the current alerts of a cluster, and wakes up the delivery loop if the receiver has
    /// something new to learn. `stands_by` means that another console of the group is the sender.
    pub(super) fn update(
        &self,
        cluster: &str,
        mut alerts: Vec<Alert>,
        stands_by: bool,
        now: Timestamp,
    ) {
        // Alertmanager has no queue of notifications. Its alerts are only stored for the next
        // repetition.
        if self.receiver.format == Format::Alertmanager {
            alerts.retain(|alert| !stands_by || is_sent_by_each(alert));
            let earlier = self
                .repeated
                .lock()
                .insert(cluster.to_owned(), alerts.clone());
            let earlier = earlier.iter().flatten().map(|alert| &alert.record);
            if !earlier.eq(alerts.iter().map(|alert| &alert.record)) {
                self.news.notify_one();
            }
            return;
        }

        let reader = self
            .authorizer
            .policy()
            .visibility(self.receiver.role, cluster);
        let mut outbox = self.outbox.lock();

        // A failing receiver is not alerted about its own failure, because that alert would arrive
        // only after the failure is over.
        for alert in alerts
            .iter_mut()
            .filter(|alert| self.receiver.is_subject_of(alert))
        {
            alert.may_page &= outbox.failure.is_none();
        }
        if outbox.update(cluster, &alerts, &self.receiver, &reader, stands_by, now) {
            self.news.notify_one();
            self.unsaved.notify_one();
        }
    }

    /// Returns the severity of the worst undelivered alert, if the receiver has been failing for
    /// [`MAX_DELAY`].
    pub(super) fn lasting_failure(&self, now: Timestamp) -> Option<Severity> {
        let failure = self.outbox.lock().failure?;
        let failing = Duration::from_millis(failure.since.millis_until(now));
        (failing >= MAX_DELAY).then_some(failure.severity)
    }

    /// Whether the receiver is working, and its filters for types and paths pass a finding.
    pub(super) fn would_deliver(&self, cluster: &str, finding: &Finding, now: Timestamp) -> bool {
        let policy = self.authorizer.policy();

        self.lasting_failure(now).is_none()
            && self.receiver.matches(finding)
            && finding.is_visible_to(&policy.visibility(self.receiver.role, cluster))
    }

    pub(super) fn finding(&self, now: Timestamp) -> Option<Finding> {
        let Failure {
            since,
            status,
            severity,
        } = self.outbox.lock().failure?;
        let host = Verbatim::new(self.receiver.host.as_str());
        let fact = ReceiverFailing {
            host,
            since,
            status,
        };

        (since.millis_until(now) >= MAX_FAILURE_MS)
            .then(|| Finding::new(fact, severity, FindingScope::Ensemble, Vec::new()))
    }

    /// Describes the receiver and its deliveries for the settings of a cluster. `find` looks up an
    /// incident of that cluster by its number, and returns `None` if it is hidden from the reader.
    pub(crate) fn listed(
        &self,
        cluster: &str,
        reader: &dyn Reader,
        find: impl Fn(u64) -> Option<NamedIncident>,
    ) -> ListedReceiver {
        let Receiver {
            host,
            format,
            types,
            min_severity,
            path,
            ..
        } = &self.receiver;
        let find = |(of_cluster, id): (String, u64)| (of_cluster == cluster).then(|| find(id))?;

        let repeated = self
            .postable_alerts(clock::now())
            .into_iter()
            .map(|alert| alert.incident);
        let outbox = self.outbox.lock();
        let due: BTreeSet<_> = outbox.pending().chain(repeated).collect();
        let (failure, delivery) = (outbox.failure, outbox.delivery.clone());
        let dropped = outbox.dropped.clone();
        drop(outbox);

        let dropped = dropped.into_iter().filter_map(|dropped| {
            Some(DroppedAlert {
                at: dropped.at,
                incident: find(dropped.incident)?,
                status: dropped.status,
            })
        });

        let format = match format {
            Format::Json => "Webhook",
            Format::Slack => "Slack",
            Format::Alertmanager => "Alertmanager",
        };
        ListedReceiver {
            host: host.clone(),
            format: format.to_owned(),
            min_severity: *min_severity,
            types: types.iter().copied().collect(),
            has_path: path.is_some(),
            path: path
                .as_ref()
                .filter(|path| reader.can_see(path.as_path()))
                .map(ToString::to_string),
            delivered_at: delivery.as_ref().map(|delivery| delivery.at),
            delivered: delivery.and_then(|delivery| find(delivery.incident?)),
            failing_since: failure.map(|failure| failure.since),
            status: failure.and_then(|failure| failure.status),
            undelivered: failure.map_or(0, |_| {
                u32::try_from(due.into_iter().filter_map(find).count()).unwrap_or(u32::MAX)
            }),
            dropped: dropped.collect(),
        }
    }

    /// Sends a test message. A failed test is not retried, and so is not recorded as a failure of
    /// the receiver.
    pub(crate) async fn test(&self, cluster: &str) -> ReceiverTest {
        let error = send_test(&self.receiver, cluster, &self.addresses.public_url)
            .await
            .err();
        if let Some(error) = &error {
            tracing::warn!(
                host = self.receiver.host,
                error = error_chain(error),
                "cannot deliver a test"
            );
        } else {
            self.note_success(None, clock::now());
            self.news.notify_one();
        }

        ReceiverTest {
            is_delivered: error.is_none(),
            status: error.and_then(|error| error.status()),
        }
    }

    /// Notes that the receiver has accepted a notification, or a test if `sent` is `None`.
    fn note_success(&self, sent: Option<&Notification>, now: Timestamp) {
        let mut outbox = self.outbox.lock();
        outbox.note_success(sent, now);
        outbox.failure = None;
        self.unsaved.notify_one();
    }

    /// Delivers alerts and saves the outbox until the console stops.
    ///
    /// The two loops run concurrently, so that the outbox is saved even while a request hangs. A
    /// last save follows when both have ended.
    pub(super) async fn run(self: Arc<Self>, client: reqwest::Client, stop: CancellationToken) {
        let deliver = async {
            let post = |body| self.receiver.post(&client, body);
            tokio::select! {
                () = self.deliver_until_stop(post, &stop) => {}
                () = stop_deadline(&stop) => {}
            }
        };
        let save = async {
            while stop
                .run_until_cancelled(self.unsaved.notified())
                .await
                .is_some()
            {
                let channel = self.clone();
                run_blocking(move || channel.save()).await;
            }
        };

        tokio::join!(deliver, save);
        run_blocking(move || self.save()).await;
    }

    /// Calls [`Self::deliver`] whenever it is due or there is news, but never sooner than the
    /// receiver allows. A stop ends the pause between two calls, but not a running request.
    async fn deliver_until_stop<F>(&self, post: impl Fn(String) -> F, stop: &CancellationToken)
    where
        F: Future<Output = Result<(), SendError>>,
    {
        let interval = match self.receiver.format {
            Format::Slack => SLACK_INTERVAL,
            Format::Json | Format::Alertmanager => Duration::ZERO,
        };
        let next_request = &Mutex::new(Instant::now());

        while !stop.is_cancelled() {
            let paced_post = |body| {
                let request = post(body);
                async move {
                    let result = request.await;
                    let retry_after = result.as_ref().err().map(SendError::retry_after);
                    let pause = interval.max(retry_after.unwrap_or_default());
                    *next_request.lock() = Instant::now() + pause;
                    result
                }
            };
            let delay = self.deliver(paced_post, clock::now()).await;

            let earliest = *next_request.lock();
            stop.run_until_cancelled(timeout(delay, self.news.notified()))
                .await;
            stop.run_until_cancelled(sleep_until(earliest)).await;
        }
    }

    /// Makes one delivery attempt, and returns how long to wait before the next one unless there is
    /// [news](Self::news).
    ///
    /// Alertmanager gets all alerts. Any other receiver gets the next notification, which then
    /// either leaves the outbox or stays for a retry.
    pub(crate) async fn deliver<F>(&self, post: impl Fn(String) -> F, now: Timestamp) -> Duration
    where
        F: Future<Output = Result<(), SendError>>,
    {
        if self.receiver.format == Format::Alertmanager {
            self.repeat(post, now).await;
            return REPEAT_INTERVAL;
        }

        // The policy may change while a notification waits, so it is redacted for each attempt.
        let policy = self.authorizer.policy();
        let reader = |cluster: &str| policy.visibility(self.receiver.role, cluster);
        let Some(notification) = self.outbox.lock().next(reader, now) else {
            return REPEAT_INTERVAL;
        };
        let body = notification
            .message(&self.addresses)
            .body(self.receiver.format);

        match post(body).await {
            Ok(()) => {
                self.metrics.alerts_delivered.inc();
                self.note_success(Some(&notification), now);
                Duration::ZERO
            }
            Err(error) => self.note_failure(&notification, &error, now),
        }
    }

    /// Notes a failed attempt, and returns the delay until the next one.
    fn note_failure(&self, sent: &Notification, error: &SendError, now: Timestamp) -> Duration {
        let mut outbox = self.outbox.lock();
        self.metrics.alerts_failed.inc();
        self.unsaved.notify_one();

        if outbox.note_failure(sent, error, now) {
            tracing::error!(
                host = self.receiver.host,
                cluster = sent.cluster,
                incident = sent.incident,
                error = error_chain(error),
                "dropped an alert that the receiver refuses"
            );
            return Duration::ZERO;
        }

        // The delay is as long as the receiver has been failing, so it about doubles with each
        // attempt, up to the limit.
        let severity = outbox.worst_pending();
        let since = self.mark_as_failing(&mut outbox, error, severity, now);
        Duration::from_millis(since.millis_until(now)).clamp(MIN_RETRY_DELAY, REPEAT_INTERVAL)
    }

    /// Posts all current alerts to Alertmanager in batches, and records the result. A failed batch
    /// is not retried here, because the next repetition sends it again.
    async fn repeat<F>(&self, post: impl Fn(String) -> F, now: Timestamp)
    where
        F: Future<Output = Result<(), SendError>>,
    {
        // An accepted ending is not repeated, because it would resolve the alert of another console
        // that has seen the problem return.
        let earlier = self.accepted.lock().clone();
        let (ended, alerts): (Vec<_>, Vec<_>) = self
            .postable_alerts(now)
            .into_iter()
            .partition(|alert| alert.firing_at.is_none() && earlier.contains(&alert.state()));

        let mut batches: Vec<&[PostableAlert]> = alerts.chunks(BATCH_SIZE).collect();
        // If there are no alerts, post an empty list to find out whether a failing Alertmanager has
        // recovered.
        if batches.is_empty() && self.outbox.lock().failure.is_some() {
            batches.push(&[]);
        }

        let mut last_error = None;
        let mut accepted: BTreeSet<_> = ended.iter().map(PostableAlert::state).collect();
        for batch in batches {
            let Err(error) = post(alertmanager::body(batch)).await else {
                accepted.extend(batch.iter().map(PostableAlert::state));
                continue;
            };

            // Any other error may concern only this batch.
            if last_error.insert(error).is_unavailable() {
                break;
            }
        }

        // Only alerts that were not accepted in the previous round count as deliveries.
        let new_count = accepted.difference(&earlier).count();
        self.metrics.alerts_delivered.inc_by(new_count as u64);
        let first_new = alerts
            .iter()
            .find(|alert| accepted.contains(&alert.state()) && !earlier.contains(&alert.state()));
        let delivery = first_new.map(|alert| Delivery {
            at: now,
            incident: Some(alert.incident.clone()),
        });
        *self.accepted.lock() = accepted;

        let mut outbox = self.outbox.lock();
        if delivery.is_some() {
            outbox.delivery = delivery;
            self.unsaved.notify_one();
        }
        if let Some(error) = last_error {
            self.metrics.alerts_failed.inc();
            let severity = alerts.iter().filter_map(|alert| alert.firing_at).max();
            self.mark_as_failing(&mut outbox, &error, severity, now);
        } else if outbox.failure.take().is_some() {
            self.unsaved.notify_one();
        }
    }

    fn postable_alerts(&self, now: Timestamp) -> Vec<PostableAlert> {
        let policy = self.authorizer.policy();
        let is_failing = self.outbox.lock().failure.is_some();
        let clusters = self.repeated.lock().clone();

        let mut postable = Vec::new();
        for (cluster, mut alerts) in clusters {
            alerts.retain(|alert| !is_failing || !self.receiver.is_subject_of(alert));
            let wording = Wording {
                receiver: &self.receiver,
                reader: &policy.visibility(self.receiver.role, &cluster),
                cluster: &cluster,
                addresses: &self.addresses,
                now,
            };
            postable.extend(wording.alerts(&alerts));
        }
        postable
    }

    /// Begins or continues a failure of the receiver, and returns its start. `severity` is the
    /// severity of the worst open alert that waits for delivery.
    fn mark_as_failing(
        &self,
        outbox: &mut Outbox,
        error: &SendError,
        severity: Option<Severity>,
        now: Timestamp,
    ) -> Timestamp {
        let earlier = outbox.failure;
        let failure = Failure {
            since: earlier.map_or(now, |earlier| earlier.since),
            status: error.status(),
            severity: severity
                .max(earlier.map(|earlier| earlier.severity))
                .unwrap_or(Severity::Warn),
        };

        if outbox.failure.replace(failure) != Some(failure) {
            self.unsaved.notify_one();
            tracing::warn!(
                host = self.receiver.host,
                error = error_chain(error),
                "cannot deliver an alert; trying again"
            );
        }
        failure.since
    }

    /// Writes the outbox to its file. This blocks the thread.
    pub(crate) fn save(&self) {
        let json = SCHEMA.encode(&*self.outbox.lock());
        if let Err(error) = write_atomic_unsynced(&self.file, &json) {
            let error = error_chain(&error);
            tracing::warn!(error, "cannot save the undelivered alerts");
        }
    }
}

/// Completes [`STOP_TIMEOUT`] after the console has begun to stop.
async fn stop_deadline(stop: &CancellationToken) {
    stop.cancelled().await;
    tokio::time::sleep(STOP_TIMEOUT).await;
}

#[cfg(test)]
mod tests;
