//! The plan in the review dialog: a summary, and the technical details.

use leptos::prelude::*;
use zooscope_protocol::action::operation::OperationPlanBody;
use zooscope_protocol::action::{self, EffectCode, ExpectedZnode};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::{Action, Plan};

use crate::browser::is_toggled_open;
use crate::components::{
    Dynamic, Icon, age, dialog_section, dynamic, excluded_znodes, icon, identity_table, level_mark,
    plan_changes, prose, risk_summary, sentences, steps_and_checks, warning_list, znode_table,
};
use crate::format::{Level, visible_name};
use crate::state::{ActionReview, Stage};
use crate::text;

/// Renders the summary of a plan. If there is a `review`, the summary also names its target.
pub(super) fn summary(review: Option<&ActionReview>, plan: &Plan) -> AnyView {
    let card = review.and_then(|review| {
        // A review that comes from the fix of a problem has not seen its item, so the item is taken
        // from the plan.
        let is_on_item = matches!(review.action, Action::DeadLetter(_));
        let planned = plan.work.identities.first().filter(|_| is_on_item);
        let seen = review.seen.as_ref().or(planned)?;
        let is_znode = matches!(review.action, Action::Fix(_)) || seen.path == review.scope;
        Some(target_card(if is_znode { "Znode" } else { "Item" }, seen))
    });

    let charset = review.map(|review| review.charset).unwrap_or_default();
    let effects = plan.effects.iter();
    let effects = effects.filter(|effect| !is_folded(effect.code()));

    view! {
        <ul class="plan-summary" data-testid="plan-course">{card} {effects.map(sentence).collect_view()}</ul>
        {risk_summary(&plan.warnings, &plan.notes)}
        {plan_changes(plan, charset)}
        {excluded_znodes(&plan.excluded)}
    }
    .into_any()
}

/// Renders the summary of a plan below the fields of a form. The data and the ACL are left out,
/// because the fields already show them.
pub(super) fn input_summary(plan: &Plan) -> AnyView {
    let is_shown = |code| !is_folded(code) && code != EffectCode::NewAcl;
    let effects = plan.effects.iter().filter(|effect| is_shown(effect.code()));

    view! {
        <ul class="plan-summary" data-testid="plan-course">{effects.map(sentence).collect_view()}</ul>
        {risk_summary(&plan.warnings, &plan.notes)}
        <details class="technical" data-testid="plan-details">
            <summary>
                <span class="twist" aria-hidden="true">{icon(Icon::CHEVRON)}</span>
                <span class="strong">"Details"</span>
            </summary>
            {folded_parts(plan)}
        </details>
    }
    .into_any()
}

/// Whether an effect is the same for most plans, and so belongs in the details.
pub(super) fn is_folded(code: EffectCode) -> bool {
    code.is_detail()
        || matches!(
            code,
            EffectCode::AtomicDeletion
                | EffectCode::CreatesMarkerDirectory
                | EffectCode::DataAndAclKept
                | EffectCode::InBatches
                | EffectCode::MovedWithoutTtl
                | EffectCode::NewStat
                | EffectCode::OriginStored
                | EffectCode::RestoredAsPersistent
        )
}

fn target_card(kind: &'static str, seen: &ExpectedZnode) -> AnyView {
    let created = seen.created;
    let created = seen
        .has_stat()
        .then(|| view! { <span class="soft">"created " {age(created)} " ago"</span> });

    view! {
        <li class="plan-target">
            <span class="quiet">{kind}</span>
            <span class="mono strong">{visible_name(seen.path.name())}</span>
            {created}
        </li>
    }
    .into_any()
}

pub(super) fn sentence(effect: &Statement<action::Effect>) -> AnyView {
    view! { <li data-code=effect.code().to_string()>{prose(&effect.to_string())}</li> }.into_any()
}

/// Renders the technical details of a plan. They open automatically when the plan has changed.
pub(super) fn details(
    stage: RwSignal<Stage>,
    review: StoredValue<ActionReview>,
    plan: Memo<Option<Plan>>,
    changed: Memo<bool>,
) -> impl IntoView {
    let open = RwSignal::new(false);
    Effect::new(move || {
        if changed.get() {
            open.set(true);
        }
    });

    let lacks_stat = review
        .read_value()
        .seen
        .as_ref()
        .is_some_and(|seen| !seen.has_stat());
    let state = move || {
        if changed.get() {
            view! { <span class="warn">{level_mark(Level::Warn)} " Changed since you opened it"</span> }
                .into_any()
        } else if lacks_stat {
            view! { <span>{text::CHANGES_UNKNOWN}</span> }.into_any()
        } else {
            view! { <span class="ok">{icon(Icon::CHECK)} " Unchanged since you opened it"</span> }
                .into_any()
        }
    };

    view! {
        <details class="technical" prop:open=move || open.get() on:toggle=move |event| open.set(is_toggled_open(&event)) data-testid="plan-details">
            <summary>
                <span class="twist" aria-hidden="true">{icon(Icon::CHEVRON)}</span>
                <span class="strong">"Details"</span>
                <span class="soft state-words">{dynamic(state)}</span>
            </summary>
            {dynamic(move || target_section(&stage.read(), &review.read_value()))}
            {other_znodes(stage, review)}
            {dynamic(move || plan.read().as_ref().map(folded_parts))}
        </details>
    }
}

fn folded_parts(plan: &Plan) -> AnyView {
    let mut effects = plan.effects.clone();
    effects.retain(|effect| is_folded(effect.code()));
    let effects =
        (!effects.is_empty()).then(|| dialog_section("Effects", sentences(&effects, "effects")));

    view! { {warning_list(&plan.warnings, &[])} {effects} {steps_and_checks(plan)} }.into_any()
}

/// Compares the target with its state when the dialog was opened.
fn target_section(stage: &Stage, review: &ActionReview) -> Option<AnyView> {
    let body = match stage {
        Stage::Changed(_, new) => new.as_ref().ok(),
        Stage::Gone(_) => None,
        other => other.plan(),
    };
    let now = body.and_then(|body| review.current_identity(body.plan.transaction()?));

    let table = identity_table(review.seen.as_ref()?, now, "When opened");
    Some(dialog_section("Target", table))
}

fn other_znodes(stage: RwSignal<Stage>, review: StoredValue<ActionReview>) -> Dynamic {
    let identities = move |body: &OperationPlanBody| {
        let plan = body.plan.transaction()?;
        Some(review.read_value().other_identities(plan))
    };

    // The memo holds the znodes of the plan that the user has read, and those of the new plan if
    // the plan has changed. The list is redrawn only if these change, so that a long list keeps its
    // scroll position.
    let others = Memo::new(move |_| match &*stage.read() {
        Stage::Changed(old, Ok(new)) => Some((identities(old)?, identities(new))),
        other => Some((identities(other.plan()?)?, None)),
    });

    let title = match review.read_value().seen {
        Some(_) => "Other znodes",
        None => "Target",
    };

    dynamic(move || {
        let (old, now) = others.get()?;
        let has_znodes = !old.is_empty() || now.as_ref().is_some_and(|now| !now.is_empty());
        has_znodes.then(|| dialog_section(title, znode_table(&old, now.as_deref())))
    })
}
