//! Holds the state of one step of the tracker: the time and the tree that all its parts see, and
//! the outputs and the next deadline that they produce.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_model::Tree;

use super::messages::{Lane, Moment, News, Output, Request, Setup};
use crate::zookeeper::Progress;

const MAX_SLEEP: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Step<'a> {
    pub(super) now: Instant,
    pub(super) moment: Moment,
    pub(super) setup: &'a Setup,
    pub(super) connection: &'a mut Connection,
    /// The tree of the newest revision, plus the changes made in this step.
    pub(super) tree: Tree,
    pub(super) outputs: Vec<Output>,
    pub(super) deadline: Instant,
}

#[derive(Debug)]
pub(super) struct Connection {
    /// The server's progress according to its last reply.
    pub(super) progress: Progress,
    /// The time of the last successful `sync`. The server has all transactions that were confirmed
    /// before it.
    pub(super) synced_at: Instant,
    lanes: BTreeMap<Lane, LastRequest>,
}

#[derive(Debug, Clone, Copy)]
struct LastRequest {
    sent_at: Instant,
    is_answered: bool,
    /// The shortest time from this request to the next one of its lane.
    spacing: Duration,
}

impl Connection {
    pub(super) fn new(progress: Progress, synced_at: Instant) -> Self {
        Self {
            progress,
            synced_at,
            lanes: BTreeMap::new(),
        }
    }

    pub(super) fn record_sync(&mut self, at: Instant, progress: Progress) {
        self.synced_at = at;
        self.progress = progress;
    }

    pub(super) fn finish(&mut self, lane: Lane, progress: Progress) {
        self.progress = progress;
        self.lanes
            .entry(lane)
            .and_modify(|last| last.is_answered = true);
    }

    pub(super) fn is_waiting(&self, lane: Lane) -> bool {
        self.lanes.get(&lane).is_some_and(|last| !last.is_answered)
    }

    /// Delays the lane's next request until at least `spacing` after its last request was sent.
    pub(super) fn space(&mut self, lane: Lane, spacing: Duration) {
        self.lanes
            .entry(lane)
            .and_modify(|last| last.spacing = last.spacing.max(spacing));
    }

    pub(super) fn close(&mut self, lane: Lane) {
        self.lanes.remove(&lane);
    }
}

impl<'a> Step<'a> {
    pub(super) fn new(moment: Moment, setup: &'a Setup, connection: &'a mut Connection) -> Self {
        Self {
            now: moment.now,
            tree: moment.revision.tree.clone(),
            outputs: Vec::new(),
            deadline: moment.now + MAX_SLEEP,
            moment,
            setup,
            connection,
        }
    }

    /// Returns whether the time `at` has come. If not, it also schedules a step for that time.
    pub(super) fn is_due(&mut self, at: Instant) -> bool {
        if at > self.now {
            self.deadline = self.deadline.min(at);
        }
        at <= self.now
    }

    /// Like [`Self::is_due`], but for a recurring timer: when `next` is due, it is moved forward by
    /// `interval`.
    pub(super) fn repeats(&mut self, next: &mut Instant, interval: Duration) -> bool {
        let is_due = self.is_due(*next);
        if is_due {
            let on_time = *next + interval;
            *next = if on_time > self.now {
                on_time
            } else {
                self.now + interval
            };
            self.is_due(*next);
        }
        is_due
    }

    /// Returns whether the lane's last request has been answered, and the pause after it is over.
    /// If only the pause remains, a step is scheduled for its end.
    pub(super) fn may_send(&mut self, lane: Lane) -> bool {
        let last = self.connection.lanes.get(&lane).copied();
        last.is_none_or(|last| last.is_answered && self.is_due(last.sent_at + last.spacing))
    }

    pub(super) fn send(&mut self, lane: Lane, request: Request) {
        let last = LastRequest {
            sent_at: self.now,
            is_answered: false,
            spacing: Duration::ZERO,
        };
        self.connection.lanes.insert(lane, last);
        self.outputs.push(Output::Send(lane, request));
    }

    pub(super) fn publish(&mut self, news: News) {
        self.outputs.push(Output::Publish(news));
    }

    /// Publishes the tree if it has changed. The tree goes to the front of the outputs, because the
    /// other outputs may refer to it.
    pub(super) fn publish_tree(&mut self, has_private_znodes: bool) {
        let newest = &self.moment.revision;
        if !self.tree.is_same(&newest.tree) || has_private_znodes != newest.info.has_private_znodes
        {
            let tree = self.tree.clone();
            self.outputs.insert(
                0,
                Output::Publish(News::Tree {
                    tree,
                    has_private_znodes,
                }),
            );
        }
    }
}
