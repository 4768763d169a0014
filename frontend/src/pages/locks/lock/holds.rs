//! The recorded holds and waits of a lock, as a table.

use leptos::prelude::*;
use zooscope_protocol::Timestamp;
use zooscope_protocol::api::request::{AuditGranularity, AuditRequest};
use zooscope_protocol::history::event::ContenderEnd;
use zooscope_protocol::history::{LockTimeline, RecordedContender};

use crate::components::{
    Lines, ListHandle, dynamic, footnote, latest, local_time, named_client_link, rows_box,
    short_time, text_of, when,
};
use crate::format::{
    NamedClient, UNKNOWN, contender_name, escape_invisible, format_duration, format_latency,
};
use crate::panels::lanes::LockState;
use crate::panels::list::{Column, Row, Table, cells, column_titles, grid, row_attributes};
use crate::router::Router;
use crate::state::{Fetch, Rewind, use_fetch, utc_offset_minutes};
use crate::timeline::{TimeRange, WorstHold, worst_hold};
use crate::{api, text};

/// The outcome of an action is logged up to this long after the recorder has seen its effect.
const MAX_AUDIT_DELAY_MS: i64 = 60_000;
const MAX_AUDIT_ENTRIES: u32 = 200;

const COLUMNS: &[Column<Row<RecordedContender>>] = &[
    Column::new("c-who fill", "Client", client_cell),
    Column::new("c-when num", "Queued", |contender| {
        text_of(contender, |contender| short_time(contender.joined)).into_any()
    }),
    Column::new(
        "c-waited right num",
        "Waited",
        |contender: Row<RecordedContender>| text_of(contender, wait_duration).into_any(),
    )
    .narrow_prefix("waited "),
    Column::new(
        "c-held right num",
        "Held",
        |contender: Row<RecordedContender>| text_of(contender, hold_duration).into_any(),
    )
    .narrow_prefix("held "),
    Column::new("c-end fill soft", "End", |contender| {
        text_of(contender, end_reason).into_any()
    }),
];

/// Returns the text of the column "End". If the console did not see the end or the acquisition
/// itself, the text also names the times between which it happened.
fn end_reason(contender: &RecordedContender) -> String {
    let reason = match (contender.end, contender.ended) {
        (Some(ContenderEnd::ConsoleAction), _) if contender.acquired.is_none() => {
            "removed by an action".to_owned()
        }
        (Some(ContenderEnd::Expired), _) if contender.acquired.is_some() => {
            "session expired, may still be working".to_owned()
        }
        (Some(end), _) => text::contender_end(end),
        (None, Some(_)) if contender.ended_between.is_some() => "ended".to_owned(),
        (None, Some(_)) => "unknown".to_owned(),
        (None, None) => UNKNOWN.to_owned(),
    };

    match (contender.ended_between, contender.acquired_between) {
        (Some(ended), _) => format!("{reason} {}", ended.text(short_time)),
        (None, Some(acquired)) if contender.ended.is_some() => {
            format!("{reason}; acquired {}", acquired.text(short_time))
        }
        (None, Some(acquired)) => format!("acquired {}", acquired.text(short_time)),
        (None, None) => reason,
    }
}

fn wait_duration(contender: &RecordedContender) -> String {
    match contender.waited_until() {
        Some(end) => {
            let prefix = contender.wait_bound().sign();
            format!(
                "{prefix}{}",
                format_latency(contender.joined.millis_until(end))
            )
        }
        None => "waiting".to_owned(),
    }
}

fn hold_duration(contender: &RecordedContender) -> String {
    match (contender.acquired, contender.present_until()) {
        (Some(acquired), Some(ended)) => {
            let prefix = contender.hold_bound().sign();
            format!("{prefix}{}", format_latency(acquired.millis_until(ended)))
        }
        (Some(_), None) => "holds".to_owned(),
        (None, _) => UNKNOWN.to_owned(),
    }
}

/// Renders the table of recorded holds. It is folded unless the URL has `as=table`.
pub(super) fn recorded_holds(state: LockState, path: String) -> AnyView {
    let router = expect_context::<Router>();
    let is_open = Memo::new(move |_| router.query("as") == "table");
    let toggle = move |event: web_sys::MouseEvent| {
        event.prevent_default();
        router.set_query("as", if is_open.get_untracked() { "" } else { "table" });
    };

    let content = move || {
        // A hold that still lasts is not described here, because the headline of the page does
        // that.
        let worst = Memo::new(move |_| {
            let worst = state
                .recording
                .timeline
                .last_value(|timeline| worst_hold(timeline, timeline.to))?;
            worst.filter(|worst| worst.is_over)
        });
        let releaser = fetch_releaser(path.clone(), worst);

        view! {
            {dynamic(move || worst.get().map(|worst| worst_hold_note(&worst, releaser)))}
            {contender_table(state)}
            {dynamic(move || state.recording.timeline.last_value(hand_over_note))}
        }
    };

    view! {
        <details class="section folded" open=move || is_open.get() data-testid="recorded-holds">
            <summary class="section-head" on:click=toggle>
                <h2>"Recorded holds"</h2>
                <span class="quiet">{move || state.recording.timeline.last_value(acquisition_count)}</span>
            </summary>
            {when(move || is_open.get(), content)}
        </details>
    }
    .into_any()
}

fn client_cell(contender: Row<RecordedContender>) -> AnyView {
    let client = Memo::new(move |_| {
        let contender = contender.read();
        let contender = contender.as_ref()?;
        let (identity, address) = (contender.identity.as_deref(), contender.client.as_deref());
        Some(NamedClient::new(
            contender_name(contender),
            identity,
            address,
        ))
    });
    dynamic(move || client.get().map(named_client_link)).into_any()
}

/// Warns that a holder whose session has expired may still be working.
pub(super) fn expired_holder_note(state: LockState) -> AnyView {
    let sentence = Memo::new(move |_| state.recording.timeline.last_value(last_expiry)?);
    let note = |sentence: String| view! { <p class="aside warn" data-testid="expired-holder">{sentence}</p> };
    dynamic(move || sentence.get().map(note)).into_any()
}

/// The sentence about the last holder whose session expired.
fn last_expiry(timeline: &LockTimeline) -> Option<String> {
    let is_expired_holder = |contender: &&RecordedContender| {
        contender.acquired.is_some() && contender.end == Some(ContenderEnd::Expired)
    };
    let expired = timeline.contenders.iter().filter(is_expired_holder);
    let last = expired.clone().max_by_key(|contender| contender.ended)?;

    let time = text::change_time(last.ended?, last.ended_between, short_time);
    Some(text::expired_holder(
        &contender_name(last),
        &time,
        expired.count() - 1,
    ))
}

/// Loads the name of the user who force-released a hold. It comes from the audit log, because the
/// recording has no users.
fn fetch_releaser(lock: String, hold: Memo<Option<WorstHold>>) -> Fetch<Option<String>> {
    let router = expect_context::<Router>();

    let key = move || {
        let hold = hold
            .get()
            .filter(|hold| hold.end == Some(ContenderEnd::ConsoleAction))?;
        let (acquired, ended) = hold.span;

        let request = AuditRequest {
            kind: Some("release,fix".to_owned()),
            outcome: Some("done".to_owned()),
            cluster: Some(router.cluster()),
            path: Some(lock.clone()),
            from: Some(acquired),
            to: Some(Timestamp(ended.0 + MAX_AUDIT_DELAY_MS)),
            each: Some(AuditGranularity::Action),
            limit: Some(MAX_AUDIT_ENTRIES),
            ..AuditRequest::default()
        };
        Some((request, format!("/{}", hold.znode)))
    };

    use_fetch(key, |(request, suffix)| async move {
        let page = api::read_console(&request).await?;

        let release = page.items.iter().find(|entry| {
            let path = entry.path.as_deref().unwrap_or_default();
            path.ends_with(&suffix)
        });
        Ok(release.map(|entry| escape_invisible(&entry.who)))
    })
}

fn worst_hold_note(worst: &WorstHold, releaser: Fetch<Option<String>>) -> AnyView {
    let (from, to) = worst.span;
    let time = text::time_range(TimeRange { from, to }, utc_offset_minutes(from));
    let end = worst
        .end
        .map(|end| format!(", then {}", text::contender_end(end)));
    let end = match worst.ended_between {
        Some(bounds) => Some(format!(
            "{} {}",
            end.as_deref().unwrap_or(", then ended"),
            bounds.text(short_time)
        )),
        None => end,
    };
    let by = move || releaser.value(|user| Some(format!(" by {}", user.as_ref()?)))?;

    view! {
        <p class="worst-hold" data-testid="worst-hold">
            <span class="strong">{text::worst_hold(worst)}</span> " "
            <span class="soft">{time} {end} {dynamic(by)}</span>
        </p>
    }
    .into_any()
}

/// How much of the time range is not recorded.
fn missing_ms(timeline: &LockTimeline) -> u64 {
    let lengths = timeline.gaps.iter().map(|gap| {
        let start = gap.since.max(timeline.from);
        let end = gap.until.unwrap_or(timeline.to).min(timeline.to);
        start.millis_until(end)
    });
    lengths.sum()
}

fn acquisition_count(timeline: &LockTimeline) -> String {
    let durations = &timeline.durations;
    let acquisitions = text::many(durations.acquisitions, "acquisition", "acquisitions");

    let count = match durations.missed {
        Some(0) => acquisitions,
        Some(count) => {
            let attempts = text::many(count, "attempt", "attempts");
            format!("{acquisitions}, and at least {attempts} too short to record")
        }
        None => format!("{acquisitions}, very short ones not counted"),
    };

    let count = match timeline.thinned.last() {
        Some(period) if period.until >= timeline.to => {
            return "Short holds were thinned out".to_owned();
        }
        Some(period) => format!("Since {}: {count}", local_time(period.until)),
        None => count,
    };

    match missing_ms(timeline) {
        0 => count,
        missing => format!("{count} ({} without data)", format_duration(missing)),
    }
}

fn hand_over_note(timeline: &LockTimeline) -> Option<AnyView> {
    let hand_over = timeline.durations.hand_over?;
    let median = format_latency(hand_over.p50_ms);
    let longest = format_latency(hand_over.max_ms);

    Some(footnote(format!(
        "A hand-over typically takes {median}, and at most {longest}."
    )))
}

/// Renders the recorded contenders, the newest first. A click on a row opens the moment when its
/// client got the lock or began to wait.
fn contender_table(state: LockState) -> AnyView {
    type Key = (Timestamp, String);

    let rewind = expect_context::<Rewind>();
    let key = |contender: &RecordedContender| (contender.joined, contender.name.clone());
    let keys = Memo::new(move |_| {
        let keys = state.recording.timeline.last_value(|timeline| {
            let newest_first = timeline.contenders.iter().rev();
            newest_first.map(key).collect::<Vec<Key>>()
        });
        keys.unwrap_or_default()
    });

    let count = Memo::new(move |_| keys.with(Vec::len));
    let row = move |wanted: Key, index: Signal<usize>| {
        let contender = latest(move || {
            state.recording.timeline.last_value(|timeline| {
                let mut contenders = timeline.contenders.iter();
                contenders.find(|other| key(other) == wanted).cloned()
            })?
        });

        let open = move || {
            if let Some(contender) = contender.get_untracked() {
                rewind.open(contender.acquired.unwrap_or(contender.joined));
            }
        };

        view! {
            <div class="row" {..row_attributes("timeline-row", index, open)}>{cells(COLUMNS, contender)}</div>
        }
        .into_any()
    };

    let head = column_titles(COLUMNS);
    let table = Table {
        class: "t-contenders",
        lines: Lines::ByWidth,
        label: "Holders and waiters",
        head,
    };
    rows_box("", count, grid(ListHandle::new(), table, keys, row))
}
