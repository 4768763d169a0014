//! Clicks that reach their element, also on a page that changes.
//!
//! WebDriver looks up the position of an element, and clicks there some milliseconds later. By then
//! a list may have got a new row or another row height, and chromedriver still reports success. So
//! the page discards a click that misses, and the harness repeats it.

use std::error::Error;

use fantoccini::elements::Element;
use serde_json::json;

use super::Browser;

/// A script that discards the next click if it misses the element given as the argument. Two cases
/// don't count as a miss: the press itself removes the element, or a label passes the click on to
/// its input.
const START_GUARD: &str = "
    const element = arguments[0];
    const guard = (window.clickGuard = {listeners: new AbortController(), missed: false});

    const check = event => {
        if (!event.isTrusted) return;
        guard.missed ||= element.isConnected ? !event.composedPath().includes(element) : event.type === 'pointerdown';

        if (guard.missed) {
            event.preventDefault();
            event.stopImmediatePropagation();
        }
        if (event.type === 'click') guard.listeners.abort();
    };

    for (const type of ['pointerdown', 'click']) {
        addEventListener(type, check, {capture: true, signal: guard.listeners.signal});
    }";

/// A script that removes the guard, and returns whether the click has missed. If the click has
/// loaded a new page, that page has no guard, and the click counts as a hit.
const END_GUARD: &str = "
    window.clickGuard?.listeners.abort();
    return window.clickGuard?.missed === true;";

impl Browser {
    /// Clicks the element with this `data-testid` as soon as it is enabled.
    pub async fn click(&self, id: &str) {
        self.click_selector(&format!("[data-testid=\"{id}\"]"))
            .await;
    }

    /// Clicks the first match as soon as it is enabled. Retries if the element moves.
    pub async fn click_selector(&self, selector: &str) {
        self.wait_for(&format!("{selector} can be clicked"), async || {
            self.try_click(&self.find(selector).await).await
        })
        .await;
    }

    /// Opens a folder of the tree without the mouse, because the tree stops updating its rows while
    /// the pointer is over them.
    pub async fn expand_folder(&self, path: &str) {
        let row = format!("[data-testid=tree-row][data-path={path:?}]");
        let script = format!(
            "const row = document.querySelector({row:?});
            if (row?.ariaExpanded === 'false') row.dispatchEvent(new KeyboardEvent('keydown', {{key: 'ArrowRight', bubbles: true}}));
            return row?.ariaExpanded ?? null"
        );
        self.wait_for_script(&script, json!("true")).await;
    }

    async fn try_click(&self, element: &Element) -> Result<(), Box<dyn Error>> {
        self.wait_for_frame().await;
        if !element.is_enabled().await? {
            return Err("disabled".into());
        }

        self.client
            .execute(START_GUARD, vec![json!(element)])
            .await?;
        let clicked = element.click().await;

        // The script fails if a new page is loading. Only a click that hit its element can have
        // caused that.
        let missed = self.client.execute(END_GUARD, Vec::new()).await;
        if missed.is_ok_and(|missed| missed == true) {
            return Err("the element has moved away from the pointer".into());
        }

        Ok(clicked?)
    }
}
