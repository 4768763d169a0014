//! The ways to free a lock in the release dialog, safest first.

use leptos::prelude::*;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::remedy::RemedyKind;
use zooscope_protocol::view::LockDetail;
use zooscope_protocol::{Action, Plan};

use super::Dialog;
use crate::browser::{find_element, set_focus};
use crate::components::{button, dynamic, focus_field_on_mount, level_mark, prose, when};
use crate::format::Level;
use crate::state::{ActionReview, Review, ViewHandle};
use crate::text;

pub(super) fn release_options(
    dialog: Dialog,
    review: StoredValue<ActionReview>,
    target: ViewHandle,
    plan: Memo<Option<Plan>>,
) -> AnyView {
    let is_offered = move |kind: RemedyKind| {
        let path = review.read_value().target_path().clone();
        let offered = target.read(|detail: &LockDetail| {
            let holders = detail.remedies.iter().filter(|holder| holder.path == path);
            let mut remedies = holders.flat_map(|holder| &holder.remedies);
            remedies.any(|remedy| remedy.kind == kind && remedy.offered)
        });
        offered == Some(true)
    };

    let ask = move || {
        let review = review.get_value();
        let action = review.action.target().cloned().map(Action::Revoke);
        dialog.replace(action.map(|action| Review::Action(ActionReview { action, ..review })));
    };
    let revoke = move || {
        view! {
            <div class="release-option">
                <p class="strong">{text::remedy_title(RemedyKind::Revoke)}</p>
                {button("plan-option-revoke", "Ask…", ask)}
            </div>
        }
    };

    let stop = || {
        view! {
            <div class="release-option">
                <p class="strong">"Stop its process"</p>
                <p class="soft">"The lock is freed when its session ends."</p>
            </div>
        }
    };

    let force_option = NodeRef::new();
    if !dialog.is_forced.get_untracked() {
        focus_field_on_mount(force_option);
    }
    let force = move |_| {
        dialog.is_forced.set(true);
        set_focus(find_element("dialog .sheet-form input:required"));
    };

    view! {
        <div class="release-options" data-testid="plan-options">
            {when(move || is_offered(RemedyKind::Revoke), revoke)}
            {when(move || is_offered(RemedyKind::Stop), stop)}
            <label class="release-option force">
                <input
                    type="radio"
                    data-testid="plan-option-force"
                    prop:checked=move || dialog.is_forced.get()
                    node_ref=force_option
                    on:change=force
                />
                <span class="strong">{text::remedy_title(RemedyKind::Release)}</span>
                <span class="release-risk">{level_mark(Level::Warn)} " " {dynamic(move || plan.read().as_ref().map(|plan| prose(&risks(plan))))}</span>
            </label>
        </div>
    }
    .into_any()
}

/// The first sentence of each specific risk. The details have the whole texts.
fn risks(plan: &Plan) -> String {
    let mut leads = String::new();
    for warning in &plan.warnings {
        let sentence = match warning.code() {
            WarningCode::UnknownApplication => continue,
            WarningCode::HolderUnchecked => "The holder is not verified.".to_owned(),
            _ => warning.to_string(),
        };

        leads.push_str(text::split_first_sentence(&sentence).map_or(&*sentence, |(lead, _)| lead));
        leads.push(' ');
    }
    leads
}
