//! The health of ZooKeeper's servers: their page, and a panel for the overview.

mod clients;
mod load;

use leptos::prelude::*;
use zooscope_protocol::ensemble::{
    BlindSpot, CheckResult, Ensemble, EnsembleHealth, EnsembleServer, HealthCheck, ServerRole,
};
use zooscope_protocol::{Timestamp, View};

use crate::components::{
    Icon, config_line, dynamic, error_state, figure, finding_list, icon, level_mark, prose,
    section, skeleton, span_control, when,
};
use crate::format::{Level, format_number, or_unknown};
use crate::router::{Page, Router};
use crate::state::{Stream, ViewHandle, use_view};

/// Older samples say nothing about the present.
const MAX_AGE_MS: u64 = 10_000;

#[derive(Clone, Copy)]
struct Health {
    stream: Stream,
    view: ViewHandle,
}

impl Health {
    fn follow() -> Self {
        Self {
            stream: expect_context(),
            view: use_view(|| View::Ensemble),
        }
    }

    /// `None` without a recent sample. Reactive.
    fn with<T>(self, read: impl FnOnce(&Ensemble) -> T) -> Option<T> {
        let now = Timestamp(self.stream.clock.now());
        self.view.read_current(|ensemble: &Ensemble| {
            let is_recent = ensemble.at?.millis_until(now) <= MAX_AGE_MS;
            is_recent.then(|| read(ensemble))
        })?
    }
}

pub(crate) fn ensemble_page() -> AnyView {
    let router = expect_context::<Router>();
    let health = Health::follow();
    let has_sample = Memo::new(move |_| health.with(|_| ()).is_some());

    let body = move || {
        if has_sample.get() {
            return untrack(|| details(health));
        }

        match health.view.refusal() {
            Some(error) => error_state("Could not load the ensemble", error),
            None => skeleton(4),
        }
    };

    view! {
        <section class="page scrolls" aria-label="Ensemble" data-testid="ensemble-page">
            <header class="page-head"><h1>"Ensemble"</h1> <span class="spacer"></span> {span_control()}</header>
            <div class="body ensemble">
                <p class="answer verdict" data-testid="health">{dynamic(move || verdict(health))}</p>
                {dynamic(body)}
                {load::load_panel()}
                {when(move || !router.is_rewound(), move || (clients::clients_panel(), console_load(health)))}
            </div>
        </section>
    }
    .into_any()
}

/// Empty while the page shows the past.
pub(super) fn health_panel() -> AnyView {
    let router = expect_context::<Router>();

    let panel = move || {
        let health = Health::follow();
        let servers = Memo::new(move |_| {
            health.with(|ensemble| {
                ensemble
                    .servers
                    .iter()
                    .map(server_summary)
                    .collect::<Vec<_>>()
            })
        });

        let row = |ServerSummary {
                       level,
                       name,
                       role,
                       clients,
                   }| {
            view! {
                <tr>
                    <td class="o-path mono"><span class="o-mark">{level_mark(level)}</span> {name}</td>
                    <td>{role}</td>
                    <td class="right num" data-label="Clients">{clients}</td>
                </tr>
            }
        };

        view! {
            <section class="panel" aria-label="ZooKeeper" data-testid="health">
                <header class="panel-head">
                    <h2>"ZooKeeper"</h2>
                    <span class="spacer"></span>
                    <a class="link" href=router.live_href(Page::Ensemble)>"Show servers"</a>
                </header>
                <table class="summary" aria-label="Servers">
                    <thead>
                        <tr>
                            <th scope="col" class="o-path">"Server"</th>
                            <th scope="col" class="o-time">"Role"</th>
                            <th scope="col" class="o-count right">"Clients"</th>
                        </tr>
                    </thead>
                    <tbody>{dynamic(move || servers.get().into_iter().flatten().map(row).collect_view())}</tbody>
                </table>
                <p class="health">{dynamic(move || verdict(health))}</p>
                <p class="health-caveats quiet">{dynamic(move || health.with(Ensemble::caveats))}</p>
            </section>
        }
    };

    when(move || !router.is_rewound(), panel).into_any()
}

#[derive(Clone, PartialEq)]
struct ServerSummary {
    level: Level,
    name: String,
    role: &'static str,
    clients: String,
}

fn server_summary(server: &EnsembleServer) -> ServerSummary {
    ServerSummary {
        level: server_level(server),
        name: server.name.clone(),
        role: server.role.label(),
        clients: or_unknown(server.connections.map(format_number)),
    }
}

fn server_level(server: &EnsembleServer) -> Level {
    match server.role {
        ServerRole::Unknown => Level::Info,
        role if role.is_out() => Level::Warn,
        _ => Level::Ok,
    }
}

fn verdict(health: Health) -> AnyView {
    let known = health.with(|ensemble| (ensemble.health, ensemble.summary()));
    let (state, sentence) = known.unwrap_or_else(|| {
        let sentence = "ZooKeeper's health is unknown".to_owned();
        (EnsembleHealth::Unknown, sentence)
    });

    let mark = match state {
        EnsembleHealth::Healthy => {
            view! { <span class="mark ok">{icon(Icon::CHECK)}</span> }.into_any()
        }
        EnsembleHealth::Unknown | EnsembleHealth::PartlyKnown => level_mark(Level::Info).into_any(),
        EnsembleHealth::Degraded => level_mark(Level::Warn).into_any(),
        EnsembleHealth::Down => level_mark(Level::Critical).into_any(),
    };

    view! { {mark} <span>{sentence}</span> }.into_any()
}

fn details(health: Health) -> AnyView {
    let findings = Memo::new(move |_| {
        let findings = health.with(|ensemble| ensemble.findings.clone());
        findings.unwrap_or_default()
    });
    let checks = Memo::new(move |_| {
        health
            .with(|ensemble| ensemble.checks.clone())
            .unwrap_or_default()
    });
    let whitelist = Memo::new(move |_| health.with(|ensemble| ensemble.whitelist.clone())?);

    let for_servers = move |render: fn(&EnsembleServer) -> AnyView| {
        dynamic(move || {
            health.with(|ensemble| ensemble.servers.iter().map(render).collect::<Vec<_>>())
        })
    };

    let setting = move || {
        let line = whitelist.get()?;
        Some(config_line(
            "The missing checks and values need this line in zoo.cfg:",
            &line,
        ))
    };

    view! {
        {dynamic(move || finding_list(&findings.read()))}
        <ul class="health-checks" aria-label="Checks">{dynamic(move || checks.get().into_iter().map(check_item).collect_view())}</ul>
        <ul class="servers" aria-label="Servers">{for_servers(server_card)}</ul>
        <div class="server-notes soft">{for_servers(server_notes)} {dynamic(setting)}</div>
    }
    .into_any()
}

fn console_load(health: Health) -> AnyView {
    let load = move || {
        let figures = health.with(|ensemble| ensemble.console.figures())?;
        let figures = figures.map(|(name, value)| figure(name, None, or_unknown(value)));
        Some(Vec::from(figures))
    };

    section(
        "Load of this console",
        (),
        view! { <dl class="figures panel">{dynamic(load)}</dl> },
    )
}

fn check_item(check: HealthCheck) -> AnyView {
    let (class, symbol) = match check.result {
        CheckResult::Passed => ("mark ok", Icon::CHECK),
        CheckResult::Failed => ("mark warn", Icon::WARN),
        CheckResult::Partial | CheckResult::Unchecked => ("mark info", Icon::INFO),
    };

    view! {
        <li data-testid="health-check">
            <span class=class>{icon(symbol)}</span>
            <span>{check.topic.label()} <span class="quiet">{check.outcome()}</span></span>
        </li>
    }
    .into_any()
}

fn server_card(server: &EnsembleServer) -> AnyView {
    let (class, role_class, symbol) = match server.role {
        ServerRole::Unknown => ("panel", "pill info", Icon::INFO),
        role if role.is_out() => ("panel is-warn", "pill warn", Icon::WARN),
        _ => ("panel", "pill ok", Icon::CHECK),
    };

    // The name and the role are in the head.
    let values = EnsembleServer::HEADINGS
        .into_iter()
        .zip(server.cells(format_number))
        .skip(2);
    let values = values.map(|(name, value)| figure(name, None, or_unknown(value)));

    view! {
        <li class=class data-testid="server">
            <header class="panel-head">
                <h2 class="mono">{server.name.clone()}</h2>
                <span class=role_class>{icon(symbol)} {server.role.label()}</span>
            </header>
            <dl class="panel-body">{values.collect::<Vec<_>>()}</dl>
        </li>
    }
    .into_any()
}

fn server_notes(server: &EnsembleServer) -> AnyView {
    let session = server
        .has_console
        .then_some("The console's session is on this server.");
    let note = server.blind_spot.map(BlindSpot::advice).or(session);

    let aliases =
        (!server.aliases.is_empty()).then(|| format!("Also at `{}`.", server.aliases.join("`, `")));

    let notes: Vec<&str> = aliases.as_deref().into_iter().chain(note).collect();
    let paragraph = || view! { <p><span class="mono">{server.name.clone()}</span> ": " {prose(&notes.join(" "))}</p> };
    (!notes.is_empty()).then(paragraph).into_any()
}
