//! Verifies the znodes of a plan and builds its transaction.
//!
//! A transaction can check the data version of a znode, but not that it is still the same znode.
//! The steps `Pin` (for a parent) and `Touch` (for the znode itself) close this gap: they write a
//! znode's own data back, which raises its version above that of a newly created znode. They are
//! executed here, before the transaction.

use std::collections::{BTreeMap, BTreeSet};

use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use zooscope_changes::{Payloads, is_complete};
use zooscope_cluster::zookeeper::{Error, SessionHandle, Write};
use zooscope_host::secret::sha256_hex;
use zooscope_model::RequestLimit;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry};
use zooscope_protocol::action::refusal::{ExecutionRefusal, TransactionRefusal};
use zooscope_protocol::action::{CreateMode, ExpectedZnode, SetData};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{
    AclEntry, Action, DeadLetterOrigin, Plan, Refusal, Stat, Step, ZnodePath, Zxid,
};

use crate::actions::plan::unreadable::verify_unreadable;
use crate::actions::session::{ZnodeRead, request_refusal};

/// The size limit for the `origin` znode of a dead letter. The mirror keeps more data of each znode
/// than this, so it always has the complete origin.
const MAX_ORIGIN_BYTES: usize = 4_000;
const MAX_PIPELINED: usize = 64;
/// The name of the child that is created and deleted to raise the sequence counter of its parent.
/// No known lock or queue takes this name for a member.
pub(super) const COUNTER_CHILD: &str = "zooscope-counter";

/// How an execution ended.
pub(super) type CommitResult = Result<Commit, Failure>;

#[derive(Debug, Clone, Default)]
pub(super) struct Commit {
    /// The old and the new path of each created znode. Both are the same unless the znode was
    /// moved.
    pub(super) created: Vec<(ZnodePath, ZnodePath)>,
    pub(super) warning: Option<AuditDetail>,
    /// Whether the holder has released the lock after a `revoke`.
    pub(super) gone: Option<bool>,
    /// The znodes whose ACLs were not replaced although others were.
    pub(super) skipped: Vec<(ZnodePath, Refusal)>,
}

#[derive(Debug)]
pub(super) enum Failure {
    /// Nothing was changed. `path` names the znode that caused the refusal, if that is known.
    Refused {
        refusal: Refusal,
        path: Option<ZnodePath>,
    },
    /// The connection was lost, so the outcome is not known yet.
    Unknown { has_marker: bool },
    /// The outcome will never be known.
    Undecidable,
}

impl Commit {
    /// Returns a note for the audit log if the result is partial or uncertain.
    pub(super) fn caveat(&self) -> Option<AuditDetail> {
        let skipped = self
            .skipped
            .first()
            .map(|(path, refusal)| AuditDetail::ZnodesSkipped {
                count: self.skipped.len() as u64,
                first: path.into(),
                refusal: refusal.clone(),
            });
        self.warning.clone().or(skipped)
    }
}

impl Failure {
    pub(super) fn refused(reason: impl Into<Refusal>) -> Self {
        Self::from(reason.into())
    }

    pub(super) fn with_path(self, path: &ZnodePath) -> Self {
        match self {
            Self::Refused { refusal, .. } => Self::Refused {
                refusal,
                path: Some(path.clone()),
            },
            other => other,
        }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::Refused {
            refusal,
            path: None,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        request_refusal(error).into()
    }
}

/// A planned znode, as it was read right before the transaction.
#[derive(Debug)]
pub(super) struct VerifiedZnode {
    expected: ExpectedZnode,
    pub(super) data: Option<Vec<u8>>,
    pub(super) stat: Stat,
}

pub(super) type VerifiedZnodes = BTreeMap<ZnodePath, VerifiedZnode>;

/// Reads the planned znodes. Fails if one has changed.
pub(super) async fn read_znodes(
    session: &SessionHandle,
    plan: &Plan,
    payloads: &Payloads,
) -> Result<VerifiedZnodes, Failure> {
    let mut znodes = VerifiedZnodes::new();
    if let Some(znode) = plan.work.unreadable_znode() {
        verify_unreadable(session, znode, payloads).await?;
        return Ok(znodes);
    }

    for (expected, read) in plan
        .work
        .identities
        .iter()
        .zip(read_identities(session, plan).await?)
    {
        let path = &expected.path;
        let (data, stat) = read.map_err(|error| read_failure(path, error))?;
        verify_identity(expected, &stat, expected.version)?;

        let expected = expected.clone();
        znodes.insert(
            path.clone(),
            VerifiedZnode {
                expected,
                data,
                stat,
            },
        );
    }

    Ok(znodes)
}

async fn read_identities(session: &SessionHandle, plan: &Plan) -> Result<Vec<ZnodeRead>, Error> {
    let paths = plan.work.identities.iter().map(|znode| znode.path.clone());
    session.read_all(&paths.collect::<Vec<_>>()).await
}

fn read_failure(path: &ZnodePath, error: Error) -> Failure {
    if error != Error::NoAuth {
        return Failure::from(error).with_path(path);
    }

    Failure::refused(ExecutionRefusal::ReadPermissionNeeded { path: path.into() }).with_path(path)
}

pub(super) fn verify_identity(
    znode: &ExpectedZnode,
    stat: &Stat,
    version: i32,
) -> Result<(), Failure> {
    if znode.matches(stat, version) {
        return Ok(());
    }
    let path = &znode.path;
    Err(Failure::refused(ExecutionRefusal::IdentityChanged { path: path.into() }).with_path(path))
}

/// Sends a few requests at a time. The results are in the order of the requests.
pub(super) fn pipelined<F: Future>(requests: Vec<F>) -> impl Stream<Item = F::Output> + Unpin {
    stream::iter(requests).buffered(MAX_PIPELINED)
}

#[derive(Debug, Default)]
pub(super) struct Transaction {
    pub(super) writes: Vec<Write>,
    /// For each write, the index of its step in the plan.
    steps: Vec<Option<usize>>,
    /// The new data versions of the znodes that `Touch` steps have written to.
    touched: BTreeMap<ZnodePath, i32>,
}

/// The data and the ACLs that the steps of a plan write.
struct Sources<'a> {
    plan: &'a Plan,
    entry: &'a AuditEntry,
    payloads: &'a Payloads,
    znodes: &'a VerifiedZnodes,
    acls: BTreeMap<ZnodePath, Vec<AclEntry>>,
}

impl Sources<'_> {
    /// Returns the writes of one step, without the version checks at the start of the transaction
    /// and the deletions at its end, which [`Transaction::build`] adds. `touched` has the new data
    /// versions of the znodes that `Touch` steps have written to.
    fn writes(
        &self,
        step: &Step,
        touched: &BTreeMap<ZnodePath, i32>,
    ) -> Result<Vec<Write>, Failure> {
        let write = match step {
            Step::Pin { .. } | Step::Check { .. } | Step::Touch { .. } => return Ok(Vec::new()),
            Step::Move { from, prefix } => return self.moved(from, prefix, CreateMode::Sequential),
            Step::Rename { from, path } => return self.moved(from, path, CreateMode::Persistent),
            // ACLs are replaced by separate requests, so this step is never part of a transaction.
            Step::SetAcl { .. } => return Err(missing_identity()),

            Step::Delete { path, version } => {
                Write::Delete(path.clone(), *touched.get(path).unwrap_or(version))
            }
            Step::RequestRelease { path, version } => Write::Data(
                path.clone(),
                *version,
                Some(Step::REVOKE_MESSAGE.as_bytes().to_vec()),
            ),
            Step::TryLock { path } => create(path, Some(Vec::new()), None, CreateMode::Persistent),
            Step::CreateDirectory { path, acl_of } => {
                self.create_like(acl_of, path, Some(Vec::new()), CreateMode::Persistent)?
            }
            Step::CreateOrigin {
                path,
                of,
                queue,
                prefix,
            } => {
                let origin = dead_letter_origin(self.entry, self.verified(of)?, queue, prefix)?;
                self.create_like(of, path, Some(origin), CreateMode::Persistent)?
            }
            Step::Create {
                prefix,
                data,
                acl_of,
                mode,
            } => self.create_like(acl_of, prefix, Some(data.0.clone()), *mode)?,
            Step::SetData {
                path,
                version,
                sha256,
                ..
            } => Write::Data(path.clone(), *version, self.new_data(path, sha256)?),
            Step::Recreate { path, .. } => {
                let acl = self
                    .payloads
                    .new_acls
                    .get(path)
                    .ok_or_else(missing_identity)?;
                create(
                    path,
                    self.payload(path)?,
                    Some(acl.to_vec()),
                    CreateMode::Persistent,
                )
            }
            Step::RaiseCounter { path, by } => {
                let child = path.child(COUNTER_CHILD).map_err(|_| missing_identity())?;
                let pair = [
                    create(&child, None, None, CreateMode::Persistent),
                    Write::Delete(child, 0),
                ];
                return Ok(pair.into_iter().cycle().take(2 * *by as usize).collect());
            }
        };

        Ok(vec![write])
    }

    fn moved(
        &self,
        from: &ZnodePath,
        to: &ZnodePath,
        mode: CreateMode,
    ) -> Result<Vec<Write>, Failure> {
        let znode = self.verified(from)?;

        Ok(vec![
            Write::Delete(from.clone(), znode.expected.version),
            self.create_like(from, to, znode.data.clone(), mode)?,
        ])
    }

    /// Returns a write that creates `path` with the ACL of the znode `acl_of`.
    fn create_like(
        &self,
        acl_of: &ZnodePath,
        path: &ZnodePath,
        data: Option<Vec<u8>>,
        mode: CreateMode,
    ) -> Result<Write, Failure> {
        let acl = self.acls.get(acl_of).ok_or_else(missing_identity)?;
        Ok(create(path, data, Some(acl.clone()), mode))
    }

    /// Returns the data that a `SetData` step writes. Fails if the znode already has this data.
    fn new_data(&self, path: &ZnodePath, sha256: &str) -> Result<Option<Vec<u8>>, Failure> {
        let data = match &self.plan.work.action {
            Action::SetData(SetData { data, .. }) if sha256_hex(&data.0) == sha256 => {
                Some(data.0.clone())
            }
            _ => self.payload(path)?,
        };

        if self.verified(path)?.data == data {
            let path = path.into();
            return Err(Failure::refused(ExecutionRefusal::DataIdentical { path }));
        }
        Ok(data)
    }

    fn verified(&self, path: &ZnodePath) -> Result<&VerifiedZnode, Failure> {
        self.znodes.get(path).ok_or_else(missing_identity)
    }

    fn payload(&self, path: &ZnodePath) -> Result<Option<Vec<u8>>, Failure> {
        let data = self.payloads.data.get(path).ok_or_else(missing_identity)?;
        Ok(data.as_deref().map(<[u8]>::to_vec))
    }
}

impl Transaction {
    /// Turns the steps of a plan into one transaction. `Pin` and `Touch` steps already write to
    /// ZooKeeper here.
    ///
    /// A consumer of a locking queue claims an item by creating a znode. A `TryLock` step creates
    /// that same znode and deletes it again, so the transaction fails if a consumer has the item.
    ///
    /// The transaction has three parts: the version checks, the writes of the steps in their order,
    /// and the deletions of the znodes that `TryLock` steps have created.
    pub(super) async fn build(
        session: &SessionHandle,
        plan: &Plan,
        entry: &AuditEntry,
        payloads: &Payloads,
        znodes: &VerifiedZnodes,
    ) -> Result<Self, Failure> {
        let sources = Sources {
            plan,
            entry,
            payloads,
            znodes,
            acls: read_acls(session, plan).await?,
        };

        let mut transaction = Self::default();
        let mut checks = Vec::new();
        let mut body = Vec::new();
        let mut unlock = Vec::new();
        let mut directories = BTreeSet::new();

        for (index, step) in plan.work.steps.iter().enumerate() {
            match step {
                Step::Pin { path, czxid } => {
                    checks.push((pin(session, path, *czxid).await?, index));
                }
                Step::Check { path, version } => {
                    checks.push((Write::Check(path.clone(), *version), index));
                }
                // A transaction cannot check a czxid or an owner. Writing the znode's own data back
                // returns both, and raises the version that the transaction checks.
                Step::Touch { path, version } => {
                    let znode = sources.verified(path)?;
                    let stat = session
                        .set_data(path, znode.data.as_deref(), *version)
                        .await;
                    let stat = stat.map_err(|error| Failure::from(error).with_path(path))?;

                    verify_identity(&znode.expected, &stat, version + 1)?;
                    transaction.touched.insert(path.clone(), stat.version);
                }
                Step::TryLock { path } => unlock.push((Write::Delete(path.clone(), 0), index)),
                // A move may delete the directory of the consumers' claims. ZooKeeper deletes only
                // empty znodes, so the znodes that `TryLock` steps have created there are deleted
                // now, not at the end of the transaction.
                Step::Delete { path, .. } => {
                    body.extend(unlock.extract_if(.., |(write, _): &mut (Write, usize)| {
                        matches!(write, Write::Delete(claim, _) if claim.is_within(path))
                    }));
                }
                // A directory is not created if an earlier step is about it, or if it exists.
                Step::CreateDirectory { path, .. }
                    if !directories.insert(path) || session.exists(path).await? =>
                {
                    continue;
                }
                _ => {}
            }

            let writes = sources.writes(step, &transaction.touched)?;
            body.extend(writes.into_iter().map(|write| (write, index)));
        }

        for (write, index) in checks.into_iter().chain(body).chain(unlock) {
            transaction.push(write, Some(index));
        }

        transaction.check_size(session.limit())?;
        Ok(transaction)
    }

    pub(super) fn push(&mut self, write: Write, step: Option<usize>) {
        self.writes.push(write);
        self.steps.push(step);
    }

    pub(super) fn pop(&mut self) {
        self.writes.pop();
        self.steps.pop();
    }

    /// Removes the trial claims below a full hard quota, after that quota has refused the write at
    /// `refused`. Returns `false`, and changes nothing, unless that write belongs to a trial claim
    /// and the plan has announced that it may be skipped.
    ///
    /// The claims are read instead. That is nearly as safe, because no consumer can create a claim
    /// while the quota is full. Fails if one of them exists.
    pub(super) async fn skip_trial_claims(
        &mut self,
        session: &SessionHandle,
        plan: &Plan,
        refused: usize,
    ) -> Result<bool, Failure> {
        let mut quotas =
            (plan.warnings.iter()).filter_map(|warning| warning.fact()?.quota_of_skipped_claims());
        // The plan creates nothing else below such a quota, so a directory there is for the claims.
        let is_trial = |write: usize, quota: &ZnodePath| {
            matches!(
                self.step_of(plan, write),
                Some(Step::TryLock { path } | Step::CreateDirectory { path, .. }) if path.is_within(quota)
            )
        };
        let Some(quota) = quotas.find(|quota| is_trial(refused, quota)) else {
            return Ok(false);
        };
        let skipped: Vec<usize> = (0..self.writes.len())
            .filter(|write| is_trial(*write, quota))
            .collect();

        let reads = skipped.iter().filter_map(|&write| {
            match (self.step_of(plan, write), &self.writes[write]) {
                (Some(Step::TryLock { path }), Write::Create { .. }) => {
                    Some(async move { (write, session.exists(path).await) })
                }
                _ => None,
            }
        });
        let claims: Vec<_> = pipelined(reads.collect()).collect().await;
        for (write, exists) in claims {
            if exists? {
                return Err(self.refusal(plan, write, &Error::NodeExists));
            }
        }

        for write in skipped.into_iter().rev() {
            self.writes.remove(write);
            self.steps.remove(write);
        }
        Ok(true)
    }

    /// Reads the planned znodes again, and fails if one has changed other than by a `Touch` step.
    pub(super) async fn verify_again(
        &self,
        session: &SessionHandle,
        plan: &Plan,
        payloads: &Payloads,
    ) -> Result<(), Failure> {
        if let Some(znode) = plan.work.unreadable_znode() {
            return Ok(verify_unreadable(session, znode, payloads).await?);
        }

        for (znode, read) in plan
            .work
            .identities
            .iter()
            .zip(read_identities(session, plan).await?)
        {
            let (_, stat) = read.map_err(|error| read_failure(&znode.path, error))?;
            let version = self.touched.get(&znode.path).unwrap_or(&znode.version);
            verify_identity(znode, &stat, *version)?;
        }

        Ok(())
    }

    /// Returns each write together with its step. The commit marker belongs to no step, and is left
    /// out.
    pub(super) fn planned_writes<'a>(
        &'a self,
        plan: &'a Plan,
    ) -> impl Iterator<Item = (&'a Step, &'a Write)> {
        let writes = self.writes.iter().enumerate();
        writes.filter_map(|(index, write)| Some((self.step_of(plan, index)?, write)))
    }

    fn step_of<'a>(&self, plan: &'a Plan, write: usize) -> Option<&'a Step> {
        plan.work
            .steps
            .get(self.steps.get(write).copied().flatten()?)
    }

    /// Maps each moved item to its new path, and each new item to itself. `created` are the paths
    /// of all created znodes.
    pub(super) fn created_paths(
        &self,
        plan: &Plan,
        created: Vec<ZnodePath>,
    ) -> Vec<(ZnodePath, ZnodePath)> {
        let creating = (0..self.writes.len())
            .filter(|index| matches!(self.writes[*index], Write::Create { .. }));
        creating
            .zip(created)
            .filter_map(|(index, new)| match self.step_of(plan, index)? {
                Step::Move { from, .. } | Step::Rename { from, .. } => Some((from.clone(), new)),
                Step::Create { .. } | Step::Recreate { .. } => Some((new.clone(), new)),
                _ => None,
            })
            .collect()
    }

    /// Explains why ZooKeeper refused the transaction because of one write.
    pub(super) fn refusal(&self, plan: &Plan, write: usize, error: &Error) -> Failure {
        let step = self.step_of(plan, write);
        Failure::Refused {
            refusal: write_refusal(&self.writes[write], step, error),
            path: step.and_then(|step| affected_item(plan, step)),
        }
    }

    fn check_size(&self, limit: RequestLimit) -> Result<(), Failure> {
        let size: usize = self.writes.iter().map(|write| write.size(limit)).sum();
        if size <= limit.max_bytes {
            return Ok(());
        }
        Err(Failure::refused(ExecutionRefusal::TransactionTooLarge {
            bytes: size as u64,
            max_bytes: limit.max_bytes as u64,
        }))
    }
}

fn create(
    path: &ZnodePath,
    data: Option<Vec<u8>>,
    acl: Option<Vec<AclEntry>>,
    mode: CreateMode,
) -> Write {
    Write::Create {
        path: path.clone(),
        data,
        acl,
        mode,
    }
}

/// Reads the ACLs that new znodes take over from existing ones.
async fn read_acls(
    session: &SessionHandle,
    plan: &Plan,
) -> Result<BTreeMap<ZnodePath, Vec<AclEntry>>, Failure> {
    let steps = plan.work.steps.iter().filter_map(|step| match step {
        Step::Move { from, .. } | Step::Rename { from, .. } => Some(from),
        Step::CreateDirectory { acl_of, .. } | Step::Create { acl_of, .. } => Some(acl_of),
        Step::CreateOrigin { of, .. } => Some(of),
        _ => None,
    });
    let paths: BTreeSet<ZnodePath> = steps.cloned().collect();
    let reads = paths.into_iter().map(|path| async move {
        let acl = read_acl(session, &path).await?;
        check_acl_complete(&acl, &path)?;
        Ok((path, acl))
    });
    pipelined(reads.collect()).try_collect().await
}

pub(super) async fn read_acl(
    session: &SessionHandle,
    path: &ZnodePath,
) -> Result<Vec<AclEntry>, Failure> {
    session
        .acl(path)
        .await
        .map_err(|error| Failure::from(error).with_path(path))
}

fn check_acl_complete(acl: &[AclEntry], path: &ZnodePath) -> Result<(), Failure> {
    if is_complete(acl) {
        return Ok(());
    }

    Err(Failure::refused(ExecutionRefusal::AclIncomplete { path: path.into() }).with_path(path))
}

/// Returns the data of the znode that records where a dead letter comes from. The reason is
/// shortened until the data fits into [`MAX_ORIGIN_BYTES`].
fn dead_letter_origin(
    entry: &AuditEntry,
    item: &VerifiedZnode,
    queue: &ZnodePath,
    prefix: &ZnodePath,
) -> Result<Vec<u8>, Failure> {
    let mut origin = DeadLetterOrigin {
        queue: queue.clone(),
        origin: item.expected.path.clone(),
        prefix: prefix.clone(),
        czxid: item.stat.czxid,
        created: item.stat.ctime,
        at: entry.at,
        by: entry.who.clone(),
        reason: entry.reason.clone().unwrap_or_default(),
        audit_id: entry.audit_id.clone(),
    };

    loop {
        let json = serde_json::to_vec(&origin).unwrap_or_default();
        if json.len() <= MAX_ORIGIN_BYTES {
            return Ok(json);
        }

        let length = origin.reason.chars().count();
        if length <= 2 {
            return Err(
                Failure::refused(ExecutionRefusal::OriginTooLong).with_path(&item.expected.path)
            );
        }

        origin.reason = origin
            .reason
            .chars()
            .take(length / 2)
            .chain(['…'])
            .collect();
    }
}

/// Writes a parent's own data back to it, and returns a check of the resulting version for the
/// transaction. A parent that is deleted and created again starts at version 0, and so fails this
/// check. Fails at once if the parent no longer has the planned `czxid`.
async fn pin(session: &SessionHandle, path: &ZnodePath, czxid: Zxid) -> Result<Write, Failure> {
    // Retry if another client has written in between.
    for _ in 0..5 {
        let (data, stat) = session.data(path).await?;
        if stat.czxid != czxid {
            return Err(Failure::refused(ExecutionRefusal::ParentRecreated {
                path: path.into(),
            }));
        }

        match session.set_data(path, data.as_deref(), stat.version).await {
            Ok(stat) => return Ok(Write::Check(path.clone(), stat.version)),
            Err(Error::BadVersion) => {}
            Err(Error::NoAuth) => {
                return Err(Failure::refused(ExecutionRefusal::WritePermissionNeeded {
                    path: path.into(),
                }));
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(Failure::refused(ExecutionRefusal::ParentBusy {
        path: path.into(),
    }))
}

/// Returns the item or other znode that a step is about. The path of a `TryLock` step is that of a
/// consumer's claim, so its item is found by name: the name of a claim begins with that of its
/// item.
fn affected_item(plan: &Plan, step: &Step) -> Option<ZnodePath> {
    let path = match step {
        Step::Move { from, .. } | Step::Rename { from, .. } => from,
        Step::CreateOrigin { of, .. } => of,
        Step::Delete { path, .. }
        | Step::Check { path, .. }
        | Step::Touch { path, .. }
        | Step::SetData { path, .. }
        | Step::SetAcl { path, .. } => path,
        Step::Recreate { path, .. } => path,
        Step::RaiseCounter { path, .. } => return path.child(COUNTER_CHILD).ok(),
        Step::TryLock { path } => {
            // Items of several queues can have this name. The right one is deleted by the next
            // step, so that step is searched first.
            let later = plan
                .work
                .steps
                .iter()
                .skip_while(|other| !std::ptr::eq(*other, step));
            let identities = plan.work.identities.iter().map(|znode| &znode.path);
            let mut items = later.take(2).filter_map(Step::deletes).chain(identities);
            items
                .find(|item| path.name().starts_with(item.name()))
                .unwrap_or(path)
        }
        _ => return None,
    };
    Some(path.clone())
}

/// Turns ZooKeeper's error for one write of a transaction into a refusal for the user. `step` is
/// the step of the plan that the write belongs to.
fn write_refusal(write: &Write, step: Option<&Step>, error: &Error) -> Refusal {
    let (Write::Check(path, _)
    | Write::Delete(path, _)
    | Write::Data(path, ..)
    | Write::Create { path, .. }) = write;
    let path = path.into();
    let mode = match write {
        Write::Create { mode, .. } => Some(mode),
        _ => None,
    };
    let is_try_lock = matches!(step, Some(Step::TryLock { .. }));

    let reason = match (mode, error) {
        (Some(_), Error::NodeExists) if is_try_lock => TransactionRefusal::TakenAtCommit { path },
        (Some(CreateMode::Sequential), Error::NodeExists) => {
            TransactionRefusal::SequenceExhausted { path }
        }
        (Some(_), Error::NodeExists) => TransactionRefusal::ExistsAtCommit { path },
        (_, Error::NoNode | Error::BadVersion) => TransactionRefusal::ChangedAtCommit { path },
        (_, Error::NoAuth) => TransactionRefusal::WriteForbidden { path },
        (_, Error::NotEmpty) => TransactionRefusal::NewChildAtCommit { path },
        (Some(CreateMode::Ttl(_)), Error::Unsupported) => TransactionRefusal::TtlUnsupported,
        (Some(CreateMode::Container), Error::Unsupported) => {
            TransactionRefusal::ContainerUnsupported
        }
        (_, error) => TransactionRefusal::WriteFailed {
            path,
            code: error.refusal_code(),
            error: Verbatim::new(error.to_string()),
        },
    };
    reason.into()
}

/// Returns the failure for a step that uses a znode which the plan does not identify.
pub(super) fn missing_identity() -> Failure {
    Failure::refused(ExecutionRefusal::IdentityMissing)
}
