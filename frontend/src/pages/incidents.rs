//! Problems that lasted longer than ten seconds. Open incidents come first.

use std::time::Duration;

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::history::Incident;
use zooscope_protocol::{FindingScope, Timestamp};

use crate::browser::scoped_interval;
use crate::components::{
    Icon, absence_state, age, dynamic, error_state, keyed_rows, latest, level_of, level_word,
    local_and_utc, local_seconds, prose, skeleton, write_clipboard,
};
use crate::format::{Level, format_duration};
use crate::pages::deadlocks::session_link;
use crate::pages::events::event_line;
use crate::pages::findings::scope_link;
use crate::router::{MOMENT, Page, Route, Router};
use crate::state::{Permissions, Toasts};
use crate::{api, text};

const REFRESH_INTERVAL: Duration = Duration::from_secs(5);
const FIRST_ROWS: usize = 50;
const MAX_ROWS: usize = 2_000;
const SHOWN_SESSIONS: usize = 6;
/// How long an incident causes no alerts, in minutes.
const MUTES: [(u32, &str); 5] = [
    (60, "For 1 hour"),
    (480, "For 8 hours"),
    (1_440, "For 1 day"),
    (10_080, "For 1 week"),
    (0, "Unmute"),
];

#[derive(Clone, Copy)]
struct IncidentList {
    router: Router,
    toasts: Toasts,
    /// The number of closed incidents to load.
    limit: RwSignal<usize>,
    loaded: RwSignal<Option<Vec<Incident>>>,
    error: RwSignal<Option<String>>,
}

impl IncidentList {
    fn load(self) {
        // The page may have been closed in the meantime.
        let Some(limit) = self.limit.try_get_untracked() else {
            return;
        };

        let cluster = untrack(|| self.router.cluster());
        spawn_local(async move {
            let open = api::incidents(&cluster, Some(true), MAX_ROWS).await;
            let closed = api::incidents(&cluster, Some(false), limit).await;
            match (open, closed) {
                (Ok(open), Ok(closed)) => {
                    let _ = self
                        .loaded
                        .try_set(Some(open.items.into_iter().chain(closed.items).collect()));
                    let _ = self.error.try_set(None);
                }
                (Err(error), _) | (_, Err(error)) => {
                    let _ = self.error.try_set(Some(error.message()));
                }
            }
        });
    }

    fn copy(self, id: u64) {
        let cluster = untrack(|| self.router.cluster());
        spawn_local(async move {
            let (level, message) = match api::incident_markdown(&cluster, id).await {
                Ok(markdown) => match write_clipboard(&markdown).await {
                    true => (Level::Ok, "Copied.".to_owned()),
                    false => (
                        Level::Warn,
                        "The browser did not allow this page to copy.".to_owned(),
                    ),
                },
                Err(error) => (Level::Warn, error.message()),
            };
            self.toasts.show_message(level, message);
        });
    }

    fn mute(self, id: u64, minutes: u32) {
        let cluster = untrack(|| self.router.cluster());
        spawn_local(async move {
            match api::mute_incident(&cluster, id, minutes).await {
                Ok(()) if minutes > 0 => {
                    self.toasts.show_success("This incident causes no alerts.")
                }
                Ok(()) => self
                    .toasts
                    .show_success("This incident causes alerts again."),
                Err(error) => self.toasts.show_error(&error),
            }

            self.load();
        });
    }
}

#[component]
pub(crate) fn Incidents() -> impl IntoView {
    let list = IncidentList {
        router: expect_context::<Router>(),
        toasts: expect_context::<Toasts>(),
        limit: RwSignal::new(FIRST_ROWS),
        loaded: RwSignal::new(None),
        error: RwSignal::new(None),
    };
    Effect::new(move || {
        list.limit.track();
        list.load();
    });

    let refresh = move || {
        if !document().hidden() {
            list.load();
        }
    };

    scoped_interval(refresh, REFRESH_INTERVAL);
    let ids = Memo::new(move |_| {
        list.loaded
            .read()
            .iter()
            .flatten()
            .map(|incident| incident.id)
            .collect::<Vec<u64>>()
    });

    let open_count = move || {
        let is_open = |incident: &&Incident| incident.until.is_none();
        let count = list
            .loaded
            .with(|loaded| loaded.iter().flatten().filter(is_open).count());
        (count > 0).then(|| format!("{count} open"))
    };

    let row = move |id: u64| {
        let incident = latest(move || {
            list.loaded.with(|loaded| {
                loaded
                    .iter()
                    .flatten()
                    .find(|incident| incident.id == id)
                    .cloned()
            })
        });
        dynamic(move || incident.get().map(|incident| incident_row(&incident, list)))
    };

    let has_more = Memo::new(move |_| {
        let is_closed = |incident: &&Incident| incident.until.is_some();
        let closed = list
            .loaded
            .with(|loaded| loaded.iter().flatten().filter(is_closed).count());
        closed >= list.limit.get() && closed < MAX_ROWS
    });

    let show_more = move |_| {
        list.limit
            .update(|limit| *limit = (*limit * 4).min(MAX_ROWS))
    };

    let more = move || {
        has_more.get().then(|| {
            view! {
                <p class="footnote"><button type="button" class="link" on:click=show_more>"Show more"</button></p>
            }
        })
    };

    // Don't redraw the list each time it is loaded.
    let state = Memo::new(move |_| {
        let is_empty = list.loaded.read().as_ref().map(Vec::is_empty);
        (is_empty, list.error.get().filter(|_| is_empty.is_none()))
    });

    let body = move || match state.get() {
        (None, Some(error)) => error_state("Could not load the incidents", error),
        (None, None) => skeleton(8),
        (Some(true), _) => absence_state(Icon::CHECK, "No incidents", text::NO_INCIDENTS_BODY),
        (Some(false), _) => view! {
            <ul class="finding-list" aria-label="Incidents">
                {keyed_rows(move || ids.get(), move |id, _| row(id))}
            </ul>
            {dynamic(more)}
        }
        .into_any(),
    };

    view! {
        <section class="page scrolls" aria-label="Incidents" data-testid="incidents-page">
            <header class="page-head">
                <h1>"Incidents" <span class="count num">{dynamic(open_count)}</span></h1>
            </header>
            <div class="body">{dynamic(body)}</div>
        </section>
    }
}

fn incident_row(incident: &Incident, list: IncidentList) -> AnyView {
    let Incident {
        since,
        until,
        muted_until,
        ..
    } = *incident;
    let time = local_seconds(since);

    let length = match until {
        Some(until) => format_duration(since.millis_until(until)).into_any(),
        None => view! { <span class="strong">"open for " {age(since)}</span> }.into_any(),
    };
    let sessions = incident
        .sessions
        .iter()
        .take(SHOWN_SESSIONS)
        .map(|session| session_link(*session, None));
    let hidden_sessions = incident.sessions.len().saturating_sub(SHOWN_SESSIONS);
    let hidden_sessions = (hidden_sessions > 0).then(|| text::and_more(hidden_sessions as u32));
    let sessions = (!incident.sessions.is_empty()).then(|| {
        view! { <p class="dots soft"><span>"Affected"</span> {sessions.collect_view()} {hidden_sessions}</p> }
    });

    let actions = incident
        .actions
        .iter()
        .cloned()
        .map(event_line)
        .collect_view();
    let actions =
        (!incident.actions.is_empty()).then(|| view! { <ul class="lines">{actions}</ul> });

    let muted = muted_until.map(|until| {
        view! { <span class="chip" title=format!("Until {}", local_and_utc(until))>"muted"</span> }
    });

    view! {
        <li class="finding-row incident-row" data-testid="incident" data-code=incident.code.clone() data-open=until.is_none().to_string()>
            {level_word(level_of(incident.severity))}
            <div class="grow">
                <p class="about">{scope_link(&incident.about)} {muted}</p>
                <p>{prose(&incident.sentence)}</p>
                <p class="dots soft num"><time title=local_and_utc(since)>{time}</time> <span>{length}</span></p>
                {sessions}
                {actions}
            </div>
            {incident_tools(incident, list)}
        </li>
    }
    .into_any()
}

fn incident_tools(incident: &Incident, list: IncidentList) -> AnyView {
    let id = incident.id;
    let route = incident_route(incident, list.router);
    let permissions = expect_context::<Permissions>();
    let path = incident
        .about
        .path()
        .map_or_else(|| "/".to_owned(), ToString::to_string);
    let disabled_reason = Memo::new(move |_| permissions.disabled_reason(&path, "mute"));
    let is_muted = incident.muted_until.is_some();
    let offered = MUTES
        .into_iter()
        .filter(|(minutes, _)| *minutes > 0 || is_muted);
    let offered = offered.map(|(minutes, label)| (minutes.to_string(), label));
    let options = std::iter::once((String::new(), "Mute…")).chain(offered);
    let option =
        |(minutes, label): (String, &'static str)| view! { <option value=minutes>{label}</option> };

    let mute = move |event: web_sys::Event| {
        if let Ok(minutes) = event_target_value(&event).parse() {
            list.mute(id, minutes);
        }
    };

    view! {
        <div class="incident-tools">
            <a class="button small" href=route.href() data-testid="incident-moment">"Show"</a>
            <span class="action" title=move || disabled_reason.get()>
                <select
                    aria-label="Mute alerts"
                    aria-description=move || disabled_reason.get()
                    prop:disabled=move || disabled_reason.with(Option::is_some)
                    data-testid="incident-mute"
                    on:change=mute
                >
                    {options.map(option).collect_view()}
                </select>
            </span>
            <button type="button" class="button small" data-testid="incident-copy" on:click=move |_| list.copy(id)>
                "Copy as Markdown"
            </button>
        </div>
    }
    .into_any()
}

/// Links to the scope: live for an open incident, otherwise at its midpoint.
fn incident_route(incident: &Incident, router: Router) -> Route {
    let page = match &incident.about {
        FindingScope::Lock(path) => Page::Lock(path.to_string()),
        FindingScope::Queue(path) => Page::Queue(path.to_string()),
        FindingScope::Sessions(_) => Page::Waits,
        FindingScope::Directory(_) => Page::Findings,
    };

    let middle = |until: Timestamp| Timestamp(incident.since.0 + (until.0 - incident.since.0) / 2);
    let moment = incident
        .until
        .map(|until| middle(until).to_string())
        .unwrap_or_default();
    untrack(|| router.link(page)).with(MOMENT, &moment)
}
