//! Decides who may see and change the setting of a path.

use zooscope_protocol::action::refusal::{AccessRefusal, RequestRefusal};
use zooscope_protocol::api::settings::ActivityQuery;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::fact::limit::Limit;
use zooscope_protocol::tree::recipe::DeclaredKind;
use zooscope_protocol::{Declaration, PathPattern, Refusal, ZnodePath};

use super::AppState;
use crate::access::{Permission, Principal};
use crate::audit::ALL_CLUSTERS;

impl AppState {
    /// Returns whether the caller may see a setting. That is not the case if its path is hidden in
    /// any cluster to which it applies.
    pub fn shows_setting(&self, principal: &Principal, setting: &Declaration) -> bool {
        let is_shown = |cluster: &String| {
            self.authorizer
                .visibility(principal, cluster)
                .can_see_declaration(setting)
        };

        match &setting.cluster {
            Some(cluster) => is_shown(cluster),
            None => self
                .clusters()
                .iter()
                .all(|cluster| is_shown(&cluster.config.name)),
        }
    }

    /// Returns whether the caller may change all fields of a setting.
    pub fn may_declare(&self, principal: &Principal, setting: &Declaration) -> bool {
        let cluster = setting.cluster.as_deref().unwrap_or(ALL_CLUSTERS);
        let path = ZnodePath::parse(&setting.path).ok();

        let checked =
            self.authorizer
                .check_at(principal, Permission::DeclareRecipe, path.as_ref(), cluster);
        checked.is_ok() && self.shows_setting(principal, setting)
    }

    /// Checks that the caller may change the limits of a setting. The setting must be for exactly
    /// one lock, queue or family on which the caller may act. A hidden path gets the same answer as
    /// a missing one.
    pub fn check_limit_change(
        &self,
        principal: &Principal,
        setting: &Declaration,
    ) -> Result<(), Refusal> {
        let cluster = setting
            .cluster
            .as_deref()
            .and_then(|name| self.cluster(name));
        let (cluster, pattern) = cluster
            .zip(PathPattern::parse(&setting.path).ok())
            .filter(|_| self.shows_setting(principal, setting))
            .ok_or(RequestRefusal::PathNeedsAdministrator)?;
        let name = &cluster.config.name;
        let visible = self.visible(&cluster, principal);

        // The path must name one existing lock, queue or family of locks (`is_one_subject`).
        let activity = visible.revision().get(&ActivityQuery {
            pattern: &pattern,
            now: visible.now(),
        });
        let saved = self.recipes.saved_at(Some(name), &setting.path);
        // A setting can outlive its lock, and it must still be possible to remove it then. That is
        // allowed for a pattern that the caller has saved, and for a plain path with a note or a
        // limit.
        let is_left_over = saved.is_some_and(|saved| match saved.path.contains('*') {
            true => self
                .recipes
                .author(&saved.name)
                .is_some_and(|author| author.user == principal.name),
            false => {
                saved.note.is_some()
                    || Limit::ALL
                        .into_iter()
                        .any(|limit| saved.limit(limit).is_some())
            }
        });
        if !activity.is_one_subject && !is_left_over {
            return Err(RequestRefusal::PathNeedsAdministrator.into());
        }

        let action = match activity.kind {
            Some(DeclaredKind::Queue) => Permission::Requeue,
            _ => Permission::Release,
        };
        let (policy, role) = (self.authorizer.policy(), principal.role);
        for path in policy.examples_of(pattern.as_path()) {
            if !visible.visibility.can_see(&path) {
                return Err(AccessRefusal::PathsHidden { role }.into());
            }
            policy.check(role, Permission::SetLimits, name, &path)?;
            policy.check(role, action, name, &path)?;
        }
        Ok(())
    }

    /// Authorizes the change of a setting from `earlier` to `wanted`, and returns the setting to
    /// save. For both arguments, an empty setting means that there is no setting.
    pub fn authorize_setting(
        &self,
        principal: &Principal,
        earlier: &Declaration,
        wanted: Declaration,
    ) -> Result<Declaration, Refusal> {
        if self.may_declare(principal, earlier) && self.may_declare(principal, &wanted) {
            self.check_keeps_approvals(earlier, &wanted)?;
            return Ok(wanted);
        }

        self.check_limit_change(principal, earlier)?;
        Ok(with_limits_of(earlier, &wanted)?)
    }

    /// Refuses a change of a path's recipe that could affect approvals. Otherwise one person could
    /// avoid the need for a second person by reclassifying the znodes.
    fn check_keeps_approvals(
        &self,
        earlier: &Declaration,
        wanted: &Declaration,
    ) -> Result<(), AccessRefusal> {
        let recipes = [recipe_of(earlier), recipe_of(wanted)];
        let policy = self.authorizer.policy();
        let is_guarded = |recipe: &Declaration| {
            let mut tops = affected_tops(recipe);
            tops.any(|top| policy.kind_decides_approval(recipe.cluster.as_deref(), &top))
        };

        if recipes[0] != recipes[1] && recipes.iter().flatten().any(is_guarded) {
            return Err(AccessRefusal::SettingNeedsSecondPerson);
        }
        Ok(())
    }
}

/// Returns the part of a setting that declares which recipe its path follows. Returns `None` if the
/// setting has only limits, fields and notes.
fn recipe_of(setting: &Declaration) -> Option<Declaration> {
    let mut recipe = Declaration {
        name: String::new(),
        note: None,
        runbook: None,
        fields: Vec::new(),
        actions: true,
        ..setting.clone()
    };
    for limit in Limit::ALL {
        recipe.set_limit(limit, None);
    }
    Some(recipe).filter(|recipe| !recipe.is_empty())
}

/// Returns the roots of the subtrees whose znodes a recipe can classify: the root for its own path,
/// and the root for its claims.
fn affected_tops(recipe: &Declaration) -> impl Iterator<Item = ZnodePath> {
    let parent = recipe.path.rsplit_once('/').unwrap_or_default().0;
    let claims = recipe.claims.as_ref();
    let claims = claims.map(|claims| claims.replace("{parent}", parent).replace("{name}", "*"));

    let patterns = claims.into_iter().chain([recipe.path.clone()]);
    patterns
        .map(|text| PathPattern::parse(&text).map_or(ZnodePath::root(), |it| it.literal_prefix()))
}

/// Returns `earlier` with the limits and the note of `wanted`. Fails unless each other field of
/// `wanted` is unchanged or left out.
fn with_limits_of(
    earlier: &Declaration,
    wanted: &Declaration,
) -> Result<Declaration, RequestRefusal> {
    let mut merged = Declaration {
        note: wanted.note.clone(),
        ..earlier.clone()
    };
    for limit in Limit::ALL {
        let value = wanted.limit(limit);
        if limit.is_time() && value > Some(Limit::MAX_OPERATOR_S) && value != earlier.limit(limit) {
            return Err(RequestRefusal::TimeNeedsAdministrator);
        }

        // A family consists of locks, but its pattern may later match a queue, so only the limits
        // of locks can be set for a pattern.
        if earlier.path.contains('*') && !limit.is_of_lock() && value != earlier.limit(limit) {
            match value {
                Some(_) => return Err(RequestRefusal::PathNeedsAdministrator),
                None => continue,
            }
        }
        merged.set_limit(limit, value);
    }

    // All fields are named, so that this stops compiling when a field is added.
    let Declaration {
        cluster,
        path,
        kind,
        members,
        readers,
        persistent,
        capacity,
        claims,
        identity,
        unique_names,
        actions,
        runbook,
        fields,
        name: _,
        hold_s: _,
        give_up_percent: _,
        claim_s: _,
        pause_s: _,
        wait_s: _,
        max_depth: _,
        note: _,
    } = wanted;
    // `actions` is `true` by default, so only switching it off counts as a change.
    let changes = [
        ("cluster", is_changed(cluster, &earlier.cluster)),
        ("path", is_changed(path, &earlier.path)),
        ("kind", is_changed(kind, &earlier.kind)),
        ("members", is_changed(members, &earlier.members)),
        ("readers", is_changed(readers, &earlier.readers)),
        ("persistent", is_changed(persistent, &earlier.persistent)),
        ("capacity", is_changed(capacity, &earlier.capacity)),
        ("claims", is_changed(claims, &earlier.claims)),
        ("identity", is_changed(identity, &earlier.identity)),
        (
            "unique_names",
            is_changed(unique_names, &earlier.unique_names),
        ),
        ("actions", !actions && earlier.actions),
        ("runbook", is_changed(runbook, &earlier.runbook)),
        ("fields", is_changed(fields, &earlier.fields)),
    ];

    match changes.into_iter().find(|(_, is_changed)| *is_changed) {
        Some((key, _)) => Err(RequestRefusal::FieldNeedsAdministrator {
            key: Verbatim::new(key),
        }),
        None => Ok(merged),
    }
}

/// Returns whether a field has a new value. A default value means that the field was left out.
fn is_changed<T: Default + PartialEq>(wanted: &T, earlier: &T) -> bool {
    wanted != earlier && *wanted != T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operator_can_neither_name_nor_remove_fields() {
        let plain = Declaration::new("jobs".to_owned(), "/jobs".to_owned());
        let grouped = Declaration {
            fields: vec!["type".to_owned()],
            ..plain.clone()
        };

        assert!(matches!(
            with_limits_of(&plain, &grouped),
            Err(RequestRefusal::FieldNeedsAdministrator { .. })
        ));
        assert_eq!(with_limits_of(&grouped, &plain).ok(), Some(grouped));
    }
}
