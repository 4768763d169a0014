//! Tries, saves and deletes declared recipes.

use axum::Json;
use axum::extract::{Path, State};
use zooscope_model::views::TrialQuery;
use zooscope_model::{DeclarationError, DeclaredRecipe};
use zooscope_protocol::Declaration;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::RecipesBody;
use zooscope_protocol::audit::{AuditDetail, AuditKind};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::recipe::RecipeTrial;
use zooscope_protocol::request::RecipesRequest;

use super::HttpError;
use super::extractors::Body;
use crate::access::{Permission, Principal};
use crate::app::read::read_console;
use crate::app::{App, ClusterContext};
use crate::audit;
use crate::config::recipe::to_toml;
use crate::recipes::ChangeError;

/// The locks and queues that a declaration would recognise now. Nothing is saved.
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

/// Saves a declaration. It applies to all clusters, also after a restart.
pub(super) async fn create(
    State(app): State<App>,
    principal: Principal,
    Body(declaration): Body<Declaration>,
) -> Result<Json<RecipesBody>, HttpError> {
    let toml = validate(&declaration)?;
    let detail = AuditDetail::RecipeSaved {
        name: Verbatim::new(&declaration.name),
        toml: Verbatim::new(toml),
    };
    change(app, &principal, detail, |app| app.recipes.add(declaration)).await
}

/// Replaces a saved declaration. The new one may have another name.
pub(super) async fn replace(
    State(app): State<App>,
    principal: Principal,
    Path(name): Path<String>,
    Body(declaration): Body<Declaration>,
) -> Result<Json<RecipesBody>, HttpError> {
    let toml = validate(&declaration)?;
    let detail = AuditDetail::RecipeChanged {
        name: Verbatim::new(&name),
        toml: Verbatim::new(toml),
    };
    change(app, &principal, detail, move |app| {
        app.recipes.replace(&name, declaration)
    })
    .await
}

pub(super) async fn delete(
    State(app): State<App>,
    principal: Principal,
    Path(name): Path<String>,
) -> Result<Json<RecipesBody>, HttpError> {
    let detail = AuditDetail::RecipeDeleted {
        name: Verbatim::new(&name),
    };
    change(app, &principal, detail, move |app| {
        app.recipes.remove(&name)
    })
    .await
}

/// Changes the recipes, with an entry in the audit log before and after.
async fn change(
    app: App,
    principal: &Principal,
    detail: AuditDetail,
    change: impl FnOnce(&App) -> Result<(), ChangeError> + Send + 'static,
) -> Result<Json<RecipesBody>, HttpError> {
    app.authorize_change(principal, Permission::DeclareRecipe, AuditKind::Recipe)
        .await?;
    let event = app
        .audit
        .record_event_intent(principal, AuditKind::Recipe, detail)
        .await?;

    let own = app.clone();
    let changed = tokio::task::spawn_blocking(move || change(&own))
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
        ChangeError::Unknown => HttpError::from(ReadRefusal::NoSuchRecipe),
        ChangeError::Configured => HttpError::from(RequestRefusal::RecipeInConfiguration),
        ChangeError::File(error) => internal_error(&error),
    })?;

    Ok(Json(
        read_console(&app, principal, RecipesRequest {}).await?,
    ))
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
