//! The `[[policy]]` rules: permissions and requirements by role and path.
//!
//! Any rule that denies wins. Otherwise the most specific rule with `allow` decides instead of the
//! default roles, and the most specific rule with `require` sets the requirements. The most
//! specific rule is the one with the longest literal path. In a tie, a rule that names the cluster
//! wins, and then the earlier rule.

use std::collections::BTreeSet;
use std::time::Duration;

use strum::IntoEnumIterator as _;
use zooscope_model::ClusterState;
use zooscope_protocol::action::operation;
use zooscope_protocol::action::refusal::AccessRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::zookeeper::path_pattern::glob_matches;
use zooscope_protocol::{PathPattern, Role, ZnodePath};

use super::permission::Permission;
use super::visibility::Visibility;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Policy {
    /// The rules, in the order of the configuration.
    pub rules: Vec<Rule>,
    pub masks: Vec<Mask>,
    /// Whether the automatic masks for the keys and passwords of known applications are turned off.
    pub shows_application_secrets: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rule {
    /// A pattern for the names of the clusters.
    pub cluster: String,
    pub path: PathPattern,
    /// The permissions that the rule grants to each role. If this is set, all other writes are
    /// refused.
    pub allow: Option<Vec<(Role, BTreeSet<Permission>)>>,
    /// The permissions that the rule denies to each role. A denial also applies to all lower roles.
    pub deny: Vec<(Role, BTreeSet<Permission>)>,
    pub require: Option<Requirements>,
    /// The permissions that `require` applies to. Default: all.
    pub applies_to: BTreeSet<Permission>,
}

/// The conditions that an action must meet, besides the user having the permission.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Requirements {
    pub reason: bool,
    /// The ticket must match all of these patterns.
    pub tickets: BTreeSet<String>,
    /// The number of approvals that the action needs: 0 or 1.
    pub approvals: u8,
    /// Whether the operator must confirm by typing the name of the target.
    pub typed_confirmation: bool,
    /// The user must have authenticated within this time.
    pub step_up: Option<Duration>,
    pub rates: BTreeSet<RateLimit>,
}

/// How many actions a user may execute in a period.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct RateLimit {
    pub max_actions: u32,
    pub period: Duration,
    /// The origin of the limit: the path of its rule, or `limits`.
    pub rule: String,
}

/// Hides the data of znodes from roles below `min_role`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mask {
    /// A pattern for the names of the clusters.
    pub cluster: String,
    pub path: PathPattern,
    pub min_role: Role,
}

/// Detects copies that would expose hidden or masked znodes.
#[derive(Debug)]
pub struct Exposure {
    /// One pair for each reader who is restricted at the source: what the reader may see at the
    /// source, and what they may see at the target.
    readers: Vec<(Visibility, Visibility)>,
}

impl Exposure {
    pub fn reveals(&self, from: &ZnodePath, to: &ZnodePath) -> bool {
        self.readers.iter().any(|(source, target)| {
            !source.can_see(from) && target.can_see(to)
                || !source.can_see_data(from) && target.can_see_data(to)
        })
    }
}

impl Requirements {
    /// Merges in the requirements that apply at another path.
    pub fn merge(&mut self, other: &Self) {
        self.reason |= other.reason;
        self.tickets.extend(other.tickets.iter().cloned());
        self.approvals = self.approvals.max(other.approvals);
        self.typed_confirmation |= other.typed_confirmation;
        self.step_up = self.step_up.into_iter().chain(other.step_up).min();
        self.rates.extend(other.rates.iter().cloned());
    }
}

impl From<Requirements> for operation::Requirements {
    fn from(requirements: Requirements) -> Self {
        let millis = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        Self {
            reason: requirements.reason,
            tickets: requirements.tickets.into_iter().collect(),
            approvals: requirements.approvals,
            typed: requirements.typed_confirmation,
            step_up_ms: requirements.step_up.map(millis),
            ..Self::default()
        }
    }
}

impl Rule {
    fn matches(&self, cluster: &str, path: &ZnodePath) -> bool {
        glob_matches(&self.cluster, cluster) && self.path.covers(path)
    }

    fn specificity(&self) -> (usize, bool) {
        (self.path.literal_length(), !self.cluster.contains('*'))
    }

    fn denies(&self, role: Role, permission: Permission) -> bool {
        self.deny
            .iter()
            .any(|(denied, permissions)| role <= *denied && permissions.contains(&permission))
    }

    fn allows(&self, role: Role, permission: Permission) -> bool {
        let mut allow = self.allow.iter().flatten();
        allow.any(|(allowed, permissions)| role >= *allowed && permissions.contains(&permission))
    }
}

impl Policy {
    pub fn has_approval_rule(&self) -> bool {
        let mut requirements = self.rules.iter().filter_map(|rule| rule.require.as_ref());
        requirements.any(|required| required.approvals > 0)
    }

    /// Returns whether declaring a recipe at or below `top` could change whether removing a znode
    /// there needs a second person's approval. That is possible because the permission depends on
    /// the kind of znode: a lock's holder needs `release`, but the same znode without the recipe
    /// needs `delete`, and a rule may require approval for only one of them.
    ///
    /// Also returns true if a rule requires approval for declaring recipes, because the console has
    /// no way to approve a change of settings.
    pub fn kind_decides_approval(&self, cluster: Option<&str>, top: &ZnodePath) -> bool {
        use Permission::{DeadLetter, Delete, Evict, Fix, GiveBack, Release, Replay, Requeue};
        let removals = BTreeSet::from([
            Release, Evict, Fix, Requeue, GiveBack, DeadLetter, Replay, Delete,
        ]);

        // Only rules with requirements matter, and only if their subtree overlaps that of `top`.
        let rules = self.rules.iter().filter(|rule| {
            let own = rule.path.literal_prefix();
            rule.require.is_some()
                && cluster.is_none_or(|cluster| glob_matches(&rule.cluster, cluster))
                && (own.is_within(top) || top.is_within(&own))
        });
        let needs_approval = |rule: &Rule| rule.require.as_ref().is_some_and(|it| it.approvals > 0);
        let (for_removals, others): (Vec<&Rule>, Vec<&Rule>) =
            rules.partition(|rule| !rule.applies_to.is_disjoint(&removals));

        // A rule that covers only some kinds of removal makes the kind matter, even if it requires
        // no approval itself, because it can override a rule that does.
        let is_partial = |rule: &&Rule| !rule.applies_to.is_superset(&removals);
        let is_for_settings = |rule: &Rule| rule.applies_to.contains(&Permission::DeclareRecipe);
        for_removals.iter().any(|rule| needs_approval(rule)) && for_removals.iter().any(is_partial)
            || others
                .into_iter()
                .any(|rule| needs_approval(rule) && is_for_settings(rule))
    }

    /// Masks each path at which a known application could keep secrets. This is for code that reads
    /// files without finding out where the applications were.
    pub fn mask_possible_secrets(&mut self, cluster: &str) {
        if self.shows_application_secrets {
            return;
        }
        self.masks
            .extend(ClusterState::possible_secrets().map(|path| Mask {
                cluster: cluster.to_owned(),
                path,
                min_role: Role::Admin,
            }));
    }

    /// Checks that a role has a permission at a path. Returns the requirements that apply there, or
    /// the reason for the refusal.
    pub fn check(
        &self,
        role: Role,
        permission: Permission,
        cluster: &str,
        path: &ZnodePath,
    ) -> Result<Requirements, AccessRefusal> {
        if let Some(why) = self.denial_reason(role, permission, cluster, path) {
            return Err(why);
        }
        // `allow` and `require` apply only to writes.
        if !permission.writes() {
            return check_role(permission, role).map(|()| Requirements::default());
        }

        match self.most_specific(cluster, path, |rule| rule.allow.is_some()) {
            None => check_role(permission, role)?,
            Some(rule) if rule.allows(role, permission) => {}
            Some(rule) => {
                let rule = Verbatim::new(rule.path.to_string());
                return Err(AccessRefusal::RuleDoesNotAllow {
                    rule,
                    permission,
                    role,
                });
            }
        }

        let applies = |rule: &Rule| rule.require.is_some() && rule.applies_to.contains(&permission);
        Ok(self
            .most_specific(cluster, path, applies)
            .and_then(|rule| rule.require.clone())
            .unwrap_or_default())
    }

    /// Returns whether a rule for this path allows the permission explicitly. `*` allows all
    /// permissions, but does not count as explicit.
    ///
    /// A rule that is too broad does not count either, because it was evidently written for other
    /// znodes. If the path belongs to a known application, `application_top` is the root of that
    /// application, and a rule is too broad if it also covers the parent of this root. For any
    /// other path, a rule is too broad if a more specific rule with `allow` matches too.
    pub fn allows_by_name(
        &self,
        role: Role,
        permission: Permission,
        cluster: &str,
        path: &ZnodePath,
        application_top: Option<&ZnodePath>,
    ) -> bool {
        let outside = application_top.and_then(ZnodePath::parent);
        let deciding = self.most_specific(cluster, path, |rule| rule.allow.is_some());
        let is_broad = |rule: &Rule| match &outside {
            Some(outside) => rule.path.covers(outside),
            None => deciding.is_some_and(|deciding| rule.specificity() < deciding.specificity()),
        };
        // A rule can allow `view` only through `*`, so that permission identifies the rules that
        // use `*`.
        let names =
            |rule: &Rule| rule.allows(role, permission) && !rule.allows(role, Permission::View);

        let mut rules = self.rules.iter();
        rules.any(|rule| names(rule) && rule.matches(cluster, path) && !is_broad(rule))
    }

    /// Returns the most specific matching rule. If several are equally specific, the first one
    /// wins.
    fn most_specific(
        &self,
        cluster: &str,
        path: &ZnodePath,
        filter: impl Fn(&Rule) -> bool,
    ) -> Option<&Rule> {
        let rules = self
            .rules
            .iter()
            .rev()
            .filter(|rule| rule.matches(cluster, path) && filter(rule));
        rules.max_by_key(|rule| rule.specificity())
    }

    /// Returns sample paths for checking permissions on a whole family of locks, such as
    /// `/locks/order-*`, including locks that don't exist yet.
    ///
    /// Rules may treat some locks of the family differently. So the result has the pattern itself,
    /// and one sibling path for each segment of a rule's path that could match a lock of the
    /// family.
    pub fn examples_of(&self, family: &ZnodePath) -> Vec<ZnodePath> {
        fn ends(glob: &str) -> Option<(&str, &str)> {
            Some((glob.split_once('*')?.0, glob.rsplit_once('*')?.1))
        }
        // Two patterns can match the same name only if their texts before the first `*` are
        // compatible, and also their texts after the last `*`.
        let may_overlap = |glob: &&str| match (ends(family.name()), ends(glob)) {
            (None, _) => false,
            (_, None) => glob_matches(family.name(), glob),
            (Some((start, end)), Some((other_start, other_end))) => {
                glob.contains(|c| c != '*')
                    && (start.starts_with(other_start) || other_start.starts_with(start))
                    && (end.ends_with(other_end) || other_end.ends_with(end))
            }
        };

        let names = self
            .rules
            .iter()
            .flat_map(|rule| rule.path.as_path().segments());
        let siblings = names
            .filter(may_overlap)
            .filter_map(|name| family.parent()?.child(name).ok());
        siblings.chain([family.clone()]).collect()
    }

    /// Names the rule that denies the permission, if there is one.
    pub fn denial_reason(
        &self,
        role: Role,
        permission: Permission,
        cluster: &str,
        path: &ZnodePath,
    ) -> Option<AccessRefusal> {
        // A denial of `data` is a mask, so it covers the subtree.
        let applies = |rule: &&Rule| match permission {
            Permission::Data => {
                glob_matches(&rule.cluster, cluster) && rule.path.covers_tree_of(path)
            }
            _ => rule.matches(cluster, path),
        };

        let mut rules = self.rules.iter().filter(applies);
        let rule = rules.find(|rule| rule.denies(role, permission))?;
        let rule = Verbatim::new(rule.path.to_string());
        Some(AccessRefusal::RuleDenies {
            rule,
            permission,
            role,
        })
    }

    /// Returns whether a rule gives the role this permission at any path of a cluster.
    pub fn allows_anywhere(&self, role: Role, permission: Permission, cluster: &str) -> bool {
        self.rules
            .iter()
            .any(|rule| glob_matches(&rule.cluster, cluster) && rule.allows(role, permission))
    }

    pub fn visibility(&self, role: Role, cluster: &str) -> Visibility {
        let matches_cluster = |pattern: &str| glob_matches(pattern, cluster);
        let denied = |permission| {
            let rules = self
                .rules
                .iter()
                .filter(move |rule| rule.denies(role, permission));
            rules
                .filter(move |rule| matches_cluster(&rule.cluster))
                .map(|rule| rule.path.clone())
        };

        let masks = self
            .masks
            .iter()
            .filter(|mask| role < mask.min_role && matches_cluster(&mask.cluster));

        // The quota znodes of a hidden subtree are hidden too, because they reveal its path, its
        // number of znodes and its size.
        let quota = |pattern: PathPattern| {
            PathPattern::parse(format!("/zookeeper/quota{pattern}").trim_end_matches('/')).ok()
        };
        let quotas = denied(Permission::View).filter_map(quota);

        Visibility {
            hidden: denied(Permission::View).chain(quotas).collect(),
            masked: masks
                .map(|mask| mask.path.clone())
                .chain(denied(Permission::Data).map(PathPattern::with_descendants))
                .collect(),
        }
    }

    /// Returns whether moving an item to the dead letters would expose it to a role that may not
    /// see it. The role could either see the dead letter, or read the item's path in the dead
    /// letter's `origin` znode.
    pub fn exposes_dead_letter(&self, cluster: &str, item: &ZnodePath, origin: &ZnodePath) -> bool {
        let dead_letter = origin.parent().unwrap_or_else(ZnodePath::root);
        Role::iter()
            .map(|role| self.visibility(role, cluster))
            .any(|visibility| {
                let reveals_path =
                    visibility.can_see(&dead_letter) || visibility.can_see_data(origin);
                !visibility.can_see(item) && reveals_path
                    || !visibility.can_see_data(item) && visibility.can_see_data(&dead_letter)
            })
    }

    /// Returns the check for copies from the cluster `from` to the cluster `to`. It considers each
    /// role as a reader, and also the audit log with its own masks. If the source cluster is
    /// unknown, the rules of the target cluster apply to the source too.
    pub fn exposure(&self, from: Option<&str>, to: &str, audit_masks: &[PathPattern]) -> Exposure {
        let from = from.unwrap_or(to);
        let audit = Visibility {
            hidden: Vec::new(),
            masked: audit_masks.to_vec(),
        };

        let roles =
            Role::iter().map(|role| (self.visibility(role, from), self.visibility(role, to)));
        let readers = roles.chain([(audit.clone(), audit)]);
        Exposure {
            readers: readers
                .filter(|(source, _)| !source.is_unrestricted())
                .collect(),
        }
    }

    /// Whether a role may see everything in all clusters.
    pub fn is_unrestricted(&self, role: Role) -> bool {
        let hides = |rule: &Rule| {
            rule.denies(role, Permission::View) || rule.denies(role, Permission::Data)
        };
        !self.rules.iter().any(hides) && !self.masks.iter().any(|mask| role < mask.min_role)
    }
}

/// Checks that the role has the permission by default, ignoring all rules. The refusal is always
/// the same, so it doesn't reveal whether a rule for a hidden path exists.
pub(super) fn check_role(permission: Permission, role: Role) -> Result<(), AccessRefusal> {
    let needed = permission.min_role();
    if role >= needed {
        return Ok(());
    }
    Err(AccessRefusal::RoleTooLow {
        permission,
        role,
        needed,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::policy::tests::policy;

    fn allows(policy: &Policy, role: Role, permission: Permission, path: &str) -> bool {
        policy
            .check(role, permission, "c", &ZnodePath::parse(path).unwrap())
            .is_ok()
    }

    #[test]
    fn empty_policy_uses_default_roles() {
        for permission in Permission::iter() {
            for role in Role::iter() {
                let allowed = allows(&Policy::default(), role, permission, "/a");
                assert_eq!(
                    allowed,
                    role >= permission.min_role(),
                    "{role} {permission:?}"
                );
            }
        }
    }

    #[test]
    fn denial_wins_over_most_specific_rule() {
        let policy = policy(
            "[[policy]]\npath = '/locks/**'\nallow = { operator = ['release'] }\n\
             [[policy]]\npath = '/locks/pay/**'\nallow = { admin = ['release'] }\n\
             [[policy]]\npath = '/locks/scratch/**'\nallow = { operator = ['*'] }\n\
             [[policy]]\npath = '/locks/*/frozen'\ndeny = { admin = ['*'] }\n\
             [[policy]]\npath = '/q/**'\ndeny = { operator = ['delete', 'requeue'], viewer = ['view'] }\n\
             [[policy]]\ncluster = 'other'\npath = '/only/**'\ndeny = { admin = ['*'] }",
        );

        use Role::{Admin, Operator, Viewer};

        for (role, permission, path, allowed) in [
            (Operator, Permission::Release, "/locks/a", true),
            (Viewer, Permission::Release, "/locks/a", false),
            (Operator, Permission::Revoke, "/locks/a", false),
            (Operator, Permission::Release, "/locks/pay/x", false),
            (Admin, Permission::Release, "/locks/pay/x", true),
            (Admin, Permission::Delete, "/locks/pay/x", false),
            (Operator, Permission::Delete, "/locks/scratch/x", true),
            (Admin, Permission::Release, "/locks/scratch/frozen", false),
            (Admin, Permission::View, "/locks/scratch/frozen", false),
            (Operator, Permission::Requeue, "/q/1", false),
            (Admin, Permission::Requeue, "/q/1", true),
            (Operator, Permission::DeadLetter, "/q/1", true),
            (Viewer, Permission::View, "/q/1", false),
            (Operator, Permission::View, "/q/1", true),
            (Admin, Permission::Delete, "/only/x", true),
            (Viewer, Permission::View, "/locks/a", true),
        ] {
            assert_eq!(
                allows(&policy, role, permission, path),
                allowed,
                "{role} {permission:?} {path}"
            );
        }
    }

    #[test]
    fn masks_and_denied_data_cover_the_subtree() {
        let policy = policy(
            "[[mask]]\npath = '/secrets'\n\
             [[mask]]\npath = '/apps/*/keys'\n\
             [[policy]]\npath = '/staff'\ndeny = { operator = ['data'] }",
        );
        let visibility = policy.visibility(Role::Operator, "c");

        for (path, is_shown) in [
            ("/secrets", false),
            ("/secrets/db/password", false),
            ("/secrets-dead-letter/letter-1", false),
            ("/apps/shop/keys/tls", false),
            ("/staff/ann", false),
            ("/", true),
            ("/secrets2/db", true),
            ("/apps/shop", true),
            ("/staffing", true),
        ] {
            let path = ZnodePath::parse(path).unwrap();
            assert_eq!(visibility.can_see_data(&path), is_shown, "{path}");
        }

        assert!(!allows(
            &policy,
            Role::Operator,
            Permission::Data,
            "/staff/ann"
        ));
        assert!(allows(&policy, Role::Admin, Permission::Data, "/staff/ann"));
    }

    #[test]
    fn allow_does_not_cover_the_subtree() {
        let policy = policy("[[policy]]\npath = '/tmp'\nallow = { operator = ['delete'] }");

        assert!(allows(&policy, Role::Operator, Permission::Delete, "/tmp"));
        assert!(!allows(
            &policy,
            Role::Operator,
            Permission::Delete,
            "/tmp/a"
        ));
    }

    #[test]
    fn kind_decides_only_where_removals_need_different_approvals() {
        let decides = |actions: &str, require: &str, top: &str| {
            policy(&format!(
                "[[policy]]\npath = '/pay/**'\n{actions}\nrequire = {{ {require} }}"
            ))
            .kind_decides_approval(Some("c"), &ZnodePath::parse(top).unwrap())
        };

        for actions in ["release", "delete", "declare_recipe"] {
            let actions = format!("actions = ['{actions}']");
            assert!(decides(&actions, "approvals = 1", "/pay/ledger"));
            assert!(decides(&actions, "approvals = 1", "/"));
            assert!(!decides(&actions, "approvals = 1", "/shop"));
            assert!(!decides(&actions, "reason = true", "/pay/ledger"));
        }
        assert!(!decides("", "approvals = 1", "/pay/ledger"));
        assert!(!decides(
            "actions = ['set_acl']",
            "approvals = 1",
            "/pay/ledger"
        ));
    }

    #[test]
    fn rule_naming_the_cluster_wins_a_tie() {
        let policy = policy(
            "[[policy]]\npath = '/a/**'\nallow = { operator = ['release'] }\n\
             [[policy]]\npath = '/a/**'\nallow = { admin = ['*'] }\n\
             [[policy]]\ncluster = 'c'\npath = '/a/**'\nallow = { admin = ['requeue'] }",
        );
        let path = ZnodePath::parse("/a/b").unwrap();

        let min_role = |cluster: &str| {
            let allowed = |role: &Role| {
                policy
                    .check(*role, Permission::Release, cluster, &path)
                    .is_ok()
            };
            Role::iter().filter(allowed).min()
        };

        assert_eq!(
            min_role("c"),
            None,
            "the last rule, which names the cluster"
        );

        assert_eq!(
            min_role("d"),
            Some(Role::Operator),
            "the first rule for all clusters"
        );
    }

    #[test]
    fn most_specific_applicable_rule_sets_requirements() {
        let policy = policy(
            "[[policy]]\npath = '/a/**'\nrequire = { ticket = 'INC-*' }\n\
             [[policy]]\npath = '/a/b/**'\nactions = ['delete']\nrequire = { reason = true }",
        );

        let requirements = |permission, path: &str| {
            policy
                .check(
                    Role::Admin,
                    permission,
                    "c",
                    &ZnodePath::parse(path).unwrap(),
                )
                .unwrap()
        };

        assert!(
            requirements(Permission::Release, "/a/b/c")
                .tickets
                .contains("INC-*")
        );
        assert_eq!(
            requirements(Permission::Delete, "/a/b/c"),
            Requirements {
                reason: true,
                ..Requirements::default()
            }
        );
        assert_eq!(
            requirements(Permission::Release, "/b"),
            Requirements::default()
        );

        assert_eq!(
            requirements(Permission::View, "/a/b"),
            Requirements::default()
        );
    }
}
