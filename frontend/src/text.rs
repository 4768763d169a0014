//! Long texts, and texts with variable parts. Short labels are where they are used.
//!
//! Labels are nouns, buttons are verbs, numbers have a unit.

mod actions;
mod applications;
mod backlog;
mod contention;
mod history;
mod items;
mod jobs;
mod lock;
mod lock_list;
mod problem_list;
mod queue;
mod queue_list;
mod settings;
mod transfer;
mod tree;
mod users;
mod waits;

use zooscope_protocol::action::{CreateMode, Step};
use zooscope_protocol::cluster::notice;
use zooscope_protocol::tree::search::SearchPage;
use zooscope_protocol::{ClusterInfo, Confidence, LockKind, LockMode, QueueKind};

use crate::format::{format_duration, format_number};

pub use self::actions::*;
pub use self::applications::*;
pub use self::backlog::*;
pub use self::contention::*;
pub use self::history::*;
pub use self::items::*;
pub use self::jobs::*;
pub use self::lock::*;
pub use self::lock_list::*;
pub use self::problem_list::*;
pub use self::queue::*;
pub use self::queue_list::*;
pub use self::settings::*;
pub use self::transfer::*;
pub use self::tree::*;
pub use self::users::*;
pub use self::waits::*;

// Texts about the connection.
pub const CONNECTING_BODY: &str = "The console has no ZooKeeper session yet. This page updates when it is connected. If the address is wrong, correct it where it was set: on the tab Clusters under Settings, with --zookeeper, or in the configuration file.";

pub const OFFLINE_CAUSE: &str = "This page reconnects when the network is back.";
pub const LOST_CAUSE: &str = "The console has stopped, or the network or a proxy blocks its WebSocket. This page keeps reconnecting.";
pub const TOO_LARGE: &str = "The tree is too large";
pub const NO_ANSWER_CAUSE: &str = "No server has answered yet.";
pub const READ_ONLY_CAUSE: &str = "The server has lost its quorum, and may have missed changes.";
pub const LAST_KNOWN_STATE: &str = "You see the last known state.";
pub const NO_EVIDENCE_BODY: &str = "Nothing to show yet.";
pub const READ_ONLY_ACTIONS: &str = "Read-only mode: actions are disabled.";
pub const NO_EVIDENCE_NOTE: &str = "Unknown without live data.";

// Texts about the files of a data directory.
pub const FILES_ACTIONS: &str = "The console shows files, so there are no actions.";
pub const NEEDS_CLUSTER_BODY: &str =
    "The console shows the files of a data directory. This page needs a running cluster.";
pub const LAST_GOOD_MOMENT: &str =
    "This is the last good moment in the files. Transactions are missing after it.";
pub const UNCERTAIN_MOMENT: &str = "The files do not have the exact tree of this moment.";
pub const NO_NODE_IN_FILES_BODY: &str =
    "It does not exist at this moment. Its changes are listed below.";
pub const NO_CLIENTS_IN_FILES: &str = "The files have no client addresses.";

pub const UPDATED: &str = "The console was updated. Reload this page to use the new version.";

// Texts about locks.
pub const NO_LOCKS_BODY: &str = "Locks of kazoo, Curator and the ZooKeeper recipes are detected automatically. You can add others under Settings.";
pub const FIRST_STEPS_BODY: &str = "Zooscope detects the locks and queues of kazoo, Curator and the ZooKeeper recipes by the names of their znodes. They appear here as soon as a client uses one. If your clients use other names, declare a recipe.";
pub const NO_LOCK_BODY: &str = "No client holds or waits for this lock, or the path is not a lock. This page updates when a client arrives.";
pub const WAITERS_UNKNOWN: &str =
    "This lock is a single znode, so the console cannot see for how long clients wait.";
pub const WATCHING_WAITERS: &str = "These clients have held the lock before, and watch it now. A client that has given up may still be watching.";
pub const UNCERTAIN_RECIPE: &str =
    "The recipe is uncertain. To enable all actions, confirm on its page what it is.";
pub const NOT_HOLDING: &str = "This client no longer holds the lock.";

// Texts about queues.
pub const NO_QUEUES_BODY: &str = "Queues of kazoo, Curator and the ZooKeeper recipes are detected once they contain an item. Add one under Settings to see it while it is empty.";
pub const ITEM_RETURNS: &str = "This item keeps coming back under new names.";
pub const ITEM_GONE: &str = "This item is no longer in the queue.";
pub const ITEM_TAKEN: &str = "A consumer is processing this item.";
pub const NO_QUEUE_BODY: &str =
    "No queue was detected at this path. This page updates when one is.";

// Texts about the tree.
pub const NO_NODE_BODY: &str =
    "It was deleted or never created. This page updates when it is created.";
pub const SORTED_BY_NAME: &str = "More than 10,000 children are sorted by name.";
pub const NOT_READABLE: &str = "The console is not allowed to read this znode.";
pub const NOT_READABLE_FIXES: [&str; 3] = [
    "Give the console credentials that the ACL names.",
    "Or repair the ACL in `zkCli.sh`, with such credentials or as ZooKeeper's super user (`superDigest`).",
    "Or delete the znode from its menu. This needs an administrator and a znode without children, and cannot be undone.",
];

pub const STAT_WITHHELD: &str = "Unknown. Without READ permission, ZooKeeper withholds the times, versions, size and owner too.";

pub const PERSISTENT_HINT: &str = "ZooKeeper reports container and TTL znodes as persistent, too.";
pub const NO_EARLIER_VALUES: &str = "The console has no earlier value of this znode.";

// Texts of the editor.
pub const MEMBER_NOT_EDITABLE: &str =
    "This znode belongs to a lock or queue. Use the actions on its page.";
pub const TOO_LARGE_TO_EDIT: &str = "Data of more than 16 MB cannot be edited.";
pub const EDITED_AS_BASE64: &str = "This data is not UTF-8 text, so it is edited as base64.";
pub const FIX_SYNTAX: &str = "Fix the error, or switch to Text to save it anyway.";
pub const DELETED_MEANWHILE: &str = "This znode was deleted while you were editing it.";
pub const RECREATED_MEANWHILE: &str =
    "This znode was deleted and created again while you were editing it.";
pub const COPY_UNSAVED: &str = "Copy your text to keep it.";
pub const CONFLICT: &str = "You both changed the same lines. Choose which version to keep.";
pub const MERGED: &str = "Both changes are merged.";

/// Says that a new version was saved during an edit. `author` is `None` if the znode was not
/// changed with this console.
pub fn saved_meanwhile(author: Option<&str>, new: i32, edited: i32) -> String {
    match author {
        Some(author) => {
            format!("{author} saved version {new} while you were editing version {edited}.")
        }
        None => format!("Version {new} was saved while you were editing version {edited}."),
    }
}

pub const MUTED_ON_STANDBY: &str = "Muted only on this standby. To stop the alerts, mute the problem on the console that sends them.";

// Texts of the search.
pub const SEARCH_LIMITS: &str = "All terms must match. The first 4 KiB of a znode's data are searched, and the rest on request.";
pub const ALL_DATA_LIMITS: &str =
    "A search of all data pauses after 10,000 large znodes or 256 MiB.";

// Texts of the review dialog.
pub const CHANGED_BODY: &str = "Nothing was changed. Review the new plan below, then accept it.";
pub const GONE_BODY: &str = "The znode was deleted in the meantime. Your action was not executed.";
pub const OUTCOME_UNKNOWN_BODY: &str = "The connection was lost during the action. It may have succeeded. It is safe to retry: the action never runs twice.";
pub const CONSOLE_RESTARTED: &str =
    "The console has restarted in the meantime. The audit log will show the result.";

pub fn skew(millis: i64) -> String {
    let skew = format_duration(millis.unsigned_abs());
    let difference = match millis {
        1.. => format!("This browser's clock is {skew} behind the console's."),
        _ => format!("This browser's clock is {skew} ahead of the console's."),
    };

    format!("{difference} Ages use the console's clock.")
}

pub fn lock_kind(kind: LockKind) -> &'static str {
    match kind {
        LockKind::Mutex => "mutex",
        LockKind::ReadWrite => "read-write lock",
        LockKind::Semaphore => "semaphore",
        LockKind::Election => "election",
        LockKind::Lease => "lease",
        LockKind::Barrier => "barrier",
        LockKind::Group => "group",
    }
}

pub fn queue_kind(kind: QueueKind) -> &'static str {
    match kind {
        QueueKind::Fifo => "FIFO queue",
        QueueKind::Priority => "priority queue",
        QueueKind::Delay => "delay queue",
        QueueKind::Id => "queue with IDs",
        QueueKind::Locking => "locking queue",
        QueueKind::DeadLetter => "dead letters",
    }
}

/// Returns the word for a confidence level, and its explanation.
pub fn confidence(confidence: Confidence) -> (&'static str, &'static str) {
    match confidence {
        Confidence::Declared => (
            "declared",
            "Declared in the configuration or under Settings.",
        ),
        Confidence::Certain => ("certain", "Only this recipe creates such znodes."),
        Confidence::Observed => (
            "observed",
            "The console does not know this client's code, but has seen how it behaves.",
        ),
        Confidence::Likely => ("likely", UNCERTAIN_RECIPE),
    }
}

pub fn mode(mode: LockMode) -> Option<&'static str> {
    match mode {
        LockMode::Exclusive => None,
        LockMode::Write => Some("write"),
        LockMode::Read => Some("read"),
        LockMode::Lease => Some("lease"),
        LockMode::Candidate => Some("candidate"),
    }
}

pub fn holders(kind: LockKind, held: u32, capacity: Option<u32>) -> String {
    match capacity {
        Some(capacity) if kind == LockKind::Barrier => format!("{held} of {capacity} arrived"),
        None if kind == LockKind::Barrier => format!("{held} arrived"),
        _ if kind == LockKind::Group => many(u64::from(held), "member", "members"),
        Some(capacity) if capacity > 1 => format!("{held} of {capacity} holders"),
        _ if held > 1 => format!("{held} holders"),
        _ => String::new(),
    }
}

pub fn and_more(count: u32) -> String {
    format!("+{count}")
}

/// Returns a text such as `19 clients are waiting`.
pub fn clients_wait(count: u32) -> String {
    many(u64::from(count), "client is waiting", "clients are waiting")
}

/// Like [`clients_wait`], but `2 standbys` in an election.
pub fn waiters(kind: LockKind, count: u32) -> String {
    match kind {
        LockKind::Election => many(u64::from(count), "standby", "standbys"),
        _ => clients_wait(count),
    }
}

pub fn shown_of(shown: usize, total: u32) -> String {
    format!(
        "Showing the first {} of {}. Use the filter to find others.",
        format_number(shown as u64),
        format_number(u64::from(total))
    )
}

/// Returns the label of a link to a list, such as `All 14 locks`.
pub fn all_of(count: u32, plural: &str) -> String {
    match count {
        0 | 1 => format!("All {plural}"),
        _ => format!("All {} {plural}", format_number(count.into())),
    }
}

pub fn depth_trend(depths: &[u32]) -> String {
    let number = |depth: Option<&u32>| depth.map(|depth| format_number(u64::from(*depth)));
    let figures = [depths.first(), depths.last(), depths.iter().max()];

    match figures.map(number) {
        [Some(first), Some(last), Some(top)] => {
            format!("Items queued: from {first} to {last}. Scale: 0–{top}.")
        }
        _ => "Items queued: no data".to_owned(),
    }
}

pub fn search_progress(found: &SearchPage) -> String {
    let matches = match found.items.len() {
        0 => "No matches".to_owned(),
        count => many(count as u64, "match", "matches"),
    };
    let searched = format_number(found.searched);
    let total = many(found.total, "znode", "znodes");

    if found.searched < found.total {
        format!("{matches} in {searched} of {total}")
    } else {
        format!("{matches} in {total}")
    }
}

/// Says which left-out subtrees were not searched. Returns `None` if none of them could have a
/// match.
pub fn not_searched(found: &SearchPage) -> Option<String> {
    let first = found.first_left_out.as_ref()?;
    let others = match found.left_out.saturating_sub(1) {
        0 => String::new(),
        more => format!(" and {}", many(more, "other path", "other paths")),
    };

    Some(format!(
        "The znodes below `{first}`{others} are left out, and were not searched."
    ))
}

/// Says that a search has found nothing, and what it has not searched.
pub fn no_results(found: &SearchPage) -> String {
    let headline = match found.truncated {
        0 => "No results",
        _ => "No results in names and in the first 4 KiB of data",
    };

    match not_searched(found) {
        Some(note) => format!("{headline}. {}", crate::text::plain(&note)),
        None => headline.to_owned(),
    }
}

pub fn partly_searched(count: u64) -> String {
    let large = many(
        count,
        "znode has more than 4 KiB of data.",
        "znodes have more than 4 KiB of data.",
    );
    format!("{large} Only the beginning was searched.")
}

/// Returns the label of the button that searches all data. `truncated` is the number of znodes that
/// were not searched completely.
pub fn search_all_data(truncated: u64) -> String {
    match truncated {
        0 => "Search all data".to_owned(),
        count => format!(
            "Search all data of {}",
            many(count, "large znode", "large znodes")
        ),
    }
}

pub const NO_EVENTS_BODY: &str =
    "The console has no recent event here. New ones appear as they happen.";
pub const OLDER_EVENTS_DROPPED: &str = "Older events are no longer kept.";

/// Returns a sentence about the most important changes that the watch events miss, if any.
pub fn missing_events(info: &ClusterInfo) -> Option<&'static str> {
    if !info.capabilities.events {
        Some("These are the last changes in the files.")
    } else if info.fallback.is_some() {
        Some(notice::EVENTS_WITHOUT_WATCH)
    } else if info.has_left_out_subtrees {
        Some("Changes in subtrees that are left out are not listed.")
    } else if info.has_private_znodes {
        Some(
            "ZooKeeper sends no events about znodes that the console may not read, so some changes may be late or missing.",
        )
    } else {
        None
    }
}

/// The count, followed by the singular or the plural.
pub fn many(count: u64, one: &str, several: &str) -> String {
    if count == 1 {
        format!("1 {one}")
    } else {
        format!("{} {several}", format_number(count))
    }
}

pub fn needs_confirm(expected: &str, typed: &str) -> String {
    if typed.trim().is_empty() {
        "Not confirmed yet.".to_owned()
    } else {
        format!("The text is not {expected} yet.")
    }
}

/// Removes the backticks around code from a sentence, for a tooltip or a one-line cell. Everywhere
/// else, use `prose`, which renders the code.
pub fn plain(sentence: &str) -> String {
    split_code(sentence).concat()
}

/// Puts a no-break space into each duration, such as `8 s` or `1m 04s`, so that it stays on one
/// line.
pub fn with_whole_durations(sentence: &str) -> String {
    let is_number = |word: &str| word.starts_with(|c: char| c.is_ascii_digit());
    let mut text = String::new();
    let mut previous = "";
    for (index, word) in sentence.split(' ').enumerate() {
        let unit = word.trim_matches(|c: char| !c.is_alphabetic());
        let is_joined = is_number(previous) && matches!(unit, "ms" | "s" | "m" | "min" | "h");
        text.extend((index > 0).then_some(if is_joined { '\u{a0}' } else { ' ' }));
        text.push_str(word);
        previous = word;
    }
    text
}

/// Splits a sentence into parts that alternate between text and code, beginning with text. A
/// backtick inside a word or without a partner is part of a name, and is kept.
pub fn split_code(sentence: &str) -> Vec<&str> {
    let opens = |at: usize| !sentence[..at].ends_with(char::is_alphanumeric);
    let closes = |at: usize| {
        !sentence[at + 1..].starts_with(|next: char| next.is_alphanumeric() || next == '`')
    };

    let mut backticks = sentence.match_indices('`').map(|(at, _)| at);
    let mut parts = Vec::new();
    let mut start = 0;
    while let Some(open) = backticks.find(|at| opens(*at))
        && let Some(close) = backticks.find(|at| closes(*at))
    {
        parts.extend([&sentence[start..open], &sentence[open + 1..close]]);
        start = close + 1;
    }

    parts.push(&sentence[start..]);
    parts
}

/// Splits a text after its first sentence, which keeps its full stop. Returns `None` if there is
/// only one sentence.
pub fn split_first_sentence(sentences: &str) -> Option<(&str, &str)> {
    let (lead, rest) = sentences.split_once(". ")?;
    // An odd number of backticks means that the full stop is inside code. The text is not split
    // then.
    (lead.matches('`').count() % 2 == 0).then(|| (&sentences[..=lead.len()], rest))
}

/// Describes one step of a plan. Returns its verb, and the rest of its line.
pub fn step(step: &Step) -> (&'static str, String) {
    match step {
        Step::Pin { path, czxid } => (
            "Pin",
            format!("{path} by rewriting its data (czxid {czxid})"),
        ),
        Step::Touch { path, version } => (
            "Touch",
            format!("{path} by rewriting its data (version {version})"),
        ),
        Step::Delete {
            path,
            version: Step::ANY_VERSION,
        } => ("Delete", format!("{path} at any version")),
        Step::Delete { path, version } => ("Delete", format!("{path} at version {version}")),
        Step::RequestRelease { path, version } => (
            "Write",
            format!("{} to {path} at version {version}", Step::REVOKE_MESSAGE),
        ),
        Step::TryLock { path } => (
            "Try",
            format!("{path}: create and delete it, which fails if a consumer holds it"),
        ),
        Step::Rename { from, path } => (
            "Move",
            format!("{from} to {path}, with the same data and ACL"),
        ),
        Step::Check { path, version } => ("Check", format!("{path} is at version {version}")),
        Step::CreateDirectory { path, acl_of } => (
            "Create",
            format!("{path} if it is missing, with the ACL of {acl_of}"),
        ),
        Step::CreateOrigin { path, of, .. } => (
            "Record",
            format!("the old path of {of}, your reason, name and the time in {path}"),
        ),
        Step::Create {
            prefix,
            acl_of,
            mode,
            ..
        } => {
            let path = match mode {
                CreateMode::Sequential => format!("{prefix}…"),
                _ => prefix.to_string(),
            };
            (
                "Create",
                format!("{path} with the new data and the ACL of {acl_of}"),
            )
        }
        Step::SetData {
            path,
            version,
            size,
            ..
        } => (
            "Write",
            format!("{size} bytes to {path} at version {version}"),
        ),
        Step::SetAcl {
            path, acl_version, ..
        } => (
            "Replace",
            format!("the ACL of {path} at ACL version {acl_version}"),
        ),
        Step::RaiseCounter { path, by } => {
            ("Raise", format!("the sequence counter of {path} by {by}"))
        }
        Step::Recreate { path, size, .. } => (
            "Create",
            format!("{path} with its stored data ({size} bytes) and ACL"),
        ),
        Step::Move { from, prefix } => (
            "Move",
            format!("{from} to {prefix}…, with the same data and ACL"),
        ),
    }
}

/// Describes ACL permissions in words and with the letters that `zkCli` uses.
pub fn permissions(bits: u32) -> String {
    const PERMISSIONS: [(u32, char, &str); 5] = [
        (4, 'c', "create"),
        (8, 'd', "delete"),
        (1, 'r', "read"),
        (2, 'w', "write"),
        (16, 'a', "administer"),
    ];

    let granted = PERMISSIONS.iter().filter(|(bit, ..)| bits & bit != 0);
    let letters: String = granted.clone().map(|(_, letter, _)| letter).collect();
    let words: Vec<&str> = granted.map(|(.., word)| *word).collect();

    match words.len() {
        0 => "no permissions".to_owned(),
        5 => format!("all permissions ({letters})"),
        _ => format!("{} ({letters})", words.join(", ")),
    }
}

/// Formats the scheme and the ID of an ACL entry as `zkCli` does, but without the password hash.
pub fn grantee(scheme: &str, id: &str) -> String {
    match id.split_once(':') {
        Some((user, _)) if scheme == "digest" => format!("{scheme}:{user}"),
        _ => format!("{scheme}:{id}"),
    }
}

// Texts about the earlier values of a znode.
pub const INCOMPLETE_VALUE: &str = "Only the first 4,096 bytes of the earlier value are known.";
pub const CHANGE_NOT_KEPT: &str = "The console no longer has the values before and after this change. It keeps them in limited memory, until it restarts or the znode is created again.";

/// Says which versions the console has missed between two known values of a znode.
pub fn missed_versions(before: i32, after: i32) -> Option<String> {
    match after - before {
        ..=1 => None,
        2 => Some(format!("The console missed version {}.", before + 1)),
        _ => Some(format!(
            "The console missed versions {} to {}.",
            before + 1,
            after - 1
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn permissions_have_words_and_letters() {
        assert_eq!(permissions(31), "all permissions (cdrwa)");
        assert_eq!(permissions(1 | 4), "create, read (cr)");
        assert_eq!(permissions(0), "no permissions");
    }

    #[test]
    fn digest_hash_is_not_shown() {
        assert_eq!(grantee("digest", "ana:Zm9v="), "digest:ana");
        assert_eq!(grantee("world", "anyone"), "world:anyone");
        assert_eq!(grantee("ip", "::1"), "ip:::1");
    }

    #[test]
    fn backticks_of_names_are_no_markup() {
        assert_eq!(
            split_code("Set `a` or `b`."),
            ["Set ", "a", " or ", "b", "."]
        );
        assert_eq!(
            split_code("The lock `/a`b` is held"),
            ["The lock ", "/a`b", " is held"]
        );
        assert_eq!(
            split_code("host`1 holds `/a``"),
            ["host`1 holds ", "/a`", ""]
        );
        assert_eq!(plain("`host holds it"), "`host holds it");
    }

    #[test]
    fn lead_ends_at_first_sentence() {
        assert_eq!(
            split_first_sentence("No undo. Queue again."),
            Some(("No undo.", "Queue again."))
        );
        assert_eq!(split_first_sentence("This cannot be undone."), None);
        assert_eq!(split_first_sentence("`a. b` is there. More"), None);
    }

    #[test]
    fn search_progress_names_the_searched_part() {
        let progress = |searched| {
            search_progress(&SearchPage {
                searched,
                total: 9_000,
                ..SearchPage::default()
            })
        };
        assert_eq!(progress(20), "No matches in 20 of 9,000 znodes");
        assert_eq!(progress(9_000), "No matches in 9,000 znodes");
    }

    #[test]
    fn counts_agree_with_their_noun() {
        assert_eq!(many(1, "child", "children"), "1 child");
        assert_eq!(many(0, "child", "children"), "0 children");
        assert_eq!(clients_wait(1), "1 client is waiting");
        assert_eq!(clients_wait(3), "3 clients are waiting");
    }

    #[test]
    fn only_durations_stay_on_one_line() {
        assert_eq!(
            with_whole_durations("3 of 5 take 1m 04s, and 2 take 8.5 s."),
            "3 of 5 take 1m\u{a0}04s, and 2 take 8.5\u{a0}s."
        );
    }
}
