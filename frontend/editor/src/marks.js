// What the editor draws over the text: invisible characters, indentation, the syntax error, folds and changed lines.
import { foldGutter } from "@codemirror/language";
import { unifiedMergeView } from "@codemirror/merge";
import { StateEffect, StateField, Text } from "@codemirror/state";
import { Decoration, EditorView, highlightSpecialChars, MatchDecorator, ViewPlugin } from "@codemirror/view";

// From `assets/js/sinks.js`.
const { pattern, escape } = window.invisibleCharacters;

// Bounds the time of a comparison. Beyond that, more lines are marked than have changed.
export const DIFF_LIMITS = { scanLimit: 5000, timeout: 50 };

// A removed line is drawn in full, and again for each key. A text with a longer line therefore gets no marks.
const MAX_REMOVED_LINE = 5000;

function span(className, text = "") {
  return Object.assign(document.createElement("span"), { className, textContent: text });
}

export function hasLineOver(doc, length) {
  for (const line of doc.iterLines()) if (line.length > length) return true;
  return false;
}

// Shows invisible characters as the same escapes as elsewhere in the console. The text itself keeps the original character.
export const invisibleCharacters = highlightSpecialChars({
  addSpecialChars: pattern,
  render: (code) => span("invisible", `\\u{${code.toString(16)}}`),
});

const indentation = new MatchDecorator({ regexp: /^ {2,}/g, decoration: Decoration.mark({ class: "indentation" }) });

export const indentationGuides = ViewPlugin.define(
  (view) => ({
    marks: indentation.createDeco(view),
    update(update) {
      this.marks = indentation.updateDeco(update, this.marks);
    },
  }),
  { decorations: (plugin) => plugin.marks },
);

export const folding = foldGutter({ markerDOM: (isOpen) => span(isOpen ? "fold open" : "fold") });

// Its value is the result of `checkSyntax`.
export const setSyntax = StateEffect.define();

function errorMarks(doc, { verdict, message, offset }) {
  if (verdict !== "invalid") return Decoration.none;

  // The style sheet shows the message, so that it is not part of the editable text.
  const line = doc.lineAt(offset);
  const marks = [Decoration.line({ class: "error-line", attributes: { "data-error": escape(message) } }).range(line.from)];

  const token = /^\S{1,40}/u.exec(doc.sliceString(offset, Math.min(line.to, offset + 100)));
  if (token) marks.push(Decoration.mark({ class: "error" }).range(offset, offset + token[0].length));
  return Decoration.set(marks);
}

export const syntaxError = StateField.define({
  create: () => Decoration.none,
  update(marks, transaction) {
    const result = transaction.effects.find((effect) => effect.is(setSyntax));
    return result ? errorMarks(transaction.newDoc, result.value) : marks.map(transaction.changes);
  },
  provide: (field) => EditorView.decorations.from(field),
});

export function changedLines(originalText) {
  const original = Text.of(originalText.split("\n"));
  return hasLineOver(original, MAX_REMOVED_LINE) ? [] : unifiedMergeView({ original, mergeControls: false, diffConfig: DIFF_LIMITS });
}
