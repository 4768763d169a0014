//! Answers requests about incidents and the actions related to them.

use std::collections::BTreeSet;
use std::sync::Arc;

use strum::IntoEnumIterator as _;
use zooscope_cluster::IncidentRecord;
use zooscope_host::error_chain;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::audit::{AuditDetail, AuditEntry, AuditKind, AuditOutcome};
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::api::request::{IncidentRequest, IncidentsRequest};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::history::event::EventNote;
use zooscope_protocol::history::{Incident, IncidentPage};
use zooscope_protocol::{Event, Finding, FindingFact, Refusal, Timestamp, ZnodePath};

use super::{Read, Source, check_limit};
use crate::app::ClusterContext;
use crate::audit::{
    AuditError, AuditLog, Filter, Listed, OutcomeFilter, event_note, event_paths, recorded_plan,
};

/// The maximum number of entries of the audit log that are read for a page.
const MAX_ACTIONS: usize = 1_000;
/// The tolerance for matching actions to an incident. An action may be recorded shortly after the
/// problem has ended.
const ACTION_DELAY_MS: i64 = 10_000;

impl Read for IncidentsRequest {
    async fn answer(self, source: Source) -> Result<IncidentPage, Refusal> {
        let limit = check_limit(self.limit, 100)?;
        let mut records = source.visible.incidents();
        let open = records.iter().filter(|record| record.until.is_none());
        let open = u32::try_from(open.count()).unwrap_or(u32::MAX);

        records.retain(|record| {
            let is_within = |within| paths(record).any(|path| path.is_within(within));

            self.open.is_none_or(|open| record.until.is_none() == open)
                && self.before.is_none_or(|before| record.id < before)
                && self.path.as_ref().is_none_or(is_within)
        });

        let has_more = records.len() > limit;
        records.truncate(limit);
        let last = if has_more { records.last() } else { None };
        let next = last.map(|record| record.id);

        let items = with_actions(&source.context, records).await;
        Ok(IncidentPage { open, items, next })
    }
}

impl Read for IncidentRequest {
    async fn answer(self, source: Source) -> Result<Incident, Refusal> {
        let records = Vec::from_iter(find(&source.context, &self.id));
        let incident = with_actions(&source.context, records).await.pop();
        Ok(incident.ok_or(ReadRefusal::NoSuchIncident)?)
    }
}

/// The redacted record of an incident. `None` if it is unknown or hidden.
pub fn find(context: &ClusterContext, id: &str) -> Option<Arc<IncidentRecord>> {
    let id: u64 = id.parse().ok()?;
    let records = context.visible().incidents();
    records.into_iter().find(|record| record.id == id)
}

/// Adds to each incident the actions that were taken at its znodes while it was open.
pub async fn with_actions(
    context: &ClusterContext,
    records: Vec<Arc<IncidentRecord>>,
) -> Vec<Incident> {
    if records.is_empty() {
        return Vec::new();
    }

    let filter = action_filter(context.name(), &records);
    let actions = read_actions(&context.app.audit, filter).await;
    let (mut actions, is_incomplete) = actions.unwrap_or_else(|error| {
        let error = error_chain(&error);
        tracing::error!(error, "cannot read the actions of incidents");
        (Vec::new(), true)
    });

    let authorizer = &context.app.authorizer;
    actions.redact(&authorizer.visibility(&context.principal, context.name()));

    records
        .into_iter()
        .map(|record| to_incident(&record, &actions, is_incomplete))
        .collect()
}

/// Returns the filter for the audit entries of these incidents. It excludes exports and denied
/// requests, because any viewer could create enough of them to push out the actions.
fn action_filter(cluster: &str, records: &[Arc<IncidentRecord>]) -> Filter {
    let records = || records.iter().map(Arc::as_ref);
    let paths: BTreeSet<&ZnodePath> = records().flat_map(paths).collect();
    // The filter matches whole subtrees, so a path is not needed if its parent is listed.
    let is_outermost = |path: &&&ZnodePath| {
        let parent = path.parent();
        parent.is_none_or(|parent| !paths.contains(&parent))
    };
    let paths = paths.iter().filter(is_outermost).copied().cloned();

    let kinds = AuditKind::iter().filter(|kind| *kind != AuditKind::Export);
    let last = records().map(last_action_at).max();

    Filter {
        cluster: Some(cluster.to_owned()),
        kinds: kinds.collect(),
        concerns: Some(paths.collect()),
        outcome: Some(OutcomeFilter::IsNot(AuditOutcome::Denied)),
        from: records().map(first_action_at).min(),
        to: last.map(|last| Timestamp(last.0.saturating_add(1))),
        listed: Listed::Transactions,
        ..Filter::default()
    }
}

/// Reads the matching entries of the audit log as events, oldest first. Also returns whether older
/// entries were left out.
async fn read_actions(audit: &AuditLog, filter: Filter) -> Result<(Vec<Event>, bool), AuditError> {
    let page = audit.page(filter, MAX_ACTIONS).await?;

    let mut events = Vec::new();
    for entry in page.items.iter().rev() {
        let plan = match entry.kind {
            AuditKind::Evict => {
                let action = audit.action(&entry.audit_id).await?;
                action.and_then(|action| action.lines.iter().find_map(recorded_plan))
            }
            _ => None,
        };

        let paths = event_paths(entry, plan.as_ref());
        if paths.is_empty() {
            events.push(to_event(entry, None));
        }
        events.extend(paths.into_iter().map(|path| to_event(entry, Some(path))));
    }

    Ok((events, page.next.is_some()))
}

fn paths(record: &IncidentRecord) -> impl Iterator<Item = &ZnodePath> {
    record.findings().flat_map(Finding::paths)
}

/// Returns the earliest time at which an action can belong to an incident: the start of the
/// incident, or the forced release that caused it.
fn first_action_at(record: &IncidentRecord) -> Timestamp {
    let starts = record.findings().filter_map(|finding| {
        let FindingFact::ReleasedHolderAlive(holder) = finding.statement.fact()? else {
            return None;
        };
        Some(Timestamp(holder.released.0.saturating_sub(ACTION_DELAY_MS)))
    });
    starts.fold(record.since, Timestamp::min)
}

/// The latest time at which an action can belong to an incident.
fn last_action_at(record: &IncidentRecord) -> Timestamp {
    Timestamp(
        record
            .until
            .map_or(i64::MAX, |until| until.0 + ACTION_DELAY_MS),
    )
}

fn to_event(entry: &AuditEntry, path: Option<ZnodePath>) -> Event {
    let note = event_note(entry, entry.outcome, entry.detail.as_ref());
    Event::of_note(entry.seq, entry.at, path, note)
}

/// Whether an action is about the znodes of an incident, about the incident itself, or about the
/// whole cluster.
fn concerns(action: &Event, record: &IncidentRecord) -> bool {
    if let Some(path) = &action.path {
        return paths(record).any(|own| path.is_within(own));
    }

    let Some(EventNote::Action { kind, detail, .. }) = action.fact() else {
        return false;
    };

    match detail.as_ref().and_then(Statement::fact) {
        Some(
            AuditDetail::Muted { incident, .. }
            | AuditDetail::Unmuted { incident, .. }
            | AuditDetail::IncidentDismissed { incident, .. },
        ) => *incident == record.id,
        _ => *kind == AuditKind::Freeze,
    }
}

fn to_incident(record: &IncidentRecord, actions: &[Event], actions_incomplete: bool) -> Incident {
    let period = first_action_at(record)..=last_action_at(record);
    let is_related = |action: &&Event| period.contains(&action.at) && concerns(action, record);
    let actions = actions.iter().filter(is_related).cloned().collect();

    Incident {
        id: record.id,
        finding: record.finding.clone(),
        since: record.since,
        until: record.until,
        ended_after: record.ended_after(),
        duration: record.duration(),
        sessions: record.sessions.clone(),
        actions,
        actions_incomplete,
        muted_until: record.covering_mute(),
        lesson: record.lesson,
    }
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::fact::Client;
    use zooscope_protocol::finding::holds::WaitingLong;
    use zooscope_protocol::history::problem::Cause;
    use zooscope_protocol::{FindingScope, Severity};

    use super::*;

    fn entry(at: i64, path: Option<&str>, kind: &str) -> Event {
        let author =
            crate::audit::Author::unauthenticated("ann", std::net::IpAddr::from([127, 0, 0, 1]));
        let entry = crate::audit::new_action(author, "id", kind.parse().unwrap());
        let outcome = Some(AuditOutcome::Done);
        let reason = Some("it *hung*".to_owned());

        let entry = AuditEntry {
            at: Timestamp(at),
            outcome,
            reason,
            ..entry
        };
        to_event(&entry, path.map(|path| ZnodePath::parse(path).unwrap()))
    }

    #[test]
    fn incident_has_the_actions_at_its_lock() {
        let lock = ZnodePath::parse("/locks/pay").unwrap();
        let fact = WaitingLong {
            waiter: Client::new(&lock, Some("<b>x</b>"), None),
            since: Timestamp(0),
            is_private: false,
        };
        let finding = Finding::new(
            fact,
            Severity::Critical,
            FindingScope::Lock(lock),
            Vec::new(),
        );
        let record = IncidentRecord {
            until: Some(Timestamp(185_000)),
            ..IncidentRecord::new(7, &Cause::alone(finding), Timestamp(60_000))
        };

        let entries = [
            entry(50_000, Some("/locks/pay/a"), "revoke"),
            entry(70_000, Some("/locks/payroll"), "delete"),
            entry(75_000, None, "evict"),
            entry(80_000, Some("/locks/pay/a"), "evict"),
            entry(186_000, Some("/locks/pay/a"), "release"),
            entry(200_000, Some("/locks/pay/b"), "release"),
        ];
        let incident = to_incident(&record, &entries, false);

        let times: Vec<i64> = incident.actions.iter().map(|action| action.at.0).collect();
        assert_eq!(times, [80_000, 186_000]);

        let filter = action_filter("prod", &[Arc::new(record)]);
        let lock = ZnodePath::parse("/locks/pay").unwrap();
        assert_eq!(filter.concerns, Some(vec![lock]));
        assert!(filter.kinds.contains(&AuditKind::Release));
        assert!(!filter.kinds.contains(&AuditKind::Export));
    }
}
