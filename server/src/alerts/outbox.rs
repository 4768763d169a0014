//! The outbox of one receiver: the alerts that the receiver considers open, and the notifications
//! that wait for delivery. A notification is queued whenever the current alerts differ from what
//! the receiver was told. It is an opening, an escalation to a higher severity, or an ending.
//!
//! In a group of consoles, one console is the sender. The others are standbys, which track the
//! alerts so that they can take over.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use zooscope_cluster::{Alert, upgrade_findings};
use zooscope_host::schema::DocumentSchema;
use zooscope_host::secret::sha256;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::problem::ProblemKey;
use zooscope_protocol::{Severity, Timestamp};

use super::answer::SendError;
use super::message::{Event, Notification};
use super::queue::Queue;
use super::{Receiver, is_sent_by_each};

/// The pattern for the names of the outbox files. Each receiver has its own file.
pub(crate) const FILES: &str = "alerts-*.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema {
    steps: &[
        add_raised_at,
        add_optional_fields,
        add_optional_fields,
        add_open_alerts,
        merge_types,
        add_optional_fields,
        add_optional_fields,
        add_attempts,
    ],
};
/// The queue length at which further openings and escalations wait for room. The ending of a queued
/// opening is always queued, so the number of endings is bounded too.
const QUEUE_LENGTH: usize = 1_000;
/// How long a standby console remembers that an alert has ended. If it takes over within this time,
/// it sends the ending, because the previous sender may have failed before doing so.
const TAKEOVER_MS: u64 = 120_000;
/// For how long after delivering an ending a standby announces the return of that problem itself.
/// The standby may have been late or blind, so that its ending has closed the sender's alert.
const REOPEN_MS: u64 = 10 * 60_000;
const MAX_DROPPED: usize = 100;

#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct Outbox {
    pending: Queue,
    /// The alerts that the receiver will consider open once it has got all pending notifications,
    /// by cluster and alert ID.
    ///
    /// The value is the severity that was sent, or `None` in files of version 4, which did not save
    /// it. `Severity::Info` means that this console has not sent the opening yet.
    open: BTreeMap<String, BTreeMap<u64, Option<Severity>>>,
    pub(super) failure: Option<Failure>,
    /// The last successful delivery.
    pub(super) delivery: Option<Delivery>,
    /// The latest notifications that were given up, the newest first.
    #[serde(default)]
    pub(super) dropped: VecDeque<Dropped>,
    /// The delivery times of the endings of the last [`REOPEN_MS`], by cluster and problem.
    #[serde(skip)]
    endings: BTreeMap<(String, String), Timestamp>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Dropped {
    pub(super) at: Timestamp,
    /// The cluster and the number of the incident.
    pub(super) incident: (String, u64),
    /// The HTTP status of the refusal, or `None` if the queue had no room.
    pub(super) status: Option<u16>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Delivery {
    pub(super) at: Timestamp,
    /// The cluster and the number of the delivered incident, or `None` for a test message.
    pub(super) incident: Option<(String, u64)>,
}

/// A run of failed delivery attempts, with no success since the first of them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failure {
    pub(super) since: Timestamp,
    /// The HTTP status of the last attempt, if the receiver answered.
    pub(super) status: Option<u16>,
    /// The severity of the worst alert that was not delivered.
    pub(super) severity: Severity,
}

impl Outbox {
    /// Compares the alerts of a cluster with what the receiver was told, and queues a notification
    /// for each difference. Returns whether the queue has changed.
    ///
    /// Each alert is taken out of the earlier open alerts, and is put back if it stays open for the
    /// receiver. The ones that are left over have vanished without an ending, and are ended last.
    ///
    /// A console that `stands_by` opens only the alerts that [each console sends](is_sent_by_each),
    /// and those of a problem that it has just ended. It still ends every alert that it has opened.
    ///
    /// An ending is held while its problem is open again, because a receiver that matches messages
    /// by their problem would close the new alert.
    pub(super) fn update(
        &mut self,
        cluster: &str,
        alerts: &[Alert],
        receiver: &Receiver,
        reader: &dyn Reader,
        stands_by: bool,
        now: Timestamp,
    ) -> bool {
        let earlier_count = self.pending.len();
        let mut has_changed = false;
        let mut earlier = self.open.remove(cluster).unwrap_or_default();
        let mut open = BTreeMap::new();
        let mut open_problems = BTreeSet::new();
        let ended_problems = self.ended_problems(cluster, now);

        for alert in alerts {
            let notification = || Notification::new(cluster, alert, reader, now);

            // `known` is the severity that the receiver was told: `None` if the alert is new, and
            // `Info` if its opening was not sent.
            let mut known = earlier
                .remove(&alert.record.id)
                .map(|sent| sent.unwrap_or_else(|| first_severity(alert, receiver)));

            let is_left_to_sender = stands_by && !is_sent_by_each(alert);
            let has_room = self.pending.len() < QUEUE_LENGTH;

            // An ended alert is reported only if it is known. A standby that has not opened it
            // holds the ending back, in case it takes over.
            if let Some(at) = alert.ended_at() {
                match known {
                    None => {}
                    Some(Severity::Info) if is_left_to_sender => {
                        let is_recent = at.millis_until(now) < TAKEOVER_MS;
                        open.extend(is_recent.then_some((alert.record.id, known)));
                    }
                    Some(Severity::Info) if !has_room => {
                        self.note_dropped(&notification(), None, now);
                        has_changed = true;
                    }
                    Some(_) => self.pending.push(notification()),
                }
                continue;
            }

            // An open alert is reported when its severity rises above the known one.
            let problem = alert
                .identity(reader)
                .map(|(first, _)| ProblemKey::of(first).0);
            let has_returned = problem
                .as_ref()
                .is_some_and(|key| ended_problems.contains(key));
            let may_page = alert.may_page && (!is_left_to_sender || has_returned);
            let severity = receiver.severity_of(alert, reader);
            if severity > known && may_page && has_room {
                if known > Some(Severity::Info) {
                    self.pending.push_escalation(notification());
                } else {
                    self.pending.push(notification().with_event(Event::Opened));
                }
                known = severity;
                has_changed = true;
            } else if !receiver.is_subject_of(alert) {
                // This console cannot page for the alert now, for example because the alert is
                // muted, the queue is full or the console is a standby. But the receiver may know
                // the alert from another console, or from before its settings changed. Recording
                // the alert as `Info` makes sure that the receiver at least gets the ending.
                known = known.or(severity.and(Some(Severity::Info)));
            }
            if known.is_some() {
                open.insert(alert.record.id, known);
                open_problems.extend(problem);
            }
        }

        // The remaining alerts have no record any more. End them, except for those that a standby
        // has never opened.
        earlier.retain(|_, severity| !stands_by || *severity != Some(Severity::Info));
        for (id, severity) in earlier {
            let severity = severity.unwrap_or(Severity::Warn);
            self.pending
                .push(Notification::of_lost_alert(cluster, id, severity, now));
        }
        if !open.is_empty() {
            self.open.insert(cluster.to_owned(), open);
        }

        has_changed |= self.pending.hold_endings(cluster, &open_problems);
        has_changed || self.pending.len() > earlier_count
    }

    /// Returns the problems of a cluster whose ending is queued, or was delivered lately.
    fn ended_problems(&mut self, cluster: &str, now: Timestamp) -> BTreeSet<String> {
        self.endings
            .retain(|_, at| at.millis_until(now) < REOPEN_MS);
        let delivered = self.endings.keys().filter(|(own, _)| own == cluster);

        let mut problems = self.pending.ended_problems(cluster);
        problems.extend(delivered.map(|(_, problem)| problem.clone()));
        problems
    }

    /// Returns the next notification to send, redacted by the reader for its cluster.
    ///
    /// An opening or escalation is skipped if it is hidden by now, or if its resolution is already
    /// queued.
    pub(super) fn next<R: Reader>(
        &mut self,
        reader: impl Fn(&str) -> R,
        now: Timestamp,
    ) -> Option<Notification> {
        let redact = |notification: &Notification| {
            notification
                .clone()
                .redacted(&reader(&notification.cluster))
        };

        for entry in self.pending.remove_resolved() {
            let skipped = redact(&entry.notification);
            if entry.refusal.is_some() {
                self.note_dropped(&skipped, entry.refusal, now);
            }
            if skipped.finding.is_none() {
                self.forget(&skipped, entry.has_failed);
            }
        }

        loop {
            let entry = self.pending.next()?;
            let next = redact(&entry.notification);
            if next.until.is_some() || next.finding.is_some() {
                return Some(next);
            }
            self.forget(&next, entry.has_failed);
        }
    }

    /// Removes a hidden opening or escalation. If it is an opening that cannot have arrived, all
    /// traces of its alert go too, so that the receiver does not learn of it from its ending.
    fn forget(&mut self, hidden: &Notification, may_have_arrived: bool) {
        if hidden.event != Event::Opened || may_have_arrived {
            self.pending.remove(hidden);
            return;
        }

        self.pending.remove_alert(hidden);
        if let Some(open) = self.open.get_mut(&hidden.cluster) {
            open.remove(&hidden.incident);
        }
    }

    /// Notes that the receiver has accepted a notification, or a test if `sent` is `None`.
    pub(super) fn note_success(&mut self, sent: Option<&Notification>, now: Timestamp) {
        if let Some(sent) = sent {
            self.pending.remove(sent);
            if let Some(problem) = sent.ended_problem() {
                self.endings.insert((sent.cluster.clone(), problem), now);
            }
        }

        self.pending.note_success();
        self.delivery = Some(Delivery {
            at: now,
            incident: sent.map(Notification::alert),
        });
    }

    /// Notes a failed attempt, and returns whether the notification was given up.
    pub(super) fn note_failure(
        &mut self,
        sent: &Notification,
        error: &SendError,
        now: Timestamp,
    ) -> bool {
        let is_dropped = self.pending.note_failure(sent, error);
        if is_dropped {
            self.note_dropped(sent, error.status(), now);
        }
        is_dropped
    }

    fn note_dropped(&mut self, notification: &Notification, status: Option<u16>, at: Timestamp) {
        self.dropped.push_front(Dropped {
            at,
            incident: notification.alert(),
            status,
        });
        self.dropped.truncate(MAX_DROPPED);
    }

    /// Returns the cluster and the incident number of each notification that is due.
    pub(super) fn pending(&self) -> impl Iterator<Item = (String, u64)> {
        self.pending.due().map(Notification::alert)
    }

    /// Returns the highest severity among the pending openings and escalations.
    pub(super) fn worst_pending(&self) -> Option<Severity> {
        let pages = self.pending.due().filter(|pending| pending.until.is_none());
        pages.map(|page| page.severity).max()
    }
}

/// Estimates the severity with which an alert was opened for a receiver. Version 4 of the file did
/// not save it.
fn first_severity(alert: &Alert, receiver: &Receiver) -> Severity {
    let first = alert.record.findings.first();
    receiver
        .min_severity
        .max(first.map_or(Severity::Warn, |first| first.severity))
}

/// Version 1 does not say when an alert was raised. The start of its incident is the closest time
/// that it has.
fn add_raised_at(mut state: Value) -> Value {
    let pending = state.get_mut("pending").and_then(Value::as_array_mut);
    let alerts = pending.into_iter().flatten();
    for alert in alerts.filter_map(Value::as_object_mut) {
        let since = alert.get("since").cloned().unwrap_or_default();
        alert.insert("raised_at".to_owned(), since);
    }
    state
}

/// Changes nothing, because these upgrades only add optional fields: version 2 has no `holder`,
/// version 3 has no `continued_by`, `ended_after` and `severity_reason`, and version 6 has no
/// `delivery`.
fn add_optional_fields(state: Value) -> Value {
    state
}

/// Version 4 lists only the openings that were sent, in `unresolved`, and its notifications have no
/// `event`.
fn add_open_alerts(mut state: Value) -> Value {
    let mut pending = state
        .get_mut("pending")
        .and_then(Value::as_array_mut)
        .map(std::mem::take)
        .unwrap_or_default();
    let mut unresolved: Vec<(String, u64)> =
        Deserialize::deserialize(&state["unresolved"]).unwrap_or_default();

    for notification in &mut pending {
        let (Some(cluster), Some(id)) = (
            notification["cluster"].as_str(),
            notification["incident"].as_u64(),
        ) else {
            continue;
        };
        let alert = (cluster.to_owned(), id);
        unresolved.retain(|other| *other != alert);

        let event = if notification["until"].is_null() {
            unresolved.push(alert);
            Event::Opened
        } else if notification["is_unwatched"] == true {
            Event::Unwatched
        } else {
            Event::Resolved
        };
        notification["event"] = json!(event);
    }

    let mut open = json!({});
    for (cluster, id) in unresolved {
        open[cluster][id.to_string()] = Value::Null;
    }
    json!({"pending": pending, "open": open})
}

/// Version 5 has types of findings that no longer exist.
fn merge_types(mut state: Value) -> Value {
    upgrade_findings(&mut state);
    state
}

/// Version 8 notes a failed attempt only for its oldest notification.
fn add_attempts(mut state: Value) -> Value {
    let has_failed = state["may_have_sent_oldest"] == true;
    if let Some(Value::Object(oldest)) = state.pointer_mut("/pending/0") {
        oldest.insert("has_failed".to_owned(), has_failed.into());
    }
    state
}

/// Returns the name of a receiver's outbox file. The name depends on the receiver's settings, so
/// that saved alerts cannot reach another receiver after a change of the configuration.
pub(super) fn file_name(receiver: &Receiver) -> String {
    let Receiver {
        url,
        format,
        types,
        min_severity,
        path,
        role,
        ..
    } = receiver;

    let path = path.as_ref().map(ToString::to_string);
    // The types are sorted by name, so that the order of the enum cannot rename the file.
    let types: BTreeSet<String> = types.iter().map(ToString::to_string).collect();
    let identity = json!([url.expose(), format, types, min_severity, path, role]);
    let hash = sha256(identity.to_string().as_bytes());
    FILES.replace('*', &hex::encode(&hash[..8]))
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use zooscope_protocol::FindingCode;
    use zooscope_protocol::access::redact::Unrestricted;

    use super::super::tests::{alert, incident, receiver};
    use super::*;

    fn events(outbox: &mut Outbox, alerts: &[Alert]) -> Vec<Event> {
        outbox.update(
            "prod",
            alerts,
            &receiver(),
            &Unrestricted,
            false,
            Timestamp(0),
        );
        let sent = std::mem::take(&mut outbox.pending);
        sent.due().map(|sent| sent.event).collect()
    }

    /// With another name, a console would not find its saved alerts after an upgrade.
    #[test]
    fn file_name_of_a_receiver_is_stable() {
        use FindingCode::{Deadlock, HeldLong, WaitingLong};
        let with_types = Receiver {
            types: [WaitingLong, Deadlock, HeldLong].into(),
            ..receiver()
        };

        assert_eq!(file_name(&receiver()), "alerts-0bcbc2d1df24b9ca.json");
        assert_eq!(file_name(&with_types), "alerts-5e51cd4689654321.json");
    }

    #[test]
    fn upgrade_sends_only_what_the_receiver_has_missed() {
        let mut escalated = alert(&incident(Severity::Warn, true));
        Arc::make_mut(&mut escalated.record).severity = Severity::Critical;

        for (alerts, expected) in [
            (vec![alert(&incident(Severity::Warn, true))], vec![]),
            (vec![alert(&incident(Severity::Critical, true))], vec![]),
            (vec![escalated], vec![Event::Escalated]),
            (
                vec![alert(&incident(Severity::Warn, false))],
                vec![Event::Resolved],
            ),
            (vec![], vec![Event::Unwatched]),
        ] {
            let old = json!({"pending": [], "unresolved": [["prod", 7]]});
            let mut outbox = serde_json::from_value(add_open_alerts(old)).unwrap();

            assert_eq!(events(&mut outbox, &alerts), expected);
            assert_eq!(events(&mut outbox, &alerts), []);
        }
    }

    #[test]
    fn opening_waits_for_room() {
        let alerts = (0..=QUEUE_LENGTH as u64).map(|id| {
            let mut incident = incident(Severity::Warn, true);
            incident.id = id;
            alert(&incident)
        });
        let alerts: Vec<Alert> = alerts.collect();

        let mut outbox = Outbox::default();
        assert_eq!(events(&mut outbox, &alerts).len(), QUEUE_LENGTH);
        assert_eq!(events(&mut outbox, &alerts), [Event::Opened]);
    }

    #[test]
    fn alert_that_ends_without_room_is_listed_as_dropped() {
        let last = QUEUE_LENGTH as u64;
        let mut outbox = Outbox::default();

        for is_last_open in [true, false] {
            let alerts = (0..=last).map(|id| {
                let mut incident = incident(Severity::Warn, id < last || is_last_open);
                incident.id = id;
                alert(&incident)
            });
            let (alerts, now) = (Vec::from_iter(alerts), Timestamp(0));
            outbox.update("prod", &alerts, &receiver(), &Unrestricted, false, now);
        }

        let dropped = outbox.dropped.iter().map(|it| (it.incident.1, it.status));
        assert_eq!(Vec::from_iter(dropped), [(last, None)]);
        assert_eq!(outbox.pending.len(), QUEUE_LENGTH);
    }

    #[test]
    fn upgrade_keeps_the_failed_attempt_of_the_oldest() {
        let alert = alert(&incident(Severity::Warn, true));
        let opening = Notification::new("prod", &alert, &Unrestricted, Timestamp(0));
        let old = json!({"pending": [opening], "open": {}, "may_have_sent_oldest": true});

        let outbox: Outbox = serde_json::from_value(add_attempts(old)).unwrap();
        let entry = outbox.pending.next().unwrap();
        assert_eq!((&entry.notification, entry.has_failed), (&opening, true));
    }

    #[test]
    fn changed_receiver_gets_the_ending_of_an_earlier_alert() {
        for (is_open, expected) in [(true, Event::Opened), (false, Event::Resolved)] {
            let restored = Alert {
                may_page: false,
                ..alert(&incident(Severity::Warn, true))
            };
            let mut outbox = Outbox::default();

            assert_eq!(events(&mut outbox, &[restored]), []);
            assert_eq!(
                events(&mut outbox, &[alert(&incident(Severity::Warn, is_open))]),
                [expected]
            );
        }
    }

    /// Each step is a tuple of the time in seconds, whether the console stands by, and whether the
    /// alert is open. The alert ends at second 5.
    #[test]
    fn standby_sends_only_what_the_sender_may_have_missed() {
        use Event::{Opened, Resolved};
        let sent = |steps: &[(i64, bool, bool)]| {
            let mut outbox = Outbox::default();
            for (second, stands_by, is_open) in steps {
                let alerts = [alert(&incident(Severity::Warn, *is_open))];
                let now = Timestamp(second * 1_000);
                outbox.update("prod", &alerts, &receiver(), &Unrestricted, *stands_by, now);
            }
            Vec::from_iter(outbox.pending.due().map(|sent| sent.event))
        };

        let unchanged = [(1, true, true), (5, true, false), (200, true, false)];
        assert_eq!(sent(&unchanged), []);
        assert_eq!(sent(&[&unchanged[..], &[(201, false, false)]].concat()), []);

        let takeover = [(1, true, true), (2, false, true), (5, false, false)];
        assert_eq!(sent(&takeover), [Opened, Resolved]);

        let ending_in_takeover = [
            (1, true, true),
            (5, true, false),
            (50, false, false),
            (51, true, false),
            (52, false, false),
        ];
        assert_eq!(sent(&ending_in_takeover), [Resolved]);

        let handover = [(1, false, true), (2, true, true), (5, true, false)];
        assert_eq!(sent(&handover), [Opened, Resolved]);
    }
}
