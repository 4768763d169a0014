//! An index that finds the blocks of a table that mention a path. It is stored on the disk as a
//! sequence of sorted runs.

use std::hash::BuildHasher as _;
use std::io;
use std::path::Path;

use foldhash::quality::RandomState;

use crate::spool::Spool;

/// The low bits of a key, which hold the number of a block. The other bits hold the hash of a path.
const BLOCK_MASK: u64 = (1 << 30) - 1;
const KEYS_PER_RUN: usize = if cfg!(test) { 1_000 } else { 1 << 20 };
const KEYS_PER_PAGE: usize = 256;
const KEY_BYTES: usize = size_of::<u64>();

#[derive(Debug)]
pub(crate) struct PathIndex {
    pub(crate) spool: Spool,
    hasher: RandomState,
    /// The sorted runs of keys, the oldest first.
    runs: Vec<Vec<Page>>,
    unsorted: Vec<u64>,
}

#[derive(Debug)]
struct Page {
    first_key: u64,
    offset: u64,
    bytes: u64,
}

impl PathIndex {
    pub(crate) fn create(folder: &Path) -> io::Result<Self> {
        Ok(Self {
            spool: Spool::create(folder)?,
            hasher: RandomState::default(),
            runs: Vec::new(),
            unsorted: Vec::new(),
        })
    }

    /// Records that a block mentions a path. Blocks must be added in ascending order.
    pub(crate) fn add(&mut self, path: &str, block: usize) {
        self.unsorted.push(self.lowest_key(path) | block as u64);
        if self.unsorted.len() >= KEYS_PER_RUN {
            self.flush();
        }
    }

    /// Makes the added paths findable.
    pub(crate) fn flush(&mut self) {
        let mut keys = std::mem::take(&mut self.unsorted);
        keys.sort_unstable();
        keys.dedup();

        let pages = keys.chunks(KEYS_PER_PAGE).map(|keys| {
            let bytes: Vec<u8> = keys.iter().flat_map(|key| key.to_le_bytes()).collect();
            Page {
                first_key: keys[0],
                offset: self.spool.append(&bytes),
                bytes: bytes.len() as u64,
            }
        });
        self.runs.push(pages.collect());
    }

    /// The blocks before `end` that may have the path, the newest first.
    pub(crate) fn blocks(&self, path: &str, end: usize) -> impl Iterator<Item = usize> {
        let lowest = self.lowest_key(path);
        // The keys of this path are those in `lowest..end`. Each run is read backwards, from the
        // last page that can have such a key.
        let end = lowest + end as u64;

        let keys = self.runs.iter().rev().flat_map(move |run| {
            let pages = &run[..run.partition_point(|page| page.first_key < end)];
            let keys = pages
                .iter()
                .rev()
                .flat_map(|page| self.keys(page).into_iter().rev());
            keys.skip_while(move |key| *key >= end)
                .take_while(move |key| *key >= lowest)
        });
        keys.map(|key| (key & BLOCK_MASK) as usize)
    }

    fn lowest_key(&self, path: &str) -> u64 {
        self.hasher.hash_one(path) & !BLOCK_MASK
    }

    fn keys(&self, page: &Page) -> Vec<u64> {
        let mut bytes = Vec::new();
        self.spool.read(page.offset, page.bytes, &mut bytes);

        let (keys, _) = bytes.as_chunks::<KEY_BYTES>();
        keys.iter().copied().map(u64::from_le_bytes).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn blocks_are_found_across_pages_and_runs() {
        let mut index = PathIndex::create(&std::env::temp_dir()).unwrap();
        for block in 0..50_000 {
            index.add(["/even", "/odd"][block % 2], block);
        }
        index.flush();

        for end in [0, 1, 999, 1_000, 1_001, 50_000] {
            assert!(
                index.blocks("/even", end).eq((0..end).step_by(2).rev()),
                "{end}"
            );
        }
        assert_eq!(index.blocks("/other", 50_000).count(), 0);
    }
}
