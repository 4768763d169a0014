//! Follows the holders and leaders whose znodes an operator has deleted through the console.
//! ZooKeeper does not notify these clients, so they may keep working until their sessions end. If
//! such a client unlocks later, it may delete the znode of another client, and so do harm for even
//! longer; see [`UnlockChain`].

use serde::{Deserialize, Serialize};
use zooscope_protocol::fact::NameSources;
use zooscope_protocol::{LockKind, SessionId, Timestamp, ZnodePath, Zxid};

use super::Scene;
use crate::recognize::catalog::Catalog;
use crate::tree::Tree;
use crate::tree::session_report::SessionReport;

/// A holder whose znode was deleted by an action. This value is not redacted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReleasedHolder {
    pub lock: ZnodePath,
    pub kind: LockKind,
    pub znode: ZnodePath,
    pub session: SessionId,
    pub name: Option<String>,
    #[serde(default)]
    pub name_sources: NameSources,
    /// The client's address as `HOST:PORT`, if a server reported it.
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
    /// Whether the holder's session has ended. After that, the holder is kept only as long as its
    /// `chain` may go on.
    #[serde(default)]
    pub has_ended: bool,
    /// The chain of late unlocks that this holder may start. It is `None` if no other client can
    /// reuse the name of its znode, or once any chain must have ended.
    #[serde(default)]
    pub chain: Option<UnlockChain>,
}

/// A possible chain of late unlocks. A released holder that unlocks by name deletes the znode of
/// its successor. The successor keeps working beside the next holder, and later deletes that
/// holder's znode. The chain ends only when an unlock finds no znode.
///
/// The times are not saved, because a restarted console has missed some turns.
#[derive(Debug, Clone, Eq, Serialize, Deserialize)]
pub struct UnlockChain {
    /// The length of a long but ordinary hold of the lock before the release, in milliseconds.
    hold_ms: u64,
    /// The czxid of the znode that now has the released holder's name, if there is one.
    #[serde(skip)]
    czxid: Option<Zxid>,
    /// The time at which the present znode was created, or since which the name has been free. It
    /// is `None` until the console has looked.
    #[serde(skip)]
    since: Option<Timestamp>,
    /// The creation time of the previous znode with this name.
    #[serde(skip)]
    previous_since: Option<Timestamp>,
    /// A score for the evidence that no chain is running, counted since the released holder's
    /// session ended. It rises by 1 whenever a znode is deleted so late that its own holder must
    /// have deleted it. It falls by 1, but not below 0, whenever the previous holder could have
    /// deleted it. See `has_clean_turns`.
    #[serde(skip)]
    clean_turns: u8,
}

/// Only the saved part is compared. Otherwise each turn at the lock would cause a write to the
/// disk.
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

    /// Returns for how many seconds the lock must stay free before every client that was still
    /// working has finished.
    pub(crate) fn pause_s(&self) -> u64 {
        self.hold_ms.saturating_mul(2).div_ceil(1_000).max(1)
    }

    /// Whether the znode has stayed absent, or stayed the same, for so long that every client in a
    /// chain must have unlocked by now. An absent znode needs [`Self::pause_s`]. An existing one
    /// needs that time too, but at least 30 seconds.
    fn has_paused(&self, now: Timestamp) -> bool {
        const MIN_HOLD_S: u64 = 30;

        let min_s = self.czxid.map_or(0, |_| MIN_HOLD_S).max(self.pause_s());
        self.since
            .is_some_and(|since| since.millis_until(now) / 1_000 >= min_s)
    }

    /// Whether enough turns at the lock were *clean* to rule out a chain.
    ///
    /// Within a chain, each znode is deleted by the previous holder when that one finishes its
    /// work. So two successive znodes together exist for only about one hold. A turn is clean if
    /// its znode and the previous one together existed for clearly longer than that.
    ///
    /// Most turns of a healthy lock are clean, even if it is never free. Within a chain, only an
    /// unusually long hold gives a clean turn.
    fn has_clean_turns(&self) -> bool {
        const MIN_CLEAN_TURNS: u8 = 10;

        self.clean_turns >= MIN_CLEAN_TURNS
    }

    /// Notes which znode now has the released holder's name. If the earlier znode has gone, its
    /// turn counts as clean if it ended more than 1.1 times `hold_ms` after the turn before it
    /// began. `is_complete` is false if the console may have missed changes.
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
    /// The maximum number of released holders that are remembered. The oldest are forgotten first.
    pub(crate) const MAX_KEPT: usize = 1_000;

    /// Returns the holder after a change of the tree or a tick, or `None` if it is of no concern
    /// any more. `is_complete` tells whether the console has seen every change since the last call.
    pub(crate) fn after_change(&self, scene: &Scene<'_>, is_complete: bool) -> Option<Self> {
        let mut next = self.clone();
        next.has_reacquired = self.has_reacquired || self.holds_again(scene.catalog, scene.tree);

        // Clean turns are only statistical evidence, so they end the chain only if it probably
        // never began. A client that has taken the lock again has certainly unlocked first. A
        // client whose session merely ended was more likely stopped before it could unlock.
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

    /// Returns the chain if the holder may already have unlocked, and so started it.
    pub(crate) fn possible_chain(&self) -> Option<&UnlockChain> {
        (self.chain.as_ref()).filter(|_| self.has_reacquired || self.has_ended)
    }

    /// Whether the session holds the lock again. A contender from before the release does not
    /// count, because it belongs to another thread.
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

    /// Updates the holder from a report of the servers. Returns `None` if its session has ended and
    /// it cannot have left a chain behind.
    pub(crate) fn with_report(&self, report: &SessionReport) -> Option<Self> {
        // A report from before the release is ignored. That includes the empty report, which only
        // replaces one that has become too old.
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
