//! Changes of single znodes, their batches, and the steps of a batch.

use std::collections::HashMap;
use std::sync::Arc;

use sha2::{Digest as _, Sha256};
use zooscope_model::RequestLimit;
use zooscope_protocol::action::ExpectedZnode;
use zooscope_protocol::action::refusal::TreeRefusal;
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::{AclEntry, Permission, Refusal, Stat, Step, ZnodePath};

use crate::acl::Acl;

/// Measured with ZooKeeper 3.9.5: batches of 100 take twice as long for each znode. Larger ones gain little, and other clients
/// wait for each batch.
pub const MAX_BATCH_CHANGES: usize = 1_000;
/// Servers before 3.6 accept 512 KiB, including the commit marker. A larger znode gets a batch of its own.
const MAX_BATCH_BYTES: usize = 480 * 1024;
/// The longest name of a commit marker or of the child that raises a counter, with the ACL of the console's own znodes.
const OWN_ZNODE_BYTES: usize = 96;

/// One write of a plan, with the conditions under which it may run.
#[derive(Debug, Clone)]
pub struct Change {
    pub path: ZnodePath,
    pub kind: ChangeKind,
    /// Set if it writes a copy. The change is skipped if the source has changed.
    pub source: Option<Box<Source>>,
    /// Set if a move or its undo destroys data here. The change is skipped unless the copy exists.
    pub copy: Option<Box<MovedTo>>,
    /// Set for the deletion of a left-over directory. It is skipped if a client has created a child since the plan.
    pub must_be_unused: bool,
}

/// The znode from which a change has its data or its ACL, as it was when the change was planned.
#[derive(Debug, Clone)]
pub struct Source {
    pub path: ZnodePath,
    pub stat: Stat,
    /// Whether its ACL is copied.
    pub with_acl: bool,
}

/// `expected` is the stat of the znode when the change was planned. The change is skipped if the znode has changed since.
#[derive(Debug, Clone)]
pub enum ChangeKind {
    Create {
        data: Data,
        acl: Acl,
        /// For an item of a queue, the znode with which a consumer would claim it. It must not exist.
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
        /// Known if the undo was checked.
        acl: Option<Acl>,
    },
}

/// The new data of a znode.
#[derive(Debug, Clone)]
pub enum Data {
    /// `None` is null.
    Known(Option<Arc<[u8]>>),
    /// The length of data of which the mirror has only the start. It is read from the source right before it is written.
    Long(usize),
}

/// The copy of a moved znode. For the undo of a move, it is the original.
#[derive(Debug, Clone)]
pub struct MovedTo {
    pub path: ZnodePath,
    /// Otherwise it only has to exist.
    pub must_be_equal: bool,
    /// For an item of a queue, the znode with which a consumer would claim the deleted znode. It must not exist.
    pub claim: Option<ZnodePath>,
}

/// The input of a transaction that its plan does not contain.
#[derive(Debug, Default)]
pub struct Payloads {
    /// For `Recreate` and `SetData` steps. `None` is null.
    pub data: HashMap<ZnodePath, Option<Arc<[u8]>>>,
    /// For `Recreate` steps.
    pub new_acls: HashMap<ZnodePath, Acl>,
    /// For `Delete` steps, the ACLs with which the undo was checked, and their versions.
    pub old_acls: HashMap<ZnodePath, (Acl, i32)>,
    pub saving: Saving,
    /// For the guard `NoSiblingDeleted`, the stat of the parent when the plan was made.
    pub parent_stat: Option<Stat>,
}

/// The znodes that a transaction saves in the audit log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Saving {
    /// The job is above the limit of the undo, or the znode is unreadable.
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

    /// Whether the progress of a job counts it.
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

    /// The znode that must not exist, because it would mean that a consumer has this item.
    pub fn claim(&self) -> Option<&ZnodePath> {
        match &self.kind {
            ChangeKind::Create { claim, .. } => claim.as_ref(),
            _ => self.moved_to()?.claim.as_ref(),
        }
    }

    /// Whether it writes the data of this znode.
    pub fn writes(&self, path: &ZnodePath) -> bool {
        self.new_data().is_some() && self.path == *path
    }

    /// Whether it deletes the znode whose copy the previous change writes. Both belong to one transaction.
    pub fn is_tied_to(&self, previous: &Self) -> bool {
        self.moved_to()
            .is_some_and(|copy| previous.writes(&copy.path))
    }

    /// The size of the data that the audit log saves for it.
    pub(crate) fn saved_bytes(&self) -> usize {
        match &self.kind {
            ChangeKind::SetData { expected, .. } | ChangeKind::Delete { expected, .. } => {
                data_length(expected)
            }
            _ => 0,
        }
    }

    /// An upper bound of its size in a request.
    fn request_bytes(&self, limit: RequestLimit) -> usize {
        let path = &self.path;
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

    /// The changes that raise the counter of a directory. Each fits into a batch.
    pub(crate) fn raises(path: &ZnodePath, by: u32, limit: RequestLimit) -> Vec<Self> {
        let raise = |by| Self::new(path.clone(), ChangeKind::RaiseCounter { by });

        let per_batch = (MAX_BATCH_BYTES / raise(1).request_bytes(limit)).max(1);
        let starts = (0..by).step_by(per_batch);
        starts
            .map(|start| raise((by - start).min(per_batch as u32)))
            .collect()
    }

    /// Covers everything that decides what is written.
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

/// How many of the next changes form one batch: at least one, unless there are none. Tied changes can exceed `max_changes` by one.
pub fn batch_len<'a>(
    changes: impl Iterator<Item = &'a Change>,
    limit: RequestLimit,
    max_changes: usize,
) -> usize {
    // ZooKeeper has no transactions for ACLs.
    let sets_acl = |change: &Change| change.permission() == Permission::SetAcl;

    let mut count = 0;
    let mut bytes = 0;
    let mut previous = None;
    for change in changes {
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

/// The parts of a plan that a batch decides.
#[derive(Debug, Default)]
pub struct Steps {
    pub steps: Vec<Step>,
    pub identities: Vec<ExpectedZnode>,
    pub payloads: Payloads,
}

impl Steps {
    /// `data` is the whole new data of the change, if it has any.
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

fn expected_znode(path: &ZnodePath, stat: &Stat) -> ExpectedZnode {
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

/// Shows later whether a znode still has the data that an action wrote. Null differs from empty data.
pub fn data_hash(data: Option<&[u8]>) -> [u8; 32] {
    data.map_or([0; 32], |data| Sha256::digest(data).into())
}

/// Like [`data_hash`]. The order of the entries has no meaning, and ZooKeeper removes repeated ones.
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
