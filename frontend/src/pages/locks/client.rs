//! One client across all its sessions: where it runs, and its figures at locks and queues. They
//! come from the recorded sums, so the page stays the same while the client has no znode.

use leptos::prelude::*;
use zooscope_protocol::SessionId;
use zooscope_protocol::api::link::LinkClient;
use zooscope_protocol::api::request::ClientProfileRequest;
use zooscope_protocol::history::client::{ClientProfile, ConsumedQueue};
use zooscope_protocol::history::contention::{MAY_BE_ELECTION, RankedLock, UNKNOWN_HOLDERS};

use crate::api;
use crate::components::{
    CopyButton, Icon, LinkSubject, absence_note, configured_links, dynamic, footnote, icon,
    keyed_rows, path_text, section, skeleton, span_control, when,
};
use crate::format::{format_latency, format_number, location_facts, or_unknown};
use crate::panels::lanes::session_fact;
use crate::panels::problem::headline::session_headline;
use crate::panels::profile::{Profile, ProfileChoice};
use crate::panels::waiting::selection_note;
use crate::router::{Page, Router};
use crate::state::{Fetch, Stream, use_fetch};
use crate::text;

const MAX_LOCKS: u32 = 20;

/// The client's figures at one lock, family or queue.
#[derive(Clone, PartialEq)]
struct FigureRow {
    path: String,
    page: Page,
    /// A doubt about the figures, which stands below the path.
    caveat: Option<&'static str>,
    /// Each figure comes with a note that compares it with the other clients.
    figures: [(Option<String>, Option<String>); 3],
}

/// The rows of a table, or the sentence that stands in their place. `None` while they are loading.
type Rows = Option<Result<Vec<FigureRow>, String>>;

pub(crate) fn client_page(name: String) -> AnyView {
    let router = expect_context::<Router>();
    let name = StoredValue::new(name);

    let profile = Profile::follow(move || {
        Some(ProfileChoice {
            client: Some(name.get_value()),
            limit: MAX_LOCKS,
            ..ProfileChoice::default()
        })
    });
    let client = follow_client(name, profile);
    let error = move || profile.error().or_else(|| Some(client.error()?.message()));

    let locks = Memo::new(move |_| match profile.error() {
        Some(error) => Some(Err(error)),
        None => profile.with(|it| {
            // A possible election at which clients give up is in both lists.
            let certain = it.locks.iter().filter(|lock| !lock.may_be_election);
            let locks = certain.chain(&it.possible_elections);
            let reason = match it.figures.lacks_holders {
                true => UNKNOWN_HOLDERS,
                false => text::NO_CLIENT_WAITING,
            };
            Some(rows_or(locks.map(lock_row).collect(), reason))
        }),
    });
    let queues = Memo::new(move |_| match error() {
        Some(error) => Some(Err(error)),
        None => client.last_value(|it| {
            let rows = it.queues.iter().map(queue_row).collect();
            rows_or(rows, text::NO_CLIENT_ATTEMPTS)
        }),
    });
    let sessions = Memo::new(move |_| client.last_value(|it| it.sessions.clone()));

    let links = configured_links(move || {
        let times = profile.times()?;
        let subject = client.last_value(|it| LinkClient::of_profile(&name.read_value(), it))?;
        Some(LinkSubject {
            clients: vec![subject],
            since: Some(times.range.from),
            until: Some(times.range.to),
        })
    });
    let period = move || Some(text::capitalized(&profile.times()?.whole()));

    view! {
        <section class="page scrolls client-page" aria-label="Client" data-testid="client-page">
            <header class="page-head">
                <span class="mark">{icon(Icon::PERSON)}</span>
                <h1 class="session-title">{name.get_value()}</h1>
                <span class="spacer"></span>
                {when(move || !router.is_rewound(), span_control)}
            </header>
            <div class="body session-body panels">
                {selection_note(profile)}
                <p class="lock-facts" data-testid="client-facts">
                    <span>{dynamic(period)}</span> {place_facts(name, client)} {links}
                </p>
                {figure_section("Waiting at locks", ["Lock", "Caused", "Suffered", "Typical hold"], locks)}
                {figure_section("Work on queues", ["Queue", "Attempts", "Time per attempt", "Share"], queues)}
                {session_section(sessions)}
            </div>
        </section>
    }
    .into_any()
}

/// Loads the rest of the page for the period of the profile, and again whenever that period moves.
fn follow_client(name: StoredValue<String>, profile: Profile) -> Fetch<ClientProfile> {
    let router = expect_context::<Router>();
    let moment = expect_context::<Stream>().clock.moment;
    let range = Memo::new(move |_| Some(profile.times()?.range));

    use_fetch(
        move || profile.is_loaded.get().then(|| profile.choice_number.get()),
        move |_| {
            let range = range.get();
            let cluster = untrack(|| router.cluster());
            let request = ClientProfileRequest {
                name: name.get_value(),
                from: range.map(|range| range.from),
                to: range.map(|range| range.to),
                at: moment.get_untracked(),
            };
            async move { api::read(&cluster, &request).await }
        },
    )
}

fn place_facts(name: StoredValue<String>, client: Fetch<ClientProfile>) -> AnyView {
    let places = Memo::new(move |_| {
        let places = client.last_value(|client| {
            let mut places = location_facts(client.location.as_deref(), &name.read_value());
            let host = client.host.as_deref();
            if let Some(host) = host.filter(|it| places.is_empty() && *it != *name.read_value()) {
                places.push(("Host", host.to_owned()));
            }
            places
        });
        places.unwrap_or_default()
    });

    let fact = |(label, value): (&'static str, String)| {
        let shown = value.clone();
        view! { <span class="fact">{label} <span class="mono">{shown}</span> <CopyButton value=value what="name"/></span> }
            .into_any()
    };
    dynamic(move || Vec::from_iter(places.get().into_iter().map(fact))).into_any()
}

fn rows_or(rows: Vec<FigureRow>, reason: &str) -> Result<Vec<FigureRow>, String> {
    match rows.is_empty() {
        true => Err(reason.to_owned()),
        false => Ok(rows),
    }
}

fn share_of(own: u64, all: u64) -> Option<String> {
    (all > 0).then(|| text::share(own as f64 / all as f64))
}

fn lock_row(lock: &RankedLock) -> FigureRow {
    let own = lock.client.clone().unwrap_or_default();
    let path = lock.path.to_string();

    let part = |millis: Option<u64>| {
        let share = millis.and_then(|own| share_of(own, lock.figures.waiting_ms?));
        (millis.map(format_latency), share)
    };
    FigureRow {
        page: match lock.key_count {
            Some(_) => Page::Family(path.clone()),
            None => Page::Lock(path.clone()),
        },
        path,
        caveat: lock.may_be_election.then_some(MAY_BE_ELECTION),
        figures: [
            part((!lock.figures.lacks_holders).then_some(own.caused_ms)),
            part(Some(own.waited_ms)),
            (own.typical_hold_ms.map(format_latency), None),
        ],
    }
}

fn queue_row(queue: &ConsumedQueue) -> FigureRow {
    let (own, all) = (queue.attempts, queue.all_attempts);
    let mean_of_all = all.mean_ms.map(|it| format!("all: {}", format_latency(it)));

    FigureRow {
        path: queue.path.to_string(),
        page: Page::Queue(queue.path.to_string()),
        caveat: None,
        figures: [
            (Some(format_number(own.count)), None),
            (own.mean_ms.map(format_latency), mean_of_all),
            (share_of(own.count, all.count), None),
        ],
    }
}

/// Renders a table whose rows stay while their figures change, so that a link keeps the focus.
fn figure_section(title: &'static str, titles: [&'static str; 4], rows: Memo<Rows>) -> AnyView {
    let router = expect_context::<Router>();

    let paths = move || {
        let rows = rows.get().and_then(Result::ok).unwrap_or_default();
        rows.into_iter().map(|row| row.path).collect::<Vec<_>>()
    };
    let row = move |path: String, _| {
        let name = path_text(&path);
        let key = StoredValue::new(path);
        let row = move || {
            let mut rows = rows.get()?.ok()?.into_iter();
            rows.find(|row| row.path == *key.read_value())
        };
        let cell = |(value, note): (Option<String>, Option<String>)| {
            let note = note.map(|note| format!(" ({note})"));
            view! { <td class="right num">{or_unknown(value)} <span class="quiet">{note}</span></td> }
                .into_any()
        };

        view! {
            <tr data-path=key.get_value()>
                <td>
                    <a class="link mono" href=move || Some(router.href(row()?.page))>{name}</a>
                    <span class="quiet">{dynamic(move || row()?.caveat)}</span>
                </td>
                {dynamic(move || Some(Vec::from(row()?.figures.map(cell))))}
            </tr>
        }
    };

    let table = move || {
        let heads = titles.iter().enumerate().map(|(index, title)| {
            view! { <th scope="col" class=(index > 0).then_some("right")>{*title}</th> }.into_any()
        });
        view! {
            <table class="client-waiting" aria-label=title>
                <thead><tr>{Vec::from_iter(heads)}</tr></thead>
                <tbody>{keyed_rows(paths, row)}</tbody>
            </table>
        }
    };
    let note = move || match rows.get() {
        None => Some(skeleton(2)),
        Some(rows) => rows.err().map(footnote),
    };

    let has_rows = move || matches!(*rows.read(), Some(Ok(_)));
    section(title, (), (when(has_rows, table), dynamic(note)))
}

fn session_section(sessions: Memo<Option<Vec<SessionId>>>) -> AnyView {
    let row = |session: SessionId| {
        view! { <div class="client-session">{session_fact(session)} {session_headline(session)}</div> }
            .into_any()
    };
    let rows = move || {
        let sessions = sessions.get()?;
        Some(untrack(|| match sessions.is_empty() {
            true => vec![absence_note(text::NO_CLIENT_SESSION)],
            false => sessions.into_iter().map(row).collect(),
        }))
    };
    section("Sessions", (), dynamic(rows))
}
