//! The form for the setting of one path. It is the same in the dialog and on the page Settings.

use std::sync::Arc;
use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::precondition::version_of;
use zooscope_protocol::api::request::PathSettingRequest;
use zooscope_protocol::api::settings::PathSetting;
use zooscope_protocol::api::{RecipesBody, command};
use zooscope_protocol::fact::limit::{Limit, TimeLimit};
use zooscope_protocol::stream::view::QueueList;
use zooscope_protocol::{Declaration, PathPattern, Queue, RefusalCode, ZnodePath};

use super::draft::Draft;
use super::names::name_fields;
use crate::api::ApiError;
use crate::browser::{find_element, is_touch_screen, set_focus};
use crate::components::{
    Icon, PathField, SettingStart, Submission, button, cancel_button, dynamic, error_message,
    form_footer, icon, limit_note, prose, select_field, skeleton, when,
};
use crate::format::Level;
use crate::router::Router;
use crate::state::{CurrentUser, Fetch, ToastAction, Toasts, use_request, use_view, views};
use crate::{api, text};

const REFRESH_INTERVAL: Duration = Duration::from_secs(2);

#[derive(Clone, Copy)]
struct Form {
    draft: Draft,
    /// What the server knows about the path in the draft.
    facts: Fetch<PathSetting>,
    /// The saved setting that the draft replaces.
    replaced: RwSignal<Option<Declaration>>,
    /// Whether the server has refused to save because `replaced` is outdated.
    is_outdated: RwSignal<bool>,
    /// Whether the user may change the whole setting, including the kind of the path. Other users
    /// may change only the limits and the note.
    may_declare: Memo<bool>,
    submission: Submission,
    close: Callback<()>,
}

impl Form {
    /// Returns the setting that the form would save, or what is wrong with the input. Reactive.
    fn setting(self) -> Result<Declaration, String> {
        match self.may_declare.get() {
            true => self.draft.whole(),
            false => self.draft.limits_and_note(),
        }
    }

    /// Returns why the setting cannot be saved, if there is a reason. Reactive.
    fn refusal(self) -> Option<String> {
        let refusal = self.facts.value(|facts| facts.refusal.clone())??;
        Some(text::as_sentence(&refusal.to_string()))
    }

    /// Notes a refusal which shows that another user has changed or removed the setting.
    fn note_refusal(self, error: &ApiError) {
        let is_conflict = matches!(
            error.code(),
            Some(RefusalCode::Changed | RefusalCode::NoRecipe)
        );
        if is_conflict && !self.is_outdated.is_disposed() {
            self.is_outdated.set(true);
            self.facts.refetch();
        }
    }

    /// Returns the value that the form proposes for a limit. Reactive.
    fn proposal(self, limit: Limit) -> Option<String> {
        let seen = self
            .facts
            .last_value(|facts| facts.activity.seen(limit))??;
        let (highest, _) = text::highest_seen(seen)?;

        let is_capped = limit != Limit::Depth && !self.may_declare.get();
        let max = if is_capped {
            Limit::MAX_OPERATOR_S
        } else {
            u32::MAX
        };
        Some(limit.format(limit.proposal(highest).min(max)))
    }

    /// Whether the form shows the field of a limit. It does if the limit has a value or would have
    /// an effect. Reactive.
    fn offers(self, limit: Limit) -> bool {
        let seen = self
            .facts
            .last_value(|facts| facts.activity.seen.clone())
            .unwrap_or_default();
        let is_in_use = seen.iter().any(|seen| seen.limit == limit)
            || self
                .replaced
                .read()
                .as_ref()
                .is_some_and(|saved| saved.limit(limit).is_some())
            || !self.draft.limit(limit).read().is_empty();

        // A limit is in use if the console has seen values for it, or if it is saved or typed. With
        // a chosen kind, only the limits of that kind are offered: those in use, or all of them if
        // the console has seen values for none.
        match self.draft.kind.get() {
            Some(kind) => {
                kind.has(limit) && (is_in_use || !seen.iter().any(|seen| kind.has(seen.limit)))
            }
            None => is_in_use,
        }
    }
}

/// Renders the form. If `edited` is given, entering another path moves that setting there.
/// Otherwise the form shows the existing setting of whichever path is entered.
pub(super) fn setting_form(
    start: SettingStart,
    edited: Option<Declaration>,
    close: Callback<()>,
) -> AnyView {
    let user = expect_context::<CurrentUser>();
    let draft = Draft::default();
    draft.path.set(start.path.clone());
    edited.iter().for_each(|edited| draft.fill(edited));

    let facts = use_request(move || {
        let pattern = PathPattern::parse(&draft.typed_path()).ok()?;
        Some(PathSettingRequest {
            path: pattern.as_path().clone(),
        })
    });
    facts.refresh_every(REFRESH_INTERVAL, || true);

    let follows_path = edited.is_none();
    let form = Form {
        draft,
        facts,
        replaced: RwSignal::new(edited),
        is_outdated: RwSignal::new(false),
        may_declare: Memo::new(move |_| {
            facts
                .last_value(|facts| facts.may_declare)
                .unwrap_or_else(|| user.is_administrator())
        }),
        submission: Submission::default(),
        close,
    };

    // If the form opens for a path, its fields appear only after the server's first answer has
    // filled them. Later answers swap in the saved setting of whichever path is typed. Another
    // user's change is merged in only after a refusal has told this user about it.
    let loaded_path = StoredValue::new(None);
    let is_filled = RwSignal::new(start.path.is_empty());
    Effect::new(move || {
        let Some(saved) = facts.value(|facts| facts.saved.clone()) else {
            return;
        };
        let is_outdated = form.is_outdated.get();

        untrack(|| {
            let path = Some(draft.typed_path());
            let replaced = form.replaced.get();
            let is_wanted = match follows_path {
                true => is_outdated || path != loaded_path.get_value(),
                false => {
                    is_outdated
                        && replaced
                            .as_ref()
                            .is_none_or(|it| Some(&it.path) == path.as_ref())
                }
            };
            loaded_path.set_value(path);

            if is_wanted && saved != replaced {
                draft.exchange(replaced.as_ref(), saved.as_ref());
                form.replaced.set(saved);
                form.is_outdated.set(false);
            }
            if !is_filled.get() {
                prefill(form, &start);
                is_filled.set(true);
            }
        });
    });

    dynamic(move || match is_filled.get() {
        true => untrack(|| fields(form)),
        false => facts.error().map_or_else(
            || skeleton(3),
            |error| error_message(&error.message()).into_any(),
        ),
    })
    .into_any()
}

fn prefill(form: Form, start: &SettingStart) {
    if start.kind.is_some() {
        form.draft.kind.set(start.kind);
    }
    if let Some(field) = &start.item_field {
        let mut fields = Declaration::split_fields(&form.draft.item_fields.read());
        fields.retain(|other| other != field);
        fields.push(field.clone());
        form.draft.item_fields.set(fields.join(", "));
    }
    if let Some(limit) = start.proposes
        && let Some(proposal) = form.proposal(limit)
    {
        form.draft.limit(limit).set(proposal);
    }
}

fn fields(form: Form) -> AnyView {
    let Form {
        draft,
        may_declare,
        submission,
        close,
        ..
    } = form;
    let shows_names = RwSignal::new(draft.has_names() || !draft.item_fields.read().is_empty());

    let kind = move || {
        // The list of kinds begins with the simple ones. The others are offered only while the
        // names are shown, or if one of them is already chosen.
        let is_simple = |kind| {
            text::DECLARED_KINDS[..text::SIMPLE_KINDS]
                .iter()
                .any(|(simple, ..)| *simple == kind)
        };
        let count = match shows_names.get() || !is_simple(draft.kind.get_untracked()) {
            true => text::DECLARED_KINDS.len(),
            false => text::SIMPLE_KINDS,
        };
        may_declare.get().then(|| {
            select_field(
                "Kind",
                &text::DECLARED_KINDS[..count],
                draft.kind,
                "setting-kind",
            )
        })
    };
    let limits =
        Limit::ALL.map(|limit| when(move || form.offers(limit), move || limit_field(form, limit)));
    let names = move || {
        view! {
            <button
                type="button"
                class="setting-more"
                aria-expanded=move || shows_names.get().to_string()
                data-testid="setting-names"
                on:click=move |_| shows_names.update(|shows| *shows = !*shows)
            >
                {icon(Icon::CHEVRON)} "Names of its znodes, and more"
            </button>
            {when(move || shows_names.get(), move || name_fields(draft))}
        }
    };

    let (router, toasts) = (expect_context::<Router>(), expect_context::<Toasts>());
    let submit = move |event: web_sys::SubmitEvent| {
        event.prevent_default();
        untrack(|| save(form, router.cluster(), toasts));
    };
    let is_disabled = move || {
        form.refusal().is_some() || form.facts.is_running() && form.facts.value(|_| ()).is_none()
    };
    let main = view! { <button type="submit" class="button solid" data-testid="setting-save" prop:disabled=is_disabled>"Save"</button> };
    let removal = when(
        move || form.replaced.read().is_some() && form.refusal().is_none(),
        move || {
            button("setting-remove", "Remove", move || {
                untrack(|| remove(form, toasts));
            })
        },
    );

    if !is_touch_screen() {
        request_animation_frame(|| {
            set_focus(
                find_element(".setting-limit input")
                    .or_else(|| find_element(".setting-form input")),
            );
        });
    }
    view! {
        <form class="setting-form" aria-label="Setting" data-testid="setting-form" on:submit=submit>
            <div class="setting-fields">
                <div class="wide">
                    <PathField label="Path" testid="setting-path" value=draft.path hint="/locks/order-*" help=None class="form-field"/>
                    {family_link(form)}
                </div>
                {dynamic(kind)}
                {limits}
                <label class="form-field wide">
                    <span>"Note"</span>
                    <input type="text" placeholder=text::NOTE_HELP autocomplete="off" data-testid="setting-note" bind:value=draft.note/>
                </label>
            </div>
            {queue_limits(form)}
            {when(move || may_declare.get(), names)}
            <div role="alert" data-testid="setting-error">{submission.error_view()}</div>
            {form_footer(consequence(form), (removal, cancel_button(move || close.run(()))), main)}
        </form>
    }
    .into_any()
}

/// Renders the limits that apply now, and where they come from, if the path is that of a queue.
fn queue_limits(form: Form) -> AnyView {
    let view = use_view(move || {
        let path = ZnodePath::parse(&form.draft.typed_path()).ok()?;
        let is_queue = form.facts.value(|facts| facts.activity.kind)??.is_queue();
        is_queue.then_some(views::ChosenQueues { paths: vec![path] })
    });
    let limit = |read: fn(&Queue) -> Option<TimeLimit>| {
        Memo::new(move |_| view.read_current(|list: &QueueList| read(list.rows.first()?))?)
    };

    (
        limit_note("A claim", limit(|queue| queue.claim_limit)),
        limit_note("A pause", limit(|queue| queue.pause_limit)),
    )
        .into_any()
}

fn family_link(form: Form) -> AnyView {
    let family = Memo::new(move |_| {
        let family = form.facts.value(|facts| facts.activity.family.clone())??;
        form.replaced.read().is_none().then(|| family.to_string())
    });

    dynamic(move || {
        let family = family.get()?;
        let label = format!("Apply to all {family}");
        let choose = move |_| form.draft.path.set(family.clone());
        Some(view! { <p class="help"><button type="button" class="link" data-testid="setting-family" on:click=choose>{label}</button></p> })
    })
    .into_any()
}

fn limit_field(form: Form, limit: Limit) -> AnyView {
    let field = form.draft.limit(limit);
    let hint = match limit {
        Limit::Depth | Limit::Wait => "No limit",
        Limit::GiveUps => "10%",
        Limit::Hold | Limit::Claim | Limit::Pause => "Learned",
    };

    let seen = move || {
        let seen = form
            .facts
            .last_value(|facts| facts.activity.seen(limit))??;
        Some(text::highest_seen(seen)?.1)
    };
    let proposal = Memo::new(move |_| {
        form.proposal(limit)
            .filter(|_| field.read().is_empty())
            .unwrap_or_default()
    });
    let accept = move || {
        view! { <button type="button" class="link" on:click=move |_| field.set(proposal.get_untracked())>"Use " {proposal}</button> }
    };

    view! {
        <div class="setting-limit">
            <label class="form-field">
                <span>{text::limit_label(limit)}</span>
                <input type="text" placeholder=hint autocomplete="off" data-testid=limit.key() bind:value=field/>
            </label>
            <p class="help">{seen} " " {when(move || !proposal.read().is_empty(), accept)}</p>
        </div>
    }
    .into_any()
}

/// Renders why saving would be refused or have no effect. Otherwise it says what the setting would
/// have changed in the past.
fn consequence(form: Form) -> AnyView {
    let sentence = Memo::new(move |_| {
        form.refusal().or_else(|| {
            let setting = form.setting().ok()?;
            // A setting from the configuration file wins if it sets the same limit as this one, or
            // if both set a kind.
            let overridden = |other: &Declaration| {
                let is_in_both =
                    |limit: &Limit| setting.limit(*limit).and(other.limit(*limit)).is_some();
                let label = Limit::ALL
                    .into_iter()
                    .find(is_in_both)
                    .map(text::limit_label);
                let label = label.or(setting.kind.and(other.kind).and(Some("Kind")))?;
                Some(format!(
                    "The configuration file sets “{label}” for `{}`, and wins.",
                    other.path
                ))
            };

            form.facts.value(|facts| {
                let spared =
                    || text::spared_incidents(&facts.incidents, |limit| setting.limit(limit));
                facts.configured.iter().find_map(overridden).or_else(spared)
            })?
        })
    });
    dynamic(move || sentence.get().as_deref().map(prose)).into_any()
}

fn save(form: Form, cluster: String, toasts: Toasts) {
    let replaced = form.replaced.get();
    let setting = match form.setting() {
        Ok(setting) if setting.is_empty() && replaced.is_some() => return remove(form, toasts),
        Ok(setting) => Declaration {
            cluster: replaced.is_none().then_some(cluster),
            ..setting
        },
        Err(error) => return form.submission.error.set(Some(error)),
    };

    form.submission.send(async move {
        let saved = api::save_recipe(&setting, replaced.as_ref()).await;
        saved.inspect_err(|error| form.note_refusal(error))?;
        toasts.show_success(format!("Saved the setting of {}.", setting.path));
        form.close.try_run(());
        Ok(())
    });
}

fn remove(form: Form, toasts: Toasts) {
    let Some(saved) = form.replaced.get() else {
        return;
    };
    let part = if form.may_declare.get() {
        "setting"
    } else {
        "limits and the note"
    };
    let message = format!("Removed the {part} of {}.", saved.path);

    form.submission.send(async move {
        let removal = command::RemoveRecipe {
            name: saved.name.clone(),
            if_version: Some(version_of(Some(&saved))),
        };
        let left: RecipesBody = (api::write_console(removal, &()).await)
            .inspect_err(|error| form.note_refusal(error))?;

        // An operator removes only the limits and the note, so the undo may replace what is left.
        let rest = left.declared.into_iter().find(|it| it.name == saved.name);

        // A setting that applies to all clusters cannot be saved again, so it gets no undo.
        let has_undo = saved.cluster.is_some();
        let run = Arc::new(move || {
            let (saved, rest) = (saved.clone(), rest.clone());
            toasts.run(async move { api::save_recipe(&saved, rest.as_ref()).await });
        });
        toasts.show(
            Level::Ok,
            message,
            has_undo.then_some(ToastAction { label: "Undo", run }),
        );
        form.close.try_run(());
        Ok(())
    });
}
