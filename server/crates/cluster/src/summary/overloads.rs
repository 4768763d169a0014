//! Finds out from the sums why clients wait at the overloaded locks.

use std::time::{Duration, Instant};

use zooscope_model::explanation::{Past, explain_lock};
use zooscope_protocol::Timestamp;
use zooscope_protocol::access::redact::Unrestricted;

use super::Summary;
use crate::database::is_due;
use crate::sums::Scope;

const EXPLAIN_INTERVAL: Duration = Duration::from_secs(30);

impl Summary {
    /// Determines the main causes of waiting at overloaded locks, and passes them to the mirror.
    /// The findings about those locks appear even before their causes are known.
    pub(crate) fn explain_overloads(&self, now: Instant) {
        const MAX_LOCKS: usize = 100;
        /// How far before the start of an overload the analysis begins. The cause may predate the
        /// first timeout, and is compared with the time before it.
        const LEAD_MS: i64 = 30 * 60 * 1_000;

        let revision = self.mirror.current();
        let (locks, starts): (Vec<_>, Vec<_>) = (revision.overloaded_locks().take(MAX_LOCKS))
            .map(|(path, since)| (path.clone(), since))
            .unzip();
        let Some(since) = starts.into_iter().min() else {
            return self.mirror.set_wait_causes(Default::default());
        };
        if !is_due(&mut self.explained_at.lock(), EXPLAIN_INTERVAL, now) {
            return;
        }

        let range = (Timestamp(since.0 - LEAD_MS), self.mirror.clock().now());
        if let Ok(sums) =
            (self.sums).read(range, Scope::LocksSinceRecorded, &Unrestricted, &revision)
        {
            let past = Past::only(&sums);
            let causes = locks.into_iter().filter_map(|lock| {
                let cause = explain_lock(&past, &lock, range)?
                    .causes
                    .first()?
                    .fact()?
                    .clone();
                Some((lock, cause))
            });
            self.mirror.set_wait_causes(causes.collect());
        }
    }
}
