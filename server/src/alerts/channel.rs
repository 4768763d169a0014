//! Keeps one receiver up to date, and notices when it fails.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;
use zooscope_cluster::Alert;
use zooscope_host::error_chain;
use zooscope_host::storage::write_atomic_unsynced;
use zooscope_host::tasks::run_blocking;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::api::settings::{ListedReceiver, NamedIncident, ReceiverTest};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::finding::console::ReceiverFailing;
use zooscope_protocol::{Finding, FindingScope, Severity, Timestamp};

use super::alertmanager::{self, BATCH_SIZE, Labels, PostableAlert, Wording};
use super::outbox::{self, Delivery, Failure, Outbox, SCHEMA};
use super::{Addresses, Format, MAX_DELAY, Receiver, SendError, is_sent_by_each, send_test};
use crate::access::Authorizer;
use crate::clock;
use crate::metrics::Metrics;

const MIN_RETRY_DELAY: Duration = Duration::from_secs(1);
/// Also the longest delay of a retry.
const REPEAT_INTERVAL: Duration = Duration::from_secs(10);
/// A request that is cut off by the console's stop is repeated after its start. Requests and the stop both time out after 10 s.
const STOP_TIMEOUT: Duration = Duration::from_millis(9_500);
/// The texts of [`ReceiverFailing`] name it.
const MAX_FAILURE_MS: u64 = 5 * 60_000;

#[derive(Debug)]
pub(crate) struct Channel {
    pub(crate) receiver: Receiver,
    file: PathBuf,
    addresses: Addresses,
    authorizer: Arc<Authorizer>,
    metrics: Metrics,
    outbox: Mutex<Outbox>,
    /// Only for Alertmanager: the alerts of each cluster.
    repeated: Mutex<BTreeMap<String, Vec<Alert>>>,
    /// The alerts that Alertmanager has accepted, and whether they fire. Repetitions do not count as deliveries.
    accepted: Mutex<BTreeSet<(Labels, bool)>>,
    /// Asks for a delivery before the next one is due.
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

    pub(super) fn update(
        &self,
        cluster: &str,
        mut alerts: Vec<Alert>,
        stands_by: bool,
        now: Timestamp,
    ) {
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

        // It would hear of its own failure only when that is over.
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

    /// The severity of its worst undelivered alert, once it has failed for [`MAX_DELAY`].
    pub(super) fn lasting_failure(&self, now: Timestamp) -> Option<Severity> {
        let failure = self.outbox.lock().failure?;
        let failing = Duration::from_millis(failure.since.millis_until(now));
        (failing >= MAX_DELAY).then_some(failure.severity)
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

    /// `find` returns an incident of the cluster, unless it is hidden from the reader.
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
        drop(outbox);

        let format = match format {
            Format::Json => "Webhook",
            Format::Slack => "Slack",
            Format::Alertmanager => "Alertmanager",
        };
        ListedReceiver {
            host: host.clone(),
            format: format.to_owned(),
            min_severity: *min_severity,
            types: types.values().copied().collect(),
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
        }
    }

    /// A test that fails is not tried again, so it raises no problem.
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
            self.note_delivery(None, clock::now());
            self.news.notify_one();
        }

        ReceiverTest {
            is_delivered: error.is_none(),
            status: error.and_then(|error| error.status()),
        }
    }

    fn note_delivery(&self, incident: Option<(String, u64)>, at: Timestamp) {
        self.outbox.lock().delivery = Some(Delivery { at, incident });
        self.unsaved.notify_one();
    }

    pub(super) async fn run(self: Arc<Self>, client: reqwest::Client, stop: CancellationToken) {
        let post = |body: String| {
            let (receiver, client) = (&self.receiver, &client);
            async move { receiver.post(client, &body).await }
        };
        let deliver = async {
            while !stop.is_cancelled() {
                let delay = self.deliver(post, clock::now()).await;
                stop.run_until_cancelled(tokio::time::timeout(delay, self.news.notified()))
                    .await;
            }
        };
        let give_up = async {
            stop.cancelled().await;
            tokio::time::sleep(STOP_TIMEOUT).await;
        };
        let deliver = async {
            tokio::select! {
                () = deliver => {}
                () = give_up => {}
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

    /// Sends the oldest notification, or all alerts to Alertmanager. Returns when to call it again without [news](Self::news).
    pub(crate) async fn deliver<F>(&self, post: impl Fn(String) -> F, now: Timestamp) -> Duration
    where
        F: Future<Output = Result<(), SendError>>,
    {
        if self.receiver.format == Format::Alertmanager {
            self.repeat(post, now).await;
            return REPEAT_INTERVAL;
        }
        let Some(body) = self.next_body() else {
            return REPEAT_INTERVAL;
        };

        let error = post(body).await.err();
        let mut outbox = self.outbox.lock();
        let severity = outbox.worst_pending();
        self.record(&mut outbox, error.as_ref(), severity, now);
        self.metrics.alerts_delivered.inc_by(error.is_none().into());
        self.unsaved.notify_one();

        if error.is_none() {
            let incident = outbox.pending().next();
            outbox.delivery = Some(Delivery { at: now, incident });
        }
        if !error.as_ref().is_some_and(SendError::is_unconnected) {
            outbox.mark_oldest_as_sent();
        }

        // A refused notification must not block the next one. Until there is one, its retries show when the receiver is repaired.
        let is_kept = error.is_some_and(|error| error.is_temporary() || !outbox.has_several());
        if let Some(failure) = outbox.failure.filter(|_| is_kept) {
            let failing = Duration::from_millis(failure.since.millis_until(now));
            return failing.clamp(MIN_RETRY_DELAY, REPEAT_INTERVAL);
        }

        outbox.remove_oldest();
        Duration::ZERO
    }

    /// Rules may change while a notification waits, so it is redacted again for each attempt.
    fn next_body(&self) -> Option<String> {
        let policy = self.authorizer.policy();
        let reader = |cluster: &str| policy.visibility(self.receiver.role, cluster);

        let notification = self.outbox.lock().oldest(reader)?;
        Some(
            notification
                .message(&self.addresses)
                .body(self.receiver.format),
        )
    }

    /// The repetition is also the retry.
    async fn repeat<F>(&self, post: impl Fn(String) -> F, now: Timestamp)
    where
        F: Future<Output = Result<(), SendError>>,
    {
        let alerts = self.postable_alerts(now);
        let mut batches: Vec<&[PostableAlert]> = alerts.chunks(BATCH_SIZE).collect();
        // An empty list shows whether it has recovered.
        if batches.is_empty() && self.outbox.lock().failure.is_some() {
            batches.push(&[]);
        }

        let mut last_error = None;
        let mut accepted = BTreeSet::new();
        for batch in batches {
            let Err(error) = post(alertmanager::body(batch)).await else {
                accepted.extend(batch.iter().map(PostableAlert::state));
                continue;
            };

            // A refusal concerns only this batch.
            if last_error.insert(error).is_temporary() {
                break;
            }
        }

        let mut earlier = self.accepted.lock();
        let new_count = accepted.difference(&earlier).count();
        self.metrics.alerts_delivered.inc_by(new_count as u64);
        let is_new = |alert: &&PostableAlert| {
            accepted.contains(&alert.state()) && !earlier.contains(&alert.state())
        };
        if let Some(alert) = alerts.iter().find(is_new) {
            self.note_delivery(Some(alert.incident.clone()), now);
        }
        *earlier = accepted;

        let severity = alerts.iter().filter_map(|alert| alert.firing_at).max();
        self.record(&mut self.outbox.lock(), last_error.as_ref(), severity, now);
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

    /// Notes the result of an attempt. `severity` is that of the worst open alert that was due.
    fn record(
        &self,
        outbox: &mut Outbox,
        error: Option<&SendError>,
        severity: Option<Severity>,
        now: Timestamp,
    ) {
        let earlier = outbox.failure;
        outbox.failure = error.map(|error| Failure {
            since: earlier.map_or(now, |earlier| earlier.since),
            status: error.status(),
            severity: severity
                .max(earlier.map(|earlier| earlier.severity))
                .unwrap_or(Severity::Warn),
        });
        if outbox.failure != earlier {
            self.unsaved.notify_one();
        }

        let Some(error) = error else { return };
        self.metrics.alerts_failed.inc();

        let host = &self.receiver.host;
        if !error.is_temporary() && outbox.has_several() {
            tracing::error!(
                host,
                error = error_chain(error),
                "a receiver refused an alert"
            );
        } else if outbox.failure != earlier {
            tracing::warn!(
                host,
                error = error_chain(error),
                "cannot deliver an alert; trying again"
            );
        }
    }

    /// Blocks.
    pub(crate) fn save(&self) {
        let json = SCHEMA.encode(&*self.outbox.lock());
        if let Err(error) = write_atomic_unsynced(&self.file, &json) {
            let error = error_chain(&error);
            tracing::warn!(error, "cannot save the undelivered alerts");
        }
    }
}
