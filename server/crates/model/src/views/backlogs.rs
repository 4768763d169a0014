//! Shows the backlogs of applications as queues. Unlike the items of a real queue, the pieces of a
//! backlog are spread over directories, and are taken in any order.

use zooscope_protocol::{
    Bytes, Confidence, Item, Queue, QueueKind, QueueState, RecipeNames, ZnodePath,
};

use super::queue_state::fault_state;
use crate::recognize::recipes::Symptom;
use crate::revision::Revision;
use crate::saturating_u32;
use crate::tree::Znode;

pub(super) fn backlog_paths(revision: &Revision) -> impl Iterator<Item = &ZnodePath> {
    backlogs(revision).map(|backlog| &backlog.about)
}

pub(super) fn backlog_queue(revision: &Revision, path: &ZnodePath) -> Option<Queue> {
    let backlog = backlogs(revision).find(|backlog| backlog.about == *path)?;
    let protection =
        revision
            .catalog
            .applications
            .protection(&revision.full().tree, path, revision.at)?;
    let oldest = pieces(revision, backlog).next();

    // The backlog has more pieces than are listed, and the unlisted ones may be hidden from the
    // reader. So they are counted only if no znode below this path is hidden.
    let unlisted = backlog
        .count
        .saturating_sub(saturating_u32(backlog.work.len()));
    let unlisted = if revision.hides_znodes_below(path) {
        0
    } else {
        unlisted
    };

    let findings = revision.findings().at(path);
    Some(Queue {
        path: path.clone(),
        kind: QueueKind::Fifo,
        recipe: RecipeNames::one(&format!("{}.Backlog", backlog.application)),
        application: Some(backlog.application.to_owned()),
        confidence: Confidence::Certain,
        depth: saturating_u32(pieces(revision, backlog).count()).saturating_add(unlisted),
        oldest: oldest.map(|(_, znode)| znode.stat().ctime),
        protection: Some(Box::new(protection.into())),
        state: fault_state(revision, &findings).or(Some(QueueState::NotKnownYet)),
        findings,
        ..Queue::default()
    })
}

/// Returns the items of a backlog, the oldest first. The name of an item is its path relative to
/// the backlog.
pub(super) fn backlog_items<'a>(
    revision: &'a Revision,
    path: &'a ZnodePath,
) -> Option<impl Iterator<Item = Item>> {
    let backlog = backlogs(revision).find(|backlog| backlog.about == *path)?;

    Some(pieces(revision, backlog).map(move |(piece, znode)| {
        let stat = znode.stat();
        let names: Vec<&str> = piece.segments().skip(path.depth()).collect();
        let preview = znode.data().iter().take(Item::PREVIEW_BYTES);

        Item {
            attempts: None,
            path: piece.clone(),
            name: names.join("/"),
            rank: format!("{:020}", stat.czxid.0),
            size: u32::try_from(stat.data_length).unwrap_or_default(),
            created: stat.ctime,
            preview: Bytes(preview.copied().collect()),
            czxid: stat.czxid,
            version: stat.version,
            ..Item::default()
        }
    }))
}

fn backlogs(revision: &Revision) -> impl Iterator<Item = &Symptom> {
    let symptoms = revision
        .observations
        .symptoms
        .iter()
        .map(|observed| &observed.symptom);
    symptoms.filter(|symptom| {
        revision.queue(&symptom.about).is_none() && pieces(revision, symptom).next().is_some()
    })
}

/// Returns the pieces of a backlog, except those that are hidden or were finished since the last
/// tick.
fn pieces<'a>(
    revision: &'a Revision,
    backlog: &'a Symptom,
) -> impl Iterator<Item = (&'a ZnodePath, &'a Znode)> {
    backlog
        .work
        .iter()
        .filter_map(|path| Some((path, revision.tree.get(path)?)))
}
