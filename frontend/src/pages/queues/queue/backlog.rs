//! Why a queue is slow, and its timeline over a wide range: the waiting items, the arrivals against
//! the finished items, and the figures before and after a change.

use leptos::prelude::*;
use zooscope_protocol::history::backlog::{QueueLoad, RankedQueue, UNSEEN_CONSUMERS};

use super::consumers::consumer_table;
use crate::components::{Panel, Series, Unit, dynamic, footnote, panel_view};
use crate::format::{format_average, format_latency, is_address};
use crate::lists::is_stuck;
use crate::panels::comparison::{Figure, comparison};
use crate::panels::explanation::{ChosenTime, MIN_SUMMED, SlowStory, advice_note};
use crate::panels::lanes::range_control;
use crate::panels::profile::{Profile, ProfileChoice};
use crate::panels::queue_timeline::QueuePicture;
use crate::panels::waiting::{Drag, bar_note, waiting_chart};
use crate::state::Rewind;
use crate::text;
use crate::timeline::{
    Layer, TimeRange, bar_start, busy_top, rate_window, rates_per_minute, remaining_waiting,
};

/// Why the queue is slow, and how the page shows that.
#[derive(Clone, Copy)]
pub(super) struct Slowness {
    pub(super) profile: Profile,
    /// The explanation of the backlog. It is `None` unless the queue is slow and not stuck.
    pub(super) story: Memo<Option<SlowStory>>,
    /// Whether the timeline shows sums instead of single items.
    pub(super) is_wide: Memo<bool>,
    /// Whether the page is still waiting for the profile. It waits so that its layout does not
    /// change a moment after it appears.
    pub(super) is_awaited: Memo<bool>,
}

impl Slowness {
    pub(super) fn follow(picture: QueuePicture) -> Self {
        let rewind = expect_context::<Rewind>();
        let sampled = picture.sampled;
        let time = ChosenTime::of_page();
        let profile = Profile::follow(move || {
            Some(ProfileChoice {
                of_queues: true,
                path: Some(sampled.path.get_value()),
                period: time.period(false),
                limit: 1,
                ..ProfileChoice::default()
            })
        });

        let is_stuck = Memo::new(move |_| {
            let ranked = profile.with_queue(|it| Some(it.clone()));
            (sampled.queue.read().as_ref()).is_some_and(|it| is_stuck(it, ranked.as_ref()))
                && !rewind.selects_before(picture.began.get())
        });
        let any_story = SlowStory::follow(profile);
        let story = Memo::new(move |_| any_story.get().filter(|_| !is_stuck.get()));
        let is_wide = Memo::new(move |_| {
            let finished = profile.with_queue(|it| it.figures.waiting.and(it.figures.finished));
            let is_slow = story.read().is_some();
            (is_slow || finished.is_some())
                && time.shows_sums(is_slow, finished >= Some(MIN_SUMMED))
        });

        Self {
            profile,
            story,
            is_wide,
            is_awaited: Memo::new(move |_| profile.is_awaited.get() && !is_stuck.get()),
        }
    }

    /// Whether the queue is behind at the moment that the page shows. Reactive.
    pub(super) fn is_behind(self) -> bool {
        self.profile.is_current() && self.profile.with_queue(|it| Some(it.is_behind)) == Some(true)
    }
}

pub(super) fn backlog_panel(Slowness { profile, story, .. }: Slowness) -> AnyView {
    let layers = Memo::new(move |_| layers(profile).unwrap_or_default());
    let note = Memo::new(move |_| {
        profile
            .error()
            .or_else(|| Some(blind_spot(profile)?.to_owned()))
    });

    view! {
        <section class="panel waiting-panel backlog-panel" data-testid="wide-timeline">
            <header class="panel-head">
                <h2>"Timeline"</h2>
                {bar_note(profile)}
                <span class="spacer"></span>
                <span class="quiet bar-note">"Zoom in to see each item"</span>
                {range_control(true)}
            </header>
            <div class="waiting-body with-side">
                {waiting_chart(profile, "Waiting items", layers, Drag::Zooms, Some(flow_panel))}
                {comparison(profile, figures)}
            </div>
            {consumer_table(profile, story)}
            {advice_note(profile, story)}
            {dynamic(move || note.get().map(footnote))}
        </section>
    }
    .into_any()
}

/// Returns the waiting items, with those during the change in a colour of their own. Reactive.
fn layers(profile: Profile) -> Option<Vec<Layer>> {
    let change = profile.change();
    let layer = |name: &str, class, millis| Layer {
        name: name.to_owned(),
        is_client: false,
        class,
        millis,
    };

    profile.with_chart(|chart| {
        let changed = change.map(|(since, until)| {
            let bars = chart.total.iter().enumerate().map(|(bar, millis)| {
                let is_within = bar_start(chart, bar + 1) > since
                    && until.is_none_or(|until| bar_start(chart, bar) < until);
                if is_within { *millis } else { 0 }
            });
            layer(
                "Waiting items during the change",
                "series-blamed",
                bars.collect(),
            )
        });

        let mut layers = Vec::from_iter(changed);
        let usual = remaining_waiting(chart, &layers);
        let name = if layers.is_empty() {
            "Waiting items"
        } else {
            "at other times"
        };
        layers.push(layer(name, "series-1", usual));
        Some(layers)
    })
}

fn flow_panel(profile: Profile, range: TimeRange, gaps: &[(f64, f64)]) -> Option<AnyView> {
    let panel = profile.with_queues(|profile| {
        let (chart, work) = (profile.chart.as_ref()?, profile.work.as_ref()?);
        let series = |name: &str, class, counts| Series {
            name: name.to_owned(),
            class,
            steps: rates_per_minute(chart, counts),
        };
        let window = text::round_duration(rate_window(chart) as u64 * chart.bar_ms);

        Some(Panel {
            title: None,
            unit: Unit::Count,
            series: vec![
                series("Arrived", "series-2", &work.arrived),
                series("Finished", "series-3", &work.finished),
            ],
            note: Some(format!("per minute, average of {window}")),
        })
    })?;
    Some(panel_view(panel, range, gaps))
}

/// Returns the load of a queue without a change, from its totals.
fn whole_load(queue: &RankedQueue) -> Option<QueueLoad> {
    let all = &queue.figures;
    let per_minute = |count: u64| count as f64 * 60_000.0 / all.recorded_ms.max(1) as f64;
    let attempts = all.attempts.filter(|attempts| attempts.count > 0);

    Some(QueueLoad {
        recorded_ms: all.recorded_ms,
        arrived_per_minute: per_minute(all.arrived?),
        finished_per_minute: per_minute(all.finished?),
        waiting: all.waiting?,
        attempts_per_item: (attempts.and(all.returned).zip(all.finished))
            .map(|(returned, finished)| 1.0 + returned as f64 / finished.max(1) as f64),
        attempt_ms: attempts.and_then(|attempts| attempts.mean_ms),
        consumers: queue.needs.map(|needs| needs.consumers),
    })
}

/// Returns the figures of the queue, and those before its change. A figure that the queue's recipe
/// does not reveal is left out. Reactive.
fn figures(profile: Profile) -> Option<Vec<Figure>> {
    /// The label, whether a lower value is worse, and the function that reads the value.
    type Line = (&'static str, bool, fn(&QueueLoad) -> Option<(f64, String)>);

    fn average(value: f64) -> (f64, String) {
        (value, format_average(value))
    }
    fn time(millis: u64) -> (f64, String) {
        (millis as f64, format_latency(millis))
    }
    const LINES: [Line; 6] = [
        ("Waiting, on average", false, |it| Some(average(it.waiting))),
        ("Arrived per minute", false, |it| {
            Some(average(it.arrived_per_minute))
        }),
        ("Finished per minute", true, |it| {
            Some(average(it.finished_per_minute))
        }),
        ("Attempts per item", false, |it| {
            it.attempts_per_item.map(average)
        }),
        ("Time per attempt", false, |it| it.attempt_ms.map(time)),
        ("Consumers", true, |it| {
            it.consumers.map(f64::from).map(average)
        }),
    ];

    profile.with_queue(|queue| {
        let change = (queue.explanation.as_ref()).and_then(|it| it.change.as_ref());
        let after = change.map(|it| it.after).or_else(|| whole_load(queue))?;
        let mut figures = Vec::from_iter(LINES.map(|(label, is_supply, value)| Figure {
            label,
            before: change.and_then(|change| value(&change.before)),
            after: value(&after),
            is_supply,
        }));

        // The needs are those at the end of the period, so they do not describe an ended change.
        let needs = (queue.needs).filter(|_| change.is_none_or(|it| it.until.is_none()));
        let estimates = [
            (
                "Consumers needed",
                needs.map(|it| average(it.consumers_needed)),
            ),
            (
                "A new item waits",
                needs.and_then(|it| it.new_item_wait_ms).map(time),
            ),
        ];
        figures.extend(estimates.map(|(label, after)| Figure {
            label,
            before: None,
            after,
            is_supply: false,
        }));

        figures.retain(|figure| figure.after.is_some() || figure.before.is_some());
        Some(figures)
    })
}

/// Returns what the timeline cannot show about the consumers. Reactive.
fn blind_spot(profile: Profile) -> Option<&'static str> {
    profile.with_queues(|profile| {
        let (queue, work) = (profile.queues.first()?, profile.work.as_ref()?);
        let detailed_ms = queue
            .figures
            .details
            .as_ref()
            .map_or(0, |it| it.recorded_ms);
        // A host that has several items at once probably runs several consumers.
        let has_hosts =
            busy_top(work) > 100 && work.consumers.iter().any(|it| is_address(&it.name));

        let note = (!queue.has_claims).then_some(UNSEEN_CONSUMERS);
        let note =
            note.or((detailed_ms < queue.figures.recorded_ms).then_some(text::PARTIAL_CONSUMERS));
        note.or(has_hosts.then_some(text::UNNAMED_CLIENTS))
    })
}
