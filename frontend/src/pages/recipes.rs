//! Known and declared recipes, and a form to declare more.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::recipe::{BuiltInRecipe, RecipeKind};
use zooscope_protocol::request::RecipesRequest;
use zooscope_protocol::{Declaration, Permission};

use crate::api::ApiError;
use crate::components::{dynamic, footnote, level_mark, prose, skeleton};
use crate::format::Level;
use crate::memo::memo;
use crate::pages::recipe_form::{RecipeForm, recipe_form};
use crate::router::Router;
use crate::state::{ClusterState, Fetch, Load, ToastAction, Toasts, use_fetch};
use crate::{api, text};

#[component]
pub(crate) fn Recipes() -> impl IntoView {
    let recipes = use_fetch(|| Some(()), |()| api::read_console(&RecipesRequest {}));

    let form = RecipeForm::new();
    if let Some(route) = expect_context::<Router>().route_untracked() {
        form.prefill(&route);
    }

    let built_in = move || {
        recipes.with(|load| match load {
            Load::Pending => skeleton(10),
            Load::Failed(error) => load_error(error, recipes),
            Load::Ready(body) => recipe_catalogue(&body.known).into_any(),
        })
    };

    let declared = move || {
        recipes.with(|load| match load {
            Load::Pending => skeleton(2),
            Load::Failed(error) => load_error(error, recipes),
            Load::Ready(body) => declaration_list(body, form, recipes),
        })
    };

    let title = move || {
        form.edited_name().map_or_else(
            || "Declare a recipe".to_owned(),
            |name| format!("Edit declared.{name}"),
        )
    };

    view! {
        <section class="page scrolls" aria-label="Recipes" data-testid="recipes-page">
            <header class="page-head"><h1 class="page-title">"Recipes"</h1></header>
            <div class="body panels">
                <section class="section first">
                    <header class="section-head"><h2>"Declared recipes"</h2></header>
                    {dynamic(declared)}
                </section>
                <section class="section">
                    <header class="section-head"><h2>{dynamic(title)}</h2></header>
                    <p class="soft footnote">{text::DECLARE_BODY}</p>
                    {recipe_form(form, recipes)}
                </section>
                <details class="section folded" data-testid="supported-recipes">
                    <summary class="section-head"><h2>"Supported recipes"</h2></summary>
                    {dynamic(built_in)}
                </details>
            </div>
        </section>
    }
}

fn load_error(error: &ApiError, recipes: Fetch<RecipesBody>) -> AnyView {
    view! {
        <div class="finding warn" role="alert">
            {level_mark(Level::Warn)}
            <span class="grow">"Could not load the recipes. " {prose(&error.message())} " "
                <button type="button" class="link" on:click=move |_| recipes.refetch()>"Try again"</button>
            </span>
        </div>
    }
    .into_any()
}

fn declaration_list(body: &RecipesBody, form: RecipeForm, recipes: Fetch<RecipesBody>) -> AnyView {
    if body.declared.is_empty() {
        return footnote("None yet. Declare one below, or add it to the configuration file.");
    }

    let row = |declaration: &Declaration| {
        let is_saved = body.kept.contains(&declaration.name);
        declaration_row(declaration, is_saved, form, recipes)
    };

    view! { <ul class="lines">{body.declared.iter().map(row).collect_view()}</ul> }.into_any()
}

fn declaration_row(
    declaration: &Declaration,
    is_saved: bool,
    form: RecipeForm,
    recipes: Fetch<RecipesBody>,
) -> AnyView {
    let kind = text::DECLARED_KINDS
        .iter()
        .find(|(kind, ..)| *kind == declaration.kind);
    let members = declaration.members.clone().unwrap_or_default();
    let kind = kind.map_or("", |(_, _, label)| *label);

    let origin = if is_saved {
        row_buttons(declaration, form, recipes)
    } else {
        view! { <span class="quiet" title=text::CONFIGURED_HINT>"from the configuration"</span> }
            .into_any()
    };

    view! {
        <li
            class="line declared"
            data-testid="declared-row"
            data-name=declaration.name.clone()
            data-kept=is_saved.to_string()
        >
            <span class="strong">{declaration.name.clone()}</span>
            <span class="soft">{kind}</span>
            <span class="mono grow">
                <span class="cut" title=declaration.path.clone()>{declaration.path.clone()}</span>
            </span>
            <span class="mono soft cut members" title=members.clone()>{members.clone()}</span>
            {origin}
        </li>
    }
    .into_any()
}

fn row_buttons(
    declaration: &Declaration,
    form: RecipeForm,
    recipes: Fetch<RecipesBody>,
) -> AnyView {
    let cluster = expect_context::<ClusterState>();
    let toasts = expect_context::<Toasts>();
    let disabled_reason =
        memo(move |_| cluster.action_disabled_reason("/", Permission::DeclareRecipe));
    let declaration = StoredValue::new(declaration.clone());
    let edit = move |()| form.edit(&declaration.get_value());
    let remove = move |()| remove_recipe(declaration.get_value(), form, toasts, recipes);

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
    recipes: Fetch<RecipesBody>,
) {
    toasts.run(async move {
        let name = declaration.name.clone();
        api::remove_recipe(&name).await?;

        let undo = Arc::new(move || undo_remove(declaration.clone(), toasts, recipes));
        let message = format!("Removed declared.{name}.");
        let action = ToastAction {
            label: "Undo",
            run: undo,
        };
        toasts.show(Level::Ok, message, Some(action));

        if form.is_editing(&name) {
            form.clear();
        }
        recipes.refetch();
        Ok(())
    });
}

fn undo_remove(declaration: Declaration, toasts: Toasts, recipes: Fetch<RecipesBody>) {
    toasts.run(async move {
        api::save_recipe(&declaration, None).await?;
        recipes.refetch();
        Ok(())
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

    let (queues, locks) = recipes
        .iter()
        .partition::<Vec<_>, _>(|recipe| matches!(recipe.kind, RecipeKind::Queue(_)));

    let group = |title: &'static str, recipes: Vec<&BuiltInRecipe>| {
        let rows: Vec<_> = recipes.into_iter().map(row).collect();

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
                    <th scope="col">"Znodes"</th>
                </tr>
            </thead>
            {group("Locks", locks)} {group("Queues", queues)}
        </table>
    }
}
