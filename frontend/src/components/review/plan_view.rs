//! The plan in the review dialog: a summary, and the technical details.

use leptos::prelude::*;
use zooscope_protocol::action::{self, EffectCode, ExpectedZnode};
use zooscope_protocol::fact::Statement;
use zooscope_protocol::operation::OperationPlanBody;
use zooscope_protocol::view::LockDetail;
use zooscope_protocol::{Action, Lock, Member, Plan, Timestamp, Zxid};

use crate::components::{
    CopyButton, Dynamic, Icon, age, dialog_section, dynamic, elapsed, excluded_znodes, icon,
    identity_table, latest, level_mark, plan_changes, prose, sentences, steps_and_checks,
    warning_list, znode_table,
};
use crate::format::{Level, member_name, visible_name};
use crate::state::{ActionReview, Stage, ViewHandle};
use crate::text;

/// The lock of the target, as the stream has it now.
#[derive(Clone, Default, PartialEq)]
struct Members {
    lock: Option<Lock>,
    holders: Vec<Member>,
    waiters: Vec<Member>,
}

impl Members {
    fn of(target: ViewHandle) -> Self {
        let members = target.read(|detail: &LockDetail| Self {
            lock: detail.lock.as_deref().cloned(),
            holders: detail.holders.clone(),
            // Plans name at most three.
            waiters: detail.waiters.iter().take(3).cloned().collect(),
        });
        members.unwrap_or_default()
    }

    fn holder(&self, czxid: Zxid) -> Option<&Member> {
        self.holders.iter().find(|holder| holder.czxid == czxid)
    }

    /// The lock knows only when its first holder acquired it.
    fn held_since(&self, czxid: Zxid) -> Option<Timestamp> {
        if self.holders.first()?.czxid != czxid {
            return None;
        }

        self.lock.as_ref()?.held_since
    }
}

pub(super) fn summary(
    target: ViewHandle,
    review: &ActionReview,
    plan: &Plan,
    gone: Memo<bool>,
) -> impl IntoView + use<> {
    let members = Memo::new(move |_| Members::of(target));
    let card = review.seen.clone().map(|seen| match review.action {
        Action::Release(_) | Action::Revoke(_) => holder(seen, members, gone),
        Action::Fix(_) => target_card("Znode", &seen),
        _ if seen.path == review.scope => target_card("Znode", &seen),
        _ => target_card("Item", &seen),
    });

    let is_release = matches!(review.action, Action::Release(_));
    let mut effects = Vec::new();
    let mut next_waiter = 0;

    for effect in &plan.effects {
        match effect.code() {
            code if is_folded(code) => {}
            EffectCode::NextHolder if is_release => {
                effects.push(next_holder(next_waiter, effect.clone(), members));
                next_waiter += 1;
            }
            _ => effects.push(sentence(effect)),
        }
    }

    view! {
        <ol class="plan-summary" data-testid="plan-course">{card} {effects}</ol>
        {warning_list(if is_release { &[] } else { plan.warnings.as_slice() }, &plan.notes)}
        {plan_changes(plan)}
        {excluded_znodes(&plan.excluded)}
    }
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
                | EffectCode::NewStat
                | EffectCode::OriginStored
                | EffectCode::RestoredAsPersistent
        )
}

fn holder(seen: ExpectedZnode, members: Memo<Members>, gone: Memo<bool>) -> AnyView {
    let ExpectedZnode { czxid, created, .. } = seen;
    let member = latest(move || members.read().holder(czxid).cloned());

    let name = move || match &*member.read() {
        Some(member) => member_name(member),
        None => owner_name(&seen),
    };

    // The znode only tells when its client started to wait.
    let held_since = move || members.read().held_since(czxid).or(Some(created));

    let client = move || {
        let client = member.read().as_ref()?.client.clone()?;
        Some(
            view! { <span class="mono soft client">{client.clone()} <CopyButton value=client what="address"/></span> },
        )
    };

    let label = move || {
        if gone.get() {
            "Former holder"
        } else {
            "Holder"
        }
    };

    let held_for = move || {
        (!gone.get())
            .then(|| view! { <span class="plan-time soft">"for " {elapsed(held_since)}</span> })
    };

    view! {
        <li data-testid="plan-holder">
            <span class="marker holds" aria-hidden="true"></span>
            <span class="plan-label soft">{dynamic(label)}</span>
            <span class="plan-who"><span class="strong">{dynamic(name)}</span> {dynamic(client)}</span>
            {dynamic(held_for)}
        </li>
    }
    .into_any()
}

fn owner_name(znode: &ExpectedZnode) -> String {
    match (&znode.identity, znode.session) {
        (Some(identity), _) => identity.clone(),
        (None, Some(session)) => session.to_string(),
        (None, None) => znode.path.name().to_owned(),
    }
}

/// Shows the plan's sentence until the live view has loaded.
fn next_holder(index: usize, effect: Statement<action::Effect>, members: Memo<Members>) -> AnyView {
    let member = Memo::new(move |_| members.read().waiters.get(index).cloned());
    let row = move || match member.get() {
        Some(member) => view! {
            <span class="plan-label soft">"Next in line"</span>
            <span class="plan-who"><span class="strong">{member_name(&member)}</span></span>
        }
        .into_any(),
        None => {
            view! { <span class="plan-sentence">{prose(&effect.to_string())}</span> }.into_any()
        }
    };

    view! {
        <li data-testid="plan-next">
            <span class="marker waits" aria-hidden="true"></span>
            {dynamic(row)}
        </li>
    }
    .into_any()
}

fn target_card(kind: &'static str, seen: &ExpectedZnode) -> AnyView {
    view! {
        <li>
            <span class="marker holds" aria-hidden="true"></span>
            <span class="plan-label soft">{kind}</span>
            <span class="plan-who mono">{visible_name(seen.path.name())}</span>
            <span class="plan-time soft">"created " {age(seen.created)} " ago"</span>
        </li>
    }
    .into_any()
}

fn sentence(effect: &Statement<action::Effect>) -> AnyView {
    view! {
        <li class="plan-effect" data-code=effect.code().to_string()>{prose(&effect.to_string())}</li>
    }
    .into_any()
}

/// `None` while the live view still shows the old holder.
pub(super) fn holds_now(target: ViewHandle, released: &ExpectedZnode) -> Option<String> {
    let members = Members::of(target);
    if members.holder(released.czxid).is_some() {
        return None;
    }

    let names: Vec<String> = members.holders.iter().map(member_name).collect();
    Some(text::holds_now(&names))
}

/// The technical details open automatically when the plan has changed.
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

    let element = NodeRef::<leptos::html::Details>::new();
    let toggled = move |_| {
        if let Some(details) = element.get_untracked() {
            open.set(details.open());
        }
    };

    let effects_and_steps = move || {
        let plan = plan.read();
        let plan = plan.as_ref()?;
        let effects: Vec<Statement<action::Effect>> = plan
            .effects
            .iter()
            .filter(|effect| is_folded(effect.code()))
            .cloned()
            .collect();
        let effects = (!effects.is_empty())
            .then(|| dialog_section("Effects", sentences(&effects, "effects")));
        let is_release = matches!(plan.work.action, Action::Release(_));
        let risks = is_release.then(|| warning_list(&plan.warnings, &[]));
        Some(view! { {risks} {effects} {steps_and_checks(plan)} })
    };

    let count = move || {
        plan.read()
            .as_ref()
            .map(|plan| text::plan_size(plan.work.steps.len(), plan.work.guards.len()))
    };

    let state = move || {
        if changed.get() {
            view! { <span class="warn">{level_mark(Level::Warn)} " Changed since you opened it"</span> }
                .into_any()
        } else {
            view! { <span>{icon(Icon::CHECK)} " Unchanged since you opened it"</span> }.into_any()
        }
    };

    view! {
        <details class="technical" node_ref=element prop:open=move || open.get() on:toggle=toggled data-testid="plan-details">
            <summary>
                <span class="twist" aria-hidden="true">{icon(Icon::CHEVRON)}</span>
                <span class="strong">"Technical details"</span>
                <span class="soft count">{dynamic(count)}</span>
                <span class="soft state-words">{dynamic(state)}</span>
            </summary>
            {dynamic(move || target_section(&stage.read(), &review.read_value()))}
            {other_znodes(stage, review)}
            {dynamic(effects_and_steps)}
        </details>
    }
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

    // Redraw only if these change, so that a long list keeps its scroll position.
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
