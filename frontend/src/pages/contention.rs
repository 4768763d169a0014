//! The contention map of the overview: when clients were blocked, and the state of each lock now.

use leptos::html::Div;
use leptos::prelude::*;
use zooscope_protocol::history::{ContentionBy, ContentionRow};
use zooscope_protocol::request::LockTimelineRequest;
use zooscope_protocol::view::Overview as Summary;
use zooscope_protocol::{Lock, Timestamp, ZnodePath};

use crate::browser::{set_focus, sibling};
use crate::components::{
    Dynamic, absence_note, dynamic, footnote, gap_legend, keyed_rows, latest, legend_entry,
    level_mark, lock_level, mark_legend, option_control, path_text, pointer_position,
    selection_note, time_axis, time_chart, when,
};
use crate::format::{Level, UNKNOWN, format_duration_seconds, format_number, or_unknown};
use crate::pages::list::Row;
use crate::pages::locks::{blocked_waiters, holder_names};
use crate::pages::{longest_wait, time_held};
use crate::router::{Page, Route, Router, SPAN};
use crate::state::{CHART_SPANS, CONTENTION_ROWS, Rewind, Stream, Toasts, utc_offset_minutes};
use crate::timeline::{
    CHART_WIDTH, LEVEL_CLASSES, Shape, TimeRange, busiest_moment, frame, gap_sides, heat_shapes,
    level_bounds, mark_shapes, problem_periods,
};
use crate::{api, text};

const MAX_ROWS: usize = 10;
pub(super) const AXIS_LABELS: i64 = 9;
/// The number of contenders to load for finding the busiest moment of a cell.
const MAX_CONTENDERS: u32 = 1_000;
/// A wait is counted when it is saved, up to this much later.
const MAX_SAVE_DELAY_MS: i64 = 15_000;

/// A row and a column of the map.
#[derive(Clone, Debug, PartialEq)]
struct Cell {
    name: String,
    /// Not the number of the column, because the map moves on with time.
    start: Timestamp,
}

#[derive(Clone, Copy)]
struct MapState {
    rewind: Rewind,
    router: Router,
    toasts: Toasts,
    /// The cell under the pointer or the focus. It is described below the map.
    cell: RwSignal<Option<Cell>>,
}

impl MapState {
    fn select(self, name: &str, column: usize) {
        let range = untrack(|| self.rewind.column(column));
        let cell = range.map(|range| Cell {
            name: name.to_owned(),
            start: range.from,
        });
        self.cell
            .maybe_update(|current| std::mem::replace(current, cell.clone()) != cell);
    }

    fn column_of(self, cell: &Cell) -> Option<usize> {
        self.rewind.with_map(|map| {
            let is_inside = (map.from..map.to).contains(&cell.start);
            let column = map
                .from
                .millis_until(cell.start)
                .checked_div(map.column_ms)?;
            is_inside.then_some(column as usize)
        })?
    }

    /// Reactive.
    fn column_count(self) -> usize {
        self.rewind.with_map(|map| map.total.len()).unwrap_or(0)
    }

    /// Reactive.
    fn last_column(self) -> usize {
        self.column_count().saturating_sub(1)
    }

    /// Opens the moment of the selected cell in which the most clients waited.
    fn open(self) {
        let Some(cell) = self.cell.get_untracked() else {
            return;
        };
        let Some(range) = untrack(|| self.rewind.column(self.column_of(&cell)?)) else {
            return;
        };

        let is_lock = self.rewind.by.get_untracked() == ContentionBy::Lock;
        let lock = ZnodePath::parse(&cell.name).ok().filter(|_| is_lock);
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
            self.rewind
                .open(busiest.unwrap_or_else(|| range.time_at(CHART_WIDTH / 2.0)));
            Ok(())
        });
    }
}

pub(super) fn contention_section(summary: Memo<Summary>) -> AnyView {
    let router = expect_context::<Router>();
    let rewind = expect_context::<Rewind>();

    let map = MapState {
        rewind,
        router,
        toasts: expect_context(),
        cell: RwSignal::new(None),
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

    // While the page shows the past, the time bar has this control.
    let spans = when(
        move || !router.is_rewound(),
        || option_control("Time axis", SPAN, &CHART_SPANS),
    );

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
            view! { <p class="quiet footnote" data-testid="history-error">"The history is not available. " {error}</p> }
        })
    };

    view! {
        <section class="section contention" aria-label="Contention" data-testid="contention">
            <header class="section-head bare">
                <h2>"Contention"</h2>
                {dynamic(move || (!is_empty.get()).then(|| legend(rewind)))}
                <span class="spacer"></span>
                {option_control("Rows", "by", &CONTENTION_ROWS)}
                {spans}
                <a class="link" href=router.live_href(Page::Locks)>"All locks"</a>
            </header>
            <table class=class aria-label="Contention">
                <thead>{dynamic(move || table_head(rewind))}</thead>
                <tbody>{keyed_rows(move || rows.get(), move |(by, name), _| map_row(map, summary, by, name))}</tbody>
            </table>
            {dynamic(empty_text)}
            {dynamic(move || rewind.with_map(|map| mark_legend(&map.marks))?)}
            {start_note(rewind)}
            {dynamic(move || cell_note(map))}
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
    let bounds = level_bounds(column_ms).map(|bound| format!("< {}", text::round_duration(bound)));
    let labels = bounds.into_iter().chain(["more".to_owned()]);
    let entry = |(class, label): (&str, String)| legend_entry(class, &label);
    let entries = LEVEL_CLASSES
        .into_iter()
        .zip(labels)
        .map(entry)
        .collect_view();

    let title = format!(
        "Time that clients were blocked, per {}",
        text::round_duration(column_ms)
    );
    let has_colours = rewind.by.get() != ContentionBy::Client;
    let problem = has_colours.then(|| legend_entry("worst", "during a problem"));
    let gaps = gap_legend(&gap_sides(rewind.axis(), &rewind.gaps()));

    Some(
        view! { <p class="legend quiet"><span>{title}</span> {entries} {problem} {gaps}</p> }
            .into_any(),
    )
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

const LOCK_HEADINGS: [Heading; 4] = [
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
    Heading {
        class: "o-time right",
        title: "Longest wait",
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
                {time_axis(move || rewind.axis(), AXIS_LABELS)}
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
    let chart = row_chart(map, name.clone(), recorded);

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
        <td class="right" class:idle=is_idle data-label="Longest wait">{longest_wait(lock)}</td>
    }
    .into_any()
}

/// A slider whose positions are the columns of the map.
fn row_chart(map: MapState, name: String, recorded: Memo<Option<ContentionRow>>) -> AnyView {
    let rewind = map.rewind;
    let element = NodeRef::<Div>::new();
    let label = format!("Blocked time of {name}");
    let name = StoredValue::new(name);

    let column = Memo::new(move |_| {
        let cell = map.cell.read();
        let cell = cell
            .as_ref()
            .filter(|cell| cell.name == *name.read_value())?;
        map.column_of(cell)
    });

    let shapes = move || row_shapes(rewind, &name.read_value(), recorded);
    let marks = move || row_marks(rewind, column.get());
    let gaps = move || gap_sides(rewind.axis(), &rewind.gaps());

    let select_at_pointer = move |event: &web_sys::MouseEvent| {
        let count = untrack(|| map.column_count());
        if let Some(position) = pointer_position(element, event).filter(|_| count > 0) {
            let column = (position / CHART_WIDTH * count as f64) as usize;
            map.select(&name.read_value(), column.min(count - 1));
        }
    };

    let handle_key = move |event: web_sys::KeyboardEvent| {
        let last = untrack(|| map.last_column());
        let current = column.get_untracked().unwrap_or(last);
        let select = |column: usize| map.select(&name.read_value(), column.min(last));

        match event.key().as_str() {
            "ArrowLeft" => select(current.saturating_sub(1)),
            "ArrowRight" => select(current + 1),
            "Home" => select(0),
            "End" => select(last),
            "ArrowUp" => focus_row(element, false),
            "ArrowDown" => focus_row(element, true),
            "Enter" => map.open(),
            _ => return,
        }

        event.prevent_default();
        event.stop_propagation();
    };

    let focus = move |_| {
        let selected = untrack(|| map.column_of(&map.cell.get()?));
        let column = selected.unwrap_or_else(|| untrack(|| map.last_column()));
        map.select(&name.read_value(), column);
    };

    let value_text = move || {
        let column = column.get()?;
        let CellText { time, blocked } = cell_text(rewind, recorded.read().as_ref(), column)?;
        Some(format!("{time}: {blocked}"))
    };

    view! {
        <div
            class="row-chart"
            node_ref=element
            role="slider"
            tabindex="0"
            aria-label=label
            aria-description=text::MAP_KEYS
            aria-valuemin="0"
            aria-valuemax=move || map.last_column().to_string()
            aria-valuenow=move || column.get().unwrap_or(0).to_string()
            aria-valuetext=value_text
            data-testid="map-row"
            on:pointermove=move |event| select_at_pointer(&event)
            on:click=move |event| {
                select_at_pointer(&event);
                map.open();
            }
            on:keydown=handle_key
            on:focus=focus
        >
            {time_chart(gaps, shapes, marks)}
        </div>
    }
    .into_any()
}

/// The cells of a row. Those during a problem have their own colour. Reactive.
fn row_shapes(rewind: Rewind, name: &str, recorded: Memo<Option<ContentionRow>>) -> Vec<Shape> {
    let column_ms = rewind.with_map(|map| map.column_ms).unwrap_or(1);
    let by = rewind.by.get();
    let problems = rewind.with_incidents(|all| problem_periods(all, by, name));

    let start = rewind.axis().from.0;
    let has_problem = |column: usize| {
        let from = start + column as i64 * column_ms as i64;
        let to = from + column_ms as i64;
        let overlaps = |problem: &TimeRange| problem.from.0 < to && from < problem.to.0;
        problems.iter().any(overlaps)
    };

    let shapes = |row: &ContentionRow| heat_shapes(&row.columns, column_ms, has_problem);
    recorded.read().as_ref().map(shapes).unwrap_or_default()
}

/// Frames elections, outages, the selected column and the moment that the page shows. Reactive.
fn row_marks(rewind: Rewind, column: Option<usize>) -> Vec<Shape> {
    let axis = rewind.axis();

    let cell = column.and_then(|column| rewind.column(column));
    let cell = cell.map(|cell| (axis.position(cell.from), axis.position(cell.to)));
    let cell = cell.map(|sides| ("cell", frame(sides)));

    let moment = rewind.moment().map(|moment| axis.position(moment));
    let moment = moment.map(|position| ("cursor", frame((position, position))));

    let ensemble = rewind.with_map(|map| mark_shapes(axis, &map.marks));
    let ensemble = ensemble.into_iter().flatten();

    ensemble.chain(cell).chain(moment).collect()
}

/// The same column of the next or previous row.
fn focus_row(element: NodeRef<Div>, forward: bool) {
    let row = element
        .get_untracked()
        .and_then(|element| element.closest("tr").ok().flatten());
    set_focus(row.and_then(|row| sibling(&row, forward)?.query_selector(".row-chart").ok()?));
}

struct CellText {
    time: String,
    /// How long clients were blocked, as a sentence.
    blocked: String,
}

fn cell_text(rewind: Rewind, row: Option<&ContentionRow>, column: usize) -> Option<CellText> {
    let range = rewind.column(column)?;
    let time = text::time_range(range, utc_offset_minutes(range.from));

    let blocked_ms = row
        .and_then(|row| row.columns.get(column).copied())
        .unwrap_or(0);
    let is_gap = blocked_ms == 0 && rewind.gaps().iter().any(|gap| gap.contains(range.from));
    let blocked = match is_gap {
        true => "No data.".to_owned(),
        false => text::blocked_time(blocked_ms),
    };

    Some(CellText { time, blocked })
}

fn cell_note(map: MapState) -> Option<AnyView> {
    let cell = map.cell.get()?;
    let row = map.rewind.row(&cell.name);
    let column = map.column_of(&cell)?;

    let CellText { time, blocked } = cell_text(map.rewind, row.as_ref(), column)?;
    let description =
        view! { <span class="mono cut">{cell.name}</span> <span class="grow">{blocked}</span> };

    Some(selection_note(
        "cell-note",
        time,
        description.into_any(),
        move || map.open(),
    ))
}
