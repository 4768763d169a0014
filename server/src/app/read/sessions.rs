//! Answers requests about ZooKeeper sessions and the wait graph.

use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{
    SessionRequest, SessionSourcesRequest, SessionsRequest, WaitsRequest,
};
use zooscope_protocol::api::{ClientSessionBody, ClientSessionDetail};
use zooscope_protocol::stream::view::{
    SessionQuery, SessionsQuery, SourcesQuery, WaitGraph, WaitsQuery,
};
use zooscope_protocol::{Refusal, SessionSource};

use super::{Read, Source, check_limit};

impl Read for SessionsRequest {
    async fn answer(self, source: Source) -> Result<Vec<ClientSessionBody>, Refusal> {
        let query = SessionsQuery {
            text: &self.q,
            limit: check_limit(self.limit, 500)?,
        };
        let list = source.revision_with_sessions(self.at).await?.get(&query);

        let now = self.at.unwrap_or_else(|| source.visible.now());
        let body = |session| ClientSessionBody::at(session, now);
        Ok(list.rows.into_iter().map(body).collect())
    }
}

impl Read for SessionRequest {
    async fn answer(self, source: Source) -> Result<ClientSessionDetail, Refusal> {
        let Self { session, at } = self;
        let revision = source.revision_with_sessions(at).await?;
        let detail = revision.get(&SessionQuery(session));

        let now = at.unwrap_or_else(|| source.visible.now());
        let body = ClientSessionDetail::at(detail, now);
        Ok(body.ok_or(ReadRefusal::NoSuchSession { session })?)
    }
}

impl Read for SessionSourcesRequest {
    async fn answer(self, source: Source) -> Result<Vec<SessionSource>, Refusal> {
        let revision = source.revision_with_sessions(None).await?;
        Ok(revision.get(&SourcesQuery))
    }
}

impl Read for WaitsRequest {
    async fn answer(self, source: Source) -> Result<WaitGraph, Refusal> {
        let revision = source.revision_with_sessions(self.at).await?;
        Ok(revision.get(&WaitsQuery))
    }
}
