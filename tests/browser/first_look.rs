//! The frontend for a user with a one-time key.

use harness::browser::Browser;
use harness::console::run_with_config;
use harness::laptop::Laptop;
use harness::service::Service;
use harness::tls_server::CertificateAuthority;
use harness::user::PASSWORD_HASH;
use harness::zookeeper;

use crate::appearance::check_appearance;
use crate::helpers::{press, wait_until_live};

#[tokio::test]
async fn link_opens_console_with_warning_and_next_steps() {
    let zookeeper = zookeeper::start(zookeeper::options()).await;
    let browser = Browser::start().await;
    let command = format!(
        "zooscope serve --config zooscope.toml --listen 127.0.0.1:0 --zookeeper {}",
        zookeeper.connect()
    );
    let console = Service::start(
        &command,
        &[(
            "zooscope.toml",
            "base_path = '/a/b'\nauth.mode = 'key'\nauth.print_links = true",
        )],
    );
    browser.open(&console.wait_for_word("?key=", 0).await).await;
    wait_until_live(&browser).await;
    assert_eq!(browser.location().await, "/a/b/c/default/overview");

    browser
        .wait_for_text("[data-testid=first-look]", "not encrypted")
        .await;
    check_appearance(&browser, "first-look").await;

    press(&browser, "enable-actions").await;
    let lines = browser
        .wait_for_text("[data-testid=config-lines]", "HASH")
        .await;
    check_appearance(&browser, "enable-actions").await;

    let authority = CertificateAuthority::generate();
    let files = authority.issue_certificate("127.0.0.1");
    let lines = lines
        .replace("HASH", PASSWORD_HASH)
        .replace("/etc/zooscope/tls.crt", files.certificate.to_str().unwrap())
        .replace("/etc/zooscope/tls.key", files.key.to_str().unwrap());
    let (code, output) =
        run_with_config("check-config", &format!("listen = '0.0.0.0:9180'\n{lines}")).await;
    assert_eq!(code, Some(0), "{output}");
    browser.close().await;
}

#[tokio::test]
async fn file_from_a_start_in_a_terminal_signs_in() {
    let zookeeper = zookeeper::start(zookeeper::options()).await;
    let browser = Browser::start().await;
    let laptop = Laptop::create();
    let arguments = format!("--listen 127.0.0.1:0 --zookeeper {}", zookeeper.connect());
    let console = laptop.start_with(&arguments, |command| {
        command.env("ZOOSCOPE__AUTH__MODE", "key")
    });

    // In this mode, the frontend is served only with the cookie.
    let started = laptop.wait_for_browser(0).await;
    let page = started.strip_prefix("browser ").unwrap();
    browser.open(&format!("file://{page}")).await;
    wait_until_live(&browser).await;

    browser.close().await;
    console.interrupt().await;
}
