//! The libraries and applications that the console knows, and how well it knows them, for the
//! tables in the documentation.

use std::collections::BTreeSet;

use zooscope_protocol::fact::Guidance;
use zooscope_protocol::tree::recipe::RecipeKind;
use zooscope_protocol::{Confidence, LockKind};

use super::applications::{APPLICATIONS, KnownApplication};
use super::{Evidence, IdentityPin, RECIPES, Recipe, Structure, shapes};

/// The known libraries. Each entry has the prefix of the library's recipe names, the versions in
/// which its layouts were found, and whether the library was run against ZooKeeper
/// ([`Evidence::Run`]) or its source was only read ([`Evidence::Read`]). A library that is missing
/// here has never been run.
const LIBRARIES: &[(&str, &str, Evidence)] = &[
    ("aiozk", "0.32", Evidence::Run),
    ("curator", "2.13, 5.7, 5.9", Evidence::Run),
    ("go-zookeeper", "1.0.4", Evidence::Run),
    ("k3zkutil", "0.1", Evidence::Run),
    ("kazoo", "2.8, 2.11", Evidence::Run),
    ("salt", "3008", Evidence::Run),
    ("shedlock", "", Evidence::Run),
    ("spring-cloud", "", Evidence::Run),
    ("symfony", "6", Evidence::Read),
    ("taskflow", "6.5", Evidence::Run),
    ("txzookeeper", "0.9.8", Evidence::Run),
    ("zk-ruby", "1.9", Evidence::Read),
    ("zookeeper", "3.8", Evidence::Run),
    ("zookeeper-async", "4.1", Evidence::Read),
    ("zookeeper-c", "3.8", Evidence::Run),
    ("zookeeper-client", "0.11", Evidence::Run),
    ("zookeeper-crate", "0.8", Evidence::Read),
    ("zooscope", "", Evidence::Run),
];

/// A library or an application.
#[derive(Debug, Clone)]
pub struct Software {
    /// The name of the software. For a library, this is the prefix of its recipe names.
    pub name: &'static str,
    pub is_application: bool,
    /// The versions in which the layouts were found. This is empty if they do not come from a
    /// specific version. It is also empty for an application whose znodes were recorded from a real
    /// run into `tests/applications`.
    pub version: &'static str,
    pub capabilities: Vec<Capability>,
}

/// One thing that the console shows, reports or protects.
#[derive(Debug, Clone)]
pub struct Capability {
    pub subject: Subject,
    pub evidence: Evidence,
    /// Everything that the console says about the software's behaviour for this capability.
    pub guidance: Vec<Guidance>,
    /// The actions that the console offers here without a declaration.
    pub actions: Vec<(RecipeAction, Evidence)>,
}

#[derive(Debug, Clone)]
pub enum Subject {
    /// The znodes of an application that belong to none of its recipes.
    Subtree,
    Recipe {
        /// All classes that create the layout, or the directory below the root of an application.
        /// Empty for the root itself.
        names: Vec<&'static str>,
        kind: RecipeKind,
        confidence: Confidence,
    },
    MissingLeader {
        role: &'static str,
    },
    /// The published leader is not the first candidate of the election.
    OtherLeader {
        role: &'static str,
        election: &'static str,
    },
    Fault {
        name: &'static str,
    },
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
    // A recipe has one name for each class that creates its layout, such as `kazoo.Lock`. The
    // prefix of the first name is usually a library, but it may also be `zookeeper-docs`, which
    // stands for ZooKeeper's documentation. So take the first prefix of each recipe, and also its
    // first prefix that is in `LIBRARIES`.
    let is_listed = |name: &&str| LIBRARIES.iter().any(|(prefix, ..)| prefix == name);
    let names: BTreeSet<&str> = RECIPES
        .iter()
        .flat_map(|recipe| [prefixes(recipe).next(), prefixes(recipe).find(is_listed)])
        .flatten()
        .collect();
    let mut all: Vec<Software> = names.into_iter().map(library).collect();

    // Some of these prefixes name an application: `RECIPES` also has recipes that guess at Mesos or
    // Storm from names alone, at any path. Applications are added separately below, so they must
    // not be listed as libraries too.
    let is_application = |name: &str| {
        APPLICATIONS
            .iter()
            .any(|application| application.name.eq_ignore_ascii_case(name))
    };
    all.retain(|library| !is_application(library.name));
    // The prefix `mixed` is not a library either. It stands for a directory that several libraries
    // share.
    all.retain(|library| prefixes(&shapes::SEVERAL_LIBRARIES).next() != Some(library.name));

    all.extend(APPLICATIONS.iter().copied().map(application));
    all.sort_by_key(|software| (software.is_application, software.name.to_lowercase()));
    all
}

/// Returns the part before the dot of each name of a recipe, such as `kazoo` for `kazoo.Lock`.
fn prefixes(recipe: &Recipe) -> impl Iterator<Item = &'static str> {
    let names = recipe.names.iter().copied();
    names.filter_map(|name| name.split('.').next())
}

fn library(name: &'static str) -> Software {
    let known = LIBRARIES.iter().find(|(prefix, ..)| *prefix == name);
    let has_run = known.is_some_and(|(.., evidence)| *evidence == Evidence::Run);

    let recipes = RECIPES.iter();
    let recipes = recipes.filter(|recipe| prefixes(recipe).any(|prefix| prefix == name));
    let capabilities = recipes.map(|recipe| {
        // Several libraries may share a recipe. The recipe counts as run for this library only if
        // the library itself was run; otherwise `only_if` lowers the evidence to `Read`.
        let evidence = recipe.evidence.only_if(has_run);
        Capability {
            actions: actions(recipe, name, evidence),
            evidence,
            ..Capability::of_recipe(recipe, recipe.names.to_vec())
        }
    });

    Software {
        name,
        is_application: false,
        version: known.map_or("", |(_, version, _)| version),
        capabilities: capabilities.collect(),
    }
}

fn application(application: &KnownApplication) -> Software {
    let mut capabilities = Vec::new();
    for (directory, recipe) in application.recipes {
        // The console never acts on an application's locks and queues, so only the reason for that
        // is shown.
        capabilities.push(Capability {
            guidance: vec![recipe.protection.unwrap_or(application.fix)],
            ..Capability::of_recipe(recipe, vec![directory])
        });
    }

    for leadership in application.leaderships {
        let role = leadership.role;
        let subject = Subject::MissingLeader { role };
        capabilities.push(Capability::new(
            subject,
            leadership.evidence,
            leadership.fix,
        ));
    }
    for publication in application.publications {
        let (role, election) = (publication.role, publication.election);
        let subject = Subject::OtherLeader { role, election };
        capabilities.push(Capability::new(
            subject,
            publication.evidence,
            publication.fix,
        ));
    }
    for fault in application.faults {
        let subject = Subject::Fault { name: fault.name };
        capabilities.push(Capability::new(subject, fault.evidence, fault.fix));
    }

    // The application's subtree counts as seen in a real run if any of its other capabilities was.
    let has_run = capabilities
        .iter()
        .any(|capability| capability.evidence == Evidence::Run);
    let evidence = Evidence::Run.only_if(has_run);
    capabilities.insert(
        0,
        Capability::new(Subject::Subtree, evidence, application.fix),
    );

    Software {
        name: application.name,
        is_application: true,
        version: application.version,
        capabilities,
    }
}

/// Lists the actions that a recipe allows for one library. `layout` is the evidence that this
/// library creates the recipe's layout.
fn actions(recipe: &Recipe, library: &str, layout: Evidence) -> Vec<(RecipeAction, Evidence)> {
    if recipe.protection.is_some() || recipe.confidence == Confidence::Likely {
        return Vec::new();
    }

    let rule = &recipe.release;
    match recipe.structure {
        Structure::Queue(..) => vec![(RecipeAction::ChangeItems, layout)],
        Structure::Lock(LockKind::Group, _) => Vec::new(),
        Structure::Lock(..) => {
            let is_tried = matches!(rule.reaction, Guidance::Tried(_));
            let release = (RecipeAction::Release, layout.only_if(is_tried));
            let release = (rule.pin != IdentityPin::Never).then_some(release);

            // Only the recipe's first library listens for requests to release. The others merely
            // share its layout.
            let listens = prefixes(recipe).next() == Some(library);
            let revoke = (RecipeAction::Revoke, layout.only_if(listens));
            let revoke = rule.revoke.is_ok().then_some(revoke);
            release.into_iter().chain(revoke).collect()
        }
    }
}

impl Capability {
    fn new(subject: Subject, evidence: Evidence, guidance: Guidance) -> Self {
        Self {
            subject,
            evidence,
            guidance: vec![guidance],
            actions: Vec::new(),
        }
    }

    fn of_recipe(recipe: &Recipe, names: Vec<&'static str>) -> Self {
        let rule = &recipe.release;
        let guidance = match (recipe.protection, recipe.structure) {
            (Some(protection), _) => vec![protection],
            (None, Structure::Queue(..) | Structure::Lock(LockKind::Group, _)) => Vec::new(),
            (None, Structure::Lock(..)) => vec![rule.reaction, rule.waiter_deleted],
        };

        Self {
            subject: Subject::Recipe {
                names,
                kind: recipe.kind(),
                confidence: recipe.confidence,
            },
            evidence: recipe.evidence,
            guidance,
            actions: Vec::new(),
        }
    }
}
