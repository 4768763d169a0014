//! Applies transactions to the tree, and lists their changes.

use std::collections::HashMap;

use foldhash::fast::RandomState;
use zooscope_protocol::{Timestamp, ZnodePath, Zxid};

use crate::index::{ChangeRow, Index};
use crate::transaction::acl_entry;
use crate::tree::{Content, Tree};
use crate::znode::{AclId, Data, Version, is_unlogged, stored_owner};
use crate::{
    Acl, Damage, DeleteCause, Effect, Operation, Snapshot, SnapshotFile, SnapshotZnode, StepKind,
    StoredStat, Transaction, pipe,
};

/// How consistent a transaction is with the replayed tree. The variants are ordered from best to
/// worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    Consistent,
    /// The tree already contained the result of the transaction.
    Repeated,
    /// The transaction's znode or its parent is missing, or the path is invalid.
    Impossible,
}

/// Applies transactions to the current tree, and records their changes in the index.
#[derive(Debug)]
pub(crate) struct Applier {
    pub(crate) tree: Tree,
    pub(crate) index: Index,
    /// The ids of the known ACLs, keyed by their encoded bytes in the log, so that they need not be
    /// decoded again.
    acls: HashMap<Box<[u8]>, AclId, RandomState>,
}

/// An intact snapshot that has not replaced the tree yet.
pub(crate) struct SnapshotTree {
    pub(crate) snapshot: Snapshot,
    pub(crate) tree: Tree,
    /// The estimated time of the snapshot, which stores no time itself: the latest `mtime` among
    /// the znodes written up to its zxid, or 0.
    pub(crate) time: Timestamp,
    /// For each ACL id in `tree`, the id of that ACL in the snapshot file.
    acl_keys: Vec<i64>,
}

pub(crate) fn step_kind(transaction: &Transaction<'_>) -> StepKind {
    if let Some(code) = transaction.error() {
        return StepKind::Failed { code };
    }

    match transaction.operation {
        Operation::CreateSession { timeout_ms } => StepKind::SessionCreated { timeout_ms },
        // When the server closes a session because it expired, the request has no cxid.
        Operation::CloseSession { .. } if transaction.cxid == 0 => StepKind::SessionExpired,
        Operation::CloseSession { .. } => StepKind::SessionClosed,
        _ => StepKind::Write,
    }
}

/// Builds the tree on a second thread, because that takes as long as decoding the file.
fn restore_tree(
    file: &SnapshotFile,
    mut to_content: impl FnMut(&SnapshotZnode<'_>) -> Content,
) -> Result<(Snapshot, Tree), Damage> {
    let mut tree = Tree::default();

    let (snapshot, ()) = pipe(
        |send| Snapshot::read(file, |znode| send((to_content(&znode), znode.path))),
        |znodes| znodes.for_each(|(content, path)| tree.restore(path, content)),
    );
    Ok((snapshot?, tree))
}

impl Applier {
    pub(crate) fn new(index: Index) -> Self {
        Self {
            tree: Tree::default(),
            index,
            acls: HashMap::default(),
        }
    }

    /// Creates the znodes with which a new server starts. `/zookeeper/config` exists since 3.5.
    pub(crate) fn start_empty(&mut self, has_config: bool) {
        let version = Version {
            acl: Some(AclId(0)),
            ..Version::default()
        };
        let paths = ["/", "/zookeeper", "/zookeeper/quota"]
            .into_iter()
            .chain(has_config.then_some("/zookeeper/config"));
        for path in paths.flat_map(ZnodePath::parse) {
            let content = Content::new(&path, &[], version);
            self.tree.restore(path, content);
        }

        // The permissions 31 are all five bits. This is the ACL to which `AclId(0)` above refers.
        let open = self.index.add_acl(vec![acl_entry(31, b"world", b"anyone")]);
        self.tree.publish(&[Some(open)], &mut self.index);
    }

    /// Reads a snapshot into a new tree. `progress` is called with the size of each znode in the
    /// file.
    pub(crate) fn read_snapshot(
        &mut self,
        file: &SnapshotFile,
        mut progress: impl FnMut(u64),
    ) -> Result<SnapshotTree, Damage> {
        let mut time = Timestamp(0);
        let mut acl_keys = Vec::new();
        let mut acl_ids = HashMap::<_, _, RandomState>::default();

        let (snapshot, tree) = restore_tree(file, |znode| {
            progress(znode.stored_bytes());
            if !is_unlogged(znode.path.as_str())
                && (file.zxid == Zxid(0) || znode.stat.mzxid <= file.zxid)
            {
                time = time.max(znode.stat.mtime);
            }

            // The ACLs are only available once the whole file is read, so each znode gets a
            // provisional id, which `replace` translates.
            let acl = *acl_ids.entry(znode.acl).or_insert_with(|| {
                acl_keys.push(znode.acl);
                AclId(acl_keys.len() as u32 - 1)
            });
            let version = Version {
                data: self.index.add_data(znode.data, znode.is_null),
                acl: Some(acl),
                stored: znode.stat,
                children: 0,
            };
            Content::new(&znode.path, znode.data, version)
        })?;

        Ok(SnapshotTree {
            snapshot,
            tree,
            time,
            acl_keys,
        })
    }

    /// Replaces all znodes and sessions.
    pub(crate) fn replace(&mut self, mut new: SnapshotTree) {
        let add_acl = |key| Some(self.index.add_acl(new.snapshot.acls.remove(key)?));
        let acls: Vec<_> = new.acl_keys.iter().map(add_acl).collect();

        self.tree = new.tree;
        self.tree.publish(&acls, &mut self.index);
        for (session, timeout_ms) in new.snapshot.sessions {
            self.index.set_timeout(session, Some(timeout_ms));
        }
    }

    pub(crate) fn apply(&mut self, transaction: &Transaction<'_>, kind: StepKind) -> Fit {
        match kind {
            StepKind::Write => {
                let fits = transaction.parts().map(|it| self.write(transaction, it));
                return fits.max().unwrap_or(Fit::Consistent);
            }
            StepKind::SessionCreated { timeout_ms } => {
                self.index
                    .set_timeout(transaction.session, Some(timeout_ms));
            }
            StepKind::SessionClosed => self.end_session(transaction, DeleteCause::SessionClosed),
            StepKind::SessionExpired => self.end_session(transaction, DeleteCause::SessionExpired),
            StepKind::Failed { .. } | StepKind::TreeReplaced | StepKind::Hole => {}
        }
        Fit::Consistent
    }

    fn write(&mut self, transaction: &Transaction<'_>, operation: Operation<'_>) -> Fit {
        let path = match (operation, operation.path()) {
            (Operation::Check { .. }, _) | (_, None) => return Fit::Consistent,
            (_, Some(path)) => ZnodePath::parse(path),
        };
        let Ok(path) = path else {
            return Fit::Impossible;
        };

        // The server changes some of its own znodes without logging that, so a mismatch there does
        // not show that transactions are missing.
        let unlogged = is_unlogged(path.as_str());
        let fit = self.write_znode(transaction, operation, path);
        if unlogged { Fit::Consistent } else { fit }
    }

    fn write_znode(
        &mut self,
        transaction: &Transaction<'_>,
        operation: Operation<'_>,
        path: ZnodePath,
    ) -> Fit {
        let found = self.tree.get(path.as_str());
        let old = found.map(|(_, content)| content.version);
        let mut new = found.map(|(_, content)| content).unwrap_or_default();

        match operation {
            Operation::Create {
                data,
                is_null,
                acl,
                mode,
                parent_creates,
                ..
            } => {
                let version = Version {
                    data: self.index.add_data(data, is_null),
                    acl: Some(self.acl(acl)),
                    stored: StoredStat {
                        czxid: transaction.zxid,
                        mzxid: transaction.zxid,
                        pzxid: transaction.zxid,
                        ctime: transaction.time,
                        mtime: transaction.time,
                        owner: stored_owner(mode, transaction.session),
                        ..StoredStat::default()
                    },
                    children: 0,
                };
                self.record(&path, Effect::Created, Some(version), Some(version.data));

                let content = Content::new(&path, data, version);
                let has_parent = self
                    .tree
                    .create(path, content, parent_creates, &mut self.index);
                return match (has_parent, old) {
                    (false, _) => Fit::Impossible,
                    (true, Some(_)) => Fit::Repeated,
                    (true, None) => Fit::Consistent,
                };
            }
            Operation::Delete { by_server, .. } => {
                let cause = match old.and_then(|old| old.session()) {
                    _ if by_server => DeleteCause::Server,
                    Some(owner) if owner == transaction.session => DeleteCause::Owner,
                    Some(_) => DeleteCause::OtherSession,
                    None => DeleteCause::Client,
                };
                self.record(&path, Effect::Deleted(cause), old, None);
                self.tree.delete(&path, transaction.zxid, &mut self.index);
                return old.map_or(Fit::Repeated, |_| Fit::Consistent);
            }
            Operation::SetData {
                data,
                is_null,
                version,
                ..
            } => {
                new = Content::new(&path, data, new.version);
                new.version.data = self.index.add_data(data, is_null);
                new.version.stored = StoredStat {
                    version,
                    mzxid: transaction.zxid,
                    mtime: transaction.time,
                    ..new.version.stored
                };
                self.record(&path, Effect::DataSet, old, Some(new.version.data));
            }
            Operation::SetAcl { acl, version, .. } => {
                new.version.acl = Some(self.acl(acl));
                new.version.stored.aversion = version;
                self.record(&path, Effect::AclSet, old, None);
            }
            _ => return Fit::Consistent,
        }

        let Some((slot, _)) = found else {
            return Fit::Impossible;
        };
        self.tree.set(slot, new, &mut self.index);
        Fit::Consistent
    }

    /// Deletes the ephemeral znodes of a session that has ended. Both the tree and the log record
    /// are consulted, because the record does not always list the znodes, and a fuzzy snapshot can
    /// lack some that it lists.
    fn end_session(&mut self, transaction: &Transaction<'_>, cause: DeleteCause) {
        let mut paths: Vec<_> = self.tree.ephemerals(transaction.session).cloned().collect();
        if let Operation::CloseSession { ephemerals } = transaction.operation {
            paths.extend(ephemerals.iter().flat_map(ZnodePath::parse));
        }
        paths.sort_unstable();
        paths.dedup();

        for path in paths {
            self.index.add_change(&ChangeRow {
                path: path.as_str(),
                kind: Effect::Deleted(cause),
                ephemeral_owner: Some(transaction.session.0),
                had_children: false,
                before: self
                    .tree
                    .get(path.as_str())
                    .map(|(_, old)| old.version.data),
                after: None,
            });
            self.tree.delete(&path, transaction.zxid, &mut self.index);
        }
        self.index.set_timeout(transaction.session, None);
    }

    /// Adds a change to the index. `znode` is the version before the change, or the new version for
    /// a create. `after` is the written data.
    fn record(
        &mut self,
        path: &ZnodePath,
        kind: Effect,
        znode: Option<Version>,
        after: Option<Data>,
    ) {
        let loses_data = matches!(kind, Effect::DataSet | Effect::Deleted(_));
        self.index.add_change(&ChangeRow {
            path: path.as_str(),
            kind,
            ephemeral_owner: znode.and_then(|znode| Some(znode.session()?.0)),
            had_children: znode.is_none_or(|znode| znode.stored.cversion != 0),
            before: if loses_data {
                znode.map(|znode| znode.data)
            } else {
                None
            },
            after,
        });
    }

    fn acl(&mut self, acl: Acl<'_>) -> AclId {
        if let Some(id) = self.acls.get(acl.as_bytes()) {
            return *id;
        }

        let id = self.index.add_acl(acl.entries());
        self.acls.insert(acl.as_bytes().into(), id);
        id
    }
}
