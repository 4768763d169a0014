//! The security rules for GitHub's workflows, which `actionlint` does not check.

use std::fs;

use harness::requirements::package_file;

use crate::documents::files_below;

/// Returns the steps of all workflows and actions that contain `text`. The YAML is not parsed, but
/// cut at each list item.
fn steps_with(text: &str) -> Vec<String> {
    let folders = ["../.github/workflows", "../.github/actions"].map(package_file);
    let files = folders.iter().flat_map(|folder| files_below(folder));
    let yaml: String = files
        .map(|file| fs::read_to_string(file).unwrap())
        .collect();

    let steps = yaml.split("  - ").filter(|step| step.contains(text));
    let steps: Vec<String> = steps.map(str::to_owned).collect();
    assert!(!steps.is_empty(), "no step has `{text}`");
    steps
}

#[test]
fn actions_are_pinned_by_commit() {
    for step in steps_with("uses: ") {
        let (_, action) = step.split_once("uses: ").unwrap();
        let (_, version) = action.split_once('@').unwrap_or_default();
        let digits = version.bytes().take_while(u8::is_ascii_hexdigit).count();
        assert!(action.starts_with("./") || digits == 40, "{step}");
    }
}

#[test]
fn checkouts_keep_no_token() {
    for step in steps_with("actions/checkout@") {
        assert!(step.contains("persist-credentials: false"), "{step}");
    }
}

#[test]
fn release_needs_main_and_the_protected_environment() {
    let workflow = fs::read_to_string(package_file("../.github/workflows/release.yml")).unwrap();

    let (before_make, _) = workflow.split_once("run: make").unwrap();
    assert!(before_make.contains("--is-ancestor HEAD origin/main"));
    assert!(before_make.contains("packaging/release-notes"));

    for job in workflow.split("\n\n").filter(|job| job.contains(": write")) {
        assert!(job.contains("environment: release"), "{job}");
    }
}
