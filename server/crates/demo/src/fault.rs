//! A simulated fault that returns some time after the user has fixed it.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

/// How long a fault stays away after the user has fixed it.
pub(crate) const FIX_DURATION: Duration = Duration::from_secs(5 * 60);

/// A fault that several clients share. At most one of them suffers from it at a time.
#[derive(Debug, Clone)]
pub(crate) struct Fault(Arc<Mutex<State>>);

#[derive(Debug)]
enum State {
    DueAt(Instant),
    Active,
}

/// A fault that is happening now. Dropping this value marks the fault as fixed.
#[derive(Debug)]
pub(crate) struct ActiveFault(Fault);

impl Fault {
    pub(crate) fn due_at(time: Instant) -> Self {
        Self(Arc::new(Mutex::new(State::DueAt(time))))
    }

    /// Activates the fault. Returns `None` if it is not due yet, or is already active.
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
