//! Finds out whether a new ACL would lock the console out. Actions need READ and ADMIN, and the
//! mirror needs READ.

use zooscope_changes::{ADMIN, Probe, READ};
use zooscope_cluster::zookeeper::Credentials;
use zooscope_protocol::action::Warning;
use zooscope_protocol::{AclEntry, Refusal, ZnodePath};

use crate::actions::plan::passwords::digest_id;
use crate::config::Cluster;

/// Returns a warning if the console would or might lose its access to the znode at `path` with this
/// ACL.
pub(super) async fn lockout_warning(
    probe: &mut impl Probe,
    config: &Cluster,
    path: &ZnodePath,
    acl: &[AclEntry],
) -> Result<Option<Warning>, Refusal> {
    // To try an ACL, the probe must know a directory in which the console may create znodes.
    probe.directory_rights(path).await?;

    // `permissions` collects the bits that the console is known to lose.
    let mut permissions = 0;
    let mut is_certain = true;
    for permission in [READ, ADMIN] {
        match probe.grants(acl, permission).await? {
            Some(true) => {}
            Some(false) => permissions |= permission,
            None => is_certain = false,
        }
    }

    let has_one_login = config.mirror_access == config.action_access;
    if !has_one_login {
        let mirror_reads = mirror_can_read(probe, config, acl).await?;
        is_certain &= mirror_reads;

        // The mirror has its own login, and may still be able to read the znode when the session
        // for actions cannot.
        if permissions == READ || mirror_reads && permissions & READ != 0 {
            permissions &= !READ;
            is_certain = false;
        }
    }

    Ok(match permissions {
        0 => (!is_certain).then_some(Warning::ConsoleMayLoseAccess),
        _ => Some(Warning::ConsoleLosesAccess { permissions }),
    })
}

/// Whether the mirror's session is known to keep READ permission under this ACL.
///
/// The mirror never writes, so it cannot test the ACL with a trial transaction. `false` therefore
/// proves nothing: the mirror may be a super user, or have a mapped Kerberos name.
async fn mirror_can_read(
    probe: &mut impl Probe,
    config: &Cluster,
    acl: &[AclEntry],
) -> Result<bool, Refusal> {
    let mut readers = acl.to_vec();
    readers.retain(|entry| entry.permissions & READ != 0);

    let credentials = config.mirror_access.credentials.as_ref();
    if readers.iter().any(|entry| names_login(entry, credentials)) {
        return Ok(true);
    }

    // A trial transaction runs in the session for actions. Its result also holds for the mirror's
    // session only for identities that both share: the IP address and, if it is the same, the
    // certificate.
    let has_same_certificate = config.mirror_access.tls == config.action_access.tls;
    readers.retain(|entry| entry.scheme == "ip" || entry.scheme == "x509" && has_same_certificate);

    // A super user passes every ACL, which would say nothing about the mirror. So the result counts
    // only if the same session fails a trial whose ACL grants it nothing.
    Ok(!readers.is_empty()
        && probe.grants(&readers, READ).await? == Some(true)
        && probe.grants(&[], READ).await? == Some(false))
}

fn names_login(entry: &AclEntry, credentials: Option<&Credentials>) -> bool {
    match (entry.scheme.as_str(), credentials) {
        ("world", _) => true,
        ("digest", Some(Credentials::Digest { user, password })) => {
            entry.id == digest_id(user, password.expose())
        }
        ("sasl", Some(Credentials::DigestMd5 { user, .. })) => entry.id == *user,
        _ => false,
    }
}
