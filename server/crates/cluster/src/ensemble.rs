//! Watches the health of the ZooKeeper servers. They are asked directly, so this also works while the mirror has no session.

mod evaluation;
mod lag;
mod quotas;
#[cfg(test)]
mod tests;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};
use zooscope_host::clock;
use zooscope_protocol::ensemble::{Ensemble, EnsembleMark};
use zooscope_protocol::{ClusterStatus, Finding, ZnodePath};

use self::evaluation::{Evaluation, OwnSession, Round};
use crate::mirror::Mirror;
use crate::options::Options;
use crate::servers::Sampler;
use crate::zookeeper::Error;

pub use quotas::{HardQuota, hard_quotas};

const INTERVAL: Duration = Duration::from_secs(2);
const CONFIG_TIMEOUT: Duration = Duration::from_millis(500);
/// The pause after reading the quotas, for each request that it took.
const PAUSE_PER_QUOTA_REQUEST: Duration = Duration::from_millis(50);
const MAX_UNSAVED_MARKS: usize = 1_000;

/// The health of one ensemble's servers, renewed every two seconds. Clones share it. Nothing that it returns is redacted.
#[derive(Debug, Clone, Default)]
pub struct EnsembleWatcher(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    current: Arc<Ensemble>,
    sample_count: u64,
    quotas: Vec<Finding>,
    unsaved_marks: Vec<EnsembleMark>,
}

impl EnsembleWatcher {
    /// Has no servers before the first answers.
    pub fn current(&self) -> Arc<Ensemble> {
        self.0.lock().current.clone()
    }

    /// Grows with each new value of [`Self::current`].
    pub fn version(&self) -> u64 {
        self.0.lock().sample_count
    }

    /// A fault of a server appears after two successive queries, within six seconds. It is gone with the first good answer.
    pub fn findings(&self) -> Vec<Finding> {
        self.current().findings.clone()
    }

    /// The marks that began or grew since the last call, the oldest first.
    pub(crate) fn take_marks(&self) -> Vec<EnsembleMark> {
        std::mem::take(&mut self.0.lock().unsaved_marks)
    }

    pub(crate) async fn run(self, options: Arc<Options>, mirror: Mirror) {
        tokio::join!(
            self.watch_servers(&options, &mirror),
            self.watch_quotas(options.access.connect.chroot(), &mirror)
        );
    }

    async fn watch_servers(&self, options: &Arc<Options>, mirror: &Mirror) {
        let mut sampler = Sampler::new(options);
        let mut evaluation = Evaluation::default();
        let mut ticks = clock::ticks(INTERVAL);

        loop {
            ticks.tick().await;
            refresh_members(&mut sampler, mirror).await;

            let now = mirror.clock().read();
            let samples = sampler.sample().await;
            let quotas = self.0.lock().quotas.clone();
            let (ensemble, marks) = evaluation.step(Round {
                now,
                samples,
                members: sampler.members(),
                own: own_session(mirror),
                query_count: sampler.query_count(),
                quotas,
            });

            let mut state = self.0.lock();
            state.current = Arc::new(ensemble);
            state.sample_count += 1;
            state.unsaved_marks.extend(marks);
            state.unsaved_marks.truncate(MAX_UNSAVED_MARKS);
        }
    }

    /// Keeps the last findings while ZooKeeper does not answer.
    async fn watch_quotas(&self, chroot: &ZnodePath, mirror: &Mirror) {
        let mut pause = INTERVAL;
        loop {
            sleep(pause).await;

            if let Some(session) = mirror.session()
                && let Ok(found) = quotas::read(&session.without_chroot(), chroot).await
            {
                pause = INTERVAL.max(PAUSE_PER_QUOTA_REQUEST * found.requests);
                self.0.lock().quotas = found.findings();
            }
        }
    }
}

/// Not while the mirror is stale, because waiting for its server would delay the queries that explain why.
async fn refresh_members(sampler: &mut Sampler, mirror: &Mirror) {
    let is_stale = mirror.current().info.status == ClusterStatus::Stale;
    let Some(session) = mirror.session().filter(|_| !is_stale) else {
        return;
    };

    let config = match timeout(CONFIG_TIMEOUT, session.ensemble_config()).await {
        Ok(Ok(config)) => Some(config),
        Ok(Err(Error::NoNode | Error::NoAuth)) => None,
        _ => return,
    };
    sampler.update_members(config.as_deref(), &session).await;
}

/// `None` unless the mirror's server answers and has a leader.
fn own_session(mirror: &Mirror) -> Option<OwnSession> {
    let status = mirror.current().info.status;
    let is_served = matches!(status, ClusterStatus::Live | ClusterStatus::Scanning);
    let session = mirror.session().filter(|_| is_served)?;

    Some(OwnSession {
        id: session.id(),
        server: session.server()?.to_string(),
        request_count: session.reply_count(),
    })
}
