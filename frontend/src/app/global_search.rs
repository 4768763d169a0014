//! The search field of the top bar. It offers bookmarks, recent paths and commands, and finds
//! locks, queues and sessions through the stream, and clients and znodes over HTTP.

use std::time::Duration;

use leptos::html::Input;
use leptos::prelude::*;
use zooscope_protocol::api::request::ClientListRequest;
use zooscope_protocol::stream::view::{LockList, QueueList, SessionList};
use zooscope_protocol::tree::search::{Excerpt, SearchMatch};
use zooscope_protocol::{Session, ZnodePath};

use crate::app::commands::{Command, Commands, Offer};
use crate::browser::{scoped_timeout, set_focus};
use crate::components::{Icon, PathSyntax, dynamic, follow_suggestions, icon, path_text, when};
use crate::pages::tree::dialog_view;
use crate::pages::tree::search::excerpt;
use crate::router::Page;
use crate::state::{ClusterState, SavedPaths, Stream, ZnodeSearch, use_request, use_view, views};
use crate::text;

const MAX_RESULTS_PER_KIND: u32 = 6;
const MAX_CHARS_BEFORE_MATCH: usize = 8;
/// The server is asked only after this pause in typing.
const TYPING_PAUSE: Duration = Duration::from_millis(120);
/// The kind of the row that continues the search on the Search page.
const SEARCH_KIND: &str = "Search";

#[derive(Clone, PartialEq)]
struct SearchResult {
    command: Command,
    label: String,
    is_path: bool,
    /// The kind of result to show, if it differs from the kind that the command implies.
    kind: Option<&'static str>,
    /// An excerpt around the match, if the query was found in the data of a znode.
    data: Option<Excerpt>,
}

impl SearchResult {
    fn new(Offer { label, command }: Offer) -> Self {
        Self {
            command,
            label,
            is_path: false,
            kind: None,
            data: None,
        }
    }

    fn of_page(page: Page, label: String) -> Self {
        let command = Command::Open(page);
        Self::new(Offer { label, command })
    }

    fn of_path(page: fn(String) -> Page, path: &ZnodePath) -> Self {
        Self {
            is_path: true,
            ..Self::of_page(page(path.to_string()), path.to_string())
        }
    }

    fn of_znode(found: &SearchMatch) -> Self {
        Self {
            data: found.data.clone().map(shorten_start),
            ..Self::of_path(|path| Page::Tree(Some(path)), &found.path)
        }
    }

    fn of_deletion(path: &ZnodePath) -> Self {
        Self {
            command: Command::Search(format!("path:{path}")),
            ..Self::of_saved_path("Deleted", path)
        }
    }

    fn of_search_page(label: &str, query: &str) -> Self {
        let offer = Offer::new(label, Command::Search(query.to_owned()));
        Self {
            kind: Some(SEARCH_KIND),
            ..Self::new(offer)
        }
    }

    fn of_saved_path(kind: &'static str, path: &ZnodePath) -> Self {
        Self {
            kind: Some(kind),
            ..Self::of_path(|path| Page::Tree(Some(path)), path)
        }
    }

    fn of_session(session: &Session) -> Self {
        let id = session.session.to_string();
        let parts = [
            session.identity.as_deref(),
            session.client_info.client.as_deref(),
            Some(id.as_str()),
        ];
        let label = parts.into_iter().flatten().collect::<Vec<_>>().join(" · ");

        Self::of_page(Page::Session(id), label)
    }

    /// Returns the word that is shown beside the label. For an entry of the sidebar it is "Page",
    /// for a tab it is the sidebar entry that has the tab, and for an object such as a lock it is
    /// the name of its page.
    fn kind(&self) -> &'static str {
        if let Some(kind) = self.kind {
            return kind;
        }

        match &self.command {
            Command::Open(page) if page.place().name() == self.label => "Page",
            Command::Open(page) if page.name() == self.label => page.place().name(),
            Command::Open(page) => page.name(),
            _ => "Command",
        }
    }

    fn is_search_page(&self) -> bool {
        self.kind == Some(SEARCH_KIND)
    }

    /// Whether the label contains `text`, which must be in lower case.
    fn contains(&self, text: &str) -> bool {
        self.label.to_lowercase().contains(text)
    }
}

/// Cuts off the start of a long excerpt, so that the match stays visible in a narrow row.
fn shorten_start(mut excerpt: Excerpt) -> Excerpt {
    if let Some((cut, last_dropped)) = excerpt
        .before
        .char_indices()
        .nth_back(MAX_CHARS_BEFORE_MATCH)
    {
        excerpt
            .before
            .replace_range(..cut + last_dropped.len_utf8(), "…");
    }
    excerpt
}

#[derive(Clone, Copy)]
struct Finder {
    commands: Commands,
    input: NodeRef<Input>,
    query: RwSignal<String>,
    settled_query: Memo<String>,
    has_focus: RwSignal<bool>,
    znodes: ZnodeSearch,
    results: Memo<Vec<SearchResult>>,
    selected: RwSignal<usize>,
    /// Whether Enter was pressed before the query had a result, as happens right after a paste.
    is_enter_pending: RwSignal<bool>,
}

impl Finder {
    fn new() -> Self {
        let query = RwSignal::new(String::new());

        let settled_query = settled(query);

        let znodes =
            ZnodeSearch::follow(move || settled_query.get(), MAX_RESULTS_PER_KIND as usize);

        let commands = Commands::follow(settled_query);

        Self {
            commands,
            input: NodeRef::new(),
            query,
            settled_query,
            has_focus: RwSignal::new(false),
            znodes,
            results: follow_results(query, settled_query, commands, znodes),
            selected: RwSignal::new(0),
            is_enter_pending: RwSignal::new(false),
        }
    }

    /// Whether the results may still be those of an earlier query. Reactive.
    fn is_typing(self) -> bool {
        *self.settled_query.read() != self.query.read().trim()
    }

    /// Opens the first result for an early Enter. It waits for a pause, because the results of
    /// several sources arrive one after the other.
    fn open_late_result(self) {
        Effect::new(move || {
            if self.is_enter_pending.get() && !self.is_typing() && !self.results.read().is_empty() {
                scoped_timeout(move || self.open_result(0), TYPING_PAUSE);
            }
        });
    }

    fn close(self) {
        self.has_focus.set(false);
        self.query.set(String::new());
        self.selected.set(0);
        self.is_enter_pending.set(false);

        if let Some(input) = self.input.get_untracked() {
            let _ = input.blur();
        }
    }

    fn open_result(self, index: usize) {
        let result = self.results.read_untracked().get(index).cloned();
        let Some(result) = result else {
            return self.is_enter_pending.set(true);
        };

        self.close();
        self.commands.run(result.command);
    }

    fn handle_key(self, event: &web_sys::KeyboardEvent) {
        let selected = self.selected.get_untracked();
        let last = self.results.with_untracked(Vec::len).saturating_sub(1);

        match event.key().as_str() {
            "ArrowDown" => self.selected.set((selected + 1).min(last)),
            "ArrowUp" => self.selected.set(selected.saturating_sub(1)),
            "Enter" => self.open_result(selected),
            "Escape" => self.close(),
            _ => return,
        }

        if let Some(row) = document().get_element_by_id(&row_id(self.selected.get_untracked())) {
            row.scroll_into_view_with_bool(false);
        }

        event.prevent_default();
        event.stop_propagation();
    }
}

#[component]
pub(crate) fn GlobalSearch() -> impl IntoView {
    let finder = Finder::new();
    let Finder {
        input,
        query,
        has_focus,
        selected,
        is_enter_pending,
        ..
    } = finder;

    focus_on_ctrl_k(input);
    finder.open_late_result();

    let dialogs = finder.commands.dialog;
    let dialog = move || {
        let opened = dialogs.get()?;
        Some(untrack(|| dialog_view(dialogs, opened)))
    };

    view! {
        <div class="finder">
            <label class="field">
                {icon(Icon::SEARCH)} <span class="hidden-label">"Search"</span>
                <input
                    node_ref=input
                    type="search"
                    role="combobox"
                    aria-expanded=move || has_focus.get().to_string()
                    aria-controls="found"
                    aria-activedescendant=move || has_focus.get().then(|| row_id(selected.get()))
                    placeholder="Search or run a command"
                    autocomplete="off"
                    spellcheck="false"
                    data-testid="finder"
                    prop:value=move || query.get()
                    on:input=move |event| {
                        query.set(event_target_value(&event));
                        selected.set(0);
                        is_enter_pending.set(false);
                    }
                    on:focus=move |_| has_focus.set(true)
                    on:blur=move |_| {
                        has_focus.set(false);
                        is_enter_pending.set(false);
                    }
                    on:keydown=move |event| finder.handle_key(&event)
                /> <kbd>"Ctrl K"</kbd>
            </label>
            {when(move || has_focus.get(), move || result_list(finder))}
        </div>
        {dynamic(dialog)}
    }
}

/// Returns a memo of the trimmed query that is updated only after a pause in typing. An empty query
/// takes effect immediately.
fn settled(query: RwSignal<String>) -> Memo<String> {
    let settled = RwSignal::new(String::new());

    Effect::new(move || {
        let text = query.read().trim().to_owned();
        if text.is_empty() {
            settled.set(text);
        } else {
            scoped_timeout(move || settled.set(text), TYPING_PAUSE);
        }
    });

    Memo::new(move |_| settled.get())
}

fn follow_results(
    query: RwSignal<String>,
    settled_query: Memo<String>,
    commands: Commands,
    znodes: ZnodeSearch,
) -> Memo<Vec<SearchResult>> {
    let searched = move || Some(settled_query.get()).filter(|query| !query.is_empty());

    let locks = use_view(move || {
        Some(views::Locks {
            query: searched()?,
            sort: Default::default(),
            limit: MAX_RESULTS_PER_KIND,
        })
    });

    let queues = use_view(move || {
        Some(views::Queues {
            query: searched()?,
            sort: Default::default(),
            limit: MAX_RESULTS_PER_KIND,
        })
    });

    let sessions = use_view(move || {
        Some(views::Sessions {
            query: searched()?,
            limit: MAX_RESULTS_PER_KIND,
        })
    });

    // The recording also knows the clients that have no znode at the moment.
    let moment = expect_context::<Stream>().clock.moment;
    let clients = use_request(move || {
        Some(ClientListRequest {
            q: searched().filter(|query| !query.starts_with('/'))?,
            from: None,
            to: moment.get(),
            limit: Some(MAX_RESULTS_PER_KIND),
        })
    });

    // The znode search finds only complete paths, so a partly typed path is completed separately.
    let partial_path = Signal::derive(move || {
        Some(settled_query.get()).filter(|text| !text.is_empty() && !text.ends_with('/'))
    });
    let completions = follow_suggestions(PathSyntax::Whole { base: None }, None, partial_path);

    let saved = expect_context::<SavedPaths>();
    Memo::new(move |_| {
        let text = query.read().trim().to_lowercase();
        if text.is_empty() {
            return first_results(saved, commands);
        }

        let mut results = Vec::new();
        locks.read(|list: &LockList| {
            let patterns = list.families.iter().map(|family| &family.pattern);
            results.extend(patterns.map(|pattern| SearchResult::of_path(Page::Family, pattern)));

            let paths = list.rows.iter().map(|lock| &lock.path);
            results.extend(paths.map(|path| SearchResult::of_path(Page::Lock, path)));
        });
        queues.read(|list: &QueueList| {
            let paths = list.rows.iter().map(|queue| &queue.path);
            results.extend(paths.map(|path| SearchResult::of_path(Page::Queue, path)));
        });

        // The lists still hold the results of an earlier query until the new ones arrive. Until
        // then, and for a query that is a path, only the results whose label contains the query are
        // kept.
        let are_current = locks.read_current(|_: &LockList| ()).is_some()
            && queues.read_current(|_: &QueueList| ()).is_some();
        if !are_current || text.starts_with('/') {
            results.retain(|result| result.contains(&text));
        }

        clients.value(|list| {
            for name in &list.names {
                results.push(SearchResult::of_page(
                    Page::Client(name.clone()),
                    name.clone(),
                ));
            }
        });

        // The server also finds sessions by the locks they hold. Show only those whose visible text
        // matches.
        sessions.read(|list: &SessionList| {
            let found = list.rows.iter().map(SearchResult::of_session);
            results.extend(found.filter(|result| result.contains(&text)));
        });

        let completions = completions.read();
        let paths = completions.iter().flat_map(|path| ZnodePath::parse(path));
        results
            .extend(paths.map(|path| SearchResult::of_path(|path| Page::Tree(Some(path)), &path)));

        let found = znodes.found.read();
        let is_new =
            |found: &&SearchMatch| completions.iter().all(|path| path != found.path.as_str());
        results.extend(
            found
                .items
                .iter()
                .filter(is_new)
                .map(SearchResult::of_znode),
        );
        znodes.deleted.value(|deleted| {
            let paths = deleted.iter().map(|deletion| &deletion.path);
            results.extend(paths.map(SearchResult::of_deletion));
        });

        // Only the Search page can search all data of large znodes.
        if !found.items.is_empty() {
            results.push(SearchResult::of_search_page(
                "All results",
                &settled_query.read(),
            ));
        } else if found.truncated > 0 && !znodes.is_running() {
            results.push(SearchResult::of_search_page(
                "Search all data…",
                &settled_query.read(),
            ));
        }

        // Enter must not open what was found for an earlier query.
        if *settled_query.read() != query.read().trim() {
            results.retain(|result| !result.is_search_page() && result.contains(&text));
        }

        let offers = commands.offers(&query.read());
        // The commands are inserted before all other results.
        results.splice(..0, offers.into_iter().map(SearchResult::new));
        results
    })
}

/// Returns the results that are shown while the query is empty. Reactive.
fn first_results(saved: SavedPaths, commands: Commands) -> Vec<SearchResult> {
    let bookmarks = saved.bookmarks().into_iter();
    let bookmarks = bookmarks.map(|path| SearchResult::of_saved_path("Bookmark", &path));

    let recent = saved.recent(MAX_RESULTS_PER_KIND as usize).into_iter();
    let recent = recent.map(|visit| SearchResult::of_saved_path("Recent", &visit.path));

    let places = commands.places().into_iter().map(SearchResult::new);
    let problems = commands.open_problems().into_iter().map(SearchResult::new);
    bookmarks
        .chain(problems)
        .chain(recent)
        .chain(places)
        .collect()
}

fn result_list(finder: Finder) -> impl IntoView {
    let cluster = expect_context::<ClusterState>();

    let rows = move || {
        let results = finder.results.get().into_iter().enumerate();
        results
            .map(|(index, result)| result_row(finder, index, &result))
            .collect_view()
    };

    let empty_text = move || match finder.znodes.error.get() {
        Some(error) => text::plain(&error),
        None if finder.is_typing() || finder.znodes.is_running() => "Searching…".to_owned(),
        None if cluster.thinned().is_some() => text::THINNED_NOTE.to_owned(),
        None if !cluster.has_evidence.get() => text::NO_EVIDENCE_NOTE.to_owned(),
        None => finder.znodes.found.with(text::no_results),
    };

    let empty_row = move || {
        let is_empty = finder
            .results
            .read()
            .iter()
            .all(SearchResult::is_search_page);
        is_empty.then(|| view! { <li class="quiet found-note">{empty_text()}</li> })
    };

    view! {
        <ul class="found" id="found" role="listbox" aria-label="Search">
            {dynamic(empty_row)} {dynamic(rows)}
        </ul>
    }
}

fn result_row(finder: Finder, index: usize, result: &SearchResult) -> impl IntoView + use<> {
    // A result opens when the mouse button is pressed. A click would come too late, because the
    // list closes as soon as the field loses the focus.
    let press = move |event: web_sys::MouseEvent| {
        event.prevent_default();
        finder.open_result(index);
    };

    let label = match result.is_path {
        true => path_text(&result.label).into_any(),
        false => view! { <span class="found-text">{result.label.clone()}</span> }.into_any(),
    };
    let data = result
        .data
        .as_ref()
        .map(|data| view! { <span class="found-match">{excerpt(data)}</span> });

    view! {
        <li
            role="option"
            id=row_id(index)
            aria-selected=move || (finder.selected.get() == index).to_string()
            on:mousedown=press
        >
            {label} <span class="quiet">{result.kind()}</span> {data}
        </li>
    }
}

fn row_id(index: usize) -> String {
    format!("found-{index}")
}

fn focus_on_ctrl_k(input: NodeRef<Input>) {
    let listener = window_event_listener(leptos::ev::keydown, move |event| {
        if event.key() == "k" && (event.ctrl_key() || event.meta_key()) && !event.alt_key() {
            event.prevent_default();
            set_focus(input.get_untracked());
        }
    });
    on_cleanup(move || listener.remove());
}
