//! Tells ensembles apart without writing to them. ZooKeeper has no identifier for an ensemble, and a cluster's name proves nothing.

use std::time::Duration;

use futures::future::join_all;
use serde::{Deserialize, Serialize};
use tokio::time::timeout;
use zooscope_model::Tree;
use zooscope_protocol::{Stat, Timestamp, ZnodePath, Zxid};

use super::Mirror;
use super::health::sync_server;
use crate::zookeeper::{ConnectOptions, Error, SessionHandle};

const MAX_OLD_LANDMARKS: usize = 4;
const MAX_EARLIER_LANDMARKS: usize = 64;
const MAX_CANDIDATES: usize = 1_000;
/// A leader can apply a transaction a moment later than its followers.
const ZXID_ATTEMPTS: usize = 3;
/// An idle copy of an ensemble can have the right zxid once, but each new session moves it on.
const PROBE_ROUNDS: usize = 2;
/// For each step of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A znode that is unlikely to be deleted. Only its own ensemble has a znode with the same path, czxid and ctime, and so does one
/// that was started from a copy of its files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Landmark {
    /// Relative to the chroot.
    pub path: ZnodePath,
    pub stat: Stat,
}

/// Recognises a tree later, also after a restore from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TreeIdentity {
    root: Stat,
    landmarks: Vec<Landmark>,
    /// Deleted landmarks, the newest last. A backup may still have them.
    earlier: Vec<Landmark>,
}

/// What a tree shows about a [`TreeIdentity`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Likeness {
    Same,
    Unknown,
    Other,
}

impl TreeIdentity {
    pub(crate) fn of(tree: &Tree) -> Self {
        Self {
            root: tree.root().stat(),
            landmarks: landmarks(tree),
            earlier: Vec::new(),
        }
    }

    /// Follows a later state of the tree. Returns whether the landmarks have changed.
    pub(crate) fn update(&mut self, tree: &Tree) -> bool {
        let mut new = Self::of(tree);
        let is_kept = |old: &Landmark| new.landmarks.iter().any(|kept| kept.is_same(old));
        if self.landmarks.len() == new.landmarks.len() && self.landmarks.iter().all(is_kept) {
            return false;
        }

        let known = self.earlier.iter().chain(&self.landmarks);
        let gone: Vec<_> = known.filter(|old| !is_kept(old)).cloned().collect();
        new.earlier = gone[gone.len().saturating_sub(MAX_EARLIER_LANDMARKS)..].to_vec();
        *self = new;
        true
    }

    pub(crate) fn compare(&self, tree: &Tree) -> Likeness {
        let mut known = self.landmarks.iter().chain(&self.earlier);
        if known.any(|landmark| landmark.is_in(tree)) {
            return Likeness::Same;
        }

        let is_private = |landmark: &Landmark| {
            let znode = tree.get(&landmark.path);
            znode.is_some_and(|znode| !znode.stat().is_known())
        };
        if self.landmarks.is_empty()
            || self.landmarks.iter().any(is_private)
            || self.may_have_become(tree)
        {
            Likeness::Unknown
        } else {
            Likeness::Other
        }
    }

    /// Whether clients could have deleted all landmarks, as when a container goes with its last lock.
    fn may_have_become(&self, tree: &Tree) -> bool {
        let is_newer = |new: &Landmark| {
            let mut old = self.landmarks.iter();
            old.all(|old| new.stat.czxid > old.stat.czxid && new.stat.ctime >= old.stat.ctime)
        };

        // The counter has 31 bits, and starts at -1 for `/`. A chroot that was created again has a new one.
        let root = tree.root().stat();
        let deletions = (root
            .children_deleted()
            .wrapping_sub(self.root.children_deleted())
            << 1) as i32
            >> 1;
        let has_counted = root.czxid != Zxid(0) || deletions >= self.landmarks.len() as i32;

        has_counted && landmarks(tree).iter().all(is_newer)
    }
}

/// Whether a tree has a landmark that is older than a time. A ZooKeeper that has lost its data since then has none.
pub(crate) fn existed_before(tree: &Tree, time: Timestamp) -> bool {
    landmarks(tree)
        .iter()
        .any(|landmark| landmark.stat.ctime < time)
}

impl Landmark {
    fn is_same(&self, other: &Self) -> bool {
        self.path == other.path && self.matches(&other.stat)
    }

    pub fn is_in(&self, tree: &Tree) -> bool {
        let znode = tree.get(&self.path);
        znode.is_some_and(|znode| self.matches(&znode.stat()))
    }

    fn matches(&self, stat: &Stat) -> bool {
        (self.stat.czxid, self.stat.ctime) == (stat.czxid, stat.ctime)
    }

    /// `None` if `session` may not read it. `chroot` is that of the landmark's own cluster.
    async fn is_seen_by(
        &self,
        session: &SessionHandle,
        chroot: &ZnodePath,
    ) -> Result<Option<bool>, Error> {
        let Some(path) = self.path.rebased(&ZnodePath::root(), chroot) else {
            return Ok(None);
        };

        match session.clone().without_chroot().stat(&path).await {
            Ok(stat) => Ok(Some(stat.is_some_and(|stat| self.matches(&stat)))),
            Err(Error::NoAuth) => Ok(None),
            Err(error) => Err(error),
        }
    }
}

impl Mirror {
    /// The chroot, its oldest children, and `/zooscope`. Empty for a new ensemble, because ZooKeeper's own znodes have no czxid.
    pub fn landmarks(&self) -> Vec<Landmark> {
        landmarks(&self.current().tree)
    }

    /// `false` only with evidence that the other mirror follows another ensemble. Takes a few requests to each.
    pub async fn may_share_ensemble(&self, other: &Self) -> bool {
        let Some((own, others)) = self.session().zip(other.session()) else {
            return true;
        };

        let is_different = async {
            Ok::<_, Error>(
                has_other_transactions(&own, &others).await?
                    || self.has_own_landmark(&own, &others).await?
                    || other.has_own_landmark(&others, &own).await?,
            )
        };
        is_different.await != Ok(true)
    }

    /// Whether a session that was opened after this ensemble had reached `before` belongs to it.
    async fn has_new_session(&self, before: Zxid, probe: &SessionHandle) -> Result<bool, Error> {
        let own = self.session().ok_or(Error::NotConnected)?;
        if has_other_transactions(&own, probe).await? || self.has_own_landmark(&own, probe).await? {
            return Ok(false);
        }

        // Opening a session is a transaction, unless the servers have `localSessionsEnabled`.
        let mut has_evidence = own.last_zxid() > before;
        for landmark in self.landmarks() {
            has_evidence =
                has_evidence || landmark.is_seen_by(probe, own.chroot()).await? == Some(true);
        }
        Ok(has_evidence)
    }

    async fn synced_zxid(&self) -> Option<Zxid> {
        let session = self.session()?;
        timeout(PROBE_TIMEOUT, session.sync()).await.ok()?.ok()?;
        Some(session.last_zxid())
    }

    /// Whether a landmark still exists that the other session does not find.
    async fn has_own_landmark(
        &self,
        own: &SessionHandle,
        others: &SessionHandle,
    ) -> Result<bool, Error> {
        let landmarks = self.landmarks();
        sync_server(others).await?;

        for landmark in landmarks {
            if landmark.is_seen_by(others, own.chroot()).await? == Some(false) {
                sync_server(own).await?;
                if landmark.is_seen_by(own, own.chroot()).await? == Some(true) {
                    return Ok(true);
                }
            }
        }

        Ok(false)
    }
}

/// An ensemble has not answered in time, or has refused a session.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct NoAnswer;

/// The index of the first mirror whose ensemble `access` is shown to reach. A copy of an ensemble is another one. Opens up to two
/// sessions, and takes seconds if a side does not answer.
///
/// # Errors
/// If none is found, but one cannot be ruled out.
pub async fn find_ensemble(
    access: &ConnectOptions,
    mirrors: &[Mirror],
) -> Result<Option<usize>, NoAnswer> {
    let mut candidates: Vec<usize> = (0..mirrors.len()).collect();
    let mut has_all_answers = true;

    for _ in 0..PROBE_ROUNDS {
        let zxids = join_all(candidates.iter().map(|index| mirrors[*index].synced_zxid())).await;
        if zxids.iter().all(Option::is_none) {
            return (candidates.is_empty() && has_all_answers)
                .then_some(None)
                .ok_or(NoAnswer);
        }
        let probe = SessionHandle::probe(access, PROBE_TIMEOUT)
            .await
            .map_err(|_| NoAnswer)?;

        let confirm = async |(index, before): (usize, Option<Zxid>)| {
            let is_same = timeout(
                PROBE_TIMEOUT,
                mirrors[index].has_new_session(before?, &probe),
            );
            Some((index, is_same.await.ok()?.ok()?))
        };
        let answers = join_all(candidates.into_iter().zip(zxids).map(confirm)).await;
        has_all_answers &= answers.iter().all(Option::is_some);

        let answers = answers.into_iter().flatten();
        candidates = answers
            .filter_map(|(index, is_same)| is_same.then_some(index))
            .collect();
    }

    let found = candidates.first().copied();
    (found.is_some() || has_all_answers)
        .then_some(found)
        .ok_or(NoAnswer)
}

fn landmarks(tree: &Tree) -> Vec<Landmark> {
    let landmark = |path: ZnodePath| {
        let stat = tree.get(&path)?.stat();
        let is_lasting = stat.is_known() && stat.czxid != Zxid(0) && stat.owner().is_none();
        is_lasting.then_some(Landmark { path, stat })
    };
    let child = |name: &str| landmark(ZnodePath::root().child(name).ok()?);

    let names = tree.root().children().map(|(name, _)| name);
    let names = names.filter(|name| *name != "zooscope");
    let mut landmarks: Vec<_> = names.take(MAX_CANDIDATES).filter_map(child).collect();
    landmarks.sort_by_key(|landmark| landmark.stat.czxid);
    landmarks.truncate(MAX_OLD_LANDMARKS);

    landmarks.extend(landmark(ZnodePath::root()));
    landmarks.extend(child("zooscope"));
    landmarks
}

/// In one ensemble, a zxid lies between one that was read before it and one that was read after it. This also tells apart two
/// ensembles that were started from the same files.
async fn has_other_transactions(
    own: &SessionHandle,
    others: &SessionHandle,
) -> Result<bool, Error> {
    for _ in 0..ZXID_ATTEMPTS {
        let mut zxids = Vec::new();
        for session in [own, others, own] {
            // Unlike `sync_server`, this fails on a read-only server, which may be far behind.
            session.sync().await?;
            zxids.push(session.last_zxid());
        }

        // After an election, only the leader reports the new epoch until its first transaction.
        let has_new_epoch = zxids.iter().any(|zxid| zxid.0 as u32 == 0);
        if has_new_epoch || zxids.is_sorted() {
            return Ok(false);
        }
    }

    Ok(true)
}
