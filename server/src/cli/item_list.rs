//! The command `items`: lists the items of a queue that match a filter, or counts them by a field.

use clap::Args;
use clap::builder::NonEmptyStringValueParser;
use zooscope_protocol::api::ItemPage;
use zooscope_protocol::api::request::QueueItemsRequest;
use zooscope_protocol::text::duration::format_duration;
use zooscope_protocol::text::layers::{MAX_DECOMPRESSED_BYTES, decode};
use zooscope_protocol::text::size::format_size;
use zooscope_protocol::tree::item_counts::{FieldCounts, ValueCount};
use zooscope_protocol::{Item, Timestamp, View, ZnodePath};

use super::client::{Client, Json};
use super::completeness::{CompletenessFlag, undecided_phrase};
use super::table::{cell, table};
use super::terminal::paragraph;
use super::{Failure, ViewFlags, one_line};

#[derive(Debug, Args)]
pub(crate) struct ItemsFlags {
    /// The path of the queue, or of its dead letters.
    #[arg(value_parser = ZnodePath::parse_typed)]
    queue: ZnodePath,
    /// Words, `older:1h`, `newer:5m`, `priority:10`, `attempts:3`, and fields of JSON such as
    /// `tenant=acme`, `type!=sync` or `args.size>100`. An item must match all of them.
    filter: Option<String>,
    /// Count the matching items by `priority`, by `attempts`, or by a field of their JSON.
    #[arg(long, value_name = "FIELD", value_parser = NonEmptyStringValueParser::new())]
    count_by: Option<String>,
    /// List only the first N matching items, up to 10000. Default: all.
    #[arg(long, value_name = "N", conflicts_with = "count_by", value_parser = clap::value_parser!(u32).range(1..=10_000))]
    limit: Option<u32>,
    #[command(flatten)]
    completeness: CompletenessFlag,
    #[command(flatten)]
    pub(super) view: ViewFlags,
}

pub(super) async fn read(client: &Client, flags: &ItemsFlags) -> Result<Json<ItemPage>, Failure> {
    let request = |after, limit| QueueItemsRequest {
        path: flags.queue.clone(),
        filter: flags.filter.clone(),
        count_by: flags.count_by.clone(),
        // `--watch` would read the long data from ZooKeeper once a second.
        all_data: !flags.view.watch,
        after,
        limit: Some(limit),
        ..QueueItemsRequest::default()
    };

    match flags.limit {
        Some(limit) => client.read_json(&request(None, limit)).await,
        None if flags.count_by.is_some() => client.read_json(&request(None, 1)).await,
        None => {
            client
                .read_all(|after| request(after, View::MAX_ROWS))
                .await
        }
    }
}

/// Returns the failure for an answer that may lack items. `--watch` continues after such an answer.
pub(super) fn check(answer: &ItemPage, flags: &ItemsFlags) -> Option<Failure> {
    let uncounted = answer.counts.as_ref().map(|counts| counts.undecided);
    let undecided = answer.undecided.total() + uncounted.unwrap_or_default().total();

    let is_accepted = flags.completeness.allow_incomplete || flags.view.watch;
    (undecided > 0 && !is_accepted)
        .then(|| Failure::incomplete("incomplete: some items are undecided"))
}

pub(super) fn describe(answer: &ItemPage, now: Timestamp) -> String {
    let page = &answer.page;
    let mut text = match &answer.counts {
        _ if page.total == 0 => String::new(),
        Some(counts) => count_table(counts),
        None => item_table(&page.items, now),
    };

    let mut summary = format!("Matching items: {} of {}", page.total, answer.depth);
    if answer.counts.is_none() && page.next.is_some() {
        summary += &format!(", {} shown", page.items.len());
    }
    if let Some(undecided) = undecided_phrase(answer.undecided) {
        summary += &format!(", {undecided}");
    }

    text += &paragraph(&(summary + "."));
    text
}

fn item_table(items: &[Item], now: Timestamp) -> String {
    // A narrow table can leave a column out if its cells are empty.
    let row = |item: &Item| {
        [
            cell(&item.path),
            format_duration(item.created.millis_until(now)),
            item.priority.map(cell).unwrap_or_default(),
            item.attempts.map(cell).unwrap_or_default(),
            item.taken_by.map(cell).unwrap_or_default(),
            item_data(item),
        ]
    };

    table(
        ["ITEM", "AGE", "PRIORITY", "ATTEMPTS", "TAKEN BY", "DATA"],
        items.iter().map(row),
    )
}

fn count_table(counts: &FieldCounts) -> String {
    let row = |value: &ValueCount| [cell(&value.value), cell(value.count), cell(&value.term)];
    let mut text = table(["VALUE", "ITEMS", "FILTER"], counts.values.iter().map(row));

    if counts.other_values > 0 {
        text += &paragraph(&format!(
            "Other values: {}. Their items: {}.",
            counts.other_values, counts.other_items
        ));
    }
    if counts.missing > 0 {
        text += &paragraph(&format!(
            "Items without {}: {}.",
            counts.field, counts.missing
        ));
    }
    if counts.undecided.total() > 0 {
        let reasons = counts.undecided.phrases().join(", ");
        text += &paragraph(&format!("Not counted: {reasons}."));
    }
    text
}

/// Formats the beginning of an item's data on one line.
pub(super) fn item_data(item: &Item) -> String {
    let preview = &item.preview.0;
    if preview.is_empty() && item.size > 0 {
        return format!("({}, not shown)", format_size(item.size.into()));
    }

    // The size alone does not show a cut, because it includes the framing of the recipe.
    let is_cut = preview.len() >= Item::PREVIEW_BYTES && preview.len() < item.size as usize;
    let mut budget = MAX_DECOMPRESSED_BYTES;
    let decoded = decode(preview, is_cut, &mut budget);
    let shown = &decoded.bytes[..decoded.bytes.len().min(Item::PREVIEW_BYTES)];

    let mut text = one_line(&String::from_utf8_lossy(shown));
    if is_cut || shown.len() < decoded.bytes.len() {
        text.push('…');
    }
    if item.messages.is_some() {
        text += " (the first of several messages)";
    }
    text
}
