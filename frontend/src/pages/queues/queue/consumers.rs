//! The consumers of a queue over a wide range, including those that have left.

use leptos::prelude::*;
use zooscope_protocol::history::backlog::{ConsumerWork, QueueWork};

use crate::components::{
    client_cell, dynamic, keyed_rows, latest, show_more, text_of, time_shapes, when,
};
use crate::format::{format_average, format_latency, or_unknown};
use crate::panels::explanation::SlowStory;
use crate::panels::profile::Profile;
use crate::panels::waiting::change_line;
use crate::timeline::{busy_percents, busy_top, uncounted_sides, value_bars};

const FIRST_CONSUMERS: usize = 12;
/// A consumer that had an item this recently counts as still working.
const RECENT_MS: u64 = 30_000;

fn with_work<T>(profile: Profile, read: impl FnOnce(&QueueWork) -> Option<T>) -> Option<T> {
    profile.with_queues(|profile| read(profile.work.as_ref()?))
}

/// Renders a row for each consumer, or nothing if none is known.
pub(super) fn consumer_table(profile: Profile, story: Memo<Option<SlowStory>>) -> AnyView {
    let shows_all = RwSignal::new(false);
    let is_pointed = RwSignal::new(false);

    // The rows keep their order while the pointer or the focus is in the table.
    let names = Memo::new(move |before: Option<&Vec<String>>| {
        let names = with_work(profile, |work| {
            Some(Vec::from_iter(
                work.consumers.iter().map(|it| it.name.clone()),
            ))
        });
        let pinned = before.filter(|_| is_pointed.get()).cloned();
        pinned.or(names).unwrap_or_default()
    });
    let hidden = Memo::new(move |_| match shows_all.get() {
        true => 0,
        false => names.with(Vec::len).saturating_sub(FIRST_CONSUMERS),
    });
    let shown = move || names.with(|all| all[..all.len().saturating_sub(hidden.get())].to_vec());
    let more = move || {
        (hidden.get() > 0).then(
            || view! { <p class="waiting-foot">{show_more(hidden.get(), shows_all, true)}</p> },
        )
    };

    let top = Memo::new(move |_| with_work(profile, |work| Some(busy_top(work))).unwrap_or(100));
    let gaps = Memo::new(move |_| {
        let sides = profile.with_queues(|profile| {
            let (chart, work) = (profile.chart.as_ref()?, profile.work.as_ref()?);
            Some(uncounted_sides(chart, &work.detailed_ms))
        });
        sides.unwrap_or_default()
    });
    let title = move || {
        let since = with_work(profile, |work| Some(work.since));
        let change = profile.change().filter(|change| Some(change.0) == since);
        match change.zip(profile.times()) {
            Some((change, times)) => format!("Consumer, {}", times.within(change)),
            None => "Consumer".to_owned(),
        }
    };

    let table = move || {
        view! {
            <table
                class="client-table consumer-table"
                aria-label="Consumers"
                on:pointerenter=move |event| is_pointed.set(event.pointer_type() == "mouse")
                on:pointerleave=move |_| is_pointed.set(false)
                on:focusin=move |_| is_pointed.set(true)
                on:focusout=move |_| _ = is_pointed.try_set(false)
            >
                <thead>
                    <tr>
                        <th scope="col" class="c-holds">{move || format!("Busy time, 0 to {}%", top.get())}</th>
                        <th scope="col" class="c-client">{title}</th>
                        <th scope="col" class="right">"Per attempt"</th>
                        <th scope="col" class="right">"Per min"</th>
                        <th scope="col" class="right">"Last item"</th>
                    </tr>
                </thead>
                <tbody>{keyed_rows(shown, move |name, _| consumer_row(profile, story, top, gaps, name))}</tbody>
            </table>
            {dynamic(more)}
        }
    };
    when(move || !names.read().is_empty(), table).into_any()
}

fn consumer_row(
    profile: Profile,
    story: Memo<Option<SlowStory>>,
    top: Memo<u64>,
    gaps: Memo<Vec<(f64, f64)>>,
    name: String,
) -> AnyView {
    let link = client_cell(&name);
    let name = StoredValue::new(name);
    let own = latest(move || {
        with_work(profile, |work| {
            let mut consumers = work.consumers.iter();
            consumers.find(|it| it.name == *name.read_value()).cloned()
        })
    });

    let has_left = move || own.read().as_ref().is_some_and(|own| own.has_left);
    let class = move || {
        let story = story.read();
        let blamed = story.as_ref().map(SlowStory::blamed_clients);
        match blamed.is_some_and(|names| names.contains(&*name.read_value())) {
            true => "series-blamed",
            false if has_left() => "series-1 has-left",
            false => "series-1",
        }
    };
    let bars = move || {
        let percents = with_work(profile, |work| {
            Some(busy_percents(work, own.read().as_ref()?))
        });
        Vec::from_iter(percents.map(|it| ("hold-bars", value_bars(&it, top.get()))))
    };

    // The time of an attempt includes the one that still runs, as in the explanation. Of a consumer
    // that has left, only the end of its last attempt is counted, which says nothing about its
    // pace.
    let per_attempt = |own: &ConsumerWork| {
        let millis = own.attempts.busy_ms.checked_div(own.attempts.count);
        or_unknown(millis.filter(|_| !own.has_left).map(format_latency))
    };
    let per_minute = move || {
        let counted_ms = with_work(profile, |work| Some(work.counted_ms)).filter(|it| *it > 0);
        let count = own.read().as_ref().map(|own| own.attempts.count);
        let rate = count
            .zip(counted_ms)
            .map(|(count, ms)| count as f64 * 60_000.0 / ms as f64);
        or_unknown(rate.map(format_average))
    };
    let last_item = move || {
        let (last, times) = (own.read().as_ref()?.last_worked, profile.times()?);
        Some(match has_left() {
            true => format!("left {}", times.time(last)),
            false if times.is_present && last.millis_until(times.range.to) <= RECENT_MS => {
                "just now".to_owned()
            }
            false => times.time(last),
        })
    };

    view! {
        <tr class=class data-testid="consumer-row" data-client=name.get_value()>
            <td class="c-holds"><div>{time_shapes(move || gaps.get(), bars, Vec::new)} {change_line(profile)}</div></td>
            <th scope="row" class="c-client">{link}</th>
            <td class="c-hold right num">{text_of(own, per_attempt)}</td>
            <td class="right num">{per_minute}</td>
            <td class="c-last right num">{last_item}</td>
        </tr>
    }
    .into_any()
}
