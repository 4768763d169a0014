//! Keeps the generated pages of `server/docs/reference` current. With `INSTA_UPDATE=always` these
//! tests rewrite them.

mod commands;
mod configuration_keys;
mod software;

use std::{env, fs};

use harness::requirements::package_file;
use strum::IntoEnumIterator as _;
use zooscope_protocol::FindingCode;
use zooscope_protocol::api::prometheus::Metric;
use zooscope_protocol::finding::Explanation;

/// The line at which the generated part of a page begins. The text before it is written by hand.
const MARKER: &str = "<!-- Generated from here on: INSTA_UPDATE=always cargo test --test integration generated_pages -->\n";

#[track_caller]
fn assert_current(page: &str, generated: &str) {
    let file = package_file("../server/docs/reference").join(page);
    let current = fs::read_to_string(&file).unwrap();
    let (introduction, _) = current.split_once(MARKER).expect("the page has the marker");
    let expected = format!("{introduction}{MARKER}\n{}\n", generated.trim());

    if current != expected {
        let may_rewrite = env::var("INSTA_UPDATE").is_ok_and(|mode| mode == "always");
        assert!(
            may_rewrite,
            "{page} is outdated; run this test with INSTA_UPDATE=always"
        );
        fs::write(file, expected).unwrap();
    }
}

#[test]
fn commands_are_current() {
    assert_current("commands.md", &commands::generate());
}

#[test]
fn configuration_keys_are_current() {
    assert_current("configuration-keys.md", &configuration_keys::generate());
}

#[test]
fn metrics_are_current() {
    let row = |metric: Metric| {
        let name = metric.name();
        let suffix = if metric.is_counter() { "_total" } else { "" };
        let labels = metric.labels().join(", ");
        format!(
            "| `zooscope_{name}{suffix}` | {labels} | {} |\n",
            metric.help()
        )
    };

    let rows: String = Metric::iter().map(row).collect();
    let table = format!("| metric | labels | value |\n|---|---|---|\n{rows}");
    assert_current("metrics.md", &table);
}

#[test]
fn problem_types_are_current() {
    let section = |code: FindingCode| {
        let title = code.title();
        let Explanation { meaning, fix } = code.explanation();
        format!("## `{code}`\n\n*{title}.* {meaning}\n\n**Fix:** {fix}\n\n")
    };

    let sections: String = FindingCode::iter().map(section).collect();
    assert_current("problem-types.md", &sections);
}

#[test]
fn software_is_current() {
    assert_current("software.md", &software::generate());
}
