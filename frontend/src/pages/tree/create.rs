//! The dialog that creates a znode.

use leptos::html::Input;
use leptos::prelude::*;
use zooscope_protocol::action::{Create, CreateMode};
use zooscope_protocol::text::duration::{ParseDurationError, parse_duration};
use zooscope_protocol::{Action, Bytes, ZnodePath};

use super::TreeDialogs;
use crate::components::{
    CodeEditor, EditorStatus, PathField, ReviewForm, code_editor, focus_field_on_mount,
    review_form, segmented_control, syntax_label, when,
};
use crate::format::Language;
use crate::lists::join_path;
use crate::router::Router;
use crate::state::Review;
use crate::text;

#[derive(Clone, Copy)]
struct Fields {
    name: RwSignal<String>,
    data: RwSignal<String>,
    mode: RwSignal<CreateMode>,
    lifetime: RwSignal<String>,
}

pub(super) fn create_dialog(dialogs: TreeDialogs, parent: String) -> AnyView {
    let cluster = untrack(|| expect_context::<Router>().cluster());
    let fields = Fields {
        name: RwSignal::default(),
        data: RwSignal::default(),
        mode: RwSignal::default(),
        lifetime: RwSignal::new("1h".to_owned()),
    };

    let review_of = move |create: Create| {
        let scope = create.path.clone();
        Review::new_action(cluster.clone(), scope, Action::Create(create), None)
    };
    let blank = review_of(Create {
        path: ZnodePath::parse(&parent).unwrap_or_default(),
        data: Bytes::default(),
        mode: CreateMode::default(),
    });

    let selected = parent.clone();
    let subject = Memo::new(
        move |_| match fields.name.read().trim_start().starts_with('/') {
            true => "/".to_owned(),
            false => selected.clone(),
        },
    );

    let base = parent.clone();
    let form = ReviewForm {
        title: "New znode in",
        subject: subject.into(),
        blank,
        review: Memo::new(move |_| fields.request(&parent).map(&review_of)),
        close: Callback::new(move |()| dialogs.set(None)),
    };
    review_form(form, move |submit| fields.view(base, submit))
}

impl Fields {
    /// Builds the request from the fields, or returns what is wrong with them. Reactive.
    fn request(self, parent: &str) -> Result<Create, String> {
        Ok(Create {
            path: new_path(parent, &self.name.read(), self.mode.get())?,
            data: Bytes(self.data.get().into_bytes()),
            mode: with_lifetime(self.mode.get(), &self.lifetime.read())?,
        })
    }

    fn view(self, base: String, submit: Callback<()>) -> AnyView {
        let Self {
            name,
            data,
            mode,
            lifetime,
        } = self;

        let field = NodeRef::<Input>::new();
        focus_field_on_mount(field);

        let status = EditorStatus::default();
        let language = Memo::new(move |_| Language::detect(&name.read(), &data.read()));
        let editor = code_editor(CodeEditor {
            label: "Data",
            testid: "create-data",
            text: data.into(),
            original: Signal::stored(None),
            language: language.into(),
            read_only: Signal::stored(false),
            on_input: Callback::new(move |text| data.set(text)),
            on_save: submit,
            status,
        });

        let modes = vec![
            (CreateMode::Persistent, "Persistent"),
            (CreateMode::Sequential, "Sequential"),
            (CreateMode::Container, "Container"),
            (CreateMode::Ttl(0), "TTL"),
        ];
        let lifetime_field = move || {
            view! {
                <label>
                    <span>"Time to live"</span>
                    <input autocomplete="off" data-testid="create-lifetime" bind:value=lifetime/>
                </label>
            }
        };

        view! {
            <PathField label="Name or path" testid="create-name" value=name base hint="name, a/b or /a/b" input=field/>
            <div class="create-data">
                <div class="create-data-head"><span>"Data"</span> {syntax_label(status, language.into())}</div>
                <div class="code-field">{editor}</div>
            </div>
            <div class="create-mode">
                {segmented_control("Type", modes, move || mode.get(), move |chosen| mode.set(chosen))}
                {when(move || matches!(mode.get(), CreateMode::Ttl(_)), lifetime_field)}
            </div>
        }
        .into_any()
    }
}

/// Returns the path of the new znode. If `name` is an absolute path, `parent` is ignored.
fn new_path(parent: &str, name: &str, mode: CreateMode) -> Result<ZnodePath, String> {
    let name = name.trim();
    if name.is_empty() {
        return Err("Enter a name.".to_owned());
    }
    // To ZooKeeper, `queue/` means a child whose name is only the number, not `queue0000000001`.
    if mode == CreateMode::Sequential && name.ends_with('/') {
        return Err("Enter a name after the last slash.".to_owned());
    }

    let path = match name.starts_with('/') {
        true => name.to_owned(),
        false => join_path(parent, name),
    };
    ZnodePath::parse_typed(&path).map_err(|error| error.to_string())
}

fn with_lifetime(mode: CreateMode, lifetime: &str) -> Result<CreateMode, String> {
    if !matches!(mode, CreateMode::Ttl(_)) {
        return Ok(mode);
    }

    let duration = parse_duration(lifetime);
    if let Err(error @ ParseDurationError::Ambiguous) = duration {
        return Err(text::as_sentence(&error.to_string()));
    }

    (duration.ok())
        .and_then(|duration| u64::try_from(duration.as_millis()).ok())
        .filter(|millis| (1..=CreateMode::MAX_TTL_MS).contains(millis))
        .map(CreateMode::Ttl)
        .ok_or_else(|| "Enter a time to live, for example 30m, 12h or 7d.".to_owned())
}
