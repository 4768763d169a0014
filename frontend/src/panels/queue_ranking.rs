//! The ranking of queues that their list and the Overview share. It joins the profile from the
//! recording with the present state of each queue.

use leptos::prelude::*;
use zooscope_protocol::history::backlog::RankedQueue;
use zooscope_protocol::stream::view::{Overview, QueueList};
use zooscope_protocol::{Queue, QueueState, View, ZnodePath};

use crate::lists::{Ranking, queue_weights};
use crate::panels::profile::Profile;
use crate::state::{ViewHandle, use_view, views};
use crate::text;

/// All methods except [`Self::follow`] read signals.
#[derive(Clone, Copy)]
pub(crate) struct QueueRanking {
    pub(crate) profile: Profile,
    pub(crate) ranking: Memo<Ranking>,
    /// The paths of `ranking`.
    pub(crate) ranked: Memo<Vec<ZnodePath>>,
    /// The queues that are behind at the end of the profile's period, sorted by path.
    pub(crate) behind: Memo<Vec<ZnodePath>>,
    /// The highest mean wait of the profile.
    pub(crate) longest_ms: Memo<u64>,
    /// The queues whose live state is falling behind.
    falling: Memo<Vec<ZnodePath>>,
}

impl QueueRanking {
    /// `is_read` says that the user is reading the rows, which then keep their order.
    pub(crate) fn follow(
        profile: Profile,
        overview: Memo<Overview>,
        is_read: Signal<bool>,
    ) -> Self {
        let weights = move || profile.with_queues(|it| Some(queue_weights(&it.queues)));
        let ranking = profile.ranking_by(Box::new(weights), is_read);

        // The live state takes minutes longer to change, but it also covers the queues that are
        // beyond the end of the ranking.
        let falling = Memo::new(move |_| {
            let overview = overview.read();
            let queues = overview.top_queues.iter();
            let falling = queues.filter(|queue| queue.state == Some(QueueState::FallingBehind));
            Vec::from_iter(falling.map(|queue| queue.path.clone()))
        });
        let behind = Memo::new(move |_| {
            let explained = profile.with_queues(|it| {
                let behind = it.queues.iter().filter(|queue| queue.is_behind);
                Some(Vec::from_iter(behind.map(|queue| queue.path.clone())))
            });
            let is_live = explained.is_none() || profile.is_current();

            let mut paths = explained.unwrap_or_default();
            paths.extend(falling.get().into_iter().filter(|_| is_live));
            paths.sort_unstable();
            paths.dedup();
            paths
        });

        Self {
            profile,
            ranking,
            ranked: Memo::new(move |_| {
                let ranking = ranking.read();
                let names = ranking.names.iter();
                Vec::from_iter(names.filter_map(|name| ZnodePath::parse(name).ok()))
            }),
            behind,
            longest_ms: Memo::new(move |_| {
                let longest = profile.with_queues(|it| it.queues.first()?.behind_ms);
                longest.unwrap_or_default()
            }),
            falling,
        }
    }

    pub(crate) fn row(self, path: &ZnodePath) -> Option<RankedQueue> {
        (self.profile).with_queues(|it| it.queues.iter().find(|row| row.path == *path).cloned())
    }

    /// Says how many queues are behind, if any is. `limit` is the most queues that the profile may
    /// have.
    pub(crate) fn behind_phrase(self, limit: u32) -> Option<String> {
        let count = Some(self.behind.with(Vec::len)).filter(|count| *count > 0)?;
        let is_complete = self
            .profile
            .with_queues(|it| Some(it.other_queues == 0 || it.queues.len() < limit as usize));
        let is_current = is_complete.is_none() || self.profile.is_current();
        Some(text::queues_behind(
            count,
            is_complete != Some(true),
            is_current,
        ))
    }

    /// Whether a queue is known to be behind at the moment that the page shows.
    pub(crate) fn has_backlog_now(self) -> bool {
        !self.falling.read().is_empty()
            || self.profile.is_current() && !self.behind.read().is_empty()
    }
}

/// Subscribes to the present state of ranked queues that the page's other subscriptions lack.
pub(crate) fn follow_chosen(
    paths: impl Fn() -> Vec<ZnodePath> + Send + Sync + 'static,
) -> ViewHandle<QueueList> {
    use_view(move || {
        let mut paths = paths();
        paths.truncate(View::MAX_CHOSEN);

        // The paths are sorted, so that a new order of the same queues needs no new subscription.
        paths.sort_unstable();
        (!paths.is_empty()).then_some(views::ChosenQueues { paths })
    })
}

pub(crate) fn find_queue(queues: &[Queue], path: &ZnodePath) -> Option<Queue> {
    queues.iter().find(|queue| queue.path == *path).cloned()
}
