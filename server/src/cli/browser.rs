//! Opens the browser for a user who starts the console in a terminal. Over SSH, it prints how to
//! open a tunnel instead.

use std::ffi::OsString;
use std::io::IsTerminal as _;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::process::Child;

use anyhow::Context as _;
use clap::Args;
use clap::builder::FalseyValueParser;
use zooscope_host::desktop;
use zooscope_host::secret::Secret;
use zooscope_protocol::AuthMode;

use super::{print_notice, terminal};
use crate::access::{access_key, sign_in_page};
use crate::app::App;
use crate::config::Config;

#[derive(Debug, Clone, Copy, Args)]
pub(crate) struct BrowserFlag {
    /// Don't open the browser. It is opened only from a terminal, and never over SSH.
    #[arg(long, env = "ZOOSCOPE_NO_BROWSER", value_parser = FalseyValueParser::new())]
    no_browser: bool,
}

impl BrowserFlag {
    /// Opens the browser for the console that runs in this process.
    pub(crate) fn open_own(self, app: &App, address: SocketAddr) {
        let authenticator = &app.authenticator;
        let key = if authenticator.mode == AuthMode::Key {
            let printed = authenticator.keys.printed();
            Some(Secret::clone(&printed.borrow()))
        } else {
            authenticator.access_key.clone()
        };

        self.open(&app.config, address, key.as_ref());
    }

    /// Starts the browser without waiting for it. A failure is only a warning, because the caller
    /// has already printed the link.
    pub(super) fn open(self, config: &Config, address: SocketAddr, key: Option<&Secret>) {
        if !std::io::stdout().is_terminal() {
            return;
        }
        if desktop::is_over_ssh() {
            print_tunnel(config, address);
            return;
        }
        if self.no_browser || !desktop::has_display() {
            return;
        }

        match start_browser(config, address, key) {
            Ok(browser) => {
                print_notice("opening the browser; --no-browser turns this off\n");
                std::thread::Builder::new()
                    .spawn(move || report_failure(browser))
                    .ok();
            }
            Err(error) => terminal::warn(format_args!("{error:#}")),
        }
    }
}

fn print_tunnel(config: &Config, address: SocketAddr) {
    let listen = &config.listen;
    if listen.is_reachable_remotely() || !listen.trusted_proxies.is_empty() {
        return;
    }

    let command = desktop::tunnel_command(address);
    print_notice(&format!(
        "  To reach the console from your own computer, run this there first:\n  {command}\n\n"
    ));
}

fn start_browser(
    config: &Config,
    address: SocketAddr,
    key: Option<&Secret>,
) -> anyhow::Result<Child> {
    let url = config.browser_url(on_loopback(address));

    // Prefer the plain address to a sign-in page in the data folder, which a browser in a Snap or a
    // Flatpak may not be allowed to read.
    let needs_key = config.auth.mode == AuthMode::Key || !desktop::recognizes_own_browser();
    let target: OsString = match key.filter(|_| needs_key) {
        Some(key) => sign_in_page::write(&config.data_dir, &access_key::link(&url, key))
            .context("cannot sign in the browser, so open the link yourself")?
            .into(),
        None => url.into(),
    };

    desktop::open_in_browser(&target)
        .context("cannot start a browser, so open the link yourself or set BROWSER")
}

/// Returns a numeric address at which the browser reaches the console. `localhost` is avoided
/// because browsers try `::1` first. If the console listens on `0.0.0.0`, another user could listen
/// on `::1` and get the access key.
fn on_loopback(address: SocketAddr) -> SocketAddr {
    let host = match address.ip() {
        IpAddr::V4(Ipv4Addr::UNSPECIFIED) => IpAddr::V4(Ipv4Addr::LOCALHOST),
        IpAddr::V6(Ipv6Addr::UNSPECIFIED) => IpAddr::V6(Ipv6Addr::LOCALHOST),
        host => host,
    };
    SocketAddr::new(host, address.port())
}

fn report_failure(mut browser: Child) {
    if let Ok(status) = browser.wait()
        && !status.success()
    {
        terminal::warn(format_args!(
            "the browser has failed ({status}); open the link yourself, or set BROWSER"
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn browser_gets_the_loopback_address_of_the_listener() {
        for (listen, expected) in [
            ("0.0.0.0:80", "127.0.0.1:80"),
            ("[::]:80", "[::1]:80"),
            ("10.0.0.1:80", "10.0.0.1:80"),
        ] {
            assert_eq!(on_loopback(listen.parse().unwrap()).to_string(), expected);
        }
    }
}
