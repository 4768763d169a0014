#![cfg_attr(doc, doc = include_str!("../README.md"))]

pub mod access;
pub mod action;
pub mod api;
pub mod cluster;
pub mod fact;
pub mod finding;
pub mod history;
pub mod stream;
pub mod text;
pub mod tree;
mod wording;
pub mod zookeeper;

pub use access::auth::{AuthMode, Permission, Role};
pub use action::{Action, ActionKind, Outcome, Plan, Refusal, RefusalCode, Step};
pub use cluster::{
    Capabilities, ClusterInfo, ClusterStatus, Colour, Environment, Fallback, FallbackCause,
    Rollback,
};
pub use fact::team_note::TeamNote;
pub use finding::{Finding, FindingCode, FindingCount, FindingFact, FindingScope, Severity};
pub use history::event::{Event, EventKind};
pub use stream::delta::Delta;
pub use stream::frame::{ClientFrame, ServerFrame, SubscriptionId};
pub use stream::replica::Replica;
pub use stream::view::{ChildRange, Content, View};
pub use tree::family::LockFamily;
pub use tree::lock::{Lock, LockMode, Member, MemberState};
pub use tree::queue::{DeadLetterOrigin, Item, Queue, QueueState};
pub use tree::recipe::Declaration;
pub use tree::session::{ClientInfo, Session, SessionSource, SourceKind};
pub use tree::znode::{AclEntry, Bytes, Child, LeftOut, Node, Target};
pub use zookeeper::ids::{RevisionId, SessionId, Timestamp, Zxid};
pub use zookeeper::kind::{Confidence, LockKind, QueueKind, RecipeNames};
pub use zookeeper::path::{PathError, ZnodePath, without_trailing_slash};
pub use zookeeper::path_pattern::PathPattern;
pub use zookeeper::stat::Stat;
