//! Decides whether a transfer replaces an ACL before its other changes, or after them.

use zooscope_protocol::{AclEntry, Refusal, ZnodePath};

use crate::acl::{ADMIN, CREATE, DELETE, READ, WRITE};
use crate::probe::{Answer, DirectoryRights, Probe};

/// Returns the console's rights in the znode under the ACL `new`, if the console may set that ACL,
/// gains a permission to write by it, and loses none. Returns `None` in all other cases, and if the
/// probe cannot tell.
pub(super) async fn widened_rights(
    probe: &mut impl Probe,
    path: &ZnodePath,
    new: &[AclEntry],
) -> Result<Option<DirectoryRights>, Refusal> {
    let Answer::Found(old, _) = probe.acl(path).await? else {
        return Ok(None);
    };
    // The probe tests an ACL by trying it out, and this call lets it find a directory for that.
    probe.directory_rights(path).await?;

    let before = permissions(probe, &old).await?;
    let after = permissions(probe, new).await?;
    let Some((before, after)) = before.zip(after) else {
        return Ok(None);
    };

    let gains = after & !before & (WRITE | CREATE | DELETE) != 0;
    let loses = before & !after & !ADMIN != 0;
    let rights = DirectoryRights {
        create: after & CREATE != 0,
        delete: after & DELETE != 0,
    };
    Ok((before & ADMIN != 0 && gains && !loses).then_some(rights))
}

/// Returns the permission bits that an ACL grants to the console, or `None` if one is unknown.
async fn permissions(probe: &mut impl Probe, acl: &[AclEntry]) -> Result<Option<u32>, Refusal> {
    let mut granted = 0;
    for permission in [READ, WRITE, CREATE, DELETE, ADMIN] {
        match probe.grants(acl, permission).await? {
            Some(true) => granted |= permission,
            Some(false) => {}
            None => return Ok(None),
        }
    }
    Ok(Some(granted))
}
