//! Exports subtrees as [files](crate::tree_file).
//!
//! The mirror first checks the subtrees against ZooKeeper, and all znodes then come from one
//! revision. ACLs, and data that is too long for the mirror, are read from ZooKeeper while the file
//! is sent.
//!
//! An incomplete file needs the caller's consent. Without it, an omission that the revision shows
//! refuses the request, and one that is found later aborts the response.

mod summary;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

use axum::BoxError;
use axum::body::Body;
use axum::response::{IntoResponse, Response};
use futures::{Stream, TryStreamExt as _, stream};
use zooscope_cluster::zookeeper::Error;
use zooscope_host::error_chain;
use zooscope_model::Coverage;
use zooscope_model::views::{NextStoredQuery, StoredQuery, StoredZnode};
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::job::SelectedTrees;
use zooscope_protocol::action::refusal::{FileRefusal, RequestRefusal};
use zooscope_protocol::api::request::{ExportRequest, SelectionExport};
use zooscope_protocol::tree::export::OmittedZnodes;
use zooscope_protocol::{Refusal, ZnodePath};

use self::summary::summarize;
use super::HttpError;
use super::download::file_headers;
use super::extractors::{Body as JsonBody, Query};
use crate::access::visibility::VisibleRevision;
use crate::app::{ClusterContext, VisibleCluster};
use crate::quota::SharedPermit;
use crate::tree_file::{FileWriter, Header, Omission, ZnodeLine};

/// A chunk of the file is sent as soon as its lines add up to this size.
const CHUNK_BYTES: usize = 64 * 1024;
/// The number of znodes that are copied from the revision at once.
const ZNODES_PER_QUERY: usize = 128;

#[derive(Clone, Copy)]
struct ExportOptions {
    acl: Option<bool>,
    allow_incomplete: bool,
}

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
    /// The next znodes to write. The list is empty only at the end of a subtree.
    next: VecDeque<StoredZnode>,
    with_acls: bool,
    allow_incomplete: bool,
    file: FileWriter,
    _permit: SharedPermit,
}

/// Exports one subtree. If ZooKeeper stops answering, the response is aborted before the file's
/// closing line.
pub(super) async fn export(
    context: ClusterContext,
    Query(query): Query<ExportRequest>,
) -> Result<Response, HttpError> {
    let permit = acquire_permit(&context)?;
    let cluster = context.visible().at(query.at, query.zxid).await?;
    let options = ExportOptions {
        acl: query.acl,
        allow_incomplete: query.allow_incomplete == Some(true),
    };
    export_trees(&context, cluster, &[query.path], options, permit).await
}

/// Like [`export`], for several subtrees.
pub(super) async fn export_selection(
    context: ClusterContext,
    JsonBody(request): JsonBody<SelectionExport>,
) -> Result<Response, HttpError> {
    let permit = acquire_permit(&context)?;
    let tops = SelectedTrees::tops(&request.trees)?;

    let cluster = context.visible().at(request.at, None).await?;
    let options = ExportOptions {
        acl: request.acl,
        allow_incomplete: request.allow_incomplete == Some(true),
    };
    export_trees(&context, cluster, &tops, options, permit).await
}

/// Starts the export of the subtrees at `tops`. None of these paths may be below another.
async fn export_trees(
    context: &ClusterContext,
    cluster: VisibleCluster,
    tops: &[ZnodePath],
    options: ExportOptions,
    permit: SharedPermit,
) -> Result<Response, HttpError> {
    let revision = cluster.revision_for_export(tops).await?;
    let summary = summarize(&revision, tops)?;
    check_omissions(&summary.omitted, options.allow_incomplete)?;

    let stored = tops.iter().map(|top| revision.get(&StoredQuery(top)));
    let pending: VecDeque<_> = stored.flatten().collect();
    let znodes = pending.iter().map(|top| top.descendants + 1).sum();
    let header = Header {
        cluster: context.name().to_owned(),
        path: SelectedTrees::common_ancestor(tops),
        revision: Some(revision.id()),
        at: cluster.now(),
        acl: options.acl.unwrap_or(summary.has_acls),
        partial: tops.len() > 1,
        zxid: cluster.shown_zxid(),
        certainty: cluster.certainty(),
    };
    let file = start_file(context, &header, znodes).await?;

    let export = Export {
        cluster,
        revision,
        parents: parents_within(&header.path, tops),
        pending,
        top: header.path.clone(),
        next: VecDeque::new(),
        with_acls: header.acl,
        allow_incomplete: options.allow_incomplete,
        file,
        _permit: permit,
    };

    let body = Body::from_stream(chunks(export));
    Ok(download(&header, &summary.omitted, body))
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

/// Refuses an incomplete export, unless the caller has allowed it.
pub(super) fn check_omissions(
    omitted: &OmittedZnodes,
    allow_incomplete: bool,
) -> Result<(), FileRefusal> {
    match omitted.first.first() {
        Some(first) if !allow_incomplete => Err(FileRefusal::ExportIncomplete {
            path: (&first.path).into(),
            reason: first.reason,
            more: omitted.count - 1,
        }),
        _ => Ok(()),
    }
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

/// Builds the response for an export. If the export is known to be incomplete, the file name says
/// so.
pub(super) fn download(header: &Header, omitted: &OmittedZnodes, body: Body) -> Response {
    let path = header.path.as_str().replace('/', "-");
    let mut time = header.at.to_string();
    time.retain(|c| c.is_ascii_alphanumeric());
    let suffix = if omitted.is_empty() {
        ""
    } else {
        "-incomplete"
    };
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

            let Some(znode) = self.next_znode() else {
                return Ok((self.file.finish()?, None));
            };

            let line = self.read_line(znode).await?;
            if let Some(reason) = line.omission_reason(self.with_acls)
                && !self.allow_incomplete
            {
                let (path, more) = (line.path.into(), 0);
                let refusal = FileRefusal::ExportIncomplete { path, reason, more };
                return Err(Refusal::from(refusal).into());
            }
            size += self.file.write(&line)?;
        }

        Ok((self.file.take_output(), Some(self)))
    }

    fn next_znode(&mut self) -> Option<StoredZnode> {
        let znode = self.next.pop_front().or_else(|| {
            let top = self.pending.pop_front()?;
            self.top = top.path.clone();
            Some(top)
        })?;

        if self.next.is_empty() {
            self.next.extend(self.revision.get(&NextStoredQuery {
                top: &self.top,
                after: &znode.path,
                limit: ZNODES_PER_QUERY,
            }));
        }
        Some(znode)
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
