//! The changes of locks around the shown moment, below pages that show the past.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::history::{LockChange, NearbyChanges};
use zooscope_protocol::request::NearbyChangesRequest;
use zooscope_protocol::{Timestamp, ZnodePath};

use crate::browser::is_narrow;
use crate::components::{dynamic, path_text, prose, short_time, time_of_day, when};
use crate::router::{MOMENT, Page, Router};
use crate::state::{Load, Stream, use_request};

/// On each side of the moment.
const MAX_CHANGES: usize = 4;
/// Right after "Rewind", the later changes have yet to happen.
const REFRESH_INTERVAL: Duration = Duration::from_secs(3);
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

    let body = move || {
        changes.with(|load| match load {
            Load::Pending => ().into_any(),
            Load::Failed(error) => {
                view! { <p class="quiet">{prose(&error.message())}</p> }.into_any()
            }
            Load::Ready(changes) => change_list(router, changes, at()),
        })
    };

    view! {
        <details class="nearby-changes" open=!is_narrow() data-testid="nearby-changes">
            <summary>{dynamic(move || format!("Changes of locks around {}", short_time(at())))}</summary>
            {dynamic(body)}
        </details>
    }
    .into_any()
}

fn change_list(router: Router, changes: &NearbyChanges, at: Timestamp) -> AnyView {
    if changes.before.is_empty() && changes.after.is_empty() {
        return view! { <p class="quiet">"No changes were recorded."</p> }.into_any();
    }

    let line = |change: &LockChange| {
        let lock = router.link(Page::Lock(change.lock.to_string()));
        let href = lock.with(MOMENT, &change.at.to_string()).href();

        view! {
            <li class="line" data-testid="nearby-change">
                <span class="quiet mono">{time_of_day(change.at)}</span>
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
