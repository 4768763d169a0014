//! Values of locks and queues that several lists and pages show.

use leptos::prelude::*;
use zooscope_protocol::finding::Figure;
use zooscope_protocol::text::duration::Elapsed;
use zooscope_protocol::tree::znode::Watcher;
use zooscope_protocol::zookeeper::address::host_of;
use zooscope_protocol::{Lock, LockKind, Member, Queue};

use crate::components::{
    duration, dynamic, elapsed_with_level, figure_level, lock_level, named_client_link, sparkline,
};
use crate::format::{
    Level, NamedClient, format_number, identity_name, location_facts, member_name, or_unknown,
};
use crate::panels::list::Row;
use crate::router::{Page, Router};
use crate::text;

pub(crate) fn time_held(lock: Row<Lock>) -> AnyView {
    lock_duration(lock, Lock::time_held, Figure::TimeHeld)
}

pub(crate) fn longest_wait(lock: Row<Lock>) -> AnyView {
    lock_duration(lock, Lock::longest_wait, Figure::LongestWait)
}

/// Renders a duration of a lock, coloured by the lock's findings about that figure. The colour is
/// never more severe than that of the lock as a whole.
fn lock_duration(
    lock: Row<Lock>,
    elapsed: fn(&Lock) -> Option<Elapsed>,
    figure: Figure,
) -> AnyView {
    let level = move || {
        lock.read().as_ref().map_or(Level::Ok, |lock| {
            figure_level(&lock.findings, figure).min(lock_level(lock))
        })
    };
    duration(move || lock.read().as_ref().and_then(elapsed), level)
}

pub(crate) fn oldest_item_age(queue: Row<Queue>) -> AnyView {
    let level = |queue: &Queue| figure_level(&queue.findings, Figure::OldestItem);
    let level = move || queue.read().as_ref().map_or(Level::Ok, level);
    elapsed_with_level(move || queue.read().as_ref()?.oldest, level).into_any()
}

pub(crate) fn depth_trend(queue: Row<Queue>) -> AnyView {
    let depths = move || {
        let depths = queue.read().as_ref().map(|queue| queue.trend.clone());
        depths.unwrap_or_default()
    };
    sparkline(depths, crate::text::depth_trend).into_any()
}

/// Returns the number of blocked clients. It is 0 for an election, because standbys are not
/// blocked.
pub(crate) fn blocked_waiters(lock: &Lock) -> u64 {
    match lock.kind {
        LockKind::Election => 0,
        _ => lock.waiter_count.into(),
    }
}

/// Formats [`blocked_waiters`] for a cell, or returns `–` if the number is unknown.
pub(crate) fn waiter_text(lock: &Lock) -> String {
    // A policy that hides the holder probably hides the waiters too.
    let is_visible = lock.is_free() || lock.first_holder().is_some() || lock.waiter_count > 0;
    or_unknown(
        (lock.known_waiter_count().is_some() && is_visible)
            .then(|| format_number(blocked_waiters(lock))),
    )
}

pub(crate) fn holder_names(lock: &Lock) -> String {
    match lock.first_holder() {
        None if lock.is_free() => "free".to_owned(),
        None => "hidden".to_owned(),
        Some(only) if lock.held_by == 1 => member_name(only),
        Some(first) => format!(
            "{} {}",
            member_name(first),
            text::and_more(lock.held_by.saturating_sub(1))
        ),
    }
}

/// Renders a link to the only holder of a lock if it is to blame, and otherwise `holders`.
pub(crate) fn blocker_or(lock: Row<Lock>, holders: fn(Row<Lock>) -> AnyView) -> AnyView {
    let blocker = Memo::new(move |_| {
        let lock = lock.read();
        let lock = lock.as_ref().filter(|lock| lock.held_by == 1)?;
        let holder = lock.first_holder()?;
        (lock.blame.holders.contains(&holder.path)).then(|| NamedClient::of_member(holder))
    });

    dynamic(move || match blocker.get() {
        Some(blocker) => named_client_link(blocker),
        None => untrack(|| holders(lock)),
    })
    .into_any()
}

/// Returns where a member runs: its location, or else the host of its connection. A value that is
/// already shown as the member's name is left out.
pub(crate) fn places_beside_name(member: &Member) -> Vec<(&'static str, String)> {
    let name = member_name(member);
    let facts = location_facts(member.location.as_deref(), &name);
    if !facts.is_empty() {
        return facts;
    }

    let address = member.client.as_deref();
    let host = address.filter(|address| *address != name).map(host_of);
    let host = host.filter(|host| *host != name);
    Vec::from_iter(host.map(|host| ("Host", host.to_owned())))
}

/// A row in a list of the sessions that watch a znode.
pub(crate) fn watcher_row(watcher: &Watcher) -> AnyView {
    let session = watcher.session.to_string();
    let href = expect_context::<Router>().live_href(Page::Session(session.clone()));
    let client = identity_name(watcher.name.as_deref()).or_else(|| watcher.client.clone());

    view! {
        <li class="line" data-testid="watcher">
            <span class="mono grow">
                <a class="link" href=href>{session}</a>
                <span class="soft" title=watcher.client.clone()>{client}</span>
            </span>
        </li>
    }
    .into_any()
}
