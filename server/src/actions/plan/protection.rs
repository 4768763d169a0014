//! Guards protected znodes, such as those of a known application. They may be changed only if a
//! rule of the policy names the action explicitly, not through `*`. Otherwise the refusal suggests
//! the rules that would allow the change.

use std::collections::{BTreeMap, BTreeSet};
use std::iter::successors;

use zooscope_changes::{ProtectedZnodes, common_ancestor, to_u32};
use zooscope_model::{Revision, recipe_directory};
use zooscope_protocol::action::refusal::{AccessRefusal, ZnodeRefusal};
use zooscope_protocol::api::cluster_settings::ClusterOrigin;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::protection::{DirectoryKind, MissingRules, RulePath};
use zooscope_protocol::{Permission, Refusal, ZnodePath};

use crate::access::Need;
use crate::actions::caller::Caller;

/// The protected znodes that an operation would change in one cluster, and the permissions that no
/// rule grants for them by name.
#[derive(Default)]
struct RefusedZnodes<'a> {
    all: BTreeSet<&'a ZnodePath>,
    /// The znodes in `all` for which no rule allows the action by name.
    paths: BTreeSet<&'a ZnodePath>,
    permissions: BTreeSet<Permission>,
}

/// A group of protected znodes that one suggested rule can cover.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct RuleGroup {
    top: ZnodePath,
    /// The depth of the root znodes of the group's applications. A rule that reaches above this
    /// depth is too broad.
    root_depth: Option<usize>,
}

/// Fails if no rule allows the change of a protected znode by name. The refusal suggests the
/// missing rules.
///
/// A rule forbids all actions that it does not name, so each suggested rule also names the
/// operation's other `needs` at its path.
pub(super) fn check_protection(
    caller: &Caller,
    protected: &[ProtectedZnodes],
    needs: &[Need],
) -> Result<(), Refusal> {
    let authorizer = &caller.app.authorizer;
    let policy = authorizer.configured_policy();
    let role = caller.principal.role;

    let mut protection = None;
    let mut by_cluster = BTreeMap::<&str, RefusedZnodes<'_>>::new();
    for znodes in protected {
        let refused = by_cluster.entry(&znodes.cluster).or_default();
        refused.all.extend(&znodes.paths);

        for path in &znodes.paths {
            if !authorizer.allows_by_name(&policy, role, znodes.permission, &znodes.cluster, path) {
                protection.get_or_insert(&znodes.protection);
                refused.permissions.insert(znodes.permission);
                refused.paths.insert(path);
            }
        }
    }
    let Some(protection) = protection.cloned() else {
        return Ok(());
    };

    // The demo has no configuration file, so its refusal suggests no rules.
    let flags = &caller.app.config.flags;
    if flags.demo {
        return Err(ZnodeRefusal::ProtectedRecipe { protection }.into());
    }

    by_cluster.retain(|_, refused| !refused.paths.is_empty());
    let mut rules = Vec::new();
    for (cluster, refused) in by_cluster {
        rules.push(missing_rules(&caller.in_cluster(cluster)?, refused, needs));
    }

    let has_saved_cluster = caller
        .app
        .clusters()
        .iter()
        .any(|cluster| cluster.config.origin == ClusterOrigin::Saved);
    Err(AccessRefusal::NotAllowedByName {
        protection,
        rules,
        role,
        has_config_file: flags.config.is_some(),
        needs_edit_clusters: has_saved_cluster && caller.app.config.edit_clusters.is_none(),
    }
    .into())
}

fn missing_rules(caller: &Caller, mut refused: RefusedZnodes<'_>, needs: &[Need]) -> MissingRules {
    let revision = caller.mirror.current();
    let mut groups = BTreeMap::<RuleGroup, Vec<ZnodePath>>::new();
    for &path in &refused.paths {
        let group = group_of(&revision, path, &refused.all);
        groups.entry(group).or_default().push(path.clone());
    }

    let mut paths = Vec::new();
    for (group, mut members) in groups {
        // If the only znode is an item of a queue, widen the rule to the whole queue. A job plans
        // each item separately, and the suggested rule must cover all of them.
        if let [item] = members.as_slice() {
            members.extend(queue_directory(&revision, item));
        }
        let top = common_ancestor(&members).unwrap_or(group.top);

        for need in needs.iter().filter(|need| need.cluster == caller.name()) {
            if need.paths.iter().any(|path| path.is_within(&top)) {
                let writes = need.permissions.iter().filter(|needed| needed.writes());
                refused.permissions.extend(writes);
            }
        }
        // If `top` lies above the roots of the applications, `levels` is the distance down to them.
        // The rule must skip those levels, or it would count as too broad.
        paths.push(RulePath {
            levels: to_u32(group.root_depth.unwrap_or(0).saturating_sub(top.depth())),
            recursive: members.len() > 1,
            top: top.into(),
        });
    }

    MissingRules {
        cluster: Verbatim::new(caller.name()),
        permissions: Vec::from_iter(refused.permissions),
        paths,
    }
}

/// Returns the group that shares a suggested rule with `path`. Several applications are grouped
/// only inside a subtree that is changed as a whole, so that the rule leaves neighbouring
/// applications protected.
fn group_of(revision: &Revision, path: &ZnodePath, changed: &BTreeSet<&ZnodePath>) -> RuleGroup {
    let root = revision.application_top(path);
    let root_depth = root.as_ref().map(ZnodePath::depth);

    let start = root.or_else(|| queue_directory(revision, path));
    let start = start.unwrap_or_else(|| path.clone());
    let ancestors = successors(start.parent(), ZnodePath::parent);
    let top = ancestors.take_while(|path| changed.contains(path)).last();

    RuleGroup {
        top: top.unwrap_or(start),
        root_depth,
    }
}

fn queue_directory(revision: &Revision, item: &ZnodePath) -> Option<ZnodePath> {
    let parent = item.parent()?;
    let (kind, _) = recipe_directory(revision, &parent)?;
    (kind == DirectoryKind::Queue).then_some(parent)
}
