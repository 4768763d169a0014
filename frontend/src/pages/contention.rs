//! The contention map of the overview: when clients were blocked, and the state of each lock now.

use std::sync::Arc;

use leptos::prelude::*;
use zooscope_protocol::history::{ContentionBy, ContentionRow};
use zooscope_protocol::request::LockTimelineRequest;
use zooscope_protocol::view::Overview as Summary;
use zooscope_protocol::{Lock, Timestamp, ZnodePath};

use crate::components::{
    Dynamic, Plot, absence_note, dynamic, footnote, gap_legend, keyed_rows, latest, legend_entry,
    level_mark, lock_level, mark_legend, option_control, path_text, prose, time_axis, time_shapes,
};
use crate::format::{
    Level, UNKNOWN, format_average, format_duration_seconds, format_number, or_unknown,
};
use crate::pages::list::Row;
use crate::pages::locks::{blocked_waiters, holder_names};
use crate::pages::time_held;
use crate::router::{Page, Route, Router};
use crate::state::{CONTENTION_ROWS, Rewind, Stream, Toasts};
use crate::timeline::{HEAT_LEVELS, busiest_moment, gap_sides, heat_shapes, mark_shapes};
use crate::{api, text};

const MAX_ROWS: usize = 10;
/// The number of contenders to load for finding the busiest moment of a cell.
const MAX_CONTENDERS: u32 = 1_000;
/// A wait is counted when it is saved, up to this much later.
const MAX_SAVE_DELAY_MS: i64 = 15_000;

#[derive(Clone, Copy)]
struct MapState {
    rewind: Rewind,
    router: Router,
    toasts: Toasts,
    /// The most waiters of any row and column.
    highest: Memo<f64>,
}

impl MapState {
    /// Reactive.
    fn column_at(self, at: Timestamp) -> Option<usize> {
        self.rewind.with_map(|map| {
            let column = map.from.millis_until(at).checked_div(map.column_ms)?;
            Some((column as usize).min(map.total.len().checked_sub(1)?))
        })?
    }

    /// Opens the moment of a cell in which the most clients waited.
    fn open(self, name: &str, at: Timestamp) {
        let Some(range) = untrack(|| self.rewind.column(self.column_at(at)?)) else {
            return;
        };

        let is_lock = self.rewind.by.get_untracked() == ContentionBy::Lock;
        let lock = if is_lock {
            ZnodePath::parse(name).ok()
        } else {
            None
        };
        let cluster = untrack(|| self.router.cluster());

        self.toasts.run(async move {
            let request = lock.map(|path| LockTimelineRequest {
                path,
                from: Some(Timestamp(range.from.0 - MAX_SAVE_DELAY_MS)),
                to: Some(range.to),
                limit: Some(MAX_CONTENDERS),
            });
            let timeline = match request {
                Some(request) => api::read(&cluster, &request).await.ok(),
                None => None,
            };

            let busiest = timeline.and_then(|timeline| busiest_moment(&timeline, range.to));
            self.rewind.open(busiest.unwrap_or(at));
            Ok(())
        });
    }
}

pub(super) fn contention_section(summary: Memo<Summary>) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();

    let highest = Memo::new(move |_| {
        let recorded = rewind.with_map(|map| {
            let waiters = map.rows.iter().flat_map(|row| rewind.waiters(&row.columns));
            waiters.flatten().fold(0.0, f64::max)
        });
        let current = summary.read().top_locks.iter().map(blocked_waiters).max();
        recorded
            .unwrap_or_default()
            .max(current.unwrap_or_default() as f64)
    });

    let map = MapState {
        rewind,
        router,
        toasts: expect_context(),
        highest,
    };

    let rows = Memo::new(move |_| row_names(summary, rewind));
    let is_empty = Memo::new(move |_| rows.with(Vec::is_empty));

    let class = move || {
        if is_empty.get() {
            "summary o-locks none"
        } else {
            "summary o-locks"
        }
    };

    let empty_text = move || {
        let is_lock = rewind.by.get() == ContentionBy::Lock;
        let text = if is_lock {
            "No lock is held."
        } else {
            "No client was blocked."
        };
        is_empty.get().then(|| absence_note(text))
    };

    let error = move || {
        rewind.error().map(|error| {
            view! { <p class="quiet footnote" data-testid="history-error">"The history is not available. " {prose(&error)}</p> }
        })
    };

    view! {
        <section class="panel contention" aria-label="Contention" data-testid="contention">
            <header class="panel-head">
                <h2>"Contention"</h2>
                <span class="spacer"></span>
                {dynamic(move || (!is_empty.get()).then(|| legend(rewind)))}
                {option_control("Rows", "by", &CONTENTION_ROWS)}
                <a class="link" href=router.live_href(Page::Locks)>"All locks"</a>
            </header>
            <table class=class aria-label="Contention">
                <thead>{dynamic(move || table_head(rewind))}</thead>
                <tbody>{keyed_rows(move || rows.get(), move |(by, name), _| map_row(map, summary, by, name))}</tbody>
            </table>
            {dynamic(empty_text)}
            {dynamic(move || rewind.with_map(|map| mark_legend(&map.marks))?)}
            {start_note(rewind)}
            {dynamic(error)}
        </section>
    }
    .into_any()
}

/// The current top locks come first, then those that were contended earlier.
fn row_names(summary: Memo<Summary>, rewind: Rewind) -> Vec<(ContentionBy, String)> {
    let by = rewind.by.get();
    let mut names: Vec<String> = match by {
        ContentionBy::Lock => summary
            .read()
            .top_locks
            .iter()
            .map(|lock| lock.path.to_string())
            .collect(),
        ContentionBy::Client | ContentionBy::Session => Vec::new(),
    };

    rewind.with_map(|map| {
        for row in map.rows.iter().filter(|row| row.blocked_ms > 0) {
            if names.len() < MAX_ROWS && !names.contains(&row.name) {
                names.push(row.name.clone());
            }
        }
    });

    names.into_iter().map(|name| (by, name)).collect()
}

fn legend(rewind: Rewind) -> Option<AnyView> {
    let column_ms = rewind.with_map(|map| map.column_ms)?;
    let title = format!("Waiters, averaged over {}", text::round_duration(column_ms));

    let levels = HEAT_LEVELS
        .iter()
        .map(|level| legend_entry(level.class, level.label));
    let levels = levels.collect_view();
    let gaps = gap_legend(&gap_sides(rewind.axis(), &rewind.gaps()));

    Some(view! { <p class="legend quiet"><span>{title}</span> {levels} {gaps}</p> }.into_any())
}

/// Says why the time axis is shorter than the chosen span.
fn start_note(rewind: Rewind) -> Dynamic {
    let clock = expect_context::<Stream>().clock;
    dynamic(move || {
        let note = text::history_start(rewind.start()?, clock.present());
        Some(footnote(note))
    })
}

/// The title of a column in a table of the overview.
pub(super) struct Heading {
    pub(super) class: &'static str,
    pub(super) title: &'static str,
}

impl Heading {
    pub(super) fn view(self) -> impl IntoView {
        view! { <th scope="col" class=self.class>{self.title}</th> }
    }
}

const LOCK_HEADINGS: [Heading; 3] = [
    Heading {
        class: "o-who",
        title: "Held by",
    },
    Heading {
        class: "o-time right",
        title: "Held for",
    },
    Heading {
        class: "o-count right",
        title: "Waiting",
    },
];

fn table_head(rewind: Rewind) -> AnyView {
    let by = rewind.by.get();
    let name = match by {
        ContentionBy::Lock => "Lock",
        ContentionBy::Client => "Client",
        ContentionBy::Session => "Session",
    };
    let lock_headings = (by == ContentionBy::Lock)
        .then(|| LOCK_HEADINGS.into_iter().map(Heading::view).collect_view());

    view! {
        <tr>
            <th scope="col" class="o-path">{name}</th>
            <th scope="col" class="o-map">
                <span class="hidden-label">"Contention over time"</span>
                {time_axis(move || rewind.axis())}
            </th>
            <th scope="col" class="o-blocked right">"Blocked time"</th>
            {lock_headings}
        </tr>
    }
    .into_any()
}

fn map_row(map: MapState, summary: Memo<Summary>, by: ContentionBy, name: String) -> AnyView {
    let rewind = map.rewind;
    let row_name = name.clone();
    let recorded = Memo::new(move |_| rewind.row(&row_name));

    let blocked = move || {
        let is_complete = rewind.with_map(|map| map.left_out) == Some(0);
        match recorded.read().as_ref() {
            Some(row) => format_duration_seconds(row.blocked_ms),
            None if is_complete => format_duration_seconds(0),
            None => UNKNOWN.to_owned(),
        }
    };

    let target = name.clone();
    let href = move || row_route(map.router, by, &target).href();

    let lock = (by == ContentionBy::Lock).then(|| top_lock(summary, name.clone()));
    let mark = lock.map(lock_mark);
    let lock_cells = lock.map(lock_cells);
    let chart = row_chart(map, name.clone(), recorded, lock);

    view! {
        <tr data-testid="contention-row" data-path=name.clone()>
            <td class="o-path mono">
                <span class="o-mark">{mark}</span>
                <a class="row-link" href=href>{path_text(&name)}</a>
            </td>
            <td class="o-map">{chart}</td>
            <td class="o-blocked right num" data-label="Blocked time">{blocked}</td>
            {lock_cells}
        </tr>
    }
    .into_any()
}

fn row_route(router: Router, by: ContentionBy, name: &str) -> Route {
    match by {
        ContentionBy::Lock => router.link(Page::Lock(name.to_owned())),
        ContentionBy::Client => router.link(Page::Sessions).with("q", name),
        ContentionBy::Session => router.link(Page::Session(name.to_owned())),
    }
}

fn top_lock(summary: Memo<Summary>, path: String) -> Row<Lock> {
    latest(move || {
        let summary = summary.read();
        let mut locks = summary.top_locks.iter();
        locks.find(|lock| lock.path.as_str() == path).cloned()
    })
}

/// The level of the lock's worst problem.
fn lock_mark(lock: Row<Lock>) -> AnyView {
    let level = Memo::new(move |_| lock.read().as_ref().map_or(Level::Ok, lock_level));
    dynamic(move || level_mark(level.get())).into_any()
}

/// The cells below [`LOCK_HEADINGS`].
fn lock_cells(lock: Row<Lock>) -> AnyView {
    let is_idle = Memo::new(move |_| {
        lock.read()
            .as_ref()
            .is_none_or(|lock| blocked_waiters(lock) == 0)
    });

    // A lock without contenders may not exist any more.
    let text = move |text: fn(&Lock) -> String| move || or_unknown(lock.read().as_ref().map(text));
    let waiter_count = |lock: &Lock| format_number(blocked_waiters(lock));

    view! {
        <td class="o-who cut" data-label="Held by">{text(holder_names)}</td>
        <td class="right" data-label="Held for">{time_held(lock)}</td>
        <td class="right num" class:idle=is_idle data-label="Waiting">{text(waiter_count)}</td>
    }
    .into_any()
}

fn row_chart(
    map: MapState,
    name: String,
    recorded: Memo<Option<ContentionRow>>,
    lock: Option<Row<Lock>>,
) -> AnyView {
    let rewind = map.rewind;

    // The recording is some seconds behind, so the running column has the waiters of now.
    let current = Memo::new(move |_| {
        let is_present = rewind.moment().is_none() && rewind.zoom.read().is_none();
        if !is_present {
            return None;
        }

        lock?
            .read()
            .as_ref()
            .map(blocked_waiters)
            .filter(|waiters| *waiters > 0)
    });

    let waiters = Memo::new(move |_| {
        // A row that the map has left out is unknown.
        let idle = rewind.with_map(|map| (vec![0; map.total.len()], map.left_out == 0));
        let (idle, is_complete) = idle.unwrap_or_default();

        let mut waiters = match recorded.read().as_ref() {
            Some(row) => rewind.waiters(&row.columns),
            None if is_complete => rewind.waiters(&idle),
            None => vec![None; idle.len()],
        };
        if let Some((last, current)) = waiters.last_mut().zip(current.get()) {
            *last = Some(current as f64);
        }
        waiters
    });

    let value = move |at: Timestamp| {
        let waiters = map
            .column_at(at)
            .and_then(|column| *waiters.read().get(column)?);
        or_unknown(waiters.map(|waiters| format!("{} waiting", format_average(waiters))))
    };

    let plot = Plot {
        testid: "map-row",
        label: format!("Waiters of {name}"),
        range: Memo::new(move |_| rewind.axis()),
        key_steps: Signal::derive(move || waiters.read().len()),
        describe: Arc::new(value),
        open: Callback::new(move |at| map.open(&name, at)),
    };

    let gaps = move || gap_sides(rewind.axis(), &rewind.gaps());
    let shapes = move || heat_shapes(&waiters.read(), map.highest.get());
    let marks = move || {
        rewind
            .with_map(|map| mark_shapes(rewind.axis(), &map.marks))
            .unwrap_or_default()
    };

    let content = view! {
        {time_shapes(gaps, shapes, marks)}
        <span class="plot-value num" data-testid="plot-value">{dynamic(move || rewind.pointed.get().map(value))}</span>
    };
    plot.view(content.into_any())
}
