//! The notifications that wait for one receiver: which one is sent next, and when one is given up.
//!
//! The notifications of one alert keep their order. Those of different alerts take turns after a
//! failure, so that a message which the receiver never accepts blocks no other alert.

use std::collections::{BTreeSet, VecDeque};

use serde::{Deserialize, Serialize};

use super::answer::SendError;
use super::message::{Event, Notification};

/// How often a notification may fail with a status such as 403 or 500 although the receiver has
/// accepted another one since the last attempt. The number is high, because a load balancer with
/// one broken backend looks the same for a while.
const MAX_STRIKES: u8 = 10;

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub(super) struct Queue(VecDeque<Entry>);

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    #[serde(flatten)]
    pub(super) notification: Notification,
    /// Whether an attempt has failed after it made a connection. Such an attempt may still have
    /// delivered the notification.
    #[serde(default)]
    pub(super) has_failed: bool,
    /// Whether this is an ending that waits, because its problem is open again.
    #[serde(default)]
    is_held: bool,
    /// The status of the last attempt, if that was a [refusal](SendError::is_refusal).
    #[serde(skip)]
    pub(super) refusal: Option<u16>,
    /// Whether the receiver has accepted another message since the last attempt.
    #[serde(skip)]
    is_overtaken: bool,
    #[serde(skip)]
    strikes: u8,
}

impl Queue {
    pub(super) fn len(&self) -> usize {
        self.0.len()
    }

    pub(super) fn push(&mut self, notification: Notification) {
        self.0.push_back(Entry {
            notification,
            has_failed: false,
            is_held: false,
            refusal: None,
            is_overtaken: false,
            strikes: 0,
        });
    }

    /// Queues an escalation. If the receiver has refused the alert's opening, the escalation
    /// replaces that opening, instead of waiting behind it.
    pub(super) fn push_escalation(&mut self, notification: Notification) {
        let refused = self.remove_where(|entry| {
            entry.refusal.is_some() && entry.notification.alert() == notification.alert()
        });
        let event = if refused.is_empty() {
            Event::Escalated
        } else {
            Event::Opened
        };
        self.push(notification.with_event(event));
    }

    /// Returns the notifications that are not held.
    pub(super) fn due(&self) -> impl Iterator<Item = &Notification> {
        let due = self.0.iter().filter(|entry| !entry.is_held);
        due.map(|entry| &entry.notification)
    }

    /// Returns the keys of the problems of a cluster that have an ending in the queue.
    pub(super) fn ended_problems(&self, cluster: &str) -> BTreeSet<String> {
        let all = self.0.iter().map(|entry| &entry.notification);
        all.filter(|notification| notification.cluster == cluster)
            .filter_map(Notification::ended_problem)
            .collect()
    }

    /// Holds the endings of a cluster whose problem is in `open`, and releases its other endings.
    /// Returns whether that has changed anything.
    pub(super) fn hold_endings(&mut self, cluster: &str, open: &BTreeSet<String>) -> bool {
        let mut has_changed = false;
        for entry in &mut self.0 {
            if entry.notification.cluster == cluster {
                let problem = entry.notification.ended_problem();
                let is_held = problem.is_some_and(|problem| open.contains(&problem));
                has_changed |= std::mem::replace(&mut entry.is_held, is_held) != is_held;
            }
        }
        has_changed
    }

    /// Returns the entry to send next. One that has not failed yet goes first.
    pub(super) fn next(&self) -> Option<&Entry> {
        let mut alerts = BTreeSet::new();
        self.0
            .iter()
            .filter(|entry| alerts.insert(entry.notification.alert()) && !entry.is_held)
            .min_by_key(|entry| entry.has_failed)
    }

    /// Removes the openings and escalations whose resolution is already queued, because they would
    /// page too late. Returns the removed entries.
    pub(super) fn remove_resolved(&mut self) -> VecDeque<Entry> {
        let all = self.0.iter().map(|entry| &entry.notification);
        let resolved: BTreeSet<(String, u64)> = all
            .filter(|later| {
                matches!(
                    later.event,
                    Event::Resolved | Event::EndedBySetting | Event::Dismissed
                )
            })
            .map(Notification::alert)
            .collect();

        self.remove_where(|Entry { notification, .. }| {
            notification.until.is_none() && resolved.contains(&notification.alert())
        })
    }

    pub(super) fn remove(&mut self, notification: &Notification) {
        self.remove_where(|entry| entry.notification.is_same(notification));
    }

    /// Removes all notifications of the same alert, and returns them.
    pub(super) fn remove_alert(&mut self, notification: &Notification) -> VecDeque<Entry> {
        let alert = notification.alert();
        self.remove_where(|entry| entry.notification.alert() == alert)
    }

    /// Notes that the receiver has accepted a message.
    pub(super) fn note_success(&mut self) {
        for entry in &mut self.0 {
            entry.is_overtaken = entry.has_failed;
        }
    }

    /// Notes a failed attempt, and returns whether the notification was given up.
    ///
    /// A status alone cannot tell a bad message from a broken receiver. So a failure counts against
    /// a notification only if the receiver has accepted another message since the last attempt.
    pub(super) fn note_failure(&mut self, sent: &Notification, error: &SendError) -> bool {
        let mut entries = self.0.iter_mut();
        let entry = entries.find(|entry| entry.notification.is_same(sent));
        let Some(entry) = entry.filter(|_| !error.is_unconnected()) else {
            return false;
        };

        entry.has_failed = true;
        entry.refusal = error.status().filter(|_| error.is_refusal());
        if std::mem::take(&mut entry.is_overtaken) && !error.is_unavailable() {
            entry.strikes += 1;
            if error.is_refusal() || entry.strikes == MAX_STRIKES {
                self.remove(sent);
                return true;
            }
        }

        let alert = self.remove_alert(sent);
        self.0.extend(alert);
        false
    }

    fn remove_where(&mut self, is_removed: impl Fn(&Entry) -> bool) -> VecDeque<Entry> {
        let (removed, kept) = self.0.drain(..).partition(is_removed);
        self.0 = kept;
        removed
    }
}
