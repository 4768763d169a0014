//! An index of the roots of known applications, which tells which application owns a path.
//!
//! - A *mark* is a znode that is typical of an application, and a *signature* is a set of marks. A
//!   *root* is a znode that has all the marks of one signature below it.
//! - The *owner* of a path is the application at the nearest root whose description covers the
//!   path. A few applications also own siblings of their root.
//! - A *possible root* lacks some marks, but they may be in a subtree that the mirror leaves out.
//!   Its application is a *possible owner*.
//! - An application whose root is `/` owns only the children that its description lists. It is the
//!   *neighbour* of the paths that have no owner.
//!
//! Updates are cheap: for a changed znode that is not a mark, only the names in its path are
//! compared.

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

/// The first segment of a mark's pattern. A name is compared with it to rule out most marks
/// cheaply.
struct Anchor {
    /// The first segment of `pattern`.
    segment: &'static str,
    pattern: &'static str,
    /// The index of the mark's application in `APPLICATIONS`.
    application: usize,
}

/// A lookup table of anchors, indexed by the first byte of their patterns.
struct Anchors(Vec<Vec<Anchor>>);

/// The anchors of all marks. An update needs all of them, because any mark may appear or disappear.
static ALL_MARKS: LazyLock<Anchors> =
    LazyLock::new(|| Anchors::of_marks(|application| signatures(application).flatten().collect()));
/// The anchors of the first mark of each signature. These are enough for the first scan, which sees
/// every znode.
static FIRST_MARKS: LazyLock<Anchors> = LazyLock::new(|| {
    Anchors::of_marks(|application| {
        signatures(application)
            .filter_map(<[Mark]>::first)
            .collect()
    })
});
/// The anchors of the marks that identify a znode with secrets below it.
static MARKS_OF_SECRETS: LazyLock<Anchors> = LazyLock::new(|| {
    Anchors::of_marks(|application| application.signatures_of_secrets().flatten().collect())
});

/// The `owned_siblings` of all applications.
static OWNED_SIBLING_NAMES: LazyLock<Vec<&str>> = LazyLock::new(|| {
    let names = APPLICATIONS
        .iter()
        .flat_map(|application| application.owned_siblings);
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

/// The roots of the known applications in one tree. Each application is stored as its index in
/// `APPLICATIONS`. A clone costs a few pointers.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct ApplicationRoots {
    /// The roots whose marks are all present, each with its applications.
    recognized: OrdMap<ZnodePath, BTreeSet<usize>>,
    /// The roots of the applications that keep secrets. They have a set of their own because every
    /// request needs them.
    with_secrets: OrdSet<(ZnodePath, usize)>,
    /// The possible roots. Each maps its applications to the left-out subtree that may contain the
    /// missing marks.
    possible: OrdMap<ZnodePath, BTreeMap<usize, ZnodePath>>,
}

/// An application that may own a path, but cannot be recognised because a subtree is left out. The
/// path is protected as if the application were recognised, but no verdict relies on this guess.
pub(crate) struct PossibleOwner {
    /// The application, or `None` if the root itself is left out and so may belong to any
    /// application.
    application: Option<&'static KnownApplication>,
    /// The top of the subtree that the application would own.
    pub(crate) top: ZnodePath,
    /// The top of the left-out subtree that may contain the application's marks.
    left_out: ZnodePath,
}

impl PossibleOwner {
    /// Returns an unknown owner for a path in a left-out subtree, because such a subtree may
    /// contain the root of any application.
    fn of_left_out_path(tree: &Tree, path: &ZnodePath) -> Option<Self> {
        let top = tree.left_out_at(path).filter(LeftOut::may_have_children)?;
        Some(Self {
            application: None,
            top: top.path.clone(),
            left_out: top.path,
        })
    }

    pub(crate) fn protection(&self) -> Protection {
        Protection::PossibleApplication {
            application: self.application.map(|known| Verbatim::new(known.name)),
            top: (&self.left_out).into(),
        }
    }
}

impl ApplicationRoots {
    /// Adds to `candidates` each application that has a mark beginning with this name. The first
    /// scan calls this for every znode.
    pub(crate) fn add_candidates(name: &str, candidates: &mut BTreeSet<usize>) {
        for anchor in FIRST_MARKS.matching(name) {
            candidates.insert(anchor.application);
        }
    }

    /// Checks whether a znode is the root of any of the candidate applications, and adds it to the
    /// index if so.
    pub(crate) fn add(&mut self, path: &ZnodePath, znode: &Znode, candidates: BTreeSet<usize>) {
        for application in candidates {
            self.examine(path, Some(znode), application);
        }
    }

    /// Updates the index after a change of the tree. Returns the tops of the subtrees in which an
    /// application has appeared or disappeared.
    pub(crate) fn update(
        &mut self,
        tree: &Tree,
        differences: &[Difference],
    ) -> BTreeSet<ZnodePath> {
        // A changed znode matters only if it is a mark, or lies on the way to one. Each of its
        // ancestors may be the root of that mark.
        let mut candidates = BTreeSet::new();
        for Difference { path, .. } in differences {
            for (root, below) in ancestors_with_rest(path) {
                let name = pattern::segments(below).next().unwrap_or_default();
                let anchors = ALL_MARKS.matching(name);
                let marks = anchors.filter(|anchor| pattern::leads_to(anchor.pattern, below));
                candidates.extend(marks.map(|anchor| (root, anchor.application)));
            }
        }

        // Examine each candidate once, however many of its marks have changed.
        let mut changed = BTreeSet::new();
        for (root, application) in candidates {
            if let Ok(root) = ZnodePath::parse(root)
                && self.examine(&root, tree.get(&root), application)
            {
                // If the application also owns siblings of its root, the change affects the whole
                // parent.
                let has_siblings = !APPLICATIONS[application].owned_siblings.is_empty();
                changed.insert(match root.parent() {
                    Some(parent) if has_siblings => parent,
                    _ => root,
                });
            }
        }
        changed
    }

    /// Decides whether a znode is a root or a possible root of an application, and stores the
    /// result. `znode` is `None` if it was deleted. Returns whether either answer has changed.
    fn examine(&mut self, path: &ZnodePath, znode: Option<&Znode>, application: usize) -> bool {
        let description = APPLICATIONS[application];

        let has_secrets = znode.is_some_and(|znode| description.keeps_secrets_in(path, znode));
        self.set_has_secrets(path, application, has_secrets);

        let is_root = znode.is_some_and(|znode| description.is_root(znode));
        let left_out = znode
            .filter(|_| !is_root)
            .and_then(|znode| description.left_out_marks(path, znode));

        let possible_changed = self.set_possible(path, application, left_out);
        let recognized_changed = self.set_recognized(path, application, is_root);
        possible_changed || recognized_changed
    }

    fn set_has_secrets(&mut self, root: &ZnodePath, application: usize, has_secrets: bool) {
        let entry = (root.clone(), application);
        if !has_secrets {
            self.with_secrets.remove(&entry);
        } else if !self.with_secrets.contains(&entry) {
            self.with_secrets.insert(entry);
        }
    }

    /// Stores whether a path is a root of an application. Returns whether the index has changed.
    fn set_recognized(&mut self, path: &ZnodePath, application: usize, is_root: bool) -> bool {
        let known = self.recognized.get(path);
        if is_root == known.is_some_and(|applications| applications.contains(&application)) {
            return false;
        }

        let mut applications = known.cloned().unwrap_or_default();
        if is_root {
            applications.insert(application);
        } else {
            applications.remove(&application);
        }

        let applications = (!applications.is_empty()).then_some(applications);
        set_entry(&mut self.recognized, path, applications);
        true
    }

    /// Stores whether a path is a possible root of an application. `left_out` is the subtree that
    /// may contain the missing marks, or `None` if the path is not a possible root. Returns whether
    /// the index has changed.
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
        within(&self.recognized, top).flat_map(|(root, applications)| {
            applications
                .iter()
                .map(move |application| (root, APPLICATIONS[*application]))
        })
    }

    /// Whether a path belongs to a known application, or may belong to one whose marks are left
    /// out.
    pub(crate) fn may_own(&self, tree: &Tree, path: &ZnodePath) -> bool {
        self.owner(path).is_some() || self.possible_owner(tree, path).is_some()
    }

    /// Returns the roots that are not part of another root, parents first. For example, it omits
    /// the locks inside an instance of Accumulo.
    pub(crate) fn outermost(&self) -> Vec<(ZnodePath, &'static KnownApplication)> {
        let top = ZnodePath::root();
        let mut outermost = Vec::new();
        for (root, application) in self.within(&top) {
            if !self.is_inner_root(root, application) {
                outermost.push((root.clone(), application));
            }
        }
        outermost
    }

    /// Whether a root lies within another root of the same application, or of an application that
    /// embeds it.
    fn is_inner_root(&self, root: &ZnodePath, application: &KnownApplication) -> bool {
        self.enclosing_roots(root).any(|(outer, below, other)| {
            let is_related =
                other.name == application.name || other.embedded.contains(&application.name);
            outer != *root && is_related && other.owns(&outer, below)
        })
    }

    /// Returns patterns for the znodes in which the applications keep keys or passwords. These
    /// znodes need not exist yet.
    pub(crate) fn secrets(&self) -> impl Iterator<Item = PathPattern> {
        let roots = self.with_secrets.iter();
        roots.flat_map(|(root, application)| secrets_at(root, APPLICATIONS[*application]))
    }

    /// Returns patterns for the secrets of any application whose root may be in a left-out subtree.
    /// The audit log and the recording may still have data from the time when that subtree was
    /// mirrored.
    pub(crate) fn left_out_secrets(leave_out: &LeaveOut) -> impl Iterator<Item = PathPattern> {
        leave_out.tops().iter().flat_map(|top| {
            let top = top.to_string();
            let top = top.trim_end_matches("/**");
            let (parent, _) = top.rsplit_once('/').unwrap_or_default();

            // If the top is itself a root, its application may also keep secrets in siblings of the
            // top.
            let secrets = APPLICATIONS.iter().flat_map(|known| known.secrets);
            let in_siblings = secrets.filter_map(|secret| secret.strip_prefix("../"));
            let patterns = in_siblings.map(|secret| format!("{parent}/{secret}"));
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
        self.recognized.contains_key(root)
    }

    /// Adds to `found` the directories in which the applications at or below `top` have locks or
    /// queues, including empty directories.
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

    /// Returns the application that owns a path. The nearest root decides, and the path need not
    /// exist.
    pub(crate) fn owner(&self, path: &ZnodePath) -> Option<&'static KnownApplication> {
        self.owner_with_top(path)
            .map(|(application, _)| application)
    }

    /// Returns the nearest root whose application owns a path, or is rooted at it.
    pub(crate) fn root_of(
        &self,
        path: &ZnodePath,
    ) -> Option<(ZnodePath, &'static KnownApplication)> {
        let mut roots = self.enclosing_roots(path);
        let found = roots
            .find(|(root, below, application)| below.is_empty() || application.owns(root, below));
        found.map(|(root, _, application)| (root, application))
    }

    /// Returns the registration znodes of an application's members, if only the application's
    /// leader consumes this queue. The list is empty while the application is stopped. Returns
    /// `None` for other queues, and if the console cannot list the members.
    pub(crate) fn possible_consumers<'a>(
        &self,
        tree: &'a Tree,
        queue: &ZnodePath,
    ) -> Option<Vec<&'a Znode>> {
        let (root, _, application) =
            self.enclosing_roots(queue)
                .find(|(_, below, application)| {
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

    /// Returns the reason why a path is protected. It comes from the path's [owner](Self::owner) in
    /// its present mode, or else from its [possible owner](Self::possible_owner).
    pub(crate) fn protection(
        &self,
        tree: &Tree,
        path: &ZnodePath,
        at: Timestamp,
    ) -> Option<Protection> {
        let Some(application) = self.owner(path) else {
            return Some(self.possible_owner(tree, path)?.protection());
        };

        let mut roots = self.enclosing_roots(path);
        let root = roots.find(|(root, below, other)| other.owns(root, below));
        let mode = root.and_then(|(root, ..)| application.mode(tree, &root, at));

        // A leader's znode should be ephemeral. If it is persistent and no known mode explains
        // that, the usual advice may be wrong.
        let is_persistent = tree.get(path).is_some_and(Znode::is_persistent);
        if mode.is_none() && is_persistent && self.is_leader_znode(path) {
            let known = "It names the leader of its application, but it is persistent instead of ephemeral.";
            return Some(application.protection_with(application.unknown_mode(known)));
        }

        Some(application.protection(mode))
    }

    /// Whether an application holds an election at this path in which the leader creates a single
    /// znode.
    fn is_leader_znode(&self, path: &ZnodePath) -> bool {
        self.recipes_at(path).any(|(_, recipe)| {
            matches!(
                recipe.structure,
                Structure::Lock(LockKind::Election, HolderRule::Znode { .. })
            )
        })
    }

    /// Returns the [owner](Self::owner) of a path and the top of the owned subtree. That top is
    /// usually the application's root. If the root is `/`, it is the child that leads to the path.
    /// For a path in an owned sibling of the root, it is that sibling.
    pub(crate) fn owner_with_top(
        &self,
        path: &ZnodePath,
    ) -> Option<(&'static KnownApplication, ZnodePath)> {
        let mut roots = self.enclosing_roots(path);
        let Some((root, below, application)) =
            roots.find(|(root, below, application)| application.owns(root, below))
        else {
            return self.owner_by_sibling(path);
        };

        Some((application, owned_top(root, below)))
    }

    /// Returns the application that may own a path although it is not recognised, because its marks
    /// may be in a left-out subtree. The path need not exist.
    pub(crate) fn possible_owner(&self, tree: &Tree, path: &ZnodePath) -> Option<PossibleOwner> {
        if !tree.root().is_partial() {
            return None;
        }

        self.possible_owner_by_ancestor(path)
            .or_else(|| PossibleOwner::of_left_out_path(tree, path))
            .or_else(|| self.possible_owner_by_sibling(tree, path))
    }

    /// Finds the nearest possible root at or above a path whose application would own that path.
    fn possible_owner_by_ancestor(&self, path: &ZnodePath) -> Option<PossibleOwner> {
        let mut ancestors = std::iter::successors(Some(path.clone()), ZnodePath::parent);
        ancestors.find_map(|root| {
            let below = path.as_str()[root.as_str().len()..].trim_start_matches('/');
            let mut applications = self.possible.get(&root)?.iter();
            let (application, left_out) = applications
                .find(|(application, _)| APPLICATIONS[**application].owns(&root, below))?;

            Some(PossibleOwner {
                application: Some(APPLICATIONS[*application]),
                left_out: left_out.clone(),
                top: owned_top(root, below),
            })
        })
    }

    /// Like [`Self::owner_by_sibling`], but the sibling only needs to be a possible root, or to be
    /// left out.
    fn possible_owner_by_sibling(&self, tree: &Tree, path: &ZnodePath) -> Option<PossibleOwner> {
        ancestors_with_rest(path).find_map(|(parent, below)| {
            // Look for a name in the path that an application uses for a sibling of its root.
            let name = pattern::segments(below).next();
            let name = name.filter(|name| OWNED_SIBLING_NAMES.contains(name))?;
            let mut applications = APPLICATIONS.iter();
            let index = applications.position(|known| known.owned_siblings.contains(&name))?;

            // Then look for a sibling that may be that root, because all or part of it is left out.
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

    /// Finds the application that owns a path because the path is at or below one of its
    /// `owned_siblings`. Also returns the path of that sibling.
    fn owner_by_sibling(&self, path: &ZnodePath) -> Option<(&'static KnownApplication, ZnodePath)> {
        let mut named = ancestors_with_rest(path).filter_map(|(parent, below)| {
            let name = pattern::segments(below).next()?;
            OWNED_SIBLING_NAMES
                .contains(&name)
                .then_some((parent, name))
        });

        named.find_map(|(parent, name)| {
            let parent = ZnodePath::parse(parent).ok()?;
            let mut roots = self.within(&parent);
            let (_, application) = roots.find(|(root, application)| {
                application.owned_siblings.contains(&name) && root.depth() == parent.depth() + 1
            })?;
            Some((application, parent.child(name).ok()?))
        })
    }

    /// Returns the application whose root is `/`, if the path has no owner. At `/` an application
    /// owns only the children that its description lists. That list may be incomplete, so the path
    /// may belong to the application after all.
    pub(crate) fn neighbour(&self, path: &ZnodePath) -> Option<&'static KnownApplication> {
        let at_top = self.recognized.get(&ZnodePath::root())?.iter();
        let mut applications = at_top.map(|application| APPLICATIONS[*application]);
        applications.find(|application| !application.shares_root && self.owner(path).is_none())
    }

    /// The recipes that applications have at a path.
    pub(in crate::recognize::recipes) fn recipes_at<'a>(
        &'a self,
        path: &'a ZnodePath,
    ) -> impl Iterator<Item = (&'static KnownApplication, &'static Recipe)> {
        self.enclosing_roots(path)
            .flat_map(|(_, below, application)| {
                let recipes = application.recipes.iter();
                let here =
                    recipes.filter(move |(directories, _)| pattern::matches(directories, below));
                here.map(move |(_, recipe)| (application, *recipe))
            })
    }

    /// Returns the roots at or above a path, the nearest first. Each comes with the rest of the
    /// path below it, and with its application.
    fn enclosing_roots<'a>(
        &'a self,
        path: &'a ZnodePath,
    ) -> impl Iterator<Item = (ZnodePath, &'a str, &'static KnownApplication)> {
        let start = (!self.recognized.is_empty()).then(|| path.clone());
        std::iter::successors(start, ZnodePath::parent).flat_map(move |root| {
            let below = path.as_str()[root.as_str().len()..].trim_start_matches('/');
            let applications = self.recognized.get(&root).into_iter().flatten();
            applications.map(move |application| (root.clone(), below, APPLICATIONS[*application]))
        })
    }
}

/// Returns the top of the subtree that an application owns: its root, or if the root is `/`, the
/// first segment of `below`.
fn owned_top(root: ZnodePath, below: &str) -> ZnodePath {
    let first = pattern::segments(below).next().filter(|_| root.is_root());
    first.and_then(|name| root.child(name).ok()).unwrap_or(root)
}

/// Whether a znode at this path may be a mark of an application that keeps secrets. Only the names
/// are compared.
pub fn may_mark_secrets(path: &ZnodePath) -> bool {
    marked_roots(path).next().is_some()
}

/// Returns the secrets of the applications for which this znode is a mark. Once the znode is
/// deleted, the console may no longer recognise these secrets.
pub fn secrets_marked_by(tree: &Tree, path: &ZnodePath) -> Vec<PathPattern> {
    let secrets = marked_roots(path).filter_map(|(root, application)| {
        let root = ZnodePath::parse(root).ok()?;
        application
            .keeps_secrets_in(&root, tree.get(&root)?)
            .then(|| secrets_at(&root, application))
    });
    secrets.flatten().collect()
}

/// Checks whether this path matches a mark that identifies an application with secrets. Returns
/// each ancestor that would then be the root, together with the application. The other marks of the
/// signature are not checked.
fn marked_roots(path: &ZnodePath) -> impl Iterator<Item = (&str, &'static KnownApplication)> {
    ancestors_with_rest(path).flat_map(|(root, below)| {
        let name = pattern::segments(below).next().unwrap_or_default();
        let anchors = MARKS_OF_SECRETS.matching(name);
        let marks = anchors.filter(move |anchor| pattern::matches(anchor.pattern, below));
        marks.map(move |anchor| (root, APPLICATIONS[anchor.application]))
    })
}

/// Returns the patterns for the secrets of an application that has this root.
fn secrets_at(
    root: &ZnodePath,
    application: &'static KnownApplication,
) -> impl Iterator<Item = PathPattern> + use<> {
    // A `*` in a name would be read as a wildcard, so such a name is replaced by a wildcard for the
    // whole segment.
    let names = root
        .segments()
        .map(|name| if name.contains('*') { "*" } else { name });
    secrets_below(names.flat_map(|name| ["/", name]).collect(), application)
}

/// Returns the patterns for an application's secrets below `root`, which is itself a pattern. The
/// empty string stands for `/`.
fn secrets_below(
    root: String,
    application: &'static KnownApplication,
) -> impl Iterator<Item = PathPattern> {
    application.secrets.iter().filter_map(move |secret| {
        // A secret that begins with `../` lies in a sibling of the root. A root that ends with `**`
        // already matches its own parent.
        let pattern = match secret.strip_prefix("../") {
            Some(secret) if root.ends_with("**") => format!("{root}/{secret}"),
            Some(secret) => format!("{}/{secret}", root.rsplit_once('/')?.0),
            None => format!("{root}/{secret}"),
        };
        PathPattern::parse(&pattern).ok()
    })
}

/// Splits a path at each slash, into an ancestor and the rest of the path below that ancestor.
fn ancestors_with_rest(path: &ZnodePath) -> impl Iterator<Item = (&str, &str)> {
    let text = path.as_str();
    let slashes = text.bytes().enumerate().filter(|(_, byte)| *byte == b'/');
    // The ancestor before the first slash is the root, which keeps that slash.
    slashes.map(|(index, _)| (&text[..index.max(1)], &text[index + 1..]))
}

/// Returns the entries of a map whose keys are at or below `top`.
pub(crate) fn within<'a, T>(
    map: &'a OrdMap<ZnodePath, T>,
    top: &'a ZnodePath,
) -> impl Iterator<Item = (&'a ZnodePath, &'a T)> {
    // No valid name sorts before a space, so the range of descendants starts at the child with that
    // name.
    let later = top
        .child(" ")
        .into_iter()
        .flat_map(|first| map.range(first..));
    let below = later.take_while(|(path, _)| path.is_within(top));
    map.get_key_value(top).into_iter().chain(below)
}
