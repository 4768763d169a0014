//! Random choices that can be repeated by setting `ZOOSCOPE_SEED`.

use std::hash::{BuildHasher as _, DefaultHasher, Hasher as _, RandomState};
use std::ops::Range;

use crate::print_line;
use crate::wait::env_count;

/// A seeded source of random choices. The same seed repeats the choices, but not the timing of a
/// test or the result of an election.
#[derive(Debug)]
pub struct Random(DefaultHasher);

impl Random {
    /// Creates the source of random choices for the test `name`, and prints its seed.
    pub fn seeded(name: &str) -> Self {
        let seed = env_count("ZOOSCOPE_SEED", RandomState::new().hash_one(0) as u32);
        print_line(&format!("{name}: ZOOSCOPE_SEED={seed}"));

        let mut hasher = DefaultHasher::new();
        hasher.write_u32(seed);
        Self(hasher)
    }

    pub fn pick(&mut self, range: Range<usize>) -> usize {
        // The hasher serves as the generator: each further byte changes its hash.
        self.0.write_u8(1);
        range.start + self.0.finish() as usize % range.len()
    }

    pub fn one_in(&mut self, count: usize) -> bool {
        self.pick(0..count) == 0
    }
}
