//! The page of one problem, which is also its post-mortem: the blocker, what is left to do, and
//! what happened.

mod cycle;
mod dismissal;
mod figures;
mod lesson;
mod redirect;

use leptos::prelude::*;
use zooscope_protocol::api::link::LinkClient;
use zooscope_protocol::api::request::ProblemRequest;
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::history::Incident;
use zooscope_protocol::history::problem::{
    DISMISSED, ENDED_BY_SETTING, ProblemClient, ProblemDetail, ProblemItem, ProblemKey, ProblemRow,
    ProblemState, ProblemStep, StepKind,
};
use zooscope_protocol::{FindingCode, Timestamp};

use self::cycle::cycle_panel;
use self::dismissal::dismissal_note;
use self::figures::figures;
use self::lesson::lesson_note;
use self::redirect::redirect_to_subject;
use crate::browser::{find_element, set_focus};
use crate::components::{
    CopyButton, Icon, LinkSubject, configured_links, dynamic, error_state, evidence_links,
    finding_list, finding_note, footnote, icon, level_class, level_mark, local_and_utc,
    local_seconds, mute_pill, named_client_link, problem_level, prose, session_link, short_time,
    skeleton, watches_link, when,
};
use crate::format::{Level, NamedClient, UNKNOWN, format_preview, location_facts};
use crate::panels::events::action_line;
use crate::panels::problem::headline::recap_or_headline;
use crate::panels::problem::parts::{
    ProblemMemo, fix_actions, incident_key, is_newest, kind_buttons, named_client, page_of,
    problem_name, problem_part, problem_subject, scope_link, scope_page, state_pill,
};
use crate::panels::problem::timeline;
use crate::panels::problem::tools::{permalink, problem_tools};
use crate::router::{MOMENT, Page, Router};
use crate::state::{Fetch, OpenProblems, Stream, use_fetch, use_view, views};
use crate::{api, text};

pub(super) fn problem_page(key: String) -> AnyView {
    let key = ProblemKey(key);
    let is_permalink = key.incident().is_some();
    let view = use_view(move || views::Problem { key: key.clone() });

    // The link that led here no longer exists, so the page takes the focus.
    request_animation_frame(|| set_focus(find_element("#main")));

    let problem = view.select(|row| row.as_deref().cloned());
    let problem = if is_permalink {
        problem
    } else {
        redirect_to_subject(problem)
    };

    let error = Memo::new(move |_| {
        let is_missing = view.read(Option::is_none) == Some(true);
        view.refusal()
            .or_else(|| is_missing.then(|| text::NO_SUCH_PROBLEM.to_owned()))
    });
    let is_loaded = Memo::new(move |_| problem.read().is_some());

    let body = move || match error.get() {
        Some(error) => error_state("Could not load this problem", error),
        None if is_loaded.get() => untrack(|| problem_body(problem)),
        None => skeleton(6),
    };

    let router = expect_context::<Router>();
    view! {
        <section class="page scrolls problem-page" data-permalink=move || permalink(router, problem) aria-label="Problem" data-testid="problem-page">
            {problem_head(problem)}
            <div class="body problem-panels">{dynamic(body)}</div>
        </section>
    }
    .into_any()
}

fn problem_head(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let list = move || router.route().map(|route| route.list().href());

    let name = problem_name(problem);
    let name = move || {
        if problem.read().is_some() {
            name.get()
        } else {
            "Problem".to_owned()
        }
    };

    view! {
        <header class="page-head">
            <a class="link" href=list data-key="Escape">"Problems"</a>
            <span class="quiet">{icon(Icon::CHEVRON)}</span>
            <h1>{dynamic(name)}</h1>
            {problem_subject(problem)}
            {state_pill(problem)}
            {mute_pill(problem)}
            <span class="spacer"></span>
            {problem_tools(problem)}
        </header>
    }
    .into_any()
}

/// Loads the explanation of a problem and its incidents with their actions. They are loaded again
/// whenever the problem's row shows a change.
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
            problem.blockers.len(),
        );
        Some((
            router.cluster(),
            incident_key(problem),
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
    let detail = fetch_detail(problem);

    view! {
        <div class="problem-answer" data-testid="problem-answer">
            {recap_or_headline(problem)} {suspect_links(problem)}
        </div>
        {next_step(problem, detail)}
        {dismissal_note(problem)}
        {lesson_note(problem)}
        {return_note(problem)}
        {when(move || is_newest(problem), move || released_holders(problem))}
        {cycle_panel(problem)}
        {timeline::timeline(problem, detail)}
        {figures(problem, detail)}
        <div class="problem-columns">
            <div class="problem-panels">{steps_panel(problem, detail)} {symptoms_panel(problem)} {incidents_panel(problem, detail)}</div>
            <div class="problem-panels">{blocker_panel(problem)} {waiters_panel(problem)}</div>
        </div>
        {explanation(problem, detail)}
    }
    .into_any()
}

fn panel(title: &'static str, testid: &'static str, extra: AnyView, content: AnyView) -> AnyView {
    view! {
        <section class="panel" data-testid=testid>
            <header class="panel-head"><h2>{title}</h2> <span class="spacer"></span> {extra}</header>
            {content}
        </section>
    }
    .into_any()
}

fn to_do(level: Level, advice: AnyView, buttons: AnyView) -> AnyView {
    let class = level_class(level);

    view! {
        <section class=format!("panel problem-to-do is-{class}") data-testid="problem-to-do">
            <h2 class=class>{level_mark(level)} "To do"</h2>
            <div class="problem-advice">{advice}</div>
            <div class="problem-tools">{buttons}</div>
        </section>
    }
    .into_any()
}

/// Renders the advice and the fix for an open problem.
fn next_step(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
    let state = |problem: &ProblemRow| (problem.state, problem_level(problem));
    let advice = move || {
        let fix = match &*problem.read() {
            Some(problem) if problem.finding.has_own_advice() => Some(prose(&problem.sentence)),
            _ => detail.last_value(|detail| prose(&detail.explanation.fix)),
        };
        let note = problem
            .read()
            .as_ref()
            .and_then(|problem| finding_note(&problem.finding));
        let link = problem
            .read()
            .as_ref()
            .and_then(|problem| watches_link(&problem.finding));
        view! { <p>{fix} {link}</p> {note} }
    };

    problem_part(problem, state, move |(state, level)| match state {
        ProblemState::Open => {
            // The attribute `data-main-action` lets the shortcut `.` press the fix. "Dismiss" does
            // not get it, because it has no dialog, so a stray key must not trigger it.
            let main_action = move || {
                let kind = problem.read().as_ref()?.fix.as_ref().map(|fix| fix.kind);
                (kind != Some(FixKind::Dismiss)).then_some("")
            };
            let buttons = view! { {kind_buttons(problem)} <span class="main-fix" data-main-action=main_action>{fix_actions(problem)}</span> };
            to_do(level, dynamic(advice).into_any(), buttons.into_any())
        }

        ProblemState::EndedBySetting => footnote(ENDED_BY_SETTING),
        ProblemState::Dismissed => footnote(DISMISSED),
        ProblemState::Unwatched => footnote(text::PROBLEM_UNWATCHED),
        ProblemState::Unconfirmed | ProblemState::Resolved => ().into_any(),
    })
}

fn return_note(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let newest = |problem: &ProblemRow| problem.has_returned.then(|| page_of(problem));

    let note = move |page| {
        view! {
            <section class="panel problem-to-do is-warn" data-testid="problem-returned">
                <h2 class="warn">{level_mark(Level::Warn)} "Returned"</h2>
                <p class="problem-advice">"This problem came back after this incident."</p>
                <a class="button" href=router.live_href(page)>"Open latest"</a>
            </section>
        }
    };
    problem_part(problem, newest, move |page| page.map(note).into_any())
}

/// Shows the follow-up problem of a release, if there is one. A release does not stop the old
/// holder, and that is reported as a problem of its own.
fn released_holders(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let open_problems = expect_context::<OpenProblems>();

    let follow_up: ProblemMemo = Memo::new(move |_| {
        let problem = problem.read();
        let locks = problem.as_ref()?.finding.locks();

        open_problems.find(|other| {
            let is_same_lock = other
                .finding
                .about
                .path()
                .is_some_and(|path| locks.contains(&path));
            is_same_lock && other.finding.code() == FindingCode::ReleasedHolderAlive
        })
    });

    problem_part(
        follow_up,
        |other| (page_of(other), problem_level(other), other.sentence.clone()),
        move |(page, level, sentence)| {
            let advice = view! {
                <p>
                    {prose(&sentence)} " "
                    <a class="link" href=router.live_href(page)>"Show details"</a>
                </p>
            };
            to_do(level, advice.into_any(), fix_actions(follow_up))
        },
    )
}

fn steps_panel(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
    let steps = move || {
        if let Some(error) = detail.error() {
            return error_state("Could not load what happened", error.message());
        }

        let list = detail.last_value(|detail| {
            if detail.steps.is_empty() {
                return footnote("Nothing is recorded for this problem.");
            }

            let lines = detail.steps.iter().map(step_line).collect_view();
            let incomplete = detail.incidents.first().and_then(missing_actions_note);
            view! { <ul class="problem-lines">{lines}</ul> {incomplete} }.into_any()
        });
        list.unwrap_or_else(|| skeleton(3))
    };

    let muted = problem_part(
        problem,
        |problem| problem.muted_until,
        |until| {
            let note =
                until.map(|until| view! { <span class="soft">"Muted until " {date(until)}</span> });
            note.into_any()
        },
    );
    let links = (muted, rewind_link(problem), scope_link(problem)).into_any();

    panel(
        "What happened",
        "problem-steps",
        links,
        dynamic(steps).into_any(),
    )
}

fn missing_actions_note(incident: &Incident) -> Option<AnyView> {
    incident
        .actions_incomplete
        .then(|| footnote("Some actions may be missing here. See the audit log under History."))
}

fn step_line(step: &ProblemStep) -> AnyView {
    let (symbol, class) = match step.kind {
        StepKind::Began => (Icon::PLAY, "quiet"),
        StepKind::Detected => (Icon::WARN, "warn"),
        StepKind::Action => (Icon::PERSON, "ok"),
        StepKind::Attempt => (Icon::WARN, "warn"),
        StepKind::Administration | StepKind::Dismissed => (Icon::PERSON, "soft"),
        StepKind::HolderLeft => (Icon::LEAVE, "soft"),
        StepKind::HolderExpired => (Icon::LEAVE, "warn"),
        StepKind::Unwatched => (Icon::UNKNOWN, "quiet"),
        StepKind::EndedBySetting => (Icon::SETTINGS, "soft"),
        StepKind::Resolved => (Icon::CHECK, "ok"),
    };
    let note = step
        .note
        .clone()
        .map(|note| view! { ": " <span class="soft">{prose(&note)}</span> });

    // `after` is set if the console did not see the step happen. The line then names a period
    // instead of a time.
    let (time, period) = match step.after {
        Some(after) => (
            UNKNOWN.to_owned(),
            Some(format!(
                " between {} and {}",
                short_time(after),
                short_time(step.at)
            )),
        ),
        None => (short_time(step.at), None),
    };
    let exact_time = step.after.is_none().then(|| local_and_utc(step.at));

    view! {
        <li class="problem-step">
            <time class="quiet num" title=exact_time>{time}</time>
            <span class=class>{icon(symbol)}</span>
            <span>{step.label.clone()} {period} {note}</span>
        </li>
    }
    .into_any()
}

fn date(moment: Timestamp) -> AnyView {
    view! { <time class="num" title=local_and_utc(moment)>{local_seconds(moment)}</time> }
        .into_any()
}

fn rewind_link(problem: ProblemMemo) -> AnyView {
    let period = |problem: &ProblemRow| {
        (
            scope_page(&problem.finding.about).0,
            problem.since.zip(problem.ended_after.or(problem.until)),
        )
    };
    problem_part(problem, period, |(page, period)| {
        moment_link(page, period).into_any()
    })
}

/// Links to the middle of an incident that has ended.
fn moment_link(page: Page, period: Option<(Timestamp, Timestamp)>) -> Option<AnyView> {
    let router = expect_context::<Router>();
    let (since, until) = period?;
    if !page.has_past() {
        return None;
    }

    let middle = Timestamp(since.0.midpoint(until.0));
    let href = untrack(|| router.link(page))
        .with(MOMENT, &middle.to_string())
        .href();
    let label = format!("Rewind to {}", short_time(middle));

    Some(
        view! { <a class="button small" href=href data-testid="incident-moment">{label}</a> }
            .into_any(),
    )
}

fn symptoms_panel(problem: ProblemMemo) -> AnyView {
    problem_part(
        problem,
        |problem| problem.symptoms.clone(),
        |symptoms| {
            if symptoms.is_empty() {
                return ().into_any();
            }

            let list = view! { <div class="panel-body">{finding_list(&symptoms)}</div> };
            panel(
                "Symptoms",
                "problem-symptoms",
                ().into_any(),
                list.into_any(),
            )
        },
    )
}

/// Renders the earlier incidents of the problem, before the one that the page describes.
fn incidents_panel(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
    let is_recorded = Memo::new(move |_| {
        problem
            .read()
            .as_ref()
            .is_some_and(|problem| problem.since.is_some())
    });

    dynamic(move || {
        let lines: Vec<AnyView> = detail.last_value(|detail| {
            // The newest incident comes first. If the problem is recorded, that is the incident
            // which the page describes, so it is skipped.
            let earlier = detail.incidents.iter().skip(usize::from(is_recorded.get()));
            earlier.map(incident_line).collect()
        })?;

        (!lines.is_empty()).then(|| {
            let list = view! { <ul class="problem-lines">{lines}</ul> };
            panel("Earlier", "problem-earlier", ().into_any(), list.into_any())
        })
    })
    .into_any()
}

fn incident_line(incident: &Incident) -> AnyView {
    let href = expect_context::<Router>().live_href(Page::Incident(incident.id.to_string()));
    let (page, _) = scope_page(&incident.finding.about);
    let until = incident.ended_after.or(incident.until);
    let link = moment_link(page, Some(incident.since).zip(until));
    let began = incident.duration.map_or(incident.since, |it| it.since);
    let length = (incident.duration).map_or_else(|| UNKNOWN.to_owned(), |it| it.text(began));

    let actions = (!incident.actions.is_empty()).then(|| {
        let lines = incident.actions.iter().map(action_line).collect_view();
        view! { <ul class="lines">{lines}</ul> }
    });

    view! {
        <li data-testid="incident">
            <a class="link" href=href>{date(began)}</a> <span class="soft num">{length}</span> <span class="spacer"></span> {link}
            {actions}
            {missing_actions_note(incident)}
        </li>
    }
    .into_any()
}

/// The clients or the item that the blocker panel shows.
#[derive(Clone, PartialEq)]
struct Suspects {
    name: Option<String>,
    /// Whether `clients` are to blame, and not merely involved.
    are_blockers: bool,
    clients: Vec<ProblemClient>,
    item: Option<ProblemItem>,
}

impl Suspects {
    fn of(problem: &ProblemRow) -> Self {
        let named = problem.blocking_client.as_ref();

        let clients = match named {
            Some(client) => vec![client.clone()],
            None => problem
                .clients
                .iter()
                .filter(|client| !client.is_waiter)
                .cloned()
                .collect(),
        };
        let is_deadlock = problem.finding.code() == FindingCode::Deadlock;

        Self {
            name: if named.is_none() && !is_deadlock {
                problem.blocker.clone()
            } else {
                None
            },
            are_blockers: problem.blocker.is_some(),
            clients,
            item: problem.item.clone(),
        }
    }
}

fn suspect_links(problem: ProblemMemo) -> AnyView {
    configured_links(move || {
        let problem = problem.read();
        let problem = problem.as_ref()?;
        let suspects = Suspects::of(problem);

        Some(LinkSubject {
            clients: suspects.clients.iter().map(LinkClient::from).collect(),
            since: problem.began,
            until: problem.until,
        })
    })
}

fn blocker_panel(problem: ProblemMemo) -> AnyView {
    problem_part(problem, Suspects::of, |suspects| {
        let labels: Vec<_> = suspects.clients.iter().map(ProblemClient::label).collect();
        let name = suspects
            .name
            .filter(|name| !labels.contains(name))
            .map(|name| fact("Name", copyable(name, "name")));
        let data = suspects.item.and_then(|item| {
            let preview = format_preview(&item.data?.0);
            Some(fact(
                "Data",
                view! { <span class="mono">{preview}</span> }.into_any(),
            ))
        });

        let clients = suspects.clients.iter().flat_map(client_facts);
        let facts: Vec<AnyView> = name.into_iter().chain(data).chain(clients).collect();
        if facts.is_empty() {
            return ().into_any();
        }

        let title = if suspects.are_blockers {
            "Blocker"
        } else {
            "Clients"
        };
        let list = view! { <dl class="problem-lines">{facts}</dl> };
        panel(title, "problem-blocker", ().into_any(), list.into_any())
    })
}

fn client_facts(client: &ProblemClient) -> Vec<AnyView> {
    let label = client.label();
    let address = client.address.clone().filter(|address| *address != label);

    let mut facts = vec![fact("Client", client_link(client))];
    let places = location_facts(client.location.as_deref(), &label).into_iter();
    facts.extend(places.map(|(label, value)| fact(label, copyable(value, "name"))));
    facts.extend(address.map(|address| fact("Address", copyable(address, "address"))));
    facts.extend(client.session.map(|session| {
        let session = session.to_string();
        let href = expect_context::<Router>().live_href(Page::Session(session.clone()));
        let link = view! { <a class="link mono" href=href>{session.clone()}</a> <CopyButton value=session what="session"/> };
        fact("Session", link.into_any())
    }));
    facts
}

fn client_link(client: &ProblemClient) -> AnyView {
    match (named_client(client), client.session) {
        (NamedClient { name: None, .. }, Some(session)) => session_link(session, None),
        (client, _) => named_client_link(client),
    }
}

fn fact(name: &'static str, value: AnyView) -> AnyView {
    view! { <div class="problem-fact"><dt class="quiet">{name}</dt><dd>{value}</dd></div> }
        .into_any()
}

fn copyable(value: String, what: &'static str) -> AnyView {
    let shown = value.clone();
    view! { <span class="mono">{shown}</span> <CopyButton value=value what=what/> }.into_any()
}

fn waiters_panel(problem: ProblemMemo) -> AnyView {
    let waiters = |problem: &ProblemRow| {
        let waiters = problem.clients.iter().filter(|client| client.is_waiter);
        (
            problem.client_heading(true),
            waiters.cloned().collect::<Vec<_>>(),
        )
    };

    problem_part(problem, waiters, |(title, waiters)| {
        if waiters.is_empty() {
            return ().into_any();
        }

        let names = waiters
            .iter()
            .map(|client| view! { <li>{client_link(client)}</li> })
            .collect_view();
        let list = view! { <ul class="panel-body problem-waiters">{names}</ul> };
        panel(title, "problem-waiters", ().into_any(), list.into_any())
    })
}

fn explanation(problem: ProblemMemo, detail: Fetch<ProblemDetail>) -> AnyView {
    let sentence = problem_part(
        problem,
        |problem| problem.sentence.clone(),
        |sentence| view! { <p>{prose(&sentence)}</p> }.into_any(),
    );

    let meaning = move || detail.last_value(|detail| prose(&detail.explanation.meaning));
    let evidence = problem_part(
        problem,
        |problem| problem.finding.members.clone(),
        |members| evidence_links(&members).into_any(),
    );

    view! {
        <details class="detection problem-details" data-testid="problem-explanation">
            <summary class="quiet">"Details"</summary>
            {sentence}
            <p>{dynamic(meaning)}</p>
            {evidence}
        </details>
    }
    .into_any()
}
