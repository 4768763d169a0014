//! A search for znodes that runs again when its query changes. The server returns a page after a quarter of a second at most.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::search::SearchPage;
use zooscope_protocol::{RefusalCode, ZnodePath};

use crate::api;
use crate::browser::scoped_timeout;

const TYPING_DELAY: Duration = Duration::from_millis(200);
const BUSY_DELAY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy)]
pub(crate) struct ZnodeSearch {
    /// The cluster and the text.
    query: Memo<(String, String)>,
    /// The search pauses after this many matches.
    limit: usize,
    /// The merged results of all pages so far.
    pub(crate) found: RwSignal<SearchPage>,
    pub(crate) is_running: RwSignal<bool>,
    /// Whether the search has paused before its end. Stays true while it continues.
    pub(crate) can_continue: RwSignal<bool>,
    /// Whether the data of large znodes is searched completely.
    pub(crate) all_data: RwSignal<bool>,
    pub(crate) error: RwSignal<Option<String>>,
    /// Counts the searches, to detect outdated responses.
    run: StoredValue<u32>,
}

/// The remaining budget before the search pauses.
#[derive(Clone, Copy)]
struct Budget {
    matches: usize,
    /// Large znodes to read, and their bytes.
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

    /// `None` if nothing is left after a page.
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
    pub(crate) fn follow(
        query: impl Fn() -> (String, String) + Send + Sync + 'static,
        limit: usize,
    ) -> Self {
        let search = Self {
            query: Memo::new(move |_| query()),
            limit,
            found: RwSignal::default(),
            is_running: RwSignal::new(false),
            can_continue: RwSignal::new(false),
            all_data: RwSignal::new(false),
            error: RwSignal::new(None),
            run: StoredValue::new(0),
        };
        Effect::new(move || {
            let is_empty = search.query.with(|(_, text)| text.trim().is_empty());
            search.all_data.set(false);
            search.reset(!is_empty);
            let start = move || search.load(search.run.get_value(), None, Budget::new(limit));
            if !is_empty {
                scoped_timeout(start, TYPING_DELAY);
            }
        });

        search
    }

    fn reset(self, is_running: bool) {
        self.run.update_value(|run| *run = run.wrapping_add(1));
        self.found.set(SearchPage::default());
        self.error.set(None);
        self.can_continue.set(false);
        self.is_running.set(is_running);
    }

    /// Searches again, with all data of large znodes or only its beginning.
    pub(crate) fn toggle_all_data(self) {
        self.all_data.update(|all_data| *all_data = !*all_data);
        self.reset(true);
        self.load(self.run.get_value(), None, Budget::new(self.limit));
    }

    /// Continues after a pause.
    pub(crate) fn load_more(self) {
        if self.is_running.get_untracked() {
            return;
        }
        self.is_running.set(true);
        let next = self.found.with_untracked(|found| found.next.clone());
        self.load(self.run.get_value(), next, Budget::new(self.limit));
    }

    fn load(self, run: u32, after: Option<ZnodePath>, budget: Budget) {
        let is_current = move || self.run.try_get_value() == Some(run);
        let Some((cluster, text)) = self.query.try_get_untracked().filter(|_| is_current()) else {
            return;
        };

        let all_data = self.all_data.get_untracked();
        spawn_local(async move {
            let response =
                api::search(&cluster, &text, all_data, after.as_ref(), budget.matches).await;
            if !is_current() {
                return;
            }

            match response {
                Ok(page) => {
                    let next = page.next.clone();
                    let left = budget.after(&page);
                    self.found.update(|found| append(found, page));
                    self.is_running.set(next.is_some() && left.is_some());
                    match (next, left) {
                        (Some(next), Some(left)) => self.load(run, Some(next), left),
                        (next, _) => self.can_continue.set(next.is_some()),
                    }
                }
                Err(error) if error.code() == Some(RefusalCode::Busy) => {
                    set_timeout(move || self.load(run, after, budget), BUSY_DELAY);
                }
                Err(error) => {
                    self.is_running.set(false);
                    self.error.set(Some(error.message()));
                }
            }
        });
    }
}

fn append(found: &mut SearchPage, page: SearchPage) {
    found.items.extend(page.items);
    found.searched += page.searched;
    found.truncated += page.truncated;
    found.read += page.read;
    found.read_bytes += page.read_bytes;
    found.total = page.total;
    found.next = page.next;
}
