//! The data for a queue's timeline: the queue from the stream, sampled once a second, and its
//! recorded past.

use leptos::prelude::*;
use zooscope_protocol::api::request::{ItemWaitsRequest, QueueHistoryRequest};
use zooscope_protocol::history::item_history::ItemWaits;
use zooscope_protocol::history::problem::ProblemRow;
use zooscope_protocol::history::queue::QueueHistory;
use zooscope_protocol::stream::view::QueueDetail;
use zooscope_protocol::tree::queue::Claim;
use zooscope_protocol::{FindingCode, Queue, Timestamp, ZnodePath};

use crate::api;
use crate::components::worst_level;
use crate::format::Level;
use crate::panels::lanes::{Recording, load_range, sample};
use crate::router::{Page, Router};
use crate::state::{Fetch, OpenProblems, Stream, ViewHandle, use_view, views};
use crate::timeline::{TimeRange, range_after_action, range_since};

/// The rate, in items per second, from which a queue counts as busy. Each sample then replaces all
/// visible rows, which is expensive and too fast to read.
const BUSY_RATE: f64 = 20.0;
const MANY_DOTS: usize = 1_000;

/// One queue at the moment that the page shows. It changes at most once a second, however busy the
/// queue is.
#[derive(Clone, Copy)]
pub(crate) struct SampledQueue {
    pub(crate) path: StoredValue<ZnodePath>,
    /// The subscription to the queue. Use it only for its loading state, because its content
    /// changes with every frame.
    pub(crate) view: ViewHandle<QueueDetail>,
    /// The number of items to load.
    pub(crate) limit: RwSignal<u32>,
    pub(crate) queue: Memo<Option<Queue>>,
    detail: ReadSignal<Option<QueueDetail>>,
}

impl SampledQueue {
    pub(crate) fn follow(path: ZnodePath, limit: u32) -> Self {
        let limit = RwSignal::new(limit);
        let subscribed = path.clone();
        let view = use_view(move || views::Queue {
            path: subscribed.clone(),
            start: 0,
            limit: limit.get(),
        });
        let is_busy = |detail: &QueueDetail| {
            detail
                .queue
                .as_ref()
                .is_some_and(|queue| queue.out_rate >= Some(BUSY_RATE))
        };
        let detail = sample(view, expect_context::<Stream>().clock, is_busy);

        Self {
            path: StoredValue::new(path),
            view,
            limit,
            queue: Memo::new(move |_| detail.read().as_ref()?.queue.as_deref().cloned()),
            detail,
        }
    }

    /// Reads the queue, or returns `None` until it has arrived. Reactive.
    pub(crate) fn inspect<T>(self, read: impl FnOnce(&QueueDetail) -> T) -> Option<T> {
        self.detail.read().as_ref().map(read)
    }

    pub(crate) fn select<T: Default + PartialEq + Send + Sync + 'static>(
        self,
        part: impl Fn(&QueueDetail) -> T + Send + Sync + 'static,
    ) -> Memo<T> {
        Memo::new(move |_| self.inspect(&part).unwrap_or_default())
    }

    /// Whether the queue is still loading. Reactive.
    pub(crate) fn is_loading(self) -> bool {
        self.detail.read().is_none()
    }

    /// The claim on an item. Reactive.
    pub(crate) fn claim(self, item: &str) -> Option<Claim> {
        self.inspect(|detail| {
            detail
                .claims
                .iter()
                .find(|claim| claim.item_name == item)
                .cloned()
        })?
    }

    /// Returns the names of the items that have a finding with this code. Reactive.
    pub(crate) fn items_with(self, code: FindingCode) -> Vec<String> {
        let queue = self.queue.read();
        let findings = queue.iter().flat_map(|queue| &queue.findings);
        findings
            .filter(|finding| finding.code() == code)
            .filter_map(|finding| Some(finding.members.first()?.name().to_owned()))
            .collect()
    }

    /// Returns the URL that opens an item on the page of the queue. Reactive.
    pub(crate) fn item_href(self, router: Router, item: &str) -> String {
        let page = Page::Queue(self.path.with_value(ToString::to_string));
        router.link(page).with("item", item).href()
    }
}

/// Everything that the page and the timeline of a queue show: its current state, its recorded past
/// and its problem.
#[derive(Clone, Copy)]
pub(crate) struct QueuePicture {
    pub(crate) sampled: SampledQueue,
    pub(crate) recording: Recording,
    pub(crate) history: Fetch<QueueHistory>,
    pub(crate) waits: Fetch<ItemWaits>,
    pub(crate) problem: Memo<Option<ProblemRow>>,
    pub(crate) level: Memo<Level>,
    /// The oldest claim that has lasted too long.
    pub(crate) stuck_claim: Memo<Option<Claim>>,
    /// The start of the stuck claim, or else the start of the problem.
    pub(crate) began: Memo<Option<Timestamp>>,
    /// Whether ZooKeeper shows which consumer has an item.
    pub(crate) has_claims: Memo<bool>,
    /// Whether the page has seen the queue. Its past stays on the page when its directory is
    /// deleted.
    pub(crate) has_past: Memo<bool>,
    /// Whether the recording can be asked for items.
    pub(crate) has_item_history: Memo<bool>,
}

impl QueuePicture {
    /// Follows the queue's problem and its recording. Without a `given` range, the user chooses
    /// one.
    pub(crate) fn follow(sampled: SampledQueue, given: Option<Signal<TimeRange>>) -> Self {
        let problems = expect_context::<OpenProblems>();
        let SampledQueue { path, queue, .. } = sampled;

        let problem = Memo::new(move |_| {
            let path = path.get_value();
            problems.find(|problem| problem.finding.about.path() == Some(&path))
        });
        let level = Memo::new(move |_| {
            queue
                .read()
                .as_ref()
                .map_or(Level::Ok, |queue| worst_level(&queue.findings))
        });
        let stuck_claim = Memo::new(move |_| {
            let items = sampled.items_with(FindingCode::TakenLong);
            items
                .iter()
                .filter_map(|item| sampled.claim(item))
                .min_by(Claim::order)
        });
        let began = Memo::new(move |_| match &*stuck_claim.read() {
            Some(claim) => Some(claim.consumer.created),
            None => problem.read().as_ref()?.began,
        });

        let has_past = Memo::new(move |before: Option<&bool>| {
            before == Some(&true) || given.is_some() || queue.read().is_some()
        });
        // After an action that has left no stuck claim, the automatic range shows that action.
        // Otherwise it includes the start of the problem.
        let auto = move |since, acted_at: Option<Timestamp>, now| {
            let acted_at = acted_at.filter(|_| stuck_claim.read().is_none());
            range_after_action(acted_at, now)
                .unwrap_or_else(|| range_since(began.get(), since, now))
        };
        let recording = Recording::follow(&path.get_value(), given, has_past.into(), auto);
        let has_claims = Memo::new(move |_| {
            queue
                .read()
                .as_ref()
                .is_some_and(|queue| queue.in_flight.is_some())
                || recording
                    .timeline
                    .last_value(|timeline| timeline.contenders.is_empty() && timeline.left_out == 0)
                    == Some(false)
        });

        let is_recorded =
            Memo::new(move |_| has_past.get() && recording.recorded_since.get().is_some());
        let history = load_range(
            recording.range,
            is_recorded,
            |_| false,
            move |cluster, range| {
                let request = QueueHistoryRequest {
                    path: path.get_value(),
                    from: Some(range.from),
                    to: Some(range.to),
                };
                async move { api::read(&cluster, &request).await }
            },
        );

        let has_item_history =
            Memo::new(move |_| is_recorded.get() && recording.clock.files().is_none());
        let waits = load_waits(sampled, recording, has_item_history);

        Self {
            sampled,
            recording,
            history,
            waits,
            problem,
            level,
            stuck_claim,
            began,
            has_claims,
            has_past,
            has_item_history,
        }
    }

    /// Returns the start of the problem, if the timeline's range includes both that start and the
    /// present. Reactive.
    pub(crate) fn blocked_since(self) -> Option<Timestamp> {
        let is_shown = self.level.get() >= Level::Warn && self.recording.reaches_moment();
        self.began
            .get()
            .filter(|at| is_shown && self.recording.range.get().contains(*at))
    }

    /// The name of the item that causes the problem. Reactive.
    pub(crate) fn suspect_item(self) -> Option<String> {
        let stuck = self.stuck_claim.get().map(|claim| claim.item_name);
        stuck.or_else(|| {
            Some(
                self.sampled
                    .queue
                    .read()
                    .as_ref()?
                    .suspect_items()
                    .keys()
                    .next()?
                    .name()
                    .to_owned(),
            )
        })
    }
}

pub(super) fn load_waits(
    queue: SampledQueue,
    recording: Recording,
    is_wanted: Memo<bool>,
) -> Fetch<ItemWaits> {
    let is_large = |waits: &ItemWaits| waits.dots.len() >= MANY_DOTS;

    load_range(
        recording.range,
        is_wanted,
        is_large,
        move |cluster, range| {
            let request = ItemWaitsRequest {
                path: queue.path.get_value(),
                from: Some(range.from),
                to: Some(range.to),
            };
            async move { api::read(&cluster, &request).await }
        },
    )
}
