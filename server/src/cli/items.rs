//! The commands `requeue` and `dead-letter`. If the path is a queue, they act on the one item that
//! the queue's problems name.

use std::collections::BTreeMap;

use zooscope_protocol::action::{DeadLetter, ItemState, RequeuePlace};
use zooscope_protocol::api::QueueBody;
use zooscope_protocol::api::request::{ProblemsRequest, QueueItemsRequest, QueueRequest};
use zooscope_protocol::finding::FixKind;
use zooscope_protocol::text::escape::quote_for_shell;
use zooscope_protocol::{Action, FindingCode, QueueKind, RefusalCode, Target, ZnodePath};

use super::actions::{ActionFlags, connect_for_action, execute_action, read_live_node, target_of};
use super::client::Client;
use super::terminal::note_unwrapped;
use super::{Failure, one_line};

const MAX_CANDIDATES: u32 = 10;

pub(super) async fn requeue(
    path: &ZnodePath,
    to: Option<RequeuePlace>,
    force: bool,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    let command = |item: &str, needs_force: bool| {
        let place = to.map(|place| format!(" --to {place}")).unwrap_or_default();
        let force = if force || needs_force { " --force" } else { "" };
        format!("requeue {item}{place}{force}")
    };

    let client = connect_for_action(flags, None).await?;
    let (target, queue) = find_item(&client, path, flags, command).await?;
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
            ItemState::Dead => "--to: a dead letter can only go to the end (not_allowed)",
        })
    })?;

    execute_action(&client, action, flags)
        .await
        .map_err(|mut failure| {
            if failure.refusal == Some(RefusalCode::ConsumerAlive) {
                failure.message += "; to see that plan, add --force";
            }
            failure
        })
}

pub(super) async fn dead_letter(path: &ZnodePath, flags: &ActionFlags) -> Result<(), Failure> {
    let client = connect_for_action(flags, None).await?;
    let (target, _) = find_item(&client, path, flags, |item, _| {
        format!("dead-letter {item}")
    })
    .await?;

    execute_action(
        &client,
        Action::DeadLetter(DeadLetter { target, to: None }),
        flags,
    )
    .await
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
        "{reason}; choose one, for example with a command above (not_item)"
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
