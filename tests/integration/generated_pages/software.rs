//! The table of known libraries and applications.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, DirEntry};
use std::io;

use harness::requirements::package_file;
use serde_json::Value;
use zooscope_model::{RecipeAction, Software, known_software};
use zooscope_protocol::recipe::RecipeKind;
use zooscope_protocol::{Confidence, LockKind};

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

/// The version in each recording of a run, by the name of its software as [`key`] writes it.
fn recorded_versions() -> BTreeMap<String, String> {
    let version = |file: io::Result<DirEntry>| {
        let text = fs::read_to_string(file.unwrap().path()).unwrap();
        let header: Value = serde_json::from_str(text.lines().next().unwrap()).unwrap();
        let field = |name: &str| header[name].as_str().unwrap().to_owned();
        (key(&field("software")), field("version"))
    };

    fs::read_dir(package_file("applications/recordings"))
        .unwrap()
        .map(version)
        .collect()
}

fn key(name: &str) -> String {
    name.to_lowercase().replace(' ', "-")
}

fn row(software: &Software, recorded: Option<&String>) -> String {
    // A library also has the versions of its trees in the model's fixtures.
    let uses_recording = software.is_application || software.version.is_empty();
    let recorded = if uses_recording { recorded } else { None };
    let version = recorded.map_or(software.version, String::as_str);
    let was_run = recorded.is_some() || software.was_run;

    let kinds: BTreeSet<String> = software.kinds.iter().map(kind_name).collect();
    let actions = software.actions.iter().map(|action| match action {
        RecipeAction::Release => "release",
        RecipeAction::Revoke => "ask to release",
        RecipeAction::ChangeItems => "change items",
    });

    let cells = [
        software.name,
        if software.is_application {
            "application"
        } else {
            "library"
        },
        version,
        if was_run { "run" } else { "read" },
        &Vec::from_iter(kinds).join(", "),
        &software.roles.join(", "),
        &Vec::from_iter(actions).join(", "),
    ]
    .map(|cell| if cell.is_empty() { "-" } else { cell }.to_owned());
    format!("| {} |\n", cells.join(" | "))
}

pub(super) fn generate() -> String {
    let versions = recorded_versions();
    let all = known_software();
    let rows: String = all
        .iter()
        .map(|software| row(software, versions.get(&key(software.name))))
        .collect();
    format!("{HEADER}{rows}")
}
