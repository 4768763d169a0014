//! Finds ZooKeeper's Java libraries.

use std::ffi::OsString;
use std::fs;
use std::path::{Path, PathBuf};

use crate::zookeeper::Error;

const DEBIAN_LIBRARIES: &str = "/usr/share/java";

/// A Java class path with a ZooKeeper server from the given directory, or `ZOOKEEPER_HOME`, or Debian's packages.
pub(crate) fn find_class_path(home: Option<&Path>, admin_server: bool) -> Result<OsString, Error> {
    let home = match home {
        Some(home) => Some(home.to_owned()),
        None => std::env::var_os("ZOOKEEPER_HOME").filter(|home| !home.is_empty()).map(PathBuf::from),
    };
    match home {
        Some(home) => in_distribution(&home),
        None => in_debian(Path::new(DEBIAN_LIBRARIES), admin_server),
    }
}

/// An unpacked release has its libraries in `lib`, an old one in `home`. `conf` configures the logger.
fn in_distribution(home: &Path) -> Result<OsString, Error> {
    let lib = home.join("lib");
    if !contains_zookeeper_jar(&lib) && !contains_zookeeper_jar(home) {
        return Err(Error::NoZooKeeperIn(home.to_owned()));
    }
    join(&[lib.join("*"), home.join("*"), home.join("conf")])
}

/// The manifest of Debian's zookeeper.jar lacks the servlet API, a part of Netty, and a logger.
fn in_debian(java: &Path, admin_server: bool) -> Result<OsString, Error> {
    let zookeeper = java.join("zookeeper.jar");
    if !zookeeper.is_file() {
        return Err(Error::NoZooKeeper);
    }
    let servlet = java.join("servlet-api.jar");
    if admin_server && !servlet.is_file() {
        return Err(Error::NoServletApi);
    }
    join(&[zookeeper, servlet, java.join("netty-codec.jar"), java.join("slf4j-simple.jar")])
}

/// Fails if the name of the directory contains a colon.
fn join(parts: &[PathBuf]) -> Result<OsString, Error> {
    std::env::join_paths(parts).map_err(|_| Error::NoZooKeeperIn(parts[0].clone()))
}

fn contains_zookeeper_jar(directory: &Path) -> bool {
    fs::read_dir(directory).is_ok_and(|entries| {
        entries.flatten().any(|entry| {
            let name = entry.file_name();
            let name = name.to_string_lossy();
            // Not zookeeper-jute-3.8.0.jar.
            name.strip_prefix("zookeeper-")
                .and_then(|rest| rest.strip_suffix(".jar"))
                .is_some_and(|version| version.starts_with(|first: char| first.is_ascii_digit()))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn release_is_found_in_both_layouts() {
        for folder in ["lib", "."] {
            let home = tempfile::tempdir().unwrap();
            fs::create_dir(home.path().join("lib")).unwrap();
            fs::write(home.path().join("lib/zookeeper-jute-3.9.3.jar"), "").unwrap();
            assert!(matches!(in_distribution(home.path()), Err(Error::NoZooKeeperIn(_))));
            fs::write(home.path().join(folder).join("zookeeper-3.9.3.jar"), "").unwrap();
            let found = in_distribution(home.path()).unwrap();
            assert!(found.to_string_lossy().contains("lib/*"));
        }
    }

    #[test]
    fn missing_package_is_named_in_the_error() {
        let java = tempfile::tempdir().unwrap();
        let error = in_debian(java.path(), false).unwrap_err();
        assert!(error.to_string().contains("apt install zookeeper"), "{error}");
        fs::write(java.path().join("zookeeper.jar"), "").unwrap();
        let error = in_debian(java.path(), true).unwrap_err();
        assert!(error.to_string().contains("libservlet-api-java"), "{error}");
        assert!(in_debian(java.path(), false).is_ok());
    }
}
