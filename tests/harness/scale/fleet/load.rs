//! The work of the fleet's clients, in 100 steps a second.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tokio::task::JoinSet;
use zooscope_protocol::Timestamp;

use super::server::{DIRECTORIES, Server, hex, service_member, uuid};
use super::session::{ANY_VERSION, Error, Mode, Session};
use crate::clock;
use crate::random::Random;

const HOLDS_PER_SECOND: usize = 150;
const WRITES_PER_SECOND: usize = 700;
const VISITS_PER_SECOND: usize = 20;
const FAILED_WRITES_PER_SECOND: usize = 50;
pub(super) const JOBS_PER_SECOND: usize = HOLDS_PER_SECOND + WRITES_PER_SECOND;

const STEPS_PER_SECOND: usize = 100;
const HOLD_TIME: Duration = Duration::from_millis(200);
const VISIT_TIME: Duration = Duration::from_secs(5);
const STATUS_BYTES: usize = 300;

/// The running load. It stops on drop, which leaves the server's sessions unusable.
#[derive(Debug)]
pub struct Load {
    _task: JoinSet<()>,
    clients: Arc<Clients>,
}

/// A hold, as its client saw it.
#[derive(Debug, Clone)]
pub(super) struct Hold {
    pub(super) lock: String,
    pub(super) contender: String,
    pub(super) middle: Timestamp,
}

#[derive(Debug)]
struct Clients {
    connect: String,
    sessions: Arc<[Session]>,
    random: Mutex<Random>,
    has_churn: AtomicBool,
    finished_jobs: AtomicU64,
    holds: Mutex<Vec<Hold>>,
    first_error: Mutex<Option<Error>>,
}

#[derive(Debug, Clone, Copy)]
enum Job {
    Hold,
    Write,
    Visit,
    FailedWrite,
}

impl Load {
    pub(super) fn start(server: &Server) -> Self {
        let clients = Arc::new(Clients {
            connect: server.connect(),
            sessions: server.sessions.clone(),
            random: Mutex::new(Random::seeded("load")),
            has_churn: AtomicBool::new(false),
            finished_jobs: AtomicU64::new(0),
            holds: Mutex::default(),
            first_error: Mutex::default(),
        });

        let mut task = JoinSet::new();
        task.spawn(clients.clone().run());
        Self {
            _task: task,
            clients,
        }
    }

    /// Adds transactions without an event: sessions that come and go, and writes that fail.
    pub(super) fn add_churn(&self) {
        self.clients.has_churn.store(true, Ordering::Relaxed);
    }

    /// Returns the number of holds and status writes so far. Fails if any job has not gone as
    /// planned.
    pub(super) fn finished_jobs(&self) -> Result<u64, Error> {
        match self.clients.first_error.lock().take() {
            Some(error) => Err(error),
            None => Ok(self.clients.finished_jobs.load(Ordering::Relaxed)),
        }
    }

    /// Returns the finished holds, the oldest first.
    pub(super) fn holds(&self) -> Vec<Hold> {
        self.clients.holds.lock().clone()
    }
}

impl Clients {
    async fn run(self: Arc<Self>) {
        let mut ticks = tokio::time::interval(Duration::from_secs(1) / STEPS_PER_SECOND as u32);
        let mut jobs = JoinSet::new();

        for step in 0..usize::MAX {
            ticks.tick().await;
            while jobs.try_join_next().is_some() {}

            let churn = usize::from(self.has_churn.load(Ordering::Relaxed));
            for (job, per_second) in [
                (Job::Hold, HOLDS_PER_SECOND),
                (Job::Write, WRITES_PER_SECOND),
                (Job::Visit, VISITS_PER_SECOND * churn),
                (Job::FailedWrite, FAILED_WRITES_PER_SECOND * churn),
            ] {
                // This is the number of jobs that are due before a step. Rounding the total, and
                // not the share of each step, keeps rates such as 1.5 jobs a step exact.
                let due_before = |step: usize| step * per_second / STEPS_PER_SECOND;
                for number in due_before(step)..due_before(step + 1) {
                    jobs.spawn(self.clone().perform(job, number));
                }
            }
        }
    }

    async fn perform(self: Arc<Self>, job: Job, number: usize) {
        let result = match job {
            Job::Hold => self.hold(number).await,
            Job::Write => self.write_status(ANY_VERSION).await,
            Job::Visit => self.visit(number).await,
            Job::FailedWrite => self.fail_write(number).await,
        };

        if let Err(error) = result {
            self.first_error.lock().get_or_insert(error);
        } else if matches!(job, Job::Hold | Job::Write) {
            self.finished_jobs.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Takes a lock on a new directory, as the users of Curator do. ZooKeeper deletes the empty
    /// containers once a minute.
    async fn hold(&self, number: usize) -> Result<(), Error> {
        let session = self.any_session();
        let lock = format!("/locks/order-{number}");
        let prefix = format!("{lock}/_c_{}-lock-", uuid(&mut self.random.lock()));

        session.create(&lock, "", Mode::Container).await?;
        let contender = session
            .create(&prefix, "10.1.2.3", Mode::EphemeralSequential)
            .await?;

        tokio::time::sleep(HOLD_TIME / 2).await;
        let middle = clock::now();
        tokio::time::sleep(HOLD_TIME / 2).await;

        session.delete(&contender).await?;
        self.holds.lock().push(Hold {
            lock,
            contender,
            middle,
        });
        Ok(())
    }

    async fn write_status(&self, version: i32) -> Result<(), Error> {
        let path = format!("/status/{}", self.random.lock().pick(0..DIRECTORIES));
        let data = hex(STATUS_BYTES, &mut self.random.lock());
        self.any_session().set_data(&path, &data, version).await
    }

    /// Opens a short session and closes it again. Every second such session registers an ephemeral
    /// znode, so that its end causes an event.
    async fn visit(&self, number: usize) -> Result<(), Error> {
        let session = Session::open(&self.connect).await?;
        if number.is_multiple_of(2) {
            let (path, data) = service_member(number / 2, &mut self.random.lock());
            session.create(&path, &data, Mode::Ephemeral).await?;
        }

        tokio::time::sleep(VISIT_TIME).await;
        session.close().await
    }

    /// Writes with a wrong version, or creates a znode that exists.
    async fn fail_write(&self, number: usize) -> Result<(), Error> {
        let result = if number.is_multiple_of(2) {
            self.write_status(i32::MAX).await
        } else {
            let created = self.any_session().create("/locks", "", Mode::Persistent);
            created.await.map(drop)
        };

        match result {
            Err(Error::Refused(_)) => Ok(()),
            other => other,
        }
    }

    fn any_session(&self) -> &Session {
        &self.sessions[self.random.lock().pick(0..self.sessions.len())]
    }
}
