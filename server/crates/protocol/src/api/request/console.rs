//! The console as a whole: its clusters, its recipes, its findings and its users.

use serde::{Deserialize, Serialize};

use super::Request;
use crate::access::invitation::Invitation;
use crate::api::cluster_settings::ClusterList;
use crate::api::{ClusterBody, LoginMethod, RecipesBody, SignInSession, UserBody};
use crate::finding::{Explanation, FindingCode};

/// All clusters, in the order of the configuration.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClustersRequest {}

impl Request for ClustersRequest {
    const PATH: &str = "/clusters";
    type Answer = Vec<ClusterBody>;
}

/// The settings of all clusters, without secrets. Only for administrators.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterSettingsRequest {}

impl Request for ClusterSettingsRequest {
    const PATH: &str = "/cluster-settings";
    type Answer = ClusterList;
}

/// The built-in and the declared recipes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecipesRequest {}

impl Request for RecipesRequest {
    const PATH: &str = "/recipes";
    type Answer = RecipesBody;
}

/// The meaning and the fix of a finding. Metrics and alerts name its code.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExplanationRequest {
    pub code: FindingCode,
}

impl Request for ExplanationRequest {
    const PATH: &str = "/findings/{code}";
    type Answer = Explanation;
}

/// The caller, and whether actions are stopped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct CurrentUserRequest {}

impl Request for CurrentUserRequest {
    const PATH: &str = "/session";
    type Answer = UserBody;
}

/// The caller's sign-in sessions, the last used first.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SignInsRequest {}

impl Request for SignInsRequest {
    const PATH: &str = "/sign-ins";
    type Answer = Vec<SignInSession>;
}

/// The invitations, the oldest first. Only for administrators.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct InvitationsRequest {}

impl Request for InvitationsRequest {
    const PATH: &str = "/invitations";
    type Answer = Vec<Invitation>;
}

/// How users sign in. It needs no sign-in itself.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoginMethodRequest {}

impl Request for LoginMethodRequest {
    const PATH: &str = "/login";
    type Answer = LoginMethod;
}
