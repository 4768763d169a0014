//! Decides whether the mirror is live, and computes its *age*: the tree is known to have every
//! change that is older than that, if the change sends an event or concerns a known lock or queue.

use std::collections::VecDeque;
use std::time::Duration;

use tokio::time::Instant;
use zooscope_protocol::ClusterStatus;
use zooscope_protocol::fact::mirror_error::MirrorError;

use super::backlog::Backlog;
use super::messages::{Health, News};
use super::step::Step;

/// The mirror counts as stale while a known change has waited longer than this to be applied.
const MAX_LAG: Duration = Duration::from_millis(2_250);
const MAX_CHECKPOINTS: usize = 256;

type Status = (ClusterStatus, Option<MirrorError>);

#[derive(Debug)]
pub(super) struct Age {
    pub(super) health: Health,
    checkpoints: VecDeque<Checkpoint>,
    /// When the scan ended, or `None` once the changes up to the first [`Checkpoint`] are all in
    /// the tree. Until then the mirror is not live: a scan is not atomic, so it may show locks in a
    /// state that they never had.
    unconfirmed_since: Option<Instant>,
    /// When the console resumed after a pause, or `None` once the tree has all changes from before
    /// that time.
    resumed_at: Option<Instant>,
    has_new_answer: bool,
    published: Option<Status>,
}

/// The result of one round of polling all locks and queues: by `noticed_at`, all changes from
/// before `synced_at` were either in the tree or in the backlog. Once that part of the backlog has
/// been applied, the tree is confirmed up to `synced_at`.
#[derive(Debug)]
struct Checkpoint {
    synced_at: Instant,
    noticed_at: Instant,
}

impl Age {
    pub(super) fn new(synced_at: Instant) -> Self {
        Self {
            health: Health::Synced(synced_at),
            checkpoints: VecDeque::new(),
            unconfirmed_since: None,
            resumed_at: None,
            has_new_answer: false,
            published: None,
        }
    }

    pub(super) fn start(&mut self, scan_end: Instant) {
        self.unconfirmed_since = Some(scan_end);
    }

    pub(super) fn resume(&mut self, now: Instant) {
        self.resumed_at = Some(now);
        self.published = None;
    }

    pub(super) fn note_answer(&mut self) {
        self.has_new_answer = matches!(self.health, Health::Synced(_));
    }

    pub(super) fn add_checkpoint(&mut self, synced_at: Instant, noticed_at: Instant) {
        self.checkpoints.truncate(MAX_CHECKPOINTS);
        self.checkpoints.push_back(Checkpoint {
            synced_at,
            noticed_at,
        });
    }

    /// Publishes up to which time the tree is confirmed, how far it is behind the server's last
    /// answer, and the mirror's status if that has changed.
    pub(super) fn advance(&mut self, backlog: &Backlog, step: &mut Step<'_>) {
        while let Some(passed) = self
            .checkpoints
            .pop_front_if(|first| backlog.is_in_tree(first.noticed_at))
        {
            self.unconfirmed_since = None;
            self.resumed_at = self.resumed_at.filter(|at| passed.synced_at < *at);
            step.publish(News::Confirmed(passed.synced_at));
        }

        let oldest = backlog.oldest();
        if std::mem::take(&mut self.has_new_answer) {
            let lag = oldest.map_or(Duration::ZERO, |oldest| step.now - oldest);
            step.publish(News::Answered { lag });
        }

        let status = self.status(oldest, step);
        if let Some((status, error)) =
            status.filter(|status| self.published.as_ref() != Some(status))
        {
            self.published = Some((status, error.clone()));
            step.publish(News::Status(status, error));
        }
    }

    /// Returns the status that the mirror should have now. Returns `None` to keep the current
    /// status while the mirror is still catching up after a scan or a pause.
    fn status(&self, oldest: Option<Instant>, step: &mut Step<'_>) -> Option<Status> {
        let waiting_since = self.unconfirmed_since.or(oldest);
        let is_behind = waiting_since.is_some_and(|since| step.is_due(since + MAX_LAG));

        let cause = match self.health {
            Health::Unresponsive => MirrorError::Unresponsive,
            Health::Throttling => MirrorError::Throttled,
            Health::Synced(_) if is_behind && step.moment.is_throttled => MirrorError::Throttled,
            Health::Synced(_) if is_behind => MirrorError::FallingBehind,
            Health::Synced(_) if self.unconfirmed_since.or(self.resumed_at).is_some() => {
                return None;
            }
            Health::Synced(_) if step.moment.is_read_only => {
                return Some((ClusterStatus::ReadOnly, None));
            }
            Health::Synced(_) => return Some((ClusterStatus::Live, None)),
        };
        Some((ClusterStatus::Stale, Some(cause)))
    }
}
