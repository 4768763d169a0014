//! Answers requests for the audit log.

use zooscope_host::error_chain;
use zooscope_protocol::access::redact::Redact as _;
use zooscope_protocol::action::audit::{AuditAction, AuditEntry, AuditKind, AuditPage};
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::request::{AuditActionRequest, AuditGranularity, AuditRequest};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Bytes, Refusal, ZnodePath};

use super::{Caller, ConsoleRead, check_limit, invalid_path};
use crate::access::{Permission, Principal};
use crate::app::App;
use crate::audit::{ALL_CLUSTERS, AuditError, Filter, Listed, OutcomeFilter};

const MAX_FILTER_CHARS: usize = 200;
const MAX_ID_BYTES: usize = 64;

impl ConsoleRead for AuditRequest {
    async fn answer(self, caller: &Caller<'_>) -> Result<AuditPage, Refusal> {
        if self.format.is_some() {
            return Err(RequestRefusal::FormatOutsideExport.into());
        }

        let limit = check_limit(self.limit, 100)?;
        let filter = parse_filter(caller.app, caller.principal, self)?;
        let page = caller.app.audit.page(filter, limit).await;
        page.map_err(|error| read_error(&error))
    }

    fn redact(page: &mut AuditPage, caller: &Caller<'_>) {
        for entry in &mut page.items {
            redact_entry(caller.app, caller.principal, entry);
        }
    }
}

impl ConsoleRead for AuditActionRequest {
    async fn answer(self, caller: &Caller<'_>) -> Result<AuditAction, Refusal> {
        if self.id.len() > MAX_ID_BYTES {
            return Err(ReadRefusal::NoSuchAuditAction.into());
        }

        let action = caller.app.audit.action(&self.id).await;
        let action = action.map_err(|error| read_error(&error))?;

        let own = own_subject(caller.app, caller.principal);
        let may_read = |entry: &AuditEntry| own.as_ref().is_none_or(|own| entry.subject == *own);
        let action = action.filter(|action| action.lines.iter().all(may_read));
        let mut action = action.ok_or(ReadRefusal::NoSuchAuditAction)?;

        let job = caller.app.audit.job(&self.id).await;
        let job = job.map_err(|error| read_error(&error))?;
        action.job =
            job.filter(|job| may_read(&job.entry) && job.transactions.iter().all(may_read));
        Ok(action)
    }

    fn redact(action: &mut AuditAction, Caller { app, principal }: &Caller<'_>) {
        let of_job = action.job.iter_mut();
        let of_job = of_job.flat_map(|job| job.transactions.iter_mut().chain([&mut job.entry]));
        for entry in action.lines.iter_mut().chain(of_job) {
            redact_entry(app, principal, entry);
        }

        let cluster = action.lines.first().map_or("", |entry| &entry.cluster);
        let visibility = app.authorizer.visibility(principal, cluster);
        let snapshots = &mut action.snapshots;
        snapshots.retain(|snapshot| visibility.can_see(&snapshot.path));

        for snapshot in snapshots {
            if !visibility.can_see_data(&snapshot.path) {
                snapshot.data = Bytes::default();
                snapshot.masked = true;
            }
        }
    }
}

/// Removes hidden paths and masked names from the detail of an entry. The plan is stored as plain
/// JSON and cannot be redacted, so only unrestricted users get it.
pub fn redact_entry(app: &App, principal: &Principal, entry: &mut AuditEntry) {
    let policy = app.authorizer.policy();
    if policy.is_unrestricted(principal.role) {
        return;
    }

    // A user whom the configured rules restrict never gets the plan. If only the automatic masks
    // for application secrets restrict the user, the plan is kept as long as the entry's path lies
    // apart from the masked subtrees.
    let path = entry
        .path
        .as_deref()
        .and_then(|path| ZnodePath::parse(path).ok());
    let is_apart = |path: ZnodePath| {
        let mut masked = policy.masks.iter().map(|mask| mask.path.literal_prefix());
        !masked.any(|top| top.is_within(&path) || path.is_within(&top))
    };
    if !app
        .authorizer
        .configured_policy()
        .is_unrestricted(principal.role)
        || !path.is_some_and(is_apart)
    {
        entry.plan = None;
    }

    // An entry for all clusters can name a znode of any of them.
    let all = app.clusters();
    let clusters: Vec<&str> = match entry.cluster.as_str() {
        ALL_CLUSTERS => all
            .iter()
            .map(|cluster| cluster.config.name.as_str())
            .collect(),
        cluster => vec![cluster],
    };
    for cluster in clusters {
        entry
            .detail
            .redact(&policy.visibility(principal.role, cluster));
    }
}

/// Returns the subject whose entries the caller may read, or `None` if the caller may read all
/// entries.
fn own_subject(app: &App, principal: &Principal) -> Option<String> {
    let all = app
        .authorizer
        .check_at(principal, Permission::ReadAudit, None, ALL_CLUSTERS);
    all.is_err().then(|| principal.subject.clone())
}

/// Limits the filter to what the caller may read and search.
pub fn parse_filter(
    app: &App,
    principal: &Principal,
    query: AuditRequest,
) -> Result<Filter, Refusal> {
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

    let path = query.path.as_deref().filter(|text| !text.is_empty());
    let path = path.map(ZnodePath::parse_typed).transpose();

    Ok(Filter {
        after: query.after,
        subject: own_subject(app, principal),
        who: text("who", query.who)?,
        kinds,
        cluster: text("cluster", query.cluster)?,
        path: path.map_err(invalid_path)?,
        concerns: None,
        outcome,
        from: query.from,
        to: query.to,
        text: text("q", query.q)?,
        ignores_details: !app
            .authorizer
            .configured_policy()
            .is_unrestricted(principal.role),
        listed: match query.each {
            Some(AuditGranularity::Action) => Listed::Actions,
            Some(AuditGranularity::Line) | None => Listed::Entries,
        },
    })
}

/// Logs an error of the audit log, and returns a refusal that does not reveal it.
pub fn read_error(error: &AuditError) -> Refusal {
    if let AuditError::Damaged(refusal) = error {
        return refusal.clone();
    }

    tracing::error!(error = %error_chain(error), "the audit log cannot be read");
    ReadRefusal::AuditUnreadable.into()
}
