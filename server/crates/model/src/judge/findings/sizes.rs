//! Reports data and lists of children whose size approaches `jute.maxbuffer`. Sizes are rounded to
//! tenths of the limit, so that a finding does not change with every write.

use zooscope_protocol::finding::directories::{DataSize, ListSize};
use zooscope_protocol::{Finding, FindingScope, QueueKind, Severity, ZnodePath};

use super::queue_advice::{list_limit_effect, parking_fix};
use super::queues::time_until_full;
use super::{Check, directory_scope};
use crate::saturating_u32;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[data_size, list_size];

const DATA_WARNING_TENTHS: usize = 8;
const LIST_WARNING_TENTHS: usize = 7;

/// Reports large data. This is never critical: if the server has accepted data above the assumed
/// limit, its real limit is higher.
fn data_size(state: &ClusterState, found: &mut Vec<Finding>) {
    let sizes = &state.catalog.directories.sizes.data;

    for (bytes, path) in sizes.at_least(tenths_of_limit(state, DATA_WARNING_TENTHS)) {
        if path
            .parent()
            .is_some_and(|parent| is_own_directory(state, &parent))
        {
            continue;
        }

        let fact = DataSize {
            percent: percent_of_limit(state, *bytes),
            limit: state.thresholds.jute_maxbuffer,
        };
        let scope = FindingScope::Directory(path.clone());
        found.push(Finding::new(
            fact,
            Severity::Warn,
            scope,
            vec![path.clone()],
        ));
    }
}

fn list_size(state: &ClusterState, found: &mut Vec<Finding>) {
    let sizes = &state.catalog.directories.sizes.lists;

    for (bytes, path) in sizes.at_least(tenths_of_limit(state, LIST_WARNING_TENTHS)) {
        if is_own_directory(state, path) {
            continue;
        }

        let percent = percent_of_limit(state, *bytes);
        let severity = match percent {
            ..100 => Severity::Warn,
            _ => Severity::Critical,
        };

        let scope = directory_scope(state, path);
        let queue = scope.path().and_then(|owner| state.queue(owner));
        let fact = ListSize {
            consumers: queue.map(list_limit_effect),
            can_park: scope
                .path()
                .and_then(|owner| parking_fix(state, owner))
                .is_some(),
            percent,
            full_in: time_until_full(state, path),
            limit: state.thresholds.jute_maxbuffer,
        };
        found.push(Finding::new(fact, severity, scope, vec![path.clone()]));
    }
}

/// Whether a directory has dead letters or the markers of actions. Only consoles read those, and
/// they accept larger replies than Java clients.
fn is_own_directory(state: &ClusterState, path: &ZnodePath) -> bool {
    let queue = state.queue(path);
    path.segments().next() == Some("zooscope")
        || queue.is_some_and(|queue| queue.kind == QueueKind::DeadLetter)
}

/// Converts tenths of the limit to bytes.
fn tenths_of_limit(state: &ClusterState, tenths: usize) -> usize {
    (state.thresholds.max_packet_bytes() * tenths).div_ceil(10)
}

/// Converts bytes to a percentage of the limit, capped at 100.
fn percent_of_limit(state: &ClusterState, bytes: usize) -> u32 {
    let tenths = bytes * 10 / state.thresholds.max_packet_bytes();
    saturating_u32(tenths.min(10) * 10)
}
