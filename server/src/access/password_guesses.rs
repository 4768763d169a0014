//! Limits how often a user can guess the console's ZooKeeper password. A plan shows whether a new
//! ACL admits the console, and so reveals whether a password in that ACL is the console's password.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use sha2::{Digest as _, Sha256};
use zooscope_protocol::action::refusal::AccessRefusal;

/// The limit is generous, because the ACL editor requests plans while the user types, so entering
/// one password can count as many guesses.
const MAX_GUESSES: usize = 50;
const GUESS_LIFETIME: Duration = Duration::from_secs(600);

/// The time at which each digest ID was first tried. IDs can be long, so the keys are their hashes.
type Guesses = HashMap<[u8; 32], Instant>;

/// The recent guesses, by subject.
#[derive(Debug, Default)]
pub struct PasswordGuesses(Mutex<HashMap<String, Guesses>>);

impl PasswordGuesses {
    /// Counts a guess of a digest ID, which is a user name with a password hash. A repeated ID
    /// counts once, so that a script can set one ACL on many znodes.
    ///
    /// At the limit, even a repeated ID is refused. Copying znodes counts the IDs in their ACLs as
    /// guesses, and one of those may be the console's real ID. If repeated IDs still passed, the
    /// user could go on guessing and recognise the real one, because only it would not be refused.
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
