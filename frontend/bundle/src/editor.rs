//! Builds the script of the code editor from `frontend/editor`.

use std::process::{Command, Stdio};

use anyhow::{Context, Result, ensure};

use crate::wasm::Workspace;

pub(crate) fn build(workspace: &Workspace) -> Result<Vec<u8>> {
    let output = Command::new("node")
        .arg(workspace.root.join("frontend/editor/build.js"))
        .arg(workspace.target.join("peers/editor"))
        .stderr(Stdio::inherit())
        .output()
        .context("cannot start node: run `.ci/install frontend`")?;
    ensure!(output.status.success(), "the editor does not build");

    Ok(output.stdout)
}
