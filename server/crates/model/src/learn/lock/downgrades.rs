//! Readers of Curator that may have kept the lock after a downgrade.
//!
//! Before 5.5 the reader of a downgrade gets a new number, so a writer that queued in the meantime
//! is before it. That writer acquires the lock when the first one leaves, while the reader still
//! holds it (CURATOR-621, observed with 5.2.0). The waiting reader of another thread has the same
//! znode: only the watches tell them apart.

use imbl::OrdSet;
use zooscope_protocol::LockMode;

use super::Change;
use crate::recognize::members::{Directory, MemberKind, Position};
use crate::tree::Name;

/// The maximum number of such readers that are remembered for each lock.
const MAX_READERS: usize = 100;

/// Returns the readers that are behind the first writer, and whose session had an earlier writer
/// that has left. Returns `None` if there are no such readers.
pub(super) fn possible_downgrades(
    known: Option<&OrdSet<Name>>,
    directory: &Directory<'_>,
    change: &Change<'_>,
) -> Option<OrdSet<Name>> {
    let owner = |directory: &Directory<'_>, position: &Position| {
        directory.znode.child(&position.name)?.stat().owner()
    };

    let members = directory.members(MemberKind::CuratorReadWrite)?;
    let first_writer = members.first_writer()?;
    let before = change
        .old_catalog
        .directory(change.old_tree, directory.path)?;
    let old_writers = before.members(MemberKind::CuratorReadWrite)?.writers.iter();
    let left = old_writers.take_while(|writer| *writer < first_writer);

    let mut readers = known
        .map(|known| directory.existing(known))
        .unwrap_or_default();
    for session in left.filter_map(|writer| owner(&before, writer)) {
        let has_first_writer = owner(directory, first_writer) == Some(session);
        let is_possible = |reader: &&Position| {
            // A new reader may be the harmless downgrade of the writer that holds now.
            let is_of_first_writer = has_first_writer && before.znode.child(&reader.name).is_none();
            reader.mode == LockMode::Read
                && reader.sequence > first_writer.sequence
                && !is_of_first_writer
        };

        let own = members
            .owned_by(session)
            .take(MAX_READERS)
            .filter(is_possible);
        let room = MAX_READERS.saturating_sub(readers.len());
        readers.extend(own.take(room).map(|reader| reader.name.clone()));
    }

    (!readers.is_empty()).then_some(readers)
}
