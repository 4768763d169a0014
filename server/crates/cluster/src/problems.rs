//! Problems: the causes of a revision and of the ensemble, followed over time as incidents.

mod incident_record;
mod incidents;
mod monitor;
mod rows;
mod storage;

pub use incident_record::IncidentRecord;
pub use monitor::{IncidentChange, IncidentListener, Monitor};
pub use rows::{ProblemHistory, Problems};
pub use storage::AuditStatus;
pub(crate) use storage::StorageCheck;
