//! Keeps the earlier values of changed znodes. The oldest values are dropped to stay within a
//! memory limit.

use std::collections::{HashMap, HashSet, VecDeque};

use parking_lot::Mutex;
use zooscope_model::{Difference, Record, Tree, Znode};
use zooscope_protocol::ZnodePath;

/// Records the value that each change replaces, and the last value of a changed znode that is
/// deleted. Changes that follow each other faster than the mirror reads are missed. The values of a
/// znode are dropped when the console may no longer read it.
#[derive(Debug)]
pub struct EarlierValues {
    max_bytes: usize,
    values: Mutex<Values>,
}

#[derive(Debug, Default)]
struct Values {
    by_path: HashMap<ZnodePath, VecDeque<Record>>,
    /// The path of each value, the oldest value first.
    oldest: VecDeque<ZnodePath>,
    bytes: usize,
}

fn memory_bytes(path: &ZnodePath, value: &Record) -> usize {
    const OVERHEAD_BYTES: usize = 256;
    OVERHEAD_BYTES + 2 * path.as_str().len() + value.data.len()
}

impl EarlierValues {
    pub(super) fn new(max_bytes: usize) -> Self {
        Self {
            max_bytes,
            values: Mutex::default(),
        }
    }

    /// Records the values that differ between two trees. Returns the znodes that the console may no
    /// longer read.
    pub(super) fn record<'a>(
        &self,
        before: &Tree,
        after: &Tree,
        differences: &'a [Difference],
    ) -> HashSet<&'a ZnodePath> {
        let mut private = HashSet::new();
        if self.max_bytes == 0 {
            return private;
        }

        let mut has_forgotten = false;
        for Difference { path, .. } in differences {
            let mut values = self.values.lock();
            if after.get(path).is_some_and(|new| !new.readable()) {
                has_forgotten |= values.forget(path);
                private.extend(
                    before
                        .get(path)
                        .is_some_and(Znode::readable)
                        .then_some(path),
                );
                continue;
            }

            let Some(old) = before.get(path).filter(|old| old.readable()) else {
                continue;
            };

            let is_needed = match after.get(path) {
                // Compare the czxids too, because another znode may have been created at the same
                // path.
                Some(new) => {
                    let (old, new) = (old.stat(), new.stat());
                    old.czxid == new.czxid && old.version != new.version
                }
                None => values.by_path.contains_key(path),
            };
            if is_needed {
                values.add(path.clone(), old.record(), self.max_bytes);
            }
        }

        if has_forgotten {
            let Values {
                by_path, oldest, ..
            } = &mut *self.values.lock();
            oldest.retain(|path| by_path.contains_key(path));
        }
        private
    }

    /// Drops all values. This is needed when the tree is dropped, because the console would then
    /// not notice that it has lost permission to read a znode.
    pub(super) fn clear(&self) {
        *self.values.lock() = Values::default();
    }

    /// The earlier values of a znode, the newest first.
    pub fn get(&self, path: &ZnodePath) -> Vec<Record> {
        let values = self.values.lock();
        values
            .by_path
            .get(path)
            .map(|values| values.iter().rev().cloned().collect())
            .unwrap_or_default()
    }
}

impl Values {
    /// Drops the values of a znode, and returns whether it had any. The znode's path stays in
    /// `oldest`.
    fn forget(&mut self, path: &ZnodePath) -> bool {
        let Some(values) = self.by_path.remove(path) else {
            return false;
        };
        self.bytes -= values
            .iter()
            .map(|value| memory_bytes(path, value))
            .sum::<usize>();
        true
    }

    fn add(&mut self, path: ZnodePath, value: Record, max_bytes: usize) {
        self.bytes += memory_bytes(&path, &value);
        self.by_path
            .entry(path.clone())
            .or_default()
            .push_back(value);
        self.oldest.push_back(path);

        while self.bytes > max_bytes
            && let Some(path) = self.oldest.pop_front()
        {
            let Some(values) = self.by_path.get_mut(&path) else {
                continue;
            };

            if let Some(value) = values.pop_front() {
                self.bytes -= memory_bytes(&path, &value);
            }
            if values.is_empty() {
                self.by_path.remove(&path);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use zooscope_model::{Coverage, diff};

    use zooscope_protocol::{Stat, Zxid};

    use super::*;

    fn path(path: &str) -> ZnodePath {
        ZnodePath::parse(path).unwrap()
    }

    fn with_znode(tree: &Tree, znode: &str, czxid: i64, version: i32, data: &[u8]) -> Tree {
        let mut tree = tree.clone();
        let stat = Stat {
            czxid: Zxid(czxid),
            version,
            ..Stat::default()
        };
        tree.put(
            &path(znode),
            Record {
                stat,
                data: data.into(),
                is_null: false,
                readable: true,
                coverage: Coverage::Full,
            },
        );

        tree
    }

    fn record(earlier: &EarlierValues, before: &Tree, after: &Tree) {
        earlier.record(before, after, &diff(before, after));
    }

    fn versions(earlier: &EarlierValues, znode: &str) -> Vec<i32> {
        earlier
            .get(&path(znode))
            .iter()
            .map(|value| value.stat.version)
            .collect()
    }

    #[test]
    fn only_replaced_data_is_recorded() {
        let earlier = EarlierValues::new(10_000);
        let first = with_znode(&Tree::default(), "/a", 1, 0, b"one");
        let second = with_znode(&first, "/a", 1, 1, b"two");
        let third = with_znode(&second, "/a", 1, 4, b"three");
        let recreated = with_znode(&third, "/a", 9, 0, b"new");
        record(&earlier, &Tree::default(), &first);
        for (before, after) in [(&first, &second), (&second, &third), (&third, &recreated)] {
            record(&earlier, before, after);
        }

        assert_eq!(
            versions(&earlier, "/a"),
            [1, 0],
            "the newest first, without the deleted znode"
        );
        assert_eq!(&*earlier.get(&path("/a"))[0].data, b"two");
    }

    #[test]
    fn last_value_is_recorded_if_znode_was_changed() {
        let earlier = EarlierValues::new(10_000);
        let first = with_znode(
            &with_znode(&Tree::default(), "/a", 1, 0, b"one"),
            "/b",
            2,
            0,
            b"one",
        );
        let second = with_znode(&first, "/a", 1, 1, b"two");
        record(&earlier, &first, &second);
        record(&earlier, &second, &Tree::default());
        assert_eq!(versions(&earlier, "/a"), [1, 0]);
        assert_eq!(versions(&earlier, "/b"), [0; 0], "it never changed");
    }

    #[test]
    fn values_of_a_private_znode_are_dropped() {
        let earlier = EarlierValues::new(10_000);
        let paths = ["/a", "/c"];
        let with_version = |version| {
            paths.iter().fold(Tree::default(), |tree, znode| {
                with_znode(&tree, znode, 1, version, b"x")
            })
        };

        record(&earlier, &with_version(0), &with_version(1));

        let mut private = with_version(1);
        private.put(
            &path("/a"),
            Record {
                readable: false,
                ..Record::default()
            },
        );
        record(&earlier, &with_version(1), &private);

        assert_eq!(paths.map(|znode| versions(&earlier, znode).len()), [0, 1]);
        assert_eq!(earlier.values.lock().oldest, [path("/c")]);
    }

    #[test]
    fn oldest_values_are_dropped_first() {
        let earlier = EarlierValues::new(3 * 1_500);
        let mut tree = with_znode(
            &with_znode(&Tree::default(), "/a", 1, 0, &[0; 1_000]),
            "/b",
            2,
            0,
            &[0; 1_000],
        );

        for version in 1..6 {
            let znode = if version == 1 { "/a" } else { "/b" };
            let next = with_znode(
                &tree,
                znode,
                if version == 1 { 1 } else { 2 },
                version,
                &[0; 1_000],
            );
            record(&earlier, &tree, &next);
            tree = next;
        }

        assert_eq!(versions(&earlier, "/a"), [0; 0]);
        assert_eq!(versions(&earlier, "/b"), [4, 3, 2]);
        assert!(earlier.values.lock().bytes <= 3 * 1_500);
    }
}
