//! Texts of the tree of znodes.

use zooscope_protocol::LockKind;
use zooscope_protocol::tree::znode::{ChildMark, ChildRole, RecipeState};

use crate::format::{format_number, identity_name, short_session};
use crate::text::lock_kind;

/// Describes the state of a lock or queue as `free`, `held`, `19 waiting` or `174 items`. For an
/// election, a barrier or a group it gives only the kind, because waiting is normal there.
pub fn recipe_state(state: RecipeState) -> String {
    match state {
        RecipeState::Queue { depth } => super::many(depth.into(), "item", "items"),
        RecipeState::Lock {
            kind: kind @ (LockKind::Election | LockKind::Barrier | LockKind::Group),
            ..
        } => lock_kind(kind).to_owned(),
        RecipeState::Lock {
            waiter_count: Some(count @ 1..),
            ..
        } => format!("{} waiting", format_number(count.into())),
        RecipeState::Lock { held_by: 0, .. } => "free".to_owned(),
        RecipeState::Lock { .. } => "held".to_owned(),
    }
}

/// Describes the role of a child, such as `worker-b holds`, `worker-c waits`, `next` or
/// `taken by worker-a`.
pub fn child_mark(mark: &ChildMark) -> String {
    let client = identity_name(mark.client.as_deref()).map(|name| shortened(&name));
    let client = client.or_else(|| mark.session.map(short_session));

    match (mark.role, client) {
        (ChildRole::Holder, Some(client)) => format!("{client} holds"),
        (ChildRole::Holder, None) => "holder".to_owned(),
        (ChildRole::Waiter, Some(client)) => format!("{client} waits"),
        (ChildRole::Waiter, None) => "waiter".to_owned(),
        (ChildRole::Leader, Some(client)) => format!("{client} leads"),
        (ChildRole::Leader, None) => "leader".to_owned(),
        (ChildRole::Standby, Some(client)) => format!("{client} on standby"),
        (ChildRole::Standby, None) => "standby".to_owned(),
        (ChildRole::TakenItem, Some(client)) => format!("taken by {client}"),
        (ChildRole::TakenItem, None) => "taken".to_owned(),
        (ChildRole::NextItem, _) => "next".to_owned(),
    }
}

/// Returns the tooltip of a child's role, with the client's full name and its session.
pub fn mark_tooltip(mark: &ChildMark) -> Option<String> {
    match (identity_name(mark.client.as_deref()), mark.session) {
        (Some(name), Some(session)) => Some(format!("{name}, session {session}")),
        (None, Some(session)) => Some(format!("Session {session}")),
        (name, None) => name,
    }
}

/// Shortens the name of a client, to leave room for the name of the znode. The middle is removed,
/// because the names of pods and hosts differ at their end.
fn shortened(name: &str) -> String {
    const KEPT_CHARS: usize = 8;

    let count = name.chars().count();
    if count <= 2 * KEPT_CHARS + 1 {
        return name.to_owned();
    }

    let start = name.chars().take(KEPT_CHARS);
    let end = name.chars().skip(count - KEPT_CHARS);
    start.chain(['…']).chain(end).collect()
}

/// Formats the age of a visit in one unit and without seconds, so that the list of recent paths
/// does not change all the time.
pub fn visit_age(millis: i64) -> String {
    match millis / 60_000 {
        ..=0 => "just now".to_owned(),
        minutes @ 1..60 => format!("{minutes}m ago"),
        minutes @ 60..1_440 => format!("{}h ago", minutes / 60),
        minutes => format!("{}d ago", minutes / 1_440),
    }
}

/// Marks a number as a lower bound if it does not include the left-out znodes.
pub fn lower_bound(is_partial: bool, number: String) -> String {
    match is_partial {
        true => format!("≥\u{a0}{number}"),
        false => number,
    }
}

pub const LEFT_OUT_BODY: &str =
    "The console does not read the znodes below this one, and detects no problems there.";
pub const INSIDE_LEFT_OUT_BODY: &str =
    "This path is in a subtree that the console does not read, so it cannot tell what exists here.";
pub const WAS_LEFT_OUT_BODY: &str = "At this time, the path was in a subtree that the console did not read. The lock may have been held.";
pub const LEFT_OUT_HINT: &str = "To see these znodes, remove the pattern in the settings of the cluster, or from `leave_out` in the configuration.";

/// Returns the title for children that are left out. `children` is `None` if their number is
/// unknown.
pub fn left_out_title(children: Option<u32>) -> String {
    match children {
        Some(count @ 1..) => format!(
            "{} left out",
            super::many(count.into(), "child", "children")
        ),
        Some(0) => "No children, and new ones are left out".to_owned(),
        None => "Children left out".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_locks_are_free_held_or_waited_for() {
        let state = |kind, held_by, waiter_count| {
            recipe_state(RecipeState::Lock {
                kind,
                held_by,
                waiter_count,
            })
        };

        assert_eq!(state(LockKind::Mutex, 0, Some(0)), "free");
        assert_eq!(state(LockKind::Mutex, 1, None), "held");
        assert_eq!(state(LockKind::Mutex, 1, Some(19)), "19 waiting");
        assert_eq!(state(LockKind::Election, 1, Some(2)), "election");
    }

    #[test]
    fn mark_names_its_client() {
        for (role, client, expected) in [
            (ChildRole::Holder, Some("worker-b"), "worker-b holds"),
            (ChildRole::TakenItem, None, "taken"),
            (
                ChildRole::Waiter,
                Some("billing-7d9c5b7f4-x2k9q"),
                "billing-…f4-x2k9q waits",
            ),
        ] {
            let mark = ChildMark {
                role,
                client: client.map(str::to_owned),
                session: None,
            };
            assert_eq!(child_mark(&mark), expected);
        }
    }

    #[test]
    fn visit_age_has_one_unit() {
        let ages = [-5, 59_999, 60_000, 3_600_000, 200_000_000].map(visit_age);
        assert_eq!(ages, ["just now", "just now", "1m ago", "1h ago", "2d ago"]);
    }
}
