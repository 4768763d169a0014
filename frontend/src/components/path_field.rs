//! A field for a path, which suggests the children of the directory typed so far. The server leaves out hidden znodes.

use leptos::html::Input;
use leptos::prelude::*;
use serde::Deserialize;
use zooscope_protocol::ZnodePath;
use zooscope_protocol::request::ChildrenRequest;

use crate::api::{self, ApiError};
use crate::components::dynamic;
use crate::lists::join_path;
use crate::router::Router;
use crate::state::use_fetch;

/// The server also returns names that have the text in their middle.
const MAX_NAMES: u32 = 200;
const MAX_SUGGESTIONS: usize = 6;

#[derive(Clone, PartialEq)]
struct TypedPath {
    cluster: String,
    directory: ZnodePath,
    /// The text up to the last slash, including it.
    head: String,
    name: String,
}

#[derive(Deserialize)]
struct ChildNames {
    items: Vec<ChildName>,
}

#[derive(Deserialize)]
struct ChildName {
    name: String,
}

impl TypedPath {
    /// `None` for a relative path without a `base`.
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

    async fn load_names(self) -> Result<(Self, ChildNames), ApiError> {
        let request = ChildrenRequest {
            path: self.directory.clone(),
            q: self.name.clone(),
            sort: Default::default(),
            values: false,
            after: None,
            limit: Some(MAX_NAMES),
            at: None,
        };
        let names = api::read_part(&self.cluster, &request).await?;

        Ok((self, names))
    }

    /// Empty for the name of an existing znode, so that the list does not cover the form after a whole path.
    fn suggestions(&self, children: &ChildNames) -> Vec<String> {
        let names = children.items.iter().map(|child| &child.name);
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

/// No suggestion is selected at first, so Enter submits the form with the typed text.
#[component]
pub(crate) fn PathField(
    label: &'static str,
    testid: &'static str,
    value: RwSignal<String>,
    /// By default the cluster of the page.
    #[prop(optional)]
    cluster: Option<RwSignal<String>>,
    /// The directory of relative paths.
    #[prop(optional)]
    base: Option<String>,
    #[prop(optional)] hint: Option<&'static str>,
    #[prop(optional_no_strip)] help: Option<&'static str>,
    /// The class of the label.
    #[prop(optional)]
    class: &'static str,
    #[prop(optional)] input: NodeRef<Input>,
) -> AnyView {
    let router = expect_context::<Router>();
    let is_typing = RwSignal::new(false);
    let selected = RwSignal::new(None::<usize>);

    let typed = Memo::new(move |_| {
        let cluster = cluster.map_or_else(|| router.cluster(), |cluster| cluster.get());
        TypedPath::parse(cluster, base.as_deref(), &value.read()).filter(|_| is_typing.get())
    });
    let names = use_fetch(move || typed.get(), TypedPath::load_names);

    // The names of the same directory stay while the next ones load.
    let suggestions = Memo::new(move |_| {
        let suggestions = typed.get().and_then(|typed| {
            names.last_value(|(asked, children)| {
                let is_same = asked.cluster == typed.cluster && asked.directory == typed.directory;
                is_same.then(|| typed.suggestions(children))
            })?
        });
        suggestions.unwrap_or_default()
    });
    let is_open = move || !suggestions.read().is_empty();

    let set_typing = move |typing: bool| {
        is_typing.try_set(typing);
        selected.try_set(None);
    };

    let accept = move |index: usize| {
        let path = suggestions.read_untracked().get(index).cloned();
        if let Some(path) = path {
            value.set(path);
        }
        set_typing(false);
    };

    let handle_key = move |event: web_sys::KeyboardEvent| {
        let last = suggestions.read_untracked().len().checked_sub(1);
        match (event.key().as_str(), last, selected.get_untracked()) {
            _ if event.is_composing() => return,
            ("ArrowDown", None, _) => set_typing(true),
            ("ArrowDown", Some(last), index) => {
                selected.set(Some(index.map_or(0, |index| last.min(index + 1))));
            }
            ("ArrowUp", Some(_), Some(index)) => selected.set(index.checked_sub(1)),
            ("Enter" | "Tab", Some(_), Some(index)) => accept(index),
            ("Escape", Some(_), _) => set_typing(false),
            _ => return,
        }

        event.prevent_default();
        event.stop_propagation();
    };

    let list_id = move || format!("{testid}-paths");
    let option_id = move |index: usize| format!("{testid}-path-{index}");

    let option = move |(index, path): (usize, String)| {
        // The list closes when the field loses the focus, before a click would arrive.
        let press = move |event: web_sys::MouseEvent| {
            event.prevent_default();
            accept(index);
        };
        let is_selected = move || (selected.get() == Some(index)).to_string();
        let name = path.rsplit('/').next().unwrap_or_default().to_owned();

        view! { <li role="option" id=option_id(index) aria-selected=is_selected on:mousedown=press>{name}</li> }
    };

    let list = move || {
        let options = suggestions
            .get()
            .into_iter()
            .enumerate()
            .map(option)
            .collect_view();
        is_open().then(|| view! { <ul class="found" id=list_id() role="listbox" aria-label="Suggestions">{options}</ul> })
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
                    aria-expanded=move || is_open().to_string()
                    aria-controls=list_id()
                    aria-activedescendant=move || selected.get().filter(|_| is_open()).map(option_id)
                    placeholder=hint
                    autocomplete="off"
                    autocapitalize="off"
                    spellcheck="false"
                    data-testid=testid
                    prop:value=move || value.get()
                    on:input=move |event| {
                        value.set(event_target_value(&event));
                        set_typing(true);
                    }
                    on:blur=move |_| set_typing(false)
                    on:keydown=handle_key
                />
                {help.map(|help| view! { <span class="help">{help}</span> })}
            </label>
            {dynamic(list)}
        </div>
    }
    .into_any()
}
