//! The znodes that may have changed since they were last read, and the order in which they are
//! read.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;
use zooscope_model::has_unique_name;
use zooscope_protocol::ZnodePath;

use crate::zookeeper::Error;

/// If more znodes than this are dirty, scanning the whole tree is faster than reading them.
const MAX_PATHS: usize = 500_000;
/// The limit for the total length of the dirty paths. A single path can be 1 MiB long.
const MAX_BYTES: usize = 128 * 1024 * 1024;

/// A path that sorts after its parent. The members of a directory sort by their sequence numbers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Key {
    pub(super) parent: Option<ZnodePath>,
    /// The znode's sequence number, or `None` if it is not a member of a lock or queue.
    pub(super) number: Option<i32>,
    pub(super) path: ZnodePath,
}

/// The znodes of one update, each with the time at which its change was noticed.
pub(super) type Reads = BTreeMap<Key, Instant>;

#[derive(Debug, Default)]
pub(super) struct DirtyPaths {
    by_key: Reads,
    by_time: BTreeSet<(Instant, Key)>,
    /// The sum of the lengths of the paths.
    bytes: usize,
}

impl Key {
    pub(super) fn of(path: ZnodePath) -> Self {
        const DIGITS: usize = 10;

        let text = path.as_str();
        let digits = text
            .get(text.len().saturating_sub(DIGITS)..)
            .filter(|_| has_unique_name(&path));
        Self {
            parent: path.parent(),
            number: digits.and_then(|digits| digits.parse().ok()),
            path,
        }
    }
}

impl DirtyPaths {
    /// Marks a znode as dirty. If it is dirty already, the earlier of the two times is kept.
    pub(super) fn mark(&mut self, path: ZnodePath, since: Instant) {
        let key = Key::of(path);
        match self.by_key.get(&key) {
            Some(earlier) if *earlier <= since => return,
            Some(_) => drop(self.remove(&key)),
            None => {}
        }

        self.bytes += key.path.as_str().len();
        self.by_time.insert((since, key.clone()));
        self.by_key.insert(key, since);
    }

    fn remove(&mut self, key: &Key) -> Option<Instant> {
        let (key, since) = self.by_key.remove_entry(key)?;
        self.bytes -= key.path.as_str().len();
        self.by_time.remove(&(since, key));
        Some(since)
    }

    /// Adds a znode to the reads of an update that is about to be sent, and removes it from the
    /// dirty paths.
    pub(super) fn move_to(&mut self, reads: &mut Reads, key: Key, since: Instant) {
        let since = self.remove(&key).map_or(since, |marked| marked.min(since));
        let planned = reads.entry(key).or_insert(since);
        *planned = since.min(*planned);
    }

    /// Removes and returns about `limit` dirty paths, the oldest first. The directory of each
    /// member is included, even if it is not dirty.
    pub(super) fn take(&mut self, limit: usize) -> Reads {
        let mut reads = Reads::new();
        while reads.len() < limit
            && let Some((since, key)) = self.by_time.first().cloned()
        {
            if let (Some(_), Some(directory)) = (key.number, &key.parent) {
                self.move_to(&mut reads, Key::of(directory.clone()), since);
            }
            self.move_to(&mut reads, key, since);
        }
        reads
    }

    /// The path that [`Self::take`] returns next.
    pub(super) fn first(&self) -> Option<&Key> {
        self.by_time.first().map(|(_, key)| key)
    }

    pub(super) fn oldest(&self) -> Option<Instant> {
        self.by_time.first().map(|(since, _)| *since)
    }

    /// Returns the dirty members of a directory, ordered by their sequence numbers.
    pub(super) fn members_of(&self, directory: &ZnodePath) -> impl Iterator<Item = &Key> {
        let first = Key {
            parent: Some(directory.clone()),
            number: Some(i32::MIN),
            path: directory.clone(),
        };
        let keys = self.by_key.range(first..).map(|(key, _)| key);
        keys.take_while(|key| key.parent.as_ref() == Some(directory))
    }

    /// Fails if so many znodes are dirty that the tree should be scanned again instead.
    pub(super) fn check_size(&self) -> Result<(), Error> {
        if self.by_key.len() <= MAX_PATHS && self.bytes <= MAX_BYTES {
            return Ok(());
        }
        let cause =
            "updates are delayed, because the tree changes faster than the read limit allows";
        Err(Error::Client(cause.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn oldest_are_read_with_parents_first_and_members_in_order() {
        let mut dirty = DirtyPaths::default();
        let start = Instant::now();
        for (second, path) in (0..).zip([
            "/l/a-0000000002",
            "/l/b-0000000001",
            "/a",
            "/l/a-0000000002",
        ]) {
            dirty.mark(
                ZnodePath::parse(path).unwrap(),
                start + Duration::from_secs(second),
            );
        }

        let taken: Vec<_> = dirty
            .take(3)
            .into_keys()
            .map(|key| key.path.to_string())
            .collect();
        assert_eq!(taken, ["/l", "/l/b-0000000001", "/l/a-0000000002"]);
        assert_eq!(dirty.oldest(), Some(start + Duration::from_secs(2)));
    }

    #[test]
    fn too_many_paths_need_a_scan() {
        let mut dirty = DirtyPaths {
            bytes: MAX_BYTES - 4,
            ..DirtyPaths::default()
        };
        let now = Instant::now();
        for path in ["/a", "/a", "/b", "/c"] {
            dirty.check_size().unwrap();
            dirty.mark(ZnodePath::parse(path).unwrap(), now);
        }
        assert!(dirty.check_size().is_err());

        dirty.take(1);
        dirty.check_size().unwrap();
    }
}
