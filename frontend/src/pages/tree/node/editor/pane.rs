//! The Data tab of a znode, with its tools and the editor. The editor also displays data that
//! cannot be edited.

use leptos::html::Input;
use leptos::prelude::*;
use wasm_bindgen_futures::{JsFuture, spawn_local};
use zooscope_protocol::Permission;
use zooscope_protocol::action::SetData;
use zooscope_protocol::api::request::NodeDataRequest;

use crate::components::{
    CodeEditor, CopyButton, EDIT, Syntax, action_button, code_editor, dynamic, guarded_button,
    segmented_control, syntax_label, unreadable_note, when,
};
use crate::format::{DataFormat, Draft, Language};
use crate::pages::tree::node::editor::conflict::{conflict_banner, merge_view};
use crate::pages::tree::node::editor::{Editor, has_all_data, in_format};
use crate::panels::znode_data::{charset_select, layers_note, rest_note};
use crate::router::Router;
use crate::state::{ClusterState, Permissions, Reviews, Stream};
use crate::{api, text};

/// The values that the parts of the pane derive from the editor.
#[derive(Clone, Copy)]
struct Pane {
    editor: Editor,
    is_edited: Memo<bool>,
    shows_draft: Memo<bool>,
    /// Whether the user may start an edit now.
    is_writable: Memo<bool>,
    text: Signal<String>,
    language: Signal<Language>,
    save_disabled_reason: Memo<Option<String>>,
    save: Callback<()>,
}

impl Pane {
    fn new(editor: Editor, is_deleted: Signal<bool>) -> Self {
        let cluster = expect_context::<ClusterState>();
        let permissions = expect_context::<Permissions>();
        let reviews = expect_context::<Reviews>();
        let shows_draft = Memo::new(move |_| editor.shows_draft());

        let denial = Memo::new(move |_| {
            let path = editor.node.read().as_ref()?.path.clone();
            let denial = permissions.disabled_reason(path.as_str(), Permission::SetData);
            denial.or_else(|| editor.read_only_reason(permissions))
        });

        let save_disabled_reason = Memo::new(move |_| {
            let is_loaded = editor.node.read().as_ref().is_some_and(has_all_data);
            let problem = match is_deleted.get() {
                true => Some("This znode was deleted."),
                false if !is_loaded => Some("The data is not loaded yet."),
                false => editor.draft_problem(),
            };
            let reason = cluster.disabled_reason.get().or_else(|| denial.get());
            reason.or(problem.map(str::to_owned))
        });

        let text = Memo::new(move |_| match shows_draft.get() {
            true => editor
                .with_draft(|draft| draft.text.clone())
                .unwrap_or_default(),
            false => editor.view.text(),
        });

        Self {
            editor,
            is_edited: Memo::new(move |_| editor.is_edited()),
            shows_draft,
            is_writable: Memo::new(move |_| cluster.allows_drafts.get() && denial.read().is_none()),
            text: text.into(),
            language: Memo::new(move |_| language_of(editor, shows_draft.get())).into(),
            save_disabled_reason,
            save: Callback::new(move |()| {
                if save_disabled_reason.read_untracked().is_none() {
                    editor.review(reviews);
                }
            }),
        }
    }
}

fn language_of(editor: Editor, shows_draft: bool) -> Language {
    let DataFormat::Text(language) = editor.view.format.get() else {
        return Language::Text;
    };
    if !shows_draft {
        // Text that is cut off or escaped would make the editor report a syntax error that the data
        // does not have.
        return if editor.view.is_verbatim() {
            language
        } else {
            Language::Text
        };
    }

    let of_draft = |draft: &Draft| match language {
        _ if !draft.is_text() => Language::Text,
        Language::Text if editor.view.is_empty() => Language::detect("", &draft.text),
        language => language,
    };
    editor.with_draft(of_draft).unwrap_or(Language::Text)
}

/// Renders the Data tab. The caller must not render it again when the znode changes, because the
/// user may be typing.
pub(in crate::pages::tree::node) fn editor_pane(
    editor: Editor,
    is_deleted: Signal<bool>,
) -> AnyView {
    let pane = Pane::new(editor, is_deleted);
    let is_unreadable = Memo::new(move |_| {
        editor
            .node
            .read()
            .as_ref()
            .is_some_and(|node| !node.readable)
    });

    let unreadable = move || {
        let path = editor.node.read().as_ref()?.path.clone();
        Some(view! { <div class="data-note unreadable">{unreadable_note(&path)}</div> })
    };
    let content = move || {
        view! {
            {tools(pane)}
            {conflict_banner(editor, is_deleted)}
            {merge_view(editor)}
            {notes(pane)}
            {text_field(pane)}
        }
    };

    // The editor handles the save shortcut itself, but the shortcut must also work while a button
    // has the focus.
    let save_by_key = move |event: web_sys::KeyboardEvent| {
        let is_save = event.key() == "s" && (event.ctrl_key() || event.meta_key());
        if is_save && !event.default_prevented() {
            event.prevent_default();
            pane.save.run(());
        }
    };

    view! {
        <div class="data-pane" data-testid="editor" on:keydown=save_by_key>
            {when(move || is_unreadable.get(), unreadable)}
            {when(move || !is_unreadable.get(), content)}
        </div>
    }
    .into_any()
}

fn text_field(pane: Pane) -> AnyView {
    let editor = pane.editor;

    // `form` changes only with the original version or the encoding of the draft. `original` tracks
    // only `form`, because it would otherwise indent the whole text again on each keystroke.
    let form = Memo::new(move |_| {
        let edit = editor.edit.read();
        let edit = edit.as_ref()?;
        Some((edit.original.stat.mzxid, edit.draft.encoding.clone()))
    });
    let original = Memo::new(move |_| {
        form.with(|_| ());
        let edit = editor.edit.read_untracked();
        let edit = edit.as_ref()?;
        let original = edit.draft.of_version(&edit.original.data.0);
        (original.is_text() == edit.draft.is_text()).then_some(original.text)
    });

    // An edit that has begun stays editable, even if actions are frozen in the meantime.
    let is_editable =
        move || pane.is_edited.get() || (pane.shows_draft.get() && pane.is_writable.get());

    code_editor(CodeEditor {
        label: "Data",
        testid: "editor-text",
        text: pane.text,
        original: original.into(),
        language: pane.language,
        read_only: Signal::derive(move || !is_editable()),
        on_input: Callback::new(move |text| editor.change(|draft| draft.text = text)),
        on_save: pane.save,
        status: editor.status,
    })
}

fn tools(pane: Pane) -> AnyView {
    let editor = pane.editor;
    let view = editor.view;

    // During an edit only some formats are offered. The others would show the stored data instead
    // of the draft.
    let formats = Memo::new(move |_| {
        let mut formats = view.formats();
        if pane.is_edited.get() {
            let is_text = editor.with_draft(Draft::is_text) == Some(true);
            formats.retain(|format| is_text && matches!(format, DataFormat::Text(_)));
        }
        formats
    });
    let format_control = move || {
        let options: Vec<_> = formats
            .get()
            .into_iter()
            .map(|format| (format, format.name()))
            .collect();
        let choose = move |format| editor.select_format(format);
        (!options.is_empty())
            .then(|| segmented_control("Format", options, move || view.format.get(), choose))
    };

    let can_indent = move || {
        let is_json = formats.read().first() == Some(&DataFormat::Text(Language::Json));
        let is_indented = editor.with_draft(Draft::is_indented) == Some(true);
        is_json && !is_indented && pane.shows_draft.get() && pane.is_writable.get()
    };

    // The editor checks the syntax of the draft only. After a merge a different text is saved, so
    // "Valid JSON" is not shown then. Errors still are.
    let has_verdict =
        move || editor.merge.read().is_none() || *editor.status.syntax.read() != Syntax::Valid;

    view! {
        <div class="data-tools">
            {dynamic(format_control)}
            {when(move || !pane.is_edited.get() && view.has_charsets(), move || charset_select(view))}
            {when(can_indent, move || indent_button(editor))}
            {when(has_verdict, move || syntax_label(editor.status, pane.language))}
            <span class="spacer"></span>
            <span class="data-actions">
                <CopyButton value=pane.text what="data"/>
                {when(move || !pane.is_edited.get(), move || reading_actions(pane))}
                {when(move || pane.is_edited.get(), move || editing_actions(pane))}
            </span>
        </div>
    }
    .into_any()
}

fn indent_button(editor: Editor) -> AnyView {
    let formatted = move || editor.with_draft(Draft::formatted).flatten();
    let disabled_reason = move || {
        (editor.with_draft(Draft::is_json) != Some(true))
            .then(|| "Only valid JSON can be formatted.".to_owned())
    };

    guarded_button("editor-indent", "Format", disabled_reason, move || {
        if let Some(text) = untrack(formatted) {
            editor.change(|draft| draft.text = text);
        }
    })
}

fn reading_actions(pane: Pane) -> AnyView {
    let editor = pane.editor;
    let router = expect_context::<Router>();
    let permissions = expect_context::<Permissions>();
    let at = expect_context::<Stream>().clock.tree_moment;
    let path = move || editor.node.read().as_ref().map(|node| node.path.clone());

    let download = move || {
        let request = NodeDataRequest {
            path: path()?,
            at: at.get(),
        };
        Some(api::link(&router.cluster(), &request))
    };

    let has_data = move || editor.node.read().as_ref().is_some_and(has_all_data);
    // A click on Edit may have to load the rest of the data first. It only sets this flag, and the
    // effect opens the draft once all data is there.
    let is_requested = RwSignal::new(false);
    Effect::new(move || {
        if is_requested.get() && has_data() {
            is_requested.set(false);
            untrack(|| editor.show_draft());
            editor.status.focus();
        }
    });

    let edit = action_button(
        EDIT,
        path,
        path,
        move || editor.read_only_reason(permissions),
        move |_| {
            if untrack(|| editor.is_truncated()) {
                editor.load_rest.run(());
            }
            is_requested.set(true);
        },
    );

    view! {
        <a class="button small plain" href=download download="" data-testid="download">"Download"</a>
        {when(move || pane.is_writable.get() && has_data(), move || file_button(editor))}
        {edit}
    }
    .into_any()
}

fn editing_actions(pane: Pane) -> AnyView {
    let reason = pane.save_disabled_reason;
    let discard = move |_| {
        pane.editor.discard();
        pane.editor.status.focus();
    };

    view! {
        <button type="button" class="button small plain" data-testid="editor-discard" on:click=discard>"Discard"</button>
        <button
            type="button"
            class="button small solid"
            data-testid="editor-review"
            aria-keyshortcuts="Control+S"
            prop:disabled=move || reason.read().is_some()
            on:click=move |_| pane.save.run(())
        >
            "Save…" <kbd aria-hidden="true">"Ctrl S"</kbd>
        </button>
    }
    .into_any()
}

/// Renders the button that replaces the data with the content of a file.
fn file_button(editor: Editor) -> impl IntoView {
    let input = NodeRef::<Input>::new();

    let load = move |_| {
        let Some(file) = input
            .get_untracked()
            .and_then(|input| input.files()?.get(0))
        else {
            return;
        };
        // One byte more than the limit is read, which is enough to tell that the file is too large.
        let Ok(start) = file.slice_with_f64_and_f64(0.0, SetData::MAX_DATA as f64 + 1.0) else {
            return;
        };

        spawn_local(async move {
            let Ok(buffer) = JsFuture::from(start.array_buffer()).await else {
                return;
            };
            // The user may have opened another znode.
            if editor.edit.is_disposed() {
                return;
            }

            editor.show_draft();
            let loaded = Draft::new(&js_sys::Uint8Array::new(&buffer).to_vec());
            editor.change(|draft| *draft = in_format(loaded, editor.view.format.get_untracked()));
            editor.status.focus();
        });
    };

    let choose = move |_| {
        if let Some(input) = input.get_untracked() {
            // Clearing the input lets the user choose the same file again.
            input.set_value("");
            input.click();
        }
    };

    view! {
        <input type="file" hidden=true node_ref=input data-testid="editor-file" on:change=load/>
        <button type="button" class="button small plain" data-testid="editor-choose-file" on:click=choose>"Load file…"</button>
    }
}

/// Renders the notes that the user must read before the text in the editor.
fn notes(pane: Pane) -> AnyView {
    let editor = pane.editor;
    let is_null = move || editor.node.read().as_ref().is_some_and(|node| node.is_null);

    let note = Memo::new(move |_| {
        let is_base64 = pane.shows_draft.get() && editor.with_draft(Draft::is_text) == Some(false);
        match pane.is_edited.get() {
            false if is_null() => Some(text::NULL_DATA),
            _ => is_base64.then_some(text::EDITED_AS_BASE64),
        }
    });
    let note = move || {
        note.get()
            .map(|note| view! { <p class="quiet footnote">{note}</p> })
    };

    let of_view = move || {
        view! { {dynamic(move || layers_note(editor.view))} {dynamic(move || rest_note(editor.view, Some(editor.load_rest)))} }
    };

    view! {
        <div class="data-note">{dynamic(note)} {when(move || !pane.shows_draft.get(), of_view)}</div>
        <p class="data-note save-problem" role="status" data-testid="editor-problem">
            {dynamic(move || pane.is_edited.get().then(|| pane.save_disabled_reason.get()).flatten())}
        </p>
    }
    .into_any()
}

/// The position of the cursor and the encoding, for the line below the pane.
pub(in crate::pages::tree::node) fn editor_facts(editor: Editor) -> AnyView {
    let position = move || {
        let (line, column) = editor.status.cursor.get();
        format!("Ln {}, Col {}", line.max(1), column.max(1))
    };

    let encodings = Memo::new(move |_| {
        let names = editor
            .shows_draft()
            .then(|| editor.with_draft(Draft::stored_as));
        names.flatten().unwrap_or_default()
    });
    let encodings = move || {
        encodings
            .get()
            .into_iter()
            .map(|name| view! { <span>{name}</span> })
            .collect_view()
    };

    view! {
        <span class="dots" data-testid="editor-facts">
            <span class="num cursor-position">{dynamic(position)}</span>
            {dynamic(encodings)}
        </span>
    }
    .into_any()
}
