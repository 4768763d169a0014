//! Reads `[[recipe]]`.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use zooscope_model::{DeclarationError, Declarations, DeclaredRecipe};
use zooscope_protocol::{Declaration, without_trailing_slash};

use super::Error;

#[derive(Debug, Serialize, Deserialize)]
struct RecipeFile {
    recipe: Vec<Declaration>,
}

pub(super) fn parse_recipes(tables: Vec<Declaration>) -> Result<Arc<Declarations>, Error> {
    let all = tables
        .into_iter()
        .try_fold(Declarations::default(), |declarations, mut table| {
            table.path = without_trailing_slash(&table.path).to_owned();
            table.claims = table
                .claims
                .map(|it| without_trailing_slash(&it).to_owned());
            let name = if table.name.is_empty() {
                table.path.clone()
            } else {
                table.name.clone()
            };
            let invalid = |error: DeclarationError| match error.key() {
                "name" => Error::value("recipe.name", format!("`{name}`: {error}")),
                key => Error::value(format!("recipe.{name}.{key}"), error.to_string()),
            };
            DeclaredRecipe::new(table)
                .and_then(|declared| declarations.with(declared))
                .map_err(invalid)
        })?;
    Ok(Arc::new(all))
}

pub(crate) fn to_toml(recipes: Vec<Declaration>) -> Result<String, toml::ser::Error> {
    toml::to_string(&RecipeFile { recipe: recipes })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn from_toml(text: &str) -> Result<Vec<Declaration>, toml::de::Error> {
        toml::from_str::<RecipeFile>(text).map(|file| file.recipe)
    }

    fn parse(toml: &str) -> Result<Arc<Declarations>, String> {
        parse_recipes(from_toml(toml).map_err(|error| error.to_string())?)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn errors_name_the_recipe_and_key() {
        let valid = "[[recipe]]\nname = 'orders'\npath = '/app/*'\nkind = 'mutex'\nmembers = 'n-(?<sequence>\\d+)'\n";
        assert_eq!(parse(valid).unwrap().iter().count(), 1);
        for (change, expected) in [
            ("readers = 'r'", "recipe.orders.readers"),
            ("capacity = 2", "recipe.orders.capacity"),
            ("identity = { json = 'owner' }", "recipe.orders.identity"),
            ("fields = ['type']", "recipe.orders.fields"),
            ("capasity = 2", "capasity"),
            ("identity = 'base64'", "base64"),
            (
                "[[recipe]]\nname = 'orders'\npath = '/b'\nkind = 'mutex'\nmembers = 'n'",
                "recipe.name: `orders`",
            ),
            (
                "[[recipe]]\nname = 'a b'\npath = '/b'\nkind = 'mutex'\nmembers = 'n'",
                "recipe.name: `a b`",
            ),
            (
                "[[recipe]]\nname = 'b'\npath = 'b'\nkind = 'mutex'\nmembers = 'n'",
                "recipe.b.path",
            ),
            (
                "[[recipe]]\nname = 'b'\npath = '/b'\nkind = 'mutex'\nmembers = '('",
                "recipe.b.members",
            ),
            (
                "[[recipe]]\nname = 'b'\npath = '/b'\nkind = 'semaphore'\nmembers = 'n'",
                "recipe.b.capacity",
            ),
            (
                "[[recipe]]\nname = 'b'\npath = '/b'\nkind = 'read_write'\nmembers = 'n'",
                "recipe.b.readers",
            ),
            (
                "[[recipe]]\nname = 'b'\npath = '/b'\nkind = 'priority_queue'\nmembers = 'n'",
                "recipe.b.members",
            ),
        ] {
            let error = parse(&format!("{valid}{change}")).expect_err(change);
            assert!(error.contains(expected), "{change}: {error}");
        }
    }

    #[test]
    fn recipes_survive_a_toml_round_trip() {
        let text = "[[recipe]]\nname = 'orders'\npath = '/app/*'\nkind = 'semaphore'\nmembers = 'n-(?<sequence>\\d+)'\ncapacity = 3\n\
                    identity = { json = '/owner' }\n\n[[recipe]]\nname = 'b'\npath = '/b'\nkind = 'mutex'\nmembers = \"it's \\\"so\\\"\"\n";
        let read = from_toml(text).unwrap();
        let written = to_toml(read.clone()).unwrap();
        assert_eq!(from_toml(&written).unwrap(), read, "{written}");

        assert!(
            written.contains(r"members = 'n-(?<sequence>\d+)'"),
            "{written}"
        );
    }
}
