//! Names the process behind a session. A contender often lacks the host and port that another znode of its session has.

use std::net::IpAddr;

use zooscope_protocol::address::host_of;
use zooscope_protocol::{Confidence, LockKind, Member, MemberState, SessionId, ZnodePath};

use crate::holders::HolderRule;
use crate::members::{MemberKind, address_in, decode_identity, displayable};
use crate::recipes::{DetectedLock, is_presence_name};
use crate::revision::Revision;

/// A process registers soon after it connects, so its oldest znodes are enough. Lists read them for each member in each update.
const MAX_SCANNED: usize = 4;

/// Adds host and port to the names of members that lack them.
pub(super) fn with_addresses(revision: &Revision, mut members: Vec<Member>) -> Vec<Member> {
    for member in &mut members {
        member.identity = own_name(revision, member);

        let has_others = |session: &SessionId| revision.catalog.ephemerals.count(*session) > 1;
        if let Some(session) = member.session.filter(has_others) {
            member.identity = with_address(revision, session, member.identity.take());
        }
    }
    members
}

/// The best name that the znodes of a session give its process.
pub(super) fn process_name(revision: &Revision, session: SessionId) -> Option<String> {
    let znodes = revision.ephemerals(session).take(MAX_SCANNED);
    let members = znodes.filter_map(|(_, path)| revision.full().contender(path));
    let names =
        members.filter_map(|(.., member)| own_name(revision, &revision.visible_member(member)?));

    let best = names.min_by_key(|name| address_in(name.as_bytes()).is_none());
    with_address(revision, session, best)
}

/// The name in the data of a member, or else one that its lock gives it.
fn own_name(revision: &Revision, member: &Member) -> Option<String> {
    if member.identity.is_some() {
        return member.identity.clone();
    }

    let (path, lock) = revision.lock_around(&member.path)?;
    let is_of_application = lock.recipe.application.is_some();
    if is_of_application && lock.rule == HolderRule::Group(MemberKind::Ephemeral) {
        return displayable(&member.name);
    }

    // The leader of valkeyrie writes its value into the directory. That of Vault writes only a random id.
    let has_written =
        lock.kind == LockKind::Election && lock.rule.member_kind() == Some(MemberKind::GoLock);
    if !has_written || is_of_application {
        return None;
    }

    let directory = revision.tree.get(&path)?;
    let is_own = member.state == MemberState::Holding && directory.stat().mtime >= member.created;
    if !is_own {
        return None;
    }

    decode_identity(MemberKind::GoLock, "", directory.data())
}

fn with_address(revision: &Revision, session: SessionId, name: Option<String>) -> Option<String> {
    let has_address = |name: &String| address_in(name.as_bytes()).is_some();
    if name.as_ref().is_some_and(has_address) {
        return name;
    }

    let client = revision.session_report.client_address(session).map(host_of);
    let hosts = [name.as_deref(), client];

    let mut znodes = revision.ephemerals(session).take(MAX_SCANNED);
    let Some(address) = znodes.find_map(|(_, path)| registered_address(revision, path, hosts))
    else {
        return name;
    };

    // Curator writes the IP address of its host if the application gives it no name.
    let is_host = |name: &String| name.parse::<IpAddr>().is_ok() || host_of(&address) == name;
    Some(match name.filter(|name| !is_host(name)) {
        Some(name) => format!("{name} ({address})"),
        None => address,
    })
}

/// The address that a znode publishes for its owner. `hosts` are known to be the owner's.
fn registered_address(
    revision: &Revision,
    path: &ZnodePath,
    hosts: [Option<&str>; 2],
) -> Option<String> {
    // Most other znodes of a contender's session are contenders, too.
    let is_plain_lock =
        |lock: &DetectedLock| lock.kind != LockKind::Group && lock.recipe.application.is_none();
    if revision
        .lock_around(path)
        .is_some_and(|(_, lock)| is_plain_lock(lock))
    {
        return None;
    }

    let znode = revision.tree.get(path).filter(|znode| znode.readable())?;
    let is_of_application = revision.catalog.applications.owner(path).is_some();

    if let Some((_, lock, member)) = revision.full().contender(path) {
        let is_registry =
            lock.kind == LockKind::Group && lock.recipe.confidence != Confidence::Likely;
        if is_of_application || is_registry {
            return address_in(member.identity?.as_bytes()).map(str::to_owned);
        }
    }

    // In an unknown application, it may be the address of any server that the owner uses, or a key such as `order:12345`.
    let is_registration = path.segments().rev().skip(1).take(2).any(is_presence_name);
    let is_own = |address: &str| is_registration || hosts.contains(&Some(host_of(address)));

    let texts = [path.name().as_bytes(), znode.data()];
    texts.into_iter().find_map(|text| {
        let address = address_in(text)?;
        (is_of_application || address.as_bytes() == text && is_own(address))
            .then(|| address.to_owned())
    })
}
