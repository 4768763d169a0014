//! Dependencies and their licences.

use std::process::Command;

use harness::requirements::package_file;
use serde_json::Value;

fn read_file(path: &str) -> String {
    std::fs::read_to_string(package_file("..").join(path))
        .unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// Compatible with Apache-2.0.
const LICENCES: [&str; 15] = [
    "Apache-2.0",
    "Apache-2.0 WITH LLVM-exception",
    "MIT",
    "MIT-0",
    "BSD-2-Clause",
    "BSD-3-Clause",
    "ISC",
    "Zlib",
    "0BSD",
    "BSL-1.0",
    "CC0-1.0",
    "Unicode-3.0",
    "Unlicense",
    // Applies to single files only.
    "MPL-2.0",
    "MPL-2.0+",
];

#[test]
fn dependencies_come_from_registry_with_hash() {
    let lock = read_file("Cargo.lock");
    let mut packages = 0;
    for part in lock.split("[[package]]").skip(1) {
        let value = |key: &str| {
            let line = part
                .lines()
                .find_map(|line| line.strip_prefix(&format!("{key} = ")));
            line.map(|value| value.trim_matches('"').to_owned())
        };

        let name = value("name").unwrap();
        match value("source") {
            None => assert!(
                name.starts_with("zooscope") || name == "bundle",
                "{name} has no source"
            ),
            Some(source) => {
                assert_eq!(
                    source, "registry+https://github.com/rust-lang/crates.io-index",
                    "{name}"
                );
                assert_eq!(value("checksum").map(|sum| sum.len()), Some(64), "{name}");
                packages += 1;
            }
        }
    }

    assert!(packages > 200, "the lock file was parsed: {packages}");
}

#[test]
fn licences_allow_distribution() {
    let metadata = Command::new(env!("CARGO"))
        .args(["metadata", "--locked", "--offline", "--format-version", "1"])
        .args(["--filter-platform", "x86_64-unknown-linux-gnu"])
        .current_dir(package_file(".."))
        .output()
        .unwrap();
    assert!(
        metadata.status.success(),
        "{}",
        String::from_utf8_lossy(&metadata.stderr)
    );

    let metadata: Value = serde_json::from_slice(&metadata.stdout).unwrap();
    let packages = metadata["packages"].as_array().unwrap();
    assert!(packages.len() > 200);

    for package in packages {
        let licence = package["license"]
            .as_str()
            .unwrap_or_default()
            .replace('/', " OR ");

        // `OR` needs one allowed licence, `AND` needs all.
        let any_allowed = licence.split(" OR ").any(|alternative| {
            alternative
                .split(" AND ")
                .all(|part| LICENCES.contains(&part.trim_matches(['(', ')', ' '])))
        });

        let all_allowed = licence.split(" AND ").all(|part| {
            part.split(" OR ")
                .any(|alternative| LICENCES.contains(&alternative.trim_matches(['(', ')', ' '])))
        });

        assert!(
            any_allowed || all_allowed,
            "{} is under `{licence}`",
            package["name"]
        );
    }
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
