//! Counts the watches of all servers on request. A server is busy while it lists them, so the
//! servers are asked one after another, and all callers share one count.

mod ranking;

use std::time::{Duration, Instant};

use tokio::sync::watch;
use tokio::time::timeout;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::cluster::ensemble::{ClientHosts, UnknownWatches, WatchLimit};
use zooscope_protocol::tree::session::QueryError;

use self::ranking::{Ranking, Scope};
use crate::mirror::Mirror;
use crate::servers::WatchSource;

/// The minimum time between the end of one count and the start of the next.
const MIN_PAUSE: Duration = Duration::from_secs(30);
const MAX_AGE: Duration = Duration::from_secs(600);
const CALLER_TIMEOUT: Duration = Duration::from_secs(6);

/// Each server by name, with its source of watches, or the reason why it cannot be queried.
pub(super) type Sources = Vec<(String, Result<WatchSource, QueryError>)>;

/// Counts the watches on all servers. Clones share the same count.
#[derive(Debug, Clone, Default)]
pub(super) struct WatchCounter(watch::Sender<State>);

#[derive(Debug, Default)]
struct State {
    sources: Sources,
    /// The limit of the count that is in progress, or `None` if no count is running.
    running: Option<WatchLimit>,
    /// The result of the last count, and the time at which that count ended.
    last: Option<(Instant, Ranking)>,
}

impl State {
    fn younger_than(&self, age: Duration) -> Option<&Ranking> {
        let (ended, ranking) = self.last.as_ref()?;
        (ended.elapsed() < age).then_some(ranking)
    }
}

impl WatchCounter {
    pub(super) fn set_sources(&self, sources: Sources) {
        self.0.send_modify(|state| state.sources = sources);
    }

    /// Starts a count unless one is running or recent, and waits up to six seconds for its end.
    pub(super) async fn request(&self, limit: WatchLimit) {
        self.0.send_modify(|state| {
            // If the operator confirms the warning and forces a count, it starts without the usual
            // pause.
            let is_confirmation =
                |last: &Ranking| limit == WatchLimit::Forced && last.count.can_be_forced();
            if state.younger_than(MIN_PAUSE).is_none_or(is_confirmation) {
                state.running.get_or_insert(limit);
            }
        });

        let mut states = self.0.subscribe();
        let end = states.wait_for(|state| state.running.is_none());
        drop(timeout(CALLER_TIMEOUT, end).await);
    }

    /// Adds the result of the last count to `clients`, unless that result is too old.
    pub(super) fn add_to(&self, clients: &mut ClientHosts) {
        let state = self.0.borrow();
        clients.is_counting_watches = state.running.is_some();

        if let Some(ranking) = state.younger_than(MAX_AGE) {
            clients.watches = Some(ranking.count.clone());
            for host in &mut clients.hosts {
                host.watches = ranking.by_host.get(&host.host).copied();
            }
        }
    }

    pub(super) async fn run(&self, chroot: &ZnodePath, mirror: &Mirror) {
        let mut states = self.0.subscribe();

        loop {
            let request =
                states.wait_for(|state| state.running.is_some() && !state.sources.is_empty());
            let Ok((sources, Some(limit))) = request
                .await
                .map(|state| (state.sources.clone(), state.running))
            else {
                return;
            };

            let ranking = count(sources, limit, chroot, mirror).await;
            self.0.send_modify(|state| {
                state.last = ranking.map(|ranking| (Instant::now(), ranking));
                state.running = None;
            });
        }
    }
}

/// `None` if the runtime is shutting down.
async fn count(
    sources: Sources,
    limit: WatchLimit,
    chroot: &ZnodePath,
    mirror: &Mirror,
) -> Option<Ranking> {
    let at = mirror.clock().now();
    let mut lists = Vec::new();
    let mut missing = Vec::new();

    for (server, source) in sources {
        let list = match source {
            Ok(source) => source.list(limit).await,
            Err(error) => Err(error),
        };

        match list {
            Ok(list) => lists.push(list),
            Err(error) => missing.push(UnknownWatches { server, error }),
        }
    }

    let scope = Scope {
        chroot: chroot.clone(),
        is_scanned: mirror.stats().scan_ms.is_some(),
        tree: mirror.current().tree.clone(),
    };
    let ranking = tokio::task::spawn_blocking(move || ranking::rank(&lists, &scope));

    let mut ranking = ranking.await.ok()?;
    ranking.count.at = at;
    ranking.count.missing = missing;
    ranking.count.console_session = mirror.session().map(|session| session.id());
    Some(ranking)
}
