//! The recipes that the console recognises by itself.

use leptos::prelude::*;
use zooscope_protocol::tree::recipe::{BuiltInRecipe, RecipeKind};

use crate::components::prose;
use crate::text;

pub(super) fn recipe_catalogue(recipes: &[BuiltInRecipe]) -> impl IntoView + use<> {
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
