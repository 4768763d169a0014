//! One action of the audit log.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::action::Restore;
use zooscope_protocol::action::audit::{
    AuditAction, AuditEntry, AuditKind, AuditOutcome, AuditSnapshot, AuditedJob,
};
use zooscope_protocol::api::request::{AuditActionRequest, SavedZnodesRequest};
use zooscope_protocol::{Action, Permission, Plan, Role, ZnodePath};

use crate::components::{
    CopyButton, Icon, data_text, date_and_time, dynamic, error_state, footnote, guarded_button,
    icon, local_and_utc, local_time, path_links, plan_details, prose, section, skeleton, when,
};
use crate::format::{ZnodeData, escape_invisible, format_size};
use crate::panels::access_list::access_list;
use crate::panels::list::detail_head;
use crate::panels::znode_data::data_view;
use crate::router::{Page, Router};
use crate::state::{ClusterState, CurrentUser, Export, ExportSource, Review, Reviews, use_fetch};
use crate::{api, text};

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

pub(crate) fn audit_entry_page(id: String) -> AnyView {
    let request = AuditActionRequest { id: id.clone() };
    let action = use_fetch(
        move || Some(request.clone()),
        |request| async move { api::read_console(&request).await },
    );
    action.refresh_every(REFRESH_INTERVAL, move || {
        action.value(has_outcome) != Some(true)
    });

    let title = move || {
        let title = action.value(page_title)??;
        Some(escape_invisible(&title))
    };

    // The memo redraws the page only if something has changed. `Err(None)` means that the action is
    // still loading.
    let current = Memo::new(move |_| action.value(AuditAction::clone).ok_or(action.error()));
    let body = move || match current.get() {
        Ok(action) => entry_body(&action).into_any(),
        Err(Some(error)) => error_state("Could not load the audit entry", error.message()),
        Err(None) => skeleton(8),
    };

    let title = view! { <h1 class="path-title">{dynamic(title)}</h1> };
    let id_with_copy = view! { <span class="mono">{id.clone()} <CopyButton value=id.clone() what="entry ID"/></span> };

    view! {
        <section class="page scrolls" aria-label=id.clone() data-testid="entry-page" data-id=id.clone()>
            {detail_head(title, (), id_with_copy)}
            <div class="body entry-body panels">{dynamic(body)}</div>
        </section>
    }
    .into_any()
}

fn page_title(action: &AuditAction) -> Option<String> {
    let entry = action.job.as_ref().map(|job| &job.entry);
    let title = text::entry_title(entry.or(action.lines.last())?);

    Some(match entry {
        Some(entry) if entry.audit_id != action.audit_id => format!("Part of: {title}"),
        _ => title,
    })
}

fn has_outcome(action: &AuditAction) -> bool {
    action
        .lines
        .iter()
        .any(|line| !matches!(line.outcome, None | Some(AuditOutcome::Unknown)))
}

fn entry_body(action: &AuditAction) -> impl IntoView + use<> {
    let stored_plan = action.lines.iter().find_map(|line| line.plan.as_ref());
    let parsed_plan =
        stored_plan.and_then(|json| serde_json::from_value::<Plan>(json.clone()).ok());
    let is_final = parsed_plan.as_ref().is_some_and(Plan::rules_out_undo);

    let plan = stored_plan.map(|json| plan_section(json, parsed_plan.as_ref()));
    let snapshots = (!action.snapshots.is_empty()).then(|| snapshot_section(action, is_final));

    let hint =
        view! { <span class="quiet">"Each hash covers the record and the previous hash."</span> };
    let records =
        view! { <ol class="audit-lines">{action.lines.iter().map(log_line).collect_view()}</ol> };

    view! {
        {action.lines.last().map(|last| facts(action, last))}
        {action.job.as_ref().map(|job| job_section(action, job))}
        {snapshots}
        {plan}
        {section("Log records", hint, records)}
    }
}

/// Renders the plan of an action. A plan from another version of the console that cannot be parsed
/// is shown as JSON.
fn plan_section(json: &serde_json::Value, parsed: Option<&Plan>) -> AnyView {
    let content = match parsed {
        Some(plan) => plan_details(plan).into_any(),
        None => view! { <pre class="data" tabindex="0">{data_text(&format!("{json:#}"))}</pre> }
            .into_any(),
    };

    section("Plan", (), content)
}

/// Renders the znodes that an action has saved. `is_final` says that the plan rules out an undo.
fn snapshot_section(action: &AuditAction, is_final: bool) -> AnyView {
    let snapshots = action.snapshots.iter().map(znode_snapshot).collect_view();

    let restore = (!is_final && action.job.is_none()).then(|| restore_button(action));
    let download = action.lines.first().map(|entry| {
        let request = SavedZnodesRequest {
            audit_id: Some(entry.audit_id.clone()),
            job: None,
            allow_incomplete: None,
        };
        saved_link(&entry.cluster, &request, "saved-by-audit_id")
    });

    let tools = view! { {restore} {download} };
    let title = match action.job {
        Some(_) => "Before this transaction",
        None => "Before the action",
    };
    section(title, tools, snapshots)
}

/// Renders the download link for the saved znodes. Only administrators get it, because the file
/// contains masked data and password hashes.
fn saved_link(cluster: &str, request: &SavedZnodesRequest, testid: &'static str) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let url = api::link(cluster, request);
    let export = Export {
        toasts: expect_context(),
        cluster: cluster.to_owned(),
        source: ExportSource::Saved(request.clone()),
    };

    let link = move || {
        let export = export.clone();
        view! { <a class="link" href=url.clone() download="" data-testid=testid on:click=move |click| export.follow_link(&click)>"Download saved znodes"</a> }
    };
    let is_admin = move || user.with(|user| user.role) == Some(Role::Admin);
    when(is_admin, link).into_any()
}

/// Renders the section about the job that the action is, or belongs to.
fn job_section(action: &AuditAction, job: &AuditedJob) -> AnyView {
    let router = expect_context::<Router>();
    let href = |entry: &AuditEntry| router.live_href(Page::Audit(Some(entry.audit_id.clone())));
    let tools = (job.has_undo && job.entry.outcome.is_some()).then(|| job_tools(job));
    let count = text::many(job.transaction_count.into(), "transaction", "transactions");

    if job.entry.audit_id != action.audit_id {
        let note = view! {
            <p class="footnote">"This entry is part of a job with " {count} "."</p>
            <p><a class="link" href=href(&job.entry) data-testid="whole-job">"Open the job"</a></p>
        };
        return section("Whole job", tools, note);
    }

    let row = |(number, entry): (u32, &AuditEntry)| {
        view! {
            <li>
                <time class="mono" title=local_and_utc(entry.at)>{local_time(entry.at)}</time>
                <a class="link grow" href=href(entry) data-testid="job-transaction">{format!("Transaction\u{a0}{number}")}</a>
                {outcome_badge(entry)}
            </li>
        }
    };
    let rows = (1..).zip(&job.transactions).map(row).collect_view();
    let more = job.transaction_count - job.transactions.len() as u32;

    let content = view! {
        <ol class="audit-lines" aria-label=count>{rows}</ol>
        {(more > 0).then(|| view! { <p class="footnote">{text::and_more(more)}</p> })}
    };
    section("Whole job", tools, content)
}

/// Renders the undo of a job, and the download of the znodes that it has saved.
fn job_tools(job: &AuditedJob) -> Option<AnyView> {
    let entry = &job.entry;
    let reviews = expect_context::<Reviews>();
    let digest = entry.job.clone()?;
    let scope = ZnodePath::parse(entry.path.as_deref()?).ok()?;

    let saved = SavedZnodesRequest {
        audit_id: None,
        job: Some(digest.clone()),
        allow_incomplete: None,
    };
    let download = job
        .has_saved_znodes
        .then(|| saved_link(&entry.cluster, &saved, "saved-by-job"));

    let disabled_reason = undo_disabled_reason(entry, scope.clone());
    let undo = Review::undo_of_job(entry.cluster.clone(), scope, digest);
    let button = guarded_button("undo-job", "Undo job…", disabled_reason, move || {
        reviews.open.set(Some(undo.clone()));
    });
    Some(view! { {button} {download} }.into_any())
}

fn undo_disabled_reason(
    entry: &AuditEntry,
    path: ZnodePath,
) -> impl Fn() -> Option<String> + use<> {
    let router = expect_context::<Router>();
    let cluster = expect_context::<ClusterState>();
    let entry_cluster = entry.cluster.clone();

    move || {
        if router.cluster() != entry_cluster {
            return Some(format!(
                "This action belongs to the cluster {entry_cluster}. Open that cluster to restore it."
            ));
        }
        cluster.action_disabled_reason(path.as_str(), Permission::Restore)
    }
}

/// Renders the button that restores deleted znodes. Ephemeral znodes cannot be restored.
fn restore_button(action: &AuditAction) -> Option<impl IntoView + use<>> {
    let entry = action
        .lines
        .iter()
        .find(|line| line.outcome == Some(AuditOutcome::Done))?;
    let snapshot = action
        .snapshots
        .iter()
        .find(|snapshot| snapshot.stat.owner().is_none())?;

    let reviews = expect_context::<Reviews>();
    let scope = snapshot.path.parent().unwrap_or_else(ZnodePath::root);
    let audit_id = entry.audit_id.clone();
    let disabled_reason = undo_disabled_reason(entry, snapshot.path.clone());

    let press = move || {
        let action = Action::Restore(Restore::new(audit_id.clone()));
        reviews.start(scope.clone(), action, None);
    };

    let button = guarded_button("restore-button", "Restore…", disabled_reason, press);
    Some(
        view! { <span title="Create the deleted znodes again, with the same data and ACL">{button}</span> },
    )
}

fn undone_entry(audit_id: String) -> AnyView {
    let href = expect_context::<Router>().live_href(Page::Audit(Some(audit_id.clone())));

    view! { <dt>"Undoes"</dt><dd class="mono"><a class="link" href=href data-testid="undoes">{audit_id}</a></dd> }
        .into_any()
}

/// Renders the facts about an action. `entry` is its last record in the audit log.
fn facts(action: &AuditAction, entry: &AuditEntry) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let job = action.lines.iter().find_map(|line| line.job.clone());
    let undoes = action.lines.iter().find_map(|line| line.undoes.clone());

    let row = |name: &'static str, value: Option<String>| {
        value.filter(|value| !value.is_empty()).map(|value| {
            view! { <dt>{name}</dt><dd class="mono">{escape_invisible(&value)}</dd> }
        })
    };

    let user_name = entry.who.clone();
    let filter_link = move || {
        router
            .link(Page::Audit(None))
            .with("who", &user_name)
            .href()
    };

    let cluster = if entry.cluster == "*" {
        "all clusters".to_owned()
    } else {
        entry.cluster.clone()
    };

    let identity = entry.identity.map(|identity| {
        let czxid = identity.czxid;
        let version = identity.version;
        let text = match identity.session {
            Some(session) => format!("czxid {czxid} · version {version} · session {session}"),
            None => format!("czxid {czxid} · version {version}"),
        };
        view! { <dt>"Znode"</dt><dd class="mono">{text}</dd> }
    });

    let detail = entry.detail.as_ref().map(|detail| {
        let sentence = escape_invisible(&detail.to_string());
        view! { <dd class="prose">{prose(&sentence)}</dd> }
    });
    let reason = entry.reason.clone().map(|reason| {
        view! { <dt>"Reason"</dt><dd class="prose" data-testid="entry-reason">{escape_invisible(&reason)}</dd> }
    });

    view! {
        <dl class="facts entry-facts">
            <dt>"Result"</dt>
            <dd>{outcome_badge(entry)}</dd>
            {detail}
            <dt>"Time"</dt>
            <dd>{date_and_time(entry.at)}</dd>
            <dt>"User"</dt>
            <dd><a class="link" href=filter_link>{escape_invisible(&entry.who)}</a></dd>
            {row("Role", entry.role.map(|role| role.to_string()))}
            {row("Address", entry.address.map(|ip| ip.to_string()))}
            {row("Account", Some(entry.subject.clone()))}
            {reason}
            {row("Ticket", entry.ticket.clone())}
            {row("Job", job)}
            {undoes.map(undone_entry)}
            <dt>"Cluster"</dt>
            <dd>{cluster}</dd>
            {entry.path.as_deref().map(|path| view! { <dt>"Path"</dt><dd>{path_links(path)}</dd> })}
            {identity}
            {entry.created.as_deref().map(|path| view! { <dt>"New znode"</dt><dd>{path_links(path)}</dd> })}
        </dl>
    }
}

fn znode_snapshot(snapshot: &AuditSnapshot) -> impl IntoView + use<> {
    let data = ZnodeData {
        bytes: snapshot.data.0.clone(),
        truncated: snapshot.truncated,
        ..ZnodeData::default()
    };
    let stat = &snapshot.stat;
    let stat = format!(
        "czxid {} · mzxid {} · version {} · {}",
        stat.czxid,
        stat.mzxid,
        stat.version,
        format_size(u64::try_from(stat.data_length).unwrap_or_default())
    );

    // Actions that only replace the ACL store no data.
    let has_data = snapshot.truncated || !data.bytes.is_empty();
    let shown = if snapshot.masked && has_data {
        view! { <p class="footnote">{text::DATA_MASKED}</p> }.into_any()
    } else if snapshot.is_null {
        footnote(text::NULL_DATA)
    } else {
        let truncated = snapshot
            .truncated
            .then(|| view! { <p class="footnote">"All data is stored."</p> });
        view! { {has_data.then(|| data_view(Signal::derive(move || data.clone()), None))} {truncated} }
            .into_any()
    };

    view! {
        <div class="image" data-testid="entry-image" data-path=snapshot.path.to_string()>
            <p>{path_links(snapshot.path.as_str())}</p>
            <p class="soft mono">{stat}</p>
            {shown}
            {access_list(&snapshot.acl)}
        </div>
    }
}

fn log_line(entry: &AuditEntry) -> impl IntoView + use<> {
    let outcome = entry.outcome.is_some().then(|| outcome_badge(entry));
    let marker = (entry.has_marker == Some(false)).then_some("without a commit marker");
    let hash = entry.hash.clone();

    view! {
        <li>
            <span class="num quiet">{entry.seq.to_string()}</span>
            <time class="mono" title=local_and_utc(entry.at)>{local_time(entry.at)}</time>
            <span class="grow">{text::audit_phase(entry.phase)} " " {marker} {outcome}</span>
            <span class="hash mono quiet" title=hash.clone()>{hash.clone()}</span>
            <CopyButton value=hash what="hash"/>
        </li>
    }
}

pub(crate) fn outcome_badge(entry: &AuditEntry) -> impl IntoView + use<> {
    let (class, symbol) = match entry.outcome {
        _ if entry.kind == AuditKind::Loss => ("pill warn", Icon::WARN),
        Some(AuditOutcome::Done) => ("pill ok", Icon::CHECK),
        Some(AuditOutcome::Refused) => ("pill", Icon::CLOSE),
        Some(AuditOutcome::Incomplete | AuditOutcome::Unknown) => ("pill warn", Icon::WARN),
        Some(AuditOutcome::Denied) | None => ("pill info", Icon::INFO),
    };

    let label = match entry.outcome {
        Some(AuditOutcome::Refused) if entry.kind != AuditKind::Loss => "failed",
        _ => text::outcome_word(entry),
    };

    view! { <span class=class>{icon(symbol)} {label}</span> }
}
