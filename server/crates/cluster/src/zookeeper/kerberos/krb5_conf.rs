//! Finds the KDCs of a realm in MIT's configuration files (`krb5.conf(5)`). No other setting is
//! used.

use std::fs;
use std::path::{Path, PathBuf};

use zooscope_host::KRB5_CONFIG_FILE;
use zooscope_host::text::decode_foreign;

/// The maximum depth of includes, which stops files that include each other.
const MAX_INCLUDE_DEPTH: u32 = 4;

/// Returns the KDC addresses of a realm, from the files in `KRB5_CONFIG` or from the default file.
/// Fails if there are none.
pub(super) fn find_kdcs(realm: &str) -> Result<Vec<String>, String> {
    let files = std::env::var("KRB5_CONFIG").unwrap_or_else(|_| KRB5_CONFIG_FILE.to_owned());
    let kdcs: Vec<String> = std::env::split_paths(&files)
        .flat_map(|file| read_kdcs(&file, realm, 0))
        .collect();
    if kdcs.is_empty() {
        return Err(format!(
            "`{files}` cannot be read or names no KDC for the realm {realm}, and DNS is not searched; write kdc = [\"HOST:88\"]"
        ));
    }

    Ok(kdcs)
}

fn read_kdcs(file: &Path, realm: &str, depth: u32) -> Vec<String> {
    if depth > MAX_INCLUDE_DEPTH {
        return Vec::new();
    }

    let text = decode_foreign(&fs::read(file).unwrap_or_default());
    let mut kdcs = Vec::new();

    // The position in the file is the current section, followed by the names of the open braces.
    let mut position: Vec<&str> = Vec::new();
    for line in text
        .lines()
        .map(str::trim)
        .filter(|line| !line.starts_with(['#', ';']))
    {
        if let Some(included) = included_files(line) {
            kdcs.extend(
                included
                    .iter()
                    .flat_map(|file| read_kdcs(file, realm, depth + 1)),
            );
        } else if let Some((section, _)) =
            line.strip_prefix('[').and_then(|rest| rest.split_once(']'))
        {
            position = vec![section];
        } else if line.starts_with('}') {
            position.pop();
        } else if let Some((key, value)) = line.split_once('=') {
            match (
                key.trim(),
                value.split_whitespace().next().unwrap_or_default(),
            ) {
                (name, "{") => position.push(name),
                // Skip URLs, because they stand for KDC proxies that are reached over HTTPS.
                ("kdc", address) if position == ["realms", realm] && !address.contains("://") => {
                    kdcs.push(address.to_owned());
                }
                _ => {}
            }
        }
    }

    kdcs
}

fn included_files(line: &str) -> Option<Vec<PathBuf>> {
    match line.split_once(char::is_whitespace)? {
        ("include", file) => Some(vec![file.trim().into()]),
        ("includedir", directory) => {
            let entries = fs::read_dir(directory.trim())
                .into_iter()
                .flatten()
                .flatten();
            let included =
                entries.filter(|entry| entry.file_name().to_str().is_some_and(is_included));
            let mut files: Vec<PathBuf> = included.map(|entry| entry.path()).collect();
            files.sort();
            Some(files)
        }
        _ => None,
    }
}

/// Returns whether a file in an included directory is read. Backup files of editors and package
/// managers are not.
fn is_included(name: &str) -> bool {
    let is_plain = name
        .chars()
        .all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_'));
    is_plain || (name.ends_with(".conf") && !name.starts_with('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_kdcs_of_the_realm_are_found() {
        let folder = tempfile::tempdir().unwrap();
        let main = folder.path().join("krb5.conf");
        let directory = folder.path().join("conf.d");
        let realm_with = |kdc: &str| format!("[realms]\nA.TEST = {{\nkdc = {kdc}\n}}\n");
        fs::create_dir(&directory).unwrap();
        let included = [b"# Caf\xe9\n", realm_with("included").as_bytes()].concat();
        fs::write(directory.join("site.conf"), included).unwrap();
        fs::write(directory.join("site.conf.old"), realm_with("backup")).unwrap();

        let text = "
            [logging]
              kdc = FILE:/var/log/kdc.log
            [realms]
              B.TEST = {
                kdc = other
              }
              A.TEST = {
                # kdc = retired
                kdc=first:750
                auth_to_local_names = {
                  kdc = nested
                }
                kdc = https://proxy/kdc
                kdc = [::1]:88
                admin_server = admin
              }";
        let text = format!("\u{feff}includedir {}\r\n{text}", directory.display());
        fs::write(&main, text).unwrap();

        assert_eq!(
            read_kdcs(&main, "A.TEST", 0),
            ["included", "first:750", "[::1]:88"]
        );
        assert_eq!(read_kdcs(&main, "C.TEST", 0), [""; 0]);
    }
}
