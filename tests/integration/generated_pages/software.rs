//! The table of known libraries and systems.

use std::collections::BTreeSet;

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

pub(super) fn generate() -> String {
    let rows: String = known_software().iter().map(row).collect();
    format!("{HEADER}{rows}")
}
