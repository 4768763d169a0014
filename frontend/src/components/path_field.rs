//! Completes paths in fields and filters with the children of the directory typed so far. The
//! server leaves out hidden znodes.

use leptos::html::Input;
use leptos::prelude::*;
use zooscope_protocol::stream::view::{ChildList, ChildRange};
use zooscope_protocol::{View, ZnodePath};

use crate::components::dynamic;
use crate::lists::join_path;
use crate::router::Router;
use crate::state::{use_cluster_view, views};

/// The number of names to request. It is larger than the number of suggestions, because the server
/// also returns names that have the text in their middle.
const MAX_NAMES: u32 = 200;
const MAX_SUGGESTIONS: usize = 6;

#[derive(Clone, PartialEq)]
struct TypedPath {
    cluster: String,
    directory: ZnodePath,
    /// The typed text up to and including its last slash.
    head: String,
    name: String,
}

impl TypedPath {
    /// Splits the typed text into a directory and the start of a name. Returns `None` for a
    /// relative path without a `base`.
    fn parse(cluster: String, base: Option<&str>, text: &str) -> Option<Self> {
        let (head, name) = text.split_at(text.rfind('/').map_or(0, |slash| slash + 1));
        let directory = match head.strip_suffix('/') {
            Some("") => "/".to_owned(),
            Some(absolute) if absolute.starts_with('/') => absolute.to_owned(),
            Some(relative) => join_path(base?, relative),
            None => base?.to_owned(),
        };

        Some(Self {
            cluster,
            directory: ZnodePath::parse(&directory).ok()?,
            head: head.to_owned(),
            name: name.to_owned(),
        })
    }

    /// Parses the last term of a filter, if it has the form `path:/a/b`. All the text before the
    /// path becomes part of `head`, so that a suggestion keeps the other terms.
    fn parse_term(cluster: String, filter: &str) -> Option<Self> {
        let path = filter.rsplit(' ').next()?.strip_prefix("path:")?;
        let mut typed = Self::parse(cluster, None, path)?;

        typed.head.insert_str(0, filter.strip_suffix(path)?);
        Some(typed)
    }

    fn children_view(self) -> (String, views::Children) {
        let range = ChildRange {
            query: self.name,
            ..ChildRange::first(self.directory, MAX_NAMES)
        };
        (self.cluster, views::Children(range))
    }

    /// Returns the completions of the typed name. There are none if a znode has exactly that name,
    /// so that the list does not cover the form once the path is complete.
    fn suggestions(&self, children: &ChildList) -> Vec<String> {
        let names = children.rows.iter().map(|child| &child.name);
        if names.clone().any(|name| *name == self.name) {
            return Vec::new();
        }

        let prefix = self.name.to_lowercase();
        names
            .filter(|name| name.to_lowercase().starts_with(&prefix))
            .take(MAX_SUGGESTIONS)
            .map(|name| format!("{}{name}", self.head))
            .collect()
    }
}

/// The part of a field's text that is a path.
pub(crate) enum PathSyntax {
    /// The whole text is a path, which may be relative to `base`.
    Whole { base: Option<String> },
    /// The path is in the last term of a filter, which has the form `path:/a/b`.
    FilterTerm,
}

/// Returns the completions for the text of a field. The paths come from `cluster`, or else from the
/// cluster of the page.
pub(crate) fn follow_suggestions(
    syntax: PathSyntax,
    cluster: Option<RwSignal<String>>,
    text: Signal<Option<String>>,
) -> Memo<Vec<String>> {
    let router = expect_context::<Router>();
    let typed = Memo::new(move |_| {
        let text = text.get()?;
        let cluster = cluster.map_or_else(|| router.cluster(), |cluster| cluster.get());

        match &syntax {
            PathSyntax::Whole { base } => TypedPath::parse(cluster, base.as_deref(), &text),
            PathSyntax::FilterTerm => TypedPath::parse_term(cluster, &text),
        }
    });
    let children = use_cluster_view(move || typed.get().map(TypedPath::children_view));

    // While the next children are loading, the previous ones are still used if they are from the
    // same directory.
    let suggestions = move || {
        let typed = typed.get()?;
        let (cluster, View::Children(range)) = children.source()? else {
            return None;
        };

        let is_same = cluster == typed.cluster && range.path == typed.directory;
        let suggestions = children.read(|list| typed.suggestions(list));
        if is_same { suggestions } else { None }
    };
    Memo::new(move |_| suggestions().unwrap_or_default())
}

/// The suggestions of a combobox. No suggestion is selected at first, so Enter keeps its usual
/// meaning until an arrow key is pressed.
#[derive(Clone, Copy)]
pub(super) struct PathCompletion {
    testid: &'static str,
    is_typing: RwSignal<bool>,
    /// The suggestions. Each one is a complete new text for the field.
    suggestions: Memo<Vec<String>>,
    selected: RwSignal<Option<usize>>,
    set_text: Callback<String>,
}

impl PathCompletion {
    pub(super) fn new(
        testid: &'static str,
        syntax: PathSyntax,
        cluster: Option<RwSignal<String>>,
        text: Signal<String>,
        set_text: Callback<String>,
    ) -> Self {
        let is_typing = RwSignal::new(false);
        let typed = Signal::derive(move || is_typing.get().then(|| text.get()));
        let suggestions = follow_suggestions(syntax, cluster, typed);

        Self {
            testid,
            is_typing,
            suggestions,
            selected: RwSignal::new(None),
            set_text,
        }
    }

    /// Records whether the user is typing. The signals may be disposed already, because a field
    /// also loses the focus when it is removed.
    pub(super) fn set_typing(self, is_typing: bool) {
        self.is_typing.try_set(is_typing);
        self.selected.try_set(None);
    }

    /// Whether the list of suggestions is shown. Reactive.
    pub(super) fn is_open(self) -> bool {
        !self.suggestions.read().is_empty()
    }

    pub(super) fn list_id(self) -> String {
        format!("{}-paths", self.testid)
    }

    /// Returns the element ID of the selected suggestion. Reactive.
    pub(super) fn selected_id(self) -> Option<String> {
        let index = self.selected.get()?;
        if !self.is_open() {
            return None;
        }

        Some(self.option_id(index))
    }

    /// Handles a key press, and returns whether the open list of suggestions has consumed it.
    pub(super) fn handle_key(self, event: &web_sys::KeyboardEvent) -> bool {
        let Some(last) = self.suggestions.read_untracked().len().checked_sub(1) else {
            return false;
        };

        match (event.key().as_str(), self.selected.get_untracked()) {
            _ if event.is_composing() => return false,
            ("ArrowDown", None) => self.selected.set(Some(0)),
            ("ArrowDown", Some(index)) => self.selected.set(Some(last.min(index + 1))),
            ("ArrowUp", Some(index)) => self.selected.set(index.checked_sub(1)),
            ("Enter" | "Tab", Some(index)) => self.accept(index),
            ("Escape", _) => self.set_typing(false),
            _ => return false,
        }

        event.prevent_default();
        event.stop_propagation();
        true
    }

    pub(super) fn list(self) -> AnyView {
        let list = move || {
            let texts = self.suggestions.get().into_iter().enumerate();
            let options = texts
                .map(|(index, text)| self.option(index, &text))
                .collect_view();

            self.is_open().then(|| {
                view! { <ul class="found paths" id=self.list_id() role="listbox" aria-label="Suggestions">{options}</ul> }
            })
        };
        dynamic(list).into_any()
    }

    fn option(self, index: usize, text: &str) -> impl IntoView + use<> {
        // A suggestion is chosen when the mouse button is pressed. A click would come too late,
        // because the list closes as soon as the field loses the focus.
        let press = move |event: web_sys::MouseEvent| {
            event.prevent_default();
            self.accept(index);
        };
        let is_selected = move || (self.selected.get() == Some(index)).to_string();
        let name = text.rsplit('/').next().unwrap_or_default().to_owned();

        view! { <li role="option" id=self.option_id(index) aria-selected=is_selected on:mousedown=press>{name}</li> }
    }

    fn option_id(self, index: usize) -> String {
        format!("{}-path-{index}", self.testid)
    }

    fn accept(self, index: usize) {
        let text = self.suggestions.read_untracked().get(index).cloned();
        if let Some(text) = text {
            self.set_text.run(text);
        }
        self.set_typing(false);
    }
}

#[component]
pub(crate) fn PathField(
    label: &'static str,
    testid: &'static str,
    value: RwSignal<String>,
    /// The cluster whose paths are suggested. The default is the cluster of the page.
    #[prop(optional)]
    cluster: Option<RwSignal<String>>,
    /// The directory that relative paths start from.
    #[prop(optional)]
    base: Option<String>,
    #[prop(optional)] hint: Option<&'static str>,
    #[prop(optional_no_strip)] help: Option<&'static str>,
    /// The class of the label.
    #[prop(optional)]
    class: &'static str,
    #[prop(optional)] input: NodeRef<Input>,
) -> AnyView {
    let syntax = PathSyntax::Whole { base };
    let set_text = Callback::new(move |text| value.set(text));
    let completion = PathCompletion::new(testid, syntax, cluster, value.into(), set_text);

    let handle_key = move |event: web_sys::KeyboardEvent| {
        if !completion.handle_key(&event) && event.key() == "ArrowDown" {
            completion.set_typing(true);
        }
    };

    view! {
        <div class="path-field">
            <label class=class>
                <span>{label}</span>
                <input
                    node_ref=input
                    class="mono"
                    role="combobox"
                    aria-autocomplete="list"
                    aria-expanded=move || completion.is_open().to_string()
                    aria-controls=completion.list_id()
                    aria-activedescendant=move || completion.selected_id()
                    placeholder=hint
                    autocomplete="off"
                    autocapitalize="off"
                    spellcheck="false"
                    data-testid=testid
                    prop:value=move || value.get()
                    on:input=move |event| {
                        value.set(event_target_value(&event));
                        completion.set_typing(true);
                    }
                    on:blur=move |_| completion.set_typing(false)
                    on:keydown=handle_key
                />
                {help.map(|help| view! { <span class="help">{help}</span> })}
            </label>
            {completion.list()}
        </div>
    }
    .into_any()
}
