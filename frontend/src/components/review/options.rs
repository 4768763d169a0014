//! The ways to free a lock in the release dialog, safest first.

use leptos::prelude::*;
use zooscope_protocol::Plan;
use zooscope_protocol::action::WarningCode;
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::stream::view::LockDetail;

use super::Dialog;
use crate::browser::{find_element, is_touch_screen, set_focus};
use crate::components::{
    Icon, copy_stop_button, dynamic, icon, keyed_rows, latest, level_mark, prose, risk_sentences,
    stop_command, when,
};
use crate::format::Level;
use crate::state::{ActionReview, ViewHandle};
use crate::text;

/// The ways to free a lock that the dialog offers. All methods read signals.
#[derive(Clone, Copy)]
struct Options {
    dialog: Dialog,
    /// The remedies for the holder, or `None` until the stream has them. The stream has remedies
    /// only for the first holders of a lock.
    remedies: Memo<Option<Vec<Remedy>>>,
    has_session: bool,
    plan: Memo<Option<Plan>>,
}

impl Options {
    fn remedy(self, kind: RemedyKind) -> Option<Remedy> {
        let remedies = self.remedies.read();
        let mut remedies = remedies.iter().flatten();
        remedies.find(|remedy| remedy.kind == kind).cloned()
    }

    fn is_available(self, kind: RemedyKind) -> bool {
        match (kind, self.remedy(kind)) {
            // A forced release is always available, because the dialog already has its plan.
            (RemedyKind::Release, _) => true,
            (_, Some(remedy)) => remedy.offered,
            (_, None) => kind == RemedyKind::Stop && self.has_session,
        }
    }

    /// Whether the user can select this option. Stopping the client is only advice, because the
    /// console cannot do that.
    fn can_choose(self, kind: RemedyKind) -> bool {
        kind != RemedyKind::Stop && self.is_available(kind)
    }

    fn listed(self) -> Vec<RemedyKind> {
        let kinds = text::remedy_order(self.is_available(RemedyKind::Revoke)).into_iter();
        let is_known = |kind: &RemedyKind| self.is_available(*kind) || self.remedy(*kind).is_some();
        kinds.filter(is_known).collect()
    }

    /// Returns the safest available option, or `None` if only a forced release is left.
    fn safest(self) -> Option<RemedyKind> {
        let mut kinds = self.listed().into_iter();
        kinds.find(|kind| *kind != RemedyKind::Release && self.is_available(*kind))
    }
}

pub(super) fn release_options(
    dialog: Dialog,
    review: StoredValue<ActionReview>,
    target: ViewHandle<LockDetail>,
    plan: Memo<Option<Plan>>,
) -> AnyView {
    let path = review.read_value().target_path().clone();
    let current = target.select(move |detail: &LockDetail| {
        let holder = detail.remedies.iter().find(|holder| holder.path == path)?;
        Some(holder.remedies.clone())
    });

    let session = review
        .read_value()
        .action
        .target()
        .and_then(|holder| holder.session);
    let options = Options {
        dialog,
        remedies: latest(move || current.get()),
        has_session: session.is_some(),
        plan,
    };

    let choice = dialog.choice;
    Effect::new(move || {
        choice
            .has_alternative
            .set(options.can_choose(RemedyKind::Revoke));
        if choice
            .chosen
            .get()
            .is_some_and(|kind| !options.can_choose(kind))
        {
            choice.chosen.set(None);
        }
    });

    if choice.chosen.get_untracked().is_none() && !is_touch_screen() {
        request_animation_frame(|| set_focus(find_element("dialog .release-options input")));
    }

    view! {
        <div class="release-options" role="group" aria-label="Options, safest first" data-testid="plan-options">
            {keyed_rows(move || options.listed(), move |kind, _| option_row(options, kind))}
        </div>
    }
    .into_any()
}

fn option_row(options: Options, kind: RemedyKind) -> AnyView {
    let is_available = Memo::new(move |_| options.is_available(kind));
    let remedy = Memo::new(move |_| options.remedy(kind));

    let line = move || match kind {
        RemedyKind::Release => options.plan.read().as_ref().map(risk).into_any(),
        _ => {
            let line = remedy.read().as_ref().map(text::remedy_line);
            prose(line.as_deref().unwrap_or(text::FREED_WITH_SESSION)).into_any()
        }
    };
    let safest = || view! { <span class="pill ok">{icon(Icon::CHECK)} "Safest"</span> };

    view! {
        <div class="release-option" class:unavailable=move || !is_available.get() data-kind=kind.to_string()>
            <label>
                {when(move || options.can_choose(kind), move || option_input(options, kind))}
                <span class="option-title">
                    {text::remedy_title(kind)} " " {when(move || options.safest() == Some(kind), safest)}
                </span>
                <span class="option-line" title=move || remedy.read().as_ref().map(text::remedy_advice)>{dynamic(line)}</span>
                {stop_command(remedy)}
            </label>
            {copy_stop_button(remedy)}
        </div>
    }
    .into_any()
}

/// Renders the radio button of an option. If a forced release is the only option, it gets a
/// checkbox instead.
fn option_input(options: Options, kind: RemedyKind) -> AnyView {
    let choice = options.dialog.choice;
    let name = match kind {
        RemedyKind::Release => "force".to_owned(),
        other => other.to_string(),
    };

    view! {
        <input
            type=move || if choice.has_alternative.get() { "radio" } else { "checkbox" }
            name="release-option"
            data-testid=format!("plan-option-{name}")
            prop:checked=move || choice.chosen.get() == Some(kind)
            on:change=move |event| choice.chosen.set(event_target_checked(&event).then_some(kind))
        />
    }
    .into_any()
}

fn risk(plan: &Plan) -> AnyView {
    let mut codes = plan.warnings.iter().map(|warning| warning.code());
    let cause = codes
        .any(|code| code == WarningCode::OldHolderNotNotified)
        .then_some("The holder is not notified. ");

    view! { {level_mark(Level::Warn)} <span>{cause} {risk_sentences(&plan.warnings)}</span> }
        .into_any()
}
