//! A private file in the data folder that forwards a browser to a link with a key. The link itself
//! cannot be passed to the browser, because other users can read the arguments of a process.

use std::path::{Path, PathBuf};

use zooscope_host::storage::{FileError, write_atomic_unsynced};

const FILE: &str = "sign-in.html";

/// Writes the page, and returns its absolute path. `link` is not escaped, so it must be safe in
/// HTML, as the console's own address and keys are.
///
/// # Errors
/// If the folder is not writable.
pub fn write(data_dir: &Path, link: &str) -> Result<PathBuf, FileError> {
    let page = format!(
        "<!DOCTYPE html>\n<title>Zooscope</title>\n<meta http-equiv=\"refresh\" content=\"0; url={link}\">\n\
         <a href=\"{link}\">Open Zooscope</a>\n"
    );

    let path = data_dir.join(FILE);
    write_atomic_unsynced(&path, page.as_bytes())?;
    std::path::absolute(&path).map_err(|source| FileError::new("find", &path, source))
}

/// Deletes the page. Call it only when the console stops, because a browser may take arbitrarily
/// long to start.
pub fn remove(data_dir: &Path) {
    std::fs::remove_file(data_dir.join(FILE)).ok();
}
