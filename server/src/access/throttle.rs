//! Slows down password guessing. Failed logins are counted per account and address, per account,
//! per address, and in total.
//!
//! The limit per account and address is strict. The others are loose, so that an attacker cannot
//! lock a user out. The limit per account doesn't apply to addresses from which the account signed
//! in before.
//!
//! The tables have a fixed size, and nothing is evicted: trying many names doesn't reset a counter.
//! Each account has its own counter. Unknown names share counters by a keyed hash, and behave
//! exactly like accounts.
//!
//! The counters are saved at most once a second, so that a crash doesn't reset them.

use std::collections::HashMap;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use zooscope_host::error_chain;
use zooscope_host::schema::DocumentSchema;
use zooscope_host::secret::{random_id, sha256};
use zooscope_host::storage::write_atomic_unsynced;

use super::settings::client_network;
use crate::clock;

pub(crate) const FILE: &str = "throttle.json";
pub(crate) const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };

#[derive(Debug)]
pub(super) struct LoginThrottle {
    key: String,
    failures: Mutex<FailureTables>,
    file: PathBuf,
    unsaved: AtomicBool,
}

/// The content of the file. Each entry has a name or an index, the number of failures, and the time
/// of the last one in ms since 1970.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct SavedFailures {
    key: String,
    accounts: Vec<(String, u32, i64)>,
    others: Vec<(usize, u32, i64)>,
    pairs: Vec<(usize, u32, i64)>,
    addresses: Vec<(usize, u32, i64)>,
    all: (u32, i64),
    signed_in: HashMap<String, Vec<u64>>,
}

#[derive(Debug)]
struct FailureTables {
    accounts: HashMap<String, Failures>,
    /// The counters that unknown names share.
    others: Vec<Failures>,
    /// The counters for each combination of account and address.
    pairs: Vec<Failures>,
    addresses: Vec<Failures>,
    all: Failures,
    /// The hashes of the last addresses from which each account signed in.
    signed_in: HashMap<String, Vec<u64>>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Level {
    AccountAndAddress,
    Account,
    Address,
    All,
}

impl Level {
    /// Returns the number of failures that cause no wait, and the maximum wait. The first wait is
    /// five seconds, and each further failure doubles it.
    fn limit(self) -> (u32, Duration) {
        let (free_failures, max_wait) = match self {
            Self::AccountAndAddress => (5, 900),
            Self::Account => (50, 60),
            Self::Address => (50, 15),
            Self::All => (500, 2),
        };
        (free_failures, Duration::from_secs(max_wait))
    }
}

#[derive(Debug, Clone, Copy, Default)]
struct Failures {
    count: u32,
    last: Option<Instant>,
    /// The time of the failure before the last one, which an undo puts back into `last`.
    previous: Option<Instant>,
}

impl LoginThrottle {
    const TABLE_SIZE: usize = 16_384;
    const MAX_KNOWN_ADDRESSES: usize = 8;
    /// A counter is reset if no further failure happens within this time.
    const FORGET_AFTER: Duration = Duration::from_secs(1_800);

    /// The size limit for the file, which is three times its size when all tables are full.
    const MAX_FILE_BYTES: u64 = 6 * 1024 * 1024;

    /// Loads the saved failures from the data folder.
    pub(super) fn open<'a>(accounts: impl Iterator<Item = &'a String>, folder: &Path) -> Self {
        let file = folder.join(FILE);
        let saved = load(&file);
        let table = |saved: &[(usize, u32, i64)]| {
            let mut table = vec![Failures::default(); Self::TABLE_SIZE];
            for (index, count, last) in saved {
                if let Some(failures) = table.get_mut(*index) {
                    *failures = Failures::from_saved(*count, *last);
                }
            }
            table
        };

        let mut failures = FailureTables {
            accounts: HashMap::new(),
            others: table(&saved.others),
            pairs: table(&saved.pairs),
            addresses: table(&saved.addresses),
            all: Failures::from_saved(saved.all.0, saved.all.1),
            signed_in: saved.signed_in,
        };

        for name in accounts {
            let account = saved.accounts.iter().find(|(account, ..)| account == name);
            let account = account.map(|(_, count, last)| Failures::from_saved(*count, *last));
            failures
                .accounts
                .insert(name.clone(), account.unwrap_or_default());
        }

        let key = if saved.key.is_empty() {
            random_id()
        } else {
            saved.key
        };

        Self {
            key,
            failures: Mutex::new(failures),
            file,
            unsaved: AtomicBool::new(false),
        }
    }

    /// Adds a counter for each new account. The counters of removed accounts are kept.
    pub(super) fn add_accounts<'a>(&self, accounts: impl Iterator<Item = &'a String>) {
        let mut failures = self.failures.lock();
        for name in accounts {
            failures.accounts.entry(name.clone()).or_default();
        }
    }

    pub(super) fn has_unsaved(&self) -> bool {
        self.unsaved.load(Ordering::Relaxed)
    }

    /// Writes the counters to their file. An error is logged, and the write is retried after the
    /// next failed login.
    pub(super) fn save(&self) {
        self.unsaved.store(false, Ordering::Relaxed);
        let tables = self.failures.lock();
        let saved = SavedFailures {
            key: self.key.clone(),
            accounts: saved_entries(
                tables
                    .accounts
                    .iter()
                    .map(|(name, failures)| (name.clone(), failures)),
            ),
            others: saved_entries(tables.others.iter().enumerate()),
            pairs: saved_entries(tables.pairs.iter().enumerate()),
            addresses: saved_entries(tables.addresses.iter().enumerate()),
            all: tables.all.to_saved().unwrap_or_default(),
            signed_in: tables.signed_in.clone(),
        };

        drop(tables);
        if let Err(error) = write_atomic_unsynced(&self.file, &SCHEMA.encode(&saved)) {
            tracing::warn!(error = %error_chain(&error), "cannot save failed logins; a restart resets the login throttle");
        }
    }

    /// Checks whether a login attempt is allowed now. The error is the time that the client still
    /// has to wait.
    pub(super) fn check(&self, name: &str, address: IpAddr) -> Result<(), Duration> {
        let mut wait = Duration::ZERO;
        self.for_each_level(name, address, |level, failures| {
            wait = wait.max(failures.remaining_wait(level));
        });
        if wait.is_zero() { Ok(()) } else { Err(wait) }
    }

    pub(super) fn record_failure(&self, name: &str, address: IpAddr) {
        self.for_each_level(name, address, |_, failures| {
            let Failures { count, last, .. } = failures.unless_expired();
            *failures = Failures {
                count: count.saturating_add(1),
                last: Some(Instant::now()),
                previous: last,
            };
        });
        self.unsaved.store(true, Ordering::Relaxed);
    }

    /// Undoes the failure that was recorded before the password was verified, and forgets the
    /// account's other failures at this address. Failures at other addresses are kept, because they
    /// may come from an attacker.
    pub(super) fn record_success(&self, name: &str, address: IpAddr) {
        self.for_each_level(name, address, |level, failures| match level {
            Level::AccountAndAddress => *failures = Failures::default(),
            Level::Account | Level::Address | Level::All => failures.undo_last(),
        });

        let network = self.keyed_hash("address", &client_network(address).to_string());
        let mut failures = self.failures.lock();
        let signed_in = failures.signed_in.entry(name.to_owned()).or_default();
        signed_in.retain(|known| *known != network);
        signed_in.insert(0, network);
        signed_in.truncate(Self::MAX_KNOWN_ADDRESSES);
        drop(failures);
        self.unsaved.store(true, Ordering::Relaxed);
    }

    /// Undoes the failure that was recorded for an attempt whose password was never verified.
    pub(super) fn undo_failure(&self, name: &str, address: IpAddr) {
        self.for_each_level(name, address, |_, failures| failures.undo_last());
        self.unsaved.store(true, Ordering::Relaxed);
    }

    /// Calls `update` with each counter that applies to an attempt. The counter of the account and
    /// the total are skipped if the account has signed in from this address before.
    fn for_each_level(
        &self,
        name: &str,
        address: IpAddr,
        mut update: impl FnMut(Level, &mut Failures),
    ) {
        let index = |hash: u64| usize::try_from(hash % Self::TABLE_SIZE as u64).unwrap_or_default();
        let network = client_network(address).to_string();
        let name_hash = self.keyed_hash("name", name);
        let address_hash = self.keyed_hash("address", &network);
        let pair_hash = self.keyed_hash("pair", &format!("{network}/{name}"));
        let mut tables = self.failures.lock();
        let tables = &mut *tables;
        update(
            Level::AccountAndAddress,
            &mut tables.pairs[index(pair_hash)],
        );

        if !tables
            .signed_in
            .get(name)
            .is_some_and(|known| known.contains(&address_hash))
        {
            let account = tables.accounts.get_mut(name);
            update(
                Level::Account,
                account.unwrap_or(&mut tables.others[index(name_hash)]),
            );
            update(Level::All, &mut tables.all);
        }

        update(Level::Address, &mut tables.addresses[index(address_hash)]);
    }

    /// Hashes a text with a secret key, so that attackers cannot find names that share a counter.
    fn keyed_hash(&self, kind: &str, text: &str) -> u64 {
        let hash = sha256(format!("{}/{kind}/{text}", self.key).as_bytes());
        hash.iter()
            .take(8)
            .fold(0, |number, byte| number << 8 | u64::from(*byte))
    }
}

fn saved_entries<'a, K>(table: impl Iterator<Item = (K, &'a Failures)>) -> Vec<(K, u32, i64)> {
    table
        .filter_map(|(key, failures)| failures.to_saved().map(|(count, last)| (key, count, last)))
        .collect()
}

/// Loads the saved failures. An unreadable file counts as empty.
fn load(file: &Path) -> SavedFailures {
    match std::fs::metadata(file) {
        Ok(metadata) if metadata.len() <= LoginThrottle::MAX_FILE_BYTES => {
            SCHEMA.read_or_default(file)
        }
        _ => SavedFailures::default(),
    }
}

impl Failures {
    /// Restores a saved counter. A time in the future counts as now, because the clock may have
    /// been set back.
    fn from_saved(count: u32, last: i64) -> Self {
        let ago = Duration::from_millis(u64::try_from(clock::now().0 - last).unwrap_or_default());
        let last = Instant::now().checked_sub(ago).unwrap_or_else(Instant::now);
        Self {
            count,
            last: Some(last),
            previous: None,
        }
        .unless_expired()
    }

    fn undo_last(&mut self) {
        self.count = self.count.saturating_sub(1);
        self.last = self.previous;
    }

    fn to_saved(self) -> Option<(u32, i64)> {
        let Self { count, last, .. } = self.unless_expired();
        if count == 0 {
            return None;
        }

        Some((count, clock::ago(last?.elapsed()).0))
    }

    fn unless_expired(self) -> Self {
        if self
            .last
            .is_some_and(|last| last.elapsed() < LoginThrottle::FORGET_AFTER)
        {
            self
        } else {
            Self::default()
        }
    }

    fn remaining_wait(self, level: Level) -> Duration {
        let (free_failures, max_wait) = level.limit();
        let Self { count, last, .. } = self.unless_expired();
        let Some(doublings) = count.checked_sub(free_failures) else {
            return Duration::ZERO;
        };
        // Eight doublings already exceed every maximum, and the cap keeps the shift from
        // overflowing.
        let wait = Duration::from_secs(5 << doublings.min(8)).min(max_wait);
        wait.saturating_sub(last.map_or(Duration::MAX, |last| last.elapsed()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn address(last: u8) -> IpAddr {
        IpAddr::V4(std::net::Ipv4Addr::new(10, 0, 0, last))
    }

    fn fail(throttle: &LoginThrottle, names: &[&str], times: usize) {
        names
            .repeat(times)
            .iter()
            .for_each(|name| throttle.record_failure(name, address(1)));
    }

    #[test]
    fn other_names_do_not_evict_failures() {
        let folder = tempfile::tempdir().unwrap();
        let throttle = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        fail(&throttle, &["ann"], 8);

        let before = throttle.check("ann", address(1)).unwrap_err();
        for name in 0..100_000 {
            throttle.record_failure(&format!("name{name}"), address((name % 200) as u8));
        }

        let after = throttle.check("ann", address(1)).unwrap_err();
        assert!(after + Duration::from_secs(60) > before);

        // The saved file stays small, and the failures survive a restart.
        throttle.save();
        let file = folder.path().join(FILE);
        assert!(std::fs::metadata(&file).unwrap().len() < LoginThrottle::MAX_FILE_BYTES / 3);
        let restarted = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        assert!(restarted.check("ann", address(1)).unwrap_err() + Duration::from_secs(60) > before);
    }

    #[test]
    fn undone_failure_is_saved() {
        let folder = tempfile::tempdir().unwrap();
        let throttle = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        throttle.record_failure("ann", address(1));
        throttle.save();
        throttle.undo_failure("ann", address(1));
        assert!(throttle.has_unsaved());
    }

    #[test]
    fn failures_survive_restart() {
        let folder = tempfile::tempdir().unwrap();
        let open =
            || LoginThrottle::open(["ann".to_owned(), "bob".to_owned()].iter(), folder.path());
        let throttle = open();
        assert!(!throttle.has_unsaved());

        fail(&throttle, &["ann", "nobody"], 8);
        assert!(throttle.has_unsaved());
        throttle.save();
        assert!(!throttle.has_unsaved());

        let restarted = open();
        for name in ["ann", "nobody"] {
            let (before, after) = [&throttle, &restarted]
                .map(|throttle| throttle.check(name, address(1)).unwrap_err())
                .into();
            assert!(
                before.abs_diff(after) < Duration::from_secs(1),
                "{name}: {before:?} {after:?}"
            );
        }

        assert_eq!(restarted.check("bob", address(1)), Ok(()));
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;

            let file = std::fs::metadata(folder.path().join(FILE)).unwrap();
            assert_eq!(file.permissions().mode() & 0o777, 0o600);
        }

        std::fs::write(folder.path().join(FILE), "{").unwrap();
        assert_eq!(
            open().check("ann", address(1)),
            Ok(()),
            "an unreadable file counts as empty"
        );
    }

    #[test]
    fn attacker_cannot_lock_out_an_account() {
        let folder = tempfile::tempdir().unwrap();
        let throttle = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        fail(&throttle, &["ann"], 20);
        assert!(throttle.check("ann", address(1)).is_err());
        assert_eq!(throttle.check("ann", address(2)), Ok(()));
    }

    #[test]
    fn attack_from_many_addresses_is_slowed() {
        let folder = tempfile::tempdir().unwrap();
        let throttle = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        throttle.record_failure("ann", address(1));
        throttle.record_success("ann", address(1));
        for from in 100..160 {
            throttle.record_failure("ann", address(from));
        }

        assert!(throttle.check("ann", address(2)).is_err());
        assert_eq!(
            throttle.check("ann", address(1)),
            Ok(()),
            "the account signed in there before"
        );

        throttle.save();
        let restarted = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        assert!(restarted.check("ann", address(2)).is_err());
        assert_eq!(restarted.check("ann", address(1)), Ok(()));
    }

    #[test]
    fn correct_passwords_are_not_counted() {
        let folder = tempfile::tempdir().unwrap();
        let throttle = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        for _ in 0..600 {
            throttle.record_failure("ann", address(1));
            throttle.record_success("ann", address(1));
        }
        assert_eq!(throttle.check("bob", address(1)), Ok(()));
    }

    #[test]
    fn known_and_unknown_names_wait_equally() {
        let folder = tempfile::tempdir().unwrap();
        let throttle = LoginThrottle::open(["ann".to_owned()].iter(), folder.path());
        fail(&throttle, &["ann", "nobody"], 4);
        assert_eq!(throttle.check("ann", address(1)), Ok(()));
        assert_eq!(throttle.check("nobody", address(1)), Ok(()));

        fail(&throttle, &["ann", "nobody"], 4);
        let waits =
            ["ann", "nobody"].map(|name| throttle.check(name, address(1)).unwrap_err().as_secs());
        assert_eq!(waits[0], waits[1]);

        throttle.record_success("ann", address(1));
        assert_eq!(
            throttle.check("ann", address(1)),
            Ok(()),
            "the address alone is below its limit"
        );
    }
}
