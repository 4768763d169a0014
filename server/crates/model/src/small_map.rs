//! A persistent ordered map that takes little memory while it is small.
//!
//! A B-tree of `imbl` allocates room for 16 entries even if it has one, and most directories and
//! families are that small.

use std::cmp::Ordering;
use std::ops::{Bound, RangeBounds};
use std::sync::Arc;

use either::Either::{Left, Right};
use equivalent::Comparable;
use imbl::OrdMap;
use imbl::ordmap::DiffItem;

const MAX_SMALL: usize = 16;

/// An ordered map. Cloning it copies only a pointer, and a change takes logarithmic time.
#[derive(Debug, Clone)]
pub(crate) enum SmallMap<K: Ord, V> {
    /// The entries are sorted by key.
    Small(Arc<[(K, V)]>),
    Large(OrdMap<K, V>),
}

/// An ordered set, stored as the keys of a [`SmallMap`].
#[derive(Debug, Clone)]
pub(crate) struct SmallSet<T: Ord>(SmallMap<T, ()>);

impl<K: Ord + Clone, V: Clone> SmallMap<K, V> {
    /// The keys must be ascending and unique.
    pub(crate) fn from_sorted(entries: Vec<(K, V)>) -> Self {
        if entries.is_empty() {
            return Self::default();
        }
        if entries.len() <= MAX_SMALL {
            return Self::Small(entries.into());
        }

        // Insert the entries at even indexes first, then those at odd indexes. Ascending inserts
        // leave the nodes of the B-tree half empty, and the second pass fills them.
        let even = entries.iter().step_by(2);
        let odd = entries.iter().skip(1).step_by(2);
        Self::Large(even.chain(odd).cloned().collect())
    }

    pub(crate) fn len(&self) -> usize {
        match self {
            Self::Small(entries) => entries.len(),
            Self::Large(map) => map.len(),
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.len() == 0
    }

    pub(crate) fn get(&self, key: &(impl Comparable<K> + ?Sized)) -> Option<&V> {
        self.get_key_value(key).map(|(_, value)| value)
    }

    pub(crate) fn get_key_value(&self, key: &(impl Comparable<K> + ?Sized)) -> Option<(&K, &V)> {
        match self {
            Self::Small(entries) => {
                let (key, value) = &entries[search(entries, key).ok()?];
                Some((key, value))
            }
            Self::Large(map) => map.get_key_value(key),
        }
    }

    pub(crate) fn get_mut(&mut self, key: &(impl Comparable<K> + ?Sized)) -> Option<&mut V> {
        match self {
            Self::Small(entries) => {
                let index = search(entries, key).ok()?;
                Some(&mut Arc::make_mut(entries)[index].1)
            }
            Self::Large(map) => map.get_mut(key),
        }
    }

    /// Inserts an entry, and returns the earlier value. If an equal key exists, the key is replaced
    /// too.
    pub(crate) fn insert(&mut self, key: K, value: V) -> Option<V> {
        let entries = match self {
            Self::Small(entries) => entries,
            Self::Large(map) => return map.insert(key, value),
        };

        match search(entries, &key) {
            Ok(index) => {
                let entry = &mut Arc::make_mut(entries)[index];
                Some(std::mem::replace(entry, (key, value)).1)
            }
            Err(index) => {
                let (before, after) = entries.split_at(index);
                let before = before.iter().cloned();
                let all = before.chain([(key, value)]).chain(after.iter().cloned());

                *self = if entries.len() < MAX_SMALL {
                    Self::Small(all.collect())
                } else {
                    Self::Large(all.collect())
                };
                None
            }
        }
    }

    pub(crate) fn remove(&mut self, key: &(impl Comparable<K> + ?Sized)) -> Option<V> {
        match self {
            Self::Small(entries) => {
                let index = search(entries, key).ok()?;
                let removed = entries[index].1.clone();
                let others = entries[..index].iter().chain(&entries[index + 1..]);
                *entries = others.cloned().collect();
                Some(removed)
            }
            Self::Large(map) => {
                let removed = map.remove(key);

                // Switch back only at half the size, so that a map of about 16 entries does not
                // switch with each change.
                if map.len() <= MAX_SMALL / 2 {
                    *self = Self::Small(std::mem::take(map).into_iter().collect());
                }
                removed
            }
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = (&K, &V)> {
        match self {
            Self::Small(entries) => Left(entries.iter().map(|(key, value)| (key, value))),
            Self::Large(map) => Right(map.iter()),
        }
    }

    pub(crate) fn range<R, Q>(
        &self,
        range: R,
    ) -> impl DoubleEndedIterator<Item = (&K, &V)> + use<'_, K, V, R, Q>
    where
        R: RangeBounds<Q>,
        Q: Comparable<K> + ?Sized,
    {
        let entries = match self {
            Self::Small(entries) => entries,
            Self::Large(map) => return Right(map.range(range)),
        };

        // `below` counts the entries that are less than a key, and `up_to` also counts an equal
        // one.
        let below = |key: &Q| search(entries, key).unwrap_or_else(|index| index);
        let up_to = |key: &Q| search(entries, key).map_or_else(|index| index, |index| index + 1);
        let start = match range.start_bound() {
            Bound::Included(key) => below(key),
            Bound::Excluded(key) => up_to(key),
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(key) => up_to(key),
            Bound::Excluded(key) => below(key),
            Bound::Unbounded => entries.len(),
        };

        let within = entries.get(start..end).unwrap_or_default();
        Left(within.iter().map(|(key, value)| (key, value)))
    }

    /// Returns the changes that turn this map into `other`, sorted by key. Parts that both maps
    /// share are skipped.
    pub(crate) fn diff<'a>(
        &'a self,
        other: &'a Self,
    ) -> impl Iterator<Item = DiffItem<'a, 'a, K, V>>
    where
        V: PartialEq,
    {
        if let (Self::Large(old), Self::Large(new)) = (self, other) {
            return Right(old.diff(new));
        }

        let mut old = self.iter().peekable();
        let mut new = other.iter().peekable();
        Left(std::iter::from_fn(move || {
            loop {
                // Merge the two sorted lists: advance the side with the smaller key, or both sides
                // if the keys are equal.
                let order = match (old.peek(), new.peek()) {
                    (Some((old, _)), Some((new, _))) => old.cmp(new),
                    (Some(_), None) => Ordering::Less,
                    (None, _) => Ordering::Greater,
                };

                match (
                    old.next_if(|_| order.is_le()),
                    new.next_if(|_| order.is_ge()),
                ) {
                    (Some(old), Some(new)) if old.1 == new.1 => {}
                    (Some(old), Some(new)) => return Some(DiffItem::Update { old, new }),
                    (Some((key, value)), None) => return Some(DiffItem::Remove(key, value)),
                    (None, Some((key, value))) => return Some(DiffItem::Add(key, value)),
                    (None, None) => return None,
                }
            }
        }))
    }
}

fn search<K, V>(entries: &[(K, V)], key: &(impl Comparable<K> + ?Sized)) -> Result<usize, usize> {
    entries.binary_search_by(|(other, _)| key.compare(other).reverse())
}

impl<T: Ord + Clone> SmallSet<T> {
    /// The items must be unique.
    pub(crate) fn of(mut items: Vec<T>) -> Self {
        items.sort_unstable();
        let entries = items.into_iter().map(|item| (item, ()));
        Self(SmallMap::from_sorted(entries.collect()))
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn contains(&self, item: &T) -> bool {
        self.0.get(item).is_some()
    }

    pub(crate) fn first(&self) -> Option<&T> {
        match &self.0 {
            SmallMap::Small(entries) => Some(&entries.first()?.0),
            SmallMap::Large(map) => Some(&map.get_min()?.0),
        }
    }

    pub(crate) fn last(&self) -> Option<&T> {
        match &self.0 {
            SmallMap::Small(entries) => Some(&entries.last()?.0),
            SmallMap::Large(map) => Some(&map.get_max()?.0),
        }
    }

    pub(crate) fn insert(&mut self, item: T) {
        self.0.insert(item, ());
    }

    pub(crate) fn remove(&mut self, item: &T) {
        self.0.remove(item);
    }

    /// Removes `old` and inserts `new`. The set stays shared if they are equal.
    pub(crate) fn replace(&mut self, old: Option<T>, new: Option<T>) {
        if old == new {
            return;
        }

        if let Some(old) = old {
            self.remove(&old);
        }
        if let Some(new) = new {
            self.insert(new);
        }
    }

    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &T> {
        self.0.iter().map(|(item, ())| item)
    }

    pub(crate) fn range<R: RangeBounds<T>>(
        &self,
        range: R,
    ) -> impl DoubleEndedIterator<Item = &T> + use<'_, T, R> {
        self.0.range(range).map(|(item, ())| item)
    }
}

impl<K: Ord + Clone> SmallMap<K, u32> {
    /// Decrements the count of `old` and increments the count of `new`. A key whose count is 0 is
    /// not stored.
    pub(crate) fn recount(&mut self, old: Option<K>, new: Option<K>) {
        if old == new {
            return;
        }

        if let Some(old) = old {
            match self.get_mut(&old) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.remove(&old)),
            }
        }
        if let Some(new) = new {
            self.insert(new.clone(), self.count(&new).saturating_add(1));
        }
    }

    pub(crate) fn count(&self, key: &K) -> u32 {
        self.get(key).copied().unwrap_or(0)
    }
}

impl<K: Ord, V> Default for SmallMap<K, V> {
    fn default() -> Self {
        Self::Small(Arc::default())
    }
}

impl<T: Ord> Default for SmallSet<T> {
    fn default() -> Self {
        Self(SmallMap::default())
    }
}

impl<K: Ord + Clone, V: Clone + PartialEq> PartialEq for SmallMap<K, V> {
    fn eq(&self, other: &Self) -> bool {
        self.len() == other.len() && self.diff(other).next().is_none()
    }
}

impl<T: Ord + Clone> PartialEq for SmallSet<T> {
    fn eq(&self, other: &Self) -> bool {
        self.0 == other.0
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn bound() -> impl Strategy<Value = Bound<u8>> {
        prop_oneof![
            (0..40_u8).prop_map(Bound::Included),
            (0..40_u8).prop_map(Bound::Excluded),
            Just(Bound::Unbounded),
        ]
    }

    proptest! {
        #[test]
        fn map_behaves_like_a_b_tree_at_every_size(
            inserts in prop::collection::vec((0..40_u8, 0..3_u8), 0..60),
            removals in prop::collection::vec(0..40_u8, 0..120),
            range in (bound(), bound()),
        ) {
            let inserts = inserts.into_iter().map(|(key, value)| (key, Some(value)));
            let removals = removals.into_iter().map(|key| (key, None));
            let mut map = SmallMap::default();
            let mut expected = OrdMap::new();

            for (key, value) in inserts.chain(removals) {
                let (earlier, earlier_expected) = (map.clone(), expected.clone());
                match value {
                    Some(value) => prop_assert_eq!(map.insert(key, value), expected.insert(key, value)),
                    None => prop_assert_eq!(map.remove(&key), expected.remove(&key)),
                }

                let within = expected.iter().filter(|(key, _)| range.contains(*key));
                prop_assert!(map.range(range).eq(within));
                prop_assert!(earlier.diff(&map).eq(earlier_expected.diff(&expected)));
                prop_assert!(map == SmallMap::from_sorted(expected.clone().into_iter().collect()));
            }
        }
    }
}
