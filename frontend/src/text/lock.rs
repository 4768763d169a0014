//! The sentence at the top of a lock's page.

use zooscope_protocol::address::host_of;
use zooscope_protocol::duration::format_usual_hold;
use zooscope_protocol::lock::KindEvidence;
use zooscope_protocol::{Lock, LockKind, Member, Timestamp};

use crate::format::{identity_name, member_name};
use crate::text::{holders, many, waiters};

/// Who holds the lock, where, for how long, and how many clients wait. `holder` is the first holder.
pub fn lock_headline(lock: &Lock, holder: Option<&Member>, now: Timestamp) -> String {
    let holder = if lock.is_free() { None } else { holder };

    let held = match (lock.kind, holder) {
        (LockKind::Group, _) => return format!("{}.", holders(lock.kind, lock.held_by, None)),
        (LockKind::Barrier, _) => holders(lock.kind, lock.held_by, lock.capacity),
        (LockKind::Election, None) => "This election has no leader".to_owned(),
        (_, None) => "This lock has no holder".to_owned(),
        (_, Some(holder)) => tenure(lock, holder, now),
    };

    let waiting = waiters(lock.kind, lock.waiter_count);
    let sentence = match (lock.kind, holder) {
        _ if lock.waiter_count == 0 => format!("{held}."),
        (LockKind::Election, None) => format!("{held}, but has {waiting}."),
        (LockKind::Election, Some(_)) => format!("{held}, with {waiting}."),
        _ => format!("{held}, and {waiting}."),
    };

    let is_lock = !matches!(lock.kind, LockKind::Barrier | LockKind::Election);
    match usual_hold(lock) {
        Some(usual) if is_lock && holder.is_none() => {
            format!("{sentence} A hold typically takes {usual}.")
        }
        _ => sentence,
    }
}

fn tenure(lock: &Lock, holder: &Member, now: Timestamp) -> String {
    let client = client_and_host(holder);
    let duration = hold_duration(lock, holder, now);

    let sentence = match (lock.kind, duration) {
        (LockKind::Election, None) => format!("{client} is the leader"),
        (LockKind::Election, Some(time)) => format!("{client} has been the leader for {time}"),
        (_, None) => format!("{client} holds this lock"),
        (_, Some(time)) => format!("{client} has held this lock for {time}"),
    };

    match lock.held_by.saturating_sub(1) {
        0 => sentence,
        count => {
            let others = many(count.into(), "other holder", "other holders");
            format!("{sentence}, with {others}")
        }
    }
}

/// How long the holder has had the lock, with the usual time if that is known.
fn hold_duration(lock: &Lock, holder: &Member, now: Timestamp) -> Option<String> {
    // Without a stat, the time since the console first saw the znode is no bound at all.
    if !lock.held_seen && !holder.has_stat() {
        return None;
    }

    let duration = lock.time_held()?.text(now);

    Some(match usual_hold(lock) {
        Some(usual) => format!("{duration} (typically {usual})"),
        None => duration,
    })
}

fn usual_hold(lock: &Lock) -> Option<String> {
    Some(format_usual_hold(
        lock.usual_hold_ms?,
        lock.usual_hold_estimated,
    ))
}

/// Why it was detected as a lock or an election. `None` if an operator cannot know better.
pub fn kind_reason(lock: &Lock) -> Option<&'static str> {
    Some(match (lock.kind, lock.kind_evidence) {
        (LockKind::Mutex, KindEvidence::Layout) => "Detected as a lock from its znodes.",
        (LockKind::Election, KindEvidence::Layout) => "Detected as an election from its znodes.",
        (_, KindEvidence::Declaration | KindEvidence::Application | KindEvidence::Layout) => {
            return None;
        }
        (_, KindEvidence::Name) => "Detected as an election from its path.",
        (_, KindEvidence::ShortHolds) => {
            "Detected as a lock because most of its recent holds were short."
        }
        (_, KindEvidence::Counters) => {
            "Detected as a lock because the directory's counters show that it used to change hands quickly."
        }
        (_, KindEvidence::HolderWrites) => {
            "Detected as an election because its holder has written to the directory."
        }
        (_, KindEvidence::Missing) => {
            "Locks and elections create the same znodes, and nothing shows which this is."
        }
    })
}

fn client_and_host(member: &Member) -> String {
    let host = member.client.as_deref().map(host_of);

    match (identity_name(member.identity.as_deref()), host) {
        (Some(name), Some(host)) if name != host => format!("{name} on {host}"),
        (Some(_), _) | (None, Some(_)) => member_name(member),
        (None, None) if member.session.is_some() => format!("Session {}", member_name(member)),
        (None, None) => "An unknown client".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::Stat;

    use super::*;

    const NOW: Timestamp = Timestamp(1_003_000);

    fn lock() -> Lock {
        Lock {
            held_by: 1,
            waiter_count: 19,
            held_since: Some(Timestamp(0)),
            held_seen: true,
            ..Lock::default()
        }
    }

    #[test]
    fn headline_says_who_where_and_how_long() {
        let ann = Member {
            identity: Some("ann".to_owned()),
            client: Some("10.2.0.7:51234".to_owned()),
            ..Member::default()
        };
        assert_eq!(
            lock_headline(&lock(), Some(&ann), NOW),
            "ann on 10.2.0.7 has held this lock for 16m 43s, and 19 clients are waiting."
        );

        let shared = Lock {
            held_by: 3,
            held_seen: false,
            waiter_count: 0,
            ..lock()
        };
        assert_eq!(
            lock_headline(&shared, Some(&ann), NOW),
            "ann on 10.2.0.7 has held this lock for ≤ 16m 43s, with 2 other holders."
        );
    }

    #[test]
    fn estimated_hold_is_marked_as_an_estimate() {
        let found = Lock {
            held_seen: false,
            usual_hold_ms: Some(500),
            usual_hold_estimated: true,
            ..lock()
        };

        let headline = lock_headline(&found, Some(&Member::default()), NOW);
        assert!(headline.contains("≤ 16m 43s (typically under 0.5 s, estimated)"));
    }

    #[test]
    fn private_holder_has_no_duration() {
        let private = Member {
            version: Stat::UNKNOWN_VERSION,
            ..Member::default()
        };
        let found = Lock {
            held_seen: false,
            ..lock()
        };

        assert_eq!(
            lock_headline(&found, Some(&private), NOW),
            "An unknown client holds this lock, and 19 clients are waiting."
        );
    }
}
