//! Visits the item rows of one queue across the recording files, the newest first, up to a limited
//! number of rows.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::path::Path;

use parking_lot::Mutex;
use zooscope_host::storage::open_read_only;
use zooscope_protocol::{SessionId, Timestamp, ZnodePath};

use crate::recorder::periods::Periods;
use crate::recorder::reader::{Scope, for_each_item, read_addresses};
use crate::recorder::row::Row;
use crate::recorder::unless_damaged;

/// An item is written a little after it has left, so it may be in the next file.
const MAX_WRITE_DELAY_MS: i64 = 10_000;

/// A pass through the rows of one queue.
pub(super) struct Scan<'a> {
    scope: Scope<'a>,
    rows_left: usize,
    /// The time back to which the scan has visited all rows.
    since: Option<Timestamp>,
}

type Addresses = BTreeMap<SessionId, String>;

impl<'a> Scan<'a> {
    pub(super) fn new(
        queue: &'a ZnodePath,
        from: Timestamp,
        to: Timestamp,
        max_rows: usize,
    ) -> Self {
        Self {
            scope: Scope {
                from,
                to,
                lock: Some(queue),
            },
            rows_left: max_rows,
            since: None,
        }
    }

    /// Visits the rows, the newest first, and returns the time back to which the scan got. Returns
    /// `None` if items were not recorded for any part of the range.
    pub(super) fn run(
        mut self,
        periods: &Mutex<Periods>,
        mut visit: impl FnMut(&Row, &Addresses) -> ControlFlow<()>,
    ) -> rusqlite::Result<Option<Timestamp>> {
        let Scope { from, to, .. } = self.scope;
        let written_by = Timestamp(to.0.saturating_add(MAX_WRITE_DELAY_MS));
        let files = periods.lock().readable_files(written_by);

        for file in files.iter().rev() {
            let Some(item_rows) = file.item_rows else {
                break;
            };
            if item_rows > 0 {
                let read = self.read_file(&file.path, &mut visit);
                if unless_damaged(periods, file, read)? != Some(ControlFlow::Continue(())) {
                    break;
                }
            }

            self.since = Some(file.since.max(from));
            if file.since <= from {
                break;
            }
        }
        Ok(self.since.filter(|since| *since <= to))
    }

    fn read_file(
        &mut self,
        file: &Path,
        visit: &mut impl FnMut(&Row, &Addresses) -> ControlFlow<()>,
    ) -> rusqlite::Result<ControlFlow<()>> {
        let mut file = open_read_only(file)?;
        let file = file.transaction()?;
        let addresses = read_addresses(&file)?;
        let scope = self.scope;

        for_each_item(&file, &scope, |row| {
            if !(scope.from..=scope.to).contains(&row.since) {
                return ControlFlow::Continue(());
            }
            if self.rows_left == 0 {
                return ControlFlow::Break(());
            }

            self.rows_left -= 1;
            self.since = Some(row.since);
            match row.lock.as_ref() == scope.lock {
                true => visit(&row, &addresses),
                false => ControlFlow::Continue(()),
            }
        })
    }
}
