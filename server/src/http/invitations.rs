//! Creates and revokes invitations.

use axum::Json;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode, header};
use zooscope_protocol::access::invitation::{InvitationLink, NewInvitation};

use super::HttpError;
use super::extractors::Body;
use crate::access::{Principal, single_header};
use crate::app::App;
use crate::invitations;

pub(super) async fn create(
    State(app): State<App>,
    principal: Principal,
    headers: HeaderMap,
    Body(request): Body<NewInvitation>,
) -> Result<Json<InvitationLink>, HttpError> {
    // Without `public_url`, build the link from the `Origin` header, because a console in a
    // container does not know its published port. The middleware has already checked that header.
    let url = match (
        &app.config.public_url,
        single_header(&headers, header::ORIGIN),
    ) {
        (None, Some(origin)) => format!("{origin}{}", app.config.listen.base_path),
        _ => app.public_url.clone(),
    };

    Ok(Json(
        invitations::create(&app, &principal, &request, &url).await?,
    ))
}

pub(super) async fn revoke(
    State(app): State<App>,
    principal: Principal,
    Path(id): Path<String>,
) -> Result<StatusCode, HttpError> {
    invitations::revoke(&app, &principal, &id).await?;
    Ok(StatusCode::NO_CONTENT)
}
