//! Runs a job on trees batch by batch: a copy, a move, an import, an undo, or the deletion or ACL
//! change of a subtree. A znode that has changed since the plan is skipped, together with the
//! changes that depend on it. A batch that ZooKeeper could not take is repeated, or the job stops
//! there.
//!
//! The plan may be minutes old, so each batch first reads two kinds of znodes again: the originals
//! that it copies, and the copies of the znodes that it deletes as part of a move.

mod counters;
mod evidence;
mod move_notice;
mod writer;

use std::collections::{BTreeSet, HashMap, HashSet, VecDeque};
use std::time::Duration;

use zooscope_changes::{Change, ChangeKind, MAX_BATCH_CHANGES, Part, TreeJob, batch_len};
use zooscope_cluster::zookeeper::SessionHandle;
use zooscope_protocol::action::job::StopReason;
use zooscope_protocol::action::refusal::{ExecutionRefusal, TreeRefusal};
use zooscope_protocol::{Permission, Refusal, RefusalCode, ZnodePath};

use self::counters::CounterWatch;
use self::evidence::{Evidence, Skipped, refused_changes};
use self::move_notice::{CrossMove, PostedNotice};
use self::writer::{PartWriter, Setback};
use super::job::{BatchState, RunningJob};
use super::transaction::{Commit, Failure};
use crate::actions::caller::Caller;
use crate::actions::session::{is_transient, request_refusal};

/// How long a finished job waits until the mirror shows its changes.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(60);

struct TreeRunner<'a> {
    job: &'a RunningJob,
    tree: &'a TreeJob,
    state: BatchState,
    counters: CounterWatch<'a>,
    cross_move: Option<&'a CrossMove>,
    notice: Option<PostedNotice>,
    /// The znodes whose creation or update was skipped. A move must not delete the original of such
    /// a znode.
    unwritten: HashSet<ZnodePath>,
    /// The unwritten znodes that don't exist, so that nothing can be created below them.
    missing: HashSet<ZnodePath>,
    /// The originals that were not copied because other clients had deleted them.
    vanished: HashSet<ZnodePath>,
    /// The directories that cannot be deleted, because the deletion of a child was skipped.
    not_empty: HashSet<ZnodePath>,
}

pub(super) async fn run_tree(job: &RunningJob, tree: &TreeJob) -> Result<(), StopReason> {
    let cross_move = CrossMove::of(tree, &job.caller.app);
    let mut runner = TreeRunner {
        job,
        tree,
        state: BatchState::new(MAX_BATCH_CHANGES),
        counters: CounterWatch::new(tree),
        cross_move: cross_move.as_ref(),
        notice: None,
        unwritten: HashSet::new(),
        missing: HashSet::new(),
        vanished: HashSet::new(),
        not_empty: HashSet::new(),
    };

    let result = runner.run_parts().await;
    if let Some(notice) = runner.notice.take() {
        notice.remove().await;
    }

    wait_for_mirrors(job, tree).await;
    result
}

/// Waits until the mirrors of all clusters of the job have caught up, so that no page shows a
/// finished job beside a tree that lacks its changes.
async fn wait_for_mirrors(job: &RunningJob, tree: &TreeJob) {
    let clusters: BTreeSet<&str> = tree.parts.iter().map(|part| &*part.cluster).collect();
    for cluster in clusters {
        if let Ok(caller) = job.caller.in_cluster(cluster) {
            let waiting = caller.mirror.catch_up(MIRROR_TIMEOUT);
            caller.app.stop.run_until_cancelled(waiting).await;
        }
    }
}

impl<'a> TreeRunner<'a> {
    async fn run_parts(&mut self) -> Result<(), StopReason> {
        // A move between clusters posts its notice for other consoles (see `move_notice`) before
        // its first batch. If the notice is refused, the job could not delete the source, and so it
        // should not copy anything either.
        let announced = self.announce_move().await;
        announced.map_err(|refusal| StopReason::Refused { refusal })?;

        for part in &self.tree.parts {
            self.run_part(part).await?;
        }

        for part in self.counters.open_parts() {
            while let Err(setback) = self.finish_counters(part).await {
                self.recover(Err(setback), &[]).await?;
            }
        }

        match self.counters.refusal.take() {
            Some(refusal) => Err(StopReason::Refused { refusal }),
            None => Ok(()),
        }
    }

    async fn finish_counters(&mut self, part: &Part) -> Result<(), Setback> {
        let caller = self.job.caller.in_cluster(&part.cluster)?;
        self.job.wait_until_live(&caller.mirror).await?;

        let mut writer = PartWriter {
            job: self.job,
            caller: &caller,
            part,
            session: self.session(&part.cluster).await?,
            saving: self.tree.saving,
            state: &mut self.state,
        };
        self.counters.finish(&mut writer).await
    }

    /// Posts the notice of a move between clusters. Does nothing if the current session for the
    /// source cluster has already posted it.
    async fn announce_move(&mut self) -> Result<(), Refusal> {
        let Some(cross_move) = self.cross_move else {
            return Ok(());
        };

        let source = self.session(&cross_move.source).await?;
        if self
            .notice
            .as_ref()
            .is_some_and(|notice| notice.session.id() == source.id())
        {
            return Ok(());
        }

        let target = self.session(&cross_move.target).await?;
        self.notice = Some(cross_move.announce(&source, &target).await?);
        Ok(())
    }

    async fn run_part(&mut self, part: &'a Part) -> Result<(), StopReason> {
        let caller = self.job.caller.in_cluster(&part.cluster);
        let caller = caller.map_err(|refusal| StopReason::Refused { refusal })?;

        let mut queue: VecDeque<&Change> = part.changes.iter().collect();
        while !queue.is_empty() {
            // A part that deletes the originals of a move is not interrupted by a stop, because the
            // znodes that were just copied would then exist twice.
            if !part.completes_move {
                self.job.check_running()?;
            }
            self.job.wait_until_live(&caller.mirror).await?;

            let count = batch_len(queue.iter().copied(), part.limit, self.state.batch_limit);
            let mut batch: Vec<&Change> = queue.drain(..count).collect();
            let result = self.try_batch(&caller, part, &mut batch).await;
            self.job.reservation.announce_results();
            self.recover(result, &batch).await?;

            for change in batch.into_iter().rev() {
                queue.push_front(change);
            }
        }

        Ok(())
    }

    /// Pauses if an attempt at a batch has failed for a transient reason, and stops the job after
    /// any other setback.
    async fn recover(
        &mut self,
        attempt: Result<(), Setback>,
        batch: &[&Change],
    ) -> Result<(), StopReason> {
        match attempt {
            Ok(()) => Ok(()),
            Err(Setback::Refused(refusal)) if is_transient(&refusal) => {
                let paths = Vec::from_iter(item_paths(batch)).into_iter();
                self.job
                    .pause_before_repeat(&mut self.state, paths, refusal)
                    .await
            }
            Err(Setback::Refused(refusal)) => Err(self.job.give_up(item_paths(batch), refusal)),
            Err(Setback::Stopped(reason)) => Err(reason),
        }
    }

    /// Makes one attempt at a batch. It removes the changes that are done or skipped from `batch`.
    /// The caller must try the remaining changes again.
    async fn try_batch(
        &mut self,
        caller: &Caller,
        part: &'a Part,
        batch: &mut Vec<&'a Change>,
    ) -> Result<(), Setback> {
        self.remove_blocked(batch);
        if batch.is_empty() {
            return Ok(());
        }

        let (session, evidence) = self.read_evidence(part, batch).await?;
        self.skip(part, batch, evidence.objections(batch), None)?;
        self.remove_blocked(batch);
        if batch.is_empty() {
            return Ok(());
        }

        if let Some(end) = self.counters.early_end(part, batch) {
            self.state.batch_limit = end;
            return Ok(());
        }

        let mut writer = PartWriter {
            job: self.job,
            caller,
            part,
            session,
            saving: self.tree.saving,
            state: &mut self.state,
        };
        // Settling a directory takes time, so the next attempt reads the evidence again.
        if self.counters.prepare(&mut writer, batch).await? {
            return Ok(());
        }
        let (audit_id, result) = writer.write(evidence.steps(batch)).await?;

        match result {
            Ok(commit) => {
                self.counters.count_commit(part, batch);
                self.conclude(batch, &audit_id, commit)
            }
            Err(Failure::Refused { refusal, .. }) if is_transient(&refusal) => {
                // Finding out that no ACL was replaced has raised the versions of all these ACLs,
                // so the planned changes no longer apply.
                if sets_acls(batch) && refusal == ExecutionRefusal::NotCommitted.into() {
                    return Err(self.job.give_up(item_paths(batch), refusal).into());
                }
                Err(refusal.into())
            }
            Err(Failure::Refused { refusal, path }) => {
                // A producer may have taken one of the batch's numbers at the last moment.
                if self.counters.prepare(&mut writer, batch).await? {
                    return Ok(());
                }
                let session = writer.session;

                // Smaller batches lose less work to the next conflict. If the refusal names no
                // znode, they also narrow down its cause. Each ACL has failed for its own reason.
                if !sets_acls(batch) {
                    let can_shrink = self.state.batch_limit > 1 && batch.len() > 1;
                    self.state.batch_limit = (batch.len() / 2).max(1);
                    if path.is_none() && can_shrink {
                        return Ok(());
                    }
                }

                let names_znode = path.is_some();
                let skipped = refused_changes(&session, batch, path, &refusal).await;

                // A batch that is skipped as a whole has lost no work. Small batches would then
                // need a refused transaction for each znode.
                if names_znode && skipped.len() == batch.len() {
                    self.state.batch_limit = (batch.len() * 2).min(MAX_BATCH_CHANGES);
                }
                Ok(self.skip(part, batch, skipped, Some(&audit_id))?)
            }
            Err(failure) => {
                let reason = self.job.add_unknown(item_paths(batch), &audit_id, &failure);
                Err(reason.into())
            }
        }
    }

    /// Records the results of a committed batch, and empties it. The job stops if a lost connection
    /// has left some of the batch's ACLs unchanged.
    fn conclude(
        &mut self,
        batch: &mut Vec<&Change>,
        audit_id: &str,
        commit: Commit,
    ) -> Result<(), Setback> {
        self.state.count_commit(MAX_BATCH_CHANGES);
        self.job.add_committed(item_paths(batch), audit_id, &commit);
        batch.clear();

        for (path, refusal) in commit.skipped {
            if is_transient(&refusal) {
                return Err(StopReason::Refused { refusal }.into());
            }
            self.unwritten.insert(path);
        }
        Ok(())
    }

    /// Reads the znodes that the batch depends on, and also returns the session for its
    /// transaction.
    async fn read_evidence(
        &mut self,
        part: &Part,
        batch: &[&Change],
    ) -> Result<(SessionHandle, Evidence), Refusal> {
        let own = self.session(&part.cluster).await?;
        let other = match &part.other_cluster {
            Some(cluster) => self.session(cluster).await?,
            None => own.clone(),
        };
        // The notice comes last, because a replaced session has lost its notice.
        self.announce_move().await?;

        let evidence = Evidence::read(batch, &own, &other, part.is_within_cluster()).await;
        Ok((own, evidence.map_err(request_refusal)?))
    }

    async fn session(&self, cluster: &str) -> Result<SessionHandle, Refusal> {
        let caller = self.job.caller.in_cluster(cluster)?;
        self.job.session.get(&caller).await.map_err(request_refusal)
    }

    /// Skips the changes that depend on a change that was skipped earlier. They do not count as
    /// failures.
    fn remove_blocked(&mut self, batch: &mut Vec<&Change>) {
        if self.unwritten.is_empty() && self.not_empty.is_empty() {
            return;
        }

        batch.retain(|change| {
            let Some(refusal) = self.blocking_refusal(change) else {
                return true;
            };

            self.note_skipped(change, &refusal);
            if change.is_item() {
                self.job.add_refused(&change.path, None, &refusal);
            }
            false
        });
    }

    /// Returns why a change cannot succeed because of an earlier skipped change, or `None` if it
    /// does not depend on one.
    fn blocking_refusal(&self, change: &Change) -> Option<Refusal> {
        let path = &change.path;
        let parent_missing = |parent: ZnodePath| {
            let is_missing = self.missing.contains(&parent);
            is_missing.then(|| TreeRefusal::ParentLeftOut {
                parent: parent.into(),
            })
        };
        let is_uncopied = || {
            let copy = change.moved_to();
            copy.is_some_and(|copy| self.unwritten.contains(&copy.path))
        };

        let refusal = match &change.kind {
            ChangeKind::Create { .. } => parent_missing(path.parent()?)?,
            ChangeKind::RaiseCounter { .. } => parent_missing(path.clone())?,
            ChangeKind::Delete { .. } if change.copy.is_some() && self.vanished.contains(path) => {
                TreeRefusal::AlreadyDeleted { path: path.into() }
            }
            ChangeKind::Delete { .. } if self.not_empty.contains(path) => {
                TreeRefusal::HasOtherChildren { path: path.into() }
            }
            _ if is_uncopied() => TreeRefusal::NotCopied { path: path.into() },
            _ => return None,
        };
        Some(refusal.into())
    }

    /// Remembers what a skipped change leaves undone, so that [`Self::blocking_refusal`] can skip
    /// the changes that depend on it.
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

        if let Some(source) = &change.source
            && *refusal == source.deleted()
        {
            self.vanished.insert(source.path.clone());
        }
    }

    /// Removes changes from the batch, and records the reason for each. Fails after too many
    /// failures in a row.
    fn skip(
        &mut self,
        part: &Part,
        batch: &mut Vec<&Change>,
        skipped: Skipped,
        audit_id: Option<&str>,
    ) -> Result<(), StopReason> {
        let mut skipped = with_consequences(part, batch, skipped);
        let mut last = None;
        let mut index = 0;

        batch.retain(|change| {
            index += 1;
            let Some(refusal) = skipped.remove(&(index - 1)) else {
                return true;
            };

            self.note_skipped(change, &refusal);
            if change.is_item() {
                self.job.add_refused(&change.path, audit_id, &refusal);
            }
            last = Some(refusal);
            false
        });

        last.map_or(Ok(()), |refusal| self.state.count_failure(&refusal))
    }
}

/// Returns the refusal for each skipped change by its index, with two additions for moves.
///
/// If a znode is copied and deleted in one transaction, skipping the deletion also skips the copy.
/// If an earlier transaction has written the copy, the refusal mentions that copy. The user needs
/// to know, because a consumer may have processed the original of an item whose copy now exists
/// too.
fn with_consequences(part: &Part, batch: &[&Change], skipped: Skipped) -> HashMap<usize, Refusal> {
    let mut all = HashMap::new();
    for (index, mut refusal) in skipped {
        let change = batch[index];
        let previous = index.checked_sub(1);

        if let Some(previous) = previous.filter(|previous| change.is_tied_to(batch[*previous])) {
            all.entry(previous).or_insert_with(|| refusal.clone());
        } else if let Some(copy) = change.moved_to().filter(|copy| copy.must_be_equal)
            && is_about_source(change, &refusal)
            && !(part.is_within_cluster() && batch.iter().any(|other| other.writes(&copy.path)))
        {
            let copy = (&copy.path).into();
            refusal = TreeRefusal::AlreadyCopied { copy, refusal }.into();
        }
        all.insert(index, refusal);
    }
    all
}

/// Whether the deletion of a moved znode was refused because of that znode itself, and not because
/// of its children or its copy.
fn is_about_source(deletion: &Change, refusal: &Refusal) -> bool {
    let path = (&deletion.path).into();
    refusal.code != RefusalCode::NotEmpty && *refusal != TreeRefusal::CopyChanged { path }.into()
}

/// Whether a batch replaces ACLs. Such a batch has no other changes, and is no transaction.
fn sets_acls(batch: &[&Change]) -> bool {
    let first = batch.first();
    first.is_some_and(|change| change.permission() == Permission::SetAcl)
}

fn item_paths<'a>(batch: &[&'a Change]) -> impl Iterator<Item = &'a ZnodePath> {
    let items = batch.iter().filter(|change| change.is_item());
    items.map(|change| &change.path)
}
