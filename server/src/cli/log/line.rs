//! Formats one line of `zooscope log`, as text or JSON. A log can have millions of lines, so they
//! are written into a buffer without temporary strings.

use std::io::{self, Write};

use base64::engine::general_purpose::STANDARD;
use base64::write::EncoderWriter;
use clap::ValueEnum;
use strum::IntoStaticStr;
use zooscope_protocol::AclEntry;
use zooscope_protocol::text::escape::is_invisible;
use zooscope_replay::{CreateMode, Operation, Transaction};

use crate::cli::terminal::{Tone, hang, visible_json, width};

/// The length of the longest name of a [`Kind`].
const KIND_WIDTH: usize = "session_created".len();

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum, IntoStaticStr)]
#[value(rename_all = "snake_case")]
#[strum(serialize_all = "snake_case")]
pub(super) enum Kind {
    Created,
    DataSet,
    AclSet,
    /// A znode was deleted by a client, by the end of its session, or by ZooKeeper itself.
    Deleted,
    /// A version check in a multi.
    Checked,
    /// A write that ZooKeeper refused. The log does not record its path.
    Failed,
    /// An operation of a multi that was rolled back because a later operation failed.
    RolledBack,
    SessionCreated,
    SessionClosed,
    SessionExpired,
}

#[derive(Debug)]
pub(super) struct Line<'a> {
    pub(super) transaction: &'a Transaction<'a>,
    pub(super) kind: Kind,
    pub(super) path: Option<&'a str>,
    pub(super) operation: Operation<'a>,
    /// The position of the operation within its multi, counted from 1.
    pub(super) part: Option<usize>,
}

#[derive(Debug, Clone, Copy)]
pub(super) struct Style {
    pub(super) is_json: bool,
    pub(super) has_data: bool,
    pub(super) has_hashes: bool,
    /// The width to wrap lines at, if text is printed to a terminal. A pipe gets one line for each
    /// change, however long, so that `grep` works.
    pub(super) columns: Option<usize>,
}

/// A writer for the fields of a line: ` name=value` as text, or `,"name":value` as JSON.
struct Fields<'a> {
    buffer: &'a mut Vec<u8>,
    style: Style,
}

impl Kind {
    /// The kind of an operation that was applied.
    pub(super) fn of(operation: &Operation<'_>, transaction: &Transaction<'_>) -> Option<Self> {
        Some(match operation {
            Operation::Create { .. } => Self::Created,
            Operation::Delete { .. } => Self::Deleted,
            Operation::SetData { .. } => Self::DataSet,
            Operation::SetAcl { .. } => Self::AclSet,
            Operation::Check { .. } => Self::Checked,
            Operation::Error { .. } => Self::Failed,
            Operation::CreateSession { .. } => Self::SessionCreated,
            // A cxid of 0 means that no client has sent this request, so the session has expired.
            Operation::CloseSession { .. } if transaction.cxid == 0 => Self::SessionExpired,
            Operation::CloseSession { .. } => Self::SessionClosed,
            Operation::Multi(_) => return None,
        })
    }

    fn tone(self) -> Tone {
        match self {
            Self::Created => Tone::Good,
            Self::Deleted => Tone::Bad,
            Self::DataSet | Self::AclSet => Tone::Name,
            Self::Failed | Self::RolledBack | Self::SessionExpired => Tone::Warning,
            Self::Checked | Self::SessionCreated | Self::SessionClosed => Tone::Muted,
        }
    }
}

/// Colours a line for the terminal. A line consists of numbers, the name of its `kind`, and the
/// details. If it is wider than `columns`, the details move to the following lines.
fn fit(line: &str, kind: Kind, columns: usize) -> String {
    let name: &str = kind.into();
    let (numbers, rest) = line.split_once(name).unwrap_or((line, ""));
    let head = Tone::Muted.paint(numbers) + &kind.tone().paint(name);

    if width(line) <= columns {
        return head + rest;
    }
    format!("{head}\n{}", hang("    ", rest.trim_start(), columns))
}

impl Line<'_> {
    pub(super) fn write(
        &self,
        buffer: &mut Vec<u8>,
        style: Style,
        is_masked: bool,
    ) -> io::Result<()> {
        let Transaction {
            zxid,
            time,
            session,
            ..
        } = self.transaction;
        let kind: &str = self.kind.into();
        let start = buffer.len();

        if style.is_json {
            write!(
                buffer,
                r#"{{"zxid":"{zxid}","time":"{time}","session":"{session}","kind":"{kind}""#
            )?;
            if let Some(path) = self.path {
                buffer.extend_from_slice(br#","path":"#);
                write_json_text(buffer, path)?;
            }
        } else {
            write!(buffer, "{time} {:#x} 0x", zxid.0)?;
            write_session(buffer, session.0)?;
            buffer.push(b' ');
            buffer.extend_from_slice(kind.as_bytes());
            // Spaces pad the kind to the width of its column.
            buffer.extend_from_slice(&[b' '; KIND_WIDTH][kind.len()..]);
            if let Some(path) = self.path {
                buffer.push(b' ');
                write_word(buffer, path.as_bytes())?;
            }
        }

        self.write_details(&mut Fields { buffer, style }, is_masked)?;
        if style.is_json {
            buffer.push(b'}');
        }
        if let Some(columns) = style.columns {
            let line = buffer.split_off(start);
            let fitted = fit(&String::from_utf8_lossy(&line), self.kind, columns);
            buffer.extend_from_slice(fitted.as_bytes());
        }
        buffer.push(b'\n');
        Ok(())
    }

    fn write_details(&self, fields: &mut Fields<'_>, is_masked: bool) -> io::Result<()> {
        if let Some(part) = self.part {
            fields.number("multi_part", part as i64)?;
        }

        let real_kind = || Kind::of(&self.operation, self.transaction).map_or("", <&str>::from);
        if self.kind == Kind::RolledBack {
            fields.word("instead_of", real_kind())?;
        }

        match self.operation {
            Operation::Create {
                data, acl, mode, ..
            } => {
                fields.mode(mode)?;
                if fields.style.has_data || fields.style.has_hashes {
                    fields.acl(acl.entries())?;
                }
                fields.data(data, is_masked)
            }
            Operation::SetData { data, version, .. } => {
                fields.number("version", version.into())?;
                fields.data(data, is_masked)
            }
            Operation::SetAcl { acl, version, .. } => {
                fields.number("version", version.into())?;
                fields.acl(acl.entries())
            }
            Operation::Check { version, .. } => fields.number("version", version.into()),
            Operation::Delete {
                by_server: true, ..
            } => fields.word("cause", "removed"),
            Operation::CloseSession { .. } if self.kind == Kind::Deleted => {
                fields.word("cause", real_kind())
            }
            Operation::CreateSession { timeout_ms } => {
                fields.number("timeout_ms", timeout_ms.into())
            }
            Operation::Error { code } => {
                fields.number("code", code.into())?;
                error_name(code).map_or(Ok(()), |name| fields.word("error", name))
            }
            Operation::Delete { .. } | Operation::CloseSession { .. } | Operation::Multi(_) => {
                Ok(())
            }
        }
    }
}

impl Fields<'_> {
    fn name(&mut self, name: &str) {
        let (before, after): (&[u8], &[u8]) = if self.style.is_json {
            (b",\"", b"\":")
        } else {
            (b" ", b"=")
        };

        self.buffer.extend_from_slice(before);
        self.buffer.extend_from_slice(name.as_bytes());
        self.buffer.extend_from_slice(after);
    }

    fn number(&mut self, name: &str, value: i64) -> io::Result<()> {
        self.name(name);
        write!(self.buffer, "{value}")
    }

    fn word(&mut self, name: &str, value: &str) -> io::Result<()> {
        self.name(name);
        if self.style.is_json {
            write_json_text(self.buffer, value)
        } else {
            write_word(self.buffer, value.as_bytes())
        }
    }

    fn mode(&mut self, mode: CreateMode) -> io::Result<()> {
        match mode {
            CreateMode::Persistent => self.word("mode", "persistent"),
            CreateMode::Ephemeral => self.word("mode", "ephemeral"),
            CreateMode::Container => self.word("mode", "container"),
            CreateMode::Ttl { millis } => {
                self.word("mode", "ttl")?;
                self.number("ttl_ms", millis)
            }
        }
    }

    fn data(&mut self, data: &[u8], is_masked: bool) -> io::Result<()> {
        self.number("size", data.len() as i64)?;
        if !self.style.has_data {
            return Ok(());
        }
        if is_masked {
            self.name("masked");
            return self.buffer.write_all(b"true");
        }

        self.name("data");
        if !self.style.is_json {
            return write_quoted(self.buffer, data);
        }

        self.buffer.push(b'"');
        let mut encoder = EncoderWriter::new(&mut *self.buffer, &STANDARD);
        encoder.write_all(data)?;
        encoder.finish()?.write_all(b"\"")
    }

    /// Writes an ACL. As text, its entries have the syntax of `zkCli setAcl`.
    fn acl(&mut self, mut entries: Vec<AclEntry>) -> io::Result<()> {
        if !self.style.has_hashes {
            entries.iter_mut().for_each(AclEntry::remove_password_hash);
        }

        self.name("acl");
        if self.style.is_json {
            let json = serde_json::to_string(&entries)?;
            return self.buffer.write_all(visible_json(&json).as_bytes());
        }

        for (index, entry) in entries.iter().enumerate() {
            if index > 0 {
                self.buffer.push(b',');
            }
            for word in [&entry.scheme, &entry.id] {
                write_word(self.buffer, word.as_bytes())?;
                self.buffer.push(b':');
            }

            self.buffer.extend(entry.permission_letters().bytes());
        }
        Ok(())
    }
}

/// Returns the name of an error in `KeeperException.Code`. Only the errors that a write can get are
/// known.
fn error_name(code: i32) -> Option<&'static str> {
    Some(match code {
        -5 => "marshalling_error",
        -6 => "unimplemented",
        -8 => "bad_arguments",
        -13 => "new_config_no_quorum",
        -14 => "reconfig_in_progress",
        -101 => "no_node",
        -102 => "no_auth",
        -103 => "bad_version",
        -108 => "no_children_for_ephemerals",
        -110 => "node_exists",
        -111 => "not_empty",
        -112 => "session_expired",
        -114 => "invalid_acl",
        -118 => "session_moved",
        -123 => "reconfig_disabled",
        -125 => "quota_exceeded",
        _ => return None,
    })
}

/// Writes a session ID. This is several times faster than a formatter that pads with zeros.
fn write_session(buffer: &mut Vec<u8>, session: i64) -> io::Result<()> {
    let mut digits = [0; 16];
    hex::encode_to_slice(session.to_be_bytes(), &mut digits).map_err(io::Error::other)?;
    buffer.write_all(&digits)
}

/// Whether all bytes are printable ASCII characters that need no escaping. The loop has no early
/// exit, so that the compiler vectorizes it.
fn is_plain(bytes: &[u8]) -> bool {
    bytes.iter().fold(true, |is_plain, byte| {
        is_plain & (b' '..=b'~').contains(byte) & (*byte != b'"') & (*byte != b'\\')
    })
}

/// Writes a value, with quotes if it could otherwise be read as several fields.
fn write_word(buffer: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    let is_ordinary = |c: char| !(c.is_whitespace() || is_invisible(c) || c == '"' || c == '\\');
    let is_word = (is_plain(bytes) && !bytes.contains(&b' '))
        || str::from_utf8(bytes).is_ok_and(|text| text.chars().all(is_ordinary));

    if is_word {
        buffer.write_all(bytes)
    } else {
        write_quoted(buffer, bytes)
    }
}

/// Writes a value with quotes and escapes, so that text from ZooKeeper cannot control the terminal
/// or imitate another line.
fn write_quoted(buffer: &mut Vec<u8>, bytes: &[u8]) -> io::Result<()> {
    buffer.push(b'"');
    if is_plain(bytes) {
        buffer.extend_from_slice(bytes);
        return buffer.write_all(b"\"");
    }

    for chunk in bytes.utf8_chunks() {
        for c in chunk.valid().chars() {
            match c {
                '"' | '\\' => buffer.extend_from_slice(&[b'\\', c as u8]),
                '\n' | '\r' | '\t' => write!(buffer, "{}", c.escape_default())?,
                c if is_invisible(c) => write!(buffer, "{}", c.escape_unicode())?,
                c => buffer.extend_from_slice(c.encode_utf8(&mut [0; 4]).as_bytes()),
            }
        }
        for byte in chunk.invalid() {
            write!(buffer, "\\x{byte:02x}")?;
        }
    }
    buffer.write_all(b"\"")
}

fn write_json_text(buffer: &mut Vec<u8>, text: &str) -> io::Result<()> {
    if is_plain(text.as_bytes()) {
        return write_quoted(buffer, text.as_bytes());
    }
    buffer.write_all(visible_json(&serde_json::to_string(text)?).as_bytes())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn word(bytes: &[u8]) -> String {
        let mut buffer = Vec::new();
        write_word(&mut buffer, bytes).unwrap();
        String::from_utf8(buffer).unwrap()
    }

    #[test]
    fn text_cannot_imitate_fields_or_lines() {
        assert_eq!(word("/büro".as_bytes()), "/büro");
        assert_eq!(word(b"/a size=1"), r#""/a size=1""#);
        assert_eq!(word(b"a\n\"\x1b\xff"), r#""a\n\"\u{1b}\xff""#);
    }

    #[test]
    fn json_keeps_invisible_characters_as_escapes() {
        let text = "/a\u{202e}\u{9b}\u{e0001}\"\n";
        let mut buffer = Vec::new();
        write_json_text(&mut buffer, text).unwrap();

        assert!(buffer.is_ascii());
        assert_eq!(serde_json::from_slice::<String>(&buffer).unwrap(), text);
    }

    #[test]
    fn long_line_continues_with_its_path() {
        let head = "2026-01-31T03:12:00.000Z 0x15f 0x01000033e56a0004 deleted";
        let line = format!("{head}         /shop/deleted cause=removed");
        let fitted = |columns| crate::cli::terminal::unpainted(&fit(&line, Kind::Deleted, columns));

        assert_eq!(fitted(line.len()), line);
        assert_eq!(
            fitted(line.len() - 1),
            format!("{head}\n    /shop/deleted cause=removed")
        );
    }

    #[test]
    fn all_kinds_fit_their_column() {
        let lengths = Kind::value_variants()
            .iter()
            .map(|kind| <&str>::from(*kind).len());
        assert_eq!(lengths.max(), Some(KIND_WIDTH));
    }
}
