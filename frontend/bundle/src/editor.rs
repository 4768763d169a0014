//! Builds the script of the code editor from `frontend/editor`, with the npm packages that
//! `.ci/install` has installed.

use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::files;

const LOCK_FILE: &str = "package-lock.json";

pub(crate) fn build(root: &Path) -> Result<Vec<u8>> {
    let sources = root.join("frontend/editor");
    let installed = root.join("target/peers/editor");

    // `installed.json` is a copy of the lock file from which the packages were installed.
    let wanted = files::read(&sources.join(LOCK_FILE))?;
    ensure!(
        fs::read(installed.join("installed.json")).is_ok_and(|found| found == wanted),
        "the packages of the editor are missing or outdated: run `.ci/install frontend`"
    );

    let output = Command::new("node")
        .arg(sources.join("build.js"))
        .arg(&installed)
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start node: run `.ci/install frontend`")?;
    ensure!(output.status.success(), "the editor does not build");

    Ok(output.stdout)
}
