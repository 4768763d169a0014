//! Shows what a declared recipe would recognise before it is saved.

use std::sync::Arc;

use zooscope_protocol::ZnodePath;
use zooscope_protocol::access::redact::{Reader, Redact};
use zooscope_protocol::fact::protection::Protection;
use zooscope_protocol::tree::recipe::{Declaration, RecipeTrial, TrialMatch};

use super::Query;
use super::znodes::recipe;
use crate::recognize::members::{
    DeclarationError, Declarations, DeclaredRecipe, Directory, MemberIndex, MemberIndexes,
};
use crate::recognize::recipes::{Detection, detect};
use crate::revision::Revision;
use crate::{saturating_u32, set_entry};

const MAX_MATCHES: usize = 10;
const MAX_HOLDERS: usize = 3;

/// The locks and queues that a declaration would recognise.
#[derive(Debug, Clone)]
pub struct TrialQuery {
    pub declaration: Declaration,
    /// The declaration as it is written in the configuration. It is copied into the answer.
    pub toml: String,
}

impl Query for TrialQuery {
    type Answer = Result<RecipeTrial, DeclarationError>;

    fn answer(&self, revision: &Revision, _: &dyn Reader) -> Self::Answer {
        let declared = DeclaredRecipe::new(self.declaration.clone())?;
        trial(revision, declared, self.toml.clone())
    }
}

/// The error quotes only the declaration, so it has nothing to redact.
impl Redact for DeclarationError {
    fn redact(&mut self, _: &dyn Reader) {}
}

/// Tries one declaration by itself, and visits only the subtrees that its path can match. `toml` is
/// the declaration as it is written in the configuration.
///
/// # Errors
/// The same as for [`Declarations::with`].
pub fn trial(
    revision: &Revision,
    declared: DeclaredRecipe,
    toml: String,
) -> Result<RecipeTrial, DeclarationError> {
    if !declared.has_names() {
        return Ok(annotation_trial(revision, &declared, toml));
    }

    let declarations = Declarations::default().with(declared)?;
    let mut trial = RecipeTrial {
        toml,
        ..RecipeTrial::default()
    };
    for path in declarations.directories(&revision.tree) {
        let Some((znode, declared)) = revision.tree.get(&path).zip(declarations.of(&path)) else {
            continue;
        };
        // An ephemeral znode cannot have children.
        if znode.child_count() == 0 && znode.is_ephemeral() && !declared.is_single_znode() {
            continue;
        }

        // The children of a left-out directory are unknown, so no recipe can be recognised there.
        if znode.is_left_out() {
            continue;
        }

        trial.paths += 1;
        let protection = protection(revision.full(), &path);
        trial.protected += u32::from(protection.is_some());
        // Further matches are only counted. Like a listed match, a directory counts as recognised
        // if it is empty or has a child that fits the declaration.
        if trial.matches.len() == MAX_MATCHES {
            let mut children = znode.child_map().iter();
            let is_recognised = znode.child_count() == 0
                || children.any(|(name, child)| declared.classify(name, child.znode()).is_some());
            trial.recognised += u32::from(is_recognised);
            continue;
        }

        let found = TrialMatch {
            protection: protection.map(|protection| Box::new(protection.into())),
            ..match_directory(revision, declared, &path)
        };
        trial.recognised += u32::from(found.members > 0 || found.others == 0);
        trial.matches.push(found);
    }

    Ok(trial)
}

/// Lists the detected locks and queues that a declaration would cover if it describes no layout,
/// but only sets limits, a note or the like.
fn annotation_trial(revision: &Revision, declared: &DeclaredRecipe, toml: String) -> RecipeTrial {
    let locks = revision.locks().map(|(path, _)| path);
    let queues = revision.queues().map(|(path, _)| path);
    let mut paths: Vec<&ZnodePath> = locks
        .chain(queues)
        .filter(|path| declared.covers(path))
        .collect();
    paths.sort_unstable();

    let describe = |path: &&ZnodePath| {
        let lock = super::lock(revision, path, MAX_HOLDERS).unwrap_or_default();
        let depth = super::queue(revision, path).map_or(0, |queue| queue.depth);

        TrialMatch {
            path: (*path).clone(),
            members: lock.held_by + lock.waiter_count + depth,
            waiting: lock.waiter_count + depth,
            holders: lock.holders,
            today: recipe(revision, path),
            ..TrialMatch::default()
        }
    };

    RecipeTrial {
        paths: saturating_u32(paths.len()),
        recognised: saturating_u32(paths.len()),
        protected: 0,
        matches: paths.iter().take(MAX_MATCHES).map(describe).collect(),
        toml,
    }
}

/// Returns the reason why the console never acts on the lock or queue that it already recognises at
/// this path, without the declaration.
fn protection(revision: &Revision, path: &ZnodePath) -> Option<Protection> {
    let znode = revision.tree.get(path)?;
    let mut indexes = revision.catalog.member_indexes.clone();
    if indexes
        .get(path)
        .is_some_and(|index| index.declared.is_some())
    {
        set_entry(&mut indexes, path, MemberIndex::of(path, znode, None));
    }

    let directory = Directory::at(&revision.tree, &indexes, path)?;
    match detect(
        &directory,
        &revision.catalog.applications,
        &revision.catalog.roles,
        &Declarations::default(),
    )? {
        Detection::Lock(lock) => lock.recipe.protection(),
        Detection::Queue(queue) => queue.recipe.protection(),
    }
}

fn match_directory(
    revision: &Revision,
    declared: &Arc<DeclaredRecipe>,
    path: &ZnodePath,
) -> TrialMatch {
    let tree = &revision.tree;
    let mut found = TrialMatch {
        path: path.clone(),
        today: recipe(revision, path),
        ..TrialMatch::default()
    };

    let index = tree
        .get(path)
        .and_then(|znode| MemberIndex::of(path, znode, Some(declared)));
    let indexes: MemberIndexes = index
        .into_iter()
        .map(|index| (path.clone(), index))
        .collect();
    let Some(directory) = Directory::at(tree, &indexes, path) else {
        return found;
    };

    let members = directory.member_count(declared.member_kind());
    found.members = saturating_u32(members);
    found.others = saturating_u32(directory.znode.child_count().saturating_sub(members));

    match detect(
        &directory,
        &revision.catalog.applications,
        &revision.catalog.roles,
        &Declarations::default(),
    ) {
        Some(Detection::Lock(lock)) if lock.recipe.declared.is_some() => {
            found.members = lock.counts.held_by + lock.counts.waiter_count;
            found.waiting = lock.counts.waiter_count;
            found.holders = lock.rule.holders(&directory, MAX_HOLDERS);
        }
        Some(Detection::Queue(queue)) if queue.recipe.declared.is_some() => {
            found.waiting = queue.depth;
        }
        _ => {}
    }

    found
}
