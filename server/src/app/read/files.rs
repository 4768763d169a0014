//! What only a data directory knows: its period and gaps, each change with its session, and their totals.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use zooscope_cluster::FilesReader;
use zooscope_protocol::action::refusal::ReadRefusal;
use zooscope_protocol::files::{
    ChangeKind, ChangePage, FilesSummary, LoggedChange, Total, TotalsBy,
};
use zooscope_protocol::request::{
    FilesRequest, FilesSentences, FilesSentencesRequest, LoggedChangesRequest, TotalsRequest,
};
use zooscope_protocol::view::SessionQuery;
use zooscope_protocol::{Bytes, Refusal, SessionId, Timestamp, Zxid};
use zooscope_replay::{Change, ChangeFilter, DeleteCause, Effect, GroupBy};

use super::{Read, Source, check_limit, in_background};
use crate::access::visibility::VisibleRevision;
use crate::app::VisibleCluster;

const DEFAULT_DEPTH: u8 = 2;
/// The name of an ended session needs a revision of the past. After this time, a page leaves out further names.
const MAX_NAMING_TIME: Duration = Duration::from_millis(500);

impl Read for FilesRequest {
    async fn answer(self, source: Source) -> Result<FilesSummary, Refusal> {
        let files = source
            .unredacted
            .files()
            .ok_or(ReadRefusal::NotDataDirectory)?;
        Ok(files.directory().summary().clone())
    }
}

impl Read for FilesSentencesRequest {
    async fn answer(self, source: Source) -> Result<FilesSentences, Refusal> {
        let summary = FilesRequest {}.answer(source).await?;
        Ok(FilesSentences(summary.notes()))
    }
}

impl Read for LoggedChangesRequest {
    async fn answer(self, source: Source) -> Result<ChangePage, Refusal> {
        let limit = check_limit(self.limit, 50)?;
        in_background(move || logged_changes(&source, self, limit)).await
    }
}

impl Read for TotalsRequest {
    async fn answer(self, source: Source) -> Result<Vec<Total>, Refusal> {
        let limit = check_limit(self.limit, 50)?;
        let depth = usize::from(self.depth.unwrap_or(DEFAULT_DEPTH));

        let mut totals = in_background(move || totals(&source, self.by, depth)).await?;
        totals.truncate(limit);
        Ok(totals)
    }
}

/// At least `limit` changes if there are so many, the newest first. Blocks.
fn logged_changes(
    source: &Source,
    request: LoggedChangesRequest,
    limit: usize,
) -> Result<ChangePage, Refusal> {
    let (files, end) = source
        .visible
        .files()
        .ok_or(ReadRefusal::NotDataDirectory)?;
    let directory = files.directory();
    let until = match request.before {
        Some(before) => directory.at_zxid(Zxid(before.0.saturating_sub(1))),
        None => Some(end),
    };

    let mut page = ChangePage::default();
    let Some(until) = until else {
        return Ok(page);
    };

    let filter = ChangeFilter {
        path: request.path,
        subtree: request.subtree,
        session: request.session,
        from: None,
        until: Some(until.min(end)),
    };
    let visible = directory
        .changes(&filter)
        .filter(|change| source.visible.visibility.can_see(change.path));

    for change in visible {
        let last = page.items.last().map(|last| last.zxid);
        if page.items.len() >= limit && last != Some(change.zxid) {
            page.next = last;
            break;
        }

        let time = directory.step(change.position).time;
        page.items.push(to_logged_change(&change, time));
    }

    add_client_names(&source.visible, files, &mut page.items);
    Ok(page)
}

/// The sums of all changes, the largest first. Paths are cut after `depth` names. Blocks.
fn totals(source: &Source, by: TotalsBy, depth: usize) -> Result<Vec<Total>, Refusal> {
    let (files, end) = source
        .visible
        .files()
        .ok_or(ReadRefusal::NotDataDirectory)?;
    let directory = files.directory();
    let filter = ChangeFilter {
        until: Some(end),
        ..ChangeFilter::default()
    };

    let group = match by {
        TotalsBy::Path => GroupBy::Path { depth },
        TotalsBy::Session => GroupBy::Session,
        TotalsBy::Error => {
            let failures = directory.failures(&filter).into_iter();
            let totals = failures.map(|(code, count)| Total {
                error: Some(code),
                writes: count,
                ..Total::default()
            });
            return Ok(totals.collect());
        }
    };

    let sums = directory
        .totals(&filter, group, source.path_filter())
        .into_iter();
    let totals = sums.map(|sum| Total {
        path: sum.path,
        session: sum.session,
        error: None,
        writes: sum.creates + sum.writes + sum.deletes,
        created: sum.creates,
        deleted: sum.deletes,
        bytes: sum.bytes_written,
    });
    Ok(totals.collect())
}

fn to_logged_change(change: &Change<'_>, time: Timestamp) -> LoggedChange {
    let start = |data: &[u8]| Bytes(data[..data.len().min(LoggedChange::DATA_BYTES)].to_vec());

    LoggedChange {
        zxid: change.zxid,
        time,
        session: change.session,
        client: None,
        kind: change_kind(change.kind),
        path: change.path.clone(),
        size: change.after.map_or(0, |data| data.len() as u64),
        before: change.before.map(start),
        after: change.after.map(start),
    }
}

fn add_client_names(cluster: &VisibleCluster, files: &FilesReader, changes: &mut [LoggedChange]) {
    let started = Instant::now();
    let newest = cluster.revision();
    let mut names = HashMap::new();

    for change in changes {
        let session = change.session;
        let name = names.entry(session).or_insert_with(|| {
            let has_time = started.elapsed() < MAX_NAMING_TIME;
            client_name(&newest, session)
                .or_else(|| has_time.then(|| earlier_name(cluster, files, session))?)
        });
        change.client.clone_from(name);
    }
}

/// The name of a session when it last created an ephemeral znode.
fn earlier_name(
    cluster: &VisibleCluster,
    files: &FilesReader,
    session: SessionId,
) -> Option<String> {
    let filter = ChangeFilter {
        session: Some(session),
        from: Some(files.from()),
        until: Some(files.until()),
        ..ChangeFilter::default()
    };
    let creation = files.directory().changes(&filter).find(|change| {
        matches!(change.kind, Effect::Created)
            && change.ephemeral_owner.is_some()
            && cluster.visibility.can_see_data(change.path)
    })?;

    client_name(&cluster.revision_of(files, creation.position), session)
}

fn client_name(revision: &VisibleRevision, session: SessionId) -> Option<String> {
    revision.get(&SessionQuery(session)).session?.identity
}

fn change_kind(effect: Effect) -> ChangeKind {
    match effect {
        Effect::Created => ChangeKind::Created,
        Effect::DataSet => ChangeKind::DataSet,
        Effect::AclSet => ChangeKind::AclSet,
        Effect::Deleted(DeleteCause::Owner | DeleteCause::Client | DeleteCause::OtherSession) => {
            ChangeKind::Deleted
        }
        Effect::Deleted(DeleteCause::SessionClosed) => ChangeKind::SessionClosed,
        Effect::Deleted(DeleteCause::SessionExpired) => ChangeKind::SessionExpired,
        Effect::Deleted(DeleteCause::Server) => ChangeKind::Removed,
    }
}
