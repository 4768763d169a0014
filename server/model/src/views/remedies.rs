//! The remedies for a lock, the gentlest first. A remedy is offered if its action can be planned.

use zooscope_protocol::action::Warning;
use zooscope_protocol::fact::Statement;
use zooscope_protocol::remedy::{HolderRemedies, Remedy, RemedyKind};
use zooscope_protocol::{Action, Member, Plan, RefusalCode, ZnodePath};

use crate::plan::{cures, plan};
use crate::revision::Revision;

/// The remedies for the first holders of a lock, sorted by path, and the cures for the lock itself.
pub fn remedies(revision: &Revision, path: &ZnodePath) -> (Vec<HolderRemedies>, Vec<Remedy>) {
    const MAX_HOLDERS: usize = 20;

    let Some((lock, directory)) = revision.lock(path).zip(revision.full().directory(path)) else {
        return (Vec::new(), Vec::new());
    };

    let holders = revision.visible_members(lock.rule.holders(&directory, MAX_HOLDERS));
    let mut remedies: Vec<HolderRemedies> = holders
        .iter()
        .map(|holder| holder_remedies(revision, holder))
        .collect();
    remedies.sort_by(|a, b| a.path.cmp(&b.path));

    let cures = cures(revision.full(), path).into_iter();
    let cures = cures.map(|(target, blockage)| {
        remedy(revision, RemedyKind::Cure, &Action::Cure(target), |_| {
            Statement::from(Warning::Cure { blockage }).to_string()
        })
    });
    (remedies, cures.collect())
}

fn holder_remedies(revision: &Revision, holder: &Member) -> HolderRemedies {
    let remedies = vec![
        remedy(
            revision,
            RemedyKind::Revoke,
            &Action::Revoke(holder.into()),
            |plan| {
                join_sentences(
                    plan.effects
                        .iter()
                        .take(1)
                        .map(ToString::to_string)
                        .chain(plan.warnings.iter().map(ToString::to_string)),
                )
            },
        ),
        stop_client(revision, holder),
        remedy(
            revision,
            RemedyKind::Release,
            &Action::Release(holder.into()),
            |plan| join_sentences(plan.warnings.iter().take(1).map(ToString::to_string)),
        ),
    ];

    HolderRemedies {
        path: holder.path.clone(),
        remedies,
    }
}

fn remedy(
    revision: &Revision,
    kind: RemedyKind,
    action: &Action,
    why: impl FnOnce(&Plan) -> String,
) -> Remedy {
    match plan(revision.full(), "", action) {
        Ok(plan) => Remedy::offered(kind, why(&plan), action.target().cloned()),
        Err(refusal) => Remedy::refused(kind, refusal.to_string(), refusal.code),
    }
}

fn join_sentences(sentences: impl Iterator<Item = String>) -> String {
    sentences.collect::<Vec<_>>().join(" ")
}

/// Includes the client's address and the number of its ephemeral znodes.
fn stop_client(revision: &Revision, holder: &Member) -> Remedy {
    let Some(session) = holder.session else {
        let why = if holder.has_stat() {
            "the znode is persistent, so it remains when its client ends. Its data may show who created it"
        } else {
            "its client is unknown: the console has no READ permission for the znode, and no server has named its owner in `dump`"
        };
        return Remedy::refused(RemedyKind::Stop, why, RefusalCode::NotAllowed);
    };

    let info = revision.session_report.clients.get(&session);
    let client = info.and_then(|info| info.client.clone());
    let server = info.and_then(|info| info.server.clone());
    let current = revision.current_client(Some(session), holder.created);
    let is_disconnected = current.is_some_and(|info| info.connected == Some(false));
    let expires = info
        .and_then(|info| info.expires)
        .filter(|_| is_disconnected);

    let timeout = info.and_then(|info| info.timeout_ms).map_or_else(
        || "its timeout".to_owned(),
        |ms| format!("its timeout of {} s", f64::from(ms) / 1_000.0),
    );
    let ephemerals = revision.ephemeral_count(session);
    let others = match ephemerals.saturating_sub(1) {
        0 => String::new(),
        1 => " 1 other ephemeral znode is deleted with the session.".to_owned(),
        others => format!(" {others} other ephemeral znodes are deleted with the session."),
    };
    let why = if is_disconnected {
        let when = if expires.is_some() {
            "by itself".to_owned()
        } else {
            format!("within {timeout}")
        };

        format!(
            "Session {session} has no connection to any server. Unless its client reconnects, it expires {when} and the next client gets \
             the lock. Waiting may be enough.{others}"
        )
    } else {
        let address = match &client {
            Some(client) => format!("The client of session {session} connects from {client}."),
            None => format!("No server reports the address of the client of session {session}."),
        };
        format!(
            "{address} The lock is only certain to be free after the process has ended: at once if it exits normally, within {timeout} if it is \
             killed.{others}"
        )
    };

    Remedy {
        client,
        server,
        expires,
        ephemerals,
        ..Remedy::offered(RemedyKind::Stop, why, None)
    }
}
