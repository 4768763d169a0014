//! Tests of starting the console in a terminal: opening the browser, the default data folder, SSH
//! sessions, and a second start.

use std::fs;
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use harness::console::NO_ZOOKEEPER;
use harness::laptop::{Laptop, Terminal};
use harness::{Console, HTTP, TIMEOUT, data_directory, eventually, write_private_file, zookeeper};

const SERVE: &str = "--zookeeper test=127.0.0.1:1 --listen 127.0.0.1:0";
const OPENING: &str = "opening the browser";

fn permissions(path: &Path) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

/// Asserts that a second start has found the console that runs at `url`, and has exited. Returns
/// its output.
async fn assert_found(second: Terminal, url: &str) -> String {
    let (code, output) = second.wait_for_exit().await;
    assert_eq!(code, Some(0), "{output}");
    assert!(output.contains(&format!("Open {url}")), "{output}");
    output
}

async fn assert_refused(second: Terminal, expected: &str) {
    let (code, output) = second.wait_for_exit().await;
    assert_eq!(code, Some(2), "{output}");
    assert!(output.contains(expected), "{expected}: {output}");
    assert!(!output.contains(OPENING), "{output}");
}

#[tokio::test]
async fn browser_gets_the_plain_address_and_survives_ctrl_c() {
    let files = data_directory("incident-3.8");
    let folder = files.path().join("server");
    let open = format!("open --listen 127.0.0.1:0 {}", folder.display());

    for arguments in [SERVE, &format!("serve {SERVE}"), &open] {
        let laptop = Laptop::create();
        let console = laptop.start(arguments);
        let url = console.wait_until_serving().await;
        assert_eq!(laptop.wait_for_browser(0).await, format!("browser {url}"));

        let output = console.interrupt().await;
        assert!(
            output.contains(OPENING) && !output.contains("ssh -L"),
            "{output}"
        );
        laptop.close_browsers();
        assert_eq!(laptop.wait_for_browser(1).await, "closed");
    }
}

#[tokio::test]
async fn text_browser_and_missing_browser_are_skipped() {
    for (list, expected) in [
        ("lynx:no-such-program:browser --new", "browser --new"),
        ("lynx", "xdg-open"),
    ] {
        let laptop = Laptop::create();
        let console = laptop.start_with(SERVE, |command| command.env("BROWSER", list));
        let url = console.wait_until_serving().await;

        assert_eq!(
            laptop.wait_for_browser(0).await,
            format!("{expected} {url}")
        );
        console.interrupt().await;
    }
}

#[tokio::test]
async fn failed_browser_is_only_a_warning() {
    let laptop = Laptop::create();
    let console = laptop.start_with(SERVE, |command| command.env("BROWSER", "false"));

    console.wait_for("the browser has failed").await;
    console.wait_until_serving().await;
    console.interrupt().await;
}

#[tokio::test]
async fn link_is_only_printed_if_told_or_remote_or_headless() {
    let laptop = Laptop::create();

    for (flag, name, value) in [
        ("--no-browser", "ZOOSCOPE_NO_BROWSER", "0"),
        ("", "ZOOSCOPE_NO_BROWSER", "1"),
        ("", "DISPLAY", ""),
        ("", "SSH_CONNECTION", "10.0.0.1 50000 10.0.0.2 22"),
    ] {
        let console = laptop.start_with(&format!("{SERVE} {flag}"), |command| {
            command.env(name, value).env("USER", "ann")
        });
        let url = console.wait_until_serving().await;
        let output = console.interrupt().await;
        assert!(output.contains(&format!("Open {url}/?key=")), "{output}");
        assert!(!output.contains(OPENING), "{name}: {output}");

        let (_, port) = url.rsplit_once(':').unwrap();
        let tunnel = format!("ssh -L {port}:127.0.0.1:{port} ann@10.0.0.2");
        assert_eq!(
            output.contains(&tunnel),
            name == "SSH_CONNECTION",
            "{output}"
        );
    }
    assert!(laptop.browser_log().is_empty());
}

#[tokio::test]
async fn service_opens_nothing_and_fails_the_second_time() {
    let laptop = Laptop::create();
    let service = laptop.start_without_terminal(SERVE);
    let url = service.wait_until_serving().await;
    assert!(!service.output().contains(OPENING), "{}", service.output());

    let second = laptop.start_without_terminal(SERVE);
    assert_refused(second, "another console is running").await;

    assert_found(laptop.start(SERVE), &url).await;
    assert_eq!(laptop.wait_for_browser(0).await, format!("browser {url}"));
}

#[tokio::test]
async fn terminal_of_a_container_gets_no_link() {
    for (mode, advice) in [("none", "zooscope link"), ("key", "zooscope invite")] {
        let laptop = Laptop::create();
        write_private_file(
            &laptop.work(),
            "mode.toml",
            &format!("auth.mode = '{mode}'"),
        );

        let console =
            laptop.start_in_container(&format!("{SERVE} --no-browser --config mode.toml"));
        console.wait_until_serving().await;
        console.wait_for(&format!("run: {advice}")).await;

        let output = console.interrupt().await;
        assert!(!output.contains("?key="), "{output}");
    }
}

#[tokio::test]
async fn key_reaches_the_browser_in_a_private_file() {
    // Under WSL, as on macOS and Windows, even the user who started the console needs the one-time
    // key.
    for (name, value) in [
        ("ZOOSCOPE__AUTH__MODE", "key"),
        ("WSL_DISTRO_NAME", "Debian"),
    ] {
        let laptop = Laptop::create();
        let console = laptop.start_with(SERVE, |command| command.env(name, value));
        console.wait_until_serving().await;

        let page = laptop.data_dir().join("sign-in.html");
        let expected = format!("browser {}", page.display());
        assert_eq!(laptop.wait_for_browser(0).await, expected);
        assert_eq!(permissions(&page), 0o600);

        let link = console.wait_for("Open").await;
        assert!(link.contains("/?key="), "{link}");
        assert!(fs::read_to_string(&page).unwrap().contains(&link));
        assert_eq!(HTTP.get(&link).send().await.unwrap().status(), 303);

        console.interrupt().await;
        assert!(!page.exists());
    }
}

#[tokio::test]
async fn commands_find_the_standard_folder_from_anywhere() {
    let server = zookeeper::start(zookeeper::options()).await;
    let client = zookeeper::client(&server.connect()).await;
    zookeeper::put(&client, "/found", b"").await;

    let laptop = Laptop::create();
    let arguments = format!("--zookeeper {} --listen 127.0.0.1:0", server.connect());
    let console = laptop.start(&arguments);
    let url = console.wait_until_serving().await;
    assert_eq!(permissions(&laptop.data_dir()), 0o700);
    assert_eq!(laptop.work().read_dir().unwrap().count(), 0);

    let notice = format!("Using your console at {url};");
    for (arguments, expected) in [
        ("link", url.as_str()),
        ("ls", "/found"),
        ("ls", notice.as_str()),
    ] {
        eventually(arguments, TIMEOUT, async || {
            let command = laptop.start_with(arguments, |command| command.current_dir("/"));
            match command.wait_for_exit().await {
                (Some(0), output) if output.contains(expected) => Ok(()),
                other => Err(other),
            }
        })
        .await;
    }

    let elsewhere = laptop.start_with("link", |command| command.env("XDG_DATA_HOME", "/nowhere"));
    let (code, output) = elsewhere.wait_for_exit().await;
    assert!(
        code == Some(1) && output.contains("/nowhere/zooscope"),
        "{output}"
    );
    console.interrupt().await;
}

#[tokio::test]
async fn key_is_not_for_an_own_tunnel_at_the_old_address() {
    let laptop = Laptop::create();
    let console = laptop.start(&format!("{SERVE} --no-browser"));
    let url = console.wait_until_serving().await;
    console.interrupt().await;

    // Another program of the same user, such as an SSH tunnel, now listens at the address of the
    // stopped console.
    let _tunnel = TcpListener::bind(url.trim_start_matches("http://")).unwrap();
    let (code, output) = laptop.start("link").wait_for_exit().await;
    assert!(
        code == Some(1) && output.contains("start it first"),
        "{output}"
    );
}

#[tokio::test]
async fn second_start_opens_only_the_same_console() {
    let laptop = Laptop::create();
    let console = laptop.start(&format!("{SERVE} --no-browser"));
    let url = console.wait_until_serving().await;

    // A second start with other settings is refused. The first two cases change the port of
    // ZooKeeper and the name of the cluster.
    for (arguments, expected) in [
        (SERVE.replace(":1 ", ":2 "), "(`cluster.0.zookeeper`)"),
        (SERVE.replace("test=", "prod="), "(`cluster.0.name`)"),
        (format!("{SERVE} --read-only"), "(`read_only`)"),
        ("--listen 127.0.0.1:0".to_owned(), url.as_str()),
    ] {
        assert_refused(laptop.start(&arguments), expected).await;
    }
    let second = laptop.start_with(SERVE, |command| command.env("ZOOSCOPE__DRAIN_S", "2"));
    assert_refused(second, "(`drain_s`)").await;

    let address = url.trim_start_matches("http://");
    let second = laptop.start(&format!("--data-dir other --listen {address}"));
    assert_refused(second, "is in use by one of your programs").await;

    let output = assert_found(laptop.start(&format!("{SERVE} --no-browser")), &url).await;
    assert!(
        output.contains("/?key=") && !output.contains(OPENING),
        "{output}"
    );

    // The second start has the same settings, so it finds the running console. It does not matter
    // where a value comes from, or whether a default is written out.
    let second = laptop.start_with("--listen 127.0.0.1:0", |command| {
        command
            .env("ZOOSCOPE_ZOOKEEPER", "test=127.0.0.1:1")
            .env("ZOOSCOPE__DRAIN_S", "1")
            .current_dir("/")
    });
    assert_found(second, &url).await;
    assert_eq!(laptop.wait_for_browser(0).await, format!("browser {url}"));

    let description = laptop.data_dir().join("console-instance");
    let text = fs::read_to_string(&description).unwrap();
    fs::write(
        &description,
        text.replace(env!("CARGO_PKG_VERSION"), "0.0.9"),
    )
    .unwrap();
    assert_refused(laptop.start(SERVE), "it has version 0.0.9").await;

    console.interrupt().await;
    assert!(!description.exists());
}

#[tokio::test]
async fn second_start_compares_the_files_behind_paths() {
    const DIFFERS: &str = "(`cluster.0.auth.password_file`)";

    let laptop = Laptop::create();
    write_private_file(&laptop.work(), "password", "first");
    write_private_file(laptop.home(), "password", "other");
    let login = |file: &str| format!("{SERVE} --no-browser --user ann --password-file {file}");
    let console = laptop.start(&login("password"));
    let url = console.wait_until_serving().await;

    let start_at_home =
        |file: &str| laptop.start_with(&login(file), |command| command.current_dir(laptop.home()));
    assert_found(start_at_home("work/password"), &url).await;
    assert_refused(start_at_home("password"), DIFFERS).await;

    write_private_file(&laptop.work(), "password", "later");
    assert_refused(laptop.start(&login("password")), DIFFERS).await;
    console.interrupt().await;
}

#[tokio::test]
async fn second_start_compares_with_the_settings_in_force() {
    let config = |days: u32| format!("history.keep_days = {days}\n[[mask]]\npath = '/a'\n");
    let console = Console::start_with_config(NO_ZOOKEEPER, "history.keep_days = 3").await;
    let data_dir = console.data_dir();
    let folder = data_dir.parent().unwrap();

    let laptop = Laptop::create();
    let arguments = format!("{SERVE} --no-browser --data-dir data --config zooscope.toml");
    let start = || laptop.start_with(&arguments, |command| command.current_dir(folder));
    assert_found(start(), &console.url("")).await;

    console.write_config(&config(3));
    assert_refused(start(), "`mask.0.path`").await;
    console.reload_config(&config(3));
    console.wait_for_log("configuration reloaded", 1).await;
    assert_found(start(), &console.url("")).await;

    // This change takes effect only after a restart, so the running console still differs from the
    // file.
    console.reload_config(&config(4));
    console.wait_for_log("configuration reloaded", 2).await;
    assert_refused(start(), "(`history.keep_days`)").await;
}
