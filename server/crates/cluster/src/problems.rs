//! Tracks the problems of a cluster over time.
//!
//! - A *finding* is one thing that is wrong at one moment, such as a lock that is held for too
//!   long.
//! - A *cause* is a finding together with its *symptoms*, the findings that follow from it. The
//!   monitor samples the causes once a second.
//! - A *problem* is what recurs. Its key stays the same each time, and names for example the lock.
//! - An *incident* is one occurrence of a problem, from its start to its end. It is resolved only
//!   if the model sees no trace of its fault, and has watched for long enough to find it again.
//! - An *alert* tells the receivers about one incident, or about several that follow each other
//!   closely.

mod alerts;
mod incident_record;
mod incidents;
mod monitor;
mod mute;
mod relearning;
mod rows;
mod storage;
mod store;

pub use alerts::{Alert, AlertRecord, AlertState};
pub use incident_record::IncidentRecord;
pub use monitor::{AlertListener, Monitor};
pub use mute::MuteScope;
pub use rows::{ProblemHistory, Problems};
pub use storage::AuditStatus;
pub(crate) use storage::StorageCheck;
