//! One problem: its facts, its cure, its clients, and each time that it occurred.

use leptos::prelude::*;
use zooscope_protocol::finding::{CureKind, HarmLevel};
use zooscope_protocol::history::Incident;
use zooscope_protocol::problem::{
    ProblemClient, ProblemDetail, ProblemKey, ProblemRow, ProblemState,
};
use zooscope_protocol::request::ProblemRequest;
use zooscope_protocol::{FindingScope, Permission, Timestamp, View, ZnodePath};

use crate::components::{
    age, cure_button, dynamic, error_state, evidence_links, finding_list, finding_note, footnote,
    guarded_button, level_class, level_mark, local_and_utc, local_seconds, problem_level, prose,
    section, skeleton, text_of, when, write_clipboard,
};
use crate::format::{Level, format_duration};
use crate::pages::deadlocks::session_link;
use crate::pages::events::event_line;
use crate::pages::list::detail_head;
use crate::pages::lock::mark::{ElectionLabel, election_buttons};
use crate::router::{MOMENT, Page, Router};
use crate::state::{Fetch, OpenProblems, Permissions, Stream, Toasts, use_fetch, use_view};
use crate::{api, text};

const CLIENTS_IN_ROW: usize = 4;

/// An entry of the menu that turns off the alerts of a problem.
struct Mute {
    minutes: u32,
    label: &'static str,
}

const MUTES: [Mute; 4] = [
    Mute {
        minutes: 60,
        label: "For 1 hour",
    },
    Mute {
        minutes: 8 * 60,
        label: "For 8 hours",
    },
    Mute {
        minutes: 24 * 60,
        label: "For 1 day",
    },
    Mute {
        minutes: 7 * 24 * 60,
        label: "For 1 week",
    },
];
const UNMUTE: Mute = Mute {
    minutes: 0,
    label: "Unmute",
};

pub(super) type ProblemMemo = Memo<Option<ProblemRow>>;

pub(super) fn problem_page(key: String) -> AnyView {
    let view = use_view(move || View::Problem {
        key: ProblemKey(key.clone()),
    });

    let problem = view.select(|row: &Option<Box<ProblemRow>>| row.as_deref().cloned());
    let error = Memo::new(move |_| {
        let is_missing = view.read(Option::<Box<ProblemRow>>::is_none) == Some(true);
        view.refusal()
            .or_else(|| is_missing.then(|| text::NO_SUCH_PROBLEM.to_owned()))
    });
    let is_loaded = Memo::new(move |_| problem.read().is_some());

    let body = move || match error.get() {
        Some(error) => error_state("Could not load this problem", error),
        None if is_loaded.get() => untrack(|| problem_body(problem)),
        None => skeleton(6),
    };

    let title = move || {
        let title = problem.read().as_ref().map(|problem| problem.title.clone());
        title.unwrap_or_else(|| "Problem".to_owned())
    };
    let title = view! { <h1 class="problem-title">{dynamic(title)}</h1> };

    let state = text_of(problem, |problem| match problem.state {
        ProblemState::Open => "Open".to_owned(),
        ProblemState::Unconfirmed => text::PROBLEM_UNCONFIRMED.to_owned(),
        ProblemState::Resolved => "Resolved".to_owned(),
    });

    view! {
        <section class="page scrolls" aria-label="Problem" data-testid="problem-page">
            {detail_head(title.into_any(), ().into_any(), state.into_any())}
            <div class="body">{dynamic(body)}</div>
        </section>
    }
    .into_any()
}

/// Loads the explanation, and the incidents with their actions. Loads them again when the row shows that they have changed.
fn fetch_detail(problem: ProblemMemo) -> Fetch<ProblemDetail> {
    let router = expect_context::<Router>();
    let clock = expect_context::<Stream>().clock;

    let key = move || {
        let problem = problem.read();
        let problem = problem.as_ref()?;
        let changes = (
            problem.finding.code(),
            problem.incident,
            problem.until,
            problem.muted_until,
            problem.acted_at,
        );
        Some((
            router.cluster(),
            problem.key.clone(),
            clock.moment.get(),
            changes,
        ))
    };

    use_fetch(key, |(cluster, key, at, _)| async move {
        let key = key.to_string();
        api::read(&cluster, &ProblemRequest { key, at }).await
    })
}

fn problem_body(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let detail = fetch_detail(problem);

    let links = move || {
        let problem = problem.read();
        let finding = &problem.as_ref()?.finding;
        let (page, label) = scope_page(&finding.about);
        Some(view! {
            <p><a class="link" href=router.live_href(page) data-testid="problem-scope">{label}</a></p>
            {evidence_links(&finding.members)}
        })
    };

    let lists = move || {
        let problem = problem.read();
        let problem = problem.as_ref()?;

        let symptoms = (!problem.symptoms.is_empty())
            .then(|| section("Consequences", (), finding_list(&problem.symptoms)));
        let clients = (!problem.clients.is_empty()).then(|| client_section(problem));
        Some((symptoms, clients))
    };

    let occurrences = move || {
        if let Some(error) = detail.error() {
            return Some(error_state(
                "Could not load the occurrences",
                error.message(),
            ));
        }

        detail.last_value(|detail| match detail.incidents.as_slice() {
            [] => footnote("None is recorded yet. Very short problems are not recorded."),
            incidents => {
                let lines = incidents.iter().map(occurrence).collect_view();
                view! { <ul class="problem-list">{lines}</ul> }.into_any()
            }
        })
    };

    view! {
        <div class="problem-summary">
            {problem_text(problem)}
            {dynamic(links)}
            {explanation(detail)}
            <div class="problem-tools">{cure(problem)} {report_button(problem)} {mute_control(problem)}</div>
        </div>
        {dynamic(lists)}
        {section("Occurrences", (), dynamic(occurrences))}
    }
    .into_any()
}

fn explanation(detail: Fetch<ProblemDetail>) -> AnyView {
    let paragraphs = move || {
        let explanation = detail.last_value(|detail| detail.explanation.clone())?;
        Some(view! {
            <p>{prose(&explanation.meaning)}</p>
            <p><span class="strong">"Cure:"</span> " " {prose(&explanation.cure)}</p>
        })
    };

    view! {
        <details class="detection" data-testid="problem-explanation">
            <summary class="quiet">"What this means"</summary>
            {dynamic(paragraphs)}
        </details>
    }
    .into_any()
}

/// The page that shows the subject of a problem, and the text of a link to it.
fn scope_page(about: &FindingScope) -> (Page, &'static str) {
    match about {
        FindingScope::Lock(path) => (Page::Lock(path.to_string()), "Show the lock"),
        FindingScope::Queue(path) => (Page::Queue(path.to_string()), "Show the queue"),
        FindingScope::Sessions(_) => (Page::Waits, "Show in Waits"),
        other => match other.path() {
            Some(path) => (Page::Tree(Some(path.to_string())), "Show in the tree"),
            None => (Page::Ensemble, "Show the ensemble"),
        },
    }
}

/// The sentence, the clients and the times of a problem.
pub(super) fn problem_text(problem: ProblemMemo) -> AnyView {
    dynamic(move || {
        let problem = problem.read();
        let problem = problem.as_ref()?;

        let (waiters, others) = problem
            .clients
            .iter()
            .partition::<Vec<_>, _>(|client| client.is_waiter);
        let clients = vec![
            client_names(problem, &others),
            client_names(problem, &waiters),
        ];

        Some(view! {
            <p>{prose(&problem.sentence)}</p>
            {finding_note(&problem.finding)}
            <p class="dots soft num">{clients} {problem_facts(problem)}</p>
        })
    })
    .into_any()
}

/// Either all or none of `clients` are waiters.
fn client_names(problem: &ProblemRow, clients: &[&ProblemClient]) -> Option<AnyView> {
    let label = problem.client_heading(clients.first()?.is_waiter);
    let mut names: Vec<String> = clients.iter().map(|client| client.label()).collect();

    // The server sends only the first clients, so their number is unknown.
    if names.len() > CLIENTS_IN_ROW {
        names.truncate(CLIENTS_IN_ROW);
        names.push("…".to_owned());
    }

    Some(fact(format!("{label}: {}", names.join(", ")), None))
}

fn problem_facts(problem: &ProblemRow) -> Vec<AnyView> {
    let mut facts = Vec::new();
    let is_open = problem.state == ProblemState::Open;

    if is_open && problem.harm.blocked > 0 {
        let blocked = text::many(u64::from(problem.harm.blocked), "client", "clients");
        facts.push(fact(format!("{blocked} blocked"), None));
    }

    match (problem.since, problem.until) {
        (Some(since), Some(until)) => {
            let length = format_duration(since.millis_until(until));
            let ended = format!("ended {} after {length}", local_seconds(until));
            facts.push(fact(ended, Some(until)));
        }
        (Some(since), None) if is_open => {
            facts.push(view! { <span>"open for " {age(since)}</span> }.into_any());
        }
        _ => {}
    }

    if let Some(first) = problem.first_since.filter(|_| problem.count > 1) {
        let count = format!("{} times since {}", problem.count, local_seconds(first));
        facts.push(fact(count, Some(first)));
    }

    if let Some(until) = problem.muted_until {
        let muted = format!("muted until {}", local_seconds(until));
        facts.push(fact(muted, Some(until)));
    }

    facts
}

fn fact(text: String, time: Option<Timestamp>) -> AnyView {
    view! { <span title=time.map(local_and_utc)>{text}</span> }.into_any()
}

fn client_section(problem: &ProblemRow) -> AnyView {
    let has_holders = problem.has_holders();
    let line = |client: &ProblemClient| client_line(client, has_holders);
    let lines = problem.clients.iter().map(line).collect_view();

    section("Clients", (), view! { <ul class="lines">{lines}</ul> })
}

fn client_line(client: &ProblemClient, has_holders: bool) -> AnyView {
    let name = match client.session {
        Some(session) => session_link(session, client.name.as_deref()),
        None => client.label().into_any(),
    };
    let role = if client.is_waiter {
        Some("waiter")
    } else {
        has_holders.then_some("holder")
    };

    view! {
        <li class="problem-client">
            {name} <span class="mono soft">{client.address.clone()}</span> <span class="soft">{role}</span>
        </li>
    }
    .into_any()
}

/// Links to the middle of an incident that has ended.
fn occurrence(incident: &Incident) -> AnyView {
    let router = expect_context::<Router>();
    let since = incident.since;

    let length = match incident.until {
        Some(until) => format_duration(since.millis_until(until)),
        None => "open".to_owned(),
    };

    let (page, _) = scope_page(&incident.finding.about);
    let link = incident.until.filter(|_| page.has_past()).map(|until| {
        let middle = Timestamp(since.0.midpoint(until.0));
        let href = untrack(|| router.link(page))
            .with(MOMENT, &middle.to_string())
            .href();
        view! { <a class="link" href=href data-testid="incident-moment">"Open this time"</a> }
    });

    let actions = incident
        .actions
        .iter()
        .cloned()
        .map(event_line)
        .collect_view();
    let actions =
        (!incident.actions.is_empty()).then(|| view! { <ul class="lines">{actions}</ul> });
    let incomplete = incident
        .actions_incomplete
        .then(|| footnote("Some actions may be missing here. See Audit."));

    view! {
        <li class="problem-occurrence" data-testid="incident">
            <p class="dots num">{fact(local_seconds(since), Some(since))} {fact(length, None)} {link}</p>
            {actions}
            {incomplete}
        </li>
    }
    .into_any()
}

/// The buttons that end the problem: its action, and a mark for each lock that may be an election.
pub(super) fn cure(problem: ProblemMemo) -> AnyView {
    // The target is left out: a poison item has a new znode after each retry, and the button must keep its focus.
    let cure: Memo<Option<(CureKind, ZnodePath)>> = Memo::new(move |_| {
        let problem = problem.read();
        let cure = problem.as_ref()?.cure.as_ref()?;
        Some((cure.kind, cure.path.clone()))
    });

    let marks = Memo::new(move |_| {
        let problem = problem.read();
        let problem = problem.as_ref()?;
        let label = match problem.harm.level {
            HarmLevel::Deadlock => ElectionLabel::WithLockName,
            _ => ElectionLabel::Plain,
        };
        Some((problem.possible_elections.clone(), label))
    });

    let action = dynamic(move || {
        let (kind, path) = cure.get()?;
        untrack(|| match kind {
            CureKind::Dismiss => Some(dismiss_button(path)),
            _ => cure_button(kind, path, problem),
        })
    });
    let marks = dynamic(move || {
        let (locks, label) = marks.get()?;
        Some(untrack(|| election_buttons(&locks, label)))
    });
    (action, marks).into_any()
}

fn dismiss_button(lock: ZnodePath) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let permissions = expect_context::<Permissions>();
    let path = lock.to_string();

    let dismiss = move || {
        let cluster = untrack(|| router.cluster());
        let lock = lock.clone();

        toasts.run(async move {
            api::dismiss_problem(&cluster, lock).await?;
            toasts.show_success("Dismissed the note.");
            Ok(())
        });
    };

    let disabled_reason = move || permissions.disabled_reason(&path, Permission::Mute);
    guarded_button("problem-dismiss", "Dismiss", disabled_reason, dismiss)
}

/// The cure for the problem of a queue, for the page of that queue.
pub(super) fn queue_cure(queue: ZnodePath) -> AnyView {
    let problems = expect_context::<OpenProblems>();
    let is_cure =
        move |problem: &ProblemRow| problem.cure.as_ref().is_some_and(|cure| cure.path == queue);
    cure(Memo::new(move |_| problems.find(&is_cure)))
}

/// The worst problem, at the top of the Overview.
pub(super) fn problem_banner(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let level = move || {
        let problem = problem.read();
        problem.as_ref().map_or(Level::Ok, problem_level)
    };
    let key = text_of(problem, |problem| problem.key.to_string());

    let banner = move || {
        view! {
            <section class="section first deadlocks" aria-label="Worst problem">
                <div class=move || format!("deadlock problem-banner is-{}", level_class(level())) data-testid="problem-banner">
                    {dynamic(move || level_mark(level()))}
                    <div class="grow">
                        <p class="deadlock-head"><span class="strong">{text_of(problem, |problem| problem.title.clone())}</span></p>
                        {problem_text(problem)}
                    </div>
                    <div class="deadlock-actions">
                        {cure(problem)}
                        <a class="button small" href=move || router.href(Page::Problem(key.get()))>"Show details"</a>
                    </div>
                </div>
            </section>
        }
    };

    when(move || problem.read().is_some(), banner).into_any()
}

fn report_button(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let key = text_of(problem, |problem| problem.key.to_string());

    let copy = move || {
        let cluster = untrack(|| router.cluster());
        let request = ProblemRequest {
            key: key.get_untracked(),
            at: None,
        };

        toasts.run(async move {
            let markdown = api::problem_markdown(&cluster, &request).await?;

            let (level, message) = match write_clipboard(&markdown).await {
                true => (Level::Ok, "Copied the report as Markdown."),
                false => (Level::Warn, "The browser did not allow this page to copy."),
            };
            toasts.show_message(level, message.to_owned());
            Ok(())
        });
    };

    guarded_button("problem-copy", "Copy report", || None, copy)
}

fn mute_control(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let permissions = expect_context::<Permissions>();

    let disabled_reason = Memo::new(move |_| {
        let problem = problem.read();
        let problem = problem.as_ref()?;
        let path = problem.finding.about.path().map_or("/", ZnodePath::as_str);
        let too_new = problem
            .incident
            .is_none()
            .then(|| text::PROBLEM_TOO_NEW.to_owned());

        permissions
            .disabled_reason(path, Permission::Mute)
            .or(too_new)
    });

    let is_muted = Memo::new(move |_| {
        problem
            .read()
            .as_ref()
            .is_some_and(|problem| problem.muted_until.is_some())
    });

    let option =
        |value: String, label: &'static str| view! { <option value=value>{label}</option> };
    let options = move || {
        let offered = MUTES.into_iter().chain(is_muted.get().then_some(UNMUTE));

        let mut options = vec![option(String::new(), "Mute alerts…")];
        options.extend(offered.map(|mute| option(mute.minutes.to_string(), mute.label)));
        options
    };

    let mute = move |event: web_sys::Event| {
        let incident = problem
            .read_untracked()
            .as_ref()
            .and_then(|problem| problem.incident);
        let (Ok(minutes), Some(id)) = (event_target_value(&event).parse::<u32>(), incident) else {
            return;
        };

        // The list is a menu, and shows no state.
        if let Some(list) = event.target() {
            let _ = js_sys::Reflect::set(&list, &"value".into(), &"".into());
        }

        let cluster = untrack(|| router.cluster());
        toasts.run(async move {
            api::mute_incident(&cluster, id, minutes).await?;

            toasts.show_success(match minutes {
                0 => "This problem causes alerts again.",
                _ => "This problem causes no alerts.",
            });
            Ok(())
        });
    };

    view! {
        <span class="action" title=move || disabled_reason.get()>
            <select
                aria-label="Mute alerts"
                aria-description=move || disabled_reason.get()
                prop:disabled=move || disabled_reason.with(Option::is_some)
                data-testid="problem-mute"
                on:change=mute
            >
                {dynamic(options)}
            </select>
        </span>
    }
    .into_any()
}
