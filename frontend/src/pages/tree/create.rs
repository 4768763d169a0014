//! The dialog that creates a znode.

use leptos::html::Input;
use leptos::prelude::*;
use zooscope_protocol::action::{Create, CreateMode};
use zooscope_protocol::{Action, Bytes, ZnodePath};

use super::TreeDialogs;
use crate::components::{
    InputLabels, PathField, dynamic, focus_field_on_mount, input_dialog, segmented_control,
};
use crate::format::parse_duration;
use crate::lists::join_path;
use crate::state::Reviews;

pub(super) fn create_dialog(dialogs: TreeDialogs, parent: String) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let close = move || dialogs.set(None);
    let name = RwSignal::new(String::new());
    let data = RwSignal::new(String::new());
    let mode = RwSignal::new(CreateMode::Persistent);
    let lifetime = RwSignal::new("1h".to_owned());
    let shown_path = parent.clone();
    let base = parent.clone();

    let request = Memo::new(move |_| {
        Ok(Create {
            path: new_path(&parent, &name.read())?,
            data: Bytes(data.get().into_bytes()),
            mode: with_lifetime(mode.get(), &lifetime.read())?,
        })
    });

    let review =
        move |create: Create| reviews.start_next(create.path.clone(), Action::Create(create), None);

    let field = NodeRef::<Input>::new();
    focus_field_on_mount(field);

    let modes = vec![
        (CreateMode::Persistent, "Persistent"),
        (CreateMode::Sequential, "Sequential"),
        (CreateMode::Container, "Container"),
        (CreateMode::Ttl(0), "TTL"),
    ];

    let lifetime_field = move || {
        matches!(mode.get(), CreateMode::Ttl(_)).then(|| {
            view! {
                <label>
                    <span>"Time to live"</span>
                    <input autocomplete="off" data-testid="create-lifetime" bind:value=lifetime/>
                </label>
            }
        })
    };

    let content = view! {
        <PathField label="Name or path" testid="create-name" value=name base hint="name, a/b or /a/b" input=field/>
        {segmented_control("Type", modes, move || mode.get(), move |chosen| mode.set(chosen))}
        <p class="soft">{dynamic(move || explanation(mode.get()))}</p>
        {dynamic(lifetime_field)}
        <label>
            <span>"Data"</span>
            <textarea rows="5" class="mono" spellcheck="false" data-testid="create-data" bind:value=data></textarea>
        </label>
    };

    input_dialog(
        InputLabels {
            title: "New znode in",
            submit_label: "Review…",
        },
        "create",
        shown_path,
        request,
        review,
        close,
        content,
    )
}

/// An absolute path ignores `parent`.
fn new_path(parent: &str, name: &str) -> Result<ZnodePath, String> {
    let name = name.trim();
    if name.is_empty() {
        return Err("Enter a name.".to_owned());
    }

    let path = match name.starts_with('/') {
        true => name.to_owned(),
        false => join_path(parent, name),
    };
    ZnodePath::parse(&path).map_err(|error| error.to_string())
}

fn with_lifetime(mode: CreateMode, lifetime: &str) -> Result<CreateMode, String> {
    if !matches!(mode, CreateMode::Ttl(_)) {
        return Ok(mode);
    }

    parse_duration(lifetime)
        .filter(|millis| *millis <= CreateMode::MAX_TTL_MS)
        .map(CreateMode::Ttl)
        .ok_or_else(|| "Enter a time to live, for example 30m, 12h or 7d.".to_owned())
}

fn explanation(mode: CreateMode) -> &'static str {
    match mode {
        CreateMode::Persistent => "It exists until it is deleted.",
        CreateMode::Sequential => "ZooKeeper appends a number to its name.",
        CreateMode::Container => "ZooKeeper deletes it after its last child.",
        CreateMode::Ttl(_) => {
            "ZooKeeper deletes it if it has no children and has not changed for this time."
        }
    }
}
