//! Limits how many connections, streams, requests or bytes one user or address has in use at once.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_protocol::{AuthMode, Role};

use crate::access::Principal;

/// Counts open permits by key. Clones share the counts.
#[derive(Debug, Clone)]
pub struct Quota<K>(Arc<Mutex<HashMap<K, usize>>>);

/// A part of a quota, which is in use until this value is dropped.
#[derive(Debug)]
pub struct Permit<K: Eq + Hash> {
    quota: Quota<K>,
    key: Option<K>,
    units: usize,
}

impl<K> Default for Quota<K> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<K: Clone + Eq + Hash> Quota<K> {
    /// Returns a permit unless `key` has `limit` of them already. Without a key there is no limit.
    pub fn acquire(&self, key: Option<K>, limit: usize) -> Option<Permit<K>> {
        self.acquire_many(key, 1, limit)
    }

    fn acquire_many(&self, key: Option<K>, units: usize, limit: usize) -> Option<Permit<K>> {
        if let Some(key) = &key {
            let mut open = self.0.lock();
            let count = open.get(key).copied().unwrap_or_default();
            if count + units > limit {
                return None;
            }
            open.insert(key.clone(), count + units);
        }

        Some(Permit {
            quota: self.clone(),
            key,
            units,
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

/// Limits the bytes of all request bodies in flight. Its keys are those of [`SharedQuota`].
#[derive(Debug, Default)]
pub struct BodyQuota(Quota<Option<String>>);

impl BodyQuota {
    /// The quota has room for two of the largest plans or uploads, and for smaller bodies beside
    /// them.
    const MAX_BYTES: usize = 56 * 1024 * 1024;
    /// A user who sends slowly leaves room for the largest body of another user.
    const MAX_BYTES_PER_USER: usize = Self::MAX_BYTES / 2;

    /// Returns a permit unless a limit is reached. All callers who cannot act count as one user, so
    /// that they never keep out an operator. Without authentication, operators have only the limit
    /// of the total.
    pub fn acquire(&self, principal: Option<&Principal>, bytes: usize) -> Option<SharedPermit> {
        let user = match principal.filter(|principal| principal.role >= Role::Operator) {
            Some(operator) if operator.mode == AuthMode::None => None,
            Some(operator) => Some(operator.subject.clone()),
            None => Some("viewers".to_owned()),
        };

        let own = self
            .0
            .acquire_many(user.map(Some), bytes, Self::MAX_BYTES_PER_USER)?;
        Some([
            own,
            self.0.acquire_many(Some(None), bytes, Self::MAX_BYTES)?,
        ])
    }

    pub fn used_bytes(&self) -> usize {
        let Self(Quota(counts)) = self;
        counts.lock().get(&None).copied().unwrap_or_default()
    }
}

impl<K: Eq + Hash> Drop for Permit<K> {
    fn drop(&mut self) {
        let Some(key) = &self.key else { return };
        let mut open = self.quota.0.lock();
        if let Some(count) = open.get_mut(key) {
            *count -= self.units;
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
