//! `zooscope ensemble`. It does not depend on the mirror, so it also works while ZooKeeper has no
//! quorum.

use std::time::{Duration, Instant};

use clap::Args;
use zooscope_protocol::api::request::{ClientHostsRequest, EnsembleRequest};
use zooscope_protocol::cluster::ensemble::{
    ClientHost, ClientHosts, Ensemble, EnsembleServer, HostSort, WatchCount, WatchedDirectory,
    WatchingSession,
};
use zooscope_protocol::cluster::notice::FORCED_COUNT;
use zooscope_protocol::{SessionId, ZnodePath};

use super::client::{Client, ConnectionFlags, Json};
use super::table::{cell, table};
use super::terminal::{Stream, Tone, paragraph, visible_json};
use super::{Failure, one_line, print};

const POLL_INTERVAL: Duration = Duration::from_millis(100);
const SAMPLE_TIMEOUT: Duration = Duration::from_secs(15);

#[derive(Debug, Args)]
pub(crate) struct EnsembleFlags {
    /// List connections, sessions and requests by host, instead of the servers.
    #[arg(long)]
    clients: bool,
    /// List the sessions and directories with the most watches, which is costly for the servers.
    #[arg(long)]
    watches: bool,
    /// Count more than 20,000 watches, although a server may then apply no write for three seconds.
    #[arg(long, requires = "watches")]
    force: bool,
    /// Print the JSON of the API on one line.
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: ConnectionFlags,
}

pub(super) async fn show(flags: &EnsembleFlags) -> Result<(), Failure> {
    // Only the lists of clients and watches need znodes of applications.
    let focus = match flags.clients || flags.watches {
        true => ZnodePath::root(),
        false => ZnodePath::parse("/zookeeper").map_err(anyhow::Error::from)?,
    };
    let client = Client::connect_for(&flags.connection, false, None, &focus).await?;
    if client.is_direct() {
        note!("Problems that take a few seconds to confirm are found only with a running console.");

        // The mirror is needed for the list of servers, which is in `/zookeeper/config`.
        client.wait_for_mirror().await?;
    }

    // Rates and lag are computed from two samples of the servers. Without a running console, this
    // process has only just begun to sample, so it waits for the second one.
    let samples = if client.is_direct() { 2 } else { 1 };
    let body = wait_for_samples(&client, samples).await?;

    if flags.clients || flags.watches {
        return show_clients(&client, flags).await;
    }

    let output = if flags.json {
        visible_json(&body.value.to_string()) + "\n"
    } else {
        report(&body.parse()?)
    };
    print(output).map(drop)
}

async fn show_clients(client: &Client, flags: &EnsembleFlags) -> Result<(), Failure> {
    let mut request = ClientHostsRequest {
        watches: flags.watches,
        force: flags.force,
        sort: if flags.watches {
            HostSort::Watches
        } else {
            HostSort::Requests
        },
        limit: None,
    };
    let mut body = client.read_json(&request).await?;
    // The first request has started the costly count of watches. The following ones only poll for
    // its result.
    request.watches = false;

    // Poll until the result is complete. Request rates need two session lists. Counting watches
    // needs no deadline here, because each of its queries has a timeout.
    let start = Instant::now();
    let lacks_rate = |host: &ClientHost| host.requests_per_second.is_none();
    let is_pending = |clients: ClientHosts| {
        let awaits_rates = flags.clients && clients.hosts.iter().any(lacks_rate);
        let awaits_count = flags.watches && clients.is_counting_watches;
        awaits_count || awaits_rates && start.elapsed() < SAMPLE_TIMEOUT
    };
    while is_pending(body.parse()?) {
        tokio::time::sleep(POLL_INTERVAL).await;
        body = client.read_json(&request).await?;
    }

    let output = if flags.json {
        visible_json(&body.value.to_string()) + "\n"
    } else {
        let clients = body.parse()?;
        let hosts = flags.clients.then(|| client_report(&clients));
        let count = clients.watches.as_ref().filter(|_| flags.watches);
        Vec::from_iter(hosts.into_iter().chain(count.map(watch_report))).join("\n")
    };
    print(output).map(drop)
}

fn client_report(clients: &ClientHosts) -> String {
    let number = |number: Option<u64>| cell(number.map(|number| number.to_string()));
    let row = |host: &ClientHost| {
        [
            one_line(&host.host),
            host.connections.to_string(),
            host.share_of_limit(),
            host.sessions.to_string(),
            number(host.requests_per_second),
            number(host.watches),
        ]
    };
    let headings = [
        "HOST",
        "CONNECTIONS",
        "TO ONE SERVER",
        "SESSIONS",
        "REQUESTS/S",
        "WATCHES",
    ];

    let mut report = match clients.summary() {
        Some(summary) => format!(
            "{}\n{}\n",
            paragraph(&format!("{summary}.")),
            table(headings, clients.hosts.iter().map(row))
        ),
        None => "No server has listed its clients.\n".to_owned(),
    };

    let whitelist = clients.whitelist().map(whitelist_note);
    let caveats = clients.caveats().into_iter();
    report.extend(caveats.map(|note| paragraph(&note)).chain(whitelist));
    report
}

fn watch_report(count: &WatchCount) -> String {
    let mut report = match count.summary(|number| number.to_string()) {
        Some(summary) => paragraph(&format!("{summary}.")),
        None => "No server has listed its watches.\n".to_owned(),
    };
    if count.total > 0 {
        report += &format!("\n{}\n", watch_tables(count));
    }

    let mut notes = count.caveats(|number| number.to_string());
    if count.can_be_forced() {
        notes.push(format!("{FORCED_COUNT} To count anyway, add --force."));
    }
    report.extend(notes.iter().map(|note| paragraph(note)));
    report
}

fn watch_tables(count: &WatchCount) -> String {
    let id = |session: SessionId| match count.console_session == Some(session) {
        true => format!("{session} (this console)"),
        false => session.to_string(),
    };

    let session = |row: &WatchingSession| {
        let top = row.top_directory.as_deref();
        [
            id(row.session),
            row.watches.to_string(),
            cell(&row.client),
            cell(&row.name),
            cell(top.map(|top| format!("{top} ({})", row.top_directory_watches))),
        ]
    };
    let headings = ["SESSION", "WATCHES", "CLIENT", "NAME", "TOP DIRECTORY"];
    let sessions = table(headings, count.sessions.iter().map(session));

    let directory = |row: &WatchedDirectory| {
        [
            one_line(&row.pattern),
            row.watches.to_string(),
            row.session_count.to_string(),
            format!("{} ({})", row.top_session, row.top_session_watches),
            one_line(&row.example),
        ]
    };
    let headings = ["DIRECTORY", "WATCHES", "SESSIONS", "TOP SESSION", "EXAMPLE"];
    let directories = table(headings, count.directories.iter().map(directory));

    format!("{sessions}\n{directories}")
}

fn whitelist_note(line: &str) -> String {
    let line = Tone::Name.paint(one_line(line));
    format!("The missing values need this line in zoo.cfg:\n  {line}\n")
}

/// Polls the console until it has answered with `count` different samples of the servers, and
/// returns the last one.
async fn wait_for_samples(client: &Client, count: usize) -> Result<Json<Ensemble>, Failure> {
    let start = Instant::now();
    let mut times = Vec::new();

    while start.elapsed() < SAMPLE_TIMEOUT {
        let body = client.read_json(&EnsembleRequest { at: None }).await?;

        times.extend(body.parse()?.at);
        times.dedup();
        if times.len() >= count {
            return Ok(body);
        }

        tokio::time::sleep(POLL_INTERVAL).await;
    }

    Err(Failure::runtime(
        "the console has not queried the servers yet; try again",
    ))
}

fn report(ensemble: &Ensemble) -> String {
    let summary = format!("{}.", ensemble.summary());
    let sentences = [
        Some(summary),
        ensemble.redundancy(),
        Some(ensemble.caveats()),
    ];
    let verdict = sentences
        .into_iter()
        .flatten()
        .collect::<Vec<_>>()
        .join(" ");

    // The columns are split into two tables, because one table would be about 140 characters wide.
    let health = server_table(ensemble, [0, 1, 2, 3, 4, 5, 6]);
    let size = server_table(ensemble, [0, 7, 8, 9, 10, 11, 12]);

    let notes = notes(ensemble);
    format!(
        "{}\n{health}\n{size}\n{notes}",
        paragraph(verdict.trim_end())
    )
}

/// Formats a table of the servers. `columns` are indexes into [`EnsembleServer::HEADINGS`].
fn server_table<const N: usize>(ensemble: &Ensemble, columns: [usize; N]) -> String {
    let headings = columns.map(|column| EnsembleServer::HEADINGS[column].to_uppercase());
    let row = |server: &EnsembleServer| {
        let cells = server.cells(|number| number.to_string());
        columns.map(|column| cell(&cells[column]))
    };

    table(
        headings.each_ref().map(String::as_str),
        ensemble.servers.iter().map(row),
    )
}

fn notes(ensemble: &Ensemble) -> String {
    let findings = ensemble.findings.iter().map(|finding| {
        let label = Tone::from(finding.severity)
            .paint(format_args!("Problem ({}):", finding.severity.word()));
        let text = one_line(&finding.statement.to_string());
        Stream::Output.wrap(&format!("{label} {text}\n"))
    });

    let blind_spots = ensemble.servers.iter().filter_map(|server| {
        let advice = server.blind_spot?.advice();
        Some(paragraph(&format!("{}: {advice}", server.name)))
    });

    let pauses = ensemble.pauses().into_iter().map(|line| paragraph(&line));
    let whitelist = ensemble.whitelist.as_deref().map(whitelist_note);

    let figures = ensemble.console.figures().map(|figure| {
        let notes = figure.notes.iter().map(|note| format!(" {note}."));
        let notes: String = notes.collect();
        let line = format!(
            "{}: {}.{notes}",
            figure.name,
            figure.value.as_deref().unwrap_or("unknown")
        );

        // No-break spaces are replaced, because scripts search the output for plain spaces.
        paragraph(&line.replace('\u{a0}', " "))
    });
    let load = paragraph("Cost of this console:") + &figures.concat();

    let notes = findings.chain(blind_spots).chain(pauses).chain(whitelist);
    notes.chain([load]).collect()
}
