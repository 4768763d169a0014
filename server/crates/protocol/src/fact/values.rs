//! The values in facts that a reader may not be allowed to see. These types do not implement
//! `Display`, and no other crate can read their contents.

use serde::{Deserialize, Serialize};

use super::Guidance;
use crate::access::redact::{Reader, Redact, nothing_to_redact};
use crate::{SessionId, ZnodePath};

const HIDDEN: &str = "(hidden)";
const MASKED: &str = "(masked)";

/// The path of a znode. `null` if the znode is hidden from the reader.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct FactPath(Option<ZnodePath>);

/// Text from the data of a znode.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Excerpt {
    /// The znode that contains the text.
    znode: FactPath,
    /// The text. `null` if the znode is masked or hidden.
    text: Option<String>,
}

/// A client, known by one of its znodes.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Client {
    znode: FactPath,
    /// The name that the client has written into a znode, if any.
    name: Option<Excerpt>,
    #[serde(default)]
    name_sources: NameSources,
    /// The client's session. `null` if the znode is persistent, or its owner is unknown.
    session: Option<SessionId>,
    /// The `HOST:PORT` of the client's connection, if a server reported it. Sentences use this
    /// address for a client that has no name.
    #[serde(default)]
    address: Option<Verbatim>,
}

/// The additional znodes from which a client's name is taken, such as the client's registration. A
/// reader gets the name only if none of these znodes is masked or hidden.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct NameSources(Box<[ZnodePath]>);

/// Text that is not part of the wording and does not come from a znode: a name, a user's reason, a
/// setting, a server's address, the message of an error. Every reader gets it unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct Verbatim(String);

/// English sentences from the description of a built-in recipe or application. Every reader gets
/// them unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[cfg_attr(test, derive(schemars::JsonSchema))]
pub struct RecipeText(String);

impl FactPath {
    pub(crate) fn is_hidden(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the path, or `None` if the znode is hidden.
    pub(crate) fn path(&self) -> Option<&ZnodePath> {
        self.0.as_ref()
    }

    pub(crate) fn text(&self) -> &str {
        self.0.as_ref().map_or(HIDDEN, ZnodePath::as_str)
    }

    /// Returns the last segment of the path.
    pub(crate) fn name(&self) -> &str {
        self.0.as_ref().map_or(HIDDEN, ZnodePath::name)
    }
}

impl From<ZnodePath> for FactPath {
    fn from(path: ZnodePath) -> Self {
        Self(Some(path))
    }
}

impl From<&ZnodePath> for FactPath {
    fn from(path: &ZnodePath) -> Self {
        path.clone().into()
    }
}

impl Redact for FactPath {
    fn redact(&mut self, reader: &dyn Reader) {
        self.0.take_if(|path| !reader.can_see(path));
    }
}

impl Excerpt {
    pub fn new(znode: &ZnodePath, text: impl Into<String>) -> Self {
        Self {
            znode: znode.into(),
            text: Some(text.into()),
        }
    }

    pub(crate) fn text(&self) -> &str {
        self.text.as_deref().unwrap_or(MASKED)
    }
}

impl Redact for Excerpt {
    fn redact(&mut self, reader: &dyn Reader) {
        let znode = self.znode.0.as_ref();
        if !znode.is_some_and(|path| reader.can_see_data(path)) {
            self.text = None;
        }
        self.znode.redact(reader);
    }
}

impl Client {
    /// Creates a client. `name` must come from the data of `znode`.
    pub fn new(znode: &ZnodePath, name: Option<&str>, session: Option<SessionId>) -> Self {
        Self {
            znode: znode.into(),
            name: name.map(|name| Excerpt::new(znode, name)),
            name_sources: NameSources::default(),
            session,
            address: None,
        }
    }

    #[must_use]
    pub fn with_address(self, address: Option<&str>) -> Self {
        Self {
            address: address.map(Verbatim::new),
            ..self
        }
    }

    #[must_use]
    pub fn with_name_sources(self, name_sources: NameSources) -> Self {
        Self {
            name_sources,
            ..self
        }
    }

    /// Returns the client's name or address together with its session, for use at the start of a
    /// sentence.
    pub(crate) fn text(&self) -> String {
        match (self.name_or_address(), self.session) {
            // A name that all clients share already includes the session, so don't repeat the
            // session.
            (Some(name), Some(session)) if name.contains(&session.to_string()) => name.to_owned(),
            (Some(name), Some(session)) => format!("{name} (session {session})"),
            (None, Some(session)) => format!("Session {session}"),
            (Some(name), None) => name.to_owned(),
            (None, None) => self.znode.name().to_owned(),
        }
    }

    /// Like [`Self::text`], but adds the address even if the client has a name.
    pub(crate) fn text_with_address(&self) -> String {
        match (&self.name, &self.address) {
            (Some(_), Some(address)) => format!("{} at {}", self.text(), address.text()),
            _ => self.text(),
        }
    }

    /// Returns the client's name or address, for the start of a line in a list of changes. Falls
    /// back to the session if the client has neither.
    pub(crate) fn subject(&self) -> String {
        match self.name_or_address() {
            Some(name) => name.to_owned(),
            None => self.text(),
        }
    }

    pub(crate) fn is_visible_to(&self, reader: &dyn Reader) -> bool {
        self.znode
            .0
            .as_ref()
            .is_some_and(|path| reader.can_see(path))
    }

    /// Returns the client's label for the start of a finding's sentence, if that sentence names no
    /// other client.
    pub(crate) fn label(&self) -> String {
        self.label_among(&[])
    }

    /// Returns [`Self::text`] of the client, or names only the session if the fact has no client.
    pub(crate) fn text_or_session(client: Option<&Self>, session: SessionId) -> String {
        client.map_or_else(|| format!("Session {session}"), Self::text)
    }

    /// Returns [`Self::label`] of the client, or names only the session if the fact has no client.
    pub(crate) fn label_or_session(client: Option<&Self>, session: SessionId) -> String {
        client.map_or_else(|| format!("Session {session}"), Self::label)
    }

    /// Returns a label that tells this client apart from the other `clients` in a sentence. The
    /// label is just the client's name, unless the name is unknown, masked, or shared with another
    /// session.
    pub(crate) fn label_among(&self, clients: &[&Self]) -> String {
        let is_namesake = |other: &&Self| {
            other.session != self.session && other.visible_name() == self.visible_name()
        };

        match self.visible_name() {
            None if self.name.is_none() => self.subject(),
            Some(name) if !clients.iter().any(is_namesake) => name.to_owned(),
            _ => self.text(),
        }
    }

    /// Like [`Self::label_among`], but for the middle of a sentence, where "session" is in lower
    /// case.
    pub(crate) fn label_in_sentence(&self, clients: &[&Self]) -> String {
        match (self.name_or_address(), self.session) {
            (None, Some(session)) => format!("session {session}"),
            _ => self.label_among(clients),
        }
    }

    pub(crate) fn session(&self) -> Option<SessionId> {
        self.session
    }

    /// Returns the client's name, or its address if it has no name. Returns `None` if the name is
    /// masked.
    pub(crate) fn visible_name_or_address(&self) -> Option<&str> {
        match self.name {
            Some(_) => self.visible_name(),
            None => self.name_or_address(),
        }
    }

    fn name_or_address(&self) -> Option<&str> {
        let name = self.name.as_ref().map(Excerpt::text);
        name.or_else(|| self.address.as_ref().map(Verbatim::text))
    }

    fn visible_name(&self) -> Option<&str> {
        self.name.as_ref()?.text.as_deref()
    }
}

impl Redact for Client {
    fn redact(&mut self, reader: &dyn Reader) {
        self.znode.redact(reader);
        self.name.redact(reader);

        // A name that is already masked stays so if its sources are masked too. Dropping it would
        // reveal that it has sources, which depends on the masked data.
        let may_keep = match self.visible_name() {
            Some(_) => self.name_sources.are_visible_to(reader),
            None => self.name_sources.0.iter().all(|path| reader.can_see(path)),
        };
        if !may_keep {
            self.name = None;
        }
        if self.visible_name().is_none() {
            self.name_sources = NameSources::default();
        }

        // The session and the address would show who has a znode at a hidden path.
        if self.znode.is_hidden() {
            self.name = None;
            self.session = None;
            self.address = None;
        }
    }
}

impl NameSources {
    pub fn paths(&self) -> &[ZnodePath] {
        &self.0
    }

    /// Removes a name that is shown at `znode`, unless the reader may see the data of that znode
    /// and of all sources.
    pub fn redact_name(
        &mut self,
        name: &mut Option<String>,
        znode: &ZnodePath,
        reader: &dyn Reader,
    ) {
        if !reader.can_see_data(znode) || !self.are_visible_to(reader) {
            *name = None;
            *self = Self::default();
        }
    }

    fn are_visible_to(&self, reader: &dyn Reader) -> bool {
        self.0.iter().all(|path| reader.can_see_data(path))
    }
}

impl FromIterator<ZnodePath> for NameSources {
    fn from_iter<I: IntoIterator<Item = ZnodePath>>(paths: I) -> Self {
        Self(paths.into_iter().collect())
    }
}

impl Verbatim {
    pub fn new(text: impl Into<String>) -> Self {
        Self(text.into())
    }

    /// The texts, separated by commas.
    pub(crate) fn join(values: &[Self]) -> String {
        let texts: Vec<&str> = values.iter().map(Self::text).collect();
        texts.join(", ")
    }

    pub(crate) fn text(&self) -> &str {
        &self.0
    }
}

impl RecipeText {
    pub fn new(guidance: Guidance) -> Self {
        Self(guidance.to_string())
    }

    pub(crate) fn text(&self) -> &str {
        &self.0
    }
}

nothing_to_redact!(RecipeText, Verbatim);
