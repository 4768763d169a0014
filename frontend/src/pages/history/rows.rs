//! The entries of the history, grouped by day. Rows stay in place when the history is reloaded, so
//! that their links keep the focus.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::action::audit::{AuditDetailCode, AuditEntry, AuditKind, AuditOutcome};
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::problem::{ProblemRow, ProblemState};

use super::HistoryMemo;
use crate::components::{
    Icon, dynamic, icon, keyed_rows, level_class, level_mark, local_and_utc, local_seconds,
    mute_pill, path_text, problem_level, short_time, when,
};
use crate::format::{escape_invisible, format_duration};
use crate::lists::{ACTION_VERBS, HistoryEntry, HistoryKey};
use crate::pages::history::audit_entry::outcome_badge;
use crate::panels::problem::headline::{BlockerAs, headline, headline_detail, names_path};
use crate::panels::problem::parts::{
    ProblemMemo, problem_age, problem_part, problem_subject, state_pill,
};
use crate::router::{Page, Router};
use crate::state::{Stream, shows_files};
use crate::text;

pub(super) fn days(history: HistoryMemo) -> AnyView {
    let clock = expect_context::<Stream>().clock;
    let today = Memo::new(move |_| (!shows_files()).then(|| local_day(clock.present())));

    let keys: Memo<Vec<(String, HistoryKey)>> = Memo::new(move |_| {
        let history = history.get();
        let entries = history.iter().flat_map(|history| &history.entries);
        entries
            .map(|entry| (local_day(entry.start()), entry.key()))
            .collect()
    });
    let days = move || {
        let mut days: Vec<String> = keys.get().into_iter().map(|(day, _)| day).collect();
        days.dedup();
        days
    };

    let list = keyed_rows(days, move |day: String, _| {
        let date = day.clone();
        let title = move || match today.get() {
            Some(today) if today == date => "Today".to_owned(),
            _ => date.clone(),
        };
        let own_keys = move || {
            let own = keys.get().into_iter().filter(|(other, _)| *other == day);
            own.map(|(_, key)| key).collect::<Vec<_>>()
        };
        let rows = keyed_rows(own_keys, move |key, _| row(history, key));

        view! { <div class="history-day"><h2>{dynamic(title)}</h2> <ul>{rows}</ul></div> }
    });
    view! { <div class="panel history-list">{list}</div> }.into_any()
}

fn local_day(at: Timestamp) -> String {
    local_seconds(at).chars().take("2026-01-31".len()).collect()
}

fn row(history: HistoryMemo, key: HistoryKey) -> AnyView {
    let entry = Memo::new(move |_| {
        let history = history.get()?;
        history
            .entries
            .iter()
            .find(|entry| entry.key() == key)
            .cloned()
    });
    let time = move || {
        let at = entry.get()?.start();
        Some(view! { <time class="quiet num" title=local_and_utc(at)>{short_time(at)}</time> })
    };

    // Only an incident can change later, so other entries are read once.
    let (kind, cells) = match entry.get_untracked() {
        None => return ().into_any(),
        Some(HistoryEntry::Incident(first)) => {
            let problem = Memo::new(move |_| match entry.get()? {
                HistoryEntry::Incident(problem) => Some(*problem),
                _ => None,
            });
            ("incident", incident_cells(problem, incident_page(&first)))
        }
        Some(HistoryEntry::Action(action)) => ("action", action_cells(&action)),
        Some(HistoryEntry::Election(mark)) => {
            ("election", Cells::plain(Icon::SERVERS, mark.label(), None))
        }
        Some(HistoryEntry::Gap(gap)) => ("gap", gap_cells(&gap)),
    };
    let Cells {
        symbol,
        title,
        detail,
        end,
    } = cells;

    view! {
        <li class="history-row" data-testid="history-row" data-kind=kind>
            {dynamic(time)}
            <span class="history-symbol">{symbol}</span>
            <div class="history-text"><div class="history-title">{title}</div> {detail}</div>
            <div class="history-end">{end}</div>
        </li>
    }
    .into_any()
}

struct Cells {
    symbol: AnyView,
    title: AnyView,
    detail: AnyView,
    end: AnyView,
}

impl Cells {
    fn plain(symbol: Icon, title: String, detail: Option<String>) -> Self {
        let detail = detail.map(|detail| view! { <p class="headline-detail">{detail}</p> });

        Self {
            symbol: icon(symbol).into_any(),
            title: view! { <p class="headline">{title}</p> }.into_any(),
            detail: detail.into_any(),
            end: ().into_any(),
        }
    }
}

pub(super) fn incident_page(problem: &ProblemRow) -> Page {
    Page::Incident(problem.incident.unwrap_or_default().to_string())
}

fn incident_cells(problem: ProblemMemo, page: Page) -> Cells {
    let href = expect_context::<Router>().live_href(page);
    let state = |problem: &ProblemRow| (problem.state, problem_level(problem));

    let symbol = problem_part(problem, state, |(state, level)| match state {
        ProblemState::Open => level_mark(level).into_any(),
        ProblemState::Resolved => {
            view! { <span class="mark ok">{icon(Icon::CHECK)}</span> }.into_any()
        }
        ProblemState::EndedBySetting => icon(Icon::SETTINGS).into_any(),
        ProblemState::Dismissed => icon(Icon::PERSON).into_any(),
        ProblemState::Unconfirmed | ProblemState::Unwatched => icon(Icon::UNKNOWN).into_any(),
    });
    let end = problem_part(problem, state, move |(state, level)| {
        let (class, label) = match state {
            ProblemState::Open => (format!("pill {}", level_class(level)), "Open for "),
            ProblemState::Resolved => ("pill".to_owned(), "Lasted "),
            ProblemState::Unconfirmed
            | ProblemState::Unwatched
            | ProblemState::EndedBySetting
            | ProblemState::Dismissed => {
                return state_pill(problem);
            }
        };
        view! { <span class=class><span>{label} {problem_age(problem)}</span></span> }.into_any()
    });

    let lacks_path = move || !problem.read().as_ref().is_some_and(names_path);
    let title = view! {
        <a href=href data-testid="incident-link">{headline(problem, BlockerAs::Text)}</a>
        {when(lacks_path, move || problem_subject(problem))}
        {mute_pill(problem)}
    };

    Cells {
        symbol,
        title: title.into_any(),
        detail: headline_detail(problem),
        end,
    }
}

/// Returns the title of an action's entry. It uses the past tense only if the action was completed.
pub(super) fn action_title(action: &AuditEntry) -> String {
    let user = escape_invisible(&action.who);
    let verb = ACTION_VERBS
        .into_iter()
        .find(|(kind, _)| *kind == action.kind);

    let detail = action.detail.as_ref().map(|detail| detail.code());

    match (verb, action.outcome) {
        _ if detail == Some(AuditDetailCode::MarkedAsFault) => {
            format!("{user} marked an incident as a fault at")
        }
        (_, Some(AuditOutcome::Done))
            if action.kind == AuditKind::Delete && action.job.is_some() =>
        {
            format!("{user} deleted from")
        }
        (Some((_, verb)), Some(AuditOutcome::Done)) => format!("{user} {verb}"),
        _ => format!("{user}: {}", text::entry_action(action)),
    }
}

fn action_cells(action: &AuditEntry) -> Cells {
    let reason = action
        .reason
        .as_deref()
        .and_then(|reason| reason.lines().next());
    let reason = reason.map(|reason| format!("“{}”", escape_invisible(reason)));

    // For a release, the entry's path is the holder's znode. The lock and the holder's name are in
    // the entry's detail.
    let (title, path) = match &action.detail {
        Some(detail) if detail.code() == AuditDetailCode::LockReleased => (
            escape_invisible(&format!("{} {detail} by force", action.who)),
            None,
        ),
        _ => (action_title(action), action.path.as_deref().map(path_text)),
    };

    let change = action
        .detail
        .as_ref()
        .filter(|_| action.kind == AuditKind::Recipe);
    let change = change
        .map(|change| text::plain(&text::as_sentence(&escape_invisible(&change.to_string()))));

    let cells = Cells::plain(Icon::PERSON, title, reason.or(change));
    let path = path.map(|path| view! { <span class="problem-path mono">{path}</span> });

    let is_done = action.outcome == Some(AuditOutcome::Done);
    let outcome = (!is_done).then(|| outcome_badge(action));
    let href = expect_context::<Router>().live_href(Page::Audit(Some(action.audit_id.clone())));

    Cells {
        title: (cells.title, path).into_any(),
        end: view! { {outcome} <a class="link" href=href>"Audit entry"</a> }.into_any(),
        ..cells
    }
}

fn gap_cells(gap: &RecordingGap) -> Cells {
    let title = match gap.until {
        Some(until) => format!(
            "Nothing was recorded for {}",
            format_duration(gap.since.millis_until(until))
        ),
        None => "Nothing has been recorded since then".to_owned(),
    };

    Cells::plain(
        Icon::PAUSE,
        title,
        Some(text::plain(&gap.cause.to_string())),
    )
}
