//! Answers requests about the applications that use a cluster.

use zooscope_protocol::Refusal;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{ApplicationRequest, ApplicationsRequest};
use zooscope_protocol::stream::view::{
    ApplicationDetail, ApplicationList, ApplicationQuery, ApplicationsQuery,
};

use super::{Read, Source, check_limit};

impl Read for ApplicationsRequest {
    async fn answer(self, source: Source) -> Result<ApplicationList, Refusal> {
        let query = ApplicationsQuery {
            text: &self.q,
            limit: check_limit(self.limit, 500)?,
        };

        let source = source.at(self.at).await?;
        Ok(source.revision_with_sessions(None).await?.get(&query))
    }
}

impl Read for ApplicationRequest {
    async fn answer(self, source: Source) -> Result<ApplicationDetail, Refusal> {
        let source = source.at(self.at).await?;
        let revision = source.revision_with_sessions(None).await?;

        let detail = revision.get(&ApplicationQuery(&self.key));
        Ok(detail.ok_or(ReadRefusal::NoSuchApplication)?)
    }
}
