//! The output and the exit code of `problems`.

use std::collections::BTreeSet;

use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_protocol::fact::limit::LessonState;
use zooscope_protocol::finding::FindingRole;
use zooscope_protocol::history::problem::{ProblemClient, ProblemList, ProblemRow, ProblemState};
use zooscope_protocol::text::escape::quote_for_shell;
use zooscope_protocol::{Finding, Severity, Timestamp, ZnodePath};

use super::terminal::{Stream, Tone, hang, pad, width};
use super::{Failure, left_out, one_line};

const LABEL_WIDTH: usize = 12;
const MAX_NAMED_CLIENTS: usize = 5;
const EXPLAIN_HINT: &str = "Add --explain for the meaning and the fix of each problem.";

/// Formats the list of problems. It is printed after the text of [`describe_start`].
pub(super) fn describe(
    list: &ProblemList,
    start: &[StartCheck],
    explain: bool,
    now: Timestamp,
) -> String {
    if list.total == 0 && start.iter().any(StartCheck::is_problem) {
        return String::new();
    }

    if list.total == 0 {
        if list.incomplete {
            return Tone::Warning.paint("Problems are unknown: the data is not live.") + "\n";
        }

        let caveat = list
            .caveats
            .sentence()
            .map(|line| Tone::Muted.paint(line) + "\n");
        return Tone::Good.paint("No problems found.") + "\n" + &caveat.unwrap_or_default();
    }

    let describe = |problem| describe_problem(problem, explain, now);
    let problems: Vec<String> = list.items.iter().map(describe).collect();
    let omitted = left_out(list.total.saturating_sub(list.items.len() as u32));
    let hint = match explain {
        true => String::new(),
        false => format!("\n{}\n", Tone::Muted.paint(EXPLAIN_HINT)),
    };

    format!("{}{omitted}{hint}", problems.join("\n"))
}

/// Returns the failure for `--fail-on`, if an open problem reaches the threshold or if the list may
/// be incomplete.
pub(super) fn check(
    list: &ProblemList,
    start: &[StartCheck],
    threshold: Severity,
) -> Option<Failure> {
    let worst = list
        .items
        .iter()
        .filter(|problem| problem.state == ProblemState::Open)
        .map(|problem| problem.finding.severity)
        .chain(start.iter().filter_map(StartCheck::severity))
        .max();

    if let Some(worst) = worst.filter(|worst| *worst >= threshold) {
        return Some(Failure {
            exit_code: 3,
            message: format!("found a problem with the severity {}", worst.word()),
            refusal: None,
            fact: None,
        });
    }

    list.incomplete.then(incomplete)
}

pub(super) fn incomplete() -> Failure {
    Failure::runtime("problems may be missing, because the data is not live (not_live)")
}

pub(super) fn has_ensemble_problem(list: &ProblemList) -> bool {
    let mut problems = list.items.iter();
    problems
        .any(|problem| problem.state == ProblemState::Open && problem.finding.is_about_ensemble())
}

fn painted(level: Severity) -> String {
    Tone::from(level).paint(level.word())
}

fn describe_problem(problem: &ProblemRow, explain: bool, now: Timestamp) -> String {
    let label = match problem.state {
        ProblemState::Open => painted(problem.finding.severity),
        ProblemState::Unconfirmed => Tone::Muted.paint("unconfirmed"),
        ProblemState::Unwatched => Tone::Muted.paint("unwatched"),
        ProblemState::EndedBySetting => Tone::Muted.paint("ended by a setting"),
        ProblemState::Dismissed => Tone::Muted.paint("dismissed"),
        ProblemState::Resolved => Tone::Muted.paint("resolved"),
    };
    let title = match problem.count {
        0 | 1 => problem.title.clone(),
        count => format!("{} ({count} times)", problem.title),
    };

    // For a hold that still lasts, use the summary, because only the summary says how long the hold
    // has lasted.
    let sentence = match (problem.state, problem.finding.profile().role) {
        (ProblemState::Open, FindingRole::Hold) => problem.summary.text(now),
        _ => problem.sentence.clone(),
    };

    let note = problem.finding.note.as_ref();
    let explanation = explain.then(|| problem.finding.explanation());
    let paragraphs = [
        Some(title),
        Some(sentence),
        severity_reason(problem),
        problem
            .muted_until
            .map(|until| format!("Muted until {until:#}")),
        lesson(problem),
        clients(problem, false),
        clients(problem, true),
        blocked(problem),
        queue_state(problem),
        other_locks(problem),
        election_hint(problem),
        parking_hint(problem),
        note.map(|note| format!("Note: {note}")),
        explanation
            .as_ref()
            .map(|text| format!("Meaning: {}", text.meaning)),
        explanation
            .as_ref()
            .filter(|_| !problem.finding.has_own_advice())
            .map(|text| format!("Fix: {}", text.fix)),
    ];

    labelled(&label, paragraphs.into_iter().flatten())
}

/// Describes for each server whether ZooKeeper can start from its files.
pub(super) fn describe_start(checks: &[StartCheck]) -> String {
    let describe = |check: &StartCheck| {
        let label = check.severity().map_or_else(|| "start".to_owned(), painted);
        labelled(&label, check.paragraphs()) + "\n"
    };
    checks.iter().map(describe).collect()
}

/// Formats paragraphs beside a label, with the first paragraph as their title. A long label gets a
/// line of its own.
fn labelled(label: &str, paragraphs: impl IntoIterator<Item = String>) -> String {
    let columns = Stream::Output.text_width();
    let lines = |label: &str, text: &str| hang(&pad(label, LABEL_WIDTH), text, columns) + "\n";

    let mut paragraphs = paragraphs.into_iter().map(|text| one_line(&text));
    let title = Tone::Heading.paint(paragraphs.next().unwrap_or_default());
    let body: String = paragraphs.map(|text| lines("", &text)).collect();
    match width(label) < LABEL_WIDTH {
        true => lines(label, &title) + &body,
        false => format!("{label}\n{}{body}", lines("", &title)),
    }
}

fn severity_reason(problem: &ProblemRow) -> Option<String> {
    let reason = problem.finding.severity_reason(&problem.symptoms)?;
    Some(reason.statement.to_string())
}

fn lesson(problem: &ProblemRow) -> Option<String> {
    let lesson = problem.lesson?;
    Some(match (lesson.state, problem.incident) {
        (LessonState::Forgotten, _) | (_, None) => lesson.sentence(),
        (_, Some(id)) => format!(
            "{} If this was a fault, run `zooscope mark-fault {id}`.",
            lesson.sentence()
        ),
    })
}

fn queue_state(problem: &ProblemRow) -> Option<String> {
    Some(format!("Queue: {}", problem.queue_state?.label()))
}

fn blocked(problem: &ProblemRow) -> Option<String> {
    let count = problem.harm.blocked;
    (problem.state == ProblemState::Open && count > 0).then(|| format!("Blocked clients: {count}"))
}

fn other_locks(problem: &ProblemRow) -> Option<String> {
    let own = problem.finding.locks();
    let locks = problem.symptoms.iter().flat_map(Finding::locks);
    let others: BTreeSet<&str> = locks
        .filter(|lock| !own.contains(lock))
        .map(ZnodePath::as_str)
        .collect();

    let others = Vec::from_iter(others).join(", ");
    (!others.is_empty()).then(|| format!("Other affected locks include {others}"))
}

fn election_hint(problem: &ProblemRow) -> Option<String> {
    let locks = problem.possible_elections.iter();
    let locks: Vec<&str> = locks.map(ZnodePath::as_str).collect();

    (!locks.is_empty()).then(|| {
        format!(
            "If {} elects a leader, say so with `zooscope settings set PATH --kind election`.",
            locks.join(" or ")
        )
    })
}

fn parking_hint(problem: &ProblemRow) -> Option<String> {
    let fix = problem.fix.as_ref()?;
    let count = fix.count?;
    let queue = quote_for_shell(fix.path.as_str());

    Some(format!(
        "To park enough items, run `zooscope dead-letter {queue} --newest {count}`."
    ))
}

fn clients(problem: &ProblemRow, is_waiter: bool) -> Option<String> {
    let clients = problem.clients.iter();
    let mut clients = clients.filter(|client| client.is_waiter == is_waiter);
    let names: Vec<String> = clients
        .by_ref()
        .take(MAX_NAMED_CLIENTS)
        .map(ProblemClient::label)
        .collect();
    let others = if clients.next().is_some() {
        " and others"
    } else {
        ""
    };

    let heading = problem.client_heading(is_waiter);
    (!names.is_empty()).then(|| format!("{heading}: {}{others}", names.join(", ")))
}
