//! Texts about sessions, waits, findings and recipes.

use zooscope_protocol::FindingCode;
use zooscope_protocol::stream::view::WaitEdge;
use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder, RecipeKind};

use crate::format::format_number;
use crate::text::{lock_kind, many, queue_kind};

// Texts about sessions.
pub const NO_SESSIONS_BODY: &str =
    "Sessions appear here when they create an ephemeral znode, for example to acquire a lock.";
pub const NO_SESSION_BODY: &str =
    "The session has ended, or it owns no ephemeral znodes and no server reports it.";
pub const RELEASED_SESSION: &str =
    "The client was not notified and may still be running. Stop its process.";
pub const INVALID_SESSION_ID_BODY: &str =
    "Session IDs start with 0x, followed by up to 16 hexadecimal digits.";
pub const TOTAL_BLOCKED_HINT: &str = "All clients that wait, directly or through other locks";
pub const TIMEOUT_HINT: &str = "The session ends if its client sends no heartbeat for this long";
pub const NOT_CONNECTED_HINT: &str =
    "This session is not connected to any server. It ends after its timeout.";

// Texts about waits.
pub const NO_WAITS_BODY: &str =
    "Clients appear here when they wait for a lock that another client holds.";
pub const GRAPH_KEYS: &str =
    "Use the arrow keys to move, Enter to select, plus and minus to zoom, and 0 to fit.";
pub const ROOT_BLOCKER_HINT: &str =
    "Blocks other clients and waits for no lock itself. Start here.";

// Texts about problems.
pub const NO_SUCH_PROBLEM: &str = "This problem was not found. Very brief problems are not recorded, and all others are kept for 14 \
                                   days.";
pub const NO_PROBLEMS_BODY: &str =
    "Problems with locks, queues and the ensemble appear here, and stay after they have ended.";
pub const PROBLEMS_NOT_LIVE: &str = "No live data. Lock and queue problems may be out of date.";
pub const PROBLEM_UNCONFIRMED: &str =
    "Not detected now. It is resolved once the console sees that it stays away.";
pub const PROBLEM_UNWATCHED: &str = "Zooscope can no longer see it, so it may still exist.";
pub const PROBLEM_TOO_NEW: &str = "This problem is too new to trigger alerts.";

// Texts about recipes.
pub const LIKELY_LOCK: &str =
    "The console knows this only by the shape of its znodes, so it proposes no release.";
pub const LIKELY_QUEUE: &str =
    "The console knows this only by the shape of its znodes, so actions are disabled.";
pub const DEADLOCK_OR_ELECTION: &str = "If one of these elects a leader, there is no deadlock.";
pub const ACTIONS_OFF_HELP: &str = "Refuses releases and changes at and below these directories.";
pub const NOTE_HELP: &str = "Shown in plans, problems and alerts.";
pub const MEMBERS_HELP: &str = "Regular expression. Ordered by its group “sequence”, or else by age. Empty keeps the detected recipe.";
pub const MEMBERS_PRIORITY_HELP: &str =
    "Regular expression for the whole name, with the groups “priority” and “sequence”.";
pub const UNIQUE_HELP: &str = "For example, names with a UUID.";
pub const CONFIGURED_HINT: &str =
    "Edit the configuration file and restart the console to change it.";

pub fn blocked_count(count: u32) -> String {
    format!("{} blocked", format_number(u64::from(count)))
}

/// Returns the title of a deadlock. It contains the placeholder `{age}`, which the caller replaces.
pub fn deadlock_title(clients: usize) -> String {
    match clients {
        ..=2 => "Deadlock for {age}".to_owned(),
        _ => format!("Deadlock of {clients} clients for {{age}}"),
    }
}

pub fn edge(edge: &WaitEdge) -> &'static str {
    match edge {
        WaitEdge {
            held: true,
            any: false,
            ..
        } => "holds the lock",
        WaitEdge { held: true, .. } => "one of several holders",
        WaitEdge { any: false, .. } => "ahead in line",
        WaitEdge { .. } => "one of several ahead in line",
    }
}

pub fn more(count: usize) -> String {
    format!("…{} more", format_number(count as u64))
}

pub fn omitted_sessions(count: u32) -> String {
    format!(
        "{} not shown, because the graph would be too large. It contains the sessions that block the most.",
        many(u64::from(count), "more session", "more sessions")
    )
}

/// Describes a node of the wait graph for screen readers.
pub fn node_label(name: &str, holds: usize, waits: usize) -> String {
    let mut parts = vec![name.to_owned()];
    if holds > 0 {
        parts.push(format!("holds {}", many(holds as u64, "lock", "locks")));
    }
    if waits > 0 {
        parts.push(format!("waits for {}", many(waits as u64, "lock", "locks")));
    }
    parts.join(", ")
}

pub fn finding_count(code: FindingCode, count: u32) -> String {
    let names = code.names();
    many(u64::from(count), names.singular, names.plural)
}

pub fn recipe_kind(kind: RecipeKind) -> &'static str {
    match kind {
        RecipeKind::Lock(kind) => lock_kind(kind),
        RecipeKind::Queue(kind) => queue_kind(kind),
    }
}

/// The kinds that a setting can declare, each with its value in the form and its label.
pub const DECLARED_KINDS: [(Option<DeclaredKind>, &str, &str); 10] = [
    (None, "detected", "As detected"),
    (Some(DeclaredKind::Mutex), "mutex", "Lock"),
    (Some(DeclaredKind::Election), "election", "Election"),
    (Some(DeclaredKind::Queue), "queue", "Queue"),
    (Some(DeclaredKind::Plain), "none", "None of these"),
    (
        Some(DeclaredKind::ReadWrite),
        "read_write",
        "Read-write lock",
    ),
    (Some(DeclaredKind::Semaphore), "semaphore", "Semaphore"),
    (
        Some(DeclaredKind::SingleZnode),
        "single_znode",
        "Lock of one znode",
    ),
    (Some(DeclaredKind::Group), "group", "Group"),
    (
        Some(DeclaredKind::PriorityQueue),
        "priority_queue",
        "Priority queue",
    ),
];
/// The number of entries at the start of [`DECLARED_KINDS`] for which the user need not give the
/// names of members.
pub const SIMPLE_KINDS: usize = 5;

/// The decoders for client names, each with its value in the form and its label.
pub static IDENTITIES: [(IdentityDecoder, &str, &str); 4] = [
    (IdentityDecoder::Utf8, "utf8", "znode data (text)"),
    (
        IdentityDecoder::Json(String::new()),
        "json",
        "znode data (JSON)",
    ),
    (IdentityDecoder::Hex, "hex", "znode data (hex)"),
    (IdentityDecoder::None, "none", "not available"),
];

pub fn paths_match(paths: u32, recognised: u32) -> String {
    let count = many(u64::from(paths), "path matches", "paths match");
    match paths {
        0 => "No path matches".to_owned(),
        _ if recognised == paths => count,
        _ => format!(
            "{count}, {} with matching members or empty",
            format_number(u64::from(recognised))
        ),
    }
}

pub fn trial_members(members: u32, others: u32) -> String {
    let members = many(u64::from(members), "member", "members");
    match others {
        0 => members,
        _ => format!(
            "{members}, {}",
            many(u64::from(others), "other child", "other children")
        ),
    }
}

pub fn protected_matches(count: u32) -> String {
    let matches = many(
        u64::from(count),
        "match belongs to another application and is protected.",
        "matches belong to other applications and are protected.",
    );
    format!(
        "{matches} Saving this recipe enables actions there, except on the znodes of a known application."
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trial_counts_its_paths() {
        assert_eq!(paths_match(0, 0), "No path matches");
        assert_eq!(paths_match(1, 1), "1 path matches");
        assert_eq!(paths_match(3, 3), "3 paths match");
        assert_eq!(
            paths_match(3, 1),
            "3 paths match, 1 with matching members or empty"
        );
    }

    #[test]
    fn protected_paths_are_counted() {
        assert!(
            protected_matches(1)
                .starts_with("1 match belongs to another application and is protected.")
        );
        assert!(
            protected_matches(2)
                .starts_with("2 matches belong to other applications and are protected.")
        );
    }

    #[test]
    fn declared_kinds_match_the_configuration() {
        for (kind, name, _) in &DECLARED_KINDS[1..] {
            assert_eq!(serde_json::to_value(kind).unwrap(), *name);
        }
    }
}
