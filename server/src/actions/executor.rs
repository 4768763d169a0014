//! Executes plans. Only this module, `acl`, `transaction` and `commit_marker` write to ZooKeeper.
//!
//! Right before the transaction, a session of its own reads the planned znodes again and fails if they have changed. ZooKeeper can
//! check data versions in a transaction, but not czxids or owners. Where these matter, the plan contains `Pin` and `Touch` steps.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, TryStreamExt as _, stream};
use zooscope_model::{Revision, is_item_free, plan_following};
use zooscope_protocol::action::{ExecutionResult, ExpectedZnode};
use zooscope_protocol::api::{AuditEntry, AuditIdentity};
use zooscope_protocol::{
    Action, EventKind, Outcome, Plan, Refusal, RefusalCode, RevisionId, Stat, Step, ZnodePath,
};

use super::FULL_ACCESS;
use super::acl::{AclChange, replace_acls};
use super::commit_marker::{self, Evidence, LIKELY_OUTCOME, MARKER_LIFETIME_MS, UNKNOWABLE_OUTCOME};
use super::failpoint::reach;
use super::transaction::{Transaction, missing_identity};
use crate::app::{App, ClusterContext, MirroredCluster};
use crate::audit::{AuditError, AuditLog, NO_MARKER_DETAIL, ZnodeSnapshot, describe_action};
use crate::auth::permission::affected_paths;
use crate::auth::{Permit, Principal};
use crate::clock;
use crate::config::Cluster;
use crate::mirror::Mirror;
use crate::telemetry::error_chain;
use crate::zookeeper::{CommitError, Error, Read, ReadResult, Session};

const SESSION_TIMEOUT: Duration = Duration::from_secs(6);
pub(super) const MAX_PIPELINED: usize = 16;
const READ_BATCH_SIZE: usize = 25;
/// How long a request waits for an unknown outcome.
const RESOLVE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request waits until the mirror shows the result.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a request waits until a holder has released its lock.
const REVOKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to retry an action on an item that consumers take again and again. The plan shows this time.
const FREE_ITEM_TIMEOUT: Duration = Duration::from_secs(15);

/// A plan that is being executed.
#[derive(Debug)]
pub(super) struct Execution {
    pub(super) plan: Plan,
    pub(super) permit: Permit,
    /// The common part of its audit entries. Its ID is also the ID of the commit marker.
    pub(super) entry: AuditEntry,
    /// The znodes that a `restore` creates or changes, as they were before the action that it undoes.
    pub(super) restored: Vec<ZnodeSnapshot>,
}

/// How an execution ended.
#[derive(Debug)]
pub(super) enum Verdict {
    Done(Committed),
    /// Nothing was changed. Of several znodes, `path` is the one that caused the refusal.
    Refused {
        refusal: Refusal,
        path: Option<ZnodePath>,
    },
    /// The outcome is not known yet.
    Unknown,
    /// The outcome will never be known.
    Undecidable,
}

#[derive(Debug, Clone, Default)]
pub(super) struct Committed {
    /// Pairs of old and new paths. For znodes that did not exist before, both are the same.
    pub(super) created: Vec<(ZnodePath, ZnodePath)>,
    pub(super) warning: Option<String>,
    /// Whether the holder has released the lock after a `revoke`.
    pub(super) gone: Option<bool>,
    /// The znodes whose ACLs were not replaced although others were.
    pub(super) skipped: Vec<(ZnodePath, Refusal)>,
}

/// Why an attempt to commit failed.
#[derive(Debug)]
pub(super) enum Failure {
    /// Nothing was changed. Of several znodes, `path` is the one that caused the refusal.
    Refused { refusal: Refusal, path: Option<ZnodePath> },
    /// The connection was lost during the transaction.
    Unknown(Evidence),
}

impl Execution {
    /// Completes the audit entry with the target of the plan.
    pub(super) async fn new(
        context: &ClusterContext,
        plan: Plan,
        entry: AuditEntry,
        permit: Permit,
    ) -> Result<Self, Refusal> {
        let restored = match &plan.action {
            Action::Restore(restore) => context.restorable_snapshots(restore).await?.1,
            _ => Vec::new(),
        };
        let mut execution = Self { plan, permit, entry, restored };
        execution.update_target();
        Ok(execution)
    }

    fn update_target(&mut self) {
        let target = self.plan.action.target();
        // A returning item may have another znode than the one that the person has seen.
        let znode = self.plan.identities.first().filter(|_| target.is_some()).map(ExpectedZnode::target);
        if let Some(ZnodeSnapshot { path, stat, .. }) = self.restored.first() {
            self.entry.path = Some(path.to_string());
            self.entry.identity =
                Some(AuditIdentity { czxid: stat.czxid, version: stat.version, session: stat.owner() });
        } else if let Some(target) = znode.as_ref().or(target) {
            self.entry.path = Some(target.path.to_string());
            self.entry.identity =
                Some(AuditIdentity { czxid: target.czxid, version: target.version, session: target.session });
        } else {
            self.entry.path = self.plan.action.path().map(ToString::to_string);
        }
    }

    /// Executes the plan, and waits until the mirror shows the result.
    pub(super) async fn run(mut self, context: &ClusterContext) -> Result<ExecutionResult, Refusal> {
        let verdict = self.execute(context).await?;
        let (outcome, refusal, committed) = match verdict {
            Verdict::Done(committed) => (Outcome::Done, None, committed),
            Verdict::Refused { refusal, .. } => (Outcome::Refused, Some(refusal), Committed::default()),
            Verdict::Unknown | Verdict::Undecidable => (Outcome::Unknown, None, Committed::default()),
        };
        let is_visible =
            |revision: &Revision| outcome != Outcome::Done || self.is_visible(revision, &committed);
        let revision = context.mirror().wait_for(MIRROR_TIMEOUT, is_visible).await.id;
        let created = committed.created.into_iter().next().map(|(_, new)| new);
        let audit_id = self.entry.audit_id;
        Ok(ExecutionResult { outcome, refusal, revision, audit_id, created, gone: committed.gone })
    }

    /// Whether a revision shows the result of the transaction.
    pub(super) fn is_visible(&self, revision: &Revision, committed: &Committed) -> bool {
        let is_gone = |znode: &ExpectedZnode| !Mirror::contains(revision, &znode.path, znode.czxid);
        let is_written = |step: &Step| match step {
            Step::SetData { path, version, .. } => {
                revision.tree.get(path).is_none_or(|znode| znode.stat().version != *version)
            }
            _ => true,
        };
        self.plan.deleted_znodes().all(is_gone)
            && self.plan.steps.iter().all(is_written)
            && committed.created.iter().all(|(_, created)| was_created(revision, &self.plan, created))
    }

    /// Executes the plan, with an audit entry before and after. Fails if the first entry cannot be written.
    pub(super) async fn execute(&mut self, context: &ClusterContext) -> Result<Verdict, Refusal> {
        let ClusterContext { app, cluster, .. } = context;
        if app.config.read_only {
            let detail = "this console was started with --read-only, so it cannot change anything";
            return Err(Refusal::new(RefusalCode::ReadOnly, detail));
        }
        reach("reviewed").await;
        app.audit.record_intent(&self.entry, &self.plan).await?;
        reach("intent").await;
        let verdict = match self.commit(context).await {
            Ok(committed) => {
                let gone = wait_for_revoke(context, &self.plan).await;
                Verdict::Done(Committed { gone, ..committed })
            }
            Err(Failure::Refused { refusal, path }) => Verdict::Refused { refusal, path },
            Err(Failure::Unknown(evidence)) => {
                let audit_id = self.entry.audit_id.clone();
                let resolving = commit_marker::resolve(cluster.config.clone(), audit_id, evidence.clone());
                match tokio::time::timeout(RESOLVE_TIMEOUT, resolving).await {
                    Ok(verdict) => verdict,
                    Err(_) => {
                        resolve_later(app, cluster, self.entry.clone(), evidence);
                        Verdict::Unknown
                    }
                }
            }
        };
        record_verdict(app, cluster, &self.entry, &verdict).await;
        reach("concluded").await;
        let replaced_acls = self.plan.steps.iter().filter_map(|step| match step {
            Step::SetAcl { path, .. } => Some(path.clone()),
            _ => None,
        });
        let replaced_acls: Vec<_> = replaced_acls.collect();
        if !replaced_acls.is_empty() {
            context.mirror().read_again(replaced_acls).await;
        }
        Ok(verdict)
    }

    /// Commits the plan. If consumers take its item again and again, this retries whenever the item is free.
    async fn commit(&mut self, context: &ClusterContext) -> Result<Committed, Failure> {
        let ClusterContext { app, cluster, principal } = context;
        let session = ActionSession::open(&cluster.config).await?;
        if is_item_free(&context.mirror().current(), &self.plan.action).is_none() {
            return session.commit(self, &app.audit).await;
        }
        let deadline = Instant::now() + FREE_ITEM_TIMEOUT;
        loop {
            let revision = context.mirror().current().id;
            context.check_role()?;
            self.permit =
                app.authorizer.transfer_permit(principal, &self.permit, affected_paths(&self.plan))?;
            let failure = match session.commit(self, &app.audit).await {
                Err(Failure::Refused { refusal, path })
                    if matches!(refusal.code, RefusalCode::Taken | RefusalCode::Changed) =>
                {
                    Failure::Refused { refusal, path }
                }
                result => return result,
            };
            // Without a marker, the outcome is decided by the znodes in the log, which are those of the first attempt.
            if !matches!(commit_marker::create_parent(&session.0).await, Ok(true)) {
                return Err(failure);
            }
            self.plan = wait_until_free(context, &self.plan, revision, deadline).await?;
            self.update_target();
        }
    }
}

impl ClusterContext {
    /// Refuses people whose role has changed since they signed in.
    pub(super) fn check_role(&self) -> Result<(), Refusal> {
        let Principal { name, role, .. } = &self.principal;
        if self.app.authenticator.has_current_role(&self.principal) {
            return Ok(());
        }
        Err(Refusal::new(RefusalCode::Forbidden, format!("{name} no longer has the role {role}")))
    }
}

/// Repeats the plan as soon as no consumer has the item.
async fn wait_until_free(
    context: &ClusterContext,
    plan: &Plan,
    tried: RevisionId,
    deadline: Instant,
) -> Result<Plan, Refusal> {
    let is_free =
        |revision: &Revision| revision.id > tried && is_item_free(revision, &plan.action) != Some(false);
    let timeout = deadline.saturating_duration_since(Instant::now());
    let revision = context.mirror().wait_for(timeout, is_free).await;
    if timeout.is_zero() || !is_free(&revision) {
        let detail = format!(
            "the item was not free within {} seconds, so nothing was done; try again, or stop the consumer first",
            FREE_ITEM_TIMEOUT.as_secs()
        );
        return Err(Refusal::new(RefusalCode::Taken, detail));
    }
    let next = plan_following(&revision, context.name(), &plan.action)?;
    if next.digest != plan.digest {
        let detail = "the item or its queue has changed, so nothing was done; plan again";
        return Err(Refusal::new(RefusalCode::Changed, detail));
    }
    Ok(next)
}

/// After a `revoke`, returns whether the holder has released the lock.
async fn wait_for_revoke(context: &ClusterContext, plan: &Plan) -> Option<bool> {
    let Action::Revoke(target) = &plan.action else { return None };
    let is_gone = |revision: &Revision| !Mirror::contains(revision, &target.path, target.czxid);
    let revision = context.mirror().wait_for(REVOKE_TIMEOUT, is_gone).await;
    Some(is_gone(&revision))
}

/// Whether the mirror has seen a new znode. A consumer may already have taken it.
fn was_created(revision: &Revision, plan: &Plan, created: &ZnodePath) -> bool {
    if revision.tree.get(created).is_some() {
        return true;
    }
    let is_sequential = |step: &Step| matches!(step, Step::Move { .. } | Step::Create { .. });
    if !plan.steps.iter().any(is_sequential) {
        // Only items that return to the head of their queue can be taken this fast.
        return plan.deleted_znodes().any(|znode| znode.path.parent() == created.parent());
    }
    // Sequence numbers count the children that a directory has had.
    let number = created.name().get(created.name().len().saturating_sub(10)..).unwrap_or_default();
    let directory = created.parent().and_then(|directory| revision.tree.get(&directory));
    directory.is_some_and(|directory| {
        number.parse().is_ok_and(|number| directory.stat().children_created() > number)
    })
}

/// Determines an unknown outcome in the background, because the request cannot wait for it any longer.
fn resolve_later(app: &App, cluster: &MirroredCluster, entry: AuditEntry, evidence: Evidence) {
    let (app, cluster) = (app.clone(), cluster.clone());
    app.tasks.clone().spawn(async move {
        let resolving = commit_marker::resolve(cluster.config.clone(), entry.audit_id.clone(), evidence);
        // If the server stops, it continues after the next start.
        if let Some(verdict) = app.stop.run_until_cancelled(resolving).await {
            record_verdict(&app, &cluster, &entry, &verdict).await;
        }
    });
}

/// Records how an execution ended in the audit log, the journal and the metrics.
async fn record_verdict(app: &App, cluster: &MirroredCluster, entry: &AuditEntry, verdict: &Verdict) {
    let (outcome, detail, created) = match verdict {
        Verdict::Done(committed) => {
            let gone = committed.gone.map(|gone| match gone {
                true => "the holder released the lock".to_owned(),
                false => "the holder did not release the lock in time".to_owned(),
            });
            let created = committed.created.first().map(|(_, new)| new);
            ("done", committed.restriction().or(gone), created)
        }
        Verdict::Refused { refusal, .. } => ("refused", Some(refusal.detail.clone()), None),
        Verdict::Unknown => {
            let detail = "the outcome is not known yet; see the next entry of this action".to_owned();
            ("unknown", Some(detail), None)
        }
        Verdict::Undecidable => ("unknown", Some(UNKNOWABLE_OUTCOME.to_owned()), None),
    };
    app.metrics.count_action(entry, outcome);
    let note = describe_action(entry, outcome);
    let path = entry.path.as_deref().and_then(|path| ZnodePath::parse(path).ok());
    cluster.mirror(FULL_ACCESS).journal().record(EventKind::Action, path, note);
    let recorded = async {
        if let Verdict::Done(Committed { skipped, .. }) = verdict
            && !skipped.is_empty()
        {
            let skipped = skipped.iter().map(|(path, _)| path).collect();
            app.audit.discard_snapshots(&entry.audit_id, &skipped).await?;
        }
        app.audit.record_outcome(entry, outcome, detail, created).await
    };
    if let Err(error) = recorded.await {
        tracing::error!(audit_id = entry.audit_id, error = %error_chain(&error), "an outcome is not in the audit log");
    }
}

/// Finds out the outcomes of actions that were interrupted by a crash of the server.
pub async fn resolve_open_actions(app: &App) -> Result<(), AuditError> {
    app.audit.close_open_events().await?;
    // This can write to ZooKeeper.
    if app.config.read_only {
        return Ok(());
    }
    for intent in app.audit.open_actions().await? {
        let Some(cluster) = app.cluster(&intent.cluster) else {
            let (audit_id, cluster) = (&intent.audit_id, &intent.cluster);
            tracing::warn!(
                audit_id,
                cluster,
                "an outcome stays unknown, because the cluster is no longer configured"
            );
            continue;
        };
        let plan = intent.plan.clone().and_then(|plan| serde_json::from_value::<Plan>(plan).ok());
        // Old markers may have been deleted.
        let has_marker = intent.detail.as_deref() != Some(NO_MARKER_DETAIL)
            && intent.at.millis_until(clock::now()) < MARKER_LIFETIME_MS;
        let evidence = match plan.as_ref().and_then(AclChange::all_of) {
            Some(changes) => Evidence::Acls(changes),
            None if has_marker => Evidence::Marker,
            None => Evidence::Znodes(plan.iter().flat_map(Plan::deleted_znodes).cloned().collect()),
        };
        resolve_later(app, cluster, intent, evidence);
    }
    Ok(())
}

/// A session with the permissions for actions.
#[derive(Debug)]
pub(super) struct ActionSession(Session);

/// A planned znode, as it was read right before the transaction.
#[derive(Debug)]
pub(super) struct VerifiedZnode {
    pub(super) expected: ExpectedZnode,
    pub(super) data: Vec<u8>,
    pub(super) stat: Stat,
}

impl ActionSession {
    /// Opens a session that is up to date with the leader.
    pub(super) async fn open(cluster: &Cluster) -> Result<Self, Failure> {
        let session = Session::open(&cluster.action_access, SESSION_TIMEOUT).await?;
        session.sync().await?;
        Ok(Self(session))
    }

    /// Verifies the znodes of the plan, and commits its transaction.
    async fn commit(&self, execution: &Execution, audit: &AuditLog) -> Result<Committed, Failure> {
        let Execution { plan, permit, entry, .. } = execution;
        if !permit.covers(&entry.cluster, &affected_paths(plan)) {
            tracing::error!(audit_id = entry.audit_id, "the permit does not cover the plan");
            let detail = "the permit is for other paths; nothing was done";
            return Err(Refusal::new(RefusalCode::Internal, detail).into());
        }
        if let Some(changes) = AclChange::all_of(plan) {
            return replace_acls(&self.0, &changes, &entry.audit_id, audit).await;
        }
        let znodes = self.read(plan).await?;
        let has_marker = commit_marker::create_parent(&self.0).await?;
        reach("prepared").await;
        let mut transaction = Transaction::build(&self.0, execution, &znodes).await?;
        if has_marker {
            transaction.push(commit_marker::create_marker(&entry.audit_id), None);
        } else {
            audit.record_missing_marker(&entry.audit_id).await.map_err(Refusal::from)?;
        }
        self.save_changed(execution, &znodes, audit).await?;
        reach("kept").await;
        // Other clients may have changed the znodes in the meantime.
        self.verify_again(plan, &transaction).await?;
        reach("read_again").await;
        match self.0.commit(&transaction.writes).await {
            Ok(created) => {
                reach("committed").await;
                let (session, audit_id) = (self.0.clone(), entry.audit_id.clone());
                tokio::spawn(async move { commit_marker::prune(&session, &audit_id).await });
                Ok(Committed {
                    created: transaction.created_paths(plan, created),
                    warning: (!has_marker).then(|| LIKELY_OUTCOME.to_owned()),
                    ..Committed::default()
                })
            }
            // The marker exists, so an earlier request with the same key has already reached this point.
            Err(CommitError::Refused { index, source: Error::NodeExists })
                if has_marker && index + 1 == transaction.writes.len() =>
            {
                Err(Failure::Unknown(Evidence::Marker))
            }
            Err(CommitError::Refused { index, source }) => Err(transaction.refusal(plan, index, &source)),
            Err(CommitError::Failed(error)) if error.is_refusal() => Err(error.into()),
            Err(CommitError::Failed(error)) => {
                tracing::warn!(audit_id = entry.audit_id, error = %error_chain(&error), "the outcome is unknown");
                Err(Failure::Unknown(match has_marker {
                    true => Evidence::Marker,
                    false => Evidence::Znodes(plan.deleted_znodes().cloned().collect()),
                }))
            }
        }
    }

    async fn read(&self, plan: &Plan) -> Result<Vec<VerifiedZnode>, Failure> {
        let mut znodes = Vec::with_capacity(plan.identities.len());
        for batch in plan.identities.chunks(READ_BATCH_SIZE) {
            let reads: Vec<Read> = batch.iter().map(|znode| Read::Data(znode.path.clone())).collect();
            let results = self.0.read(&reads).await?;
            for (expected, result) in batch.iter().zip(results) {
                let (data, stat) = match result {
                    ReadResult::Data(data, stat) => (data, stat),
                    ReadResult::Children(_) => return Err(missing_identity()),
                    ReadResult::Failed(error) => return Err(Failure::from(error).with_path(&expected.path)),
                };
                verify_identity(expected, &stat, expected.version)?;
                znodes.push(VerifiedZnode { expected: expected.clone(), data, stat });
            }
        }
        reach("read").await;
        Ok(znodes)
    }

    /// Saves the znodes that the plan deletes or writes to, so that they can be restored. Deleted ephemeral znodes cannot.
    async fn save_changed(
        &self,
        execution: &Execution,
        znodes: &[VerifiedZnode],
        audit: &AuditLog,
    ) -> Result<(), Failure> {
        if returns_items(&execution.plan.action) {
            return Ok(());
        }
        let read: BTreeMap<_, _> = znodes.iter().map(|znode| (&znode.expected.path, znode)).collect();
        let mut saved = Vec::new();
        for step in &execution.plan.steps {
            let (Step::Delete { path, .. } | Step::SetData { path, .. }) = step else { continue };
            let znode = *read.get(path).ok_or_else(missing_identity)?;
            if znode.stat.owner().is_none() || !matches!(step, Step::Delete { .. }) {
                saved.push((path.clone(), znode.data.clone(), znode.stat));
            }
        }
        if saved.is_empty() {
            return Ok(());
        }
        let snapshots = saved.into_iter().map(|(path, data, stat)| {
            let session = self.0.clone();
            async move {
                let acl = session.acl(&path).await.map_err(|error| Failure::from(error).with_path(&path))?;
                Ok::<_, Failure>(ZnodeSnapshot { path, data, acl, stat })
            }
        });
        let snapshots = stream::iter(snapshots).buffered(MAX_PIPELINED).try_collect().await?;
        audit.save_snapshots(&execution.entry.audit_id, snapshots).await.map_err(|error| match error {
            AuditError::TooLarge(_) => {
                let detail = format!("{error}, so it could not be restored; nothing was done");
                Refusal::new(RefusalCode::DataTooLarge, detail).into()
            }
            error => Refusal::from(error).into(),
        })
    }

    async fn verify_again(&self, plan: &Plan, transaction: &Transaction) -> Result<(), Failure> {
        // The futures own their data, because futures that borrow it would not be `Send` here.
        let reads = plan.identities.clone().into_iter().map(|znode| {
            let session = self.0.clone();
            async move {
                let stat = session.stat(&znode.path).await?;
                let stat = stat.ok_or_else(|| Failure::from(Error::NoNode).with_path(&znode.path))?;
                Ok::<_, Failure>((znode, stat))
            }
        });
        let stats: Vec<_> = stream::iter(reads).buffered(MAX_PIPELINED).try_collect().await?;
        stats.iter().try_for_each(|(znode, stat)| {
            let version = transaction.touched.get(&znode.path).copied();
            verify_identity(znode, stat, version.unwrap_or(znode.version))
        })
    }

    /// The planned znodes that have changed, with the refusals that this causes.
    pub(super) async fn changed_znodes(&self, plans: &[Plan]) -> Vec<(ZnodePath, Refusal)> {
        let znodes = plans.iter().flat_map(|plan| plan.identities.iter().map(move |znode| (plan, znode)));
        let znodes: Vec<_> = znodes.collect();
        let stats = read_stats(&self.0, znodes.iter().map(|(_, znode)| znode.path.clone()).collect()).await;
        let changed = znodes.into_iter().zip(stats).filter_map(|((plan, znode), stat)| {
            let failure = match stat {
                Ok(Some(stat)) => match AclChange::all_of(plan).as_deref() {
                    Some([change]) => Failure::from(change.verify(&stat).err()?),
                    _ => verify_identity(znode, &stat, znode.version).err()?,
                },
                Ok(None) => Error::NoNode.into(),
                // The execution checks the znode again.
                Err(_) => return None,
            };
            let Failure::Refused { refusal, .. } = failure else { return None };
            Some((znode.path.clone(), refusal))
        });
        changed.collect()
    }
}

/// Reads the stats of znodes. `None` for one that does not exist.
pub(super) async fn read_stats(session: &Session, paths: Vec<ZnodePath>) -> Vec<Result<Option<Stat>, Error>> {
    let reads = paths.into_iter().map(|path| {
        let session = session.clone();
        async move { session.stat(&path).await }
    });
    stream::iter(reads.collect::<Vec<_>>()).buffered(MAX_PIPELINED).collect().await
}

impl Committed {
    /// Why less was done than requested, or why that is not certain.
    pub(super) fn restriction(&self) -> Option<String> {
        let skipped = self.skipped.first().map(|(path, refusal)| {
            format!("skipped znodes: {}; the first is `{path}`: {}", self.skipped.len(), refusal.detail)
        });
        self.warning.clone().or(skipped)
    }
}

impl Failure {
    pub(super) fn with_path(self, path: &ZnodePath) -> Self {
        match self {
            Self::Refused { refusal, .. } => Self::Refused { refusal, path: Some(path.clone()) },
            unknown @ Self::Unknown(_) => unknown,
        }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused { refusal, path: None }
    }
}

impl Verdict {
    pub(super) fn refused(refusal: Refusal) -> Self {
        Self::Refused { refusal, path: None }
    }
}

/// Whether an action only deletes dead letters whose items return to their queue. They don't need to be saved.
fn returns_items(action: &Action) -> bool {
    match action {
        Action::Replay(_) => true,
        Action::Batch(batch) => batch.actions.iter().all(returns_items),
        _ => false,
    }
}

pub(super) fn verify_identity(znode: &ExpectedZnode, stat: &Stat, version: i32) -> Result<(), Failure> {
    if stat.czxid == znode.czxid && stat.owner() == znode.session && stat.version == version {
        return Ok(());
    }
    let path = &znode.path;
    let detail =
        format!("`{path}` has changed since the plan (another czxid, owner or version); nothing was done");
    Err(Failure::from(Refusal::new(RefusalCode::Changed, detail)).with_path(path))
}
