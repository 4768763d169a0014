//! The report for a post-mortem, in Markdown. It combines a problem, its incidents, the timelines of its locks and the audit log.

use std::collections::BTreeSet;

use axum::http::header;
use axum::response::{IntoResponse, Response};
use zooscope_cluster::ProblemHistory;
use zooscope_protocol::duration::format_duration;
use zooscope_protocol::escape::escape_invisible;
use zooscope_protocol::event::ContenderEnd;
use zooscope_protocol::finding::Explanation;
use zooscope_protocol::history::{Incident, LockTimeline, RecordedContender};
use zooscope_protocol::problem::{Blocker, ProblemClient, ProblemRow, ProblemState};
use zooscope_protocol::request::LockTimelineRequest;
use zooscope_protocol::{Event, Finding, Timestamp, ZnodePath};

use crate::alerts::problem_link;
use crate::app::ClusterContext;
use crate::app::read::incidents::{ACTION_DELAY_MS, with_actions};

const MAX_LOCKS: usize = 10;
/// For each lock.
const MAX_CONTENDERS: u32 = 1_000;
/// Actions are not counted.
const MAX_EVENTS: usize = 200;
const REQUESTED: &str = "requested";

/// A line in the order of events.
struct Step {
    at: Timestamp,
    client: String,
    /// With its preposition, such as `stopped waiting for`.
    verb: String,
    lock: ZnodePath,
}

struct Report {
    cluster: String,
    link: String,
    problem: ProblemRow,
    /// The blockers of the newest occurrence, sorted from the longest hold to the shortest.
    blockers: Vec<Blocker>,
    /// Sorted from newest to oldest.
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
        row: mut problem,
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

    let until = now.min(Timestamp(end.0.saturating_add(ACTION_DELAY_MS)));
    let mut timelines = Vec::new();
    for lock in locks.iter().take(MAX_LOCKS) {
        // A problem may have begun in this millisecond, and an empty range is refused.
        let request = LockTimelineRequest {
            path: lock.clone(),
            from: Some(start.min(Timestamp(until.0.saturating_sub(1)))),
            to: Some(until),
            limit: Some(MAX_CONTENDERS),
        };
        timelines.extend(context.read(request).await.ok());
    }

    // An open problem has only its current clients, and is no incident in its first seconds.
    let current = if problem.since.is_some() {
        records.first()
    } else {
        None
    };
    let blockers = current
        .map(|record| record.blockers.clone())
        .unwrap_or_default();
    let clients = current.into_iter().flat_map(|record| &record.clients);
    for client in blockers
        .iter()
        .map(|blocker| &blocker.client)
        .chain(clients)
    {
        if !problem.clients.iter().any(|known| known.is_same(client)) {
            problem.clients.push(client.clone());
        }
    }

    let report = Report {
        blockers,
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
            section("## Holders", &self.holders()),
            self.item(),
            section("## Clients", &self.clients()),
            section("## Order of events", &self.events()),
            section("## Actions", &self.actions()),
            section("## Incidents", &self.incident_lines()),
            Some(self.explanation()),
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
        lines.extend(
            problem
                .queue_state
                .map(|state| format!("Queue: {}", state.label())),
        );

        let end = match (problem.until, problem.state) {
            (Some(until), ProblemState::Unwatched) => {
                format!("unknown, not watched since {until:#}")
            }
            (Some(until), _) => format!("{until:#}"),
            (None, ProblemState::Open) => "still open".to_owned(),
            (None, _) => "not confirmed yet".to_owned(),
        };
        lines.extend(problem.began.map(|began| format!("Began: {began:#}")));
        lines.extend(problem.since.map(|since| format!("Detected: {since:#}")));
        lines.push(format!("End: {end}"));

        let duration = |since: Timestamp| format_duration(since.millis_until(self.period.1));
        let duration = problem.began.map(duration);
        lines.extend(duration.map(|duration| format!("Duration: {duration}")));
        lines.extend(self.blocked_time());
        lines.push(format!("Incidents: {}", problem.count));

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

    /// Whether the timelines have every lock and contender, no gap and no thinned period.
    fn is_recorded(&self) -> bool {
        let is_whole = |timeline: &LockTimeline| {
            timeline.left_out == 0 && timeline.gaps.is_empty() && timeline.thinned.is_empty()
        };
        self.timelines.len() == self.lock_count && self.timelines.iter().all(is_whole)
    }

    fn explanation(&self) -> String {
        let Explanation { meaning, fix } = self.problem.finding.code().explanation();
        format!("## What this means\n\n{meaning}\n\n**Fix:** {fix}\n")
    }

    fn holders(&self) -> Vec<String> {
        let blockers = self.blockers.iter();
        blockers
            .map(|blocker| escape(&blocker.sentence()))
            .collect()
    }

    fn item(&self) -> Option<String> {
        let item = self.problem.item.as_ref()?;
        let znode = escape(item.znode.as_str());

        let data = match &item.data {
            None => "Its data is masked.".to_owned(),
            Some(data) if data.0.is_empty() => "It has no data.".to_owned(),
            Some(data) => {
                let part = if item.truncated {
                    "The start of its data"
                } else {
                    "Its data"
                };
                match as_text(&data.0, item.truncated) {
                    Some(text) => format!("{part}:\n\n{}", code_block(text)),
                    None => format!(
                        "{part}, in hexadecimal:\n\n{}",
                        code_block(&hex::encode(&data.0))
                    ),
                }
            }
        };
        Some(format!("## Item\n\nIts last znode was {znode}. {data}\n"))
    }

    /// Lists the blockers before the other clients.
    fn clients(&self) -> Vec<String> {
        let mut clients: Vec<&ProblemClient> = self.problem.clients.iter().collect();
        clients.sort_by_key(|client| !self.is_blocker(client));

        let describe = |client: &ProblemClient| {
            let name = escape(client.name.as_deref().unwrap_or("Unnamed client"));
            let host = escape(client.address.as_deref().unwrap_or("an unknown host"));
            let place = describe_location(client);
            let host = host + &place.unwrap_or_default();
            let session = client.session.map(|id| format!(", session `{id}`"));
            let role = self.role(client).map(|role| format!(": {role}"));
            format!(
                "{name} on {host}{}{}",
                session.unwrap_or_default(),
                role.unwrap_or_default()
            )
        };
        clients.into_iter().map(describe).collect()
    }

    fn is_blocker(&self, client: &ProblemClient) -> bool {
        self.blockers
            .iter()
            .any(|blocker| blocker.client.is_same(client))
    }

    /// `None` for a client that neither held a lock nor waited for one, such as a consumer.
    fn role(&self, client: &ProblemClient) -> Option<&'static str> {
        let is_deadlock = !self.problem.finding.deadlocked_locks().is_empty();
        if is_deadlock && !client.is_waiter {
            return Some("holder and waiter");
        }
        if self.is_blocker(client) {
            return Some("holder");
        }

        let timelines = self
            .timelines
            .iter()
            .filter(|timeline| client.znode.is_within(&timeline.path));
        let mut contenders = timelines.flat_map(|timeline| &timeline.contenders);
        let contender = contenders.find(|contender| contender.name == client.znode.name());
        let acquired =
            contender.and_then(|contender| Some((contender.joined, contender.acquired?)));

        match acquired {
            Some((joined, acquired))
                if client.is_waiter || joined < acquired && acquired > self.period.0 =>
            {
                Some("waiter, then got the lock")
            }
            _ if client.is_waiter => Some("waiter"),
            _ => self.problem.has_holders().then_some("holder"),
        }
    }

    /// Those of the newest occurrence.
    fn events(&self) -> Vec<String> {
        let last = Timestamp(self.period.1.0.saturating_add(ACTION_DELAY_MS));
        let mut steps = Vec::new();
        for timeline in &self.timelines {
            for contender in &timeline.contenders {
                steps.extend(contender_steps(&timeline.path, contender));
            }
        }

        steps.retain(|step| step.at <= last);
        steps.sort_by_key(|step| step.at);
        let mut events = fold_requests(&steps);
        let is_cut = events.len() > MAX_EVENTS;
        if is_cut {
            events.drain(MAX_EVENTS / 2..events.len() - MAX_EVENTS / 2);
        }

        let since = self.problem.since;
        let newest = if since.is_some() {
            self.incidents.first()
        } else {
            None
        };
        let actions = newest.into_iter().flat_map(|incident| &incident.actions);
        events.extend(actions.map(|action| (action.at, describe_action(action))));
        events.extend(since.map(|at| (at, "Zooscope detected the problem".to_owned())));
        let until = self.problem.until;
        events.extend(until.map(|at| (at, "The problem ended".to_owned())));
        events.sort_by_key(|(at, _)| *at);

        let lines = events.iter().map(|(at, text)| dated(*at, text));
        let mut lines: Vec<String> = lines.collect();
        if is_cut || !self.is_recorded() {
            lines.push("This list is incomplete. See each lock's timeline.".to_owned());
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

    fn incident_lines(&self) -> Vec<String> {
        let describe = |incident: &Incident| {
            let Incident { id, since, .. } = incident;
            let duration = incident.until.map(|until| since.millis_until(until));
            let duration = duration.map_or_else(|| "open".to_owned(), format_duration);
            format!("{since:#}: incident {id}, {duration}")
        };

        self.incidents.iter().map(describe).collect()
    }
}

/// To follow the address of a client. Its names need no escaping inside backticks.
fn describe_location(client: &ProblemClient) -> Option<String> {
    let location = client.location.as_deref()?;
    let Some(pod) = &location.pod else {
        return location
            .host
            .as_ref()
            .map(|host| format!(", host `{host}`"));
    };
    if location
        .foreign_address(client.address.as_deref())
        .is_some()
    {
        let address = location.address;
        return Some(format!(
            " (but its znode has the address {address} of pod `{pod}`)"
        ));
    }

    let node = pod.node.as_ref().map(|node| format!(" on node `{node}`"));
    Some(format!(", pod `{pod}`{}", node.unwrap_or_default()))
}

/// A heading and a list. `None` without lines.
fn section(heading: &str, lines: &[String]) -> Option<String> {
    (!lines.is_empty()).then(|| format!("{heading}\n\n- {}\n", lines.join("\n- ")))
}

fn dated(at: Timestamp, text: &str) -> String {
    format!("{at:#}: {}", escape(text))
}

/// Successive requests for one lock become one line.
fn fold_requests(steps: &[Step]) -> Vec<(Timestamp, String)> {
    const MAX_NAMES: usize = 5;

    let are_alike =
        |a: &Step, b: &Step| a.verb == REQUESTED && b.verb == REQUESTED && a.lock == b.lock;
    let describe = |run: &[Step]| {
        let Step {
            at,
            client,
            verb,
            lock,
        } = run.first()?;
        let [_, .., last] = run else {
            return Some((*at, format!("{client} {verb} {lock}")));
        };

        let names = run.iter().take(MAX_NAMES).map(|step| step.client.as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        let others = match run.len().saturating_sub(MAX_NAMES) {
            0 => String::new(),
            count => format!(" and {count} more"),
        };
        Some((
            *at,
            format!("{names}{others} {verb} {lock}, the last at {:#}", last.at),
        ))
    };

    steps.chunk_by(are_alike).filter_map(describe).collect()
}

fn contender_steps(lock: &ZnodePath, contender: &RecordedContender) -> Vec<Step> {
    let session = contender.session.map(|id| format!("Session {id}"));
    let known = contender.identity.as_ref().or(contender.client.as_ref());
    let name = known.cloned().or(session);
    let name = name.unwrap_or_else(|| contender.name.clone());
    let step = |at: Timestamp, verb: &str| Step {
        at,
        client: name.clone(),
        verb: verb.to_owned(),
        lock: lock.clone(),
    };

    let mut steps = Vec::new();
    if contender.acquired != Some(contender.joined) {
        steps.push(step(contender.joined, REQUESTED));
    }
    let verb = if contender.observed {
        "acquired"
    } else {
        "held"
    };
    steps.extend(contender.acquired.map(|at| step(at, verb)));

    let end = match (contender.end, contender.acquired) {
        (Some(ContenderEnd::Released), Some(_)) => "released",
        (Some(ContenderEnd::Released), None) => "stopped waiting for",
        (Some(ContenderEnd::SessionClosed), _) => "closed its session and left",
        (Some(ContenderEnd::SessionEnded), _) => "lost its session and left",
        (Some(ContenderEnd::ConsoleAction), _) => "was removed by a Zooscope user from",
        (Some(ContenderEnd::Expired), _) => "let its session expire and left",
        (Some(ContenderEnd::DeletedBy(session)), _) => {
            &format!("was removed by session {session} from")
        }
        (None | Some(ContenderEnd::ReleasedOrClosed), _) => "left",
    };
    steps.extend(contender.ended.map(|at| step(at, end)));
    steps
}

/// `None` for binary data. Truncated text may end within a character.
fn as_text(data: &[u8], is_truncated: bool) -> Option<&str> {
    let text = match str::from_utf8(data) {
        Ok(text) => text,
        Err(error) if is_truncated && error.error_len().is_none() => {
            str::from_utf8(&data[..error.valid_up_to()]).ok()?
        }
        Err(_) => return None,
    };
    (!text.contains('\0')).then_some(text)
}

/// The fence is longer than any in the text, so the text cannot end the block.
fn code_block(text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}\n{}\n{fence}", escape_invisible(text))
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
    fn data_cannot_end_its_code_block() {
        assert_eq!(code_block("a\n```\n<b>"), "````\na\n```\n<b>\n````");
        assert_eq!(as_text(&"aü".as_bytes()[..2], true), Some("a"));
        assert_eq!(as_text(b"\xff\x01", true), None);
    }

    #[test]
    fn foreign_connection_is_not_attributed_to_the_pod() {
        let pod = serde_json::json!({ "name": "a", "namespace": "shop" });
        let client = serde_json::json!({
            "znode": "/l/a",
            "is_waiter": false,
            "address": "10.9.9.9:40000",
            "location": { "address": "10.42.3.17", "source": "znode", "znode": "/l/a", "pod": pod },
        });

        assert_eq!(
            describe_location(&serde_json::from_value(client).unwrap()).unwrap(),
            " (but its znode has the address 10.42.3.17 of pod `shop/a`)"
        );
    }

    #[test]
    fn markup_in_names_is_escaped() {
        assert_eq!(escape("<b>*x*</b>"), r"\<b\>\*x\*\</b\>");
    }
}
