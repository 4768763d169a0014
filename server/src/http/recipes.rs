//! The handlers that try, save and delete the settings of paths, and send test alerts to receivers.
//! A setting says what a path is and which limits it has. Its type is `Declaration`, and the API
//! calls it a recipe.

use axum::Json;
use axum::extract::{Path, State};
use tokio::sync::MutexGuard;
use zooscope_model::views::TrialQuery;
use zooscope_model::{DeclarationError, DeclaredRecipe};
use zooscope_protocol::action::audit::{AuditDetail, AuditKind};
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::api::precondition::Precondition;
use zooscope_protocol::api::request::RecipesRequest;
use zooscope_protocol::api::settings::{Author, ReceiverTest};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::tree::recipe::RecipeTrial;
use zooscope_protocol::{Declaration, Refusal, ZnodePath};

use super::HttpError;
use super::extractors::{Body, QueryString};
use crate::access::{Permission, Principal};
use crate::app::read::{invalid_path, read_console};
use crate::app::{App, ClusterContext};
use crate::audit::{self, ALL_CLUSTERS};
use crate::clock;
use crate::config::recipe::to_toml;
use crate::recipes::ChangeError;

/// Returns the locks and queues that a declaration would recognise in the current tree. Nothing is
/// saved.
pub(super) async fn try_out(
    context: ClusterContext,
    Body(declaration): Body<Declaration>,
) -> Result<Json<RecipeTrial>, HttpError> {
    context.app.authorizer.check_at(
        &context.principal,
        Permission::TryRecipe,
        None,
        context.name(),
    )?;

    let toml = validate(&declaration)?;
    let revision = context.visible().revision();

    // Searching a large tree takes a while, and must not delay other requests.
    let trial =
        tokio::task::spawn_blocking(move || revision.get(&TrialQuery { declaration, toml }));
    trial
        .await
        .map_err(|error| internal_error(&error))?
        .map(Json)
        .map_err(bad_recipe)
}

/// Checks a declaration, and returns its text for a configuration file.
fn validate(declaration: &Declaration) -> Result<String, HttpError> {
    let toml = to_toml(vec![declaration.clone()]).map_err(|error| internal_error(&error))?;
    DeclaredRecipe::new(declaration.clone()).map_err(bad_recipe)?;
    Ok(toml)
}

/// Saves a setting. It replaces the setting that is already saved for the same path, unless the
/// body has a name and the caller may declare recipes.
pub(super) async fn create(
    State(app): State<App>,
    principal: Principal,
    QueryString(precondition): QueryString<Precondition>,
    Body(mut wanted): Body<Declaration>,
) -> Result<Json<RecipesBody>, HttpError> {
    let _changing = begin_change(&app, &principal).await?;
    validate(&wanted)?;
    wanted.cluster = Some(choose_cluster(&app, wanted.cluster.as_deref())?);

    // With a name of its own, the setting is added beside any saved one. `earlier` is then an empty
    // setting, which tells `change` that nothing is replaced.
    let keeps_name = !wanted.name.is_empty() && app.may_declare(&principal, &wanted);
    let saved = app
        .recipes
        .saved_at(wanted.cluster.as_deref(), &wanted.path);
    // A setting that is hidden from the caller counts as missing here, and `change` refuses it.
    precondition.check(
        saved
            .as_ref()
            .filter(|it| app.shows_setting(&principal, it)),
    )?;

    let nothing = || Declaration {
        name: String::new(),
        ..wanted.emptied()
    };
    let earlier = saved.filter(|_| !keeps_name).unwrap_or_else(nothing);
    change(&app, &principal, earlier, wanted).await
}

/// Replaces the saved setting called `name`. The setting keeps its name and its cluster unless the
/// body gives new ones.
pub(super) async fn replace(
    State(app): State<App>,
    principal: Principal,
    Path(name): Path<String>,
    QueryString(precondition): QueryString<Precondition>,
    Body(mut wanted): Body<Declaration>,
) -> Result<Json<RecipesBody>, HttpError> {
    let _changing = begin_change(&app, &principal).await?;
    let earlier = find_saved(&app, &principal, &name)?;
    precondition.check(Some(&earlier))?;
    validate(&wanted)?;

    wanted.cluster = match wanted.cluster {
        Some(cluster) => Some(choose_cluster(&app, Some(&cluster))?),
        None => earlier.cluster.clone(),
    };
    change(&app, &principal, earlier, wanted).await
}

/// Deletes a saved setting. If the caller is only an operator, just its limits and its note are
/// removed.
pub(super) async fn delete(
    State(app): State<App>,
    principal: Principal,
    Path(name): Path<String>,
    QueryString(precondition): QueryString<Precondition>,
) -> Result<Json<RecipesBody>, HttpError> {
    let _changing = begin_change(&app, &principal).await?;
    let earlier = find_saved(&app, &principal, &name)?;
    precondition.check(Some(&earlier))?;

    let nothing = earlier.emptied();
    change(&app, &principal, earlier, nothing).await
}

/// Takes the lock that allows one change of settings at a time. Fails if the caller is a viewer, or
/// if the console is read-only or frozen.
async fn begin_change<'a>(
    app: &'a App,
    principal: &Principal,
) -> Result<MutexGuard<'a, ()>, Refusal> {
    let checked =
        app.authorizer
            .check_anywhere(principal, &[Permission::SetLimits].into(), ALL_CLUSTERS);
    app.audit
        .record_if_denied(principal, AuditKind::Recipe, None, None, checked)
        .await?;
    Ok(app.recipes.changing.lock().await)
}

fn choose_cluster(app: &App, wanted: Option<&str>) -> Result<String, RequestRefusal> {
    let clusters = app.clusters();
    let names: Vec<&str> = clusters
        .iter()
        .map(|cluster| cluster.config.name.as_str())
        .collect();

    match (wanted, names.as_slice()) {
        (None, &[only]) => Ok(only.to_owned()),
        (Some(name), _) if names.contains(&name) => Ok(name.to_owned()),
        _ => Err(RequestRefusal::InvalidRecipe {
            key: Verbatim::new("cluster"),
            error: Verbatim::new(format!(
                "a setting belongs to one cluster; set `cluster` to one of: {}",
                names.join(", ")
            )),
        }),
    }
}

fn find_saved(app: &App, principal: &Principal, name: &str) -> Result<Declaration, Refusal> {
    let is_wanted =
        |setting: &Declaration| setting.name == name && app.shows_setting(principal, setting);
    let setting = app
        .recipes
        .active()
        .into_iter()
        .find(is_wanted)
        .ok_or(ReadRefusal::NoSuchRecipe)?;

    match app.recipes.is_configured(name) {
        true => Err(RequestRefusal::RecipeInConfiguration.into()),
        false => Ok(setting),
    }
}

/// Replaces the setting `earlier` with `wanted`, and writes an audit entry before and after the
/// change. An empty `earlier` means that a setting is added, and an empty `wanted` means that one
/// is removed.
async fn change(
    app: &App,
    principal: &Principal,
    earlier: Declaration,
    mut wanted: Declaration,
) -> Result<Json<RecipesBody>, HttpError> {
    let cluster = wanted.cluster.clone();
    let path = ZnodePath::parse(&wanted.path).map_err(invalid_path)?;
    if wanted.name.is_empty() {
        wanted.name.clone_from(&earlier.name);
    }

    let allowed = app.authorize_setting(principal, &earlier, wanted);
    let setting = app
        .audit
        .record_if_denied(
            principal,
            AuditKind::Recipe,
            cluster.as_deref(),
            Some(&path),
            allowed,
        )
        .await?;
    let detail = audit_detail(&path, &earlier, &setting).map_err(|error| internal_error(&error))?;
    let event = app
        .audit
        .record_intent_at(
            principal,
            AuditKind::Recipe,
            cluster.as_deref(),
            &path,
            detail,
        )
        .await?;

    let author = Author {
        user: principal.name.clone(),
        at: clock::now(),
    };
    let removed = (!earlier.is_empty()).then_some(earlier.name);
    let added = (!setting.is_empty()).then_some((setting, author));
    let own = app.clone();
    let changed =
        tokio::task::spawn_blocking(move || own.recipes.change(removed.as_deref(), added))
            .await
            .map_err(|error| internal_error(&error))?;

    app.audit
        .record_event_outcome(event, changed.as_ref().err().map(audit::failure))
        .await;
    changed.map_err(|error| match error {
        ChangeError::Invalid(DeclarationError::NameTaken) => {
            HttpError::from(RequestRefusal::RecipeNameTaken)
        }
        ChangeError::Invalid(error) => bad_recipe(error),
        ChangeError::File(error) => internal_error(&error),
    })?;

    Ok(Json(read_console(app, principal, RecipesRequest {}).await?))
}

fn audit_detail(
    path: &ZnodePath,
    earlier: &Declaration,
    setting: &Declaration,
) -> Result<AuditDetail, toml::ser::Error> {
    if setting.is_empty() {
        return Ok(AuditDetail::SettingRemoved { path: path.into() });
    }

    // The entry lists only the fields that differ from those of an empty setting. `claims` is left
    // out of that list, because the entry has a separate field for it.
    let defaults = toml::Table::try_from(Declaration {
        claims: setting.claims.clone(),
        ..setting.emptied()
    })?;
    let mut fields = toml::Table::try_from(setting)?;
    fields.retain(|key, value| defaults.get(key) != Some(value));
    let fields: Vec<String> = fields
        .iter()
        .map(|(key, value)| format!("{key} = {value}"))
        .collect();

    Ok(AuditDetail::SettingSaved {
        path: path.into(),
        moved_from: ZnodePath::parse(&earlier.path)
            .ok()
            .filter(|earlier| earlier != path)
            .map(Into::into),
        fields: Verbatim::new(fields.join(", ")),
        claims: setting.claims_of(path).map(Into::into),
    })
}

/// Sends a test alert to a receiver. The answer has only a status and no error text, because that
/// text may quote the receiver's URL.
pub(super) async fn test_receiver(
    context: ClusterContext,
    Path((_, number)): Path<(String, String)>,
) -> Result<Json<ReceiverTest>, HttpError> {
    let ClusterContext { app, principal, .. } = &context;
    app.require_administrator(principal, AuditKind::Configuration)
        .await?;
    let channel = number
        .parse()
        .ok()
        .and_then(|number: usize| app.alerts.channels.get(number));
    let channel = channel.ok_or(RequestRefusal::NoSuchReceiver)?;
    app.authorizer.count_connection_test(principal)?;

    let detail = AuditDetail::ReceiverTested {
        host: Verbatim::new(channel.receiver.host.as_str()),
    };
    app.audit
        .record_cluster_event(
            principal,
            AuditKind::Configuration,
            context.name(),
            None,
            detail,
        )
        .await?;
    Ok(Json(channel.test(context.name()).await))
}

#[expect(clippy::needless_pass_by_value, reason = "used with map_err")]
fn bad_recipe(error: DeclarationError) -> HttpError {
    HttpError::from(RequestRefusal::InvalidRecipe {
        key: Verbatim::new(error.key()),
        error: Verbatim::new(error.to_string()),
    })
}

fn internal_error(error: &dyn std::error::Error) -> HttpError {
    HttpError::log("cannot process recipes", error)
}
