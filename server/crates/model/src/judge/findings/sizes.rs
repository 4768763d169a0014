//! Reports data and lists of children whose size approaches `jute.maxbuffer`. Sizes are rounded to
//! tenths of the limit, so that a finding does not change with every write.

use zooscope_protocol::finding::directories::{DataSize, ListSize};
use zooscope_protocol::{Finding, FindingScope, Severity};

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
        let percent = percent_of_limit(state, *bytes);
        let severity = match percent {
            ..100 => Severity::Warn,
            _ => Severity::Critical,
        };

        let fact = ListSize {
            percent,
            full_in: time_until_full(state, path),
            limit: state.thresholds.jute_maxbuffer,
        };
        let scope = directory_scope(state, path);
        found.push(Finding::new(fact, severity, scope, vec![path.clone()]));
    }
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
