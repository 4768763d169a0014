//! The changes of locks around the shown moment, below pages that show the past.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::NearbyChangesRequest;
use zooscope_protocol::history::{LockChange, NearbyChanges, ThinnedPeriod};
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::browser::is_narrow;
use crate::components::{dynamic, path_text, prose, short_time, time_of_day, when};
use crate::router::{MOMENT, Page, Router};
use crate::state::{ClusterState, Load, Rewind, Stream, use_request};
use crate::text;

/// The most changes that are listed on each side of the shown moment.
const MAX_CHANGES: usize = 4;
/// How often the list is reloaded. Right after "Rewind", the changes after the shown moment have
/// not happened yet.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3);
/// The list is reloaded only while the shown moment is less than this long ago.
const RECENT_MS: u64 = 60_000;

pub(super) fn nearby_changes() -> AnyView {
    let router = expect_context::<Router>();
    let is_shown = move || {
        router.route().is_some_and(|route| {
            route.moment().is_some() && !matches!(route.page, Page::Queues | Page::Queue(_))
        })
    };

    when(is_shown, panel).into_any()
}

fn panel() -> AnyView {
    let router = expect_context::<Router>();
    let clock = expect_context::<Stream>().clock;
    let at = move || clock.moment.get().unwrap_or_default();

    let changes = use_request(move || {
        let route = router.route()?;
        let path = match &route.page {
            Page::Lock(path) => Some(ZnodePath::parse(path).ok()?),
            _ => None,
        };

        Some(NearbyChangesRequest {
            at: Some(route.moment()?),
            path,
            limit: Some(MAX_CHANGES as u32),
        })
    });

    changes.refresh_every(REFRESH_INTERVAL, move || {
        let has_room = changes.value(|changes| changes.after.len() < MAX_CHANGES);
        has_room != Some(false) && at().millis_until(clock.present()) < RECENT_MS
    });

    let cluster = expect_context::<ClusterState>();
    let rewind = expect_context::<Rewind>();
    let is_thinned = Memo::new(move |_| {
        let periods = rewind.thinned();
        let covers = changes.value(|changes| covers_any(changes, &periods));
        covers.is_some_and(|covers| covers || cluster.thinned().is_some())
    });
    let thinned_note = || view! { <p class="quiet">{text::THINNED_CHANGES}</p> };

    let body = move || {
        changes.with(|load| match load {
            Load::Pending => ().into_any(),
            Load::Failed(error) => {
                view! { <p class="quiet">{prose(&error.message())}</p> }.into_any()
            }
            Load::Ready(changes) if is_empty(changes) => {
                let note = || view! { <p class="quiet">"No changes were recorded."</p> };
                when(move || !is_thinned.get(), note).into_any()
            }
            Load::Ready(changes) => change_list(router, changes, at()),
        })
    };

    view! {
        <details class="nearby-changes" open=!is_narrow() data-testid="nearby-changes">
            <summary>{dynamic(move || format!("Changes of locks around {}", short_time(at())))}</summary>
            {dynamic(body)}
            {when(move || is_thinned.get(), thinned_note)}
        </details>
    }
    .into_any()
}

fn is_empty(changes: &NearbyChanges) -> bool {
    changes.before.is_empty() && changes.after.is_empty()
}

/// Whether the list of changes reaches into one of the `periods`, from which short holds were
/// removed.
///
/// The list covers the time from its first change to its last. If it has fewer than [`MAX_CHANGES`]
/// on one side of the shown moment, it covers all time on that side.
fn covers_any(changes: &NearbyChanges, periods: &[ThinnedPeriod]) -> bool {
    // Each of these is the outermost change on its side, or `None` if that side is not full.
    let first = changes.before.iter().rev().nth(MAX_CHANGES - 1);
    let last = changes.after.get(MAX_CHANGES - 1);

    periods.iter().any(|period| {
        first.is_none_or(|first| first.at < period.until)
            && last.is_none_or(|last| period.since < last.at)
    })
}

fn change_list(router: Router, changes: &NearbyChanges, at: Timestamp) -> AnyView {
    let line = |change: &LockChange| {
        let lock = router.link(Page::Lock(change.lock.to_string()));
        let href = lock.with(MOMENT, &change.at.to_string()).href();
        let time = match change.between {
            Some(bounds) => bounds.text(short_time).into_any(),
            None => time_of_day(change.at).into_any(),
        };

        view! {
            <li class="line" data-testid="nearby-change">
                <span class="quiet mono">{time}</span>
                <a class="mono" href=href>{path_text(change.lock.as_str())}</a>
                <span>{change.note.to_string()}</span>
            </li>
        }
        .into_any()
    };

    let this_view = view! {
        <li class="line this-view">
            <span class="mono">{time_of_day(at)}</span>
            <span class="strong">"This view"</span>
        </li>
    };

    let before = changes.before.iter().map(line);
    let after = changes.after.iter().map(line);
    let lines = before
        .chain([this_view.into_any()])
        .chain(after)
        .collect_view();
    view! { <ul class="lines">{lines}</ul> }.into_any()
}
