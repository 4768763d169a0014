//! The bodies of the HTTP API, version 1. Errors are `application/problem+json` (RFC 9457).

pub mod cluster_settings;
pub mod command;
pub mod link;
pub mod precondition;
pub mod prometheus;
pub mod request;
pub mod schema;
pub mod settings;

use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact};
use crate::action::operation::Requirements;
use crate::action::remedy::{HolderRemedies, Remedy};
use crate::api::link::LinkTemplate;
use crate::cluster::ensemble::UnknownWatches;
use crate::fact::{Statement, Verbatim, fact};
use crate::stream::view::{LockDetail, QueueDetail, SessionDetail};
use crate::tree::item_counts::{FieldCounts, UndecidedItems};
use crate::tree::location::Location;
use crate::tree::queue::Claim;
use crate::tree::recipe::{BuiltInRecipe, DetectionReason};
use crate::tree::session::Session;
use crate::tree::znode::{ChildSort, Watchers};
use crate::{
    AuthMode, Bytes, Child, ClientInfo, ClusterInfo, ClusterStatus, Declaration, Event, Item, Lock,
    Node, Permission, Plan, Queue, Refusal, RefusalCode, RevisionId, Role, SessionId, Timestamp,
    ZnodePath, Zxid,
};

/// Every request that changes something must send this header with the value `1`. Pages of other
/// sites cannot set it.
pub const CSRF_HEADER: &str = "x-zooscope";

/// The header with [`Freshness::status`], in every response about a cluster.
pub const STATUS_HEADER: &str = "x-zooscope-status";
/// The header with [`Freshness::age_ms`]. It is missing if the age is unknown.
pub const AGE_HEADER: &str = "x-zooscope-age-ms";
/// The header with the age of the last scan in milliseconds. Only a mirror with a
/// [`Fallback`](crate::Fallback) has it.
pub const SCAN_AGE_HEADER: &str = "x-zooscope-scan-age-ms";
/// The header with the [`Certainty`](crate::cluster::files::Certainty) of the shown moment. Only a
/// data directory has it.
pub const CERTAINTY_HEADER: &str = "x-zooscope-certainty";
/// The header with the last transaction of the shown moment, in decimal. Only a data directory has
/// it.
pub const ZXID_HEADER: &str = "x-zooscope-zxid";

/// Whether the data of a response is live, and how old it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Freshness {
    pub status: DataStatus,
    /// An upper bound for the age of the data. `None` if there is no data, or if the server is
    /// read-only and cannot know how far it is behind.
    pub age_ms: Option<u64>,
}

/// The source of a response: `past`, `thinned`, `files`, or the status of the mirror.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(rename_all = "snake_case")]
pub enum DataStatus {
    /// The response comes from the recording, because the request has the parameter `at`.
    Past,
    /// The response comes from a part of the recording whose short holds were removed, so a lock
    /// that is missing may have been held.
    Thinned,
    /// The response comes from a data directory, with or without `at`.
    Files,
    #[serde(untagged)]
    Mirror(ClusterStatus),
}

impl Freshness {
    pub fn is_live(self) -> bool {
        self.status == DataStatus::Mirror(ClusterStatus::Live)
    }
}

/// An error (RFC 9457).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ErrorResponse {
    /// The HTTP status.
    pub status: u16,
    /// The name of the HTTP status.
    pub title: String,
    /// The error message, with advice.
    pub detail: String,
    /// The reason, for scripts.
    pub code: RefusalCode,
    /// The exact reason, for debugging. Unstable: its names and fields may change with any version.
    /// Use `code` instead.
    #[cfg(feature = "facts")]
    pub fact: Option<Box<crate::action::refusal::Reason>>,
    /// The new plan, if the plan has changed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub plan: Option<Box<Plan>>,
}

/// A cluster in `GET /clusters`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClusterBody {
    #[serde(flatten)]
    pub info: ClusterInfo,
    /// How long ago ZooKeeper last answered. `None` if it never did.
    pub stale_ms: Option<u64>,
}

/// A page of a list.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema), schemars(rename = "{T}Page"))]
pub struct Page<T> {
    /// The revision from which the page was read.
    pub revision: RevisionId,
    /// The number of all matching rows.
    pub total: u64,
    pub items: Vec<T>,
    /// The value of `after` for the next page. `None` on the last page.
    pub next: Option<String>,
}

impl<T: Redact> Redact for Page<T> {
    fn redact(&mut self, reader: &dyn Reader) {
        self.items.redact(reader);
    }
}

/// A page of the items that match a filter. `total` counts all matching items.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ItemPage {
    #[serde(flatten)]
    pub page: Page<Item>,
    /// The number of items in the queue, whether they match or not.
    pub depth: u32,
    /// The items that may match, but are not selected. `total` is a lower bound if there are any.
    pub undecided: UndecidedItems,
    /// The matching items by the value of the field `count_by`.
    pub counts: Option<FieldCounts>,
    /// The fields that `count_by` offers: `priority` and `attempts` if the queue has them, and the
    /// fields of JSON in a sample of its items. Empty unless the request asks for them.
    pub fields: Vec<String>,
}

/// The counts need no redaction, because they were made from the items and the data that the
/// reader may see.
impl Redact for ItemPage {
    fn redact(&mut self, reader: &dyn Reader) {
        self.page.redact(reader);
    }
}

/// A page of children.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ChildrenBody {
    #[serde(flatten)]
    pub page: Page<Child>,
    /// The order of the children. If more than [`ChildSort::MAX_CHILDREN`] match, any order except
    /// `line` falls back to sorting by name.
    pub sort: ChildSort,
}

/// A znode with the sessions that watch it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NodeBody {
    #[serde(flatten)]
    pub node: Node,
    /// The sessions that watch the znode. `None` for a past moment. The first request also gets
    /// `None`, and makes the console query the servers, which takes about five seconds.
    pub watchers: Option<Watchers>,
}

/// A lock with its hold and wait times, by the server's clock.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LockBody {
    #[serde(flatten)]
    pub lock: Lock,
    /// How long the first holder has held the lock, in milliseconds.
    pub held_ms: Option<u64>,
    /// How long the first waiter has waited, in milliseconds.
    pub longest_wait_ms: Option<u64>,
    /// Why the directory was recognised as a lock. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detection_reason: Option<Statement<DetectionReason>>,
    /// Remedies for the first 20 holders, sorted by path. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub remedies: Option<Vec<HolderRemedies>>,
    /// Remedies for known causes of a stuck lock. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub fixes: Option<Vec<Remedy>>,
    /// The servers that have not listed their watches. Absent in lists, and if there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unknown_watches: Vec<UnknownWatches>,
}

/// A queue with the age of its oldest item.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct QueueBody {
    #[serde(flatten)]
    pub queue: Queue,
    /// The age of the oldest item in milliseconds.
    pub oldest_ms: Option<u64>,
    /// Why the directory was recognised as a queue. Absent in lists.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detection_reason: Option<Statement<DetectionReason>>,
    /// The 500 oldest claims, the oldest first. Absent in lists.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub claims: Vec<Claim>,
}

/// A session in `GET /clusters/C/sessions`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ClientSessionBody {
    pub session: SessionId,
    /// Client details from the servers.
    #[serde(flatten)]
    pub client_info: ClientInfo,
    /// The milliseconds until the session expires if its client stays silent.
    pub expires_in_ms: Option<u64>,
    /// The name that the client's library stores, or else the name of its pod or host.
    pub identity: Option<String>,
    /// The client's pod or host, if a look-up has found one.
    pub location: Option<Box<Location>>,
    /// The locks that the session holds.
    pub holds: Vec<ZnodePath>,
    /// The locks for which the session waits.
    pub waits: Vec<ZnodePath>,
    /// The number of its ephemeral znodes.
    pub ephemerals: u32,
    /// The number of contenders that wait for this session, directly or through other sessions.
    pub blocked_total: u32,
}

/// The answer to `GET /clusters/C/sessions/at`.
pub type ClientSessionDetail = SessionDetail<ClientSessionBody>;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecipesBody {
    /// The built-in recipes.
    pub known: Vec<BuiltInRecipe>,
    /// The settings of all clusters: first those of the configuration, then the saved ones.
    pub declared: Vec<Declaration>,
    /// The names of the declared recipes that were added in the console and can be removed there.
    pub kept: Vec<String>,
}

/// Answer to `GET /clusters/C/node/deletion`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeletionBody {
    /// The last deletion at the path. `None` if the znode exists, or the console knows of no
    /// deletion.
    pub deletion: Option<DeletedZnode>,
}

/// The znode that was most recently deleted at a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct DeletedZnode {
    /// When the console noticed the deletion.
    pub at: Timestamp,
    /// Set if the console did not see the deletion happen. The znode was then deleted between this
    /// time and `at`.
    pub after: Option<Timestamp>,
    /// The owner of an ephemeral znode.
    pub session: Option<SessionId>,
    /// The owner's name, or else its address.
    pub client: Option<String>,
    /// The last value of the znode. Set only if the console saw the data change, and the data is
    /// not masked.
    pub value: Option<ZnodeValue>,
}

/// An earlier value of a znode, in `GET /clusters/C/node/values`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ZnodeValue {
    /// The data version. A gap in the versions means that the console has not seen the values in
    /// between.
    pub version: i32,
    /// The transaction that wrote this value.
    pub mzxid: Zxid,
    /// When the value was written, by the leader's clock.
    pub modified: Timestamp,
    /// The data, or its first 4,096 bytes.
    pub data: Bytes,
    /// Whether `data` is complete, so that it can be restored.
    pub complete: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct JournalPage {
    /// The events, the oldest first.
    pub events: Vec<Event>,
    /// The number of events that were dropped between `after` and the first event of this page.
    pub dropped: u64,
    /// The number of the newest event. If there are fewer events than the limit, the next request
    /// can begin after it.
    pub newest: u64,
    /// When the journal began. If this changes, the console or the cluster has restarted, and
    /// events are numbered from 1 again.
    pub started_at: Timestamp,
}

/// The body of `POST /clusters/C/plans/ID/execute`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct ExecuteRequest {
    /// The reason for the audit log, 3 to 500 characters. May be empty unless the plan requires
    /// one.
    #[serde(default)]
    pub reason: String,
    /// A name for this attempt, at most 64 letters, digits, `-` and `_`. A repeated request with
    /// the same key does nothing.
    pub idempotency_key: String,
    /// The typed confirmation. Needed only if the plan requires it.
    #[serde(default)]
    pub confirm: String,
    /// The ticket, if one is required.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ticket: Option<String>,
}

/// The answer to `GET /clusters/C/may?path=`: the user's permissions at a path.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PermissionsBody {
    pub path: ZnodePath,
    /// All permissions, whether granted or not.
    pub permissions: Vec<PermissionBody>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct PermissionBody {
    pub permission: Permission,
    /// Whether the user has this permission.
    pub allowed: bool,
    /// Why the permission is denied.
    pub denial_reason: Option<Refusal>,
    /// The requirements for using the permission.
    pub requirements: Requirements,
}

/// The body of `POST /freeze`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct FreezeBody {
    /// Whether all actions are stopped.
    pub on: bool,
    /// The reason, 3 to 500 characters.
    pub reason: String,
}

/// The body of `POST /login`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct LoginRequest {
    pub user: String,
    pub password: String,
}

/// The body of `POST /session/step-up`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[serde(deny_unknown_fields)]
pub struct StepUpRequest {
    pub password: String,
}

/// The answer to `GET /login`: how to sign in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LoginMethod {
    /// How users are authenticated.
    pub mode: AuthMode,
    /// The URL for signing in with an OpenID provider. `?back=/c/…` returns to that page.
    pub start: Option<String>,
}

/// The current user, in `GET /session`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct UserBody {
    /// The display name. Without authentication, the account of the operating system, or else
    /// `local user`.
    pub name: String,
    pub role: Role,
    /// The user's unique name, which never changes.
    pub subject: String,
    /// How the user was authenticated.
    pub mode: AuthMode,
    /// Whether the user may approve requests of others.
    pub approver: bool,
    /// Whether a rule of the policy requires the approval of a second person.
    pub has_approval_rule: bool,
    /// How long ago the user last entered the password, in milliseconds.
    pub proved_ms: Option<u64>,
    /// Whether the server is in read-only mode.
    pub read_only: bool,
    /// The author and reason of a freeze.
    pub frozen: Option<Statement<FreezeNotice>>,
    /// Set while the audit log is damaged, which disables all actions.
    pub audit_damage: Option<Refusal>,
    /// The link templates from the configuration, for all clusters.
    pub links: Vec<LinkTemplate>,
    /// The version of the server.
    pub version: String,
}

fact!(
    #[code(FreezeNoticeCode)]
    /// Who has stopped all actions, and why.
    pub enum FreezeNotice {
        Frozen {
            by: Verbatim,
            reason: Verbatim,
        },
        /// The freeze could not be written to disk, so a restart may lift it.
        FrozenUnsaved {
            by: Verbatim,
            reason: Verbatim,
        },
    }
);

/// A sign-in of the current user, in `GET /sign-ins`. `POST /sign-ins/ID/end` ends it,
/// `POST /sign-ins/end-others` ends all others.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct SignInSession {
    /// The ID of the sign-in. It is not a secret.
    pub id: String,
    /// Whether the current request uses this sign-in.
    pub current: bool,
    /// The user agent that signed in, at most 200 characters. The client chooses this text, so do
    /// not trust it.
    pub agent: String,
    /// The IP address from which the sign-in was last used.
    pub address: IpAddr,
    /// How long ago the user signed in, in milliseconds.
    pub age_ms: u64,
    /// How long ago the sign-in was last used, in milliseconds.
    pub unused_ms: u64,
    /// The milliseconds until the sign-in expires if it stays unused.
    pub left_ms: u64,
}

impl std::fmt::Debug for LoginRequest {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("LoginRequest")
            .field("user", &self.user)
            .finish_non_exhaustive()
    }
}

impl std::fmt::Debug for StepUpRequest {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("StepUpRequest")
            .finish_non_exhaustive()
    }
}

impl LockBody {
    /// The answer for one lock, with its ages at the time `now`. `None` if there is no lock.
    pub fn of_detail(detail: LockDetail, now: Timestamp) -> Option<Self> {
        let lock = Lock {
            holders: detail.holders,
            waiters: detail.waiters,
            ..*detail.lock?
        };

        Some(Self {
            detection_reason: detail.detection_reason,
            remedies: Some(detail.remedies),
            fixes: Some(detail.fixes),
            unknown_watches: detail.unknown_watches,
            ..Self::at(lock, now)
        })
    }

    /// A row of a list, with its ages at the time `now`.
    pub fn at(mut lock: Lock, now: Timestamp) -> Self {
        for members in [&mut lock.holders, &mut lock.waiters] {
            *members = std::mem::take(members)
                .into_iter()
                .map(|member| member.with_age(now))
                .collect();
        }

        Self {
            detection_reason: None,
            remedies: None,
            fixes: None,
            unknown_watches: Vec::new(),
            held_ms: lock.held_since.map(|since| since.millis_until(now)),
            longest_wait_ms: lock.waiting_since.map(|since| since.millis_until(now)),
            lock,
        }
    }
}

impl QueueBody {
    /// The answer for one queue, with its age at the time `now`. `None` if there is no queue.
    pub fn of_detail(detail: QueueDetail, now: Timestamp) -> Option<Self> {
        Some(Self {
            detection_reason: detail.detection_reason,
            claims: detail.claims,
            ..Self::at(*detail.queue?, now)
        })
    }

    /// A row of a list, with its age at the time `now`.
    pub fn at(queue: Queue, now: Timestamp) -> Self {
        Self {
            oldest_ms: queue.oldest.map(|oldest| oldest.millis_until(now)),
            queue,
            detection_reason: None,
            claims: Vec::new(),
        }
    }
}

impl ClientSessionBody {
    pub fn at(session: Session, now: Timestamp) -> Self {
        Self {
            session: session.session,
            expires_in_ms: session
                .client_info
                .expires
                .map(|expires| now.millis_until(expires)),
            client_info: session.client_info,
            identity: session.identity,
            location: session.location,
            holds: session.holds,
            waits: session.waits,
            ephemerals: session.ephemerals,
            blocked_total: session.blocked_total,
        }
    }
}

impl ClientSessionDetail {
    /// Builds the answer for one session at the time `now`. Returns `None` if the session is
    /// unknown.
    pub fn at(detail: SessionDetail, now: Timestamp) -> Option<Self> {
        Some(Self {
            session: ClientSessionBody::at(*detail.session?, now),
            holds: detail.holds,
            waits: detail.waits,
            ephemerals: detail.ephemerals,
            sources: detail.sources,
        })
    }
}
