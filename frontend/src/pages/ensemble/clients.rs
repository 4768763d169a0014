//! The clients of the servers by host.

use std::time::Duration;

use leptos::prelude::*;
use zooscope_protocol::api::request::ClientHostsRequest;
use zooscope_protocol::cluster::ensemble::{ClientHost, ClientHosts, HostSort, WatchLimit};

use super::watches::watches_panel;
use crate::api;
use crate::components::{
    config_line, dynamic, level_mark, option_control, prose, show_more, skeleton,
};
use crate::format::{
    Level, escape_invisible, format_number, or_unknown, split_address, visible_name,
};
use crate::router::{Router, UrlOption};
use crate::state::{Load, use_fetch};

const REFRESH_INTERVAL: Duration = Duration::from_secs(3);
const FIRST_HOSTS: u32 = 4;
const MAX_HOSTS: u32 = 500;
/// The most client names that are shown for a host. More would not fit beside the address.
const MAX_NAMES: usize = 2;
const SORT: &str = "hosts";

#[rustfmt::skip]
static ORDERS: [UrlOption<HostSort>; 3] = [
    UrlOption { value: HostSort::Requests, in_url: "", label: "Requests" },
    UrlOption { value: HostSort::Connections, in_url: "connections", label: "Connections" },
    UrlOption { value: HostSort::Watches, in_url: "watches", label: "Watches" },
];

/// Renders the panels of the hosts and of the watches. One request loads the data for both.
pub(super) fn client_panels() -> AnyView {
    let router = expect_context::<Router>();
    let shows_all = RwSignal::new(false);
    // This is `Some` after the user has asked for a count of the watches. The next request then
    // starts that count, and resets the signal.
    let requested_count = RwSignal::new(None);

    let key = move || {
        Some((
            router.cluster(),
            router.option(SORT, &ORDERS),
            shows_all.get(),
        ))
    };
    let clients = use_fetch(key, move |(cluster, sort, shows_all)| async move {
        let watch_limit = requested_count.try_get_untracked().flatten();
        let request = ClientHostsRequest {
            watches: watch_limit.is_some(),
            force: watch_limit == Some(WatchLimit::Forced),
            sort,
            limit: Some(if shows_all { MAX_HOSTS } else { FIRST_HOSTS }),
        };

        let answer = api::read(&cluster, &request).await;
        if request.watches {
            requested_count.try_set(None);
        }
        answer
    });
    // The refreshing stops once the server has refused the request. It continues after an error
    // without a code, such as a lost connection.
    clients.refresh_every(REFRESH_INTERVAL, move || {
        untrack(|| clients.error()).is_none_or(|error| error.code().is_none())
    });

    let table = move || {
        clients.with(|load| match load {
            Load::Pending => skeleton(3),
            Load::Failed(error) => {
                view! { <p class="panel-body soft">{prose(&error.message())}</p> }.into_any()
            }
            Load::Ready(clients) => clients.at.map(|_| host_table(&clients.hosts)).into_any(),
        })
    };

    // These parts have buttons, so they use memos. A redraw for each new figure would drop the
    // focus.
    let rest = Memo::new(move |_| {
        clients.value(|clients| (clients.total as usize).saturating_sub(clients.hosts.len()))
    });
    let more = move || {
        rest.get()
            .filter(|rest| *rest > 0)
            .map(|rest| show_more(rest, shows_all, !shows_all.get()))
    };
    let whitelist = Memo::new(move |_| clients.value(ClientHosts::whitelist)?);
    let setting = move || {
        whitelist
            .get()
            .map(|line| config_line("The hosts need this line in zoo.cfg:", line))
    };

    let caveats = move || {
        let sentences = clients.value(ClientHosts::caveats).unwrap_or_default();
        sentences
            .iter()
            .map(|sentence| view! { <p>{prose(sentence)}</p> })
            .collect_view()
    };

    view! {
        <section class="panel" aria-label="Clients" data-testid="client-hosts">
            <header class="panel-head">
                <h2>"Clients"</h2>
                <span class="quiet">{dynamic(move || clients.value(ClientHosts::summary))}</span>
                {dynamic(more)}
                <span class="spacer"></span>
                {option_control("Sort hosts by", SORT, &ORDERS)}
            </header>
            {dynamic(table)}
            <div class="server-notes panel-body soft">{dynamic(caveats)} {dynamic(setting)}</div>
        </section>
        {watches_panel(clients, requested_count)}
    }
    .into_any()
}

fn host_table(hosts: &[ClientHost]) -> AnyView {
    view! {
        <table class="summary o-hosts" aria-label="Clients by host">
            <thead>
                <tr>
                    <th scope="col" class="o-path">"Host"</th>
                    <th scope="col" class="o-owner">"Application"</th>
                    <th scope="col" class="o-state">"Connections to one server"</th>
                    <th scope="col" class="o-count right">"Connections"</th>
                    <th scope="col" class="o-count right">"Watches"</th>
                    <th scope="col" class="o-count right">"Requests/s"</th>
                </tr>
            </thead>
            <tbody>{hosts.iter().map(host_row).collect_view()}</tbody>
        </table>
    }
    .into_any()
}

fn host_row(host: &ClientHost) -> AnyView {
    let level = if host.is_at_limit() {
        Level::Warn
    } else {
        Level::Ok
    };
    let mut names: Vec<String> = host
        .names
        .iter()
        .map(|name| escape_invisible(split_address(name).0))
        .collect();
    if host.has_console {
        names.insert(0, "this console".to_owned());
    }
    names.truncate(MAX_NAMES);

    let others = host.sessions.saturating_sub(names.len() as u64);
    let names = match names.join(", ") {
        names if names.is_empty() || others == 0 => names,
        names => format!("{names} +{}", format_number(others)),
    };

    let applications: Vec<String> = host
        .applications
        .iter()
        .map(|title| visible_name(title))
        .collect();
    let applications = or_unknown((!applications.is_empty()).then(|| applications.join(", ")));

    let refusal = host.is_at_limit().then(
        || view! { <span class="refusal">{format!("{} refuses more", host.busiest_server)}</span> },
    );
    let meter = host.limit.map(|limit| {
        let width = format!(
            "{}%",
            (host.server_connections * 100 / limit.max(1)).min(100)
        );
        view! { <span class="meter" aria-hidden="true"><span style:width=width></span></span> }
    });

    let figure = |label: &'static str, value: Option<u64>| view! { <td class="right num" data-label=label>{or_unknown(value.map(format_number))}</td> };

    view! {
        <tr class:at-limit=host.is_at_limit() data-testid="client-host">
            <td class="o-path cut">
                <span class="o-mark">{level_mark(level)}</span>
                <span class="mono">{host.host.clone()}</span> " "
                <span class="soft" title=names.clone()>{names.clone()}</span>
            </td>
            <td class="o-owner cut" data-label="Application" title=applications.clone()>{applications.clone()}</td>
            <td class="o-state" data-label="To one server">{meter} <span class="num">{host.share_of_limit()}</span> " " {refusal}</td>
            {figure("Connections", Some(host.connections))}
            {figure("Watches", host.watches)}
            {figure("Requests/s", host.requests_per_second)}
        </tr>
    }
    .into_any()
}
