//! Real clients, driven by the tests: kazoo and Zuul in Python; Curator, Spring Integration and
//! Solr in Java.
//!
//! A peer is a process with many clients, each with its own session. It reads and writes lines of
//! JSON. Its reports come from the library, never from ZooKeeper.
//!
//! | command | response |
//! |---|---|
//! | `client` *name* | opens a session: `session` |
//! | `end` *name* | closes the session |
//! | `socket` *name* | kazoo only: the addresses of the client's connection, `own` and `server` |
//! | `read_tree`, `write_tree` *name*, `path` | kazoo only: the `znodes` of a subtree, see [`crate::exact_tree`] |
//! | `watch` *name*, `paths` | kazoo only: leaves an exists watch on each path |
//! | `create` *name*, *object*, `kind`, `path` … | creates a lock or queue object |
//! | `acquire` *object* | starts to acquire, and returns immediately |
//! | `release` *object* | `released`, or `error` with the library's exception |
//! | `turns` *object*, `hold_ms`, `rest_ms` | acquires and releases until `settle` |
//! | `settle` | stops `turns`; each object stays in its current state |
//! | `work` *name*, `server`, `path`, `login`, `private`, `hold_ms`, `seed` | starts a client that takes turns at a mutex for ever |
//! | `log` | the `turns` of all `work` clients, with znode names and times |
//! | `start_traffic`, `stop_traffic` `path` | kazoo only: a producer and a consumer of a `LockingQueue`; the second returns their logs |
//! | `report` | for each object `client`, `session`, `state` ([`ObjectState`]) and `holds` |
//! | `describe` *object* | what the library reports: `contenders`, `members`, `leader`, `length`, `value` … |
//! | `put`, `take`, `finish`, `give_back`, `length`, `shards` *queue* | queues |
//! | `put_all` *queue*, `data` | kazoo's `LockingQueue` only: adds several items in one transaction |
//! | `close`, `open` *barrier*; `attempt`, `downgrade`, `revoke`, `resize`, `add` *object* | for single recipes |

pub(crate) mod java;

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::io::{BufRead as _, BufReader, Write as _};
use std::path::Path;
use std::process::{ChildStdin, Command, Stdio};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::oneshot;
use zookeeper_client::Client;
use zooscope_demo::child::Child;
use zooscope_demo::{ClientLog, Pace, workload};

use crate::TIMEOUT;
use crate::requirements::{
    INSTALL_HINT, MissingRequirement, find_program, installed, package_file, python_packages,
    require,
};

/// How long a peer may take to reply. This is enough for the start of a Solr node on a busy
/// machine.
const REPLY_TIMEOUT: Duration = Duration::from_secs(90);

type PendingReplies = Arc<Mutex<HashMap<u64, oneshot::Sender<Value>>>>;

/// A running peer process. It is killed on drop.
#[derive(Debug)]
pub struct Peer {
    // The process is dropped first, which ends the reader thread.
    child: Child,
    input: Mutex<Input>,
    pending: PendingReplies,
    /// The name of the library: `kazoo`, `curator`, `spring`, `solr` or `zuul`.
    pub library: &'static str,
}

#[derive(Debug)]
struct Input {
    pipe: ChildStdin,
    last_id: u64,
}

pub(crate) fn python_command(name: &str) -> Result<Command, MissingRequirement> {
    let python = find_program(
        "ZOOSCOPE_PEERS_PYTHON",
        &["python3", "python"],
        "install Python 3.9 or newer",
    )?;
    let mut command = Command::new(&python);
    command.env("PYTHONPATH", python_packages());
    command.args(["-B", "-u"]).arg(package_file(name));
    Ok(command)
}

/// Options for the clients of the demo, with the kazoo of the tests. All faults begin at once.
pub fn workload_options(connect: &str, log: ClientLog) -> workload::Options {
    workload::Options {
        python_path: Some(python_packages()),
        pace: Pace::FastForward,
        ..workload::Options::new(connect, log)
    }
}

impl Peer {
    /// Starts the kazoo peer. Uses `ZOOSCOPE_PEERS_PYTHON` and `ZOOSCOPE_PEERS_PYTHONPATH`, if they
    /// are set.
    pub async fn kazoo(connect: &str) -> Self {
        const HINT: &str = "`make test` installs it; or `pip install --target DIR kazoo` and ZOOSCOPE_PEERS_PYTHONPATH=DIR";
        let mut command = require(python_command("peers/kazoo_peer.py"));
        command.arg(connect);
        require(Self::start("kazoo", command, HINT).await)
    }

    /// Starts the Curator peer, with the Java of `JAVA_HOME` or `PATH`, and the libraries of
    /// `jars/curator.xml` or `ZOOSCOPE_PEERS_CLASSPATH`.
    pub async fn curator(connect: &str) -> Self {
        let jars = require(java::curator_class_path());
        let mut command = require(java::peer_command("CuratorPeer", &["curator"], jars));
        command.arg(connect);
        require(Self::start("curator", command, INSTALL_HINT).await)
    }

    /// Like [`Self::curator`], with the kinds `RegistryLock` and `LeaderInitiator` of Spring
    /// Integration.
    pub async fn spring(connect: &str) -> Self {
        let jars = require(java::maven_class_path("spring-integration"));
        let mut command = require(java::peer_command(
            "SpringPeer",
            &["curator", "spring"],
            jars,
        ));
        command.arg(connect);
        require(Self::start("spring", command, INSTALL_HINT).await)
    }

    /// Nodes of SolrCloud, which keep their data in `folder`. `peers/solr/SolrPeer.java` lists its
    /// commands.
    pub async fn solr(connect: &str, folder: &Path) -> Self {
        let jars = require(java::maven_class_path("solr"));
        let mut command = require(java::peer_command("SolrPeer", &["solr"], jars));
        command.arg(connect).arg(folder).current_dir(folder);
        require(Self::start("solr", command, INSTALL_HINT).await)
    }

    /// Starts the aiozk peer. `peers/aiozk_peer.py` lists its commands.
    pub async fn aiozk(connect: &str) -> Self {
        const HINT: &str = "`make test-ecosystem` installs it";
        let mut command = require(python_command("peers/aiozk_peer.py"));
        command.arg(connect);
        require(Self::start("aiozk", command, HINT).await)
    }

    /// The ZooKeeper classes of Zuul and Nodepool. `peers/zuul_peer.py` lists its commands.
    pub async fn zuul(connect: &str) -> Self {
        const HINT: &str = "`make test-ecosystem` installs it";
        let packages = std::env::join_paths([python_packages(), installed("zuul")]);
        let mut command = require(python_command("peers/zuul_peer.py"));
        command.env("PYTHONPATH", require(packages)).arg(connect);
        require(Self::start("zuul", command, HINT).await)
    }

    async fn start(
        library: &'static str,
        mut command: Command,
        hint: &str,
    ) -> Result<Self, String> {
        let log = tempfile::NamedTempFile::new().expect("a log file");
        command
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(log.reopen().expect("a log file"));

        let mut child =
            Child::spawn(&mut command).map_err(|error| format!("{library}: {error}; {hint}"))?;
        let pipe = child.process().stdin.take().expect("a pipe");
        let output = child.process().stdout.take().expect("a pipe");
        let pending = PendingReplies::default();
        let waiting = pending.clone();
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let Ok(reply) = serde_json::from_str::<Value>(&line) else {
                    continue;
                };
                let Some(id) = reply.get("id").and_then(Value::as_u64) else {
                    continue;
                };

                let sender = waiting.lock().remove(&id);
                if let Some(sender) = sender {
                    let _ = sender.send(reply);
                }
            }

            // The process has ended: dropping the senders wakes all waiting tasks.
            waiting.lock().clear();
        });

        let peer = Self {
            child,
            input: Mutex::new(Input { pipe, last_id: 0 }),
            pending,
            library,
        };
        if let Err(error) = peer.try_command(json!({"do": "hello"})).await {
            let log = std::fs::read_to_string(log).unwrap_or_default();
            return Err(format!(
                "{library}: {error} ({}); {hint}",
                log.trim().lines().last().unwrap_or("")
            ));
        }

        Ok(peer)
    }

    /// Sends a command to the peer, and returns its response. The error is the exception that the
    /// library has thrown.
    pub async fn try_command(&self, mut command: Value) -> Result<Value, String> {
        let (sender, receiver) = oneshot::channel();
        {
            let mut input = self.input.lock();
            input.last_id += 1;
            let id = input.last_id;
            command["id"] = json!(id);
            self.pending.lock().insert(id, sender);
            writeln!(input.pipe, "{command}").map_err(|error| error.to_string())?;
        }

        let reply = tokio::time::timeout(REPLY_TIMEOUT, receiver).await;
        let reply = reply.map_err(|_| format!("no reply to {command}"))?;
        let reply = reply.map_err(|_| "the process ended".to_owned())?;
        match reply.get("error").and_then(Value::as_str) {
            Some(error) => Err(error.to_owned()),
            None => Ok(reply),
        }
    }

    pub async fn command(&self, command: Value) -> Value {
        let text = command.to_string();
        self.try_command(command)
            .await
            .unwrap_or_else(|error| panic!("{} {text}: {error}", self.library))
    }

    /// Opens a session and returns its id, in the console's format.
    pub async fn connect_client(&self, name: &str) -> String {
        let reply = self.command(json!({"do": "client", "client": name})).await;
        reply["session"].as_str().expect("a session id").to_owned()
    }

    pub async fn create(&self, client: &str, object: &str, kind: &str, path: &str, options: Value) {
        let command =
            json!({"do": "create", "client": client, "object": object, "kind": kind, "path": path});
        self.command(with_options(command, options)).await;
    }

    /// Opens a session and creates one object, both with this name. Returns the session id.
    pub async fn create_client(
        &self,
        name: &str,
        kind: &str,
        path: &str,
        options: Value,
    ) -> String {
        let session = self.connect_client(name).await;
        self.create(name, name, kind, path, options).await;
        session
    }

    /// Starts to acquire the lock, and returns without waiting for it.
    pub async fn start_acquiring(&self, object: &str) {
        self.command(json!({"do": "acquire", "object": object}))
            .await;
    }

    /// Acquires the lock, and waits until the object holds it.
    pub async fn hold(&self, object: &str) {
        self.start_acquiring(object).await;
        self.wait_for_state(object, ObjectState::Holding).await;
    }

    /// Lets the objects queue for the lock one after the other, so that their order is known. The
    /// first object gets the lock.
    pub async fn queue_up(&self, observer: &Client, directory: &str, objects: &[&str]) {
        for (index, object) in objects.iter().enumerate() {
            self.start_acquiring(object).await;
            crate::zookeeper::wait_for_children(observer, directory, index + 1).await;
        }
        if let Some(first) = objects.first() {
            self.wait_for_state(first, ObjectState::Holding).await;
        }
    }

    /// Starts a client that holds a `Lock` of kazoo.
    pub async fn hold_lock(&self, name: &str, path: &str) {
        self.create_client(name, "Lock", path, json!({})).await;
        self.hold(name).await;
    }

    /// Starts clients that queue for a `Lock` of kazoo in this order. Returns their sessions.
    pub async fn queue_for_lock(
        &self,
        observer: &Client,
        path: &str,
        names: &[&str],
    ) -> Vec<String> {
        let mut sessions = Vec::new();
        for name in names {
            sessions.push(self.create_client(name, "Lock", path, json!({})).await);
        }
        self.queue_up(observer, path, names).await;
        sessions
    }

    pub async fn wait_for_state(&self, object: &str, state: ObjectState) -> Object {
        let what = format!("{} {object} is {state:?}", self.library);
        crate::eventually(&what, TIMEOUT, async || {
            let report = self.report().await;
            match report.get(object) {
                Some(found) if found.state == state => Ok(found.clone()),
                found => Err(found.cloned()),
            }
        })
        .await
    }

    pub async fn release(&self, object: &str) -> Result<Value, String> {
        self.try_command(json!({"do": "release", "object": object}))
            .await
    }

    pub async fn put(&self, queue: &str, data: &str) {
        self.put_with(queue, data, json!({})).await;
    }

    /// Adds an item to a queue. `options` sets, for example, the item's priority.
    pub async fn put_with(&self, queue: &str, data: &str, options: Value) {
        self.command(with_options(
            json!({"do": "put", "object": queue, "data": data}),
            options,
        ))
        .await;
    }

    /// Takes the next item of a queue, and returns its data. Returns `null` if no item arrives
    /// within five seconds.
    pub async fn take(&self, queue: &str) -> Value {
        self.command(json!({"do": "take", "object": queue})).await["data"].clone()
    }

    /// Removes the taken item. Returns `false` if another client has it.
    pub async fn finish(&self, queue: &str) -> bool {
        self.command(json!({"do": "finish", "object": queue})).await["finished"] == true
    }

    pub async fn report(&self) -> Report {
        let reply = self.command(json!({"do": "report"})).await;
        serde_json::from_value(reply["objects"].clone()).expect("a valid report")
    }

    /// Suspends the process. The sessions of its clients will expire.
    pub fn pause(&self) {
        self.child.pause().expect("the peer runs");
    }

    pub fn resume(&self) {
        self.child.resume().expect("the peer runs");
    }
}

pub fn with_options(mut command: Value, options: Value) -> Value {
    if let (Some(command), Value::Object(options)) = (command.as_object_mut(), options) {
        command.extend(options);
    }
    command
}

/// All objects of a peer, by name.
#[derive(Debug, Clone, Deserialize)]
pub struct Report(pub BTreeMap<String, Object>);

#[derive(Debug, Clone, Deserialize)]
pub struct Object {
    pub client: String,
    /// The session id, formatted as the console shows it.
    pub session: String,
    pub kind: String,
    pub path: String,
    pub state: ObjectState,
    /// Whether the library reports the lock as held.
    pub holds: Option<bool>,
    /// The exception of the last call.
    #[serde(default)]
    pub error: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ObjectState {
    Idle,
    Waiting,
    Holding,
    /// A member of a group, which has no holder.
    Present,
    /// Waits for others to leave, as in a double barrier.
    Leaving,
}

impl Report {
    pub fn get(&self, name: &str) -> Option<&Object> {
        self.0.get(name)
    }

    pub fn holders(&self, path: &str) -> BTreeSet<String> {
        self.sessions(path, ObjectState::Holding)
    }

    pub fn waiters(&self, path: &str) -> BTreeSet<String> {
        self.sessions(path, ObjectState::Waiting)
    }

    fn sessions(&self, path: &str, state: ObjectState) -> BTreeSet<String> {
        let objects = self
            .0
            .values()
            .filter(|object| object.path == path && object.state == state);
        objects.map(|object| object.session.clone()).collect()
    }
}
