//! Answers the requests for comparisons.

use zooscope_protocol::action::refusal::FileRefusal;
use zooscope_protocol::api::request::{CompareRequest, CompareZnodeRequest};
use zooscope_protocol::tree::compare::{ComparedZnode, Comparison, TreeSource};
use zooscope_protocol::{Refusal, ZnodePath};

use super::{Kept, compare, compare_znode};
use crate::app::read::{Read, Source, check_limit};

impl Read for CompareRequest {
    async fn answer(self, target: Source) -> Result<Comparison, Refusal> {
        let source = tree_source(self.source, self.source_cluster, self.upload)?;
        let after = self.after.unwrap_or(0) as usize;
        let limit = check_limit(self.limit, 100)?;

        let kept = Kept::Page { after, limit };
        let compared = compare(target.context(), &source, &self.path, self.acl, kept).await?;
        Ok(compared.page(after, limit))
    }
}

impl Read for CompareZnodeRequest {
    async fn answer(self, target: Source) -> Result<ComparedZnode, Refusal> {
        let source = tree_source(self.source, self.source_cluster, self.upload)?;
        compare_znode(target.context(), &source, &self.path, &self.znode).await
    }
}

fn tree_source(
    path: Option<ZnodePath>,
    cluster: Option<String>,
    upload: Option<String>,
) -> Result<TreeSource, FileRefusal> {
    match (path, cluster, upload) {
        (None, None, Some(upload)) => Ok(TreeSource::Upload { upload }),
        (Some(path), cluster, None) => Ok(TreeSource::Subtree { cluster, path }),
        _ => Err(FileRefusal::OneSourceRequired),
    }
}
