//! The report for a post-mortem, in Markdown. It combines a problem, its incidents, the timelines of its locks and the audit log.

use std::collections::BTreeSet;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use zooscope_cluster::ProblemHistory;
use zooscope_protocol::duration::format_duration;
use zooscope_protocol::escape::escape_invisible;
use zooscope_protocol::history::{ContenderEnd, Incident, LockTimeline, RecordedContender};
use zooscope_protocol::problem::{ProblemRow, ProblemState};
use zooscope_protocol::{Event, Finding, Timestamp, ZnodePath};

use super::incidents::{ACTION_DELAY_MS, with_actions};
use crate::alerts::problem_link;
use crate::app::ClusterContext;

const MAX_LOCKS: usize = 10;
/// For each lock.
const MAX_CONTENDERS: usize = 1_000;
/// Actions are not counted.
const MAX_EVENTS: usize = 200;

struct Report {
    cluster: String,
    link: String,
    problem: ProblemRow,
    /// The newest first.
    incidents: Vec<Incident>,
    /// The start and the end of the newest occurrence. It ends now if it is open.
    period: (Timestamp, Timestamp),
    lock_count: usize,
    /// Of that period, for the locks that have a recording.
    timelines: Vec<LockTimeline>,
}

pub(super) async fn respond(
    context: &ClusterContext,
    history: ProblemHistory,
    at: Option<Timestamp>,
) -> Response {
    let ProblemHistory {
        row: problem,
        records,
    } = history;
    let now = at.unwrap_or_else(|| context.visible().now());
    let end = problem.until.unwrap_or(now);
    let start = problem
        .since
        .unwrap_or(Timestamp(end.0.saturating_sub(1_000)));

    let recorded = records.first().into_iter();
    let findings = recorded.flat_map(|record| record.findings());
    let findings = findings.chain([&problem.finding]).chain(&problem.symptoms);
    let locks: BTreeSet<ZnodePath> = findings.flat_map(Finding::locks).cloned().collect();

    let cluster = context.visible();
    let range = (
        start,
        now.min(Timestamp(end.0.saturating_add(ACTION_DELAY_MS))),
    );
    let mut timelines = Vec::new();
    for lock in locks.iter().take(MAX_LOCKS) {
        let timeline = cluster.lock_timeline(lock, range, MAX_CONTENDERS).await;
        timelines.extend(timeline.ok());
    }

    let report = Report {
        cluster: context.name().to_owned(),
        link: problem_link(&context.app.public_url, context.name(), Some(&problem.key)),
        incidents: with_actions(context, records).await,
        problem,
        period: (start, end),
        lock_count: locks.len(),
        timelines,
    };

    let content_type = [(header::CONTENT_TYPE, "text/markdown; charset=utf-8")];
    (content_type, report.markdown()).into_response()
}

impl Report {
    fn markdown(&self) -> String {
        let title = escape(&self.problem.title);
        let sentence = escape(&self.problem.sentence);
        let sections = [
            section(&format!("# {title}\n\n{sentence}"), &self.summary()),
            section("## Clients", &self.clients()),
            section("## Order of events", &self.events()),
            section("## Actions", &self.actions()),
            section("## Occurrences", &self.occurrences()),
        ];

        let sections: Vec<String> = sections.into_iter().flatten().collect();
        sections.join("\n")
    }

    fn summary(&self) -> Vec<String> {
        let problem = &self.problem;
        let mut lines = vec![
            format!("Cluster: {}", self.cluster),
            format!("Severity: {}", problem.finding.severity),
        ];

        let end = match (problem.until, problem.state) {
            (Some(until), _) => format!("{until:#}"),
            (None, ProblemState::Open) => "still open".to_owned(),
            (None, _) => "not confirmed yet".to_owned(),
        };
        lines.extend(problem.since.map(|since| format!("Detected: {since:#}")));
        lines.push(format!("End: {end}"));

        let duration = |since: Timestamp| format_duration(since.millis_until(self.period.1));
        let duration = problem.since.map(duration);
        lines.extend(duration.map(|duration| format!("Duration: {duration}")));
        lines.extend(self.blocked_time());
        lines.push(format!("Occurrences: {}", problem.count));

        if let Some(note) = &problem.finding.note {
            let text = note.text.iter();
            lines.extend(text.map(|text| format!("Note: {}", escape(text))));
            lines.extend(note.runbook.iter().map(|url| format!("Runbook: <{url}>")));
        }

        lines.push(format!("Link: <{}>", self.link));
        lines
    }

    /// The sum of the waits that overlap the newest occurrence, each from its own start. `None` for a problem without locks.
    fn blocked_time(&self) -> Option<String> {
        if self.timelines.is_empty() {
            return (self.lock_count > 0).then(|| "Blocked time: not recorded".to_owned());
        }

        let (start, end) = self.period;
        let wait_ms = |contender: &RecordedContender| {
            let until = contender.acquired.or(contender.ended).unwrap_or(end);
            let millis = contender.joined.millis_until(until.min(end));
            (until >= start && millis > 0).then_some(millis)
        };
        let timelines = self.timelines.iter();
        let contenders = timelines.flat_map(|timeline| &timeline.contenders);
        let waits: Vec<u64> = contenders.filter_map(wait_ms).collect();

        let bound = if self.is_recorded() { "" } else { "at least " };
        let total = format_duration(waits.iter().sum());
        let longest = format_duration(waits.iter().copied().max().unwrap_or(0));
        Some(format!(
            "Blocked time: {bound}{total} (waits: {}, longest: {longest})",
            waits.len()
        ))
    }

    /// Whether the timelines have every lock and contender, and no gap.
    fn is_recorded(&self) -> bool {
        let is_whole = |timeline: &LockTimeline| timeline.left_out == 0 && timeline.gaps.is_empty();
        self.timelines.len() == self.lock_count && self.timelines.iter().all(is_whole)
    }

    fn clients(&self) -> Vec<String> {
        let mut lines = Vec::new();
        for client in &self.problem.clients {
            let name = client.name.as_deref().unwrap_or("Unnamed client");
            let host = client.address.as_deref().unwrap_or("an unknown host");
            let session = client.session.map(|id| format!(", session `{id}`"));
            let role = if client.is_waiter { "waiter" } else { "holder" };

            lines.push(format!(
                "{} on {}{}: {role}",
                escape(name),
                escape(host),
                session.unwrap_or_default()
            ));
        }
        lines
    }

    /// Those of the newest occurrence.
    fn events(&self) -> Vec<String> {
        let last = Timestamp(self.period.1.0.saturating_add(ACTION_DELAY_MS));
        let mut events: Vec<(Timestamp, String)> = Vec::new();
        for timeline in &self.timelines {
            for contender in &timeline.contenders {
                events.extend(contender_events(&timeline.path, contender));
            }
        }

        events.retain(|(at, _)| *at <= last);
        events.sort_by_key(|(at, _)| *at);
        let is_cut = events.len() > MAX_EVENTS;
        if is_cut {
            events.drain(MAX_EVENTS / 2..events.len() - MAX_EVENTS / 2);
        }

        let since = self.problem.since;
        let newest = self.incidents.first().filter(|_| since.is_some());
        let actions = newest.into_iter().flat_map(|incident| &incident.actions);
        events.extend(actions.map(|action| (action.at, describe_action(action))));
        events.extend(since.map(|at| (at, "Zooscope detected the problem".to_owned())));
        let until = self.problem.until;
        events.extend(until.map(|at| (at, "The problem ended".to_owned())));
        events.sort_by_key(|(at, _)| *at);

        let lines = events.iter().map(|(at, text)| dated(*at, text));
        let mut lines: Vec<String> = lines.collect();
        if is_cut || !self.is_recorded() {
            lines.push("This list is incomplete. See the timelines of the locks.".to_owned());
        }
        lines
    }

    /// Those of all occurrences.
    fn actions(&self) -> Vec<String> {
        let incidents = self.incidents.iter().rev();
        let actions = incidents.flat_map(|incident| &incident.actions);
        let lines = actions.map(|action| dated(action.at, &describe_action(action)));
        let mut lines: Vec<String> = lines.collect();

        let mut incidents = self.incidents.iter();
        let is_cut = incidents.any(|incident| incident.actions_incomplete);
        if is_cut || self.incidents.len() < self.problem.count as usize {
            lines.push("This list may be incomplete. The audit log has all actions.".to_owned());
        } else if lines.is_empty() {
            lines.push("No actions were taken in Zooscope.".to_owned());
        }
        lines
    }

    fn occurrences(&self) -> Vec<String> {
        let describe = |incident: &Incident| {
            let Incident { id, since, .. } = incident;
            let duration = incident.until.map(|until| since.millis_until(until));
            let duration = duration.map_or_else(|| "open".to_owned(), format_duration);
            format!("{since:#}: incident {id}, {duration}")
        };

        self.incidents.iter().map(describe).collect()
    }
}

/// A heading and a list. `None` without lines.
fn section(heading: &str, lines: &[String]) -> Option<String> {
    (!lines.is_empty()).then(|| format!("{heading}\n\n- {}\n", lines.join("\n- ")))
}

fn dated(at: Timestamp, text: &str) -> String {
    format!("{at:#}: {}", escape(text))
}

fn contender_events(lock: &ZnodePath, contender: &RecordedContender) -> Vec<(Timestamp, String)> {
    let session = contender.session.map(|id| format!("Session {id}"));
    let name = contender.identity.clone().or(session);
    let name = name.unwrap_or_else(|| contender.name.clone());

    let mut events = vec![(contender.joined, format!("{name} requested {lock}"))];
    if let Some(at) = contender.acquired {
        let verb = if contender.observed {
            "acquired"
        } else {
            "held"
        };
        events.push((at, format!("{name} {verb} {lock}")));
    }

    let end = match (contender.end, contender.acquired) {
        (Some(ContenderEnd::Released), Some(_)) => "released",
        (Some(ContenderEnd::Released), None) => "stopped waiting for",
        (Some(ContenderEnd::SessionEnded), _) => "lost its session and left",
        (Some(ContenderEnd::ConsoleAction), _) => "was removed with Zooscope from",
        (Some(ContenderEnd::Expired), _) => "let its session expire and left",
        (Some(ContenderEnd::DeletedBy(session)), _) => {
            &format!("was removed by session {session} from")
        }
        (None, _) => "left",
    };
    let ended = contender.ended;
    events.extend(ended.map(|at| (at, format!("{name} {end} {lock}"))));
    events
}

fn describe_action(action: &Event) -> String {
    let note = action.note.as_ref().map(ToString::to_string);
    let note = note.unwrap_or_default();
    match &action.path {
        Some(path) => format!("{note} ({path})"),
        None => note,
    }
}

/// Client names, reasons and paths must not be rendered as markup.
fn escape(text: &str) -> String {
    let mut escaped = String::with_capacity(text.len());
    for c in escape_invisible(text).chars() {
        match c {
            '\n' | '\r' => escaped.push(' '),
            '\\' | '`' | '*' | '_' | '[' | ']' | '<' | '>' | '#' | '|' | '~' | '&' => {
                escaped.extend(['\\', c]);
            }
            c => escaped.push(c),
        }
    }

    escaped
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markup_in_names_is_escaped() {
        assert_eq!(escape("<b>*x*</b>"), r"\<b\>\*x\*\</b\>");
    }
}
