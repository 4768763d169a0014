//! The form that declares a recipe, with a live preview of its matches.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::recipe::{DeclaredKind, IdentityDecoder, RecipeTrial, TrialMatch};
use zooscope_protocol::{Declaration, Permission};

use crate::browser::{set_focus, sleep};
use crate::components::{
    CopyButton, PathField, cancel_button, dynamic, footnote, form_footer, level_mark, path_text,
    prose, protection_note,
};
use crate::format::{Level, UNKNOWN, member_name, recipe_summary};
use crate::memo::memo;
use crate::router::{Page, Route, Router};
use crate::state::{ClusterState, Fetch, Load, Toasts, use_fetch};
use crate::{api, text};

/// Delay after the last keystroke.
const TYPING_DELAY: Duration = Duration::from_millis(300);

#[derive(Clone, Copy)]
pub(crate) struct RecipeForm {
    name: RwSignal<String>,
    path: RwSignal<String>,
    kind: RwSignal<Option<DeclaredKind>>,
    members: RwSignal<String>,
    readers: RwSignal<String>,
    capacity: RwSignal<String>,
    claims: RwSignal<String>,
    /// The pointer of `Json` is in its own field.
    identity: RwSignal<IdentityDecoder>,
    pointer: RwSignal<String>,
    persistent: RwSignal<bool>,
    unique: RwSignal<bool>,
    actions_off: RwSignal<bool>,
    note: RwSignal<String>,
    runbook: RwSignal<String>,
    /// The saved recipe that is being edited.
    edited_name: RwSignal<Option<String>>,
    name_input: NodeRef<leptos::html::Input>,
}

impl RecipeForm {
    pub(crate) fn new() -> Self {
        Self {
            name: RwSignal::default(),
            path: RwSignal::default(),
            kind: RwSignal::new(None),
            members: RwSignal::default(),
            readers: RwSignal::default(),
            capacity: RwSignal::default(),
            claims: RwSignal::default(),
            identity: RwSignal::default(),
            pointer: RwSignal::default(),
            persistent: RwSignal::new(false),
            unique: RwSignal::new(false),
            actions_off: RwSignal::new(false),
            note: RwSignal::default(),
            runbook: RwSignal::default(),
            edited_name: RwSignal::new(None),
            name_input: NodeRef::new(),
        }
    }

    pub(crate) fn edited_name(self) -> Option<String> {
        self.edited_name.get()
    }

    pub(crate) fn is_editing(self, name: &str) -> bool {
        self.edited_name.try_get_untracked().flatten().as_deref() == Some(name)
    }

    pub(crate) fn edit(self, declaration: &Declaration) {
        let (identity, pointer) = match declaration.identity.clone() {
            IdentityDecoder::Json(pointer) => (IdentityDecoder::Json(String::new()), pointer),
            other => (other, String::new()),
        };

        self.name.set(declaration.name.clone());
        self.path.set(declaration.path.clone());
        self.kind.set(declaration.kind);
        self.actions_off.set(!declaration.actions);

        for (field, text) in [
            (self.members, &declaration.members),
            (self.readers, &declaration.readers),
            (self.claims, &declaration.claims),
            (self.note, &declaration.note),
            (self.runbook, &declaration.runbook),
        ] {
            field.set(text.clone().unwrap_or_default());
        }

        let capacity = declaration.capacity.map(|capacity| capacity.to_string());
        self.capacity.set(capacity.unwrap_or_default());
        self.identity.set(identity);
        self.pointer.set(pointer);
        self.persistent.set(declaration.persistent);
        self.unique.set(declaration.unique_names);
        self.edited_name.set(Some(declaration.name.clone()));
        set_focus(self.name_input.get_untracked());
    }

    pub(crate) fn prefill(self, route: &Route) {
        for (key, field) in [
            ("name", self.name),
            ("path", self.path),
            ("members", self.members),
        ] {
            if let Some(value) = route.get(key) {
                field.set(value.to_owned());
            }
        }

        if route.get("persistent").is_some() {
            self.persistent.set(true);
        }

        let kind = text::DECLARED_KINDS
            .iter()
            .find(|(_, name, _)| route.get("kind") == Some(*name));
        if let Some((kind, ..)) = kind {
            self.kind.set(*kind);
        }
    }

    pub(crate) fn clear(self) {
        for field in [
            self.name,
            self.path,
            self.members,
            self.readers,
            self.capacity,
            self.claims,
            self.pointer,
            self.note,
            self.runbook,
        ] {
            field.set(String::new());
        }

        self.kind.set(None);
        self.actions_off.set(false);
        self.identity.set(IdentityDecoder::Utf8);
        self.persistent.set(false);
        self.unique.set(false);
        self.edited_name.set(None);
    }

    /// `None` while a required field is empty. Reactive.
    fn declaration(self) -> Option<Declaration> {
        let kind = self.kind.get();
        let typed = |field: RwSignal<String>| {
            Some(field.get().trim().to_owned()).filter(|text| !text.is_empty())
        };

        let declaration = Declaration {
            name: typed(self.name)?,
            path: typed(self.path)?,
            kind,
            members: typed(self.members),
            readers: match kind {
                Some(DeclaredKind::ReadWrite) => typed(self.readers),
                _ => None,
            },
            persistent: self.persistent.get() && !is_queue(kind),
            // The server reports invalid numbers.
            capacity: match kind {
                Some(DeclaredKind::Semaphore) => {
                    typed(self.capacity).map(|digits| digits.parse().unwrap_or(0))
                }
                _ => None,
            },
            claims: typed(self.claims).filter(|_| kind.is_none() || is_queue(kind)),
            identity: match self.identity.get() {
                IdentityDecoder::Json(_) => {
                    IdentityDecoder::Json(self.pointer.get().trim().to_owned())
                }
                other => other,
            },
            unique_names: self.unique.get(),
            actions: !self.actions_off.get(),
            note: typed(self.note),
            runbook: typed(self.runbook),
        };

        let has_effect = kind.is_some()
            || declaration.claims.is_some()
            || !declaration.actions
            || declaration.team_note().is_some();
        has_effect.then_some(declaration)
    }
}

fn is_queue(kind: Option<DeclaredKind>) -> bool {
    matches!(
        kind,
        Some(DeclaredKind::Queue | DeclaredKind::PriorityQueue)
    )
}

/// `recipes` is loaded again after a recipe was saved.
pub(crate) fn recipe_form(form: RecipeForm, recipes: Fetch<RecipesBody>) -> impl IntoView {
    let router = expect_context::<Router>();
    let declaration = memo(move |_| form.declaration());
    let is_complete = memo(move |_| declaration.with(Option::is_some));

    // Members need a kind.
    Effect::new(move || {
        if !form.members.read().is_empty() && form.kind.get_untracked().is_none() {
            form.kind.set(Some(DeclaredKind::Mutex));
        }
    });

    let trial = use_fetch(
        move || Some((router.cluster(), declaration.get()?)),
        |(cluster, declaration)| async move {
            sleep(TYPING_DELAY).await;
            api::try_recipe(&cluster, &declaration).await
        },
    );

    let result = move || match is_complete.get() {
        true => trial_result(trial),
        false => view! { <p class="quiet">{text::TRIAL_HINT}</p> }.into_any(),
    };

    view! {
        <div class="trial">
            {form_fields(form)}
            <div class="trial-answer" aria-live="polite" data-testid="trial">
                {dynamic(result)}
            </div>
            {save_button(form, declaration, trial, recipes)}
        </div>
    }
}

#[derive(Clone, Copy)]
struct TextInput {
    label: &'static str,
    hint: &'static str,
    help: Option<&'static str>,
    testid: &'static str,
}

const NAME: TextInput = TextInput {
    label: "Name",
    hint: "billing-locks",
    help: None,
    testid: "recipe-name",
};
const DIRECTORIES: TextInput = TextInput {
    label: "Directories",
    hint: "/app/locks/*",
    help: Some(text::DIRECTORIES_HELP),
    testid: "recipe-path",
};
const MEMBERS: TextInput = TextInput {
    label: "Member names",
    hint: "lock-(?<sequence>\\d{10})",
    help: None,
    testid: "recipe-members",
};
const READERS: TextInput = TextInput {
    label: "Reader names",
    hint: "read-.*",
    help: Some("Regular expression for members that request a read lock."),
    testid: "recipe-readers",
};
const CAPACITY: TextInput = TextInput {
    label: "Maximum number of holders",
    hint: "3",
    help: None,
    testid: "recipe-capacity",
};
const CLAIMS: TextInput = TextInput {
    label: "Directory of claims",
    hint: "{parent}/locks/{name}",
    help: Some("Where the consumers of a queue claim its items, such as Curator's lock path."),
    testid: "recipe-claims",
};
const POINTER: TextInput = TextInput {
    label: "JSON pointer",
    hint: "/owner/host",
    help: None,
    testid: "recipe-pointer",
};
const NOTE: TextInput = TextInput {
    label: "Note",
    hint: "Ask the billing team first.",
    help: Some(text::NOTE_HELP),
    testid: "recipe-note",
};
const RUNBOOK: TextInput = TextInput {
    label: "Runbook",
    hint: "https://wiki.example.com/billing",
    help: None,
    testid: "recipe-runbook",
};

/// `help` takes the place of the input's own, because it may depend on other fields.
fn text_field(
    input: &TextInput,
    field: RwSignal<String>,
    help: Option<Signal<&'static str>>,
    element: NodeRef<leptos::html::Input>,
) -> impl IntoView + use<> {
    let TextInput {
        label,
        hint,
        testid,
        ..
    } = *input;

    view! {
        <label class="form-field">
            <span>{label}</span>
            <input
                node_ref=element
                class="mono"
                type="text"
                placeholder=hint
                autocomplete="off"
                autocapitalize="off"
                spellcheck="false"
                data-testid=testid
                bind:value=field
            />
            {help.map(|help| view! { <span class="help">{help}</span> })}
        </label>
    }
}

fn form_fields(form: RecipeForm) -> impl IntoView {
    let input = |input: TextInput, field: RwSignal<String>| {
        text_field(&input, field, input.help.map(Signal::from), NodeRef::new())
    };

    let kind = memo(move |_| form.kind.get());
    let kind_field = move || match kind.get() {
        Some(DeclaredKind::ReadWrite) => input(READERS, form.readers).into_any(),
        Some(DeclaredKind::Semaphore) => input(CAPACITY, form.capacity).into_any(),
        None | Some(DeclaredKind::Queue | DeclaredKind::PriorityQueue) => {
            input(CLAIMS, form.claims).into_any()
        }
        _ => ().into_any(),
    };

    let is_lock = memo(move |_| !is_queue(kind.get()));
    let members_help = Signal::derive(move || match kind.get() {
        Some(DeclaredKind::PriorityQueue) => text::MEMBERS_PRIORITY_HELP,
        _ => text::MEMBERS_HELP,
    });

    let identity = move || {
        select_field(
            "Client name comes from",
            &text::IDENTITIES,
            form.identity,
            "recipe-identity",
        )
    };

    let pointer = move || {
        let is_json = matches!(*form.identity.read(), IdentityDecoder::Json(_));
        is_json.then(|| input(POINTER, form.pointer))
    };

    view! {
        <form class="trial-form" on:submit=|event| event.prevent_default()>
            {text_field(&NAME, form.name, None, form.name_input)}
            {select_field("Type", &text::DECLARED_KINDS, form.kind, "recipe-kind")}
            <PathField
                label=DIRECTORIES.label
                testid=DIRECTORIES.testid
                value=form.path
                hint=DIRECTORIES.hint
                help=DIRECTORIES.help
                class="form-field"
            />
            {text_field(&MEMBERS, form.members, Some(members_help), NodeRef::new())}
            {dynamic(kind_field)}
            {dynamic(move || is_lock.get().then(identity))}
            {dynamic(pointer)}
            {dynamic(move || is_lock.get().then(|| checkbox("Members are persistent znodes", None, form.persistent)))}
            {checkbox("Names are never reused", Some(text::UNIQUE_HELP), form.unique)}
            {checkbox("Disable actions", Some(text::ACTIONS_OFF_HELP), form.actions_off)}
            {input(NOTE, form.note)}
            {input(RUNBOOK, form.runbook)}
        </form>
    }
}

pub(crate) fn checkbox(
    label: &'static str,
    help: Option<&'static str>,
    field: RwSignal<bool>,
) -> impl IntoView {
    view! {
        <label class="form-tick">
            <input type="checkbox" bind:checked=field/>
            <span>{label} {help.map(|help| view! { <span class="help">{help}</span> })}</span>
        </label>
    }
}

/// Each option has its value, its name in the configuration, and a label.
pub(crate) fn select_field<T: Clone + PartialEq + Send + Sync + 'static>(
    label: &'static str,
    options: &'static [(T, &'static str, &'static str)],
    field: RwSignal<T>,
    testid: &'static str,
) -> impl IntoView {
    let select = move |event: web_sys::Event| {
        let chosen = event_target_value(&event);
        if let Some((value, ..)) = options.iter().find(|(_, name, _)| *name == chosen) {
            field.set(value.clone());
        }
    };

    let option = |(value, name, label): &'static (T, &'static str, &'static str)| {
        view! { <option value=*name prop:selected=move || *field.read() == *value>{*label}</option> }
    };

    view! {
        <label class="form-field">
            <span>{label}</span>
            <select data-testid=testid on:change=select>{options.iter().map(option).collect_view()}</select>
        </label>
    }
}

fn trial_result(trial: Fetch<RecipeTrial>) -> AnyView {
    trial.with(|load| match load {
        // The previous result stays visible, greyed out.
        Load::Pending => match trial.last_value(recognised_paths) {
            Some(previous) => view! { <div class="old">{previous}</div> }.into_any(),
            None => view! { <p class="quiet">"Searching…"</p> }.into_any(),
        },
        Load::Failed(error) => view! {
            <p class="finding warn" role="alert" data-testid="trial-refused">
                {level_mark(Level::Warn)} <span class="grow">{prose(&error.message())}</span>
            </p>
        }
        .into_any(),
        Load::Ready(trial) => recognised_paths(trial).into_any(),
    })
}

fn recognised_paths(trial: &RecipeTrial) -> impl IntoView + use<> {
    let label = text::paths_match(trial.paths, trial.recognised);
    let rows: Vec<_> = trial.matches.iter().map(match_row).collect();
    let shown = rows.len();
    let rest = (trial.paths as usize).saturating_sub(shown);
    let toml = trial.toml.clone();

    view! {
        <p class="trial-count" data-testid="trial-count">{label}</p>
        {(trial.protected > 0).then(|| view! {
            <p class="finding warn" data-testid="trial-protected">
                {level_mark(Level::Warn)} <span class="grow">{text::protected_matches(trial.protected)}</span>
            </p>
        })}
        {(shown > 0).then(|| view! { <ul class="lines matches">{rows}</ul> })}
        {(shown > 0 && rest > 0).then(|| footnote(text::more(rest)))}
        <div class="toml-head">
            <span class="soft">"Configuration for zooscope.toml"</span>
            <CopyButton value=toml.clone() what="configuration"/>
        </div>
        <pre class="data" tabindex="0" aria-label="Configuration for zooscope.toml" data-testid="trial-toml">
            {toml}
        </pre>
    }
}

fn match_row(matched: &TrialMatch) -> impl IntoView + use<> {
    let router = expect_context::<Router>();
    let target = matched.path.to_string();
    let holders: Vec<String> = matched.holders.iter().map(member_name).collect();

    let holders = if holders.is_empty() {
        UNKNOWN.to_owned()
    } else {
        holders.join(", ")
    };

    let current_recipe = matched
        .today
        .as_ref()
        .map_or_else(|| "not detected".to_owned(), recipe_summary);

    view! {
        <li class="match">
            <a class="link mono" href=router.live_href(Page::Tree(Some(target)))>{path_text(matched.path.as_str())}</a>
            <p class="dots soft">
                <span>{text::trial_members(matched.members, matched.others)}</span>
                <span><span class="quiet">"Holder "</span> {holders}</span>
                <span class="num">{text::clients_wait(matched.waiting)}</span>
                <span><span class="quiet">"Currently "</span> {current_recipe}</span>
            </p>
            {matched.protection.as_ref().map(ToString::to_string).map(protection_note)}
        </li>
    }
}

/// Says so if another recipe has the name in the form. Reactive.
fn name_conflict(form: RecipeForm, recipes: &RecipesBody) -> Option<String> {
    let name = form.name.get().trim().to_owned();
    let is_own_name = form.edited_name().is_some_and(|edited| edited == name);
    let is_taken = recipes.declared.iter().any(|other| other.name == name);

    (is_taken && !is_own_name).then(|| text::name_taken(&name, recipes.kept.contains(&name)))
}

fn save_button(
    form: RecipeForm,
    declaration: Memo<Option<Declaration>>,
    trial: Fetch<RecipeTrial>,
    recipes: Fetch<RecipesBody>,
) -> impl IntoView {
    let cluster = expect_context::<ClusterState>();
    let toasts = expect_context::<Toasts>();
    let is_saving = RwSignal::new(false);

    let trial_problem = move || {
        trial.with(|load| match load {
            Load::Pending if declaration.with(Option::is_none) => Some("Complete the form first."),
            Load::Pending => Some("Searching…"),
            Load::Failed(_) => Some("Correct the recipe first."),
            Load::Ready(_) => None,
        })
    };

    let disabled_reason = memo(move |_| {
        cluster
            .action_disabled_reason("/", Permission::DeclareRecipe)
            .or_else(|| recipes.value(|recipes| name_conflict(form, recipes))?)
            .or_else(|| trial_problem().map(str::to_owned))
    });

    let press = move |_| {
        let Some(declaration) = declaration.get_untracked() else {
            return;
        };

        let replaced_name = form.edited_name.get_untracked();

        toasts.run_exclusive(is_saving, async move {
            api::save_recipe(&declaration, replaced_name.as_deref()).await?;

            let name = &declaration.name;
            toasts.show_success(match replaced_name {
                Some(_) => format!("Changed declared.{name}. The tree is being scanned again."),
                None => format!("Saved declared.{name}. The tree is being scanned again."),
            });

            form.clear();
            recipes.refetch();
            Ok(())
        });
    };

    let main = view! {
        <button
            type="button"
            class="button solid"
            data-testid="recipe-keep"
            prop:disabled=move || disabled_reason.get().is_some() || is_saving.get()
            aria-description=move || disabled_reason.get()
            on:click=press
        >
            {dynamic(move || match form.edited_name() {
                _ if is_saving.get() => "Saving…",
                Some(_) => "Save changes",
                None => "Save recipe",
            })}
        </button>
    };

    let cancel = move || {
        form.edited_name()
            .map(|_| cancel_button(move || form.clear()))
    };
    form_footer(
        dynamic(move || disabled_reason.get()),
        dynamic(cancel),
        main,
    )
}
