//! Reads, hashes and compresses files.

use std::fs;
use std::io::Write;
use std::path::{Path, PathBuf};

use anyhow::{Context, Result};
use brotli::enc::BrotliEncoderParams;
use flate2::Compression;
use flate2::write::GzEncoder;
use sha2::{Digest, Sha256};

use crate::mode::Mode;

pub(crate) fn read(path: &Path) -> Result<Vec<u8>> {
    fs::read(path).with_context(|| format!("cannot read {}", path.display()))
}

pub(crate) fn read_text(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))
}

/// All files below a directory, sorted. Empty if the directory does not exist.
pub(crate) fn list_files(directory: &Path) -> Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    if directory.is_dir() {
        for entry in fs::read_dir(directory)
            .with_context(|| format!("cannot list {}", directory.display()))?
        {
            let path = entry?.path();
            if path.is_dir() {
                files.extend(list_files(&path)?);
            } else {
                files.push(path);
            }
        }
    }
    files.sort();

    Ok(files)
}

/// Returns `path` relative to `directory`, with `/` as the separator on every system.
pub(crate) fn relative_name(directory: &Path, path: &Path) -> Result<String> {
    let segments = path.strip_prefix(directory)?.components();
    Ok(segments
        .map(|segment| segment.as_os_str().to_string_lossy())
        .collect::<Vec<_>>()
        .join("/"))
}

pub(crate) fn remove_directory(directory: &Path) -> Result<()> {
    if directory.exists() {
        fs::remove_dir_all(directory)
            .with_context(|| format!("cannot remove {}", directory.display()))?;
    }
    Ok(())
}

/// Hashes everything the frontend depends on: the compiled program, the editor, the assets, the
/// profile and this bundler.
pub(crate) fn hash_inputs(
    program: &Path,
    editor: &[u8],
    sources: &Path,
    mode: Mode,
) -> Result<String> {
    let mut hasher = Sha256::new();
    hasher.update(mode.profile());
    hasher.update(Sha256::digest(editor));
    let bundler = std::env::current_exe().context("cannot find the path of the bundler")?;
    for path in [bundler, program.to_path_buf()]
        .into_iter()
        .chain(list_files(sources)?)
    {
        let content = read(&path)?;
        hasher.update(path.to_string_lossy().as_bytes());
        hasher.update((content.len() as u64).to_le_bytes());
        hasher.update(&content);
    }

    Ok(hex(&hasher.finalize()))
}

pub(crate) fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// The size of the frontend in bytes, raw and with brotli.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Sizes {
    pub(crate) plain: usize,
    pub(crate) brotli: usize,
}

/// Precompresses files to `.br` and `.gz` if that saves space. The server never compresses.
///
/// Removes the plain WebAssembly, which would be a tenth of the server's binary. The server can
/// unpack the `.gz`.
pub(crate) fn write_compressed_copies(directory: &Path, release: bool) -> Result<Sizes> {
    let mut sizes = Sizes::default();
    for path in list_files(directory)? {
        let content = read(&path)?;
        sizes.plain += content.len();

        // Fonts are compressed already.
        if path
            .extension()
            .is_some_and(|extension| extension == "woff2")
        {
            sizes.brotli += content.len();
            continue;
        }

        let brotli = brotli(&content, release)?;
        sizes.brotli += brotli.len().min(content.len());

        for (extension, compressed) in [("br", brotli), ("gz", gzip(&content, release)?)] {
            if compressed.len() < content.len() {
                let copy = PathBuf::from(format!("{}.{extension}", path.display()));
                fs::write(&copy, compressed)
                    .with_context(|| format!("cannot write {}", copy.display()))?;
            }
        }

        if path
            .extension()
            .is_some_and(|extension| extension == "wasm")
        {
            fs::remove_file(&path).with_context(|| format!("cannot remove {}", path.display()))?;
        }
    }

    Ok(sizes)
}

fn brotli(content: &[u8], release: bool) -> Result<Vec<u8>> {
    let parameters = BrotliEncoderParams {
        quality: if release { 11 } else { 4 },
        lgwin: 24,
        size_hint: content.len(),
        ..BrotliEncoderParams::default()
    };

    let mut compressed = Vec::new();
    brotli::BrotliCompress(&mut &content[..], &mut compressed, &parameters)
        .context("brotli failed")?;
    Ok(compressed)
}

fn gzip(content: &[u8], release: bool) -> Result<Vec<u8>> {
    let level = if release {
        Compression::best()
    } else {
        Compression::fast()
    };
    let mut encoder = GzEncoder::new(Vec::new(), level);
    encoder.write_all(content).context("gzip failed")?;
    encoder.finish().context("gzip failed")
}
