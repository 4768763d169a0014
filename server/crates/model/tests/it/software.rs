//! Generates the table of libraries and systems. `INSTA_UPDATE=always cargo test --test it software` renews it.

use std::collections::BTreeSet;
use std::{env, fs};

use zooscope_model::{RecipeAction, Software, known_software};
use zooscope_protocol::recipe::RecipeKind;
use zooscope_protocol::{Confidence, LockKind};

const FILE: &str = concat!(
    env!("CARGO_MANIFEST_DIR"),
    "/../../docs/reference/software.md"
);
const HEADER: &str = "| name | type | version | evidence | shown | reported if missing | actions |\n|---|---|---|---|---|---|---|\n";

fn kind_name((kind, confidence): &(RecipeKind, Confidence)) -> String {
    let name = match kind {
        RecipeKind::Lock(LockKind::ReadWrite) => "read/write lock".to_owned(),
        RecipeKind::Lock(kind) => kind.to_string(),
        RecipeKind::Queue(_) => "queue".to_owned(),
    };

    match confidence {
        Confidence::Likely => format!("{name} (likely)"),
        _ => name,
    }
}

fn row(software: &Software) -> String {
    let kinds: BTreeSet<String> = software.kinds.iter().map(kind_name).collect();
    let actions = software.actions.iter().map(|action| match action {
        RecipeAction::Release => "release",
        RecipeAction::Revoke => "ask to release",
        RecipeAction::ChangeItems => "change items",
    });

    let cells = [
        software.name,
        if software.is_system {
            "system"
        } else {
            "library"
        },
        software.version,
        if software.was_run { "run" } else { "read" },
        &Vec::from_iter(kinds).join(", "),
        &software.roles.join(", "),
        &Vec::from_iter(actions).join(", "),
    ]
    .map(|cell| if cell.is_empty() { "-" } else { cell }.to_owned());
    format!("| {} |\n", cells.join(" | "))
}

#[test]
fn table_of_software_is_current() {
    let current = fs::read_to_string(FILE).unwrap();
    let (introduction, _) = current.split_once(HEADER).unwrap();
    let rows: String = known_software().iter().map(row).collect();
    let expected = format!("{introduction}{HEADER}{rows}");

    if env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always") {
        fs::write(FILE, expected).unwrap();
    } else {
        assert_eq!(current, expected);
    }
}
