//! Tracks the problems of a cluster over time. Causes from the revisions and from the ensemble's
//! health become incidents and alerts.

mod alerts;
mod incident_record;
mod incidents;
mod merged_types;
mod monitor;
mod rows;
mod storage;
mod store;

pub use alerts::{Alert, AlertRecord, AlertState};
pub use incident_record::IncidentRecord;
pub use merged_types::{MERGED_TYPES, upgrade_findings};
pub use monitor::{AlertListener, Monitor};
pub use rows::{ProblemHistory, Problems};
pub use storage::AuditStatus;
pub(crate) use storage::StorageCheck;
