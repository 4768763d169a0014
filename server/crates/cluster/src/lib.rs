#![cfg_attr(doc, doc = include_str!("../README.md"))]

mod cluster;
mod connection_test;
mod database;
mod demand;
mod ensemble;
mod files;
mod memory;
mod mirror;
mod options;
mod problems;
mod record_upgrade;
mod recorder;
mod recordings;
mod replay_recorder;
mod servers;
mod simulated;
mod summary;
mod sums;
pub mod zookeeper;

pub use cluster::{Cluster, Services};
pub use connection_test::test_connection;
pub use demand::Demand;
pub use ensemble::{EnsembleWatcher, HostReport, hard_quotas};
pub use files::{Files, FilesReader, OpenFilesError, ReplayResults};
pub use memory::MemoryBudget;
pub use mirror::{
    ChangeReceiver, EarlierValues, EventFeed, Journal, Landmark, Mirror, MirrorStats, NoAnswer,
    Reader, Removal, Reread, Tombstone, find_ensemble,
};
pub use options::{AdminUrl, HistoryLimits, Options, ReadRate};
pub use problems::{
    Alert, AlertListener, AlertRecord, AlertState, AuditStatus, IncidentRecord, Monitor, MuteScope,
    ProblemHistory, Problems,
};
pub use record_upgrade::upgrade_findings;
pub use recorder::{ChangesQuery, ItemsQuery, LockRecords, Recorder};
pub use recordings::Recordings;
pub use servers::{QueryCounts, WATCHES_INTERVAL};
pub use simulated::SimulatedCluster;
pub use summary::Summary;
pub use sums::{
    AttemptCounters, ContentionCounters, ItemCounters, LockCounters, QueueCounters, Scope,
};
