//! Reads and types the text of a code editor, which is in a shadow root.

use fantoccini::actions::{InputSource as _, KeyAction, KeyActions};
use fantoccini::key::Key;
use serde_json::json;

use super::Browser;

/// Returns a JavaScript expression for the element with this `data-testid`.
fn host(id: &str) -> String {
    format!("document.querySelector('[data-testid=\"{id}\"]')")
}

impl Browser {
    /// Waits until the editor is loaded, and returns its whole text.
    pub async fn editor_text(&self, id: &str) -> String {
        let script = format!("return {}?.value ?? null", host(id));
        self.wait_for(&format!("the editor {id} is loaded"), async || {
            let text: Option<String> = self.script_as(&script).await;
            text.ok_or("not loaded")
        })
        .await
    }

    pub async fn wait_for_editor_text(&self, id: &str, expected: &str) {
        self.wait_for_value(id, expected, async || self.editor_text(id).await)
            .await;
    }

    /// Waits until the editor accepts text, selects all of it, and pastes `text`. The editor keeps
    /// the focus.
    pub async fn replace_editor_text(&self, id: &str, text: &str) {
        let content = format!("{}?.shadowRoot?.querySelector('.cm-content')", host(id));
        let focus = format!(
            "const content = {content};
            content?.focus();
            return !!content?.matches(':focus:not([aria-readonly])')"
        );
        self.wait_for_script(&focus, json!(true)).await;

        self.press_with(Key::Control, 'a').await;
        if text.is_empty() {
            return self.press_key(Key::Backspace).await;
        }

        let paste = format!(
            "const clipboardData = new DataTransfer();
            clipboardData.setData('text/plain', arguments[0]);
            {content}.dispatchEvent(new ClipboardEvent('paste', {{clipboardData, bubbles: true, cancelable: true}}));"
        );
        let pasted = self.client.execute(&paste, vec![json!(text)]).await;
        pasted.expect("the editor accepts text");
    }

    /// Presses a key while `modifier` is down.
    pub async fn press_with(&self, modifier: Key, key: impl Into<char>) {
        let modifier = char::from(modifier);
        let key = key.into();
        let actions = KeyActions::new("keyboard".to_owned())
            .then(KeyAction::Down { value: modifier })
            .then(KeyAction::Down { value: key })
            .then(KeyAction::Up { value: key })
            .then(KeyAction::Up { value: modifier });

        self.wait_for_frame().await;
        let pressed = self.client.perform_actions(actions).await;
        pressed.expect("the browser accepts keys");
    }

    /// Types like an input method editor: shows each of the `steps` in turn as the unfinished text,
    /// and then commits `text`.
    pub async fn compose(&self, steps: &[&str], text: &str) {
        for step in steps {
            let end = step.encode_utf16().count();
            let composition = json!({"text": step, "selectionStart": end, "selectionEnd": end});
            self.devtools("Input.imeSetComposition", composition).await;
        }

        self.devtools("Input.insertText", json!({"text": text}))
            .await;
    }
}
