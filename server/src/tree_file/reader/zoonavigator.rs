//! Reads the exports of ZooNavigator: a JSON array of trees, each `{"h": ZNODE, "t": [TREE, …]}`.
//!
//! They have no sequence counters, and show ephemeral znodes as persistent. Source: ZooNavigator's
//! `JsonZNodeExport` and `JsonCofree`.

use std::cell::Cell;
use std::fmt;
use std::io::BufRead;

use serde::de::{DeserializeSeed, Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};
use zooscope_protocol::action::refusal::{FileDefect, FileRefusal};
use zooscope_protocol::{AclEntry, Bytes, ZnodePath};

use super::size::ZnodeSize;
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

struct Parser<'a, 'b> {
    builder: &'a mut FileBuilder<'b>,
    znode_size: &'a Cell<ZnodeSize>,
    /// The error that has stopped the parser. It is kept here, because serde can pass on a custom
    /// error only as text.
    error: Option<ReadError>,
}

/// A list of trees. `parent` is `None` at the top of the file.
struct Siblings<'p, 'a, 'b> {
    parser: &'p mut Parser<'a, 'b>,
    parent: Option<&'p ZnodePath>,
}

/// One tree in a list of sibling trees.
struct Subtree<'p, 'a, 'b>(Siblings<'p, 'a, 'b>);

pub(super) fn read(text: impl BufRead, builder: &mut FileBuilder<'_>) -> Result<(), FileRefusal> {
    builder.file.has_acls = true;
    builder.file.may_have_ephemerals = true;

    let znode_size = &Cell::new(ZnodeSize::default());
    let mut json = serde_json::Deserializer::from_reader(ZnodeLimit { text, znode_size });
    let mut parser = Parser {
        builder,
        znode_size,
        error: None,
    };
    let trees = Siblings {
        parser: &mut parser,
        parent: None,
    };

    match trees.deserialize(&mut json).and_then(|_| json.end()) {
        Ok(()) if parser.builder.file.entries.is_empty() => {
            Err(ReadError::from(FileDefect::NoZnodes).at(1))
        }
        Ok(()) => Ok(()),
        Err(error) => {
            let line = error.line().max(1) as u64;
            let cause = parser.error;
            let cause = cause.unwrap_or_else(|| ReadError::of_json(error, znode_size.get()));
            Err(cause.at(line))
        }
    }
}

impl Parser<'_, '_> {
    fn add(&mut self, znode: ExportedZnode, parent: Option<&ZnodePath>) -> Result<(), ReadError> {
        self.znode_size.set(ZnodeSize::default());

        let file = &mut self.builder.file;
        match parent {
            Some(_) if znode.path.parent().as_ref() != parent => {
                return Err(FileDefect::ParentMissing.into());
            }
            Some(_) => {}
            None if file.entries.is_empty() => file.top = znode.path.clone(),
            // A second tree with the same parent means that several znodes were selected for the
            // export. Their parent becomes the top.
            None if znode.path.parent() == file.top.parent() => {
                file.top = file.top.parent().unwrap_or_default();
            }
            None => {}
        }

        let acl = znode.acl.into_iter().map(AclEntry::from).collect();
        self.builder.add(ZnodeLine {
            base64: Some(znode.data),
            acl: Some(acl),
            ..ZnodeLine::new(znode.path)
        })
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
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_seq(self)
    }
}

impl<'de> Visitor<'de> for Siblings<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list of znodes")
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut trees: A) -> Result<(), A::Error> {
        let Self { parser, parent } = self;

        while trees
            .next_element_seed(Subtree(Siblings { parser, parent }))?
            .is_some()
        {}
        Ok(())
    }
}

impl<'de> DeserializeSeed<'de> for Subtree<'_, '_, '_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_map(self)
    }
}

impl<'de> Visitor<'de> for Subtree<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with `h` and `t`")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        let Self(Siblings { parser, parent }) = self;

        expect_key(&mut map, "h")?;
        let znode: ExportedZnode = map.next_value()?;
        let path = znode.path.clone();
        if let Err(error) = parser.add(znode, parent) {
            parser.error = Some(error);
            return Err(A::Error::custom("invalid znode"));
        }

        expect_key(&mut map, "t")?;
        map.next_value_seed(Siblings {
            parser,
            parent: Some(&path),
        })
    }
}

fn expect_key<'de, A: MapAccess<'de>>(map: &mut A, key: &'static str) -> Result<(), A::Error> {
    match map.next_key::<String>()? {
        Some(found) if found == key => Ok(()),
        _ => Err(A::Error::missing_field(key)),
    }
}
