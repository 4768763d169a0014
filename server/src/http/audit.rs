//! The audit log.

mod export;

use axum::Json;
use axum::extract::{Path, State};
use schemars::JsonSchema;
use serde::Deserialize;
use zooscope_host::error_chain;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::{AuditAction, AuditEntry, AuditKind, AuditPage};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::redact::Redact as _;
use zooscope_protocol::{Bytes, Timestamp};

use super::HttpError;
use super::extractors::{Query, parse_limit, parse_path};
use crate::access::{Permission, Principal};
use crate::app::App;
use crate::audit::{ALL_CLUSTERS, AuditError, Filter, OutcomeFilter};
pub(super) use export::export;

const MAX_FILTER_CHARS: usize = 200;

/// The filters of the log.
#[derive(Debug, Default, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields, default)]
pub(super) struct AuditQuery {
    after: Option<u64>,
    limit: Option<u32>,
    who: Option<String>,
    kind: Option<String>,
    cluster: Option<String>,
    path: Option<String>,
    outcome: Option<String>,
    from: Option<Timestamp>,
    to: Option<Timestamp>,
    q: Option<String>,
    each: Option<Granularity>,
    format: Option<export::Format>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
enum Granularity {
    /// All entries.
    Line,
    /// The newest entry of each action.
    Action,
}

/// A page of entries, the newest first.
pub(super) async fn page(
    State(app): State<App>,
    principal: Principal,
    Query(query): Query<AuditQuery>,
) -> Result<Json<AuditPage>, HttpError> {
    if query.format.is_some() {
        return Err(RequestRefusal::FormatOutsideExport.into());
    }

    let limit = parse_limit(query.limit, 100)?;
    let filter = parse_filter(&app, &principal, query)?;
    let mut page = app
        .audit
        .page(filter, limit)
        .await
        .map_err(|error| read_error(&error))?;
    page.items
        .iter_mut()
        .for_each(|entry| redact(&app, &principal, entry));
    Ok(Json(page))
}

/// One action with all its entries and snapshots.
pub(super) async fn action(
    State(app): State<App>,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<Json<AuditAction>, HttpError> {
    let not_found = || HttpError::from(ReadRefusal::NoSuchAuditAction);

    if id.len() > 64 {
        return Err(not_found());
    }

    let mut action = app
        .audit
        .action(&id)
        .await
        .map_err(|error| read_error(&error))?
        .ok_or_else(not_found)?;
    if let Some(own) = own_subject(&app, &principal)
        && action.lines.iter().any(|entry| entry.subject != own)
    {
        return Err(not_found());
    }

    action
        .lines
        .iter_mut()
        .for_each(|entry| redact(&app, &principal, entry));

    let cluster = action
        .lines
        .first()
        .map(|entry| entry.cluster.clone())
        .unwrap_or_default();
    let visibility = app.authorizer.visibility(&principal, &cluster);
    action
        .snapshots
        .retain(|snapshot| visibility.can_see(&snapshot.path));

    for snapshot in &mut action.snapshots {
        if !visibility.can_see_data(&snapshot.path) {
            snapshot.data = Bytes::default();
            snapshot.masked = true;
        }
    }
    Ok(Json(action))
}

/// Removes hidden paths and masked names from the detail. Only unrestricted users get the plan, which is stored as plain JSON.
fn redact(app: &App, principal: &Principal, entry: &mut AuditEntry) {
    let policy = app.authorizer.policy();
    if policy.is_unrestricted(principal.role) {
        return;
    }
    entry.plan = None;

    // An entry for all clusters can name a znode of any of them.
    let clusters: Vec<&str> = match entry.cluster.as_str() {
        ALL_CLUSTERS => app
            .config
            .clusters
            .iter()
            .map(|cluster| cluster.name.as_str())
            .collect(),
        cluster => vec![cluster],
    };
    for cluster in clusters {
        entry
            .detail
            .redact(&policy.visibility(principal.role, cluster));
    }
}

/// The subject whose entries the caller may read; `None` for all.
fn own_subject(app: &App, principal: &Principal) -> Option<String> {
    let all = app
        .authorizer
        .check_at(principal, Permission::ReadAudit, None, ALL_CLUSTERS);
    all.is_err().then(|| principal.subject.clone())
}

fn parse_filter(app: &App, principal: &Principal, query: AuditQuery) -> Result<Filter, HttpError> {
    let text = |key: &str, value: Option<String>| match value {
        Some(text) if text.chars().count() > MAX_FILTER_CHARS => {
            Err(RequestRefusal::ParameterTooLong {
                name: Verbatim::new(key),
                max_chars: MAX_FILTER_CHARS as u64,
            })
        }
        value => Ok(value.filter(|text| !text.is_empty())),
    };

    let kinds = text("kind", query.kind)?;
    let kinds: Result<Vec<AuditKind>, _> = kinds
        .iter()
        .flat_map(|kinds| kinds.split(','))
        .map(str::parse)
        .collect();
    let kinds = kinds.map_err(|_| RequestRefusal::InvalidAuditKind)?;

    let outcome = text("outcome", query.outcome)?.map(|name| match name.as_str() {
        "open" => Ok(OutcomeFilter::Open),
        name => name.parse().map(OutcomeFilter::Is),
    });
    let outcome = outcome
        .transpose()
        .map_err(|_| RequestRefusal::InvalidAuditOutcome)?;

    Ok(Filter {
        after: query.after,
        subject: own_subject(app, principal),
        who: text("who", query.who)?,
        kinds,
        cluster: text("cluster", query.cluster)?,
        path: query
            .path
            .as_deref()
            .filter(|text| !text.is_empty())
            .map(parse_path)
            .transpose()?,
        concerns: None,
        outcome,
        from: query.from,
        to: query.to,
        text: text("q", query.q)?,
        ignores_details: !app.authorizer.policy().is_unrestricted(principal.role),
        newest: query.each == Some(Granularity::Action),
    })
}

pub(super) fn read_error(error: &AuditError) -> HttpError {
    tracing::error!(error = %error_chain(error), "the audit log cannot be read");
    ReadRefusal::AuditUnreadable.into()
}
