//! The paths at which an action needs its permissions.

use std::collections::BTreeSet;
use std::ops::Bound;

use zooscope_protocol::action::{
    Batch, Create, DeadLetter, GiveBack, Put, Requeue, Restore, SessionTarget, SetAcl, SetData,
};
use zooscope_protocol::{Action, Plan, Step, ZnodePath};

pub use zooscope_protocol::Permission;

/// The paths that an action names, with their parents.
pub fn named_paths(action: &Action) -> BTreeSet<ZnodePath> {
    with_parents(action_paths(action))
}

/// The paths that a plan reads, checks or writes.
pub fn plan_paths(plan: &Plan) -> impl Iterator<Item = &ZnodePath> {
    plan.work
        .steps
        .iter()
        .flat_map(step_paths)
        .chain(action_paths(&plan.work.action))
}

/// The paths of a plan with their parents.
pub fn affected_paths(plan: &Plan) -> BTreeSet<ZnodePath> {
    let mut paths = with_parents(plan_paths(plan));
    paths.insert(plan.scope.clone());
    if let Action::DeleteTree(target) = &plan.work.action {
        paths.extend(target.path.parent());
    }
    paths
}

/// The znodes that an undo deletes. The rules for `delete` apply to them in addition to those for
/// `restore`.
pub fn deleted_by_undo(plan: &Plan) -> impl Iterator<Item = &ZnodePath> {
    let is_undo = matches!(plan.work.action, Action::Restore(_));
    let deleted = plan.work.steps.iter().filter_map(Step::deletes);
    deleted.filter(move |_| is_undo)
}

/// The znodes that a plan creates, changes or deletes.
pub fn written_paths(plan: &Plan) -> impl Iterator<Item = &ZnodePath> {
    plan.work.steps.iter().filter_map(|step| match step {
        Step::SetData { path, .. } | Step::SetAcl { path, .. } => Some(path),
        step => step.deletes().or_else(|| step.creates()),
    })
}

// The next two functions name every field, so that they stop compiling when a field is added.

fn action_paths(action: &Action) -> Vec<&ZnodePath> {
    match action {
        Action::Release(target)
        | Action::Revoke(target)
        | Action::Fix(target)
        | Action::Replay(target)
        | Action::Delete(target)
        | Action::DeleteTree(target)
        | Action::SetData(SetData { target, data: _ })
        | Action::SetAcl(SetAcl {
            target,
            acl_version: _,
            acl: _,
        })
        | Action::Requeue(Requeue {
            target,
            to: _,
            priority: _,
            not_before: _,
        })
        | Action::GiveBack(GiveBack {
            target,
            to: _,
            force: _,
        }) => vec![&target.path],
        Action::DeadLetter(DeadLetter { target, to }) => {
            [&target.path].into_iter().chain(to).collect()
        }
        Action::Put(Put {
            queue,
            data: _,
            priority: _,
            not_before: _,
            id: _,
        }) => vec![queue],
        Action::Create(Create {
            path,
            data: _,
            mode: _,
        }) => vec![path],
        // The paths of an import, copy or move can be in two clusters, so they are taken from the
        // steps of its plan instead.
        Action::Import(_)
        | Action::Copy(_)
        | Action::Move(_)
        | Action::Evict(SessionTarget { session: _ })
        | Action::Restore(Restore {
            audit_id: _,
            allow_reorder: _,
        }) => Vec::new(),
        Action::Batch(Batch { actions }) => actions.iter().flat_map(action_paths).collect(),
    }
}

fn step_paths(step: &Step) -> Vec<&ZnodePath> {
    match step {
        Step::Pin { path, czxid: _ }
        | Step::Touch { path, version: _ }
        | Step::Delete { path, version: _ }
        | Step::RequestRelease { path, version: _ }
        | Step::TryLock { path }
        | Step::RaiseCounter { path, by: _ }
        | Step::Check { path, version: _ }
        | Step::SetData {
            path,
            version: _,
            sha256: _,
            size: _,
        }
        | Step::SetAcl {
            path,
            acl_version: _,
            acl: _,
        }
        | Step::Recreate {
            path,
            sha256: _,
            size: _,
        } => vec![path],
        Step::Move { from, prefix: path }
        | Step::Rename { from, path }
        | Step::CreateDirectory { path, acl_of: from }
        | Step::Create {
            prefix: path,
            data: _,
            acl_of: from,
            mode: _,
        } => vec![from, path],
        Step::CreateOrigin {
            path,
            of,
            queue,
            prefix,
        } => vec![path, of, queue, prefix],
    }
}

/// Adds the parent of each path, because creating or deleting a znode changes its parent. The
/// exception is a path that is an ancestor of other listed paths, such as a queue that is listed
/// with its items. Only the znodes below it are created or deleted, so its own parent is not
/// affected.
fn with_parents<'a>(paths: impl IntoIterator<Item = &'a ZnodePath>) -> BTreeSet<ZnodePath> {
    let mut paths: BTreeSet<ZnodePath> = paths.into_iter().cloned().collect();

    // The descendants of a path sort directly after its text with a slash. Listing all ancestors
    // instead would take memory quadratic in the length of a path, before any role is checked.
    let texts: BTreeSet<&str> = paths.iter().map(ZnodePath::as_str).collect();
    let has_descendant = |path: &ZnodePath| {
        let prefix = [path.as_str(), "/"].concat();
        let mut later = texts.range::<str, _>((Bound::Included(&*prefix), Bound::Unbounded));
        later.next().is_some_and(|text| text.starts_with(&prefix))
    };

    let parents = parents_of(paths.iter().filter(|path| !has_descendant(path)));
    paths.extend(parents);
    paths
}

/// Returns the parent of each path. For consecutive siblings, the parent is returned only once.
fn parents_of<'a>(paths: impl Iterator<Item = &'a ZnodePath>) -> Vec<ZnodePath> {
    let mut last = None;
    let is_new = |path: &&'a ZnodePath| {
        let directory = match path.as_str().rsplit_once('/') {
            Some((directory, _)) if !path.is_root() => Some(directory),
            _ => None,
        };
        std::mem::replace(&mut last, directory) != directory
    };

    paths.filter(is_new).filter_map(ZnodePath::parent).collect()
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;
    use zooscope_protocol::{Role, SessionId, Target, Zxid};

    use super::*;

    fn path(path: &str) -> ZnodePath {
        ZnodePath::parse(path).unwrap()
    }

    fn target(text: &str) -> Target {
        Target {
            path: path(text),
            czxid: Zxid(1),
            version: 0,
            session: None,
        }
    }

    #[test]
    fn viewers_have_no_permission_that_writes() {
        let mut writing = Permission::iter().filter(|permission| permission.writes());
        assert!(writing.all(|permission| permission.min_role() > Role::Viewer));
    }

    #[test]
    fn action_needs_permission_of_its_type() {
        let release = Action::Release(target("/a/b"));
        assert_eq!(release.permissions(), BTreeSet::from([Permission::Release]));

        let evict = Action::Evict(SessionTarget {
            session: SessionId(1),
        });
        let both = BTreeSet::from([Permission::Evict, Permission::Release]);
        assert_eq!(evict.permissions(), both);

        let batch = |actions| Action::Batch(Batch { actions });
        let delete = Action::Delete(target("/a/c"));
        let expected = BTreeSet::from([Permission::Delete, Permission::Release]);
        assert_eq!(batch(vec![release, delete]).permissions(), expected);

        assert_eq!(
            batch(Vec::new()).permissions(),
            BTreeSet::from([Permission::Other])
        );
    }

    #[test]
    fn named_paths_include_targets_and_their_parents() {
        let letter = DeadLetter {
            target: target("/q/item"),
            to: Some(path("/letters/q")),
        };
        let expected = ["/q/item", "/q", "/letters/q", "/letters"].map(path);

        assert_eq!(
            named_paths(&Action::DeadLetter(letter)),
            BTreeSet::from(expected)
        );
    }
}
