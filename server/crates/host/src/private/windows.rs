//! Keeps files private on Windows by their ACLs. Users and groups are compared by the text of their
//! security identifier (SID).

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::windows::fs::OpenOptionsExt as _;
use std::path::Path;

use windows_permissions::constants::{AceType, SeObjectType, SecurityInformation};
use windows_permissions::utilities::current_process_sid;
use windows_permissions::wrappers::{
    ConvertSecurityDescriptorToStringSecurityDescriptor, GetSecurityInfo, SetSecurityInfo,
};
use windows_permissions::{Ace, LocalBox, SecurityDescriptor};

use crate::shell_word;

// These constants are from `winnt.h` and `winbase.h`.
const READ_CONTROL: u32 = 0x2_0000;
const WRITE_DAC: u32 = 0x4_0000;
/// Windows requires this flag to open a folder.
const FILE_FLAG_BACKUP_SEMANTICS: u32 = 0x200_0000;
/// The rights that give no access to contents: reading attributes and permissions, passing through
/// a folder, and waiting for a handle.
const HARMLESS_RIGHTS: u32 = 0x12_00a8;

const EVERYONE: &str = "S-1-1-0";
const SYSTEM: &str = "S-1-5-18";
const ADMINISTRATORS: &str = "S-1-5-32-544";
/// The SIDs of `CREATOR OWNER` and `OWNER RIGHTS`.
const OWNER_PLACEHOLDERS: [&str; 2] = ["S-1-3-0", "S-1-3-4"];
/// The prefix of the SIDs for sandboxed applications. Such an application also needs an ACL entry
/// for its user, so an entry with this prefix grants no access by itself.
const APP_CONTAINER_PREFIX: &str = "S-1-15-";

/// Creates a private file, and then opens it. These are two steps, because `OpenOptions` cannot
/// give a file an ACL.
pub(super) fn create_new(path: &Path) -> io::Result<File> {
    create_empty(path)?;
    OpenOptions::new().write(true).open(path)
}

/// Creates an empty private file. The file is held open exclusively until it has its ACL, because a
/// handle that another user opened earlier would keep its access.
fn create_empty(path: &Path) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create_new(true).share_mode(0);
    let _unshared = options.open(path)?;

    if let Err(error) = restrict(path) {
        tracing::warn!(path = %path.display(), %error, "cannot keep other users from reading a file");
    }
    Ok(())
}

pub(super) fn create_folder(path: &Path) -> io::Result<()> {
    if path.is_dir() {
        return Ok(());
    }

    fs::create_dir_all(path)?;
    restrict(path)
}

pub(super) fn protect_folder(path: &Path) -> io::Result<()> {
    // The folder's owner must be trusted, because an owner can change the ACL at any time.
    let own = own_user()?;
    if !owner(path)?.is_some_and(|owner| is_trusted(&owner, &own)) {
        return Err(io::Error::other(
            "it belongs to another user; choose a new folder",
        ));
    }

    // Only an empty folder is restricted, because a new ACL is passed on to all files below it, and
    // those may belong to other programs.
    if fs::read_dir(path)?.next().is_none() {
        restrict(path)?;
    }

    if is_exposed(path)? {
        return Err(io::Error::other(format!(
            "other users have access to it; choose a new folder on NTFS, or run: {}",
            repair_command(path)
        )));
    }
    Ok(())
}

pub(super) fn is_exposed(path: &Path) -> io::Result<bool> {
    Ok(!strangers(path)?.is_empty())
}

/// Returns a command that works in both PowerShell and `cmd`. ACL entries that are not inherited
/// must be removed by their SID.
pub(super) fn repair_command(path: &Path) -> String {
    let user = own_user().map_or_else(|_| "USER".to_owned(), |sid| format!("*{sid}"));
    let inheritance = if path.is_dir() { "(OI)(CI)" } else { "" };
    let mut command = format!(
        "icacls {} /inheritance:r /grant:r \"{user}:{inheritance}F\"",
        shell_word(&path.to_string_lossy())
    );

    for stranger in strangers(path).unwrap_or_default() {
        command += &format!(" /remove:g *{stranger}");
    }
    command
}

/// Returns whether a file belongs to this process's user. Files that an elevated process creates
/// are owned by the group of administrators, so such a file also counts if its ACL has an entry for
/// this user.
pub(super) fn is_own(path: &Path) -> bool {
    let (Ok(own), Ok(Some(owner))) = (own_user(), owner(path)) else {
        return false;
    };

    let has_entry = || grantees(path).is_ok_and(|grantees| grantees.contains(&own));
    owner == own || (is_trusted(&owner, &own) && has_entry())
}

pub(super) fn is_foreign(path: &Path) -> bool {
    matches!((own_user(), owner(path)), (Ok(own), Ok(Some(owner))) if !is_trusted(&owner, &own))
}

pub(super) fn take_over_command(path: &Path) -> String {
    let user = own_user().map_or_else(|_| "USER".to_owned(), |sid| format!("*{sid}"));
    format!(
        "icacls {} /setowner {user} /t",
        shell_word(&path.to_string_lossy())
    )
}

/// Replaces the ACL, unless it is private already. A file in a private folder thus keeps the
/// entries that it has inherited.
fn restrict(path: &Path) -> io::Result<()> {
    let own = own_user()?;
    let mut result = Ok(());

    // If the file is still exposed after the first attempt, its ACL is set again as that of a
    // kernel object. Wine needs this, because it adds the entries of the parent to the protected
    // ACL of a file, but not to that of a kernel object.
    for kind in [SeObjectType::SE_FILE_OBJECT, SeObjectType::SE_KERNEL_OBJECT] {
        if is_exposed(path)? {
            result = grant_only(path, kind, &[own.as_str(), SYSTEM, ADMINISTRATORS]);
        }
    }
    result
}

/// Replaces the ACL with one that gives full access to these SIDs only. The ACL is written in SDDL:
/// `D:P` turns off inheritance from the parent, `A` allows, `FA` is full access, and `OICI` passes
/// an entry on to the files and folders inside.
fn grant_only(path: &Path, kind: SeObjectType, sids: &[&str]) -> io::Result<()> {
    let inheritance = if path.is_dir() { "OICI" } else { "" };
    let entry = |sid: &&str| format!("(A;{inheritance};FA;;;{sid})");
    let entries: String = sids.iter().map(entry).collect();
    let descriptor: LocalBox<SecurityDescriptor> = format!("D:P{entries}").parse()?;

    let mut handle = open_permissions(path, READ_CONTROL | WRITE_DAC)?;
    let parts = SecurityInformation::Dacl | SecurityInformation::ProtectedDacl;
    SetSecurityInfo(
        &mut handle,
        kind,
        parts,
        None,
        None,
        descriptor.dacl(),
        None,
    )
}

/// Returns the SIDs that have access to a file although they are not trusted.
fn strangers(path: &Path) -> io::Result<BTreeSet<String>> {
    let own = own_user()?;
    let mut grantees = grantees(path)?;

    grantees.retain(|sid| !is_trusted(sid, &own));
    Ok(grantees)
}

fn is_trusted(sid: &str, own: &str) -> bool {
    [own, SYSTEM, ADMINISTRATORS].contains(&sid)
        || OWNER_PLACEHOLDERS.contains(&sid)
        || sid.starts_with(APP_CONTAINER_PREFIX)
}

/// The users and groups that may read or change a file, or the new files of a folder. Entries that
/// deny access are ignored.
fn grantees(path: &Path) -> io::Result<BTreeSet<String>> {
    let descriptor = read_descriptor(path, SecurityInformation::Dacl)?;

    // A null ACL, as on FAT, admits everyone. `dacl` would panic.
    let text = ConvertSecurityDescriptorToStringSecurityDescriptor(
        &descriptor,
        SecurityInformation::Dacl,
    )?;
    let is_null = text.to_string_lossy().contains("NO_ACCESS_CONTROL");
    let acl = if is_null { None } else { descriptor.dacl() };
    let Some(acl) = acl else {
        return Ok(BTreeSet::from([EVERYONE.to_owned()]));
    };

    let entries = (0..acl.len()).filter_map(|index| acl.get_ace(index));
    let sids = entries
        .filter(|entry| grants_access(entry))
        .filter_map(Ace::sid);
    Ok(sids.map(ToString::to_string).collect())
}

fn grants_access(entry: &Ace) -> bool {
    let allows = matches!(
        entry.ace_type(),
        AceType::ACCESS_ALLOWED_ACE_TYPE | AceType::ACCESS_ALLOWED_CALLBACK_ACE_TYPE
    );
    allows && entry.mask().bits() & !HARMLESS_RIGHTS != 0
}

fn owner(path: &Path) -> io::Result<Option<String>> {
    let descriptor = read_descriptor(path, SecurityInformation::Owner)?;
    Ok(descriptor.owner().map(ToString::to_string))
}

fn own_user() -> io::Result<String> {
    Ok(current_process_sid()?.to_string())
}

fn read_descriptor(
    path: &Path,
    parts: SecurityInformation,
) -> io::Result<LocalBox<SecurityDescriptor>> {
    let handle = open_permissions(path, READ_CONTROL)?;
    GetSecurityInfo(&handle, SeObjectType::SE_FILE_OBJECT, parts)
}

/// Opens a file to read or change its permissions. These rights don't count as access to the
/// contents, so this works even while the file is open exclusively.
fn open_permissions(path: &Path, rights: u32) -> io::Result<File> {
    let mut options = OpenOptions::new();
    options
        .access_mode(rights)
        .custom_flags(FILE_FLAG_BACKUP_SEMANTICS);
    options.open(path)
}

#[cfg(test)]
pub(super) fn expose(path: &Path) {
    let own = own_user().unwrap();
    grant_only(
        path,
        SeObjectType::SE_FILE_OBJECT,
        &[own.as_str(), EVERYONE],
    )
    .unwrap();
}

#[cfg(test)]
mod tests {
    use std::os::windows::process::CommandExt as _;
    use std::process::Command;

    use super::*;

    #[test]
    fn printed_command_makes_a_file_private() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("a secret");
        drop(create_new(&path).unwrap());
        expose(&path);
        assert!(is_exposed(&path).unwrap());

        let command = repair_command(&path);
        let status = Command::new("cmd").arg("/c").raw_arg(&command).status();
        assert!(status.unwrap().success(), "{command}");
        assert!(!is_exposed(&path).unwrap(), "{command}");
    }

    #[test]
    fn public_folder_is_restricted_only_while_empty() {
        let folder = tempfile::tempdir().unwrap();
        expose(folder.path());
        protect_folder(folder.path()).unwrap();
        assert!(!is_exposed(folder.path()).unwrap());

        fs::write(folder.path().join("file"), "").unwrap();
        expose(folder.path());
        let error = protect_folder(folder.path()).unwrap_err().to_string();
        assert!(error.contains("/remove:g *S-1-1-0"), "{error}");
    }
}
