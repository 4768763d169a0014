//! The commands `requeue` and `dead-letter`. If the path is a queue, they act on the items that the
//! flags select, or else on the one item that the queue's problems name.

use std::collections::BTreeMap;
use std::num::NonZeroU32;

use clap::Args;
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::action::{DeadLetter, Due, ItemState, RequeuePlace, ReturnPosition};
use zooscope_protocol::api::QueueBody;
use zooscope_protocol::api::request::{ProblemsRequest, QueueItemsRequest, QueueRequest};
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::text::escape::quote_for_shell;
use zooscope_protocol::text::moment::{ParseMomentError, parse_dated_moment};
use zooscope_protocol::{Action, FindingCode, QueueKind, RefusalCode, Target, ZnodePath};

use super::actions::{ActionFlags, connect_for_action, execute_action, read_live_node, target_of};
use super::client::Client;
use super::completeness::CompletenessFlag;
use super::item_jobs::{ItemJob, SelectionFlags, parse_count};
use super::terminal::note_unwrapped;
use super::{Failure, one_line};
use crate::clock;

const MAX_CANDIDATES: u32 = 10;
const DEAD_LETTER_PLACE: &str = "--to: a dead letter can only go to the end (not_allowed)";

#[derive(Debug, Args)]
pub(crate) struct RequeueFlags {
    /// The znode of an item, or a queue. Without a selection, a queue stands for the item that its
    /// problem names.
    #[arg(value_parser = ZnodePath::parse_typed)]
    path: ZnodePath,
    /// The place: old, end, front, priority=N, now, or a time. By default old for a single taken
    /// item, and otherwise end. With a selection, old selects only the taken items.
    #[arg(long, value_name = "PLACE", value_parser = parse_place)]
    to: Option<RequeuePlace>,
    /// Take an item from a consumer that may still be running. It may then be processed twice.
    #[arg(long)]
    force: bool,
    #[command(flatten)]
    selection: SelectionFlags,
    /// Bring dead letters back only while fewer than N items wait in their queue.
    #[arg(long, value_name = "N", value_parser = parse_count)]
    while_below: Option<NonZeroU32>,
    #[command(flatten)]
    completeness: CompletenessFlag,
    #[command(flatten)]
    action: ActionFlags,
}

#[derive(Debug, Args)]
pub(crate) struct DeadLetterFlags {
    /// The znode of an item, or a queue. Without a selection, a queue stands for the item that its
    /// problem names.
    #[arg(value_parser = ZnodePath::parse_typed)]
    path: ZnodePath,
    /// Select the N items that consumers would take last, or with --where the last N that match.
    #[arg(long, value_name = "N", value_parser = parse_count, conflicts_with = "all")]
    newest: Option<NonZeroU32>,
    #[command(flatten)]
    selection: SelectionFlags,
    #[command(flatten)]
    completeness: CompletenessFlag,
    #[command(flatten)]
    action: ActionFlags,
}

/// Parses a place. Unlike in the API, its time may be local.
fn parse_place(text: &str) -> Result<RequeuePlace, String> {
    match parse_dated_moment(text, Some(clock::utc_offset_minutes)) {
        Ok(time) => Ok(RequeuePlace::Due(Due::At(time))),
        Err(ParseMomentError::Invalid) => text.parse().map_err(str::to_owned),
        Err(error) => Err(error.to_string()),
    }
}

pub(super) async fn requeue(flags: &RequeueFlags) -> Result<(), Failure> {
    let job = flags.selection.job(&flags.path, None, flags.while_below)?;
    let client = connect_for_action(&flags.action, None).await?;

    let result = match job {
        Some(job) => requeue_selection(&client, job, flags).await,
        None => requeue_item(&client, flags).await,
    };
    result.map_err(|mut failure| {
        if failure.refusal == Some(RefusalCode::ConsumerAlive) {
            failure.message += "; to see that plan, add --force";
        }
        failure
    })
}

async fn requeue_selection(
    client: &Client,
    mut job: ItemJob,
    flags: &RequeueFlags,
) -> Result<(), Failure> {
    let request = QueueRequest {
        path: flags.path.clone(),
        at: None,
    };
    let is_dead = client.read(&request).await?.queue.kind == QueueKind::DeadLetter;
    let action = job_action(flags, is_dead).map_err(Failure::usage)?;

    job.filter.taken = matches!(action, JobAction::GiveBack { .. }).then_some(true);
    job.run(client, action, flags.completeness, &flags.action)
        .await
}

/// Chooses the job of `requeue`. Fails for a flag that this job would ignore.
fn job_action(flags: &RequeueFlags, is_dead: bool) -> Result<JobAction, &'static str> {
    let place = flags.to.unwrap_or(RequeuePlace::End);
    if flags.while_below.is_some() && !is_dead {
        return Err("--while-below: this flag is only for bringing dead letters back");
    }
    if flags.force && is_dead {
        return Err("--force: no consumer has a dead letter; remove the flag");
    }
    if flags.force && place != RequeuePlace::Old {
        return Err("--force: a job takes items from their consumers only with --to old");
    }

    let (priority, not_before) = match place {
        RequeuePlace::End if is_dead => return Ok(JobAction::Replay {}),
        _ if is_dead => return Err(DEAD_LETTER_PLACE),
        RequeuePlace::Front => return Err("--to: only a single item can go to the front"),
        RequeuePlace::Old => {
            return Ok(JobAction::GiveBack {
                to: ReturnPosition::Same,
                force: flags.force,
            });
        }
        RequeuePlace::End => (None, None),
        RequeuePlace::Priority(priority) => (Some(priority), None),
        RequeuePlace::Due(due) => (None, Some(due)),
    };
    Ok(JobAction::Requeue {
        priority,
        not_before,
    })
}

async fn requeue_item(client: &Client, flags: &RequeueFlags) -> Result<(), Failure> {
    let (to, force) = (flags.to, flags.force);
    let command = |item: &str, needs_force: bool| {
        let place = to.map(|place| format!(" --to {place}")).unwrap_or_default();
        let force = if force || needs_force { " --force" } else { "" };
        format!("requeue {item}{place}{force}")
    };

    let (target, queue) = find_item(client, &flags.path, &flags.action, command).await?;
    let state = match queue {
        Some(body) if body.queue.kind == QueueKind::DeadLetter => ItemState::Dead,
        Some(body) if is_taken(&body, &target.path) => ItemState::Taken { force },
        _ => ItemState::Waiting,
    };

    let action = state.requeue(target, to.unwrap_or(state.default_place()));
    let action = action.ok_or_else(|| {
        Failure::usage(match state {
            ItemState::Waiting => {
                "--to: no consumer has this item, so it is in its old place already (not_taken)"
            }
            ItemState::Taken { .. } => {
                "--to: a consumer has this item, so its places are old and end (taken)"
            }
            ItemState::Dead => DEAD_LETTER_PLACE,
        })
    })?;

    execute_action(client, action, &flags.action).await
}

pub(super) async fn dead_letter(flags: &DeadLetterFlags) -> Result<(), Failure> {
    let job = flags.selection.job(&flags.path, flags.newest, None)?;
    let client = connect_for_action(&flags.action, None).await?;
    if let Some(job) = job {
        let action = JobAction::DeadLetter {};
        return job
            .run(&client, action, flags.completeness, &flags.action)
            .await;
    }

    let (target, _) = find_item(&client, &flags.path, &flags.action, |item, _| {
        format!("dead-letter {item}")
    })
    .await?;

    let action = Action::DeadLetter(DeadLetter { target, to: None });
    execute_action(&client, action, &flags.action).await
}

/// Whether a consumer has claimed the item. A poison item never counts as taken, because an action
/// on it waits until it is free.
fn is_taken(body: &QueueBody, item: &ZnodePath) -> bool {
    body.queue.suspect_items().get(item) != Some(&FindingCode::PoisonLoop)
        && body
            .claims
            .iter()
            .any(|claim| claim.item_name == item.name())
}

/// Finds the item that `path` means, and its queue if it has one.
///
/// `command` formats the command to suggest for a candidate item. It gets the quoted path of the
/// candidate, and whether a connected consumer has it.
async fn find_item(
    client: &Client,
    path: &ZnodePath,
    flags: &ActionFlags,
    command: impl Fn(&str, bool) -> String,
) -> Result<(Target, Option<QueueBody>), Failure> {
    let node = read_live_node(client, path).await?;
    let owner = node.part_of.as_ref().filter(|_| node.recipe.is_none());
    let request = QueueRequest {
        path: owner.map_or(path, |owner| &owner.path).clone(),
        at: None,
    };

    // The code after this `match` runs only if `path` is the queue itself. Otherwise `path` is
    // taken as the item, with or without a queue.
    let body = match client.read(&request).await {
        Ok(body) if body.queue.path == *path => body,
        Err(failure) if failure.refusal != Some(RefusalCode::NoQueue) => return Err(failure),
        other => return Ok((target_of(&node), other.ok())),
    };

    let suspects = body.queue.suspect_items().into_iter();
    let mut suspects = Vec::from_iter(suspects.map(|(item, code)| (item.clone(), code)));
    if suspects.is_empty() {
        suspects = items_of_problems(client, path).await?;
    }
    // If the problems name exactly one item, that item is meant. Otherwise the command fails, and
    // suggests a command for each candidate.
    if let [(ref item, code)] = suspects[..] {
        let target = match poison_target(client, path).await? {
            Some(target) if code == FindingCode::PoisonLoop => target,
            _ => target_of(&read_live_node(client, item).await?),
        };
        return Ok((target, Some(body)));
    }

    let (reason, candidates) = match suspects.len() {
        0 => (
            "no problem names an item of this queue",
            first_items(client, path).await?,
        ),
        _ => (
            "problems name several items of this queue",
            suspects.iter().map(|(item, _)| item.clone()).collect(),
        ),
    };
    if candidates.is_empty() {
        return Err(Failure::runtime("the queue is empty (not_item)"));
    }

    for item in candidates {
        let arguments = command(
            &quote_for_shell(item.as_str()),
            is_taken(&body, &item)
                && !suspects.contains(&(item.clone(), FindingCode::ConsumerDisconnected)),
        );
        note_unwrapped(&one_line(&format!(
            "zooscope {arguments}{}",
            flags.connection.repeated()
        )));
    }
    Err(Failure::usage(format!(
        "{reason}; choose one, for example with a command above, or select many with --where or --all (not_item)"
    )))
}

/// Returns the items that the open problems of a queue name. These include the first item of a
/// queue that has stopped, and the item of a problem whose cause has disappeared for a moment.
async fn items_of_problems(
    client: &Client,
    queue: &ZnodePath,
) -> Result<Vec<(ZnodePath, FindingCode)>, Failure> {
    use FindingCode::{ItemWaitsLong, NoConsumer, PoisonLoop, StuckHead, TakenLong};

    let request = ProblemsRequest {
        open: Some(true),
        path: Some(queue.clone()),
        ..ProblemsRequest::default()
    };
    let problems = client.read(&request).await?.items;

    let items: BTreeMap<_, _> = problems
        .iter()
        .flat_map(|problem| problem.symptoms.iter().chain([&problem.finding]))
        .filter(|finding| finding.about.path() == Some(queue))
        .filter(|it| {
            matches!(
                it.code(),
                ItemWaitsLong | NoConsumer | PoisonLoop | StuckHead | TakenLong
            )
        })
        .filter_map(|finding| Some((finding.members.first()?.clone(), finding.code())))
        .collect();
    Ok(items.into_iter().collect())
}

/// Returns the target for the poison item of a queue, which may have no znode at the moment. The
/// suggested fix of its problem names the item's last znode, and the plan follows the item from
/// there.
async fn poison_target(client: &Client, queue: &ZnodePath) -> Result<Option<Target>, Failure> {
    let request = ProblemsRequest {
        open: Some(true),
        code: Some(FindingCode::PoisonLoop),
        path: Some(queue.clone()),
        ..ProblemsRequest::default()
    };

    let problems = client.read(&request).await?.items.into_iter();
    Ok(problems
        .filter_map(|problem| problem.fix)
        .find(|fix| fix.path == *queue && fix.kind == FixKind::DeadLetter)
        .and_then(|fix| fix.target))
}

async fn first_items(client: &Client, queue: &ZnodePath) -> Result<Vec<ZnodePath>, Failure> {
    let request = QueueItemsRequest {
        path: queue.clone(),
        limit: Some(MAX_CANDIDATES),
        ..QueueItemsRequest::default()
    };
    let items = client.read(&request).await?.page.items;
    Ok(items.into_iter().map(|item| item.path).collect())
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Timestamp;

    use super::*;

    #[test]
    fn place_takes_a_local_time() {
        let utc: Timestamp = "2030-01-15T12:00:00Z".parse().unwrap();
        let local = Timestamp(utc.0 - clock::utc_offset_minutes(utc) * 60_000);

        for (text, time) in [("2030-01-15 12:00", local), ("2030-01-15 13:00 +0100", utc)] {
            assert_eq!(parse_place(text), Ok(RequeuePlace::Due(Due::At(time))));
        }
        assert!(
            parse_place("15.01.2030")
                .unwrap_err()
                .contains("year first")
        );
    }
}
