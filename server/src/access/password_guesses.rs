//! Limits the guesses of the console's ZooKeeper password. A plan tells whether a new ACL lets the console in, and so whether a password
//! in that ACL is the console's.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::refusal::AccessRefusal;

/// The ACL editor plans while the user types, so one password can take many guesses.
const MAX_GUESSES: usize = 50;
const GUESS_LIFETIME: Duration = Duration::from_secs(600);

/// When each ID was first tried. IDs can be long, so the keys are their hashes.
type Guesses = HashMap<[u8; 32], Instant>;

/// The recent guesses, by subject.
#[derive(Debug, Default)]
pub struct PasswordGuesses(Mutex<HashMap<String, Guesses>>);

impl PasswordGuesses {
    /// A repeated ID counts once, so that a script can set one ACL on many znodes. At the limit it is refused too: a copy can have
    /// brought in the right ID, which must not be the only one that passes.
    pub fn count(&self, subject: &str, digest_id: &str) -> Result<(), AccessRefusal> {
        let mut by_subject = self.0.lock();
        let now = Instant::now();
        by_subject.retain(|_, guesses| {
            guesses.retain(|_, at| now.duration_since(*at) < GUESS_LIFETIME);
            !guesses.is_empty()
        });

        let guesses = by_subject.entry(subject.to_owned()).or_default();
        if guesses.len() >= MAX_GUESSES {
            return Err(AccessRefusal::TooManyPasswordGuesses);
        }
        guesses
            .entry(Sha256::digest(digest_id).into())
            .or_insert(now);
        Ok(())
    }
}
