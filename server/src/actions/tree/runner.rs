//! Runs the changes of a job batch by batch. A znode that has changed since the plan is skipped, with the changes that depend on it.

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use zooscope_cluster::zookeeper::{Error, SessionHandle};
use zooscope_protocol::action::refusal::{ExecutionRefusal, TransactionRefusal, TreeRefusal};
use zooscope_protocol::bulk::StopReason;
use zooscope_protocol::{Refusal, RefusalCode, Stat, ZnodePath};

use super::TreeJob;
use super::change::{Change, ChangeKind, Data, MovedTo, Steps, batches};
use super::draft::Part;
use crate::actions::ActionContext;
use crate::actions::executor::open_session;
use crate::actions::job::{BulkRun, RunState};
use crate::actions::transaction::{COUNTER_CHILD, Failure, read_in_chunks, request_refusal};

/// How long a finished job waits until the mirror shows its changes.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(60);

struct TreeRun<'a> {
    run: &'a BulkRun,
    job: &'a TreeJob,
    state: RunState,
    /// By cluster. One is replaced after any failure.
    sessions: HashMap<String, SessionHandle>,
    /// The znodes that were not created or changed.
    unwritten: HashSet<ZnodePath>,
    /// Those of them that don't exist.
    missing: HashSet<ZnodePath>,
    /// The directories with a child that was not deleted.
    not_empty: HashSet<ZnodePath>,
}

/// Changes that are skipped, by their index in the batch.
type Skipped = Vec<(usize, Refusal)>;

impl BulkRun {
    pub(in crate::actions) async fn run_tree(&self, job: &TreeJob) -> Result<(), StopReason> {
        let mut run = TreeRun {
            run: self,
            job,
            state: RunState::default(),
            sessions: HashMap::new(),
            unwritten: HashSet::new(),
            missing: HashSet::new(),
            not_empty: HashSet::new(),
        };

        for parts in job.parts.chunk_by(|a, b| a.cluster == b.cluster) {
            let context = self.context.in_cluster(&parts[0].cluster);
            let context = context.map_err(|refusal| StopReason::Refused { refusal })?;

            let result = run.run_parts(&context, parts).await;
            context.mirror.catch_up(MIRROR_TIMEOUT).await.ok();
            result?;
        }

        Ok(())
    }
}

impl<'a> TreeRun<'a> {
    async fn run_parts(
        &mut self,
        context: &ActionContext,
        parts: &'a [Part],
    ) -> Result<(), StopReason> {
        for part in parts {
            for batch in batches(&part.changes, part.limit) {
                self.run.check_running()?;
                self.run.wait_until_live(&context.mirror).await?;

                let result = self.run_batch(context, part, batch.iter().collect()).await;
                self.run.attempt.announce_results();
                result?;
            }
        }

        Ok(())
    }

    /// Repeats the batch without the changes that ZooKeeper refuses.
    async fn run_batch(
        &mut self,
        context: &ActionContext,
        part: &Part,
        mut batch: Vec<&'a Change>,
    ) -> Result<(), StopReason> {
        loop {
            self.remove_blocked(&mut batch);
            if batch.is_empty() {
                return Ok(());
            }

            let (skipped, audit_id) = match self.steps(&batch).await {
                Ok(Ok(steps)) => match self.commit(context, part, &batch, steps).await? {
                    Some(refused) => refused,
                    None => return Ok(()),
                },
                Ok(Err(skipped)) => (skipped, None),
                Err(refusal) => (all_of(&batch, &refusal), None),
            };

            self.skip(&mut batch, skipped, audit_id.as_deref())?;
        }
    }

    /// Returns the changes to skip and the ID of the transaction if it was refused.
    async fn commit(
        &mut self,
        context: &ActionContext,
        part: &Part,
        batch: &[&'a Change],
        mut steps: Steps,
    ) -> Result<Option<(Skipped, Option<String>)>, StopReason> {
        let run = self.run;
        let items = || item_paths(batch);
        let session = match self.session(context.name()).await {
            Ok(session) => session,
            Err(refusal) => return Ok(Some((all_of(batch, &refusal), None))),
        };

        let plan = part.plan(run.job.plan.digest.clone(), &mut steps);
        let execution = run.authorized(context, plan, &mut self.state).await;
        let mut execution = execution.map_err(|refusal| run.give_up(items(), refusal))?;
        execution.payloads = steps.payloads;
        execution.payloads.saving = self.job.saving;
        execution.session = Some(session.clone());

        // If the audit log cannot be written, the next batch would fail too.
        let verdict = execution.execute(context).await;
        let verdict = verdict.map_err(|refusal| run.give_up(items(), refusal))?;
        let audit_id = execution.entry.audit_id;

        match verdict {
            Ok(commit) => {
                self.state.consecutive_failures = 0;
                run.add_committed(items(), &audit_id, &commit);

                let skipped = commit.skipped.into_iter().map(|(path, _)| path);
                self.unwritten.extend(skipped);
                Ok(None)
            }
            Err(Failure::Refused { refusal, path }) => {
                let skipped = refused_changes(&session, batch, path, &refusal).await;
                self.sessions.clear();
                Ok(Some((skipped, Some(audit_id))))
            }
            Err(failure) => Err(run.add_unknown(items(), &audit_id, &failure)),
        }
    }

    /// Reads the data that the mirror lacks, and checks that the copies of moved znodes still exist.
    async fn steps(&mut self, batch: &[&Change]) -> Result<Result<Steps, Skipped>, Refusal> {
        let in_source = |change: &Change| match change.new_data() {
            Some(Data::InSource(source)) => Some((**source).clone()),
            _ => None,
        };
        let existing_copy = |change: &Change| {
            let MovedTo { path, existing } = moved_to(change)?;
            Some((path.clone(), (*existing)?))
        };

        let source = self.job.source_cluster.as_deref().unwrap_or_default();
        let mut skipped = Vec::new();
        let mut data = self
            .read_unchanged(source, batch, in_source, &mut skipped)
            .await?;

        let target = self.run.context.name();
        self.read_unchanged(target, batch, existing_copy, &mut skipped)
            .await?;
        if !skipped.is_empty() {
            return Ok(Err(skipped));
        }

        let mut steps = Steps::default();
        for (index, change) in batch.iter().enumerate() {
            let data = match change.new_data() {
                Some(Data::Known(data)) => data.clone(),
                _ => data.remove(&index).flatten().map(Arc::from),
            };
            steps.add(change, data);
        }
        Ok(Ok(steps))
    }

    /// Reads the znode that `select` names for a change, and returns its data by the index of the change. Skips the change if that
    /// znode no longer has the data that the stat belongs to.
    async fn read_unchanged(
        &mut self,
        cluster: &str,
        batch: &[&Change],
        select: impl Fn(&Change) -> Option<(ZnodePath, Stat)>,
        skipped: &mut Skipped,
    ) -> Result<HashMap<usize, Option<Vec<u8>>>, Refusal> {
        let selected = batch.iter().enumerate();
        let selected = selected.filter_map(|(index, change)| Some((index, select(change)?)));
        let selected: Vec<_> = selected.collect();

        let mut found = HashMap::new();
        if selected.is_empty() {
            return Ok(found);
        }

        let sized =
            |(_, (path, stat)): &(usize, (ZnodePath, Stat))| (path.clone(), stat.data_length);
        let paths: Vec<_> = selected.iter().map(sized).collect();
        let mut expected = selected.into_iter();

        let check = |_: &ZnodePath, read: Result<(Option<Vec<u8>>, Stat), Error>| {
            let Some((index, (_, expected))) = expected.next() else {
                return;
            };
            match read {
                Ok((data, stat)) if stat.mzxid == expected.mzxid => drop(found.insert(index, data)),
                _ => skipped.push((index, TreeRefusal::OtherSideChanged.into())),
            }
        };

        let session = self.session(cluster).await?;
        if let Err(error) = read_in_chunks(&session, &paths, check).await {
            self.sessions.clear();
            return Err(request_refusal(error));
        }
        Ok(found)
    }

    async fn session(&mut self, cluster: &str) -> Result<SessionHandle, Refusal> {
        if let Some(session) = self.sessions.get(cluster) {
            return Ok(session.clone());
        }

        let context = self.run.context.in_cluster(cluster)?;
        let session = open_session(&context.cluster.config).await;
        let session = session.map_err(request_refusal)?;

        self.sessions.insert(cluster.to_owned(), session.clone());
        Ok(session)
    }

    /// Skips the changes that depend on a skipped one. They don't count as failures.
    fn remove_blocked(&mut self, batch: &mut Vec<&Change>) {
        if self.unwritten.is_empty() && self.not_empty.is_empty() {
            return;
        }

        batch.retain(|change| {
            let Some(refusal) = self.blocker(change) else {
                return true;
            };

            self.note_skipped(change, &refusal);
            if change.is_item() {
                self.run.add_refused(&change.path, None, &refusal);
            }
            false
        });
    }

    fn blocker(&self, change: &Change) -> Option<Refusal> {
        let path = &change.path;
        let parent_missing = |parent: ZnodePath| {
            let is_missing = self.missing.contains(&parent);
            is_missing.then(|| {
                TreeRefusal::ParentLeftOut {
                    parent: parent.into(),
                }
                .into()
            })
        };

        match &change.kind {
            ChangeKind::Create { .. } => parent_missing(path.parent()?),
            ChangeKind::RaiseCounter { .. } => parent_missing(path.clone()),
            ChangeKind::Delete { .. } if self.not_empty.contains(path) => {
                Some(TreeRefusal::HasOtherChildren { path: path.into() }.into())
            }
            ChangeKind::Delete {
                copy: Some(copy), ..
            } if self.unwritten.contains(&copy.path) => {
                Some(TreeRefusal::NotCopied { path: path.into() }.into())
            }
            _ => None,
        }
    }

    fn note_skipped(&mut self, change: &Change, refusal: &Refusal) {
        let path = &change.path;
        match change.kind {
            ChangeKind::Delete { .. } if refusal.code == RefusalCode::NoNode => {}
            ChangeKind::Delete { .. } => self.not_empty.extend(path.parent()),
            ChangeKind::RaiseCounter { .. } => {}
            ChangeKind::Create { .. } if refusal.code != RefusalCode::Exists => {
                self.missing.insert(path.clone());
                self.unwritten.insert(path.clone());
            }
            _ => drop(self.unwritten.insert(path.clone())),
        }
    }

    /// Removes changes from the batch, and records why. Fails after too many failures in a row.
    fn skip(
        &mut self,
        batch: &mut Vec<&Change>,
        skipped: Skipped,
        audit_id: Option<&str>,
    ) -> Result<(), StopReason> {
        let mut skipped: HashMap<usize, Refusal> = skipped.into_iter().collect();
        let mut last = None;
        let mut index = 0;

        batch.retain(|change| {
            index += 1;
            let Some(refusal) = skipped.remove(&(index - 1)) else {
                return true;
            };

            self.note_skipped(change, &refusal);
            self.run.add_refused(&change.path, audit_id, &refusal);
            last = Some(refusal);
            false
        });

        last.map_or(Ok(()), |refusal| self.state.count_failure(&refusal))
    }
}

/// Finds all changes of a refused batch that cannot succeed, so that it is not repeated for each of them.
async fn refused_changes(
    session: &SessionHandle,
    batch: &[&Change],
    culprit: Option<ZnodePath>,
    refusal: &Refusal,
) -> Skipped {
    let Some(culprit) = culprit else {
        return all_of(batch, refusal);
    };

    let mut deleted_children = HashMap::<ZnodePath, i32>::new();
    let deleted = batch
        .iter()
        .filter(|change| matches!(change.kind, ChangeKind::Delete { .. }));
    for parent in deleted.filter_map(|change| change.path.parent()) {
        *deleted_children.entry(parent).or_default() += 1;
    }

    let sized = |change: &&Change| {
        let size = change.expected().map_or(0, |stat| stat.data_length);
        (change.path.clone(), size)
    };
    let paths: Vec<_> = batch.iter().map(sized).collect();

    let mut skipped = Vec::new();
    let mut changes = batch.iter().enumerate();
    let check = |path: &ZnodePath, read: Result<(Option<Vec<u8>>, Stat), Error>| {
        let deleted = deleted_children.get(path).copied().unwrap_or(0);
        if let Some((index, change)) = changes.next()
            && let Some(refusal) = conflict(change, read.as_ref().map(|(_, stat)| stat), deleted)
        {
            skipped.push((index, refusal));
        }
    };
    // Without an answer, the culprit alone is skipped.
    read_in_chunks(session, &paths, check).await.ok();

    let is_culprit = |change: &&Change| match &change.kind {
        ChangeKind::RaiseCounter { .. } => {
            change.path.child(COUNTER_CHILD).as_ref() == Ok(&culprit)
        }
        ChangeKind::Create {
            claim: Some(claim), ..
        } if *claim == culprit => true,
        _ => change.path == culprit,
    };
    match batch.iter().position(is_culprit) {
        _ if !skipped.is_empty() => skipped,
        Some(index) => vec![(index, refusal.clone())],
        None => all_of(batch, refusal),
    }
}

/// Why a change cannot be applied to a znode with this stat. `deleted_children` are deleted in the same batch.
fn conflict(
    change: &Change,
    stat: Result<&Stat, &Error>,
    deleted_children: i32,
) -> Option<Refusal> {
    let path = (&change.path).into();
    let Some(expected) = change.expected() else {
        let exists = change.is_item() && matches!(stat, Ok(_) | Err(Error::NoAuth));
        return exists.then(|| TransactionRefusal::ExistsAtCommit { path }.into());
    };

    let stat = match stat {
        Ok(stat) => stat,
        Err(Error::NoNode) => return Some(TreeRefusal::DeletedByOthers { path }.into()),
        Err(_) => return None,
    };

    let is_same = stat.czxid == expected.czxid
        && match &change.kind {
            ChangeKind::SetAcl { .. } => stat.aversion == expected.aversion,
            ChangeKind::Delete { acl: Some(_), .. } if stat.aversion != expected.aversion => false,
            _ => stat.version == expected.version,
        };

    if !is_same {
        return Some(ExecutionRefusal::IdentityChanged { path }.into());
    }

    let is_deletion = matches!(change.kind, ChangeKind::Delete { .. });
    (is_deletion && stat.num_children > deleted_children)
        .then(|| TreeRefusal::HasOtherChildren { path }.into())
}

fn all_of(batch: &[&Change], refusal: &Refusal) -> Skipped {
    (0..batch.len())
        .map(|index| (index, refusal.clone()))
        .collect()
}

fn item_paths<'a>(batch: &[&'a Change]) -> impl Iterator<Item = &'a ZnodePath> {
    let items = batch.iter().filter(|change| change.is_item());
    items.map(|change| &change.path)
}

fn moved_to(change: &Change) -> Option<&MovedTo> {
    match &change.kind {
        ChangeKind::Delete { copy, .. } => copy.as_deref(),
        _ => None,
    }
}
