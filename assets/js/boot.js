// Loads the WebAssembly program. Errors that happen before it runs can only be reported here.
import init from "./{{frontend.js}}";

// Loads the editor for `components/code_editor.rs`. A browser remembers that an import has failed, so the next attempt needs another URL.
let editor;
let failures = 0;
window.loadEditor = () =>
  (editor ??= import(`./{{editor.js}}${failures ? `?attempt=${failures + 1}` : ""}`).catch((error) => {
    editor = undefined;
    failures += 1;
    throw error;
  }));

init({ module_or_path: new URL("{{frontend.wasm}}", import.meta.url) }).catch((error) => {
  const words = document.getElementById("shell-words");
  if (words) words.textContent = `The console could not start: ${error.message}. Reload the page; if it stays, use a newer browser.`;
  throw error;
});
