//! Finds the items of a queue that match a filter, for the list of items and for the plans of jobs.

use std::fmt::Display;
use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};

use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use zooscope_model::Revision;
pub(crate) use zooscope_model::views::ItemSelection;
use zooscope_model::views::{ItemFilter, ItemScan, ItemSelectionQuery};
use zooscope_protocol::action::job::QueueFilter;
use zooscope_protocol::action::refusal::RequestRefusal;
use zooscope_protocol::fact::Verbatim;
use zooscope_protocol::{Refusal, ZnodePath};

use super::{VisibleCluster, in_background};
use crate::access::visibility::{VisibleRevision, VisibleRevisions};

/// More threads would take the processors from the mirror, and gain little.
static SCAN_THREADS: LazyLock<usize> = LazyLock::new(|| {
    std::thread::available_parallelism()
        .map_or(1, usize::from)
        .min(4)
});

const MAX_PARAMETER_CHARS: usize = 1024;
/// How long a plan reads long data. It must be answered before the timeout of its route.
const PLAN_READ_TIME: Duration = Duration::from_mins(5);

/// Selects the items for a job, among those of `revision` that the caller may see. `revision` is
/// not restricted yet. Long data is read from ZooKeeper.
///
/// # Errors
/// If there is no such queue, or if the filter is blank or invalid.
pub(crate) async fn select_items(
    visible: &VisibleCluster,
    revision: Arc<Revision>,
    filter: &QueueFilter,
    max_targets: usize,
) -> Result<ItemSelection, Refusal> {
    // The shared cache may have a newer revision than the one on which the job is planned.
    let cached = visible.revision();
    let revision = if cached.id() == revision.id {
        cached
    } else {
        let visibility = visible.visibility.clone();
        in_background(move || Ok(VisibleRevisions::default().get(revision, &visibility))).await?
    };

    let newest = filter.newest;
    scan_items(
        visible,
        revision,
        filter.clone(),
        PLAN_READ_TIME,
        move |revision, scan| {
            Ok(revision.get(&ItemSelectionQuery {
                scan,
                newest,
                max_targets,
            }))
        },
    )
    .await
}

/// Runs `query` on another thread. It returns `None` if there is no such queue. Long data is read
/// for at most `read_time`.
pub(super) async fn scan_items<T: Send + 'static>(
    visible: &VisibleCluster,
    revision: Arc<VisibleRevision>,
    filter: QueueFilter,
    read_time: Duration,
    query: impl FnOnce(&VisibleRevision, ItemScan<'_>) -> Result<Option<T>, Refusal> + Send + 'static,
) -> Result<T, Refusal> {
    let visible = visible.clone();
    let runtime = Handle::current();

    // Reading ends when the request is dropped.
    let dropped = CancellationToken::new();
    let _guard = dropped.clone().drop_guard();
    let deadline = Instant::now() + read_time;

    in_background(move || {
        // An item that cannot be read is counted in the answer, so the error is not returned.
        let read_data = |path: &ZnodePath| {
            if dropped.is_cancelled() || Instant::now() >= deadline {
                return None;
            }

            let read =
                async { tokio::time::timeout_at(deadline.into(), visible.read_data(path)).await };
            let (data, stat) = runtime
                .block_on(dropped.run_until_cancelled(read))?
                .ok()?
                .ok()?;
            Some((data.unwrap_or_default(), stat))
        };

        let item_filter = parse_filter(&filter)?;
        let scan = ItemScan {
            queue: &filter.queue,
            filter: &item_filter,
            now: visible.now(),
            read_data: &read_data,
            threads: *SCAN_THREADS,
        };
        query(&revision, scan)?.ok_or_else(|| visible.missing_queue(&filter.queue).into())
    })
    .await
}

pub(super) fn parse_parameter<T, E: Display>(
    name: &str,
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, E>,
) -> Result<T, RequestRefusal> {
    let name = Verbatim::new(name);
    if text.chars().count() > MAX_PARAMETER_CHARS {
        let max_chars = MAX_PARAMETER_CHARS as u64;
        return Err(RequestRefusal::ParameterTooLong { name, max_chars });
    }

    parse(text).map_err(|error| RequestRefusal::InvalidParameter {
        name,
        error: Verbatim::new(error.to_string()),
    })
}

fn parse_filter(request: &QueueFilter) -> Result<ItemFilter, RequestRefusal> {
    let filter = match &request.filter {
        Some(text) => parse_parameter("where", text, ItemFilter::parse)?,
        None => ItemFilter::default(),
    };
    let filter = filter.with_taken(request.taken);

    match request.q.as_deref() {
        None | Some("") => Ok(filter),
        Some(text) => parse_parameter("q", text, |text| filter.with_substring(text)),
    }
}
