//! Checks the URL of a `[[link]]`, and fills in its placeholders.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde::{Deserialize, Serialize};
use strum::VariantNames as _;

use super::{LinkClient, Period};
use crate::zookeeper::path_pattern::glob_matches;

/// The characters that must be percent-encoded in a URL. A template may contain them unencoded, so
/// that the JSON in a link to Grafana stays readable.
const ILLEGAL_IN_URL: &AsciiSet = &CONTROLS
    .add(b' ')
    .add(b'"')
    .add(b'<')
    .add(b'>')
    .add(b'[')
    .add(b'\\')
    .add(b']')
    .add(b'^')
    .add(b'`')
    .add(b'{')
    .add(b'|')
    .add(b'}');

/// The maximum length of a placeholder's value, which is also the longest name in DNS and in
/// Kubernetes.
const MAX_VALUE_BYTES: usize = 253;

/// A link template from the configuration. The pages of locks, problems and sessions fill in its
/// placeholders.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct LinkTemplate {
    /// The label of the link.
    name: String,
    /// A pattern for the names of the clusters to which the link applies.
    cluster: String,
    /// The URL with placeholders such as `{pod}`, which may appear only after the host and port.
    /// All other braces are percent-encoded.
    url: String,
}

/// Why a URL is not a valid template. The messages never quote the whole URL.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum TemplateError {
    #[error("must begin with http:// or https://")]
    Scheme,
    #[error("the host and the port cannot have a placeholder; write a `/` before the first one")]
    PlaceholderInHost,
    #[error("write a host in ASCII after the scheme, without a user or a password")]
    Host,
    #[error("must be one line without control characters")]
    ControlCharacter,
    #[error(
        "`{{{0}}}` is not a placeholder; use {{{known}}}, or write %7B for a brace",
        known = Placeholder::VARIANTS.join("}, {")
    )]
    UnknownPlaceholder(String),
    #[error("write the placeholder as `{{{0}}}`: with single braces, without `$`, and not encoded")]
    ForeignSyntax(&'static str),
}

#[derive(Debug, Clone, Copy, strum::EnumString, strum::VariantNames)]
#[strum(serialize_all = "snake_case")]
enum Placeholder {
    Host,
    Ip,
    Pod,
    Namespace,
    Session,
    From,
    To,
    FromMs,
    ToMs,
}

impl LinkTemplate {
    /// Parses a template. Braces around a single word are a placeholder. All other braces are text,
    /// as in JSON and LogQL.
    ///
    /// # Errors
    /// Fails unless `url` has the scheme `http` or `https`, a fixed host, and only known
    /// placeholders.
    pub fn new(name: &str, cluster: &str, url: &str) -> Result<Self, TemplateError> {
        if url.contains(char::is_control) {
            return Err(TemplateError::ControlCharacter);
        }
        let (origin, mut rest) = split_origin(url)?;
        check_syntax(rest)?;

        let mut encoded = origin.to_owned();
        while let Some((text, word, after)) = split_placeholder(rest) {
            if word.parse::<Placeholder>().is_err() {
                return Err(TemplateError::UnknownPlaceholder(word.to_owned()));
            }

            encoded.extend(utf8_percent_encode(text, ILLEGAL_IN_URL));
            encoded.extend(["{", word, "}"]);
            rest = after;
        }
        encoded.extend(utf8_percent_encode(rest, ILLEGAL_IN_URL));

        Ok(Self {
            name: name.to_owned(),
            cluster: cluster.to_owned(),
            url: encoded,
        })
    }

    pub(super) fn name(&self) -> &str {
        &self.name
    }

    pub(super) fn applies_to(&self, cluster: &str) -> bool {
        glob_matches(&self.cluster, cluster)
    }

    /// Returns the URL with its placeholders filled in, or `None` if a value is unknown or is not a
    /// plain name.
    pub(super) fn fill(&self, client: &LinkClient, period: Period) -> Option<String> {
        let mut url = String::new();
        let mut rest = self.url.as_str();

        while let Some((text, word, after)) = split_placeholder(rest) {
            let placeholder: Placeholder = word.parse().ok()?;
            let value = placeholder.value(client, period);
            let value = value.filter(|value| is_plain(value))?;

            url.push_str(text);
            url.extend(form_urlencoded::byte_serialize(value.as_bytes()));
            rest = after;
        }
        Some(url + rest)
    }
}

impl Placeholder {
    fn value(self, client: &LinkClient, period: Period) -> Option<String> {
        match self {
            Self::Host => client.host.clone(),
            Self::Ip => client.ip.clone(),
            Self::Pod => client.pod.clone(),
            Self::Namespace => client.namespace.clone(),
            // ZooKeeper's server and Java client log session IDs without leading zeros, and a log
            // search must find those lines.
            Self::Session => client.session.map(|session| format!("{:#x}", session.0)),
            Self::From => Some(period.from.to_string()),
            Self::To => Some(period.to.to_string()),
            Self::FromMs => Some(period.from.0.to_string()),
            Self::ToMs => Some(period.to.0.to_string()),
        }
    }
}

/// Returns whether a value is safe to put into a link. Percent-encoding is not enough: the other
/// tool decodes the value into its own query, where a quote would end a string, and a browser
/// treats `..` as the parent folder even if it is encoded.
fn is_plain(value: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte);

    value.len() <= MAX_VALUE_BYTES
        && value.bytes().all(is_allowed)
        && value.bytes().any(|byte| byte.is_ascii_alphanumeric())
}

/// Splits a URL into its origin (scheme, host and port) and the rest, which is empty or begins with
/// one of `/?#`.
fn split_origin(url: &str) -> Result<(&str, &str), TemplateError> {
    let after_scheme = url.strip_prefix("https://").or(url.strip_prefix("http://"));
    let after_scheme = after_scheme.ok_or(TemplateError::Scheme)?;
    let host = after_scheme.split(['/', '?', '#']).next();
    let host = host.unwrap_or_default();

    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:[]".contains(&byte);
    if host.contains('{') {
        return Err(TemplateError::PlaceholderInHost);
    }
    // A browser skips a third slash, and takes what follows for the host.
    if host.is_empty() || !host.bytes().all(is_allowed) {
        return Err(TemplateError::Host);
    }

    Ok(url.split_at(url.len() - after_scheme.len() + host.len()))
}

/// Rejects placeholders in the syntax of other tools, and our own placeholders if a browser has
/// percent-encoded them. Neither would be filled in, so the link would find nothing.
fn check_syntax(url: &str) -> Result<(), TemplateError> {
    for name in Placeholder::VARIANTS {
        for (before, after) in [("{{", "}}"), ("${", "}"), ("%7B", "%7D")] {
            if url.contains(&[before, name, after].concat()) {
                return Err(TemplateError::ForeignSyntax(name));
            }
        }
    }
    Ok(())
}

/// Splits a text at the first word in braces. Returns the text before it, the word, and the text
/// after it.
fn split_placeholder(text: &str) -> Option<(&str, &str, &str)> {
    let is_in_word = |c: char| c.is_alphanumeric() || "-._ ".contains(c);

    text.match_indices('{').find_map(|(start, _)| {
        let (word, after) = text[start + 1..].split_once('}')?;
        let is_word = !word.is_empty() && word.chars().all(is_in_word);
        is_word.then_some((&text[..start], word, after))
    })
}
