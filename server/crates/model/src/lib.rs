#![cfg_attr(doc, doc = include_str!("../README.md"))]

mod applications;
mod catalog;
mod client_names;
mod compare;
mod consumers;
mod directory_findings;
mod estimated_holds;
mod families;
mod family_patterns;
mod findings;
mod footprint;
mod holders;
mod limits;
mod locations;
mod lock_candidates;
mod members;
mod observations;
mod out_of_turn;
mod outline;
mod plan;
mod private_znodes;
mod queue_items;
mod rate_meter;
mod recipes;
mod released_holders;
mod revision;
mod search;
mod session_report;
mod state;
mod thresholds;
mod tree;
mod usual_holds;
pub mod views;
mod wait_graph;
mod watch_analysis;

pub use catalog::Catalog;
pub use compare::{EqualZnodes, ListedZnode, Subtree, compare_trees};
pub use family_patterns::family_pattern;
pub use findings::left_over_locks;
pub use footprint::Footprint;
pub use limits::{HardQuota, RequestLimit};
pub use locations::ClientAddress;
pub use members::{DeclarationError, Declarations, DeclaredRecipe};
pub use outline::{Outline, OutlineBuilder, PendingDirectory};
pub use plan::{
    CheckedTree, NewChildren, TreeLimit, acl_tree, application_warning, check_change,
    check_mirrored, check_reserved, checked_data_warning, deletable_tree, enclosing_lock,
    is_item_away, is_item_free, item_claim, lock_of_member, messages_warning, movable_tree,
    new_children, plan, plan_following, plan_unreadable_deletion, recipe_directory, size_warning,
    target, unchecked_locks,
};
pub use private_znodes::has_unique_name;
pub use recipes::{
    Capability, Evidence, RecipeAction, Software, Subject, built_in_recipes, known_software,
    may_mark_secrets, secrets_marked_by,
};
pub use released_holders::ReleasedHolder;
pub use revision::{
    Departure, Departures, LockRecipe, MissedContenders, MissedCount, PastClaim, RecordedChanges,
    RecordedMoment, RecordedZnode, Revision, ZnodeChange, ensemble_causes,
};
pub use search::{SearchQuery, SearchQueryError, search};
pub use session_report::{LockWatches, SessionReport, ZnodeWatches};
pub use state::{ClusterState, RecordedName};
pub use thresholds::{SeverityLevels, Thresholds};
pub use tree::{
    Coverage, Difference, DifferenceKind, LeaveOut, LeaveOutError, OpenDirectory, Place, PutResult,
    Record, Tree, TreeBuilder, TreeRules, TreeSlot, Znode, diff,
};
pub use usual_holds::{RecentHolds, Role, UsualHolds};

fn saturating_u32(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

/// `None` removes the entry.
fn set_entry<K: Ord + Clone, V: Clone>(map: &mut imbl::OrdMap<K, V>, key: &K, value: Option<V>) {
    match value {
        Some(value) => map.insert(key.clone(), value),
        // `remove` copies shared nodes even if the key is missing.
        None if map.contains_key(key) => map.remove(key),
        None => None,
    };
}
