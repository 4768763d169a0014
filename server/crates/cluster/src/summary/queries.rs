//! Answers questions about the long-term history. Each call blocks on SQLite, so make it outside
//! the async runtime.

use std::time::Duration;

use rusqlite::Connection;
use zooscope_host::error_chain;
use zooscope_model::sums::SumsRange;
use zooscope_protocol::Timestamp;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::cluster::ensemble::{Ensemble, EnsembleMark, LoadHistory};

use super::{Summary, load, marks, servers};
use crate::sums::Scope;

impl Summary {
    /// Returns the sums of a range that `reader` may see, with the gaps, elections and outages in
    /// it. All charts and statistics of locks and queues are made from such a range.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn read_sums(
        &self,
        times: (Timestamp, Timestamp),
        scope: Scope<'_>,
        reader: &dyn Reader,
    ) -> rusqlite::Result<SumsRange> {
        let mut range = (self.sums).read(times, scope, reader, &self.mirror.current())?;

        let (from, to) = (times.0.min(range.grid.from), range.until);
        range.gaps.extend(match scope {
            // The gaps of one path would reveal that its subtree was left out.
            Scope::Lock(path) if reader.can_see(path) => self.recorder.gaps_of(path, from, to),
            Scope::Queue(path) | Scope::QueuesSinceRecorded([path])
                if reader.can_see_children(path) =>
            {
                self.recorder.gaps_of(path, from, to)
            }
            _ => self.recorder.gaps(from, to),
        });
        range.marks = self.marks(range.grid.from, to);
        Ok(range)
    }

    /// Returns the last saved state of the ensemble, or an empty state if none was saved.
    pub(crate) fn last_ensemble(&self) -> Ensemble {
        let read = |connection: &Connection| servers::last_state(connection, Timestamp(i64::MAX));
        self.database()
            .read_or_log("states of the servers", read)
            .unwrap_or_default()
    }

    /// Returns the state of the servers at a past time, or `None` if the console was not running
    /// then.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn ensemble_at(&self, at: Timestamp) -> rusqlite::Result<Option<Ensemble>> {
        self.save_servers(Duration::ZERO);
        self.database()
            .read(|connection| servers::state_at(connection, at))
    }

    /// Returns the metrics of the servers in a time range.
    ///
    /// # Errors
    /// If SQLite cannot read the database.
    pub fn load_history(&self, from: Timestamp, to: Timestamp) -> rusqlite::Result<LoadHistory> {
        self.save_servers(Duration::ZERO);
        let history = self
            .database()
            .read(|connection| load::history(connection, from, to))?;
        Ok(LoadHistory {
            marks: self.marks(from, to),
            ..history
        })
    }

    /// Returns the elections and outages in a time range, the oldest first. If the database cannot
    /// be read, the error is logged and the result is empty.
    pub fn marks(&self, from: Timestamp, to: Timestamp) -> Vec<EnsembleMark> {
        let marks = self
            .database()
            .read(|connection| marks::read(connection, from, to));
        marks.unwrap_or_else(|error| {
            let error = error_chain(&error);
            tracing::error!(
                cluster = self.cluster,
                error,
                "cannot read elections and outages"
            );
            Vec::new()
        })
    }
}
