//! The effects that the executor adds to a plan, apart from those of the action itself.

use zooscope_changes::marker_directory;
use zooscope_model::Revision;
use zooscope_protocol::action::Effect;

/// Returns an effect if the directory of the commit markers does not exist yet, because the first
/// transaction in a cluster creates it. A commit marker is a znode that a transaction creates to
/// show that it has run. The revision must not be redacted.
pub(super) fn marker_directory_effect(revision: &Revision) -> Option<Effect> {
    let is_missing = revision.tree.get(&marker_directory()).is_none();
    is_missing.then_some(Effect::CreatesMarkerDirectory)
}
