//! Gives each client the name that all views, findings, plans and records use.
//!
//! A contender often contains only an IP address, while another znode of the same session has a
//! name, or a host and port. So a name belongs to the session. A session has several names only if
//! its client gives its contenders different ones, as threads may. A client that has written no
//! name, or only its address, is named after its pod or host.

use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use imbl::OrdMap;
use zooscope_protocol::fact::{Client, NameSources};
use zooscope_protocol::tree::location::Location;
use zooscope_protocol::zookeeper::address::{host_of, routable_address};
use zooscope_protocol::{Confidence, LockKind, Member, SessionId, ZnodePath};

use crate::recognize::holders::HolderRule;
use crate::recognize::members::{address_in, is_payload};
use crate::recognize::recipes::{DetectedLock, is_presence_name};
use crate::state::{ClusterState, RecordedName};
use crate::tree::{Tree, Znode};

mod own_name;

/// The number of a session's oldest znodes that are searched for a name. A process registers soon
/// after it connects, so a few are enough. The number must be small, because lists repeat the
/// search for each member in each update.
const MAX_SCANNED: usize = 4;

/// Names the clients from the znodes that a reader may see.
#[derive(Clone, Copy)]
pub(crate) struct ClientNames<'a> {
    /// The full state, including hidden znodes.
    state: &'a ClusterState,
    visible: &'a Tree,
    recorded: &'a OrdMap<ZnodePath, RecordedName>,
    locations: &'a OrdMap<SessionId, Arc<Location>>,
}

#[derive(Debug, Clone)]
pub(crate) struct ClientName {
    pub(crate) text: String,
    /// The znodes from which the name is taken, the main one first.
    sources: Vec<ZnodePath>,
}

/// What the znodes of a session say about its process.
#[derive(Default)]
struct SessionNames {
    /// The names in the session's lock and group members, the oldest first.
    names: Vec<ClientName>,
    /// A name from a claim, or from a member that could be a claim. It is doubtful, because the
    /// text may be a key or the data of a job.
    doubtful: Option<ClientName>,
    /// The host and port under which the process has registered.
    address: Option<ClientName>,
}

impl ClusterState {
    pub(crate) fn client_names(&self) -> ClientNames<'_> {
        ClientNames::new(self, self)
    }

    /// The client of a member, for a finding or a plan.
    pub(crate) fn client(&self, member: &Member) -> Client {
        let (name, _) = self.client_names().of_member(member);
        self.named_client(&member.path, name.as_ref(), member.session)
    }

    /// Returns the client of a session. `znode` must be a znode that the session owns.
    pub(crate) fn session_client(&self, session: SessionId, znode: &ZnodePath) -> Client {
        let name = self.client_names().of_session(session);
        let main = name.as_ref().and_then(|name| name.sources.first());
        self.named_client(main.unwrap_or(znode), name.as_ref(), Some(session))
    }

    fn named_client(
        &self,
        znode: &ZnodePath,
        name: Option<&ClientName>,
        session: Option<SessionId>,
    ) -> Client {
        let sources = name.map(|name| name.sources_beside(znode));
        let address = session.and_then(|session| self.session_report.client_address(session));

        Client::new(znode, name.map(|name| name.text.as_str()), session)
            .with_name_sources(sources.unwrap_or_default())
            .with_address(address)
    }
}

impl<'a> ClientNames<'a> {
    /// `visible` is the state that the reader sees: either `full` itself, or a restriction of it.
    pub(crate) fn new(full: &'a ClusterState, visible: &'a ClusterState) -> Self {
        Self {
            state: full,
            visible: &visible.tree,
            recorded: &visible.recorded_names,
            locations: &visible.locations,
        }
    }

    /// Adds the name and the location of its client to a member. A masked member gets neither.
    pub(crate) fn named(self, member: Member) -> Member {
        let (name, location) = self.of_member(&member);
        let sources = name.as_ref().map(|name| name.sources_beside(&member.path));

        Member {
            identity: name.map(|name| name.text),
            name_sources: sources.unwrap_or_default(),
            location: location.cloned().map(Box::new),
            ..member
        }
    }

    pub(crate) fn of_session(self, session: SessionId) -> Option<ClientName> {
        let known = self.scan(session);
        let (name, _) = self.locate(session, known.best().or(known.doubtful));
        name
    }

    /// Returns the name of a session that waits for a single-znode lock. Such a waiter has no znode
    /// in the lock, so it falls back to the name that it used in its last hold.
    pub(crate) fn of_watcher(self, lock: &ZnodePath, session: SessionId) -> Option<ClientName> {
        self.of_session(session).or_else(|| {
            let hold = self.state.observations.clients.last_hold(lock, session)?;
            let (.., holder) = self.state.contender(lock)?;
            // The remembered text identifies the waiter only if it is a real name, and the present
            // holder does not use it too.
            let is_own = |name: &&String| {
                !is_payload(name) && holder.identity.as_ref() != Some(name) && !is_ip_address(name)
            };

            let name = hold.name.as_ref().filter(is_own)?;
            (hold.lock == *lock && !self.is_masked(lock)).then(|| ClientName::new(name, lock))
        })
    }

    /// Returns the location of a session, if that location provides a name.
    pub(crate) fn location(self, session: SessionId) -> Option<&'a Location> {
        let location = self.locations.get(&session)?;
        location.name().map(|_| location.as_ref())
    }

    /// Returns the location of a session if its name was withdrawn, because later evidence
    /// contradicted it.
    pub(crate) fn withdrawn_location(self, session: SessionId) -> Option<&'a Location> {
        let location = self.locations.get(&session)?;
        location.name().is_none().then_some(location.as_ref())
    }

    fn of_member(self, member: &Member) -> (Option<ClientName>, Option<&'a Location>) {
        let written = self.written_for_member(member);
        match member.session {
            Some(session) if !self.is_masked(&member.path) => self.locate(session, written),
            _ => (written, None),
        }
    }

    /// Uses the name of the session's pod or host where the client has written no name, or only its
    /// address.
    fn locate(
        self,
        session: SessionId,
        written: Option<ClientName>,
    ) -> (Option<ClientName>, Option<&'a Location>) {
        let Some(location) = self.location(session) else {
            return (written, None);
        };
        let name = location.name().unwrap_or_default();
        let Some(mut written) = written else {
            return (Some(ClientName::new(name, &location.znode)), Some(location));
        };

        // The client has written the address of a different machine, so the location that was
        // looked up does not apply.
        if routable_address(&written.text).is_some_and(|own| own != location.address) {
            return (Some(written), None);
        }

        written.text = match written.text.parse::<SocketAddr>() {
            Ok(own) if own.ip() == location.address => format!("{name}:{}", own.port()),
            _ if is_ip_address(&written.text) => name.to_owned(),
            _ => return (Some(written), Some(location)),
        };
        if !written.sources.contains(&location.znode) {
            written.sources.push(location.znode.clone());
        }
        (Some(written), Some(location))
    }

    /// Returns the name of a member as the znodes give it, without using locations.
    pub(crate) fn written_for_member(self, member: &Member) -> Option<ClientName> {
        if self.is_masked(&member.path) {
            return None;
        }
        if self.state.queue_by_claim.contains_key(&member.path) {
            return self.written_for_consumer(member);
        }

        if self.is_plain_contender(member) {
            let text = member.identity.as_ref()?;
            return Some(ClientName::new(text, &member.path));
        }

        let Some((path, lock)) = self.state.lock_of(&member.path) else {
            let text = member.identity.as_ref()?;
            return Some(ClientName::new(text, &member.path));
        };

        let own = self.own_name(&path, lock, member);
        let Some(session) = member.session else {
            return own;
        };

        // In a known application, all election and group members of a session describe the same
        // process.
        let known = self.scan(session);
        let is_process = lock.recipe.application.is_some()
            && matches!(lock.kind, LockKind::Election | LockKind::Group)
            && !known.has_several_names_in(&path);

        let is_shared = || known.names.len() > 1 && own_name::is_shared(self, &path, lock, member);

        // The member keeps its own name if the client has chosen that name for this member.
        // Otherwise the best name of the whole session is preferred.
        match own {
            Some(own) if !is_process && known.is_chosen(&own) && !is_shared() => {
                Some(known.with_address(own))
            }
            own => known.best().or(own),
        }
    }

    fn written_for_consumer(self, consumer: &Member) -> Option<ClientName> {
        let known = consumer
            .session
            .map(|session| self.scan(session))
            .unwrap_or_default();

        match self.claim_name(consumer) {
            Some(own) if known.is_chosen(&own) => Some(known.with_address(own)),
            own => known.best().or(own),
        }
    }

    /// Returns the name that a consumer wrote into its claim. The queue counts as a source of the
    /// name, so that masking the queue also covers claims that are stored outside it.
    fn claim_name(self, consumer: &Member) -> Option<ClientName> {
        if let Some(name) = self.recorded.get(&consumer.path) {
            return ClientName::recorded(name, &consumer.path);
        }

        let queue = self.state.queue_by_claim.get(&consumer.path)?;
        let text = consumer.identity.clone()?;
        (!self.is_masked(queue)).then(|| ClientName {
            text,
            sources: vec![consumer.path.clone(), queue.clone()],
        })
    }

    /// Whether a member's name is simply the text in its data. That is so if its session only
    /// contends for library locks, and none of its other znodes has a better name.
    ///
    /// This is the usual case, and thousands of findings may need a name each second, so the check
    /// decodes no data.
    fn is_plain_contender(self, member: &Member) -> bool {
        let Some(session) = member.session.filter(|_| self.recorded.is_empty()) else {
            return false;
        };

        let is_named = member
            .identity
            .as_ref()
            .is_some_and(|name| !is_ip_address(name));
        let is_plain = |path: &ZnodePath| {
            let lock = path
                .parent()
                .and_then(|parent| self.state.catalog.locks.get(&parent));
            let has_other_name = !is_named
                && *path != member.path
                && self.visible.get(path).is_some_and(|znode| {
                    let own = member.identity.as_deref().unwrap_or_default();
                    !znode.data().is_empty() && znode.data() != own.as_bytes()
                });
            lock.is_some_and(|lock| is_plain_lock(lock) && own_name::is_in_data(lock))
                && !has_other_name
        };

        let owned = self.state.catalog.ephemerals.owned_by(session);
        let paths: Vec<&ZnodePath> = owned.map(|(_, path)| path).take(MAX_SCANNED + 1).collect();
        (1..=MAX_SCANNED).contains(&paths.len()) && paths.into_iter().all(is_plain)
    }

    fn own_name(
        self,
        lock_path: &ZnodePath,
        lock: &DetectedLock,
        member: &Member,
    ) -> Option<ClientName> {
        match self.recorded.get(&member.path) {
            Some(name) => ClientName::recorded(name, &member.path),
            None => own_name::find(self, lock_path, lock, member),
        }
    }

    /// Collects the names and the address of a session's process from its oldest visible znodes.
    fn scan(self, session: SessionId) -> SessionNames {
        let owned = self.state.catalog.ephemerals.owned_by(session);
        let visible = owned.filter_map(|(_, path)| Some((path, self.visible.get(path)?)));
        let znodes: Vec<_> = visible
            .take(MAX_SCANNED)
            .filter(|(_, znode)| znode.readable())
            .collect();

        let mut known = SessionNames::default();
        let mut others = Vec::new();
        for (path, znode) in znodes {
            if let Some(consumer) = self.state.consumer(path) {
                known.doubtful = known.doubtful.take().or_else(|| self.claim_name(&consumer));
                continue;
            }

            let Some((lock_path, lock, member)) = self.state.contender(path) else {
                others.push((path, znode));
                continue;
            };

            let name = self.own_name(&lock_path, lock, &member);
            let is_guess = matches!(
                lock.recipe.confidence,
                Confidence::Likely | Confidence::Observed
            ) && lock.recipe.application.is_none();
            let is_likely_group = is_guess && lock.kind == LockKind::Group;

            if is_likely_group {
                others.push((path, znode));
            } else if !is_plain_lock(lock) && known.address.is_none() {
                known.address = name.as_ref().and_then(ClientName::address);
            }

            // A guessed group member or single-znode lock may really be a claim on a job, whose
            // data need not be a name.
            let may_be_claim = is_likely_group && !is_registration(path)
                || is_guess && is_plain_lock(lock) && matches!(lock.rule, HolderRule::Znode { .. });
            match name {
                Some(name) if may_be_claim => {
                    known.doubtful.get_or_insert(name);
                }
                name => known.names.extend(name),
            }
        }

        if known.address.is_none() {
            let client = self.state.session_report.client_address(session);
            let names = known.names.iter().map(|name| name.text.as_str());
            let hosts: Vec<&str> = names.chain(client.map(host_of)).collect();

            let mut others = others.into_iter();
            known.address =
                others.find_map(|(path, znode)| self.published_address(path, znode, &hosts));
        }
        known
    }

    /// Returns the address that a znode publishes for its owner. `hosts` lists the hosts on which
    /// the owner is known to run.
    fn published_address(
        self,
        path: &ZnodePath,
        znode: &Znode,
        hosts: &[&str],
    ) -> Option<ClientName> {
        // In an unknown application, the text may instead be the address of any server that the
        // owner uses, or a key such as `order:12345`.
        let is_of_application = self.state.catalog.applications.owner(path).is_some();
        let is_own = |address: &str| is_registration(path) || hosts.contains(&host_of(address));

        let texts = [path.name().as_bytes(), znode.data()];
        texts.into_iter().find_map(|text| {
            let address = address_in(text)?;
            (is_of_application || address.as_bytes() == text && is_own(address))
                .then(|| ClientName::new(address, path))
        })
    }

    /// Whether the console can read the data of a znode, and the reader may not.
    fn is_masked(self, path: &ZnodePath) -> bool {
        let is_readable = |tree: &Tree| tree.get(path).is_some_and(Znode::readable);
        !self.visible.is_same(&self.state.tree)
            && !is_readable(self.visible)
            && is_readable(&self.state.tree)
    }
}

impl ClientName {
    fn new(text: impl Into<String>, source: &ZnodePath) -> Self {
        Self {
            text: text.into(),
            sources: vec![source.clone()],
        }
    }

    fn recorded(recorded: &RecordedName, member: &ZnodePath) -> Option<Self> {
        let mut name = Self::new(recorded.text.as_ref()?, member);
        name.sources.extend_from_slice(recorded.sources.paths());
        Some(name)
    }

    /// Returns the znodes from which the name is taken, except `znode`, at which the name is shown.
    pub(crate) fn sources_beside(&self, znode: &ZnodePath) -> NameSources {
        let others = self.sources.iter().filter(|source| *source != znode);
        others.cloned().collect()
    }

    fn address(&self) -> Option<Self> {
        Some(Self {
            text: address_in(self.text.as_bytes())?.to_owned(),
            sources: self.sources.clone(),
        })
    }

    fn has_address(&self) -> bool {
        address_in(self.text.as_bytes()).is_some()
    }
}

impl SessionNames {
    /// Returns the best name for the session. A [chosen](Self::is_chosen) name wins, preferably one
    /// that contains an address. Without one, the registered address is used, and then any name.
    fn best(&self) -> Option<ClientName> {
        let chosen = self.names.iter().filter(|name| self.is_chosen(name));
        match chosen.min_by_key(|name| !name.has_address()) {
            Some(name) => Some(self.with_address(name.clone())),
            None => self.address.as_ref().or(self.names.first()).cloned(),
        }
    }

    fn has_several_names_in(&self, directory: &ZnodePath) -> bool {
        let is_inside = |name: &&ClientName| {
            let parent = name.sources.first().and_then(ZnodePath::parent);
            parent.as_ref() == Some(directory)
        };

        let mut inside = self.names.iter().filter(is_inside);
        inside
            .next()
            .is_some_and(|first| inside.any(|other| other.text != first.text))
    }

    /// Whether a name says more than where the process runs. Curator writes the IP address of its
    /// host if it is given no name.
    fn is_chosen(&self, name: &ClientName) -> bool {
        let address = self.address.as_ref().map(|address| address.text.as_str());
        let is_place = |address: &str| {
            let is_url = name
                .text
                .split_once("://")
                .is_some_and(|(_, rest)| rest == address);
            name.text == address
                || name.text == host_of(address)
                || is_url && self.names.iter().any(|other| other.text == address)
        };
        !is_ip_address(&name.text) && !address.is_some_and(is_place)
    }

    fn with_address(&self, mut name: ClientName) -> ClientName {
        if let Some(address) = self.address.as_ref().filter(|_| !name.has_address()) {
            name.text = format!("{} ({})", name.text, address.text);
            name.sources.extend_from_slice(&address.sources);
            name.sources.dedup();
        }
        name
    }
}

/// Whether this is an ordinary lock, for which any thread of any process may contend. The names in
/// its contenders then do not register a process.
fn is_plain_lock(lock: &DetectedLock) -> bool {
    lock.kind != LockKind::Group && lock.recipe.application.is_none()
}

/// Whether the parent or the grandparent of a znode is named like a list of processes, such as
/// `workers`.
fn is_registration(path: &ZnodePath) -> bool {
    path.segments().rev().skip(1).take(2).any(is_presence_name)
}

pub(crate) fn is_ip_address(text: &str) -> bool {
    text.parse::<IpAddr>().is_ok()
}
