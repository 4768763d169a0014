//! Holders and leaders that the console has released. ZooKeeper does not tell them, so they may be at work until their sessions end.
//! Their late unlocks can do harm for even longer.

use serde::{Deserialize, Serialize};
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::{LockKind, SessionId, Timestamp, ZnodePath, Zxid};

use super::Scene;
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
    /// Whether its session has ended. The holder is then kept only for its chain.
    #[serde(default)]
    pub has_ended: bool,
    /// `None` if no other client can get the name of its znode, and once a chain must have ended.
    #[serde(default)]
    pub chain: Option<UnlockChain>,
}

/// A possible chain of late unlocks. A released holder that unlocks by name deletes the znode of its successor. The successor keeps
/// working beside the next holder, and later deletes that holder's znode. The chain ends only when an unlock finds no znode.
///
/// The times are not saved, because a restarted console has missed some turns.
#[derive(Debug, Clone, Eq, Serialize, Deserialize)]
pub struct UnlockChain {
    /// A long one of the lock's ordinary holds before the release, in milliseconds.
    hold_ms: u64,
    /// The znode that has the name now.
    #[serde(skip)]
    czxid: Option<Zxid>,
    /// When that znode was created, or since when the name is free. `None` until the console has looked.
    #[serde(skip)]
    since: Option<Timestamp>,
    /// When the last znode that is gone had been created.
    #[serde(skip)]
    previous_since: Option<Timestamp>,
    /// By how many the clean turns have lately outnumbered the others, since the old session ended.
    #[serde(skip)]
    clean_turns: u8,
}

/// Only the saved part is compared. Otherwise each turn at the lock would cause a write to the disk.
impl PartialEq for UnlockChain {
    fn eq(&self, other: &Self) -> bool {
        self.hold_ms == other.hold_ms
    }
}

impl UnlockChain {
    pub(crate) fn new(hold_ms: u64) -> Self {
        Self {
            hold_ms,
            czxid: None,
            since: None,
            previous_since: None,
            clean_turns: 0,
        }
    }

    /// For how long the lock must stay free, in whole seconds. Every client that was at work has then finished.
    pub(crate) fn pause_s(&self) -> u64 {
        self.hold_ms.saturating_mul(2).div_ceil(1_000).max(1)
    }

    /// Whether no znode has been deleted for so long that every client has finished. Only a very long hold counts like a free lock.
    fn has_paused(&self, now: Timestamp) -> bool {
        const MIN_HOLD_S: u64 = 30;

        let min_s = self.czxid.map_or(0, |_| MIN_HOLD_S).max(self.pause_s());
        self.since
            .is_some_and(|since| since.millis_until(now) / 1_000 >= min_s)
    }

    /// A turn is clean if the holder before it has had the time to finish until its end. Most turns of a healthy lock are, even if it
    /// is never free. Within a chain, only an unusually long hold makes one.
    fn has_clean_turns(&self) -> bool {
        const MIN_CLEAN_TURNS: u8 = 10;

        self.clean_turns >= MIN_CLEAN_TURNS
    }

    fn follow(&mut self, czxid: Option<Zxid>, now: Timestamp, is_complete: bool) {
        if !is_complete || self.since.is_none() {
            self.previous_since = Some(now);
        } else if czxid == self.czxid {
            return;
        } else if self.czxid.is_some() {
            let previous = std::mem::replace(&mut self.previous_since, self.since);
            let both_ms = previous.map_or(0, |since| since.millis_until(now));
            self.clean_turns = match both_ms > self.hold_ms.saturating_mul(11) / 10 {
                true => self.clean_turns.saturating_add(1),
                false => self.clean_turns.saturating_sub(1),
            };
        }

        self.czxid = czxid;
        self.since = Some(now);
    }
}

impl ReleasedHolder {
    /// Beyond this number, the oldest are forgotten.
    pub(crate) const MAX_KEPT: usize = 1_000;

    /// Returns the holder after a change of the tree or a tick, or `None` if it is of no concern any more. `is_complete` tells whether
    /// the console has seen every change since the last call.
    pub(crate) fn after_change(&self, scene: &Scene<'_>, is_complete: bool) -> Option<Self> {
        let mut next = self.clone();
        next.has_reacquired = self.has_reacquired || self.holds_again(scene.catalog, scene.tree);

        // A client that took another turn has certainly unlocked. One that only ended its session was more likely stopped.
        let is_over = self.possible_chain().is_some_and(|chain| {
            is_complete && chain.has_paused(scene.at)
                || !self.has_reacquired && chain.has_clean_turns()
        });
        next.chain.take_if(|_| is_over);

        if let Some(chain) = &mut next.chain {
            let czxid = scene.tree.get(&self.znode).map(|znode| znode.stat().czxid);
            chain.follow(czxid, scene.at, is_complete);
            if !self.has_ended {
                chain.clean_turns = 0;
            }
        }

        (!next.has_ended || next.chain.is_some()).then_some(next)
    }

    /// The chain that its unlock may have started already.
    pub(crate) fn possible_chain(&self) -> Option<&UnlockChain> {
        (self.chain.as_ref()).filter(|_| self.has_reacquired || self.has_ended)
    }

    /// A contender from before the release does not count, because it belongs to another thread.
    fn holds_again(&self, catalog: &Catalog, tree: &Tree) -> bool {
        const MAX_HOLDERS: usize = 64;

        let lock = catalog.locks.get(&self.lock);
        let Some((lock, directory)) = lock.zip(catalog.directory(tree, &self.lock)) else {
            return false;
        };

        let mut holders = lock.rule.holders(&directory, MAX_HOLDERS).into_iter();
        holders
            .any(|holder| holder.session == Some(self.session) && holder.czxid > self.newest_czxid)
    }

    /// `None` if the report shows that its session has ended, and it cannot have left a chain behind.
    pub(crate) fn with_report(&self, report: &SessionReport) -> Option<Self> {
        // An empty report only replaces one that has become too old.
        if report.at <= self.released {
            return Some(self.clone());
        }

        let is_listed = report.clients.contains_key(&self.session);
        let address = report.client_address(self.session).map(str::to_owned);
        let has_ended = self.has_ended || !is_listed && report.lists_all_sessions;
        let chain =
            (self.chain.as_ref()).filter(|it| self.has_reacquired || !it.has_paused(report.at));

        (!has_ended || chain.is_some()).then(|| Self {
            has_ended,
            address: address.or_else(|| self.address.clone()),
            is_listed,
            ..self.clone()
        })
    }
}
