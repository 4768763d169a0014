//! Tests what another user of the same machine can do with a console that has no sign-in.

use std::fs::Permissions;
use std::io::{Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Stdio;

use harness::console::{CLUSTER, NO_ZOOKEEPER, binary, run_command, run_command_with_env};
use harness::laptop::Laptop;
use harness::user::session_cookie;
use harness::zookeeper;
use harness::{ApiClient, Console, Fixture, TIMEOUT, eventually};
use rustix::process::Uid;
use serde_json::json;
use zooscope_protocol::api::UserBody;
use zooscope_protocol::stream::codec::Codec;
use zooscope_protocol::{Role, View};

const NOBODY: u32 = 65_534;

/// Runs `work` as the user `nobody`, on a thread of its own. Linux gives each thread its own user,
/// and a socket belongs to the user of the thread that creates it.
fn as_nobody<T: Send>(work: impl AsyncFnOnce() -> T + Send) -> T {
    let run = || {
        rustix::thread::set_thread_uid(Uid::from_raw(NOBODY)).expect("the test runs as root");
        let mut builder = tokio::runtime::Builder::new_current_thread();
        builder.enable_all().build().unwrap().block_on(work())
    };
    std::thread::scope(|scope| scope.spawn(run).join().unwrap())
}

fn give_to_nobody(path: &Path) {
    std::os::unix::fs::lchown(path, Some(NOBODY), None).expect("the test runs as root");
}

async fn read_link(console: &Console) -> String {
    let folder = console.data_dir();
    let (code, output) = run_command(&["link", "--data-dir", folder.to_str().unwrap()]).await;
    assert_eq!(code, Some(0), "{output}");
    output.trim().to_owned()
}

async fn open_link(console: &ApiClient, link: &str) -> Option<ApiClient> {
    let reply = console.send(harness::HTTP.get(link)).await;
    assert_eq!(reply.status, 303);
    session_cookie(&reply).map(|cookie| console.with_cookie(cookie))
}

async fn assert_locked_out(client: &ApiClient) {
    let freeze = json!({"on": true, "reason": "a stranger"});
    for reply in [
        client.get("/clusters").await,
        client.get("/clusters/test/node?path=/secret").await,
        client.get("/cluster-settings").await,
        client.get("/audit").await,
        client.post("/freeze", &freeze).await,
        client.post("/clusters/test/plans", &json!({})).await,
        client.send(client.root_request("GET", "/metrics")).await,
    ] {
        assert_eq!(reply.status, 401, "{}", reply.text);
        assert!(reply.text.contains("zooscope link"), "{}", reply.text);
    }

    let origin = client.url("");
    let stream = client.try_stream(Codec::Postcard, Some(&origin)).await;
    assert!(stream.unwrap_err().to_string().contains("401"));
}

async fn assert_admitted(client: &ApiClient) {
    client.wait_until_live(TIMEOUT).await;
    assert_eq!(client.wait_for_znode("/secret").await.data.0, b"canary");
    client
        .stream(Codec::Postcard)
        .await
        .load(View::Status)
        .await;
}

#[tokio::test]
async fn other_user_needs_the_key_over_ipv4_and_ipv6() {
    let mut fixture = Fixture::start().await;
    zookeeper::put(&fixture.client().await, "/secret", b"canary").await;

    for listen in ["127.0.0.1:0", "[::1]:0"] {
        fixture.console.restart_at(listen).await;
        let console = &fixture.console;
        assert_admitted(console).await;

        let link = read_link(console).await;
        let (_, key) = link.split_once("key=").unwrap();
        let key_file = console.data_dir().join("access-key");
        assert_eq!(
            key_file.metadata().unwrap().permissions().mode() & 0o777,
            0o600
        );

        let client: &ApiClient = console;
        let bearer =
            |key: &str| client.with_headers(&[("authorization", &format!("Bearer {key}"))]);
        as_nobody(async || {
            assert_locked_out(client).await;
            assert_locked_out(&bearer("wrong")).await;
            assert!(open_link(client, &format!("{link}0")).await.is_none());

            assert_admitted(&bearer(key)).await;
            assert_admitted(&open_link(client, &link).await.unwrap()).await;
        });

        let audit = console.get("/audit").await.text;
        assert!(
            audit.contains("link user") && !audit.contains(key),
            "{audit}"
        );
        assert!(!console.log().contains(key));
    }
}

#[tokio::test]
async fn key_gives_the_loopback_role_until_it_is_deleted() {
    let config = "auth.loopback_role = 'viewer'";
    let mut console = Console::start_with_config(NO_ZOOKEEPER, config).await;
    let link = read_link(&console).await;
    let client = ApiClient::clone(&console);
    let guest = as_nobody(async || open_link(&client, &link).await.unwrap());

    console.stop().await;
    console.restart().await;
    let user: UserBody = as_nobody(async || guest.get_json("/session").await);
    assert_eq!(user.role, Role::Viewer);

    console.stop().await;
    std::fs::remove_file(console.data_dir().join("access-key")).unwrap();
    console.restart().await;
    as_nobody(async || {
        assert_locked_out(&guest).await;
        assert!(open_link(&client, &link).await.is_none());
    });

    console.write_config("auth.trust_local_users = true");
    console.restart().await;
    let user: UserBody = as_nobody(async || client.get_json("/session").await);
    assert_eq!(user.role, Role::Admin);
}

#[tokio::test]
async fn command_keeps_the_key_from_another_users_listener() {
    let mut console = Console::start(NO_ZOOKEEPER).await;
    console.stop().await;
    let address = console.address();
    let listener = as_nobody(async || TcpListener::bind(address).unwrap());

    let receiving = std::thread::spawn(move || {
        let (mut stream, _): (TcpStream, _) = listener.accept().unwrap();
        let mut request = [0; 4096];
        let length = stream.read(&mut request).unwrap();
        stream
            .write_all(b"HTTP/1.1 204 No Content\r\n\r\n")
            .unwrap();
        String::from_utf8_lossy(&request[..length]).to_lowercase()
    });

    let folder = console.data_dir();
    let variables = [("ZOOSCOPE_DATA_DIR", folder.to_str().unwrap())];
    run_command_with_env(&["locks", "--url", &console.url("")], &variables).await;

    let request = receiving.join().unwrap();
    assert!(
        request.starts_with("get ") && !request.contains("authorization"),
        "{request}"
    );
}

#[tokio::test]
async fn command_does_not_find_another_users_console() {
    let console = Console::start_sandboxed(NO_ZOOKEEPER).await;
    let folder = console.data_dir();
    let variables = [("ZOOSCOPE_DATA_DIR", folder.to_str().unwrap())];

    // When asked for an unknown cluster, a console lists the names of its own clusters.
    let names = format!("choose one of {CLUSTER}");
    let locks = ["locks", "--cluster", "unknown"];
    let url = console.url("");
    let with_url = [&locks[..], &["--url", url.as_str()]].concat();

    let (_, output) = run_command_with_env(&with_url, &variables).await;
    assert!(output.contains(&names), "{output}");
    let (_, output) = run_command_with_env(&locks, &variables).await;
    assert!(!output.contains(&names), "{output}");
}

#[tokio::test]
async fn second_start_does_not_open_another_users_console() {
    let console = Console::start_sandboxed(NO_ZOOKEEPER).await;
    let same_folder = format!(
        "--listen 127.0.0.1:0 --data-dir {}",
        console.data_dir().display()
    );
    let same_port = format!("--listen {}", console.address());

    let laptop = Laptop::create();
    for (flags, expected) in [
        (same_folder, "it belongs to another user"),
        (same_port, "is in use by a program of another user"),
    ] {
        let second = laptop.start(&format!("--zookeeper test={NO_ZOOKEEPER} {flags}"));
        let (code, output) = second.wait_for_exit().await;

        assert!(code == Some(2) && output.contains(expected), "{output}");
        assert!(!output.contains("key="), "{output}");
    }
    assert!(laptop.browser_log().is_empty());
}

#[tokio::test]
async fn key_is_printed_only_to_a_terminal() {
    let serve = format!("exec {} --listen 127.0.0.1:0", binary().display());

    for (program, arguments, expected) in [
        ("script", ["-qfc", &serve, "/dev/null"], "/?key="),
        ("sh", ["-c", &serve, "sh"], "zooscope link --data-dir /"),
    ] {
        let folder = tempfile::tempdir().unwrap();
        let log = folder.path().join("output");
        let output = std::fs::File::create(&log).unwrap();

        let mut command = tokio::process::Command::from(harness::command(program));
        command.args(arguments).env("XDG_DATA_HOME", folder.path());
        command
            .stdin(Stdio::piped())
            .stderr(output.try_clone().unwrap())
            .stdout(output);
        let _console = command.kill_on_drop(true).spawn().unwrap();

        let text = eventually("the start is announced", TIMEOUT, async || {
            let text = std::fs::read_to_string(&log).unwrap();
            if text.contains(expected) {
                Ok(text)
            } else {
                Err(text)
            }
        })
        .await;
        assert_eq!(text.contains("key="), program == "script", "{text}");
    }
}

#[test]
fn terminal_that_closes_at_the_start_ends_the_console() {
    // The script pins the console to one core, so that the terminal usually closes before the
    // console's tasks have run.
    const TERMINAL: &str = "
import os, pty, signal, sys
os.sched_setaffinity(0, [min(os.sched_getaffinity(0))])
pid, terminal = pty.fork()
if pid == 0:
    os.execv(sys.argv[1], sys.argv[1:])
signal.signal(signal.SIGALRM, lambda *_: os.kill(pid, signal.SIGKILL))
signal.alarm(60)
with open(terminal) as lines:
    next(line for line in lines if '/?key=' in line)
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))";

    for _ in 0..5 {
        let folder = tempfile::tempdir().unwrap();
        let mut command = harness::command("python3");
        command.args(["-c", TERMINAL]).arg(binary());
        command.args(["--listen", "127.0.0.1:0"]);

        let output = command
            .env("XDG_DATA_HOME", folder.path())
            .output()
            .unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

#[tokio::test]
async fn file_in_the_current_folder_applies_only_on_request() {
    let laptop = Laptop::create();
    let file = laptop.work().join("zooscope.toml");
    std::fs::write(&file, "auth.trust_local_users = true").unwrap();
    give_to_nobody(&file);

    let serve = format!("--zookeeper {NO_ZOOKEEPER} --listen 127.0.0.1:0");
    let in_force = format!("configuration from {}", file.display());
    for (flag, announced, status) in [
        ("", "no configuration file", 401),
        ("--config zooscope.toml", in_force.as_str(), 200),
    ] {
        let console = laptop.start(&format!("{serve} {flag}"));
        let client = ApiClient::new(harness::HTTP.clone(), console.wait_until_serving().await);
        assert_eq!(
            as_nobody(async || client.get("/clusters").await).status,
            status
        );

        let output = console.interrupt().await;
        assert!(output.contains(announced), "{output}");
        assert_eq!(
            output.contains("add: --config zooscope.toml"),
            flag.is_empty(),
            "{output}"
        );
    }
}

#[tokio::test]
async fn prepared_data_folder_is_refused_until_taken_over() {
    for foreign in [
        "folder",
        "folder/clusters.json.new",
        "folder/history",
        "link",
    ] {
        // Like a volume of Kubernetes, the folder is root's and writable by all.
        let laptop = Laptop::create();
        let folder = laptop.work().join("folder");
        std::fs::create_dir_all(folder.join("history")).unwrap();
        std::fs::set_permissions(&folder, Permissions::from_mode(0o777)).unwrap();
        std::fs::write(folder.join("clusters.json.new"), "").unwrap();
        std::os::unix::fs::symlink(&folder, laptop.work().join("link")).unwrap();
        give_to_nobody(&laptop.work().join(foreign));

        let start = || laptop.start_without_terminal("--listen 127.0.0.1:0 --data-dir link/");
        let (code, output) = start().wait_for_exit().await;
        assert_eq!(code, Some(2), "{foreign}: {output}");
        assert_eq!(folder.read_dir().unwrap().count(), 2, "nothing is written");

        let (_, advice) = output.split_once("as root: ").expect(&output);
        harness::run(
            harness::command("sh")
                .args(["-c", advice])
                .current_dir(laptop.work()),
        );
        start().wait_until_serving().await;
    }
}

#[tokio::test]
async fn commands_of_root_work_on_the_folder_of_a_service() {
    let console = Console::start_sandboxed(NO_ZOOKEEPER).await;
    let folder = console.data_dir();
    let variables = [("ZOOSCOPE_DATA_DIR", folder.to_str().unwrap())];

    for command in [&["link"][..], &["check-config"], &["audit", "verify"]] {
        let (code, output) = run_command_with_env(command, &variables).await;
        assert!(
            code == Some(0) && !output.contains("chown"),
            "{command:?}: {output}"
        );
    }
}

#[tokio::test]
async fn export_follows_only_the_users_own_link() {
    let fixture = Fixture::start().await;
    zookeeper::put(&fixture.client().await, "/secret", b"canary").await;
    fixture.console.wait_for_znode("/secret").await;

    let folder = tempfile::tempdir().unwrap();
    let [link, target] = ["link", "target"].map(|name| folder.path().join(name));
    std::os::unix::fs::symlink(&target, &link).unwrap();
    let url = fixture.console.url("");
    let export = [
        "export",
        "/secret",
        "--url",
        &url,
        "--output",
        link.to_str().unwrap(),
    ];

    // The first pass ends by giving the link to `nobody`, so the second pass finds a foreign link.
    for is_own in [true, false] {
        std::fs::write(&target, "").unwrap();
        let (code, output) = run_command(&export).await;

        assert_eq!(code == Some(0), is_own, "{output}");
        assert_eq!(target.metadata().unwrap().len() > 0, is_own);
        give_to_nobody(&link);
    }
}
