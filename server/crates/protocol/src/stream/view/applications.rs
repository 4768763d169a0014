//! The queries for the applications that use a cluster, their answers, and the redaction of these.

use serde::{Deserialize, Serialize};

use crate::access::redact::{Reader, Redact, already_restricted};
use crate::fact::protection::Protection;
use crate::fact::{RecipeText, Statement};
use crate::{Finding, Lock, Queue, SessionId, Severity, Timestamp, ZnodePath};

/// The known applications by name, then the other subtrees by path.
#[derive(Debug, Clone, Copy)]
pub struct ApplicationsQuery<'a> {
    /// Only those whose name, root or leader contains this text, ignoring case. Empty for all.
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

/// A known application, or a child of `/` with the znodes that belong to none.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Application {
    /// Such as `Kafka/prod/events` or `/app`. An application whose znodes are spread over the tree has only its name.
    pub key: String,
    /// `None` for another subtree.
    pub name: Option<String>,
    /// The lowest znode that has all its znodes below it.
    pub root: ZnodePath,
    /// The leader of the whole application, or of its only election. `None` also if it has no such role.
    pub leader: Option<Process>,
    /// Whether it needs a leader, but the console does not report a missing one.
    pub is_leader_unchecked: bool,
    /// The number of processes that have an ephemeral znode in it. Sessions with the same host and port count once.
    pub members: u32,
    pub elections: u32,
    /// Without elections and groups.
    pub locks: u32,
    pub queues: u32,
    pub usage: Usage,
    /// The number of its open problems.
    pub problems: u32,
    /// That of the worst one.
    pub severity: Option<Severity>,
}

#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Usage {
    pub znodes: u64,
    /// The size of their data.
    pub bytes: u64,
    /// Creations, deletions and writes in the last 10 to 20 seconds. `None` while the mirror is not live, and if a rule hides any
    /// znodes from the caller.
    pub changes_per_second: Option<f64>,
    /// Whether some of the znodes are left out. All numbers about the application are then lower bounds, and its leader may be unknown.
    pub is_partial: bool,
}

/// A process, known by a znode.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Process {
    /// `None` for a leader whose znode is persistent.
    pub session: Option<SessionId>,
    /// From its znodes, with host and port if they have them.
    pub name: Option<String>,
    /// The address from which it connects, if a server reported it.
    pub client: Option<String>,
    /// When it created that znode.
    pub since: Timestamp,
}

/// Each list has at most [`Self::MAX_ROWS`] rows: those with a problem first, then by path.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct ApplicationDetail {
    pub application: Application,
    /// If it runs in an unusual mode: which one, and what the console cannot see in it.
    pub mode: Option<RecipeText>,
    /// Why its znodes must not be changed, and what to do instead.
    pub protection: Option<Statement<Protection>>,
    /// The cause of each open problem, the worst first.
    pub problems: Vec<Finding>,
    /// By name.
    pub members: Vec<Process>,
    /// Each with its first three standbys.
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
    /// Its name, or the path of another subtree.
    pub fn title(&self) -> &str {
        self.name.as_deref().unwrap_or(self.root.as_str())
    }
}

impl Process {
    /// Its name, its address or its session.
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
