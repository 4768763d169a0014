//! An administrator invites a viewer.

use harness::browser::Browser;

use crate::appearance::check_appearance;
use crate::helpers::{SIGN_IN_FORM, open_as, start_with_users, wait_until_live};

#[tokio::test]
async fn invited_viewer_looks_until_the_link_is_revoked() {
    let fixture = start_with_users("").await;
    let admin = Browser::start().await;
    open_as(&admin, &fixture.console, "bob", "overview").await;
    admin.click("invite-button").await;
    admin.fill("invite-guest", "eve").await;
    admin.click("invite-create").await;
    let link = admin
        .wait_for_text("[data-testid=invite-link]", "#invitation=")
        .await;
    admin.find_id("invitation-row").await;
    check_appearance(&admin, "invite").await;

    let guest = Browser::start().await;
    guest.open(&link).await;
    guest.find_id("accept-invitation").await;
    check_appearance(&guest, "invitation").await;
    guest.click("accept-invitation").await;
    wait_until_live(&guest).await;
    guest
        .wait_for_texts("[data-testid=person]", &["eve (guest)", "viewer"])
        .await;

    admin.click("invitation-revoke").await;
    admin.wait_until_gone("[data-testid=invitation-row]").await;
    guest.find(SIGN_IN_FORM).await;

    guest.open(&link).await;
    guest.click("accept-invitation").await;
    guest
        .wait_for_text("[data-testid=sign-in-said]", "ask for a new one")
        .await;
    guest.clear_console_errors().await;
    guest.close().await;
    admin.close().await;
}
