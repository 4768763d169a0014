//! `cargo bundle [--quick | --release]` builds the frontend that the server embeds.
//!
//! It compiles `zooscope-frontend` to WebAssembly, generates its JavaScript bindings, builds the
//! editor's script, adds a content hash to the name of each asset and writes compressed copies. The
//! frontend is built in a temporary directory and moved into place at the end. Nothing happens if
//! no input has changed.
//!
//! It replaces Trunk, whose inline loader the content security policy forbids, and which would be
//! one more program to install.

mod assets;
mod editor;
mod files;
mod mode;
mod wasm;

use std::fs;
use std::path::Path;
use std::time::Instant;

use anyhow::{Context, Result, bail};

use crate::assets::Assets;
use crate::mode::Mode;

fn main() -> Result<()> {
    let mode = match std::env::args().skip(1).collect::<Vec<_>>().as_slice() {
        [] => Mode::Normal,
        [flag] if flag == "--quick" => Mode::Quick,
        [flag] if flag == "--release" => Mode::Release,
        _ => bail!("usage: cargo bundle [--quick | --release]"),
    };
    let started = Instant::now();
    let workspace = wasm::locate_workspace()?;
    let sources = workspace.root.join("assets");
    let frontend = workspace.target.join("frontend");
    // The stamp file holds the hash of the inputs from which the current frontend was built.
    let stamp = workspace.target.join("frontend.inputs");

    let editor = editor::build(&workspace)?;
    let program = wasm::compile(&workspace, mode)?;
    let inputs = files::hash_inputs(&program, &editor, &sources, mode)?;
    if frontend.join("index.html").is_file()
        && fs::read_to_string(&stamp).is_ok_and(|old| old == inputs)
    {
        println!("{} is up to date", frontend.display());
        return Ok(());
    }

    // The stamp file is removed first. Without it the next run rebuilds the frontend, so an
    // interrupted run cannot leave a broken build behind.
    let _ = fs::remove_file(&stamp);

    let next = workspace.target.join("frontend.next");
    files::remove_directory(&next)?;
    write_frontend(
        &program,
        &editor,
        &sources,
        &next,
        &workspace.target.join("frontend.bindings"),
    )?;

    if mode != Mode::Quick {
        let sizes = files::write_compressed_copies(&next, mode == Mode::Release)?;
        println!(
            "{} kB, {} kB with brotli",
            sizes.plain / 1000,
            sizes.brotli / 1000
        );
    }

    files::remove_directory(&frontend)?;
    fs::rename(&next, &frontend)
        .with_context(|| format!("cannot move the frontend to {}", frontend.display()))?;
    fs::write(&stamp, inputs).with_context(|| format!("cannot write {}", stamp.display()))?;

    println!(
        "built {} in {:.1} s",
        frontend.display(),
        started.elapsed().as_secs_f32()
    );

    Ok(())
}

/// Writes all files of the frontend. A file must be written before those that mention its name.
fn write_frontend(
    program: &Path,
    editor: &[u8],
    sources: &Path,
    frontend: &Path,
    bindings: &Path,
) -> Result<()> {
    let mut assets = Assets::new(frontend.join("assets"));
    for path in files::list_files(&sources.join("fonts"))? {
        assets.add(&files::relative_name(sources, &path)?, &files::read(&path)?)?;
    }

    assets.add("favicon.svg", &files::read(&sources.join("favicon.svg"))?)?;
    assets.add(
        "frontend.css",
        assets.join_style_sheets(&sources.join("css"))?.as_bytes(),
    )?;

    wasm::generate_bindings(program, bindings)?;
    assets.add(
        "frontend.wasm",
        &files::read(&bindings.join("frontend_bg.wasm"))?,
    )?;
    assets.add("frontend.js", &files::read(&bindings.join("frontend.js"))?)?;

    for path in files::list_files(&bindings.join("snippets"))? {
        // This file name gets no hash, because the generated script already refers to the file by
        // its plain name.
        let name = files::relative_name(bindings, &path)?;
        assets.write(&name, &name, &files::read(&path)?)?;
    }

    assets.add("editor.js", editor)?;
    for script in ["theme.js", "sinks.js", "boot.js"] {
        let text = files::read_text(&sources.join("js").join(script))?;
        assets.add(script, assets.fill_placeholders(&text)?.as_bytes())?;
    }

    let index = assets.fill_placeholders(&files::read_text(&sources.join("index.html"))?)?;
    if index.contains("style=") || index.contains("<style") {
        bail!(
            "assets/index.html contains inline styles, which the content security policy forbids"
        );
    }
    fs::write(frontend.join("index.html"), index).context("cannot write index.html")
}
