//! The index of the roots of applications. A znode that is no mark of an application costs only a test of the names in its path.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use imbl::{OrdMap, OrdSet};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::{LeftOut, LockKind, PathPattern, Timestamp, ZnodePath};

use super::{APPLICATIONS, KnownApplication, Mark, pattern};
use crate::recognize::holders::HolderRule;
use crate::recognize::recipes::{Recipe, Structure};
use crate::set_entry;
use crate::tree::{Difference, LeaveOut, Tree, Znode};

/// The start of a mark.
struct Anchor {
    /// The first segment of `pattern`.
    segment: &'static str,
    pattern: &'static str,
    /// The index in `APPLICATIONS`.
    application: usize,
}

/// Anchors by the first byte of their patterns.
struct Anchors(Vec<Vec<Anchor>>);

static ALL_MARKS: LazyLock<Anchors> =
    LazyLock::new(|| Anchors::of_marks(|application| signatures(application).flatten().collect()));
static FIRST_MARKS: LazyLock<Anchors> = LazyLock::new(|| {
    Anchors::of_marks(|application| {
        signatures(application)
            .filter_map(<[Mark]>::first)
            .collect()
    })
});
static MARKS_OF_SECRETS: LazyLock<Anchors> = LazyLock::new(|| {
    Anchors::of_marks(|application| application.signatures_of_secrets().flatten().collect())
});

static NAMES_BESIDE: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let names = APPLICATIONS
        .iter()
        .flat_map(|application| application.beside);
    names.copied().collect()
});

impl Anchors {
    fn of_marks(select: fn(&'static KnownApplication) -> Vec<&'static Mark>) -> Self {
        let mut by_byte: Vec<Vec<Anchor>> = (0..=u8::MAX).map(|_| Vec::new()).collect();
        for (application, description) in APPLICATIONS.iter().enumerate() {
            for mark in select(description) {
                let segment = pattern::segments(mark.pattern).next().unwrap_or_default();
                let pattern = mark.pattern;
                by_byte[first_byte(segment)].push(Anchor {
                    segment,
                    pattern,
                    application,
                });
            }
        }
        Self(by_byte)
    }

    fn matching(&self, name: &str) -> impl Iterator<Item = &Anchor> {
        let anchors = self.0[first_byte(name)].iter();
        anchors.filter(move |anchor| pattern::matches_name(anchor.segment, name))
    }
}

fn signatures(application: &KnownApplication) -> impl Iterator<Item = &'static [Mark]> {
    application
        .signatures
        .iter()
        .chain(application.secret_signatures)
        .copied()
}

fn first_byte(name: &str) -> usize {
    name.bytes().next().map_or(0, usize::from)
}

/// The roots, each with the indexes of its applications in `APPLICATIONS`. A clone costs a pointer.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ApplicationRoots {
    all: OrdMap<ZnodePath, BTreeSet<usize>>,
    /// The roots of the applications that keep secrets. Each request asks for them.
    with_secrets: OrdSet<(ZnodePath, usize)>,
    /// The znodes that may be roots, each with its applications and the left-out subtrees that may have their marks.
    possible: OrdMap<ZnodePath, BTreeMap<usize, ZnodePath>>,
}

/// An application that may own a path. It is protected like a recognised one, but no verdict rests on it.
pub(crate) struct PossibleOwner {
    /// `None` if the root itself is left out, so that it can be any application.
    application: Option<&'static KnownApplication>,
    /// The top of the subtree that it would own.
    pub(crate) top: ZnodePath,
    /// The top of the left-out subtree that may have its marks.
    left_out: ZnodePath,
}

impl PossibleOwner {
    pub(crate) fn protection(&self) -> Protection {
        Protection::PossibleApplication {
            application: self.application.map(|known| Verbatim::new(known.name)),
            top: (&self.left_out).into(),
        }
    }
}

impl ApplicationRoots {
    /// Adds the applications that a child with this name may show. The first scan calls it for each znode.
    pub(crate) fn add_candidates(name: &str, candidates: &mut BTreeSet<usize>) {
        for anchor in FIRST_MARKS.matching(name) {
            candidates.insert(anchor.application);
        }
    }

    /// Adds a znode if it is the root of one of the candidates.
    pub(crate) fn add(&mut self, path: &ZnodePath, znode: &Znode, candidates: BTreeSet<usize>) {
        for application in candidates {
            self.examine(path, Some(znode), application);
        }
    }

    /// Returns the subtrees in which an application has appeared or disappeared.
    pub(crate) fn update(
        &mut self,
        tree: &Tree,
        differences: &[Difference],
    ) -> BTreeSet<ZnodePath> {
        let mut candidates = BTreeSet::new();
        for Difference { path, .. } in differences {
            for (root, below) in splits(path) {
                let name = pattern::segments(below).next().unwrap_or_default();
                let anchors = ALL_MARKS.matching(name);
                let marks = anchors.filter(|anchor| pattern::leads_to(anchor.pattern, below));
                candidates.extend(marks.map(|anchor| (root, anchor.application)));
            }
        }

        let mut changed = BTreeSet::new();
        for (root, application) in candidates {
            if let Ok(root) = ZnodePath::parse(root)
                && self.examine(&root, tree.get(&root), application)
            {
                let has_siblings = !APPLICATIONS[application].beside.is_empty();
                changed.insert(match root.parent() {
                    Some(parent) if has_siblings => parent,
                    _ => root,
                });
            }
        }
        changed
    }

    /// Returns whether the index has changed.
    fn examine(&mut self, path: &ZnodePath, znode: Option<&Znode>, application: usize) -> bool {
        let entry = (path.clone(), application);
        if !znode.is_some_and(|znode| APPLICATIONS[application].keeps_secrets_in(path, znode)) {
            self.with_secrets.remove(&entry);
        } else if !self.with_secrets.contains(&entry) {
            self.with_secrets.insert(entry);
        }

        let is_root = znode.is_some_and(|znode| APPLICATIONS[application].is_root(znode));
        let left_out = znode
            .filter(|_| !is_root)
            .and_then(|znode| APPLICATIONS[application].left_out_marks(path, znode));
        let has_changed = self.set_possible(path, application, left_out);

        let known = self.all.get(path);
        if is_root == known.is_some_and(|applications| applications.contains(&application)) {
            return has_changed;
        }

        let mut applications = known.cloned().unwrap_or_default();
        if is_root {
            applications.insert(application);
        } else {
            applications.remove(&application);
        }

        set_entry(
            &mut self.all,
            path,
            (!applications.is_empty()).then_some(applications),
        );
        true
    }

    /// Returns whether the index has changed.
    fn set_possible(
        &mut self,
        root: &ZnodePath,
        application: usize,
        left_out: Option<ZnodePath>,
    ) -> bool {
        let known = self.possible.get(root);
        if known.and_then(|applications| applications.get(&application)) == left_out.as_ref() {
            return false;
        }

        let mut applications = known.cloned().unwrap_or_default();
        match left_out {
            Some(top) => applications.insert(application, top),
            None => applications.remove(&application),
        };

        let applications = (!applications.is_empty()).then_some(applications);
        set_entry(&mut self.possible, root, applications);
        true
    }

    /// The roots at or below a path.
    pub(crate) fn within<'a>(
        &'a self,
        top: &'a ZnodePath,
    ) -> impl Iterator<Item = (&'a ZnodePath, &'static KnownApplication)> {
        within(&self.all, top).flat_map(|(root, applications)| {
            applications
                .iter()
                .map(move |application| (root, APPLICATIONS[*application]))
        })
    }

    /// Whether a path belongs to a known application, or may belong to one whose marks are left out.
    pub(crate) fn may_own(&self, tree: &Tree, path: &ZnodePath) -> bool {
        self.owner(path).is_some() || self.possible_owner(tree, path).is_some()
    }

    /// The roots that are not part of another one, such as the locks in an instance of Accumulo. Parents come first.
    pub(crate) fn outermost(&self) -> Vec<(ZnodePath, &'static KnownApplication)> {
        let is_part = |root: &ZnodePath, application: &KnownApplication| {
            self.around(root).any(|(outer, below, other)| {
                let is_related =
                    other.name == application.name || other.embedded.contains(&application.name);
                outer != *root && is_related && other.owns(&outer, below)
            })
        };

        let top = ZnodePath::root();
        let roots = self
            .within(&top)
            .filter(|(root, application)| !is_part(root, application));
        roots
            .map(|(root, application)| (root.clone(), application))
            .collect()
    }

    /// The znodes in which the applications keep keys or passwords. They need not exist yet.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = PathPattern> {
        let roots = self.with_secrets.iter();
        roots.flat_map(|(root, application)| secrets_at(root, APPLICATIONS[*application]))
    }

    /// The secrets of the applications whose roots may be at or below the tops of left-out subtrees. The audit log and the recording can
    /// have data from the time when these were mirrored.
    pub(crate) fn left_out_secrets(leave_out: &LeaveOut) -> impl Iterator<Item = PathPattern> {
        leave_out.tops().iter().flat_map(|top| {
            let top = top.to_string();
            let top = top.trim_end_matches("/**");
            let (parent, _) = top.rsplit_once('/').unwrap_or_default();

            let secrets = APPLICATIONS.iter().flat_map(|known| known.secrets);
            let beside = secrets.filter_map(|secret| secret.strip_prefix("../"));
            let patterns = beside.map(|secret| format!("{parent}/{secret}"));
            let patterns = patterns.chain([format!("{top}/*/**")]);
            Vec::from_iter(patterns.filter_map(|pattern| PathPattern::parse(&pattern).ok()))
        })
    }

    /// Like [`Self::secrets`], for all applications at any root.
    pub(crate) fn possible_secrets() -> impl Iterator<Item = PathPattern> {
        APPLICATIONS
            .iter()
            .flat_map(|application| secrets_below("/**".to_owned(), application))
    }

    pub(crate) fn contains(&self, root: &ZnodePath) -> bool {
        self.all.contains_key(root)
    }

    /// Adds the directories of the recipes of the applications at or below a path. They may have no children.
    pub(crate) fn add_directories(
        &self,
        tree: &Tree,
        top: &ZnodePath,
        found: &mut BTreeSet<ZnodePath>,
    ) {
        for (root, application) in self.within(top) {
            let Some(znode) = tree.get(root) else {
                continue;
            };
            for (directories, _) in application.recipes {
                let directories = pattern::find(root, znode, directories);
                found.extend(directories.into_iter().map(|(path, _)| path));
            }
        }
    }

    /// The application that owns a path, which need not exist. The nearest root decides.
    pub(crate) fn owner(&self, path: &ZnodePath) -> Option<&'static KnownApplication> {
        self.owner_with_top(path)
            .map(|(application, _)| application)
    }

    /// The registrations of the members, if only the leader of an application consumes this queue. Empty while the application is
    /// stopped. `None` for other queues, and if the console cannot list the members.
    pub(crate) fn possible_consumers<'a>(
        &self,
        tree: &'a Tree,
        queue: &ZnodePath,
    ) -> Option<Vec<&'a Znode>> {
        let (root, _, application) = self.around(queue).find(|(_, below, application)| {
            let mut tops = application.leaderships.iter().flat_map(|it| it.queues);
            tops.any(|top| {
                below
                    .strip_prefix(top)
                    .is_some_and(|it| it.starts_with('/'))
            })
        })?;

        let registries = pattern::paths(tree, &root, application.registries);
        let registry = tree.get(registries.first()?)?;
        let members = registry.children().map(|(_, member)| member);
        registry.shows_children().then(|| members.collect())
    }

    /// Why the [owner](Self::owner) of a path protects it, in its present mode, or else its [possible one](Self::possible_owner).
    pub(crate) fn protection(
        &self,
        tree: &Tree,
        path: &ZnodePath,
        at: Timestamp,
    ) -> Option<Protection> {
        let Some(application) = self.owner(path) else {
            return Some(self.possible_owner(tree, path)?.protection());
        };

        let mut roots = self.around(path);
        let root = roots.find(|(root, below, other)| other.owns(root, below));
        let mode = root.and_then(|(root, ..)| application.mode(tree, &root, at));

        let is_leader_znode = |(_, recipe): (_, &Recipe)| {
            matches!(
                recipe.structure,
                Structure::Lock(LockKind::Election, HolderRule::Znode { .. })
            )
        };

        let is_persistent = tree.get(path).is_some_and(Znode::is_persistent);
        Some(
            if mode.is_none() && is_persistent && self.recipes_at(path).any(is_leader_znode) {
                let known = "It names the leader of its application, but it is persistent instead of ephemeral.";
                application.protection_with(application.unknown_mode(known))
            } else {
                application.protection(mode)
            },
        )
    }

    /// Also returns the application's root. For the root `/` and for a znode beside the root, it returns the top of the owned subtree.
    pub(crate) fn owner_with_top(
        &self,
        path: &ZnodePath,
    ) -> Option<(&'static KnownApplication, ZnodePath)> {
        let mut around = self.around(path);
        let Some((root, below, application)) =
            around.find(|(root, below, application)| application.owns(root, below))
        else {
            return self.owner_beside(path);
        };

        Some((application, owned_top(root, below)))
    }

    /// The application that would own a path if its marks were in a left-out subtree. The path need not exist.
    pub(crate) fn possible_owner(&self, tree: &Tree, path: &ZnodePath) -> Option<PossibleOwner> {
        if !tree.root().is_partial() {
            return None;
        }

        let mut ancestors = std::iter::successors(Some(path.clone()), ZnodePath::parent);
        let around = ancestors.find_map(|root| {
            let below = path.as_str()[root.as_str().len()..].trim_start_matches('/');
            let mut applications = self.possible.get(&root)?.iter();
            let (application, left_out) = applications
                .find(|(application, _)| APPLICATIONS[**application].owns(&root, below))?;

            Some(PossibleOwner {
                application: Some(APPLICATIONS[*application]),
                left_out: left_out.clone(),
                top: owned_top(root, below),
            })
        });

        let any_application = || {
            let top = tree.left_out_at(path).filter(LeftOut::may_have_children)?;
            Some(PossibleOwner {
                application: None,
                top: top.path.clone(),
                left_out: top.path,
            })
        };
        around
            .or_else(any_application)
            .or_else(|| self.possible_owner_beside(tree, path))
    }

    fn possible_owner_beside(&self, tree: &Tree, path: &ZnodePath) -> Option<PossibleOwner> {
        splits(path).find_map(|(parent, below)| {
            let name = pattern::segments(below).next();
            let name = name.filter(|name| NAMES_BESIDE.contains(name))?;
            let mut applications = APPLICATIONS.iter();
            let index = applications.position(|known| known.beside.contains(&name))?;

            let parent = ZnodePath::parse(parent).ok()?;
            let siblings = tree.get(&parent)?.children();
            let mut partial = siblings.filter(|(_, sibling)| sibling.is_partial());
            let left_out = partial.find_map(|(name, sibling)| {
                let root = parent.child(name).ok()?;
                match sibling.left_out(&root) {
                    Some(top) => top.may_have_children().then_some(root),
                    None => self.possible.get(&root)?.get(&index).cloned(),
                }
            })?;

            Some(PossibleOwner {
                application: Some(APPLICATIONS[index]),
                top: parent.child(name).ok()?,
                left_out,
            })
        })
    }

    fn owner_beside(&self, path: &ZnodePath) -> Option<(&'static KnownApplication, ZnodePath)> {
        let mut named = splits(path).filter_map(|(parent, below)| {
            let name = pattern::segments(below).next()?;
            NAMES_BESIDE.contains(&name).then_some((parent, name))
        });

        named.find_map(|(parent, name)| {
            let parent = ZnodePath::parse(parent).ok()?;
            let is_sibling = |root: &ZnodePath| root.depth() == parent.depth() + 1;
            let mut roots = self.within(&parent);
            let (_, application) = roots.find(|(root, application)| {
                application.beside.contains(&name) && is_sibling(root)
            })?;
            Some((application, parent.child(name).ok()?))
        })
    }

    /// An application at `/` that would own this path at any other root. Its list of children may be incomplete.
    pub(crate) fn neighbour(&self, path: &ZnodePath) -> Option<&'static KnownApplication> {
        let at_top = self.all.get(&ZnodePath::root())?.iter();
        let mut applications = at_top.map(|application| APPLICATIONS[*application]);
        applications.find(|application| !application.shares_root && self.owner(path).is_none())
    }

    /// The recipes that applications have at a path.
    pub(in crate::recognize::recipes) fn recipes_at<'a>(
        &'a self,
        path: &'a ZnodePath,
    ) -> impl Iterator<Item = (&'static KnownApplication, &'static Recipe)> {
        self.around(path).flat_map(|(_, below, application)| {
            let recipes = application.recipes.iter();
            let here = recipes.filter(move |(directories, _)| pattern::matches(directories, below));
            here.map(move |(_, recipe)| (application, *recipe))
        })
    }

    /// The roots at or above a path, the nearest first, each with the rest of the path.
    fn around<'a>(
        &'a self,
        path: &'a ZnodePath,
    ) -> impl Iterator<Item = (ZnodePath, &'a str, &'static KnownApplication)> {
        let start = (!self.all.is_empty()).then(|| path.clone());
        std::iter::successors(start, ZnodePath::parent).flat_map(move |root| {
            let below = path.as_str()[root.as_str().len()..].trim_start_matches('/');
            let applications = self.all.get(&root).into_iter().flatten();
            applications.map(move |application| (root.clone(), below, APPLICATIONS[*application]))
        })
    }
}

/// The root, or for `/` its child that leads to the path `below` it.
fn owned_top(root: ZnodePath, below: &str) -> ZnodePath {
    let first = pattern::segments(below).next().filter(|_| root.is_root());
    first.and_then(|name| root.child(name).ok()).unwrap_or(root)
}

/// Whether an application with secrets could be recognised by this znode. It only compares names.
pub fn may_mark_secrets(path: &ZnodePath) -> bool {
    marked_roots(path).next().is_some()
}

/// The secrets of the applications that a znode of this tree helps to recognise. They may become unrecognisable when it is deleted.
pub fn secrets_marked_by(tree: &Tree, path: &ZnodePath) -> Vec<PathPattern> {
    let secrets = marked_roots(path).filter_map(|(root, application)| {
        let root = ZnodePath::parse(root).ok()?;
        application
            .keeps_secrets_in(&root, tree.get(&root)?)
            .then(|| secrets_at(&root, application))
    });
    secrets.flatten().collect()
}

fn marked_roots(path: &ZnodePath) -> impl Iterator<Item = (&str, &'static KnownApplication)> {
    splits(path).flat_map(|(root, below)| {
        let name = pattern::segments(below).next().unwrap_or_default();
        let anchors = MARKS_OF_SECRETS.matching(name);
        let marks = anchors.filter(move |anchor| pattern::matches(anchor.pattern, below));
        marks.map(move |anchor| (root, APPLICATIONS[anchor.application]))
    })
}

fn secrets_at(
    root: &ZnodePath,
    application: &'static KnownApplication,
) -> impl Iterator<Item = PathPattern> + use<> {
    // A star in a name would be part of the pattern.
    let names = root
        .segments()
        .map(|name| if name.contains('*') { "*" } else { name });
    secrets_below(names.flat_map(|name| ["/", name]).collect(), application)
}

/// `root` is a pattern, and empty for `/`.
fn secrets_below(
    root: String,
    application: &'static KnownApplication,
) -> impl Iterator<Item = PathPattern> {
    application.secrets.iter().filter_map(move |secret| {
        let pattern = match secret.strip_prefix("../") {
            Some(secret) if root.ends_with("**") => format!("{root}/{secret}"),
            Some(secret) => format!("{}/{secret}", root.rsplit_once('/')?.0),
            None => format!("{root}/{secret}"),
        };
        PathPattern::parse(&pattern).ok()
    })
}

/// Each ancestor of a path with the rest of the path.
fn splits(path: &ZnodePath) -> impl Iterator<Item = (&str, &str)> {
    let text = path.as_str();
    let slashes = text.bytes().enumerate().filter(|(_, byte)| *byte == b'/');
    slashes.map(|(index, _)| (&text[..index.max(1)], &text[index + 1..]))
}

/// The entries at or below a path.
pub(crate) fn within<'a, T>(
    map: &'a OrdMap<ZnodePath, T>,
    top: &'a ZnodePath,
) -> impl Iterator<Item = (&'a ZnodePath, &'a T)> {
    // No valid name sorts before a space.
    let later = top
        .child(" ")
        .into_iter()
        .flat_map(|first| map.range(first..));
    let below = later.take_while(|(path, _)| path.is_within(top));
    map.get_key_value(top).into_iter().chain(below)
}
