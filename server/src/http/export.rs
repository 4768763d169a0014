//! Exports subtrees as [files](crate::tree_file).
//!
//! The mirror first checks the subtrees against ZooKeeper, and all znodes then come from one
//! revision. ACLs, and data that is too long for the mirror, are read from ZooKeeper while the file
//! is sent.

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use axum::BoxError;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures::{Stream, TryStreamExt as _, stream};
use zooscope_cluster::zookeeper::Error;
use zooscope_host::error_chain;
use zooscope_model::views::{NextStoredQuery, StoredQuery, StoredZnode, TreeQuery};
use zooscope_model::{Coverage, Znode};
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::job::SelectedTrees;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::api::request::{ExportRequest, SelectionExport};
use zooscope_protocol::{Refusal, ZnodePath};

use super::HttpError;
use super::download::file_headers;
use super::extractors::{Body as JsonBody, MAX_LONG_BODY_BYTES, Query};
use crate::access::visibility::VisibleRevision;
use crate::app::{ClusterContext, VisibleCluster, missing_znode};
use crate::compare::MAX_DEFAULT_ACLS;
use crate::compare::check_complete;
use crate::quota::SharedPermit;
use crate::tree_file::{FileWriter, Header, Omission, ZnodeLine};

/// A chunk of the file is sent as soon as its lines add up to this size.
const CHUNK_BYTES: usize = 64 * 1024;

struct Export {
    cluster: VisibleCluster,
    revision: Arc<VisibleRevision>,
    /// The ancestors of the selected subtrees that still have to be written. They appear in the
    /// file as placeholders without data.
    parents: BTreeSet<ZnodePath>,
    /// The tops of the subtrees that are not started yet.
    pending: VecDeque<StoredZnode>,
    /// The top of the subtree that `next` is in.
    top: ZnodePath,
    next: Option<StoredZnode>,
    with_acls: bool,
    file: FileWriter,
    _permit: SharedPermit,
}

/// Exports one subtree. If ZooKeeper stops answering, the response is aborted before the file's
/// closing line, so a file that has this line is complete.
pub(super) async fn export(
    context: ClusterContext,
    Query(query): Query<ExportRequest>,
) -> Result<Response, HttpError> {
    let permit = acquire_permit(&context)?;
    let cluster = context.visible().at(query.at, query.zxid).await?;
    export_trees(&context, cluster, &[query.path], query.acl, permit).await
}

/// Like [`export`], for several subtrees.
pub(super) async fn export_selection(
    context: ClusterContext,
    JsonBody(request): JsonBody<SelectionExport, MAX_LONG_BODY_BYTES>,
) -> Result<Response, HttpError> {
    let permit = acquire_permit(&context)?;
    let tops = SelectedTrees::tops(&request.trees)?;

    let cluster = context.visible().at(request.at, None).await?;
    export_trees(&context, cluster, &tops, request.acl, permit).await
}

/// Starts the export of the subtrees at `tops`. None of these paths may be below another.
async fn export_trees(
    context: &ClusterContext,
    cluster: VisibleCluster,
    tops: &[ZnodePath],
    with_acls: Option<bool>,
    permit: SharedPermit,
) -> Result<Response, HttpError> {
    let revision = cluster.revision_for_export(tops).await?;
    let tree = revision.get(&TreeQuery);

    let mut pending = VecDeque::new();
    for path in tops {
        check_complete(&tree, path)?;
        let top = revision.get(&StoredQuery(path));
        pending.push_back(top.ok_or_else(|| missing_znode(path))?);
    }

    let znodes = pending.iter().map(|top| top.descendants + 1).sum();
    let header = Header {
        cluster: context.name().to_owned(),
        path: SelectedTrees::common_ancestor(tops),
        revision: Some(revision.id()),
        at: cluster.now(),
        acl: with_acls.unwrap_or(znodes <= MAX_DEFAULT_ACLS),
        partial: tops.len() > 1,
        zxid: cluster.shown_zxid(),
        certainty: cluster.certainty(),
    };
    let mut subtrees = tops.iter().filter_map(|top| tree.get(top));
    let is_incomplete = subtrees.any(|top| top.is_partial() || lacks_data(top));
    let file = start_file(context, &header, znodes).await?;

    let export = Export {
        cluster,
        revision,
        parents: parents_within(&header.path, tops),
        pending,
        top: header.path.clone(),
        next: None,
        with_acls: header.acl,
        file,
        _permit: permit,
    };

    let body = Body::from_stream(chunks(export));
    Ok(download(&header, is_incomplete, body))
}

/// Returns the paths that connect `ancestor` to the selected subtrees, including `ancestor` itself.
/// The set sorts each parent before its children.
fn parents_within(ancestor: &ZnodePath, tops: &[ZnodePath]) -> BTreeSet<ZnodePath> {
    let parents = tops
        .iter()
        .flat_map(|top| std::iter::successors(top.parent(), ZnodePath::parent));
    parents
        .filter(|parent| parent.is_within(ancestor))
        .collect()
}

/// Whether a persistent znode of a subtree is masked or unreadable.
fn lacks_data(top: &Znode) -> bool {
    let is_persistent = top.stat().owner().is_none();
    is_persistent && !top.readable() || top.children().any(|(_, child)| lacks_data(child))
}

/// Admits an export, unless there are too many. Exports are limited because each keeps an old
/// revision in memory and adds an entry to the audit log.
pub(super) fn acquire_permit(context: &ClusterContext) -> Result<SharedPermit, Refusal> {
    let ClusterContext { app, principal, .. } = context;
    let permit = app.exports.acquire(principal);
    let permit = permit.ok_or(RequestRefusal::TooManyExports)?;

    app.authorizer.count_export(principal)?;
    Ok(permit)
}

/// Records the export in the audit log, and then starts the file with its header.
pub(super) async fn start_file(
    context: &ClusterContext,
    header: &Header,
    znodes: u64,
) -> Result<FileWriter, HttpError> {
    let ClusterContext { app, principal, .. } = context;
    let detail = AuditDetail::Exported {
        znodes,
        with_acls: header.acl,
    };
    let path = Some(&header.path);
    app.audit
        .record_cluster_event(principal, AuditKind::Export, context.name(), path, detail)
        .await?;

    FileWriter::new(header).map_err(|error| HttpError::log("cannot start an export", &error))
}

/// Builds the response for an export. If the export is incomplete, the file name says so, because a
/// browser shows nothing else about a download.
pub(super) fn download(header: &Header, is_incomplete: bool, body: Body) -> Response {
    let path = header.path.as_str().replace('/', "-");
    let mut time = header.at.to_string();
    time.retain(|c| c.is_ascii_alphanumeric());
    let suffix = if is_incomplete { "-incomplete" } else { "" };
    let name = format!("{}{path}-{time}{suffix}.jsonl.gz", header.cluster);

    (file_headers("application/gzip", &name), body).into_response()
}

fn chunks(export: Export) -> impl Stream<Item = Result<Vec<u8>, BoxError>> {
    let chunks = stream::try_unfold(Some(export), async |export| {
        let Some(export) = export else {
            return Ok(None);
        };
        export.next_chunk().await.map(Some)
    });

    chunks.inspect_err(|error: &BoxError| {
        tracing::warn!(error = %error_chain(&**error), "an export was interrupted");
    })
}

impl Export {
    /// Returns the next chunk of the file, together with the state for the chunk after it. That
    /// state is `None` after the last chunk.
    async fn next_chunk(mut self) -> Result<(Vec<u8>, Option<Self>), BoxError> {
        // Most chunks are built without waiting for ZooKeeper. Yield here, or a long export would
        // starve other tasks.
        tokio::task::yield_now().await;
        let mut size = 0;
        while size < CHUNK_BYTES {
            if let Some(parent) = self.parents.pop_first() {
                size += self.file.write(&ZnodeLine::placeholder(parent))?;
                continue;
            }

            let Some(znode) = self.next.take().or_else(|| self.start_subtree()) else {
                return Ok((self.file.finish()?, None));
            };

            self.next = self.revision.get(&NextStoredQuery {
                top: &self.top,
                after: &znode.path,
            });
            let line = self.read_line(znode).await?;
            size += self.file.write(&line)?;
        }

        Ok((self.file.take_output(), Some(self)))
    }

    fn start_subtree(&mut self) -> Option<StoredZnode> {
        let top = self.pending.pop_front()?;
        self.top = top.path.clone();
        Some(top)
    }

    async fn read_line(&self, znode: StoredZnode) -> Result<ZnodeLine, Error> {
        let StoredZnode { path, record, .. } = znode;
        let stat = record.stat;
        let mut line = ZnodeLine::new(path);
        line.session = stat.owner();
        line.children_created = stat.children_created();
        line.children_left_out = record.coverage != Coverage::Full;

        // The mirror keeps only the start of long data, so such data is read from ZooKeeper. The
        // line is marked as `changed` if the znode no longer matches the exported revision.
        let is_complete =
            usize::try_from(stat.data_length).is_ok_and(|length| length == record.data.len());
        if !record.readable {
            let is_masked = !self.revision.visibility().can_see_data(&line.path);
            line.omitted = Some(if is_masked {
                Omission::Masked
            } else {
                Omission::Unreadable
            });
        } else if is_complete {
            line.set_data((!record.is_null).then_some(&record.data));
        } else {
            match self.cluster.read_data(&line.path).await {
                Ok((data, current)) => {
                    line.changed = (current.czxid, current.mzxid) != (stat.czxid, stat.mzxid);
                    line.set_data(data.as_deref());
                }
                Err(Error::NoNode) => line.changed = true,
                Err(Error::NoAuth) => line.omitted = Some(Omission::Unreadable),
                Err(error) => return Err(error),
            }
        }

        if self.with_acls {
            match self.cluster.read_acl(&line.path).await {
                Ok((acl, current)) => {
                    line.changed |=
                        (current.czxid, current.aversion) != (stat.czxid, stat.aversion);
                    line.acl = Some(acl);
                }
                Err(Error::NoNode) => line.changed = true,
                Err(Error::NoAuth) => {}
                Err(error) => return Err(error),
            }
        }

        Ok(line)
    }
}
