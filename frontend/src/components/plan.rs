//! Parts of plans and results.

use std::collections::HashSet;

use leptos::prelude::*;
use zooscope_protocol::action::{ExcludedZnode, ExecutionResult, ExpectedZnode, Step, Warning};
use zooscope_protocol::fact::{Fact, Statement};
use zooscope_protocol::{Action, Outcome, Plan, TeamNote, ZnodePath};

use crate::components::{
    CopyButton, age, data_change, dialog_section, dynamic, level_class, level_mark, local_and_utc,
    prose, team_note,
};
use crate::format::{Charset, Level, UNKNOWN, format_number, or_unknown, visible_name};
use crate::router::{Page, Router};
use crate::text;

/// Compares a znode with its earlier state.
pub(crate) fn identity_table(
    seen: &ExpectedZnode,
    now: Option<&ExpectedZnode>,
    before_title: &'static str,
) -> impl IntoView + use<> {
    type Field = (&'static str, fn(&ExpectedZnode) -> String);

    let fields: [Field; 5] = [
        ("path", |znode| znode.path.to_string()),
        ("session", |znode| {
            let session = znode.session.map(|id| id.to_string());
            session.unwrap_or_else(|| stat_field(znode, "none"))
        }),
        ("czxid", |znode| stat_field(znode, znode.czxid)),
        ("version", |znode| stat_field(znode, znode.version)),
        ("client", |znode| or_unknown(znode.identity.clone())),
    ];

    let row = |(name, read): Field| {
        let before = read(seen);
        let after = now.map(read);
        let differs = after.as_ref().is_some_and(|after| *after != before);

        view! {
            <tr class:differs=differs>
                <th scope="row">{name}</th>
                <td>{before}</td>
                <td>{or_unknown(after)}</td>
            </tr>
        }
    };

    let has_name = seen.identity.is_some() || now.is_some_and(|now| now.identity.is_some());
    let fields = fields
        .into_iter()
        .filter(|(name, _)| has_name || *name != "client");
    let rows: Vec<_> = fields.map(row).collect();

    view! {
        <table class="identities mono">
            <thead>
                <tr>
                    <th scope="col"><span class="hidden-label">"Field"</span></th>
                    <th scope="col">{before_title}</th>
                    <th scope="col">"Now"</th>
                </tr>
            </thead>
            <tbody>
                {rows}
                <tr>
                    <th scope="row">"age"</th>
                    {age_cell(Some(seen))}
                    {age_cell(now)}
                </tr>
            </tbody>
        </table>
    }
}

fn stat_field(znode: &ExpectedZnode, value: impl ToString) -> String {
    or_unknown(znode.has_stat().then(|| value.to_string()))
}

fn age_cell(znode: Option<&ExpectedZnode>) -> AnyView {
    let Some(created) = znode
        .filter(|znode| znode.has_stat())
        .map(|znode| znode.created)
    else {
        return view! { <td>{UNKNOWN}</td> }.into_any();
    };

    view! { <td title=local_and_utc(created)>{age(created)}</td> }.into_any()
}

pub(crate) fn plan_details(plan: &Plan) -> impl IntoView + use<> {
    view! {
        {dialog_section("Effects", sentences(&plan.effects, "effects"))}
        {warning_list(&plan.warnings, &plan.notes)}
        {plan_changes(plan, Charset::Utf8)}
        {excluded_znodes(&plan.excluded)}
        {steps_and_checks(plan)}
    }
}

/// The data that the plan changes, and the znodes of a subtree that it deletes.
pub(crate) fn plan_changes(plan: &Plan, charset: Charset) -> AnyView {
    let data = plan.work.preview.as_ref().map(|preview| {
        let change = data_change(charset, preview.before.as_ref(), preview.after.as_ref());
        dialog_section("Data", change)
    });

    let znodes = matches!(plan.work.action, Action::DeleteTree(_)).then(|| {
        // The steps delete children first, so they are reversed to list parents first.
        let steps = plan.work.steps.iter().rev();
        let deleted = steps.filter_map(|step| match step {
            Step::Delete { path, .. } if path.is_within(&plan.scope) => Some(path.clone()),
            _ => None,
        });

        let paths: Vec<ZnodePath> = deleted.collect();
        path_list("Znodes to delete", &paths, paths.len() as u32)
    });

    view! { {data} {znodes} }.into_any()
}

/// Renders a list of `count` paths, of which `paths` are the first ones.
pub(crate) fn path_list(title: &'static str, paths: &[ZnodePath], count: u32) -> AnyView {
    let item = |path: &ZnodePath| view! { <li class="mono">{visible_name(path.as_str())}</li> };
    let more = count.saturating_sub(paths.len() as u32);

    view! {
        <details class="left-out selection" open=true data-testid="job-selection">
            <summary>{title} " " <span class="num">{format_number(count.into())}</span></summary>
            <ul tabindex="0">{paths.iter().map(item).collect_view()}</ul>
            {(more > 0).then(|| view! { <p class="footnote">{text::and_more(more)}</p> })}
        </details>
    }
    .into_any()
}

pub(crate) fn steps_and_checks(plan: &Plan) -> impl IntoView + use<> {
    let step = |step: &Step| {
        let (verb, rest) = text::step(step);
        view! { <li><span class="verb">{verb}</span> <span class="mono">{rest}</span></li> }
    };
    let steps = view! { <ol class="steps">{plan.work.steps.iter().map(step).collect_view()}</ol> };
    let guards = (!plan.work.guards.is_empty())
        .then(|| dialog_section("Final checks", sentences(&plan.work.guards, "guards")));
    view! { {dialog_section("Steps", steps)} {guards} }
}

pub(crate) fn sentences<F: Fact>(statements: &[Statement<F>], class: &'static str) -> AnyView {
    let row = |statement: &Statement<F>| {
        let code = statement.code().to_string();
        view! { <li data-code=code><span>{prose(&statement.to_string())}</span></li> }
    };
    view! { <ul class=format!("sentences {class}")>{statements.iter().map(row).collect_view()}</ul> }.into_any()
}

pub(crate) fn warning_list(
    warnings: &[Statement<Warning>],
    notes: &[TeamNote],
) -> impl IntoView + use<> {
    let row = |warning: &Statement<Warning>| {
        let sentence = warning.to_string();
        let text = match text::split_first_sentence(&sentence) {
            Some((lead, rest)) => {
                view! { <strong class="strong">{prose(lead)}</strong> " " {prose(rest)} }.into_any()
            }
            None => prose(&sentence).into_any(),
        };
        view! { <li data-code=warning.code().to_string()>{level_mark(Level::Warn)} <span>{text}</span></li> }
    };

    let risks = (!warnings.is_empty()).then(|| {
        let rows = warnings.iter().map(row).collect_view();
        dialog_section(
            "Risks",
            view! { <ul class="sentences warnings">{rows}</ul> },
        )
    });

    (notes.iter().map(team_note).collect_view(), risks)
}

/// Renders the team's notes and a short form of the risks. The dialog must also show the full
/// [`warning_list`] in its details.
pub(crate) fn risk_summary(warnings: &[Statement<Warning>], notes: &[TeamNote]) -> AnyView {
    let risks = risk_sentences(warnings);
    let risks = (!risks.is_empty()).then(|| {
        view! { <p class="risk" data-testid="plan-risk">{level_mark(Level::Warn)} <span>{risks}</span></p> }
    });

    (risks, notes.iter().map(team_note).collect_view()).into_any()
}

/// Renders one sentence for each risk. The first is emphasised, because plans list their main risk
/// first.
pub(crate) fn risk_sentences(warnings: &[Statement<Warning>]) -> Vec<AnyView> {
    let risks = warnings.iter().filter_map(|warning| {
        let risk = prose(text::risk(warning.code(), &warning.to_string())?);
        Some((warning.code().to_string(), risk))
    });

    let sentence = |(index, (code, risk)): (usize, (String, _))| {
        view! { <span class:strong=index == 0 data-code=code>{risk} " "</span> }.into_any()
    };
    risks.enumerate().map(sentence).collect()
}

/// Renders the result of an action that has failed or is incomplete. `done` says what the action
/// has achieved.
pub(crate) fn result_panel(result: &ExecutionResult, done: String, excluded: u32) -> AnyView {
    let router = expect_context::<Router>();
    let (level, title) = match result.outcome {
        Outcome::Done => (Level::Warn, done),
        Outcome::Refused => (Level::Warn, "Nothing was changed".to_owned()),
        Outcome::Unknown => (Level::Critical, "Result unknown".to_owned()),
    };

    let body = match (&result.refusal, result.outcome) {
        (Some(refusal), _) => Some(text::as_sentence(&refusal.to_string())),
        (None, Outcome::Unknown) => Some(text::OUTCOME_UNKNOWN_BODY.to_owned()),
        (None, Outcome::Done) => text::shortfall(result, excluded),
        (None, Outcome::Refused) => None,
    };

    let created = result.created.clone().map(|path| {
        let target = path.to_string();
        let href = router.href(Page::Tree(Some(target.clone())));
        view! { <dt>"New znode"</dt><dd class="mono"><a class="link" href=href>{target}</a></dd> }
    });

    let entry = router.href(Page::Audit(Some(result.audit_id.clone())));
    let json = serde_json::to_string_pretty(result).unwrap_or_default();

    view! {
        <div class=format!("outcome {}", level_class(level)) data-testid="plan-outcome" data-outcome=result.outcome.to_string() role="status">
            <p class="outcome-title">{level_mark(level)} <span class="strong">{title}</span></p>
            {body.map(|body| view! { <p>{prose(&body)}</p> })}
            <dl class="facts">
                <dt>"Audit log"</dt>
                <dd>
                    <a class="link" href=entry data-testid="audit-id" data-id=result.audit_id.clone()>"Open entry"</a>
                </dd>
                {created}
                <dt>"Copy as JSON"</dt>
                <dd><CopyButton value=json what="as JSON"/></dd>
            </dl>
        </div>
    }
    .into_any()
}

const INITIAL_ROWS: usize = 20;

#[derive(Clone)]
struct ZnodeRow {
    znode: ExpectedZnode,
    /// How the new plan differs in this znode.
    change: Option<&'static str>,
}

/// Returns a row for each znode of the old and the new plan. The znodes that differ come first.
fn znode_rows(old: &[ExpectedZnode], now: &[ExpectedZnode]) -> Vec<ZnodeRow> {
    let key = |znode: &ExpectedZnode| (znode.path.clone(), znode.czxid, znode.version);
    let old_keys: HashSet<_> = old.iter().map(key).collect();
    let new_keys: HashSet<_> = now.iter().map(key).collect();

    let old_rows = old.iter().map(|znode| ZnodeRow {
        znode: znode.clone(),
        change: (!new_keys.contains(&key(znode))).then_some("deleted"),
    });

    let added = now.iter().filter(|znode| !old_keys.contains(&key(znode)));
    let new_rows = added.map(|znode| ZnodeRow {
        znode: znode.clone(),
        change: Some("new"),
    });

    let mut rows: Vec<ZnodeRow> = old_rows.chain(new_rows).collect();
    rows.sort_by_key(|row| row.change.is_none());
    rows
}

/// Renders the table of a plan's znodes. `now` holds the znodes of the new plan, if the plan has
/// changed.
pub(crate) fn znode_table(
    old: &[ExpectedZnode],
    now: Option<&[ExpectedZnode]>,
) -> impl IntoView + use<> {
    let rows = znode_rows(old, now.unwrap_or(old));
    let count = rows.len();

    let row = |ZnodeRow { znode, change }: &ZnodeRow| {
        view! {
            <tr class:differs=change.is_some() data-testid="plan-znode" data-path=znode.path.to_string()>
                <td>
                    {znode.path.to_string()}
                    {znode.identity.clone().map(|data| view! { <span class="soft">" " {data}</span> })}
                    {change.map(|label| view! { <span class="differing">" " {level_mark(Level::Warn)} {label}</span> })}
                </td>
                <td>{stat_field(znode, znode.czxid)}</td>
                <td>{stat_field(znode, znode.version)}</td>
                {age_cell(Some(znode))}
            </tr>
        }
        .into_any()
    };

    let CollapsibleRows { rows, show_all } = collapsible_rows(rows, row);
    view! {
        <table class="identities several mono" aria-label=text::many(count as u64, "znode", "znodes")>
            <thead>
                <tr>
                    <th scope="col">"Znode"</th>
                    <th scope="col">"czxid"</th>
                    <th scope="col">"version"</th>
                    <th scope="col">"age"</th>
                </tr>
            </thead>
            <tbody>{rows}</tbody>
        </table>
        {show_all}
    }
}

pub(crate) fn excluded_znodes(excluded: &[ExcludedZnode]) -> impl IntoView + use<> {
    let row = |excluded: &ExcludedZnode| {
        view! {
            <li data-testid="plan-excluded" data-path=excluded.path.to_string()>
                <p class="mono">{excluded.path.to_string()}</p>
                <p class="soft">{prose(&text::as_sentence(&excluded.refusal.to_string()))}</p>
            </li>
        }
        .into_any()
    };

    let CollapsibleRows { rows, show_all } = collapsible_rows(excluded.to_vec(), row);
    (!excluded.is_empty()).then(|| {
        dialog_section(
            "Not included",
            view! { <ul class="excluded">{rows}</ul> {show_all} },
        )
    })
}

struct CollapsibleRows {
    /// The rows. Only the first few are shown until the button is pressed.
    rows: AnyView,
    show_all: AnyView,
}

fn collapsible_rows<T: Clone + Send + 'static>(
    items: Vec<T>,
    row: impl Fn(&T) -> AnyView + Send + Copy + 'static,
) -> CollapsibleRows {
    let count = items.len();
    let open = RwSignal::new(count <= INITIAL_ROWS);
    let rows = dynamic(move || {
        let count = if open.get() { usize::MAX } else { INITIAL_ROWS };
        items.iter().take(count).map(row).collect_view()
    });

    let show_all = dynamic(move || {
        (!open.get()).then(|| {
            view! {
                <p class="footnote">
                    <button type="button" class="link" on:click=move |_| open.set(true)>
                        "Show all (" {text::more(count - INITIAL_ROWS)} ")"
                    </button>
                </p>
            }
        })
    });

    CollapsibleRows {
        rows: rows.into_any(),
        show_all: show_all.into_any(),
    }
}
