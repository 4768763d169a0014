//! The names, labels and help texts of the metrics at `/metrics`.

use strum::EnumMessage as _;

/// A metric at `/metrics`. The doc comments of the variants are the help texts, and the source of
/// `docs/reference/metrics.md`.
#[derive(
    Debug,
    Clone,
    Copy,
    PartialEq,
    Eq,
    PartialOrd,
    Ord,
    strum::EnumIter,
    strum::EnumMessage,
    strum::IntoStaticStr,
)]
#[strum(serialize_all = "snake_case")]
pub enum Metric {
    /// The ID of the newest incident of an open alert
    Incident,
    /// Open incidents, including muted ones
    OpenIncidents,
    /// Alerts beyond the limit of series
    IncidentsLeftOut,
    /// Groups of sessions that wait for each other
    Deadlocks,
    /// Open problems and their symptoms, by type
    Problems,
    /// Locks that are contended, held or free
    Locks,
    /// Clients that wait for a lock
    Waiters,
    /// The longest current wait for a lock
    LockLongestWaitSeconds,
    /// Time that clients have waited for locks; its rate is the average number of waiting clients
    WaitingSeconds,
    /// Time for which locks were held, summed over all locks
    HoldingSeconds,
    /// Acquisitions of locks
    Acquisitions,
    /// Attempts to acquire a lock that were given up
    GiveUps,
    /// Held locks that may be elections, which the totals of waiting and holding leave out
    LocksLeftOut,
    /// Time that clients have waited for this lock or family
    LockWaitingSeconds,
    /// Time for which this lock was held; for a family, the sum over its locks
    LockHoldingSeconds,
    /// Acquisitions of this lock or family
    LockAcquisitions,
    /// Attempts at this lock or family that were given up
    LockGiveUps,
    /// Queues
    Queues,
    /// Items in all queues
    QueueItems,
    /// Clients that wait for this lock
    LockWaiters,
    /// How long the first holder has held this lock
    LockHeldSeconds,
    /// Items in this queue
    QueueDepth,
    /// The age of the oldest item in this queue
    QueueOldestSeconds,
    /// Items that have arrived in this queue
    QueueArrivals,
    /// Items of this queue that consumers have finished
    QueueFinishedItems,
    /// Attempts after which the item came back to this queue
    QueueReturns,
    /// Time for which items of this queue were claimed; its rate is the average number in work
    QueueBusySeconds,
    /// Consumers that have recently had an item of this queue
    QueueConsumers,
    /// Locks and queues beyond the limit of series
    SeriesLeftOut,
    /// Whether the mirror follows every change
    Live,
    /// Whether the console is reading the whole tree
    Scanning,
    /// How long ago ZooKeeper last answered
    StaleSeconds,
    /// How long the last read of the whole tree took
    ScanSeconds,
    /// The newest revision of the mirror
    Revision,
    /// Znodes in the mirror
    Znodes,
    /// The version of the console
    BuildInfo,
    /// The address of the console, for links in alerts
    ConsoleInfo,
    /// Executed actions
    Actions,
    /// Delivered alerts
    AlertsDelivered,
    /// Failed attempts to deliver an alert
    AlertsFailed,
    /// Whether the audit log is damaged, which disables all actions
    AuditLogDamaged,
    /// Failed writes to the audit log
    AuditWriteFailures,
    /// Queries for session details
    SessionListRequests,
    /// Failed queries for session details
    SessionListFailures,
    /// Browsers connected to the stream
    StreamClients,
    /// Frames sent to browsers
    StreamFrames,
    /// Browsers disconnected because they did not read
    StreamStalled,
}

impl Metric {
    /// Returns the name of the metric without the prefix `zooscope_` and the suffix `_total`.
    pub fn name(self) -> &'static str {
        self.into()
    }

    pub fn help(self) -> &'static str {
        self.get_documentation().unwrap_or_default().trim()
    }

    /// Returns whether the metric is a counter. All other metrics are gauges.
    pub fn is_counter(self) -> bool {
        matches!(
            self,
            Self::WaitingSeconds
                | Self::HoldingSeconds
                | Self::Acquisitions
                | Self::GiveUps
                | Self::LockWaitingSeconds
                | Self::LockHoldingSeconds
                | Self::LockAcquisitions
                | Self::LockGiveUps
                | Self::QueueArrivals
                | Self::QueueFinishedItems
                | Self::QueueReturns
                | Self::QueueBusySeconds
                | Self::Actions
                | Self::AlertsDelivered
                | Self::AlertsFailed
                | Self::AuditWriteFailures
                | Self::SessionListRequests
                | Self::SessionListFailures
                | Self::StreamFrames
                | Self::StreamStalled
        )
    }

    /// Returns the labels that every series of this metric has.
    pub fn labels(self) -> &'static [&'static str] {
        match self {
            Self::Incident => &["cluster", "problem", "severity"],
            Self::OpenIncidents
            | Self::IncidentsLeftOut
            | Self::Deadlocks
            | Self::LocksLeftOut
            | Self::Waiters
            | Self::LockLongestWaitSeconds
            | Self::WaitingSeconds
            | Self::HoldingSeconds
            | Self::Acquisitions
            | Self::GiveUps
            | Self::Queues
            | Self::QueueItems
            | Self::SeriesLeftOut
            | Self::Live
            | Self::Scanning
            | Self::StaleSeconds
            | Self::ScanSeconds
            | Self::Revision
            | Self::Znodes => &["cluster"],
            Self::Problems => &["cluster", "type", "severity"],
            Self::Locks => &["cluster", "kind", "state"],
            Self::LockWaiters
            | Self::LockHeldSeconds
            | Self::LockWaitingSeconds
            | Self::LockHoldingSeconds
            | Self::LockAcquisitions
            | Self::LockGiveUps
            | Self::QueueArrivals
            | Self::QueueFinishedItems
            | Self::QueueReturns
            | Self::QueueBusySeconds
            | Self::QueueConsumers
            | Self::QueueDepth
            | Self::QueueOldestSeconds => &["cluster", "path"],
            Self::BuildInfo => &["version", "commit"],
            Self::ConsoleInfo => &["url"],
            Self::Actions => &["cluster", "kind", "outcome"],
            Self::AlertsDelivered
            | Self::AlertsFailed
            | Self::AuditLogDamaged
            | Self::AuditWriteFailures
            | Self::SessionListRequests
            | Self::SessionListFailures
            | Self::StreamClients
            | Self::StreamFrames
            | Self::StreamStalled => &[],
        }
    }
}
