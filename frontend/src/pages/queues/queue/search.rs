//! The filter of a queue's items and their counts by a field. The URL has the question, and the
//! server answers it.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::operation::{Operation, OperationState};
use zooscope_protocol::api::ItemPage;
use zooscope_protocol::api::request::QueueItemsRequest;
use zooscope_protocol::tree::item_counts::{FieldCounts, UndecidedItems};

use crate::api;
use crate::browser::sleep;
use crate::components::change_count;
use crate::format::format_number;
use crate::panels::list::{FIRST_ROWS, MAX_ROWS};
use crate::panels::queue_timeline::SampledQueue;
use crate::router::Router;
use crate::state::{Fetch, Operations, Reviews, Stream, use_fetch, use_request};

pub(super) const FILTER_KEY: &str = "has";
pub(super) const COUNT_KEY: &str = "count";

const TYPING_DELAY: Duration = Duration::from_millis(250);
const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
const FIELDS_REFRESH_INTERVAL: Duration = Duration::from_secs(60);

/// Reactive.
pub(super) fn filter_text(router: Router) -> String {
    router.query(FILTER_KEY).trim().to_owned()
}

#[derive(Clone, Copy)]
pub(crate) struct ItemSearch {
    /// The number of matching items to load.
    pub(super) limit: RwSignal<u32>,
    /// `None` while there is no filter, or another tab is open.
    pub(super) filter: Memo<Option<String>>,
    /// `None` until the server has answered the present filter.
    pub(super) matches: Memo<Option<Matches>>,
    /// The fields by which the items can be counted.
    pub(super) fields: Memo<Vec<String>>,
    /// The request without its limit. `None` if there is nothing to ask.
    question: Memo<Option<QueueItemsRequest>>,
    question_number: Memo<u32>,
    /// The number of the question for which the user has asked to read long data.
    read_in_full: RwSignal<Option<u32>>,
    answer: Fetch<Answer>,
}

struct Answer {
    request: QueueItemsRequest,
    page: ItemPage,
}

/// The number of items that match a filter.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct Matches {
    pub(super) count: u64,
    pub(super) depth: u32,
    pub(super) undecided: UndecidedItems,
}

impl Matches {
    pub(super) fn is_exact(self) -> bool {
        self.undecided.total() == 0
    }

    /// Returns the count, marked as a lower bound if further items may match.
    pub(super) fn count_text(self) -> String {
        let bound = if self.is_exact() { "" } else { "≥ " };
        format!("{bound}{}", format_number(self.count))
    }
}

impl ItemSearch {
    /// Searches the queue while `is_listed` says that its items are on the screen. With an
    /// `origin`, only the dead letters of that queue match.
    pub(super) fn follow(
        sampled: SampledQueue,
        is_listed: Memo<bool>,
        origin: Signal<Option<ZnodePath>>,
    ) -> Self {
        let router = expect_context::<Router>();
        let clock = expect_context::<Stream>().clock;
        let is_live = move || clock.moment.get().is_none() && clock.files().is_none();

        // A recording has no items, so it is never searched.
        let has_items = sampled.select(|detail| !detail.items.is_empty());
        let all_items = move || {
            (is_listed.get() && has_items.get()).then(|| QueueItemsRequest {
                path: sampled.path.get_value(),
                at: clock.tree_moment.get(),
                ..QueueItemsRequest::default()
            })
        };

        let sample = use_request(move || {
            Some(QueueItemsRequest {
                fields: true,
                limit: Some(1),
                ..all_items()?
            })
        });
        sample.refresh_every(FIELDS_REFRESH_INTERVAL, is_live);
        let fields = Memo::new(move |_| {
            let fields = sample.last_value(|page| page.fields.clone());
            fields.unwrap_or_default()
        });

        let filter = Memo::new(move |_| {
            let typed = filter_text(router);
            let text = match origin.get() {
                Some(queue) if queue.as_str().contains(char::is_whitespace) => {
                    format!("{typed} origin:\"{queue}\"")
                }
                Some(queue) => format!("{typed} origin:{queue}"),
                None => typed,
            };
            Some(text.trim().to_owned()).filter(|text| is_listed.get() && !text.is_empty())
        });
        let question = Memo::new(move |_| {
            let request = QueueItemsRequest {
                filter: filter.get(),
                count_by: Some(router.query(COUNT_KEY)).filter(|field| !field.is_empty()),
                ..all_items()?
            };
            (request.filter.is_some() || request.count_by.is_some()).then_some(request)
        });
        let question_number = change_count(move || question.with(|_| ()));
        let read_in_full = RwSignal::new(None::<u32>);
        let all_data = Memo::new(move |_| read_in_full.get() == Some(question_number.get()));

        let limit = RwSignal::new(FIRST_ROWS);
        let key = move || {
            let question = question.get()?;
            // Long data is read only once, so that answer has all rows and is not refreshed.
            let rows = match question.filter {
                None => 1,
                Some(_) if all_data.get() => MAX_ROWS,
                Some(_) => limit.get(),
            };
            let request = QueueItemsRequest {
                limit: Some(rows),
                all_data: all_data.get(),
                ..question
            };
            Some((router.cluster(), request))
        };
        let answer = use_fetch(key, |(cluster, request)| async move {
            sleep(TYPING_DELAY).await;
            let page = api::read(&cluster, &request).await?;
            Ok(Answer { request, page })
        });
        answer.refresh_every(REFRESH_INTERVAL, move || is_live() && !all_data.get());

        let matches = Memo::new(move |_| {
            let question = question.get().filter(|asked| asked.filter.is_some())?;
            if answer.error().is_some() {
                return None;
            }

            answer.last_value(|Answer { request, page }| {
                let is_current = request.filter == question.filter && request.at == question.at;
                is_current.then_some(Matches {
                    count: page.page.total,
                    depth: page.depth,
                    undecided: page.undecided,
                })
            })?
        });

        let search = Self {
            limit,
            filter,
            matches,
            fields,
            question,
            question_number,
            read_in_full,
            answer,
        };
        search.refresh_after_actions();
        search
    }

    /// Asks again when a job has ended, or a review dialog has closed.
    fn refresh_after_actions(self) {
        let reviews = expect_context::<Reviews>();
        let operations = expect_context::<Operations>();
        let is_acting = Memo::new(move |_| reviews.open.with(Option::is_some));
        let open_actions = Memo::new(move |_| {
            let is_running = |job: &Operation| job.state == OperationState::Running;
            operations.matching(&is_running).len() + usize::from(is_acting.get())
        });

        Effect::new(move |before: Option<usize>| {
            let running = open_actions.get();
            if before.is_some_and(|before| running < before) {
                self.read_in_full.set(None);
                self.answer.refetch();
            }
            running
        });
    }

    /// Reactive.
    pub(super) fn is_filtered(self) -> bool {
        self.filter.with(Option::is_some)
    }

    /// Reads the matching items. While the user types, they are those of the previous filter.
    /// Reactive.
    pub(super) fn found<T>(self, read: impl FnOnce(&ItemPage) -> T) -> Option<T> {
        self.question.read().as_ref()?.filter.as_ref()?;
        self.answer
            .last_value(|Answer { request, page }| request.filter.is_some().then(|| read(page)))?
    }

    /// Reactive.
    pub(super) fn counts(self) -> Option<FieldCounts> {
        let field = self.question.get()?.count_by?;
        let counts = self
            .answer
            .last_value(|answer| answer.page.counts.clone())??;
        (counts.field == field && self.error().is_none()).then_some(counts)
    }

    /// Returns why the server has not answered. Reactive.
    pub(super) fn error(self) -> Option<String> {
        Some(self.answer.error()?.message())
    }

    pub(super) fn read_long_data(self) {
        let number = self.question_number.get_untracked();
        if self.read_in_full.get_untracked() == Some(number) {
            self.answer.refetch();
        } else {
            self.read_in_full.set(Some(number));
        }
    }

    /// Whether the user has asked to read long data for the present filter and count. Reactive.
    pub(super) fn has_long_data(self) -> bool {
        self.read_in_full.get() == Some(self.question_number.get())
    }

    /// Whether long data is being read. Reactive.
    pub(super) fn is_reading(self) -> bool {
        self.has_long_data() && self.answer.is_running()
    }
}
