//! The console sees all servers over TLS, and through a jump host.

use std::time::Duration;

use futures::future::join_all;
use harness::ensemble::{Ensemble, Topology};
use harness::history::LOCK;
use harness::jump_host::JumpHost;
use harness::lock_fixture::release_action;
use harness::private::contend;
use harness::tls_server::CertificateAuthority;
use harness::zookeeper::{self, EPHEMERAL_SEQUENTIAL, Options};
use harness::{Console, TIMEOUT, eventually};
use zooscope_protocol::cluster::ensemble::{BlindSpot, Ensemble as Report, ServerRole};
use zooscope_protocol::tree::session::{SessionSource, SourceKind};

use crate::health::start_console;
use crate::sickness::{NO_ADMIN, options, wait_for, wait_for_health};

const HOSTS: &str = "127.0.0.1 zk1.invalid\n127.0.0.2 zk2.invalid\n127.0.0.3 zk3.invalid\n";
const UNIFIED_PORT: &str = "client.portUnification=true";
/// How long to wait for all sources. An AdminServer that was not ready is queried again only after
/// a minute.
pub(crate) const SOURCES_TIMEOUT: Duration = Duration::from_secs(90);

async fn assert_sees_all(console: &Console, by: SourceKind) {
    assert_eq!(wait_for_health(console).await.servers.len(), 3);

    eventually("all list their clients", SOURCES_TIMEOUT, async || {
        let sources: Vec<SessionSource> = console.get_json("/clusters/test/sources").await;
        let is_complete = sources.len() == 3 && sources.iter().all(|source| source.by == by);
        if is_complete { Ok(()) } else { Err(sources) }
    })
    .await;
}

pub(crate) async fn assert_releases_lock(console: &Console, ensemble: &Ensemble) {
    let app = zookeeper::client(&ensemble.connect()).await;
    zookeeper::put(&app, LOCK, b"").await;
    contend(&app, LOCK, &EPHEMERAL_SEQUENTIAL).await;

    let holder = console.wait_for_holder(LOCK).await;
    console.execute_action(&release_action(&holder)).await;
    zookeeper::wait_for_children(&app, LOCK, 0).await;
}

async fn wait_for_error(console: &Console, text: &str) {
    eventually(&format!("the status says {text}"), TIMEOUT, async || {
        let error = console.cluster_info().await.info.error;
        let error = error.as_ref().map(ToString::to_string).unwrap_or_default();
        if error.contains(text) {
            Ok(())
        } else {
            Err(error)
        }
    })
    .await;
}

async fn start_unconnected(connect: &str, settings: &str) -> Console {
    let config = format!("[[cluster]]\nname = 'test'\nzookeeper = '{connect}'\n{settings}\n");
    Console::start_configured(&config).await
}

fn count_blind(report: &Report, spot: BlindSpot) -> usize {
    let spots = report.servers.iter().map(|server| server.blind_spot);
    spots.filter(|found| *found == Some(spot)).count()
}

#[tokio::test]
async fn servers_are_seen_over_tls_and_through_ssh() {
    let options = Options {
        admin_server: true,
        ..options(&[UNIFIED_PORT])
    };
    let topology = Topology {
        lists_client_ports: true,
        tls: true,
        ..Topology::default()
    };
    let mut ensemble = Ensemble::start_with(options, topology).await;

    check_tls(&ensemble).await;
    check_jump_host(&mut ensemble).await;
}

#[tokio::test]
async fn zookeeper_3_10_is_seen_over_tls_and_https() {
    let options = Options {
        home: zookeeper::version("3.10.0").home,
        admin_server: true,
        ..options(&[UNIFIED_PORT])
    };
    let topology = Topology {
        tls: true,
        ..Topology::default()
    };
    let ensemble = Ensemble::start_with(options, topology).await;
    check_tls(&ensemble).await;

    let settings = format!(
        "four_letter_words = false\nadmin = 'https://{{host}}:{}/commands'\n{}",
        ensemble.servers[0].admin_port().unwrap(),
        ensemble.tls_table("tls")
    );
    let console = start_console(&ensemble.secure_address(0), &settings).await;
    assert_sees_all(&console, SourceKind::AdminServer).await;
    assert_releases_lock(&console, &ensemble).await;
}

/// Checks consoles that connect over TLS. Each is given one server's address, and learns the
/// others.
async fn check_tls(ensemble: &Ensemble) {
    let settings = format!("{NO_ADMIN}\n{}", ensemble.tls_table("tls"));
    let unified = format!("tcp+tls://{}", ensemble.servers[0].connect());

    for connect in [ensemble.secure_address(0), unified] {
        let console = start_console(&connect, &settings).await;
        assert_sees_all(&console, SourceKind::FourLetterWords).await;
    }

    // A server with an untrusted certificate is shown as unknown, not as lost.
    let other = CertificateAuthority::generate();
    let settings = format!(
        "{NO_ADMIN}\n[cluster.tls]\nca = '{}'",
        other.file().display()
    );
    let console = start_unconnected(&ensemble.secure_address(0), &settings).await;
    wait_for(&console, "the certificate is blamed", |report| {
        count_blind(report, BlindSpot::TlsFailed) == 1
    })
    .await;
}

async fn check_jump_host(ensemble: &mut Ensemble) {
    let mut jump_host = JumpHost::start(HOSTS).await;
    let proxy = jump_host.setting();

    // The console can resolve none of these names, and contacts no other address.
    let port = ensemble.servers[0].port();
    let names = [1, 2, 3].map(|id| format!("zk{id}.invalid:{port}"));
    let settings = format!("{proxy}\n{NO_ADMIN}\nlearn_addresses = false");
    let by_name = start_console(&names.join(","), &settings).await;
    assert_sees_all(&by_name, SourceKind::FourLetterWords).await;

    let settings = format!(
        "{proxy}\nfour_letter_words = false\nadmin = 'https://{{host}}:{}/commands'\n{}",
        ensemble.servers[0].admin_port().unwrap(),
        ensemble.tls_table("admin_tls")
    );
    let by_https = start_console(&ensemble.servers[0].connect(), &settings).await;
    assert_sees_all(&by_https, SourceKind::AdminServer).await;

    assert_releases_lock(&by_name, ensemble).await;

    // Without the proxy, nothing is known about any server.
    jump_host.kill_proxy();
    join_all([&by_name, &by_https].map(async |console| {
        wait_for_error(console, "cannot be reached").await;
        wait_for(console, "the proxy is blamed", |report| {
            count_blind(report, BlindSpot::ProxyFailed) == 3
        })
        .await;
    }))
    .await;
    drop(by_https);

    jump_host.start_proxy().await;
    by_name.wait_until_live(TIMEOUT).await;

    let [follower, _] = ensemble.followers().await;
    ensemble.kill(follower);
    wait_for(&by_name, "the server is blamed", |report| {
        let mut servers = report.servers.iter();
        servers.any(|server| server.name == names[follower] && server.role == ServerRole::NoAnswer)
    })
    .await;

    let dead = start_unconnected(&names[follower], &proxy).await;
    wait_for_error(&dead, "works, but cannot connect").await;
}

/// The healthy counterpart is the TLS ensemble in the test above, where `secureClientPort` makes
/// ZooKeeper load the X.509 provider.
#[tokio::test]
async fn unified_port_without_x509_provider_is_explained() {
    let authority = CertificateAuthority::generate();
    let mut options = options(&[UNIFIED_PORT]);
    options.extra.extend(authority.server_settings("127.0.0.1"));
    let server = zookeeper::start(options).await;

    let connect = format!("tcp+tls://{}", server.connect());
    let console = start_unconnected(&connect, &authority.console_table("tls")).await;
    wait_for_error(&console, "authProvider.x509").await;

    let only_ca = format!("[cluster.tls]\nca = '{}'", authority.file().display());
    let console = start_unconnected(&connect, &only_ca).await;
    wait_for_error(&console, "client certificate").await;
}
