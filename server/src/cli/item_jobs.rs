//! The jobs of `requeue`, `dead-letter` and `rm` on many items of a queue, and the flags that
//! select those items and set the pace.

use std::num::NonZeroU32;

use clap::Args;
use serde_json::json;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::action::job::{JobAction, JobRequest, Pace, QueueFilter, Rate, Selection};
use zooscope_protocol::action::operation::PlanRequest;
use zooscope_protocol::action::refusal::{OperationRefusal, Reason};
use zooscope_protocol::api::request::QueueItemsRequest;

use super::actions::{ActionFlags, execute};
use super::client::Client;
use super::completeness::{CompletenessFlag, Omissions};
use super::source::Source;
use super::{Failure, print};

#[derive(Debug, Args)]
pub(super) struct SelectionFlags {
    /// Select the items of the queue that match this filter, as `items` lists them.
    #[arg(long = "where", value_name = "FILTER", value_parser = parse_filter)]
    filter: Option<String>,
    /// Select all items of the queue.
    #[arg(long, conflicts_with = "filter")]
    all: bool,
    /// Process only the first N of the selected items.
    #[arg(long, value_name = "N", value_parser = parse_count)]
    limit: Option<NonZeroU32>,
    /// Process at most this many items a second, such as 5 or 0.5.
    #[arg(long, value_name = "RATE")]
    per_second: Option<Rate>,
}

/// The items that a command has selected, and the pace of its job.
pub(super) struct ItemJob {
    pub(super) filter: QueueFilter,
    pub(super) pace: Pace,
}

fn parse_filter(text: &str) -> Result<String, &'static str> {
    match text.trim() {
        "" => Err("the filter is empty; to select all items, use --all"),
        _ => Ok(text.to_owned()),
    }
}

pub(super) fn parse_count(text: &str) -> Result<NonZeroU32, &'static str> {
    text.parse()
        .map_err(|_| "write a number of items from 1 to 4294967295")
}

impl SelectionFlags {
    /// Returns `None` if the command has no selection, and so means a single znode. `newest` and
    /// `while_below` are flags that only one command has.
    pub(super) fn job(
        &self,
        queue: &ZnodePath,
        newest: Option<NonZeroU32>,
        while_below: Option<NonZeroU32>,
    ) -> Result<Option<ItemJob>, Failure> {
        if self.filter.is_none() && !self.all && newest.is_none() {
            let flag = match (self.limit, self.per_second, while_below) {
                (None, None, None) => return Ok(None),
                (Some(_), ..) => "--limit",
                (_, Some(_), _) => "--per-second",
                _ => "--while-below",
            };
            return Err(Failure::usage(format!(
                "{flag} needs a selection of items; add --where FILTER or --all"
            )));
        }

        Ok(Some(ItemJob {
            filter: QueueFilter {
                queue: queue.clone(),
                filter: self.filter.clone(),
                newest: newest.map(NonZeroU32::get),
                ..QueueFilter::default()
            },
            pace: Pace {
                limit: self.limit,
                per_second: self.per_second,
                while_below,
            },
        }))
    }
}

impl ItemJob {
    /// Plans and executes the job. An empty selection is a success, so that a script can run twice.
    pub(super) async fn run(
        self,
        client: &Client,
        action: JobAction,
        completeness: CompletenessFlag,
        flags: &ActionFlags,
    ) -> Result<(), Failure> {
        let request = PlanRequest::Job(JobRequest {
            action,
            select: Selection::Queue(self.filter.clone()),
            pace: self.pace,
        });

        match execute(client, &request, completeness, flags).await {
            Err(failure) if is_empty_selection(&failure) => {
                report_no_match(client, self.filter, completeness, flags).await
            }
            result => result,
        }
    }
}

fn is_empty_selection(failure: &Failure) -> bool {
    matches!(
        failure.fact.as_deref(),
        Some(Reason::Operation(
            OperationRefusal::EmptySelection | OperationRefusal::NoCertainMatch { .. }
        ))
    )
}

/// Reports that no item matches. The refusal of the plan does not say why items are undecided, so
/// this asks the list of items.
async fn report_no_match(
    client: &Client,
    selection: QueueFilter,
    completeness: CompletenessFlag,
    flags: &ActionFlags,
) -> Result<(), Failure> {
    let request = QueueItemsRequest {
        path: selection.queue,
        filter: selection.filter,
        all_data: true,
        limit: Some(1),
        ..QueueItemsRequest::default()
    };
    let undecided = client.read(&request).await?.undecided;

    let source = Source::required(client.take_source().await)?;
    if !source.freshness.is_live() {
        return Err(source.refusal());
    }
    source.report(flags.json);
    if flags.json {
        print(source.json_line(json!({"operation": null, "undecided": undecided})))?;
    }

    let omissions = Omissions {
        undecided,
        ..Omissions::default()
    };
    let last_line = omissions.last_line("no items are selected", completeness)?;
    if !flags.json {
        print(last_line + "\n")?;
    }
    Ok(())
}
