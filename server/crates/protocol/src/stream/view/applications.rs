//! The queries for the applications that use a cluster, their answers, and the redaction of those
//! answers.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact, already_restricted};
use crate::fact::protection::Protection;
use crate::fact::{RecipeText, Statement};
use crate::{Finding, Lock, Queue, SessionId, Severity, Timestamp, ZnodePath};

/// The known applications by name, then the other subtrees by path.
#[derive(Debug, Clone, Copy)]
pub struct ApplicationsQuery<'a> {
    /// Selects only the rows whose name, root or leader contains this text, ignoring case. An empty
    /// text matches all rows.
    pub text: &'a str,
    /// The maximum number of rows.
    pub limit: usize,
}

/// One application, by its [key](Application::key).
#[derive(Debug, Clone, Copy)]
pub struct ApplicationQuery<'a>(pub &'a str);

#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ApplicationList {
    /// The number of all matches, regardless of the limit.
    pub total: u32,
    /// The sum over all applications, regardless of the filter.
    pub usage: Usage,
    pub items: Vec<Application>,
}

/// A known application, or a child of `/` with the znodes that belong to no known application.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Application {
    /// The key of the application, such as `Kafka/prod/events` or `/app`. If its znodes are spread
    /// over the tree, the key is only its name.
    pub key: String,
    /// The name of the application. `None` for a subtree that belongs to no known application.
    pub name: Option<String>,
    /// The deepest znode whose subtree contains all znodes of the application.
    pub root: ZnodePath,
    /// The leader of the whole application, or of its only election. `None` if there is no leader,
    /// or the application has no such role.
    pub leader: Option<Process>,
    /// Whether the application needs a leader, but the console does not check that it has one. If
    /// so, a missing leader raises no problem.
    pub is_leader_unchecked: bool,
    /// The number of processes that have an ephemeral znode in the application. Sessions with the
    /// same host and port count once.
    pub members: u32,
    pub elections: u32,
    /// The number of locks, without elections and groups.
    pub locks: u32,
    pub queues: u32,
    pub usage: Usage,
    /// The number of its open problems.
    pub problems: u32,
    /// The severity of the worst open problem.
    pub severity: Option<Severity>,
}

#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Usage {
    pub znodes: u64,
    /// The total size of the znodes' data.
    pub bytes: u64,
    /// Creations, deletions and writes in the last 10 to 20 seconds. `None` while the mirror is not
    /// live, and if a rule hides any znodes from the caller.
    pub changes_per_second: Option<f64>,
    /// Whether some of the znodes are excluded from the mirror by `leave_out`. All numbers about
    /// the application are then lower bounds, and its leader may be unknown.
    pub is_partial: bool,
}

/// A process of an application. The console knows it from a znode that it has created.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Process {
    /// The session of the process. `None` for a leader whose znode is persistent.
    pub session: Option<SessionId>,
    /// The name of the process from its znodes, with host and port if the znodes contain them.
    pub name: Option<String>,
    /// The address from which the process connects, if a server reported it.
    pub client: Option<String>,
    /// When the process created the znode that identifies it.
    pub since: Timestamp,
}

/// The details of one application. Each list has at most [`Self::MAX_ROWS`] rows. Rows with a
/// problem come first, and the rest are sorted by path.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ApplicationDetail {
    pub application: Application,
    /// Set if the application runs in an unusual mode. The text names the mode and says what the
    /// console cannot see in it.
    pub mode: Option<RecipeText>,
    /// Why its znodes must not be changed, and what to do instead.
    pub protection: Option<Statement<Protection>>,
    /// The cause of each open problem, the worst first.
    pub problems: Vec<Finding>,
    /// The processes of the application, sorted by name.
    pub members: Vec<Process>,
    /// The elections, each with its first three standbys.
    pub elections: Vec<Lock>,
    /// The directories in which members register, each with its first three members.
    pub groups: Vec<Lock>,
    pub locks: Vec<Lock>,
    pub queues: Vec<Queue>,
}

impl ApplicationDetail {
    pub const MAX_ROWS: usize = 200;

    pub fn mode_text(&self) -> Option<&str> {
        self.mode.as_ref().map(RecipeText::text)
    }
}

impl Application {
    /// Returns the name of a known application, or else the path of the subtree.
    pub fn title(&self) -> &str {
        self.name.as_deref().unwrap_or(self.root.as_str())
    }
}

impl Process {
    /// Returns the name of the process, or else its address or its session.
    pub fn label(&self) -> String {
        let known = self.name.as_ref().or(self.client.as_ref());
        let session = || self.session.map(|session| session.to_string());
        known.cloned().or_else(session).unwrap_or_default()
    }
}

already_restricted!(ApplicationList);

impl Redact for ApplicationDetail {
    fn redact(&mut self, reader: &dyn Reader) {
        let Self {
            application: _,
            mode: _,
            protection,
            problems,
            members: _,
            elections,
            groups,
            locks,
            queues,
        } = self;

        protection.redact(reader);
        problems.redact(reader);
        elections.redact(reader);
        groups.redact(reader);
        locks.redact(reader);
        queues.redact(reader);
    }
}
