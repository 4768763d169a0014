//! Chooses the frontend of the binary, and builds it if necessary.
//!
//! `ZOOSCOPE_FRONTEND` names a finished frontend. Without it, a debug build reads that of
//! `cargo bundle` from disk while it runs, and a release build makes its own below `OUT_DIR`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::{env, fs};

use crate::output;

const GIVEN_FRONTEND: &str = "ZOOSCOPE_FRONTEND";
const WASM: &str = "wasm32-unknown-unknown";
/// The files and folders of the workspace from which the frontend is built.
const SOURCES: [&str; 5] = [
    "Cargo.lock",
    "Cargo.toml",
    "assets",
    "frontend",
    "server/crates/protocol",
];

/// Writes `frontend.rs`, which declares the type `Frontend` with the files of the chosen folder.
pub(crate) fn embed() -> Result<(), String> {
    let package = PathBuf::from(variable("CARGO_MANIFEST_DIR")?);
    let root = package.ancestors().nth(3).ok_or("no workspace")?;
    let out = PathBuf::from(variable("OUT_DIR")?);
    let is_release = variable("PROFILE")? == "release";

    println!("cargo::rerun-if-env-changed={GIVEN_FRONTEND}");
    let folder = if let Some(given) = env::var_os(GIVEN_FRONTEND) {
        let folder = root.join(given);
        println!("cargo::rerun-if-changed={}", folder.display());
        finished(folder)?
    } else if is_release {
        check_tools()?;
        finished(build(root, &out.join("target"))?)?
    } else {
        // rust-embed resolves the folder when the binary is compiled, so it must exist by then.
        let folder = root.join("target/frontend");
        fs::create_dir_all(&folder).map_err(|error| format!("{}: {error}", folder.display()))?;
        folder
    };

    // The bundler replaces the folder of a debug build, perhaps while the binary is compiled.
    let code = format!(
        "#[derive(rust_embed::RustEmbed)] #[folder = {folder:?}] #[allow_missing = {}] struct Frontend;",
        !is_release
    );
    fs::write(out.join("frontend.rs"), code).map_err(|error| format!("frontend.rs: {error}"))
}

fn finished(folder: PathBuf) -> Result<PathBuf, String> {
    match folder.join("index.html").is_file() {
        true => Ok(folder),
        false => Err(format!(
            "`{}` has no frontend; run `make frontend`, or unset {GIVEN_FRONTEND}",
            folder.display()
        )),
    }
}

/// Fails with one line for each missing tool, so that the user can install all of them at once.
fn check_tools() -> Result<(), String> {
    let mut missing = Vec::new();

    let rustc = variable("RUSTC")?;
    let libraries = output(&rustc, &["--print", "target-libdir", "--target", WASM]);
    if !libraries.is_some_and(|folder| Path::new(&folder).is_dir()) {
        // The user's folder may select another toolchain than the one of this build.
        let toolchain = env::var("RUSTUP_TOOLCHAIN").map(|name| format!(" --toolchain {name}"));
        missing.push(format!(
            "Rust's target for WebAssembly is missing: rustup target add {WASM}{}",
            toolchain.unwrap_or_default()
        ));
    }

    let (npm, install) = match env::consts::OS {
        "windows" => ("npm.cmd", "winget install OpenJS.NodeJS"),
        "macos" => ("npm", "brew install node"),
        _ => ("npm", "sudo apt-get install nodejs npm"),
    };
    for (name, program) in [("Node.js", "node"), ("npm", npm)] {
        if output(program, &["--version"]).is_none() {
            missing.push(format!("{name} is missing: {install}"));
        }
    }

    match missing.is_empty() {
        true => Ok(()),
        false => Err(missing.join("\n")),
    }
}

/// Runs the bundler with a target folder of its own, because the outer Cargo has locked its folder
/// until this script ends. Returns the folder of the frontend.
fn build(root: &Path, target: &Path) -> Result<PathBuf, String> {
    for source in SOURCES {
        println!("cargo::rerun-if-changed={}", root.join(source).display());
    }

    let mut cargo = Command::new(variable("CARGO")?);
    cargo
        .current_dir(root)
        .args(["run", "--locked", "--package", "bundle"])
        .args(["--target", &variable("HOST")?, "--", "--release"])
        .env("CARGO_TARGET_DIR", target)
        .env("CARGO_BUILD_BUILD_DIR", target)
        .env("CARGO_INCREMENTAL", "0")
        .stdout(std::io::stderr());

    // These variables describe the server's target, and would mislead the inner build.
    for (name, _) in env::vars_os() {
        let text = name.to_string_lossy();
        if text.starts_with("CARGO_CFG_") || text == "CARGO_ENCODED_RUSTFLAGS" {
            cargo.env_remove(&name);
        }
    }

    match cargo.status() {
        Ok(status) if status.success() => Ok(target.join("frontend")),
        Ok(_) => Err("the frontend does not build; the output below has the cause".to_owned()),
        Err(error) => Err(format!("cannot start Cargo: {error}")),
    }
}

fn variable(name: &str) -> Result<String, String> {
    env::var(name).map_err(|error| format!("{name}: {error}"))
}
