//! Sends and parses the four-letter word `srvr`, which every server answers regardless of its
//! whitelist.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;
use zooscope_protocol::Zxid;

use super::{DialError, Endpoint};

const COUNT_TIMEOUT: Duration = Duration::from_secs(1);
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(3);
const MAX_ANSWER_BYTES: u64 = 64 * 1024;

/// The software that a server runs. The default value stands for a server that did not answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerSoftware {
    pub(crate) kind: ServerKind,
    /// The server's version, such as `3.8.0`.
    pub(crate) version: Option<String>,
    pub(crate) is_standalone: bool,
}

impl ServerSoftware {
    /// Returns whether the server is older than 3.5. On such a server, `/zookeeper/config` is an
    /// ordinary znode that any client can create.
    pub(crate) fn predates_config_znode(&self) -> bool {
        let version = self.version.as_deref().unwrap_or_default();
        self.kind == ServerKind::Old && !version.starts_with("3.5.")
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum ServerKind {
    /// ZooKeeper 3.6 or newer.
    #[default]
    Current,
    /// ZooKeeper 3.4 or 3.5. It closes the connection after a multi-read or a recursive watch.
    Old,
    /// ClickHouse Keeper. Its multi-read encodes errors differently (ClickHouse#58747), and its
    /// recursive events carry the path of the watch instead of the znode's (ClickHouse#115475).
    Keeper,
}

/// The lines of an answer to `srvr`, such as `Mode: leader`. There are none if the server has
/// refused the command.
#[derive(Debug, Default)]
pub(crate) struct SrvrAnswer {
    values_by_label: BTreeMap<String, String>,
}

impl SrvrAnswer {
    pub(crate) fn parse(text: &str) -> Self {
        let mut answer = Self::default();
        text.lines().for_each(|line| answer.push_line(line));
        answer
    }

    pub(crate) fn push_line(&mut self, line: &str) {
        if let Some((label, value)) = line.split_once(": ") {
            self.values_by_label
                .insert(label.to_owned(), value.trim().to_owned());
        }
    }

    pub(crate) fn value(&self, label: &str) -> Option<&str> {
        self.values_by_label.get(label).map(String::as_str)
    }

    /// Returns the server's mode, such as `leader`, `standalone` or `read-only`.
    pub(crate) fn mode(&self) -> Option<&str> {
        self.value("Mode")
    }

    pub(crate) fn is_standalone(&self) -> bool {
        self.mode() == Some("standalone")
    }

    /// Returns the server's last zxid. Older versions of ClickHouse Keeper print it in decimal
    /// instead of hexadecimal.
    pub(crate) fn zxid(&self) -> Option<Zxid> {
        let text = self.value("Zxid")?;
        let zxid = match text.strip_prefix("0x") {
            Some(hex) => i64::from_str_radix(hex, 16),
            None => text.parse(),
        };
        zxid.ok().map(Zxid)
    }

    fn software(&self) -> Option<ServerSoftware> {
        let (kind, version) = match self.value("ClickHouse Keeper version") {
            Some(version) => (ServerKind::Keeper, short_version(version)),
            None => {
                let version = short_version(self.value("Zookeeper version")?);
                (zookeeper_kind(version)?, version)
            }
        };

        Some(ServerSoftware {
            kind,
            version: Some(version.to_owned()),
            is_standalone: self.is_standalone(),
        })
    }

    fn requests(&self) -> Option<i64> {
        let received: i64 = self.value("Received")?.parse().ok()?;
        Some(received.wrapping_add(self.zxid()?.0))
    }
}

fn zookeeper_kind(version: &str) -> Option<ServerKind> {
    let mut numbers = version.split('.');
    let major: u32 = numbers.next()?.parse().ok()?;
    let minor: u32 = numbers.next()?.parse().ok()?;

    let is_old = (major, minor) < (3, 6);
    Some(if is_old {
        ServerKind::Old
    } else {
        ServerKind::Current
    })
}

pub(super) async fn identify(server: &Endpoint) -> ServerSoftware {
    let text = ask(server, "srvr").await.unwrap_or_default();
    SrvrAnswer::parse(&text).software().unwrap_or_default()
}

/// Returns the number of requests that this server has received, plus the ensemble's number of
/// transactions. The transactions are added because `srvr` does not count writes that arrive
/// through other servers.
pub(super) async fn count_requests(server: &Endpoint) -> Option<i64> {
    let text = query(server, "srvr", COUNT_TIMEOUT).await?;
    SrvrAnswer::parse(&text).requests()
}

pub(super) async fn count_znodes(server: &Endpoint) -> Option<(Zxid, i64)> {
    let answer = SrvrAnswer::parse(&query(server, "srvr", COUNT_TIMEOUT).await?);
    Some((answer.zxid()?, answer.value("Node count")?.parse().ok()?))
}

pub(super) async fn ask(server: &Endpoint, word: &str) -> Option<String> {
    query(server, word, IDENTIFY_TIMEOUT).await
}

async fn query(server: &Endpoint, word: &str, limit: Duration) -> Option<String> {
    timeout(limit, read_answer(server, word)).await.ok()?.ok()
}

pub(super) async fn read_answer(server: &Endpoint, word: &str) -> Result<String, DialError> {
    let mut stream = server.send_word(word, MAX_ANSWER_BYTES).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    Ok(answer)
}

/// Extracts the version number from a full version text, such as `3.9.5` from
/// `3.9.5-293c895a, built on …`.
pub(crate) fn short_version(text: &str) -> &str {
    let mut parts = text.trim_start_matches('v').split(['-', ',', ' ']);
    parts.next().unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recorded_answers_are_read() {
        for (name, version, requests) in [
            ("zk-3.4.14/4lw-srvr.txt", "3.4.14", 28 + 0x9),
            ("zk-3.8.0/4lw-srvr.txt", "3.8.0", 7_436 + 0xa1f),
            ("zk-3.9.3/4lw-srvr.txt", "3.9.3", 228 + 0x43),
            (
                "zk-3.8.0-ensemble/server1-follower-4lw-srvr.txt",
                "3.8.0",
                14 + 0x1_0000_0008,
            ),
            (
                "zk-3.8.0-ensemble/server3-leader-4lw-srvr.txt",
                "3.8.0",
                11 + 0x1_0000_0008,
            ),
        ] {
            let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/server-answers");
            let answer = std::fs::read_to_string(format!("{folder}/{name}")).expect(name);
            let kind = if version == "3.4.14" {
                ServerKind::Old
            } else {
                ServerKind::Current
            };
            assert_eq!(
                SrvrAnswer::parse(&answer).software(),
                Some(ServerSoftware {
                    kind,
                    version: Some(version.to_owned()),
                    is_standalone: !name.contains("ensemble"),
                })
            );
            assert_eq!(
                SrvrAnswer::parse(&answer).requests(),
                Some(requests),
                "{name}"
            );
        }

        let refusal = "srvr is not executed because it is not in the whitelist.";
        assert_eq!(
            (
                SrvrAnswer::parse(refusal).software(),
                SrvrAnswer::parse(refusal).requests()
            ),
            (None, None)
        );
    }

    #[test]
    fn kind_follows_from_program_and_version() {
        for (line, kind, version) in [
            (
                "Zookeeper version: 3.5.9-83df9301, built on 01/06/2021 19:49 GMT",
                ServerKind::Old,
                "3.5.9",
            ),
            (
                "Zookeeper version: 3.10.0-SNAPSHOT",
                ServerKind::Current,
                "3.10.0",
            ),
            (
                "ClickHouse Keeper version: v24.8.4.13-stable-53195bc1",
                ServerKind::Keeper,
                "24.8.4.13",
            ),
        ] {
            assert_eq!(
                SrvrAnswer::parse(line).software(),
                Some(ServerSoftware {
                    kind,
                    version: Some(version.to_owned()),
                    is_standalone: false,
                })
            );
        }
    }
}
