//! The parts of a problem that its page, the list and the Overview share.

use leptos::prelude::*;
use zooscope_protocol::api::command;
use zooscope_protocol::api::request::ProblemRequest;
use zooscope_protocol::finding::{FixKind, HarmLevel};
use zooscope_protocol::history::problem::DismissRequest;
use zooscope_protocol::history::problem::{
    DISMISSED, ENDED_BY_SETTING, Fix, ProblemClient, ProblemKey, ProblemRow, ProblemState,
};
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{FindingCode, FindingScope, Permission, ZnodePath};

use crate::components::{
    Icon, SettingStart, copy_text, duration, dynamic, election_buttons, fix_button, guarded_button,
    guess_buttons, icon, level_pill, name_text, path_text, problem_level, setting_button, text_of,
};
use crate::format::{Level, NamedClient, UNKNOWN, format_number, identity_name};
use crate::panels::selection::left_over_button;
use crate::router::{Page, Router};
use crate::state::{ClusterState, OpenProblems, Permissions, Toasts};
use crate::{api, text};

pub(crate) type ProblemMemo = Memo<Option<ProblemRow>>;

/// Renders a part of a problem again only when that part changes, so that its links keep the focus.
pub(crate) fn problem_part<T: Clone + PartialEq + Send + Sync + 'static>(
    problem: ProblemMemo,
    select: fn(&ProblemRow) -> T,
    render: impl Fn(T) -> AnyView + Send + 'static,
) -> AnyView {
    let part = Memo::new(move |_| problem.read().as_ref().map(select));
    dynamic(move || part.get().map(|part| untrack(|| render(part)))).into_any()
}

pub(crate) fn page_of(problem: &ProblemRow) -> Page {
    Page::Problem(problem.key.to_string())
}

/// Returns the permanent page of a problem's incident, or `None` until the problem has become an
/// incident.
pub(crate) fn permalink_page(problem: &ProblemRow) -> Option<Page> {
    Some(Page::Incident(problem.current_incident()?.to_string()))
}

/// Whether the problem has not returned since this incident. Reactive.
pub(crate) fn is_newest(problem: ProblemMemo) -> bool {
    problem
        .read()
        .as_ref()
        .is_some_and(|problem| !problem.has_returned)
}

/// Returns the key of the incident that a row describes, or else the key of its problem.
pub(crate) fn incident_key(problem: &ProblemRow) -> ProblemKey {
    problem
        .current_incident()
        .map_or_else(|| problem.key.clone(), ProblemKey::of_incident)
}

/// Renders a note that says what the console could not see. Show it next to every "No problems
/// found".
pub(crate) fn caveat_note() -> AnyView {
    let problems = expect_context::<OpenProblems>();
    let has_evidence = expect_context::<ClusterState>().has_evidence;
    let sentence = Memo::new(move |_| {
        let sentence = problems.current(|list| list.caveats.sentence())?;
        sentence.filter(|_| has_evidence.get())
    });

    let note = |sentence: &'static str| view! { <p class="quiet footnote" data-testid="caveat">{sentence}</p> };
    dynamic(move || sentence.get().map(note)).into_any()
}

/// Renders a label with the severity of an open problem, or one that says that the problem has
/// ended.
pub(crate) fn state_pill(problem: ProblemMemo) -> AnyView {
    let state = |problem: &ProblemRow| (problem.state, problem_level(problem));
    let unsure = |label: &'static str, reason: &'static str| {
        view! { <span class="pill" title=reason>{label}</span> }.into_any()
    };

    problem_part(problem, state, move |(state, level)| match state {
        ProblemState::Open => level_pill(level),
        ProblemState::Unconfirmed => unsure("Unconfirmed", text::PROBLEM_UNCONFIRMED),
        ProblemState::Unwatched => unsure("Not watched", text::PROBLEM_UNWATCHED),
        ProblemState::EndedBySetting => unsure("Ended by a setting", ENDED_BY_SETTING),
        ProblemState::Dismissed => unsure("Dismissed", DISMISSED),
        ProblemState::Resolved => {
            view! { <span class="pill ok">{icon(Icon::CHECK)} "Resolved"</span> }.into_any()
        }
    })
}

/// Returns the name of a problem, which has at most six words and no path.
pub(crate) fn problem_name(problem: ProblemMemo) -> Signal<String> {
    text_of(problem, |problem| problem.finding.name())
}

/// Renders the lock, queue or directory that a problem is about. A server is not shown here, but as
/// the blocker.
pub(crate) fn problem_subject(problem: ProblemMemo) -> AnyView {
    let subject = |problem: &ProblemRow| {
        let locks = problem.finding.deadlocked_locks();
        let first = locks.first().copied().or(problem.finding.about.path());
        (first.cloned(), locks.len().saturating_sub(1))
    };

    problem_part(problem, subject, |(path, others)| {
        let path = path.map(
            |path| view! { <span class="problem-path mono">{path_text(path.as_str())}</span> },
        );
        let others =
            (others > 0).then(|| view! { <span class="quiet">{format!("+{others}")}</span> });
        (path, others).into_any()
    })
}

pub(crate) fn named_client(client: &ProblemClient) -> NamedClient {
    let (name, address) = (client.name.as_deref(), client.address.as_deref());
    NamedClient::new(client.label(), name, address)
}

pub(crate) fn problem_blocker(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let names = |problem: &ProblemRow| {
        let client = problem.blocking_client.as_ref().map(named_client);
        let name = client.and_then(|client| client.name);
        (identity_name(problem.blocker.as_deref()), name)
    };

    problem_part(problem, names, move |names| match names {
        (Some(label), Some(name)) => {
            let href = router.live_href(Page::Client(name));
            view! { <a class="link client-link" href=href>{name_text(&label)}</a> }.into_any()
        }
        (Some(label), None) => name_text(&label).into_any(),
        (None, _) => UNKNOWN.into_any(),
    })
}

/// The number of blocked clients. The console counts them only at locks.
pub(crate) fn blocked_count(problem: ProblemMemo) -> Signal<String> {
    text_of(problem, |problem| match problem.harm.blocked {
        0 => UNKNOWN.to_owned(),
        count => format_number(count.into()),
    })
}

/// The running age of an open problem, or the length of a resolved one.
pub(crate) fn problem_age(problem: ProblemMemo) -> AnyView {
    duration(move || problem.read().as_ref()?.duration(), || Level::Ok)
}

/// The page that shows the subject of a problem, and the text of a link to it.
pub(crate) fn scope_page(about: &FindingScope) -> (Page, &'static str) {
    match about {
        FindingScope::Lock(path) => (Page::Lock(path.to_string()), "Open lock"),
        FindingScope::Queue(path) => (Page::Queue(path.to_string()), "Open queue"),
        FindingScope::Directory(path) => (Page::Tree(Some(path.to_string())), "Open znode"),
        FindingScope::Sessions(_) => (Page::Waits, "Open wait graph"),
        FindingScope::Ensemble | FindingScope::Server(_) => (Page::Ensemble, "Open Ensemble"),
    }
}

pub(crate) fn scope_link(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();

    problem_part(
        problem,
        |problem| (!problem.finding.is_about_console()).then(|| scope_page(&problem.finding.about)),
        move |link| {
            let Some((page, label)) = link else {
                return ().into_any();
            };
            view! { <a class="button small" href=router.live_href(page) data-testid="problem-scope">{label}</a> }.into_any()
        },
    )
}

#[derive(Clone, Copy, PartialEq)]
enum MainAction {
    Fix,
    OpenScope,
    CopyReport,
}

/// Renders the main button of a problem: its fix, or else a link to its subject. For a problem that
/// has ended, the button copies the report.
pub(crate) fn main_action(problem: ProblemMemo) -> AnyView {
    let choose = |problem: &ProblemRow| match problem.state {
        ProblemState::Open if problem.fix.is_some() => MainAction::Fix,
        ProblemState::Open => MainAction::OpenScope,
        _ => MainAction::CopyReport,
    };

    problem_part(problem, choose, move |action| match action {
        MainAction::Fix => fix_action(problem),
        MainAction::OpenScope => scope_link(problem),
        MainAction::CopyReport => report_button(problem),
    })
}

/// Renders the button "This is normal…", which opens the setting of the problem's lock or queue so
/// that the user can raise its limit. It renders nothing unless the problem comes from an exceeded
/// limit.
pub(crate) fn normal_button(problem: ProblemMemo) -> AnyView {
    let start = |problem: &ProblemRow| {
        let is_alarm =
            problem.harm.level.is_problem() && problem.state != ProblemState::EndedBySetting;
        let limit = problem.finding.limit().filter(|_| is_alarm)?;
        Some(SettingStart {
            proposes: Some(limit),
            ..SettingStart::at(problem.finding.about.path()?)
        })
    };

    problem_part(problem, start, |start| {
        start
            .map(|start| setting_button("this-is-normal", "This is normal…", start))
            .into_any()
    })
}

/// Renders the buttons that correct the kind of a lock. They appear for a lock whose kind was
/// guessed, and for possible elections in a deadlock.
pub(crate) fn kind_buttons(problem: ProblemMemo) -> AnyView {
    let locks = |problem: &ProblemRow| {
        let guessed = problem
            .finding
            .about
            .path()
            .filter(|_| problem.is_guess)
            .cloned();
        let elections =
            (problem.harm.level == HarmLevel::Deadlock).then(|| problem.possible_elections.clone());
        (guessed, elections.unwrap_or_default())
    };

    problem_part(problem, locks, |(guessed, elections)| {
        (
            guessed.map(|lock| guess_buttons(&lock, DeclaredKind::Mutex)),
            election_buttons(&elections),
        )
            .into_any()
    })
}

pub(crate) fn fix_actions(problem: ProblemMemo) -> AnyView {
    (fix_action(problem), left_over_action(problem)).into_any()
}

fn left_over_action(problem: ProblemMemo) -> AnyView {
    let parent = |problem: &ProblemRow| {
        if problem.finding.code() != FindingCode::LeftOverDirectories {
            return None;
        }

        problem.finding.about.path().cloned()
    };

    problem_part(problem, parent, |parent| {
        parent.map(left_over_button).into_any()
    })
}

fn fix_action(problem: ProblemMemo) -> AnyView {
    // The target and the count are left out so that the button is not redrawn and keeps its focus.
    // The target changes often for a poison item, an item that fails again and again, because each
    // retry gives it a new znode.
    let fix = |problem: &ProblemRow| {
        let fix = problem.fix.clone()?;
        Some(Fix {
            target: None,
            count: None,
            ..fix
        })
    };

    problem_part(problem, fix, move |fix| {
        let button = fix.and_then(|fix| match fix.kind {
            FixKind::Dismiss => Some(dismiss_button(fix.path)),
            _ => fix_button(&fix, problem),
        });
        button.into_any()
    })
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
            api::send(
                &cluster,
                command::DismissProblem {},
                &DismissRequest { path: lock },
            )
            .await?;
            toasts.show_success("Dismissed the problem.");
            Ok(())
        });
    };

    let disabled_reason = move || permissions.disabled_reason(&path, Permission::Mute);
    guarded_button("problem-dismiss", "Dismiss", disabled_reason, dismiss)
}

/// The fix for the problem of a queue, for the page of that queue.
pub(crate) fn queue_fix(queue: ZnodePath, own_problem: ProblemMemo) -> AnyView {
    let problems = expect_context::<OpenProblems>();
    let is_fix =
        move |problem: &ProblemRow| problem.fix.as_ref().is_some_and(|fix| fix.path == queue);
    let problem = move || {
        own_problem
            .get()
            .filter(&is_fix)
            .or_else(|| problems.find(&is_fix))
    };
    fix_actions(Memo::new(move |_| problem()))
}

pub(super) fn report_button(problem: ProblemMemo) -> AnyView {
    let router = expect_context::<Router>();
    let toasts = expect_context::<Toasts>();
    let key = text_of(problem, |problem| incident_key(problem).0);

    let copy = move || copy_report(router, toasts, key.get_untracked());
    guarded_button("problem-copy-report", "Copy report", || None, copy)
}

pub(crate) const REPORT_COPIED: &str = "Copied the report as Markdown.";

pub(crate) fn copy_report(router: Router, toasts: Toasts, key: String) {
    let cluster = untrack(|| router.cluster());
    let request = ProblemRequest {
        key,
        at: untrack(|| router.route()?.moment()),
    };

    toasts.run(async move {
        let markdown = api::problem_markdown(&cluster, &request).await?;
        copy_text(toasts, &markdown, REPORT_COPIED).await;
        Ok(())
    });
}
