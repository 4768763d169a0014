//! Shows and edits text with CodeMirror. Its script, from `frontend/editor`, is loaded when the
//! first editor is shown.

use leptos::html::Div;
use leptos::prelude::*;
use wasm_bindgen::prelude::*;
use wasm_bindgen_futures::{JsFuture, spawn_local};

use crate::components::{Icon, button, dynamic, error_state, icon, level_mark, skeleton};
use crate::format::{Language, Level};

const NOT_LOADED: &str =
    "Check your connection. If the console was upgraded in the meantime, reload the page.";

#[wasm_bindgen]
extern "C" {
    /// Loads the editor's script, and resolves to a [`Script`]. The function is defined in
    /// `assets/js/boot.js`.
    #[wasm_bindgen(js_name = loadEditor)]
    fn load_script() -> js_sys::Promise;

    /// The exports of `frontend/editor/src/editor.js`, which documents them.
    type Script;

    #[wasm_bindgen(method, catch)]
    fn mount(
        this: &Script,
        host: &web_sys::Element,
        label: &str,
        on_input: JsValue,
        on_save: JsValue,
        on_cursor: JsValue,
        on_syntax: JsValue,
    ) -> Result<Mounted, JsValue>;

    type Mounted;

    #[wasm_bindgen(method)]
    fn show(this: &Mounted, text: &str, original: Option<&str>, language: &str, read_only: bool);

    #[wasm_bindgen(method)]
    fn focus(this: &Mounted);

    #[wasm_bindgen(method, js_name = goToError)]
    fn go_to_error(this: &Mounted);

    #[wasm_bindgen(method)]
    fn destroy(this: &Mounted);
}

#[derive(Clone, Copy)]
pub(crate) struct CodeEditor {
    /// The label of the editor for screen readers.
    pub(crate) label: &'static str,
    pub(crate) testid: &'static str,
    /// The text to show, in which only `\n` ends a line. If it changes other than by typing, the
    /// editor keeps the cursor and clears the undo history.
    pub(crate) text: Signal<String>,
    /// The original text. The editor marks the lines that differ from it.
    pub(crate) original: Signal<Option<String>>,
    pub(crate) language: Signal<Language>,
    pub(crate) read_only: Signal<bool>,
    /// Called with the whole text after each change by the user.
    pub(crate) on_input: Callback<String>,
    /// Called when the user presses Ctrl S.
    pub(crate) on_save: Callback<()>,
    pub(crate) status: EditorStatus,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) enum Syntax {
    /// The editor is not loaded, the text is empty, or its language has no parser.
    #[default]
    Unchecked,
    /// The text is too large or too deeply nested for the parser.
    TooLarge,
    Valid,
    Invalid {
        message: String,
        /// The line of the error, counted from 1.
        line: usize,
    },
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Command {
    Focus,
    GoToError,
}

/// Connects an editor with the controls around it.
#[derive(Clone, Copy)]
pub(crate) struct EditorStatus {
    /// The line and the column of the cursor, both counted from 1.
    pub(crate) cursor: RwSignal<(usize, usize)>,
    pub(crate) syntax: RwSignal<Syntax>,
    /// A command for the editor, which waits here until the editor is loaded.
    command: RwSignal<Option<Command>>,
}

impl Default for EditorStatus {
    fn default() -> Self {
        Self {
            cursor: RwSignal::new((1, 1)),
            syntax: RwSignal::default(),
            command: RwSignal::new(None),
        }
    }
}

impl EditorStatus {
    pub(crate) fn focus(self) {
        self.command.set(Some(Command::Focus));
    }

    pub(crate) fn go_to_error(self) {
        self.command.set(Some(Command::GoToError));
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Phase {
    Loading,
    Failed,
    Ready,
}

#[derive(PartialEq)]
struct Content {
    text: String,
    original: Option<String>,
    language: Language,
    read_only: bool,
}

#[derive(Clone, Copy)]
struct Instance {
    editor: CodeEditor,
    host: NodeRef<Div>,
    phase: RwSignal<Phase>,
    mounted: StoredValue<Option<Mounted>, LocalStorage>,
    /// The content that the script already has. It is kept so that typed text is not sent back to
    /// the script.
    shown: StoredValue<Option<Content>>,
}

impl Instance {
    async fn load(self) {
        let script = JsFuture::from(load_script()).await;
        let Some(host) = self.host.try_get_untracked().flatten() else {
            return;
        };

        match script.and_then(|script| self.mount(script.unchecked_ref(), &host)) {
            Ok(mounted) => {
                self.mounted.set_value(Some(mounted));
                self.phase.set(Phase::Ready);
            }
            Err(error) => {
                web_sys::console::error_1(&error);
                self.phase.set(Phase::Failed);
            }
        }
    }

    fn mount(self, script: &Script, host: &web_sys::Element) -> Result<Mounted, JsValue> {
        let editor = self.editor;

        let on_input = Closure::<dyn Fn(String)>::new(move |text: String| {
            self.shown.try_update_value(|shown| {
                if let Some(shown) = shown {
                    shown.text.clone_from(&text);
                }
            });
            editor.on_input.try_run(text);
        });
        let on_save = Closure::<dyn Fn()>::new(move || _ = editor.on_save.try_run(()));
        let on_cursor = Closure::<dyn Fn(usize, usize)>::new(move |line: usize, column: usize| {
            editor.status.cursor.try_set((line, column));
        });
        let on_syntax = Closure::<dyn Fn(String, String, usize)>::new(
            move |verdict: String, message: String, line: usize| {
                let syntax = match verdict.as_str() {
                    "valid" => Syntax::Valid,
                    "invalid" => Syntax::Invalid { message, line },
                    "too-large" => Syntax::TooLarge,
                    _ => Syntax::Unchecked,
                };
                editor.status.syntax.try_set(syntax);
            },
        );

        script.mount(
            host,
            editor.label,
            on_input.into_js_value(),
            on_save.into_js_value(),
            on_cursor.into_js_value(),
            on_syntax.into_js_value(),
        )
    }

    /// Sends the content to the script. All properties go at once, so that a new text is never
    /// compared with an old original. Reactive.
    fn show_content(self) {
        let content = Content {
            text: self.editor.text.get(),
            original: self.editor.original.get(),
            language: self.editor.language.get(),
            read_only: self.editor.read_only.get(),
        };
        if self.shown.read_value().as_ref() == Some(&content) {
            return;
        }

        self.with_mounted(|mounted| {
            mounted.show(
                &content.text,
                content.original.as_deref(),
                content.language.name(),
                content.read_only,
            );
        });
        self.shown.set_value(Some(content));
    }

    /// Passes the waiting command, if there is one, to the editor. Reactive.
    fn run_command(self) {
        let pending = self.editor.status.command;
        let Some(command) = pending.get() else { return };

        pending.update_untracked(|pending| *pending = None);
        self.with_mounted(match command {
            Command::Focus => Mounted::focus,
            Command::GoToError => Mounted::go_to_error,
        });
    }

    fn with_mounted(self, call: impl FnOnce(&Mounted)) {
        self.mounted
            .try_with_value(|mounted| mounted.as_ref().map(call));
    }
}

/// Renders the editor, which fills the height of its parent.
pub(crate) fn code_editor(editor: CodeEditor) -> AnyView {
    let instance = Instance {
        editor,
        host: NodeRef::new(),
        phase: RwSignal::new(Phase::Loading),
        mounted: StoredValue::new_local(None),
        shown: StoredValue::new(None),
    };
    let Instance { host, phase, .. } = instance;

    Effect::new(move || match phase.get() {
        Phase::Loading if host.get().is_some() => spawn_local(instance.load()),
        Phase::Loading | Phase::Failed => {}
        Phase::Ready => {
            instance.show_content();
            instance.run_command();
        }
    });
    on_cleanup(move || instance.with_mounted(Mounted::destroy));

    let placeholder = move || match phase.get() {
        Phase::Loading => Some(skeleton(3)),
        Phase::Failed => {
            let error = error_state("Could not load the editor", NOT_LOADED);
            let retry = button("editor-retry", "Try again", move || {
                phase.set(Phase::Loading);
            });
            Some(view! { <div class="code-editor-failure">{error} {retry}</div> }.into_any())
        }
        Phase::Ready => None,
    };

    view! {
        <div class="code-editor">
            <div class="code-editor-host" data-testid=editor.testid node_ref=host></div>
            {dynamic(placeholder)}
        </div>
    }
    .into_any()
}

/// Renders "Valid JSON", or the line number of the first error. The error message itself appears in
/// the editor, at that line.
pub(crate) fn syntax_label(status: EditorStatus, language: Signal<Language>) -> AnyView {
    let syntax = Memo::new(move |_| status.syntax.get());

    dynamic(move || {
        let name = language.get().name();
        let label = |class: &'static str, mark: AnyView, words: String| {
            view! { <span class=class data-testid="editor-format">{mark} {words}</span> }.into_any()
        };

        match syntax.get() {
            Syntax::Unchecked => ().into_any(),
            Syntax::TooLarge => {
                let words = format!("Too large to check as {name}");
                label("syntax-label", icon(Icon::UNKNOWN).into_any(), words)
            }
            Syntax::Valid => {
                let words = format!("Valid {name}");
                label("syntax-label valid", icon(Icon::CHECK).into_any(), words)
            }
            Syntax::Invalid { message, line } => {
                let mark = level_mark(Level::Warn).into_any();
                view! {
                    <span class="syntax-error" title=message>
                        {label("syntax-label invalid", mark, format!("Invalid {name}"))}
                        <button type="button" class="button small" data-testid="editor-error-line" on:click=move |_| status.go_to_error()>
                            {format!("Go to line {line}")}
                        </button>
                    </span>
                }
                .into_any()
            }
        }
    })
    .into_any()
}
