//! Holders and leaders that the console has released. ZooKeeper does not tell them, so they may be at work until their sessions end.

use serde::{Deserialize, Serialize};
use zooscope_protocol::{Action, LockKind, MemberState, Plan, SessionId, Timestamp, ZnodePath};

use crate::session_report::SessionReport;
use crate::state::ClusterState;

/// A holder whose znode an action has deleted. It is not redacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedHolder {
    pub lock: ZnodePath,
    pub kind: LockKind,
    pub znode: ZnodePath,
    pub session: SessionId,
    /// From the data of the znode.
    pub name: Option<String>,
    /// `HOST:PORT`, if a server reported it.
    pub address: Option<String>,
    pub released: Timestamp,
    /// Whether the last report of the servers has listed the session.
    pub is_listed: bool,
}

impl ReleasedHolder {
    /// Beyond this number, the oldest are forgotten.
    pub(crate) const MAX_KEPT: usize = 1_000;

    /// The first 20 holders that a plan deletes. `state` is from before its execution. A cure deletes only znodes that no client uses.
    pub fn of_plan(state: &ClusterState, plan: &Plan, released: Timestamp) -> Vec<Self> {
        const MAX_HOLDERS: usize = 20;

        if matches!(plan.work.action, Action::Cure(_)) {
            return Vec::new();
        }

        let holders = plan.work.deleted_znodes().filter_map(|znode| {
            let session = znode.session?;
            let (path, lock, member) = state.contender(&znode.path)?;
            let (kind, _) = state.kind_of(&path, lock);
            let address = state.session_report.client_address(session);

            (member.state == MemberState::Holding && kind != LockKind::Barrier).then(|| Self {
                lock: path,
                kind,
                znode: member.path,
                session,
                name: member.identity,
                address: address.map(str::to_owned),
                released,
                is_listed: address.is_some(),
            })
        });
        holders.take(MAX_HOLDERS).collect()
    }

    /// `None` if the report shows that its session has ended.
    pub(crate) fn with_report(&self, report: &SessionReport) -> Option<Self> {
        // An empty report only replaces one that has become too old.
        if report.at <= self.released {
            return Some(self.clone());
        }

        let is_listed = report.clients.contains_key(&self.session);
        let address = report.client_address(self.session).map(str::to_owned);
        (is_listed || !report.lists_all_sessions).then(|| Self {
            address: address.or_else(|| self.address.clone()),
            is_listed,
            ..self.clone()
        })
    }
}
