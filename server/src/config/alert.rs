//! Reads `[[alert]]`, `[heartbeat]`, `[group]`, `[[metric]]` and `public_url`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use axum::http::Uri;
use serde::Deserialize;
use zooscope_host::secret::Secret;
use zooscope_protocol::{FindingCode, PathPattern, Role, Severity, ZnodePath};

use super::{Error, invalid, parse_pattern, read_secret};
use crate::alerts::{ALERTS_PATH, Format, GroupSettings, HeartbeatAddress, Receiver};

/// The secret must be long, because any client of ZooKeeper can read a signature and try secrets
/// until one fits.
const MIN_GROUP_SECRET_CHARS: usize = 16;

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct AlertTable {
    url: Option<String>,
    url_file: Option<PathBuf>,
    #[serde(default)]
    format: Format,
    #[serde(default)]
    types: BTreeSet<String>,
    min_severity: Option<Severity>,
    path: Option<String>,
    role: Option<Role>,
    secret_file: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct HeartbeatTable {
    url: Option<String>,
    url_file: Option<PathBuf>,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct GroupTable {
    name: String,
    secret_file: PathBuf,
}

#[derive(Debug, Clone, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct MetricTable {
    path: String,
}

/// Reads `url` or `url_file` of a table. Also returns the host of that address, with its port if
/// it names one, and its path.
fn parse_secret_url(
    table: &str,
    url: Option<String>,
    file: Option<PathBuf>,
) -> Result<(Secret, String, String), Error> {
    let key = format!("{table}.url");
    let url = match (url, file) {
        (Some(url), None) => Secret::new(url),
        (None, Some(path)) => read_secret(&format!("{key}_file"), &path)?,
        _ => return invalid(key, "write either `url` or `url_file`"),
    };

    // The error must not contain the URL, because it may be secret.
    let uri = url.expose().parse::<Uri>().unwrap_or_default();
    let (Some("http" | "https"), Some(host)) = (uri.scheme_str(), uri.host()) else {
        return invalid(key, "must be an http:// or https:// address");
    };
    let host = match uri.port() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    };
    Ok((url, host, uri.path().to_owned()))
}

pub(super) fn parse_heartbeat(table: HeartbeatTable) -> Result<HeartbeatAddress, Error> {
    let (url, host, _) = parse_secret_url("heartbeat", table.url, table.url_file)?;
    Ok(HeartbeatAddress { url, host })
}

pub(super) fn parse_group(table: GroupTable, has_receivers: bool) -> Result<GroupSettings, Error> {
    let GroupTable { name, secret_file } = table;
    if !has_receivers {
        let why = "add an [[alert]]; the others would stand by for a console that sends nothing";
        return invalid("group", why);
    }

    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_".contains(c);
    let directory = ZnodePath::parse(&format!("/zooscope/groups/{name}")).ok();
    let is_valid = (1..=64).contains(&name.len()) && name.chars().all(is_plain);
    let Some(directory) = directory.filter(|_| is_valid) else {
        return invalid("group.name", "write 1 to 64 letters, digits, `-` and `_`");
    };

    let secret = read_secret("group.secret_file", &secret_file)?;
    if secret.expose().len() < MIN_GROUP_SECRET_CHARS {
        let why = format!("the secret needs at least {MIN_GROUP_SECRET_CHARS} random characters");
        return invalid("group.secret_file", why);
    }

    Ok(GroupSettings {
        name,
        directory,
        secret,
    })
}

pub(super) fn parse_alert(table: AlertTable) -> Result<Receiver, Error> {
    let (url, host, path) = parse_secret_url("alert", table.url, table.url_file)?;

    // The path is checked here, because Alertmanager answers a wrong path with a status that does
    // not explain the mistake.
    if table.format == Format::Alertmanager && !path.ends_with(ALERTS_PATH) {
        let problem = format!("for Alertmanager, the address must end in {ALERTS_PATH}");
        return Err(Error::value("alert.url", problem));
    }

    Ok(Receiver {
        url,
        host,
        format: table.format,
        types: table
            .types
            .iter()
            .map(|name| parse_type(name))
            .collect::<Result<_, _>>()?,
        min_severity: table.min_severity.unwrap_or(Severity::Warn),
        path: table
            .path
            .map(|path| parse_pattern("alert.path", &path))
            .transpose()?,
        role: table.role.unwrap_or(Role::Viewer),
        signing_secret: table
            .secret_file
            .map(|path| read_secret("alert.secret_file", &path))
            .transpose()?,
    })
}

fn parse_type(name: &str) -> Result<FindingCode, Error> {
    name.parse().map_err(|_| {
        let problem = format!("`{name}` is not a problem type, such as held_long");
        Error::value("alert.types", problem)
    })
}

pub(super) fn parse_metric_paths(tables: &[MetricTable]) -> Result<Vec<PathPattern>, Error> {
    tables
        .iter()
        .map(|table| parse_pattern("metric.path", &table.path))
        .collect()
}

pub(super) fn parse_public_url(text: &str) -> Result<String, Error> {
    let url = reqwest::Url::parse(text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));

    let url = url.ok_or_else(|| {
        Error::value(
            "public_url",
            "write an address such as https://ops.example.com",
        )
    })?;
    Ok(url.as_str().trim_end_matches('/').to_owned())
}
