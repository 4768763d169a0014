//! Tells ensembles apart without writing to them. ZooKeeper has no identifier for an ensemble, and
//! a cluster's name proves nothing.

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
/// How many children of the root are considered as landmarks.
const MAX_CANDIDATES: usize = 1_000;
/// How often the zxids of two sessions are compared. One attempt is not enough, because a leader
/// can apply a transaction a moment later than its followers.
const ZXID_ATTEMPTS: usize = 3;
/// The number of new sessions that must each confirm that an address belongs to a mirror's
/// ensemble. An idle copy of the ensemble can have a matching zxid once, but opening another
/// session advances the copy's zxid and so reveals it.
const PROBE_ROUNDS: usize = 2;
/// The time limit for each step of a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// A znode that is unlikely to be deleted, and so identifies its ensemble. Another ensemble has a
/// znode with the same path, czxid and ctime only if it was started from a copy of this ensemble's
/// files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Landmark {
    /// The znode's path, relative to the chroot.
    pub path: ZnodePath,
    pub stat: Stat,
}

/// The landmarks by which a tree can be recognised later, even after a restore from a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TreeIdentity {
    root: Stat,
    landmarks: Vec<Landmark>,
    /// The landmarks that have been deleted, the newest last. They are kept because a restored
    /// backup may still have them.
    earlier: Vec<Landmark>,
}

/// The result of comparing a tree with a [`TreeIdentity`].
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

    /// Updates the landmarks from a later state of the same tree. Returns whether they have
    /// changed.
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

    /// Compares a tree with this identity. One matching landmark proves that it is the same tree.
    /// Without a match, the result is `Unknown` if there are no landmarks, if one has become
    /// unreadable, or if they may all have been deleted.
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

    /// Returns whether `tree` could be the same tree after all its landmarks were deleted. This
    /// happens, for example, when a container znode is deleted with its last lock.
    fn may_have_become(&self, tree: &Tree) -> bool {
        let is_newer = |new: &Landmark| {
            let mut old = self.landmarks.iter();
            old.all(|old| new.stat.czxid > old.stat.czxid && new.stat.ctime >= old.stat.ctime)
        };

        // If the landmarks were deleted, the root's stat must count at least that many more deleted
        // children than before. The counter has 31 bits and starts at -1 for `/`, so the shifts
        // turn the difference into a signed 31-bit number. The check is skipped for a chroot, which
        // has a czxid other than 0, because a chroot gets a new counter if it is created again.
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

/// Returns whether a tree has a landmark that was created before `time`. This is false if ZooKeeper
/// has lost all its data since then.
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

    /// Returns whether `session` finds this landmark, or `None` if it may not read the znode.
    /// `chroot` is the chroot of the cluster that the landmark comes from.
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
    /// Returns the landmarks of the current tree: the chroot, its oldest children, and `/zooscope`.
    /// A new ensemble has none, because ZooKeeper's own znodes have no czxid.
    pub fn landmarks(&self) -> Vec<Landmark> {
        landmarks(&self.current().tree)
    }

    /// Returns whether both mirrors may follow the same ensemble. The result is `false` only if
    /// there is evidence that they don't. This sends a few requests on each mirror's session.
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

    /// Returns whether the session `probe` belongs to this mirror's ensemble. `before` is this
    /// ensemble's zxid from before the probe was opened.
    async fn has_new_session(&self, before: Zxid, probe: &SessionHandle) -> Result<bool, Error> {
        let own = self.session().ok_or(Error::NotConnected)?;
        if has_other_transactions(&own, probe).await? || self.has_own_landmark(&own, probe).await? {
            return Ok(false);
        }

        // So far nothing contradicts the match, but it also needs evidence. Opening the probe was a
        // transaction, so the mirror's zxid has moved if the ensemble is the same. With
        // `localSessionsEnabled` there is no such transaction, and then the probe must find one of
        // the landmarks.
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

    /// Returns whether one of this mirror's landmarks still exists for the session `own`, but not
    /// for the session `others`.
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

/// Finds out which mirror follows the ensemble that `access` connects to, and returns the index of
/// the first such mirror. A copy of an ensemble counts as a different ensemble. This opens up to
/// two sessions, and takes seconds if an ensemble does not answer.
///
/// # Errors
/// Fails if no mirror matches, but a missing answer leaves at least one of them undecided.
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

/// Chooses the landmarks of a tree: the oldest children of the root, the root itself, and
/// `/zooscope`. Ephemeral znodes and znodes without a czxid are left out.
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

/// Returns whether the zxids show that two sessions belong to different ensembles.
///
/// It reads the zxid from `own`, from `others`, and from `own` again. Within one ensemble, these
/// three are in order. This test also tells apart two ensembles that were started from the same
/// files.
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

        // A zxid whose counter is 0 cannot be compared. After an election, only the leader reports
        // such a zxid, until the first transaction of the new epoch.
        let has_new_epoch = zxids.iter().any(|zxid| zxid.0 as u32 == 0);
        if has_new_epoch || zxids.is_sorted() {
            return Ok(false);
        }
    }

    Ok(true)
}
