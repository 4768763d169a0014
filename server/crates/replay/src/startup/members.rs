//! Compares the lists of servers that the snapshots of several members have in `/zookeeper/config`.
//! Each member writes that znode from its own `zoo.cfg`, without a transaction, so no log or digest
//! shows a difference.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use zooscope_protocol::ZnodePath;
use zooscope_protocol::cluster::startup::{StartCause, StartFix};
use zooscope_protocol::fact::Excerpt;

use super::obstacle::{Obstacle, verbatim};

pub(super) const CONFIG_PATH: &str = "/zookeeper/config";

/// The list of servers in one snapshot. Their addresses are left out, because members can
/// legitimately write them differently, for example as `0.0.0.0`.
pub(super) struct MemberList {
    snapshot: PathBuf,
    /// The version of the configuration, which `reconfig` increases. A member with an older version
    /// learns the new list from the leader.
    version: String,
    is_observer_by_id: BTreeMap<u64, bool>,
}

impl MemberList {
    /// Parses the data of `/zookeeper/config`. Returns `None` if it lists no server, as on a
    /// standalone server.
    pub(super) fn parse(snapshot: &Path, data: &[u8]) -> Option<Self> {
        let text = String::from_utf8_lossy(data);
        let settings = || text.lines().filter_map(|line| line.split_once('='));

        let server = |(key, value): (&str, &str)| {
            let id = key.strip_prefix("server.")?.parse().ok()?;
            let addresses = value.split(';').next()?;
            Some((id, addresses.ends_with(":observer")))
        };
        let is_observer_by_id: BTreeMap<_, _> = settings().filter_map(server).collect();
        let version = settings().find(|(key, _)| *key == "version");

        (!is_observer_by_id.is_empty()).then(|| Self {
            snapshot: snapshot.to_owned(),
            version: version.unwrap_or_default().1.to_owned(),
            is_observer_by_id,
        })
    }

    /// Returns an obstacle unless most lists with the same version agree with this one. `all` must
    /// include this list.
    pub(super) fn conflict(&self, all: &[&Self]) -> Option<Obstacle> {
        let comparable = all.iter().filter(|other| other.version == self.version);
        let (same, different): (Vec<&Self>, Vec<&Self>) = comparable
            .copied()
            .partition(|other| other.is_observer_by_id == self.is_observer_by_id);
        let other = different
            .first()
            .filter(|_| different.len() >= same.len())?;

        let cause = StartCause::ServersDiffer {
            servers: self.excerpt()?,
            other_snapshot: verbatim(&other.snapshot),
            other_servers: other.excerpt()?,
        };
        Some(Obstacle::new(&self.snapshot, cause, StartFix::AlignServers))
    }

    /// Formats the list for a message, such as `1, 2, 3 (observer)`.
    fn excerpt(&self) -> Option<Excerpt> {
        let label = |(id, is_observer): (&u64, &bool)| match is_observer {
            true => format!("{id} (observer)"),
            false => id.to_string(),
        };
        let labels: Vec<String> = self.is_observer_by_id.iter().map(label).collect();

        let path = ZnodePath::parse(CONFIG_PATH).ok()?;
        Some(Excerpt::new(&path, labels.join(", ")))
    }
}
