//! Texts about the programs that use a cluster.

use zooscope_protocol::view::{Process, Program};

use crate::format::{identity_name, short_session};
use crate::text::many;

pub const NO_PROGRAMS_BODY: &str = "This ZooKeeper has no znodes besides its own.";
pub const NO_PROGRAM_BODY: &str = "Its znodes may have been deleted.";
pub const MEMBERS_HINT: &str =
    "Processes with an ephemeral znode here. A process without one cannot be seen.";
pub const CHANGES_HINT: &str = "Creations, deletions and writes in the last 10 to 20 seconds";
pub const PROGRAM_PROBLEMS_HINT: &str = "Only faults that show in ZooKeeper can be found";

/// The root of a known program, or what another subtree contains.
pub fn program_subtitle(program: &Program) -> String {
    if program.name.is_some() {
        return program.root.to_string();
    }

    let counts = [
        (program.locks, "lock", "locks"),
        (program.elections, "election", "elections"),
        (program.queues, "queue", "queues"),
    ];
    let present = counts.into_iter().filter(|(count, ..)| *count > 0);
    let parts: Vec<String> = present
        .map(|(count, one, several)| many(count.into(), one, several))
        .collect();
    parts.join(", ")
}

/// Its own name, its address or its session.
pub fn process_name(process: &Process) -> String {
    identity_name(process.name.as_deref())
        .or_else(|| process.client.clone())
        .unwrap_or_else(|| short_session(process.session))
}
