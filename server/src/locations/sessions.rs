//! The results of the look-ups for each session. A session always belongs to the same process, so
//! its location is kept until long after its last znode is gone.

use std::collections::{BTreeSet, HashMap};
use std::net::IpAddr;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::{Duration, Instant};

use zooscope_model::{ClientAddress, Revision};
use zooscope_protocol::tree::location::{AddressSource, Location, Pod};
use zooscope_protocol::{ClusterStatus, SessionId, Timestamp};

use super::pods::{Owner, PodList, ROUNDING_MS};
use super::schedule::{Lookup, Schedule};

const MAX_SESSIONS: usize = 50_000;
/// How long a session that has no znode is remembered, in case it takes another lock.
const MAX_IDLE: Duration = Duration::from_secs(60 * 60);
/// How long the address of a new znode is looked up repeatedly. A pod's status and its DNS name can
/// appear later than its first znode.
const SETTLING_TIME: Duration = Duration::from_secs(30);
/// How far a live mirror can be behind ZooKeeper.
const MAX_MIRROR_LAG: Duration = Duration::from_secs(4);
/// How often the holders that block others are moved to the front of the look-up queues.
/// `MAX_PREFERRED` limits how many are moved.
const REORDER_INTERVAL: Duration = Duration::from_secs(2);
const MAX_PREFERRED: usize = 100;
/// How often known pods are looked up again. Each round takes up to `MAX_RECHECKS` holders that
/// block others, and as many other sessions.
const RECHECK_INTERVAL: Duration = Duration::from_secs(10);
const MAX_RECHECKS: usize = 10;

#[derive(Debug)]
pub(super) struct Sessions {
    /// The previous revision, and the time at which it was last seen as the newest one.
    previous: Option<(Arc<Revision>, Instant)>,
    all: HashMap<SessionId, TrackedSession>,
    /// The sessions that have no znode, the longest idle first.
    idle: BTreeSet<(Instant, SessionId)>,
    /// The sessions whose location may differ from the published one.
    changed: BTreeSet<SessionId>,
    pods: Option<Schedule>,
    hosts: Option<Schedule>,
    next_reorder: Option<Instant>,
    next_recheck: Option<Instant>,
    /// Whether a host name is withheld until the API server has answered. The API server knows
    /// whether an address has passed to another pod.
    expects_pods: bool,
}

#[derive(Debug, Default)]
struct TrackedSession {
    /// The address that the client has written into one of its znodes.
    written: Option<Sighting>,
    /// The address from which the session is connected to ZooKeeper.
    connection: Option<Sighting>,
    idle_since: Option<Instant>,
    published: Option<Location>,
}

/// An address at which a session was seen, and the results of its look-ups.
#[derive(Debug)]
struct Sighting {
    client: ClientAddress,
    seen: Instant,
    /// The last time at which the mirror did not have the znode yet. It is known only if the
    /// console saw the znode appear.
    absent: Option<Instant>,
    /// The time at which the answer counts as settled. The first look-up that starts after this
    /// time is the last that can change the owner.
    settles: Instant,
    /// The start of the last look-up that the API server has answered.
    checked: Option<Instant>,
    owner: Option<Owner>,
    host: Option<String>,
}

impl Sessions {
    pub(super) fn new(finds_pods: bool, finds_hosts: bool) -> Self {
        Self {
            previous: None,
            all: HashMap::new(),
            idle: BTreeSet::new(),
            changed: BTreeSet::new(),
            pods: finds_pods.then(Schedule::default),
            hosts: finds_hosts.then(Schedule::default),
            next_reorder: None,
            next_recheck: None,
            expects_pods: finds_pods,
        }
    }

    /// Schedules look-ups for the new addresses in the newest revision. `time` and `now` are the
    /// same moment, on the wall clock and on the monotonic clock.
    pub(super) fn observe(&mut self, revision: Arc<Revision>, time: Timestamp, now: Instant) {
        let (previous, previous_at) = self
            .previous
            .take()
            .unwrap_or_else(|| (Arc::default(), now));

        let mut candidates = Vec::new();
        for session in revision.changed_sessions(&previous) {
            self.set_idle(session, !revision.owns_znodes(session), now);
            candidates.push((session, AddressSource::Znode));
            candidates.push((session, AddressSource::Connection));
        }
        if !Arc::ptr_eq(&previous.session_report, &revision.session_report) {
            let reported = revision.session_report.clients.keys();
            candidates.extend(reported.map(|session| (*session, AddressSource::Connection)));
        }

        // If the mirror follows changes without delay, a znode that the previous revision lacks was
        // created just now. That bounds its creation time without ZooKeeper's clock.
        let is_prompt = |revision: &Revision| {
            revision.info.status == ClusterStatus::Live && revision.info.fallback.is_none()
        };
        let sees_creations = is_prompt(&previous) && is_prompt(&revision);
        let sighting = |client: ClientAddress| {
            let has_appeared = sees_creations && previous.tree.get(&client.znode).is_none();
            Sighting::new(client, has_appeared.then_some(previous_at), time, now)
        };

        for (session, source) in candidates {
            let known = self.all.get_mut(&session);
            if known.is_none_or(|known| known.sighting(source).is_none())
                && let Some(client) = revision.address_of(session, source)
            {
                self.add(session, sighting(client));
            }
        }

        // Idle sessions are forgotten after `MAX_IDLE`, or earlier while the table is more than
        // half full.
        while let Some(&(since, session)) = self.idle.first()
            && (now.duration_since(since) > MAX_IDLE || self.all.len() > MAX_SESSIONS / 2)
        {
            self.idle.pop_first();
            self.forget(session);
        }

        self.recheck_pods(&revision, now);
        self.prefer_blockers(&revision, now);
        self.previous = Some((revision, now));
    }

    /// Schedules new look-ups for sessions whose pod is already known. A session outlives its
    /// killed pod until it times out, and by then another pod may have the same name.
    fn recheck_pods(&mut self, revision: &Revision, now: Instant) {
        let Some(schedule) = &mut self.pods else {
            return;
        };
        if self.next_recheck.is_some_and(|next| now < next) {
            return;
        }
        self.next_recheck = Some(now + RECHECK_INTERVAL);

        let candidates = self.all.iter().filter_map(|(id, session)| {
            let main = session.main()?;
            let is_due = session.idle_since.is_none() && matches!(main.owner, Some(Owner::Pod(..)));
            is_due.then_some((main.checked, *id, main.client.address))
        });
        let blocking = BTreeSet::from_iter(revision.blocking_sessions(MAX_PREFERRED));
        let (blockers, others): (BTreeSet<_>, _) =
            candidates.partition(|(_, id, _)| blocking.contains(id));

        for oldest_first in [blockers, others] {
            for (_, id, address) in oldest_first.into_iter().take(MAX_RECHECKS) {
                schedule.add(address, id);
            }
        }
    }

    /// Moves the addresses of holders that block others to the front of the look-up queues. This is
    /// repeated, because thousands of addresses wait for the API server after the start, and a
    /// holder may begin to block at any time.
    fn prefer_blockers(&mut self, revision: &Revision, now: Instant) {
        let has_backlog = self
            .pods
            .iter()
            .chain(&self.hosts)
            .any(Schedule::has_backlog);
        if !has_backlog || self.next_reorder.is_some_and(|next| now < next) {
            return;
        }
        self.next_reorder = Some(now + REORDER_INTERVAL);

        let mut ranks = HashMap::new();
        for (rank, id) in revision.blocking_sessions(MAX_PREFERRED).iter().enumerate() {
            let session = self.all.get_mut(id).into_iter();
            for sighting in session.flat_map(TrackedSession::sightings) {
                ranks.entry(sighting.client.address).or_insert(rank);
            }
        }

        for schedule in self.pods.iter_mut().chain(&mut self.hosts) {
            schedule.prefer(&ranks);
        }
    }

    fn set_idle(&mut self, id: SessionId, is_idle: bool, now: Instant) {
        let Some(session) = self.all.get_mut(&id) else {
            return;
        };

        match session.idle_since {
            None if is_idle => {
                session.idle_since = Some(now);
                self.idle.insert((now, id));
            }
            Some(since) if !is_idle => {
                session.idle_since = None;
                self.idle.remove(&(since, id));
            }
            _ => {}
        }
    }

    fn add(&mut self, id: SessionId, sighting: Sighting) {
        if self.all.len() >= MAX_SESSIONS && !self.all.contains_key(&id) {
            return;
        }

        let ClientAddress {
            address, source, ..
        } = sighting.client;
        let session = self.all.entry(id).or_default();
        let is_known = session.at(address).is_some();

        // The session was already seen at this address, so no new look-up is needed. The results
        // are stored in the first sighting that `at` finds, and `at` tries `written` first. So if
        // the address now comes from a znode, the existing sighting moves to `written` with its
        // results, and the new, empty one takes its place.
        if is_known {
            if source == AddressSource::Znode
                && let Some(mut first) = session.connection.take()
            {
                first.client.source = source;
                session.written = Some(first);
                self.changed.insert(id);
            }
            session.connection = Some(sighting);
            return;
        }

        *session.sighting(source) = Some(sighting);

        // Beside an address from a znode, the connection only confirms or contradicts the pod.
        if source == AddressSource::Connection && session.written.is_some() {
            self.changed.insert(id);
            return;
        }
        for schedule in self.pods.iter_mut().chain(&mut self.hosts) {
            schedule.add(address, id);
        }
    }

    fn forget(&mut self, id: SessionId) {
        let mut session = self.all.remove(&id).unwrap_or_default();

        for sighting in session.sightings() {
            for schedule in self.pods.iter_mut().chain(&mut self.hosts) {
                schedule.remove(sighting.client.address, id);
            }
        }
        if session.published.is_some() {
            self.changed.insert(id);
        }
    }

    pub(super) fn next_pod_lookup(&mut self, now: Instant) -> Option<Lookup> {
        self.pods.as_mut()?.start(now)
    }

    pub(super) fn next_host_lookup(&mut self, now: Instant) -> Option<Lookup> {
        self.hosts.as_mut()?.start(now)
    }

    /// Applies the API server's answer to a look-up. If the request has failed, `list` is `None`
    /// and the look-up is repeated.
    pub(super) fn receive_pods(&mut self, mut lookup: Lookup, list: Option<&PodList>) {
        // The API server has begun to fail, so the host names that were withheld for its answer can
        // now be published.
        if self.expects_pods && list.is_none() {
            self.changed.extend(self.all.keys());
        }
        self.expects_pods = list.is_some();

        let started = lookup.started;
        self.update(&mut lookup, |sighting| {
            let Some(list) = list else { return true };

            sighting.receive_pods(list, started);
            started < sighting.settles
        });
        if let Some(schedule) = &mut self.pods {
            schedule.finish(lookup);
        }
    }

    pub(super) fn receive_host(&mut self, mut lookup: Lookup, host: Option<&str>) {
        let started = lookup.started;
        self.update(&mut lookup, |sighting| {
            sighting.host = sighting.host.take().or(host.map(str::to_owned));

            let has_name =
                sighting.host.is_some() || matches!(sighting.owner, Some(Owner::Pod(..)));
            !has_name && started < sighting.settles
        });
        if let Some(schedule) = &mut self.hosts {
            schedule.finish(lookup);
        }
    }

    /// Calls `receive` for each session of a look-up. A session stays in the look-up if `receive`
    /// returns true, which asks for another look-up.
    fn update(&mut self, lookup: &mut Lookup, receive: impl Fn(&mut Sighting) -> bool) {
        let address = lookup.address;

        lookup.sessions.retain(|id| {
            let session = self.all.get_mut(id);
            let Some(sighting) = session.and_then(|session| session.at(address)) else {
                return false;
            };

            self.changed.insert(*id);
            receive(sighting)
        });
    }

    /// Returns the locations that are new or have changed since the last call. The location is
    /// `None` for a session that was forgotten.
    pub(super) fn take_changes(&mut self) -> Vec<(SessionId, Option<Location>)> {
        let changed = std::mem::take(&mut self.changed);

        let change = |id: SessionId| {
            let Some(session) = self.all.get_mut(&id) else {
                return Some((id, None));
            };

            let location = session.location(self.expects_pods)?;
            let is_news = match &session.published {
                Some(published) => *published != location,
                None => location.name().is_some(),
            };
            is_news.then(|| (id, Some(session.published.insert(location).clone())))
        };
        changed.into_iter().filter_map(change).collect()
    }
}

impl TrackedSession {
    fn sighting(&mut self, source: AddressSource) -> &mut Option<Sighting> {
        match source {
            AddressSource::Znode => &mut self.written,
            AddressSource::Connection => &mut self.connection,
        }
    }

    fn sightings(&mut self) -> impl Iterator<Item = &mut Sighting> {
        self.written.iter_mut().chain(&mut self.connection)
    }

    fn at(&mut self, address: IpAddr) -> Option<&mut Sighting> {
        self.sightings()
            .find(|sighting| sighting.client.address == address)
    }

    /// Returns the sighting that locates the session. An address in a znode is preferred, because a
    /// connection may pass through a proxy.
    fn main(&self) -> Option<&Sighting> {
        self.written.as_ref().or(self.connection.as_ref())
    }

    /// Returns the location of the session, or `None` while the API server's answer is still
    /// pending.
    fn location(&self, expects_pods: bool) -> Option<Location> {
        let main = self.main()?;

        // Any client can write a pod's address into its znode, and a pod of another Kubernetes
        // cluster can have the same address. So the pod is not named if the connection comes from
        // neither that pod nor its node.
        let connection = self.connection.as_ref().map(|it| it.client.address);
        let is_contradicted = |pod: &Pod| {
            connection.is_some_and(|address| {
                address != main.client.address && !pod.source_addresses.contains(&address)
            })
        };

        let (pod, host) = match &main.owner {
            None if expects_pods => return None,
            Some(Owner::Pod(pod, _)) if !is_contradicted(pod) => (Some(pod.clone()), None),
            Some(Owner::Pod(..) | Owner::Unknown | Owner::Several) => (None, None),
            Some(Owner::NoPod) | None => (None, main.host.clone()),
        };

        Some(Location {
            address: main.client.address,
            source: main.client.source,
            znode: main.client.znode.clone(),
            host,
            pod,
        })
    }
}

impl Sighting {
    fn new(client: ClientAddress, absent: Option<Instant>, time: Timestamp, now: Instant) -> Self {
        let is_recent =
            |created: Timestamp| Duration::from_millis(created.millis_until(time)) < SETTLING_TIME;
        let is_new = absent.is_some() || client.created.is_some_and(is_recent);

        Self {
            client,
            seen: now,
            absent,
            settles: if is_new { now + SETTLING_TIME } else { now },
            checked: None,
            owner: None,
            host: None,
        }
    }

    fn receive_pods(&mut self, list: &PodList, asked: Instant) {
        let is_settled = self.checked >= Some(self.settles);
        self.checked = Some(asked);

        let found = list.owner_at(self.creation(list, asked));
        self.owner = Some(match self.owner.take() {
            Some(earlier) if is_settled => earlier,
            Some(earlier) => earlier.and(found),
            None => found,
        });

        if let Some(Owner::Pod(pod, created)) = &mut self.owner {
            pod.has_ended = !list.is_running(pod, *created);
        }
    }

    /// Returns the range of time in which the znode was created, on the API server's clock.
    /// ZooKeeper's creation time is used, unless it contradicts what the console has observed.
    fn creation(&self, list: &PodList, asked: Instant) -> Option<RangeInclusive<i64>> {
        let millis = |duration: Duration| i64::try_from(duration.as_millis()).ok();

        // The znode was created before the console first saw it, and after the mirror last lacked
        // it. Both moments are converted to the API server's clock by counting back from the time
        // of its answer, always so that the range gets wider.
        let latest = list.date.0 + ROUNDING_MS - millis(asked.duration_since(self.seen))?;
        let earliest = self.absent.and_then(|absent| {
            let age = list.received.duration_since(absent) + MAX_MIRROR_LAG;
            Some(list.date.0 - millis(age)?)
        });

        match self.client.created {
            Some(Timestamp(created)) if created <= latest && Some(created) >= earliest => {
                Some(created..=created)
            }
            _ => Some(earliest?..=latest),
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};
    use zooscope_model::Input;
    use zooscope_model::{Record, SessionReport, Tree, views};
    use zooscope_protocol::action::remedy::{PodEvidence, Remedy, RemedyKind};
    use zooscope_protocol::{ClientInfo, ClusterInfo, Stat, ZnodePath};

    use super::super::pods::tests::{list, running};
    use super::*;

    const WRITTEN: &str = "10.42.3.17";
    const CONNECTION: &str = "10.42.9.9:40000";

    /// Adds a Curator contender. The lowest session holds the lock.
    fn contend(tree: &mut Tree, lock: &str, session: i64, ctime: i64, name: &str) {
        let stat = Stat {
            ephemeral_owner: session,
            ctime: Timestamp(ctime * 1_000),
            ..Stat::default()
        };
        let record = Record {
            stat,
            data: name.as_bytes().into(),
            readable: true,
            ..Record::default()
        };

        let path = format!("{lock}/_c_00000000-0000-0000-0000-{session:012}-lock-{session:010}");
        tree.put_with_ancestors(&ZnodePath::parse(&path).unwrap(), record);
    }

    /// A test setup in which the API server and the console have the same clock. Times are in
    /// seconds.
    struct Scene {
        sessions: Sessions,
        revision: Arc<Revision>,
        start: Instant,
        second: i64,
        location: Option<Location>,
    }

    impl Scene {
        /// Creates a scene in which the console first sees a Curator holder at second 100. `ctime`
        /// is the creation time that ZooKeeper reports. With `is_watching`, the console sees the
        /// znode appear; otherwise it is already in the first tree.
        fn new(ctime: i64, is_watching: bool) -> Self {
            Self::with_name(WRITTEN, ctime, is_watching)
        }

        fn with_name(name: &str, ctime: i64, is_watching: bool) -> Self {
            let mut scene = Self {
                sessions: Sessions::new(true, true),
                revision: Arc::default(),
                start: Instant::now(),
                second: 100,
                location: None,
            };
            if is_watching {
                scene.publish(Tree::default());
            }

            let mut tree = Tree::default();
            contend(&mut tree, "/l", 1, ctime, name);
            scene.publish(tree);
            scene
        }

        fn now(&self) -> Instant {
            self.start + Duration::from_secs(self.second.cast_unsigned())
        }

        fn time(&self) -> Timestamp {
            Timestamp(self.second * 1_000)
        }

        fn observe(&mut self, revision: Revision) {
            self.revision = Arc::new(revision);
            let (time, now) = (self.time(), self.now());
            self.sessions.observe(self.revision.clone(), time, now);
        }

        fn publish(&mut self, tree: Tree) {
            let info = ClusterInfo {
                status: ClusterStatus::Live,
                ..ClusterInfo::default()
            };
            self.observe(self.revision.next(tree, info, self.time()));
        }

        fn connect_from(&mut self, address: &str) {
            let client = ClientInfo {
                client: Some(address.to_owned()),
                ..ClientInfo::default()
            };
            let report = Arc::new(SessionReport {
                clients: [(SessionId(1), client)].into(),
                ..SessionReport::default()
            });
            self.observe(self.revision.apply(Input::Sessions(report), self.time()));
        }

        /// Answers the next look-ups, advances the clock by 10 seconds, and returns the published
        /// name. DNS always answers `host`. Without `pods`, the request to the API server fails.
        fn answer(&mut self, pods: Option<&[Value]>) -> Option<String> {
            let now = self.now();
            if let Some(lookup) = self.sessions.next_host_lookup(now) {
                self.sessions.receive_host(lookup, Some("host"));
            }
            if let Some(lookup) = self.sessions.next_pod_lookup(now) {
                let list = pods.map(|pods| list(pods, self.second, now));
                self.sessions.receive_pods(lookup, list.as_ref());
            }

            for (_, location) in self.sessions.take_changes() {
                self.location = location;
            }
            self.second += 10;
            Some(self.location.as_ref()?.name()?.to_owned())
        }

        fn located(&self) -> Revision {
            let changes = vec![(SessionId(1), self.location.clone())];
            self.revision.apply(Input::Locations(changes), self.time())
        }

        fn evidence(&self) -> PodEvidence {
            self.stop_remedy().pod.unwrap().evidence
        }

        fn stop_remedy(&self) -> Remedy {
            let (holders, _) = views::remedies(&self.located(), &ZnodePath::parse("/l").unwrap());
            let mut remedies = holders.into_iter().flat_map(|holder| holder.remedies);
            remedies
                .find(|remedy| remedy.kind == RemedyKind::Stop)
                .unwrap()
        }
    }

    #[test]
    fn first_pod_stays_after_it_is_replaced() {
        let mut scene = Scene::new(100, true);
        assert_eq!(scene.answer(Some(&[running("a", 90)])).unwrap(), "a");

        for _ in 0..3 {
            assert_eq!(scene.answer(Some(&[running("b", 105)])).unwrap(), "a");
        }
        assert!(scene.sessions.next_pod_lookup(scene.now()).is_none());
    }

    #[test]
    fn ended_pod_keeps_its_name_but_loses_the_command() {
        let mut failed = running("a", 10);
        failed["status"]["phase"] = json!("Failed");

        for (pods, has_command) in [
            (vec![running("a", 10)], true),
            (vec![running("a", 105)], false),
            (vec![failed], false),
            (vec![], false),
        ] {
            let mut scene = Scene::new(50, false);
            scene.answer(Some(&[running("a", 10)]));
            scene.connect_from("10.42.3.17:40000");
            assert_eq!(scene.answer(Some(&pods)).unwrap(), "a");

            let remedy = scene.stop_remedy();
            assert_eq!(remedy.command.is_some(), has_command, "{pods:?}");
            assert_eq!(remedy.why.to_string().contains("kubectl"), has_command);
        }
    }

    #[test]
    fn plain_command_needs_a_connection_from_pod_or_node() {
        let mut pod = running("a", 10);
        pod["status"]["hostIP"] = json!("10.1.0.1");
        pod["status"]["hostIPs"] = json!([{ "ip": "fd01::1" }]);
        pod["status"]["podIPs"] = json!([{ "ip": "fd42::17" }]);

        for (connection, evidence, has_command) in [
            ("10.42.3.17:1", PodEvidence::ConfirmedAddress, true),
            ("[fd42::17]:1", PodEvidence::ConfirmedAddress, true),
            ("10.1.0.1:1", PodEvidence::ConfirmedAddress, true),
            ("[fd01::1]:1", PodEvidence::ConfirmedAddress, true),
            ("127.0.0.6:1", PodEvidence::WrittenAddress, true),
            ("10.1.0.2:1", PodEvidence::ContradictedAddress, false),
        ] {
            let mut scene = Scene::new(50, false);
            scene.answer(Some(std::slice::from_ref(&pod)));
            assert_eq!(scene.evidence(), PodEvidence::WrittenAddress);

            scene.connect_from(connection);
            assert_eq!(scene.evidence(), evidence, "{connection}");
            assert_eq!(scene.stop_remedy().command.is_some(), has_command);
        }
    }

    #[test]
    fn blocker_with_a_foreign_connection_has_a_caveat() {
        let mut scene = Scene::new(50, false);
        scene.answer(Some(&[running("a", 10)]));
        scene.connect_from(CONNECTION);

        let mut tree = scene.revision.tree.clone();
        contend(&mut tree, "/l", 2, 60, "");
        scene.publish(tree.clone());
        scene.second += 3_600;
        scene.publish(tree);

        let sentence = views::causes(&scene.located())[0].blockers[0].sentence();
        let caveat = "connected from 10.42.9.9, so it may not be pod shop/a";
        assert!(sentence.contains(caveat), "{sentence}");
    }

    #[test]
    fn late_status_adds_or_withdraws_a_name() {
        let mut scene = Scene::new(100, true);
        assert_eq!(scene.answer(Some(&[])).unwrap(), "host");
        assert_eq!(scene.answer(Some(&[running("a", 50)])).unwrap(), "a");
        assert_eq!(scene.answer(Some(&[running("b", 95)])), None);
    }

    #[test]
    fn host_name_is_shown_while_the_api_server_fails() {
        let mut scene = Scene::new(50, false);
        assert_eq!(scene.answer(None).unwrap(), "host");
        assert_eq!(scene.answer(Some(&[running("a", 10)])).unwrap(), "a");
    }

    #[test]
    fn wrong_clock_of_zookeeper_names_no_later_pod() {
        // The znode is first seen at second 100, so a `ctime` of 500 is impossible, and so is 5 if
        // the console saw it appear. Only the console's own observation counts then. The pod is
        // named only if it certainly ran when the znode was created.
        for (ctime, is_watching, pod_start, name) in [
            (500, true, 80, Some("a")),
            (500, true, 98, None),
            (5, true, 80, Some("a")),
            (500, false, 80, None),
            (90, false, 80, Some("a")),
            (70, false, 80, None),
        ] {
            let found = Scene::new(ctime, is_watching).answer(Some(&[running("a", pod_start)]));
            assert_eq!(found.as_deref(), name, "{ctime} {is_watching} {pod_start}");
        }
    }

    #[test]
    fn connection_from_elsewhere_withdraws_the_name() {
        let mut pod = running("a", 10);
        pod["status"]["hostIP"] = json!("10.1.0.1");

        for (connection, name) in [
            ("10.42.3.17:1", Some("a")),
            ("10.1.0.1:1", Some("a")),
            ("127.0.0.6:1", Some("a")),
            (CONNECTION, None),
        ] {
            let mut scene = Scene::new(50, false);
            assert_eq!(scene.answer(Some(std::slice::from_ref(&pod))).unwrap(), "a");

            scene.connect_from(connection);
            assert_eq!(scene.answer(None).as_deref(), name, "{connection}");
        }
    }

    #[test]
    fn session_without_znodes_is_forgotten_later() {
        let mut scene = Scene::new(50, false);
        scene.answer(Some(&[running("a", 10)]));

        scene.publish(Tree::default());
        assert_eq!(scene.answer(None).unwrap(), "a");

        scene.second += MAX_IDLE.as_secs().cast_signed();
        scene.publish(Tree::default());
        assert_eq!(scene.answer(None), None);
        assert!(scene.sessions.all.is_empty());
    }

    #[test]
    fn pod_of_a_connection_may_be_a_proxy() {
        for (name, has_command, has_warning) in [
            ("10.42.9.9", true, false),
            ("10.42.9.9:8080", true, false),
            ("", true, true),
            ("7@web-1", true, true),
            ("web-12", false, true),
            ("app7.example.com", false, true),
        ] {
            let mut scene = Scene::with_name(name, 50, false);
            scene.connect_from(CONNECTION);
            assert_eq!(
                scene.answer(Some(&[running("web-1", 10)])).unwrap(),
                "web-1"
            );

            let remedy = scene.stop_remedy();
            let advice = remedy.why.to_string();
            assert_eq!(remedy.command.is_some(), has_command, "{name}");
            assert_eq!(advice.contains("kubectl"), has_command, "{name}");
            assert_eq!(advice.contains("may be a proxy"), has_warning, "{name}");
            let may_be_proxy = scene.evidence() == PodEvidence::Connection;
            assert_eq!(may_be_proxy, has_command && has_warning, "{name}");
        }
    }

    #[test]
    fn written_address_confirms_that_of_the_connection() {
        let mut scene = Scene::with_name("", 50, false);
        scene.connect_from(CONNECTION);
        scene.answer(Some(&[running("a", 10)]));
        assert_eq!(scene.evidence(), PodEvidence::Connection);

        let mut tree = scene.revision.tree.clone();
        contend(&mut tree, "/m", 1, 105, "10.42.9.9");
        scene.publish(tree);
        assert_eq!(scene.answer(None).unwrap(), "a");
        assert_eq!(scene.evidence(), PodEvidence::ConfirmedAddress);
    }

    #[test]
    fn address_with_a_port_is_not_given_the_pod_of_a_proxy() {
        let mut scene = Scene::with_name("10.42.3.17:8080", 50, false);
        assert_eq!(scene.answer(Some(&[running("a", 10)])).unwrap(), "a");

        scene.connect_from(CONNECTION);
        assert_eq!(scene.answer(Some(&[running("proxy", 10)])), None);
        assert_eq!(scene.stop_remedy().command, None);
    }

    #[test]
    fn problem_learns_that_a_name_is_withdrawn() {
        let mut scene = Scene::new(50, false);
        scene.answer(Some(&[running("a", 10)]));
        scene.connect_from(CONNECTION);
        scene.answer(Some(&[running("b", 10)]));

        let mut tree = scene.revision.tree.clone();
        contend(&mut tree, "/l", 2, 60, "");
        scene.publish(tree.clone());
        scene.second += 3_600;
        scene.publish(tree);

        let cause = views::causes(&scene.located()).remove(0);
        for client in [&cause.blockers[0].client, &cause.clients[0]] {
            assert_eq!(client.name.as_deref(), Some(WRITTEN));
            assert_eq!(client.location.as_ref().unwrap().name(), None);
        }
    }

    #[test]
    fn holder_that_begins_to_block_is_asked_first() {
        for (has_waiter, first) in [(false, WRITTEN), (true, "10.0.0.5")] {
            let mut scene = Scene::new(50, false);
            let mut tree = scene.revision.tree.clone();
            for session in 2..9 {
                let address = format!("10.0.0.{session}");
                contend(&mut tree, &format!("/m{session}"), session, 50, &address);
            }
            scene.publish(tree.clone());

            if has_waiter {
                contend(&mut tree, "/m5", 9, 101, "");
            }
            scene.second += REORDER_INTERVAL.as_secs().cast_signed();
            scene.publish(tree);

            let now = scene.now();
            let pod = scene.sessions.next_pod_lookup(now).unwrap();
            let host = scene.sessions.next_host_lookup(now).unwrap();
            assert_eq!(pod.address.to_string(), first);
            assert_eq!(host.address, pod.address);
        }
    }
}
