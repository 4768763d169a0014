//! The clock of the page. It ticks once a second and follows the server's clock, so that ages are correct. While the
//! page shows the past, it stands still at that moment.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::Timestamp;

/// Smaller differences are network latency.
const TOLERANCE_MS: i64 = 250;

#[derive(Clone, Copy)]
pub(crate) struct Clock {
    present: RwSignal<i64>,
    offset: StoredValue<i64>,
    /// The moment in the past that the page shows.
    pub(crate) moment: Memo<Option<Timestamp>>,
}

impl Clock {
    pub(crate) fn start(moment: Memo<Option<Timestamp>>) -> Self {
        let clock = Self {
            present: RwSignal::new(browser_time_ms()),
            offset: StoredValue::new(0),
            moment,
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
        if (offset - self.offset.get_value()).abs() > TOLERANCE_MS {
            self.offset.set_value(offset);
            self.present.set(browser_time_ms() + offset);
        }
    }

    /// The time that the page shows. Reactive.
    pub(crate) fn now(self) -> i64 {
        self.moment
            .get()
            .map_or_else(|| self.present.get(), |moment| moment.0)
    }

    /// The real time, also while the page shows the past. Reactive.
    pub(crate) fn present(self) -> Timestamp {
        Timestamp(self.present.get())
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
