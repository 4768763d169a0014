//! Keeps files private on Unix by their mode bits. The extended ACLs of macOS are not examined.

use std::fs::{DirBuilder, File, OpenOptions};
use std::io;
use std::os::unix::fs::{DirBuilderExt as _, MetadataExt as _, OpenOptionsExt as _};
use std::path::Path;

use rustix::process::{Gid, getegid, geteuid, getgroups};

use crate::shell_word;

pub(super) fn create_new(path: &Path) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).mode(0o600).open(path)
}

pub(super) fn create_folder(path: &Path) -> io::Result<()> {
    DirBuilder::new().recursive(true).mode(0o700).create(path)
}

pub(super) fn protect_folder(_path: &Path) -> io::Result<()> {
    Ok(())
}

pub(super) fn is_exposed(path: &Path) -> io::Result<bool> {
    let metadata = path.metadata()?;

    // A trusted group may read the file, because Kubernetes and systemd grant access to secrets
    // through the group. So `0o037` forbids everything but reading by the group, and `0o077`
    // forbids that too.
    let forbidden = if is_trusted_group(metadata.gid()) {
        0o037
    } else {
        0o077
    };
    Ok(metadata.mode() & forbidden != 0)
}

/// Returns whether a group may have access to a private file: root's group or, on Linux, a group of
/// this process. On macOS the process's groups are not trusted, because all users are in the group
/// `staff`.
fn is_trusted_group(group: u32) -> bool {
    let own = getgroups()
        .unwrap_or_default()
        .into_iter()
        .chain([getegid()]);
    let is_member = own.map(Gid::as_raw).any(|own| own == group);

    group == 0 || (cfg!(target_os = "linux") && is_member)
}

pub(super) fn repair_command(path: &Path) -> String {
    let file = shell_word(&path.to_string_lossy()).into_owned();

    // With mode 600 only the owner can read the file, so another user's file also needs a new group
    // or owner.
    if !path.exists() || is_own(path) || geteuid().is_root() {
        format!("chmod 600 {file}")
    } else if cfg!(target_os = "linux") {
        format!("chgrp {} {file} && chmod 640 {file}", getegid().as_raw())
    } else {
        format!("chown {} {file} && chmod 600 {file}", geteuid().as_raw())
    }
}

pub(super) fn is_own(path: &Path) -> bool {
    path.metadata()
        .is_ok_and(|file| file.uid() == geteuid().as_raw())
}

pub(super) fn is_foreign(path: &Path) -> bool {
    path.symlink_metadata()
        .is_ok_and(|file| ![0, geteuid().as_raw()].contains(&file.uid()))
}

pub(super) fn take_over_command(path: &Path) -> String {
    let user = geteuid().as_raw();
    format!("chown -hR {user} {}", shell_word(&path.to_string_lossy()))
}

#[cfg(test)]
pub(super) fn expose(path: &Path) {
    set_mode(path, 0o755);
}

#[cfg(test)]
fn set_mode(path: &Path, mode: u32) {
    use std::os::unix::fs::PermissionsExt as _;

    std::fs::set_permissions(path, std::fs::Permissions::from_mode(mode)).unwrap();
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn own_group_may_read_only_on_linux() {
        let path = tempfile::NamedTempFile::new().unwrap().into_temp_path();
        let trusts_group = cfg!(target_os = "linux") || path.metadata().unwrap().gid() == 0;

        for (mode, is_private) in [
            (0o600, true),
            (0o644, false),
            (0o460, false),
            (0o444, false),
            (0o440, trusts_group),
        ] {
            set_mode(&path, mode);
            assert_eq!(is_exposed(&path).unwrap(), !is_private, "{mode:o}");
        }
        assert!(!is_trusted_group(54_321));
    }
}
