//! The remedies for a lock.

use super::Wording;
use crate::SessionId;
use crate::action::remedy::{Advice, ClientPod, PodEvidence};
use crate::action::{Effect, Warning};
use crate::fact::Verbatim;

impl Wording for Advice {
    fn sentence(&self) -> String {
        match self {
            Self::AskToRelease { warnings } => join(Some(&Effect::HolderNotified), warnings),
            Self::StopClient {
                session,
                address,
                pod,
                timeout_ms,
                other_ephemerals,
                may_own_more,
                is_consumer,
            } => {
                stop_client(*session, address.as_ref(), *timeout_ms, *is_consumer)
                    + &pod.as_ref().map(stop_pod).unwrap_or_default()
                    + &also_deleted(*other_ephemerals, *may_own_more)
            }
            Self::AwaitExpiry {
                session,
                expiry_known,
                timeout_ms,
                other_ephemerals,
                may_own_more,
                is_consumer,
            } => {
                await_expiry(*session, *expiry_known, *timeout_ms, *is_consumer)
                    + &also_deleted(*other_ephemerals, *may_own_more)
            }
            Self::ForceRelease { warnings } => join(None, warnings),
            Self::Fix { blockage } => blockage.sentence(),
            Self::Unavailable { refusal } => refusal.to_string(),
        }
    }
}

fn join(effect: Option<&Effect>, warnings: &[Warning]) -> String {
    let mut sentences: Vec<String> = effect.into_iter().map(Effect::sentence).collect();
    sentences.extend(warnings.iter().map(Warning::sentence));
    sentences.join(" ")
}

fn stop_client(
    session: SessionId,
    address: Option<&Verbatim>,
    timeout_ms: Option<u32>,
    is_consumer: bool,
) -> String {
    let effect = match is_consumer {
        true => "The item goes back to the queue",
        false => "The lock is guaranteed to be free only",
    };
    let client = match address.map(Verbatim::text) {
        Some(address) => format!("The client of session {session} connects from {address}."),
        None => format!("No server reports the address of the client of session {session}."),
    };

    format!(
        "{client} {effect} after the process exits: immediately on a clean exit, or {} if it is killed.",
        within_timeout(timeout_ms)
    )
}

fn stop_pod(client_pod: &ClientPod) -> String {
    let ClientPod {
        pod,
        address,
        evidence,
    } = client_pod;
    let command = pod.delete_command();

    match evidence {
        _ if pod.has_ended => format!(
            " The pod {pod} had the address {address}, but has ended. Don't delete a new pod with the same name."
        ),
        PodEvidence::ConfirmedAddress => {
            format!(" Its address belongs to a pod: `{command}` stops all processes in it.")
        }
        PodEvidence::WrittenAddress => format!(
            " Its znode has the address {address} of a pod, but no connection confirms that. Check that the client runs there: \
             `{command}` stops all processes in it."
        ),
        PodEvidence::ContradictedAddress => format!(
            " Its znode has the address {address} of the pod {pod}, but it connects from neither that pod nor its node. It may run \
             in another Kubernetes cluster, or behind NAT."
        ),
        PodEvidence::Connection => format!(
            " Its connection comes from a pod, which may be a proxy. Check that the client runs there: `{command}` stops all \
             processes in it."
        ),
        PodEvidence::ConnectionWithOtherName => format!(
            " Its connection comes from the pod {pod}, which may be a proxy: the client calls itself by another name."
        ),
    }
}

fn await_expiry(
    session: SessionId,
    is_expiry_known: bool,
    timeout_ms: Option<u32>,
    is_consumer: bool,
) -> String {
    let held = if is_consumer { "item" } else { "lock" };
    let when = if is_expiry_known {
        "by itself".to_owned()
    } else {
        within_timeout(timeout_ms)
    };

    format!(
        "Session {session} has no connection to any server. Unless its client reconnects, it expires {when} and the next client \
         gets the {held}. Waiting may be enough."
    )
}

fn within_timeout(timeout_ms: Option<u32>) -> String {
    match timeout_ms {
        Some(millis) => format!("within its timeout of {} s", f64::from(millis) / 1_000.0),
        None => "within its timeout".to_owned(),
    }
}

fn also_deleted(other_ephemerals: u32, may_own_more: bool) -> String {
    let known = match other_ephemerals {
        0 => String::new(),
        1 => " 1 other ephemeral znode is deleted with the session.".to_owned(),
        count => format!(" {count} other ephemeral znodes are deleted with the session."),
    };

    match may_own_more {
        true => known + " The session may also hold locks in subtrees that are left out.",
        false => known,
    }
}
