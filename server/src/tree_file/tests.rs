use std::io::{Read as _, Write as _};

use flate2::Compression;
use flate2::read::GzDecoder;
use flate2::write::GzEncoder;
use proptest::prelude::*;
use serde_json::{Value, json};
use zooscope_host::secret::sha256_hex;
use zooscope_protocol::action::refusal::{FileDefect, FileRefusal};

use super::*;

const HEADER: &str = r#"{"format":"zooscope.tree.1","cluster":"prod","path":"/a","at":"2026-01-31T03:12:00Z","acl":true}"#;
/// An export as released versions write it. The form of its lines must never change, because the
/// checksum of an export that an editor has saved is computed from that form.
const EXPORT: &str = r#"{"format":"zooscope.tree.1","cluster":"prod","path":"/a","at":"2026-01-31T03:12:00Z","acl":true}
{"path":"/a","text":"","acl":[{"scheme":"world","id":"anyone","permissions":31}],"children_created":1}
{"path":"/a/é","base64":"77u/eA0K","acl":[{"scheme":"world","id":"anyone","permissions":31}],"children_created":0}
{"znodes":2,"sha256":"7b8873733fd01e24c45ba0930ed84aeea63bfea03194e531799e5c2df97d9e4f"}
"#;

fn path(text: &str) -> ZnodePath {
    ZnodePath::parse(text).unwrap()
}

fn parse(bytes: impl AsRef<[u8]>) -> Result<TreeFile, FileRefusal> {
    read(bytes.as_ref(), &mut |_| true)
}

fn defect(bytes: impl AsRef<[u8]>) -> (u64, FileDefect) {
    match parse(bytes) {
        Err(FileRefusal::InvalidFile { line, defect }) => (line, defect),
        other => panic!("{other:?}"),
    }
}

fn znode(path: &str) -> Value {
    json!({"path": path, "text": "x", "children_created": 0})
}

fn with(mut znode: Value, key: &str, value: Value) -> Value {
    znode[key] = value;
    znode
}

/// Returns the text of a file with these znodes and a correct trailer.
fn text_of(znodes: &[Value]) -> String {
    let lines: String = znodes.iter().map(|znode| format!("{znode}\n")).collect();
    let trailer = json!({"znodes": znodes.len(), "sha256": sha256_hex(lines.as_bytes())});
    format!("{HEADER}\n{lines}{trailer}\n")
}

fn gzip(text: &str) -> Vec<u8> {
    let mut file = GzEncoder::new(Vec::new(), Compression::fast());
    file.write_all(text.as_bytes()).unwrap();
    file.finish().unwrap()
}

fn zoonavigator_tree(path: &str, children: &[Value]) -> Value {
    let acl = json!([{"id": "anyone", "scheme": "world", "permissions": ["admin", "read"]}]);
    json!({"h": {"acl": acl, "path": path, "data": "aGk="}, "t": children})
}

#[test]
fn written_data_is_read_back_exactly() {
    let values = [
        None,
        Some(Vec::new()),
        Some("é\r\n".into()),
        Some(vec![0xff; 5_000]),
        Some(vec![1; 1_000_000]),
    ];

    let mut writer = FileWriter::new(&serde_json::from_str(HEADER).unwrap()).unwrap();
    let mut znode_path = path("/a");
    for data in &values {
        let mut line = ZnodeLine::new(znode_path.clone());
        line.set_data(data.as_deref());
        line.children_created = i32::MAX.cast_unsigned();
        writer.write(&line).unwrap();
        znode_path = znode_path.child("a ").unwrap();
    }

    let file = parse(writer.finish().unwrap()).unwrap();
    let znodes: Vec<_> = file.tree.subtree(&file.top).collect();
    assert_eq!(znodes.len(), values.len());
    for ((path, znode), data) in znodes.iter().zip(&values) {
        assert!(file.data(znode).as_deref() == data.as_deref(), "{path}");
        assert_eq!(znode.stat().children_created(), i32::MAX.cast_unsigned());
    }
}

#[test]
fn trailer_is_read_from_pieces_of_any_size() {
    let mut writer = FileWriter::new(&serde_json::from_str(HEADER).unwrap()).unwrap();
    let mut file = Vec::new();
    for number in 0..3_000 {
        let line = ZnodeLine::new(path(&format!("/a/{number}")));
        writer.write(&line).unwrap();
        file.extend(writer.take_output());
    }
    file.extend(writer.finish().unwrap());

    let count_znodes = |file: &[u8], size| {
        let mut reader = TrailerReader::default();
        file.chunks(size).for_each(|piece| reader.add(piece));
        reader.finish().ok().map(|trailer| trailer.znodes)
    };
    for size in [1, 7, 1_000, file.len()] {
        assert_eq!(count_znodes(&file, size), Some(3_000), "{size}");
        assert_eq!(count_znodes(&file[..file.len() - 1], size), None, "{size}");
        assert_eq!(count_znodes(&file[1..], size), None, "{size}");
    }
}

#[test]
fn invalid_znode_is_refused_with_its_line() {
    use FileDefect::*;

    let third = |key, value| with(znode("/a/c"), key, value);
    let too_deep = "/a".repeat(Tree::MAX_DEPTH + 1);
    for (line, expected) in [
        (znode("/ab"), PathOutsideTop),
        (znode("/"), PathOutsideTop),
        (znode("/a"), DuplicatePath),
        (znode("/a/b"), DuplicatePath),
        (znode("/a/c/d"), ParentMissing),
        (znode("/a/b/c"), ParentEphemeral),
        (znode(&too_deep), PathTooDeep { max: 256 }),
        (third("null", json!(true)), AmbiguousData),
        (third("text", Value::Null), AmbiguousData),
        (third("acl", json!([])), InvalidAcl),
        (third("children_created", json!(u32::MAX)), InvalidCounter),
        (
            third("text", json!("x".repeat(24 << 20))),
            ZnodeTooLarge {
                max_bytes: 24 << 20,
            },
        ),
    ] {
        let ephemeral = with(znode("/a/b"), "session", json!("0x0000000000000001"));
        let text = text_of(&[znode("/a"), ephemeral, line]);
        assert_eq!(defect(text), (4, expected));
    }

    for line in [
        znode("/a/../b"),
        third("base64", json!("?")),
        third(&"long key".repeat(1_000), json!(1)),
    ] {
        let refusal = parse(text_of(&[znode("/a"), line])).unwrap_err();
        let sentence = zooscope_protocol::Refusal::from(refusal).to_string();
        assert!(
            sentence.starts_with("line 3 ") && sentence.len() < 300,
            "{sentence}"
        );
    }
}

#[test]
fn changed_file_is_refused() {
    use FileDefect::*;

    let text = text_of(&[znode("/a"), znode("/a/b")]);
    assert_eq!(defect(text.replace("/a/b", "/a/c")), (4, WrongChecksum));
    assert_eq!(defect(text.replace("tree.1", "tree.2")), (1, UnknownFormat));
    assert_eq!(defect(text.repeat(2)), (5, TextAfterEnd));
    assert_eq!(defect(gzip(&text).repeat(2)), (5, TextAfterEnd));
    assert_eq!(defect(text_of(&[])), (2, NoZnodes));
    assert_eq!(defect(text_of(&[znode("/a/b")])), (2, ParentMissing));
    assert_eq!(defect("PK"), (1, UnknownFormat));

    let mut file = gzip(&text);
    // A gzip file ends with a checksum and a length, of four bytes each.
    let checksum = file.len() - 5;
    file[checksum] ^= 1;
    assert_eq!(defect(file).1, DamagedGzip);
}

#[test]
fn file_cut_at_any_byte_is_refused() {
    let own = text_of(&[znode("/a"), znode("/a/b")]);
    let other = json!([zoonavigator_tree("/a", &[zoonavigator_tree("/a/b", &[])])]).to_string();

    for file in [
        gzip(&own),
        gzip(&other),
        own.trim_end().into(),
        other.into(),
    ] {
        assert!(parse(&file).is_ok());
        for length in 1..file.len() {
            assert_eq!(defect(&file[..length]).1, FileDefect::Truncated, "{length}");
        }
    }
}

#[test]
fn endless_input_is_refused_early() {
    let too_large = FileDefect::ZnodeTooLarge {
        max_bytes: 24 << 20,
    };

    for start in [r#"{"format":""#, r#"[{"h":{"data":""#] {
        let endless = start.as_bytes().chain(std::io::repeat(b'A'));
        let refusal = read(std::io::BufReader::new(endless), &mut |_| true).unwrap_err();
        let defect = too_large.clone();
        assert_eq!(refusal, FileRefusal::InvalidFile { line: 1, defect });
    }

    let nested = "[".repeat(100_000);
    assert_eq!(defect(&nested).0, 1);
    assert_eq!(defect(format!("{HEADER}\n{{\"acl\":{nested}\n")).0, 2);
}

#[test]
fn only_the_data_of_a_znode_may_be_large() {
    let long = "A".repeat(5 << 20);
    let entries = r#"["a","a",0],"#.repeat(400_000);

    for file in [
        format!("{HEADER}\n{{\"null\":\"{long}\"}}\n"),
        format!("{HEADER}\n{{\"acl\":[{entries}]}}\n"),
        format!(r#"[{{"h":{{"data":"","acl":"{long}"}}}}]"#),
        format!(r#"{{"/a\"content":"{long}"}}"#),
    ] {
        let refusal = zooscope_protocol::Refusal::from(parse(file).unwrap_err()).to_string();
        assert!(refusal.contains("besides the znode's data"), "{refusal}");
    }

    let mut tree = zoonavigator_tree("/a", &[]);
    tree["h"]["data"] = json!(long);
    for file in [
        text_of(&[with(znode("/a"), "text", json!(format!("\"{long}\\")))]),
        text_of(&[json!({"path": "/a", "base64": long, "children_created": 0})]),
        format!("{:#}", json!([tree])),
        json!({"/a": {"content": long}}).to_string(),
    ] {
        assert!(parse(file).is_ok());
    }
}

#[test]
fn zoonavigator_export_gets_counters_and_one_top() {
    let items = ["/q/n-0000000041", "/q/n-0000000007"].map(|item| zoonavigator_tree(item, &[]));
    let queue = zoonavigator_tree("/q", &items);

    let file = parse(gzip(&json!([queue]).to_string())).unwrap();
    let top = file.tree.get(&file.top).unwrap();
    assert_eq!((file.top.as_str(), top.child_count()), ("/q", 2));
    assert_eq!(top.stat().children_created(), 42);
    assert_eq!(file.data(top).as_deref(), Some(&b"hi"[..]));
    assert_eq!(file.acl(top).unwrap()[0].permissions, 17);
    assert!(!file.is_placeholder(top));

    let several = json!([
        queue,
        zoonavigator_tree("/r", &[]),
        zoonavigator_tree("/s", &[])
    ]);
    let file = parse(several.to_string()).unwrap();
    assert_eq!((file.top.as_str(), file.tree.len()), ("/", 6));
    assert!(file.is_placeholder(file.tree.root()));

    let misplaced = json!([zoonavigator_tree("/a", &[zoonavigator_tree("/b", &[])])]);
    let (line, found) = defect(serde_json::to_string_pretty(&misplaced).unwrap());
    assert!(
        line > 20 && found == FileDefect::ParentMissing,
        "{line}: {found:?}"
    );
}

/// Returns the znodes of a file as `PATH=DATA`.
fn contents(bytes: impl AsRef<[u8]>) -> Vec<String> {
    let file = parse(bytes).unwrap();
    let describe = |(path, znode)| {
        let data = file.data(znode).unwrap();
        format!("{path}={}", str::from_utf8(&data).unwrap())
    };
    file.tree.subtree(&file.top).map(describe).collect()
}

#[test]
fn each_format_is_read_however_it_was_saved() {
    // The data begins with a byte order mark and has line ends, which must all stay.
    let expected = ["/a=", "/a/é=\u{feff}x\r\n"];
    let acl = r#""acl":[{"scheme":"world","id":"anyone","permissions":["read"]}]"#;
    let (parent, child) = (
        format!(r#""h":{{"path":"/a","data":"",{acl}}}"#),
        format!(r#""h":{{{acl},"data":"77u/eA0K","path":"/a/é"}}"#),
    );

    for text in [
        EXPORT.to_owned(),
        format!("[{{{parent},\n\"t\":[{{{child},\"t\":[]}}]}}]\n"),
        format!("[{{\"t\":[{{\"t\":[],{child}}}],\n{parent}}}]\n"),
        "{\n  \"/a/é\": {\"content\": \"77u/eA0K\"},\n  \"/a\": {\"content\": \"\"}\n}\n".into(),
        "#App Config\n/a=é=\u{feff}x\r\\n\n".into(),
    ] {
        let windows = format!("\u{feff}\r\n{}\r\n  \r\n", text.replace('\n', "\r\n"));
        let utf16 = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();

        for file in [
            text.as_bytes().to_vec(),
            text.trim_end().into(),
            text.replace('\n', "\r\r\n").into(),
            gzip(&windows),
            windows.into_bytes(),
            utf16,
        ] {
            assert_eq!(contents(file), expected, "{text}");
        }

        let latin1 = text.replace('\u{feff}', "");
        let latin1: Vec<u8> = latin1.chars().map(|letter| letter as u8).collect();
        let line = 1 + text.lines().position(|line| line.contains('é')).unwrap();
        assert_eq!(defect(latin1), (line as u64, FileDefect::InvalidText));
    }
}

#[test]
fn checksum_ignores_key_order_but_not_values() {
    let sort_keys = |line| format!("{}\r\n", serde_json::from_str::<Value>(line).unwrap());
    let sorted: String = EXPORT.lines().map(sort_keys).collect();
    assert!(sorted.contains("\n{\"acl\":[{\"id\":"), "{sorted}");
    assert_eq!(contents(&sorted), contents(EXPORT));

    for (old, new) in [("eA0K", "eQ0K"), (":31", ":1"), ("ted\":1", "ted\":2")] {
        let changed = sorted.replace(old, new);
        assert_eq!(defect(changed), (4, FileDefect::WrongChecksum), "{old}");
    }
}

#[test]
fn invalid_znode_of_another_tool_is_refused_with_its_line() {
    let zk_shell = json!({"/a": {"acls": [{"perms": 32, "id": {"scheme": "ip", "id": "::1"}}]}});
    let mut zoonavigator = json!([zoonavigator_tree("/a", &[])]);
    zoonavigator[0]["h"]["acl"] = json!([]);

    for file in [zk_shell, zoonavigator] {
        assert_eq!(defect(format!("\n\n{file}")), (3, FileDefect::InvalidAcl));
    }

    let zkui = format!("/a=b=1\n{}=b=1\n", "/a".repeat(Tree::MAX_DEPTH));
    assert_eq!(defect(zkui), (2, FileDefect::PathTooDeep { max: 256 }));
}

#[test]
fn lines_that_end_with_cr_alone_are_refused() {
    for text in [EXPORT, "/a=b=1\n/a=c=2\n"] {
        let text = text.replace('\n', "\r");
        assert_eq!(defect(text), (1, FileDefect::InvalidLineEnds));
    }
}

#[test]
fn backup_of_another_tool_is_told_the_known_formats() {
    for file in [
        &b"PK\x03\x04\x14\0\xff"[..],
        b"ZKSN\0\0\0\x02\xff\xff",
        b"{\n  \"nodes\": []\n}\n",
        br#"{"/a": {"cversion": 0, "data": "aGk="}}"#,
        br#"{"/a": "hi"}"#,
        br#"[{"path": "/a", "data": "hi"}]"#,
        b"/a\n/a/b\n",
        b"# YAML\na: hi\n",
    ] {
        let sentence = zooscope_protocol::Refusal::from(parse(file).unwrap_err()).to_string();
        assert!(sentence.contains("ZooNavigator, zkui or"), "{sentence}");
    }
}

#[test]
fn data_that_waits_for_sorting_is_reserved_once() {
    let mut tree = zoonavigator_tree("/a", &[]);
    tree["h"]["data"] = json!("A".repeat(400_000));

    let mut reserved = 0;
    let mut reserve = |bytes| {
        reserved += bytes;
        true
    };
    read(json!([tree]).to_string().as_bytes(), &mut reserve).unwrap();
    assert!((300_000..310_000).contains(&reserved), "{reserved}");
}

proptest! {
    #[test]
    fn damaged_gzip_never_gives_other_znodes(index: prop::sample::Index, mask in 1..=u8::MAX) {
        let text = text_of(&[znode("/a"), znode("/a/b")]);
        let mut file = gzip(&text);
        let index = index.index(file.len());
        file[index] ^= mask;

        // Some bytes, such as the time in the header of gzip, have no effect.
        if parse(&file).is_ok() {
            let mut unpacked = String::new();
            GzDecoder::new(&*file).read_to_string(&mut unpacked).unwrap();
            prop_assert_eq!(unpacked, text);
        }
    }
}
