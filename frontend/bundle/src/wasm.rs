//! Compiles the frontend and generates its JavaScript bindings.

use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result, bail};
use wasm_bindgen_cli_support::Bindgen;

use crate::files;
use crate::mode::Mode;

const PACKAGE: &str = "zooscope-frontend";
const TARGET: &str = "wasm32-unknown-unknown";

#[derive(Debug)]
pub(crate) struct Workspace {
    pub(crate) root: PathBuf,
    pub(crate) target: PathBuf,
}

fn cargo() -> Command {
    let mut command = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    // Flags for the native build (coverage, sanitizers) would break the WebAssembly build.
    command
        .env_remove("CARGO_ENCODED_RUSTFLAGS")
        .env_remove("RUSTFLAGS");
    command
}

/// Returns the compiler flags. `erase_components` makes the program a quarter smaller, and the
/// remapped prefixes keep the paths of this machine out of panic messages.
fn rustflags(root: &Path) -> String {
    let mut flags = vec!["--cfg".to_owned(), "erase_components".to_owned()];
    let home = std::env::var_os("CARGO_HOME").map(PathBuf::from);
    let home = home.or_else(|| std::env::home_dir().map(|home| home.join(".cargo")));
    for directory in home.iter().map(PathBuf::as_path).chain([root]) {
        flags.push(format!("--remap-path-prefix={}=", directory.display()));
    }
    // `CARGO_ENCODED_RUSTFLAGS` separates its flags with the ASCII unit separator.
    flags.join("\u{1f}")
}

pub(crate) fn locate_workspace() -> Result<Workspace> {
    let output = cargo()
        .args(["metadata", "--no-deps", "--format-version", "1"])
        .output()
        .context("cannot start cargo metadata")?;
    if !output.status.success() {
        bail!(
            "cargo metadata failed: {}",
            String::from_utf8_lossy(&output.stderr)
        );
    }

    let metadata: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let directory = |key: &str| -> Result<PathBuf> {
        let text = metadata[key]
            .as_str()
            .with_context(|| format!("cargo metadata returned no {key}"))?;
        Ok(PathBuf::from(text))
    };

    Ok(Workspace {
        root: directory("workspace_root")?,
        target: directory("target_directory")?,
    })
}

/// Compiles the frontend and returns the path of the program.
pub(crate) fn compile(workspace: &Workspace, mode: Mode) -> Result<PathBuf> {
    let profile = mode.profile();
    let status = cargo()
        .current_dir(&workspace.root)
        .env("CARGO_ENCODED_RUSTFLAGS", rustflags(&workspace.root))
        .args([
            "rustc",
            "--locked",
            "--package",
            PACKAGE,
            "--bin",
            PACKAGE,
            "--target",
            TARGET,
            "--profile",
            profile,
        ])
        .status()
        .context("cannot start cargo rustc")?;
    if !status.success() {
        bail!("the frontend does not compile");
    }

    Ok(workspace
        .target
        .join(TARGET)
        .join(profile)
        .join(format!("{PACKAGE}.wasm")))
}

/// Writes `frontend.js`, `frontend_bg.wasm` and the scripts of dependencies (`snippets/`) to a
/// directory.
pub(crate) fn generate_bindings(program: &Path, directory: &Path) -> Result<()> {
    files::remove_directory(directory)?;
    let mut bindgen = Bindgen::new();
    bindgen
        .input_path(program)
        .out_name("frontend")
        .typescript(false);
    bindgen
        .remove_name_section(true)
        .remove_producers_section(true);

    bindgen
        .web(true)?
        .generate(directory)
        .context("wasm-bindgen failed")
}
