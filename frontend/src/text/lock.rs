//! Texts for the pages of a lock and of a client.

use zooscope_protocol::finding::holds::HoldDoubt;
use zooscope_protocol::text::duration::format_usual_hold;
use zooscope_protocol::tree::lock::Blame;
use zooscope_protocol::tree::lock::KindEvidence;
use zooscope_protocol::{Lock, LockKind, Timestamp};

use crate::format::{NamedClient, format_number};
use crate::text::{holders, many};

pub const LANES_NOT_RECORDED: &str =
    "Nothing is recorded. The bars begin when their znodes were created.";

// Texts for the page of a client.
pub const NO_CLIENT_WAITING: &str =
    "No waiting at a lock is recorded for this client in this period.";
pub const NO_CLIENT_ATTEMPTS: &str =
    "No work on a queue is recorded for this client in this period.";
pub const NO_CLIENT_SESSION: &str = "No session is known to belong to this client.";

pub fn short_holds_left_out(count: u32) -> String {
    let entries = many(count.into(), "short entry is", "short entries are");
    format!("{entries} not drawn. Zoom in to see them.")
}

pub fn turns_left_out(count: u32) -> String {
    let turns = many(count.into(), "earlier turn is", "earlier turns are");
    format!("{turns} counted, but not drawn. Zoom in to see them.")
}

/// A part of the headline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HeadlinePart {
    Words(String),
    /// A holder that is not to blame.
    Holder(NamedClient),
    /// The holder that is to blame.
    Blocker(NamedClient),
    /// The number of waiters. Standbys are not waiters.
    WaiterCount(String),
}

/// Returns the headline that says who holds the lock and how many clients wait. `lock` must include
/// its first holders.
pub fn lock_headline(lock: &Lock, blame: &Blame) -> Vec<HeadlinePart> {
    let words = |text: &str| HeadlinePart::Words(text.to_owned());
    // In a shared lock, only some of the contenders behind the holder may be blocked.
    let shown_count = match blame.are_waiters_blocked && lock.blocked_total > 0 {
        true => lock.waiter_count.min(lock.blocked_total),
        false => lock.waiter_count,
    };
    let count = HeadlinePart::WaiterCount(format_number(shown_count.into()));

    let mut holders_to_blame = lock
        .holders
        .iter()
        .filter(|holder| blame.holders.contains(&holder.path));
    let blocker = holders_to_blame.next();
    let name = match (blocker, lock.first_holder()) {
        (Some(blocker), _) => Some(HeadlinePart::Blocker(NamedClient::of_member(blocker))),
        (None, Some(holder)) => Some(HeadlinePart::Holder(NamedClient::of_member(holder))),
        (None, None) => None,
    };

    // `others` counts the holders that the headline mentions beside the named one. A mutex without
    // a capacity is a directory that several resources share. Its other holders hold other
    // resources, so they are not blamed.
    let others = match blocker.is_some() && lock.kind == LockKind::Mutex && lock.capacity.is_none()
    {
        true => 0,
        false => lock.held_by.saturating_sub(1),
    };
    let subject = |one: &str, several: &str| match others {
        0 => words(one),
        _ => words(&format!(
            " and {}{several}",
            many(others.into(), "other", "others")
        )),
    };

    let slots = lock
        .capacity
        .filter(|slots| *slots > 1 && lock.kind == LockKind::Semaphore);

    let mut parts = match (lock.kind, name) {
        (LockKind::Group | LockKind::Barrier, _) => {
            vec![words(&holders(lock.kind, lock.held_by, lock.capacity))]
        }
        (_, None) if !lock.is_free() => vec![words("Its holder is hidden")],
        (LockKind::Election, None) => vec![words("No leader")],
        (LockKind::Election, Some(name)) => vec![name, words(" is the leader")],
        (_, None) if lock.waiter_count == 0 => vec![words("This lock is free")],
        (_, None) => vec![words("No holder")],
        (_, Some(name)) if blocker.is_some() && blame.are_waiters_blocked => {
            let noun = if shown_count == 1 {
                " client"
            } else {
                " clients"
            };
            return vec![
                name,
                subject(" is blocking ", " are blocking "),
                count,
                words(noun),
            ];
        }
        (_, Some(name)) => match slots {
            Some(slots) if blocker.is_none() => {
                vec![words(&format!("{} of {slots} slots in use", lock.held_by))]
            }
            _ => vec![name, subject(" holds this lock", " hold this lock")],
        },
    };

    match (lock.kind, lock.waiter_count) {
        (_, 0) => {}
        (LockKind::Election, standbys) => {
            parts.push(words(&format!(
                ", {}",
                many(standbys.into(), "standby", "standbys")
            )));
        }
        _ if blame.doubt == Some(HoldDoubt::Sharing) => {
            parts.extend([words(", "), count, words(" more in line")]);
        }
        _ => parts.extend([words(", "), count, words(" waiting")]),
    }
    parts
}

/// Formats the usual hold time, such as `1.6 s` or `under 0.5 s, estimated`. Returns `None` if it
/// is unknown. It also returns `None` for a lock with shared holds, where the figure only measures
/// how long the first holder stays first.
pub fn usual_hold(lock: &Lock) -> Option<String> {
    if lock.kind.has_shared_holds() {
        return None;
    }

    Some(format_usual_hold(
        lock.usual_hold_ms?,
        lock.usual_hold_estimated,
    ))
}

/// Returns the label of the blocker's bar, which compares its hold with the usual hold. Returns
/// `None` unless both were measured.
pub fn overdue_hold(lock: &Lock, now: Timestamp) -> Option<String> {
    let is_measured = lock.held_seen && !lock.usual_hold_estimated && !lock.kind.has_shared_holds();
    let usual_ms = lock.usual_hold_ms.filter(|_| is_measured)?;

    let factor = lock
        .held_since?
        .millis_until(now)
        .checked_div(usual_ms.into())?;
    (factor >= 2).then(|| format!("Holding {}× longer than usual", format_number(factor)))
}

/// The labels that depend on the kind of a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LockWords {
    pub holding: &'static str,
    pub waiting: &'static str,
    /// The title above the current holders and waiters.
    pub line: &'static str,
    pub throughput: &'static str,
    /// The word for the events that the throughput counts.
    pub acquisitions: &'static str,
    /// The words before the duration of the current hold.
    pub held_for: &'static str,
    pub hold_time: &'static str,
    pub wait_time: &'static str,
}

pub fn lock_words(kind: LockKind) -> LockWords {
    let lock = LockWords {
        holding: "Holding",
        waiting: "Waiting",
        line: "Holder and waiters, in order",
        throughput: "Throughput",
        acquisitions: "Acquisitions",
        held_for: "Held for ",
        hold_time: "Hold time",
        wait_time: "Wait time",
    };

    match kind {
        LockKind::Mutex | LockKind::Lease => lock,
        LockKind::ReadWrite | LockKind::Semaphore => LockWords {
            line: "Holders and waiters, in order",
            ..lock
        },
        LockKind::Election => LockWords {
            holding: "Leader",
            waiting: "Standby",
            line: "Leader and standbys, in order",
            throughput: "Leader changes",
            acquisitions: "Leader changes",
            held_for: "Leader for ",
            hold_time: "Time as leader",
            wait_time: "Time as standby",
        },
        LockKind::Group | LockKind::Barrier => LockWords {
            holding: "Present",
            line: "Members",
            ..lock
        },
    }
}

/// Says why the path was detected as a lock or as an election. Returns `None` if there is nothing
/// that an operator could correct.
pub fn kind_reason(lock: &Lock) -> Option<&'static str> {
    Some(match (lock.kind, lock.kind_evidence) {
        (LockKind::Mutex, KindEvidence::Layout) => "Detected as a lock from its znodes.",
        (LockKind::Election, KindEvidence::Layout) => "Detected as an election from its znodes.",
        (_, KindEvidence::Declaration | KindEvidence::Application | KindEvidence::Layout) => {
            return None;
        }
        (_, KindEvidence::Name) => "Detected as an election from its path.",
        (_, KindEvidence::Handovers) => "Detected as a lock because its clients take turns.",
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

#[cfg(test)]
mod tests {
    use zooscope_protocol::{Member, Severity};

    use super::*;

    fn lock() -> Lock {
        Lock {
            holders: vec![Member {
                identity: Some("ann".to_owned()),
                ..Member::default()
            }],
            held_by: 1,
            waiter_count: 19,
            held_since: Some(Timestamp(0)),
            held_seen: true,
            ..Lock::default()
        }
    }

    /// Returns the headline as plain text, with the blocker in square brackets.
    fn headline(lock: &Lock, blame: &Blame) -> String {
        let text = |part| match part {
            HeadlinePart::Blocker(client) => format!("[{}]", client.label),
            HeadlinePart::Holder(client) => client.label,
            HeadlinePart::Words(text) | HeadlinePart::WaiterCount(text) => text,
        };
        lock_headline(lock, blame).into_iter().map(text).collect()
    }

    #[test]
    fn only_a_blocker_of_known_waiters_is_blocking() {
        let mut blame = Blame {
            holders: vec![lock().holders[0].path.clone()],
            severity: Some(Severity::Warn),
            are_waiters_blocked: true,
            doubt: None,
        };
        assert_eq!(headline(&lock(), &blame), "[ann] is blocking 19 clients");

        blame.are_waiters_blocked = false;
        assert_eq!(
            headline(&lock(), &blame),
            "[ann] holds this lock, 19 waiting"
        );
    }

    #[test]
    fn healthy_locks_state_facts() {
        let calm = |kind, held_by, waiter_count| {
            let lock = Lock {
                kind,
                held_by,
                waiter_count,
                ..lock()
            };
            headline(&lock, &Blame::default())
        };

        assert_eq!(calm(LockKind::Mutex, 0, 0), "This lock is free");
        assert_eq!(
            calm(LockKind::Mutex, 1, 2),
            "ann holds this lock, 2 waiting"
        );
        assert_eq!(
            calm(LockKind::Semaphore, 3, 0),
            "ann and 2 others hold this lock"
        );
        assert_eq!(
            calm(LockKind::Election, 1, 2),
            "ann is the leader, 2 standbys"
        );
        assert_eq!(calm(LockKind::Group, 2, 0), "2 members");
    }

    #[test]
    fn hold_is_compared_only_with_a_measured_one() {
        let label = |usual_hold_ms, usual_hold_estimated| {
            let lock = Lock {
                usual_hold_ms,
                usual_hold_estimated,
                ..lock()
            };
            overdue_hold(&lock, Timestamp(42_000))
        };

        assert_eq!(
            label(Some(500), false).as_deref(),
            Some("Holding 84× longer than usual")
        );
        for unknown in [
            label(Some(500), true),
            label(None, false),
            label(Some(0), false),
        ] {
            assert_eq!(unknown, None);
        }
    }
}
