#![cfg_attr(doc, doc = include_str!("../README.md"))]

pub mod backlog;
pub mod contention;
mod data;
pub mod explanation;
mod judge;
mod learn;
mod marker;
mod plan;
mod recognize;
mod revision;
mod small_map;
mod state;
pub mod sums;
mod tree;
pub mod views;

pub use judge::findings::left_over_locks;
pub use judge::lessons::{RunningStall, StallPeriod};
pub use learn::explanations::{ExplainedQueue, Explanations};
pub use learn::lessons::{Lessons, PathLessons};
pub use learn::released_holders::{ReleasedHolder, UnlockChain};
pub use learn::{CountedTurn, TurnOutcome};
pub use marker::CommitMarker;
pub use plan::{
    CheckedTree, NewChildren, TreeGrowth, TreeLimit, acl_tree, application_warning, check_change,
    check_mirrored, check_new_path, check_reserved, checked_data_warning, deletable_tree,
    enclosing_lock, is_item_away, is_item_free, is_item_taken, item_claim, lock_of_member,
    marker_of_plan, messages_warning, movable_tree, new_children, origins_warning, plan,
    plan_batch, plan_following, plan_unreadable_deletion, recipe_directory, replay_warning,
    size_warning, target, unchecked_locks,
};
pub use recognize::catalog::Catalog;
pub use recognize::family_patterns::family_pattern;
pub use recognize::footprint::Footprint;
pub use recognize::members::{DeclarationError, Declarations, DeclaredRecipe, PathRules};
pub use recognize::outline::{Outline, OutlineBuilder, PendingDirectory};
pub use recognize::private_znodes::has_unique_name;
pub use recognize::recipes::{
    Capability, Evidence, RecipeAction, Software, Subject, built_in_recipes, known_software,
    may_mark_secrets, secrets_marked_by,
};
pub use recognize::roles::Role;
pub use revision::{
    Departure, Input, ItemLedger, ItemOutcome, ItemStep, LockRecipe, Meanings, PastClaim,
    RecordedChanges, RecordedMoment, RecordedZnode, Revision, StepKind, ZnodeChange,
    ensemble_causes,
};
pub use state::locations::ClientAddress;
pub use state::{ClusterState, RecordedName};
pub use tree::compare::{EqualZnodes, ListedZnode, Subtree, compare_trees};
pub use tree::limits::{HardQuota, RequestLimit};
pub use tree::session_report::{LockWatches, SessionReport, ZnodeWatches};
pub use tree::thresholds::{SeverityLevels, Thresholds};
pub use tree::{
    Coverage, Difference, DifferenceKind, LeaveOut, LeaveOutError, OpenDirectory, Place, PutResult,
    Record, Tree, TreeBuilder, TreeRules, TreeSlot, Znode, diff,
};
pub use views::search::{SearchQuery, SearchQueryError, search};

fn saturating_u32(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// Sets the entry for a key, or removes it if `value` is `None`.
fn set_entry<K: Ord + Clone, V: Clone>(map: &mut imbl::OrdMap<K, V>, key: &K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key.clone(), value),
        // `remove` copies shared nodes even if the key is missing.
        None if map.contains_key(key) => map.remove(key),
        None => None,
    };
}
