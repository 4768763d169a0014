//! Defines the change of a single znode, groups changes into batches, and turns a batch into the
//! steps of a transaction.

use std::collections::HashMap;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use zooscope_model::RequestLimit;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::{AclEntry, Permission, Refusal, Stat, Step, ZnodePath};

use crate::acl::Acl;

/// The maximum number of changes in one batch. With ZooKeeper 3.9.5, batches of 100 took twice as
/// long per znode. Larger batches gain little, and other clients have to wait for each batch.
pub const MAX_BATCH_CHANGES: usize = 1_000;
/// The maximum size of a batch. Servers before 3.6 accept 512 KiB, which must include the commit
/// marker. A larger znode gets a batch of its own.
pub(crate) const MAX_BATCH_BYTES: usize = 480 * 1024;
/// The maximum size of the name and ACL of a znode that the console creates for itself: a commit
/// marker, or the temporary child that raises a counter.
const OWN_ZNODE_BYTES: usize = 96;

/// One write of a plan, with the conditions under which it may run.
#[derive(Debug, Clone)]
pub struct Change {
    pub path: ZnodePath,
    pub kind: ChangeKind,
    /// The original znode, if this change writes a copy. The change is skipped if the original has
    /// changed.
    pub source: Option<Box<Source>>,
    /// The copy that must exist, if this change destroys data as part of a move or its undo.
    /// Without that copy, the change is skipped.
    pub copy: Option<Box<MovedTo>>,
    /// Whether this change deletes a left-over lock directory, and must be skipped if a client has
    /// created a child there since planning.
    pub must_be_unused: bool,
}

/// The znode from which a change copies its data or its ACL, as it was when the change was planned.
#[derive(Debug, Clone)]
pub struct Source {
    pub path: ZnodePath,
    pub stat: Stat,
    /// Whether the change copies the ACL of the source.
    pub with_acl: bool,
}

/// The operation of a [`Change`]. In each variant, `expected` is the stat of the znode when the
/// change was planned. The change is skipped if the znode has changed since.
#[derive(Debug, Clone)]
pub enum ChangeKind {
    Create {
        data: Data,
        acl: Acl,
        /// If the new znode is a queue item, the path at which a consumer would claim it. No znode
        /// may exist at that path.
        claim: Option<ZnodePath>,
    },
    RaiseCounter {
        by: u32,
    },
    SetData {
        expected: Stat,
        data: Data,
    },
    SetAcl {
        expected: Stat,
        acl: Acl,
    },
    Delete {
        expected: Stat,
        /// The ACL of the deleted znode. It is filled in by the check of whether the deletion can
        /// be undone.
        acl: Option<Acl>,
    },
}

/// The new data of a znode.
#[derive(Debug, Clone)]
pub enum Data {
    /// The complete data, or `None` for null data.
    Known(Option<Arc<[u8]>>),
    /// Data that is too long for the mirror to hold completely. Only its length is stored; the data
    /// is read from the source right before it is written.
    Long(usize),
}

/// The copy that a move makes of a znode. When a move is undone, this refers to the restored
/// original instead.
#[derive(Debug, Clone)]
pub struct MovedTo {
    pub path: ZnodePath,
    /// Whether the copy must equal the znode that is deleted. If not, the copy only has to exist.
    pub must_be_equal: bool,
    /// If the deleted znode is a queue item, the path at which a consumer would claim it. No znode
    /// may exist at that path.
    pub claim: Option<ZnodePath>,
}

/// The values that are needed to execute a transaction, but are not stored in its plan.
#[derive(Debug, Default)]
pub struct Payloads {
    /// The data that `Recreate` and `SetData` steps write. `None` stands for null data.
    pub data: HashMap<ZnodePath, Option<Arc<[u8]>>>,
    /// The ACLs of the znodes that `Recreate` steps create.
    pub new_acls: HashMap<ZnodePath, Acl>,
    /// The ACL and ACL version of each znode that a `Delete` step removes, as they were when the
    /// undo was checked.
    pub old_acls: HashMap<ZnodePath, (Acl, i32)>,
    pub saving: Saving,
    /// The stat that the parent had when the plan was made. The guard `NoSiblingDeleted` needs it.
    pub parent_stat: Option<Stat>,
}

/// The znodes that a transaction saves in the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Saving {
    /// Nothing is saved, because the job is too large to be undone, or the znode is unreadable.
    Nothing,
    #[default]
    Changed,
    ChangedAndCreated,
}

impl Source {
    pub fn is_unchanged(&self, now: &Stat) -> bool {
        (now.czxid, now.version) == (self.stat.czxid, self.stat.version)
            && (!self.with_acl || now.aversion == self.stat.aversion)
    }

    /// The reason to skip a change whose source no longer exists.
    pub fn deleted(&self) -> Refusal {
        let path = (&self.path).into();
        TreeRefusal::SourceDeleted { path }.into()
    }
}

impl Change {
    pub(crate) fn new(path: ZnodePath, kind: ChangeKind) -> Self {
        Self {
            path,
            kind,
            source: None,
            copy: None,
            must_be_unused: false,
        }
    }

    pub(crate) fn delete(path: ZnodePath, expected: Stat) -> Self {
        let kind = ChangeKind::Delete {
            expected,
            acl: None,
        };
        Self::new(path, kind)
    }

    /// Returns whether this change counts towards the progress of a job. Raising a counter does
    /// not.
    pub fn is_item(&self) -> bool {
        !matches!(self.kind, ChangeKind::RaiseCounter { .. })
    }

    pub fn permission(&self) -> Permission {
        match self.kind {
            ChangeKind::Create { .. } | ChangeKind::RaiseCounter { .. } => Permission::Create,
            ChangeKind::SetData { .. } => Permission::SetData,
            ChangeKind::SetAcl { .. } => Permission::SetAcl,
            ChangeKind::Delete { .. } => Permission::Delete,
        }
    }

    pub fn expected(&self) -> Option<&Stat> {
        match &self.kind {
            ChangeKind::Create { .. } | ChangeKind::RaiseCounter { .. } => None,
            ChangeKind::SetData { expected, .. }
            | ChangeKind::SetAcl { expected, .. }
            | ChangeKind::Delete { expected, .. } => Some(expected),
        }
    }

    pub fn new_data(&self) -> Option<&Data> {
        match &self.kind {
            ChangeKind::Create { data, .. } | ChangeKind::SetData { data, .. } => Some(data),
            _ => None,
        }
    }

    pub fn moved_to(&self) -> Option<&MovedTo> {
        self.copy.as_deref()
    }

    /// Returns the path at which a consumer would claim this queue item. The change requires that
    /// no znode exists there.
    pub fn claim(&self) -> Option<&ZnodePath> {
        match &self.kind {
            ChangeKind::Create { claim, .. } => claim.as_ref(),
            _ => self.moved_to()?.claim.as_ref(),
        }
    }

    /// Returns whether this change writes the data of the znode at `path`.
    pub fn writes(&self, path: &ZnodePath) -> bool {
        self.new_data().is_some() && self.path == *path
    }

    /// Returns whether this change deletes the znode whose copy `previous` writes. Two such changes
    /// must be in the same transaction.
    pub fn is_tied_to(&self, previous: &Self) -> bool {
        self.moved_to()
            .is_some_and(|copy| previous.writes(&copy.path))
    }

    /// Returns the size of the old data that the audit log saves for this change.
    pub(crate) fn saved_bytes(&self) -> usize {
        match &self.kind {
            ChangeKind::SetData { expected, .. } | ChangeKind::Delete { expected, .. } => {
                data_length(expected)
            }
            _ => 0,
        }
    }

    /// Returns an upper bound for the size of this change in a request.
    fn request_bytes(&self, limit: RequestLimit) -> usize {
        let path = &self.path;
        // A temporary znode, for a counter or a claim, is created and deleted again, which takes
        // two operations.
        let temporary = |path| 2 * limit.write_bytes(path, 0, &[]) + OWN_ZNODE_BYTES;

        let own = match &self.kind {
            ChangeKind::Create { data, acl, .. } => limit.write_bytes(path, data.len(), acl),
            ChangeKind::RaiseCounter { by } => temporary(path) * *by as usize,
            ChangeKind::SetData { data, .. } => limit.write_bytes(path, data.len(), &[]),
            ChangeKind::SetAcl { acl, .. } => limit.write_bytes(path, 0, acl),
            ChangeKind::Delete { .. } => limit.write_bytes(path, 0, &[]),
        };
        let check = self
            .moved_to()
            .map(|copy| limit.write_bytes(&copy.path, 0, &[]));

        own + check.unwrap_or(0) + self.claim().map_or(0, temporary)
    }

    /// The size of a transaction with only this change and a commit marker.
    pub(crate) fn transaction_bytes(&self, limit: RequestLimit) -> usize {
        let marker = limit.write_bytes(&ZnodePath::root(), OWN_ZNODE_BYTES + 16, &[]);
        self.request_bytes(limit) + marker
    }

    /// Returns the changes that raise the sequence counter of a directory, split so that each
    /// change fits into a batch.
    pub fn raises(path: &ZnodePath, by: u32, limit: RequestLimit) -> Vec<Self> {
        let raise = |by| Self::new(path.clone(), ChangeKind::RaiseCounter { by });

        let per_batch = (MAX_BATCH_BYTES / raise(1).request_bytes(limit)).max(1);
        let starts = (0..by).step_by(per_batch);
        starts
            .map(|start| raise((by - start).min(per_batch as u32)))
            .collect()
    }

    /// Adds to the hash everything that determines what this change writes.
    pub(crate) fn add_to_digest(&self, hash: &mut Sha256) {
        hash_part(hash, self.path.as_str().as_bytes());
        hash.update([self.permission() as u8]);

        if let Some(stat) = self.expected() {
            hash.update(stat.czxid.0.to_be_bytes());
            hash.update(stat.version.to_be_bytes());
            hash.update(stat.aversion.to_be_bytes());
        }

        match self.new_data() {
            Some(Data::Known(None)) => hash.update([0]),
            Some(Data::Known(Some(data))) => {
                hash.update([1]);
                hash_part(hash, data);
            }
            Some(Data::Long(_)) | None => {}
        }

        if let Some(source) = &self.source {
            hash.update(source.stat.czxid.0.to_be_bytes());
            hash.update(source.stat.version.to_be_bytes());
        }

        match &self.kind {
            ChangeKind::Create { acl, .. } | ChangeKind::SetAcl { acl, .. } => {
                hash_acl(hash, acl.iter());
            }
            ChangeKind::RaiseCounter { by } => hash.update(by.to_be_bytes()),
            ChangeKind::SetData { .. } | ChangeKind::Delete { .. } => {}
        }
    }
}

impl Data {
    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Known(data) => data.as_ref().map_or(0, |data| data.len()),
            Self::Long(length) => *length,
        }
    }
}

/// Returns how many of the next changes form one batch, which is at least one unless `changes` is
/// empty. A batch can exceed `max_changes` by one, to keep the copy and the deletion of a moved
/// znode together.
pub fn batch_len<'a>(
    changes: impl Iterator<Item = &'a Change>,
    limit: RequestLimit,
    max_changes: usize,
) -> usize {
    // ZooKeeper's `multi` cannot contain `setACL`, so ACL changes never share a batch with other
    // changes.
    let sets_acl = |change: &Change| change.permission() == Permission::SetAcl;

    let mut count = 0;
    let mut bytes = 0;
    let mut previous = None;
    for change in changes {
        // The size limit applies both to the request and to the old data that the audit log saves.
        bytes += change.request_bytes(limit).max(change.saved_bytes());
        if let Some(previous) = previous.replace(change) {
            let has_room = count < max_changes && bytes <= MAX_BATCH_BYTES;
            let fits = has_room && sets_acl(change) == sets_acl(previous);
            if !fits && !change.is_tied_to(previous) {
                break;
            }
        }
        count += 1;
    }

    count
}

/// Splits changes into the batches of a job.
pub(crate) fn batches(
    mut changes: &[Change],
    limit: RequestLimit,
) -> impl Iterator<Item = &[Change]> {
    std::iter::from_fn(move || {
        let batch = changes.split_off(..batch_len(changes.iter(), limit, MAX_BATCH_CHANGES))?;
        (!batch.is_empty()).then_some(batch)
    })
}

/// The steps of one batch, with the znodes that they expect and the values that they write.
#[derive(Debug, Default)]
pub struct Steps {
    pub steps: Vec<Step>,
    pub identities: Vec<ExpectedZnode>,
    pub payloads: Payloads,
}

impl Steps {
    /// Adds the steps for one change. `data` is the complete new data, if the change writes any.
    pub fn add(&mut self, change: &Change, data: Option<Arc<[u8]>>) {
        let path = change.path.clone();
        if let Some(stat) = change.expected() {
            self.identities.push(expected_znode(&path, stat));
        }

        let size = data.as_ref().map_or(0, |data| data.len() as u32);
        let sha256 = || hex::encode(Sha256::digest(data.as_deref().unwrap_or_default()));

        let claim = change.claim().cloned();
        self.steps.extend(claim.map(|path| Step::TryLock { path }));

        let step = match &change.kind {
            ChangeKind::Create { acl, .. } => {
                self.payloads.new_acls.insert(path.clone(), acl.clone());

                let sha256 = sha256();
                Step::Recreate { path, sha256, size }
            }
            ChangeKind::RaiseCounter { by } => Step::RaiseCounter { path, by: *by },
            ChangeKind::SetData { expected, .. } => Step::SetData {
                path,
                version: expected.version,
                sha256: sha256(),
                size,
            },
            ChangeKind::SetAcl { expected, acl } => Step::SetAcl {
                path,
                acl_version: expected.aversion,
                acl: acl.to_vec(),
            },
            ChangeKind::Delete { expected, acl, .. } => {
                let old_acl = acl
                    .clone()
                    .map(|acl| (path.clone(), (acl, expected.aversion)));
                self.payloads.old_acls.extend(old_acl);

                let version = expected.version;
                Step::Delete { path, version }
            }
        };
        self.steps.push(step);

        if change.new_data().is_some() {
            self.payloads.data.insert(change.path.clone(), data);
        }
    }
}

pub(crate) fn expected_znode(path: &ZnodePath, stat: &Stat) -> ExpectedZnode {
    ExpectedZnode {
        path: path.clone(),
        czxid: stat.czxid,
        version: stat.version,
        session: stat.owner(),
        created: stat.ctime,
        identity: None,
        name_sources: NameSources::default(),
    }
}

pub(crate) fn data_length(stat: &Stat) -> usize {
    usize::try_from(stat.data_length).unwrap_or(0)
}

/// Hashes data, so that an undo can check whether a znode still has the data that an action wrote.
/// Null data and empty data have different hashes.
pub fn data_hash(data: Option<&[u8]>) -> [u8; 32] {
    data.map_or([0; 32], |data| Sha256::digest(data).into())
}

/// Hashes an ACL for the same purpose as [`data_hash`]. The hash ignores the order of the entries,
/// which has no meaning, and duplicates, which ZooKeeper removes.
pub fn acl_hash(acl: &[AclEntry]) -> [u8; 32] {
    let mut entries: Vec<&AclEntry> = acl.iter().collect();
    entries.sort_by_key(|entry| (&entry.scheme, &entry.id, entry.permissions));
    entries.dedup();

    let mut hash = Sha256::new();
    hash_acl(&mut hash, entries.into_iter());
    hash.finalize().into()
}

fn hash_acl<'a>(hash: &mut Sha256, entries: impl ExactSizeIterator<Item = &'a AclEntry>) {
    hash.update((entries.len() as u64).to_be_bytes());
    for entry in entries {
        hash_part(hash, entry.scheme.as_bytes());
        hash_part(hash, entry.id.as_bytes());
        hash.update(entry.permissions.to_be_bytes());
    }
}

pub(crate) fn hash_part(hash: &mut Sha256, bytes: &[u8]) {
    hash.update((bytes.len() as u64).to_be_bytes());
    hash.update(bytes);
}

/// Whether a name ends with the ten digits that ZooKeeper appends.
pub(crate) fn is_numbered(path: &ZnodePath) -> bool {
    let digits = path.name().bytes().rev().take_while(u8::is_ascii_digit);
    digits.count() >= 10
}
