//! The timeline of a lock over a wide range. It shows the waiting time by holder, and for each
//! client its holds and the waiting that it caused and suffered.

use std::collections::BTreeSet;

use leptos::prelude::*;
use zooscope_protocol::history::contention::{
    ClientFigures, ContentionProfile, TurnFigures, WaitChange,
};

use super::head::present_line;
use crate::components::{client_cell, keyed_rows, latest, text_of, time_shapes, when};
use crate::format::{format_latency, or_unknown};
use crate::lists::{OTHERS_CLASS, Ranking};
use crate::pages::locks::waiting::{lacks_holders, lock_figures, waiting_notes};
use crate::panels::comparison::comparison;
use crate::panels::explanation::{SlowStory, advice_note};
use crate::panels::lanes::{LockState, range_control};
use crate::panels::profile::Profile;
use crate::panels::ranking::share_bar;
use crate::panels::waiting::{Drag, bar_note, change_line, waiting_chart, with_others};
use crate::router::{LOCK_SPAN, Router, SELECTED, ZOOM};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{Layer, value_bars};

const MAX_CLIENTS: usize = 12;
const BLAMED_CLASS: &str = "series-blamed";

/// Returns the profile's change in the amount of waiting, if it began within the range. The figures
/// of an earlier change cover more time than its clients, so they cannot give the clients' shares.
fn change_in_range(profile: &ContentionProfile) -> Option<&WaitChange> {
    let change = profile.explanation.as_ref()?.change.as_ref()?;
    (change.since >= profile.from).then_some(change)
}

/// Returns the figures of the clients and the totals of the same time. They cover the change that
/// began within the range, or else the whole range.
fn clients(profile: &ContentionProfile) -> (&[ClientFigures], &TurnFigures) {
    match change_in_range(profile) {
        Some(change) => (&change.clients, &change.after),
        None => (&profile.clients, &profile.figures),
    }
}

#[derive(Clone, Copy)]
struct Holders {
    profile: Profile,
    ranking: Memo<Ranking>,
    blamed: Memo<BTreeSet<String>>,
    /// The highest hold time among the bars of all clients.
    longest_ms: Memo<u64>,
}

impl Holders {
    /// Returns the CSS class of a client's colour. If some clients are to blame, they stand out and
    /// all others share one colour. Reactive.
    fn class_of(self, name: &str) -> &'static str {
        let blamed = self.blamed.read();
        match blamed.is_empty() {
            true => self.ranking.read().colour_of(name).unwrap_or(OTHERS_CLASS),
            false if blamed.contains(name) => BLAMED_CLASS,
            false => "series-1",
        }
    }

    /// Returns the layers of the stacked chart of waiting. Only a client with a colour of its own
    /// gets a layer. All clients with the colour `rest` are summed up in one last layer. Reactive.
    fn layers(self) -> Option<Vec<Layer>> {
        let rest = match self.blamed.read().is_empty() {
            true => OTHERS_CLASS,
            false => "series-1",
        };

        let lacks_holders = lacks_holders(self.profile);

        self.profile.with_chart(|chart| {
            let ranking = self.ranking.read();
            let layers = ranking.names.iter().filter_map(|name| {
                Some(Layer {
                    class: Some(self.class_of(name)).filter(|class| *class != rest)?,
                    millis: chart
                        .holders
                        .iter()
                        .find(|it| it.name == *name)?
                        .millis
                        .clone(),
                    name: name.clone(),
                    is_client: true,
                })
            });
            Some(with_others(chart, layers.collect(), rest, lacks_holders))
        })
    }
}

pub(super) fn clients_panel(
    state: LockState,
    profile: Profile,
    story: Memo<Option<SlowStory>>,
) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();

    let is_pointed = RwSignal::new(false);
    // The user counts as reading while the pointer or the focus is in the table or the chart. The
    // ranking keeps its order during that time.
    let is_read = Signal::derive(move || is_pointed.get() || rewind.pointed.read().is_some());
    let weights = |profile: &ContentionProfile| {
        let first = clients(profile).0.iter().take(MAX_CLIENTS);
        first.map(|it| (it.name.clone(), it.caused_ms)).collect()
    };
    let holders = Holders {
        profile,
        ranking: profile.ranking(weights, is_read),
        blamed: Memo::new(move |_| {
            let story = story.read();
            let blamed = story.as_ref().map(SlowStory::blamed_clients);
            blamed.cloned().unwrap_or_default()
        }),
        longest_ms: Memo::new(move |_| {
            let longest = profile
                .with_chart(|chart| chart.holds.iter().flat_map(|it| &it.millis).max().copied());
            longest.unwrap_or_default()
        }),
    };
    let layers = Memo::new(move |_| holders.layers().unwrap_or_default());

    let scale = move || {
        format!(
            "Typical hold, 0 to {}",
            format_latency(holders.longest_ms.get())
        )
    };
    let client_title = move || {
        let change = profile.with(|it| change_in_range(it).cloned());
        match change.zip(profile.times()) {
            Some((change, times)) => {
                format!("Client, {}", times.of_change((change.since, change.until)))
            }
            None => "Client".to_owned(),
        }
    };
    let table = move || {
        view! {
            <table
                class="client-table"
                aria-label="Clients"
                on:pointerenter=move |event| is_pointed.set(event.pointer_type() == "mouse")
                on:pointerleave=move |_| is_pointed.set(false)
                on:focusin=move |_| is_pointed.set(true)
                on:focusout=move |_| _ = is_pointed.try_set(false)
            >
                <thead>
                    <tr>
                        <th scope="col" class="c-holds" title=text::HOLDS_INCLUDE_HANDOVER>{scale}</th>
                        <th scope="col" class="c-client">{client_title}</th>
                        <th scope="col" class="right">"Hold"</th>
                        <th scope="col" title="Its share of the time that others waited while it held the lock">"Caused"</th>
                        <th scope="col" title="Its share of the time that clients waited">"Suffered"</th>
                    </tr>
                </thead>
                <tbody>{keyed_rows(move || holders.ranking.read().names.clone(), move |name, _| client_row(holders, name))}</tbody>
            </table>
        }
    };
    let unlisted = move || {
        let count = profile.with(|it| clients(it).0.len().checked_sub(MAX_CLIENTS))?;
        (count > 0).then_some("Further clients are not listed.")
    };
    let line_href = move || {
        let present = router.route()?.with(ZOOM, "").with(SELECTED, "");
        Some(present.with(LOCK_SPAN, "5m").href())
    };

    view! {
        <section class="panel waiting-panel" data-testid="wide-timeline">
            <header class="panel-head">
                <h2>"Waiting clients, by holder"</h2>
                {bar_note(profile)}
                <span class="spacer"></span>
                <span class="quiet bar-note">"Zoom in to see each hold"</span>
                {range_control(true)}
            </header>
            <div class="waiting-body with-side">{waiting_chart(profile, "Waiting clients", layers, Drag::Zooms, None)} {comparison(profile, lock_figures)}</div>
            {when(move || !holders.ranking.read().names.is_empty(), table)}
            <p class="waiting-foot soft">
                <span class="quiet">{unlisted}</span>
                <span class="spacer"></span>
                {present_line(state)}
                <a class="link" href=line_href data-testid="show-line">"Show the line"</a>
            </p>
            {advice_note(profile, story)}
            {waiting_notes(profile)}
        </section>
    }
    .into_any()
}

fn client_row(holders: Holders, name: String) -> AnyView {
    let profile = holders.profile;
    let link = client_cell(&name);
    let name = StoredValue::new(name);

    let own = latest(move || {
        profile.with(|it| {
            clients(it)
                .0
                .iter()
                .find(|it| it.name == *name.read_value())
                .cloned()
        })
    });
    let share = move |part: fn(&ClientFigures, &TurnFigures) -> Option<u64>| {
        share_bar(move || {
            let own = own.get()?;
            profile.with(|it| {
                let all = clients(it).1;
                Some(part(&own, all)? as f64 / all.waiting_ms?.max(1) as f64)
            })
        })
    };
    let bars = move || {
        let bars = profile.with_chart(|chart| {
            let holds = chart
                .holds
                .iter()
                .find(|it| it.name == *name.read_value())?;
            Some((
                "hold-bars",
                value_bars(&holds.millis, holders.longest_ms.get()),
            ))
        });
        Vec::from_iter(bars)
    };

    view! {
        <tr class=move || holders.class_of(&name.read_value()) data-testid="client-row" data-client=name.get_value()>
            <td class="c-holds"><div>{time_shapes(Vec::new, bars, Vec::new)} {change_line(profile)}</div></td>
            <th scope="row" class="c-client">{link}</th>
            <td class="c-hold right num">{text_of(own, |own| or_unknown(own.typical_hold_ms.map(format_latency)))}</td>
            <td class="c-caused">{share(|own, all| (!all.lacks_holders).then_some(own.caused_ms))}</td>
            <td class="c-suffered">{share(|own, _| Some(own.waited_ms))}</td>
        </tr>
    }
    .into_any()
}
