//! The programs that use a cluster.

use zooscope_protocol::Refusal;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::request::{ProgramRequest, ProgramsRequest};
use zooscope_protocol::view::{ProgramDetail, ProgramList, ProgramQuery, ProgramsQuery};

use super::{Read, Source, check_limit};

impl Read for ProgramsRequest {
    async fn answer(self, source: Source) -> Result<ProgramList, Refusal> {
        let query = ProgramsQuery {
            text: &self.q,
            limit: check_limit(self.limit, 500)?,
        };

        let source = source.at(self.at).await?;
        Ok(source.revision_with_sessions(None).await?.get(&query))
    }
}

impl Read for ProgramRequest {
    async fn answer(self, source: Source) -> Result<ProgramDetail, Refusal> {
        let source = source.at(self.at).await?;
        let revision = source.revision_with_sessions(None).await?;

        let detail = revision.get(&ProgramQuery(&self.key));
        Ok(detail.ok_or(ReadRefusal::NoSuchProgram)?)
    }
}
