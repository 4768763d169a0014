//! The report of an incident, in Markdown. It has the facts of the incident's page, and is short
//! enough for a ticket.

use axum::http::header;
use axum::response::{IntoResponse, Response};
use zooscope_protocol::api::request::{
    BacklogProfileRequest, ContentionProfileRequest, ProblemRequest,
};
use zooscope_protocol::finding::summary::Phrase;
use zooscope_protocol::history::contention::UNKNOWN_HOLDERS;
use zooscope_protocol::history::problem::{
    ProblemClient, ProblemDetail, ProblemItem, ProblemRow, ProblemState, ProblemStep,
};
use zooscope_protocol::text::escape::{escape_invisible, escape_markdown as escape};
use zooscope_protocol::{FindingScope, Timestamp, ZnodePath};

use super::HttpError;
use crate::alerts::{incident_link, problem_link};
use crate::app::ClusterContext;

const MAX_SUSPECTS: usize = 3;
const MAX_WAITERS: usize = 5;
const MAX_STEPS: usize = 8;

pub(super) async fn respond(
    context: &ClusterContext,
    request: ProblemRequest,
) -> Result<Response, HttpError> {
    let now = request.at.unwrap_or_else(|| context.visible().now());
    let detail = context.read(request).await?;
    let problem = &detail.problem;

    let (public_url, cluster) = (&context.app.public_url, context.name());
    let link = match problem.current_incident() {
        Some(id) => incident_link(public_url, cluster, id),
        None => problem_link(public_url, cluster, Some(&problem.key)),
    };

    let paragraphs = [
        Some(format!("# {}", escape(&problem.title))),
        Some(escape(&describe_problem(problem, now))),
        list(&facts(problem, cluster, now)),
        explanation(context, problem, now).await,
        list(&steps(&detail)).map(|list| format!("## Timeline\n\n{list}")),
        problem.item.as_ref().map(describe_item),
        Some(format!("<{link}>\n")),
    ];
    let paragraphs: Vec<String> = paragraphs.into_iter().flatten().collect();

    let content_type = [(header::CONTENT_TYPE, "text/markdown; charset=utf-8")];
    Ok((content_type, paragraphs.join("\n\n")).into_response())
}

/// Returns the report's section on why the problem's lock was slow or its queue behind, starting an
/// hour before the problem. Returns `None` if there is nothing to say about the cause.
async fn explanation(
    context: &ClusterContext,
    problem: &ProblemRow,
    now: Timestamp,
) -> Option<String> {
    const CONTEXT_MS: i64 = 3_600_000;

    let began = problem.began.or(problem.since).unwrap_or(now);
    let from = Timestamp(began.0.saturating_sub(CONTEXT_MS));
    let times = (from, problem.until.unwrap_or(now));

    match &problem.finding.about {
        FindingScope::Lock(lock) => contention(context, lock, times).await,
        FindingScope::Queue(queue) => backlog(context, queue, times).await,
        _ => None,
    }
}

async fn contention(
    context: &ClusterContext,
    lock: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
) -> Option<String> {
    let request = ContentionProfileRequest {
        path: Some(lock.clone()),
        from: Some(from),
        to: Some(to),
        limit: Some(1),
        ..ContentionProfileRequest::default()
    };
    let profile = context.read(request).await.ok()?;

    let Some(explanation) = profile.explanation else {
        let is_unknown = profile.figures.lacks_holders && profile.figures.waiting_ms > Some(0);
        return is_unknown.then(|| format!("## Contention\n\n{UNKNOWN_HOLDERS}"));
    };
    let change = explanation.change.map(|it| (it.since, it.until));
    let causes = describe_causes(change, (profile.from, profile.to), &explanation.causes);
    Some(format!("## Contention\n\n{causes}"))
}

async fn backlog(
    context: &ClusterContext,
    queue: &ZnodePath,
    (from, to): (Timestamp, Timestamp),
) -> Option<String> {
    let request = BacklogProfileRequest {
        path: Some(queue.clone()),
        from: Some(from),
        to: Some(to),
        ..BacklogProfileRequest::default()
    };
    let mut profile = context.read(request).await.ok()?;

    let explanation = profile.queues.pop()?.explanation?;
    let change = explanation.change.map(|it| (it.since, it.until));
    let causes = describe_causes(change, (profile.from, profile.to), &explanation.causes);
    Some(format!("## Backlog\n\n{causes}"))
}

fn describe_causes(
    change: Option<(Timestamp, Option<Timestamp>)>,
    (from, to): (Timestamp, Timestamp),
    causes: &[impl ToString],
) -> String {
    let period = match change {
        Some((since, Some(until))) => format!("From {since:#} to {until:#}"),
        Some((since, None)) => format!("Since {since:#}"),
        // Without a change, the figures do not show when their cause began.
        None => format!("In the recording from {from:#} to {to:#}"),
    };
    let causes = causes.iter().map(|it| escape(&it.to_string()));
    format!("{period}: {}", Vec::from_iter(causes).join(" "))
}

fn list(lines: &[String]) -> Option<String> {
    (!lines.is_empty()).then(|| format!("- {}", lines.join("\n- ")))
}

/// Describes what the problem is. The duration and the action are left out, because the report has
/// separate lines for them.
fn describe_problem(problem: &ProblemRow, now: Timestamp) -> String {
    if !problem.recap.is_empty() {
        return Phrase::join(&problem.summary.headline, now) + ".";
    }

    let finding = &problem.finding;
    match (problem.state, finding.severity_reason(&problem.symptoms)) {
        (ProblemState::Open, Some(reason)) => format!("{} {}", finding.statement, reason.statement),
        (ProblemState::Open, None) => finding.statement.to_string(),
        _ => finding.past_sentence(),
    }
}

fn facts(problem: &ProblemRow, cluster: &str, now: Timestamp) -> Vec<String> {
    let state = match problem.state {
        ProblemState::Open => "still open",
        ProblemState::Unconfirmed => "unconfirmed",
        ProblemState::Unwatched => "no longer watched, so it may still exist",
        ProblemState::EndedBySetting => "ended by a setting, not by a recovery",
        ProblemState::Dismissed => "dismissed by an operator, without a recovery",
        ProblemState::Resolved if problem.has_returned => "resolved, but it came back later",
        ProblemState::Resolved => "resolved",
    };

    // Many reports are copied in the first seconds after a fix, before the end of the problem is
    // confirmed. The problem has no duration yet, so use the time for which its blocker held the
    // lock.
    let duration = problem
        .duration()
        .or_else(|| Some(problem.blockers.first()?.time_held()));
    let note = problem.finding.note.as_deref();

    let facts = [
        ("Cluster", Some(escape(cluster))),
        (
            "Severity",
            Some(format!("{}, {state}", problem.finding.severity.word())),
        ),
        (
            "Muted until",
            problem.muted_until.map(|until| format!("{until:#}")),
        ),
        ("Duration", duration.map(|duration| duration.text(now))),
        (
            "Queue",
            problem.queue_state.map(|state| state.label().to_owned()),
        ),
        (problem.client_heading(false), suspects(problem)),
        (problem.client_heading(true), waiters(problem)),
        ("Limit", problem.lesson.map(|lesson| lesson.sentence())),
        (
            "Note",
            note.and_then(|note| note.text.as_deref()).map(escape),
        ),
        (
            "Runbook",
            note.and_then(|note| note.runbook.as_ref())
                .map(|url| format!("<{url}>")),
        ),
    ];
    let line = |(name, value): (&str, Option<String>)| Some(format!("{name}: {}", value?));
    facts.into_iter().filter_map(line).collect()
}

fn suspects(problem: &ProblemRow) -> Option<String> {
    let others = problem.clients.iter().filter(|client| !client.is_waiter);
    let suspects = match &problem.blocking_client {
        Some(client) => vec![describe_client(client)],
        None => others.map(describe_client).collect(),
    };
    join_first(&suspects, MAX_SUSPECTS, "; ")
}

fn waiters(problem: &ProblemRow) -> Option<String> {
    let waiters = problem.clients.iter().filter(|client| client.is_waiter);
    let names: Vec<String> = waiters.map(|client| escape(&client.label())).collect();
    join_first(&names, MAX_WAITERS, ", ")
}

/// Joins the first `limit` texts, and appends "and others" if there are more. It gives no count,
/// because a problem stores only some of its clients.
fn join_first(texts: &[String], limit: usize, separator: &str) -> Option<String> {
    let others = if texts.len() > limit {
        " and others"
    } else {
        ""
    };
    Some(texts.chunks(limit).next()?.join(separator) + others)
}

fn steps(detail: &ProblemDetail) -> Vec<String> {
    let mut lines: Vec<String> = detail.steps.iter().map(describe_step).collect();

    // A long timeline keeps its first and last steps. One extra step is allowed, because the note
    // would take the same room.
    if lines.len() > MAX_STEPS + 1 {
        let middle = MAX_STEPS / 2..lines.len() - MAX_STEPS / 2;
        let note = format!("{} more steps, see the link", middle.len());
        lines.splice(middle, [note]);
    }

    if detail
        .incidents
        .first()
        .is_some_and(|incident| incident.actions_incomplete)
    {
        lines.push("Some actions may be missing. The audit log has all.".to_owned());
    }
    lines
}

fn describe_step(step: &ProblemStep) -> String {
    let time = match step.after {
        Some(after) => format!("Between {after:#} and {:#}", step.at),
        None => format!("{:#}", step.at),
    };
    let note = step.note.as_ref().map(|note| format!(": {}", escape(note)));

    format!(
        "{time}: {}{}",
        escape(&step.label),
        note.unwrap_or_default()
    )
}

fn describe_item(item: &ProblemItem) -> String {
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
    format!("The last znode of the item was {znode}. {data}")
}

fn describe_client(client: &ProblemClient) -> String {
    let parts = [
        Some(escape(
            client.name.as_deref().unwrap_or("an unnamed client"),
        )),
        client
            .address
            .as_ref()
            .map(|address| format!(" on {}", escape(address))),
        describe_location(client),
        client.session.map(|id| format!(", session `{id}`")),
    ];
    parts.into_iter().flatten().collect()
}

/// Describes the pod or host of a client, as text to append to the client's address. The names are
/// inside backticks, so they need no escaping.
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

/// Returns the data as text, or `None` if it is binary. Truncated data may end in the middle of a
/// character.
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

/// Wraps text in a Markdown code block. The fence is longer than any run of backticks in the text,
/// so the text cannot end the block.
fn code_block(text: &str) -> String {
    let longest = text.split(|c| c != '`').map(str::len).max().unwrap_or(0);
    let fence = "`".repeat(longest.max(2) + 1);
    format!("{fence}\n{}\n{fence}", escape_invisible(text))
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
