//! The entries of the page "What happened", from the recording and the audit log.

use std::cmp::Reverse;
use std::collections::HashSet;

use zooscope_protocol::Timestamp;
use zooscope_protocol::action::audit::{AuditEntry, AuditKind, AuditOutcome};
use zooscope_protocol::api::request::HistorySummary;
use zooscope_protocol::cluster::ensemble::EnsembleMark;
use zooscope_protocol::history::RecordingGap;
use zooscope_protocol::history::problem::ProblemRow;

/// The actions that change znodes or their settings, each with the verb that stands between the
/// user and the path in its entry.
pub const ACTION_VERBS: [(AuditKind, &str); 20] = [
    (AuditKind::Release, "force-released"),
    (AuditKind::Revoke, "asked for the release of"),
    (AuditKind::Evict, "evicted a client"),
    (AuditKind::Fix, "removed the blocking znode"),
    (AuditKind::Requeue, "requeued"),
    (AuditKind::GiveBack, "requeued"),
    (AuditKind::DeadLetter, "dead-lettered"),
    (AuditKind::Replay, "replayed"),
    (AuditKind::Delete, "deleted"),
    (AuditKind::DeleteTree, "deleted znodes at"),
    (AuditKind::Create, "created"),
    (AuditKind::SetData, "changed"),
    (AuditKind::SetAcl, "changed the ACL of"),
    (AuditKind::Put, "added an item to"),
    (AuditKind::Restore, "restored"),
    (AuditKind::Import, "imported znodes at"),
    (AuditKind::Copy, "copied znodes at"),
    (AuditKind::Move, "moved znodes at"),
    (AuditKind::Batch, "made several changes"),
    (AuditKind::Recipe, "changed the setting of"),
];

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum HistoryEntry {
    Incident(Box<ProblemRow>),
    Action(Box<AuditEntry>),
    Election(Box<EnsembleMark>),
    Gap(Box<RecordingGap>),
}

/// The identity of an entry, which stays the same when the entry's content changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum HistoryKey {
    Incident(Option<u64>),
    Action(u64),
    Election(Timestamp),
    Gap(Timestamp, Option<Timestamp>),
}

impl HistoryEntry {
    pub fn key(&self) -> HistoryKey {
        match self {
            Self::Incident(problem) => HistoryKey::Incident(problem.incident),
            Self::Action(action) => HistoryKey::Action(action.seq),
            Self::Election(mark) => HistoryKey::Election(mark.since),
            Self::Gap(gap) => HistoryKey::Gap(gap.since, gap.until),
        }
    }

    pub fn start(&self) -> Timestamp {
        match self {
            Self::Incident(problem) => problem.began.unwrap_or_default(),
            Self::Action(action) => action.at,
            Self::Election(mark) => mark.since,
            Self::Gap(gap) => gap.since,
        }
    }
}

/// Merges the summary and the actions into one list, the newest first. Denied actions are left out.
///
/// `filter` is applied only to elections and gaps here, because the server has already applied it
/// to incidents and actions.
pub fn history_entries(
    summary: HistorySummary,
    mut actions: Vec<AuditEntry>,
    filter: &str,
) -> Vec<HistoryEntry> {
    let HistorySummary {
        incidents,
        mut elections,
        mut gaps,
        ..
    } = summary;

    let filter = filter.to_lowercase();
    elections.retain(|mark| mark.label().to_lowercase().contains(&filter));
    gaps.retain(|gap| gap.cause.to_string().to_lowercase().contains(&filter));

    actions.retain(|action| action.outcome != Some(AuditOutcome::Denied));

    let mut entries = Vec::new();
    entries.extend(
        incidents
            .into_iter()
            .map(Box::new)
            .map(HistoryEntry::Incident),
    );
    entries.extend(actions.into_iter().map(Box::new).map(HistoryEntry::Action));
    entries.extend(
        elections
            .into_iter()
            .map(Box::new)
            .map(HistoryEntry::Election),
    );
    entries.extend(gaps.into_iter().map(Box::new).map(HistoryEntry::Gap));

    let mut keys = HashSet::new();
    entries.retain(|entry| keys.insert(entry.key()));
    entries.sort_by_key(|entry| Reverse(entry.start()));
    entries
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::cluster::ensemble::MarkKind;
    use zooscope_protocol::fact::Statement;
    use zooscope_protocol::fact::gap::GapCauseCode;

    use super::*;

    #[test]
    fn entries_are_merged_by_time_and_filtered() {
        let election = |at, leader: &str| EnsembleMark {
            kind: MarkKind::Election,
            since: Timestamp(at),
            until: Timestamp(at),
            server: Some(leader.to_owned()),
        };
        let gap = RecordingGap {
            since: Timestamp(2),
            until: None,
            cause: Statement::without_fact(GapCauseCode::Disconnected, String::new()),
        };
        let summary = HistorySummary {
            elections: vec![election(3, "zk1"), election(1, "zk2")],
            gaps: vec![gap],
            ..HistorySummary::default()
        };

        let starts = |filter: &str| -> Vec<i64> {
            let entries = history_entries(summary.clone(), Vec::new(), filter);
            entries.iter().map(|entry| entry.start().0).collect()
        };
        assert_eq!(starts(""), [3, 2, 1]);
        assert_eq!(starts("ZK2"), [1]);
    }
}
