//! Loads the saved znodes of an action or a job from the audit log, and turns their undo into a job
//! or into one transaction.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use zooscope_changes::{
    ChangeKind, Data, Payloads, ProtectedZnodes, SavedChange, SavedTransaction, Steps, TreeDraft,
    UndoInput, UndoneTransfer, ZnodeSnapshot, to_u32, undo_scopes,
};
use zooscope_cluster::Reread;
use zooscope_model::recipe_directory;
use zooscope_protocol::action::audit::AuditOutcome;
use zooscope_protocol::action::job::SelectedJob;
use zooscope_protocol::action::refusal::{OperationRefusal, RestoreRefusal};
use zooscope_protocol::action::{
    AclGrant, Confirmation, Effect, Guard, Preview, Prompt, Restore, Transfer,
};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::fact::protection::DirectoryKind;
use zooscope_protocol::tree::compare::{ShownData, TreeSource};
use zooscope_protocol::{Action, Permission, Plan, Refusal, Step, ZnodePath};

use super::creation::{add_sequence_number, check_undo_of_creation};
use super::draft::finish_job;
use super::side::PlannedCluster;
use crate::access::Need;
use crate::actions::caller::Caller;
use crate::actions::landmarks::has_landmarks;
use crate::actions::plan::job::PlannedJob;
use crate::actions::plan::region::Region;
use crate::actions::plan::revision::catch_up;
use crate::audit::recorded_plan;

/// The undo of one action.
#[derive(Debug)]
pub(in crate::actions) enum PlannedUndo {
    Transaction(Box<Plan>, Box<Payloads>),
    Job(Box<PlannedJob>),
}

/// An undo before its permissions are checked.
struct UndoDraft {
    draft: TreeDraft,
    /// For each cluster, the subtree that a user must be able to see in order to read the job.
    scopes: BTreeMap<String, ZnodePath>,
    regions: Vec<Region>,
}

/// A copy or a move, as the audit log has recorded it.
struct RecordedTransfer<'a> {
    is_move: bool,
    source_cluster: &'a str,
    from: &'a ZnodePath,
    to: &'a ZnodePath,
}

/// Plans the undo of one action, or of the whole job that the entry belongs to. Fails if nothing
/// was saved, or if nothing is left to undo.
pub(in crate::actions) async fn plan_undo(
    caller: &Caller,
    restore: &Restore,
) -> Result<PlannedUndo, Refusal> {
    let action = caller.app.audit.action(&restore.audit_id).await?;
    let lines = action.ok_or(RestoreRefusal::ActionNotLogged)?.lines;
    if lines.iter().any(|entry| entry.cluster != caller.name()) {
        return Err(RestoreRefusal::ActionInOtherCluster.into());
    }

    if let Some(job) = lines.iter().find_map(|entry| entry.job.clone()) {
        let allow_reorder = restore.allow_reorder;
        let job = plan_job_undo(caller, &SelectedJob { job, allow_reorder }).await?;
        return Ok(PlannedUndo::Job(Box::new(job)));
    }

    let is_done = |outcome| outcome == Some(AuditOutcome::Done);
    if !lines.iter().any(|entry| is_done(entry.outcome)) {
        return Err(RestoreRefusal::ActionNotDone.into());
    }

    let transaction = (restore.audit_id.clone(), caller.name().to_owned());
    let mut undo = draft_undo(caller, vec![transaction], restore.allow_reorder).await?;
    check_undo_of_creation(caller, &lines, &mut undo.draft)?;
    if undo.draft.job.batch_count() > 1 {
        let job = finish_undo_job(caller, undo)?;
        return Ok(PlannedUndo::Job(Box::new(job)));
    }

    let (plan, payloads) = single_plan(caller, undo.draft).await?;
    Ok(PlannedUndo::Transaction(Box::new(plan), Box::new(payloads)))
}

/// Plans the undo of all transactions of a job, the last one first. The transactions of a move can
/// be in two clusters.
pub(in crate::actions) async fn plan_job_undo(
    caller: &Caller,
    selected: &SelectedJob,
) -> Result<PlannedJob, Refusal> {
    let permissions = BTreeSet::from([Permission::Restore]);
    let authorizer = &caller.app.authorizer;
    authorizer.check_anywhere(&caller.principal, &permissions, caller.name())?;

    // The job's state is read before its transactions, so that none is missing if it has ended.
    let is_running = is_running(caller, &selected.job).await?;
    let entries = caller.app.audit.job_transactions(&selected.job).await?;
    let first = entries.first().ok_or(OperationRefusal::JobNotLogged)?;

    if !entries.iter().any(|entry| entry.cluster == caller.name()) {
        // The audit log lists a move under the cluster of its target, even if the move has only
        // deleted its source.
        let action = recorded_action(caller, &first.audit_id).await?;
        if !matches!(
            action,
            Some(Action::Move(Transfer {
                from: TreeSource::Subtree {
                    cluster: Some(_),
                    ..
                },
                ..
            }))
        ) {
            return Err(OperationRefusal::JobNotLogged.into());
        }
    }

    let transactions = entries
        .into_iter()
        .map(|entry| (entry.audit_id, entry.cluster));
    let undo = draft_undo(caller, transactions.collect(), selected.allow_reorder).await?;
    let scope = undo.scopes.get(caller.name()).cloned().unwrap_or_default();
    let job = finish_undo_job(caller, undo)?;

    if is_running {
        let path = (&scope).into();
        return Err(OperationRefusal::JobsOverlap { path }.into());
    }
    Ok(job)
}

async fn is_running(caller: &Caller, job: &str) -> Result<bool, Refusal> {
    let audit = &caller.app.audit;
    let Some(newest) = audit.job_transactions(job).await?.into_iter().next() else {
        return Ok(false);
    };

    let entry = audit.job_entry(&newest.audit_id).await?;
    Ok(entry.is_some_and(|entry| entry.outcome.is_none()))
}

fn finish_undo_job(caller: &Caller, mut undo: UndoDraft) -> Result<PlannedJob, Refusal> {
    let view = |(cluster, scope)| Need {
        cluster,
        permissions: BTreeSet::from([Permission::View]),
        paths: BTreeSet::from([scope]),
    };
    let mut needs: Vec<_> = undo.scopes.into_iter().map(view).collect();

    let draft = &mut undo.draft;
    for part in &draft.job.parts {
        let written = Vec::from_iter(part.changes.iter().map(|change| &change.path));
        let deleted = Vec::from_iter(part.item_paths_with(Permission::Delete));
        needs.extend(Need::to_delete(&part.cluster, deleted.iter().copied()));

        for (permission, paths) in [
            (Permission::Restore, written),
            (Permission::Delete, deleted),
        ] {
            let protected =
                ProtectedZnodes::find(&part.cluster, permission, paths, &draft.warnings);
            draft.protected.extend(protected);
        }
    }

    finish_job(caller, undo.draft, needs, undo.regions)
}

/// Loads the saved znodes of the `logged` transactions, and drafts their undo. Each transaction is
/// given by its audit ID and its cluster.
async fn draft_undo(
    caller: &Caller,
    logged: Vec<(String, String)>,
    allow_reorder: bool,
) -> Result<UndoDraft, Refusal> {
    let action = match logged.first() {
        Some((audit_id, _)) => recorded_action(caller, audit_id).await?,
        None => None,
    };
    let transfer = action
        .as_ref()
        .and_then(|action| recorded_transfer(action, caller.name()));
    let moved = transfer.as_ref().filter(|transfer| transfer.is_move);

    let names: BTreeSet<&String> = logged.iter().map(|(_, cluster)| cluster).collect();
    for name in names {
        catch_up(&caller.in_cluster(name)?, Reread::Nothing).await?;
    }

    let mut transactions = Vec::new();
    for (audit_id, cluster) in logged {
        transactions.push(saved_transaction(caller, audit_id, cluster).await?);
    }

    if let (Some(Action::Create(create)), [transaction]) = (&action, transactions.as_mut_slice()) {
        add_sequence_number(caller, create, transaction).await?;
    }

    let changed = undo_scopes(&transactions);
    let regions = undo_regions(caller, &changed, moved);

    // A move may have only deleted its source, which can be in another cluster.
    let mut scopes = changed.clone();
    if let Some(moved) = moved
        && !scopes.is_empty()
    {
        let own = scopes.entry(caller.name().to_owned());
        own.or_insert_with(|| moved.to.clone());
    }

    let scope = scopes.get(caller.name());
    let scope = scope.ok_or(RestoreRefusal::NothingSaved)?.clone();
    let draft = plan_changes(
        caller,
        transactions,
        &changed,
        scope,
        transfer,
        allow_reorder,
    )
    .await?;

    Ok(UndoDraft {
        draft,
        scopes,
        regions,
    })
}

/// Plans the changes that undo the transactions. `changed` maps each cluster with saved znodes to
/// the subtree that contains them.
async fn plan_changes(
    caller: &Caller,
    transactions: Vec<SavedTransaction>,
    changed: &BTreeMap<String, ZnodePath>,
    scope: ZnodePath,
    transfer: Option<RecordedTransfer<'_>>,
    allow_reorder: bool,
) -> Result<TreeDraft, Refusal> {
    let current = |name: &str| {
        let caller = caller.in_cluster(name);
        caller.map(|caller| PlannedCluster::current(&caller))
    };

    let mut clusters = Vec::new();
    for (name, scope) in changed {
        clusters.push((current(name)?, scope));
    }
    let mut sides = Vec::new();
    for (cluster, scope) in &clusters {
        sides.push((cluster.open_side().await?, *scope));
    }

    // The source of a copy is needed only for a warning, so it is no error if its cluster is gone.
    let source = match transfer {
        Some(moved) if moved.is_move => Some((current(moved.source_cluster)?, moved)),
        Some(copied) => current(copied.source_cluster).ok().zip(Some(copied)),
        None => None,
    };
    let transfer = source.as_ref().map(|(source, transfer)| UndoneTransfer {
        is_move: transfer.is_move,
        from: transfer.from,
        to: transfer.to,
        source_cluster: source.name(),
        source_tree: source,
        source_access: source,
    });

    let input = UndoInput {
        transactions,
        scope,
        access: &PlannedCluster::current(caller),
        transfer,
        allow_reorder,
    };
    zooscope_changes::plan_undo(input, sides).await
}

/// Returns the subtrees that an undo reserves. For a move within one cluster, these are its source
/// and its target. Their common ancestor may be the root, and reserving that would keep all other
/// jobs from running.
fn undo_regions(
    caller: &Caller,
    scopes: &BTreeMap<String, ZnodePath>,
    moved: Option<&RecordedTransfer<'_>>,
) -> Vec<Region> {
    if let Some(moved) = moved
        && moved.source_cluster == caller.name()
        && scopes.len() == 1
    {
        let tops = [moved.from, moved.to];
        return Vec::from(tops.map(|top| Region::written(caller.name(), top)));
    }

    let region = |(cluster, scope): (&String, _)| Region::written(cluster, scope);
    scopes.iter().map(region).collect()
}

async fn recorded_action(caller: &Caller, audit_id: &str) -> Result<Option<Action>, Refusal> {
    let action = caller.app.audit.action(audit_id).await?;
    let lines = action.map(|action| action.lines);
    let plan = lines.iter().flatten().find_map(recorded_plan);

    Ok(plan.map(|plan| plan.work.action))
}

fn recorded_transfer<'a>(
    action: &'a Action,
    target_cluster: &'a str,
) -> Option<RecordedTransfer<'a>> {
    let (Action::Copy(transfer) | Action::Move(transfer)) = action else {
        return None;
    };
    let TreeSource::Subtree { cluster, path } = &transfer.from else {
        return None;
    };

    Some(RecordedTransfer {
        is_move: matches!(action, Action::Move(_)),
        source_cluster: cluster.as_deref().unwrap_or(target_cluster),
        from: path,
        to: &transfer.to,
    })
}

/// Loads the znodes that one transaction has saved, the last one first, and finds out which of them
/// earlier undos have already written. Fails while another undo of the transaction may still be
/// running.
async fn saved_transaction(
    caller: &Caller,
    audit_id: String,
    cluster: String,
) -> Result<SavedTransaction, Refusal> {
    let audit = &caller.app.audit;
    let mut znodes = audit.snapshots(&audit_id).await?;
    znodes.reverse();

    let ran_here = has_landmarks(&caller.in_cluster(&cluster)?, &znodes);
    znodes.retain(|znode| !matches!(znode.change, SavedChange::Landmark { .. }));

    let is_ephemeral = |znode: &mut ZnodeSnapshot| znode.change == SavedChange::DeletedEphemeral;
    let ephemerals = to_u32(znodes.extract_if(.., is_ephemeral).count());

    let mut undone = HashSet::new();
    for (intent, outcome) in audit.undos_of(&audit_id).await? {
        match outcome {
            Some(AuditOutcome::Done) => undone.extend(written_paths(recorded_plan(&intent))),
            Some(AuditOutcome::Refused | AuditOutcome::Denied) => {}
            // An earlier undo that had no commit marker may keep its unknown outcome for ever, so
            // it must not block this one. The current znodes show how far it got. The only risk is
            // that an item which it restored, and which was consumed since, is restored again.
            Some(AuditOutcome::Unknown) if intent.has_marker != Some(true) => {}
            _ => return Err(RestoreRefusal::RestoreRunning.into()),
        }
    }

    Ok(SavedTransaction {
        audit_id,
        cluster,
        znodes,
        undone,
        ran_here,
        ephemerals,
    })
}

/// Turns a draft that fits into one batch into the plan of a single transaction.
async fn single_plan(caller: &Caller, draft: TreeDraft) -> Result<(Plan, Payloads), Refusal> {
    let part = draft
        .job
        .parts
        .first()
        .ok_or(RestoreRefusal::NothingSaved)?;
    let first = part.changes.first().ok_or(RestoreRefusal::NothingSaved)?;

    let mut steps = Steps::default();
    for change in &part.changes {
        let data = match change.new_data() {
            Some(Data::Known(data)) => data.clone(),
            _ => None,
        };
        steps.add(change, data);
    }

    let mut plan = part.plan(draft.job.digest(&caller.digest_salt()), &mut steps);
    plan.confirm = match recipe_directory(
        &caller.mirror.current(),
        &draft.scope.parent().unwrap_or_default(),
    ) {
        Some((DirectoryKind::Queue, queue)) if !queue.is_root() => {
            Confirmation::by_name(Prompt::QueueName, queue.name())
        }
        _ => Confirmation::by_name(Prompt::ZnodeName, draft.scope.name()),
    };
    plan.warnings = Statement::all(draft.warnings);
    plan.notes = caller
        .app
        .recipes
        .declarations(caller.name())
        .notes(draft.job.item_paths());
    plan.excluded = draft.excluded;

    let mut effects = draft.effects;
    let is_alone = part.changes.iter().filter(|item| item.is_item()).count() == 1;
    let path = first.path.clone();
    let restored = steps.payloads.data.get(&path);
    let restored = restored.map(|data| ShownData::whole(data.as_deref()));

    // The kind of the first change selects the guard, which tells the reviewer what the transaction
    // checks. An undo of a single znode also shows its ACL or data.
    let guard = match &first.kind {
        ChangeKind::SetAcl { acl, .. } => {
            let entries = acl.iter().map(AclGrant::from).collect();
            effects.extend(is_alone.then_some(Effect::NewAcl { entries }));
            Guard::SameAcls
        }
        ChangeKind::SetData { expected, .. } if is_alone => {
            let session = caller.mirror.session();
            let current = match &session {
                Some(session) => session.data(&path).await.ok(),
                None => None,
            };

            plan.work.preview = current.map(|(data, _)| {
                let before = Some(ShownData::whole(data.as_deref()));
                let after = restored;
                Box::new(Preview {
                    path,
                    before,
                    after,
                })
            });
            let version = expected.version;
            Guard::SameVersion { version }
        }
        ChangeKind::Create { .. } | ChangeKind::RaiseCounter { .. } => {
            if is_alone && restored.is_some() {
                plan.work.preview = Some(Box::new(Preview {
                    path,
                    before: None,
                    after: restored,
                }));
            }
            Guard::NamesAreFree
        }
        ChangeKind::SetData { .. } | ChangeKind::Delete { .. } => Guard::SameSubtree,
    };

    plan.work
        .preview
        .take_if(|preview| caller.is_masked_in_audit(&preview.path));
    plan.work.guards = vec![guard.into()];
    plan.effects = Statement::all(effects);
    Ok((plan, steps.payloads))
}

fn written_paths(plan: Option<Plan>) -> impl Iterator<Item = ZnodePath> {
    let steps = plan.into_iter().flat_map(|plan| plan.work.steps);
    steps.filter_map(|step| match step {
        Step::Recreate { path, .. }
        | Step::SetData { path, .. }
        | Step::SetAcl { path, .. }
        | Step::Delete { path, .. } => Some(path),
        _ => None,
    })
}
