//! How long each lock is usually held, learned from its last holds. It outlasts the lock's directory, and siblings that differ only in a
//! number or an id share it.

use std::cmp::Reverse;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::members::is_uuid;

/// The last holds of at most [`UsualHolds::MAX_FAMILIES`] families of locks. A clone costs a pointer.
///
/// A family is a path whose name has `*` in place of each number or id, such as `/locks/order-*`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UsualHolds(OrdMap<ZnodePath, Arc<RecentHolds>>);

/// The last holds in one family of locks.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RecentHolds {
    /// When the newest ended.
    pub at: Timestamp,
    /// At most 15, the oldest first.
    pub durations_ms: Vec<u32>,
}

/// How long a lock is usually held.
#[derive(Debug, Clone, Copy)]
pub(crate) struct UsualHold {
    pub(crate) ms: u32,
    /// Whether it is an upper bound from the counters of the lock's directory.
    pub(crate) is_estimate: bool,
}

const MAX_HOLDS: usize = 15;
/// Fewer holds say nothing about the usual one.
const MIN_HOLDS: usize = 5;
/// An election has a few short terms now and then, for example while its candidates start.
const MIN_SHORT_HOLDS: usize = 10;
/// Holds that end closer than this may have the same cause.
const SAME_END_MS: u64 = 2_000;

impl UsualHolds {
    /// Beyond this number, the half with the fewest and oldest holds is forgotten.
    pub const MAX_FAMILIES: usize = 10_000;

    /// How many holds of a lock and its siblings are remembered: at most 15.
    pub fn count(&self, lock: &ZnodePath) -> usize {
        let recent = self.0.get(&family(lock));
        recent.map_or(0, |recent| recent.durations_ms.len())
    }

    /// The median of the last holds.
    pub(crate) fn usual_ms(&self, lock: &ZnodePath) -> Option<u32> {
        let mut durations = self.0.get(&family(lock))?.durations_ms.clone();
        durations.sort_unstable();

        (durations.len() >= MIN_HOLDS).then(|| durations[durations.len() / 2])
    }

    /// Whether most of the last holds were shorter than a limit.
    pub(crate) fn are_short(&self, lock: &ZnodePath, limit_ms: u64) -> bool {
        self.0.get(&family(lock)).is_some_and(|recent| {
            let durations = recent.durations_ms.iter();
            durations.filter(|ms| u64::from(**ms) < limit_ms).count() >= MIN_SHORT_HOLDS
        })
    }

    /// Takes logarithmic time, amortised. Holds of siblings that overlap and end together count as one: a process that leads many
    /// shards ends all its terms when it stops.
    pub(crate) fn add(&mut self, lock: &ZnodePath, duration_ms: u64, at: Timestamp) {
        let family = family(lock);
        let earlier = self.0.get(&family);
        let since_last_ms = earlier.map(|recent| recent.at.millis_until(at));
        if since_last_ms.is_some_and(|ms| ms < duration_ms.min(SAME_END_MS)) {
            return;
        }

        let earlier = earlier.map_or(&[][..], |recent| &recent.durations_ms);
        let kept = &earlier[earlier.len().saturating_sub(MAX_HOLDS - 1)..];
        let durations_ms = [kept, &[u32::try_from(duration_ms).unwrap_or(u32::MAX)]].concat();
        self.insert(family, RecentHolds { at, durations_ms });
    }

    /// The families that differ from an earlier state. `None` stands for a forgotten one. Linear in the size of the difference.
    pub fn changes_since<'a>(
        &'a self,
        earlier: &'a Self,
    ) -> impl Iterator<Item = (&'a ZnodePath, Option<&'a RecentHolds>)> {
        earlier.0.diff(&self.0).map(|change| match change {
            DiffItem::Remove(family, _) => (family, None),
            DiffItem::Add(family, recent)
            | DiffItem::Update {
                new: (family, recent),
                ..
            } => (family, Some(recent.as_ref())),
        })
    }

    fn insert(&mut self, family: ZnodePath, recent: RecentHolds) {
        self.0.insert(family, Arc::new(recent));
        if self.0.len() <= Self::MAX_FAMILIES {
            return;
        }

        let mut families: Vec<_> = std::mem::take(&mut self.0).into_iter().collect();
        families.sort_by_key(|(_, recent)| Reverse((recent.durations_ms.len(), recent.at)));
        families.truncate(Self::MAX_FAMILIES / 2);
        self.0 = families.into_iter().collect();
    }
}

/// Restores the families that [`UsualHolds::changes_since`] has listed.
impl FromIterator<(ZnodePath, RecentHolds)> for UsualHolds {
    fn from_iter<I: IntoIterator<Item = (ZnodePath, RecentHolds)>>(families: I) -> Self {
        let mut holds = Self::default();
        for (family, recent) in families {
            holds.insert(family, recent);
        }
        holds
    }
}

fn family(lock: &ZnodePath) -> ZnodePath {
    let name = lock.name();
    if !name.bytes().any(|byte| byte.is_ascii_digit()) {
        return lock.clone();
    }

    let family = lock
        .parent()
        .and_then(|parent| parent.child(&without_ids(name)).ok());
    family.unwrap_or_else(|| lock.clone())
}

/// Replaces each UUID, id and number by `*`.
fn without_ids(name: &str) -> String {
    const UUID_LENGTH: usize = 36;

    let mut result = String::with_capacity(name.len());
    let mut rest = name;
    while let Some(first) = rest.chars().next() {
        let word_length = rest.bytes().take_while(u8::is_ascii_alphanumeric).count();
        let digit_count = rest.bytes().take_while(u8::is_ascii_digit).count();
        let starts_word = !result.ends_with(|last: char| last.is_ascii_alphanumeric());

        let id_length = if rest.get(..UUID_LENGTH).is_some_and(is_uuid) {
            UUID_LENGTH
        } else if starts_word && is_id(&rest[..word_length]) {
            word_length
        } else {
            digit_count
        };

        result.push(if id_length > 0 { '*' } else { first });
        rest = &rest[id_length.max(first.len_utf8())..];
    }

    result
}

/// Whether a word is a hash or a random id. Names such as `s3sync` or `oauth2token` have only one number.
fn is_id(word: &str) -> bool {
    const MIN_HEX_LENGTH: usize = 6;
    const MIN_LENGTH: usize = 8;

    let numbers = word.split(|c: char| !c.is_ascii_digit());
    let number_count = numbers.filter(|number| !number.is_empty()).count();
    let is_hex = word.bytes().all(|byte| byte.is_ascii_hexdigit());

    (is_hex && word.len() >= MIN_HEX_LENGTH && number_count > 0)
        || (word.len() >= MIN_LENGTH && number_count > 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn path(text: &str) -> ZnodePath {
        ZnodePath::parse(text).unwrap()
    }

    #[test]
    fn family_replaces_numbers_and_ids() {
        let families = [
            ("/locks/order-17", "/locks/order-*"),
            ("/locks/order17", "/locks/order*"),
            ("/locks/17", "/locks/*"),
            ("/locks/tenant-3:job-44", "/locks/tenant-*:job-*"),
            ("/l/u-abcdefab-0cf9-4763-bbcd-1e94d0ab7deb", "/l/u-*"),
            ("/l/blob_e3b0c44298fc", "/l/blob_*"),
            ("/l/01ARZ3NDEKTSV4RRFFQ69G5FAV", "/l/*"),
            ("/l/größe-2", "/l/größe-*"),
            ("/l/s3sync", "/l/s*sync"),
            ("/l/facade", "/l/facade"),
            ("/app-1/lock", "/app-1/lock"),
            ("/", "/"),
        ];

        for (lock, expected) in families {
            assert_eq!(family(&path(lock)), path(expected), "{lock}");
        }
    }

    #[test]
    fn short_lived_directories_do_not_displace_a_busy_lock() {
        let busy = path("/locks/busy");
        let mut holds = UsualHolds::default();
        (0..20).for_each(|second| holds.add(&busy, 400, Timestamp(second * 1_000)));

        for number in 0..5 * UsualHolds::MAX_FAMILIES {
            holds.add(
                &path(&format!("/jobs/{number}/lock")),
                10,
                Timestamp(100_000),
            );
            assert!(holds.0.len() <= UsualHolds::MAX_FAMILIES);
        }

        assert_eq!(holds.usual_ms(&busy), Some(400));
    }
}
