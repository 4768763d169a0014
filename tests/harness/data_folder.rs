//! Provides a data folder in which the console has used every store, and starts consoles on copies
//! of such a folder.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::{Duration, Instant};

use serde_json::json;
use tempfile::TempDir;
use zookeeper_client::Client;
use zooscope_demo::child::Child;

use crate::console::{CLUSTER, NO_ZOOKEEPER, binary};
use crate::history::block_lock;
use crate::user::{USERS, users_config};
use crate::zookeeper::{self, PrivateZooKeeper, options};
use crate::{ApiClient, Console, HTTP, TIMEOUT, eventually};

/// The lock in the used folder. It is held, and has a waiter.
pub const LOCK: &str = "/locks/billing";

/// The folder of a stopped console that has used each of its stores.
#[derive(Debug)]
pub struct UsedFolder {
    console: Console,
    /// The console's configuration, without sign-in.
    pub config: String,
    _clients: [Client; 2],
    _zookeeper: PrivateZooKeeper,
}

/// A console on a copy of a folder, which may fail to start.
#[derive(Debug)]
pub struct Trial {
    directory: TempDir,
    child: Option<Child>,
}

/// The state that a starting console has reached.
#[derive(Debug)]
pub enum Start {
    Listens(ApiClient),
    Exited {
        code: Option<i32>,
        output: String,
    },
    /// The console has reached the failpoint that was armed for this start.
    AtFailpoint,
}

impl UsedFolder {
    /// Runs a console until it has used each store. This takes about 15 s, because it waits for an
    /// alert.
    pub async fn create() -> Self {
        let zookeeper = zookeeper::start(options()).await;
        let connect = zookeeper.connect();
        let clients = [
            zookeeper::client(&connect).await,
            zookeeper::client(&connect).await,
        ];
        zookeeper::put(&clients[0], "/old/a", b"one").await;
        // The console recognises Kafka by this znode, and saves the masks for its secrets.
        zookeeper::put(&clients[0], "/kafka/controller_epoch", b"1").await;
        block_lock(&clients, LOCK).await;

        let config = format!(
            "drain_s = 0\n[thresholds]\nheld_s = [3600, 3600, 3600]\nwaiting_s = [1, 1, 3600]\n\
             [[alert]]\nurl = 'http://{NO_ZOOKEEPER}'\n[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\n"
        );
        let mut console = Console::start_configured(&config).await;
        console.wait_until_live(TIMEOUT).await;
        console.run(&console.review_deletion("/old").await).await;

        console.stop().await;
        // The console suggests patterns only for a tree that does not fit into memory. It rewrites
        // this file of version 1 in its current format instead.
        let accepted = json!({"version": 1, "content": {CLUSTER: ["/tables/*/parts/**"]}});
        crate::write_private_file(
            &console.data_dir(),
            "accepted-patterns.json",
            &accepted.to_string(),
        );

        // The second run has users, so that it can also fill the stores that need a sign-in.
        console.write_config(&format!("{config}{}", users_config(&USERS)));
        console.restart().await;
        save_settings(&console).await;

        let has_alert = |(name, bytes): (&String, &Vec<u8>)| {
            name.starts_with("alerts-") && String::from_utf8_lossy(bytes).contains(LOCK)
        };
        eventually("an alert is saved", TIMEOUT * 2, async || {
            read_files(&console.data_dir())
                .iter()
                .any(has_alert)
                .then_some(())
                .ok_or(())
        })
        .await;
        console.stop().await;

        Self {
            console,
            config,
            _clients: clients,
            _zookeeper: zookeeper,
        }
    }

    pub fn path(&self) -> PathBuf {
        self.console.data_dir()
    }
}

/// Makes the console store a failed sign-in, a recipe, a cluster with a password, an invitation and
/// a freeze.
async fn save_settings(console: &Console) {
    console.try_sign_in("bob", "wrong").await.unwrap_err();
    let (admin, ..) = USERS
        .iter()
        .find(|user| user.1 == zooscope_protocol::Role::Admin)
        .unwrap();
    let admin = console.sign_in(admin).await;

    let login = json!({"scheme": "digest", "user": "shop"});
    let cluster = json!({"name": "shop", "address": NO_ZOOKEEPER, "login": login});
    let recipe = json!({
        "name": "billing", "path": "/billing/*", "kind": "mutex", "members": r"w-(?<sequence>\d+)", "identity": {"json": "/host"}
    });

    for (path, body) in [
        ("/recipes", recipe),
        (
            "/cluster-settings",
            json!({"settings": cluster, "password": "canary"}),
        ),
        ("/invitations", json!({"guest": "eve", "minutes": 60})),
        ("/freeze", json!({"on": true, "reason": "an incident"})),
    ] {
        let reply = admin.post(path, &body).await;
        assert!(reply.status < 300, "{path}: {}", reply.text);
    }
}

impl Trial {
    pub fn new(folder: &Path, config: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        crate::write_private_file(directory.path(), "zooscope.toml", config);

        let mut copy = crate::command("cp");
        let copied = copy
            .args(["-a", "--no-preserve=ownership"])
            .arg(folder)
            .arg(directory.path().join("data"));
        assert!(copied.status().unwrap().success());

        Self {
            directory,
            child: None,
        }
    }

    pub fn data_dir(&self) -> PathBuf {
        self.directory.path().join("data")
    }

    /// Starts a console on the copy, after killing the one from an earlier call. `failpoint` is as
    /// for [`Console::arm_failpoint`]. Returns the state that the start has reached, and how long
    /// that took.
    pub async fn start(&mut self, failpoint: Option<(&str, u32)>) -> (Start, Duration) {
        self.kill();
        let directory = self.directory.path();
        // The file `arm` names the failpoint, and the console creates the file `reached` when it
        // gets there. An earlier start may have left both.
        for name in ["arm", "reached"] {
            fs::remove_file(directory.join(name)).ok();
        }
        if let Some((point, nth)) = failpoint {
            crate::write_private_file(directory, "arm", &format!("{point} {nth}"));
        }

        let log = File::create(directory.join("console.log")).unwrap();
        let mut command = crate::command(binary());
        command.args(["--listen", "127.0.0.1:0", "--data-dir", "data"]);
        command.args(["--config", "zooscope.toml"]);
        command
            .current_dir(directory)
            .env("ZOOSCOPE_FAILPOINTS", directory);
        command
            .stdin(Stdio::null())
            .stderr(log.try_clone().unwrap())
            .stdout(log);

        let started = Instant::now();
        self.child = Some(Child::spawn_in(&mut command, directory).unwrap());
        let start = eventually("the console listens or exits", TIMEOUT, async || {
            self.progress().ok_or_else(|| self.output())
        });
        (start.await, started.elapsed())
    }

    /// Returns the state that the console has reached, or `None` while it is still starting.
    fn progress(&mut self) -> Option<Start> {
        if let Some(status) = self.child.as_mut()?.exit_status().unwrap() {
            let (code, output) = (status.code(), self.output());
            return Some(Start::Exited { code, output });
        }
        if self.directory.path().join("reached").exists() {
            return Some(Start::AtFailpoint);
        }

        let output = self.output();
        let (url, _) = output.split_once("listening on ")?.1.split_once('\n')?;
        Some(Start::Listens(ApiClient::new(HTTP.clone(), url.to_owned())))
    }

    pub async fn start_listening(&mut self) -> ApiClient {
        match self.start(None).await.0 {
            Start::Listens(client) => client,
            other => panic!("{other:?}"),
        }
    }

    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            child.kill();
        }
    }

    /// The standard output and the log of the last start.
    pub fn output(&self) -> String {
        fs::read_to_string(self.directory.path().join("console.log")).unwrap_or_default()
    }

    /// Runs a command on the data folder.
    pub async fn command(&self, arguments: &[&str]) -> (Option<i32>, String) {
        let folder = self.data_dir();
        let flags = ["--data-dir", folder.to_str().unwrap()];
        crate::console::run_command(&[arguments, &flags].concat()).await
    }
}

/// All files below a folder, by their relative paths.
pub fn read_files(folder: &Path) -> BTreeMap<String, Vec<u8>> {
    let mut files = BTreeMap::new();
    for entry in fs::read_dir(folder).unwrap().flatten() {
        let name = entry.file_name().into_string().unwrap();
        if entry.path().is_dir() {
            let inner = read_files(&entry.path()).into_iter();
            files.extend(inner.map(|(path, bytes)| (format!("{name}/{path}"), bytes)));
        } else if let Ok(bytes) = fs::read(entry.path()) {
            files.insert(name, bytes);
        }
    }
    files
}
