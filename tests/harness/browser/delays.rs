//! Imitates a busy machine and a slow network inside the page, so that rare races become frequent.

use serde_json::json;

use super::Browser;
use crate::wait::env_count;

/// Delays half of all animation frames, responses and stream events by up to `max` milliseconds.
/// Frames and events keep their order.
const DELAY_PAGE: &str = "max => {
    const pause = () => new Promise(resolve => setTimeout(resolve, Math.max(0, Math.random() * 2 - 1) * max));

    const requestFrame = requestAnimationFrame;
    const callbacks = new Map();
    let lastId = 0;
    let isRequested = false;
    const drawFrame = time => {
        isRequested = false;
        for (const id of [...callbacks.keys()]) {
            const callback = callbacks.get(id);
            callbacks.delete(id);
            try { callback?.(time); } catch (error) { reportError(error); }
        }
    };
    window.requestAnimationFrame = callback => {
        if (!isRequested) pause().then(() => requestFrame(drawFrame));
        isRequested = true;
        callbacks.set(++lastId, callback);
        return lastId;
    };
    window.cancelAnimationFrame = id => callbacks.delete(id);

    const send = fetch;
    window.fetch = (...request) => send(...request).finally(pause);

    window.WebSocket = class extends WebSocket {
        #delivered = Promise.resolve();

        constructor(...address) {
            super(...address);
            for (const type of ['message', 'error', 'close']) this.addEventListener(type, event => this.#delay(event));
        }

        #delay(event) {
            if (!event.isTrusted) return;
            event.stopImmediatePropagation();

            const copy = new event.constructor(event.type, event);
            this.#delivered = Promise.all([this.#delivered, pause()]).then(() => this.dispatchEvent(copy));
        }
    };
}";

impl Browser {
    /// Installs the random delays in the pages. Does nothing unless `ZOOSCOPE_PAGE_DELAY_MS` is
    /// set.
    pub(super) async fn delay_pages(&self) {
        let max_ms = env_count("ZOOSCOPE_PAGE_DELAY_MS", 0);
        if max_ms > 0 {
            let source = json!({"source": format!("({DELAY_PAGE})({max_ms})")});
            self.devtools("Page.addScriptToEvaluateOnNewDocument", source)
                .await;
        }
    }
}
