//! Builds links to other tools, such as the logs of a holder, from the templates in the
//! configuration.
//!
//! The values in a link come from an answer or alert that is already redacted, so a link reveals
//! nothing new.

mod template;

use std::net::IpAddr;

use serde::Serialize;

pub use self::template::{LinkTemplate, TemplateError};
use crate::history::client::ClientProfile;
use crate::history::problem::ProblemClient;
use crate::tree::location::Location;
use crate::zookeeper::address::host_of;
use crate::{Member, Session, SessionId, Timestamp};

/// The maximum number of clients that get links. A problem may have a hundred clients, and each
/// would get a link from every template.
const MAX_CLIENTS: usize = 4;
const MARGIN_MS: i64 = 60_000;
const DEFAULT_PERIOD_MS: i64 = 3_600_000;

/// A template with its values filled in.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Link {
    /// The name of its template.
    pub name: String,
    /// The client that the link is about. `None` if the link is the same for all clients. The text
    /// may come from a znode, so escape it.
    pub client: Option<String>,
    /// An `http` or `https` URL in ASCII, without spaces and without any of `"<>|\`.
    pub url: String,
}

/// What is known of the client that a link is about.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LinkClient {
    /// The label that distinguishes this client's links from the links of other clients.
    pub label: Option<String>,
    pub host: Option<String>,
    pub ip: Option<String>,
    pub pod: Option<String>,
    pub namespace: Option<String>,
    pub session: Option<SessionId>,
}

/// The period that a link shows.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Period {
    from: Timestamp,
    to: Timestamp,
}

impl Period {
    /// Returns the period with a minute added on each side, because clocks differ and a cause
    /// precedes its effect. Without `since`, the period covers the hour before `until`.
    pub fn around(since: Option<Timestamp>, until: Timestamp) -> Self {
        let since = since.map_or(until.0.saturating_sub(DEFAULT_PERIOD_MS), |since| since.0);

        Self {
            from: Timestamp(since.min(until.0).saturating_sub(MARGIN_MS)),
            to: Timestamp(until.0.saturating_add(MARGIN_MS)),
        }
    }
}

impl Link {
    /// Returns the text of the link, such as `Logs` or `Logs: worker-1`.
    pub fn label(&self) -> String {
        match &self.client {
            Some(client) => format!("{}: {client}", self.name),
            None => self.name.clone(),
        }
    }
}

/// Returns a cluster's links for the first few clients, in the order of the templates. A link is
/// omitted if one of its values is unknown. Without clients, the result therefore has only links
/// that need nothing but the period.
pub fn links(
    templates: &[LinkTemplate],
    cluster: &str,
    clients: &[LinkClient],
    period: Period,
) -> Vec<Link> {
    let templates = templates
        .iter()
        .filter(|template| template.applies_to(cluster));

    templates
        .flat_map(|template| links_of(template, clients, period))
        .collect()
}

fn links_of(template: &LinkTemplate, clients: &[LinkClient], period: Period) -> Vec<Link> {
    let url = |client: &LinkClient| template.fill(client, period);
    let link = |client: Option<String>, url: String| Link {
        name: template.name().to_owned(),
        client,
        url,
    };

    let first_url = url(clients.first().unwrap_or(&LinkClient::default()));
    if clients.iter().all(|client| url(client) == first_url) {
        return first_url.map(|url| link(None, url)).into_iter().collect();
    }

    let mut links: Vec<Link> = Vec::new();
    for client in clients.iter().take(MAX_CLIENTS) {
        let new_url = url(client).filter(|url| links.iter().all(|link| link.url != *url));
        links.extend(new_url.map(|url| link(client.label.clone(), url)));
    }
    links
}

impl LinkClient {
    /// Describes the client with this name. Its session is set only if it has exactly one.
    pub fn of_profile(name: &str, profile: &ClientProfile) -> Self {
        let location = profile.location.as_deref();
        let session = profile.sessions.first().copied();

        Self {
            session: session.filter(|_| profile.sessions.len() == 1),
            ..Self::new(
                location,
                Some(name),
                profile.address.as_deref().or(profile.host.as_deref()),
            )
        }
    }

    /// Curator uses a client's IP address as its name. That address is preferred to the address of
    /// the connection, which may belong to a proxy.
    fn new(location: Option<&Location>, name: Option<&str>, connection: Option<&str>) -> Self {
        let parse = |text: &str| text.trim_matches(['[', ']']).parse::<IpAddr>().ok();
        let ip = location
            .map(|location| location.address)
            .or_else(|| parse(name?))
            .or_else(|| parse(host_of(connection?)));
        let pod = location.and_then(|location| location.pod.as_ref());

        Self {
            host: location.and_then(|location| location.host.clone()),
            ip: ip.map(|ip| ip.to_canonical().to_string()),
            pod: pod.map(|pod| pod.name.clone()),
            namespace: pod.map(|pod| pod.namespace.clone()),
            ..Self::default()
        }
    }
}

impl From<&Member> for LinkClient {
    fn from(member: &Member) -> Self {
        let location = member.location.as_deref();

        Self {
            session: member.session,
            ..Self::new(
                location,
                member.identity.as_deref(),
                member.client.as_deref(),
            )
        }
    }
}

impl From<&Session> for LinkClient {
    fn from(session: &Session) -> Self {
        let location = session.location.as_deref();
        let connection = session.client_info.client.as_deref();

        Self {
            session: Some(session.session),
            ..Self::new(location, session.identity.as_deref(), connection)
        }
    }
}

impl From<&ProblemClient> for LinkClient {
    fn from(client: &ProblemClient) -> Self {
        let location = client.location.as_deref();

        Self {
            label: Some(client.label()),
            session: client.session,
            ..Self::new(location, client.name.as_deref(), client.address.as_deref())
        }
    }
}
