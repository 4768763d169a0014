//! The declared recipes: first those of the configuration, then those that were saved in the console, in `recipes.toml` in the data
//! folder.

use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use zooscope_cluster::Mirror;
use zooscope_host::schema::{DocumentSchema, VersionError};
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_model::{DeclarationError, Declarations, DeclaredRecipe};
use zooscope_protocol::Declaration;

use crate::config::recipe::{RecipeFile, to_toml};

/// The version is the key `version` of the file.
const SCHEMA: DocumentSchema = DocumentSchema { steps: &[] };

#[derive(Debug)]
pub struct Recipes {
    configured: Arc<Declarations>,
    path: PathBuf,
    /// The mirrors that recognise the recipes, by cluster.
    mirrors: Mutex<HashMap<String, Mirror>>,
    /// The configured recipes, followed by the saved ones.
    active: Mutex<Arc<Declarations>>,
}

/// Why `recipes.toml` cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error(transparent)]
    File(#[from] FileError),
    #[error(transparent)]
    Version(#[from] VersionError),
    #[error(
        "`{path}` is not a valid list of recipes; correct it, or move it away to start with an empty one"
    )]
    Toml {
        path: PathBuf,
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    #[error("`{path}`: the recipe `{name}` is invalid; correct or delete it")]
    Recipe {
        path: PathBuf,
        name: String,
        source: DeclarationError,
    },
}

/// Why a recipe cannot be saved, changed or deleted.
#[derive(Debug, thiserror::Error)]
pub enum ChangeError {
    #[error("`{key}`: {0}", key = .0.key())]
    Invalid(#[from] DeclarationError),
    #[error("there is no recipe with this name")]
    Unknown,
    #[error("this recipe is in the configuration file; change it there, and restart the console")]
    Configured,
    #[error(transparent)]
    File(#[from] FileError),
}

impl Recipes {
    const FILE: &'static str = "recipes.toml";
    const HEADER: &'static str = "# Recipes that were saved in the console, which overwrites this file with each change.\n\
                                  # Add recipes by hand to the configuration file instead.\n\n";

    /// Reads the saved recipes. A configured recipe replaces a saved one with the same name.
    pub fn open(data_dir: &Path, configured: Arc<Declarations>) -> Result<Self, Error> {
        let path = data_dir.join(Self::FILE);
        let mut saved = read_file(&path)?;
        saved.retain(|recipe| {
            let is_configured = configured.iter().any(|known| known.name == recipe.name);
            if is_configured {
                tracing::warn!(
                    recipe = recipe.name,
                    "the configured recipe replaces the saved one"
                );
            }
            !is_configured
        });

        let active = saved
            .iter()
            .try_fold(Declarations::clone(&configured), |all, recipe| {
                let invalid = |source| Error::Recipe {
                    path: path.clone(),
                    name: recipe.name.clone(),
                    source,
                };
                DeclaredRecipe::new(recipe.clone())
                    .and_then(|declared| all.with(declared))
                    .map_err(invalid)
            })?;

        Ok(Self {
            configured,
            path,
            mirrors: Mutex::default(),
            active: Mutex::new(Arc::new(active)),
        })
    }

    /// Fails if the saved recipes have an unknown version.
    pub(crate) fn check_version(data_dir: &Path) -> Result<(), VersionError> {
        match read_file(&data_dir.join(Self::FILE)) {
            Err(Error::Version(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Copies the saved recipes to another data folder. A failure is only logged, because the configured recipes still apply.
    pub fn copy_saved(from: &Path, to: &Path) {
        if let Err(error) = std::fs::copy(from.join(Self::FILE), to.join(Self::FILE))
            && error.kind() != std::io::ErrorKind::NotFound
        {
            tracing::warn!(%error, "cannot read the saved recipes, so they do not apply");
        }
    }

    pub fn declarations(&self) -> Arc<Declarations> {
        self.active.lock().clone()
    }

    /// Publishes changes to a mirror that was created with the declarations `known`.
    pub fn add_mirror(&self, cluster: &str, mirror: Mirror, known: &Arc<Declarations>) {
        let active = self.active.lock();
        if !Arc::ptr_eq(&active, known) {
            mirror.declare(&active);
        }
        self.mirrors.lock().insert(cluster.to_owned(), mirror);
    }

    pub fn remove_mirror(&self, cluster: &str) {
        self.mirrors.lock().remove(cluster);
    }

    /// All recipes, in the order in which they are tried.
    pub fn active(&self) -> Vec<Declaration> {
        self.active.lock().iter().cloned().collect()
    }

    pub fn saved_names(&self) -> Vec<String> {
        self.saved(&self.active.lock())
            .into_iter()
            .map(|recipe| recipe.name)
            .collect()
    }

    /// Saves a recipe and publishes it to the mirrors. Blocks.
    pub fn add(&self, recipe: Declaration) -> Result<(), ChangeError> {
        let mut active = self.active.lock();
        let changed = Declarations::clone(&active).with(DeclaredRecipe::new(recipe)?)?;
        self.apply(&mut active, changed)
    }

    /// Replaces a saved recipe, which can change its name. Blocks.
    pub fn replace(&self, name: &str, recipe: Declaration) -> Result<(), ChangeError> {
        self.update(name, Some(recipe))
    }

    /// Deletes a saved recipe. Blocks.
    pub fn remove(&self, name: &str) -> Result<(), ChangeError> {
        self.update(name, None)
    }

    fn update(&self, name: &str, replacement: Option<Declaration>) -> Result<(), ChangeError> {
        if self.configured.iter().any(|recipe| recipe.name == name) {
            return Err(ChangeError::Configured);
        }

        let mut active = self.active.lock();
        let mut saved = self.saved(&active);
        let index = saved
            .iter()
            .position(|recipe| recipe.name == name)
            .ok_or(ChangeError::Unknown)?;
        saved.splice(index..=index, replacement);

        let changed = saved
            .iter()
            .try_fold(Declarations::clone(&self.configured), |all, recipe| {
                all.with(DeclaredRecipe::new(recipe.clone())?)
            })?;
        self.apply(&mut active, changed)
    }

    /// Saves the recipes that are not configured, and publishes all of them.
    fn apply(
        &self,
        active: &mut Arc<Declarations>,
        changed: Declarations,
    ) -> Result<(), ChangeError> {
        let text = to_toml(self.saved(&changed))
            .map_err(|error| FileError::new("write", &self.path, std::io::Error::other(error)))?;
        let text = format!("{}version = {}\n\n{text}", Self::HEADER, SCHEMA.version());
        write_atomic(&self.path, text.as_bytes())?;
        *active = Arc::new(changed);
        self.mirrors
            .lock()
            .values()
            .for_each(|mirror| mirror.declare(active));
        Ok(())
    }

    fn saved(&self, all: &Declarations) -> Vec<Declaration> {
        all.iter()
            .skip(self.configured.iter().count())
            .cloned()
            .collect()
    }
}

fn read_file(path: &Path) -> Result<Vec<Declaration>, Error> {
    let bytes = match std::fs::read(path) {
        Ok(bytes) => bytes,
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => return Ok(Vec::new()),
        Err(source) => return Err(FileError::new("read", path, source).into()),
    };
    let invalid = |source| Error::Toml {
        path: path.to_owned(),
        source,
    };

    let mut file: serde_json::Map<_, _> =
        toml::from_slice(&bytes).map_err(|error| invalid(error.into()))?;
    if file.is_empty() {
        return Err(invalid("the file is empty".into()));
    }

    let version = file.remove("version").map_or(Ok(1), serde_json::from_value);
    let version = version.map_err(|error| invalid(error.into()))?;
    let content = SCHEMA.upgrade(path, version, file.into())?;

    let file: RecipeFile =
        serde_json::from_value(content).map_err(|error| invalid(error.into()))?;
    Ok(file.recipe)
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::recipe::{DeclaredKind, IdentityDecoder};

    use super::*;

    fn recipe(name: &str) -> Declaration {
        Declaration {
            kind: Some(DeclaredKind::Mutex),
            members: Some(r"n-(?<sequence>\d+)".to_owned()),
            identity: IdentityDecoder::Json("/who".to_owned()),
            unique_names: true,
            ..Declaration::new(name.to_owned(), "/app/*".to_owned())
        }
    }

    fn configured() -> Arc<Declarations> {
        Arc::new(
            Declarations::default()
                .with(DeclaredRecipe::new(recipe("ours")).unwrap())
                .unwrap(),
        )
    }

    #[test]
    fn saved_recipes_survive_restart() {
        let folder = tempfile::tempdir().unwrap();
        let recipes = Recipes::open(folder.path(), configured()).unwrap();
        recipes.add(recipe("a")).unwrap();
        recipes.add(recipe("b")).unwrap();
        assert!(matches!(
            recipes.add(recipe("a")),
            Err(ChangeError::Invalid(DeclarationError::NameTaken))
        ));
        assert!(matches!(
            recipes.add(recipe("ours")),
            Err(ChangeError::Invalid(DeclarationError::NameTaken))
        ));
        assert!(matches!(
            recipes.remove("ours"),
            Err(ChangeError::Configured)
        ));
        assert!(matches!(
            recipes.remove("nobody"),
            Err(ChangeError::Unknown)
        ));

        let reopened = Recipes::open(folder.path(), configured()).unwrap();
        assert_eq!(
            reopened.active(),
            [recipe("ours"), recipe("a"), recipe("b")]
        );

        let elsewhere = |name: &str| Declaration {
            path: "/elsewhere/*".to_owned(),
            ..recipe(name)
        };

        reopened.replace("a", elsewhere("a")).unwrap();
        assert_eq!(
            reopened.active(),
            [recipe("ours"), elsewhere("a"), recipe("b")],
            "in its place"
        );

        reopened.replace("a", elsewhere("c")).unwrap();
        assert_eq!(reopened.saved_names(), ["c", "b"], "under another name");
        for (name, new_name, expected) in [
            ("c", "b", "taken"),
            ("c", "ours", "taken"),
            ("a", "a", "unknown"),
            ("ours", "d", "configured"),
        ] {
            let error = match reopened.replace(name, recipe(new_name)) {
                Err(ChangeError::Invalid(DeclarationError::NameTaken)) => "taken",
                Err(ChangeError::Unknown) => "unknown",
                Err(ChangeError::Configured) => "configured",
                other => panic!("{name} with {new_name}: {other:?}"),
            };
            assert_eq!(error, expected, "{name} with {new_name}");
        }

        reopened.remove("c").unwrap();
        assert_eq!(reopened.saved_names(), ["b"]);
        assert_eq!(
            Recipes::open(folder.path(), configured())
                .unwrap()
                .saved_names(),
            ["b"]
        );

        assert_eq!(
            std::fs::read_dir(folder.path()).unwrap().count(),
            1,
            "nothing is left beside the file"
        );
    }

    #[test]
    fn configured_recipe_wins_and_broken_file_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join(Recipes::FILE);
        std::fs::write(&path, to_toml(vec![recipe("ours"), recipe("a")]).unwrap()).unwrap();
        assert_eq!(
            Recipes::open(folder.path(), configured())
                .unwrap()
                .saved_names(),
            ["a"]
        );

        std::fs::write(
            &path,
            to_toml(vec![Declaration {
                path: "a".into(),
                ..recipe("a")
            }])
            .unwrap(),
        )
        .unwrap();
        assert!(
            matches!(Recipes::open(folder.path(), configured()), Err(Error::Recipe { name, .. }) if name == "a")
        );

        std::fs::write(&path, "recipe = 7").unwrap();
        assert!(matches!(
            Recipes::open(folder.path(), configured()),
            Err(Error::Toml { .. })
        ));
    }
}
