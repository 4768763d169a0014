//! Reads the recordings that `runs/lab.py` writes, and replays them through the model.
//!
//! A recording has one JSON object per line: a header, then the changes of each second, and each
//! trial when it has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use base64::Engine as _;
use serde::Deserialize;
use serde_json::Value;
use zooscope_model::{
    Input, LockWatches, Record, Revision, SessionReport, SeverityLevels, Thresholds, Tree, views,
};
use zooscope_protocol::tree::lock::LockSort;
use zooscope_protocol::{
    ClientInfo, ClusterInfo, ClusterStatus, SessionId, Stat, Timestamp, ZnodePath, Zxid,
};

#[derive(Debug)]
pub(crate) struct Recording {
    /// The name of the script that produced the recording.
    pub(crate) name: String,
    pub(crate) header: Header,
    pub(crate) trials: Vec<Trial>,
    frames: Vec<Frame>,
}

#[derive(Debug, Deserialize)]
pub(crate) struct Header {
    pub(crate) software: String,
    pub(crate) version: String,
    thresholds: ShortThresholds,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct ShortThresholds {
    held_s: [u64; 3],
    waiting_s: [u64; 3],
    outage_s: [u64; 2],
    queue_s: u64,
    abandoned_s: u64,
}

/// One trial of a run: its period, in milliseconds since 1970, and the state that the application
/// itself reported at the end of it.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Trial {
    #[serde(rename = "trial")]
    pub(crate) name: String,
    pub(crate) from: i64,
    pub(crate) to: i64,
    /// The code of the problem that the trial's fault must open. `None` if the application is
    /// healthy.
    pub(crate) problem: Option<String>,
    /// A text that the problem must mention.
    pub(crate) names: Option<String>,
    pub(crate) leader: Option<String>,
    #[serde(default)]
    pub(crate) members: Vec<String>,
    /// The paths of the locks that are held at the end of the trial.
    #[serde(default)]
    pub(crate) held: Vec<ZnodePath>,
}

/// The changes of one second: the znodes that were written and removed, and the new answers of the
/// servers, if there are any.
#[derive(Debug, Deserialize)]
struct Frame {
    at: i64,
    #[serde(default)]
    put: Vec<Value>,
    #[serde(default)]
    removed: Vec<ZnodePath>,
    servers: Option<ServerAnswers>,
}

#[derive(Debug, Clone, Default, Deserialize)]
struct ServerAnswers {
    clients: BTreeMap<SessionId, String>,
    watches: BTreeMap<ZnodePath, BTreeSet<SessionId>>,
}

impl Recording {
    pub(crate) fn folder() -> PathBuf {
        Path::new(env!("CARGO_MANIFEST_DIR")).join("applications/recordings")
    }

    /// Reads all recordings, sorted by name.
    pub(crate) fn all() -> Vec<Self> {
        let files = fs::read_dir(Self::folder())
            .unwrap()
            .map(|entry| entry.unwrap().path());
        let files: BTreeSet<PathBuf> = files.collect();
        files.iter().map(|file| Self::read(file)).collect()
    }

    pub(crate) fn named(name: &str) -> Self {
        Self::read(&Self::folder().join(format!("{name}.jsonl")))
    }

    pub(crate) fn read(file: &Path) -> Self {
        let text = fs::read_to_string(file).unwrap();
        let (header, rest) = text.split_once('\n').unwrap();
        let (trials, frames): (Vec<&str>, Vec<&str>) = rest
            .lines()
            .partition(|line| line.starts_with(r#"{"trial""#));

        Self {
            name: file.file_stem().unwrap().to_str().unwrap().to_owned(),
            header: serde_json::from_str(header).unwrap(),
            trials: trials
                .into_iter()
                .map(|line| serde_json::from_str(line).unwrap())
                .collect(),
            frames: frames
                .into_iter()
                .map(|line| serde_json::from_str(line).unwrap())
                .collect(),
        }
    }

    pub(crate) fn trial(&self, name: &str) -> &Trial {
        let found = self.trials.iter().find(|trial| trial.name == name);
        found.unwrap_or_else(|| panic!("{} has no trial `{name}`", self.name))
    }

    pub(crate) fn tree_after(&self, trial: &Trial) -> Tree {
        let mut tree = Tree::default();
        for frame in self.frames.iter().take_while(|frame| frame.at <= trial.to) {
            frame.apply(&mut tree);
        }
        tree
    }

    pub(crate) fn thresholds(&self) -> Thresholds {
        self.header.thresholds.parse()
    }

    /// Replays the recording. Calls `visit` with the revision of each second, and with the revision
    /// at the end of each trial.
    pub(crate) fn replay(&self, visit: impl FnMut(&Revision)) {
        let end = self.trials.iter().map(|trial| trial.to).max().unwrap();
        self.replay_period(self.frames[0].at..=end, visit);
    }

    /// Like [`Self::replay`], with a console that runs only in this period.
    pub(crate) fn replay_period(
        &self,
        period: RangeInclusive<i64>,
        mut visit: impl FnMut(&Revision),
    ) {
        let start = *period.start();
        let ends = self.trials.iter().map(|trial| trial.to);
        let ends = ends.filter(|end| period.contains(end));
        let times: BTreeSet<i64> = period.clone().step_by(1_000).chain(ends).collect();

        let mut frames = self.frames.iter().peekable();
        let mut servers = ServerAnswers::default();
        // The frames before the period form the tree that the console finds in its first scan.
        let mut scanned = Tree::default();
        while let Some(frame) = frames.next_if(|frame| frame.at < start) {
            frame.apply(&mut scanned);
            servers = frame.servers.clone().unwrap_or(servers);
        }

        let mut revision = live_revision(scanned, Timestamp(start), self.thresholds());
        for time in times {
            while let Some(frame) = frames.next_if(|frame| frame.at <= time) {
                let mut tree = revision.tree.clone();
                frame.apply(&mut tree);
                revision = revision.next(tree, revision.info.clone(), Timestamp(frame.at));
                servers = frame.servers.clone().unwrap_or(servers);
            }

            let time = Timestamp(time);
            revision = revision.apply(
                Input::Sessions(Arc::new(servers.report(&revision, time))),
                time,
            );
            revision = revision.tick(time).unwrap_or(revision);
            visit(&revision);
        }
    }
}

/// The revision after the first scan.
pub(crate) fn live_revision(tree: Tree, at: Timestamp, thresholds: Thresholds) -> Revision {
    let info = |status| ClusterInfo {
        status,
        ..ClusterInfo::default()
    };

    let first = Revision::first(info(ClusterStatus::Scanning), at).with_thresholds(thresholds);
    first.next(tree, info(ClusterStatus::Live), at)
}

impl ShortThresholds {
    fn parse(&self) -> Thresholds {
        let levels = |[info, warn, critical]: [u64; 3]| SeverityLevels {
            info,
            warn,
            critical,
        };

        Thresholds {
            held: levels(self.held_s),
            waiting: levels(self.waiting_s),
            outage: self.outage_s,
            queue: self.queue_s,
            abandoned: self.abandoned_s,
            ..Thresholds::default()
        }
    }
}

impl Frame {
    fn apply(&self, tree: &mut Tree) {
        for path in &self.removed {
            tree.remove(path);
        }
        for znode in &self.put {
            let path = ZnodePath::parse(znode["path"].as_str().unwrap()).unwrap();
            tree.put_with_ancestors(&path, record(znode));
        }
    }
}

impl ServerAnswers {
    /// Builds a session report with the watches of all locks. A real console asks for the watches
    /// of a lock only when it has a reason to.
    fn report(&self, revision: &Revision, at: Timestamp) -> SessionReport {
        // The highest possible zxid says that the report is recent enough for every znode of the
        // session.
        let reported = self
            .clients
            .keys()
            .map(|session| (*session, Zxid(i64::MAX)));
        let reported = Arc::new(reported.collect::<BTreeMap<_, _>>());

        let watches_at = |lock: ZnodePath| {
            let mut by_path = self.watches.clone();
            by_path.retain(|path, _| path.is_within(&lock));
            (
                lock,
                LockWatches {
                    at,
                    reported: reported.clone(),
                    by_path,
                },
            )
        };
        let client = |(session, address): (&SessionId, &String)| {
            (
                *session,
                ClientInfo {
                    client: Some(address.clone()),
                    ..ClientInfo::default()
                },
            )
        };

        let locks = views::lock_paths(revision, "", LockSort::Path).into_iter();
        SessionReport {
            at,
            clients: self.clients.iter().map(client).collect(),
            watches: locks
                .chain(revision.lock_candidates())
                .map(watches_at)
                .collect(),
            ..SessionReport::default()
        }
    }
}

fn record(znode: &Value) -> Record {
    if znode["unreadable"] == true {
        let stat = Stat {
            version: Stat::UNKNOWN_VERSION,
            ..Stat::default()
        };
        return Record {
            stat,
            readable: false,
            ..Record::default()
        };
    }

    let data = match (znode["data_utf8"].as_str(), znode["data_base64"].as_str()) {
        (Some(text), _) => text.into(),
        (None, encoded) => base64::engine::general_purpose::STANDARD
            .decode(encoded.unwrap())
            .unwrap(),
    };

    // Zxids are written in hexadecimal like session ids, so the parser of session ids reads both.
    let hex = |key: &str| znode[key].as_str().unwrap().parse::<SessionId>().unwrap().0;
    let number = |key: &str| i32::try_from(znode[key].as_i64().unwrap()).unwrap();
    let time = |key: &str| Timestamp(znode[key].as_i64().unwrap());
    let stat = Stat {
        czxid: Zxid(hex("czxid")),
        mzxid: Zxid(hex("mzxid")),
        pzxid: Zxid(hex("pzxid")),
        ctime: time("ctime"),
        mtime: time("mtime"),
        version: number("version"),
        cversion: number("cversion"),
        aversion: number("aversion"),
        ephemeral_owner: hex("ephemeralOwner"),
        data_length: number("dataLength"),
        num_children: number("numChildren"),
    };
    Record {
        stat,
        data: data.into(),
        ..Record::default()
    }
}
