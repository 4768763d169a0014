//! Limits how many connections, streams or requests one user or address has open at once.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_protocol::AuthMode;

use crate::access::Principal;

/// Counts open permits by key. Clones share the counts.
#[derive(Debug, Clone)]
pub struct Quota<K>(Arc<Mutex<HashMap<K, usize>>>);

/// One unit of a quota, which is in use until this value is dropped.
#[derive(Debug)]
pub struct Permit<K: Eq + Hash> {
    quota: Quota<K>,
    key: Option<K>,
}

impl<K> Default for Quota<K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: Clone + Eq + Hash> Quota<K> {
    /// Returns a permit unless `key` has `limit` of them already. Without a key there is no limit.
    pub fn acquire(&self, key: Option<K>, limit: usize) -> Option<Permit<K>> {
        if let Some(key) = &key {
            let mut open = self.0.lock();
            let count = open.get(key).copied().unwrap_or_default();
            if count >= limit {
                return None;
            }
            open.insert(key.clone(), count + 1);
        }

        Some(Permit {
            quota: self.clone(),
            key,
        })
    }
}

/// Limits expensive requests in total and for each user, so that one user cannot use up the whole
/// quota. The key `None` counts the total, and `Some(subject)` the requests of one user.
#[derive(Debug, Default, Clone)]
pub struct SharedQuota(Quota<Option<String>>);

/// The permits that one request holds until they are dropped: one for its user, and one for the
/// total.
pub type SharedPermit = [Permit<Option<String>>; 2];

impl SharedQuota {
    const MAX_OPEN: usize = 4;
    const MAX_OPEN_PER_USER: usize = 2;

    /// Returns a permit unless a limit is reached. Without authentication all callers count as one
    /// user, so only the total is limited.
    pub fn acquire(&self, principal: &Principal) -> Option<SharedPermit> {
        let is_signed_in = principal.mode != AuthMode::None;
        let user = is_signed_in.then(|| Some(principal.subject.clone()));

        let own = self.0.acquire(user, Self::MAX_OPEN_PER_USER)?;
        Some([own, self.0.acquire(Some(None), Self::MAX_OPEN)?])
    }
}

impl<K: Eq + Hash> Drop for Permit<K> {
    fn drop(&mut self) {
        let Some(key) = &self.key else { return };
        let mut open = self.quota.0.lock();
        if let Some(count) = open.get_mut(key) {
            *count -= 1;
            if *count == 0 {
                open.remove(key);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dropped_permit_is_available_again() {
        let quota = Quota::default();
        let first = quota.acquire(Some("ann"), 1).unwrap();
        assert!(quota.acquire(Some("ann"), 1).is_none());
        assert!(quota.acquire(Some("bob"), 1).is_some());
        assert!(quota.acquire(None, 0).is_some());
        drop(first);
        assert!(quota.acquire(Some("ann"), 1).is_some());
        assert!(quota.0.lock().is_empty(), "unused keys take no memory");
    }
}
