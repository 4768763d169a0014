//! Answers requests about clients by name, from the sums, the recording and the sessions.

use std::collections::BTreeSet;

use zooscope_cluster::Scope;
use zooscope_model::sums::{ClientVisit, client_names, client_visits, consumed_queues};
use zooscope_protocol::api::request::{
    ClientListRequest, ClientProfileRequest, LockTimelineRequest,
};
use zooscope_protocol::history::RecordedContender;
use zooscope_protocol::history::client::{ClientList, ClientProfile, recorded_name};
use zooscope_protocol::stream::view::{SessionQuery, SessionsQuery};
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{Refusal, Session, View};

use super::history::{time_range, with_sums};
use super::{Read, Source, check_limit};
use crate::access::visibility::VisibleRevision;

const MAX_QUEUES: usize = 50;
const MAX_SESSIONS: usize = 20;
/// The newest column may be ahead of the recording, and the timeline of a busy lock has single
/// turns only at its end. So the search for a client's last turns tries a few columns.
const MAX_VISITS_READ: usize = 3;

impl Read for ClientProfileRequest {
    /// The sums have the client's queues, and show where and when it was last active. The recording
    /// of that lock or queue then has its session, address and location.
    async fn answer(self, source: Source) -> Result<ClientProfile, Refusal> {
        let times = time_range(&source, self.from, self.to.or(self.at))?;

        let name = self.name.clone();
        let sums = with_sums(&source, move |read| {
            let locks = read(times, Scope::LocksSinceRecorded)?;
            let queues = read(times, Scope::Queues)?;
            let visits = client_visits(&[&locks, &queues], &name);

            // A host without a visit would confirm a guess at a masked name.
            let host = [&locks, &queues]
                .into_iter()
                .find_map(|it| it.hosts.get(&*name));
            let host = host.filter(|_| !visits.is_empty()).map(ToString::to_string);
            Ok((consumed_queues(&queues, &name), visits, host))
        });
        let (mut queues, visits, host) = sums.await?;
        queues.truncate(MAX_QUEUES);

        let turns = last_turns(&source, &self.name, visits).await;
        // The sums reach further back than the recording, so a moment may have no revision.
        let sessions = match source.revision_with_sessions(self.at).await {
            Ok(revision) => sessions(&revision, &self.name, &turns),
            Err(_) => Vec::new(),
        };

        let recorded = turns.into_iter().rev().map(|it| (it.client, it.location));
        let present = sessions.iter().cloned();
        let (address, location) = recorded
            .chain(present.map(|it| (it.client_info.client, it.location)))
            .find(|(address, location)| address.is_some() || location.is_some())
            .unwrap_or_default();

        Ok(ClientProfile {
            queues,
            host: (address.as_deref().map(host_of).map(str::to_owned)).or(host),
            address,
            location,
            sessions: sessions.iter().map(|it| it.session).collect(),
        })
    }
}

impl Read for ClientListRequest {
    async fn answer(self, source: Source) -> Result<ClientList, Refusal> {
        let limit = check_limit(self.limit, 50)?;
        let times = time_range(&source, self.from, self.to)?;

        let answer = with_sums(&source, move |read| {
            let locks = read(times, Scope::LocksSinceRecorded)?;
            let queues = read(times, Scope::Queues)?;

            let mut names = client_names(&[&locks, &queues], &self.q);
            names.truncate(limit);
            Ok(ClientList { names })
        });
        answer.await
    }
}

/// Returns the client's turns or claims in the newest visit of which any were recorded, the oldest
/// first.
async fn last_turns(
    source: &Source,
    name: &str,
    visits: Vec<ClientVisit>,
) -> Vec<RecordedContender> {
    for visit in visits.into_iter().take(MAX_VISITS_READ) {
        let timeline = source.context().read(LockTimelineRequest {
            path: visit.path,
            from: Some(visit.from),
            to: Some(visit.to),
            limit: None,
        });

        let mut turns = timeline.await.map(|it| it.contenders).unwrap_or_default();
        turns
            .retain(|it| recorded_name(it.identity.as_deref(), it.client.as_deref()) == Some(name));
        if !turns.is_empty() {
            return turns;
        }
    }
    Vec::new()
}

/// Returns the sessions that have the client's name, and those of its `turns` that still exist. A
/// session has a name only while it has a znode, so without the turns it would come and go.
fn sessions(revision: &VisibleRevision, name: &str, turns: &[RecordedContender]) -> Vec<Session> {
    let query = SessionsQuery {
        text: name,
        limit: View::MAX_ROWS as usize,
    };
    let mut sessions = revision.get(&query).rows;
    sessions.retain(|it| {
        recorded_name(it.identity.as_deref(), it.client_info.client.as_deref()) == Some(name)
    });

    let recent = BTreeSet::from_iter(turns.iter().filter_map(|turn| turn.session));
    let alive = (recent.into_iter()).filter_map(|id| revision.get(&SessionQuery(id)).session);
    sessions.extend(alive.map(|session| *session));

    sessions.sort_by_key(|it| it.session);
    sessions.dedup_by_key(|it| it.session);
    sessions.truncate(MAX_SESSIONS);
    sessions
}
