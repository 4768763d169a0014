//! Recordings of real ZooKeeper trees.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;

use base64::Engine as _;
use serde_json::Value;
use zooscope_model::{Coverage, Record, Revision, Tree};
use zooscope_protocol::{Stat, Timestamp, ZnodePath, Zxid};

use crate::support::{self, at, live_revision};

/// A recorded tree with the reports of its clients.
#[derive(Debug)]
pub(crate) struct Fixture {
    /// The tree as the first live revision.
    pub(crate) revision: Revision,
    /// The reports of the clients.
    pub(crate) expected: Value,
    watches: Value,
}

impl Fixture {
    /// The names of all recordings.
    pub(crate) fn files() -> Vec<String> {
        let files = folders()
            .into_iter()
            .flat_map(|folder| std::fs::read_dir(folder).unwrap());
        files
            .map(|file| {
                file.unwrap()
                    .path()
                    .file_stem()
                    .unwrap()
                    .to_str()
                    .unwrap()
                    .to_owned()
            })
            .collect()
    }

    pub(crate) fn load(name: &str) -> Self {
        // This output is shown only if the test fails.
        println!("fixture {name}");
        let read =
            |folder: &PathBuf| std::fs::read_to_string(folder.join(format!("{name}.json"))).ok();
        let text = folders().iter().find_map(read).unwrap();
        let recording: Value = serde_json::from_str(&text).unwrap();
        let mut tree = Tree::default();
        for node in recording["nodes"].as_array().unwrap() {
            tree.put_with_ancestors(&at(node["path"].as_str().unwrap()), record(node));
        }

        let revision = live_revision(tree, Timestamp(recording["captured_ms"].as_i64().unwrap()));
        Self {
            revision,
            expected: recording["expect"].clone(),
            watches: recording["data_watches"].clone(),
        }
    }

    /// Applies a report with the watches that were recorded at a lock.
    pub(crate) fn with_watches(self, lock: &str) -> Self {
        let mut report = support::watches(&self.revision, lock, 1, &[]);
        let recorded = self.watches.as_array().unwrap().iter().map(|watch| {
            let sessions = serde_json::from_value(watch["sessions"].clone()).unwrap();
            (at(watch["path"].as_str().unwrap()), sessions)
        });
        report.watches.get_mut(&at(lock)).unwrap().by_path = recorded.collect();

        Self {
            revision: support::with_report(&self.revision, report),
            ..self
        }
    }

    /// Checks that exactly these paths are expected, in any order.
    #[track_caller]
    pub(crate) fn assert_paths(&self, key: &str, found: &[&ZnodePath]) {
        let expected: BTreeSet<&str> = self.texts(key).into_iter().collect();
        let found: BTreeSet<&str> = found.iter().map(|path| path.as_str()).collect();
        assert_eq!(found, expected, "{key}");
    }

    pub(crate) fn texts(&self, key: &str) -> Vec<&str> {
        self.expected[key]
            .as_array()
            .unwrap()
            .iter()
            .map(|text| text.as_str().unwrap())
            .collect()
    }
}

pub(crate) fn fixture(name: &str) -> Revision {
    Fixture::load(name).revision
}

fn folders() -> [PathBuf; 2] {
    ["trees", "not-locks"].map(|name| {
        PathBuf::from(env!("CARGO_MANIFEST_DIR"))
            .join("tests/fixtures")
            .join(name)
    })
}

pub(crate) fn record(node: &Value) -> Record {
    if node["unreadable"] == true {
        return Record {
            readable: false,
            ..support::record(1, 0, b"")
        };
    }

    let data = match (&node["data_utf8"], &node["data_base64"]) {
        (Value::String(text), _) => text.clone().into_bytes(),
        (_, Value::String(text)) => base64::engine::general_purpose::STANDARD
            .decode(text)
            .unwrap(),
        _ => Vec::new(),
    };

    let hex = |key: &str| {
        let text = node[key].as_str().unwrap().trim_start_matches("0x");
        u64::from_str_radix(text, 16).unwrap().cast_signed()
    };

    let number = |key: &str| i32::try_from(node[key].as_i64().unwrap()).unwrap();
    let time = |key: &str| Timestamp(node[key].as_i64().unwrap());
    let stat = Stat {
        czxid: Zxid(hex("czxid")),
        mzxid: Zxid(hex("mzxid")),
        ctime: time("ctime"),
        mtime: time("mtime"),
        version: number("version"),
        cversion: number("cversion"),
        aversion: number("aversion"),
        ephemeral_owner: hex("ephemeralOwner"),
        data_length: number("dataLength"),
        num_children: number("numChildren"),
        pzxid: Zxid(hex("pzxid")),
    };

    Record {
        stat,
        data: Arc::from(data),
        is_null: false,
        readable: true,
        coverage: Coverage::Full,
    }
}
