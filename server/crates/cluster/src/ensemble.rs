//! Watches the health of the ZooKeeper servers. Every two seconds, one *round* of status queries
//! goes to all servers, and the problems that their answers reveal become *findings*. The queries
//! need no ZooKeeper session, so this also works while the console has none.

mod census;
mod checks;
mod counters;
mod disk;
mod divergence;
mod evaluation;
mod expiry;
mod hosts;
mod lag;
mod liveness;
mod outage;
mod pauses;
mod quotas;
mod roles;
mod round;
mod scenarios;
mod slow_writes;
mod split;
#[cfg(test)]
mod tests;
mod traffic;
mod unlisted;
mod watches;
mod zxid;

use std::sync::Arc;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use zooscope_host::clock::{self, ClockReading};
use zooscope_protocol::cluster::ensemble::{CheckGap, Ensemble, EnsembleMark, WatchLimit};
use zooscope_protocol::fact::mirror_error::MirrorErrorCode;
use zooscope_protocol::{ClusterStatus, Finding, FindingCode, ZnodePath};

use self::disk::DiskWatch;
use self::evaluation::Evaluation;
use self::liveness::Liveness;
use self::round::{OwnSession, Round};
use self::traffic::TrafficMeter;
use self::unlisted::UnlistedZnodes;
use self::watches::WatchCounter;
use crate::demand::Demand;
use crate::memory::MemoryBudget;
use crate::mirror::Mirror;
use crate::options::Options;
use crate::servers::{DetailsRequest, QueryBudget, Sample, Sampler};
use crate::zookeeper::{Error, SessionHandle};

pub use self::hosts::HostReport;
pub(crate) use checks::has_no_evidence;
pub(crate) use outage::Outage;
pub use quotas::hard_quotas;

const INTERVAL: Duration = Duration::from_secs(2);
const CONFIG_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause between two reads of the quotas grows by this much for each request that the last read
/// needed. A cluster with many quotas is therefore polled less often.
const PAUSE_PER_QUOTA_REQUEST: Duration = Duration::from_millis(50);
/// The most marks, and the most states, that wait to be saved. Further ones are dropped.
const MAX_UNSAVED: usize = 1_000;
const DISK_INTERVAL: Duration = Duration::from_secs(60);
/// How long the servers keep being queried for their client hosts after a caller has requested
/// them.
const HOSTS_LIFETIME: Duration = Duration::from_secs(15);
const HOSTS_TIMEOUT: Duration = Duration::from_secs(6);

/// Tracks the health of one ensemble's servers, and updates it every two seconds. Clones share the
/// same state. Nothing that it returns is redacted.
#[derive(Debug, Clone, Default)]
pub struct EnsembleWatcher(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    current: Arc<Ensemble>,
    sample_count: u64,
    /// The findings about quotas, or `None` until the quotas have been read.
    quotas: Option<Vec<Finding>>,
    unsaved_marks: Vec<EnsembleMark>,
    unsaved_states: Vec<Arc<Ensemble>>,
    /// The findings of [`EnsembleWatcher::watch_listings`], or the reason why it cannot check.
    /// `None` until its first attempt.
    unlisted: Option<Result<Vec<Finding>, CheckGap>>,
    hosts_requested_at: Option<Instant>,
    watches: WatchCounter,
    /// The latest report of client hosts, or `None` while no caller requests them.
    hosts: watch::Sender<Option<Arc<HostReport>>>,
}

/// The state that the previous run of the console saved, and with which this run continues.
#[derive(Debug)]
pub(crate) struct EarlierRun {
    /// The last state of the ensemble that the earlier run saved.
    pub(crate) ensemble: Ensemble,
    pub(crate) outage: Outage,
    /// The findings of the incidents that the earlier run left open.
    pub(crate) open: Vec<Finding>,
}

impl EnsembleWatcher {
    /// Returns the latest state of the ensemble. Its list of servers is empty until the first
    /// answers arrive.
    pub fn current(&self) -> Arc<Ensemble> {
        self.0.lock().current.clone()
    }

    /// Returns a number that increases whenever [`Self::current`] has a new value.
    pub fn version(&self) -> u64 {
        self.0.lock().sample_count
    }

    /// Returns the current findings. An outage is reported within six seconds if too few servers
    /// run, and at the latest after 30 s without a session. It lasts until the console has a
    /// session again.
    pub fn findings(&self) -> Vec<Finding> {
        self.current().findings.clone()
    }

    /// Resets the health to unknown but keeps the findings. Another round of queries may never
    /// come, so the old health must not stay on display.
    pub(crate) fn forget_health(&self) {
        let mut state = self.0.lock();
        let findings = state.current.findings.clone();
        state.current = Arc::new(Ensemble {
            findings,
            ..Ensemble::default()
        });
        state.sample_count += 1;
    }

    /// Returns the marks (events such as elections and outages) that began or were extended since
    /// the last call, the oldest first.
    pub(crate) fn take_marks(&self) -> Vec<EnsembleMark> {
        std::mem::take(&mut self.0.lock().unsaved_marks)
    }

    /// Returns every value that [`Self::current`] has had since the last call, the oldest first.
    pub(crate) fn take_states(&self) -> Vec<Arc<Ensemble>> {
        std::mem::take(&mut self.0.lock().unsaved_states)
    }

    /// Returns the clients grouped by host, with the latest watch counts.
    ///
    /// Unless the hosts are already being queried, this waits up to six seconds for the next round,
    /// and up to six more for a new count of watches. No count is started if `watch_limit` is
    /// `None`. Regardless of the number of callers, a server lists its connections at most every
    /// five seconds, and its watches at most every thirty.
    pub async fn client_hosts(&self, watch_limit: Option<WatchLimit>) -> HostReport {
        let (mut rounds, watches) = {
            let mut state = self.0.lock();
            state.hosts_requested_at = Some(Instant::now());
            (state.hosts.subscribe(), state.watches.clone())
        };

        drop(timeout(HOSTS_TIMEOUT, rounds.wait_for(Option::is_some)).await);
        if let Some(limit) = watch_limit {
            watches.request(limit).await;
        }

        let mut report = rounds.borrow().as_deref().cloned().unwrap_or_default();
        watches.add_to(&mut report.clients);
        report
    }

    pub(crate) async fn run(
        self,
        options: Arc<Options>,
        mirror: Mirror,
        demand: Demand,
        earlier: EarlierRun,
        memory: Arc<MemoryBudget>,
        budget: Arc<QueryBudget>,
    ) {
        let disks = DiskWatch::new(options.thresholds.unpurged, &earlier.ensemble);
        let liveness = Liveness::resume(earlier.open.iter());
        let mut evaluation = Evaluation::new(disks, earlier.outage, liveness);
        evaluation.resume(&earlier.open, Instant::now());

        let watches = self.0.lock().watches.clone();

        tokio::join!(
            self.watch_servers(&options, &mirror, &memory, &budget, evaluation),
            watches.run(options.access.connect.chroot(), &mirror),
            self.watch_quotas(options.access.connect.chroot(), &mirror),
            self.watch_listings(&mirror, &demand)
        );
    }

    async fn watch_servers(
        &self,
        options: &Arc<Options>,
        mirror: &Mirror,
        memory: &MemoryBudget,
        budget: &Arc<QueryBudget>,
        mut evaluation: Evaluation,
    ) {
        let mut sampler = Sampler::new(options, budget);
        let mut traffic = TrafficMeter::start(options.access.traffic.clone(), Instant::now());
        let mut ticks = clock::ticks(INTERVAL);

        loop {
            ticks.tick().await;
            refresh_members(&mut sampler, mirror).await;

            let now = mirror.clock().read();
            let request = self.take_request(options, now);
            let samples = sampler
                .sample(request, working_session(mirror).as_ref())
                .await;
            let hosts = request
                .hosts
                .then(|| Arc::new(hosts::host_report(&samples)));

            let source = |sample: &Sample| (sample.name.clone(), sampler.watch_source(sample));
            let sources = samples.iter().map(source).collect();
            self.0.lock().watches.set_sources(sources);

            let quotas = self.0.lock().quotas.clone().unwrap_or_default();
            let unlisted = self.0.lock().unlisted.clone();
            let (mut ensemble, marks) = evaluation.step(Round {
                now,
                samples,
                are_distinct: sampler.are_servers_distinct(),
                rule: sampler.rule(),
                has_balancer: sampler.has_balancer(),
                sightings: sampler.sightings(),
                own: own_session(mirror),
                unresponsive: unresponsive_server(mirror),
                session: mirror.session_state(),
                mirror: mirror.current().info.clone(),
                scanned_batches: mirror.scanned_batches(),
                query_count: sampler.query_count(),
                quotas,
                unlisted: unlisted.unwrap_or(Err(CheckGap::Pending)),
            });

            ensemble.paused = sampler.paused_queries();
            ensemble.console.traffic = traffic.read(Instant::now());
            ensemble.console.memory = Some(memory.usage());

            let ensemble = Arc::new(ensemble);
            let mut state = self.0.lock();
            state.current = ensemble.clone();
            state.sample_count += 1;
            state.hosts.send_replace(hosts);

            state.unsaved_marks.extend(marks);
            state.unsaved_marks.truncate(MAX_UNSAVED);
            state.unsaved_states.push(ensemble);
            state.unsaved_states.truncate(MAX_UNSAVED);
        }
    }

    /// Decides which details the next round asks for. The size on disk is read at least ten times
    /// within the threshold for unpurged files.
    fn take_request(&self, options: &Options, now: ClockReading) -> DetailsRequest {
        let state = self.0.lock();
        DetailsRequest {
            now,
            hosts: state
                .hosts_requested_at
                .is_some_and(|at| at.elapsed() < HOSTS_LIFETIME),
            disk_interval: DISK_INTERVAL.min(Duration::from_secs(options.thresholds.unpurged / 10)),
        }
    }

    /// Looks for ephemeral znodes that exist, but are missing from their parent's list of children.
    /// The candidates come from the answer to `dump`, which the recorder requests once a minute.
    ///
    /// This fault arises when a server restarts, so an extra `dump` is requested right after the
    /// console reconnects. One is also requested if an operator opens the page before the first
    /// result.
    async fn watch_listings(&self, mirror: &Mirror, demand: &Demand) {
        let mut unlisted = UnlistedZnodes::new();
        mirror
            .wait_for(INTERVAL, |revision| {
                revision.info.status == ClusterStatus::Live
            })
            .await;
        let mut last_session = mirror.session().map(|session| session.id());

        loop {
            sleep(INTERVAL).await;

            let revision = mirror.current();
            let (ClusterStatus::Live, Some(session)) = (revision.info.status, mirror.session())
            else {
                // Without a session, earlier findings stay. An earlier clean result does not,
                // because it proves nothing about the present.
                let known = unlisted
                    .findings()
                    .ok()
                    .filter(|findings| !findings.is_empty());
                self.0.lock().unlisted = Some(known.ok_or(CheckGap::NoSession));
                continue;
            };

            if last_session
                .replace(session.id())
                .is_some_and(|last| last != session.id())
            {
                unlisted.interrupt();
                demand.request_sessions();
            }

            let is_shown = self.0.lock().hosts_requested_at.is_some();
            if is_shown && unlisted.findings() == Err(CheckGap::Pending) {
                demand.request_sessions();
            }

            if let Err(error) = unlisted.step(&session, &revision).await {
                tracing::debug!(%error, "cannot check for unlisted znodes");
            }
            self.0.lock().unlisted = Some(unlisted.findings());
        }
    }

    /// Returns whether the check behind a finding has yet to finish, so that the absence of the
    /// finding proves nothing. These checks need the mirror's session, which may take long to open.
    pub(crate) fn awaits_evidence(&self, finding: &Finding) -> bool {
        let state = self.0.lock();
        match finding.code() {
            FindingCode::QuotaNearlyFull => state.quotas.is_none(),
            FindingCode::UnlistedZnode => {
                matches!(state.unlisted, None | Some(Err(CheckGap::Pending)))
            }
            _ => false,
        }
    }

    /// Polls the quotas. While ZooKeeper does not answer, the last findings are kept.
    async fn watch_quotas(&self, chroot: &ZnodePath, mirror: &Mirror) {
        let mut pause = INTERVAL;
        loop {
            sleep(pause).await;

            if let Some(session) = mirror.session()
                && let Ok(found) = quotas::read(&session.without_chroot(), chroot).await
            {
                pause = INTERVAL.max(PAUSE_PER_QUOTA_REQUEST * found.requests);
                self.0.lock().quotas = Some(found.findings());
            }
        }
    }
}

/// Reads the list of members from the ensemble's configuration. This is skipped while the mirror is
/// stale, because waiting for the mirror's server would delay the status queries that explain the
/// problem.
async fn refresh_members(sampler: &mut Sampler, mirror: &Mirror) {
    if mirror.current().info.status == ClusterStatus::Stale {
        return;
    }
    let Some(session) = mirror.session() else {
        return;
    };

    let config = match timeout(CONFIG_TIMEOUT, session.ensemble_config()).await {
        Ok(Ok(config)) => Some(config),
        Ok(Err(Error::NoNode | Error::NoAuth)) => None,
        _ => return,
    };
    sampler.update_members(config.as_deref(), &session).await;
}

/// Returns the mirror's session, if its server answers and has a leader.
fn working_session(mirror: &Mirror) -> Option<SessionHandle> {
    match mirror.current().info.status {
        ClusterStatus::Live | ClusterStatus::Scanning => mirror.session(),
        _ => None,
    }
}

fn unresponsive_server(mirror: &Mirror) -> Option<String> {
    let error = mirror.current().info.error.as_ref()?.code();
    if error != MirrorErrorCode::Unresponsive {
        return None;
    }

    Some(mirror.session()?.server()?.to_string())
}

fn own_session(mirror: &Mirror) -> Option<OwnSession> {
    let session = working_session(mirror)?;
    Some(OwnSession {
        id: session.id(),
        server: session.server()?.to_string(),
        request_count: session.reply_count(),
    })
}
