//! Checks the permissions of users. Every write to ZooKeeper needs a [`Permit`], which only
//! [`Authorizer::authorize`] creates.

use std::collections::{BTreeSet, HashMap, VecDeque};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;
use zooscope_cluster::Mirror;
use zooscope_host::error_chain;
use zooscope_host::tasks::run_blocking;
use zooscope_protocol::action::refusal::{AccessRefusal, ClusterRefusal, RequestRefusal};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::zookeeper::path_pattern::glob_matches;
use zooscope_protocol::{Capabilities, Plan, Refusal, Role, Step, ZnodePath};

use super::application_secrets::ApplicationSecrets;
use super::freeze::FreezeSwitch;
use super::password_guesses::PasswordGuesses;
use super::permission::Permission;
use super::policy::{Policy, RateLimit, Requirements, check_role};
use super::visibility::Visibility;
use super::{AuditDamage, Principal};

#[derive(Debug)]
pub struct Authorizer {
    policy: RwLock<Arc<Policy>>,
    application_secrets: ApplicationSecrets,
    /// The number of times that the policy or the rules of a cluster were replaced.
    change_count: AtomicU64,
    read_only: bool,
    /// Whether the console has an audit log. Without one, nothing can be muted or frozen.
    has_audit_log: bool,
    audit_damage: Arc<AuditDamage>,
    cluster_rules: RwLock<HashMap<String, ClusterRules>>,
    /// The rate limit that applies to each user, in addition to the limits of the policy.
    action_rate: RateLimit,
    pub freeze: FreezeSwitch,
    pub password_guesses: PasswordGuesses,
    rate_limiter: RateLimiter,
}

/// The settings of a cluster that restrict actions.
#[derive(Debug, Clone, Copy, Default)]
pub struct ClusterRules {
    /// Whether this is a production cluster, in which each action needs a reason.
    pub production: bool,
    pub read_only: bool,
}

/// The permissions that an operation requires at some paths of one cluster. An operation can have
/// several such needs.
#[derive(Debug, Clone)]
pub struct Need {
    pub cluster: String,
    pub permissions: BTreeSet<Permission>,
    pub paths: BTreeSet<ZnodePath>,
}

impl Need {
    /// Returns the need for the permission `delete` at these znodes and at their parents. Returns
    /// `None` if there are no znodes.
    pub fn to_delete<'a>(
        cluster: &str,
        znodes: impl IntoIterator<Item = &'a ZnodePath>,
    ) -> Option<Self> {
        let with_parent = |path: &ZnodePath| path.parent().into_iter().chain([path.clone()]);
        let paths: BTreeSet<_> = znodes.into_iter().flat_map(with_parent).collect();

        (!paths.is_empty()).then(|| Self {
            cluster: cluster.to_owned(),
            permissions: [Permission::Delete].into(),
            paths,
        })
    }
}

/// The user's input to satisfy the [`Requirements`] of an action.
#[derive(Debug, Clone, Copy)]
pub struct Justification<'a> {
    pub reason: &'a str,
    pub ticket: Option<&'a str>,
    /// Whether the user typed the confirmation that the plan asks for.
    pub confirmed: bool,
    /// Whether another person approved exactly this request.
    pub approved: bool,
}

/// The right to write to ZooKeeper once. Only [`Authorizer::authorize`] creates one:
///
/// ```compile_fail,E0451
/// use zooscope::access::Permit;
/// let forged = Permit { cluster: String::new(), paths: Default::default(), permissions: Default::default() };
/// ```
///
/// ```compile_fail,E0277
/// fn default<T: Default>() -> T { T::default() }
/// let forged: zooscope::access::Permit = default();
/// ```
///
/// and it cannot be used twice:
///
/// ```compile_fail,E0382
/// fn use_up(_: zooscope::access::Permit) {}
/// fn twice(permit: zooscope::access::Permit) {
///     use_up(permit);
///     use_up(permit);
/// }
/// ```
///
/// ```compile_fail,E0599
/// fn copy(permit: &zooscope::access::Permit) -> zooscope::access::Permit {
///     permit.clone()
/// }
/// ```
///
/// Correct use compiles:
///
/// ```
/// use zooscope::access::Permit;
/// fn use_up(_: Permit) {}
/// fn once(permit: Permit) {
///     use_up(permit);
/// }
/// ```
#[derive(Debug)]
#[must_use = "an unused permit has no effect"]
pub struct Permit {
    cluster: String,
    paths: BTreeSet<ZnodePath>,
    permissions: BTreeSet<Permission>,
}

impl Permit {
    /// A permit for one transaction of a job, which was authorized as a whole. `None` if the job's
    /// permit doesn't cover the paths.
    pub fn subset(&self, cluster: &str, paths: &BTreeSet<ZnodePath>) -> Option<Self> {
        self.covers(cluster, paths).then(|| Self {
            cluster: self.cluster.clone(),
            paths: paths.clone(),
            permissions: self.permissions.clone(),
        })
    }

    pub fn is_for(&self, cluster: &str) -> bool {
        self.cluster == cluster
    }

    pub fn covers(&self, cluster: &str, paths: &BTreeSet<ZnodePath>) -> bool {
        self.cluster == cluster
            && paths.is_subset(&self.paths)
            && !self.permissions.is_empty()
            && self
                .permissions
                .iter()
                .all(|permission| permission.writes())
    }
}

impl Authorizer {
    pub fn new(
        policy: Policy,
        read_only: bool,
        action_rate: RateLimit,
        freeze: FreezeSwitch,
    ) -> Self {
        Self {
            policy: RwLock::new(Arc::new(policy)),
            application_secrets: ApplicationSecrets::default(),
            change_count: AtomicU64::new(0),
            read_only,
            has_audit_log: true,
            audit_damage: Arc::default(),
            cluster_rules: RwLock::default(),
            action_rate,
            freeze,
            password_guesses: PasswordGuesses::default(),
            rate_limiter: RateLimiter::default(),
        }
    }

    #[must_use]
    pub fn with_capabilities(self, capabilities: Capabilities) -> Self {
        Self {
            has_audit_log: capabilities.audit_log,
            ..self
        }
    }

    #[must_use]
    pub fn with_audit_damage(self, audit_damage: Arc<AuditDamage>) -> Self {
        Self {
            audit_damage,
            ..self
        }
    }

    /// Keeps the masks for the secrets of applications in this data folder.
    #[must_use]
    pub fn with_saved_masks(self, data_dir: &Path) -> Self {
        Self {
            application_secrets: ApplicationSecrets::open(data_dir),
            ..self
        }
    }

    /// Registers a cluster: applies its rules, and masks the secrets of the applications that its
    /// mirror recognises or its chroot may be part of.
    pub fn add_cluster(
        &self,
        cluster: &str,
        chroot: &ZnodePath,
        rules: ClusterRules,
        mirror: Mirror,
    ) {
        self.cluster_rules.write().insert(cluster.to_owned(), rules);
        self.application_secrets.follow(cluster, chroot, mirror);
        self.change_count.fetch_add(1, Ordering::Relaxed);
    }

    /// Releases the mirror of a cluster. The cluster's masks stay, because the audit log may still
    /// contain its data.
    pub fn remove_cluster(&self, cluster: &str) {
        self.application_secrets.unfollow(cluster);
        self.change_count.fetch_add(1, Ordering::Relaxed);
    }

    fn rules_of(&self, cluster: &str) -> ClusterRules {
        self.cluster_rules
            .read()
            .get(cluster)
            .copied()
            .unwrap_or_default()
    }

    /// Regularly saves which applications exist, so that an application's secrets stay masked after
    /// it is deleted, even if that happens between two requests.
    pub async fn follow_application_secrets(self: Arc<Self>, stop: CancellationToken) {
        let mut seconds = tokio::time::interval(Duration::from_secs(1));
        let has_failed = Arc::new(AtomicBool::new(false));

        loop {
            let is_stopped = stop.run_until_cancelled(seconds.tick()).await.is_none();

            let (this, has_failed) = (self.clone(), has_failed.clone());
            let save = move || {
                let saved = this.application_secrets.save();
                if let (false, Err(error)) =
                    (has_failed.swap(saved.is_err(), Ordering::Relaxed), saved)
                {
                    tracing::warn!(error = %error_chain(&error), "cannot save the masks for the secrets of applications");
                }
            };
            run_blocking(save).await;

            if is_stopped {
                return;
            }
        }
    }

    /// Returns the policy as configured, without the masks for the secrets of known applications.
    pub fn configured_policy(&self) -> Arc<Policy> {
        self.policy.read().clone()
    }

    /// The configured policy, with masks for the secrets of known applications.
    pub fn policy(&self) -> Arc<Policy> {
        let mut policy = self.configured_policy();

        let masks = self.application_secrets.masks();
        if !policy.shows_application_secrets && !masks.is_empty() {
            Arc::make_mut(&mut policy).masks.extend(masks);
        }
        policy
    }

    /// Replaces the policy. Open streams apply the new one within a second. Rate limits keep their
    /// counts.
    pub fn replace_policy(&self, policy: Policy) {
        *self.policy.write() = Arc::new(policy);
        self.change_count.fetch_add(1, Ordering::Relaxed);
    }

    pub fn change_count(&self) -> u64 {
        self.change_count.load(Ordering::Relaxed) + self.audit_damage.change_count()
    }

    pub fn visibility(&self, principal: &Principal, cluster: &str) -> Visibility {
        self.policy().visibility(principal.role, cluster)
    }

    /// Checks permissions at all of these paths. Rate limits are not affected. Returns the
    /// requirements that the user must satisfy.
    pub fn check(
        &self,
        principal: &Principal,
        permissions: &BTreeSet<Permission>,
        paths: &BTreeSet<ZnodePath>,
        cluster: &str,
    ) -> Result<Requirements, Refusal> {
        let policy = self.policy();
        let role = principal.role;
        let visibility = policy.visibility(role, cluster);
        let mut requirements = Requirements::default();
        for permission in permissions.iter().copied() {
            self.check_actions_enabled(permission, cluster)?;
            if permission == Permission::Approve && principal.can_approve() {
                // An approver needs no particular role, but a rule can still deny the permission to
                // approve.
                let denial = paths
                    .iter()
                    .find_map(|path| policy.denial_reason(role, permission, cluster, path));
                if let Some(reason) = denial {
                    return Err(reason.into());
                }
                continue;
            }
            if paths.is_empty() {
                check_role(permission, role)?;
                continue;
            }

            for path in paths {
                if permission.writes() && !visibility.can_see(path) {
                    // The role is checked first, so that a user who lacks it gets the same answer
                    // for a hidden path as for a missing one.
                    check_role(permission, role)?;
                    return Err(AccessRefusal::PathsHidden { role }.into());
                }

                requirements.merge(&policy.check(role, permission, cluster, path)?);
            }

            if permission.writes() {
                requirements.rates.insert(self.action_rate.clone());
                if self.rules_of(cluster).production {
                    requirements.reason = true;
                }
            }
        }

        Ok(requirements)
    }

    /// Counts an export, and fails if the user has started too many lately. Each export adds an
    /// entry to the audit log, and a full disk would stop all actions.
    pub fn count_export(&self, principal: &Principal) -> Result<(), Refusal> {
        let limit = RateLimit {
            max_actions: 120,
            period: Duration::from_secs(600),
            rule: "exports".to_owned(),
        };

        let counted = self
            .rate_limiter
            .count_action(&principal.subject, &[limit].into());
        counted.map_err(|_| RequestRefusal::TooManyExports.into())
    }

    /// Counts a connection test, and fails if the user has tested or saved too many clusters
    /// lately. Each test makes the console connect to addresses of the user's choice.
    pub fn count_connection_test(&self, principal: &Principal) -> Result<(), Refusal> {
        let limit = RateLimit {
            max_actions: 15,
            period: Duration::from_secs(60),
            rule: "connection tests".to_owned(),
        };

        let counted = self
            .rate_limiter
            .count_action(&principal.subject, &[limit].into());
        counted.map_err(|_| ClusterRefusal::TooManyConnectionTests.into())
    }

    /// Like [`Self::check`], for all needs of an operation.
    pub fn check_all(
        &self,
        principal: &Principal,
        needs: &[Need],
    ) -> Result<Requirements, Refusal> {
        let mut requirements = Requirements::default();
        for need in needs {
            requirements.merge(&self.check(
                principal,
                &need.permissions,
                &need.paths,
                &need.cluster,
            )?);
        }
        Ok(requirements)
    }

    /// Checks one permission at one path. Without a path, the rules for all paths (`/**`) apply.
    pub fn check_at(
        &self,
        principal: &Principal,
        permission: Permission,
        path: Option<&ZnodePath>,
        cluster: &str,
    ) -> Result<(), Refusal> {
        let path = path.cloned().unwrap_or_else(ZnodePath::root);
        self.check(principal, &[permission].into(), &[path].into(), cluster)
            .map(drop)
    }

    /// Applies the checks that go beyond permissions at paths: a plan must not expose a dead letter
    /// or masked data, and only administrators may act on an unreadable znode.
    pub fn check_safeguards(
        &self,
        principal: &Principal,
        plan: &Plan,
        cluster: &str,
    ) -> Result<(), Refusal> {
        self.check_dead_letter_exposure(plan, cluster)?;
        self.check_unmasking(principal, plan, cluster)?;
        if let Some(znode) = plan.work.unreadable_znode()
            && principal.role < Role::Admin
        {
            let path = (&znode.path).into();
            return Err(AccessRefusal::UnreadableNeedsAdmin { path }.into());
        }

        Ok(())
    }

    /// Refuses a plan that would let the user read data that is masked for them.
    pub fn check_unmasking(
        &self,
        principal: &Principal,
        plan: &Plan,
        cluster: &str,
    ) -> Result<(), Refusal> {
        let visibility = self.visibility(principal, cluster);

        plan.work.steps.iter().try_for_each(|step| match step {
            Step::SetAcl { path, .. } => visibility.check_acl_change(path),
            Step::Move { from, prefix: to } | Step::Rename { from, path: to }
                if !visibility.can_see_data(from) && visibility.can_see_data(to) =>
            {
                Err(AccessRefusal::MoveUnmasksData { path: from.into() }.into())
            }
            _ => Ok(()),
        })
    }

    /// Returns whether a rule of `policy` explicitly allows the permission at this path. Protected
    /// znodes, such as those of a known application, may be changed only with such a rule.
    pub fn allows_by_name(
        &self,
        policy: &Policy,
        role: Role,
        permission: Permission,
        cluster: &str,
        path: &ZnodePath,
    ) -> bool {
        let revision = self.application_secrets.revision(cluster);
        let application_top = revision.and_then(|revision| revision.application_top(path));
        policy.allows_by_name(role, permission, cluster, path, application_top.as_ref())
    }

    /// Refuses to move an item to a dead letter directory in which more roles could see it. The
    /// rules for a queue also cover its default dead letter directory, but not a directory that
    /// `[[dead_letter]]` configures.
    fn check_dead_letter_exposure(&self, plan: &Plan, cluster: &str) -> Result<(), Refusal> {
        let policy = self.policy();
        let exposed = plan.work.steps.iter().find_map(|step| match step {
            Step::CreateOrigin { path, of, .. }
                if policy.exposes_dead_letter(cluster, of, path) =>
            {
                // `path` is the `origin` znode inside a dead letter, so the directory is two levels
                // up.
                path.parent()?.parent()
            }
            _ => None,
        });
        let Some(directory) = exposed else {
            return Ok(());
        };

        Err(AccessRefusal::DeadLetterExposed {
            directory: directory.into(),
        }
        .into())
    }

    /// Checks that a user has all these permissions at some path of a cluster. A user who lacks
    /// them gets no details about an action.
    pub fn check_anywhere(
        &self,
        principal: &Principal,
        permissions: &BTreeSet<Permission>,
        cluster: &str,
    ) -> Result<(), Refusal> {
        let policy = self.policy();
        let is_allowed =
            |permission: &Permission| policy.allows_anywhere(principal.role, *permission, cluster);
        if permissions.iter().all(is_allowed) {
            return permissions
                .iter()
                .try_for_each(|permission| self.check_actions_enabled(*permission, cluster));
        }
        // No rule grants all of the permissions, so the role must have them by default. A check
        // without paths tests just that.
        self.check(principal, permissions, &BTreeSet::new(), cluster)
            .map(drop)
    }

    /// Checks permissions and requirements, and counts the action for the rate limits. Returns a
    /// permit for each cluster that is written to.
    pub fn authorize(
        &self,
        principal: &Principal,
        needs: &[Need],
        justification: &Justification<'_>,
    ) -> Result<Vec<Permit>, Refusal> {
        let requirements = self.check_all(principal, needs)?;
        if requirements.reason && justification.reason.trim().is_empty() {
            return Err(AccessRefusal::ReasonRequired.into());
        }

        for pattern in &requirements.tickets {
            if !justification
                .ticket
                .is_some_and(|ticket| glob_matches(pattern, ticket.trim()))
            {
                return Err(AccessRefusal::TicketRequired {
                    pattern: Verbatim::new(pattern),
                }
                .into());
            }
        }

        if requirements.typed_confirmation && !justification.confirmed {
            return Err(AccessRefusal::ConfirmationRequired.into());
        }
        if let Some(max_age) = requirements.step_up
            && !principal.authenticated_within(max_age)
        {
            return Err(AccessRefusal::StepUpRequired {
                max_age_seconds: max_age.as_secs(),
            }
            .into());
        }

        if requirements.approvals > 0 && !justification.approved {
            return Err(AccessRefusal::ApprovalRequired.into());
        }

        self.rate_limiter
            .count_action(&principal.subject, &requirements.rates)?;

        let mut permits: Vec<Permit> = Vec::new();
        let writes = |need: &&Need| {
            need.permissions
                .iter()
                .any(|permission| permission.writes())
        };
        for need in needs.iter().filter(writes) {
            match permits
                .iter_mut()
                .find(|permit| permit.is_for(&need.cluster))
            {
                Some(permit) => {
                    permit.paths.extend(need.paths.iter().cloned());
                    permit.permissions.extend(&need.permissions);
                }
                None => permits.push(Permit {
                    cluster: need.cluster.clone(),
                    paths: need.paths.clone(),
                    permissions: need.permissions.clone(),
                }),
            }
        }
        Ok(permits)
    }

    /// Returns a permit for `paths` in place of one that was given for other paths. This is needed
    /// when an item has a new path since it was authorized, because it was requeued. Fails unless
    /// the user has the same permissions, with the same requirements, at the new paths.
    pub fn transfer_permit(
        &self,
        principal: &Principal,
        permit: &Permit,
        paths: BTreeSet<ZnodePath>,
    ) -> Result<Permit, Refusal> {
        let Permit {
            cluster,
            paths: before,
            permissions,
        } = permit;
        let requirements = |paths| self.check(principal, permissions, paths, cluster);
        if requirements(&paths)? != requirements(before)? {
            return Err(AccessRefusal::RulesDiffer.into());
        }

        Ok(Permit {
            cluster: cluster.clone(),
            paths,
            permissions: permissions.clone(),
        })
    }

    fn check_actions_enabled(&self, permission: Permission, cluster: &str) -> Result<(), Refusal> {
        let needs_audit_log = matches!(
            permission,
            Permission::Mute | Permission::Freeze | Permission::Unfreeze
        );
        if needs_audit_log && !self.has_audit_log {
            return Err(AccessRefusal::ReadOnlyMode.into());
        }
        if !permission.writes()
            && !matches!(
                permission,
                Permission::DeclareRecipe | Permission::SetLimits
            )
        {
            return Ok(());
        }
        if permission.writes() && self.rules_of(cluster).read_only {
            return Err(ClusterRefusal::ClusterIsReadOnly.into());
        }
        self.check_changes_enabled()
    }

    /// Fails while the whole console is read-only or frozen, or its audit log is damaged.
    pub fn check_changes_enabled(&self) -> Result<(), Refusal> {
        if self.read_only {
            return Err(AccessRefusal::ReadOnlyMode.into());
        }
        if let Some(refusal) = self.audit_damage.refusal() {
            return Err(refusal);
        }
        let Some(frozen) = self.freeze.frozen() else {
            return Ok(());
        };

        Err(AccessRefusal::ActionsFrozen {
            by: Verbatim::new(&frozen.by),
            at: frozen.at,
            reason: Verbatim::new(&frozen.reason),
        }
        .into())
    }
}

/// Counts actions per user and rule, so that new connections or sessions don't raise a limit.
#[derive(Debug, Default)]
struct RateLimiter {
    actions: Mutex<HashMap<(String, RateLimit), VecDeque<Instant>>>,
}

impl RateLimiter {
    const MAX_ENTRIES: usize = 20_000;
    /// The longest period that a rate limit can have.
    const MAX_AGE: Duration = Duration::from_secs(86_400);

    /// Counts an action under all of these limits, or under none if one of them is reached.
    fn count_action(&self, subject: &str, limits: &BTreeSet<RateLimit>) -> Result<(), Refusal> {
        let now = Instant::now();
        let key = |limit: &RateLimit| (subject.to_owned(), limit.clone());
        let mut actions = self.actions.lock();
        for limit in limits {
            let Some(times) = actions.get_mut(&key(limit)) else {
                continue;
            };

            while times
                .front()
                .is_some_and(|first| now.duration_since(*first) >= limit.period)
            {
                times.pop_front();
            }

            if times.len() >= limit.max_actions as usize
                && let Some(first) = times.front()
            {
                let wait = limit.period - now.duration_since(*first);
                return Err(AccessRefusal::RateExceeded {
                    max_actions: limit.max_actions,
                    period_seconds: limit.period.as_secs(),
                    wait_seconds: wait.as_secs() + 1,
                }
                .into());
            }
        }

        if actions.len() >= Self::MAX_ENTRIES {
            let is_recent = |last: &Instant| now.duration_since(*last) < Self::MAX_AGE;
            actions.retain(|_, times| times.back().is_some_and(is_recent));
        }

        if actions.len() >= Self::MAX_ENTRIES
            && let Some((oldest, _)) = actions
                .iter()
                .min_by_key(|(_, times)| times.back().copied())
        {
            let oldest = oldest.clone();
            actions.remove(&oldest);
        }

        for limit in limits {
            actions.entry(key(limit)).or_default().push_back(now);
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;
    use zooscope_protocol::RefusalCode;
    use zooscope_protocol::Role::{self, Admin, Operator, Viewer};

    use super::*;
    use crate::access::tests::principal;

    fn authorizer(toml: &str, read_only: bool) -> (tempfile::TempDir, Authorizer) {
        let folder = tempfile::tempdir().unwrap();
        let actions = RateLimit {
            max_actions: 10,
            period: Duration::from_secs(60),
            rule: "limits".into(),
        };

        let freeze = FreezeSwitch::open(folder.path()).unwrap();
        let policy = crate::config::policy::tests::policy(toml);
        let authorizer = Authorizer::new(policy, read_only, actions, freeze);

        let production = ClusterRules {
            production: true,
            read_only: false,
        };
        authorizer
            .cluster_rules
            .write()
            .insert("prod".to_owned(), production);
        (folder, authorizer)
    }

    fn paths(paths: &[&str]) -> BTreeSet<ZnodePath> {
        paths
            .iter()
            .map(|path| ZnodePath::parse(path).unwrap())
            .collect()
    }

    fn code(
        authorizer: &Authorizer,
        role: Role,
        permission: Permission,
        at: &[&str],
    ) -> Option<RefusalCode> {
        let permit = authorizer.authorize_one(
            &principal("ann", role),
            &[permission].into(),
            &paths(at),
            "c",
            &JUSTIFIED,
        );
        permit.err().map(|refusal| refusal.code)
    }

    const JUSTIFIED: Justification<'static> = Justification {
        reason: "why",
        ticket: None,
        confirmed: true,
        approved: false,
    };

    impl Authorizer {
        fn authorize_one(
            &self,
            principal: &Principal,
            permissions: &BTreeSet<Permission>,
            paths: &BTreeSet<ZnodePath>,
            cluster: &str,
            justification: &Justification<'_>,
        ) -> Result<Permit, Refusal> {
            let need = Need {
                cluster: cluster.to_owned(),
                permissions: permissions.clone(),
                paths: paths.clone(),
            };
            let permit = self.authorize(principal, &[need], justification)?.pop();

            // Permissions that write nothing get no permit.
            Ok(permit.unwrap_or_else(|| Permit {
                cluster: cluster.to_owned(),
                paths: BTreeSet::new(),
                permissions: BTreeSet::new(),
            }))
        }
    }

    #[test]
    fn permissions_by_role_and_policy() {
        type IsAllowed = fn(Role, Permission) -> bool;

        let policies: [(&str, IsAllowed); 6] = [
            ("", |role, permission| role >= permission.min_role()),
            (
                "[[policy]]\npath = '/**'\ndeny = { admin = ['*'] }",
                |_, _| false,
            ),
            (
                "[[policy]]\npath = '/x/**'\ndeny = { viewer = ['*'] }",
                |role, permission| role > Viewer && role >= permission.min_role(),
            ),
            (
                "[[policy]]\npath = '/x/**'\nallow = { operator = ['*'] }",
                |role, permission| {
                    if permission.writes() {
                        role >= Operator
                    } else {
                        role >= permission.min_role()
                    }
                },
            ),
            (
                "[[policy]]\npath = '/x/**'\nallow = { admin = ['release'] }",
                |role, permission| {
                    if permission.writes() {
                        role == Admin && permission == Permission::Release
                    } else {
                        role >= permission.min_role()
                    }
                },
            ),
            (
                "[[policy]]\npath = '/elsewhere/**'\ndeny = { admin = ['*'] }",
                |role, permission| role >= permission.min_role(),
            ),
        ];

        let mut cases = 0;
        for (toml, is_allowed) in policies {
            for permission in Permission::iter() {
                for role in [Viewer, Operator, Admin] {
                    for at in ["/x/y", "/x/y/z"] {
                        let (_folder, authorizer) = authorizer(toml, false);
                        let refused = code(&authorizer, role, permission, &[at]);
                        let expected =
                            (!is_allowed(role, permission)).then_some(RefusalCode::Forbidden);
                        assert_eq!(
                            refused, expected,
                            "{} by {role} at {at} under {toml:?}",
                            permission
                        );
                        cases += 1;
                    }
                }
            }
        }

        assert_eq!(cases, 6 * Permission::iter().count() * 3 * 2);
    }

    #[test]
    fn every_path_is_checked() {
        let (_folder, authorizer) = authorizer(
            "[[policy]]\npath = '/b/**'\ndeny = { admin = ['release'] }",
            false,
        );
        assert_eq!(code(&authorizer, Admin, Permission::Release, &["/a"]), None);
        let refused = code(&authorizer, Admin, Permission::Release, &["/a", "/b/c"]);
        assert_eq!(refused, Some(RefusalCode::Forbidden));
    }

    #[test]
    fn writes_to_hidden_paths_are_forbidden() {
        let (_folder, authorizer) = authorizer(
            "[[policy]]\npath = '/hidden/**'\ndeny = { operator = ['view'] }",
            false,
        );
        for permission in Permission::iter().filter(|permission| permission.writes()) {
            let refused = code(&authorizer, Operator, permission, &["/open/x", "/hidden/x"]);
            assert_eq!(refused, Some(RefusalCode::Forbidden), "{}", permission);
        }

        assert_eq!(
            code(&authorizer, Operator, Permission::Release, &["/open/x"]),
            None
        );

        assert_eq!(
            code(&authorizer, Admin, Permission::Release, &["/hidden/x"]),
            None
        );
    }

    #[test]
    fn missing_requirements_are_refused() {
        let toml = "[[policy]]\npath = '/t/**'\nrequire = { ticket = 'INC-*' }\n\
                    [[policy]]\npath = '/s/**'\nrequire = { step_up = '10s' }\n\
                    [[policy]]\npath = '/two/**'\nrequire = { approvals = 1 }\n\
                    [[policy]]\npath = '/y/**'\nrequire = { typed = true, reason = true }\n\
                    [[policy]]\npath = '/slow/**'\nrate = '2/1h/user'";
        let (_folder, authorizer) = authorizer(toml, false);
        let ann = principal("ann", Admin);
        let permissions = [Permission::Release].into();

        for (path, justification, expected) in [
            ("/t/x", JUSTIFIED, Some(RefusalCode::NoTicket)),
            (
                "/t/x",
                Justification {
                    ticket: Some("CHG-1"),
                    ..JUSTIFIED
                },
                Some(RefusalCode::NoTicket),
            ),
            (
                "/t/x",
                Justification {
                    ticket: Some("INC-1"),
                    ..JUSTIFIED
                },
                None,
            ),
            ("/s/x", JUSTIFIED, None),
            ("/two/x", JUSTIFIED, Some(RefusalCode::NeedsApproval)),
            (
                "/two/x",
                Justification {
                    approved: true,
                    ..JUSTIFIED
                },
                None,
            ),
            (
                "/y/x",
                Justification {
                    confirmed: false,
                    ..JUSTIFIED
                },
                Some(RefusalCode::NotConfirmed),
            ),
            (
                "/y/x",
                Justification {
                    reason: "  ",
                    ..JUSTIFIED
                },
                Some(RefusalCode::NoReason),
            ),
            ("/slow/x", JUSTIFIED, None),
            ("/slow/x", JUSTIFIED, None),
            ("/slow/x", JUSTIFIED, Some(RefusalCode::TooMany)),
        ] {
            let permit =
                authorizer.authorize_one(&ann, &permissions, &paths(&[path]), "c", &justification);
            assert_eq!(
                permit.err().map(|refusal| refusal.code),
                expected,
                "{path} {justification:?}"
            );
        }

        let stale = Principal {
            authenticated_at: None,
            ..ann
        };
        let permit =
            authorizer.authorize_one(&stale, &permissions, &paths(&["/s/x"]), "c", &JUSTIFIED);
        assert_eq!(permit.unwrap_err().code, RefusalCode::StepUp);
    }

    #[test]
    fn production_requires_a_reason() {
        let (_folder, authorizer) = authorizer("", false);
        let permissions = BTreeSet::from([Permission::Delete]);
        let requirements = authorizer
            .check(
                &principal("ann", Admin),
                &permissions,
                &paths(&["/a"]),
                "prod",
            )
            .unwrap();
        assert!(requirements.reason && !requirements.typed_confirmation);

        let requirements = authorizer
            .check(
                &principal("ann", Admin),
                &permissions,
                &paths(&["/a"]),
                "test",
            )
            .unwrap();
        assert!(!requirements.reason && !requirements.typed_confirmation);
    }

    #[test]
    fn writes_are_refused_if_read_only_or_frozen() {
        let (_folder, read_only) = authorizer("", true);
        let (_other, frozen) = authorizer("", false);
        frozen.freeze.set(Some("ann".into()), "incident").unwrap();

        for permission in Permission::iter().filter(|permission| permission.writes()) {
            assert_eq!(
                code(&read_only, Admin, permission, &["/a"]),
                Some(RefusalCode::ReadOnly)
            );
            assert_eq!(
                code(&frozen, Admin, permission, &["/a"]),
                Some(RefusalCode::Frozen)
            );
        }

        assert_eq!(
            code(&frozen, Operator, Permission::Unfreeze, &[]),
            Some(RefusalCode::Forbidden)
        );
        assert_eq!(code(&frozen, Admin, Permission::Unfreeze, &[]), None);
        frozen.freeze.set(None, "").unwrap();
        assert_eq!(code(&frozen, Admin, Permission::Delete, &["/a"]), None);
    }

    #[test]
    fn actions_are_rate_limited_per_person() {
        let (_folder, authorizer) = authorizer("", false);
        for _ in 0..10 {
            assert_eq!(
                code(&authorizer, Operator, Permission::Release, &["/a"]),
                None
            );
        }

        assert_eq!(
            code(&authorizer, Operator, Permission::Release, &["/a"]),
            Some(RefusalCode::TooMany)
        );
    }

    #[test]
    fn permit_covers_only_its_paths() {
        let (_folder, authorizer) = authorizer("", false);
        let permissions = BTreeSet::from([Permission::Release]);
        let permit = authorizer
            .authorize_one(
                &principal("ann", Admin),
                &permissions,
                &paths(&["/a", "/b"]),
                "c",
                &JUSTIFIED,
            )
            .unwrap();
        assert!(permit.covers("c", &paths(&["/a"])));
        assert!(!permit.covers("c", &paths(&["/a", "/x"])));
        assert!(!permit.covers("d", &paths(&["/a"])));
    }

    #[test]
    fn rate_is_per_person_and_recovers() {
        let limiter = RateLimiter::default();
        let limits = BTreeSet::from([RateLimit {
            max_actions: 2,
            period: Duration::from_secs(60),
            rule: "r".into(),
        }]);
        assert!(
            limiter.count_action("a", &limits).is_ok()
                && limiter.count_action("a", &limits).is_ok()
        );
        assert_eq!(
            limiter.count_action("a", &limits).unwrap_err().code,
            RefusalCode::TooMany
        );
        assert!(limiter.count_action("b", &limits).is_ok());

        for time in limiter.actions.lock().values_mut().flatten() {
            *time -= Duration::from_secs(60);
        }
        assert!(limiter.count_action("a", &limits).is_ok());
    }
}
