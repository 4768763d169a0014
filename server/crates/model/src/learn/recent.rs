//! A map that forgets the entries that have not been written for a while.

use imbl::OrdMap;

use crate::set_entry;

/// Keeps the last `KEPT` keys that were written, and at most twice as many. A clone costs two
/// pointers.
///
/// New entries go into `current`. When that map is full, it replaces `earlier`, whose entries are
/// dropped.
#[derive(Debug, Clone)]
pub(crate) struct RecentMap<K: Ord, V, const KEPT: usize> {
    current: OrdMap<K, V>,
    earlier: OrdMap<K, V>,
}

impl<K: Ord, V, const KEPT: usize> Default for RecentMap<K, V, KEPT> {
    fn default() -> Self {
        Self {
            current: OrdMap::new(),
            earlier: OrdMap::new(),
        }
    }
}

impl<K: Ord + Clone, V: Clone, const KEPT: usize> RecentMap<K, V, KEPT> {
    pub(crate) fn get(&self, key: &K) -> Option<&V> {
        self.current.get(key).or_else(|| self.earlier.get(key))
    }

    pub(crate) fn insert(&mut self, key: K, value: V) {
        if self.current.len() >= KEPT {
            self.earlier = std::mem::take(&mut self.current);
        }
        self.current.insert(key, value);
    }

    /// Inserts an entry, unless the same entry was written recently. Skipping the write avoids
    /// copying a shared map.
    pub(crate) fn renew(&mut self, key: K, value: V)
    where
        V: PartialEq,
    {
        if self.current.get(&key) != Some(&value) {
            self.insert(key, value);
        }
    }

    pub(crate) fn remove(&mut self, key: &K) {
        set_entry(&mut self.current, key, None);
        set_entry(&mut self.earlier, key, None);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn busy_key_outlasts_a_flood_of_others() {
        let mut map = RecentMap::<u32, u32, 10>::default();
        map.insert(0, 0);

        for key in 1..1_000 {
            map.insert(key, 0);
            map.insert(0, map.get(&0).unwrap() + 1);
            assert!(map.current.len() + map.earlier.len() <= 20);
        }
        assert_eq!((map.get(&0), map.get(&1)), (Some(&999), None));
    }
}
