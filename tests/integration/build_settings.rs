//! Settings of the build. `make check-dependencies` checks the licences and sources of
//! dependencies.

use std::path::Path;
use std::process::Command;

use harness::requirements::package_file;
use regex::Regex;

use crate::documents::files_below;

fn read_file(path: &str) -> String {
    std::fs::read_to_string(package_file("..").join(path))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

#[test]
fn no_crate_allows_unsafe_code() {
    let workspace = read_file("Cargo.toml");
    assert!(workspace.contains("unsafe_code = \"forbid\""));
    let members = workspace
        .lines()
        .find_map(|line| line.strip_prefix("members = ["))
        .unwrap();
    let members: Vec<_> = members
        .trim_end_matches(']')
        .split(", ")
        .map(|member| member.trim_matches('"'))
        .collect();
    assert!(members.len() >= 6, "{members:?}");

    for member in members {
        let manifest = read_file(&format!("{member}/Cargo.toml"));
        let forbids = manifest.contains("unsafe_code = \"forbid\"");
        assert!(
            forbids || manifest.contains("[lints]\nworkspace = true"),
            "{member}"
        );
    }
}

#[test]
fn builds_use_lock_file() {
    let makefile = read_file("Makefile");
    let cargo = makefile
        .lines()
        .filter(|line| line.trim_start().starts_with("cargo ") && !line.contains("fmt"));
    assert!(read_file(".cargo/config.toml").contains("bundle = \"run --locked "));

    for line in cargo {
        assert!(
            line.contains("--locked") || line.contains("cargo bundle"),
            "{line}"
        );
    }
}

#[test]
fn only_the_host_crate_and_the_demo_differ_by_system() {
    // This matches code that depends on the operating system: a `cfg` for one, its modules in the
    // standard library, `rustix`, and paths in `/proc`, `/sys` and `/dev`.
    let specific = r#"cfg\w*!?\(.*\b(unix|windows|target_os|target_family)\b|::(unix|windows)::|os::fd|rustix|"/(proc|sys|dev)/"#;
    let specific = Regex::new(specific).unwrap();
    let server = package_file("../server");

    let mut found = Vec::new();
    for file in files_below(&server) {
        let name = file.strip_prefix(&server).unwrap().to_str().unwrap();
        if !name.ends_with(".rs") || name.contains("/tests") {
            continue;
        }

        let text = std::fs::read_to_string(&file).unwrap();
        let product = text.split("\nmod tests {").next().unwrap();
        if specific.is_match(product) {
            found.push(name.to_owned());
        }
    }

    assert!(found.iter().any(|name| name == "crates/host/src/file.rs"));
    found.retain(|name| !name.starts_with("crates/host/") && !name.starts_with("crates/demo/"));
    assert!(found.is_empty(), "move this to zooscope-host: {found:?}");
}

#[test]
fn bare_make_lists_targets_that_exist() {
    // This folder has neither `.ci/install` nor the sources, so the default target would fail if it
    // installed or built anything.
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("Makefile"), read_file("Makefile")).unwrap();
    let make = |arguments: &[&str]| {
        let output = Command::new("make")
            .args(arguments)
            .current_dir(folder.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{arguments:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    };

    let help = make(&[]);
    let targets: Vec<&str> = help
        .lines()
        .filter_map(|line| line.strip_prefix("  ")?.split(' ').next())
        .collect();
    assert!(targets.starts_with(&["demo", "test"]), "{help}");

    for target in targets {
        make(&["--dry-run", target]);
    }
}

#[test]
fn release_build_fails_without_its_frontend() {
    let folder = tempfile::tempdir().unwrap();
    let package = package_file("../server/crates/main");
    let script = folder.path().join("script");
    let compiled = Command::new("rustc")
        .args(["--edition", "2024", "-o"])
        .args([&script, &package.join("build/main.rs")])
        .status();
    assert!(compiled.unwrap().success());

    // The empty folder stands for a machine without tools, and for a frontend that is not built.
    let errors = |given: Option<&Path>| {
        let output = Command::new(&script)
            .env_clear()
            .envs([("PROFILE", "release"), ("RUSTC", "rustc")])
            .envs([("PATH", folder.path()), ("OUT_DIR", folder.path())])
            .env("CARGO_MANIFEST_DIR", package.canonicalize().unwrap())
            .envs(given.map(|frontend| ("ZOOSCOPE_FRONTEND", frontend)))
            .output()
            .unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        let errors = text
            .lines()
            .filter_map(|it| it.strip_prefix("cargo::error="));
        let errors: Vec<String> = errors.map(str::to_owned).collect();
        assert_eq!(output.status.success(), errors.is_empty());
        errors
    };

    assert_eq!(
        errors(None),
        [
            "Rust's target for WebAssembly is missing: rustup target add wasm32-unknown-unknown",
            "Node.js is missing: sudo apt-get install nodejs npm",
            "npm is missing: sudo apt-get install nodejs npm",
        ]
    );
    assert!(errors(Some(folder.path()))[0].contains("has no frontend; run `make frontend`"));

    // A finished frontend needs no tools.
    std::fs::write(folder.path().join("index.html"), "").unwrap();
    assert!(errors(Some(folder.path())).is_empty());
    let code = std::fs::read_to_string(folder.path().join("frontend.rs")).unwrap();
    assert!(code.contains(folder.path().to_str().unwrap()), "{code}");
}
