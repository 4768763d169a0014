//! Chooses the icon of a tree row, and the one fact that is shown at the end of the row.

use leptos::prelude::*;
use zooscope_protocol::history::problem::{ProblemList, ProblemRow};
use zooscope_protocol::text::duration::format_duration_seconds;
use zooscope_protocol::tree::znode::{ChildMark, ChildRole, ChildSort, RecipeState};
use zooscope_protocol::{Child, LockKind, ZnodePath};

use crate::components::{Icon, icon, level_class, level_mark, problem_level};
use crate::format::{Level, format_number, format_size, or_unknown, recipe_title};
use crate::state::OpenProblems;
use crate::text;

/// The number of `series-` classes in the style sheet.
const TILE_COLOURS: usize = 4;

#[derive(Clone, PartialEq)]
pub(super) enum Symbol {
    Folder,
    File,
    Ephemeral,
    Lock(LockKind),
    Queue,
    Application(String),
}

impl Symbol {
    pub(super) fn of(child: &Child) -> Self {
        match (child.recipe_state, &child.application) {
            (Some(RecipeState::Lock { kind, .. }), _) => Self::Lock(kind),
            (Some(RecipeState::Queue { .. }), _) => Self::Queue,
            (None, Some(name)) => Self::Application(name.clone()),
            (None, None) if child.session.is_some() => Self::Ephemeral,
            (None, None) if child.num_children > 0 || child.left_out.is_some() => Self::Folder,
            (None, None) => Self::File,
        }
    }

    pub(super) fn view(&self) -> AnyView {
        let (kind, symbol, label) = match self {
            Self::Folder => ("folder", Icon::FOLDER, None),
            Self::File => ("file", Icon::FILE, None),
            Self::Ephemeral => ("ephemeral", Icon::BOLT, None),
            Self::Lock(LockKind::Group) => ("lock", Icon::SESSIONS, None),
            Self::Lock(kind) => ("lock", Icon::LOCK, Some(text::lock_kind(*kind))),
            Self::Queue => ("queue", Icon::QUEUE, Some("queue")),
            Self::Application(name) => return application_tile(name),
        };

        let role = label.map(|_| "img");
        view! { <span class="symbol" data-kind=kind role=role aria-label=label>{icon(symbol)}</span> }
            .into_any()
    }
}

fn application_tile(name: &str) -> AnyView {
    // The sum of the bytes serves as a hash, so that a name always gets the same colour.
    let colour = name.bytes().map(usize::from).sum::<usize>() % TILE_COLOURS + 1;
    let initial: String = name.chars().take(1).collect();

    view! { <span class=format!("symbol series-{colour}") data-kind="application" aria-hidden="true">{initial}</span> }
        .into_any()
}

/// The open warnings and critical problems, with the paths that each is about.
#[derive(Default, PartialEq)]
pub(super) struct ProblemPaths {
    problems: Vec<(Level, Vec<ZnodePath>)>,
    /// Whether the server has more problems than it has sent.
    is_partial: bool,
}

/// The problems at or below a znode.
#[derive(Clone, Copy, PartialEq)]
pub(super) struct ProblemCount {
    worst: Level,
    count: usize,
    is_lower_bound: bool,
    /// Whether all of the problems are about the znode itself, and none about a znode below it.
    are_own: bool,
}

impl ProblemPaths {
    pub(super) fn follow() -> Memo<Self> {
        let open = expect_context::<OpenProblems>();
        Memo::new(move |_| open.current(Self::of).unwrap_or_default())
    }

    fn of(list: &ProblemList) -> Self {
        let with_paths = |problem: &ProblemRow| {
            let symptoms = problem.symptoms.iter();
            let affected = symptoms.filter_map(|symptom| symptom.about.path());
            let paths = problem.finding.paths().chain(affected).cloned().collect();
            (problem_level(problem), paths)
        };

        let problems = list.items.iter().map(with_paths);
        Self {
            problems: problems.filter(|(level, _)| *level > Level::Info).collect(),
            is_partial: list.total as usize > list.items.len(),
        }
    }

    pub(super) fn within(&self, top: &ZnodePath) -> Option<ProblemCount> {
        let problems = self.problems.iter();
        let mut within = problems.filter(|(_, paths)| paths.iter().any(|path| path.is_within(top)));

        Some(ProblemCount {
            worst: within.clone().map(|(level, _)| *level).max()?,
            count: within.clone().count(),
            is_lower_bound: self.is_partial,
            are_own: within.all(|(_, paths)| paths.contains(top)),
        })
    }
}

/// The facts about a row that do not come from its znode.
#[derive(Clone, Copy)]
pub(super) struct RowContext {
    /// The time since the znode was created or written, if that was recently.
    pub(super) age_ms: Option<u64>,
    pub(super) is_open: bool,
    pub(super) problems: Option<ProblemCount>,
    pub(super) sort: ChildSort,
}

#[derive(Clone, PartialEq)]
pub(super) struct Fact {
    text: String,
    class: &'static str,
    level: Level,
    tooltip: Option<String>,
}

impl Fact {
    pub(super) fn unsaved() -> Self {
        Self::new("Unsaved").with_class("unsaved")
    }

    pub(super) fn deleted() -> Self {
        Self::new("deleted")
    }

    /// Returns the most important fact about a child.
    pub(super) fn of(child: &Child, context: RowContext) -> Option<Self> {
        if let Some(mark) = &child.mark {
            // The row of a holder or waiter normally shows no problem, because the row of its lock
            // does. But a lock that consists of a single znode has only this one row.
            let problems = context.problems.filter(|_| child.recipe.is_some());
            let level = problems.map_or(Level::Ok, |found| found.worst);
            return Some(Self::of_mark(mark).with_level(level));
        }
        if !child.readable {
            let fact = Self::new("no read access").with_class("warn");
            return Some(fact.with_tooltip(text::NOT_READABLE));
        }

        if let Some((state, recipe)) = child.recipe_state.zip(child.recipe.as_ref()) {
            let kind = match state {
                RecipeState::Lock { kind, .. } => text::lock_kind(kind),
                RecipeState::Queue { .. } => "queue",
            };
            let level = context.problems.map_or(Level::Ok, |found| found.worst);
            let fact = Self::new(text::recipe_state(state)).with_level(level);
            return Some(fact.with_tooltip(recipe_title(recipe, kind)));
        }

        if let Some(left_out) = &child.left_out {
            let count = left_out.children.map(|count| format_number(count.into()));
            let level = context.problems.map_or(Level::Ok, |found| found.worst);
            let fact = Self::new(format!("{} · left out", or_unknown(count))).with_level(level);
            return Some(fact.with_tooltip(text::left_out_title(left_out.children)));
        }

        // A directory's own problems colour its size. Problems further down are counted only while
        // the directory is closed, because its rows show them once it is open.
        if let Some(problems) = context.problems
            && child.num_children > 0
            && (problems.are_own || !context.is_open)
        {
            if problems.are_own {
                return Some(Self::of_size(child, context.sort)?.with_level(problems.worst));
            }

            let bound = if problems.is_lower_bound { "≥ " } else { "" };
            let count = text::many(problems.count as u64, "problem", "problems");
            return Some(Self::new(format!("{bound}{count}")).with_level(problems.worst));
        }

        match context.age_ms {
            Some(_) if child.version == 0 => return Some(Self::new("new")),
            Some(age) => {
                let age = format_duration_seconds(age);
                return Some(Self::new(format!("changed {age} ago")));
            }
            None => {}
        }

        if let Some(name) = &child.application {
            return Some(Self::new(name.as_str()));
        }
        if let Some(session) = child.session {
            return Some(Self::new("ephemeral").with_tooltip(format!("Session {session}")));
        }

        Self::of_size(child, context.sort)
    }

    fn of_mark(mark: &ChildMark) -> Self {
        let is_active = matches!(mark.role, ChildRole::Holder | ChildRole::Leader);

        Self {
            class: if is_active { "holds" } else { "" },
            tooltip: text::mark_tooltip(mark),
            ..Self::new(text::child_mark(mark))
        }
    }

    /// Returns the figure by which the rows are sorted, or else the number of children or the size
    /// of the data.
    fn of_size(child: &Child, sort: ChildSort) -> Option<Self> {
        let size = text::lower_bound(child.is_partial, format_size(child.subtree_bytes));
        let Some(children) = u64::try_from(child.num_children).ok().filter(|n| *n > 0) else {
            return (child.subtree_bytes > 0).then(|| Self::new(size));
        };

        let znodes = text::many(child.descendants, "znode", "znodes");
        let znodes = text::lower_bound(child.is_partial, znodes);
        let tooltip = format!(
            "{} · all levels: {znodes}, {size}",
            text::many(children, "child", "children")
        );

        let figure = match sort {
            ChildSort::Size => size,
            ChildSort::Descendants => znodes,
            _ => format_number(children),
        };
        Some(Self::new(figure).with_tooltip(tooltip))
    }

    fn new(text: impl Into<String>) -> Self {
        Self {
            text: text.into(),
            class: "",
            level: Level::Ok,
            tooltip: None,
        }
    }

    fn with_class(self, class: &'static str) -> Self {
        Self { class, ..self }
    }

    fn with_level(self, level: Level) -> Self {
        match level {
            Level::Ok => self,
            level => Self { level, ..self }.with_class(level_class(level)),
        }
    }

    fn with_tooltip(self, tooltip: impl Into<String>) -> Self {
        let tooltip = Some(tooltip.into());
        Self { tooltip, ..self }
    }

    pub(super) fn view(self) -> AnyView {
        view! { <span class=format!("fact {}", self.class) title=self.tooltip data-testid="tree-mark">{level_mark(self.level)} {self.text}</span> }
            .into_any()
    }
}
