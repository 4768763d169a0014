//! Draws the wait-for graph.

use std::collections::BTreeSet;

use leptos::html::Div;
use leptos::prelude::*;
use wasm_bindgen::JsCast;
use zooscope_protocol::SessionId;
use zooscope_protocol::stream::view::{WaitGraph, WaitNode};

use crate::browser::has_modifier;
use crate::components::{
    Icon, dynamic, harm_level, icon_button, keyed_rows, latest, track_drag, when,
};
use crate::format::{Level, identity_name, short_session};
use crate::router::Router;
use crate::text;
use crate::wait_graph::{
    Cell, Diagram, Direction, Edge, Layout, NODE_HEIGHT, NODE_WIDTH, Node, PanZoom, build_diagram,
    compute_layout, diagram_size, edge_path, nearest_node, node_position, outline, outline_edge,
    outline_height, outline_position, transitive_waiters, truncate_middle,
};

/// The smallest scale at which a diagram is first shown. A diagram that does not fit at this scale
/// must be scrolled.
const MIN_INITIAL_SCALE: f64 = 0.85;
/// In a window narrower than this, the diagram is drawn as an outline that needs no panning.
const OUTLINE_WIDTH: f64 = 560.0;
const ZOOM_FACTOR: f64 = 1.25;
const MIN_HEIGHT: f64 = 140.0;
const MAX_HEIGHT: f64 = 520.0;
const MAX_SESSION_NAME_CHARS: usize = 17;
const MAX_LOCK_NAME_CHARS: usize = 18;

#[derive(Clone, Copy)]
struct GraphView {
    router: Router,
    waits: Memo<WaitGraph>,
    diagram: Memo<Diagram>,
    layout: Memo<Layout>,
    is_outline: Memo<bool>,
    /// Whether the diagram shows the cycle of one deadlock. Such a diagram never grows, so it may
    /// be enlarged to fill the panel.
    is_cycle: bool,
    /// The selected session, and all nodes that wait for it directly or indirectly.
    highlighted: Memo<Option<BTreeSet<Node>>>,
    selected: Memo<Option<SessionId>>,
    expanded: RwSignal<BTreeSet<Node>>,
    pan_zoom: RwSignal<PanZoom>,
    focused: RwSignal<Option<Node>>,
    /// Whether the current pointer press has moved the diagram.
    dragged: StoredValue<bool>,
    /// Whether the next focused node also receives the browser's focus.
    move_focus: StoredValue<bool>,
    viewport: NodeRef<Div>,
}

impl GraphView {
    fn new(waits: Memo<WaitGraph>, selected: Memo<Option<String>>, is_cycle: bool) -> Self {
        let selected = Memo::new(move |_| selected.read().as_ref()?.parse::<SessionId>().ok());
        let expanded = RwSignal::new(BTreeSet::new());
        let diagram =
            Memo::new(move |_| build_diagram(&waits.read(), &expanded.read(), selected.get()));
        let grid = Memo::new(move |before: Option<&Layout>| {
            diagram.with(|diagram| compute_layout(diagram, before))
        });
        let is_outline = follow_narrow_window();
        let layout = Memo::new(move |_| match is_outline.get() {
            true => outline(&grid.read()),
            false => grid.get(),
        });

        let highlighted = Memo::new(move |_| {
            let key = Node::Session(selected.get()?);
            let diagram = diagram.read();
            let is_shown = diagram.nodes.contains(&key);
            is_shown.then(|| transitive_waiters(&diagram, &key))
        });

        Self {
            router: expect_context(),
            waits,
            diagram,
            layout,
            is_outline,
            is_cycle,
            highlighted,
            selected,
            expanded,
            pan_zoom: RwSignal::new(PanZoom::IDENTITY),
            focused: RwSignal::new(None),
            dragged: StoredValue::new(false),
            move_focus: StoredValue::new(false),
            viewport: NodeRef::new(),
        }
    }

    fn size(self) -> (f64, f64) {
        let element = self.viewport.get_untracked();
        element.map_or((0.0, 0.0), |div| {
            (
                f64::from(div.client_width()),
                f64::from(div.client_height()),
            )
        })
    }

    /// Scales the diagram to fit the viewport, but not below `min_scale`. The viewport grows with
    /// the diagram up to [`MAX_HEIGHT`], so that height counts as available.
    fn fit(self, min_scale: f64) {
        let diagram = self.layout.with_untracked(diagram_size);
        let (_, diagram_height) = diagram;
        let (width, height) = self.size();

        if width > 0.0 {
            let window = (width, height.max(MAX_HEIGHT.min(diagram_height)));
            let fitted = PanZoom::fit(diagram, window, min_scale);
            let enlarged =
                PanZoom::enlarged(diagram, (width, MAX_HEIGHT)).filter(|_| self.is_cycle);
            self.pan_zoom.set(enlarged.unwrap_or(fitted));
        }
    }

    fn zoom(self, factor: f64) {
        let (width, height) = self.size();
        self.pan_zoom
            .update(|pan_zoom| *pan_zoom = pan_zoom.zoomed(factor, (width / 2.0, height / 2.0)));
    }

    /// Pans the diagram until a node is visible.
    fn reveal(self, key: &Node) {
        // The page may have closed since the animation frame was requested.
        let Some(cell) = self
            .layout
            .try_with_untracked(|layout| layout.cells.get(key).copied())
        else {
            return;
        };

        let (width, height) = self.size();
        let size = (width, height);
        if let Some(cell) = cell
            && width > 0.0
        {
            self.pan_zoom.maybe_update(|pan_zoom| {
                let before = *pan_zoom;
                // Also show the first waiter, if there is room.
                let behind = Cell {
                    column: cell.column + 1,
                    ..cell
                };
                *pan_zoom = pan_zoom.revealing(behind, size).revealing(cell, size);
                *pan_zoom != before
            });
        }
    }

    /// The only node in the tab order: the focused one or the first. Reactive.
    fn tab_stop(self) -> Option<Node> {
        let is_shown = |node: &Node| self.layout.read().cells.contains_key(node);
        let focused = self.focused.get().filter(is_shown);

        focused.or_else(|| self.diagram.read().nodes.first().cloned())
    }

    /// Returns the data of a session's node. Returns `None` for a group, and for a session that has
    /// left the graph. Reactive.
    fn wait_node(self, session: Option<SessionId>) -> Option<WaitNode> {
        let waits = self.waits.read();
        let mut nodes = waits.sessions.iter();
        nodes.find(|node| Some(node.session) == session).cloned()
    }

    /// Returns the number of sessions in a group. Reactive.
    fn group_size(self, group: &Node) -> usize {
        self.diagram.read().groups.get(group).map_or(0, Vec::len)
    }

    fn activate(self, key: &Node) {
        match key.session() {
            Some(session) if self.selected.get_untracked() == Some(session) => {
                self.router.set_query("session", "");
            }
            Some(session) => self.router.set_query("session", &session.to_string()),
            None => {
                // An expanded group disappears, so its first session gets the focus instead.
                let first = self
                    .diagram
                    .with_untracked(|diagram| diagram.groups.get(key)?.first().copied());
                self.move_focus.set_value(true);
                self.focused.set(first.map(Node::Session));
                self.expanded.write().insert(key.clone());
            }
        }
    }
}

fn follow_narrow_window() -> Memo<bool> {
    let read_width = || window().inner_width().ok()?.as_f64();
    let width = RwSignal::new(read_width());

    let listener = window_event_listener(leptos::ev::resize, move |_| width.set(read_width()));
    on_cleanup(move || listener.remove());

    Memo::new(move |_| width.get().is_some_and(|width| width < OUTLINE_WIDTH))
}

/// Renders the wait-for graph. Selecting a session adds it to the URL.
pub(crate) fn wait_graph_view(
    waits: Memo<WaitGraph>,
    selected: Memo<Option<String>>,
    is_cycle: bool,
) -> impl IntoView {
    let graph = GraphView::new(waits, selected, is_cycle);
    let GraphView {
        diagram,
        layout,
        selected,
        ..
    } = graph;

    // The diagram is fitted to the width only once. After that, only the user pans and zooms.
    Effect::new(move || {
        if graph.viewport.get().is_some() && !graph.is_outline.get() {
            graph.fit(MIN_INITIAL_SCALE);
        }
    });

    Effect::new(move || {
        if let Some(session) = selected.get() {
            // Wait until the panel beside the graph has its width.
            request_animation_frame(move || graph.reveal(&Node::Session(session)));
        }
    });

    let nodes = move || diagram.read().nodes.clone();
    let edges = move || diagram.read().edges.clone();

    let height = move || {
        if graph.is_outline.get() {
            return format!("{}px", layout.with(outline_height));
        }

        let (_, unscaled) = layout.with(diagram_size);
        let height = unscaled * graph.pan_zoom.get().scale;
        format!("{}px", height.clamp(MIN_HEIGHT, MAX_HEIGHT))
    };

    let transform = move || {
        let pan_zoom = match graph.is_outline.get() {
            true => PanZoom::IDENTITY,
            false => graph.pan_zoom.get(),
        };
        format!(
            "translate({} {}) scale({})",
            pan_zoom.x, pan_zoom.y, pan_zoom.scale
        )
    };

    view! {
        <section class="graph" class:outline=graph.is_outline data-testid="wait-graph">
            <div
                class="graph-window"
                node_ref=graph.viewport
                style:height=height
                on:keydown=move |event| handle_key(graph, &event)
                on:wheel=move |event| handle_wheel(graph, &event)
                on:pointerdown=move |event| handle_drag(graph, &event)
            >
                <svg
                    width="100%"
                    height="100%"
                    role="group"
                    aria-label="Wait graph: blockers on the left, waiters on the right"
                    aria-description=text::GRAPH_KEYS
                >
                    <defs>
                        {arrow_marker("arrow", "arrow")}
                        {arrow_marker("arrow-warn", "arrow warn")}
                        {arrow_marker("arrow-critical", "arrow critical")}
                    </defs>
                    <g transform=transform>
                        {keyed_rows(edges, move |edge, _| edge_view(graph, edge))}
                        {keyed_rows(nodes, move |key, _| node_view(graph, key))}
                    </g>
                </svg>
            </div>
            <div class="graph-foot">{legend()} {tools(graph)}</div>
        </section>
    }
}

fn arrow_marker(id: &'static str, class: &'static str) -> impl IntoView {
    view! {
        <marker id=id viewBox="0 0 8 8" refX="6" refY="4" markerWidth="7" markerHeight="7" orient="auto-start-reverse">
            <path class=class d="M1 1 7 4 1 7z"></path>
        </marker>
    }
}

fn legend() -> impl IntoView {
    view! {
        <p class="legend quiet">
            <span><span class="marker holds" aria-hidden="true"></span> "holder"</span>
            <span><span class="marker waits" aria-hidden="true"></span> "waiter"</span>
            <span>
                <svg class="legend-line" width="28" height="8" viewBox="0 0 28 8" aria-hidden="true">
                    <path class="wait-line line" d="M2 4H26"></path>
                </svg>
                "ahead in line"
            </span>
        </p>
    }
}

fn tools(graph: GraphView) -> impl IntoView {
    let collapse = move |_| graph.expanded.write().clear();
    let collapse_button = move || {
        view! { <button type="button" class="button small" on:click=collapse>"Collapse groups"</button> }
    };

    view! {
        <div class="graph-tools">
            {icon_button("Zoom out", Icon::MINUS, None, move || graph.zoom(1.0 / ZOOM_FACTOR))}
            {icon_button("Zoom in", Icon::PLUS, None, move || graph.zoom(ZOOM_FACTOR))}
            {icon_button("Fit to view", Icon::FIT, None, move || graph.fit(PanZoom::MIN_SCALE))}
            {when(move || !graph.expanded.read().is_empty(), collapse_button)}
        </div>
    }
}

fn node_view(graph: GraphView, key: Node) -> AnyView {
    let session = key.session();
    let key = StoredValue::new(key);
    let cell = latest(move || graph.layout.read().cells.get(&*key.read_value()).copied());

    let info = latest(move || graph.wait_node(session));

    let is = move |test: fn(&WaitNode) -> bool| info.read().as_ref().is_some_and(test);
    let is_dimmed = Memo::new(move |_| {
        let highlighted = graph.highlighted.read();
        highlighted
            .as_ref()
            .is_some_and(|nodes| !nodes.contains(&*key.read_value()))
    });

    let is_chosen = Memo::new(move |_| session.is_some() && graph.selected.get() == session);
    let is_current = Memo::new(move |_| graph.tab_stop().as_ref() == Some(&*key.read_value()));

    let element = NodeRef::<leptos::svg::G>::new();
    follow_focus(graph, key, element);

    let name = move || match info.get() {
        Some(node) => truncate_middle(&node_name(&node), MAX_SESSION_NAME_CHARS),
        None => text::more(graph.group_size(&key.read_value())),
    };

    let second_line = move || second_line(info.read().as_ref());
    let label = move || node_label(name(), info.read().as_ref());

    let transform = move || {
        let cell = cell.get().unwrap_or_default();
        let (x, y) = match graph.is_outline.get() {
            true => outline_position(cell),
            false => node_position(cell),
        };
        format!("translate({x} {y})")
    };

    let press = move |_| {
        if !graph.dragged.get_value() {
            graph.activate(&key.get_value());
        }
    };

    let holds = Memo::new(move |_| is(|node| !node.holds.is_empty()));

    view! {
        <g
            class="wait-node"
            class:grouped=session.is_none()
            class:chosen=is_chosen
            class:dim=is_dimmed
            class:root=move || is(is_root_blocker)
            class:is-warn=move || is(|node| node_level(node) == Level::Warn)
            class:is-critical=move || is(|node| node_level(node) == Level::Critical)
            node_ref=element
            transform=transform
            tabindex=move || if is_current.get() { "0" } else { "-1" }
            role="button"
            aria-label=label
            aria-pressed=move || session.map(|_| is_chosen.get().to_string())
            data-testid=if session.is_some() { "wait-node" } else { "wait-fold" }
            data-session=session.map(|session| session.to_string())
            on:click=press
            on:focus=move |_| graph.focused.set(Some(key.get_value()))
        >
            {dynamic(move || info.read().as_ref().map(node_tooltip))}
            <rect class="node-box" width=NODE_WIDTH.to_string() height=NODE_HEIGHT.to_string() rx="6"></rect>
            <circle class="node-marker" class:holds=holds cx="17" cy=(NODE_HEIGHT / 2.0).to_string() r="6"></circle>
            <text class="node-name" x="33" y="20">{name}</text> " "
            <text class="node-below" x="33" y="36">{second_line}</text> " "
            {dynamic(move || info.read().as_ref().and_then(node_badge))}
        </g>
    }
    .into_any()
}

/// Gives a node the browser's focus when the keyboard moves to it.
fn follow_focus(graph: GraphView, key: StoredValue<Node>, element: NodeRef<leptos::svg::G>) {
    Effect::new(move || {
        let is_focused = graph.focused.read().as_ref() == Some(&*key.read_value());

        if is_focused
            && graph.move_focus.get_value()
            && let Some(element) = element.get()
        {
            graph.move_focus.set_value(false);
            let _ = element.unchecked_ref::<web_sys::HtmlElement>().focus();
        }
    });
}

fn node_level(node: &WaitNode) -> Level {
    match node.deadlocked {
        true => Level::Critical,
        // A waiter is amber, as in the lanes.
        false if node.holds.is_empty() => harm_level(node.harm_level).min(Level::Warn),
        false => harm_level(node.harm_level),
    }
}

/// Whether a session is the root of a chain and also causes a problem. The holder at the head of a
/// healthy chain does not count, because it is only doing its work.
fn is_root_blocker(node: &WaitNode) -> bool {
    node.root && node_level(node) >= Level::Warn
}

/// Returns the second line of a node's text. `node` is `None` for a group.
fn second_line(node: Option<&WaitNode>) -> String {
    match node {
        Some(node) if node.deadlocked && node.blocked_total == 0 => {
            let lock = node.holds.first().map_or("", |lock| lock.name());
            format!("holds {}", truncate_middle(lock, MAX_LOCK_NAME_CHARS))
        }
        Some(node) if node.deadlocked => {
            format!("deadlock · {}", text::blocked_count(node.blocked_total))
        }
        Some(node) if node.blocked_total > 0 => text::blocked_count(node.blocked_total),
        Some(node) => node
            .client
            .clone()
            .unwrap_or_else(|| short_session(node.session)),
        None => "click to expand".to_owned(),
    }
}

/// Returns the accessible name of a node. It must start with the node's visible text, so that voice
/// control can find it.
fn node_label(first_line: String, node: Option<&WaitNode>) -> String {
    let mut parts = vec![first_line, second_line(node)];

    if let Some(node) = node {
        if is_root_blocker(node) {
            parts.push("Root blocker".to_owned());
        }
        parts.push(text::node_label(
            &node_name(node),
            node.holds.len(),
            node.waits.len(),
        ));
    }

    parts.join(", ")
}

fn node_tooltip(node: &WaitNode) -> impl IntoView + use<> {
    let parts = [
        Some(node.session.to_string()),
        node.identity.clone(),
        node.client.clone(),
    ];
    let lines: Vec<String> = parts.into_iter().flatten().collect();

    view! { <title>{lines.join("\n")}</title> }
}

fn node_badge(node: &WaitNode) -> Option<AnyView> {
    const CRITICAL_ICON: &str =
        "M161.6 16.9h4.8l3.4 3.4v4.8l-3.4 3.4h-4.8l-3.4-3.4v-4.8zM164 19.6v3.4M164 25.6h.01";

    if node.deadlocked {
        return Some(view! { <path class="node-alarm" d=CRITICAL_ICON></path> }.into_any());
    }

    is_root_blocker(node).then(|| {
        view! {
            <g class="node-head">
                <title>{text::ROOT_BLOCKER_HINT}</title>
                <rect x="104" y="25" width="72" height="15" rx="3"></rect>
                <text x="140" y="36" text-anchor="middle">"Root blocker"</text>
            </g>
        }
        .into_any()
    })
}

#[derive(Clone, Default, PartialEq)]
struct EdgeLine {
    /// The `d` attribute of the edge's SVG path.
    path: String,
    label_x: f64,
    label_y: f64,
}

fn edge_view(graph: GraphView, edge: Edge) -> AnyView {
    let held = edge.held;
    let any = edge.any;
    let from = edge.from.session();
    let to = edge.to.session();
    let edge = StoredValue::new(edge);

    let line = latest(move || {
        let layout = graph.layout.read();
        let edge = edge.read_value();
        let blocker = layout.cells.get(&edge.from)?;
        let waiter = layout.cells.get(&edge.to)?;

        let is_back_edge = layout.back_edges.contains(&edge);
        let (path, (label_x, label_y)) = match graph.is_outline.get() {
            true => outline_edge(*blocker, *waiter),
            false => edge_path(*blocker, *waiter, is_back_edge),
        };
        Some(EdgeLine {
            path,
            label_x,
            label_y,
        })
    });
    let line = move || line.get().unwrap_or_default();

    let is_dimmed = Memo::new(move |_| {
        let highlighted = graph.highlighted.read();
        let edge = edge.read_value();
        highlighted
            .as_ref()
            .is_some_and(|nodes| !(nodes.contains(&edge.from) && nodes.contains(&edge.to)))
    });

    // An edge has the lower level of its two sessions. A group has no level, so an edge to a group
    // takes that of the session that the group waits for.
    let level = Memo::new(move |_| {
        let waits = graph.waits.read();
        let is_end = |node: &&WaitNode| [from, to].contains(&Some(node.session));
        let levels = waits.sessions.iter().filter(is_end).map(node_level);
        levels.min().unwrap_or(Level::Ok)
    });

    let arrow = move || match level.get() {
        Level::Ok | Level::Info => "url(#arrow)",
        Level::Warn => "url(#arrow-warn)",
        Level::Critical => "url(#arrow-critical)",
    };

    // In a line of waiters, only the first edge is labelled with the lock.
    let has_label = move || {
        let edge = edge.read_value();
        let is_ahead = |other: &Edge| other.to == edge.from && other.lock == edge.lock;
        held || !graph.diagram.read().edges.iter().any(is_ahead)
    };

    let label = move || {
        let lock = edge.read_value().lock.clone();
        let name = truncate_middle(
            lock.rsplit('/').next().unwrap_or_default(),
            MAX_LOCK_NAME_CHARS,
        );
        let suffix = if any { " (any)" } else { "" };

        view! {
            <text
                class="line-label"
                x=move || line().label_x.to_string()
                y=move || line().label_y.to_string()
                text-anchor="middle"
            >
                <title>{lock}</title>
                {name} {suffix}
            </text>
        }
    };

    view! {
        <g class="wait-edge" class:dim=is_dimmed class:warn=move || level.get() == Level::Warn class:critical=move || level.get() == Level::Critical>
            <path
                class="wait-line"
                class:line=!held
                class:any=any
                d=move || line().path
                marker-end=arrow
            ></path>
            {when(has_label, label)}
        </g>
    }
    .into_any()
}

fn handle_key(graph: GraphView, event: &web_sys::KeyboardEvent) {
    if has_modifier(event) {
        return;
    }

    let focus_neighbour = |direction: Direction| {
        let first = || graph.diagram.read_untracked().nodes.first().cloned();
        let current = graph.focused.get_untracked().or_else(first);

        let next = current.and_then(|current| {
            graph
                .layout
                .with_untracked(|layout| nearest_node(layout, &current, direction))
        });

        if let Some(next) = next {
            graph.reveal(&next);
            graph.move_focus.set_value(true);
            graph.focused.set(Some(next));
        }
    };

    match event.key().as_str() {
        "ArrowLeft" => focus_neighbour(Direction::Left),
        "ArrowRight" => focus_neighbour(Direction::Right),
        "ArrowUp" => focus_neighbour(Direction::Up),
        "ArrowDown" => focus_neighbour(Direction::Down),
        "+" | "=" => graph.zoom(ZOOM_FACTOR),
        "-" => graph.zoom(1.0 / ZOOM_FACTOR),
        "0" => graph.fit(PanZoom::MIN_SCALE),
        "Enter" | " " => {
            if let Some(key) = graph.focused.get_untracked() {
                graph.activate(&key);
            }
        }
        _ => return,
    }

    event.prevent_default();
    event.stop_propagation();
}

/// Handles the mouse wheel. Vertical scrolling is left to the page, horizontal scrolling moves the
/// diagram, and Ctrl or a pinch zooms it.
fn handle_wheel(graph: GraphView, event: &web_sys::WheelEvent) {
    if event.ctrl_key() || event.meta_key() {
        event.prevent_default();
        let bounds = graph
            .viewport
            .get_untracked()
            .map(|window| window.get_bounding_client_rect());
        let (left, top) = bounds.map_or((0.0, 0.0), |bounds| (bounds.left(), bounds.top()));
        let position = (
            f64::from(event.client_x()) - left,
            f64::from(event.client_y()) - top,
        );

        let factor = wheel_zoom_factor(event);
        graph
            .pan_zoom
            .update(|pan_zoom| *pan_zoom = pan_zoom.zoomed(factor, position));
    } else if event.delta_x().abs() > event.delta_y().abs() {
        event.prevent_default();
        graph
            .pan_zoom
            .update(|pan_zoom| *pan_zoom = pan_zoom.panned((-event.delta_x(), 0.0)));
    }
}

fn handle_drag(graph: GraphView, event: &web_sys::PointerEvent) {
    let pan_zoom = graph.pan_zoom.get_untracked();
    track_drag(event, graph.dragged, move |distance| {
        graph.pan_zoom.set(pan_zoom.panned(distance));
    });
}

/// Returns the name of a node: the client's own name, or else its address, or else the end of its
/// session ID.
pub(crate) fn node_name(node: &WaitNode) -> String {
    identity_name(node.identity.as_deref())
        .or_else(|| node.client.clone())
        .unwrap_or_else(|| short_session(node.session))
}

/// Returns the zoom factor for one step of the wheel or of a pinch. A factor above 1 zooms in.
fn wheel_zoom_factor(event: &web_sys::WheelEvent) -> f64 {
    // Scrolling by 240 pixels zooms by a factor of e, and one step zooms by at most half of that
    // distance. The exponential makes a step in and a step out cancel each other.
    (-event.delta_y() / 240.0).clamp(-0.5, 0.5).exp()
}
