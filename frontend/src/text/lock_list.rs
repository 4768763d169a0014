//! The texts of the list of locks and of families.

use zooscope_protocol::stream::view::Overview;
use zooscope_protocol::{Finding, FindingCode, Lock, LockFamily, LockKind, LockMode, Severity};

use super::{lock_kind, many, waiters};
use crate::format::format_number;

pub const WAITERS_UNKNOWN_HINT: &str =
    "Clients that wait for this lock create no znodes, so the console cannot count them";
pub const NO_FAMILY_BODY: &str =
    "No lock with this pattern exists. ZooKeeper may have removed their empty directories.";

/// Returns the headline of the list in two parts. The first part is shown in the colour of the
/// problem, and is empty if there is no problem. `is_filtered` says that `overview` has only the
/// locks that match a filter.
pub fn locks_headline(overview: &Overview, is_filtered: bool) -> (String, String) {
    // Overloaded locks are counted separately, because their waiters come and go every second.
    let overloaded = overview.top_locks.iter().filter(|lock| {
        let problems = lock
            .findings
            .iter()
            .filter(|it| it.severity > Severity::Info);
        !lock.deadlocked && problems.map(Finding::code).eq([FindingCode::Overloaded])
    });
    // The headline speaks of overload only if all locks with a problem are merely overloaded. The
    // two empty arms go on to the general headlines below.
    match overloaded.count() {
        count if count != overview.with_problem as usize => {}
        0 => {}
        1 => return ("1 lock".to_owned(), " is overloaded".to_owned()),
        count => return (format!("{count} locks"), " are overloaded".to_owned()),
    }

    if overview.blocked > 0 {
        let verb = if overview.blocked == 1 { "is" } else { "are" };
        let locks = many(overview.blocking.into(), "lock", "locks");
        let clients = many(overview.blocked.into(), "client", "clients");
        return (clients, format!(" {verb} blocked on {locks}"));
    }

    match overview.with_problem {
        0 if is_filtered => (
            String::new(),
            "No problems detected at the filtered locks".to_owned(),
        ),
        0 => (String::new(), "No lock problems detected".to_owned()),
        1 => ("1 lock".to_owned(), " needs attention".to_owned()),
        count => (
            many(count.into(), "lock", "locks"),
            " need attention".to_owned(),
        ),
    }
}

/// What sets a lock apart from a plain mutex, such as `3 readers` or `2 of 2`.
pub fn kind_note(lock: &Lock) -> String {
    let has_readers = lock
        .first_holder()
        .is_some_and(|holder| holder.mode == LockMode::Read);

    let note = match (lock.kind, lock.capacity) {
        (LockKind::Mutex, _) => None,
        (LockKind::ReadWrite, _) if has_readers => {
            Some(many(lock.held_by.into(), "reader", "readers"))
        }
        (LockKind::Semaphore, Some(capacity)) => Some(format!("{} of {capacity}", lock.held_by)),
        (LockKind::Election, _) if lock.waiters_are_known() => {
            Some(waiters(lock.kind, lock.waiter_count))
        }
        (kind, _) => Some(lock_kind(kind).to_owned()),
    };

    let parts: Vec<String> = lock.application.iter().cloned().chain(note).collect();
    parts.join(", ")
}

/// Describes the use of a family, such as `31 held, 2 contended`.
pub fn family_use(family: &LockFamily) -> String {
    let held = format_number(family.held.into());

    match (family.held, family.contended) {
        (0, 0) => "none held".to_owned(),
        _ if !family.waiters_are_known => format!("{held} held"),
        (_, 0) => format!("{held} held, none contended"),
        (_, contended) => format!("{held} held, {} contended", format_number(contended.into())),
    }
}

/// Explains why the page of a family has fewer rows than the family has locks.
pub fn unlisted_locks(count: u32) -> String {
    let locks = many(count.into(), "free lock is", "free locks are");
    format!("{locks} not listed. The console lists only those that it has seen in use recently.")
}

/// Describes the members that an open family does not list.
pub fn other_members(family: &LockFamily, listed: usize) -> String {
    let others = u64::from(family.locks).saturating_sub(listed as u64);

    match listed {
        _ if !family.waiters_are_known => "Their waiters are unknown".to_owned(),
        0 => "No key stands out".to_owned(),
        _ => many(others, "more lock", "more locks"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn headline_counts_only_clients_behind_a_problem() {
        let headline = |blocked, blocking, with_problem| {
            let overview = Overview {
                waiter_count: 23,
                blocked,
                blocking,
                with_problem,
                ..Overview::default()
            };
            let (subject, rest) = locks_headline(&overview, false);
            subject + &rest
        };

        assert_eq!(headline(9, 3, 4), "9 clients are blocked on 3 locks");
        assert_eq!(headline(1, 1, 1), "1 client is blocked on 1 lock");
        assert_eq!(headline(0, 0, 2), "2 locks need attention");
        assert_eq!(headline(0, 0, 0), "No lock problems detected");
    }

    #[test]
    fn filtered_headline_speaks_only_of_the_filtered_locks() {
        let (_, rest) = locks_headline(&Overview::default(), true);
        assert_eq!(rest, "No problems detected at the filtered locks");
    }

    #[test]
    fn family_claims_no_calm_if_its_waiters_are_unknown() {
        let mut family = LockFamily {
            locks: 12,
            held: 12,
            ..LockFamily::default()
        };
        assert_eq!(family_use(&family), "12 held");
        assert_eq!(other_members(&family, 0), "Their waiters are unknown");

        family.waiters_are_known = true;
        assert_eq!(family_use(&family), "12 held, none contended");
        assert_eq!(other_members(&family, 1), "11 more locks");
    }
}
