//! Plans actions on the newest revision of a cluster.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_changes::Payloads;
use zooscope_cluster::{Reread, WATCHES_INTERVAL};
use zooscope_model::{Revision, is_item_away, plan_following, unchecked_locks, views};
use zooscope_protocol::action::refusal::{OperationRefusal, ReadRefusal, RequestRefusal};
use zooscope_protocol::action::{Batch, DeadLetter, Due, Put, Requeue, SetAcl, SetData};
use zooscope_protocol::{Action, Plan, QueueKind, Refusal, Step, Timestamp, ZnodePath};

use super::tree::promise::add_promise;
use super::tree::undo::{PlannedUndo, plan_undo};
use crate::actions::run::acl::{acl_changed, hash_passwords};
use crate::actions::run::commit_marker::parent_effect;
use crate::actions::{ActionContext, check_live};
use crate::clock;

/// How long to wait for an item that is about to return to its queue.
const RETURN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait for the watches of a lock. Two queries may be needed, one second apart.
const HOLDER_CHECK_TIMEOUT: Duration = Duration::from_secs(3);

impl ActionContext {
    /// The newest revision, with current data about sessions and watches if the action depends on them.
    pub(in crate::actions) async fn fresh_revision(&self, action: &Action) -> Arc<Revision> {
        let depends_on_sessions = |action: &Action| matches!(action, Action::GiveBack(_));
        match action {
            Action::Revoke(target) | Action::Fix(target) => {
                if let Some(path) = views::lock_around(&self.mirror.current(), &target.path) {
                    self.cluster.refresh_watches(&path).await;
                }
            }
            Action::Release(_) | Action::Evict(_) => self.refresh_lock_watches(action).await,
            Action::GiveBack(_) => self.cluster.refresh_sessions().await,
            Action::Batch(batch) if batch.actions.iter().any(depends_on_sessions) => {
                self.cluster.refresh_sessions().await;
            }
            _ if is_item_away(&self.mirror.current(), action) => {
                let has_returned = |revision: &Revision| !is_item_away(revision, action);
                return self.mirror.wait_for(RETURN_TIMEOUT, has_returned).await;
            }
            _ => {}
        }

        self.mirror.current()
    }

    /// Polls the watches of an action's locks until the holder check is conclusive or times out.
    async fn refresh_lock_watches(&self, action: &Action) {
        let deadline = Instant::now() + HOLDER_CHECK_TIMEOUT;
        let oldest = clock::ago(WATCHES_INTERVAL);

        let reported_at = |revision: &Revision, lock: &ZnodePath| {
            revision
                .session_report
                .watches
                .get(lock)
                .map(|watches| watches.at)
        };

        let mut revision = self.mirror.current();
        loop {
            let locks = unchecked_locks(&revision, action, oldest);
            let remaining = deadline.saturating_duration_since(Instant::now());
            if locks.is_empty() || remaining.is_zero() || !revision.info.status.allows_actions() {
                return;
            }

            let last = locks
                .iter()
                .filter_map(|lock| reported_at(&revision, lock))
                .max()
                .unwrap_or_default();
            self.cluster
                .demand()
                .request_watches(&locks, Timestamp(last.0 + 1), Instant::now());

            let are_newer = |revision: &Revision| {
                locks
                    .iter()
                    .all(|lock| reported_at(revision, lock) > Some(last))
            };
            revision = self.mirror.wait_for(remaining, are_newer).await;
        }
    }

    /// Asks the servers who watches the znodes that an action changes. The plan mentions these watches.
    pub(in crate::actions) async fn refresh_watchers(&self, action: &Action) {
        if let Action::SetData(SetData { target, .. }) | Action::DeleteTree(target) = action {
            self.cluster.refresh_watches(&target.path).await;
        }
    }

    /// Waits until the mirror shows all confirmed writes, see [`zooscope_cluster::Mirror::refresh`]. Fails unless it is live.
    pub(in crate::actions) async fn catch_up(&self, reread: Reread<'_>) -> Result<(), Refusal> {
        let is_current = self.mirror.refresh(reread).await;
        check_live(&*self.mirror.outwait_lapse().await)?;

        match is_current {
            true => Ok(()),
            false => Err(ReadRefusal::MirrorOutdated.into()),
        }
    }

    /// Like [`Self::fresh_revision`], but outwaits a short lapse of the mirror, and fails if it may still be out of date.
    pub(in crate::actions) async fn live_revision(
        &self,
        action: &Action,
    ) -> Result<Arc<Revision>, Refusal> {
        // First, because sessions and watches are not queried during a lapse.
        self.mirror.outwait_lapse().await;

        let mut revision = self.fresh_revision(action).await;
        if !revision.info.status.allows_actions() {
            revision = self.mirror.outwait_lapse().await;
        }

        check_live(&revision)?;
        Ok(revision)
    }

    /// The plan of one transaction, and the data that it writes but does not contain.
    pub(in crate::actions) async fn make_plan(
        &self,
        revision: &Revision,
        action: &Action,
    ) -> Result<(Plan, Payloads), Refusal> {
        if let Action::Restore(restore) = action {
            return match plan_undo(self, restore).await? {
                PlannedUndo::Transaction(plan, payloads) => Ok((*plan, payloads)),
                PlannedUndo::Job(_) => Err(OperationRefusal::PlanMissing.into()),
            };
        }

        let mut plan = plan_following(revision, &self.digest_salt(), action)?;
        if let [
            Step::SetAcl {
                path, acl_version, ..
            },
        ] = plan.work.steps.as_slice()
        {
            self.check_acl_version(path, *acl_version).await?;
        }

        plan.work.preview = self.preview(revision, &plan).await;
        add_promise(self, revision, &mut plan).await?;

        // ACLs are replaced without a transaction, and so without a marker.
        if !matches!(plan.work.action, Action::SetAcl(_)) {
            let markers = parent_effect(revision);
            plan.effects.extend(markers.map(Into::into));
        }

        Ok((plan, Payloads::default()))
    }

    /// Refuses to replace an ACL that has changed. The mirror may not know, because a changed ACL fires no watch.
    pub(super) async fn check_acl_version(
        &self,
        path: &ZnodePath,
        acl_version: i32,
    ) -> Result<(), Refusal> {
        let Some(session) = self.mirror.session() else {
            return Ok(());
        };

        match session.stat(path).await {
            Ok(Some(stat)) if stat.aversion != acl_version => {
                self.mirror.read_again(vec![path.clone()]).await;
                Err(acl_changed(path))
            }
            // The execution checks it again.
            _ => Ok(()),
        }
    }

    /// Replaces `now` by the current time, and sets the directory for dead letters from the configuration.
    pub(in crate::actions) fn resolve_defaults(
        &self,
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
                    .and_then(|queue| self.app.config.dead_letters.directory_for(&queue));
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
                    action => self.resolve_defaults(revision, action),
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
}

pub(super) fn resolve_due(due: Due) -> Due {
    Due::At(due.time().unwrap_or_else(clock::now))
}

fn containing_queue(revision: &Revision, item: &ZnodePath) -> Option<ZnodePath> {
    let directory = item.parent()?;
    // Some queues have their items in a directory `entries`.
    let outer = directory.parent().filter(|_| directory.name() == "entries");
    let is_queue = |path: &ZnodePath| views::queue(revision, path).is_some();
    [outer, Some(directory)]
        .into_iter()
        .flatten()
        .find(is_queue)
}
