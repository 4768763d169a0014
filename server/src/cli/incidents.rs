//! `zooscope mute`, `zooscope unmute` and `zooscope mark-fault`.

use std::time::Duration;

use clap::Args;
use zooscope_protocol::api::command::{MarkAsFault, MuteIncident};
use zooscope_protocol::api::request::ProblemsRequest;
use zooscope_protocol::history::MuteRequest;
use zooscope_protocol::history::problem::{ProblemRow, ProblemState};
use zooscope_protocol::text::duration::parse_duration;
use zooscope_protocol::without_trailing_slash;

use super::client::{Client, ConnectionFlags, hide_direct_flags};
use super::terminal::visible_json;
use super::{Failure, one_line, print};

const MAX_LISTED: usize = 10;

#[derive(Debug, Args)]
#[command(mut_args(hide_direct_flags))]
pub(crate) struct IncidentFlags {
    /// The path of a lock or queue, the key of a problem, or the number of an incident.
    problem: String,
    /// Print the incident as JSON.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionFlags,
}

/// Parses a duration, and rounds it up to whole minutes.
pub(super) fn parse_minutes(text: &str) -> Result<u32, String> {
    let duration = parse_duration(text).map_err(|error| error.to_string())?;
    if duration < Duration::from_secs(60) {
        return Err("write a time from 1m to 7d".to_owned());
    }
    Ok(u32::try_from(duration.as_secs().div_ceil(60)).unwrap_or(u32::MAX))
}

/// Mutes the alerts of a problem for this many minutes. A value of 0 ends the mute.
pub(super) async fn mute(flags: &IncidentFlags, minutes: u32) -> Result<(), Failure> {
    let client = Client::connect(&flags.connection, true).await?;
    let id = find_incident(&client, &flags.problem).await?;

    let answer = client
        .write(&MuteIncident { id }, &MuteRequest { minutes })
        .await?;
    let incident = answer.parse()?;
    let title = one_line(&incident.finding.title());

    let output = match incident.muted_until {
        _ if flags.json => visible_json(&answer.value.to_string()),
        Some(until) => format!(
            "{title}\nMuted until {until:#}. An open alert stays open until the problem ends."
        ),
        None => format!("{title}\nUnmuted."),
    };
    print(output + "\n").map(drop)
}

pub(super) async fn mark_as_fault(flags: &IncidentFlags) -> Result<(), Failure> {
    let client = Client::connect(&flags.connection, true).await?;
    let id = find_incident(&client, &flags.problem).await?;

    let answer = client.write(&MarkAsFault { id }, &()).await?;
    let incident = answer.parse()?;
    let title = one_line(&incident.finding.title());

    let output = match incident.lesson {
        _ if flags.json => visible_json(&answer.value.to_string()),
        Some(lesson) => format!("{title}\n{}", lesson.sentence()),
        None => format!(
            "{title}\nIncident {id} is marked as a fault. It had not raised a limit, and now never will."
        ),
    };
    print(output + "\n").map(drop)
}

async fn find_incident(client: &Client, name: &str) -> Result<u64, Failure> {
    if let Ok(id) = name.parse() {
        return Ok(id);
    }

    let request = ProblemsRequest {
        limit: Some(10_000),
        ..ProblemsRequest::default()
    };
    let problems = client.read(&request).await?.items;

    let incident = select(&problems, name)?.incident;
    incident.ok_or_else(|| {
        Failure::runtime("this problem is not an incident yet, so it has no alert (not_found)")
    })
}

/// Finds the one problem that has `name` as its key or as one of its paths. Open and muted problems
/// take precedence over the others. The error lists keys that the user can try.
fn select<'a>(problems: &'a [ProblemRow], name: &str) -> Result<&'a ProblemRow, Failure> {
    let is_named = |problem: &&ProblemRow| {
        let mut paths = problem
            .finding
            .locks()
            .into_iter()
            .chain(problem.finding.about.path());
        problem.key.as_str() == name
            || paths.any(|path| path.as_str() == without_trailing_slash(name))
    };
    let is_current = |problem: &&ProblemRow| {
        problem.state == ProblemState::Open || problem.muted_until.is_some()
    };

    let mut named: Vec<&ProblemRow> = problems.iter().filter(is_named).collect();
    if named.iter().any(is_current) {
        named.retain(is_current);
    }

    let (message, candidates) = match named[..] {
        [problem] => return Ok(problem),
        [] => (
            format!("no problem matches `{name}` (not_found)"),
            problems.iter().filter(is_current).collect(),
        ),
        _ => (
            format!("several problems match `{name}` (bad_request)"),
            named,
        ),
    };
    let keys: Vec<&str> = candidates
        .iter()
        .take(MAX_LISTED)
        .map(|problem| problem.key.as_str())
        .collect();
    let hint = match keys.is_empty() {
        true => String::new(),
        false => format!("; use one of these keys: {}", keys.join(" ")),
    };
    Err(Failure::runtime(one_line(&(message + &hint))))
}
