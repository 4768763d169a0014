//! Tells from the mirror how large an export will be, and which znodes it will lack.

use zooscope_model::Znode;
use zooscope_model::views::TreeQuery;
use zooscope_protocol::api::request::ExportSummaryRequest;
use zooscope_protocol::tree::export::{ExportSummary, OmissionReason};
use zooscope_protocol::{Refusal, ZnodePath};

use crate::access::visibility::VisibleRevision;
use crate::app::missing_znode;
use crate::app::read::{Read, Source};
use crate::compare::{MAX_DEFAULT_ACLS, check_complete};

impl Read for ExportSummaryRequest {
    async fn answer(self, source: Source) -> Result<ExportSummary, Refusal> {
        let cluster = source.context().visible().at(self.at, None).await?;
        summarize(&cluster.revision(), &[self.path])
    }
}

/// Summarizes the subtrees at `tops`. Fails if one of them is missing or cannot be exported.
pub(super) fn summarize(
    revision: &VisibleRevision,
    tops: &[ZnodePath],
) -> Result<ExportSummary, Refusal> {
    let tree = revision.get(&TreeQuery);
    let mut summary = ExportSummary::default();
    let mut lines = 0;

    for path in tops {
        check_complete(&tree, path)?;
        let top = tree.get(path).ok_or_else(|| missing_znode(path))?;

        lines += top.descendants() + 1;
        add_subtree(&mut summary, revision, top, &|| Some(path.clone()));
    }

    summary.has_acls = lines <= MAX_DEFAULT_ACLS;
    Ok(summary)
}

/// Adds a znode and its descendants to the summary. Most znodes are complete, so a path is built
/// only for the others.
fn add_subtree(
    summary: &mut ExportSummary,
    revision: &VisibleRevision,
    znode: &Znode,
    path: &dyn Fn() -> Option<ZnodePath>,
) {
    let stat = znode.stat();
    if znode.readable() {
        summary.znodes += 1;
        summary.bytes += u64::try_from(stat.data_length).unwrap_or(0);
    }

    if stat.owner().is_none()
        && !znode.shows_children()
        && let Some(path) = path()
    {
        let reason = if znode.readable() {
            OmissionReason::LeftOut
        } else if revision.visibility().can_see_data(&path) {
            OmissionReason::Unreadable
        } else {
            OmissionReason::Masked
        };
        summary.omitted.add(&path, reason);
    }

    for (name, child) in znode.children() {
        add_subtree(summary, revision, child, &|| path()?.child(name).ok());
    }
}
