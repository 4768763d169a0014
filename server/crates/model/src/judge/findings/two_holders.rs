//! Read/write locks that a writer and a reader hold at the same time.

use zooscope_protocol::finding::holders::{Overlap, TwoHolders};
use zooscope_protocol::{Finding, LockKind, LockMode, Member, MemberState, Severity, ZnodePath};

use super::Check;
use crate::recognize::directory_findings::lock_finding;
use crate::recognize::holders::blocks;
use crate::state::ClusterState;

pub(super) const CHECKS: &[Check] = &[two_holders];

fn two_holders(state: &ClusterState, found: &mut Vec<Finding>) {
    let locks = state.checked_locks();
    for (path, _) in locks.filter(|(_, lock)| lock.kind == LockKind::ReadWrite) {
        found.extend(shown_by_watches(state, path).or_else(|| unchecked_downgrade(state, path)));
    }
}

/// Reports a contender that, according to the watches, holds the lock although the first holder
/// should block it.
fn shown_by_watches(state: &ClusterState, lock: &ZnodePath) -> Option<Finding> {
    state.holders_out_of_turn(lock).find_map(|path| {
        let (.., second) = state.contender(&path)?;
        let first = first_holder(state, lock).filter(|first| blocks(first, &second))?;

        Some(match second.mode {
            LockMode::Read => finding(state, lock, first, second, Overlap::Downgrade),
            _ => finding(state, lock, second, first, Overlap::ReadersIgnored),
        })
    })
}

/// Reports a reader that may hold the lock behind a writer, when the watches that would tell are
/// missing. The reader is more likely a waiting thread, so this is only a note on a wait that is
/// reported anyway.
fn unchecked_downgrade(state: &ClusterState, lock: &ZnodePath) -> Option<Finding> {
    // If the report has no entry for this lock, the servers have not been asked about it lately.
    let is_unreported = |reader: &Member| {
        let watches = state.session_report.watches.get(lock).zip(reader.session);
        watches.is_some_and(|(watches, session)| !watches.covers(session, reader.czxid))
    };
    let waits_long = |reader: &Member| {
        reader.state == MemberState::Waiting
            && state.seconds_since(reader.created) >= state.thresholds.waiting.warn
    };

    let mut readers = state.possible_downgrades(lock);
    let reader = readers.find(|reader| waits_long(reader) && is_unreported(reader))?;
    let writer = first_holder(state, lock).filter(|first| blocks(first, &reader))?;
    Some(finding(
        state,
        lock,
        writer,
        reader,
        Overlap::PossibleDowngrade,
    ))
}

fn first_holder(state: &ClusterState, lock: &ZnodePath) -> Option<Member> {
    state
        .lock(lock)?
        .rule
        .holders(&state.directory(lock)?, 1)
        .pop()
}

fn finding(
    state: &ClusterState,
    lock: &ZnodePath,
    writer: Member,
    reader: Member,
    overlap: Overlap,
) -> Finding {
    let severity = match overlap {
        Overlap::Downgrade | Overlap::ReadersIgnored => Severity::Critical,
        Overlap::PossibleDowngrade => Severity::Info,
    };
    let fact = TwoHolders {
        writer: state.client(&writer),
        reader: state.client(&reader),
        overlap,
    };

    lock_finding(lock, fact, severity, vec![writer.path, reader.path])
}
