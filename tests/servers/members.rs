//! The console learns the members of an ensemble, and judges only the sessions of servers that
//! report.

use std::collections::BTreeSet;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use harness::console::CLUSTER;
use harness::ensemble::{Ensemble, Topology};
use harness::proxy::Proxy;
use harness::zookeeper::{
    self, EPHEMERAL_SEQUENTIAL, Options, PrivateZooKeeper, create_sequential,
};
use harness::{Console, Peer, eventually};
use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use zookeeper_client::{Acls, Client, EnsembleUpdate};
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::api::ClientSessionDetail;
use zooscope_protocol::cluster::ensemble::ServerRole;
use zooscope_protocol::tree::session::{SessionSource, SourceKind};
use zooscope_protocol::{Action, FindingCode, ZnodePath};

use crate::sickness::{wait_for, wait_for_health};

const LOCK: &str = "/orders";
/// How long to wait for a finding. The servers are queried every five seconds, and a finding needs
/// two reports.
const REPORTS_TIMEOUT: Duration = Duration::from_secs(60);

async fn start_console(connect: &str, more: &str) -> Console {
    let config =
        format!("[[cluster]]\nname = '{CLUSTER}'\nzookeeper = '{connect}'\nadmin = 'off'\n{more}");
    let console = Console::start_configured(&config).await;
    console.wait_until_live(REPORTS_TIMEOUT).await;
    console
}

/// Waits until the console lists exactly these servers, each with whether it has answered.
async fn wait_for_sources(console: &Console, expected: &[(String, bool)]) -> Vec<SessionSource> {
    let expected: BTreeSet<_> = expected.iter().cloned().collect();
    eventually(
        &format!("the sources are {expected:?}"),
        REPORTS_TIMEOUT,
        async || {
            let sources: Vec<SessionSource> = console
                .get_json(&format!("/clusters/{CLUSTER}/sources"))
                .await;
            let found = sources
                .iter()
                .map(|source| (source.server.clone(), source.by != SourceKind::Nothing));

            let is_pending = |source: &SessionSource| {
                source
                    .problem_text()
                    .is_some_and(|problem| problem.contains("yet"))
            };

            let is_expected =
                sources.len() == expected.len() && found.collect::<BTreeSet<_>>() == expected;
            if is_expected && !sources.iter().any(is_pending) {
                Ok(sources)
            } else {
                Err(sources)
            }
        },
    )
    .await
}

fn answering(servers: &[PrivateZooKeeper]) -> Vec<(String, bool)> {
    servers
        .iter()
        .map(|server| (server.connect(), true))
        .collect()
}

fn session_url(client: &Client) -> String {
    format!(
        "/clusters/{CLUSTER}/sessions/at?session={:#018x}",
        client.session_id().0
    )
}

/// Adds a healthy contender on each server, in this order.
async fn queue_contenders(observer: &Client, connects: &[String]) -> Vec<Peer> {
    let mut peers = Vec::new();
    for connect in connects {
        let peer = Peer::kazoo(connect).await;
        peer.command(json!({"do": "client", "client": "worker", "timeout": 10.0}))
            .await;
        peer.create("worker", "worker", "Lock", LOCK, json!({}))
            .await;
        peer.start_acquiring("worker").await;
        peers.push(peer);
        zookeeper::wait_for_children(observer, LOCK, peers.len()).await;
    }

    peers
}

/// Adds a waiter that watches nothing, and asserts that only this waiter gets a finding. That
/// finding proves that the console has the reports in which it could have blamed the healthy
/// waiters.
async fn assert_only_broken_waiter_is_found(console: &Console, client: &Client) {
    let prefix = format!("{LOCK}/{:032x}__lock__", 1);
    let broken = create_sequential(client, &EPHEMERAL_SEQUENTIAL, &prefix, b"").await;
    let broken = ZnodePath::parse(&broken).unwrap();

    eventually(
        "the waiter without a watch is found",
        REPORTS_TIMEOUT,
        async || {
            let mut findings = console
                .lock(LOCK)
                .await
                .map(|lock| lock.lock.findings)
                .unwrap_or_default();
            findings.retain(|finding| {
                !matches!(
                    finding.code(),
                    FindingCode::WaitingLong | FindingCode::HeldLongOrElection
                )
            });

            for finding in &findings {
                assert_eq!(
                    (finding.code(), &finding.members[..]),
                    (FindingCode::NeverWakes, std::slice::from_ref(&broken))
                );
            }
            findings.pop().ok_or(())
        },
    )
    .await;
}

/// Returns the warning that a release plan has if its holder could not be checked against the
/// watches.
async fn holder_warning(console: &Console) -> Option<String> {
    let holder = console.wait_for_holder(LOCK).await;
    let plan = console
        .wait_for_plan(&Action::Release((&holder).into()))
        .await;
    plan.warnings
        .into_iter()
        .find(|warning| warning.code() == WarningCode::HolderUnchecked)
        .map(|warning| warning.to_string())
}

#[tokio::test]
async fn one_address_is_enough() {
    let ensemble = Ensemble::start(Ensemble::options()).await;
    zookeeper::put(&zookeeper::client(&ensemble.connect()).await, "/app", b"").await;
    let connect = |index: usize| format!("{}/app", ensemble.servers[index].connect());
    let client = zookeeper::client(&connect(2)).await;
    let _peers = queue_contenders(&client, &[1, 2, 1].map(connect)).await;

    let console = start_console(&connect(0).replace("127.0.0.1", "localhost"), "").await;
    let mut expected = answering(&ensemble.servers);
    expected[0].0 = expected[0].0.replace("127.0.0.1", "localhost");
    wait_for_sources(&console, &expected).await;

    assert_only_broken_waiter_is_found(&console, &client).await;
    eventually("the holder is checked", REPORTS_TIMEOUT, async || {
        holder_warning(&console).await.map_or(Ok(()), Err)
    })
    .await;
}

#[tokio::test]
async fn address_that_a_client_wrote_is_not_contacted() {
    let skip_acl = Options {
        java: vec!["-Dzookeeper.skipACL=yes".to_owned()],
        ..zookeeper::options()
    };
    let members = b"server.7=127.0.0.7:1:2:participant;127.0.0.7:3\nversion=1";

    for options in [zookeeper::version("3.4.14"), skip_acl] {
        let server = zookeeper::start(options).await;
        let client = harness::private::client(&server.connect()).await;
        zookeeper::put(&client, "/zookeeper/config", members).await;

        let console = start_console(&server.connect(), "").await;
        wait_for_sources(&console, &[(server.connect(), true)]).await;
    }
}

#[tokio::test]
async fn learning_of_addresses_can_be_switched_off() {
    let ensemble = Ensemble::start(Ensemble::options()).await;
    let first = ensemble.servers[0].connect();
    let console = start_console(&first, "learn_addresses = false").await;

    let url = format!("/clusters/{CLUSTER}/sources");
    let is_complete = |sources: &Vec<SessionSource>| {
        sources.len() == 3
            && sources
                .iter()
                .any(|source| source.by != SourceKind::Nothing)
    };
    for source in console.wait_for_json(&url, is_complete).await {
        let is_pending = source
            .problem_text()
            .is_some_and(|problem| problem.contains("yet"));
        assert_eq!(
            source.by != SourceKind::Nothing || is_pending,
            source.server == first,
            "{source:?}"
        );
    }
}

#[tokio::test]
async fn unreached_server_is_named_and_not_judged() {
    let ensemble = Ensemble::start(Ensemble::options()).await;
    let [first, second, third] = [0, 1, 2].map(|index| ensemble.servers[index].connect());
    let client = zookeeper::client(&second).await;
    let _peers = queue_contenders(&client, &[third.clone(), third, second.clone()]).await;

    // The console tries the proxy's port for the third server. A listener there records what it
    // gets, and answers nothing.
    let proxy = Proxy::start(&first).await;
    let guessed = format!("127.0.0.3:{}", proxy.port());
    let listener = TcpListener::bind(&guessed).await.unwrap();
    let (sender, mut requests) = mpsc::channel(1_000);
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::new();
            stream.read_buf(&mut request).await.ok();
            sender.send(request).await.ok();
        }
    });

    let password = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&password, "canary").unwrap();
    std::fs::set_permissions(&password, std::fs::Permissions::from_mode(0o600)).unwrap();

    let auth = format!(
        "auth = {{ scheme = 'digest', user = 'console', password_file = '{}' }}",
        password.path().display()
    );
    let console = start_console(&format!("{},{second}", proxy.connect()), &auth).await;

    let sources = wait_for_sources(
        &console,
        &[(proxy.connect(), true), (second, true), (guessed, false)],
    )
    .await;
    assert!(
        sources[2]
            .problem_text()
            .unwrap()
            .contains("no client port"),
        "{sources:?}"
    );
    assert_only_broken_waiter_is_found(&console, &client).await;

    let warning = holder_warning(&console)
        .await
        .expect("the holder's server has not reported");
    assert!(warning.contains("does not report its watches"), "{warning}");

    // `srvr` is ignored, because the console sends it to check the server's health, on a schedule
    // of its own.
    let mut received: BTreeSet<Vec<u8>> = std::iter::from_fn(|| requests.try_recv().ok()).collect();
    received.remove(b"srvr".as_slice());
    assert_eq!(received, [b"cons".to_vec(), b"dump".to_vec()].into());
}

#[tokio::test]
async fn server_of_another_ensemble_at_a_guessed_port_is_ignored() {
    const FOREIGN_LEADER: &str = "Zookeeper version: 3.9.6-0, built on 2026-01-01 00:00 UTC\nLatency min/avg/max: 0/0.0/0\nReceived: 9\n\
         Sent: 9\nConnections: 1\nOutstanding: 0\nZxid: 0x100004000\nMode: leader\nNode count: 900\n";

    let ensemble = Ensemble::start(Ensemble::options()).await;
    let proxy = Proxy::start(&ensemble.servers[0].connect()).await;
    let [member, stranger] = [2, 3].map(|host| format!("127.0.0.{host}:{}", proxy.port()));

    // The guessed port leads to the second member on its host, but not to the third.
    let (listener, target) = (
        TcpListener::bind(&member).await.unwrap(),
        ensemble.servers[1].connect(),
    );
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut server = TcpStream::connect(&target).await.unwrap();
            tokio::spawn(async move { copy_bidirectional(&mut client, &mut server).await });
        }
    });
    let listener = TcpListener::bind(&stranger).await.unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            client.read_exact(&mut [0; 4]).await.ok();
            client.write_all(FOREIGN_LEADER.as_bytes()).await.ok();
        }
    });

    let console = start_console(&proxy.connect(), "").await;
    let report = wait_for(&console, "the second member counts", |report| {
        report.servers.len() == 3 && report.servers[1].role.is_serving()
    })
    .await;
    assert_eq!(report.count.serving, 2, "{report:?}");
    assert_eq!(report.servers[2].version, None, "{report:?}");

    let expected = [(proxy.connect(), true), (member, true), (stranger, false)];
    let sources = wait_for_sources(&console, &expected).await;
    let problem = sources[2].problem_text().unwrap();
    assert!(problem.contains("no client address"), "{problem}");
}

#[tokio::test]
async fn members_are_counted_once_and_follow_a_reconfig() {
    let options = Options {
        extra: vec!["reconfigEnabled=true".to_owned()],
        java: vec!["-Dzookeeper.skipACL=yes".to_owned()],
        ..Ensemble::options()
    };
    let mut ensemble = Ensemble::start_with(
        options,
        Topology {
            lists_client_ports: true,
            ..Topology::default()
        },
    )
    .await;
    let leader = ensemble.leader().await;
    let [_, removed] = ensemble.followers().await;
    let tunnel = Proxy::start(&ensemble.servers[leader].connect()).await;
    let console = start_console(&tunnel.connect(), "").await;
    let mut expected = answering(&ensemble.servers);
    wait_for_sources(&console, &expected).await;

    let with_all = start_console(&ensemble.connect(), "").await;
    let with_removed = start_console(&ensemble.servers[removed].connect(), "").await;
    assert_eq!(wait_for_health(&with_all).await.count.serving, 3);
    wait_for_health(&with_removed).await;

    let id = (removed + 1).to_string();
    let ids = [id.as_str()];
    // No server joins. The empty slice only gives both iterators the same type.
    let update = EnsembleUpdate::Incremental {
        joinings: ids[..0].iter().copied(),
        leavings: ids[..].iter().copied(),
    };
    zookeeper::client(&tunnel.connect())
        .await
        .update_ensemble(update, None)
        .await
        .unwrap();
    expected.remove(removed);
    wait_for_sources(&console, &expected).await;

    wait_for(&with_removed, "the connect string is outdated", |report| {
        let codes = report.findings.iter().map(|finding| finding.code());
        codes.eq([FindingCode::OutdatedConnectString])
    })
    .await;
    wait_for(&with_all, "the server does not count", |report| {
        report.summary() == "ZooKeeper is healthy: 2 of 2 servers serving"
    })
    .await;

    ensemble.kill(removed);
    wait_for(&with_all, "its end is no fault", |report| {
        let server = &report.servers[removed];
        let has_stopped = server.role == ServerRole::Removed && server.version.is_none();
        has_stopped && report.summary() == "ZooKeeper is healthy: 2 of 2 servers serving"
    })
    .await;
}

#[tokio::test]
async fn unreadable_member_list_is_explained() {
    // Only a superuser may change the ACL of `/zookeeper/config`. The digest is that of
    // `super:admin`.
    let java = vec![
        "-Dzookeeper.DigestAuthenticationProvider.superDigest=super:xQJmxLMiHGwaqBvst5y6rkB6HQs="
            .to_owned(),
    ];
    let ensemble = Ensemble::start(Options {
        java,
        ..Ensemble::options()
    })
    .await;
    let leader = ensemble.servers[ensemble.leader().await].connect();
    let client = zookeeper::client(&leader).await;
    zookeeper::put(&client, "/app", b"").await;

    client
        .create("/app/owned", b"", &zookeeper::EPHEMERAL)
        .await
        .unwrap();
    client.auth("digest", b"super:admin").await.unwrap();
    client
        .set_acl("/zookeeper/config", &Acls::creator_all(), None)
        .await
        .unwrap();

    let console = start_console(&format!("{leader}/app"), "").await;
    eventually(
        "the expiry is known, and the members are not",
        REPORTS_TIMEOUT,
        async || {
            let detail: ClientSessionDetail = console.get_json(&session_url(&client)).await;
            let problem = detail.sources.first().and_then(SessionSource::problem_text);
            let is_explained =
                problem.is_some_and(|problem| problem.contains("may have more servers"));

            if is_explained && detail.session.expires_in_ms.is_some() {
                Ok(())
            } else {
                Err(detail)
            }
        },
    )
    .await;
}

#[tokio::test]
async fn local_sessions_show_the_expiry_or_the_reason() {
    let extra = [
        "localSessionsEnabled=true",
        "localSessionsUpgradingEnabled=true",
    ]
    .map(str::to_owned)
    .into();
    let ensemble = Ensemble::start(Options {
        extra,
        ..Ensemble::options()
    })
    .await;
    let leader = ensemble.leader().await;
    let [follower, _] = ensemble.followers().await;
    let client = zookeeper::client(&ensemble.servers[follower].connect()).await;
    client
        .create("/owned", b"", &zookeeper::EPHEMERAL)
        .await
        .unwrap();

    for (server, has_expiry) in [(leader, true), (follower, false)] {
        let console = start_console(&ensemble.servers[server].connect(), "").await;
        console.wait_for_znode("/owned").await;
        eventually(
            "the expiry or the reason is shown",
            REPORTS_TIMEOUT,
            async || {
                let detail: ClientSessionDetail = console.get_json(&session_url(&client)).await;
                let mut problems = detail
                    .sources
                    .iter()
                    .filter_map(SessionSource::problem_text);
                let has_reason = problems.any(|problem| problem.contains("localSessionsEnabled"));
                let found = (detail.session.expires_in_ms.is_some(), has_reason);

                if found == (has_expiry, !has_expiry) {
                    Ok(())
                } else {
                    Err(detail)
                }
            },
        )
        .await;
    }
}
