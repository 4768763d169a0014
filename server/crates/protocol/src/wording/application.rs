//! The sentences of findings about applications. The fix comes from the description of the application.

use super::counted;
use crate::Timestamp;
use crate::fact::{Client, Excerpt, FactPath, RecipeText, Verbatim};

pub(super) fn no_leader(
    application: &Verbatim,
    role: &Verbatim,
    member: &Client,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    format!(
        "{} has had no {} since at least {since:#}, although members such as {} are alive. {}",
        application.text(),
        role.text(),
        member.label_in_sentence(&[]),
        fix.text()
    )
}

pub(super) fn published_leader_differs(
    application: &Verbatim,
    role: &Verbatim,
    published: &Client,
    first_candidate: Option<&Client>,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    let election = match first_candidate {
        Some(candidate) => format!(
            "the first candidate is {}",
            candidate.label_in_sentence(&[])
        ),
        None => "the election has no candidate".to_owned(),
    };

    format!(
        "{} has published itself as the {} of {}, but {election}, since at least {since:#}. {}",
        published.text(),
        role.text(),
        application.text(),
        fix.text()
    )
}

pub(super) fn blocked_queue(
    item: &FactPath,
    host: &Excerpt,
    since: Timestamp,
    is_running: bool,
    waiting: u32,
    fix: &RecipeText,
) -> String {
    let activity = if is_running {
        "has been running"
    } else {
        "has not started"
    };
    let later = match waiting {
        1 => "1 later item waits".to_owned(),
        count => format!("{count} later items wait"),
    };

    format!(
        "Host {} {activity} {} since {since:#}. {later} for this host. {}",
        host.text(),
        item.name(),
        fix.text()
    )
}

pub(super) fn inactive_member(
    application: &Verbatim,
    member: &FactPath,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    format!(
        "{} is registered in {}, but has had no session since at least {since:#}. {}",
        member.name(),
        application.text(),
        fix.text()
    )
}

pub(super) fn persistent_registration(
    application: &Verbatim,
    example: &FactPath,
    count: u32,
    fix: &RecipeText,
) -> String {
    let others = match count {
        ..2 => String::new(),
        _ => format!(" This directory has {count} such registrations."),
    };

    format!(
        "The registration {} is persistent, so {} treats this member as alive after its process has ended. Check that it still \
         runs.{others} {}",
        example.name(),
        application.text(),
        fix.text()
    )
}

/// `3 logs for archive`.
pub(super) fn backlog_size(count: u32, unit: &Verbatim, worker: Option<&Excerpt>) -> String {
    let size = counted(count, unit.text());
    match worker {
        Some(worker) => format!("{size} for {}", worker.text()),
        None => size,
    }
}

pub(super) fn backlog(
    application: &Verbatim,
    size: &str,
    oldest: &FactPath,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    format!(
        "{} has a backlog of {size}, which has been stuck since {since:#}. The oldest is {}. {}",
        application.text(),
        oldest.name(),
        fix.text()
    )
}

pub(super) fn dead_member_has_work(
    shard: &FactPath,
    member: &Excerpt,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    format!(
        "Shard {} is assigned to {}, which has had no session since at least {since:#}. {}",
        shard.name(),
        member.text(),
        fix.text()
    )
}

pub(super) fn job_blocked(
    application: &Verbatim,
    shard: &FactPath,
    member: &Excerpt,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    format!(
        "{} has had to assign the shards of this job again since at least {since:#}, but {} still runs shard {}. {}",
        application.text(),
        member.text(),
        shard.name(),
        fix.text()
    )
}

pub(super) fn no_provider(
    service: &FactPath,
    applications: Option<&Excerpt>,
    consumer_count: u32,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    let providers = applications.map(|names| format!(" It was provided by {}.", names.text()));

    format!(
        "{} has {}, but has had no provider in this ZooKeeper since at least {since:#}.{} {}",
        service.name(),
        counted(consumer_count, "consumer"),
        providers.unwrap_or_default(),
        fix.text()
    )
}

pub(super) fn part_without_leader(
    application: &Verbatim,
    unit: &Verbatim,
    name: &Excerpt,
    count: u32,
    since: Timestamp,
    fix: &RecipeText,
) -> String {
    format!(
        "{} has had {} without a leader since at least {since:#}, such as {}. {}",
        application.text(),
        counted(count, unit.text()),
        name.text(),
        fix.text()
    )
}
