//! Session details, compared with the clients' own sockets.

use std::time::{Duration, Instant};

use harness::console::CLUSTER;
use harness::ensemble::Ensemble;
use harness::zookeeper::{
    self, EPHEMERAL_SEQUENTIAL, Options, PrivateZooKeeper, create_sequential, options,
};
use harness::{Console, HTTP, Peer, TIMEOUT, encode_query, eventually};
use serde_json::{Value, json};
use zooscope_protocol::FindingCode;
use zooscope_protocol::api::{ClientSessionBody, ClientSessionDetail};
use zooscope_protocol::tree::session::{SessionSource, SourceKind};

use crate::routes::SOURCES_TIMEOUT;

/// The timeout of sessions whose client disconnects.
const SESSION_LIFETIME: Duration = Duration::from_secs(20);
/// The session timeout of the holder. It differs from the console's own timeout, so that a mix-up
/// would show.
const HOLDER_TIMEOUT: Duration = Duration::from_secs(9);

/// Starts a console. `admin` is the URL of the AdminServers, or `off`.
async fn start_console(connect: &str, admin: &str) -> Console {
    let config =
        format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nadmin = '{admin}'\n");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(TIMEOUT).await;
    console
}

pub(crate) fn admin_url(zookeeper: &PrivateZooKeeper) -> String {
    format!(
        "http://{{host}}:{}/commands",
        zookeeper.admin_port().unwrap()
    )
}

/// Waits until the AdminServer answers. Its first reply may take longer than the console waits, and
/// the console would then ignore it for a minute.
pub(crate) async fn wait_for_admin_server(zookeeper: &PrivateZooKeeper) {
    let connect = zookeeper.connect();
    let (host, _) = connect.rsplit_once(':').expect("a host and a port");
    let base = admin_url(zookeeper).replace("{host}", host);
    for command in ["configuration", "connections", "dump", "monitor"] {
        let address = format!("{base}/{command}");
        eventually(
            "the AdminServer answers promptly",
            Duration::from_secs(60),
            async || {
                let start = Instant::now();
                let reply = HTTP
                    .get(&address)
                    .send()
                    .await
                    .map_err(|error| error.to_string())?
                    .status();
                let is_fast = reply.is_success() && start.elapsed() < Duration::from_secs(1);

                if is_fast {
                    Ok(())
                } else {
                    Err(format!("{reply} after {:?}", start.elapsed()))
                }
            },
        )
        .await;
    }
}

async fn get_sessions(console: &Console) -> Vec<ClientSessionBody> {
    console
        .get_json(&format!("/clusters/{CLUSTER}/sessions"))
        .await
}

async fn get_sources(console: &Console) -> Vec<SessionSource> {
    console
        .get_json(&format!("/clusters/{CLUSTER}/sources"))
        .await
}

/// Returns the details of a session, or `None` if the session has ended.
async fn get_session(console: &Console, session: &str) -> Option<ClientSessionDetail> {
    let reply = console
        .get(&format!(
            "/clusters/{CLUSTER}/sessions/at?session={session}"
        ))
        .await;
    (reply.status == 200).then(|| reply.json())
}

/// Returns both ends of a client's connection: the client's address and the server's.
async fn socket_addresses(peer: &Peer, client: &str) -> (String, String) {
    let sockets = peer
        .command(json!({"do": "socket", "client": client}))
        .await;

    let address = |end: &Value| {
        let host = end[0].as_str().unwrap();
        let port = end[1].as_u64().unwrap();
        if host.contains(':') {
            format!("[{host}]:{port}")
        } else {
            format!("{host}:{port}")
        }
    };
    (address(&sockets["own"]), address(&sockets["server"]))
}

async fn create_holder(peer: &Peer, client: &str, path: &str, timeout: Duration) -> String {
    let reply = peer
        .command(json!({"do": "client", "client": client, "timeout": timeout.as_secs_f64()}))
        .await;
    peer.create(client, client, "Lock", path, json!({})).await;
    peer.hold(client).await;
    reply["session"].as_str().unwrap().to_owned()
}

pub(crate) async fn assert_client_matches_socket(
    console: &Console,
    zookeeper: &PrivateZooKeeper,
    kind: SourceKind,
) {
    let peer = Peer::kazoo(&zookeeper.connect()).await;
    let path = format!("/who-{}", zookeeper.port());
    let id = create_holder(&peer, "worker", &path, HOLDER_TIMEOUT).await;
    let (client_address, server) = socket_addresses(&peer, "worker").await;

    // Client address, expiry and znodes come from different sources.
    let detail = eventually(
        "client, expiry and znode are known",
        SOURCES_TIMEOUT,
        async || {
            let detail = get_session(console, &id).await;
            let complete = |detail: &ClientSessionDetail| {
                let ClientSessionBody {
                    client_info: client,
                    expires_in_ms,
                    ephemerals,
                    ..
                } = &detail.session;
                let all_replied = detail
                    .sources
                    .iter()
                    .all(|source| source.problems.is_empty() && source.by == kind);
                client.client.is_some()
                    && expires_in_ms.is_some()
                    && *ephemerals == 1
                    && all_replied
            };

            match detail {
                Some(detail) if complete(&detail) => Ok(detail),
                detail => Err(detail),
            }
        },
    )
    .await;

    let ClientSessionBody {
        client_info: client,
        expires_in_ms,
        ..
    } = &detail.session;
    assert_eq!(client.client.as_deref(), Some(client_address.as_str()));
    assert_eq!(client.server.as_deref(), Some(server.as_str()));
    assert_eq!(
        (client.timeout_ms, client.connected),
        (Some(9_000), Some(true))
    );
    assert!(client.last_operation.is_some(), "{client:?}");

    // The session has at most its timeout of 9 s left, which the server rounds up to a tick of 0.5
    // s.
    let remaining = expires_in_ms.expect("a standalone server reports the expiry");
    assert!(remaining <= 10_000, "{remaining}");
    assert_eq!(detail.sources.len(), 1);
    assert_eq!(detail.sources[0].server, zookeeper.connect());
    assert_eq!(detail.ephemerals.len(), 1, "{detail:?}");

    let listed = get_sessions(console).await;
    assert!(
        listed.iter().any(|listed| listed.session.to_string() == id),
        "{listed:?}"
    );

    let lock = console.lock(&path).await.expect("the lock");
    assert_eq!(
        lock.lock.holders[0].client.as_deref(),
        Some(client_address.as_str())
    );
    assert!(
        lock.detection_reason
            .is_some_and(|detection_reason| detection_reason.to_string().len() > 20)
    );
}

#[tokio::test]
async fn four_letter_words_report_client_address() {
    let zookeeper = zookeeper::start(options()).await;
    assert_four_letter_words_match_socket(&zookeeper).await;
}

#[tokio::test]
async fn netty_server_reports_client_address() {
    let extra =
        vec!["serverCnxnFactory=org.apache.zookeeper.server.NettyServerCnxnFactory".to_owned()];
    assert_sources_match_socket(Options { extra, ..options() }).await;
}

#[tokio::test]
async fn ipv6_server_reports_client_address() {
    assert_sources_match_socket(Options {
        address: std::net::Ipv6Addr::LOCALHOST.into(),
        ..options()
    })
    .await;
}

/// Asserts that the session details match the client's own socket, first with the AdminServer, then
/// with four-letter words.
pub(crate) async fn assert_sources_match_socket(options: Options) {
    let zookeeper = zookeeper::start(Options {
        admin_server: true,
        ..options
    })
    .await;
    wait_for_admin_server(&zookeeper).await;

    let by_admin = start_console(&zookeeper.connect(), &admin_url(&zookeeper)).await;
    assert_client_matches_socket(&by_admin, &zookeeper, SourceKind::AdminServer).await;
    drop(by_admin);
    assert_four_letter_words_match_socket(&zookeeper).await;
}

async fn assert_four_letter_words_match_socket(zookeeper: &PrivateZooKeeper) {
    let console = start_console(&zookeeper.connect(), "off").await;
    assert_client_matches_socket(&console, zookeeper, SourceKind::FourLetterWords).await;
}

#[tokio::test]
async fn lost_client_expires_when_predicted() {
    let extra = vec!["maxSessionTimeout=30000".to_owned()];
    let zookeeper = zookeeper::start(Options {
        admin_server: true,
        extra,
        ..options()
    })
    .await;
    let paused = Peer::kazoo(&zookeeper.connect()).await;
    let killed = Peer::kazoo(&zookeeper.connect()).await;
    wait_for_admin_server(&zookeeper).await;

    let console = start_console(&zookeeper.connect(), &admin_url(&zookeeper)).await;
    // The console has to measure the clock difference first.
    eventually("the AdminServer is used", SOURCES_TIMEOUT, async || {
        let found = get_sources(&console).await;
        let all = found
            .iter()
            .all(|source| source.by == SourceKind::AdminServer);
        if all { Ok(()) } else { Err(found) }
    })
    .await;

    let stopped = create_holder(&paused, "stopped", "/lost/stopped", SESSION_LIFETIME).await;
    let dead = create_holder(&killed, "dead", "/lost/dead", SESSION_LIFETIME).await;

    // The timeout is only known while the client is connected.
    for id in [&dead, &stopped] {
        eventually("the session timeout is known", TIMEOUT, async || {
            let found = get_session(&console, id)
                .await
                .map(|found| found.session.client_info);
            found.as_ref().and_then(|peer| peer.timeout_ms).ok_or(found)
        })
        .await;
    }

    paused.pause();
    drop(killed);

    // The dead client's connection is closed, the suspended one's is open. Both sessions continue.
    let mut expires = None;
    let mut remaining = u64::MAX;
    let limit = Instant::now() + 3 * SESSION_LIFETIME;
    let ended_at = loop {
        assert!(
            Instant::now() < limit,
            "the session did not end; last: {expires:?}"
        );

        match get_session(&console, &dead).await {
            Some(found) if found.session.ephemerals == 0 => break harness::clock::now(),
            Some(found) if found.session.client_info.connected == Some(false) => {
                assert_eq!(found.session.client_info.client, None);
                let now = found.session.expires_in_ms.expect("the expiry is known");

                // Each reply of the server corrects the prediction a little.
                assert!(
                    now <= remaining.saturating_add(2_000),
                    "{remaining} ms, then {now} ms"
                );

                remaining = now;
                expires = found.session.client_info.expires;

                if let Some(stopped) = get_session(&console, &stopped).await {
                    let connected = stopped.session.client_info.connected;
                    assert_ne!(
                        connected,
                        Some(false),
                        "its connection is open: {stopped:?}"
                    );
                }
            }
            Some(_) => {}
            None => break harness::clock::now(),
        }

        tokio::time::sleep(Duration::from_millis(50)).await;
    };

    let expires = expires.expect("the expiry was known before the session ended");
    let difference = ended_at.0 - expires.0;
    assert!(
        (-2_000..=5_000).contains(&difference),
        "predicted {expires}, ended {ended_at}"
    );
    paused.resume();
}

#[tokio::test]
async fn disabled_commands_are_explained() {
    let extra = vec!["4lw.commands.whitelist=srvr".to_owned()];
    let zookeeper = zookeeper::start(Options { extra, ..options() }).await;
    let peer = Peer::kazoo(&zookeeper.connect()).await;
    let console = start_console(&zookeeper.connect(), "off").await;
    let id = create_holder(&peer, "worker", "/quiet", HOLDER_TIMEOUT).await;

    let (detail, problem) = eventually("an explanation is shown", TIMEOUT, async || {
        let detail = get_session(&console, &id).await.ok_or("no session")?;
        let problem = detail.sources.first().and_then(SessionSource::problem_text);
        let problem = problem
            .filter(|problem| problem.contains("cons"))
            .ok_or("nothing")?;
        Ok::<_, &str>((detail, problem))
    })
    .await;

    assert_eq!(
        detail.session.client_info,
        zooscope_protocol::ClientInfo::default()
    );
    assert_eq!(detail.sources[0].by, SourceKind::Nothing);

    let url = console.url("");
    let (_, who) = harness::console::run_command(&["who", "/quiet", "--url", &url]).await;
    assert!(who.contains("zoo.cfg:\n  4lw.commands.whitelist="), "{who}");

    eventually("the all-clear has its caveat", TIMEOUT, async || {
        let (_, text) = harness::console::run_command(&["problems", "--url", &url]).await;
        let has_caveat = text.contains("No problems found.") && text.contains("sees no watches");
        has_caveat.then_some(()).ok_or(text)
    })
    .await;

    for part in [
        "4lw.commands.whitelist=",
        "cons",
        "dump",
        "zoo.cfg",
        "admin.enableServer",
    ] {
        assert!(problem.contains(part), "{problem}");
    }
}

#[tokio::test]
async fn admin_server_of_another_server_is_ignored() {
    let zookeeper = zookeeper::start(options()).await;
    let other = zookeeper::start(Options {
        admin_server: true,
        ..options()
    })
    .await;

    // Both servers have the same host, and therefore the same AdminServer URL.
    wait_for_admin_server(&other).await;
    let connect = format!("{},{}", zookeeper.connect(), other.connect());
    let console = start_console(&connect, &admin_url(&other)).await;

    let sources = eventually("both servers have replied", SOURCES_TIMEOUT, async || {
        let sources = get_sources(&console).await;
        if sources
            .iter()
            .all(|source| source.by != SourceKind::Nothing)
            && sources
                .iter()
                .any(|source| source.by == SourceKind::AdminServer)
        {
            Ok(sources)
        } else {
            Err(sources)
        }
    })
    .await;

    let kinds: Vec<_> = sources.iter().map(|source| source.by).collect();
    assert_eq!(
        kinds,
        [SourceKind::FourLetterWords, SourceKind::AdminServer]
    );
}

#[tokio::test]
async fn servers_are_queried_only_on_demand() {
    let zookeeper = zookeeper::start(options()).await;
    let console = start_console(&zookeeper.connect(), "off").await;
    let request_count = async || {
        let text = console.metrics().await;
        let line = text
            .lines()
            .find_map(|line| line.strip_prefix("zooscope_session_list_requests_total "));
        line.and_then(|count| count.parse::<u64>().ok())
            .unwrap_or_else(|| panic!("{text}"))
    };

    tokio::time::sleep(Duration::from_secs(2)).await;
    assert_eq!(request_count().await, 0);
    let start = Instant::now();
    for _ in 0..20 {
        assert_eq!(get_sources(&console).await.len(), 1);
    }

    // The console sends one `srvr` to find out whether the server is standalone. After that it
    // sends one `cons` and one `dump` at most every five seconds.
    let count = request_count().await;
    let rounds = 1 + start.elapsed().as_secs() / 5;
    assert!(
        (2..=1 + 2 * rounds).contains(&count),
        "{count} requests in {:?}",
        start.elapsed()
    );
}

#[tokio::test]
async fn waiter_without_watch_is_reported() {
    let zookeeper = zookeeper::start(Options {
        admin_server: true,
        ..options()
    })
    .await;
    let peer = Peer::kazoo(&zookeeper.connect()).await;
    wait_for_admin_server(&zookeeper).await;

    for admin in [admin_url(&zookeeper), "off".to_owned()] {
        let console = start_console(&zookeeper.connect(), &admin).await;
        let path = if admin == "off" {
            "/sleep-words"
        } else {
            "/sleep-admin"
        };
        let name = path.trim_start_matches('/');
        let client = zookeeper::client(&zookeeper.connect()).await;
        create_holder(&peer, name, path, HOLDER_TIMEOUT).await;

        // Add a contender with a kazoo name that doesn't watch the one before it.
        let prefix = format!("{path}/{}__lock__", "0123456789abcdef0123456789abcdef");
        let contender =
            create_sequential(&client, &EPHEMERAL_SEQUENTIAL, &prefix, b"sleeper").await;

        // Add a real kazoo waiter, which does watch the contender before it.
        let waiter = format!("{name}-waiter");
        peer.create_client(&waiter, "Lock", path, json!({})).await;
        peer.start_acquiring(&waiter).await;

        let found = eventually(
            "the contender without a watch is reported",
            Duration::from_secs(30),
            async || {
                let lock = console.lock(path).await;
                let findings = lock.map(|lock| lock.lock.findings).unwrap_or_default();
                let found = findings
                    .iter()
                    .find(|finding| finding.code() == FindingCode::NeverWakes)
                    .cloned();
                found.ok_or(findings)
            },
        )
        .await;
        assert_eq!(found.members.len(), 1, "{found:?}");
        assert_eq!(found.members[0].as_str(), contender, "{found:?}");
    }
}

#[tokio::test]
async fn sessions_of_all_servers_are_merged() {
    let ensemble = Ensemble::start(Options {
        admin_server: true,
        ..Ensemble::options()
    })
    .await;
    for server in &ensemble.servers {
        wait_for_admin_server(server).await;
    }

    let admin = admin_url(&ensemble.servers[0]);
    for (admin, kind) in [
        (admin.as_str(), SourceKind::AdminServer),
        ("off", SourceKind::FourLetterWords),
    ] {
        let console = start_console(&ensemble.connect(), admin).await;
        let mut holders = Vec::new();
        for (index, server) in ensemble.servers.iter().enumerate() {
            let peer = Peer::kazoo(&server.connect()).await;
            let path = format!("/ensemble/{kind:?}-{index}");
            let id = create_holder(&peer, "worker", &path, SESSION_LIFETIME).await;
            let (client_address, server_address) = socket_addresses(&peer, "worker").await;
            assert_eq!(server_address, server.connect());
            holders.push((id, client_address, server_address, peer));
        }

        for (id, client_address, server_address, _) in &holders {
            // The replies of the servers may be from different moments.
            let detail = eventually("client and expiry are known", SOURCES_TIMEOUT, async || {
                let detail = get_session(&console, id).await;
                let complete = |detail: &ClientSessionDetail| {
                    detail.session.client_info.client.is_some()
                        && detail.session.expires_in_ms.is_some()
                        && detail.sources.iter().all(|source| source.by == kind)
                };
                detail.clone().filter(complete).ok_or(detail)
            })
            .await;

            // The servers grant at most 10 s, although the clients have asked for a longer timeout.
            let peer = &detail.session.client_info;
            assert_eq!(
                (peer.client.as_ref(), peer.server.as_ref()),
                (Some(client_address), Some(server_address))
            );
            assert_eq!(
                (peer.connected, peer.timeout_ms),
                (Some(true), Some(10_000))
            );

            let remaining = detail.session.expires_in_ms.unwrap_or_default();
            assert!((1_000..=11_500).contains(&remaining), "{remaining}");
        }

        if kind == SourceKind::FourLetterWords {
            assert_hanging_server_is_skipped(&console, &ensemble, &holders).await;
        }
    }
}

/// Suspends a follower that the console doesn't use, and asserts that the other servers still
/// report their sessions in time. Each holder has its session id, the addresses of its client and
/// its server, and its process.
async fn assert_hanging_server_is_skipped(
    console: &Console,
    ensemble: &Ensemble,
    holders: &[(String, String, String, Peer)],
) {
    let own = console
        .cluster_info()
        .await
        .info
        .session
        .expect("a session")
        .to_string();

    let console_server = eventually("the console's server is known", TIMEOUT, async || {
        get_session(console, &own)
            .await
            .and_then(|found| found.session.client_info.server)
            .ok_or(())
    })
    .await;

    let mut paused = None;
    for server in &ensemble.servers {
        let leads = server
            .four_letter_word("srvr")
            .await
            .unwrap()
            .contains("Mode: leader");
        if !leads && server.connect() != console_server {
            paused = Some(server);
        }
    }

    let paused = paused.expect("one of two followers is not used by the console");
    paused.pause().unwrap();

    let found = eventually(
        "only the suspended server is missing",
        TIMEOUT,
        async || {
            let start = Instant::now();
            let found = get_sources(console).await;

            // The console waits 1.5 s for the servers. Two queries that time out in turn would take
            // 4 s.
            assert!(
                start.elapsed() < Duration::from_millis(3_500),
                "{:?}",
                start.elapsed()
            );

            let unreachable = |source: &&SessionSource| source.by == SourceKind::Nothing;
            let unreachable: Vec<_> = found
                .iter()
                .filter(unreachable)
                .map(|source| source.server.clone())
                .collect();

            if unreachable == [paused.connect()] {
                Ok(found)
            } else {
                Err(found)
            }
        },
    )
    .await;

    assert!(
        found.iter().any(|source| !source.problems.is_empty()),
        "{found:?}"
    );

    for found in get_sessions(console).await {
        let own = holders
            .iter()
            .find(|(id, ..)| *id == found.session.to_string());
        let Some((_, client, server, _)) = own else {
            continue;
        };

        assert_ne!(
            found.client_info.connected,
            Some(false),
            "its connection is unknown: {found:?}"
        );

        if *server != paused.connect() {
            assert_eq!(found.client_info.client.as_ref(), Some(client));
        }
    }

    paused.resume().unwrap();
}

#[tokio::test]
async fn invalid_session_queries_are_refused() {
    let zookeeper = zookeeper::start(options()).await;
    let console = start_console(&zookeeper.connect(), "off").await;
    for (path, status) in [
        ("sessions?limit=0", 400),
        ("sessions?x=1", 400),
        ("sessions/at?session=7", 400),
        ("sessions/at?session=0x00000000000000ff", 404),
        ("findings?limit=100000", 400),
    ] {
        let reply = console.get(&format!("/clusters/{CLUSTER}/{path}")).await;
        assert_eq!(reply.error_response().status, status, "{path}");
    }

    for path in ["sessions", "waits", "findings", "findings?code=herd"] {
        let reply = console.get(&format!("/clusters/{CLUSTER}/{path}")).await;
        assert_eq!(reply.status, 200, "{path}: {}", reply.text);
    }

    let reply = console
        .get(&format!(
            "/clusters/{CLUSTER}/sessions?q={}",
            encode_query("no such")
        ))
        .await;
    assert_eq!(reply.json::<Vec<ClientSessionBody>>(), Vec::new());
}
