//! Holders and leaders that the console has released. ZooKeeper does not tell them, so they may be at work until their sessions end.

use serde::{Deserialize, Serialize};
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::{LockKind, SessionId, Timestamp, ZnodePath, Zxid};

use crate::recognize::catalog::Catalog;
use crate::tree::Tree;
use crate::tree::session_report::SessionReport;

/// A holder whose znode an action has deleted. It is not redacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedHolder {
    pub lock: ZnodePath,
    pub kind: LockKind,
    pub znode: ZnodePath,
    pub session: SessionId,
    pub name: Option<String>,
    #[serde(default)]
    pub name_sources: NameSources,
    /// `HOST:PORT`, if a server reported it.
    pub address: Option<String>,
    pub released: Timestamp,
    /// Whether the last report of the servers has listed the session.
    pub is_listed: bool,
    /// The czxid of the session's newest znode before the release.
    #[serde(default)]
    pub newest_czxid: Zxid,
    /// Whether the session has since asked for the lock again, and was seen to hold it.
    #[serde(default)]
    pub has_reacquired: bool,
}

impl ReleasedHolder {
    /// Beyond this number, the oldest are forgotten.
    pub(crate) const MAX_KEPT: usize = 1_000;

    /// A contender from before the release does not count, because it belongs to another thread.
    pub(crate) fn holds_again(&self, catalog: &Catalog, tree: &Tree) -> bool {
        const MAX_HOLDERS: usize = 64;

        let lock = catalog.locks.get(&self.lock);
        let Some((lock, directory)) = lock.zip(catalog.directory(tree, &self.lock)) else {
            return false;
        };

        let mut holders = lock.rule.holders(&directory, MAX_HOLDERS).into_iter();
        holders
            .any(|holder| holder.session == Some(self.session) && holder.czxid > self.newest_czxid)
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
