//! Each server is counted once, and servers that are not one ensemble are reported.

use futures::future::join_all;
use harness::ensemble::{Ensemble, Topology};
use harness::proxy::Proxy;
use harness::service::unused_port;
use harness::zookeeper::{self, Options, PrivateZooKeeper};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use zooscope_protocol::FindingCode;
use zooscope_protocol::cluster::ensemble::{BlindSpot, Ensemble as Report, EnsembleHealth};

use crate::health::{ONLY_SRVR, start_console};
use crate::sickness::{
    NO_ADMIN, add_settings, options, wait_for, wait_for_health, wait_for_problem,
};

/// Starts a load balancer that sends each connection to the next server, until the test ends.
/// Returns its address.
pub(crate) async fn load_balancer(host: &str, servers: &[PrivateZooKeeper]) -> String {
    // The console also tries this port on the members' hosts, so it must not be a port that the
    // kernel could give to another test.
    let listener = TcpListener::bind((host, unused_port())).await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let targets: Vec<String> = servers.iter().map(PrivateZooKeeper::connect).collect();

    tokio::spawn(async move {
        for target in targets.into_iter().cycle() {
            let (mut client, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(target).await?)
                    .await
            });
        }
    });
    address
}

fn has_summary(text: &str) -> impl Fn(&Report) -> bool {
    move |report| report.summary().ends_with(text)
}

#[tokio::test]
async fn standalone_servers_are_reported_until_they_join() {
    let start = |id| {
        zookeeper::start(Options {
            my_id: Some(id),
            ..options(&[ONLY_SRVR])
        })
    };
    let mut servers = join_all([1, 2].map(start)).await;
    let [first, second] = [0, 1].map(|index| servers[index].connect());

    let tunnel = Proxy::start(&first).await;
    let twin = start_console(&format!("{first},{}", tunnel.connect()), NO_ADMIN).await;
    let report = wait_for_health(&twin).await;
    assert_eq!(
        (report.servers.len(), &report.servers[0].aliases),
        (1, &vec![tunnel.connect()])
    );

    let balanced = start_console(&load_balancer("127.0.0.1", &servers).await, NO_ADMIN).await;
    wait_for_problem(&balanced, FindingCode::SeparateServers).await;
    wait_for(&balanced, "the summary has the cause", |report| {
        report.summary() == "ZooKeeper is degraded: 1 address routes to separate servers"
    })
    .await;
    drop((twin, balanced));

    let console = start_console(&format!("{first},{second}"), NO_ADMIN).await;
    let sentence = wait_for_problem(&console, FindingCode::SeparateServers).await;
    assert!(
        sentence.contains(&format!("standalone: {first}, {second}")),
        "{sentence}"
    );

    let members = [1, 2].map(|id| {
        format!(
            "server.{id}=127.0.0.1:{}:{}\n",
            unused_port(),
            unused_port()
        )
    });
    for server in &servers {
        add_settings(server, &members.concat());
    }
    servers[1].kill9();
    std::fs::remove_dir_all(servers[1].directory().join("data/version-2")).unwrap();

    for restart in join_all(servers.iter_mut().map(PrivateZooKeeper::restart)).await {
        restart.unwrap();
    }

    // The leader has run standalone before, so it serves an empty `/zookeeper/config`. A console
    // that is connected to it cannot know whether there are more members.
    let report = wait_for(&console, "both serve", |report| {
        report.findings.is_empty() && report.count.serving == 2 && report.voters != Some(1)
    })
    .await;
    assert_eq!(report.servers.len(), 2);
}

#[tokio::test]
async fn forwarded_servers_count_once_with_srvr_alone() {
    let topology = Topology {
        lists_client_ports: true,
        ..Topology::default()
    };
    let mut ensemble = Ensemble::start_with(options(&[ONLY_SRVR]), topology).await;
    let [follower, other] = ensemble.followers().await;
    let tunnels = join_all(
        ensemble
            .servers
            .iter()
            .map(async |server| Proxy::start(&server.connect()).await),
    )
    .await;
    let forwarded = tunnels
        .iter()
        .map(Proxy::connect)
        .collect::<Vec<_>>()
        .join(",");

    // From outside, the addresses in /zookeeper/config cannot be reached.
    let outside = format!("{NO_ADMIN}\nlearn_addresses = false");
    let consoles = [
        start_console(&forwarded, &outside).await,
        start_console(&forwarded, NO_ADMIN).await,
        start_console(
            &load_balancer("127.0.0.1", &ensemble.servers).await,
            NO_ADMIN,
        )
        .await,
    ];
    let one_tunnel = start_console(&tunnels[0].connect(), &outside).await;
    let only_balancer = start_console(
        &load_balancer("127.0.0.1", &ensemble.servers).await,
        &outside,
    )
    .await;

    for console in &consoles {
        wait_for(
            console,
            "all serve",
            has_summary("healthy: 3 of 3 servers serving"),
        )
        .await;
    }
    wait_for(
        &one_tunnel,
        "two are unknown",
        has_summary("1 of 3 servers seen serving, 2 unknown"),
    )
    .await;
    let report = wait_for(
        &only_balancer,
        "all are seen",
        has_summary("partly monitored: 3 of 3 servers serving, 0 checked"),
    )
    .await;
    assert_eq!(report.count.tolerated_losses, Some(1));
    assert_eq!(report.servers[0].blind_spot, Some(BlindSpot::LoadBalanced));
    wait_for(&consoles[2], "the console's server is marked", |report| {
        report.servers.iter().any(|server| server.has_console)
    })
    .await;

    ensemble.kill(follower);
    wait_for(
        &only_balancer,
        "one is not seen",
        has_summary("2 of 3 servers seen serving, 1 unknown"),
    )
    .await;
    for console in &consoles {
        wait_for(
            console,
            "one is out",
            has_summary("degraded: 2 of 3 servers serving"),
        )
        .await;
    }

    ensemble.restart(follower).await;
    for console in &consoles {
        wait_for(
            console,
            "all serve again",
            has_summary("healthy: 3 of 3 servers serving"),
        )
        .await;
    }

    ensemble.kill(follower);
    ensemble.kill(other);
    let report = wait_for(&only_balancer, "the outage is reported", |report| {
        let codes = report.findings.iter().map(|finding| finding.code());
        codes.eq([FindingCode::EnsembleDown])
    })
    .await;
    assert_eq!(
        (report.health, report.count.serving),
        (EnsembleHealth::Down, 0)
    );
}

#[tokio::test]
async fn unrelated_server_at_a_guessed_port_is_forgotten() {
    let ensemble = Ensemble::start(Ensemble::options()).await;
    let balancer = load_balancer("127.0.0.9", &ensemble.servers).await;
    let console = start_console(&balancer, NO_ADMIN).await;

    let is_balanced = |report: &Report| {
        let first = report.servers.first();
        first.is_some_and(|server| server.blind_spot == Some(BlindSpot::LoadBalanced))
    };
    let is_whole = |report: &Report| {
        is_balanced(report)
            && report.summary()
                == "ZooKeeper is partly monitored: 3 of 3 servers serving, 0 checked"
    };
    wait_for(&console, "all serve", is_whole).await;

    // The console also tries the balancer's port on the host of the first member. Answer there like
    // a server that is starting, which a real one does only for a moment.
    let port = balancer.rsplit_once(':').unwrap().1.parse().unwrap();
    let listener = TcpListener::bind(("127.0.0.1", port)).await.unwrap();
    let answer_queries = async move {
        loop {
            let (mut query, _) = listener.accept().await.unwrap();
            query.read_u32().await.ok();
            let answer = b"This ZooKeeper instance is not currently serving requests\n";
            query.write_all(answer).await.ok();
        }
    };
    let is_starting = |report: &Report| !is_balanced(report);
    tokio::select! {
        () = answer_queries => {}
        _ = wait_for(&console, "the unrelated server starts", is_starting) => {}
    }

    let unrelated = zookeeper::start(Options {
        port: Some(port),
        ..Ensemble::options()
    })
    .await;
    wait_for(&console, "it is no member", is_whole).await;

    drop(unrelated);
    let ended = harness::clock::now();
    let is_later = |report: &Report| report.at > Some(ended);
    let report = wait_for(&console, "the servers are asked again", is_later).await;
    assert!(is_balanced(&report), "{report:?}");
}
