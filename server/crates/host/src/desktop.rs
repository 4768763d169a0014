//! The surroundings of a user who starts the console in a terminal. All facts come from environment variables.

use std::env;
use std::path::PathBuf;

/// The console's folder within the user's standard folder for data. It may not exist yet. `None` if the user has no home.
///
/// | system | standard folder | source |
/// |---|---|---|
/// | Linux | `$XDG_DATA_HOME`, or `~/.local/share` | XDG Base Directory Specification |
/// | macOS | `~/Library/Application Support` | File System Programming Guide |
/// | Windows | `%LOCALAPPDATA%`, which does not roam to other machines | `FOLDERID_LocalAppData` |
pub fn data_folder() -> Option<PathBuf> {
    let absolute = |path: Option<PathBuf>| path.filter(|path| path.is_absolute());
    let variable = |name: &str| absolute(env::var_os(name).map(PathBuf::from));
    let in_home = |path: &str| absolute(env::home_dir()).map(|home| home.join(path));

    let standard = if cfg!(windows) {
        variable("LOCALAPPDATA")
    } else if cfg!(target_os = "macos") {
        in_home("Library/Application Support")
    } else {
        variable("XDG_DATA_HOME").or_else(|| in_home(".local/share"))
    };
    standard.map(|folder| folder.join("zooscope"))
}
