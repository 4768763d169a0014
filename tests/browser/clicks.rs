//! Tests that the harness's clicks reach their element, which all other browser tests rely on.

use harness::browser::Browser;

/// The first movement of the pointer swaps two buttons, as a live list may do at any moment.
const SWAPPING_BUTTONS: &str = "
    document.body.innerHTML = '<button id=wanted>one</button><button id=other>two</button>';
    window.clicked = [];
    document.body.addEventListener('click', event => clicked.push(event.target.id));
    addEventListener('pointermove', () => document.body.append(document.body.firstChild), {once: true})";

#[tokio::test]
async fn click_follows_an_element_that_moves() {
    let browser = Browser::start().await;
    browser.open("about:blank").await;
    browser.script(SWAPPING_BUTTONS).await;

    browser.click_selector("#wanted").await;

    let clicked: Vec<String> = browser.script_as("return clicked").await;
    assert_eq!(clicked, ["wanted"]);
    browser.close().await;
}
