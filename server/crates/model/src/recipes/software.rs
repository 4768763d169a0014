//! The libraries and applications that the console knows, for the table in the documentation.

use std::collections::BTreeSet;

use zooscope_protocol::recipe::RecipeKind;
use zooscope_protocol::{Confidence, LockKind};

use super::applications::{APPLICATIONS, Evidence, KnownApplication};
use super::{IdentityPin, RECIPES, Recipe, Structure, shapes};

/// The prefixes of recipe names, each with the versions in which the layouts were found.
const LIBRARIES: &[(&str, &str, Evidence)] = &[
    ("aiozk", "0.32", Evidence::Run),
    ("curator", "2.13, 5.7, 5.9", Evidence::Run),
    ("go-zookeeper", "1.0.4", Evidence::Run),
    ("kazoo", "2.8, 2.11", Evidence::Run),
    ("salt", "3008", Evidence::Read),
    ("symfony", "6", Evidence::Read),
    ("taskflow", "6.5", Evidence::Read),
    ("txzookeeper", "0.9.8", Evidence::Run),
    ("zk-ruby", "1.9", Evidence::Read),
    ("zookeeper", "3.8", Evidence::Run),
    ("zookeeper-async", "4.1", Evidence::Read),
    ("zookeeper-c", "3.8", Evidence::Run),
    ("zookeeper-client", "0.11", Evidence::Run),
    ("zookeeper-crate", "0.8", Evidence::Read),
];

/// A library or an application.
#[derive(Debug, Clone, Default)]
pub struct Software {
    /// For a library, the prefix of its recipe names.
    pub name: &'static str,
    pub is_application: bool,
    /// Empty if its layouts do not come from a specific version.
    pub version: &'static str,
    /// Whether the real application ran against ZooKeeper. Otherwise its source or documentation was read.
    pub was_run: bool,
    /// The kind of each of its recipes, with the confidence of the recognition.
    pub kinds: Vec<(RecipeKind, Confidence)>,
    /// The roles whose vacancy is reported.
    pub roles: Vec<&'static str>,
    /// The actions that at least one of its recipes offers without a declaration.
    pub actions: BTreeSet<RecipeAction>,
}

/// An action that depends on the recipe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum RecipeAction {
    Release,
    Revoke,
    /// Requeue, delete and the other actions on the items of a queue.
    ChangeItems,
}

/// The libraries, then the applications, each sorted by name.
pub fn known_software() -> Vec<Software> {
    let names: BTreeSet<&str> = RECIPES
        .iter()
        .filter_map(|recipe| prefixes(recipe).next())
        .collect();
    let mut all: Vec<Software> = names.into_iter().map(library).collect();

    // The likely variants of an application's recipes are no library.
    let is_application = |name: &str| {
        APPLICATIONS
            .iter()
            .any(|application| application.name.eq_ignore_ascii_case(name))
    };
    all.retain(|library| !is_application(library.name));
    all.retain(|library| prefixes(&shapes::SEVERAL_LIBRARIES).next() != Some(library.name));

    all.extend(APPLICATIONS.iter().copied().map(application));
    all.sort_by_key(|software| (software.is_application, software.name.to_lowercase()));
    all
}

fn prefixes(recipe: &Recipe) -> impl Iterator<Item = &'static str> {
    let names = recipe.names.iter().copied();
    names.filter_map(|name| name.split('.').next())
}

fn library(name: &'static str) -> Software {
    let known = LIBRARIES.iter().find(|(prefix, ..)| *prefix == name);
    let recipes = || {
        RECIPES
            .iter()
            .filter(|recipe| prefixes(recipe).any(|prefix| prefix == name))
    };

    Software {
        name,
        version: known.map_or("", |(_, version, _)| version),
        was_run: known.is_some_and(|(.., evidence)| *evidence == Evidence::Run),
        kinds: recipes()
            .map(|recipe| (recipe.kind(), recipe.confidence))
            .collect(),
        actions: recipes().flat_map(|recipe| actions(recipe)).collect(),
        ..Software::default()
    }
}

fn application(application: &KnownApplication) -> Software {
    let recipes = application.recipes.iter();
    let roles = application
        .leaderships
        .iter()
        .map(|leadership| leadership.role);

    Software {
        name: application.name,
        is_application: true,
        version: application.version,
        was_run: application.evidence == Evidence::Run,
        kinds: recipes
            .map(|(_, recipe)| (recipe.kind(), recipe.confidence))
            .collect(),
        roles: roles.collect(),
        actions: BTreeSet::new(),
    }
}

fn actions(recipe: &Recipe) -> Vec<RecipeAction> {
    if recipe.protection.is_some() || recipe.confidence == Confidence::Likely {
        return Vec::new();
    }

    match recipe.structure {
        Structure::Queue(..) => vec![RecipeAction::ChangeItems],
        Structure::Lock(LockKind::Group, _) => Vec::new(),
        Structure::Lock(..) => {
            let release =
                (recipe.release.pin != IdentityPin::Never).then_some(RecipeAction::Release);
            let revoke = recipe.release.revoke.ok().map(|()| RecipeAction::Revoke);
            release.into_iter().chain(revoke).collect()
        }
    }
}
