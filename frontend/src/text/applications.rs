//! Texts about the applications that use a cluster.

use zooscope_protocol::stream::view::{Application, ApplicationList, Process};

use crate::format::{identity_name, short_session, split_address, visible_name};
use crate::text::many;

pub const NO_APPLICATIONS_BODY: &str = "This ZooKeeper has no znodes besides its own.";
pub const NO_APPLICATION_BODY: &str = "Its znodes may have been deleted.";
pub const MEMBERS_HINT: &str =
    "Processes with an ephemeral znode here. A process without one cannot be seen.";
pub const CHANGES_HINT: &str = "Creations, deletions and writes in the last 10 to 20 seconds";
pub const APPLICATION_PROBLEMS_HINT: &str = "Only faults that show in ZooKeeper can be found";
pub const LEADER_UNCHECKED: &str = "This application is not checked for a missing leader.";

/// Sums up the list of applications in a sentence. Returns `None` if the list is empty, or if it
/// may be cut off before its last known application.
pub fn application_list_summary(list: &ApplicationList) -> Option<String> {
    let total = u64::from(list.total);
    let known = list.items.iter().filter(|item| item.name.is_some()).count() as u64;
    let others = total.saturating_sub(known);
    // Known applications are listed first. If all loaded rows are known ones, the rows that are not
    // loaded may include more.
    if total == 0 || (others > 0 && known == list.items.len() as u64) {
        return None;
    }

    let applications = many(known, "known application", "known applications");
    let contents = match (known, others) {
        (0, _) => format!(
            "{} and no known application",
            many(others, "subtree", "subtrees")
        ),
        (_, 0) => applications,
        _ => format!(
            "{applications} and {}",
            many(others, "other subtree", "other subtrees")
        ),
    };
    Some(match list.usage.is_partial {
        true => {
            format!("The console sees {contents}. The figures lack the subtrees that are left out.")
        }
        false => format!("This ZooKeeper has {contents}."),
    })
}

/// Returns the subtitle of a row: the root path for a known application, and a description of the
/// content for any other subtree.
pub fn application_subtitle(application: &Application) -> String {
    if application.name.is_some() {
        return application.root.to_string();
    }

    let counts = [
        (application.locks, "lock", "locks"),
        (application.elections, "election", "elections"),
        (application.queues, "queue", "queues"),
    ];
    let present = counts.into_iter().filter(|(count, ..)| *count > 0);
    let parts: Vec<String> = present
        .map(|(count, one, several)| many(count.into(), one, several))
        .collect();
    parts.join(", ")
}

/// Describes the members and the leader of an application as far as they are known, such as
/// `3 members, led by broker 1.`
pub fn application_summary(application: &Application) -> String {
    let members = many(application.members.into(), "member", "members");
    let leader = application.leader.as_ref().map(process_name);

    match (
        application.members,
        leader.as_deref().map(|name| split_address(name).0),
    ) {
        (0, None) => String::new(),
        (0, Some(leader)) => format!("Led by {leader}."),
        (_, None) => format!("{members}."),
        (_, Some(leader)) => format!("{members}, led by {leader}."),
    }
}

/// Returns a short title for an election whose path is mostly boilerplate, as Solr's paths are.
/// `names` are the path segments below the application's root.
pub fn election_title(names: &[&str]) -> Option<String> {
    match names {
        ["overseer_elect", "election"] => Some("Overseer".to_owned()),
        ["collections", collection, "leader_elect", shard, "election"] => Some(format!(
            "{} {}",
            visible_name(collection),
            visible_name(shard)
        )),
        _ => None,
    }
}

/// Returns the name of a process: its own name, or else its address, or else its session.
pub fn process_name(process: &Process) -> String {
    identity_name(process.name.as_deref())
        .or_else(|| process.client.clone())
        .or_else(|| process.session.map(short_session))
        .unwrap_or_default()
}
