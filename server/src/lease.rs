//! Values that can be used once and expire: plans that wait for execution, and approvals.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::{Duration, Instant};

use parking_lot::{Mutex, MutexGuard};

#[derive(Debug)]
pub struct LeaseStore<K, V> {
    lifetime: Duration,
    values: Mutex<Values<K, V>>,
}

/// The values that are neither leased nor expired.
#[derive(Debug)]
pub struct Values<K, V> {
    entries: HashMap<K, Entry<V>>,
    change_count: u64,
}

#[derive(Debug)]
struct Entry<V> {
    value: V,
    /// Distinguishes the entry from a later one with the same key.
    id: u64,
    created_at: Instant,
    is_leased: bool,
}

/// Exclusive use of a value. If the lease is dropped without [`Lease::consume`], the value can be leased again.
#[derive(Debug)]
pub struct Lease<'a, K: Eq + Hash, V> {
    store: &'a LeaseStore<K, V>,
    key: K,
    id: u64,
    pub value: V,
}

impl<K: Clone + Eq + Hash, V: Clone> LeaseStore<K, V> {
    pub fn new(lifetime: Duration) -> Self {
        Self {
            lifetime,
            values: Mutex::new(Values {
                entries: HashMap::new(),
                change_count: 0,
            }),
        }
    }

    pub fn lock(&self) -> MutexGuard<'_, Values<K, V>> {
        let mut values = self.values.lock();
        values
            .entries
            .retain(|_, entry| entry.created_at.elapsed() < self.lifetime);
        values
    }

    pub fn lease(&self, key: K) -> Option<Lease<'_, K, V>> {
        let mut values = self.lock();
        let entry = values
            .entries
            .get_mut(&key)
            .filter(|entry| !entry.is_leased)?;
        entry.is_leased = true;

        let id = entry.id;
        let value = entry.value.clone();
        values.change_count += 1;
        Some(Lease {
            store: self,
            key,
            id,
            value,
        })
    }

    /// Removes all values, leased ones included.
    pub fn clear(&self) {
        let mut values = self.values.lock();
        values.entries.clear();
        values.change_count += 1;
    }

    /// Increases with each change. Expiry is not counted.
    pub fn change_count(&self) -> u64 {
        self.values.lock().change_count
    }
}

impl<K: Clone + Eq + Hash, V> Values<K, V> {
    /// Above this number, a new value replaces the oldest.
    const MAX_VALUES: usize = 1_000;

    pub fn iter(&self) -> impl Iterator<Item = &V> {
        self.entries
            .values()
            .filter(|entry| !entry.is_leased)
            .map(|entry| &entry.value)
    }

    pub fn get_mut(&mut self, key: &K) -> Option<&mut V> {
        self.change_count += 1;
        self.entries
            .get_mut(key)
            .filter(|entry| !entry.is_leased)
            .map(|entry| &mut entry.value)
    }

    pub fn insert(&mut self, key: K, value: V) {
        if self.entries.len() >= Self::MAX_VALUES
            && let Some((oldest, _)) = self
                .entries
                .iter()
                .min_by_key(|(_, entry)| entry.created_at)
        {
            let oldest = oldest.clone();
            self.entries.remove(&oldest);
        }

        self.change_count += 1;
        let entry = Entry {
            value,
            id: self.change_count,
            created_at: Instant::now(),
            is_leased: false,
        };
        self.entries.insert(key, entry);
    }

    pub fn remove(&mut self, key: &K) {
        self.change_count += 1;
        self.entries.remove(key);
    }

    #[cfg(test)]
    pub fn expire(&mut self) {
        let long_ago = Instant::now()
            .checked_sub(Duration::from_secs(86_400))
            .unwrap();
        self.entries
            .values_mut()
            .for_each(|entry| entry.created_at = long_ago);
    }
}

impl<K: Eq + Hash, V: Clone> Lease<'_, K, V> {
    pub fn consume(self) -> V {
        let mut values = self.store.values.lock();
        if values
            .entries
            .get(&self.key)
            .is_some_and(|entry| entry.id == self.id)
        {
            values.entries.remove(&self.key);
        }

        self.value.clone()
    }
}

impl<K: Eq + Hash, V> Drop for Lease<'_, K, V> {
    fn drop(&mut self) {
        let mut values = self.store.values.lock();
        if let Some(entry) = values
            .entries
            .get_mut(&self.key)
            .filter(|entry| entry.id == self.id)
        {
            entry.is_leased = false;
            values.change_count += 1;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn store() -> LeaseStore<&'static str, u8> {
        LeaseStore::new(Duration::from_secs(60))
    }

    #[test]
    fn value_is_leased_again_until_it_is_consumed() {
        let store = store();
        store.lock().insert("a", 1);
        let lease = store.lease("a").unwrap();
        assert!(
            store.lease("a").is_none() && store.lock().iter().next().is_none(),
            "it is in use"
        );

        drop(lease);
        assert_eq!(store.lease("a").unwrap().consume(), 1);
        assert!(store.lease("a").is_none());
    }

    #[test]
    fn dropped_lease_does_not_restore_removed_or_replaced_values() {
        let store = store();
        store.lock().insert("a", 1);
        let lease = store.lease("a").unwrap();
        store.clear();
        drop(lease);
        assert!(store.lease("a").is_none());

        store.lock().insert("a", 1);
        let lease = store.lease("a").unwrap();
        store.lock().insert("a", 2);
        assert_eq!(lease.consume(), 1);
        assert_eq!(store.lease("a").unwrap().value, 2);
    }

    #[test]
    fn values_expire_and_the_oldest_is_replaced_above_the_limit() {
        let store = LeaseStore::new(Duration::from_secs(60));
        for number in 0..=Values::<usize, ()>::MAX_VALUES {
            store.lock().insert(number, ());
        }
        assert_eq!(store.lock().iter().count(), Values::<usize, ()>::MAX_VALUES);
        assert!(store.lease(0).is_none() && store.lease(1).is_some());
        store.lock().expire();
        assert!(store.lease(1).is_none());
    }
}
