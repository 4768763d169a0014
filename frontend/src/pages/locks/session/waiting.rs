//! The waiting that a client has caused and suffered, across its sessions.

use leptos::prelude::*;
use zooscope_protocol::Session;
use zooscope_protocol::history::contention::{RankedLock, UNKNOWN_HOLDERS};
use zooscope_protocol::zookeeper::address::host_of;

use crate::components::{dynamic, footnote, path_text, section, skeleton, when};
use crate::format::{escape_invisible, format_latency, or_unknown};
use crate::panels::profile::{Period, Profile, ProfileChoice};
use crate::router::{Page, Router};
use crate::text;
use crate::timeline::HOUR_MS;

const MAX_LOCKS: u32 = 10;

/// Renders the section about the client's waiting. It renders nothing for a session that has
/// neither a name nor an address.
pub(super) fn waiting_section(session: Memo<Option<Session>>) -> AnyView {
    let name = Memo::new(move |_| {
        let session = session.read();
        let session = session.as_ref()?;
        let host = session.client_info.client.as_deref().map(host_of);
        Some(session.identity.as_deref().or(host)?.to_owned())
    });
    let profile = Profile::follow(move || {
        Some(ProfileChoice {
            client: Some(name.get()?),
            period: Period::Last(HOUR_MS),
            limit: MAX_LOCKS,
            ..ProfileChoice::default()
        })
    });

    // This table has no room for a mark, so it leaves out possible elections.
    let locks = Memo::new(move |_| {
        profile.with(|it| {
            let certain = it.locks.iter().filter(|lock| !lock.may_be_election);
            Some(Vec::from_iter(certain.cloned()))
        })
    });
    let lacks_holders = Memo::new(move |_| profile.with(|it| Some(it.figures.lacks_holders)));
    let content = move || match (locks.get(), profile.error()) {
        (_, Some(error)) => footnote(error),
        (None, None) => skeleton(2),
        (Some(locks), None) if locks.is_empty() && lacks_holders.get() == Some(true) => {
            footnote(UNKNOWN_HOLDERS)
        }
        (Some(locks), None) if locks.is_empty() => {
            let name = escape_invisible(&name.get().unwrap_or_default());
            footnote(format!("No waiting is recorded under the name {name}."))
        }
        (Some(locks), None) => view! {
            <table class="client-waiting" data-testid="client-waiting">
                <thead>
                    <tr>
                        <th scope="col">"Lock"</th>
                        <th scope="col" class="right">"Caused"</th>
                        <th scope="col" class="right">"Suffered"</th>
                        <th scope="col" class="right">"Typical hold"</th>
                    </tr>
                </thead>
                <tbody>{Vec::from_iter(locks.iter().map(lock_row))}</tbody>
            </table>
        }
        .into_any(),
    };

    let period = move || {
        profile
            .times()
            .map(|times| text::capitalized(&times.whole()))
    };
    let body = move || {
        section(
            "Waiting",
            view! { <span class="more quiet">{period}</span> },
            dynamic(content),
        )
    };
    when(move || name.read().is_some(), body).into_any()
}

fn lock_row(lock: &RankedLock) -> AnyView {
    let router = expect_context::<Router>();
    let own = lock.client.clone().unwrap_or_default();
    let page = match lock.key_count {
        Some(_) => Page::Family(lock.path.to_string()),
        None => Page::Lock(lock.path.to_string()),
    };

    let part = |millis: Option<u64>| {
        let all_ms = lock.figures.waiting_ms.filter(|all| *all > 0);
        let share = millis
            .zip(all_ms)
            .map(|(own, all)| format!(" ({})", text::share(own as f64 / all as f64)));
        view! { <td class="right num">{or_unknown(millis.map(format_latency))} <span class="quiet">{share}</span></td> }
    };

    view! {
        <tr>
            <td><a class="link mono" href=router.live_href(page)>{path_text(lock.path.as_str())}</a></td>
            {part((!lock.figures.lacks_holders).then_some(own.caused_ms))}
            {part(Some(own.waited_ms))}
            <td class="right num">{or_unknown(own.typical_hold_ms.map(format_latency))}</td>
        </tr>
    }
    .into_any()
}
