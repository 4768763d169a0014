//! Applies transactions to the tree, and lists their changes.

use std::collections::HashMap;

use zooscope_protocol::ZnodePath;

use crate::data_directory::StoredChange;
use crate::tree::{AclId, Content, DataSpan, PathId, VersionedTree, is_unlogged};
use crate::{Acl, DeleteCause, Effect, Operation, Position, StepKind, Transaction};

/// How a transaction fits the tree, from best to worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Fit {
    Consistent,
    /// The tree already had its result.
    Repeated,
    /// Its znode or the parent is missing, or its path is invalid.
    Impossible,
}

#[derive(Debug, Default)]
pub(crate) struct Applier {
    pub(crate) tree: VersionedTree,
    pub(crate) changes: Vec<StoredChange>,
    /// By their bytes in the log, which saves decoding them.
    acls: HashMap<Box<[u8]>, AclId>,
    position: Position,
}

pub(crate) fn step_kind(transaction: &Transaction<'_>) -> StepKind {
    if let Some(code) = transaction.error() {
        return StepKind::Failed { code };
    }

    match transaction.operation {
        Operation::CreateSession { timeout_ms } => StepKind::SessionCreated { timeout_ms },
        // The server's own request has no cxid.
        Operation::CloseSession { .. } if transaction.cxid == 0 => StepKind::SessionExpired,
        Operation::CloseSession { .. } => StepKind::SessionClosed,
        _ => StepKind::Write,
    }
}

impl Applier {
    pub(crate) fn advance(&mut self, position: Position) {
        self.position = position;
        self.tree.advance(position);
    }

    pub(crate) fn apply(&mut self, transaction: &Transaction<'_>, kind: StepKind) -> Fit {
        match kind {
            StepKind::Write => {
                let fits = transaction.parts().map(|it| self.write(transaction, it));
                return fits.max().unwrap_or(Fit::Consistent);
            }
            StepKind::SessionCreated { timeout_ms } => {
                self.tree.set_timeout(transaction.session, Some(timeout_ms));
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

        let unlogged = is_unlogged(&path);
        let id = self.tree.intern_path(path);
        let fit = self.write_znode(transaction, operation, id);
        if unlogged { Fit::Consistent } else { fit }
    }

    fn write_znode(
        &mut self,
        transaction: &Transaction<'_>,
        operation: Operation<'_>,
        id: PathId,
    ) -> Fit {
        let old = self.tree.newest(id);
        let new = match operation {
            Operation::Create {
                data,
                is_null,
                acl,
                mode,
                parent_creates,
                ..
            } => {
                let content = Content {
                    data: self.tree.store(data, is_null),
                    acl: Some(self.acl(acl)),
                    czxid: transaction.zxid,
                    mzxid: transaction.zxid,
                    ctime: transaction.time,
                    mtime: transaction.time,
                    version: 0,
                    aversion: 0,
                    owner: Content::stored_owner(mode, transaction.session),
                };
                self.record(id, Effect::Created, Some(content), Some(content.data));

                return match (self.tree.create(id, content, parent_creates), old) {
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
                self.record(id, Effect::Deleted(cause), old, None);
                self.tree.delete(id, transaction.zxid);
                return old.map_or(Fit::Repeated, |_| Fit::Consistent);
            }
            Operation::SetData {
                data,
                is_null,
                version,
                ..
            } => {
                let data = self.tree.store(data, is_null);
                self.record(id, Effect::DataSet, old, Some(data));
                old.map(|old| Content {
                    data,
                    version,
                    mzxid: transaction.zxid,
                    mtime: transaction.time,
                    ..old
                })
            }
            Operation::SetAcl { acl, version, .. } => {
                self.record(id, Effect::AclSet, old, None);
                old.map(|old| Content {
                    acl: Some(self.acl(acl)),
                    aversion: version,
                    ..old
                })
            }
            _ => return Fit::Consistent,
        };

        self.tree.set_content(id, new);
        new.map_or(Fit::Impossible, |_| Fit::Consistent)
    }

    /// The record does not always list the ephemeral znodes, and a fuzzy snapshot can lack those that it lists.
    fn end_session(&mut self, transaction: &Transaction<'_>, cause: DeleteCause) {
        let mut ids: Vec<_> = self.tree.ephemerals(transaction.session).collect();
        if let Operation::CloseSession { ephemerals } = transaction.operation {
            let listed = ephemerals.iter().flat_map(ZnodePath::parse);
            ids.extend(listed.map(|path| self.tree.intern_path(path)));
        }
        ids.sort_unstable();
        ids.dedup();

        for id in ids {
            self.changes.push(StoredChange {
                position: self.position,
                path: id,
                kind: Effect::Deleted(cause),
                ephemeral_owner: Some(transaction.session),
                before: self.tree.newest(id).map(|old| old.data),
                after: None,
            });
            self.tree.delete(id, transaction.zxid);
        }
        self.tree.set_timeout(transaction.session, None);
    }

    fn record(
        &mut self,
        path: PathId,
        kind: Effect,
        znode: Option<Content>,
        after: Option<DataSpan>,
    ) {
        let loses_data = matches!(kind, Effect::DataSet | Effect::Deleted(_));
        self.changes.push(StoredChange {
            position: self.position,
            path,
            kind,
            ephemeral_owner: znode.and_then(|znode| znode.session()),
            before: znode.filter(|_| loses_data).map(|znode| znode.data),
            after,
        });
    }

    fn acl(&mut self, acl: Acl<'_>) -> AclId {
        if let Some(id) = self.acls.get(acl.as_bytes()) {
            return *id;
        }

        let id = self.tree.intern_acl(acl.entries());
        self.acls.insert(acl.as_bytes().into(), id);
        id
    }
}
