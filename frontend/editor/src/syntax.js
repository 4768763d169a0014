// Finds the first syntax error. The grammars for the colours accept much that is invalid, so this uses strict parsers.
import { parseXml, XmlError } from "@rgrove/parse-xml";
import { printParseErrorCode, visit as visitJson } from "jsonc-parser";
import { isScalar, parseAllDocuments, visit as visitYaml } from "yaml";

const JSON_MESSAGES = {
  InvalidSymbol: "Unexpected text. Strings need double quotes",
  InvalidNumberFormat: "Invalid number",
  PropertyNameExpected: "Expected a key in double quotes",
  ValueExpected: "Expected a value",
  ColonExpected: "Expected a colon",
  CommaExpected: "Expected a comma before this",
  CloseBraceExpected: "Expected }",
  CloseBracketExpected: "Expected ]",
  EndOfFileExpected: "Unexpected text after the end",
  InvalidCommentToken: "JSON has no comments",
  UnexpectedEndOfComment: "JSON has no comments",
  UnexpectedEndOfString: "The string is not closed",
  UnexpectedEndOfNumber: "Incomplete number",
  InvalidUnicode: "\\u needs four hexadecimal digits",
  InvalidEscapeCharacter: "Invalid escape sequence",
  InvalidCharacter: "Control characters must be escaped",
};

// The browser's parser decides. Not every browser says where the error is, so a second parser finds it.
function jsonError(text) {
  try {
    JSON.parse(text);
    return null;
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;

    let first = null;
    const onError = (code, offset) => (first ??= { offset, message: JSON_MESSAGES[printParseErrorCode(code)] });
    visitJson(text, { onError }, { disallowComments: true });
    return first ?? { offset: 0, message: error.message };
  }
}

function yamlError(text) {
  // The parser's own search for duplicate keys takes quadratic time.
  const documents = parseAllDocuments(text, { prettyErrors: false, uniqueKeys: false, intAsBigInt: true });

  for (const document of documents.empty ? [documents] : documents) {
    if (document.errors.some((error) => error.code === "RESOURCE_EXHAUSTION")) throw new RangeError("nested too deeply");

    const [error] = document.errors;
    if (error) return { offset: error.pos[0], message: error.message };

    const unresolved = documents.empty ? null : yamlReferenceError(document);
    if (unresolved) return unresolved;
  }
  return null;
}

// A duplicate key, or an alias without an anchor. Aliases are not expanded.
function yamlReferenceError(document) {
  const anchors = new Set();
  let error = null;
  const fail = (node, message) => {
    error = { offset: node.range[0], message };
    return visitYaml.BREAK;
  };

  visitYaml(document, {
    Alias: (_, alias) => (anchors.has(alias.source) ? undefined : fail(alias, "No anchor has this name")),
    Value(_, node) {
      if (node.anchor) anchors.add(node.anchor);

      const keys = new Set();
      for (const { key } of node.items ?? []) {
        if (!isScalar(key)) continue;
        if (keys.has(key.value)) return fail(key, "Duplicate key");
        keys.add(key.value);
      }
    },
  });
  return error;
}

function xmlError(text) {
  try {
    // The parser does not read the entities that a document type defines.
    parseXml(text, { ignoreUndefinedEntities: text.includes("<!DOCTYPE") });
    return null;
  } catch (error) {
    if (!(error instanceof XmlError)) throw error;

    // `pos` counts code points.
    const offset = Array.from(text).slice(0, error.pos).join("").length;
    return { offset, message: error.message.split(" (line ")[0] };
  }
}

// The parsers block the page, because the content security policy allows no worker. These lengths bound that time.
const PARSERS = {
  JSON: { findError: jsonError, maxLength: 4_000_000 },
  XML: { findError: xmlError, maxLength: 2_000_000 },
  YAML: { findError: yamlError, maxLength: 150_000 },
};

// Returns `{verdict}`, which is `unchecked`, `too-large`, `valid` or `invalid`. The last also has a `message` and an `offset`.
export function checkSyntax(language, doc) {
  const parser = PARSERS[language];
  if (!parser || doc.length === 0) return { verdict: "unchecked" };
  if (doc.length > parser.maxLength) return { verdict: "too-large" };

  const text = doc.toString();
  try {
    const error = parser.findError(text);
    if (!error) return { verdict: "valid" };

    // If something is missing at the end, mark the end of the last text, not an empty line below it.
    const offset = Math.min(error.offset, text.trimEnd().length);
    return { verdict: "invalid", message: error.message.slice(0, 120), offset };
  } catch {
    // Deep nesting overflows the stack, for which each browser has its own error.
    return { verdict: "too-large" };
  }
}
