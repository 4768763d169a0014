//! Tracks which session details are currently needed, so that the servers are queried only for
//! those.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::Notify;
use zooscope_protocol::{Timestamp, ZnodePath};

/// How long a request is valid. Open pages renew theirs with each heartbeat.
const REQUEST_LIFETIME: Duration = Duration::from_secs(15);
/// How long a brief request is valid. Sessions are queried every five seconds, so this is enough
/// for two queries.
const BRIEF_LIFETIME: Duration = Duration::from_secs(8);
/// The maximum number of locks, and of single znodes, whose watches are queried at once.
const MAX_PATHS: usize = 64;

/// Requests session details. A request is valid for 15 s, and the answers arrive in a later
/// revision.
#[derive(Debug, Clone, Default)]
pub struct Demand(Arc<DemandState>);

#[derive(Debug, Default)]
struct DemandState {
    requests: Mutex<Requests>,
    changed: Notify,
}

/// When each detail was last requested.
#[derive(Debug, Default)]
struct Requests {
    sessions: Option<Instant>,
    brief_sessions: Option<Instant>,
    session_interval: Option<Duration>,
    locks: RequestedPaths,
    znodes: RequestedPaths,
    watches_since: Timestamp,
    owners: bool,
}

#[derive(Debug, Default)]
struct RequestedPaths(BTreeMap<ZnodePath, Instant>);

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RequestedInfo {
    pub(crate) sessions: bool,
    /// How often the sessions are queried even without a request.
    pub(crate) session_interval: Option<Duration>,
    /// The locks whose watches are requested.
    pub(crate) locks: Vec<ZnodePath>,
    /// Single znodes whose watchers are requested.
    pub(crate) znodes: Vec<ZnodePath>,
    /// Watches that were reported before this time must be queried again.
    pub(crate) watches_since: Timestamp,
    /// Whether the owners of unreadable znodes must be queried again.
    pub(crate) owners: bool,
}

impl Demand {
    /// Requests the details of all sessions, and the watches of one lock.
    pub fn request_lock(&self, lock: &ZnodePath) {
        self.request_watches([lock], Timestamp::default(), Instant::now());
    }

    /// Requests the details of all sessions, and the watchers of one znode. The watchers of a znode
    /// are queried less often than the watches of a lock.
    pub fn request_watchers(&self, znode: &ZnodePath) {
        self.0.requests.lock().znodes.insert(znode, Instant::now());
        self.request_sessions();
    }

    /// Requests the details of all sessions, without watches.
    pub fn request_sessions(&self) {
        self.request_watches(None, Timestamp::default(), Instant::now());
    }

    /// Requests session details only for long enough to get two reports from the servers, so that
    /// the second can confirm the first. Reports are expensive: with 3,000 sessions, each is over 1
    /// MB.
    pub(crate) fn request_sessions_briefly(&self, now: Instant) {
        self.0.requests.lock().brief_sessions = Some(now);
        self.0.changed.notify_one();
    }

    /// Sets an interval at which the sessions, but not their watches, are queried even without a
    /// request. It applies until the next call, and cannot be shorter than the usual interval.
    pub(crate) fn set_session_interval(&self, interval: Option<Duration>) {
        let old = std::mem::replace(&mut self.0.requests.lock().session_interval, interval);
        if old != interval {
            self.0.changed.notify_one();
        }
    }

    /// Requests the owners of the unreadable znodes in the newest published revision. The request
    /// waits until session details are needed.
    pub(crate) fn request_owners(&self) {
        self.0.requests.lock().owners = true;
        self.0.changed.notify_one();
    }

    /// Clears the request for owners. Call this before reading the mirror to prepare the query, so
    /// that a request made in between is not lost.
    pub(crate) fn clear_owners_request(&self) {
        self.0.requests.lock().owners = false;
    }

    /// Requests the watches of these locks. Reports from before `since` don't satisfy the request.
    pub fn request_watches<'a>(
        &self,
        locks: impl IntoIterator<Item = &'a ZnodePath>,
        since: Timestamp,
        now: Instant,
    ) {
        let mut requests = self.0.requests.lock();
        requests.sessions = Some(now);
        requests.watches_since = requests.watches_since.max(since);

        for path in locks {
            requests.locks.insert(path, now);
        }
        drop(requests);
        self.0.changed.notify_one();
    }

    pub(crate) fn current(&self, now: Instant) -> RequestedInfo {
        let mut requests = self.0.requests.lock();
        let is_valid =
            |at: Option<Instant>, lifetime| at.is_some_and(|at| now.duration_since(at) < lifetime);
        let sessions = is_valid(requests.sessions, REQUEST_LIFETIME)
            || is_valid(requests.brief_sessions, BRIEF_LIFETIME);

        RequestedInfo {
            sessions,
            session_interval: requests.session_interval,
            owners: sessions && requests.owners,
            locks: requests.locks.current(now),
            znodes: requests.znodes.current(now),
            watches_since: requests.watches_since,
        }
    }

    pub(crate) async fn wait_for_request(&self) {
        self.0.changed.notified().await;
    }
}

impl RequestedPaths {
    fn insert(&mut self, path: &ZnodePath, now: Instant) {
        self.0.insert(path.clone(), now);
        if self.0.len() > MAX_PATHS
            && let Some((oldest, _)) = self.0.iter().min_by_key(|(_, at)| **at)
        {
            let oldest = oldest.clone();
            self.0.remove(&oldest);
        }
    }

    /// Drops the expired requests, and returns the paths of the remaining ones.
    fn current(&mut self, now: Instant) -> Vec<ZnodePath> {
        self.0
            .retain(|_, at| now.duration_since(*at) < REQUEST_LIFETIME);
        self.0.keys().cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::servers::POLL_INTERVAL;

    fn request_sessions(demand: &Demand, now: Instant) {
        demand.request_watches(None, Timestamp::default(), now);
    }

    fn request_lock(demand: &Demand, number: usize, now: Instant) {
        let lock = ZnodePath::parse(&format!("/l/{number:03}")).unwrap();
        demand.request_watches([&lock], Timestamp::default(), now);
    }

    #[test]
    fn request_expires() {
        let demand = Demand::default();
        let start = Instant::now();
        assert_eq!(demand.current(start), RequestedInfo::default());

        request_sessions(&demand, start);
        assert_eq!(
            demand.current(start),
            RequestedInfo {
                sessions: true,
                ..RequestedInfo::default()
            }
        );

        let later = start + REQUEST_LIFETIME / 2;
        request_lock(&demand, 7, later);
        assert_eq!(demand.current(later).locks.len(), 1);
        assert!(demand.current(start + REQUEST_LIFETIME).sessions);

        assert_eq!(
            demand.current(later + REQUEST_LIFETIME),
            RequestedInfo::default()
        );
    }

    #[test]
    fn brief_request_lasts_for_two_queries() {
        let demand = Demand::default();
        let start = Instant::now();
        demand.request_sessions_briefly(start);

        let is_valid = |queries| demand.current(start + POLL_INTERVAL * queries).sessions;
        assert_eq!([0, 1, 2].map(is_valid), [true, true, false]);
    }

    #[test]
    fn owners_request_waits_for_demand() {
        let demand = Demand::default();
        let start = Instant::now();
        demand.request_owners();
        assert!(!demand.current(start).owners);
        request_sessions(&demand, start);
        assert!(demand.current(start).owners);
        demand.clear_owners_request();
        assert!(!demand.current(start).owners);
    }

    #[test]
    fn latest_locks_are_kept() {
        let demand = Demand::default();
        let start = Instant::now();
        for number in 0..MAX_PATHS + 10 {
            request_lock(
                &demand,
                number,
                start + Duration::from_millis(number as u64),
            );
        }
        let locks = demand.current(start).locks;
        assert_eq!(locks.len(), MAX_PATHS);
        assert_eq!(locks[0].as_str(), "/l/010");
    }
}
