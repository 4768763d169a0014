#![doc = include_str!("../README.md")]

pub mod action;
pub mod address;
pub mod api;
pub mod audit;
pub mod auth;
pub mod cluster;
pub mod cluster_settings;
pub mod codec;
pub mod compare;
pub mod connection_test;
pub mod delta;
pub mod duration;
pub mod ensemble;
pub mod escape;
pub mod event;
pub mod fact;
pub mod family;
pub mod files;
pub mod finding;
pub mod frame;
pub mod gap;
pub mod history;
pub mod ids;
pub mod invitation;
pub mod job;
pub mod kind;
pub mod lock;
pub mod moment;
pub mod notice;
pub mod operation;
pub mod path;
pub mod path_pattern;
pub mod problem;
pub mod protection;
pub mod protobuf;
pub mod queue;
pub mod recipe;
pub mod redact;
pub mod remedy;
pub mod replica;
pub mod request;
#[cfg(feature = "schema")]
mod schema;
pub mod search;
pub mod session;
pub mod size;
pub mod startup;
pub mod stat;
pub mod team_note;
pub mod view;
mod wording;
pub mod znode;

pub use action::{Action, ActionKind, Outcome, Plan, Refusal, RefusalCode, Step};
pub use auth::{AuthMode, Permission, Role};
pub use cluster::{
    Capabilities, ClusterInfo, ClusterStatus, Colour, Environment, Fallback, FallbackCause,
    Rollback,
};
pub use delta::Delta;
pub use event::{Event, EventKind};
pub use family::LockFamily;
pub use finding::{Finding, FindingCode, FindingCount, FindingFact, FindingScope, Severity};
pub use frame::{ClientFrame, ServerFrame, SubscriptionId};
pub use ids::{RevisionId, SessionId, Timestamp, Zxid};
pub use kind::{Confidence, LockKind, QueueKind, RecipeNames};
pub use lock::{Lock, LockMode, Member, MemberState};
pub use path::{PathError, ZnodePath};
pub use path_pattern::PathPattern;
pub use queue::{DeadLetterOrigin, Item, Queue};
pub use recipe::Declaration;
pub use replica::Replica;
pub use session::{ClientInfo, Session, SessionSource, SourceKind};
pub use stat::Stat;
pub use team_note::TeamNote;
pub use view::{ChildRange, Content, View};
pub use znode::{AclEntry, Bytes, Child, Node, Target};
