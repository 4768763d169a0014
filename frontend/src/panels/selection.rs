//! The selected znodes of the tree or the search, and the actions on several znodes at once.

use std::ops::Range;

use leptos::prelude::*;
use zooscope_protocol::action::job::{
    JobAction, JobRequest, LeftOverFilter, SelectedTrees, Selection,
};
use zooscope_protocol::api::request::SelectionExport;
use zooscope_protocol::{Permission, ZnodePath};

use crate::browser::{closest_target, has_modifier, set_focus};
use crate::components::{dynamic, guarded_button, menu_choice, when};
use crate::format::{Level, format_number, visible_name};
use crate::router::Router;
use crate::state::{
    ClusterState, Export, ExportSource, JobSource, Review, Reviews, Stream, Toasts,
};

/// The rows of a list, from which a range is selected.
pub(crate) trait SelectableRows {
    fn position(&self, path: &str) -> Option<usize>;

    /// The paths of the loaded rows in a range.
    fn paths(&self, range: Range<usize>) -> Vec<String>;
}

#[derive(Clone, Copy)]
pub(crate) struct ZnodeSelection {
    paths: RwSignal<Vec<ZnodePath>>,
    /// The row where a range starts.
    anchor: StoredValue<Option<ZnodePath>>,
    is_exporting: RwSignal<bool>,
    cluster: ClusterState,
    reviews: Reviews,
    router: Router,
    stream: Stream,
    toasts: Toasts,
}

impl ZnodeSelection {
    pub(crate) fn new() -> Self {
        let selection = Self {
            paths: RwSignal::new(Vec::new()),
            anchor: StoredValue::new(None),
            is_exporting: RwSignal::new(false),
            cluster: expect_context(),
            reviews: expect_context(),
            router: expect_context(),
            stream: expect_context(),
            toasts: expect_context(),
        };

        // The selection is cleared once the job that deletes it has started.
        let reviews = selection.reviews;
        Effect::new(move || {
            let is_deletion = |review: &Option<Review>| match review {
                Some(Review::Job(job)) => matches!(
                    &job.source,
                    JobSource::New(JobRequest {
                        select: Selection::Trees(_),
                        ..
                    })
                ),
                _ => false,
            };

            if reviews.shown_job.with(Option::is_some) && reviews.open.with_untracked(is_deletion) {
                selection.clear();
            }
        });

        selection
    }

    pub(crate) fn count(self) -> usize {
        self.paths.read().len()
    }

    pub(crate) fn contains(self, path: &str) -> bool {
        self.paths.read().iter().any(|known| known.as_str() == path)
    }

    pub(crate) fn clear(self) {
        self.paths.set(Vec::new());
        self.anchor.set_value(None);
    }

    /// Toggles the selection of a row. With `is_range`, it selects all rows between this row and
    /// the one clicked before.
    pub(crate) fn select(self, path: &str, is_range: bool, rows: &dyn SelectableRows) {
        let Some(path) = ZnodePath::parse(path).ok().filter(|path| !path.is_root()) else {
            return;
        };

        let anchor = self.anchor.get_value();
        self.anchor.set_value(Some(path.clone()));
        let mut paths = self.paths.get_untracked();

        match anchor {
            Some(anchor) if is_range => {
                let mut range = self.range(&anchor, &path, rows);
                range.retain(|path| !paths.contains(path));
                paths.extend(range);
            }
            _ if paths.contains(&path) => paths.retain(|known| *known != path),
            _ => paths.push(path),
        }

        if paths.len() > SelectedTrees::MAX_PATHS {
            let max = format_number(SelectedTrees::MAX_PATHS as u64);
            let message =
                format!("You can select at most {max} znodes. Select their parent instead.");
            self.toasts.show_message(Level::Warn, message);
            return;
        }
        self.paths.set(paths);
    }

    fn range(self, from: &ZnodePath, to: &ZnodePath, rows: &dyn SelectableRows) -> Vec<ZnodePath> {
        let ends = rows.position(from.as_str()).zip(rows.position(to.as_str()));
        let range = ends.map_or(0..0, |(from, to)| from.min(to)..from.max(to) + 1);
        let loaded = rows.paths(range.clone());

        if loaded.is_empty() || loaded.len() < range.len() {
            let message = "Some rows of this range are not loaded. Select a shorter range.";
            self.toasts.show_message(Level::Warn, message.to_owned());
            return Vec::new();
        }

        // Ancestors of the range's first or last row are skipped. Selecting one would also select
        // rows outside the range.
        let is_inside = |path: &ZnodePath| {
            path == from || path == to || !from.is_within(path) && !to.is_within(path)
        };
        let paths = loaded.iter().filter_map(|path| ZnodePath::parse(path).ok());
        paths.filter(is_inside).collect()
    }

    /// Handles a key that was pressed on the row of `path`. Returns whether it was one of the keys
    /// that act on the selection.
    pub(crate) fn handle_key(
        self,
        event: &web_sys::KeyboardEvent,
        path: &str,
        rows: &dyn SelectableRows,
    ) -> bool {
        if has_modifier(event) {
            return false;
        }

        // Without a selection, the keys act on the focused row.
        let targets = || match self.paths.get_untracked() {
            paths if paths.is_empty() => ZnodePath::parse(path).into_iter().collect(),
            paths => paths,
        };

        match event.key().as_str() {
            "x" | "X" => self.select(path, event.shift_key(), rows),
            "E" => self.export(targets()),
            "Delete" => self.delete(targets()),
            "Escape" if !self.paths.read_untracked().is_empty() => self.clear(),
            _ => return false,
        }

        event.prevent_default();
        event.stop_propagation();
        true
    }

    /// Returns why none of the `paths` may be deleted. One allowed path is enough to enable the
    /// action, because the plan leaves out the others.
    fn deletion_disabled_reason(self, paths: &[ZnodePath]) -> Option<String> {
        let mut reason = None;
        for path in paths {
            // The `?` returns `None` at the first path that may be deleted.
            reason = Some(
                self.cluster
                    .action_disabled_reason(path.as_str(), Permission::Delete)?,
            );
        }
        reason
    }

    fn delete(self, trees: Vec<ZnodePath>) {
        if let Some(reason) = untrack(|| self.deletion_disabled_reason(&trees)) {
            self.toasts.show_message(Level::Warn, reason);
            return;
        }

        let cluster = untrack(|| self.router.cluster());
        let scope = SelectedTrees::common_ancestor(&trees);
        let select = Selection::Trees(SelectedTrees { trees });
        self.reviews.open_next(deletion(cluster, scope, select));
    }

    fn export(self, trees: Vec<ZnodePath>) {
        let cluster = untrack(|| self.router.cluster());
        let request = SelectionExport {
            trees,
            acl: None,
            at: self.stream.clock.tree_moment.get_untracked(),
            allow_incomplete: None,
        };

        let export = Export {
            toasts: self.toasts,
            cluster,
            source: ExportSource::Selection(request),
        };
        self.toasts
            .run_exclusive(self.is_exporting, export.download());
    }

    pub(crate) fn check_box(self, path: String, rows: impl SelectableRows + 'static) -> AnyView {
        let label = format!("Select {}", visible_name(&path));
        let path = StoredValue::new(path);
        let is_selected = Memo::new(move |_| self.contains(&path.read_value()));

        let press = move |event: web_sys::MouseEvent| {
            event.stop_propagation();
            self.select(&path.get_value(), event.shift_key(), &rows);

            // The browser has already toggled the check box, even if the selection did not change.
            event_target::<web_sys::HtmlInputElement>(&event)
                .set_checked(is_selected.get_untracked());
            set_focus(closest_target(&event, "[data-row]"));
        };

        view! {
            <input
                type="checkbox"
                aria-label=label
                title="Select (Shift for a range)"
                tabindex="-1"
                data-testid="znode-mark"
                prop:checked=is_selected
                on:click=press
            />
        }
        .into_any()
    }

    pub(crate) fn bar(self) -> AnyView {
        let bar = move || {
            let label = move || format!("{} selected", format_number(self.count() as u64));
            let cannot_export = move || {
                self.is_exporting
                    .get()
                    .then(|| "The export is running.".to_owned())
            };
            let cannot_delete = move || self.deletion_disabled_reason(&self.paths.read());

            view! {
                <div class="selection-bar" role="toolbar" aria-label="Actions on the selected znodes" data-testid="selection-bar">
                    <span class="strong num" aria-live="polite" data-testid="selection-count">{dynamic(label)}</span>
                    <button type="button" class="link" data-testid="selection-clear" on:click=move |_| self.clear()>
                        "Clear selection"
                    </button>
                    <span class="spacer"></span>
                    {guarded_button("selection-export", "Export", cannot_export, move || self.export(self.paths.get_untracked()))}
                    {guarded_button("selection-delete", "Delete…", cannot_delete, move || self.delete(self.paths.get_untracked()))}
                </div>
            }
        };

        when(move || self.count() > 0, bar).into_any()
    }

    /// The context menu of a selected row.
    pub(crate) fn menu_choices(self, close: impl Fn() + Copy + Send + Sync + 'static) -> AnyView {
        let cannot_delete = Memo::new(move |_| self.deletion_disabled_reason(&self.paths.read()));
        let run = move |action: fn(Self, Vec<ZnodePath>)| {
            move || {
                close();
                action(self, self.paths.get_untracked());
            }
        };

        view! {
            {menu_choice("menu-export-selection", "Export selection", Memo::new(|_| None), run(Self::export))}
            <div class="destructive live-only">
                {menu_choice("menu-delete-selection", "Delete selection…", cannot_delete, run(Self::delete))}
            </div>
        }
        .into_any()
    }
}

/// Renders the button that deletes the left-over lock directories in `parent`.
pub(crate) fn left_over_button(parent: ZnodePath) -> AnyView {
    let parent = StoredValue::new(parent);
    let cluster = expect_context::<ClusterState>();
    let reviews = expect_context::<Reviews>();
    let router = expect_context::<Router>();

    let disabled_reason =
        move || cluster.action_disabled_reason(parent.read_value().as_str(), Permission::Delete);
    let press = move || {
        let select = Selection::LeftOver(LeftOverFilter {
            left_over_in: parent.get_value(),
        });
        let cluster = untrack(|| router.cluster());
        reviews.open_next(deletion(cluster, parent.get_value(), select));
    };

    guarded_button(
        "delete-left-over",
        "Delete unused directories…",
        disabled_reason,
        press,
    )
}

fn deletion(cluster: String, scope: ZnodePath, select: Selection) -> Review {
    let action = JobAction::Delete {};
    Review::new_job(cluster, scope, JobRequest::new(action, select))
}
