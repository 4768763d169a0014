//! Replacing the ACL of a znode, or those of a subtree.

use std::collections::BTreeSet;
use std::net::IpAddr;

use zooscope_protocol::action::refusal::AclRefusal;
use zooscope_protocol::action::{AclGrant, Effect, Guard, SetAcl, SubtreeChange, Warning};
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{AclEntry, Refusal, Step, Target};

use super::checks::{current_znode, expected_znode, identity_guards};
use super::draft::Draft;
use super::left_out::check_whole;
use super::protection::check_change;
use super::subtree::{CheckedTree, recipe_warnings};
use crate::saturating_u32;
use crate::state::ClusterState;

/// The bit of the ADMIN permission, which is needed to change an ACL again.
const ADMIN: u32 = 16;

/// The length of a SHA-1 hash in Base64. Servers can be configured to use longer hashes.
const MIN_HASH_LENGTH: usize = 28;
/// The maximum size, as JSON, of an ACL that is set on a whole subtree. A job stores the ACL once
/// for each znode.
const MAX_TREE_ACL_BYTES: usize = 4 * 1024;

pub(super) fn set_acl(state: &ClusterState, action: &SetAcl) -> Result<Draft, Refusal> {
    let SetAcl {
        target,
        acl_version,
        acl,
    } = action;

    // ZooKeeper treats -1 as any version.
    if *acl_version < 0 {
        return Err(AclRefusal::NegativeAclVersion.into());
    }

    let draft = set_acl_part(state, action)?;
    current_znode(state, target)?;
    let warnings = check_change(state, &target.path)?;

    let mut guards = identity_guards(target);
    guards.push(Guard::SameAclVersion {
        version: *acl_version,
    });

    Ok(Draft {
        guards,
        warnings,
        effects: effects(acl),
        ..draft
    })
}

/// Creates a draft with only the step that sets the ACL. That step does not depend on the data of
/// the znode.
fn set_acl_part(state: &ClusterState, action: &SetAcl) -> Result<Draft, Refusal> {
    let SetAcl {
        target: Target { path, czxid, .. },
        acl_version,
        acl,
    } = action;
    check_acl(acl)?;

    let znode = state
        .tree
        .get(path)
        .filter(|znode| znode.stat().czxid == *czxid)
        .ok_or_else(|| AclRefusal::AclTargetDeleted { path: path.into() })?;

    Ok(Draft {
        steps: vec![Step::SetAcl {
            path: path.clone(),
            acl_version: *acl_version,
            acl: acl.clone(),
        }],
        identities: vec![expected_znode(path, znode)],
        ..Draft::for_znode(path)
    })
}

/// Checks that the ACL of a znode can be set for everything below it, too, and describes the
/// subtree.
///
/// # Errors
/// If the top znode is missing, changed, reserved or a member of a lock or queue. Also if the ACL
/// is invalid or too large, or the subtree has more than [`SetAcl::MAX_ZNODES`] znodes or a
/// left-out part.
pub fn acl_tree<'a>(state: &'a ClusterState, action: &SetAcl) -> Result<CheckedTree<'a>, Refusal> {
    let SetAcl {
        target,
        acl_version: _,
        acl,
    } = action;
    let path = &target.path;
    check_acl(acl)?;

    // Serialising an ACL cannot fail.
    let bytes = serde_json::to_vec(acl).unwrap_or_default().len();
    if bytes > MAX_TREE_ACL_BYTES {
        return Err(AclRefusal::SubtreeAclTooLarge {
            size: saturating_u32(bytes),
            max_size: saturating_u32(MAX_TREE_ACL_BYTES),
        }
        .into());
    }

    let root = current_znode(state, target)?;
    check_whole(state, path)?;
    let mut warnings = check_change(state, path)?;
    if root.descendants() >= SetAcl::MAX_ZNODES as u64 {
        return Err(AclRefusal::TooManyAcls { path: path.into() }.into());
    }

    let znodes: Vec<_> = state.tree.subtree(path).collect();
    // Unlike a deletion, a new ACL takes no lock away from its holder, so locks in use are allowed.
    warnings.extend(recipe_warnings(state, &znodes, SubtreeChange::SetAcl));

    let unreadable = znodes.iter().filter(|(_, znode)| !znode.readable()).count();
    if unreadable > 0 {
        let count = saturating_u32(unreadable);
        warnings.push(Warning::UnreadableZnodes { count });
    }

    Ok(CheckedTree {
        znodes,
        warnings,
        effects: effects(acl),
    })
}

fn check_acl(acl: &[AclEntry]) -> Result<(), Refusal> {
    let mut known = BTreeSet::new();
    for entry in acl {
        check_entry(entry)?;
        if !known.insert((&entry.scheme, &entry.id)) {
            return Err(AclRefusal::DuplicateGrantee {
                grantee: grantee(entry),
            }
            .into());
        }
    }

    if acl.iter().any(|entry| entry.permissions & ADMIN != 0) {
        return Ok(());
    }

    Err(AclRefusal::NoAdminEntry.into())
}

fn check_entry(entry: &AclEntry) -> Result<(), Refusal> {
    let AclEntry {
        scheme,
        id,
        permissions,
    } = entry;
    // There are five permission bits, and at least one must be set.
    if !(1..=31).contains(permissions) {
        return Err(AclRefusal::BadAclPermissions {
            grantee: grantee(entry),
        }
        .into());
    }

    let is_word = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.');
    let refusal = match scheme.as_str() {
        "world" if id != "anyone" => AclRefusal::BadWorldId,
        "ip" if !is_ip_range(id) => AclRefusal::BadIpId,
        "digest" => return check_digest(entry),
        "auth" => AclRefusal::AuthSchemeNotAllowed,
        "" | "super" | "password" => AclRefusal::UnusableScheme,
        scheme if !scheme.chars().all(is_word) => AclRefusal::BadSchemeName,
        _ if id.is_empty() || id.chars().any(char::is_control) => AclRefusal::BadAclId,
        _ => return Ok(()),
    };

    Err(refusal.into())
}

/// Refuses hashes that ZooKeeper has redacted, and passwords that were sent instead of a hash.
fn check_digest(entry: &AclEntry) -> Result<(), Refusal> {
    let (user, hash) = entry.id.split_once(':').unwrap_or_default();
    if !user.is_empty() && matches!(hash, "x" | "…") {
        return Err(AclRefusal::HashWithheld {
            grantee: grantee(entry),
        }
        .into());
    }

    let is_base64 = |c: char| c.is_ascii_alphanumeric() || matches!(c, '+' | '/' | '=');
    if user.is_empty() || hash.len() < MIN_HASH_LENGTH || !hash.chars().all(is_base64) {
        return Err(AclRefusal::BadDigestId.into());
    }

    Ok(())
}

fn is_ip_range(id: &str) -> bool {
    let (address, bits) = id
        .split_once('/')
        .map_or((id, None), |(address, bits)| (address, Some(bits)));
    let Ok(address) = address.parse::<IpAddr>() else {
        return false;
    };
    let max_bits = if address.is_ipv4() { 32 } else { 128 };
    bits.is_none_or(|bits| bits.parse::<u8>().is_ok_and(|bits| bits <= max_bits))
}

fn effects(acl: &[AclEntry]) -> Vec<Effect> {
    let entries = acl.iter().map(AclGrant::from).collect();
    vec![Effect::NewAcl { entries }]
}

/// Returns the identity to which an ACL entry grants permissions, without any password hash.
fn grantee(entry: &AclEntry) -> Verbatim {
    AclGrant::from(entry).grantee
}
