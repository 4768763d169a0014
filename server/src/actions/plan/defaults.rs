//! Fills in the defaults of a requested action, so that planning it again later gives the same
//! plan.

use zooscope_model::{Revision, views};
use zooscope_protocol::action::job::JobAction;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::action::{Batch, DeadLetter, Due, Put, Requeue, SetAcl};
use zooscope_protocol::{Action, QueueKind, Refusal, ZnodePath};

use super::passwords::hash_passwords;
use crate::actions::caller::Caller;
use crate::clock;

/// Replaces `now` by the current time, and sets the directory for dead letters from the
/// configuration.
pub(super) fn resolve_defaults(
    caller: &Caller,
    revision: &Revision,
    action: &Action,
) -> Result<Action, Refusal> {
    Ok(match action.clone() {
        Action::Requeue(requeue) => Action::Requeue(Requeue {
            not_before: requeue.not_before.map(resolve_due),
            ..requeue
        }),
        Action::Put(put) => {
            // In a delay queue, the name of each item contains a time.
            let is_delay_queue = views::queue(revision, &put.queue)
                .is_some_and(|queue| queue.kind == QueueKind::Delay);
            let not_before = put
                .not_before
                .or_else(|| is_delay_queue.then_some(Due::Now));

            Action::Put(Put {
                not_before: not_before.map(resolve_due),
                ..put
            })
        }
        Action::DeadLetter(dead_letter) => {
            let configured = containing_queue(revision, &dead_letter.target.path)
                .and_then(|queue| caller.app.config.dead_letters.directory_for(&queue));
            if dead_letter.to.is_some() && dead_letter.to != configured {
                return Err(RequestRefusal::DeadLetterDirectoryGiven.into());
            }

            Action::DeadLetter(DeadLetter {
                to: configured,
                ..dead_letter
            })
        }
        Action::SetAcl(set_acl) => Action::SetAcl(SetAcl {
            acl: hash_passwords(set_acl.acl)?,
            ..set_acl
        }),
        Action::Batch(batch) => {
            let resolve = |action: &Action| match action {
                Action::Batch(_) => Err(RequestRefusal::BatchInBatch.into()),
                action => resolve_defaults(caller, revision, action),
            };

            let actions = batch
                .actions
                .iter()
                .map(resolve)
                .collect::<Result<_, _>>()?;
            Action::Batch(Batch { actions })
        }
        other => other,
    })
}

/// Hashes passwords, and resolves `now` once for all items.
pub(super) fn resolve_job_defaults(action: JobAction) -> Result<JobAction, Refusal> {
    Ok(match action {
        JobAction::Requeue {
            priority,
            not_before,
        } => JobAction::Requeue {
            priority,
            not_before: not_before.map(resolve_due),
        },
        JobAction::SetAcl { acl_version, acl } => JobAction::SetAcl {
            acl_version,
            acl: hash_passwords(acl)?,
        },
        other => other,
    })
}

fn resolve_due(due: Due) -> Due {
    Due::At(due.time().unwrap_or_else(clock::now))
}

fn containing_queue(revision: &Revision, item: &ZnodePath) -> Option<ZnodePath> {
    let is_queue = |path: &ZnodePath| views::is_queue(revision, path);
    let directory = item.parent()?;

    // Some queues have their items in a directory `entries`.
    if directory.name() == "entries"
        && let Some(outer) = directory.parent()
        && is_queue(&outer)
    {
        return Some(outer);
    }
    is_queue(&directory).then_some(directory)
}
