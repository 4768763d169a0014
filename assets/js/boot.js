// Loads the program. What goes wrong before it runs can only be said here.
import init from "./{{frontend.js}}";

init({ module_or_path: new URL("{{frontend.wasm}}", import.meta.url) }).catch((error) => {
  const words = document.getElementById("shell-words");
  if (words) words.textContent = `The console could not start: ${error.message}. Reload the page; if it stays, use a newer browser.`;
  throw error;
});
