//! Recorded answers of real servers.

use std::path::{Path, PathBuf};

use zooscope_model::{Record, Tree};
use zooscope_protocol::tree::session::SourceProblem;
use zooscope_protocol::{SessionId, SessionSource, SourceKind, ZnodePath};

use super::members::Origin;
use super::responses::{ClientConnection, OwnerFilter, SessionDump, Watchers};
use super::server::ServerAnswer;

/// The prefix of the recorded files, and the connections that they list.
pub(super) const CONNECTIONS: [(&str, &[&str]); 6] = [
    (
        "zk-3.8.0/",
        &[
            "0x010000097ebb0146 127.0.0.1:45664 20000 GETC",
            "0x010000097ebb0147 127.0.0.1:45678 10000 GETC",
            "0x010000097ebb0148 127.0.0.1:45694 10000 GETD",
            "0x010000097ebb0149 127.0.0.1:45710 10000 GETC",
        ],
    ),
    (
        "zk-3.9.3/",
        &[
            "0x01000008cb940004 127.0.0.1:49736 20000 GETC",
            "0x01000008cb940005 127.0.0.1:49758 10000 GETC",
            "0x01000008cb940006 127.0.0.1:49768 10000 GETD",
            "0x01000008cb940007 127.0.0.1:55780 10000 GETC",
        ],
    ),
    (
        "zk-3.8.0/ipv6-",
        &["0x0100003d69640000 [::1]:48548 5000 GETC"],
    ),
    (
        "zk-3.8.0-ensemble/server1-follower-",
        &["0x01000025fb8e0000 127.0.0.1:50306 10000 GETC"],
    ),
    (
        "zk-3.8.0-ensemble/server2-follower-",
        &["0x02000025fb8e0000 127.0.0.1:40152 10000 GETD"],
    ),
    (
        "zk-3.8.0-ensemble/server3-leader-",
        &["0x03000025fba20000 127.0.0.1:41918 10000 GETD"],
    ),
];

/// The prefix of the recorded files, and the watches below `/locks` that they list.
pub(super) const WATCHES: [(&str, &[&str]); 5] = [
    (
        "zk-3.8.0/",
        &[
            "/locks/orders/14e60bd9bd0c47a4aa4d7a90986005c2__lock__0000000001 0x010000097ebb0149",
            "/locks/orders/809e55c329cc4a628993667c2aab81bc__lock__0000000000 0x010000097ebb0148",
        ],
    ),
    (
        "zk-3.9.3/",
        &[
            "/locks/orders/5a5182c1efe44e31ace89f62ddd0b4da__lock__0000000001 0x01000008cb940007",
            "/locks/orders/af4cad91be434f3cb744acd14b81ce1f__lock__0000000000 0x01000008cb940006",
        ],
    ),
    ("zk-3.8.0-ensemble/server1-follower-", &[]),
    (
        "zk-3.8.0-ensemble/server2-follower-",
        &["/locks/ens/9c46c1f6204246b49f0ea0d5a2ddf5b4__lock__0000000000 0x02000025fb8e0000"],
    ),
    (
        "zk-3.8.0-ensemble/server3-leader-",
        &["/locks/ens/3f38d33de9fb4ab589358fb7fe722376__lock__0000000001 0x03000025fba20000"],
    ),
];

/// The filter of a console with the chroot `/locks` that may not read one contender of
/// `/locks/orders`, and that contender's path.
pub(super) fn unreadable_order(name: &str) -> (OwnerFilter, ZnodePath) {
    let lock = ZnodePath::parse("/orders").unwrap();
    let path = lock.child(name).unwrap();
    let mut tree = Tree::default();
    tree.put(&lock, Record::default());
    tree.put(
        &path,
        Record {
            readable: false,
            ..Record::default()
        },
    );

    (
        OwnerFilter {
            chroot: ZnodePath::parse("/locks").unwrap(),
            tree,
        },
        path,
    )
}

/// Builds a server's answer from pairs of session id and client address, and pairs of session id
/// and expiry time.
pub(super) fn answer(
    server: &str,
    connections: &[(i64, &str)],
    expiries: &[(i64, i64)],
) -> ServerAnswer {
    let connection = |(session, client): &(i64, &str)| ClientConnection {
        session: SessionId(*session),
        client: (*client).to_owned(),
        timeout_ms: Some(8_000),
        last_operation: Some("PING".to_owned()),
    };

    let expiries = expiries
        .iter()
        .map(|(session, at)| (SessionId(*session), *at))
        .collect();

    ServerAnswer {
        source: SessionSource {
            server: server.to_owned(),
            by: SourceKind::AdminServer,
            problems: Vec::new(),
        },
        connections: Some(connections.iter().map(connection).collect()),
        dump: Some(SessionDump {
            expiries,
            ..SessionDump::default()
        }),
        ..ServerAnswer::missing(
            String::new(),
            Origin::Unmatched,
            SourceProblem::NotAnsweredYet,
        )
    }
}

fn folder() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/server-answers")
}

pub(super) fn read(name: &str) -> String {
    std::fs::read_to_string(folder().join(name)).unwrap_or_else(|error| panic!("{name}: {error}"))
}

/// Returns the name and the content of every recorded answer.
pub(super) fn read_all() -> Vec<(String, String)> {
    let mut all = Vec::new();
    for server in std::fs::read_dir(folder()).unwrap().flatten() {
        for file in std::fs::read_dir(server.path()).unwrap().flatten() {
            let name = format!(
                "{}/{}",
                server.file_name().display(),
                file.file_name().display()
            );
            all.push((name.clone(), read(&name)));
        }
    }
    assert!(all.len() > 90, "{}", all.len());

    all
}

/// One line for each connection, in the order of the sessions.
pub(super) fn format_connections(connections: Vec<ClientConnection>) -> Vec<String> {
    let line = |connection: ClientConnection| {
        let timeout = connection.timeout_ms.unwrap_or_default();
        let operation = connection.last_operation.unwrap_or_default();
        format!(
            "{} {} {timeout} {operation}",
            connection.session, connection.client
        )
    };

    let mut lines: Vec<_> = connections.into_iter().map(line).collect();
    lines.sort();
    lines
}

/// One line for each watched path.
pub(super) fn format_watchers(watchers: &Watchers) -> Vec<String> {
    let lines = watchers.iter().map(|(path, sessions)| {
        let sessions: Vec<_> = sessions.iter().map(ToString::to_string).collect();
        format!("{path} {}", sessions.join(" "))
    });
    lines.collect()
}
