//! A fault that stays away for a while after the user has cured it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The time from a cure to the return of the fault.
pub(crate) const CURE_DURATION: Duration = Duration::from_secs(5 * 60);

/// Shared by several clients, of which at most one has the fault. It is due from the start.
#[derive(Debug, Clone, Default)]
pub(crate) struct Fault(Arc<Mutex<State>>);

#[derive(Debug, Default)]
enum State {
    #[default]
    Due,
    Active,
    Cured(Instant),
}

/// Dropping it cures the fault.
#[derive(Debug)]
pub(crate) struct ActiveFault(Fault);

impl Fault {
    /// `None` unless the fault is due.
    pub(crate) fn begin(&self, now: Instant) -> Option<ActiveFault> {
        let mut state = self.state();
        let is_due = match *state {
            State::Due => true,
            State::Active => false,
            State::Cured(at) => now >= at + CURE_DURATION,
        };

        is_due.then(|| {
            *state = State::Active;
            ActiveFault(self.clone())
        })
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Drop for ActiveFault {
    fn drop(&mut self) {
        *self.0.state() = State::Cured(Instant::now());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cured_fault_returns_later() {
        let fault = Fault::default();
        let start = Instant::now();
        let active = fault.begin(start).unwrap();
        assert!(fault.begin(start + 2 * CURE_DURATION).is_none());

        drop(active);
        assert!(fault.begin(start + CURE_DURATION / 2).is_none());
        assert!(fault.begin(Instant::now() + CURE_DURATION).is_some());
    }
}
