//! The types that have a JSON schema in this crate's `schemas.json`, from which the server makes
//! its OpenAPI document.
//!
//! Deriving the schemas in a normal build would more than double the crate's machine code. So they
//! are derived only in the tests, which keep that file current.

use serde_json::Value;

use crate::access::invitation::{Invitation, InvitationKey, InvitationLink, NewInvitation};
use crate::action::audit::{AuditAction, AuditEntry, AuditPage};
use crate::action::job::{ChangeContent, PlannedChanges};
use crate::action::operation::{
    ApprovalDecision, ApprovalRequired, ExecutionBody, Operation, OperationBody, OperationPlanBody,
    PlanOptions, PlanRequest,
};
use crate::api::ItemPage;
use crate::api::cluster_settings::{ClusterForm, ClusterList};
use crate::api::precondition::Precondition;
use crate::api::request::*;
use crate::api::settings::{PathSetting, ReceiverTest, Settings};
use crate::api::{
    ChildrenBody, ClientSessionBody, ClientSessionDetail, ClusterBody, DataStatus, DeletionBody,
    ErrorResponse, ExecuteRequest, FreezeBody, JournalPage, LockBody, LoginMethod, LoginRequest,
    NodeBody, Page, PermissionsBody, QueueBody, RecipesBody, SignInSession, StepUpRequest,
    UserBody, ZnodeValue,
};
use crate::cluster::connection_test::ConnectionTest;
use crate::cluster::ensemble::{ClientHosts, Ensemble, LoadHistory};
use crate::cluster::files::{Certainty, ChangePage, Deletion, FilesActivity, FilesSummary, Total};
use crate::cluster::memory::{AcceptedPatterns, Oversize};
use crate::cluster::startup::StartCheck;
use crate::finding::Explanation;
use crate::history::backlog::BacklogProfile;
use crate::history::client::{ClientList, ClientProfile};
use crate::history::contention::ContentionProfile;
use crate::history::item_history::{ItemWaits, LeftItems};
use crate::history::problem::{DismissRequest, ProblemDetail, ProblemList};
use crate::history::queue::QueueHistory;
use crate::history::{
    ContentionMap, FamilyStatistics, HistoryStep, Incident, IncidentPage, LockTimeline,
    MuteRequest, NearbyChanges, RecordedPeriod,
};
use crate::stream::view::{ApplicationDetail, ApplicationList, Deadlock, FindingList, WaitGraph};
use crate::tree::compare::{ComparedZnode, Comparison, Upload, UploadOptions};
use crate::tree::export::ExportSummary;
use crate::tree::family::LockFamily;
use crate::tree::recipe::{Declaration, RecipeTrial};
use crate::tree::search::SearchPage;
use crate::tree::session::SessionSource;

#[cfg(test)]
mod tests;

/// The parameters of a route.
#[diagnostic::on_unimplemented(note = "list `{Self}` in `schema.rs` of zooscope-protocol")]
pub trait QuerySchema {
    /// The key of this type under `queries` in `schemas.json`. The value there is the schema of an
    /// object, with one property for each parameter.
    const KEY: &str;
}

/// The body of a request or a response, or the value of a header.
#[diagnostic::on_unimplemented(note = "list `{Self}` in `schema.rs` of zooscope-protocol")]
pub trait BodySchema {
    /// The key of this type under `bodies` in `schemas.json`. The schema there refers to the file's
    /// `definitions` as `#/components/schemas/NAME`.
    const KEY: &str;
}

/// Implements a trait for each type. For the tests, it also lists the keys with the functions that
/// make the schemas.
macro_rules! schemas {
    ($trait:ident, $list:ident, $schema:ident: $($name:ident $(<$item:ident>)?,)*) => {
        $(impl $trait for $name $(<$item>)? {
            const KEY: &str = concat!(stringify!($name) $(, "<", stringify!($item), ">")?);
        })*

        #[cfg(test)]
        const $list: &[tests::Entry] = &[
            $((<$name $(<$item>)? as $trait>::KEY, tests::$schema::<$name $(<$item>)?>)),*
        ];
    };
}

schemas! {
    QuerySchema, QUERIES, inline_schema:
    ActivityRequest,
    ApplicationRequest,
    ApplicationsRequest,
    AuditActionRequest,
    AuditRequest,
    BacklogProfileRequest,
    ChangeContentRequest,
    ChildrenRequest,
    ClientHostsRequest,
    ClientListRequest,
    ClientProfileRequest,
    ClustersRequest,
    CompareRequest,
    CompareZnodeRequest,
    ContentionRequest,
    DeadlocksRequest,
    DeletedZnodeRequest,
    DeletionsRequest,
    EarlierValuesRequest,
    EnsembleRequest,
    EventsRequest,
    ExplanationRequest,
    ExportRequest,
    ExportSummaryRequest,
    FamiliesRequest,
    FamilyStatisticsRequest,
    ContentionProfileRequest,
    FilesRequest,
    FilesSentencesRequest,
    FindingsRequest,
    HistoryStepRequest,
    HistorySummaryRequest,
    IncidentRequest,
    IncidentsRequest,
    InvitationsRequest,
    ItemWaitsRequest,
    LeftItemsRequest,
    LoadHistoryRequest,
    LockRequest,
    LockTimelineRequest,
    LocksRequest,
    LoggedChangesRequest,
    NearbyChangesRequest,
    NodeDataRequest,
    NodeRequest,
    OperationRequest,
    OversizeRequest,
    PermissionsRequest,
    PlanOptions,
    UploadOptions,
    Precondition,
    PlannedChangesRequest,
    ProblemRequest,
    ProblemsRequest,
    QueueHistoryRequest,
    QueueItemsRequest,
    QueueRequest,
    QueuesRequest,
    RecipesRequest,
    PathSettingRequest,
    SettingsRequest,
    RecordedPeriodRequest,
    SavedZnodesRequest,
    SearchRequest,
    SessionRequest,
    SessionSourcesRequest,
    SessionsRequest,
    StartChecksRequest,
    TotalsRequest,
    WaitsRequest,
}

schemas! {
    BodySchema, BODIES, schema_reference:
    AcceptedPatterns,
    ApplicationDetail,
    ApplicationList,
    ApprovalDecision,
    ApprovalRequired,
    AuditAction,
    AuditPage,
    BacklogProfile,
    Certainty,
    ChangeContent,
    ChangePage,
    ChildrenBody,
    ClientHosts,
    ClientList,
    ClientProfile,
    ClientSessionDetail,
    ClusterForm,
    ClusterList,
    ComparedZnode,
    Comparison,
    ConnectionTest,
    ContentionMap,
    ContentionProfile,
    DataStatus,
    Declaration,
    DeletionBody,
    DismissRequest,
    Ensemble,
    ErrorResponse,
    ExecuteRequest,
    ExecutionBody,
    Explanation,
    ExportSummary,
    FamilyStatistics,
    FilesActivity,
    FilesSentences,
    FilesSummary,
    FindingList,
    FreezeBody,
    HistoryStep,
    HistorySummary,
    Incident,
    IncidentPage,
    InvitationKey,
    InvitationLink,
    ItemWaits,
    JournalPage,
    LeftItems,
    LoadHistory,
    LockBody,
    LockTimeline,
    LoginMethod,
    LoginRequest,
    MuteRequest,
    NearbyChanges,
    NewInvitation,
    NodeBody,
    Operation,
    OperationBody,
    OperationPlanBody,
    Option<Oversize>,
    ItemPage,
    Page<LockBody>,
    Page<QueueBody>,
    PermissionsBody,
    PlanRequest,
    PlannedChanges,
    ProblemDetail,
    ProblemList,
    QueueBody,
    QueueHistory,
    RecipeTrial,
    PathSetting,
    ReceiverTest,
    Settings,
    RecipesBody,
    RecordedPeriod,
    SearchPage,
    SelectionExport,
    StepUpRequest,
    Upload,
    UserBody,
    Value,
    Vec<AuditEntry>,
    Vec<ClientSessionBody>,
    Vec<ClusterBody>,
    Vec<Deadlock>,
    Vec<Deletion>,
    Vec<Invitation>,
    Vec<LockFamily>,
    Vec<Operation>,
    Vec<SessionSource>,
    Vec<SignInSession>,
    Vec<StartCheck>,
    Vec<Total>,
    Vec<ZnodeValue>,
    WaitGraph,
}
