//! Adds a test item to the queue.

use leptos::prelude::*;
use zooscope_protocol::action::{Due, Put};
use zooscope_protocol::{Action, Bytes, Permission, QueueKind};

use crate::browser::parse_local_time;
use crate::components::{
    CodeEditor, EditorStatus, InputLabels, code_editor, dynamic, guarded_button, input_dialog,
    segmented_control,
};
use crate::format::{Draft, Encoding, Language};
use crate::pages::queues::queue::context::QueueContext;
use crate::state::Reviews;
use crate::text;

/// A field that only some kinds of queues have.
struct OptionalInput {
    label: &'static str,
    /// The `type` attribute of the `input` element.
    kind: &'static str,
    testid: &'static str,
}

const ID: OptionalInput = OptionalInput {
    label: "ID",
    kind: "text",
    testid: "put-id",
};
const PRIORITY: OptionalInput = OptionalInput {
    label: "Priority (lower runs first)",
    kind: "number",
    testid: "put-priority",
};
const NOT_BEFORE: OptionalInput = OptionalInput {
    label: "Not before (local time)",
    kind: "datetime-local",
    testid: "put-time",
};

impl OptionalInput {
    fn view(self, value: RwSignal<String>) -> impl IntoView {
        view! {
            <label>
                <span>{self.label}</span>
                <input type=self.kind autocomplete="off" data-testid=self.testid bind:value=value/>
            </label>
        }
    }
}

pub(crate) fn put_button(context: QueueContext) -> impl IntoView {
    let open = move || context.put_dialog_open.set(true);
    guarded_button(
        "put-button",
        "Add item…",
        move || context.action_disabled_reason(Permission::Put),
        open,
    )
}

/// The input outlasts the dialog, which closes before its review can refuse the item.
#[derive(Clone, Copy, Default)]
struct PutFields {
    data: RwSignal<String>,
    base64: RwSignal<bool>,
    priority: RwSignal<String>,
    time: RwSignal<String>,
    id: RwSignal<String>,
}

pub(crate) fn put_dialog(context: QueueContext) -> impl IntoView {
    let fields = PutFields::default();

    dynamic(move || {
        context
            .put_dialog_open
            .get()
            .then(|| untrack(|| put_form(context, fields)))
    })
}

fn data_field(data: RwSignal<String>, base64: RwSignal<bool>) -> AnyView {
    let language = Signal::derive(move || match base64.get() {
        true => Language::Text,
        false => Language::detect("", &data.read()),
    });

    let editor = code_editor(CodeEditor {
        label: "Data",
        testid: "put-data",
        text: data.into(),
        original: Signal::stored(None),
        language,
        read_only: Signal::stored(false),
        on_input: Callback::new(move |text| data.set(text)),
        on_save: Callback::new(|()| {}),
        status: EditorStatus::default(),
    });
    view! { <div class="code-field">{editor}</div> }.into_any()
}

fn put_form(context: QueueContext, fields: PutFields) -> AnyView {
    let reviews = expect_context::<Reviews>();
    let close = move || context.put_dialog_open.set(false);

    let PutFields {
        data,
        base64,
        priority,
        time,
        id,
    } = fields;

    let has_priority = context.supports_priorities();
    let has_time = context.supports_delays();
    let has_id = context
        .queue
        .read()
        .as_ref()
        .is_some_and(|queue| queue.kind == QueueKind::Id);

    let put = move || {
        let bytes = if base64.get() {
            let draft = Draft {
                encoding: Encoding::Base64,
                text: data.get(),
            };
            Bytes(draft.data().or(Err("This is not valid base64."))?)
        } else {
            Bytes(data.get().into_bytes())
        };

        if bytes.0.len() > Put::MAX_DATA {
            return Err("The data must not exceed 32 KiB.");
        }

        let priority = match priority.with(|text| text.trim().to_owned()) {
            text if text.is_empty() => None,
            text => Some(text.parse::<i32>().map_err(|_| "Enter a whole number.")?),
        };
        let id = Some(id.with(|text| text.trim().to_owned())).filter(|id| !id.is_empty());
        if has_id && id.is_none() {
            return Err("Enter an ID.");
        }

        let not_before = time.with(|text| parse_local_time(text)).map(Due::At);
        Ok(Put {
            queue: context.path.get_value(),
            data: bytes,
            priority,
            not_before,
            id,
        })
    };

    let put = Memo::new(move |_| put().map_err(str::to_owned));
    let review = move |put: Put| reviews.start_next(put.queue.clone(), Action::Put(put), None);

    let formats = vec![(false, "Text"), (true, "Base64")];
    let path = context.path.with_value(ToString::to_string);

    let content = view! {
        <p class="soft">{text::PUT_BODY}</p>
        {segmented_control("Format", formats, move || base64.get(), move |is_base64| base64.set(is_base64))}
        {data_field(data, base64)}
        {has_id.then(|| ID.view(id))}
        {has_priority.then(|| PRIORITY.view(priority))}
        {has_time.then(|| NOT_BEFORE.view(time))}
    };

    input_dialog(
        InputLabels {
            title: "Add a test item to",
            submit_label: "Review…",
        },
        "put",
        path,
        put,
        review,
        close,
        content,
    )
}
