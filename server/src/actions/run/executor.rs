//! Executes one plan. The intent is written to the audit log before the transaction, and the
//! outcome after it.
//!
//! The plan was made from the mirror, which may be behind. So right before the transaction, a
//! separate ZooKeeper session reads the planned znodes again, and the execution fails if they have
//! changed. A transaction can check data versions, but not czxids or owners, so it could miss that
//! a znode was deleted and created again. Where that matters, the plan contains `Pin` and `Touch`
//! steps, which [`Transaction::build`] executes.
//!
//! The calls of [`reach`] are failpoints, at which tests pause the execution.

use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_changes::{Payloads, Saving, marker_directory};
use zooscope_cluster::Mirror;
use zooscope_cluster::zookeeper::{CommitError, Error, SessionHandle};
use zooscope_host::error_chain;
use zooscope_host::failpoint::reach;
use zooscope_model::{
    CommitMarker, ReleasedHolder, Revision, is_item_free, marker_of_plan, plan_following, views,
};
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditIdentity, AuditKind};
use zooscope_protocol::action::refusal::{AccessRefusal, ExecutionRefusal};
use zooscope_protocol::action::{ExecutionResult, ExpectedZnode, SetData};
use zooscope_protocol::api::ExecuteRequest;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Outcome, Plan, Refusal, RefusalCode, RevisionId, Step, ZnodePath};

use super::acl::{AclChange, replace_acls};
use super::job_session::JobSession;
use super::open_action::OpenAction;
use super::outcome::record_result;
use super::removal_marker::RemovalMarkers;
use super::snapshots::snapshots;
use super::transaction::{Commit, CommitResult, Failure, Transaction, VerifiedZnodes, read_znodes};
use super::{commit_marker, single_action};
use crate::access::Permit;
use crate::access::permission::affected_paths;
use crate::actions::caller::Caller;
use crate::actions::digest_key::without_undo;
use crate::actions::landmarks::read_landmarks;
use crate::actions::session::open_session;
use crate::audit::new_action;
use crate::clock;

/// How long a request tries to find out an unknown outcome before it leaves that to a background
/// task.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits until the mirror shows the result.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a request waits until a holder has released its lock.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to retry an action on a returning item, which consumers keep claiming and putting back.
/// The plan shows this time to the user.
const FREE_ITEM_TIMEOUT: Duration = Duration::from_secs(15);

/// The execution of one authorized plan: a single action, or one batch of a job.
#[derive(Debug)]
pub(super) struct Execution {
    pub(super) plan: Plan,
    permit: Permit,
    /// The fields that all audit entries of this execution share. The audit ID is also the name of
    /// the commit marker.
    pub(super) entry: AuditEntry,
    pub(super) payloads: Payloads,
    /// The sessions and markers of the job. A single action opens its own session.
    pub(super) job_session: Option<Arc<JobSession>>,
    /// The session that the transaction must use even if it is lost, because it owns the notice of
    /// a move or has read the evidence for the batch.
    pub(super) session: Option<SessionHandle>,
    /// How far the job has come with this transaction.
    pub(super) progress: Option<AuditDetail>,
    marker: Marker,
    /// The markers that the transaction has created.
    marker_paths: Vec<ZnodePath>,
}

/// Whether the transaction may run without a [commit marker](commit_marker), the znode that shows
/// after a lost connection whether it was committed.
///
/// Without a marker, the console deduces the outcome from whether the znodes in the audit log still
/// exist. An action on an item that consumers keep putting back is retried with other znodes, but
/// the log names only those of the first attempt. Such an action can therefore be retried only with
/// a marker.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Marker {
    /// This is the first attempt, which runs without a marker if none can be created.
    Preferred,
    /// The first attempt ran without a marker, so there will be no second attempt.
    Missing,
    /// This is a retry. Its znodes differ from those in the audit log, so only the marker can show
    /// its outcome.
    Required,
}

impl Execution {
    pub(super) fn new(
        caller: &Caller,
        plan: Plan,
        permit: Permit,
        request: &ExecuteRequest,
        audit_id: &str,
    ) -> Self {
        let entry = AuditEntry {
            undoes: match &plan.work.action {
                Action::Restore(restore) => Some(restore.audit_id.clone()),
                _ => None,
            },
            ..action_entry(caller, request, audit_id, plan.work.action.kind().into())
        };

        let mut execution = Self {
            plan,
            permit,
            entry,
            payloads: Payloads::default(),
            job_session: None,
            session: None,
            progress: None,
            marker: Marker::Preferred,
            marker_paths: Vec::new(),
        };
        execution.update_target();

        execution
    }

    /// Copies the path and the identity of the plan's target into the audit entry.
    fn update_target(&mut self) {
        let work = &self.plan.work;

        if let Some(reviewed) = work.action.target() {
            // An item that consumers keep putting back into its queue may have a new znode since
            // the review. The plan's first identity is the current znode.
            let current = work.identities.first().map(ExpectedZnode::target);
            let target = current.as_ref().unwrap_or(reviewed);

            self.entry.path = Some(target.path.to_string());
            let has_stat = work.identities.iter().all(ExpectedZnode::has_stat);
            self.entry.identity = has_stat.then_some(AuditIdentity {
                czxid: target.czxid,
                version: target.version,
                session: target.session,
            });
        } else {
            let path = match &work.action {
                Action::Restore(_) => Some(&self.plan.scope),
                action => action.path(),
            };
            self.entry.path = path.map(ToString::to_string);
        }
    }

    /// Executes the plan, and waits until the mirror shows the result.
    pub(super) async fn run(mut self, caller: &Caller) -> Result<ExecutionResult, Refusal> {
        let (outcome, refusal, commit) = match self.execute(caller).await? {
            Ok(commit) => (Outcome::Done, None, commit),
            Err(Failure::Refused { refusal, .. }) => {
                (Outcome::Refused, Some(refusal), Commit::default())
            }
            Err(Failure::Unknown { .. } | Failure::Undecidable) => {
                (Outcome::Unknown, None, Commit::default())
            }
        };

        let mirrored = caller.mirror.wait_for(MIRROR_TIMEOUT, |revision| {
            outcome != Outcome::Done || self.is_mirrored(revision, &commit)
        });
        let revision = mirrored.await.id;

        let created = commit.created.into_iter().next().map(|(_, new)| new);
        let audit_id = self.entry.audit_id;
        Ok(ExecutionResult {
            outcome,
            refusal,
            revision,
            audit_id,
            created,
            gone: commit.gone,
        })
    }

    /// Whether a revision shows the result of the transaction.
    pub(super) fn is_mirrored(&self, revision: &Revision, commit: &Commit) -> bool {
        let work = &self.plan.work;

        work.deleted_znodes()
            .all(|znode| !Mirror::contains(revision, &znode.path, znode.czxid))
            && work.steps.iter().all(|step| was_written(revision, step))
            && commit
                .created
                .iter()
                .all(|(_, created)| was_created(revision, &self.plan, created))
    }

    /// Records the intent in the audit log, commits the plan, and records the outcome.
    ///
    /// The intent comes first, so that no change is missing from the log and the outcome can be
    /// found out after a crash. Fails only before anything is sent to ZooKeeper: in read-only mode,
    /// or if the intent cannot be written. All later failures are in the [`CommitResult`].
    pub(super) async fn execute(&mut self, caller: &Caller) -> Result<CommitResult, Refusal> {
        let Caller { app, cluster, .. } = caller;
        if app.config.read_only {
            return Err(AccessRefusal::ReadOnlyMode.into());
        }

        reach("reviewed").await;
        // The intent names the approver. Without one it has the progress, from which the outcome
        // gets it even after a crash.
        let progress = self.progress.take().map(Statement::from);
        self.entry.detail = self.entry.detail.take().or_else(|| progress.clone());
        app.audit.record_intent(&self.entry, &self.plan).await?;
        self.entry.detail = progress.or(self.entry.detail.take());
        reach("intent").await;

        // Only one action at a time may change a lock. Otherwise a second release could delete the
        // successor of the verified holder.
        let before = caller.mirror.current();
        let znodes = self.plan.work.identities.iter();
        let locks = znodes
            .filter_map(|znode| views::lock_of(&before, &znode.path))
            .collect();
        let turn = caller.busy_locks.wait_for_turn(locks).await;

        let mut result = self.commit_when_free(caller).await;
        if let Ok(commit) = &mut result {
            drop(turn);
            commit.gone = wait_for_revoke(caller, &self.plan).await;
        } else if let Err(Failure::Unknown { has_marker }) = result {
            // The transaction may or may not have been committed. If ZooKeeper cannot tell in time,
            // a background task keeps asking.
            let action = OpenAction {
                entry: self.entry.clone(),
                plan: Some(self.plan.clone()),
                has_marker,
            };
            match tokio::time::timeout(RESOLVE_TIMEOUT, action.resolve(&cluster.config)).await {
                Ok(resolved) => result = self.with_likely_cause(resolved),
                Err(_) => action.resolve_later(app, cluster),
            }
        }

        if result.is_ok() {
            let released = ReleasedHolder::of_plan(&before, &self.plan, clock::now());
            caller.mirror.add_released_holders(&released);
        }

        let is_recorded = record_result(app, cluster, &self.entry, Some(&self.plan), &result).await;
        reach("concluded").await;

        if let Some(job) = &self.job_session
            && is_recorded
            && !writes_tree(&self.plan)
        {
            let markers = std::mem::take(&mut self.marker_paths);
            job.retire_markers(caller, markers).await;
        }

        // No watch reports a changed ACL, so the mirror must read these znodes again.
        if let Some(changes) = AclChange::all_of(&self.plan) {
            let paths = changes.into_iter().map(|change| change.znode.path);
            caller.mirror.read_again(paths.collect()).await;
        }

        // ZooKeeper sends no event about a znode that the console may not read.
        if let Some(znode) = self.plan.work.unreadable_znode() {
            caller.mirror.read_again(vec![znode.path.clone()]).await;
        }

        Ok(result)
    }

    /// Blames the size of the data if a transaction with large data was lost. A server that
    /// receives too large a request closes the connection without giving a reason.
    fn with_likely_cause(&self, result: CommitResult) -> CommitResult {
        match result {
            Err(Failure::Refused { refusal, .. })
                if refusal == ExecutionRefusal::NotCommitted.into()
                    && has_large_data(&self.plan) =>
            {
                Err(Failure::refused(ExecutionRefusal::LikelyTooLarge))
            }
            result => result,
        }
    }

    /// Commits the plan. Most plans get one attempt.
    ///
    /// The exception is an action on a returning item: an item that consumers keep claiming and
    /// putting back into the queue. Such an action races with the consumers. It is planned and
    /// tried again whenever no consumer has the item, until [`FREE_ITEM_TIMEOUT`] has passed.
    async fn commit_when_free(&mut self, caller: &Caller) -> CommitResult {
        let Caller {
            app,
            cluster,
            principal,
            ..
        } = caller;
        let session = match (self.session.clone(), &self.job_session) {
            (Some(session), _) => session,
            (None, Some(job)) => job.get(caller).await?,
            (None, None) => open_session(&cluster.config).await?,
        };

        // `is_item_free` returns `None` unless the action is about a returning item.
        if is_item_free(&caller.mirror.current(), &self.plan.work.action).is_none() {
            return self.commit(&session, caller).await;
        }

        let deadline = Instant::now() + FREE_ITEM_TIMEOUT;
        loop {
            let revision = caller.mirror.current().id;

            // The item may have a new path since the last attempt, and the permit must cover that
            // path.
            caller.check_role()?;
            self.permit = app.authorizer.transfer_permit(
                principal,
                &self.permit,
                affected_paths(&self.plan),
            )?;

            // Retry only if a consumer was faster, and only if the first attempt had a commit
            // marker.
            let result = self.commit(&session, caller).await;
            let Err(Failure::Refused { refusal, .. }) = &result else {
                return result;
            };
            if !matches!(refusal.code, RefusalCode::Taken | RefusalCode::Changed)
                || self.marker == Marker::Missing
            {
                return result;
            }

            self.marker = Marker::Required;
            self.plan = wait_until_free(caller, &self.plan, revision, deadline).await?;
            self.update_target();
        }
    }

    /// Makes one attempt to commit the plan.
    ///
    /// This verifies the planned znodes, builds the transaction with its commit marker, and saves
    /// the old content in the audit log for an undo. These steps take time, so the znodes are
    /// verified once more right before the transaction is sent.
    async fn commit(&mut self, session: &SessionHandle, caller: &Caller) -> CommitResult {
        let audit = &caller.app.audit;
        let plan = &self.plan;
        let entry = &self.entry;
        let payloads = &self.payloads;
        if !self.permit.covers(&entry.cluster, &affected_paths(plan)) {
            tracing::error!(
                audit_id = entry.audit_id,
                "the permit does not cover the plan"
            );
            return Err(Failure::refused(ExecutionRefusal::PermitForOtherPaths));
        }

        // ZooKeeper cannot change ACLs in a transaction.
        if let Some(changes) = AclChange::all_of(plan) {
            return replace_acls(session, &changes, entry, caller).await;
        }

        let znodes = read_znodes(session, plan, payloads).await?;
        reach("read").await;
        let revision = caller.mirror.current();
        let has_parent =
            self.job_session.is_some() && revision.tree.get(&marker_directory()).is_some();
        let mut has_marker = has_parent
            || commit_marker::create_parent(session).await?
            || self.marker == Marker::Required;
        let action = single_action(&plan.work.action).kind();
        let marker = marker_of_plan(action, plan, &revision);
        drop(revision);
        reach("prepared").await;

        // If the transaction gets no commit marker, the audit log must say so before the commit.
        // After a crash, the console would otherwise take the missing marker as proof that nothing
        // was committed.
        let mut transaction = Transaction::build(session, plan, entry, payloads, &znodes).await?;
        if has_marker {
            transaction.push(commit_marker::create_marker(&entry.audit_id, &marker), None);
        } else {
            audit
                .record_missing_marker(&entry.audit_id)
                .await
                .map_err(Refusal::from)?;
            self.marker = Marker::Missing;
        }

        self.save_changed(session, &transaction, &znodes, caller)
            .await?;
        reach("kept").await;

        // Other clients may have changed the znodes in the meantime.
        transaction.verify_again(session, plan, payloads).await?;
        reach("read_again").await;

        // The mirror may show the changes before the reply arrives, and perhaps without a marker.
        let marker_path = commit_marker::path(&entry.audit_id);
        let mut announcement = Announcement::new(&caller.mirror, marker_path.clone(), marker);

        let mut removals =
            RemovalMarkers::of(plan, action, &entry.audit_id, &caller.mirror.current());
        let mut result = loop {
            let result = if has_marker {
                removals
                    .commit(session, &transaction, plan, payloads)
                    .await?
            } else {
                session.commit(&transaction.writes).await
            };

            match result {
                Err(CommitError::Refused {
                    index,
                    source: Error::QuotaExceeded,
                }) if transaction.skip_trial_claims(session, plan, index).await? => {}
                result => break result,
            }
        };
        let marker_index = has_marker.then(|| transaction.writes.len() - 1);

        // If an ACL or a hard quota has refused only the marker, commit again without it. Even a
        // transaction that deletes znodes can be refused, because its own deletions make no room
        // below a hard quota.
        if let Err(CommitError::Refused {
            index,
            source: Error::QuotaExceeded | Error::NoAuth,
        }) = result
            && Some(index) == marker_index
            && self.marker == Marker::Preferred
        {
            audit
                .record_missing_marker(&entry.audit_id)
                .await
                .map_err(Refusal::from)?;
            self.marker = Marker::Missing;
            has_marker = false;
            transaction.pop();
            transaction.verify_again(session, plan, payloads).await?;
            result = session.commit(&transaction.writes).await;
        }

        let created = result
            .map_err(|error| self.failure_of(error, &transaction, marker_index, has_marker))?;

        announcement.created = Some(created.clone());
        drop(announcement);
        if has_marker {
            self.marker_paths = removals.paths().chain([marker_path]).collect();
        }
        reach("committed").await;

        self.prune_markers(session, caller).await;
        Ok(Commit {
            created: transaction.created_paths(plan, created),
            ..Commit::default()
        })
    }

    /// Decides whether a failed commit was refused or has an unknown outcome. `marker_index` is the
    /// position that the commit marker had in the transaction.
    fn failure_of(
        &self,
        error: CommitError,
        transaction: &Transaction,
        marker_index: Option<usize>,
        has_marker: bool,
    ) -> Failure {
        match error {
            // The commit marker already exists, so an earlier request with the same idempotency key
            // has sent this transaction. The outcome is found out from the data of that marker.
            CommitError::Refused {
                index,
                source: Error::NodeExists,
            } if Some(index) == marker_index => Failure::Unknown { has_marker },
            CommitError::Refused { index, source } => {
                transaction.refusal(&self.plan, index, &source)
            }
            CommitError::Failed(error) if error.is_refusal() => error.into(),
            CommitError::Failed(error) => {
                tracing::warn!(audit_id = self.entry.audit_id, error = %error_chain(&error), "the outcome is unknown");
                Failure::Unknown { has_marker }
            }
        }
    }

    /// Deletes expired markers in the background. A job does that only once.
    async fn prune_markers(&self, session: &SessionHandle, caller: &Caller) {
        let is_due = match &self.job_session {
            Some(job) => job.begin_pruning(caller).await,
            None => true,
        };

        if is_due {
            let session = session.clone();
            let audit_id = self.entry.audit_id.clone();
            tokio::spawn(async move { commit_marker::prune(&session, &audit_id).await });
        }
    }

    /// Saves the znodes that the transaction will change or delete in the audit log, so that the
    /// action can be undone.
    async fn save_changed(
        &self,
        session: &SessionHandle,
        transaction: &Transaction,
        znodes: &VerifiedZnodes,
        caller: &Caller,
    ) -> Result<(), Failure> {
        if self.payloads.saving == Saving::Nothing || returns_items(&self.plan.work.action) {
            return Ok(());
        }

        let mut snapshots =
            snapshots(session, &self.plan, transaction, znodes, &self.payloads).await?;
        if snapshots.is_empty() {
            return Ok(());
        }

        snapshots.extend(read_landmarks(caller, session).await);
        let saved = caller
            .app
            .audit
            .save_snapshots(&self.entry, snapshots)
            .await;
        saved.map_err(|error| Refusal::from(error).into())
    }
}

/// Tells the console's own mirror of a transaction before it is sent, and of its end when dropped.
struct Announcement<'a> {
    mirror: &'a Mirror,
    path: ZnodePath,
    marker: CommitMarker,
    /// The created znodes, once the transaction is known to be committed.
    created: Option<Vec<ZnodePath>>,
}

impl<'a> Announcement<'a> {
    fn new(mirror: &'a Mirror, path: ZnodePath, marker: CommitMarker) -> Self {
        mirror.await_markers(vec![path.clone()]);
        Self {
            mirror,
            path,
            marker,
            created: None,
        }
    }
}

impl Drop for Announcement<'_> {
    fn drop(&mut self) {
        let commit = self
            .created
            .as_deref()
            .map(|created| (&self.marker, created));
        self.mirror.end_transaction(&self.path, commit);
    }
}

/// Returns an audit entry with the user, the cluster, the reason and the ticket of a request.
pub(super) fn action_entry(
    caller: &Caller,
    request: &ExecuteRequest,
    audit_id: &str,
    kind: AuditKind,
) -> AuditEntry {
    let typed = |text: &str| Some(text.trim().to_owned()).filter(|text| !text.is_empty());

    AuditEntry {
        cluster: caller.name().to_owned(),
        reason: typed(&request.reason),
        ticket: request.ticket.as_deref().and_then(typed),
        ..new_action(&caller.principal, audit_id, kind)
    }
}

/// Whether a plan copies, imports or restores znodes. Its markers must stay, because they show that
/// no client has used these znodes yet.
fn writes_tree(plan: &Plan) -> bool {
    plan.work.steps.iter().any(|step| {
        matches!(
            step,
            Step::Recreate { .. } | Step::SetData { .. } | Step::RaiseCounter { .. }
        )
    })
}

/// Whether a plan writes data that needs a raised `jute.maxbuffer`.
fn has_large_data(plan: &Plan) -> bool {
    plan.work.steps.iter().any(|step| {
        let size = match step {
            Step::Create { data, .. } => data.0.len(),
            Step::SetData { size, .. } | Step::Recreate { size, .. } => *size as usize,
            _ => 0,
        };
        size > SetData::DEFAULT_MAX_DATA
    })
}

/// Waits for a revision after `tried` in which no consumer has the item, and plans the action again
/// on it. Fails at the deadline, or if the new plan differs from the reviewed one.
async fn wait_until_free(
    caller: &Caller,
    plan: &Plan,
    tried: RevisionId,
    deadline: Instant,
) -> Result<Plan, Refusal> {
    let is_free = |revision: &Revision| {
        revision.id > tried && is_item_free(revision, &plan.work.action) != Some(false)
    };
    let timeout = deadline.saturating_duration_since(Instant::now());
    let revision = caller.mirror.wait_for(timeout, is_free).await;
    if timeout.is_zero() || !is_free(&revision) {
        return Err(ExecutionRefusal::ItemNeverFree {
            seconds: FREE_ITEM_TIMEOUT.as_secs(),
        }
        .into());
    }

    let next = plan_following(&revision, &caller.digest_salt(), &plan.work.action)?;
    // The reviewed plan has a derived digest if it cannot be undone, so both forms count as the
    // same plan.
    if next.digest != plan.digest && without_undo(&next.digest) != plan.digest {
        return Err(ExecutionRefusal::QueueChanged.into());
    }

    let digest = plan.digest.clone();
    Ok(Plan { digest, ..next })
}

/// After a `revoke`, returns whether the holder has released the lock.
async fn wait_for_revoke(caller: &Caller, plan: &Plan) -> Option<bool> {
    let Action::Revoke(target) = &plan.work.action else {
        return None;
    };
    let is_gone = |revision: &Revision| !Mirror::contains(revision, &target.path, target.czxid);
    let revision = caller.mirror.wait_for(REVOKE_TIMEOUT, is_gone).await;
    Some(is_gone(&revision))
}

/// Whether a revision shows the data that a step has set. Returns `true` for steps that set no
/// data.
fn was_written(revision: &Revision, step: &Step) -> bool {
    match step {
        Step::SetData { path, version, .. } => revision
            .tree
            .get(path)
            .is_none_or(|znode| znode.stat().version != *version),
        _ => true,
    }
}

/// Whether the mirror has seen the creation of a znode. The znode itself may be missing, because a
/// consumer may already have taken it.
fn was_created(revision: &Revision, plan: &Plan, created: &ZnodePath) -> bool {
    if revision.tree.get(created).is_some() {
        return true;
    }

    let mut steps = plan.work.steps.iter();
    let is_sequential = steps.any(|step| matches!(step, Step::Move { .. } | Step::Create { .. }));
    if !is_sequential {
        // The znode has a fixed name, so it is normally missing because the mirror is behind. The
        // exception is an item that was moved to the head of its own queue, where a consumer may
        // take it at once. Such a plan deletes the old znode in the same directory, and the caller
        // has checked that the mirror shows this deletion.
        return plan
            .work
            .deleted_znodes()
            .any(|znode| znode.path.parent() == created.parent());
    }

    // The last ten characters of the name are the sequence number, which is the number of children
    // that were created in the directory before this one. If the mirror's count of created children
    // is higher, the mirror has seen this creation.
    let number = created
        .name()
        .get(created.name().len().saturating_sub(10)..)
        .unwrap_or_default();
    let directory = created
        .parent()
        .and_then(|directory| revision.tree.get(&directory));

    directory.is_some_and(|directory| {
        number
            .parse()
            .is_ok_and(|number| directory.stat().children_created() > number)
    })
}

/// Whether an action is a replay, which moves dead letters back into their queue. The deleted dead
/// letters are not saved for an undo, because their data lives on in the queue.
fn returns_items(action: &Action) -> bool {
    matches!(single_action(action), Action::Replay(_))
}
