//! Keeps the sums of locks and queues for 14 days, apart from the recording of single holds and
//! items.
//!
//! Sums, such as the waiting time or the number of arrivals, are stored for each time slot, which
//! is called a *column* as in the charts. Each sum is in columns of several widths, from a second
//! to an hour, and the narrow ones expire first.

mod clients;
mod collector;
mod counters;
mod kept_queues;
pub(crate) mod levels;
mod locks;
mod query;
mod queue_counters;
pub(crate) mod queues;
mod reading;
mod stored;
#[cfg(test)]
mod tests;
pub(crate) mod unsettled;
mod write_latency;

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rusqlite::Connection;
use zooscope_host::clock::Clock;
use zooscope_host::retention::RetentionClock;
use zooscope_model::ClusterState;
use zooscope_model::sums::SumsRange;
use zooscope_protocol::Timestamp;
use zooscope_protocol::access::redact::Reader;

use self::collector::Collector;
use self::kept_queues::{KeptQueues, MIN_STAY_MS};
use self::query::RangeQuery;
use self::queues::{QueueBudget, QueueColumn};
use self::reading::read_range;
use crate::database::SummaryDatabase;
use crate::options::Options;

pub use counters::{ContentionCounters, LockCounters};
pub use query::Scope;
pub use queue_counters::{AttemptCounters, ItemCounters, QueueCounters};

/// The longest range that can be read, and the longest part of a data directory that is added up.
pub(crate) const MAX_RANGE_MS: i64 = 400 * 24 * levels::HOUR_MS;
/// A read first saves the newest sums, but at most once in this interval.
const MIN_SAVE_INTERVAL: Duration = Duration::from_millis(500);

/// The sums of one cluster.
#[derive(Debug)]
pub(crate) struct Sums {
    /// The recording thread passes each revision to the collector.
    pub(crate) collector: Mutex<Collector>,
    pub(crate) database: SummaryDatabase,
    clock: Clock,
    /// `None` for a data directory, of which nothing expires.
    retention: Option<Arc<RetentionClock>>,
    budget: QueueBudget,
    queue_bytes: AtomicU64,
    /// The mutex is held during a save, which keeps the sums in order.
    saved_at: Mutex<Option<Instant>>,
}

impl Sums {
    /// Opens the summary database, and upgrades the sums of earlier versions.
    pub(crate) fn open(
        options: &Options,
        clock: &Clock,
        retention: Option<Arc<RetentionClock>>,
    ) -> rusqlite::Result<Arc<Self>> {
        let database = SummaryDatabase::open(&options.data_dir, &options.name, clock)?;
        database.complete_upgrade("lock_sums", locks::upgrade);

        let mut collector = Collector::new(options);
        if retention.is_some() {
            let now = clock.now();
            let followed = database.read_or_log("queues", |database| {
                queues::followed_between(database, Timestamp(now.0 - MIN_STAY_MS), now)
            });
            collector.kept_queues = KeptQueues::restore(followed);
        }

        Ok(Arc::new(Self {
            collector: Mutex::new(collector),
            queue_bytes: database.read_or_log("sums", queues::stored_bytes).into(),
            database,
            clock: clock.clone(),
            retention,
            budget: QueueBudget::new(options.history.keep_days),
            saved_at: Mutex::default(),
        }))
    }

    /// Returns the time from which the age of saved data is measured, to decide what has expired.
    /// For a data directory, it returns 1970.
    pub(crate) fn retention_time(&self) -> Timestamp {
        (self.retention.as_ref()).map_or(Timestamp::default(), |retention| retention.now())
    }

    /// The space that the sums of queues take on disk. They have a budget of their own.
    pub(crate) fn queue_bytes(&self) -> u64 {
        self.queue_bytes.load(Ordering::Relaxed)
    }

    /// Saves the collected sums, unless they were saved less than `interval` ago.
    pub(crate) fn save(&self, interval: Duration) {
        let Some(_saving) = self.database.begin_saving(&self.saved_at, interval) else {
            return;
        };

        let mut collector = self.collector.lock();
        let (locks, queues) = (collector.take(), collector.take_queues());
        drop(collector);

        if !locks.is_empty() || !queues.is_empty() {
            self.database.write(|transaction| {
                locks::save(transaction, &locks, self.retention_time())?;
                self.save_queues(transaction, &queues)
            });
        }
    }

    pub(crate) fn save_queues(
        &self,
        database: &Connection,
        columns: &[QueueColumn],
    ) -> rusqlite::Result<()> {
        if !columns.is_empty() {
            queues::save(database, columns)?;
            let bytes = self.budget.enforce(database, self.retention_time())?;
            self.queue_bytes.store(bytes, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Returns the sums of a range that `reader` may see. `present` shows which locks have turned
    /// out to be elections. This call blocks on SQLite.
    pub(crate) fn read(
        &self,
        (from, to): (Timestamp, Timestamp),
        scope: Scope<'_>,
        reader: &dyn Reader,
        present: &ClusterState,
    ) -> rusqlite::Result<SumsRange> {
        self.save(MIN_SAVE_INTERVAL);

        let query = RangeQuery {
            from,
            to,
            now: self.clock.now(),
            scope,
            reader,
            present,
        };
        self.database.read(|database| read_range(database, &query))
    }
}
