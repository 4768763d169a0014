//! The remedies for a lock or a taken item, the gentlest first. A remedy is offered if its action
//! can be planned.

use zooscope_protocol::action::refusal::LockRefusal;
use zooscope_protocol::action::remedy::{
    Advice, ClientPod, HolderRemedies, PodEvidence, Remedy, RemedyKind,
};
use zooscope_protocol::action::{GiveBack, ReturnPosition, Warning};
use zooscope_protocol::cluster::notice::WHITELIST;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::tree::location::AddressSource;
use zooscope_protocol::tree::queue::Claim;
use zooscope_protocol::zookeeper::address::routable_host;
use zooscope_protocol::{Action, Member, Refusal, Target, ZnodePath};

use crate::plan::{assess, fixes};
use crate::revision::Revision;

/// The remedies for the first holders of a lock, sorted by path, and the fixes for the lock itself.
pub fn remedies(revision: &Revision, path: &ZnodePath) -> (Vec<HolderRemedies>, Vec<Remedy>) {
    const MAX_HOLDERS: usize = 20;

    let Some((lock, directory)) = revision.lock(path).zip(revision.full().directory(path)) else {
        return (Vec::new(), Vec::new());
    };

    let has_ended = lock.rule.lease_ended_at(&directory, revision.at).is_some();
    let max_holders = if revision.is_group(path) || has_ended {
        0
    } else {
        MAX_HOLDERS
    };
    let holders = revision.visible_members(lock.rule.holders(&directory, max_holders));
    let mut remedies: Vec<HolderRemedies> = holders
        .iter()
        .map(|holder| holder_remedies(revision, holder))
        .collect();
    remedies.sort_by(|a, b| a.path.cmp(&b.path));
    // If one znode lists several holders, they all have the same path.
    remedies.dedup_by(|a, b| a.path == b.path);

    let fix = |(target, blockage)| {
        let advice = assess(revision.full(), &Action::Fix(Target::clone(&target)))
            .map(|_| Advice::Fix { blockage });
        remedy(RemedyKind::Fix, advice, target)
    };
    let fixes = fixes(revision.full(), path).into_iter().map(fix);

    (remedies, fixes.collect())
}

fn holder_remedies(revision: &Revision, holder: &Member) -> HolderRemedies {
    let revoke = assess(revision.full(), &Action::Revoke(holder.into()))
        .map(|warnings| Advice::AskToRelease { warnings });
    let release = assess(revision.full(), &Action::Release(holder.into())).map(|mut warnings| {
        // Keep only the first warning, which describes how the old holder reacts.
        warnings.truncate(1);
        Advice::ForceRelease { warnings }
    });

    HolderRemedies {
        path: holder.path.clone(),
        remedies: vec![
            remedy(RemedyKind::Revoke, revoke, holder.into()),
            stop_client(revision, holder),
            remedy(RemedyKind::Release, release, holder.into()),
        ],
    }
}

/// The remedies for the first claims, sorted by path.
pub(super) fn claim_remedies(revision: &Revision, claims: &[Claim]) -> Vec<HolderRemedies> {
    const MAX_CLAIMS: usize = 5;

    let of_claim = |claim: &Claim| {
        let target = Target::from(claim.item.as_ref()?);
        let action = Action::GiveBack(GiveBack {
            target: target.clone(),
            to: ReturnPosition::Same,
            force: true,
        });
        let give_back = assess(revision.full(), &action).map(|mut warnings| {
            warnings.retain(|warning| matches!(warning, Warning::ProcessedTwice { .. }));
            Advice::ForceRelease { warnings }
        });

        Some(HolderRemedies {
            path: claim.consumer.path.clone(),
            remedies: vec![
                stop_client(revision, &claim.consumer),
                remedy(RemedyKind::Release, give_back, target),
            ],
        })
    };

    let mut remedies = Vec::from_iter(claims.iter().take(MAX_CLAIMS).filter_map(of_claim));
    remedies.sort_by(|a, b| a.path.cmp(&b.path));
    remedies
}

fn remedy(kind: RemedyKind, advice: Result<Advice, Refusal>, target: Target) -> Remedy {
    match advice {
        Ok(advice) => Remedy::offered(kind, advice, Some(target)),
        Err(refusal) => Remedy::refused(kind, refusal),
    }
}

/// Builds the remedy of stopping the client. It includes the client's address, its pod, and the
/// number of its ephemeral znodes.
fn stop_client(revision: &Revision, holder: &Member) -> Remedy {
    let Some(session) = holder.session else {
        let refusal = if holder.has_stat() {
            LockRefusal::HolderIsPersistent
        } else {
            LockRefusal::HolderSessionUnknown
        };
        return Remedy::refused(RemedyKind::Stop, refusal.into());
    };

    let missing = &revision.observations.missing_sessions;
    if missing.is_gone(session, revision.at) {
        return Remedy::refused(RemedyKind::Stop, LockRefusal::HolderSessionGone.into());
    }

    let info = revision.session_report.clients.get(&session);
    let client = info.and_then(|info| info.client.clone());
    let server = info.and_then(|info| info.server.clone());
    let current = revision.current_client(Some(session), holder.created);
    let is_disconnected = current.is_some_and(|info| info.connected == Some(false));
    let expires = match info {
        Some(info) if is_disconnected => info.expires,
        _ => None,
    };

    let timeout_ms = info.and_then(|info| info.timeout_ms);
    let ephemerals = revision.ephemeral_count(session);
    let other_ephemerals = ephemerals.saturating_sub(1);
    let is_consumer = revision.queue_by_claim.contains_key(&holder.path);
    let may_own_more = revision.info.has_left_out_subtrees;

    // If the pod is only known from the past, its name may belong to a successor by now.
    let can_stop_pod = !is_disconnected && !revision.is_recorded;
    let pod = client_pod(holder, client.as_deref()).filter(|_| can_stop_pod);
    let why = if is_disconnected {
        Advice::AwaitExpiry {
            session,
            expiry_known: expires.is_some(),
            timeout_ms,
            other_ephemerals,
            may_own_more,
            is_consumer,
        }
    } else {
        Advice::StopClient {
            session,
            address: client.as_deref().map(Verbatim::new),
            pod: pod.clone(),
            timeout_ms,
            other_ephemerals,
            may_own_more,
            is_consumer,
        }
    };

    let needs_whitelist = client.is_none() && revision.session_report.are_clients_refused();
    Remedy {
        client,
        whitelist: needs_whitelist.then(|| WHITELIST.to_owned()),
        command: pod.as_ref().and_then(ClientPod::stop_command),
        pod,
        server,
        expires,
        timeout_ms,
        ephemerals,
        ..Remedy::offered(RemedyKind::Stop, why, None)
    }
}

fn client_pod(holder: &Member, connection: Option<&str>) -> Option<ClientPod> {
    let location = holder.location.as_deref()?;
    let pod = location.pod.clone()?;

    // Check whether the client's name agrees with the pod. A client without a name of its own
    // counts as agreeing. A name that mentions neither the pod nor its address may be that of a
    // different host.
    let name = holder.identity.as_deref().unwrap_or(&pod.name);
    let is_named_after_pod =
        contains_word(name, &pod.name) || contains_word(name, &location.address.to_string());

    let has_connection = connection.and_then(routable_host).is_some();
    let is_contradicted = location.foreign_address(connection).is_some();

    let evidence = match location.source {
        AddressSource::Znode if is_contradicted => PodEvidence::ContradictedAddress,
        AddressSource::Znode if has_connection => PodEvidence::ConfirmedAddress,
        AddressSource::Znode => PodEvidence::WrittenAddress,
        AddressSource::Connection if is_named_after_pod => PodEvidence::Connection,
        AddressSource::Connection => PodEvidence::ConnectionWithOtherName,
    };
    Some(ClientPod {
        pod,
        address: location.address,
        evidence,
    })
}

/// Whether a text contains a whole word: `7@web-1` contains `web-1`, but `web-12` does not.
fn contains_word(text: &str, word: &str) -> bool {
    text.split_once(word).is_some_and(|(before, after)| {
        !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric)
    })
}
