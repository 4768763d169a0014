//! The ZooKeeper of the fleet, with its tree and its standing sessions, and the counters of its
//! traffic.

use std::error::Error;
use std::fs;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use rustix::process::{Resource, getrlimit, setrlimit};
use tokio::task::JoinSet;

use super::session::{Mode, SESSION_TIMEOUT, Session};
use crate::random::Random;
use crate::scale::seeded_zookeeper::{self, server_options};
use crate::zookeeper::{Options, PERSISTENT, PrivateZooKeeper};

/// The number of tables, of services and of status znodes.
pub(super) const DIRECTORIES: usize = 100;

const HEAP_MIB: u32 = 3_072;
const ZNODES_PER_DIRECTORY: usize = 1_000;
const DATA_BYTES: usize = 200;
const PING_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Debug)]
pub struct Server {
    _pings: JoinSet<()>,
    pub(super) sessions: Arc<[Session]>,
    pub(super) pid: u32,
    zookeeper: PrivateZooKeeper,
}

impl Server {
    /// Starts the server. `home` is the folder of an unpacked ZooKeeper release. The number of
    /// znodes is rounded down to thousands.
    pub async fn start(
        home: PathBuf,
        znodes: usize,
        session_count: usize,
    ) -> Result<Self, Box<dyn Error>> {
        Self::with_sessions(Self::start_filled(home, znodes).await?, session_count).await
    }

    pub(super) async fn start_filled(
        home: PathBuf,
        znodes: usize,
    ) -> Result<PrivateZooKeeper, Box<dyn Error>> {
        let mut open_files = getrlimit(Resource::Nofile);
        open_files.current = open_files.maximum;
        setrlimit(Resource::Nofile, open_files)?;

        let mut options = Options {
            home: Some(home),
            ..server_options(HEAP_MIB)
        };
        let timeout_ms = SESSION_TIMEOUT.as_millis();
        options
            .extra
            .push(format!("maxSessionTimeout={timeout_ms}"));
        let zookeeper = PrivateZooKeeper::start(options).await?;

        fill(&zookeeper.connect(), znodes, &mut Random::seeded("tree")).await?;
        Ok(zookeeper)
    }

    pub(super) async fn with_sessions(
        mut zookeeper: PrivateZooKeeper,
        session_count: usize,
    ) -> Result<Self, Box<dyn Error>> {
        let connect = zookeeper.connect();
        let mut random = Random::seeded("fleet");

        let mut sessions = Vec::new();
        for number in 0..session_count {
            let session = Session::open(&connect).await?;
            let (path, data) = service_member(number, &mut random);
            session.create(&path, &data, Mode::Ephemeral).await?;
            sessions.push(session);
        }

        let sessions: Arc<[Session]> = sessions.into();
        let mut pings = JoinSet::new();
        pings.spawn(ping_in_turn(sessions.clone()));

        Ok(Self {
            _pings: pings,
            sessions,
            pid: zookeeper.pid().ok_or("ZooKeeper has exited")?,
            zookeeper,
        })
    }

    pub fn connect(&self) -> String {
        self.zookeeper.connect()
    }

    /// Returns ZooKeeper's `dataDir`.
    pub fn data_dir(&self) -> PathBuf {
        self.zookeeper.directory().join("data")
    }

    /// Returns the size of all replies, as ZooKeeper itself counts it. That counter omits watch
    /// events and the answers to four-letter words.
    pub(super) async fn reply_bytes(&self) -> Result<u64, Box<dyn Error>> {
        number_after(
            &self.zookeeper.four_letter_word("mntr").await?,
            "zk_response_bytes",
        )
    }

    /// Returns the number of bytes that the server process has written, minus its transaction log.
    /// Java's internal wake-ups add about 20 bytes for each request.
    pub fn sent_bytes(&self) -> Result<u64, Box<dyn Error>> {
        let read = |file: &str| fs::read_to_string(format!("/proc/{}/{file}", self.pid));

        for descriptor in fs::read_dir(format!("/proc/{}/fd", self.pid))? {
            let descriptor = descriptor?;
            let file = fs::read_link(descriptor.path()).unwrap_or_default();
            if file.to_string_lossy().contains("version-2/log.") {
                let info = read(&format!("fdinfo/{}", descriptor.file_name().display()))?;
                let logged = number_after(&info, "pos:")?;
                return Ok(number_after(&read("io")?, "wchar:")? - logged);
            }
        }
        Err("ZooKeeper has no open transaction log".into())
    }
}

/// The path and the data of a client's registration.
pub(super) fn service_member(number: usize, random: &mut Random) -> (String, String) {
    let path = format!("/services/{}/{}", number % DIRECTORIES, uuid(random));
    let address = format!("10.0.{}.{}", number / 250 % 250, number % 250);
    (path, format!(r#"{{"address": "{address}", "port": 8080}}"#))
}

/// Returns a random version 4 UUID, as Java generates them.
pub(super) fn uuid(random: &mut Random) -> String {
    let variant = random.pick(8..12);
    let [first, second, third, fourth, fifth] = [8, 4, 3, 3, 12].map(|digits| hex(digits, random));
    format!("{first}-{second}-4{third}-{variant:x}{fourth}-{fifth}")
}

pub(super) fn hex(digits: usize, random: &mut Random) -> String {
    let mut text = String::new();
    while text.len() < digits {
        text += &hex::encode(random.pick(0..usize::MAX).to_be_bytes());
    }
    text.truncate(digits);
    text
}

async fn fill(connect: &str, znodes: usize, random: &mut Random) -> Result<(), Box<dyn Error>> {
    let client = seeded_zookeeper::client(connect).await;
    client.mkdir("/locks", &PERSISTENT).await?;
    for top in ["tables", "status", "services"] {
        for number in 0..DIRECTORIES {
            let path = format!("/{top}/{number}");
            client.mkdir(&path, &PERSISTENT).await?;
        }
    }

    for part in 0..znodes / ZNODES_PER_DIRECTORY {
        let directory = format!("/tables/{}/parts_{part}", part % DIRECTORIES);
        // The directory counts as the first znode of its part, so it has one child less than
        // `ZNODES_PER_DIRECTORY`.
        let first = part * ZNODES_PER_DIRECTORY;
        let children = (first + 1..first + ZNODES_PER_DIRECTORY)
            .map(|number| format!("{directory}/all_{number}_0"));

        let mut writer = client.new_multi_writer();
        for path in std::iter::once(directory.clone()).chain(children) {
            writer.add_create(&path, hex(DATA_BYTES, random).as_bytes(), &PERSISTENT)?;
        }
        writer.commit().await?;
    }
    Ok(())
}

/// Pings the sessions in turn to keep them alive. Errors are ignored: a broken session also fails
/// its share of the load, which ends the measurement.
async fn ping_in_turn(sessions: Arc<[Session]>) {
    let mut ticks = tokio::time::interval(PING_INTERVAL / sessions.len() as u32);
    for session in sessions.iter().cycle() {
        ticks.tick().await;
        session.ping().await.ok();
    }
}

fn number_after(text: &str, key: &str) -> Result<u64, Box<dyn Error>> {
    let value = text.lines().find_map(|line| line.strip_prefix(key));
    let value = value.ok_or_else(|| format!("there is no `{key}` in: {text}"))?;
    Ok(value.trim().parse()?)
}
