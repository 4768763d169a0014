//! Simulated client threads that take turns at locks and queues. They write the same znodes as
//! kazoo 2.11, Curator 5.7 and aiozk 0.32.

use std::collections::{BTreeMap, VecDeque};

use zooscope_protocol::{ZnodePath, Zxid};

use super::script::{Form, Group, MINUTE, SECOND, Script, Verb};
use super::server::{Server, timestamp};

const NEVER: i64 = i64::MAX;
/// The number of locks among which a `*` in a path chooses at random.
const FAMILY_SIZE: u32 = 50;
const RESTART_TIME: i64 = 3 * SECOND;
const SESSION_TIMEOUT: i64 = 30 * SECOND;

#[derive(Debug)]
pub(super) struct Clients {
    threads: Vec<Thread>,
    /// The znodes of killed processes, the one that expires first at the front.
    orphans: VecDeque<Orphan>,
    pub(super) shared: Shared,
}

#[derive(Debug)]
pub(super) struct Shared {
    pub(super) server: Server,
    random: fastrand::Rng,
    /// The session id of each process, by the name of the process.
    sessions: BTreeMap<String, i64>,
    /// The groups or processes whose next hold does not end.
    next_hangs: Vec<String>,
    turn_count: u64,
}

#[derive(Debug)]
struct Orphan {
    znode: ZnodePath,
    expires: i64,
    /// Whether the servers tell the console of the expiry.
    is_reported: bool,
}

#[derive(Debug)]
struct Thread {
    group: Group,
    process: String,
    state: State,
    /// The time at which the thread's current pause, wait or work ends.
    until: i64,
    turn_started: i64,
    /// The locks that the thread takes in this turn. It holds the last one, or is waiting for it.
    directories: Vec<ZnodePath>,
    /// The thread's ephemeral znodes, the newest last.
    znodes: Vec<ZnodePath>,
    item: Option<ZnodePath>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum State {
    Idle,
    Waiting,
    Working,
}

impl Clients {
    pub(super) fn new(script: &Script) -> Self {
        let threads = script.groups.iter().flat_map(|group| {
            (0..group.count * group.threads).map(|index| Thread {
                group: group.clone(),
                process: match group.count {
                    1 => group.name.clone(),
                    _ => format!("{}-{}", group.name, index / group.threads + 1),
                },
                state: State::Idle,
                until: group.from + index * group.stagger,
                turn_started: 0,
                directories: Vec::new(),
                znodes: Vec::new(),
                item: None,
            })
        });

        Self {
            threads: threads.collect(),
            orphans: VecDeque::new(),
            shared: Shared {
                server: Server::default(),
                random: fastrand::Rng::with_seed(script.seed),
                sessions: BTreeMap::new(),
                next_hangs: Vec::new(),
                turn_count: 0,
            },
        }
    }

    pub(super) fn next_event(&self) -> i64 {
        self.threads
            .iter()
            .map(|thread| thread.until)
            .chain(self.orphans.front().map(|orphan| orphan.expires))
            .min()
            .unwrap_or(NEVER)
    }

    pub(super) fn are_idle(&self) -> bool {
        self.threads
            .iter()
            .all(|thread| thread.state == State::Idle)
    }

    /// Runs all client steps that are due, and the steps that these trigger. Returns the
    /// znodes whose expiry the servers report.
    pub(super) fn advance(&mut self, now: i64) -> Vec<(ZnodePath, Zxid)> {
        let server = &mut self.shared.server;
        server.now = now;

        let mut reported = Vec::new();
        while let Some(orphan) = self.orphans.pop_front_if(|orphan| orphan.expires <= now) {
            let znode = server
                .tree
                .get(&orphan.znode)
                .filter(|_| orphan.is_reported);
            reported.extend(znode.map(|znode| (orphan.znode.clone(), znode.stat().czxid)));
            server.delete(&orphan.znode);
        }

        while self
            .threads
            .iter_mut()
            .any(|thread| thread.step(&mut self.shared))
        {}
        reported
    }

    /// Applies a command of the script to the named clients. Returns the znodes that an operator
    /// has deleted. If some of the clients hang, a restart or a kill affects only their processes.
    pub(super) fn obey(
        &mut self,
        verb: Verb,
        name: &str,
        options: &[String],
    ) -> Vec<(ZnodePath, Zxid)> {
        let shared = &mut self.shared;
        let now = shared.server.now;

        let mut threads: Vec<_> = self
            .threads
            .iter_mut()
            .filter(|thread| thread.is_called(name))
            .collect();
        assert!(!threads.is_empty(), "no client is called {name}");
        let hung: Vec<String> = threads
            .iter()
            .filter(|thread| thread.is_hung())
            .map(|thread| thread.process.clone())
            .collect();
        match verb {
            Verb::Hang => shared.next_hangs.push(name.to_owned()),
            Verb::Restart | Verb::Kill if !hung.is_empty() => {
                threads.retain(|thread| hung.contains(&thread.process));
            }
            Verb::Resume | Verb::Release => threads.retain(|thread| thread.is_hung()),
            _ => {}
        }
        assert!(!threads.is_empty(), "no client called {name} hangs");

        let mut released = Vec::new();
        for (index, thread) in (0..).zip(threads) {
            let own_time = now + index * thread.group.stagger;
            match verb {
                Verb::Hang => {}
                Verb::Resume | Verb::Start | Verb::Redeploy => thread.until = own_time,
                Verb::Restart => thread.exit(shared, own_time + RESTART_TIME),
                Verb::Kill => {
                    self.orphans
                        .extend(thread.znodes.drain(..).map(|znode| Orphan {
                            znode,
                            expires: now + SESSION_TIMEOUT,
                            is_reported: options == ["reported"],
                        }));
                    thread.exit(shared, own_time + RESTART_TIME);
                }
                Verb::Stop => thread.exit(shared, NEVER),
                Verb::Set => options.iter().for_each(|option| thread.group.set(option)),
                Verb::Release => {
                    let czxid = |znode| shared.server.tree.get(znode).unwrap().stat().czxid;
                    released.extend(
                        thread
                            .znodes
                            .iter()
                            .map(|znode| (znode.clone(), czxid(znode))),
                    );
                    thread.item = None;
                    thread.end_turn(shared);
                }
            }
        }
        released
    }

    /// Ends all clients, and deletes their locks and queues.
    pub(super) fn clear(&mut self) {
        self.threads.clear();

        let server = &mut self.shared.server;
        let root = ZnodePath::root();
        let tops: Vec<_> = server
            .children(&root)
            .into_iter()
            .map(|name| child(&root, name))
            .collect();
        tops.iter().for_each(|top| server.delete(top));
    }
}

impl Thread {
    fn is_called(&self, name: &str) -> bool {
        self.group.name == name || self.process == name
    }

    fn is_hung(&self) -> bool {
        self.state == State::Working && self.until == NEVER
    }

    /// Runs the thread's next step if it is due, and returns whether it did.
    fn step(&mut self, shared: &mut Shared) -> bool {
        if self.state == State::Waiting && self.acquire(shared) {
            self.work(shared);
            return true;
        }
        if self.until > shared.server.now {
            return false;
        }

        match self.state {
            State::Idle => {
                self.turn_started = shared.server.now;
                self.join(shared);
            }
            State::Working if self.directories.len() < self.group.paths.len() => self.join(shared),
            State::Working | State::Waiting => self.end_turn(shared),
        }
        true
    }

    fn session(&self, shared: &mut Shared) -> i64 {
        let session = shared.sessions.entry(self.process.clone());
        *session.or_insert_with(|| shared.server.open_session())
    }

    /// Starts to wait for the thread's next lock or item, and creates its contender znode if its
    /// library has one.
    fn join(&mut self, shared: &mut Shared) {
        shared.turn_count += 1;
        let minute = (shared.server.now / MINUTE).to_string();
        let mut path = self.group.paths[self.directories.len()].replace("{}", &minute);
        if path.contains('*') {
            path = path.replace('*', &shared.random.u32(..FAMILY_SIZE).to_string());
        }
        let mut directory = ZnodePath::parse(&path).unwrap();

        self.directories.push(directory.clone());
        self.state = State::Waiting;
        self.until = self
            .group
            .timeout
            .map_or(NEVER, |timeout| shared.server.now + timeout);

        let id = format!("{:032x}", shared.random.u128(..));
        let prefix = match self.group.form {
            Form::KazooLock => format!("{id}__lock__"),
            Form::AiozkLock => format!("lock-{id}-"),
            Form::CuratorLock => format!("_c_{}-0cf9-4763-bb37-{}-lock-", &id[..8], &id[20..]),
            Form::NumberedLock | Form::ResourceLock | Form::Member => {
                self.group.label.replace("{}", &self.process)
            }
            Form::KazooSemaphore => {
                shared
                    .server
                    .create(&directory, 0, self.group.leases.to_string());
                directory = ZnodePath::parse(&format!("{directory}-__lock__")).unwrap();
                format!("{id}__lock__")
            }
            Form::CuratorSemaphore => {
                shared.server.create(&child(&directory, "leases"), 0, "");
                directory = child(&directory, "locks");
                format!("_c_{}-0cf9-4763-bb37-{}-lock-", &id[..8], &id[20..])
            }
            Form::ZnodeLock
            | Form::Producer
            | Form::Consumer
            | Form::LockingProducer
            | Form::LockingConsumer
            | Form::NumberedProducer => return,
        };

        let session = self.session(shared);
        let znode = shared
            .server
            .create_numbered(&directory, &prefix, session, &self.process);
        self.znodes.push(znode);
    }

    /// Whether the thread's newest znode is the oldest of the siblings whose names start with
    /// `label`.
    fn is_first(&self, server: &Server, label: &str) -> bool {
        let own = self.znodes.last().unwrap();
        let mut line = server.children(&own.parent().unwrap()).into_iter();
        line.find(|name| name.starts_with(label)) == Some(own.name())
    }

    /// Tries to acquire the thread's lock or item, and returns whether it succeeded.
    fn acquire(&mut self, shared: &mut Shared) -> bool {
        let session = self.session(shared);
        let server = &mut shared.server;
        let directory = self.directories.last().unwrap();
        let job = || format!("job {}", shared.turn_count);

        let znode = match self.group.form {
            Form::KazooLock | Form::CuratorLock | Form::AiozkLock | Form::NumberedLock => {
                let own = self.znodes.last().unwrap().name();
                let mut admitted = server
                    .children(directory)
                    .into_iter()
                    .take(self.group.leases);
                return admitted.any(|name| name == own);
            }
            Form::ResourceLock => return self.is_first(server, &self.group.label),
            Form::Member => return true,
            Form::CuratorSemaphore => {
                // A Curator client first gets an internal lock, and then creates its lease. It
                // releases that lock, its second newest znode, once the leases are within the
                // limit.
                let leases = child(directory, "leases");
                let newest = self.znodes.last().unwrap();
                if !newest.is_within(&leases) {
                    if !self.is_first(server, "") {
                        return false;
                    }
                    // The first 39 characters are `_c_` and the UUID.
                    let prefix = format!("{}-lease-", &newest.name()[..39]);
                    let lease = server.create_numbered(&leases, &prefix, session, &self.process);
                    self.znodes.push(lease);
                }

                let has_room = server.children(&leases).len() <= self.group.leases;
                if has_room {
                    server.delete(&self.znodes.remove(self.znodes.len() - 2));
                }
                return has_room;
            }
            Form::Producer => {
                server.create_numbered(directory, "entry-100-", 0, &job());
                return true;
            }
            Form::NumberedProducer => {
                let due_ms = timestamp(server.now + 30 * MINUTE).0;
                let label = self.group.label.replace("{}", &due_ms.to_string());
                server.create_numbered(directory, &label, 0, &job());
                return true;
            }
            Form::LockingProducer => {
                server.create(&child(directory, "taken"), 0, "");
                server.create_numbered(&child(directory, "entries"), "entry-100-", 0, &job());
                return true;
            }
            Form::Consumer => {
                let item = server
                    .children(directory)
                    .first()
                    .map(|name| child(directory, name));
                return item.inspect(|item| server.delete(item)).is_some();
            }
            Form::LockingConsumer => {
                let [entries, taken] = ["entries", "taken"].map(|name| child(directory, name));
                let claimed = server.children(&taken);
                let free = server
                    .children(&entries)
                    .into_iter()
                    .find(|name| !claimed.contains(name));

                self.item = free.map(|name| child(&entries, name));
                free.map(|name| child(&taken, name))
            }
            Form::ZnodeLock => server
                .tree
                .get(directory)
                .is_none()
                .then(|| directory.clone()),
            Form::KazooSemaphore => {
                // The holder of kazoo's internal lock creates a lease if one is free. The lease is
                // named after the 32 digits of the client's ID.
                let has_turn = self.is_first(server, "")
                    && server.children(directory).len() < self.group.leases;
                has_turn.then(|| child(directory, &self.znodes.last().unwrap().name()[..32]))
            }
        };
        let Some(znode) = znode else { return false };

        server.create(&znode, session, &self.process);
        if self.group.form == Form::KazooSemaphore {
            server.delete(&self.znodes.pop().unwrap());
        }
        self.znodes.push(znode);
        true
    }

    fn work(&mut self, shared: &mut Shared) {
        self.state = State::Working;
        self.until =
            shared.server.now + self.group.hold.draw(&mut shared.random, shared.server.now);

        if let Some(index) = shared
            .next_hangs
            .iter()
            .position(|name| self.is_called(name))
        {
            shared.next_hangs.remove(index);
            self.until = NEVER;
        }
    }

    fn end_turn(&mut self, shared: &mut Shared) {
        let now = shared.server.now;
        // With `every`, the next turn starts at the next multiple of that interval since this turn
        // began.
        let next = match self.group.every {
            Some(every) => now + every - (now - self.turn_started) % every,
            None => now + self.group.pause.draw(&mut shared.random, now).max(1),
        };

        self.znodes.extend(self.item.take_if(|_| !self.group.fails));
        self.group.turns -= 1;
        match self.group.turns {
            0 => self.exit(shared, NEVER),
            _ if self.group.keeps_session => self.leave(shared, next),
            _ => self.exit(shared, next),
        }
    }

    /// Like [`Self::leave`], but also ends the session, so that the next turn opens a new one.
    fn exit(&mut self, shared: &mut Shared, next: i64) {
        shared.sessions.remove(&self.process);
        self.leave(shared, next);
    }

    /// Deletes the thread's znodes, and makes it idle until `next`. An empty lock directory with
    /// `{}` in its path is deleted too.
    fn leave(&mut self, shared: &mut Shared, next: i64) {
        for znode in self.znodes.drain(..).rev() {
            shared.server.delete(&znode);
        }
        for (directory, path) in self.directories.drain(..).zip(&self.group.paths) {
            let znode = shared.server.tree.get(&directory);
            if path.contains("{}") && znode.is_some_and(|znode| znode.child_count() == 0) {
                shared.server.delete(&directory);
            }
        }

        self.item = None;
        self.state = State::Idle;
        self.until = next;
    }
}

fn child(directory: &ZnodePath, name: &str) -> ZnodePath {
    directory.child(name).unwrap()
}
