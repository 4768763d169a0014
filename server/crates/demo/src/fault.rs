//! A fault that stays away for a while after the user has cured it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The time from a cure to the return of the fault.
pub(crate) const CURE_DURATION: Duration = Duration::from_secs(5 * 60);

/// Shared by several clients, of which at most one has the fault.
#[derive(Debug, Clone)]
pub(crate) struct Fault(Arc<Mutex<State>>);

#[derive(Debug)]
enum State {
    DueAt(Instant),
    Active,
}

/// Dropping it cures the fault.
#[derive(Debug)]
pub(crate) struct ActiveFault(Fault);

impl Fault {
    pub(crate) fn due_at(time: Instant) -> Self {
        Self(Arc::new(Mutex::new(State::DueAt(time))))
    }

    /// `None` unless the fault is due.
    pub(crate) fn begin(&self, now: Instant) -> Option<ActiveFault> {
        let mut state = self.state();
        let is_due = matches!(*state, State::DueAt(time) if now >= time);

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
        *self.0.state() = State::DueAt(Instant::now() + CURE_DURATION);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cured_fault_returns_later() {
        let start = Instant::now();
        let fault = Fault::due_at(start);
        let active = fault.begin(start).unwrap();
        assert!(fault.begin(start + 2 * CURE_DURATION).is_none());

        drop(active);
        assert!(fault.begin(start + CURE_DURATION / 2).is_none());
        assert!(fault.begin(Instant::now() + CURE_DURATION).is_some());
    }
}
