//! The options for the problem of the queue, safest first.

use leptos::prelude::*;
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::action::{GiveBack, ReturnPosition};
use zooscope_protocol::{Action, Permission, QueueState, Target, ZnodePath};

use crate::components::{copy_stop_button, dynamic, guarded_button, prose, stop_command, when};
use crate::format::member_name;
use crate::pages::queues::queue::context::{ItemControl, QueueContext};
use crate::panels::queue_timeline::QueuePicture;
use crate::state::{Reviews, expected_item};
use crate::text;

const REQUEUE: ItemControl = ItemControl {
    label: "Requeue…",
    testid: "option-give-back",
    permission: Permission::GiveBack,
};

#[derive(Clone, Copy, PartialEq)]
enum Situation {
    TakenItem { can_requeue: bool },
    Stopped,
}

#[derive(Clone, Copy)]
struct Options {
    picture: QueuePicture,
    context: QueueContext,
    /// The name of the item that the options apply to.
    item: Memo<Option<String>>,
    /// The claims whose items the planner refuses to requeue.
    refused_claims: Memo<Vec<ZnodePath>>,
}

/// Renders the options for the queue's problem, or nothing if it has no problem.
pub(super) fn options_panel(picture: QueuePicture, context: QueueContext) -> AnyView {
    let item = Memo::new(move |_| picture.suspect_item());
    let refused_claims = context.sampled.select(|detail| {
        let is_refusal = |remedy: &Remedy| remedy.kind == RemedyKind::Release && !remedy.offered;
        let refused = detail
            .remedies
            .iter()
            .filter(|all| all.remedies.iter().any(is_refusal));
        refused.map(|all| all.path.clone()).collect()
    });
    let options = Options {
        picture,
        context,
        item,
        refused_claims,
    };

    let situation = Memo::new(move |_| options.situation());
    let rows = move || {
        let situation = situation.get()?;
        Some(untrack(|| options.rows(situation)))
    };
    let subject = move || Some(format!("Item {}", text::item_suffix(&item.get()?)));

    let panel = move || {
        view! {
            <section class="panel options live-only" data-testid="remedies">
                <header class="panel-head">
                    <h2>"Options"</h2>
                    <span class="quiet">"Safest first"</span>
                    <span class="spacer"></span>
                    <span class="quiet">{subject}</span>
                </header>
                {dynamic(rows)}
            </section>
        }
    };
    when(move || situation.read().is_some(), panel).into_any()
}

impl Options {
    /// Returns the kind of problem for which options are offered. Reactive.
    fn situation(self) -> Option<Situation> {
        let context = self.context;
        let queue = context
            .queue
            .get()
            .filter(|queue| queue.protection.is_none() && !queue.findings.is_empty())?;

        Some(match (self.item.get(), queue.state) {
            // A poison item that keeps coming back needs no panel of options. Its only fix is the
            // button in the head of the page.
            (Some(name), Some(QueueState::PoisonItem)) if context.is_returning(Some(&name)) => {
                return None;
            }
            (Some(name), _) => {
                let claim = context.sampled.claim(&name)?.consumer.path;
                Situation::TakenItem {
                    can_requeue: !self.refused_claims.read().contains(&claim),
                }
            }
            (None, Some(QueueState::Stopped)) => Situation::Stopped,
            _ => return None,
        })
    }

    fn rows(self, situation: Situation) -> AnyView {
        let give_back = |target| {
            Action::GiveBack(GiveBack {
                target,
                to: ReturnPosition::Same,
                force: false,
            })
        };

        let rows = match situation {
            Situation::TakenItem { can_requeue: false } => vec![self.restart()],
            Situation::TakenItem { can_requeue: true } => vec![
                self.restart(),
                option_row(
                    "Requeue the item",
                    "It may be processed twice.",
                    self.button(REQUEUE, give_back),
                ),
            ],
            Situation::Stopped => vec![
                option_row(
                    "Check the consumers’ logs",
                    "They may be failing on the first item.",
                    (),
                ),
                option_row(
                    "Start or restart a consumer",
                    "Items stay until a consumer takes them.",
                    (),
                ),
            ],
        };
        view! { <ol class="remedies">{rows}</ol> }.into_any()
    }

    fn restart(self) -> AnyView {
        let sampled = self.context.sampled;
        let claim = Memo::new(move |_| Some(sampled.claim(&self.item.get()?)?.consumer.path));
        let remedy = sampled.select(move |detail| {
            let claim = claim.get()?;
            let all = detail.remedies.iter().find(|all| all.path == claim)?;
            all.remedies
                .iter()
                .find(|remedy| remedy.kind == RemedyKind::Stop)
                .cloned()
        });

        let advice = move || remedy.read().as_ref().map(text::remedy_advice);
        let line = move || {
            let warning = remedy.read().as_ref().and_then(text::pod_warning);
            let line = prose(
                warning
                    .as_deref()
                    .unwrap_or("The item goes back when its session ends."),
            );
            view! { <span title=advice>{line}</span> }
        };

        let title = move || {
            Some(format!(
                "Restart {}",
                member_name(&sampled.claim(&self.item.get()?)?.consumer)
            ))
        };
        option_row(
            dynamic(title),
            (dynamic(line), stop_command(remedy)),
            copy_stop_button(remedy),
        )
    }

    /// Renders the button of an option. It uses the problem's own fix if possible, because that fix
    /// knows whether force is needed and also works for an item that is not loaded.
    fn button(self, control: ItemControl, action: fn(Target) -> Action) -> AnyView {
        let reviews = expect_context::<Reviews>();
        let context = self.context;

        let fix = move || {
            let fix = self
                .picture
                .problem
                .read()
                .as_ref()?
                .fix
                .as_ref()?
                .action()?;
            let target = fix.target()?.clone();
            let is_same =
                self.item.get()? == target.path.name() && action(target).kind() == fix.kind();
            is_same.then_some(fix)
        };
        let loaded = move || context.item(&self.item.get()?);
        let disabled_reason = move || {
            let is_missing = fix().is_none() && loaded().is_none();
            context
                .action_disabled_reason(control.permission)
                .or_else(|| {
                    is_missing.then(|| "This item is not among the loaded ones.".to_owned())
                })
        };

        let press = move || {
            let queue = context.path.get_value();
            if let Some(fix) = untrack(fix) {
                reviews.start(queue, fix, None);
            } else if let Some(seen) = untrack(loaded).as_ref().map(expected_item) {
                reviews.start(queue, action(seen.target()), Some(seen));
            }
        };
        guarded_button(control.testid, control.label, disabled_reason, press)
    }
}

fn option_row(
    title: impl IntoView + 'static,
    line: impl IntoView + 'static,
    button: impl IntoView + 'static,
) -> AnyView {
    view! {
        <li class="remedy" data-testid="remedy">
            <div class="remedy-text">
                <p class="strong">{title.into_any()}</p>
                <p class="remedy-line">{line.into_any()}</p>
            </div>
            {button.into_any()}
        </li>
    }
    .into_any()
}
