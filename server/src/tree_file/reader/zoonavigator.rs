//! Reads the exports of ZooNavigator: a JSON array of trees, each `{"h": ZNODE, "t": [TREE, …]}`.
//!
//! They have no sequence counters, and show ephemeral znodes as persistent. Source: ZooNavigator's
//! `JsonZNodeExport` and `JsonCofree`.

use std::cell::Cell;
use std::collections::HashSet;
use std::fmt;
use std::io::BufRead;

use serde::de::{DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use zooscope_protocol::action::refusal::{FileDefect, FileRefusal};
use zooscope_protocol::{AclEntry, Bytes, ZnodePath};

use super::size::ZnodeSize;
use super::unsorted::UnsortedZnodes;
use super::{FileBuilder, ReadError, ZnodeLimit};
use crate::tree_file::format::ZnodeLine;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExportedZnode {
    path: ZnodePath,
    data: Bytes,
    acl: Vec<ExportedAclEntry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ExportedAclEntry {
    scheme: String,
    id: String,
    permissions: Vec<AclPermission>,
}

#[derive(Clone, Copy, Deserialize)]
#[serde(rename_all = "snake_case")]
enum AclPermission {
    Read = 1,
    Write = 2,
    Create = 4,
    Delete = 8,
    Admin = 16,
}

#[derive(Deserialize)]
#[serde(field_identifier)]
enum TreeKey {
    #[serde(rename = "h")]
    Znode,
    #[serde(rename = "t")]
    Children,
}

struct Parser<'a, 'b> {
    znodes: UnsortedZnodes<'a, 'b>,
    znode_size: &'a Cell<ZnodeSize>,
    /// The error that has stopped the parser. It is kept here, because serde can pass on a custom
    /// error only as text.
    error: Option<ReadError>,
}

/// A list of trees. Its value is the set of the parents that their paths name.
struct Siblings<'p, 'a, 'b>(&'p mut Parser<'a, 'b>);

/// One tree. Its value is the path of its top.
struct Subtree<'p, 'a, 'b>(&'p mut Parser<'a, 'b>);

pub(super) fn read(text: impl BufRead, builder: &mut FileBuilder<'_>) -> Result<(), FileRefusal> {
    builder.file.may_have_ephemerals = true;

    let znode_size = &Cell::new(ZnodeSize::default());
    let mut json = serde_json::Deserializer::from_reader(ZnodeLimit { text, znode_size });
    let mut parser = Parser {
        znodes: UnsortedZnodes::new(builder),
        znode_size,
        error: None,
    };

    let parsed = Siblings(&mut parser).deserialize(&mut json);
    if let Err(error) = parsed.and_then(|_| json.end()) {
        let line = error.line().max(1) as u64;
        let cause = parser.error;
        let cause = cause.unwrap_or_else(|| ReadError::of_json(error, znode_size.get()));
        return Err(cause.at(line));
    }
    parser.znodes.finish().map_err(|error| error.at(1))
}

impl Parser<'_, '_> {
    fn add(&mut self, znode: ExportedZnode) -> Result<(), ReadError> {
        self.znode_size.set(ZnodeSize::default());

        let acl = znode.acl.into_iter().map(AclEntry::from).collect();
        self.znodes.add(ZnodeLine {
            base64: Some(znode.data),
            acl: Some(acl),
            ..ZnodeLine::new(znode.path)
        })
    }

    /// Keeps the cause, and returns an error that stops serde.
    fn stop<E: serde::de::Error>(&mut self, cause: ReadError) -> E {
        self.error = Some(cause);
        E::custom("invalid znode")
    }
}

impl From<ExportedAclEntry> for AclEntry {
    fn from(entry: ExportedAclEntry) -> Self {
        let bits = entry
            .permissions
            .iter()
            .map(|permission| *permission as u32);
        Self {
            permissions: bits.fold(0, |all, bit| all | bit),
            scheme: entry.scheme,
            id: entry.id,
        }
    }
}

impl<'de> DeserializeSeed<'de> for Siblings<'_, '_, '_> {
    type Value = HashSet<Option<ZnodePath>>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Siblings<'_, '_, '_> {
    type Value = HashSet<Option<ZnodePath>>;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of znodes")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut trees: A) -> Result<Self::Value, A::Error> {
        let mut parents = HashSet::new();
        while let Some(path) = trees.next_element_seed(Subtree(self.0))? {
            parents.insert(path.parent());
        }
        Ok(parents)
    }
}

impl<'de> DeserializeSeed<'de> for Subtree<'_, '_, '_> {
    type Value = ZnodePath;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<ZnodePath, D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Subtree<'_, '_, '_> {
    type Value = ZnodePath;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with `h` and `t`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<ZnodePath, A::Error> {
        let Self(parser) = self;
        let (mut path, mut parents) = (None, None);

        while let Some(key) = map.next_key()? {
            match key {
                TreeKey::Znode if path.is_none() => {
                    let znode: ExportedZnode = map.next_value()?;
                    path = Some(znode.path.clone());
                    if let Err(cause) = parser.add(znode) {
                        return Err(parser.stop(cause));
                    }
                }
                TreeKey::Children if parents.is_none() => {
                    parents = Some(map.next_value_seed(Siblings(parser))?);
                }
                TreeKey::Znode => return Err(A::Error::duplicate_field("h")),
                TreeKey::Children => return Err(A::Error::duplicate_field("t")),
            }
        }

        let path = path.ok_or_else(|| A::Error::missing_field("h"))?;
        let parents = parents.ok_or_else(|| A::Error::missing_field("t"))?;
        if parents.iter().any(|parent| parent.as_ref() != Some(&path)) {
            return Err(parser.stop(FileDefect::ParentMissing.into()));
        }
        Ok(path)
    }
}
