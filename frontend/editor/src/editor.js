// The editor behind `components/code_editor.rs`. It lives in a shadow root, where CodeMirror adopts its style sheets. Elsewhere it would
// insert a `style` element, which the content security policy forbids.
import { history, historyKeymap, indentLess, indentMore, insertNewlineKeepIndent, standardKeymap } from "@codemirror/commands";
import { foldKeymap } from "@codemirror/language";
import { diff } from "@codemirror/merge";
import { search, searchKeymap } from "@codemirror/search";
import { Compartment, EditorState } from "@codemirror/state";
import { EditorView, highlightActiveLine, keymap, lineNumbers } from "@codemirror/view";

import css from "./editor.css";
import { languageSupport } from "./languages.js";
import { changedLines, DIFF_LIMITS, folding, hasLineOver, indentationGuides, invisibleCharacters, setSyntax, syntaxError } from "./marks.js";
import { checkSyntax } from "./syntax.js";

// Read-only text with no line longer than this scrolls instead of wrapping, so that a hex dump keeps its columns on a phone.
const MAX_UNWRAPPED_LINE = 100;
// Milliseconds without typing before the syntax is checked.
const CHECK_DELAY = 250;
// A text up to this length is checked before it is drawn.
const MAX_CHECKED_AT_ONCE = 20_000;

const styles = new CSSStyleSheet();
styles.replaceSync(css);

const phrases = EditorState.phrases.of({
  next: "Next",
  previous: "Previous",
  "match case": "Match case",
  regexp: "Regular expression",
  "by word": "Whole word",
  replace: "Replace",
  "replace all": "Replace all",
  close: "Close search",
  go: "Go",
});

// Tab is not bound, so it leaves the editor as it leaves any field.
function keys(onSave) {
  const save = () => (onSave(), true);
  // Esc would close a dialog around the editor, and lose the text.
  const keepText = ({ state }) => !state.readOnly && state.doc.length > 0;

  return keymap.of([
    { key: "Mod-s", run: save, scope: "editor search-panel" },
    { key: "Enter", run: insertNewlineKeepIndent, shift: insertNewlineKeepIndent },
    { key: "Mod-]", run: indentMore },
    { key: "Mod-[", run: indentLess },
    // On macOS, Ctrl K would delete the rest of the line as it opens the console's search.
    ...standardKeymap.filter((binding) => binding.mac !== "Ctrl-k"),
    ...historyKeymap,
    ...searchKeymap,
    ...foldKeymap,
    { key: "Escape", run: keepText },
  ]);
}

// Text that is pasted or dropped on Windows gets the line ends of the document.
const pastedLineEnds = EditorView.clipboardInputFilter.of((text) => text.replaceAll("\r\n", "\n"));

class Editor {
  #view;
  #listeners;
  #fixed;
  #parts = { history: new Compartment(), changes: new Compartment(), language: new Compartment(), access: new Compartment() };
  #shown = {};
  #syntax = { verdict: "unchecked" };
  #checkTimer;
  #isShowing = false;

  constructor(host, label, listeners) {
    this.#listeners = listeners;
    this.#fixed = [
      // By default `\r` would end a line too, and be saved as `\n`.
      EditorState.lineSeparator.of("\n"),
      EditorView.contentAttributes.of({ "aria-label": label, tabindex: "0" }),
      EditorView.editorAttributes.of({ id: "editor" }),
      EditorView.updateListener.of((update) => this.#report(update)),
      // Line wrapping is always on. Switching it on later makes CodeMirror lay out a long line in full, which can take minutes.
      EditorView.lineWrapping,
      keys(() => this.#save()),
      lineNumbers(),
      folding,
      highlightActiveLine(),
      search({ top: true }),
      invisibleCharacters,
      syntaxError,
      pastedLineEnds,
      phrases,
    ];

    const root = host.shadowRoot ?? host.attachShadow({ mode: "open" });
    root.adoptedStyleSheets = [styles];
    this.#view = new EditorView({ root, parent: root });

    // Give the host `focus` and `value`, like a text area. The page sees the host as the focused element, so a dialog returns the focus
    // there. `value` is needed because only the visible lines are in the DOM.
    host.focus = () => this.focus();
    Object.defineProperty(host, "value", { configurable: true, get: () => this.#view.state.doc.toString() });
  }

  // `original` is undefined if no changes are to be marked.
  show(text, original, language, readOnly) {
    const view = this.#view;
    const parts = this.#parts;
    const before = this.#shown;
    const isNewText = text !== view.state.doc.toString();
    const isNewLanguage = language !== before.language;
    this.#shown = { original, language, readOnly };

    // If both the language and the text change, as when switching to the hex dump of the data, start a new document.
    const isNewDocument = isNewLanguage && (isNewText || !before.language);
    this.#isShowing = true;
    if (isNewDocument) {
      const empty = Object.values(parts).map((part) => part.of([]));
      view.setState(EditorState.create({ doc: text, extensions: [this.#fixed, empty] }));
      view.scrollDOM.scrollTo(0, 0);
    } else if (isNewText || original !== before.original) {
      // Without its history, an undo cannot mix the user's earlier edits into the new text.
      const dropped = isNewText ? [parts.changes, parts.history] : [parts.changes];
      view.dispatch({ effects: dropped.map((part) => part.reconfigure([])) });
      if (isNewText) view.dispatch({ changes: changesTo(view.state.doc.toString(), text), filter: false });
    }
    this.#isShowing = false;

    const isReplaced = isNewText || isNewDocument;
    const effects = [];
    if (isReplaced) {
      effects.push(parts.history.reconfigure(history()));
    }
    if (original !== undefined && (isReplaced || original !== before.original)) {
      effects.push(parts.changes.reconfigure(changedLines(original)));
    }
    if (isNewLanguage) {
      effects.push(parts.language.reconfigure(language === "Text" ? [] : [languageSupport(language), indentationGuides]));
    }
    if (isReplaced || readOnly !== before.readOnly) {
      effects.push(parts.access.reconfigure(readOnly ? viewer(view.state.doc) : []));
    }
    view.dispatch({ effects });

    this.#reportCursor();
    if (isReplaced || isNewLanguage) this.#checkNewText();
  }

  focus() {
    this.#view.focus();
  }

  goToError() {
    this.#check();
    const { offset, message } = this.#syntax;
    if (offset === undefined) return this.focus();

    const effects = [EditorView.scrollIntoView(offset, { y: "center" }), EditorView.announce.of(window.invisibleCharacters.escape(message))];
    this.#view.dispatch({ selection: { anchor: offset }, effects });
    this.focus();
  }

  destroy() {
    clearTimeout(this.#checkTimer);
    this.#view.destroy();
  }

  #report({ docChanged, selectionSet, state }) {
    if (this.#isShowing) return;

    if (docChanged) {
      this.#listeners.onInput(state.doc.toString());
      this.#checkLater();
    }
    if (docChanged || selectionSet) this.#reportCursor();
  }

  // Checks the syntax before saving, because the last key press may have added or fixed an error.
  #save() {
    this.#check();
    this.#listeners.onSave();
  }

  #reportCursor() {
    const { doc, selection } = this.#view.state;
    const line = doc.lineAt(selection.main.head);
    const before = line.text.slice(0, selection.main.head - line.from);
    this.#listeners.onCursor(line.number, before.replace(/[\udc00-\udfff]/g, "").length + 1);
  }

  #checkNewText() {
    if (this.#view.state.doc.length <= MAX_CHECKED_AT_ONCE) return this.#check();

    this.#setSyntax({ verdict: "unchecked" });
    this.#checkLater();
  }

  #checkLater() {
    clearTimeout(this.#checkTimer);
    this.#checkTimer = setTimeout(() => this.#check(), CHECK_DELAY);
  }

  #check() {
    clearTimeout(this.#checkTimer);
    // Redrawing the line could end the composition of an input method.
    if (this.#view.composing) return this.#checkLater();

    this.#setSyntax(checkSyntax(this.#shown.language, this.#view.state.doc));
  }

  #setSyntax(result) {
    const { verdict, message = "", offset = 0 } = (this.#syntax = result);
    this.#view.dispatch({ effects: setSyntax.of(result) });
    this.#listeners.onSyntax(verdict, message, this.#view.state.doc.lineAt(offset).number);
  }
}

function changesTo(before, after) {
  return diff(before, after, DIFF_LIMITS).map(({ fromA, toA, fromB, toB }) => ({ from: fromA, to: toA, insert: after.slice(fromB, toB) }));
}

// Read-only text keeps its cursor, for the keyboard, but opens no keyboard on a touch screen.
function viewer(doc) {
  const attributes = { inputmode: "none", ...(hasLineOver(doc, MAX_UNWRAPPED_LINE) ? {} : { class: "unwrapped" }) };

  // Each command must check `readOnly` itself, and `insertNewlineKeepIndent` does not.
  const rejectChanges = EditorState.transactionFilter.of((transaction) => (transaction.docChanged ? [] : transaction));
  return [EditorState.readOnly.of(true), rejectChanges, EditorView.contentAttributes.of(attributes)];
}

// Creates an empty editor in `host`; `show` fills it. The listeners are `onInput(text)`, `onSave()`, `onCursor(line, column)` and
// `onSyntax(verdict, message, line)`. Lines and columns count from 1.
export function mount(host, label, onInput, onSave, onCursor, onSyntax) {
  return new Editor(host, label, { onInput, onSave, onCursor, onSyntax });
}
