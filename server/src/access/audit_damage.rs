//! A shared flag that says whether the audit log is damaged. The log sets it, and the authorizer
//! then refuses all changes.

use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;
use zooscope_protocol::Refusal;

#[derive(Debug, Default)]
pub struct AuditDamage {
    refusal: Mutex<Option<Refusal>>,
    change_count: AtomicU64,
}

impl AuditDamage {
    /// Returns the refusal for a change, or `None` while no damage is known.
    pub fn refusal(&self) -> Option<Refusal> {
        self.refusal.lock().clone()
    }

    pub fn set(&self, refusal: Option<Refusal>) {
        *self.refusal.lock() = refusal;
        self.change_count.fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Relaxed)
    }
}
