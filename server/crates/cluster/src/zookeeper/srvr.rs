//! The four-letter word `srvr`, which every server answers, whatever its whitelist says.

use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::Server;

const COUNT_TIMEOUT: Duration = Duration::from_secs(1);
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(3);
pub(super) const MAX_ANSWER_BYTES: u64 = 64 * 1024;

/// The program that a server runs. The default stands for a server that did not answer.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ServerSoftware {
    pub(crate) kind: ServerKind,
    /// Such as `3.8.0`.
    pub(crate) version: Option<String>,
    pub(crate) is_standalone: bool,
}

impl ServerSoftware {
    /// Before 3.5, `/zookeeper/config` is a znode like any other, which every client can create.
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
    /// ClickHouse Keeper. Its multi-read encodes errors differently (ClickHouse#58747), and its recursive events carry the path of the
    /// watch instead of the znode's (ClickHouse#115475).
    Keeper,
}

pub(super) async fn identify(server: &Server) -> ServerSoftware {
    ask(server, "srvr")
        .await
        .as_deref()
        .and_then(parse_software)
        .unwrap_or_default()
}

/// The number of requests that this server has received, plus the number of transactions of the ensemble: `srvr` does not count
/// the writes that other servers forward.
pub(super) async fn count_requests(server: &Server) -> Option<i64> {
    parse_requests(&query(server, "srvr", COUNT_TIMEOUT).await?)
}

pub(super) async fn ask(server: &Server, word: &str) -> Option<String> {
    query(server, word, IDENTIFY_TIMEOUT).await
}

async fn query(server: &Server, word: &str, limit: Duration) -> Option<String> {
    if server.tls {
        return None;
    }

    let mut answer = String::new();
    let read = async {
        server
            .send_word(word, MAX_ANSWER_BYTES)
            .await?
            .read_to_string(&mut answer)
            .await
    };
    timeout(limit, read).await.ok()?.ok()?;
    Some(answer)
}

/// `3.9.5` for `3.9.5-293c895a, built on …`.
pub(crate) fn short_version(text: &str) -> &str {
    let mut parts = text.trim_start_matches('v').split(['-', ',', ' ']);
    parts.next().unwrap_or_default()
}

fn parse_software(answer: &str) -> Option<ServerSoftware> {
    let (program, rest) = answer
        .lines()
        .find_map(|line| line.split_once(" version: "))?;
    let version = short_version(rest);
    let mut numbers = version.split('.').map(|number| number.parse::<u32>().ok());

    let kind = match program {
        "ClickHouse Keeper" => ServerKind::Keeper,
        "Zookeeper" if (numbers.next()??, numbers.next()??) < (3, 6) => ServerKind::Old,
        "Zookeeper" => ServerKind::Current,
        _ => return None,
    };

    Some(ServerSoftware {
        kind,
        version: Some(version.to_owned()),
        is_standalone: answer.lines().any(|line| line == "Mode: standalone"),
    })
}

fn parse_requests(answer: &str) -> Option<i64> {
    let field = |name| answer.lines().find_map(|line| line.strip_prefix(name));
    let received: i64 = field("Received: ")?.parse().ok()?;
    let zxid = i64::from_str_radix(field("Zxid: 0x")?, 16).ok()?;
    Some(received.wrapping_add(zxid))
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
                parse_software(&answer),
                Some(ServerSoftware {
                    kind,
                    version: Some(version.to_owned()),
                    is_standalone: !name.contains("ensemble"),
                })
            );
            assert_eq!(parse_requests(&answer), Some(requests), "{name}");
        }

        let refusal = "srvr is not executed because it is not in the whitelist.";
        assert_eq!(
            (parse_software(refusal), parse_requests(refusal)),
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
                parse_software(line),
                Some(ServerSoftware {
                    kind,
                    version: Some(version.to_owned()),
                    is_standalone: false,
                })
            );
        }
    }
}
