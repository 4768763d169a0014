// Colours and folding for each language. The names are those of `Language::name` in the frontend.
import { jsonLanguage } from "@codemirror/lang-json";
import { xmlLanguage } from "@codemirror/lang-xml";
import { yamlLanguage } from "@codemirror/lang-yaml";
import { StreamLanguage, syntaxHighlighting } from "@codemirror/language";
import { tagHighlighter, tags } from "@lezer/highlight";

// Highlights properties files as `java.util.Properties` reads them, and also the sections of INI files.
const propertiesLanguage = StreamLanguage.define({
  startState: () => ({ isInValue: false, isContinued: false }),
  blankLine: (state) => (state.isContinued = false),
  token(stream, state) {
    if (stream.sol()) state.isInValue = state.isContinued;
    if (stream.eatSpace()) return null;

    if (state.isInValue) {
      stream.skipToEnd();
      state.isContinued = stream.string.endsWith("\\");
      return "string";
    }

    if (stream.match(/^[#!;].*/)) return "comment";
    if (stream.match(/^\[.*\]\s*$/)) return "keyword";
    if (stream.match(/^(?:\\.|[^=:])+/)) return "propertyName";

    stream.next();
    state.isInValue = true;
    return null;
  },
});

const colours = syntaxHighlighting(
  tagHighlighter([
    { tag: [tags.propertyName, tags.tagName], class: "key" },
    { tag: [tags.string, tags.content, tags.attributeValue], class: "string" },
    { tag: [tags.number, tags.attributeName, tags.character], class: "number" },
    { tag: [tags.bool, tags.null, tags.keyword, tags.labelName, tags.typeName], class: "word" },
    { tag: [tags.comment, tags.meta], class: "comment" },
  ]),
);

const LANGUAGES = { JSON: jsonLanguage, YAML: yamlLanguage, XML: xmlLanguage, Properties: propertiesLanguage };

// Returns only the grammar of a language. Its full package would also insert closing tags and brackets that the user has not typed.
export function languageSupport(name) {
  return name in LANGUAGES ? [LANGUAGES[name], colours] : [];
}
