//! Shows the servers in three forms: as cards, as rows of the Overview, and with all their figures.

use leptos::prelude::*;
use zooscope_protocol::cluster::ensemble::{Ensemble, EnsembleServer, ServerRole};

use super::health::{Health, ServerKey, server_keys, server_status};
use crate::components::{dynamic, figure, icon, prose};
use crate::format::{format_duration, format_number, or_unknown};

type Render = fn(&Ensemble, &EnsembleServer, ServerKey) -> AnyView;

fn each_server(ensemble: &Ensemble, render: Render) -> Vec<AnyView> {
    let servers = ensemble.servers.iter().zip(server_keys(ensemble));
    servers
        .map(|(server, key)| render(ensemble, server, key))
        .collect()
}

pub(crate) fn cards(ensemble: &Ensemble) -> AnyView {
    view! { <ul class="servers" aria-label="Servers">{each_server(ensemble, card)}</ul> }.into_any()
}

fn card(ensemble: &Ensemble, server: &EnsembleServer, key: ServerKey) -> AnyView {
    let status = server_status(ensemble, server);
    let address = (key.label != key.name).then(|| key.name.clone());
    let advice = server
        .blind_spot
        .map(|spot| view! { <p class="soft">{prose(spot.advice())}</p> });

    let fact = |name: &'static str, value: Option<String>| {
        view! { <span>{name} " " <span class="strong num">{or_unknown(value)}</span></span> }
    };
    let first_fact = match server.role {
        ServerRole::Leader | ServerRole::Standalone => {
            fact("Serving for", server.serving_ms.map(format_duration))
        }
        _ => fact("Lag", server.lag_ms.map(format_duration)),
    };

    view! {
        <li class=format!("panel is-{}", status.class) data-testid="server">
            <header>
                <span class=format!("swatch {}", key.class) aria-hidden="true"></span>
                <h2 class="cut">{key.label}</h2>
                <span class="quiet mono cut" title=key.name>{address}</span>
                <span class="pill role" class:leads={server.role == ServerRole::Leader}>{server.role.label()}</span>
            </header>
            <p class="server-facts">
                {first_fact}
                {fact("Connections", server.connections.map(format_number))}
                <span class=format!("mark {}", status.class)>{icon(status.symbol)} {status.label}</span>
            </p>
            {advice}
        </li>
    }
    .into_any()
}

pub(crate) fn table(ensemble: &Ensemble) -> AnyView {
    view! {
        <table class="summary o-servers" aria-label="Servers">
            <thead>
                <tr>
                    <th scope="col" class="o-path">"Server"</th>
                    <th scope="col" class="o-role">"Role"</th>
                    <th scope="col" class="o-figure right">"Lag"</th>
                    <th scope="col" class="o-figure right">"Clients"</th>
                </tr>
            </thead>
            <tbody>{each_server(ensemble, row)}</tbody>
        </table>
    }
    .into_any()
}

fn row(ensemble: &Ensemble, server: &EnsembleServer, key: ServerKey) -> AnyView {
    let status = server_status(ensemble, server);

    view! {
        <tr>
            <td class="o-path cut" title=key.name>
                <span class=format!("o-mark mark {}", status.class) role="img" aria-label=status.label title=status.label>
                    {icon(status.symbol)}
                </span>
                {key.label}
            </td>
            <td class="role" class:leads={server.role == ServerRole::Leader}>{server.role.label()}</td>
            <td class="right num" data-label="Lag">{or_unknown(server.lag_ms.map(format_duration))}</td>
            <td class="right num" data-label="Clients">{or_unknown(server.connections.map(format_number))}</td>
        </tr>
    }
    .into_any()
}

/// Renders all figures of the servers, in a panel that is folded at first.
pub(crate) fn details(health: Health) -> AnyView {
    let servers = move || health.with(|ensemble| each_server(ensemble, figures));

    view! {
        <details class="panel server-details" data-testid="server-details">
            <summary>"Server details"</summary>
            <div class="panel-body">{dynamic(servers)}</div>
        </details>
    }
    .into_any()
}

fn figures(_: &Ensemble, server: &EnsembleServer, key: ServerKey) -> AnyView {
    // The first two cells, the name and the role, are skipped because the server's card shows them.
    let values = EnsembleServer::HEADINGS
        .into_iter()
        .zip(server.cells(format_number))
        .skip(2);
    let values = values.map(|(name, value)| figure(name, None, or_unknown(value)));

    let aliases =
        (!server.aliases.is_empty()).then(|| format!("Also at `{}`.", server.aliases.join("`, `")));
    let session = server
        .has_console
        .then_some("The console's session is on this server.");
    let notes: Vec<&str> = aliases.as_deref().into_iter().chain(session).collect();

    view! {
        <div>
            <h3>{key.label}</h3>
            <dl>{values.collect::<Vec<_>>()}</dl>
            <p class="quiet">{prose(&notes.join(" "))}</p>
        </div>
    }
    .into_any()
}
