//! Tells the user that the console listens: its address, its clusters, and how to sign in.

use std::net::SocketAddr;

use zooscope_host::desktop::prints_to_private_terminal;
use zooscope_host::secret::Secret;
use zooscope_protocol::AuthMode;

use super::configuration::{describe_auth_mode, describe_cluster, describe_config_file};
use crate::access::access_key;
use crate::app::App;
use crate::cli::browser::BrowserFlag;
use crate::cli::print_notice;
use crate::invitations;

pub(super) fn announce(app: &App, address: SocketAddr, browser: BrowserFlag) {
    let url = app.config.listen.url(address);

    let mut text = format!("listening on {url}\n");
    text += &format!("{}\n", describe_config_file(&app.config));
    if !app.shows_files() {
        let clusters = app.clusters();
        text.extend(
            clusters
                .iter()
                .map(|cluster| describe_cluster(&cluster.config)),
        );
    }
    text += &format!("{}\n", describe_auth_mode(&app.config));
    if let Some(key) = &app.authenticator.access_key {
        text += &describe_access_key(app, &url, key);
    }

    print_notice(&text);

    if app.config.auth.mode == AuthMode::Key {
        announce_one_time_keys(app, address);
    }
    browser.open_own(app, address);
}

/// Returns the link with the access key for a terminal, and otherwise the command that prints this
/// link. The key stays valid, so it must not end up in a log.
fn describe_access_key(app: &App, url: &str, key: &Secret) -> String {
    if prints_to_private_terminal() {
        return format!("\n  Open {}\n\n", access_key::link(url, key));
    }

    format!(
        "to print that link, run: zooscope link {}\n",
        data_dir_flag(app)
    )
}

fn data_dir_flag(app: &App) -> String {
    let data_dir = &app.config.data_dir;
    let data_dir = std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.clone());
    format!(
        "--data-dir {}",
        zooscope_host::shell_word(&data_dir.to_string_lossy())
    )
}

fn announce_one_time_keys(app: &App, address: SocketAddr) {
    let url = app.config.browser_url(address);

    let public_url = app.config.public_url.as_ref().unwrap_or(&url);
    if let Err(error) = invitations::socket::listen(app.clone(), public_url.clone()) {
        tracing::warn!(%error, "cannot create the socket for `zooscope invite` in the data folder");
    }

    let print_links = app.config.auth.print_links;
    if !print_links.unwrap_or_else(prints_to_private_terminal) {
        let flag = data_dir_flag(app);
        print_notice(&format!(
            "to print a sign-in link, run: zooscope invite {flag}\n"
        ));
        return;
    }

    let mut keys = app.authenticator.keys.printed();
    keys.mark_changed();
    tokio::spawn(async move {
        while keys.changed().await.is_ok() {
            let link = access_key::link(&url, &keys.borrow_and_update());
            print_notice(&format!(
                "\n  Open {link}\n  This link works once, with any name or address of this machine. `zooscope invite` prints more.\n\n"
            ));
        }
    });
}
