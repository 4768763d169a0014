//! Downloads the znodes that an action or a job has saved in the audit log, as an export.

use std::collections::BTreeMap;
use std::io;

use axum::response::Response;
use zooscope_changes::{SavedChange, ZnodeSnapshot};
use zooscope_protocol::action::audit::AuditEntry;
use zooscope_protocol::action::refusal::FileRefusal;
use zooscope_protocol::api::request::SavedZnodesRequest;
use zooscope_protocol::tree::export::OmittedZnodes;
use zooscope_protocol::{Role, ZnodePath};

use super::HttpError;
use super::export::{acquire_permit, check_omissions, download, start_file};
use super::extractors::Query;
use crate::access::Visibility;
use crate::app::ClusterContext;
use crate::app::read::audit::read_error;
use crate::tree_file::{FileWriter, Header, Omission, ZnodeLine};

/// The saved znodes, each as it was before the first transaction that changed it.
#[derive(Default)]
struct SavedTree {
    lines: BTreeMap<ZnodePath, ZnodeLine>,
}

pub(super) async fn saved(
    context: ClusterContext,
    Query(query): Query<SavedZnodesRequest>,
) -> Result<Response, HttpError> {
    if context.principal.role < Role::Admin {
        return Err(FileRefusal::DownloadNeedsAdmin.into());
    }

    let allow_incomplete = query.allow_incomplete == Some(true);
    let transactions = transactions(&context, query).await?;
    let first = transactions.first().ok_or(FileRefusal::NothingToDownload)?;
    let _permit = acquire_permit(&context)?;

    let ClusterContext { app, principal, .. } = &context;
    let visibility = app.authorizer.visibility(principal, context.name());
    let mut tree = SavedTree::default();
    for entry in &transactions {
        let snapshots = app.audit.snapshots(&entry.audit_id).await;
        for snapshot in snapshots.map_err(|error| read_error(&error))? {
            tree.add(&snapshot, &visibility);
        }
    }

    let top = tree.add_ancestors().ok_or(FileRefusal::NothingToDownload)?;
    let header = Header {
        cluster: context.name().to_owned(),
        path: top,
        revision: None,
        at: first.at,
        acl: true,
        // The export is partial, because the siblings and children of a saved znode may not have
        // been saved.
        partial: true,
        zxid: None,
        certainty: None,
    };
    let omitted = tree.omitted();
    check_omissions(&omitted, allow_incomplete)?;
    let file = start_file(&context, &header, tree.lines.len() as u64).await?;

    let file = tokio::task::spawn_blocking(move || tree.write(file)).await;
    let file = file
        .unwrap_or_else(|error| Err(error.into()))
        .map_err(|error| HttpError::log("cannot export saved znodes", &error))?;
    Ok(download(&header, &omitted, file.into()))
}

/// Returns one audit entry for each transaction that the action or job made in this cluster, the
/// oldest first.
async fn transactions(
    context: &ClusterContext,
    query: SavedZnodesRequest,
) -> Result<Vec<AuditEntry>, HttpError> {
    let audit = &context.app.audit;
    let entries = match (query.audit_id, query.job) {
        (Some(audit_id), None) => {
            let action = audit.action(&audit_id).await;
            let action = action.map_err(|error| read_error(&error))?;
            let mut lines = action.map(|action| action.lines).unwrap_or_default();

            // The own intent of a job has no plan, and only its transactions save znodes.
            let intent = lines.first().filter(|intent| intent.plan.is_none());
            match intent.and_then(|intent| intent.job.clone()) {
                Some(job) => audit.job_transactions(&job).await,
                None => Ok(Vec::from_iter(lines.pop())),
            }
        }
        (None, Some(job)) => audit.job_transactions(&job).await,
        _ => return Err(FileRefusal::OneActionRequired.into()),
    };

    let mut entries = entries.map_err(|error| read_error(&error))?;
    entries.retain(|entry| entry.cluster == context.name());
    entries.reverse();
    Ok(entries)
}

impl SavedTree {
    /// Adds a saved znode. Snapshots must be added oldest first, because the first ACL and the
    /// first data of each znode are kept. A snapshot of an ACL change supplies no data, so a later
    /// one may still add it.
    fn add(&mut self, snapshot: &ZnodeSnapshot, visibility: &Visibility) {
        let ZnodeSnapshot { path, stat, .. } = snapshot;
        if !snapshot.is_listed() || !visibility.can_see(path) {
            return;
        }

        let line = self.lines.entry(path.clone()).or_insert_with(|| {
            let mut line = ZnodeLine::placeholder(path.clone());
            line.acl = Some(snapshot.acl.to_vec()).filter(|acl| !acl.is_empty());
            line.session = stat.owner();
            line.children_created = stat.children_created();
            line
        });

        let is_acl_only = matches!(snapshot.change, SavedChange::AclReplaced { .. });
        if is_acl_only || line.omitted != Some(Omission::NotSaved) {
            return;
        }

        if visibility.can_see_data(path) {
            line.set_data(snapshot.data.as_deref());
        } else {
            line.omitted = Some(Omission::Masked);
        }
    }

    /// Adds the missing ancestors that connect the saved znodes into one tree. Returns the top of
    /// that tree, or `None` if there are no znodes.
    fn add_ancestors(&mut self) -> Option<ZnodePath> {
        let paths: Vec<_> = self.lines.keys().cloned().collect();

        let mut top = paths.first()?.clone();
        for path in &paths {
            while !path.is_within(&top) {
                top = top.parent()?;
            }
        }

        for path in &paths {
            for ancestor in std::iter::successors(path.parent(), ZnodePath::parent) {
                if !ancestor.is_within(&top) || self.lines.contains_key(&ancestor) {
                    break;
                }
                self.lines
                    .insert(ancestor.clone(), ZnodeLine::placeholder(ancestor));
            }
        }
        Some(top)
    }

    fn omitted(&self) -> OmittedZnodes {
        let mut omitted = OmittedZnodes::default();
        for (path, line) in &self.lines {
            if let Some(reason) = line.omission_reason(true) {
                omitted.add(path, reason);
            }
        }
        omitted
    }

    fn write(self, mut file: FileWriter) -> io::Result<Vec<u8>> {
        let mut lines: Vec<_> = self.lines.values().collect();
        lines.sort_unstable_by(|left, right| left.path.segments().cmp(right.path.segments()));

        for line in lines {
            file.write(line)?;
        }
        file.finish()
    }
}
