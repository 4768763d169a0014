//! The clock of the page. It ticks once a second and follows the server's clock, so that ages are
//! correct. While the page shows the past, it stands still at that moment. For the files of a data
//! directory, their end is the present.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::{Capabilities, Timestamp};

use crate::router::Router;
use crate::timeline::TimeRange;

/// A difference from the server's clock that is smaller than this is put down to network latency.
const TOLERANCE_MS: i64 = 250;

#[derive(Clone, Copy)]
pub(crate) struct Clock {
    present: RwSignal<i64>,
    /// The server's time minus the browser's time, in milliseconds.
    offset: StoredValue<i64>,
    /// The moment in the past that the page shows.
    pub(crate) moment: Memo<Option<Timestamp>>,
    /// The moment at which znodes are read. Always `None` if the source does not know the tree of
    /// the past.
    pub(crate) tree_moment: Memo<Option<Timestamp>>,
    /// The period of the files, if the console shows a data directory.
    files: RwSignal<Option<TimeRange>>,
}

impl Clock {
    pub(crate) fn start(router: Router, capabilities: RwSignal<Capabilities>) -> Self {
        let files = RwSignal::new(None::<TimeRange>);
        let tree_moment = Memo::new(move |_| {
            let moment = router.route()?.moment_with_past_tree()?;
            if !capabilities.get().past_tree {
                return None;
            }

            Some(moment)
        });
        let moment = Memo::new(move |_| tree_moment.get().or(router.route()?.moment()));

        let clock = Self {
            present: RwSignal::new(browser_time_ms()),
            offset: StoredValue::new(0),
            moment,
            tree_moment,
            files,
        };

        let tick = move || {
            clock
                .present
                .set(browser_time_ms() + clock.offset.get_value());
        };
        let _ = set_interval_with_handle(tick, Duration::from_secs(1));
        clock
    }

    pub(crate) fn synchronize(self, server: Timestamp) {
        let offset = server.0 - browser_time_ms();
        let has_drifted = (offset - self.offset.get_value()).abs() > TOLERANCE_MS;

        if has_drifted && self.files.get_untracked().is_none() {
            self.offset.set_value(offset);
            self.present.set(browser_time_ms() + offset);
        }
    }

    /// Stops the clock at the end of the files. `None` starts it again.
    pub(crate) fn set_files(self, period: Option<TimeRange>) {
        if self.files.get_untracked() != period {
            self.offset.set_value(0);
            self.files.set(period);
        }
    }

    /// The period of the files; `None` on a live cluster. Reactive.
    pub(crate) fn files(self) -> Option<TimeRange> {
        self.files.get()
    }

    /// Returns the time that the page shows, in milliseconds since 1970. Reactive.
    pub(crate) fn now(self) -> i64 {
        self.moment.get().unwrap_or_else(|| self.present()).0
    }

    /// Returns the real time, even while the page shows the past. For a data directory, it returns
    /// the end of the files. Readers are notified once a second.
    pub(crate) fn present(self) -> Timestamp {
        let ticking = Timestamp(self.present.get());
        self.files().map_or(ticking, |period| period.to)
    }

    pub(crate) fn skew(self) -> i64 {
        self.offset.get_value()
    }
}

pub(crate) fn browser_time_ms() -> i64 {
    js_sys::Date::now() as i64
}

pub(crate) fn utc_offset_minutes(moment: Timestamp) -> i64 {
    -(js_sys::Date::new(&(moment.0 as f64).into()).get_timezone_offset() as i64)
}
