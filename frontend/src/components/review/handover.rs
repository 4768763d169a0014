//! The holder of a lock and its successor, as the stream has them now.

use leptos::prelude::*;
use zooscope_protocol::action::{EffectCode, ExpectedZnode};
use zooscope_protocol::finding::holds::HoldStart;
use zooscope_protocol::stream::view::LockDetail;
use zooscope_protocol::{Action, Member, Plan};

use super::Dialog;
use super::plan_view::is_folded;
use crate::components::{Icon, duration, dynamic, icon, latest, level_class, lock_level, prose};
use crate::format::{Level, identity_name, member_name};
use crate::state::{ActionReview, Stage, ViewHandle};

/// A plan names at most this many next holders.
const MAX_SUCCESSORS: usize = 3;

pub(super) fn handover(
    dialog: Dialog,
    review: StoredValue<ActionReview>,
    target: ViewHandle<LockDetail>,
    plan: Memo<Option<Plan>>,
) -> AnyView {
    let ActionReview { action, seen, .. } = review.get_value();
    let holder = seen.map(|seen| holder(dialog, seen, target));

    // Successors are shown only for a forced release. A holder that is merely asked to release may
    // keep the lock.
    let successors = matches!(action, Action::Release(_)).then(|| {
        view! {
            <span class="handover-arrow" aria-hidden="true">{icon(Icon::CHEVRON)}</span>
            {successors(target, plan)}
        }
    });

    view! { <div class="handover">{holder} {successors}</div> }.into_any()
}

fn holder(dialog: Dialog, seen: ExpectedZnode, target: ViewHandle<LockDetail>) -> AnyView {
    let czxid = seen.czxid;
    let is_gone = Memo::new(move |_| matches!(*dialog.stage.read(), Stage::Gone(_)));

    let current = target.select(move |detail: &LockDetail| {
        let mut holders = detail.holders.iter();
        holders.find(|holder| holder.czxid == czxid).cloned()
    });
    let member = latest(move || current.get());
    let name = move || {
        let member = member.read();
        member
            .as_ref()
            .map_or_else(|| owner_name(&seen), member_name)
    };
    let address = move || {
        let address = member.read().as_ref()?.client.clone()?;
        Some(view! { <span>{address}</span> })
    };

    // The lock records an acquisition time only for its first holder. For another holder, its znode
    // tells when the client joined the line.
    let time_held = target.select(move |detail: &LockDetail| {
        let mut holders = detail.holders.iter().enumerate();
        let (index, holder) = holders.find(|(_, holder)| holder.czxid == czxid)?;
        let lock = detail.lock.as_ref()?;

        let first_since = lock.held_since.filter(|_| index == 0);
        let start = HoldStart::of_first(
            lock.kind,
            first_since.is_some() && lock.held_seen,
            holder.has_stat(),
        );
        start.time_held(first_since.unwrap_or(holder.created))
    });

    let worst = target.select(|detail: &LockDetail| detail.lock.as_deref().map(lock_level));
    let level = move || {
        worst
            .get()
            .filter(|level| *level >= Level::Warn)
            .unwrap_or(Level::Ok)
    };
    let held_for = move || (!is_gone.get()).then(|| duration(move || time_held.get(), level));

    view! {
        <div class="party" data-testid="plan-holder">
            <p class="party-role">{dynamic(move || if is_gone.get() { "Former holder" } else { "Holder" })}</p>
            <span class=move || format!("party-dot holds is-{}", level_class(level())) aria-hidden="true"></span>
            <p class="party-name">{dynamic(name)}</p>
            <p class="party-facts">{dynamic(address)} {dynamic(held_for)}</p>
        </div>
    }
    .into_any()
}

fn owner_name(znode: &ExpectedZnode) -> String {
    let session = || znode.session.map(|session| session.to_string());
    let name = identity_name(znode.identity.as_deref()).or_else(session);
    name.unwrap_or_else(|| znode.path.name().to_owned())
}

/// Renders the next holders. For each, it shows the plan's own sentence until the stream has
/// delivered the holder's name.
fn successors(target: ViewHandle<LockDetail>, plan: Memo<Option<Plan>>) -> AnyView {
    let waiters = target.select(|detail: &LockDetail| {
        let waiters = detail.waiters.iter().take(MAX_SUCCESSORS);
        waiters.cloned().collect::<Vec<Member>>()
    });

    let lines = move || {
        let (plan, waiters) = (plan.read(), waiters.read());
        // The plan has one `NextHolder` effect for each next holder, in the order of the line. So
        // each such effect takes the name of the next waiter.
        let mut names = waiters.iter().map(member_name);
        let effects = plan.as_ref()?.effects.iter();

        let lines = effects
            .filter(|effect| !is_folded(effect.code()))
            .map(|effect| {
                let name = (effect.code() == EffectCode::NextHolder).then(|| names.next());
                match name.flatten() {
                    Some(name) => view! { <p class="party-name">{name}</p> }.into_any(),
                    None => view! { <p class="soft">{prose(&effect.to_string())}</p> }.into_any(),
                }
            });
        Some(lines.collect::<Vec<_>>())
    };

    view! {
        <div class="party" data-testid="plan-next">
            <p class="party-role">"Next"</p>
            <span class="party-dot" aria-hidden="true"></span>
            {dynamic(lines)}
        </div>
    }
    .into_any()
}
