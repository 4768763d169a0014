//! Adds up the holds and waits of all locks of a family.

use zooscope_protocol::ZnodePath;
use zooscope_protocol::access::redact::Reader;
use zooscope_protocol::history::FamilyStatistics;

use crate::sums::{Place, SumsRange};

/// Returns the statistics of the family with this pattern. They are empty if any of its locks may
/// be hidden from the reader.
pub fn family_statistics(
    range: &SumsRange,
    pattern: &ZnodePath,
    reader: &dyn Reader,
) -> FamilyStatistics {
    let empty = FamilyStatistics {
        from: range.grid.from,
        to: range.until,
        pattern: pattern.clone(),
        ..FamilyStatistics::default()
    };
    if !reader.can_see_locks(pattern) || !reader.can_see_children(pattern) {
        return empty;
    }

    let own = range.places.iter();
    let own = own.filter(|(place, _)| place.belongs_to(pattern));
    let cells = Vec::from_iter(own.flat_map(|(_, cells)| cells));
    let sums = SumsRange::sum(&cells, &range.all_columns());
    let figures = range.figures(&sums, range.all_columns(), false);

    FamilyStatistics {
        recorded_ms: figures.recorded_ms,
        acquisitions: sums.total.acquired,
        held: figures.held,
        waited: figures.waited,
        held_histogram: figures.held_histogram,
        waited_histogram: figures.waited_histogram,
        is_partial: range.places.contains_key(&Place::Others(ZnodePath::root())),
        ..empty
    }
}
