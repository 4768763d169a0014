//! Answers queries from a revision. Their parameters, answers and redaction are in
//! [`zooscope_protocol::stream::view`].
//!
//! The plain functions of this module are for the actions and the recorder. Their results are not
//! redacted.

use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::stream::view::{Deadlock, DeadlocksQuery, WaitGraph, WaitsQuery};
use zooscope_protocol::{Finding, ZnodePath};

use crate::recognize::recipes::DetectedRecipe;
use crate::revision::Revision;

mod activity;
mod applications;
mod backlogs;
mod causes;
mod families;
mod findings;
mod frames;
mod hosts;
mod item_counts;
mod item_filter;
mod item_scan;
mod lines;
mod list;
mod lock_selection;
mod locks;
mod overview;
mod queue_series;
mod queue_state;
mod queues;
mod recipe_trial;
mod remedies;
pub(crate) mod search;
mod sessions;
mod statistics;
mod stuck;
mod waiting_items;
mod walk;
mod znodes;

pub use causes::causes;
pub use frames::{ContentQuery, ContentSource};
pub use hosts::NamedHostsQuery;
pub use item_counts::CountBy;
pub use item_filter::ItemFilter;
pub use item_scan::{ItemPageQuery, ItemScan, ItemSelection, ItemSelectionQuery};
pub use locks::{lock, lock_detection_reason, lock_member, lock_of, lock_paths};
pub use queue_series::{QueueGauges, QueueSeries, QueueSeriesQuery};
pub use queues::{
    all_queues, is_queue, item, item_count, items, items_after, queue, queue_detection_reason,
    queue_paths,
};
pub use recipe_trial::{TrialQuery, trial};
pub use remedies::remedies;
pub use sessions::{session, sessions};
pub use statistics::{Statistics, StatisticsQuery, statistics};
#[cfg(test)]
pub(crate) use waiting_items::WaitingGroup;
pub use waiting_items::{WaitingItems, WaitingItemsQuery};
pub use walk::{NextStoredQuery, SearchPageQuery, StoredQuery, StoredZnode, TreeQuery};
pub use znodes::{children, children_after, node, part_of};

/// A question about a revision, with its parameters. HTTP and the stream read revisions only
/// through this trait.
///
/// An answer must be able to redact itself:
///
/// ```
/// # use zooscope_model::{Revision, views::Query};
/// # use zooscope_protocol::access::redact::Reader;
/// struct Size;
///
/// impl Query for Size {
///     type Answer = u64;
///
///     fn answer(&self, revision: &Revision, _: &dyn Reader) -> u64 {
///         revision.tree.len()
///     }
/// }
/// ```
///
/// A text may contain anything, so this does not compile:
///
/// ```compile_fail,E0277
/// # use zooscope_model::{Revision, views::Query};
/// # use zooscope_protocol::access::redact::Reader;
/// struct Size;
///
/// impl Query for Size {
///     type Answer = String;
///
///     fn answer(&self, revision: &Revision, _: &dyn Reader) -> String {
///         revision.tree.len().to_string()
///     }
/// }
/// ```
pub trait Query {
    type Answer: Redact;

    /// Computes the answer, before it is redacted. `revision` must be
    /// [restricted](Revision::restricted) by the rules of `reader`.
    ///
    /// Findings, remedies and the wait graph come from the full revision, because hidden znodes
    /// decide who holds a lock. So the caller must redact the answer. A query uses `reader` only to
    /// leave out hidden rows before it counts them.
    fn answer(&self, revision: &Revision, reader: &dyn Reader) -> Self::Answer;
}

impl Query for WaitsQuery {
    type Answer = WaitGraph;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        waits(revision)
    }
}

impl Query for DeadlocksQuery {
    type Answer = Vec<Deadlock>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        deadlocks(revision)
    }
}

pub fn waits(revision: &Revision) -> WaitGraph {
    let mut graph = revision.wait_analysis().graph(revision, revision.waits());
    stuck::mark_chains(revision, &mut graph);
    graph
}

pub fn deadlocks(revision: &Revision) -> Vec<Deadlock> {
    revision
        .wait_analysis()
        .deadlocks(revision, revision.waits())
}

/// Returns the locks that have waiters. Elections are excluded.
pub fn contended_locks(revision: &Revision) -> impl Iterator<Item = &ZnodePath> {
    crate::judge::findings::contended_locks(revision).map(|(path, _)| path)
}

/// All findings, the worst first.
pub fn all_findings(revision: &Revision) -> &[Finding] {
    &revision.findings().all
}

/// Why actions on a lock or queue are disabled.
fn protection(
    revision: &Revision,
    path: &ZnodePath,
    recipe: &DetectedRecipe,
) -> Option<Box<Statement<Protection>>> {
    let actions_off = revision.declarations().actions_off(path);
    let protection = actions_off
        .or_else(|| recipe.protection())
        .or_else(|| revision.possible_protection(path))?;
    Some(Box::new(protection.into()))
}
