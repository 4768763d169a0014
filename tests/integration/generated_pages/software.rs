//! The tables of known libraries and applications.

use std::collections::BTreeMap;
use std::fs::{self, DirEntry};
use std::io;

use harness::requirements::package_file;
use serde_json::Value;
use zooscope_model::{Capability, Evidence, RecipeAction, Software, Subject, known_software};
use zooscope_protocol::fact::Guidance;
use zooscope_protocol::tree::recipe::RecipeKind;
use zooscope_protocol::{Confidence, LockKind};

const LIBRARIES: &str = "## Libraries\n\n| library | version | recipe | evidence | advice | actions |\n|---|---|---|---|---|---|\n";
const APPLICATIONS: &str = "## Applications\n\n| application | version | shown or reported | evidence | advice |\n|---|---|---|---|---|\n";

fn kind_name(kind: RecipeKind, confidence: Confidence) -> String {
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

/// Returns the version of the software in each recording, keyed by its name as [`key`] writes it. A
/// recording is a file with what the real software did in ZooKeeper during a run, and its first
/// line names the software.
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

fn subject_name(subject: &Subject) -> String {
    match subject {
        Subject::Subtree => "its subtree".to_owned(),
        Subject::Recipe {
            names,
            kind,
            confidence,
        } => {
            let kind = kind_name(*kind, *confidence);
            match names.as_slice() {
                [""] => kind,
                _ => format!("{kind}: `{}`", names.join("`, `")),
            }
        }
        Subject::MissingLeader { role } => format!("problem: no {role}"),
        Subject::OtherLeader { role, election } => {
            format!("problem: the {role} is not the first in `{election}`")
        }
        Subject::Fault { name } => format!("problem: {name}"),
    }
}

fn evidence_name(evidence: Evidence) -> &'static str {
    match evidence {
        Evidence::Run => "run",
        Evidence::Read => "not run",
    }
}

/// Returns the cell of the column `advice`, which says whether the advice for problems was tried
/// against the real software. The cell is empty if there is no such advice.
fn advice_name(capability: &Capability) -> &'static str {
    let has = |test: fn(&Guidance) -> bool| capability.guidance.iter().any(test);
    // A library that was never run in a test may have the same znode layout as one that was, and so
    // get the same advice.
    let has_run = capability.evidence == Evidence::Run;
    let has_tried = has(|guidance| matches!(guidance, Guidance::Tried(_)));
    let has_untried = has(|guidance| {
        matches!(
            guidance,
            Guidance::Untried { .. } | Guidance::UnknownMode { .. }
        )
    });

    match (has_tried, has_untried) {
        (true, _) if !has_run => "not run",
        (true, false) => "run",
        (true, true) => "partly run",
        (false, true) => "not run",
        (false, false) => "",
    }
}

fn action_name(&(action, evidence): &(RecipeAction, Evidence)) -> String {
    let name = match action {
        RecipeAction::Release => "release",
        RecipeAction::Revoke => "ask to release",
        RecipeAction::ChangeItems => "change items",
    };
    format!("{name} ({})", evidence_name(evidence))
}

fn rows(software: &Software, recorded: Option<&String>) -> Vec<String> {
    // A library already has versions from its trees in the model's fixtures, so it uses the
    // recorded version only if it has none.
    let uses_recording = software.is_application || software.version.is_empty();
    let recorded = if uses_recording { recorded } else { None };
    let version = recorded.map_or(software.version, String::as_str);

    let row = |capability: &Capability| {
        let subject = subject_name(&capability.subject);
        let actions = Vec::from_iter(capability.actions.iter().map(action_name)).join(", ");

        let evidence = evidence_name(capability.evidence);
        let mut cells = vec![
            software.name,
            version,
            &subject,
            evidence,
            advice_name(capability),
        ];
        cells.extend((!software.is_application).then_some(actions.as_str()));

        let cells = cells
            .into_iter()
            .map(|cell| if cell.is_empty() { "-" } else { cell });
        format!("| {} |\n", Vec::from_iter(cells).join(" | "))
    };

    // Variants of a recipe give identical rows.
    let mut rows: Vec<String> = software.capabilities.iter().map(row).collect();
    rows.dedup();
    rows
}

pub(super) fn generate() -> String {
    let versions = recorded_versions();
    let all = known_software();

    let table = |is_application: bool| -> String {
        let listed = all
            .iter()
            .filter(|software| software.is_application == is_application);
        listed
            .flat_map(|software| rows(software, versions.get(&key(software.name))))
            .collect()
    };
    format!("{LIBRARIES}{}\n{APPLICATIONS}{}", table(false), table(true))
}
