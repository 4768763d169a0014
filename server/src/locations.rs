//! Finds the pods and host names behind the addresses of clients, and adds them to the next
//! revision. No request waits for these look-ups.

mod pods;
mod schedule;
mod sessions;

use std::collections::BTreeSet;
use std::mem::{Discriminant, discriminant};
use std::net::{IpAddr, Ipv4Addr};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use tokio::sync::oneshot;
use tokio::time::MissedTickBehavior;
use zooscope_cluster::Cluster;
use zooscope_protocol::tree::location::is_dns_name;

pub use self::pods::Kubernetes;
use self::pods::{ApiServer, Failure, PodList};
use self::schedule::Lookup;
use self::sessions::Sessions;

/// Each tick sends at most one request to the API server.
const TICK: Duration = Duration::from_millis(250);
/// The maximum number of concurrent look-ups. It applies separately to the API server and to DNS.
const MAX_RUNNING: usize = 4;
/// The pause after a failed request to the API server.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// Where the addresses of one cluster's clients are looked up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Directories {
    pub reverse_dns: bool,
    pub kubernetes: Option<Kubernetes>,
}

struct Locator {
    cluster: String,
    api_server: Option<ApiServer>,
    sessions: Sessions,
    pod_requests: FuturesUnordered<BoxFuture<'static, (Lookup, Result<PodList, Failure>)>>,
    host_requests: FuturesUnordered<BoxFuture<'static, (Lookup, Option<String>)>>,
    next_request: Instant,
    /// The kinds of failure that were logged since the API server last answered.
    logged_failures: Vec<Discriminant<Failure>>,
}

/// Locates the clients of a cluster until this future is dropped. Failures are logged.
pub async fn follow(directories: Directories, cluster: Cluster) {
    let name = cluster.mirror().current().info.name.clone();
    let api_server = directories.kubernetes.and_then(|kubernetes| {
        ApiServer::new(kubernetes)
            .inspect_err(|error| tracing::warn!(cluster = name, "cannot look up pods: {error}"))
            .ok()
    });
    if api_server.is_none() && !directories.reverse_dns {
        return std::future::pending().await;
    }

    let mut locator = Locator {
        cluster: name,
        sessions: Sessions::new(api_server.is_some(), directories.reverse_dns),
        api_server,
        pod_requests: FuturesUnordered::new(),
        host_requests: FuturesUnordered::new(),
        next_request: Instant::now(),
        logged_failures: Vec::new(),
    };

    // A first look-up of a dummy address reveals a missing permission at the start, before any
    // client appears.
    locator.request_pods(Lookup {
        address: Ipv4Addr::UNSPECIFIED.into(),
        sessions: BTreeSet::new(),
        started: Instant::now(),
    });

    let mut ticks = tokio::time::interval(TICK);
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        tokio::select! {
            _ = ticks.tick() => locator.tick(&cluster),
            Some((lookup, answer)) = locator.pod_requests.next() => locator.receive_pods(lookup, answer),
            Some((lookup, host)) = locator.host_requests.next() => {
                locator.sessions.receive_host(lookup, host.as_deref());
            }
        }
    }
}

impl Locator {
    fn tick(&mut self, cluster: &Cluster) {
        let mirror = cluster.mirror();
        let revision = mirror.current();
        let now = Instant::now();
        self.sessions.observe(revision, cluster.now(), now);

        if self.pod_requests.len() < MAX_RUNNING
            && now >= self.next_request
            && let Some(lookup) = self.sessions.next_pod_lookup(now)
        {
            self.request_pods(lookup);
        }
        while self.host_requests.len() < MAX_RUNNING
            && let Some(lookup) = self.sessions.next_host_lookup(now)
        {
            self.host_requests.push(Box::pin(async move {
                let host = host_name(lookup.address).await;
                (lookup, host)
            }));
        }

        mirror.set_locations(self.sessions.take_changes());
    }

    fn request_pods(&mut self, lookup: Lookup) {
        let Some(api_server) = self.api_server.clone() else {
            return;
        };

        self.pod_requests.push(Box::pin(async move {
            let answer = api_server.pods_at(lookup.address).await;
            (lookup, answer)
        }));
    }

    fn receive_pods(&mut self, lookup: Lookup, answer: Result<PodList, Failure>) {
        let cluster = &self.cluster;
        match &answer {
            Ok(_) if self.logged_failures.is_empty() => {}
            Ok(_) => {
                self.logged_failures.clear();
                tracing::info!(cluster, "the API server lists pods now");
            }
            Err(failure) => {
                self.next_request = Instant::now() + RETRY_INTERVAL;
                if !self.logged_failures.contains(&discriminant(failure)) {
                    self.logged_failures.push(discriminant(failure));
                    tracing::warn!(cluster, "cannot look up pods: {failure}");
                }
            }
        }

        self.sessions.receive_pods(lookup, answer.ok().as_ref());
    }
}

/// Looks up the host name of an address with the system's resolver, which has its own timeouts.
async fn host_name(address: IpAddr) -> Option<String> {
    // The look-up runs on a plain thread, because it cannot be cancelled, and the shutdown would
    // wait for a blocking task of Tokio.
    let (sender, answer) = oneshot::channel();
    let resolve = move || sender.send(dns_lookup::lookup_addr(&address).ok()).ok();
    std::thread::Builder::new().spawn(resolve).ok()?;

    // The name is validated, because the owner of an address chooses its name, and could make it
    // look like another address.
    let name = answer.await.ok()??;
    (is_dns_name(&name) && name.parse::<IpAddr>().is_err()).then_some(name)
}
