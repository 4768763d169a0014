//! The four-letter word `srvr`, which every server answers by default, but not over TLS.

use std::time::Duration;

use tokio::io::AsyncReadExt as _;
use tokio::time::timeout;

use super::{ConnectString, Server};

const TIMEOUT: Duration = Duration::from_secs(1);
const MAX_ANSWER_BYTES: u64 = 64 * 1024;

/// The version of the first server that answers, such as `3.8.0`.
pub async fn server_version(connect: &ConnectString) -> Option<String> {
    for server in connect.servers() {
        if let Some(version) = query(server).await.as_deref().and_then(parse_version) {
            return Some(version);
        }
    }
    None
}

/// The number of requests that this server has received, plus the number of transactions of the ensemble: `srvr` does not count
/// the writes that other servers forward.
pub(super) async fn count_requests(server: &Server) -> Option<i64> {
    parse_requests(&query(server).await?)
}

async fn query(server: &Server) -> Option<String> {
    if server.tls {
        return None;
    }
    let mut answer = String::new();
    let read = async { server.send_word("srvr", MAX_ANSWER_BYTES).await?.read_to_string(&mut answer).await };
    timeout(TIMEOUT, read).await.ok()?.ok()?;
    Some(answer)
}

fn parse_version(answer: &str) -> Option<String> {
    let rest = answer.lines().find_map(|line| line.strip_prefix("Zookeeper version: "))?;
    let version = rest.split(['-', ',', ' ']).next()?;
    version.starts_with(|c: char| c.is_ascii_digit()).then(|| version.to_owned())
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
            ("zk-3.8.0-ensemble/server1-follower-4lw-srvr.txt", "3.8.0", 14 + 0x1_0000_0008),
            ("zk-3.8.0-ensemble/server3-leader-4lw-srvr.txt", "3.8.0", 11 + 0x1_0000_0008),
        ] {
            let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/server-answers");
            let answer = std::fs::read_to_string(format!("{folder}/{name}")).expect(name);
            assert_eq!(parse_version(&answer).as_deref(), Some(version), "{name}");
            assert_eq!(parse_requests(&answer), Some(requests), "{name}");
        }
        let refusal = "srvr is not executed because it is not in the whitelist.";
        assert_eq!((parse_version(refusal), parse_requests(refusal)), (None, None));
    }
}
