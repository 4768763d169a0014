//! A search for znodes that runs again when its query changes. The server returns a page after a
//! quarter of a second at most.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::{DeletionsRequest, SearchRequest};
use zooscope_protocol::cluster::files::Deletion;
use zooscope_protocol::tree::search::SearchPage;
use zooscope_protocol::{RefusalCode, Timestamp, ZnodePath};

use crate::api::{self, ApiError};
use crate::browser::sleep;
use crate::router::Router;
use crate::state::{Fetch, Load, Stream, capabilities, use_fetch};

const TYPING_DELAY: Duration = Duration::from_millis(200);
const BUSY_DELAY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy)]
pub(crate) struct ZnodeSearch {
    query: Memo<Query>,
    at: Memo<Option<Timestamp>>,
    /// The search pauses after this many matches.
    limit: usize,
    /// The merged results of all pages so far.
    pub(crate) found: RwSignal<SearchPage>,
    /// The deleted znodes that match. Only a data directory can report them.
    pub(crate) deleted: Fetch<Vec<Deletion>>,
    /// Whether the search has paused before reaching its end. The flag stays set while the search
    /// is being continued.
    pub(crate) can_continue: RwSignal<bool>,
    /// Whether the data of large znodes is searched completely.
    pub(crate) all_data: RwSignal<bool>,
    pub(crate) error: RwSignal<Option<String>>,
    /// The page that is being loaded.
    request: RwSignal<Option<PageRequest>>,
}

#[derive(Clone, PartialEq)]
struct Query {
    cluster: String,
    text: String,
}

#[derive(Clone, PartialEq)]
struct PageRequest {
    query: Query,
    at: Option<Timestamp>,
    all_data: bool,
    after: Option<ZnodePath>,
    budget: Budget,
    delay: Option<Duration>,
}

impl PageRequest {
    async fn load(self) -> Result<SearchPage, ApiError> {
        let Query { cluster, text } = &self.query;
        let request = SearchRequest {
            q: text.clone(),
            all_data: self.all_data,
            after: self.after.as_ref().map(ToString::to_string),
            limit: Some(self.budget.matches as u32),
            at: self.at,
        };

        if let Some(delay) = self.delay {
            sleep(delay).await;
        }

        loop {
            match api::read(cluster, &request).await {
                Err(error) if error.code() == Some(RefusalCode::Busy) => sleep(BUSY_DELAY).await,
                response => return response,
            }
        }
    }
}

/// The remaining budget before the search pauses.
#[derive(Clone, Copy, PartialEq)]
struct Budget {
    matches: usize,
    /// The number of large znodes that may still be read.
    znodes: u64,
    bytes: u64,
}

impl Budget {
    fn new(matches: usize) -> Self {
        Self {
            matches,
            znodes: 10_000,
            bytes: 256 * 1024 * 1024,
        }
    }

    /// Returns the budget that remains after `page`, or `None` if it is used up.
    fn after(self, page: &SearchPage) -> Option<Self> {
        let left = Self {
            matches: self.matches.saturating_sub(page.items.len()),
            znodes: self.znodes.saturating_sub(page.read),
            bytes: self.bytes.saturating_sub(page.read_bytes),
        };
        (left.matches > 0 && left.znodes > 0 && left.bytes > 0).then_some(left)
    }
}

impl ZnodeSearch {
    /// Searches the cluster of the page, and pauses after `limit` matches.
    pub(crate) fn follow(text: impl Fn() -> String + Send + Sync + 'static, limit: usize) -> Self {
        let router = expect_context::<Router>();
        let query = Memo::new(move |_| Query {
            cluster: router.cluster(),
            text: text(),
        });

        let search = Self {
            query,
            deleted: follow_deletions(query, limit),
            at: expect_context::<Stream>().clock.tree_moment,
            limit,
            found: RwSignal::default(),
            can_continue: RwSignal::new(false),
            all_data: RwSignal::new(false),
            error: RwSignal::new(None),
            request: RwSignal::new(None),
        };

        Effect::new(move || {
            let is_empty = search.query.read().text.trim().is_empty();
            search.at.with(|_| ());
            search.all_data.set(false);
            search.reset();

            if !is_empty {
                search.start(None, Some(TYPING_DELAY));
            }
        });

        let page = use_fetch(move || search.request.get(), PageRequest::load);

        Effect::new(move || {
            page.with(|load| match load {
                Load::Pending => {}
                Load::Failed(error) => {
                    search.request.set(None);
                    search.error.set(Some(error.message()));
                }
                Load::Ready(page) => search.receive(page),
            });
        });

        search
    }

    /// Whether any results are still being loaded. Reactive.
    pub(crate) fn is_running(self) -> bool {
        self.request.with(Option::is_some) || self.deleted.is_running()
    }

    /// Switches between searching all data of large znodes and only its beginning, and searches
    /// again.
    pub(crate) fn toggle_all_data(self) {
        self.all_data.update(|all_data| *all_data = !*all_data);
        self.refresh();
    }

    pub(crate) fn refresh(self) {
        self.reset();
        self.start(None, None);
    }

    /// Continues after a pause.
    pub(crate) fn load_more(self) {
        if self.request.with_untracked(Option::is_none) {
            self.start(self.found.with_untracked(|found| found.next.clone()), None);
        }
    }

    fn reset(self) {
        self.request.set(None);
        self.found.set(SearchPage::default());
        self.error.set(None);
        self.can_continue.set(false);
    }

    fn start(self, after: Option<ZnodePath>, delay: Option<Duration>) {
        self.request.set(Some(PageRequest {
            query: self.query.get_untracked(),
            at: self.at.get_untracked(),
            all_data: self.all_data.get_untracked(),
            after,
            budget: Budget::new(self.limit),
            delay,
        }));
    }

    /// Requests the next page, unless this was the last one or the budget is used up.
    fn receive(self, page: &SearchPage) {
        let next_request = self.request.get_untracked().and_then(|request| {
            Some(PageRequest {
                after: Some(page.next.clone()?),
                budget: request.budget.after(page)?,
                delay: None,
                ..request
            })
        });

        self.found.update(|found| append(found, page.clone()));
        if next_request.is_none() {
            self.can_continue.set(page.next.is_some());
        }

        self.request.set(next_request);
    }
}

/// Searches for deleted znodes. They can be found only by their path.
fn follow_deletions(query: Memo<Query>, limit: usize) -> Fetch<Vec<Deletion>> {
    let key = move || {
        let Query { cluster, text } = query.get();
        let path = text
            .trim()
            .trim_start_matches("name:")
            .trim_start_matches("path:")
            .trim_matches('"')
            .trim_end_matches(['*', '/']);
        (capabilities().changes && !path.is_empty()).then(|| (cluster, path.to_owned()))
    };

    use_fetch(key, move |(cluster, q)| async move {
        sleep(TYPING_DELAY).await;
        api::read(
            &cluster,
            &DeletionsRequest {
                q,
                limit: Some(limit as u32),
            },
        )
        .await
    })
}

fn append(found: &mut SearchPage, page: SearchPage) {
    found.items.extend(page.items);
    found.searched += page.searched;
    found.truncated += page.truncated;
    found.left_out += page.left_out;
    found.first_left_out = found.first_left_out.take().or(page.first_left_out);
    found.read += page.read;
    found.read_bytes += page.read_bytes;
    found.total = page.total;
    found.next = page.next;
}
