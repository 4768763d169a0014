//! The output and the exit code of `problems`.

use zooscope_protocol::finding::FindingRole;
use zooscope_protocol::problem::{ProblemClient, ProblemList, ProblemRow, ProblemState};
use zooscope_protocol::startup::StartCheck;
use zooscope_protocol::{Severity, Timestamp, ZnodePath};

use super::{Failure, left_out, one_line};

/// In characters, without the first column.
const TEXT_WIDTH: usize = 88;
const LABEL_WIDTH: usize = 12;
const MAX_NAMED_CLIENTS: usize = 5;
const EXPLAIN_HINT: &str = "\nAdd --explain for the meaning and the fix of each problem.\n";

/// The text that follows that of [`describe_start`].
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
        let text = if list.incomplete {
            "Problems are unknown: the data is not live."
        } else {
            "No problems found."
        };
        return format!("{text}\n");
    }

    let describe = |problem| describe_problem(problem, explain, now);
    let problems: Vec<String> = list.items.iter().map(describe).collect();
    let omitted = left_out(list.total.saturating_sub(list.items.len() as u32));
    let hint = if explain { "" } else { EXPLAIN_HINT };

    format!("{}{omitted}{hint}", problems.join("\n"))
}

/// The failure for `--fail-on`, if an open problem reaches the threshold or may be missing.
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
            message: format!("found a problem with the severity {}", severity(worst)),
            refusal: None,
            fact: None,
        });
    }

    let message = "cannot rule out problems, because the data is not live (not_live)";
    list.incomplete.then(|| Failure::runtime(message))
}

/// The word that the frontend uses.
fn severity(severity: Severity) -> &'static str {
    match severity {
        Severity::Info => "info",
        Severity::Warn => "warning",
        Severity::Critical => "critical",
    }
}

fn describe_problem(problem: &ProblemRow, explain: bool, now: Timestamp) -> String {
    let label = match problem.state {
        ProblemState::Open => severity(problem.finding.severity),
        ProblemState::Unconfirmed => "unconfirmed",
        ProblemState::Unwatched => "unwatched",
        ProblemState::Resolved => "resolved",
    };
    let title = match problem.count {
        0 | 1 => problem.title.clone(),
        count => format!("{} ({count} times)", problem.title),
    };

    // Only the summary has the length of a hold that still lasts.
    let sentence = match (problem.state, problem.finding.profile().role) {
        (ProblemState::Open, FindingRole::Hold) => problem.summary.text(now),
        _ => problem.sentence.clone(),
    };

    let note = problem.finding.note.as_ref();
    let explanation = explain.then(|| problem.finding.code().explanation());
    let paragraphs = [
        Some(title),
        Some(sentence),
        clients(problem, false),
        clients(problem, true),
        blocked(problem),
        election_hint(problem),
        note.map(|note| format!("Note: {note}")),
        explanation
            .as_ref()
            .map(|text| format!("Meaning: {}", text.meaning)),
        explanation
            .as_ref()
            .map(|text| format!("Fix: {}", text.fix)),
    ];

    labelled(label, paragraphs.into_iter().flatten())
}

/// Whether ZooKeeper starts from the files of each server.
pub(super) fn describe_start(checks: &[StartCheck]) -> String {
    let describe = |check: &StartCheck| {
        labelled(
            check.severity().map_or("start", severity),
            check.paragraphs(),
        ) + "\n"
    };
    checks.iter().map(describe).collect()
}

fn labelled(mut label: &str, paragraphs: impl IntoIterator<Item = String>) -> String {
    let mut text = String::new();
    for line in paragraphs.into_iter().flat_map(|text| wrap(&text)) {
        text += &format!("{label:LABEL_WIDTH$}{line}\n");
        label = "";
    }
    text
}

fn blocked(problem: &ProblemRow) -> Option<String> {
    let count = problem.harm.blocked;
    (problem.state == ProblemState::Open && count > 0).then(|| format!("Blocked clients: {count}"))
}

fn election_hint(problem: &ProblemRow) -> Option<String> {
    let locks = problem.possible_elections.iter();
    let locks: Vec<&str> = locks.map(ZnodePath::as_str).collect();

    (!locks.is_empty()).then(|| {
        format!(
            "If {} elects a leader, mark it in the console, or with kind = \"election\" in a [[recipe]].",
            locks.join(" or ")
        )
    })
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

/// A longer word, such as a path, stays whole, so that it can be copied.
fn wrap(text: &str) -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();

    for word in one_line(text).split(' ') {
        match lines.last_mut() {
            Some(line) if line.chars().count() + word.chars().count() < TEXT_WIDTH => {
                line.push(' ');
                line.push_str(word);
            }
            _ => lines.push(word.to_owned()),
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_short_and_keep_words_whole() {
        let path = "/a".repeat(TEXT_WIDTH);
        let text = format!("{}{path} end", "word ".repeat(20));

        let lines = wrap(&text);
        let lengths: Vec<usize> = lines.iter().map(String::len).collect();
        assert_eq!(lengths, [84, 14, path.len(), 3]);
        assert_eq!(lines.join(" "), text);
    }
}
