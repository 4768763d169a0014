//! Errors in the format of RFC 9457, each with a stable code.

use axum::Json;
use axum::http::{StatusCode, header};
use axum::response::{IntoResponse, Response};
use zooscope_host::error_chain;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::{Plan, Refusal, RefusalCode, api};

/// An error response. Its detail says what the user can do.
#[derive(Debug)]
pub struct HttpError {
    refusal: Refusal,
    plan: Option<Box<Plan>>,
}

impl HttpError {
    /// Returns the response for an internal error. The caller must have logged the cause.
    pub fn internal() -> Self {
        RequestRefusal::InternalError.into()
    }

    /// Logs a failure of the server. The response doesn't reveal its cause.
    pub fn log(message: &str, error: &dyn std::error::Error) -> Self {
        tracing::error!(error = %error_chain(error), "{message}");
        Self::internal()
    }

    /// Returns the error for a plan that has changed since it was reviewed. The response contains
    /// the new plan.
    pub fn plan_changed(plan: Plan) -> Self {
        Self {
            refusal: RequestRefusal::PlanOutdated.into(),
            plan: Some(Box::new(plan)),
        }
    }
}

impl<R: Into<Refusal>> From<R> for HttpError {
    fn from(refusal: R) -> Self {
        Self {
            refusal: refusal.into(),
            plan: None,
        }
    }
}

fn status(code: RefusalCode) -> StatusCode {
    match code {
        RefusalCode::BadRequest
        | RefusalCode::BadBody
        | RefusalCode::BadPath
        | RefusalCode::BadFrame => StatusCode::BAD_REQUEST,
        RefusalCode::NotSignedIn | RefusalCode::BadLogin => StatusCode::UNAUTHORIZED,
        RefusalCode::ForeignRequest
        | RefusalCode::ReadOnly
        | RefusalCode::Forbidden
        | RefusalCode::StepUp
        | RefusalCode::NeedsApproval
        | RefusalCode::Rejected
        | RefusalCode::Frozen => StatusCode::FORBIDDEN,
        RefusalCode::ForeignHost => StatusCode::MISDIRECTED_REQUEST,
        RefusalCode::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
        RefusalCode::BadMediaType => StatusCode::UNSUPPORTED_MEDIA_TYPE,
        RefusalCode::BadMethod => StatusCode::METHOD_NOT_ALLOWED,
        RefusalCode::NotFound
        | RefusalCode::UnknownCluster
        | RefusalCode::NoNode
        | RefusalCode::NoLock
        | RefusalCode::NoQueue
        | RefusalCode::NoRecipe
        | RefusalCode::NoApproval
        | RefusalCode::BeforeHistory
        | RefusalCode::UnknownPlan => StatusCode::NOT_FOUND,
        RefusalCode::Changed
        | RefusalCode::PlanChanged
        | RefusalCode::Running
        | RefusalCode::Overlaps
        | RefusalCode::Taken
        | RefusalCode::NotTaken
        | RefusalCode::ConsumerAlive
        | RefusalCode::Exists
        | RefusalCode::ClusterExists
        | RefusalCode::RecipeExists => StatusCode::CONFLICT,
        RefusalCode::NotHolder
        | RefusalCode::HolderWaits
        | RefusalCode::NotItem
        | RefusalCode::LeftOut
        | RefusalCode::Incomplete
        | RefusalCode::WouldMerge
        | RefusalCode::WouldReorder
        | RefusalCode::NotAllowed
        | RefusalCode::NothingToRestore
        | RefusalCode::NotConfirmed
        | RefusalCode::NoReason
        | RefusalCode::NoTicket
        | RefusalCode::DataTooLarge
        | RefusalCode::NotEmpty
        | RefusalCode::SameData
        | RefusalCode::BadCluster
        | RefusalCode::BadRecipe
        | RefusalCode::QuotaExceeded
        | RefusalCode::NoAuth => StatusCode::UNPROCESSABLE_ENTITY,
        RefusalCode::TooMany => StatusCode::TOO_MANY_REQUESTS,
        RefusalCode::Busy
        | RefusalCode::Overloaded
        | RefusalCode::ZookeeperLogin
        | RefusalCode::NotLive
        | RefusalCode::Unreachable
        | RefusalCode::NoAudit => StatusCode::SERVICE_UNAVAILABLE,
        RefusalCode::Internal => StatusCode::INTERNAL_SERVER_ERROR,
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        let status = status(self.refusal.code);
        let body = api::ErrorResponse {
            status: status.as_u16(),
            title: status.canonical_reason().unwrap_or_default().to_owned(),
            detail: self.refusal.to_string(),
            fact: self.refusal.reason().cloned().map(Box::new),
            code: self.refusal.code,
            plan: self.plan,
        };

        (
            status,
            [(header::CONTENT_TYPE, "application/problem+json")],
            Json(body),
        )
            .into_response()
    }
}
