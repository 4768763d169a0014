//! The settings of paths. They come from the configuration, or were saved in the console. The saved
//! ones are in `recipes.toml` in the data folder.

use std::collections::{BTreeMap, HashMap};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use zooscope_cluster::Mirror;
use zooscope_host::schema::{DocumentSchema, VersionError};
use zooscope_host::storage::{FileError, write_atomic};
use zooscope_model::{DeclarationError, Declarations, DeclaredRecipe};
use zooscope_protocol::Declaration;
use zooscope_protocol::api::settings::Author;

/// The schema of `recipes.toml`, whose key `version` holds the version. Version 1 differs only in
/// that it lacks some optional fields.
const SCHEMA: DocumentSchema = DocumentSchema {
    steps: &[std::convert::identity],
};

#[derive(Debug)]
pub struct Recipes {
    configured: Arc<Declarations>,
    path: PathBuf,
    /// The mirrors that recognise the recipes, by cluster.
    mirrors: Mutex<HashMap<String, Mirror>>,
    active: Mutex<Active>,
    /// This mutex is held from reading a setting until its change is saved, so that concurrent
    /// changes don't overwrite each other.
    pub changing: tokio::sync::Mutex<()>,
}

#[derive(Debug, Clone)]
struct Active {
    /// The configured settings, followed by the saved ones.
    declarations: Declarations,
    authors: BTreeMap<String, Author>,
}

#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct SavedFile {
    recipe: Vec<Declaration>,
    /// The author of each setting, by the name of the setting.
    author: BTreeMap<String, Author>,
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
        let SavedFile {
            recipe: mut saved,
            author: authors,
        } = read_file(&path)?;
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

        let declarations =
            saved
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
            active: Mutex::new(Active {
                declarations,
                authors,
            }),
            changing: tokio::sync::Mutex::default(),
        })
    }

    /// Fails if the saved recipes have an unknown version.
    pub(crate) fn check_version(data_dir: &Path) -> Result<(), VersionError> {
        match read_file(&data_dir.join(Self::FILE)) {
            Err(Error::Version(error)) => Err(error),
            _ => Ok(()),
        }
    }

    /// Copies the saved settings into the data folder of a console that shows a data directory. The
    /// copies apply to any cluster, because it is unknown which cluster wrote the directory. A
    /// failure is only logged.
    pub fn copy_saved(from: &Path, to: &Path) {
        let copied = read_file(&from.join(Self::FILE)).and_then(|mut file| {
            file.recipe
                .iter_mut()
                .for_each(|recipe| recipe.cluster = None);
            Ok(write_file(&to.join(Self::FILE), &file)?)
        });
        if let Err(error) = copied {
            tracing::warn!(%error, "cannot read the saved recipes, so they do not apply");
        }
    }

    /// Returns the settings that apply to one cluster, in the order of their precedence.
    pub fn declarations(&self, cluster: &str) -> Arc<Declarations> {
        self.ranked(&self.active.lock(), cluster)
    }

    fn ranked(&self, active: &Active, cluster: &str) -> Arc<Declarations> {
        Arc::new(
            active
                .declarations
                .ranked(cluster, |recipe| self.is_configured(&recipe.name)),
        )
    }

    /// Publishes the present settings and all later changes to a mirror.
    pub fn add_mirror(&self, cluster: &str, mirror: Mirror) {
        let active = self.active.lock();
        mirror.declare(&self.ranked(&active, cluster));
        self.mirrors.lock().insert(cluster.to_owned(), mirror);
    }

    pub fn remove_mirror(&self, cluster: &str) {
        self.mirrors.lock().remove(cluster);
    }

    /// Returns the settings of all clusters.
    pub fn active(&self) -> Vec<Declaration> {
        self.active.lock().declarations.iter().cloned().collect()
    }

    pub fn is_configured(&self, name: &str) -> bool {
        self.configured.iter().any(|recipe| recipe.name == name)
    }

    pub fn author(&self, name: &str) -> Option<Author> {
        self.active.lock().authors.get(name).cloned()
    }

    pub fn saved_names(&self) -> Vec<String> {
        self.saved(&self.active.lock())
            .map(|recipe| recipe.name.clone())
            .collect()
    }

    /// The saved setting with exactly this cluster and path.
    pub fn saved_at(&self, cluster: Option<&str>, path: &str) -> Option<Declaration> {
        let is_same =
            |recipe: &&Declaration| recipe.cluster.as_deref() == cluster && recipe.path == path;
        self.saved(&self.active.lock()).find(is_same).cloned()
    }

    /// Removes a saved setting, adds one, or both, and publishes the result to the mirrors. This
    /// call blocks. After an error, nothing has changed.
    pub fn change(
        &self,
        removed: Option<&str>,
        added: Option<(Declaration, Author)>,
    ) -> Result<(), ChangeError> {
        let mut active = self.active.lock();
        let mut changed = active.clone();

        if let Some(name) = removed.filter(|name| !self.is_configured(name)) {
            changed.declarations = changed.declarations.without(name);
            changed.authors.remove(name);
        }
        if let Some((mut recipe, author)) = added {
            // A path must not get a second setting. The counts are compared, because an earlier
            // version may already have saved two settings for one path.
            let count = |all: &Active| {
                self.saved(all)
                    .filter(|other| {
                        (&other.cluster, &other.path) == (&recipe.cluster, &recipe.path)
                    })
                    .count()
            };
            if count(&changed) >= count(&active).max(1) {
                return Err(DeclarationError::NameTaken.into());
            }

            // The default name may be taken by a configured setting for the same path, so a free
            // name is chosen.
            if recipe.name.is_empty() {
                let stem = DeclaredRecipe::new(recipe.clone())?
                    .declaration()
                    .name
                    .clone();
                let is_free =
                    |name: &String| changed.declarations.iter().all(|other| other.name != *name);
                recipe.name = (1..=u16::MAX)
                    .map(|number| format!("{stem}-{number}"))
                    .find(is_free)
                    .unwrap_or_default();
            }

            let declared = DeclaredRecipe::new(recipe)?;
            changed
                .authors
                .insert(declared.declaration().name.clone(), author);
            changed.declarations = changed.declarations.with(declared)?;
        }

        let file = SavedFile {
            recipe: self.saved(&changed).cloned().collect(),
            author: changed.authors.clone(),
        };
        write_file(&self.path, &file)?;

        *active = changed;
        for (cluster, mirror) in &*self.mirrors.lock() {
            mirror.declare(&self.ranked(&active, cluster));
        }
        Ok(())
    }

    /// Returns the saved settings, which follow the configured ones in `active`.
    fn saved<'a>(&self, active: &'a Active) -> impl Iterator<Item = &'a Declaration> + use<'a> {
        active
            .declarations
            .iter()
            .skip(self.configured.iter().count())
    }
}

fn write_file(path: &Path, file: &SavedFile) -> Result<(), FileError> {
    let text = toml::to_string(file)
        .map_err(|error| FileError::new("write", path, std::io::Error::other(error)))?;
    let text = format!(
        "{}version = {}\n\n{text}",
        Recipes::HEADER,
        SCHEMA.version()
    );
    write_atomic(path, text.as_bytes())
}

fn read_file(path: &Path) -> Result<SavedFile, Error> {
    let invalid = |source| Error::Toml {
        path: path.to_owned(),
        source,
    };
    let text = match zooscope_host::text::read(path) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(SavedFile::default()),
        Err(error) if error.kind() == ErrorKind::InvalidData => return Err(invalid(error.into())),
        Err(source) => return Err(FileError::new("read", path, source).into()),
    };

    let mut file: serde_json::Map<_, _> =
        toml::from_str(&text).map_err(|error| invalid(error.into()))?;
    if file.is_empty() {
        return Err(invalid("the file is empty".into()));
    }

    let version = file.remove("version").map_or(Ok(1), serde_json::from_value);
    let version = version.map_err(|error| invalid(error.into()))?;
    let content = SCHEMA.upgrade(path, version, file.into())?;

    serde_json::from_value(content).map_err(|error| invalid(error.into()))
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::tree::recipe::{DeclaredKind, IdentityDecoder};

    use super::*;
    use crate::config::recipe::to_toml;

    fn recipe(name: &str) -> Declaration {
        Declaration {
            kind: Some(DeclaredKind::Mutex),
            members: Some(r"n-(?<sequence>\d+)".to_owned()),
            identity: IdentityDecoder::Json("/who".to_owned()),
            unique_names: true,
            ..Declaration::new(name.to_owned(), format!("/{name}/*"))
        }
    }

    fn configured() -> Arc<Declarations> {
        Arc::new(
            Declarations::default()
                .with(DeclaredRecipe::new(recipe("ours")).unwrap())
                .unwrap(),
        )
    }

    fn save(
        recipes: &Recipes,
        replaced: Option<&str>,
        recipe: Declaration,
    ) -> Result<(), ChangeError> {
        let author = Author {
            user: "ann".to_owned(),
            at: Default::default(),
        };
        recipes.change(replaced, Some((recipe, author)))
    }

    #[test]
    fn saved_recipes_survive_restart() {
        let folder = tempfile::tempdir().unwrap();
        let recipes = Recipes::open(folder.path(), configured()).unwrap();
        // Each pair is the setting to replace and the one to save. So `b` replaces itself, and `c`
        // replaces `a`.
        for (replaced, name) in [
            (None, "a"),
            (None, "b"),
            (Some("b"), "b"),
            (Some("a"), "c"),
            (None, "d"),
        ] {
            save(&recipes, replaced, recipe(name)).unwrap();
        }
        recipes.change(Some("d"), None).unwrap();

        let same_path = Declaration {
            name: "e".to_owned(),
            ..recipe("b")
        };
        for taken in [recipe("b"), recipe("ours"), same_path] {
            let result = save(&recipes, Some("c"), taken);
            assert!(matches!(
                result,
                Err(ChangeError::Invalid(DeclarationError::NameTaken))
            ));
        }

        let reopened = Recipes::open(folder.path(), configured()).unwrap();
        assert_eq!(reopened.active(), ["ours", "b", "c"].map(recipe));
        assert_eq!(reopened.active(), recipes.active());
        assert_eq!(reopened.author("c").unwrap().user, "ann");
        assert_eq!(std::fs::read_dir(folder.path()).unwrap().count(), 1);
    }

    #[test]
    fn file_ranks_first_and_then_the_most_specific_path() {
        let folder = tempfile::tempdir().unwrap();
        let recipes = Recipes::open(folder.path(), configured()).unwrap();
        for (name, cluster, path) in [
            ("wide", Some("eu"), "/ours/**"),
            ("family", Some("eu"), "/ours/pay*"),
            ("everywhere", None, "/ours/pay"),
            ("exact", Some("eu"), "/ours/pay"),
            ("elsewhere", Some("us"), "/ours/pay"),
        ] {
            let setting = Declaration {
                cluster: cluster.map(str::to_owned),
                path: path.to_owned(),
                ..recipe(name)
            };
            save(&recipes, None, setting).unwrap();
        }

        let ranked = recipes.declarations("eu");
        let names: Vec<&str> = ranked.iter().map(|recipe| recipe.name.as_str()).collect();
        assert_eq!(names, ["ours", "exact", "everywhere", "family", "wide"]);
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
