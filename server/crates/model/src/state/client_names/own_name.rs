//! Finds the name that a member gives itself. Unless a library defines the format of the data, the
//! data may be any payload rather than a name.

use std::cell::LazyCell;

use zooscope_protocol::{LockKind, Member, MemberState, ZnodePath};

use super::{ClientName, ClientNames, is_ip_address};
use crate::recognize::holders::HolderRule;
use crate::recognize::members::{
    Directory, MemberKind, address_in, decode_identity, displayable, id_in_data, id_in_name,
    is_payload,
};
use crate::recognize::recipes::DetectedLock;

/// The number of other members with which a member's name is compared.
const MAX_COMPARED: usize = 4;

pub(super) fn find(
    names: ClientNames<'_>,
    lock_path: &ZnodePath,
    lock: &DetectedLock,
    member: &Member,
) -> Option<ClientName> {
    let text = match lock.rule {
        _ if lock.recipe.declared.is_some() => member.identity.clone(),
        HolderRule::Znode { .. } => member.identity.clone().filter(|text| !is_payload(text)),
        _ if lock.has_free_data() => {
            let directory = names.state.directory(lock_path)?;
            name_or_id(names, &directory, lock, member)
        }
        _ if member.identity.is_none() => {
            return name_in_directory(names, lock_path, lock, member);
        }
        _ if lock.kind == LockKind::Group && lock.recipe.application.is_none() => {
            member.identity.clone().filter(|text| !is_payload(text))
        }
        _ => member.identity.clone(),
    };
    let text = text?;
    let text = match id_among_namesakes(names, lock_path, lock, member, &text) {
        Some(id) => format!("{text} ({id})"),
        None => text,
    };
    Some(ClientName::new(text, &member.path))
}

/// Returns an id that distinguishes a member from another member with the same name. `None` if
/// there is no such member.
///
/// The contenders of a lock get an id only if all clients of the lock use the same name. Otherwise
/// a client's name would change whenever a namesake comes or goes.
fn id_among_namesakes(
    names: ClientNames<'_>,
    lock_path: &ZnodePath,
    lock: &DetectedLock,
    member: &Member,
    name: &str,
) -> Option<String> {
    const MAX_SEARCHED: usize = 32;

    // This is a group that belongs to no known application.
    let is_own_group = lock.kind == LockKind::Group && lock.recipe.application.is_none();
    let is_address = || is_ip_address(name) || address_in(name.as_bytes()).is_some();
    let is_shared = names
        .state
        .observations
        .clients
        .shares_name(lock_path, member);
    let has_namesakes = is_shared || is_own_group && !is_address();
    if !has_namesakes || member.identity.as_deref() != Some(name) {
        return None;
    }
    if is_shared {
        return Some(member.session?.to_string());
    }

    // A search for the text is much cheaper than decoding each member.
    let directory = names.state.directory(lock_path)?;
    let children = directory.znode.children().take(MAX_SEARCHED);
    let candidates = children.filter(|(child, znode)| {
        let is_in_data = || str::from_utf8(znode.data()).is_ok_and(|data| data.contains(name));
        znode.stat().owner() != member.session && (child.contains(name) || is_in_data())
    });
    let namesake = candidates
        .filter_map(|(child, _)| lock_path.child(child).ok())
        .filter(|path| !names.is_masked(path))
        .take(MAX_COMPARED)
        .filter_map(|path| lock.rule.member(&directory, &path))
        .find(|other| other.identity == member.identity)?;

    let distinct = |read: &dyn Fn(&Member) -> Option<String>| {
        // An id is useful only if the namesake does not have the same one.
        read(member).filter(|id| read(&namesake).as_ref() != Some(id))
    };
    let in_data = |member: &Member| id_in_data(directory.znode.child(&member.name)?.data());
    let in_name = |member: &Member| {
        id_in_name(&member.name, directory.znode).filter(|_| lock.has_free_data())
    };

    distinct(&in_data)
        .or_else(|| distinct(&in_name))
        .or_else(|| Some(member.session?.to_string()))
}

/// Whether the members of other sessions have the same text in their data.
pub(super) fn is_shared(
    names: ClientNames<'_>,
    lock_path: &ZnodePath,
    lock: &DetectedLock,
    member: &Member,
) -> bool {
    let Some(directory) = names.state.directory(lock_path) else {
        return false;
    };

    let others = other_members(names, &directory, lock, member, MAX_COMPARED);
    let is_same = |other: &Member| other.identity == member.identity;
    member.identity.is_some() && !others.is_empty() && others.iter().all(is_same)
}

/// Whether the name of each contender is just the text in its data.
pub(super) fn is_in_data(lock: &DetectedLock) -> bool {
    let is_queue = matches!(
        lock.rule,
        HolderRule::First { .. } | HolderRule::ReadWrite { .. }
    );
    is_queue && !lock.has_free_data() && !may_name_directory(lock)
}

fn may_name_directory(lock: &DetectedLock) -> bool {
    lock.kind == LockKind::Election && lock.rule.member_kind() == Some(MemberKind::GoLock)
}

/// Returns the name in a member's data. If the data is payload, or all members have the same text,
/// an id from the data or from the znode's name is preferred.
fn name_or_id(
    names: ClientNames<'_>,
    directory: &Directory<'_>,
    lock: &DetectedLock,
    member: &Member,
) -> Option<String> {
    // Decoding the data of each member is costly, and usually the first member already differs. So
    // the others are read only when needed.
    let first = LazyCell::new(|| other_members(names, directory, lock, member, 1));
    let others = LazyCell::new(|| other_members(names, directory, lock, member, MAX_COMPARED));
    let distinct = |read: &dyn Fn(&Member) -> Option<String>| {
        // `read` extracts a possible name from a member. The result is dropped if all other members
        // give the same one, because it then tells nobody apart.
        let own = read(member)?;
        let is_same = |other: &Member| read(other).as_ref() == Some(&own);
        let is_common =
            first.iter().all(is_same) && !others.is_empty() && others.iter().all(is_same);
        (!is_common).then_some(own)
    };

    let written = |member: &Member| member.identity.clone().filter(|text| !is_payload(text));
    let is_known = lock.recipe.application.is_some();
    let is_vague = |text: &str| !is_known && is_ip_address(text) || text.parse::<f64>().is_ok();
    let is_shared = names
        .state
        .observations
        .clients
        .shares_name(directory.path, member);
    let own = distinct(&written).filter(|_| !is_shared);
    if own.as_deref().is_some_and(|text| !is_vague(text)) {
        return own;
    }

    let in_data = |member: &Member| id_in_data(directory.znode.child(&member.name)?.data());
    let in_name = |member: &Member| {
        // A lock's only contender is named after the lock as often as after its process. So outside
        // groups, only an address counts as an id.
        let is_id =
            |id: &String| lock.kind == LockKind::Group || address_in(id.as_bytes()).is_some();
        id_in_name(&member.name, directory.znode).filter(is_id)
    };
    let id = distinct(&in_data).or_else(|| distinct(&in_name));

    // Several processes on one host may all write the name of that host.
    let is_host = |text: &String| lock.kind != LockKind::Group || is_ip_address(text);
    id.or(own)
        .or_else(|| is_known.then(|| displayable(&member.name))?)
        .or_else(|| written(member).filter(is_host))
}

/// The visible members of other sessions among the first `limit` members.
fn other_members(
    names: ClientNames<'_>,
    directory: &Directory<'_>,
    lock: &DetectedLock,
    member: &Member,
    limit: usize,
) -> Vec<Member> {
    let mut others = lock.rule.holders(directory, limit);
    if others.len() < limit {
        others.extend(lock.rule.waiters(directory, limit - others.len()));
    }

    others.retain(|other| other.session != member.session && !names.is_masked(&other.path));
    others
}

/// Returns the name that the leader of an election has written into the election's directory.
/// valkeyrie's leader writes its value there, while Vault's writes only a random id.
fn name_in_directory(
    names: ClientNames<'_>,
    lock_path: &ZnodePath,
    lock: &DetectedLock,
    member: &Member,
) -> Option<ClientName> {
    if !may_name_directory(lock) || lock.recipe.application.is_some() {
        return None;
    }

    let directory = names.visible.get(lock_path)?;
    let is_own = member.state == MemberState::Holding && directory.stat().mtime >= member.created;
    if !is_own {
        return None;
    }

    let text = decode_identity(MemberKind::GoLock, "", directory.data())?;
    Some(ClientName::new(text, lock_path))
}
