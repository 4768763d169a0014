//! Answers the requests that only a data directory can answer: the period and the gaps of its
//! files, each change with its session, and totals of the changes.

use std::collections::HashMap;
use std::time::{Duration, Instant};

use regex::bytes::RegexBuilder;
use tokio::sync::Semaphore;
use zooscope_cluster::FilesReader;
use zooscope_protocol::action::refusal::{ReadRefusal, RequestRefusal};
use zooscope_protocol::api::request::{
    ActivityRequest, DeletionsRequest, FilesRequest, FilesSentences, FilesSentencesRequest,
    LoggedChangesRequest, StartChecksRequest, TotalsRequest,
};
use zooscope_protocol::cluster::files::{
    ChangeKind, ChangePage, Deletion, FilesActivity, FilesSummary, LoggedChange, Total, TotalsBy,
};
use zooscope_protocol::cluster::startup::StartCheck;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::stream::view::SessionQuery;
use zooscope_protocol::{Bytes, Refusal, SessionId, Zxid};
use zooscope_replay::{Change, ChangeFilter, DataReader, DeleteCause, Effect, GroupBy, Position};

use super::{Read, Source, check_limit, in_background};
use crate::access::visibility::VisibleRevision;
use crate::app::VisibleCluster;

const DEFAULT_DEPTH: u8 = 2;
/// How long one page may spend looking up the names of ended sessions. Each lookup needs a past
/// revision. After this time, the remaining names are left out.
const MAX_NAMING_TIME: Duration = Duration::from_millis(500);
/// How many transactions before and after a change are searched for the name of the session that
/// made it.
const MAX_NAMING_DISTANCE: usize = 250_000;

/// Finds the client names that sessions have written into their lock znodes.
struct ClientNames<'a> {
    cluster: &'a VisibleCluster,
    files: &'a FilesReader,
    started: Instant,
    known: HashMap<SessionId, Option<String>>,
}

impl Read for FilesRequest {
    async fn answer(self, source: Source) -> Result<FilesSummary, Refusal> {
        let files = source.visible.files_or(ReadRefusal::NotDataDirectory)?;
        Ok(files.directory().summary().clone())
    }
}

impl Read for StartChecksRequest {
    async fn answer(self, source: Source) -> Result<Vec<StartCheck>, Refusal> {
        let files = source.visible.files_or(ReadRefusal::NotDataDirectory)?;
        Ok(files.start_checks().to_vec())
    }
}

impl Read for ActivityRequest {
    async fn answer(self, source: Source) -> Result<FilesActivity, Refusal> {
        scan(source, activity).await
    }
}

impl Read for DeletionsRequest {
    async fn answer(self, source: Source) -> Result<Vec<Deletion>, Refusal> {
        let limit = check_limit(self.limit, 20)?;
        let pattern = RegexBuilder::new(&regex::escape(&self.q))
            .case_insensitive(true)
            .build();
        let pattern = pattern.map_err(|_| RequestRefusal::InvalidParameter {
            name: Verbatim::new("q"),
            error: Verbatim::new("it is too long"),
        })?;

        scan(source, move |source, files| {
            let directory = files.directory();
            let found = directory.search_deletions(
                directory.last(),
                limit,
                |path| pattern.is_match(path),
                source.path_filter(),
            );

            let mut deletions = directory.describe(found, source.path_filter());
            ClientNames::new(&source.visible, files).add_to(&mut deletions);
            deletions
        })
        .await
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
        scan(source, move |source, files| {
            logged_changes(source, files, self, limit)
        })
        .await
    }
}

impl Read for TotalsRequest {
    async fn answer(self, source: Source) -> Result<Vec<Total>, Refusal> {
        let limit = check_limit(self.limit, 50)?;
        let depth = usize::from(self.depth.unwrap_or(DEFAULT_DEPTH));

        let mut totals = scan(source, move |source, files| {
            totals(source, files, self.by, depth)
        })
        .await?;
        totals.truncate(limit);
        Ok(totals)
    }
}

/// Runs a query that may read all changes. Only a few such queries run at once.
async fn scan<T: Send + 'static>(
    source: Source,
    query: impl FnOnce(&Source, &FilesReader) -> T + Send + 'static,
) -> Result<T, Refusal> {
    static SCANS: Semaphore = Semaphore::const_new(2);

    let permit = SCANS.acquire().await;
    in_background(move || {
        // The task owns the permit, because the query continues even if its caller is cancelled.
        let _permit = permit;
        let files = source.visible.files_or(ReadRefusal::NotDataDirectory)?;

        let answer = query(&source, files);
        files.check()?;
        Ok(answer)
    })
    .await
}

fn activity(source: &Source, files: &FilesReader) -> FilesActivity {
    let mut activity = if source.visible.visibility.hides_znodes() {
        files
            .directory()
            .activity(files.directory().last(), source.path_filter())
    } else {
        files.activity().clone()
    };

    let mut names = ClientNames::new(&source.visible, files);
    names.add_to(&mut activity.deletions);
    for writer in &mut activity.writers {
        writer.client = writer
            .session
            .and_then(|session| names.find(session, Zxid(i64::MAX)));
    }
    activity
}

/// Returns a page of changes, newest first. The page can have more than `limit` changes, because it
/// never splits a transaction.
fn logged_changes(
    source: &Source,
    files: &FilesReader,
    request: LoggedChangesRequest,
    limit: usize,
) -> ChangePage {
    let directory = files.directory();
    let end = directory.last();
    let until = match request.before {
        Some(before) => directory.at_zxid(Zxid(before.0.saturating_sub(1))),
        None => Some(end),
    };

    let mut page = ChangePage::default();
    let Some(until) = until else {
        return page;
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
        .filter(|change| source.visible.visibility.can_see(&change.path));

    let mut data = directory.data_reader();
    for change in visible {
        let last = page.items.last().map(|last| last.zxid);
        if page.items.len() >= limit && last != Some(change.zxid) {
            page.next = last;
            break;
        }

        page.items.push(to_logged_change(change, &mut data));
    }

    let mut names = ClientNames::new(&source.visible, files);
    for change in &mut page.items {
        change.client = names.find(change.session, change.zxid);
    }
    page
}

/// Sums up all changes, and returns the largest total first. Paths are cut off after `depth`
/// segments.
fn totals(source: &Source, files: &FilesReader, by: TotalsBy, depth: usize) -> Vec<Total> {
    let directory = files.directory();
    let filter = ChangeFilter::default();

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
            return totals.collect();
        }
    };

    let sums = directory
        .totals(&filter, group, source.path_filter())
        .into_iter();
    sums.map(Total::from).collect()
}

fn to_logged_change(change: Change, reader: &mut DataReader<'_>) -> LoggedChange {
    let mut start = |data| Bytes(reader.read(data, LoggedChange::DATA_BYTES).to_vec());

    LoggedChange {
        zxid: change.zxid,
        time: change.time,
        session: change.session,
        client: None,
        kind: change_kind(change.kind),
        path: change.path,
        size: change.after.map_or(0, |data| data.length.into()),
        before: change.before.map(&mut start),
        after: change.after.map(start),
    }
}

impl<'a> ClientNames<'a> {
    fn new(cluster: &'a VisibleCluster, files: &'a FilesReader) -> Self {
        Self {
            cluster,
            files,
            started: Instant::now(),
            known: HashMap::new(),
        }
    }

    fn add_to(&mut self, deletions: &mut [Deletion]) {
        for deletion in deletions {
            deletion.client = self.find(deletion.session, deletion.last.zxid);
        }
    }

    fn find(&mut self, session: SessionId, near: Zxid) -> Option<String> {
        if let Some(known) = self.known.get(&session) {
            return known.clone();
        }

        let has_time = self.started.elapsed() < MAX_NAMING_TIME;
        let name = client_name(&self.cluster.revision(), session)
            .or_else(|| has_time.then(|| self.earlier_name(session, near))?);
        self.known.insert(session, name.clone());
        name
    }

    /// Returns the name that a session had when it created an ephemeral znode near the transaction
    /// `near`.
    fn earlier_name(&self, session: SessionId, near: Zxid) -> Option<String> {
        let Self { cluster, files, .. } = self;
        let near = files.directory().at_zxid(near)?.0;
        let filter = ChangeFilter {
            session: Some(session),
            from: Some(
                files
                    .computed_from()
                    .max(Position(near.saturating_sub(MAX_NAMING_DISTANCE))),
            ),
            until: Some(
                files
                    .directory()
                    .last()
                    .min(Position(near + MAX_NAMING_DISTANCE)),
            ),
            ..ChangeFilter::default()
        };

        let creation = files.directory().changes(&filter).find(|change| {
            matches!(change.kind, Effect::Created)
                && change.ephemeral_owner.is_some()
                && cluster.visibility.can_see_data(&change.path)
        })?;
        client_name(&cluster.revision_of(files, creation.position), session)
    }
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
