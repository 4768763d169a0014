//! Asks ZooKeeper whether the console may still read the znodes whose data it is about to show. No
//! event reports a new ACL, so the mirror can keep the data of such a znode for a long time.

use std::collections::{HashMap, HashSet};
use std::iter::successors;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::time::{Duration, Instant, timeout};
use zooscope_cluster::Mirror;
use zooscope_model::{Revision, Tree, Znode};
use zooscope_protocol::{ZnodePath, Zxid};

/// Above this number of remembered answers, all are forgotten, and asked for again on demand.
const MAX_ANSWERS: usize = 50_000;
/// The number of znodes that one caller checks before other callers get their turn.
const ZNODES_PER_TURN: usize = 1_000;
const TURN_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a check waits for the mirror to read the znodes that ZooKeeper has refused.
const MIRROR_TIMEOUT: Duration = Duration::from_secs(1);
/// The turns that a check may take for the parents of znodes that turn out to be deleted.
const SPARE_TURNS: usize = 2;

/// Why the data of a znode is withheld.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Denial {
    /// The console may no longer read the znode.
    Withdrawn,
    /// ZooKeeper has not answered.
    Unconfirmed,
}

/// The result of a check.
#[derive(Debug)]
pub struct Verdicts {
    pub denials: HashMap<ZnodePath, Denial>,
    /// The time of the oldest answer on which the verdicts rest.
    pub as_of: Instant,
}

/// The checks of one cluster. All callers share the answers, and only one of them asks ZooKeeper
/// at a time, so the load does not grow with the number of browsers that show the same rows.
#[derive(Debug, Default)]
pub(super) struct AccessCheck {
    answers: Mutex<HashMap<ZnodePath, Answer>>,
    turn: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Clone, Copy)]
struct Answer {
    asked_at: Instant,
    /// The znode that the mirror had at this path, if ZooKeeper has refused to read it.
    refused: Option<Zxid>,
}

impl Verdicts {
    /// Returns verdicts that withhold the data of these znodes for lack of an answer.
    pub fn unconfirmed(paths: &[ZnodePath]) -> Self {
        let denials = paths.iter().map(|path| (path.clone(), Denial::Unconfirmed));
        Self {
            denials: denials.collect(),
            as_of: Instant::now(),
        }
    }
}

impl AccessCheck {
    /// Finds the znodes whose data must be withheld. Answers to requests that were sent at or
    /// after `since` are reused. A deleted znode has no ACL, so its nearest ancestor decides.
    pub(super) async fn run(
        self: &Arc<Self>,
        mirror: &Mirror,
        paths: &[ZnodePath],
        since: Instant,
    ) -> Verdicts {
        let mut verdicts = Verdicts::unconfirmed(&[]);
        let mut undecided: Vec<&ZnodePath> = paths.iter().collect();
        let mut due = self.decide(&mirror.current().tree, &mut undecided, since, &mut verdicts);

        for _ in 0..paths.len().div_ceil(ZNODES_PER_TURN) + SPARE_TURNS {
            due.truncate(ZNODES_PER_TURN);
            if due.is_empty() || self.take_turn(mirror, &due, since).await.is_none() {
                break;
            }
            due = self.decide(&mirror.current().tree, &mut undecided, since, &mut verdicts);
        }

        for path in undecided {
            verdicts.denials.insert(path.clone(), Denial::Unconfirmed);
        }
        verdicts
    }

    /// Removes the paths from `undecided` that the tree or the known answers decide. Returns the
    /// znodes about which ZooKeeper must be asked to decide the others.
    fn decide(
        &self,
        tree: &Tree,
        undecided: &mut Vec<&ZnodePath>,
        since: Instant,
        verdicts: &mut Verdicts,
    ) -> Vec<ZnodePath> {
        let answers = self.answers.lock();
        let mut due = HashSet::new();

        undecided.retain(|&path| {
            for candidate in successors(Some(path.clone()), ZnodePath::parent) {
                let answer = answers.get(&candidate);
                let answer = answer.filter(|answer| answer.asked_at >= since);
                if let Some(granted) = answer.filter(|answer| answer.refused.is_none()) {
                    verdicts.as_of = verdicts.as_of.min(granted.asked_at);
                    return false;
                }

                let Some(znode) = tree.get(&candidate) else {
                    continue;
                };
                let refused = answer.and_then(|answer| answer.refused);
                if !znode.readable() || refused == Some(znode.stat().czxid) {
                    verdicts.denials.insert(path.clone(), Denial::Withdrawn);
                    return false;
                }

                due.insert(candidate);
                break;
            }
            true
        });
        Vec::from_iter(due)
    }

    /// Asks ZooKeeper about these znodes, and records its answers. Returns `None` if it does not
    /// answer.
    async fn take_turn(
        self: &Arc<Self>,
        mirror: &Mirror,
        paths: &[ZnodePath],
        since: Instant,
    ) -> Option<()> {
        mirror.reader().ok()?;

        let asking = async {
            let turn = self.turn.clone().lock_owned().await;
            let (this, mirror, paths) = (self.clone(), mirror.clone(), paths.to_vec());

            // The request outlives a caller that leaves, so that it counts in the read budget.
            let request = tokio::spawn(async move {
                let _turn = turn;
                timeout(TURN_TIMEOUT, this.ask(&mirror, paths, since)).await
            });
            request.await.ok()?.ok()?
        };
        timeout(TURN_TIMEOUT, asking).await.ok()??;

        // ZooKeeper also refuses a znode that was deleted a moment ago, as the items of a busy
        // queue often are. The mirror reads each refused znode again, and so tells the two apart.
        let refused: Vec<(&ZnodePath, Zxid)> = {
            let answers = self.answers.lock();
            let refused = paths
                .iter()
                .map(|path| Some((path, answers.get(path)?.refused?)));
            refused.flatten().collect()
        };
        let has_noticed = |revision: &Revision| {
            refused.iter().all(|(path, czxid)| {
                let znode = revision.tree.get(path).filter(|znode| znode.readable());
                znode.is_none_or(|znode| znode.stat().czxid != *czxid)
            })
        };
        mirror.wait_for(MIRROR_TIMEOUT, has_noticed).await;
        Some(())
    }

    async fn ask(&self, mirror: &Mirror, mut paths: Vec<ZnodePath>, since: Instant) -> Option<()> {
        // The previous turn may have been about the same znodes.
        paths.retain(|path| {
            let answer = self.answers.lock().get(path).copied();
            answer.is_none_or(|answer| answer.asked_at < since || answer.refused.is_some())
        });

        let tree = mirror.current().tree.clone();
        let asked_at = Instant::now();
        let reader = mirror.reader().ok()?;
        let withdrawn = reader.find_withdrawn(&tree, &paths).await.ok()?;

        let mut answers = self.answers.lock();
        if answers.len() > MAX_ANSWERS {
            answers.clear();
        }
        for path in paths {
            let czxid = || tree.get(&path).map(Znode::stat).unwrap_or_default().czxid;
            let refused = withdrawn.contains(&path).then(czxid);
            answers.insert(path, Answer { asked_at, refused });
        }
        Some(())
    }
}
