//! The stable codes of refusals. Several reasons share one code.

use serde::{Deserialize, Serialize};

use crate::access::redact::nothing_to_redact;

/// The `code` of every problem and of every refused frame.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
#[derive(strum::Display, strum::EnumIter, strum::EnumString)]
#[serde(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub enum RefusalCode {
    /// The request is invalid. The detail says where.
    BadRequest,
    /// The body is not JSON of the expected shape.
    BadBody,
    /// The path of a znode is invalid.
    BadPath,
    /// A frame of the stream is invalid.
    BadFrame,
    /// The body or frame is too long.
    TooLarge,
    /// The body is not `application/json`.
    BadMediaType,
    /// The URL does not support the method.
    BadMethod,
    /// The request did not come from this site: `Host`, `Origin` or `X-Zooscope` is missing or
    /// wrong.
    ForeignRequest,
    /// The request names a host that is not configured.
    ForeignHost,
    /// There are too many requests. Try again in a moment.
    Busy,
    /// The user is not signed in.
    NotSignedIn,
    /// The name or the password is wrong.
    BadLogin,
    /// The user's role or a rule in the configuration does not allow the request.
    Forbidden,
    /// The user must enter the password again.
    StepUp,
    /// A ticket is missing, or does not have the required form.
    NoTicket,
    /// Another person must approve the operation.
    NeedsApproval,
    /// Another person rejected the operation.
    Rejected,
    /// All actions are stopped.
    Frozen,
    /// The request for approval does not exist or has expired.
    NoApproval,
    /// The URL does not exist.
    NotFound,
    /// No cluster has this name.
    UnknownCluster,
    /// The znode does not exist.
    NoNode,
    /// There is no known lock at the path.
    NoLock,
    /// There is no known queue at the path.
    NoQueue,
    /// The znode is in a subtree that the console leaves out, or has such a subtree below it.
    LeftOut,
    /// The ACL does not allow the console to read or write.
    NoAuth,
    /// The mirror may be out of date.
    NotLive,
    /// The server is in read-only mode.
    ReadOnly,
    /// The znode has another czxid, owner or version, or the setting has another version.
    Changed,
    /// The znode does not hold the lock.
    NotHolder,
    /// The znode is not an item of a queue.
    NotItem,
    /// A consumer has taken the item.
    Taken,
    /// No consumer has taken the item.
    NotTaken,
    /// The consumer that has taken the item may still run. The item is returned only by force.
    ConsumerAlive,
    /// A znode of the required name exists already.
    Exists,
    /// The audit log has no snapshot to restore.
    NothingToRestore,
    /// The recipe does not allow the action. The detail says why.
    NotAllowed,
    /// The plan or the operation does not exist or has expired.
    UnknownPlan,
    /// The plan has changed. The new one is in the answer.
    PlanChanged,
    /// The typed confirmation is wrong.
    NotConfirmed,
    /// A reason is missing.
    NoReason,
    /// The data is too large for one transaction.
    DataTooLarge,
    /// Too many subscriptions or connections.
    TooMany,
    /// The action is still running. Repeat the request with the same key for the outcome.
    Running,
    /// A running job changes the same znodes.
    Overlaps,
    /// ZooKeeper cannot be reached.
    Unreachable,
    /// The audit log cannot be written, so nothing is executed.
    NoAudit,
    /// The declared recipe is invalid. The detail says what to correct.
    BadRecipe,
    /// A declared recipe of this name exists already.
    RecipeExists,
    /// No declared recipe has this name.
    NoRecipe,
    /// The server failed. Its log says why.
    Internal,
    /// ZooKeeper's watches show that the supposed holder is waiting, so the console has detected
    /// the wrong recipe. Declare a recipe for the path.
    HolderWaits,
    /// The znode has children. The action `delete_tree` deletes them too.
    NotEmpty,
    /// The znode already has this data, so nothing is written.
    SameData,
    /// Nothing was recorded at this time.
    BeforeHistory,
    /// ZooKeeper throttles requests. Try again in a moment.
    Overloaded,
    /// A hard quota of ZooKeeper is full.
    QuotaExceeded,
    /// ZooKeeper requires credentials, or has refused those of the console.
    ZookeeperLogin,
    /// The settings of a cluster are invalid. The detail names the field.
    BadCluster,
    /// A cluster of this name exists already.
    ClusterExists,
    /// The export would lack znodes. `allow_incomplete` accepts that.
    Incomplete,
    /// Of two items with the same name, only one would remain. `merge_items` accepts that.
    WouldMerge,
    /// New items would be consumed before older ones. `allow_reorder` accepts that.
    WouldReorder,
}

nothing_to_redact!(RefusalCode);
