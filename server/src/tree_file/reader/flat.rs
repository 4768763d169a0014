//! Reads the files of zkui and zk-shell. Both list znodes in any order, and may lack their parents.
//!
//! - zkui writes a line `PARENT=NAME=VALUE` for each leaf, with `\n` for a line break
//!   (`Export.java`, `ZooKeeperUtil.importData`).
//! - zk-shell 1.3.4 writes one JSON object, from paths to `{"content": BASE64, "acls": […]}`
//!   (`JSONProxy` in `copy_util.py`). The frontend and the command line send a folder of files in
//!   this form.

use std::cell::Cell;
use std::fmt;
use std::io::BufRead;

use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use zooscope_protocol::action::refusal::{FileDefect, FileRefusal};
use zooscope_protocol::{AclEntry, Bytes, ZnodePath};

use super::size::ZnodeSize;
use super::unsorted::UnsortedZnodes;
use super::{FileBuilder, Lines, ReadError, ZnodeLimit};
use crate::tree_file::format::{Omission, ZnodeLine};

/// The text that zkui exports in place of a password for users without the role ADMIN.
const ZKUI_MASK: &[u8] = b"SOPA/PIPA BLACKLISTED VALUE";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct ShellZnode {
    /// The znode's data. It is `Some(None)` for null data, and `None` for a directory in an
    /// uploaded folder.
    #[serde(default, deserialize_with = "present")]
    content: Option<Option<Bytes>>,
    #[serde(default)]
    acls: Vec<ShellAclEntry>,
    /// Whether this is a hidden or backup file of an uploaded folder, which gets no znode.
    #[serde(default)]
    skipped: bool,
}

#[derive(Deserialize)]
struct ShellAclEntry {
    perms: u32,
    id: ShellIdentity,
}

#[derive(Deserialize)]
struct ShellIdentity {
    scheme: String,
    id: String,
}

struct ShellFile<'z, 'a, 'b> {
    znodes: &'z mut UnsortedZnodes<'a, 'b>,
    znode_size: &'z Cell<ZnodeSize>,
    /// The error that has stopped the parser. It is kept here, because serde can pass on a custom
    /// error only as text.
    error: &'z mut Option<ReadError>,
}

pub(super) fn read_zkui(
    text: impl BufRead,
    builder: &mut FileBuilder<'_>,
) -> Result<(), FileRefusal> {
    builder.file.may_have_ephemerals = true;
    let mut znodes = UnsortedZnodes::new(builder);
    let mut lines = Lines::new(text);

    let mut read = || loop {
        let line = lines.next()?;
        if line.is_empty() {
            return Ok(());
        }

        if let Some(znode) = parse_property(line)? {
            // The parent is included, so that a file with a single property still has that
            // property's directory as its top.
            znodes.include(&znode.path.parent().unwrap_or_default());
            znodes.add(znode)?;
        }
    };

    let result: Result<(), ReadError> = read();
    result.map_err(|error| error.at(lines.number))?;
    znodes.finish().map_err(|error| error.at(1))
}

/// Parses a line of a zkui export. Returns `None` for a comment.
fn parse_property(line: &[u8]) -> Result<Option<ZnodeLine>, FileDefect> {
    // A program that converts line ends a second time leaves two carriage returns.
    let last = line.iter().rposition(|byte| !matches!(byte, b'\r' | b'\n'));
    let line = &line[..last.map_or(0, |last| last + 1)];
    match line.trim_ascii_start().first() {
        Some(b'#') => return Ok(None),
        Some(b'-') => return Err(FileDefect::DeletesProperty),
        _ => {}
    }

    let mut fields = line.splitn(3, |byte| *byte == b'=');
    let mut text = || std::str::from_utf8(fields.next()?).ok();
    let path = text().zip(text()).and_then(|(parent, name)| {
        let parent = ZnodePath::parse(parent).ok()?;
        parent.child(name).ok()
    });
    let (path, value) = path.zip(fields.next()).ok_or(FileDefect::InvalidProperty)?;

    let mut znode = ZnodeLine::new(path);
    match value {
        ZKUI_MASK => znode.omitted = Some(Omission::Masked),
        value => znode.base64 = Some(Bytes(with_line_breaks(value))),
    }
    Ok(Some(znode))
}

fn with_line_breaks(mut value: &[u8]) -> Vec<u8> {
    let mut data = Vec::with_capacity(value.len());
    loop {
        let (byte, rest) = match value {
            [b'\\', b'n', rest @ ..] => (b'\n', rest),
            [byte, rest @ ..] => (*byte, rest),
            [] => return data,
        };
        data.push(byte);
        value = rest;
    }
}

pub(super) fn read_zk_shell(
    text: impl BufRead,
    builder: &mut FileBuilder<'_>,
) -> Result<(), FileRefusal> {
    let mut znodes = UnsortedZnodes::new(builder);
    let znode_size = &Cell::new(ZnodeSize::default());
    let mut cause = None;

    let mut json = serde_json::Deserializer::from_reader(ZnodeLimit { text, znode_size });
    let file = ShellFile {
        znodes: &mut znodes,
        znode_size,
        error: &mut cause,
    };

    if let Err(error) = json.deserialize_map(file).and_then(|()| json.end()) {
        let line = error.line().max(1) as u64;
        let cause = cause.unwrap_or_else(|| ReadError::of_json(error, znode_size.get()));
        return Err(cause.at(line));
    }
    znodes.finish().map_err(|error| error.at(1))
}

/// Wraps a field that is present in `Some`, even if it is null, so that it differs from a missing
/// field.
fn present<'de, D: Deserializer<'de>>(content: D) -> Result<Option<Option<Bytes>>, D::Error> {
    Option::deserialize(content).map(Some)
}

impl<'de> Visitor<'de> for ShellFile<'_, '_, '_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("an object with a key for each path")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        while let Some((path, znode)) = map.next_entry::<ZnodePath, ShellZnode>()? {
            self.znode_size.set(ZnodeSize::default());

            let added = match znode.skipped {
                true => self.znodes.skip(path),
                false => self.znodes.add(znode.into_line(path)),
            };
            if let Err(error) = added {
                *self.error = Some(error);
                return Err(A::Error::custom("invalid znode"));
            }
        }
        Ok(())
    }
}

impl ShellZnode {
    fn into_line(self, path: ZnodePath) -> ZnodeLine {
        let mut line = ZnodeLine::new(path);
        match self.content {
            None => line.omitted = Some(Omission::NotSaved),
            Some(None) => line.null = true,
            Some(data) => line.base64 = data,
        }

        let entry = |entry: ShellAclEntry| AclEntry {
            permissions: entry.perms,
            scheme: entry.id.scheme,
            id: entry.id.id,
        };
        let acl: Vec<_> = self.acls.into_iter().map(entry).collect();
        line.acl = Some(acl).filter(|acl| !acl.is_empty());
        line
    }
}
