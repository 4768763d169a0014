//! The effects of a plan that come from the executor, and not from the action.

use zooscope_changes::marker_directory;
use zooscope_model::Revision;
use zooscope_protocol::action::Effect;

/// The first transaction in a cluster creates the directory of the commit markers. The revision must not be redacted.
pub(super) fn marker_directory_effect(revision: &Revision) -> Option<Effect> {
    let is_missing = revision.tree.get(&marker_directory()).is_none();
    is_missing.then_some(Effect::CreatesMarkerDirectory)
}
