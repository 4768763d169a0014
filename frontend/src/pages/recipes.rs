//! Known and declared recipes, and a form to declare more.

use leptos::prelude::*;
use wasm_bindgen_futures::spawn_local;
use zooscope_protocol::Declaration;
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::recipe::{BuiltInRecipe, RecipeKind};

use crate::components::{dynamic, footnote, level_mark, prose, section, skeleton};
use crate::format::Level;
use crate::pages::recipe_form::{RecipeForm, recipe_form};
use crate::router::Router;
use crate::state::{ClusterState, Toasts};
use crate::{api, text};

#[component]
pub(crate) fn Recipes() -> impl IntoView {
    let recipes_result = RwSignal::new(None::<Result<RecipesBody, String>>);
    let load = move || {
        spawn_local(async move {
            let response = api::recipes().await.map_err(|error| error.message());
            let _ = recipes_result.try_set(Some(response));
        });
    };

    load();
    let form = RecipeForm::new();
    if let Some(route) = expect_context::<Router>().route_untracked() {
        form.prefill(&route);
    }

    let built_in = move || match &*recipes_result.read() {
        None => skeleton(10),
        Some(Err(error)) => load_error(error.clone(), load).into_any(),
        Some(Ok(recipes)) => recipe_catalogue(&recipes.known).into_any(),
    };

    let declared = move || match &*recipes_result.read() {
        None => skeleton(2),
        Some(Err(error)) => load_error(error.clone(), load).into_any(),
        Some(Ok(recipes)) if recipes.declared.is_empty() => {
            footnote("None yet. Declare one below, or add it to zooscope.toml.")
        }
        Some(Ok(recipes)) => {
            let row = |declaration: &Declaration| {
                declaration_row(
                    declaration,
                    recipes.kept.contains(&declaration.name),
                    form,
                    load,
                )
            };
            view! { <ul class="lines">{recipes.declared.iter().map(row).collect_view()}</ul> }
                .into_any()
        }
    };

    let existing_names = Memo::new(move |_| match &*recipes_result.read() {
        Some(Ok(recipes)) => {
            let names = recipes
                .declared
                .iter()
                .map(|declaration| declaration.name.clone());
            names
                .map(|name| (name.clone(), recipes.kept.contains(&name)))
                .collect()
        }
        _ => Vec::new(),
    });

    let title = move || {
        form.edited_name().map_or_else(
            || "Declare a layout".to_owned(),
            |name| format!("Edit declared.{name}"),
        )
    };

    view! {
        <section class="page scrolls" aria-label="Recipes" data-testid="recipes-page">
            <header class="page-head"><h1>"Recipes"</h1></header>
            <div class="body">
                <section class="section first">
                    <header class="section-head"><h2>"Declared layouts"</h2></header>
                    {dynamic(declared)}
                </section>
                <section class="section">
                    <header class="section-head"><h2>{dynamic(title)}</h2></header>
                    <p class="soft footnote">{text::DECLARE_BODY}</p>
                    {recipe_form(form, existing_names, load)}
                </section>
                {section("Supported layouts", (), dynamic(built_in))}
            </div>
        </section>
    }
}

fn load_error(error: String, load: impl Fn() + 'static) -> impl IntoView {
    view! {
        <div class="finding warn" role="alert">
            {level_mark(Level::Warn)}
            <span class="grow">"Could not load the recipes. " {error} " "
                <button type="button" class="link" on:click=move |_| load()>"Try again"</button>
            </span>
        </div>
    }
}

fn declaration_row(
    declaration: &Declaration,
    is_saved: bool,
    form: RecipeForm,
    load: impl Fn() + Copy + Send + Sync + 'static,
) -> AnyView {
    let kind = text::DECLARED_KINDS
        .iter()
        .find(|(kind, ..)| *kind == declaration.kind);
    let kind = kind.map_or("", |(_, _, label)| *label);
    let origin = if is_saved {
        row_buttons(declaration, form, load)
    } else {
        view! { <span class="quiet" title=text::CONFIGURED_HINT>"from the configuration"</span> }
            .into_any()
    };

    view! {
        <li class="line declared" data-testid="declared-row" data-name=declaration.name.clone() data-kept=is_saved.to_string()>
            <span class="strong">{declaration.name.clone()}</span>
            <span class="soft">{kind}</span>
            <span class="mono grow"><span class="cut" title=declaration.path.clone()>{declaration.path.clone()}</span></span>
            <span class="mono soft cut members" title=declaration.members.clone()>{declaration.members.clone()}</span>
            {origin}
        </li>
    }
    .into_any()
}

fn row_buttons(
    declaration: &Declaration,
    form: RecipeForm,
    load: impl Fn() + Copy + Send + Sync + 'static,
) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let toasts = expect_context::<Toasts>();
    let disabled_reason = Memo::new(move |_| cluster.action_disabled_reason("/", "declare_recipe"));
    let declaration = StoredValue::new(declaration.clone());
    let edit = move |()| form.edit(&declaration.get_value());
    let remove = move |()| remove_recipe(declaration.get_value(), form, toasts, load);

    let button = |testid: &'static str, verb: &'static str, press: Callback<()>| {
        view! {
            <button
                type="button"
                class="button small"
                data-testid=testid
                aria-label=format!("{verb} declared.{}", declaration.read_value().name)
                prop:disabled=move || disabled_reason.with(Option::is_some)
                aria-description=disabled_reason
                on:click=move |_| press.run(())
            >
                {verb}
            </button>
        }
    };

    view! {
        <span class="row-buttons" title=disabled_reason>
            {button("recipe-change", "Edit", Callback::new(edit))}
            {button("recipe-remove", "Remove", Callback::new(remove))}
        </span>
    }
    .into_any()
}

fn remove_recipe(
    declaration: Declaration,
    form: RecipeForm,
    toasts: Toasts,
    load: impl Fn() + Copy + Send + Sync + 'static,
) {
    let name = declaration.name.clone();
    spawn_local(async move {
        if let Err(error) = api::remove_recipe(&name).await {
            return toasts.show_error(&error);
        }

        let undo = Callback::new(move |()| undo_remove(declaration.clone(), toasts, load));
        toasts.show(
            Level::Ok,
            format!("Removed declared.{name}."),
            Some(("Undo", undo)),
        );
        if form.is_editing(&name) {
            form.clear();
        }
        load();
    });
}

fn undo_remove(declaration: Declaration, toasts: Toasts, load: impl Fn() + 'static) {
    spawn_local(async move {
        match api::save_recipe(&declaration, None).await {
            Ok(()) => load(),
            Err(error) => toasts.show_error(&error),
        }
    });
}

fn recipe_catalogue(recipes: &[BuiltInRecipe]) -> impl IntoView + use<> {
    let row = |recipe: &BuiltInRecipe| {
        let (confidence, hint) = text::confidence(recipe.confidence);
        view! {
            <tr>
                <th scope="row">{recipe.recipe.to_string()}</th>
                <td>{text::recipe_kind(recipe.kind)}</td>
                <td title=hint>{confidence}</td>
                <td class="soft">{prose(&recipe.layout)}</td>
            </tr>
        }
    };

    let group = |queues: bool| {
        let is_in_group =
            |recipe: &&BuiltInRecipe| matches!(recipe.kind, RecipeKind::Queue(_)) == queues;
        let rows: Vec<_> = recipes.iter().filter(is_in_group).map(row).collect();
        let title = if queues { "Queues" } else { "Locks" };

        (!rows.is_empty()).then(|| {
            view! {
                <tbody>
                    <tr class="group"><th colspan="4" scope="rowgroup">{title}</th></tr>
                    {rows}
                </tbody>
            }
        })
    };

    view! {
        <table class="catalogue" data-testid="catalogue">
            <thead>
                <tr>
                    <th scope="col">"Recipe"</th>
                    <th scope="col">"Kind"</th>
                    <th scope="col">"Confidence"</th>
                    <th scope="col">"Layout"</th>
                </tr>
            </thead>
            {group(false)} {group(true)}
        </table>
    }
}
