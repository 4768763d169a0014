//! Runs other tests again behind nginx, at `/zooscope/`.

use harness::reverse_proxy::behind_nginx;

use crate::{data, search, sign_in};

#[test]
fn sign_in_returns_to_requested_url() {
    behind_nginx(sign_in::sign_in_returns_to_requested_url);
}

#[test]
fn plan_asks_for_ticket_and_password() {
    behind_nginx(sign_in::plan_asks_for_ticket_and_password);
}

#[test]
fn ended_session_returns_after_sign_in() {
    behind_nginx(sign_in::ended_session_returns_after_sign_in);
}

#[test]
fn znode_is_found_by_keyboard_and_link() {
    behind_nginx(search::znode_is_found_by_keyboard_and_link);
}

#[test]
fn export_dialog_offers_download_and_command() {
    behind_nginx(data::export_dialog_offers_download_and_command);
}
