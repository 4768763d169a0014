//! The handlers that add, change and remove clusters, and test their connections.

use std::sync::Arc;

use axum::extract::Path;
use axum::http::StatusCode;
use axum::{Extension, Json};
use zooscope_protocol::api::cluster_settings::{ClusterForm, ClusterList};
use zooscope_protocol::api::precondition::Precondition;
use zooscope_protocol::cluster::connection_test::ConnectionTest;
use zooscope_protocol::cluster::memory::AcceptedPatterns;

use super::HttpError;
use super::extractors::{Body, QueryString};
use crate::access::Principal;
use crate::clusters::{ClusterManager, Edit};

type Manager = Extension<Arc<ClusterManager>>;

pub(super) async fn list(
    Extension(clusters): Manager,
    principal: Principal,
) -> Result<Json<ClusterList>, HttpError> {
    Ok(Json(clusters.list(&principal).await?))
}

pub(super) async fn test(
    Extension(clusters): Manager,
    principal: Principal,
    Body(form): Body<ClusterForm>,
) -> Result<Json<ConnectionTest>, HttpError> {
    Ok(Json(clusters.test(&principal, form).await?))
}

pub(super) async fn add(
    Extension(clusters): Manager,
    principal: Principal,
    Body(form): Body<ClusterForm>,
) -> Result<StatusCode, HttpError> {
    clusters.edit(principal, Edit::Add(form)).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn change(
    Extension(clusters): Manager,
    principal: Principal,
    Path(name): Path<String>,
    QueryString(precondition): QueryString<Precondition>,
    Body(form): Body<ClusterForm>,
) -> Result<StatusCode, HttpError> {
    clusters
        .edit(
            principal,
            Edit::Change {
                name,
                form,
                precondition,
            },
        )
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn remove(
    Extension(clusters): Manager,
    principal: Principal,
    Path(name): Path<String>,
) -> Result<StatusCode, HttpError> {
    clusters.edit(principal, Edit::Remove { name }).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn accept_patterns(
    Extension(clusters): Manager,
    principal: Principal,
    Path(name): Path<String>,
    Body(AcceptedPatterns { patterns }): Body<AcceptedPatterns>,
) -> Result<StatusCode, HttpError> {
    let edit = Edit::AcceptPatterns { name, patterns };
    clusters.edit(principal, edit).await?;
    Ok(StatusCode::NO_CONTENT)
}

pub(super) async fn remove_accepted_patterns(
    Extension(clusters): Manager,
    principal: Principal,
    Path(name): Path<String>,
) -> Result<StatusCode, HttpError> {
    let edit = Edit::RemoveAcceptedPatterns { name };
    clusters.edit(principal, edit).await?;
    Ok(StatusCode::NO_CONTENT)
}
