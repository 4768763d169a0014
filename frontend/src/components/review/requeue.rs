//! The dialog that requeues a waiting, a taken or a dead item.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::action::remedy::{Remedy, RemedyKind};
use zooscope_protocol::action::{Due, EffectCode, ItemState, RequeuePlace};
use zooscope_protocol::api::request::LeftItemsRequest;
use zooscope_protocol::stream::view::QueueDetail;
use zooscope_protocol::{Member, Plan, QueueKind, RefusalCode, Zxid};

use super::action::result_view;
use super::approval::approval_status;
use super::form::confirm_form;
use super::plan_view::{details, is_folded, sentence};
use super::target::replan_on_change;
use super::{Dialog, closing_footer, stage_banner};
use crate::browser::throttled;
use crate::components::{
    DialogKind, age, button, copy_stop_button, data_change, dialog_head, dynamic, form_footer,
    latest, modal, prose, risk_summary, skeleton, when,
};
use crate::format::{Charset, format_number, member_name, visible_name};
use crate::router::{Page, Route};
use crate::state::{ActionReview, Review, Stage, ViewHandle, use_cluster_view, use_request, views};
use crate::{api, text};

mod places;

/// The highest position in the queue that is shown as a number. An item further back is shown
/// without its position.
const MAX_POSITION: u32 = 200;
/// How many times the dialog may plan again because the item's state has changed. Without a limit,
/// an item that changes hands quickly would keep it planning forever.
const MAX_CORRECTIONS: u8 = 3;

#[derive(Clone, Copy)]
struct Requeue {
    dialog: Dialog,
    /// The review as it was when the dialog opened. The current action is in `dialog`.
    opened: StoredValue<ActionReview>,
    state: RwSignal<ItemState>,
    place: RwSignal<RequeuePlace>,
    queue: ViewHandle<QueueDetail>,
    consumer: Memo<Option<Member>>,
    is_gone: Memo<bool>,
    /// How many more times the dialog may correct `state` and plan again after a refusal. The
    /// number drops to 0 once the user has seen a plan.
    corrections: StoredValue<u8>,
    /// The czxid of the claim in the plan that the user has seen. A claim is the ephemeral znode
    /// with which a consumer holds the item.
    reviewed_claim: StoredValue<Option<Zxid>>,
    /// Whether the review was interrupted, because the item has changed hands or left the queue.
    /// The flag stays set until the user asks for a new review.
    is_interrupted: RwSignal<bool>,
}

pub(super) fn requeue_dialog(
    dialog: Dialog,
    review: ActionReview,
    start: (ItemState, RequeuePlace),
) -> AnyView {
    let title = format!(
        "Requeue {} in",
        text::item_suffix(&visible_name(review.target_path().name()))
    );
    let queue = review.scope.clone();
    let requeue = Requeue::new(dialog, review, start);
    requeue.follow_stage();

    let result = Memo::new(move |_| match &*dialog.stage.read() {
        Stage::Finished(result) => Some(result.clone()),
        _ => None,
    });
    let content = move || match (requeue.is_interrupted.get(), result.get()) {
        (true, _) => untrack(|| requeue.interruption()),
        (false, Some(result)) => result_view(dialog, requeue.opened, &result, None),
        (false, None) => untrack(|| requeue.review()),
    };

    let body = view! {
        <div class="sheet-body requeue" tabindex="-1" autofocus=true data-action="requeue">
            {dialog_head(&title, Some(queue.as_str()), move || dialog.close())}
            {dynamic(content)}
        </div>
    };
    let kind = DialogKind {
        class: "sheet",
        label: "Requeue",
        testid: "plan-dialog",
    };
    modal(kind, move || dialog.dismiss(), body)
}

impl Requeue {
    fn new(
        dialog: Dialog,
        review: ActionReview,
        (state, place): (ItemState, RequeuePlace),
    ) -> Self {
        let name = review.target_path().name().to_owned();
        let opened = StoredValue::new(review);
        let target = replan_on_change(opened, dialog.stage, move || dialog.plan());

        let queue = use_cluster_view(move || {
            let ActionReview { cluster, scope, .. } = opened.get_value();
            Some((
                cluster,
                views::Queue {
                    path: scope,
                    start: 0,
                    limit: MAX_POSITION,
                },
            ))
        });
        let consumer = queue.select(move |detail: &QueueDetail| {
            let claim = detail.claims.iter().find(|claim| claim.item_name == name)?;
            Some(claim.consumer.clone())
        });

        Self {
            dialog,
            opened,
            state: RwSignal::new(state),
            place: RwSignal::new(place),
            queue,
            consumer,
            is_gone: Memo::new(move |_| target.node.read(Option::is_none) == Some(true)),
            corrections: StoredValue::new(MAX_CORRECTIONS),
            reviewed_claim: StoredValue::new(None),
            is_interrupted: RwSignal::new(false),
        }
    }

    /// Replaces the action, and plans it. The earlier plan can no longer be executed.
    fn choose(self, state: ItemState, place: RequeuePlace) {
        let review = self.opened.get_value();
        let Some(action) = review
            .action
            .target()
            .and_then(|target| state.requeue(target.clone(), place))
        else {
            return;
        };

        self.state.set(state);
        self.place.set(place);
        self.dialog
            .review
            .set_value(Review::Action(ActionReview { action, ..review }));
        self.dialog
            .idempotency_key
            .set_value(api::new_idempotency_key());
        self.dialog.stage.set(Stage::Planning);
        self.dialog.plan();
    }

    /// Starts two effects. The first calls [`Self::react`] for each new stage. The second plans
    /// again when the item's claim changes, or the first item of the queue if the chosen place is
    /// the front.
    fn follow_stage(self) {
        let stage = self.dialog.stage;

        Effect::new(move |was_ready: Option<bool>| {
            let (current, is_gone) = (stage.get(), self.is_gone.get());
            let is_ready = matches!(current, Stage::Ready(_));
            untrack(|| self.react(current, was_ready == Some(true), is_gone));
            is_ready
        });

        // The name that the item would get at the front depends on the queue's first item.
        let first = self.queue.select(move |detail: &QueueDetail| {
            detail
                .items
                .first()
                .filter(|_| self.place.get() == RequeuePlace::Front)
                .map(|item| item.czxid)
        });
        let claim =
            Memo::new(move |_| self.consumer.read().as_ref().map(|consumer| consumer.czxid));
        let replan = throttled(move || self.dialog.plan());
        Effect::new(move || {
            first.get();
            claim.get();
            if matches!(*stage.read_untracked(), Stage::Ready(_)) {
                replan();
            }
        });
    }

    /// Reacts to a new stage of the dialog. `was_ready` says whether the previous stage was
    /// `Ready`.
    ///
    /// If a refusal shows that the item is not in the assumed state, this corrects the state and
    /// plans again. If the item has changed hands since the user saw a plan, or is gone, it
    /// interrupts the review.
    fn react(self, stage: Stage, was_ready: bool, is_gone: bool) {
        let refusal = match stage {
            Stage::Ready(body) => {
                // Each new plan, such as one for another place, must be about the same claim as the
                // plan that the user has seen. The claim is the consumer's ephemeral znode, so a
                // different czxid interrupts the review.
                let claim = body
                    .plan
                    .transaction()
                    .and_then(|work| work.identities.iter().find(|znode| znode.session.is_some()))
                    .map(|claim| claim.czxid);
                if self
                    .reviewed_claim
                    .get_value()
                    .is_some_and(|reviewed| Some(reviewed) != claim)
                {
                    self.is_interrupted.set(true);
                }

                self.reviewed_claim.set_value(claim);
                return self.corrections.set_value(0);
            }
            // The new plan differs only in the item's new name, because the queue or the clock has
            // moved on.
            Stage::Changed(old, Ok(new)) if self.state.get() == ItemState::Waiting => {
                if was_ready && old.plan.warnings == new.plan.warnings {
                    self.dialog.stage.set(Stage::Ready(new));
                }
                return;
            }
            Stage::Changed(_, Ok(_)) | Stage::Gone(_) => return self.is_interrupted.set(true),
            Stage::Changed(_, Err(error)) | Stage::Refused(error) => error.code(),
            Stage::Finished(result) if result.refusal.is_some() => {
                result.refusal.map(|refusal| refusal.code)
            }
            _ => return,
        };

        let kind = self
            .queue
            .read(|detail: &QueueDetail| detail.queue.as_ref().map(|queue| queue.kind))
            .flatten();
        // A claim in an unknown directory cannot be taken away, so its refusal stays on the screen.
        let lacks_claims = self.queue.read(|detail: &QueueDetail| {
            let queue = detail.queue.as_ref();
            queue.is_some_and(|queue| queue.in_flight.is_none())
        });
        // The refusal tells the item's real state. Each arm pairs that state with a place that
        // suits it.
        let (state, place) = match refusal {
            Some(RefusalCode::Changed | RefusalCode::NoNode) if is_gone => {
                return self.is_interrupted.set(true);
            }
            Some(RefusalCode::ConsumerAlive) => {
                (ItemState::Taken { force: true }, self.place.get())
            }
            Some(RefusalCode::Taken) if lacks_claims != Some(true) => {
                (ItemState::Taken { force: false }, RequeuePlace::Old)
            }
            Some(RefusalCode::NotTaken) if kind == Some(QueueKind::Delay) => {
                (ItemState::Waiting, RequeuePlace::Due(Due::Now))
            }
            Some(RefusalCode::NotTaken) => (ItemState::Waiting, RequeuePlace::End),
            _ => return,
        };
        match self.corrections.get_value().checked_sub(1) {
            Some(left) => {
                self.corrections.set_value(left);
                self.choose(state, place);
            }
            None => self.is_interrupted.set(true),
        }
    }

    fn review(self) -> AnyView {
        let dialog = self.dialog;
        let plan = Memo::new(move |_| dialog.shown_plan.read().as_ref()?.plan.to_action());

        // The last plan stays on the screen while the plan for another place is loading.
        let last_plan = latest(move || plan.get());
        let preview = Memo::new(move |_| {
            last_plan
                .read()
                .as_ref()?
                .work
                .preview
                .as_ref()?
                .before
                .clone()
        });
        let is_loading =
            move || last_plan.read().is_none() && matches!(*dialog.stage.read(), Stage::Planning);

        let is_refused = Memo::new(move |_| matches!(*dialog.stage.read(), Stage::Refused(_)));

        let remedy = self.stop_remedy();
        let advises_restart = Memo::new(move |_| {
            self.state.get() == ItemState::Taken { force: true } && remedy.read().is_some()
        });

        let content = move || {
            view! {
                <div class="sheet-read">
                    <p data-testid="plan-course">{self.situation()}</p>
                    {dynamic(move || data_change(Charset::default(), preview.read().as_ref(), None))}
                    {places::place_options(self)}
                    {dynamic(move || last_plan.read().as_ref().filter(|_| !is_refused.get()).map(consequences))}
                    {when(move || advises_restart.get(), move || self.safer_way(remedy))}
                    {dynamic(move || dialog.approval.read().as_ref().map(approval_status))}
                    {details(dialog.stage, self.opened, plan, dialog.has_changed)}
                </div>
                {confirm_form(dialog)}
            }
        };
        view! {
            {dynamic(move || stage_banner(dialog, Callback::new(|()| None)))}
            {when(is_loading, || skeleton(6))}
            {when(move || last_plan.read().is_some(), content)}
            {when(move || last_plan.read().is_none() && is_refused.get(), move || closing_footer(dialog, ()))}
        }
        .into_any()
    }

    fn situation(self) -> AnyView {
        let review = self.opened.get_value();
        let created = review
            .seen
            .as_ref()
            .filter(|seen| seen.has_stat())
            .map(|seen| seen.created);
        let position = self.queue.select(move |detail: &QueueDetail| {
            let index = detail
                .items
                .iter()
                .position(|item| item.path == *review.target_path())?;
            Some(format!(
                "Number {} of {}. ",
                index + 1,
                format_number(detail.queue.as_ref()?.depth.into())
            ))
        });

        dynamic(move || match (self.state.get(), self.consumer.get()) {
            (ItemState::Taken { .. }, Some(consumer)) => {
                view! { <strong>{member_name(&consumer)}</strong> " has had it for " <strong>{age(consumer.created)}</strong> "." }.into_any()
            }
            (ItemState::Taken { .. }, None) => "A consumer has it.".into_any(),
            (ItemState::Dead, _) => "It is a dead letter.".into_any(),
            (ItemState::Waiting, _) => {
                let wait = created.map(|created| view! { "Waiting for " <strong>{age(created)}</strong> "." });
                (position.get(), wait).into_any()
            }
        })
        .into_any()
    }

    fn stop_remedy(self) -> Memo<Option<Remedy>> {
        self.queue.select(move |detail: &QueueDetail| {
            let claim = self.consumer.get()?.path;
            let all = detail.remedies.iter().find(|all| all.path == claim)?;
            all.remedies
                .iter()
                .find(|remedy| remedy.kind == RemedyKind::Stop && remedy.offered)
                .cloned()
        })
    }

    fn safer_way(self, remedy: Memo<Option<Remedy>>) -> AnyView {
        let advice = move || {
            let name = member_name(self.consumer.read().as_ref()?);
            let warning = text::pod_warning(remedy.read().as_ref()?).unwrap_or_default();
            Some(view! { <span>"Safer: restart " {name} ". " {prose(&warning)}</span> })
        };

        view! { <p class="safer-way">{dynamic(advice)} {copy_stop_button(remedy)}</p> }.into_any()
    }

    /// Renders the message that replaces an interrupted review, and says what has happened to the
    /// item.
    fn interruption(self) -> AnyView {
        let dialog = self.dialog;
        let review = self.opened.get_value();
        let name = review.target_path().name().to_owned();
        let story = Route::new(&review.cluster, Page::Queue(review.scope.to_string()))
            .with("item", &name)
            .href();

        // Once the item is gone, it is looked up among the items that have left the queue. The
        // request is repeated until its record appears there.
        let left = use_request(move || {
            self.is_gone.get().then(|| LeftItemsRequest {
                path: review.scope.clone(),
                q: name.clone(),
                chain: None,
                at: None,
                limit: Some(1),
            })
        });
        let record = Memo::new(move |_| left.last_value(|left| left.items.first().cloned())?);
        left.refresh_every(Duration::from_secs(2), move || record.read().is_none());

        let sentence = move || {
            let last_consumer = record.get().and_then(|mut item| {
                item.claims
                    .pop()
                    .filter(|claim| claim.returned.is_none())?
                    .consumer
            });
            match (self.is_gone.get(), last_consumer, self.consumer.get()) {
                (true, Some(consumer), _) => {
                    format!("{consumer} took it, and it has left the queue.")
                }
                (true, None, _) => "It has left the queue.".to_owned(),
                (false, _, Some(consumer)) => {
                    format!("The consumer {} has it now.", member_name(&consumer))
                }
                (false, _, None) => "It has changed hands since you opened it.".to_owned(),
            }
        };

        let review_again = move || {
            dialog.fields.confirmation.set(String::new());
            dialog.fields.lacks_place.set(false);
            self.reviewed_claim.set_value(None);
            self.corrections.set_value(MAX_CORRECTIONS);
            self.choose(self.state.get_untracked(), self.place.get_untracked());
            self.is_interrupted.set(false);
        };
        let again = when(
            move || !self.is_gone.get(),
            move || button("plan-look-again", "Review again", review_again),
        );
        let link = view! { <a class="link" href=story on:click=move |_| dialog.close()>"What happened to it"</a> };

        view! {
            <p class="sheet-read" role="alert" data-testid="plan-changed">{sentence} " Nothing was changed."</p>
            {form_footer(link, again, button("plan-close", "Close", move || dialog.close()))}
        }
        .into_any()
    }
}

/// Renders the risks of a plan, and the effects that the chosen place does not already state.
fn consequences(plan: &Plan) -> AnyView {
    let is_place = |code| {
        matches!(
            code,
            EffectCode::ItemGivenBack | EffectCode::ItemMovedToHead | EffectCode::ItemMovedToTail
        )
    };
    let effects = plan
        .effects
        .iter()
        .filter(|effect| !is_folded(effect.code()) && !is_place(effect.code()));

    view! { <ul class="plan-summary">{effects.map(sentence).collect_view()}</ul> {risk_summary(&plan.warnings, &plan.notes)} }.into_any()
}
