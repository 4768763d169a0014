//! A fault that stays away for a while after the user has fixed it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// The time from a fix to the return of the fault.
pub(crate) const FIX_DURATION: Duration = Duration::from_secs(5 * 60);

/// Shared by several clients, of which at most one has the fault.
#[derive(Debug, Clone)]
pub(crate) struct Fault(Arc<Mutex<State>>);

#[derive(Debug)]
enum State {
    DueAt(Instant),
    Active,
}

/// Dropping it fixes the fault.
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
        *self.0.state() = State::DueAt(Instant::now() + FIX_DURATION);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fixed_fault_returns_later() {
        let start = Instant::now();
        let fault = Fault::due_at(start);
        let active = fault.begin(start).unwrap();
        assert!(fault.begin(start + 2 * FIX_DURATION).is_none());

        drop(active);
        assert!(fault.begin(start + FIX_DURATION / 2).is_none());
        assert!(fault.begin(Instant::now() + FIX_DURATION).is_some());
    }
}
