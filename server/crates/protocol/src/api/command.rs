//! The writes of the HTTP API. The server, the frontend and the command line use these types, like
//! the reads in [`request`](super::request).

use serde::Serialize;

use super::cluster_settings::ClusterForm;
use super::request::{self, Download, Request as _, SelectionExport};
use super::settings::ReceiverTest;
use super::{ExecuteRequest, FreezeBody, LoginRequest, RecipesBody, StepUpRequest, UserBody};
use crate::access::invitation::{InvitationKey, InvitationLink, NewInvitation};
use crate::action::operation::{
    ApprovalDecision, ExecutionBody, Operation, OperationPlanBody, PlanRequest,
};
use crate::cluster::connection_test::ConnectionTest;
use crate::cluster::memory::AcceptedPatterns;
use crate::history::problem::DismissRequest;
use crate::history::{Incident, MuteRequest};
use crate::tree::compare::Upload;
use crate::tree::recipe::{Declaration, RecipeTrial};

/// A request with any method except `GET`. Fields named in [`Self::PATH`] fill its placeholders,
/// and the remaining fields become query parameters.
pub trait Command: Serialize {
    const METHOD: Method;
    /// The path below `/api/v1`, such as `/clusters/{cluster}/plans/{id}/stop`.
    const PATH: &str;

    /// The JSON that is sent, [`File`], or `()` for no body.
    type Body;
    /// The JSON of a successful response, [`Download`], or `()` for the status 204.
    type Answer;

    /// The path below `/api/v1` with the query. `cluster` is ignored if the command is about the
    /// whole console.
    fn url(&self, cluster: &str) -> String {
        request::url(Self::PATH, cluster, &request::query(self))
    }
}

/// An HTTP method that the API uses. It is displayed in upper case.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::Display, strum::IntoStaticStr)]
#[strum(serialize_all = "UPPERCASE")]
pub enum Method {
    Get,
    Post,
    Put,
    Delete,
}

/// The body of a command that sends the bytes of a file.
#[derive(Debug)]
pub enum File {}

/// Serializes the body of a command. Returns `None` for `()`, which stands for no body.
///
/// # Errors
/// If JSON cannot express the body, such as a map whose keys are not strings.
pub fn json_body(body: &impl Serialize) -> serde_json::Result<Option<String>> {
    let json = serde_json::to_string(body)?;
    Ok((json != "null").then_some(json))
}

/// Declares each command as a struct that implements [`Command`]. A row is
/// `Name { parameters }: Method(path), Body => Answer;`.
macro_rules! commands {
    ($(
        $(#[$meta:meta])*
        $name:ident { $($(#[$field_meta:meta])* $field:ident: $type:ty),* $(,)? }:
        $method:ident($path:expr), $body:ty => $answer:ty;
    )*) => {$(
        $(#[$meta])*
        #[derive(Debug, Clone, PartialEq, Eq, Serialize)]
        pub struct $name { $($(#[$field_meta])* pub $field: $type),* }

        impl Command for $name {
            const METHOD: Method = Method::$method;
            const PATH: &str = $path;
            type Body = $body;
            type Answer = $answer;
        }
    )*};
}

// These commands plan, approve and execute actions and jobs.
commands! {
    CreatePlan {
        /// See [`PlanOptions`](crate::action::operation::PlanOptions).
        #[serde(skip_serializing_if = "std::ops::Not::not")]
        dry_run: bool,
    }: Post(request::OperationsRequest::PATH), PlanRequest => OperationPlanBody;

    /// If another user must approve the plan first, the answer is an `ApprovalRequired` with the
    /// status 202.
    ExecutePlan { id: String }:
        Post("/clusters/{cluster}/plans/{id}/execute"), ExecuteRequest => ExecutionBody;

    ApprovePlan { id: String }:
        Post("/clusters/{cluster}/plans/{id}/approve"), ApprovalDecision => Operation;

    RejectPlan { id: String }:
        Post("/clusters/{cluster}/plans/{id}/reject"), ApprovalDecision => Operation;

    /// Withdraws the caller's own request for approval, also after it was decided.
    WithdrawRequest { id: String }: Post("/clusters/{cluster}/plans/{id}/withdraw"), () => ();

    StopJob { id: String }: Post("/clusters/{cluster}/plans/{id}/stop"), () => Operation;

    Freeze {}: Post("/freeze"), FreezeBody => UserBody;

    UploadExport {
        /// See [`UploadOptions`](crate::tree::compare::UploadOptions).
        #[serde(skip_serializing_if = "Option::is_none")]
        name: Option<String>,
    }: Post("/clusters/{cluster}/uploads"), File => Upload;

    /// Exports the selected subtrees without changing anything. This is a `POST` because the
    /// selection may not fit into a URL.
    ExportSelection {}: Post(request::ExportRequest::PATH), SelectionExport => Download;
}

// These commands are about problems and alerts.
commands! {
    /// Dismisses the warning that the force-released holders of a lock may still be running.
    DismissProblem {}: Post("/clusters/{cluster}/problems/dismiss"), DismissRequest => ();

    /// Mutes the alerts of an incident. A duration of 0 minutes ends the current mute.
    MuteIncident { id: u64 }:
        Post("/clusters/{cluster}/incidents/{id}/mute"), MuteRequest => Incident;

    /// Ends an incident that may never end by itself, for example because its application is gone
    /// for good. Its alert ends as dismissed, not as resolved.
    DismissIncident { id: u64 }: Post("/clusters/{cluster}/incidents/{id}/dismiss"), () => Incident;

    /// Marks an incident as a real fault. The console then does not treat its long durations as
    /// normal, and raises no time limit because of them.
    MarkAsFault { id: u64 }: Post("/clusters/{cluster}/incidents/{id}/fault"), () => Incident;

    /// `id` is the position of the receiver in the configuration, from 0.
    TestReceiver { id: usize }:
        Post("/clusters/{cluster}/receivers/{id}/test"), () => ReceiverTest;
}

const RECIPE: &str = "/recipes/{name}";
const CLUSTER: &str = "/cluster-settings/{name}";
const ACCEPTED_PATTERNS: &str = "/cluster-settings/{name}/accepted-patterns";

// These commands change the settings of paths and of clusters. `Precondition` explains
// `if_version`.
commands! {
    TryRecipe {}: Post("/clusters/{cluster}/recipes/try"), Declaration => RecipeTrial;
    SaveRecipe { if_version: Option<String> }:
        Post(request::RecipesRequest::PATH), Declaration => RecipesBody;
    ReplaceRecipe { name: String, if_version: Option<String> }:
        Put(RECIPE), Declaration => RecipesBody;
    RemoveRecipe { name: String, if_version: Option<String> }: Delete(RECIPE), () => RecipesBody;

    TestConnection {}: Post("/connection-tests"), ClusterForm => ConnectionTest;
    AddCluster {}: Post(request::ClusterSettingsRequest::PATH), ClusterForm => ();
    ChangeCluster { name: String, if_version: Option<String> }: Put(CLUSTER), ClusterForm => ();
    RemoveCluster { name: String }: Delete(CLUSTER), () => ();
    AcceptPatterns { name: String }: Post(ACCEPTED_PATTERNS), AcceptedPatterns => ();
    RemoveAcceptedPatterns { name: String }: Delete(ACCEPTED_PATTERNS), () => ();
}

// These commands sign users in and out. The session is a cookie that scripts cannot read.
commands! {
    SignIn {}: Post(request::LoginMethodRequest::PATH), LoginRequest => UserBody;
    StepUp {}: Post("/session/step-up"), StepUpRequest => UserBody;
    SignOut {}: Post("/logout"), () => ();
    EndSignIn { id: String }: Post("/sign-ins/{id}/end"), () => ();
    EndOtherSignIns {}: Post("/sign-ins/end-others"), () => ();

    Invite {}: Post(request::InvitationsRequest::PATH), NewInvitation => InvitationLink;
    AcceptInvitation {}: Post("/login/invitation"), InvitationKey => UserBody;
    RevokeInvitation { id: String }: Delete("/invitations/{id}"), () => ();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn name_is_one_segment_of_the_path() {
        let name = "nightly batch/a+b".to_owned();
        assert_eq!(
            RemoveRecipe {
                name,
                if_version: None
            }
            .url(""),
            "/recipes/nightly%20batch%2Fa%2Bb"
        );
    }

    #[test]
    fn only_a_dry_run_has_a_query() {
        let url = |dry_run| CreatePlan { dry_run }.url("prod");
        assert_eq!(url(false), "/clusters/prod/plans");
        assert_eq!(url(true), "/clusters/prod/plans?dry_run=true");
    }

    #[test]
    fn unit_is_no_body() {
        assert_eq!(json_body(&()).unwrap(), None);

        let json = json_body(&MuteRequest { minutes: 5 }).unwrap();
        assert_eq!(json.as_deref(), Some(r#"{"minutes":5}"#));
    }
}
