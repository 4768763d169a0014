//! The form that replaces an ACL.

use fantoccini::key::Key;
use harness::browser::Browser;
use harness::{Fixture, zookeeper};

use crate::FIXTURE;
use crate::appearance::check_appearance;
use crate::helpers::{
    EXECUTE, open_screen, tab_to, undo_job, wait_for_focus, wait_for_input_plan, wait_until_done,
    wait_until_job_done,
};

const EDIT: &str = "[data-testid=acl-edit]";
const NEW_ENTRY: &str = ".acl-entry:nth-child(2)";

#[tokio::test]
async fn acl_is_replaced_by_keyboard() {
    let fixture = FIXTURE.get().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    zookeeper::put(&client, "/access/config", b"data").await;
    open_screen(
        &browser,
        &fixture.console,
        "tree?path=/access/config&tab=access",
    )
    .await;
    browser.wait_until_enabled(EDIT, true).await;
    tab_to(&browser, EDIT).await;
    browser.press_key(Key::Enter).await;
    tab_to(&browser, "[data-testid=acl-add]").await;
    browser.press_key(Key::Enter).await;
    wait_for_focus(&browser, &format!("{NEW_ENTRY} select")).await;
    browser
        .type_keys(&format!("{0}ana{0}sesame", Key::Tab))
        .await;
    let plan = wait_for_input_plan(&browser, &["Old ACLs are saved"]).await;
    assert!(
        !plan.contains("console"),
        "anyone keeps all permissions: {plan}"
    );
    check_appearance(&browser, "acl").await;
    wait_for_focus(&browser, &format!("{NEW_ENTRY} [data-testid=acl-password]")).await;
    browser.press_key(Key::Enter).await;
    wait_until_done(&browser).await;
    tab_to(&browser, EDIT).await;

    let panel = "[data-testid=node-panel]";
    browser.wait_for_text(panel, "digest:ana").await;
    let acl = client.get_acl("/access/config").await.unwrap().0;
    assert_eq!((acl.len(), acl[1].auth_id().scheme()), (2, "digest"));

    // After these changes only ana would be left in the ACL, so the plan warns of a lock-out.
    browser.press_key(Key::Enter).await;
    browser
        .click_selector(&format!("{NEW_ENTRY} .acl-choice:nth-child(5) input"))
        .await;
    browser.click("acl-remove").await;
    wait_for_input_plan(&browser, &["This locks the console out"]).await;
    browser.find_id("plan-confirm").await;
    check_appearance(&browser, "acl-lockout").await;
    browser.close().await;
}

#[tokio::test]
async fn acl_is_set_for_a_subtree() {
    let fixture = &Fixture::start().await;
    let browser = Browser::start().await;
    let client = fixture.client().await;
    for path in ["/access-tree/a", "/access-tree/b"] {
        zookeeper::put(&client, path, b"data").await;
        fixture.console.wait_for_znode(path).await;
    }

    open_screen(&browser, &fixture.console, "tree?path=/access-tree").await;
    browser.click("tab-access").await;
    browser.click("acl-edit").await;
    browser.click("acl-add").await;
    browser.fill("acl-text", "ana").await;
    browser.fill("acl-password", "sesame").await;
    browser.click("acl-tree").await;
    browser
        .wait_for_attribute("[data-testid=job-plan]", "data-count", "3")
        .await;
    check_appearance(&browser, "acl-tree").await;

    // Typing does not read the subtree again.
    browser.fill("acl-password", "open sesame").await;
    browser.wait_for_exact_text(EXECUTE, "Review").await;
    browser.click("plan-execute").await;
    browser.find_id("job-plan").await;

    browser.fill("plan-reason", "ana reads everything").await;
    browser.click("plan-execute").await;
    wait_until_job_done(&browser).await;
    for path in ["/access-tree", "/access-tree/a", "/access-tree/b"] {
        assert_eq!(client.get_acl(path).await.unwrap().0.len(), 2, "{path}");
    }

    undo_job(&browser).await;
    browser.close().await;
}
