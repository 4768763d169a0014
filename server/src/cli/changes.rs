//! Formats the changed lines of data and ACLs, for plans and for `diff`.

use zooscope_protocol::AclEntry;
use zooscope_protocol::text::diff::{DiffKind, DiffLine, diff_lines, folded_range, line_end_note};
use zooscope_protocol::tree::compare::{ComparedZnode, DifferenceKind, ShownData};

use super::terminal::{STANDARD_WIDTH, Tone, break_data, one_line};

/// The columns that remain for data in a line of a plan, after the label and the `+` or `-` sign.
pub(super) const DATA_WIDTH: usize = STANDARD_WIDTH - 13;

/// Returns the lines in which two znodes differ. Lines of the source have the sign `-`, and lines
/// of the target `+`.
pub(super) fn znode_changes(compared: &ComparedZnode, kind: DifferenceKind) -> Vec<String> {
    let (Some(source), Some(target)) = (&compared.source, &compared.target) else {
        return vec![Tone::Muted.paint("This znode no longer exists on both sides.")];
    };

    let mut lines = match (&source.data, &target.data) {
        (Some(before), Some(after)) if before == after => Vec::new(),
        (Some(before), Some(after)) => data_changes(before, after),
        _ => vec![Tone::Muted.paint("The data is masked or unreadable.")],
    };

    // The comparison may have left out the ACLs.
    if kind != DifferenceKind::Data
        && let (Some(before), Some(after)) = (&source.acl, &target.acl)
    {
        lines.extend(text_changes(&acl_text(before), &acl_text(after)));
    }
    lines
}

pub(super) fn data_changes(before: &ShownData, after: &ShownData) -> Vec<String> {
    let [old_size, new_size] = [before, after].map(data_size);
    let (Some(old), Some(new)) = (text_of(before), text_of(after)) else {
        return vec![Tone::Muted.paint(format!("Binary data: {old_size} → {new_size}"))];
    };

    let mut lines = text_changes(old, new);
    let note = if before.is_truncated() || after.is_truncated() {
        Some(format!(
            "{old_size} → {new_size}. Only the beginning is compared."
        ))
    } else if before.bytes.is_none() || after.bytes.is_none() {
        Some(format!("{old_size} → {new_size}"))
    } else {
        line_end_note(old, new).map(str::to_owned)
    };

    lines.extend(note.map(|note| Tone::Muted.paint(note)));
    lines
}

/// The data of a new znode, as added lines.
pub(super) fn new_data(data: &ShownData) -> Vec<String> {
    match text_of(data) {
        Some(text) => text_changes("", text),
        None => vec![Tone::Muted.paint(format!("Binary data: {}", data_size(data)))],
    }
}

pub(super) fn data_size(data: &ShownData) -> String {
    match (&data.bytes, data.size) {
        (None, _) => "null".to_owned(),
        (_, 1) => "1 byte".to_owned(),
        (_, size) => format!("{size} bytes"),
    }
}

/// Formats an ACL entry in the syntax of `zkCli setAcl`.
pub(super) fn acl_entry(entry: &AclEntry) -> String {
    let AclEntry { scheme, id, .. } = entry;
    one_line(&format!("{scheme}:{id}:{}", entry.permission_letters()))
}

/// Formats an ACL as text for a diff. The entries are sorted, because ZooKeeper ignores their
/// order.
fn acl_text(acl: &[AclEntry]) -> String {
    let line = |entry| format!("ACL {}\n", acl_entry(entry));

    let mut lines: Vec<String> = acl.iter().map(line).collect();
    lines.sort();
    lines.concat()
}

/// Returns the data as text, or `None` if it is binary. Null data counts as an empty text.
fn text_of(data: &ShownData) -> Option<&str> {
    let bytes = data.bytes.as_ref().map_or(&[][..], |bytes| &bytes.0);

    let text = match str::from_utf8(bytes) {
        // The data was truncated in the middle of a character.
        Err(error) if data.is_truncated() && error.error_len().is_none() => {
            str::from_utf8(&bytes[..error.valid_up_to()])
        }
        text => text,
    };
    text.ok().filter(|text| !text.contains('\0'))
}

fn text_changes(before: &str, after: &str) -> Vec<String> {
    if before == after {
        return Vec::new();
    }

    let diff = diff_lines(before, after);
    // A run is a sequence of lines that are all unchanged, all removed or all added. The `folded`
    // part of a long run is replaced by one line with a count.
    let runs: Vec<&[DiffLine]> = diff.chunk_by(|a, b| a.kind == b.kind).collect();

    let mut lines = Vec::new();
    for (index, run) in runs.iter().enumerate() {
        let kind = run[0].kind;
        let folded = folded_range(kind, run.len(), index == 0, index + 1 == runs.len());

        lines.extend(run[..folded.start].iter().flat_map(signed_lines));
        if !folded.is_empty() {
            lines.push(fold_line(kind, folded.len()));
        }
        lines.extend(run[folded.end..].iter().flat_map(signed_lines));
    }
    lines
}

/// Formats one line of a diff with its sign. A long line is broken, and continues after `↪`.
fn signed_lines(line: &DiffLine) -> Vec<String> {
    // A carriage return would overwrite the sign. The one at the end of a CRLF line is dropped,
    // because it belongs to the line ending.
    let text = line.text.strip_suffix('\r').unwrap_or(&line.text);
    let text = text.replace('\r', "\\r").replace('\n', "\\n");
    // A tab is escaped, because it has no fixed width.
    let text = text.replace('\t', "\\t");

    let signed = |(index, piece): (usize, &str)| {
        let link = if index == 0 { ' ' } else { '↪' };
        match line.kind {
            DiffKind::Same => format!(" {link}{piece}"),
            DiffKind::Removed => Tone::Bad.paint(format!("-{link}{piece}")),
            DiffKind::Added => Tone::Good.paint(format!("+{link}{piece}")),
        }
    };
    let pieces = break_data(&text, DATA_WIDTH);
    pieces.into_iter().enumerate().map(signed).collect()
}

/// Returns the line that stands for `count` omitted lines. The text is always plural, because at
/// least two lines are omitted.
fn fold_line(kind: DiffKind, count: usize) -> String {
    let lines = match kind {
        DiffKind::Same => "unchanged lines",
        DiffKind::Removed => "more removed lines",
        DiffKind::Added => "more added lines",
    };
    Tone::Muted.paint(format!("… {count} {lines}"))
}

#[cfg(test)]
mod tests {
    use zooscope_protocol::ZnodePath;
    use zooscope_protocol::tree::compare::ZnodeContent;

    use super::*;
    use crate::cli::terminal::unpainted;

    fn changes(before: &[u8], after: &[u8]) -> Vec<String> {
        let [before, after] = [before, after].map(|data| ShownData::whole(Some(data)));
        let lines = data_changes(&before, &after);
        lines.iter().map(|line| unpainted(line)).collect()
    }

    fn side(data: Option<&[u8]>, permissions: u32) -> Option<ZnodeContent> {
        let entry = AclEntry {
            scheme: "world".to_owned(),
            id: "anyone".to_owned(),
            permissions,
        };
        Some(ZnodeContent {
            path: ZnodePath::root(),
            data: data.map(|data| ShownData::whole(Some(data))),
            acl: Some(vec![entry]),
        })
    }

    #[test]
    fn compact_json_is_indented() {
        assert_eq!(
            changes(br#"{"a":1,"b":2}"#, br#"{"a":1,"b":3}"#),
            [
                "  {",
                r#"    "a":1,"#,
                r#"-   "b":2"#,
                r#"+   "b":3"#,
                "  }"
            ]
        );
    }

    #[test]
    fn long_line_continues_with_its_sign() {
        let start = "x".repeat(DATA_WIDTH);
        assert_eq!(
            changes(b"", format!("{start} y").as_bytes()),
            [format!("+ {start}"), "+↪ y".to_owned()]
        );
    }

    #[test]
    fn distant_lines_are_folded() {
        assert_eq!(
            changes(b"1\n2\n3\n4\n5\nold\n", b"1\n2\n3\n4\n5\nnew\n"),
            ["… 2 unchanged lines", "  3", "  4", "  5", "- old", "+ new"]
        );
    }

    #[test]
    fn data_cannot_control_the_terminal() {
        assert_eq!(changes(b"", b"a\x1b[31mb\rc\r\n"), ["+ a\\u{1b}[31mb\\rc"]);
    }

    #[test]
    fn invisible_changes_are_named() {
        assert_eq!(
            changes(b"a", b"a\n"),
            ["- a", "+ a", "A line break is added at the end."]
        );
        assert_eq!(changes(b"a", b"a\0"), ["Binary data: 1 byte → 2 bytes"]);
        assert_eq!(changes(b"\xff", b"a"), ["Binary data: 1 byte → 1 byte"]);

        let lines = data_changes(&ShownData::whole(None), &ShownData::whole(Some(b"")));
        assert_eq!(unpainted(&lines.concat()), "null → 0 bytes");
    }

    #[test]
    fn masked_side_hides_the_data_but_not_the_acl() {
        let compared = ComparedZnode {
            source: side(None, 31),
            target: side(Some(b"secret"), 1),
        };
        let lines = znode_changes(&compared, DifferenceKind::DataAndAcl);

        assert_eq!(
            unpainted(&lines.join("\n")),
            "The data is masked or unreadable.\n- ACL world:anyone:cdrwa\n+ ACL world:anyone:r"
        );
    }
}
